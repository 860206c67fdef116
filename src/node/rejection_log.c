/* Logs the publishes that the broker has rejected (broker/rejections.h).
 *
 * The first rejection after a quiet period is logged at once. Later ones are summed up for
 * LOG_EVERY_MS, so clients can cause at most REJECTION_ROWS + 1 lines in that time. */
#include "node/parts.h"

#include "broker/rejections.h"

#include <inttypes.h>

#define LOG_EVERY_MS 10000

void
node_log_rejections(struct node *n, uint64_t now_ms)
{
    struct rejections r;
    if (now_ms < n->rejections_at_ms ||
        !broker_take_rejections(replica_broker(n->replica), &r))
        return;
    n->rejections_at_ms = now_ms + LOG_EVERY_MS;
    for (const struct rejection_row *row = r.rows; row < r.rows + r.row_count; row++) {
        const struct queue *q = state_queue(replica_state(n->replica), row->queue);
        if (q == NULL) {
            r.unlisted += row->messages;
            continue;
        }
        log_event(LOG_WARN, "publish.rejected",
                  "queue=%s reason=%s messages=%" PRIu64 " code=%u error=%s", q->name,
                  rejection_reason_name(rejection_reason_of(row->code)), row->messages,
                  row->code, log_quote(failure_text(row->code)));
    }
    if (r.unlisted > 0)
        log_event(LOG_WARN, "publish.rejected", "suppressed=%" PRIu64, r.unlisted);
}
