/* Encodes bookmarks as text of a fixed size, oldest first, because metadata must be UTF-8. */
#include "queue/topic/bookmark.h"

#include "queue/import.h"
#include "queue/metadata.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ATTRIBUTE          "bookmarks"
#define RESTORED_ATTRIBUTE "restoredCopy"
#define DIGITS             16

/* A bookmark consists of these hexadecimal numbers, followed by one of the two marks. */
enum field { FIELD_KEY, FIELD_SEQUENCE, FIELD_NUMBERING, FIELD_SOURCE, FIELD_MISSED, FIELDS };
#define MARK_IMPORTED  'I'
#define MARK_DELETED   'D'
#define BOOKMARK_BYTES ((size_t)FIELDS * DIGITS + 1)

_Static_assert(BOOKMARK_BYTES *BOOKMARKS_MAX <= METADATA_BYTES,
               "the bookmarks must fit in an attribute");
_Static_assert(BOOKMARK_COST_BYTES ==
                   METADATA_ENTRY_HEADER_BYTES + sizeof ATTRIBUTE - 1 + BOOKMARK_BYTES,
               "the cost must include the entry");

/* Returns the encoded bookmarks. An imported map is untrusted, so this ignores a value that would
 * not remain valid when it is edited. */
static struct slice
bookmarks_of(struct slice map)
{
    struct slice all = metadata_attribute(map, ATTRIBUTE);
    bool is_valid = all.size % BOOKMARK_BYTES == 0 && all.size <= BOOKMARKS_MAX * BOOKMARK_BYTES;
    for (size_t at = 0; is_valid && at < all.size; at += BOOKMARK_BYTES)
        is_valid = all.data[at] < 0x80;
    return is_valid ? all : slice_of(NULL, 0);
}

static uint64_t
get_field(const uint8_t *encoded, enum field field)
{
    char digits[DIGITS + 1] = "";
    memcpy(digits, encoded + (size_t)field * DIGITS, DIGITS);
    return strtoull(digits, NULL, 16);
}

uint64_t
bookmark_key(struct slice topic, uint64_t origin_ms)
{
    return digest_mix_bytes(DIGEST_SEED + origin_ms, topic);
}

uint64_t
bookmark_numbering(uint64_t created_ms, struct slice map, const struct uuid *subscription)
{
    /* An import copies the attribute too, but gives the topic another creation time. */
    struct slice restored = metadata_attribute(map, RESTORED_ATTRIBUTE);
    if (restored.size == DIGITS && get_field(restored.data, 0) == created_ms)
        return 0;
    return digest_mix_id(digest_mix(DIGEST_SEED, created_ms), subscription);
}

uint64_t
bookmark_source(const struct queue *topic, const struct uuid *subscription)
{
    const struct queue_task *task = import_task_of(topic);
    if (task == NULL)
        return 0;
    return digest_mix_id(digest_mix(task->cursor.sequence, task->import.last_ms), subscription);
}

void
bookmark_renumber(struct state *s, struct queue *topic)
{
    char digits[DIGITS + 1];
    struct bytes map = {0};
    (void)snprintf(digits, sizeof digits, "%0*" PRIx64, DIGITS, topic->created_ms);
    struct metadata_entry entry = {METADATA_ATTRIBUTE, slice_from_text(RESTORED_ATTRIBUTE),
                                   slice_from_text(digits)};
    bytes_put_slice(&map, metadata_slice(topic->metadata));
    metadata_edit(&map, &entry, false);
    /* A topic does not use METADATA_GRANT_BYTES, so only a crafted map lacks the space. */
    if (metadata_is_valid(slice_of(map.data, map.size)))
        metadata_set(s, topic, slice_of(map.data, map.size), topic->changed_ms);
    bytes_fini(&map);
}

