/* Parses a subscriber's requests: ack, nack, capacity and logout (holdfast-protocol(7),
 * SUBSCRIBING).
 *
 * If an object has several of the fields logout, ack and capacity, the first in that
 * order determines the request. In extended mode, the fields acks and publish
 * (request_transaction.c) take precedence over ack. An object with both ack and publish
 * thus fails, instead of acknowledging a message without publishing. */
#include "protocol/websocket/fields.h"

/* Returns true if the nack has this boolean field and its value is true. */
static bool
read_flag(const struct request_parser *p, const char *name, uint16_t *code)
{
    const struct json_member *m = json_find(&p->object, name);
    bool value = false;
    if (m != NULL && !field_bool(m, &value))
        code_add(code, FAILURE_RETRY);
    return value;
}

/* Reads the nack fields that extend the base protocol. The outcome is determined by
 * "unseen", "requeue", "snooze" or "retry", in that order of precedence. "reason" is the
 * explanation of a snooze, a retry or a rejection. */
static void
read_nack(struct request_parser *p,
          const struct request_source *source,
          struct settle_fields *settle,
          uint16_t *code)
{
    if (read_flag(p, "unseen", code)) {
        settle->outcome = OUTCOME_UNSEEN;
        return;
    }
    if (read_flag(p, "requeue", code)) {
        settle->outcome = OUTCOME_INTERRUPTED;
        return;
    }
    const struct json_member *snooze = json_find(&p->object, "snooze");
    const struct json_member *retry = snooze != NULL ? snooze : json_find(&p->object, "retry");
    const struct json_member *reason = json_find(&p->object, "reason");
    struct slice text;
    uint32_t secs = 0;
    uint32_t max_secs = source->is_extended ? LIMIT_EXTENDED_DELAY_SECS : LIMIT_RETRY_DELAY_SECS;
    settle->outcome = snooze != NULL  ? OUTCOME_SNOOZE
                      : retry != NULL ? OUTCOME_RELEASE
                                      : OUTCOME_REJECT;
    settle->has_retry = snooze != NULL || (retry != NULL && retry->type != JSON_TRUE);
    if (settle->has_retry && !field_integer(retry, 0, max_secs, &secs))
        code_add(code, FAILURE_RETRY);
    settle->retry_ms = (uint64_t)1000 * secs;
    settle->holds_queue = read_flag(p, "hold", code);
    if (settle->holds_queue && snooze == NULL)
        code_add(code, FAILURE_RETRY);
    if (field_text(p, reason, LIMIT_BASE_FRAME_BYTES, &text))
        settle->reason = reason_new(text);
    else if (reason != NULL)
        code_add(code, FAILURE_REASON);
}

static void
read_settle(struct request_parser *p,
            const struct request_source *source,
            const struct json_member *ack,
            struct settle_fields *settle,
            uint16_t *code)
{
    uint32_t value = 0;
    settle->has_id = field_id(p, json_find(&p->object, "id"), &settle->id);
    if (!field_integer(ack, 0, 1, &value))
        code_add(code, FAILURE_ACK);
    if (value == 1)
        settle->outcome = OUTCOME_ACK;
    else
        read_nack(p, source, settle, code);
}

/* Builds the request from p->object, which is empty if the JSON was not an object. */
static struct request *
parse_request(struct request_parser *p, const struct request_source *source)
{
    uint16_t code = 0;
    struct slice context = field_context(json_find(&p->object, "context"), &code);
    if (source->type == QUEUE_COPY) {
        code_add(&code, FAILURE_COPY_SUBSCRIBER);
        return request_refused(source->conn, context, code, false);
    }
    const struct json_member *logout = json_find(&p->object, "logout");
    if (logout == NULL && source->is_extended &&
        (json_find(&p->object, "acks") != NULL || json_find(&p->object, "publish") != NULL))
        return request_parse_transaction(p, source, context, code);
    const struct json_member *ack = json_find(&p->object, "ack");
    const struct json_member *capacity = json_find(&p->object, "capacity");
    enum rpc_kind kind = logout != NULL     ? RPC_LOGOUT
                         : ack != NULL      ? RPC_SETTLE
                         : capacity != NULL ? RPC_CAPACITY
                                            : RPC_REFUSED;
    struct request *r = request_new(kind, source->conn, context);
    if (r == NULL)
        return NULL;
    if (kind == RPC_SETTLE)
        read_settle(p, source, ack, &r->settle, &code);
    else if (kind == RPC_LOGOUT && logout->type != JSON_TRUE)
        code_add(&code, FAILURE_LOGOUT);
    else if (kind == RPC_CAPACITY &&
             !field_integer(capacity, source->is_extended ? 0 : 1, LIMIT_CAPACITY, &r->capacity))
        code_add(&code, FAILURE_CAPACITY);
    else if (kind == RPC_REFUSED)
        code_add(&code, FAILURE_NOT_EXPECTED);
    r->code = code;
    return r;
}

struct request *
request_parse_subscriber(struct request_parser *p,
                         const struct request_source *source,
                         bool is_text,
                         struct slice payload)
{
    if (request_read_json(p, is_text, payload))
        return parse_request(p, source);
    return request_refused(source->conn, slice_of(NULL, 0), FAILURE_JSON, true);
}
