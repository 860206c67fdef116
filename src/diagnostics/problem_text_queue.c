/* Builds the problem texts of queues, with one function for each kind of problem. */
#include "diagnostics/problem_text_queue.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "base/text/plural.h"
#include "base/text/printable.h"
#include "base/topic_name.h"
#include "broker/core/memory.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/outage.h"
#include "broker/delivery/session.h"
#include "broker/delivery/trim.h"
#include "broker/jobs/schedules.h"
#include "broker/lifecycle/policies.h"
#include "broker/publish/rejections.h"
#include "diagnostics/consumers.h"
#include "diagnostics/groups.h"
#include "diagnostics/phrase.h"
#include "diagnostics/policies.h"
#include "diagnostics/reasons.h"
#include "diagnostics/waits.h"
#include "queue/fence.h"
#include "queue/message/drops.h"
#include "queue/message/origin.h"
#include "queue/message/waiting.h"
#include "queue/policy.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"

#include <inttypes.h>
#include <string.h>

#define SAMPLE_MESSAGES  100  /* The messages scanned to find a dominant key or reason. */
#define SAMPLE_CONSUMERS 1000 /* The consumers scanned to find one at its capacity. */
#define ADVISED_BINS     4    /* The most restore commands in the advice of one problem. */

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

static void
unreadable(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bytes_printf(&s->text, "%s in %s cannot be read.",
                 phrase_counted(f->unreadable_messages, "message").text,
                 phrase_counted(f->unreadable_segments, "backlog segment").text);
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

/* Returns the queue that has the problem, or NULL if the subject has no state. */
static const struct queue *
queue_of(const struct problem_subject *of)
{
    return of->state == NULL ? NULL : state_queue_by_name(of->state, slice_from_text(of->name));
}

static bool
is_about_topic(const struct problem_subject *of)
{
    return of->name != NULL && name_is_topic(slice_from_text(of->name));
}

/* Returns the capacity of a consumer that is held at it, or 0 if the scan finds none. */
static uint32_t
reached_capacity(const struct problem_subject *of)
{
    const struct queue *q = queue_of(of);
    const struct tree_node *n = q == NULL ? NULL : tree_first(&q->session_order);
    for (unsigned i = 0; n != NULL && i < SAMPLE_CONSUMERS; i++, n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        if (consumer_limit_of(x) == CONSUMER_AT_COUNT)
            return x->capacity;
    }
    return 0;
}

static void
consumer_limit(struct problem_text *s, const struct problem_subject *of)
{
    bool is_memory = of->queue->consumer_limit == CONSUMER_AT_MEMORY;
    uint32_t capacity = is_memory ? 0 : reached_capacity(of);
    bool is_setting = capacity > 0 && capacity < LIMIT_CAPACITY;
    bytes_printf(&s->text, "%s waiting while a consumer is at a limit of the server.",
                 phrase_counted(of->queue->waiting, "message").text);
    if (of->queue->is_held && of->queue->consumer_limit == CONSUMER_UNLIMITED) {
        bytes_put_text(&s->cause,
                       "The node lacks the memory for the next message. Messages that "
                       "consumers of any queue have yet to read or acknowledge cannot be "
                       "paged out.");
        advise(s, of,
               "Find those consumers with 'holdfastctl consumer list'. Lower their prefetch "
               "counts, or give the nodes more memory.");
        return;
    }
    if (is_memory)
        bytes_put_text(&s->cause, "Further unacknowledged messages would take the memory that "
                                  "publishers need.");
    else if (capacity == 0)
        bytes_put_text(&s->cause, "The consumer has as many unacknowledged messages as it may.");
    else
        bytes_printf(&s->cause, "The consumer has %s, which is the limit %s.",
                     phrase_counted(capacity, "unacknowledged message").text,
                     is_setting ? "from max-subscriber-capacity" : "that no setting raises");
    advise(s, of,
           "Find it with 'holdfastctl consumer list --queue NAME'. Keep scheduled tasks in "
           "a queue of their own, and ");
    bytes_put_text(&s->next, is_memory ? "give the nodes more memory." : "add consumers.");
    if (is_setting)
        advise(s, of,
               " To remove the limit, run 'holdfastctl queue set NAME "
               "max-subscriber-capacity=auto' and restart the consumer.");
}

/* Explains why a queue's messages are not being consumed, with all causes up to `last`. Failing
 * deliveries replace the causes that do not stop the whole queue. Returns false if it has written
 * nothing. */
static bool
explain_waits(struct problem_text *s, const struct problem_subject *of, enum wait_cause last)
{
    const struct queue_sample *f = of->queue;
    bool is_failing = f->outage_ms != 0 || f->high_share_ms != 0;
    bool has_cause = false;
    struct waits waits;
    waits_find(f, queue_of(of), of->now_ms, &waits);
    for (enum wait_cause cause = 0; cause <= (is_failing ? WAIT_UNRESPONSIVE : last); cause++) {
        if (!waits_have(&waits, cause))
            continue;
        if (has_cause) {
            bytes_put_u8(&s->cause, ' ');
            bytes_put_u8(&s->next, ' ');
        }
        waits_describe(&waits, cause, of->name, of->readable != NULL, &s->cause, &s->next);
        has_cause = true;
    }
    if (is_failing && !has_cause) {
        bytes_put_text(&s->cause, "Deliveries are failing.");
        advise(s, of, "Fix the consumers. More of them would not help.");
    }
    return is_failing || has_cause;
}

/* Returns the queue whose dlq commands reach the next message of this dead-letter queue. Returns NULL
 * if there is none, or if the caller may not read the message. */
static const struct queue *
dead_letter_source(const struct problem_subject *of)
{
    const struct queue *q = queue_of(of);
    if (q != NULL && of->queue->is_subscription_dlq)
        return queue_of_dlq(of->state, q);
    const struct message *m = of->readable != NULL ? waiting_first(of->readable) : NULL;
    const struct queue *source =
        m != NULL ? origin_source_queue(of->state, m->delivery.source_queue) : NULL;
    return source != NULL && queue_dead_target(of->state, source) == q ? source : NULL;
}

/* Explains a queue that contains more dead letters than other messages. */
static void
explain_dead(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    if (!f->has_foreign_dead_letter) {
        bytes_printf(&s->cause, "The queue consists mostly of %s, which consumers do not receive.",
                     phrase_counted(f->dead, "dead letter").text);
        advise(s, of,
               "See 'holdfastctl dlq groups --queue NAME'. Then run 'holdfastctl dlq "
               "redrive --queue NAME --all' or 'holdfastctl dlq purge --queue NAME'.");
        return;
    }
    bytes_put_text(&s->cause, "The queue contains the dead letters of another queue.");
    if (f->forwarded_ms != 0 && !f->is_subscription_dlq) {
        advise(s, of,
               "Return them with 'holdfastctl dlq redrive --queue NAME --all', or look at them "
               "with 'holdfastctl msg search --queue NAME --filter origin=*'.");
        return;
    }
    const struct queue *source = dead_letter_source(of);
    const char *name = source != NULL ? source->name : "SOURCE";
    bytes_printf(&s->next,
                 "Return those of the queue %s with 'holdfastctl dlq redrive --queue %s --all', or "
                 "delete them with 'holdfastctl dlq purge --queue %s'.",
                 name, name, name);
    if (source == NULL)
        advise(s, of,
               " If that queue was deleted or has another dead-letter-queue, move all messages "
               "with 'holdfastctl msg move --queue NAME --to QUEUE'.");
}

/* Explains what fills the queue, such as dead letters, retrying messages or
 * deduplication ids, and recommends how to reduce it. */
static void
explain_contents(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    /* A subscription's dead letters are normally in a separate queue. */
    uint64_t dead = f->is_subscription && !f->is_stopped_by_dead ? 0 : f->dead;
    uint64_t max =
        max_u64(max_u64(max_u64(dead, f->retrying), max_u64(f->delayed, f->in_flight)), f->waiting);
    if (f->memory_percent > f->messages_percent && f->dedup_ids > 10 * max) {
        bytes_printf(&s->cause, "Most of the memory is used by %s.",
                     phrase_counted(f->dedup_ids, "deduplication id").text);
        advise(s, of,
               "Shorten their window with 'holdfastctl queue set NAME dedup-window-secs=SECONDS'.");
    } else if (max > 0 && (max == dead || f->has_foreign_dead_letter)) {
        explain_dead(s, of);
    } else if (max > 0 && max == f->retrying) {
        bytes_printf(&s->cause,
                     "The queue consists mostly of %s in back-off after a failed delivery.",
                     phrase_counted(max, "message").text);
        advise(s, of,
               "Read their failure reasons with 'holdfastctl msg search --queue NAME "
               "--state retrying', and fix the consumers.");
    } else if (max > 0 && max == f->delayed) {
        bytes_printf(&s->cause, "The queue consists mostly of %s whose delay has not ended.",
                     phrase_counted(max, "message").text);
        advise(s, of,
               "Use shorter delays. 'holdfastctl msg search --queue NAME --state delayed' lists "
               "the messages, and 'holdfastctl msg delete ID --queue NAME' deletes one.");
    } else if (max > 0 && max == f->in_flight) {
        bytes_printf(&s->cause, "The queue consists mostly of %s in flight.",
                     phrase_counted(max, "message").text);
        advise(s, of, "Look for stuck consumers with 'holdfastctl consumer list --queue NAME'.");
    } else if (!explain_waits(s, of, WAIT_KEY_BUSY)) {
        bytes_put_text(&s->cause, "Messages arrive faster than consumers process them.");
        advise(s, of,
               f->consumers + f->polls + f->in_flight == 0 ? "Start a consumer."
                                                           : "Add consumers.");
    }
}

static void
explain_resident(struct problem_text *s, const struct problem_subject *of)
{
    bytes_put_text(&s->cause, " The messages have durability 0, are in flight, or are not paged "
                              "out because resident-bytes is 0.");
    advise(s, of, " Otherwise publish with durability 1 or 2, or set max-messages-memory.");
}

static void
advise_raising(struct problem_text *s, const struct problem_subject *of, enum setting_id limit)
{
    advise(s, of, " Otherwise raise the limit with 'holdfastctl queue set NAME ");
    bytes_printf(&s->next, "%s=N'.", setting_info(limit)->name);
}

static void
nearly_full(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bool is_memory = f->memory_percent > f->messages_percent;
    enum setting_id limit = is_memory ? SETTING_MAX_MESSAGES_MEMORY : SETTING_MAX_MESSAGES;
    explain_contents(s, of);
    if (f->resident_percent > f->memory_percent && f->resident_percent > f->messages_percent) {
        bytes_printf(&s->text, "%" PRIu32 "%% of the memory that one queue may use is full.",
                     f->resident_percent);
        explain_resident(s, of);
        bytes_put_text(&s->cause, " At 100%, the queue rejects new messages.");
        return;
    }
    bytes_printf(&s->text, "%" PRIu64 "%% full.",
                 is_memory ? f->memory_percent : f->messages_percent);
    bytes_printf(&s->cause, " At %s, %s.", setting_info(limit)->name,
                 f->is_subscription ? "the subscription falls behind its topic"
                                    : "the queue rejects new messages");
    advise_raising(s, of, limit);
}

#define REJECTED_BECAUSE "Publishes are rejected or blocked, because "

static void
put_size_cause(struct problem_text *s, const struct problem_subject *of, const struct oversized *o)
{
    const struct queue *q = queue_of(of);
    if (of->queue->rejection_code == FAILURE_BODY_SIZE) {
        bytes_put_text(&s->cause, "It exceeded max-message-bytes");
        if (q != NULL)
            bytes_printf(&s->cause, "=%" PRIu64,
                         setting_effective(q->settings, SETTING_MAX_MESSAGE_BYTES));
        bytes_put_text(&s->cause, ", or 1 MiB if it was not published over AMQP.");
        advise(s, of,
               "Compress such messages, or store their content elsewhere and send a reference.");
        return;
    }
    if (of->queue->rejection_code == FAILURE_MESSAGE_DISK) {
        bytes_put_text(&s->cause, failure_text(FAILURE_MESSAGE_DISK));
        advise(s, of, "Enlarge the disks and restart the nodes, or send smaller messages.");
        return;
    }
    if (o != NULL)
        bytes_printf(
            &s->cause,
            "The leader's memory allows messages of %" PRIu32
            " bytes. This one needs a memory limit of %s.",
            o->limit_bytes,
            phrase_size((uint64_t)o->size_bytes * MEMORY_PER_MESSAGE_BYTE / 2 * 5 + (1u << 20) - 1)
                .text);
    else
        bytes_put_text(&s->cause, failure_text(FAILURE_MESSAGE_MEMORY));
    advise(s, of, "Give all nodes that much memory, or send smaller messages.");
}

static void
rejected_for_size(struct problem_text *s, const struct problem_subject *of)
{
    const struct oversized *o = of->oversized;
    if (o != NULL && of->rejection != NULL && o->at_ms < of->rejection->at_ms)
        o = NULL; /* These are the details of an earlier message. */
    bytes_put_text(&s->text, "A message");
    if (o != NULL && o->size_bytes != UINT32_MAX)
        bytes_printf(&s->text, " of %" PRIu32 " bytes", o->size_bytes);
    if (o != NULL)
        bytes_printf(&s->text, " from '%s'", o->sender.text);
    if (o != NULL && o->routing_key_size > 0 && of->readable != NULL) {
        bytes_put_text(&s->text, " with the routing key ");
        phrase_put_quoted(&s->text, slice_of(o->routing_key, o->routing_key_size));
    }
    bytes_put_text(&s->text, " was rejected as too large within the last hour.");
    put_size_cause(s, of, o);
    bytes_put_text(&s->cause, " A publisher without confirms learns that only in a later call.");
}

/* Returns the limit that has most likely caused the rejection, or SETTING_COUNT if no such
 * limit is set. An operator's length limit has the same code as max-messages. */
static enum setting_id
reached_limit(const struct queue *q, const struct queue_sample *f)
{
    if (f->rejection_code == FAILURE_QUEUE_MEMORY)
        return q->settings[SETTING_MAX_MESSAGES_MEMORY] ==
                       setting_info(SETTING_MAX_MESSAGES_MEMORY)->max
                   ? SETTING_COUNT
                   : SETTING_MAX_MESSAGES_MEMORY;
    if (f->rejection_code == FAILURE_QUEUE_FULL &&
        (f->messages_percent >= 100 || !trim_has_length_limit(q)))
        return SETTING_MAX_MESSAGES;
    bool has_bytes = q->settings[SETTING_MAX_LENGTH_BYTES] != SETTING_NO_LIMIT;
    return has_bytes && f->waiting < q->settings[SETTING_MAX_LENGTH] ? SETTING_MAX_LENGTH_BYTES
                                                                     : SETTING_MAX_LENGTH;
}

static void
rejected_for_limit(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue *q = queue_of(of);
    if (q == NULL || is_about_topic(of)) {
        bytes_put_text(&s->text, REJECTED_BECAUSE "a queue that receives them is full.");
        bytes_put_text(&s->cause, "That queue has reached a limit on its messages or its memory, "
                                  "and would otherwise miss them.");
        advise(s, of, "Find it in 'holdfastctl queue list', and empty it or raise its limit.");
        return;
    }
    enum setting_id limit = reached_limit(q, of->queue);
    explain_contents(s, of);
    if (limit == SETTING_COUNT) {
        bytes_put_text(&s->text,
                       REJECTED_BECAUSE "the queue has used the memory that one queue may use.");
        explain_resident(s, of);
        return;
    }
    bytes_printf(&s->text, REJECTED_BECAUSE "the queue has reached %s=%" PRIu64 ".",
                 setting_info(limit)->name, q->settings[limit]);
    advise_raising(s, of, limit);
}

static void
rejected_for_disk(struct problem_text *s, const struct problem_subject *of)
{
    bytes_put_text(&s->text, REJECTED_BECAUSE "disk space is short.");
    if (of->cluster->has_disk_space)
        bytes_put_text(&s->cause, "The queue, the topic or the publisher's access key has used its "
                                  "share, which is 16/17 of the disk space for messages. Smaller "
                                  "users can still publish.");
    else
        bytes_put_text(&s->cause, "Durable messages need free disk space on a majority of the "
                                  "nodes.");
    advise(s, of,
           "Enlarge the disks, or consume or purge the queues that have the most bytes on disk in "
           "'holdfastctl queue list'. Dead letters and paused subscriptions use space too.");
}

static void
rejected_for_memory(struct problem_text *s, const struct problem_subject *of)
{
    bytes_put_text(&s->text, of->queue->rejection_code == FAILURE_MEMORY_SHARE ? REJECTED_BECAUSE
                                 "an access key has used its share of the memory."
                                                                               : REJECTED_BECAUSE
                                 "the leader is short of memory.");
    bytes_put_text(&s->cause, "In-flight messages, messages with durability 0 and deduplication "
                              "ids cannot be paged out to disk.");
    advise(s, of,
           "Consume or purge the queues that have the most resident bytes in 'holdfastctl queue "
           "list', or give the nodes more memory.");
}

static void
rejected_for_quota(struct problem_text *s, const struct problem_subject *of)
{
    enum quota_id id = (enum quota_id)(of->queue->rejection_code - FAILURE_QUOTA_FIRST);
    const struct tenant *t =
        of->rejection == NULL ? NULL : quota_find_tenant(of->state, of->rejection->tenant);
    const char *key = t != NULL && t->key != NULL ? t->id : NULL;
    const char *quota = quota_info(id)->name;
    bytes_printf(&s->text, REJECTED_BECAUSE "%s%s has exceeded %s.",
                 key != NULL ? "the access key " : "a publisher", key != NULL ? key : "", quota);
    bytes_printf(&s->cause, "The quota is now %s.",
                 quota_format(t == NULL ? QUOTA_AUTO : quota_limit(&t->quotas, id)).text);
    bytes_printf(&s->next, "%s, or run 'holdfastctl key set %s %s=N'.",
                 id == QUOTA_STORED_BYTES ? "Consume or purge its messages" : "Publish more slowly",
                 key != NULL ? key : "KEY", quota);
}

static void
rejected(struct problem_text *s, const struct problem_subject *of)
{
    unsigned code = of->queue->rejection_code;
    enum rejection_reason reason = rejection_reason_of(code);
    if (reason == REJECTED_MAX_MESSAGES || reason == REJECTED_QUEUE_MEMORY) {
        rejected_for_limit(s, of);
    } else if (reason == REJECTED_DISK_FULL) {
        rejected_for_disk(s, of);
    } else if (reason == REJECTED_NODE_MEMORY) {
        rejected_for_memory(s, of);
    } else if (failure_is_quota(code)) {
        rejected_for_quota(s, of);
    } else if (failure_is_oversized(code)) {
        rejected_for_size(s, of);
    } else {
        bytes_printf(&s->text, "A publish was rejected with the error %u in the last minute.",
                     code);
        bytes_put_text(&s->cause, failure_text(code));
        advise(s, of,
               "Find the publisher in 'holdfastctl client list'. Unless it retries, the "
               "message is lost.");
    }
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
        phrase_put_quoted(out, blob_slice(latest->text));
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
                     phrase_number(f->share.failed + f->share.acked).text);
    else
        bytes_printf(&s->text, "%s deliveries have failed and nothing was acknowledged for %s.",
                     phrase_number(f->failed).text,
                     phrase_duration(sample_age_ms(f->failing_since_ms, of->now_ms)).text);
    put_latest_failure(&s->text, of);
    bool are_few = f->high_share_ms == 0 && f->failed_messages < FAILURES_OUTAGE;
    if (are_few || (f->high_share_ms != 0 ? f->is_share_of_one_key : f->is_series_of_one_key)) {
        bytes_printf(&s->cause, "The failures concern only %s.",
                     are_few ? phrase_counted(f->failed_messages, "message").text
                             : "one message key");
        if (f->blocked > 0)
            bytes_printf(&s->cause, " The failures block %s with the same key.",
                         phrase_counted(f->blocked, "other message").text);
        /* Without a retry delay, a failed message alternates between the other two states. */
        advise(s, of,
               f->retrying > 0 ? "Look in 'holdfastctl msg search --queue NAME --state retrying'"
                               : "Look in 'holdfastctl msg search --queue NAME --state in_flight', "
                                 "in 'holdfastctl msg search --queue NAME --state waiting'");
        advise(s, of,
               " and in the consumers' logs. To give up on a message, run 'holdfastctl dlq "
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
           "NAME' keeps the messages from using up their attempts or being discarded.");
}

static void
missed(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "The subscription has missed %s from its topic.",
                 phrase_counted(of->queue->missed, "message").text);
    bytes_printf(&s->cause,
                 "The %s deleted from the archive before the subscription caught up, or a limit of "
                 "0 has ended a rewind.",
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
                 phrase_counted(of->queue->missing_queues, "subscription").text);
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
        [DEAD_EXPIRED] = {"It expired. ", "They expired. "},
        [DEAD_MAX_LENGTH] = {"A length limit dropped it. ", "A length limit dropped them. "},
    };
    struct reasons *reasons = reasons_new(of->state, of->readable, SAMPLE_MESSAGES);
    const struct reason_group *g = &reasons->groups[0];
    bool is_dominant = 2 * g->count > reasons->scanned;
    if (is_dominant && g->text_size > 0) {
        bytes_put_text(&s->text, g->count == reasons->total          ? ": "
                                 : reasons->scanned < reasons->total ? ", the newest mostly "
                                                                     : ", mostly ");
        phrase_put_quoted(&s->text, g->count == 1 ? slice_of(g->example, g->example_size)
                                                  : slice_of(g->text, g->text_size));
    }
    if (is_dominant)
        bytes_put_text(&s->cause, causes[g->reason][of->queue->dead != 1]);
    mem_free(reasons);
}

