/* Implements top, which polls the state of nodes and queues. On a terminal it shows a
 * full-screen view until the user presses q. Otherwise it prints one report per poll,
 * which is a JSON document with --json. */
#include "base/limits.h"
#include "base/mem.h"
#include "base/now.h"
#include "base/text/split.h"
#include "base/topic_name.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/folded.h"
#include "ctl/cli/terminal.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/socket.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

#define KEY_QUIT       'q'
#define HOME_CLEAR     "\033[H"
#define CLEAR_BELOW    "\033[J"
#define CLEAR_LINE     "\033[K"
#define ALT_SCREEN_ON  "\033[?1049h\033[?25l"
#define ALT_SCREEN_OFF "\033[?25h\033[?1049l"

/* With more queues than this, top shows the overview's selection instead of listing them all. */
#define LISTED_MAX 1000

/* A queue's totals at the previous poll. */
struct past {
    char name[STORED_NAME_BYTES + 1];
    uint64_t received;
    uint64_t acked;
};

struct top {
    const struct options *o;
    struct past *past; /* Sorted by name. */
    size_t past_count;
    struct past *next; /* The totals of the current poll. */
    size_t next_count;
    uint64_t past_ms; /* The time of the previous poll, or 0 if there was none. */
    uint64_t now_ms;
    bool is_view; /* True if the terminal's alternate screen is in use. */
    struct control_reply status;
    struct control_reply members;
    struct control_reply queues;
    bool is_overview; /* True if `queues` is the reply to "overview show". */
};

static void
forget(struct top *t)
{
    control_reply_fini(&t->status);
    control_reply_fini(&t->members);
    control_reply_fini(&t->queues);
    t->status = t->members = t->queues = (struct control_reply){.exit = CTL_FAILED};
}

/* Fetches the status, members and queues. Only the status must succeed, because the
 * other requests may need a leader. */
static enum ctl_exit
poll_cluster(struct top *t)
{
    struct options plain = control_plain_options(t->o); /* Do not pass --count to the node. */
    forget(t);
    enum ctl_exit code = control_request(&plain, WORDS("cluster", "status"), &t->status);
    t->is_overview = reply_u64(&t->status.fields, "queues") > LISTED_MAX;
    if (code == CTL_DONE)
        code = control_request(&plain, WORDS("cluster", "members"), &t->members);
    plain.given[OPTION_VHOST] = t->o->given[OPTION_VHOST];
    if (code == CTL_DONE)
        code = control_request(&plain,
                               t->is_overview ? WORDS("overview", "show") : WORDS("queue", "list"),
                               &t->queues);
    t->now_ms = now_monotonic_ms();
    return code;
}

/* --- rates --- */

/* Calculates the increase per second since the previous poll. Returns false if the rate
 * is unknown. */
static bool
rate(const struct top *t, uint64_t before, uint64_t now, uint64_t *ret_rate)
{
    uint64_t ms = t->now_ms - t->past_ms;
    if (t->past_ms == 0 || ms == 0 || now < before)
        return false;
    *ret_rate = ((now - before) * 1000 + ms / 2) / ms;
    return true;
}

struct top_rates {
    bool is_known;
    uint64_t in;
    uint64_t out;
};

static int
compare_names(const void *a, const void *b)
{
    return strcmp(((const struct past *)a)->name, ((const struct past *)b)->name);
}

static struct top_rates
rates_of(struct top *t, const struct json_object *q)
{
    struct slice name = reply_text(q, "queue");
    uint64_t received = reply_u64(q, "received_total");
    uint64_t acked = reply_u64(q, "acked_total");
    struct top_rates r = {.is_known = false};
    if (name.size == 0 || name.size > STORED_NAME_BYTES || t->next_count == LISTED_MAX)
        return r;
    struct past *now = &t->next[t->next_count++];
    *now = (struct past){.received = received, .acked = acked};
    memcpy(now->name, name.data, name.size);
    const struct past *before = bsearch(now, t->past, t->past_count, sizeof *now, compare_names);
    r.is_known = before != NULL && rate(t, before->received, received, &r.in) &&
                 rate(t, before->acked, acked, &r.out);
    return r;
}

static void
rotate_totals(struct top *t)
{
    struct past *old = t->past;
    qsort(t->next, t->next_count, sizeof *t->next, compare_names);
    t->past = t->next;
    t->past_count = t->next_count;
    t->past_ms = t->now_ms;
    t->next = old;
    t->next_count = 0;
}

