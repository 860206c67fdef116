/* Formats the JSON reply to a completed request. delivery.c formats pushed messages,
 * and reason.c builds the failure texts.
 *
 * A reply is one object without spaces. The context comes first, followed by the fields
 * of the reply's shape in the order of the base protocol's examples.
 *
 * Publish and ack confirmations are the most frequent replies, and lists and statistics
 * are the longest. Their space is reserved in advance, so that writing them is only
 * copying. */
#include "protocol/websocket/reply.h"

#include "base/log.h"
#include "base/minmax.h"
#include "base/text/text.h"
#include "protocol/content/description.h"
#include "protocol/websocket/put.h"
#include "protocol/websocket/reason.h"
#include "rpc/transaction.h"

#include <assert.h>
#include <string.h>

#define SUCCESS         "\"status\":\"Success.\""
/* The maximum size of a list row: an id, five numbers and their commas. */
#define LIST_ROW_MAX    (UUID_TEXT_SIZE + 5 * (DECIMAL_MAX + 1))
#define HISTORY_ROW_MAX (10 * (DECIMAL_MAX + 1) + 2)
#define USAGE_FIGURES   5

static const char *const OUTCOME_FIELDS[PUBLISH_OUTCOMES] = {
    [PUBLISH_DUPLICATE] = ",\"duplicate\":true",
    [PUBLISH_JOB_CREATED] = ",\"job\":\"created\"",
    [PUBLISH_JOB_KEPT] = ",\"job\":\"kept\"",
    [PUBLISH_JOB_REPLACED] = ",\"job\":\"replaced\"",
    [PUBLISH_JOB_IN_FLIGHT] = ",\"job\":\"in_flight\"",
    [PUBLISH_JOB_REPLACED_STARTED] = ",\"job\":\"replaced\",\"started\":true",
};

/* Writes the opening brace and the request's context, if any. */
static void
put_begin(const struct request *r, struct bytes *out)
{
    bytes_put_u8(out, '{');
    if (r->context_size == 0)
        return;
    bytes_put_text(out, "\"context\":");
    bytes_put(out, r->context, r->context_size);
    bytes_put_u8(out, ',');
}

/* Appends the text `before`, then the id, then the text `after`. Inlining lets the compiler
 * compute the lengths of the texts. */
static inline void
put_id_field(struct bytes *out, const char *before, const struct uuid *id, const char *after)
{
    uint8_t *at = bytes_extend(out, strlen(before) + UUID_TEXT_SIZE + strlen(after));
    at = put_id(put_data(at, before, strlen(before)), id);
    (void)put_data(at, after, strlen(after));
}

static void
put_number_field(struct bytes *out, const char *before, uint64_t value)
{
    bytes_put_text(out, before);
    bytes_put_decimal(out, value);
}

static void
put_code(const struct request *r, struct slice reason, struct bytes *out)
{
    put_number_field(out, "\"status\":\"Failure.\",\"code\":", r->reply.code);
    bytes_put_text(out, ",\"reason\":\"");
    json_escape(out, reason);
    bytes_put_u8(out, '"');
}

static void
put_failure(const struct request *r, bool is_extended, struct bytes *out)
{
    struct bytes reason = {0};
    if (is_extended && r->reply.code == FAILURE_DELAY)
        bytes_put_text(&reason, REASON_EXTENDED_DELAY);
    else
        reason_put(r, &reason);
    put_code(r, slice_of(reason.data, reason.size), out);
    bytes_fini(&reason);
    if (r->rpc.kind == RPC_TRANSACTION && r->reply.number != 0)
        put_number_field(out, ",\"index\":", r->reply.number - 1);
}

/* Writes the ids of the messages that a transaction has published. */
static void
put_ids(const struct transaction *t, struct bytes *out)
{
    bytes_put_text(out, ",\"ids\":[");
    for (uint32_t i = 0; i < t->send_count; i++)
        put_id_field(out, i == 0 ? "\"" : ",\"", &t->sends[i].id, "\"");
    bytes_put_u8(out, ']');
}

static void
put_livestats(const uint64_t *live, struct bytes *out)
{
    bytes_put_text(out, SUCCESS ",\"csv\":\"");
    for (size_t i = 0; i < STATS_COLUMNS; i++) {
        if (i > 0)
            bytes_put_u8(out, ',');
        bytes_put_decimal(out, live[i]);
    }
    bytes_put_u8(out, '"');
}

