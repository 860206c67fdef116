/* Keys: a map from a key to its messages, and the line of the keys that may be served.
 *
 * In `ordered` the messages of a key are all that live, by their order, in one lane: its
 * first one says whether it may be served. In the other modes they are those that wait,
 * in a lane for each priority. A lane has a copy of what its place in the line depends on:
 * a search there touches no messages, and a lane moves only when its place is another. */
#include "queue/keys.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

struct keys {
    enum key_mode mode;
    struct map by_name;
    struct tree line; /* lanes by their standing */
    uint64_t members;
};

struct sort_key {
    uint64_t rank;     /* fair: the fewer are held the lower; then the priority */
    uint64_t ready_ms; /* this and the rest: of the lane's first message */
    uint64_t order;
    struct uuid id;
};

struct subqueue {
    struct subqueue *next; /* of the same key */
    struct tree_node in_line;
    struct sort_key standing; /* while it is in the line */
    struct tree members;      /* one at least */
};

struct message_key_group {
    struct map_node in_keys;
    struct subqueue *subqueues;
    uint64_t unacked;
    bool is_own; /* of one message without a key, whose id it is */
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

/* --- Order --- */

static struct message *
message_of(const struct tree_node *node)
{
    return CONTAINER_OF(node, struct member, in_key)->message;
}

static int
compare_u64(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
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
    return compare_orders(message_of(a), message_of(b));
}

static int
compare_by_time(const struct tree_node *a, const struct tree_node *b)
{
    return compare_times(message_of(a), message_of(b));
}

static int
find_by_order(const void *m, const struct tree_node *node)
{
    return compare_orders(m, message_of(node));
}

static int
find_by_time(const void *m, const struct tree_node *node)
{
    return compare_times(m, message_of(node));
}

static struct subqueue *
subqueue_of(const struct tree_node *in_line)
{
    return CONTAINER_OF(in_line, struct subqueue, in_line);
}

static struct message *
first_of(const struct subqueue *subqueue)
{
    return message_of(tree_first(&subqueue->members));
}

static int
compare_standings(const struct sort_key *a, const struct sort_key *b)
{
    if (a->rank != b->rank)
        return compare_u64(a->rank, b->rank);
    if (a->ready_ms != b->ready_ms)
        return compare_u64(a->ready_ms, b->ready_ms);
    return a->order != b->order ? compare_u64(a->order, b->order)
                                : uuid_compare(&a->id, &b->id);
}

static int
compare_subqueues(const struct tree_node *a, const struct tree_node *b)
{
    return compare_standings(&subqueue_of(a)->standing, &subqueue_of(b)->standing);
}

static int
compare_with_rank(const void *rank, const struct tree_node *node)
{
    return compare_u64(*(const uint64_t *)rank, subqueue_of(node)->standing.rank);
}

/* --- Keys --- */

static struct name
name_of(const struct message *m)
{
    struct slice key = message_key(m);
    return key.size > 0 ? (struct name){false, key}
                        : (struct name){true, slice_of(m->id.b, UUID_SIZE)};
}

static bool
has_name(const void *wanted, const struct map_node *node)
{
    const struct name *name = wanted;
    const struct message_key_group *key =
        CONTAINER_OF(node, struct message_key_group, in_keys);
    return key->is_own == name->is_own && key->size == name->text.size &&
           memcmp(key->name, name->text.data, key->size) == 0;
}

static struct message_key_group *
find_key(const struct keys *keys, const struct message *m)
{
    struct name name = name_of(m);
    uint64_t hash = map_hash(name.text.data, name.text.size);
    struct map_node *node = map_find(&keys->by_name, hash, &name, has_name);
    return node == NULL ? NULL : CONTAINER_OF(node, struct message_key_group, in_keys);
}

static struct message_key_group *
add_key(struct keys *keys, const struct message *m)
{
    struct name name = name_of(m);
    struct message_key_group *key = mem_alloc(sizeof *key + name.text.size);
    memset(key, 0, sizeof *key);
    key->is_own = name.is_own;
    key->size = (uint8_t)name.text.size;
    memcpy(key->name, name.text.data, name.text.size);
    map_insert(&keys->by_name, &key->in_keys, map_hash(key->name, key->size));
    return key;
}

/* Where the lane of m is, or is to be. */
static struct subqueue **
find_subqueue(const struct keys *keys,
              struct message_key_group *key,
              const struct message *m)
{
    struct subqueue **at = &key->subqueues;
    while (*at != NULL && keys->mode != KEY_MODE_ORDERED &&
           first_of(*at)->fields.priority != m->fields.priority)
        at = &(*at)->next;
    return at;
}

static struct tree_node *
find_member(const struct keys *keys,
            const struct subqueue *subqueue,
            const struct message *m)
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

static void
leave_line(struct keys *keys, struct subqueue *subqueue)
{
    if (tree_is_linked(&subqueue->in_line))
        tree_remove(&keys->line, &subqueue->in_line);
}

static void
remove_member(struct keys *keys, struct message_key_group *key, const struct message *m)
{
    struct subqueue **at = find_subqueue(keys, key, m);
    struct subqueue *subqueue = *at;
    assert(subqueue != NULL);
    struct tree_node *node = find_member(keys, subqueue, m);
    assert(node != NULL && message_of(node) == m);
    tree_remove(&subqueue->members, node);
    mem_free(CONTAINER_OF(node, struct member, in_key));
    keys->members--;
    if (subqueue->members.count > 0)
        return;
    leave_line(keys, subqueue);
    *at = subqueue->next;
    mem_free(subqueue);
}

static bool
has_capacity(const struct queue *q, const struct message_key_group *key)
{
    return q->keys->mode != KEY_MODE_LIMIT ||
           key->unacked < q->settings[SETTING_KEY_LIMIT];
}

static bool
may_be_served(const struct queue *q,
              const struct message_key_group *key,
              const struct subqueue *subqueue)
{
    return first_of(subqueue)->state == MESSAGE_WAITING && has_capacity(q, key);
}

static struct sort_key
standing_of(const struct queue *q,
            const struct message_key_group *key,
            const struct subqueue *subqueue)
{
    const struct message *m = first_of(subqueue);
    uint64_t unacked = q->keys->mode == KEY_MODE_FAIR ? key->unacked : 0;
    return (struct sort_key){unacked * MESSAGE_PRIORITIES + m->fields.priority,
                             m->ready_ms, m->order, m->id};
}

static bool
is_in_place(const struct queue *q,
            const struct message_key_group *key,
            const struct subqueue *subqueue)
{
    if (!may_be_served(q, key, subqueue))
        return !tree_is_linked(&subqueue->in_line);
    struct sort_key standing = standing_of(q, key, subqueue);
    return tree_is_linked(&subqueue->in_line) &&
           compare_standings(&standing, &subqueue->standing) == 0;
}

static void
update_line(const struct queue *q, struct message_key_group *key)
{
    for (struct subqueue *subqueue = key->subqueues; subqueue != NULL;
         subqueue = subqueue->next) {
        if (is_in_place(q, key, subqueue))
            continue;
        leave_line(q->keys, subqueue);
        subqueue->standing = standing_of(q, key, subqueue);
        if (may_be_served(q, key, subqueue))
            tree_insert(&q->keys->line, &subqueue->in_line);
    }
}

/* --- Messages come and go --- */

static bool
is_live(enum message_state place)
{
    return place != MESSAGE_NONE && place != MESSAGE_DEAD;
}

static bool
is_member(const struct keys *keys, const struct message *m)
{
    return m->state == MESSAGE_WAITING || keys->mode == KEY_MODE_ORDERED;
}

static struct keys *
keys_of(struct queue *q)
{
    enum key_mode mode = (enum key_mode)q->settings[SETTING_KEY_MODE];
    if (q->keys == NULL) {
        q->keys = mem_calloc(1, sizeof *q->keys);
        map_init(&q->keys->by_name);
        tree_init(&q->keys->line, compare_subqueues);
    }
    assert((q->keys->mode == mode || q->keys->by_name.count == 0) &&
           "the mode changes only while the queue is empty");
    q->keys->mode = mode;
    return q->keys;
}

void
keys_enter(struct queue *q, struct message *m)
{
    if (!is_live(m->state))
        return;
    struct keys *keys = keys_of(q);
    struct message_key_group *key = m->key != NULL ? m->key : find_key(keys, m);
    if (key == NULL)
        key = add_key(keys, m);
    m->key = key;
    key->unacked += m->state != MESSAGE_WAITING;
    if (is_member(keys, m))
        add_member(keys, key, m);
    update_line(q, key);
}

void
keys_leave(struct queue *q, struct message *m, enum message_state to)
{
    if (!is_live(m->state))
        return;
    struct keys *keys = q->keys;
    struct message_key_group *key = m->key;
    assert(key != NULL);
    key->unacked -= m->state != MESSAGE_WAITING;
    if (is_member(keys, m))
        remove_member(keys, key, m);
    if (is_live(to))
        return;
    m->key = NULL;
    update_line(q, key);
    if (key->subqueues == NULL && key->unacked == 0) {
        map_remove(&keys->by_name, &key->in_keys);
        mem_free(key);
    }
}

/* Only keys of which something is held are concerned. */
void
keys_limit_changed(struct queue *q)
{
    if (q->settings[SETTING_KEY_MODE] != KEY_MODE_LIMIT)
        return;
    for (struct tree_node *n = tree_first(&q->leased); n != NULL; n = tree_next(n))
        update_line(q, CONTAINER_OF(n, struct message, in_leased)->key);
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL;
         n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        LIST_FOREACH (node, &x->unacked)
            update_line(q, CONTAINER_OF(node, struct message, in_unacked)->key);
    }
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
        struct message_key_group *key =
            CONTAINER_OF(node, struct message_key_group, in_keys);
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

/* --- Who is next --- */

/* Of each rank the first lane has the earliest message. There are as many ranks as
 * priorities, in `fair` for each count of held messages that a key has. */
struct message *
keys_ready(const struct queue *q, uint64_t now_ms)
{
    if (q->keys == NULL)
        return NULL;
    const struct tree *line = &q->keys->line;
    const struct tree_node *node = tree_first(line);
    while (node != NULL) {
        struct message *m = first_of(subqueue_of(node));
        if (m->ready_ms <= now_ms)
            return m;
        node = tree_lower(line, &subqueue_of(node)->standing.rank, true,
                          compare_with_rank);
    }
    return NULL;
}

struct message *
keys_ready_beside(const struct queue *q, const struct message *m, uint64_t now_ms)
{
    if (q->keys->mode != KEY_MODE_ORDERED)
        return NULL;
    const struct tree_node *next =
        tree_next(find_member(q->keys, m->key->subqueues, m));
    struct message *beside = next == NULL ? NULL : message_of(next);
    return beside != NULL && beside->state == MESSAGE_WAITING &&
                   beside->ready_ms <= now_ms
               ? beside
               : NULL;
}

bool
keys_have_capacity(const struct message *m)
{
    return has_capacity(m->queue, m->key);
}

/* --- Check --- */

static const char *
check_message(const struct queue *q, const struct message *m)
{
    struct message_key_group *key = find_key(q->keys, m);
    if (key == NULL || key != m->key)
        return "a message has a key that is not known";
    const struct subqueue *subqueue = *find_subqueue(q->keys, key, m);
    const struct tree_node *node =
        subqueue == NULL ? NULL : find_member(q->keys, subqueue, m);
    if ((node != NULL && message_of(node) == m) != is_member(q->keys, m))
        return "a message is not among those of its key, or should not be";
    if (node != NULL && node == tree_first(&subqueue->members) &&
        !tree_check(&subqueue->members))
        return "the messages of a key are out of order";
    if (subqueue != NULL && !is_in_place(q, key, subqueue))
        return "a key does not stand in the line as it should";
    return NULL;
}

const char *
keys_check(const struct queue *q)
{
    const char *fault = NULL;
    uint64_t members = 0;
    if (!keys_are_used(q) || q->messages.count == 0)
        return q->keys == NULL || q->keys->by_name.count == 0 ? NULL
                                                              : "keys without messages";
    if (q->keys == NULL || q->keys->mode != q->settings[SETTING_KEY_MODE])
        return "the keys are those of another mode";
    if (!tree_check(&q->keys->line))
        return "the line of keys is damaged";
    struct tree_node *n = tree_first(&q->messages);
    for (; n != NULL && fault == NULL; n = tree_next(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        members += is_member(q->keys, m);
        fault = check_message(q, m);
    }
    if (fault == NULL && members != q->keys->members)
        fault = "the keys have messages that the queue has not";
    return fault;
}
