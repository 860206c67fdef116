/* Runs a client's line: checks that its protocol can express it, selects the deliveries that it
 * settles, and limits the time for which it waits. The file of each protocol does the rest. */
#include "tests/model/clients/client.h"

#include "base/mem.h"
#include "base/text/text.h"
#include "tests/model/clients/aws.h"
#include "tests/model/clients/clients.h"
#include "tests/model/world/limits.h"

#include <stdio.h>
#include <stdlib.h>

/* The further time for a purge if the option `bulk` is below SMALL_BULK. Each step may then read
 * many segments to delete a few messages. */
#define PURGE_SECS 60
#define SMALL_BULK 100

#define SEQUENCE_HEADER_BYTES 17

#define LONG_POLL_SECS 20 /* The longest wait that a queue can give to a receive. */

static const char *const settlement_verbs[] = {
    [SETTLE_ACK] = "ack",         [SETTLE_REJECT] = "reject", [SETTLE_FAIL] = "fail",
    [SETTLE_RELEASE] = "release", [SETTLE_SNOOZE] = "snooze", [SETTLE_EXTEND] = "extend"};

static struct client *clients[CLIENT_MAX];

/* --- Messages and options --- */

struct serials
serials_of(const struct line *l)
{
    unsigned first = (unsigned)line_number(l, "first", 0);
    return (struct serials){first, first + (unsigned)line_number(l, "count", 1)};
}

void
serials_set_result(struct serials serials, enum publish_result result)
{
    for (unsigned serial = serials.first; serial < serials.end; serial++)
        if (script_message(serial)->result <= PUBLISH_UNKNOWN) {
            script_message(serial)->result = result;
            script_message(serial)->result_ms = world_now_ms();
            if (result == PUBLISH_CONFIRMED)
                world_confirms_publish(serial);
        }
}

struct slice
body_of(const struct script_message *m)
{
    static char body[BODY_MAX];
    script_write_body(m, body);
    return slice_of(body, m->size);
}

const char *
option_split(const char *word, char ret_name[LINE_BYTES])
{
    size_t size = strcspn(word, "=");
    memcpy(ret_name, word, size);
    ret_name[size] = '\0';
    return word[size] == '=' ? word + size + 1 : "true";
}

/* --- Results --- */

bool
client_report(struct client *c, enum result_status status, struct slice reason)
{
    struct result *r = c->result;
    if (r != NULL && r->status == RESULT_DONE)
        r->status = status;
    if (r != NULL && r->text[0] == '\0' && reason.size > 0)
        (void)snprintf(r->text, sizeof r->text, "%.*s", (int)reason.size, reason.data);
    return false;
}

bool
client_skip(struct client *c, const char *reason)
{
    return client_report(c, RESULT_SKIPPED, slice_from_text(reason));
}

static bool
has_replies(void *connection)
{
    const struct connection *c = connection;
    return !c->is_open || c->awaited + c->unapplied == 0;
}

bool
client_await(struct client *c, struct connection *connection)
{
    (void)connections_tick();
    if (!has_replies(connection) && !world_run(c->deadline_ms, has_replies, connection)) {
        (void)client_report(c, RESULT_UNKNOWN, slice_from_text("no reply has come"));
        c->result->status = RESULT_UNKNOWN;
        (void)c->type->disconnect(c, false);
    } else if (connection->awaited + connection->unapplied > 0) {
        (void)client_report(c, RESULT_UNKNOWN, slice_from_text("the connection has ended"));
    }
    connection->awaited = connection->unapplied = 0;
    return c->result->status == RESULT_DONE;
}

bool
client_await_broker(struct client *c, struct connection *connection)
{
    bool is_parsed;
    do {
        (void)connections_tick();
        is_parsed = connection->input.size == 0;
        connection->unapplied = connection->is_open ? connection->stream.pending_requests : 0;
        /* Without a pending request, the input waits for something that can take any time. */
        connection->unapplied += !is_parsed && connection->unapplied == 0;
    } while (client_await(c, connection) && !is_parsed);
    return c->result->status == RESULT_DONE;
}

/* --- Deliveries --- */

static struct observation
observation_of(const struct client *c, enum observation_type type, const struct held *delivery)
{
    struct observation o = {.type = type,
                            .at_ms = world_now_ms(),
                            .id = delivery->id,
                            .serial = delivery->serial,
                            .client = c->number};
    memcpy(o.queue, delivery->queue, sizeof o.queue);
    return o;
}

