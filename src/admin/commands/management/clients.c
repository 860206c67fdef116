/* Shows the caller, connections, channels and consumers in the form of RabbitMQ's management API.
 * It also closes connections. The rows need the same permissions as "client list" and "consumer list". */
#include "admin/authz.h"
#include "admin/commands/management/walk.h"
#include "base/minmax.h"
#include "base/text/text.h"
#include "broker/core/work.h"
#include "broker/delivery/roles.h"
#include "broker/delivery/session.h"
#include "broker/operator/operate.h"
#include "diagnostics/declared.h"
#include "rpc/shown_address.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define PART_CONNECTIONS "100"
#define DETAILS_MAX      100 /* A queue with more consumers has no "consumer_details". */

/* No key gets the tag "administrator", because Netdata would then ask for the definitions. */
void
view_whoami(struct view *v)
{
    const struct actor *actor = &v->command->actor;
    view_begin_object(v);
    json_put_text(&v->w, "name", slice_of(actor->name, actor->name_size));
    json_array_begin(&v->w, "tags");
    json_put_string(&v->w, NULL, view_may_see_cluster(v) ? "monitoring" : "management");
    json_array_end(&v->w);
    view_end_object(v);
}

static void
put_known(struct view *v, const char *key, const char *text)
{
    if (text[0] != '\0')
        json_put_string(&v->w, key, text);
}

/* Writes the parts of an address such as "192.0.2.1:5000" or "[::1]:5000", whose port is optional. */
static void
put_peer(struct view *v, struct slice address)
{
    struct slice host = address;
    uint64_t port;
    while (host.size > 0 && host.data[host.size - 1] != ':')
        host.size--;
    if (host.size > 0 &&
        decimal_parse(slice_of(slice_end(host), address.size - host.size), UINT16_MAX, &port)) {
        json_put_u64(&v->w, "peer_port", port);
        host.size--;
    } else {
        host = address;
    }
    if (slice_skip_prefix(&host, "[") && host.size > 0)
        host.size--;
    if (host.size > 0)
        json_put_text(&v->w, "peer_host", host);
}

/* --- Connections and channels --- */

/* These functions read a row of "client list". */

static const char *
text_of(const struct json_node *row, const char *key)
{
    return json_tree_get(row, key)->text;
}

static uint64_t
number_of(const struct json_node *row, const char *key)
{
    uint64_t number;
    return decimal_parse(slice_from_text(text_of(row, key)), UINT64_MAX, &number) ? number : 0;
}

/* A connection of a protocol without virtual hosts belongs to "/". */
static struct slice
host_of(const struct json_node *row)
{
    struct slice host = slice_from_text(text_of(row, "vhost"));
    (void)slice_skip_prefix(&host, "/");
    return host;
}

static void
put_login(struct view *v, const struct json_node *row)
{
    view_put_node_name(v, "node", number_of(row, "node"));
    view_put_host(v, "vhost", host_of(row));
    put_known(v, "user", text_of(row, "access_key"));
}

static void
list_connection_cb(struct view *v, const struct json_node *row)
{
    const char *protocol = text_of(row, "protocol");
    struct slice address = slice_from_text(text_of(row, "address"));
    if (!view_begin_row(v, address))
        return;
    json_put_text(&v->w, "name", address);
    put_login(v, row);
    put_peer(v, address);
    json_put_string(&v->w, "state",
                    json_tree_get(row, "blocked")->type == JSON_TRUE ? "blocked" : "running");
    json_put_string(&v->w, "type", "network");
    json_put_string(&v->w, "protocol",
                    strcmp(protocol, "amqp091") == 0 ? "AMQP 0-9-1"
                    : strcmp(protocol, "amqp") == 0  ? "AMQP 1-0"
                                                     : protocol);
    json_put_bool(&v->w, "ssl", json_tree_get(row, "tls")->type == JSON_TRUE);
    json_put_u64(&v->w, "connected_at", node_wall_ms() - number_of(row, "age_ms"));
    if (json_tree_has(row, "channels"))
        json_put_u64(&v->w, "channels", number_of(row, "channels"));
    put_known(v, "user_provided_name", text_of(row, "name"));
    json_object_begin(&v->w, "client_properties");
    put_known(v, "connection_name", text_of(row, "name"));
    json_object_end(&v->w);
    view_end_object(v);
}

