/* The simulator runs an entire cluster in one process with virtual time.
 *
 * The nodes run the real code of raft/, src/queue, src/broker, src/replica and
 * src/gateway. The simulator models the disks (disk.c), the peer links (link.c), the
 * clients (client.c) and an operator that adds and removes nodes (operator.c).
 * checker.c checks the promises made to clients, and oracle.c checks the rules of Raft.
 * The nodes page messages out to disk, and segments.h lets the checks see those messages.
 *
 * A run starts with the fault phase, in which nemesis.c injects the faults that the
 * run's plan lists (plan.h). A minority of the nodes may stay faulty for some seconds more
 * (checker_liveness.c). The cluster then heals, the clients finish, and the final
 * state is checked.
 *
 * Two random seeds determine a run. The "seed" generates the plan, and the "world"
 * determines all other random choices. The same pair always produces the same events in
 * the same order, which a digest of all events verifies. Time is in microseconds since
 * the start of the simulation. */
#ifndef HF_SIM_H
#define HF_SIM_H

#include "base/blob.h"
#include "queue/state.h"
#include "raft/rlog_disk.h"
#include "replica/replica.h"
#include "rpc/rpc.h"
#include "tests/sim/mutant/mutant.h"
#include "tests/sim/plan.h"

#define SIM_NODES_MAX   5
#define SIM_CLIENTS_MAX 44
#define SIM_ELECTION_MS 300
#define SIM_SAVED_SECS  2 /* The queue's setting saved-session-timeout-secs. */
/* The maximum delay on a slow peer link (link.c), and so the maximum age of a node's
 * knowledge of another node's time. */
#define LATE_FRAME_US   250000

/* The times after the fault phase at which publishers stop, subscribers leave and the
 * simulation ends. */
#define SIM_STOP_US  5000000
#define SIM_LEAVE_US 11000000
#define SIM_QUIET_US 20000000

enum sim_mode {
    /* Process kills and one machine crash at a time. Durability 1 and 2 must
     * survive. */
    MODE_KILLS,
    MODE_CHAOS, /* Any number of machine crashes. Durability 2 must survive. */
};

enum sim_detail {
    DETAIL_NONE,
    DETAIL_NODES,  /* Logs node events. */
    DETAIL_ALL,    /* Also logs client events. */
    DETAIL_FRAMES, /* Also logs every frame between nodes. */
};

struct sim_options {
    uint64_t seed;        /* The random seed of the plan. */
    uint64_t world;       /* The random seed of everything else. */
    uint64_t nodes;       /* The initial number of members. */
    uint64_t duration_ms; /* The length of the phase in which faults are injected. */
    enum sim_mode mode;
    bool has_members;            /* If set, the run includes membership changes. */
    bool is_paging_off;          /* If set, all messages stay resident. */
    const struct plan *plan;     /* NULL to generate the plan from the seed. */
    const struct mutant *mutant; /* The deliberate bug to activate, or NULL. */
    enum sim_detail detail;
};

enum sim_event_type {
    EVENT_FRAME,     /* A frame reaches a node. */
    EVENT_ITERATION, /* A node runs an event loop iteration. */
    EVENT_WRITTEN,   /* A disk write completes. */
    EVENT_SYNCED,
    EVENT_SNAPSHOT, /* A snapshot operation completes. */
    EVENT_LINK,     /* A peer link goes up or down. */
    EVENT_REQUEST,  /* An RPC message reaches a node. */
    EVENT_RPC,      /* An RPC message reaches a client. */
    EVENT_HANGUP,   /* A client learns that its connection is closed. */
    EVENT_CLIENT,   /* A client's timer fires. */
    EVENT_FAULT,    /* A fault is injected. See sim_fault(). */
    EVENT_RESTART,
    EVENT_DIE, /* A node exits after a fatal error. */
    EVENT_OPERATOR,
    EVENT_CHECK,
    EVENT_HEAL,
    EVENT_END,
    EVENT_IMPORTER,
    EVENT_SCHEDULER,
    EVENT_SEND, /* A frame leaves a node whose event loop was blocked. */
    EVENT_LIVENESS,
    EVENT_PLUG, /* A FAULT_UNPLUG ends. */
    EVENT_STANDBY,
};

