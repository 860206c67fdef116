/* Decides whether a selective consumer accepts a message, and maintains the selectors, exclusions
 * and groups on which that depends.
 *
 * A consumer's cursors never return to a message by themselves. If a rule that has excluded a
 * message stops applying, this file must therefore report a change of the queue. */
#include "broker/delivery/selective.h"

#include "base/mem.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/memory.h"
#include "broker/delivery/selective_internal.h"
#include "broker/lifecycle/topics.h"
#include "broker/tenant/filter_pace.h"
#include "filter/form.h"
#include "filter/predicate.h"
#include "queue/message/keys.h"
#include "queue/message/message_source.h"
#include "queue/message/waiting.h"

/* A selector of up to this many bytes is part of its link's memory, and is not charged. */
#define SHORT_SELECTOR_BYTES 256
#define ENTRY_BYTES          96 /* The memory of a group or an exclusion. */
/* The number of exclusions, and of groups without a message in flight, that a consumer may keep. */
#define ENTRIES_MAX          16384
/* Replaces ENTRIES_MAX while the tenant has used its share of the memory for groups and
 * exclusions. */
#define ENTRIES_MIN          16
/* The number of exclusions that are examined to find one whose message is gone. */
#define CANDIDATES_MAX       8
#define CACHED_VIEWS         2048
/* A message's decoded properties are not cached if an evaluation took more steps of
 * work than this. That bounds the size of a cache entry. */
#define CACHED_VIEW_STEPS    2048
#define HASH_STEPS           12 /* The cost of looking up a group or an exclusion. */

/* The decoded properties of a message, which all selectors share. */
struct cached_view {
    /* The next three fields identify the message. `body` is never dereferenced, because
     * the message may have been freed. `body` is NULL if this cache entry is empty. */
    const struct blob *body;
    struct uuid id;
    uint32_t deliveries;
    struct filter_view view;
};

struct exclusion {
    struct map_node in_exclusions;
    struct list_node in_consumer;
    const struct selective *consumer;
    struct uuid id;
};

/* A group is identified only by the keyed 64-bit hash of its message key. Two keys with the same
 * hash would share a consumer, which is harmless. */
struct group {
    struct map_node in_groups;
    struct list_node in_owner;
    struct selective *owner;
    /* True if a consumer other than the owner has skipped a message of this group. */
    bool was_skipped;
    bool is_in_flight; /* Valid only in trim_groups(). */
};

static struct searches *
searches_of(const struct selective *s)
{
    return s->consumer->lq->searches;
}

static uint32_t
entries_max(const struct broker *b, const struct selective *s)
{
    return memory_pool_allows(b, ACCOUNT_GROUPS, s->account, ENTRY_BYTES) ? ENTRIES_MAX
                                                                          : ENTRIES_MIN;
}

/* Charges a group or an exclusion if sign is 1, and reverses that if sign is UINT64_MAX. */
static void
charge_entry(struct broker *b, const struct selective *s, uint64_t sign)
{
    account_add(&b->state->accounts, s->account, ACCOUNT_GROUPS, sign * ENTRY_BYTES);
}

/* --- Selectors --- */

/* The gateway has a second copy of the text. */
static uint64_t
charged_bytes(const struct predicate *selector)
{
    size_t text_size = predicate_text(selector).size;
    return text_size > SHORT_SELECTOR_BYTES ? text_size + predicate_size_bytes(selector) : 0;
}

enum failure
selective_admit(const struct broker *b, const struct tenant *t, const struct blob *text)
{
    if (text == NULL || text->size <= SHORT_SELECTOR_BYTES)
        return FAILURE_NONE;
    struct predicate *selector =
        filter_pace_compile(b, FILTER_JMS_SELECTOR, blob_slice(text), NULL);
    bool fits = memory_pool_allows(b, ACCOUNT_SELECTORS, t == NULL ? 0 : t->account,
                                   charged_bytes(selector));
    predicate_free(selector);
    return fits ? FAILURE_NONE : FAILURE_SELECTORS;
}

