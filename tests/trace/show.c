/* Formats records and RPC messages as transcript lines (see show.h). */
#include "tests/trace/show.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void
show_init(struct show *show, struct bytes *out)
{
    show->messages.count = show->sessions.count = 0;
    show->messages.prefix = '#';
    show->sessions.prefix = 'S';
    show->out = out;
}

const char *
name_of(struct names *names, const struct uuid *id)
{
    static char texts[4][24];
    static unsigned next;
    size_t i = 0;
    while (i < names->count && uuid_compare(&names->ids[i], id) != 0)
        i++;
    if (i == names->count) {
        assert(names->count < NAMES_MAX);
        names->ids[names->count++] = *id;
    }
    char *text = texts[next++ % 4];
    snprintf(text, sizeof texts[0], "%c%zu", names->prefix, i + 1);
    return text;
}

bool
name_find(const struct names *names, const char *name, struct uuid *ret_id)
{
    if (name[0] != names->prefix)
        return false;
    size_t number = strtoul(name + 1, NULL, 10);
    if (number < 1 || number > names->count)
        return false;
    *ret_id = names->ids[number - 1];
    return true;
}

static void
put_text(struct bytes *out, struct slice text)
{
    if (text.size <= 24)
        bytes_put_slice(out, text);
    else
        bytes_printf(out, "(%zu bytes)", text.size);
}

static void
put_columns(struct bytes *out, const uint64_t *columns, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        bytes_printf(out, "%s%" PRIu64, i == 0 ? "" : ",", columns[i]);
}

static void
show_publish(struct show *show, const struct record_publish *publish)
{
    struct bytes *out = show->out;
    bytes_printf(out, "publish %s", name_of(&show->messages, &publish->id));
    bytes_printf(out, " durability=%u body=", publish->fields.durability);
    put_text(out, publish->body);
    if (publish->key.size > 0) {
        bytes_put_text(out, " key=");
        put_text(out, publish->key);
    }
    if (publish->fields.delay_secs > 0)
        bytes_printf(out, " delay=%" PRIu32, publish->fields.delay_secs);
}

static void
show_settings(struct bytes *out, const struct record_settings_set *set)
{
    bytes_put_text(out, "settings");
    for (uint32_t i = 0; i < set->count; i++)
        bytes_printf(out, " %s=%" PRIu64, setting_info(set->items[i].id)->name,
                     set->items[i].value);
}

static void
show_session(struct show *show, const struct record *record)
{
    const struct record_session *fields = &record->session;
    bytes_printf(show->out, "%s", record_type_name(record->type));
    bytes_printf(show->out, " number=%" PRIu64, fields->session);
    if (record->type == RECORD_SESSION_OPEN || record->type == RECORD_SESSION_RESUME)
        bytes_printf(show->out, " id=%s capacity=%" PRIu32, name_of(&show->sessions, &fields->id),
                     fields->capacity);
    if (record->type == RECORD_SESSION_CAPACITY)
        bytes_printf(show->out, " capacity=%" PRIu32, fields->capacity);
}

static void
show_bulk(struct show *show, const struct record *record)
{
    const struct record_bulk *bulk = &record->bulk;
    bytes_printf(show->out, "%s count=%" PRIu32, record_type_name(record->type), bulk->count);
    bytes_printf(show->out, " from=%s", name_of(&show->messages, &bulk->first));
    bytes_printf(show->out, " to=%s", name_of(&show->messages, &bulk->last));
}

static void
show_record(struct show *show, const struct record *record)
{
    struct bytes *out = show->out;
    enum record_type type = record->type;
    bytes_put_text(out, ">   ");
    if (type == RECORD_PUBLISH) {
        show_publish(show, &record->publish);
    } else if (type == RECORD_SETTINGS_SET) {
        show_settings(out, &record->settings);
    } else if (type == RECORD_SESSION_OPEN || record_subject(type) == SUBJECT_SESSION) {
        show_session(show, record);
    } else if (record_subject(type) == SUBJECT_MESSAGE) {
        bytes_printf(out, "%s %s", record_type_name(type),
                     name_of(&show->messages, &record->message.id));
        if (type == RECORD_ASSIGN)
            bytes_printf(out, " to=%" PRIu64, record->message.session);
    } else if (type == RECORD_STATS_ROW) {
        bytes_printf(out, "stats-row at=%" PRIu64 " ", record->stats.at_secs);
        put_columns(out, record->stats.columns, STATS_COLUMNS);
    } else if (type == RECORD_USAGE_ROW) {
        bytes_printf(out, "usage-row at=%" PRIu64 " ", record->usage.at_secs);
        put_columns(out, record->usage.columns, USAGE_COLUMNS);
    } else if (type == RECORD_HISTORY_TRIM) {
        bytes_printf(out, "history-trim before=%" PRIu64, record->before_day);
    } else if (type == RECORD_REDRIVE || type == RECORD_PURGE) {
        show_bulk(show, record);
    } else {
        bytes_put_text(out, record_type_name(type));
    }
    bytes_put_text(out, "\n");
}

void
show_entry(struct show *show, struct slice entry)
{
    struct entry_reader reader;
    struct record record;
    enum status status = entry_open(&reader, entry);
    assert(status == ST_OK);
    bytes_printf(show->out, "> entry %s\n", reader.is_sync ? "synced" : "written");
    while ((status = entry_next(&reader, &record)) == ST_OK)
        show_record(show, &record);
    assert(status == ST_NOTFOUND);
}

