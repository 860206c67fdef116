/* The nemesis injects the faults of the plan (plan.h) until the fault phase ends.
 *
 * MODE_KILLS promises that durability 1 survives any process crashes and one machine
 * crash at a time. A machine therefore crashes only if all others have recovered. In
 * both modes, only one node at a time has its data quarantined, because a second node
 * could have the last copy. The other nodes must be a quorum, also after a pending
 * membership change. Backlog files are corrupted or destroyed only if the other nodes can
 * replace them. A fault that is not allowed or not possible is skipped. */
#include "base/mem.h"
#include "base/minmax.h"
#include "broker/backlog/parked.h"
#include "raft/rlog.h"
#include "tests/sim/disk.h"
#include "tests/sim/segments.h"
#include "tests/sim/standby.h"

#include <string.h>

/* FAULT_LOSS, FAULT_SLOW, FAULT_TWICE and FAULT_SHUFFLE, which affect a share of all
 * frames. */
#define RATE_FAULTS 4

struct sim_nemesis {
    struct plan plan;
    /* How often each fault's trigger has fired since the fault's time. */
    uint32_t seen[PLAN_FAULTS_MAX];
    bool is_awaited[TRIGGER_COUNT];
    uint64_t cut_until_us[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];
    uint64_t bulk_until_us[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];
    uint64_t unplugged_until_us[SIM_NODES_MAX + 1];
    uint64_t flap_until_us[SIM_NODES_MAX + 1];
    uint64_t flap_us[SIM_NODES_MAX + 1];
    uint64_t rate_until_us[RATE_FAULTS];
    uint32_t rate[RATE_FAULTS];
    uint64_t durability_until_us;
    uint8_t durability;
    uint32_t marked;
    uint32_t kept; /* A mask with the bit 1 << id for each target of FAULT_KEEP. */
};

/* A fault with its resolved target nodes. */
struct injection {
    const struct fault *fault;
    struct sim_node *who;  /* NULL if there is no target. */
    struct sim_node *peer; /* NULL if there is no peer. */
};

/* --- Targets --- */

/* Returns true if the node may have lost data and has not recovered yet. */
static bool
is_lossy(const struct sim_node *n)
{
    return n->is_crashed || n->is_failing || n->is_empty;
}

static bool
one_is_lossy(const struct sim *s)
{
    for (uint32_t i = 1; i <= s->node_count; i++)
        if (is_lossy(&s->nodes[i]))
            return true;
    return false;
}

static uint32_t
member_count(const struct sim *s)
{
    uint32_t count = 0;
    for (uint32_t i = 1; i <= s->node_count; i++)
        count += s->nodes[i].is_member;
    return count;
}

/* Returns the k-th member after node id, in cyclic order of ids. */
static struct sim_node *
after(struct sim *s, uint32_t id, uint32_t k)
{
    uint32_t members = member_count(s);
    if (members == 0 || k == 0)
        return k == 0 && id != 0 ? &s->nodes[id] : NULL;
    for (uint32_t left = (k - 1) % members + 1; left > 0;) {
        id = id % s->node_count + 1;
        left -= s->nodes[id].is_member;
    }
    return &s->nodes[id];
}

static struct sim_node *
resolve(struct sim *s, struct who who, uint32_t it, uint32_t peer)
{
    struct sim_node *leader = sim_leader(s);
    switch (who.kind) {
    case WHO_NODE:
        return who.number >= 1 && who.number <= s->node_count && who.number != s->standby.id
                   ? &s->nodes[who.number]
                   : NULL;
    case WHO_LEADER:
        return leader;
    case WHO_FOLLOWER:
        return leader == NULL ? NULL : after(s, leader->id, who.number);
    case WHO_MARKED:
        return s->nemesis->marked == 0 ? NULL : after(s, s->nemesis->marked, who.number);
    case WHO_IT:
        return it == 0 ? NULL : &s->nodes[it];
    case WHO_PEER:
        return peer == 0 ? NULL : &s->nodes[peer];
    case WHO_NOBODY:
    case WHO_ALL:
        break;
    }
    return NULL;
}

/* --- Processes and machines --- */

static void
restart_in(struct sim *s, const struct sim_node *n, uint64_t us)
{
    sim_push(
        s, s->now_us + us,
        &(struct sim_event){.type = EVENT_RESTART, .target = n->id, .incarnation = n->incarnation});
}

static bool
may_fall(const struct sim *s, const struct sim_node *n, bool is_machine)
{
    if (n == NULL || !n->is_alive || n->is_dying)
        return false;
    if (s->options.mode == MODE_CHAOS || !is_machine)
        return true;
    return !one_is_lossy(s) && member_count(s) >= 3;
}