struct sim_event {
    uint64_t at_us;
    uint64_t order;
    enum sim_event_type type;
    uint32_t target; /* The id of the node or client that receives the event. */
    /* Identifies the target node's process, because each restart changes the node's
     * incarnation number. The event is dropped if the node has restarted since it was
     * scheduled. */
    uint32_t incarnation;
    uint64_t number;
    bool is_late; /* True if the event was deferred because its node was paused. */
    void *object; /* The event's payload, which the event owns. */
};

struct sim_frame {
    uint32_t from;
    uint32_t from_incarnation;
    uint8_t kind;
    bool is_duplicate;
    struct blob *body; /* NULL for a part of the frame of a FAULT_BULK. */
};

struct sim_snapshot_event {
    enum rlog_snapshot_event event;
    struct rlog_snapshot_meta meta;
    uint64_t bytes;
    uint64_t generation;
};

/* Statistics for the summary. All fields must be uint64_t, because the runner adds them
 * as an array. */
struct sim_counts {
    uint64_t faults[FAULT_KIND_COUNT]; /* The faults that were injected. */
    uint64_t triggered;                /* The injected faults that waited for a trigger. */
    uint64_t skipped;                  /* Faults that were impossible or not allowed. */
    uint64_t virtual_ms, entries, events;
    uint64_t elections, epochs, fencings, snapshots, snapshots_refused, installs;
    uint64_t recoveries, torn, fatals, rejoins, members;
    uint64_t published[3], disk_full;
    uint64_t settled, delivered, resumed, resumes_refused, reads, admin, redriven;
    uint64_t copies, copies_delivered;
    uint64_t calls, leased, repeated, moved, linked, of_topics, replayed;
    uint64_t routed, forwarded;
    uint64_t transactions, transactions_rejected;
    uint64_t batches, batch_entries, batches_recovered, batches_retried;
    uint64_t attached, recovered, retried, closed, duplicates, body_refs, parts;
    uint64_t paged_out, paged_in, drained;
    uint64_t segments, key_segments, segments_dropped, segments_corrupted;
    uint64_t segments_adopted, restored, copies_kept;
    /* The runs in which a majority was healthy for the liveness bound while another member was
     * faulty. */
    uint64_t degraded_runs;
    uint64_t unpaged_runs; /* The runs that did not page both out and in. */
};

/* Identifies a log entry. */
struct log_position {
    uint64_t index;
    uint64_t term;
};

struct sim_archive;  /* archive.c */
struct sim_disk;     /* disk.c */
struct sim_conn;     /* conn.h */
struct sim_client;   /* client.h */
struct sim_importer; /* importer.c */
struct sim_nemesis;  /* nemesis.c */
struct sim_operator; /* operator.c */

#define SIM_CLOCK_STEPS 8

/* An interval of cluster time that a forward step has skipped. */
struct sim_clock_step {
    uint64_t from_ms;
    uint64_t to_ms;
};

/* The progress of a planned leadership transfer. */
enum sim_transfer {
    SIM_TRANSFER_NONE,
    SIM_TRANSFER_BEGUN,
    SIM_TRANSFER_READY, /* All of the leader's entries are committed. */
};

/* A leader epoch, which starts when the leader begins to serve. */
struct sim_epoch {
    uint64_t began_us;
    uint64_t ended_us; /* When the epoch ended, or 0 while it continues. */
    uint64_t term;
    uint64_t began_ms;  /* The start of the epoch in cluster time. */
    uint64_t last_ms;   /* The cluster time at the leader's last tick. */
    uint64_t timers_ms; /* The same for the last tick that ran timers. */
    uint64_t timers_us; /* The true time of that tick. */
    /* While a snapshot waits: the last index that it had to await, and how often that was raised. */
    uint64_t awaited_index;
    uint32_t awaited_rounds;
    struct sim_clock_step steps[SIM_CLOCK_STEPS]; /* A ring of the latest steps. */
    uint32_t step_count;
    /* True if the leader received a publish to the copy queue in this epoch. */
    bool has_copied;
    bool has_transfer;          /* True if the leader began a planned transfer. */
    uint64_t floor_ms;          /* The time in the epoch's EPOCH record. */
    enum sim_transfer transfer; /* After the leader's last iteration. */
};

