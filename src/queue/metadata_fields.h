/* Defines the encoding of metadata, which is a small map of text entries that each queue and
 * topic has (decision "metadata"). The entries are tags, and the attributes of SQS and SNS that are
 * not queue settings, such as Policy.
 *
 * An encoded map is a sequence of entries, sorted by kind and then by name, without duplicates:
 *
 *   size
 *   1    enum metadata_kind
 *   4    size of the name, from 1 to METADATA_NAME_BYTES
 *   ...  name, in UTF-8
 *   4    size of the value
 *   ...  value, in UTF-8
 *
 * An encoded list of changes is a sequence of entries in any order, each preceded by one byte
 * with its enum metadata_change. broker/operator/metadata.h applies such a list to a map.
 *
 * This header contains only plain data and inline functions, so src/rpc and the protocols may
 * include it. Any thread may call the functions. */
#ifndef HF_QUEUE_METADATA_FIELDS_H
#define HF_QUEUE_METADATA_FIELDS_H

#include "base/blob.h"
#include "base/reserved_name.h"

#define METADATA_BYTES            (96u << 10) /* The maximum size of an encoded map. */
/* The broker may exceed METADATA_BYTES by this much for the attributes of policies and imports. */
#define METADATA_RESERVE_BYTES    4096
#define METADATA_NAME_BYTES       512
#define METADATA_TAGS             50  /* The maximum number of tags in a map. */
#define METADATA_CHANGES          256 /* The maximum number of changes in a list. */
/* The maximum lengths of a tag's name and value, in Unicode characters. */
#define METADATA_TAG_NAME_LENGTH  128
#define METADATA_TAG_VALUE_LENGTH 256

/* The names of the attributes that the broker reads. */
#define METADATA_POLICY           "Policy"
#define METADATA_ARCHIVE_POLICY   "ArchivePolicy"
#define METADATA_REDRIVE_ALLOW    "RedriveAllowPolicy"
#define METADATA_THROUGHPUT_LIMIT "FifoThroughputLimit"
/* The value of FifoThroughputLimit that requires the setting dedup-scope=key. */
#define METADATA_PER_GROUP        "perMessageGroupId"
/* Marks a topic that was created through SNS. An API request cannot reach such a topic by its name
 * without TOPIC_NAME_PREFIX, because SQS must report that no queue has that name. */
#define METADATA_CREATED_BY       "createdBy"
/* A topic that an AMQP link has created on first use has this attribute. Only such a topic is
 * deleted after delete-unused-secs. */
#define METADATA_AUTO_CREATED     "autoCreated"
/* Marks a queue whose creator expects it to delete rejected messages. See queue_dead_route(). */
#define METADATA_DROPS_REJECTED   "dropsRejected"
/* The creator (broker/lifecycle/grants.h) of a dead-letter target or an alternate exchange. Only the
 * broker sets it, and it may exceed METADATA_BYTES by METADATA_GRANT_BYTES to do so. */
#define METADATA_ROUTE_CREATOR    "routeCreator"
#define METADATA_GRANT_BYTES      256
/* Lists the queues where a queue has left dead letters (broker/operator/dead_letter_notes.h). Only the
 * broker sets it, and it may exceed METADATA_BYTES by METADATA_LEFT_IN_BYTES to do so. */
#define METADATA_LEFT_IN          "deadLettersLeftIn"
#define METADATA_LEFT_IN_BYTES    1024

/* Exists if the queue has lost its dead-letter exchange together with an access key. The times to live
 * of its messages then do not run, because they were meant to forward the messages. */
#define METADATA_STOPS_TTL         "timeToLiveStopped"
/* The times to live of a queue's older messages (queue/message/earlier_ttl.h). */
#define METADATA_EARLIER_TTL       "earlierTimesToLive"
/* Marks a topic that has lost a subscription or its alternate together with an access key. No dead
 * letter whose route passes it is deleted for the lack of a destination. */
