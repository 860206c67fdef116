/* Checker: leases. What a message's holder was promised, and what others are given:
 *
 *  one-lease      nobody gets a message before the lease of another is over,
 *  void-handle    and from then on that one's handle does nothing, except in an SQS delete,
 *  max-deliveries it is given so many times at most, and as often again for each run,
 *  not-early      and not before its delay or its retry delay is over,
 *  gone           nor ever again after a delete was confirmed, as SQS confirms it,
 *  key-order      where keys keep their order none is given while an earlier one lives,
 *  key-limit      where they have a limit (of one) none while another one is leased,
 *  undelivered    a lease that is released as undelivered never reaches a client,
 *  no-loss        but as long as nobody has tried to finish it, it is there,
 *  sent-once      and only once, however often it was sent.
 *
 * Leases are written and not synced: in MODE_CHAOS a machine crash may undo one. */
#include "base/mem.h"
#include "client.h"
#include "queue/message_history.h"
#include "rpc/error.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PULL_MESSAGES 4

struct pulled {
    struct uuid id;
    uint64_t reported_us; /* its send was confirmed, 0 = not */
    uint64_t until_ms;    /* its holder has it until then */
    uint64_t ready_ms;    /* nobody is given it before; 0 = not known */
    uint32_t delay_secs;
    uint32_t given;      /* times that it has left for somebody */
    uint32_t deliveries; /* as it said the last time */
    uint32_t lives;      /* times that this count began again */
    uint32_t lease; /* of the last delivery that was judged; 0 after it was revoked */
    uint64_t passed_leases;   /* bit n: a client was sent lease n */
    uint64_t released_leases; /* bit n: lease n was released as undelivered */
    bool is_tried;            /* a delete was sent */
    bool is_gone;             /* and confirmed */
    /* When a delete was confirmed to a client that may not have had the latest lease, or
     * 0. Replies that were decided before that delete can still be in transit. */
    uint64_t late_delete_us;
};

struct pulls {
    struct pulled *all; /* by key, from 1 */
    uint64_t count;
    uint64_t capacity;
    uint64_t runs; /* starts that were tried */
};

struct pull_world
pull_world(const struct sim *s)
{
    uint64_t bits = s->options.world / 4;
    bool has_runs = bits / 4 % 2 == 1;
    return (struct pull_world){
        .key_mode = (enum key_mode)(bits % 4),
        .has_runs = has_runs,
        .kind = bits / 8 % 2 == 0 ? TASK_MOVE : TASK_REDRIVE,
        .deliveries = has_runs ? 1 + (bits % 5 == 0) : 3,
        .retention_secs = bits % 3 == 2 ? 4 : 0,
    };
}

const struct queue *
pull_source(const struct state *state, const struct queue *q)
{
    const struct queue *target = queue_dead_target(state, q);
    return target != NULL ? target : q;
}

uint64_t
pull_publish(struct sim *s, uint32_t delay_secs)
{
    if (s->pulls == NULL)
        s->pulls = mem_calloc(1, sizeof *s->pulls);
    struct pulls *p = s->pulls;
    if (p->count == p->capacity) {
        p->capacity = p->capacity == 0 ? 256 : p->capacity * 2;
        p->all = mem_realloc(p->all, p->capacity * sizeof *p->all);
    }
    p->all[p->count++] = (struct pulled){.delay_secs = delay_secs};
    return p->count;
}

/* The last letter is the message's key. */
void
pull_fill(const struct sim *s, uint64_t key, struct api_send *send)
{
    send->dedup_size =
        (uint8_t)snprintf(send->dedup, sizeof send->dedup, "p%010llu%c",
                          (unsigned long long)key, (char)('a' + key % 2));
    send->publish.body = blob_copy(slice_of(send->dedup, send->dedup_size));
    send->publish.fields.type = 1;
    send->publish.fields.key_size = PULL_KEY_BYTES;
    send->publish.fields.delay_secs = s->pulls->all[key - 1].delay_secs;
    send->has_delay = send->publish.fields.delay_secs > 0;
}

void
pull_try_run(struct sim *s)
{
    s->pulls->runs++;
}

