/* Checks the leader's choice of the next message (order, fair, not-late) when it
 * assigns or leases a message. The rules are deliberately duplicated here, so that a
 * change in the broker cannot go unnoticed. */
#include "checker.h"

#include "broker/internal.h"
#include "links.h"
#include "outputs.h"
#include "pull.h"
#include "queue/leased.h"
#include "queue/message_history.h"
#include "queue/waiting.h"
#include "topics.h"

/* The order is not checked in larger queues, because the scan would be too slow. */
#define SCAN_MAX 500

static struct sim *world; /* A process runs one simulation. */

void
checker_watch_order(struct sim *s)
{
    world = s;
}

struct sim *
checker_world(void)
{
    return world;
}

static bool
goes_before(const struct message *a, const struct message *b)
{
    if (a->fields.priority != b->fields.priority)
        return a->fields.priority < b->fields.priority;
    if (a->ready_ms != b->ready_ms)
        return a->ready_ms < b->ready_ms;
    return a->order < b->order;
}

static void
check_order(const struct message *m, uint64_t now_ms)
{
    for (struct tree_node *n = tree_first(&m->queue->messages); n != NULL;
         n = tree_next(n)) {
        const struct message *other = CONTAINER_OF(n, struct message, in_ids);
        if (other->state == MESSAGE_WAITING && other->ready_ms <= now_ms &&
            goes_before(other, m))
            sim_violation(world,
                          "order: the message with order %llu is delivered before the "
                          "waiting message with order %llu",
                          (unsigned long long)m->order,
                          (unsigned long long)other->order);
    }
}

void __real_message_assign(struct state *s,
                           struct message *m,
                           struct session *to,
                           uint64_t now_ms);
void __wrap_message_assign(struct state *s,
                           struct message *m,
                           struct session *to,
                           uint64_t now_ms);

void
__wrap_message_assign(struct state *s,
                      struct message *m,
                      struct session *to,
                      uint64_t now_ms)
{
    if (s->undo_log != NULL && m->queue->messages.count <= SCAN_MAX)
        check_order(m, now_ms);
    if (m->fields.ttl_ms != 0 && now_ms >= m->fields.received_ms + LINKS_TTL_MS)
        sim_violation(world, "not-late: a message is delivered after its time to live");
    if (consumer_of(to) != NULL && consumer_of(to)->client != NULL)
        unresponsive_check_delivery(world, s, consumer_of(to)->client->origin);
    __real_message_assign(s, m, to, now_ms);
}

static uint32_t
count_leased(const struct message *of_key)
{
    uint32_t count = 0;
    for (struct message *m = leased_first(of_key->queue); m != NULL; m = leased_next(m))
        count += slice_equal(message_key(m), message_key(of_key));
    return count;
}

static void
check_fair(const struct message *m, uint64_t now_ms)
{
    const struct message *other = waiting_first(m->queue);
    for (; other != NULL; other = waiting_next(other))
        if (other->ready_ms <= now_ms && count_leased(other) < count_leased(m))
            sim_violation(
                world,
                "fair: a key with %u in-flight messages is served before a key with %u",
                count_leased(m), count_leased(other));
}

/* Retention starts when the message is accepted, or at most a second after its last
 * redrive. */
static void
check_retention(const struct message *m, uint64_t now_ms)
{
    uint64_t keep_ms = 1000 * pull_world(world).retention_secs;
    uint64_t since_ms = m->fields.received_ms;
    for (uint8_t i = 0; m->history != NULL && i < m->history->count; i++)
        if (m->history->events[i].kind == MSG_HISTORY_REDRIVEN)
            since_ms = m->history->events[i].at_ms + 1000;
    if (keep_ms != 0 && now_ms > since_ms + keep_ms)
        sim_violation(
            world, "not-late: a message is delivered %llu ms after its retention ended",
            (unsigned long long)(now_ms - since_ms - keep_ms));
}

void __real_message_lease(struct state *s,
                          struct message *m,
                          const struct record_lease *lease,
                          uint64_t now_ms);
void __wrap_message_lease(struct state *s,
                          struct message *m,
                          const struct record_lease *lease,
                          uint64_t now_ms);

void
__wrap_message_lease(struct state *s,
                     struct message *m,
                     const struct record_lease *lease,
                     uint64_t now_ms)
{
    uint64_t mode = m->queue->settings[SETTING_KEY_MODE];
    if (s->undo_log != NULL && mode == KEY_MODE_NONE)
        check_order(m, now_ms);
    if (s->undo_log != NULL && mode == KEY_MODE_FAIR)
        check_fair(m, now_ms);
    if (m->queue->subscription == NULL)
        check_retention(m, now_ms);
    else if (s->undo_log != NULL)
        topics_check_delivery(world, m);
    __real_message_lease(s, m, lease, now_ms);
}
