/* Implements the helpers of tenant_helpers.h. */
#include "tests/unit/broker/support/tenant_helpers.h"

#include "base/mem.h"
#include "broker/core/audit.h"
#include "broker/lifecycle/access_keys.h"
#include "queue/tenant/access.h"

#include <check.h>
#include <string.h>

void
tenant_set_key(struct world *w, const char *id, uint64_t max_stored_bytes)
{
    uint64_t batch;
    struct record_access access = {
        .id = slice_from_text(id),
        .secrets = {slice_from_text("0123456789012345678901234567890123456789")},
        .rules = slice_from_text("*:publish,consume,manage"),
    };
    quota_set(&access.quotas, QUOTA_STORED_BYTES, max_stored_bytes);
    ck_assert_int_eq(broker_set_access(w->b, &access, &batch), ST_OK);
    world_commit(w);
}

struct tenant *
tenant_named(struct world *w, const char *id)
{
    return tenant_find(w->state, slice_from_text(id));
}

void
tenant_act_as(struct world *w, const char *id)
{
    struct actor actor = {.kind = ACTOR_KEY};
    if (id != NULL) {
        actor.name_size = (uint8_t)strlen(id);
        memcpy(actor.name, id, actor.name_size);
    }
    broker_set_actor(w->b, id == NULL ? NULL : &actor);
}

struct api_request *
tenant_submit(struct world *w, struct api_request *request)
{
    struct mail_list outgoing = {NULL, NULL};
    broker_handle(w->b, &request->rpc);
    world_commit(w);
    struct rpc_msg *rpc = world_rpc(w, &outgoing);
    ck_assert(rpc == NULL || rpc == &request->rpc);
    return rpc == NULL ? NULL : request;
}

unsigned
tenant_send(
    struct world *w, const char *id, const char *queue, size_t body_bytes, const char *dedup)
{
    char *text = memset(mem_calloc(body_bytes + 1, 1), 'x', body_bytes);
    struct api_request *request = api_request_new(API_SEND, 1, slice_from_text(queue), 1);
    fill_send(&request->send[0], text);
    mem_free(text);
    request->key = tenant_named(w, id)->key->fields.number;
    if (dedup != NULL)
        set_send_dedup(request->send, dedup);
    ck_assert_ptr_nonnull(tenant_submit(w, request));
    unsigned code = request->code + request->results[0].code;
    rpc_free(&request->rpc);
    return code;
}
