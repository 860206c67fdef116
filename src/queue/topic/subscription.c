/* Stores, finds and encodes subscriptions. queue/topic/subscription_copy.c copies messages to their
 * queues.
 *
 * Each subscription is in its topic's tree, and in the state's tree, which finds the subscriptions
 * of a queue name. Further indexes have those with a fallback, the readers of an ordinary topic, and
 * the bindings. All are derived from the subscriptions, so they need no records of their own.
 *
 * A deleted topic keeps its subscriptions and its own indexes, for a rollback and for a snapshot in
 * progress. They only leave the indexes and counters of the state. Freeing them takes much longer,
 * so it happens in steps after the topic is freed. */
#include "queue/topic/subscription.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/reserved_name.h"
#include "filter/binding_index.h"
#include "queue/events.h"
#include "queue/record/record_check.h"
#include "queue/record/record_codec.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/stats_extremes.h"
#include "queue/task.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/bookmark.h"
#include "queue/topic/topic.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

#define PREFETCH_COUNT 16

/* The subscriptions of a topic that has been freed. Their pointers to queues are invalid. */
struct dropped_subscriptions {
    struct dropped_subscriptions *next;
    struct tree subscriptions; /* Never empty. */
    struct binding_index *bindings;
};

/* --- Lookups --- */

static struct subscription *
subscription_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct subscription, in_state);
}

static int
compare_name(const void *key, const struct tree_node *node)
{
    return slice_compare(*(const struct slice *)key,
                         CONTAINER_OF(node, struct subscription, in_state)->fields.queue);
}

static int
compare_nodes(const struct tree_node *x, const struct tree_node *y)
{
    const struct subscription *a = CONTAINER_OF(x, struct subscription, in_state);
    const struct subscription *b = CONTAINER_OF(y, struct subscription, in_state);
    int order = slice_compare(a->fields.queue, b->fields.queue);
    return order != 0 ? order : compare_u64(a->topic->number, b->topic->number);
}

static int
compare_fallback(const void *key, const struct tree_node *node)
{
    const struct subscription *sub = CONTAINER_OF(node, struct subscription, in_fallbacks);
    return slice_compare(*(const struct slice *)key, sub->fields.options.fallback);
}

static int
compare_fallback_nodes(const struct tree_node *x, const struct tree_node *y)
{
    const struct subscription *a = CONTAINER_OF(x, struct subscription, in_fallbacks);
    const struct subscription *b = CONTAINER_OF(y, struct subscription, in_fallbacks);
    int order = compare_fallback(&a->fields.options.fallback, y);
    return order != 0 ? order : compare_nodes(&a->in_state, &b->in_state);
}

static struct subscription *
member_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct subscription, in_topic);
}

static int
compare_member(const void *key, const struct tree_node *node)
{
    return slice_compare(*(const struct slice *)key,
                         CONTAINER_OF(node, struct subscription, in_topic)->fields.queue);
}

static int
compare_member_nodes(const struct tree_node *x, const struct tree_node *y)
{
    return compare_member(&CONTAINER_OF(x, struct subscription, in_topic)->fields.queue, y);
}

struct subscription *
topic_subscription_from(const struct topic *t, struct slice queue, bool strictly)
{
    return member_of(tree_lower(&t->subscriptions, &queue, strictly, compare_member));
}

struct subscription *
topic_subscription_next(const struct topic *t, const struct subscription *after)
{
    return member_of(after == NULL ? tree_first(&t->subscriptions) : tree_next(&after->in_topic));
}

struct subscription *
subscription_find(const struct queue *topic, struct slice queue)
{
    const struct topic *t = topic == NULL ? NULL : topic->topic;
    return t == NULL ? NULL : member_of(tree_find(&t->subscriptions, &queue, compare_member));
}

struct subscription *
subscription_find_id(const struct queue *topic, const struct uuid *id)
{
    const struct topic *t = topic == NULL ? NULL : topic->topic;
    for (uint32_t i = 0; t != NULL && i < t->reader_count; i++)
        if (uuid_compare(&t->readers[i]->fields.id, id) == 0)
            return t->readers[i];
    return NULL;
}