static uint64_t
key_of(const struct sim *s, const struct pulled *m)
{
    return (uint64_t)(m - s->pulls->all) + 1;
}

static struct pulled *
by_body(const struct sim *s, const struct blob *body)
{
    char text[16] = "";
    if (body->size == 11 + PULL_KEY_BYTES)
        memcpy(text, body->data, 11);
    uint64_t key = text[0] == 'p' ? strtoull(text + 1, NULL, 10) : 0;
    return key == 0 || s->pulls == NULL || key > s->pulls->count
               ? NULL
               : &s->pulls->all[key - 1];
}

static struct pulled *
by_id(const struct sim *s, const struct uuid *id)
{
    for (uint64_t i = s->pulls->count; i > 0; i--)
        if (uuid_compare(&s->pulls->all[i - 1].id, id) == 0)
            return &s->pulls->all[i - 1];
    return NULL;
}

uint32_t
pull_given(const struct sim *s, const struct api_message *m)
{
    return by_body(s, m->body)->given;
}

bool
pull_is_short(const struct sim *s)
{
    int left = 0;
    for (uint64_t i = 0; s->pulls != NULL && i < s->pulls->count; i++)
        left += !s->pulls->all[i].is_gone &&
                s->pulls->all[i].given < pull_world(s).deliveries;
    return left < PULL_MESSAGES;
}

/* Given back, it may be anybody's at once; so may one whose lease was over and went
 * on by this. */
void
pull_try(struct sim *s,
         const struct sim_client *c,
         const struct api_request *api_request)
{
    struct pulled *m = by_id(s, &api_request->handles[0].id);
    if (api_request->operation == API_DELETE)
        m->is_tried = true;
    else if (api_request->handle_secs[0] == 0 && c->pull.given == m->given)
        m->until_ms = m->ready_ms = 0;
}

static void
bind_id(struct sim *s, struct pulled *m, const struct uuid *id)
{
    if (!uuid_is_zero(&m->id) && uuid_compare(&m->id, id) != 0)
        sim_violation(s, "sent-once: p%llu has two ids",
                      (unsigned long long)key_of(s, m));
    m->id = *id;
}

/* Returns true if a confirmed delete of m certainly preceded c's current request. */
static bool
is_deleted_before_request(const struct pulled *m, const struct sim_client *c)
{
    return m->is_gone && c->pull.asked_us > m->late_delete_us;
}

static void
check_given(struct sim *s,
            const struct sim_client *c,
            struct pulled *m,
            const struct api_message *got,
            uint64_t secs)
{
    unsigned long long key = key_of(s, m);
    uint64_t begin_ms = got->until_ms - 1000 * secs;
    if (is_deleted_before_request(m, c))
        sim_violation(s, "gone: p%llu was finished and is given again", key);
    if (begin_ms < got->fields.received_ms + 1000 * m->delay_secs)
        sim_violation(s, "not-early: p%llu has a delay of %u s", key, m->delay_secs);
    if (s->options.mode != MODE_KILLS)
        return;
    if (begin_ms < m->until_ms)
        sim_violation(
            s, "one-lease: p%llu is given at %llu ms and leased until %llu ms", key,
            (unsigned long long)begin_ms, (unsigned long long)m->until_ms);
    if (begin_ms < m->ready_ms)
        sim_violation(s, "not-early: p%llu came back and waits until %llu ms", key,
                      (unsigned long long)m->ready_ms);
    m->lives += got->deliveries <= m->deliveries;
    if (m->lives > s->pulls->runs || got->deliveries > pull_world(s).deliveries)
        sim_violation(s, "max-deliveries: p%llu is given for the %uth time", key,
                      m->given + 1);
}

/* Then it stands behind later ones. */
static bool
was_redriven(const struct message *m)
{
    for (uint8_t i = 0; m->history != NULL && i < m->history->count; i++)
        if (m->history->events[i].kind == MSG_HISTORY_REDRIVEN)
            return true;
    return false;
}

