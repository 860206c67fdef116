/* Reads, writes and verifies bundles. A bundle is a JSON file with everything that
 * `holdfastctl setup install` needs to configure one node, including private keys.
 * holdfast-files(5) describes the format. */
#ifndef HF_CTL_COMMANDS_SETUP_BUNDLE_H
#define HF_CTL_COMMANDS_SETUP_BUNDLE_H

#include "base/bytes.h"

#include <openssl/x509.h>

#define SETUP_CLUSTER_PORT 9453
#define SETUP_ADMIN_PORT   9523
#define SETUP_HOST_BYTES   118 /* A member's HOST:PORT must fit into 127 bytes. */
#define SETUP_NODES_MAX    16  /* The limit on members and invited nodes together. */
#define SETUP_REASON_BYTES 400
#define SETUP_NAME_BYTES   64
#define SETUP_FILE_BYTES   (256u << 10) /* The size limit of every file that is read. */

struct setup_node {
    uint64_t id;
    char host[SETUP_HOST_BYTES + 1]; /* An IPv6 address has no brackets here. */
    unsigned port;                   /* The port for peer links. */
};

struct setup_nodes {
    struct setup_node nodes[SETUP_NODES_MAX];
    size_t count;
};

enum bundle_field {
    BUNDLE_CLUSTER_TOKEN,
    BUNDLE_INITIAL_CLUSTER,
    BUNDLE_QUEUE_DOMAIN, /* May be empty. */
    BUNDLE_ADMIN_KEY,    /* ID:SECRET. It is empty for an invited node. */
    BUNDLE_CLUSTER_CA,
    BUNDLE_CLUSTER_PEM, /* The node certificate with its chain and private key. */
    BUNDLE_SERVER_PEM,  /* The server certificate with its chain and private key. */
    BUNDLE_SETTINGS,    /* The values of --set (setup_config.h). */
    BUNDLE_BACKUP,      /* The id of the backup that must follow the bundle, or empty. */
    BUNDLE_FIELDS,
};

struct bundle {
    uint64_t node_id;
    bool is_joining; /* True if the node still has to be added to the cluster. */
    const char *text[BUNDLE_FIELDS];
    /* bundle_parse() sets the remaining fields, and bundle_write() ignores them. */
    struct setup_nodes members; /* The parsed BUNDLE_INITIAL_CLUSTER. */
    struct setup_node self;
    struct bytes storage[BUNDLE_FIELDS];
};

/* Appends the bundle to out as JSON with a terminating NUL. */
void bundle_write(const struct bundle *b, struct bytes *out);
/* Parses text into the zeroed bundle b. Returns NULL, or the static name of the first
 * invalid field, which is "bundle" if text is not a bundle at all. The caller calls
 * bundle_fini() in both cases. Only the settings can add a line to a configuration file. */
const char *bundle_parse(struct slice text, struct bundle *b) MUST_USE;
/* Wipes and frees the strings that bundle_parse() has allocated. */
void bundle_fini(struct bundle *b);

/* Returns true if text is an IP address or a host name without a wildcard, and has at
 * most SETUP_HOST_BYTES bytes. Such a text contains no shell syntax. */
bool setup_is_host(const char *text);
/* Returns true if text is an IPv4 or IPv6 address without brackets. */
bool setup_is_ip_address(const char *text);
/* Parses "ID=HOST:PORT,...". Returns false if text is malformed or has too many nodes. */
bool setup_nodes_parse(const char *text, struct setup_nodes *ret_nodes) MUST_USE;
/* Appends the nodes in the format of setup_nodes_parse(), with a terminating NUL. */
void setup_nodes_write(const struct setup_nodes *nodes, struct bytes *out);
/* Returns the node with this id, or NULL. */
const struct setup_node *setup_nodes_find(const struct setup_nodes *nodes, uint64_t id);
/* Returns the index of the node with this host name, or nodes->count if there is none. */
size_t setup_nodes_index(const struct setup_nodes *nodes, const char *host);
/* Appends HOST:PORT, with brackets around an IPv6 address. */
void setup_put_address(const char *host, unsigned port, struct bytes *out);
/* Writes the name that the certificate of the node `id` must contain. */
void setup_node_name(uint64_t id, char ret_name[SETUP_NAME_BYTES]);

/* Returns the first certificate in pem, or NULL. The caller frees it with X509_free(). */
X509 *setup_read_certificate(const char *pem);
/* Returns a store that trusts the certificates in ca_pem, or the system's CAs if ca_pem
 * is empty. The caller frees it with X509_STORE_free(). */
X509_STORE *setup_trust(const char *ca_pem);
/* Checks that pem contains a certificate and its private key, and that the certificate
 * is valid now and covers name. If is_node is true, the certificate must also meet the
 * rules for peer links. Unless ca_pem is NULL, the certificate must chain to
 * setup_trust(ca_pem). On failure, returns false and writes a phrase such as "has
 * expired" to ret_reason. */
bool setup_verify(const char *pem,
                  const char *ca_pem,
                  const char *name,
                  bool is_node,
                  char ret_reason[SETUP_REASON_BYTES]) MUST_USE;

#endif
