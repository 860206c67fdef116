/* Sentences: one function for each kind of problem. */
#include "diagnostics/problem_text.h"

#include "base/text.h"
#include "diagnostics/groups.h"
#include "diagnostics/rates.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define SAMPLE_MESSAGES 100 /* looked at to name a key or a reason */
#define QUOTE_BYTES     80

/* --- Numbers and quotations --- */

/* Returned by value, so that several can be arguments of one call. */
struct phrase {
    char text[64];
};

/* "1,204" */
static struct phrase
number(uint64_t n)
{
    struct phrase p = {""};
    char digits[24];
    int count = snprintf(digits, sizeof digits, "%" PRIu64, n);
    for (int i = 0, at = 0; i < count; i++) {
        if (i > 0 && (count - i) % 3 == 0)
            p.text[at++] = ',';
        p.text[at++] = digits[i];
    }
    return p;
}

/* "1 message", "2 messages" */
static struct phrase
counted(uint64_t n, const char *noun)
{
    struct phrase p;
    (void)snprintf(p.text, sizeof p.text, "%.26s %s%s", number(n).text, noun,
                   n == 1 ? "" : "s");
    return p;
}

static struct phrase
duration(uint64_t ms)
{
    if (ms < 2 * MINUTE_MS)
        return counted(ms / 1000, "second");
    if (ms < 2 * HOUR_MS)
        return counted(ms / MINUTE_MS, "minute");
    if (ms < 48 * HOUR_MS)
        return counted(ms / HOUR_MS, "hour");
    return counted(ms / (24 * HOUR_MS), "day");
}

static struct phrase
size(uint64_t bytes)
{
    struct phrase p;
    bool is_large = bytes >> 30 >= 10;
    (void)snprintf(p.text, sizeof p.text, "%.26s %s",
                   number(bytes >> (is_large ? 30 : 20)).text,
                   is_large ? "GiB" : "MiB");
    return p;
}

/* A client's text goes to terminals: control characters, those of C1 too, become blanks. */
static void
put_quoted(struct bytes *out, struct slice text)
{
    struct slice header = utf8_prefix(text, QUOTE_BYTES);
    bytes_put_u8(out, '"');
    for (size_t i = 0; i < header.size; i++) {
        uint8_t c = header.data[i];
        bool is_c1 = c == 0xc2 && header.data[i + 1] < 0xa0;
        bytes_put_u8(out, c < ' ' || c == 0x7f || is_c1 ? ' ' : c);
        i += is_c1;
    }
    bytes_put_text(out, header.size < text.size ? "...\"" : "\"");
}

/* --- The cluster and its nodes --- */

static uint32_t
majority(const struct cluster_sample *c)
{
    return c->voters / 2 + 1;
}

static void
no_leader(struct problem_text *s, const struct problem_subject *of)
{
    const struct cluster_sample *c = of->cluster;
    bytes_printf(&s->text,
                 "Node %" PRIu64 " knows no leader: it accepts and delivers nothing.",
                 c->node);
    bytes_printf(
        &s->cause, "It reaches %u of %s, itself included, and a leader needs %u.",
        c->voters_connected, counted(c->voters, "voting node").text, majority(c));
    s->next =
        c->voters_connected < majority(c)
            ? "Start the nodes that are down, or repair the network between them."
            : "An election takes a few seconds. If this lasts, read the nodes' logs.";
}

static void
no_room(struct problem_text *s, const struct problem_subject *of)
{
    bytes_put_text(&s->text, "Durable messages are refused.");
    bytes_printf(&s->cause, "They need room on the disks of %u of %s.",
                 majority(of->cluster), counted(of->cluster->voters, "node").text);
    s->next = "Free some disk space, or let consumers empty the queues.";
}

static void
time_skew(struct problem_text *s, const struct problem_subject *of)
{
    int64_t skew_ms = of->cluster->time_skew_ms;
    bytes_printf(
        &s->text, "Cluster time is %s %s the clocks of a majority of the nodes.",
        duration((uint64_t)llabs(skew_ms)).text, skew_ms > 0 ? "ahead of" : "behind");
    if (skew_ms > 0)
        bytes_printf(
            &s->cause,
            "Cluster time cannot go back, so it runs at half speed for about %s. "
            "Delays and visibility timeouts take twice as long until then.",
            duration(2 * (uint64_t)skew_ms).text);
    else
        bytes_put_text(&s->cause,
                       "The clocks have moved forward. Cluster time will step "
                       "forward to them within seconds.");
    s->next = "Check that time synchronisation works on every node.";
}

