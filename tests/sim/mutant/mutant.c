/* The mutants that the simulator must detect, with targeted fault plans for those that
 * random faults rarely expose. */
#include "tests/sim/mutant/mutant.h"

#include <string.h>

/* Two nodes have the newest entries, and one of them loses its data. The other crashes
 * after it has sent its snapshot to the first, but before it has sent the later
 * entries. */
#define PLAN_HALF_REJOINED                                                                         \
    "0 durable - 3000 2, 2000 mark leader, 2000 isolate m2 3000, 2600 flip m1 100, "               \
    "2600/installed kill m0 8000, 2600/installed uncut -"

/* Only the leader and one follower have the newest entries, and that follower loses them in
 * a machine crash. The leader fails as soon as the follower has recovered. */
#define PLAN_LAST_COPY                                                                             \
    "0 durable - 3000 1, 1500 mark leader, 1500 sluggish m1 700 2000, "                            \
    "1800 isolate m2 400, 2200 crash m1 20, 2200/recovered isolate m0 2000"

/* All nodes are down for 6 seconds. One of the first two to return has a slow clock. */
#define PLAN_SLOW_CLOCK                                                                            \
    "1000 kill n1 6000, 1000 kill n2 6000, 1000 kill n3 8000, 1100 jump n1 0 -60000"

/* A follower stops receiving from its leader, which then crashes. This repeats five
 * times. */
#define PLAN_UNHEARD                                                                               \
    "1500 cut leader>f1 250, 1750 kill leader 100, 3000 cut leader>f1 250, "                       \
    "3250 kill leader 100, 4500 cut leader>f1 250, 4750 kill leader 100, "                         \
    "6000 cut leader>f1 250, 6250 kill leader 100, 7500 cut leader>f1 250, "                       \
    "7750 kill leader 100"

