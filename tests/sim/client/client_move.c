/* Simulates the source side of moves to another cluster. SQS clients use a queue and its
 * dead-letter queue while an operator closes their fence, aborts the move several times, and
 * finally completes it. The file also implements the mutants of the fence.
 *
 *   fence-frozen  No message enters or leaves a queue while its fence is closed, also across
 *                 failovers.
 *   fence-export  Every confirmed message that no client has tried to delete is in the queues when
 *                 the move completes.
 *   fence-moved   The move completes, and the placeholders stay empty. */
#include "base/mem.h"
#include "broker/core/internal.h"
#include "broker/operator/fence.h"
#include "broker/stateless/api.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/client/client.h"
#include "tests/sim/mutant/mutant.h"
#include "tests/sim/segments.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DEAD_QUEUE   "moving-dead"
#define MESSAGES_MAX 4096
#define CLOSINGS_MAX 1024
#define BODY_BYTES   8

/* The contents of the queues when the operator first saw one closing of their fence. */
struct closing {
    uint64_t digest;
    uint64_t epoch; /* The leader epoch of that observation, or 0 if there was none. */
};

struct move_world {
    uint32_t sent;
    bool is_confirmed[MESSAGES_MAX];
    bool is_deleted[MESSAGES_MAX]; /* True if a client has tried to delete the message. */
    bool is_exported[MESSAGES_MAX];
    /* The operator stores the index of a closing in fence.target, which the source cluster does not
     * interpret. Closings can be rolled back, so the latest one need not be the current one. */
    uint32_t closing_count;
    struct closing closings[CLOSINGS_MAX];
};

bool
move_is_simulated(const struct sim *s)
{
    return s->options.world % 5 == 2;
}

struct move_world *
move_world_new(void)
{
    return mem_calloc(1, sizeof(struct move_world));
}

static uint32_t
number_of(const struct blob *body)
{
    char text[BODY_BYTES + 1] = "";
    memcpy(text, body->data, BODY_BYTES);
    return (uint32_t)strtoul(text, NULL, 10);
}

static const struct queue *
find(const struct state *state, const char *name)
{
    return state_queue_by_name(state, slice_from_text(name));
}

/* --- The operator --- */

static void
create(struct sim_node *n)
{
    const struct queue *dead = find(replica_state(n->replica), DEAD_QUEUE);
    struct queue_spec spec = {.name = slice_from_text(dead == NULL ? DEAD_QUEUE : MOVE_QUEUE)};
    uint64_t batch;
    settings_defaults(TIER_STANDARD, spec.settings);
    if (dead != NULL) {
        spec.settings[SETTING_DEAD_LETTER_QUEUE] = dead->number;
        spec.settings[SETTING_MAX_DELIVERIES] = 1;
        spec.settings[SETTING_DEFAULT_DURABILITY] = 2;
    }
    (void)!broker_create_queue(replica_broker(n->replica), &spec, &batch);
}

/* Returns a hash of which message is in which queue. Marks the messages in ret_has unless it is
 * NULL. */
static uint64_t
digest_of(const struct fence_group *group, bool *ret_has)
{
    uint64_t digest = 0;
    for (uint32_t i = 0; i < group->count; i++) {
        struct message_walk walk = walk_begin(group->members[i], WALK_ALL);
        for (const struct message *m; (m = walk_next(&walk)) != NULL;) {
            uint64_t x = (uint64_t)number_of(m->body) * 2 + i + 1;
            digest += x * x * x;
            if (ret_has != NULL)
                ret_has[number_of(m->body)] = true;
        }
    }
    return digest;
}

static void
check_frozen(struct sim *s, const struct sim_node *n, const struct fence_group *group)
{
    struct closing *closing = &s->move->closings[get_u32(group->members[0]->fence.target.b)];
    struct closing now = {digest_of(group, NULL), n->epoch};
    if (closing->epoch == 0)
        *closing = now;
    if (closing->digest != now.digest)
        sim_violation(s, "fence-frozen: the messages of a frozen queue have changed");
}

/* Returns the phase to which the operator wants to change the fence of q now. */
static enum fence_phase
next_phase(struct sim *s, const struct queue *q)
{
    bool is_late = s->now_us > s->options.duration_ms * 800;
    enum fence_phase phase = q->fence.phase;
    if (phase == FENCE_CLOSED && !is_late)
        return sim_chance(s, 40) ? FENCE_NONE : phase;
    if (phase == FENCE_MOVED || (phase == FENCE_CLOSED && !fence_is_settled(q)))
        return phase;
    return sim_chance(s, phase == FENCE_NONE && !is_late ? 50 : 300) ? phase + 1 : phase;
}

static void
operate(struct sim *s, struct sim_node *n, const struct queue *q)
{
    struct broker *b = replica_broker(n->replica);
    struct fence_group group;
    struct queue_fence fence = q->fence;
    if (q->fence.phase != FENCE_NONE)
        fence_members(b->state, &q->fence.move, &group);
    else if (fence_plan(b->state, q, &group).kind != OBSTACLE_NONE)
        sim_violation(s, "fence-moved: the queue cannot move");
    if (q->fence.phase == FENCE_CLOSED || q->fence.phase == FENCE_COMMITTED)
        check_frozen(s, n, &group);
    fence.phase = (uint8_t)next_phase(s, q);
    if (fence.phase == q->fence.phase || s->move->closing_count == CLOSINGS_MAX)
        return;
    sim_log(s, "n%u changes the fence to phase %u", n->id, fence.phase);
    fence.move.b[0] = 1;
    if (fence.phase == FENCE_CLOSED)
        put_u32(fence.target.b, s->move->closing_count++);
    if (fence.phase == FENCE_MOVED) {
        memset(s->move->is_exported, 0, sizeof s->move->is_exported);
        (void)digest_of(&group, s->move->is_exported);
        (void)!broker_finish_move(b, &group);
        return;
    }
    broker_set_fence(b, &group, fence.phase == FENCE_NONE ? &(struct queue_fence){0} : &fence);
    if (fence.phase == FENCE_CLOSED)
        check_frozen(s, n, &group);
}

