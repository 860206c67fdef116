/* Implements the setup commands that run on the operator's machine: create, restore, invite and
 * renew. setup_install.c implements the command that runs on a node.
 *
 * Renewal reaches the nodes through SSH instead of the admin API. A node with an expired
 * certificate may not be running, and an access key must not be able to replace a node's
 * TLS keys. */
#include "base/file.h"
#include "base/json/json.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/setup/setup_dir.h"
#include "ctl/transport/https.h"
#include "ctl/transport/socket.h"
#include "rpc/access.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#define MEMBERS_MAX              9
#define DEFAULT_VIA              "ssh -o ConnectTimeout=10 root@{}"
/* A node may need 90 s to start its service, and 60 s to present its new certificates. */
#define DEFAULT_VIA_TIMEOUT_SECS 300

/* --- Hosts --- */

static enum ctl_exit
add_host(const struct options *o, struct setup_nodes *nodes, uint64_t id, const char *host)
{
    if (!setup_is_host(host))
        return ctl_fail(o, CTL_USAGE,
                        "'%.200s' is not a valid host: use a host name or an IP address "
                        "of at most %d bytes, without a port",
                        host, SETUP_HOST_BYTES);
    if (setup_nodes_index(nodes, host) < nodes->count)
        return ctl_fail(o, CTL_USAGE, "%s is listed twice: give each node its own host", host);
    if (nodes->count == SETUP_NODES_MAX)
        return ctl_fail(o, CTL_REFUSED,
                        "%d nodes are members or invited: delete unused invitations from "
                        "\"nodes\" in %s",
                        SETUP_NODES_MAX, SETUP_STATE_FILE);
    struct setup_node *node = &nodes->nodes[nodes->count++];
    *node = (struct setup_node){.id = id, .port = SETUP_CLUSTER_PORT};
    memcpy(node->host, host, strlen(host) + 1);
    return CTL_DONE;
}

static enum ctl_exit
read_hosts(const struct options *o, char **argv, struct setup_nodes *hosts)
{
    enum ctl_exit code = CTL_DONE;
    int argc = words_count(argv);
    if (argc % 2 == 0 || argc > MEMBERS_MAX)
        return ctl_fail(o, CTL_USAGE,
                        "%d hosts were given: use an odd number of at most %d, normally "
                        "three",
                        argc, MEMBERS_MAX);
    for (int i = 0; argv[i] != NULL && code == CTL_DONE; i++)
        code = add_host(o, hosts, (uint64_t)i + 1, argv[i]);
    return code;
}

/* Returns true if host is "localhost", a loopback address or a wildcard address such as
 * 0.0.0.0. The function does not resolve names, because Debian maps a machine's own
 * public name to 127.0.1.1. */
static bool
is_loopback(const char *host)
{
    struct in_addr v4;
    struct in6_addr v6;
    if (inet_pton(AF_INET, host, &v4) == 1)
        return v4.s_addr == htonl(INADDR_ANY) || ntohl(v4.s_addr) >> 24 == IN_LOOPBACKNET;
    if (inet_pton(AF_INET6, host, &v6) == 1)
        return IN6_IS_ADDR_UNSPECIFIED(&v6) || IN6_IS_ADDR_LOOPBACK(&v6);
    return strcasecmp(host, "localhost") == 0;
}

/* Checks that either all hosts or none of them are loopback addresses. */
static enum ctl_exit
check_loopback(const struct options *o, const struct setup_nodes *hosts)
{
    const char *first = hosts->nodes[0].host;
    for (size_t i = 1; i < hosts->count; i++)
        if (is_loopback(hosts->nodes[i].host) != is_loopback(first))
            return ctl_fail(o, CTL_USAGE,
                            "the other nodes cannot reach a node at %s: use that "
                            "machine's host name or network address",
                            is_loopback(first) ? first : hosts->nodes[i].host);
    return CTL_DONE;
}

