/* Fuzzes protocol/websocket/request and protocol/websocket/reply with client messages.
 *
 * The first input byte contains these options, and the remaining input is the message:
 *
 *   bits 0, 1  The client's role, or 3 to parse the message as a login request.
 *   bit 2      If set, the client uses a copy queue.
 *   bit 3      If set, the message came in a binary frame.
 *   bit 4      If set, the reply to the request is a failure.
 *   bit 5      If set, a publisher or subscriber uses the extended mode.
 *
 * A reused parser must agree with a new one, and each role may produce only its own
 * requests. Accepted values must be in the ranges of holdfast-protocol(7), text must be
 * UTF-8, and a body must equal the input. Replies and deliveries must be JSON objects,
 * and a delivery must have its computed size. */
#include "base/text/text.h"
#include "encoding/json_attributes.h"
#include "protocol/websocket/reply.h"
#include "protocol/websocket/request.h"
#include "rpc/transaction.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/gateway/round_trip.h"

#include <string.h>

#define LOGIN 3

static struct request_parser *parser;
static struct json_object table;

/* The decoded fuzzer input. */
struct input {
    struct request_source source;
    bool is_login;
    bool is_text;
    struct slice payload;
};

static void
require_object(struct bytes *text)
{
    struct slice s = slice_of(text->data, text->size);
    require(utf8_is_valid(s));
    require(json_parse(&table, s) == JSON_IS_OBJECT);
    bytes_clear(text);
}

static bool
is_same(const void *a, const void *b, size_t size)
{
    return size == 0 || memcmp(a, b, size) == 0;
}

static bool
is_same_publish(const struct publish_fields *a, const struct publish_fields *b)
{
    if ((a->body == NULL) != (b->body == NULL))
        return false;
    if (a->body != NULL && !slice_equal(blob_slice(a->body), blob_slice(b->body)))
        return false;
    return is_same(&a->fields, &b->fields, sizeof a->fields) &&
           is_same(&a->producer, &b->producer, sizeof a->producer);
}

static bool
is_same_login(const struct login_fields *a, const struct login_fields *b)
{
    return a->queue == b->queue && a->type == b->type && a->role == b->role &&
           a->username_size == b->username_size && a->password_size == b->password_size &&
           is_same(a->username, b->username, a->username_size) &&
           is_same(a->password, b->password, a->password_size) &&
           a->has_capacity == b->has_capacity && a->capacity == b->capacity &&
           a->has_session == b->has_session && a->has_session_id == b->has_session_id &&
           uuid_compare(&a->session, &b->session) == 0 && a->replay == b->replay &&
           a->has_producer == b->has_producer && a->is_extended == b->is_extended &&
           uuid_compare(&a->producer_id, &b->producer_id) == 0 &&
           is_same_publish(&a->publish, &b->publish);
}

static bool
is_same_admin(const struct admin_fields *a, const struct admin_fields *b)
{
    if (a->settings.count != b->settings.count)
        return false;
    for (uint32_t i = 0; i < a->settings.count; i++)
        if (a->settings.items[i].id != b->settings.items[i].id ||
            a->settings.items[i].value != b->settings.items[i].value)
            return false;
    return a->command == b->command && a->has_subscribe == b->has_subscribe &&
           a->subscribe_secs == b->subscribe_secs && a->flag == b->flag &&
           a->has_date == b->has_date && a->day == b->day && a->is_before == b->is_before &&
           a->is_open == b->is_open && a->has_id == b->has_id &&
           uuid_compare(&a->id, &b->id) == 0 && a->count == b->count &&
           is_same_publish(&a->publish, &b->publish);
}

static bool
is_same_transaction(const struct transaction *a, const struct transaction *b)
{
    if (a->size_bytes != b->size_bytes || a->send_count != b->send_count ||
        a->settlement_count != b->settlement_count)
        return false;
    for (uint32_t i = 0; i < a->send_count; i++)
        if (a->sends[i].target != b->sends[i].target ||
            !is_same_publish(&a->sends[i].publish, &b->sends[i].publish))
            return false;
    return true;
}

static bool
is_same_request(const struct request *a, const struct request *b)
{
    if (a->rpc.kind != b->rpc.kind || a->code != b->code || a->ends != b->ends ||
        a->context_size != b->context_size || !is_same(a->context, b->context, a->context_size) ||
        a->reply.number != b->reply.number || a->reply.setting != b->reply.setting)
        return false;
    if (a->rpc.kind == RPC_PUBLISH)
        return is_same_publish(&a->publish, &b->publish);
    if (a->rpc.kind == RPC_LOGIN)
        return is_same_login(a->login, b->login);
    if (a->rpc.kind == RPC_ADMIN)
        return is_same_admin(a->admin, b->admin);
    if (a->rpc.kind == RPC_TRANSACTION)
        return is_same_transaction(a->transaction, b->transaction);
    if (a->rpc.kind == RPC_SETTLE)
        return a->settle.has_id == b->settle.has_id && a->settle.outcome == b->settle.outcome &&
               uuid_compare(&a->settle.id, &b->settle.id) == 0;
    return a->rpc.kind != RPC_CAPACITY || a->capacity == b->capacity;
}

