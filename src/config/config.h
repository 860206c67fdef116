/* Reads the configuration once at startup. holdfast.conf(5) documents every key.
 *
 * The file is in INI format without sections, with one `key = value` per line. Keys
 * that take a list can be repeated. An unknown key, an invalid value or a missing
 * required key is an error. The error message names the file and, if there is one, the
 * line.
 *
 * Each key also has an environment variable, such as HOLDFAST_NODE_ID for node-id. A
 * variable that is not empty replaces all lines of its key in the file. */
#ifndef HF_CONFIG_CONFIG_H
#define HF_CONFIG_CONFIG_H

#include "base/log.h"
#include "base/text/ip.h"
#include "config/sign_in.h"
#include "queue/settings.h"
#include "raft/rlog.h"

#define CONFIG_LISTEN_MAX          8
#define CONFIG_NETWORK_THREADS_MAX 64
#define NODE_ID_MAX                1000000
#define CONFIG_BOOT_ID_FILE        "/proc/sys/kernel/random/boot_id"
/* With `--config env`, holdfastd reads only environment variables and no file. */
#define CONFIG_ENVIRONMENT         "env"

/* The client listeners. The startup checks and the sockets are derived from this table. Its columns are:
 *
 *   id        The suffix of the enum listener_id constant.
 *   key       The configuration key, which has a row in keys.def.
 *   name      The name in log events.
 *   protocol  Selects the function configure_PROTOCOL() in server/listeners.c.
 *   tls_key   NULL if the listener requires TLS. Otherwise the listener is restricted
 *             to loopback unless allow-plaintext is set, and errors suggest this key.
 *   port      The port that those errors give as an example. */
/* clang-format off */
#define LISTENERS(X) \
    X(WEBSOCKET, "websocket-listen", "websocket", websocket, NULL, 0) \
    X(SQS, "sqs-listen", "sqs", sqs, "sqs-tls-listen", 9503) \
    X(SQS_TLS, "sqs-tls-listen", "sqs-tls", sqs, NULL, 0) \
    X(AMQP_ANONYMOUS, "amqp-anonymous-listen", "amqp", amqp, "amqp-tls-listen", 5672) \
    X(AMQP, "amqp-listen", "amqp-login", amqp, "amqp-tls-listen", 5672) \
    X(AMQP_TLS, "amqp-tls-listen", "amqp-tls", amqp, NULL, 0) \
    X(ADMIN, "admin-listen", "admin", admin, NULL, 0) \
    X(MANAGEMENT, "management-listen", "management", management, "admin-listen", 15672)
/* clang-format on */

#define LISTENER_ID(id, ...) LISTENER_##id,
enum listener_id { LISTENERS(LISTENER_ID) LISTENER_COUNT };

struct listener_info {
    const char *key;
    const char *name;
    const char *tls_key;
    unsigned port;
};

extern const struct listener_info LISTENER_INFO[LISTENER_COUNT];

/* The addresses of one listener. The listener is disabled if there are none. */
struct config_listen {
    char *addresses[CONFIG_LISTEN_MAX];
    size_t count;
};