/* Checks that the hosts of the nodes resolve to different addresses. */
static enum ctl_exit
check_hosts(const struct options *o, const struct setup_node *nodes, size_t count)
{
    char addresses[SETUP_NODES_MAX][SETUP_NAME_BYTES];
    bool is_local;
    for (size_t i = 0; i < count && !o->has_no_host_check; i++) {
        const char *error = setup_resolve(nodes[i].host, addresses[i], &is_local);
        if (error != NULL)
            return ctl_fail(o, CTL_NOT_FOUND,
                            "cannot resolve the host name %s (%s): correct the name, or "
                            "use --no-host-check if only the nodes can resolve it",
                            nodes[i].host, error);
        for (size_t k = 0; k < i; k++)
            if (strcmp(addresses[k], addresses[i]) == 0)
                return ctl_fail(o, CTL_USAGE,
                                "%s and %s have the same address, %s: give each node its "
                                "own machine",
                                nodes[k].host, nodes[i].host, addresses[i]);
    }
    return CTL_DONE;
}

/* --- Output --- */

/* Appends the shell command that installs a node's bundle through SSH. */
static void
put_install(const struct setup_dir *d,
            const struct setup_node *node,
            const char *option,
            struct bytes *text)
{
    bytes_printf(text, "\n  ssh root@%s holdfastctl setup install -%s <%s/%s.bundle", node->host,
                 option, d->path, node->host);
}

/* Appends how to reach the cluster after the installation. */
static void
put_access(const struct setup_dir *d, struct bytes *text)
{
    char shared[PATH_MAX];
    setup_config_get(d->settings, "client-host", shared);
    bytes_printf(text,
                 "\n\nThen check the cluster:\n  holdfastctl --context %s "
                 "status\n\nConsole:     https://",
                 d->context);
    setup_put_address(d->founders.nodes[0].host, setup_config_port(d->settings, "admin-listen"),
                      text);
    bytes_put_text(text, "/\nAMQP:        amqps://ID:SECRET@");
    setup_put_address(shared[0] != '\0' ? shared : d->founders.nodes[0].host,
                      setup_config_port(d->settings, "amqp-tls-listen"), text);
    bytes_printf(text, "\nAccess key:  %s/admin.key (ID:SECRET)", d->path);
    if (setup_exists(d->path, "ca.pem"))
        bytes_printf(text, "\nClients' CA: %s/ca.pem", d->path);
}

/* Prints text, or with --json a document that lists the given nodes. Frees text. */
static void
reply(const struct options *o,
      const struct setup_dir *d,
      const struct setup_nodes *nodes,
      struct bytes *text)
{
    char file[SETUP_HOST_BYTES + 8];
    struct bytes json = {0};
    struct json_writer w;
    json_write_begin(&w, &json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "context", d->context);
    json_array_begin(&w, "nodes");
    for (size_t i = 0; i < nodes->count; i++) {
        (void)snprintf(file, sizeof file, "%s.bundle", nodes->nodes[i].host);
        json_object_begin(&w, NULL);
        json_put_u64(&w, "id", nodes->nodes[i].id);
        json_put_string(&w, "host", nodes->nodes[i].host);
        json_put_string(&w, "bundle", file);
        json_object_end(&w);
    }
    json_array_end(&w);
    json_object_end(&w);
    ctl_reply(o, slice_of(json.data, json.size), slice_of(text->data, text->size));
    bytes_fini(&json);
    bytes_fini(text);
}

/* --- create --- */

static enum ctl_exit
create_new(const struct options *o, struct setup_dir *d, const struct setup_nodes *hosts)
{
    struct context context = {0};
    if (!file_is_empty_dir(d->path) && !setup_exists(d->path, SETUP_MARKER_FILE))
        return ctl_fail(o, CTL_EXISTS,
                        "%s is not an empty directory: choose another one with --dir", d->path);
    enum ctl_exit code = check_loopback(o, hosts);
    if (code == CTL_DONE)
        code = check_hosts(o, hosts->nodes, hosts->count);
    if (code == CTL_DONE)
        code = setup_dir_begin(o, d, hosts);
    if (code == CTL_DONE)
        code = setup_dir_context(o, d, &context);
    context_fini(&context);
    if (code == CTL_DONE)
        code = setup_dir_configure(o, d);
    for (size_t i = 0; i < hosts->count && code == CTL_DONE; i++)
        code = setup_dir_issue(o, d, i, hosts);
    return code == CTL_DONE ? setup_dir_save(o, d) : code;
}

/* Returns the name of a command-line option whose value differs from the one saved in the
 * setup directory, or NULL if none differs. */
static const char *
find_changed_option(const struct options *o, const struct setup_dir *d)
{
    char path[PATH_MAX];
    if (!setup_dir_has_names(o, d))
        return "dns";
    if (o->days != 0 && o->days != d->days)
        return "days";
    if (o->certs != NULL && (realpath(o->certs, path) == NULL || strcmp(path, d->certs) != 0))
        return "certs";
    return NULL;
}

