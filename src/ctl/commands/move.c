/* Implements "queue move" and "topic move", which move a queue or topic to another cluster.
 *
 *   Source cluster                          Target cluster
 *   1. Stop delivery (draining).
 *   2. Disconnect the clients (closed).
 *   3. Send a backup of the queues.         4. Import the backup, but keep the queues closed.
 *   5. Record the decision (committed).     6. Open the queues.
 *   7. Replace the queues with placeholders (moved).
 *
 * The progress is in the replicated state of the two clusters (queue/fence.h), and every step is
 * idempotent. The same command therefore resumes an interrupted move. The only local state is the
 * backup file. If it is missing, the copy starts again.
 *
 * No step loses messages or opens a queue in both clusters. The target opens only after step 5,
 * which rules out an abort, and the source deletes its messages only after step 6. The
 * command never cancels or relies on an import of another backup, such as a restore. */
#include "ctl/commands/move.h"
#include "base/mem.h"
#include "base/now.h"
#include "base/text/plural.h"
#include "base/topic_name.h"
#include "base/uuid.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/import.h"
#include "ctl/transport/target.h"

#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#define POLL_MS            50
#define RETRY_MS           500
#define OUTAGE_MS          60000 /* The move stops if a cluster is unavailable for this long. */
#define REPORT_MS          30000 /* The interval of report_progress_cb(). */
#define DEFAULT_DRAIN_SECS 10
#define ID_BYTES           (UUID_TEXT_SIZE + 1)
/* The id of a move and the ids of its import tasks start with this many equal characters,
 * which are the text form of IMPORT_MOVE_ID_BYTES (broker/operator/import.h). */
#define SHARED_ID_BYTES    18

/* The links through which a queue or topic sends messages to other queues. */
struct links {
    uint64_t subscriptions;
    char dead_letter_queue[STORED_NAME_BYTES + 1]; /* Empty if there is none. */
};

/* One of the queues and topics that move together. In this file, "member" never means a
 * cluster node. */
struct member {
    char name[STORED_NAME_BYTES + 1];
    char kind[16];
    uint64_t messages;
    struct links links;
    struct import_result import;
};

/* A reply to "queue fence". */
struct fence_status {
    char cluster[ID_BYTES];
    char phase[16];
    char move[ID_BYTES];
    char target[ID_BYTES];
    uint64_t in_flight;
    uint64_t withdrawn; /* The replaced or cancelled jobs that may still be running. */
    bool is_settled;
    struct links links; /* The links of the queue or topic that the request named. */
    struct member *members;
    size_t member_count;
    /* A JSON array with the ids of the access keys that may use the moving queues. */
    struct bytes keys;
};

struct move {
    const struct options *o;
    struct move_cluster source;
    struct move_cluster target;
    char name[STORED_NAME_BYTES + 1]; /* The stored name of the queue or topic. */
    struct fence_status status;       /* The latest status of the source. */
    char id[ID_BYTES];
    char target_id[ID_BYTES];
    char file[PATH_MAX];
    uint64_t report_due_ms;
};

/* --- Requests --- */

/* Makes c the destination of later requests, and returns the options for them. */
static const struct options *
select_cluster(struct move_cluster *c)
{
    c->options.state->https = c->https;
    return &c->options;
}

/* Calls attempt_cb until its result is not an outage, or until OUTAGE_MS have passed. On failure,
 * prints the error of the last attempt and returns the exit code. */
static enum ctl_exit
retry(struct move_cluster *c,
      enum ctl_exit (*attempt_cb)(const struct options *o, void *ctx),
      void *ctx)
{
    const struct options *o = select_cluster(c);
    uint64_t until_ms = 0;
    for (;;) { /* bound: OUTAGE_MS after the first failure */
        o->state->silenced[0] = '\0';
        ctl_silence(o, true);
        enum ctl_exit code = attempt_cb(o, ctx);
        ctl_silence(o, false);
        bool is_outage = code == CTL_NO_LEADER || code == CTL_UNREACHABLE || code == CTL_TIMEOUT;
        if (code == CTL_DONE)
            return code;
        /* A cluster that has never replied probably has a wrong address. */
        if (!is_outage || !c->has_replied || (until_ms != 0 && now_monotonic_ms() >= until_ms))
            return ctl_fail(o, code, "%s cluster: %s", c->role,
                            o->state->silenced[0] != '\0' ? o->state->silenced
                                                          : "the request failed");
        if (until_ms == 0) {
            ctl_note(o, "%s cluster: %s; retrying", c->role, o->state->silenced);
            until_ms = now_monotonic_ms() + OUTAGE_MS;
        }
        (void)poll(NULL, 0, RETRY_MS);
    }
}