/* The request that FAULT_POISON has chosen. */
struct sim_poison {
    bool is_armed; /* True until a request is chosen. */
    uint64_t conn;
    uint32_t seq;
    uint32_t victims;
};

/* What sim_check_memory() saw after the node's previous iteration. */
struct sim_memory {
    uint64_t lead; /* replica_lead_count(), or 0 if the node was not the leader. */
    uint32_t incarnation;
    uint64_t period;
    uint64_t admitted_bytes;
};

/* The simulated files and the current step of a node's copy worker (standby.h). */
struct sim_copy_worker {
    bool is_marked;
    uint64_t kept_ms;
    enum copy_step step;
    uint64_t as_of_ms;
    uint64_t done_us;
};

/* The permanent standby (standby.h). */
struct sim_standby {
    uint32_t id; /* 0 if the run has none. */
    uint64_t delay_us;
    uint64_t bytes_per_ms;
    uint64_t free_us[2]; /* When each direction of its link can take the next frame. */
    uint64_t cut_until_us;
    uint64_t promised_ms; /* The time of the newest state that it has reported as complete. */
    uint64_t check_at_us;
};

struct sim_node {
    struct sim_copy_worker copy_worker;
    uint64_t snapshot_digest; /* The state's digest when its last snapshot began. */
    struct sim_memory memory;
    struct sim *sim;
    uint32_t id;
    bool is_alive;
    /* True if the node is a cluster member, or is being added or removed. */
    bool is_member;
    /* True from a crash of the node's machine until the node has recovered. */
    bool is_crashed;
    /* True from a quarantine of the node's data until the node has caught up. It may
     * not vote in that time, however long it takes. */
    bool is_empty;
    /* True if the node is new and has not caught up. It may not vote in that time,
     * however long it takes. */
    bool is_joining;
    /* True if the node is blank and is stopping in order to create a new cluster. */
    bool is_founding;
    /* True if the node is about to install a snapshot without some backlog segments, because
     * it has waited for their sync for the grace period. */
    bool is_giving_up;
    bool is_failing; /* If set, the node's next fsync fails. */
    /* True if the node had a fatal error. It ignores events until it is killed. */
    bool is_dying;
    bool is_serving;
    uint32_t incarnation;
    /* The number of fatal errors since the node last ran for 3 seconds without one. */
    uint32_t fatal_count;
    uint64_t restart_us; /* The downtime after a fatal error, or 0 for a random time. */
    uint64_t started_us;
    uint64_t excused_us; /* When the node was last seen outside a healthy majority. */
    uint64_t paused_until_us;
    /* The time by which the node will have processed the events that arrived while it
     * was paused. */
    uint64_t backlog_us;
    int64_t clock_skew_ms; /* The node's wall clock minus the true time. */
    int64_t max_skew_ms;   /* The largest clock_skew_ms so far. */
    /* The index of the last membership entry that the node is known to have applied. */
    uint64_t members_index;
    uint64_t seen_applied; /* The last index that oracle.c has checked. */
    /* The number of the leader epoch in which the node is serving as the leader, or
     * 0. */
    uint64_t epoch;
    /* The number of the node's latest EVENT_ITERATION. Events with another number are
     * outdated. */
    uint64_t iteration_number;
    uint64_t iteration_at_us; /* When that event is due. */
    struct sim_disk *disk;
    struct sim_archive *archive;
    struct replica *replica;
    /* The requests that have arrived and wait for the replica, linked by
     * rpc_msg.in_queue. */
    struct list rpcs;
    /* For each peer, true if the outgoing link to it is up. */
    bool is_linked[SIM_NODES_MAX + 1];
    /* For each peer, when the node learns of the latest change of that link. */
    uint64_t link_reported_us[SIM_NODES_MAX + 1];
    /* For each peer, true if the node believes that the link is up. */
    bool sees[SIM_NODES_MAX + 1];
    uint32_t seen_peers; /* Has the bit 1 << id for each peer that this process has ever seen. */
    /* Has the bit 1 << id for each peer that has lost its data, until this node sees their link go down. */
    uint32_t unnoticed_losses;
    uint64_t iterations;
    uint64_t last_iteration_us;
    /* The remaining fields describe the node's gateway, which forwards client requests
     * to the leader. checker_failover.c uses them. */
    struct gateway *gateway;
    /* Identifies the leader epoch to which the gateway sends requests, by the time in
     * its EPOCH record. */
    uint64_t epoch_floor_ms;
    uint64_t epoch_leader;
    uint64_t accepted_us; /* When the gateway last accepted clients. */
    uint64_t unfenced_us; /* When it last did so while the node was not a fenced leader. */
    /* True while the gateway handles a failover. In that time, it may take replies from
     * the Raft log instead of receiving them from a leader. */
    bool is_recovering;
    /* True if the node has installed a snapshot since the start of the leader epoch to
     * which its gateway sends requests. */
    bool has_skipped_entries;
    bool was_dropped; /* True if any leader has ever dropped this gateway. */
    /* True if the node has learned since its last event loop iteration that its gateway
     * was dropped. */
    bool is_reported_gone;
    bool
        is_poisoned; /* True if the node has received the poison request, and sends nothing more. */
    uint32_t retried_seq; /* The gateway's last request number when a leader last failed. */
};

