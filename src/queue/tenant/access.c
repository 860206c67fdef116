/* Stores access keys in a tree ordered by id, and encodes and decodes them. */
#include "queue/tenant/access.h"

#include "base/fingerprint.h"
#include "base/key_hash.h"
#include "base/limits.h"
#include "base/mem.h"
#include "queue/record/record_check.h"
#include "queue/record/record_codec.h"
#include "queue/tenant/tenant.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

/* The format version with password hashes as secrets, and with '.' and '@' in an id. */
#define FOREIGN_KEYS_SINCE      3
/* The format version from which a revoked secret applies to every key. */
#define SHARED_REVOCATION_SINCE 3

static int
compare_nodes(const struct tree_node *a, const struct tree_node *b)
{
    return slice_compare(CONTAINER_OF(a, struct stored_access, in_access)->fields.id,
                         CONTAINER_OF(b, struct stored_access, in_access)->fields.id);
}

static int
compare_key(const void *key, const struct tree_node *node)
{
    return slice_compare(*(const struct slice *)key,
                         CONTAINER_OF(node, struct stored_access, in_access)->fields.id);
}

void
access_init(struct state *s)
{
    tree_init(&s->access, compare_nodes);
    map_init(&s->access_by_number);
    s->next_key = KEY_FIRST;
    s->revoked.is_secret = true;
}

void
access_free(struct state *s, struct stored_access *access)
{
    if (access != NULL)
        tenant_put(s, access->tenant);
    mem_free_secret(access);
}

void
access_fini(struct state *s)
{
    struct tree_node *node;
    while ((node = tree_first(&s->access)) != NULL) {
        tree_remove(&s->access, node);
        access_free(s, CONTAINER_OF(node, struct stored_access, in_access));
    }
    map_fini(&s->access_by_number);
    access_drop_revoked(s);
}

struct stored_access *
access_find(const struct state *s, struct slice id)
{
    struct tree_node *node = tree_find(&s->access, &id, compare_key);
    return node == NULL ? NULL : CONTAINER_OF(node, struct stored_access, in_access);
}

static bool
has_number(const void *key, const struct map_node *node)
{
    return CONTAINER_OF(node, struct stored_access, in_by_number)->fields.number ==
           *(const uint32_t *)key;
}

