/* Runs the lines of the operator and of the cluster. A `ctl` line is parsed as holdfastctl parses its
 * command line, and becomes the request that holdfastctl would send to the control socket. */
#include "base/text/calendar.h"
#include "broker/backlog/page_records.h"
#include "broker/backlog/segment_recovery.h"
#include "command/table.h"
#include "queue/task.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"
#include "tests/model/world/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RECOVERY_MS 10000
#define WORD_BYTES  384

/* The commands that holdfastctl implements with an admin request of the base protocol. */
static const struct {
    const char *command;
    const char *members;
} REQUESTS[] = {
    {"msg get", "\"cmd\":\"getmsg\""},
    {"msg delete", "\"cmd\":\"delmsg\""},
    {"msg list", "\"cmd\":\"getmsgs\",\"after\":\"\",\"count\":100"},
    {"dlq get", "\"cmd\":\"getdlqmsg\",\"details\":true"},
    {"dlq move", "\"cmd\":\"movetodlq\""},
    {"dlq delete", "\"cmd\":\"deldlqmsg\",\"details\":true"},
    {"dlq list", "\"cmd\":\"getdlqmsgs\",\"after\":\"\",\"count\":100,\"details\":true"},
};

/* --- Placeholders --- */

static const struct queue *
find_queue(const char *wanted)
{
    char name[NAME_BYTES];
    EACH_QUEUE (q, world->leader) {
        script_name_of(q, name);
        if (q->topic == NULL && strcmp(name, wanted) == 0)
            return q;
    }
    return NULL;
}

/* Finds a copy of a message in q, and prefers one that is dead if wants_dead is true. Of several, it
 * takes the highest id, so that paging does not change the choice. */
static bool
find_copy(const struct queue *q, unsigned serial, bool wants_dead, struct uuid *ret_id)
{
    struct bytes all = {0};
    unsigned best = 0;
    if (q != NULL)
        list_queue(q, &all);
    EACH (struct listed, m, &all) {
        unsigned rank = (m->state == LISTED_DEAD) == wants_dead ? 2 : 1;
        if (m->serial != serial || rank < best ||
            (rank == best && uuid_compare(&m->uuid, ret_id) < 0))
            continue;
        *ret_id = m->uuid;
        best = rank;
    }
    bytes_fini(&all);
    return best > 0;
}

/* Replaces a word that begins with '#'. Returns false if it stands for nothing. */
static bool
resolve(const struct line *l, char word[WORD_BYTES])
{
    const char *name = line_has(l, "--queue") ? line_text(l, "--queue") : l->words[2];
    const struct queue *q = find_queue(name);
    unsigned serial = (unsigned)strtoul(word + 1, NULL, 10);
    bool wants_dead = line_is(l, "dlq") && !line_is(l, "dlq move");
    struct uuid id;
    if (q == NULL)
        return false;
    if (strcmp(word, "#consumer") == 0) {
        const struct tree_node *n = tree_first(&q->session_order);
        if (n != NULL)
            (void)snprintf(
                word, WORD_BYTES, "%llu",
                (unsigned long long)CONTAINER_OF(n, const struct session, in_session_order)
                    ->number);
        return n != NULL;
    }
    if (strcmp(word, "#task") == 0 && task_by_age(q, 0) != NULL)
        id = task_by_age(q, 0)->id;
    else if (serial == 0 ||
             !(find_copy(q, serial, wants_dead, &id) ||
               (wants_dead && find_copy(queue_dead_target(world->leader, q), serial, false, &id))))
        return false;
    uuid_format(&id, word);
    word[UUID_TEXT_SIZE] = '\0';
    return true;
}

