/* Calls, for tests: making one, and waiting for its answer. */
#include "tests/unit/broker/calls.h"

#include "base/mem.h"

#include <check.h>

void
create_queue(struct world *w, const char *name)
{
    struct queue_spec spec;
    world_spec(&spec, name);
    world_create(w, &spec);
    world_commit(w);
}

void
calls_begin(struct world *w)
{
    world_init(w, 1);
    world_lead(w);
    create_queue(w, "demo");
    world_drain(w);
}

void
calls_end(struct world *w)
{
    world_commit(w);
    ck_assert_pstr_eq(world_check(w), NULL);
    world_fini(w);
}

void
subscribe(struct world *w, uint64_t conn)
{
    struct request *login = world_login(w, conn, ROLE_SUBSCRIBER);
    login->login->has_capacity = true;
    login->login->capacity = 10;
    world_log_in(w, login, true);
}

void
set_setting(struct world *w, enum setting_id id, uint64_t value)
{
    uint64_t batch;
    struct record_settings_set change = {.count = 1, .items = {{id, value}}};
    ck_assert_int_eq(
        broker_set_settings(w->b, slice_from_text("demo"), &change, &batch), ST_OK);
}

struct call *
call_about(enum call_verb verb, uint64_t conn, uint8_t entries)
{
    struct call *call = call_new(verb, conn, slice_from_text("demo"), entries);
    ck_assert_ptr_nonnull(call);
    return call;
}

struct call *
answered(struct world *w)
{
    static struct mail_chain chain; /* of a test's process */
    world_commit(w);
    ck_assert_pstr_eq(world_check(w), NULL);
    struct parcel *parcel;
    while ((parcel = world_parcel(w, &chain)) != NULL) {
        if (parcel->kind == PARCEL_CALL)
            return (struct call *)(void *)parcel;
        parcel_free(parcel);
    }
    return NULL;
}

struct call *
ask(struct world *w, struct call *call)
{
    broker_handle(w->b, &call->parcel);
    struct call *reply = answered(w);
    ck_assert(reply == NULL || reply == call);
    return reply;
}

void
fill_send(struct call_send *send, const char *text)
{
    send->publish.body = world_body(text, NULL);
    send->publish.fields.type = 1;
}

struct uuid
send_text(struct world *w, const char *text, uint32_t delay_secs)
{
    struct call *call = call_about(CALL_SEND, 1, 1);
    fill_send(&call->send[0], text);
    call->send[0].has_delay = true;
    call->send[0].publish.fields.delay_secs = delay_secs;
    broker_handle(w->b, &call->parcel);
    struct call *reply;
    while ((reply = answered(w)) != call) { /* polls that it has served */
        ck_assert_ptr_nonnull(reply);
        parcel_free(&reply->parcel);
    }
    ck_assert_uint_eq(reply->code + reply->results[0].code, 0);
    struct uuid id = reply->results[0].id;
    parcel_free(&reply->parcel);
    return id;
}

void
send_many(struct world *w, int count)
{
    for (; count > 0; count -= CALL_ENTRIES) {
        struct call *call = call_about(CALL_SEND, 1, CALL_ENTRIES);
        for (int i = 0; i < CALL_ENTRIES; i++)
            fill_send(&call->send[i], "x");
        broker_handle(w->b, &call->parcel);
    }
    world_commit(w);
    world_drain(w);
}

struct call_handle
receive(struct world *w)
{
    struct call_handle handle = {.lease = 0};
    struct call *call = call_about(CALL_RECEIVE, 2, 1);
    call->has_lease = true;
    call->lease_secs = 10;
    struct call *reply = ask(w, call);
    ck_assert_ptr_nonnull(reply);
    ck_assert_uint_eq(reply->code, 0);
    if (reply->message_count > 0)
        handle = reply->messages[0].handle;
    parcel_free(&reply->parcel);
    return handle;
}

unsigned
settle_by(struct world *w,
          enum call_verb verb,
          const struct call_handle *handle,
          uint32_t secs,
          uint8_t flags)
{
    struct call *call = call_about(verb, 3, 1);
    call->handles[0] = *handle;
    call->handle_secs[0] = secs;
    call->flags = flags;
    struct call *reply = ask(w, call);
    unsigned code = reply->results[0].code;
    parcel_free(&reply->parcel);
    return code;
}

unsigned
delete_message(struct world *w, const struct call_handle *handle)
{
    return settle_by(w, CALL_DELETE, handle, 0, 0);
}
