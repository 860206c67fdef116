/* The life cycle of an admin command, from parsing its arguments to encoding its
 * reply. */
#include "admin/command.h"

#include "admin/stream.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "broker/core/internal.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct command *
command_new(struct node *n, void (*done_cb)(void *ctx, struct command *command), void *done_ctx)
{
    struct command *command = mem_calloc(1, sizeof *command);
    command->node = n;
    command->done_cb = done_cb;
    command->done_ctx = done_ctx;
    command->json.is_secret = command->text.is_secret = true;
    command->reported_ms = node_now_ms();
    command->deadline_ms = command->reported_ms + CONTROL_DEADLINE_MS;
    return command;
}

void
command_set_login(struct command *command, const struct access_login *login)
{
    command->login = mem_calloc(1, sizeof *command->login);
    command->login->given = *login;
    command->caller = &command->login->key;
    actor_set(&command->actor, ACTOR_KEY, VIA_CONTROL, slice_from_text(login->id));
}

static void
command_free(struct command *command)
{
    if (command->node->replica != NULL) /* It is NULL if the node is stopping. */
        admin_op_end(command_broker(command), &command->charge);
    for (size_t i = 0; i < command->argc; i++)
        mem_free_secret(command->argv[i]);
    bytes_fini(&command->json);
    bytes_fini(&command->text);
    bytes_fini(&command->grant.checks);
    control_stream_free(command->stream);
    if (command->context_fini_cb != NULL)
        command->context_fini_cb(command->context);
    mem_free(command->context);
    mem_free_secret(command->login);
    mem_free(command);
}

struct state *
command_state(const struct command *command)
{
    return replica_state(command->node->replica);
}

struct broker *
command_broker(const struct command *command)
{
    return replica_broker(command->node->replica);
}

uint64_t
command_now_ms(const struct command *command)
{
    return broker_cluster_time_ms(command_broker(command));
}

void
command_done(struct command *command)
{
    if (list_is_linked(&command->link))
        list_remove(&command->link);
    command->done_cb(command->done_ctx, command);
    command_free(command);
}

static void
set_failure(struct command *command, enum control_exit exit, const char *text)
{
    struct json_writer w;
    command->exit = exit;
    bytes_clear(&command->json);
    bytes_clear(&command->text);
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "error", text);
    json_put_u64(&w, "exit", exit);
    if (command->code != 0)
        json_put_u64(&w, "code", command->code);
    json_object_end(&w);
    bytes_put_text(&command->text, text);
}

static void fail(struct command *command, enum control_exit exit, const char *format, va_list args)
    PRINTF_LIKE(3, 0);

static void
fail(struct command *command, enum control_exit exit, const char *format, va_list args)
{
    char text[512];
    (void)vsnprintf(text, sizeof text, format, args);
    for (size_t size = strlen(text); !utf8_is_valid(slice_of(text, size));)
        text[--size] = '\0'; /* Remove a partial UTF-8 character. */
    if (exit == EXIT_DENIED && (command->caller != NULL || command->login != NULL) &&
        keyring_may_be_old(&command->node->keyring)) {
        command->code = 0;
        set_failure(command, EXIT_NO_LEADER,
                    command->node->keyring.keys->is_suspended ? ACCESS_SUSPENDED_REFUSAL
                                                              : ACCESS_OLD_REFUSAL);
    } else {
        set_failure(command, exit, text);
    }
    command_done(command);
}

void
command_fail(struct command *command, enum control_exit exit, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fail(command, exit, format, args);
    va_end(args);
}

static enum control_exit
exit_of_failure(unsigned code)
{
    if (code == FAILURE_DENIED || code == FAILURE_LOGIN)
        return EXIT_DENIED;
    if (code == FAILURE_NAME_TAKEN)
        return EXIT_EXISTS;
    if (code == FAILURE_NAME || code == FAILURE_TOPIC_FILTER)
        return EXIT_USAGE;
    return failure_kind(code) == FAILURE_KIND_ABSENT ? EXIT_NOT_FOUND : EXIT_REFUSED;
}

void
command_refuse(struct command *command, unsigned code, const char *format, ...)
{
    va_list args;
    command->code = (uint16_t)code;
    va_start(args, format);
    fail(command, exit_of_failure(code), format, args);
    va_end(args);
}

bool
command_lacks_request_id(const struct command *command)
{
    for (size_t i = 0; i < command->argc && strcmp(command->argv[i], "--") != 0; i++)
        if (strcmp(command->argv[i], "--request-id") == 0)
            return false;
    return command_def_find(command->argv[0], command->argv[1])->needs_request_id;
}

void
command_find_failure(struct command *command)
{
    struct json_object o;
    int64_t code = 0;
    if (command->exit == EXIT_DONE && strcmp(command->argv[1], "request") != 0)
        return;
    json_object_init(&o);
    (void)json_parse(&o, command_json(command));
    const struct json_member *m = json_find(&o, "code");
    if (m != NULL && json_plain_integer(m->value, &code) == ST_OK)
        command->code = (uint16_t)code;
    m = json_find(&o, "reason");
    if (command->exit == EXIT_DONE && code != 0 && m != NULL &&
        failure_kind(command->code) != FAILURE_KIND_DONE) {
        struct bytes text = {0};
        json_unescape_loosely(m->value, &text);
        bytes_put_u8(&text, 0);
        set_failure(command,
                    failure_kind(command->code) == FAILURE_KIND_REQUEST
                        ? EXIT_USAGE
                        : exit_of_failure(command->code),
                    (const char *)text.data);
        bytes_fini(&text);
    }
    json_object_fini(&o);
}

