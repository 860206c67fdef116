/* Logs the changes of access keys, and ends what a changed key no longer permits. */
#include "broker/lifecycle/access_keys.h"

#include "base/text/key_token.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/authz_enforce.h"
#include "broker/tenant/access.h"
#include "queue/record/record_check.h"

enum status
broker_set_access(struct broker *b, const struct record_access *access, uint64_t *ret_batch)
{
    struct access_key key;
    const char *error = NULL;
    if (!b->is_leading)
        return ST_NOTLEADER;
    if (!key_id_is_valid(access->id) ||
        !(key_secret_is_valid(access->secrets[0]) || key_hash_is_valid(access->secrets[0]) ||
          (access->secrets[0].size == 0 && access_find(b->state, access->id) == NULL) ||
          access_keeps_secret(b->state, access)) ||
        access_rules_parse(access->rules, &key, &error) != ST_OK)
        return ST_INVALID;
    if ((b->state->access.count >= LIMIT_ACCESS_KEYS || b->state->next_key == UINT32_MAX) &&
        access_find(b->state, access->id) == NULL)
        return ST_RANGE;
    struct record record;
    record.type = RECORD_ACCESS_SET;
    record.queue = 0;
    record.access = *access;
    const struct stored_access *old = access_find(b->state, access->id);
    record.access.generation =
        (old != NULL ? old->fields.generation : 0) + !access_keeps_secret(b->state, access);
    if (old != NULL) {
        record.access.created_ms = old->fields.created_ms;
        record.access.used_ms = old->fields.used_ms;
    } else if (access->created_ms == 0) {
        record.access.created_ms = broker_access_time_ms(b);
    }
    record.access.quotas.is_exempt =
        (access_permissions(&key, slice_from_text("*")) & ACCESS_ADMIN) != 0;
    enum status checked = record_check(&record, b->state->format_version);
    if (checked != ST_OK)
        return checked;
    *ret_batch = change_apply(b, &record);
    if (old == NULL)
        authz_key_added(b);
    else
        authz_keys_changed(b);
    return ST_OK;
}

enum status
broker_delete_access(struct broker *b, struct slice id, uint64_t *ret_batch)
{
    if (!b->is_leading)
        return ST_NOTLEADER;
    if (access_find(b->state, id) == NULL)
        return ST_NOTFOUND;
    struct record record;
    record.type = RECORD_ACCESS_DELETE;
    record.queue = 0;
    record.access.id = id;
    *ret_batch = change_apply(b, &record);
    authz_keys_changed(b);
    return ST_OK;
}