bool
bookmark_find(const struct queue *q, uint64_t key, struct bookmark *ret_bookmark)
{
    struct slice all = bookmarks_of(metadata_slice(q->metadata));
    for (size_t at = 0; at < all.size; at += BOOKMARK_BYTES) {
        const uint8_t *encoded = all.data + at;
        if (get_field(encoded, FIELD_KEY) != key)
            continue;
        *ret_bookmark = (struct bookmark){
            .key = key,
            .sequence = get_field(encoded, FIELD_SEQUENCE),
            .is_imported = encoded[BOOKMARK_BYTES - 1] == MARK_IMPORTED,
            .numbering = get_field(encoded, FIELD_NUMBERING),
            .source = get_field(encoded, FIELD_SOURCE),
            .missed = get_field(encoded, FIELD_MISSED),
        };
        return true;
    }
    return false;
}

bool
bookmarks_await_topic(const struct queue *q)
{
    struct slice all = bookmarks_of(metadata_slice(q->metadata));
    return all.size > 0 && memchr(all.data, MARK_IMPORTED, all.size) != NULL;
}

static void
put_bookmark(struct bytes *out, const struct bookmark *bookmark)
{
    const uint64_t fields[FIELDS] = {bookmark->key, bookmark->sequence, bookmark->numbering,
                                     bookmark->source, bookmark->missed};
    for (enum field field = 0; field < FIELDS; field++)
        bytes_printf(out, "%0*" PRIx64, DIGITS, fields[field]);
    bytes_put_u8(out, bookmark->is_imported ? MARK_IMPORTED : MARK_DELETED);
}

void
bookmark_edit(const struct queue *q, const struct bookmark *bookmark, struct bytes *ret_map)
{
    struct slice old = bookmarks_of(metadata_slice(q->metadata));
    size_t max = bookmark->is_imported ? BOOKMARKS_MAX : BOOKMARKS_DELETED_MAX;
    struct bytes all = {0};
    for (size_t at = 0; at < old.size; at += BOOKMARK_BYTES)
        if (get_field(old.data + at, FIELD_KEY) != bookmark->key)
            bytes_put(&all, old.data + at, BOOKMARK_BYTES);
    if (bookmark->sequence != 0)
        put_bookmark(&all, bookmark);
    struct metadata_entry entry = {METADATA_ATTRIBUTE, slice_from_text(ATTRIBUTE),
                                   slice_of(all.data, all.size)};
    if (all.size > old.size && all.size > max * BOOKMARK_BYTES)
        entry.value = slice_of(all.data + BOOKMARK_BYTES, old.size);
    bytes_put_slice(ret_map, metadata_slice(q->metadata));
    metadata_edit(ret_map, &entry, all.size == 0);
    bytes_fini(&all);
}

size_t
bookmarks_entry_bytes(struct slice map)
{
    size_t size = bookmarks_of(map).size;
    return size == 0 ? 0 : METADATA_ENTRY_HEADER_BYTES + strlen(ATTRIBUTE) + size;
}

bool
bookmark_is_needed(const struct subscription *sub)
{
    /* A backup contains only archived messages, so no others can be repeated. */
    return sub->queue != NULL && sub->topic->topic->end.position > 0;
}

void
bookmark_leave(struct state *s, const struct subscription *sub)
{
    const struct queue *topic = sub->topic;
    if (!bookmark_is_needed(sub))
        return;
    struct bookmark bookmark = {
        .key = bookmark_key(slice_from_text(topic->name), import_origin_ms(topic)),
        .sequence = topic->topic->end.sequence - subscription_lag(sub),
        .numbering =
            bookmark_numbering(topic->created_ms, metadata_slice(topic->metadata), &sub->fields.id),
        .source = bookmark_source(topic, &sub->fields.id),
        .missed = sub->fields.position.missed,
    };
    struct bytes map = {0};
    bookmark_edit(sub->queue, &bookmark, &map);
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, sub->queue);
    metadata_set(s, sub->queue, slice_of(map.data, map.size), sub->queue->changed_ms);
    bytes_fini(&map);
}
