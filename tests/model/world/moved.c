/* Plays `holdfastctl migrate from`: writes the messages of a publish line with `migrate write`, and
 * repeats such a request as the tool does if its reply is lost. */
#include "base/text/text.h"
#include "encoding/amqp091_block.h"
#include "encoding/moved_message.h"
#include "encoding/sqs_block.h"
#include "tests/model/world/internal.h"

#include <stdio.h>

/* The shortest dedup-window-secs, for which a queue remembers the tool. */
#define REMEMBERED_MS 1000

/* The last request, if all its messages were stored. */
static struct {
    struct bytes text;
    uint64_t queue;
    char name[NAME_BYTES];
    uint64_t at_ms;
    unsigned count;
} last;

static void
put_sized(struct bytes *out, const char *text)
{
    bytes_put_u32be(out, (uint32_t)strlen(text));
    bytes_put_text(out, text);
}

static void
put_message(struct bytes *out, const char *queue, const struct script_message *m)
{
    static char body[BODY_MAX];
    struct bytes headers = {}, encoded = {};
    struct moved_message moved = {.body = slice_of(body, m->size)};
    script_write_body(m, body);
    if (m->by == BY_AMQP091) {
        if (m->color[0] != '\0')
            amqp091_put_string(&headers, "color", slice_from_text(m->color));
        amqp091_properties_put(&encoded,
                               &(struct amqp091_properties){
                                   .values[AMQP091_PROPERTY_DELIVERY_MODE] = slice_of("\2", 1)},
                               slice_of(headers.data, headers.size));
        moved.kind = MOVED_AMQP;
        moved.routing_key = slice_from_text(queue);
        moved.properties = slice_of(encoded.data, encoded.size);
    } else {
        if ((moved.attribute_count = m->color[0] != '\0') > 0) {
            put_sized(&encoded, "color");
            put_sized(&encoded, "String");
            bytes_put_u8(&encoded, SQS_BLOCK_TEXT);
            put_sized(&encoded, m->color);
        }
        moved.kind = MOVED_SQS;
        moved.group = slice_of(&m->key, m->key != 0);
        moved.attributes = slice_of(encoded.data, encoded.size);
    }
    bytes_put_u64(out, m->serial);
    bytes_put_block(out, slice_from_text(queue));
    moved_message_put(out, &moved);
    bytes_fini(&headers);
    bytes_fini(&encoded);
}

static unsigned
send_last(struct result *ret_result)
{
    const struct json_object *reply = node_command(
        NULL, (const char *const[]){"migrate", "write", (const char *)last.text.data, NULL},
        ret_result);
    return ret_result->status == RESULT_DONE ? (unsigned)reply_number(reply, "stored") : 0;
}

unsigned
world_write_moved(const struct line *l, struct result *ret_result)
{
    const unsigned first = (unsigned)line_number(l, "first", 0);
    const unsigned count = (unsigned)line_number(l, "count", 1);
    const struct queue *q = state_queue_by_name(world->leader, slice_from_text(l->words[1]));
    struct bytes data = {};
    struct uuid mover = {};
    put_u32(mover.b + 2, first); /* Each line is another invocation. */
    bytes_put_block(&data, slice_from_text(""));
    bytes_put(&data, mover.b, UUID_SIZE);
    for (unsigned serial = first; serial < first + count; serial++)
        put_message(&data, l->words[1], script_message(serial));
    bytes_clear(&last.text);
    base64_put(&last.text, slice_of(data.data, data.size));
    bytes_put_u8(&last.text, 0);
    bytes_fini(&data);
    last.queue = q != NULL ? q->number : 0;
    (void)snprintf(last.name, sizeof last.name, "%s", l->words[1]);
    last.at_ms = world_now_ms();
    const unsigned stored = send_last(ret_result);
    last.count = stored == count ? count : 0;
    return stored;
}

void
moved_repeat(struct result *ret_result)
{
    const struct queue *q = state_queue(world->leader, last.queue);
    if (last.count == 0 || q == NULL || strcmp(q->name, last.name) != 0 ||
        world_now_ms() >= last.at_ms + REMEMBERED_MS * q->settings[SETTING_DEDUP_WINDOW_SECS] / 2)
        return;
    if (send_last(ret_result) != last.count)
        fail_run("Honest", "a repeated write of moved messages is not confirmed");
}
