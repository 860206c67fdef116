/* Checker: leases. What a message's holder was promised, and what others are given:
 *
 *  one-lease      nobody gets a message before the lease of another is over,
 *  void-handle    and from then on that one's handle does nothing,
 *  max-deliveries it is given so many times at most,
 *  not-early      and not before its delay or its retry delay is over,
 *  gone           nor ever again when it was finished,
 *  key-order      where keys keep their order none is given while an earlier one lives,
 *  key-limit      where they have a limit (of one) none while another one is leased,
 *  no-loss        but as long as nobody has tried to finish it, it is there.
 *
 * Leases are written and not synced: in MODE_CHAOS a machine crash may undo one. */
#include "base/mem.h"
#include "client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PULL_MESSAGES 4

struct pulled {
    struct uuid id;
    uint64_t told_us;  /* its send was confirmed, 0 = not */
    uint64_t until_ms; /* its holder has it until then */
    uint64_t ready_ms; /* nobody is given it before; 0 = not known */
    uint32_t delay_secs;
    uint32_t given; /* times that it has left for somebody */
    bool is_tried;  /* a delete was sent */
    bool is_gone;   /* and confirmed */
};

struct pulls {
    struct pulled *all; /* by key, from 1 */
    uint64_t count;
    uint64_t capacity;
};

enum key_mode
pull_key_mode(const struct sim *s)
{
    return (enum key_mode)(s->options.world / 4 % (KEY_MODE_FAIR + 1));
}

