/* Implements the admin command "queue fence". While holdfastctl moves a queue or topic
 * to another cluster, it sends this command to the source cluster to read or change the
 * phase of the move (broker/operator/fence.h). Each request is idempotent. A request that
 * changes the phase includes the id of the move, so a delayed request cannot affect a
 * later move of the same queue. */
#include "broker/operator/fence.h"
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/table.h"
#include "base/mem.h"
#include "broker/tenant/access.h"
#include "queue/fence.h"
#include "queue/jobs/withdrawn.h"
#include "queue/tenant/access.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "replica/clock.h"

#include <stdlib.h>
#include <string.h>

/* Lists the access keys that may publish to or consume from a member of the group. It omits the keys
 * that administer the whole cluster, because the target cluster has its own. */
static void
put_keys(struct json_writer *w, const struct state *s, const struct fence_group *group)
{
    json_array_begin(w, "keys");
    for (struct tree_node *n = tree_first(&s->access); n != NULL; n = tree_next(n)) {
        const struct record_access *f = &CONTAINER_OF(n, struct stored_access, in_access)->fields;
        struct access_key key = {.number = f->number};
        const char *error = NULL;
        if (access_rules_parse(f->rules, &key, &error) != ST_OK ||
            access_allows(s, &key, ALL_NAMES, ACCESS_ADMIN))
            continue;
        bool is_needed = false;
        for (uint32_t i = 0; i < group->count && !is_needed; i++)
            is_needed =
                access_allows(s, &key, group->members[i]->name, ACCESS_PUBLISH | ACCESS_CONSUME);
        if (is_needed)
            json_put_text(w, NULL, f->id);
    }
    json_array_end(w);
}

/* Writes the links through which q sends messages to other queues. holdfastctl compares them
 * between the source and the target cluster before it commits a move. */
static void
put_links(struct json_writer *w, const struct command *command, const struct queue *q)
{
    const struct queue *to = queue_dead_target(command_state(command), q);
    json_put_u64(w, "subscriptions", q->topic != NULL ? q->topic->subscription_count : 0);
    json_put_string(w, "dead_letter_queue", to != NULL ? to->name : "");
}

static void
put_members(struct json_writer *w, const struct command *command, const struct fence_group *group)
{
    uint64_t in_flight = 0, withdrawn = 0;
    bool is_settled = true;
    json_array_begin(w, "members");
    for (uint32_t i = 0; i < group->count; i++) {
        const struct queue *q = group->members[i];
        in_flight += q->counts.in_flight;
        withdrawn += q->withdrawn == NULL ? 0 : q->withdrawn->by_session.count;
        is_settled = is_settled && queue_is_frozen(q) && fence_is_settled(q);
        json_object_begin(w, NULL);
        json_put_string(w, "name", q->name);
        json_put_string(w, "kind", command_kind_name(command_kind_of(command, q)));
        json_put_u64(w, "messages", q->counts.messages);
        put_links(w, command, q);
        json_object_end(w);
    }
    json_array_end(w);
    json_put_u64(w, "in_flight", in_flight);
    json_put_u64(w, "withdrawn", withdrawn);
    json_put_bool(w, "settled", is_settled);
}

/* Replies with the current state of q's move to another cluster. If the queue does not
 * exist, q is NULL and the group is empty. */
static void
reply(struct command *command,
      const struct queue *q,
      const struct fence_group *group,
      bool has_keys)
{
    const char *phase = q == NULL ? "absent" : fence_phase_name(q->fence.phase);
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "cluster", command_cluster_id(command).text);
    json_put_string(&w, "phase", phase);
    if (q != NULL && q->fence.phase != FENCE_NONE) {
        json_put_string(&w, "move", command_id(&q->fence.move).text);
        json_put_string(&w, "target", command_id(&q->fence.target).text);
    }
    if (q != NULL)
        put_links(&w, command, q);
    put_members(&w, command, group);
    if (has_keys)
        put_keys(&w, command_state(command), group);
    json_object_end(&w);
    bytes_put_text(&command->text, phase);
    command_reply(command);
}