static void
blocked_delays(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "%s due, but blocked.",
                 phrase_counted(of->queue->dead, "delayed message").text);
    bytes_put_text(&s->cause,
                   "A queue of the delayed exchange is full or cannot accept them, or a "
                   "restore, a move or a deleted access key has left them without a route.");
    advise(s, of,
           "'holdfastctl queue show NAME' names the exchange. Make space in its queues, or add the "
           "missing route. Do not delete or unbind a full queue, because that can delete the "
           "messages that wait for it.");
}

/* The dlq commands reach only the dead letters of the queue that they name, even if other queues share
 * its dead-letter queue. */
static void
advise_redrive(struct problem_text *s, const struct problem_subject *of, uint64_t count)
{
    advise(s, of,
           count == 1 ? "See 'holdfastctl dlq list --queue NAME'"
                      : "See 'holdfastctl dlq groups --queue NAME'");
    advise(s, of, " and fix the cause. Then run 'holdfastctl dlq redrive --queue NAME --all'.");
    if (count > 1)
        bytes_put_text(&s->next, " To try a few first, use --count 10 instead of --all.");
}

static void
dead_letters(struct problem_text *s, const struct problem_subject *of)
{
    if (of->queue->dead > 0 && of->name != NULL && name_is_holding(slice_from_text(of->name))) {
        blocked_delays(s, of);
        return;
    }
    if (of->queue->dead == 0 && of->queue->forwarded_ms != 0) {
        bytes_printf(&s->text, "%s from a dead-letter exchange.",
                     phrase_counted(of->queue->waiting, "message").text);
        bytes_put_text(&s->cause,
                       "They have failed in other queues, and wait here for an operator.");
        advise_redrive(s, of, of->queue->waiting);
        return;
    }
    if (of->queue->dead == 0) {
        bool is_one = of->queue->dead_elsewhere == 1;
        bytes_printf(&s->text, "%s dead-lettered within the last hour.",
                     is_one ? "A message was" : "Messages were");
        bytes_printf(&s->cause, "%s moved to the queue named by the dead-letter-queue setting.",
                     is_one ? "It was" : "They were");
        bytes_printf(&s->cause, " That queue now has %s from this one.",
                     phrase_counted(of->queue->dead_elsewhere, "dead letter").text);
        advise_redrive(s, of, of->queue->dead_elsewhere);
        return;
    }
    bytes_put_text(&s->text, phrase_counted(of->queue->dead, "dead letter").text);
    if (of->readable != NULL)
        put_dominant_reason(s, of);
    bytes_put_u8(&s->text, '.');
    bytes_put_text(&s->cause, of->queue->forwards
                                  ? "The dead-letter exchange has no permitted destination for "
                                    "them, or a destination is full."
                              : of->queue->is_stopped_by_dead
                                  ? "Dead letters have used up the queue's space, so it gets no "
                                    "new messages until they are redriven or purged."
                                  : "Dead letters are retained, and do not block other messages "
                                    "until they fill the queue.");
    advise_redrive(s, of, of->queue->dead);
}

