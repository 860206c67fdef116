/* Builds API requests for tests and waits for their replies. */
#include "tests/unit/broker/support/api_helpers.h"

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
fixture_begin(struct world *w)
{
    world_init(w, 1);
    world_lead(w);
    create_queue(w, "demo");
    world_drain(w);
}

void
fixture_end(struct world *w)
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
    ck_assert_int_eq(broker_set_settings(w->b, slice_from_text("demo"), &change, &batch), ST_OK);
}

struct api_request *
demo_request(enum api_operation operation, uint64_t conn, uint8_t entries)
{
    struct api_request *api_request =
        api_request_new(operation, conn, slice_from_text("demo"), entries);
    ck_assert_ptr_nonnull(api_request);
    return api_request;
}

struct api_request *
next_reply(struct world *w)
{
    static struct mail_list outgoing; /* Each test runs in its own process. */
    world_commit(w);
    ck_assert_pstr_eq(world_check(w), NULL);
    struct rpc_msg *rpc;
    while ((rpc = world_rpc(w, &outgoing)) != NULL) {
        if (rpc->kind == RPC_API_REQUEST)
            return (struct api_request *)(void *)rpc;
        rpc_free(rpc);
    }
    return NULL;
}

struct api_request *
execute(struct world *w, struct api_request *api_request)
{
    broker_handle(w->b, &api_request->rpc);
    struct api_request *reply = next_reply(w);
    ck_assert(reply == NULL || reply == api_request);
    return reply;
}

void
fill_send(struct api_send *send, const char *text)
{
    send->publish.body = world_body(text, NULL);
    send->publish.fields.type = 1;
}

void
set_send_dedup(struct api_send *send, const char *dedup)
{
    struct publish_fields old = send->publish;
    const struct publish_parts parts = {.body = blob_slice(old.body),
                                        .dedup = slice_from_text(dedup)};
    ck_assert(publish_set_parts(&send->publish, &parts));
    send->publish.fields = old.fields;
    blob_put(old.body);
}

struct uuid
send_text(struct world *w, const char *text, uint32_t delay_secs)
{
    struct api_request *api_request = demo_request(API_SEND, 1, 1);
    fill_send(&api_request->send[0], text);
    api_request->send[0].publish.uses_default_delay = false;
    api_request->send[0].publish.fields.delay_secs = delay_secs;
    broker_handle(w->b, &api_request->rpc);
    struct api_request *reply;
    /* Discard the long polls that this send completed. */
    while ((reply = next_reply(w)) != api_request) {
        ck_assert_ptr_nonnull(reply);
        rpc_free(&reply->rpc);
    }
    ck_assert_uint_eq(reply->code + reply->results[0].code, 0);
    struct uuid id = reply->results[0].id;
    rpc_free(&reply->rpc);
    return id;
}

void
send_many(struct world *w, int count)
{
    for (; count > 0; count -= API_ENTRIES) {
        struct api_request *api_request = demo_request(API_SEND, 1, API_ENTRIES);
        for (int i = 0; i < API_ENTRIES; i++)
            fill_send(&api_request->send[i], "x");
        broker_handle(w->b, &api_request->rpc);
    }
    world_commit(w);
    world_drain(w);
}

struct api_receipt_handle
receive(struct world *w)
{
    struct api_receipt_handle handle = {.lease = 0};
    struct api_request *api_request = demo_request(API_RECEIVE, 2, 1);
    api_request->has_lease = true;
    api_request->lease_secs = 10;
    struct api_request *reply = execute(w, api_request);
    ck_assert_ptr_nonnull(reply);
    ck_assert_uint_eq(reply->code, 0);
    if (reply->message_count > 0)
        handle = reply->messages[0].handle;
    rpc_free(&reply->rpc);
    return handle;
}

unsigned
settle_by_handle(struct world *w,
                 enum api_operation operation,
                 const struct api_receipt_handle *handle,
                 uint32_t secs,
                 uint8_t flags)
{
    struct api_request *api_request = demo_request(operation, 3, 1);
    api_request->handles[0] = *handle;
    api_request->handle_secs[0] = secs;
    api_request->flags = flags;
    struct api_request *reply = execute(w, api_request);
    unsigned code = reply->results[0].code;
    rpc_free(&reply->rpc);
    return code;
}

unsigned
delete_message(struct world *w, const struct api_receipt_handle *handle)
{
    return settle_by_handle(w, API_DELETE, handle, 0, 0);
}