static void
describe_obstacle(struct bytes *out, struct fence_obstacle obstacle)
{
    const char *member = obstacle.member->name;
    const char *other = obstacle.other == NULL ? "" : name_plain_text(obstacle.other->name);
    if (obstacle.kind == OBSTACLE_SIZE)
        bytes_printf(out,
                     "more than %d queues would have to move with it, or its chain of dead-letter "
                     "exchanges is too long. Delete some subscriptions or queues first",
                     FENCE_GROUP_MAX - 1);
    else if (obstacle.kind == OBSTACLE_RESERVED && name_is_holding(slice_from_text(member)))
        bytes_printf(out, "%s moves only with its exchange. Use 'topic move' for that", member);
    else if (obstacle.kind == OBSTACLE_RESERVED)
        bytes_printf(out,
                     "%s belongs to an AMQP client of this cluster. Let its consumer empty it "
                     "and unsubscribe or disconnect first",
                     member);
    else if (obstacle.kind == OBSTACLE_FROZEN)
        bytes_printf(out, "%s is part of another move or of a restore. Finish or cancel that first",
                     member);
    else if (obstacle.kind == OBSTACLE_ADDED)
        bytes_printf(out,
                     "%s was attached as a dead-letter, subscribed or fallback queue "
                     "after the move had begun. Start a new move, which includes it",
                     member);
    else if (obstacle.kind == OBSTACLE_DEAD_LETTERS)
        bytes_printf(out,
                     "the queue %s would stay, but sends its dead letters to %s. Move "
                     "%s instead, or "
                     "change its setting dead-letter-queue",
                     other, member, other);
    else if (obstacle.kind == OBSTACLE_DELAY_QUEUE)
        bytes_printf(out,
                     "the queue %s would stay, but can forward messages to %s by their routing "
                     "keys. Use 'topic move' on an exchange to which %s is bound, or unbind %s and "
                     "wait until it is empty",
                     other, member, other, other);
    else if (obstacle.kind == OBSTACLE_ANY_KEY)
        bytes_printf(out,
                     "the queue %s forwards messages by their routing keys, and those from %s can "
                     "name a queue that would stay. Unbind %s and wait until it is empty",
                     member, other, member);
    else if (obstacle.kind == OBSTACLE_SUBSCRIPTION)
        bytes_printf(out,
                     "the topic %s would stay, but sends messages to %s. Use 'topic "
                     "move %s' instead, "
                     "or remove the subscription",
                     other, member, other);
    else if (obstacle.kind == OBSTACLE_MISSING_QUEUE)
        bytes_put_text(out, "one of its subscriptions names a queue that does not exist. Create "
                            "that queue, or remove the subscription (see 'subscription list')");
    else if (obstacle.kind == OBSTACLE_VOLATILE)
        bytes_printf(
            out,
            "the queue %s has messages of durability 0, which a move would lose. Stop their "
            "publishers or raise the durability, and wait until they are consumed",
            member);
    else if (obstacle.kind == OBSTACLE_BEHIND)
        bytes_printf(out,
                     "the subscription %s is behind the topic %s. Resume it if it is "
                     "paused, and "
                     "wait until it has caught up",
                     member, other);
    else
        bytes_printf(out, "a task of %s is running. Wait for it, or end it with 'task cancel'",
                     other);
}

/* Returns true if the group's archived messages could expire early in the target cluster. Their
 * timestamps come from a cluster time with an offset (decision "time offset"), and an import
 * corrects only the timestamps of messages in queues. */
static bool
would_age(const struct state *s, const struct fence_group *group)
{
    for (uint32_t i = 0; i < group->count && s->time_offset.ms > CLUSTER_CLOCK_SKEW_MS; i++) {
        const struct queue *q = group->members[i];
        if (q->topic != NULL && q->topic->count > 0)
            return true;
    }
    return false;
}

/* Fills ret_group with q and the queues that must move together with q. If they cannot move,
 * sends an error reply, frees the command and returns false. */
static bool
plan(struct command *command, const struct queue *q, struct fence_group *ret_group)
{
    const struct state *s = command_state(command);
    struct fence_obstacle obstacle = fence_plan(s, q, ret_group);
    if (obstacle.kind == OBSTACLE_NONE && !would_age(s, ret_group))
        return true;
    struct bytes text = {0};
    if (obstacle.kind != OBSTACLE_NONE)
        describe_obstacle(&text, obstacle);
    else
        bytes_printf(
            &text,
            "cluster time is behind by up to %llu s, so its archive could expire early in the "
            "target cluster. Correct the clocks and run 'cluster step-time'",
            (unsigned long long)(s->time_offset.ms / 1000));
    command_refuse(command, FAILURE_NOT_NOW, "cannot move %s: %.*s", q->name, (int)text.size,
                   (const char *)text.data);
    bytes_fini(&text);
    return false;
}

/* Returns true if a move to another cluster may go from the phase `from` to the phase
 * `to`. A change to FENCE_NONE aborts the move. */
static bool
may_advance(enum fence_phase from, enum fence_phase to, bool is_forced)
{
    if (to == FENCE_NONE)
        return from <= FENCE_CLOSED || (from == FENCE_COMMITTED && is_forced);
    return to == from + 1;
}

/* Returns true if the number of queues and topics in q's move is still correct.
 * `planned` lists those that would have to move with q now. That list can change after
 * the move has begun, because settings and subscriptions can still be changed in the
 * phase FENCE_DRAINING. */