static void
operator_wake(struct sim *s, struct sim_client *c)
{
    struct sim_node *n = sim_leader(s);
    if (n != NULL && s->has_queue && s->now_us >= n->paused_until_us &&
        replica_accepts_commands(n->replica)) {
        const struct queue *q = find(replica_state(n->replica), MOVE_QUEUE);
        c->is_gone = s->now_us >= c->leave_us && q != NULL && q->fence.phase == FENCE_MOVED;
        if (q == NULL)
            create(n);
        else
            operate(s, n, q);
        sim_node_wake(s, n);
    }
    client_wake_in(s, c, sim_range(s, 20000, 100000));
}

/* --- The SQS clients --- */

static struct api_request *
make_request(struct sim *s, struct sim_client *c)
{
    enum api_operation operation = c->pull.has_handle ? API_DELETE
                                   : s->move->sent < MESSAGES_MAX && sim_chance(s, 600)
                                       ? API_SEND
                                       : API_RECEIVE;
    struct api_request *request =
        api_request_new(operation, c->conn->number, slice_from_text(MOVE_QUEUE), 1);
    assert(request != NULL);
    c->pull.has_handle = false;
    if (operation == API_DELETE) {
        request->handles[0] = c->pull.handle;
        s->move->is_deleted[c->pull.sent] = true;
    } else if (operation == API_SEND) {
        char body[BODY_BYTES + 1];
        c->pull.sent = s->move->sent++;
        (void)snprintf(body, sizeof body, "%08u", (unsigned)c->pull.sent % MESSAGES_MAX);
        request->send->publish.body = blob_copy(slice_of(body, BODY_BYTES));
        request->send->publish.fields.type = 1;
    } else {
        request->has_lease = request->has_wait = true;
        request->lease_secs = request->wait_secs = 1;
    }
    return request;
}

void
move_wake(struct sim *s, struct sim_client *c)
{
    if (c->is_move_operator) {
        operator_wake(s, c);
        return;
    }
    bool is_asking = c->conn != NULL && c->pull.conn == c->conn->number;
    c->is_gone = s->now_us >= c->leave_us;
    if (c->is_gone || (is_asking && s->now_us > c->pull.asked_us + c->timeout_us))
        client_drop(s, c);
    if (c->is_gone)
        return;
    if (c->conn == NULL)
        c->conn = sim_conn_open(s, c->id);
    if (c->conn != NULL && c->pull.conn != c->conn->number) {
        c->pull.conn = c->conn->number;
        c->pull.asked_us = s->now_us;
        sim_conn_send(s, c->conn, &make_request(s, c)->rpc);
    }
    client_wake_in(s, c, sim_range(s, 20000, 150000));
}

void
move_got(struct sim *s, struct sim_client *c, const struct api_request *reply)
{
    c->pull.conn = 0;
    if (reply->operation == API_SEND && reply->code == 0 && reply->results[0].code == 0)
        s->move->is_confirmed[c->pull.sent] = true;
    /* The client abandons half of the messages, which then move to the dead-letter queue. */
    if (reply->operation == API_RECEIVE && reply->message_count > 0 && sim_chance(s, 500)) {
        c->pull.handle = reply->messages[0].handle;
        c->pull.has_handle = true;
        c->pull.sent = number_of(reply->messages[0].body);
    }
}

void
move_finish(struct sim *s, const struct state *state)
{
    const struct move_world *w = s->move;
    if (w == NULL)
        return;
    for (const char *const *name = (const char *[]){MOVE_QUEUE, DEAD_QUEUE, NULL}; *name != NULL;
         name++) {
        const struct queue *q = find(state, *name);
        if (q == NULL || q->fence.phase != FENCE_MOVED || q->counts.messages > 0)
            sim_violation(s, "fence-moved: %s is not an empty placeholder", *name);
    }
    for (uint32_t i = 0; i < w->sent; i++)
        if (w->is_confirmed[i] && !w->is_deleted[i] && !w->is_exported[i])
            sim_violation(s, "fence-export: the confirmed message %u has not moved", i);
}

/* --- Mutants --- */

WRAPPED(fence_postpones);
WRAPPED(api_handle);

bool
__wrap_fence_postpones(struct broker *b, struct timer *timer)
{
    return !mutant_breaks(BROKEN_FENCE_TIMERS) && __real_fence_postpones(b, timer);
}

void
__wrap_api_handle(struct broker *b, struct api_request *request)
{
    struct queue *q =
        mutant_breaks(BROKEN_FENCE_SEND) && request->operation == API_SEND
            ? state_queue_by_name(b->state, slice_of(request->queue, request->queue_size))
            : NULL;
    uint8_t phase = q == NULL ? FENCE_NONE : q->fence.phase;
    if (q != NULL)
        q->fence.phase = FENCE_NONE;
    __real_api_handle(b, request);
    if (q != NULL)
        q->fence.phase = phase;
}