/* --- rendering --- */

static void
put_rate(struct grid *g, bool is_known, uint64_t value)
{
    if (is_known)
        grid_put_u64(g, value);
    else
        grid_put_text(g, "-");
}

static void
put_overview_row(struct grid *g, struct slice name, const struct json_object *q)
{
    grid_put(g, name);
    grid_put_u64(g, reply_u64(q, "waiting") + reply_u64(q, "delayed") + reply_u64(q, "retrying") +
                        reply_u64(q, "in_flight") + reply_u64(q, "dead"));
    grid_put_u64(g, reply_u64(q, "in_flight"));
    grid_put_u64(g, reply_u64(q, "dead"));
    for (int i = 0; i < 2; i++) {
        const struct json_member *m = json_find(q, i == 0 ? "in" : "out");
        grid_put(g, m != NULL ? m->value : slice_from_text("-"));
    }
    put_rate(g, json_find(q, "consumers") != NULL,
             reply_u64(q, "consumers") + reply_u64(q, "polls"));
}

/* Writes the total, the busiest queues, and then the other queues in the worst condition.
 * A note on the omitted queues goes to `above`, because a terminal cuts off the end of the table. */
static void
put_overview(struct grid *g, const struct json_object *overview, struct bytes *above)
{
    const struct json_member *total = json_find(overview, "total");
    struct bytes shown = {0}; /* Each name is enclosed in spaces. */
    struct json_object q;
    struct slice element;
    struct folded folded = {0};
    uint64_t count = 0;
    uint64_t rows = 0;
    json_object_init(&q);
    if (total != NULL && json_parse(&q, total->value) == JSON_IS_OBJECT) {
        put_overview_row(g, slice_from_text("(total)"), &q);
        count = reply_u64(&q, "queues");
    }
    for (int i = 0; i < 2; i++) {
        struct slice rest = reply_array(overview, i == 0 ? "busiest" : "queues");
        while (reply_next(&rest, &element) && json_parse(&q, element) == JSON_IS_OBJECT) {
            struct slice name = reply_text(&q, "queue");
            size_t size = shown.size;
            bytes_printf(&shown, " %.*s ", (int)name.size, (const char *)name.data);
            if (memmem(shown.data, size, shown.data + size, shown.size - size) == NULL &&
                !folded_add(&folded, &q)) {
                put_overview_row(g, name, &q);
                rows++;
            }
        }
    }
    if (rows < count)
        bytes_printf(above,
                     "%llu of %llu queues not shown: see 'holdfastctl problems' and 'queue list'\n",
                     (unsigned long long)(count - rows), (unsigned long long)count);
    json_object_fini(&q);
    bytes_fini(&shown);
}

static void
put_queues(struct top *t, size_t width, struct bytes *out)
{
    static const char *const headers[] = {"queue", "messages", "in flight", "dead",
                                          "in/s",  "acked/s",  "clients"};
    static const char *const counts[] = {"messages", "unacknowledged", "dead_letter"};
    struct json_object q;
    struct folded folded = {0};
    struct grid g;
    struct slice element;
    json_object_init(&q);
    grid_init(&g, 7, 0x7e);
    for (size_t i = 0; i < 7; i++)
        grid_put_text(&g, t->is_overview && i == 6 ? "consumers" : headers[i]);
    bool is_there = t->queues.exit == CTL_DONE;
    struct slice rest = reply_array(&t->queues.fields, "queues");
    if (is_there && t->is_overview)
        put_overview(&g, &t->queues.fields, out);
    while (is_there && !t->is_overview && reply_next(&rest, &element)) {
        if (json_parse(&q, element) != JSON_IS_OBJECT)
            continue;
        struct slice kind = reply_text(&q, "kind");
        if (slice_equal_text(kind, "dlq"))
            continue; /* The subscription's row includes its dead letters. */
        bool is_topic = slice_equal_text(kind, "topic");
        struct top_rates r = rates_of(t, &q);
        if (folded_add(&folded, &q))
            continue;
        grid_put(&g, reply_text(&q, "queue"));
        for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++)
            if (is_topic)
                grid_put_text(&g, "-");
            else
                grid_put_u64(&g, reply_u64(&q, counts[i]));
        put_rate(&g, r.is_known, r.in);
        put_rate(&g, r.is_known && !is_topic, r.out);
        grid_put_u64(&g, reply_u64(&q, "publishers") + reply_u64(&q, "subscribers") +
                             reply_u64(&q, "polls"));
    }
    if (is_there)
        grid_write(&g, width, out);
    else
        bytes_printf(out, "queues: %.*s", (int)t->queues.text.size,
                     (const char *)t->queues.text.data);
    folded_describe(&folded, out);
    grid_fini(&g);
    json_object_fini(&q);
}