/* What is confirmed and was not tried to finish lives, or is dead. */
static bool
lives_before(const struct queue *q, const struct pulled *other, const struct pulled *m)
{
    if (other->reported_us == 0 || uuid_compare(&other->id, &m->id) >= 0)
        return false;
    const struct message *earlier = queue_message(q, &other->id);
    return earlier != NULL && earlier->state != MESSAGE_DEAD && !was_redriven(earlier);
}

/* Against the others of its key, when it is given at begin_ms. */
static void
check_key(struct sim *s,
          const struct sim_conn *conn,
          const struct pulled *m,
          uint64_t begin_ms)
{
    const struct state *state = replica_state(s->nodes[conn->leader].replica);
    const struct queue *q = state_queue_by_name(state, slice_from_text(PULL_QUEUE));
    bool is_ordered = pull_world(s).key_mode == KEY_MODE_ORDERED;
    bool is_limited = pull_world(s).key_mode == KEY_MODE_LIMIT &&
                      s->options.mode == MODE_KILLS &&
                      pull_world(s).retention_secs == 0; /* expiry ends leases */
    unsigned long long key = key_of(s, m);
    for (uint64_t i = 2 - key % 2; q != NULL && i <= s->pulls->count; i += 2) {
        const struct pulled *other = &s->pulls->all[i - 1];
        if (other == m || other->is_tried)
            continue;
        if (is_ordered && lives_before(q, other, m))
            sim_violation(s, "key-order: p%llu is given before p%llu is done", key,
                          (unsigned long long)i);
        if (is_limited && other->until_ms > begin_ms)
            sim_violation(s, "key-limit: p%llu is given while p%llu is leased", key,
                          (unsigned long long)i);
    }
}

/* After its last delivery it dies, and a run brings it back without a delay. */
static void
hold(const struct sim *s, struct pulled *m, uint64_t until_ms)
{
    m->until_ms = until_ms;
    m->ready_ms = until_ms;
    if (m->deliveries < pull_world(s).deliveries)
        m->ready_ms += 1000 * PULL_RETRY_SECS;
}

/* Returns true if SQS would confirm this delete because the message does not exist. In
 * MODE_CHAOS a crash can undo the removal of an expired message, which is not synced. */
static bool
is_repeated_delete(const struct sim *s, const struct api_request *api_request)
{
    return api_request->operation == API_DELETE &&
           (api_request->flags & API_ACCEPTS_OVERDUE) != 0 &&
           api_request->results[0].code == FAILURE_GONE &&
           (s->options.mode == MODE_KILLS || pull_world(s).retention_secs == 0);
}

static void
reported_settle(struct sim *s,
                const struct sim_client *c,
                const struct api_request *api_request)
{
    struct pulled *m = by_id(s, &api_request->handles[0].id);
    bool is_done = api_request->results[0].code == 0;
    bool is_late_delete =
        is_repeated_delete(s, api_request) ||
        (is_done && (api_request->flags & API_ACCEPTS_OLD_HANDLE) != 0);
    if (is_late_delete && !m->is_gone) {
        m->is_gone = true;
        m->late_delete_us = s->now_us;
    }
    if (is_late_delete || !is_done)
        return;
    if (s->options.mode == MODE_KILLS &&
        (m->given != c->pull.given || is_deleted_before_request(m, c)))
        sim_violation(s,
                      "void-handle: client %u was given p%llu as the %uth and acts on "
                      "it; it was given %u times",
                      c->id, (unsigned long long)key_of(s, m), c->pull.given, m->given);
    if (api_request->operation == API_DELETE)
        m->is_gone = true;
    else if (api_request->handle_secs[0] > 0)
        hold(s, m, api_request->results[0].until_ms);
}

