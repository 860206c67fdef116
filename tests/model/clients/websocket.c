/* The WebSocket clients. `library` uses the extended mode, producers and binary batches, and `base`
 * uses only JSON.
 *
 * A client has one socket for its consumer and one for `watch`, and opens another for each line that
 * publishes or administers. Replies come in request order, so each socket has a list of what its
 * pending requests mean. */
#include "base/json/json_tree.h"
#include "base/minmax.h"
#include "protocol/websocket/batch.h"
#include "tests/model/clients/client.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define OPCODE_TEXT      1
#define OPCODE_BINARY    2
#define ENTRY_BYTES      256 /* An upper bound for a publish in a batch, without its body. */
#define JSON_VALUES      4096
#define COPY_BODY        "copy"
#define CODE_FIRST_ERROR 100 /* Lower codes in a batch of confirms mean success. */
#define CODE_NOT_DURABLE 305 /* A rejected message of durability 0 stays in flight. */

/* A request, or one entry of a batch. */
struct pending {
    bool is_awaited, is_ack;
    unsigned entries; /* The size of the batch that begins with this entry, or 0. */
    struct serials published;
    struct held settled; /* Its id is 0 if the request settles nothing. */
};

struct socket {
    struct connection connection;
    struct websocket_client *owner;
    bool is_upgraded;
    struct bytes pending;
    size_t replied; /* The index of the first struct pending that has no reply. */
};

struct websocket_client {
    struct client client;
    struct socket consumer, watcher, other;
    char session[RECEIPT_BYTES], session_queue[NAME_BYTES]; /* What a resume needs. */
    char listed[RECEIPT_BYTES];                             /* The first id in the last listing. */
    char resume_after[RECEIPT_BYTES]; /* Where a bulk request goes on. Empty if it has ended. */
    /* The last publish of a producer, which a retry repeats. */
    char producer[RECEIPT_BYTES], producer_queue[NAME_BYTES];
    struct serials produced;
};

static struct bytes payload; /* The message that is being written. */

static struct websocket_client *
websocket_of(struct client *c)
{
    return CONTAINER_OF(c, struct websocket_client, client);
}

static bool
is_library(const struct client *c)
{
    return c->type == &library_client;
}

/* Half of the library clients wait for the fsync of each batch of acks. */
static bool
has_unconfirmed_acks(const struct client *c)
{
    return is_library(c) && c->number % 2 == 0;
}

/* --- From the server --- */

static const struct pending *
next_pending(const struct socket *s)
{
    if (s->replied == s->pending.size / sizeof(struct pending))
        fail_run("Protocol", "a WebSocket client has received a reply without a request");
    return (const struct pending *)(const void *)s->pending.data + s->replied;
}

static void
on_reply(struct socket *s, unsigned code, struct slice text)
{
    struct client *c = &s->owner->client;
    const struct pending p = *next_pending(s);
    bool is_publish = p.published.first != 0;
    s->replied++;
    s->connection.awaited -= p.is_awaited;
    serials_set_result(p.published, code == 0 ? PUBLISH_CONFIRMED : PUBLISH_REJECTED);
    bool is_unconfirmed = s == &s->owner->consumer && has_unconfirmed_acks(c) && !is_publish;
    if (code == 0 && p.is_ack)
        (is_unconfirmed ? client_report_ack : client_confirm_ack)(c, &p.settled);
    if (code != 0 && p.is_awaited)
        (void)client_report(c, is_publish ? RESULT_DONE : RESULT_FAILED, text);
    if (code == CODE_NOT_DURABLE ||
        (code != 0 && code != FAILURE_DELIVERY_ENDED && is_publish && p.is_ack))
        client_hold(c, &p.settled);
}

static void
parse_json(struct slice text, struct json_node *ret_root)
{
    struct json_tree_error error;
    if (json_tree_parse(text, JSON_VALUES, ret_root, &error) != ST_OK)
        fail_run("Protocol", "a WebSocket client has received invalid JSON: %s", error.text);
}