/* Returns "full", "slow" or "ok" for a node's disk, or "" if the queried node has no
 * information. */
static const char *
disk_of(const struct json_object *status, uint64_t id)
{
    struct slice rest = reply_array(status, "peers");
    struct slice element;
    struct json_object peer;
    const char *word = "";
    bool is_leader = reply_u64(status, "leader") == reply_u64(status, "node");
    if (id == reply_u64(status, "node"))
        return reply_bool(status, "disk_full")   ? "full"
               : reply_bool(status, "disk_slow") ? "slow"
                                                 : "ok";
    json_object_init(&peer);
    while (is_leader && reply_next(&rest, &element))
        if (json_parse(&peer, element) == JSON_IS_OBJECT && reply_u64(&peer, "id") == id)
            word = reply_bool(&peer, "disk_full")   ? "full"
                   : reply_bool(&peer, "disk_slow") ? "slow"
                                                    : "ok";
    json_object_fini(&peer);
    return word;
}

static void
put_nodes(const struct top *t, const struct json_object *status, size_t width, struct bytes *out)
{
    static const char *const headers[] = {"node", "role", "up", "lag", "disk", "address"};
    struct json_object m;
    struct grid g;
    struct slice element;
    json_object_init(&m);
    grid_init(&g, 6, 1u << 0 | 1u << 3);
    for (size_t i = 0; i < 6; i++)
        grid_put_text(&g, headers[i]);
    bool is_there = t->members.exit == CTL_DONE;
    struct slice rest = reply_array(&t->members.fields, "members");
    while (is_there && reply_next(&rest, &element)) {
        if (json_parse(&m, element) != JSON_IS_OBJECT)
            continue;
        uint64_t id = reply_u64(&m, "id");
        grid_put_u64(&g, id);
        grid_put(&g, reply_text(&m, "role"));
        grid_put_text(&g, reply_bool(&m, "connected") ? "yes" : "no");
        put_rate(&g, json_find(&m, "lag") != NULL, reply_u64(&m, "lag"));
        grid_put_text(&g, disk_of(status, id));
        grid_put(&g, reply_text(&m, "address"));
    }
    if (is_there)
        grid_write(&g, width, out);
    else
        bytes_printf(out, "nodes: %.*s", (int)t->members.text.size,
                     (const char *)t->members.text.data);
    grid_fini(&g);
    json_object_fini(&m);
}

static void
put_screen(struct top *t, size_t width, struct bytes *out)
{
    const struct json_object *status = &t->status.fields;
    struct slice role = reply_text(status, "role");
    bytes_printf(out, "node %llu (%.*s), leader %llu, term %llu, applied %llu",
                 (unsigned long long)reply_u64(status, "node"), (int)role.size,
                 (const char *)role.data, (unsigned long long)reply_u64(status, "leader"),
                 (unsigned long long)reply_u64(status, "term"),
                 (unsigned long long)reply_u64(status, "applied_index"));
    if (t->is_view)
        bytes_put_text(out, "; press q to quit");
    bytes_put_text(out, "\n\n");
    put_nodes(t, status, width, out);
    bytes_put_text(out, "\n\n");
    put_queues(t, width, out);
    bytes_put_u8(out, '\n');
}

/* Draws the lines that fit the terminal. Clearing each line's remainder instead of the
 * screen avoids flicker. */
static void
draw(const struct bytes *screen)
{
    struct winsize size = {0};
    size_t lines = 24;
    struct slice rest = slice_of(screen->data, screen->size);
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 0)
        lines = size.ws_row;
    (void)fputs(HOME_CLEAR, stdout);
    for (size_t i = 0; i + 1 < lines && rest.size > 0; i++) {
        ctl_write(stdout, split_next(&rest, '\n'));
        (void)fputs(CLEAR_LINE "\r\n", stdout);
    }
    (void)fputs(CLEAR_BELOW, stdout);
    (void)fflush(stdout);
}