struct request {
    struct move_cluster *cluster;
    const char *const *argv;
    enum ctl_exit tolerated;
    struct control_reply *reply;
};

static enum ctl_exit
request_cb(const struct options *o, void *ctx)
{
    struct request *r = ctx;
    control_reply_fini(r->reply);
    *r->reply = (struct control_reply){.exit = CTL_FAILED};
    enum ctl_exit code = control_request(o, r->argv, r->reply);
    if (code != CTL_DONE)
        return code;
    r->cluster->has_replied = true;
    if (r->reply->exit == CTL_DONE || r->reply->exit == r->tolerated)
        return CTL_DONE;
    return control_print(o, r->reply);
}

enum ctl_exit
move_request(struct move_cluster *c,
             const char *const *argv,
             enum ctl_exit tolerated,
             struct control_reply *reply)
{
    return retry(c, request_cb, &(struct request){c, argv, tolerated, reply});
}

/* --- The fence --- */

static void
status_fini(struct fence_status *s)
{
    mem_free(s->members);
    bytes_fini(&s->keys);
    *s = (struct fence_status){.members = NULL};
}

static bool
is_phase(const struct fence_status *s, const char *phase)
{
    return strcmp(s->phase, phase) == 0;
}

static bool
read_links(const struct json_object *o, struct links *ret_links)
{
    ret_links->subscriptions = reply_u64(o, "subscriptions");
    return reply_copy_text(o, "dead_letter_queue", ret_links->dead_letter_queue,
                           sizeof ret_links->dead_letter_queue);
}

static bool
read_members(struct slice array, struct fence_status *s)
{
    struct json_object o;
    struct slice element;
    size_t count = 0;
    bool is_valid = array.size > 0;
    for (struct slice rest = array; is_valid && reply_next(&rest, &element);)
        count++;
    s->members = mem_calloc(count + 1, sizeof *s->members);
    json_object_init(&o);
    while (is_valid && reply_next(&array, &element)) {
        struct member *member = &s->members[s->member_count++];
        is_valid = reply_parse(element, &o) &&
                   reply_copy_text(&o, "name", member->name, sizeof member->name) &&
                   reply_copy_text(&o, "kind", member->kind, sizeof member->kind) &&
                   read_links(&o, &member->links);
        member->messages = reply_u64(&o, "messages");
    }
    json_object_fini(&o);
    return is_valid;
}

/* Sends the command "queue fence" to the cluster c, and replaces s with the reply. Once
 * the move has an id (m->id), the command includes that id and the target cluster's
 * id. */
static enum ctl_exit
fence(struct move *m,
      struct move_cluster *c,
      const char *name,
      const char *step,
      struct fence_status *s)
{
    const char *argv[] = {"queue",      "fence", name, step, m->id[0] != '\0' ? m->id : NULL,
                          m->target_id, NULL};
    struct control_reply reply = {.exit = CTL_DONE};
    enum ctl_exit code = move_request(c, argv, CTL_DONE, &reply);
    if (code == CTL_DONE) {
        status_fini(s);
        if (!reply_copy_text(&reply.fields, "cluster", s->cluster, sizeof s->cluster) ||
            !reply_copy_text(&reply.fields, "phase", s->phase, sizeof s->phase) ||
            !reply_copy_text(&reply.fields, "move", s->move, sizeof s->move) ||
            !reply_copy_text(&reply.fields, "target", s->target, sizeof s->target) ||
            !read_links(&reply.fields, &s->links) ||
            !read_members(reply_array(&reply.fields, "members"), s))
            code = ctl_fail(m->o, CTL_FAILED, "cannot parse the node's reply");
        s->in_flight = reply_u64(&reply.fields, "in_flight");
        s->withdrawn = reply_u64(&reply.fields, "withdrawn");
        s->is_settled = reply_bool(&reply.fields, "settled");
        bytes_put_slice(&s->keys, reply_array(&reply.fields, "keys"));
    }
    control_reply_fini(&reply);
    return code;
}

