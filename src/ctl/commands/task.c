/* Implements the commands that start or watch a background task. The node replies with
 * the task's current state. These commands poll until the task ends, and keep polling
 * through leader elections. */
#include "base/now.h"
#include "base/text/text.h"
#include "base/uuid.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/progress.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/socket.h"

#include <poll.h>
#include <string.h>

#define PAUSE_MIN_MS 10 /* The first polling interval, which then doubles. */
#define PAUSE_MAX_MS 500
#define SILENCE_MS   60000 /* Watching fails after this time without a reply. */

struct seen {
    char id[UUID_TEXT_SIZE + 1];
    char state[16];
    char waits_for[128]; /* The reason why the task is blocked, or empty. */
    uint64_t moved;
    uint64_t total;
    bool is_futile; /* True if a redrive could return none of its dead letters. */
};

/* Parses a task from a reply. Returns false if the reply does not describe a task. */
static bool
read_task(const struct control_reply *a, struct seen *seen)
{
    *seen = (struct seen){.moved = 0};
    bool is_task = a->exit == CTL_DONE &&
                   reply_copy_text(&a->fields, "task", seen->id, sizeof seen->id) &&
                   reply_copy_text(&a->fields, "state", seen->state, sizeof seen->state) &&
                   seen->id[0] != '\0';
    if (is_task) {
        (void)!reply_copy_text(&a->fields, "waits_for", seen->waits_for, sizeof seen->waits_for);
        seen->moved = reply_u64(&a->fields, "moved");
        seen->total = reply_u64(&a->fields, "total");
        seen->is_futile = seen->moved == 0 &&
                          (reply_u64(&a->fields, "remaining") > 0 ||
                           reply_text(&a->fields, "left_in").size > 0) &&
                          slice_equal_text(reply_text(&a->fields, "kind"), "redrive");
    }
    return is_task;
}

/* Replaces *a with the task's current state, retrying for up to SILENCE_MS. */
static enum ctl_exit
poll_task(const struct options *o, const char *id, struct control_reply *a)
{
    uint64_t until_ms = now_monotonic_ms() + SILENCE_MS;
    /* The options applied only to the command that started the task. */
    struct options plain = control_plain_options(o);
    enum ctl_exit code;
    do {
        control_reply_fini(a);
        ctl_silence(o, true);
        code = control_request(&plain, WORDS("task", "show", id), a);
        ctl_silence(o, false);
        if (code == CTL_DONE && a->exit != CTL_NO_LEADER)
            return CTL_DONE;
        (void)poll(NULL, 0, PAUSE_MAX_MS);
    } while (now_monotonic_ms() < until_ms);
    return ctl_fail(o, code == CTL_DONE ? CTL_NO_LEADER : code,
                    "%s. The task continues whenever the cluster has a leader. Follow "
                    "it with: holdfastctl task watch %s",
                    code == CTL_DONE ? "there is no leader" : o->state->silenced, id);
}

/* Polls until *a contains the task's final state. */
static enum ctl_exit
watch(const struct options *o, struct control_reply *a)
{
    struct progress progress;
    struct seen seen;
    struct seen reported = {.moved = 0};
    enum ctl_exit code = CTL_DONE;
    int pause_ms = PAUSE_MIN_MS;
    ctl_progress_begin(&progress, "task", PROGRESS_COUNT);
    while (code == CTL_DONE && read_task(a, &seen)) { /* Ends when the task ends. */
        if (strcmp(seen.state, "running") != 0) {
            a->exit =
                strcmp(seen.state, "finished") == 0 && !seen.is_futile ? CTL_DONE : CTL_FAILED;
            break;
        }
        if (seen.waits_for[0] != '\0' && strcmp(seen.waits_for, reported.waits_for) != 0) {
            ctl_progress_end(&progress);
            ctl_note(o, "the task is waiting for %s", seen.waits_for);
            reported = seen;
        }
        ctl_progress_update(&progress, seen.moved, seen.total);
        (void)poll(NULL, 0, pause_ms);
        pause_ms = 2 * pause_ms < PAUSE_MAX_MS ? 2 * pause_ms : PAUSE_MAX_MS;
        code = poll_task(o, seen.id, a);
    }
    ctl_progress_end(&progress);
    return code;
}

/* Watches a restore. Only its first reply says what became of the queue's definition, so this adds those
 * members and that text to the last reply. */
static enum ctl_exit
watch_restore(const struct options *o, struct control_reply *a)
{
    static const char *const names[] = {"created", "left_out", "left_out_count"};
    struct bytes members = {};
    struct bytes text = {};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const struct json_member *member = json_find(&a->fields, names[i]);
        if (member != NULL)
            bytes_printf(&members, ",\"%s\":%.*s", names[i], (int)member->value.size,
                         (const char *)member->value.data);
    }
    if (json_unescape(reply_text(&a->fields, "definition_note"), &text) == ST_OK && text.size > 0)
        bytes_put_u8(&text, '\n');
    enum ctl_exit code = watch(o, a);
    if (code != CTL_DONE && text.size > 0)
        ctl_note(o, "%.*s", (int)text.size - 1, (const char *)text.data);
    if (code == CTL_DONE && a->json.size > 0 && json_find(&a->fields, names[0]) == NULL) {
        a->json.size--; /* Opens the object again. */
        bytes_printf(&a->json, "%.*s}", (int)members.size, (const char *)members.data);
        (void)reply_parse(slice_of(a->json.data, a->json.size), &a->fields);
        bytes_put(&text, a->text.data, a->text.size);
        bytes_clear(&a->text);
        bytes_put(&a->text, text.data, text.size);
    }
    bytes_fini(&members);
    bytes_fini(&text);
    return code;
}

/* Shows the dry run of a command that the node has refused without --yes, and asks. If the user agrees,
 * sends the command with --yes. */
static enum ctl_exit
ask_and_request(const struct options *o, const char *const *words, struct control_reply *ret_reply)
{
    struct options dry = *o;
    struct options sure = *o;
    dry.is_dry_run = dry.given[OPTION_DRY_RUN] = true;
    sure.given[OPTION_ACCEPT_EXPIRY] = true;
    enum ctl_exit code = control_request(&dry, words, ret_reply);
    if (code != CTL_DONE || ret_reply->exit != CTL_DONE)
        return code;
    ctl_note(o, "%.*s", (int)ret_reply->text.size, (const char *)ret_reply->text.data);
    control_reply_fini(ret_reply);
    return ctl_confirm(o, "Restore the messages of all causes?")
               ? control_request(&sure, words, ret_reply)
               : CTL_USAGE;
}

static enum ctl_exit
request_and_watch(const struct options *o, const char *verb, char **argv)
{
    const char *const *words = WORDS(o->state->command->noun, verb, argv[0]);
    struct control_reply reply;
    enum ctl_exit code = control_request(o, words, &reply);
    if (code == CTL_DONE && reply_bool(&reply.fields, "needs_yes") && ctl_can_ask(o)) {
        control_reply_fini(&reply);
        code = ask_and_request(o, words, &reply);
    }
    if (code != CTL_DONE)
        return code;
    if (!o->has_no_wait)
        code = json_find(&reply.fields, "created") != NULL ? watch_restore(o, &reply)
                                                           : watch(o, &reply);
    if (code == CTL_DONE)
        code = control_print(o, &reply);
    control_reply_fini(&reply);
    return code;
}

enum ctl_exit
ctl_start_task(const struct options *o, char **argv)
{
    return request_and_watch(o, o->state->command->verb, argv);
}

enum ctl_exit
ctl_watch_task(const struct options *o, char **argv)
{
    return request_and_watch(o, "show", argv);
}