static const struct mutant mutants[] = {
    /* The mutants of the Raft log's ordering rules (R1 to R10 in
     * docs/internals/raft.md).
     *
     * R5 and R6 have no mutants, because breaking them only delays replication. Without
     * R5, a leader uses an outdated send cursor, but that is only an index range of a
     * log that the leader does not change. Without R6, entries are omitted, but the
     * follower then rejects the next message and they are sent again.
     * tests/unit/raft/test_rules.c tests both rules. */
    {.name = "r1", .what = "term and vote are not written", .broken = BROKEN_R1},
    {.name = "late-vote", .what = "term and vote reach the disk late", .broken = BROKEN_VOTE},
    {.name = "r2", .what = "an entry counts before it is written", .broken = BROKEN_R2},
    {.name = "r3", .what = "an entry counts before it is synced", .broken = BROKEN_R3},
    {.name = "r4",
     .what = "write completions of replaced entries are counted",
     .broken = BROKEN_R4},
    {.name = "r7", .what = "entries are applied before the commit", .broken = BROKEN_R7},
    /* A follower falls behind while its snapshot waits for the disk. */
    {.name = "r8",
     .what = "a local snapshot continues after a newer one was installed",
     .broken = BROKEN_R8,
     .plan = "0 durable - 5000 1, 1000 mark leader, 1000 sluggish m1 2000 6000, "
             "3000 isolate m1 3000"},
    {.name = "r9",
     .what = "a log that does not connect to its snapshot is kept",
     .broken = BROKEN_R9},
    {.name = "r10", .what = "a failed fsync is ignored", .broken = BROKEN_R10},
    /* The mutants of the workarounds for defects in the third-party Raft library (the G
     * rules in docs/internals/raft.md).
     *
     * G5 has no mutant, because the library almost always detects that case itself. The
     * defects behind G8 (a busy loop), G11 (a read of the wrong union member) and G12
     * (excess traffic) have no visible effect on a cluster.
     * tests/unit/raft/test_guards.c tests all four. */
    {.name = "g1", .what = "replies to older terms are sent unchanged", .broken = BROKEN_G1},
    {.name = "g2",
     .what = "a leader changes the membership without a barrier of its own term",
     .broken = BROKEN_G2},
    {.name = "g3",
     .what = "a membership change is sent in the middle of a message",
     .broken = BROKEN_G3,
     .needs_members = true},
    {.name = "g4", .what = "rejections below the match index are accepted", .broken = BROKEN_G4},
    {.name = "g6",
     .what = "entries from before the start of the log are appended",
     .broken = BROKEN_G6,
     .plan = "0 twice - 4000 1000, 100 grow -, 100 grow -",
     .needs_members = true},
    {.name = "g9",
     .what = "a membership change is submitted with other entries",
     .broken = BROKEN_G9,
     .needs_members = true},
    {.name = "g10",
     .what = "a pre-vote refusal echoes the candidate's term",
     .broken = BROKEN_G10,
     .plan = "1500 mark leader, 1500 isolate m0 3000, 1500/elected mute it 500, "
             "1500/elected*2 mute it 15000, 1500/elected*2 kill it 15000"},
    /* A new node restarts, and only that node receives the change that makes it a
     * voter. */
    {.name = "g13",
     .what = "a membership change is forgotten when the next one arrives",
     .broken = BROKEN_G13,
     .plan = "300 grow -, 300/change*2 cut it>n1 2000, 300/change*2 cut it>n2 2000, "
             "300/change*2 cut it>n3 2000, 300/change*2 kill n4 1, "
             "300/truncate+1 mute n4 2000",
     .needs_members = true},
    /* The mutants of the rules for recovery after a crash (docs/internals/raft.md).
     *
     * The rule LOST_TAIL, by which a leader stops counting entries that a peer has
     * lost, has no mutant. Breaking it only causes a delay, because the peer eventually
     * receives a snapshot. tests/unit/raft/test_recovery.c tests it. */
    {.name = "no-recovery",
     .what = "a node skips the recovering state after a crash",
     .broken = BROKEN_GATE},
    {.name = "recovery-any-term",
     .what = "a commit of any term ends recovery",
     .broken = BROKEN_GATE_TERM,
     .plan = PLAN_LAST_COPY,
     .needs_no_paging = true},
    {.name = "recovery-ends-early",
     .what = "the first commit of a leader's term ends recovery",
     .broken = BROKEN_GATE_END,
     .plan = PLAN_LAST_COPY,
     .needs_no_paging = true},
    {.name = "recovery-never-votes",
     .what = "a recovering node never votes, even if all voters are present",
     .broken = BROKEN_GATE_RELAX,
     .needs_chaos = true},
    {.name = "empty-node-votes",
     .what = "a node with quarantined data may vote before it has caught up",
     .broken = BROKEN_GATE_STRICT,
     .plan = PLAN_HALF_REJOINED,
     .needs_chaos = true},
    /* Both followers lose several seconds of entries that the leader has in a snapshot.
     * One follower is elected and the other crashes, so the new leader needs the old
     * one for a quorum. The crashed node returns after the liveness bound, but while the clients
     * still create their queues. */
    {.name = "snapshot-ahead",
     .what = "a snapshot ahead of the leader's log is not treated as a conflict",
     .broken = BROKEN_AHEAD,
     .plan = "0 durable - 3400 1, 800 mark leader, 800 sluggish m1 2600 4000, "
             "800 sluggish m2 2600 4000, 3400 isolate m0 7000, 3400 crash m1 20, "
             "3400 crash m2 20, 3400/vote+30 kill it 4000, 3400/vote+30 uncut -",
     .needs_no_paging = true,
     .needs_chaos = true},
    {.name = "empty-node-trusted",
     .what = "a node with quarantined data skips the recovering state",
     .broken = BROKEN_REJOIN,
     .plan = PLAN_HALF_REJOINED},
    /* Node 3 misses the first election. Node 1 loses its volume and reaches only node 3. */
    {.name = "second-cluster",
     .what = "a majority of nodes without a history creates a cluster",
     .broken = BROKEN_FOUND,
     .plan = "0 isolate n3 2000, 2000 wipe n1 20 1, 2000 isolate n2 4000"},
    /* The leader is paused and replaced. One follower loses its volume and then reaches
     * only the old leader. */
    {.name = "forgotten-term",
     .what = "a node that lost its volume takes its term from one peer",
     .broken = BROKEN_BLANK,
     .plan = "1500 mark leader, 1500 isolate m0 1990, 1500 pause m0 2000, "
             "3450 wipe m1 20 1, 3450 isolate m2 3000"},
    {.name = "diverged-apply",
     .what = "a node applies different entries than the others",
     .broken = BROKEN_CHAIN},
    /* The mutants of the simulated disk. */
    {.name = "sync", .what = "a write is reported as fsynced", .broken = BROKEN_SYNC},
    /* The mutants of a node's behaviour. */
    /* One node is down, and the other two lose power when their snapshots are
     * stored. */
    {.name = "early-trim",
     .what = "the log is trimmed before the archives have synced",
     .broken = BROKEN_TRIM,
     .plan = "1000 kill f1 5000, 1000 sluggish all 5000 1, 2000/stored crash it 2000, "
             "2000/stored*2 crash all 200",
     .needs_no_paging = true,
     .needs_chaos = true},
    {.name = "no-fencing",
     .what = "a leader sends output immediately after a pause",
     .broken = BROKEN_FENCED},
    {.name = "late-fencing",
     .what = "a leader sends output after its followers' suspicion time",
     .broken = BROKEN_SUSPECTED},
    {.name = "no-epoch-wait",
     .what = "a leader does not wait for an entry of its term",
     .broken = BROKEN_EPOCH},
    /* The mutants of the queue. */
    {.name = "no-fsync-flag",
     .what = "entries of durability 2 are not synced",
     .broken = BROKEN_FLAG},
    {.name = "early-reply", .what = "replies leave before the commit", .broken = BROKEN_EARLY},
    /* In this plan, deliveries of durability 0 wait for a commit while their messages
     * are deleted. */
    {.name = "stale-read",
     .what = "an admin read does not wait for a commit",
     .broken = BROKEN_READ,
     .plan = "0 durable - 9000 0, 500 sluggish all 9000 200"},
    {.name = "no-session-undo",
     .what = "session changes are not rolled back",
     .broken = BROKEN_UNDO},
    {.name = "double-apply", .what = "a record is applied twice", .broken = BROKEN_TWICE},
    {.name = "failover-requeues",
     .what = "an in-flight message is requeued at failover",
     .broken = BROKEN_HOLD},
    /* In this plan, messages of durability 0 get ids with later timestamps than the
     * last log entry. All nodes then restart with their clocks set back, so cluster
     * time resumes from the log's last timestamp. */
    {.name = "no-id-floor",
     .what = "a new leader's ids start at the current time",
     .broken = BROKEN_FLOOR,
     .plan = "1000 durable - 9000 0, 2000 stall all 800, 2700 jump all 0 -60000, "
             "2700 kill all 100"},
    {.name = "unsaved-sessions",
     .what = "a new leader epoch saves no sessions",
     .broken = BROKEN_SAVE},
    {.name = "short-delay", .what = "a delay ends 300 ms early", .broken = BROKEN_DELAY},
    {.name = "arrival-order",
     .what = "messages are delivered in arrival order",
     .broken = BROKEN_ORDER},
    {.name = "nack-deletes", .what = "a nacked message is deleted", .broken = BROKEN_NACK},
    {.name = "session-end-deletes",
     .what = "a session's first message is deleted when the session ends",
     .broken = BROKEN_END},
    {.name = "failover-drops-lease",
     .what = "a lease is dropped at failover",
     .broken = BROKEN_LEASE},
    {.name = "lease-number-reset",
     .what = "lease numbers restart when a message is requeued",
     .broken = BROKEN_HANDLE},
    {.name = "stale-delete",
     .what = "a delete with a rejected handle is confirmed",
     .broken = BROKEN_DELETE},
    {.name = "attempt-not-logged",
     .what = "only the leader remembers a receive attempt",
     .broken = BROKEN_ATTEMPT,
     .plan = PLAN_UNHEARD},
    {.name = "exhausted-delivery",
     .what = "a message that waits at max-deliveries is delivered again",
     .broken = BROKEN_EXHAUST},
    {.name = "delivery-count-reset",
     .what = "the end of a lease resets the delivery count",
     .broken = BROKEN_COUNT},
    {.name = "blocked-attempt",
     .what = "a message behind a dead-lettered one uses an attempt",
     .broken = BROKEN_BLOCKED},
    {.name = "retry-count-reset",
     .what = "a delivery resets the retry count",
     .broken = BROKEN_RETRY_COUNT},
    {.name = "no-retry-delay",
     .what = "a requeued message has no retry delay",
     .broken = BROKEN_RETRY},
    {.name = "no-key-order",
     .what = "ordered keys do not block later messages",
     .broken = BROKEN_KEYS},
    {.name = "no-key-limit", .what = "the key limit is ignored", .broken = BROKEN_LIMIT},
    {.name = "unfair-keys", .what = "fair keys are served by age alone", .broken = BROKEN_FAIR},
    {.name = "dedup-forgotten",
     .what = "a deduplication id is deleted with its message",
     .broken = BROKEN_DEDUP},
    {.name = "short-producer-window",
     .what = "a producer recognizes only the retry of its last publish",
     .broken = BROKEN_PRODUCER},
    {.name = "late-retention", .what = "retention ends a second late", .broken = BROKEN_LATE},
    {.name = "task-duplicates",
     .what = "a task leaves a copy of each message that it moves",
     .broken = BROKEN_BOTH},
    {.name = "task-loses-message",
     .what = "a moved message is lost at failover",
     .broken = BROKEN_NEITHER},
    {.name = "task-keeps-count",
     .what = "a moved message keeps its delivery count",
     .broken = BROKEN_TASK_RESET},
    {.name = "task-moves-new",
     .what = "a task moves messages that were dead-lettered after its start",
     .broken = BROKEN_SCOPE},
    {.name = "task-skips-old",
     .what = "a task skips messages that were dead-lettered just before its start",
     .broken = BROKEN_BEHIND},
    {.name = "task-too-fast", .what = "the steps of a task run 50 ms early", .broken = BROKEN_RATE},
    {.name = "cancel-loses-count",
     .what = "a cancelled task loses its count",
     .broken = BROKEN_CANCEL},
    {.name = "task-not-resumed",
     .what = "a new leader does not resume tasks",
     .broken = BROKEN_RESUME},
    /* The mutants of AMQP links. */
    {.name = "extra-credit", .what = "a link has one extra credit", .broken = BROKEN_CREDIT},
    {.name = "uncounted-delivery",
     .what = "the last delivery on a link is not counted",
     .broken = BROKEN_UNSEEN},
    {.name = "early-presettled",
     .what = "a presettled message is sent before the commit",
     .broken = BROKEN_TAKE,
     .plan = "2000 isolate leader 2000, 5000 isolate leader 2000, 8000 isolate leader "
             "2000"},
    {.name = "leaked-temporary-queue",
     .what = "a new leader never deletes the temporary queues that it inherits",
     .broken = BROKEN_TEMPORARY_LEAK},
    {.name = "early-temporary-deletion",
     .what = "a new leader deletes a temporary queue before its owner can reattach",
     .broken = BROKEN_TEMPORARY_EARLY},
    {.name = "double-ttl", .what = "the time to live is doubled", .broken = BROKEN_TTL},
    {.name = "unreplicated-reason",
     .what = "only the leader stores a failure reason",
     .broken = BROKEN_REASON},
    {.name = "snapshot-loses-message",
     .what = "a snapshot lacks one message",
     .broken = BROKEN_SNAPSHOT},
    {.name = "snapshot-corrupts-body",
     .what = "a snapshot has a wrong byte in a body",
     .broken = BROKEN_BODY},
    /* The mutants of the cluster clock. */
    {.name = "clock",
     .what = "cluster time follows the leader's clock alone",
     .broken = BROKEN_CLOCK,
     .plan = "2000 jump leader 0 3600000"},
    {.name = "clock-start",
     .what = "a new leader starts from its own clock",
     .broken = BROKEN_CLOCK_START,
     .plan = "0 jump n1 0 3600000, 2000 kill all 300, 4000 kill all 300"},
    {.name = "clock-lag-kept",
     .what = "the lag remains after the later clock has proved wrong",
     .broken = BROKEN_CLOCK_LAG_KEPT,
     .plan = "1000 kill n1 500, 1000 kill n2 500, 1000 kill n3 3000, 1100 jump n1 0 60000"},
    {.name = "clock-step",
     .what = "cluster time ignores a forward step of all clocks",
     .broken = BROKEN_CLOCK_STEP,
     .plan = "3000 jump all 0 28800000"},
    {.name = "clock-slow",
     .what = "cluster time keeps its speed when it is ahead of all clocks",
     .broken = BROKEN_CLOCK_SLOW,
     .plan = "3000 jump all 0 -60000"},
    {.name = "clock-back",
     .what = "cluster time goes back when it is ahead of all clocks",
     .broken = BROKEN_CLOCK_BACK,
     .plan = "3000 jump all 0 -60000"},
    {.name = "clock-restart",
     .what = "each restart of all nodes loses the length of the outage",
     .broken = BROKEN_CLOCK_RESTART,
     .plan = "2000 kill all 1500, 5000 kill all 1500, 8000 kill all 1500"},
    {.name = "clock-lag",
     .what = "cluster time steps forward after it has started from a slow clock",
     .broken = BROKEN_CLOCK_LAG,
     .plan = PLAN_SLOW_CLOCK},
    {.name = "clock-lag-failover",
     .what = "the next leader forgets that cluster time has started from a slow clock",
     .broken = BROKEN_CLOCK_LAG_FAILOVER,
     .plan = PLAN_SLOW_CLOCK ", 10000 kill leader 100"},
    /* The mutants of topics. */
    {.name = "no-filter",
     .what = "every message passes the filter of a subscription",
     .broken = BROKEN_FILTER},
    {.name = "replay-new-time",
     .what = "a replayed message has a new time",
     .broken = BROKEN_RESTAMP},
    {.name = "replay-restarts", .what = "a new leader restarts a replay", .broken = BROKEN_REWIND},
    {.name = "replay-ends-early",
     .what = "a new leader ends a replay early",
     .broken = BROKEN_SHORT},
    {.name = "pause-ignored",
     .what = "a paused subscription gets new messages",
     .broken = BROKEN_OVERTAKE},
    {.name = "no-subscription-order",
     .what = "a subscription ignores the key order",
     .broken = BROKEN_HISTORY_REPORT},
    {.name = "redrive-loses-message",
     .what = "a subscription's dead letter is lost in its redrive",
     .broken = BROKEN_DROPPED},
    {.name = "manifest-checksum",
     .what = "a rollback leaves a segment's checksum wrong",
     .broken = BROKEN_MANIFEST},
    {.name = "trim-unreceived",
     .what = "a full disk trims messages that a subscription has not received",
     .broken = BROKEN_TRIM_NEEDED,
     .plan = "3000 full all 2000, 7000 full all 2000"},
    {.name = "evict-last-copy",
     .what = "nodes with full disks evict archive files regardless of their peers",
     .broken = BROKEN_EVICT_NEEDED,
     .plan = "3000 full all 700, 5000 full all 700, 7000 full all 7000"},
    /* The mutants of queues that are bound to topics. */
    {.name = "match-lost",
     .what = "the subscription in a topic's second slot misses messages that match its "
             "filter",
     .broken = BROKEN_MATCHES},
    {.name = "failover-drops-filter",
     .what = "after a failover, the filters of bound queues match every message",
     .broken = BROKEN_PREDICATE},
    {.name = "resume-skips-lag",
     .what = "a bound queue does not catch up after a pause",
     .broken = BROKEN_RESUME_LAG},
    {.name = "deleted-copy-returns",
     .what = "a delete from a bound queue is confirmed, but the copy remains",
     .broken = BROKEN_COPY_RETURNS},
    {.name = "binding-outlives-key",
     .what = "a binding is not suspended when its access key is deleted",
     .broken = BROKEN_GRANT},
    {.name = "rewind-skips-lag",
     .what = "a rewind forgets the messages by which a subscription lags",
     .broken = BROKEN_REWIND_LAG},
    /* The mutants of accounts and of the limits of dead-letter queues. */
    {.name = "account-rollback",
     .what = "a rollback refunds an archived message to the wrong account",
     .broken = BROKEN_ACCOUNT_UNDO},
    {.name = "account-dead-letter",
     .what = "a dead letter in another queue is no longer charged to its publisher",
     .broken = BROKEN_ACCOUNT_MOVE},
    {.name = "dead-letter-limit",
     .what = "dead letters enter a queue that is full",
     .broken = BROKEN_DEAD_LIMIT},
    {.name = "dead-letter-hidden",
     .what = "exhaust-on=delivery stops delivering although the dead-letter queue is full",
     .broken = BROKEN_DEAD_SPACE},
    {.name = "outage-exhausts",
     .what = "a default delivery limit applies during an outage of the consumers",
     .broken = BROKEN_OUTAGE},
    {.name = "content-dedup-ignored",
     .what = "content-dedup derives no deduplication id",
     .broken = BROKEN_CONTENT_DEDUP},
    /* The mutants of paging. */
    {.name = "unsynced-backlog",
     .what = "a snapshot is finished before the backlog files are synced",
     .broken = BROKEN_BACKLOG_SYNC},
    {.name = "unsynced-page-out",
     .what = "a snapshot covers a PAGE_OUT entry that no majority had to sync",
     .broken = BROKEN_TRIM_MAJORITY,
     .plan = "0 durable - 9000 1"},
    {.name = "early-install",
     .what = "a snapshot is installed without waiting for the backlog segments",
     .broken = BROKEN_KEEP_COPY,
     .plan = "3000 kill f1 2000, 6000 kill f2 2000"},
    /* The term must change while the node is down. Otherwise it learns from the leader that its
     * log is committed (rule HEARD_COMMIT), and needs no search. */
    {.name = "unapplied-page-out",
     .what = "a snapshot replaces PAGE_OUT entries that the node has not applied",
     .broken = BROKEN_KEEP_UNAPPLIED,
     .plan = "3000 kill leader 2000, 6000 kill leader 2000"},
    {.name = "unproven-commit",
     .what = "a node applies its entire log before it installs a snapshot",
     .broken = BROKEN_KEEP_UNCOMMITTED,
     .plan = "3000 isolate leader 4000"},
    {.name = "unsynced-removal",
     .what = "the record that empties a segment is not synced",
     .broken = BROKEN_REMOVAL},
    {.name = "reopened-segment",
     .what = "a new leader appends to the segments of earlier leaders",
     .broken = BROKEN_REOPEN},
    {.name = "backlog-evicted",
     .what = "a node with a full disk evicts backlog files",
     .broken = BROKEN_EVICT,
     .plan = "4000 full f1 2000"},
    {.name = "no-shared-rule",
     .what = "a shared segment holds no resident messages back",
     .broken = BROKEN_SHARED_RULE},
    {.name = "no-key-rule",
     .what = "a key segment holds no resident messages back",
     .broken = BROKEN_KEY_RULE},
    {.name = "late-session",
     .what = "a session changes before the snapshot in progress has written it",
     .broken = BROKEN_TOUCH_SESSION},
    {.name = "seal-omits-row",
     .what = "a block of statistics lacks its first row",
     .broken = BROKEN_STATS_SEAL},
    {.name = "no-delay-rule",
     .what = "a delay segment of an ordered queue holds no resident messages back",
     .broken = BROKEN_DELAY_RULE},
    {.name = "forgotten-key",
     .what = "the pager does not plan a message key again after its messages have left",
     .broken = BROKEN_KEY_PLAN},
    /* The mutants of the memory admission. */
    {.name = "unadmitted-publish",
     .what = "messages are stored although memory is exhausted",
     .broken = BROKEN_ADMIT_STORE},
    {.name = "unbounded-reserve",
     .what = "a starved queue can always page in more messages",
     .broken = BROKEN_ADMIT_PROGRESS},
    {.name = "unadmitted-catch-up",
     .what = "subscriptions read the archive although memory is exhausted",
     .broken = BROKEN_ADMIT_CATCH_UP},
    /* The mutants of the work budget. */
    {.name = "unbudgeted-timers",
     .what = "all due timers fire in one iteration",
     .broken = BROKEN_WORK_TIMERS},
    {.name = "unbudgeted-requests",
     .what = "all waiting requests are handled in one iteration",
     .broken = BROKEN_WORK_REQUESTS},
    {.name = "endless-turn",
     .what = "a timer finishes its work regardless of the cost",
     .broken = BROKEN_WORK_TURN},
    {.name = "idle-forever",
     .what = "an idle queue has no expiry timer",
     .broken = BROKEN_IDLE_EXPIRY},
    /* The mutants of transparent failover. */
    {.name = "no-logged-reply", .what = "replies are not logged", .broken = BROKEN_LOGGED_REPLY},
    {.name = "late-logged-reply",
     .what = "a logged reply is in a later entry than its records",
     .broken = BROKEN_APART},
    {.name = "no-buffered-reply",
     .what = "replies that needed no record are not logged",
     .broken = BROKEN_KEPT},
    {.name = "stale-epoch-frame",
     .what = "frames of an old leader epoch are accepted",
     .broken = BROKEN_FRAME_EPOCH,
     .plan = "0 twice - 9000 300, 2000 kill leader 300, 4000 kill leader 300, 6000 "
             "kill leader 300"},
    {.name = "duplicate-frame", .what = "a channel accepts a frame twice", .broken = BROKEN_FRAME},
    {.name = "snapshot-skips-replies",
     .what = "clients stay connected although a snapshot may have skipped their logged "
             "replies",
     .broken = BROKEN_BLIND,
     .plan = "1000 mark leader, 1500 cut m0>m1 1500, 3000 kill m0 2000"},
    {.name = "endless-retries",
     .what = "a gateway retries a request that kills every leader",
     .broken = BROKEN_RETRY_LIMIT,
     .plan = "2000 poison - 0, 4000 poison - 0, 6000 poison - 0, 8000 poison - 0"},
    {.name = "no-overflow",
     .what = "a topic does not keep the messages for a JMS subscriber that is behind",
     .broken = BROKEN_OVERFLOW},
    {.name = "reattach-resends-all",
     .what = "a reattached session is sent all its messages again",
     .broken = BROKEN_RESEND},
    {.name = "reattach-skips-unsent",
     .what = "a reattached session is not sent the messages that it missed",
     .broken = BROKEN_UNSENT},
    {.name = "no-link-wait", .what = "links do not wait for their node", .broken = BROKEN_AWAIT},
    {.name = "forget-extended",
     .what = "a reattached client loses its extended mode",
     .broken = BROKEN_EXTENDED},
    {.name = "unlogged-presettled",
     .what = "a presettled delivery is not logged",
     .broken = BROKEN_TAKEN,
     .plan = PLAN_UNHEARD},
    /* One follower reattaches its clients late after each leadership transfer. */
    {.name = "missed-copies",
     .what = "a copy subscriber stays connected although it has missed messages",
     .broken = BROKEN_MISSED,
     .plan = "2000 transfer -, 2000/serving pause f1 250, 4000 transfer -, "
             "4000/serving pause f2 250, 6000 transfer -, 6000/serving pause f1 250, "
             "8000 transfer -, 8000/serving pause f2 250"},
    {.name = "transfer-drops-replies",
     .what = "a leadership transfer omits the replies for durability 0",
     .broken = BROKEN_PASSED,
     .plan = "1000 durable - 9000 0, 1000 slow - 9000 100, 2000 transfer -, 3000 "
             "transfer -, "
             "4000 transfer -, 5000 transfer -, 6000 transfer -, 7000 transfer -, "
             "8000 transfer -, 9000 transfer -"},
    /* The mutants of transactions. */
    {.name = "split-transaction",
     .what = "the sends and the acks of a transaction are in different log entries",
     .broken = BROKEN_SPLIT},
    {.name = "unlogged-outcome",
     .what = "a committed transaction is retried after a failover",
     .broken = BROKEN_OUTCOME,
     .plan = PLAN_UNHEARD},
    /* The mutant of client batches. */
    {.name = "unlogged-batch",
     .what = "a failover retries a batch whose publishes are in the log",
     .broken = BROKEN_BATCH_UNLOGGED,
     .plan = PLAN_UNHEARD},
    /* The mutants of pausing, ack timeouts and isolation. */
    {.name = "queue-pause",
     .what = "the leader dispatches the messages of a paused queue",
     .broken = BROKEN_QUEUE_PAUSE},
    {.name = "ack-timeout-late",
     .what = "a message stays in flight after its ack timeout",
     .broken = BROKEN_ACK_TIMEOUT},
    {.name = "link-kept",
     .what = "the links of a lost node are never released",
     .broken = BROKEN_LINK_KEPT,
     .plan = "1500 isolate leader 8400, 2500 jump all 0 20000"},
    {.name = "shared-loss",
     .what = "the loss of a consumer is blamed on all its messages",
     .broken = BROKEN_SHARED_LOSS},
    {.name = "node-loss",
     .what = "the loss of a node uses up delivery attempts",
     .broken = BROKEN_NODE_LOSS},
    /* The mutants of the fence of a moving queue. */
    {.name = "fence-send", .what = "a fenced queue accepts a message", .broken = BROKEN_FENCE_SEND},
    {.name = "fence-timers",
     .what = "an expired lease dead-letters a message of a fenced queue",
     .broken = BROKEN_FENCE_TIMERS},
    /* The mutants of selective consumers. */
    {.name = "selector-lost",
     .what = "a reattached link loses its selector",
     .broken = BROKEN_SELECTOR,
     .plan = "2000 transfer -, 3000 transfer -, 4000 transfer -, 5000 transfer -, "
             "6000 transfer -, 7000 transfer -, 8000 transfer -, 9000 transfer -"},
    {.name = "undeliverable",
     .what = "the leader ignores undeliverable-here",
     .broken = BROKEN_EXCLUSION},
    {.name = "group-lost",
     .what = "a new leader does not know the owners of message groups",
     .broken = BROKEN_GROUP_RESTORE,
     .plan = "2000 transfer -, 3000 transfer -, 4000 transfer -, 5000 transfer -, "
             "6000 transfer -, 7000 transfer -, 8000 transfer -, 9000 transfer -"},
    {.name = "group-stuck",
     .what = "links do not return to the messages of a group whose owner has left",
     .broken = BROKEN_GROUP_RELEASE},
    /* The mutants of the handling of unresponsive followers. */
    {.name = "no-pause",
     .what = "a stopped follower gets new deliveries",
     .broken = BROKEN_PAUSE,
     .plan = "2000 pause f1 2000, 5000 pause f2 2000"},
    {.name = "no-unpause",
     .what = "deliveries do not resume when a follower is back",
     .broken = BROKEN_UNPAUSE,
     .plan = "2000 pause f1 600"},
    {.name = "echo-up",
     .what = "the leader accepts any frame as an echo of its heartbeat",
     .broken = BROKEN_ECHO_UP,
     .plan = "2000 cut leader>f1 2000, 5000 cut leader>f2 2000"},
    {.name = "echo-down",
     .what = "a follower accepts any frame as an echo of its heartbeat",
     .broken = BROKEN_ECHO_DOWN,
     .plan = "2000 cut f1>leader 2000, 5000 cut f2>leader 2000"},
    {.name = "revoke-after-send",
     .what = "messages are released although their reply was sent",
     .broken = BROKEN_REVOKE,
     .plan = "1000 cut f1>leader 500, 2000 cut f2>leader 500, 3000 cut f1>leader 500, "
             "4000 cut f2>leader 500, 5000 cut f1>leader 500, 6000 cut f2>leader 500"},
    /* The mutants of liveness. They lose nothing, and the cluster recovers when the fault ends. */
    {.name = "slowest-follower",
     .what = "a leader accepts no entries while a follower lags",
     .broken = BROKEN_SLOWEST_FOLLOWER,
     .plan = "1000 freeze f1 5000"},
    {.name = "slow-reads",
     .what = "reads that each take less than a second never make a disk slow",
     .broken = BROKEN_SLOW_READS,
     .plan = "4000 throttle leader 9000 800"},
    {.name = "snapshot-postponed",
     .what = "admin commands add entries while a snapshot waits for the last commit",
     .broken = BROKEN_SNAPSHOT_POSTPONED,
     .plan = "3000 throttle n1 9000 300, 3000 throttle n2 9000 300, 3000 throttle n3 9000 300"},
    {.name = "first-candidate",
     .what = "a node ignores other candidates while one keeps asking for its vote",
     .broken = BROKEN_FIRST_CANDIDATE,
     .plan = "1000 deaf f1 6000, 2000 kill leader 100"},
    /* The followers were slow recently, so the leader's slow disk causes no transfer. */
    {.name = "stalled-leader",
     .what = "a leader with a hung disk and a cut link keeps leading",
     .broken = BROKEN_STALLED,
     .plan = "1000 mark leader, 1000 stall m1 1300, 1000 stall m2 1300, 3000 stall m0 6000, "
             "3000 cut m2>m0 6000"},
    {.name = "log-lag",
     .what = "a leader with a hung disk avoids followers whose disks have recovered",
     .broken = BROKEN_LOG_LAG,
     .plan = "1000 mark leader, 1000 stall m1 1300, 1000 stall m2 1300, 4000 stall m0 6000"},
    /* The mutants of ledgers. */
    {.name = "ledger-drop",
     .what = "the messages of a dropped segment are not counted",
     .broken = BROKEN_LEDGER_ADD},
    {.name = "ledger-undo",
     .what = "a rollback does not restore the ledger",
     .broken = BROKEN_LEDGER_UNDO},
    {.name = "outcome-undo",
     .what = "a rollback keeps the outcome of a message",
     .broken = BROKEN_OUTCOME_UNDO},
    /* The mutant of imports. */
    {.name = "import-unread",
     .what = "a new leader forgets that an import has skipped unread messages",
     .broken = BROKEN_IMPORT_UNREAD,
     .plan = "2500 kill leader 100, 4500 kill leader 100"},
    {.name = "import-restart",
     .what = "a new leader starts an import from the beginning",
     .broken = BROKEN_IMPORT_RESTART,
     .plan = "2500 kill leader 100, 4500 kill leader 100"},
};

size_t
mutant_count(void)
{
    return sizeof mutants / sizeof mutants[0];
}

const struct mutant *
mutant_at(size_t i)
{
    return &mutants[i];
}

const struct mutant *
mutant_find(const char *name)
{
    for (size_t i = 0; i < mutant_count(); i++)
        if (strcmp(mutants[i].name, name) == 0)
            return &mutants[i];
    return NULL;
}