struct config {
    /* The name of the configuration in error messages. It is the path of the file, or
     * CONFIG_ENVIRONMENT. */
    char *file;
    /* A line "key = value" for each value that is in effect and is no default, without secrets. */
    struct bytes listing;
    uint64_t node_id;
    char *cluster_name; /* For display only. */
    char *cluster_token;
    char *cluster_token_file; /* The file that cluster_token was read from, or NULL. */
    char *initial_admin_key;  /* "ID:SECRET", or NULL. */
    /* The file that initial_admin_key was read from, or NULL. */
    char *initial_admin_key_file;
    /* The file with an initial admin key that the node has yet to delete, or NULL. */
    char *one_time_key_file;
    struct rlog_members initial_cluster;
    char *data_dir;
    struct config_listen listen[LISTENER_COUNT];
    char *amqp_client_ca; /* If NULL, no client certificate is requested. */
    uint64_t amqp_idle_secs;
    bool auto_create;
    bool is_auto_init;
    bool allow_plaintext;
    struct ip_networks proxy_protocol_from;
    struct ip_networks forwarded_for_from;
    char *sqs_cors_origin; /* If empty, CORS is disabled. */
    char *cluster_listen;
    /* NULL if disabled. A bare port is expanded to 127.0.0.1:PORT. */
    char *metrics_listen;
    char *control_socket; /* The default is DATA-DIR/control.sock. */
    char *tls_cert;
    char *tls_key;
    char *cluster_ca; /* The CA for peer certificates. */
    char *cluster_cert;
    char *cluster_key;
    char *default_queue;
    char *client_host;
    char *queue_domain;
    char *definitions; /* The file that the node applies at startup, or NULL. */
    char *allowed_origins;
    const struct management_options *management; /* Borrowed from --dev, and otherwise NULL. */
    const struct http_filter *http_filter;       /* Borrowed from --dev, and otherwise NULL. */
    char *sign_in_key;
    char *sign_in_groups;
    struct sign_in_config sign_in; /* The parsed form of the previous two fields. */
    char *log_file;
    char *boot_id_file;
    char *instance_type;
    char *region;
    uint64_t network_threads; /* If 0, the count is memory_default_threads(). */
    uint64_t election_ms;
    uint64_t heartbeat_ms;
    uint64_t recovery_grace_secs;
    uint64_t drain_secs;
    uint64_t snapshot_min_bytes; /* If 0, the default of replica_options applies. */
    uint64_t resident_bytes;     /* If 0, no message is paged out. */
    enum log_level log_level;
    enum log_format log_format;
    /* Initial settings for queues that are created on this node. */
    bool has_setting[SETTING_COUNT];
    uint64_t settings[SETTING_COUNT];
};

/* Reads and validates the configuration from the environment and the file at path. If
 * path is CONFIG_ENVIRONMENT, no configuration file is read. The caller frees the result
 * with config_free().
 *
 * Returns ST_NOTFOUND if the file or that of a secret cannot be read, and ST_INVALID if the
 * content is invalid. In both cases, error receives a message such as "FILE:LINE: reason". */
enum status
config_read(const char *path, char *error, size_t error_size, struct config **ret_config) MUST_USE;

/* The permissions of an initial admin key. */
#define CONFIG_ADMIN_RULES "*:publish,consume,inspect,manage,admin"

/* Reads a file that contains ID:SECRET. The caller frees the key with mem_free_secret(). Returns
 * NULL and writes a message to error if the file is unreadable or invalid. */
char *config_read_key_file(const char *path, char *error, size_t error_size) MUST_USE;

struct config_value {
    const char *key;
    const char *value;
};

/* Works like config_read(), but reads `values` instead of a file, and gives them precedence
 * over the environment. A secret from `values` or from the environment may be short or a
 * placeholder, because `holdfastd --dev` accepts any access key. Error messages begin with
 * `name`. */
enum status config_build(const char *name,
                         const struct config_value *values,
                         size_t count,
                         char *error,
                         size_t error_size,
                         struct config **ret_config) MUST_USE;

/* Frees a configuration, even a partially read one. Accepts NULL. */
void config_free(struct config *c);
/* Computes the cluster id, which is the first 16 bytes of the SHA-256 hash of
 * cluster-token. */
void config_cluster_id(const struct config *c, uint8_t ret_id[16]);
/* Reads the machine's boot id, which is the first line of file, into out. Returns ST_IO
 * and sets errno if the file is unreadable or empty. */
enum status config_boot_id(const char *file, char *out, size_t size) MUST_USE;

/* --- Helpers --- */

/* Splits an access key of the form "ID:SECRET" into slices that borrow from text. Returns
 * false if the id or the secret is empty, is too long or has an invalid character. */
bool
config_parse_access_key(const char *text, struct slice *ret_id, struct slice *ret_secret) MUST_USE;

/* Returns true if text is a valid HOST:PORT address. */
bool config_is_address(const char *text);
/* Fills in defaults and checks the rules that involve several keys. Call it after all
 * lines are read. Returns ST_INVALID with a message in error if a check fails. */
enum status config_complete(struct config *c, char *error, size_t error_size) MUST_USE;

/* Returns true if text is a numeric loopback address with a port. */
bool config_is_loopback(const char *text);

#define CONFIG_HOST_BYTES 253

/* Returns true if text is a host name of at most CONFIG_HOST_BYTES or an IP address, without a port
 * or brackets. */
bool config_is_host(const char *text);

#endif
