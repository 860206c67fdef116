/* Implements the index with which a queue delivers its messages by message key
 * (queue/message/keys.h). A map leads from each key to its sub-queues, which are sorted sets of
 * that key's messages. A tree orders the sub-queues that are eligible for delivery.
 *
 * If key-mode is `ordered`, a key has one sub-queue with all its waiting and in-flight
 * messages, sorted by order number. The sub-queue is eligible if its first message is
 * waiting. In the other modes, a key has one sub-queue per priority, which contains
 * only waiting messages. The successors of withdrawn jobs have sub-queues of their own.
 *
 * If a key was served after the first message of a sub-queue became ready, the sub-queue waits for
 * its turn in a second tree, which is in the order of those deliveries. The next message is the
 * better of the first ones of both trees.
 *
 * Each sub-queue caches the values by which the tree sorts it. A search of the tree
 * therefore accesses no messages, and a sub-queue is reinserted only if those values
 * change.
 *
 * A sub-queue may also have to wait for paged-out messages (the dispatch rule in
 * queue/backlog/backlog.h). The search for a ready message takes such a sub-queue out of the tree
 * when it first meets it, so that later searches do not visit it again. Paging therefore adds no
 * work to the other updates of the index. */
#include "queue/message/keys.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "queue/backlog/backlog.h"
#include "queue/backlog/key_plan.h"
#include "queue/index.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/waiting.h"
#include "queue/work_steps.h"

#include <assert.h>
#include <string.h>

/* The number of messages that one call of keys_index_earlier() examines. */
#define EARLIER_STEP_MESSAGES 256
/* The sub-queues and segments that keys_count_startable() examines, and the messages of each. */
#define SAMPLE_KEYS           1024
#define SAMPLE_MEMBERS        16

struct keys {
    enum key_mode mode;
    uint64_t limit; /* The messages that a key may have in flight, or UINT64_MAX. */
    struct map by_name;
    /* The sub-queues whose first message may be delivered once it is ready, ordered by
     * their sort_key. Those with a turn are in `served`. */
    struct tree eligible;
    struct tree served;
    /* The sub-queues in the state SUBQUEUE_PARKED, in the order in which a shared segment would
     * have their first messages. */
    struct tree parked;
    /* The sub-queues in the state SUBQUEUE_HELD, sorted by held_by. */
    struct tree held;
    uint64_t members;
    uint64_t turns;       /* The number of the last turn. */
    uint64_t first_hash;  /* The hash of the first key that the index has had, or 0. */
    bool have_differed;   /* See keys_have_differed(). */
    uint64_t throttled;   /* The number of throttled keys. */
    struct uuid examined; /* The id of the last message that keys_index_earlier() has examined. */
    bool is_interrupted;  /* See keys_search_is_interrupted(). */
};

struct sort_key {
    /* The first sort criterion. It combines the message key's in-flight count (`fair`
     * mode only) and the priority. */
    uint64_t rank;
    uint64_t turn; /* That of the key, or 0 if the first message has become ready since. */
    /* ready_ms, order and id are copied from the sub-queue's first message. */
    uint64_t ready_ms;
    uint64_t order;
    struct uuid id;
};

enum subqueue_state {
    /* The message key has too many messages in flight or is throttled. The sub-queue is in no
     * tree. */
    SUBQUEUE_BLOCKED,
    SUBQUEUE_ELIGIBLE, /* The sub-queue is in the tree `eligible` or `served`. */
    /* An earlier message is paged out in a segment that may contain any message keys.
     * The sub-queue is in the `parked` tree. */
    SUBQUEUE_PARKED,
    /* An earlier message is paged out in a segment that contains only this message key.
     * The sub-queue is in no tree. */
    SUBQUEUE_PAGED,
    /* An earlier message is in a delay segment. The sub-queue is in the `held` tree until
     * that message is paged in, which changes the sort key, or the segment is removed. */
    SUBQUEUE_HELD,
};

struct subqueue {
    struct subqueue *next; /* The next sub-queue of the same key. */
    enum subqueue_state state;
    struct tree_node in_eligible; /* The node in the tree for that state. */
    uint64_t held_by;             /* The id of the delay segment in SUBQUEUE_HELD. */
    /* The values that determine the sub-queue's position in those trees. Valid unless the state
     * is SUBQUEUE_BLOCKED. */
    struct sort_key sort_key;
    struct tree members; /* The sub-queue's messages. There is always at least one. */
};

struct message_key_group {
    struct map_node in_keys;
    struct subqueue *subqueues;
    uint64_t unacked;
    uint64_t withdrawn; /* The withdrawn jobs with this key (queue/jobs/withdrawn.h). */
    uint64_t turn;      /* The number of the key's last turn, or 0. */
    uint64_t turn_ms;   /* The time of that turn, or 0. */
    /* True if this group is for a single message without a key. `name` is then the
     * message's id. In `fair` mode, all such messages share one group with an empty name. */
    bool is_own;
    bool is_throttled; /* If set, the group exists even without messages. */
    uint8_t size;
    uint8_t name[];
};

struct member {
    struct tree_node in_key;
    struct message *message;
};

struct name {
    bool is_own;
    struct slice text;
};

/* --- Comparison functions --- */

struct message *
keys_member_message(const struct tree_node *node)
{
    return CONTAINER_OF(node, struct member, in_key)->message;
}

static int
compare_orders(const struct message *a, const struct message *b)
{
    int order = compare_u64(a->order, b->order);
    return order != 0 ? order : uuid_compare(&a->id, &b->id);
}

static int
compare_times(const struct message *a, const struct message *b)
{
    int order = compare_u64(a->ready_ms, b->ready_ms);
    return order != 0 ? order : compare_orders(a, b);
}

