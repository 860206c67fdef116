/* Simulates nodes that each have two volumes, to test the rules under "The history id" in
 * docs/internals/raft.md. The main simulator cannot do that, because its checks assume one log.
 *
 * The replicas are real. The disks and the links with their hellos are models. Each leader keeps
 * creating queues, while a seed chooses power cuts, stalled links and changes of volumes. Finally
 * an operator chooses one history. The checks are:
 *
 *   no-client-entry   A volume without an id has no client's entry.
 *   one-log           Nodes with the same id apply the same entries.
 *   confirmed         A new leader has every queue that its history has confirmed.
 *   available         The chosen history serves and reaches all nodes, if it has a majority.
 *                     A first start without a change of volumes must end with one.
 *
 * HISTORY_SEEDS sets the number of seeds, and HISTORY_TRACE prints the events of one seed. */
#include "base/mem.h"
#include "queue/record/record.h"
#include "raft/bootstrap.h"
#include "replica/replica.h"
#include "tests/mutants/broken.h"
#include "tests/unit/raft/memdisk.h"

#include <check.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define NODES_MAX    5
#define ELECTION_MS  100
#define FAULTS_MS    2500
#define CALM_MS      600
#define REPAIR_MS    5000
#define QUEUES_MAX   512
#define SEEDS        100
#define MUTANT_SEEDS 10000
#define WALL_MS      UINT64_C(1794233033000)

struct volume {
    struct memdisk disk;
    bool is_rejoining;
    bool is_crashed;
    bool was_blank; /* True from a blank start until the node has caught up. */
    /* True if any node changed its volume while this one had seen an election, but had no id. It then
     * meets only blank nodes and those with an id, because the others may have forgotten that election. */
    bool is_stranded;
    uint64_t id_synced_ms; /* With BROKEN_HISTORY_SYNC, an earlier power cut loses the id. */
};

struct frame {
    struct frame *next;
    uint64_t at_ms;
    uint8_t kind;
    struct blob *body;
};

enum link_state {
    LINK_WAITING,
    LINK_DIALLED,  /* The sender's hello is in transit. */
    LINK_ACCEPTED, /* The receiver's hello is in transit. */
    LINK_UP,
};

/* The link that one node dials to another. */
struct link {
    enum link_state state;
    bool is_reported_up;
    uint64_t at_ms; /* When the next step of the handshake is due. */
    uint64_t stalled_until_ms;
    struct history_id hello;
    struct frame *first;
    struct frame *last;
};

struct node {
    struct world *world;
    uint64_t id;
    struct volume volumes[2];
    struct volume *volume;
    struct replica *replica; /* NULL while the node is down. */
    uint64_t start_ms;
    uint64_t cut_ms; /* The time of a scheduled power cut, or 0. */
    bool must_reopen;
    bool is_serving;
    bool is_checked;                  /* True if `confirmed` was checked for this leadership. */
    struct link links[NODES_MAX + 1]; /* Indexed by the peer. */
    struct history_id heard[NODES_MAX + 1]; /* The id in each peer's last hello. */
    /* The queue whose creation is not confirmed yet, or 0. */
    uint32_t queue;
    uint64_t batch;
    uint64_t lead_count;
};

struct world {
    uint64_t random;
    uint64_t now_ms;
    bool is_traced;
    bool is_repaired;
    bool swaps_volumes;
    bool has_two_histories; /* True if both have confirmed a queue. */
    bool is_chosen;         /* True if the operator has chosen a history that has a majority. */
    struct rlog_members members;
    struct node nodes[NODES_MAX + 1];
    uint32_t queue_count;
    struct {
        uint64_t founding; /* The history that has confirmed the queue, or 0. */
        uint64_t term;
    } queues[QUEUES_MAX];
    char violation[160];
};

#define EACH_NODE(n, w)                                                                            \
    for (struct node *n = (w)->nodes + 1; n <= (w)->nodes + (w)->members.count; n++)

