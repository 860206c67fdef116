/* Maintains the indexes of messages, sessions and queues, and with them invariants I1
 * to I4 of queue/state.h.
 *
 *              publish             assign
 *     NONE ---------------> WAITING <----> UNACKED
 *      ^                     |  ^   release  |
 *      |  remove (any)  move |  | redrive    | nack, move
 *      +---------------      v  |            v
 *                           DEAD <-----------+
 *
 * LEASED has the same transitions as UNACKED. index_move_message() accepts every
 * transition, because a rollback follows the arrows backwards. The state operations in
 * message.c assert that a transition is valid. */
#include "queue/index.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "base/prefetch.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/jobs/job_index.h"
#include "queue/jobs/schedule.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/dedup.h"
#include "queue/message/handle_index.h"
#include "queue/message/keys.h"
#include "queue/message/leased.h"
#include "queue/message/outcomes.h"
#include "queue/message/producer.h"
#include "queue/message/waiting.h"
#include "queue/metadata.h"
#include "queue/senders.h"
#include "queue/shared_settings.h"
#include "queue/stats_history.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/shared.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct message_position
message_waiting_position(const struct message *m, uint64_t order, uint64_t ready_ms)
{
    struct message_position position = message_position(m);
    position.state = MESSAGE_WAITING;
    position.order = order;
    position.ready_ms = ready_ms;
    position.consumer = NULL;
    position.since = 0;
    position.dead_reason = 0;
    position.delivery.is_blocked = false;
    return position;
}

/* Works like add_counts() for the accounts alone. */
static inline void
charge_accounts(const struct queue *q, const struct message *m, uint64_t sign)
{
    uint64_t id = message_account(q, m);
    uint64_t shared_bytes = sign * message_shared_bytes(m);
    account_add(q->accounts, id, ACCOUNT_MESSAGES, sign * message_cost_bytes(m) - shared_bytes);
    account_add(q->accounts, id, ACCOUNT_HEADROOM, sign * message_headroom_bytes(m));
    if (shared_bytes == 0)
        return;
    account_add(q->accounts, id, ACCOUNT_COPIES, shared_bytes);
    if (q->bin != NULL)
        share_count(q->state, m, 0, (uint32_t)sign);
}

/* Adds the message to the counters if sign is 1. If sign is UINT64_MAX, the unsigned arithmetic
 * subtracts it. */
static inline void
add_counts(struct queue *q, const struct message *m, uint64_t sign)
{
    uint64_t bytes = sign * message_cost_bytes(m);
    uint64_t shared_bytes = sign * message_shared_bytes(m);
    q->counts.messages += sign;
    if (m->fields.durability > 0)
        q->counts.durable += sign;
    else
        q->counts.volatile_bytes += bytes;
    q->counts.with_ttl += sign * (m->fields.ttl_ms > 0);
    q->counts.memory_bytes += bytes;
    q->counts.shared_bytes += shared_bytes;
    q->state->messages_bytes += bytes - shared_bytes;
    charge_accounts(q, m, sign);
}

/* Works like add_counts() for the counters of waiting messages. */
static inline void
count_waiting(struct queue *q, const struct message *m, uint64_t sign)
{
    uint64_t bytes = sign * message_length_bytes(m);
    q->counts.waiting_bytes += bytes;
    if (m->fields.durability == 0) {
        q->counts.volatile_waiting += sign;
        q->counts.volatile_waiting_bytes += bytes;
    }
}

/* Works like add_counts() for the counters of messages in flight. */
static inline void
count_in_flight(struct queue *q, const struct message *m, uint64_t sign)
{
    q->counts.in_flight += sign;
    account_add(q->accounts, m->fields.account, ACCOUNT_IN_FLIGHT, sign * m->body->size);
}

void
index_set_history_bytes(struct message *m, uint32_t bytes)
{
    assert(m->state != MESSAGE_NONE);
    add_counts(m->queue, m, UINT64_MAX);
    m->history_bytes = bytes;
    add_counts(m->queue, m, 1);
}

