/* Checks the queue "deep" (backlog.h). All its messages have durability 2.
 *
 *   fields-intact  A message is delivered with the body and the fields that were sent.
 *   stays-deleted  A message does not return after SQS would have confirmed its delete.
 *   cancelled      A job is not delivered after its cancellation or replacement was confirmed.
 *   no-overlap     A job does not start while a consumer runs a withdrawn job with its id or ordered key.
 *   job-outcome    A publish reports the state of the message that had its job id.
 *   purged         A purge leaves no message that was confirmed before the request.
 *   no-circle      While a consumer is idle, no message is paged out to shared segments
 *                  twice.
 *   dead-limit     The dead-letter queue never exceeds its max-messages.
 *   dead-space     With exhaust-on=delivery, a full dead-letter queue hides no message.
 *   drained        No message waits at the end.
 *   no-loss        A message exists until it can expire or a client tries to remove it.
 *
 * checker_order.c checks the order of deliveries, and checker_tasks.c checks the tasks. */
#include "broker/core/internal.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/message_history.h"
#include "rpc/error.h"
#include "tests/sim/client/client.h"
#include "tests/sim/segments.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static uint32_t
mix(uint32_t number)
{
    return number * 2654435761u >> 12;
}

/* Returns the message key, which is "a" for half of the messages and otherwise one of six
 * other letters. */
static uint8_t
key_of(uint32_t number)
{
    return (uint8_t)(mix(number) % 2 == 1 ? 'a' : 'b' + mix(number) / 1000 % 6);
}

struct slice
deep_job_id(uint32_t job, uint8_t buffer[JOB_STORED_BYTES])
{
    char text[16];
    (void)snprintf(text, sizeof text, "b%u", job);
    return job_id_store(slice_from_text(job == 0 ? "" : text), buffer);
}

/* The body starts with the number. A tenth of the messages has no key. */
struct blob *
deep_body(uint32_t number, uint32_t job, struct message_fields *fields)
{
    fields->body_size = (uint32_t)sizeof number + mix(number) / 10 % 100;
    fields->key_size = mix(number) % 10 != 0;
    uint8_t stored[JOB_STORED_BYTES];
    fields->job_size = (uint8_t)deep_job_id(job, stored).size;
    struct blob *body = blob_new(message_fields_blob_bytes(fields));
    memset(body->data, key_of(number), body->size);
    memcpy(body->data + body->size - fields->job_size, stored, fields->job_size);
    put_u32(body->data, number);
    return body;
}

static uint32_t
number_of(const struct sim *s, const struct deep_message *m)
{
    return (uint32_t)(m - s->deep->messages);
}

struct deep_message *
deep_by_id(struct sim *s, const struct uuid *id)
{
    for (uint32_t number = s->deep->count; number > 0; number--)
        if (uuid_compare(&s->deep->messages[number].id, id) == 0)
            return &s->deep->messages[number];
    sim_violation(s, "no-phantom: a client has the handle of an unknown message");
}

static void
bind_id(struct sim *s, struct deep_message *m, const struct uuid *id)
{
    if (!uuid_is_zero(&m->id) && uuid_compare(&m->id, id) != 0)
        sim_violation(s, "sent-once: b%u has two ids", number_of(s, m));
    m->id = *id;
}

/* Checks the id, body and fields of a message, and returns the checker's record of it. */
static struct deep_message *
check_message(struct sim *s,
              const struct uuid *id,
              const struct blob *body,
              const struct message_fields *fields)
{
    uint32_t number = body->size < sizeof number ? 0 : get_u32(body->data);
    if (number == 0 || number > s->deep->count)
        sim_violation(s, "no-phantom: the backlog has a message that was never sent");
    struct deep_message *m = &s->deep->messages[number];
    struct blob *sent = deep_body(number, m->job, &m->fields);
    if (!slice_equal(blob_slice(sent), blob_slice(body)) ||
        fields->key_size != m->fields.key_size || fields->priority != m->fields.priority ||
        fields->delay_secs != m->fields.delay_secs || fields->ttl_ms != m->fields.ttl_ms)
        sim_violation(s, "fields-intact: b%u has changed", number);
    blob_put(sent);
    bind_id(s, m, id);
    return m;
}

