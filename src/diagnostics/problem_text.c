/* Builds problem texts, with one function for each kind of problem. */
#include "diagnostics/problem_text.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "base/text/plural.h"
#include "base/text/text.h"
#include "base/topic_name.h"
#include "broker/delivery/session.h"
#include "broker/jobs/schedules.h"
#include "broker/tenant/quota.h"
#include "diagnostics/consumers.h"
#include "diagnostics/forecast.h"
#include "diagnostics/groups.h"
#include "diagnostics/rates.h"
#include "diagnostics/reasons.h"
#include "queue/fence.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
    (void)snprintf(p.text, sizeof p.text, "%.26s %s%s", number(n).text, noun, n == 1 ? "" : "s");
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
    (void)snprintf(p.text, sizeof p.text, "%.26s %s", number(bytes >> (is_large ? 30 : 20)).text,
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

/* Appends advice to the recommended action, and replaces each NAME in it with the queue's
 * name. */
static void
advise(struct problem_text *s, const struct problem_subject *of, const char *advice)
{
    const char *at;
    while (of->name != NULL && (at = strstr(advice, "NAME")) != NULL) {
        bytes_printf(&s->next, "%.*s%s", (int)(at - advice), advice, of->name);
        advice = at + strlen("NAME");
    }
    bytes_put_text(&s->next, advice);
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
                 "Node %" PRIu64 " has no leader, so it cannot accept or deliver messages.",
                 c->node);
    bytes_printf(&s->cause, "It can reach %u of %s, including itself. A quorum is %u.",
                 c->voters_connected, counted(c->voters, "voting node").text, majority(c));
    advise(s, of,
           c->voters_connected < majority(c)
               ? "Start the nodes that are down, or repair the network between them."
               : "An election takes a few seconds. If this persists, check the "
                 "nodes' logs.");
}

static void
no_disk_space(struct problem_text *s, const struct problem_subject *of)
{
    bytes_put_text(&s->text, "Durable messages are being rejected.");
    bytes_printf(&s->cause, "Storing them requires free disk space on %u of %s.",
                 majority(of->cluster), counted(of->cluster->voters, "node").text);
    advise(s, of,
           "Free some disk space, or empty the queues that have the most bytes on disk "
           "in 'holdfastctl queue list'. Their dead letters use space too.");
}

static void
time_skew(struct problem_text *s, const struct problem_subject *of)
{
    int64_t skew_ms = of->cluster->time_skew_ms;
    bytes_printf(&s->text, "Cluster time is %s %s the clocks of a majority of the nodes.",
                 duration((uint64_t)llabs(skew_ms)).text, skew_ms > 0 ? "ahead of" : "behind");
    if (skew_ms < 0 && of->cluster->time_lag_ms != 0) {
        bytes_put_text(&s->cause, "The cluster started with a slow clock. Cluster time stays "
                                  "behind, so that no delay or retention period ends early.");
        advise(s, of, "If they may end that much earlier, run 'holdfastctl cluster step-time'.");
        return;
    }
    if (skew_ms > 0)
        bytes_printf(&s->cause,
                     "Cluster time cannot move backwards, so it runs at half speed for about "
                     "%s. Delays and visibility timeouts take twice as long until then.",
                     duration(2 * (uint64_t)skew_ms).text);
    else
        bytes_put_text(&s->cause, "The clocks have moved forward. Cluster time will step "
                                  "forward to them within seconds.");
    advise(s, of, "Check that time synchronisation works on every node.");
}

static void
backup_overdue(struct problem_text *s, const struct problem_subject *of)
{
    const struct backup_status *b = &of->cluster->backup;
    if (b->last_ms == 0)
        bytes_put_text(&s->text, "No backup has succeeded yet.");
    else
        bytes_printf(&s->text, "The last good backup is %s old.",
                     duration(sample_age_ms(b->last_ms, of->now_ms)).text);
    bytes_printf(&s->cause, "One is expected within %s, so the backup job fails or does not run.",
                 duration(b->max_age_ms).text);
    advise(s, of,
           "Read the job's log with 'journalctl -u holdfast-backup'. If you have stopped "
           "backups on purpose, run 'holdfastctl backup expect off'.");
}

static void
node_down(struct problem_text *s, const struct problem_subject *of)
{
    const struct cluster_sample *c = of->cluster;
    bytes_printf(&s->text, "The node is unreachable, which leaves %u of %s.", c->voters_connected,
                 counted(c->voters, "voting node").text);
    bytes_printf(&s->cause, "It is stopped or cannot connect to node %" PRIu64 ".", c->node);
    if (c->voters_connected == majority(c))
        bytes_put_text(&s->cause, " The cluster will lose its quorum if another voter fails.");
    advise(s, of, "Start the node or check its network. If it is permanently lost, replace it.");
}

