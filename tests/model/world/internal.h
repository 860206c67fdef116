/* Declares what the files of the world share. */
#ifndef HF_TESTS_MODEL_WORLD_INTERNAL_H
#define HF_TESTS_MODEL_WORLD_INTERNAL_H

#include "base/json/json.h"
#include "broker/broker.h"
#include "broker/segments.h"
#include "gateway/leader.h"
#include "queue/backlog/backlog.h"
#include "queue/trash/trash.h"
#include "tests/model/clients/clients.h"
#include "tests/model/world/world.h"

#include <string.h>

/* Declares a function that replaces `name` at link time (files.mk), and the original. */
#define WRAP(name) __typeof__(name) __wrap_##name, __real_##name

/* Uses a struct bytes as an array. EACH() permits no change of its size. */
#define LENGTH(type, array) ((array)->size / sizeof(type))
#define ITEMS(type, array)  ((type *)(void *)(array)->data)
#define APPEND(array, item) bytes_put(array, item, sizeof *(item))
#define EACH(type, item, array)                                                                    \
    for (type *item = ITEMS(type, array);                                                          \
         item != NULL && item < ITEMS(type, array) + LENGTH(type, array); item++)

/* Removes the first `size` bytes of an array. */
static inline void
remove_front(struct bytes *array, size_t size)
{
    array->size -= size;
    if (size > 0)
        memmove(array->data, array->data + size, array->size);
}

#define EACH_QUEUE(q, s)                                                                           \
    for (struct queue *q = state_queue_resume(s, 0); q != NULL; q = state_queue_after(s, q))

#define LEADER_NODE 1
#define CLIENT_NODE 2
#define ELECTION_MS 1000
/* The gateways' clock stands still, so that they need no heartbeats and survive leaps of time. */
#define GATEWAY_MS  1000000

/* An entry of the log, which commits at due_ms. */
struct entry {
    struct blob *bytes;
    uint64_t index, due_ms;
    bool is_sync;
};

/* A cluster. The two states change roles at each leader change. The clients' gateway reads
 * whichever is the follower, and reaches the leader through encoded frames. */
struct world {
    struct broker *broker;
    struct state *leader, *follower;
    struct gateway *gateway;
    struct gateway *own_gateway; /* The leader's, which has no clients. */
    struct gateway_leader *gateway_leader;
    struct bytes frames; /* The frames between the gateway and the leader. */
    struct bytes log;    /* The uncommitted entries. */
    struct bytes reads;  /* The unfinished reads. */
    struct bytes files;  /* An array of struct segment_file. */
    uint64_t last_index;
    uint64_t lead_count;
    struct snapshot *snapshot; /* The leader's snapshot in progress, or NULL. */
    uint64_t snapshot_digest;
    bool has_deleted_queue; /* True if a queue was deleted since the latest snapshot began. */
    bool has_shortage;
};

/* The current cluster. Only a migration replaces it. */
extern struct world *world;

/* --- cluster.c --- */

/* Replaces `world` with a new, empty cluster that has a leader. No cluster is ever freed. */
void cluster_create(void);

/* Exchanges requests and output without advancing the time or forcing a commit. */
void cluster_exchange(void);

/* Submits and commits all entries, and reports their changes. */
void cluster_commit(void);

/* Restarts the clients' node. The leader learns only that the node has failed. */
void cluster_crash_gateway(void);

/* Returns the format version with which a new cluster starts. */
uint32_t cluster_format_version(void);

/* Runs the line `upgrade`. Returns false if the cluster already has the current format version. */
bool cluster_upgrade(void);

/* Discards the uncommitted entries. */
void cluster_drop_log(void);

/* Advances the time by a millisecond without an iteration, and returns it. */
uint64_t cluster_next_ms(void);

/* Records that the broker's work has had an effect on a message or a client. */
void cluster_note_progress(void);

/* Raises the limits `memory` and `disk` of the line `node` beyond what any script can use. */
void cluster_expand(void);