static int
compare_by_order(const struct tree_node *a, const struct tree_node *b)
{
    return compare_orders(keys_member_message(a), keys_member_message(b));
}

static int
compare_by_time(const struct tree_node *a, const struct tree_node *b)
{
    return compare_times(keys_member_message(a), keys_member_message(b));
}

static int
find_by_order(const void *m, const struct tree_node *node)
{
    return compare_orders(m, keys_member_message(node));
}

static int
find_by_time(const void *m, const struct tree_node *node)
{
    return compare_times(m, keys_member_message(node));
}

static struct subqueue *
subqueue_of(const struct tree_node *in_eligible)
{
    return CONTAINER_OF(in_eligible, struct subqueue, in_eligible);
}

static struct message *
first_of(const struct subqueue *subqueue)
{
    return keys_member_message(subqueue->members.first);
}

static int
compare_sort_keys(const struct sort_key *a, const struct sort_key *b)
{
    if (a->rank != b->rank)
        return compare_u64(a->rank, b->rank);
    if (a->turn != b->turn)
        return compare_u64(a->turn, b->turn);
    if (a->ready_ms != b->ready_ms)
        return compare_u64(a->ready_ms, b->ready_ms);
    return a->order != b->order ? compare_u64(a->order, b->order) : uuid_compare(&a->id, &b->id);
}

static int
compare_subqueues(const struct tree_node *a, const struct tree_node *b)
{
    return compare_sort_keys(&subqueue_of(a)->sort_key, &subqueue_of(b)->sort_key);
}

static int
compare_parked(const struct tree_node *x, const struct tree_node *y)
{
    const struct sort_key *a = &subqueue_of(x)->sort_key;
    const struct sort_key *b = &subqueue_of(y)->sort_key;
    return a->order != b->order ? compare_u64(a->order, b->order) : uuid_compare(&a->id, &b->id);
}

static int
compare_parked_by_time(const struct tree_node *x, const struct tree_node *y)
{
    const struct sort_key *a = &subqueue_of(x)->sort_key;
    const struct sort_key *b = &subqueue_of(y)->sort_key;
    int order = compare_u64((a->rank - 1) % MESSAGE_PRIORITIES, (b->rank - 1) % MESSAGE_PRIORITIES);
    if (order == 0)
        order = compare_u64(a->ready_ms, b->ready_ms);
    return order != 0 ? order : compare_parked(x, y);
}

static int
compare_with_segment(const void *segment, const struct tree_node *node)
{
    return compare_u64(*(const uint64_t *)segment, subqueue_of(node)->held_by);
}

static int
compare_held(const struct tree_node *a, const struct tree_node *b)
{
    int order = compare_with_segment(&subqueue_of(a)->held_by, b);
    return order != 0 ? order : compare_parked(a, b);
}

static int
compare_with_rank(const void *rank, const struct tree_node *node)
{
    return compare_u64(*(const uint64_t *)rank, subqueue_of(node)->sort_key.rank);
}

/* --- Keys --- */

static struct name
name_of(const struct message *m)
{
    struct slice key = message_key(m);
    if (key.size > 0)
        return (struct name){false, key};
    bool is_shared = key_mode_is_fair(m->queue->settings[SETTING_KEY_MODE]);
    return (struct name){true, slice_of(m->id.b, is_shared ? 0 : UUID_SIZE)};
}

static bool
has_name(const void *wanted, const struct map_node *node)
{
    const struct name *name = wanted;
    const struct message_key_group *key = CONTAINER_OF(node, struct message_key_group, in_keys);
    return key->is_own == name->is_own && key->size == name->text.size &&
           memcmp(key->name, name->text.data, key->size) == 0;
}

static struct message_key_group *
find_key(const struct keys *keys, struct name name)
{
    uint64_t hash = map_hash(name.text.data, name.text.size);
    struct map_node *node = map_find(&keys->by_name, hash, &name, has_name);
    return node == NULL ? NULL : CONTAINER_OF(node, struct message_key_group, in_keys);
}

static struct message_key_group *
add_key(const struct queue *q, struct name name)
{
    struct keys *keys = q->keys;
    struct message_key_group *key = mem_alloc(sizeof *key + name.text.size);
    memset(key, 0, sizeof *key);
    key->is_own = name.is_own;
    if (q->withdrawn != NULL && !name.is_own)
        key->withdrawn = withdrawn_count_key(q, name.text, UINT64_MAX);
    key->size = (uint8_t)name.text.size;
    memcpy(key->name, name.text.data, name.text.size);
    uint64_t hash = map_hash(key->name, key->size);
    map_insert(&keys->by_name, &key->in_keys, hash);
    if (keys->first_hash == 0)
        keys->first_hash = hash;
    keys->have_differed |= hash != keys->first_hash;
    return key;
}

/* Puts the key behind the others that are waiting. update_eligible() must follow. */
static void
take_turn(const struct queue *q, struct message_key_group *key)
{
    if (key->is_own || q->keys->mode == KEY_MODE_ORDERED)
        return;
    key->turn = ++q->keys->turns;
    key->turn_ms = max_u64(q->state->outcomes.entry_ms, q->state->outcomes.clock_ms);
}

static bool
has_messages(const struct message_key_group *key)
{
    return key->subqueues != NULL || key->unacked > 0;
}

static void
free_if_unused(struct keys *keys, struct message_key_group *key)
{
    if (has_messages(key) || key->is_throttled)
        return;
    map_remove(&keys->by_name, &key->in_keys);
    mem_free(key);
}

