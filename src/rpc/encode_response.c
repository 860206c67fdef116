/* Encodes and decodes the RPC messages that the leader sends to a gateway: replies,
 * deliveries and other unsolicited messages. */
#include "rpc/encoding.h"

#include "base/mem.h"
#include "rpc/api_request.h"
#include "rpc/client_batch.h"
#include "rpc/transaction.h"

#include <string.h>

#define ACK_TIMEOUT_SINCE 3 /* The format version with ack_timeout_secs in the reply to a login. */

/* The most frequent replies have compact encodings. */
enum reply_form {
    FORM_COMPLETE,
    FORM_ID,      /* Success with an id. */
    FORM_SETTLED, /* Success with the id from the request. */
};

enum body_form {
    BODY_INLINE,
    /* The body is omitted because it equals that of the previous delivery. The
     * message's fields are still encoded. */
    BODY_AS_BEFORE,
    /* The body and fields are omitted, and the receiver finds them in its own state by
     * message id. */
    BODY_NAMED,
};

static void
code_dead_letter(struct codec *c, struct dead_letter_info *dead_letter)
{
    code_interned_string(c, &dead_letter->reason);
    if (dead_letter->reason == NULL)
        return;
    CODE(c, dead_letter->at_ms);
    CODE(c, dead_letter->deliveries);
}

/* Encodes or decodes a message whose body is not sent, because the receiver looks it up
 * by id in its own replicated state. A message that is replayed from a topic's archive
 * has the same id as the original. The is_replayed flag is therefore sent and compared,
 * so that a lagging node does not use the original by mistake. */
static void
code_named(struct codec *c,
           const struct uuid *id,
           struct blob **body,
           struct message_fields *fields)
{
    fields->is_replayed = code_number(c, fields->is_replayed, 1) != 0;
    if (!codec_reads(c) || c->in.bad)
        return;
    struct codec_message found = c->find_cb(c->ctx, id);
    if (found.body == NULL || found.fields->is_replayed != fields->is_replayed) {
        c->lacks_body = true;
        return;
    }
    *body = blob_get(found.body);
    *fields = *found.fields;
}

static void
code_body(struct codec *c,
          enum body_form form,
          const struct uuid *id,
          struct blob **body,
          struct message_fields *fields)
{
    CODE_UP_TO(c, form, BODY_NAMED);
    if (form == BODY_NAMED) {
        code_named(c, id, body, fields);
        return;
    }
    code_message_fields(c, fields);
    if (form == BODY_AS_BEFORE && c->last_body == NULL) {
        c->lacks_body = true; /* The gateway has skipped a message (gateway/undecodable.c). */
        return;
    }
    if (form == BODY_INLINE)
        code_blob(c, body);
    else if (codec_reads(c))
        *body = blob_get(c->last_body);
    c->in.bad |= *body == NULL || (*body)->size < message_fields_blob_bytes(fields);
}

static enum body_form
form_of(const struct codec *c, const struct message_fields *fields)
{
    return c->uses_body_refs && fields->durability > 0 ? BODY_NAMED : BODY_INLINE;
}

/* --- Replies --- */

static void
code_view(struct codec *c, const struct reply *reply, struct message_view *v)
{
    CODE_ID(c, v->id);
    CODE(c, v->is_damaged);
    if (reply->shape == REPLY_MESSAGE) {
        code_body(c, BODY_INLINE, &v->id, &v->body, &v->fields);
        code_dead_letter(c, &v->dead_letter);
        return;
    }
    code_message_fields(c, &v->fields);
    if (reply->has_names)
        code_blob(c, &v->name);
    if (!reply->is_detailed)
        return;
    code_interned_string(c, &v->dead_reason);
    code_blob(c, &v->dead_text);
    CODE(c, v->dead_ms);
}

static void
code_numbers(struct codec *c, uint64_t *numbers, size_t count)
{
    for (size_t i = 0; i < count; i++)
        CODE(c, numbers[i]);
}