/* Writes the time from which the line's topic, or that of its subscription, has every message. */
static void
put_archive_start(const struct line *l, char word[WORD_BYTES])
{
    const char *name = line_has(l, "--subscription") ? line_text(l, "--subscription") : l->words[2];
    const struct subscription *sub = subscription_first_of(world->leader, slice_from_text(name));
    const struct queue *topic = sub != NULL ? sub->topic : NULL;
    struct bytes text = {0};
    if (line_has(l, "--topic"))
        topic = state_topic_by_name(world->leader, slice_from_text(line_text(l, "--topic")));
    calendar_put(&text,
                 topic != NULL ? topic_replayable_since_ms(topic, world_now_ms()) : world_now_ms());
    (void)snprintf(word, WORD_BYTES, "%.*s", (int)text.size, (const char *)text.data);
    bytes_fini(&text);
}

/* --- Questions --- */

/* The command of the last question that had a reply, and the as_of of that reply. */
static struct {
    char command[WORD_BYTES];
    char option[WORD_BYTES];
} question;

/* Joins the words of a question or an answer that both have. */
static void
put_question(const struct line *l, char command[WORD_BYTES])
{
    command[0] = '\0';
    for (unsigned i = 0; i + 1 < l->count; i++)
        if (strcmp(l->words[i], "--dry-run") != 0)
            (void)snprintf(command + strlen(command), WORD_BYTES - strlen(command), "%s ",
                           l->words[i]);
}

static void
remember_question(const struct line *l, const struct json_object *reply, struct result *ret_result)
{
    const struct json_member *as_of = json_find(reply, "as_of");
    uint64_t skipped = reply_number(reply, "skipped");
    if (as_of == NULL)
        fail_run("Honest", "a dry run has no as_of");
    put_question(l, question.command);
    (void)snprintf(question.option, WORD_BYTES, "--as-of=%.*s", (int)as_of->value.size,
                   (const char *)as_of->value.data);
    ret_result->counted = reply_number(reply, "purged") + (skipped == NEVER ? 0 : skipped);
}

/* Replaces the word `answer`. Returns false if the last question was about another command. */
static bool
resolve_answer(const struct line *l, char word[WORD_BYTES])
{
    put_question(l, word);
    bool is_same = strcmp(word, question.command) == 0;
    memcpy(word, question.option, WORD_BYTES);
    return is_same;
}

/* --- Commands --- */

struct invocation {
    char words[LINE_WORDS][WORD_BYTES];
    char *args[LINE_WORDS]; /* The noun, the verb and the positional arguments. */
    size_t count;
    struct options options;
    char texts[OPTION_IDS][2][32];    /* The name and the number of each option. */
    const char *argv[2 * LINE_WORDS]; /* An option and its value may have been one word. */
    size_t argc;
};

/* Replaces a subscriber's alias with the name of its queue, which only a bin may still know. */
static void
resolve_subscriber(char word[WORD_BYTES])
{
    char alias[NAME_BYTES];
    QUEUE_AND_BIN_FOREACH (q, world->leader) {
        script_name_of(q, alias);
        if (q->topic == NULL && strcmp(alias, word) == 0) {
            (void)snprintf(word, WORD_BYTES, "%s", q->bin != NULL ? q->bin->source_name : q->name);
            return;
        }
    }
}

