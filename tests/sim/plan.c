/* Generates a plan from a seed. A plan mixes single faults with scripts, which combine
 * several faults to probe one weakness. Each seed has its own weights, and some kinds
 * have the weight 0. */
#include "tests/sim/plan.h"

#include "base/limits.h"

#include <string.h>

struct generator {
    const struct plan_options *options;
    struct plan *plan;
    uint64_t random;
    uint64_t now_ms;
};

static uint64_t
draw(struct generator *k)
{
    uint64_t z = (k->random += UINT64_C(0x9E3779B97F4A7C15));
    z = (z ^ (z >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94D049BB133111EB);
    return z ^ (z >> 31);
}

static uint64_t
range(struct generator *k, uint64_t min, uint64_t max)
{
    return min + draw(k) % (max - min + 1);
}

static bool
chance(struct generator *k, uint32_t permille)
{
    return draw(k) % 1000 < permille;
}

static struct who
node(uint64_t id)
{
    return (struct who){WHO_NODE, (uint32_t)id};
}

static struct who
marked(uint32_t number)
{
    return (struct who){WHO_MARKED, number};
}

static const struct who nobody = {WHO_NOBODY, 0};
static const struct who leader = {WHO_LEADER, 0};
static const struct who it = {WHO_IT, 0};
static const struct who peer = {WHO_PEER, 0};

static struct who
a_follower(struct generator *k)
{
    uint64_t others = k->options->nodes > 1 ? k->options->nodes - 1 : 1;
    return (struct who){WHO_FOLLOWER, (uint32_t)range(k, 1, others)};
}

static struct who
a_node(struct generator *k)
{
    uint64_t max = k->options->nodes + (k->options->has_members ? 2 : 0);
    return node(range(k, 1, max > 5 ? 5 : max));
}

static struct who
anybody(struct generator *k)
{
    uint64_t x = range(k, 1, 10);
    if (x <= 4)
        return leader;
    return x <= 7 ? a_follower(k) : a_node(k);
}

/* Adds a fault after_ms from now, and returns it so that the caller can set more
 * fields. */
static struct fault *
put(struct generator *k,
    uint64_t after_ms,
    enum fault_kind kind,
    struct who who,
    uint64_t length_ms)
{
    static struct fault spare;
    struct plan *plan = k->plan;
    if (plan->count == PLAN_FAULTS_MAX)
        return &spare;
    struct fault *f = &plan->faults[plan->count++];
    *f = (struct fault){
        .at_ms = k->now_ms + after_ms, .nth = 1, .kind = kind, .who = who, .length_ms = length_ms};
    return f;
}

static void
on(struct fault *f, enum trigger trigger, uint64_t nth, uint64_t delay_ms)
{
    f->trigger = trigger;
    f->nth = (uint32_t)nth;
    f->delay_ms = (uint32_t)delay_ms;
}

static uint64_t
down_ms(struct generator *k)
{
    return chance(k, 150) ? range(k, 2500, 7000) : range(k, 20, 2500);
}

static uint64_t
pause_ms(struct generator *k)
{
    if (chance(k, 200))
        return range(k, 2500, 6000);
    return chance(k, 500) ? range(k, 10, 400) : range(k, 10, 4000);
}

static uint64_t
cut_ms(struct generator *k)
{
    return chance(k, 300) ? range(k, 20, 300) : range(k, 100, 3000);
}

/* Adds a random fault that interrupts a node and is allowed in every mode. */
static struct fault *
put_stop(struct generator *k, uint64_t after_ms, struct who who)
{
    switch (range(k, 0, 5)) {
    case 0:
        return put(k, after_ms, FAULT_KILL, who, down_ms(k));
    case 1:
        return put(k, after_ms, FAULT_PAUSE, who, pause_ms(k));
    case 2:
        return put(k, after_ms, FAULT_MUTE, who, cut_ms(k));
    case 3:
        return put(k, after_ms, FAULT_DEAF, who, cut_ms(k));
    default:
        return put(k, after_ms, FAULT_ISOLATE, who, cut_ms(k));
    }
}

/* --- Single faults --- */

static void
kill_some(struct generator *k)
{
    uint32_t permille = chance(k, 500) ? 1000 : 600;
    bool is_machine = k->options->is_chaos && chance(k, 500);
    for (uint64_t i = 1; i <= k->options->nodes; i++)
        if (chance(k, permille))
            put(k, 0, is_machine ? FAULT_CRASH : FAULT_KILL, node(i), down_ms(k));
}

static void
cut_some(struct generator *k)
{
    uint64_t max = k->options->nodes + (k->options->has_members ? 1 : 0);
    for (uint64_t i = 1; i <= max; i++)
        for (uint64_t j = 1; j <= max; j++)
            if (i != j && chance(k, 250))
                put(k, 0, FAULT_CUT, node(i), cut_ms(k))->peer = node(j);
}

static int64_t
a_jump(struct generator *k)
{
    if (chance(k, 500))
        return (int64_t)range(k, 0, 7200000) - 3600000;
    return (int64_t)range(k, 0, 2 * 86400000u) - 86400000;
}

enum length { LENGTH_NONE, LENGTH_DOWN, LENGTH_PAUSE, LENGTH_CUT, LENGTH_RANGE };

/* The parameter ranges of each kind of single fault. */
struct shape {
    bool has_who;
    enum length length;
    /* The range of the duration, if `length` is LENGTH_RANGE. */
    uint32_t min_ms, max_ms;
    uint32_t min, max; /* The range of the fault's `value`. */
};

static const struct shape shapes[FAULT_KIND_COUNT] = {
    [FAULT_KILL] = {true, LENGTH_DOWN, 0, 0, 0, 0},
    [FAULT_CRASH] = {true, LENGTH_DOWN, 0, 0, 0, 0},
    [FAULT_FLIP] = {true, LENGTH_RANGE, 20, 1500, 0, 0},
    [FAULT_WIPE] = {true, LENGTH_RANGE, 20, 1500, 0, 0},
    [FAULT_CORRUPT] = {true, LENGTH_NONE, 0, 0, CORRUPT_BIT, CORRUPT_MISSING},
    [FAULT_EIO] = {true, LENGTH_DOWN, 0, 0, 0, 0},
    [FAULT_PAUSE] = {true, LENGTH_PAUSE, 0, 0, 0, 0},
    [FAULT_ISOLATE] = {true, LENGTH_CUT, 0, 0, 0, 0},
    [FAULT_UNPLUG] = {true, LENGTH_CUT, 0, 0, 0, 0},
    [FAULT_MUTE] = {true, LENGTH_CUT, 0, 0, 0, 0},
    [FAULT_DEAF] = {true, LENGTH_CUT, 0, 0, 0, 0},
    [FAULT_CUT] = {true, LENGTH_CUT, 0, 0, 0, 0},
    [FAULT_BULK] = {true, LENGTH_RANGE, 100, 1500, 0, 0},
    [FAULT_FLAP] = {true, LENGTH_RANGE, 500, 4000, 20, 500},
    [FAULT_UNCUT] = {false, LENGTH_NONE, 0, 0, 0, 0},
    [FAULT_LOSS] = {false, LENGTH_RANGE, 100, 4000, 5, 300},
    [FAULT_SLOW] = {false, LENGTH_RANGE, 100, 4000, 5, 300},
    [FAULT_TWICE] = {false, LENGTH_RANGE, 100, 4000, 5, 300},
    [FAULT_SHUFFLE] = {false, LENGTH_RANGE, 100, 4000, 5, 300},
    [FAULT_DURABLE] = {false, LENGTH_RANGE, 500, 4000, 0, 2},
    [FAULT_STALL] = {true, LENGTH_RANGE, 100, 2500, 0, 0},
    [FAULT_SLUGGISH] = {true, LENGTH_RANGE, 500, 4000, 100, 3000},
    [FAULT_FREEZE] = {true, LENGTH_RANGE, 100, 2500, 0, 0},
    [FAULT_THROTTLE] = {true, LENGTH_RANGE, 500, 4000, 10, 600},
    [FAULT_FULL] = {true, LENGTH_RANGE, 100, 3000, 0, 0},
    [FAULT_JUMP] = {true, LENGTH_NONE, 0, 0, 0, 0},
    [FAULT_POISON] = {false, LENGTH_NONE, 0, 0, 0, 0},
    [FAULT_TRANSFER] = {false, LENGTH_NONE, 0, 0, 0, 0},
    [FAULT_CLIENTS] = {false, LENGTH_NONE, 0, 0, 1, 3},
    [FAULT_GROW] = {false, LENGTH_NONE, 0, 0, 0, 0},
    [FAULT_SHRINK] = {true, LENGTH_NONE, 0, 0, 0, 1},
    [FAULT_REPLACE] = {true, LENGTH_NONE, 0, 0, 0, 1},
};

static uint64_t
a_length(struct generator *k, const struct shape *shape)
{
    switch (shape->length) {
    case LENGTH_NONE:
        break;
    case LENGTH_DOWN:
        return down_ms(k);
    case LENGTH_PAUSE:
        return pause_ms(k);
    case LENGTH_CUT:
        return cut_ms(k);
    case LENGTH_RANGE:
        return range(k, shape->min_ms, shape->max_ms);
    }
    return 0;
}

static void
put_single(struct generator *k, enum fault_kind kind)
{
    const struct shape *shape = &shapes[kind];
    if (kind == FAULT_CUT && chance(k, 400)) {
        cut_some(k);
        return;
    }
    struct who who = shape->has_who ? anybody(k) : nobody;
    struct fault *f = put(k, 0, kind, who, a_length(k, shape));
    if (shape->max > 0)
        f->value = (int64_t)range(k, shape->min, shape->max);
    if (kind == FAULT_CUT || (kind == FAULT_BULK && chance(k, 500)))
        f->peer = a_node(k);
    if (kind == FAULT_JUMP)
        f->value = a_jump(k);
    if (kind == FAULT_TRANSFER && chance(k, 500))
        f->who = a_node(k);
}

/* --- Scripts --- */

/* Leaves the newest entries on one machine. One follower is isolated, and the other has
 * a machine crash and restarts. The leader then fails, either after a delay or as soon
 * as that follower has recovered. */
static void
script_last_copy(struct generator *k)
{
    uint64_t cut = range(k, 20, 300);
    uint64_t gap = range(k, 10, 200);
    uint64_t out = range(k, 500, 2500);
    put(k, 0, FAULT_UNCUT, nobody, 0);
    put(k, 0, FAULT_MARK, leader, 0);
    put(k, 0, FAULT_ISOLATE, marked(2), cut + gap);
    bool is_flip = chance(k, 300);
    put(k, cut, is_flip ? FAULT_FLIP : FAULT_CRASH, marked(1), range(k, 5, 100));
    if (is_flip && chance(k, 700)) {
        on(put_stop(k, cut, marked(0)), TRIGGER_INSTALLED, 1, range(k, 0, 3));
    } else if (chance(k, 600)) {
        on(put_stop(k, 0, marked(0)), TRIGGER_RECOVERED, 1, chance(k, 700) ? 0 : 1);
    } else if (k->options->is_chaos && chance(k, 500)) {
        put(k, cut + gap, chance(k, 500) ? FAULT_CRASH : FAULT_KILL, marked(0), out);
    } else {
        put(k, cut + gap, chance(k, 300) ? FAULT_PAUSE : FAULT_ISOLATE, marked(0), out);
    }
    k->now_ms += cut + gap + out;
}

/* Makes a follower fall behind until it needs a snapshot, and interrupts the
 * transfer. */
static void
lag(struct generator *k)
{
    uint64_t away = range(k, 800, 3500);
    put(k, 0, FAULT_MARK, leader, 0);
    put(k, 0, FAULT_ISOLATE, marked((uint32_t)range(k, 1, 2)), away);
    for (uint64_t i = range(k, 1, 3); i > 0; i--) {
        struct who who = chance(k, 500) ? it : peer;
        struct fault *f =
            chance(k, 300) ? put(k, away, FAULT_CRASH, who, down_ms(k)) : put_stop(k, away, who);
        if (chance(k, 400)) {
            f->kind = chance(k, 500) ? FAULT_CRASH : FAULT_KILL;
            f->who = it;
            on(f, chance(k, 700) ? TRIGGER_INSTALLING : TRIGGER_INSTALLED, 1, 0);
        } else {
            on(f, TRIGGER_CHUNK, range(k, 1, 30), range(k, 0, 2));
        }
        if (f->length_ms > 1500)
            f->length_ms = range(k, 20, 1500);
    }
    k->now_ms += away;
}

/* Makes both followers install a snapshot in turn, and then destroys the leader's disk.
 * The paged-out messages must survive in the followers' files. */
static void
script_installs(struct generator *k)
{
    uint64_t away = range(k, 800, 2000);
    uint64_t gap = range(k, 0, 300);
    put(k, 0, FAULT_UNCUT, nobody, 0);
    put(k, 0, FAULT_MARK, leader, 0);
    put(k, 0, FAULT_ISOLATE, marked(1), away);
    put(k, away + gap, FAULT_ISOLATE, marked(2), away);
    on(put(k, 2 * away + gap, FAULT_WIPE, marked(0), range(k, 20, 1500)), TRIGGER_INSTALLED, 1,
       range(k, 0, 50));
    k->now_ms += 2 * away + gap;
}

/* Interrupts nodes just after they vote, win an election, start or truncate their
 * log. */
static void
script_elections(struct generator *k)
{
    static const enum trigger triggers[] = {TRIGGER_VOTE, TRIGGER_ELECTED, TRIGGER_SERVING,
                                            TRIGGER_START, TRIGGER_TRUNCATE};
    put_stop(k, 0, leader);
    for (uint64_t i = range(k, 1, 4); i > 0; i--) {
        enum trigger trigger = triggers[range(k, 0, sizeof triggers / sizeof triggers[0] - 1)];
        struct who who = trigger == TRIGGER_VOTE && chance(k, 300) ? peer : it;
        struct fault *f =
            chance(k, 400) ? put(k, 0, FAULT_CRASH, who, range(k, 5, 200)) : put_stop(k, 0, who);
        on(f, trigger, range(k, 1, 2), chance(k, 600) ? range(k, 0, 3) : range(k, 0, 60));
    }
    k->now_ms += range(k, 300, 1500);
}

/* Transfers the leadership several times in quick succession, while followers are briefly
 * suspended. */
static void
script_transfers(struct generator *k)
{
    for (uint64_t i = range(k, 2, 6); i > 0; i--) {
        if (chance(k, 600))
            put(k, 0, FAULT_PAUSE, a_follower(k), range(k, 10, 150));
        put(k, range(k, 0, 10), FAULT_TRANSFER, nobody, 0);
        on(put(k, 0, FAULT_TRANSFER, nobody, 0), TRIGGER_SERVING, 1, range(k, 0, 20));
        k->now_ms += range(k, 20, 200);
    }
}

/* Unplugs a follower until the leader gives it up, and stops that leader around the follower's
 * return. */
static void
script_given_up(struct generator *k)
{
    uint64_t away = range(k, LIMIT_PROBE_MS, 2 * LIMIT_PROBE_MS);
    put(k, 0, FAULT_UNPLUG, a_follower(k), away);
    put_stop(k, away - range(k, 0, 300), leader);
    k->now_ms += away;
}

/* Crashes two machines, which lose their unsynced entries. The third node has applied
 * those entries, and its isolation can outlast the recovery grace period. */
static void
script_lost_writes(struct generator *k)
{
    uint64_t away = range(k, 1500, 3500);
    uint32_t witness = (uint32_t)range(k, 0, 2);
    put(k, 0, FAULT_UNCUT, nobody, 0);
    put(k, 0, FAULT_MARK, leader, 0);
    for (uint32_t i = 0; i < 3; i++)
        put(k, 0, i == witness ? FAULT_ISOLATE : FAULT_CRASH, marked(i),
            i == witness ? away : range(k, 5, 100));
    k->now_ms += away;
}

/* Interrupts nodes during a membership change. */
static void
change(struct generator *k)
{
    static const enum fault_kind kinds[] = {FAULT_GROW, FAULT_SHRINK, FAULT_REPLACE};
    put(k, 0, kinds[range(k, 0, 2)], anybody(k), 0)->value = chance(k, 500);
    for (uint64_t i = range(k, 1, 3); i > 0; i--) {
        struct fault *f =
            chance(k, 250) ? put(k, 0, FAULT_CRASH, it, range(k, 5, 300)) : put_stop(k, 0, it);
        on(f, chance(k, 600) ? TRIGGER_CHANGE : TRIGGER_CHANGED, range(k, 1, 3),
           chance(k, 700) ? range(k, 0, 3) : range(k, 0, 100));
        if (chance(k, 200))
            f->who = a_follower(k);
    }
    k->now_ms += range(k, 200, 1500);
}

/* A follower loses its data shortly before or during a membership change. When it has installed a
 * snapshot, it is interrupted, and the target of the change may be. So is the leader after a step. */
static void
script_change_and_loss(struct generator *k)
{
    static const enum fault_kind kinds[] = {FAULT_GROW, FAULT_SHRINK, FAULT_SHRINK, FAULT_REPLACE};
    struct who target = marked(chance(k, 600) ? 2 : (uint32_t)range(k, 0, 1));
    put(k, 0, FAULT_UNCUT, nobody, 0);
    put(k, 0, FAULT_MARK, leader, 0);
    struct fault *loss =
        put(k, 0, chance(k, 500) ? FAULT_FLIP : FAULT_WIPE, marked(1), range(k, 5, 300));
    if (chance(k, 300))
        on(loss, chance(k, 500) ? TRIGGER_CHANGE : TRIGGER_CHANGED, range(k, 1, 2), range(k, 0, 3));
    put(k, 0, kinds[range(k, 0, 3)], target, 0);
    /* A deaf node acknowledges the snapshot, but cannot catch up with the entries after it. */
    on(chance(k, 700) ? put(k, 0, FAULT_DEAF, it, range(k, 100, 1000)) : put_stop(k, 0, it),
       TRIGGER_INSTALLED, 1, 0);
    if (chance(k, 700))
        on(put(k, 0, FAULT_KILL, target, down_ms(k)), TRIGGER_INSTALLED, 1, 0);
    on(put_stop(k, 0, it), TRIGGER_CHANGE, range(k, 1, 2), range(k, 0, 20));
    k->now_ms += range(k, 500, 1500);
}

/* All clocks step by the same amount. In half of the cases that happens during an outage,
 * and one node's clock follows only some time after the restart. */
static void
step_clocks(struct generator *k)
{
    int64_t skew_ms = a_jump(k);
    uint64_t down = chance(k, 500) ? range(k, 20, 1500) : 0;
    uint64_t stale = down != 0 ? range(k, 1, k->options->nodes) : 0;
    for (uint64_t i = 1; i <= k->options->nodes; i++) {
        if (down != 0)
            put(k, 0, FAULT_KILL, node(i), down + (chance(k, 300) ? down_ms(k) : 0));
        uint64_t after_ms = i == stale ? down + range(k, 500, 3000) : 0;
        put(k, after_ms, FAULT_JUMP, node(i), 0)->value = skew_ms;
    }
    k->now_ms += down;
}

/* The longest timeout is the wait for the owner of an exclusive queue. */
#define OUTAGE_MAX_MS (LIMIT_FAILOVER_WAIT_MS + LIMIT_CLIENT_ID_WAIT_MS + 2000)
#define OUTAGE_AT_MS  3000

_Static_assert(OUTAGE_AT_MS + OUTAGE_MAX_MS + 5000 <= PLAN_LONG_MS, "an outage needs an aftermath");

static void
put_outage(struct generator *k, struct who who, uint64_t length_ms)
{
    static const enum fault_kind kinds[] = {FAULT_PAUSE, FAULT_PAUSE,  FAULT_PAUSE, FAULT_ISOLATE,
                                            FAULT_MUTE,  FAULT_DEAF,   FAULT_CUT,   FAULT_KILL,
                                            FAULT_STALL, FAULT_FREEZE, FAULT_UNPLUG};
    struct fault *f =
        put(k, 0, kinds[range(k, 0, sizeof kinds / sizeof kinds[0] - 1)], who, length_ms);
    if (f->kind == FAULT_CUT)
        f->peer = marked(who.number == 0 ? 1 : 0);
}

/* Takes one or more nodes away for about as long as the cluster waits for them, or for longer. The
 * leader may fail around their return, before it has reported what they have lost. */
static void
script_outage(struct generator *k)
{
    uint64_t away = chance(k, 400)
                        ? range(k, LIMIT_FAILOVER_WAIT_MS - 1000, LIMIT_FAILOVER_WAIT_MS + 1000)
                        : range(k, LIMIT_FAILOVER_WAIT_MS + 1000, OUTAGE_MAX_MS);
    uint32_t first = chance(k, 600) ? 0 : 1;
    put(k, 0, FAULT_MARK, leader, 0);
    for (uint32_t i = first; i < k->options->nodes && (i == first || chance(k, 200)); i++)
        put_outage(k, marked(i), away + range(k, 0, 300));
    if (chance(k, 500))
        put_stop(k, away + range(k, 0, 1000) - 500, leader);
    /* Otherwise the outage meets further faults, which may also shorten it. */
    if (chance(k, 600))
        k->now_ms += away;
}

enum script {
    SCRIPT_LAST_COPY,
    SCRIPT_LAG,
    SCRIPT_INSTALLS,
    SCRIPT_ELECTIONS,
    SCRIPT_LOST_WRITES,
    SCRIPT_CHANGE,
    SCRIPT_CLOCKS,
    SCRIPT_TRANSFERS,
    SCRIPT_GIVEN_UP,
    SCRIPT_MANY,
};

#define FIRST_SCRIPT ((uint32_t)FAULT_KIND_COUNT)
#define KINDS        (FIRST_SCRIPT + SCRIPT_MANY + 1)

static void
put_kind(struct generator *k, uint32_t kind)
{
    switch (kind - FAULT_KIND_COUNT) {
    case SCRIPT_LAST_COPY:
        script_last_copy(k);
        break;
    case SCRIPT_LAG:
        lag(k);
        break;
    case SCRIPT_INSTALLS:
        script_installs(k);
        break;
    case SCRIPT_ELECTIONS:
        script_elections(k);
        break;
    case SCRIPT_LOST_WRITES:
        script_lost_writes(k);
        break;
    case SCRIPT_CHANGE:
        if (chance(k, 500))
            change(k);
        else
            script_change_and_loss(k);
        break;
    case SCRIPT_CLOCKS:
        step_clocks(k);
        break;
    case SCRIPT_TRANSFERS:
        script_transfers(k);
        break;
    case SCRIPT_GIVEN_UP:
        script_given_up(k);
        break;
    case SCRIPT_MANY:
        kill_some(k);
        break;
    default:
        put_single(k, (enum fault_kind)kind);
        break;
    }
}

static uint64_t
weight(const struct plan_options *o, uint32_t kind)
{
    uint64_t z = (o->seed * KINDS + kind) * UINT64_C(0x9E3779B97F4A7C15);
    z = (z ^ (z >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
    uint64_t x = (z ^ (z >> 27)) % 8;
    bool is_change = kind == FAULT_GROW || kind == FAULT_SHRINK || kind == FAULT_REPLACE ||
                     kind == FIRST_SCRIPT + SCRIPT_CHANGE;
    bool is_for_three = kind == FAULT_FLIP || kind == FAULT_WIPE || kind == FAULT_CORRUPT ||
                        kind == FIRST_SCRIPT + SCRIPT_LAST_COPY ||
                        kind == FIRST_SCRIPT + SCRIPT_INSTALLS;
    if (kind == FAULT_MARK || kind == FAULT_KEEP || (is_change && !o->has_members) ||
        (is_for_three && o->nodes < 3))
        return 0;
    if (kind == FIRST_SCRIPT + SCRIPT_LOST_WRITES && !o->is_chaos)
        return 0;
    if (kind == FAULT_UNCUT)
        return 5;
    /* Most seeds have no clock steps, because a step makes the checks of delays and
     * timeouts less strict. */
    if (kind == FIRST_SCRIPT + SCRIPT_CLOCKS)
        return x < 6 ? 0 : x;
    if (kind == FAULT_TRANSFER || kind == FIRST_SCRIPT + SCRIPT_INSTALLS ||
        kind == FIRST_SCRIPT + SCRIPT_TRANSFERS || kind == FIRST_SCRIPT + SCRIPT_GIVEN_UP)
        return x;
    if (kind == FAULT_CORRUPT)
        return 2 * x;
    if (kind == FIRST_SCRIPT + SCRIPT_CHANGE)
        return 8 * x;
    if (kind >= FAULT_KIND_COUNT)
        return 3 * x;
    return x < 3 ? 0 : x - 2;
}

/* Starts all nodes without data at different times, and interrupts some of them soon
 * after one of their starts. */
static void
script_first_start(struct generator *k)
{
    k->now_ms = 0;
    for (uint64_t i = 1; i <= k->options->nodes; i++)
        put(k, 0, FAULT_WIPE, node(i), range(k, 1, 300))->value = WIPE_VOLUME;
    for (uint64_t i = range(k, 0, 3); i > 0; i--) {
        struct fault *f =
            chance(k, 500) ? put(k, 1, FAULT_KILL, it, range(k, 5, 500)) : put_stop(k, 1, it);
        on(f, TRIGGER_START, range(k, 1, 2 * k->options->nodes), range(k, 0, 100));
    }
}

/* Begins a plan with large frames to or from all followers, for checker_slow_link.c. The leader may
 * fail during those frames or soon afterwards. */
static void
script_slow_link(struct generator *k)
{
    bool is_upload = chance(k, 300);
    struct who sender = is_upload ? (struct who){WHO_ALL, 0} : leader;
    put(k, 0, FAULT_BULK, sender, PLAN_BULK_MS)->peer = is_upload ? leader : nobody;
    k->now_ms += range(k, PLAN_BULK_MS / 2, 3 * PLAN_BULK_MS / 2);
    if (chance(k, 700))
        put(k, 0, chance(k, 300) ? FAULT_KILL : FAULT_ISOLATE, leader, PLAN_BULK_MS);
    k->now_ms += PLAN_BULK_MS;
}

/* Adds a fault that leaves the node m`number` slow, hung or half connected. */
static void
put_lasting(struct generator *k, uint32_t number)
{
    static const enum fault_kind kinds[] = {
        FAULT_STALL, FAULT_FREEZE, FAULT_SLUGGISH, FAULT_THROTTLE, FAULT_PAUSE,
        FAULT_MUTE,  FAULT_DEAF,   FAULT_CUT,      FAULT_CUT,      FAULT_CUT};
    enum fault_kind kind = kinds[range(k, 0, sizeof kinds / sizeof kinds[0] - 1)];
    struct fault *f = put(k, 0, kind, marked(number), PLAN_LASTING_MS);
    f->value = (int64_t)range(k, shapes[kind].min, shapes[kind].max);
    if (kind != FAULT_CUT)
        return;
    f->peer = marked(number + (uint32_t)range(k, 1, k->options->nodes - 1));
    if (chance(k, 500)) {
        f->who = f->peer;
        f->peer = marked(number);
    }
}

/* Ends the fault phase with lasting faults of a minority, for checker_liveness.c. */
static void
script_faulty_minority(struct generator *k)
{
    k->now_ms = k->options->duration_ms - 1;
    put(k, 0, FAULT_UNCUT, nobody, 0);
    put(k, 0, FAULT_MARK, chance(k, 500) ? leader : node(range(k, 1, k->options->nodes)), 0);
    for (uint32_t number = 0; number < (k->options->nodes - 1) / 2; number++) {
        put(k, 0, FAULT_KEEP, marked(number), 0);
        for (uint64_t i = range(k, 1, 3); i > 0; i--)
            put_lasting(k, number);
    }
}

void
plan_make(const struct plan_options *options, struct plan *ret_plan)
{
    struct generator k = {.options = options,
                          .plan = ret_plan,
                          .random = options->seed * 2654435761u + 977,
                          .now_ms = 1500};
    uint64_t sum = 0;
    ret_plan->count = 0;
    for (uint32_t kind = 0; kind < KINDS; kind++)
        sum += weight(options, kind);
    bool needs_outage = options->duration_ms >= PLAN_LONG_MS;
    if (!needs_outage && options->duration_ms >= PLAN_SHORT_MS && chance(&k, 150))
        script_slow_link(&k);
    while (k.now_ms < options->duration_ms) {
        if (needs_outage && k.now_ms >= OUTAGE_AT_MS) {
            needs_outage = false;
            k.now_ms = OUTAGE_AT_MS;
            script_outage(&k);
        }
        uint64_t x = range(&k, 0, sum - 1);
        uint32_t kind = 0;
        while (x >= weight(options, kind))
            x -= weight(options, kind++);
        put_kind(&k, kind);
        k.now_ms += range(&k, 30, chance(&k, 300) ? 2000 : 600);
    }
    for (uint32_t i = 0; i < ret_plan->count; i++)
        if (ret_plan->faults[i].kind == FAULT_WIPE && chance(&k, 500))
            ret_plan->faults[i].value = WIPE_VOLUME;
    if (ret_plan->count + 8 <= PLAN_FAULTS_MAX && chance(&k, 100))
        script_first_start(&k);
    if (options->nodes >= 3 && options->duration_ms > 0 && chance(&k, 750))
        script_faulty_minority(&k);
}
