/* Parses the admin commands redrive and purge, and the filters of getdlqmsgs. These
 * extend the base protocol and are described in holdfast-protocol(7).
 *
 * A redrive selects either one message by "id" or up to "count" messages. A purge
 * always takes a count. With a count, messages can be filtered by state, dead-letter reason,
 * age, message key and contents. */
#include "base/limits.h"
#include "protocol/websocket/fields.h"

#include <string.h>

#define OLDER_MAX_SECS (100 * 366 * 86400LL)

static bool
is_text(struct request_parser *p, const struct json_member *m, const char *text)
{
    struct slice found;
    return field_text(p, m, 16, &found) && slice_equal_text(found, text);
}

static void
read_reason(struct request_parser *p, struct admin_bulk *bulk, uint16_t *code)
{
    static const struct {
        const char *name;
        enum dead_reason reason;
    } reasons[] = {{"nack", DEAD_NACK},       {"moved", DEAD_MOVED},
                   {"damaged", DEAD_DAMAGED}, {"attempts", DEAD_ATTEMPTS},
                   {"expired", DEAD_EXPIRED}, {"maxlen", DEAD_MAX_LENGTH}};
    const struct json_member *m = json_find(&p->object, "reason");
    if (m == NULL)
        return;
    for (size_t i = 0; i < sizeof(reasons) / sizeof(reasons[0]); i++)
        if (is_text(p, m, reasons[i].name))
            bulk->reasons = (uint8_t)(1u << reasons[i].reason);
    if (bulk->reasons == 0)
        code_add(code, FAILURE_FILTER);
}

/* Copies an optional text field of 1 to LIMIT_MATCH_BYTES. Returns false if it is invalid. */
static bool
read_condition(struct request_parser *p, const char *name, uint8_t *out, uint16_t *ret_size)
{
    const struct json_member *m = json_find(&p->object, name);
    *ret_size = (uint16_t)field_copy(p, m, out, LIMIT_MATCH_BYTES).size;
    return m == NULL || *ret_size > 0;
}

static bool
read_match(struct request_parser *p, struct message_match *match)
{
    return read_condition(p, "match", match->text, &match->text_size) &&
           read_condition(p, "attribute", match->attribute, &match->attribute_size) &&
           (match->attribute_size == 0 ||
            memchr(match->attribute + 1, '=', match->attribute_size - 1u) != NULL);
}

static void
read_filters(struct request_parser *p, struct admin_bulk *bulk, uint16_t *code)
{
    const struct json_member *key = json_find(&p->object, "publisherkey");
    const struct json_member *older = json_find(&p->object, "older");
    const struct json_member *dry = json_find(&p->object, "dryrun");
    read_reason(p, bulk, code);
    bulk->key_size = (uint8_t)field_copy(p, key, bulk->key, sizeof bulk->key).size;
    if (key != NULL && bulk->key_size == 0)
        code_add(code, FAILURE_FILTER);
    if (!read_match(p, &bulk->match))
        code_add(code, FAILURE_FILTER);
    if (older != NULL && !field_integer(older, 1, OLDER_MAX_SECS, &bulk->older_secs))
        code_add(code, FAILURE_FILTER);
    if (dry != NULL && !field_bool(dry, &bulk->is_dry))
        code_add(code, FAILURE_FILTER);
    if (bulk->scope != BULK_DLQ && (bulk->reasons != 0 || bulk->older_secs != 0))
        code_add(code, FAILURE_FILTER); /* These filters apply only to dead letters. */
}

static bool
has_filter(const struct admin_bulk *bulk)
{
    return bulk->reasons != 0 || bulk->key_size != 0 || bulk->older_secs != 0 ||
           message_match_is_set(&bulk->match);
}

static void
read_many(struct request_parser *p, struct request *r, uint16_t *code)
{
    struct admin_fields *f = r->admin;
    const struct json_member *count = json_find(&p->object, "count");
    const struct json_member *after = json_find(&p->object, "after");
    f->bulk.has_after = after != NULL && field_id(p, after, &f->bulk.after);
    if (after != NULL && !f->bulk.has_after)
        code_add(code, FAILURE_AFTER);
    if (!field_integer(count, 1, LIMIT_BULK_MESSAGES, &f->count)) {
        code_add(code, FAILURE_COUNT);
        r->reply.number = count != NULL && count->type == JSON_NUMBER;
    }
    read_filters(p, &f->bulk, code);
}

void
request_read_details(struct request_parser *p, struct request *r, uint16_t *code)
{
    struct admin_fields *f = r->admin;
    const struct json_member *details = json_find(&p->object, "details");
    if (details != NULL && !field_bool(details, &f->is_detailed))
        code_add(code, FAILURE_FILTER);
    if (!f->is_detailed)
        return;
    f->bulk.scope = BULK_DLQ;
    read_filters(p, &f->bulk, code);
    if (f->is_before && has_filter(&f->bulk))
        /* Reject filters in a request for the page before a given id. That page is
         * found by counting messages backwards, which does not work with filters. */
        code_add(code, FAILURE_FILTER);
}

bool
request_read_redrive(struct request_parser *p, struct request *r, uint16_t *code)
{
    const struct json_member *id = json_find(&p->object, "id");
    struct admin_bulk *bulk = &r->admin->bulk;
    bulk->scope = BULK_DLQ;
    bulk->is_one = id != NULL;
    if (id == NULL) {
        read_many(p, r, code);
        return true;
    }
    r->admin->has_id = field_id(p, id, &r->admin->id);
    read_filters(p, bulk, code);
    if (has_filter(bulk) || bulk->is_dry || json_find(&p->object, "after") != NULL)
        code_add(code, FAILURE_FILTER);
    return true;
}

bool
request_read_purge(struct request_parser *p, struct request *r, uint16_t *code)
{
    static const char *const names[] = {
        [BULK_WAITING] = "waiting", [BULK_ALL] = "all", [BULK_DLQ] = "dlq"};
    const struct json_member *state = json_find(&p->object, "state");
    bool is_valid = false;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (!is_text(p, state, names[i]))
            continue;
        r->admin->bulk.scope = (enum bulk_scope)i;
        is_valid = true;
    }
    if (!is_valid)
        code_add(code, FAILURE_STATE);
    read_many(p, r, code);
    return true;
}
