/* Implements "msg find". It follows the positions of the node's replies until it has enough messages,
 * and then adds the outcomes of finished messages with that id. */
#include "base/limits.h"
#include "base/text/plural.h"
#include "command/table.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/progress.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/socket.h"

#include <inttypes.h>

/* The counts of a reply. All but the first are of what the search has omitted. */
static const struct {
    const char *member, *noun, *cause;
} COUNTS[] = {
    {"scanned", NULL, NULL},
    {"unreadable", "queue", "whose messages this key may not read"},
    {"unreadable_bins", "bin", "whose messages this key may not read"},
    {"damaged", "queue", "with files that cannot be read: see 'problems'"},
    {"lag", "message", "not yet read from a topic's archive"},
};

#define COUNT_KINDS (sizeof COUNTS / sizeof COUNTS[0])

/* The replies so far. */
struct findings {
    struct ctl_result result;
    uint64_t found;
    uint64_t counts[COUNT_KINDS];
    char next[COMMAND_POSITION_BYTES + 1]; /* Empty at the end of the search. */
};

static void
add_reply(struct findings *f, const struct control_reply *reply)
{
    struct slice rest = reply_array(&reply->fields, "messages"), row;
    for (; reply_next(&rest, &row); f->found++)
        json_put_raw(&f->result.w, NULL, row);
    bytes_put(&f->result.text, reply->text.data, reply->text.size);
    for (size_t i = 0; i < COUNT_KINDS; i++)
        f->counts[i] += reply_u64(&reply->fields, COUNTS[i].member);
    f->next[0] = '\0';
    (void)reply_copy_text(&reply->fields, "next", f->next, sizeof f->next);
}

static enum ctl_exit
search(const struct options *o, const char *text, struct findings *f)
{
    const uint64_t wanted = o->count != 0 ? o->count : LIMIT_SEARCH_DEFAULT_COUNT;
    struct options options = *o;
    struct control_reply reply;
    struct progress progress;
    enum ctl_exit code;
    ctl_progress_begin(&progress, "search", PROGRESS_COUNT);
    while ((code = control_request(&options, WORDS("msg", "find", text), &reply)) == CTL_DONE) {
        if (reply.exit == CTL_DONE)
            add_reply(f, &reply);
        else
            code = control_print(o, &reply);
        control_reply_fini(&reply);
        if (code != CTL_DONE || f->next[0] == '\0' || f->found >= wanted)
            break;
        ctl_progress_update(&progress, f->counts[0], 0);
        options.after = f->next;
        options.count = wanted - f->found;
        options.given[OPTION_AFTER] = options.given[OPTION_COUNT] = true;
    }
    ctl_progress_end(&progress);
    return code;
}

static void
put_summary(struct findings *f)
{
    struct bytes *text = &f->result.text;
    bytes_printf(text, "found %" PRIu64 " among %" PRIu64 " message%s", f->found, f->counts[0],
                 plural(f->counts[0]));
    if (f->next[0] != '\0') {
        json_put_string(&f->result.w, "next", f->next);
        bytes_printf(text, " so far; continue with --after %s", f->next);
    }
    for (size_t i = 0; i < COUNT_KINDS; i++) {
        json_put_u64(&f->result.w, COUNTS[i].member, f->counts[i]);
        if (i > 0 && f->counts[i] > 0)
            bytes_printf(text, "\nomitted: %" PRIu64 " %s%s %s", f->counts[i], COUNTS[i].noun,
                         plural(f->counts[i]), COUNTS[i].cause);
    }
}

/* The outcomes come last, so that a message which finishes during the search is not missed. */
static enum ctl_exit
put_history(const struct options *o, const char *id, struct findings *f)
{
    struct options options = *o;
    struct control_reply reply;
    options.given[OPTION_AFTER] = options.given[OPTION_COUNT] = options.given[OPTION_EXACT] = false;
    enum ctl_exit code = control_request(&options, WORDS("msg", "history", id), &reply);
    if (code != CTL_DONE)
        return code;
    if (reply.exit == CTL_DONE) {
        json_put_raw(&f->result.w, "history", slice_of(reply.json.data, reply.json.size));
        bytes_put_text(&f->result.text, "\n\nhistory of this id:\n");
        bytes_put(&f->result.text, reply.text.data, reply.text.size);
    } else if (reply.exit != CTL_NOT_FOUND && reply.exit != CTL_USAGE && reply.exit != CTL_DENIED) {
        code = control_print(o, &reply);
    }
    control_reply_fini(&reply);
    return code;
}

enum ctl_exit
ctl_msg_find(const struct options *o, char **argv)
{
    struct findings f = {.found = 0};
    ctl_result_init(&f.result);
    json_array_begin(&f.result.w, "messages");
    enum ctl_exit code = search(o, argv[0], &f);
    json_array_end(&f.result.w);
    put_summary(&f);
    if (code == CTL_DONE)
        code = put_history(o, argv[0], &f);
    return ctl_result_end(o, &f.result, code);
}
