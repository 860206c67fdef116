/* Follows the lines and the consumers, and passes each observation to the rules that judge it. */
#include "tests/model/spec/state.h"

#include <stdio.h>
#include <string.h>

#define RECEIVE_MS      200 /* This allows for many reads and commits. */
/* With small reads, each message needs reads and a commit of its own. This is still less than the
 * second for which a receive waits in vain. */
#define SLOW_RECEIVE_MS 900

struct model model;

static void
start_consumer(const struct line *l)
{
    struct consumer *consumer = &model.consumers[l->client];
    *consumer =
        (struct consumer){object_named(l->words[1]), l->by, (unsigned)line_number(l, "prefetch", 1),
                          .is_presettled = line_has(l, "no-ack"), .started_ms = model.now_ms};
    (void)snprintf(consumer->color, NAME_BYTES, "%s",
                   line_has(l, "color") ? line_text(l, "color") : "");
    consumer->queue->has_been_used = true;
    consumer->queue->has_had_selector |= line_has(l, "color");
    consumer->queue->has_used_keys |= l->by == BY_AMQP10; /* It treats keys as message groups. */
    consumer->queue->has_had_groups |= l->by == BY_AMQP10;
    EACH_COPY (c, consumer->queue) {
        c->resumed_by = line_has(l, "resume") && c->holder == l->client ? l->client : 0;
        c->lost_session = c->resumed_by != 0 ? 0 : c->lost_session;
    }
    for (struct copy *c = model.gone; c != NULL; c = c->next)
        c->resumed_by = 0;
}

/* A WebSocket consumer that disappears keeps its messages while its session is saved. So can one that
 * the retry limit has disconnected, or a move that is aborted at once. */
static void
end_consumer(const struct observation *o)
{
    struct consumer *consumer = &model.consumers[o->client];
    struct object *own = consumer->queue;
    bool has_session = consumer->by == BY_LIBRARY || consumer->by == BY_BASE;
    bool is_saved = has_session && (line_is(model.line, "drop") || line_is(model.line, "crash"));
    bool is_aborted_move = line_is(model.line, "fence") && strcmp(model.line->words[2], "0") == 0;
    bool is_at_retry_limit = o->is_by_server && line_is(model.line, "failover") &&
                             model.now_ms < model.disrupted_until_ms;
    bool may_be_saved = is_saved || (has_session && (is_aborted_move || is_at_retry_limit));
    if (own != NULL) {
        REQUIRE(!o->is_by_server || !own->exists || consumer->has_lost_queue ||
                    model.line->client == o->client || model.now_ms < model.disrupted_until_ms ||
                    has_timed_out(consumer) ||
                    (own->settings[DISPATCH] == SINGLE_ACTIVE &&
                     own->settings[ACK_TIMEOUT] != UNLIMITED),
                "Live", "a consumer of %s was ended without a reason", own->name);
        own->used_ms = model.line->client == o->client ? model.line_ms : own->used_ms;
        own->saved_ms = may_be_saved ? model.now_ms : own->saved_ms;
        own->takeover_ms = model.now_ms + ROUNDING_MS;
        own->presettled = 0;
        own->presettled_end_ms = consumer->is_presettled ? model.now_ms : own->presettled_end_ms;
    }
    /* An ack timeout closes the channel at once, and the client learns of it only after a commit. */
    bool is_timeout = o->is_by_server && consumer->overdue_ms != 0 && is_closing(consumer);
    uint64_t closed_ms = is_timeout ? consumer->overdue_ms : model.now_ms;
    model.lost_sessions++;
    EACH_OBJECT (q) {
        q->has_lost_owner |= q->exclusive_to == o->client && o->is_connection;
        EACH_COPY (c, q)
            if (c->holder == o->client &&
                MAX_OF(c->held_until_ms, c->held_at_most_ms) == UNLIMITED) {
                uint64_t end_ms = model.now_ms + (may_be_saved ? q->settings[SESSION_TIMEOUT] : 0);
                c->held_until_ms = is_saved ? end_ms : closed_ms;
                c->lost_session = is_saved && consumer->by == BY_BASE ? model.lost_sessions : 0;
                /* A cancelled AMQP 0-9-1 consumer leaves its channel open. */
                c->held_at_most_ms = o->remaining > 0 ? UNLIMITED : end_ms;
                if (is_at_retry_limit) /* No leader has committed the rejection. */
                    c->settlements &= ~(1u << SETTLE_REJECT);
            }
    }
    consumer->queue = NULL;
    consumer->overdue_ms = 0;
    consumer->overdue = NULL;
}