static void
on_delivery(struct socket *s,
            const struct uuid *id,
            struct slice body,
            const struct json_node *rest)
{
    struct held delivery = {.id = world_hash_id(id)};
    const char *color = json_tree_get(json_tree_get(rest, "attributes"), "color")->text;
    uuid_format(id, delivery.receipt);
    client_receive(&s->owner->client, &delivery, body, slice_from_text(color), true);
}

static void
read_members(struct websocket_client *w, const struct json_node *reply)
{
    const char *producer = json_tree_get(reply, "producerid")->text;
    if (json_tree_has(reply, "producerid") && strcmp(w->producer, producer) != 0) {
        (void)snprintf(w->producer, sizeof w->producer, "%s", producer);
        w->produced = (struct serials){0, 0};
    }
    if (json_tree_has(reply, "csv"))
        (void)snprintf(w->listed, UUID_TEXT_SIZE + 1, "%.36s", json_tree_get(reply, "csv")->text);
    if (json_tree_has(reply, "count") && json_tree_has(reply, "more") &&
        w->client.result->count != NEVER) {
        w->client.result->count += strtoull(json_tree_get(reply, "count")->text, NULL, 10);
        if (json_tree_get(reply, "more")->type == JSON_TRUE)
            (void)snprintf(w->resume_after, sizeof w->resume_after, "%s",
                           json_tree_has(reply, "last") ? json_tree_get(reply, "last")->text : "-");
    }
}

/* Revocations are ignored, so that the client can settle late. */
static void
on_text(struct socket *s, struct slice text)
{
    struct websocket_client *w = s->owner;
    struct json_node root;
    struct uuid id;
    parse_json(text, &root);
    if (json_tree_has(&root, "sessionid")) {
        (void)snprintf(w->session, sizeof w->session, "%s",
                       json_tree_get(&root, "sessionid")->text);
        memcpy(w->session_queue, w->client.consumer.queue, sizeof w->session_queue);
        w->client.consumer.is_active = true;
    }
    if (s == &w->other)
        read_members(w, &root);
    if (json_tree_has(&root, "status")) {
        unsigned code = (unsigned)strtoul(json_tree_get(&root, "code")->text, NULL, 10);
        for (uint64_t left = max_u64(next_pending(s)->entries, 1); left > 0; left--)
            on_reply(s, code, text);
    } else if (json_tree_has(&root, "body") && s == &w->watcher) {
        if (strcmp(json_tree_get(&root, "body")->text, COPY_BODY) != 0)
            fail_run("Faithful", "a subscriber in copy mode has received a stored message");
    } else if (json_tree_has(&root, "body")) {
        if (uuid_parse(slice_from_text(json_tree_get(&root, "id")->text), &id) != ST_OK)
            fail_run("Protocol", "a WebSocket delivery has no id");
        on_delivery(s, &id, slice_from_text(json_tree_get(&root, "body")->text), &root);
    }
    json_tree_fini(&root);
}

static void
read_delivery(struct socket *s, struct reader *r)
{
    struct json_node fields = {0};
    struct uuid id;
    read_copy(r, id.b, UUID_SIZE);
    (void)read_slice(r, 8 + 4 + 1); /* The time, the delivery count and the type. */
    uint8_t key_size = read_u8(r);
    uint32_t fields_size = read_u32(r);
    uint32_t body_size = read_u32(r);
    (void)read_slice(r, key_size);
    if (fields_size > 0)
        parse_json(read_slice(r, fields_size), &fields);
    on_delivery(s, &id, read_slice(r, body_size), &fields);
    if (fields_size > 0)
        json_tree_fini(&fields);
}

static void
on_batch(struct socket *s, struct slice batch)
{
    struct reader r = reader_of(batch);
    uint8_t kind = read_u8(&r);
    for (unsigned left = read_u16(&r); left > 0; left--) {
        if (kind == WS_BATCH_DELIVERIES) {
            read_delivery(s, &r);
            continue;
        }
        unsigned code = read_u16(&r);
        bool is_error = code >= CODE_FIRST_ERROR;
        if (kind == WS_BATCH_CONFIRMS)
            (void)read_slice(&r, is_error ? read_u16(&r) : UUID_SIZE);
        on_reply(s, is_error ? code : 0, slice_from_text(is_error ? failure_text(code) : ""));
    }
    if (!reader_done(&r))
        fail_run("Protocol", "a WebSocket client has received a malformed batch");
}