/* Messages are usually delivered and acked in order, long after their memory has left the cache.
 * When one leaves its state, the next two functions therefore prefetch what its successor refers
 * to, and the message after the successor. The successor itself was prefetched one step earlier. */

static void
prefetch_next_delivery(const struct queue *q)
{
    const struct tree_node *n = q->waiting.first;
    if (n == NULL)
        return;
    const struct message *next = CONTAINER_OF(n, struct message, in_waiting);
    map_prefetch(&q->by_id, next->in_by_id.hash);
    prefetch_at(next->body, 0, 1);
    /* This is the second node of a balanced tree. tree_next() would wait for its memory. */
    prefetch_at(n->right != NULL ? n->right : n->parent,
                -(ptrdiff_t)offsetof(struct message, in_waiting), sizeof *next);
}

static void
prefetch_next_ack(const struct queue *q, const struct message *m)
{
    if (m->in_unacked.next == &m->consumer->unacked.head)
        return;
    const struct message *next = CONTAINER_OF(m->in_unacked.next, struct message, in_unacked);
    map_prefetch(&q->by_id, next->in_by_id.hash);
    /* free() reads the headers of the body and of the allocation after it. */
    prefetch_at(next->body, 0, 1);
    prefetch_at(next->body,
                (ptrdiff_t)(sizeof *next->body + message_fields_blob_bytes(&next->fields)), 1);
    prefetch_at(next->in_ids.parent, 0, 1);
    prefetch_at(next->in_ids.right, 0, 1);
    prefetch_at(next->in_unacked.next, -(ptrdiff_t)offsetof(struct message, in_unacked),
                sizeof *next);
}

static void
unlink_from_state(struct queue *q, struct message *m)
{
    switch (m->state) {
    case MESSAGE_NONE:
        break;
    case MESSAGE_WAITING:
        waiting_remove(q, m);
        prefetch_next_delivery(q);
        count_waiting(q, m, UINT64_MAX);
        break;
    case MESSAGE_UNACKED:
        prefetch_next_ack(q, m);
        list_remove(&m->in_unacked);
        m->consumer->unacked_count--;
        count_in_flight(q, m, UINT64_MAX);
        break;
    case MESSAGE_DEAD:
        q->counts.dead--;
        q->counts.dead_for[m->dead_reason % DEAD_REASONS]--;
        break;
    case MESSAGE_LEASED:
        leased_remove(q, m);
        count_in_flight(q, m, UINT64_MAX);
        q->counts.leased--;
        break;
    }
}

static uint64_t
unacked_order_of(const struct list_node *node)
{
    return CONTAINER_OF(node, struct message, in_unacked)->unacked_order;
}

static void
link_unacked(struct queue *q, struct message *m)
{
    struct session *x = m->consumer;
    if (x->unacked_count > 0 && unacked_order_of(x->unacked.head.prev) >= m->unacked_order)
        x->may_be_unsorted = true;
    list_push_back(&x->unacked, &m->in_unacked);
    x->unacked_count++;
    count_in_flight(q, m, 1);
}

static int
compare_unacked(const void *a, const void *b)
{
    return compare_u64(unacked_order_of(*(struct list_node *const *)a),
                       unacked_order_of(*(struct list_node *const *)b));
}

static bool
sort_unacked(struct session *x)
{
    bool are_unique = true;
    struct list_node **nodes = mem_alloc(x->unacked_count * sizeof(struct list_node *));
    for (uint32_t i = 0; i < x->unacked_count; i++)
        nodes[i] = list_pop_front(&x->unacked);
    qsort(nodes, x->unacked_count, sizeof(struct list_node *), compare_unacked);
    for (uint32_t i = 0; i < x->unacked_count; i++) {
        are_unique = are_unique && (i == 0 || compare_unacked(&nodes[i - 1], &nodes[i]) != 0);
        list_push_back(&x->unacked, nodes[i]);
    }
    mem_free(nodes);
    x->may_be_unsorted = false;
    return are_unique;
}

