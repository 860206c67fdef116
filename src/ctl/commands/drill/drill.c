/* Implements cluster drill (docs/operations/drill.md).
 *
 * The drill checks the cluster's health, creates a queue, and sends probes through every node. It
 * then transfers leadership to each voter and finally back to the first leader, or only waits with
 * --watch. At the end it lets the consumers empty the queue, deletes it, and prints a report.
 *
 * A confirmed probe counts as lost only if the leader says that the queue is empty. Otherwise an
 * outage at the end of the drill would look like a loss of data. */
#include "base/now.h"
#include "base/text/plural.h"
#include "ctl/cli/interrupt.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/drill/drill_probes.h"

#include <inttypes.h>
#include <poll.h>

#define PROBES_PER_LEADER 25 /* Each leader must confirm this many probes for each node. */
#define WATCH_POLL_MS     250
#define NOTABLE_PAUSE_MS  100 /* --watch reports a pause of this length when it ends. */
#define DRAIN_POLL_MS     100

struct transfer {
    uint64_t from;
    uint64_t to;
    size_t first_probe; /* The probes that were sent from the request until the next step. */
    size_t end_probe;
};

struct drill {
    const struct options *o;
    struct drill_cluster cluster;
    struct probes probes;
    struct transfer transfers[LIMIT_PEERS];
    size_t transfer_count;
    bool is_drained; /* True if the queue was empty after the last reply to a publish. */
    bool is_deleted;
};

static struct tally_sum
sum_of(struct drill *d, size_t client)
{
    return probes_sum(&d->probes, 0, TALLY_ALL, client);
}

static uint64_t
watch_secs(const struct options *o)
{
    return o->given[OPTION_SECONDS] ? o->seconds : option_info(OPTION_SECONDS)->max;
}

static void
watch(struct drill *d)
{
    uint64_t end_ms = now_monotonic_ms() + watch_secs(d->o) * 1000;
    ctl_note(d->o,
             "watching for up to %" PRIu64
             " s: cause the failure now, and press Ctrl-C for the report",
             watch_secs(d->o));
    while (!interrupt_is_pending() && now_monotonic_ms() < end_ms) {
        (void)poll(NULL, 0, WATCH_POLL_MS);
        for (size_t i = 0; i < d->cluster.count; i++) {
            uint64_t ms = probes_take_pause_ms(&d->probes, i);
            if (ms >= NOTABLE_PAUSE_MS)
                ctl_note(d->o, "the publisher of node %" PRIu64 " paused for %" PRIu64 " ms",
                         d->cluster.nodes[i].id, ms);
        }
    }
}

/* Waits until the current leader has replied to new probes from every node. */
static enum ctl_exit
await_probes(struct drill *d)
{
    uint64_t deadline_ms = now_monotonic_ms() + d->o->timeout_secs * 1000;
    size_t count = probes_count(&d->probes) + PROBES_PER_LEADER * d->cluster.count;
    while (!interrupt_is_pending() && now_monotonic_ms() < deadline_ms) {
        if (probes_are_answered(&d->probes, count))
            return CTL_DONE;
        (void)poll(NULL, 0, DRILL_POLL_MS);
    }
    return interrupt_is_pending()
               ? ctl_fail(d->o, CTL_FAILED, DRILL_INTERRUPTED)
               : ctl_fail(d->o, CTL_FAILED, "a probe got no reply within %" PRIu64 " s",
                          d->o->timeout_secs);
}

static enum ctl_exit
transfer_to(struct drill *d, uint64_t id)
{
    struct tally_sum sum = sum_of(d, TALLY_ALL);
    if (sum.rejected + sum.duplicated > 0)
        return CTL_FAILED; /* check_result() prints the error. */
    enum ctl_exit code = drill_check_health(&d->cluster);
    if (code != CTL_DONE)
        return code;
    struct transfer t = {
        .from = d->transfer_count > 0 ? d->transfers[d->transfer_count - 1].to
                                      : d->cluster.first_leader,
        .to = id,
        .first_probe = sum.sent,
    };
    ctl_note(d->o, "moving leadership from node %" PRIu64 " to node %" PRIu64, t.from, id);
    code = drill_transfer(&d->cluster, id);
    if (code != CTL_DONE)
        return code;
    code = await_probes(d);
    t.end_probe = probes_count(&d->probes);
    d->transfers[d->transfer_count++] = t;
    return code;
}

