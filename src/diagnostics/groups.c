/* Counts message groups in a temporary hash map and ranks them by size. */
#include "diagnostics/groups.h"

#include "base/mem.h"
#include "base/text/text.h"
#include "diagnostics/ranking.h"
#include "diagnostics/walk.h"

struct counted {
    struct map_node in_map;
    struct group group;
};

static bool
is_same_cb(const void *key, const struct map_node *node)
{
    const struct group *a = key;
    const struct group *b = &CONTAINER_OF(node, struct counted, in_map)->group;
    return slice_equal(a->name, b->name);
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
        struct group g = {.name = message_key(m), .count = 1};
        uint64_t hash = g.name.size == 0 ? 0 : map_hash(g.name.data, g.name.size);
        struct map_node *found = map_find(&map, hash, &g, is_same_cb);
        if (found != NULL) {
            CONTAINER_OF(found, struct counted, in_map)->group.count++;
        } else {
            all[map.count] = (struct counted){.group = g};
            map_insert(&map, &all[map.count].in_map, hash);
        }
    }
    for (size_t i = 0; i < map.count; i++)
        ranking_offer(&ranking,
                      (struct ranked){.score = all[i].group.count, .item = &all[i].group});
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
groups_put(struct json_writer *w, const char *key, const struct groups *groups)
{
    json_object_begin(w, key);
    json_array_begin(w, "top");
    for (const struct group *g = groups->top; g < groups->top + groups->count; g++) {
        json_object_begin(w, NULL);
        json_put_text(w, "key", utf8_prefix(g->name, LIMIT_KEY_BYTES));
        json_put_u64(w, "count", g->count);
        json_object_end(w);
    }
    json_array_end(w);
    json_put_u64(w, "scanned", groups->scanned);
    json_put_u64(w, "total", groups->total);
    json_object_end(w);
}
