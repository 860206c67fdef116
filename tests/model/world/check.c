/* Checks the properties that need the server's own state: its invariants, the equality of the nodes,
 * the quotas, and that nothing remains at the end. */
#include "queue/backlog/stored_message.h"
#include "queue/tenant/access.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "tests/model/world/internal.h"

#include <stdio.h>

#define CLEANUP_MS       1000
#define STARVED_MESSAGES 16 /* See "Messages that wait" in holdfast-amqp091(7). */

/* --- Quotas --- */

/* What a key may store. A quota that is lowered below the usage removes nothing. */
struct ceiling {
    uint64_t account;
    uint64_t quota;
    uint64_t bytes;
};

/* The work that may take a key beyond its quota. */
struct excess {
    uint64_t copied_bytes; /* The messages that were read from archives or imported. */
    bool has_forwarded;
};

static struct bytes ceilings;
static struct excess committed;
static uint64_t largest_bytes; /* The largest body so far. */

static void
add_entry(struct excess *x, struct slice entry)
{
    struct entry_reader reader;
    struct record record;
    enum status st = entry_open(&reader, entry);
    while (st == ST_OK && (st = entry_next(&reader, &record)) == ST_OK) {
        if (record.type == RECORD_FEED)
            x->copied_bytes += record.feed.messages.size;
        if (record.type == RECORD_IMPORT_MESSAGE)
            x->copied_bytes += record.import.stored.size;
        if (record.type == RECORD_DLQ_DELETE && record.message.removal == REMOVED_MOVED)
            x->has_forwarded = true;
    }
}

void
quotas_note_entry(struct slice entry)
{
    add_entry(&committed, entry);
}

static struct ceiling *
ceiling_of(uint64_t account)
{
    EACH (struct ceiling, c, &ceilings)
        if (c->account == account)
            return c;
    APPEND(&ceilings, (&(struct ceiling){account, QUOTA_AUTO, 0}));
    return ceiling_of(account);
}

/* Returns what the account's messages need at least, wherever they are stored. The account itself
 * can be higher, because histories grow, and a file counts until its last message has left. */
static uint64_t
stored_bytes(uint64_t account)
{
    struct bytes all = {0};
    uint64_t sum = 0;
    EACH_QUEUE (q, world->leader)
        list_queue(q, &all);
    EACH (struct listed, m, &all) {
        sum += m->account == account ? m->body_bytes + STORED_HEADER_BYTES : 0;
        largest_bytes = max_u64(largest_bytes, m->body_bytes);
    }
    bytes_fini(&all);
    return sum;
}

/* Returns the part of stored_bytes() that forwarding may add at any usage, because a destination
 * has fewer than STARVED_MESSAGES besides its dead letters. Copies that can be dead-lettered again
 * must not multiply, so they do not count. */
static uint64_t
starved_bytes(uint64_t account)
{
    uint64_t sum = 0;
    EACH_QUEUE (q, world->leader) {
        if (queue_forwards(q) || q->settings[SETTING_DEAD_LETTER_QUEUE] != 0)
            continue;
        struct bytes all = {0};
        unsigned count = 0;
        list_queue(q, &all);
        EACH (struct listed, m, &all)
            if (m->account == account && m->forwarding != 0 && m->state != LISTED_DEAD &&
                count++ < STARVED_MESSAGES)
                sum += m->body_bytes + STORED_HEADER_BYTES;
        bytes_fini(&all);
    }
    return sum;
}

/* A consumer that waits for an archive may exceed the quota (broker/tenant/storage_quota.h).
 * Forwarding may double it, and may pass a few messages to each queue beyond that
 * (decision "forwarding"). */
static uint64_t
allowed_bytes(const struct ceiling *c)
{
    struct excess x = committed;
    EACH (struct entry, e, &world->log) /* The leader's state includes these entries. */
        add_entry(&x, blob_slice(e->bytes));
    uint64_t bytes = c->bytes + x.copied_bytes;
    if (!x.has_forwarded)
        return bytes;
    bytes += largest_bytes;
    return 2 * bytes + max_u64(bytes * world->leader->queue_count, starved_bytes(c->account));
}

