/* The leader creates a bin with a BIN_CREATE or BIN_NOTE record, and then publishes to it as to a queue.
 * The bins of an exchange's message are its route, so they share one record and one body. */
#include "broker/publish/unroutable.h"

#include "broker/core/internal.h"
#include "broker/publish/admission.h"
#include "broker/publish/publish.h"
#include "broker/publish/successor.h"
#include "broker/publish/trash/bin_shares.h"
#include "broker/publish/trash/unroutable_report.h"
#include "broker/topic/route.h"
#include "filter/bindings.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"
#include "rpc/transaction.h"

/* An unroutable message, and the bins that keep it. */
struct stray {
    struct broker *b;
    const struct publish_fields *publish;
    struct filter_view view;
    const struct queue *object; /* The stored exchange or topic, or NULL. */
    struct slice exchange;      /* Its stored name, or empty if nothing is kept. */
    /* For the default exchange, the stored name of the queue that the first routing key asks for. */
    struct slice queue;
    bool is_direct;
    struct deleted_route deleted;
    uint32_t count;
    struct route_destination bins[DELETED_ROUTE_QUEUES];
    char buffers[2][STORED_NAME_BYTES + 1];
};

/* --- Finding the receivers --- */

static void
find_by_names(struct stray *m, struct slice host)
{
    char name[STORED_NAME_BYTES + 1];
    struct routing_keys keys = bindings_keys(&m->view);
    m->queue = virtual_host_store_target(host, keys.key, m->buffers[1]);
    do
        deleted_route_add_name(m->b, virtual_host_store_target(host, keys.key, name), &m->deleted);
    while (bindings_next_key(&m->view, &keys));
}

static void
find_receivers(struct stray *m, struct slice target)
{
    const struct state *s = m->b->state;
    const bool is_host = slice_begins_with(target, TRANSACTION_HOST_PREFIX);
    const struct hosted_name parts = virtual_host_split(target);
    if (!is_host && name_is_topic(target)) {
        m->exchange = target;
        m->object = state_queue_by_name(s, target);
        if (m->object != NULL && !topic_is_exchange(m->object)) {
            deleted_route_add_subscribed(m->b, m->object, &m->view, &m->deleted);
            return;
        }
        m->is_direct = ROUTING_DIRECT == (m->object != NULL ? m->object->topic->routing.type
                                                            : routing_standard_type(parts.name));
        if (m->object != NULL)
            deleted_route_add_bound(m->b, m->object, &m->view, &m->deleted);
        return;
    }
    if (!is_host && name_is_reserved(target)) /* A reply to a client that has left is of no use. */
        return;
    const struct slice host =
        is_host ? slice_after(target, strlen(TRANSACTION_HOST_PREFIX)) : parts.host;
    m->exchange =
        virtual_host_join(host, slice_from_text(DEFAULT_EXCHANGE_NAME), true, m->buffers[0]);
    m->object = state_queue_by_name(s, m->exchange);
    m->is_direct = true;
    m->queue = target;
    if (is_host)
        find_by_names(m, host);
    else
        deleted_route_add_name(m->b, target, &m->deleted);
}

/* The caller must call stray_fini(). */
static void
stray_init(struct stray *m,
           struct broker *b,
           struct slice target,
           const struct publish_fields *publish)
{
    m->b = b;
    m->publish = publish;
    m->object = NULL;
    m->exchange = m->queue = (struct slice){};
    m->is_direct = false;
    m->count = m->deleted.count = 0;
    route_view_init(&m->view, publish);
    if (trash_is_enabled(b->state) && !b->is_full && publish->if_unroutable != UNROUTABLE_RETURN)
        find_receivers(m, target);
}

static void
stray_fini(struct stray *m)
{
    work_charge(m->b, m->view.steps);
    filter_view_fini(&m->view);
}

static bool
is_silenced(const struct stray *m)
{
    return m->object != NULL && m->object->settings[SETTING_EXPECT_DROPS] != 0;
}