/* Returns true if the line `node` has the option `memory`, but not `ample`. */
bool cluster_may_lack_memory(void);

/* --- leader.c --- */

/* Starts a leader epoch on world->leader, and waits until the clients are reattached. */
void leader_begin(void);

/* Runs a `failover`, `transfer` or `restart` line. */
void leader_change(const struct line *l);

/* Begins a snapshot of the leader, after finishing any earlier one. */
void leader_begin_snapshot(void);

/* Encodes some objects of the snapshot in progress, if any. Loads and compares it at its end. */
void leader_step_snapshot(uint32_t objects);

/* Returns a copy of a state without uncommitted changes, made from a snapshot. */
struct state *state_reload(struct state *s);

/* --- files.c --- */

struct segment_file {
    enum store_kind store;
    uint64_t queue, segment;
    struct bytes bytes;  /* The committed bytes. */
    struct bytes listed; /* For a backlog, a struct listed for each message, even if uncommitted. */
    uint64_t backup_offset; /* The offset in the last backup. */
    uint64_t periodic_ms;   /* The start of the minute in which it has had read_count reads. */
    unsigned read_count;
    uint32_t read_offset; /* The offset of the last read. */
};

/* Returns a file, which is empty if it is new. The pointer is valid until the next call. */
struct segment_file *files_get(enum store_kind store, uint64_t queue, uint64_t segment);

/* Applies a committed change to a backlog file. */
void files_change_cb(void *ctx, const struct backlog_change *change);

/* Updates the archives for a record of the entry that the follower has just applied. */
void files_archive(const struct record *record);

/* Notes a read, and returns true if it continues a pass over its file. The option `read` divides a
 * pass into many reads, but they are as much work as one. */
bool files_continues_pass(const struct segment_read *read);

/* Counts a read, and returns true if it may belong to the periodic pass over dead letters without a
 * destination. If a queue forwards, that pass may read a file once a minute for each of its dead
 * letters, and for each scan window, because the ids of the files can overlap. */
bool files_count_periodic_read(const struct segment_read *read);

/* Returns the requested bytes, or NULL if the file lacks them. */
struct blob *files_read(const struct segment_read *read);

/* --- listing.c --- */

enum listed_state { LISTED_WAITING, LISTED_IN_FLIGHT, LISTED_DEAD };

/* A message as an operator could list it. */
struct listed {
    struct uuid uuid;
    uint64_t id;   /* See observation.first_id. */
    unsigned copy; /* See observation.copy. Only the view sets it. */
    uint64_t order;
    unsigned serial;
    enum listed_state state;
    uint64_t ready_ms;   /* 0 unless it is waiting. */
    uint64_t forwarding; /* See observation.forwarding. */
    struct message_clocks clocks;
    uint64_t account;
    uint32_t body_bytes;
    uint8_t level; /* See observer_level_of(). */
    bool is_volatile;
    bool needs_sync; /* True for durability 2. */
    bool is_merged;  /* See observer_list_merged(). */
};

/* Appends a struct listed with is_merged for each message that an import into q has discarded as a
 * second copy while the observer was last muted. */
void observer_list_merged(const struct queue *q, struct bytes *out);

/* Returns the serial number of the published body within a stored one, which may be an SNS
 * notification or AMQP sections. Returns 0 if there is none. */
unsigned serial_of_stored(struct slice body);

/* Describes a resident message. */
struct listed listed_of(const struct message *m);

/* Appends a struct listed for each message that remains in a segment. */
void list_segment(const struct backlog_segment *g, struct bytes *out);

/* Appends a struct listed for each message of q, whether resident or paged out. */
void list_queue(const struct queue *q, struct bytes *out);

/* Returns observation.forwarding for a successor with this id, which is the same for all its copies. */
uint64_t forwarding_number_of(const struct uuid *id);

/* --- observer.c --- */

