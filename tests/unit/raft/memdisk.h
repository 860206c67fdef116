/* An in-memory struct rlog_disk for unit tests. The test controls when completions are
 * delivered, and a simulated machine crash loses the records that were not synced. */
#ifndef HF_TESTS_MEMDISK_H
#define HF_TESTS_MEMDISK_H

#include "raft/rlog_disk.h"

struct mem_record {
    struct rlog_entry entry;
};

struct mem_snapshot {
    struct rlog_snapshot_meta meta;
    struct bytes data;
    unsigned holds;
};

#define MEM_SNAPSHOTS 8

struct memdisk {
    struct rlog_disk disk;
    uint64_t term;
    uint64_t vote;
    unsigned term_writes;
    struct history_id history;
    bool must_rejoin; /* The last argument of write_history. */
    /* The record stream since the last open or snapshot install. */
    struct mem_record *records;
    size_t count;
    size_t capacity;
    uint64_t base; /* The stream position (see rlog_disk.h) that precedes records[0]. */
    uint64_t keep_first;
    uint64_t written;
    uint64_t synced;
    uint64_t sync_requested;
    unsigned syncs;
    /* A slot is free if its meta.index is 0. */
    struct mem_snapshot snapshots[MEM_SNAPSHOTS];
    uint64_t newest;
    bool is_creating;
    bool is_create_finished;
    struct mem_snapshot creating;
    bool is_receiving;
    bool is_receive_finished;
    bool is_installing;
    struct mem_snapshot receiving;
    uint64_t receive_reported;
    bool fail_term;
    unsigned reads;
    unsigned trims;
    uint64_t commit; /* See rlog_found.commit. */
    unsigned installs;
    unsigned recoveries_done;
    unsigned votes_after_grace;
    struct rlog_disk_health health;
};

/* Initializes a disk that contains only the bootstrap entry. */
void memdisk_init(struct memdisk *d, const struct rlog_members *members);

/* Frees all records and snapshots. */
void memdisk_fini(struct memdisk *d);

/* Fills disk.found from the current content, which then counts as synced. */
void memdisk_open(struct memdisk *d);

/* Simulates a killed process. All appended records survive, and unfinished snapshots
 * are lost. */
void memdisk_kill(struct memdisk *d);

/* Simulates a machine crash, which only synced records survive. */
void memdisk_crash(struct memdisk *d);

/* Discards the log and the snapshots, as a quarantine does, but keeps the term and the
 * vote. The node must be stopped. */
void memdisk_wipe(struct memdisk *d);

/* Completes all pending writes. */
void memdisk_write(struct memdisk *d, struct rlog *r, uint64_t now_ms);

/* Completes the pending sync, if there is one. */
void memdisk_sync(struct memdisk *d, struct rlog *r, uint64_t now_ms);

/* Completes all pending snapshot operations. */
void memdisk_snapshots(struct memdisk *d, struct rlog *r, uint64_t now_ms);

/* Completes all pending writes, syncs and snapshot operations. */
void memdisk_deliver(struct memdisk *d, struct rlog *r, uint64_t now_ms);

#endif