/* Appends why a node without data waits, and returns the advice to the operator. */
static const char *
explain_wait(uint64_t wait, uint64_t peer, struct bytes *out)
{
    switch (wait) {
    case NODE_WAIT_DATA:
        bytes_put_text(out, "The node is fetching the log, the backlogs and the archives "
                            "from the other members.");
        return "Do not stop another node until this node is ready. If the cluster "
               "stays "
               "without a leader, too few voters may have data. In that case, see "
               "STARTING WITHOUT DATA in holdfast-cluster(7).";
    case NODE_WAIT_ANSWER:
        bytes_printf(out,
                     "The node needs an answer from every member, and node %" PRIu64
                     " has not answered.",
                     peer);
        return "Start that member, or look for peer.unreachable in the waiting node's "
               "log. If that member is gone for good, see STARTING WITHOUT DATA in "
               "holdfast-cluster(7).";
    case NODE_WAIT_MISMATCH:
        bytes_printf(out, "Node %" PRIu64 " has a different initial-cluster.", peer);
        return "Give all nodes the same value and restart them.";
    case NODE_WAIT_UNLISTED:
        bytes_put_text(out, "The node is not in initial-cluster, and no cluster exists "
                            "yet.");
        return "Correct node-id or initial-cluster.";
    case NODE_WAIT_QUORUM:
        bytes_put_text(out, "The cluster exists, but the voters that still have data are "
                            "not a quorum, so confirmed messages may be lost.");
        return "Run 'holdfastctl cluster recover' on the node with the most recent "
               "log, "
               "and then 'holdfastctl cluster add' for each other node. See "
               "holdfast-cluster(7).";
    default:
        bytes_put_text(out, "No member has data, so the node is about to create a new "
                            "cluster.");
        return "This takes a few seconds.";
    }
}

void
problem_text_wait(enum node_wait wait, uint64_t peer, struct bytes *out)
{
    const char *advice = explain_wait(wait, peer, out);
    bytes_printf(out, " %s", advice);
}

static void
node_empty(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_put_text(&s->text, "The node started without data and is not ready yet.");
    advise(s, of, explain_wait(h[HEALTH_WAIT], h[HEALTH_WAIT_PEER], &s->cause));
}

static void
node_behind(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_printf(&s->text, "The node is at least %s behind the leader.",
                 duration(of->node->lag_ms).text);
    bytes_put_text(&s->cause, h[HEALTH_DISK_FULL] != 0 ? "Its disk is full."
                              : h[HEALTH_DISK_SLOW] != 0
                                  ? "Its disk is slow."
                                  : "It is catching up, or its machine or network is slow.");
    advise(s, of, "Do not stop another node until this node has caught up.");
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
    advise(s, of, "Free some space on that disk, or enlarge it.");
}

static void
disk_filling(struct problem_text *s, const struct problem_subject *of)
{
    uint64_t free_bytes = of->node->health[HEALTH_DISK_FREE_BYTES];
    uint64_t loss_bytes = of->node->health[HEALTH_DISK_LOSS_BYTES];
    bytes_printf(&s->text, "The disk will be full in about %s: %s free, shrinking by %s per hour.",
                 duration(forecast_full_in_ms(free_bytes, loss_bytes)).text, size(free_bytes).text,
                 size(60 * loss_bytes).text);
    if (of->growing[0].name == NULL) {
        bytes_put_text(&s->cause, "No queue or topic has grown on disk in the last minute.");
        advise(s, of, "Look for other programs that write to the disk, or enlarge it.");
        return;
    }
    bytes_put_text(&s->cause, "The fastest growth per hour is in ");
    for (size_t i = 0; i < PROBLEM_GROWING_QUEUES && of->growing[i].name != NULL; i++)
        bytes_printf(&s->cause, "%s%s (%s)", i > 0 ? ", " : "", of->growing[i].name,
                     size(60 * of->growing[i].bytes_per_minute).text);
    bytes_put_u8(&s->cause, '.');
    advise(s, of,
           of->growing[1].name == NULL
               ? "Fix the problems of that queue, purge or limit it, or enlarge the disk."
               : "Fix the problems of those queues, purge or limit them, or enlarge the "
                 "disk.");
}

static void
disk_low(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_printf(&s->text, "Only %s of the disk's %s are free.",
                 size(h[HEALTH_DISK_FREE_BYTES]).text, size(h[HEALTH_DISK_BYTES]).text);
    bytes_put_text(&s->cause, "Backlogs, archives, the log and snapshots share this "
                              "space with all other files on the disk.");
    advise(s, of,
           "Free some space, enlarge the disk, empty the longest queues including "
           "their dead letters, or keep "
           "archives for fewer days.");
}

static void
disk_slow(struct problem_text *s, const struct problem_subject *of)
{
    uint64_t sync_ms = of->node->health[HEALTH_SYNC_US] / 1000;
    bytes_put_text(&s->text, "The disk is slow");
    if (sync_ms > 0)
        bytes_printf(&s->text, ": recent fsyncs took %s ms on average", number(sync_ms).text);
    bytes_put_u8(&s->text, '.');
    bytes_put_text(&s->cause, "A read, write or fsync stalled recently. A leader with a slow disk "
                              "transfers leadership to a node with a faster disk.");
    advise(s, of, "Check for other programs that use the disk, and for device errors.");
}