static void
code_history_report(struct codec *c, struct history_report *s)
{
    CODE_ID(c, s->id);
    code_interned_string(c, &s->state);
    CODE(c, s->lease_until_ms);
    CODE(c, s->deliveries);
    CODE(c, s->dropped);
    CODE_TEXT(c, s->text, s->text_size);
    CODE_UP_TO(c, s->count, HISTORY_REPORT_MAX);
    for (uint32_t i = 0; i < s->count; i++) {
        CODE(c, s->events[i].at_ms);
        CODE(c, s->events[i].session);
        code_interned_string(c, &s->events[i].name);
        code_interned_string(c, &s->events[i].reason);
    }
}

/* Encodes or decodes the reply fields that only admin requests use. */
static void
code_admin_reply(struct codec *c, struct reply *r, struct admin_fields *admin)
{
    CODE(c, r->has_more);
    CODE(c, r->is_detailed);
    CODE(c, r->has_names);
    CODE_UP_TO(c, r->row_count, r->shape == REPLY_MESSAGE ? 1 : UINT32_MAX);
    if (r->shape == REPLY_BULK)
        CODE(c, r->lag);
    if (r->shape == REPLY_LIVESTATS)
        code_numbers(c, r->live, STATS_COLUMNS);
    if (CODE_ARRAY(c, r->rows, r->row_count))
        for (uint32_t i = 0; i < r->row_count; i++)
            code_view(c, r, &r->rows[i]);
    if (CODE_ARRAY(c, r->history, r->row_count)) {
        for (uint32_t i = 0; i < r->row_count; i++) {
            CODE(c, r->history[i].at_secs);
            code_numbers(c, r->history[i].columns, STATS_COLUMNS);
            CODE(c, r->history[i].has_ipv4);
        }
    }
    if (CODE_ARRAY(c, r->config, SETTING_BASE_COUNT + 1))
        code_numbers(c, r->config, SETTING_BASE_COUNT + 1);
    if (CODE_ARRAY(c, r->history_report, 1))
        code_history_report(c, r->history_report);
    code_buffer(c, &admin->members);
    if (r->rows == NULL && (r->history == NULL || r->is_detailed || r->has_names))
        r->row_count = 0;
}

static void
code_login_reply(struct codec *c, struct login_fields *login)
{
    code_login_token(c, &login->login_token);
    CODE(c, login->settings.max_message_bytes);
    CODE(c, login->settings.consumer_timeout_secs);
    CODE(c, login->settings.max_capacity);
    if (code_has(c, ACK_TIMEOUT_SINCE, false))
        CODE(c, login->settings.ack_timeout_secs);
    CODE_TEXT(c, login->node.address, login->node.address_size);
}

static void
code_late_delay(struct codec *c, struct late_delay *late)
{
    CODE(c, late->delay_ms);
    CODE(c, late->lifetime_ms);
}

static void
code_batch_results(struct codec *c, struct client_batch *batch)
{
    for (uint32_t i = 0; i < batch->count; i++) {
        struct client_batch_entry *entry = &batch->entries[i];
        uint64_t code =
            code_number(c, entry->code == 0 ? entry->outcome : entry->code, FAILURE_END - 1);
        entry->outcome = code < PUBLISH_OUTCOMES ? (uint8_t)code : PUBLISH_STORED;
        entry->code = code < PUBLISH_OUTCOMES ? 0 : (uint16_t)code;
        if (entry->code == 0 && batch->publishes != NULL)
            CODE_ID(c, entry->id);
        else if (failure_is_late_delay(entry->code))
            code_late_delay(c, &entry->late);
    }
}

/* The request may have the route of an earlier reply, which a failover has discarded. */
static void
code_route(struct codec *c, struct blob **route)
{
    if (codec_reads(c)) {
        blob_put(*route);
        *route = NULL;
    }
    code_blob(c, route);
}

static void
code_send_results(struct codec *c, struct transaction *t)
{
    for (uint32_t i = 0; i < t->send_count; i++) {
        struct transaction_send *send = &t->sends[i];
        if (!t->has_send_results)
            CODE_ID(c, send->id);
        else if (CODE_UP_TO(c, send->result, SEND_SKIPPED) >= SEND_OVERFLOWED)
            CODE_UP_TO(c, send->code, FAILURE_END - 1);
        if (send->is_lookup)
            code_route(c, &send->route);
    }
    for (uint32_t i = 0; t->is_plain_publish && i < t->settlement_count; i++)
        CODE_UP_TO(c, t->settlements[i].code, FAILURE_END - 1);
}