/* Handles `setup create` if the setup directory is already complete. After checking
 * that the arguments match the directory, saves the holdfastctl context (the connection
 * settings). An interrupted `setup create` can have missed only that last step. */
static enum ctl_exit
create_again(const struct options *o, struct setup_dir *d, const struct setup_nodes *hosts)
{
    enum ctl_exit code = setup_dir_load(o, d);
    if (code != CTL_DONE)
        return code;
    bool is_same = hosts->count == d->founders.count &&
                   (o->queue_domain == NULL || strcmp(o->queue_domain, d->queue_domain) == 0);
    for (size_t i = 0; i < hosts->count && is_same; i++)
        is_same = setup_nodes_index(&d->founders, hosts->nodes[i].host) < hosts->count;
    if (!is_same)
        return ctl_fail(o, CTL_EXISTS,
                        "%s belongs to a cluster with other hosts or another queue "
                        "domain: use --dir for a new cluster, or 'setup invite' to add a "
                        "node",
                        d->path);
    char settings[SETUP_SETTINGS_BYTES];
    memcpy(settings, d->settings, sizeof settings);
    if ((code = setup_settings_update(o, o->node_settings, settings)) != CTL_DONE)
        return code;
    const char *option = strcmp(settings, d->settings) != 0 ? "set" : find_changed_option(o, d);
    if (option != NULL)
        return ctl_fail(o, CTL_EXISTS,
                        "%s was created with another value of --%s: use 'setup renew "
                        "--%s' to change it",
                        d->path, option, option);
    return setup_dir_save_context(o, d);
}

enum ctl_exit
ctl_setup_create(const struct options *o, char **argv)
{
    struct setup_nodes hosts = {.count = 0};
    struct bytes text = {0};
    enum ctl_exit code = read_hosts(o, argv, &hosts);
    struct setup_dir *d = setup_dir_new(o);
    if (code == CTL_DONE)
        code = setup_exists(d->path, SETUP_STATE_FILE) ? create_again(o, d, &hosts)
                                                       : create_new(o, d, &hosts);
    if (code == CTL_DONE) {
        bytes_printf(&text,
                     "%s %s %s. It contains the cluster's secrets, so keep it private and "
                     "back it up.\n\nInstall one bundle on each node:",
                     d->is_new ? "Created" : "Kept",
                     d->is_new ? "the directory" : "the existing directory", d->path);
        for (size_t i = 0; i < d->founders.count; i++)
            put_install(d, &d->founders.nodes[i], "", &text);
        put_access(d, &text);
        reply(o, d, &d->founders, &text);
    }
    setup_dir_free(d);
    return code;
}

/* --- Requests to the cluster --- */

/* Admin ports that replace the URLs of the context. */
struct route {
    const char *urls; /* NULL keeps the context's URLs. */
    const char *host; /* The name to verify, or NULL for the host of each URL. */
};

/* Sends a command to the cluster's admin ports. `route` may be NULL. Prints an error unless the
 * command succeeds. The caller releases `answer` with control_reply_fini() in every case. */
static enum ctl_exit
request(const struct options *o,
        const struct setup_dir *d,
        const struct route *route,
        const char *const *argv,
        struct control_reply *answer)
{
    struct context c;
    enum ctl_exit code = setup_dir_context(o, d, &c);
    struct https_target target = {.urls = c.url, .ca = c.ca[0] != '\0' ? c.ca : NULL, .key = c.key};
    if (route != NULL && route->urls != NULL) {
        target.urls = route->urls;
        target.host = route->host;
    }
    o->state->https = &target;
    if (code == CTL_DONE)
        code = control_request(o, argv, answer);
    if (code == CTL_DONE && answer->exit != CTL_DONE)
        code = ctl_fail(o, answer->exit, "%.*s", (int)answer->text.size,
                        answer->text.size > 0 ? (const char *)answer->text.data : "");
    o->state->https = NULL;
    explicit_bzero(&target, sizeof target);
    context_fini(&c);
    return code;
}

/* Parses the reply of `cluster members`. Returns false if it is malformed or does not
 * come from a cluster with a leader. */