static bool
has_capacity(const struct queue *q, const struct message_key_group *key)
{
    if (q->keys->mode == KEY_MODE_ORDERED)
        return key->withdrawn == 0;
    return key->unacked + key->withdrawn < q->keys->limit || key->is_own;
}

/* Works like has_capacity() for a key that has no group. */
static bool
absent_key_has_capacity(const struct queue *q, struct slice key)
{
    if (q->withdrawn == NULL || !keys_are_limited(q))
        return true;
    uint64_t limit = keys_keep_order(q) ? 1 : setting_effective(q->settings, SETTING_KEY_LIMIT);
    return withdrawn_count_key(q, key, limit) < limit;
}

/* m need not be in the index. */
static bool
has_blocked_key(const struct message *m)
{
    const struct message_key_group *key = find_key(m->queue->keys, name_of(m));
    return key == NULL ? !absent_key_has_capacity(m->queue, message_key(m))
                       : key->is_throttled || !has_capacity(m->queue, key);
}

/* Returns the list pointer that refers to the sub-queue for m, or the final NULL
 * pointer if that sub-queue does not exist. */
static struct subqueue **
find_subqueue(const struct keys *keys, struct message_key_group *key, const struct message *m)
{
    struct subqueue **at = &key->subqueues;
    while (*at != NULL && keys->mode != KEY_MODE_ORDERED &&
           (first_of(*at)->fields.priority != m->fields.priority ||
            first_of(*at)->awaits_withdrawn != m->awaits_withdrawn))
        at = &(*at)->next;
    return at;
}

static struct tree_node *
find_member(const struct keys *keys, const struct subqueue *subqueue, const struct message *m)
{
    return tree_find(&subqueue->members, m,
                     keys->mode == KEY_MODE_ORDERED ? find_by_order : find_by_time);
}

static void
add_member(struct keys *keys, struct message_key_group *key, struct message *m)
{
    struct member *member = mem_calloc(1, sizeof *member);
    struct subqueue **at = find_subqueue(keys, key, m);
    if (*at == NULL) {
        *at = mem_calloc(1, sizeof **at);
        tree_init(&(*at)->members,
                  keys->mode == KEY_MODE_ORDERED ? compare_by_order : compare_by_time);
    }
    member->message = m;
    tree_insert(&(*at)->members, &member->in_key);
    keys->members++;
}

/* Changes the state of a sub-queue and moves it to the tree for that state. */
static inline void
set_state(struct keys *keys, struct subqueue *subqueue, enum subqueue_state state)
{
    struct tree *eligible = subqueue->sort_key.turn == 0 ? &keys->eligible : &keys->served;
    if (subqueue->state == SUBQUEUE_ELIGIBLE)
        tree_remove(eligible, &subqueue->in_eligible);
    else if (subqueue->state == SUBQUEUE_PARKED)
        tree_remove(&keys->parked, &subqueue->in_eligible);
    else if (subqueue->state == SUBQUEUE_HELD)
        tree_remove(&keys->held, &subqueue->in_eligible);
    subqueue->state = state;
    if (state == SUBQUEUE_ELIGIBLE)
        tree_insert(eligible, &subqueue->in_eligible);
    else if (state == SUBQUEUE_PARKED)
        tree_insert(&keys->parked, &subqueue->in_eligible);
    else if (state == SUBQUEUE_HELD)
        tree_insert(&keys->held, &subqueue->in_eligible);
}

static void
remove_member(struct keys *keys, struct message_key_group *key, const struct message *m)
{
    struct subqueue **at = find_subqueue(keys, key, m);
    struct subqueue *subqueue = *at;
    assert(subqueue != NULL);
    struct tree_node *node =
        first_of(subqueue) == m ? subqueue->members.first : find_member(keys, subqueue, m);
    assert(node != NULL && keys_member_message(node) == m);
    tree_remove(&subqueue->members, node);
    mem_free(CONTAINER_OF(node, struct member, in_key));
    keys->members--;
    if (subqueue->members.count > 0)
        return;
    set_state(keys, subqueue, SUBQUEUE_BLOCKED);
    *at = subqueue->next;
    mem_free(subqueue);
}

static bool
is_eligible(const struct queue *q,
            const struct message_key_group *key,
            const struct subqueue *subqueue)
{
    const struct message *first = first_of(subqueue);
    return first->state == MESSAGE_WAITING && !first->awaits_withdrawn && has_capacity(q, key) &&
           !key->is_throttled;
}

static inline struct sort_key
sort_key_of(const struct queue *q,
            const struct message_key_group *key,
            const struct subqueue *subqueue)
{
    const struct message *m = first_of(subqueue);
    uint64_t unacked =
        key_mode_is_fair(q->keys->mode) && !key->is_own ? key->unacked + key->withdrawn : 0;
    return (struct sort_key){unacked * MESSAGE_PRIORITIES + m->fields.priority,
                             m->ready_ms <= key->turn_ms ? key->turn : 0, m->ready_ms, m->order,
                             m->id};
}

static inline bool
is_indexed_correctly(const struct queue *q,
                     const struct message_key_group *key,
                     const struct subqueue *subqueue)
{
    if (subqueue->state == SUBQUEUE_BLOCKED)
        return !is_eligible(q, key, subqueue);
    struct sort_key sort_key = sort_key_of(q, key, subqueue);
    return is_eligible(q, key, subqueue) && compare_sort_keys(&sort_key, &subqueue->sort_key) == 0;
}

/* Reports that the first message of a sub-queue may have become deliverable. */
static void
report_first(const struct queue *q, const struct subqueue *subqueue)
{
    if (q->waiting_changes != NULL && subqueue->state != SUBQUEUE_BLOCKED)
        waiting_report(q->waiting_changes, first_of(subqueue));
}

