/* Config: holdfast.conf, read once at start (holdfast.conf.5 has every key).
 *
 * INI without sections: `key = value`, one a line; list keys may be repeated. An
 * unknown key, a bad value and a missing key are errors that name file and line. */
#ifndef HF_CONFIG_CONFIG_H
#define HF_CONFIG_CONFIG_H

#include "base/log.h"
#include "queue/settings.h"
#include "raft/rlog.h"

#define CONFIG_LISTEN_MAX          8
#define CONFIG_NETWORK_THREADS_MAX 64
#define NODE_ID_MAX                1000000
#define CONFIG_BOOT_ID_FILE        "/proc/sys/kernel/random/boot_id"

struct config_listen {
    char *addresses[CONFIG_LISTEN_MAX];
    size_t count;
};

struct config {
    char *file; /* its path, for messages */
    uint64_t node_id;
    char *cluster_token;
    struct rlog_members initial_cluster;
    char *data_dir;
    struct config_listen websocket_listen;
    struct config_listen sqs_listen; /* without TLS: of loopback, or allow_plaintext */
    struct config_listen sqs_tls_listen;
    struct config_listen admin_listen;
    struct config_listen amqp_anonymous_listen; /* without TLS, and without a login */
    struct config_listen amqp_listen;           /* without TLS */
    struct config_listen amqp_tls_listen;
    char *amqp_client_ca; /* NULL: clients are asked for no certificate */
    uint64_t amqp_idle_secs;
    bool auto_create;
    bool allow_plaintext;
    char *sqs_cors_origin; /* empty: off */
    char *cluster_listen;
    char *metrics_listen; /* NULL: none; a port alone has become one of loopback */
    char *control_socket; /* default: DATA-DIR/control.sock */
    char *tls_cert;
    char *tls_key;
    char *cluster_ca; /* may be NULL with one node */
    char *cluster_cert;
    char *cluster_key;
    char *default_queue;
    char *queue_domain;
    char *allowed_origins;
    char *log_file;
    char *boot_id_file;
    char *instance_type;
    char *region;
    uint64_t network_threads; /* 0: as many as fit the machine */
    uint64_t election_ms;
    uint64_t heartbeat_ms;
    uint64_t recovery_grace_secs;
    uint64_t drain_secs;
    uint64_t snapshot_min_bytes; /* 0: the default of replica_options */
    enum log_level log_level;
    enum log_format log_format;
    bool has_setting[SETTING_COUNT]; /* start values for queues made on this node */
    uint64_t settings[SETTING_COUNT];
};

/* ST_INVALID and a text in error (file:line: what) when something is wrong. The config
 * is the caller's; config_free() also takes half-read ones. */
enum status config_read(const char *path,
                        char *error,
                        size_t error_size,
                        struct config **ret_config) MUST_USE;
void config_free(struct config *c);
/* 16 bytes that name the cluster: made of cluster-token. */
void config_cluster_id(const struct config *c, uint8_t ret_id[16]);
/* The running machine's identity: the first line of boot-id-file. ST_IO with errno. */
enum status config_boot_id(const char *file, char *out, size_t size) MUST_USE;

/* --- Between its files --- */

char *config_copy_text(const char *text);
bool config_parse_number(const char *text, uint64_t *ret_value) MUST_USE;
bool config_is_address(const char *text);
/* Once all lines are read: ST_INVALID and a text in error, as config_read(). */
enum status config_complete(struct config *c, char *error, size_t error_size) MUST_USE;

#endif