static void
quota_exceeded(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    enum quota_id id = (enum quota_id)(h[HEALTH_QUOTA_CODE] - FAILURE_QUOTA_FIRST);
    const char *quota = quota_info(id)->name;
    const struct tenant *t = quota_find_tenant(of->state, h[HEALTH_QUOTA_TENANT]);
    uint64_t limit = t == NULL ? QUOTA_AUTO : quota_limit(&t->quotas, id);
    if (t != NULL && t->key != NULL) {
        bytes_printf(&s->text, "The access key %s has exceeded %s in the last minute.", t->id,
                     quota);
        bytes_printf(&s->next,
                     "Check the application with 'holdfastctl key show %s'. If it "
                     "needs more, run 'holdfastctl key set %s %s=N'.",
                     t->id, t->id, quota);
    } else {
        bytes_printf(&s->text, "Clients without an access key have exceeded %s in the last minute.",
                     quota);
        advise(s, of,
               "Find the tenant in the node's log event quota.exceeded. To raise its "
               "quota, give the application an access key.");
    }
    if (limit == QUOTA_AUTO)
        bytes_put_text(&s->cause, "The quota is automatic, and allows nine tenths of "
                                  "what the other tenants have left.");
    else
        bytes_printf(&s->cause, "The quota is now %s.", quota_format(limit).text);
    if (h[HEALTH_QUOTA_OTHERS] > 0)
        bytes_printf(&s->cause, " The node has also logged rejections for %s.",
                     counted(h[HEALTH_QUOTA_OTHERS], "other quota").text);
}

static void
clock_skew(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_printf(&s->text, "The clock is %s %s the rest of the cluster.",
                 duration(h[HEALTH_CLOCK_AHEAD_MS] + h[HEALTH_CLOCK_BEHIND_MS]).text,
                 h[HEALTH_CLOCK_AHEAD_MS] != 0 ? "ahead of" : "behind");
    bytes_put_text(&s->cause, "Cluster time ignores a minority of the clocks, but this node checks "
                              "request signatures and certificates with its own clock.");
    advise(s, of,
           "Compare the nodes' clocks with the true time, and repair time "
           "synchronisation where they differ.");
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
    advise(s, of,
           "Find the queues with the most resident bytes in 'holdfastctl queue list' "
           "and empty them. Otherwise check resident-bytes, or add memory.");
}

static void
certificate(struct problem_text *s, const struct problem_subject *of)
{
    enum health which = problems_first_certificate(of->node);
    bool is_client = which == HEALTH_CLIENT_CERTIFICATE_MS;
    uint64_t end_ms = of->node->health[which];
    uint64_t wall_ms = sample_wall_ms(of->cluster, of->now_ms);
    bytes_printf(&s->text, "The certificate in %s ", is_client ? "tls-cert" : "cluster-cert");
    if (end_ms > wall_ms)
        bytes_printf(&s->text, "expires in %s.", duration(end_ms - wall_ms).text);
    else
        bytes_printf(&s->text, "expired %s ago.", duration(wall_ms - end_ms).text);
    bytes_printf(&s->cause, "%s cannot connect to a node whose certificate has expired.",
                 is_client ? "Clients" : "Other nodes");
    advise(s, of, "Install a new certificate and send SIGHUP to the node.");
}

static void
key_expiry(struct problem_text *s, const struct problem_subject *of)
{
    const struct record_access *key;
    uint64_t wall_ms = sample_wall_ms(of->cluster, of->now_ms);
    uint32_t count = problems_count_expiring_keys(of->state, wall_ms, &key);
    if (key == NULL)
        bytes_put_text(&s->text, "An access key has just been extended or deleted.");
    else if (key->expires_ms > wall_ms)
        bytes_printf(&s->text, "The access key '%.*s' expires in %s.", (int)key->id.size,
                     (const char *)key->id.data, duration(key->expires_ms - wall_ms).text);
    else
        bytes_printf(&s->text, "The access key '%.*s' expired %s ago.", (int)key->id.size,
                     (const char *)key->id.data, duration(wall_ms - key->expires_ms).text);
    if (count > 1)
        bytes_printf(&s->text, " In total, %u keys have expired or will soon.", count);
    bytes_put_text(
        &s->cause,
        "The clients of an expired key are rejected, and its schedules and subscriptions stop.");
    advise(s, of,
           "See 'holdfastctl key list'. Extend a key with 'holdfastctl key set KEY --expires 90d', "
           "or delete it.");
}

static void
archive(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bool is_lost = h[HEALTH_SEGMENTS_LOST] > 0;
    bytes_printf(
        &s->text, "%s %s.",
        counted(h[is_lost ? HEALTH_SEGMENTS_LOST : HEALTH_SEGMENTS_MISSING], "archive segment")
            .text,
        is_lost ? "lost" : "missing");
    bytes_put_text(&s->cause,
                   is_lost
                       ? "No node has an intact copy, so the affected messages cannot be replayed."
                       : "The node fetches missing segments from its peers if it has enough disk "
                         "space.");
    advise(s, of, "See 'holdfastctl archive status'.");
}

