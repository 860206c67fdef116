/* Indexes the replicated log in memory and caches the newest payloads.
 *
 * Every entry in the log has a row (struct rlog_row) with its term, its size, whether
 * it needs an fsync, and its position among the records on disk. Payloads are cached
 * only from the index cached_first onwards, and the caller reads older payloads from
 * disk. The module performs no I/O and is not thread-safe. */
#ifndef HF_RAFT_ENTRIES_H
#define HF_RAFT_ENTRIES_H

#include "raft/rlog.h"

/* The bytes that are counted for each entry in addition to its payload. This
 * approximates the record header and padding on disk (raft/disk/format.h) and the
 * overhead in memory. Byte limits thereby also bound the number of small entries. */
#define RLOG_ENTRY_OVERHEAD 64

struct rlog_row {
    uint64_t term;
    /* The cumulative size of all entries up to this one, including overhead. */
    uint64_t end_bytes;
    /* The entry's position in the disk's record stream (raft/rlog_disk.h). The disk
     * reports completed writes and fsyncs by this position. */
    uint64_t position;
    uint32_t size;
    uint8_t type;
    bool is_sync; /* True if the entry counts as stored only after an fsync. */
};

struct rlog_cached {
    struct blob *blob;
    uint32_t offset;
    uint32_t crc;
};

struct rlog_entries {
    uint64_t first; /* The index of the first row, or last + 1 if the log is empty. */
    uint64_t last;
    /* The cumulative size (see rlog_row.end_bytes) of the entries before the index
     * `first`, which have been removed. */
    uint64_t base_bytes;
    struct rlog_row *rows; /* A ring, accessed as rows[index & mask]. */
    uint64_t mask;
    uint64_t cached_first;
    uint64_t cached_bytes;
    struct rlog_cached *cached; /* A ring, accessed as cached[index & cached_mask]. */
    uint64_t cached_mask;
};

/* Initializes an empty log. Its first entry will have the index `first`. */
void rlog_entries_init(struct rlog_entries *e, uint64_t first);

/* Releases all rows and cached payloads. */
void rlog_entries_fini(struct rlog_entries *e);

/* Appends a row for an entry that was found on disk at startup. The row has no cached
 * payload, and its stream position is 0, which marks it as already synced. The cache
 * must be empty. */
void rlog_entries_load(
    struct rlog_entries *e, uint64_t term, enum rlog_type type, bool is_sync, uint32_t size);
/* Appends an entry, whose index must be last + 1, and takes its own reference to the
 * blob. */
void rlog_entries_append(struct rlog_entries *e, const struct rlog_entry *entry, uint64_t position);
/* Removes the entry at `index` and all later entries. `index` must be from e->first to
 * e->last + 1. */
void rlog_entries_truncate(struct rlog_entries *e, uint64_t index);
/* Removes all entries below keep_first, which is at most last + 1. */
void rlog_entries_trim(struct rlog_entries *e, uint64_t keep_first);
/* Removes all entries. The next entry to be appended will have the index `first`. */
void rlog_entries_reset(struct rlog_entries *e, uint64_t first);
/* Evicts the oldest payloads from the cache until at most limit_bytes are cached.
 * Payloads at or above the index keep_from are never evicted. */
void rlog_entries_evict(struct rlog_entries *e, uint64_t keep_from, uint64_t limit_bytes);

/* Returns true if the log contains an entry with the given index. */
static inline bool
rlog_entries_has(const struct rlog_entries *e, uint64_t index)
{
    return index >= e->first && index <= e->last;
}

/* Returns the row of an entry, which must be in the log. */
static inline const struct rlog_row *
rlog_entries_row(const struct rlog_entries *e, uint64_t index)
{
    return &e->rows[index & e->mask];
}

/* Returns the term of an entry, or 0 if it is not in the log. */
uint64_t rlog_entries_term(const struct rlog_entries *e, uint64_t index);
/* Returns the cumulative size of the entries up to and including `index`, with their
 * overhead. An index below e->first is treated as e->first - 1. */
uint64_t rlog_entries_bytes(const struct rlog_entries *e, uint64_t index);
/* Returns true and fills ret_entry if the payload is cached. The blob is borrowed. */
bool
rlog_entries_cached(const struct rlog_entries *e, uint64_t index, struct rlog_entry *ret_entry);

#endif