/* Returns the number of the current line's messages that must fit together. */
static uint64_t
at_once(void)
{
    return line_has(model.line, "transaction") || line_has(model.line, "ack")
               ? line_number(model.line, "count", 1)
               : 1;
}

/* A node closes a connection if two leaders fail just as they receive its request. */
static void
change_leader(void)
{
    if (model.leader_ms != 0 && model.now_ms < model.leader_ms + ROUNDING_MS)
        model.disrupted_until_ms = MAX_OF(model.disrupted_until_ms, model.now_ms + ROUNDING_MS);
    model.leader_ms = model.now_ms;
    EACH_OBJECT (q) {
        memset(q->buckets, 0, sizeof q->buckets);
        q->hold_end_ms = 0;
    }
}

static void
start_cluster(const struct line *l)
{
    model.has_trash = line_number(l, "version", 2) >= 2;
    model.has_bin_notes = line_number(l, "version", 3) >= 3;
    model.tracks_withdrawn_jobs = line_number(l, "version", 3) >= 3;
    model.has_small_disk = line_has(l, "disk");
    model.latency_ms = line_number(l, "latency", 0);
    model.receive_ms = line_has(l, "read") ? SLOW_RECEIVE_MS : RECEIVE_MS;
    model.has_paging = line_has(l, "resident");
    model.has_memory_limit = line_has(l, "memory") || model.has_small_disk;
    model.prefetch_max_bytes =
        line_has(l, "prefetch-min") ? line_number(l, "memory", UNLIMITED) / 2 : UNLIMITED;
    model.has_exact_turns = !model.has_paging || line_has(l, "turns");
    model.is_ample = line_has(l, "ample");
    model.may_lack_memory = line_has(l, "memory") && !model.is_ample;
}

static void
judge_reply(const struct line *l, const struct result *r)
{
    REQUIRE(!line_has(l, "--from") || strstr(r->text, "Cannot publish") == NULL, "Honest",
            "a start in the past was rejected like a publish to a full queue");
    if (r->status == RESULT_DONE && line_is(l, "dlq redrive") && line_has(l, "--dry-run"))
        REQUIRE(l->words[2][0] != '#' || r->holder[0] != '\0' ||
                    keeps_waiting_messages(object_named(line_text(l, "--queue"))),
                "Honest", "a dry run has promised a redrive into a queue that keeps no message");
}

