/* Implements the helpers of declare_helpers.h. */
#include "tests/unit/broker/support/declare_helpers.h"

#include "broker/core/changes.h"
#include "broker/lifecycle/declare.h"
#include "broker/operator/operate.h"
#include "queue/forward_fields.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/routed_requests.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include <check.h>

struct queue *
named(const char *name)
{
    return state_queue_by_name(w.state, slice_from_text(name));
}

unsigned
declare_as(const char *key, struct api_request *r)
{
    tenant_act_as(&w, key);
    unsigned code = declare_execute(w.b, r);
    tenant_act_as(&w, NULL);
    rpc_free(&r->rpc);
    world_commit(&w);
    return code;
}

struct api_request *
expiring(const char *name, const char *exchange, const char *key, uint64_t ttl_ms)
{
    struct api_request *r = routed_queue(name, exchange, key);
    declaration_set(r, SETTING_MESSAGE_TTL_MS, ttl_ms);
    return r;
}

void
declare(struct api_request *r)
{
    ck_assert_uint_eq(declare_as(NULL, r), 0);
}

void
set_in(const char *name, enum setting_id id, uint64_t value)
{
    const struct record_settings_set set = {.count = 1, .items = {{id, value}}};
    uint64_t batch;
    ck_assert_int_eq(broker_set_settings(w.b, slice_from_text(name), &set, &batch), ST_OK);
}

void
keep_unroutable(const char *name)
{
    broker_metadata_set_attribute(w.b, state_queue_by_name(w.state, slice_from_text(name)),
                                  METADATA_FORWARD_STRATEGY,
                                  slice_from_text(FORWARD_AT_LEAST_ONCE));
}