/* The server writes each frame completely, so the client never sees a part of one. */
static size_t
read_cb(struct connection *connection, struct slice output)
{
    struct socket *s = CONTAINER_OF(connection, struct socket, connection);
    if (!s->is_upgraded) {
        s->is_upgraded = slice_begins_with(output, "HTTP/1.1 101");
        if (!s->is_upgraded)
            (void)client_report(&s->owner->client, RESULT_FAILED, slice_from_text("no such name"));
        connection->awaited--;
        return output.size;
    }
    struct reader r = reader_of(output);
    uint8_t opcode = read_u8(&r) & 15;
    uint64_t size = read_u8(&r);
    if (size >= 126)
        size = size == 126 ? __builtin_bswap16(read_u16(&r)) : __builtin_bswap64(read_u64(&r));
    struct slice message = read_slice(&r, size);
    if (r.bad)
        return 0;
    if (opcode == OPCODE_TEXT)
        on_text(s, message);
    else if (opcode == OPCODE_BINARY)
        on_batch(s, message);
    return output.size - reader_left(&r);
}

static void
closed_cb(struct connection *connection)
{
    struct socket *s = CONTAINER_OF(connection, struct socket, connection);
    if (s == &s->owner->consumer && s->owner->client.consumer.is_active)
        client_end(&s->owner->client, LOST_CONNECTION, true);
}

/* --- To the server --- */

/* Sends `payload` in one frame with a mask of zeros, and clears it. */
static void
send_payload(struct socket *s, uint8_t opcode)
{
    struct bytes *out = &s->connection.input;
    bytes_put_u8(out, 0x80 | opcode);
    if (payload.size < 126) {
        bytes_put_u8(out, (uint8_t)(0x80 | payload.size));
    } else if (payload.size <= UINT16_MAX) {
        bytes_put_u8(out, 0x80 | 126);
        bytes_put_u16be(out, (uint16_t)payload.size);
    } else {
        bytes_put_u8(out, 0x80 | 127);
        bytes_put_u64be(out, payload.size);
    }
    bytes_put_u32(out, 0);
    bytes_put_slice(out, slice_of_bytes(&payload));
    bytes_clear(&payload);
}

static void
expect(struct socket *s, const struct pending *p)
{
    if (s->replied * sizeof *p == s->pending.size)
        s->replied = s->pending.size = 0;
    bytes_put(&s->pending, p, sizeof *p);
    s->connection.awaited += p->is_awaited;
    serials_set_result(p->published, PUBLISH_UNKNOWN);
}

/* Sends `payload` as a request and waits for its reply. */
static bool
call(struct socket *s)
{
    expect(s, &(struct pending){.is_awaited = true});
    send_payload(s, OPCODE_TEXT);
    return client_await(&s->owner->client, &s->connection);
}

static const char *
path_prefix(const char *name)
{
    return script_is_topic(name) ? "topics/" : "";
}

static bool
upgrade(struct websocket_client *w, struct socket *s, const char *name)
{
    static const struct connection_handler handler = {ENDPOINT_WEBSOCKET, read_cb, closed_cb};
    connection_drop(&s->connection);
    connection_open(&s->connection, &handler);
    s->owner = w;
    s->is_upgraded = false;
    s->replied = s->pending.size = 0;
    s->connection.awaited = 1;
    bytes_printf(&s->connection.input,
                 "GET /%s%s HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\n"
                 "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                 "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n",
                 path_prefix(name), name);
    return client_await(&w->client, &s->connection);
}

/* Begins a login in `payload`. The caller adds the closing brace. */
static void
begin_login(const struct client *c, const char *role, const char *mode, bool is_extended)
{
    bytes_printf(&payload,
                 "{\"username\":\"%s\",\"password\":\"" KEY_SECRET "\",\"role\":\"%s\","
                 "\"queuetype\":\"%s\"%s",
                 c->key, role, mode, is_extended ? ",\"extended\":true,\"batch\":true" : "");
}

