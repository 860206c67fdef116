/* Builds problem texts, with one function for each kind of problem. */
#include "diagnostics/problem_text.h"

#include "base/text.h"
#include "broker/session.h"
#include "diagnostics/consumers.h"
#include "diagnostics/forecast.h"
#include "diagnostics/groups.h"
#include "diagnostics/rates.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define SAMPLE_MESSAGES 100 /* The messages scanned to find a dominant key or reason. */
#define QUOTE_BYTES     80

/* --- Numbers and quotations --- */

/* A short string that is returned by value, so that several can be arguments of one
 * printf call. */
struct phrase {
    char text[64];
};

/* Formats a number with thousands separators, as in "1,204". */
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

/* Formats a count with its noun, as in "1 message" or "2 messages". */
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

/* Appends client-supplied text in quotes, truncated to QUOTE_BYTES. Control characters,
 * including C1, become spaces because the output goes to terminals. */
static void
put_quoted(struct bytes *out, struct slice text)
{
    struct slice prefix = utf8_prefix(text, QUOTE_BYTES);
    bytes_put_u8(out, '"');
    for (size_t i = 0; i < prefix.size; i++) {
        uint8_t c = prefix.data[i];
        bool is_c1 = c == 0xc2 && prefix.data[i + 1] < 0xa0;
        bytes_put_u8(out, c < ' ' || c == 0x7f || is_c1 ? ' ' : c);
        i += is_c1;
    }
    bytes_put_text(out, prefix.size < text.size ? "...\"" : "\"");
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
                 "Node %" PRIu64
                 " has no leader, so it cannot accept or deliver messages.",
                 c->node);
    bytes_printf(&s->cause, "It can reach %u of %s, including itself. A quorum is %u.",
                 c->voters_connected, counted(c->voters, "voting node").text,
                 majority(c));
    s->next = c->voters_connected < majority(c)
                  ? "Start the nodes that are down, or repair the network between them."
                  : "An election takes a few seconds. If this persists, check the "
                    "nodes' logs.";
}