static void
backlog_missing(struct problem_text *s, const struct problem_subject *of)
{
    uint64_t count = of->node->health[HEALTH_BACKLOG_MISSING];
    bytes_printf(&s->text, "%s missing.", counted(count, "backlog segment").text);
    bytes_printf(&s->cause,
                 "The affected messages have one copy fewer until the node has "
                 "fetched the segment%s from its peers, which needs free disk space.",
                 plural(count));
    advise(s, of,
           "Do not remove another node's data until 'holdfastctl backlog status' shows "
           "no missing segments.");
}

/* --- Queues --- */

static void
unreadable(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bytes_printf(&s->text, "%s in %s cannot be read.",
                 counted(f->unreadable_messages, "message").text,
                 counted(f->unreadable_segments, "backlog segment").text);
    bytes_put_text(&s->cause, "No reachable node has an intact copy. Later messages "
                              "wait, and other queues are not affected.");
    advise(s, of,
           "Start any node that is down. Otherwise get the file name from 'holdfastctl "
           "backlog status', and restore the file or run 'holdfastctl backlog drop "
           "FILE'.");
}

static void
look_ahead(struct problem_text *s, const struct problem_subject *of)
{
    (void)of;
    bytes_put_text(&s->text, "A consumer is idle although messages are waiting on disk.");
    bytes_put_text(&s->cause, "The leader has read ahead as far as its memory limit allows, and "
                              "all those messages wait for others with the same key, belong to "
                              "other consumers' groups, or do not match the consumer's selector.");
    advise(s, of,
           "Acknowledge or dead-letter the in-flight messages that block their keys, "
           "or consume or delete the messages that no selector matches.");
}

/* Explains why a queue's messages are not being consumed, if delivery is paused,
 * blocked or failing. Otherwise writes nothing and returns false. */
static bool
explain_stall(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    if (f->is_delivery_paused) {
        bytes_put_text(&s->cause, "Delivery is paused.");
        advise(s, of, "Run 'holdfastctl queue resume NAME'.");
    } else if (f->unreadable_segments > 0) {
        bytes_put_text(&s->cause, "Messages wait behind a backlog segment that cannot be read.");
        advise(s, of, "See 'holdfastctl backlog status'.");
    } else if (f->consumers_unresponsive > 0 && f->consumers_unresponsive == f->consumers) {
        bytes_put_text(&s->cause, "No connected consumer sends heartbeats.");
        advise(s, of, "Restart the consumers.");
    } else if (f->outage_ms != 0 || f->high_share_ms != 0) {
        bytes_put_text(&s->cause, "Deliveries are failing.");
        advise(s, of, "Fix the consumers. More of them would not help.");
    } else if (f->has_key_limit && f->retrying > 0 && f->in_flight == 0) {
        bytes_put_text(&s->cause, "Messages wait for a retrying message with the same key.");
        advise(s, of,
               "Find it with 'holdfastctl msg search --queue NAME --state retrying', "
               "and fix the consumer or run 'holdfastctl dlq move ID --queue NAME'.");
    } else {
        return false;
    }
    return true;
}

/* Explains a queue that contains more dead letters than other messages. */
static void
explain_dead(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    if (!f->has_foreign_dead_letter) {
        bytes_printf(&s->cause, "The queue consists mostly of %s, which consumers do not receive.",
                     counted(f->dead, "dead letter").text);
        advise(s, of,
               "See 'holdfastctl dlq groups --queue NAME'. Then run 'holdfastctl dlq "
               "redrive --queue NAME --all' or 'holdfastctl dlq purge --queue NAME'.");
        return;
    }
    bytes_put_text(&s->cause, "The queue contains the dead letters of another queue.");
    advise(s, of,
           f->is_subscription_dlq
               ? "Run 'holdfastctl dlq redrive --all' or 'holdfastctl dlq purge' with "
                 "--queue and the name of the subscription."
               : "Return them with 'holdfastctl msg move --queue NAME', or delete them "
                 "with 'holdfastctl msg purge --queue NAME'.");
}

/* Explains what fills the queue, such as dead letters, retrying messages or
 * deduplication ids, and recommends how to reduce it. */
static void
explain_contents(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    /* A subscription's dead letters are in a separate queue. */
    uint64_t dead = f->is_subscription ? 0 : f->dead;
    uint64_t max =
        max_u64(max_u64(max_u64(dead, f->retrying), max_u64(f->delayed, f->in_flight)), f->waiting);
    if (f->memory_percent > f->messages_percent && f->dedup_ids > 10 * max) {
        bytes_printf(&s->cause, "Most of the memory is used by %s.",
                     counted(f->dedup_ids, "deduplication id").text);
        advise(s, of, "Lower dedup-window-secs with 'holdfastctl queue set NAME'.");
    } else if (max > 0 && (max == dead || f->has_foreign_dead_letter)) {
        explain_dead(s, of);
    } else if (max > 0 && max == f->retrying) {
        bytes_printf(&s->cause,
                     "The queue consists mostly of %s in back-off after a failed delivery.",
                     counted(max, "message").text);
        advise(s, of,
               "Read their failure reasons with 'holdfastctl msg search --queue NAME "
               "--state retrying', and fix the consumers.");
    } else if (max > 0 && max == f->delayed) {
        bytes_printf(&s->cause, "The queue consists mostly of %s whose delay has not ended.",
                     counted(max, "message").text);
        advise(s, of,
               "Use shorter delays, or delete waiting and delayed messages with "
               "'holdfastctl msg purge --queue NAME'.");
    } else if (max > 0 && max == f->in_flight) {
        bytes_printf(&s->cause, "The queue consists mostly of %s in flight.",
                     counted(max, "message").text);
        advise(s, of, "Look for stuck consumers with 'holdfastctl consumer list --queue NAME'.");
    } else if (!explain_stall(s, of)) {
        bytes_put_text(&s->cause, "Messages arrive faster than consumers process them.");
        advise(s, of,
               f->consumers + f->polls + f->in_flight == 0 ? "Start a consumer."
                                                           : "Add consumers.");
    }
}