/* Fills in the arguments and options. Returns false after setting the result. */
static bool
parse(const struct line *l, struct invocation *x, struct result *ret_result)
{
    char error[OPTIONS_ERROR_BYTES];
    unsigned count = l->count - line_has(l, "ask");
    for (unsigned i = 0; i < count; i++) {
        char *word = x->args[i] = x->words[i];
        (void)snprintf(word, WORD_BYTES, "%s", l->words[i]);
        if (i > 0 && strcmp(l->words[i - 1], "--from") == 0 && strcmp(word, "start") == 0)
            put_archive_start(l, word);
        for (char *space = word; (space = strchr(space, '~')) != NULL;)
            *space = ' ';
        if (script_is_subscriber(word))
            resolve_subscriber(word);
        if ((word[0] == '#' && !resolve(l, word)) ||
            (strcmp(word, "answer") == 0 && !resolve_answer(l, word)))
            return false;
    }
    memset(&x->options, 0, sizeof x->options);
    if (!options_read(&x->options, SCOPE_CLI, count, x->args, x->args, &x->count, error)) {
        ret_result->status = RESULT_FAILED;
        (void)snprintf(ret_result->text, sizeof ret_result->text, "%.250s", error);
        return false;
    }
    x->options.given[OPTION_QUEUE] &= !line_has(l, "#task");
    const struct command_def *c = x->count >= 2 ? command_def_find(x->args[0], x->args[1]) : NULL;
    x->options.given[OPTION_ACCEPT_EXPIRY] =
        x->options.is_sure && c != NULL &&
        command_option(c, OPTION_ACCEPT_EXPIRY, SCOPE_SERVER, NULL);
    x->options.policy_priority = x->options.priority;
    x->options.given[OPTION_POLICY_PRIORITY] = x->options.priority != NULL && line_is(l, "policy");
    return x->count >= 2;
}

static void
put_options(struct invocation *x)
{
    for (enum option_id id = 0; id < OPTION_IDS; id++) {
        const struct parameter *p = option_info(id);
        if (!x->options.given[id] || p->scope == SCOPE_CLI)
            continue;
        (void)snprintf(x->texts[id][0], sizeof x->texts[id][0], "--%s", p->name);
        x->argv[x->argc++] = x->texts[id][0];
        if (p->type == TYPE_NUMBER)
            (void)snprintf(x->texts[id][1], sizeof x->texts[id][1], "%llu",
                           (unsigned long long)option_number(&x->options, id));
        if (p->type != TYPE_FLAG)
            x->argv[x->argc++] =
                p->type == TYPE_NUMBER ? x->texts[id][1] : option_text(&x->options, id);
    }
}

static void
put_command(const struct line *l, struct invocation *x)
{
    static char request[2 * WORD_BYTES];
    size_t next = 2;
    for (const struct command_def *c = COMMANDS; c->noun != NULL; c++)
        if (strcmp(c->noun, x->args[0]) == 0 && c->verb != NULL && strcmp(c->verb, x->args[1]) == 0)
            next += command_take_queue(c, &x->options, x->count - 2, x->args + 2);
    x->argv[0] = x->args[0];
    x->argv[1] = x->args[1];
    x->argc = 2;
    for (size_t i = 0; i < COUNT_OF(REQUESTS); i++) {
        if (!line_is(l, REQUESTS[i].command))
            continue;
        if (next < x->count)
            (void)snprintf(request, sizeof request, "{%s,\"id\":\"%s\"}", REQUESTS[i].members,
                           x->args[next++]);
        else
            (void)snprintf(request, sizeof request, "{%s}", REQUESTS[i].members);
        x->argv[0] = "admin";
        x->argv[1] = "request";
        x->argv[x->argc++] = request;
    }
    while (next < x->count)
        x->argv[x->argc++] = x->args[next++];
    put_options(x);
    x->argv[x->argc] = NULL;
}

/* The reply about a task that is still running has no final count. */
static void
read_counts(const struct line *l, const struct json_object *reply, struct result *ret_result)
{
    static const char *const counts[] = {"purged", "redriven", "promoted"};
    bool is_deletion = strcmp(l->words[1], "delete") == 0 || strcmp(l->words[1], "unbind") == 0;
    ret_result->has_task = json_find(reply, "task") != NULL;
    if (line_has(l, "--dry-run") ||
        (json_find(reply, "task") != NULL && json_find(reply, "ended_ms") == NULL))
        return;
    if (is_deletion)
        ret_result->count = reply_number(reply, "messages");
    for (size_t i = 0; i < COUNT_OF(counts) && ret_result->count == NEVER; i++)
        ret_result->count = reply_number(reply, counts[i]);
    uint64_t lag = reply_number(reply, is_deletion ? "lag" : "skipped");
    ret_result->lag = lag == NEVER || line_is(l, "schedule") ? 0 : lag;
}