/* Reports the key's less urgent messages, which the waiting message m has hidden from selectors. */
static void
report_less_urgent(const struct queue *q, const struct message *m)
{
    if (q->waiting_changes == NULL || keys_keep_order(q) || keys_allow_overtaking(q))
        return;
    for (const struct subqueue *other = m->key->subqueues; other != NULL; other = other->next)
        if (first_of(other)->fields.priority > m->fields.priority)
            report_first(q, other);
}

static void
update_eligible(const struct queue *q, struct message_key_group *key)
{
    if (q->key_plan != NULL && !key->is_own)
        key_plan_touch(q, slice_of(key->name, key->size));
    for (struct subqueue *subqueue = key->subqueues; subqueue != NULL; subqueue = subqueue->next) {
        if (is_indexed_correctly(q, key, subqueue))
            continue;
        set_state(q->keys, subqueue, SUBQUEUE_BLOCKED);
        subqueue->sort_key = sort_key_of(q, key, subqueue);
        if (is_eligible(q, key, subqueue))
            set_state(q->keys, subqueue, SUBQUEUE_ELIGIBLE);
        report_first(q, subqueue);
    }
}

/* --- Index updates --- */

static bool
is_live(enum message_state state)
{
    return state != MESSAGE_NONE && state != MESSAGE_DEAD;
}

static bool
is_member(const struct keys *keys, const struct message *m)
{
    return m->state == MESSAGE_WAITING || keys->mode == KEY_MODE_ORDERED;
}

static uint64_t
limit_of(const struct queue *q)
{
    return keys_are_limited(q) && !keys_keep_order(q)
               ? setting_effective(q->settings, SETTING_KEY_LIMIT)
               : UINT64_MAX;
}

static struct keys *
keys_of(struct queue *q)
{
    enum key_mode mode = (enum key_mode)q->settings[SETTING_KEY_MODE];
    if (q->keys != NULL && q->keys->mode == mode)
        return q->keys;
    if (q->keys == NULL) {
        q->keys = mem_calloc(1, sizeof *q->keys);
        map_init(&q->keys->by_name);
        tree_init(&q->keys->eligible, compare_subqueues);
        tree_init(&q->keys->served, compare_subqueues);
        tree_init(&q->keys->held, compare_held);
    }
    assert(q->keys->by_name.count == q->keys->throttled &&
           "key-mode can change only while the queue is empty");
    tree_init(&q->keys->parked, keys_keep_order(q) ? compare_parked : compare_parked_by_time);
    q->keys->mode = mode;
    q->keys->limit = limit_of(q);
    return q->keys;
}

void
keys_enter(struct queue *q, struct message *m)
{
    if (!is_live(m->state))
        return;
    struct keys *keys = keys_of(q);
    struct message_key_group *key = m->key != NULL ? m->key : find_key(keys, name_of(m));
    if (key == NULL) {
        key = add_key(q, name_of(m));
        /* The index has forgotten the turn of a key whose whole backlog was on disk. The key would
         * otherwise go first after each page-in. */
        if (q->key_plan != NULL && key_mode_is_fair(keys->mode) && !key->is_own &&
            backlog_first_due(q, message_key(m), UINT64_MAX) != NULL)
            take_turn(q, key);
    }
    m->key = key;
    key->unacked += m->state != MESSAGE_WAITING;
    if (is_member(keys, m))
        add_member(keys, key, m);
    update_eligible(q, key);
}

void
keys_leave(struct queue *q, struct message *m, const struct message_position *to)
{
    if (!is_live(m->state))
        return;
    struct keys *keys = q->keys;
    struct message_key_group *key = m->key;
    assert(key != NULL);
    key->unacked -= m->state != MESSAGE_WAITING;
    if (is_member(keys, m)) {
        remove_member(keys, key, m);
        report_less_urgent(q, m);
    }
    bool stays = to->queue == q && is_live(to->state);
    /* A presettled delivery acknowledges a waiting message. */
    if (m->state == MESSAGE_WAITING &&
        (stays ? to->state != MESSAGE_WAITING : to->removal == REMOVED_ACKED))
        take_turn(q, key);
    /* The key's messages that are missing from the index have no other way to be reported. */
    if (key->unacked + key->withdrawn + 1 == keys->limit && m->state != MESSAGE_WAITING &&
        q->waiting_changes != NULL && !keys_are_indexed(q))
        waiting_report_all(q->waiting_changes);
    if (stays)
        return;
    m->key = NULL;
    update_eligible(q, key);
    free_if_unused(keys, key);
}

void
keys_set_throttled(struct queue *q, struct slice key, bool is_throttled)
{
    if (!keys_are_active(q))
        return;
    struct keys *keys = keys_of(q);
    struct message_key_group *group = find_key(keys, (struct name){false, key});
    if (group == NULL)
        group = add_key(q, (struct name){false, key});
    keys->throttled = keys->throttled - group->is_throttled + is_throttled;
    group->is_throttled = is_throttled;
    update_eligible(q, group);
    free_if_unused(keys, group);
    if (!is_throttled && q->waiting_changes != NULL &&
        (keys_allow_overtaking(q) || !keys_are_indexed(q)))
        waiting_report_all(q->waiting_changes);
}

void
keys_count_withdrawn(struct queue *q, struct slice key, uint64_t sign)
{
    if (q->keys == NULL || key.size == 0)
        return;
    struct message_key_group *group = find_key(q->keys, (struct name){false, key});
    if (group != NULL) {
        group->withdrawn += sign;
        update_eligible(q, group);
    } else if (q->key_plan != NULL) {
        key_plan_touch(q, key);
    }
    if (q->waiting_changes != NULL && !keys_are_indexed(q))
        waiting_report_all(q->waiting_changes);
}

