/* Reads and writes the setup directory, and issues the bundles.
 *
 * Each file is replaced atomically, and cluster.json is written last. A new directory
 * becomes valid only with that file, so an interrupted `setup create` starts again. In an
 * existing directory, the CA keys are never written, and only a restore replaces secrets. */
#include "ctl/commands/setup/setup_dir.h"

#include "base/file.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "base/tls/pem_fault.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/commands/setup/setup_issuer.h"

#include <openssl/rand.h>

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#define RANDOM_BYTES    20
#define FILE_NAME_BYTES (SETUP_HOST_BYTES + 16)
#define CA_WARN_DAYS    30
#define DAY_SECS        86400

static const char *
text_of(const struct bytes *b)
{
    return b->size > 0 ? (const char *)b->data : "";
}

static void
pair_fini(struct setup_pair *pair)
{
    bytes_fini(&pair->cert);
    bytes_fini(&pair->key);
}

struct setup_dir *
setup_dir_new(const struct options *o)
{
    struct setup_dir *d = mem_calloc(1, sizeof *d);
    d->path = o->dir != NULL ? o->dir : SETUP_DEFAULT_DIR;
    d->lock_fd = -1;
    return d;
}

void
setup_dir_free(struct setup_dir *d)
{
    for (size_t i = 0; i < SETUP_NODES_MAX; i++) {
        pair_fini(&d->issues[i].node);
        bytes_fini(&d->issues[i].bundle);
    }
    pair_fini(&d->cluster_ca);
    pair_fini(&d->ca);
    pair_fini(&d->server);
    if (d->lock_fd >= 0)
        (void)close(d->lock_fd);
    explicit_bzero(d, sizeof *d);
    mem_free(d);
}

/* --- State and secrets --- */

static bool
parse_nodes(const struct json_object *state, const char *key, struct setup_nodes *out)
{
    char text[SETUP_NODES_MAX * (SETUP_HOST_BYTES + 32)] = "";
    return reply_copy_text(state, key, text, sizeof text) && setup_nodes_parse(text, out);
}

static bool
parse_state(struct setup_dir *d, const struct bytes *text)
{
    struct json_object s;
    json_object_init(&s);
    bool is_valid =
        reply_parse(slice_of(text->data, text->size), &s) && reply_u64(&s, "setup") == 1 &&
        reply_copy_text(&s, "context", d->context, sizeof d->context) &&
        parse_nodes(&s, "founders", &d->founders) && parse_nodes(&s, "nodes", &d->nodes) &&
        reply_copy_text(&s, "dns", d->dns, sizeof d->dns) &&
        reply_copy_text(&s, "queue_domain", d->queue_domain, sizeof d->queue_domain) &&
        reply_copy_text(&s, "certs", d->certs, sizeof d->certs) &&
        reply_copy_text(&s, "backup", d->backup, sizeof d->backup) &&
        reply_copy_text(&s, "settings", d->settings, sizeof d->settings);
    d->next_id = reply_u64(&s, "next_id");
    d->days = reply_u64(&s, "days");
    while (is_valid && d->member_count < d->nodes.count &&
           d->nodes.nodes[d->member_count].id <= reply_u64(&s, "max_member_id"))
        d->member_count++;
    json_object_fini(&s);
    return is_valid;
}

static void
put_nodes(struct json_writer *w, const char *key, const struct setup_nodes *nodes)
{
    struct bytes text = {0};
    setup_nodes_write(nodes, &text);
    json_put_string(w, key, text_of(&text));
    bytes_fini(&text);
}

static enum ctl_exit
write_state(const struct options *o, const struct setup_dir *d)
{
    struct bytes text = {0};
    struct json_writer w;
    uint64_t max_member_id = 0;
    for (size_t i = 0; i < d->member_count; i++)
        if (d->nodes.nodes[i].id > max_member_id)
            max_member_id = d->nodes.nodes[i].id;
    json_write_begin(&w, &text);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "setup", 1);
    json_put_string(&w, "context", d->context);
    put_nodes(&w, "founders", &d->founders);
    put_nodes(&w, "nodes", &d->nodes);
    json_put_u64(&w, "max_member_id", max_member_id);
    json_put_u64(&w, "next_id", d->next_id);
    json_put_u64(&w, "days", d->days);
    json_put_string(&w, "dns", d->dns);
    json_put_string(&w, "queue_domain", d->queue_domain);
    json_put_string(&w, "certs", d->certs);
    json_put_string(&w, "settings", d->settings);
    json_put_string(&w, "backup", d->backup);
    json_object_end(&w);
    bytes_put(&text, "\n", 2);
    enum ctl_exit code =
        setup_write(o, d->path, SETUP_STATE_FILE, text_of(&text), 0600, OWNER_SELF);
    bytes_fini(&text);
    return code;
}