/* A clock counts as correct if its offset is between 0 and this value. */
#define SIM_CLOCK_SPREAD_MS 3000

/* The state of checker_clock.c. An offset is a clock's time minus the true time. */
struct sim_clock_check {
    int64_t min_skew_ms; /* The smallest offset that any wall clock has had. */
    /* The largest offset that a majority of the clocks has reached. */
    int64_t max_offset_ms;
    /* Since when the leader and the voters have been undisturbed. */
    uint64_t stable_us;
    uint64_t stable_epoch;             /* The leader epoch at stable_us. */
    uint64_t stable_members;           /* The leader's rlog_members_generation() at stable_us. */
    int64_t stable_offset_ms;          /* The offset of cluster time at stable_us. */
    bool was_wrong[SIM_NODES_MAX + 1]; /* By node id, true if the clock has ever been wrong. */
    /* The largest offset of cluster time since all nodes last restarted. */
    int64_t reached_offset_ms;
    uint64_t incarnations[SIM_NODES_MAX + 1]; /* By node id, at the last check. */
    bool had_messages; /* True if the leader had messages at the last check. */
};

/* The state of checker_slow_link.c. */
struct sim_slow_link {
    bool is_checked;    /* True if the plan begins with FAULT_BULK, until the check ends. */
    uint64_t term;      /* The leader's term at that fault, or 0 before it. */
    uint64_t failed_us; /* When that leader was killed or isolated, or 0. */
};

