/* Implements redrive and purge over WebSocket. A bulk operation is a single
 * command on the control socket, but here it needs one request per step. */
#include "base/limits.h"
#include "base/text/plural.h"
#include "base/text/text.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/cli/progress.h"
#include "ctl/commands/admin.h"
#include "ctl/commands/filter.h"
#include "ctl/transport/login.h"
#include "ctl/transport/socket.h"
#include "rpc/error.h"

#include <string.h>
#include <unistd.h>

/* A bulk operation defined by --all, --count, --filter and --dry-run. */
struct bulk {
    const struct options *o;
    const char *cmd;    /* "redrive" or "purge". */
    const char *target; /* The state to purge, or NULL for a redrive. */
    const char *done;   /* "redriven" or "purged". */
    /* The terms of --filter as JSON members, each preceded by a comma. */
    struct bytes filter;
    uint64_t left; /* How many more messages --count allows, or 0 for no limit. */
    uint64_t count;
    uint64_t records;
    uint64_t lag; /* The messages that a purge has left in archives. */
    struct left_behind left_behind;
};

/* Requests one step of the bulk operation. The step starts after the message whose id
 * is `last`, or at the beginning if `last` is empty. */
static enum ctl_exit
request_step(struct bulk *b, struct admin *a, const char *last)
{
    json_put_u64(&a->w, "count",
                 b->left != 0 && b->left < LIMIT_BULK_MESSAGES ? b->left : LIMIT_BULK_MESSAGES);
    if (b->target != NULL)
        json_put_string(&a->w, "state", b->target);
    if (last[0] != '\0')
        json_put_string(&a->w, "after", last);
    bytes_put(&a->members, b->filter.data, b->filter.size);
    return admin_send_request(a, b->cmd);
}

static void
reply(const struct bulk *b)
{
    struct ctl_result r;
    ctl_result_init(&r);
    json_put_u64(&r.w, b->done, b->count);
    json_put_u64(&r.w, "records", b->records);
    json_put_bool(&r.w, "dry_run", b->o->is_dry_run);
    bytes_printf(&r.text, "%s%s: %llu message%s", b->o->is_dry_run ? "would be " : "", b->done,
                 (unsigned long long)b->count, plural(b->count));
    if (b->lag > 0) {
        json_put_u64(&r.w, "remaining_archived", b->lag);
        bytes_printf(&r.text, "; remaining: %llu not yet read from a topic's archive",
                     (unsigned long long)b->lag);
    }
    admin_report_left(b->o, &b->left_behind, &r.w);
    (void)ctl_result_end(b->o, &r, CTL_DONE);
}

static enum ctl_exit
run_steps(struct bulk *b, struct admin *a)
{
    char last[37] = "";
    struct progress progress;
    enum ctl_exit code = CTL_DONE;
    bool has_more = true;
    ctl_progress_begin(&progress, b->cmd, PROGRESS_COUNT);
    while (code == CTL_DONE && has_more) { /* Bounded by the queue's length. */
        code = request_step(b, a, last);
        if (code != CTL_DONE)
            break;
        uint64_t count = reply_u64(&a->fields, "count");
        struct slice seen = reply_text(&a->fields, "last");
        has_more = reply_bool(&a->fields, "more") && seen.size == sizeof last - 1;
        if (has_more) {
            memcpy(last, seen.data, seen.size);
            last[seen.size] = '\0';
        }
        b->count += count;
        b->lag = reply_u64(&a->fields, "lag");
        admin_read_left(a, &b->left_behind);
        b->records += count > 0;
        if (b->left != 0) {
            has_more = has_more && count < b->left;
            b->left -= count < b->left ? count : b->left;
        }
        ctl_progress_update(&progress, b->count, b->o->count);
    }
    ctl_progress_end(&progress);
    return code;
}

static enum ctl_exit
count_bulk(struct bulk *b)
{
    struct admin a;
    b->left = b->o->count;
    bool is_dead = b->target == NULL || strcmp(b->target, "dlq") == 0;
    if (is_dead && option_filter_text(b->o->filter) != NULL)
        return ctl_fail(b->o, CTL_USAGE,
                        "--filter text= is not available over WebSocket: use the "
                        "control socket or an https URL");
    enum ctl_exit code = filter_put(b->o, is_dead, &b->filter);
    if (b->o->is_dry_run)
        bytes_put_text(&b->filter, ",\"dryrun\":true");
    if (code == CTL_DONE) {
        code = admin_begin(&a, b->o);
        if (code == CTL_DONE)
            code = run_steps(b, &a);
        admin_end(&a);
    }
    bytes_fini(&b->filter);
    return code;
}

/* Makes run.c repeat the command in the form of the control socket, which also covers the dead
 * letters behind an exchange. */
static enum ctl_exit
pass_to_node(const struct options *o)
{
    o->state->request_cb = admin_request_remote;
    return CTL_REFUSED;
}

static enum ctl_exit
run_bulk(struct bulk *b)
{
    enum ctl_exit code = count_bulk(b);
    /* Only the node knows about forwarded dead letters, and about other places to look. */
    if (code == CTL_DONE && b->target == NULL && b->count == 0)
        return pass_to_node(b->o);
    if (code == CTL_DONE)
        reply(b);
    return code;
}

/* Returns true if a reply to getdlqmsg describes a corrupt message. */
static bool
is_damaged(const struct json_object *fields)
{
    const struct json_member *msg = json_find(fields, "msg");
    struct json_object inner;
    json_object_init(&inner);
    bool result = msg != NULL && reply_parse(msg->value, &inner) && reply_bool(&inner, "damaged");
    json_object_fini(&inner);
    return result;
}

