/* Divides the disk space among queues and topics, so that a shortage affects the largest of
 * them first (decision "disk shares").
 *
 * Each queue and topic has a share, which is a multiple of the space that is still free:
 *
 * - A topic's archive is trimmed if it exceeds half of the share (broker/topic/archive_trim.h).
 *   Trimming never drops a segment that a paused, lagging or replaying subscription still needs,
 *   unless that is a JMS subscriber whose access key has lost its permission
 *   (decision "subscription lag").
 * - A publish to a topic is rejected if those needed segments would exceed the share.
 * - A durable publish to a queue is rejected if the queue's messages would exceed the share.
 *
 * The same rules apply to the sum of what one tenant has stored in all queues and topics
 * (broker/tenant/storage_quota.h).
 *
 * The files of the trash count as free space, because the trash shrinks as the disk fills
 * (broker/trash/trash_bounds.h).
 *
 * All shares shrink together as the disk fills. The largest user therefore reaches its share
 * first, and the space that is free at that moment remains for the smaller users. Core thread
 * only. */
#ifndef HF_BROKER_DISK_SPACE_H
#define HF_BROKER_DISK_SPACE_H

#include "base/bytes.h"
#include "broker/segments.h"

struct account;
struct broker;
struct queue;

/* The disk space for either archives or backlogs that is available on a majority of the
 * voters. */
struct disk_space {
    /* The free space that a node would have if it stored exactly the segments that the
     * manifest (the replicated list of segment files) contains. It is negative if those
     * segments do not fit. */
    int64_t free_bytes;
    /* The space that should remain free for the Raft log (store/space.c). It is 0 if the
     * disks are unknown, and they then count as unlimited. */
    uint64_t margin_bytes;
    /* The same two numbers for the member that has the least space above its margin. */
    int64_t fullest_free_bytes;
    uint64_t fullest_margin_bytes;
    bool
        needs_all; /* True if a majority needs every voter, so that one node's shortage is its own. */
};

/* Tells the broker how much disk space is free for archives or for backlogs, as of the
 * current replicated state. Until the next call, the broker adjusts that value by the
 * bytes that it stores and drops. Its next tick checks whether archives must be
 * trimmed. Call this function again whenever this node becomes the leader. */
void broker_set_free_space(struct broker *b, enum store_kind kind, struct disk_space space);

/* Takes the place of broker_set_free_space() while no store measures the disks. No share applies then,
 * and the free space of this node's log serves only disk_space_trash_max_bytes(). margin_bytes is the
 * margin of a large disk. */
void broker_set_log_space(struct broker *b, int64_t free_bytes, uint64_t margin_bytes);

/* Returns the space that archives and backlogs use or could use on the disks of a store, or
 * UINT64_MAX if it is unknown. Storing messages does not change the result, which is never 0. */
uint64_t disk_space_total_bytes(const struct broker *b, enum store_kind kind);

/* Returns the total size of the archive segments that the broker has trimmed to free disk
 * space since it was created. */
uint64_t broker_trimmed_bytes(const struct broker *b);

/* --- Private to src/broker. Leader only --- */

/* A search of the topics with segments, which can take several turns. Its results may be outdated,
 * so a topic is examined again in the turn that trims it. */
struct trim_search {
    uint64_t next;      /* The number of the next topic if the search is paused, and otherwise 0. */
    uint64_t steps;     /* Its work in this turn. The trims have the whole budget of the turn. */
    struct bytes found; /* The results, whose type depends on the search. */
};

struct disk_budget {
    struct trim_search spools;
    struct trim_search archives;
    struct disk_space space[STORE_KINDS];
    /* For each element of `space`, the value of backlog_file_bytes() + archived_bytes at
     * the time when the element was set. It is used to compute the growth since
     * then. */
    int64_t baseline_bytes[STORE_KINDS];
    /* The bytes that this broker has added to archives, minus those that it has dropped. */
    int64_t archived_bytes;
    uint64_t trimmed_bytes;
    uint64_t capacity_bytes; /* broker_options.disk_bytes */
    uint64_t full_since_ms;  /* Valid while broker.is_full is set. */
    /* An upper bound of the spools' abandoned bytes at the last trim, plus all appends since. */
    uint64_t spool_bytes;
    bool is_trim_due;
    bool has_unreported_trims; /* False if leader_queue.archive_trim.bytes is 0 for every topic. */
};