bool
index_sort_unacked(struct state *s)
{
    bool are_unique = true;
    SUBSET_FOREACH (q, s, SUBSET_SESSIONS) {
        for (struct tree_node *n = tree_first(&q->session_order); n != NULL; n = tree_next(n)) {
            struct session *x = CONTAINER_OF(n, struct session, in_session_order);
            if (x->may_be_unsorted && x->unacked_count > 1 && !sort_unacked(x))
                are_unique = false;
        }
    }
    return are_unique;
}

static void
link_to_state(struct queue *q, struct message *m)
{
    switch (m->state) {
    case MESSAGE_NONE:
        break;
    case MESSAGE_WAITING:
        waiting_add(q, m);
        count_waiting(q, m, 1);
        break;
    case MESSAGE_UNACKED:
        link_unacked(q, m);
        break;
    case MESSAGE_DEAD:
        q->counts.dead++;
        q->counts.dead_for[m->dead_reason % DEAD_REASONS]++;
        break;
    case MESSAGE_LEASED:
        leased_add(q, m);
        count_in_flight(q, m, 1);
        q->counts.leased++;
        break;
    }
}

/* Returns the id tree that contains the messages in this state, or NULL for
 * MESSAGE_NONE. */
static struct tree *
ids_of(struct queue *q, enum message_state state)
{
    if (state == MESSAGE_NONE)
        return NULL;
    return state == MESSAGE_DEAD ? &q->dead : &q->messages;
}

/* With at most this many queues, an index of ids does not shrink, so that a queue can fill and
 * drain without rehashing. */
#define FEW_QUEUES 8

static void
remove_id(struct queue *q, struct message *m)
{
    if (q->accounts->sum.bytes[ACCOUNT_QUEUES] <= FEW_QUEUES * QUEUE_COST_BYTES)
        map_unlink(&q->by_id, &m->in_by_id);
    else
        map_remove(&q->by_id, &m->in_by_id);
}

static void
leave_queue(struct queue *q, struct message *m)
{
    remove_id(q, m);
    if (m->is_in_handle_index)
        handle_index_remove(q->state, m);
    add_counts(q, m, UINT64_MAX);
}

static void
enter_queue(struct queue *q, struct message *m)
{
    map_insert(&q->by_id, &m->in_by_id, map_hash(m->id.b, UUID_SIZE));
    add_counts(q, m, 1);
    if (m->fields.durability == 0)
        subset_add(q, SUBSET_VOLATILE);
}

static void
move_ids(struct message *m, struct queue *q, enum message_state to)
{
    struct tree *old_ids = ids_of(m->queue, m->state);
    struct tree *new_ids = ids_of(q, to);
    bool is_same_queue = q == m->queue;
    if (old_ids == new_ids)
        return;
    if (old_ids != NULL)
        tree_remove(old_ids, &m->in_ids);
    if (old_ids != NULL && (new_ids == NULL || !is_same_queue))
        leave_queue(m->queue, m);
    if (new_ids != NULL && (old_ids == NULL || !is_same_queue))
        enter_queue(q, m);
    if (new_ids != NULL)
        tree_insert(new_ids, &m->in_ids);
}

/* Notes that m moves from its queue to `to`. No receipt handle finds a message in the trash. */
static void
note_departure(const struct message *m, const struct queue *to)
{
    struct queue *from = m->queue;
    queue_request_scan(from);
    if (from->bin != NULL || to->bin != NULL)
        return;
    raise_max_id(&from->max_moved_id, &m->id);
    if (from->moved_to != to->number)
        from->moved_to = from->moved_to == 0 ? to->number : UINT64_MAX;
}

