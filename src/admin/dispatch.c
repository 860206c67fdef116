/* Errands: three lists: held until leadership is settled, waiting for their batch or
 * reply, forwarded to the leader. */
#include "admin/dispatch.h"

#include "admin/command.h"
#include "admin/registry.h"
#include "base/limits.h"
#include "base/mem.h"
#include "broker/audit.h"
#include "protocol/websocket/reply.h"

#define REPLY_MAX_BYTES (LIMIT_FRAME_BYTES - 64)

/* For a forwarded command that another node asked for. */
struct asked {
    struct node *node; /* outlives control and cluster, which may be NULL by then */
    uint64_t peer;
    uint64_t id;
};

void
dispatcher_init(struct dispatcher *e, struct node *n)
{
    e->node = n;
    list_init(&e->deferred);
    list_init(&e->waiting);
    list_init(&e->forwarded);
}

/* --- to the leader and back --- */

static void
forward(struct dispatcher *e, struct command *command, uint64_t leader)
{
    struct bytes body = {.is_secret = true};
    command->id = ++e->next_id;
    command->peer = leader;
    bytes_put_u64(&body, command->id);
    command_write(command, &body);
    cluster_send_user(e->node->cluster, leader, CONTROL_REQUEST,
                      slice_of(body.data, body.size));
    bytes_fini(&body);
    list_push_back(&e->forwarded, &command->link);
}

void
control_request_peer(struct node *n,
                     uint64_t peer,
                     const char *line,
                     void (*done_cb)(void *ctx, struct command *command),
                     void *done_ctx)
{
    struct command *command = command_new(n, done_cb, done_ctx);
    if (command_read(command, slice_from_text(line)) == ST_OK)
        forward(control_dispatcher(n->control), command, peer);
    else
        command_fail(command, EXIT_USAGE, "that is no command");
}

static void
asked_done_cb(void *ctx, struct command *command)
{
    struct asked *asked = ctx;
    struct bytes body = {.is_secret = true};
    if (asked->node->cluster == NULL) { /* stopping: its caller's deadline answers */
        mem_free(asked);
        return;
    }
    if (command->json.size + command->text.size > REPLY_MAX_BYTES) {
        bytes_clear(&command->json);
        bytes_clear(&command->text);
        command->exit = EXIT_REFUSED;
        bytes_printf(&command->text,
                     "the answer is too long to be passed on: ask node %llu, which "
                     "leads",
                     (unsigned long long)asked->node->config->node_id);
    }
    bytes_put_u64(&body, asked->id);
    bytes_put_u8(&body, (uint8_t)command->exit);
    bytes_put_block(&body, slice_of(command->json.data, command->json.size));
    bytes_put_block(&body, slice_of(command->text.data, command->text.size));
    cluster_send_user(asked->node->cluster, asked->peer, CONTROL_REPLY,
                      slice_of(body.data, body.size));
    bytes_fini(&body);
    mem_free(asked);
}

/* Leadership begins here, or is being handed over: who leads is known in a moment. */
static bool
is_between_leaders(const struct node *n, const struct replica_status *status)
{
    return replica_is_transferring(n->replica) ||
           (status->log.leader == n->config->node_id && !status->is_serving &&
            !status->is_fenced);
}

/* One step of a command, which may be gone afterwards. */
static void
act(struct command *command, void (*step_cb)(struct command *command))
{
    struct broker *b = replica_broker(command->node->replica);
    broker_set_actor(b, &command->actor);
    step_cb(command);
    broker_set_actor(b, NULL);
}