/* A node reports only how many channels a connection has, so a row has no number or name. */
static void
list_channels_cb(struct view *v, const struct json_node *row)
{
    struct slice address = slice_from_text(text_of(row, "address"));
    bool matches = view_matches_name(v, address);
    for (uint64_t left = number_of(row, "channels"); left > 0; left--) {
        work_charge(v->broker, WORK_VISIT_STEPS);
        if (!view_begin_matched_row(v, matches))
            continue;
        put_login(v, row);
        json_object_begin(&v->w, "connection_details");
        json_put_text(&v->w, "name", address);
        put_peer(v, address);
        json_object_end(&v->w);
        view_end_object(v);
    }
}

/* The connections of the admin port would include the monitor's own. */
static bool
is_listed(const struct view *v, const struct json_node *row)
{
    const char *protocol = text_of(row, "protocol");
    return strcmp(protocol, "admin") != 0 && strcmp(protocol, "management") != 0 &&
           (!v->has_host || slice_equal(host_of(row), v->host));
}

static void
list_page(struct view *v,
          const struct json_node *page,
          void (*row_cb)(struct view *v, const struct json_node *row))
{
    const struct json_node *rows = json_tree_get(page, "connections");
    for (const struct json_node *row = rows->children; row < rows->children + rows->count; row++) {
        if (is_listed(v, row))
            row_cb(v, row);
        if (!view_must_stop(v))
            continue;
        (void)snprintf(v->at.name, sizeof v->at.name, "%" PRIu64 ",%" PRIu64,
                       number_of(row, "node"), number_of(row, "id"));
        v->has_more = true;
        return;
    }
    (void)snprintf(v->at.name, sizeof v->at.name, "%s", text_of(page, "next"));
    v->has_more = json_tree_has(page, "next");
}

/* Each part has the rows of one page of "client list", and the position's name is its --after. */
static void
list_clients(struct view *v, void (*row_cb)(struct view *v, const struct json_node *row))
{
    struct json_node page = {0};
    struct json_tree_error error;
    if (!view_require_cluster(v))
        return;
    if (v->result == NULL) {
        view_call(v, (const char *[]){"client", "list", "--count", PART_CONNECTIONS, "--after",
                                      v->at.name[0] != '\0' ? v->at.name : "0,0", NULL});
        return;
    }
    if (!view_has_succeeded(v))
        return;
    struct slice json = slice_of(v->result->json.data, v->result->json.size);
    if (json_tree_parse(json, SIZE_MAX, &page, &error) == ST_OK)
        list_page(v, &page, row_cb);
    else
        view_fail(v, EXIT_FAILED, "a node's list of connections is invalid: %s", error.text);
    json_tree_fini(&page);
    view_end_list(v);
}

void
view_connections(struct view *v)
{
    list_clients(v, list_connection_cb);
}

void
view_channels(struct view *v)
{
    list_clients(v, list_channels_cb);
}

/* The name of a connection is an address, which cannot look like an option. */
void
view_close_connection(struct view *v)
{
    char address[IDENTITY_ADDRESS_BYTES + 1] = "";
    struct slice name = v->args[0];
    if (name.size < sizeof address)
        memcpy(address, name.data, name.size);
    if (v->result != NULL) {
        v->is_detached = view_has_succeeded(v);
        if (v->is_detached)
            view_reply_status(v->command, 204, "");
    } else if (name.size == 0 || strspn(address, "0123456789abcdef.:[]") != name.size) {
        view_fail(v, EXIT_NOT_FOUND,
                  "there is no such connection: its name is its client's address");
    } else {
        view_call(v, (const char *[]){"management", "close", address, NULL});
    }
}