static bool
parse_members(const struct control_reply *answer, struct setup_nodes *ret_members)
{
    struct bytes list = {0};
    struct json_object one;
    struct slice element;
    json_object_init(&one);
    bool is_valid = reply_u64(&answer->fields, "leader") != 0;
    struct slice rest = reply_array(&answer->fields, "members");
    while (is_valid && rest.size > 0 && reply_next(&rest, &element)) {
        is_valid = reply_parse(element, &one);
        bytes_printf(&list, "%s%" PRIu64 "=", list.size > 0 ? "," : "", reply_u64(&one, "id"));
        bytes_put_slice(&list, reply_text(&one, "address"));
    }
    bytes_put_u8(&list, 0);
    is_valid = is_valid && setup_nodes_parse((const char *)list.data, ret_members);
    json_object_fini(&one);
    bytes_fini(&list);
    return is_valid;
}

/* Queries the cluster's members, and sets d->nodes to those members followed by the nodes
 * that were invited but have not joined yet. A node in d->nodes counts as invited if its id
 * is higher than the ids of all members. */
static enum ctl_exit
refresh_members(const struct options *o,
                struct setup_dir *d,
                const struct route *route,
                struct setup_nodes *ret_members)
{
    struct control_reply answer = {0};
    enum ctl_exit code = request(o, d, route, WORDS("cluster", "members"), &answer);
    if (code == CTL_DONE && !parse_members(&answer, ret_members))
        code = ctl_fail(o, CTL_NO_LEADER,
                        "the cluster has no leader: start its nodes, and check "
                        "'holdfastctl cluster members'");
    control_reply_fini(&answer);
    if (code != CTL_DONE)
        return code;
    struct setup_nodes all = *ret_members;
    uint64_t max_id = 0;
    for (size_t i = 0; i < all.count; i++)
        max_id = all.nodes[i].id > max_id ? all.nodes[i].id : max_id;
    for (size_t i = 0; i < d->nodes.count && all.count < SETUP_NODES_MAX; i++)
        if (d->nodes.nodes[i].id > max_id &&
            setup_nodes_index(&all, d->nodes.nodes[i].host) == all.count)
            all.nodes[all.count++] = d->nodes.nodes[i];
    d->nodes = all;
    d->member_count = ret_members->count;
    if (d->next_id <= max_id)
        d->next_id = max_id + 1;
    return CTL_DONE;
}

/* --- restore --- */

/* Returns a host that the restored cluster shares with the earlier one, or NULL. */
static const char *
find_shared_host(const struct setup_dir *d)
{
    for (size_t i = 0; i < d->nodes.count; i++)
        if (setup_nodes_index(&d->earlier_nodes, d->nodes.nodes[i].host) < d->earlier_nodes.count)
            return d->nodes.nodes[i].host;
    return NULL;
}

/* Separates a forced restore on other hosts, which is a rehearsal, from the original. Both accept
 * the same keys, so a client would not notice if a name or a context led it to the wrong one. */
static enum ctl_exit
isolate_rehearsal(const struct options *o, struct setup_dir *d, const char *earlier_context)
{
    char host[PATH_MAX];
    const char *shared = find_shared_host(d);
    bool is_renamed = strcmp(earlier_context, d->context) != 0;
    if (shared != NULL && is_renamed)
        return ctl_fail(o, CTL_USAGE,
                        "%s is a host of the cluster from which %s was copied: name other hosts "
                        "after the backup, or stop that cluster and omit --force",
                        shared, d->path);
    if (shared != NULL)
        return CTL_DONE;
    if (!is_renamed && context_exists(d->context))
        return ctl_fail(o, CTL_USAGE,
                        "the context '%s' would lead to the second cluster: use --dir with a copy "
                        "of the directory under another name, or stop the first cluster and omit "
                        "--force",
                        d->context);
    setup_config_get(d->settings, "client-host", host);
    if (host[0] != '\0' || d->queue_domain[0] != '\0')
        ctl_note(o, "the second cluster inherits neither client-host nor the queue domain, because "
                    "they lead to the original");
    d->queue_domain[0] = '\0';
    return setup_settings_update(o, "client-host=\n", d->settings);
}