void
model_begin_line(const struct line *l, const struct result *r, uint64_t now_ms)
{
    model.line = l;
    model.result = r;
    model.now_ms = model.line_ms = now_ms;
    model.deleted_min = model.deleted_max = 0;
    model.overtaken = 0;
    withdrawn_begin_line(l);
    model.has_expired = false;
    if (l->by == BY_AMQP091) /* Its gets share a channel with its consumer. */
        model.consumers[l->client].by = l->by;
    model.receivable = line_is(l, "receive") ? receivable_serial(object_named(l->words[1])) : 0;
    if (l->by == BY_OPERATOR || line_is(l, "set") || line_is(l, "restore") ||
        line_is(l, "shortage"))
        excuse_missed_messages(); /* The line may change the settings that excuse them. */
    if (line_is(l, "publish")) {
        EACH_OBJECT (q) {
            q->was_full = may_be_full(q, at_once());
            q->last_serial = 0;
        }
        publish_begin(l);
    }
    /* These lines can fail after a part of their work. */
    if (r->status == RESULT_FAILED &&
        (line_is(l, "migrate") || (line_is(l, "dlq redrive") && line_has(l, "--count")) ||
         ((line_is(l, "msg purge") || line_is(l, "dlq purge")) && !line_has(l, "--dry-run") &&
          strstr(r->text, "no longer exists") != NULL)))
        commands_begin(l);
    judge_reply(l, r);
    if (r->status != RESULT_DONE || line_has(l, "--dry-run"))
        return;
    if (is_answer(l))
        question_begin_answer(l);
    if (line_is(l, "node")) {
        start_cluster(l);
    } else if (line_is(l, "credit")) {
        model.consumers[l->client].prefetch = (unsigned)line_number(l, "prefetch", 1);
    } else if (line_is(l, "upgrade")) {
        model.has_bin_notes = true;
        model.has_trash = model.tracks_withdrawn_jobs = true;
    } else if (line_is(l, "expand")) {
        model.prefetch_max_bytes = UNLIMITED;
    } else if (line_is(l, "shortage")) {
        model.has_shortage = strcmp(l->words[1], "none") != 0;
        model.has_full_disk = strcmp(l->words[1], "disk") == 0;
        undo_forget(NULL);
    } else if (line_is(l, "failover") || line_is(l, "transfer") || line_is(l, "restart") ||
               line_is(l, "migrate")) {
        change_leader();
        EACH_OBJECT (q) /* A snapshot has no turns. */
            if (line_is(l, "restart") || line_is(l, "migrate"))
                memset(q->turns, 0, sizeof q->turns);
        question_see_leader_change();
    } else if (line_is(l, "queue resume")) {
        hold_end(object_named(l->words[2]));
    } else if (line_is(l, "consume")) {
        start_consumer(l);
    }
    if (line_is(l, "consume") || line_is(l, "receive")) {
        require_permission(object_named(l->words[1]),
                           object_named(l->words[1])->owner != NULL ? MAY_MANAGE : MAY_CONSUME);
        object_named(l->words[1])->used_ms = now_ms;
    }
    if (l->by == BY_OPERATOR || line_is(l, "restore") || line_is(l, "migrate") ||
        (l->by != BY_CLUSTER && l->count > 1 && l->words[1][0] > '9'))
        definitions_apply(l);
    if (l->by != BY_CLUSTER ? l->by == BY_OPERATOR || line_is(l, "purge") || line_is(l, "move") ||
                                  line_is(l, "redrive")
                            : line_is(l, "restore") || line_is(l, "fence") || line_is(l, "migrate"))
        commands_begin(l);
}

/* Only the first delivery to a receive must be prompt, because a repeated attempt may find its
 * messages gone. A pending receive, purge or task can also take the ready message first, and a
 * receive waits for the removal of messages that are past their retention. */
static void
check_receive_time(const struct object *q, const struct observation *o)
{
    model.has_expired |= o->type == SAW_DEPARTURE && o->removal == LEFT_EXPIRED;
    bool is_prompt = model.has_expired || o->at_ms < model.line_ms + model.receive_ms;
    if (o->type == SAW_DELIVERY && o->client == model.line->client) {
        REQUIRE(is_prompt || model.line->by != BY_SQS || consumer_count(q) > 0 ||
                    model.result->status != RESULT_DONE || model.result->count == 0,
                "Live", "a receive from %s has waited although message %u was ready", q->name,
                model.receivable);
        model.receivable = 0;
    } else if (o->serial == model.receivable && is_prompt &&
               (o->type == SAW_DELIVERY || o->type == SAW_DEPARTURE || o->type == SAW_DEATH)) {
        model.receivable = receivable_serial(q);
    }
}