static void
nearly_full(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bool is_memory = f->memory_percent > f->messages_percent;
    const char *limit =
        setting_info(is_memory ? SETTING_MAX_MESSAGES_MEMORY : SETTING_MAX_MESSAGES)->name;
    explain_contents(s, of);
    if (f->resident_percent > f->memory_percent && f->resident_percent > f->messages_percent) {
        bytes_printf(&s->text, "%" PRIu64 "%% of the memory that one queue may use is full.",
                     f->resident_percent);
        bytes_put_text(&s->cause, " The messages have durability 0, are in flight, or are not "
                                  "paged out because resident-bytes is 0. At 100%, the queue "
                                  "rejects new messages.");
        advise(s, of, " Otherwise publish with durability 1 or 2, or set max-messages-memory.");
        return;
    }
    bytes_printf(&s->text, "%" PRIu64 "%% full.",
                 is_memory ? f->memory_percent : f->messages_percent);
    bytes_printf(&s->cause, " At %s, %s.", limit,
                 f->is_subscription ? "the subscription falls behind its topic"
                                    : "the queue rejects new messages");
    advise(s, of, " Otherwise raise the limit with 'holdfastctl queue set NAME ");
    bytes_printf(&s->next, "%s=N'.", limit);
}

static void
put_latest_failure(struct bytes *out, const struct problem_subject *of)
{
    static const char *const causes[DELIVERY_FAILURE_COUNT] = {
        [DELIVERY_NO_FAILURE] = "is unknown",
        [DELIVERY_REJECTED] = "was rejected",
        [DELIVERY_RETRIED] = "was returned for a retry",
        [DELIVERY_LEASE_EXPIRED] = "exceeded its visibility timeout",
        [DELIVERY_CONSUMER_LOST] = "lost its consumer",
        [DELIVERY_ACK_TIMEOUT] = "exceeded ack-timeout-secs",
    };
    const struct failures *latest =
        of->readable == NULL ? NULL : failures_current(of->readable, of->now_ms);
    bytes_printf(out, " The latest %s",
                 causes[latest != NULL ? latest->cause : of->queue->failure_cause]);
    if (latest != NULL && latest->text != NULL) {
        bytes_put_text(out, ": ");
        put_quoted(out, blob_slice(latest->text));
    }
    bytes_put_u8(out, '.');
}

static void
failing(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    if (f->high_share_ms != 0 && f->share.acked > 0)
        bytes_printf(&s->text, "%u%% of the last %s deliveries have failed.",
                     failure_share_percent(f->share),
                     number(f->share.failed + f->share.acked).text);
    else
        bytes_printf(&s->text, "%s deliveries have failed and nothing was acknowledged for %s.",
                     number(f->failed).text,
                     duration(sample_age_ms(f->failing_since_ms, of->now_ms)).text);
    put_latest_failure(&s->text, of);
    if (f->high_share_ms == 0 && f->failed_messages < FAILURES_OUTAGE) {
        bytes_printf(&s->cause, "The failures concern only %s.",
                     counted(f->failed_messages, "message").text);
        if (f->blocked > 0)
            bytes_printf(&s->cause, " The failures block %s with the same key.",
                         counted(f->blocked, "other message").text);
        advise(s, of,
               "Look in 'holdfastctl msg search --queue NAME --state retrying' and in "
               "the consumers' logs. To give up on a message, run 'holdfastctl dlq "
               "move ID --queue NAME'.");
        return;
    }
    bytes_put_text(&s->cause,
                   f->failure_cause == DELIVERY_CONSUMER_LOST
                       ? "The consumers crash or lose their connections while they have messages."
                   : f->failure_cause == DELIVERY_LEASE_EXPIRED ||
                           f->failure_cause == DELIVERY_ACK_TIMEOUT
                       ? "The consumers fail, hang, or need more time than the timeout allows."
                       : "The consumers report errors, probably because of a bug or a "
                         "service that they need.");
    advise(s, of,
           "Check the consumers' logs. Until they are fixed, 'holdfastctl queue pause "
           "NAME' keeps the messages from using up their attempts.");
}