static void
show_list(struct show *show, const struct reply *reply)
{
    bytes_put_text(show->out, "list");
    for (uint32_t i = 0; i < reply->row_count; i++)
        bytes_printf(show->out, " %s", name_of(&show->messages, &reply->rows[i].id));
}

static void
show_message(struct show *show, const struct reply *reply)
{
    const struct message_view *view = &reply->rows[0];
    bytes_printf(show->out, "message %s", name_of(&show->messages, &view->id));
    bytes_printf(show->out, " durability=%u body=", view->fields.durability);
    put_text(show->out, slice_of(view->body->data, view->fields.body_size));
}

static void
show_history(struct bytes *out, const struct reply *reply, uint32_t columns)
{
    bytes_put_text(out, "rows");
    for (uint32_t i = 0; i < reply->row_count; i++) {
        bytes_printf(out, " %" PRIu64 ":", reply->history[i].at_secs);
        put_columns(out, reply->history[i].columns, columns);
    }
}

static void
show_history_report(struct bytes *out, const struct history_report *history_report)
{
    bytes_printf(out, "%s deliveries=%" PRIu32, history_report->state, history_report->deliveries);
    for (uint32_t i = 0; i < history_report->count; i++) {
        const struct history_report_event *e = &history_report->events[i];
        bytes_printf(out, " %s", e->name);
        if (e->reason[0] != '\0')
            bytes_printf(out, ":%s", e->reason);
        if (e->session != 0)
            bytes_printf(out, "/%" PRIu64, e->session);
    }
}

static void
show_success(struct show *show, const struct reply *reply)
{
    struct bytes *out = show->out;
    switch (reply->shape) {
    case REPLY_STATUS:
    case REPLY_PRODUCER:
        bytes_put_text(out, "ok");
        break;
    case REPLY_ID:
        bytes_printf(out, "id=%s", name_of(&show->messages, &reply->id));
        break;
    case REPLY_SESSION:
        bytes_printf(out, "session=%s", name_of(&show->sessions, &reply->id));
        break;
    case REPLY_SUBSCRIBERS:
        bytes_printf(out, "subscribers=%" PRIu64, reply->number);
        break;
    case REPLY_LOGOUT:
        bytes_put_text(out, "logout");
        break;
    case REPLY_LIVESTATS:
        bytes_put_text(out, "live ");
        put_columns(out, reply->live, STATS_COLUMNS);
        break;
    case REPLY_LIST:
        show_list(show, reply);
        break;
    case REPLY_MESSAGE:
        show_message(show, reply);
        break;
    case REPLY_CONFIG:
        bytes_printf(out, "config memory-used=%" PRIu64, reply->config[SETTING_BASE_COUNT]);
        break;
    case REPLY_STATS:
        show_history(out, reply, STATS_COLUMNS);
        break;
    case REPLY_USAGE:
        show_history(out, reply, USAGE_COLUMNS);
        break;
    case REPLY_BULK:
        bytes_printf(out, "count=%" PRIu64 " %s", reply->number, reply->has_more ? "more" : "all");
        break;
    case REPLY_MEMBERS:
        break;
    case REPLY_MESSAGE_HISTORY:
        show_history_report(out, reply->history_report);
        break;
    }
}

static void
show_reply(struct show *show, const struct request *r)
{
    struct bytes *out = show->out;
    bytes_printf(out, "> reply %" PRIu64 " ", r->rpc.conn);
    if (r->reply.code != 0)
        bytes_printf(out, "refused %u", r->reply.code);
    else
        show_success(show, &r->reply);
    if (r->reply.after == AFTER_CLOSE)
        bytes_put_text(out, ", close");
    bytes_put_text(out, "\n");
}

static void
show_delivery(struct show *show, const struct delivery *d)
{
    struct bytes *out = show->out;
    bytes_printf(out, "> deliver %" PRIu64 " ", d->rpc.conn);
    if (d->has_id)
        bytes_printf(out, "%s ", name_of(&show->messages, &d->id));
    bytes_put_text(out, "body=");
    put_text(out, slice_of(d->body->data, d->fields.body_size));
    if (d->fields.key_size > 0) {
        bytes_put_text(out, " key=");
        put_text(out, slice_of(d->body->data + d->fields.body_size, d->fields.key_size));
    }
    bytes_put_text(out, "\n");
}

void
show_rpc(struct show *show, const struct rpc_msg *rpc)
{
    struct bytes *out = show->out;
    if (rpc->kind <= RPC_REFUSED) {
        show_reply(show, (const struct request *)(const void *)rpc);
    } else if (rpc->kind == RPC_DELIVERY) {
        show_delivery(show, (const struct delivery *)(const void *)rpc);
    } else if (rpc->kind == RPC_REVOCATION) {
        const struct revocation *revocation = (const struct revocation *)(const void *)rpc;
        bytes_printf(out, "> revocation %" PRIu64 " %s %s\n", rpc->conn,
                     revocation->cause == REVOKED_MOVED     ? "moved"
                     : revocation->cause == REVOKED_DELETED ? "deleted"
                                                            : "timed-out",
                     name_of(&show->messages, &revocation->id));
    } else if (rpc->kind == RPC_PUSH) {
        const struct push *push = (const struct push *)(const void *)rpc;
        bytes_printf(out, "> push %" PRIu64 " ", rpc->conn);
        put_columns(out, push->live, STATS_COLUMNS);
        bytes_put_text(out, "\n");
    } else if (rpc->kind == RPC_PROBE) {
        bytes_printf(out, "> probe %" PRIu64 "\n", rpc->conn);
    } else {
        bytes_printf(out, "> close %" PRIu64 "\n", rpc->conn);
    }
}