static uint64_t
below(struct world *w, uint64_t limit)
{
    uint64_t z = (w->random += UINT64_C(0x9E3779B97F4A7C15));
    z = (z ^ (z >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94D049BB133111EB);
    return (z ^ (z >> 31)) % limit;
}

static void
trace(const struct node *n, const char *event, const char *fields)
{
    if (n->world->is_traced)
        (void)printf("%5" PRIu64 " n%" PRIu64 " volume %d: %s %s\n", n->world->now_ms, n->id,
                     (int)(n->volume - n->volumes), event, fields);
}

static void PRINTF_LIKE(2, 3) violate(struct world *w, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (w->violation[0] == '\0')
        (void)vsnprintf(w->violation, sizeof w->violation, format, args);
    va_end(args);
}

static struct rlog_status
status_of(const struct node *n)
{
    struct rlog_status status;
    rlog_get_status(replica_rlog(n->replica), &status);
    return status;
}

/* --- Volumes --- */

/* Creates the volume as auto-init does if is_blank is set, and otherwise as `data init` does. */
static void
format_volume(struct world *w, struct volume *v, bool is_blank)
{
    memdisk_fini(&v->disk);
    *v = (struct volume){.is_rejoining = is_blank, .was_blank = is_blank};
    memdisk_init(&v->disk, &w->members);
    if (is_blank) {
        memdisk_wipe(&v->disk);
        v->disk.term = 0;
    }
}

static struct volume *
other_volume(struct node *n)
{
    return &n->volumes[n->volume == n->volumes];
}

/* Returns true if the volume has a client's entry if `founding` is 0, and otherwise that proposal. */
static bool
has_entry(const struct volume *v, uint64_t founding)
{
    for (size_t i = 0; i < v->disk.count; i++) {
        const struct rlog_entry *e = &v->disk.records[i].entry;
        struct entry_reader reader;
        struct record record;
        if (e->type != RLOG_COMMAND || entry_open(&reader, rlog_payload(e)) != ST_OK)
            continue;
        while (entry_next(&reader, &record) == ST_OK)
            if (founding == 0 ? record.type == RECORD_QUEUE_CREATE
                              : record.type == RECORD_EPOCH && record.history == founding)
                return true;
    }
    return false;
}

static void
check_volume(struct node *n)
{
    if (!history_id_is_set(n->volume->disk.history) && has_entry(n->volume, 0))
        violate(n->world, "no-client-entry: node %" PRIu64 " has one, but no id", n->id);
}

/* --- Links, as in cluster/cluster.c --- */

static void
pop_frame(struct link *l)
{
    struct frame *f = l->first;
    l->first = f->next;
    blob_put(f->body);
    mem_free(f);
}

static void
close_link(struct world *w, struct link *l)
{
    while (l->first != NULL)
        pop_frame(l);
    l->state = LINK_WAITING;
    l->at_ms = w->now_ms + 1 + below(w, 10);
}

static void
send_cb(void *ctx, uint64_t peer, const struct rlog_frame *frame)
{
    struct node *n = ctx;
    struct link *l = &n->links[peer];
    struct bytes body = {0};
    if (l->state != LINK_UP)
        return;
    bytes_put_slice(&body, frame->header);
    for (uint32_t i = 0; i < frame->count; i++)
        bytes_put_slice(&body, rlog_payload(&frame->entries[i]));
    struct frame *f = mem_calloc(1, sizeof *f);
    f->at_ms = n->world->now_ms + below(n->world, 4);
    f->kind = frame->kind;
    f->body = blob_copy(slice_of(body.data, body.size));
    bytes_fini(&body);
    *(l->first == NULL ? &l->first : &l->last->next) = f;
    l->last = f;
}

/* Handles the hello that is in transit on a link. Returns false if it is refused. */
static bool
accept_hello(struct node *n, const struct node *from, struct link *l)
{
    struct history_id own = replica_history_id(n->replica);
    bool has_no_id = !history_id_is_set(own) && !history_id_is_set(l->hello) &&
                     n->volume->disk.term != 0 && from->volume->disk.term != 0;
    if (history_id_conflicts(own, l->hello) ||
        (has_no_id && (n->volume->is_stranded || from->volume->is_stranded))) {
        close_link(n->world, l);
        return false;
    }
    n->heard[from->id] = l->hello;
    l->hello = own;
    l->state++;
    return true;
}

static void
greet(struct node *from, struct node *to, struct link *l)
{
    struct world *w = from->world;
    l->at_ms = w->now_ms + below(w, 3);
    if (l->state == LINK_WAITING) {
        l->hello = replica_history_id(from->replica);
        l->state = LINK_DIALLED;
    } else if (l->state == LINK_DIALLED) {
        (void)accept_hello(to, from, l);
    } else if (accept_hello(from, to, l) && replica_meet_peer(from->replica, from->heard[to->id])) {
        l->is_reported_up = true;
        replica_peer_up(from->replica, to->id, w->now_ms);
    }
}

static void
step_link(struct node *from, struct node *to)
{
    struct world *w = from->world;
    struct link *l = &from->links[to->id];
    if (l->is_reported_up && l->state != LINK_UP) {
        l->is_reported_up = false;
        replica_peer_down(from->replica, to->id, false, w->now_ms);
    }
    if (to->replica == NULL || w->now_ms < l->stalled_until_ms)
        return;
    if (l->state != LINK_UP && w->now_ms >= l->at_ms)
        greet(from, to, l);
    while (l->first != NULL && w->now_ms >= l->first->at_ms) {
        uint8_t kind = l->first->kind;
        struct blob *body = blob_get(l->first->body);
        pop_frame(l);
        if (replica_meet_peer(to->replica, to->heard[from->id]) &&
            replica_receive(to->replica, from->id, kind, body, w->now_ms) != ST_OK)
            violate(w, "node %" PRIu64 " rejects a frame of kind %u", to->id, kind);
        blob_put(body);
        check_volume(to);
    }
}

/* --- Nodes --- */

/* Power cuts are most harmful just after these events. */
static void
tempt_fate(struct node *n)
{
    struct world *w = n->world;
    if (w->is_repaired || below(w, 3) != 0)
        return;
    bool is_total = below(w, 2) == 0;
    uint64_t at_ms = w->now_ms + 1 + below(w, below(w, 2) == 0 ? 8 : 40);
    EACH_NODE (other, w)
        if (other == n || is_total)
            other->cut_ms = at_ms;
}

static void
history_cb(void *ctx, bool must_reopen)
{
    struct node *n = ctx;
    struct world *w = n->world;
    struct history_id id = replica_history_id(n->replica);
    if (has_entry(n->volume, 0))
        violate(w, "no-client-entry: node %" PRIu64 " had one before its id", n->id);
    n->must_reopen = must_reopen;
    n->volume->is_rejoining |= must_reopen;
    n->volume->id_synced_ms = mutant_breaks(BROKEN_HISTORY_SYNC) ? w->now_ms + 50 : 0;
    /* A return to an older volume of the same history is outside the guarantees. */
    if (other_volume(n)->disk.history.founding == id.founding ||
        has_entry(other_volume(n), id.founding))
        format_volume(w, other_volume(n), below(w, 2) == 0);
    EACH_NODE (peer, w) {
        bool is_same = n->heard[peer->id].founding == id.founding;
        if (peer == n || mutant_breaks(BROKEN_HISTORY_LINKS))
            continue;
        if (!is_same || n->links[peer->id].state != LINK_UP)
            close_link(w, &n->links[peer->id]);
        if (!is_same && peer->links[n->id].state >= LINK_ACCEPTED)
            close_link(w, &peer->links[n->id]);
    }
    tempt_fate(n);
}

static void
route_cb(void *ctx, bool is_serving, uint64_t leader)
{
    struct node *n = ctx;
    (void)leader;
    n->is_checked = n->is_checked && is_serving;
    n->is_serving = is_serving;
}

static void
fatal_cb(void *ctx, enum status reason, const char *what)
{
    struct node *n = ctx;
    violate(n->world, "node %" PRIu64 ": %s: %s", n->id, status_name(reason), what);
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    trace(ctx, event, fields);
    if (strcmp(event, "leader.elected") == 0)
        tempt_fate(ctx);
}

static void
start(struct node *n)
{
    struct world *w = n->world;
    const struct replica_options options = {
        .rlog = {.id = n->id,
                 .election_ms = ELECTION_MS,
                 .heartbeat_ms = ELECTION_MS / 5,
                 .sync_ms = 50,
                 .grace_ms = REPAIR_MS - 1000,
                 .seed = below(w, UINT64_MAX),
                 .is_crashed = n->volume->is_crashed,
                 .is_rejoining = n->volume->is_rejoining,
                 .initial_members = &w->members},
        .broker = {.seed = below(w, UINT64_MAX)},
        .snapshot_bytes = 20000,
        .history_random = below(w, UINT64_MAX),
    };
    const struct replica_callbacks callbacks = {.send_cb = send_cb,
                                                .route_cb = route_cb,
                                                .fatal_cb = fatal_cb,
                                                .history_cb = history_cb,
                                                .event_cb = event_cb,
                                                .ctx = n};
    trace(n, n->volume->is_rejoining ? "rejoins" : "starts",
          history_id_text(n->volume->disk.history).text);
    check_volume(n);
    memset(n->heard, 0, sizeof n->heard);
    memdisk_open(&n->volume->disk);
    if (replica_open(&options, &n->volume->disk.disk, &callbacks, w->now_ms, WALL_MS + w->now_ms,
                     &n->replica) != ST_OK)
        abort();
}

/* Copies the end of a recovery to the volume, as the real disk does. */
static void
note_recovery(struct volume *v)
{
    if (v->disk.recoveries_done > 0) {
        v->is_crashed = false;
        v->is_rejoining = v->was_blank = false;
    }
    v->disk.recoveries_done = 0;
}

static void
stop(struct node *n, bool is_power_cut, uint64_t down_ms)
{
    struct world *w = n->world;
    struct volume *v = n->volume;
    n->start_ms = w->now_ms + down_ms;
    n->cut_ms = 0;
    if (n->replica == NULL)
        return;
    trace(n, is_power_cut ? "loses power" : "stops", "");
    note_recovery(v);
    v->is_rejoining |= n->must_reopen;
    replica_close(n->replica);
    n->replica = NULL;
    n->is_serving = n->is_checked = n->must_reopen = false;
    n->queue = 0;
    v->is_crashed |= is_power_cut;
    (is_power_cut ? memdisk_crash : memdisk_kill)(&v->disk);
    if (is_power_cut && w->now_ms < v->id_synced_ms)
        v->disk.history = (struct history_id){0};
    EACH_NODE (peer, w) {
        close_link(w, &n->links[peer->id]);
        close_link(w, &peer->links[n->id]);
        n->links[peer->id].is_reported_up = false;
    }
}

static struct slice
queue_name(uint32_t queue, char name[16])
{
    (void)snprintf(name, 16, "q%u", (unsigned)queue);
    return slice_from_text(name);
}

static void
check_confirmed(struct node *n)
{
    struct world *w = n->world;
    char name[16];
    n->is_checked = true;
    for (uint32_t i = 1; i <= w->queue_count; i++)
        if (w->queues[i].founding == replica_history_id(n->replica).founding &&
            w->queues[i].term < status_of(n).term &&
            state_queue_by_name(replica_state(n->replica), queue_name(i, name)) == NULL)
            violate(w, "confirmed: node %" PRIu64 " leads without %s", n->id, name);
}

static void
serve(struct node *n)
{
    struct world *w = n->world;
    char name[16];
    if (!n->is_checked)
        check_confirmed(n);
    if (n->queue != 0) {
        enum status st = replica_batch_status(n->replica, n->lead_count, n->batch);
        if (st == ST_AGAIN)
            return;
        w->queues[n->queue].founding = st == ST_OK ? replica_history_id(n->replica).founding : 0;
        w->queues[n->queue].term = status_of(n).term;
        n->queue = 0;
    }
    if (w->queue_count + 1 == QUEUES_MAX || !replica_accepts_commands(n->replica) ||
        below(w, 10) != 0)
        return;
    struct queue_spec spec = {.name = queue_name(++w->queue_count, name)};
    settings_defaults(TIER_STANDARD, spec.settings);
    n->lead_count = replica_lead_count(n->replica);
    if (broker_create_queue(replica_broker(n->replica), &spec, &n->batch) == ST_OK)
        n->queue = w->queue_count;
}

static void
iterate(struct node *n)
{
    struct world *w = n->world;
    struct memdisk *disk = &n->volume->disk;
    struct rlog *r = replica_rlog(n->replica);
    struct mail_list out = {0};
    replica_tick(n->replica, w->now_ms, WALL_MS + w->now_ms);
    if (n->is_serving)
        serve(n);
    replica_end_iteration(n->replica, w->now_ms);
    memdisk_write(disk, r, w->now_ms);
    if (below(w, 3) == 0)
        memdisk_deliver(disk, r, w->now_ms);
    replica_take_rpcs(n->replica, w->now_ms, &out);
    note_recovery(n->volume);
    const struct rlog_bootstrap_status *b = rlog_bootstrap_status(r);
    if (b != NULL && b->state == RLOG_BOOTSTRAP_FOUND) {
        stop(n, false, 1 + below(w, 20));
        format_volume(w, n->volume, false);
    }
}

static void
check_one_log(const struct node *a, const struct node *b)
{
    uint64_t hashes[2];
    struct history_id id = replica_history_id(a->replica);
    uint64_t index = rlog_applied(replica_rlog(a->replica));
    if (history_id_is_set(id) && id.founding == replica_history_id(b->replica).founding &&
        rlog_applied_hash_at(replica_rlog(a->replica), index, &hashes[0]) &&
        rlog_applied_hash_at(replica_rlog(b->replica), index, &hashes[1]) && hashes[0] != hashes[1])
        violate(a->world, "one-log: nodes %" PRIu64 " and %" PRIu64 " differ at entry %" PRIu64,
                a->id, b->id, index);
}

static void
step(struct world *w)
{
    w->now_ms++;
    EACH_NODE (n, w) {
        if (n->cut_ms == w->now_ms)
            stop(n, true, 1 + below(w, 150));
        if (n->must_reopen)
            stop(n, false, 1 + below(w, 20));
        if (n->replica == NULL && w->now_ms >= n->start_ms)
            start(n);
        if (n->replica != NULL)
            iterate(n);
        EACH_NODE (peer, w) {
            if (peer == n || n->replica == NULL)
                continue;
            step_link(n, peer);
            if (peer->replica != NULL)
                check_one_log(n, peer);
        }
    }
}

/* --- Faults and the operator --- */

static void
swap_volume(struct node *n)
{
    stop(n, below(n->world, 2) == 0, 1 + below(n->world, 100));
    EACH_NODE (peer, n->world)
        peer->volume->is_stranded |= peer->volume->disk.term > 1;
    n->volume = other_volume(n);
}

static void
inject(struct world *w)
{
    struct node *n = &w->nodes[1 + below(w, w->members.count)];
    uint64_t kind = below(w, w->swaps_volumes ? 8 : 4);
    uint64_t until_ms = w->now_ms + below(w, 400);
    if (kind == 0)
        stop(n, true, 1 + below(w, 300));
    if (kind >= 5)
        swap_volume(n);
    EACH_NODE (peer, w) {
        if (kind == 1 || kind == 2)
            peer->links[n->id].stalled_until_ms = until_ms;
        if (kind == 2 || kind == 3)
            n->links[peer->id].stalled_until_ms = until_ms;
        if (kind == 4)
            swap_volume(peer);
    }
}

/* Keeps the history of the last confirmed queue. Returns false if that needs `cluster recover`. */
static bool
choose_history(struct world *w)
{
    uint64_t founding = 0;
    uint32_t voters = 0;
    for (uint32_t i = 1; i <= w->queue_count; i++) {
        if (w->queues[i].founding == 0)
            continue;
        w->has_two_histories |= founding != 0 && founding != w->queues[i].founding;
        founding = w->queues[i].founding;
    }
    EACH_NODE (n, w) {
        if (n->volume->disk.history.founding != founding) {
            swap_volume(n);
            if (n->volume->disk.history.founding != founding &&
                history_id_is_set(n->volume->disk.history))
                format_volume(w, n->volume, true);
        }
        voters += n->volume->disk.history.founding == founding && !n->volume->is_rejoining;
    }
    return founding != 0 && voters > w->members.count / 2;
}

static bool
is_complete(struct world *w)
{
    uint32_t leaders = 0;
    EACH_NODE (n, w) {
        if (n->replica == NULL || status_of(n).is_recovering ||
            !replica_accepts_clients(n->replica))
            return false;
        leaders += n->is_checked;
    }
    return leaders == 1;
}

/* Returns true if a first start has met the limit that docs/internals/raft.md describes. */
static bool
needs_recovery(struct world *w)
{
    uint32_t voters = 0;
    bool has_late_node = false;
    EACH_NODE (n, w) {
        voters += !n->volume->is_rejoining;
        has_late_node |= n->volume->was_blank && history_id_is_set(n->volume->disk.history);
    }
    return !w->swaps_volumes && has_late_node && voters <= w->members.count / 2;
}

static void
repair(struct world *w)
{
    w->is_repaired = true;
    EACH_NODE (n, w)
        n->cut_ms = 0;
    w->is_chosen = w->swaps_volumes && choose_history(w);
    if (w->swaps_volumes && !w->is_chosen)
        return;
    uint64_t end_ms = w->now_ms + REPAIR_MS;
    while (!is_complete(w) && w->now_ms < end_ms && w->violation[0] == '\0')
        step(w);
    if (!is_complete(w) && !needs_recovery(w))
        violate(w, "available: the cluster is not complete");
}

static void
simulate(struct world *w, uint64_t seed, bool is_traced)
{
    *w = (struct world){.random = seed * 977, .now_ms = 1000, .is_traced = is_traced};
    w->members.count = seed % 3 == 0 ? 5 : 3;
    w->swaps_volumes = seed % 4 != 0;
    EACH_NODE (n, w) {
        *n = (struct node){.world = w, .id = (uint64_t)(n - w->nodes), .volume = n->volumes};
        struct rlog_member *m = &w->members.members[n->id - 1];
        *m = (struct rlog_member){.id = n->id, .is_voter = true};
        (void)snprintf(m->address, sizeof m->address, "node%" PRIu64, n->id);
    }
    for (int i = 0; i < 2; i++) {
        bool is_blank = below(w, 2) == 0;
        EACH_NODE (n, w)
            format_volume(w, &n->volumes[i], is_blank);
    }
    uint64_t calm_ms = w->now_ms;
    uint64_t end_ms = w->now_ms + (w->swaps_volumes ? FAULTS_MS : FAULTS_MS / 4);
    while (w->now_ms < end_ms && w->violation[0] == '\0') {
        /* Most seeds let both histories serve first. */
        bool is_calm = w->swaps_volumes && seed % 5 >= 2 && w->now_ms < calm_ms + 2 * CALM_MS;
        if (is_calm && w->now_ms == calm_ms + CALM_MS) {
            EACH_NODE (n, w)
                swap_volume(n);
        }
        if (!is_calm && below(w, 100) == 0)
            inject(w);
        step(w);
    }
    repair(w);
    EACH_NODE (n, w) {
        stop(n, false, 0);
        memdisk_fini(&n->volumes[0].disk);
        memdisk_fini(&n->volumes[1].disk);
    }
}

static struct world *last_world; /* Shared with the child process. */

/* Returns the first violation of a seed in a static buffer, or NULL. The seed runs in a child process,
 * because a node whose log has entries of two histories can abort. */
static const char *
run(uint64_t seed, bool is_traced)
{
    int status;
    struct world *w = last_world;
    if (w == NULL)
        w = last_world =
            mmap(NULL, sizeof *w, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ck_assert_ptr_ne(w, MAP_FAILED);
    pid_t child = fork();
    if (child == 0) {
        (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
        if (mutant_breaks(BROKEN_UNRELATED))
            (void)close(STDERR_FILENO); /* The failed assertion is expected. */
        simulate(w, seed, is_traced);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    if (status != 0)
        violate(w, "crash: a node has aborted");
    return w->violation[0] != '\0' ? w->violation : NULL;
}

/* --- Tests --- */

static uint64_t
number_from(const char *variable, uint64_t otherwise)
{
    const char *text = getenv(variable);
    return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

START_TEST(two_histories_stay_apart_and_the_chosen_one_serves)
{
    uint64_t traced = number_from("HISTORY_TRACE", 0);
    uint64_t last = traced != 0 ? traced : number_from("HISTORY_SEEDS", SEEDS);
    unsigned failed = 0;
    unsigned doubled = 0;
    unsigned chosen = 0;
    for (uint64_t seed = traced != 0 ? traced : 1; seed <= last; seed++) {
        const char *violation = run(seed, traced != 0);
        if (violation != NULL)
            (void)printf("seed %" PRIu64 ": %s\n", seed, violation);
        failed += violation != NULL;
        doubled += last_world->has_two_histories;
        chosen += last_world->is_chosen;
    }
    ck_assert_uint_eq(failed, 0);
    ck_assert_msg(traced != 0 || (doubled >= last / 5 && chosen >= last / 5),
                  "only %u seeds have two histories, and %u a chosen one", doubled, chosen);
}
END_TEST

static const struct {
    enum broken broken;
    const char *check;
} MUTANTS[] = {
    {BROKEN_HISTORY_SYNC, "no-client-entry"},
    {BROKEN_HISTORY_LINKS, "no-client-entry"},
    {BROKEN_PROPOSED, "available"},
    {BROKEN_GATE_NEW, "confirmed"},
    {BROKEN_UNRELATED, "crash"},
};

START_TEST(each_mutant_of_the_history_id_is_found)
{
    mutant_choose(MUTANTS[_i].broken);
    for (uint64_t seed = 1; seed <= MUTANT_SEEDS; seed++) {
        const char *violation = run(seed, false);
        if (violation == NULL || strstr(violation, MUTANTS[_i].check) == NULL)
            continue;
        mutant_choose(BROKEN_NOTHING);
        if (getenv("HISTORY_SEEDS") != NULL)
            (void)printf("mutant %d: seed %" PRIu64 ": %s\n", _i, seed, violation);
        ck_assert_ptr_null(run(seed, false));
        return;
    }
    ck_abort_msg("no seed fails the check %s", MUTANTS[_i].check);
}
END_TEST

int
main(void)
{
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    Suite *suite = suite_create("histories");
    TCase *seeds = tcase_create("seeds");
    TCase *mutants = tcase_create("mutants");
    tcase_set_timeout(seeds, 0);
    tcase_set_timeout(mutants, 0);
    tcase_add_test(seeds, two_histories_stay_apart_and_the_chosen_one_serves);
    tcase_add_loop_test(mutants, each_mutant_of_the_history_id_is_found, 0,
                        sizeof MUTANTS / sizeof MUTANTS[0]);
    suite_add_tcase(suite, seeds);
    suite_add_tcase(suite, mutants);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
