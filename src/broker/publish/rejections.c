/* Counts rejected publishes. The cost per rejection is bounded by REJECTION_ROWS. */
#include "broker/publish/rejections.h"

#include "broker/core/internal.h"
#include "broker/topic/route.h"

#define CURRENT_MS 60000
#define RELIEF_MS  10000

/* A more serious rejection is not hidden by the later ones of other publishers. */
enum seriousness { OF_MESSAGE, OF_TENANT, OF_QUEUE, OF_NODE };

static enum seriousness
seriousness_of(enum failure code)
{
    static const enum seriousness of_reason[REJECTION_REASONS] = {
        [REJECTED_QUOTA] = OF_TENANT,       [REJECTED_MAX_MESSAGES] = OF_QUEUE,
        [REJECTED_QUEUE_MEMORY] = OF_QUEUE, [REJECTED_NODE_MEMORY] = OF_NODE,
        [REJECTED_DISK_FULL] = OF_NODE,
    };
    return of_reason[rejection_reason_of(code)];
}

const struct rejection *
broker_rejection(const struct broker *b, const struct queue *q)
{
    const struct leader_queue *lq = leader_queue_peek(q);
    if (lq == NULL || lq->rejection.code == FAILURE_NONE)
        return NULL;
    const struct rejection *r = &lq->rejection;
    bool has_space =
        r->received != (uint32_t)q->totals.received && seriousness_of(r->code) >= OF_QUEUE;
    return b->clock.time_ms < r->at_ms + (has_space ? RELIEF_MS : CURRENT_MS) ? r : NULL;
}

void
rejections_add(struct broker *b,
               struct queue *q,
               const struct tenant *sender,
               enum failure code,
               unsigned messages)
{
    struct rejections *r = &b->rejections;
    const struct rejection *current = broker_rejection(b, q);
    uint32_t i = 0;
    if (current == NULL || seriousness_of(code) >= seriousness_of(current->code))
        leader_queue_use(q)->rejection = (struct rejection){
            .at_ms = b->clock.time_ms,
            .tenant = sender == NULL ? 0 : quota_tenant_number(b->state, sender),
            .received = (uint32_t)q->totals.received,
            .code = (uint16_t)code,
        };
    q->totals.rejected[rejection_reason_of(code)] += messages;
    queue_request_scan(q);
    while (i < r->row_count && (r->rows[i].queue != q->number || r->rows[i].code != code))
        i++;
    if (i == REJECTION_ROWS) {
        r->unlisted += messages;
        return;
    }
    if (i == r->row_count)
        r->rows[r->row_count++] = (struct rejection_row){q->number, code, 0};
    r->rows[i].messages += messages;
}

void
rejections_add_publish(struct broker *b,
                       struct queue *q,
                       const struct tenant *sender,
                       const struct publish_fields *publish,
                       enum failure code)
{
    rejections_add(b, q, sender, code, 1);
    if (!failure_is_oversized(code))
        return;
    uint64_t limit_bytes = code == FAILURE_BODY_SIZE
                               ? setting_effective(q->settings, SETTING_MAX_MESSAGE_BYTES)
                           : code == FAILURE_MESSAGE_DISK ? disk_space_message_max_bytes(b)
                                                          : memory_message_max_bytes(b);
    struct oversized *row = b->oversized;
    for (unsigned i = 1; i < REJECTION_ROWS && row->queue != q->number; i++)
        if (b->oversized[i].queue == q->number || b->oversized[i].at_ms < row->at_ms)
            row = &b->oversized[i];
    *row = (struct oversized){q->number,
                              b->clock.time_ms,
                              publish->counted_bytes,
                              (uint32_t)limit_bytes,
                              (uint16_t)code,
                              .sender = quota_tenant_name(b->state, sender)};
    row->routing_key_size = (uint8_t)route_copy_key(publish, row->routing_key);
}

const struct oversized *
broker_oversized(const struct broker *b, const struct queue *q)
{
    for (unsigned i = 0; q->totals.rejected[REJECTED_TOO_LARGE] > 0 && i < REJECTION_ROWS; i++)
        if (b->oversized[i].queue == q->number)
            return &b->oversized[i];
    return NULL;
}

bool
broker_take_rejections(struct broker *b, struct rejections *ret_rejections)
{
    if (b->rejections.row_count == 0)
        return false;
    *ret_rejections = b->rejections;
    b->rejections = (struct rejections){.row_count = 0};
    return true;
}

enum rejection_reason
rejection_reason_of(enum failure code)
{
    switch ((unsigned)code) {
    case FAILURE_QUEUE_FULL:
    case FAILURE_LENGTH_LIMIT:
        return REJECTED_MAX_MESSAGES;
    case FAILURE_QUEUE_MEMORY:
        return REJECTED_QUEUE_MEMORY;
    case FAILURE_NO_MEMORY:
    case FAILURE_MEMORY_SHARE:
        return REJECTED_NODE_MEMORY;
    case FAILURE_NO_DISK_SPACE:
        return REJECTED_DISK_FULL;
    case FAILURE_BODY_SIZE:
    case FAILURE_MESSAGE_MEMORY:
    case FAILURE_MESSAGE_DISK:
    case FAILURE_REQUEST_SIZE:
        return REJECTED_TOO_LARGE;
    case FAILURE_FILTER_RATE:
        return REJECTED_QUOTA;
    default:
        return failure_is_quota(code) ? REJECTED_QUOTA : REJECTED_INVALID;
    }
}

const char *
rejection_reason_name(enum rejection_reason reason)
{
    static const char *const names[REJECTION_REASONS] = {
        [REJECTED_MAX_MESSAGES] = "max_messages",
        [REJECTED_QUEUE_MEMORY] = "queue_memory",
        [REJECTED_NODE_MEMORY] = "node_memory",
        [REJECTED_DISK_FULL] = "disk_full",
        [REJECTED_QUOTA] = "quota",
        [REJECTED_TOO_LARGE] = "too_large",
        [REJECTED_INVALID] = "invalid",
    };
    return names[reason];
}