static void
missed(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "The subscription has missed %s from its topic.",
                 counted(of->queue->missed, "message").text);
    bytes_printf(&s->cause, "The %s deleted from the archive before the subscription caught up.",
                 of->queue->missed == 1 ? "message was" : "messages were");
    bytes_printf(&s->next, "Publish the message%s again. ", plural(of->queue->missed));
    advise(s, of,
           "Find out why the subscription was behind, or "
           "raise its retention-secs and the topic's archive-max-bytes.");
}

static void
queue_missing(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "The topic has %s whose queue does not exist.",
                 counted(of->queue->missing_queues, "subscription").text);
    bytes_put_text(&s->cause,
                   "An SNS subscription remains when its queue is deleted. Its messages go to its "
                   "fallback queue if it has one, and are otherwise missed.");
    bytes_printf(&s->next,
                 "See 'holdfastctl topic show %s'. Create each missing queue, or remove its "
                 "subscription with 'holdfastctl subscription unbind QUEUE --topic %s'.",
                 name_plain_text(of->name), name_plain_text(of->name));
}

/* Returns the group that contains more than half of the scanned messages, or NULL. */
static const struct group *
dominant(const struct groups *groups)
{
    return groups->count > 0 && 2 * groups->top[0].count > groups->scanned ? &groups->top[0] : NULL;
}

/* If more than half of the newest dead letters have the same failure reason, describes
 * that reason. */
static void
put_dominant_reason(struct problem_text *s, const struct problem_subject *of)
{
    /* Each reason has a singular and a plural form. */
    static const char *const causes[DEAD_REASONS][2] = {
        [0] = {"", ""},
        [DEAD_NACK] = {"A consumer rejected it. ", "A consumer rejected them. "},
        [DEAD_MOVED] = {"An administrator dead-lettered it. ",
                        "An administrator dead-lettered them. "},
        [DEAD_DAMAGED] = {"Its body was corrupted on disk. ",
                          "Their bodies were corrupted on disk. "},
        [DEAD_ATTEMPTS] = {"It used up its attempts. ", "They used up their attempts. "},
    };
    struct reasons *reasons = reasons_new(of->state, of->readable, SAMPLE_MESSAGES);
    const struct reason_group *g = &reasons->groups[0];
    bool is_dominant = 2 * g->count > reasons->scanned;
    if (is_dominant && g->text_size > 0) {
        bytes_put_text(&s->text, g->count == reasons->total          ? ": "
                                 : reasons->scanned < reasons->total ? ", the newest mostly "
                                                                     : ", mostly ");
        put_quoted(&s->text, g->count == 1 ? slice_of(g->example, g->example_size)
                                           : slice_of(g->text, g->text_size));
    }
    if (is_dominant)
        bytes_put_text(&s->cause, causes[g->reason][of->queue->dead != 1]);
    mem_free(reasons);
}

static void
dead_letters(struct problem_text *s, const struct problem_subject *of)
{
    if (of->queue->dead == 0) {
        bool is_one = of->queue->dead_elsewhere == 1;
        const char *pronoun = is_one ? "it" : "them";
        bytes_printf(&s->text, "%s dead-lettered within the last hour.",
                     is_one ? "A message was" : "Messages were");
        bytes_printf(&s->cause, "%s moved to the queue named by the dead-letter-queue setting.",
                     is_one ? "It was" : "They were");
        bytes_printf(&s->next,
                     "Inspect %s in that queue, fix the cause, and return %s with "
                     "'holdfastctl msg move'.",
                     pronoun, pronoun);
        return;
    }
    bytes_put_text(&s->text, counted(of->queue->dead, "dead letter").text);
    if (of->readable != NULL)
        put_dominant_reason(s, of);
    bytes_put_u8(&s->text, '.');
    bytes_put_text(&s->cause, "Dead letters are retained and do not block other messages.");
    advise(s, of,
           of->queue->dead == 1
               ? "See 'holdfastctl dlq list --queue NAME' and fix the cause. Then run "
                 "'holdfastctl dlq redrive --queue NAME --all'."
               : "See 'holdfastctl dlq groups --queue NAME' and fix the cause. Then try "
                 "'holdfastctl dlq redrive --queue NAME --count 10' before you redrive "
                 "the "
                 "rest.");
}

static void
no_consumer(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bytes_printf(&s->text, "%s waiting with no consumer.", counted(f->waiting, "message").text);
    bytes_printf(&s->cause,
                 "No consumer is connected, and nothing has been delivered for at least %s.",
                 duration(sample_age_ms(f->delivered_ms, of->now_ms)).text);
    advise(s, of, "Start a consumer, or check why it cannot log in.");
}

