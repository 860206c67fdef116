/* Checks an invitation against the configuration, and writes its certificates to the
 * configured paths. Without an invitation, initial-cluster must list at least one other
 * member. */
#include "offline/join.h"

#include "base/exit_code.h"
#include "base/json/json.h"
#include "base/text/text.h"
#include "base/text_file.h"
#include "base/user/secret.h"
#include "offline/check_user.h"
#include "offline/data.h"
#include "offline/init.h"
#include "raft/disk/disk.h"
#include "raft/offline/init.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define INVITE_BYTES_MAX (256u << 10)

static int fail(const char *format, ...) PRINTF_LIKE(1, 2);

static int
fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)fputs("holdfastd: ", stderr);
    (void)vfprintf(stderr, format, args);
    (void)fputs("\n", stderr);
    va_end(args);
    return EXIT_FAILED;
}

/* Copies a string member of the invitation to ret_text, with a terminating NUL. Returns
 * false if the member is missing or is not a valid string. */
static bool
find_text(const struct json_object *o, const char *key, struct bytes *ret_text)
{
    const struct json_member *m = json_find(o, key);
    if (m == NULL || m->type != JSON_STRING || json_unescape(m->value, ret_text) != ST_OK)
        return false;
    bytes_put_u8(ret_text, 0);
    return strlen((const char *)ret_text->data) + 1 == ret_text->size;
}

/* Writes a certificate or key from the invitation to path. An existing file is left
 * unchanged, and the node validates it at startup. */
static int
put_file(const struct json_object *o, const char *key, const char *path, const struct config *c)
{
    struct bytes text = {0};
    struct owner owner;
    int code = EXIT_DONE;
    if (!config_user_find(c, c->data_dir, &owner))
        return EXIT_FAILED;
    if (access(path, F_OK) != 0) {
        if (!find_text(o, key, &text))
            code = fail("%s does not exist and is not included in the invitation (run "
                        "'cluster invite' with --ca-cert and --ca-key to include it)",
                        path);
        else if (!owner_write(path, (const char *)text.data, 0600, owner, false))
            code = fail("%s: %s", path, strerror(errno));
    }
    bytes_fini(&text);
    return code;
}

static int
check_names(const struct json_object *o, const struct config *c)
{
    const struct json_member *node = json_find(o, "node");
    struct bytes token = {0};
    int64_t id = 0;
    int code = EXIT_DONE;
    if (node == NULL || json_integer(node->value, &id) != ST_OK ||
        !find_text(o, "cluster_token", &token))
        code = fail("the file is not a valid invitation");
    else if (id != (int64_t)c->node_id)
        code = fail("%s: node-id is %llu, but the invitation is for node %lld", c->file,
                    (unsigned long long)c->node_id, (long long)id);
    else if (strcmp((const char *)token.data, c->cluster_token) != 0)
        code = fail("%s: cluster-token does not match the invitation: set it to the invitation's "
                    "cluster_token",
                    c->file);
    bytes_fini(&token);
    return code;
}

static bool
has_peers(const struct config *c)
{
    for (uint32_t i = 0; i < c->initial_cluster.count; i++)
        if (c->initial_cluster.members[i].id != c->node_id)
            return true;
    return false;
}

static bool
is_named(const struct config *c, uint64_t id, const char *address)
{
    for (uint32_t i = 0; i < c->initial_cluster.count; i++)
        if (c->initial_cluster.members[i].id == id)
            return strcmp(c->initial_cluster.members[i].address, address) == 0;
    return false;
}

/* Checks that initial-cluster lists every current member, because the node dials only
 * those addresses until it receives the member list. peers has the form
 * "1=host:port,2=host:port" and includes this node. */
static int
check_peers(const struct config *c, char *peers)
{
    int code = EXIT_DONE;
    char *rest = peers;
    char *item;
    while ((item = strsep(&rest, ",")) != NULL) {
        char *address = strchr(item, '=');
        if (address == NULL)
            return fail("the file is not a valid invitation");
        *address++ = '\0';
        uint64_t id = strtoull(item, NULL, 10);
        if (id == c->node_id || is_named(c, id, address))
            continue;
        if (code == EXIT_DONE)
            code = fail("%s: initial-cluster does not list all current members; add:", c->file);
        (void)fprintf(stderr, "initial-cluster = %s=%s\n", item, address);
    }
    return code;
}

static int
check_names_of_peers(const struct json_object *o, const struct config *c)
{
    struct bytes peers = {0};
    int code;
    if (find_text(o, "initial_cluster", &peers))
        code = check_peers(c, (char *)peers.data);
    else
        code = fail("the file is not a valid invitation");
    bytes_fini(&peers);
    return code;
}

static int
use_invite(const struct config *c, struct slice text)
{
    struct json_object o;
    int code = EXIT_FAILED;
    json_object_init(&o);
    if (!utf8_is_valid(text) || json_parse(&o, text) != JSON_IS_OBJECT)
        (void)fail("the file is not a valid invitation");
    else
        code = check_names(&o, c);
    if (code == EXIT_DONE)
        code = check_names_of_peers(&o, c);
    if (code == EXIT_DONE)
        code = put_file(&o, "ca", c->cluster_ca, c);
    if (code == EXIT_DONE)
        code = put_file(&o, "cert", c->cluster_cert, c);
    if (code == EXIT_DONE)
        code = put_file(&o, "key", c->cluster_key, c);
    json_object_fini(&o);
    return code;
}

int
join_cluster(const struct config *c, const char *invite, bool is_json)
{
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
    struct disk_error error;
    struct bytes text = {0};
    int code = EXIT_DONE;
    if (invite != NULL) {
        enum status st = text_file_read(invite, INVITE_BYTES_MAX, &text);
        if (st != ST_OK)
            code = fail("%s: %s", secret_shown_path(invite),
                        st == ST_RANGE ? "the file is too large to be an invitation"
                                       : text_file_error(st));
        else
            code = use_invite(c, slice_of(text.data, text.size));
        bytes_fini(&text);
    } else if (!has_peers(c)) {
        code = fail("%s: initial-cluster must list the current members of the cluster", c->file);
    }
    if (code != EXIT_DONE)
        return code;
    if (!config_user_enter(c, c->data_dir, true))
        return EXIT_FAILED;
    config_cluster_id(c, cluster_id);
    enum status st = disk_join(c->data_dir, c->node_id, cluster_id, &error);
    if (st != ST_OK)
        return data_fail(st, &error);
    init_print_result(c, is_json, "joining an existing cluster");
    return EXIT_DONE;
}