static void
reported_message(struct sim *s, const struct sim_client *c, const struct api_message *got)
{
    struct deep_message *m = check_message(s, &got->handle.id, got->body, &got->fields);
    sim_log_client(s, "c%u has b%u, delivery %u", c->id, number_of(s, m), got->deliveries);
    if (m->is_cancelled && m->gone_us < c->deep.asked_us)
        sim_violation(s, "cancelled: b%u was cancelled and is delivered", number_of(s, m));
    if (m->gone_us != 0 && m->gone_us < c->deep.asked_us)
        sim_violation(s, "stays-deleted: b%u was deleted and is delivered again", number_of(s, m));
    /* With awaits_dead_space, order_check_limit() in checker_order.c checks each lease instead. */
    if (got->deliveries > DEEP_DELIVERIES && !s->deep->awaits_dead_space)
        sim_violation(s, "max-deliveries: b%u has delivery %u", number_of(s, m), got->deliveries);
    s->counts.drained++;
}

/* SQS also confirms the delete of a message that does not exist. In MODE_CHAOS a crash can
 * undo the removal of an expired message, which is not synced. */
static void
reported_delete(struct sim *s, struct deep_message *m, unsigned code)
{
    bool may_return =
        s->options.mode != MODE_KILLS &&
        (m->fields.ttl_ms != 0 || s->deep->retention_secs != 0 || s->deep->ttl_ms != 0);
    sim_log_client(s, "delete of b%u: %u", number_of(s, m), code);
    if (m->gone_us == 0 && (code == 0 || (code == FAILURE_GONE && !may_return)))
        m->gone_us = s->now_us;
}

/* A message that was a dead letter during the purge may have been redriven since. */
static void
reported_purge(struct sim *s, const struct sim_conn *conn)
{
    const struct queue *q = state_queue_by_name(replica_state(s->nodes[conn->leader].replica),
                                                slice_from_text(DEEP_QUEUE));
    struct message_walk walk = walk_begin(q, WALK_LIVE);
    for (const struct message *left; (left = walk_next(&walk)) != NULL;) {
        struct deep_message *m = check_message(s, &left->id, left->body, &left->fields);
        if (m->confirmed_us != 0 && m->confirmed_us < s->clients[conn->client].deep.asked_us &&
            !msg_history_may_be_redriven(left))
            sim_violation(s, "purged: b%u is left after a purge", number_of(s, m));
    }
}

/* Returns true if a consumer runs this withdrawn job. A deposed leader cannot know that. */
static bool
is_running(const struct deep_message *job, const struct state *leader)
{
    return ((const struct broker *)leader->leader)->clock.time_ms < job->withdrawn_until_ms &&
           job->running_until_ms == job->withdrawn_until_ms &&
           leader->epoch_floor_ms >= job->withdrawn_epoch_ms;
}

void
deep_check_withdrawn(struct sim *s, const struct queue *q)
{
    for (uint32_t i = 1; i <= s->deep->count; i++) {
        const struct deep_message *job = &s->deep->messages[i];
        if (is_running(job, q->state) && withdrawn_find(q, 0, &job->id) == NULL)
            sim_violation(s, "no-overlap: the leader does not wait for the withdrawn b%u", i);
    }
}

void
deep_check_overlap(struct sim *s, const struct message *m)
{
    uint32_t number = get_u32(m->body->data);
    const struct deep_message *next = &s->deep->messages[number];
    for (uint32_t i = 1; i <= s->deep->count; i++) {
        const struct deep_message *old = &s->deep->messages[i];
        bool has_key = s->deep->key_mode == KEY_MODE_ORDERED && old->fields.key_size > 0 &&
                       next->fields.key_size > 0 && key_of(i) == key_of(number);
        if (is_running(old, m->queue->state) && (old->job == next->job || has_key))
            sim_violation(s, "no-overlap: b%u starts while the withdrawn b%u is running", number,
                          i);
    }
}

void
deep_try_purge(struct sim *s, struct slice key)
{
    for (uint32_t number = 1; number <= s->deep->count; number++) {
        struct deep_message *m = &s->deep->messages[number];
        m->may_be_gone |= m->fields.key_size > 0 && key_of(number) == key.data[0];
    }
}

void
deep_purged(struct sim *s, const struct queue *q, const struct bulk *bulk)
{
    struct message_walk walk = walk_begin(q, WALK_LIVE);
    for (const struct message *left; (left = walk_next(&walk)) != NULL;)
        if (slice_equal(message_key(left), bulk->key) &&
            uuid_compare(&left->id, &bulk->last) <= 0 && !msg_history_may_be_redriven(left))
            sim_violation(s, "purged: b%u is left after a purge of its key",
                          get_u32(left->body->data));
}