static uint8_t *
put_column(uint8_t *at, uint64_t value)
{
    *at++ = ',';
    return put_decimal(at, value);
}

/* Appends the dead-letter columns to a CSV row of a message list: the reason, the time,
 * and any text with which the consumer rejected the message. That text is the last
 * column, so commas in it are harmless. reason_new() has already removed its line
 * breaks. */
static void
put_dead_letter(const struct message_view *view, struct bytes *out)
{
    bytes_put_u8(out, ',');
    bytes_put_text(out, view->dead_reason);
    put_number_field(out, ",", view->dead_ms / 1000);
    if (view->dead_text == NULL)
        return;
    bytes_put_u8(out, ',');
    json_escape(out, blob_slice(view->dead_text));
}

static void
put_list(const struct reply *reply, struct bytes *out)
{
    bytes_put_text(out, SUCCESS ",\"csv\":\"");
    for (uint32_t i = 0; i < reply->row_count; i++) {
        const struct message_view *view = &reply->rows[i];
        bytes_reserve(out, LIST_ROW_MAX);
        uint8_t *at = put_id(out->data + out->size, &view->id);
        at = put_column(at, message_frame_size(view));
        at = put_column(at, view->fields.delay_secs);
        at = put_column(at, view->fields.durability);
        /* Only a conversion finds out whether the body of an AMQP message is text. */
        bool is_amqp = view->fields.attributes_kind == ATTRIBUTES_AMQP091;
        at = put_column(at, is_amqp ? BODY_AMQP : body_public_type(view->fields.type));
        at = put_column(at, view->fields.received_ms / 1000);
        out->size = (size_t)(at - out->data);
        if (reply->has_names)
            bytes_put_u8(out, ',');
        if (reply->has_names && view->name != NULL)
            json_escape(out, blob_slice(view->name));
        if (reply->is_detailed)
            put_dead_letter(view, out);
        bytes_put_text(out, "\\n");
    }
    bytes_put_u8(out, '"');
}

/* Writes a corrupt message as the base protocol specifies, with its raw contents in
 * base64 if they are available. */
static void
put_damaged(const struct message_view *view, struct bytes *out)
{
    put_id_field(out, "{\"id\":\"", &view->id, "\",\"damaged\":true");
    if (view->body != NULL) {
        bytes_put_text(out, ",\"file\":");
        content_put_string(out, blob_slice(view->body), true);
    }
    bytes_put_u8(out, '}');
}

/* Writes the attributes that an operator can search for but that a delivery omits, if any. */
static void
put_properties(const struct message_view *view, struct bytes *out)
{
    struct description d;
    size_t begin = out->size;
    description_init(&d, &view->id, view->body, &view->fields);
    for (size_t i = d.delivered_count; i < d.attribute_count - d.label_count; i++) {
        const struct attribute *a = &d.attributes[i];
        if (description_is_hidden(&d, i))
            continue;
        bytes_put_text(out, out->size == begin ? ",\"properties\":{" : ",");
        content_put_string(out, a->name, false);
        bytes_put_u8(out, ':');
        content_put_string(out, a->value, a->type == ATTRIBUTE_BINARY);
    }
    if (out->size > begin)
        bytes_put_u8(out, '}');
    description_fini(&d);
}

static void
put_message(const struct reply *reply, struct body_gap *gap, struct bytes *out)
{
    const struct message_view *view = &reply->rows[0];
    put_id_field(out, SUCCESS ",\"id\":\"", &view->id, "\",\"msg\":");
    if (view->is_damaged || view->body == NULL) {
        put_damaged(view, out);
    } else {
        struct dead_delivery d = {{.id = view->id,
                                   .has_id = true,
                                   .has_dead_letter = true,
                                   .body = view->body,
                                   .fields = view->fields},
                                  view->dead_letter};
        delivery_format_around(&d.delivery, gap, out);
        put_properties(view, out);
    }
    put_number_field(out, ",\"len\":", message_frame_size(view));
    put_number_field(out, ",\"delay\":", view->fields.delay_secs);
    put_number_field(out, ",\"durability\":", view->fields.durability);
}

static void
put_setting(struct bytes *out, const char *name, bool is_writable, uint64_t value, bool is_level)
{
    bytes_put_text(out, ",\"");
    bytes_put_text(out, name);
    bytes_put_text(out, is_writable ? "\":[\"w\"," : "\":[\"r\",");
    if (is_level && value <= LOG_DEBUG) {
        bytes_put_u8(out, '"');
        bytes_put_text(out, log_level_name((enum log_level)value));
        bytes_put_u8(out, '"');
    } else {
        bytes_put_decimal(out, value);
    }
    bytes_put_u8(out, ']');
}