enum ctl_exit
setup_dir_load(const struct options *o, struct setup_dir *d)
{
    char path[PATH_MAX];
    struct bytes state = {0};
    struct bytes token = {0};
    if (!setup_exists(d->path, SETUP_STATE_FILE))
        return ctl_fail(o, CTL_NOT_FOUND,
                        "%s is not a setup directory: use --dir with the directory that "
                        "'setup create' wrote",
                        d->path);
    enum ctl_exit code = setup_lock(o, d->path, &d->lock_fd);
    if (code == CTL_DONE)
        code = setup_read(o, d->path, SETUP_STATE_FILE, &state);
    if (code == CTL_DONE && !parse_state(d, &state))
        code = ctl_fail(o, CTL_FAILED, "%s/%s is corrupt: restore it from your backup", d->path,
                        SETUP_STATE_FILE);
    if (code == CTL_DONE)
        code = setup_read(o, d->path, "cluster-token", &token);
    (void)snprintf(d->token, sizeof d->token, "%.*s", (int)strcspn(text_of(&token), "\n"),
                   text_of(&token));
    (void)snprintf(path, sizeof path, "%s/admin.key", d->path);
    if (code == CTL_DONE)
        code = admin_key_read(o, path, &d->admin_key);
    d->earlier_nodes = d->nodes;
    d->earlier_key = d->admin_key;
    d->earlier_admin_port = setup_config_port(d->settings, "admin-listen");
    bytes_fini(&state);
    bytes_fini(&token);
    return code;
}

/* Writes a random secret as 2 * RANDOM_BYTES hexadecimal digits and a NUL. */
static bool
generate_secret(char *out)
{
    uint8_t random[RANDOM_BYTES];
    if (RAND_priv_bytes(random, sizeof random) != 1)
        return false;
    for (size_t i = 0; i < sizeof random; i++)
        (void)snprintf(out + 2 * i, 3, "%02x", random[i]);
    explicit_bzero(random, sizeof random);
    return true;
}

/* Names the context after the directory. */
static enum ctl_exit
name_context(const struct options *o, struct setup_dir *d)
{
    char path[PATH_MAX];
    if (realpath(d->path, path) == NULL)
        (void)snprintf(path, sizeof path, "%s", d->path);
    for (size_t size = strlen(path); size > 1 && path[size - 1] == '/'; size--)
        path[size - 1] = '\0';
    const char *name = strrchr(path, '/') != NULL ? strrchr(path, '/') + 1 : path;
    if (!context_is_name(name))
        return ctl_fail(o, CTL_USAGE,
                        "the directory's name '%s' becomes the name of a context: use "
                        "--dir with 1 to 64 letters, digits, dots, dashes or underscores",
                        name);
    memcpy(d->context, name, strlen(name) + 1);
    return CTL_DONE;
}

enum ctl_exit
setup_dir_begin(const struct options *o, struct setup_dir *d, const struct setup_nodes *members)
{
    enum ctl_exit code = name_context(o, d);
    if (code != CTL_DONE)
        return code;
    (void)snprintf(d->settings, sizeof d->settings, "cluster-name=%s\n", d->context);
    d->is_new = true;
    d->founders = d->nodes = *members;
    d->next_id = members->count + 1;
    (void)snprintf(d->admin_key.id, sizeof d->admin_key.id, "admin");
    if (!generate_secret(d->token) || !generate_secret(d->admin_key.secret))
        return ctl_fail(o, CTL_FAILED, "the system provides no random numbers");
    return CTL_DONE;
}

/* Returns the position of a name in a list with commas, or NULL. */
static char *
find_name(char *list, const char *name, size_t size)
{
    for (char *at = list; *at != '\0'; at += strspn(at, ",")) {
        if (strcspn(at, ",") == size && strncasecmp(at, name, size) == 0)
            return at;
        at += strcspn(at, ",");
    }
    return NULL;
}

/* Adds the names in `changes` to a list with commas, and removes those that follow a dash. Returns
 * false if the result does not fit into max_bytes. */
static bool
change_names(char *list, size_t max_bytes, const char *changes)
{
    for (const char *name = changes; *name != '\0'; name += strspn(name, ", ")) {
        bool is_removal = *name == '-';
        name += is_removal;
        size_t size = strcspn(name, ", ");
        size_t used = strlen(list);
        char *at = find_name(list, name, size);
        if (at != NULL && is_removal) {
            const char *rest = at + size + (at == list && at[size] == ',');
            memmove(at - (at != list), rest, strlen(rest) + 1);
        } else if (at == NULL && !is_removal && size > 0) {
            if (used + size + 2 > max_bytes)
                return false;
            (void)snprintf(list + used, max_bytes - used, "%s%.*s", used > 0 ? "," : "", (int)size,
                           name);
        }
        name += size;
    }
    return true;
}

bool
setup_dir_has_names(const struct options *o, const struct setup_dir *d)
{
    char dns[sizeof d->dns];
    memcpy(dns, d->dns, sizeof dns);
    return o->dns == NULL || (change_names(dns, sizeof dns, o->dns) && strcmp(dns, d->dns) == 0);
}

