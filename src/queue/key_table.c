/* Builds and searches key tables.
 *
 * The rows are sorted by hash and then by message number, so a binary search finds a key's first
 * row after the segment's front. Each row names the row with the lowest order number among itself
 * and the key's following rows. A lookup visits more rows only if that message was paged in ahead
 * of the front. */
#include "queue/key_table.h"

#include "queue/snapshot/digest.h"
#include "queue/work_steps.h"

#include <stdlib.h>

struct row {
    uint8_t hash[8];
    uint8_t order[8];
    uint8_t number[4];
    uint8_t lowest[4];
};

uint64_t
key_table_hash(struct slice key)
{
    return digest_mix_bytes(DIGEST_SEED, key);
}

static int
compare_with(const struct row *row, uint64_t hash, uint32_t number)
{
    if (get_u64(row->hash) != hash)
        return get_u64(row->hash) < hash ? -1 : 1;
    return (get_u32(row->number) > number) - (get_u32(row->number) < number);
}

static int
compare_rows(const void *a, const void *b)
{
    const struct row *other = b;
    return compare_with(a, get_u64(other->hash), get_u32(other->number));
}

/* Computes the field `lowest` of row i. The following rows must already have theirs. */
static uint32_t
lowest_from(const struct row *rows, size_t count, size_t i)
{
    if (i + 1 == count || get_u64(rows[i].hash) != get_u64(rows[i + 1].hash))
        return (uint32_t)i;
    uint32_t later = get_u32(rows[i + 1].lowest);
    return get_u64(rows[later].order) < get_u64(rows[i].order) ? later : (uint32_t)i;
}

void
key_table_put_row(struct bytes *rows, const struct message *m, uint32_t number)
{
    struct row row = {.lowest = {0}};
    if (m->fields.key_size == 0)
        return;
    put_u64(row.hash, key_table_hash(message_key(m)));
    put_u64(row.order, m->order);
    put_u32(row.number, number);
    bytes_put(rows, &row, sizeof row);
}

struct blob *
key_table_merge(const struct blob *table, struct bytes *rows)
{
    const struct row *old = table == NULL ? NULL : (const void *)table->data;
    struct row *added = (void *)rows->data;
    size_t old_left = table == NULL ? 0 : table->size / sizeof *old;
    size_t added_left = rows->size / sizeof *added;
    size_t count = old_left + added_left;
    struct blob *merged = blob_new(count * sizeof *old);
    struct row *all = (void *)merged->data;
    if (added_left > 0)
        qsort(added, added_left, sizeof *added, compare_rows);
    for (size_t i = count; i-- > 0;) {
        bool is_old = old_left > 0 && (added_left == 0 || compare_rows(&old[old_left - 1],
                                                                       &added[added_left - 1]) > 0);
        all[i] = is_old ? old[--old_left] : added[--added_left];
        put_u32(all[i].lowest, lowest_from(all, count, i));
    }
    return merged;
}

bool
key_table_has_earlier(const struct backlog_segment *g,
                      uint64_t hash,
                      uint64_t order,
                      uint64_t *steps)
{
    const struct row *rows = (const void *)g->key_table->data;
    size_t count = g->key_table->size / sizeof *rows;
    size_t i = 0;
    *steps += 4 * WORK_VISIT_STEPS;
    for (size_t end = count; i < end;) {
        size_t middle = (i + end) / 2;
        if (compare_with(&rows[middle], hash, g->front.number) < 0)
            i = middle + 1;
        else
            end = middle;
    }
    for (; i < count && get_u64(rows[i].hash) == hash; i++, ++*steps) {
        const struct row *lowest = &rows[get_u32(rows[i].lowest)];
        if (get_u64(lowest->order) >= order)
            return false;
        if (backlog_has_message(g, get_u32(lowest->number)) ||
            (get_u64(rows[i].order) < order && backlog_has_message(g, get_u32(rows[i].number))))
            return true;
    }
    return false;
}

bool
key_table_is_valid(struct slice table, uint32_t message_count)
{
    const struct row *rows = (const void *)table.data;
    size_t count = table.size / sizeof *rows;
    for (size_t i = count; i-- > 0;)
        if (get_u32(rows[i].number) >= message_count ||
            get_u32(rows[i].lowest) != lowest_from(rows, count, i) ||
            (i > 0 && compare_rows(&rows[i - 1], &rows[i]) >= 0))
            return false;
    return table.size % sizeof *rows == 0 && count <= message_count;
}
