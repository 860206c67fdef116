/* Schedules the segment reads (broker/segments.h) of backfills, the pager and scans.
 *
 *   idle ──read_start()──► queued ──slot free──► granted ──taken──► issued ──► done
 *
 * read_release() makes a read idle again from any state.
 *
 * Each class of reads has its own slots and its own byte limit, so no class can starve
 * another. Within a class, reads get slots in the order of their start. A read keeps
 * its slot until its owner releases the data, which bounds the memory of all reads.
 * An owner must therefore not keep a finished read for long. Leader only. */
#ifndef HF_BROKER_READS_H
#define HF_BROKER_READS_H

#include "base/container/list.h"
#include "broker/core/timer.h"
#include "broker/segments.h"

enum read_class {
    READ_PAGE_IN,    /* Messages that consumers need. */
    READ_SCAN,       /* A search for which a client waits. */
    READ_BACKGROUND, /* Expiry, compaction and tasks on a backlog. */
    READ_BACKFILL,
    READ_DRY_REPLAY, /* Dry runs of replays, which have no rate limit. */
    READ_CLASSES
};

enum read_state { READ_IDLE, READ_QUEUED, READ_GRANTED, READ_ISSUED, READ_DONE };

/* One read. Its owner embeds it and initializes it with zeros. */
struct read {
    enum read_state state;
    enum read_class class;
    struct segment_read request;
    /* The read is issued only after this batch commits, because the data is not in the
     * file until then. */
    uint64_t batch;
    struct timer *timer; /* The owner's timer, which fires when the read is done. */
    /* The data once the read is done. NULL if this node did not have the data. */
    struct blob *bytes;
    struct list_node in_reads; /* The node in a list of queued or granted reads. */
};

struct reads {
    struct read_share {
        struct list queued;
        uint32_t slots; /* The number of slots in use. */
        uint64_t bytes; /* The total size of the reads in those slots. */
    } shares[READ_CLASSES];
    struct list granted;
    /* The reads that the broker's caller has not completed yet. */
    struct issued_read {
        uint64_t id;
        /* NULL if the owner has released the read. It still occupies its slot. */
        struct read *read;
        enum read_class class;
        uint32_t size_bytes;
    } issued[SEGMENT_READS];
    uint32_t issued_count;
    uint64_t last_id;
};

/* Initializes the scheduler with all slots free. */
void reads_init(struct reads *reads);

/* Returns how many slots of the class are free, or 0 if a read of the class is
 * queued. */
uint32_t reads_free_slots(const struct broker *b, enum read_class class);

/* Starts an idle read. The caller must have set class, request (except for its id),
 * batch and timer. If the class has no free slot, the read waits for one. */
void read_start(struct broker *b, struct read *read);

/* Returns true if broker_take_segment_read() has a read to return. */
bool reads_are_due(const struct broker *b);

/* Cancels the read or frees its data, and makes it idle. Does nothing if it is idle. */
void read_release(struct broker *b, struct read *read);

#endif
