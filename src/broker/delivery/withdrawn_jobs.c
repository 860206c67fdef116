/* Logs the changes of withdrawn jobs, and informs their consumers. */
#include "broker/delivery/withdrawn_jobs.h"

#include "base/mem.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/delivery/withdraw.h"

#include <stdlib.h>
#include <string.h>

/* The minimum time between two scans of a queue's withdrawn jobs. */
#define SCAN_INTERVAL_MS 100

static bool
settles(const struct client *c)
{
    return c->is_link || (c->link_options & LINK_SETTLES_WITHDRAWN);
}

/* Returns the connected client of the session with this number, or NULL. */
static struct client *
client_of(const struct queue *q, uint64_t session)
{
    struct client *c =
        session == 0 ? NULL : consumer_of(queue_session_by_number(q, session))->client;
    return c != NULL && c->phase == CLIENT_OPEN ? c : NULL;
}

/* Returns `job` if it belongs to the session x, and otherwise NULL. */
static const struct withdrawn_job *
within(const struct session *x, const struct withdrawn_job *job)
{
    return job != NULL && job->fields.session == x->number ? job : NULL;
}

uint64_t
withdrawn_jobs_deadline_ms(const struct queue *q, const struct withdrawn_job *job)
{
    const struct withdrawn_fields *f = &job->fields;
    uint64_t timeout_ms = f->session == 0 ? 0 : 1000 * q->settings[SETTING_ACK_TIMEOUT_SECS];
    return min_u64(f->until_ms == 0 ? UINT64_MAX : f->until_ms,
                   timeout_ms == 0 ? UINT64_MAX : f->delivered_ms + timeout_ms);
}

static void
log_set(struct broker *b, struct leader_queue *lq, struct withdrawn_fields fields)
{
    uint8_t key[LIMIT_KEY_BYTES]; /* The record can free the entry that has the original. */
    fields.key.data = memcpy(key, fields.key.data, fields.key.size);
    batch_apply(b, lq, false,
                &(struct record){
                    .type = RECORD_WITHDRAWN_SET, .queue = lq->queue->number, .withdrawn = fields});
    uint64_t deadline_ms = withdrawn_jobs_deadline_ms(
        lq->queue, withdrawn_find(lq->queue, fields.session, &fields.id));
    if (deadline_ms != UINT64_MAX)
        timer_advance(b, queue_timer(lq, TIMER_WITHDRAWN), deadline_ms);
}

static void
log_end(struct broker *b, struct leader_queue *lq, const struct withdrawn_job *job)
{
    const struct withdrawn_fields fields = {.session = job->fields.session, .id = job->fields.id};
    struct client *c = client_of(lq->queue, fields.session);
    if (c != NULL && job->fields.until_ms == 0)
        c->consumer->withdrawn_count--;
    batch_apply(b, lq, false,
                &(struct record){
                    .type = RECORD_WITHDRAWN_END, .queue = lq->queue->number, .withdrawn = fields});
    selective_wake(lq);
    dispatch_soon(b, lq);
}

/* Tells the client c about a withdrawn job that has no until_ms yet. */
static void
notify(struct broker *b, struct client *c, const struct withdrawn_job *job)
{
    struct withdrawn_fields fields = job->fields;
    if (settles(c)) {
        c->consumer->withdrawn_count++;
    } else {
        fields.until_ms = b->clock.time_ms + WITHDRAWN_WAIT_MS;
        log_set(b, c->lq, fields);
    }
    if (c->is_link)
        return;
    struct revocation *notice = mem_alloc(sizeof *notice);
    *notice = (struct revocation){{.conn = c->id, .kind = RPC_REVOCATION},
                                  fields.id,
                                  REVOKED_DELETED,
                                  .awaits_settlement = settles(c)};
    outbox_post(b, c, &notice->rpc, batch_required_for_read(b));
}

static bool
may_be_running(const struct broker *b, const struct message *m)
{
    return m->state == MESSAGE_UNACKED
               ? !m->is_unseen
               : m->state == MESSAGE_LEASED && m->until_ms > b->clock.time_ms;
}

void
withdrawn_jobs_add(struct broker *b,
                   struct leader_queue *lq,
                   struct message *m,
                   enum removal_reason removal)
{
    if (!format_has(b->state->format_version, WITHDRAWN_SINCE) || !may_be_running(b, m)) {
        withdraw_message(b, lq, m, removal);
        return;
    }
    struct consumer *consumer = m->state == MESSAGE_UNACKED ? consumer_of(m->consumer) : NULL;
    struct withdrawn_fields fields = {.id = m->id, .key = message_key(m)};
    memcpy(fields.hash, message_job_id(m).data, JOB_HASH_BYTES);
    if (consumer != NULL) {
        fields.session = consumer->session->number;
        fields.delivered_ms = m->delivered_ms;
        withdraw_from_consumer(consumer, m);
    } else {
        fields.lease = m->delivery.lease;
        fields.until_ms = m->until_ms;
    }
    const struct withdrawn_job *earlier = withdrawn_find(lq->queue, fields.session, &fields.id);
    if (earlier != NULL) /* The message was restored, and its lease reinstated. */
        log_end(b, lq, earlier);
    log_set(b, lq, fields);
    withdraw_remove(b, lq, m, removal);
    struct client *c = client_of(lq->queue, fields.session);
    if (c != NULL)
        notify(b, c, withdrawn_find(lq->queue, fields.session, &fields.id));
    if (consumer != NULL)
        consumer_update(b, consumer);
}