void
model_observe(const struct observation *o)
{
    model.now_ms = o->at_ms;
    /* An SQS request with a deleted access key settles nothing. */
    if (o->type == SAW_SETTLEMENT && o->client == model.line->client &&
        strstr(model.result->text, "InvalidClientTokenId") != NULL)
        return;
    withdrawn_observe(o);
    if (o->type == SAW_DEFINITION) {
        definitions_unbind_key(o);
        policies_follow(object_named(o->queue));
        return;
    }
    /* The source of a migration delivers until here, and the target's leader has new buckets. */
    if (o->type == SAW_BIN_END && o->bin == 0)
        EACH_OBJECT (q)
            memset(q->buckets, 0, sizeof q->buckets);
    if (o->bin != 0 || o->type == SAW_BIN_END) {
        trash_observe(o);
        return;
    }
    if (o->type == SAW_CONSUMER_END) {
        end_consumer(o);
        return;
    }
    struct object *q = object_named(o->queue);
    struct consumer *consumer = &model.consumers[o->client];
    q->changed_ms = o->at_ms;
    if (o->type == SAW_DELIVERY && consumer->queue == q && !consumer->is_presettled)
        consumer->unsettled++;
    /* A client keeps a delivery whose ack was part of a transaction without effect. */
    bool is_undone = line_number(model.line, "ack", 0) == o->serial &&
                     (line_has(model.line, "rollback") || model.result->status != RESULT_DONE);
    if (o->type == SAW_SETTLEMENT && !is_undone) {
        consumer->unsettled -= consumer->unsettled > 0;
        /* The server ignores an AMQP 1.0 outcome that comes too late, so the stall may continue. */
        if (consumer->timeouts > 0 && consumer->by != BY_AMQP10) {
            consumer->recovery_ms = o->at_ms + model.latency_ms + 1;
            consumer->timeouts = 0;
        }
        consumer->stalls = 0;
        consumer->is_ready &= !line_has(model.line, "elsewhere"); /* It now refuses some. */
        consumer->settled_ms = o->at_ms;
    }
    if (o->type == SAW_DELETION)
        question_see_deletion(q);
    if (o->type == SAW_DELETION)
        publish_see_deletion(q);
    else if (o->type == SAW_PURGE_END)
        commands_see_purge_end(q, o);
    else if (o->type == SAW_OCCURRENCE)
        publish_see_occurrence(q, o);
    else if (o->type == SAW_TASK_END)
        commands_see_task_end(q, o);
    else
        messages_observe(q, o);
    if (model.receivable != 0 && q == object_named(model.line->words[1]))
        check_receive_time(q, o);
    if (line_is(model.line, "publish") && !q->was_full)
        q->was_full = may_be_full(q, at_once());
}

/* A lease can reach its old end while the request is on its way, so only the reply makes the new
 * end certain. */
static void
end_extension(void)
{
    EACH_OBJECT (q)
        EACH_COPY (c, q) {
            if ((c->settlements & 1u << SETTLE_EXTEND) && model.result->status == RESULT_DONE)
                c->held_until_ms = c->held_at_most_ms = model.line_ms + c->snooze_ms;
            c->settlements &= ~(1u << SETTLE_EXTEND);
        }
}

void
model_end_line(uint64_t now_ms)
{
    const struct line *l = model.line;
    model.now_ms = now_ms;
    for (const struct copy *c = model.owed; c != NULL; c = c->next)
        REQUIRE(c->is_optional, "Owed", "message %u has not reached %s", c->content.m->serial,
                c->queue->name);
    REQUIRE(model.overtaken == 0 || model.result->status != RESULT_DONE, "Honest",
            "a delay of message %u was confirmed but not applied", model.overtaken);
    if (model.result->status != RESULT_UNKNOWN)
        model.owed = NULL;
    else if (!line_is(l, "publish") && now_ms >= model.line_ms + REPLY_MS)
        REQUIRE(is_limited_key(key_named(l->key)), "Live", "a request has got no reply");
    EACH_OBJECT (q) {
        REQUIRE(q->presettled == 0, "Owed",
                "a presettled message of %s has not reached its consumer", q->name);
        REQUIRE(q->replaced_id == 0, "Owed", "no copy has replaced a dead letter of %s", q->name);
    }
    trash_end_line();
    commands_skip_lags();
    deleted_end_line();
    undo_end_line();
    if (line_is(l, "wait"))
        return;
    model.request_ms = now_ms;
    definitions_unbind_key(NULL);
    /* Only a lack of memory may delay a policy beyond its reply. */
    EACH_OBJECT (o)
        if (line_is(l, "policy") && !model.may_lack_memory)
            policies_follow(o);
    if (line_is(l, "publish"))
        publish_end(l);
    else if (line_is(l, "consume") && model.result->status == RESULT_DONE)
        model.consumers[l->client].is_ready = true;
    else if (line_is(l, "receive") && model.result->status == RESULT_DONE)
        REQUIRE(model.receivable == 0 || model.result->count > 0 ||
                    receivable_serial(object_named(l->words[1])) != model.receivable,
                "Live", "a receive from %s has missed message %u", l->words[1], model.receivable);
    else if (line_is(l, "extend"))
        end_extension();
    /* A queue can reach its x-expires before a declaration arrives, so only the reply is a certain use. */
    if (line_is(l, "create") && l->by == BY_AMQP091 && model.result->status == RESULT_DONE)
        object_named(l->words[1])->used_ms =
            MAX_OF(object_named(l->words[1])->used_ms, model.line_ms);
    commands_end(l);
    question_end_line(l);
}