struct sim {
    struct sim_options options;
    uint64_t now_us;
    uint64_t random;
    uint64_t order;
    uint64_t trace; /* A digest of all events so far, for checking determinism. */
    uint64_t event_count;
    struct sim_event *heap;
    size_t heap_count;
    size_t heap_capacity;
    /* The number of nodes, including spare nodes that are not members. */
    uint32_t node_count;
    struct rlog_members initial_members;
    struct sim_node nodes[SIM_NODES_MAX + 1];
    struct sim_nemesis *nemesis;
    struct sim_operator *operator;
    struct sim_importer *importer; /* NULL if the run has no import. */
    uint64_t link_free_us[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];
    bool is_healed;
    bool has_queue;
    uint64_t queue_batch;
    uint64_t queue_lead;
    uint32_t queue_node;
    /* The number of machine crashes and failed fsyncs so far. */
    uint64_t machine_crashes;
    struct sim_poison poison;
    /* In MODE_CHAOS, the time without a leader after which a crashed node votes
     * although it has not caught up. */
    uint64_t grace_ms;
    struct sim_clock_check clock;
    struct sim_slow_link slow_link;
    struct sim_standby standby;
    /* The last time at which a leader was serving, or at which faults made it
     * acceptable to have no leader. */
    uint64_t served_us;
    uint64_t fault_us;      /* When the last fault was injected or the last node died. */
    uint64_t outage_end_us; /* When a leader continues after PARKED_MAX_MS or more, or 0. */
    /* How far late clock frames may have set a leader's time back. It is LATE_FRAME_US once a node has
     * restarted or installed a snapshot. */
    uint64_t late_time_us;
    bool is_busy; /* If set, clients publish at a high rate. */
    bool is_lazy; /* If set, publishers rarely use durability 2. */
    /* If set, connections have small write queues, so deliveries often wait in the
     * broker. */
    bool is_paced;
    bool is_stopping; /* True once publishers and administrators have finished. */
    struct sim_client *clients;
    uint32_t client_count;
    struct sim_conn **conns; /* Indexed by connection number, which starts at 1. */
    uint64_t conn_count;
    uint64_t conn_capacity;
    struct sim_epoch *epochs; /* Indexed by epoch number, which starts at 1. */
    uint64_t epoch_count;
    uint64_t epoch_capacity;
    /* The tracked outputs that checker_outputs.c has not checked yet. */
    struct list unchecked;
    /* When each role's password was last revoked, or 0. */
    uint64_t revoked_us[ROLE_COUNT];
    struct checker *checker;
    struct pulls *pulls;   /* The messages of the SQS and SMQ clients (checker_pull.c). */
    struct linked *linked; /* The messages of the AMQP clients (links.h). */
    uint64_t linked_count;
    /* The state of the topic checks (topics.h), or NULL. */
    struct news *news;
    struct routed *routed;   /* NULL unless the run has exchanges (routing.h). */
    struct move_world *move; /* NULL unless a queue moves (client_move.c). */
    struct transaction_ledger
        *ledger;       /* The transactions (transactions.h), or NULL if the run has none. */
    struct deep *deep; /* The messages of the backlog clients (backlog.h). */
    /* The nodes' resident budget and segment size (struct broker_options). */
    uint64_t resident_bytes;
    uint32_t segment_bytes;
    uint64_t stats_us;              /* When sim_add_stats() last added a row, or 0. */
    uint32_t stats_day;             /* The day of that row. */
    uint64_t memory_short_us;       /* When a leader was last short of memory, or 0. */
    struct segment_model *segments; /* segments.h */
    struct oracle *oracle;
    struct sim_counts counts;
    uint64_t producers_short_us; /* When a leader last had no memory for a new producer, or 0. */
    uint64_t queues_short_us;    /* The same for the pool of queues. */
};

/* world.c */
uint64_t sim_random(struct sim *s);

/* Returns a random number from min to max, inclusive. */
uint64_t sim_range(struct sim *s, uint64_t min, uint64_t max);

/* Returns true with a probability of permille / 1000. */
bool sim_chance(struct sim *s, uint32_t permille);

/* Schedules a copy of the event at at_us. */
void sim_push(struct sim *s, uint64_t at_us, const struct sim_event *event);
/* Prints a trace line about a node. sim_log_client() does the same for a client. */
void sim_log(struct sim *s, const char *format, ...) PRINTF_LIKE(2, 3);
void sim_log_client(struct sim *s, const char *format, ...) PRINTF_LIKE(2, 3);
/* Prints a violation and exits with status 3. */
void sim_violation(struct sim *s, const char *format, ...) PRINTF_LIKE(2, 3)
    __attribute__((noreturn));

struct sim_result {
    uint64_t trace;
    uint64_t events;
    struct sim_counts counts;
};
/* Runs one simulation to its end. A process can call it only once. */
void sim_run(const struct sim_options *options, struct sim_result *ret_result);

/* checker_clock.c */
/* Returns the true UNIX time in milliseconds, without any node's clock skew. */
uint64_t sim_true_ms(const struct sim *s);
/* Sets the node's wall clock to the true time plus skew_ms. */
void sim_node_set_clock(struct sim *s, struct sim_node *n, int64_t skew_ms);
/* Returns how much cluster time may have gained on the true time, because the clocks
 * differ or a majority of them has moved. */