static void
put_config(const struct reply *reply, struct bytes *out)
{
    bytes_put_text(out, SUCCESS);
    for (int i = 0; i < SETTING_BASE_COUNT; i++) {
        const struct setting_info *info = setting_info((enum setting_id)i);
        put_setting(out, info->name, info->is_writable, reply->config[i], i == SETTING_LOG_LEVEL);
        /* The base protocol lists messages-memory-used at this position. */
        if (i == SETTING_MAX_MESSAGES_MEMORY)
            put_setting(out, reason_setting_name(SETTING_BASE_COUNT), false,
                        reply->config[SETTING_BASE_COUNT], false);
    }
}

static void
put_stats(const struct reply *reply, struct bytes *out)
{
    bytes_put_text(out, SUCCESS ",\"csv\":\"");
    bytes_reserve(out, (size_t)reply->row_count * HISTORY_ROW_MAX + 1);
    uint8_t *at = out->data + out->size;
    for (uint32_t i = 0; i < reply->row_count; i++) {
        const struct stats_row_view *row = &reply->history[i];
        at = put_decimal(at, row->at_secs);
        for (size_t c = 0; c < STATS_COLUMNS; c++)
            at = put_column(at, row->columns[c]);
        at = PUT_LITERAL(at, "\\n");
    }
    *at++ = '"';
    out->size = (size_t)(at - out->data);
    assert(out->size <= out->capacity);
}

static void
put_usage(const struct reply *reply, const struct reply_names *names, struct bytes *out)
{
    bytes_put_text(out, SUCCESS ",\"csv\":\"");
    for (uint32_t i = 0; i < reply->row_count; i++) {
        const struct stats_row_view *row = &reply->history[i];
        bytes_put_decimal(out, row->at_secs);
        for (size_t c = 0; c < USAGE_FIGURES; c++) {
            bytes_put_u8(out, ',');
            bytes_put_decimal(out, row->columns[c]);
        }
        bytes_put_u8(out, ',');
        json_escape(out, slice_from_text(names->instance_type));
        bytes_put_u8(out, ',');
        json_escape(out, slice_from_text(names->region));
        bytes_put_text(out, row->has_ipv4 != 0 ? ",1\\n" : ",0\\n");
    }
    bytes_put_u8(out, '"');
}

/* Writes the paging fields: whether there may be more messages, and the id from which
 * to continue. Also writes the members that the broker has added. */
static void
put_rest(const struct request *request, struct bytes *out)
{
    const struct reply *reply = &request->reply;
    if (request->rpc.kind == RPC_ADMIN && request->admin != NULL &&
        request->admin->members.size > 0) {
        bytes_put_u8(out, ',');
        bytes_put(out, request->admin->members.data, request->admin->members.size);
    }
    bytes_put_text(out, reply->has_more ? ",\"more\":true" : ",\"more\":false");
    if (!uuid_is_zero(&reply->id))
        put_id_field(out, ",\"last\":\"", &reply->id, "\"");
}

static void
put_bulk(const struct reply *reply, struct bytes *out)
{
    put_number_field(out, SUCCESS ",\"count\":", reply->number);
    if (reply->lag > 0)
        put_number_field(out, ",\"lag\":", reply->lag);
}

/* Writes a message's history. Each CSV row has the time in milliseconds (empty if
 * unknown), the event, the reason and the session (empty if none). */
static void
put_history_report(const struct history_report *history_report, struct bytes *out)
{
    put_id_field(out, SUCCESS ",\"id\":\"", &history_report->id, "\"");
    bytes_printf(out, ",\"state\":\"%s\"", history_report->state);
    put_number_field(out, ",\"deliveries\":", history_report->deliveries);
    put_number_field(out, ",\"dropped\":", history_report->dropped);
    if (history_report->lease_until_ms != 0)
        put_number_field(out, ",\"leaseuntil\":", history_report->lease_until_ms);
    if (history_report->text_size > 0) {
        bytes_put_text(out, ",\"text\":\"");
        json_escape(out, slice_of(history_report->text, history_report->text_size));
        bytes_put_u8(out, '"');
    }
    bytes_put_text(out, ",\"csv\":\"");
    for (uint32_t i = 0; i < history_report->count; i++) {
        const struct history_report_event *e = &history_report->events[i];
        if (e->at_ms != 0)
            bytes_put_decimal(out, e->at_ms);
        bytes_printf(out, ",%s,%s,", e->name, e->reason);
        if (e->session != 0)
            bytes_put_decimal(out, e->session);
        bytes_put_text(out, "\\n");
    }
    bytes_put_u8(out, '"');
}