/* Redrives one dead letter. With --dry-run, only checks that it exists and is intact. */
static enum ctl_exit
redrive_one(struct bulk *b, const char *id)
{
    struct admin a;
    enum ctl_exit code = admin_check_id(b->o, id);
    if (code != CTL_DONE)
        return code;
    code = admin_begin(&a, b->o);
    if (code == CTL_DONE)
        code = admin_exchange_about(&a, b->o->is_dry_run ? "getdlqmsg" : "redrive", id);
    unsigned failure = code == CTL_DONE ? reply_code(&a.fields) : 0;
    if (failure == FAILURE_NO_MESSAGE || failure == FAILURE_NEEDS_TASK)
        code = pass_to_node(b->o);
    else if (failure != 0)
        code = ctl_fail_refused(b->o, &a.fields);
    else if (code == CTL_DONE && is_damaged(&a.fields))
        code = ctl_fail(b->o, CTL_REFUSED, "cannot redrive the message: its body is corrupt");
    b->count = 1;
    b->records = b->o->is_dry_run ? 0 : 1;
    if (code == CTL_DONE)
        reply(b);
    admin_end(&a);
    return code;
}

enum ctl_exit
ctl_dlq_redrive(const struct options *o, char **argv)
{
    struct bulk b = {.o = o, .cmd = "redrive", .done = "redriven"};
    bool has_count = o->given[OPTION_COUNT];
    if ((argv[0] != NULL) + o->is_all + has_count != 1 || (argv[0] != NULL && o->filter != NULL))
        return ctl_fail(o, CTL_USAGE,
                        "specify exactly one of ID, --all and --count; --filter "
                        "requires --all or --count");
    /* The request `redrive` cannot accept that messages may expire. */
    if (filter_has_origin(o) || o->is_sure)
        return pass_to_node(o);
    return argv[0] == NULL ? run_bulk(&b) : redrive_one(&b, argv[0]);
}

enum ctl_exit
ctl_dlq_purge(const struct options *o, char **argv)
{
    struct bulk b = {.o = o, .cmd = "purge", .target = "dlq", .done = "purged"};
    (void)argv;
    return run_bulk(&b);
}

enum ctl_exit
ctl_msg_purge(const struct options *o, char **argv)
{
    struct bulk b = {.o = o, .cmd = "purge", .done = "purged"};
    (void)argv;
    b.target = o->is_all ? "all" : "waiting";
    return run_bulk(&b);
}

/* --- purge confirmation --- */

/* Gets the number of affected messages and the queue's name from a dry run on the
 * node. */
static enum ctl_exit
count_via_node(const struct options *o, const char *noun, uint64_t *ret_count, struct bytes *name)
{
    struct control_reply a;
    enum ctl_exit code = control_request(o, WORDS(noun, "purge"), &a);
    if (code != CTL_DONE)
        return code;
    if (a.exit != CTL_DONE) {
        code = control_print(o, &a);
    } else {
        *ret_count = reply_u64(&a.fields, "purged") + reply_u64(&a.fields, "skipped");
        bytes_put_text(name, "the queue ");
        bytes_put_slice(name, reply_text(&a.fields, "queue"));
    }
    control_reply_fini(&a);
    return code;
}

static enum ctl_exit
count_via_websocket(const struct options *o,
                    const char *target,
                    uint64_t *ret_count,
                    struct bytes *name)
{
    struct bulk b = {.o = o, .cmd = "purge", .target = target};
    enum ctl_exit code = count_bulk(&b);
    *ret_count = b.count;
    if (code == CTL_DONE)
        login_put_target(o, name);
    return code;
}

static enum ctl_exit
build_purge_prompt(const struct options *o,
                   bool is_wss,
                   const char *noun,
                   const char *target,
                   const char *what,
                   struct bytes *ret_question)
{
    struct options dry = *o;
    struct bytes name = {0};
    uint64_t count = 0;
    enum ctl_exit code = CTL_DONE;
    dry.is_dry_run = true;
    dry.given[OPTION_DRY_RUN] = true;
    if (isatty(STDIN_FILENO) == 0) {
        /* Without a terminal, nobody can answer the confirmation prompt. Do not count
         * the messages for the prompt, because that would scan the queue. */
        bytes_printf(ret_question, "Delete the %ss", what);
        bytes_printf(&name, "the queue%s%s", o->queue != NULL ? " " : "",
                     o->queue != NULL ? o->queue : "");
    } else {
        code = is_wss ? count_via_websocket(&dry, target, &count, &name)
                      : count_via_node(&dry, noun, &count, &name);
        bytes_printf(ret_question, "Delete %llu %s%s", (unsigned long long)count, what,
                     plural(count));
    }
    if (o->filter != NULL)
        bytes_printf(ret_question, " matching '%s'", o->filter);
    bytes_put_text(ret_question, " from ");
    bytes_put(ret_question, name.data, name.size);
    bytes_put_u8(ret_question, '?');
    bytes_fini(&name);
    return code;
}

enum ctl_exit
ctl_msg_purge_question(const struct options *o, bool is_wss, struct bytes *ret_question)
{
    return build_purge_prompt(o, is_wss, "msg", o->is_all ? "all" : "waiting",
                              o->is_all ? "waiting or in-flight message" : "waiting message",
                              ret_question);
}

enum ctl_exit
ctl_dlq_purge_question(const struct options *o, bool is_wss, struct bytes *ret_question)
{
    return build_purge_prompt(o, is_wss, "dlq", "dlq", "dead letter", ret_question);
}
