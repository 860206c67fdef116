/* Runs: commands that start one or watch it. The node answers at once with the run as it
 * is; waiting is asking again, also while the cluster elects a leader. */
#include "base/now.h"
#include "base/uuid.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/progress.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/socket.h"

#include <poll.h>
#include <string.h>

#define PAUSE_MIN_MS 10 /* between two questions; it doubles */
#define PAUSE_MAX_MS 500
#define SILENCE_MS   60000 /* without an answer for so long, the watching ends */

struct seen {
    char id[UUID_TEXT_SIZE + 1];
    char state[16];
    char waits_for[128]; /* or empty */
    uint64_t moved;
    uint64_t total;
};

/* False: the answer is about no run. */
static bool
read_run(const struct control_reply *a, struct seen *seen)
{
    struct json_object run;
    *seen = (struct seen){.moved = 0};
    json_object_init(&run);
    bool is_run = a->exit == CTL_DONE &&
                  reply_parse(slice_of(a->json.data, a->json.size), &run) &&
                  reply_copy_text(&run, "task", seen->id, sizeof seen->id) &&
                  reply_copy_text(&run, "state", seen->state, sizeof seen->state) &&
                  seen->id[0] != '\0';
    if (is_run) {
        (void)!reply_copy_text(&run, "waits_for", seen->waits_for,
                               sizeof seen->waits_for);
        seen->moved = reply_u64(&run, "moved");
        seen->total = reply_u64(&run, "total");
    }
    json_object_fini(&run);
    return is_run;
}

/* Replaces *a by a newer answer. */
static enum ctl_exit
ask_again(const struct options *o, const char *id, struct control_reply *a)
{
    const char *words[] = {"task", "show", id};
    uint64_t until_ms = now_monotonic_ms() + SILENCE_MS;
    struct options plain = *o;
    enum ctl_exit code;
    plain.given = 0; /* those for the node were the start's */
    do {
        control_reply_fini(a);
        ctl_silence(o, true);
        code = control_request(&plain, 3, words, a);
        ctl_silence(o, false);
        if (code == CTL_DONE && a->exit != CTL_NO_LEADER)
            return CTL_DONE;
        (void)poll(NULL, 0, PAUSE_MAX_MS);
    } while (now_monotonic_ms() < until_ms);
    return ctl_fail(o, code == CTL_DONE ? CTL_NO_LEADER : code,
                    "%s. The run goes on whenever the cluster has a leader: "
                    "holdfastctl task watch %s",
                    code == CTL_DONE ? "there is no leader" : o->state->silenced, id);
}

/* Until *a says how the run has ended. */
static enum ctl_exit
watch(const struct options *o, struct control_reply *a)
{
    struct progress progress;
    struct seen seen;
    struct seen reported = {.moved = 0};
    enum ctl_exit code = CTL_DONE;
    int pause_ms = PAUSE_MIN_MS;
    ctl_progress_begin(&progress, "task", PROGRESS_COUNT);
    while (code == CTL_DONE && read_run(a, &seen)) { /* bound: the run */
        if (strcmp(seen.state, "running") != 0) {
            a->exit = strcmp(seen.state, "finished") == 0 ? CTL_DONE : CTL_FAILED;
            break;
        }
        if (seen.waits_for[0] != '\0' &&
            strcmp(seen.waits_for, reported.waits_for) != 0) {
            ctl_progress_end(&progress);
            ctl_note(o, "the run waits for %s", seen.waits_for);
            reported = seen;
        }
        ctl_progress_update(&progress, seen.moved, seen.total);
        (void)poll(NULL, 0, pause_ms);
        pause_ms = 2 * pause_ms < PAUSE_MAX_MS ? 2 * pause_ms : PAUSE_MAX_MS;
        code = ask_again(o, seen.id, a);
    }
    ctl_progress_end(&progress);
    return code;
}

static enum ctl_exit
ask_and_watch(
    const struct options *o, const char *noun, const char *verb, int argc, char **argv)
{
    const char *words[] = {noun, verb, argc > 0 ? argv[0] : NULL};
    struct control_reply reply;
    enum ctl_exit code = control_request(o, argc > 0 ? 3 : 2, words, &reply);
    if (code != CTL_DONE)
        return code;
    if (!o->has_no_wait)
        code = watch(o, &reply);
    if (code == CTL_DONE)
        code = control_print(o, &reply);
    control_reply_fini(&reply);
    return code;
}

enum ctl_exit
ctl_task_redrive(const struct options *o, int argc, char **argv)
{
    return ask_and_watch(o, "dlq", "redrive", argc, argv);
}

enum ctl_exit
ctl_task_move(const struct options *o, int argc, char **argv)
{
    return ask_and_watch(o, "msg", "move", argc, argv);
}

enum ctl_exit
ctl_task_watch(const struct options *o, int argc, char **argv)
{
    return ask_and_watch(o, "task", "show", argc, argv);
}

enum ctl_exit
ctl_replay_start(const struct options *o, int argc, char **argv)
{
    return ask_and_watch(o, "replay", "start", argc, argv);
}

enum ctl_exit
ctl_replay_watch(const struct options *o, int argc, char **argv)
{
    return ask_and_watch(o, "replay", "show", argc, argv);
}