/* Selects the hosts in argv, or else the last known members. */
static enum ctl_exit
choose_members(const struct options *o,
               const struct setup_dir *d,
               char **argv,
               struct setup_nodes *hosts)
{
    enum ctl_exit code = CTL_DONE;
    if (argv[0] != NULL)
        code = read_hosts(o, argv, hosts);
    else if (d->member_count > 0 && d->member_count < d->nodes.count)
        code = ctl_fail(o, CTL_USAGE,
                        "%s was invited, and %s does not show whether it has joined: name all "
                        "hosts after the backup",
                        d->nodes.nodes[d->member_count].host, d->path);
    else if (d->nodes.count % 2 == 0)
        code = ctl_fail(o, CTL_USAGE,
                        "%s lists %zu hosts, so one may be a standby: name the hosts of the "
                        "voters after the backup",
                        d->path, (size_t)d->nodes.count);
    else
        *hosts = d->nodes;
    if (code == CTL_DONE)
        code = check_loopback(o, hosts);
    return code == CTL_DONE ? check_hosts(o, hosts->nodes, hosts->count) : code;
}

enum presence {
    PRESENCE_NONE,  /* No admin port has replied. */
    PRESENCE_BLANK, /* A node has replied that it has no data. */
    PRESENCE_DATA,  /* A node has sent any other reply or error. */
};

/* Sends a request to the admin port at url, or to the context's URLs if url is NULL. */
static enum presence
find_presence(const struct options *o, const struct setup_dir *d, const char *url)
{
    struct control_reply answer = {0};
    ctl_silence(o, true);
    enum ctl_exit code =
        request(o, d, &(struct route){.urls = url}, WORDS("cluster", "members"), &answer);
    ctl_silence(o, false);
    control_reply_fini(&answer);
    if (code != CTL_DONE && strstr(o->state->silenced, ACCESS_BLANK_REFUSAL) != NULL)
        return PRESENCE_BLANK;
    return code == CTL_UNREACHABLE || code == CTL_TIMEOUT ? PRESENCE_NONE : PRESENCE_DATA;
}

/* Returns true if the node's admin port is open, unless the node says that it has no data. A node
 * that hangs or has an expired certificate cannot reply, but may have data. */
static bool
may_have_data(const struct options *o, const struct setup_dir *d, const struct setup_node *node)
{
    unsigned port = setup_config_port(d->settings, "admin-listen");
    struct bytes url = {0};
    struct probe p = setup_probe(node->host, port, "");
    X509_free(p.cert);
    if (p.result != PROBE_ANSWERED)
        return p.result == PROBE_NOT_TLS;
    setup_put_url(node, port, &url);
    bool is_blank = find_presence(o, d, (const char *)url.data) == PRESENCE_BLANK;
    bytes_fini(&url);
    return !is_blank;
}

/* Checks that no node of the directory's cluster runs with data. That data may be newer than the
 * backup, and the cluster would lose its directory. */
static enum ctl_exit
check_lost(const struct options *o, const struct setup_dir *d)
{
    struct context context;
    enum ctl_exit code = setup_dir_context(o, d, &context);
    context_fini(&context);
    if (code != CTL_DONE)
        return code;
    const char *running = NULL;
    for (size_t i = 0; i < d->nodes.count && running == NULL; i++)
        if (may_have_data(o, d, &d->nodes.nodes[i]))
            running = d->nodes.nodes[i].host;
    /* The context can reach the nodes through a proxy or a load balancer. */
    if (running == NULL && find_presence(o, d, NULL) != PRESENCE_DATA)
        return CTL_DONE;
    return ctl_fail(
        o, CTL_REFUSED,
        "the cluster of %s still runs on %s, and may have newer data than the backup: "
        "stop its nodes, or use 'cluster recover' if it has only lost its majority. For a "
        "rehearsal, use --force with a copy of the directory under another name",
        d->path, running != NULL ? running : "the context's URL");
}

