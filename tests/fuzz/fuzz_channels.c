/* Fuzzes the channels of AMQP 0-9-1 with one open connection to a real broker.
 *
 * Each step has four bytes: its type, the channel and names, flags, and a number. Most steps send a
 * well-formed method, so that random input reaches deep states. The client must receive only valid
 * frames, and the connection must not wait forever. rig_fini() checks that nothing is leaked. */
#include "tests/fuzz/fuzz.h"
#include "tests/unit/protocol/amqp091/rig.h"

/* The steps from STEP_METHODS on send one of METHODS. */
enum step {
    STEP_PUBLISH,
    STEP_RUN,
    STEP_TURN,
    STEP_WAIT,
    STEP_DEAF,
    STEP_MEMORY,
    STEP_REOPEN,
    STEP_HOSTILE,
    STEP_METHODS
};

static const enum amqp091_method_id METHODS[] = {
    AMQP091_QUEUE_DECLARE, AMQP091_QUEUE_BIND,      AMQP091_QUEUE_UNBIND,
    AMQP091_QUEUE_PURGE,   AMQP091_QUEUE_DELETE,    AMQP091_EXCHANGE_DECLARE,
    AMQP091_EXCHANGE_BIND, AMQP091_EXCHANGE_DELETE, AMQP091_BASIC_QOS,
    AMQP091_BASIC_CONSUME, AMQP091_BASIC_CANCEL,    AMQP091_BASIC_GET,
    AMQP091_BASIC_ACK,     AMQP091_BASIC_NACK,      AMQP091_BASIC_REJECT,
    AMQP091_BASIC_RECOVER, AMQP091_CONFIRM_SELECT,  AMQP091_TX_SELECT,
    AMQP091_TX_COMMIT,     AMQP091_TX_ROLLBACK,
};
static const char *const QUEUES[] = {"demo", "q", "", "amq.rabbitmq.reply-to"};
static const char *const EXCHANGES[] = {"", "q", "amq.fanout", "x"};
static const char *const TAGS[] = {"", "a", "b", "c"};

static void
send_method(struct rig *r, uint16_t channel, enum amqp091_method_id id, const uint8_t *step)
{
    struct amqp091_method m = {
        .id = id,
        .queue =
            slice_from_text(id == AMQP091_EXCHANGE_DECLARE ? "fanout" : QUEUES[step[1] >> 1 & 3]),
        .exchange = slice_from_text(EXCHANGES[step[1] >> 3 & 3]),
        .consumer_tag = slice_from_text(TAGS[step[1] >> 5 & 3]),
        .delivery_tag = step[3] % 8,
        .prefetch_count = step[3] % 4,
        .no_wait = step[2] & 1,
        .requeue = !(step[2] & 2),
        .exclusive = step[2] & 4,
    };
    m.auto_delete = m.no_ack = m.multiple = m.global = m.if_empty = step[2] & 8;
    m.passive = m.if_unused = step[2] & 16;
    rig091_send(r, channel, &m);
}

/* Does something that is likely to end the connection. */
static void
attack(struct rig *r, uint16_t channel, const uint8_t *step, struct reader *in)
{
    if (step[2] % 8 < 2)
        send_method(r, step[2] % 8 == 0 ? 0 : channel, 1 + step[3] % (AMQP091_METHOD_COUNT - 1),
                    step);
    else if (step[2] % 8 < 5)
        amqp091_put_frame(&r->sockets.rest, step[2] % 8 - 1, channel, read_slice(in, step[3]));
    else if (step[2] % 8 == 5)
        bytes_put_slice(&r->sockets.rest, read_slice(in, step[3]));
    else
        rig_set_key(r, "new", "secret", step[3] & 1 ? "*:publish" : "*:consume");
}

static void
take_step(struct rig *r, const uint8_t *step, struct reader *in)
{
    unsigned type = (unsigned)(step[0] % (STEP_METHODS + sizeof METHODS / sizeof METHODS[0]));
    uint16_t channel = 1 + (step[1] & 1);
    switch (type) {
    case STEP_PUBLISH:
        for (int i = 0; i <= step[3] % 4; i++)
            rig091_publish(r, channel, EXCHANGES[step[1] >> 3 & 3], QUEUES[step[1] >> 1 & 3], "m");
        break;
    case STEP_RUN:
        rig_run(r);
        break;
    case STEP_TURN:
        world_commit(&r->world);
        (void)rig_step(r);
        break;
    case STEP_WAIT:
        rig_wait(r, 21000);
        break;
    case STEP_DEAF:
        r->is_stalled = !r->is_stalled;
        break;
    case STEP_MEMORY:
        broker_set_memory(r->world.b, !(step[2] & 1));
        break;
    case STEP_REOPEN:
        SEND(r, channel, CHANNEL_CLOSE);
        SEND(r, channel, CHANNEL_OPEN);
        break;
    case STEP_HOSTILE:
        attack(r, channel, step, in);
        break;
    default:
        send_method(r, channel, METHODS[type - STEP_METHODS], step);
    }
    if (step[1] & 128)
        (void)sockets_feed(&r->sockets, slice_of(NULL, 0));
}

static bool
is_waiting(const struct stream *s)
{
    return s->ending == ENDING_NONE && (s->is_busy || s->pending_bytes > 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct rig rig;
    const struct stream *s = &rig.sockets.stream;
    struct reader in = reader_of(slice_of(data, size));
    rig091_init(&rig, true);
    rig091_open(&rig, 60);
    for (int steps = 0; steps < 200 && !in.bad && reader_left(&in) >= 4; steps++)
        take_step(&rig, read_slice(&in, 4).data, &in);
    rig.is_stalled = false;
    broker_set_memory(rig.world.b, true);
    rig_run(&rig);
    for (int i = 0; i < 200 && is_waiting(s); i++) {
        rig_wait(&rig, 1000);
        rig_run(&rig);
    }
    (void)rig091_output(&rig);
    require(!is_waiting(s));
    rig_fini(&rig);
    return 0;
}