static void
run_command(const struct line *l, struct result *ret_result)
{
    static struct invocation x;
    if (!parse(l, &x, ret_result))
        return;
    put_command(l, &x);
    const struct json_object *reply = node_command(l->key, x.argv, ret_result);
    read_counts(l, reply, ret_result);
    if (line_has(l, "ask") && ret_result->status == RESULT_DONE)
        remember_question(l, reply, ret_result);
    if (line_is(l, "dlq redrive") && json_find(reply, "forwarded") != NULL)
        script_name_of(state_queue_by_name(world->leader, json_find(reply, "queue")->value),
                       ret_result->holder);
    if (line_is(l, "key"))
        quotas_check();
}

static void
set_shortage(const char *resource)
{
    broker_set_memory(world->broker, strcmp(resource, "memory") != 0);
    broker_set_disk_space(world->broker, strcmp(resource, "disk") != 0);
    world->has_shortage = strcmp(resource, "memory") == 0 || strcmp(resource, "disk") == 0;
}

static bool
is_recovered_cb(void *ctx)
{
    (void)ctx;
    const struct recovery_progress *p = broker_recovery_progress(world->broker);
    return p == NULL || p->stage != RECOVERY_READING;
}

/* Does what `backlog drop` does, with a segment that is intact. The command fails and deletes nothing
 * if it has too little memory. */
static void
recover(const struct queue *q, struct result *ret_result)
{
    const struct backlog_segment *g = q != NULL ? backlog_after(q, 0) : NULL;
    if (g == NULL)
        return;
    uint64_t number = q->number;
    broker_recovery_start(world->broker, number, g->id);
    bool has_ended = world_run(world_now_ms() + RECOVERY_MS, is_recovered_cb, NULL);
    const struct recovery_progress *p = broker_recovery_progress(world->broker);
    if (!has_ended && !cluster_may_lack_memory())
        fail_run("Live", "the recovery of a segment does not end");
    if (has_ended && (p == NULL || p->stage != RECOVERY_DONE))
        fail_run("Owed", "the recovery of an intact segment has failed");
    if (has_ended && state_queue(world->leader, number) != NULL &&
        broker_recovery_finish(world->broker) > 0)
        fail_run("Excused", "the recovery of an intact segment has deleted messages");
    broker_recovery_cancel(world->broker);
    ret_result->status = has_ended ? RESULT_DONE : RESULT_FAILED;
}

void
world_operate(const struct line *l, struct result *ret_result)
{
    *ret_result = (struct result){.status = RESULT_SKIPPED, .count = NEVER};
    if (l->by == BY_OPERATOR) {
        run_command(l, ret_result);
    } else if (line_is(l, "restore")) {
        backup_run_restore(l, ret_result);
    } else if (line_is(l, "migrate")) {
        backup_run_migration(l, ret_result);
    } else if (line_is(l, "rewrite")) {
        moved_repeat(ret_result);
    } else if (line_is(l, "fence")) {
        backup_run_fence(l, ret_result);
    } else if (line_is(l, "crash")) {
        cluster_crash_gateway();
        ret_result->status = RESULT_DONE;
    } else if (line_is(l, "recover")) {
        recover(find_queue(l->words[1]), ret_result);
    } else if (line_is(l, "shortage")) {
        set_shortage(l->words[1]);
        ret_result->status = RESULT_DONE;
    } else if (line_is(l, "expand")) {
        cluster_expand();
        ret_result->status = RESULT_DONE;
    } else if (line_is(l, "upgrade")) {
        ret_result->status = cluster_upgrade() ? RESULT_DONE : RESULT_SKIPPED;
    } else if (line_is(l, "snapshot")) {
        leader_begin_snapshot();
        ret_result->status = RESULT_DONE;
    } else if (line_is(l, "failover") || line_is(l, "transfer") || line_is(l, "restart")) {
        leader_change(l);
        ret_result->status = RESULT_DONE;
    }
}
