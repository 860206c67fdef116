/* Implements queue list, pause and resume, and the show and delete commands for queues, topics and
 * subscriptions. */
#include "admin/authz.h"
#include "admin/commands/as_of.h"
#include "admin/commands/dependents.h"
#include "admin/commands/messages/forwarded.h"
#include "admin/commands/settings.h"
#include "admin/commands/subscription.h"
#include "admin/commands/table.h"
#include "admin/commands/tags.h"
#include "admin/commands/topic.h"
#include "admin/commands/trash/outlook.h"
#include "admin/page.h"
#include "broker/core/dead_letters.h"
#include "broker/core/leader_queue.h"
#include "broker/delivery/trim.h"
#include "broker/operator/deletion_warning.h"
#include "broker/operator/forwarded_tally.h"
#include "diagnostics/dead_route.h"
#include "diagnostics/declared.h"
#include "diagnostics/policies.h"
#include "diagnostics/report.h"
#include "queue/fence.h"
#include "queue/message/ledger.h"
#include "queue/senders.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"
#include "queue/work_steps.h"

#include <string.h>

/* If there are more queues than this, queue list omits their ledgers and settings, which are most
 * of the size of a row. queue show still returns them. */
#define SETTINGS_LISTED_MAX 1000
/* After this much work, `queue list` stops counting forwarded dead letters. */
#define LIST_TALLY_STEPS    (8 * WORK_TURN_STEPS)

/* Returns the word that texts use for q. */
static const char *
noun_of(const struct command *command, const struct queue *q)
{
    return topic_is_exchange(q) ? "exchange" : command_kind_name(command_kind_of(command, q));
}

static void
put_queue(struct json_writer *w, const struct command *command, const struct queue *q)
{
    struct queue_live live;
    static const char *const columns[STATS_COLUMNS] = {
        "messages",       "publishers",  "subscribers", "saved_sessions", "administrators",
        "unacknowledged", "dead_letter", "delayed",     "durable"};
    broker_queue_live(command_broker(command), q, &live);
    live.columns[STATS_DELAYED] -= live.retrying;
    json_put_string(w, "queue", q->name);
    declared_put_summary(w, q);
    json_put_string(w, "kind", command_kind_name(command_kind_of(command, q)));
    const char *purpose = reserved_name_purpose(slice_from_text(q->name));
    if (purpose != NULL)
        json_put_string(w, "amqp_purpose", purpose);
    json_put_string(w, "tier", q->tier == TIER_DEV ? "dev" : "standard");
    json_put_bool(w, "paused", q->is_paused);
    if (live.held_until_ms != 0)
        json_put_u64(w, "held_until_ms", live.held_until_ms);
    if (q->fence.phase != FENCE_NONE)
        json_put_string(w, "move_phase", fence_phase_name(q->fence.phase));
    for (size_t i = 0; i < STATS_COLUMNS; i++)
        json_put_u64(w, columns[i], live.columns[i]);
    json_put_u64(w, "retrying", live.retrying);
    json_put_u64(w, "leased", q->counts.leased);
    json_put_u64(w, "polls", live.polls);
    json_put_u64(w, "producers", q->producers.count);
    json_put_u64(w, "dedup_ids", q->dedups.count);
    json_put_u64(w, "memory_bytes", q->counts.memory_bytes);
    report_storage(w, q);
    json_put_u64(w, "received_total", q->totals.received);
    json_put_u64(w, "delivered_total", q->totals.delivered);
    json_put_u64(w, "acked_total", q->totals.acked);
    json_put_u64(w, "failed_total", q->totals.failed);
}

static void
put_settings(struct json_writer *w, const struct command *command, const struct queue *q)
{
    enum queue_kind kind = command_kind_of(command, q);
    json_object_begin(w, "settings");
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (setting_exists_for(kind, id))
            command_put_setting(w, command_state(command), id,
                                setting_shown(q->settings, id, q->settings[id]));
    json_object_end(w);
}

struct queue_list {
    struct page page;
    struct forwarded_tally tally;
};