static void
put_restore(const struct options *o,
            const struct setup_dir *d,
            const char *file,
            const struct setup_backup *backup,
            struct bytes *text)
{
    char when[32] = "";
    struct tm tm;
    bool is_piped = strcmp(file, "-") == 0;
    if (gmtime_r(&(time_t){(time_t)(backup->time_ms / 1000)}, &tm) != NULL)
        (void)strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", &tm);
    bytes_printf(text, "The backup of %s is complete. Messages in queues: %" PRIu64 ".\n", when,
                 backup->messages);
    bytes_printf(text,
                 "%s now belongs to the restored cluster, so back it up again.\n"
                 "Nodes from earlier bundles cannot join that cluster.",
                 d->path);
    if (!backup->accepts_key && !backup->gets_new_key)
        bytes_put_text(
            text,
            "\nWarning: the backup does not accept admin.key, and has no room for another key.\n"
            "After the restore, run 'holdfastctl key delete' and 'holdfastctl key create' on a "
            "node.");
    if (backup->gets_new_key)
        bytes_printf(
            text,
            "\nThe backup does not accept the earlier admin key, so the restore adds the key %s.",
            d->admin_key.id);
    if (o->is_forced)
        bytes_put_text(text, "\nThe original's access keys and passwords also open this cluster.");
    if (o->is_forced &&
        (o->node_settings == NULL || strstr(o->node_settings, "cluster-name=") == NULL))
        bytes_put_text(text, "\nThe name in the console is unchanged. For a rehearsal, "
                             "repeat this command with --set cluster-name=NAME.");
    bytes_put_text(text, "\nScheduled backups are not restored: edit backup.conf on the nodes, "
                         "and then enable holdfast-backup.timer.");
    bytes_put_text(text, "\n\nSend each node its bundle, followed by the same backup:");
    for (size_t i = 0; i < d->founders.count; i++)
        bytes_printf(text, "\n  %scat %s/%s.bundle %s | ssh root@%s holdfastctl setup install -",
                     is_piped ? "BACKUP-COMMAND | " : "", d->path, d->founders.nodes[i].host, file,
                     d->founders.nodes[i].host);
    put_access(d, text);
}

enum ctl_exit
ctl_setup_restore(const struct options *o, char **argv)
{
    char key[sizeof(struct admin_key)];
    struct setup_nodes hosts = {.count = 0};
    struct setup_backup backup = {0};
    struct bytes text = {0};
    struct setup_dir *d = setup_dir_new(o);
    char context[sizeof d->context];
    enum ctl_exit code = setup_dir_load(o, d);
    if (code == CTL_DONE)
        code = choose_members(o, d, argv + 1, &hosts);
    (void)snprintf(key, sizeof key, "%s:%s", d->admin_key.id, d->admin_key.secret);
    if (code == CTL_DONE)
        code = setup_backup_verify(o, argv[0], key, &backup);
    explicit_bzero(key, sizeof key);
    if (code == CTL_DONE && !o->is_forced)
        code = check_lost(o, d);
    memcpy(context, d->context, sizeof context);
    /* A repeated restore needs a new token too. A survivor of the earlier one has other entries
     * with the same terms and indexes, which Raft would treat as equal. */
    if (code == CTL_DONE)
        code = setup_dir_begin_restore(o, d, &hosts, &backup);
    if (code == CTL_DONE && o->is_forced)
        code = isolate_rehearsal(o, d, context);
    if (code == CTL_DONE)
        code = setup_dir_configure(o, d);
    for (size_t i = 0; i < d->founders.count && code == CTL_DONE; i++)
        code = setup_dir_issue(o, d, i, &d->founders);
    if (code == CTL_DONE)
        code = setup_dir_save(o, d);
    if (code == CTL_DONE) {
        put_restore(o, d, argv[0], &backup, &text);
        reply(o, d, &d->founders, &text);
    }
    setup_dir_free(d);
    return code;
}

/* --- invite --- */

/* Sends `cluster invite`, which records the invitation in the audit log. Returns the
 * members that the new node must dial, including the new node itself. */
static enum ctl_exit
request_invitation(const struct options *o,
                   const struct setup_dir *d,
                   const struct setup_node *node,
                   const char *address,
                   struct setup_nodes *ret_members)
{
    char id[24];
    char members[SETUP_NODES_MAX * (SETUP_HOST_BYTES + 32)] = "";
    struct control_reply answer = {0};
    (void)snprintf(id, sizeof id, "%" PRIu64, node->id);
    enum ctl_exit code = request(o, d, NULL, WORDS("cluster", "invite", id, address), &answer);
    if (code == CTL_DONE &&
        (!slice_equal_text(reply_text(&answer.fields, "cluster_token"), d->token) ||
         !reply_copy_text(&answer.fields, "initial_cluster", members, sizeof members) ||
         !setup_nodes_parse(members, ret_members)))
        code = ctl_fail(o, CTL_FAILED,
                        "%s belongs to another cluster than the one that answers at its "
                        "hosts: use --dir with that cluster's directory",
                        d->path);
    control_reply_fini(&answer);
    return code;
}

