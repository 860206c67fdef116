/* sub: prints messages and acknowledges them, for as long as somebody wants them. When
 * the connection breaks the session is resumed, as holdfast-protocol(7) says, and what
 * comes again is not printed again. */
#include "base/mem.h"
#include "base/now.h"
#include "base/text.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/cli/interrupt.h"
#include "ctl/queue/commands.h"
#include "ctl/queue/ledger.h"
#include "ctl/queue/reconnect.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define LOOK_EVERY_MS 200 /* whether a signal came */
#define LOGOUT_MS     2000
#define RESUME_MS     5000 /* then the session is given up */
#define EXTRA_MAX     128
#define BRIEF_MS      1000 /* a connection that lasts less was of no use */

struct sub {
    const struct options *o;
    struct wsclient *client; /* NULL: it broke */
    struct ledger *ledger;
    uint64_t got;      /* printed */
    uint64_t acked;    /* of these */
    uint64_t capacity; /* of the session, once what was sent is done */
    char session[37];
    bool has_received; /* in this session: only then there is one to resume */
    uint64_t back_ms;  /* when it was connected again */
};

/* False: standard output did not take it. */
static bool
print_message(const struct options *o, struct slice frame, const struct json_object *m)
{
    const struct json_member *body = json_find(m, "body");
    const struct json_member *type = json_find(m, "type");
    struct bytes text = {0};
    bool is_binary = type != NULL && slice_equal(type->value, slice_from_text("2"));
    if (o->is_json) {
        ctl_answer_line(o, frame, slice_of(NULL, 0));
    } else if (json_unescape(body->value, &text) == ST_OK) {
        struct bytes raw = {0};
        if (is_binary && o->is_binary &&
            base64_decode(slice_of(text.data, text.size), &raw) == ST_OK)
            (void)fwrite(raw.data, 1, raw.size, stdout);
        else
            (void)fwrite(text.data, 1, text.size, stdout);
        (void)fputc('\n', stdout);
        bytes_fini(&raw);
    }
    bytes_fini(&text);
    return fflush(stdout) == 0 && !ferror(stdout);
}

static enum ctl_exit
send_request(struct sub *s, const struct bytes *text, const struct uuid *id)
{
    if (!ledger_ask(s->ledger, id))
        return ctl_fail(s->o, CTL_FAILED, "the server takes requests and answers none");
    wsclient_send(s->client, slice_of(text->data, text->size), true);
    return CTL_DONE;
}

static enum ctl_exit
send_capacity(struct sub *s)
{
    struct bytes text = {0};
    bytes_printf(&text, "{\"capacity\":%llu}", (unsigned long long)s->capacity);
    enum ctl_exit code = send_request(s, &text, NULL);
    bytes_fini(&text);
    return code;
}

/* Each answer makes room for another message. Less room is asked for as the end nears,
 * so that no message is taken that nobody wants: it would go back after the others. A
 * session has room for one at least, so that one may be taken all the same. */
static enum ctl_exit
lower_capacity(struct sub *s)
{
    uint64_t count = s->o->count;
    uint64_t left = count > s->acked ? count - s->acked - 1 : 0;
    if (count == 0 || s->capacity <= left || s->capacity == 1)
        return CTL_DONE;
    s->capacity = left > 0 ? left : 1;
    return send_capacity(s);
}

static enum ctl_exit
send_ack(struct sub *s, const struct uuid *id)
{
    struct bytes text = {0};
    char name[UUID_TEXT_SIZE];
    uuid_format(id, name);
    bytes_printf(&text, "{\"id\":\"%.*s\",\"ack\":1}", UUID_TEXT_SIZE, name);
    enum ctl_exit code = send_request(s, &text, id);
    bytes_fini(&text);
    return code;
}

/* A message is printed, unless it was before a break, and acknowledged. What comes when
 * enough came goes back when this ends. */
static enum ctl_exit
take_message(struct sub *s, struct slice frame, const struct json_object *m)
{
    const struct options *o = s->o;
    const struct json_member *member = json_find(m, "id");
    struct uuid id = {0};
    bool has_id = member != NULL && uuid_parse(member->value, &id) == ST_OK;
    s->has_received = true;
    if (has_id && ledger_is_old(s->ledger, &id))
        return o->has_no_ack ? CTL_DONE : send_ack(s, &id);
    if (o->count != 0 && s->got >= o->count)
        return CTL_DONE;
    if (!print_message(o, frame, m))
        return ctl_fail(o, CTL_FAILED,
                        "standard output: %s: the message is not acknowledged",
                        strerror(errno));
    s->got++;
    if (!has_id)
        return CTL_DONE;
    if (o->has_no_ack) {
        ledger_keep(s->ledger, &id);
        return CTL_DONE;
    }
    enum ctl_exit code = lower_capacity(s);
    s->acked++;
    return code == CTL_DONE ? send_ack(s, &id) : code;
}

/* A message that is not held any more: an ack counted that had no reply, or an operator
 * took it. Neither is a failure of this one. */
static enum ctl_exit
take_reply(struct sub *s, const struct json_object *m)
{
    bool is_ack = ledger_answer(s->ledger);
    uint16_t code = answer_code(m);
    return code == 0 || (is_ack && code == FAILURE_NO_MESSAGE)
               ? CTL_DONE
               : ctl_fail_refused(s->o, m);
}