static void
explain_blocked_expiry(struct problem_text *s, const struct queue *q)
{
    bytes_put_text(&s->cause,
                   "The oldest message never expires, because it arrived while the queue "
                   "had no time to live. It holds back the expiry of all later ones.");
    bytes_printf(&s->next,
                 "Run 'holdfastctl queue set %s message-ttl-ms=%" PRIu64 "', which %s all overdue "
                 "messages at once. If the queue should have a consumer, start that instead.",
                 q->name, q->settings[SETTING_MESSAGE_TTL_MS],
                 queue_forwards(q) ? "forwards" : "deletes");
}

static void
no_consumer(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bytes_printf(&s->text, "%s waiting with no consumer.",
                 phrase_counted(f->waiting, "message").text);
    if (f->is_expiry_blocked && queue_of(of) != NULL) {
        explain_blocked_expiry(s, queue_of(of));
        return;
    }
    /* A consumer that uses short polls gets no deliveries while all messages are blocked. */
    struct waits waits;
    waits_find(f, queue_of(of), of->now_ms, &waits);
    if (!waits_have(&waits, WAIT_NO_CONSUMER) && explain_waits(s, of, WAIT_KEY_BUSY))
        return;
    bytes_printf(&s->cause,
                 "No consumer is connected, and nothing has been delivered for at least %s.",
                 phrase_duration(sample_age_ms(f->delivered_ms, of->now_ms)).text);
    advise(s, of, "Start a consumer, or check why it cannot log in.");
}