/* Updates the key of a message in flight, and adds the message if it is older than the index. */
static void
update_in_flight(struct queue *q, struct message *m)
{
    if (m->key != NULL)
        update_eligible(q, m->key);
    else if (m->fields.key_size > 0)
        keys_enter(q, m);
}

static void
update_all_in_flight(struct queue *q)
{
    for (struct tree_node *n = tree_first(&q->leased); n != NULL; n = tree_next(n))
        update_in_flight(q, CONTAINER_OF(n, struct message, in_leased));
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL; n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        LIST_FOREACH (node, &x->unacked)
            update_in_flight(q, CONTAINER_OF(node, struct message, in_unacked));
    }
}

void
keys_mode_changed(struct queue *q, enum key_mode old)
{
    if (!keys_are_used(q)) {
        for (struct tree_node *n = tree_first(&q->messages); n != NULL; n = tree_next(n))
            CONTAINER_OF(n, struct message, in_ids)->key = NULL;
        keys_free(q->keys);
        q->keys = NULL;
    } else if (q->counts.messages > 0) {
        assert(old == KEY_MODE_NONE && q->settings[SETTING_KEY_MODE] == KEY_MODE_AUTO);
        (void)keys_of(q);
        update_all_in_flight(q);
    } else if (q->keys != NULL) {
        (void)keys_of(q);
    }
}

/* A change of key-limit affects only the message keys that have messages in flight or withdrawn
 * jobs, so only those keys are visited. */
void
keys_limit_changed(struct queue *q)
{
    if (q->keys == NULL || q->keys->limit == limit_of(q))
        return;
    q->keys->limit = limit_of(q);
    update_all_in_flight(q);
    for (const struct withdrawn_job *job = withdrawn_first(q, 0); job != NULL;
         job = withdrawn_next(job))
        keys_count_withdrawn(q, job->fields.key, 0);
    if (q->waiting_changes != NULL)
        waiting_report_all(q->waiting_changes); /* See keys_allow_overtaking(). */
}

void
keys_segment_changed(struct queue *q, struct slice key)
{
    /* After a snapshot is loaded, all messages with keys may be on disk. */
    if (q->keys == NULL && key.size > 0 && keys_are_used(q))
        (void)keys_of(q);
    if (q->key_plan != NULL)
        key_plan_touch(q, key);
    struct message_key_group *group =
        q->keys == NULL ? NULL : find_key(q->keys, (struct name){false, key});
    for (struct subqueue *subqueue = group == NULL ? NULL : group->subqueues; subqueue != NULL;
         subqueue = subqueue->next) {
        if (subqueue->state == SUBQUEUE_PAGED || subqueue->state == SUBQUEUE_HELD)
            set_state(q->keys, subqueue, SUBQUEUE_ELIGIBLE);
        report_first(q, subqueue);
    }
    /* Any message of the key may have become selectable. */
    if (group != NULL && keys_allow_overtaking(q) && q->waiting_changes != NULL)
        waiting_report_all(q->waiting_changes);
}

void
keys_delay_segment_removed(struct queue *q, uint64_t segment)
{
    struct tree_node *node;
    while (q->keys != NULL &&
           (node = tree_find(&q->keys->held, &segment, compare_with_segment)) != NULL) {
        set_state(q->keys, subqueue_of(node), SUBQUEUE_ELIGIBLE);
        *q->work_steps += WORK_VISIT_STEPS;
    }
    key_plan_repeat(q, KEY_WAIT_AMPLE);
    /* A selective consumer may have skipped keys that keys_ready() has not visited. */
    if (q->waiting_changes != NULL)
        waiting_report_all(q->waiting_changes);
}

static void
free_subqueue(struct subqueue *subqueue)
{
    struct tree_node *member;
    while ((member = tree_first(&subqueue->members)) != NULL) {
        tree_remove(&subqueue->members, member);
        mem_free(CONTAINER_OF(member, struct member, in_key));
    }
    mem_free(subqueue);
}

void
keys_free(struct keys *keys)
{
    struct map_node *node;
    if (keys == NULL)
        return;
    while ((node = map_any(&keys->by_name)) != NULL) {
        struct message_key_group *key = CONTAINER_OF(node, struct message_key_group, in_keys);
        while (key->subqueues != NULL) {
            struct subqueue *subqueue = key->subqueues;
            key->subqueues = subqueue->next;
            free_subqueue(subqueue);
        }
        map_remove(&keys->by_name, node);
        mem_free(key);
    }
    map_fini(&keys->by_name);
    mem_free(keys);
}

/* --- Message selection --- */

/* Returns true if m must wait for an earlier message in a segment that contains only
 * m's message key. */
static bool
is_behind_key_segment(const struct queue *q, const struct message *m, uint64_t now_ms)
{
    return q->counts.paged > 0 && m->fields.key_size > 0 &&
           backlog_precedes(backlog_first_due(q, message_key(m), now_ms), m);
}

/* Returns a delay segment with an earlier message of m's key, or NULL. */
static const struct backlog_segment *
delay_before(const struct queue *q, const struct message *m)
{
    return q->counts.paged == 0 ? NULL : backlog_delay_before(q, message_key(m), m->order);
}

static bool
is_behind_own_key(const struct queue *q, const struct message *m, uint64_t now_ms)
{
    return is_behind_key_segment(q, m, now_ms) || delay_before(q, m) != NULL;
}

/* Moves a parked sub-queue back to the `eligible` tree if the segment `shared` no
 * longer precedes its first message. Does so for all sub-queues if `shared` is NULL. */
