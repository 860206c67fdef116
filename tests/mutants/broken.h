/* Lists the mutants, which are deliberate faults that the tests and the simulator must
 * detect.
 *
 * One mutant at a time is active in the entire process. The production code contains
 * none of them. The rules of the log and the replica are broken in copies of their
 * sources, to which the build applies tests/mutants/edits. Wrappers in the simulator
 * (tests/sim) inject the other faults. */
#ifndef HF_TESTS_MUTANTS_BROKEN_H
#define HF_TESTS_MUTANTS_BROKEN_H

#include <stdbool.h>

enum broken {
    BROKEN_NOTHING,
    /* Each of these disables the rule of the same name in docs/internals/raft.md. */
    BROKEN_G1,
    BROKEN_G2,
    BROKEN_G3,
    BROKEN_G4,
    BROKEN_G5,
    BROKEN_G6,
    BROKEN_G8,
    BROKEN_G9,
    BROKEN_G10,
    BROKEN_G11,
    BROKEN_G12,
    BROKEN_G13,
    BROKEN_R1,
    BROKEN_R2,
    BROKEN_R3,
    BROKEN_R4,
    BROKEN_R5,
    BROKEN_R6,
    BROKEN_R7,
    BROKEN_R8,
    BROKEN_R9,
    BROKEN_R10,
    BROKEN_GATE,
    BROKEN_GATE_TERM,
    BROKEN_GATE_END,
    BROKEN_GATE_RELAX,
    BROKEN_GATE_STRICT,
    BROKEN_GATE_NEW,
    BROKEN_HISTORY_SYNC,
    BROKEN_HISTORY_LINKS,
    BROKEN_PROPOSED,
    BROKEN_UNRELATED,
    BROKEN_FOUND,
    BROKEN_BLANK,
    BROKEN_LOST_TAIL,
    BROKEN_AHEAD,
    BROKEN_SNAPSHOT_ACK,
    BROKEN_ELECTABLE,
    BROKEN_STANDBY,
    BROKEN_DEMOTE,
    BROKEN_DEMOTED,
    BROKEN_STALLED,
    BROKEN_LOG_LAG,
    BROKEN_EPOCH,
    BROKEN_TRIM,
    BROKEN_TRIM_MAJORITY,
    BROKEN_KEEP_COPY,
    BROKEN_RETAIN,
    BROKEN_CONTINUE,
    BROKEN_PAD,
    BROKEN_LARGE_FRAME,
    /* One node's applied hash is wrong, and the nodes must detect that themselves. */
    BROKEN_CHAIN,

    BROKEN_SYNC,   /* Disk: reports an fsync after only writing. */
    BROKEN_VOTE,   /* Disk: stores the term and vote late. */
    BROKEN_FENCED, /* Node: a leader sends output immediately after a suspension. */
    /* Node: a leader without a quorum is fenced only after the election timeout. */
    BROKEN_SUSPECTED,
    /* Node: after its data was quarantined, a node does not follow the strict recovery
     * rule (GATE_STRICT in docs/internals/raft.md). */
    BROKEN_REJOIN,
    BROKEN_FLAG,  /* Broker: entries that need an fsync lack is_sync. */
    BROKEN_EARLY, /* Broker: replies are sent before their required batch commits. */
    BROKEN_READ,  /* Broker: the reply to an admin read does not wait for a commit. */
    BROKEN_UNDO,  /* Queue: changes to sessions are not rolled back. */
    BROKEN_TWICE, /* Queue: one record of an entry is applied twice. */
    BROKEN_HOLD,  /* Queue: a session loses an in-flight message at failover. */
    /* Queue: a new leader ignores the lower bound for message ids that its leader epoch
     * sets. */
    BROKEN_FLOOR,
    /* Queue: a new leader does not keep sessions for their consumers to resume. */
    BROKEN_SAVE,
    BROKEN_DELAY, /* Queue: a delay ends 300 ms early. */
    /* Queue: messages are delivered by arrival instead of in the queue's delivery
     * order. */
    BROKEN_ORDER,
    BROKEN_NACK,        /* Queue: a rejected message is not dead-lettered. */
    BROKEN_END,         /* Queue: a session that ends loses in-flight messages. */
    BROKEN_LEASE,       /* Queue: a lease is dropped at failover. */
    BROKEN_HANDLE,      /* Queue: lease numbers restart when a message is requeued. */
    BROKEN_COUNT,       /* Queue: the delivery count is reset when a lease ends. */
    BROKEN_SNOOZE,      /* Queue: a snooze uses an attempt. */
    BROKEN_PROMOTE,     /* Queue: a promotion skips paged-out messages. */
    BROKEN_RETRY,       /* Queue: a requeued message skips its retry delay. */
    BROKEN_BLOCKED,     /* Queue: a message is not marked as blocked behind a failed one. */
    BROKEN_RETRY_COUNT, /* Queue: a delivery resets the retry count. */
    BROKEN_KEYS,        /* Queue: an ordered message key blocks no messages. */
    BROKEN_LIMIT,       /* Queue: a message key has no in-flight limit. */
    BROKEN_SNAPSHOT,    /* Queue: a snapshot lacks one message. */
    BROKEN_BODY,        /* Queue: a snapshot has one wrong byte in a body. */

