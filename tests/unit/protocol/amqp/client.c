/* Implements the AMQP test client. A received protocol header is printed as AMQP
 * followed by its id, and an empty frame is printed as EMPTY. */
#include "tests/unit/protocol/amqp/client.h"

#include "broker/lifecycle/topics.h"
#include "tests/unit/protocol/amqp/notation.h"

#include <fnmatch.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

struct rig rig;
static struct bytes text;

void
send_frames_on(uint16_t channel, const char *frames)
{
    for (const char *at = frames; *at != '\0';) {
        struct bytes body = {0};
        bool is_sasl = strncmp(at, "SASL", 4) == 0;
        at = notation_encode(at, &body);
        rig_frame(&rig, is_sasl, channel, slice_of(body.data, body.size));
        bytes_fini(&body);
    }
}

void
send_frames(const char *format, ...)
{
    char line[2048];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    send_frames_on(0, line);
}

void
send_header(uint8_t id)
{
    const uint8_t header[] = {'A', 'M', 'Q', 'P', id, 1, 0, 0};
    sockets_feed(&rig.sockets, slice_of(header, sizeof header));
}

const char *
received_so_far(void)
{
    while (rig_step(&rig))
        ;
    bytes_clear(&text);
    for (size_t at = 0, size; at < rig.received.size; at += size) {
        const uint8_t *frame = rig.received.data + at;
        size = frame[0] == 'A' ? 8 : __builtin_bswap32(get_u32(frame));
        bytes_put_text(&text, at > 0 ? "; " : "");
        if (frame[0] == 'A')
            bytes_printf(&text, "AMQP%d", frame[4]);
        else if (size == 8)
            bytes_put_text(&text, "EMPTY");
        notation_print(slice_of(frame + 8, size - 8), &text);
    }
    bytes_clear(&rig.received);
    bytes_put_u8(&text, 0);
    return (const char *)text.data;
}

const char *
receive_frames(void)
{
    rig_run(&rig);
    return received_so_far();
}

static size_t
count_semicolons(const char *frames)
{
    size_t count = 0;
    for (; *frames != '\0'; frames++)
        count += *frames == ';';
    return count;
}

bool
frames_match(const char *pattern, const char *frames)
{
    return count_semicolons(pattern) == count_semicolons(frames) &&
           fnmatch(pattern, frames, 0) == 0;
}

void
client_setup(void)
{
    rig_init(&rig, false);
    send_header(0);
    send_frames("OPEN('client'); BEGIN(_ 0 100000 100000)");
    EXPECT("AMQP0; OPEN(*{#product# 'Holdfast' #version# '?*'}); BEGIN(0 0 *)");
}

void
client_teardown(void)
{
    rig_fini(&rig);
    bytes_fini(&text);
}

struct queue *
demo(void)
{
    return world_queue(&rig.world);
}

void
create_news_and_cms(void)
{
    struct subscription_spec spec = {.topic = slice_from_text("news")};
    world_spec(&spec.queue, "news");
    ck_assert_uint_eq(broker_create_topic(rig.world.b, &spec.queue), 0);
    world_spec(&spec.queue, "cms");
    ck_assert_uint_eq(broker_create_subscription(rig.world.b, &spec), 0);
}