void
index_move_message(struct message *m, const struct message_position *to)
{
    struct queue *q = to->queue;
    assert((to->state == MESSAGE_UNACKED) == (to->consumer != NULL));
    if (m->key != NULL)
        keys_leave(m->queue, m, to);
    unlink_from_state(m->queue, m);
    move_ids(m, q, to->state);
    if (q != m->queue && m->state != MESSAGE_NONE)
        note_departure(m, q);
    queue_request_scan(q);
    if (to->delivery.lease > 0 && to->state != MESSAGE_NONE && q->bin == NULL &&
        (q != m->queue || m->state == MESSAGE_NONE))
        handle_index_add(q->state, m);
    m->queue = q;
    if (to->priority != 0 && to->priority != m->fields.priority)
        message_fields_set_level(&m->fields, to->priority);
    m->order = to->order;
    m->ready_ms = to->ready_ms;
    m->deliveries = to->deliveries;
    m->delivery = to->delivery;
    if (to->state == MESSAGE_LEASED)
        m->credential = to->credential;
    else
        m->consumer = to->consumer;
    m->unacked_order = to->since;
    m->dead_reason = to->dead_reason;
    if (m->state != MESSAGE_LEASED || to->state != MESSAGE_LEASED)
        /* This also resets m->poller, which shares this storage and must be kept while
         * a lease continues. */
        m->sent_seq = 0;
    m->state = to->state;
    m->was_sent = m->is_unseen = false;
    m->awaits_withdrawn = q->withdrawn != NULL && withdrawn_predecessor(m) != NULL;
    link_to_state(q, m);
    if (keys_are_used(q) && (m->fields.key_size > 0 || keys_are_active(q)))
        keys_enter(q, m);
    if (q->next_order <= m->order)
        q->next_order = m->order + 1;
}

struct session_fields
session_fields(const struct session *x)
{
    return (struct session_fields){
        .id = x->id,
        .prev_id = x->prev_id,
        .saved_ms = x->saved_ms,
        .credential = x->credential,
        .capacity = x->capacity,
        .has_prev = x->has_prev,
        .is_saved = x->is_saved,
        .has_received = x->has_received,
    };
}

static void
link_ids(struct session *x)
{
    map_insert(&x->queue->by_session, &x->in_by_session, map_hash(x->id.b, UUID_SIZE));
    if (x->has_prev)
        map_insert(&x->queue->by_prev, &x->in_by_prev, map_hash(x->prev_id.b, UUID_SIZE));
}

static void
unlink_ids(struct session *x)
{
    map_remove(&x->queue->by_session, &x->in_by_session);
    if (x->has_prev)
        map_remove(&x->queue->by_prev, &x->in_by_prev);
}

static bool
has_same_ids(const struct session *x, const struct session_fields *fields)
{
    return uuid_compare(&x->id, &fields->id) == 0 && x->has_prev == fields->has_prev &&
           uuid_compare(&x->prev_id, &fields->prev_id) == 0;
}

/* Adds a saved session to the counters if sign is 1, and subtracts it if sign is UINT64_MAX. */
static void
count_saved(const struct session *x, uint64_t sign)
{
    struct queue *q = x->queue;
    if (!x->is_saved)
        return;
    q->counts.saved_sessions += sign;
    account_add(q->accounts, q->tenant->account, ACCOUNT_SESSIONS, sign * SESSION_COST_BYTES);
}

void
session_set_fields(struct session *x, const struct session_fields *fields)
{
    bool is_same = has_same_ids(x, fields);
    if (!is_same)
        unlink_ids(x);
    count_saved(x, UINT64_MAX);
    x->id = fields->id;
    x->prev_id = fields->prev_id;
    x->saved_ms = fields->saved_ms;
    x->credential = fields->credential;
    x->capacity = fields->capacity;
    x->has_prev = fields->has_prev;
    x->is_saved = fields->is_saved;
    x->has_received = fields->has_received;
    count_saved(x, 1);
    if (!is_same)
        link_ids(x);
}

void
session_set_name(struct session *x, struct slice name)
{
    assert(name.size <= sizeof x->name);
    if (name.size > 0)
        memcpy(x->name, name.data, name.size);
    x->name_size = (uint8_t)name.size;
    x->name_chunk = 0;
}