enum ctl_exit
setup_dir_begin_restore(const struct options *o,
                        struct setup_dir *d,
                        const struct setup_nodes *members,
                        const struct setup_backup *backup)
{
    char suffix[2 * RANDOM_BYTES + 1];
    for (size_t i = 0; i < d->nodes.count; i++) {
        const char *host = d->nodes.nodes[i].host;
        if (setup_nodes_index(members, host) == members->count &&
            !change_names(d->dns, sizeof d->dns, host))
            ctl_note(o, "the server certificate has no room for the earlier host %s", host);
    }
    d->has_new_token = true;
    d->founders = d->nodes = *members;
    d->member_count = 0;
    if (d->next_id <= members->count)
        d->next_id = members->count + 1;
    memcpy(d->backup, backup->id, sizeof d->backup);
    if (!generate_secret(d->token) || !generate_secret(suffix) ||
        (backup->gets_new_key && !generate_secret(d->admin_key.secret)))
        return ctl_fail(o, CTL_FAILED, "the system provides no random numbers");
    /* A secret that was revoked must not return, and a rotated key must keep working. */
    if (backup->gets_new_key)
        (void)snprintf(d->admin_key.id, sizeof d->admin_key.id, "admin-%.8s", suffix);
    return name_context(o, d);
}

/* --- Certificates --- */

/* Returns true if the operator supplies the file NAME.pem. */
static bool
is_supplied(const struct setup_dir *d, const char *name)
{
    char file[FILE_NAME_BYTES];
    (void)snprintf(file, sizeof file, "%s.pem", name);
    return d->certs[0] != '\0' && setup_exists(d->certs, file);
}

static enum ctl_exit
read_part(const struct options *o,
          const char *dir,
          const char *name,
          const char *extension,
          struct bytes *out)
{
    char file[FILE_NAME_BYTES];
    (void)snprintf(file, sizeof file, "%s.%s", name, extension);
    char path[PATH_MAX + FILE_NAME_BYTES];
    (void)snprintf(path, sizeof path, "%s/%s", dir, file);
    const char *fault = pem_find_fault(path, false);
    if (fault != NULL)
        return ctl_fail(o, CTL_FAILED, "%s: %s", path, fault);
    enum ctl_exit code = setup_read(o, dir, file, out);
    if (code == CTL_DONE && (out->size == 0 || !utf8_is_valid(slice_of(out->data, out->size))))
        return ctl_fail(o, CTL_FAILED, "%s/%s is not in PEM format: convert or replace it", dir,
                        file);
    return code;
}

/* Generates a certificate. `ca` is empty for a self-signed CA. */
static enum ctl_exit
generate(const struct options *o,
         const struct cert_request *request,
         const struct setup_pair *ca,
         struct setup_pair *out)
{
    char reason[CERT_REASON_MAX];
    struct cert_pair pair = {0};
    enum status st = cert_make(request, text_of(&ca->cert), text_of(&ca->key), reason, &pair);
    if (st == ST_RANGE)
        return ctl_fail(o, CTL_USAGE, "%s: correct --dns", reason);
    if (st != ST_OK)
        return ctl_fail(o, CTL_FAILED,
                        "cannot issue a %s certificate, because %s: supply a valid CA "
                        "with --certs",
                        request->kind == CERT_NODE ? "node" : "server", reason);
    out->key.is_secret = out->is_generated = true;
    bytes_put(&out->cert, pair.cert_pem, strlen(pair.cert_pem) + 1);
    bytes_put(&out->key, pair.key_pem, strlen(pair.key_pem) + 1);
    cert_pair_fini(&pair);
    return CTL_DONE;
}

static void
warn_of_expiry(const struct options *o, const char *name, const struct setup_pair *ca)
{
    time_t soon = time(NULL) + (time_t)CA_WARN_DAYS * DAY_SECS;
    X509 *cert = setup_read_certificate(text_of(&ca->cert));
    if (cert != NULL && X509_cmp_current_time(X509_get0_notAfter(cert)) > 0 &&
        X509_cmp_time(X509_get0_notAfter(cert), &soon) < 0)
        ctl_note(o,
                 "%s.pem expires within %d days, and no certificate outlives its CA: "
                 "supply a new CA with --certs",
                 name, CA_WARN_DAYS);
    X509_free(cert);
}

/* Reads the CA certificate NAME.pem, and its private key NAME.key if that exists. Files
 * in the --certs directory take precedence over those in the setup directory. For a new
 * cluster, generates the CA unless --certs supplies it. */
static enum ctl_exit
load_ca(const struct options *o, struct setup_dir *d, const char *name, struct setup_pair *ca)
{
    char text[CERT_COMMON_BYTES + 1];
    if (d->is_new && !is_supplied(d, name)) {
        (void)snprintf(text, sizeof text, "Holdfast %.40s %.10s", d->context, name);
        return generate(o, &(struct cert_request){.kind = CERT_CA, .common = text}, ca, ca);
    }
    const char *dir = is_supplied(d, name) ? d->certs : d->path;
    enum ctl_exit code = read_part(o, dir, name, "pem", &ca->cert);
    if (code == CTL_DONE && strstr(text_of(&ca->cert), "PRIVATE KEY-----") != NULL)
        return ctl_fail(o, CTL_FAILED,
                        "%s/%s.pem contains a private key, but nodes or clients "
                        "receive copies of this file: move the key to %s.key",
                        dir, name, name);
    (void)snprintf(text, sizeof text, "%s.key", name);
    if (code == CTL_DONE && d->certs[0] != '\0' && setup_exists(d->certs, text))
        code = read_part(o, d->certs, name, "key", &ca->key);
    else if (code == CTL_DONE && !d->is_new && setup_exists(d->path, text))
        code = read_part(o, d->path, name, "key", &ca->key);
    warn_of_expiry(o, name, ca);
    return code;
}

