/* Simulated clients that build up a backlog and drain it (backlog.h). They use the API
 * requests of SQS and SMQ, with several messages in each request. */
#include "tests/sim/client/client.h"

#include "base/mem.h"
#include "broker/core/internal.h"
#include "broker/operator/task.h"
#include "broker/publish/pending.h"
#include "broker/publish/publish.h"
#include "broker/trash/recreate.h"
#include "broker/trash/trash_bounds.h"
#include "queue/jobs/job_index.h"
#include "queue/message/bulk.h"
#include "queue/message/leased.h"
#include "queue/trash/trash.h"
#include "tests/sim/segments.h"

#include <assert.h>
#include <string.h>

void
deep_open(struct sim *s)
{
    struct deep *d = s->deep = mem_calloc(1, sizeof *d);
    d->key_mode = (enum key_mode)sim_range(s, KEY_MODE_NONE, KEY_MODE_FAIR);
    d->has_dead_queue = sim_chance(s, 400);
    d->dead_max = sim_chance(s, 500) ? (uint32_t)sim_range(s, 1, 8) : 0;
    d->awaits_dead_space = d->has_dead_queue && d->dead_max % 2 == 1;
    d->has_spare_queue = sim_chance(s, 250);
    d->retention_secs = sim_chance(s, 150) ? (uint32_t)sim_range(s, 2, 5) : 0;
    d->ttl_ms = s->options.world % 7 == 3 ? 2500 : 0;
    d->max_length = s->options.world % 6 == 4 ? 25 : s->options.world % 12 == 1 ? 1 : 0;
    d->variety = sim_chance(s, 300) ? 0 : (uint32_t)sim_range(s, 50, 400);
    d->failures = (uint32_t)sim_range(s, 100, 600);
    if (sim_chance(s, 250))
        d->purge_us = sim_range(s, 3000000, 12000000);
    d->phase_ends_us = sim_range(s, 2000000, 5000000);
}

/* Creates the message with this number, which is 0 for the spare queue. */
static void
fill_publish(struct sim *s, uint32_t number, uint32_t job, struct publish_fields *publish)
{
    struct message_fields *f = &publish->fields;
    uint32_t variety = s->deep->variety;
    publish->body = deep_body(number, job, f);
    f->type = BODY_TEXT;
    f->priority = message_fields_default().priority;
    if (sim_chance(s, variety))
        f->priority = (uint8_t)(sim_chance(s, 500) ? 1 : MESSAGE_PRIORITIES);
    if (sim_chance(s, variety / 2))
        f->delay_secs = (uint32_t)sim_range(s, 1, 3);
    if (sim_chance(s, variety / 2))
        f->ttl_ms = (uint32_t)sim_range(s, 500, 6000);
    publish->uses_default_delay = false;
    if (number != 0)
        s->deep->messages[number] = (struct deep_message){
            .fields = *f,
            .job = job,
            .may_be_gone = s->deep->is_purging || s->deep->retention_secs != 0 ||
                           (s->deep->ttl_ms != 0 && job != 0) || f->ttl_ms != 0};
    /* The queue's max-priority must turn the rank back into the expected priority. */
    if (s->deep->max_length != 0)
        message_fields_set_rank(f, MESSAGE_PRIORITIES - f->priority);
}

/* --- The operator, which calls the leader directly and repeats lost changes --- */

static const struct queue *
queue_of(const struct sim_node *n, const char *name)
{
    return state_queue_by_name(replica_state(n->replica), slice_from_text(name));
}