struct predicate *
selective_compile(struct broker *b, uint64_t account, const struct blob *text)
{
    struct predicate *selector =
        filter_pace_compile(b, FILTER_JMS_SELECTOR, blob_slice(text), NULL);
    account_add(&b->state->accounts, account, ACCOUNT_SELECTORS, charged_bytes(selector));
    return selector;
}

void
selective_release(struct broker *b, uint64_t account, struct predicate *selector)
{
    account_add(&b->state->accounts, account, ACCOUNT_SELECTORS, -charged_bytes(selector));
    predicate_free(selector);
}

void
selective_set_selector(struct broker *b, struct consumer *consumer, const struct blob *text)
{
    if (text == NULL)
        return;
    selective_begin(consumer);
    struct selective *s = consumer->selective;
    s->has_selector = true;
    s->selector_account = consumer->client->tenant->account;
    s->selector = selective_compile(b, s->selector_account, text);
    b->selective.selectors++;
}

static void
clear_view(struct cached_view *cached)
{
    if (cached->body != NULL)
        filter_view_fini(&cached->view);
    cached->body = NULL;
}

static void
free_selector(struct broker *b, struct selective *s)
{
    struct selective_totals *totals = &b->selective;
    selective_release(b, s->selector_account, s->selector);
    totals->selectors -= s->has_selector;
    if (totals->selectors > 0 || totals->views == NULL)
        return;
    for (unsigned i = 0; i < CACHED_VIEWS; i++)
        clear_view(&totals->views[i]);
    mem_free(totals->views);
    totals->views = NULL;
}

/* Initializes a view of m. `id` is the id of m, and must stay valid as long as the view. */
static void
view_init(struct filter_view *view, const struct message *m, const struct uuid *id)
{
    struct message_source source = message_source_of_stored(m);
    source.id = id;
    filter_view_init(view, source);
}

/* A message whose evaluation reaches the work limit does not match. It stays in the queue. */
static bool
view_matches(const struct selective *s, struct filter_view *view)
{
    return s->selector != NULL && predicate_matches(s->selector, view) && !view->is_exhausted;
}

/* Evaluates the consumer's selector. The cache lets hundreds of selectors examine a message that
 * is decoded only once. */
static bool
selector_matches(struct broker *b,
                 const struct selective *s,
                 const struct message *m,
                 uint64_t *steps)
{
    if (b->selective.views == NULL)
        b->selective.views = mem_calloc(CACHED_VIEWS, sizeof *b->selective.views);
    /* The odd factor spreads the queues over the cache. */
    uint64_t slot = (m->order + UINT64_C(761) * m->queue->number) % CACHED_VIEWS;
    struct cached_view *cached = &b->selective.views[slot];
    if (cached->body != m->body || cached->deliveries != m->deliveries ||
        uuid_compare(&cached->id, &m->id) != 0) {
        clear_view(cached);
        cached->body = m->body;
        cached->id = m->id;
        cached->deliveries = m->deliveries;
        view_init(&cached->view, m, &cached->id);
    }
    cached->view.steps = 0;
    bool is_match = view_matches(s, &cached->view);
    *steps += cached->view.steps;
    if (cached->view.steps > CACHED_VIEW_STEPS || cached->view.is_exhausted)
        clear_view(cached);
    return is_match;
}

/* --- Exclusions --- */

static uint64_t
hash_exclusion(const struct selective *s, const struct uuid *id)
{
    return map_hash(id->b, UUID_SIZE) + s->consumer->session->number;
}

static bool
is_same_exclusion(const void *key, const struct map_node *node)
{
    const struct exclusion *a = key;
    const struct exclusion *b = CONTAINER_OF(node, struct exclusion, in_exclusions);
    return a->consumer == b->consumer && uuid_compare(&a->id, &b->id) == 0;
}

static bool
is_excluded(const struct selective *s, const struct uuid *id)
{
    if (s->exclusion_count == 0)
        return false;
    const struct exclusion key = {.consumer = s, .id = *id};
    return map_find(&searches_of(s)->exclusions, hash_exclusion(s, id), &key, is_same_exclusion) !=
           NULL;
}

static void
free_exclusion(struct broker *b, struct selective *s, struct list_node *node)
{
    struct exclusion *e = CONTAINER_OF(node, struct exclusion, in_consumer);
    map_remove(&searches_of(s)->exclusions, &e->in_exclusions);
    list_remove(node);
    mem_free(e);
    s->exclusion_count--;
    charge_entry(b, s, UINT64_MAX);
}