static void
explain_waiting(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    struct groups groups = {.count = 0};
    bool has_capacity = f->consumers_ready + f->polls > 0;
    if (explain_stall(s, of))
        return;
    bool is_key_bound = has_capacity && f->has_key_limit;
    if (is_key_bound)
        bytes_put_text(&s->cause, "Consumers have spare capacity, but key-mode makes "
                                  "messages wait for others with the same key.");
    else if (has_capacity || f->consumers == 0)
        bytes_put_text(&s->cause, "Consumers are not receiving messages fast enough.");
    else if (f->consumers == 1)
        bytes_put_text(&s->cause, "The only consumer is at full capacity.");
    else
        bytes_printf(&s->cause, "All %s consumers are at full capacity.",
                     number(f->consumers).text);
    advise(s, of,
           is_key_bound ? "Spread the messages over more keys, or process each message faster."
           : f->slowest_age_ms >= PROBLEM_STUCK_MS
               ? "Look for stuck consumers with 'holdfastctl consumer list --queue "
                 "NAME' before you add more."
               : "Add consumers, or raise their capacity.");
    if (of->readable != NULL)
        groups_by_key(of->readable, SAMPLE_MESSAGES, &groups);
    const struct group *g = dominant(&groups);
    if (g == NULL || g->name.size == 0)
        return;
    bytes_put_text(&s->cause, groups.scanned == 1 ? " The oldest message has the key "
                                                  : " Most of the oldest messages have the key ");
    put_quoted(&s->cause, g->name);
    bytes_put_u8(&s->cause, '.');
}

static void
growing(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bytes_printf(&s->text, "%s waiting, up by %s in the last %s.",
                 counted(f->waiting, "message").text, number(f->waiting - f->earlier_waiting).text,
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
unresponsive(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "%s of %s stopped sending heartbeats.",
                 number(of->queue->consumers_unresponsive).text,
                 counted(of->queue->consumers, "consumer").text);
    bytes_put_text(&s->cause, "An unresponsive consumer is frozen, blocked or cut off. It gets no "
                              "new messages until it answers.");
    advise(s, of,
           "Find it with 'holdfastctl consumer list --queue NAME'. To requeue its messages now, "
           "run 'holdfastctl consumer end --queue NAME ID'.");
}

static void
stuck_consumer(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "Consumer %" PRIu64, of->queue->slowest_session);
    if (of->slowest != NULL)
        consumer_put_label(&s->text, session_identity(of->slowest));
    bytes_printf(&s->text, " has had a message in flight for %s.",
                 duration(of->queue->slowest_age_ms).text);
    bytes_put_text(&s->cause, "The consumer has neither acknowledged nor returned the message.");
    advise(s, of,
           "If the consumer is stuck, requeue its messages with 'holdfastctl consumer "
           "end --queue NAME ");
    bytes_printf(&s->next, "%" PRIu64 "'. The setting ack-timeout-secs does that automatically.",
                 of->queue->slowest_session);
}

static void
behind(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "%s behind its topic.", counted(of->queue->lag, "message").text);
    explain_contents(s, of);
    bytes_put_text(&s->cause, " The subscription misses messages if they expire from "
                              "the archive before it has caught up.");
}

static void
paused(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    if (f->is_delivery_paused) {
        bytes_printf(&s->text, "Delivery is paused, with %s waiting.",
                     counted(f->waiting + f->lag, "message").text);
        bytes_put_text(&s->cause, "The queue still accepts messages until it is full. "
                                  "The audit log shows who paused it.");
        advise(s, of, "Run 'holdfastctl queue resume NAME' when the consumers are ready.");
        return;
    }
    bytes_printf(&s->text, "Paused, %s behind its topic.", counted(f->lag, "message").text);
    bytes_put_text(&s->cause, "The subscription was paused manually. The audit log shows by whom.");
    advise(s, of,
           "Run 'holdfastctl subscription resume NAME' before its messages expire "
           "from the archive, or delete the subscription. If the queue has several "
           "topics, "
           "add --topic.");
}

static void
suspended(struct problem_text *s, const struct problem_subject *of)
{
    bool is_binding = of->queue->has_suspended_binding;
    bytes_printf(&s->text, "%s is suspended.",
                 is_binding ? "A subscription" : "The setting dead-letter-queue");
    bytes_put_text(&s->cause, "The access key that set it up has lost its permission.");
    bytes_put_text(&s->next, "Restore the permission, or take over with 'holdfastctl ");
    advise(s, of,
           is_binding ? "subscription resume NAME'." : "queue set NAME dead-letter-queue=QUEUE'.");
}

static void
schedule_failing(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue *q =
        of->state == NULL ? NULL : state_queue_by_name(of->state, slice_from_text(of->name));
    const struct schedule *x = q == NULL ? NULL : schedule_first_failing(q);
    if (x == NULL) {
        bytes_put_text(&s->text, "A schedule could not publish.");
        bytes_put_text(&s->cause, "It has just recovered or was changed.");
    } else {
        bytes_printf(&s->text, "The schedule '%.*s' cannot publish.", (int)x->fields.name.size,
                     (const char *)x->fields.name.data);
        bytes_put_text(&s->cause, schedules_failure_text(x->fields.progress.failure));
    }
    advise(s, of,
           "See 'holdfastctl schedule list NAME'. The schedule continues when the cause is fixed. "
           "'schedule resume' takes it over from a revoked key.");
}