uint64_t sim_clock_gain_us(const struct sim *s);
/* Checks the bounds and the monotonicity of cluster time after a node's tick. */
void sim_check_clock(struct sim *s, const struct sim_node *n);
/* Checks after a node's tick that new entries do not keep a leader's snapshot waiting. */
void sim_check_snapshot_wait(struct sim *s, const struct sim_node *n);
/* Returns the cluster time from from_ms to to_ms without the intervals that the epoch's leader
 * has skipped, or 0 if to_ms is earlier. A leader skips a step of cluster time. It also skips all but
 * the first 100 ms of a pause, a transfer or a snapshot's wait for the last commit, which
 * checker_liveness.c bounds. A check for lateness must use this, because no timer can run in those intervals. */
uint64_t sim_elapsed_ms(const struct sim_epoch *epoch, uint64_t from_ms, uint64_t to_ms);
/* Checks that cluster time converges after the faults have ended. Call it periodically. */
void sim_check_convergence(struct sim *s);

/* checker_liveness.c */
/* Checks that a healthy majority serves its clients, and schedules the next check. */
void sim_check_liveness(struct sim *s);
/* Records an RPC message that the client of the connection sends. */
void sim_liveness_sent(struct sim *s, struct sim_conn *c, const struct rpc_msg *rpc);

/* checker_slow_link.c */
/* Records a fault that is about to be injected. `who` may be NULL. */
void sim_slow_link_fault(struct sim *s, enum fault_kind kind, const struct sim_node *who);
/* Checks that large frames depose no leader and hide no failure. Call it periodically. */
void sim_check_slow_link(struct sim *s);

/* checker_stats.c */
/* Gives the node an artificial statistics row if it is the leader and a row is due. */
void sim_add_stats(struct sim *s, struct sim_node *n);
/* Checks the reply to a getstats request. */
void sim_check_stats(struct sim *s, const struct reply *reply);

/* checker_memory.c */
/* Checks the node's memory after an iteration, and starts or ends a shortage. */
void sim_check_memory(struct sim *s, struct sim_node *n);

/* checker_ledger.c */
/* Checks the ledger of each queue after an iteration of the node. */
void sim_check_ledgers(struct sim *s, const struct sim_node *n);
/* Compares the outcomes of two nodes that have applied the same entries. */
void sim_check_outcomes(struct sim *s, const struct sim_node *leader, const struct sim_node *n);
/* Returns true if the error code reports a lack of memory, and a leader has recently had one. */
bool sim_lacked_memory(const struct sim *s, unsigned code);
/* Returns true if a recent shortage in the pool for producers explains the error code. */
bool sim_lacked_producers(const struct sim *s, unsigned code);
/* The same for the pool of queues. */
bool sim_lacked_queues(const struct sim *s, unsigned code);
/* Extends "recently" in these three functions, because no reply is delivered without a leader. */
void sim_postpone_shortages(struct sim *s, uint64_t by_us);

/* disk.c, snapshots in disk_snapshot.c */
struct sim_disk *sim_disk_new(struct sim *s, uint32_t node);

/* Writes the initial membership entry. */
void sim_disk_format(struct sim_disk *d, const struct rlog_members *members);

/* Opens the disk. Call it before each start of the node. */
struct rlog_disk *sim_disk_open(struct sim_disk *d);
/* Decides which data survives a crash of the process or the machine. */
void sim_disk_stop(struct sim_disk *d, bool is_machine);
/* Deletes the log and snapshots. Also resets the term and the vote if is_new is
 * true. */
void sim_disk_wipe(struct sim_disk *d, bool is_new);
/* Sets the term and the vote to 0, as on the disk of a blank node. */
void sim_disk_forget_term(struct sim_disk *d);

/* Reports a completed disk operation to the Raft log. */
void sim_disk_event(struct sim_disk *d,
                    const struct sim_event *event,
                    struct rlog *rlog,
                    uint64_t now_ms);
void sim_disk_free(struct sim_disk *d);

/* Blocks all disk operations until until_us. */
void sim_disk_stall(struct sim_disk *d, uint64_t until_us);

