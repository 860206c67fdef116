/* Checks and adds an admin key in the state of a loaded backup. */
#include "backup/admin_key.h"

#include "config/config.h"
#include "queue/tenant/access.h"

bool
backup_accepts_admin_key(const struct state *s, const char *key)
{
    struct slice id, secret;
    if (!config_parse_access_key(key, &id, &secret))
        return false;
    const struct stored_access *stored = access_find(s, id);
    return stored != NULL && stored->fields.quotas.is_exempt && stored->fields.expires_ms == 0 &&
           slice_equal(stored->fields.secrets[0], secret);
}

void
backup_add_admin_key(struct state *s, const char *key)
{
    struct record record = {.type = RECORD_ACCESS_SET};
    record.access = (struct record_access){.generation = 1,
                                           .created_ms = s->timestamp_ms,
                                           .rules = slice_from_text(CONFIG_ADMIN_RULES),
                                           .quotas.is_exempt = true};
    if (config_parse_access_key(key, &record.access.id, &record.access.secrets[0]) &&
        access_find(s, record.access.id) == NULL && s->access.count < LIMIT_ACCESS_KEYS &&
        s->next_key < UINT32_MAX)
        state_apply_record(s, &record, s->timestamp_ms);
}