static void
create_queue(const struct deep *d, struct sim_node *n, const char *name)
{
    struct queue_spec spec = {.name = slice_from_text(name)};
    const struct queue *dead = queue_of(n, DEEP_DEAD_QUEUE);
    uint64_t batch;
    settings_defaults(TIER_STANDARD, spec.settings);
    if (strcmp(name, DEEP_QUEUE) == 0) {
        spec.settings[SETTING_DEAD_LETTER_QUEUE] = dead == NULL ? 0 : dead->number;
        spec.settings[SETTING_MAX_DELIVERIES] = DEEP_DELIVERIES;
        if (d->awaits_dead_space)
            spec.settings[SETTING_EXHAUST_ON] = EXHAUST_ON_DELIVERY;
        spec.settings[SETTING_RETENTION_SECS] = d->retention_secs;
        spec.settings[SETTING_KEY_MODE] = d->key_mode;
        spec.settings[SETTING_KEY_LIMIT] = DEEP_KEY_LIMIT;
        if (d->ttl_ms != 0)
            spec.settings[SETTING_MESSAGE_TTL_MS] = d->ttl_ms;
        if (d->max_length != 0) {
            spec.settings[SETTING_MAX_LENGTH] = d->max_length;
            spec.settings[SETTING_ON_OVERFLOW] = ON_OVERFLOW_DROP_HEAD;
            spec.settings[SETTING_MAX_PRIORITY] = MESSAGE_PRIORITIES - 1;
        }
    } else if (strcmp(name, DEEP_DEAD_QUEUE) == 0 && d->dead_max > 0) {
        spec.settings[SETTING_MAX_MESSAGES] = d->dead_max;
        spec.settings[SETTING_MAX_MESSAGES_MEMORY] = 3000;
    }
    (void)!broker_create_queue(replica_broker(n->replica), &spec, &batch);
}

/* Starts a task that returns dead letters to the queue, often only those of one key. */
static void
start_task(struct sim *s, struct sim_node *n)
{
    bool is_move = s->deep->has_dead_queue && sim_chance(s, 500);
    /* The checker could not tell which of two tasks has moved a message. */
    const struct queue *other = queue_of(n, is_move ? DEEP_QUEUE : DEEP_DEAD_QUEUE);
    if (other != NULL && task_running(other, is_move ? TASK_REDRIVE : TASK_MOVE) != NULL)
        return;
    const struct task_spec spec = {
        .kind = is_move ? TASK_MOVE : TASK_REDRIVE,
        .rate = sim_chance(s, 500) ? 0 : (uint32_t)sim_range(s, 30, 100),
        .key = slice_of(&"ab"[sim_range(s, 0, 1)], sim_range(s, 0, 1)),
    };
    (void)!broker_start_task(replica_broker(n->replica),
                             queue_of(n, is_move ? DEEP_DEAD_QUEUE : DEEP_QUEUE), &spec);
}

static void
start_promotion(struct sim *s, struct sim_node *n)
{
    struct task_spec spec = {.kind = TASK_PROMOTE, .rate = sim_chance(s, 700) ? 0 : 30};
    spec.key = slice_of("a", sim_range(s, 0, 1));
    (void)!broker_start_task(replica_broker(n->replica), queue_of(n, DEEP_QUEUE), &spec);
}

/* Creates the spare queue from its definition in the trash, if there is one, or else as a new queue. */
static void
create_spare_queue(struct sim *s, struct sim_node *n)
{
    struct broker *b = replica_broker(n->replica);
    const struct queue *bin = trash_find_definition(b->state, slice_from_text(DEEP_SPARE_QUEUE));
    if (bin == NULL || sim_chance(s, 250) || recreate_check(b, bin) != FAILURE_NONE) {
        create_queue(s->deep, n, DEEP_SPARE_QUEUE);
        return;
    }
    batch_pin(b);
    if (!recreate_step(b, bin, &(struct recreation){}))
        sim_violation(s, "undo-once: a small definition needs several steps");
    batch_unpin(b);
}

