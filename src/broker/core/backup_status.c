/* Writes the BACKUP_STATUS records. */
#include "broker/core/backup_status.h"

#include "broker/core/audit.h"
#include "broker/core/internal.h"

static void
replicate(struct broker *b, struct backup_status status)
{
    const struct record record = {.type = RECORD_BACKUP_STATUS, .backup = status};
    batch_pin(b);
    audit_record(b, &record);
    batch_apply(b, NULL, true, &record);
    batch_unpin(b);
}

void
broker_record_backup(struct broker *b, uint64_t age_ms)
{
    struct backup_status status = b->state->backup;
    status.last_ms = excess_u64(b->clock.time_ms, age_ms);
    if (status.last_ms > b->state->backup.last_ms)
        replicate(b, status);
}

void
broker_expect_backups(struct broker *b, uint64_t max_age_ms)
{
    struct backup_status status = b->state->backup;
    if (max_age_ms == status.max_age_ms)
        return;
    if (max_age_ms == 0)
        status.expected_ms = 0;
    else if (status.max_age_ms == 0)
        status.expected_ms = b->clock.time_ms;
    status.max_age_ms = max_age_ms;
    replicate(b, status);
    audit_backup_expect(b);
}