static void
explain_waiting(struct problem_text *s, const struct problem_subject *of)
{
    struct groups groups = {.count = 0};
    if (!explain_waits(s, of, WAIT_CAPACITY)) {
        bytes_put_text(&s->cause, "Consumers are not receiving messages fast enough.");
        advise(s, of, "Add consumers, or raise their capacity.");
    }
    if (of->readable != NULL)
        groups_by_key(of->readable, SAMPLE_MESSAGES, &groups);
    const struct group *g = dominant(&groups);
    if (g == NULL || g->name.size == 0)
        return;
    bytes_put_text(&s->cause, groups.scanned == 1 ? " The oldest message has the key "
                                                  : " Most of the oldest messages have the key ");
    phrase_put_quoted(&s->cause, g->name);
    bytes_put_u8(&s->cause, '.');
}

static void
growing(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue_sample *f = of->queue;
    bytes_printf(&s->text, "%s waiting, up by %s in the last %s.",
                 phrase_counted(f->waiting, "message").text,
                 phrase_number(f->waiting - f->earlier_waiting).text,
                 phrase_duration(sample_age_ms(f->earlier_ms, of->now_ms)).text);
    explain_waiting(s, of);
}

static void
backlog(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "%s waiting, the oldest for %s.",
                 phrase_counted(of->queue->waiting, "message").text,
                 phrase_duration(of->queue->oldest_age_ms).text);
    explain_waiting(s, of);
}