static void
unpark(struct keys *keys, const struct backlog_segment *shared)
{
    while (keys->parked.count > 0) {
        struct subqueue *subqueue = subqueue_of(tree_first(&keys->parked));
        if (backlog_precedes(shared, first_of(subqueue)))
            return;
        set_state(keys, subqueue, SUBQUEUE_ELIGIBLE);
    }
}

bool
keys_are_indexed(const struct queue *q)
{
    return q->keys == NULL || q->keys->members >= q->waiting.count;
}

bool
keys_index_earlier(const struct queue *q)
{
    struct keys *keys = q->keys;
    if (keys_are_indexed(q))
        return true;
    struct tree_node *n = message_ids_lower(&q->messages, &keys->examined, false);
    for (unsigned i = 0; n != NULL && i < EARLIER_STEP_MESSAGES; i++, n = tree_next(n)) {
        struct message *m = CONTAINER_OF(n, struct message, in_ids);
        struct waiting_changes *changes = q->waiting_changes;
        m->queue->waiting_changes = NULL; /* Indexing makes no message selectable. */
        if (m->key == NULL && m->state == MESSAGE_WAITING)
            keys_enter(m->queue, m);
        m->queue->waiting_changes = changes;
        keys->examined = m->id;
        *q->work_steps += WORK_VISIT_STEPS;
    }
    return keys_are_indexed(q);
}

/* Returns true if neither the first message of this sub-queue nor a later one of its rank can be
 * delivered. A rank is a priority, or in `fair` mode a combination of a priority and the key's number
 * of in-flight messages.
 *
 * Within a rank, `eligible` is sorted by ready time, as the segments of a `fair` queue are. A shared
 * segment that precedes one sub-queue therefore precedes the rest. In `served`, that holds only if
 * the segment has a higher priority. In `ordered` mode, only order numbers decide. */
static bool
ends_rank(const struct queue *q,
          const struct subqueue *subqueue,
          const struct backlog_segment *shared,
          uint64_t now_ms)
{
    const struct message *m = first_of(subqueue);
    if (m->ready_ms > now_ms)
        return true;
    return shared != NULL && !keys_keep_order(q) && backlog_precedes(shared, m) &&
           (subqueue->sort_key.turn == 0 || shared->stream.priority != m->fields.priority);
}

/* Returns the first sub-queue of the tree that can be delivered, or NULL. */
static const struct subqueue *
search_ready(const struct queue *q,
             const struct tree *tree,
             const struct backlog_segment *shared,
             uint64_t now_ms)
{
    const struct tree_node *node = tree_first(tree);
    while (node != NULL) {
        struct subqueue *subqueue = subqueue_of(node);
        if (ends_rank(q, subqueue, shared, now_ms)) {
            node = tree_lower(tree, &subqueue->sort_key.rank, true, compare_with_rank);
            continue;
        }
        const struct message *m = first_of(subqueue);
        bool is_behind_shared = backlog_precedes(shared, m);
        enum subqueue_state state = is_behind_shared ? SUBQUEUE_PARKED : SUBQUEUE_PAGED;
        if (!is_behind_shared && !is_behind_key_segment(q, m, now_ms)) {
            const struct backlog_segment *delay = delay_before(q, m);
            if (delay == NULL)
                return subqueue;
            subqueue->held_by = delay->id;
            state = SUBQUEUE_HELD;
        }
        node = tree_next(node);
        set_state(q->keys, subqueue, state);
        *q->work_steps += WORK_VISIT_STEPS;
        if (state == SUBQUEUE_HELD && *q->work_steps >= WORK_TURN_STEPS) {
            q->keys->is_interrupted = true;
            break;
        }
    }
    return NULL;
}

/* Works like search_ready(), which the usual case does not need. */
static inline const struct subqueue *
first_ready(const struct queue *q,
            const struct tree *tree,
            const struct backlog_segment *shared,
            uint64_t now_ms)
{
    if (tree->count == 0)
        return NULL;
    const struct subqueue *first = subqueue_of(tree->first);
    return q->counts.paged == 0 && first->sort_key.ready_ms <= now_ms
               ? first
               : search_ready(q, tree, shared, now_ms);
}

/* Returns true if a sub-queue from `served` goes before one from `eligible`. */
static bool
has_turn(const struct subqueue *served, const struct subqueue *other)
{
    if (served->sort_key.rank != other->sort_key.rank)
        return served->sort_key.rank < other->sort_key.rank;
    return first_of(served)->key->turn_ms < other->sort_key.ready_ms;
}

struct message *
keys_ready(const struct queue *q, uint64_t now_ms)
{
    struct keys *keys = q->keys;
    if (keys == NULL)
        return NULL;
    const struct backlog_segment *shared = backlog_first_shared(q, now_ms);
    unpark(keys, shared);
    keys->is_interrupted = false;
    if (!keys_are_indexed(q) && !keys_index_earlier(q)) {
        /* Deliver in the order of arrival until the index is complete. */
        struct message *m = waiting_due(q, NULL, now_ms);
        if (m == NULL || backlog_precedes(shared, m))
            return NULL;
        /* The index may still lack the first messages of the other keys. */
        keys->is_interrupted =
            m->awaits_withdrawn || has_blocked_key(m) || is_behind_own_key(q, m, now_ms);
        return keys->is_interrupted ? NULL : m;
    }
    const struct subqueue *next = first_ready(q, &keys->eligible, shared, now_ms);
    const struct subqueue *served = first_ready(q, &keys->served, shared, now_ms);
    if (served != NULL && (next == NULL || has_turn(served, next)))
        next = served;
    return next == NULL ? NULL : first_of(next);
}