static bool
take_down(struct sim *s, const struct injection *d, bool is_machine)
{
    if (!may_fall(s, d->who, is_machine))
        return false;
    sim_node_kill(s, d->who, is_machine);
    s->machine_crashes += is_machine;
    restart_in(s, d->who, d->fault->length_ms * 1000);
    return true;
}

/* Models corruption that is detected at the next start and makes all data unusable. */
static bool
flip(struct sim *s, const struct injection *d)
{
    bool is_volume = d->fault->kind == FAULT_WIPE && d->fault->value == WIPE_VOLUME;
    /* Before anything has happened, all volumes may be empty, as at a first start. */
    bool is_first_start = is_volume && s->now_us == 0;
    if (d->who == NULL || !d->who->is_member)
        return false;
    if (!is_first_start &&
        (one_is_lossy(s) || !sim_can_spare(s, d->who) || !segments_may_lose(s, d->who)))
        return false;
    if (d->who->is_alive)
        sim_node_kill(s, d->who, false);
    if (is_volume)
        sim_archive_wipe(d->who);
    else if (d->fault->kind == FAULT_WIPE)
        sim_backlog_wipe(d->who);
    sim_node_quarantine(s, d->who);
    if (is_volume)
        sim_disk_forget_term(d->who->disk);
    restart_in(s, d->who, d->fault->length_ms * 1000);
    return true;
}

static bool
corrupt(struct sim *s, const struct injection *d)
{
    return d->who != NULL && d->who->is_member && sim_operator_is_idle(s) &&
           d->fault->value >= CORRUPT_BIT && d->fault->value <= CORRUPT_MISSING &&
           segments_corrupt(s, d->who, (enum corruption)d->fault->value);
}

static bool
fail_sync(struct sim *s, const struct injection *d)
{
    if (!may_fall(s, d->who, true) || d->who->is_failing)
        return false;
    d->who->is_failing = true;
    d->who->restart_us = d->fault->length_ms * 1000;
    return true;
}

static bool
pause_node(struct sim *s, const struct injection *d)
{
    struct sim_node *n = d->who;
    uint64_t length_us = d->fault->length_ms * 1000;
    if (n == NULL || !n->is_alive || s->now_us < n->backlog_us || s->now_us < n->paused_until_us)
        return false;
    n->paused_until_us = s->now_us + length_us;
    sim_disk_note_pause(n->disk, n->paused_until_us);
    return true;
}

/* --- Peer links --- */

bool
sim_is_cut(const struct sim *s, uint32_t from, uint32_t to)
{
    const struct sim_nemesis *x = s->nemesis;
    uint64_t now = s->now_us;
    if (now < x->cut_until_us[from][to] || sim_standby_is_cut(s, from, to))
        return true;
    return (now < x->flap_until_us[from] && now / x->flap_us[from] % 2 == 0) ||
           (now < x->flap_until_us[to] && now / x->flap_us[to] % 2 == 0);
}

bool
sim_is_connected(const struct sim *s, uint32_t a, uint32_t b)
{
    const struct sim_nemesis *x = s->nemesis;
    return a == b || (!sim_is_cut(s, a, b) && !sim_is_cut(s, b, a) &&
                      s->now_us >= x->flap_until_us[a] && s->now_us >= x->flap_until_us[b] &&
                      s->now_us >= x->bulk_until_us[a][b] && s->now_us >= x->bulk_until_us[b][a]);
}

static void
cut(struct sim *s, uint32_t from, uint32_t to, uint64_t length_ms)
{
    uint64_t until_us = s->now_us + length_ms * 1000;
    if (s->nemesis->cut_until_us[from][to] < until_us)
        s->nemesis->cut_until_us[from][to] = until_us;
}

static bool
isolate(struct sim *s, const struct injection *d, bool is_from, bool is_to)
{
    if (d->who == NULL)
        return false;
    for (uint32_t i = 1; i <= s->node_count; i++) {
        if (is_from)
            cut(s, d->who->id, i, d->fault->length_ms);
        if (is_to)
            cut(s, i, d->who->id, d->fault->length_ms);
    }
    return true;
}

static bool
unplug(struct sim *s, const struct injection *d)
{
    uint64_t until_us = s->now_us + d->fault->length_ms * 1000;
    if (d->who == NULL || sim_is_unplugged(s, d->who->id))
        return false;
    (void)isolate(s, d, true, true);
    s->nemesis->unplugged_until_us[d->who->id] = until_us;
    sim_links_update(s);
    sim_push(s, until_us, &(struct sim_event){.type = EVENT_PLUG});
    return true;
}