static void
list_queue(struct page *p, const struct name_entry *e)
{
    struct command *command = p->command;
    const struct queue *q = e->queue;
    const struct state *s = command_state(command);
    if (topic_is_exchange(q) || !caller_may_see(command, q) || !page_add(p, e->part))
        return;
    const struct forwarded_holder forwarded =
        forwarded_tally_count(&CONTAINER_OF(p, struct queue_list, page)->tally, q);
    json_object_begin(&p->w, NULL);
    put_queue(&p->w, command, q);
    policy_put_names(&p->w, q);
    report_forwarded(&p->w, &forwarded);
    if (s->queue_count <= SETTINGS_LISTED_MAX) {
        report_ledger(&p->w, q);
        put_settings(&p->w, command, q);
    }
    json_object_end(&p->w);
    bytes_printf(&command->text, "%s%-24s %10llu messages %8llu in flight %8llu%s dead%s",
                 command->text.size > 0 ? "\n" : "", q->name,
                 (unsigned long long)q->counts.messages, (unsigned long long)q->counts.in_flight,
                 (unsigned long long)dead_letters_count(s, q) + forwarded.count,
                 forwarded.is_exact ? "" : "+", q->is_paused ? ", paused" : "");
    if (q->fence.phase != FENCE_NONE)
        bytes_put_text(&command->text, q->fence.phase == FENCE_MOVED ? ", moved" : ", moving");
    const char *purpose = reserved_name_purpose(slice_from_text(q->name));
    if (purpose != NULL)
        bytes_printf(&command->text, ", %s (AMQP)", purpose);
}

void
handle_queue_list(struct command *command)
{
    struct queue_list list = {
        .page = {.command = command, .follows_topics = true, .rows_cb = list_queue}};
    forwarded_tally_init(&list.tally, command_state(command), LIST_TALLY_STEPS);
    bool is_written = page_write(&list.page, "queues");
    forwarded_tally_fini(&list.tally);
    if (!is_written)
        return;
    json_object_end(&list.page.w);
    if (page_is_empty_list(&list.page))
        bytes_put_text(&command->text, caller_has(command, ACCESS_TO_SEE, ALL_NAMES)
                                           ? "there are no queues"
                                           : "there are no queues that this key may inspect");
    command_done(command);
}

static void
describe_counts(struct command *command, const struct queue *q)
{
    struct queue_live live;
    broker_queue_live(command_broker(command), q, &live);
    if (live.held_until_ms != 0)
        bytes_printf(&command->text,
                     "\ndelivery is rate-limited until %s: a snooze holds the queue, and "
                     "'queue resume %s' ends that",
                     command_time(live.held_until_ms).text, q->name);
    bytes_printf(&command->text,
                 "\nmessages %llu, in flight %llu, dead letters %llu, size %llu "
                 "bytes\nretrying %llu, delayed %llu, leased %llu, waiting polls %llu"
                 "\nresident %llu bytes, on disk %llu bytes, paged-out messages %llu, segments "
                 "%llu",
                 (unsigned long long)q->counts.messages, (unsigned long long)q->counts.in_flight,
                 (unsigned long long)dead_letters_count(command_state(command), q),
                 (unsigned long long)q->counts.memory_bytes, (unsigned long long)live.retrying,
                 (unsigned long long)(live.columns[STATS_DELAYED] - live.retrying),
                 (unsigned long long)q->counts.leased, (unsigned long long)live.polls,
                 (unsigned long long)queue_resident_bytes(q),
                 (unsigned long long)q->counts.segment_bytes, (unsigned long long)q->counts.paged,
                 (unsigned long long)q->segments.count);
    const char *separator = "\nremoved without an ack: ";
    for (enum removal_reason reason = 0; reason < REMOVAL_UNPROCESSED_REASONS; reason++) {
        if (ledger_removed(q, reason) == 0)
            continue;
        bytes_printf(&command->text, "%s%s %llu", separator, removal_reason_name(reason),
                     (unsigned long long)ledger_removed(q, reason));
        separator = ", ";
    }
}

/* Explains a queue or topic that the broker has created for an AMQP client. */
static void
describe_purpose(struct command *command, struct slice name)
{
    if (reserved_name_purpose(name) == NULL)
        return;
    bytes_printf(&command->text, "\n%s (AMQP): deleted %s", reserved_name_purpose(name),
                 name_is_temporary(name) ? "at the latest when its connection ends"
                 : name_is_holding(name) ? "when it is empty and its exchange is gone"
                 : name_is_durable(name) ? "when its client unsubscribes"
                                         : "when its last consumer leaves");
}

