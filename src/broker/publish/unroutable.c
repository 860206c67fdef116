/* The leader creates the bin with a BIN_CREATE record, and then publishes to it as to a queue. */
#include "broker/publish/unroutable.h"

#include "broker/core/internal.h"
#include "broker/publish/admission.h"
#include "broker/publish/publish.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"

#define DEFAULT_EXCHANGE_NAME "amq.default"

/* Returns the stored name of the exchange that has failed to route a message to the target, or an empty
 * slice if the loss is intended. The result borrows from `target` or `buffer`. */
static struct slice
find_exchange(const struct state *s, struct slice target, char buffer[STORED_NAME_BYTES + 1])
{
    const struct queue *q = state_queue_by_name(s, target);
    const struct hosted_name parts = virtual_host_split(target);
    const struct slice name = slice_from_text(DEFAULT_EXCHANGE_NAME);
    if (slice_begins_with(target, TRANSACTION_HOST_PREFIX))
        return virtual_host_join(slice_after(target, strlen(TRANSACTION_HOST_PREFIX)), name, true,
                                 buffer);
    if (!name_is_topic(target)) /* A reply to a client that has left is of no use. */
        return name_is_reserved(target) ? (struct slice){}
                                        : virtual_host_join(parts.host, name, true, buffer);
    bool is_kept = q == NULL ? routing_standard_type(parts.name) == ROUTING_DIRECT
                             : q->topic->routing.type == ROUTING_DIRECT &&
                                   q->settings[SETTING_EXPECT_DROPS] == 0;
    return is_kept ? target : (struct slice){};
}

static bool
has_space(const struct broker *b, uint64_t cost_bytes)
{
    return !b->is_full && disk_space_allows_page_out(b) && !memory_is_short(b) &&
           memory_fits_below_reserves(b, cost_bytes);
}

void
unroutable_keep(struct broker *b, struct slice target, struct publish_fields *publish)
{
    char buffer[STORED_NAME_BYTES + 1];
    const struct slice exchange = find_exchange(b->state, target, buffer);
    const uint64_t cost_bytes = admission_charge(publish).resident_bytes;
    if (exchange.size == 0 || !trash_is_enabled(b->state) || !has_space(b, cost_bytes))
        return;
    const uint64_t now_ms = batch_begin(b, true);
    if (trash_exchange_bin(b->state, exchange, now_ms) == NULL &&
        b->state->trash.bins.count < trash_bins_max(b->state))
        batch_apply(b, NULL, true,
                    &(struct record){.type = RECORD_BIN_CREATE, .exchange = exchange});
    struct queue *bin = trash_exchange_bin(b->state, exchange, now_ms);
    if (bin == NULL)
        return;
    if (bin_is_full(bin, cost_bytes)) {
        if (bin_missed(bin) == 0) /* One record marks the bin as incomplete. */
            leader_queue_replicate_ledger(b, leader_queue_use(bin), 1);
        return;
    }
    /* The address of `publish` tells the publisher's node which of its bodies the record has. */
    struct blob *body = blob_get(publish->body);
    uint64_t required_batch;
    (void)publish_message(b, leader_queue_use(bin), bin->tenant, publish, &required_batch);
    publish->body = body;
    bin->bin->is_changed = b->state->trash.is_changed = true;
}
