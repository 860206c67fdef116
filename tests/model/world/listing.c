/* Lists the messages of a queue. A paged-out message is listed as it was at its page-out, so that
 * the leader's messages can be listed before their bytes are in a file. */
#include "base/container/map.h"
#include "encoding/amqp091_block.h"
#include "queue/backlog/backlog.h"
#include "queue/message/message_source.h"
#include "queue/topic/envelope.h"
#include "tests/model/world/internal.h"
#include "tests/model/world/observer.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

uint64_t
world_hash_id(const void *id)
{
    return map_hash(id, UUID_SIZE) | UINT64_C(1) << 63;
}

/* Omits the bytes that the server changes if two copies with one id meet in a queue. */
static uint64_t
first_id_of(struct uuid id)
{
    memset(id.b + SUBSCRIPTION_MASK_AT, 0, sizeof(uint32_t));
    return world_hash_id(id.b);
}

uint64_t
forwarding_number_of(const struct uuid *id)
{
    return map_hash(id->b, SUBSCRIPTION_MASK_AT) | 1;
}

unsigned
serial_of_stored(struct slice body)
{
    const uint8_t *end = slice_end(body);
    const uint8_t *at = body.data;
    if (body.size > 0 && *at == '{')
        at = memmem(at, body.size, "\"Message\"", strlen("\"Message\""));
    for (; at != NULL && at < end; at++) {
        unsigned serial = 0;
        for (const uint8_t *p = at; p < end && isdigit(*p) && serial < SERIAL_MAX; p++)
            serial = 10 * serial + (unsigned)(*p - '0');
        const struct script_message *m = script_message(serial);
        if (m != NULL && m->size <= (size_t)(end - at) && script_serial_of(at, m->size) == serial)
            return serial;
    }
    return 0;
}

struct listed
listed_of(const struct message *m)
{
    bool is_forwarded = m->fields.attributes_kind == ATTRIBUTES_AMQP091 &&
                        amqp091_block_read(message_source_of_stored(m).attributes).is_forwarded;
    return (struct listed){
        .uuid = m->id,
        .order = m->order,
        .id = first_id_of(m->id),
        .serial = serial_of_stored(message_body(m)),
        .state = m->state == MESSAGE_WAITING ? LISTED_WAITING
                 : m->state == MESSAGE_DEAD  ? LISTED_DEAD
                                             : LISTED_IN_FLIGHT,
        .ready_ms = m->state == MESSAGE_WAITING ? m->ready_ms : 0,
        .forwarding = is_forwarded ? forwarding_number_of(&m->id) : 0,
        .clocks = message_clocks(m),
        .account = m->fields.account,
        .body_bytes = m->fields.body_size,
        .level = m->fields.priority,
        .is_volatile = m->fields.durability == 0,
        .needs_sync = m->fields.durability == 2,
    };
}

void
list_segment(const struct backlog_segment *g, struct bytes *out)
{
    const struct bytes *all = &files_get(STORE_BACKLOG, backlog_file_queue(g), g->id)->listed;
    for (uint32_t i = 0; i < LENGTH(struct listed, all); i++)
        if (backlog_has_message(g, i))
            APPEND(out, &ITEMS(struct listed, all)[i]);
}

void
list_queue(const struct queue *q, struct bytes *out)
{
    const struct tree *trees[] = {&q->messages, &q->dead};
    for (size_t i = 0; i < COUNT_OF(trees); i++) {
        for (struct tree_node *n = tree_first(trees[i]); n != NULL; n = tree_next(n)) {
            const struct listed m = listed_of(CONTAINER_OF(n, struct message, in_ids));
            APPEND(out, &m);
        }
    }
    for (struct backlog_segment *g = backlog_after(q, 0); g != NULL; g = backlog_after(q, g->id))
        list_segment(g, out);
}

/* The clocks break ties, because qsort() need not be stable. */
static int
compare_serials(const void *x, const void *y)
{
    const struct listed *a = x, *b = y;
    if (a->serial != b->serial)
        return compare_u64(a->serial, b->serial);
    if (a->state != b->state)
        return compare_u64(a->state, b->state);
    if (a->ready_ms != b->ready_ms)
        return compare_u64(a->ready_ms, b->ready_ms);
    return a->clocks.retained_ms != b->clocks.retained_ms
               ? compare_u64(a->clocks.retained_ms, b->clocks.retained_ms)
               : compare_u64(a->clocks.ttl_end_ms, b->clocks.ttl_end_ms);
}

void
observer_list(observer_list_cb *cb, void *ctx)
{
    struct bytes all = {0};
    for (const struct queue *q = state_queue_from(world->leader, slice_from_text(""), false);
         q != NULL; q = state_queue_next(q)) {
        bytes_clear(&all);
        list_queue(q, &all);
        if (all.size > 0)
            qsort(all.data, LENGTH(struct listed, &all), sizeof(struct listed), compare_serials);
        EACH (struct listed, m, &all)
            cb(ctx, q->name, m->serial, (int)m->state, m->ready_ms,
               queue_deadline_ms(q, m->state == LISTED_DEAD, m->clocks));
    }
    bytes_fini(&all);
}

bool
observer_uses_keys(const char *queue)
{
    const struct queue *q = state_queue_by_name(world->leader, slice_from_text(queue));
    return q != NULL && q->settings[SETTING_KEY_MODE] != KEY_MODE_NONE;
}