/* Frees one of the consumer's oldest exclusions if its message has left the queue, and returns
 * true in that case. Exclusions that are still needed move to the end of the list. */
static bool
free_obsolete_exclusion(struct broker *b, struct selective *s)
{
    const struct queue *q = s->consumer->lq->queue;
    for (unsigned i = 0; i < min_u64(CANDIDATES_MAX, s->exclusion_count); i++) {
        struct list_node *node = list_first(&s->exclusions);
        const struct exclusion *e = CONTAINER_OF(node, struct exclusion, in_consumer);
        if (q->counts.paged == 0 && queue_message(q, &e->id) == NULL) {
            free_exclusion(b, s, node);
            return true;
        }
        list_remove(node);
        list_push_back(&s->exclusions, node);
    }
    return false;
}

void
selective_exclude(struct broker *b, struct consumer *consumer, const struct uuid *id)
{
    selective_begin(consumer);
    struct selective *s = consumer->selective;
    if (is_excluded(s, id))
        return;
    if (!free_obsolete_exclusion(b, s) && s->exclusion_count >= entries_max(b, s)) {
        free_exclusion(b, s, list_first(&s->exclusions));
        s->has_forgotten = true;
    }
    struct exclusion *e = mem_alloc(sizeof *e);
    *e = (struct exclusion){.consumer = s, .id = *id};
    map_insert(&searches_of(s)->exclusions, &e->in_exclusions, hash_exclusion(s, id));
    list_push_back(&s->exclusions, &e->in_consumer);
    s->exclusion_count++;
    charge_entry(b, s, 1);
    /* If the exclusion is being restored after a failover, other consumers may have
     * skipped the message because this consumer owns its group. They may receive it
     * now, so make them examine it again. */
    const struct message *m = queue_message(consumer->lq->queue, id);
    if (m != NULL && m->state == MESSAGE_WAITING)
        waiting_report(&searches_of(s)->changes, m);
}

/* --- Groups --- */

/* A key-mode that somebody has chosen alone determines how keys are delivered. */
static bool
has_group(const struct message *m)
{
    return m->fields.key_size > 0 &&
           (!keys_are_used(m->queue) || m->queue->settings[SETTING_KEY_MODE] == KEY_MODE_AUTO);
}

bool
selective_needs_group(const struct consumer *consumer, const struct message *m)
{
    return (consumer->link_options & LINK_MESSAGE_GROUPS) && has_group(m);
}

static uint64_t
hash_group(const struct message *m)
{
    struct slice key = message_key(m);
    return map_hash(key.data, key.size);
}

static bool
is_any_group(const void *key, const struct map_node *node)
{
    (void)key;
    (void)node;
    return true;
}

static struct group *
find_group(const struct selective *s, const struct message *m)
{
    struct map_node *node = map_find(&searches_of(s)->groups, hash_group(m), NULL, is_any_group);
    return node == NULL ? NULL : CONTAINER_OF(node, struct group, in_groups);
}

/* Returns the group of m if m must wait for another consumer, and otherwise NULL. A message that
 * the group's owner has excluded may go to any consumer. */
static struct group *
blocking_group(const struct selective *s, const struct message *m)
{
    struct group *g = selective_needs_group(s->consumer, m) ? find_group(s, m) : NULL;
    return g == NULL || g->owner == s || is_excluded(g->owner, &m->id) ? NULL : g;
}

static void
release_group(struct broker *b, struct group *g)
{
    struct leader_queue *lq = g->owner->consumer->lq;
    if (g->was_skipped) {
        waiting_report_all(&lq->searches->changes);
        dispatch_soon(b, lq);
    }
    map_remove(&lq->searches->groups, &g->in_groups);
    list_remove(&g->in_owner);
    g->owner->group_count--;
    charge_entry(b, g->owner, UINT64_MAX);
    mem_free(g);
}

void
rules_release_groups(struct broker *b, struct selective *s)
{
    LIST_FOREACH_SAFE (node, &s->groups)
        release_group(b, CONTAINER_OF(node, struct group, in_owner));
}