static void
put_reply(struct json_writer *w, const char *key, const struct control_reply *a)
{
    if (a->json.size > 0)
        json_put_raw(w, key, slice_of(a->json.data, a->json.size));
}

static void
show(struct top *t)
{
    struct bytes out = {0};
    struct json_writer w;
    if (t->o->is_json) {
        json_write_begin(&w, &out);
        json_object_begin(&w, NULL);
        put_reply(&w, "status", &t->status);
        put_reply(&w, "members", &t->members);
        put_reply(&w, t->is_overview ? "overview" : "queues", &t->queues);
        json_object_end(&w);
        ctl_reply_line(t->o, slice_of(out.data, out.size), slice_of(NULL, 0));
    } else {
        put_screen(t, t->is_view ? terminal_width(STDOUT_FILENO) : 0, &out);
        if (t->is_view)
            draw(&out);
        else
            ctl_reply_line(t->o, slice_of(NULL, 0), slice_of(out.data, out.size));
        rotate_totals(t);
    }
    bytes_fini(&out);
}

/* --- the terminal --- */

/* Blocks termination signals, so that the terminal can be restored before exit. */
static void
hold_signals(void)
{
    sigset_t set;
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGHUP);
    (void)sigprocmask(SIG_BLOCK, &set, NULL);
}

static bool
is_signalled(void)
{
    sigset_t set;
    (void)sigpending(&set);
    return sigismember(&set, SIGINT) == 1 || sigismember(&set, SIGTERM) == 1 ||
           sigismember(&set, SIGHUP) == 1;
}

/* Waits until the next poll is due. Returns true if the user pressed q or a termination
 * signal is pending. */
static bool
wait_for_quit(const struct top *t, uint64_t due_ms)
{
    struct pollfd p = {.fd = STDIN_FILENO, .events = POLLIN};
    for (;;) {
        uint64_t now = now_monotonic_ms();
        char key;
        if (is_signalled())
            return true;
        if (now >= due_ms)
            return false;
        uint64_t left = due_ms - now < 100 ? due_ms - now : 100;
        if (poll(&p, t->is_view ? 1 : 0, (int)left) <= 0)
            continue;
        ssize_t n = read(STDIN_FILENO, &key, 1);
        if (n <= 0 || key == KEY_QUIT || key == 'Q')
            return true;
    }
}

static enum ctl_exit
run(struct top *t)
{
    uint64_t every_ms = t->o->interval_secs * 1000;
    uint64_t count = t->o->count;
    enum ctl_exit code = CTL_DONE;
    /* Ends after --count polls, when the user quits, or when output fails. */
    for (uint64_t i = 0; (count == 0 || i < count) && ferror(stdout) == 0; i++) {
        uint64_t begin_ms = now_monotonic_ms();
        code = poll_cluster(t);
        if (code != CTL_DONE)
            return code;
        if (t->status.exit != CTL_DONE)
            return control_print(t->o, &t->status);
        show(t);
        if (i + 1 != count && wait_for_quit(t, begin_ms + every_ms))
            return CTL_DONE;
    }
    return code;
}

enum ctl_exit
ctl_top(const struct options *o, char **argv)
{
    struct top t = {.o = o};
    struct termios old;
    (void)argv;
    t.past = mem_calloc(LISTED_MAX, sizeof *t.past);
    t.next = mem_calloc(LISTED_MAX, sizeof *t.next);
    t.is_view = !o->is_json && isatty(STDOUT_FILENO) != 0 && isatty(STDIN_FILENO) != 0 &&
                tcgetattr(STDIN_FILENO, &old) == 0;
    hold_signals();
    if (t.is_view) {
        struct termios raw = old;
        raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
        (void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &raw);
        (void)fputs(ALT_SCREEN_ON, stdout);
    }
    enum ctl_exit code = run(&t);
    if (t.is_view) {
        (void)fputs(ALT_SCREEN_OFF, stdout);
        (void)fflush(stdout);
        (void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &old);
        /* Repeat the error, because it was printed on the alternate screen. */
        if (code != CTL_DONE)
            ctl_note(o, "%s", o->state->error);
    }
    forget(&t);
    mem_free(t.past);
    mem_free(t.next);
    return code;
}
