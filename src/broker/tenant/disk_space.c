/* Computes how much disk space each queue and topic may use (its share). The free space
 * is estimated from the nodes' last reports and the bytes that the broker has stored
 * since then. A check therefore takes constant time, and notices a burst of publishes
 * before the next report. */
#include "broker/tenant/disk_space.h"

#include "base/minmax.h"
#include "broker/core/internal.h"
#include "queue/backlog/backlog.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/bin_notes.h"

/* A queue or topic may use this multiple of the free space, not counting the margin
 * that is reserved for the Raft log. A single queue can therefore fill 16/17 of the
 * usable space, and a single archive is trimmed to 8/9 of that space. */
#define SHARE_MULTIPLE   16
/* A queue or topic counts as small (see disk_space_small_bytes()) up to a size of (free
 * space - margin / 4) / SMALL_DIVISOR. */
#define SMALL_DIVISOR    64
/* Page-out leaves 1/PAGE_OUT_DIVISOR of the margin free. */
#define PAGE_OUT_DIVISOR 16
/* A delivery from the backlog writes the message to the log and may write it to a snapshot. On a full
 * disk, the reserve must hold both, and it is complete from 1 GiB on (raft/disk/reserve.c). The text of
 * FAILURE_MESSAGE_DISK states this divisor. */
#define MESSAGE_DIVISOR  64
#define TRASH_DIVISOR    4
/* The margin is at most this part of a small disk, as in store/space.c. */
#define MARGIN_DIVISOR   3

static int64_t
used_bytes(const struct broker *b)
{
    return b->disk.archived_bytes + (int64_t)backlog_file_bytes(b->state);
}

void
broker_set_free_space(struct broker *b, enum store_kind kind, struct disk_space space)
{
    b->disk.space[kind] = space;
    b->disk.baseline_bytes[kind] = used_bytes(b);
    if (kind == STORE_ARCHIVE)
        b->disk.is_trim_due |= b->state->has_had_topic;
}

void
broker_set_log_space(struct broker *b, int64_t free_bytes, uint64_t margin_bytes)
{
    struct disk_space *space = &b->disk.space[STORE_BACKLOG];
    space->fullest_free_bytes = free_bytes;
    space->fullest_margin_bytes = min_u64(margin_bytes, b->disk.capacity_bytes / MARGIN_DIVISOR);
}

uint64_t
broker_trimmed_bytes(const struct broker *b)
{
    return b->disk.trimmed_bytes;
}

static enum store_kind
store_of(const struct queue *q)
{
    return q->topic != NULL ? STORE_ARCHIVE : STORE_BACKLOG;
}

static uint64_t
margin_of(const struct broker *b, const struct queue *q)
{
    return b->disk.space[store_of(q)].margin_bytes;
}

/* Returns what remains of the reported free_bytes of a store, minus reserved_bytes, if the trash is
 * deleted. Archives and backlogs are normally on the same file system, so the growth of both since
 * the last report is subtracted. */
static uint64_t
left_of(const struct broker *b, enum store_kind kind, int64_t free_bytes, uint64_t reserved_bytes)
{
    int64_t growth = used_bytes(b) - b->disk.baseline_bytes[kind];
    int64_t left =
        free_bytes - growth - (int64_t)reserved_bytes + (int64_t)b->state->trash.file_bytes;
    return left > 0 ? (uint64_t)left : 0;
}

/* Works like left_of() for the space of a majority. */
static uint64_t
free_above(const struct broker *b, enum store_kind kind, uint64_t reserved_bytes)
{
    return left_of(b, kind, b->disk.space[kind].free_bytes, reserved_bytes);
}

int64_t
disk_space_stored_bytes(const struct broker *b)
{
    return used_bytes(b) + (int64_t)state_stored_bytes(b->state);
}

/* The shares of both stores count the trash as free, so it must yield to both. */
uint64_t
disk_space_trash_max_bytes(const struct broker *b, enum disks disks, int64_t freed_bytes)
{
    uint64_t max_bytes = UINT64_MAX;
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++) {
        const struct disk_space *space = &b->disk.space[kind];
        int64_t free_bytes = disks == DISKS_OF_ALL ? space->fullest_free_bytes : space->free_bytes;
        uint64_t margin = disks == DISKS_OF_ALL ? space->fullest_margin_bytes : space->margin_bytes;
        if (margin != 0)
            max_bytes = min_u64(max_bytes,
                                left_of(b, kind, free_bytes + freed_bytes, margin) / TRASH_DIVISOR);
    }
    return max_bytes;
}

uint64_t
disk_space_free_bytes(const struct broker *b, const struct queue *q)
{
    uint64_t margin = margin_of(b, q);
    uint64_t reserved_bytes = margin + state_stored_bytes(b->state);
    /* Page-out may lag far behind a fan-out, and then writes each copy in full. Archives are not
     * trimmed for that, because consumers may take the copies first. */
    if (q->topic == NULL && b->pager.limits.budget_bytes > 0)
        reserved_bytes += account_unsharing_bytes(&b->state->accounts.sum);
    return margin == 0 ? UINT64_MAX : free_above(b, store_of(q), reserved_bytes);
}

