/* Applies and logs the records that take messages out of backlog segments
 * (queue/backlog.h). The pager and the
 * scans both use these functions. Leader only. */
#ifndef HF_BROKER_PAGE_RECORDS_H
#define HF_BROKER_PAGE_RECORDS_H

#include "queue/backlog.h"

struct broker;
struct leader_queue;

/* Returns how much message memory a PAGE_IN record may use now. The record's last
 * message may exceed the result. Returns 0 if page-in must wait because the node's
 * memory is full. Background work must also wait while broker.is_quiet is set. */
uint64_t pager_page_in_capacity(const struct broker *b);

/* Returns true if the remaining memory is reserved for the page-in of consumers. A command must
 * then not page in messages that would stay resident. */
bool pager_is_short_of_memory(const struct broker *b);

/* Applies the builder's PAGE_IN record and adds it to the open batch, unless it has no
 * effect. Frees builder->messages. Pointers to the queue's segments become invalid.
 *
 * Passes each waiting message to delay_message_waits(), and dead-letters waiting
 * messages whose body is corrupt. The caller can use all other paged-in messages
 * immediately, because this function only schedules their delivery and only
 * broker_tick() pages messages out. The record can be large, so no batch may be pinned,
 * and batches.current_request must be empty. A scan clears that field during the
 * call. */
void pager_page_in(struct broker *b,
                   struct leader_queue *lq,
                   struct page_in_builder *builder);

/* Deletes 1 to BACKLOG_PAGE_MESSAGES different segments of the queue with a synced
 * SEGMENT_DROP record, and schedules a dispatch. Returns the number of messages that
 * they contained. Does not update the queue's totals. */
uint64_t pager_drop_segments(struct broker *b,
                             struct leader_queue *lq,
                             const uint64_t *ids,
                             uint32_t count);

#endif