static void
code_reply(struct codec *c, struct request *request)
{
    struct reply *r = &request->reply;
    enum rpc_kind kind = request->rpc.kind;
    enum reply_form form = FORM_COMPLETE;
    if (r->code == 0 && r->shape == REPLY_ID && r->number == 0 && kind != RPC_LOGIN)
        form = kind == RPC_SETTLE ? FORM_SETTLED : FORM_ID;
    if (CODE_UP_TO(c, form, kind == RPC_SETTLE ? FORM_SETTLED : FORM_ID) != FORM_COMPLETE) {
        r->shape = REPLY_ID;
        if (form == FORM_ID)
            CODE_ID(c, r->id);
        else
            r->id = request->settle.id;
        return;
    }
    CODE_UP_TO(c, r->code, FAILURE_END - 1);
    CODE_UP_TO(c, r->shape, REPLY_MEMBERS);
    CODE_UP_TO(c, r->after, AFTER_LOGOUT);
    if (failure_is_late_delay(r->code))
        code_late_delay(c, &r->late);
    else if (code_number(c, !uuid_is_zero(&r->id), 1) != 0)
        CODE_ID(c, r->id);
    CODE(c, r->number);
    code_optional_setting(c, &r->setting);
    if (kind == RPC_LOGIN)
        code_login_reply(c, request->login);
    if (kind == RPC_ADMIN)
        code_admin_reply(c, r, request->admin);
    if (kind == RPC_BATCH && r->code == 0)
        code_batch_results(c, request->batch);
    if (kind == RPC_TRANSACTION && r->code == 0)
        code_send_results(c, request->transaction);
}

/* --- Replies to API requests --- */

static void
code_received(struct codec *c, struct api_message *m)
{
    CODE_ID(c, m->handle.id);
    CODE(c, m->handle.lease);
    CODE(c, m->deliveries);
    CODE(c, m->first_ms);
    CODE(c, m->until_ms);
    code_string(c, m->source_queue, sizeof m->source_queue);
    code_dead_letter(c, &m->dead_letter);
    m->sequence = uuid7_sequence(&m->handle.id);
    code_body(c, c->is_for_log ? BODY_NAMED : form_of(c, &m->fields), &m->handle.id, &m->body,
              &m->fields);
}

static void
code_all_received(struct codec *c, struct api_request *api_request)
{
    uint32_t count = (uint32_t)code_number(c, api_request->message_count, api_request->entries);
    if (count > 0 && codec_reads(c))
        api_request->messages = mem_calloc(count, sizeof *api_request->messages);
    api_request->message_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct api_message *m = &api_request->messages[api_request->message_count];
        code_received(c, m);
        if (m->body != NULL)
            api_request->message_count++;
        else
            memset(m, 0, sizeof *m);
    }
}

static void
code_queue(struct codec *c, struct api_queue *q)
{
    /* If the version lacks a setting, no queue can have changed it. Only the settings of the base
     * protocol have defaults that depend on the tier. */
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (code_has(c, setting_info(id)->since, false))
            CODE(c, q->settings[id]);
        else if (codec_reads(c))
            q->settings[id] = setting_default(TIER_STANDARD, id);
    code_string(c, q->dead_letter_queue, sizeof q->dead_letter_queue);
    CODE(c, q->created_ms);
    CODE(c, q->changed_ms);
    CODE(c, q->waiting);
    CODE(c, q->delayed);
    CODE(c, q->in_flight);
    CODE(c, q->dead);
    CODE(c, q->archive_since_ms);
    CODE(c, q->subscriptions);
}

static void
code_queues(struct codec *c, struct api_request *api_request)
{
    size_t count = 1;
    if (api_request->operation == API_QUEUE_LIST)
        count = CODE_UP_TO(c, api_request->listed_count, API_LIST_COUNT);
    if (!CODE_ARRAY(c, api_request->info, count))
        count = api_request->listed_count = 0;
    for (size_t i = 0; i < count; i++)
        code_queue(c, &api_request->info[i]);
}