static enum ctl_exit
step(struct move *m, const char *name)
{
    return fence(m, &m->source, m->name, name, &m->status);
}

/* Waits POLL_MS, then reads the status of the move from the source cluster. Fails if
 * another holdfastctl process has aborted or continued the move. */
static enum ctl_exit
poll_status(struct move *m)
{
    char phase[sizeof m->status.phase];
    memcpy(phase, m->status.phase, sizeof phase);
    (void)poll(NULL, 0, POLL_MS);
    enum ctl_exit code = step(m, "status");
    if (code == CTL_DONE && (!is_phase(&m->status, phase) || strcmp(m->status.move, m->id) != 0))
        return ctl_fail(m->o, CTL_REFUSED, "another command has aborted or continued this move");
    return code;
}

/* Waits for the consumers to finish their messages, and then closes the fence. */
static enum ctl_exit
drain_and_close(struct move *m)
{
    uint64_t secs = m->o->given[OPTION_DRAIN] ? m->o->drain_secs : DEFAULT_DRAIN_SECS;
    uint64_t until_ms = now_monotonic_ms() + 1000 * secs;
    enum ctl_exit code = CTL_DONE;
    uint64_t running = m->status.in_flight + m->status.withdrawn;
    if (running > 0)
        ctl_note(m->o, "waiting up to %llu s for %llu message%s in flight",
                 (unsigned long long)secs, (unsigned long long)running, plural(running));
    while (code == CTL_DONE && m->status.in_flight + m->status.withdrawn > 0 &&
           now_monotonic_ms() < until_ms)
        code = poll_status(m);
    if (code != CTL_DONE)
        return code;
    if (m->status.in_flight > 0)
        ctl_note(m->o, "the target will redeliver the %llu message%s still in flight",
                 (unsigned long long)m->status.in_flight, plural(m->status.in_flight));
    if (m->status.withdrawn > 0)
        ctl_note(m->o,
                 "the target does not wait for %llu withdrawn job%s that may still be running",
                 (unsigned long long)m->status.withdrawn, plural(m->status.withdrawn));
    code = step(m, "closed");
    if (code == CTL_REFUSED && step(m, "none") == CTL_DONE)
        ctl_note(m->o, "the move is aborted, and delivery continues");
    return code;
}

static enum ctl_exit
wait_until_settled(struct move *m)
{
    uint64_t until_ms = now_monotonic_ms() + 10 * OUTAGE_MS;
    enum ctl_exit code = CTL_DONE;
    while (code == CTL_DONE && !m->status.is_settled)
        code = now_monotonic_ms() < until_ms
                   ? poll_status(m)
                   : ctl_fail(m->o, CTL_TIMEOUT,
                              "the source cluster has not ended the consumers' sessions: see "
                              "'holdfastctl problems'");
    return code;
}

/* --- Imports --- */

/* The dead-letter queue of a dedicated queue is imported together with that queue. */
static bool
has_own_import(const struct member *member)
{
    return strcmp(member->kind, "dlq") != 0;
}

/* This move's import of a queue or topic in the target cluster. */
struct import_task {
    char id[ID_BYTES]; /* Empty if there is none. */
    char state[16];
};

/* Finds the import of `name` that this move has started. Ignores other imports, such as a
 * restore under the same name. */
static enum ctl_exit
find_import(struct move *m, const char *name, struct import_task *ret_task)
{
    struct control_reply reply = {.exit = CTL_DONE};
    struct json_object task;
    struct slice element;
    *ret_task = (struct import_task){.id = ""};
    m->target.options.queue = name;
    m->target.options.given[OPTION_QUEUE] = true;
    enum ctl_exit code = move_request(&m->target, WORDS("task", "list"), CTL_NOT_FOUND, &reply);
    m->target.options.queue = NULL;
    m->target.options.given[OPTION_QUEUE] = false;
    json_object_init(&task);
    for (struct slice rest = reply_array(&reply.fields, "tasks");
         rest.size > 0 && reply_next(&rest, &element);)
        if (reply_parse(element, &task) && slice_equal_text(reply_text(&task, "kind"), "import") &&
            slice_equal_text(reply_text(&task, "queue"), name) &&
            !(reply_copy_text(&task, "task", ret_task->id, sizeof ret_task->id) &&
              reply_copy_text(&task, "state", ret_task->state, sizeof ret_task->state)))
            code = ctl_fail(m->o, CTL_FAILED, "cannot parse the node's reply");
    if (strncmp(ret_task->id, m->id, SHARED_ID_BYTES) != 0)
        *ret_task = (struct import_task){.id = ""};
    json_object_fini(&task);
    control_reply_fini(&reply);
    return code;
}

