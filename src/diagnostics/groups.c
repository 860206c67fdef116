/* Counts message groups in a temporary hash map and ranks them by size. */
#include "diagnostics/groups.h"

#include "base/mem.h"
#include "base/text.h"
#include "broker/dead_letters.h"
#include "diagnostics/ranking.h"
#include "diagnostics/walk.h"
#include "queue/message_history.h"

struct counted {
    struct map_node in_map;
    struct group group;
};

/* Returns a group that contains only this dead letter. */
static struct group
group_of_dead(const struct message *m)
{
    struct group g = {.name = msg_history_text(m), .count = 1};
    g.reason = msg_history_dead_reason(m, &g.first_ms);
    g.last_ms = g.first_ms;
    for (uint8_t i = 0; m->history != NULL && i < m->history->count; i++) {
        if (m->history->events[i].kind == MSG_HISTORY_REDRIVEN) {
            g.retried = 1;
            g.retried_ms = m->history->events[i].at_ms;
        }
    }
    return g;
}

static bool
is_same_cb(const void *key, const struct map_node *node)
{
    const struct group *a = key;
    const struct group *b = &CONTAINER_OF(node, struct counted, in_map)->group;
    return a->reason == b->reason && slice_equal(a->name, b->name);
}

static void
merge(struct group *to, const struct group *g)
{
    to->count += g->count;
    to->retried += g->retried;
    if (g->first_ms < to->first_ms)
        to->first_ms = g->first_ms;
    if (g->last_ms > to->last_ms)
        to->last_ms = g->last_ms;
    if (g->retried_ms > to->retried_ms)
        to->retried_ms = g->retried_ms;
}

static void
count_groups(struct walk walk, uint32_t max, struct groups *groups)
{
    struct counted *all = mem_alloc(max * sizeof *all);
    struct ranking ranking = {.max = GROUPS_MAX};
    const struct message *m;
    struct map map;
    map_init(&map);
    for (; groups->scanned < max && (m = walk_next(&walk)) != NULL; groups->scanned++) {
        struct group g = groups->is_of_dead
                             ? group_of_dead(m)
                             : (struct group){.name = message_key(m), .count = 1};
        uint64_t hash = g.name.size == 0 ? 0 : map_hash(g.name.data, g.name.size);
        struct map_node *found = map_find(&map, hash, &g, is_same_cb);
        if (found != NULL) {
            merge(&CONTAINER_OF(found, struct counted, in_map)->group, &g);
        } else {
            all[map.count] = (struct counted){.group = g};
            map_insert(&map, &all[map.count].in_map, hash);
        }
    }
    for (size_t i = 0; i < map.count; i++)
        ranking_offer(&ranking, (struct ranked){.score = all[i].group.count,
                                                .item = &all[i].group});
    groups->count = ranking.count;
    for (uint32_t i = 0; i < ranking.count; i++)
        groups->top[i] = *(const struct group *)ranking.top[i].item;
    map_fini(&map);
    mem_free(all);
}

void
groups_by_key(const struct queue *q, uint32_t max, struct groups *ret_groups)
{
    *ret_groups = (struct groups){.total = q->counts.messages - q->counts.dead};
    count_groups(walk_live(q), max, ret_groups);
}

void
groups_by_reason(const struct state *s,
                 const struct queue *q,
                 uint32_t max,
                 struct groups *ret_groups)
{
    *ret_groups =
        (struct groups){.is_of_dead = true, .total = dead_letters_count(s, q)};
    count_groups(walk_dead_backward(s, q), max, ret_groups);
}

/* Writes the filter that selects exactly this group in `dlq redrive` and `dlq
 * purge`. */
static void
put_filter(struct json_writer *w, const struct group *g)
{
    struct bytes filter = {0};
    if (g->reason == 0)
        return;
    bytes_printf(&filter, "reason=%s,text=", msg_history_dead_reason_name(g->reason));
    bytes_put_slice(&filter, g->name);
    json_put_text(w, "filter", slice_of(filter.data, filter.size));
    bytes_fini(&filter);
}

static void
put_reason(struct json_writer *w, const struct group *g)
{
    json_put_string(w, "reason", msg_history_dead_reason_name(g->reason));
    if (g->name.size > 0)
        json_put_text(w, "text", g->name);
    json_put_u64(w, "first_ms", g->first_ms);
    json_put_u64(w, "last_ms", g->last_ms);
    json_put_u64(w, "retried", g->retried);
    if (g->retried > 0)
        json_put_u64(w, "retried_ms", g->retried_ms);
    put_filter(w, g);
}

void
groups_put(struct json_writer *w, const char *key, const struct groups *groups)
{
    json_object_begin(w, key);
    json_array_begin(w, "top");
    for (const struct group *g = groups->top; g < groups->top + groups->count; g++) {
        json_object_begin(w, NULL);
        if (groups->is_of_dead)
            put_reason(w, g);
        else
            json_put_text(w, "key", utf8_prefix(g->name, LIMIT_KEY_BYTES));
        json_put_u64(w, "count", g->count);
        json_object_end(w);
    }
    json_array_end(w);
    json_put_u64(w, "scanned", groups->scanned);
    json_put_u64(w, "total", groups->total);
    json_object_end(w);
}