/* Returns true if the operator supplies server certificates but no CA for them. */
static bool
uses_system_ca(const struct setup_dir *d)
{
    char name[SETUP_NAME_BYTES];
    (void)snprintf(name, sizeof name, "server-%" PRIu64, d->nodes.nodes[0].id);
    return !is_supplied(d, "ca") && (is_supplied(d, "server") || is_supplied(d, name));
}

static enum ctl_exit
set_certs(const struct options *o, struct setup_dir *d, const char *certs)
{
    char path[PATH_MAX];
    if (realpath(certs, path) == NULL || !setup_exists(path, "."))
        return ctl_fail(o, CTL_NOT_FOUND,
                        "%s is not a directory: use --certs with the directory of your "
                        "own certificates",
                        certs);
    if (strlen(path) >= sizeof d->certs || !utf8_is_valid(slice_from_text(path)) ||
        setup_exists(path, SETUP_STATE_FILE))
        return ctl_fail(o, CTL_USAGE,
                        "--certs must not be a setup directory, and its path must be "
                        "UTF-8 text of less than %d bytes",
                        SETUP_PATH_BYTES);
    memcpy(d->certs, path, strlen(path) + 1);
    return CTL_DONE;
}

/* Copies the last name in --dns that could stand for all nodes to ret_name, and returns the number of
 * such names. An IP address usually belongs to one machine. */
static size_t
count_shared_names(const char *names, const struct setup_nodes *nodes, char ret_name[PATH_MAX])
{
    size_t count = 0;
    char host[PATH_MAX];
    for (const char *name = names; *name != '\0'; name += strspn(name, ", ")) {
        size_t size = strcspn(name, ", ");
        (void)snprintf(host, sizeof host, "%.*s", (int)size, name);
        name += size;
        if (!setup_is_host(host) || setup_is_ip_address(host) ||
            strcasecmp(host, "localhost") == 0 || setup_nodes_index(nodes, host) < nodes->count)
            continue;
        memcpy(ret_name, host, sizeof host);
        count++;
    }
    return count;
}

/* Applies --set, and keeps the setting client-host among the certificate's names. That setting is
 * removed if --dns removes its name. If it is missing, it becomes the only shared name in --dns. */
static enum ctl_exit
update_settings(const struct options *o, struct setup_dir *d)
{
    char host[PATH_MAX];
    char line[sizeof "client-host=\n" + PATH_MAX];
    size_t count = 0;
    enum ctl_exit code = CTL_DONE;
    setup_config_get(d->settings, "client-host", host);
    if (o->dns != NULL && find_name(d->dns, host, strlen(host)) == NULL) {
        count = count_shared_names(o->dns, &d->nodes, host);
        (void)snprintf(line, sizeof line, "client-host=%s\n", count == 1 ? host : "");
        code = setup_settings_update(o, line, d->settings);
    }
    if (code == CTL_DONE)
        code = setup_settings_update(o, o->node_settings, d->settings);
    setup_config_get(d->settings, "client-host", host);
    if (code != CTL_DONE)
        return code;
    if (setup_is_host(host) && !change_names(d->dns, sizeof d->dns, host))
        return ctl_fail(o, CTL_USAGE, "the server certificate has no room for %s", host);
    if (count > 0 && host[0] != '\0')
        ctl_note(o,
                 "clients will get %s as the name of all nodes: change that with --set "
                 "client-host=NAME",
                 host);
    else if (count > 1)
        ctl_note(o, "if one of the names in --dns leads to all nodes, give it to clients with "
                    "'setup renew --set client-host=NAME'");
    return CTL_DONE;
}

enum ctl_exit
setup_dir_configure(const struct options *o, struct setup_dir *d)
{
    const char *certs = o->certs != NULL ? o->certs : d->certs;
    if (o->queue_domain != NULL && !setup_is_host(o->queue_domain))
        return ctl_fail(o, CTL_USAGE,
                        "'%.200s' is not a valid --queue-domain: use a domain name such "
                        "as q.example.net",
                        o->queue_domain);
    if (o->dns != NULL &&
        (!change_names(d->dns, sizeof d->dns, o->dns) || !utf8_is_valid(slice_from_text(o->dns))))
        return ctl_fail(o, CTL_USAGE, "--dns is too long or is not UTF-8 text");
    if (o->queue_domain != NULL)
        (void)snprintf(d->queue_domain, sizeof d->queue_domain, "%s", o->queue_domain);
    if (o->days != 0)
        d->days = o->days;
    enum ctl_exit code = certs[0] != '\0' ? set_certs(o, d, certs) : CTL_DONE;
    if (code == CTL_DONE)
        code = update_settings(o, d);
    if (code == CTL_DONE)
        code = load_ca(o, d, "cluster-ca", &d->cluster_ca);
    if (code == CTL_DONE && !uses_system_ca(d))
        code = load_ca(o, d, "ca", &d->ca);
    if (code == CTL_DONE && d->is_new && o->certs != NULL && d->cluster_ca.is_generated &&
        d->ca.is_generated)
        return ctl_fail(o, CTL_NOT_FOUND,
                        "%s contains none of server.pem, server-1.pem, ca.pem and "
                        "cluster-ca.pem: give your certificates these names",
                        o->certs);
    return code;
}