static enum ctl_exit
rotate_leadership(struct drill *d)
{
    const struct drill_cluster *c = &d->cluster;
    enum ctl_exit code = await_probes(d);
    for (size_t i = 0; i < c->count && code == CTL_DONE; i++)
        if (c->nodes[i].id != c->first_leader)
            code = transfer_to(d, c->nodes[i].id);
    if (code == CTL_DONE && d->transfer_count == 0)
        ctl_note(d->o, "the cluster has only one voter, so it cannot fail over");
    return code == CTL_DONE && d->transfer_count > 0 ? transfer_to(d, c->first_leader) : code;
}

/* Waits up to --timeout for the last probes and any copies of them. Returns true if the queue is
 * known to be empty. That remains unknown if the operator has stopped the node that takes the
 * requests. */
static bool
drain(struct drill *d)
{
    uint64_t deadline_ms = now_monotonic_ms() + d->o->timeout_secs * 1000;
    probes_stop(&d->probes);
    do {
        uint64_t left = 0;
        (void)poll(NULL, 0, DRAIN_POLL_MS);
        if (!probes_are_answered(&d->probes, probes_count(&d->probes)))
            continue;
        bool is_known = drill_count_messages(&d->cluster, &left);
        if (is_known ? left == 0 : sum_of(d, TALLY_ALL).missing == 0)
            return is_known;
    } while (now_monotonic_ms() < deadline_ms);
    return false;
}

/* Prints an error for each kind of failure. Returns `code` if there is none. */
static enum ctl_exit
check_result(struct drill *d, enum ctl_exit code)
{
    struct tally_sum s = sum_of(d, TALLY_ALL);
    const struct holdfast_error *rejection = &d->probes.rejection;
    if (s.missing > 0)
        code = ctl_fail(d->o, CTL_FAILED, "the cluster %s %" PRIu64 " confirmed probe%s",
                        d->is_drained ? "lost" : "has not yet delivered", s.missing,
                        plural(s.missing));
    if (s.duplicated > 0)
        code = ctl_fail(d->o, CTL_FAILED, "the cluster duplicated %" PRIu64 " probe%s",
                        s.duplicated, plural(s.duplicated));
    if (s.rejected > 0)
        code = ctl_fail(d->o, CTL_FAILED, "the cluster did not confirm %" PRIu64 " probe%s: %s",
                        s.rejected, plural(s.rejected),
                        rejection->code != 0 ? rejection->reason : "no reply arrived");
    /* A transfer must be transparent, and a client that has moved no longer probes its node. */
    for (size_t i = 0; i < d->cluster.count && !d->o->is_watch; i++)
        if (d->probes.clients[i].was_disconnected)
            code =
                ctl_fail(d->o, CTL_FAILED, "a connection to node %" PRIu64 " was lost: see its log",
                         d->cluster.nodes[i].id);
    return code;
}

/* --- The report --- */

static void
put_transfers(struct drill *d, struct json_writer *w, struct bytes *text)
{
    json_array_begin(w, "transfers");
    for (size_t i = 0; i < d->transfer_count; i++) {
        const struct transfer *t = &d->transfers[i];
        uint64_t ms = probes_sum(&d->probes, t->first_probe, t->end_probe, TALLY_ALL).pause_ms;
        json_object_begin(w, NULL);
        json_put_u64(w, "from", t->from);
        json_put_u64(w, "to", t->to);
        json_put_u64(w, "longest_pause_ms", ms);
        json_object_end(w);
        bytes_printf(text,
                     "transfer from node %" PRIu64 " to node %" PRIu64 ": pause %" PRIu64 " ms\n",
                     t->from, t->to, ms);
    }
    json_array_end(w);
}

static void
put_nodes(struct drill *d, struct json_writer *w, struct bytes *text)
{
    json_array_begin(w, "nodes");
    for (size_t i = 0; i < d->cluster.count; i++) {
        const struct drill_node *n = &d->cluster.nodes[i];
        bool was_disconnected = d->probes.clients[i].was_disconnected;
        struct tally_sum s = sum_of(d, i);
        json_object_begin(w, NULL);
        json_put_u64(w, "id", n->id);
        json_put_bool(w, "voter", true);
        json_put_u64(w, "sent", s.sent);
        json_put_u64(w, "longest_confirm_ms", s.confirm_ms);
        json_put_bool(w, "disconnected", was_disconnected);
        json_object_end(w);
        bytes_printf(
            text, "node %" PRIu64 ": %" PRIu64 " probe%s, slowest confirmation %" PRIu64 " ms%s\n",
            n->id, s.sent, plural(s.sent), s.confirm_ms,
            was_disconnected ? ", lost a connection" : "");
    }
    json_array_end(w);
}

