/* Parses a subscriber's request to acknowledge and publish atomically
 * (holdfast-protocol(7), "Ack and publish") into a transaction (rpc/transaction.h).
 *
 * The transaction has no credential of its own, so the leader checks each destination
 * against the subscriber's login. The request never creates a destination.
 *
 * The request must acknowledge at least one message. A message can be acknowledged only
 * once, so a client that has lost the reply can repeat the request without publishing
 * twice.
 *
 * An unknown field fails the request. A misspelled "publish" would otherwise delete the messages
 * without their results. */
#include "base/json/json_walk.h"
#include "protocol/websocket/fields.h"
#include "rpc/transaction.h"

#include <string.h>

/* Starts a walk over the elements of m. Returns false if m is missing or is not an array. */
static bool
begin_array(struct json_walk *walk, const struct json_member *m)
{
    struct json_item array;
    if (m == NULL || m->type != JSON_ARRAY)
        return false;
    json_walk_begin(walk, m->value);
    return json_walk_next(walk, &array);
}

/* Adds a settlement to t for each message id in `acks`. Returns 0 or an error code. */
static unsigned
read_acks(struct request_parser *p, const struct json_member *acks, struct transaction *t)
{
    struct json_walk walk;
    struct json_item item;
    unsigned code = begin_array(&walk, acks) ? 0 : FAILURE_ACKS;
    while (code == 0 && json_walk_next(&walk, &item)) {
        struct json_member id = {.value = item.raw, .type = item.type};
        struct settle_fields settle = {.has_id = true, .outcome = OUTCOME_ACK};
        code =
            field_id(p, &id, &settle.id) ? transaction_add_settlement(t, 0, &settle) : FAILURE_ACKS;
    }
    return code == 0 && t->settlement_count == 0 ? FAILURE_ACKS : code;
}

/* Reads the destination of the message in p->object. Returns false if the field is invalid. */
static bool
read_target(struct request_parser *p, struct transaction_target *target)
{
    struct slice name =
        field_copy(p, json_find(&p->object, "to"), target->name, sizeof target->name);
    target->name_size = (uint16_t)name.size;
    return name.size > 0 && memchr(name.data, '\0', name.size) == NULL;
}

/* Adds a send to t for the JSON object `text`, which replaces p->object. Returns 0 or an error
 * code. */
static unsigned
read_send(struct request_parser *p,
          const struct request_source *source,
          struct slice text,
          struct transaction *t)
{
    static const char *const names[] = {"to", NULL};
    struct transaction_target target = {0};
    struct publish_fields publish;
    uint16_t code = 0;
    if (json_parse(&p->object, text) != JSON_IS_OBJECT || !read_target(p, &target) ||
        field_find_unknown(p, names, true) != NULL)
        return FAILURE_PUBLISH_LIST;
    if (!publish_read(p, source, &publish, &code))
        return FAILURE_NO_MEMORY;
    return code != 0 ? code : transaction_add_send(t, &target, &publish);
}

/* Adds a send to t for each element of `list`. Returns 0 or an error code. If an element causes
 * the error, sets *ret_position to its index plus 1. */
static unsigned
read_sends(struct request_parser *p,
           const struct request_source *source,
           const struct json_member *list,
           struct transaction *t,
           uint32_t *ret_position)
{
    struct json_walk walk;
    struct json_item item;
    unsigned code = begin_array(&walk, list) ? 0 : FAILURE_PUBLISH_LIST;
    while (code == 0 && json_walk_next(&walk, &item)) {
        code = FAILURE_PUBLISH_LIST;
        if (item.type == JSON_OBJECT) {
            const uint8_t *brace = walk.at - 1;
            json_walk_skip(&walk);
            code = read_send(p, source, slice_of(brace, (size_t)(walk.at - brace)), t);
        }
        if (code != 0)
            *ret_position = t->send_count + 1;
    }
    return code;
}

struct request *
request_parse_transaction(struct request_parser *p,
                          const struct request_source *source,
                          struct slice context,
                          uint16_t context_code)
{
    static const char *const names[] = {"acks", "publish", "context", NULL};
    const struct json_member *publish = json_find(&p->object, "publish");
    struct transaction *t = transaction_new();
    uint32_t position = 0;
    if (t == NULL)
        return NULL;
    unsigned code = context_code;
    if (code == 0 && field_find_unknown(p, names, false) != NULL)
        code = FAILURE_ACKS;
    if (code == 0)
        code = read_acks(p, json_find(&p->object, "acks"), t);
    if (code == 0 && publish != NULL) {
        struct json_member list = *publish; /* read_sends() overwrites p->object. */
        code = read_sends(p, source, &list, t, &position);
    }
    if (code != 0) {
        /* The invalid request still goes to the leader, so that its error reply stays
         * in order with the other replies. An empty transaction is enough for that. */
        transaction_free(t);
        if ((t = transaction_new()) == NULL)
            return NULL;
    }
    struct request *r = transaction_request_new(t, source->conn, context);
    if (r != NULL) {
        r->code = (uint16_t)code;
        r->reply.number = position;
    }
    return r;
}