/* Slows the disk down until the time until_us, so that each fsync lasts sync_ms. */
void sim_disk_slow(struct sim_disk *d, uint64_t until_us, uint64_t sync_ms);

/* These functions implement FAULT_FREEZE and FAULT_THROTTLE. */
void sim_disk_freeze(struct sim_disk *d, uint64_t until_us);
void sim_disk_throttle(struct sim_disk *d, uint64_t until_us, uint64_t sync_ms);

/* Makes the disk full until until_us. */
void sim_disk_fill(struct sim_disk *d, uint64_t until_us);

/* Returns true if the disk is full or was full in the last few seconds. A failed fsync of the
 * backlog counts, because the node then reports its disk as full (see space_is_full()). */
bool sim_disk_was_full(const struct sim_disk *d);

/* Returns true if the disk is stalled, slow or full. */
bool sim_disk_is_faulty(const struct sim_disk *d);
/* Returns true if the disk is faulty or busy. */
bool sim_disk_is_disturbed(const struct sim_disk *d);
/* Returns the appended entry at index, or NULL. */
const struct rlog_entry *sim_disk_entry(const struct sim_disk *d, uint64_t index);
/* Returns true if all entries up to index are written, and fsynced where required. */
bool sim_disk_claim(struct sim_disk *d, uint64_t index);

/* Returns the durable term and vote. */
void sim_disk_get_term(const struct sim_disk *d, uint64_t *ret_term, uint64_t *ret_vote);

/* Returns the newest snapshot's index, or 0. */
uint64_t sim_disk_snapshot(const struct sim_disk *d);
/* Works like sim_disk_snapshot(), but also considers a complete snapshot that is about to
 * become the newest, because it can survive a crash. */
struct log_position sim_disk_next_snapshot(const struct sim_disk *d);
/* Returns true if the log has this entry and it is fsynced. */
bool sim_disk_has_synced(const struct sim_disk *d, struct log_position position);
uint64_t sim_disk_last(const struct sim_disk *d); /* Returns the last entry's index. */
/* Finds the newest membership in the log or snapshot. Returns its index, or 0. */
uint64_t sim_disk_members(const struct sim_disk *d, struct rlog_members *ret_members);

/* link.c */
void sim_link_send(struct sim *s, uint32_t from, uint64_t to, const struct rlog_frame *frame);
/* Lets the parts of a large frame arrive on a link for length_us. Returns when the last one arrives. */
uint64_t sim_link_occupy(struct sim *s,
                         const struct sim_node *from,
                         const struct sim_node *to,
                         uint64_t length_us);
/* Sends the frame of an EVENT_SEND. */
void sim_link_event(struct sim *s, const struct sim_event *event);
/* Updates each node's is_linked array, which records the peer links that are up, after
 * a node has started or stopped, or was unplugged or plugged in. */
void sim_links_update(struct sim *s);

/* node.c */
uint64_t sim_node_now_ms(const struct sim *s);

/* Starts a node from the contents of its disk. */
void sim_node_start(struct sim *s, struct sim_node *n);

/* Kills a node's process, or crashes its machine if is_machine is true. */
void sim_node_kill(struct sim *s, struct sim_node *n, bool is_machine);
/* Schedules an event loop iteration soon. */
void sim_node_wake(struct sim *s, struct sim_node *n);

/* Passes an event to a running node. */
void sim_node_event(struct sim *s, struct sim_node *n, struct sim_event *event);
/* Kills a node after a fatal error and schedules its restart. */
void sim_node_die(struct sim *s, struct sim_node *n);
/* Quarantines the node's data. The node is then empty and recovering. */
void sim_node_quarantine(struct sim *s, struct sim_node *n);
/* Returns the time at which the given leader epoch ended or the next one began,
 * whichever was first. The next epoch must exist. */
uint64_t sim_epoch_over_us(const struct sim *s, uint64_t epoch);
struct sim_node *sim_leader(struct sim *s); /* Returns a serving leader, or NULL. */

/* Returns the queue "demo" in the node's state, or NULL. */
struct queue *sim_queue(struct sim_node *n);