static bool
is_transaction(const struct line *l)
{
    return line_has(l, "ack") || line_has(l, "transaction");
}

/* Opens the socket for a line other than `consume`. */
static bool
log_in(struct websocket_client *w, const struct line *l)
{
    struct socket *s = line_is(l, "watch") ? &w->watcher : &w->other;
    bool is_publisher = line_is(l, "publish") && !line_has(l, "admin");
    bool is_producer = is_publisher && is_library(&w->client);
    if (!upgrade(w, s, l->words[1]))
        return false;
    if (line_is(l, "broadcast") || line_has(l, "copy"))
        begin_login(&w->client, s == &w->other ? "publisher" : "subscriber", "copy", false);
    else
        begin_login(&w->client, is_publisher ? "publisher" : "admin", "distribute", is_producer);
    if (is_producer)
        bytes_printf(&payload, ",\"producerid\":\"%s\"", line_has(l, "retry") ? w->producer : "");
    bytes_put_u8(&payload, '}');
    return call(s);
}

static bool
prepare(struct client *c, const struct line *l)
{
    struct websocket_client *w = websocket_of(c);
    /* The server would treat the secret as a queue's password, which the world does not verify. */
    if (!endpoints_have_key(c->key))
        return client_skip(c, "the access key does not exist");
    if (line_has(l, "resume") && strcmp(w->session_queue, l->words[1]) != 0)
        return client_skip(c, "the client has no session on this queue");
    if (line_has(l, "retry") && (strcmp(w->producer_queue, l->words[1]) != 0 || is_transaction(l) ||
                                 line_number(l, "count", 1) != w->produced.end - w->produced.first))
        return client_skip(c, "the producer's last publish was another one");
    if (line_is(l, "credit"))
        return true;
    if (line_is(l, "consume"))
        return upgrade(w, &w->consumer, l->words[1]);
    if (is_transaction(l))
        return (line_has(l, "ack") && !line_has(l, "batch")) ||
               client_skip(c, "a transaction needs an ack, and cannot be a batch");
    return log_in(w, l);
}

/* Gives the messages of a retry their originals, unless the server has replaced the producer. Each
 * publish is retried at most once. */
static void
note_publish(struct websocket_client *w, const struct line *l)
{
    const struct serials serials = serials_of(l);
    bool is_retry = line_has(l, "retry") && w->produced.first != 0;
    for (unsigned i = 0; is_retry && i < serials.end - serials.first; i++)
        if (script_message(w->produced.first + i)->durability > 0 &&
            script_message(serials.first + i)->durability > 0)
            script_message(serials.first + i)->original = script_message(w->produced.first + i);
    w->produced = is_retry ? (struct serials){0, 0} : serials;
    (void)snprintf(w->producer_queue, sizeof w->producer_queue, "%s", l->words[1]);
}

static unsigned
sequence_number_of(const struct script_message *m)
{
    return m->original != NULL ? m->original->serial : m->serial;
}

/* Appends the members of a publish, without braces. */
static void
put_members(const struct script_message *m)
{
    bytes_put_text(&payload, "\"body\":\"");
    bytes_put_slice(&payload, body_of(m));
    bytes_put_u8(&payload, '"');
    if (m->has_durability || m->by == BY_BASE)
        bytes_printf(&payload, ",\"durability\":%u", m->durability);
    if (m->key != '\0')
        bytes_printf(&payload, ",\"publisherkey\":\"%c\"", m->key);
    if (m->route[0] != '\0')
        bytes_printf(&payload, ",\"topic\":\"%s\"", m->route);
    if (m->color[0] != '\0')
        bytes_printf(&payload, ",\"attributes\":{\"color\":\"%s\"}", m->color);
    if (m->delay_ms != NEVER)
        bytes_printf(&payload, ",\"delay\":%" PRIu64, m->delay_ms / 1000);
    if (m->ttl_ms != NEVER)
        bytes_printf(&payload, ",\"ttl\":%" PRIu64, m->ttl_ms / 1000);
    if (m->has_priority)
        bytes_printf(&payload, ",\"priority\":%u", m->priority);
    if (m->dedup != 0)
        bytes_printf(&payload, ",\"dedupid\":\"%u\"", m->dedup);
    if (m->job != 0)
        bytes_printf(&payload, ",\"jobid\":\"%u\"", m->job);
    if (m->replaces)
        bytes_put_text(&payload, ",\"replace\":true");
}

