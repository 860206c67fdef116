/* Adds the rules of declarations and dead-letter queues to the checks of broker/tenant/authz.h. */
#include "broker/lifecycle/api_authorize.h"

#include "broker/core/internal.h"
#include "broker/lifecycle/declare.h"
#include "broker/tenant/access.h"
#include "broker/tenant/authz.h"
#include "queue/topic/subscription.h"

static bool
may_browse(const struct broker *b, const struct queue *q, const struct api_request *request)
{
    return request->operation == API_RECEIVE && request->verdict.may_browse && q != NULL &&
           queue_of_dlq(b->state, q) != NULL;
}

enum failure
api_authorize(struct broker *b, const struct queue *q, struct api_request *request)
{
    uint8_t needed = request->operation >= API_PURGE ? declare_permissions(b, q, request) : 0;
    if (needed != 0) {
        request->verdict.needed = needed;
        if (request->key == KEY_ANONYMOUS && !(needed & (ACCESS_PUBLISH | ACCESS_CONSUME)))
            return FAILURE_DENIED;
    }
    if (!authz_allow_api(b, q, request))
        return FAILURE_DENIED;
    if (!access_denies(b->state, q, &request->verdict))
        return FAILURE_NONE;
    if (!may_browse(b, q, request))
        return FAILURE_DLQ_PERMISSION;
    request->flags |= API_BROWSES;
    return FAILURE_NONE;
}