struct subscription *
subscription_first_of(const struct state *s, struct slice queue)
{
    struct subscription *sub =
        subscription_of(tree_lower(&s->subscriptions, &queue, false, compare_name));
    return sub != NULL && slice_equal(sub->fields.queue, queue) ? sub : NULL;
}

struct subscription *
subscription_next_of(const struct subscription *sub)
{
    struct subscription *next = subscription_of(tree_next(&sub->in_state));
    return next != NULL && slice_equal(next->fields.queue, sub->fields.queue) ? next : NULL;
}

const struct subscription *
subscription_next_with_fallback(const struct state *s,
                                struct slice fallback,
                                const struct subscription *after)
{
    const struct tree_node *node =
        after != NULL ? tree_next(&after->in_fallbacks)
                      : tree_lower(&s->fallbacks, &fallback, false, compare_fallback);
    return node == NULL || compare_fallback(&fallback, node) != 0
               ? NULL
               : CONTAINER_OF(node, struct subscription, in_fallbacks);
}

struct subscription *
queue_only_subscription(const struct state *s, const struct queue *q)
{
    return q->subscription_count == 1 ? subscription_first_of(s, slice_from_text(q->name)) : NULL;
}

struct subscription *
subscription_of_task(const struct state *s, const struct queue *q, const struct queue_task *task)
{
    return subscription_find(state_queue(s, task->topic), slice_from_text(q->name));
}

bool
queue_is_suspended(const struct state *s, const struct queue *q)
{
    const struct subscription *sub = subscription_first_of(s, slice_from_text(q->name));
    while (sub != NULL && sub->fields.position.is_paused)
        sub = subscription_next_of(sub);
    return queue_is_topic_controlled(q) && q->subscription_count > 0 && sub == NULL;
}

struct queue *
queue_of_dlq(const struct state *s, const struct queue *q)
{
    const char *suffix = strrchr(q->name, '.');
    struct queue *owner =
        suffix == NULL ? NULL
                       : state_queue_by_name(s, slice_of(q->name, (size_t)(suffix - q->name)));
    return owner != NULL && queue_owns_dlq(owner) && queue_dead_target(s, owner) == q ? owner
                                                                                      : NULL;
}

const struct predicate *
subscription_predicate(struct subscription *sub)
{
    if (!sub->is_compiled)
        sub->predicate =
            predicate_compile(sub->fields.options.language, sub->fields.options.filter, NULL);
    sub->is_compiled = true;
    return sub->predicate;
}

uint64_t
subscription_lag(const struct subscription *sub)
{
    const struct subscription_position *position = &sub->fields.position;
    return position->is_behind ? sub->topic->topic->end.sequence - position->cursor.sequence : 0;
}

uint64_t
queue_lag(const struct state *s, const struct queue *q)
{
    uint64_t lag = 0;
    for (uint32_t i = 0; q->topic != NULL && i < q->topic->reader_count; i++)
        lag += subscription_lag(q->topic->readers[i]);
    if (q->subscription_count == 0)
        return lag;
    const struct subscription *sub = subscription_first_of(s, slice_from_text(q->name));
    for (; sub != NULL; sub = subscription_next_of(sub))
        lag += subscription_lag(sub);
    return lag;
}

uint64_t
topic_needed_from(const struct topic *t)
{
    return topic_needed_from_except(t, NULL, NULL);
}

uint64_t
topic_needed_from_except(const struct topic *t,
                         bool (*skips_cb)(void *ctx, const struct subscription *sub),
                         void *ctx)
{
    uint64_t from = TOPIC_NOT_NEEDED;
    for (uint32_t i = 0; i < t->reader_count; i++) {
        const struct subscription *sub = t->readers[i];
        const struct queue_task *replay =
            sub->queue == NULL ? NULL : task_running(sub->queue, TASK_REPLAY);
        if (sub->fields.position.is_behind && (skips_cb == NULL || !skips_cb(ctx, sub)))
            from = min_u64(from, sub->fields.position.cursor.position);
        if (replay != NULL && replay->topic == sub->topic->number)
            from = min_u64(from, replay->cursor.position);
    }
    if (from >= t->end.position)
        return from == TOPIC_NOT_NEEDED ? from : t->end.position;
    const struct archive_segment *segment = topic_segment_at(t, from);
    /* No segment contains `from` if the topic's retention limits have already dropped
     * that part of the archive. */
    return segment != NULL ? segment->start.position : topic_seek(t, 0).position;
}