void
index_add_session(struct session *x)
{
    tree_insert(&x->queue->session_order, &x->in_session_order);
    subset_add(x->queue, SUBSET_SESSIONS);
    count_saved(x, 1);
    link_ids(x);
}

void
index_remove_session(struct session *x)
{
    assert(x->unacked_count == 0 && list_is_empty(&x->unacked));
    tree_remove(&x->queue->session_order, &x->in_session_order);
    subset_update(x->queue, SUBSET_SESSIONS);
    count_saved(x, UINT64_MAX);
    unlink_ids(x);
}

/* --- Queues ---
 *
 * A queue stays allocated while it has a reference, which is called a pin. The state
 * holds a pin until the queue is deleted, the undo log holds a pin until the deletion
 * commits, and a snapshot in progress holds a pin while it reads messages. Deleting a
 * large queue therefore neither stalls nor breaks a snapshot. */

/* A stored usage row ends with the record's has_ipv4 flag and the interval between rows. */
#define USAGE_HISTORY_COLUMNS (USAGE_COLUMNS + 2)

static int
compare_ids(const struct tree_node *a, const struct tree_node *b)
{
    return uuid_compare(&CONTAINER_OF(a, struct message, in_ids)->id,
                        &CONTAINER_OF(b, struct message, in_ids)->id);
}

static int
compare_sessions(const struct tree_node *a, const struct tree_node *b)
{
    return compare_u64(CONTAINER_OF(a, struct session, in_session_order)->number,
                       CONTAINER_OF(b, struct session, in_session_order)->number);
}

int
queue_compare_dead_targets(const struct tree_node *a, const struct tree_node *b)
{
    const struct queue *x = CONTAINER_OF(a, struct queue, in_dead_sources);
    const struct queue *y = CONTAINER_OF(b, struct queue, in_dead_sources);
    uint64_t x_target = x->settings[SETTING_DEAD_LETTER_QUEUE];
    uint64_t y_target = y->settings[SETTING_DEAD_LETTER_QUEUE];
    if (x_target != y_target)
        return x_target > y_target ? 1 : -1;
    return strcmp(x->name, y->name);
}

/* Updates s->dead_sources after q was added or removed, or got another dead-letter queue. */
static void
update_dead_sources(struct state *s, struct queue *q)
{
    if (tree_is_linked(&q->in_dead_sources))
        tree_remove(&s->dead_sources, &q->in_dead_sources);
    if (!q->is_deleted && q->settings[SETTING_DEAD_LETTER_QUEUE] != 0)
        tree_insert(&s->dead_sources, &q->in_dead_sources);
}

int
queue_compare_task_queues(const struct tree_node *a, const struct tree_node *b)
{
    return strcmp(CONTAINER_OF(a, struct queue, in_task_queues)->name,
                  CONTAINER_OF(b, struct queue, in_task_queues)->name);
}

void
index_update_tasks(struct state *s, struct queue *q)
{
    if (tree_is_linked(&q->in_task_queues))
        tree_remove(&s->task_queues, &q->in_task_queues);
    if (!q->is_deleted && q->tasks != NULL)
        tree_insert(&s->task_queues, &q->in_task_queues);
}

int
queue_compare_names(const struct tree_node *a, const struct tree_node *b)
{
    return strcmp(CONTAINER_OF(a, struct queue, in_names)->name,
                  CONTAINER_OF(b, struct queue, in_names)->name);
}

int
queue_compare_numbers(const struct tree_node *a, const struct tree_node *b)
{
    return compare_u64(CONTAINER_OF(a, struct queue, in_numbers)->number,
                       CONTAINER_OF(b, struct queue, in_numbers)->number);
}