static void
node_down(struct problem_text *s, const struct problem_subject *of)
{
    const struct cluster_sample *c = of->cluster;
    bytes_printf(&s->text, "Not reachable, which leaves %u of %s.", c->voters_connected,
                 counted(c->voters, "voting node").text);
    bytes_printf(&s->cause, "It is stopped, or cut off from node %" PRIu64 ".",
                 c->node);
    if (c->voters_connected == majority(c))
        bytes_put_text(&s->cause, " No other node can be spared now.");
    s->next = "Start it or check its network. If it is gone for good, replace it.";
}

static void
node_behind(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_printf(&s->text, "At least %s behind the leader.",
                 duration(of->node->lag_ms).text);
    bytes_put_text(&s->cause,
                   h[HEALTH_DISK_FULL] != 0 ? "Its disk is full."
                   : h[HEALTH_DISK_SLOW] != 0
                       ? "Its disk is slow."
                       : "It is catching up, or its machine or network is slow.");
    s->next = "Do not stop another node until it has caught up.";
}

static void
disk_full(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_put_text(&s->text, "The disk is full");
    if (h[HEALTH_DISK_BYTES] != 0)
        bytes_printf(&s->text, ": %s free", size(h[HEALTH_DISK_FREE_BYTES]).text);
    bytes_put_u8(&s->text, '.');
    bytes_put_text(
        &s->cause,
        "The log is using up its reserve. Publishing stops when no majority has room.");
    s->next = "Free some space on that disk, or enlarge it.";
}

static void
disk_low(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_printf(&s->text, "Only %s of the disk's %s are free.",
                 size(h[HEALTH_DISK_FREE_BYTES]).text, size(h[HEALTH_DISK_BYTES]).text);
    bytes_put_text(
        &s->cause,
        "The log, snapshots and archives share it with all else that is stored there.");
    s->next = "Free some space, enlarge the disk, or keep archives for fewer days.";
}

static void
disk_slow(struct problem_text *s, const struct problem_subject *of)
{
    uint64_t sync_ms = of->node->health[HEALTH_SYNC_US] / 1000;
    bytes_put_text(&s->text, "The disk is slow");
    if (sync_ms > 0)
        bytes_printf(&s->text, ": its latest syncs took %s ms each",
                     number(sync_ms).text);
    bytes_put_u8(&s->text, '.');
    bytes_put_text(&s->cause, "A write or sync stalled a short while ago. Another node "
                              "leads if its disk is better.");
    s->next =
        "Look for other programs that use the disk, and for errors of the device.";
}

static void
clock_skew(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_printf(&s->text, "The clock is %s %s the rest of the cluster.",
                 duration(h[HEALTH_CLOCK_AHEAD_MS] + h[HEALTH_CLOCK_BEHIND_MS]).text,
                 h[HEALTH_CLOCK_AHEAD_MS] != 0 ? "ahead of" : "behind");
    bytes_put_text(
        &s->cause,
        "Cluster time ignores a minority of the clocks, but this node checks "
        "request signatures and certificates with its own clock.");
    s->next = "Compare the nodes' clocks with the true time, and repair time "
              "synchronisation where they differ.";
}

static void
memory(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    if (h[HEALTH_MEMORY_PRESSURE] != 0)
        bytes_printf(&s->text, "Nearly all of its %s of memory are in use.",
                     size(h[HEALTH_MEMORY_BYTES]).text);
    else
        bytes_printf(&s->text, "%" PRIu64 "%% of the memory for messages is in use.",
                     h[HEALTH_MEMORY_PERCENT]);
    bytes_put_text(&s->cause, "Every node keeps all messages in memory. A leader that "
                              "runs out refuses new ones.");
    s->next = "Empty the longest queues, delete dead letters, or add memory.";
}

static void
certificate(struct problem_text *s, const struct problem_subject *of)
{
    enum health which = problems_first_certificate(of->node);
    bool is_client = which == HEALTH_CLIENT_CERTIFICATE_MS;
    uint64_t end_ms = of->node->health[which];
    bytes_printf(&s->text, "The certificate in %s ",
                 is_client ? "tls-cert" : "cluster-cert");
    if (end_ms > of->now_ms)
        bytes_printf(&s->text, "expires in %s.", duration(end_ms - of->now_ms).text);
    else
        bytes_printf(&s->text, "expired %s ago.", duration(of->now_ms - end_ms).text);
    bytes_printf(&s->cause,
                 "%s cannot connect to a node whose certificate has expired.",
                 is_client ? "Clients" : "Other nodes");
    s->next = "Install a new one and send the node SIGHUP.";
}

