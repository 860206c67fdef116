/* Shows queues, exchanges and bindings in the form of RabbitMQ's management API. */
#include "admin/commands/management/walk.h"
#include "base/fingerprint.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "broker/core/work.h"
#include "diagnostics/declared.h"
#include "diagnostics/policies.h"
#include "protocol/http/exchange.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "rpc/declaration.h"

#include <inttypes.h>
#include <stdio.h>

#define HASH_DIGITS 16

/* --- Queues --- */

static void
put_declaration(struct view *v, struct object o)
{
    struct slice map = metadata_slice(o.queue != NULL ? o.queue->metadata : NULL);
    declared_put_text(&v->w, "name", o.name);
    view_put_host(v, "vhost", o.host);
    json_put_bool(&v->w, "durable",
                  !declared_exists(o.queue) || metadata_has(map, METADATA_DURABLE));
    json_put_bool(&v->w, "auto_delete", metadata_has(map, METADATA_AUTO_DELETE));
    declared_put_arguments(&v->w, o.queue);
    if (o.queue != NULL)
        policy_put_applied(&v->w, o.queue);
}

static void
put_queue(struct view *v, struct object o)
{
    const struct queue *q = o.queue;
    struct slice map = metadata_slice(q->metadata);
    bool is_quorum = declaration_is_quorum(map);
    put_declaration(v, o);
    json_put_bool(&v->w, "exclusive", metadata_has(map, METADATA_EXCLUSIVE));
    json_put_string(&v->w, "type", is_quorum ? "quorum" : "classic");
    json_put_string(&v->w, "state", "running");
    policy_put_effective(&v->w, q);
    view_put_node_name(v, "node", v->monitor->cluster.node);
    json_put_u64(&v->w, "memory", queue_resident_bytes(q));
    view_put_figures(v, q);
}

static void
list_queue_cb(struct view *v, struct object o)
{
    if (!view_begin_row(v, o.name))
        return;
    put_queue(v, o);
    view_end_object(v);
}

void
view_queues(struct view *v)
{
    view_walk_objects(v, (struct walk){.queue_cb = list_queue_cb});
    view_end_list(v);
}

void
view_queue(struct view *v)
{
    struct object o;
    if (!view_find(v, v->args[0], false, &o))
        return;
    view_begin_object(v);
    put_queue(v, o);
    view_put_consumers(v, o);
    view_end_object(v);
}

/* --- Exchanges --- */

static void
put_exchange(struct view *v, struct object o)
{
    if (view_is_standard(o.name))
        o.queue = NULL;
    struct slice map = metadata_slice(o.queue != NULL ? o.queue->metadata : NULL);
    enum routing_type implied = o.queue != NULL    ? ROUTING_PATTERN
                                : o.name.size == 0 ? ROUTING_DIRECT
                                                   : routing_standard_type(o.name);
    struct slice type = metadata_attribute(map, METADATA_ROUTING_TYPE);
    put_declaration(v, o);
    json_put_text(&v->w, "type",
                  type.size > 0 ? type : slice_from_text(routing_type_name(implied)));
    json_put_bool(&v->w, "internal", metadata_has(map, METADATA_INTERNAL));
    if (o.queue == NULL)
        return;
    json_object_begin(&v->w, "message_stats");
    json_put_u64(&v->w, "publish_in", o.queue->totals.received);
    json_object_end(&v->w);
}

static void
list_exchange_cb(struct view *v, struct object o)
{
    if (!view_begin_row(v, o.name))
        return;
    put_exchange(v, o);
    view_end_object(v);
}

void
view_exchanges(struct view *v)
{
    view_walk_objects(v, (struct walk){.exchange_cb = list_exchange_cb});
    view_end_list(v);
}

void
view_exchange(struct view *v)
{
    struct object o;
    if (!view_find(v, v->args[0], true, &o))
        return;
    view_begin_object(v);
    put_exchange(v, o);
    view_end_object(v);
}

