/* Applies lists of changes to the metadata of queues and topics, and logs the results. */
#include "broker/operator/metadata.h"

#include "base/text/text.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/access_policy.h"
#include "broker/tenant/change_rate.h"
#include "queue/metadata.h"
#include "queue/topic/bookmark.h"
#include "queue/topic/subscription.h"
#include "rpc/declaration.h"

static struct slice
contents(const struct bytes *buffer)
{
    return slice_of(buffer->data, buffer->size);
}

static enum failure
edit_policy(struct bytes *map, struct slice sid, struct slice statement)
{
    struct bytes policy = {0};
    enum failure code =
        policy_edit(metadata_attribute(contents(map), METADATA_POLICY), sid, statement, &policy);
    struct metadata_entry entry = {METADATA_ATTRIBUTE, slice_from_text(METADATA_POLICY),
                                   contents(&policy)};
    if (code == FAILURE_NONE)
        metadata_edit(map, &entry, policy.size == 0);
    bytes_fini(&policy);
    return code;
}

static enum failure
apply_change(struct bytes *map, enum metadata_change change, const struct metadata_entry *entry)
{
    struct slice value;
    if (!utf8_is_valid(entry->name) || !utf8_is_valid(entry->value))
        return FAILURE_ARGUMENT;
    if (entry->kind == METADATA_TAG && !metadata_is_tag(entry->name, entry->value))
        return FAILURE_TAG;
    if (change == METADATA_ADD_STATEMENT)
        return edit_policy(map, entry->name, entry->value);
    if (change == METADATA_REMOVE_STATEMENT)
        return edit_policy(map, entry->name, slice_of(NULL, 0));
    if (change != METADATA_DEFAULT ||
        !metadata_find(contents(map), entry->kind, entry->name, &value))
        metadata_edit(map, entry, change == METADATA_REMOVE);
    return FAILURE_NONE;
}

static unsigned
count_tags(struct slice map)
{
    struct reader r = reader_of(map);
    struct metadata_entry entry;
    unsigned count = 0;
    while (metadata_next(&r, &entry))
        count += entry.kind == METADATA_TAG;
    return count;
}

/* Checks that the owner of q, or the creator of a new queue, may store more_bytes more. */
static enum failure
admit(const struct broker *b, const struct queue *q, uint64_t more_bytes)
{
    struct tenant *owner = q != NULL ? q->tenant : quota_tenant_of_actor(b);
    return b->is_full ? FAILURE_NO_DISK_SPACE
                      : memory_admit_objects(b, owner, ACCOUNT_METADATA, more_bytes);
}

static enum failure
apply_changes(struct slice old, struct slice changes, struct bytes *ret_map)
{
    struct reader r = reader_of(changes);
    struct metadata_entry entry;
    enum metadata_change change;
    bytes_put_slice(ret_map, old);
    for (unsigned count = 0; metadata_next_change(&r, &change, &entry); count++) {
        enum failure code =
            count < METADATA_CHANGES ? apply_change(ret_map, change, &entry) : FAILURE_TAGS;
        if (code != FAILURE_NONE)
            return code;
        if (ret_map->size > METADATA_BYTES + bookmarks_entry_bytes(old))
            return FAILURE_METADATA_SIZE;
    }
    if (!reader_done(&r))
        return FAILURE_ARGUMENT;
    return count_tags(contents(ret_map)) > METADATA_TAGS ? FAILURE_TAGS : FAILURE_NONE;
}

enum failure
broker_metadata_check(struct slice map, struct slice changes)
{
    struct bytes result = {0};
    enum failure code = apply_changes(map, changes, &result);
    bytes_fini(&result);
    return code;
}

enum failure
broker_metadata_prepare(const struct broker *b,
                        const struct queue *q,
                        struct slice changes,
                        struct bytes *ret_map)
{
    struct slice old = metadata_slice(q == NULL ? NULL : q->metadata);
    enum failure code = apply_changes(old, changes, ret_map);
    if (code != FAILURE_NONE || slice_equal(contents(ret_map), old))
        return code;
    code = ret_map->size > old.size ? admit(b, q, ret_map->size - old.size) : 0;
    return code != FAILURE_NONE ? code : change_rate_admit(b, q, ret_map->size);
}

enum failure
broker_metadata_edit(struct slice changes, struct bytes *map)
{
    struct bytes old = *map;
    *map = (struct bytes){0};
    enum failure code = apply_changes(contents(&old), changes, map);
    bytes_fini(&old);
    return code;
}

enum failure
broker_metadata_admit_declared(const struct broker *b, uint64_t size_bytes)
{
    return admit(b, NULL, size_bytes);
}

uint64_t
broker_metadata_store(struct broker *b, const struct queue *q, struct slice map)
{
    static const char *const kept[] = {METADATA_ROUTE_CREATOR, METADATA_LEFT_IN};
    struct bytes result = {0};
    bytes_put_slice(&result, map);
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++) {
        struct metadata_entry entry = {METADATA_ATTRIBUTE, .name = slice_from_text(kept[i])};
        if (metadata_find(metadata_slice(q->metadata), entry.kind, entry.name, &entry.value))
            metadata_edit(&result, &entry, false);
    }
    uint64_t batch = change_metadata(b, q, contents(&result));
    bytes_fini(&result);
    return batch;
}

static bool
names_tag(struct slice changes, struct slice name)
{
    struct reader r = reader_of(changes);
    struct metadata_entry entry;
    enum metadata_change change;
    while (metadata_next_change(&r, &change, &entry))
        if (entry.kind == METADATA_TAG && slice_equal(entry.name, name))
            return true;
    return false;
}

bool
broker_metadata_differs(const struct queue *q,
                        struct slice changes,
                        struct metadata_entry *ret_entry)
{
    struct slice map = metadata_slice(q->metadata);
    struct reader r = reader_of(changes);
    enum metadata_change change;
    bool has_tags = false;
    while (metadata_next_change(&r, &change, ret_entry)) {
        struct slice value;
        bool exists = declaration_find(map, ret_entry->kind, ret_entry->name, &value);
        bool is_equal = exists && slice_equal(value, ret_entry->value);
        if (exists && ret_entry->kind == METADATA_ATTRIBUTE &&
            slice_equal_text(ret_entry->name, QUEUE_TYPE_ARGUMENT) &&
            slice_equal_text(value, QUEUE_TYPE_ANY))
            continue;
        if ((change == METADATA_SET && !is_equal) ||
            (change == METADATA_RESET && exists && !is_equal) ||
            (change == METADATA_REMOVE && exists))
            return true;
        has_tags |= ret_entry->kind == METADATA_TAG;
    }
    r = reader_of(map);
    while (has_tags && q->topic == NULL && metadata_next(&r, ret_entry))
        if (ret_entry->kind == METADATA_TAG && !names_tag(changes, ret_entry->name))
            return true;
    return false;
}

bool
broker_dedicated_dlq_allows(const char *dlq, struct slice source)
{
    const struct slice name = slice_from_text(dlq);
    return name.size > source.size && slice_equal(slice_of(dlq, source.size), source) &&
           slice_equal_text(slice_after(name, source.size), SUBSCRIPTION_DLQ_SUFFIX);
}

bool
broker_allows_dead_letters(const struct queue *target, struct slice source)
{
    if (queue_of_dlq(target->state, target) != NULL &&
        !broker_dedicated_dlq_allows(target->name, source))
        return false;
    return policy_allows_source(
        metadata_attribute(metadata_slice(target->metadata), METADATA_REDRIVE_ALLOW), source);
}