    /* In the fair key mode, messages are delivered by age alone, regardless of their
     * message keys. */
    BROKEN_FAIR,
    BROKEN_DEDUP,      /* A deduplication id is deleted with its message. */
    BROKEN_PRODUCER,   /* A producer recognizes only the retry of its last publish. */
    BROKEN_LATE,       /* Retention ends one second late. */
    BROKEN_BOTH,       /* A task leaves a copy of each message that it moves. */
    BROKEN_NEITHER,    /* Messages that a task has moved are lost at failover. */
    BROKEN_TASK_RESET, /* Messages that a task moves retain their delivery counts. */
    BROKEN_SCOPE,      /* A task moves messages that were dead-lettered after its start. */
    /* A task skips messages that were dead-lettered just before its start. */
    BROKEN_BEHIND,
    BROKEN_RATE,            /* The steps of a task run 50 ms early. */
    BROKEN_CANCEL,          /* A cancelled task loses its count of moved messages. */
    BROKEN_RESUME,          /* A new leader does not resume tasks. */
    BROKEN_CREDIT,          /* An AMQP link has one credit too many. */
    BROKEN_LINK_WINDOW,     /* A reattached link has no window. */
    BROKEN_LINK_CANCEL,     /* A reattached link is no longer cancelled. */
    BROKEN_LINK_INACTIVE,   /* A reattached link is never inactive. */
    BROKEN_UNSEEN,          /* The last delivery of an AMQP link is not counted. */
    BROKEN_TAKE,            /* A presettled delivery is sent before the commit. */
    BROKEN_TEMPORARY_LEAK,  /* A new leader never deletes an inherited temporary queue. */
    BROKEN_TEMPORARY_EARLY, /* A new leader does not wait for the queue's owner. */
    BROKEN_EXCLUSIVE_LEAK,  /* The end of a connection does not end its exclusive queues. */
    BROKEN_EXCLUSIVE_LOST,  /* A new leader does not restore the registration of a connection. */
    BROKEN_TTL,             /* A time to live is doubled. */
    /* Only the leader stores the text with which a consumer explains why it failed to
     * process a message. */
    BROKEN_REASON,
    BROKEN_ATTEMPT, /* A LEASE record omits the receive attempt. */
    BROKEN_EXHAUST, /* A receive request gets a message that is exhausted. */
    BROKEN_DELETE,  /* A delete is confirmed although its receipt handle was rejected. */

    BROKEN_CLOCK, /* The cluster clock mutants, which tests/sim/mutant/mutant.c describes. */
    BROKEN_CLOCK_START,
    BROKEN_CLOCK_STEP,
    BROKEN_CLOCK_SLOW,
    BROKEN_CLOCK_BACK,
    BROKEN_CLOCK_RESTART,
    BROKEN_CLOCK_OFFSET,
    BROKEN_CLOCK_OFFSET_FAILOVER,
    BROKEN_CLOCK_OFFSET_KEPT,
    BROKEN_BACKUP_STATUS,

    BROKEN_FILTER, /* The topic mutants, which tests/sim/mutant/mutant.c describes. */
    BROKEN_RESTAMP,
    BROKEN_REWIND,
    BROKEN_SHORT,
    BROKEN_OVERTAKE,
    BROKEN_HISTORY_REPORT,
    BROKEN_DROPPED,
    BROKEN_MANIFEST,
    BROKEN_TRIM_NEEDED,
    BROKEN_EVICT_NEEDED,
    BROKEN_ACCOUNT_UNDO,
    BROKEN_ACCOUNT_MOVE,
    BROKEN_DEAD_LIMIT,
    BROKEN_DEAD_SPACE,
    BROKEN_DELIVERY_LIMIT,
    BROKEN_CONTENT_DEDUP,

    BROKEN_BACKLOG_SYNC, /* The paging mutants, which tests/sim/mutant/mutant.c describes. */
    BROKEN_KEEP_UNAPPLIED,
    BROKEN_KEEP_UNCOMMITTED,
    BROKEN_KEPT_DELETED,
    BROKEN_STANDBY_FILES,
    BROKEN_STANDBY_SYNC,
    BROKEN_REMOVAL,
    BROKEN_REOPEN,
    BROKEN_ADOPTED_FILE,
    BROKEN_ADOPTION_UNDO,
    BROKEN_DEFINITION_EDIT,
    BROKEN_EVICTION_REPORT,
    BROKEN_EVICT,
    BROKEN_SHARED_RULE,
    BROKEN_KEY_RULE,
    BROKEN_DELAY_RULE,
    BROKEN_KEY_PLAN,
    BROKEN_JOB_CANCEL,
    BROKEN_JOB_TAKEN,
    BROKEN_JOB_WITHDRAWN,