static void
check_delivery(const struct publish_fields *f)
{
    struct bytes out = {0};
    struct message_view view = {.fields = f->fields};
    view.fields.received_ms = 1794233033000;
    view.fields.body_size =
        f->body->size - f->fields.key_size - f->fields.attributes_size - f->fields.job_size;
    struct delivery d = {.has_id = true, .body = f->body, .fields = view.fields};
    delivery_format(&d, &out);
    struct slice key = slice_of(f->body->data + view.fields.body_size, f->fields.key_size);
    require(utf8_is_valid(key));
    /* Like the broker, omit the deduplication id that is stored with the attributes. */
    if (view.fields.attributes_kind == ATTRIBUTES_JSON) {
        struct slice stored = slice_of(slice_end(key), f->fields.attributes_size);
        view.fields.attributes_size = (uint32_t)json_attributes_read(stored).object.size;
        if (view.fields.attributes_size == 0)
            view.fields.attributes_kind = ATTRIBUTES_NONE;
    }
    /* The computed size does not include the escapes in the message key. */
    require(out.size == message_frame_size(&view) + json_escaped_size(key) - key.size);
    require_object(&out);
    bytes_fini(&out);
}

/* Checks the body of a message that is not a JSON object against the input. */
static void
check_plain(const struct input *m, struct slice body, uint8_t type)
{
    struct bytes out = {0};
    require(type == (m->is_text ? 1 : 2));
    if (m->is_text)
        require(json_unescape(body, &out) == ST_OK);
    else
        require(base64_decode(body, &out) == ST_OK);
    require(slice_equal(slice_of(out.data, out.size), m->payload));
    bytes_fini(&out);
}

static void
check_publish(const struct input *m, const struct publish_fields *f)
{
    if (f->body == NULL)
        return;
    require(message_fields_are_valid(&f->fields));
    require(f->body->size >= f->fields.key_size);
    require(f->counted_bytes <= f->body->size - f->fields.key_size);
    struct slice body = slice_of(f->body->data, f->body->size - f->fields.key_size -
                                                    f->fields.attributes_size - f->fields.job_size);
    if (f->fields.type == 2)
        require(base64_is_valid(body));
    if (m->is_text && json_parse(&table, m->payload) == JSON_IS_OBJECT) {
        const struct json_member *sent = json_find(&table, "body");
        require(sent != NULL && sent->type == JSON_STRING);
        require(f->fields.type == 2 || slice_equal(sent->value, body));
    } else {
        check_plain(m, body, f->fields.type);
    }
    check_delivery(f);
}

static void
check_login(const struct input *m, const struct request *r)
{
    const struct login_fields *f = r->login;
    require(r->ends == (r->code != 0) && f->queue == 1);
    require(f->username_size <= LIMIT_USERNAME_BYTES);
    require(f->password_size <= LIMIT_PASSWORD_BYTES);
    require(utf8_is_valid(slice_of(f->username, f->username_size)));
    require(utf8_is_valid(slice_of(f->password, f->password_size)));
    if (r->code != 0)
        return;
    require(f->username_size > 0 && f->password_size > 0);
    require(f->role < ROLE_COUNT && f->type <= QUEUE_COPY);
    require(!f->has_session_id || f->has_session);
    require(!f->has_capacity ||
            ((f->capacity >= 1 || f->is_extended) && f->capacity <= LIMIT_CAPACITY));
    require(f->role != ROLE_ADMIN || f->type == QUEUE_DISTRIBUTE);
    require(f->publish.body == NULL || f->role == ROLE_PUBLISHER);
    check_publish(m, &f->publish);
}

static void
check_settings(const struct record_settings_set *set)
{
    require(set->count <= SETTING_COUNT);
    for (uint32_t i = 0; i < set->count; i++) {
        const struct setting_info *info = setting_info(set->items[i].id);
        require(info->is_writable && set->items[i].value >= info->min &&
                set->items[i].value <= info->max);
        for (uint32_t j = 0; j < i; j++)
            require(set->items[j].id != set->items[i].id);
    }
}

static void
check_admin(const struct input *m, const struct request *r)
{
    const struct admin_fields *f = r->admin;
    require(f->command <= ADMIN_NOTIFICATIONS);
    check_settings(&f->settings);
    require((f->publish.body != NULL) == (f->command == ADMIN_ADDMSG && r->code == 0));
    check_publish(m, &f->publish);
    if (r->code != 0)
        return;
    require(f->subscribe_secs == 0 || (f->subscribe_secs >= 30 && f->subscribe_secs <= 900));
    if (f->command == ADMIN_GETMSGS || f->command == ADMIN_GETDLQMSGS) {
        require(f->count >= 1 && f->count <= LIMIT_LIST_COUNT);
        require(f->is_open != f->has_id);
    }
    if (f->command == ADMIN_GETSTATS || f->command == ADMIN_GETUSAGE)
        require(f->has_date && f->day < 8030 * UINT64_C(366));
    if (f->command == ADMIN_AUDIT || f->command == ADMIN_NOTIFICATIONS)
        require(f->events.count >= 1 && f->events.count <= EVENTS_PAGE_COUNT);
    if (f->command == ADMIN_SETCFG)
        require(f->settings.count > 0);
}

