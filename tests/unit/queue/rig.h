/* A fixture of a simulated leader and follower that exchange real log entries.
 *
 * State a is the leader. Operations change it immediately, with an undo log, and each
 * one adds its record to the open entry. State b is the follower, which receives only
 * the bytes of committed entries. All random choices derive from a seed. */
#ifndef HF_TESTS_QUEUE_RIG_H
#define HF_TESTS_QUEUE_RIG_H

#include "queue/state.h"
#include "queue/undo.h"

#define RIG_IN_FLIGHT_MAX 8

struct backlog_segment;
struct rig_file;

struct rig {
    struct state *a;
    struct state *b;
    struct undo_log *undo_log;
    struct bytes entry; /* The open entry. */
    bool is_entry_open;
    struct {
        uint64_t index;
        struct bytes bytes;
    } in_flight[RIG_IN_FLIGHT_MAX];
    uint32_t in_flight_count;
    uint64_t random;
    uint64_t index;  /* The index of the last proposed entry. */
    uint64_t now_ms; /* Cluster time. */
    uint64_t next_id;
    struct rig_file *files; /* The leader's segment files. */
    /* Hashes of all changes to segment files that each of the two states has reported. */
    uint64_t leader_changes;
    uint64_t follower_changes;
};

/* Creates two empty states. */
void rig_init(struct rig *rig, uint64_t seed);

/* Frees the states and all uncommitted entries. */
void rig_fini(struct rig *rig);

/* Returns a random number that is less than below. */
uint64_t rig_random(struct rig *rig, uint64_t below);

/* Fails the test with a description if state_check() finds a violated invariant. */
void rig_check(const struct state *s);

/* Opens an entry and advances time by a random amount. */
void rig_begin(struct rig *rig);

/* Closes the open entry and proposes it. */
void rig_end(struct rig *rig);

/* Adds the record to the open entry. The caller performs the operation on the
 * leader. */
void rig_log(struct rig *rig, const struct record *record);

/* Adds the record to the open entry and applies it on the leader. */
void rig_apply(struct rig *rig, const struct record *record);

/* Commits the oldest count entries. The leader discards their undo records, and the
 * follower applies them. */
void rig_commit(struct rig *rig, uint32_t count);

/* Rolls the leader back to the committed state, as after a loss of leadership. */
void rig_rollback(struct rig *rig);

/* Returns a new id. Ids increase. */
struct uuid rig_id(struct rig *rig);

/* Creates a queue with a random key mode. */
struct queue *rig_queue(struct rig *rig, const char *name, uint64_t max_tasks);

/* Returns one of a few account ids. */
uint64_t rig_account(const struct rig *rig);

/* Publishes a message with a random delay, message key, attributes and deduplication
 * id. */
struct message *rig_publish(struct rig *rig, struct queue *q, uint8_t durability, const char *body);

/* Opens a consumer session. Every fourth session is an AMQP link. */
struct session *rig_session(struct rig *rig, struct queue *q, uint32_t capacity);

/* Returns the parameters with which the leader would now requeue messages of q. */
struct requeue rig_requeue(const struct rig *rig, const struct queue *q);

/* Assigns a waiting message to a session. */
void rig_assign(struct rig *rig, struct message *m, struct session *x);

/* Commits a queue with an AMQP link that is at LIMIT_LINK_CAPACITY, and returns that link. It has
 * received every second message first, as it would with two priorities. */
struct session *rig_full_link(struct rig *rig);

/* Performs one random action on the leader. The action does nothing if it finds no
 * target. */
void rig_act(struct rig *rig);

/* Connects both states to the in-memory segment files. rig_commit() calls this. */
void rig_watch_files(struct rig *rig);

/* Frees the segment files. rig_fini() calls this. */
void rig_free_files(struct rig *rig);

/* Returns the committed bytes of a segment, or an empty slice if it has no file. */
struct slice rig_file(struct rig *rig, uint64_t segment);

/* Sorts messages of one stream and pages them out, to an existing segment if possible. Returns
 * the segment. */
const struct backlog_segment *
rig_page_out(struct rig *rig, struct message **messages, size_t count, bool is_keyed);

/* Pages out a random selection of the queue's messages, if it has any that can be paged out. */
void rig_page_out_random(struct rig *rig, struct queue *q);

/* Pages in at most max committed messages of a segment. Each message is chosen with a
 * probability of 1 / one_in. */
void rig_page_in(struct rig *rig, const struct backlog_segment *g, uint32_t max, uint64_t one_in);

/* Returns a random segment of the queue, or NULL if it has none. */
const struct backlog_segment *rig_pick_segment(struct rig *rig, const struct queue *q);

/* Deletes a segment with its remaining messages. */
void rig_drop_segment(struct rig *rig, const struct backlog_segment *g);

/* Returns false for the unassigned numbers between record types. */
bool rig_is_type(int type);

/* Returns a record of this type with plausible fields, for encoding tests. Its slices
 * point to constant text. */
struct record rig_sample(enum record_type type);

#endif