struct queue *
queue_new(uint64_t number, struct slice name)
{
    assert(number > 0);
    struct queue *q = mem_calloc(1, sizeof *q + name.size + 1);
    memcpy(q->name, name.data, name.size);
    q->number = number;
    q->purpose = (uint8_t)name_purpose(name);
    q->is_transient = metadata_is_transient(metadata_slice(NULL), name);
    map_init(&q->by_id);
    map_init(&q->by_session);
    map_init(&q->by_prev);
    tree_init(&q->messages, compare_ids);
    tree_init(&q->dead, compare_ids);
    waiting_init(&q->waiting);
    leased_init(&q->leased);
    dedups_init(q);
    producers_init(q);
    backlog_init(q);
    tree_init(&q->session_order, compare_sessions);
    q->next_order = 1;
    q->next_session = 1;
    q->stats = stats_history_new(STATS_STORED_COLUMNS);
    q->usage = stats_history_new(USAGE_HISTORY_COLUMNS);
    return q;
}

static void
report_change(struct state *s, struct queue *q, enum queue_change change)
{
    if (list_is_linked(&q->in_unscanned))
        list_remove(&q->in_unscanned);
    q->unscanned = q->is_deleted ? NULL : &s->unscanned;
    queue_request_scan(q);
    if (s->queue_cb != NULL)
        s->queue_cb(s->queue_ctx, q, change);
}

/* Adds the contents of q to the state's counters if sign is 1, and subtracts them if sign is
 * UINT64_MAX. */
static void
count_contents(struct state *s, const struct queue *q, uint64_t sign)
{
    s->messages_bytes += sign * (queue_resident_bytes(q) - q->counts.shared_bytes);
    s->backlog_segments += sign * q->segments.count;
    s->backlog_bytes += sign * q->counts.segment_bytes;
    s->stats_segments += sign * q->stats_segments.count;
    s->stats_bytes += sign * q->stats_bytes;
    s->dedups += sign * q->dedups.count;
    s->producers += sign * q->producers.count;
    s->producers_bytes += sign * q->producers_bytes;
}

void
index_add_queue(struct state *s, struct queue *q)
{
    map_insert(&s->by_number, &q->in_by_number, map_hash_serial(q->number));
    s->deleted_queues -= q->is_deleted;
    q->is_deleted = false;
    q->state = s;
    q->accounts = &s->accounts;
    q->work_steps = &s->work_steps;
    q->pins++;
    count_contents(s, q, 1);
    if (q->bin != NULL) {
        trash_index_bin(s, q);
        return;
    }
    struct queue *next = state_queue_resume(s, q->number);
    list_insert_before(next == NULL ? &s->queues.head : &next->in_state, &q->in_state);
    tree_insert(&s->numbers, &q->in_numbers);
    map_insert(&s->by_name, &q->in_by_name, map_hash(q->name, strlen(q->name)));
    tree_insert(&s->names, &q->in_names);
    if (q->topic != NULL) /* A listing may have taken the deletion that is now rolled back. */
        q->topic->is_changed = false;
    for (enum subset subset = 0; subset < SUBSETS; subset++)
        subset_update(q, subset);
    index_update_tasks(s, q);
    update_dead_sources(s, q);
    senders_update(s, q);
    schedules_index_queue(q);
    subscriptions_connect(s, q, true);
    s->queue_count++;
    q->tenant->usage[QUOTA_QUEUES]++;
    s->queue_cache_version++;
    report_change(s, q, QUEUE_ADDED);
}

void
index_remove_queue(struct state *s, struct queue *q)
{
    assert(!q->is_deleted && q->pins > 0);
    map_remove(&s->by_number, &q->in_by_number);
    q->is_deleted = true;
    s->deleted_queues++;
    count_contents(s, q, UINT64_MAX);
    if (q->bin != NULL) {
        trash_index_bin(s, q);
        return;
    }
    tree_remove(&s->numbers, &q->in_numbers);
    list_remove(&q->in_state);
    map_remove(&s->by_name, &q->in_by_name);
    tree_remove(&s->names, &q->in_names);
    for (enum subset subset = 0; subset < SUBSETS; subset++)
        subset_update(q, subset);
    if (q->topic != NULL)
        topic_note_change(q);
    index_update_tasks(s, q);
    update_dead_sources(s, q);
    senders_update(s, q);
    schedules_index_queue(q);
    raise_max_id(&s->max_untracked_id, &q->max_moved_id);
    s->queue_count--;
    q->tenant->usage[QUOTA_QUEUES]--;
    subscriptions_connect(s, q, false);
    s->queue_cache_version++;
    report_change(s, q, QUEUE_REMOVED);
}