static void
task_failed(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "The last task failed after moving %s.",
                 counted(of->queue->task_moved, "message").text);
    bytes_put_text(&s->cause, failure_text(of->queue->task_failure));
    advise(s, of,
           "Fix the cause and start the task again. Messages that were already "
           "moved are not moved back.");
}

static bool
is_about_topic(const struct problem_subject *of)
{
    return of->name != NULL && name_is_topic(slice_from_text(of->name));
}

static void
move_stalled(struct problem_text *s, const struct problem_subject *of)
{
    enum fence_phase phase = of->queue->move_phase;
    bytes_printf(&s->text, "A move to another cluster remains in the phase '%s', so %s.",
                 fence_phase_name(phase),
                 phase == FENCE_DRAINING ? "nothing is delivered" : "clients are rejected");
    bytes_put_text(&s->cause, "The move command was interrupted, or its copy makes no progress.");
    bytes_printf(&s->next, "If the command has ended, resume it with 'holdfastctl %s",
                 is_about_topic(of) ? "topic" : "queue");
    advise(s, of, " move NAME --to CONTEXT'.");
    if (phase != FENCE_COMMITTED)
        bytes_put_text(&s->next, " To cancel the move, add --abort.");
}

static void
import_stalled(struct problem_text *s, const struct problem_subject *of)
{
    char task[UUID_TEXT_SIZE + 1] = "";
    uuid_format(&of->queue->import_task, task);
    bytes_put_text(&s->text, "An import is making no progress, and clients are rejected.");
    bytes_put_text(&s->cause, "A restore or a move from another cluster was interrupted, "
                              "or it is waiting for space or for other queues.");
    bytes_printf(&s->next, "Resume a restore with 'holdfastctl %s",
                 is_about_topic(of) ? "topic" : "queue");
    advise(s, of, " restore NAME FILE'");
    bytes_printf(&s->next,
                 ", or delete the incomplete copy with 'holdfastctl task cancel %s'. "
                 "Resume or abort a move in its source cluster.",
                 task);
}

void
problem_text_init(struct problem_text *s, enum problem_kind kind, const struct problem_subject *of)
{
    static void (*const writers[PROBLEM_KIND_COUNT])(struct problem_text *,
                                                     const struct problem_subject *) = {
        [PROBLEM_NO_LEADER] = no_leader,
        [PROBLEM_NO_DISK_SPACE] = no_disk_space,
        [PROBLEM_TIME_SKEW] = time_skew,
        [PROBLEM_BACKUP] = backup_overdue,
        [PROBLEM_NODE_DOWN] = node_down,
        [PROBLEM_NODE_EMPTY] = node_empty,
        [PROBLEM_NODE_BEHIND] = node_behind,
        [PROBLEM_DISK_FULL] = disk_full,
        [PROBLEM_DISK_FILLING] = disk_filling,
        [PROBLEM_DISK_LOW] = disk_low,
        [PROBLEM_DISK_SLOW] = disk_slow,
        [PROBLEM_CLOCK_SKEW] = clock_skew,
        [PROBLEM_MEMORY] = memory,
        [PROBLEM_QUOTA] = quota_exceeded,
        [PROBLEM_CERTIFICATE] = certificate,
        [PROBLEM_KEY_EXPIRY] = key_expiry,
        [PROBLEM_ARCHIVE] = archive,
        [PROBLEM_BACKLOG_MISSING] = backlog_missing,
        [PROBLEM_UNREADABLE] = unreadable,
        [PROBLEM_SUSPENDED] = suspended,
        [PROBLEM_SCHEDULE] = schedule_failing,
        [PROBLEM_MOVE_STALLED] = move_stalled,
        [PROBLEM_IMPORT_STALLED] = import_stalled,
        [PROBLEM_FAILING] = failing,
        [PROBLEM_NEARLY_FULL] = nearly_full,
        [PROBLEM_MISSED] = missed,
        [PROBLEM_QUEUE_MISSING] = queue_missing,
        [PROBLEM_DEAD_LETTERS] = dead_letters,
        [PROBLEM_LOOK_AHEAD] = look_ahead,
        [PROBLEM_NO_CONSUMER] = no_consumer,
        [PROBLEM_GROWING] = growing,
        [PROBLEM_BACKLOG] = backlog,
        [PROBLEM_UNRESPONSIVE] = unresponsive,
        [PROBLEM_STUCK_CONSUMER] = stuck_consumer,
        [PROBLEM_BEHIND] = behind,
        [PROBLEM_PAUSED] = paused,
        [PROBLEM_TASK_FAILED] = task_failed,
    };
    *s = (struct problem_text){.text = {0}};
    writers[kind](s, of);
}

void
problem_text_fini(struct problem_text *s)
{
    bytes_fini(&s->text);
    bytes_fini(&s->cause);
    bytes_fini(&s->next);
}

void
problem_text_print(const struct problem_text *s, uint64_t age_ms, struct bytes *out)
{
    bytes_printf(out, ", for %s\n       %.*s\n       %.*s\n       %.*s", duration(age_ms).text,
                 (int)s->text.size, (const char *)s->text.data, (int)s->cause.size,
                 (const char *)s->cause.data, (int)s->next.size, (const char *)s->next.data);
}