#define METADATA_HAS_REVOKED_ROUTE "hasRevokedRoute"
/* The time of a queue's restore or move. The same applies to the messages that came with it, because
 * their destination may arrive later. */
#define METADATA_IMPORTED_MS       "importedMs"

/* The attributes of a declaration (rpc/declaration.h). A flag is "true" or absent. */
#define METADATA_IS_DECLARED   "isDeclared"
#define METADATA_ORIGINAL_NAME "originalName" /* Absent if the stored name contains it. */
#define METADATA_DURABLE       "durable"
#define METADATA_EXCLUSIVE     "exclusive"
/* The attributes that limit a lifetime (broker/lifecycle/temporary.h). Numbers are decimal. */
#define METADATA_AUTO_DELETE   "auto_delete"
#define METADATA_HAD_CONSUMER  "hadConsumer"
#define METADATA_EXPIRES_MS    "expiresMs"
#define METADATA_CONNECTION    "connection"     /* The id of the owning connection. */
#define METADATA_LINK_LIFETIME "lifetimePolicy" /* An enum node_lifetime. */

/* If a policy overrides an argument, its attribute has the value that takes effect. The
 * attribute with this prefix and the same name then has the value that clients must repeat. It is
 * empty if their declaration lacks the argument, and is otherwise "=" and the declared value. */
#define METADATA_DECLARED_PREFIX "declared:"

/* The policies from which the overrides come (broker/lifecycle/policies.h). */
#define METADATA_POLICY_NAME          "policyName"
#define METADATA_OPERATOR_POLICY_NAME "operatorPolicyName"
/* A sentence that says why a policy, which may match, does not apply. */
#define METADATA_SKIPPED_POLICY       "skippedPolicy"
/* Marks a restored or moved object whose policy has no counterpart in this cluster yet. */
#define METADATA_KEEPS_POLICY         "keepsPolicy"
/* Marks a queue that `definitions apply` has created, until a run has stored the file's policies.
 * See deletion_awaits_policies(). */
#define METADATA_AWAITS_POLICIES      "awaitsPolicies"
/* Marks a declared queue to which an operator has given on-overflow=reject-publish. */
#define METADATA_KEEPS_REJECTING      "keepsRejecting"
/* The time of a queue's last drop, a space, and the policy that had caused it, if there was one. */
#define METADATA_DROPPED_BY           "droppedBy"
/* Marks a copy from a restore under another name, which no policy matches. */
#define METADATA_IS_COPY              "isCopy"

enum metadata_kind {
    METADATA_ATTRIBUTE,
    METADATA_TAG,
};

enum metadata_change {
    METADATA_SET,
    METADATA_REMOVE, /* Removes the entry if it exists. The value is ignored. */
    /* Sets the entry only if it is missing. If a create request finds that the queue already
     * exists, a different value of this entry is not a conflict. */
    METADATA_DEFAULT,
    /* Sets the entry to a value that means the same as a missing entry. If a create request finds
     * that the queue already exists, it is not a conflict if that queue lacks the entry. */
    METADATA_RESET,
    /* Appends a statement to the attribute Policy, which must exist. The name is the
     * statement's Sid, and the value is the statement as a JSON object. */
    METADATA_ADD_STATEMENT,
    /* Removes the statement whose Sid is the name from the attribute Policy. Removing the last
     * statement removes the attribute. */
    METADATA_REMOVE_STATEMENT,
};

/* One entry. The slices borrow from the encoded map or list of changes. */
struct metadata_entry {
    enum metadata_kind kind;
    struct slice name;
    struct slice value;
};

/* Returns the bytes of an encoded map, borrowed from `map`. NULL is the empty map. */
static inline struct slice
metadata_slice(const struct blob *map)
{
    return map == NULL ? slice_of(NULL, 0) : blob_slice(map);
}

/* Appends an encoded entry. */
static inline void
metadata_put(struct bytes *out, const struct metadata_entry *entry)
{
    bytes_put_u8(out, (uint8_t)entry->kind);
    bytes_put_block(out, entry->name);
    bytes_put_block(out, entry->value);
}