/* --- Bindings --- */

static void
format_hash(char out[HASH_DIGITS + 1], struct slice arguments)
{
    out[0] = '\0';
    if (arguments.size > 0)
        (void)snprintf(out, HASH_DIGITS + 1, "%016" PRIx64, fingerprint_short(arguments));
}

/* The form is RabbitMQ's, because scripts write it themselves for a binding without arguments: the
 * form-encoded routing key, and "~" before a hash of any arguments or in place of an empty text. */
void
view_format_properties_key(struct bytes *out, struct binding binding)
{
    char hash[HASH_DIGITS + 1];
    for (size_t i = 0; i < binding.key.size; i++) {
        uint8_t c = binding.key.data[i];
        if (c == ' ' || c == '~')
            bytes_put_text(out, c == ' ' ? "+" : "%7E");
        else
            http_put_encoded(out, c);
    }
    format_hash(hash, binding.arguments);
    if (binding.key.size == 0 || hash[0] != '\0')
        bytes_printf(out, "~%s", hash);
}

static void
put_binding(struct view *v, struct binding_ends ends, struct binding binding)
{
    const struct object *to = &ends.destination;
    struct bytes key = {0};
    declared_put_text(&v->w, "source", ends.source.name);
    view_put_host(v, "vhost", ends.source.host);
    declared_put_text(&v->w, "destination",
                      slice_equal(to->host, ends.source.host)
                          ? to->name
                          : name_plain(slice_from_text(to->queue->name)));
    json_put_string(&v->w, "destination_type", to->queue->topic != NULL ? "exchange" : "queue");
    declared_put_text(&v->w, "routing_key", binding.key);
    json_put_raw(&v->w, "arguments", slice_of("", 0));
    declared_format_arguments(v->w.out, binding.arguments);
    view_format_properties_key(&key, binding);
    json_put_text(&v->w, "properties_key", slice_of(key.data, key.size));
    bytes_fini(&key);
}

static void
list_binding(struct view *v, struct binding_ends ends, struct binding binding)
{
    work_charge(v->broker, WORK_VISIT_STEPS);
    if (!view_begin_row(v, slice_of("", 0)))
        return;
    put_binding(v, ends, binding);
    view_end_object(v);
}

static void
list_default_binding_cb(struct view *v, struct object o)
{
    list_binding(v, (struct binding_ends){{o.host, slice_of("", 0), NULL}, o},
                 (struct binding){o.name, slice_of("", 0)});
}

static bool
is_end(struct object wanted, const struct queue *q)
{
    return wanted.name.data == NULL || wanted.queue == q;
}

/* A binding reveals both of its ends, so the caller must see both. */
static bool
visit_subscription_cb(struct view *v, const struct walk *w, const struct name_entry *e)
{
    const struct subscription *sub = e->subscription;
    const struct queue *to = subscription_receiver(sub);
    uint64_t *listed = &v->at.numbers[VIEW_LISTED];
    struct binding binding;
    if (sub->fields.options.language != FILTER_BINDINGS || !is_end(w->ends.source, sub->topic) ||
        !is_end(w->ends.destination, to) || !view_shows(v, sub->topic) || !view_shows(v, to))
        return true;
    struct binding_ends ends = {view_object_of(v, sub->topic), view_object_of(v, to)};
    struct slice rest = bindings_list(sub->fields.options.filter);
    bool is_listed = w->ends.destination.queue != NULL || view_is_in_path(v, ends.source);
    for (uint64_t i = 0; is_listed && bindings_next(&rest, &binding); i++) {
        if (i < *listed)
            continue;
        list_binding(v, ends, binding);
        *listed = i + 1;
        if (view_must_stop(v))
            return false;
    }
    return true;
}

