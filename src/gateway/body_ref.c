/* Loans: an entry is known by its blob, for the log sends it before it tells its index. */
#include "gateway/body_ref.h"

#include "base/mem.h"
#include "broker/gateways.h"

#include <string.h>

struct lent_entry {
    struct list_node in_entries;
    struct blob *blob; /* a reference */
    size_t count;
    struct loan loans[]; /* by offset; origin 0: it was used */
};

/* A frame that gets its holes. */
struct cutting {
    struct loans *l;
    uint16_t origin;
    uint64_t count;
    uint64_t between_bytes; /* since the last hole */
};

void
loans_init(struct loans *l)
{
    *l = (struct loans){.holes.size = 0};
    list_init(&l->entries);
}

void
loans_fini(struct loans *l)
{
    loans_end(l, NULL);
    bytes_fini(&l->holes);
    bytes_fini(&l->pieces);
    bytes_fini(&l->head);
}

void
loans_add(struct loans *l, const struct batch *batch)
{
    if (batch->loans.size == 0)
        return;
    struct lent_entry *e = mem_alloc(sizeof *e + batch->loans.size);
    *e = (struct lent_entry){.blob = blob_get(batch->entry),
                             .count = batch->loans.size / sizeof *e->loans};
    memcpy(e->loans, batch->loans.data, batch->loans.size);
    list_push_back(&l->entries, &e->in_entries);
}

void
loans_end(struct loans *l, const struct blob *entry)
{
    LIST_FOREACH_SAFE (node, &l->entries) {
        struct lent_entry *e = CONTAINER_OF(node, struct lent_entry, in_entries);
        if (entry != NULL && e->blob != entry)
            return;
        list_remove(node);
        blob_put(e->blob);
        mem_free(e);
    }
}

/* --- Sending --- */

/* From the newest on: that is the one that is sent, unless the peer lags. */
static struct lent_entry *
find_entry(struct loans *l, const struct rlog_entry *entry)
{
    for (struct list_node *n = l->entries.head.prev; n != &l->entries.head;
         n = n->prev) {
        struct lent_entry *e = CONTAINER_OF(n, struct lent_entry, in_entries);
        if (e->blob == entry->blob && entry->offset == 0)
            return e;
    }
    return NULL;
}

static void
add_piece(struct cutting *c, const struct rlog_entry *entry, uint32_t from, uint32_t to)
{
    const struct rlog_entry piece = {
        .blob = entry->blob, .offset = entry->offset + from, .size = to - from};
    bytes_put(&c->l->pieces, &piece, sizeof piece);
    c->between_bytes += piece.size;
}

static void
cut_entry(struct cutting *c, const struct rlog_entry *entry)
{
    struct lent_entry *e = find_entry(c->l, entry);
    uint32_t at = 0;
    for (size_t i = 0; e != NULL && i < e->count; i++) {
        struct loan *loan = &e->loans[i];
        if (loan->origin != c->origin)
            continue;
        add_piece(c, entry, at, loan->offset);
        const uint64_t fields[] = {c->between_bytes, loan->size_bytes, loan->conn,
                                   loan->number, loan->part};
        for (size_t k = 0; k < sizeof fields / sizeof *fields; k++)
            bytes_put_varint(&c->l->holes, fields[k]);
        at = loan->offset + loan->size_bytes;
        c->between_bytes = 0;
        c->count++;
        loan->origin = 0;
    }
    add_piece(c, entry, at, entry->size);
}

void
loans_send(struct loans *l,
           const struct hub *h,
           const struct gateway_sender *sender,
           uint64_t peer,
           const struct rlog_frame *frame)
{
    struct cutting c = {.l = l, .between_bytes = frame->head.size};
    uint64_t size_bytes = frame->head.size;
    uint64_t gateway = 0;
    bytes_clear(&l->holes);
    bytes_clear(&l->pieces);
    if (!list_is_empty(&l->entries) && hub_origin(h, peer, &c.origin, &gateway)) {
        for (uint32_t i = 0; i < frame->count; i++) {
            cut_entry(&c, &frame->entries[i]);
            size_bytes += frame->entries[i].size;
        }
    }
    if (c.count == 0) {
        sender->send_cb(sender->ctx, peer, frame);
        return;
    }
    bytes_clear(&l->head);
    bytes_put_varint(&l->head, gateway);
    bytes_put_varint(&l->head, frame->kind);
    bytes_put_varint(&l->head, size_bytes);
    bytes_put_varint(&l->head, c.count);
    bytes_put(&l->head, l->holes.data, l->holes.size);
    bytes_put_slice(&l->head, frame->head);
    const struct rlog_frame cut = {
        .kind = GATEWAY_LOAN_FRAME,
        .head = {l->head.data, l->head.size},
        .entries = (const struct rlog_entry *)(void *)l->pieces.data,
        .count = (uint32_t)(l->pieces.size / sizeof(struct rlog_entry)),
    };
    sender->send_cb(sender->ctx, peer, &cut);
}

/* --- Receiving --- */

#define HOLE_FIELDS 5

static enum status
fill(struct gateway *g, struct reader holes, uint64_t count, struct blob *frame)
{
    struct reader rest = holes;
    size_t at = 0;
    for (uint64_t i = 0; i < count * HOLE_FIELDS && !rest.bad; i++)
        (void)read_varint(&rest);
    for (uint64_t i = 0; i < count && !rest.bad; i++) {
        struct slice between = read_slice(&rest, read_varint(&holes));
        uint64_t size_bytes = read_varint(&holes);
        uint64_t conn = read_varint(&holes);
        uint32_t number = (uint32_t)read_varint(&holes);
        struct slice body = gateway_body(g, conn, number, (uint8_t)read_varint(&holes));
        if (size_bytes > body.size)
            return ST_NOTFOUND;
        if (between.size == 0 || size_bytes == 0 ||
            between.size + size_bytes > frame->size - at)
            return ST_INVALID;
        memcpy(mempcpy(frame->data + at, between.data, between.size), body.data,
               size_bytes);
        at += between.size + size_bytes;
    }
    read_copy(&rest, frame->data + at, frame->size - at);
    return reader_done(&rest) ? ST_OK : ST_INVALID;
}

enum status
loans_fill(struct gateway *g,
           struct slice frame,
           uint8_t *ret_kind,
           struct blob **ret_frame)
{
    struct reader r = reader_of(frame);
    uint64_t gateway = read_varint(&r);
    uint64_t kind = read_varint(&r);
    uint64_t size_bytes = read_varint(&r);
    uint64_t count = read_varint(&r);
    if (r.bad || kind > UINT8_MAX || size_bytes > LIMIT_FRAME_BYTES ||
        count > frame.size)
        return ST_INVALID;
    if (gateway != gateway_id(g))
        return ST_NOTFOUND;
    struct blob *whole = blob_new(size_bytes);
    enum status st = fill(g, r, count, whole);
    if (st != ST_OK) {
        blob_put(whole);
        return st;
    }
    *ret_kind = (uint8_t)kind;
    *ret_frame = whole;
    return ST_OK;
}
