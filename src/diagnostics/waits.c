/* Examines the queue, its first ready messages, its key segments and its consumers in turn. */
#include "diagnostics/waits.h"

#include "base/text/calendar.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/delivery/throttle.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "diagnostics/phrase.h"
#include "diagnostics/problems.h"
#include "queue/backlog/backlog.h"
#include "queue/message/keys.h"

#include <inttypes.h>
#include <string.h>

#define SAMPLE_ITEMS 1000 /* The messages, segments and consumers that are examined. */

static_assert(WAIT_CAUSE_COUNT <= 32, "waits.causes needs more bits");

/* --- Finding --- */

static void
add_if(struct waits *w, enum wait_cause cause, bool applies)
{
    w->causes |= (uint32_t)applies << cause;
}

/* Adds a cause, and keeps its first example. */
static void
add(struct waits *w, enum wait_cause cause, const struct message *example)
{
    add_if(w, cause, true);
    if (w->examples[cause] == NULL)
        w->examples[cause] = example;
}

/* Returns the resident message of an ordered key that is first and precedes `order`, or NULL. */
static const struct message *
head_before(const struct queue *q, struct slice key, uint64_t order)
{
    const struct tree *members = keys_keep_order(q) ? keys_members(q, key, 0) : NULL;
    const struct message *head = members == NULL ? NULL : keys_member_message(tree_first(members));
    return head != NULL && head->order < order ? head : NULL;
}

/* Adds the cause for which a key holds back its message with this order number. Returns false if it
 * does not. */
static bool
examine_key(struct waits *w, struct slice key, uint64_t order)
{
    const struct queue *q = w->queue;
    if (key.size == 0 || !keys_are_active(q) || !keys_is_blocked(q, key, order, w->now_ms))
        return false;
    const struct message *head = head_before(q, key, order);
    bool is_waiting = head != NULL && head->state == MESSAGE_WAITING;
    const struct withdrawn_job *job = keys_are_limited(q) ? withdrawn_find_key(q, key) : NULL;
    if (is_waiting && head->ready_ms > w->now_ms) {
        add(w, message_own_deliveries(head) > 0 ? WAIT_KEY_RETRYING : WAIT_KEY_DELAYED, head);
    } else if (is_waiting && head->awaits_withdrawn) {
        add(w, WAIT_WITHDRAWN, head);
    } else if (backlog_delay_before(q, key, order) != NULL) {
        add(w, WAIT_KEY_DELAYED, NULL);
    } else if (keys_is_throttled(q, key)) {
        add(w, WAIT_KEY_RATE, NULL);
    } else if (job != NULL) {
        add(w, WAIT_KEY_WITHDRAWN, NULL);
        w->key_job = job;
    } else {
        add(w, WAIT_KEY_BUSY, NULL);
    }
    return true;
}

/* Returns true if a ready message may need nothing but a consumer. */
static bool
examine_messages(struct waits *w)
{
    const struct queue *q = w->queue;
    bool is_startable = waiting_ready(q, w->now_ms) != NULL;
    const struct message *m = NULL;
    for (unsigned i = 0; i < SAMPLE_ITEMS && (m = waiting_due(q, m, w->now_ms)) != NULL; i++) {
        *q->work_steps += WORK_VISIT_STEPS;
        if (m->awaits_withdrawn)
            add(w, WAIT_WITHDRAWN, m);
        else
            (void)examine_key(w, message_key(m), m->order);
    }
    unsigned visits = 0;
    SEGMENT_FOREACH (g, q) {
        if (visits++ == SAMPLE_ITEMS)
            break;
        if (g->stream.kind != BACKLOG_DEAD && g->front.ready_ms <= w->now_ms)
            is_startable |= !examine_key(w, backlog_stream_key(&g->stream), g->front.order);
    }
    return is_startable;
}