static void
unresponsive(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "%s of %s stopped sending heartbeats.",
                 phrase_number(of->queue->consumers_unresponsive).text,
                 phrase_counted(of->queue->consumers, "consumer").text);
    bytes_put_text(&s->cause, "An unresponsive consumer is frozen, blocked or cut off. It gets no "
                              "new messages until it answers.");
    advise(s, of,
           "Find it with 'holdfastctl consumer list --queue NAME'. To requeue its messages now, "
           "run 'holdfastctl consumer end NUMBER --queue NAME'.");
}

static const char *
cutoff_advice(enum cutoff reason)
{
    static const char *const advice[CUTOFF_COUNT] = {
        [CUTOFF_UNREACHABLE] = "Check the network, and any firewall that drops idle connections.",
        [CUTOFF_HEARTBEAT] = "Run long jobs outside the connection's thread, or give the worker a "
                             "heartbeat timeout above its longest job.",
        [CUTOFF_ACK_TIMEOUT] = "Lower the prefetch, or allow more time with 'holdfastctl queue set "
                               "NAME ack-timeout-secs=SECONDS'.",
        [CUTOFF_SLOW_READER] = "Lower the prefetch, or make the worker read while it works.",
        [CUTOFF_MEMORY] = "Lower the prefetch, or give the nodes more memory.",
    };
    return advice[reason] != NULL ? advice[reason] : "Read the error in the worker's log.";
}