void
pull_reported(struct sim *s,
              const struct sim_conn *conn,
              const struct api_request *api_request)
{
    const struct sim_client *c = &s->clients[conn->client];
    sim_say(s, "n%u -> c%u: call %u: %u, %u, %u messages", conn->node, c->id,
            api_request->operation, api_request->code,
            api_request->results == NULL ? 0 : api_request->results[0].code,
            api_request->message_count);
    if (api_request->code != 0)
        return; /* the queue was lost with its leader */
    s->counts.calls++;
    if (api_request->operation == API_SEND && api_request->results[0].code == 0) {
        struct pulled *m = &s->pulls->all[c->pull.sent - 1];
        s->counts.repeated += !uuid_is_zero(&m->id);
        bind_id(s, m, &api_request->results[0].id);
        m->reported_us = s->now_us;
    }
    for (uint32_t i = 0; i < api_request->message_count; i++) {
        const struct api_message *got = &api_request->messages[i];
        struct pulled *m = by_body(s, got->body);
        if (m == NULL)
            sim_violation(s, "no-phantom: a call gives what nobody sent");
        sim_say(s, "c%u has p%llu until %llu ms, given %u times", c->id,
                (unsigned long long)key_of(s, m), (unsigned long long)got->until_ms,
                got->deliveries);
        bind_id(s, m, &got->handle.id);
        if (api_request->operation == API_PEEK)
            continue;
        check_given(s, c, m, got, api_request->lease_secs);
        m->deliveries = got->deliveries;
        m->lease = got->handle.lease;
        check_key(s, conn, m, got->until_ms - 1000 * api_request->lease_secs);
        m->given++;
        hold(s, m, got->until_ms);
        s->counts.leased++;
    }
    if (api_request->operation == API_DELETE || api_request->operation == API_EXTEND)
        reported_settle(s, c, api_request);
    for (uint32_t i = 0; i < api_request->task_count; i++)
        runs_reported(s, c, &api_request->tasks[i]);
}

/* Leases from 64 on are not tracked. */
static uint64_t
lease_bit(uint32_t lease)
{
    return lease < 64 ? UINT64_C(1) << lease : 0;
}

static void
check_undelivered(struct sim *s, const struct pulled *m)
{
    if (s->options.mode == MODE_KILLS && (m->passed_leases & m->released_leases) != 0)
        sim_violation(
            s, "undelivered: p%llu is released as undelivered, and reaches a client",
            (unsigned long long)key_of(s, m));
}

void
pull_passed(struct sim *s, const struct api_request *reply)
{
    for (uint32_t i = 0; reply->operation == API_RECEIVE && i < reply->message_count;
         i++) {
        struct pulled *m = by_body(s, reply->messages[i].body);
        if (m == NULL)
            continue;
        m->passed_leases |= lease_bit(reply->messages[i].handle.lease);
        check_undelivered(s, m);
    }
}

void
pull_released(struct sim *s, const struct message *released)
{
    struct pulled *m = by_body(s, released->body);
    if (m == NULL)
        return;
    sim_say(s, "p%llu is released as undelivered", (unsigned long long)key_of(s, m));
    m->released_leases |= lease_bit(released->delivery.lease);
    check_undelivered(s, m);
}

void
pull_revoked(struct sim *s, const struct api_request *reply)
{
    for (uint32_t i = 0; i < reply->message_count; i++) {
        struct pulled *m = by_body(s, reply->messages[i].body);
        if (m == NULL || m->lease != reply->messages[i].handle.lease)
            continue;
        m->until_ms = m->ready_ms = m->lease = 0;
        m->deliveries--;
    }
}

void
pull_finish(struct sim *s, const struct state *state)
{
    const struct queue *q = state_queue_by_name(state, slice_from_text(PULL_QUEUE));
    for (uint64_t i = 0; s->pulls != NULL && i < s->pulls->count; i++) {
        const struct pulled *m = &s->pulls->all[i];
        bool is_there =
            q != NULL && (queue_message(q, &m->id) != NULL ||
                          queue_message(pull_source(state, q), &m->id) != NULL);
        if (m->reported_us != 0 && !m->is_tried && !is_there &&
            pull_world(s).retention_secs == 0)
            sim_violation(s, "no-loss: p%llu, confirmed at %llu us, is gone",
                          (unsigned long long)i + 1,
                          (unsigned long long)m->reported_us);
        if (m->is_gone && is_there)
            sim_violation(s, "gone: p%llu was finished and is there",
                          (unsigned long long)i + 1);
    }
    if (q != NULL)
        runs_finish(s, pull_source(state, q));
}

void
pull_free(struct sim *s)
{
    if (s->pulls != NULL)
        mem_free(s->pulls->all);
    mem_free(s->pulls);
}
