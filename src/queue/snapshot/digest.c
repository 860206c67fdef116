/* Computes the state digest, a hash of the replicated state. Equal states have equal
 * digests.
 *
 * The digest is a multiply-and-fold hash, similar to wyhash, over fields in a fixed
 * order. It detects bugs and diverged replicas, but does not resist deliberate
 * collisions.
 *
 * The digest must not depend on pointers or on the order of hash maps, which are seeded
 * per process. It must also exclude data that can differ between the leader and its
 * followers: queue.next_order, durability-0 messages, and the flags that record whether
 * a message was sent. */
#include "queue/snapshot/digest.h"

#include "queue/backlog/backlog_internal.h"
#include "queue/events.h"
#include "queue/jobs/job_index.h"
#include "queue/jobs/schedule.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/dedup.h"
#include "queue/message/producer.h"
#include "queue/policy.h"
#include "queue/snapshot/snapshot_format.h"
#include "queue/stats_history.h"
#include "queue/task.h"
#include "queue/tenant/access.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"

uint64_t
digest_mix_bytes(uint64_t h, struct slice s)
{
    const uint8_t *at = s.data;
    size_t size = s.size;
    h = digest_mix(h, size);
    for (; size >= 8; at += 8, size -= 8)
        h = digest_mix(h, get_u64(at));
    uint64_t last = 0;
    for (size_t i = 0; i < size; i++)
        last |= (uint64_t)at[i] << (8 * i);
    return digest_mix(h, last);
}

uint64_t
digest_session(const struct session *x)
{
    uint64_t h = digest_mix(DIGEST_SEED, x->queue->number);
    uint64_t flags = (uint64_t)x->has_prev | (uint64_t)x->is_saved << 1 |
                     (uint64_t)x->has_received << 2 | (uint64_t)x->is_link << 3;
    h = digest_mix(h, x->number);
    h = digest_mix_id(h, &x->id);
    if (x->has_prev)
        h = digest_mix_id(h, &x->prev_id);
    h = digest_mix(h, flags << 32 | x->capacity);
    h = digest_mix(digest_mix(h, x->next_unacked), credential_pack(x->credential));
    if (x->name_size > 0)
        h = digest_mix_bytes(h, session_name(x));
    return digest_mix(h, x->is_saved ? x->saved_ms : 0);
}

static uint64_t
mix_login(uint64_t h, const struct login_secret *login)
{
    h = digest_mix_bytes(h, slice_of(login->username, login->username_size));
    h = digest_mix(h, (uint64_t)login->issuer << 32 | login->revocations);
    h = digest_mix_bytes(h, slice_of(login->salt, LOGIN_SALT_BYTES));
    return digest_mix_bytes(h, slice_of(login->hash, LOGIN_HASH_BYTES));
}

uint64_t
digest_queue(const struct queue *q)
{
    if (q->bin != NULL)
        return digest_bin(q);
    uint64_t h = DIGEST_SEED;
    h = digest_mix(h, (uint64_t)q->is_dedicated << 41 | (uint64_t)q->is_paused << 40 |
                          (uint64_t)q->number << 8 | (uint64_t)q->tier);
    h = digest_mix_bytes(h, slice_from_text(q->name));
    h = digest_mix(h, q->created_ms);
    if (q->tenant->queue == 0)
        h = digest_mix_bytes(h, slice_from_text(q->tenant->id));
    if (q->fence.phase != FENCE_NONE) {
        h = digest_mix(h, q->fence.phase);
        h = digest_mix_bytes(h, slice_of(q->fence.move.b, UUID_SIZE));
        h = digest_mix_bytes(h, slice_of(q->fence.target.b, UUID_SIZE));
    }
    h = digest_mix(h, q->changed_ms);
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (setting_info(id)->since == FORMAT_VERSION_FIRST)
            h = digest_mix(h, q->settings[id]);
        else
            h = digest_mix_added(h, id, q->settings[id] ^ setting_default(q->tier, id));
    h = digest_mix_bytes(h, blob_slice(q->logins));
    for (enum login_role role = 0; role < ROLE_COUNT; role++) {
        const struct previous_login *previous = queue_previous_login(q, role);
        if (previous->until_ms != 0)
            h = mix_login(digest_mix(h, previous->until_ms), &previous->login);
    }
    if (q->metadata != NULL)
        h = digest_mix_bytes(h, blob_slice(q->metadata));
    h = digest_withdrawn(digest_tasks(h, q), q);
    if (q->topic != NULL)
        h = digest_topic(h, q->topic);
    h = digest_mix(h, q->next_session);
    h = digest_mix_bytes(digest_mix(h, q->stats->first_day), stats_history_rows(q->stats));
    h = digest_mix_bytes(digest_mix(h, q->usage->first_day), stats_history_rows(q->usage));
    if (!q->state->is_early) {
        h = digest_mix(h, q->failed_deliveries);
        for (enum stats_count i = 0; i < STATS_COUNTS; i++)
            h = digest_mix(h, q->stats_totals[i]);
    }
    h = digest_mix_added(h, SNAPSHOT_EXTREMES, q->extremes.lost_consumers);
    h = digest_mix(h, q->ledger.entered);
    for (unsigned i = 0; i < REMOVAL_REASONS; i++)
        h = digest_mix(h, q->ledger.removed[i]);
    h = digest_mix(digest_mix(h, q->drops.count), q->drops.rules);
    h = digest_mix(digest_mix(h, q->drops.first_ms), q->drops.last_ms);
    h = digest_mix(digest_mix(h, q->notified.expired_ms), q->notified.expired_total);
    h = digest_mix(digest_mix(h, q->notified.dead_ms), q->notified.dead_since);
    return digest_mix(digest_mix(h, q->notified.missed_ms), q->notified.missed_since);
}