static void
archive(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bool is_lost = h[HEALTH_SEGMENTS_LOST] > 0;
    bytes_printf(&s->text, "%s %s.",
                 counted(h[is_lost ? HEALTH_SEGMENTS_LOST : HEALTH_SEGMENTS_MISSING],
                         "archive segment")
                     .text,
                 is_lost ? "lost" : "missing");
    bytes_put_text(
        &s->cause,
        is_lost
            ? "No node has a whole copy, so those messages cannot be replayed."
            : "It fetches what it lacks from the other nodes, if its disk has room.");
    s->next = "See 'holdfastctl archive status'.";
}

/* --- Queues --- */

static void
nearly_full(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bool is_memory = f->memory_percent > f->messages_percent;
    bytes_printf(&s->text, "%" PRIu64 "%% full.",
                 is_memory ? f->memory_percent : f->messages_percent);
    bytes_printf(
        &s->cause, "It takes no new messages beyond %s.",
        setting_info(is_memory ? SETTING_MAX_MESSAGES_MEMORY : SETTING_MAX_MESSAGES)
            ->name);
    s->next = "Add consumers, delete what is not needed, or raise that limit.";
}

static void
missed(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "Has missed %s of its topic so far.",
                 counted(of->queue->missed, "message").text);
    bytes_put_text(&s->cause, "They left the archive before it had caught up.");
    s->next = "Have them published again. Add consumers, or keep the archive longer.";
}

/* The group that has more than half of those that were looked at, or NULL. */
static const struct group *
dominant(const struct groups *groups)
{
    return groups->count > 0 && 2 * groups->top[0].count > groups->scanned
               ? &groups->top[0]
               : NULL;
}

static void
dead_letters(struct problem_text *s, const struct problem_subject *of)
{
    static const char *const causes[DEAD_REASONS] = {
        [DEAD_NACK] = "Rejected by a consumer. ",
        [DEAD_MOVED] = "Moved there by an administrator. ",
        [DEAD_DAMAGED] = "The body was damaged on a disk. ",
        [DEAD_ATTEMPTS] = "Delivered as often as max-deliveries allows. ",
    };
    struct groups groups = {.count = 0};
    if (of->queue->dead == 0) {
        bytes_put_text(&s->text, "Messages have died within the last hour.");
        bytes_put_text(&s->cause,
                       "They went to the queue that dead-letter-queue names.");
        s->next = "Look at them there, remove the cause, and move them back.";
        return;
    }
    if (of->readable != NULL)
        groups_by_reason(of->state, of->readable, SAMPLE_MESSAGES, &groups);
    const struct group *g = dominant(&groups);
    bytes_put_text(&s->text, counted(of->queue->dead, "dead letter").text);
    if (g != NULL && g->name.size > 0) {
        bytes_put_text(&s->text, g->count == groups.total ? ": "
                                 : groups.scanned < groups.total
                                     ? ", the newest mostly "
                                     : ", mostly ");
        put_quoted(&s->text, g->name);
    }
    bytes_put_u8(&s->text, '.');
    if (g != NULL && g->reason != 0)
        bytes_put_text(&s->cause, causes[g->reason]);
    bytes_put_text(&s->cause, "Dead letters are kept, and hold no other message up.");
    s->next = "Remove the cause, then retry a few before you retry all.";
}

static void
no_consumer(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bytes_printf(&s->text, "%s waiting, and no consumer.",
                 counted(f->waiting, "message").text);
    bytes_printf(&s->cause,
                 "None is connected, and nothing was delivered for at least %s.",
                 duration(sample_age_ms(f->delivered_ms, of->now_ms)).text);
    s->next = "Start a consumer, or check why it cannot log in.";
}

