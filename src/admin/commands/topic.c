/* Implements the commands that are specific to topics and subscriptions: list, pause,
 * resume and replay start. The create, show, set and delete commands are shared with
 * queues. */
#include "admin/commands/topic.h"

#include "admin/authz.h"
#include "admin/commands/table.h"
#include "admin/commands/task.h"
#include "base/plural.h"
#include "broker/dead_letters.h"
#include "broker/topics.h"

#include <string.h>

#define DAY_MS 86400000

static uint64_t
now_ms(const struct command *command)
{
    return broker_cluster_time_ms(replica_broker(command->node->replica));
}

/* --- Topics --- */

static uint64_t
archived(const struct topic *t)
{
    return t->end.sequence - topic_seek(t, 0).sequence;
}

static void
put_topic(struct json_writer *w, const struct queue *q)
{
    json_put_string(w, "topic", name_plain_text(q->name));
    json_put_u64(w, "subscriptions", q->topic->subscription_count);
    json_put_u64(w, "published", q->topic->end.sequence - 1);
    json_put_u64(w, "archive_messages", archived(q->topic));
    json_put_u64(w, "archive_bytes", topic_archive_bytes(q->topic));
    json_put_u64(w, "archive_since_ms", q->topic->since_ms);
}

void
command_show_topic(struct command *command,
                   struct json_writer *w,
                   const struct queue *q)
{
    const struct topic *t = q->topic;
    char since[COMMAND_TIME_BYTES];
    command_time(t->since_ms, since);
    put_topic(w, q);
    bytes_printf(&command->text,
                 "\npublished %llu, subscriptions %u"
                 "\narchive: %llu message%s, %llu bytes, all since %s",
                 (unsigned long long)t->end.sequence - 1, t->subscription_count,
                 (unsigned long long)archived(t), plural(archived(t)),
                 (unsigned long long)topic_archive_bytes(t), since);
}

static void
list_topic(struct command *command, struct json_writer *w, const struct queue *q)
{
    (void)command;
    if (q->topic == NULL)
        return;
    json_object_begin(w, NULL);
    put_topic(w, q);
    json_object_end(w);
}

void
handle_topic_list(struct command *command)
{
    command_list(command, "topics", list_topic);
}

/* --- Subscriptions --- */

static void
put_subscription(struct json_writer *w, const struct subscription *sub)
{
    json_put_string(w, "subscription", sub->queue->name);
    json_put_string(w, "topic", name_plain_text(sub->topic->name));
    json_put_string(w, "state", subscription_state_name(sub));
    json_put_string(w, "kinds", sub->fields.filter.kinds);
    json_put_string(w, "prefix", sub->fields.filter.prefix);
    json_put_u64(w, "lag", subscription_lag(sub));
    json_put_u64(w, "missed", sub->fields.missed);
}

static void
show_latest(struct command *command,
            struct json_writer *w,
            const struct queue *q,
            enum task_kind kind)
{
    const struct queue_task *task;
    for (uint32_t age = 0; (task = task_by_age(q, age)) != NULL; age++) {
        if (task->kind != kind)
            continue;
        command_put_task(command, w, task_kind_name(kind), q, task);
        return;
    }
}

void
command_show_subscription(struct command *command,
                          struct json_writer *w,
                          const struct queue *q)
{
    const struct subscription *sub = q->subscription;
    const struct subscription_fields *f = &sub->fields;
    bool is_today = f->day == now_ms(command) / DAY_MS;
    uint32_t replays = is_today ? f->replays : 0;
    uint32_t redrives = is_today ? f->redrives : 0;
    put_subscription(w, sub);
    json_put_u64(w, "replays_today", replays);
    json_put_u64(w, "redrives_today", redrives);
    bytes_printf(&command->text,
                 "\ntopic %s, kinds %s, prefix %s"
                 "\n%s: lag %llu, missed %llu"
                 "\ntoday (UTC): replays %u, redrives %u",
                 name_plain_text(sub->topic->name),
                 f->filter.kinds[0] != '\0' ? f->filter.kinds : "(all)",
                 f->filter.prefix[0] != '\0' ? f->filter.prefix : "(none)",
                 subscription_state_name(sub),
                 (unsigned long long)subscription_lag(sub),
                 (unsigned long long)f->missed, replays, redrives);
    show_latest(command, w, q, TASK_REPLAY);
    show_latest(command, w, q, TASK_REDRIVE);
}