bool
sim_is_unplugged(const struct sim *s, uint32_t id)
{
    return s->now_us < s->nemesis->unplugged_until_us[id];
}

static bool
cut_one(struct sim *s, const struct injection *d)
{
    if (d->who == NULL || d->peer == NULL)
        return false;
    cut(s, d->who->id, d->peer->id, d->fault->length_ms);
    return true;
}

static bool
send_bulk(struct sim *s, const struct injection *d)
{
    bool is_sent = false;
    for (uint32_t to = 1; to <= s->node_count && d->who != NULL; to++) {
        uint64_t *until_us = &s->nemesis->bulk_until_us[d->who->id][to];
        if ((d->peer != NULL && d->peer->id != to) || !d->who->is_alive || !d->who->is_linked[to] ||
            s->now_us < *until_us)
            continue;
        *until_us = sim_link_occupy(s, d->who, &s->nodes[to], 1000 * d->fault->length_ms);
        is_sent = true;
    }
    return is_sent;
}

static bool
flap(struct sim *s, const struct injection *d)
{
    if (d->who == NULL || d->fault->value <= 0)
        return false;
    s->nemesis->flap_until_us[d->who->id] = s->now_us + d->fault->length_ms * 1000;
    s->nemesis->flap_us[d->who->id] = (uint64_t)d->fault->value * 1000;
    return true;
}

/* Repairs all links except for the cut links of the targets of FAULT_KEEP. */
static bool
uncut(struct sim *s)
{
    for (uint32_t i = 1; i <= s->node_count; i++)
        for (uint32_t j = 1; j <= s->node_count; j++)
            if ((s->nemesis->kept & (1u << i | 1u << j)) == 0)
                s->nemesis->cut_until_us[i][j] = 0;
    memset(s->nemesis->flap_until_us, 0, sizeof s->nemesis->flap_until_us);
    memset(s->nemesis->unplugged_until_us, 0, sizeof s->nemesis->unplugged_until_us);
    sim_links_update(s);
    return true;
}

static bool
set_rate(struct sim *s, const struct fault *f)
{
    uint32_t i = f->kind - FAULT_LOSS;
    s->nemesis->rate_until_us[i] = s->now_us + f->length_ms * 1000;
    s->nemesis->rate[i] = (uint32_t)f->value;
    return true;
}

uint32_t
sim_fault_rate(const struct sim *s, enum fault_kind kind)
{
    uint32_t i = kind - FAULT_LOSS;
    uint32_t permille = s->now_us < s->nemesis->rate_until_us[i] ? s->nemesis->rate[i] : 0;
    return kind == FAULT_SLOW && permille < 5 && !s->slow_link.is_checked ? 5 : permille;
}

/* --- Other faults --- */

static bool
disturb_disk(struct sim *s, const struct injection *d)
{
    uint64_t until_us = s->now_us + d->fault->length_ms * 1000;
    if (d->who == NULL)
        return false;
    if (d->fault->kind == FAULT_STALL)
        sim_disk_stall(d->who->disk, until_us);
    else if (d->fault->kind == FAULT_FREEZE)
        sim_disk_freeze(d->who->disk, until_us);
    else if (d->fault->kind == FAULT_THROTTLE)
        sim_disk_throttle(d->who->disk, until_us, (uint64_t)d->fault->value);
    else if (d->fault->kind == FAULT_FULL)
        sim_disk_fill(d->who->disk, until_us);
    else
        sim_disk_slow(d->who->disk, until_us, (uint64_t)d->fault->value);
    return true;
}

static bool
jump(struct sim *s, const struct injection *d)
{
    if (d->who == NULL)
        return false;
    sim_node_set_clock(s, d->who, d->fault->value);
    return true;
}

static bool
transfer(struct sim *s, const struct injection *d)
{
    struct sim_node *leader = sim_leader(s);
    if (leader == NULL || leader->is_dying)
        return false;
    uint64_t target = d->who == NULL || d->who == leader ? 0 : d->who->id;
    enum status st = replica_transfer(leader->replica, target, sim_node_now_ms(s));
    if (!leader->is_dying)
        sim_node_wake(s, leader);
    return st == ST_OK;
}

static bool
cut_clients(struct sim *s, const struct fault *f)
{
    for (int64_t i = 0; i < f->value; i++)
        sim_conns_cut_one(s);
    return true;
}