static void
explain_waiting(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    struct groups groups = {.count = 0};
    bool has_capacity = f->consumers_ready + f->polls > 0;
    s->next = "Add consumers, or raise their capacity.";
    if (has_capacity && f->has_key_limit) {
        bytes_put_text(&s->cause, "Consumers have room, but key-mode makes messages "
                                  "wait for others of their key.");
        s->next = "Spread the messages over more keys, or handle each one faster.";
    } else if (has_capacity || f->consumers == 0) {
        bytes_put_text(&s->cause, "Consumers do not take them fast enough.");
    } else if (f->consumers == 1) {
        bytes_put_text(&s->cause, "Its only consumer is full.");
    } else {
        bytes_printf(&s->cause, "All %s consumers are full.",
                     number(f->consumers).text);
    }
    if (of->readable != NULL)
        groups_by_key(of->readable, SAMPLE_MESSAGES, &groups);
    const struct group *g = dominant(&groups);
    if (g == NULL || g->name.size == 0)
        return;
    bytes_put_text(&s->cause, " Most of the oldest have the key ");
    put_quoted(&s->cause, g->name);
    bytes_put_u8(&s->cause, '.');
}

static void
growing(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bytes_printf(&s->text, "%s waiting, up by %s in the last %s.",
                 counted(f->waiting, "message").text,
                 number(f->waiting - f->earlier_waiting).text,
                 duration(sample_age_ms(f->earlier_ms, of->now_ms)).text);
    explain_waiting(s, of);
}

static void
backlog(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "%s waiting, the oldest for %s.",
                 counted(of->queue->waiting, "message").text,
                 duration(of->queue->oldest_age_ms).text);
    explain_waiting(s, of);
}

static void
stuck_consumer(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "Session %" PRIu64 " has held a message for %s.",
                 of->queue->slowest_session, duration(of->queue->slowest_age_ms).text);
    bytes_put_text(&s->cause, "Its consumer has neither acknowledged nor returned it.");
    s->next =
        "If that consumer hangs, end the session: its messages then go to others.";
}

static void
behind(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "%s behind its topic.",
                 counted(of->queue->lag, "message").text);
    bytes_put_text(
        &s->cause,
        "It catches up from the archive as fast as its consumers make room.");
    s->next = "Add consumers before those messages leave the archive.";
}

static void
paused(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "Paused, %s behind its topic.",
                 counted(of->queue->lag, "message").text);
    bytes_put_text(&s->cause, "Somebody paused it: the audit log says who.");
    s->next = "Resume it before those messages leave the archive, or delete it.";
}

static void
task_failed(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "Its last run failed after %s.",
                 counted(of->queue->task_moved, "message").text);
    bytes_put_text(&s->cause, failure_text(of->queue->task_failure));
    s->next = "Remove the cause and start it again. What was moved stays moved.";
}

void
problem_text_init(struct problem_text *s,
                  enum problem_kind kind,
                  const struct problem_subject *of)
{
    static void (*const writers[PROBLEM_KIND_COUNT])(struct problem_text *,
                                                     const struct problem_subject *) = {
        [PROBLEM_NO_LEADER] = no_leader,
        [PROBLEM_NO_DISK_SPACE] = no_room,
        [PROBLEM_TIME_SKEW] = time_skew,
        [PROBLEM_NODE_DOWN] = node_down,
        [PROBLEM_NODE_BEHIND] = node_behind,
        [PROBLEM_DISK_FULL] = disk_full,
        [PROBLEM_DISK_LOW] = disk_low,
        [PROBLEM_DISK_SLOW] = disk_slow,
        [PROBLEM_CLOCK_SKEW] = clock_skew,
        [PROBLEM_MEMORY] = memory,
        [PROBLEM_CERTIFICATE] = certificate,
        [PROBLEM_ARCHIVE] = archive,
        [PROBLEM_NEARLY_FULL] = nearly_full,
        [PROBLEM_MISSED] = missed,
        [PROBLEM_DEAD_LETTERS] = dead_letters,
        [PROBLEM_NO_CONSUMER] = no_consumer,
        [PROBLEM_GROWING] = growing,
        [PROBLEM_BACKLOG] = backlog,
        [PROBLEM_STUCK_CONSUMER] = stuck_consumer,
        [PROBLEM_BEHIND] = behind,
        [PROBLEM_PAUSED] = paused,
        [PROBLEM_TASK_FAILED] = task_failed,
    };
    *s = (struct problem_text){.next = NULL};
    writers[kind](s, of);
}

void
problem_text_fini(struct problem_text *s)
{
    bytes_fini(&s->text);
    bytes_fini(&s->cause);
}

void
problem_text_print(const struct problem_text *s, uint64_t age_ms, struct bytes *out)
{
    bytes_printf(out, ", for %s\n       %.*s\n       %.*s\n       %s",
                 duration(age_ms).text, (int)s->text.size, (const char *)s->text.data,
                 (int)s->cause.size, (const char *)s->cause.data, s->next);
}
