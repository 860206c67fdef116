/* Implements the bundle format, lists of nodes and the verification of certificates.
 * This file works in memory and prints nothing. */
#include "ctl/commands/setup/setup_bundle.h"

#include "base/json/json.h"
#include "base/text/key_token.h"
#include "base/text/quantity.h"
#include "base/text/text.h"
#include "base/tls/cert.h"
#include "base/tls/pem_fault.h"
#include "command/table.h"
#include "ctl/cli/answer.h"
#include "ctl/commands/setup/setup_config.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <arpa/inet.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define ALPHANUMERIC     "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define SECRET_BYTES_MIN 32
#define SECRET_BYTES_MAX 64
#define CA_FILE_CERTS    256

static const char *const FIELD_NAMES[BUNDLE_FIELDS] = {
    [BUNDLE_CLUSTER_TOKEN] = "cluster_token",
    [BUNDLE_INITIAL_CLUSTER] = "initial_cluster",
    [BUNDLE_QUEUE_DOMAIN] = "queue_domain",
    [BUNDLE_ADMIN_KEY] = "admin_key",
    [BUNDLE_CLUSTER_CA] = "cluster_ca",
    [BUNDLE_CLUSTER_PEM] = "cluster_pem",
    [BUNDLE_SERVER_PEM] = "server_pem",
    [BUNDLE_SETTINGS] = "settings",
    [BUNDLE_BACKUP] = "backup",
};

/* --- Lists of nodes --- */

bool
setup_is_ip_address(const char *text)
{
    struct in6_addr a;
    return inet_pton(AF_INET, text, &a) == 1 || inet_pton(AF_INET6, text, &a) == 1;
}

bool
setup_is_host(const char *text)
{
    size_t size = strlen(text);
    if (setup_is_ip_address(text))
        return true;
    return size <= SETUP_HOST_BYTES && strspn(text, ALPHANUMERIC) > 0 &&
           strspn(text, ALPHANUMERIC "-._") == size && strspn(text, "0123456789.") < size &&
           text[size - 1] != '.' && strstr(text, "..") == NULL;
}

/* Parses "ID=HOST:PORT", and modifies item while doing so. */
static bool
parse_node(char *item, struct setup_node *ret_node)
{
    uint64_t port = 0;
    char *host = strchr(item, '=');
    char *colon = strrchr(item, ':');
    if (host == NULL || colon == NULL || colon < host)
        return false;
    *host++ = '\0';
    *colon = '\0';
    if (host[0] == '[' && colon[-1] == ']') {
        host++;
        colon[-1] = '\0';
    }
    if (!quantity_parse_integer(item, &ret_node->id) || ret_node->id == 0 ||
        ret_node->id > COMMAND_NODE_ID_MAX || !quantity_parse_integer(colon + 1, &port) ||
        port == 0 || port > UINT16_MAX || !setup_is_host(host))
        return false;
    ret_node->port = (unsigned)port;
    memcpy(ret_node->host, host, strlen(host) + 1);
    return true;
}

bool
setup_nodes_parse(const char *text, struct setup_nodes *ret_nodes)
{
    char item[SETUP_HOST_BYTES + 32];
    for (ret_nodes->count = 0; ret_nodes->count < SETUP_NODES_MAX; text++) {
        size_t size = strcspn(text, ",");
        if (size >= sizeof item)
            return false;
        memcpy(item, text, size);
        item[size] = '\0';
        if (!parse_node(item, &ret_nodes->nodes[ret_nodes->count]))
            return false;
        ret_nodes->count++;
        text += size;
        if (*text == '\0')
            return true;
    }
    return false;
}

void
setup_put_address(const char *host, unsigned port, struct bytes *out)
{
    bytes_printf(out, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host, port);
}

void
setup_nodes_write(const struct setup_nodes *nodes, struct bytes *out)
{
    for (size_t i = 0; i < nodes->count; i++) {
        bytes_printf(out, "%s%" PRIu64 "=", i > 0 ? "," : "", nodes->nodes[i].id);
        setup_put_address(nodes->nodes[i].host, nodes->nodes[i].port, out);
    }
    bytes_put_u8(out, 0);
}

const struct setup_node *
setup_nodes_find(const struct setup_nodes *nodes, uint64_t id)
{
    for (size_t i = 0; i < nodes->count; i++)
        if (nodes->nodes[i].id == id)
            return &nodes->nodes[i];
    return NULL;
}