/* Deletes some bin of the backlog's queues, or restores all bins of its source to the spare queue. */
static void
use_trash(struct sim *s, struct sim_node *n)
{
    struct broker *b = replica_broker(n->replica);
    const struct queue *chosen = NULL;
    uint64_t count = 0;
    BIN_FOREACH (bin, b->state)
        if ((strcmp(bin->bin->source_name, DEEP_QUEUE) == 0 ||
             strcmp(bin->bin->source_name, DEEP_SPARE_QUEUE) == 0) &&
            sim_range(s, 0, count++) == 0)
            chosen = bin;
    if (chosen == NULL)
        return;
    if (sim_chance(s, 250)) {
        trash_delete_bin(b, chosen);
        return;
    }
    struct task_spec spec = {.kind = TASK_RESTORE, .rate = sim_chance(s, 500) ? 0 : 100};
    BIN_FOREACH (bin, b->state) {
        if (strcmp(bin->bin->source_name, chosen->bin->source_name) != 0)
            continue;
        spec.bin = spec.bin == NULL ? bin : spec.bin;
        spec.last_bin = bin->number;
    }
    (void)!broker_start_task(b, queue_of(n, DEEP_SPARE_QUEUE), &spec);
}

/* Runs one step of a purge of the messages with a rare key. The purge ends with its
 * leader epoch. */
static void
purge_key(struct sim *s, struct sim_node *n)
{
    struct deep *d = s->deep;
    struct bulk_result result;
    if (d->bulk_epoch != n->epoch) {
        d->bulk = (struct bulk){.states = BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT,
                                .key = slice_of(&"cd"[sim_range(s, 0, 1)], 1)};
        d->bulk_epoch = n->epoch;
    }
    deep_try_purge(s, d->bulk.key);
    enum status st = broker_bulk(replica_broker(n->replica), slice_from_text(DEEP_QUEUE), &d->bulk,
                                 false, &result);
    if (st == ST_AGAIN)
        return;
    if (st != ST_OK || !result.has_more)
        d->bulk_epoch = 0;
    if (st != ST_OK)
        return;
    d->bulk.has_after = d->bulk.has_last = true;
    d->bulk.after = result.seen;
    d->bulk.last = result.last;
    if (!result.has_more)
        deep_purged(s, queue_of(n, DEEP_QUEUE), &d->bulk);
}

/* Returns the number of the message that owns a job id, or 0. Does not use the index. Stores what
 * a replacement must report in *ret_outcome, which may be NULL. */
static uint32_t
find_owner(const struct sim *s, const struct sim_node *n, uint32_t job, uint8_t *ret_outcome)
{
    const struct queue *q = queue_of(n, DEEP_QUEUE);
    struct message_walk walk = walk_begin(q, WALK_LIVE);
    uint8_t outcome = PUBLISH_JOB_CREATED;
    uint32_t number = 0;
    for (const struct message *m; (m = walk_next(&walk)) != NULL;) {
        if (!message_owns_job_id(m) || s->deep->messages[get_u32(m->body->data)].job != job)
            continue;
        struct message copy = *m;
        copy.queue = state_queue(replica_state(n->replica), q->number);
        /* An expired job can remain on disk beside its successor. */
        if (number != 0 && m->state == MESSAGE_WAITING &&
            message_is_expired(&copy, replica_broker(n->replica)->clock.time_ms))
            continue;
        number = get_u32(m->body->data);
        if (m->state != MESSAGE_WAITING)
            outcome = replica_state(n->replica)->format_version >= 2 ? PUBLISH_JOB_REPLACED_STARTED
                                                                     : PUBLISH_JOB_REPLACED;
        else if (!message_is_expired(&copy, replica_broker(n->replica)->clock.time_ms))
            outcome = PUBLISH_JOB_REPLACED;
    }
    if (ret_outcome != NULL)
        *ret_outcome = outcome;
    return number;
}

/* Returns the leased message of the job with this number, or of any job if it is 0, or else NULL. */
static const struct message *
find_leased(const struct deep *d, const struct sim_node *n, uint32_t job)
{
    const struct message *m = leased_first(queue_of(n, DEEP_QUEUE));
    while (m != NULL && (!message_owns_job_id(m) ||
                         (job != 0 && d->messages[get_u32(m->body->data)].job != job)))
        m = leased_next(m);
    return m;
}