/* Appends a field of a batch entry if it is present, and returns its flag or 0. */
static unsigned
put_number(enum ws_batch_flag flag, bool is_present, size_t width, uint64_t number)
{
    for (size_t i = 0; is_present && i < width; i++)
        bytes_put_u8(&payload, (uint8_t)(number >> 8 * i));
    return is_present ? flag : 0;
}

/* Works like put_number() for a text that follows its size. */
static unsigned
put_text(enum ws_batch_flag flag, bool is_present, size_t width, const char *text)
{
    unsigned result = put_number(flag, is_present, width, strlen(text));
    bytes_put_text(&payload, is_present ? text : "");
    return result;
}

static void
put_entry(const struct script_message *m)
{
    const char key[] = {m->key, '\0'};
    char dedup[16], job[16], attributes[2 * NAME_BYTES];
    size_t begin = payload.size;
    (void)snprintf(dedup, sizeof dedup, "%u", m->dedup);
    (void)snprintf(job, sizeof job, "%u", m->job);
    (void)snprintf(attributes, sizeof attributes, "{\"color\":\"%s\"}", m->color);
    bytes_put_u16(&payload, 0);
    bytes_put_u32(&payload, m->size);
    unsigned flags = m->replaces ? WS_BATCH_REPLACE : 0;
    flags |= put_number(WS_BATCH_SEQ, m->durability > 0, 8, sequence_number_of(m));
    flags |= put_number(WS_BATCH_DURABILITY, m->has_durability, 1, m->durability);
    flags |= put_number(WS_BATCH_PRIORITY, m->has_priority, 1, m->priority);
    flags |= put_number(WS_BATCH_DELAY, m->delay_ms != NEVER, 4, m->delay_ms / 1000);
    flags |= put_number(WS_BATCH_TTL, m->ttl_ms != NEVER, 4, m->ttl_ms / 1000);
    flags |= put_text(WS_BATCH_KEY, m->key != '\0', 2, key);
    flags |= put_text(WS_BATCH_DEDUP, m->dedup != 0, 2, dedup);
    flags |= put_text(WS_BATCH_SUBJECT, m->route[0] != '\0', 2, m->route);
    flags |= put_text(WS_BATCH_ATTRIBUTES, m->color[0] != '\0', 4, attributes);
    flags |= put_text(WS_BATCH_JOB, m->job != 0, 2, job);
    bytes_put_slice(&payload, body_of(m));
    put_u16(payload.data + begin, (uint16_t)flags);
}

static void
send_batches(struct socket *s, struct serials serials)
{
    unsigned most = WS_BATCH_MAX_BYTES / (script_message(serials.first)->size + ENTRY_BYTES);
    for (unsigned first = serials.first; first < serials.end; first += most) {
        unsigned count = (unsigned)min_u64(most, serials.end - first);
        bytes_put_u8(&payload, WS_BATCH_PUBLISHES);
        bytes_put_u16(&payload, (uint16_t)count);
        bytes_put_u64(&payload, 0); /* producerack */
        for (unsigned serial = first; serial < first + count; serial++) {
            put_entry(script_message(serial));
            expect(s, &(struct pending){.is_awaited = true,
                                        .entries = serial == first ? count : 0,
                                        .published = {serial, serial + 1}});
        }
        send_payload(s, OPCODE_BINARY);
    }
}