/* Appends a line with the value of a setting and its default. */
static void
describe_setting(struct command *command,
                 const struct queue *q,
                 enum setting_id id,
                 uint64_t default_value)
{
    const struct state *s = command_state(command);
    const struct value_text value =
        command_format_setting(s, id, setting_shown(q->settings, id, q->settings[id]));
    const struct value_text usual =
        command_format_setting(s, id, setting_shown(q->settings, id, default_value));
    bytes_printf(&command->text, "\n  %-28s ", setting_info(id)->name);
    if (value.text[0] == '\0')
        bytes_put_text(&command->text, "- (the queue was deleted)");
    else
        bytes_printf(&command->text, "%s (default %s)", value.text,
                     usual.text[0] != '\0' ? usual.text : "none");
}

/* Lists the settings that differ from their defaults. */
static void
describe_settings(struct command *command, const struct queue *q)
{
    const enum queue_kind kind = command_kind_of(command, q);
    unsigned count = 0;
    uint64_t defaults[SETTING_COUNT];
    command_default_settings(command, q->name, kind, q->tier, defaults);
    for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
        if (!setting_exists_for(kind, id) || q->settings[id] == defaults[id])
            continue;
        if (count++ == 0)
            bytes_put_text(&command->text, "\n\nChanged settings:");
        describe_setting(command, q, id, defaults[id]);
    }
    bytes_printf(&command->text,
                 "\n\nAll %ssettings have their defaults. 'queue explain %s' lists them.",
                 count > 0 ? "other " : "", q->name);
}

void
command_reply_show(struct command *command, const struct queue *q, const struct subscription *only)
{
    enum queue_kind kind = command_kind_of(command, q);
    struct json_writer w = command_begin_json(command);
    put_queue(&w, command, q);
    bytes_printf(&command->text, "%s %s (%s)", noun_of(command, q), name_plain_text(q->name),
                 q->tier == TIER_DEV ? "dev" : "standard");
    declared_describe(&command->text, q);
    policy_report(&w, &command->text, q);
    declared_report_ignored(&w, &command->text, q);
    describe_purpose(command, slice_from_text(q->name));
    if (q->is_paused)
        bytes_printf(&command->text, "\ndelivery is paused: 'queue resume %s' resumes it", q->name);
    if (q->fence.phase != FENCE_NONE)
        bytes_printf(&command->text, "\n%s %s", q->name, command_fence_text(q));
    if (kind == KIND_TOPIC) {
        command_show_topic(command, &w, q);
    } else {
        describe_counts(command, q);
        command_put_holder(command, &w, &command->text, q);
        dead_route_report(&w, &command->text, q);
    }
    if (queue_is_topic_controlled(q) || q->subscription_count > 0)
        command_show_subscriptions(command, &w, q, only);
    report_ledger(&w, q);
    put_settings(&w, command, q);
    command_put_metadata(&w, q);
    json_object_end(&w);
    describe_settings(command, q);
    command_describe_metadata(command, q);
    command_reply_query(command);
}

void
handle_show(struct command *command)
{
    const struct queue *q = command_find(command, command_noun_kind(command), command->args[0]);
    if (q != NULL)
        command_reply_show(command, q, NULL);
}

void
handle_queue_pause_or_resume(struct command *command)
{
    bool is_pause = strcmp(command->argv[1], "pause") == 0;
    const struct queue *q = command_find(command, KIND_QUEUE, command->args[0]);
    if (q == NULL)
        return;
    if (q->topic != NULL) {
        command_refuse(command, FAILURE_IS_TOPIC,
                       "%s is a topic, which has no consumers: run 'queue %s' for its "
                       "subscriptions",
                       q->name, command->argv[1]);
        return;
    }
    if (is_pause && q->purpose == PURPOSE_HOLDING) {
        command_refuse(command, FAILURE_IN_USE,
                       "%s holds the messages of a delayed exchange and has no consumers: pause "
                       "the queues that are bound to the exchange",
                       q->name);
        return;
    }
    broker_pause_queue(command_broker(command), q, is_pause);
    struct json_writer w = command_begin_json(command);
    put_queue(&w, command, q);
    json_object_end(&w);
    bytes_printf(&command->text, "delivery from %s is %s; messages %llu, in flight %llu", q->name,
                 is_pause ? "paused" : "resumed", (unsigned long long)q->counts.messages,
                 (unsigned long long)q->counts.in_flight);
    if (is_pause && queue_has_ttl(q) && !queue_forwards(q) &&
        (trim_may_expire(q, NULL) || !q->stops_ttl))
        bytes_printf(&command->text,
                     "\nwarning: a time to live deletes messages also during the pause%s",
                     trash_accepts(q, TRASH_EXPIRED) ? DELETION_TRASH_NOTE : "");
    command_reply(command);
}