static void
await_cancel(
    struct deep *d, struct sim_node *n, uint32_t number, uint32_t replacement, uint64_t until_ms)
{
    d->cancel = (struct deep_cancel){number,
                                     replacement,
                                     n->id,
                                     n->incarnation,
                                     replica_lead_count(n->replica),
                                     broker_barrier(replica_broker(n->replica)),
                                     until_ms,
                                     queue_of(n, DEEP_QUEUE)->state->epoch_floor_ms};
}

/* Publishes a message that replaces a job in flight, or else a recent job. */
static void
replace_job(struct sim *s, struct sim_node *n)
{
    struct deep *d = s->deep;
    struct broker *b = replica_broker(n->replica);
    uint32_t job = d->messages[sim_range(s, d->count / 2, d->count)].job;
    const struct message *leased = find_leased(d, n, 0);
    uint64_t until_ms = leased == NULL ? 0 : leased->until_ms;
    if (leased != NULL)
        job = d->messages[get_u32(leased->body->data)].job;
    /* The publisher's SEND assumes that its job id is free, because no protocol can give a SEND a job
     * id. It must therefore have arrived before the id is used again. */
    if (job == 0 || d->messages[job].confirmed_us == 0 || d->count == DEEP_MESSAGES)
        return;
    const struct queue *q = queue_of(n, DEEP_QUEUE);
    struct client c = {.lq = leader_queue_use(q), .tenant = q->tenant, .type = QUEUE_DISTRIBUTE};
    struct publish_fields fields = {
        .fields = message_fields_default(), .uses_default_durability = true, .replaces_job = true};
    uint8_t expected;
    uint32_t old = find_owner(s, n, job, &expected);
    fill_publish(s, ++d->count, job, &fields);
    struct publish_result result = publish_one(b, &c, &fields);
    blob_put(fields.body);
    sim_log_client(s, "b%u replaces b%u: %u, outcome %u", d->count, old, result.code,
                   result.outcome);
    if (result.code == 0 && result.outcome != expected)
        sim_violation(s, "job-outcome: b%u has outcome %u instead of %u", d->count, result.outcome,
                      expected);
    if (!result.is_stored)
        return;
    d->messages[d->count].replaces = old;
    await_cancel(d, n, old, d->count, until_ms);
    publish_dispatch(b, c.lq);
}

/* Cancels or reschedules a recent job. */
static void
change_job(struct sim *s, struct sim_node *n)
{
    struct deep *d = s->deep;
    struct broker *b = replica_broker(n->replica);
    uint8_t job[JOB_STORED_BYTES];
    uint32_t number =
        d->rescheduling != 0 ? d->rescheduling : (uint32_t)sim_range(s, d->count / 2, d->count);
    struct job_change change = {.job_id = deep_job_id(d->messages[number].job, job)};
    if (change.job_id.size == 0)
        return;
    number = find_owner(s, n, d->messages[number].job, NULL);
    if (d->rescheduling != 0 || sim_chance(s, 250))
        change.at_ms = broker_cluster_time_ms(b) + sim_range(s, 0, 3000);
    const struct message *leased = find_leased(d, n, d->messages[number].job);
    uint64_t until_ms = leased == NULL ? 0 : leased->until_ms;
    change.cancels_in_flight = change.at_ms == 0 && number % 2 == 0;
    enum status st = pending_job_change(b, queue_of(n, DEEP_QUEUE), &change);
    d->rescheduling = st == ST_AGAIN ? number : 0;
    if (change.at_ms != 0) /* The request has its own reason to page the job in. */
        d->messages[number].was_shared = false;
    if (st != ST_OK || change.code != 0)
        return;
    struct deep_message *m = &d->messages[number];
    if (change.at_ms != 0) {
        m->rescheduled_ms = max_u64(m->rescheduled_ms, change.at_ms);
        return;
    }
    m->may_be_gone = true;
    await_cancel(d, n, number, 0, until_ms);
}