/* Appends a change to an encoded list of changes. */
static inline void
metadata_put_change(struct bytes *changes,
                    enum metadata_change change,
                    enum metadata_kind kind,
                    struct slice name,
                    struct slice value)
{
    bytes_put_u8(changes, (uint8_t)change);
    metadata_put(changes, &(struct metadata_entry){kind, name, value});
}

/* Decodes the next entry of a map. Returns false at the end of the map. Also returns false, and
 * sets r->bad, if the entry is malformed. */
static inline bool
metadata_next(struct reader *r, struct metadata_entry *ret_entry)
{
    if (r->bad || reader_left(r) == 0)
        return false;
    uint8_t kind = read_u8(r);
    ret_entry->kind = kind == METADATA_TAG ? METADATA_TAG : METADATA_ATTRIBUTE;
    ret_entry->name = read_block(r, METADATA_NAME_BYTES);
    ret_entry->value = read_block(r, METADATA_BYTES);
    r->bad |= kind > METADATA_TAG || ret_entry->name.size == 0;
    return !r->bad;
}

/* Works like metadata_next() for a list of changes. */
static inline bool
metadata_next_change(struct reader *r,
                     enum metadata_change *ret_change,
                     struct metadata_entry *ret_entry)
{
    if (r->bad || reader_left(r) == 0)
        return false;
    uint8_t change = read_u8(r);
    r->bad |= change > METADATA_REMOVE_STATEMENT || !metadata_next(r, ret_entry);
    *ret_change = r->bad ? METADATA_SET : (enum metadata_change)change;
    return !r->bad;
}

/* Looks up an entry of an encoded map, and stores its value, borrowed from the map, in
 * *ret_value. If there is no such entry, returns false and stores an empty slice. */
static inline bool
metadata_find(struct slice map, enum metadata_kind kind, struct slice name, struct slice *ret_value)
{
    struct reader r = reader_of(map);
    struct metadata_entry entry;
    while (metadata_next(&r, &entry)) {
        if (entry.kind == kind && slice_equal(entry.name, name)) {
            *ret_value = entry.value;
            return true;
        }
    }
    *ret_value = slice_of(NULL, 0);
    return false;
}

/* Returns the value of an attribute, borrowed from the map. It is empty if the map does not
 * have the attribute. */
static inline struct slice
metadata_attribute(struct slice map, const char *name)
{
    struct slice value;
    (void)metadata_find(map, METADATA_ATTRIBUTE, slice_from_text(name), &value);
    return value;
}

/* Returns true if the map has the attribute with a value that is not empty. */
static inline bool
metadata_has(struct slice map, const char *name)
{
    return metadata_attribute(map, name).size > 0;
}

/* Returns the name that a queue or topic has in its virtual host, borrowed from an argument. */
static inline struct slice
metadata_original_name(struct slice map, struct slice stored_name)
{
    struct slice name = metadata_attribute(map, METADATA_ORIGINAL_NAME);
    return name.size > 0 ? name : virtual_host_split(stored_name).name;
}

/* Returns true if valid UTF-8 text has at most max_length characters and no control character. */
static inline bool
metadata_is_tag_text(struct slice text, size_t max_length)
{
    size_t length = 0;
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] < ' ' || text.data[i] == 0x7f)
            return false;
        length += (text.data[i] & 0xc0) != 0x80;
    }
    return length <= max_length;
}

/* Returns true if a tag may have this name and value, which must be valid UTF-8. */
static inline bool
metadata_is_tag(struct slice name, struct slice value)
{
    return name.size > 0 && metadata_is_tag_text(name, METADATA_TAG_NAME_LENGTH) &&
           metadata_is_tag_text(value, METADATA_TAG_VALUE_LENGTH);
}

/* Compares two entries in the order of a map, with a result like that of memcmp(). */
static inline int
metadata_compare(const struct metadata_entry *a, const struct metadata_entry *b)
{
    return a->kind != b->kind ? (int)a->kind - (int)b->kind : slice_compare(a->name, b->name);
}

#endif