/* Sets the flag is_in_flight of each group that the consumer owns and of which it has
 * an unacked message. */
static void
mark_in_flight(const struct selective *s, bool is_in_flight)
{
    LIST_FOREACH (node, &s->consumer->session->unacked) {
        const struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        struct group *g = has_group(m) ? find_group(s, m) : NULL;
        if (g != NULL && g->owner == s)
            g->is_in_flight = is_in_flight;
    }
}

/* Releases the consumer's least recently used groups if it has too many. A group with a
 * message in flight is never released, because another consumer could then process the
 * group's next message first. The function visits all unacked messages, but only when
 * it can release at least that many groups, so its amortized cost is constant. */
static void
trim_groups(struct broker *b, struct selective *s)
{
    uint32_t max = entries_max(b, s);
    uint32_t unacked = s->consumer->session->unacked_count;
    if (s->group_count < max + 2 * unacked)
        return;
    mark_in_flight(s, true);
    LIST_FOREACH_SAFE (node, &s->groups) {
        struct group *g = CONTAINER_OF(node, struct group, in_owner);
        if (s->group_count <= max - max / 4 + unacked)
            break;
        if (!g->is_in_flight)
            release_group(b, g);
    }
    mark_in_flight(s, false);
}

static void
add_group(struct broker *b, struct selective *s, const struct message *m)
{
    struct group *g = mem_alloc(sizeof *g);
    *g = (struct group){.owner = s};
    map_insert(&searches_of(s)->groups, &g->in_groups, hash_group(m));
    list_push_back(&s->groups, &g->in_owner);
    s->group_count++;
    charge_entry(b, s, 1);
}

void
rules_claim(struct broker *b, struct selective *s, const struct message *m)
{
    if (!selective_needs_group(s->consumer, m))
        return;
    struct group *g = find_group(s, m);
    if (g == NULL) {
        trim_groups(b, s);
        add_group(b, s, m);
    } else if (g->owner == s) {
        list_remove(&g->in_owner);
        list_push_back(&s->groups, &g->in_owner);
    }
}

void
selective_restore_groups(struct broker *b, struct consumer *consumer)
{
    /* A new leader learns the options of a link only when the link is reattached. Until
     * then, it assumes that the link uses message groups. */
    if (consumer->client != NULL && !(consumer->link_options & LINK_MESSAGE_GROUPS)) {
        selective_end(b, consumer);
        return;
    }
    LIST_FOREACH (node, &consumer->session->unacked) {
        const struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        if (!has_group(m))
            continue;
        selective_begin(consumer);
        if (find_group(consumer->selective, m) == NULL)
            add_group(b, consumer->selective, m);
    }
}

/* --- All rules --- */

bool
rules_accept(struct broker *b, const struct selective *s, const struct message *m, uint64_t *steps)
{
    *steps += s->exclusion_count > 0 ? HASH_STEPS : 0;
    if (is_excluded(s, &m->id) || (s->has_selector && !selector_matches(b, s, m, steps)))
        return false;
    *steps += selective_needs_group(s->consumer, m) ? HASH_STEPS : 0;
    struct group *g = blocking_group(s, m);
    if (g != NULL)
        g->was_skipped = true;
    return g == NULL;
}

bool
rules_would_accept(const struct selective *s, const struct message *m)
{
    struct filter_view view;
    if (is_excluded(s, &m->id) || blocking_group(s, m) != NULL)
        return false;
    view_init(&view, m, &m->id);
    bool is_match = !s->has_selector || view_matches(s, &view);
    filter_view_fini(&view);
    return is_match;
}

struct selective_summary
selective_summary_of(const struct session *x)
{
    const struct selective *s = consumer_of(x) == NULL ? NULL : consumer_of(x)->selective;
    if (s == NULL)
        return (struct selective_summary){.groups = 0};
    return (struct selective_summary){predicate_text(s->selector), s->group_count};
}

void
rules_fini(struct broker *b, struct selective *s)
{
    rules_release_groups(b, s);
    LIST_FOREACH_SAFE (node, &s->exclusions)
        free_exclusion(b, s, node);
    free_selector(b, s);
}