static void
report(struct drill *d, enum ctl_exit code)
{
    struct tally_sum s = sum_of(d, TALLY_ALL);
    const struct {
        const char *name;
        uint64_t value;
        bool is_shown_if_zero;
    } counts[] = {
        {"sent", s.sent, true},
        {"lost", d->is_drained ? s.missing : 0, true},
        {"duplicated", s.duplicated, true},
        {"redelivered", s.redelivered, false},
        {"unconfirmed", s.rejected, false},
        {"undelivered", d->is_drained ? 0 : s.missing, false},
    };
    struct ctl_result r;
    ctl_result_init(&r);
    json_put_bool(&r.w, "passed", code == CTL_DONE);
    if (code != CTL_DONE) {
        json_put_string(&r.w, "error", d->o->state->error);
        json_put_u64(&r.w, "exit", code);
    }
    put_transfers(d, &r.w, &r.text);
    put_nodes(d, &r.w, &r.text);
    json_put_u64(&r.w, "longest_pause_ms", s.pause_ms);
    bytes_printf(&r.text, "%s: longest pause %" PRIu64 " ms",
                 code == CTL_DONE ? "passed" : "failed", s.pause_ms);
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        json_put_u64(&r.w, counts[i].name, counts[i].value);
        if (counts[i].value > 0 || counts[i].is_shown_if_zero)
            bytes_printf(&r.text, ", %s %" PRIu64, counts[i].name, counts[i].value);
    }
    json_put_string(&r.w, "queue", d->cluster.queue);
    json_put_bool(&r.w, "queue_deleted", d->is_deleted);
    (void)ctl_result_end(d->o, &r, CTL_DONE);
}

static enum ctl_exit
measure(struct drill *d)
{
    enum ctl_exit code = probes_start(&d->probes, &d->cluster);
    bool has_started = code == CTL_DONE;
    if (has_started) {
        ctl_note(d->o, "probing %zu node%s on the queue %s", d->cluster.count,
                 plural(d->cluster.count), d->cluster.queue);
        if (d->o->is_watch)
            watch(d);
        else
            code = rotate_leadership(d);
        d->is_drained = drain(d);
    }
    probes_close(&d->probes);
    d->is_deleted = drill_delete_queue(&d->cluster);
    if (has_started) {
        code = check_result(d, code);
        report(d, code);
    }
    probes_fini(&d->probes);
    return code;
}

static bool
may_lose_volatile(const struct drill *d)
{
    char question[128];
    uint64_t count = d->cluster.volatile_messages;
    (void)snprintf(question, sizeof question,
                   "The drill would lose %" PRIu64 " message%s of durability 0. Continue?", count,
                   plural(count));
    return count == 0 || d->cluster.count < 2 || d->o->is_watch || ctl_confirm(d->o, question);
}

enum ctl_exit
ctl_cluster_drill(const struct options *o, char **argv)
{
    struct drill d = {.o = o};
    (void)argv;
    if (o->given[OPTION_SECONDS] && !o->is_watch)
        return ctl_fail(o, CTL_USAGE, "--seconds requires --watch");
    drill_cluster_init(&d.cluster, o);
    enum ctl_exit code = o->is_watch ? CTL_DONE : drill_check_health(&d.cluster);
    if (code == CTL_DONE)
        code = drill_find_nodes(&d.cluster);
    if (code == CTL_DONE && !may_lose_volatile(&d))
        code = CTL_USAGE;
    interrupt_catch();
    if (code == CTL_DONE)
        code = drill_create_queue(&d.cluster, o->timeout_secs + (o->is_watch ? watch_secs(o) : 0));
    if (code == CTL_DONE)
        code = measure(&d);
    else
        (void)drill_delete_queue(&d.cluster); /* A request without a reply may have created it. */
    drill_cluster_fini(&d.cluster);
    return code;
}