/* Completes a successful reply. The reply to a login in extended mode ends with the
 * queue's settings. */
static void
put_end(const struct request *r, struct bytes *out)
{
    if (r->rpc.kind == RPC_LOGIN && r->login->is_extended) {
        const struct login_settings *settings = &r->login->settings;
        put_number_field(out, ",\"settings\":{\"max-message-bytes\":",
                         min_u64(settings->max_message_bytes, LIMIT_TEXT_MESSAGE_BYTES));
        put_number_field(out, ",\"consumer-timeout-secs\":", settings->consumer_timeout_secs);
        put_number_field(out, ",\"max-subscriber-capacity\":", settings->max_capacity);
        if (settings->ack_timeout_secs != 0)
            put_number_field(out, ",\"ack-timeout-secs\":", settings->ack_timeout_secs);
        bytes_put_text(out, r->login->has_batches ? "},\"batch\":true" : "}");
    }
    bytes_put_u8(out, '}');
}

void
reply_format_result(const struct request *request, struct slice output, struct bytes *out)
{
    put_begin(request, out);
    if (request->reply.code == 0) {
        bytes_put_text(out, SUCCESS ",\"result\":");
        bytes_put_slice(out, output);
    } else {
        put_code(request, output, out);
    }
    bytes_put_u8(out, '}');
}

void
reply_format_around(const struct request *request,
                    const struct reply_names *names,
                    struct body_gap *gap,
                    struct bytes *out)
{
    const struct reply *reply = &request->reply;
    bytes_reserve(out, request->context_size + 128u);
    put_begin(request, out);
    if (reply->code != 0) {
        put_failure(request, names->is_extended, out);
        bytes_put_u8(out, '}');
        return;
    }
    switch (reply->shape) {
    case REPLY_STATUS:
        bytes_put_text(out, SUCCESS);
        if (request->rpc.kind == RPC_TRANSACTION)
            put_ids(request->transaction, out);
        break;
    case REPLY_ID:
        put_id_field(out, "\"id\":\"", &reply->id, "\"," SUCCESS);
        if (request->rpc.kind == RPC_SETTLE && request->settle.holds_queue)
            bytes_put_text(out, reply->number != 0 ? ",\"held\":true" : ",\"held\":false");
        else if (reply->number != PUBLISH_STORED && reply->number < PUBLISH_OUTCOMES)
            bytes_put_text(out, OUTCOME_FIELDS[reply->number]);
        break;
    case REPLY_SESSION:
        put_id_field(out, SUCCESS ",\"sessionid\":\"", &reply->id, "\"");
        if (request->rpc.kind == RPC_LOGIN && request->login->is_extended && reply->number != 0)
            put_number_field(out, ",\"resent\":", reply->number - 1);
        break;
    case REPLY_PRODUCER:
        put_id_field(out, SUCCESS ",\"producerid\":\"", &reply->id, "\"");
        break;
    case REPLY_SUBSCRIBERS:
        put_number_field(out, SUCCESS ",\"subscribers\":", reply->number);
        break;
    case REPLY_LOGOUT:
        bytes_put_text(out, "\"status\":\"Logout Success.\"");
        break;
    case REPLY_LIVESTATS:
        put_livestats(reply->live, out);
        break;
    case REPLY_LIST:
        put_list(reply, out);
        if (reply->is_detailed || reply->has_names)
            put_rest(request, out);
        break;
    case REPLY_MESSAGE:
        put_message(reply, gap, out);
        break;
    case REPLY_CONFIG:
        put_config(reply, out);
        break;
    case REPLY_STATS:
        put_stats(reply, out);
        break;
    case REPLY_USAGE:
        put_usage(reply, names, out);
        break;
    case REPLY_BULK:
        put_bulk(reply, out);
        put_rest(request, out);
        break;
    case REPLY_MEMBERS:
        bytes_put_text(out, SUCCESS ",");
        bytes_put(out, request->admin->members.data, request->admin->members.size);
        break;
    case REPLY_MESSAGE_HISTORY:
        put_history_report(reply->history_report, out);
        break;
    }
    put_end(request, out);
}