static void
no_disk_space(struct problem_text *s, const struct problem_subject *of)
{
    bytes_put_text(&s->text, "Durable messages are being rejected.");
    bytes_printf(&s->cause, "Storing them requires free disk space on %u of %s.",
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
            "Cluster time cannot move backwards, so it runs at half speed for about "
            "%s. Delays and visibility timeouts take twice as long until then.",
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
    bytes_printf(&s->text, "The node is unreachable, which leaves %u of %s.",
                 c->voters_connected, counted(c->voters, "voting node").text);
    bytes_printf(&s->cause, "It is stopped or cannot connect to node %" PRIu64 ".",
                 c->node);
    if (c->voters_connected == majority(c))
        bytes_put_text(&s->cause,
                       " The cluster will lose its quorum if another voter fails.");
    s->next =
        "Start the node or check its network. If it is permanently lost, replace it.";
}

static void
node_behind(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_printf(&s->text, "The node is at least %s behind the leader.",
                 duration(of->node->lag_ms).text);
    bytes_put_text(&s->cause,
                   h[HEALTH_DISK_FULL] != 0 ? "Its disk is full."
                   : h[HEALTH_DISK_SLOW] != 0
                       ? "Its disk is slow."
                       : "It is catching up, or its machine or network is slow.");
    s->next = "Do not stop another node until this node has caught up.";
}

static void
disk_full(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_put_text(&s->text, "The disk is full");
    if (h[HEALTH_DISK_BYTES] != 0)
        bytes_printf(&s->text, ": %s free", size(h[HEALTH_DISK_FREE_BYTES]).text);
    bytes_put_u8(&s->text, '.');
    bytes_put_text(&s->cause, "The log is using its reserved space. Publishing stops "
                              "if no quorum has free disk space.");
    s->next = "Free some space on that disk, or enlarge it.";
}

static void
disk_filling(struct problem_text *s, const struct problem_subject *of)
{
    uint64_t free_bytes = of->node->health[HEALTH_DISK_FREE_BYTES];
    uint64_t loss_bytes = of->node->health[HEALTH_DISK_LOSS_BYTES];
    bytes_printf(
        &s->text,
        "The disk will be full in about %s: %s free, shrinking by %s per hour.",
        duration(forecast_full_in_ms(free_bytes, loss_bytes)).text,
        size(free_bytes).text, size(60 * loss_bytes).text);
    if (of->growing[0].name == NULL) {
        bytes_put_text(&s->cause,
                       "No queue or topic has grown on disk in the last minute.");
        s->next = "Look for other programs that write to the disk, or enlarge it.";
        return;
    }
    bytes_put_text(&s->cause, "The fastest growth per hour is in ");
    for (size_t i = 0; i < PROBLEM_GROWING_QUEUES && of->growing[i].name != NULL; i++)
        bytes_printf(&s->cause, "%s%s (%s)", i > 0 ? ", " : "", of->growing[i].name,
                     size(60 * of->growing[i].bytes_per_minute).text);
    bytes_put_u8(&s->cause, '.');
    s->next =
        "Start or add consumers, purge or limit those queues, or enlarge the disk.";
}

static void
disk_low(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_printf(&s->text, "Only %s of the disk's %s are free.",
                 size(h[HEALTH_DISK_FREE_BYTES]).text, size(h[HEALTH_DISK_BYTES]).text);
    bytes_put_text(&s->cause, "Backlogs, archives, the log and snapshots share this "
                              "space with all other files on the disk.");
    s->next = "Free some space, enlarge the disk, drain the longest queues, or keep "
              "archives for fewer days.";
}

static void
disk_slow(struct problem_text *s, const struct problem_subject *of)
{
    uint64_t sync_ms = of->node->health[HEALTH_SYNC_US] / 1000;
    bytes_put_text(&s->text, "The disk is slow");
    if (sync_ms > 0)
        bytes_printf(&s->text, ": recent fsyncs took %s ms on average",
                     number(sync_ms).text);
    bytes_put_u8(&s->text, '.');
    bytes_put_text(&s->cause,
                   "A write or fsync stalled recently. A leader with a slow disk "
                   "transfers leadership to a node with a faster disk.");
    s->next = "Check for other programs that use the disk, and for device errors.";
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
        bytes_printf(&s->text, "The node is using nearly all of its %s of memory.",
                     size(h[HEALTH_MEMORY_BYTES]).text);
    else
        bytes_printf(&s->text, "%" PRIu64 "%% of the memory for messages is in use.",
                     h[HEALTH_MEMORY_PERCENT]);
    bytes_put_text(&s->cause, "In-flight messages, messages with durability 0 and "
                              "deduplication ids cannot be paged out to disk. If the "
                              "leader runs out of memory, it rejects new messages.");
    s->next =
        "Find the queues with the most resident bytes in 'holdfastctl queue list' "
        "and drain them. Otherwise check resident-bytes, or add memory.";
}

static void
certificate(struct problem_text *s, const struct problem_subject *of)
{
    enum health which = problems_first_certificate(of->node);
    bool is_client = which == HEALTH_CLIENT_CERTIFICATE_MS;
    uint64_t end_ms = of->node->health[which];
    uint64_t wall_ms = sample_wall_ms(of->cluster, of->now_ms);
    bytes_printf(&s->text, "The certificate in %s ",
                 is_client ? "tls-cert" : "cluster-cert");
    if (end_ms > wall_ms)
        bytes_printf(&s->text, "expires in %s.", duration(end_ms - wall_ms).text);
    else
        bytes_printf(&s->text, "expired %s ago.", duration(wall_ms - end_ms).text);
    bytes_printf(&s->cause,
                 "%s cannot connect to a node whose certificate has expired.",
                 is_client ? "Clients" : "Other nodes");
    s->next = "Install a new certificate and send SIGHUP to the node.";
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
            ? "No node has an intact copy, so the affected messages cannot be replayed."
            : "The node fetches missing segments from its peers if it has enough disk "
              "space.");
    s->next = "See 'holdfastctl archive status'.";
}

