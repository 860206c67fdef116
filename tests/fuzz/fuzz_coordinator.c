/* Fuzzes AMQP transactions and the anonymous relay with one connection to a real broker.
 *
 * fuzz_amqp.c rarely builds the long sequences of valid frames that a transaction needs. Here each
 * step is an action byte and an argument byte, which select a frame that is well-formed but may be
 * out of place. One action sends arbitrary bytes to the coordinator.
 *
 * The body of each send is the id of its transaction. At the end, the queue may contain such a body
 * only if the client has tried to commit that transaction, and all transaction memory must have
 * been released. rig_fini() checks that every request got a reply and that no consumer remains. */
#include "protocol/amqp/transaction.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/protocol/amqp/notation.h"
#include "tests/unit/protocol/amqp/rig.h"

#include <stdarg.h>
#include <stdio.h>

#define MAX_STEPS 300
#define IDS       8 /* Steps use the transaction ids 0 to 7. The id 0 is never valid. */

enum handle { SENDER, RECEIVER, COORDINATOR, RELAY, HANDLE_COUNT };

enum action {
    ACTION_DECLARE,
    ACTION_DISCHARGE,
    ACTION_CONTROL_BYTES,
    ACTION_SEND,
    ACTION_PUBLISH,
    ACTION_DISPOSITION,
    ACTION_CREDIT,
    ACTION_REATTACH,
    ACTION_RESTART_SESSION,
    ACTION_SWITCH_CHANNEL,
    ACTION_RUN,
    ACTION_TURN,
    ACTION_WAIT,
    ACTION_DELETE,
    ACTION_COUNT
};

struct client_model {
    struct rig rig;
    uint16_t channel;
    bool may_be_committed[IDS];
};

/* Sends one frame, which consists of the values in the notation and then of `payload`. */
static void PRINTF_LIKE(3, 4)
    send_frame(struct client_model *c, struct slice payload, const char *format, ...)
{
    char text[256];
    struct bytes body = {0};
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    (void)notation_encode(text, &body);
    bytes_put_slice(&body, payload);
    rig_frame(&c->rig, 0, c->channel, slice_of(body.data, body.size));
    bytes_fini(&body);
}

#define SEND(c, ...) send_frame(c, slice_from_text(""), __VA_ARGS__)

static const char *
flag(unsigned argument, unsigned bit)
{
    return argument >> bit & 1 ? "yes" : "no";
}

static void
attach(struct client_model *c, unsigned handle)
{
    static const char *const termini[HANDLE_COUNT] = {
        [SENDER] = "no _ _ _ TARGET('demo')",
        [RECEIVER] = "yes _ _ SOURCE('demo')",
        [COORDINATOR] = "no _ _ _ COORDINATOR()",
        [RELAY] = "no _ _ _ TARGET()",
    };
    SEND(c, "ATTACH('link' %u %s)", handle, termini[handle]);
}

static void
begin(struct client_model *c)
{
    SEND(c, "BEGIN(_ 0 100000 100000)");
    for (unsigned handle = 0; handle < HANDLE_COUNT; handle++)
        attach(c, handle);
    rig_run(&c->rig);
}

static void
send_disposition(struct client_model *c, unsigned argument, unsigned range)
{
    static const char *const outcomes[] = {"ACCEPTED()", "REJECTED(ERROR(#a# 'b'))",
                                           "MODIFIED(yes yes)", "_"};
    const char *outcome = outcomes[argument >> 3 & 3];
    unsigned first = range % 16, last = first + range / 16;
    if (argument >> 6 & 1)
        SEND(c, "DISPOSITION(yes %u %u %s %s)", first, last, flag(argument, 5), outcome);
    else
        SEND(c, "DISPOSITION(yes %u %u %s TRANSACTIONAL_STATE(<%u> %s))", first, last,
             flag(argument, 5), argument % IDS, outcome);
}

/* Performs an action that involves no frame. */
static void
act_on_server(struct rig *r, enum action action, unsigned argument)
{
    uint64_t batch;
    if (action == ACTION_RUN)
        rig_run(r);
    else if (action == ACTION_TURN)
        (void)rig_step(r);
    else if (action == ACTION_WAIT)
        rig_wait(r, 10000);
    else if (argument == 0)
        (void)!broker_delete_queue(r->world.b, slice_from_text("demo"), &batch);
}