/* Key numbers are consecutive and clients cannot choose them, so they are their own hash. */
const struct stored_access *
access_find_number(const struct state *s, uint32_t number)
{
    struct map_node *node = map_find(&s->access_by_number, number, &number, has_number);
    return node == NULL ? NULL : CONTAINER_OF(node, struct stored_access, in_by_number);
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
access_new(struct state *s, const struct record_access *fields, uint32_t number)
{
    size_t size =
        fields->id.size + fields->secrets[0].size + fields->secrets[1].size + fields->rules.size;
    struct stored_access *access = mem_calloc(1, sizeof *access + size);
    uint8_t *at = access->bytes;
    access->fields = *fields;
    access->fields.number = number;
    access->fields.id = copy_to(&at, fields->id);
    access->fields.secrets[0] = copy_to(&at, fields->secrets[0]);
    access->fields.secrets[1] = copy_to(&at, fields->secrets[1]);
    access->fields.rules = copy_to(&at, fields->rules);
    access->tenant = tenant_acquire(s, fields->id);
    return access;
}

/* Removes the key `old` from the replicated state and inserts the key `now`. Either may
 * be NULL. */
static void
access_replace(struct state *s, struct stored_access *old, struct stored_access *now)
{
    if (old != NULL) {
        tree_remove(&s->access, &old->in_access);
        map_remove(&s->access_by_number, &old->in_by_number);
        old->tenant->key = NULL;
        old->tenant->quotas = (struct quotas){.is_exempt = false};
    }
    if (now != NULL) {
        tree_insert(&s->access, &now->in_access);
        map_insert(&s->access_by_number, &now->in_by_number, now->fields.number);
        now->tenant->key = now;
        now->tenant->quotas = now->fields.quotas;
    }
    s->access_version++;
}

void
access_undo(struct state *s, struct stored_access *old, struct stored_access *now)
{
    access_replace(s, now, old);
    if (old == NULL)
        s->next_key--;
    access_free(s, now);
}

static uint64_t
digest_of(struct slice id, struct slice secret)
{
    struct bytes text = {.is_secret = true};
    bytes_put_slice(&text, id);
    bytes_put_u8(&text, 0);
    bytes_put_slice(&text, secret);
    uint64_t digest = fingerprint_short(slice_of(text.data, text.size));
    bytes_fini(&text);
    return digest;
}

static void
revoke_secret(struct state *s, struct slice id, struct slice secret)
{
    if (s->revoked.size < ACCESS_REVOKED_MAX * ACCESS_DIGEST_BYTES) {
        UNDO_SAVE(s, s->revoked.size);
        bytes_put_u64(&s->revoked, digest_of(id, secret));
        return;
    }
    /* A full ring is never reallocated, so the undo log may point into it. */
    uint8_t *oldest = s->revoked.data + s->revoked_oldest * ACCESS_DIGEST_BYTES;
    undo_log_save(s, oldest, ACCESS_DIGEST_BYTES);
    UNDO_SAVE(s, s->revoked_oldest);
    put_u64(oldest, digest_of(id, secret));
    s->revoked_oldest = (s->revoked_oldest + 1) % ACCESS_REVOKED_MAX;
}

static void
change(struct state *s, struct stored_access *old, struct stored_access *now)
{
    /* From version 3, the digest lacks the id, so that it applies to every key. */
    if (old != NULL && old->fields.secrets[0].size > 0 &&
        (now == NULL || !slice_equal(old->fields.secrets[0], now->fields.secrets[0])))
        revoke_secret(s,
                      format_has(s->format_version, SHARED_REVOCATION_SINCE) ? slice_from_text("")
                                                                             : old->fields.id,
                      old->fields.secrets[0]);
    /* A key without a secret still admits client certificates and people who sign in. */
    if (old != NULL && now == NULL)
        revoke_secret(s, old->fields.id, slice_from_text(""));
    struct undo_record *undo = undo_log_add(s, UNDO_ACCESS);
    access_replace(s, old, now);
    if (undo == NULL) {
        access_free(s, old);
        return;
    }
    undo->access.old = old;
    undo->access.now = now;
}

void
access_set(struct state *s, const struct record_access *fields)
{
    struct stored_access *old = access_find(s, fields->id);
    assert((old != NULL || s->access.count < LIMIT_ACCESS_KEYS) &&
           "a snapshot cannot hold more access keys");
    change(s, old, access_new(s, fields, old != NULL ? old->fields.number : s->next_key++));
}

void
access_set_used(struct state *s, struct slice id, uint64_t used_ms)
{
    const struct stored_access *old = access_find(s, id);
    if (old == NULL)
        return;
    struct record_access fields = old->fields;
    fields.used_ms = used_ms;
    /* No permission changes, so the copies of the keys remain valid. */
    uint64_t version = s->access_version;
    access_set(s, &fields);
    s->access_version = version;
}

void
access_load(struct state *s, const struct record_access *fields)
{
    access_replace(s, NULL, access_new(s, fields, fields->number));
}

void
access_delete(struct state *s, struct slice id)
{
    struct stored_access *old = access_find(s, id);
    assert(old != NULL && "the record deletes an unknown access key");
    change(s, old, NULL);
}

bool
access_is_revoked(const struct state *s, struct slice id, struct slice secret)
{
    uint64_t of_id = digest_of(id, secret), of_any = digest_of(slice_from_text(""), secret);
    for (size_t at = 0; at < s->revoked.size; at += ACCESS_DIGEST_BYTES) {
        uint64_t digest = get_u64(s->revoked.data + at);
        if (digest == of_id || digest == of_any)
            return true;
    }
    return false;
}

unsigned
access_since(const struct record_access *key)
{
    bool is_foreign = key_hash_is_valid(key->secrets[0]) || key_hash_is_valid(key->secrets[1]) ||
                      slice_contains(key->id, slice_from_text(".")) ||
                      slice_contains(key->id, slice_from_text("@"));
    return is_foreign ? FOREIGN_KEYS_SINCE : FORMAT_VERSION_FIRST;
}

void
access_drop_revoked(struct state *s)
{
    bytes_fini(&s->revoked);
    s->revoked_oldest = 0;
}

static void
code_access(struct record_codec c, struct record_access *fields)
{
    CODE_SLICE(c, fields->id, CODE_U8);
    for (int i = 0; i < 2; i++)
        CODE_SLICE(c, fields->secrets[i], CODE_U8);
    code_require_version(c, access_since(fields));
    CODE_U64(c, fields->until_ms);
    CODE_U32(c, fields->generation);
    CODE_SLICE(c, fields->rules, CODE_U16);
    code_bool(c, &fields->quotas.is_exempt);
    CODE_U16(c, fields->quotas.explicit_mask);
    for (unsigned id = 0; id < QUOTA_COUNT; id++)
        if (quota_get(&fields->quotas, id) != QUOTA_AUTO &&
            code_require_version(c, quota_info(id)->since))
            CODE_U64(c, fields->quotas.values[id]);
    CODE_U64(c, fields->created_ms);
    CODE_U64(c, fields->used_ms);
    CODE_U64(c, fields->expires_ms);
    CODE_U64(c, fields->definition);
}

void
access_encode(struct bytes *out, const struct record_access *fields)
{
    assert(record_access_is_valid(fields));
    code_access(ENCODER(out), (struct record_access *)fields);
}

void
access_decode(struct reader *r, struct record_access *ret_fields)
{
    *ret_fields = (struct record_access){.number = KEY_NONE};
    code_access(DECODER(r), ret_fields);
    if (!record_access_is_valid(ret_fields))
        r->bad = true;
}