static enum ctl_exit
take_frame(struct sub *s, struct slice frame)
{
    struct json_object m;
    enum ctl_exit code = CTL_DONE;
    json_object_init(&m);
    if (json_parse(&m, frame) != JSON_IS_OBJECT)
        code = ctl_fail(s->o, CTL_FAILED, "what the server sent cannot be read");
    else if (json_find(&m, "body") != NULL)
        code = take_message(s, frame, &m);
    else if (json_find(&m, "status") != NULL)
        code = take_reply(s, &m);
    json_object_fini(&m);
    return code;
}

/* --- the connection --- */

/* The fields after the login: of the session that goes on, or of a new one. */
static void
put_extra(const struct sub *s, char out[EXTRA_MAX])
{
    int size = 0;
    out[0] = '\0';
    if (s->o->is_copy)
        return;
    if (s->has_received)
        size = snprintf(out, EXTRA_MAX, ",\"sessionid\":\"%s\",\"replay\":true",
                        s->session);
    (void)snprintf(out + size, EXTRA_MAX - (size_t)size, ",\"capacity\":%llu",
                   (unsigned long long)s->capacity);
}

/* Until it is connected again, or --reconnect is over. */
static enum ctl_exit
come_back(struct sub *s, uint16_t close_code)
{
    struct reconnect back;
    char extra[EXTRA_MAX];
    uint64_t refused_ms = 0; /* since when the session is */
    ledger_break(s->ledger);
    wsclient_free(s->client);
    s->client = NULL;
    reconnect_begin(&back, s->o, exit_close_text(close_code));
    if (now_monotonic_ms() < s->back_ms + BRIEF_MS && !reconnect_wait(&back))
        return back.code;
    for (;;) { /* bound: --reconnect */
        put_extra(s, extra);
        if (reconnect_try(&back, "subscriber", extra, &s->client))
            break;
        if (back.reply.code == FAILURE_SESSION && refused_ms == 0)
            refused_ms = now_monotonic_ms();
        if (s->has_received && refused_ms != 0 &&
            now_monotonic_ms() >= refused_ms + RESUME_MS) {
            ctl_note(s->o,
                     "the session cannot be resumed: what it held comes later, or "
                     "to others");
            s->has_received = false;
        }
        if (!reconnect_wait(&back))
            return back.code;
    }
    s->back_ms = now_monotonic_ms();
    memcpy(s->session, back.reply.session, sizeof s->session);
    /* Its reply comes after what the session holds: then all of it was here again. */
    return s->o->is_copy ? CTL_DONE : send_capacity(s);
}

/* ST_AGAIN: a signal came. */
static enum status
next_frame(struct sub *s, struct slice *ret_frame)
{
    uint64_t deadline_ms = now_monotonic_ms() + s->o->timeout_secs * 1000;
    for (;;) { /* bound: the deadline with --count, else a signal */
        if (interrupt_came())
            return ST_AGAIN;
        enum status st = wsclient_wait(s->client, LOOK_EVERY_MS, ret_frame);
        if (st != ST_TIMEOUT || (s->o->count != 0 && now_monotonic_ms() >= deadline_ms))
            return st;
    }
}

static enum ctl_exit
run_sub(struct sub *s)
{
    uint64_t count = s->o->count;
    enum ctl_exit code = CTL_DONE;
    struct slice frame;
    while (code == CTL_DONE && (count == 0 || s->got < count || s->ledger->count > 0)) {
        enum status st = next_frame(s, &frame);
        if (st == ST_AGAIN)
            break;
        if (st == ST_OK)
            code = take_frame(s, frame);
        else if (st == ST_TIMEOUT)
            code = ctl_fail(s->o, CTL_TIMEOUT, "no message in time");
        else
            code = come_back(s, wsclient_close_code(s->client));
    }
    return code;
}

/* A logout gives back what is held; a session that only drops would be saved, and keep
 * it for its time. */
static void
log_out(struct sub *s)
{
    struct slice frame;
    if (s->client == NULL || s->o->is_copy)
        return;
    wsclient_send(s->client, slice_from_text("{\"logout\":true}"), true);
    while (wsclient_wait(s->client, LOGOUT_MS, &frame) == ST_OK)
        ; /* bound: the server closes after its reply */
}

enum ctl_exit
ctl_sub(const struct options *o, int argc, char **argv)
{
    struct sub s = {.o = o, .capacity = o->capacity};
    struct login_reply reply;
    char extra[EXTRA_MAX];
    (void)argc;
    (void)argv;
    if (o->count != 0 && o->count < s.capacity)
        s.capacity = o->count;
    if (o->has_no_ack && o->count > s.capacity)
        return ctl_fail(o, CTL_USAGE,
                        "with --no-ack all are held: --count up to --capacity");
    put_extra(&s, extra);
    enum ctl_exit code = login_connect(o, "subscriber", extra, &reply, &s.client);
    if (code != CTL_DONE)
        return code;
    memcpy(s.session, reply.session, sizeof s.session);
    s.ledger = mem_calloc(1, sizeof *s.ledger);
    interrupt_catch();
    code = run_sub(&s);
    log_out(&s);
    wsclient_free(s.client);
    mem_free(s.ledger);
    return code;
}