size_t
setup_nodes_index(const struct setup_nodes *nodes, const char *host)
{
    size_t i = 0;
    while (i < nodes->count && strcasecmp(nodes->nodes[i].host, host) != 0)
        i++;
    return i;
}

void
setup_node_name(uint64_t id, char ret_name[SETUP_NAME_BYTES])
{
    (void)snprintf(ret_name, SETUP_NAME_BYTES, "node-%" PRIu64 ".holdfast.internal", id);
}

/* --- Bundles --- */

void
bundle_write(const struct bundle *b, struct bytes *out)
{
    struct json_writer w;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "bundle", 1);
    json_put_u64(&w, "node", b->node_id);
    json_put_bool(&w, "joining", b->is_joining);
    for (size_t i = 0; i < BUNDLE_FIELDS; i++)
        json_put_string(&w, FIELD_NAMES[i], b->text[i]);
    json_object_end(&w);
    bytes_put(out, "\n", 2);
}

/* Returns true if text is a hexadecimal secret of the kind that `setup create` generates.
 * Returns false for a placeholder such as "change-me". */
static bool
is_secret(const char *text)
{
    size_t size = strspn(text, "0123456789abcdef");
    return text[size] == '\0' && size >= SECRET_BYTES_MIN && size <= SECRET_BYTES_MAX;
}

/* Returns true for ID:SECRET with a secret as long as those of `setup create` and `key rotate`. */
static bool
is_admin_key(const char *text)
{
    const char *colon = strchr(text, ':');
    return colon != NULL && key_id_is_valid(slice_of(text, (size_t)(colon - text))) &&
           strlen(colon + 1) >= SECRET_BYTES_MIN && key_secret_is_valid(slice_from_text(colon + 1));
}

static const char *
check_fields(struct bundle *b)
{
    const char *domain = b->text[BUNDLE_QUEUE_DOMAIN];
    const char *key = b->text[BUNDLE_ADMIN_KEY];
    if (!is_secret(b->text[BUNDLE_CLUSTER_TOKEN]))
        return FIELD_NAMES[BUNDLE_CLUSTER_TOKEN];
    if (!setup_nodes_parse(b->text[BUNDLE_INITIAL_CLUSTER], &b->members))
        return FIELD_NAMES[BUNDLE_INITIAL_CLUSTER];
    if (domain[0] != '\0' && !setup_is_host(domain))
        return FIELD_NAMES[BUNDLE_QUEUE_DOMAIN];
    if (setup_settings_find_invalid(b->text[BUNDLE_SETTINGS]) != NULL)
        return FIELD_NAMES[BUNDLE_SETTINGS];
    if (key[0] != '\0' && !is_admin_key(key))
        return FIELD_NAMES[BUNDLE_ADMIN_KEY];
    if (b->text[BUNDLE_CLUSTER_CA][0] == '\0')
        return FIELD_NAMES[BUNDLE_CLUSTER_CA];
    const struct setup_node *self = setup_nodes_find(&b->members, b->node_id);
    if (self == NULL)
        return "node";
    b->self = *self;
    return NULL;
}

const char *
bundle_parse(struct slice text, struct bundle *b)
{
    struct json_object o;
    json_object_init(&o);
    const char *invalid = reply_parse(text, &o) && reply_u64(&o, "bundle") == 1 ? NULL : "bundle";
    for (size_t i = 0; i < BUNDLE_FIELDS && invalid == NULL; i++) {
        struct bytes *value = &b->storage[i];
        value->is_secret = true;
        enum status st = json_unescape(reply_text(&o, FIELD_NAMES[i]), value);
        bytes_put_u8(value, 0);
        b->text[i] = (const char *)value->data;
        if (st != ST_OK || strlen(b->text[i]) + 1 != value->size)
            invalid = FIELD_NAMES[i];
    }
    if (invalid == NULL) {
        b->node_id = reply_u64(&o, "node");
        b->is_joining = reply_bool(&o, "joining");
        invalid = check_fields(b);
    }
    json_object_fini(&o);
    return invalid;
}

void
bundle_fini(struct bundle *b)
{
    for (size_t i = 0; i < BUNDLE_FIELDS; i++)
        bytes_fini(&b->storage[i]);
}

/* --- Certificates --- */