/* A client must not be able to choose its credential, create a queue, or publish without an ack. */
static void
check_transaction(const struct request *r)
{
    const struct transaction *t = r->transaction;
    require(!transaction_needs_no_login(&r->rpc) && !t->is_plain_publish);
    require(r->code == 0 ? t->settlement_count > 0 : t->size_bytes == 0);
    for (uint32_t i = 0; i < t->target_count; i++)
        require(t->targets[i].name_size > 0 && !t->targets[i].may_create);
    for (uint32_t i = 0; i < t->send_count; i++) {
        const struct publish_fields *f = &t->sends[i].publish;
        require(message_fields_are_valid(&f->fields) && f->producer.seq == 0);
        check_delivery(f);
    }
}

/* Returns true if the client's role may produce this kind of request. */
static bool
is_of_role(const struct input *m, enum rpc_kind kind)
{
    if (m->is_login)
        return kind == RPC_LOGIN;
    if (kind == RPC_REFUSED)
        return true;
    if (m->source.role == ROLE_PUBLISHER)
        return kind == RPC_PUBLISH;
    if (m->source.role == ROLE_ADMIN)
        return kind == RPC_ADMIN;
    return m->source.type == QUEUE_DISTRIBUTE &&
           (kind == RPC_SETTLE || kind == RPC_CAPACITY || kind == RPC_LOGOUT ||
            (kind == RPC_TRANSACTION && m->source.is_extended));
}

static void
check_request(const struct input *m, const struct request *r)
{
    require(r->code == 0 || (r->code >= FAILURE_FIRST && r->code < FAILURE_END));
    require(is_of_role(m, r->rpc.kind) && r->rpc.conn == 1);
    require(utf8_is_valid(slice_of(r->context, r->context_size)));
    if (r->rpc.kind == RPC_PUBLISH) {
        const struct publish_fields *f = &r->publish;
        require((r->code == 0) == (f->body != NULL));
        require(m->source.type == QUEUE_DISTRIBUTE || r->code != 0 ||
                (f->fields.delay_secs == 0 && f->fields.key_size == 0));
        check_publish(m, f);
    } else if (r->rpc.kind == RPC_LOGIN) {
        check_login(m, r);
    } else if (r->rpc.kind == RPC_ADMIN) {
        check_admin(m, r);
    } else if (r->rpc.kind == RPC_TRANSACTION) {
        check_transaction(r);
    } else if (r->rpc.kind == RPC_CAPACITY && r->code == 0) {
        require((r->capacity >= 1 || m->source.is_extended) && r->capacity <= LIMIT_CAPACITY);
    } else if (r->rpc.kind == RPC_REFUSED) {
        require(r->code != 0);
    }
}

static struct request *
parse(struct request_parser *p, const struct input *m)
{
    struct request *r = m->is_login ? request_parse_login(p, 1, 1, m->is_text, m->payload)
                                    : request_parse(p, &m->source, m->is_text, m->payload);
    require(r != NULL);
    return r;
}

static void
check_reply(struct request *r, bool is_failure)
{
    static const struct reply_names names = {.instance_type = "self-hosted", .region = "local"};
    struct bytes out = {0};
    if (r->code != 0)
        r->reply.code = r->code;
    else if (is_failure)
        r->reply.code = FAILURE_NO_MESSAGE;
    r->reply.shape = r->rpc.kind == RPC_TRANSACTION ? REPLY_STATUS : REPLY_ID;
    reply_format(r, &names, &out);
    require_object(&out);
    bytes_fini(&out);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    if (parser == NULL) {
        parser = request_parser_new();
        json_object_init(&table);
    }
    struct input m = {
        .source = {.conn = 1,
                   .role = (enum login_role)(data[0] & 3),
                   .type = (data[0] & 4) != 0 ? QUEUE_COPY : QUEUE_DISTRIBUTE,
                   .is_extended = (data[0] & 32) != 0 && (data[0] & 3) != ROLE_ADMIN},
        .is_login = (data[0] & 3) == LOGIN,
        .is_text = (data[0] & 8) == 0,
        .payload = slice_of(data + 1, size - 1),
    };
    if (m.is_text && !utf8_is_valid(m.payload))
        return 0;
    struct request_parser *fresh = request_parser_new();
    struct request *r = parse(parser, &m);
    struct request *again = parse(fresh, &m);
    require(is_same_request(r, again));
    require(request_round_trips(&r->rpc));
    check_request(&m, r);
    check_reply(r, (data[0] & 16) != 0);
    rpc_free(&r->rpc);
    rpc_free(&again->rpc);
    request_parser_free(fresh);
    return 0;
}