/* Copies the strings of a well-formed JSON array into command->argv. */
static enum status
read_argv(struct command *command, struct slice array)
{
    const uint8_t *at = array.data;
    const uint8_t *end = at + array.size;
    while (at < end) {
        if (*at++ != '"')
            continue;
        const uint8_t *begin = at;
        while (at < end && *at != '"')
            at += *at == '\\' ? 2 : 1 + json_plain_size(slice_of(at + 1, (size_t)(end - at - 1)));
        struct bytes text = {0};
        if (at >= end || command->argc == CONTROL_ARGS_MAX ||
            json_unescape(slice_of(begin, (size_t)(at - begin)), &text) != ST_OK) {
            bytes_fini(&text);
            return ST_INVALID;
        }
        at++;
        bytes_put_u8(&text, 0);
        /* The command now owns the buffer. */
        command->argv[command->argc++] = (char *)text.data;
    }
    return command->argc > 0 ? ST_OK : ST_INVALID;
}

/* Returns the JSON member name of the argument array in a forwarded command. The name
 * differs for a command with an access key. A node that ignores the "key" member then
 * rejects the command, instead of running it with the operator's full permissions. */
static const char *
argv_name(const struct command *command)
{
    return command->login != NULL ? "key_argv" : "argv";
}

/* Reads ID:SECRET from a forwarded command. The key of a person's group may have no secret. */
static bool
read_login(struct slice escaped, struct access_login *ret_login)
{
    struct bytes pair = {.is_secret = true};
    bool is_valid = json_unescape(escaped, &pair) == ST_OK && pair.size >= 2;
    if (is_valid && pair.size <= sizeof ret_login->id &&
        memchr(pair.data, ':', pair.size) == pair.data + pair.size - 1) {
        memset(ret_login, 0, sizeof *ret_login);
        memcpy(ret_login->id, pair.data, pair.size - 1);
    } else {
        is_valid = is_valid && access_login_read(slice_of(pair.data, pair.size), ret_login);
    }
    bytes_fini(&pair);
    return is_valid;
}

/* Reads the access key or user name from a forwarded command. */
static void
read_actor(struct command *command, const struct json_object *o)
{
    const struct json_member *user = json_find(o, "user");
    const struct json_member *key = json_find(o, "key");
    const struct json_member *address = json_find(o, "address");
    const struct json_member *person = json_find(o, "person");
    struct access_login login;
    if (key != NULL && read_login(key->value, &login))
        command_set_login(command, &login);
    else if (user != NULL && user->type == JSON_STRING)
        actor_set(&command->actor, ACTOR_USER, VIA_CONTROL, user->value);
    if (json_find(o, "wss") != NULL)
        command->actor.via = VIA_WSS;
    if (address != NULL && address->type == JSON_STRING)
        command->actor.address = actor_address_of(address->value);
    if (person != NULL && person->type == JSON_STRING)
        IDENTITY_SET(command->actor.person, person->value);
    explicit_bzero(&login, sizeof login);
}

/* Returns true if a client's request has a member that command_write() never writes. It could be an
 * option such as dry-run that belongs into argv. */
static bool
has_unknown_member(const struct json_object *o)
{
    static const char *const names[] = {"argv", "key_argv", "key",    "user",
                                        "wss",  "person",   "address"};
    size_t known = 0;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        known += json_find(o, names[i]) != NULL;
    return known < o->count;
}

enum status
command_read(struct command *command, struct slice line)
{
    struct json_object o;
    enum status st = ST_INVALID;
    json_object_init(&o);
    if (utf8_is_valid(line) && json_parse(&o, line) == JSON_IS_OBJECT) {
        bool is_passed_on = command->actor.kind == ACTOR_CLUSTER;
        if (is_passed_on)
            read_actor(command, &o);
        const struct json_member *m = json_find(&o, is_passed_on ? argv_name(command) : "argv");
        if (m != NULL && m->type == JSON_ARRAY && (is_passed_on || !has_unknown_member(&o)))
            st = read_argv(command, m->value);
    }
    json_object_fini(&o);
    return st;
}

void
command_write(const struct command *command, struct bytes *out)
{
    struct json_writer w;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    json_array_begin(&w, argv_name(command));
    for (size_t i = 0; i < command->argc; i++)
        json_put_string(&w, NULL, command->argv[i]);
    json_array_end(&w);
    if (command->login != NULL) {
        char pair[sizeof command->login->given];
        (void)snprintf(pair, sizeof pair, "%s:%s", command->login->given.id,
                       command->login->given.secret);
        json_put_string(&w, "key", pair);
        explicit_bzero(pair, sizeof pair);
    }
    if (command->actor.kind == ACTOR_USER)
        json_put_text(&w, "user", slice_of(command->actor.name, command->actor.name_size));
    if (command->actor.via == VIA_WSS)
        json_put_bool(&w, "wss", true);
    if (command->actor.person[0] != '\0')
        json_put_string(&w, "person", command->actor.person);
    if (command->actor.address.size > 0)
        json_put_text(&w, "address",
                      slice_of(command->actor.address.text, command->actor.address.size));
    json_object_end(&w);
}

void
command_write_progress(struct slice json, struct bytes *out)
{
    bytes_put_text(out, "{\"progress\":");
    bytes_put_slice(out, json);
    bytes_put_text(out, "}\n");
}

struct slice
command_json(const struct command *command)
{
    return command->json.size == 0 ? slice_from_text("{}")
                                   : slice_of(command->json.data, command->json.size);
}

void
command_write_reply(const struct command *command, struct bytes *out)
{
    struct json_writer w;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "exit", command->exit);
    json_put_raw(&w, "json", command_json(command));
    json_put_text(&w, "text", slice_of(command->text.data, command->text.size));
    if (command->stream != NULL)
        json_put_u64(&w, "stream", control_stream_bytes(command->stream));
    json_object_end(&w);
    bytes_put_u8(out, '\n');
}
