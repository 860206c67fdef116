/* Implements cert ca, cert node, cert server and cert show. Private keys are readable
 * only by their owner and the node, and existing files are replaced only with --yes. */
#include "base/json/json.h"
#include "base/mem.h"
#include "base/text/quantity.h"
#include "base/text/text.h"
#include "base/tls/cert.h"
#include "base/user/owner.h"
#include "ctl/cli/exit.h"
#include "ctl/commands/cert_show.h"
#include "ctl/commands/commands.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The longest directory name that is included in a CA's common name. */
#define CA_NAME_BYTES 48

struct paths {
    char cert[PATH_MAX];
    char key[PATH_MAX];
};

/* --- files --- */

static enum ctl_exit
fail_file(const struct options *o, const char *path)
{
    if (errno == EEXIST)
        return ctl_fail(o, CTL_EXISTS, "%s exists: --yes replaces it", path);
    return ctl_fail_file(o, path);
}

static enum ctl_exit
set_paths(const struct options *o, const char *dir, const char *name, struct paths *p)
{
    if (snprintf(p->cert, sizeof p->cert, "%s/%s.pem", dir, name) >= PATH_MAX ||
        snprintf(p->key, sizeof p->key, "%s/%s.key", dir, name) >= PATH_MAX)
        return ctl_fail(o, CTL_USAGE, "the path is too long");
    if (!owner_make_dir_inherited(dir))
        return fail_file(o, dir);
    errno = EEXIST;
    if (!o->is_sure && access(p->cert, F_OK) == 0)
        return fail_file(o, p->cert);
    errno = EEXIST;
    if (!o->is_sure && access(p->key, F_OK) == 0)
        return fail_file(o, p->key);
    return CTL_DONE;
}

static void
reply(const struct options *o, const struct paths *p, const char *pem)
{
    struct ctl_result r;
    ctl_result_init(&r);
    json_put_string(&r.w, "cert", p->cert);
    json_put_string(&r.w, "key", p->key);
    bytes_printf(&r.text, "%s\n%s", p->cert, p->key);
    (void)cert_describe(pem, "certificates", &r.w, &r.text);
    (void)ctl_result_end(o, &r, CTL_DONE);
}

/* Creates a certificate, writes it and its key, and prints a description. */
static enum ctl_exit
make(const struct options *o,
     const struct cert_request *request,
     const struct paths *paths,
     const char *ca_cert,
     const char *ca_key)
{
    char reason[CERT_REASON_MAX];
    struct cert_pair pair = {0};
    enum status st = cert_make(request, ca_cert, ca_key, reason, &pair);
    if (st != ST_OK)
        return ctl_fail(o, st == ST_RANGE ? CTL_USAGE : CTL_FAILED, "%s", reason);
    enum ctl_exit code = CTL_DONE;
    /* No node needs the key of a CA. */
    if (request->kind == CERT_CA
            ? !owner_write(paths->key, pair.key_pem, 0600, OWNER_SELF, o->is_sure)
            : !owner_write_inherited(paths->key, pair.key_pem, 0600, o->is_sure))
        code = fail_file(o, paths->key);
    else if (!owner_write_inherited(paths->cert, pair.cert_pem, 0644, o->is_sure))
        code = fail_file(o, paths->cert);
    else
        reply(o, paths, pair.cert_pem);
    cert_pair_fini(&pair);
    return code;
}

/* --- commands --- */

/* Splits copy in place at commas and spaces. r->names then points into copy. */
static enum ctl_exit
split_names(const struct options *o, char *copy, struct cert_request *r)
{
    char *rest = copy;
    char *name;
    while (copy != NULL && (name = strsep(&rest, ", ")) != NULL) {
        if (name[0] == '\0')
            continue;
        if (r->name_count == CERT_NAMES_MAX)
            return ctl_fail(o, CTL_USAGE, "--dns accepts at most %d names", CERT_NAMES_MAX);
        r->names[r->name_count++] = name;
    }
    return CTL_DONE;
}

