/* Sends admin requests, and implements the commands for single messages. Lists are in
 * admin_list.c, settings are in admin_settings.c, and multi-step operations are in
 * admin_bulk.c. */
#include "ctl/commands/admin.h"

#include "base/text.h"
#include "base/uuid.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/cli/terminal.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/login.h"

#include <stdlib.h>
#include <string.h>

enum ctl_exit
admin_begin(struct admin *a, const struct options *o)
{
    *a = (struct admin){.options = o};
    json_object_init(&a->fields);
    if (!o->state->is_client)
        return CTL_DONE;
    /* A command that supports only WebSocket selects its queue with the URL path. */
    if (o->queue != NULL && command_transports(o->state->command) != ON_WSS)
        return ctl_fail(o, CTL_USAGE,
                        "--queue requires --socket, because a WebSocket login is bound "
                        "to one queue");
    return login_connect(o, "admin", "", &a->client);
}

void
admin_end(struct admin *a)
{
    json_object_fini(&a->fields);
    control_reply_fini(&a->answer);
    wsclient_free(a->client);
    a->client = NULL;
}

static enum ctl_exit
send_to_node(struct admin *a, struct slice request)
{
    struct options only = *a->options; /* Pass only --queue to the node. */
    struct bytes text = {0};
    memset(only.given, 0, sizeof only.given);
    only.given[OPTION_QUEUE] = a->options->given[OPTION_QUEUE];
    bytes_put_slice(&text, request);
    bytes_put_u8(&text, 0);
    const char *words[] = {"admin", a->is_for_events ? "events" : "request",
                           (const char *)text.data};
    control_reply_fini(&a->answer);
    enum ctl_exit code = control_request(&only, 3, words, &a->answer);
    bytes_fini(&text);
    if (code == CTL_DONE && a->answer.exit != CTL_DONE)
        code = control_print(&only, &a->answer);
    a->reply = slice_of(a->answer.json.data, a->answer.json.size);
    return code;
}

static enum ctl_exit
send_to_queue(struct admin *a, struct slice request)
{
    const struct options *o = a->options;
    wsclient_send(a->client, request, true);
    enum status st = wsclient_wait(a->client, o->timeout_secs * 1000, &a->reply);
    if (st == ST_OK)
        return CTL_DONE;
    return ctl_fail_reply(o, st, wsclient_close_code(a->client),
                          "the request may have taken effect");
}

enum ctl_exit
admin_exchange(struct admin *a, struct slice request)
{
    const struct options *o = a->options;
    enum ctl_exit code =
        a->client != NULL ? send_to_queue(a, request) : send_to_node(a, request);
    if (code != CTL_DONE)
        return code;
    if (!reply_parse(a->reply, &a->fields))
        return ctl_fail(o, CTL_FAILED, "cannot parse the reply");
    return CTL_DONE;
}

enum ctl_exit
admin_send_request(struct admin *a, struct slice request)
{
    const struct options *o = a->options;
    enum ctl_exit code = admin_exchange(a, request);
    if (code != CTL_DONE)
        return code;
    if (reply_code(&a->fields) == FAILURE_NEEDS_TASK) {
        o->state->request_cb = admin_request_remote;
        return CTL_REFUSED;
    }
    if (reply_code(&a->fields) == FAILURE_NO_MESSAGE)
        return ctl_fail(o, CTL_NOT_FOUND, "there is no such message");
    if (reply_code(&a->fields) != 0)
        return ctl_fail_refused(o, &a->fields);
    return CTL_DONE;
}

enum ctl_exit
admin_check_id(const struct options *o, const char *id)
{
    struct uuid parsed;
    if (id == NULL || uuid_parse(slice_from_text(id), &parsed) == ST_OK)
        return CTL_DONE;
    return ctl_fail(o, CTL_USAGE, "'%s' is not a valid message id", id);
}

/* Prints a reply with one field per line. Nested values remain JSON. */
static void
print_fields(const struct json_object *fields)
{
    struct bytes out = {0};
    for (size_t i = 0; i < fields->count; i++) {
        const struct json_member *m = &fields->members[i];
        if (slice_equal(m->key, slice_from_text("status")))
            continue;
        bytes_printf(&out, "%-28.*s ", (int)m->key.size, (const char *)m->key.data);
        if (m->type != JSON_STRING || json_unescape(m->value, &out) != ST_OK)
            bytes_put_slice(&out, m->value);
        bytes_put_u8(&out, '\n');
    }
    ctl_write(stdout, slice_of(out.data, out.size));
    bytes_fini(&out);
}