static bool
is_of_topic(const struct stray *m)
{
    return m->queue.size == 0 && m->object != NULL && !topic_is_exchange(m->object);
}

static bool
needs_exchange_bin(const struct stray *m)
{
    return m->deleted.count == 0 && m->is_direct && m->publish->if_unroutable == UNROUTABLE_KEEP &&
           !is_silenced(m);
}

/* --- Opening the bins --- */

static bool
may_create_bin(const struct state *s)
{
    return s->trash.bins.count < trash_bins_max(s);
}

static struct queue *
open_exchange_bin(struct broker *b, struct slice exchange)
{
    const uint64_t now_ms = batch_begin(b, true);
    if (trash_exchange_bin(b->state, exchange, now_ms) == NULL && may_create_bin(b->state))
        batch_apply(b, NULL, true,
                    &(struct record){.type = RECORD_BIN_CREATE, .exchange = exchange});
    return trash_exchange_bin(b->state, exchange, now_ms);
}

static struct queue *
open_sequel(struct broker *b, const struct queue *deletion)
{
    const uint64_t now_ms = batch_begin(b, true);
    if (trash_sequel_bin(deletion, now_ms) == NULL && may_create_bin(b->state))
        batch_apply(b, NULL, true,
                    &(struct record){.type = RECORD_BIN_NOTE,
                                     .queue = deletion->number,
                                     .bin_note.kind = BIN_NOTE_SEQUEL});
    return trash_sequel_bin(deletion, now_ms);
}

/* Adds the bin, which may be NULL, to m->bins, or counts the message there as missed. Each of the
 * copies up to this one needs the message's size if they do not share a record. */
static void
offer(struct stray *m,
      struct route_destination to,
      uint64_t account,
      bool is_shared,
      bool is_reported)
{
    struct queue *bin = to.queue;
    struct broker *b = m->b;
    if (bin == NULL)
        return;
    const struct slice key = bindings_routing_key(&m->view);
    const uint64_t cost_bytes = admission_charge(m->publish).resident_bytes;
    const uint32_t copies = is_shared ? 1 : m->count + 1;
    bool fits_entry =
        copies == 1 ||
        admission_fits_entry(bin, copies,
                             ROUTE_NAMES_SPARE_BYTES + (uint64_t)copies * m->publish->body->size);
    if (is_reported)
        unroutable_report(b, bin, key);
    if (fits_entry && disk_space_allows_page_out(b) && !memory_is_short(b) &&
        memory_fits_below_reserves(b, copies * cost_bytes) &&
        bin_shares_admit(bin, account, key, cost_bytes))
        m->bins[m->count++] = to;
    else
        leader_queue_replicate_ledger(b, leader_queue_use(bin), 1);
    bin->bin->is_changed = b->state->trash.is_changed = true;
}

/* Fills in *m with the bins that keep a message. A queue that has ended by its own rule is expected to
 * miss messages. */
static void
open_bins(struct stray *m,
          struct broker *b,
          struct slice target,
          const struct tenant *tenant,
          const struct publish_fields *publish,
          bool is_shared)
{
    stray_init(m, b, target, publish);
    if (needs_exchange_bin(m)) {
        const uint64_t number = m->queue.size == 0 && m->object != NULL ? m->object->number : 0;
        offer(m, (struct route_destination){.queue = open_exchange_bin(b, m->exchange)},
              tenant->account, is_shared,
              !unroutable_is_late(b->state, number, m->queue, &m->view));
    }
    for (uint32_t i = 0; i < m->deleted.count; i++) {
        const struct queue *deletion = m->deleted.bins[i];
        const struct route_destination to = {.queue = open_sequel(b, deletion),
                                             .form = is_of_topic(m) ? m->deleted.forms[i] : 0};
        offer(m, to, tenant->account, is_shared,
              deletion->bin->cause == TRASH_DELETED && !is_silenced(m));
    }
    stray_fini(m);
}

