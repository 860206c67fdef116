/* Mutants: what can be broken on purpose, to show that the tests and the simulator
 * notice.
 *
 * One thing at a time, in the whole process. The product knows nothing of it: the rules
 * of the log and the replica are broken in copies of their sources, which the file
 * edits describes; the rest by what stands around them in the simulator (tests/sim). */
#ifndef HF_TESTS_MUTANTS_BROKEN_H
#define HF_TESTS_MUTANTS_BROKEN_H

#include <stdbool.h>

enum broken {
    BROKEN_NOTHING,
    /* Rules, each with a paragraph in docs/raft.md. */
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
    BROKEN_LOST_TAIL,
    BROKEN_AHEAD,
    BROKEN_STAND_BY,
    BROKEN_DEMOTED,
    BROKEN_EPOCH,
    BROKEN_TRIM,
    BROKEN_CHAIN, /* and the nodes alone may notice that their chains differ */

    BROKEN_SYNC,     /* disk: says synced when it has only written */
    BROKEN_VOTE,     /* disk: term and vote reach it late */
    BROKEN_FENCED,   /* node: a leader that was stopped speaks at once */
    BROKEN_REJOIN,   /* node: data that was set aside makes no strict gate */
    BROKEN_FLAG,     /* broker: entries say written where they need synced */
    BROKEN_EARLY,    /* broker: replies leave before what they rest on is committed */
    BROKEN_READ,     /* broker: what an administrator reads rests on nothing */
    BROKEN_UNDO,     /* queue: changes of sessions are not taken back */
    BROKEN_TWICE,    /* queue: one record of an entry is applied twice */
    BROKEN_HOLD,     /* queue: a hold is dropped at failover */
    BROKEN_FLOOR,    /* queue: the epoch's floor for ids is ignored */
    BROKEN_SAVE,     /* queue: the epoch saves no sessions */
    BROKEN_DELAY,    /* queue: a delay ends 300 ms early */
    BROKEN_ORDER,    /* queue: what was accepted first goes first, whatever its order */
    BROKEN_NACK,     /* queue: what is nacked is not put into the DLQ */
    BROKEN_END,      /* queue: what an ended session held is gone, but for the first */
    BROKEN_LEASE,    /* queue: a lease is dropped at failover */
    BROKEN_HANDLE,   /* queue: numbers of leases begin anew when one comes back */
    BROKEN_COUNT,    /* queue: what comes back from a lease was not given */
    BROKEN_RETRY,    /* queue: what comes back waits for no delay */
    BROKEN_KEYS,     /* queue: an ordered key holds nothing back */
    BROKEN_LIMIT,    /* queue: a key has no limit */
    BROKEN_SNAPSHOT, /* queue: an image lacks one message */
    BROKEN_BODY,     /* queue: an image has one wrong byte in a body */

    BROKEN_FAIR,    /* fair keys go by age alone */
    BROKEN_DEDUP,   /* a dedupid is forgotten with its message */
    BROKEN_LATE,    /* retention ends a second late */
    BROKEN_BOTH,    /* a run leaves a copy of what it moves */
    BROKEN_NEITHER, /* what a run has moved is gone at failover */
    BROKEN_ANEW,    /* what a run moves keeps its deliveries */
    BROKEN_SCOPE,   /* a run takes what died after its start */
    BROKEN_BEHIND,  /* a run leaves what died just before its start */
    BROKEN_RATE,    /* the steps of a run come 50 ms early */
    BROKEN_CANCEL,  /* a cancelled run forgets its count */
    BROKEN_RESUME,  /* a new leader does not go on with runs */
    BROKEN_CREDIT,  /* a link has one credit more */
    BROKEN_UNSEEN,  /* the last delivery of a link does not count */
    BROKEN_TAKE,    /* what is taken leaves before the commit */
    BROKEN_TTL,     /* a time to live counts double */
    BROKEN_REASON,  /* only the leader keeps a reason */
    BROKEN_DELETE,  /* A delete with a rejected handle is confirmed. */

    BROKEN_CLOCK, /* the cluster clock; tests/sim/mutant.c describes these */
    BROKEN_CLOCK_START,
    BROKEN_CLOCK_STEP,
    BROKEN_CLOCK_SLOW,
    BROKEN_CLOCK_BACK,
    BROKEN_CLOCK_RESTART,

    BROKEN_FILTER, /* these are of topics: tests/sim/mutant.c says what they do */
    BROKEN_RESTAMP,
    BROKEN_REWIND,
    BROKEN_SHORT,
    BROKEN_OVERTAKE,
    BROKEN_HISTORY_REPORT,
    BROKEN_DROPPED,
    BROKEN_MANIFEST,

    BROKEN_LOGGED_REPLY, /* and these of clients that stay */
    BROKEN_APART,
    BROKEN_KEPT,
    BROKEN_FRAME_EPOCH,
    BROKEN_FRAME,
    BROKEN_BLIND,
    BROKEN_RESEND,
    BROKEN_UNSENT,
    BROKEN_AWAIT,
    BROKEN_TAKEN,
    BROKEN_MISSED,
    BROKEN_PASSED,

    BROKEN_PAUSE, /* unresponsive followers: tests/sim/mutant.c describes these */
    BROKEN_UNPAUSE,
    BROKEN_ECHO_UP,
    BROKEN_ECHO_DOWN,
    BROKEN_REVOKE,
};

void mutant_choose(enum broken what);
bool mutant_breaks(enum broken what);

#endif
