/* Implements the output as one buffer, one borrowed range and a ring of delivery marks.
 *
 * Buffers are recycled. A connection that has sent all its output leaves its buffer to
 * the thread's next writer. An idle connection therefore has no buffer, and an active
 * connection usually does not need to allocate one. */
#include "protocol/output.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

#define SPARE_MAX_BYTES (64u << 10) /* A larger buffer is not recycled. */
#define MARKS_FIRST     8
#define MARKS_STORED    64

void
output_fini(struct output *o)
{
    bytes_fini(&o->data);
    blob_put(o->borrowed.blob);
    mem_free(o->marks.items);
}

void
output_discard(struct output *o)
{
    o->base += o->data.size;
    o->at = 0;
    bytes_fini(&o->data);
}

struct bytes *
output_begin(struct output *o)
{
    if (o->data.data == NULL) {
        o->data = *o->spare;
        *o->spare = (struct bytes){0};
    }
    return &o->data;
}

static bool
grow_marks(struct output *o)
{
    uint32_t capacity = o->marks.capacity == 0 ? MARKS_FIRST : o->marks.capacity * 2;
    struct output_mark *items = mem_try_alloc(capacity * sizeof(*items));
    if (items == NULL)
        return false;
    for (uint32_t i = 0; i < o->marks.count; i++)
        items[i] = o->marks.items[(o->marks.first + i) & (o->marks.capacity - 1)];
    mem_free(o->marks.items);
    o->marks.items = items;
    o->marks.capacity = capacity;
    o->marks.first = 0;
    return true;
}

struct bytes *
output_begin_delivery(struct output *o)
{
    if (o->marks.count == o->marks.capacity && !grow_marks(o))
        return NULL;
    return output_begin(o);
}

void
output_end_delivery(struct output *o, struct login *login, uint32_t charge_bytes)
{
    o->marks.items[(o->marks.first + o->marks.count) & (o->marks.capacity - 1)] =
        (struct output_mark){output_end(o), login, charge_bytes, 1};
    o->marks.count++;
    o->is_delivery_fresh = true;
}

static struct output_mark *
last_mark(const struct output *o)
{
    return &o->marks.items[(o->marks.first + o->marks.count - 1) & (o->marks.capacity - 1)];
}

size_t
output_bytes_after_deliveries(const struct output *o)
{
    bool has_delivery = o->marks.count > 0 && !output_is_sent(o, last_mark(o)->end);
    return has_delivery ? (size_t)(output_end(o) - last_mark(o)->end) : o->data.size - o->at;
}

bool
output_may_extend_delivery(const struct output *o)
{
    return o->is_delivery_fresh && last_mark(o)->end == output_end(o);
}

void
output_extend_delivery(struct output *o, uint32_t charge_bytes)
{
    struct output_mark *m = last_mark(o);
    m->end = output_end(o);
    m->charge_bytes += charge_bytes;
    m->deliveries++;
}

void
output_end_record(struct output *o)
{
    o->record_end = output_end(o);
}

void
output_borrow(struct output *o, struct blob *blob, size_t at, size_t size, size_t tail)
{
    assert(o->borrowed.blob == NULL && tail > 0 && size > 0);
    o->borrowed.blob = blob_get(blob);
    o->borrowed.at = at;
    o->borrowed.end = at + size;
    o->borrowed.place = output_end(o) - tail;
}

struct slice
output_next(const struct output *o)
{
    uint64_t at = o->base + o->at;
    const uint8_t *data = o->data.data + o->at;
    size_t size = o->data.size - o->at;
    if (o->borrowed.blob != NULL && at == o->borrowed.place) {
        data = o->borrowed.blob->data + o->borrowed.at;
        size = o->borrowed.end - o->borrowed.at;
    } else if (o->borrowed.blob != NULL && o->borrowed.place - at < size) {
        size = (size_t)(o->borrowed.place - at);
    }
    if (o->record_end > at && o->record_end - at < size)
        size = (size_t)(o->record_end - at);
    return slice_of(data, size < OUTPUT_RECORD_BYTES ? size : OUTPUT_RECORD_BYTES);
}

void
output_consume(struct output *o, size_t size)
{
    o->is_delivery_fresh = false;
    if (o->borrowed.blob == NULL || o->base + o->at != o->borrowed.place) {
        o->at += size;
        return;
    }
    o->borrowed.at += size;
    if (o->borrowed.at < o->borrowed.end)
        return;
    blob_put(o->borrowed.blob);
    o->borrowed.blob = NULL;
    o->borrowed.at = o->borrowed.end = 0;
}

static void
count_mark(const struct output_mark *m)
{
    m->login->account.frames_sent += m->deliveries;
    m->login->account.bytes_sent += m->charge_bytes;
}

struct login *
output_count_next(struct output *o)
{
    struct login *login = NULL;
    while (login == NULL && o->marks.count > 0) {
        const struct output_mark *m = &o->marks.items[o->marks.first];
        if (!output_is_sent(o, m->end))
            return NULL;
        login = m->login;
        if (login != NULL)
            count_mark(m);
        o->marks.first = (o->marks.first + 1) & (o->marks.capacity - 1);
        o->marks.count--;
    }
    return login;
}

void
output_forget_login(struct output *o, struct login *login)
{
    for (uint32_t i = 0; i < o->marks.count; i++) {
        struct output_mark *m = &o->marks.items[(o->marks.first + i) & (o->marks.capacity - 1)];
        if (m->login != login)
            continue;
        count_mark(m);
        m->login = NULL;
    }
}

/* Releases the buffer after all output has been sent. It becomes the thread's spare
 * buffer if it is larger than the current spare and within the size limit. */
static void
recycle_buffer(struct output *o)
{
    o->base += o->data.size;
    o->at = 0;
    bytes_clear(&o->data);
    if (o->data.capacity <= SPARE_MAX_BYTES && o->spare->capacity < o->data.capacity) {
        struct bytes mine = o->data;
        o->data = *o->spare;
        *o->spare = mine;
    }
    bytes_fini(&o->data);
}

/* Moves the unsent bytes to the front when at least half of the buffer has been sent,
 * and shrinks a buffer that a large reply has enlarged. */
static void
move_down(struct output *o)
{
    if (o->at < OUTPUT_RECORD_BYTES || o->at < o->data.size / 2)
        return;
    memmove(o->data.data, o->data.data + o->at, o->data.size - o->at);
    o->data.size -= o->at;
    o->base += o->at;
    o->at = 0;
    size_t enough = o->data.size < SPARE_MAX_BYTES ? SPARE_MAX_BYTES : o->data.size;
    uint8_t *less = o->data.capacity > 2 * enough ? mem_try_realloc(o->data.data, enough) : NULL;
    if (less == NULL)
        return;
    o->data.data = less;
    o->data.capacity = enough;
}

void
output_compact(struct output *o)
{
    if (o->marks.count == 0 && o->marks.capacity > MARKS_STORED) {
        mem_free(o->marks.items);
        memset(&o->marks, 0, sizeof(o->marks));
    }
    if (output_unsent_bytes(o) == 0)
        recycle_buffer(o);
    else
        move_down(o);
}

size_t
output_memory_bytes(const struct output *o)
{
    return o->data.capacity + o->marks.capacity * sizeof(struct output_mark);
}