static void
poll_cancel(struct sim *s)
{
    struct deep_cancel *cancel = &s->deep->cancel;
    struct deep_message *m = &s->deep->messages[cancel->number];
    const struct sim_node *n = &s->nodes[cancel->node];
    enum status st = ST_CLOSED;
    if (n->is_alive && !n->is_dying && n->incarnation == cancel->incarnation)
        st = replica_batch_status(n->replica, cancel->lead, cancel->batch);
    if (st == ST_OK && cancel->replacement != 0)
        s->deep->messages[cancel->replacement].confirmed_us = s->now_us;
    if (st == ST_OK && m->gone_us == 0) {
        sim_log_client(s, "b%u is cancelled", cancel->number);
        m->is_cancelled = true;
        m->withdrawn_until_ms = cancel->until_ms;
        m->withdrawn_epoch_ms = cancel->epoch_ms;
        m->gone_us = s->now_us;
    }
    if (st != ST_AGAIN)
        cancel->number = 0;
}

static void
operate(struct sim *s, struct sim_node *n)
{
    const struct deep *d = s->deep;
    uint64_t batch;
    if (queue_of(n, DEEP_QUEUE) != NULL)
        deep_check_withdrawn(s, queue_of(n, DEEP_QUEUE));
    if (d->has_dead_queue && queue_of(n, DEEP_DEAD_QUEUE) == NULL)
        create_queue(d, n, DEEP_DEAD_QUEUE);
    if (queue_of(n, DEEP_QUEUE) == NULL)
        create_queue(d, n, DEEP_QUEUE);
    else if (d->has_spare_queue && queue_of(n, DEEP_SPARE_QUEUE) == NULL)
        create_spare_queue(s, n);
    else if (d->has_spare_queue && sim_chance(s, 40))
        (void)!broker_delete_queue(replica_broker(n->replica), slice_from_text(DEEP_SPARE_QUEUE),
                                   &batch);
    else if (d->has_spare_queue && sim_chance(s, 80))
        use_trash(s, n);
    else if (d->bulk_epoch == n->epoch || sim_chance(s, 15))
        purge_key(s, n);
    else if (sim_chance(s, 60))
        start_task(s, n);
    else if (sim_chance(s, 20))
        start_promotion(s, n);
    else if (d->cancel.number == 0 && sim_chance(s, 250))
        replace_job(s, n);
    else if (d->cancel.number == 0 && sim_chance(s, 500))
        change_job(s, n);
    sim_node_wake(s, n);
}

/* --- The publisher --- */

static struct api_request *
new_request(const struct sim_client *c,
            enum api_operation operation,
            const char *name,
            uint64_t entries)
{
    struct api_request *request =
        api_request_new(operation, c->conn->number, slice_from_text(name), (uint8_t)entries);
    assert(request != NULL);
    return request;
}

/* Creates the publisher's next request, or returns NULL if it has nothing to send. */
static struct api_request *
publish(struct sim *s, struct sim_client *c)
{
    struct deep *d = s->deep;
    if (d->purge_us != 0 && s->now_us >= d->purge_us) {
        d->purge_us = 0;
        d->is_purging = true;
        for (uint32_t number = 1; number <= d->count; number++)
            d->messages[number].may_be_gone = true;
        return new_request(c, API_PURGE, DEEP_QUEUE, 0);
    }
    bool is_spare = d->has_spare_queue && sim_chance(s, 200);
    uint64_t count = sim_range(s, 1, 12);
    if (d->count + count > DEEP_MESSAGES)
        return NULL;
    struct api_request *request =
        new_request(c, API_SEND, is_spare ? DEEP_SPARE_QUEUE : DEEP_QUEUE, count);
    c->deep.first = is_spare ? 0 : d->count + 1;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t number = is_spare ? 0 : ++d->count;
        fill_publish(s, number, number % 3 == 0 ? 0 : number, &request->send[i].publish);
    }
    return request;
}

/* --- The consumers --- */