/* Encodes or decodes only the task fields that API replies show. */
static void
code_task(struct codec *c, struct queue_task *task)
{
    CODE_ID(c, task->id);
    CODE_UP_TO(c, task->kind, TASK_PROMOTE); /* No reply has a restore. */
    CODE_UP_TO(c, task->state, TASK_FAILED);
    CODE(c, task->failure);
    CODE(c, task->rate);
    CODE(c, task->started_ms);
    CODE(c, task->ended_ms);
    CODE(c, task->moved);
    CODE(c, task->total);
    CODE(c, task->before_ms);
    CODE(c, task->target);
    code_string(c, task->target_name, sizeof task->target_name);
}

static void
code_result(struct codec *c, const struct api_request *api_request, struct api_result *r)
{
    CODE_UP_TO(c, r->code, FAILURE_END - 1);
    CODE(c, r->until_ms);
    CODE(c, r->lease);
    if (api_request->operation != API_SEND)
        return;
    CODE_ID(c, r->id);
    CODE(c, r->sequence);
    if (r->code == FAILURE_BODY_SIZE)
        CODE(c, r->max_bytes);
}

static void
code_api_reply(struct codec *c, struct api_request *api_request)
{
    CODE_UP_TO(c, api_request->code, FAILURE_END - 1);
    if (api_request->operation == API_RECEIVE || api_request->operation == API_PEEK) {
        CODE(c, api_request->flags);
        CODE(c, api_request->has_backlog);
        code_all_received(c, api_request);
        return;
    }
    if (api_request->operation < API_QUEUE_CREATE) {
        for (unsigned i = 0; i < api_request->entries; i++)
            code_result(c, api_request, &api_request->results[i]);
        return;
    }
    CODE(c, api_request->is_new);
    CODE(c, api_request->ready_count);
    CODE(c, api_request->consumer_count);
    CODE(c, api_request->has_more);
    code_buffer(c, &api_request->names);
    code_blob(c, &api_request->metadata);
    code_optional_setting(c, &api_request->differing_setting);
    code_queues(c, api_request);
    CODE(c, api_request->task_count);
    if (!CODE_ARRAY(c, api_request->tasks, api_request->task_count))
        api_request->task_count = 0;
    for (uint32_t i = 0; i < api_request->task_count; i++)
        code_task(c, &api_request->tasks[i]);
}

/* --- Unsolicited messages --- */

static void
code_delivery(struct codec *c, struct delivery *d)
{
    enum body_form form =
        d->has_id && (c->is_for_log || !d->is_presettled) ? form_of(c, &d->fields) : BODY_INLINE;
    if (form == BODY_INLINE && d->body == c->last_body)
        form = BODY_AS_BEFORE;
    if (CODE(c, d->has_id))
        CODE_ID(c, d->id);
    if (CODE(c, d->is_presettled))
        code_rpc_seq(c, &d->rpc);
    CODE(c, d->deliveries);
    if (CODE(c, d->was_acquired))
        CODE(c, d->shows_count);
    unsigned rare_flags = (unsigned)d->is_browsed | (unsigned)d->is_returned << 1;
    CODE_UP_TO(c, rare_flags, 3);
    if (codec_reads(c)) {
        d->is_browsed = (rare_flags & 1) != 0;
        d->is_returned = (rare_flags & 2) != 0;
    }
    if (d->is_browsed)
        CODE_ID(c, d->position);
    if (d->has_dead_letter)
        code_dead_letter(c, &((struct dead_delivery *)(void *)d)->dead_letter);
    code_body(c, form, &d->id, &d->body, &d->fields);
    if (d->body == NULL)
        return;
    d->charge_bytes = d->body->size + DELIVERY_EXTRA_BYTES;
    if (c->is_for_log || c->last_body == d->body)
        return;
    blob_put(c->last_body);
    c->last_body = blob_get(d->body);
}

static void
code_push(struct codec *c, struct push *push)
{
    code_buffer(c, &push->event);
    if (push->event.size > 0)
        CODE(c, push->event_number);
    else
        code_numbers(c, push->live, STATS_COLUMNS);
}