void
dispatcher_run(struct dispatcher *e, struct command *command)
{
    struct node *n = e->node;
    struct replica_status status;
    enum command_routing place = command_routing(command);
    bool was_forwarded = command->done_cb == asked_done_cb; /* never twice */
    replica_get_status(n->replica, &status);
    if ((place == COMMAND_AT_LEADER || place == COMMAND_BY_PERMISSION) &&
        is_between_leaders(n, &status))
        list_push_back(&e->deferred, &command->link);
    else if (place == COMMAND_HERE || status.is_serving)
        act(command, command_run);
    else if (was_forwarded ||
             command->own_queue != NULL) /* no frame has a client of wss */
        command_fail(command, EXIT_NO_LEADER, "the leader has just changed: try again");
    else if (n->is_removed && place != COMMAND_AT_LEADER_IF_ANY)
        command_reply_removed(command);
    else if (!n->is_removed && status.log.leader != 0 &&
             status.log.leader != n->config->node_id)
        forward(e, command, status.log.leader);
    else if (place == COMMAND_AT_LEADER_IF_ANY)
        command_run(command);
    else
        command_fail(command, EXIT_NO_LEADER,
                     "there is no leader now: a majority of nodes must be up");
}

void
dispatcher_begin(struct dispatcher *e, struct command *command, struct slice line)
{
    if (command_read(command, line) == ST_OK)
        dispatcher_run(e, command);
    else
        command_fail(command, EXIT_USAGE,
                     "a line {\"argv\":[\"noun\",\"verb\"]} is wanted");
}

static enum status
take_reply(struct dispatcher *e, struct slice body)
{
    struct reader r = reader_of(body);
    uint64_t id = read_u64(&r);
    uint8_t exit = read_u8(&r);
    struct slice json = read_block(&r, REPLY_MAX_BYTES);
    struct slice text = read_block(&r, REPLY_MAX_BYTES);
    if (!reader_done(&r))
        return ST_INVALID;
    LIST_FOREACH (node, &e->forwarded) {
        struct command *command = CONTAINER_OF(node, struct command, link);
        if (command->id != id)
            continue;
        command->exit = (enum control_exit)exit;
        bytes_put_slice(&command->json, json);
        bytes_put_slice(&command->text, text);
        command_done(command);
        break;
    }
    return ST_OK; /* one that came after its deadline is no offence */
}

enum status
dispatcher_frame(struct dispatcher *e, uint64_t peer, uint8_t kind, struct slice body)
{
    if (kind == CONTROL_REPLY)
        return take_reply(e, body);
    if (kind != CONTROL_REQUEST || body.size < 8)
        return ST_INVALID;
    struct asked *asked = mem_calloc(1, sizeof *asked);
    *asked = (struct asked){.node = e->node, .peer = peer, .id = get_u64(body.data)};
    dispatcher_begin(e, command_new(e->node, asked_done_cb, asked),
                     slice_of(body.data + 8, body.size - 8));
    return ST_OK;
}

/* --- waiting --- */

void
command_wait_batch(struct command *command, uint64_t batch)
{
    struct node *n = command->node;
    command->batch = batch;
    command->lead_count = replica_lead_count(n->replica);
    list_push_back(&control_dispatcher(n->control)->waiting, &command->link);
}

bool
command_may_decide(struct command *command)
{
    struct node *n = command->node;
    if (broker_is_leading(replica_broker(n->replica)) &&
        !replica_is_transferring(n->replica)) {
        broker_set_actor(replica_broker(n->replica), &command->actor);
        return true;
    }
    list_push_back(&control_dispatcher(n->control)->deferred, &command->link);
    return false;
}

uint64_t
command_wait_reply(struct command *command)
{
    command->id = CONTROL_CONN | ++control_dispatcher(command->node->control)->next_id;
    command_wait_batch(command, UINT64_MAX); /* the reply comes, or the term ends */
    return command->id;
}

static bool
is_late(struct command *command, uint64_t now_ms)
{
    if (now_ms < command->deadline_ms)
        return false;
    command_fail(command, EXIT_NO_LEADER, "no answer from a majority within %d s",
                 CONTROL_DEADLINE_MS / 1000);
    return true;
}

