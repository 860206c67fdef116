/* Replaces message bodies in Raft frames with references, and restores them on the
 * follower. A log entry is identified by the address of its blob, because Raft sends
 * the entry to the peers before it reports the entry's log index. */
#include "gateway/body_ref.h"

#include "base/mem.h"
#include "broker/gateways.h"

#include <string.h>

struct body_ref_entry {
    struct list_node in_entries;
    struct blob *blob; /* An owned reference. */
    size_t count;
    /* The references to the entry's message bodies, sorted by offset. The `origin` of a
     * reference is set to 0 once it has been sent, so that it is not used again. */
    struct body_ref body_refs[];
};

/* The state of removing bodies from one frame. */
struct cutting {
    struct body_refs *l;
    uint16_t origin;
    uint64_t count;
    uint64_t between_bytes; /* The bytes since the last hole. */
};

void
body_refs_init(struct body_refs *l)
{
    *l = (struct body_refs){.holes.size = 0};
    list_init(&l->entries);
}

void
body_refs_fini(struct body_refs *l)
{
    body_refs_end(l, NULL);
    bytes_fini(&l->holes);
    bytes_fini(&l->chunks);
    bytes_fini(&l->header);
}

void
body_refs_add(struct body_refs *l, const struct batch *batch)
{
    if (batch->body_refs.size == 0)
        return;
    struct body_ref_entry *e = mem_alloc(sizeof *e + batch->body_refs.size);
    *e = (struct body_ref_entry){.blob = blob_get(batch->entry),
                                 .count = batch->body_refs.size / sizeof *e->body_refs};
    memcpy(e->body_refs, batch->body_refs.data, batch->body_refs.size);
    list_push_back(&l->entries, &e->in_entries);
}

void
body_refs_end(struct body_refs *l, const struct blob *entry)
{
    LIST_FOREACH_SAFE (node, &l->entries) {
        struct body_ref_entry *e = CONTAINER_OF(node, struct body_ref_entry, in_entries);
        if (entry != NULL && e->blob != entry)
            return;
        list_remove(node);
        blob_put(e->blob);
        mem_free(e);
    }
}

/* --- Sending --- */

/* Searches from the newest entry, which is the entry being sent unless the peer
 * lags. */
static struct body_ref_entry *
find_entry(struct body_refs *l, const struct rlog_entry *entry)
{
    for (struct list_node *n = l->entries.head.prev; n != &l->entries.head; n = n->prev) {
        struct body_ref_entry *e = CONTAINER_OF(n, struct body_ref_entry, in_entries);
        if (e->blob == entry->blob && entry->offset == 0)
            return e;
    }
    return NULL;
}

static void
add_chunk(struct cutting *c, const struct rlog_entry *entry, uint32_t from, uint32_t to)
{
    const struct rlog_entry chunk = {
        .blob = entry->blob, .offset = entry->offset + from, .size = to - from};
    bytes_put(&c->l->chunks, &chunk, sizeof chunk);
    c->between_bytes += chunk.size;
}

static void
cut_entry(struct cutting *c, const struct rlog_entry *entry)
{
    struct body_ref_entry *e = find_entry(c->l, entry);
    uint32_t at = 0;
    for (size_t i = 0; e != NULL && i < e->count; i++) {
        struct body_ref *body_ref = &e->body_refs[i];
        if (body_ref->origin != c->origin)
            continue;
        add_chunk(c, entry, at, body_ref->offset);
        const uint64_t fields[] = {c->between_bytes, body_ref->size_bytes, body_ref->conn,
                                   body_ref->number, body_ref->message_index};
        for (size_t k = 0; k < sizeof fields / sizeof *fields; k++)
            bytes_put_varint(&c->l->holes, fields[k]);
        at = body_ref->offset + body_ref->size_bytes;
        c->between_bytes = 0;
        c->count++;
        body_ref->origin = 0;
    }
    add_chunk(c, entry, at, entry->size);
}

void
body_refs_send(struct body_refs *l,
               const struct gateway_leader *h,
               const struct gateway_sender *sender,
               uint64_t peer,
               const struct rlog_frame *frame)
{
    struct cutting c = {.l = l, .between_bytes = frame->header.size};
    uint64_t size_bytes = frame->header.size;
    uint64_t gateway = 0;
    bytes_clear(&l->holes);
    bytes_clear(&l->chunks);
    if (!list_is_empty(&l->entries) && gateway_leader_origin(h, peer, &c.origin, &gateway)) {
        for (uint32_t i = 0; i < frame->count; i++) {
            cut_entry(&c, &frame->entries[i]);
            size_bytes += frame->entries[i].size;
        }
    }
    if (c.count == 0) {
        sender->send_cb(sender->ctx, peer, frame);
        return;
    }
    bytes_clear(&l->header);
    bytes_put_varint(&l->header, gateway);
    bytes_put_varint(&l->header, frame->kind);
    bytes_put_varint(&l->header, size_bytes);
    bytes_put_varint(&l->header, c.count);
    bytes_put(&l->header, l->holes.data, l->holes.size);
    bytes_put_slice(&l->header, frame->header);
    const struct rlog_frame cut = {
        .kind = GATEWAY_BODY_REF_FRAME,
        .header = {l->header.data, l->header.size},
        .entries = (const struct rlog_entry *)(void *)l->chunks.data,
        .count = (uint32_t)(l->chunks.size / sizeof(struct rlog_entry)),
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
        struct slice body = gateway_body(g, conn, number, (uint16_t)read_varint(&holes));
        if (size_bytes > body.size)
            return ST_NOTFOUND;
        if (between.size == 0 || size_bytes == 0 || between.size + size_bytes > frame->size - at)
            return ST_INVALID;
        memcpy(mempcpy(frame->data + at, between.data, between.size), body.data, size_bytes);
        at += between.size + size_bytes;
    }
    read_copy(&rest, frame->data + at, frame->size - at);
    return reader_done(&rest) ? ST_OK : ST_INVALID;
}

enum status
body_refs_fill(struct gateway *g, struct slice frame, uint8_t *ret_kind, struct blob **ret_frame)
{
    struct reader r = reader_of(frame);
    uint64_t gateway = read_varint(&r);
    uint64_t kind = read_varint(&r);
    uint64_t size_bytes = read_varint(&r);
    uint64_t count = read_varint(&r);
    if (r.bad || kind > UINT8_MAX || size_bytes > LIMIT_FRAME_BYTES || count > frame.size)
        return ST_INVALID;
    if (gateway != gateway_id(g))
        return ST_NOTFOUND;
    struct blob *complete = blob_new(size_bytes);
    enum status st = fill(g, r, count, complete);
    if (st != ST_OK) {
        blob_put(complete);
        return st;
    }
    *ret_kind = (uint8_t)kind;
    *ret_frame = complete;
    return ST_OK;
}