/* Generates d->server, the server certificate that all nodes share. It covers every
 * node's host, the queue domain and the names in --dns. */
static enum ctl_exit
generate_server(const struct options *o, struct setup_dir *d)
{
    struct cert_request r = {.kind = CERT_SERVER, .comment = SETUP_ISSUER_COMMENT, .days = d->days};
    char wildcard[sizeof d->queue_domain + 2];
    char dns[sizeof d->dns];
    char *rest = dns;
    for (size_t i = 0; i < d->nodes.count; i++)
        r.names[r.name_count++] = d->nodes.nodes[i].host;
    if (d->queue_domain[0] != '\0') {
        (void)snprintf(wildcard, sizeof wildcard, "*.%s", d->queue_domain);
        r.names[r.name_count++] = d->queue_domain;
        r.names[r.name_count++] = wildcard;
    }
    memcpy(dns, d->dns, sizeof dns);
    for (const char *name; (name = strsep(&rest, ", ")) != NULL;) {
        if (name[0] == '\0')
            continue;
        if (r.name_count == CERT_NAMES_MAX)
            return ctl_fail(o, CTL_USAGE,
                            "a certificate has at most %d names: remove one with --dns -NAME",
                            CERT_NAMES_MAX);
        r.names[r.name_count++] = name;
    }
    return generate(o, &r, &d->ca, &d->server);
}

/* Appends the operator's certificate NAME.pem and its key to pem, and verifies them. */
static enum ctl_exit
put_supplied(const struct options *o,
             const struct setup_dir *d,
             const char *name,
             const char *covered,
             bool is_node,
             struct bytes *pem)
{
    char reason[SETUP_REASON_BYTES];
    const struct setup_pair *ca = is_node ? &d->cluster_ca : &d->ca;
    struct bytes key = {0};
    enum ctl_exit code = read_part(o, d->certs, name, "pem", pem);
    if (code == CTL_DONE)
        code = read_part(o, d->certs, name, "key", &key);
    bytes_printf(pem, "\n%s%c", text_of(&key), 0);
    pem->size--;
    bytes_fini(&key);
    if (code == CTL_DONE &&
        !setup_verify(text_of(pem), text_of(&ca->cert), covered, is_node, reason))
        return ctl_fail(o, CTL_FAILED,
                        "%s/%s.pem %s. Supply a valid certificate with its chain, its key "
                        "as %s.key, and its CA as %s",
                        d->certs, name, reason, name,
                        is_node ? "cluster-ca.pem" : "ca.pem unless that CA is public");
    return code;
}

/* Appends the node certificate or the server certificate of a node to pem, with its
 * private key. */
static enum ctl_exit
put_certificate(
    const struct options *o, struct setup_dir *d, size_t index, bool is_node, struct bytes *pem)
{
    const struct setup_node *node = &d->nodes.nodes[index];
    const struct setup_pair *ca = is_node ? &d->cluster_ca : &d->ca;
    const struct cert_request request = {
        .kind = CERT_NODE, .node_id = node->id, .comment = SETUP_ISSUER_COMMENT, .days = d->days};
    struct setup_pair *pair = is_node ? &d->issues[index].node : &d->server;
    char name[SETUP_NAME_BYTES];
    char node_name[SETUP_NAME_BYTES];
    char reason[SETUP_REASON_BYTES];
    setup_node_name(node->id, node_name);
    const char *covered = is_node ? node_name : node->host;
    (void)snprintf(name, sizeof name, "%s-%" PRIu64, is_node ? "node" : "server", node->id);
    if (is_supplied(d, name))
        return put_supplied(o, d, name, covered, is_node, pem);
    if (!is_node && is_supplied(d, "server"))
        return put_supplied(o, d, "server", covered, is_node, pem);
    if (ca->key.size == 0)
        return ctl_fail(o, CTL_NOT_FOUND,
                        "there is no certificate for %s and no CA key to issue one: put "
                        "%s.pem and %s.key, or %s, into the directory in --certs",
                        node->host, name, name, is_node ? "cluster-ca.key" : "ca.key");
    enum ctl_exit code = CTL_DONE;
    if (!pair->is_generated)
        code = is_node ? generate(o, &request, ca, pair) : generate_server(o, d);
    bytes_put_text(pem, text_of(&pair->cert));
    bytes_put(pem, pair->key.data, pair->key.size);
    if (code == CTL_DONE &&
        !setup_verify(text_of(pem), text_of(&ca->cert), covered, is_node, reason))
        return ctl_fail(o, CTL_FAILED,
                        "the new certificate for %s %s. %s must contain the issuing CA "
                        "first, and then its chain up to the root",
                        node->host, reason, is_node ? "cluster-ca.pem" : "ca.pem");
    return code;
}