struct blob *
pull_publish(struct sim *s, struct sim_client *c, uint32_t delay_secs)
{
    char text[16];
    if (s->pulls == NULL)
        s->pulls = mem_calloc(1, sizeof *s->pulls);
    struct pulls *p = s->pulls;
    if (p->count == p->capacity) {
        p->capacity = p->capacity == 0 ? 256 : p->capacity * 2;
        p->all = mem_realloc(p->all, p->capacity * sizeof *p->all);
    }
    p->all[p->count++] = (struct pulled){.delay_secs = delay_secs};
    c->pull.sent = p->count;
    int size = snprintf(text, sizeof text, "p%010llu%c", (unsigned long long)p->count,
                        (char)('a' + p->count % 2));
    return blob_copy(slice_of(text, (size_t)size));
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
    return key == 0 || key > s->pulls->count ? NULL : &s->pulls->all[key - 1];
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
pull_given(const struct sim *s, const struct call_message *m)
{
    return by_body(s, m->body)->given;
}

bool
pull_is_short(const struct sim *s)
{
    int left = 0;
    for (uint64_t i = 0; s->pulls != NULL && i < s->pulls->count; i++)
        left += !s->pulls->all[i].is_gone && s->pulls->all[i].given < PULL_DELIVERIES;
    return left < PULL_MESSAGES;
}

/* Given back, it may be anybody's at once; so may one whose lease was over and went
 * on by this. */
void
pull_try(struct sim *s, const struct sim_client *c, const struct call *call)
{
    struct pulled *m = by_id(s, &call->handles[0].id);
    if (call->verb == CALL_DELETE)
        m->is_tried = true;
    else if (call->handle_secs[0] == 0 && c->pull.given == m->given)
        m->until_ms = m->ready_ms = 0;
}

static void
check_given(struct sim *s,
            struct pulled *m,
            const struct call_message *got,
            uint64_t secs)
{
    unsigned long long key = key_of(s, m);
    uint64_t begin_ms = got->until_ms - 1000 * secs;
    if (m->is_gone)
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
    if (m->given >= PULL_DELIVERIES || got->deliveries > PULL_DELIVERIES)
        sim_violation(s, "max-deliveries: p%llu is given for the %uth time", key,
                      m->given + 1);
}

/* What is confirmed and was not tried to finish lives, or is dead. */
static bool
lives_before(const struct queue *q, const struct pulled *other, const struct pulled *m)
{
    if (other->told_us == 0 || uuid_compare(&other->id, &m->id) >= 0)
        return false;
    const struct message *earlier = queue_message(q, &other->id);
    return earlier != NULL && earlier->place != PLACE_DEAD;
}

/* Against the others of its key, when it is given at begin_ms. */
static void
check_key(struct sim *s,
          const struct sim_conn *conn,
          const struct pulled *m,
          uint64_t begin_ms)
{
    const struct state *state = replica_state(s->nodes[conn->node].replica);
    const struct queue *q = state_queue_by_name(state, slice_from_text(PULL_QUEUE));
    bool is_ordered = pull_key_mode(s) == KEY_MODE_ORDERED;
    bool is_limited =
        pull_key_mode(s) == KEY_MODE_LIMIT && s->options.mode == MODE_KILLS;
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

static void
hold(struct pulled *m, uint64_t until_ms)
{
    m->until_ms = until_ms;
    m->ready_ms = until_ms + 1000 * PULL_RETRY_SECS;
}

static void
told_settle(struct sim *s, const struct sim_client *c, const struct call *call)
{
    struct pulled *m = by_id(s, &call->handles[0].id);
    if (call->results[0].code != 0)
        return;
    if (s->options.mode == MODE_KILLS && (m->given != c->pull.given || m->is_gone))
        sim_violation(s,
                      "void-handle: client %u was given p%llu as the %uth and acts on "
                      "it; it was given %u times",
                      c->id, (unsigned long long)key_of(s, m), c->pull.given, m->given);
    if (call->verb == CALL_DELETE)
        m->is_gone = true;
    else if (call->handle_secs[0] > 0)
        hold(m, call->results[0].until_ms);
}

void
pull_told(struct sim *s, const struct sim_conn *conn, const struct call *call)
{
    const struct sim_client *c = &s->clients[conn->client];
    sim_say(s, "n%u -> c%u: call %u: %u, %u, %u messages", conn->node, c->id,
            call->verb, call->code, call->results[0].code, call->message_count);
    if (call->code != 0)
        return; /* the queue was lost with its leader */
    s->counts.calls++;
    if (call->verb == CALL_SEND && call->results[0].code == 0) {
        struct pulled *m = &s->pulls->all[c->pull.sent - 1];
        m->id = call->results[0].id;
        m->told_us = s->now_us;
    }
    for (uint32_t i = 0; i < call->message_count; i++) {
        const struct call_message *got = &call->messages[i];
        struct pulled *m = by_body(s, got->body);
        if (m == NULL)
            sim_violation(s, "no-phantom: a call gives what nobody sent");
        sim_say(s, "c%u has p%llu until %llu ms, given %u times", c->id,
                (unsigned long long)key_of(s, m), (unsigned long long)got->until_ms,
                got->deliveries);
        check_given(s, m, got, call->lease_secs);
        m->id = got->handle.id;
        check_key(s, conn, m, got->until_ms - 1000 * call->lease_secs);
        m->given++;
        hold(m, got->until_ms);
        s->counts.leased++;
    }
    if (call->verb == CALL_DELETE || call->verb == CALL_EXTEND)
        told_settle(s, c, call);
}

void
pull_finish(struct sim *s, const struct state *state)
{
    const struct queue *q = state_queue_by_name(state, slice_from_text(PULL_QUEUE));
    for (uint64_t i = 0; s->pulls != NULL && i < s->pulls->count; i++) {
        const struct pulled *m = &s->pulls->all[i];
        bool is_there = q != NULL && queue_message(q, &m->id) != NULL;
        if (m->told_us != 0 && !m->is_tried && !is_there)
            sim_violation(s, "no-loss: p%llu, confirmed at %llu us, is gone",
                          (unsigned long long)i + 1, (unsigned long long)m->told_us);
        if (m->is_gone && is_there)
            sim_violation(s, "gone: p%llu was finished and is there",
                          (unsigned long long)i + 1);
    }
}

void
pull_free(struct sim *s)
{
    if (s->pulls != NULL)
        mem_free(s->pulls->all);
    mem_free(s->pulls);
}