static void
take_step(struct client_model *c, struct reader *in)
{
    enum action action = (enum action)(read_u8(in) % ACTION_COUNT);
    unsigned argument = read_u8(in);
    unsigned id = argument % IDS;
    switch (action) {
    case ACTION_DECLARE:
        SEND(c, "TRANSFER(%u 0) VALUE DECLARE()", COORDINATOR);
        break;
    case ACTION_DISCHARGE:
        c->may_be_committed[id] = c->may_be_committed[id] || !(argument >> 3 & 1);
        SEND(c, "TRANSFER(%u 0) VALUE DISCHARGE(<%u> %s)", COORDINATOR, id, flag(argument, 3));
        break;
    case ACTION_CONTROL_BYTES:
        for (id = 1; id < IDS; id++)
            c->may_be_committed[id] = true;
        send_frame(c, read_slice(in, argument / 4), "TRANSFER(%u 0 _ _ %s %s)", COORDINATOR,
                   flag(argument, 0), flag(argument, 1));
        break;
    case ACTION_SEND:
        SEND(c,
             "TRANSFER(%u 0 _ _ %s %s _ TRANSACTIONAL_STATE(<%u>) _ %s) PROPERTIES(_ _ "
             "'%s') VALUE<%u>",
             argument >> 3 & 1 ? RELAY : SENDER, flag(argument, 4), flag(argument, 5), id,
             flag(argument, 6), argument >> 7 ? "topics/missing" : "demo", id);
        break;
    case ACTION_PUBLISH:
        SEND(c, "TRANSFER(%u 0 _ _ %s) PROPERTIES(_ _ 'demo') VALUE<p>",
             argument & 1 ? RELAY : SENDER, flag(argument, 1));
        break;
    case ACTION_DISPOSITION:
        send_disposition(c, argument, read_u8(in));
        break;
    case ACTION_CREDIT:
        SEND(c, "FLOW(0 100000 0 0 %u 0 %u _ %s)", RECEIVER, argument / 8, flag(argument, 0));
        break;
    case ACTION_REATTACH:
        SEND(c, "DETACH(%u yes %s)", argument % HANDLE_COUNT, argument >> 7 ? "ERROR(#a#)" : "_");
        attach(c, argument % HANDLE_COUNT);
        break;
    case ACTION_RESTART_SESSION:
        SEND(c, "%s", argument & 1 ? "DETACH(77)" : "FLOW(0 100000 0 0)");
        SEND(c, "END()");
        begin(c);
        break;
    case ACTION_SWITCH_CHANNEL:
        c->channel = !c->channel;
        break;
    case ACTION_RUN:
    case ACTION_TURN:
    case ACTION_WAIT:
    case ACTION_DELETE:
    case ACTION_COUNT:
        act_on_server(&c->rig, action, argument);
    }
}

static void
check_end(struct client_model *c)
{
    const struct amqp *a = c->rig.sockets.stream.state;
    const struct queue *q = world_queue(&c->rig.world);
    for (struct tree_node *n = q == NULL ? NULL : tree_first(&q->messages); n != NULL;
         n = tree_next(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        unsigned id = m->body->data[m->fields.body_size - 1] - (unsigned)'0';
        require(id >= IDS || c->may_be_committed[id]);
    }
    if (c->rig.sockets.stream.ending != ENDING_NONE)
        return;
    require(a->transactions.count == 0 && a->links.count == 0);
    require(a->transaction_bytes == 0 && a->accounted_bytes == 0 && a->logins == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct client_model c;
    struct reader in = reader_of(slice_of(data, size));
    c = (struct client_model){0};
    rig_init(&c.rig, false);
    (void)sockets_feed(&c.rig.sockets, slice_of("AMQP\0\1\0\0", AMQP_FRAME_HEADER_BYTES));
    SEND(&c, "OPEN('client')");
    for (c.channel = 0; c.channel < 2; c.channel++)
        begin(&c);
    c.channel = 0;
    for (int steps = 0; steps < MAX_STEPS && reader_left(&in) > 0; steps++)
        take_step(&c, &in);
    for (c.channel = 0; c.channel < 2; c.channel++)
        SEND(&c, "END()");
    rig_run(&c.rig);
    check_end(&c);
    rig_fini(&c.rig);
    return 0;
}
