/* Items that come from the leader: answers, and what a client is told unasked. */
#include "rpc/encoding.h"

#include "base/mem.h"
#include "rpc/api_request.h"

#include <string.h>

/* The replies that there are millions of have short forms. */
enum reply_form {
    FORM_WHOLE,
    FORM_ID,      /* success, and an id */
    FORM_SETTLED, /* success, and the id of the request */
};

enum body_form {
    BODY_ALONG,
    BODY_AS_BEFORE, /* of the delivery before; the fields are its own */
    BODY_NAMED,     /* body and fields are in the state */
};

static void
code_death(struct codec *c, struct death *death)
{
    code_word(c, &death->reason);
    if (death->reason == NULL)
        return;
    CODE(c, death->at_ms);
    CODE(c, death->deliveries);
}

/* A replay brings a message again with its id, so a node that lags may have the earlier one. */
static void
code_named(struct codec *c,
           const struct uuid *id,
           struct blob **body,
           struct message_fields *fields)
{
    CODE(c, fields->is_replayed);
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
    if (form == BODY_ALONG)
        code_blob(c, body);
    else if (codec_reads(c) && c->last_body != NULL)
        *body = blob_get(c->last_body);
    c->in.bad |= *body == NULL || (*body)->size < message_fields_blob_bytes(fields);
}

static enum body_form
form_of(const struct codec *c, const struct message_fields *fields)
{
    return c->names_bodies && fields->durability > 0 ? BODY_NAMED : BODY_ALONG;
}

/* --- Replies --- */