static bool
set_durability(struct sim *s, const struct fault *f)
{
    if (f->value < 0 || f->value > 2)
        return false;
    s->nemesis->durability_until_us = s->now_us + f->length_ms * 1000;
    s->nemesis->durability = (uint8_t)f->value;
    return true;
}

uint8_t
sim_durability(const struct sim *s, uint8_t chosen)
{
    const struct sim_nemesis *x = s->nemesis;
    return s->now_us < x->durability_until_us ? x->durability : chosen;
}

/* The other members must be able to elect a leader, because the clients need the time after the
 * fault phase to finish. */
static bool
keep(struct sim *s, const struct injection *d)
{
    if (d->who == NULL)
        return false;
    uint32_t kept = s->nemesis->kept | 1u << d->who->id;
    uint32_t others = 0;
    for (uint32_t i = 1; i <= s->node_count; i++)
        others += s->nodes[i].is_member && !is_lossy(&s->nodes[i]) && (kept & 1u << i) == 0;
    if (others <= member_count(s) / 2 || !sim_operator_is_idle(s)) {
        s->nemesis->marked = 0;
        return false;
    }
    s->nemesis->kept = kept;
    return true;
}

static bool
inject(struct sim *s, const struct injection *d)
{
    switch (d->fault->kind) {
    case FAULT_KILL:
        return take_down(s, d, false);
    case FAULT_CRASH:
        return take_down(s, d, true);
    case FAULT_FLIP:
    case FAULT_WIPE:
        return flip(s, d);
    case FAULT_CORRUPT:
        return corrupt(s, d);
    case FAULT_EIO:
        return fail_sync(s, d);
    case FAULT_PAUSE:
        return pause_node(s, d);
    case FAULT_ISOLATE:
        return isolate(s, d, true, true);
    case FAULT_UNPLUG:
        return unplug(s, d);
    case FAULT_MUTE:
        return isolate(s, d, true, false);
    case FAULT_DEAF:
        return isolate(s, d, false, true);
    case FAULT_CUT:
        return cut_one(s, d);
    case FAULT_BULK:
        return send_bulk(s, d);
    case FAULT_FLAP:
        return flap(s, d);
    case FAULT_POISON:
        s->poison = (struct sim_poison){.is_armed = true};
        return true;
    case FAULT_UNCUT:
        return uncut(s);
    case FAULT_LOSS:
    case FAULT_SLOW:
    case FAULT_TWICE:
    case FAULT_SHUFFLE:
        return set_rate(s, d->fault);
    case FAULT_DURABLE:
        return set_durability(s, d->fault);
    case FAULT_STALL:
    case FAULT_SLUGGISH:
    case FAULT_FREEZE:
    case FAULT_THROTTLE:
    case FAULT_FULL:
        return disturb_disk(s, d);
    case FAULT_JUMP:
        return jump(s, d);
    case FAULT_TRANSFER:
        return transfer(s, d);
    case FAULT_CLIENTS:
        return cut_clients(s, d->fault);
    case FAULT_MARK:
        s->nemesis->marked = d->who == NULL ? 0 : d->who->id;
        return d->who != NULL;
    case FAULT_KEEP:
        return keep(s, d);
    case FAULT_GROW:
    case FAULT_SHRINK:
    case FAULT_REPLACE:
        return sim_operator_request(s, d->fault->kind, d->who);
    case FAULT_KIND_COUNT:
        break;
    }
    return false;
}

/* If so many disks hang for another PARKED_MAX_MS that no quorum can commit, returns when the first
 * of them continues. Otherwise returns 0. */
static uint64_t
quorum_stall_end_us(const struct sim *s)
{
    uint32_t members = 0;
    uint32_t stalled = 0;
    uint64_t end_us = UINT64_MAX;
    for (uint32_t i = 1; i <= s->node_count; i++) {
        const struct sim_node *n = &s->nodes[i];
        members += n->is_member;
        if (n->is_member && n->disk->stall_until_us >= s->now_us + UINT64_C(1000) * PARKED_MAX_MS) {
            stalled++;
            end_us = min_u64(end_us, n->disk->stall_until_us);
        }
    }
    return stalled > 0 && members - stalled <= members / 2 ? end_us : 0;
}