/* Sets import.is_finished for each import that this move has already finished. If
 * should_cancel is true, also cancels the unfinished imports of this move, which deletes
 * their partial copies in the target cluster. */
static enum ctl_exit
check_imports(struct move *m, bool should_cancel)
{
    enum ctl_exit code = CTL_DONE;
    for (size_t i = 0; i < m->status.member_count && code == CTL_DONE; i++) {
        struct member *member = &m->status.members[i];
        struct control_reply reply = {.exit = CTL_DONE};
        struct import_task task = {.id = ""};
        if (has_own_import(member))
            code = find_import(m, member->name, &task);
        /* This move finishes its imports only in the phase "committed". In an earlier
         * phase, the caller must still check a finished import before the commit. */
        member->import.is_finished =
            is_phase(&m->status, "committed") && strcmp(task.state, "finished") == 0;
        if (code == CTL_DONE && should_cancel && strcmp(task.state, "running") == 0)
            code =
                move_request(&m->target, WORDS("task", "cancel", task.id), CTL_NOT_FOUND, &reply);
        control_reply_fini(&reply);
    }
    return code;
}

static enum ctl_exit
backup_cb(const struct options *o, void *ctx)
{
    const struct move *m = ctx;
    struct options backup = *o;
    backup.queue = m->name;
    backup.given[OPTION_QUEUE] = true;
    /* Topics come first in a move that has begun. */
    backup.given[OPTION_WITH_ARCHIVE] = backup.has_archive =
        m->status.member_count > 0 && name_is_topic(slice_from_text(m->status.members[0].name));
    return backup_save(&backup, m->file);
}

/* Sends one queue or topic from the backup file to the target cluster. First waits until
 * that cluster replies to a status request, because import_send() fails if its first request
 * reaches no node. After that request, import_send() survives failovers. If `headers` is not
 * NULL, only creates the queue. */
static enum ctl_exit
send_member(struct move *m, struct member *member, const struct bytes *headers)
{
    struct fence_status there = {.members = NULL};
    enum ctl_exit code = fence(m, &m->target, member->name, "status", &there);
    status_fini(&there);
    if (code != CTL_DONE)
        return code;
    const struct options *o = select_cluster(&m->target);
    code = headers != NULL ? import_create(o, headers, member->name, m->id)
                           : import_send(o, m->file, member->name, NULL, m->id, &member->import);
    if (code == CTL_EXISTS)
        return ctl_fail(m->o, code,
                        "the target cluster has a queue or topic named %s that was not "
                        "created from %s. Save any messages that clients have sent to "
                        "it, and then delete it there",
                        member->name, m->file);
    return code;
}

/* Creates the queues that follow the member at `first`, which is the first queue to be copied. The
 * target links a dead letter to its source only if the source exists when the dead letter is
 * imported, and any queue can be that source. */
static enum ctl_exit
create_later_queues(struct move *m, size_t first)
{
    struct bytes headers = {0};
    enum ctl_exit code = CTL_DONE;
    for (size_t i = first + 1; i < m->status.member_count && code == CTL_DONE; i++) {
        struct member *member = &m->status.members[i];
        if (!has_own_import(member) || member->import.is_finished)
            continue;
        if (headers.size == 0)
            code = import_read_headers(m->o, m->file, &headers);
        if (code == CTL_DONE)
            code = send_member(m, member, &headers);
    }
    bytes_fini(&headers);
    return code;
}

/* Returns the number of messages that the import of a queue must contain. */
static uint64_t
expected_messages(const struct fence_status *s, const struct member *member)
{
    char dlq[sizeof member->name + sizeof ".dlq"];
    uint64_t messages = member->messages;
    (void)snprintf(dlq, sizeof dlq, "%s.dlq", member->name);
    for (size_t i = 0; i < s->member_count; i++)
        if (!has_own_import(&s->members[i]) && strcmp(s->members[i].name, dlq) == 0)
            messages += s->members[i].messages;
    return messages;
}