static void
backlog_missing(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(
        &s->text, "%s missing.",
        counted(of->node->health[HEALTH_BACKLOG_MISSING], "backlog segment").text);
    bytes_put_text(&s->cause,
                   "The messages in them have one copy fewer until the node has "
                   "fetched them from its peers, which needs free disk space.");
    s->next =
        "Do not remove another node's data until 'holdfastctl backlog status' shows "
        "no missing segments.";
}

/* --- Queues --- */

static void
unreadable(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bytes_printf(&s->text, "%s in %s cannot be read.",
                 counted(f->unreadable_messages, "message").text,
                 counted(f->unreadable_segments, "backlog segment").text);
    bytes_put_text(&s->cause,
                   "No reachable node has an intact copy. The messages behind "
                   "them wait, and other queues are not affected.");
    s->next =
        "Start any node that is down. Otherwise get the file name from 'holdfastctl "
        "backlog status', and restore the file or run 'holdfastctl backlog drop FILE'.";
}

static void
look_ahead(struct problem_text *s, const struct problem_subject *of)
{
    (void)of;
    bytes_put_text(&s->text,
                   "A consumer is idle although messages are waiting on disk.");
    bytes_put_text(&s->cause,
                   "The leader has read ahead as far as its memory limit allows, and "
                   "all those messages wait for others with the same key.");
    s->next =
        "Acknowledge or dead-letter the in-flight messages that block their keys.";
}

static void
nearly_full(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bool is_memory = f->memory_percent > f->messages_percent;
    if (f->resident_percent > f->memory_percent &&
        f->resident_percent > f->messages_percent) {
        bytes_printf(&s->text,
                     "%" PRIu64 "%% of the memory that one queue may use is full.",
                     f->resident_percent);
        bytes_put_text(&s->cause,
                       "The messages have durability 0, are in flight, or are not "
                       "paged out because resident-bytes is 0. At 100%, the queue "
                       "rejects new messages.");
        s->next = "Add consumers, publish with durability 1 or 2, or set "
                  "max-messages-memory.";
        return;
    }
    bytes_printf(&s->text, "%" PRIu64 "%% full.",
                 is_memory ? f->memory_percent : f->messages_percent);
    bytes_printf(
        &s->cause, "The queue rejects new messages when it reaches %s.",
        setting_info(is_memory ? SETTING_MAX_MESSAGES_MEMORY : SETTING_MAX_MESSAGES)
            ->name);
    s->next = "Add consumers, delete unneeded messages, or raise that limit.";
}

static void
missed(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "The subscription has missed %s from its topic.",
                 counted(of->queue->missed, "message").text);
    bytes_put_text(&s->cause, "The messages were deleted from the archive before the "
                              "subscription caught up.");
    s->next = "Publish the messages again. Add consumers, or keep the archive longer.";
}

/* Returns the group that contains more than half of the scanned messages, or NULL. */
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
        [DEAD_NACK] = "A consumer rejected them. ",
        [DEAD_MOVED] = "An administrator dead-lettered them. ",
        [DEAD_DAMAGED] = "Their bodies were corrupted on disk. ",
        [DEAD_ATTEMPTS] = "They reached the max-deliveries limit. ",
    };
    struct groups groups = {.count = 0};
    if (of->queue->dead == 0) {
        bytes_put_text(&s->text, "Messages were dead-lettered within the last hour.");
        bytes_put_text(
            &s->cause,
            "They were moved to the queue named by the dead-letter-queue setting.");
        s->next = "Inspect them in that queue, fix the cause, and move them back.";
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
    bytes_put_text(&s->cause,
                   "Dead letters are retained and do not block other messages.");
    s->next = "Fix the cause, then redrive a few messages before you redrive the rest.";
}