/* Formats one message field, with readable times and durations. */
static void
put_message_field(const struct json_member *m, struct bytes *out)
{
    char text[TERMINAL_TIME_BYTES];
    int64_t secs = 0;
    bool is_integer = json_plain_integer(m->value, &secs) == ST_OK && secs > 0;
    bytes_printf(out, "%-12.*s ", (int)m->key.size, (const char *)m->key.data);
    bool is_ms = slice_equal(m->key, slice_from_text("accepted_at")) ||
                 slice_equal(m->key, slice_from_text("dead_at"));
    if (is_integer && (is_ms || slice_equal(m->key, slice_from_text("recdat")))) {
        terminal_time((uint64_t)secs / (is_ms ? 1000 : 1), text);
        bytes_printf(out, "%s UTC\n", text);
    } else if (is_integer && slice_equal(m->key, slice_from_text("delay"))) {
        terminal_duration((uint64_t)secs, text);
        bytes_printf(out, "%s\n", text);
    } else {
        bytes_printf(out, "%.*s\n", (int)m->value.size, (const char *)m->value.data);
    }
}

/* Prints a getmsg reply as the message's fields, an empty line and the body. */
static void
print_message(const struct json_object *fields)
{
    struct bytes head = {0};
    struct bytes body = {0};
    const struct json_member *msg = json_find(fields, "msg");
    struct json_object inner;
    json_object_init(&inner);
    for (size_t i = 0; i < fields->count; i++) {
        const struct json_member *m = &fields->members[i];
        if (m->type == JSON_NUMBER || slice_equal(m->key, slice_from_text("id")))
            put_message_field(m, &head);
    }
    if (msg != NULL && reply_parse(msg->value, &inner)) {
        for (size_t i = 0; i < inner.count; i++) {
            const struct json_member *m = &inner.members[i];
            if (!slice_equal(m->key, slice_from_text("id")) &&
                !slice_equal(m->key, slice_from_text("body")))
                put_message_field(m, &head);
        }
        bytes_put_u8(&head, '\n');
        json_unescape_loosely(reply_text(&inner, "body"), &body);
    }
    ctl_write(stdout, slice_of(head.data, head.size));
    ctl_write_body(slice_of(body.data, body.size));
    bytes_fini(&head);
    bytes_fini(&body);
    json_object_fini(&inner);
}

static void
put_request(const char *cmd, const char *id, struct bytes *out)
{
    struct json_writer w;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    json_put_string(&w, "cmd", cmd);
    if (id != NULL)
        json_put_string(&w, "id", id);
    json_object_end(&w);
}

typedef void print_reply_cb(const struct json_object *fields);

/* Sends one request and prints the reply. */
static enum ctl_exit
run_request(const struct options *o,
            struct slice request,
            print_reply_cb *print_cb,
            const char *text)
{
    struct admin a;
    if (!utf8_is_valid(request))
        return ctl_fail(o, CTL_USAGE, "an argument is not UTF-8 text");
    enum ctl_exit code = admin_begin(&a, o);
    if (code == CTL_DONE)
        code = admin_send_request(&a, request);
    if (code == CTL_DONE && (o->is_json || text != NULL))
        ctl_reply(o, a.reply, slice_from_text(text != NULL ? text : ""));
    else if (code == CTL_DONE)
        print_cb(&a.fields);
    admin_end(&a);
    return code;
}

static enum ctl_exit
run_cmd(const struct options *o,
        const char *cmd,
        const char *id,
        print_reply_cb *print_cb,
        const char *text)
{
    struct bytes request = {0};
    enum ctl_exit code = admin_check_id(o, id);
    if (code != CTL_DONE)
        return code;
    put_request(cmd, id, &request);
    code = run_request(o, slice_of(request.data, request.size), print_cb, text);
    bytes_fini(&request);
    return code;
}

enum ctl_exit
admin_command(const struct options *o,
              const char *cmd,
              const char *id,
              const char *text)
{
    return run_cmd(o, cmd, id, print_fields, text);
}

enum ctl_exit
ctl_msg_get(const struct options *o, int argc, char **argv)
{
    (void)argc;
    return run_cmd(o, "getmsg", argv[0], print_message, NULL);
}

enum ctl_exit
ctl_msg_add(const struct options *o, int argc, char **argv)
{
    struct bytes request = {0};
    (void)argc;
    if (!o->is_binary && !utf8_is_valid(slice_from_text(argv[0])))
        return ctl_fail(o, CTL_USAGE, "the body is not UTF-8 text: use --binary");
    publish_text(o, "addmsg", slice_from_text(argv[0]), &request);
    enum ctl_exit code =
        run_request(o, slice_of(request.data, request.size), print_fields, NULL);
    bytes_fini(&request);
    return code;
}

enum ctl_exit
ctl_msg_delete(const struct options *o, int argc, char **argv)
{
    (void)argc;
    return admin_command(o, "delmsg", argv[0], "the message is deleted");
}

enum ctl_exit
ctl_dlq_get(const struct options *o, int argc, char **argv)
{
    (void)argc;
    return run_cmd(o, "getdlqmsg", argv[0], print_message, NULL);
}

enum ctl_exit
ctl_dlq_move(const struct options *o, int argc, char **argv)
{
    (void)argc;
    return admin_command(o, "movetodlq", argv[0],
                         "the message is in the dead letter queue");
}

enum ctl_exit
ctl_dlq_delete(const struct options *o, int argc, char **argv)
{
    (void)argc;
    return admin_command(o, "deldlqmsg", argv[0], "the message is deleted");
}