static enum ctl_exit
invite(const struct options *o, struct setup_dir *d, size_t index)
{
    const struct setup_node *node = &d->nodes.nodes[index];
    struct setup_nodes members;
    struct bytes buffer = {0};
    struct bytes text = {0};
    setup_put_address(node->host, node->port, &buffer);
    bytes_put_u8(&buffer, 0);
    const char *address = (const char *)buffer.data;
    enum ctl_exit code = check_hosts(o, node, 1);
    if (code == CTL_DONE)
        code = setup_dir_configure(o, d);
    if (code == CTL_DONE)
        code = request_invitation(o, d, node, address, &members);
    if (code == CTL_DONE)
        code = setup_dir_issue(o, d, index, &members);
    if (code == CTL_DONE)
        code = setup_dir_save(o, d);
    if (code == CTL_DONE && index < d->member_count) {
        bytes_printf(
            &text, "%s is already node %" PRIu64 ". If it has lost its disk, install this bundle:",
            node->host, node->id);
        put_install(d, node, "", &text);
    } else if (code == CTL_DONE) {
        bytes_printf(&text, "%s will be node %" PRIu64 ". Install its bundle:", node->host,
                     node->id);
        put_install(d, node, "", &text);
        bytes_printf(&text,
                     "\n\nThen add the node (with --standby, it gets no vote), or let it replace a "
                     "member:\n"
                     "  holdfastctl --context %s cluster add %" PRIu64 " %s\n"
                     "  holdfastctl --context %s cluster replace OLD-ID %" PRIu64 " %s",
                     d->context, node->id, address, d->context, node->id, address);
    }
    if (code == CTL_DONE)
        reply(o, d, &(struct setup_nodes){.nodes = {*node}, .count = 1}, &text);
    bytes_fini(&buffer);
    return code;
}

enum ctl_exit
ctl_setup_invite(const struct options *o, char **argv)
{
    struct setup_nodes members = {.count = 0};
    struct setup_dir *d = setup_dir_new(o);
    enum ctl_exit code = setup_dir_load(o, d);
    if (code == CTL_DONE)
        code = refresh_members(o, d, NULL, &members);
    size_t index = setup_nodes_index(&d->nodes, argv[0]);
    if (code == CTL_DONE && index == d->nodes.count)
        code = add_host(o, &d->nodes, d->next_id++, argv[0]);
    if (code == CTL_DONE)
        code = invite(o, d, index);
    setup_dir_free(d);
    return code;
}

/* --- renew --- */

/* Queries the members at the hosts in argv that the directory does not list. Such a host is trusted
 * if its certificate has the name of a listed node. */
static void
refresh_moved(const struct options *o, struct setup_dir *d, char **argv)
{
    struct setup_nodes members;
    struct bytes urls = {0};
    for (int i = 0; argv[i] != NULL; i++) {
        if (!setup_is_host(argv[i]) || setup_nodes_index(&d->nodes, argv[i]) < d->nodes.count)
            continue;
        bytes_printf(&urls, "%shttps://", urls.size > 0 ? "," : "");
        setup_put_address(argv[i], d->earlier_admin_port, &urls);
    }
    bytes_put_u8(&urls, 0);
    for (size_t i = 0; i < d->earlier_nodes.count && urls.size > 1; i++) {
        const struct route moved = {(const char *)urls.data, d->earlier_nodes.nodes[i].host};
        if (refresh_members(o, d, &moved, &members) == CTL_DONE)
            break;
    }
    bytes_fini(&urls);
}

/* Selects the nodes to renew, which are the hosts in argv, or else the cluster's members. If
 * the cluster does not answer, for example because its certificates have expired, the nodes
 * listed in the setup directory are selected. --no-install also selects the invited nodes. */
static enum ctl_exit
choose_nodes(const struct options *o,
             struct setup_dir *d,
             char **argv,
             struct setup_nodes *ret_chosen)
{
    ctl_silence(o, true);
    bool has_answered = refresh_members(o, d, NULL, ret_chosen) == CTL_DONE;
    if (!has_answered)
        refresh_moved(o, d, argv);
    if (!has_answered || o->has_no_install)
        *ret_chosen = d->nodes;
    ctl_silence(o, false);
    if (argv[0] != NULL)
        ret_chosen->count = 0;
    for (int i = 0; argv[i] != NULL; i++) {
        size_t index = setup_nodes_index(&d->nodes, argv[i]);
        if (index == d->nodes.count)
            return ctl_fail(o, CTL_NOT_FOUND,
                            "%.200s is not a node of this cluster: use the host names in "
                            "%s/%s, or none to renew all nodes. If it is a node's new name, the "
                            "cluster needs a leader and 'cluster add ID HOST:PORT' first",
                            argv[i], d->path, SETUP_STATE_FILE);
        if (setup_nodes_index(ret_chosen, argv[i]) == ret_chosen->count)
            ret_chosen->nodes[ret_chosen->count++] = d->nodes.nodes[index];
    }
    return CTL_DONE;
}