bool
keys_had_turn(const struct message *m)
{
    const struct message_key_group *key = m->key;
    return key != NULL && !key->is_own &&
           (key->unacked + key->withdrawn > 0 || m->ready_ms <= key->turn_ms);
}

bool
keys_search_is_interrupted(const struct queue *q)
{
    return q->keys != NULL && q->keys->is_interrupted &&
           (q->keys->eligible.count + q->keys->served.count > 0 || !keys_are_indexed(q));
}

struct message *
keys_ready_in_batch(const struct queue *q, const struct message *m, uint64_t now_ms)
{
    if (q->keys->mode != KEY_MODE_ORDERED || m->key->is_throttled)
        return NULL;
    const struct tree_node *next = tree_next(find_member(q->keys, m->key->subqueues, m));
    struct message *beside = next == NULL ? NULL : keys_member_message(next);
    if (beside == NULL || beside->state != MESSAGE_WAITING || beside->ready_ms > now_ms ||
        beside->awaits_withdrawn)
        return NULL;
    bool is_behind_shared = backlog_precedes(backlog_first_shared(q, now_ms), beside);
    return is_behind_shared || is_behind_own_key(q, beside, now_ms) ? NULL : beside;
}

/* Returns true if another sub-queue of m's key has a more urgent message that is ready. */
static bool
is_behind_more_urgent(const struct message *m, uint64_t now_ms)
{
    for (const struct subqueue *other = m->key->subqueues; other != NULL; other = other->next)
        if (first_of(other)->fields.priority < m->fields.priority &&
            first_of(other)->ready_ms <= now_ms && !first_of(other)->awaits_withdrawn)
            return true;
    return false;
}

bool
keys_is_next(const struct message *m, uint64_t now_ms)
{
    const struct keys *keys = m->queue->keys;
    if (m->key == NULL)
        return !has_blocked_key(m) && !is_behind_own_key(m->queue, m, now_ms);
    const struct subqueue *subqueue = *find_subqueue(keys, m->key, m);
    return subqueue->state != SUBQUEUE_BLOCKED &&
           (keys_allow_overtaking(m->queue) ||
            (first_of(subqueue) == m && !is_behind_more_urgent(m, now_ms))) &&
           !is_behind_own_key(m->queue, m, now_ms);
}

struct message *
keys_previous(const struct message *m)
{
    const struct tree_node *node = tree_prev(find_member(m->queue->keys, m->key->subqueues, m));
    return node == NULL ? NULL : keys_member_message(node);
}

/* The in-flight messages of an ordered message key were delivered in one receive reply,
 * so they are among the key's first messages. The search ends when it has seen all of
 * them. */
struct message *
keys_next_in_flight(const struct message *m)
{
    const struct tree_node *node = tree_first(&m->key->subqueues->members);
    for (uint64_t left = m->key->unacked; left > 0; node = tree_next(node)) {
        struct message *other = keys_member_message(node);
        if (other->state == MESSAGE_WAITING)
            continue;
        if (compare_orders(other, m) > 0)
            return other;
        left--;
    }
    return NULL;
}

bool
keys_have_capacity(const struct message *m)
{
    const struct message_key_group *key = find_key(m->queue->keys, name_of(m));
    return key == NULL ? absent_key_has_capacity(m->queue, message_key(m))
                       : has_capacity(m->queue, key);
}

/* --- Inspection for diagnostics --- */

/* Returns how many more messages the key may have in flight. `key` may be NULL. */
static uint64_t
free_slots(const struct keys *keys, const struct message_key_group *key)
{
    uint64_t limit = keys->mode == KEY_MODE_ORDERED ? 1 : keys->limit;
    return key == NULL   ? limit
           : key->is_own ? UINT64_MAX
                         : excess_u64(limit, key->unacked + key->withdrawn);
}

static uint64_t
count_startable_members(const struct queue *q, const struct subqueue *subqueue, uint64_t now_ms)
{
    uint64_t most = min_u64(subqueue->members.count, free_slots(q->keys, first_of(subqueue)->key));
    const struct tree_node *n = tree_first(&subqueue->members);
    for (uint64_t i = 0; i < min_u64(most, SAMPLE_MEMBERS); i++, n = tree_next(n))
        if (keys_member_message(n)->ready_ms > now_ms)
            return i;
    return most;
}

static uint64_t
count_startable_in(const struct queue *q, const struct tree *tree, uint64_t now_ms)
{
    uint64_t count = 0, visits = 0;
    const struct tree_node *node = tree_first(tree);
    for (; node != NULL && visits < SAMPLE_KEYS; visits++) {
        const struct subqueue *subqueue = subqueue_of(node);
        uint64_t more = count_startable_members(q, subqueue, now_ms);
        count += more;
        node = more > 0 || tree == &q->keys->parked
                   ? tree_next(node)
                   : tree_lower(tree, &subqueue->sort_key.rank, true, compare_with_rank);
    }
    *q->work_steps += WORK_VISIT_STEPS * visits;
    return node == NULL ? count : count * tree->count / visits;
}