/* Returns the free space above the margin on the disks that store q's messages, or UINT64_MAX
 * if it is unknown. The space that the next snapshot needs does not count as free. */
uint64_t disk_space_free_bytes(const struct broker *b, const struct queue *q);

/* Returns true if the disks of q are not full, and size_bytes are within a tenant's share. */
bool disk_space_is_within_share(const struct broker *b, const struct queue *q, uint64_t size_bytes);

/* Returns the size up to which the queue or topic q counts as small, or UINT64_MAX if
 * the free space is unknown. A small queue or topic may use part of the margin that is
 * reserved for the Raft log, so it still accepts publishes when all other space is
 * used. */
uint64_t disk_space_small_bytes(const struct broker *b, const struct queue *q);

/* Returns true if the space on the disks that store q's messages is known. Until it is, no
 * share applies, and disk_space_allows() and disk_space_allows_account() return true. */
bool disk_space_has_shares(const struct broker *b, const struct queue *q);

/* Returns true if the queue or topic stays within its share after it has stored size_bytes
 * more. */
bool disk_space_allows(const struct broker *b, const struct queue *q, uint64_t size_bytes);

/* Returns true if the queue or topic may exceed a share for the result of a job. That requires that it
 * is small or stores at most max_bytes, that any messages are in flight, and that half of the margin
 * is free. The log can have used the other half to page the jobs out and in. */
bool disk_space_takes_results(const struct broker *b, const struct queue *q, uint64_t max_bytes);

/* Returns the size of the largest message that this node's disk could still deliver when it is full.
 * The result is at least LIMIT_TEXT_MESSAGE_BYTES. */
uint64_t disk_space_message_max_bytes(const struct broker *b);

/* Returns true if the disks have space for another PAGE_OUT record. Page-out continues on disks
 * that count as full, because the next snapshot shrinks by as much as the segments grow. */
bool disk_space_allows_page_out(const struct broker *b);

/* Returns the size of all segment files and resident messages. Only differences are meaningful. */
int64_t disk_space_stored_bytes(const struct broker *b);

enum disks { DISKS_OF_MAJORITY, DISKS_OF_ALL };

/* Returns how large the files of the trash may be after the queues and the log have given up
 * freed_bytes, or UINT64_MAX if the space is unknown. That is a quarter of the space above the margin
 * that each of these disks would have without the trash. */
uint64_t disk_space_trash_max_bytes(const struct broker *b, enum disks disks, int64_t freed_bytes);

/* Returns true if the statistics segments may grow. Together they may use as much space as remains
 * free above the margin. */
bool disk_space_allows_stats(const struct broker *b);

/* Returns true if a tenant stays within its share of the disk space after it has
 * published size_bytes more to q. `a` holds the counts of the bytes that the tenant has
 * stored. */
bool disk_space_allows_account(const struct broker *b,
                               const struct queue *q,
                               const struct account *a,
                               uint64_t size_bytes);

/* Returns true if size_bytes exceed the share of q. */
bool disk_space_exceeds_share(const struct broker *b, const struct queue *q, uint64_t size_bytes);

/* Returns the position from which the archive must not be trimmed, or TOPIC_NOT_NEEDED. An import
 * adds the subscriptions last, so they may need all of it. */
uint64_t disk_space_archive_needed_from(const struct queue *topic);

/* Returns the archive position from which a topic keeps its messages beyond archive-days, because a
 * purge or deletion has taken them as a lag. Returns TOPIC_NOT_NEEDED if there are none. */
uint64_t disk_space_archive_kept_from(const struct broker *b, const struct queue *topic);

#endif