/* Adds the causes for which no consumer takes a message that could start. */
static void
examine_consumers(struct waits *w, const struct leader_queue *lq)
{
    add_if(w, WAIT_SELECTOR, selective_is_starved(lq));
    if (leader_queue_accepts_any(lq))
        return;
    const struct tree_node *n = tree_first(&w->queue->session_order);
    for (unsigned i = 0; n != NULL && i < SAMPLE_ITEMS; i++, n = tree_next(n)) {
        const struct consumer *consumer =
            consumer_of(CONTAINER_OF(n, struct session, in_session_order));
        enum restriction restriction = consumer->restriction;
        if (consumer->client == NULL || consumer_is_passive(consumer))
            continue;
        add_if(w, WAIT_STANDBY, consumer->is_inactive);
        add_if(w, WAIT_MEMORY,
               restriction == RESTRICTION_MEMORY || restriction == RESTRICTION_UNSENT);
        add_if(w, WAIT_STALLED, consumer->stalls > 0);
        add_if(w, WAIT_ISOLATION,
               restriction == RESTRICTION_DRAINING || restriction == RESTRICTION_SOLO);
        add_if(w, WAIT_CAPACITY,
               !consumer->is_inactive && restriction == RESTRICTION_NONE && consumer->stalls == 0 &&
                   !consumer->client->is_unresponsive && !consumer_is_ready(consumer));
    }
}

void
waits_find(const struct queue_sample *f,
           const struct queue *q,
           uint64_t now_ms,
           struct waits *ret_waits)
{
    struct waits *w = ret_waits;
    const struct broker *b = q == NULL ? NULL : q->state->leader;
    const struct leader_queue *lq = b == NULL ? NULL : leader_queue_read(q);
    *w = (struct waits){.sample = f, .queue = q, .now_ms = now_ms};
    add_if(w, WAIT_PAUSED, f->is_delivery_paused);
    add_if(w, WAIT_MOVING, q != NULL && (q->fence.phase != FENCE_NONE || queue_is_frozen(q)));
    add_if(w, WAIT_HELD, lq != NULL && throttle_held_until_ms(b, lq) != 0);
    if (f->waiting == 0)
        return;
    add_if(w, WAIT_UNREADABLE, f->unreadable_segments > 0);
    add_if(w, WAIT_UNRESPONSIVE, f->consumers > 0 && f->consumers_unresponsive == f->consumers);
    add_if(w, WAIT_LOOK_AHEAD, f->is_look_ahead_full);
    add_if(w, WAIT_MEMORY, f->is_held);
    if (lq == NULL)
        return;
    if (!throttle_allows(lq) && !waits_have(w, WAIT_HELD))
        add(w, q->settings[SETTING_DELIVERY_RATE] != 0 ? WAIT_RATE : WAIT_KEY_RATE, NULL);
    bool is_polled = leader_queue_is_polled(b, lq);
    add_if(w, WAIT_NO_CONSUMER, f->consumers == 0 && !is_polled && q->counts.leased == 0);
    if (!examine_messages(w) || !queue_delivers(q) || !throttle_allows(lq))
        return;
    examine_consumers(w, lq);
    /* A consumer of SQS or SMQ shows its capacity only by polling. */
    add_if(w, WAIT_CAPACITY, f->consumers + f->polls == 0 && !waits_have(w, WAIT_NO_CONSUMER));
}

/* --- Texts --- */

const char *
wait_cause_name(enum wait_cause cause)
{
#define X(constant, name) name,
    static const char *const names[] = {WAIT_CAUSES(X)};
#undef X
    return names[cause];
}