/* Checks that `setup install` will accept the secrets and the settings in the bundle. */
static enum ctl_exit
check_bundle(const struct options *o, const struct setup_dir *d, const struct bytes *text)
{
    struct bundle parsed = {0};
    const char *invalid = bundle_parse(slice_from_text(text_of(text)), &parsed);
    struct bytes config = {.is_secret = true};
    enum ctl_exit code = CTL_DONE;
    if (invalid == NULL && o->node_settings != NULL) {
        setup_config_generate(&parsed, "", &config);
        code = setup_config_check(o, text_of(&config), false);
    }
    bytes_fini(&config);
    bundle_fini(&parsed);
    if (invalid == NULL)
        return code;
    return ctl_fail(o, CTL_FAILED,
                    "the %s in %s is not the one that 'setup create' wrote: restore the "
                    "directory from your backup",
                    invalid, d->path);
}

enum ctl_exit
setup_dir_issue(const struct options *o,
                struct setup_dir *d,
                size_t index,
                const struct setup_nodes *members)
{
    const struct setup_node *node = &d->nodes.nodes[index];
    const struct setup_node *founder = setup_nodes_find(&d->founders, node->id);
    struct bytes cluster = {.is_secret = true};
    struct bytes server = {.is_secret = true};
    struct bytes key = {.is_secret = true};
    struct bytes initial = {0};
    bool is_member = index < d->member_count;
    /* A founder that the running cluster has removed must join like any other node. */
    bool is_founder = founder != NULL && strcmp(founder->host, node->host) == 0 &&
                      (is_member || d->member_count == 0);
    struct bundle b = {.node_id = node->id, .is_joining = !is_founder && !is_member};
    struct setup_nodes peers = is_member ? d->nodes : is_founder ? d->founders : *members;
    if (is_member)
        peers.count = d->member_count;
    enum ctl_exit code = put_certificate(o, d, index, true, &cluster);
    if (code == CTL_DONE)
        code = put_certificate(o, d, index, false, &server);
    if (code == CTL_DONE) {
        setup_nodes_write(&peers, &initial);
        if (is_founder)
            bytes_printf(&key, "%s:%s", d->admin_key.id, d->admin_key.secret);
        bytes_put_u8(&key, 0);
        b.text[BUNDLE_CLUSTER_TOKEN] = d->token;
        b.text[BUNDLE_INITIAL_CLUSTER] = text_of(&initial);
        b.text[BUNDLE_QUEUE_DOMAIN] = d->queue_domain;
        b.text[BUNDLE_ADMIN_KEY] = text_of(&key);
        b.text[BUNDLE_CLUSTER_CA] = text_of(&d->cluster_ca.cert);
        b.text[BUNDLE_CLUSTER_PEM] = text_of(&cluster);
        b.text[BUNDLE_SERVER_PEM] = text_of(&server);
        b.text[BUNDLE_SETTINGS] = d->settings;
        b.text[BUNDLE_BACKUP] = is_founder && !is_member ? d->backup : "";
        d->issues[index].bundle.is_secret = true;
        bundle_write(&b, &d->issues[index].bundle);
        code = check_bundle(o, d, &d->issues[index].bundle);
    }
    bytes_fini(&cluster);
    bytes_fini(&server);
    bytes_fini(&key);
    bytes_fini(&initial);
    return code;
}

/* --- Context --- */

void
setup_put_url(const struct setup_node *node, unsigned port, struct bytes *out)
{
    bytes_put_text(out, "https://");
    setup_put_address(node->host, port, out);
    bytes_put_u8(out, 0);
}

/* Returns true if the URLs of the holdfastctl context c include that of one of the nodes. */
static bool
has_url(const struct context *c, const struct setup_nodes *nodes, unsigned port)
{
    struct bytes url = {0};
    bool is_found = false;
    for (size_t i = 0; i < nodes->count && !is_found; i++) {
        bytes_clear(&url);
        setup_put_url(&nodes->nodes[i], port, &url);
        is_found = strstr(c->url, text_of(&url)) != NULL;
    }
    bytes_fini(&url);
    return is_found;
}

static bool
has_node_url(const struct setup_dir *d, const struct context *c)
{
    return has_url(c, &d->nodes, setup_config_port(d->settings, "admin-listen")) ||
           has_url(c, &d->earlier_nodes, d->earlier_admin_port);
}

/* Sets c->url to the admin URLs of d's nodes. If the list is too long for c->url, omits
 * the last nodes. That is harmless, because any node can serve a command. */
static void
set_urls(const struct setup_dir *d, struct context *c)
{
    struct bytes url = {0};
    for (size_t i = 0, used = 0; i < d->nodes.count; i++) {
        bytes_clear(&url);
        bytes_put_text(&url, used > 0 ? "," : "");
        setup_put_url(&d->nodes.nodes[i], setup_config_port(d->settings, "admin-listen"), &url);
        if (used + url.size > sizeof c->url)
            break;
        memcpy(c->url + used, url.data, url.size);
        used += url.size - 1;
    }
    bytes_fini(&url);
}