static enum ctl_exit
make_signed(const struct options *o, struct cert_request *r, const char *name)
{
    char reason[CERT_REASON_MAX];
    struct paths paths;
    char *ca_cert = NULL;
    char *ca_key = NULL;
    char *names = o->dns != NULL ? strdup(o->dns) : NULL;
    enum ctl_exit code = CTL_DONE;
    r->days = o->days;
    if (o->ca_cert == NULL || o->ca_key == NULL || o->out == NULL)
        code = ctl_fail(o, CTL_USAGE, "--ca-cert, --ca-key and --out are required");
    if (code == CTL_DONE)
        code = split_names(o, names, r);
    if (code == CTL_DONE)
        code = ctl_check_file(o, o->ca_cert);
    if (code == CTL_DONE)
        code = ctl_check_secret_file(o, "--ca-key", o->ca_key);
    if (code == CTL_DONE && (cert_read_file(o->ca_cert, reason, &ca_cert) != ST_OK ||
                             cert_read_file(o->ca_key, reason, &ca_key) != ST_OK))
        code = ctl_fail(o, CTL_FAILED, "%s", reason);
    if (code == CTL_DONE)
        code = set_paths(o, o->out, name, &paths);
    if (code == CTL_DONE)
        code = make(o, r, &paths, ca_cert, ca_key);
    if (ca_key != NULL)
        OPENSSL_cleanse(ca_key, strlen(ca_key));
    mem_free(ca_key);
    mem_free(ca_cert);
    free(names);
    return code;
}

enum ctl_exit
ctl_cert_ca(const struct options *o, char **argv)
{
    struct cert_request request = {.kind = CERT_CA, .days = o->days};
    struct paths paths;
    char common[CERT_COMMON_BYTES + 1];
    char dir[PATH_MAX];
    (void)snprintf(dir, sizeof dir, "%s", argv[0]);
    const char *name = basename(dir);
    if (name[0] != '/' && name[0] != '.' && strlen(name) <= CA_NAME_BYTES &&
        utf8_is_valid(slice_from_text(name))) {
        (void)snprintf(common, sizeof common, "Holdfast CA %.48s", name);
        request.common = common;
    }
    enum ctl_exit code = set_paths(o, argv[0], "ca", &paths);
    return code == CTL_DONE ? make(o, &request, &paths, NULL, NULL) : code;
}

enum ctl_exit
ctl_cert_node(const struct options *o, char **argv)
{
    struct cert_request request = {.kind = CERT_NODE};
    char name[64];
    if (!quantity_parse_integer(argv[0], &request.node_id) || request.node_id == 0 ||
        request.node_id > CERT_NODE_ID_MAX)
        return ctl_fail(o, CTL_USAGE, "'%s' is not a valid node id: use a positive integer",
                        argv[0]);
    (void)snprintf(name, sizeof name, "node-%llu", (unsigned long long)request.node_id);
    return make_signed(o, &request, name);
}

enum ctl_exit
ctl_cert_server(const struct options *o, char **argv)
{
    struct cert_request request = {.kind = CERT_SERVER};
    (void)argv;
    if (o->dns == NULL)
        return ctl_fail(o, CTL_USAGE,
                        "--dns is required: specify the names that clients connect to");
    return make_signed(o, &request, "server");
}

enum ctl_exit
ctl_cert_show(const struct options *o, char **argv)
{
    char reason[CERT_REASON_MAX];
    char *pem = NULL;
    struct ctl_result r;
    enum ctl_exit code = ctl_check_file(o, argv[0]);
    if (code != CTL_DONE)
        return code;
    if (cert_read_file(argv[0], reason, &pem) != ST_OK)
        return ctl_fail(o, CTL_FAILED, "%s", reason);
    ctl_result_init(&r);
    json_put_string(&r.w, "file", argv[0]);
    size_t count = cert_describe(pem, "certificates", &r.w, &r.text);
    if (count == 0)
        code = ctl_fail(o, CTL_FAILED, "%s: the file contains no certificate", argv[0]);
    mem_free(pem);
    return ctl_result_end(o, &r, code);
}