/* Runs `setup install --renew` on a node through SSH or the command in --via. Passes
 * the node's new bundle (its settings and certificates) on standard input. */
static enum ctl_exit
push_bundle(const struct options *o, const struct setup_dir *d, const char *host, bool is_trial)
{
    const struct bytes *bundle = &d->issues[setup_nodes_index(&d->nodes, host)].bundle;
    char line[OPTIONS_ERROR_BYTES];
    struct bytes command = {0};
    for (const char *p = o->via != NULL ? o->via : DEFAULT_VIA; *p != '\0'; p++) {
        if (p[0] == '{' && p[1] == '}') {
            bytes_put_text(&command, host);
            p++;
        } else {
            bytes_put_u8(&command, (uint8_t)*p);
        }
    }
    bytes_printf(&command, " 'holdfastctl setup install - --renew%s'",
                 is_trial ? " --dry-run" : "");
    bytes_put_u8(&command, 0);
    bool is_done =
        setup_run((const char *)command.data, (const char *)bundle->data,
                  o->given[OPTION_TIMEOUT] ? o->timeout_secs : DEFAULT_VIA_TIMEOUT_SECS, line);
    bytes_fini(&command);
    if (is_done && !is_trial)
        ctl_note(o, "%s: %s", host, line);
    if (is_done)
        return CTL_DONE;
    return ctl_fail(o, CTL_UNREACHABLE, "cannot renew %s (%s). %s", host, line,
                    is_trial ? "Nothing was changed. Fix the cause or change --via, or "
                               "name the other hosts to renew only those"
                             : "Fix the cause, and run this command again");
}

/* Issues and installs new bundles for the chosen nodes. Every node checks its bundle in a
 * trial run before any bundle is saved or installed. */
static enum ctl_exit
renew(const struct options *o, struct setup_dir *d, const struct setup_nodes *chosen)
{
    struct context context;
    size_t push_count = o->has_no_install ? 0 : chosen->count;
    enum ctl_exit code = setup_dir_context(o, d, &context);
    context_fini(&context);
    if (code == CTL_DONE)
        code = setup_dir_configure(o, d);
    for (size_t i = 0; i < chosen->count && code == CTL_DONE; i++)
        code =
            setup_dir_issue(o, d, setup_nodes_index(&d->nodes, chosen->nodes[i].host), &d->nodes);
    for (size_t i = 0; i < push_count && code == CTL_DONE; i++)
        code = push_bundle(o, d, chosen->nodes[i].host, true);
    if (code == CTL_DONE)
        code = setup_dir_save(o, d);
    for (size_t i = 0; i < push_count && code == CTL_DONE; i++)
        code = push_bundle(o, d, chosen->nodes[i].host, false);
    return code;
}

enum ctl_exit
ctl_setup_renew(const struct options *o, char **argv)
{
    struct setup_nodes chosen;
    struct bytes text = {0};
    if (o->via != NULL && strstr(o->via, "{}") == NULL)
        return ctl_fail(o, CTL_USAGE,
                        "--via must contain {} for the host, as in 'ssh admin@{} sudo'");
    struct setup_dir *d = setup_dir_new(o);
    enum ctl_exit code = setup_dir_load(o, d);
    if (code == CTL_DONE)
        code = choose_nodes(o, d, argv, &chosen);
    if (code == CTL_DONE)
        code = renew(o, d, &chosen);
    if (code == CTL_DONE) {
        if (o->has_no_install)
            bytes_put_text(&text, "Wrote new bundles. Install them on the nodes:");
        else
            bytes_printf(&text, "Renewed the certificates of %zu node%s.", chosen.count,
                         chosen.count == 1 ? "" : "s");
        for (size_t i = 0; i < chosen.count && o->has_no_install; i++)
            put_install(d, &chosen.nodes[i], " --renew", &text);
        reply(o, d, &chosen, &text);
    }
    setup_dir_free(d);
    return code;
}
