/* The mutants that the simulator must find, and the plans of those that are too rare.
 */
#include "mutant.h"

#include <string.h>

/* Of the two nodes that have the newest entries, one loses its data; the other dies
 * when it has sent the first its snapshot, and not yet the entries after that. */
#define PLAN_HALF_REJOINED                                                             \
    "0 durable - 3000 2, 2000 mark leader, 2000 isolate m2 3000, 2600 flip m1 100, "   \
    "2600/installed kill m0 8000, 2600/installed uncut -"

/* All nodes are down for 8 hours. Two return, one of them with a stale clock. */
#define PLAN_STALE_CLOCK                                                               \
    "2000 kill n1 500, 2000 kill n2 500, 2000 kill n3 4000, 2100 jump n2 0 28800000, " \
    "2100 jump n3 0 28800000, 5000 jump n1 0 28800000"

/* One follower after the other does not hear its leader, which then dies. */
#define PLAN_UNHEARD                                                                   \
    "1500 cut leader>f1 250, 1750 kill leader 100, 3000 cut leader>f1 250, "           \
    "3250 kill leader 100, 4500 cut leader>f1 250, 4750 kill leader 100, "             \
    "6000 cut leader>f1 250, 6250 kill leader 100, 7500 cut leader>f1 250, "           \
    "7750 kill leader 100"

