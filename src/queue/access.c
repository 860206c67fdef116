/* Stores access keys in a tree ordered by id, and encodes and decodes them. */
#include "queue/access.h"

#include "base/limits.h"
#include "base/mem.h"
#include "queue/record_check.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

static int
compare_nodes(const struct tree_node *a, const struct tree_node *b)
{
    return slice_compare(CONTAINER_OF(a, struct stored_access, in_access)->fields.id,
                         CONTAINER_OF(b, struct stored_access, in_access)->fields.id);
}

static int
compare_key(const void *key, const struct tree_node *node)
{
    return slice_compare(
        *(const struct slice *)key,
        CONTAINER_OF(node, struct stored_access, in_access)->fields.id);
}

void
access_init(struct state *s)
{
    tree_init(&s->access, compare_nodes);
}

void
access_fini(struct state *s)
{
    struct tree_node *node;
    while ((node = tree_first(&s->access)) != NULL) {
        tree_remove(&s->access, node);
        mem_free_secret(CONTAINER_OF(node, struct stored_access, in_access));
    }
}

static struct stored_access *
find(const struct state *s, struct slice id)
{
    struct tree_node *node = tree_find(&s->access, &id, compare_key);
    return node == NULL ? NULL : CONTAINER_OF(node, struct stored_access, in_access);
}

const struct stored_access *
access_find(const struct state *s, struct slice id)
{
    return find(s, id);
}

static struct slice
copy_to(uint8_t **at, struct slice from)
{
    struct slice copy = slice_of(*at, from.size);
    if (from.size > 0)
        memcpy(*at, from.data, from.size);
    *at += from.size;
    return copy;
}

static struct stored_access *
access_new(const struct record_access *fields)
{
    size_t size = fields->id.size + fields->secrets[0].size + fields->secrets[1].size +
                  fields->rules.size;
    struct stored_access *access = mem_calloc(1, sizeof *access + size);
    uint8_t *at = access->bytes;
    access->fields.id = copy_to(&at, fields->id);
    access->fields.secrets[0] = copy_to(&at, fields->secrets[0]);
    access->fields.secrets[1] = copy_to(&at, fields->secrets[1]);
    access->fields.rules = copy_to(&at, fields->rules);
    access->fields.until_ms = fields->until_ms;
    return access;
}

void
access_replace(struct state *s, struct stored_access *old, struct stored_access *now)
{
    if (old != NULL)
        tree_remove(&s->access, &old->in_access);
    if (now != NULL)
        tree_insert(&s->access, &now->in_access);
    s->access_version++;
}

static void
change(struct state *s, struct stored_access *old, struct stored_access *now)
{
    struct undo_record *undo = undo_log_add(s, UNDO_ACCESS);
    access_replace(s, old, now);
    if (undo == NULL) {
        mem_free_secret(old);
        return;
    }
    undo->access.old = old;
    undo->access.now = now;
}

void
access_set(struct state *s, const struct record_access *fields)
{
    struct stored_access *old = find(s, fields->id);
    assert((old != NULL || s->access.count < LIMIT_ACCESS_KEYS) &&
           "a snapshot cannot hold more access keys");
    change(s, old, access_new(fields));
}

void
access_delete(struct state *s, struct slice id)
{
    struct stored_access *old = find(s, id);
    assert(old != NULL && "the record deletes an unknown access key");
    change(s, old, NULL);
}

void
access_id_encode(struct bytes *out, struct slice id)
{
    bytes_put_u8(out, (uint8_t)id.size);
    bytes_put_slice(out, id);
}

void
access_id_decode(struct reader *r, struct slice *ret_id)
{
    uint8_t size = read_u8(r);
    *ret_id = read_slice(r, size);
}

void
access_encode(struct bytes *out, const struct record_access *fields)
{
    assert(record_access_is_valid(fields));
    access_id_encode(out, fields->id);
    for (int i = 0; i < 2; i++) {
        bytes_put_u8(out, (uint8_t)fields->secrets[i].size);
        bytes_put_slice(out, fields->secrets[i]);
    }
    bytes_put_u64(out, fields->until_ms);
    bytes_put_u16(out, (uint16_t)fields->rules.size);
    bytes_put_slice(out, fields->rules);
}

void
access_decode(struct reader *r, struct record_access *ret_fields)
{
    access_id_decode(r, &ret_fields->id);
    for (int i = 0; i < 2; i++) {
        uint8_t size = read_u8(r);
        ret_fields->secrets[i] = read_slice(r, size);
    }
    ret_fields->until_ms = read_u64(r);
    uint16_t size = read_u16(r);
    ret_fields->rules = read_slice(r, size);
    if (!record_access_is_valid(ret_fields))
        r->bad = true;
}