void
quotas_check(void)
{
    for (struct tree_node *n = tree_first(&world->leader->access); n != NULL; n = tree_next(n)) {
        const struct tenant *t = CONTAINER_OF(n, struct stored_access, in_access)->tenant;
        struct ceiling *c = ceiling_of(t->account);
        uint64_t quota = quota_get(&t->quotas, QUOTA_STORED_BYTES);
        uint64_t bytes = quota > QUOTA_MAX ? 0 : stored_bytes(t->account);
        if (quota != c->quota)
            *c = (struct ceiling){t->account, quota, max_u64(quota, bytes)};
        if (quota <= QUOTA_MAX && bytes > c->bytes && bytes > allowed_bytes(c))
            fail_run("Bounded", "the key %s stores %llu bytes with a quota of %llu", t->id,
                     (unsigned long long)bytes, (unsigned long long)quota);
    }
    /* The queues of a deleted key still belong to its account, and have no quota. */
    EACH (struct ceiling, c, &ceilings) {
        bool has_key = false;
        for (struct tree_node *n = tree_first(&world->leader->access); n != NULL; n = tree_next(n))
            has_key |=
                CONTAINER_OF(n, struct stored_access, in_access)->tenant->account == c->account;
        c->quota = has_key ? c->quota : QUOTA_AUTO;
    }
}

/* --- Invariants --- */

void
world_check_broker(void)
{
    const char *broken = broker_check(world->broker);
    if (broken != NULL)
        fail_run("Invariant", "the broker is invalid: %s", broken);
}

void
world_check(void)
{
    char fault[STATE_FAULT_BYTES];
    if (observer_needs_commit())
        cluster_commit();
    world_check_broker();
    if (!state_check(world->leader, fault) || !state_check(world->follower, fault))
        fail_run("Invariant", "the state is invalid: %s", fault);
    if (world->log.size == 0 && broker_is_settled(world->broker) &&
        state_digest(world->leader) != state_digest(world->follower))
        fail_run("Invariant", "the follower differs from the leader");
    view_check();
    quotas_check();
}

/* --- The end --- */

/* The queues go first, because deleting a topic would also delete some of them. */
static void
delete_all(void)
{
    uint64_t batch;
    for (bool is_topic = false;; is_topic = true) {
        for (struct queue *q = state_queue_resume(world->leader, 0); q != NULL;) {
            char name[STORED_NAME_BYTES + 1];
            uint64_t number = q->number;
            struct result result;
            (void)snprintf(name, sizeof name, "%s", q->name);
            if (q->topic == NULL && !is_topic)
                (void)!broker_delete_queue(world->broker, slice_from_text(name), &batch);
            else if (q->topic != NULL && is_topic)
                (void)node_command(NULL,
                                   (const char *[]){"topic", "delete", name_plain_text(name), NULL},
                                   &result);
            q = state_queue_resume(world->leader, number + 1);
        }
        if (is_topic)
            return;
    }
}

static void
check_empty(const struct state *s)
{
    QUEUE_AND_BIN_FOREACH (q, s)
        fail_run("Bounded", "%s cannot be deleted", q->name);
    for (enum account_counter counter = 0; counter < ACCOUNT_COUNTERS; counter++)
        if (s->accounts.sum.bytes[counter] != 0)
            fail_run("Bounded", "counter %u of the accounts is %lld after all deletions", counter,
                     (long long)s->accounts.sum.bytes[counter]);
    LIST_FOREACH (node, &s->accounts.all)
        if (account_stored_bytes(CONTAINER_OF(node, struct account, in_all)) != 0)
            fail_run("Bounded", "an account has bytes after all deletions");
}

void
world_finish(void)
{
    struct result result;
    leader_begin_snapshot();
    leader_step_snapshot(UINT32_MAX);
    observer_mute(true);
    delete_all();
    (void)node_command(NULL, (const char *[]){"trash", "delete", "--all", NULL}, &result);
    (void)world_run(world_now_ms() + CLEANUP_MS, NULL, NULL);
    world_flush();
    check_empty(world->leader);
    check_empty(world->follower);
    EACH (struct segment_file, f, &world->files)
        if (f->bytes.size > 0)
            fail_run("Bounded", "a segment file remains after all deletions");
    gateway_leader_end(world->gateway_leader);
    broker_free(world->broker);
}