static void
report_settlements(const struct client *c, const struct settling *s)
{
    for (size_t i = 0; i < s->count; i++) {
        struct observation o = observation_of(c, SAW_SETTLEMENT, &s->deliveries[i]);
        o.settlement = s->settlement;
        o.holds_queue = s->holds_queue;
        o.delay_ms = s->delay_secs == NEVER ? 0 : 1000 * s->delay_secs;
        observe(&o);
    }
}

static void
forget(struct client *c, size_t index)
{
    c->held_count--;
    memmove(&c->held[index], &c->held[index + 1], (c->held_count - index) * sizeof *c->held);
}

void
client_hold(struct client *c, const struct held *delivery)
{
    for (size_t i = c->held_count; c->type->settles_by_id && i-- > 0;)
        if (c->held[i].id == delivery->id && strcmp(c->held[i].queue, delivery->queue) == 0)
            forget(c, i);
    c->held = mem_realloc(c->held, (c->held_count + 1) * sizeof *c->held);
    c->held[c->held_count++] = *delivery;
}

/* The other protocols get an AMQP 1.0 sequence in its encoding, and possibly in base64. */
static unsigned
serial_of_sequence(struct slice body)
{
    struct bytes decoded = {0};
    if (base64_decode(body, &decoded) == ST_OK)
        body = slice_of_bytes(&decoded);
    body = slice_after(body, min_u64(body.size, SEQUENCE_HEADER_BYTES));
    unsigned serial = script_serial_of(body.data, body.size);
    bytes_fini(&decoded);
    return serial != 0 && script_message(serial)->is_sequence ? serial : 0;
}

void
client_receive(
    struct client *c, struct held *delivery, struct slice body, struct slice color, bool is_pushed)
{
    if (is_pushed)
        memcpy(delivery->queue, c->consumer.queue, sizeof delivery->queue);
    delivery->serial = script_serial_of(body.data, body.size);
    if (delivery->serial == 0 && c->type != &amqp10_client)
        delivery->serial = serial_of_sequence(body);
    struct observation o = observation_of(c, SAW_DELIVERY, delivery);
    memcpy(o.route, delivery->route, sizeof o.route);
    o.is_polled = !is_pushed;
    o.is_leased = c->type == &sqs_client;
    o.delay_ms = delivery->lease_ms;
    if (color.size > 0)
        (void)snprintf(o.color, sizeof o.color, "%.*s", (int)color.size, color.data);
    observe(&o);
    if (c->is_closing || (is_pushed && c->consumer.is_presettled))
        return;
    unsigned *left =
        c->consumer.rejections_left > 0 ? &c->consumer.rejections_left : &c->consumer.failures_left;
    if (!is_pushed || (!c->consumer.acks_at_once && *left == 0)) {
        client_hold(c, delivery);
        return;
    }
    struct settling s = {
        .delay_secs = NEVER, .is_automatic = true, .deliveries = delivery, .count = 1};
    if (*left > 0) {
        s.settlement = left == &c->consumer.rejections_left ? SETTLE_REJECT : SETTLE_FAIL;
        --*left;
    }
    report_settlements(c, &s);
    c->type->settle(c, &s);
}

/* Returns the index of the newest delivery with the line's `ack` serial number, or SIZE_MAX. */
static size_t
find_ack(const struct client *c, const struct line *l)
{
    uint64_t serial = line_number(l, "ack", NEVER);
    size_t i = c->held_count - 1;
    while (i != SIZE_MAX && c->held[i].serial != serial)
        i--;
    return i;
}

bool
client_take_ack(struct client *c, const struct line *l, struct held *ret_delivery)
{
    size_t index = find_ack(c, l);
    if (index == SIZE_MAX)
        return false;
    *ret_delivery = c->held[index];
    forget(c, index);
    report_settlements(c, &(struct settling){.deliveries = ret_delivery, .count = 1});
    return true;
}

void
client_report_ack(const struct client *c, const struct held *delivery)
{
    struct observation o = observation_of(c, SAW_CONFIRMED_ACK, delivery);
    o.is_unconfirmed = true;
    observe(&o);
}

void
client_confirm_ack(const struct client *c, const struct held *delivery)
{
    const struct observation o = observation_of(c, SAW_CONFIRMED_ACK, delivery);
    world_confirms_ack(delivery->queue, delivery->id);
    observe(&o);
}