uint64_t
disk_space_total_bytes(const struct broker *b, enum store_kind kind)
{
    uint64_t margin = b->disk.space[kind].margin_bytes;
    uint64_t files_bytes = b->state->accounts.sum.bytes[ACCOUNT_ARCHIVE] + b->state->backlog_bytes -
                           b->state->trash.file_bytes;
    return margin == 0 ? UINT64_MAX : max_u64(free_above(b, kind, 0) + files_bytes, margin);
}

uint64_t
disk_space_small_bytes(const struct broker *b, const struct queue *q)
{
    uint64_t margin = margin_of(b, q);
    return margin == 0 ? UINT64_MAX : free_above(b, store_of(q), margin / 4) / SMALL_DIVISOR;
}

bool
disk_space_has_shares(const struct broker *b, const struct queue *q)
{
    return margin_of(b, q) != 0;
}

uint64_t
disk_space_message_max_bytes(const struct broker *b)
{
    if (b->disk.capacity_bytes == 0)
        return UINT64_MAX;
    return max_u64(b->disk.capacity_bytes / MESSAGE_DIVISOR, LIMIT_TEXT_MESSAGE_BYTES);
}

bool
disk_space_allows_page_out(const struct broker *b)
{
    uint64_t margin = b->disk.space[STORE_BACKLOG].margin_bytes;
    return !b->is_full ||
           (margin != 0 && free_above(b, STORE_BACKLOG, margin / PAGE_OUT_DIVISOR) > 0);
}

bool
disk_space_allows_stats(const struct broker *b)
{
    uint64_t margin = b->disk.space[STORE_BACKLOG].margin_bytes;
    return !b->is_full &&
           (margin == 0 || free_above(b, STORE_BACKLOG, margin) > b->state->stats_bytes);
}

uint64_t
disk_space_archive_needed_from(const struct queue *topic)
{
    return topic->tasks != NULL && queue_is_importing(topic) ? topic_seek(topic->topic, 0).position
                                                             : topic_needed_from(topic->topic);
}

uint64_t
disk_space_archive_kept_from(const struct broker *b, const struct queue *topic)
{
    uint64_t start = TOPIC_NOT_NEEDED;
    work_charge(b, b->state->trash.bins.count);
    BIN_FOREACH (bin, b->state)
        for (uint32_t i = 0; i < bin_notes(bin)->lag_count; i++) {
            const struct bin_lag *lag = bin_notes(bin)->lags[i];
            if (lag->topic == topic->number && lag->cursor.sequence < lag->taken_end)
                start = min_u64(start, lag->cursor.position);
        }
    return start;
}

bool
disk_space_exceeds_share(const struct broker *b, const struct queue *q, uint64_t size_bytes)
{
    return disk_space_has_shares(b, q) &&
           size_bytes > disk_space_free_bytes(b, q) * SHARE_MULTIPLE &&
           size_bytes > disk_space_small_bytes(b, q);
}

bool
disk_space_is_within_share(const struct broker *b, const struct queue *q, uint64_t size_bytes)
{
    return !b->is_full && !disk_space_exceeds_share(b, q, size_bytes);
}

/* Messages in memory use disk space too, because they are in the Raft log or a snapshot. */
static uint64_t
stored_bytes(const struct queue *q)
{
    return q->topic != NULL ? topic_archive_bytes(q->topic)
                            : q->counts.segment_bytes + queue_resident_bytes(q);
}

bool
disk_space_takes_results(const struct broker *b, const struct queue *q, uint64_t max_bytes)
{
    return stored_bytes(q) <= max_u64(max_bytes, disk_space_small_bytes(b, q)) &&
           b->state->accounts.sum.bytes[ACCOUNT_IN_FLIGHT] > 0 && !b->is_full &&
           free_above(b, store_of(q), margin_of(b, q) / 2) > 0;
}

bool
disk_space_allows(const struct broker *b, const struct queue *q, uint64_t size_bytes)
{
    const struct topic *t = q->topic;
    if (t == NULL)
        return !disk_space_exceeds_share(b, q, stored_bytes(q) + size_bytes);
    if ((q->settings[SETTING_ARCHIVE_MAX_BYTES] == 0 && t->first == t->count) ||
        !disk_space_exceeds_share(b, q, stored_bytes(q) + size_bytes))
        return true;
    uint64_t from = disk_space_archive_needed_from(q);
    return from == TOPIC_NOT_NEEDED ||
           !disk_space_exceeds_share(b, q, t->end.position - from + size_bytes);
}

/* The tenant's bytes in archives count only for a publish to a topic whose archive a
 * subscription still needs. In the other cases, trimming normally frees that space, and
 * counting it would block the publisher until the next trim. */
bool
disk_space_allows_account(const struct broker *b,
                          const struct queue *q,
                          const struct account *a,
                          uint64_t size_bytes)
{
    uint64_t all_bytes = account_stored_bytes(a) + size_bytes;
    if (!disk_space_exceeds_share(b, q, all_bytes))
        return true;
    if (q->topic == NULL)
        return !disk_space_exceeds_share(b, q, all_bytes - a->bytes[ACCOUNT_ARCHIVE]);
    /* For a topic, also count the disk space of the tenant's queue backlogs. A topic's
     * message ends up there if a subscription's queue or dead-letter queue pages it
     * out. */
    return disk_space_archive_needed_from(q) == TOPIC_NOT_NEEDED &&
           !disk_space_exceeds_share(b, q, a->bytes[ACCOUNT_BACKLOG] + account_unsharing_bytes(a));
}