static void
list_bindings(struct view *v, struct binding_ends ends)
{
    struct walk w = {
        .index = NAMES_OF_SUBSCRIPTIONS, .visit_cb = visit_subscription_cb, .ends = ends};
    const struct queue *to = ends.destination.queue;
    bool has_default = ends.source.name.size == 0;
    if (has_default && ends.destination.name.data == NULL) {
        view_walk_objects(v, (struct walk){.queue_cb = list_default_binding_cb});
    } else if (v->at.numbers[VIEW_PHASE] == 0) {
        if (has_default && to != NULL && to->topic == NULL)
            list_default_binding_cb(v, ends.destination);
        v->at.numbers[VIEW_PHASE]++;
    }
    (void)snprintf(w.prefix, sizeof w.prefix, "%s", to != NULL ? to->name : "");
    view_walk(v, 1, &w);
    view_end_list(v);
}

void
view_bindings(struct view *v)
{
    list_bindings(v, (struct binding_ends){0});
}

/* As in RabbitMQ, a missing destination is no error. Monitors ask for the bindings of each queue that
 * they have listed, and a temporary one may have ended by then. */
void
view_destination_bindings(struct view *v)
{
    struct binding_ends ends = {0};
    if (view_look_up(v, v->args[0], v->is_to_exchange, &ends.destination))
        list_bindings(v, ends);
    else
        view_end_list(v);
}

void
view_source_bindings(struct view *v)
{
    struct binding_ends ends = {0};
    if (view_find(v, v->args[0], true, &ends.source))
        list_bindings(v, ends);
}

/* As in RabbitMQ, the list is empty if an end is missing. */
void
view_bindings_between(struct view *v)
{
    struct binding_ends ends;
    bool has_source = view_look_up(v, v->args[0], true, &ends.source);
    if (view_look_up(v, v->args[1], v->is_to_exchange, &ends.destination) && has_source)
        list_bindings(v, ends);
    else
        view_end_list(v);
}

/* Searches a filter's bindings for the one with this routing key and this hash of its arguments. */
static bool
search_bindings(
    struct view *v, struct slice filter, struct slice key, struct slice hash, struct binding *ret)
{
    char own[HASH_DIGITS + 1];
    work_charge(v->broker, filter.size);
    for (struct slice rest = bindings_list(filter); bindings_next(&rest, ret);) {
        if (!slice_equal(ret->key, key))
            continue;
        format_hash(own, ret->arguments);
        if (slice_equal_text(hash, own))
            return true;
    }
    return false;
}

bool
view_find_binding(struct view *v, struct binding_ends *ret_ends, struct binding *ret)
{
    const struct object *from = &ret_ends->source, *to = &ret_ends->destination;
    struct slice hash = v->args[2], key = split_next(&hash, '~');
    struct bytes decoded = {0};
    bool is_found = false;
    if (!view_find(v, v->args[0], true, &ret_ends->source) ||
        !view_find(v, v->args[1], v->is_to_exchange, &ret_ends->destination))
        return false;
    if (key.size > 0 && http_decode(key, true, &decoded) == ST_OK)
        key = slice_of(decoded.data, decoded.size);
    if (from->name.size == 0) {
        *ret = (struct binding){to->name, slice_of("", 0)};
        is_found = !v->is_to_exchange && slice_equal(key, to->name) && hash.size == 0;
    } else if (from->queue != NULL && to->queue != NULL) {
        const struct subscription *sub =
            subscription_find(from->queue, slice_from_text(to->queue->name));
        is_found = sub != NULL && sub->fields.options.language == FILTER_BINDINGS &&
                   search_bindings(v, sub->fields.options.filter, key, hash, ret);
    }
    bytes_fini(&decoded);
    return is_found || view_fail(v, EXIT_NOT_FOUND, "there is no binding with this properties_key");
}

void
view_binding(struct view *v)
{
    struct binding_ends ends;
    struct binding binding;
    if (!view_find_binding(v, &ends, &binding))
        return;
    view_begin_object(v);
    put_binding(v, ends, binding);
    view_end_object(v);
}