/* Checks that the member's copy in the target cluster has the same links as the original. An import
 * skips a link that it cannot create, and a resumed import does not try again. If a link is
 * missing, this function therefore deletes the backup file, so that the next attempt starts a new
 * copy. */
static enum ctl_exit
check_links(struct move *m, const struct member *member)
{
    struct fence_status there = {.members = NULL};
    const struct links *wanted = &member->links;
    enum ctl_exit code = fence(m, &m->target, member->name, "status", &there);
    struct links found = there.links;
    status_fini(&there);
    if (code != CTL_DONE)
        return code;
    if (found.subscriptions < wanted->subscriptions)
        code = ctl_fail(m->o, CTL_REFUSED,
                        "the target cluster has accepted only %llu of the %llu "
                        "subscriptions of %s. If it is at its limit for subscriptions, "
                        "delete unused ones there. If a quota is exceeded, raise it. "
                        "Then repeat the command, which starts the copy again",
                        (unsigned long long)found.subscriptions,
                        (unsigned long long)wanted->subscriptions, member->name);
    else if (strcmp(found.dead_letter_queue, wanted->dead_letter_queue) != 0 &&
             wanted->dead_letter_queue[0] != '\0')
        code = ctl_fail(m->o, CTL_REFUSED,
                        "in the target cluster, %s does not send its dead letters to "
                        "%s. Repeat the command, which starts the copy again, and do "
                        "not delete or change either queue there during the move",
                        member->name, wanted->dead_letter_queue);
    if (code != CTL_DONE)
        (void)unlink(m->file);
    return code;
}

/* Tells the source cluster that the copy is advancing, so that it does not report the problem
 * move-stalled. The copy continues if this request fails. */
static void
report_progress_cb(void *ctx)
{
    struct move *m = ctx;
    if (now_monotonic_ms() < m->report_due_ms)
        return;
    struct ctl_state state = {
        .command = m->o->state->command, .is_silenced = true, .https = m->source.https};
    struct options o = m->source.options;
    struct control_reply reply = {.exit = CTL_DONE};
    o.state = &state;
    (void)!control_request(&o, WORDS("queue", "fence", m->name, "status", m->id, m->target_id),
                           &reply);
    control_reply_fini(&reply);
    m->report_due_ms = now_monotonic_ms() + REPORT_MS;
}

/* Copies the moving queues and topics to the target cluster, where clients cannot use them
 * yet, and checks each queue's message count and links. The import itself verifies the
 * checksum of each message. */
static enum ctl_exit
copy(struct move *m)
{
    bool has_file = access(m->file, F_OK) == 0;
    bool has_created_queues = false;
    /* An import can resume only from the file with which it began. */
    enum ctl_exit code = check_imports(m, !has_file);
    if (code == CTL_DONE && !has_file)
        code = retry(&m->source, backup_cb, m);
    for (size_t i = 0; i < m->status.member_count && code == CTL_DONE; i++) {
        struct member *member = &m->status.members[i];
        if (!has_own_import(member) || member->import.is_finished)
            continue;
        bool is_queue = strcmp(member->kind, "topic") != 0;
        if (is_queue && !has_created_queues) {
            code = create_later_queues(m, i);
            has_created_queues = true;
        }
        if (code == CTL_DONE)
            code = send_member(m, member, NULL);
        uint64_t expected = expected_messages(&m->status, member);
        if (code == CTL_DONE && is_queue && member->import.messages != expected)
            code = ctl_fail(m->o, CTL_FAILED,
                            "%s has %llu message%s, but the target has received %llu: "
                            "delete %s, and repeat the command",
                            member->name, (unsigned long long)expected, plural(expected),
                            (unsigned long long)member->import.messages, m->file);
    }
    /* A link can be complete only after both of its ends have been imported. */
    for (size_t i = 0; i < m->status.member_count && code == CTL_DONE; i++) {
        const struct member *member = &m->status.members[i];
        if (has_own_import(member) && !member->import.is_finished)
            code = check_links(m, member);
    }
    return code;
}

/* Makes the copies in the target cluster available to clients. They are opened in
 * reverse order, so that a queue is open before any topic or queue that sends messages
 * to it. */
