/* Converts access keys for the network threads. */
#include "broker/tenant/access.h"

#include "broker/core/internal.h"
#include "queue/topic/subscription.h"

#include <string.h>

/* The leader validated the rules, so parsing fails only if a newer version of Holdfast
 * wrote rules that this version does not know. */
void
access_fill_key(struct access_key *key, const struct record_access *fields)
{
    const char *error = NULL;
    key->id_size = (uint8_t)fields->id.size;
    memcpy(key->id, fields->id.data, fields->id.size);
    for (int i = 0; i < 2; i++) {
        const struct slice stored = fields->secrets[i];
        if (key_hash_is_valid(stored)) {
            key->hash_size[i] = (uint8_t)stored.size;
            memcpy(key->hash[i], stored.data, stored.size);
        } else if (stored.size > 0) {
            key->secret_size[i] = (uint8_t)stored.size;
            memcpy(key->secret[i], stored.data, stored.size);
        }
    }
    key->until_ms = fields->until_ms;
    key->generation = fields->generation;
    key->number = fields->number;
    key->quotas = fields->quotas;
    key->is_temporary = fields->expires_ms != 0 && !fields->quotas.is_exempt;
    if (access_rules_parse(fields->rules, key, &error) != ST_OK)
        key->rule_count = 0;
}

/* Returns the ids, numbers and quotas of the `count` keys that have expired at wall_ms. */
static struct access_keys *
expired_keys_of(const struct state *s, uint64_t wall_ms, uint32_t count)
{
    struct access_keys *set = access_keys_new(count);
    struct access_key *key = set->keys;
    for (struct tree_node *n = tree_first(&s->access); n != NULL; n = tree_next(n)) {
        const struct record_access *f = &CONTAINER_OF(n, struct stored_access, in_access)->fields;
        const struct record_access owner = {
            .id = f->id, .number = f->number, .quotas = f->quotas, .rules = slice_from_text("")};
        if (access_has_expired(f, wall_ms))
            access_fill_key(key++, &owner);
    }
    access_keys_sort(set);
    return set;
}

struct access_keys *
access_keys_of(const struct state *s, uint64_t now_ms, uint64_t offset_ms)
{
    struct access_keys *set = access_keys_new((uint32_t)s->access.count);
    struct access_key *key = set->keys;
    for (struct tree_node *n = tree_first(&s->access); n != NULL; n = tree_next(n)) {
        struct record_access fields = CONTAINER_OF(n, struct stored_access, in_access)->fields;
        if (access_has_expired(&fields, now_ms + offset_ms)) {
            set->count--;
            continue;
        }
        if (fields.expires_ms != 0)
            set->expires_ms = min_u64(set->expires_ms, fields.expires_ms - offset_ms);
        if (fields.until_ms <= now_ms)
            fields.secrets[1].size = 0;
        else if (fields.until_ms < set->expires_ms)
            set->expires_ms = fields.until_ms;
        access_fill_key(key++, &fields);
    }
    if (set->count < s->access.count)
        set->expired =
            expired_keys_of(s, now_ms + offset_ms, (uint32_t)s->access.count - set->count);
    access_keys_sort(set);
    return set;
}

bool
access_denies(const struct state *s, const struct queue *q, const struct access_verdict *verdict)
{
    bool is_dlq = q != NULL && queue_of_dlq(s, q) != NULL;
    return is_dlq ? verdict->denies_dlq : verdict->denies_queue;
}

bool
access_allows(const struct state *s, const struct access_key *key, const char *name, uint8_t needed)
{
    struct access_verdict verdict;
    if (!access_check(key, slice_from_text(name), needed, &verdict))
        return false;
    return (!verdict.denies_queue && !verdict.denies_dlq) ||
           !access_denies(s, state_queue_by_name(s, slice_from_text(name)), &verdict);
}

bool
access_keeps_secret(const struct state *s, const struct record_access *access)
{
    const struct stored_access *old = access_find(s, access->id);
    return old != NULL && slice_equal(old->fields.secrets[0], access->secrets[0]);
}

uint64_t
broker_access_time_ms(const struct broker *b)
{
    return b->clock.time_ms + b->schedule_offset.confirmed_ms;
}

bool
access_is_use_due(const struct state *s, uint32_t number, uint64_t wall_ms)
{
    const struct stored_access *key = access_find_number(s, number);
    return key != NULL && key->fields.used_ms + ACCESS_USE_EVERY_MS <= wall_ms;
}

void
broker_record_access_use(struct broker *b, uint32_t number)
{
    uint64_t wall_ms = broker_access_time_ms(b);
    if (b->is_quiet || b->is_full || !access_is_use_due(b->state, number, wall_ms))
        return;
    const struct record record = {
        .type = RECORD_ACCESS_USED,
        .access = {.id = access_find_number(b->state, number)->fields.id, .used_ms = wall_ms},
    };
    batch_apply(b, NULL, true, &record);
}