const char *
subscription_state_name(const struct subscription *sub)
{
    const struct subscription_position *position = &sub->fields.position;
    return position->is_paused ? "paused" : position->is_behind ? "behind" : "live";
}

const char *
delivery_form_name(enum delivery_form form)
{
    static const char *const names[FORM_COUNT] = {
        [FORM_NATIVE] = "native", [FORM_RAW] = "raw", [FORM_SNS] = "sns"};
    return names[form];
}

/* --- Index maintenance --- */

/* Copies `text` and a zero byte to *at, advances *at, and returns the copy. */
static struct slice
copy_text(char **at, struct slice text)
{
    struct slice copy = slice_of(*at, text.size);
    if (text.size > 0)
        memcpy(*at, text.data, text.size);
    *at += text.size + 1;
    return copy;
}

/* `creator` may borrow from the subscription. */
static void
set_creator(struct subscription *sub, struct slice creator)
{
    assert(creator.size <= LIMIT_ACCESS_ID_BYTES);
    if (creator.size > 0)
        memmove(sub->creator, creator.data, creator.size);
    sub->creator[creator.size] = '\0';
    sub->fields.creator = slice_of(sub->creator, creator.size);
}

static struct subscription *
subscription_new(struct state *s, struct queue *topic, const struct subscription_fields *fields)
{
    const struct subscription_options *options = &fields->options;
    size_t texts_bytes =
        fields->queue.size + fields->owner.size + options->fallback.size + options->notes.size + 4;
    struct subscription *sub = mem_calloc(1, sizeof *sub + texts_bytes);
    char *at = sub->texts;
    sub->topic = topic;
    sub->snapshot_generation = s->snapshot_generation;
    sub->fields = *fields;
    sub->fields.queue = copy_text(&at, fields->queue);
    sub->is_subscriber = name_is_subscriber(fields->queue);
    sub->fields.owner = copy_text(&at, fields->owner);
    set_creator(sub, fields->creator);
    sub->fields.options.fallback = copy_text(&at, options->fallback);
    sub->fields.options.notes = copy_text(&at, options->notes);
    at = sub->filter = mem_calloc(1, options->filter.size + 1);
    sub->fields.options.filter = copy_text(&at, options->filter);
    if (fields->owner.size > 0)
        sub->tenant = tenant_acquire(s, fields->owner);
    return sub;
}

void
subscription_free(struct state *s, struct subscription *sub)
{
    if (sub == NULL)
        return;
    predicate_free(sub->predicate);
    tenant_put(s, sub->tenant);
    mem_free(sub->filter);
    mem_free(sub);
}

/* Adds the subscription to the counters if sign is 1. If sign is UINT64_MAX, the unsigned
 * arithmetic subtracts it. */
static void
add_counts(struct state *s, const struct subscription *sub, uint64_t sign)
{
    s->subscriptions_bytes += sign * sub->fields.cost_bytes;
    if (sub->is_subscriber)
        s->subscriber_count += (uint32_t)sign;
    account_add(&s->accounts, sub->fields.account, ACCOUNT_SUBSCRIPTIONS,
                sign * sub->fields.cost_bytes);
    if (sub->tenant != NULL)
        sub->tenant->usage[QUOTA_QUEUES] += sign;
    if (sub->queue != NULL)
        sub->queue->subscription_count += (uint32_t)sign;
    if (subscription_receiver(sub) != NULL)
        queue_request_scan(subscription_receiver(sub));
}

/* q is the queue or topic that the subscription names, or NULL. */
static void
set_receiver(struct subscription *sub, struct queue *q)
{
    sub->queue = q != NULL && q->topic == NULL ? q : NULL;
    sub->next_topic = sub->queue == NULL ? q : NULL;
}

/* Gives the topic's arrays room for twice its readers. */
static void
resize_readers(struct topic *t)
{
    t->reader_capacity = t->reader_count < 2 ? 4 : 2 * t->reader_count;
    t->readers = mem_realloc(t->readers, t->reader_capacity * sizeof(struct subscription *));
    t->filter_slots = mem_realloc(t->filter_slots, t->reader_capacity * sizeof *t->filter_slots);
}