static enum ctl_exit
open_target(struct move *m)
{
    enum ctl_exit code = CTL_DONE;
    for (size_t i = m->status.member_count; i > 0 && code == CTL_DONE; i--) {
        struct member *member = &m->status.members[i - 1];
        if (has_own_import(member) && !member->import.is_finished)
            code = import_finish(select_cluster(&m->target), &member->import);
    }
    return code;
}

/* --- The command --- */

/* Checks that the target cluster differs from the source cluster. For a new move, also
 * checks that the target has no queue or topic with the name of one that will move. For
 * a resumed move, checks that the target is the one with which the move began. */
static enum ctl_exit
check_target(struct move *m)
{
    struct fence_status there = {.members = NULL};
    bool is_new = is_phase(&m->status, "none");
    enum ctl_exit code = CTL_DONE;
    for (size_t i = 0; i < (is_new ? m->status.member_count : 1) && code == CTL_DONE; i++) {
        const char *name = m->status.members[i].name;
        code = fence(m, &m->target, name, "status", &there);
        if (code != CTL_DONE)
            break;
        if (strcmp(there.cluster, m->status.cluster) == 0)
            code = ctl_fail(m->o, CTL_USAGE,
                            "the context '%s' refers to the source cluster, or to a clone of it",
                            m->o->to);
        else if (!is_new && strcmp(there.cluster, m->status.target) != 0)
            code = ctl_fail(m->o, CTL_REFUSED,
                            "%s is already moving to a cluster other than '%s': name "
                            "that cluster in --to",
                            m->name, m->o->to);
        else if (is_new && !is_phase(&there, "absent"))
            code = ctl_fail(
                m->o, CTL_EXISTS, "the target cluster already has %s %s: delete it there first",
                is_phase(&there, "moved") ? "a placeholder for" : "a queue or topic named", name);
    }
    memcpy(m->target_id, there.cluster, sizeof m->target_id);
    status_fini(&there);
    return code;
}

static uint64_t
total_messages(const struct fence_status *s)
{
    uint64_t total = 0;
    for (size_t i = 0; i < s->member_count; i++)
        total += s->members[i].messages;
    return total;
}

/* Prints the result. `text` is the human-readable alternative to the JSON output. */
static void
report(const struct move *m, uint64_t messages, const struct bytes *text)
{
    struct bytes json = {0};
    struct json_writer w;
    json_write_begin(&w, &json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "phase", m->status.phase);
    json_put_u64(&w, "messages", messages);
    json_array_begin(&w, "queues");
    for (size_t i = 0; i < m->status.member_count; i++)
        json_put_string(&w, NULL, m->status.members[i].name);
    json_array_end(&w);
    json_object_end(&w);
    ctl_reply(m->o, slice_of(json.data, json.size), slice_of(text->data, text->size));
    bytes_fini(&json);
}

/* Appends the members' names and the number of messages. */
static void
describe(const struct move *m, uint64_t messages, struct bytes *out)
{
    const size_t named_max = 8;
    for (size_t i = 0; i < m->status.member_count && i < named_max; i++)
        bytes_printf(out, "%s%s", i > 0 ? ", " : "", m->status.members[i].name);
    if (m->status.member_count > named_max)
        bytes_printf(out, " and %zu more", m->status.member_count - named_max);
    bytes_printf(out, " with %llu message%s to '%s'", (unsigned long long)messages,
                 plural(messages), m->o->to);
}

/* Checks a new move, asks for confirmation, copies the access keys and stops delivery. With
 * --dry-run, only checks the move and prints the result. */
static enum ctl_exit
begin(struct move *m)
{
    struct slice keys = slice_of(m->status.keys.data, m->status.keys.size);
    struct bytes text = {0};
    struct uuid id;
    enum ctl_exit code = move_keys(m->o, &m->source, &m->target, keys, true);
    bytes_put_text(&text, m->o->is_dry_run ? "would move " : "Move ");
    describe(m, total_messages(&m->status), &text);
    if (code == CTL_DONE && m->o->is_dry_run)
        report(m, total_messages(&m->status), &text);
    bytes_put_text(&text,
                   "? Clients must wait until the copy is complete and they reach that cluster.");
    bytes_put_u8(&text, 0);
    if (code == CTL_DONE && !m->o->is_dry_run && !ctl_confirm(m->o, (const char *)text.data))
        code = CTL_USAGE;
    bytes_fini(&text);
    if (code != CTL_DONE || m->o->is_dry_run)
        return code;
    if (getrandom(id.b, UUID_SIZE, 0) != UUID_SIZE)
        return ctl_fail(m->o, CTL_FAILED, "cannot get random bytes for the id of the move");
    code = move_keys(m->o, &m->source, &m->target, keys, false);
    uuid_format(&id, m->id);
    return code == CTL_DONE ? step(m, "draining") : code;
}