static STACK_OF(X509) * read_certificates(const char *pem)
{
    STACK_OF(X509) *all = sk_X509_new_null();
    BIO *bio = BIO_new_mem_buf(pem, -1);
    X509 *cert;
    while (sk_X509_num(all) < CA_FILE_CERTS &&
           (cert = PEM_read_bio_X509(bio, NULL, cert_no_password_cb, NULL)) != NULL)
        if (sk_X509_push(all, cert) <= 0)
            X509_free(cert);
    BIO_free(bio);
    ERR_clear_error();
    return all;
}

X509 *
setup_read_certificate(const char *pem)
{
    STACK_OF(X509) *all = read_certificates(pem);
    X509 *first = sk_X509_shift(all);
    sk_X509_pop_free(all, X509_free);
    return first;
}

X509_STORE *
setup_trust(const char *ca_pem)
{
    X509_STORE *store = X509_STORE_new();
    STACK_OF(X509) *all = read_certificates(ca_pem);
    for (int i = 0; i < sk_X509_num(all); i++)
        (void)X509_STORE_add_cert(store, sk_X509_value(all, i));
    if (ca_pem[0] == '\0')
        (void)X509_STORE_set_default_paths(store);
    sk_X509_pop_free(all, X509_free);
    return store;
}

/* Returns NULL if the first certificate in chain is valid under ca_pem, and otherwise
 * OpenSSL's static description of the failure. */
static const char *
check_chain(STACK_OF(X509) * chain, const char *ca_pem)
{
    const char *failure = "out of memory";
    X509_STORE *store = setup_trust(ca_pem);
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    if (ctx != NULL && X509_STORE_CTX_init(ctx, store, sk_X509_value(chain, 0), chain) == 1 &&
        X509_STORE_CTX_set_purpose(ctx, X509_PURPOSE_SSL_SERVER) == 1)
        failure = X509_verify_cert(ctx) == 1
                      ? NULL
                      : X509_verify_cert_error_string(X509_STORE_CTX_get_error(ctx));
    X509_STORE_CTX_free(ctx);
    X509_STORE_free(store);
    return failure;
}

static bool
has_private_key(X509 *cert, const char *pem)
{
    BIO *bio = BIO_new_mem_buf(pem, -1);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(bio, NULL, cert_no_password_cb, NULL);
    bool is_match = key != NULL && X509_check_private_key(cert, key) == 1;
    EVP_PKEY_free(key);
    BIO_free(bio);
    return is_match;
}

static bool
has_name(X509 *cert, const char *name, bool is_node)
{
    unsigned flags =
        X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | (is_node ? X509_CHECK_FLAG_NO_WILDCARDS : 0u);
    return setup_is_ip_address(name) ? X509_check_ip_asc(cert, name, 0) == 1
                                     : X509_check_host(cert, name, 0, flags, NULL) == 1;
}

static bool
has_node_usage(X509 *cert)
{
    const uint32_t both = XKU_SSL_SERVER | XKU_SSL_CLIENT;
    uint32_t usage = X509_get_extended_key_usage(cert);
    return usage != UINT32_MAX && (usage & both) == both;
}

bool
setup_verify(const char *pem,
             const char *ca_pem,
             const char *name,
             bool is_node,
             char ret_reason[SETUP_REASON_BYTES])
{
    STACK_OF(X509) *chain = read_certificates(pem);
    X509 *cert = sk_X509_value(chain, 0);
    const char *problem = NULL;
    const char *detail = "";
    if (cert == NULL) {
        problem = "is not in PEM format";
    } else if (pem_is_encrypted(pem)) {
        problem = "has an encrypted private key ('openssl pkey' decrypts it)";
    } else if (!has_private_key(cert, pem)) {
        problem = "has no matching, unencrypted private key";
    } else if (X509_cmp_current_time(X509_get0_notAfter(cert)) <= 0) {
        problem = "has expired";
    } else if (X509_cmp_current_time(X509_get0_notBefore(cert)) > 0) {
        problem = "is not valid yet according to this machine's clock";
    } else if (!has_name(cert, name, is_node)) {
        problem = "does not cover the name ";
        detail = name;
    } else if (is_node && !has_node_usage(cert)) {
        problem = "lacks the extended key usage serverAuth or clientAuth";
    } else if (ca_pem != NULL && (detail = check_chain(chain, ca_pem)) != NULL) {
        problem = "is not trusted: ";
    }
    if (problem != NULL)
        (void)snprintf(ret_reason, SETUP_REASON_BYTES, "%s%s", problem, detail);
    sk_X509_pop_free(chain, X509_free);
    ERR_clear_error();
    return problem == NULL;
}