static void
send_singly(struct socket *s, struct serials serials, bool is_admin)
{
    for (unsigned serial = serials.first; serial < serials.end; serial++) {
        bytes_put_text(&payload, is_admin ? "{\"cmd\":\"addmsg\"," : "{");
        put_members(script_message(serial));
        if (is_library(&s->owner->client) && script_message(serial)->durability > 0)
            bytes_printf(&payload, ",\"producerseq\":%u",
                         sequence_number_of(script_message(serial)));
        bytes_put_u8(&payload, '}');
        expect(s, &(struct pending){.is_awaited = true, .published = {serial, serial + 1}});
        send_payload(s, OPCODE_TEXT);
    }
}

static void
send_transaction(struct socket *s, const struct line *l)
{
    struct pending p = {.is_awaited = true, .is_ack = true, .published = serials_of(l)};
    (void)client_take_ack(&s->owner->client, l, &p.settled);
    bytes_printf(&payload, "{\"acks\":[\"%s\"],\"publish\":[", p.settled.receipt);
    for (unsigned serial = p.published.first; serial < p.published.end; serial++) {
        bytes_printf(&payload, "{\"to\":\"%s%s\",", path_prefix(l->words[1]), l->words[1]);
        put_members(script_message(serial));
        bytes_put_text(&payload, serial + 1 < p.published.end ? "}," : "}]}");
    }
    expect(s, &p);
    send_payload(s, OPCODE_TEXT);
}

static void
publish(struct client *c, const struct line *l)
{
    struct websocket_client *w = websocket_of(c);
    struct socket *s = is_transaction(l) ? &w->consumer : &w->other;
    if (is_library(c) && !is_transaction(l))
        note_publish(w, l);
    if (is_transaction(l))
        send_transaction(s, l);
    else if (line_has(l, "batch"))
        send_batches(s, serials_of(l));
    else
        send_singly(s, serials_of(l), line_has(l, "admin"));
    (void)client_await(c, &s->connection);
    connection_drop(&w->other.connection);
}

static void
consume(struct client *c, const struct line *l)
{
    struct websocket_client *w = websocket_of(c);
    begin_login(c, "subscriber", "distribute", is_library(c));
    if (has_unconfirmed_acks(c))
        bytes_put_text(&payload, ",\"unconfirmedacks\":true");
    if (is_library(c) && client_settles_withdrawn(c->number))
        bytes_put_text(&payload, ",\"settleswithdrawn\":true");
    if (line_has(l, "resume"))
        bytes_printf(&payload, ",\"replay\":true,\"sessionid\":\"%s\"", w->session);
    bytes_printf(&payload, ",\"capacity\":%u}", c->consumer.prefetch);
    (void)call(&w->consumer);
}

static void
change_capacity(struct client *c, const struct line *l)
{
    (void)l;
    bytes_printf(&payload, "{\"capacity\":%u}", c->consumer.prefetch);
    (void)call(&websocket_of(c)->consumer);
}

static void
watch(struct client *c, const struct line *l)
{
    struct socket *s = &websocket_of(c)->watcher;
    if (line_has(l, "copy"))
        return;
    bytes_put_text(&payload, "{\"cmd\":\"getlivestats\",\"subscribe\":30}");
    if (!call(s))
        return;
    bytes_put_text(&payload, "{\"cmd\":\"notifications\",\"subscribe\":true}");
    (void)call(s);
}

static void
broadcast(struct client *c, const struct line *l)
{
    (void)l;
    bytes_put_text(&payload, "{\"body\":\"" COPY_BODY "\"}");
    (void)call(&websocket_of(c)->other);
    connection_drop(&websocket_of(c)->other.connection);
}