/* A way out has NAME for the queue, and ID for the example of its cause. */
static const struct {
    const char *text;
    const char *next;
} TEXTS[WAIT_CAUSE_COUNT] = {
    [WAIT_PAUSED] = {"Delivery is paused.", "Run 'holdfastctl queue resume NAME'."},
    [WAIT_MOVING] = {"The queue is moving between clusters, or is being imported.",
                     "Let that finish. 'holdfastctl problems' reports it if it stalls."},
    [WAIT_HELD] = {"A snooze holds the queue.",
                   "To end the hold, run 'holdfastctl queue resume NAME'."},
    [WAIT_UNREADABLE] = {"Messages wait behind a backlog segment that cannot be read.",
                         "See 'holdfastctl backlog status'."},
    [WAIT_UNRESPONSIVE] = {"No connected consumer sends heartbeats.", "Restart the consumers."},
    [WAIT_RATE] = {"The queue has reached its delivery-rate.",
                   "To deliver faster, run 'holdfastctl queue set NAME delivery-rate=N/s'."},
    [WAIT_WITHDRAWN] = {"A job waits until a consumer lets go of the replaced or cancelled job "
                        "with the same id.",
                        "To start it although that one may still be running, run "
                        "'holdfastctl msg promote ID --queue NAME'."},
    [WAIT_KEY_WITHDRAWN] = {"Messages wait until a consumer lets go of a replaced or cancelled job "
                            "with the same key.",
                            NULL},
    [WAIT_KEY_DELAYED] = {"Messages wait for a delayed message that is ahead of them in their "
                          "ordered key.",
                          "To deliver it now, run 'holdfastctl msg promote ID --queue NAME'. "
                          "Publish delayed messages with keys of their own."},
    [WAIT_KEY_RETRYING] = {"Messages wait for a retrying message with the same key.",
                           "Fix the consumer and run 'holdfastctl msg promote ID --queue NAME', "
                           "or give up with 'holdfastctl dlq move ID --queue NAME'."},
    [WAIT_KEY_RATE] = {"Message keys have reached their key-delivery-rate.",
                       "To deliver faster, run 'holdfastctl queue set NAME "
                       "key-delivery-rate=N/s'."},
    [WAIT_LOOK_AHEAD] = {"The leader has no memory to read past the messages that cannot start.",
                         "Consume or delete those messages, or give the nodes more memory."},
    [WAIT_SELECTOR] = {"The messages match no selector of an idle consumer, or belong to the "
                       "message groups of other consumers.",
                       "See 'holdfastctl consumer list --queue NAME', and start a consumer that "
                       "accepts them."},
    [WAIT_MEMORY] = {"Further messages in flight would take the memory that publishers need.",
                     "Lower the consumers' prefetch counts, or give the nodes more memory."},
    [WAIT_STALLED] = {"A consumer has exceeded ack-timeout-secs, and gets at most one message at "
                      "a time until it responds.",
                      "Restart it, or run 'holdfastctl queue set NAME ack-timeout-secs=SECONDS'."},
    [WAIT_ISOLATION] = {"A consumer gets a message alone, because earlier consumers were lost "
                        "with it.",
                        "Wait for its result, or add consumers."},
    [WAIT_KEY_BUSY] = {"The key-mode makes messages wait for others with the same key that are in "
                       "flight.",
                       "Spread the messages over more keys, or process each message faster."},
    [WAIT_STANDBY] = {"Only one consumer is active, and the others are on standby.",
                      "If it hangs, find it with 'holdfastctl consumer list --queue NAME' and "
                      "restart it."},
    [WAIT_NO_CONSUMER] = {"No consumer is connected.",
                          "Start a consumer, or check why it cannot log in."},
    [WAIT_CAPACITY] = {NULL, "Add consumers, or raise their capacity."},
};

/* Appends a way out, and fills in the queue's name and, unless m is NULL, the id of m. */
static void
advise(struct bytes *next, const char *advice, const char *name, const struct message *m)
{
    while (*advice != '\0') {
        if (name != NULL && strncmp(advice, "NAME", strlen("NAME")) == 0) {
            bytes_put_text(next, name);
            advice += strlen("NAME");
        } else if (m != NULL && strncmp(advice, "ID", strlen("ID")) == 0) {
            uuid_format(&m->id, (char *)bytes_extend(next, UUID_TEXT_SIZE));
            advice += strlen("ID");
        } else {
            bytes_put_u8(next, (uint8_t)*advice++);
        }
    }
}