bool
withdrawn_jobs_settle(struct broker *b, struct client *c, const struct uuid *id)
{
    const struct withdrawn_job *job =
        withdrawn_find(c->lq->queue, c->consumer->session->number, id);
    if (job != NULL)
        log_end(b, c->lq, job);
    return job != NULL;
}

void
withdrawn_jobs_end(struct broker *b, struct leader_queue *lq, const struct withdrawn_job *job)
{
    struct client *c = job->fields.until_ms == 0 ? client_of(lq->queue, job->fields.session) : NULL;
    struct uuid id = job->fields.id;
    log_end(b, lq, job);
    if (c == NULL)
        return;
    /* The client has regarded the message as in flight until now. */
    withdraw_notify(b, c, &id, REVOKED_DELETED, batch_open_number(b));
    consumer_update(b, c->consumer);
}

void
withdrawn_jobs_extend(struct broker *b,
                      struct leader_queue *lq,
                      const struct withdrawn_job *job,
                      uint32_t lease,
                      uint64_t until_ms)
{
    struct withdrawn_fields fields = job->fields;
    fields.lease = lease;
    fields.until_ms = until_ms;
    log_set(b, lq, fields);
}

uint32_t
withdrawn_jobs_count(const struct session *x)
{
    uint32_t count = 0;
    const struct withdrawn_job *job = withdrawn_first(x->queue, x->number);
    for (; within(x, job) != NULL; job = withdrawn_next(job))
        count += job->fields.until_ms == 0;
    return count;
}

/* A WebSocket session has at most LIMIT_CAPACITY jobs without until_ms. */
BATCH_ASSERT_BOUNDED(LIMIT_CAPACITY, LIMIT_KEY_BYTES);

void
withdrawn_jobs_attach(struct broker *b, struct client *c)
{
    const struct session *x = c->consumer->session;
    const struct withdrawn_job *job, *next = withdrawn_first(x->queue, x->number);
    c->consumer->withdrawn_count = 0;
    while ((job = within(x, next)) != NULL) {
        next = withdrawn_next(job);
        work_charge(b, WORK_VISIT_STEPS);
        if (job->fields.until_ms == 0)
            notify(b, c, job);
    }
}

static int
compare_sent(const void *a, const void *b)
{
    return uuid_compare(&((const struct sent_message *)a)->id,
                        &((const struct sent_message *)b)->id);
}

void
withdrawn_jobs_end_unsent(struct broker *b,
                          struct client *c,
                          const struct sent_message *sent,
                          uint32_t sent_count)
{
    const struct session *x = c->consumer->session;
    const struct withdrawn_job *job, *next = withdrawn_first(x->queue, x->number);
    if (within(x, next) == NULL)
        return;
    struct sent_message *sorted = mem_calloc(sent_count + 1, sizeof *sorted);
    memcpy(sorted, sent, sent_count * sizeof *sorted);
    qsort(sorted, sent_count, sizeof *sorted, compare_sent);
    while ((job = within(x, next)) != NULL) {
        const struct sent_message wanted = {.id = job->fields.id};
        next = withdrawn_next(job);
        if (bsearch(&wanted, sorted, sent_count, sizeof *sorted, compare_sent) == NULL)
            log_end(b, c->lq, job);
    }
    mem_free(sorted);
}

void
withdrawn_jobs_recheck(struct broker *b, struct leader_queue *lq)
{
    if (lq->queue->withdrawn != NULL)
        timer_set_due(b, queue_timer(lq, TIMER_WITHDRAWN));
}

void
withdrawn_jobs_expire(struct broker *b, struct leader_queue *lq)
{
    uint64_t now_ms = b->clock.time_ms;
    uint64_t next_ms = UINT64_MAX;
    uint64_t visits = 0;
    const struct withdrawn_job *job, *next = withdrawn_first(lq->queue, 0);
    for (; (job = next) != NULL && next_ms > now_ms; visits++) {
        uint64_t deadline_ms = withdrawn_jobs_deadline_ms(lq->queue, job);
        next = withdrawn_next(job);
        if (deadline_ms > now_ms)
            next_ms = min_u64(next_ms, max_u64(deadline_ms, now_ms + SCAN_INTERVAL_MS));
        else if (work_may_continue(b))
            withdrawn_jobs_end(b, lq, job);
        else
            next_ms = now_ms;
    }
    work_charge(b, WORK_VISIT_STEPS * visits);
    if (next_ms != UINT64_MAX)
        timer_set(b, queue_timer(lq, TIMER_WITHDRAWN), next_ms);
}