static bool
is_unchanged(const struct state *s, const struct queue *q, const struct fence_group *planned)
{
    struct fence_group *members = mem_alloc(sizeof *members);
    fence_members(s, &q->fence.move, members);
    bool is_same = members->count == planned->count;
    mem_free(members);
    return is_same;
}

static bool
is_settled(const struct fence_group *group)
{
    for (uint32_t i = 0; i < group->count; i++)
        if (!fence_is_settled(group->members[i]))
            return false;
    return true;
}

/* Changes the phase of q's move. On failure, sends an error reply, frees the command and returns
 * false. */
static bool
advance(struct command *command,
        const struct queue *q,
        struct queue_fence fence,
        struct fence_group *group)
{
    struct broker *b = command_broker(command);
    const struct state *s = command_state(command);
    const char *error = NULL;
    bool needs_plan = fence.phase == FENCE_DRAINING || fence.phase == FENCE_CLOSED;
    if (q->fence.phase != FENCE_NONE && uuid_compare(&q->fence.move, &fence.move) != 0)
        error = "another move of it is in progress";
    else if (q->fence.phase == fence.phase)
        return true;
    else if (!may_advance(q->fence.phase, fence.phase, command->options.is_forced))
        error = "the move is in another phase";
    else if (needs_plan && !plan(command, q, group))
        return false;
    else if (fence.phase == FENCE_CLOSED && !is_unchanged(s, q, group))
        error = "its dead-letter queues or subscriptions have changed during the move";
    if (error == NULL && !needs_plan)
        fence_members(s, &fence.move, group);
    if (error == NULL && fence.phase == FENCE_COMMITTED && !is_settled(group))
        error = "some of its sessions have not ended yet";
    enum status status =
        error == NULL && fence.phase == FENCE_MOVED ? broker_finish_move(b, group) : ST_OK;
    if (status != ST_OK)
        error = status == ST_NOMEM ? "the leader's memory is full"
                                   : "the cluster has run out of queue numbers";
    if (error != NULL) {
        command_refuse(command, FAILURE_NOT_NOW, "cannot change the fence of %s from %s to %s: %s",
                       q->name, fence_phase_name(q->fence.phase), fence_phase_name(fence.phase),
                       error);
        return false;
    }
    if (fence.phase == FENCE_NONE)
        broker_set_fence(b, group, &(struct queue_fence){.phase = FENCE_NONE});
    else if (fence.phase != FENCE_MOVED)
        broker_set_fence(b, group, &fence);
    return true;
}

/* Parses the arguments of a step that changes the phase. On failure, sends an error reply, frees
 * the command and returns false. */
static bool
read_fence(struct command *command, struct queue_fence *ret_fence)
{
    ret_fence->phase = FENCE_MOVED;
    while (ret_fence->phase > FENCE_NONE &&
           strcmp(fence_phase_name(ret_fence->phase), command->args[1]) != 0)
        ret_fence->phase--;
    if (command->arg_count == 4 && command_read_id(command->args[2], &ret_fence->move) &&
        command_read_id(command->args[3], &ret_fence->target) && !uuid_is_zero(&ret_fence->move))
        return true;
    command_fail(command, EXIT_USAGE,
                 "the ids of the move and of the target cluster must be UUIDs");
    return false;
}

static void
run(struct command *command, struct fence_group *group)
{
    const struct state *s = command_state(command);
    struct slice name = slice_from_text(command->args[0]);
    const struct queue *q = state_queue_by_name(s, name);
    bool is_plan = strcmp(command->args[1], "plan") == 0;
    struct queue_fence fence;
    if (!is_plan && strcmp(command->args[1], "status") != 0) {
        if (q == NULL) {
            command_refuse(command, FAILURE_NO_QUEUE, "there is no queue '%.300s'",
                           command->args[0]);
            return;
        }
        if (!read_fence(command, &fence) || !advance(command, q, fence, group))
            return;
        q = state_queue_by_name(s, name);
    }
    group->count = 0;
    if (q != NULL && q->fence.phase != FENCE_NONE)
        fence_members(s, &q->fence.move, group);
    else if (q != NULL && is_plan && !plan(command, q, group))
        return;
    /* Only the command that runs a move names it, and that command does so while it advances. */
    for (uint32_t i = 0; command->arg_count == 4 && i < group->count; i++)
        monitor_move_advanced(&command->node->diagnostics.monitor, group->members[i]);
    reply(command, q, group, is_plan);
}

void
handle_queue_fence(struct command *command)
{
    struct fence_group *group = mem_alloc(sizeof *group);
    run(command, group);
    mem_free(group);
}