/* client.c */
void sim_clients_open(struct sim *s);
void sim_clients_close(struct sim *s);

/* Passes an event to its client. */
void sim_client_event(struct sim *s, struct sim_event *event);

/* conn.c */
/* Closes all connections of a node that has crashed. */
void sim_conns_hang_up(struct sim *s, const struct sim_node *n);
/* Makes a random client connection stop passing data. The client and the node notice
 * that later. */
void sim_conns_cut_one(struct sim *s);
/* Sends a node's RPC messages to their clients, and takes ownership of them. */
void sim_conns_deliver(struct sim *s, struct sim_node *n, struct mail_list *mails);
/* Returns true if the connection of an arriving RPC message is still open. */
bool sim_conns_admit(struct sim *s, const struct sim_node *n, const struct rpc_msg *p);
void sim_conns_free(struct sim *s);

/* nemesis.c */
void sim_nemesis_open(struct sim *s);
void sim_nemesis_close(struct sim *s);

/* Injects the fault of an EVENT_FAULT. */
void sim_fault(struct sim *s, const struct sim_event *event);
/* Reports that a trigger has occurred on the node `it`, which starts the faults that
 * wait for it. `peer` is the other node involved, or 0. It is safe to call from a
 * node's callback, because each fault runs as a separate event. */
void sim_trigger(struct sim *s, enum trigger trigger, uint32_t it, uint32_t peer);

/* Returns true if frames in this direction are currently dropped. */
bool sim_is_cut(const struct sim *s, uint32_t from, uint32_t to);
/* Returns true during a FAULT_UNPLUG of the node. */
bool sim_is_unplugged(const struct sim *s, uint32_t id);
/* Returns true if the link between two nodes works in both directions, does not flap, and is not
 * occupied by a FAULT_BULK. */
bool sim_is_connected(const struct sim *s, uint32_t a, uint32_t b);
/* Returns the current rate of FAULT_LOSS, FAULT_SLOW, FAULT_TWICE or FAULT_SHUFFLE, in
 * per mille. */
uint32_t sim_fault_rate(const struct sim *s, enum fault_kind kind);
/* Returns the durability to use for a publish. That is `chosen`, unless the plan
 * currently forces another value. */
uint8_t sim_durability(const struct sim *s, uint8_t chosen);

/* Ends the fault phase. A second call stops the publishers. */
void sim_heal(struct sim *s);

/* importer.c */
void sim_importer_open(struct sim *s);
void sim_importer_close(struct sim *s);

/* Performs the next step of the import. */
void sim_importer_event(struct sim *s);

/* Checks the imported queue at the end of a run. */
void sim_importer_finish(struct sim *s, const struct sim_node *leader);

/* scheduler.c */
void sim_scheduler_open(struct sim *s);

/* Creates, checks or pauses the schedule. */
void sim_scheduler_event(struct sim *s);

/* Checks the schedule's messages at the end of a run. */
void sim_scheduler_finish(struct sim *s, const struct sim_node *leader);

/* operator.c */
void sim_operator_open(struct sim *s);
void sim_operator_close(struct sim *s);
/* Requests a membership change. Returns false if it is not possible now. */
bool sim_operator_request(struct sim *s, enum fault_kind kind, const struct sim_node *n);

/* Performs the next step of the current membership change. */
void sim_operator_event(struct sim *s);

/* Returns true if no membership change is pending. */
bool sim_operator_is_idle(const struct sim *s);

/* The voters of the committed membership, and of each later one that a node has in its log and that
 * may therefore take effect. Each set has the bit 1 << id for each voter. */
struct sim_voters {
    uint32_t count;
    uint32_t sets[SIM_NODES_MAX + 1];
};

void sim_get_voters(const struct sim *s, struct sim_voters *ret_voters);

/* Returns true if the set `nodes` contains a majority of each set of voters. */
bool sim_is_quorum(const struct sim_voters *voters, uint32_t nodes);

/* Returns true if the nodes other than n are a quorum, with and without a pending change. */
bool sim_can_spare(const struct sim *s, const struct sim_node *n);

#endif
