/* The simulator's model of the backlog segments (queue/backlog/backlog.h).
 *
 * A node's state contains only the manifest, so the checks cannot find a paged-out
 * message there. The model therefore records every message that any leader pages out.
 * One model serves all nodes and all histories, because a segment's id is unique and
 * its bytes never change (invariants P3 and P4). */
#ifndef HF_SIM_SEGMENTS_H
#define HF_SIM_SEGMENTS_H

#include "queue/backlog/backlog.h"
#include "tests/sim/archive.h"

/* One message in a segment. */
struct model_message {
    /* A copy of the message at the time of the page-out. It is in no index. */
    struct message message;
    uint32_t offset; /* The message's place in the segment's file. */
    uint32_t size_bytes;
    /* The committed entries that appended the message and that took it out of the
     * segment. The index is 0 if there is no such entry yet. */
    struct log_position out;
    struct log_position left;
    struct log_position released; /* The entry that took its job id (queue/jobs/job_index.h). */
    /* One bit for each node that had a durable copy at the last check. */
    uint8_t holders;
};

/* A decision of the leader of this term to move a segment to a bin. */
struct adoption {
    uint64_t term;
    uint64_t bin;
};

struct model_segment {
    struct map_node in_ids;
    struct list_node in_all;
    /* Linked while the segment may have a message that the nodes must still keep. */
    struct list_node in_needed;
    uint64_t id;
    uint64_t queue;          /* The number in the name of its file. */
    uint64_t owner;          /* The queue or bin that has it according to the committed entries. */
    struct bytes adoptions;  /* An array of struct adoption. */
    bool is_disposable;      /* True if the messages of its queue never enter the trash. */
    uint64_t epoch_floor_ms; /* Identifies the leader epoch that created the segment. */
    struct bytes bytes;      /* The correct content of the file. */
    uint32_t committed_bytes;
    struct model_message *messages; /* Indexed by the message's number. */
    uint32_t count;
    /* One bit for each node that may lack messages, because it is new or has lost data
     * in an injected fault. */
    uint8_t excused;
    uint8_t corrupted; /* One bit for each node whose file awaits a repair. */
    uint8_t refused;   /* One bit for each node whose full disk has refused a write to the file. */
    bool was_excused;  /* True if `excused` has ever been set. */
    uint8_t missed;    /* One bit for each node that has had to fetch it after a snapshot. */
    uint8_t unawaited; /* Those of them for whose fetch a demotion has not waited. */
    /* Each node's file, or NULL. Valid only within checker_segments.c. */
    struct memfile *files[SIM_NODES_MAX + 1];
};

#define MODEL_STALLS 64

struct segment_model {
    struct map ids;
    struct list all;
    struct list needed;
    uint64_t unavailable_us; /* When a needed segment was last unavailable, or 0. */
    /* A ring of the latest long fsyncs of backlog stores, in the nodes' monotonic time. */
    struct store_stall {
        uint64_t from_ms;
        uint64_t to_ms;
    } stalls[MODEL_STALLS];
    uint32_t stall_count;
};

enum walk_scope {
    WALK_LIVE = 1, /* Waiting and in-flight messages. */
    WALK_DEAD = 2,
    WALK_ALL = WALK_LIVE | WALK_DEAD,
};

/* An iterator over the resident and the paged-out messages of a queue. */
struct message_walk {
    const struct queue *queue;
    struct tree_node *live; /* The next resident messages. */
    struct tree_node *dead;
    enum walk_scope scope;
    const struct backlog_segment *segment; /* The current segment, or NULL. */
    struct model_segment *model;           /* NULL before the first segment. */
    uint32_t number;                       /* The next message of that segment. */
};

/* segments.c */
void segment_model_open(struct sim *s);
void segment_model_close(struct sim *s);

/* Returns the model of the segment with this id, or NULL. */
struct model_segment *segment_model_find(const struct sim *s, uint64_t id);

/* Starts an iteration over a queue of any node. The queue must not change meanwhile. */
struct message_walk walk_begin(const struct queue *q, enum walk_scope scope);

/* Returns the next message, or NULL. Resident messages come first. The messages of one
 * segment follow each other in their order of delivery. */
const struct message *walk_next(struct message_walk *walk);

/* Skips the remaining messages of the current segment, if the last message was paged
 * out. */
void walk_skip_segment(struct message_walk *walk);

/* Works like queue_message(), but also finds a paged-out message. q may be NULL. */
const struct message *sim_find_message(const struct queue *q, const struct uuid *id);

/* checker_trash.c */

/* Returns the bin that adopts g because an entry of this term removes it from its owner, or 0. */
uint64_t bins_adopter(struct sim *s, const struct model_segment *g, bool is_final, uint64_t term);

/* These check a message before and after a restore moves it. `order` is the lowest order number that
 * it may get. */
void bins_check_restore(struct sim *s, const struct message *m, const struct queue *to);
void bins_check_restored(
    struct sim *s, const struct message *m, const struct queue *to, uint64_t order, bool was_dead);

/* These check the latest restore in the state of any node, and at the end. */
void bins_check_state(struct sim *s, const struct state *state);
void bins_finish(struct sim *s, const struct state *state);

/* checker_segments.c */

/* Records the paging records of a log entry. Call it when the first node applies the
 * entry. */
void segments_committed(struct sim *s, const struct rlog_entry *entry);

/* Checks that the disks of the nodes still have the paged-out messages. */
void segments_check(struct sim *s);

/* Records that an injected fault has just destroyed data of the node. */
void segments_forget(struct sim *s, const struct sim_node *n);

/* Returns true if the loss of all data of the node would be a single fault, because no
 * other member still lacks data from an earlier fault. */
bool segments_may_lose(struct sim *s, const struct sim_node *n);

/* Returns false if no other member than n has some message. Otherwise counts the copies that those
 * members lack as lost by a fault, because n is about to be removed without waiting for them. */
bool segments_give_up(struct sim *s, const struct sim_node *n);

/* Records that a disconnected voter is being demoted. That step waits for only one voter with all
 * segments (rule DEMOTE), while others may still be fetching what they have missed. */
void segments_skip_fetches(struct sim *s);

/* Returns true if some member has a corrupt file that it may not have noticed. */
bool segments_are_corrupt(struct sim *s);

/* Records that a member is faulty or unreachable now, so that a repair can rely only on the nodes
 * in the mask `sources`. */
void segments_note_degraded(struct sim *s, uint32_t sources);

/* Returns true if the error code reports an unavailable segment, and a corrupt, lost or unwritten file has
 * recently been unrepairable without a faulty or unreachable member, or in the time that a request had left.
 * Also returns true for the timeout of a search whose request, sent at sent_us, has waited through an outage. */
bool segments_were_unavailable(const struct sim *s, unsigned code, uint64_t sent_us);

/* Corrupts some backlog files of the node, but only bytes of which another member has a
 * durable copy. Returns false if no file was changed. */
bool segments_corrupt(struct sim *s, struct sim_node *n, enum corruption how);

/* Makes the running nodes verify the files that segments_corrupt() has changed. This
 * stands for the daily scrub. */
void segments_scrub(struct sim *s);

#endif