static void
name_file(struct move *m)
{
    (void)snprintf(m->file, sizeof m->file, "%s/holdfast-move-%s.backup",
                   m->o->work_dir != NULL ? m->o->work_dir : ".", m->id);
}

/* Deletes the backup file, and the temporary files that an interrupted download has left. */
static void
remove_files(const struct move *m)
{
    static const char *const suffixes[] = {"", ".partial", ".part"};
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        char path[sizeof m->file + sizeof ".partial"];
        (void)snprintf(path, sizeof path, "%s%s", m->file, suffixes[i]);
        (void)unlink(path);
    }
}

/* Runs the steps that follow the phase "draining". Stores the number of moved messages in
 * ret_messages. */
static enum ctl_exit
complete(struct move *m, uint64_t *ret_messages)
{
    struct fence_status committed = {.members = NULL};
    enum ctl_exit code = is_phase(&m->status, "draining") ? drain_and_close(m) : CTL_DONE;
    if (code == CTL_DONE)
        code = wait_until_settled(m);
    if (code == CTL_DONE) {
        ctl_note(m->o, "the source is closed; copying %llu message%s",
                 (unsigned long long)total_messages(&m->status),
                 plural(total_messages(&m->status)));
        m->o->state->advanced_cb = report_progress_cb;
        m->o->state->advanced_ctx = m;
        code = copy(m);
        m->o->state->advanced_cb = NULL;
    }
    /* Copy only the phase of this reply to m->status, because open_target() still
     * needs the import results in m->status. */
    if (code == CTL_DONE)
        code = fence(m, &m->source, m->name, "committed", &committed);
    if (code == CTL_DONE)
        memcpy(m->status.phase, committed.phase, sizeof m->status.phase);
    status_fini(&committed);
    if (code == CTL_DONE)
        code = open_target(m);
    *ret_messages = total_messages(&m->status);
    return code == CTL_DONE ? step(m, "moved") : code;
}

static enum ctl_exit
run_move(struct move *m)
{
    const char *dir = m->o->work_dir != NULL ? m->o->work_dir : ".";
    uint64_t messages = 0;
    if (access(dir, W_OK | X_OK) != 0)
        return ctl_fail(m->o, CTL_USAGE,
                        "cannot store the backup file in '%s': name a writable "
                        "directory with --work-dir",
                        dir);
    enum ctl_exit code = check_target(m);
    if (code == CTL_DONE && is_phase(&m->status, "none"))
        code = begin(m);
    else if (code == CTL_DONE)
        ctl_note(m->o, "the move of %s is in the phase '%s'", m->name, m->status.phase);
    if (code != CTL_DONE || m->o->is_dry_run)
        return code;
    name_file(m);
    if (!is_phase(&m->status, "moved"))
        code = complete(m, &messages);
    if (code != CTL_DONE) {
        if (!is_phase(&m->status, "none"))
            ctl_note(m->o,
                     "the move is incomplete and no message is lost. Repeat the "
                     "command to resume it%s",
                     is_phase(&m->status, "committed") ? "" : ", or add --abort");
        return code;
    }
    struct bytes text = {0};
    remove_files(m);
    bytes_put_text(&text, "moved ");
    describe(m, messages, &text);
    bytes_put_text(&text, "\nNow point the clients' host names to that cluster. Delete "
                          "the placeholders in the source "
                          "cluster when no client connects to them any more.");
    report(m, messages, &text);
    bytes_fini(&text);
    return CTL_DONE;
}