void
command_reply_delete(struct command *command, const struct queue *q, enum queue_kind named_kind)
{
    const char *noun = noun_of(command, q);
    uint64_t batch = 0;
    if ((q->fence.phase == FENCE_DRAINING || q->fence.phase == FENCE_CLOSED)) {
        command_refuse(command, FAILURE_MOVING, "%s %s", q->name, command_fence_text(q));
        return;
    }
    char stored[STORED_NAME_BYTES + 1]; /* The deletion can free q. */
    const char *name = name_plain_text(memcpy(stored, q->name, strlen(q->name) + 1));
    const uint64_t delayed = senders_count_delayed(command_state(command), q);
    /* A queue and a topic can have the same name, so a repeated `queue delete` can reach
     * the topic. That mistake must not destroy subscriptions or archived messages. */
    if (q->topic != NULL && named_kind != KIND_TOPIC &&
        (named_kind == KIND_SUBSCRIPTION || q->topic->subscription_count > 0 ||
         topic_archive_bytes(q->topic) + delayed > 0)) {
        command_refuse(command, FAILURE_NO_QUEUE,
                       "there is no queue '%s': use '%s delete' to delete the %s with that name",
                       name, noun, noun);
        return;
    }
    enum queue_kind kind = command_kind_of(command, q);
    const char *topic = caller_controlling_topic(command, q, ACCESS_ADMIN);
    if (named_kind == KIND_SUBSCRIPTION && kind != KIND_SUBSCRIPTION) {
        command_fail(command, EXIT_USAGE,
                     "the queue %s was not created by 'subscription create': use 'subscription "
                     "unbind' to keep the queue, or 'queue delete' to delete it",
                     name);
        return;
    }
    if ((topic == NULL || !caller_has(command, ACCESS_ADMIN, topic)) &&
        !caller_require(command, ACCESS_ADMIN, stored))
        return;
    const struct state *s = command_state(command);
    const struct queue *dlq = dead_letters_queue(s, q);
    uint64_t messages = q->counts.messages + (dlq == NULL ? 0 : dlq->counts.messages);
    uint64_t lag = queue_lag(s, q);
    if (queue_of_dlq(s, q) != NULL) {
        command_refuse(command, FAILURE_IN_USE,
                       "%s is the dead-letter queue of a subscription: delete the "
                       "subscription instead",
                       name);
        return;
    }
    if (!command_may_delete_as_of(command, q))
        return;
    struct broker *b = command_broker(command);
    bool is_dry = command->options.is_dry_run;
    const struct removal removal = command_plan_removal(command, q, TRASH_DELETED);
    enum status st = is_dry ? ST_OK : broker_delete_queue(b, slice_from_text(stored), &batch);
    if (st != ST_OK) {
        command_fail(command, EXIT_NO_LEADER, "the deletion failed: %s", status_name(st));
        return;
    }
    struct json_writer w = command_begin_json(command);
    bytes_printf(&command->text, "%s %s %s deleted", noun, name, is_dry ? "would be" : "is");
    command_put_deleted(command, &w, messages, lag, delayed);
    command_put_outlook(command, &w, &removal, messages, lag);
    if (is_dry) {
        struct as_of as_of;
        as_of_take(b, q, &as_of);
        as_of.delayed = delayed;
        json_put_string(&w, "name", name);
        json_put_bool(&w, "dry_run", true);
        command_put_as_of(&w, &as_of);
        command_put_dependents(command, &w, q);
        batch = broker_barrier(b);
    }
    json_object_end(&w);
    command_wait_batch(command, batch);
}

void
handle_delete(struct command *command)
{
    const struct queue *q = command_find(command, command_noun_kind(command), command->args[0]);
    if (q != NULL)
        command_reply_delete(command, q, command_noun_kind(command));
}