    /* The transparent failover mutants, which tests/sim/mutant/mutant.c describes. */
    BROKEN_LOGGED_REPLY,
    BROKEN_APART,
    BROKEN_KEPT,
    BROKEN_FRAME_EPOCH,
    BROKEN_FRAME,
    BROKEN_RETRY_LIMIT,
    BROKEN_TRANSFER_SCORED,
    BROKEN_LOST_AS_DELETED,
    BROKEN_LOST_IN_SILENCE,
    BROKEN_SKIPPED_ACK,
    BROKEN_LOST_DELIVERY,
    BROKEN_SPOOL,
    BROKEN_BLIND,
    BROKEN_RESEND,
    BROKEN_UNSENT,
    BROKEN_AWAIT,
    BROKEN_EXTENDED,
    BROKEN_TAKEN,
    BROKEN_MISSED,

    /* The mutants of transactions, which tests/sim/mutant/mutant.c describes. */
    BROKEN_OVERTAKING,
    BROKEN_EARLY_ACK,
    BROKEN_SPLIT,
    BROKEN_OUTCOME,

    BROKEN_LEDGER_ADD,
    BROKEN_LEDGER_UNDO,
    BROKEN_DROPS_SNAPSHOT,
    BROKEN_OUTCOME_UNDO,
    BROKEN_IMPORT_RESTART, /* A new leader ignores the cursor of an import. */
    BROKEN_IMPORT_UNREAD, /* A new leader forgets the unread messages that an import has skipped. */
    /* A new leader drops the overdue occurrences of a schedule, or repeats the last one. */
    BROKEN_SCHEDULE_SKIP,
    BROKEN_SCHEDULE_REPEAT,

    /* The mutant of client batches, which tests/sim/mutant/mutant.c describes. */
    BROKEN_BATCH_UNLOGGED,

    /* The mutants for unresponsive followers, which tests/sim/mutant/mutant.c describes. */
    BROKEN_PAUSE,
    BROKEN_UNPAUSE,
    BROKEN_LONG_LEASE,
    BROKEN_ECHO_UP,
    BROKEN_ECHO_DOWN,
    BROKEN_REVOKE,

    /* The mutants of tests/sim/checker/checker_dispatch.c. */
    BROKEN_QUEUE_PAUSE,
    BROKEN_ACK_TIMEOUT,
    BROKEN_HUNG_ACTIVE,
    BROKEN_LINK_KEPT,
    BROKEN_SHARED_LOSS,
    BROKEN_NODE_LOSS,

    /* The mutants of tests/sim/checker/checker_snapshot.c. */
    BROKEN_TOUCH_SESSION,

    /* The mutants of tests/sim/checker/checker_liveness.c. */
    BROKEN_SLOWEST_FOLLOWER,
    BROKEN_SLOW_READS,
    BROKEN_SNAPSHOT_POSTPONED,
    BROKEN_FIRST_CANDIDATE,

    /* The mutants of tests/sim/checker/checker_slow_link.c. */
    BROKEN_UPLOAD,
    BROKEN_ABANDONED_FRAME,

    /* The mutants of tests/sim/checker/checker_routing.c. */
    BROKEN_ROUTE_TWICE,
    BROKEN_ROUTE_ALTERNATE,
    BROKEN_ROUTE_KEPT,
    BROKEN_ROUTE_UNBIND,
    BROKEN_FORWARD_SPLIT,
    BROKEN_FORWARD_INHERITED,
    BROKEN_FORWARD_FULL,
    BROKEN_FORWARD_CYCLE,

    /* The mutants of tests/sim/checker/checker_stats.c. */
    BROKEN_STATS_SEAL,

    /* The mutants of tests/sim/checker/checker_memory.c. */
    BROKEN_ADMIT_STORE,
    BROKEN_ADMIT_PROGRESS,
    BROKEN_ADMIT_CATCH_UP,

    /* The mutants of tests/sim/checker/checker_work.c. */
    BROKEN_WORK_TIMERS,
    BROKEN_WORK_REQUESTS,
    BROKEN_WORK_TURN,
    BROKEN_IDLE_EXPIRY,

    /* The mutants of tests/sim/checker/checker_order.c. */
    BROKEN_DROP_HEAD,
    BROKEN_TRIM_FIRST,
    BROKEN_QUEUE_TTL,

    /* The mutants of tests/sim/client/client_move.c. */
    BROKEN_FENCE_SEND,
    BROKEN_FENCE_TIMERS,

    /* The mutants of tests/sim/checker/checker_selective.c. */
    BROKEN_SELECTOR,
    BROKEN_EXCLUSION,
    BROKEN_GROUP_RESTORE,
    BROKEN_GROUP_RELEASE,
};

/* Activates a mutant for the entire process. BROKEN_NOTHING deactivates it. */
void mutant_choose(enum broken what);

/* Returns true if this mutant is active. */
bool mutant_breaks(enum broken what);

bool mutant_is_active(void);

#endif