static void
endpoint_down(struct problem_text *s, const struct problem_subject *of)
{
    const struct outage *o = of->readable != NULL ? outage_if_long(of->readable, of->now_ms) : NULL;
    bytes_put_text(&s->text, "The HTTP endpoint has accepted no job for over 5 minutes.");
    if (o != NULL) {
        bytes_put_text(&s->text, " The last reason was ");
        phrase_put_quoted(&s->text, blob_slice(o->reason));
        bytes_put_u8(&s->text, '.');
    }
    bytes_put_text(&s->cause,
                   "It is down or asks for a pause. The jobs wait, and use no attempts.");
    advise(s, of,
           "Start the endpoint, or correct --to of 'holdfastctl forward', whose log has the cause. "
           "Delivery then continues by itself.");
}

static void
cut_off(struct problem_text *s, const struct problem_subject *of)
{
    const struct cutoffs *c = &of->cutoffs;
    if (c->rounds == 0) { /* The series has ended since the last scan. */
        bytes_put_text(&s->text, "Consumers were cut off repeatedly until an hour ago.");
        return;
    }
    bytes_printf(&s->text, "Consumers were cut off %s in a row, most recently %s ago.",
                 phrase_counted(c->rounds, "time").text,
                 phrase_duration(sample_age_ms(c->last_ms, of->now_ms)).text);
    bytes_printf(&s->cause,
                 "%s Unacknowledged jobs then run again. The log event client.%s has the address.",
                 cutoff_text(c->reason), c->reason == CUTOFF_REFUSED ? "rejected" : "cut_off");
    advise(s, of, cutoff_advice(c->reason));
}

static void
stuck_consumer(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "Consumer %" PRIu64, of->queue->slowest_session);
    if (of->slowest != NULL)
        consumer_put_label(&s->text, session_identity(of->slowest));
    bytes_printf(&s->text, " has had a message in flight for %s.",
                 phrase_duration(of->queue->slowest_age_ms).text);
    bytes_put_text(&s->cause, "The consumer has neither acknowledged nor returned the message.");
    bytes_printf(
        &s->next,
        "If the consumer is stuck, requeue its messages with 'holdfastctl consumer end %" PRIu64,
        of->queue->slowest_session);
    advise(s, of, " --queue NAME'. The setting ack-timeout-secs does that automatically.");
}

static void
behind(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "%s behind its topic.", phrase_counted(of->queue->lag, "message").text);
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
                     phrase_counted(f->waiting + f->lag, "message").text);
        bytes_put_text(&s->cause, "The queue still accepts messages until it is full. "
                                  "The audit log shows who paused it.");
        advise(s, of, "Run 'holdfastctl queue resume NAME' when the consumers are ready.");
        return;
    }
    bytes_printf(&s->text, "Paused, %s behind its topic.", phrase_counted(f->lag, "message").text);
    bytes_put_text(&s->cause, "The subscription was paused manually. The audit log shows by whom.");
    advise(s, of,
           "Run 'holdfastctl subscription resume NAME' before its messages expire "
           "from the archive, or delete the subscription. If the queue has several "
           "topics, "
           "add --topic.");
}

