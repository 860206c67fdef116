/* Builds admin requests that search for messages, and describes their replies. */
#include "tests/unit/broker/support/scan_helpers.h"

#include "broker/internal.h"
#include "queue/message/bulk.h"
#include "tests/unit/broker/support/segment_helpers.h"

struct request *
admin_request(enum admin_command command, const struct uuid *id)
{
    struct request *r = world_request(RPC_ADMIN, ADMIN);
    r->admin->command = command;
    r->admin->has_id = id != NULL;
    r->admin->is_open = id == NULL;
    if (id != NULL)
        r->admin->id = *id;
    return r;
}

struct request *
random_admin_request(uint64_t *seed, const struct uuid *ids, uint32_t id_count)
{
    static const enum admin_command commands[] = {
        ADMIN_GETMSG,    ADMIN_GETDLQMSG,  ADMIN_HISTORY,   ADMIN_DELMSG,
        ADMIN_MOVETODLQ, ADMIN_MOVETODLQ,  ADMIN_MOVETODLQ, ADMIN_DELDLQMSG,
        ADMIN_GETMSGS,   ADMIN_GETDLQMSGS, ADMIN_REDRIVE,   ADMIN_PURGE};
    enum admin_command command = commands[seeded_below(seed, sizeof commands / sizeof *commands)];
    struct request *r = admin_request(command, &ids[seeded_below(seed, id_count)]);
    struct admin_fields *f = r->admin;
    f->count = seeded_below(seed, 12);
    f->is_before = seeded_below(seed, 2) == 0;
    f->is_open = seeded_below(seed, 4) == 0;
    f->is_detailed = command == ADMIN_GETDLQMSGS;
    f->bulk.scope = command == ADMIN_REDRIVE ? BULK_DLQ : (enum bulk_scope)seeded_below(seed, 3);
    f->bulk.is_one = command == ADMIN_REDRIVE && seeded_below(seed, 2) == 0;
    f->bulk.is_dry = seeded_below(seed, 2) == 0;
    f->bulk.has_after = seeded_below(seed, 2) == 0;
    f->bulk.after = ids[seeded_below(seed, id_count)];
    f->bulk.key_size = command != ADMIN_GETMSGS && seeded_below(seed, 2) == 0;
    f->bulk.key[0] = (uint8_t)('a' + seeded_below(seed, 3));
    return r;
}

void
describe_id(struct bytes *out, const struct uuid *id, const struct uuid *ids, uint32_t id_count)
{
    uint32_t i = 0;
    while (i < id_count && uuid_compare(&ids[i], id) != 0)
        i++;
    bytes_printf(out, " #%u", i);
}

void
describe_reply(struct bytes *out,
               const struct request *r,
               const struct uuid *ids,
               uint32_t id_count)
{
    const struct reply *reply = &r->reply;
    const struct history_report *history = reply->history_report;
    bytes_printf(out, "%d: %u %llu %d", r->admin->command, reply->code,
                 (unsigned long long)reply->number, reply->has_more);
    /* A purge that drops whole segments does not scan their ids. */
    if (reply->has_more || r->admin->command != ADMIN_PURGE)
        describe_id(out, &reply->id, ids, id_count);
    for (uint32_t i = 0; i < reply->row_count; i++) {
        describe_id(out, &reply->rows[i].id, ids, id_count);
        bytes_printf(out, ":%u:%u", reply->rows[i].fields.body_size,
                     reply->rows[i].body == NULL ? 0 : reply->rows[i].body->size);
    }
    for (uint32_t i = 0; history != NULL && i < history->count; i++)
        bytes_printf(out, " %s/%s", history->state, history->events[i].name);
}
