/* Manages the setup directory on the operator's machine, which contains a cluster's CAs,
 * secrets and bundles. holdfast-files(5) lists its files.
 *
 * A command loads the directory or begins a new one, issues certificates in memory, and
 * then saves the result. Every check precedes the first write, so a rejected command
 * changes nothing. A function that returns enum ctl_exit prints an error if it fails. */
#ifndef HF_CTL_COMMANDS_SETUP_DIR_H
#define HF_CTL_COMMANDS_SETUP_DIR_H

#include "base/tls/cert.h"
#include "ctl/commands/setup/setup_backup.h"
#include "ctl/commands/setup/setup_config.h"
#include "ctl/transport/context.h"

#define SETUP_DEFAULT_DIR "holdfast-cluster"
#define SETUP_STATE_FILE  "cluster.json"
/* A directory with this file and without SETUP_STATE_FILE is the result of an interrupted
 * `setup create`, and its contents may be replaced. */
#define SETUP_MARKER_FILE "incomplete"

/* A certificate and its private key as NUL-terminated PEM. Either may be empty. */
struct setup_pair {
    struct bytes cert;
    struct bytes key;
    bool is_generated; /* True if this command created the key, and must save it. */
};

/* The certificates and the bundle of one node. The bundle is empty until it is issued. */
struct setup_issue {
    struct setup_pair node;
    struct bytes bundle;
};

struct setup_dir {
    const char *path;
    int lock_fd; /* -1 while the directory is not locked. */
    bool is_new;
    bool has_new_token;               /* True after setup_dir_begin_restore(). */
    struct setup_nodes earlier_nodes; /* The value of `nodes` that was loaded. */
    struct admin_key earlier_key;
    unsigned earlier_admin_port;
    /* The number of leading entries in `nodes` that the running cluster last reported as
     * its members, to this command or to an earlier one. It is 0 if the cluster has never
     * answered. */
    size_t member_count;

    /* The contents of SETUP_STATE_FILE. */
    char context[65];
    struct setup_nodes founders; /* The members that the cluster was created with. */
    struct setup_nodes nodes;    /* The last known members and the invited nodes. */
    uint64_t next_id;            /* The id for the next invited node. */
    uint64_t days;               /* The validity of new certificates, or 0. */
    char dns[2048];              /* Further names for the server certificate. */
    char queue_domain[SETUP_HOST_BYTES + 1];
    char certs[SETUP_PATH_BYTES]; /* The directory of the operator's own certificates. */
    char settings[SETUP_SETTINGS_BYTES];
    /* The backup from which the founders start, or empty. */
    char backup[SETUP_BACKUP_ID_BYTES];

    char token[65];
    struct admin_key admin_key;
    struct setup_pair cluster_ca;
    /* The CA that signs the server certificates. It is empty if they come from a public
     * CA that the system already trusts. */
    struct setup_pair ca;
    /* The generated server certificate. All nodes share it, so that clients can resume a
     * TLS session at any node. */
    struct setup_pair server;
    struct setup_issue issues[SETUP_NODES_MAX]; /* Indexed like `nodes`. */
};

/* Allocates the state for the directory in --dir, without accessing the directory. */
struct setup_dir *setup_dir_new(const struct options *o);
/* Unlocks the directory, wipes the secrets and frees d. */
void setup_dir_free(struct setup_dir *d);

/* Locks an existing directory and reads its state and secrets. */
enum ctl_exit setup_dir_load(const struct options *o, struct setup_dir *d) MUST_USE;
/* Generates the secrets of a new cluster with the given members, in memory. */
enum ctl_exit setup_dir_begin(const struct options *o,
                              struct setup_dir *d,
                              const struct setup_nodes *members) MUST_USE;
/* Turns a loaded directory into that of a new cluster that starts from a backup, in memory. The
 * cluster gets a new token, and a new admin key if the backup does not accept the present one. The
 * server certificate keeps the names of the earlier hosts. */
enum ctl_exit setup_dir_begin_restore(const struct options *o,
                                      struct setup_dir *d,
                                      const struct setup_nodes *members,
                                      const struct setup_backup *backup) MUST_USE;
/* Returns true if --dns would leave the directory's names unchanged. */
bool setup_dir_has_names(const struct options *o, const struct setup_dir *d);
/* Applies the options --days, --dns, --set, --queue-domain and --certs to d, if they are
 * given. Then reads the CAs for node certificates and for server certificates. For a
 * new cluster, generates each CA that the --certs directory does not contain. */
enum ctl_exit setup_dir_configure(const struct options *o, struct setup_dir *d) MUST_USE;
/* Builds the bundle (the settings and certificates) of d->nodes.nodes[index] in memory.
 * The bundle uses the operator's own certificates if they exist, and generated
 * certificates otherwise.
 *
 * The bundle configures a joining node if the node is not a known member of the running
 * cluster, or not an initial member if the cluster has never answered. `members` lists the
 * nodes that it then dials, and must include the node itself. */
enum ctl_exit setup_dir_issue(const struct options *o,
                              struct setup_dir *d,
                              size_t index,
                              const struct setup_nodes *members) MUST_USE;
/* Writes the generated secrets, the issued bundles and the state. Then calls
 * setup_dir_save_context(). */
enum ctl_exit setup_dir_save(const struct options *o, struct setup_dir *d) MUST_USE;

/* Appends the URL of a node's admin port and a NUL. */
void setup_put_url(const struct setup_node *node, unsigned port, struct bytes *out);
/* Builds the holdfastctl context (the connection settings) for the cluster's admin
 * ports. If the context is already saved, keeps its access key, because the operator
 * may have replaced the initial admin key. Also keeps URLs and a CA that the operator has
 * set. Fails if a saved context with the same name belongs to another cluster. The caller
 * releases ret_context with context_fini() in every case. */
enum ctl_exit setup_dir_context(const struct options *o,
                                const struct setup_dir *d,
                                struct context *ret_context) MUST_USE;
/* Saves the result of setup_dir_context(), and selects it if no context is in use. */
enum ctl_exit setup_dir_save_context(const struct options *o, const struct setup_dir *d) MUST_USE;

#endif
