/* Implements "client list" and "management close". The list needs no leader.
 *
 * The list is ordered by node and then by connection id, and a position is "NODE,ID". Each page has
 * the rows of one node. If that is another node, this node asks it for the page. Nodes that cannot
 * be reached are skipped, and every page names them. No state is kept between pages. */
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/table.h"
#include "admin/page.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"
#include "base/text/text.h"
#include "broker/core/audit.h"
#include "broker/core/work.h"
#include "node/connections.h"
#include "node/members.h"
#include "queue/tenant/tenant.h"
#include "rpc/shown_address.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A page examines at most this many connections, even if --prefix matches none of them. */
#define VISITS_MAX 4096

struct position {
    uint64_t node;
    uint64_t id;
};

static bool
read_position(const char *text, struct position *ret_position)
{
    char *end = NULL;
    ret_position->node = strtoull(text, &end, 10);
    if (*end != ',')
        return false;
    ret_position->id = strtoull(end + 1, &end, 10);
    return *end == '\0';
}

static void
put_position(struct json_writer *w, const char *key, struct position position)
{
    char text[48];
    (void)snprintf(text, sizeof text, "%" PRIu64 ",%" PRIu64, position.node, position.id);
    json_put_string(w, key, text);
}

static uint64_t
rows_max(const struct options *o)
{
    return o->given[OPTION_COUNT] ? min_u64(o->count, PAGE_ROWS_MAX) : PAGE_ROWS_MAX;
}

/* --- Nodes --- */

static bool
is_reachable(const struct node *n, uint64_t id)
{
    struct cluster_peer_info link;
    return id == n->config->node_id ||
           (cluster_peer(n->cluster, id, &link) == ST_OK &&
            (link.is_relayed || (link.is_connected && !link.is_silent)));
}

/* Returns the lowest id from `from` upwards of a requested member that is reachable, or of one that
 * is not. Returns 0 if there is none. */
static uint64_t
find_member(const struct command *command, uint64_t from, bool wants_reachable)
{
    uint64_t only = command->options.node, found = 0;
    struct rlog_members members;
    node_members(command->node, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        uint64_t id = members.members[i].id;
        bool is_requested = only == 0 ? members.members[i].is_voter : id == only;
        if (id >= from && (found == 0 || id < found) && is_requested &&
            is_reachable(command->node, id) == wants_reachable)
            found = id;
    }
    return found;
}

/* Names the unreachable nodes, closes the reply's object and sends it. Unless the page of `node`
 * already has "next", the list continues with the following node. */
static void
finish(struct command *command, struct json_writer *w, uint64_t node, bool has_next)
{
    struct bytes note = {0};
    uint64_t following = has_next || node == 0 ? 0 : find_member(command, node + 1, true);
    if (following != 0)
        put_position(w, "next", (struct position){.node = following});
    json_array_begin(w, "unreachable");
    for (uint64_t id = 0; (id = find_member(command, id + 1, false)) != 0;) {
        json_put_u64(w, NULL, id);
        bytes_printf(&note, "%s%" PRIu64,
                     note.size > 0 ? ", " : "the list omits the unreachable nodes: ", id);
    }
    json_array_end(w);
    if (note.size > 0)
        json_put_text(w, "note", slice_of(note.data, note.size));
    /* holdfastctl prints the text of all pages in place of an empty table. Only the last page has
     * a text, because a node can fail between two pages. */
    if (!has_next && following == 0)
        bytes_put(&command->text, note.data, note.size);
    bytes_fini(&note);
    json_object_end(w);
    command_done(command);
}

/* --- This node's page --- */