/* --- Storing the message --- */

static void
store(const struct stray *m, const struct tenant *tenant, struct publish_fields *publish)
{
    /* The address of `publish` tells the publisher's node which of its bodies the record has. */
    struct blob *body = publish->body;
    for (uint32_t i = 0; i < m->count; i++) {
        uint64_t required_batch;
        publish->fields.durability =
            publish->fields.durability == 0 ? 1 : publish->fields.durability;
        publish->body = blob_get(body);
        (void)publish_message(m->b, leader_queue_use(m->bins[i].queue), tenant, publish,
                              &required_batch);
    }
    publish->body = body;
}

void
unroutable_keep(struct broker *b,
                struct slice target,
                const struct tenant *tenant,
                struct publish_fields *publish)
{
    struct stray m;
    open_bins(&m, b, target, tenant, publish, false);
    store(&m, tenant, publish);
}

bool
unroutable_keep_successor(struct broker *b, struct message *original)
{
    struct unrouted_successor s;
    struct stray m;
    if (!deleted_routes_exist(b) || !successor_build_unrouted(b, original, &s))
        return false;
    batch_pin(b);
    open_bins(&m, b, s.target, s.payer, &s.publish, false);
    if (m.count > 0) {
        struct leader_queue *from = leader_queue_use(original->queue);
        const struct record_message fields = {.id = original->id, .removal = REMOVED_MOVED};
        message_remove(b->state, original, REMOVED_MOVED);
        batch_add_message(b, from, RECORD_DLQ_DELETE, &fields);
        b->pager.in_window.later_bytes += (uint64_t)m.count * s.publish.body->size;
        store(&m, s.payer, &s.publish);
    }
    batch_unpin(b);
    blob_put(s.publish.body);
    return m.count > 0;
}

bool
unroutable_route(struct broker *b,
                 const struct queue *exchange,
                 const struct tenant *tenant,
                 const struct publish_fields *publish)
{
    if (publish->if_unroutable != UNROUTABLE_KEEP && b->state->trash.bins.count == 0)
        return false;
    struct stray m;
    open_bins(&m, b, slice_from_text(exchange->name), tenant, publish, true);
    route_set(b, m.bins, m.count);
    return m.count > 0;
}

bool
unroutable_concerns_topic(const struct queue *topic)
{
    return topic->settings[SETTING_ARCHIVE_MAX_BYTES] == 0 &&
           topic->state->trash.definition_bytes > 0 && !topic_is_exchange(topic);
}

bool
unroutable_route_topic(struct broker *b,
                       const struct queue *topic,
                       const struct tenant *tenant,
                       const struct publish_fields *publish,
                       const struct blob *body)
{
    struct publish_fields whole = *publish;
    whole.body = (struct blob *)(uintptr_t)body;
    whole.fields.received_ms = b->clock.time_ms; /* A selector can read it. */
    return unroutable_route(b, topic, tenant, &whole);
}

uint64_t
unroutable_topic_max_bytes(const struct queue *topic)
{
    const uint64_t bins = min_u64(topic->state->trash.bins.count, DELETED_ROUTE_QUEUES);
    return unroutable_concerns_topic(topic) ? BATCH_RECORD_FIXED_BYTES + bins * ROUTE_ENTRY_BYTES
                                            : 0;
}

uint64_t
unroutable_max_bytes(struct broker *b, struct slice target, const struct publish_fields *publish)
{
    struct stray m;
    stray_init(&m, b, target, publish);
    stray_fini(&m);
    const uint64_t further = is_of_topic(&m) ? m.deleted.count : excess_u64(m.deleted.count, 1);
    return further * (BATCH_RECORD_FIXED_BYTES +
                      (m.queue.size > 0 ? transaction_send_bytes(publish) : ROUTE_ENTRY_BYTES));
}
