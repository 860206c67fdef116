/* pub: one message, or a line each of standard input, by hand or from a script. What
 * had no reply when a connection broke is published again, under the same dedupid, so
 * that it is there once. */
#include "base/text.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/queue/commands.h"
#include "ctl/queue/reconnect.h"
#include "parcel/failure.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

struct pub {
    const struct options *o;
    struct wsclient *client; /* NULL: it broke */
    uint64_t count;          /* confirmed ones */
    bool has_dedup;
    unsigned long long run[2]; /* random: with the count it is a message's dedupid */
};

/* Those numbers that were given, each under the name of its option. */
static void
put_numbers(const struct options *o, struct json_writer *w)
{
    uint64_t given = o->given & MESSAGE_OPTIONS;
    for (int id = 0; id < OPTION_IDS; id++) {
        const struct option_info *info = option_info((enum option_id)id);
        if ((given & UINT64_C(1) << id) != 0 && info->type == OPTION_TYPE_NUMBER)
            json_put_u64(w, info->name, option_number(o, (enum option_id)id));
    }
}

void
publish_text(const struct options *o,
             const char *cmd,
             struct slice body,
             struct bytes *out)
{
    struct json_writer w;
    struct bytes encoded = {0};
    if (o->is_binary) {
        base64_encode(body, bytes_extend(&encoded, base64_encoded_size(body.size)));
        body = slice_of(encoded.data, encoded.size);
    }
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    if (cmd != NULL)
        json_put_string(&w, "cmd", cmd);
    json_put_text(&w, "body", body);
    if (o->is_binary)
        json_put_u64(&w, "type", 2);
    if (!o->is_copy) {
        put_numbers(o, &w);
        if (o->key != NULL)
            json_put_string(&w, "publisherkey", o->key);
        if (o->kind != NULL)
            json_put_string(&w, "kind", o->kind);
        if (o->topic != NULL)
            json_put_string(&w, "topic", o->topic);
    }
    json_object_end(&w);
    bytes_fini(&encoded);
}

/* Prints what the queue says of a message: the id, or the whole with --json. */
static enum ctl_exit
take_reply(struct pub *p, struct slice reply)
{
    struct json_object parsed;
    enum ctl_exit code = CTL_DONE;
    json_object_init(&parsed);
    if (json_parse(&parsed, reply) != JSON_IS_OBJECT || answer_code(&parsed) != 0) {
        code = ctl_fail_refused(p->o, &parsed);
    } else {
        const struct json_member *id = json_find(&parsed, "id");
        if (id == NULL)
            id = json_find(&parsed, "subscribers");
        ctl_answer_line(p->o, reply, id == NULL ? reply : id->value);
        p->count++;
    }
    json_object_fini(&parsed);
    return code;
}

/* Sends one request and waits for its reply. ST_CLOSED: whether it was published is not
 * known, and another connection can tell no more; close_code is why. */
static enum status
ask(struct pub *p, struct slice request, struct slice *ret_reply, uint16_t *ret_close)
{
    wsclient_send(p->client, request, true);
    enum status st = wsclient_wait(p->client, p->o->timeout_secs * 1000, ret_reply);
    *ret_close = st == ST_TIMEOUT ? 0 : wsclient_close_code(p->client);
    if (st == ST_OK)
        return ST_OK;
    wsclient_free(p->client);
    p->client = NULL;
    return ST_CLOSED;
}

/* Until it is answered, or --reconnect is over. */
static enum ctl_exit
publish(struct pub *p, struct slice request, struct slice *ret_reply)
{
    struct reconnect back = {.o = NULL}; /* until it breaks */
    uint16_t close_code = 0;
    while (ask(p, request, ret_reply, &close_code) != ST_OK) { /* bound: --reconnect */
        const char *why =
            close_code == 0 ? "no answer in time" : exit_close_text(close_code);
        bool goes_on = true;
        if (exit_of_close(close_code) == CTL_REFUSED)
            return ctl_fail_reply(p->o, ST_CLOSED, close_code, "");
        if (back.o == NULL)
            reconnect_begin(&back, p->o, why);
        else
            goes_on = reconnect_again(&back, why);
        while (goes_on && !reconnect_try(&back, "publisher", "", &p->client))
            goes_on = reconnect_wait(&back);
        if (goes_on)
            continue;
        ctl_note(p->o, "whether the last message was published is not known");
        return back.code;
    }
    return CTL_DONE;
}

/* Ends the use of dedupids when the cluster's level has none. */
static enum ctl_exit
publish_once(struct pub *p, struct slice request, struct slice *ret_reply)
{
    struct bytes text = {0};
    struct json_object parsed;
    bytes_put(&text, request.data, request.size - 1);
    bytes_printf(&text, ",\"dedupid\":\"%016llx%016llx\"}", p->run[0],
                 p->run[1] + p->count);
    enum ctl_exit code = publish(p, slice_of(text.data, text.size), ret_reply);
    json_object_init(&parsed);
    if (code == CTL_DONE && answer_parse(*ret_reply, &parsed))
        p->has_dedup = answer_code(&parsed) != FAILURE_LEVEL;
    json_object_fini(&parsed);
    bytes_fini(&text);
    return code;
}

static enum ctl_exit
publish_body(struct pub *p, struct slice body)
{
    struct bytes text = {0};
    if (!p->o->is_binary && !utf8_is_valid(body))
        return ctl_fail(p->o, CTL_USAGE, "the body is not UTF-8 text: use --binary");
    publish_text(p->o, NULL, body, &text);
    struct slice reply = slice_of(NULL, 0);
    enum ctl_exit code = CTL_DONE;
    if (p->has_dedup)
        code = publish_once(p, slice_of(text.data, text.size), &reply);
    if (!p->has_dedup)
        code = publish(p, slice_of(text.data, text.size), &reply);
    bytes_fini(&text);
    return code == CTL_DONE ? take_reply(p, reply) : code;
}

/* Says where it ended, so that the rest can be published later. */
static enum ctl_exit
publish_lines(struct pub *p)
{
    char *line = NULL;
    size_t capacity = 0;
    ssize_t size;
    enum ctl_exit code = CTL_DONE;
    while (code == CTL_DONE && (size = getline(&line, &capacity, stdin)) >= 0) {
        if (size > 0 && line[size - 1] == '\n')
            size--;
        code = publish_body(p, slice_of(line, (size_t)size));
    }
    free(line);
    if (code != CTL_DONE)
        ctl_note(p->o, "line %llu is not confirmed%s", (unsigned long long)p->count + 1,
                 p->count > 0 ? "; those before it are" : "");
    return code;
}

enum ctl_exit
ctl_pub(const struct options *o, int argc, char **argv)
{
    struct pub p = {.o = o};
    struct login_reply reply;
    uint64_t count = o->count == 0 ? 1 : o->count;
    bool is_durable = (o->given & OPT(DURABILITY)) == 0 || o->durability > 0;
    p.has_dedup = !o->is_copy && is_durable && getentropy(p.run, sizeof p.run) == 0;
    enum ctl_exit code = login_connect(o, "publisher", "", &reply, &p.client);
    if (code == CTL_DONE && (argc == 0 || strcmp(argv[0], "-") == 0))
        code = publish_lines(&p);
    else
        for (uint64_t i = 0; i < count && code == CTL_DONE; i++)
            code = publish_body(&p, slice_from_text(argv[0]));
    wsclient_free(p.client);
    return code;
}