/* The keys in a shared segment are unknown, so all its messages count. */
static uint64_t
count_startable_on_disk(const struct queue *q, uint64_t now_ms)
{
    uint64_t count = 0, visits = 0;
    const struct backlog_segment *g =
        backlog_from_stream(q, &(struct backlog_stream){.kind = BACKLOG_WAITING}, false);
    for (; g != NULL && g->stream.kind != BACKLOG_DEAD && visits < SAMPLE_KEYS; visits++) {
        struct slice key = backlog_stream_key(&g->stream);
        bool is_due = g->stream.kind == BACKLOG_ORDERED || g->front.ready_ms <= now_ms;
        if (is_due && key.size == 0) {
            count += g->left.messages;
        } else if (is_due && !keys_is_blocked(q, key, g->front.order, now_ms)) {
            const struct tree *members = keys_members(q, key, g->stream.priority);
            uint64_t slots = free_slots(q->keys, find_key(q->keys, (struct name){false, key}));
            count +=
                min_u64(excess_u64(slots, members == NULL ? 0 : members->count), q->counts.paged);
        }
        g = key.size == 0 ? backlog_next_in_order(g) : backlog_from_stream(q, &g->stream, true);
    }
    *q->work_steps += WORK_VISIT_STEPS * visits;
    return visits < SAMPLE_KEYS ? count : count * q->streams.count / visits;
}

uint64_t
keys_count_startable(const struct queue *q, uint64_t now_ms)
{
    const struct keys *keys = q->keys;
    if (keys == NULL || (!keys_are_limited(q) && keys->throttled == 0))
        return UINT64_MAX;
    return count_startable_in(q, &keys->eligible, now_ms) +
           count_startable_in(q, &keys->served, now_ms) +
           count_startable_in(q, &keys->parked, now_ms) + count_startable_on_disk(q, now_ms) +
           excess_u64(q->waiting.count, keys->members);
}

bool
keys_is_throttled(const struct queue *q, struct slice key)
{
    const struct message_key_group *group =
        q->keys == NULL ? NULL : find_key(q->keys, (struct name){false, key});
    return group != NULL && group->is_throttled;
}

bool
keys_have_differed(const struct queue *q)
{
    return q->keys != NULL && q->keys->have_differed;
}

/* --- Inspection for the pager --- */

bool
keys_is_resident(const struct queue *q, struct slice key)
{
    const struct message_key_group *group =
        q->keys == NULL ? NULL : find_key(q->keys, (struct name){false, key});
    return group != NULL && has_messages(group);
}

bool
keys_is_blocked(const struct queue *q, struct slice key, uint64_t order, uint64_t now_ms)
{
    const struct message_key_group *group =
        q->keys == NULL ? NULL : find_key(q->keys, (struct name){false, key});
    if (group == NULL ? !absent_key_has_capacity(q, key)
                      : group->is_throttled || !has_capacity(q, group))
        return true;
    if (!keys_keep_order(q))
        return false;
    const struct message *first = group == NULL ? NULL : first_of(group->subqueues);
    if (first != NULL && first->order < order &&
        (first->state != MESSAGE_WAITING || first->ready_ms > now_ms || first->awaits_withdrawn))
        return true;
    return backlog_delay_before(q, key, order) != NULL;
}

const struct tree *
keys_members(const struct queue *q, struct slice key, uint8_t priority)
{
    struct message_key_group *group =
        q->keys == NULL ? NULL : find_key(q->keys, (struct name){false, key});
    const struct message wanted = {.fields.priority = priority};
    const struct subqueue *subqueue =
        group == NULL ? NULL : *find_subqueue(q->keys, group, &wanted);
    return subqueue == NULL ? NULL : &subqueue->members;
}

/* --- Check --- */

static const char *
check_message(const struct queue *q, const struct message *m)
{
    struct message_key_group *key = find_key(q->keys, name_of(m));
    if (key == NULL || key != m->key)
        return "a message's key is missing from the key index";
    const struct subqueue *subqueue = *find_subqueue(q->keys, key, m);
    const struct tree_node *node = subqueue == NULL ? NULL : find_member(q->keys, subqueue, m);
    if ((node != NULL && keys_member_message(node) == m) != is_member(q->keys, m))
        return "a message's membership in its key's sub-queue is wrong";
    if (node != NULL && node == tree_first(&subqueue->members) && !tree_check(&subqueue->members))
        return "the messages of a key are out of order";
    if (subqueue != NULL && !is_indexed_correctly(q, key, subqueue))
        return "a sub-queue has the wrong position in the key index";
    return NULL;
}

/* A message can be older than the index, but keys_index_earlier() must still reach it if it is
 * waiting. It can have a key only if it has been waiting since a change from `none` to `auto`. */
static bool
may_be_missing(const struct keys *keys, const struct message *m)
{
    if (m->fields.key_size > 0 && (keys->mode != KEY_MODE_AUTO || m->state != MESSAGE_WAITING))
        return false;
    return key_mode_is_fair(keys->mode) &&
           (m->state != MESSAGE_WAITING || uuid_compare(&m->id, &keys->examined) > 0);
}

const char *
keys_check(const struct queue *q)
{
    const char *fault = NULL;
    uint64_t members = 0;
    if (!keys_are_active(q) || q->messages.count == 0)
        return q->keys == NULL || q->keys->by_name.count == q->keys->throttled
                   ? NULL
                   : "the key index should be empty";
    if (q->keys == NULL || q->keys->mode != q->settings[SETTING_KEY_MODE])
        return "the key index does not match key-mode";
    if (q->keys->limit != limit_of(q))
        return "the key index does not match key-limit";
    if (!tree_check(&q->keys->eligible) || !tree_check(&q->keys->served) ||
        !tree_check(&q->keys->parked) || !tree_check(&q->keys->held))
        return "the tree of eligible sub-queues is corrupt";
    struct tree_node *n = tree_first(&q->messages);
    for (; n != NULL && fault == NULL; n = tree_next(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        if (m->key == NULL && may_be_missing(q->keys, m))
            continue;
        members += is_member(q->keys, m);
        fault = check_message(q, m);
    }
    if (fault == NULL && members != q->keys->members)
        fault = "the key index and the queue have different message counts";
    return fault;
}