/* Runs `purge` and `redrive`, with as many requests as the server asks for. */
static void
run_bulk(struct client *c, const struct line *l)
{
    struct websocket_client *w = websocket_of(c);
    c->result->count = 0;
    w->resume_after[0] = '\0';
    do {
        bytes_printf(&payload, "{\"cmd\":\"%s\",\"state\":\"waiting\",\"count\":10000",
                     l->words[0]);
        if (strlen(w->resume_after) == UUID_TEXT_SIZE)
            bytes_printf(&payload, ",\"after\":\"%s\"", w->resume_after);
        bytes_put_u8(&payload, '}');
        w->resume_after[0] = '\0';
        c->deadline_ms = world_now_ms() + REPLY_MS;
    } while (call(&w->other) && w->resume_after[0] != '\0' && !run_is_too_large_cb(NULL));
    /* The earlier requests have taken effect, and the count says how far. */
    if (c->result->status == RESULT_FAILED && c->result->count > 0)
        c->result->status = RESULT_DONE;
    connection_drop(&w->other.connection);
}

static void
inspect(struct client *c, const struct line *l)
{
    enum addition { NOTHING, LISTED_ID, FIRST_DAY, TODAY };
    static const struct {
        const char *command, *options;
        enum addition addition;
    } requests[] = {{"getlivestats", "", NOTHING},
                    {"getlivestats", ",\"subscribe\":60", NOTHING},
                    {"getlivestats", ",\"subscribe\":0", NOTHING},
                    {"getlivestats", ",\"subscribe\":0", NOTHING},
                    {"getcfg", "", NOTHING},
                    {"setcfg", ",\"max-messages\":1", NOTHING}, /* It is read-only. */
                    {"setcfg", ",\"no-reply-timeout-secs\":30", NOTHING},
                    {"getstats", ",\"average\":false", FIRST_DAY},
                    {"getstats", ",\"average\":true", TODAY},
                    {"getusage", ",\"totals\":true", FIRST_DAY},
                    {"getusage", ",\"totals\":false", TODAY},
                    {"audit", ",\"count\":20", NOTHING},
                    {"notifications", ",\"name\":\"a\"", NOTHING},
                    {"purge", ",\"state\":\"all\",\"count\":5,\"dryrun\":true", NOTHING},
                    {"redrive", ",\"count\":5,\"older\":1,\"dryrun\":true", NOTHING},
                    {"task list", "", NOTHING},
                    {"getmsgs", ",\"before\":\"\",\"count\":3", NOTHING},
                    {"getmsg", "", LISTED_ID},
                    {"history", "", LISTED_ID},
                    {"getmsgs", ",\"after\":\"\",\"count\":50", NOTHING},
                    {"getdlqmsgs", ",\"after\":\"\",\"count\":50,\"details\":true", NOTHING},
                    {"getdlqmsg", ",\"details\":true", LISTED_ID},
                    {"history", "", LISTED_ID}};
    struct websocket_client *w = websocket_of(c);
    (void)l;
    for (size_t i = 0; i < COUNT_OF(requests) && w->other.connection.is_open; i++) {
        enum addition addition = requests[i].addition;
        time_t secs = (time_t)((addition == TODAY ? world_now_ms() : START_MS) / 1000);
        struct tm day;
        if (addition == LISTED_ID && w->listed[0] == '\0')
            continue;
        bytes_printf(&payload, "{\"cmd\":\"%s\"%s", requests[i].command, requests[i].options);
        if (addition == LISTED_ID)
            bytes_printf(&payload, ",\"id\":\"%s\"", w->listed);
        else if (addition != NOTHING && gmtime_r(&secs, &day) != NULL)
            bytes_printf(&payload, ",\"year\":%d,\"month\":%d,\"day\":%d", 1900 + day.tm_year,
                         day.tm_mon + 1, day.tm_mday);
        bytes_put_u8(&payload, '}');
        (void)call(&w->other);
    }
    connection_drop(&w->other.connection);
}

static void
put_settlement(const struct settling *s, const struct held *delivery)
{
    bytes_printf(&payload, "{\"id\":\"%s\",\"ack\":%d", delivery->receipt,
                 s->settlement == SETTLE_ACK);
    if (s->delay_secs != NEVER)
        bytes_printf(&payload, ",\"%s\":%" PRIu64,
                     s->settlement == SETTLE_FAIL ? "retry" : "snooze", s->delay_secs);
    else if (s->settlement == SETTLE_FAIL)
        bytes_put_text(&payload, ",\"retry\":true");
    else if (s->settlement == SETTLE_RELEASE)
        bytes_put_text(&payload, ",\"unseen\":true");
    if (s->holds_queue)
        bytes_put_text(&payload, ",\"hold\":true");
    if (s->settlement != SETTLE_ACK && delivery->serial % 2 == 1)
        bytes_printf(&payload, ",\"reason\":\"order %u has failed\"", delivery->serial);
    bytes_put_u8(&payload, '}');
}