static void
attempt(struct sim *s, struct injection d)
{
    char text[160];
    fault_print(d.fault, text, sizeof text);
    if (d.who == NULL)
        sim_log(s, "!! %s", text);
    else
        sim_log(s, "!! %s: n%u", text, (unsigned)d.who->id);
    sim_slow_link_fault(s, d.fault->kind, d.who);
    if (!inject(s, &d)) {
        sim_log(s, "!! skipped");
        s->counts.skipped++;
        return;
    }
    s->fault_us = s->now_us;
    enum fault_kind kind = d.fault->kind;
    if (d.fault->length_ms >= PARKED_MAX_MS && d.who != NULL && d.who->is_serving &&
        (kind == FAULT_PAUSE || kind == FAULT_FREEZE || kind == FAULT_STALL))
        s->outage_end_us = max_u64(s->outage_end_us, s->now_us + 1000 * d.fault->length_ms);
    if (kind == FAULT_FREEZE || kind == FAULT_STALL)
        s->outage_end_us = max_u64(s->outage_end_us, quorum_stall_end_us(s));
    s->counts.faults[d.fault->kind]++;
    s->counts.triggered += d.fault->trigger != TRIGGER_NONE;
}

/* The event's number contains the fault's index, the trigger's node and the trigger's
 * peer. */
void
sim_fault(struct sim *s, const struct sim_event *event)
{
    const struct fault *f = &s->nemesis->plan.faults[event->number & 0xffffff];
    uint32_t it = (uint32_t)(event->number >> 24) & 0xf;
    uint32_t peer = (uint32_t)(event->number >> 28) & 0xf;
    struct injection d = {.fault = f};
    if (s->is_healed)
        return;
    d.peer = resolve(s, f->peer, it, peer);
    if (f->who.kind != WHO_ALL) {
        d.who = resolve(s, f->who, it, peer);
        attempt(s, d);
        return;
    }
    for (uint32_t i = 1; i <= s->node_count; i++) {
        d.who = &s->nodes[i];
        if (d.who->is_member)
            attempt(s, d);
    }
}

static void
push_fault(struct sim *s, uint64_t at_us, uint32_t i, uint32_t it, uint32_t peer)
{
    sim_push(s, at_us,
             &(struct sim_event){.type = EVENT_FAULT,
                                 .number = i | (uint64_t)it << 24 | (uint64_t)peer << 28});
}

void
sim_trigger(struct sim *s, enum trigger trigger, uint32_t it, uint32_t peer)
{
    struct sim_nemesis *x = s->nemesis;
    if (s->is_healed || !x->is_awaited[trigger])
        return;
    for (uint32_t i = 0; i < x->plan.count; i++) {
        const struct fault *f = &x->plan.faults[i];
        if (f->trigger != trigger || s->now_us < f->at_ms * 1000)
            continue;
        if (++x->seen[i] == f->nth)
            push_fault(s, s->now_us + f->delay_ms * 1000, i, it, peer);
    }
}

void
sim_nemesis_open(struct sim *s)
{
    struct sim_nemesis *x = mem_calloc(1, sizeof *x);
    const struct plan_options options = {
        .seed = s->options.seed,
        .duration_ms = s->options.duration_ms,
        .nodes = s->options.nodes,
        .has_members = s->options.has_members,
        .is_chaos = s->options.mode == MODE_CHAOS,
    };
    s->nemesis = x;
    if (s->options.plan != NULL)
        x->plan = *s->options.plan;
    else
        plan_make(&options, &x->plan);
    sim_standby_plan(s, &x->plan);
    s->slow_link.is_checked = x->plan.count > 0 && x->plan.faults[0].kind == FAULT_BULK;
    for (uint32_t i = 0; i < x->plan.count; i++) {
        const struct fault *f = &x->plan.faults[i];
        x->is_awaited[f->trigger] = true;
        if (f->trigger == TRIGGER_NONE)
            push_fault(s, f->at_ms * 1000, i, 0, 0);
    }
}

void
sim_nemesis_close(struct sim *s)
{
    mem_free(s->nemesis);
}

/* The first call ends the fault phase. The second call stops the publishers. */
void
sim_heal(struct sim *s)
{
    if (s->is_healed) {
        s->is_stopping = true;
        segments_scrub(s);
        return;
    }
    s->is_healed = true;
    sim_log(s, "!! heal");
    (void)uncut(s);
    for (uint32_t i = 1; i <= s->node_count && s->nemesis->kept != 0; i++)
        if (s->nodes[i].is_member && !s->nodes[i].is_alive && (s->nemesis->kept & 1u << i) == 0)
            restart_in(s, &s->nodes[i], 0);
    memset(s->nemesis->rate_until_us, 0, sizeof s->nemesis->rate_until_us);
    sim_push(s, s->now_us + SIM_STOP_US, &(struct sim_event){.type = EVENT_HEAL});
}