static struct api_request *
settle(struct sim *s,
       const struct sim_client *c,
       enum api_operation operation,
       const struct api_receipt_handle *handles,
       uint8_t count)
{
    struct api_request *request = new_request(c, operation, DEEP_QUEUE, count);
    request->flags = API_ACCEPTS_OVERDUE;
    if (operation == API_DELETE)
        request->flags |= API_ACCEPTS_OLD_HANDLE;
    memcpy(request->handles, handles, count * sizeof *handles);
    for (uint8_t i = 0; i < count; i++) {
        deep_by_id(s, &handles[i].id)->may_be_gone |= operation == API_DELETE;
        deep_by_id(s, &handles[i].id)->running_until_ms = 0;
    }
    return request;
}

/* Creates a consumer's next request, or returns NULL if it has nothing to do. The
 * consumer deletes, releases or abandons the messages of each reply together. An
 * abandoned message blocks its key until the lease ends. */
static struct api_request *
consume(struct sim *s, struct sim_client *c)
{
    struct deep_client *k = &c->deep;
    uint8_t count = k->handle_count;
    k->handle_count = 0;
    if (count > 0 && (s->is_stopping || !sim_chance(s, s->deep->failures)))
        return settle(s, c, API_DELETE, k->handles, count);
    if (count > 0 && sim_chance(s, 700))
        return settle(s, c, API_EXTEND, k->handles, count);
    if (count > 0 && k->old_count == 0) {
        memcpy(k->old, k->handles, sizeof k->old);
        k->old_count = count;
        k->old_us = s->now_us + sim_range(s, 1000000, 3000000);
    }
    if (k->old_count > 0 && s->now_us >= k->old_us) {
        count = k->old_count;
        k->old_count = 0;
        return settle(s, c, API_DELETE, k->old, count);
    }
    if (!s->deep->is_draining && !s->is_stopping)
        return NULL;
    struct api_request *request = new_request(c, API_RECEIVE, DEEP_QUEUE, sim_range(s, 1, 10));
    request->has_lease = request->has_wait = true;
    request->lease_secs = 1;
    request->wait_secs = s->is_stopping || sim_chance(s, 700) ? 2 : 0;
    return request;
}

void
deep_wake(struct sim *s, struct sim_client *c)
{
    struct deep *d = s->deep;
    struct deep_client *k = &c->deep;
    struct sim_node *leader = sim_leader(s);
    uint64_t end_us = s->options.duration_ms * 1000 + SIM_QUIET_US - 2000000;
    c->is_gone = s->now_us >= (k->is_publisher ? c->leave_us : end_us);
    if (c->is_gone || (k->conn != 0 && s->now_us > k->asked_us + 3000000))
        client_drop(s, c);
    if (c->is_gone)
        return;
    if (s->now_us >= d->phase_ends_us) {
        d->is_draining = !d->is_draining;
        d->phase_ends_us = s->now_us + sim_range(s, 500000, 3000000);
    }
    if (d->cancel.number != 0)
        poll_cancel(s);
    if (k->is_publisher && leader != NULL && replica_accepts_commands(leader->replica))
        operate(s, leader);
    if (c->conn == NULL) {
        k->conn = 0;
        c->conn = sim_conn_open(s, c->id);
    }
    struct api_request *request = NULL;
    if (c->conn != NULL && k->conn == 0)
        request = k->is_publisher ? publish(s, c) : consume(s, c);
    if (request != NULL) {
        k->conn = c->conn->number;
        k->asked_us = s->now_us;
        sim_conn_send(s, c->conn, &request->rpc);
    }
    client_wake_in(s, c, sim_range(s, 50000, 350000));
}

void
deep_got(struct sim *s, struct sim_client *c, const struct api_request *reply)
{
    struct deep_client *k = &c->deep;
    k->conn = 0;
    if (reply->operation == API_PURGE)
        s->deep->is_purging = false;
    k->handle_count = (uint8_t)reply->message_count;
    for (uint32_t i = 0; i < reply->message_count; i++) {
        k->handles[i] = reply->messages[i].handle;
        deep_by_id(s, &k->handles[i].id)->running_until_ms = reply->messages[i].until_ms;
    }
    if (!k->is_publisher && (reply->operation != API_RECEIVE || k->handle_count > 0))
        client_wake_in(s, c, sim_range(s, 100, 20000));
}