static void
code_down(struct codec *c, struct rpc_msg *rpc)
{
    void *complete = rpc;
    if (rpc_is_request(rpc->kind))
        code_rpc_seq(c, rpc);
    if (rpc->kind <= RPC_REFUSED) {
        code_reply(c, complete);
    } else if (rpc->kind == RPC_API_REQUEST) {
        code_api_reply(c, complete);
    } else if (rpc->kind == RPC_DELIVERY) {
        code_delivery(c, complete);
    } else if (rpc->kind == RPC_PUSH) {
        code_push(c, complete);
    } else if (rpc->kind == RPC_DRAINED) {
        CODE(c, ((struct drained *)complete)->drain);
        CODE(c, ((struct drained *)complete)->code);
        CODE(c, ((struct drained *)complete)->ready_count);
    } else if (rpc->kind == RPC_CLOSE) {
        /* A later release may have more reasons. */
        uint64_t reason = code_number(c, rpc->end_reason, UINT8_MAX);
        rpc->end_reason = (reason < END_REASON_COUNT ? reason : END_LOST) & 0xf;
    } else if (rpc->kind == RPC_REVOCATION) {
        struct revocation *revocation = complete;
        CODE_ID(c, revocation->id);
        CODE_UP_TO(c, revocation->cause, REVOKED_TIMED_OUT);
        CODE_SINCE(c, WITHDRAWN_SINCE, revocation->awaits_settlement);
    }
}

void
encode_response(struct codec *c, struct rpc_msg *rpc)
{
    size_t begin = encoded_begin(c, rpc->kind);
    /* has_dead_letter is encoded first, because the decoder needs it to choose between
     * allocating a struct delivery and the larger struct dead_delivery. */
    if (rpc->kind == RPC_DELIVERY)
        CODE(c, ((struct delivery *)(void *)rpc)->has_dead_letter);
    code_down(c, rpc);
    encoded_end(c->out, begin);
}

static enum status
read_down(struct codec *c, struct rpc_msg *rpc)
{
    c->lacks_body = false;
    code_down(c, rpc);
    if (!reader_done(&c->in))
        return ST_INVALID;
    return c->lacks_body ? ST_AGAIN : ST_OK;
}

enum status
decode_reply(struct codec *c, const struct encoded_msg *item, struct rpc_msg *asked)
{
    if (item->kind != asked->kind)
        return ST_INVALID;
    rpc_clear_reply(asked);
    encoded_open(c, item);
    return read_down(c, asked);
}

/* Returns the allocation size of an unsolicited message, or 0 if the leader never sends
 * this kind unsolicited. */
static size_t
unsolicited_size(enum rpc_kind kind, bool has_dead_letter)
{
    if (kind == RPC_DELIVERY)
        return has_dead_letter ? sizeof(struct dead_delivery) : sizeof(struct delivery);
    if (kind == RPC_PUSH)
        return sizeof(struct push);
    if (kind == RPC_REVOCATION)
        return sizeof(struct revocation);
    if (kind == RPC_DRAINED)
        return sizeof(struct drained);
    bool is_bare = kind == RPC_PROBE || kind == RPC_CLOSE || kind == RPC_CLOSED;
    return is_bare ? sizeof(struct signal) : 0;
}

enum status
decode_push(struct codec *c, const struct encoded_msg *item, struct rpc_msg **ret_rpc)
{
    encoded_open(c, item);
    bool has_dead_letter = item->kind == RPC_DELIVERY && code_number(c, 0, 1) != 0;
    size_t size = unsolicited_size(item->kind, has_dead_letter);
    if (size == 0)
        return ST_INVALID;
    struct rpc_msg *rpc = memset(mem_alloc(size), 0, size);
    *rpc = (struct rpc_msg){.conn = item->conn, .kind = item->kind};
    if (has_dead_letter)
        ((struct delivery *)(void *)rpc)->has_dead_letter = true;
    enum status st = read_down(c, rpc);
    if (st == ST_OK)
        *ret_rpc = rpc;
    else
        rpc_free(rpc);
    return st;
}
