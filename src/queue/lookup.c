/* Finds queues, messages and sessions by name, number or id. */
#include "base/minmax.h"
#include "queue/forward_fields.h"
#include "queue/senders.h"
#include "queue/state.h"

#include <string.h>

static bool
has_number(const void *key, const struct map_node *node)
{
    return CONTAINER_OF(node, struct queue, in_by_number)->number == *(const uint64_t *)key;
}

static bool
has_name(const void *key, const struct map_node *node)
{
    const struct queue *q = CONTAINER_OF(node, struct queue, in_by_name);
    return slice_equal(*(const struct slice *)key, slice_from_text(q->name));
}

static bool
has_message_id(const void *key, const struct map_node *node)
{
    const struct message *m = CONTAINER_OF(node, struct message, in_by_id);
    /* Unlike uuid_compare(), this comparison is inlined. It runs for each ack. */
    return memcmp(&m->id, key, sizeof m->id) == 0;
}

static bool
has_session_id(const void *key, const struct map_node *node)
{
    const struct session *x = CONTAINER_OF(node, struct session, in_by_session);
    return uuid_compare(&x->id, key) == 0;
}

static bool
has_prev_id(const void *key, const struct map_node *node)
{
    const struct session *x = CONTAINER_OF(node, struct session, in_by_prev);
    return uuid_compare(&x->prev_id, key) == 0;
}

int
session_compare_number(const void *key, const struct tree_node *node)
{
    const struct session *x = CONTAINER_OF(node, struct session, in_session_order);
    return compare_u64(*(const uint64_t *)key, x->number);
}

struct queue *
state_queue(const struct state *s, uint64_t number)
{
    struct map_node *node = map_find(&s->by_number, map_hash_serial(number), &number, has_number);
    return node == NULL ? NULL : CONTAINER_OF(node, struct queue, in_by_number);
}

struct queue *
state_queue_by_name(const struct state *s, struct slice name)
{
    struct map_node *node = map_find(&s->by_name, map_hash(name.data, name.size), &name, has_name);
    return node == NULL ? NULL : CONTAINER_OF(node, struct queue, in_by_name);
}

struct queue *
state_topic_by_name(const struct state *s, struct slice name)
{
    char stored[STORED_NAME_BYTES + 1];
    struct queue *q = state_queue_by_name(s, name_of_topic(name, stored));
    return q != NULL && q->topic != NULL ? q : NULL;
}

struct queue *
state_queue_or_topic(const struct state *s, struct slice name)
{
    struct queue *q = state_queue_by_name(s, name);
    return q != NULL ? q : state_topic_by_name(s, name);
}

struct queue *
queue_dead_target(const struct state *s, const struct queue *q)
{
    uint64_t number = q->settings[SETTING_DEAD_LETTER_QUEUE];
    struct queue *target = number == 0 || number == q->number ? NULL : state_queue(s, number);
    return target == NULL || target->topic != NULL ? NULL : target;
}

bool
queue_forwards(const struct queue *q)
{
    struct forward_target target;
    return q->metadata != NULL && forward_target_get(q->name, blob_slice(q->metadata), &target);
}

bool
queue_has_ttl(const struct queue *q)
{
    return q->counts.with_ttl > 0 || q->settings[SETTING_MESSAGE_TTL_MS] != SETTING_NO_LIMIT ||
           q->earlier_ttl_until_ms != 0;
}

uint64_t
queue_delivery_limit(const struct queue *q)
{
    const struct state *s = q->state;
    uint64_t limit = q->settings[SETTING_MAX_DELIVERIES];
    if (limit == MAX_DELIVERIES_AUTO || limit == SETTING_NO_LIMIT)
        return 0;
    bool has_lost_target = q->settings[SETTING_EXHAUST_ON] == EXHAUST_ON_DELIVERY &&
                           q->settings[SETTING_DEAD_LETTER_QUEUE] != 0 &&
                           queue_dead_target(s, q) == NULL;
    return has_lost_target ? 0 : limit;
}