/* Writes the row if one of its texts begins with --prefix, and returns true if it did. */
static bool
put_row(const struct command *command, struct json_writer *w, const struct net_connection *c)
{
    const struct state *s = command_state(command);
    const struct tenant *t = tenant_of_key(s, c->key, NULL);
    const struct queue *q = state_queue(s, c->queue);
    const char *prefix = command->options.prefix != NULL ? command->options.prefix : "";
    static const struct connection_details none;
    const struct connection_details *d = c->details != NULL ? c->details : &none;
    const struct {
        const char *key;
        struct slice value;
    } texts[] = {
        /* The name of a listener is its protocol and a suffix such as "-tls". */
        {"protocol", d != &none ? slice_from_text(d->protocol)
                                : slice_of(c->listener, strcspn(c->listener, "-"))},
        {"address", shown_address(c->address)},
        {"access_key", slice_from_text(t != NULL ? t->id : "")},
        {"queue", slice_from_text(q != NULL ? q->name : "")},
        {"vhost", slice_from_text(d->host)},
        {"name", slice_from_text(d->name)},
        {"library", slice_from_text(d->library)},
    };
    bool matches = false;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        matches = matches || name_has_prefix(texts[i].value, slice_from_text(prefix));
    if (!matches)
        return false;
    json_object_begin(w, NULL);
    json_put_u64(w, "node", command->node->config->node_id);
    json_put_u64(w, "id", c->id);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        if (texts[i].value.size > 0)
            json_put_text(w, texts[i].key, texts[i].value);
    if (d != &none) {
        json_put_u64(w, "channels", d->channels);
        json_put_bool(w, "blocked", d->is_blocked);
    }
    json_put_bool(w, "tls", !c->is_plaintext);
    json_put_u64(w, "age_ms", excess_u64(now_monotonic_ms(), c->accepted_ms));
    json_object_end(w);
    return true;
}

/* Replies with this node's connections after `at`, or with an empty last page if at.node is 0. */
static void
reply_here(struct command *command, struct position at)
{
    struct node *n = command->node;
    struct net_connection c;
    uint64_t rows = 0, visits = 0;
    bool has_more = at.node != 0 && node_next_connection(n, at.id, &c);
    struct json_writer w = command_begin_json(command);
    json_array_begin(&w, "connections");
    for (; has_more && rows < rows_max(&command->options) && visits < VISITS_MAX &&
           command->json.size < PAGE_BYTES;
         visits++) {
        rows += put_row(command, &w, &c);
        at.id = c.id;
        has_more = node_next_connection(n, at.id, &c);
    }
    json_array_end(&w);
    work_charge(replica_broker(n->replica), visits * WORK_VISIT_STEPS + command->json.size);
    if (has_more)
        put_position(&w, "next", at);
    finish(command, &w, at.node, has_more);
}

/* --- Another node's page --- */

static void
peer_replied_cb(void *ctx, struct command *reply)
{
    struct command *command = ctx;
    struct slice json = slice_of(reply->json.data, reply->json.size);
    const struct json_member *rows = NULL;
    struct json_object page;
    json_object_init(&page);
    if (reply->exit == EXIT_DONE && utf8_is_valid(json) &&
        json_parse(&page, json) == JSON_IS_OBJECT)
        rows = json_find(&page, "connections");
    const struct json_member *next = json_find(&page, "next");
    bool is_valid =
        rows != NULL && rows->type == JSON_ARRAY && (next == NULL || next->type == JSON_STRING);
    /* A peer that has become unreachable since the request gets an empty last page. */
    bool is_lost = reply->exit == EXIT_NO_LEADER && !is_reachable(command->node, reply->peer);
    if (!is_valid && !is_lost) {
        command_fail(command, EXIT_NO_LEADER,
                     "node %" PRIu64 " did not list its connections: try again", reply->peer);
    } else if (caller_recheck(command)) {
        struct json_writer w = command_begin_json(command);
        json_put_raw(&w, "connections", is_lost ? slice_from_text("[]") : rows->value);
        if (next != NULL)
            json_put_text(&w, "next", next->value);
        finish(command, &w, reply->peer, next != NULL);
    }
    json_object_fini(&page);
}

/* The request names the peer as the only node, so the peer never passes it on. */
static void
ask_peer(struct command *command, struct position at)
{
    struct bytes line = {0};
    struct json_writer w;
    bytes_printf(&line,
                 "{\"argv\":[\"client\",\"list\",\"--node\",\"%" PRIu64 "\",\"--count\",\"%" PRIu64
                 "\",",
                 at.node, rows_max(&command->options));
    json_write_begin(&w, &line);
    json_put_string(&w, NULL, "--after");
    put_position(&w, NULL, at);
    if (command->options.prefix != NULL) {
        json_put_string(&w, NULL, "--prefix");
        json_put_string(&w, NULL, command->options.prefix);
    }
    bytes_put(&line, "]}", sizeof "]}");
    control_request_peer(command->node, at.node, (const char *)line.data, peer_replied_cb, command);
    bytes_fini(&line);
}