void
client_end(struct client *c, enum client_loss loss, bool is_by_server)
{
    if (c->is_closing)
        return;
    if (loss != LOST_CONSUMER)
        c->held_count = 0;
    struct observation o = {.type = SAW_CONSUMER_END,
                            .at_ms = world_now_ms(),
                            .client = c->number,
                            .remaining = c->held_count,
                            .is_connection = loss == LOST_CONNECTION,
                            .is_by_server = is_by_server};
    if (c->consumer.is_active)
        memcpy(o.queue, c->consumer.queue, sizeof o.queue);
    c->consumer.is_active = c->is_prepared = false;
    c->is_closing = !is_by_server;
    observe(&o);
}

/* --- Lines --- */

static bool
is_serial(const char *word)
{
    return word[0] >= '0' && word[0] <= '9';
}

static bool
selects(const struct line *l, unsigned serial)
{
    bool has_serials = false;
    for (unsigned i = 1; i < l->count; i++) {
        if (is_serial(l->words[i]) && strtoul(l->words[i], NULL, 10) == serial)
            return true;
        has_serials |= is_serial(l->words[i]);
    }
    return !has_serials;
}

static void
settle(struct client *c, const struct line *l)
{
    struct held *selected = mem_calloc(c->held_count + 1, sizeof *selected);
    struct settling s = {.delay_secs = line_number(l, "delay", NEVER),
                         .is_batch = line_has(l, "batch"),
                         .is_for_others = line_has(l, "elsewhere"),
                         .is_multiple = line_has(l, "multiple"),
                         .holds_queue = line_has(l, "hold"),
                         .deliveries = selected};
    size_t kept = 0;
    uint64_t last_tag = 0;
    while (!line_is(l, settlement_verbs[s.settlement]))
        s.settlement++;
    for (size_t i = 0; s.is_multiple && i < c->held_count; i++)
        last_tag = selects(l, c->held[i].serial) ? max_u64(last_tag, c->held[i].tag) : last_tag;
    for (size_t i = 0; i < c->held_count; i++) {
        bool is_selected =
            s.is_multiple ? c->held[i].tag <= last_tag : selects(l, c->held[i].serial);
        if (is_selected)
            selected[s.count++] = c->held[i];
        if (!is_selected || s.settlement == SETTLE_EXTEND)
            c->held[kept++] = c->held[i];
    }
    c->held_count = kept;
    report_settlements(c, &s);
    if (s.count > 0)
        c->type->settle(c, &s);
    else
        (void)client_skip(c, "the client has no such delivery");
    mem_free(selected);
}

/* Returns the line's operation if the client can run it. Otherwise skips the line and returns
 * NULL. */
static const struct operation *
find_operation(struct client *c, const struct line *l)
{
    const struct operation *op = c->type->operations;
    const char *obstacle = NULL;
    while (op->verb != NULL && strcmp(op->verb, l->words[0]) != 0)
        op++;
    for (unsigned i = op->run != NULL ? 2 : 1; op->options != NULL && i < l->count; i++) {
        char name[LINE_BYTES + 2];
        (void)snprintf(name, sizeof name, " %.*s ", (int)strcspn(l->words[i], "="), l->words[i]);
        if (strstr(op->options, name) == NULL && (op->run != NULL || !is_serial(l->words[i])))
            obstacle = "the protocol cannot express an option";
    }
    if (op->verb == NULL)
        obstacle = "the protocol has no such operation";
    else if (op->run != NULL && (l->count < 2 || strlen(l->words[1]) >= NAME_BYTES))
        obstacle = "the name is missing or too long";
    else if (line_is(l, "consume") && c->consumer.is_active)
        obstacle = "the client has a consumer";
    else if ((line_is(l, "credit") || (line_is(l, "cancel") && l->by != BY_SQS)) &&
             (!c->consumer.is_active || strcmp(c->consumer.queue, l->words[1]) != 0))
        obstacle = "the client has no consumer on this queue";
    else if (line_is(l, "publish") && line_has(l, "ack") && find_ack(c, l) == SIZE_MAX)
        obstacle = "the client has no such delivery";
    else if ((line_is(l, "snooze") || line_is(l, "extend")) && !line_has(l, "delay"))
        obstacle = "the delay is missing";
    else if (strstr(l->words[0], "bind") != NULL && !line_has(l, "from"))
        obstacle = "the source is missing";
    if (obstacle != NULL)
        (void)client_skip(c, obstacle);
    return obstacle == NULL ? op : NULL;
}