static void
no_consumer(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bytes_printf(&s->text, "%s waiting with no consumer.",
                 counted(f->waiting, "message").text);
    bytes_printf(
        &s->cause,
        "No consumer is connected, and nothing has been delivered for at least %s.",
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
        bytes_put_text(&s->cause, "Consumers have spare capacity, but key-mode makes "
                                  "messages wait for others with the same key.");
        s->next = "Spread the messages over more keys, or process each message faster.";
    } else if (has_capacity || f->consumers == 0) {
        bytes_put_text(&s->cause, "Consumers are not receiving messages fast enough.");
    } else if (f->consumers == 1) {
        bytes_put_text(&s->cause, "The only consumer is at full capacity.");
    } else {
        bytes_printf(&s->cause, "All %s consumers are at full capacity.",
                     number(f->consumers).text);
    }
    if (of->readable != NULL)
        groups_by_key(of->readable, SAMPLE_MESSAGES, &groups);
    const struct group *g = dominant(&groups);
    if (g == NULL || g->name.size == 0)
        return;
    bytes_put_text(&s->cause, " Most of the oldest messages have the key ");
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
    bytes_printf(&s->text, "Session %" PRIu64, of->queue->slowest_session);
    if (of->slowest != NULL)
        consumer_put_label(&s->text, session_identity(of->slowest));
    bytes_printf(&s->text, " has had a message in flight for %s.",
                 duration(of->queue->slowest_age_ms).text);
    bytes_put_text(&s->cause,
                   "The consumer has neither acknowledged nor returned the message.");
    s->next = "If the consumer is stuck, end its session to requeue its messages.";
}

static void
behind(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "%s behind its topic.",
                 counted(of->queue->lag, "message").text);
    bytes_put_text(&s->cause, "The subscription catches up from the archive as fast as "
                              "its consumers process messages.");
    s->next = "Add consumers before those messages expire from the archive.";
}

static void
paused(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "Paused, %s behind its topic.",
                 counted(of->queue->lag, "message").text);
    bytes_put_text(
        &s->cause,
        "The subscription was paused manually. The audit log shows by whom.");
    s->next = "Resume it before those messages expire from the archive, or delete it.";
}

static void
task_failed(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "The last task failed after moving %s.",
                 counted(of->queue->task_moved, "message").text);
    bytes_put_text(&s->cause, failure_text(of->queue->task_failure));
    s->next = "Fix the cause and start the task again. Messages that were already "
              "moved are not moved back.";
}

void
problem_text_init(struct problem_text *s,
                  enum problem_kind kind,
                  const struct problem_subject *of)
{
    static void (*const writers[PROBLEM_KIND_COUNT])(struct problem_text *,
                                                     const struct problem_subject *) = {
        [PROBLEM_NO_LEADER] = no_leader,
        [PROBLEM_NO_DISK_SPACE] = no_disk_space,
        [PROBLEM_TIME_SKEW] = time_skew,
        [PROBLEM_NODE_DOWN] = node_down,
        [PROBLEM_NODE_BEHIND] = node_behind,
        [PROBLEM_DISK_FULL] = disk_full,
        [PROBLEM_DISK_FILLING] = disk_filling,
        [PROBLEM_DISK_LOW] = disk_low,
        [PROBLEM_DISK_SLOW] = disk_slow,
        [PROBLEM_CLOCK_SKEW] = clock_skew,
        [PROBLEM_MEMORY] = memory,
        [PROBLEM_CERTIFICATE] = certificate,
        [PROBLEM_ARCHIVE] = archive,
        [PROBLEM_BACKLOG_MISSING] = backlog_missing,
        [PROBLEM_UNREADABLE] = unreadable,
        [PROBLEM_NEARLY_FULL] = nearly_full,
        [PROBLEM_MISSED] = missed,
        [PROBLEM_DEAD_LETTERS] = dead_letters,
        [PROBLEM_LOOK_AHEAD] = look_ahead,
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