enum ctl_exit
setup_dir_context(const struct options *o, const struct setup_dir *d, struct context *ret_context)
{
    struct context *c = ret_context;
    char path[PATH_MAX];
    *c = (struct context){.key = d->admin_key};
    memcpy(c->name, d->context, sizeof c->name);
    enum ctl_exit code = context_exists(d->context) ? context_load(o, d->context, c) : CTL_DONE;
    if (code != CTL_DONE)
        return code;
    if (strcmp(c->key.secret, d->admin_key.secret) != 0 &&
        (d->is_new || (strcmp(c->key.secret, d->earlier_key.secret) != 0 && !has_node_url(d, c))))
        return ctl_fail(o, CTL_EXISTS,
                        "the context '%s' belongs to another cluster: %srun 'holdfastctl "
                        "context delete %s'",
                        d->context, d->is_new ? "choose another name with --dir, or " : "",
                        d->context);
    /* The backup may lack the operator's key, and a load balancer may be lost too. */
    if (d->has_new_token) {
        *c = (struct context){.key = d->admin_key};
        memcpy(c->name, d->context, sizeof c->name);
    }
    /* Keep the URLs if the operator has replaced them, for example with the URL of a
     * load balancer. */
    bool has_own_urls = c->url[0] != '\0' && !has_node_url(d, c);
    if (!has_own_urls)
        set_urls(d, c);
    /* Set the context's CA path to this directory's ca.pem, except in two cases:
     * - The path names a file that exists. The file is missing after retire_ca(), or if
     *   the directory has moved.
     * - The path is empty, which selects the system's CAs, and the operator has set the
     *   URLs. Those URLs may lead to a load balancer with a public certificate. */
    if (c->ca[0] != '\0' ? access(c->ca, F_OK) == 0 : has_own_urls)
        return CTL_DONE;
    c->ca[0] = '\0';
    if (setup_exists(d->path, "ca.pem") && realpath(d->path, path) != NULL &&
        snprintf(c->ca, sizeof c->ca, "%s/ca.pem", path) >= (int)sizeof c->ca)
        return ctl_fail(o, CTL_USAGE, "the path of %s is too long", d->path);
    return CTL_DONE;
}

enum ctl_exit
setup_dir_save_context(const struct options *o, const struct setup_dir *d)
{
    struct context c;
    enum ctl_exit code = setup_dir_context(o, d, &c);
    if (code == CTL_DONE)
        code = context_save(o, &c);
    if (code == CTL_DONE && !context_is_in_use())
        code = context_select(o, c.name);
    context_fini(&c);
    return code;
}

/* --- Saving --- */

static enum ctl_exit
write_part(const struct options *o,
           const struct setup_dir *d,
           const char *name,
           const char *extension,
           const struct bytes *text)
{
    char file[FILE_NAME_BYTES];
    (void)snprintf(file, sizeof file, "%s%s", name, extension);
    return setup_write(o, d->path, file, text_of(text),
                       strcmp(extension, ".pem") == 0 ? 0644 : 0600, OWNER_SELF);
}

/* Writes a certificate to NAME.pem in the setup directory. Writes its private key to
 * NAME.key only if this command generated the key. If the operator supplies a CA, its
 * private key is therefore never copied. */
static enum ctl_exit
write_pair(const struct options *o,
           const struct setup_dir *d,
           const char *name,
           const struct setup_pair *pair)
{
    enum ctl_exit code = pair->is_generated ? write_part(o, d, name, ".key", &pair->key) : CTL_DONE;
    if (code == CTL_DONE && pair->cert.size > 0)
        code = write_part(o, d, name, ".pem", &pair->cert);
    return code;
}

static enum ctl_exit
write_secrets(const struct options *o, const struct setup_dir *d)
{
    struct bytes token = {.is_secret = true};
    struct bytes key = {.is_secret = true};
    bytes_printf(&token, "%s\n", d->token);
    bytes_printf(&key, "%s:%s\n", d->admin_key.id, d->admin_key.secret);
    bytes_put_u8(&token, 0);
    bytes_put_u8(&key, 0);
    enum ctl_exit code = write_part(o, d, "cluster-token", "", &token);
    if (code == CTL_DONE)
        code = write_part(o, d, "admin", ".key", &key);
    bytes_fini(&token);
    bytes_fini(&key);
    return code;
}

/* Creates and locks a new setup directory. Writes the secrets, and a marker file that
 * identifies the directory as an unfinished setup. */