static void
code_view(struct codec *c, const struct reply *reply, struct message_view *v)
{
    CODE_ID(c, v->id);
    CODE(c, v->is_damaged);
    if (reply->shape == REPLY_MESSAGE) {
        code_body(c, BODY_ALONG, &v->id, &v->body, &v->fields);
        code_death(c, &v->death);
        return;
    }
    code_message_fields(c, &v->fields);
    if (!reply->is_detailed)
        return;
    code_word(c, &v->dead_reason);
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
code_story(struct codec *c, struct message_story *s)
{
    CODE_ID(c, s->id);
    code_word(c, &s->place);
    CODE(c, s->lease_until_ms);
    CODE(c, s->deliveries);
    CODE(c, s->dropped);
    CODE_TEXT(c, s->text, s->text_size);
    CODE_UP_TO(c, s->count, STORY_MOST);
    for (uint32_t i = 0; i < s->count; i++) {
        CODE(c, s->events[i].at_ms);
        CODE(c, s->events[i].session);
        code_word(c, &s->events[i].name);
        code_word(c, &s->events[i].reason);
    }
}

/* What only administrators are told. */
static void
code_reading(struct codec *c, struct reply *r, struct admin_fields *admin)
{
    CODE(c, r->has_more);
    CODE(c, r->is_detailed);
    CODE_UP_TO(c, r->row_count, r->shape == REPLY_MESSAGE ? 1 : UINT32_MAX);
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
    if (CODE_ARRAY(c, r->config, SETTING_MANUAL_COUNT + 1))
        code_numbers(c, r->config, SETTING_MANUAL_COUNT + 1);
    if (CODE_ARRAY(c, r->story, 1))
        code_story(c, r->story);
    code_buffer(c, &admin->members);
    code_blob(c, &admin->remote.result);
    code_blob(c, &admin->remote.text);
    if (r->rows == NULL && (r->history == NULL || r->is_detailed))
        r->row_count = 0;
}

static void
code_reply(struct codec *c, struct request *request)
{
    struct reply *r = &request->reply;
    enum parcel_kind kind = request->parcel.kind;
    enum reply_form form = FORM_WHOLE;
    if (r->code == 0 && r->shape == REPLY_ID && kind != PARCEL_LOGIN)
        form = kind == PARCEL_SETTLE ? FORM_SETTLED : FORM_ID;
    if (CODE_UP_TO(c, form, kind == PARCEL_SETTLE ? FORM_SETTLED : FORM_ID) !=
        FORM_WHOLE) {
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
    if (code_number(c, !uuid_is_zero(&r->id), 1) != 0)
        CODE_ID(c, r->id);
    CODE(c, r->number);
    CODE_UP_TO(c, r->setting, SETTING_COUNT);
    if (kind == PARCEL_LOGIN)
        code_ticket(c, &request->login->ticket);
    if (kind == PARCEL_ADMIN)
        code_reading(c, r, request->admin);
}

/* --- Answers to calls --- */

static void
code_received(struct codec *c, struct call_message *m)
{
    CODE_ID(c, m->handle.id);
    CODE(c, m->handle.lease);
    CODE(c, m->deliveries);
    CODE(c, m->first_ms);
    CODE(c, m->until_ms);
    code_string(c, m->origin, sizeof m->origin);
    code_death(c, &m->death);
    m->sequence = uuid7_sequence(&m->handle.id);
    code_body(c, c->is_for_log ? BODY_NAMED : form_of(c, &m->fields), &m->handle.id,
              &m->body, &m->fields);
}

static void
code_all_received(struct codec *c, struct call *call)
{
    uint32_t count = (uint32_t)code_number(c, call->message_count, call->entries);
    if (count > 0 && codec_reads(c))
        call->messages = mem_calloc(count, sizeof *call->messages);
    call->message_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct call_message *m = &call->messages[call->message_count];
        code_received(c, m);
        if (m->body != NULL)
            call->message_count++;
        else
            memset(m, 0, sizeof *m);
    }
}

static void
code_queue(struct codec *c, struct call_queue *q)
{
    code_numbers(c, q->settings, SETTING_COUNT);
    code_string(c, q->dead_letters_to, sizeof q->dead_letters_to);
    CODE(c, q->created_ms);
    CODE(c, q->changed_ms);
    CODE(c, q->waiting);
    CODE(c, q->delayed);
    CODE(c, q->held);
    CODE(c, q->dead);
}

/* As much of it as a caller is shown. */
static void
code_run(struct codec *c, struct queue_run *run)
{
    CODE_ID(c, run->id);
    CODE_UP_TO(c, run->kind, RUN_KINDS - 1);
    CODE_UP_TO(c, run->state, RUN_FAILED);
    CODE(c, run->failure);
    CODE(c, run->rate);
    CODE(c, run->started_ms);
    CODE(c, run->ended_ms);
    CODE(c, run->moved);
    CODE(c, run->total);
    CODE(c, run->before_ms);
    CODE(c, run->target);
    code_string(c, run->target_name, sizeof run->target_name);
}

static void
code_result(struct codec *c, const struct call *call, struct call_result *r)
{
    CODE_UP_TO(c, r->code, FAILURE_END - 1);
    CODE(c, r->until_ms);
    CODE(c, r->lease);
    if (call->verb != CALL_SEND)
        return;
    CODE_ID(c, r->id);
    CODE(c, r->sequence);
}

static void
code_answer(struct codec *c, struct call *call)
{
    CODE_UP_TO(c, call->code, FAILURE_END - 1);
    if (call->verb == CALL_RECEIVE || call->verb == CALL_PEEK) {
        CODE(c, call->flags);
        code_all_received(c, call);
        return;
    }
    if (call->verb < CALL_QUEUE_CREATE) {
        for (unsigned i = 0; i < call->entries; i++)
            code_result(c, call, &call->results[i]);
        return;
    }
    CODE(c, call->is_new);
    CODE(c, call->has_more);
    code_buffer(c, &call->names);
    if (CODE_ARRAY(c, call->info, 1))
        code_queue(c, call->info);
    CODE(c, call->run_count);
    if (!CODE_ARRAY(c, call->runs, call->run_count))
        call->run_count = 0;
    for (uint32_t i = 0; i < call->run_count; i++)
        code_run(c, &call->runs[i]);
}

/* --- What was not asked for --- */

static void
code_delivery(struct codec *c, struct delivery *d)
{
    enum body_form form = d->has_id && (c->is_for_log || !d->is_taken)
                              ? form_of(c, &d->fields)
                              : BODY_ALONG;
    if (form == BODY_ALONG && d->body == c->last_body)
        form = BODY_AS_BEFORE;
    if (CODE(c, d->has_id))
        CODE_ID(c, d->id);
    if (CODE(c, d->is_taken))
        code_parcel_number(c, &d->parcel);
    CODE(c, d->deliveries);
    if (d->has_death)
        code_death(c, &((struct dead_delivery *)(void *)d)->death);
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
code_down(struct codec *c, struct parcel *parcel)
{
    void *whole = parcel;
    if (parcel_is_asked(parcel->kind))
        code_parcel_number(c, parcel);
    if (parcel->kind <= PARCEL_REFUSED) {
        code_reply(c, whole);
    } else if (parcel->kind == PARCEL_CALL) {
        code_answer(c, whole);
    } else if (parcel->kind == PARCEL_DELIVERY) {
        code_delivery(c, whole);
    } else if (parcel->kind == PARCEL_PUSH) {
        code_push(c, whole);
    } else if (parcel->kind == PARCEL_DRAINED) {
        CODE(c, ((struct drained *)whole)->drain);
    } else if (parcel->kind == PARCEL_NOTICE) {
        struct notice *notice = whole;
        CODE_ID(c, notice->id);
        CODE(c, notice->is_moved);
    }
}

void
item_put_down(struct codec *c, struct parcel *parcel)
{
    size_t begin = item_begin(c->out, (uint8_t)parcel->kind);
    if (parcel->kind == PARCEL_DELIVERY) /* it decides the parcel's size */
        CODE(c, ((struct delivery *)(void *)parcel)->has_death);
    code_down(c, parcel);
    item_end(c->out, begin);
}

static enum status
read_down(struct codec *c, struct parcel *parcel)
{
    c->lacks_body = false;
    code_down(c, parcel);
    if (!reader_done(&c->in))
        return ST_INVALID;
    return c->lacks_body ? ST_AGAIN : ST_OK;
}

enum status
item_get_answer(struct codec *c, const struct item *item, struct parcel *asked)
{
    if (item->kind != asked->kind)
        return ST_INVALID;
    parcel_clear_answer(asked);
    c->in = reader_of(item->fields);
    return read_down(c, asked);
}

/* 0: the leader sends no such thing unasked. */
static size_t
size_of_news(enum parcel_kind kind, bool has_death)
{
    if (kind == PARCEL_DELIVERY)
        return has_death ? sizeof(struct dead_delivery) : sizeof(struct delivery);
    if (kind == PARCEL_PUSH)
        return sizeof(struct push);
    if (kind == PARCEL_NOTICE)
        return sizeof(struct notice);
    if (kind == PARCEL_DRAINED)
        return sizeof(struct drained);
    bool is_bare =
        kind == PARCEL_PROBE || kind == PARCEL_CLOSE || kind == PARCEL_CLOSED;
    return is_bare ? sizeof(struct signal) : 0;
}

enum status
item_get_news(struct codec *c, const struct item *item, struct parcel **ret_parcel)
{
    c->in = reader_of(item->fields);
    bool has_death = item->kind == PARCEL_DELIVERY && code_number(c, 0, 1) != 0;
    size_t size = size_of_news(item->kind, has_death);
    if (size == 0)
        return ST_INVALID;
    struct parcel *parcel = memset(mem_alloc(size), 0, size);
    *parcel = (struct parcel){.conn = item->conn, .kind = item->kind};
    if (has_death)
        ((struct delivery *)(void *)parcel)->has_death = true;
    enum status st = read_down(c, parcel);
    if (st == ST_OK)
        *ret_parcel = parcel;
    else
        parcel_free(parcel);
    return st;
}