static void
tick_held(struct dispatcher *e, uint64_t now_ms)
{
    LIST_FOREACH_SAFE (node, &e->deferred) {
        struct command *command = CONTAINER_OF(node, struct command, link);
        struct replica_status status;
        replica_get_status(e->node->replica, &status);
        if (is_late(command, now_ms) || status.log.leader == 0 ||
            is_between_leaders(e->node, &status))
            continue;
        list_remove(&command->link);
        dispatcher_run(e, command);
    }
}

/* Answers, or goes on with the next step. */
static void
batch_is_there(struct command *command)
{
    if (command->then_cb == NULL) {
        command_done(command);
        return;
    }
    list_remove(&command->link);
    act(command, command->then_cb);
}

void
dispatcher_handle_reply(struct dispatcher *e, const struct request *r)
{
    const struct config *config = e->node->config;
    const struct reply_names names = {config->instance_type, config->region};
    LIST_FOREACH (node, &e->waiting) {
        struct command *command = CONTAINER_OF(node, struct command, link);
        if (command->id != r->rpc.conn)
            continue;
        reply_format(r, &names, &command->json);
        command_done(command);
        return;
    }
}

static void
tick_waiting(struct dispatcher *e, uint64_t now_ms)
{
    bool is_moving = replica_is_transferring(e->node->replica);
    LIST_FOREACH_SAFE (node, &e->waiting) {
        struct command *command = CONTAINER_OF(node, struct command, link);
        enum status st =
            replica_batch_status(e->node->replica, command->lead_count, command->batch);
        if (st == ST_OK && command->then_cb != NULL && is_moving)
            (void)is_late(command, now_ms); /* its next step may not begin now */
        else if (st == ST_OK)
            batch_is_there(command);
        else if (st == ST_CLOSED)
            command_fail(command, EXIT_NO_LEADER,
                         "leadership was lost meanwhile: whether it happened is not "
                         "known; look and try again");
        else
            (void)is_late(command, now_ms);
    }
}

/* It only looks, and so need not wait for a node that no longer leads, and may be frozen. */
static void
ask_again(struct dispatcher *e, struct command *command)
{
    list_remove(&command->link);
    dispatcher_run(e, command);
}

/* Whose node is cut off gets no answer any more. A removal does that to the node it is
 * about, before the answer can leave. */
static void
tick_forwarded(struct dispatcher *e, uint64_t now_ms)
{
    struct node *n = e->node;
    LIST_FOREACH_SAFE (node, &e->forwarded) {
        struct command *command = CONTAINER_OF(node, struct command, link);
        struct cluster_peer_info info;
        struct replica_status status;
        replica_get_status(n->replica, &status);
        bool is_reached = cluster_peer(n->cluster, command->peer, &info) == ST_OK &&
                          info.is_connected;
        if (command->peer != status.log.leader &&
            command_routing(command) == COMMAND_AT_LEADER_IF_ANY)
            ask_again(e, command);
        else if (is_reached)
            (void)is_late(command, now_ms);
        else if (n->is_removed)
            command_reply_removed(command);
        else
            command_fail(command, EXIT_NO_LEADER,
                         "the leader, node %llu, is no longer reached: whether it "
                         "happened is not known; look and try again",
                         (unsigned long long)command->peer);
    }
}

void
dispatcher_tick(struct dispatcher *e, uint64_t now_ms)
{
    tick_held(e, now_ms);
    tick_waiting(e, now_ms);
    tick_forwarded(e, now_ms);
}

static void
fail_all(struct list *commands)
{
    struct list_node *node;
    while ((node = list_first(commands)) != NULL)
        command_fail(CONTAINER_OF(node, struct command, link), EXIT_FAILED,
                     "the node is stopping");
}

void
dispatcher_end(struct dispatcher *e)
{
    fail_all(&e->deferred);
    fail_all(&e->waiting);
    fail_all(&e->forwarded);
}