void
handle_client_list(struct command *command)
{
    struct position after = {0};
    if (command->options.after != NULL && !read_position(command->options.after, &after)) {
        command_fail(command, EXIT_USAGE,
                     "--after must be the \"next\" value of the previous page");
        return;
    }
    if (command->options.node != 0 && find_member(command, 0, true) == 0 &&
        find_member(command, 0, false) == 0) {
        command_fail(command, EXIT_NOT_FOUND,
                     "node %" PRIu64 " is not a member: 'cluster members' lists the nodes",
                     command->options.node);
        return;
    }
    uint64_t node = find_member(command, after.node, true);
    struct position at = {.node = node, .id = node == after.node ? after.id : 0};
    if (node == 0 || node == command->node->config->node_id)
        reply_here(command, at);
    else
        ask_peer(command, at);
}

/* --- Closing --- */

/* An address does not show its node, so every reachable node is asked in turn. The leader does that
 * for the management API, and records the audit event. */
struct closing {
    uint64_t closed_node; /* A node that has closed a connection, or 0. */
    uint64_t failed_node; /* A node that has not done its part, or 0. */
};

static void close_from(struct command *command, uint64_t from);

static bool
can_audit(struct command *command)
{
    return broker_is_leading(command_broker(command)) &&
           replica_accepts_commands(command->node->replica);
}

static void
reply_closed(struct command *command)
{
    const struct closing *closing = command->context;
    struct broker *b = command_broker(command);
    if (can_audit(command)) {
        broker_set_actor(b, &command->actor);
        (void)broker_audit_node(b, &(struct node_event){.action = EVENT_CONNECTION_CLOSE,
                                                        .node = closing->closed_node,
                                                        .address = command->args[0]});
        broker_set_actor(b, NULL);
    }
    command_done(command);
}

static void
peer_closed_cb(void *ctx, struct command *reply)
{
    struct command *command = ctx;
    struct closing *closing = command->context;
    if (reply->exit == EXIT_DONE)
        closing->closed_node = reply->peer;
    if (reply->exit != EXIT_DONE && reply->exit != EXIT_NOT_FOUND)
        closing->failed_node = reply->peer;
    /* This node may be stopping, and can then ask no other. */
    if (reply->exit == EXIT_NO_LEADER && closing->closed_node == 0)
        command_fail(command, EXIT_NO_LEADER, "node %" PRIu64 " did not reply: try again",
                     reply->peer);
    else if (reply->exit == EXIT_NO_LEADER)
        reply_closed(command);
    else
        close_from(command, reply->peer + 1);
}

/* The request names the peer as the only node, so the peer never passes it on. */
static void
ask_peer_to_close(struct command *command, uint64_t node)
{
    struct bytes line = {0};
    struct json_writer w;
    bytes_printf(&line, "{\"argv\":[\"management\",\"close\",\"--node\",\"%" PRIu64 "\",", node);
    json_write_begin(&w, &line);
    json_put_string(&w, NULL, command->args[0]);
    bytes_put(&line, "]}", sizeof "]}");
    control_request_peer(command->node, node, (const char *)line.data, peer_closed_cb, command);
    bytes_fini(&line);
}

/* Continues with the first node whose id is at least `from`, or replies if there is none. */
static void
close_from(struct command *command, uint64_t from)
{
    struct closing *closing = command->context;
    uint64_t node = find_member(command, from, true);
    if (node == command->node->config->node_id) {
        if (node_close_connections(command->node, slice_from_text(command->args[0])) > 0)
            closing->closed_node = node;
        node = find_member(command, node + 1, true);
    }
    if (node != 0)
        ask_peer_to_close(command, node);
    else if (closing->closed_node != 0)
        reply_closed(command);
    else if (closing->failed_node != 0)
        command_fail(command, EXIT_REFUSED,
                     "the connection may be on node %" PRIu64
                     ", which cannot close it: upgrade that node",
                     closing->failed_node);
    else
        command_fail(command, EXIT_NOT_FOUND, "there is no connection '%s'", command->args[0]);
}

void
handle_management_close(struct command *command)
{
    /* A request from another node has no login. */
    if (command->login != NULL && !can_audit(command)) {
        command_fail(command, EXIT_NO_LEADER,
                     "only the leader can close a connection: use DELETE /api/connections/NAME");
        return;
    }
    command->context = mem_calloc(1, sizeof(struct closing));
    close_from(command, 0);
}
