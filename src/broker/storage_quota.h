/* Enforces max-stored-bytes, and divides the node's memory and disk space among the tenants
 * (decision 112). queue/account.h counts what each tenant has stored.
 *
 * A numeric max-stored-bytes limits the sum of a tenant's bytes in memory, in backlogs and in
 * archives. Unless the quota is unlimited, the tenant is also subject to an automatic threshold
 * (queue/quota_fields.h) for each of these resources:
 *
 * - The memory for messages, apart from the reserve for page-in.
 * - The part of that memory that deduplication ids may use.
 * - The producers and their in-flight windows (broker/producer.h).
 * - The disk space (broker/disk_space.h).
 *
 * Only publishes are rejected. A message that has been accepted is always delivered, requeued
 * and dead-lettered, although its history and its copies can take a tenant over its quota.
 *
 * Leader only. */
#ifndef HF_BROKER_STORAGE_QUOTA_H
#define HF_BROKER_STORAGE_QUOTA_H

#include "queue/tenant.h"

struct backlog_segment;
struct broker;

/* Returns 0 if the tenant may store a message of cost_bytes, and a deduplication id if has_dedup
 * is true. Returns FAILURE_NO_MEMORY if the node's memory is exhausted. If the tenant has reached
 * its quota or its share, counts the rejection and returns FAILURE_QUOTA_STORED_BYTES. A tenant
 * without an access key has no quota to raise, and gets FAILURE_NO_MEMORY instead. */
unsigned storage_quota_check(const struct broker *b,
                             struct tenant *t,
                             uint64_t cost_bytes,
                             bool has_dedup);

/* Returns 0 if the tenant's share of the disk has space for a durable message of cost_bytes in q.
 * Otherwise counts the rejection and returns FAILURE_QUOTA_STORED_BYTES, or returns
 * FAILURE_NO_DISK_SPACE for a tenant without an access key. */
unsigned storage_quota_check_disk(const struct broker *b,
                                  struct tenant *t,
                                  const struct queue *q,
                                  uint64_t cost_bytes);

/* Returns 0 if the tenant's quota and its share of the disk have space for copies of a topic
 * message that need cost_bytes once they are paged out. q is any queue that receives a copy. The
 * copies share their memory, so the memory is not checked. Fails like storage_quota_check_disk(). */
unsigned storage_quota_check_copies(const struct broker *b,
                                    struct tenant *t,
                                    const struct queue *q,
                                    uint64_t cost_bytes);

/* Returns true if the tenant may use `amount` more bytes of a resource that all tenants
 * share, such as the memory for deduplication ids. `counter` selects the resource.
 * max_bytes is its capacity, and used_bytes is the current usage of all tenants
 * together. */
bool storage_quota_has_share(const struct broker *b,
                             const struct tenant *t,
                             enum account_counter counter,
                             uint64_t amount,
                             uint64_t used_bytes,
                             uint64_t max_bytes);

/* Returns how many more bytes may be paged in from the segment g. The limit is the
 * memory share of the tenant that has the most bytes in g. A tenant's share for page-in
 * is larger than its share for publishes, so that publishes cannot block page-in. */
uint64_t storage_quota_page_in_bytes(const struct broker *b,
                                     const struct backlog_segment *g);

#endif