void
deep_reported(struct sim *s, const struct sim_conn *conn, const struct api_request *reply)
{
    const struct sim_client *c = &s->clients[conn->client];
    sim_log_client(s, "n%u -> c%u: backlog request %u: %u, %u messages", conn->node, c->id,
                   reply->operation, reply->code, reply->message_count);
    if (reply->code != 0)
        return;
    if (reply->operation == API_PURGE)
        reported_purge(s, conn);
    for (uint32_t i = 0; i < reply->message_count; i++)
        reported_message(s, c, &reply->messages[i]);
    for (uint32_t i = 0; i < reply->entries; i++) {
        if (reply->operation == API_DELETE)
            reported_delete(s, deep_by_id(s, &reply->handles[i].id), reply->results[i].code);
        if (reply->operation != API_SEND || c->deep.first == 0 || reply->results[i].code != 0)
            continue;
        struct deep_message *m = &s->deep->messages[c->deep.first + i];
        bind_id(s, m, &reply->results[i].id);
        m->confirmed_us = s->now_us;
    }
}

/* A consumer is idle if its long poll waits. If the queue has delivered nothing between the
 * two page-outs, the page-in in between was useless, and the cycle could repeat forever. */
void
deep_check_shared(struct sim *s, const struct state *state, const struct message *m)
{
    const struct queue *q = m->queue;
    if (strcmp(q->name, DEEP_QUEUE) != 0 || m->state != MESSAGE_WAITING ||
        m->ready_ms > state->timestamp_ms || list_is_empty(&leader_queue_use(q)->polls.waiting))
        return;
    struct deep_message *known = &s->deep->messages[get_u32(m->body->data)];
    if (known->was_shared && known->shared_floor_ms == state->epoch_floor_ms &&
        known->shared_delivered == q->totals.delivered)
        sim_violation(s,
                      "no-circle: b%u is paged out to a shared segment again while a "
                      "consumer is idle",
                      number_of(s, known));
    known->was_shared = true;
    known->shared_floor_ms = state->epoch_floor_ms;
    known->shared_delivered = q->totals.delivered;
}

static void
count_copies(struct sim *s, const struct queue *q, uint8_t *copies)
{
    struct message_walk walk = walk_begin(q, WALK_ALL);
    for (const struct message *m; (m = walk_next(&walk)) != NULL;) {
        struct message_fields fields = m->fields;
        /* The dead-letter queue has no max-priority, so it gives a rank another level. */
        if (strcmp(q->name, DEEP_QUEUE) != 0 && fields.rank_kind == RANK_ASCENDING)
            fields.priority = (uint8_t)(MESSAGE_PRIORITIES - fields.rank);
        copies[number_of(s, check_message(s, &m->id, m->body, &fields))]++;
    }
}

void
deep_check_state(struct sim *s, const struct state *state)
{
    const struct queue *q = state_queue_by_name(state, slice_from_text(DEEP_DEAD_QUEUE));
    if (q != NULL && s->deep->dead_max > 0 && q->counts.messages > s->deep->dead_max)
        sim_violation(
            s, "dead-limit: the dead-letter queue has %" PRIu64 " messages, but its limit is %u",
            q->counts.messages, s->deep->dead_max);
    q = state_queue_by_name(state, slice_from_text(DEEP_QUEUE));
    if (q != NULL && s->deep->awaits_dead_space && queue_dead_target(state, q) != NULL &&
        q->counts.dead > 0)
        sim_violation(s, "dead-space: a dead letter stays where SQS clients cannot receive it");
}

void
deep_finish(struct sim *s, const struct state *state)
{
    uint8_t copies[DEEP_MESSAGES + 1] = {0};
    const struct queue *q = state_queue_by_name(state, slice_from_text(DEEP_QUEUE));
    if (q == NULL)
        sim_violation(s, "final-state: there is no queue " DEEP_QUEUE);
    const struct queue *source = pull_source(state, q);
    if (q->counts.messages > q->counts.dead)
        sim_violation(s,
                      "drained: %" PRIu64 " messages of the backlog were never consumed, "
                      "and %" PRIu64 " of them are paged out",
                      q->counts.messages - q->counts.dead, q->counts.paged - q->counts.paged_dead);
    count_copies(s, q, copies);
    if (source != q)
        count_copies(s, source, copies);
    for (uint32_t number = s->deep->count; number > 0; number--) {
        const struct deep_message *m = &s->deep->messages[number];
        /* A replacement that was rolled back must not have deleted the job. */
        if (m->replaces != 0 && (copies[number] > 0 || m->may_be_gone))
            s->deep->messages[m->replaces].may_be_gone = true;
        if (copies[number] == 0 && m->confirmed_us != 0 && !m->may_be_gone)
            sim_violation(s, "no-loss: b%u is lost", number);
        if (copies[number] > (m->gone_us == 0))
            sim_violation(s, "%s: b%u exists %u times",
                          m->gone_us == 0 ? "sent-once" : "stays-deleted", number, copies[number]);
    }
    tasks_finish(s, source);
}
