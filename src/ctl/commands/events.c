/* Implements audit and notifications, which read events page by page.
 *
 * --follow polls for the events after the last page. Event numbers are the same on all
 * nodes, so a leader change or a lost request causes no gaps or duplicates. */
#include "ctl/commands/admin.h"

#include "base/now.h"
#include "base/text/calendar.h"
#include "base/text/text.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/cli/terminal.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define AFTER_NEWEST    INT64_MAX
/* The first delay before reconnecting. It doubles with each attempt. */
#define RETRY_MS        100
#define RETRY_MAX_MS    2000
#define FOLLOW_PAUSE_MS 1000

struct reading {
    struct admin admin;
    const char *cmd;
    const char *name; /* The name to filter by, or NULL. */
    uint64_t from_ms;
    uint64_t to_ms;
    int64_t after;
    uint64_t left; /* How many more events --count allows. */
};

static bool
read_time(const char *text, uint64_t *ret_ms)
{
    return text == NULL || calendar_parse(text, 1000 * (uint64_t)time(NULL), ret_ms) == ST_OK;
}

static enum ctl_exit
read_options(const struct options *o, struct reading *r)
{
    if (!read_time(o->from, &r->from_ms) || !read_time(o->to, &r->to_ms))
        return ctl_fail(o, CTL_USAGE,
                        "--from and --to take a time like 2026-11-09T10:00Z or '2h ago'");
    if (o->to != NULL && r->to_ms <= r->from_ms)
        return ctl_fail(o, CTL_USAGE, "--to must be later than --from");
    if (o->after != NULL &&
        (json_plain_integer(slice_from_text(o->after), &r->after) != ST_OK || r->after < 0))
        return ctl_fail(o, CTL_USAGE, "--after takes an event number");
    if (r->name != NULL && !utf8_is_valid(slice_from_text(r->name)))
        return ctl_fail(o, CTL_USAGE, "the name is not UTF-8 text");
    if (o->is_follow && o->after == NULL && o->from == NULL)
        r->after = AFTER_NEWEST;
    r->left = o->count != 0 ? o->count : UINT64_MAX;
    return CTL_DONE;
}

/* --- Lines --- */

static void
put_time(struct bytes *out, uint64_t ms)
{
    char text[TERMINAL_TIME_BYTES];
    terminal_time(ms / 1000, text);
    char *space = strchr(text, ' ');
    if (space != NULL)
        *space = 'T';
    bytes_printf(out, "%sZ", text);
}

/* Appends NAME=VALUE. Strings keep their JSON escapes, so client-supplied text cannot
 * break an event into several lines. */
static void
put_member(struct bytes *out, const char *prefix, const struct json_member *m)
{
    size_t size = m->key.size;
    int64_t ms = 0;
    bool is_time = size > 3 && memcmp(m->key.data + size - 3, "_ms", 3) == 0 &&
                   json_plain_integer(m->value, &ms) == ST_OK && ms >= 1000 &&
                   !slice_equal_text(m->key, "leaderless_ms");
    const char *quote = memchr(m->value.data, ' ', m->value.size) != NULL ? "\"" : "";
    bytes_printf(out, " %s%.*s=", prefix, (int)(is_time ? size - 3 : size),
                 (const char *)m->key.data);
    if (is_time)
        put_time(out, (uint64_t)ms);
    else
        bytes_printf(out, "%s%.*s%s", quote, (int)m->value.size, (const char *)m->value.data,
                     quote);
}

/* Formats an event as one line. Overwrites event while parsing its details. */
static void
put_line(struct bytes *out, struct json_object *event)
{
    static const char *const names[] = {"name", "topic",         "by", "who", "person",
                                        "via",  "dropped_before"};
    bytes_printf(out, "%llu ", (unsigned long long)reply_u64(event, "number"));
    put_time(out, reply_u64(event, "at_ms"));
    bytes_put_u8(out, ' ');
    bytes_put_slice(out, reply_text(event, "action"));
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (json_find(event, names[i]) != NULL)
            put_member(out, "", json_find(event, names[i]));
    if (json_find(event, "address") != NULL) {
        /* The details of an event about a node also have an address. */
        struct json_member client = *json_find(event, "address");
        client.key = slice_from_text("client_address");
        put_member(out, "", &client);
    }
    const struct json_member *details = json_find(event, "details");
    if (details == NULL || !reply_parse(details->value, event))
        return;
    struct slice previous = {0};
    for (size_t i = 0; i < event->count; i++) {
        const struct json_member *m = &event->members[i];
        if (m->type == JSON_OBJECT && slice_equal_text(m->key, "previous"))
            previous = m->value;
        else
            put_member(out, "", m);
    }
    if (previous.size > 0 && reply_parse(previous, event))
        for (size_t i = 0; i < event->count; i++)
            put_member(out, "previous.", &event->members[i]);
}