static uint64_t
mix_access(uint64_t h, const struct record_access *access)
{
    h = digest_mix_bytes(h, access->id);
    h = digest_mix_bytes(h, access->secrets[0]);
    h = digest_mix_bytes(h, access->secrets[1]);
    h = digest_mix(h, access->until_ms);
    h = digest_mix(h, access->created_ms);
    h = digest_mix(h, access->used_ms);
    h = digest_mix(h, access->expires_ms);
    h = digest_mix(h, access->definition);
    h = digest_mix(h, (uint64_t)access->quotas.is_exempt << 32 | access->number);
    for (unsigned id = 0; id < QUOTA_COUNT; id++)
        if (quota_info(id)->since == FORMAT_VERSION_FIRST)
            h = digest_mix(h, quota_get(&access->quotas, id));
        else
            h = digest_mix_added(h, id, quota_get(&access->quotas, id) ^ QUOTA_AUTO);
    return digest_mix_bytes(h, access->rules);
}

static uint64_t
mix_policy(uint64_t h, const struct record_policy *f)
{
    h = digest_mix(h, (uint64_t)f->has_slash << 48 | (uint64_t)f->kind << 40 |
                          (uint64_t)f->apply_to << 32 | (uint32_t)f->priority);
    h = digest_mix_bytes(digest_mix_bytes(h, f->host), f->name);
    if (f->details.size > 0)
        h = digest_mix_bytes(h, f->details);
    return digest_mix_bytes(digest_mix_bytes(h, f->pattern), f->definition);
}

uint64_t
digest_frame(const struct state *s)
{
    uint64_t h = digest_mix(DIGEST_SEED, s->timestamp_ms);
    h = digest_mix(h, s->epoch_leader);
    h = digest_mix(h, s->epoch_floor_ms);
    h = digest_mix(h, (s->next_queue << 32 | s->next_queue >> 32) ^ s->queue_count);
    h = digest_mix(h, s->format_version);
    h = digest_mix_added(h, SNAPSHOT_NEXT_BIN, s->trash.next_number - BIN_FIRST_NUMBER);
    h = digest_mix_added(h, SNAPSHOT_TRASH_STATUS, digest_trash_status(s));
    if ((s->time_offset.ms | s->time_offset.stepped_ms | s->time_offset.stepped_to_ms) != 0)
        h = digest_mix(digest_mix(digest_mix(h, s->time_offset.ms), s->time_offset.stepped_ms),
                       s->time_offset.stepped_to_ms);
    if ((s->backup.last_ms | s->backup.max_age_ms | s->backup.expected_ms) != 0)
        h = digest_mix(digest_mix(digest_mix(h, s->backup.last_ms), s->backup.max_age_ms),
                       s->backup.expected_ms);
    if (s->revoked.size > 0)
        h = digest_mix_bytes(digest_mix(h, s->revoked_oldest),
                             slice_of(s->revoked.data, s->revoked.size));
    if (s->next_key != KEY_FIRST)
        h = digest_mix(h, s->next_key);
    for (struct tree_node *n = tree_first(&s->access); n != NULL; n = tree_next(n))
        h = mix_access(h, &CONTAINER_OF(n, struct stored_access, in_access)->fields);
    for (const struct stored_policy *p = NULL; (p = policy_next(s, p)) != NULL;)
        h = mix_policy(h, &p->fields);
    return digest_events(h, s);
}

/* Returns the sum of the digests of a queue and its sessions, producers, schedules and subscriptions. */
static uint64_t
sum_queue(const struct queue *q)
{
    uint64_t sum = digest_queue(q);
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL; n = tree_next(n))
        sum += digest_session(CONTAINER_OF(n, struct session, in_session_order));
    for (const struct producer *p = NULL; (p = producer_next(q, p)) != NULL;)
        sum += digest_producer(q, p);
    for (const struct schedule *x = schedule_after(q, 0); x != NULL;
         x = schedule_after(q, x->number))
        sum += digest_schedule(x);
    for (const struct subscription *sub = NULL;
         q->topic != NULL && (sub = topic_subscription_next(q->topic, sub)) != NULL;)
        sum += digest_subscription(sub);
    return sum;
}

static uint64_t
sum_messages(const struct tree *ids)
{
    uint64_t sum = 0;
    for (struct tree_node *n = tree_first(ids); n != NULL; n = tree_next(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        if (m->fields.durability > 0)
            sum += digest_message(m);
    }
    return sum;
}

static uint64_t
sum_dedups(const struct queue *q)
{
    uint64_t sum = 0;
    struct tree_node *n = tree_first(&q->dedup_order);
    for (; n != NULL; n = tree_next(n))
        sum += digest_dedup(q, CONTAINER_OF(n, struct dedup, in_order));
    return sum;
}

static uint64_t
sum_segments(const struct queue *q)
{
    uint64_t sum = 0;
    for (const struct backlog_segment *g = backlog_file_after(q, 0); g != NULL;
         g = backlog_file_after(q, g->id))
        sum += digest_backlog_segment(g);
    return sum;
}

uint64_t
digest_join(uint64_t frame, uint64_t objects)
{
    return digest_mix(frame, objects);
}

static uint64_t
sum_objects(const struct queue *q)
{
    uint64_t sum = sum_queue(q) + sum_messages(&q->messages) + sum_messages(&q->dead) +
                   sum_dedups(q) + sum_segments(q);
    for (struct job_entry *job = job_index_after(q, NULL); job != NULL; job = job_index_next(job))
        sum += digest_job(q, job);
    return sum;
}

uint64_t
state_digest(const struct state *s)
{
    uint64_t sum = 0;
    QUEUE_AND_BIN_FOREACH (q, s)
        sum += sum_objects(q);
    return digest_join(digest_frame(s), sum);
}