static void
describe_capacity(const struct queue_sample *f, struct bytes *text)
{
    if (f->consumers == 0 || f->consumers_ready > 0)
        bytes_put_text(text, "Consumers are not receiving messages fast enough.");
    else if (f->consumers == 1)
        bytes_put_text(text, "The only consumer is at full capacity.");
    else
        bytes_printf(text, "All %s consumers are at full capacity.",
                     phrase_number(f->consumers).text);
}

static void
advise_for_key_job(const struct waits *w, const char *name, bool may_read, struct bytes *next)
{
    const struct withdrawn_fields *job = &w->key_job->fields;
    char id[UUID_TEXT_SIZE + 1] = "ID";
    if (may_read)
        uuid_format(&job->id, id);
    if (job->session == 0)
        bytes_printf(next,
                     "Its lease ends in %s. To stop waiting although it may still be running, run "
                     "'holdfastctl msg promote %s --queue %s'.",
                     phrase_duration(excess_u64(job->until_ms, w->now_ms)).text, id, name);
    else
        bytes_printf(
            next, "If that consumer hangs, run 'holdfastctl consumer end %" PRIu64 " --queue %s'.",
            job->session, name);
}

void
waits_describe(const struct waits *w,
               enum wait_cause cause,
               const char *name,
               bool may_read,
               struct bytes *text,
               struct bytes *next)
{
    const struct message *m = may_read ? w->examples[cause] : NULL;
    if (cause == WAIT_CAPACITY)
        describe_capacity(w->sample, text);
    else
        bytes_put_text(text, TEXTS[cause].text);
    if (cause == WAIT_KEY_DELAYED && m != NULL)
        bytes_printf(text, " It is due in %s.", phrase_duration(m->ready_ms - w->now_ms).text);
    if (m == NULL && (cause == WAIT_KEY_DELAYED || cause == WAIT_KEY_RETRYING))
        bytes_printf(next, "Find it with 'holdfastctl msg search --queue %s --state %s'. ", name,
                     cause == WAIT_KEY_DELAYED ? "delayed" : "retrying");
    if (cause == WAIT_KEY_WITHDRAWN)
        advise_for_key_job(w, name, may_read, next);
    else if (cause == WAIT_CAPACITY && w->sample->slowest_age_ms >= PROBLEM_STUCK_MS)
        advise(next,
               "Look for stuck consumers with 'holdfastctl consumer list --queue NAME' before you "
               "add more.",
               name, NULL);
    else
        advise(next, TEXTS[cause].next, name, m);
}

/* --- The predecessor of one job --- */

void
waits_put_predecessor(struct json_writer *w, const struct queue *q, const struct withdrawn_job *job)
{
    char id[UUID_TEXT_SIZE + 1] = "";
    uint64_t deadline_ms = withdrawn_jobs_deadline_ms(q, job);
    uuid_format(&job->fields.id, id);
    json_object_begin(w, "waits_for");
    json_put_string(w, "id", id);
    if (job->fields.session != 0)
        json_put_u64(w, "session", job->fields.session);
    if (deadline_ms != UINT64_MAX)
        json_put_u64(w, "until_ms", deadline_ms);
    json_object_end(w);
}

void
waits_print_predecessor(struct bytes *out, const struct queue *q, const struct withdrawn_job *job)
{
    char id[UUID_TEXT_SIZE + 1] = "";
    uint64_t deadline_ms = withdrawn_jobs_deadline_ms(q, job);
    uuid_format(&job->fields.id, id);
    bytes_printf(out, "message %s, which was withdrawn but may still be running at ", id);
    if (job->fields.session != 0)
        bytes_printf(out, "consumer %" PRIu64, job->fields.session);
    else
        bytes_put_text(out, "a consumer of SQS or SMQ");
    if (deadline_ms == UINT64_MAX)
        return;
    bytes_put_text(out, ", at most until ");
    calendar_put(out, deadline_ms);
}