/* --- Consumers --- */

/* A passive session only holds the messages of basic.get or of a cancelled consumer. */
static bool
is_consumer(const struct session *x)
{
    uint64_t prefetch;
    return broker_session_is_live(x) && strcmp(roles_describe(x, &prefetch), "passive") != 0;
}

static void
put_consumer(struct view *v, struct object o, const struct session *x)
{
    const struct client_identity *identity = session_identity(x);
    struct slice address = shown_address(identity->address);
    uint64_t prefetch;
    const char *role = roles_describe(x, &prefetch);
    bool is_active = strcmp(role, "standby") != 0;
    bool is_single = o.queue->settings[SETTING_DISPATCH] == DISPATCH_SINGLE_ACTIVE;
    json_object_begin(&v->w, "queue");
    declared_put_text(&v->w, "name", o.name);
    view_put_host(v, "vhost", o.host);
    json_object_end(&v->w);
    put_known(v, "consumer_tag", identity->tag);
    json_put_bool(&v->w, "exclusive", strcmp(role, "exclusive") == 0);
    json_put_bool(&v->w, "active", is_active);
    json_put_string(&v->w, "activity_status",
                    !is_active  ? "waiting"
                    : is_single ? "single_active"
                                : "up");
    if (identity->channel != 0)
        json_put_u64(&v->w, "prefetch_count", prefetch);
    json_object_begin(&v->w, "channel_details");
    json_put_text(&v->w, "connection_name", address);
    put_peer(v, address);
    put_known(v, "user", identity->access_key);
    if (identity->channel != 0)
        json_put_u64(&v->w, "number", identity->channel);
    json_object_end(&v->w);
}

static const struct session *
session_at(const struct tree_node *n)
{
    return CONTAINER_OF(n, const struct session, in_session_order);
}

void
view_put_consumers(struct view *v, struct object o)
{
    if (o.queue->session_order.count > DETAILS_MAX ||
        !caller_has(v->command, ACCESS_TO_SEE, o.queue->name))
        return;
    json_array_begin(&v->w, "consumer_details");
    for (struct tree_node *n = tree_first(&o.queue->session_order); n != NULL; n = tree_next(n)) {
        if (!is_consumer(session_at(n)))
            continue;
        json_object_begin(&v->w, NULL);
        put_consumer(v, o, session_at(n));
        json_object_end(&v->w);
    }
    json_array_end(&v->w);
}

static int
compare_number_cb(const void *key, const struct tree_node *n)
{
    return compare_u64(*(const uint64_t *)key, session_at(n)->number);
}

/* VIEW_LISTED is the lowest session number that has yet to be listed. */
static bool
visit_queue_cb(struct view *v, const struct walk *w, const struct name_entry *e)
{
    const struct queue *q = e->queue;
    uint64_t *listed = &v->at.numbers[VIEW_LISTED];
    (void)w;
    if (!view_shows(v, q) || !caller_has(v->command, ACCESS_TO_SEE, q->name))
        return true;
    struct object o = view_object_of(v, q);
    const struct tree_node *n = tree_lower(&q->session_order, listed, false, compare_number_cb);
    for (; n != NULL && view_is_in_path(v, o); n = tree_next(n)) {
        work_charge(v->broker, WORK_VISIT_STEPS);
        if (is_consumer(session_at(n)) && view_begin_row(v, o.name)) {
            put_consumer(v, o, session_at(n));
            view_end_object(v);
        }
        *listed = session_at(n)->number + 1;
        if (view_must_stop(v))
            return false;
    }
    return true;
}

void
view_consumers(struct view *v)
{
    view_walk(v, 0, &(struct walk){.omits_topics = true, .visit_cb = visit_queue_cb});
    view_end_list(v);
}
