/* Lists the queues of a route. A key that may see an exchange also learns the names of the queues that
 * are bound to it, as in the list of its bindings. */
#include "broker/topic/route_report.h"

#include "base/text/printable.h"
#include "broker/core/work.h"
#include "broker/tenant/authz.h"
#include "broker/topic/route.h"
#include "queue/metadata.h"
#include "queue/topic/subscription.h"

void
route_report(struct broker *b,
             const struct queue *exchange,
             struct credential credential,
             struct json_writer *w,
             struct bytes *text)
{
    const uint32_t count = route_latest(b)->count;
    const bool sees_exchange = authz_allow_other(b, credential, exchange, ACCESS_TO_SEE);
    uint32_t listed = 0;
    work_charge(b, (uint64_t)WORK_DECISION_STEPS * count);
    json_array_begin(w, "queues");
    for (uint32_t i = 0; i < count && listed < ROUTE_REPORT_QUEUES_MAX; i++) {
        const struct queue *q = route_destination(b, i)->queue;
        const struct slice name = slice_from_text(q->name);
        if (!(sees_exchange && subscription_find(exchange, name) != NULL) &&
            !authz_allow_other(b, credential, q, ACCESS_TO_SEE))
            continue;
        listed++;
        json_put_text(w, NULL, name);
        if (text == NULL)
            continue;
        bytes_put_u8(text, '\n');
        printable_put_inline(text, metadata_original_name(metadata_slice(q->metadata), name));
    }
    json_array_end(w);
    json_put_u64(w, "queue_count", count);
    if (text != NULL && listed < count)
        bytes_printf(text, "\nnot listed: %u", count - listed);
}