static void
print_page(const struct options *o, struct reading *r)
{
    struct slice rest = reply_array(&r->admin.fields, "events");
    struct slice json;
    struct json_object event;
    struct bytes line = {0};
    json_object_init(&event);
    for (; r->left > 0 && reply_next(&rest, &json); r->left--) {
        bytes_clear(&line);
        if (reply_parse(json, &event))
            put_line(&line, &event);
        ctl_reply_line(o, json, slice_of(line.data, line.size));
    }
    bytes_fini(&line);
    json_object_fini(&event);
    uint64_t last = reply_u64(&r->admin.fields, "last");
    if (r->after == AFTER_NEWEST)
        ctl_note(o, "waiting for notifications after number %llu", (unsigned long long)last);
    r->after = (int64_t)last;
}

/* --- Requests --- */

static enum ctl_exit
request_page(struct reading *r)
{
    json_put_i64(&r->admin.w, "after", r->after);
    json_put_u64(&r->admin.w, "from_ms", r->from_ms);
    json_put_u64(&r->admin.w, "to_ms", r->to_ms);
    if (r->name != NULL)
        json_put_string(&r->admin.w, "name", r->name);
    r->admin.is_for_events = true;
    return admin_send_request(&r->admin, r->cmd);
}

/* Requests a page. Prints neither an error nor a JSON error document. */
static enum ctl_exit
try_page(const struct options *o, struct reading *r)
{
    struct options quiet = *o;
    quiet.is_json = false;
    ctl_silence(o, true);
    r->admin.options = &quiet;
    enum ctl_exit code = request_page(r);
    r->admin.options = o;
    ctl_silence(o, false);
    return code;
}

/* Returns true if the failure may be caused by a temporary cluster outage. Invalid
 * credentials are permanent. */
static bool
is_transient(enum ctl_exit code)
{
    return code == CTL_UNREACHABLE || code == CTL_NO_LEADER || code == CTL_TIMEOUT ||
           code == CTL_REFUSED;
}

/* Requests the next page, and retries during a failover or a node restart. */
static enum ctl_exit
next_page(const struct options *o, struct reading *r)
{
    if (try_page(o, r) == CTL_DONE)
        return CTL_DONE;
    uint64_t end_ms = now_monotonic_ms() + 1000 * o->reconnect_secs;
    uint64_t pause_ms = RETRY_MS;
    enum ctl_exit code = CTL_UNREACHABLE;
    ctl_note_outage(o, o->state->silenced);
    while (now_monotonic_ms() + pause_ms < end_ms) {
        (void)poll(NULL, 0, (int)pause_ms);
        pause_ms = 2 * pause_ms < RETRY_MAX_MS ? 2 * pause_ms : RETRY_MAX_MS;
        code = try_page(o, r);
        if (code == CTL_DONE)
            return CTL_DONE;
        /* A node that is shutting down returns CTL_FAILED, so treat that code as
         * temporary. */
        if (code == CTL_FAILED)
            code = CTL_UNREACHABLE;
        if (!is_transient(code))
            return ctl_fail(o, code, "cannot reconnect: %s", o->state->silenced);
    }
    return ctl_fail_outage(o, code, o->state->silenced);
}

static enum ctl_exit
run(const struct options *o, const char *cmd, const char *name)
{
    struct reading r = {.cmd = cmd, .name = name};
    enum ctl_exit code = read_options(o, &r);
    if (code != CTL_DONE)
        return code;
    admin_init(&r.admin, o);
    code = request_page(&r);
    while (code == CTL_DONE) { /* Ends after the last event or when output fails. */
        bool has_more = reply_bool(&r.admin.fields, "more");
        print_page(o, &r);
        if (ferror(stdout) != 0 || r.left == 0 || (!has_more && !o->is_follow))
            break;
        if (!has_more)
            (void)poll(NULL, 0, FOLLOW_PAUSE_MS);
        code = next_page(o, &r);
    }
    admin_end(&r.admin);
    return code;
}

enum ctl_exit
ctl_audit(const struct options *o, char **argv)
{
    return run(o, "audit", argv[0]);
}

enum ctl_exit
ctl_notifications(const struct options *o, char **argv)
{
    return run(o, "notifications", argv[0]);
}