void
index_set_setting(struct state *s, struct queue *q, enum setting_id id, uint64_t value)
{
    uint64_t old = q->settings[id];
    uint64_t values[SETTING_COUNT];
    memcpy(values, q->settings, sizeof values);
    values[id] = value;
    shared_settings_put(s, q->settings);
    q->settings = shared_settings_get(s, values);
    report_change(s, q, QUEUE_CONFIGURED);
    if (id == SETTING_KEY_LIMIT)
        keys_limit_changed(q);
    else if (id == SETTING_KEY_MODE && value != old)
        keys_mode_changed(q, (enum key_mode)old);
    else if (id == SETTING_KEY_DELIVERY_RATE && q->waiting_changes != NULL)
        waiting_report_all(q->waiting_changes); /* See keys_allow_overtaking(). */
    else if (id == SETTING_DEAD_LETTER_QUEUE)
        update_dead_sources(s, q);
}

/* Frees all messages of a tree. Links them into a list first, because a tree cannot be
 * traversed while its nodes are being freed. */
static void
free_messages(struct state *s, struct tree *ids)
{
    struct map_node *chain = NULL;
    for (struct tree_node *n = tree_first(ids); n != NULL; n = tree_next(n)) {
        struct message *m = CONTAINER_OF(n, struct message, in_ids);
        m->in_by_id.next = chain;
        chain = &m->in_by_id;
    }
    while (chain != NULL) {
        struct message *m = CONTAINER_OF(chain, struct message, in_by_id);
        chain = chain->next;
        if (m->is_in_handle_index)
            handle_index_remove(s, m);
        charge_accounts(m->queue, m, UINT64_MAX);
        if (m->state == MESSAGE_UNACKED || m->state == MESSAGE_LEASED)
            account_add(&s->accounts, m->fields.account, ACCOUNT_IN_FLIGHT,
                        -(uint64_t)m->body->size);
        m->state = MESSAGE_NONE;
        message_free(s, m);
    }
}

static void
free_sessions(struct queue *q)
{
    struct tree_node *n;
    while ((n = tree_first(&q->session_order)) != NULL) {
        tree_remove(&q->session_order, n);
        count_saved(CONTAINER_OF(n, struct session, in_session_order), UINT64_MAX);
        mem_free(CONTAINER_OF(n, struct session, in_session_order));
    }
}

void
queue_unpin(struct state *s, struct queue *q)
{
    assert(q->pins > 0);
    if (--q->pins > 0)
        return;
    s->deleted_queues -= q->is_deleted;
    keys_free(q->keys);
    free_messages(s, &q->messages);
    free_messages(s, &q->dead);
    free_sessions(q);
    outcomes_free(q);
    dedups_fini(q);
    job_index_drop(s, q);
    withdrawn_fini(q);
    producers_fini(q);
    backlog_fini(q);
    mem_free(q->tasks);
    schedules_fini(q);
    if (q->leader != NULL)
        s->free_leader_cb(q->leader);
    blob_put(q->logins);
    mem_free(q->previous_logins);
    blob_put(metadata_swap(s, q, NULL));
    topic_free(s, q->topic);
    map_fini(&q->by_id);
    map_fini(&q->by_session);
    map_fini(&q->by_prev);
    shared_settings_put(s, q->settings);
    stats_history_free(q->stats);
    stats_history_free(q->usage);
    if (q->tenant != NULL && q->bin == NULL) /* A queue from a corrupt snapshot may have none. */
        account_add(&s->accounts, q->tenant->account, ACCOUNT_QUEUES, -(uint64_t)QUEUE_COST_BYTES);
    tenant_put(s, q->tenant);
    bin_free(q->bin);
    mem_free(q);
}