static void
settle(struct client *c, const struct settling *s)
{
    struct socket *socket = &websocket_of(c)->consumer;
    bool is_ack = s->settlement == SETTLE_ACK;
    bool is_batch = is_ack && is_library(c);
    size_t most = is_batch ? WS_BATCH_ENTRIES_MAX : 1;
    for (size_t first = 0; first < s->count; first += most) {
        unsigned count = (unsigned)min_u64(most, s->count - first);
        if (is_batch) {
            bytes_put_u8(&payload, WS_BATCH_ACKS);
            bytes_put_u16(&payload, (uint16_t)count);
        }
        for (size_t i = first; i < first + count; i++) {
            struct uuid id;
            if (!is_batch)
                put_settlement(s, &s->deliveries[i]);
            else if (uuid_parse(slice_from_text(s->deliveries[i].receipt), &id) == ST_OK)
                bytes_put(&payload, id.b, UUID_SIZE);
            expect(socket, &(struct pending){.is_awaited = !s->is_automatic,
                                             .is_ack = is_ack,
                                             .entries = i == first ? count : 0,
                                             .settled = s->deliveries[i]});
        }
        send_payload(socket, is_batch ? OPCODE_BINARY : OPCODE_TEXT);
    }
    if (!s->is_automatic)
        (void)client_await(c, &socket->connection);
}

static bool
disconnect(struct client *c, bool is_orderly)
{
    struct websocket_client *w = websocket_of(c);
    bool has_consumer = c->consumer.is_active;
    if (has_consumer)
        client_end(c, LOST_CONNECTION, false);
    if (has_consumer && is_orderly) {
        w->session_queue[0] = '\0';
        bytes_put_text(&payload, "{\"logout\":true}");
        if (call(&w->consumer))
            world_confirms_close(w->consumer.connection.stream.number);
    }
    connection_drop(&w->consumer.connection);
    connection_drop(&w->watcher.connection);
    connection_drop(&w->other.connection);
    return has_consumer;
}

#define PUBLISH_OPTIONS                                                                            \
    " first count size key route color delay ttl priority durability mixed job replace dedup "

static const struct operation library_operations[] = {
    {"publish", PUBLISH_OPTIONS "batch transaction ack retry ", publish},
    {"consume", " prefetch auto-ack rejects fails resume ", consume},
    {"credit", " prefetch ", change_capacity},
    {"inspect", "", inspect},
    {"ack", " batch ", NULL},
    {"reject", "", NULL},
    {"fail", " delay ", NULL},
    {"release", "", NULL},
    {"snooze", " delay hold ", NULL},
    {"close", "", NULL},
    {"drop", "", NULL},
    {NULL, NULL, NULL}};

static const struct operation base_operations[] = {
    {"publish", PUBLISH_OPTIONS "admin ", publish},
    {"consume", " prefetch auto-ack rejects fails resume ", consume},
    {"credit", " prefetch ", change_capacity},
    {"inspect", "", inspect},
    {"watch", " copy ", watch},
    {"broadcast", "", broadcast},
    {"purge", "", run_bulk},
    {"redrive", "", run_bulk},
    {"ack", "", NULL},
    {"reject", "", NULL},
    {"fail", " delay ", NULL},
    {"release", "", NULL},
    {"snooze", " delay ", NULL},
    {"close", "", NULL},
    {"drop", "", NULL},
    {NULL, NULL, NULL}};

const struct client_type library_client = {
    sizeof(struct websocket_client), library_operations, true, prepare, settle, disconnect};
const struct client_type base_client = {
    sizeof(struct websocket_client), base_operations, true, prepare, settle, disconnect};