/* Returns the index in t->readers at which the subscription is or belongs. */
static uint32_t
reader_index(const struct topic *t, const struct subscription *sub)
{
    uint32_t low = 0;
    uint32_t high = t->reader_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (slice_compare(t->readers[middle]->fields.queue, sub->fields.queue) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void
add_reader(struct topic *t, struct subscription *sub)
{
    uint32_t at = reader_index(t, sub);
    if (t->reader_count == t->reader_capacity)
        resize_readers(t);
    uint32_t later = t->reader_count++ - at;
    memmove(t->readers + at + 1, t->readers + at, later * sizeof(struct subscription *));
    memmove(t->filter_slots + at + 1, t->filter_slots + at, later * sizeof *t->filter_slots);
    t->readers[at] = sub;
    t->filter_slots[at] =
        sub->fields.options.language == FILTER_NONE ? TOPIC_UNFILTERED : sub->fields.slot;
    t->may_have_lag |= sub->fields.position.is_behind;
}

/* Does nothing if the subscription is not a reader. */
static void
remove_reader(struct topic *t, const struct subscription *sub)
{
    uint32_t at = reader_index(t, sub);
    if (at == t->reader_count || t->readers[at] != sub)
        return;
    uint32_t later = --t->reader_count - at;
    memmove(t->readers + at, t->readers + at + 1, later * sizeof(struct subscription *));
    memmove(t->filter_slots + at, t->filter_slots + at + 1, later * sizeof *t->filter_slots);
    if (t->reader_count < t->reader_capacity / 8)
        resize_readers(t);
}

/* Updates the topic's index when the subscription's filter changes. Either text may be empty. */
static void
index_bindings(struct state *s, struct subscription *sub, struct slice old, struct slice now)
{
    if (sub->fields.options.language != FILTER_BINDINGS)
        return;
    const struct binding_change change = bindings_compare(old, now);
    struct binding_index **index = &sub->topic->topic->bindings;
    if (change.added.list.size > 0)
        binding_index_add(index, &sub->fields.queue, change.added);
    binding_index_remove(index, &sub->fields.queue, change.removed);
    s->work_steps +=
        (binding_index_bytes(change.added) + binding_index_bytes(change.removed)) / WORK_STEP_BYTES;
}

/* Adds the subscription to the indexes and counters of the state. Its receiver must be set. */
static void
enter_state(struct state *s, struct subscription *sub)
{
    tree_insert(&s->subscriptions, &sub->in_state);
    if (sub->fields.options.fallback.size > 0)
        tree_insert(&s->fallbacks, &sub->in_fallbacks);
    add_counts(s, sub, 1);
}

static void
leave_state(struct state *s, struct subscription *sub)
{
    tree_remove(&s->subscriptions, &sub->in_state);
    if (sub->fields.options.fallback.size > 0)
        tree_remove(&s->fallbacks, &sub->in_fallbacks);
    add_counts(s, sub, UINT64_MAX);
}

static void
link_subscription(struct state *s, struct subscription *sub)
{
    struct topic *t = sub->topic->topic;
    sub->in_topic = sub->in_state = sub->in_fallbacks = (struct tree_node){0};
    tree_insert(&t->subscriptions, &sub->in_topic);
    t->subscription_count++;
    if (!topic_is_exchange(sub->topic))
        add_reader(t, sub);
    index_bindings(s, sub, slice_from_text(""), sub->fields.options.filter);
    set_receiver(sub, state_queue_by_name(s, sub->fields.queue));
    enter_state(s, sub);
}

static void
unlink_subscription(struct state *s, struct subscription *sub)
{
    struct topic *t = sub->topic->topic;
    tree_remove(&t->subscriptions, &sub->in_topic);
    t->subscription_count--;
    remove_reader(t, sub);
    index_bindings(s, sub, sub->fields.options.filter, slice_from_text(""));
    leave_state(s, sub);
}

void
subscriptions_init_topic(struct topic *t)
{
    tree_init(&t->subscriptions, compare_member_nodes);
}

void
subscriptions_init(struct state *s)
{
    tree_init(&s->subscriptions, compare_nodes);
    tree_init(&s->fallbacks, compare_fallback_nodes);
}

void
subscriptions_drop(struct state *s, struct topic *t)
{
    if (t->subscription_count == 0)
        return;
    const struct dropped_subscriptions dropped = {s->dropped_subscriptions, t->subscriptions,
                                                  t->bindings};
    s->dropped_subscriptions = mem_copy(&dropped, sizeof dropped);
}

void
subscriptions_free_step(struct state *s, uint64_t size_bytes)
{
    while (size_bytes > 0 && s->dropped_subscriptions != NULL) {
        struct dropped_subscriptions *dropped = s->dropped_subscriptions;
        struct subscription *sub = member_of(tree_last(&dropped->subscriptions));
        tree_remove(&dropped->subscriptions, &sub->in_topic);
        if (sub->fields.options.language == FILTER_BINDINGS)
            binding_index_remove(&dropped->bindings, &sub->fields.queue,
                                 bindings_all(sub->fields.options.filter));
        size_bytes = excess_u64(size_bytes, sub->fields.cost_bytes);
        s->work_steps += sub->fields.cost_bytes / WORK_STEP_BYTES;
        subscription_free(s, sub);
        if (dropped->subscriptions.count == 0) {
            s->dropped_subscriptions = dropped->next;
            mem_free(dropped);
        }
    }
}

/* The receivers need no search. A rollback first restores every queue that was deleted later.
 *
 * The subscriptions and their queues are scattered over the heap. Each batch is prefetched, because
 * cache misses would otherwise dominate the time. */
static void
connect_topic(struct state *s, const struct topic *t, bool is_present)
{
    struct subscription *next = topic_subscription_next(t, NULL);
    while (next != NULL) {
        struct subscription *batch[PREFETCH_COUNT];
        size_t count = 0;
        for (; next != NULL && count < PREFETCH_COUNT; next = topic_subscription_next(t, next)) {
            batch[count++] = next;
            __builtin_prefetch(&next->queue);
            __builtin_prefetch(&next->fields.account);
            __builtin_prefetch(&next->fields.options.fallback);
            __builtin_prefetch(&next->in_state.right);
        }
        for (size_t i = 0; i < count; i++) {
            if (batch[i]->queue == NULL)
                continue;
            __builtin_prefetch(&batch[i]->queue->subscription_count);
            __builtin_prefetch(&batch[i]->queue->in_unscanned);
        }
        for (size_t i = 0; i < count; i++)
            (is_present ? enter_state : leave_state)(s, batch[i]);
    }
    s->work_steps += WORK_CHANGE_STEPS * t->subscription_count;
}

void
subscriptions_connect(struct state *s, struct queue *q, bool is_present)
{
    if (q->topic != NULL)
        connect_topic(s, q->topic, is_present);
    struct subscription *sub = subscription_first_of(s, slice_from_text(q->name));
    q->subscription_count = 0;
    for (; sub != NULL; sub = subscription_next_of(sub)) {
        set_receiver(sub, is_present ? q : NULL);
        queue_request_scan(sub->topic);
        q->subscription_count += sub->queue != NULL;
    }
}

/* --- State operations --- */

static bool
position_fits(const struct topic *t, const struct subscription_position *position)
{
    return position->cursor.position <= t->end.position &&
           position->cursor.sequence <= t->end.sequence &&
           position->rewind.origin.position <= t->end.position &&
           position->rewind.origin.sequence <= t->end.sequence;
}

/* Returns true if the fields are consistent with the topic and its other subscriptions. */
static bool
fits(const struct queue *topic, const struct subscription_fields *fields)
{
    const struct topic *t = topic->topic;
    if (t == NULL)
        return false;
    for (uint32_t i = 0; i < t->reader_count; i++) {
        const struct subscription_fields *other = &t->readers[i]->fields;
        if (other->slot == fields->slot && !slice_equal(other->queue, fields->queue))
            return false;
    }
    return position_fits(t, &fields->position);
}

/* Replaces the subscription `old` with `now`. Either may be NULL. */
static void
replace(struct state *s, struct subscription *old, struct subscription *now)
{
    if (s->snapshot != NULL && old != NULL)
        snapshot_touch_subscription(s->snapshot, old);
    if (old != NULL)
        unlink_subscription(s, old);
    if (now != NULL)
        link_subscription(s, now);
    struct undo_record *undo = undo_log_add(s, UNDO_SUBSCRIPTION);
    if (undo == NULL) {
        subscription_free(s, old);
        return;
    }
    undo->subscription.old = old;
    undo->subscription.now = now;
}

static void
splice_filter(struct state *s, struct subscription *sub, const struct subscription_fields *edit)
{
    struct slice inserted = edit->options.filter;
    size_t end = (size_t)edit->edit.offset + edit->edit.removed_bytes;
    size_t tail_bytes = sub->fields.options.filter.size - end;
    size_t size = edit->edit.offset + inserted.size + tail_bytes;
    char *text = mem_alloc(size + 1);
    char *at = mempcpy(text, sub->filter, edit->edit.offset);
    if (inserted.size > 0)
        at = mempcpy(at, inserted.data, inserted.size);
    memcpy(at, sub->filter + end, tail_bytes + 1);
    index_bindings(s, sub, sub->fields.options.filter, slice_of(text, size));
    mem_free(sub->filter);
    sub->filter = text;
    sub->fields.options.filter = slice_of(text, size);
    predicate_free(sub->predicate);
    sub->predicate = NULL;
    sub->is_compiled = false;
    add_counts(s, sub, UINT64_MAX);
    set_creator(sub, edit->creator);
    sub->fields.account = edit->account;
    sub->fields.cost_bytes = edit->cost_bytes;
    add_counts(s, sub, 1);
}

bool
subscription_edit_fits(const struct subscription *sub, const struct subscription_fields *edit)
{
    if (sub == NULL)
        return false;
    struct subscription_fields result = sub->fields;
    struct slice old = result.options.filter;
    result.options.filter.size += edit->options.filter.size - edit->edit.removed_bytes;
    return (uint64_t)edit->edit.offset + edit->edit.removed_bytes <= old.size &&
           crc32c(0, old.data, old.size) == edit->edit.old_crc &&
           record_subscription_is_valid(RECORD_SUBSCRIPTION_SET, &result);
}

/* The undo record holds the reverse edit, in a subscription without a topic. Uncommitted edits thus
 * keep no copies of a large filter. */
void
subscription_edit(struct state *s, struct subscription *sub, const struct subscription_fields *edit)
{
    assert(subscription_edit_fits(sub, edit) && "the record edits an unknown filter");
    subscriptions_free_step(s, excess_u64(edit->cost_bytes, sub->fields.cost_bytes));
    if (s->snapshot != NULL)
        snapshot_touch_subscription(s->snapshot, sub);
    struct undo_record *undo = undo_log_add(s, UNDO_SUBSCRIPTION);
    if (undo != NULL) {
        struct subscription_fields reverse = {
            .creator = sub->fields.creator,
            .account = sub->fields.account,
            .cost_bytes = sub->fields.cost_bytes,
            .edit = {.offset = edit->edit.offset,
                     .removed_bytes = (uint32_t)edit->options.filter.size},
            .options.filter = slice_of(sub->filter + edit->edit.offset, edit->edit.removed_bytes),
        };
        undo->subscription.old = subscription_new(s, NULL, &reverse);
        undo->subscription.now = sub;
    }
    splice_filter(s, sub, edit);
    s->work_steps += sub->fields.options.filter.size;
}

void
subscription_undo(struct state *s, const struct undo_record *undo)
{
    if (undo->subscription.old != NULL && undo->subscription.old->topic == NULL) {
        splice_filter(s, undo->subscription.now, &undo->subscription.old->fields);
        subscription_free(s, undo->subscription.old);
        return;
    }
    if (undo->subscription.now != NULL)
        unlink_subscription(s, undo->subscription.now);
    subscription_free(s, undo->subscription.now);
    if (undo->subscription.old != NULL)
        link_subscription(s, undo->subscription.old);
}

struct subscription *
subscription_set(struct state *s, struct queue *topic, const struct subscription_fields *fields)
{
    assert(fits(topic, fields) && "the record has an invalid topic, slot or cursor");
    subscriptions_free_step(s, fields->cost_bytes);
    struct subscription *sub = subscription_new(s, topic, fields);
    replace(s, subscription_find(topic, fields->queue), sub);
    queue_request_scan(topic);
    return sub;
}

void
subscription_delete(struct state *s, struct subscription *sub)
{
    assert(sub != NULL && "the record deletes an unknown subscription");
    queue_request_scan(sub->topic);
    if (sub->queue != NULL)
        stats_extremes_note(s, sub->queue);
    replace(s, sub, NULL);
}

void
subscription_seek(struct state *s,
                  struct subscription *sub,
                  const struct subscription_position *position)
{
    assert(sub != NULL && position_fits(sub->topic->topic, position) &&
           "the record has an unknown subscription or an invalid cursor");
    if (s->snapshot != NULL)
        snapshot_touch_subscription(s->snapshot, sub);
    if (sub->queue != NULL)
        stats_extremes_note(s, sub->queue);
    UNDO_SAVE(s, sub->fields.position);
    if (sub->queue != NULL && position->missed > sub->fields.position.missed)
        events_count_missed(s, sub->queue, position->missed - sub->fields.position.missed);
    sub->fields.position = *position;
    sub->topic->topic->may_have_lag |= position->is_behind;
    if (subscription_receiver(sub) != NULL)
        queue_request_scan(subscription_receiver(sub));
}

void
subscriptions_release(struct state *s, struct queue *q)
{
    struct topic *t = q->topic;
    for (uint32_t i = 0; t != NULL && i < t->reader_count; i++)
        bookmark_leave(s, t->readers[i]);
    struct subscription *next = subscription_first_of(s, slice_from_text(q->name));
    while (next != NULL) {
        struct subscription *sub = next;
        struct subscription_position position = sub->fields.position;
        next = subscription_next_of(sub);
        if (!sub->fields.options.outlives_queue) {
            subscription_delete(s, sub);
        } else if (position.is_behind && !position.is_paused) {
            /* Skip the archived messages that the subscription has not yet read. They were meant
             * for the deleted queue, and a later queue with the same name must not receive them. */
            position.is_behind = false;
            subscription_seek(s, sub, &position);
        }
    }
}

/* This needs no undo record. The same log entry creates the queue, so a rollback removes it
 * entirely. */
void
queue_dedicate(struct queue *q)
{
    assert(q->topic == NULL && q->counts.messages == 0 &&
           "only a new queue can become a dedicated queue");
    q->is_dedicated = true;
}

static uint64_t
count_bindings(const struct subscription *sub)
{
    struct slice rest = bindings_list(sub->fields.options.filter);
    uint64_t count = 0;
    for (struct binding binding;
         sub->fields.options.language == FILTER_BINDINGS && bindings_next(&rest, &binding);)
        count++;
    return count;
}

const char *
subscriptions_find_fault(const struct state *s)
{
    uint64_t in_topics = 0;
    uint64_t connected = 0;
    uint64_t subscribers = 0;
    uint64_t cost_bytes = 0;
    uint64_t unindexed = 0;
    for (struct tree_node *n = tree_first(&s->subscriptions); n != NULL; n = tree_next(n)) {
        const struct subscription *sub = subscription_of(n);
        if (sub->topic->is_deleted || subscription_find(sub->topic, sub->fields.queue) != sub)
            return "a subscription is missing from its topic";
        if (subscription_receiver(sub) != state_queue_by_name(s, sub->fields.queue))
            return "a subscription is not connected to the queue that it names";
        if (!position_fits(sub->topic->topic, &sub->fields.position))
            return "a subscription's cursor is beyond the end of its topic";
        connected += sub->queue != NULL;
        subscribers += sub->is_subscriber;
        cost_bytes += sub->fields.cost_bytes;
        unindexed += count_bindings(sub);
    }
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        in_topics += q->topic == NULL ? 0 : q->topic->subscription_count;
        connected -= q->subscription_count;
        unindexed -= q->topic == NULL ? 0 : binding_index_count(q->topic->bindings);
    }
    if (unindexed != 0)
        return "the index of a topic differs from its bindings";
    return in_topics == s->subscriptions.count && connected == 0 &&
                   subscribers == s->subscriber_count && cost_bytes == s->subscriptions_bytes
               ? NULL
               : "the counters of the subscriptions are wrong";
}

/* --- Encoding --- */

enum { REWIND_IS_SET = 1, REWIND_HAS_ENDED = 2, REWIND_HAS_GAP = 4 };

static void
code_rewind(struct record_codec c, struct subscription_rewind *rewind)
{
    uint8_t flags =
        (uint8_t)(rewind->is_set * REWIND_IS_SET + rewind->has_ended * REWIND_HAS_ENDED +
                  rewind->has_gap * REWIND_HAS_GAP);
    CODE_U8(c, flags);
    if (c.is_decoding && flags != 0) {
        code_require(c, (flags & ~(REWIND_HAS_ENDED | REWIND_HAS_GAP)) == REWIND_IS_SET);
        rewind->is_set = true;
        rewind->has_ended = (flags & REWIND_HAS_ENDED) != 0;
        rewind->has_gap = (flags & REWIND_HAS_GAP) != 0;
    }
    if (!rewind->is_set)
        return;
    code_cursor(c, &rewind->origin);
    CODE_U64(c, rewind->until_ms);
}

static void
code_subscription(struct record_codec c, enum record_type type, struct subscription_fields *fields)
{
    struct subscription_position *position = &fields->position;
    struct subscription_options *options = &fields->options;
    CODE_SLICE(c, fields->queue, CODE_VARINT);
    if (type == RECORD_SUBSCRIPTION_DELETE)
        return;
    if (type == RECORD_SUBSCRIPTION_EDIT) {
        CODE_U64(c, fields->account);
        CODE_U32(c, fields->cost_bytes);
        CODE_U32(c, fields->edit.offset);
        CODE_U32(c, fields->edit.removed_bytes);
        CODE_U32(c, fields->edit.old_crc);
        CODE_SLICE(c, options->filter, CODE_VARINT);
        CODE_SLICE(c, fields->creator, CODE_VARINT);
        return;
    }
    uint8_t state = (uint8_t)(position->is_behind + position->is_paused);
    CODE_U8(c, state);
    if (c.is_decoding) {
        code_require(c, state <= 2);
        position->is_behind = state >= 1;
        position->is_paused = state >= 2;
    }
    code_cursor(c, &position->cursor);
    CODE_U64(c, position->from_ms);
    CODE_U64(c, position->missed);
    code_rewind(c, &position->rewind);
    if (type == RECORD_SUBSCRIPTION_SEEK)
        return;
    code_uuid(c, &fields->id);
    CODE_U16(c, fields->slot);
    CODE_U64(c, fields->account);
    CODE_U32(c, fields->cost_bytes);
    CODE_U8(c, options->form);
    CODE_U8(c, options->language);
    code_bool(c, &options->outlives_queue);
    CODE_SLICE(c, fields->owner, CODE_VARINT);
    CODE_SLICE(c, options->filter, CODE_VARINT);
    CODE_SLICE(c, options->fallback, CODE_VARINT);
    CODE_SLICE(c, options->notes, CODE_VARINT);
    CODE_SLICE(c, fields->creator, CODE_VARINT);
}

void
subscription_encode(struct bytes *out,
                    enum record_type type,
                    const struct subscription_fields *fields)
{
    code_subscription(ENCODER(out), type, (struct subscription_fields *)fields);
}

void
subscription_decode(struct reader *r, enum record_type type, struct subscription_fields *ret_fields)
{
    memset(ret_fields, 0, sizeof *ret_fields);
    code_subscription(DECODER(r), type, ret_fields);
}

void
snapshot_subscription_put(struct bytes *out, const struct subscription *sub)
{
    queue_number_put(out, sub->topic->number);
    subscription_encode(out, RECORD_SUBSCRIPTION_SET, &sub->fields);
}

enum status
snapshot_subscription_get(struct state *s, struct queue *topic, struct reader *r, uint64_t *digest)
{
    struct subscription_fields fields;
    subscription_decode(r, RECORD_SUBSCRIPTION_SET, &fields);
    if (!reader_done(r) || !record_subscription_is_valid(RECORD_SUBSCRIPTION_SET, &fields) ||
        topic == NULL || !fits(topic, &fields) || subscription_find(topic, fields.queue) != NULL)
        return ST_CORRUPT;
    *digest += digest_subscription(subscription_set(s, topic, &fields));
    return ST_OK;
}

uint64_t
digest_subscription(const struct subscription *sub)
{
    struct bytes all = {0};
    snapshot_subscription_put(&all, sub);
    return digest_mix_and_free(DIGEST_SEED, &all);
}