static void
schedule_failing(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue *q = queue_of(of);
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
           "See 'holdfastctl schedule list NAME'. The schedule continues when the cause is fixed.");
    if (x != NULL)
        bytes_printf(
            &s->next,
            " 'holdfastctl schedule resume %.*s --%s %s' takes it over from a revoked key.",
            (int)x->fields.name.size, (const char *)x->fields.name.data,
            is_about_topic(of) ? "topic" : "queue", name_plain_text(of->name));
}

static const struct {
    const char *text;
    enum setting_id setting;
    bool is_duration;
} DROP_TEXTS[DROP_DEAD_ROUTE] = {
    [DROP_MESSAGE_TTL] = {"waited for longer than message-ttl-ms", SETTING_MESSAGE_TTL_MS, true},
    [DROP_RETENTION] = {"were older than retention-secs", SETTING_RETENTION_SECS, true},
    [DROP_DLQ_RETENTION] = {"were dead letters for longer than dlq-retention-secs",
                            SETTING_DLQ_RETENTION_SECS, true},
    [DROP_MAX_LENGTH] = {"exceeded max-length or max-length-bytes", SETTING_MAX_LENGTH, false},
    [DROP_MAX_DELIVERIES] = {"reached max-deliveries", SETTING_MAX_DELIVERIES, false},
};

static void
put_drop_rule(struct bytes *out, const struct queue *q, enum drop_rule rule)
{
    const enum setting_id id = DROP_TEXTS[rule].setting;
    bytes_put_text(out, DROP_TEXTS[rule].text);
    if (DROP_TEXTS[rule].is_duration && setting_is_unlimited(id, q->settings[id]))
        bytes_put_text(out, " (now " SETTING_UNLIMITED ")");
    else if (DROP_TEXTS[rule].is_duration)
        bytes_printf(out, " (now %" PRIu64 ")", q->settings[id]);
}

static void
put_drop_rules(struct bytes *out, const struct queue *q, unsigned rules)
{
    const size_t size = out->size;
    for (enum drop_rule rule = 0; rule < DROP_DEAD_ROUTE; rule++) {
        /* The retention of NAME.dlq is a setting of its subscription. */
        bool is_of_owner = rule == DROP_RETENTION && queue_of_dlq(q->state, q) != NULL;
        if (!(rules >> rule & 1))
            continue;
        bytes_put_text(out, out->size > size ? ", or " : "They ");
        put_drop_rule(out, q, is_of_owner ? DROP_DLQ_RETENTION : rule);
    }
    if (out->size == size)
        bytes_put_text(out, "They reached their own expiration");
    bytes_put_text(out, rules >> DROP_DEAD_ROUTE & 1
                            ? ", and the dead-letter route was a cycle or led to no queue."
                            : ".");
}

static void
blame_policy(struct problem_text *s, const struct queue *q, struct slice name)
{
    const struct slice host = virtual_host_of(q->name);
    const struct stored_policy *policy = policy_find(q->state, POLICY_OF_USER, host, name);
    if (policy == NULL)
        policy = policy_find(q->state, POLICY_OF_OPERATOR, host, name);
    bool is_operator = policy != NULL && policy->fields.kind == POLICY_OF_OPERATOR;
    bytes_printf(&s->cause, " The rule came from the %spolicy '", is_operator ? "operator " : "");
    printable_put_inline(&s->cause, name);
    bytes_put_text(&s->cause, policy != NULL ? "'." : "', which no longer exists.");
    if (policy == NULL) {
        bytes_printf(&s->next, "Check the settings in 'holdfastctl queue show %s'", q->name);
        return;
    }
    /* The command replaces the whole policy, which would otherwise reach further queues. */
    bytes_put_text(&s->next, "Correct the policy with 'holdfastctl policy set POLICY PATTERN JSON");
    if (policy->fields.apply_to != APPLY_TO_ALL)
        bytes_printf(&s->next, " --apply-to %s", policy_scope_name(policy->fields.apply_to));
    if (policy->fields.priority != 0)
        bytes_printf(&s->next, " --priority %" PRId32, policy->fields.priority);
    if (host.size > 0)
        bytes_printf(&s->next, " --vhost %.*s", (int)host.size, (const char *)host.data);
    bytes_put_text(&s->next, is_operator ? " --operator'" : "'");
}

/* Names the command that changes the first of the rules, unless the fault is in the route. */
static void
blame_setting(struct problem_text *s, const struct queue *q, unsigned rules)
{
    enum drop_rule rule = (enum drop_rule)__builtin_ctz(rules);
    bytes_put_text(&s->next, "Correct the setting");
    if (rules >> DROP_DEAD_ROUTE & 1)
        return;
    enum setting_id id = DROP_TEXTS[rule].setting;
    const struct queue *owner = queue_of_dlq(q->state, q);
    if (owner != NULL && rule == DROP_RETENTION) {
        q = owner;
        id = SETTING_DLQ_RETENTION_SECS;
    }
    if (id == SETTING_MAX_LENGTH && q->settings[id] == SETTING_NO_LIMIT)
        id = SETTING_MAX_LENGTH_BYTES;
    bytes_printf(&s->next, " with 'holdfastctl queue set %s %s=N'", q->name,
                 setting_info(id)->name);
}