static void
list_subscription(struct command *command, struct json_writer *w, const struct queue *q)
{
    if (q->subscription == NULL)
        return;
    json_object_begin(w, NULL);
    put_subscription(w, q->subscription);
    json_put_u64(w, "messages", q->counts.messages);
    json_put_u64(w, "dead_letter",
                 dead_letters_count(replica_state(command->node->replica), q));
    json_object_end(w);
}

void
handle_subscription_list(struct command *command)
{
    command_list(command, "subscriptions", list_subscription);
}

/* Pauses or resumes a subscription. Both require a permission on the topic, because the
 * topic's owner revokes a subscription by pausing it. */
void
handle_pause_or_resume(struct command *command)
{
    const struct queue *q = command_find(command, KIND_SUBSCRIPTION, command->args[0]);
    struct json_writer w;
    if (q == NULL ||
        !caller_require(command, ACCESS_TO_SET, q->subscription->topic->name))
        return;
    bool is_pause = strcmp(command->argv[1], "pause") == 0;
    unsigned code =
        broker_set_paused(replica_broker(command->node->replica), q, is_pause);
    if (code != 0) {
        command_fail_code(command, code);
        return;
    }
    json_write_begin(&w, &command->json);
    list_subscription(command, &w, q);
    bytes_printf(&command->text, "subscription %s is %s; its lag is %llu", q->name,
                 is_pause ? "paused" : "resumed",
                 (unsigned long long)subscription_lag(q->subscription));
    command_reply(command);
}

/* --- Replays --- */

void
command_refuse_range(struct command *command,
                     const struct queue *topic,
                     uint64_t from_ms,
                     uint64_t to_ms)
{
    char from[COMMAND_TIME_BYTES], since[COMMAND_TIME_BYTES], now[COMMAND_TIME_BYTES];
    const char *wrong = from_ms > now_ms(command)       ? "in the future"
                        : to_ms != 0 && to_ms < from_ms ? "after its end"
                        : to_ms == from_ms              ? "the same as its end"
                                           : "before the start of the archive";
    command_time(from_ms, from);
    command_time(topic->topic->since_ms, since);
    command_time(now_ms(command), now);
    command_refuse(command, FAILURE_RANGE,
                   "the range begins at %s, which is %s: topic %s has %llu message%s "
                   "from %s up to now, %s",
                   from, wrong, name_plain_text(topic->name),
                   (unsigned long long)archived(topic->topic),
                   plural(archived(topic->topic)), since, now);
}

void
handle_replay_start(struct command *command)
{
    const struct options *o = &command->options;
    const char *name = o->subscription != NULL ? o->subscription : command->own_queue;
    if (name == NULL) {
        command_fail(command, EXIT_USAGE, "a replay requires --subscription NAME");
        return;
    }
    struct task_spec spec = {
        .kind = o->is_dry_run ? TASK_DRY_REPLAY : TASK_REPLAY,
        .credential = command->grant.credential,
        .rate = (uint32_t)o->rate,
        .key = slice_from_text(o->key != NULL ? o->key : ""),
    };
    const struct queue *q = command_find(command, KIND_SUBSCRIPTION, name);
    if (q == NULL || !caller_require(command, ACCESS_MANAGE, name) ||
        !command_read_time(command, o->from, &spec.from_ms) ||
        !command_read_time(command, o->to, &spec.before_ms))
        return;
    unsigned code = broker_start_task(replica_broker(command->node->replica), q, &spec);
    if (code == FAILURE_RANGE)
        command_refuse_range(command, q->subscription->topic, spec.from_ms,
                             spec.before_ms);
    else
        command_reply_start(command, q, &spec, code);
}