static void
begin(struct client *c, struct result *result, uint64_t wait_secs)
{
    *result = (struct result){.status = RESULT_DONE, .count = NEVER};
    c->result = result;
    c->deadline_ms = world_now_ms() + REPLY_MS + 1000 * wait_secs;
}

static void
finish(struct client *c)
{
    c->result = NULL;
    c->is_closing = false;
    (void)connections_tick();
}

static struct client *
client_of(const struct line *l)
{
    static const struct client_type *const types[ACTOR_TYPES] = {[BY_LIBRARY] = &library_client,
                                                                 [BY_BASE] = &base_client,
                                                                 [BY_SQS] = &sqs_client,
                                                                 [BY_AMQP091] = &amqp091_client,
                                                                 [BY_AMQP10] = &amqp10_client};
    clients_init();
    if (clients[l->client] == NULL) {
        struct client *c = clients[l->client] = mem_calloc(1, types[l->by]->size);
        c->type = types[l->by];
        c->number = l->client;
        (void)snprintf(c->key, sizeof c->key, "%s", l->key != NULL ? l->key : ROOT_KEY);
    }
    return clients[l->client];
}

void
clients_init(void)
{
    static bool is_initialized;
    if (is_initialized)
        return;
    is_initialized = true;
    endpoints_init();
    aws_init();
}

void
clients_prepare(const struct line *l)
{
    struct client *c = client_of(l);
    struct result result;
    begin(c, &result, 0);
    const struct operation *op = find_operation(c, l);
    c->is_prepared =
        op != NULL && op->run != NULL && !line_has(l, "moved") && c->type->prepare(c, l);
    finish(c);
}

static void
run_consume(struct client *c, const struct operation *op, const struct line *l)
{
    c->consumer.acks_at_once = line_has(l, "auto-ack");
    c->consumer.rejections_left = (unsigned)line_number(l, "rejects", 0);
    c->consumer.failures_left = (unsigned)line_number(l, "fails", 0);
    c->consumer.is_presettled = line_has(l, "no-ack");
    c->consumer.prefetch = (unsigned)line_number(l, "prefetch", 1);
    (void)snprintf(c->consumer.queue, sizeof c->consumer.queue, "%s", l->words[1]);
    op->run(c, l);
}

static void
run(struct client *c, const struct operation *op, const struct line *l)
{
    if (line_is(l, "close") || line_is(l, "drop")) {
        if (!c->type->disconnect(c, line_is(l, "close")))
            (void)client_skip(c, "the client has no connection");
    } else if (op->run == NULL) {
        settle(c, l);
    } else if (line_has(l, "moved")) {
        const struct serials all = serials_of(l);
        serials_set_result((struct serials){all.first, all.first + world_write_moved(l, c->result)},
                           PUBLISH_CONFIRMED);
    } else if (!c->is_prepared && !c->type->prepare(c, l)) {
        return;
    } else if (line_is(l, "consume")) {
        run_consume(c, op, l);
    } else {
        if (line_is(l, "credit"))
            c->consumer.prefetch = (unsigned)line_number(l, "prefetch", 1);
        op->run(c, l);
    }
}

void
clients_operate(const struct line *l, struct result *ret_result)
{
    struct client *c = client_of(l);
    begin(c, ret_result,
          line_is(l, "purge") && world_limits.bulk < SMALL_BULK ? PURGE_SECS
          : line_is(l, "receive") ? line_number(l, "wait", LONG_POLL_SECS)
                                  : 0);
    const struct operation *op = find_operation(c, l);
    if (op != NULL)
        run(c, op, l);
    c->is_prepared = false;
    finish(c);
}

unsigned
clients_held_serial(unsigned client, unsigned index)
{
    const struct client *c = clients[client];
    return c != NULL && c->held_count > 0 ? c->held[index % c->held_count].serial : 0;
}

void
clients_drop_all(void)
{
    for (unsigned i = 0; i < CLIENT_MAX; i++) {
        if (clients[i] == NULL)
            continue;
        (void)clients[i]->type->disconnect(clients[i], false);
        finish(clients[i]);
    }
}

void
clients_close_all(void)
{
    for (unsigned i = 0; i < CLIENT_MAX; i++) {
        struct result result;
        if (clients[i] == NULL)
            continue;
        begin(clients[i], &result, 0);
        (void)clients[i]->type->disconnect(clients[i], true);
        finish(clients[i]);
        world_flush(); /* Its messages must not be on their way to the next client that closes. */
    }
}