uint64_t
queue_dead_letters(const struct state *s, const struct queue *q)
{
    const struct queue *target = queue_dead_target(s, q);
    return q->counts.dead + (target == NULL ? 0 : target->counts.messages);
}

bool
queue_is_dead_target(const struct state *s, const struct queue *q)
{
    return senders_next_dead_source(s, q, NULL) != NULL;
}

static int
compare_queue_number(const void *key, const struct tree_node *node)
{
    return compare_u64(*(const uint64_t *)key,
                       CONTAINER_OF(node, struct queue, in_numbers)->number);
}

struct queue *
state_queue_resume(const struct state *s, uint64_t number)
{
    struct tree_node *node = tree_lower(&s->numbers, &number, false, compare_queue_number);
    return node == NULL ? NULL : CONTAINER_OF(node, struct queue, in_numbers);
}

struct queue *
state_queue_after(const struct state *s, const struct queue *q)
{
    struct list_node *next = q->in_state.next;
    return next == &s->queues.head ? NULL : CONTAINER_OF(next, struct queue, in_state);
}

static int
compare_name(const void *key, const struct tree_node *node)
{
    return slice_compare(*(const struct slice *)key,
                         slice_from_text(CONTAINER_OF(node, struct queue, in_names)->name));
}

struct queue *
state_queue_from(const struct state *s, struct slice name, bool strictly)
{
    struct tree_node *node = tree_lower(&s->names, &name, strictly, compare_name);
    return node == NULL ? NULL : CONTAINER_OF(node, struct queue, in_names);
}

struct queue *
state_queue_next(const struct queue *q)
{
    struct tree_node *node = tree_next(&q->in_names);
    return node == NULL ? NULL : CONTAINER_OF(node, struct queue, in_names);
}

struct message *
queue_message(const struct queue *q, const struct uuid *id)
{
    struct map_node *node = map_find(&q->by_id, map_hash(id->b, UUID_SIZE), id, has_message_id);
    return node == NULL ? NULL : CONTAINER_OF(node, struct message, in_by_id);
}

bool
queue_may_have_moved(const struct state *s, const struct queue *q, const struct uuid *id)
{
    return uuid_compare(id, &q->max_moved_id) <= 0 || uuid_compare(id, &s->max_untracked_id) <= 0;
}

static bool
is_above_all(const struct tree *ids, const struct uuid *id)
{
    const struct tree_node *last = tree_last(ids);
    return last == NULL || uuid_compare(id, &CONTAINER_OF(last, struct message, in_ids)->id) > 0;
}

bool
queue_id_is_free(const struct queue *q, const struct uuid *id)
{
    return (is_above_all(&q->messages, id) && is_above_all(&q->dead, id)) ||
           queue_message(q, id) == NULL;
}

static int
compare_id(const void *key, const struct tree_node *node)
{
    return uuid_compare(key, &CONTAINER_OF(node, struct message, in_ids)->id);
}

struct tree_node *
message_ids_lower(const struct tree *ids, const struct uuid *id, bool strictly)
{
    return tree_lower(ids, id, strictly, compare_id);
}

struct session *
queue_session(const struct queue *q, const struct uuid *id)
{
    uint64_t hash = map_hash(id->b, UUID_SIZE);
    struct map_node *node = map_find(&q->by_session, hash, id, has_session_id);
    if (node != NULL)
        return CONTAINER_OF(node, struct session, in_by_session);
    node = map_find(&q->by_prev, hash, id, has_prev_id);
    return node == NULL ? NULL : CONTAINER_OF(node, struct session, in_by_prev);
}

struct session *
queue_session_by_number(const struct queue *q, uint64_t number)
{
    struct tree_node *node = tree_find(&q->session_order, &number, session_compare_number);
    return node == NULL ? NULL : CONTAINER_OF(node, struct session, in_session_order);
}