/* Returns true if the bin has received messages of the current series of q's drops. A bin of an earlier
 * series had closed when this one began. */
static bool
is_bin_of_drops(const struct queue *bin, const struct queue *q)
{
    const enum trash_cause cause = bin->bin->cause;
    return bin->bin->source == q->number && cause != TRASH_REJECTED && cause < TRASH_PURGED &&
           bin->created_ms + BIN_RULE_PERIOD_MS > q->drops.first_ms;
}

/* Names the restores that return only messages which the problem has counted. The problem does not
 * count a message that has reached its own expiration, although it shares a bin with the others. */
static void
advise_restore(struct problem_text *s, const struct problem_subject *of, const struct queue *q)
{
    uint64_t entered = 0;
    uint64_t named = 0;
    BIN_FOREACH (bin, q->state) {
        if (is_bin_of_drops(bin, q))
            entered += bin->ledger.entered;
    }
    const bool has_uncounted = entered > q->drops.count;
    const bool may_expire = trim_may_expire(q, NULL);
    bool has_others = false;
    BIN_FOREACH (bin, q->state) {
        if (!is_bin_of_drops(bin, q) || bin->counts.messages == 0)
            continue;
        if (named == ADVISED_BINS || (has_uncounted && bin->bin->cause == TRASH_EXPIRED)) {
            has_others = true;
            continue;
        }
        bytes_printf(&s->next, "%s'holdfastctl trash restore --bin %s%s' restores %s",
                     named++ == 0 ? "Then " : ", and ", bin->name, may_expire ? " --yes" : "",
                     phrase_counted(bin->counts.messages, "message").text);
    }
    if (named > 0)
        bytes_put_text(&s->next, may_expire ? ", which can expire again. " : ". ");
    if (has_others)
        advise(s, of,
               named > 0 ? "'holdfastctl trash list NAME' shows the bins with the rest. "
                         : "'holdfastctl trash list NAME' shows their bins, which also have "
                           "messages that reached their own expiration. ");
}

static void
dropped(struct problem_text *s, const struct problem_subject *of)
{
    const struct queue *q = queue_of(of);
    const struct drops drops = q != NULL ? drops_current(q, of->now_ms) : (struct drops){0};
    if (drops.count == 0) { /* The series has ended since the last scan. */
        bytes_put_text(&s->text, "The queue deleted unfinished messages until a day ago.");
        return;
    }
    const struct slice policy = policies_name_dropping(q, drops);
    bytes_printf(&s->text, "The queue deleted %s that nobody had finished, most recently %s ago.",
                 phrase_counted(drops.count, "message").text,
                 phrase_duration(sample_age_ms(drops.last_ms, of->now_ms)).text);
    if (q->purpose == PURPOSE_HOLDING && trash_accepts(q, TRASH_EXPIRED))
        advise(s, of, "'holdfastctl trash list' shows the messages that can be restored. ");
    if (q->purpose == PURPOSE_HOLDING && drops.rules == 1u << DROP_DEAD_ROUTE) {
        bytes_put_text(&s->cause, "When they became due, their delayed exchange did not exist, or "
                                  "had no binding for them.");
        advise(s, of,
               "Keep the exchange, its queues and their bindings while messages wait, and declare "
               "them without auto-delete. If the loss is intended, run 'holdfastctl queue set NAME "
               "expect-drops=yes'.");
        return;
    }
    put_drop_rules(&s->cause, q, drops.rules);
    if (policy.size > 0)
        blame_policy(s, q, policy);
    else
        blame_setting(s, q, drops.rules);
    bytes_put_text(&s->next, ", or let consumers keep up. ");
    if (q->purpose != PURPOSE_HOLDING && q->drops.last_ms + DROPS_SERIES_MS > of->now_ms)
        advise_restore(s, of, q);
    advise(s, of,
           "'holdfastctl msg outcomes NAME' lists recent deletions. If the queue drops messages by "
           "design, run 'holdfastctl queue set NAME expect-drops=yes'.");
}

static void
task_failed(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "The last task failed after moving %s.",
                 phrase_counted(of->queue->task_moved, "message").text);
    bytes_put_text(&s->cause, failure_text(of->queue->task_failure));
    advise(s, of,
           "Fix the cause and start the task again. Messages that were already "
           "moved are not moved back.");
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
problem_text_queue(struct problem_text *s, enum problem_kind kind, const struct problem_subject *of)
{
    static void (*const writers[PROBLEM_KIND_COUNT])(struct problem_text *,
                                                     const struct problem_subject *) = {
        [PROBLEM_UNREADABLE] = unreadable,
        [PROBLEM_SCHEDULE] = schedule_failing,
        [PROBLEM_MOVE_STALLED] = move_stalled,
        [PROBLEM_IMPORT_STALLED] = import_stalled,
        [PROBLEM_FAILING] = failing,
        [PROBLEM_ENDPOINT_DOWN] = endpoint_down,
        [PROBLEM_CUT_OFF] = cut_off,
        [PROBLEM_NEARLY_FULL] = nearly_full,
        [PROBLEM_MISSED] = missed,
        [PROBLEM_DROPPED] = dropped,
        [PROBLEM_QUEUE_MISSING] = queue_missing,
        [PROBLEM_DEAD_LETTERS] = dead_letters,
        [PROBLEM_REJECTED] = rejected,
        [PROBLEM_CONSUMER_LIMIT] = consumer_limit,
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
    writers[kind](s, of);
}
