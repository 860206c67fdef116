/* Validates, replaces and loads the metadata of queues and topics. */
#include "queue/metadata.h"

#include "base/minmax.h"
#include "base/text/text.h"
#include "queue/message/earlier_ttl.h"
#include "queue/senders.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/bookmark.h"
#include "queue/undo_records.h"

/* Returns the bytes of an entry that do not count towards the size limit. The creator does not
 * count, because the broker must be able to set it even in an imported map that is full. */
static size_t
exempt_bytes(const struct metadata_entry *entry)
{
    if (entry->kind != METADATA_ATTRIBUTE || !slice_equal_text(entry->name, METADATA_ROUTE_CREATOR))
        return 0;
    return METADATA_ENTRY_HEADER_BYTES + entry->name.size +
           min_u64(entry->value.size, METADATA_GRANT_BYTES);
}

bool
metadata_is_valid(struct slice map)
{
    struct reader r = reader_of(map);
    struct metadata_entry previous = {.kind = METADATA_ATTRIBUTE};
    struct metadata_entry entry;
    size_t max_bytes =
        METADATA_BYTES + METADATA_RESERVE_BYTES + METADATA_GRANT_BYTES + METADATA_LEFT_IN_BYTES;
    while (metadata_next(&r, &entry)) {
        if (metadata_compare(&previous, &entry) >= 0 || !utf8_is_valid(entry.name) ||
            !utf8_is_valid(entry.value))
            return false;
        previous = entry;
        max_bytes += exempt_bytes(&entry);
    }
    return reader_done(&r) && map.size <= max_bytes + bookmarks_entry_bytes(map);
}

void
metadata_edit(struct bytes *map, const struct metadata_entry *entry, bool is_removal)
{
    struct reader r = reader_of(slice_of(map->data, map->size));
    struct bytes result = {0};
    struct metadata_entry old;
    bool is_pending = !is_removal;
    while (metadata_next(&r, &old)) {
        int order = metadata_compare(entry, &old);
        if (is_pending && order <= 0) {
            metadata_put(&result, entry);
            is_pending = false;
        }
        if (order != 0)
            metadata_put(&result, &old);
    }
    if (is_pending)
        metadata_put(&result, entry);
    bytes_fini(map);
    *map = result;
}

/* Returns the start of a map, up to its first tag. */
static struct slice
attributes_of(struct slice map)
{
    struct reader r = reader_of(map);
    struct metadata_entry entry;
    size_t size = 0;
    while (metadata_next(&r, &entry) && entry.kind == METADATA_ATTRIBUTE)
        size = map.size - reader_left(&r);
    return slice_of(map.data, size);
}

uint64_t
metadata_number(struct slice map, const char *name)
{
    struct slice text = metadata_attribute(map, name);
    uint64_t value = 0;
    for (size_t i = 0; i < text.size; i++)
        value = 10 * value + (text.data[i] & 15u);
    return value;
}

bool
metadata_is_transient(struct slice map, struct slice stored_name)
{
    uint64_t expires_ms = metadata_number(map, METADATA_EXPIRES_MS);
    return name_purpose(stored_name) == PURPOSE_SUBSCRIBER ||
           metadata_has(map, METADATA_CONNECTION) || metadata_has(map, METADATA_AUTO_DELETE) ||
           (expires_ms > 0 && expires_ms <= TRANSIENT_EXPIRES_MAX_MS);
}

struct blob *
metadata_swap(struct state *s, struct queue *q, struct blob *map)
{
    struct blob *old = q->metadata;
    uint64_t growth = (uint64_t)metadata_slice(map).size - metadata_slice(old).size;
    q->metadata = map;
    senders_update(s, q);
    if (q->topic != NULL)
        topic_load_routing(q);
    q->is_transient = metadata_is_transient(metadata_slice(map), slice_from_text(q->name));
    q->stops_ttl = metadata_has(metadata_slice(map), METADATA_STOPS_TTL);
    q->earlier_ttl_until_ms = earlier_ttl_until_ms(metadata_slice(map));
    s->metadata_bytes += growth;
    if (growth != 0)
        account_add(&s->accounts, q->tenant->account, ACCOUNT_METADATA, growth);
    return old;
}

void
metadata_set(struct state *s, struct queue *q, struct slice map, uint64_t now_ms)
{
    uint64_t old_changed_ms = q->changed_ms;
    if (!slice_equal(attributes_of(map), attributes_of(metadata_slice(q->metadata))))
        q->changed_ms = now_ms;
    struct blob *old = metadata_swap(s, q, map.size == 0 ? NULL : blob_copy(map));
    struct undo_record *undo = undo_log_add(s, UNDO_METADATA);
    if (undo == NULL) {
        blob_put(old);
        return;
    }
    undo->metadata.queue = q;
    undo->metadata.old = old;
    undo->metadata.old_changed_ms = old_changed_ms;
}

enum status
snapshot_metadata_get(struct state *s, struct queue *q, struct reader *r)
{
    struct slice map = read_slice(r, reader_left(r));
    if (q == NULL || q->metadata != NULL || map.size == 0 || !metadata_is_valid(map))
        return ST_CORRUPT;
    blob_put(metadata_swap(s, q, blob_copy(map)));
    return ST_OK;
}