static enum ctl_exit
run_abort(struct move *m)
{
    bool is_committed = is_phase(&m->status, "committed");
    if (is_phase(&m->status, "moved"))
        return ctl_fail(m->o, CTL_REFUSED,
                        "%s has already moved: delete its placeholder, and then move it back",
                        m->name);
    if (is_committed && !m->o->is_forced)
        return ctl_fail(m->o, CTL_REFUSED,
                        "cannot abort: clients may already use %s in the target "
                        "cluster. Repeat the command without "
                        "--abort. If that cluster is lost, add --force",
                        m->name);
    enum ctl_exit code = CTL_DONE;
    if (!is_phase(&m->status, "none")) {
        if (m->o->to == NULL)
            ctl_note(m->o, "without --to, a partial copy may remain in the target "
                           "cluster: see 'task list' there");
        else if ((code = check_target(m)) == CTL_DONE)
            code = check_imports(m, true);
        m->source.options.given[OPTION_FORCE] = m->source.options.is_forced = is_committed;
        if (code == CTL_DONE)
            code = step(m, "none");
        name_file(m);
        if (code == CTL_DONE)
            remove_files(m);
    }
    struct bytes text = {0};
    bytes_printf(&text, "%s is not moving, and the source cluster serves it", m->name);
    if (code == CTL_DONE)
        report(m, 0, &text);
    bytes_fini(&text);
    return code;
}

/* Returns a copy of o for requests to the source cluster. The copy omits the options of
 * the move command itself, so that they are not forwarded to the node. */
static struct options
plain_options(const struct options *o)
{
    struct options plain = control_plain_options(o);
    plain.is_json = plain.is_dry_run = plain.is_sure = false;
    return plain;
}

/* Loads the context that --to names. */
static enum ctl_exit
find_target(struct move *m, struct target *target, struct https_target *https)
{
    struct options *o = &m->target.options;
    o->context = m->o->to;
    o->url = o->ca = o->host = o->key_file = o->login_file = o->socket = NULL;
    enum ctl_exit code = target_find(o, target);
    if (code == CTL_DONE && !dial_is_https(target->context.url))
        return ctl_fail(o, CTL_USAGE,
                        "the context '%s' must have the https URLs of the target's admin ports",
                        o->context);
    m->target.https = https;
    return code == CTL_DONE ? target_get_https(o, target, https) : code;
}

enum ctl_exit
ctl_move(const struct options *o, char **argv)
{
    struct move *m = mem_alloc(sizeof *m);
    struct target target = {.url = NULL};
    struct https_target https = {.urls = NULL};
    bool is_topic = strcmp(o->state->command->noun, "topic") == 0;
    enum ctl_exit code = CTL_DONE;
    *m = (struct move){.o = o,
                       .source = {"source", plain_options(o), o->state->https, false},
                       .target = {"target", plain_options(o), NULL, false}};
    if (snprintf(m->name, sizeof m->name, "%s%s", is_topic ? TOPIC_NAME_PREFIX : "",
                 is_topic ? name_plain_text(argv[0]) : argv[0]) >= (int)sizeof m->name)
        code = ctl_fail(o, CTL_USAGE, "the name is too long");
    else if (o->to != NULL)
        code = find_target(m, &target, &https);
    else if (!o->is_abort)
        code =
            ctl_fail(o, CTL_USAGE, "name the target cluster with --to CONTEXT (see 'context set')");
    if (code == CTL_DONE && o->is_abort && o->is_dry_run)
        code = ctl_fail(o, CTL_USAGE, "--abort cannot be combined with --dry-run");
    /* A --force that was meant for the keys must not force an abort. */
    if (code == CTL_DONE && o->is_abort && o->is_forced && o->keys != NULL)
        code = ctl_fail(o, CTL_USAGE, "--abort --force cannot be combined with --keys");
    if (code == CTL_DONE)
        code = step(m, o->is_abort ? "status" : "plan");
    if (code == CTL_DONE && is_phase(&m->status, "absent"))
        code = ctl_fail(o, CTL_NOT_FOUND, "there is no %s '%s'", is_topic ? "topic" : "queue",
                        argv[0]);
    /* To resume a move, the user may name any of the queues and topics that move
     * together. Always continue under the name of the first one. */
    if (code == CTL_DONE && m->status.member_count > 0)
        memcpy(m->name, m->status.members[0].name, sizeof m->name);
    memcpy(m->id, m->status.move, sizeof m->id);
    memcpy(m->target_id, m->status.target, sizeof m->target_id);
    if (code == CTL_DONE)
        code = o->is_abort ? run_abort(m) : run_move(m);
    o->state->https = m->source.https;
    explicit_bzero(&https, sizeof https);
    target_fini(&target);
    status_fini(&m->status);
    mem_free(m);
    return code;
}