static const struct mutant mutants[] = {
    /* The ordering rules of the log (docs/raft.md). R5 and R6 are not here: what waits
     * is only a range of indexes of a log that a leader does not change, and what was
     * left out is refused and sent again, so that breaking them costs time alone;
     * tests/unit/raft/test_rules.c has a directed test for each. */
    {.name = "r1", .what = "term and vote are not written", .broken = BROKEN_R1},
    {.name = "vote",
     .what = "term and vote reach the disk late",
     .broken = BROKEN_VOTE},
    {.name = "r2", .what = "an entry counts before it is written", .broken = BROKEN_R2},
    {.name = "r3", .what = "an entry counts before it is synced", .broken = BROKEN_R3},
    {.name = "r4",
     .what = "completions of replaced entries count",
     .broken = BROKEN_R4},
    {.name = "r7",
     .what = "entries are applied before the commit",
     .broken = BROKEN_R7},
    /* While a follower's snapshot waits for its disk, it falls behind. */
    {.name = "r8",
     .what = "a snapshot that an install overtook is fed",
     .broken = BROKEN_R8,
     .plan = "0 durable - 5000 1, 1000 mark leader, 1000 sluggish m1 2000 6000, "
             "3000 isolate m1 3000"},
    {.name = "r9",
     .what = "a log that does not join its snapshot is kept",
     .broken = BROKEN_R9},
    {.name = "r10", .what = "a sync that failed is passed over", .broken = BROKEN_R10},
    /* The guards against the library's defects. Not here: G5, where the library itself
     * notices nearly always; and G8 (it spins), G11 (it reads a union's other member)
     * and G12 (it sends too much), of which nothing can be seen in a whole cluster.
     * tests/unit/raft/test_guards.c has a directed test for each. */
    {.name = "g1", .what = "answers to older terms as they are", .broken = BROKEN_G1},
    {.name = "g2",
     .what = "no barrier of a leader's own; changes before it",
     .broken = BROKEN_G2},
    {.name = "g3",
     .what = "a change in the middle of a message",
     .broken = BROKEN_G3,
     .needs_members = true},
    {.name = "g4", .what = "rejections below the match index", .broken = BROKEN_G4},
    {.name = "g6",
     .what = "entries from below the log",
     .broken = BROKEN_G6,
     .plan = "0 twice - 4000 1000, 100 grow -, 100 grow -",
     .needs_members = true},
    {.name = "g9",
     .what = "a change is submitted with others",
     .broken = BROKEN_G9,
     .needs_members = true},
    {.name = "g10",
     .what = "a pre-vote refusal echoes the candidate's term",
     .broken = BROKEN_G10,
     .plan = "1500 mark leader, 1500 isolate m0 3000, 1500/elected mute it 500, "
             "1500/elected*2 mute it 15000, 1500/elected*2 kill it 15000"},
    /* A new node restarts, and alone gets the change that gives it its vote. */
    {.name = "g13",
     .what = "a change is forgotten when the next one comes",
     .broken = BROKEN_G13,
     .plan = "300 grow -, 300/change*2 cut it>n1 2000, 300/change*2 cut it>n2 2000, "
             "300/change*2 cut it>n3 2000, 300/change*2 kill n4 1, "
             "300/truncate+1 mute n4 2000",
     .needs_members = true},
    /* The restart gate. Not here: a leader that counts for ever what a peer has lost
     * (LOST_TAIL). The peer gets a snapshot in the end, so that it costs time alone;
     * tests/unit/raft/test_recovery.c has a directed test. */
    {.name = "gate", .what = "no restart gate", .broken = BROKEN_GATE},
    {.name = "term",
     .what = "the commit of any term opens the gate",
     .broken = BROKEN_GATE_TERM},
    {.name = "reach",
     .what = "the first commit of a leader's term opens the gate",
     .broken = BROKEN_GATE_END},
    {.name = "relax",
     .what = "a gated node never votes, whatever it has seen",
     .broken = BROKEN_GATE_RELAX,
     .needs_chaos = true},
    {.name = "strict",
     .what = "a node whose data was set aside has grace and relaxation",
     .broken = BROKEN_GATE_STRICT,
     .plan = PLAN_HALF_REJOINED,
     .needs_chaos = true},
    /* Both followers lose seconds of entries that the leader has in a snapshot. One is
     * elected, the other dies: the new leader needs the old one for a majority. */
    {.name = "ahead",
     .what = "a snapshot ahead of the leader's log is no conflict",
     .broken = BROKEN_AHEAD,
     .plan = "0 durable - 3400 1, 800 mark leader, 800 sluggish m1 2600 4000, "
             "800 sluggish m2 2600 4000, 3400 isolate m0 7000, 3400 crash m1 20, "
             "3400 crash m2 20, 3400/vote+30 kill it 8000, 3400/vote+30 uncut -",
     .needs_chaos = true},
    {.name = "rejoin",
     .what = "a node whose data was set aside is not gated",
     .broken = BROKEN_REJOIN,
     .plan = PLAN_HALF_REJOINED},
    {.name = "chain",
     .what = "a node has applied something else than the others",
     .broken = BROKEN_CHAIN},
    /* The disk. */
    {.name = "sync",
     .what = "synced is said when it is written",
     .broken = BROKEN_SYNC},
    /* The node. */
    /* One node is away, and the two others lose power when their snapshots are stored. */
    {.name = "trim",
     .what = "the log is trimmed before the archives have synced",
     .broken = BROKEN_TRIM,
     .plan = "1000 kill f1 5000, 1000 sluggish all 5000 1, 2000/stored crash it 2000, "
             "2000/stored*2 crash all 200",
     .needs_chaos = true},
    {.name = "frozen",
     .what = "a leader that was stopped speaks at once",
     .broken = BROKEN_FENCED},
    {.name = "epoch",
     .what = "a leader does not wait for an entry of its term",
     .broken = BROKEN_EPOCH},
    /* The queue. */
    {.name = "flag",
     .what = "entries of durability 2 are not synced",
     .broken = BROKEN_FLAG},
    {.name = "early",
     .what = "replies leave before the commit",
     .broken = BROKEN_EARLY},
    /* Deliveries of durability 0 wait for a commit while they are deleted. */
    {.name = "read",
     .what = "an administrator's read rests on nothing",
     .broken = BROKEN_READ,
     .plan = "0 durable - 9000 0, 500 sluggish all 9000 200"},
    {.name = "undo",
     .what = "changes of sessions are not taken back",
     .broken = BROKEN_UNDO},
    {.name = "twice", .what = "a record is applied twice", .broken = BROKEN_TWICE},
    {.name = "hold", .what = "a hold is dropped at failover", .broken = BROKEN_HOLD},
    /* Ids of durability 0 run ahead of the log. Then all restart with their clocks set
     * back, so that cluster time goes on from the log's last stamp. */
    {.name = "floor",
     .what = "ids of a new leader begin where the clock is",
     .broken = BROKEN_FLOOR,
     .plan = "1000 durable - 9000 0, 2000 stall all 800, 2700 jump all 0 -60000, "
             "2700 kill all 100"},
    {.name = "save", .what = "an epoch saves no sessions", .broken = BROKEN_SAVE},
    {.name = "delay", .what = "a delay ends 300 ms early", .broken = BROKEN_DELAY},
    {.name = "order",
     .what = "messages are given out in the order in which they came",
     .broken = BROKEN_ORDER},
    {.name = "nack", .what = "what is nacked is gone", .broken = BROKEN_NACK},
    {.name = "end",
     .what = "the first message of a session that ends is gone",
     .broken = BROKEN_END},
    {.name = "lease", .what = "a lease is dropped at failover", .broken = BROKEN_LEASE},
    {.name = "handle",
     .what = "numbers of leases begin anew when one comes back",
     .broken = BROKEN_HANDLE},
    {.name = "delete",
     .what = "a delete with a rejected handle is confirmed",
     .broken = BROKEN_DELETE},
    {.name = "count",
     .what = "what comes back from a lease was not given",
     .broken = BROKEN_COUNT},
    {.name = "retry",
     .what = "what comes back waits for no delay",
     .broken = BROKEN_RETRY},
    {.name = "keys",
     .what = "an ordered key holds nothing back",
     .broken = BROKEN_KEYS},
    {.name = "limit", .what = "a key has no limit", .broken = BROKEN_LIMIT},
    {.name = "fair", .what = "fair keys go by age alone", .broken = BROKEN_FAIR},
    {.name = "dedup",
     .what = "a dedupid is forgotten with its message",
     .broken = BROKEN_DEDUP},
    {.name = "late", .what = "retention ends a second late", .broken = BROKEN_LATE},
    {.name = "both",
     .what = "a run leaves a copy of what it moves",
     .broken = BROKEN_BOTH},
    {.name = "neither",
     .what = "what a run has moved is gone at failover",
     .broken = BROKEN_NEITHER},
    {.name = "anew",
     .what = "what a run moves keeps its deliveries",
     .broken = BROKEN_ANEW},
    {.name = "scope",
     .what = "a run takes what died after its start",
     .broken = BROKEN_SCOPE},
    {.name = "behind",
     .what = "a run leaves what died just before its start",
     .broken = BROKEN_BEHIND},
    {.name = "rate",
     .what = "the steps of a run come 50 ms early",
     .broken = BROKEN_RATE},
    {.name = "cancel",
     .what = "a cancelled run forgets its count",
     .broken = BROKEN_CANCEL},
    {.name = "resume",
     .what = "a new leader does not go on with runs",
     .broken = BROKEN_RESUME},
    /* Links. */
    {.name = "credit", .what = "a link has one credit more", .broken = BROKEN_CREDIT},
    {.name = "unseen",
     .what = "the last delivery of a link does not count",
     .broken = BROKEN_UNSEEN},
    {.name = "take",
     .what = "what is taken leaves before the commit",
     .broken = BROKEN_TAKE,
     .plan = "2000 isolate leader 2000, 5000 isolate leader 2000, 8000 isolate leader "
             "2000"},
    {.name = "ttl", .what = "a time to live counts double", .broken = BROKEN_TTL},
    {.name = "reason",
     .what = "only the leader keeps a reason",
     .broken = BROKEN_REASON},
    {.name = "image",
     .what = "a snapshot lacks one message",
     .broken = BROKEN_SNAPSHOT},
    {.name = "body",
     .what = "a snapshot has a wrong byte in a body",
     .broken = BROKEN_BODY},
    /* The cluster clock. */
    {.name = "clock",
     .what = "cluster time follows the leader's clock alone",
     .broken = BROKEN_CLOCK,
     .plan = "2000 jump leader 0 3600000"},
    {.name = "clock-start",
     .what = "a new leader starts from its own clock",
     .broken = BROKEN_CLOCK_START,
     .plan = "0 jump n1 0 3600000, 2000 kill all 300, 4000 kill all 300"},
    {.name = "clock-stale",
     .what = "cluster time stays behind after a stale clock is corrected",
     .broken = BROKEN_CLOCK_STEP,
     .plan = PLAN_STALE_CLOCK},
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
    /* Topics. */
    {.name = "filter",
     .what = "what comes from the archive passes any filter",
     .broken = BROKEN_FILTER},
    {.name = "restamp",
     .what = "a replayed message has a new time",
     .broken = BROKEN_RESTAMP},
    {.name = "rewind",
     .what = "a new leader begins a replay anew",
     .broken = BROKEN_REWIND},
    {.name = "short",
     .what = "a new leader calls a replay finished",
     .broken = BROKEN_SHORT},
    {.name = "overtake",
     .what = "a paused subscription gets new messages",
     .broken = BROKEN_OVERTAKE},
    {.name = "story",
     .what = "a subscription's keys hold nothing back",
     .broken = BROKEN_HISTORY_REPORT},
    {.name = "dropped",
     .what = "a subscription's dead letter is lost in its redrive",
     .broken = BROKEN_DROPPED},
    {.name = "catalogue",
     .what = "a rollback leaves a segment's checksum wrong",
     .broken = BROKEN_MANIFEST},
    /* Clients that stay. */
    {.name = "receipt",
     .what = "no receipts are written",
     .broken = BROKEN_LOGGED_REPLY},
    {.name = "apart",
     .what = "a receipt is in a later entry than its records",
     .broken = BROKEN_APART},
    {.name = "kept",
     .what = "answers that needed no record are not written",
     .broken = BROKEN_KEPT},
    {.name = "reign",
     .what = "frames of an old reign are taken",
     .broken = BROKEN_FRAME_EPOCH,
     .plan = "0 twice - 9000 300, 2000 kill leader 300, 4000 kill leader 300, 6000 "
             "kill leader 300"},
    {.name = "frame", .what = "a channel takes a frame twice", .broken = BROKEN_FRAME},
    {.name = "blind",
     .what = "who may have missed receipts by a snapshot stays",
     .broken = BROKEN_BLIND,
     .plan = "1000 mark leader, 1500 cut m0>m1 1500, 3000 kill m0 2000"},
    {.name = "resend",
     .what = "an attached session is sent all again",
     .broken = BROKEN_RESEND},
    {.name = "unsent",
     .what = "an attached session is not sent what it has missed",
     .broken = BROKEN_UNSENT},
    {.name = "await",
     .what = "links do not wait for their node",
     .broken = BROKEN_AWAIT},
    {.name = "taken",
     .what = "a link takes a message without a receipt",
     .broken = BROKEN_TAKEN,
     .plan = PLAN_UNHEARD},
    {.name = "missed",
     .what = "a copy subscriber stays although it has missed copies",
     .broken = BROKEN_MISSED},
    {.name = "passed",
     .what = "durability 0 is handed over without its answers",
     .broken = BROKEN_PASSED},
    /* Unresponsive followers. */
    {.name = "pause",
     .what = "a stopped follower gets new deliveries",
     .broken = BROKEN_PAUSE,
     .plan = "2000 pause f1 2000, 5000 pause f2 2000"},
    {.name = "unpause",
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
    {.name = "revoke",
     .what = "messages are released although their reply was sent",
     .broken = BROKEN_REVOKE,
     .plan = "1000 cut f1>leader 500, 2000 cut f2>leader 500, 3000 cut f1>leader 500, "
             "4000 cut f2>leader 500, 5000 cut f1>leader 500, 6000 cut f2>leader 500"},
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