static enum ctl_exit
write_new(const struct options *o, struct setup_dir *d)
{
    char path[PATH_MAX];
    enum ctl_exit code = setup_make_dirs(o, d->path, 0700);
    if (code == CTL_DONE)
        code = setup_lock(o, d->path, &d->lock_fd);
    if (code == CTL_DONE && setup_exists(d->path, SETUP_STATE_FILE))
        code = ctl_fail(o, CTL_EXISTS, "another command has created %s: run this command again",
                        d->path);
    /* The marker file is empty, so it is created directly. An atomic write would use a
     * temporary file, which a crash could leave behind. */
    (void)snprintf(path, sizeof path, "%s/%s", d->path, SETUP_MARKER_FILE);
    if (code == CTL_DONE && file_create(path, slice_from_text("")) == ST_IO)
        code = ctl_fail_file(o, path);
    return code == CTL_DONE ? write_secrets(o, d) : code;
}

/* Replaces the secrets for a restore. Keeps copies with which the operator can return to the
 * earlier cluster, and deletes that cluster's bundles. The context comes first, because only the
 * earlier state shows that it belongs to this directory. */
static enum ctl_exit
write_restored(const struct options *o, const struct setup_dir *d)
{
    static const char *const files[] = {SETUP_STATE_FILE, "cluster-token", "admin.key"};
    char bundle[FILE_NAME_BYTES];
    enum ctl_exit code = setup_dir_save_context(o, d);
    for (size_t i = 0; i < sizeof files / sizeof files[0] && code == CTL_DONE; i++) {
        struct bytes text = {0};
        code = setup_read(o, d->path, files[i], &text);
        if (code == CTL_DONE)
            code = write_part(o, d, files[i], ".old", &text);
        bytes_fini(&text);
    }
    for (size_t i = 0; i < d->earlier_nodes.count && code == CTL_DONE; i++) {
        (void)snprintf(bundle, sizeof bundle, "%s.bundle", d->earlier_nodes.nodes[i].host);
        (void)unlinkat(d->lock_fd, bundle, 0);
    }
    return code == CTL_DONE ? write_secrets(o, d) : code;
}

/* Renames ca.pem to ca.pem.old after the operator has switched to certificates from a
 * public CA. Without ca.pem, the saved holdfastctl context trusts the system's CAs. */
static enum ctl_exit
retire_ca(const struct options *o, const struct setup_dir *d)
{
    if (!setup_exists(d->path, "ca.pem") ||
        renameat(d->lock_fd, "ca.pem", d->lock_fd, "ca.pem.old") == 0)
        return CTL_DONE;
    return ctl_fail_file(o, d->path);
}

/* Checks that a generated certificate may replace NAME.pem in the setup directory. */
static enum ctl_exit
check_replaceable(const struct options *o,
                  const struct setup_dir *d,
                  const char *name,
                  const struct setup_pair *pair)
{
    char file[FILE_NAME_BYTES];
    struct bytes pem = {0};
    (void)snprintf(file, sizeof file, "%s.pem", name);
    if (!pair->is_generated || !setup_exists(d->path, file))
        return CTL_DONE;
    enum ctl_exit code = setup_read(o, d->path, file, &pem);
    if (code == CTL_DONE && !setup_may_replace_certificate(text_of(&pem), text_of(&pair->cert)))
        code = ctl_fail(o, CTL_EXISTS,
                        "%s/%s has a certificate that setup did not issue: move it and %s.key to "
                        "another directory, and name that with --certs",
                        d->path, file, name);
    bytes_fini(&pem);
    return code;
}

static enum ctl_exit
check_certificates(const struct options *o, const struct setup_dir *d)
{
    char name[SETUP_NAME_BYTES];
    enum ctl_exit code = check_replaceable(o, d, "server", &d->server);
    for (size_t i = 0; i < d->nodes.count && code == CTL_DONE; i++) {
        (void)snprintf(name, sizeof name, "node-%" PRIu64, d->nodes.nodes[i].id);
        code = check_replaceable(o, d, name, &d->issues[i].node);
    }
    return code;
}

enum ctl_exit
setup_dir_save(const struct options *o, struct setup_dir *d)
{
    char name[SETUP_NAME_BYTES];
    enum ctl_exit code = check_certificates(o, d);
    if (code != CTL_DONE)
        return code;
    code = d->is_new ? write_new(o, d) : d->has_new_token ? write_restored(o, d) : CTL_DONE;
    if (code == CTL_DONE)
        code = write_pair(o, d, "cluster-ca", &d->cluster_ca);
    if (code == CTL_DONE)
        code = d->ca.cert.size > 0 ? write_pair(o, d, "ca", &d->ca) : retire_ca(o, d);
    if (code == CTL_DONE)
        code = write_pair(o, d, "server", &d->server);
    for (size_t i = 0; i < d->nodes.count && code == CTL_DONE; i++) {
        const struct setup_node *node = &d->nodes.nodes[i];
        (void)snprintf(name, sizeof name, "node-%" PRIu64, node->id);
        code = write_pair(o, d, name, &d->issues[i].node);
        if (code == CTL_DONE && d->issues[i].bundle.size > 0)
            code = write_part(o, d, node->host, ".bundle", &d->issues[i].bundle);
    }
    if (code == CTL_DONE)
        code = write_state(o, d);
    if (code != CTL_DONE)
        return code;
    (void)unlinkat(d->lock_fd, SETUP_MARKER_FILE, 0);
    return setup_dir_save_context(o, d);
}