/* Reports the changes whose batches have committed. */
void observer_report(void);

/* Returns true if a change waits for its commit. */
bool observer_is_waiting(void);

/* Returns true if such a change concerns a durability-0 message, so that it cannot be rolled back. */
bool observer_needs_commit(void);

/* Forgets the changes that have not committed. */
void observer_roll_back(void);

/* Stops or resumes the recording and the reporting of changes. */
void observer_mute(bool is_muted);

/* --- view.c --- */

/* A change of one queue. */
struct change {
    struct observation observation;
    uint64_t queue;
    uint64_t batch;              /* The batch that must commit before it is reported. */
    uint64_t connection;         /* The result of durability_requester(). */
    struct listed before, after; /* An id of 0 stands for no message. */
};

/* Writes the name that scripts use for a queue or topic, or for the source of a bin. */
void script_name_of(const struct queue *q, char ret_name[NAME_BYTES]);

/* Returns a change of q at the current time. `before` and `after` may be NULL. */
struct change change_of(enum observation_type type,
                        const struct queue *q,
                        const struct listed *before,
                        const struct listed *after);

/* Returns the observation for a message that stays in its queue, or OBSERVATION_TYPES for none. */
enum observation_type change_type(const struct listed *before, const struct listed *after);

/* Returns the observation's name for a reason of the ledger. */
enum removal removal_of(enum removal_reason reason);

/* Applies a change to the view, sets its copy number, and passes its observation to the model. */
void view_apply(struct change *c);

/* Accepts the leader's ledgers as they are, after an event that changes them without departures.
 * Call view_check() before that event, or an earlier difference is accepted too. */
void view_adopt_ledgers(void);

/* Reports how the leader differs from the view of `source`, whose queues it has imported. */
void view_migrate(const struct state *source);

/* Fails the run if the view differs from the listed messages or from the ledgers. */
void view_check(void);

/* --- durability.c --- */

/* These note a record of a committed entry, and a committed change. */
void durability_note_record(const struct record *record, bool is_sync);
void durability_note_change(const struct change *c);

/* Notes that a synced entry has committed, after its records and changes. */
void durability_note_sync(void);

/* Returns the number of the connection whose request the leader is handling, or 0. */
uint64_t durability_requester(void);

/* --- node.c and operator.c --- */

/* Prepares the node for the admin commands, and gives the new leader its default settings. */
void node_attach(void);

/* Stores the settings of a new queue. */
void node_default_settings(uint64_t ret_settings[SETTING_COUNT]);

/* Takes ownership of an RPC message that the leader has for the node. */
void node_handle(struct rpc_msg *rpc);

/* Advances the pending commands. Returns true if there are any. */
bool node_tick(void);

/* Runs a command with the access key `key`, which may be NULL, until it has its reply. argv ends
 * with NULL. Returns the reply's JSON object, which is valid until the next call. */
const struct json_object *
node_command(const char *key, const char *const *argv, struct result *ret);

/* Returns a number of a reply, or NEVER if it has none with this name. */
uint64_t reply_number(const struct json_object *reply, const char *name);

/* --- backup.c --- */

/* Runs the line `rewrite`. */
void moved_repeat(struct result *ret_result);

/* These run the lines `restore`, `migrate` and `fence`. */
void backup_run_restore(const struct line *l, struct result *ret_result);
void backup_run_migration(const struct line *l, struct result *ret_result);
void backup_run_fence(const struct line *l, struct result *ret_result);

/* --- check.c and coverage.c --- */

/* Notes the records of a committed entry that may take a key beyond its quota. */
void quotas_note_entry(struct slice entry);

/* Fails the run if a key stores more than its quota allows. Also notes changed quotas. */
void quotas_check(void);

/* These count an applied record, a message in a queue or topic, and a reply to a client. */
void coverage_count_record(const struct record *record);
void coverage_count_settings(const struct queue *q);
void coverage_count_reply(const struct rpc_msg *rpc);

#endif
