/* Stores bookmarks. A bookmark records how far a queue has read a topic that no longer exists, so
 * that a restore of the topic does not repeat messages (decision "imports").
 *
 * Deleting a topic leaves a bookmark in each subscribed queue. So does importing a queue whose topic
 * is missing. Importing the topic removes it (broker/operator/import_position.h).
 *
 * The bookmarks are one hidden attribute in the queue's metadata, which replicates, charges and
 * exports them. They have a size limit of their own, at which a new one replaces the oldest. Core
 * thread only. */
#ifndef HF_QUEUE_BOOKMARK_H
#define HF_QUEUE_BOOKMARK_H

#include "queue/topic/subscription.h"

#define BOOKMARKS_MAX         1024
/* A deletion cannot be rejected and any tenant can repeat it, so it adds fewer than an import. */
#define BOOKMARKS_DELETED_MAX 32
/* The most by which one bookmark enlarges a metadata map. */
#define BOOKMARK_COST_BYTES   99

struct bookmark {
    uint64_t key;      /* From bookmark_key(). */
    uint64_t sequence; /* The sequence number of the queue's next message. */
    /* True if the import of the queue has left the bookmark. `numbering` and `missed` are then 0. */
    bool is_imported;
    uint64_t numbering; /* The bookmark_numbering() of the deleted topic. */
    /* Its bookmark_source(), or the import_topic_hash() in the backup of the imported queue. */
    uint64_t source;
    uint64_t missed; /* The subscription's count of missed messages. */
};

/* Returns the key for a topic with this stored name and origin (struct import_topic). */
uint64_t bookmark_key(struct slice topic, uint64_t origin_ms);

/* Returns a hash that identifies a subscription to one copy of a topic. Restored copies give
 * different messages the same sequence numbers. `map` is the topic's metadata. Returns 0 if the copy
 * came from the restore of a cluster, because all restores of one backup have the same state. */
uint64_t bookmark_numbering(uint64_t created_ms, struct slice map, const struct uuid *subscription);

/* Returns a hash of a subscription and the stream from which its topic was imported, or 0 if the
 * topic was not imported. */
uint64_t bookmark_source(const struct queue *topic, const struct uuid *subscription);

/* Sets the topic's bookmark_numbering() to 0 for the restore of a cluster, which keeps created_ms. */
void bookmark_renumber(struct state *s, struct queue *topic);

/* Looks up a bookmark of q. Returns false if there is none with this key. */
bool bookmark_find(const struct queue *q, uint64_t key, struct bookmark *ret_bookmark) MUST_USE;

/* Returns true if q was imported without a topic that has not been imported since. */
bool bookmarks_await_topic(const struct queue *q);

/* Stores a copy of the metadata of q in the empty buffer ret_map, in which `bookmark` replaces the
 * one with the same key. A sequence of 0 only removes that one. The caller frees the buffer. */
void bookmark_edit(const struct queue *q, const struct bookmark *bookmark, struct bytes *ret_map);

/* Returns the size of the entry with the bookmarks in a metadata map, or 0 if it has no valid one. */
size_t bookmarks_entry_bytes(struct slice map);

/* Returns true if deleting the topic of this subscription leaves a bookmark. */
bool bookmark_is_needed(const struct subscription *sub);

/* Leaves a bookmark for a subscription whose topic is being deleted. This is a state operation. */
void bookmark_leave(struct state *s, const struct subscription *sub);

#endif
