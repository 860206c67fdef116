/* Generates random leader actions. Their proportions keep queues small and sessions
 * busy, so that every operation meets every message state. */
#include "queue/message/bulk.h"
#include "queue/message/leased.h"
#include "queue/message/message_history.h"
#include "queue/message/producer.h"
#include "queue/record/format_version.h"
#include "queue/tenant/access.h"
#include "rig.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

#define MAX_TASKS 3
#define WALK_MAX  40

/* Returns a random node near the start of the tree, or NULL if the tree is empty. */
static struct tree_node *
pick_node(struct rig *rig, const struct tree *tree)
{
    struct tree_node *node = tree_first(tree);
    uint64_t steps = tree->count == 0 ? 0 : rig_random(rig, tree->count);
    for (steps %= WALK_MAX; steps > 0 && node != NULL; steps--)
        node = tree_next(node);
    return node;
}

static struct session *
pick_session(struct rig *rig, const struct queue *q)
{
    struct tree_node *node = pick_node(rig, &q->session_order);
    return node == NULL ? NULL : CONTAINER_OF(node, struct session, in_session_order);
}

static struct message *
pick_message(struct rig *rig, const struct tree *ids)
{
    struct tree_node *node = pick_node(rig, ids);
    return node == NULL ? NULL : CONTAINER_OF(node, struct message, in_ids);
}

static struct message *
pick_unacked(struct rig *rig, const struct queue *q)
{
    struct session *x = pick_session(rig, q);
    if (x == NULL || x->unacked_count == 0)
        return NULL;
    struct list_node *node = list_first(&x->unacked);
    for (uint64_t steps = rig_random(rig, x->unacked_count); steps > 0; steps--)
        node = node->next;
    return CONTAINER_OF(node, struct message, in_unacked);
}

static struct queue *
pick_queue(struct rig *rig)
{
    struct state *s = rig->a;
    if (s->queue_count == 0)
        return NULL;
    struct list_node *node = list_first(&s->queues);
    for (uint64_t steps = rig_random(rig, s->queue_count); steps > 0; steps--)
        node = node->next;
    return CONTAINER_OF(node, struct queue, in_state);
}

static void
log_message(struct rig *rig, enum record_type type, const struct message *m)
{
    struct record record = {.type = type, .queue = m->queue->number};
    record.message.id = m->id;
    if (type == RECORD_NACK || type == RECORD_MOVE_TO_DLQ)
        record.message.dead_order = rig_requeue(rig, m->queue).dead_order;
    if (m->fields.durability > 0)
        rig_log(rig, &record);
}

static void
act_publish(struct rig *rig, struct queue *q)
{
    char body[64];
    (void)snprintf(body, sizeof body, "%0*llu", (int)rig_random(rig, 40),
                   (unsigned long long)rig->next_id);
    rig_publish(rig, q, (uint8_t)rig_random(rig, 3), body);
}

static void
act_assign(struct rig *rig, struct queue *q)
{
    struct session *x = pick_session(rig, q);
    struct tree_node *node = pick_node(rig, &q->waiting);
    if (x != NULL && node != NULL && x->unacked_count < x->capacity)
        rig_assign(rig, CONTAINER_OF(node, struct message, in_waiting), x);
}

static void
act_settle(struct rig *rig, struct queue *q)
{
    struct message *m = pick_unacked(rig, q);
    if (m == NULL)
        return;
    uint64_t choice = rig_random(rig, 4);
    if (choice < 2) {
        log_message(rig, RECORD_ACK, m);
        message_remove(rig->a, m, REMOVED_ACKED);
    } else if (choice == 2 && m->fields.durability > 0) {
        struct requeue how = rig_requeue(rig, q);
        log_message(rig, RECORD_NACK, m);
        message_dead_letter(rig->a, m, DEAD_NACK, &how);
    } else {
        struct requeue how = rig_requeue(rig, q);
        struct record record = {.type = RECORD_RETURN, .queue = q->number};
        record.back = (struct record_return){.id = m->id,
                                             .order = how.order,
                                             .dead_order = how.dead_order,
                                             .cause = RETURN_RELEASED};
        if (m->fields.durability > 0)
            rig_log(rig, &record);
        message_return(rig->a, m, &record.back, &how);
    }
}

static void
act_delete(struct rig *rig, struct queue *q)
{
    struct message *m = pick_message(rig, &q->messages);
    if (m == NULL)
        return;
    if (m->fields.durability > 0 && rig_random(rig, 2) == 0) {
        struct requeue how = rig_requeue(rig, q);
        log_message(rig, RECORD_MOVE_TO_DLQ, m);
        message_dead_letter(rig->a, m, DEAD_MOVED, &how);
        return;
    }
    log_message(rig, RECORD_DELETE, m);
    message_remove(rig->a, m, REMOVED_DELETED);
}

static void
act_dead(struct rig *rig, struct queue *q)
{
    struct message *m = pick_message(rig, &q->dead);
    if (m == NULL)
        return;
    if (rig_random(rig, 2) == 0) {
        log_message(rig, RECORD_DLQ_DELETE, m);
        message_remove(rig->a, m, REMOVED_DELETED);
        return;
    }
    struct record record = {.type = RECORD_REDRIVE, .queue = q->number};
    record.bulk = (struct record_bulk){.first = m->id,
                                       .last = m->id,
                                       .count = 1,
                                       .states = BULK_STATE_DEAD,
                                       .is_redrive = true,
                                       .order = q->next_order};
    rig_apply(rig, &record);
}

static void
act_lease(struct rig *rig, struct queue *q)
{
    const struct tree *from = rig_random(rig, 2) == 0 ? &q->leased : &q->waiting;
    struct tree_node *node = pick_node(rig, from);
    if (node == NULL)
        return;
    struct message *m = from == &q->leased ? CONTAINER_OF(node, struct message, in_leased)
                                           : CONTAINER_OF(node, struct message, in_waiting);
    bool is_new =
        m->state == MESSAGE_WAITING && (m->delivery.lease == 0 || rig_random(rig, 2) == 0);
    struct record record = {.type = is_new ? RECORD_LEASE : RECORD_EXTEND, .queue = q->number};
    record.lease = (struct record_lease){
        .id = m->id,
        .lease = m->delivery.lease + (is_new || rig_random(rig, 2) == 0),
        .until_ms = rig->now_ms + rig_random(rig, 200),
        .credential = {(uint32_t)rig->now_ms % 5, 1},
    };
    if (m->fields.durability > 0)
        rig_log(rig, &record);
    if (is_new)
        message_lease(rig->a, m, &record.lease, rig->now_ms);
    else
        message_extend(rig->a, m, &record.lease);
}

/* Requeues one leased or unacknowledged message, or all messages whose leases have
 * expired. */
static void
act_requeue(struct rig *rig, struct queue *q)
{
    struct requeue how = rig_requeue(rig, q);
    struct record record = {.type = RECORD_LEASES_OVER, .queue = q->number};
    struct tree_node *node = pick_node(rig, &q->leased);
    struct message *m = rig_random(rig, 2) == 0 ? pick_unacked(rig, q) : NULL;
    if (m == NULL && node != NULL && rig_random(rig, 2) == 0)
        m = CONTAINER_OF(node, struct message, in_leased);
    if (m != NULL) {
        uint8_t cause =
            m->state == MESSAGE_UNACKED ? (uint8_t)rig_random(rig, RETURN_CAUSES) : RETURN_RELEASED;
        how.ready_ms = rig_random(rig, 2) * (rig->now_ms + rig_random(rig, 1000));
        record.type = RECORD_RETURN;
        record.back = (struct record_return){
            m->id,          how.ready_ms, how.order,
            how.dead_order, cause,        rig_random(rig, 2) == 0 ? 0 : MSG_HISTORY_TIMED_OUT};
        if (m->fields.durability > 0)
            rig_log(rig, &record);
        message_return(rig->a, m, &record.back, &how);
        return;
    }
    record.over = (struct record_leases_over){0, how.order, how.dead_order};
    m = leased_first(q);
    for (; m != NULL && m->until_ms <= rig->now_ms; m = leased_next(m))
        record.over.count += m->fields.durability > 0;
    if (record.over.count > 0)
        rig_apply(rig, &record);
}

/* Randomizes the settings for retries, dead letters and message keys. */
static void
act_settings(struct rig *rig, const struct queue *q)
{
    struct record record = {.type = RECORD_SETTINGS_SET, .queue = q->number};
    static const struct {
        enum setting_id id;
        uint64_t below;
    } settings[] = {{SETTING_MAX_DELIVERIES, 4},
                    {SETTING_ON_EXHAUSTED, 3},
                    {SETTING_ON_REJECT, 3},
                    {SETTING_RETRY_DELAY_SECS, 3},
                    {SETTING_DEAD_LETTER_QUEUE, 0},
                    {SETTING_KEY_LIMIT, 3},
                    {SETTING_KEY_MODE, KEY_MODE_FAIR + 1}};
    /* The key mode can change only while the queue is empty. */
    uint32_t count = q->counts.messages == 0 ? 7 : 6;
    for (size_t i = 0; i < count; i++) {
        uint64_t below = settings[i].below == 0 ? rig->a->next_queue : settings[i].below;
        record.settings.items[i].id = settings[i].id;
        record.settings.items[i].value = rig_random(rig, below) + setting_info(settings[i].id)->min;
    }
    record.settings.count = count;
    rig_apply(rig, &record);
}

static void
act_forget(struct rig *rig, struct queue *q)
{
    struct record record = {.type = RECORD_DEDUPS_FORGET, .queue = q->number};
    record.count = (uint32_t)rig_random(rig, q->dedups.count + 1);
    if (record.count > 0)
        rig_apply(rig, &record);
}

/* Creates a producer, or resumes or deletes the one that rig_publish() uses. */
static void
act_producer(struct rig *rig, struct queue *q)
{
    const struct producer *p = producer_next(q, NULL);
    struct record record = {.type = RECORD_PRODUCER_SET, .queue = q->number};
    uint64_t choice = rig_random(rig, 3);
    if (p == NULL || choice == 0) {
        record.producer =
            (struct record_producer){rig_id(rig), 1, rig->now_ms, 0, rig_account(rig)};
    } else {
        record.type = choice == 1 ? RECORD_PRODUCER_SET : RECORD_PRODUCER_DELETE;
        record.producer =
            (struct record_producer){p->id, p->fields.generation + 1, rig->now_ms,
                                     rig_random(rig, producer_last_seq(p) + 1), p->account};
    }
    rig_apply(rig, &record);
}

static void
act_reason(struct rig *rig, struct queue *q)
{
    const struct message *m = pick_message(rig, &q->dead);
    struct record record = {.type = RECORD_REASON, .queue = q->number};
    if (m == NULL || m->history == NULL)
        return;
    record.reason = (struct record_reason){m->id, slice_of("no stock", 1 + rig_random(rig, 8))};
    rig_apply(rig, &record);
}

static void
act_api(struct rig *rig, struct queue *q)
{
    act_reason(rig, q);
    uint64_t choice = rig_random(rig, 40);
    if (choice == 0)
        act_settings(rig, q);
    else if (choice == 1)
        act_forget(rig, q);
    else if (choice < 5)
        act_producer(rig, q);
    else if (choice < 25)
        act_lease(rig, q);
    else
        act_requeue(rig, q);
}

static void
act_session(struct rig *rig, struct queue *q)
{
    struct session *x = pick_session(rig, q);
    struct record record = {.queue = q->number};
    if (x == NULL || (q->session_order.count < 6 && rig_random(rig, 3) == 0)) {
        rig_session(rig, q, 1 + (uint32_t)rig_random(rig, 5));
        return;
    }
    record.session.session = x->number;
    record.session.capacity = 1 + (uint32_t)rig_random(rig, 5);
    uint64_t choice = rig_random(rig, 5);
    if (choice == 0) {
        bool is_close = rig_random(rig, 2) == 0;
        record.type = is_close ? RECORD_SESSION_CLOSE : RECORD_SESSION_END;
        struct requeue how = rig_requeue(rig, q);
        record.session.order = how.order;
        rig_log(rig, &record);
        if (is_close)
            session_close(rig->a, x, &how);
        else
            session_end(rig->a, x, &how);
    } else if (choice == 1 && x->is_saved) {
        record.type = RECORD_SESSION_RESUME;
        record.session.id = rig_id(rig);
        record.session.credential = (struct credential){(uint32_t)rig->now_ms % 5, 1};
        rig_log(rig, &record);
        session_resume(rig->a, x, &record.session);
    } else if (choice == 2) {
        record.type = RECORD_SESSION_CAPACITY;
        rig_log(rig, &record);
        session_set_capacity(rig->a, x, record.session.capacity);
    } else if (choice == 3) {
        record.type = RECORD_SESSION_RECEIVED;
        rig_log(rig, &record);
        session_received(rig->a, x);
    } else {
        record.type = RECORD_SESSION_SAVE;
        rig_log(rig, &record);
        session_save(rig->a, x, rig->now_ms);
    }
}

static void
act_admin(struct rig *rig, struct queue *q)
{
    static const enum record_type types[] = {
        RECORD_LOGIN_SET,    RECORD_SETTINGS_SET, RECORD_STATS_ROW,         RECORD_USAGE_ROW,
        RECORD_HISTORY_TRIM, RECORD_QUEUE_PAUSE,  RECORD_METADATA_SET,      RECORD_QUEUE_FENCE,
        RECORD_STATS_SEAL,   RECORD_SCHEDULE_SET, RECORD_SCHEDULE_PROGRESS, RECORD_SCHEDULE_DELETE};
    struct record record = rig_sample(types[rig_random(rig, sizeof types / sizeof types[0])]);
    record.queue = q->number;
    if (record.type == RECORD_METADATA_SET)
        /* Keep none, one or both of the sample's entries, which have 12 and 11 bytes. */
        record.metadata.size = (size_t[]){0, 12, 23}[rig_random(rig, 3)];
    if (record.type == RECORD_QUEUE_FENCE && q->fence.phase != FENCE_NONE)
        record.fence = (struct queue_fence){.phase = FENCE_NONE};
    if (record.type >= RECORD_SCHEDULE_SET && record.type <= RECORD_SCHEDULE_DELETE) {
        record.schedule.name.size = 1 + rig_random(rig, 2);
        record.schedule.owner = slice_of("key", rig_random(rig, 3));
        record.schedule.progress.next_ms = rig->now_ms;
        record.schedule.progress.failure = (uint16_t)rig_random(rig, 2);
    }
    if (record.type == RECORD_QUEUE_PAUSE)
        record.is_paused = !q->is_paused;
    if (record.type == RECORD_LOGIN_SET)
        put_u32(record.login.login.salt, (uint32_t)rig_random(rig, 1000));
    if (record.type == RECORD_SETTINGS_SET)
        record.settings.items[0].value = 1024 + rig_random(rig, 1000);
    if (record.type == RECORD_STATS_ROW) {
        /* Scale the time so that the rows span many days. */
        record.stats.at_secs = rig->now_ms / 1000 * 50;
        record.stats.columns[0] = record.stats.totals[STATS_PUBLISHED] = rig_random(rig, 1000);
        if (rig->a->format_version >= 2 && record.stats.columns[0] % 4 == 0)
            record.stats.swings[record.stats.columns[0] % STATS_LEVELS] = 300;
    }
    if (record.type == RECORD_USAGE_ROW)
        record.usage.at_secs = rig->now_ms / 1000 * 50;
    if (record.type == RECORD_STATS_SEAL)
        record.stats_segment = rig_random(rig, 3) * ((UINT64_C(1) << 60) + q->number);
    if (record.type == RECORD_HISTORY_TRIM) {
        record.trim_usage = (uint8_t)rig_random(rig, 2);
        record.before_day = rig->now_ms / 1000 * 50 / 86400 - rig_random(rig, 3);
    }
    rig_apply(rig, &record);
}

/* Creates, changes or deletes one of four access keys. */
static void
act_access(struct rig *rig)
{
    static const char *const ids[] = {"a", "ab", "b", "B"};
    struct record record = rig_sample(RECORD_ACCESS_SET);
    record.access.id = slice_from_text(ids[rig_random(rig, 4)]);
    if (access_find(rig->a, record.access.id) != NULL && rig_random(rig, 2) == 0)
        record.type = RECORD_ACCESS_DELETE;
    record.access.until_ms += rig_random(rig, 1000);
    record.access.created_ms = record.access.until_ms + 1;
    record.access.used_ms = record.access.until_ms + 2;
    record.access.expires_ms = record.access.until_ms + 3;
    record.access.definition = record.access.until_ms + 4;
    if (record.access.until_ms % 3 == 0)
        record.access.secrets[0] = slice_from_text("rotated");
    if (record.type == RECORD_ACCESS_DELETE && record.access.until_ms % 2 == 0)
        record.type = RECORD_ACCESS_USED;
    rig_apply(rig, &record);
}

/* Sets or deletes one of two policies. */
static void
act_policy(struct rig *rig)
{
    struct record record = rig_sample(RECORD_POLICY_SET);
    record.policy.priority = (int32_t)rig_random(rig, 6) - 3;
    record.policy.kind += record.policy.priority & 1;
    if (record.policy.priority > 0)
        record.policy.definition.size = 0;
    rig_apply(rig, &record);
}

/* Changes an access key or a policy, creates or deletes a queue, sets the format version, or starts
 * a leader epoch. */
static void
act_rare(struct rig *rig, struct queue *q)
{
    char name[32];
    struct record record = {.type = RECORD_EPOCH, .leader = 1 + rig_random(rig, 3)};
    uint64_t choice = rig_random(rig, 4);
    if (rig_random(rig, 4) == 0) {
        act_access(rig);
        act_policy(rig);
        return;
    }
    if (choice == 0 && rig->a->queue_count < 3) {
        (void)snprintf(name, sizeof name, "q%u", (unsigned)rig->a->next_queue);
        rig_queue(rig, name, MAX_TASKS);
    } else if (choice == 1 && rig->a->queue_count > 1) {
        record.type = RECORD_QUEUE_DELETE;
        record.trash_cause = rig_random(rig, 2) == 0 ? TRASH_FINAL : TRASH_DELETED;
        record.queue = q->number;
        rig_apply(rig, &record);
    } else if (choice == 2 && record.leader > 1) {
        record = (struct record){.type = RECORD_TIME_OFFSET,
                                 .time_offset = {40000 * (record.leader - 2), 7000, 9000}};
        rig_apply(rig, &record);
        record = (struct record){.type = RECORD_BACKUP_STATUS,
                                 .backup = {rig->a->backup.last_ms + 1, 7000, 5000}};
        rig_apply(rig, &record);
    } else if (choice == 2) {
        record.type = RECORD_FORMAT_VERSION;
        record.format_version = FORMAT_VERSION_CURRENT;
        rig_apply(rig, &record);
    } else {
        rig_apply(rig, &record);
    }
}

/* Counts the durable messages that a bulk operation selects. Every node gets the same
 * count. */
static uint32_t
count_bulk(const struct queue *q, const struct record_bulk *fields)
{
    struct bulk_iterator bulk;
    const struct message *m;
    uint32_t count = 0;
    bulk_begin(&bulk, q, fields);
    while ((m = bulk_next(&bulk)) != NULL)
        count += m->fields.durability > 0;
    return count;
}

static void
act_bulk(struct rig *rig, struct queue *q)
{
    static const uint8_t states[] = {BULK_STATE_DEAD, BULK_STATE_DEAD, BULK_STATE_WAITING,
                                     BULK_STATE_IN_FLIGHT,
                                     BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT};
    struct record record;
    memset(&record, 0, sizeof record);
    struct record_bulk *fields = &record.bulk;
    fields->states = states[rig_random(rig, 5)];
    fields->is_redrive = fields->states == BULK_STATE_DEAD && rig_random(rig, 2) == 0;
    record.type = fields->is_redrive ? RECORD_REDRIVE : RECORD_PURGE;
    record.queue = q->number;
    struct message *from =
        pick_message(rig, fields->states == BULK_STATE_DEAD ? &q->dead : &q->messages);
    if (from == NULL)
        return;
    if (rig_random(rig, 2) == 0)
        fields->first = from->id;
    memset(&fields->last, 0xff, sizeof fields->last);
    if (rig_random(rig, 2) == 0)
        fields->last = from->id;
    if (fields->states == BULK_STATE_DEAD) {
        fields->reasons = (uint8_t)rig_random(rig, 8);
        fields->before_ms = rig_random(rig, 2) * rig->now_ms;
    }
    if (fields->is_redrive)
        fields->order = q->next_order;
    fields->count = count_bulk(q, fields);
    if (fields->count > 0)
        rig_apply(rig, &record);
}

static void
act_page(struct rig *rig, struct queue *q)
{
    const struct backlog_segment *g = rig_pick_segment(rig, q);
    uint64_t choice = rig_random(rig, 30);
    if (g == NULL || choice < 10)
        rig_page_out_random(rig, q);
    else if (choice == 10)
        rig_drop_segment(rig, g);
    else
        rig_page_in(rig, g, (uint32_t)rig_random(rig, 12), 1 + rig_random(rig, 2));
}

void
rig_act(struct rig *rig)
{
    struct queue *q = pick_queue(rig);
    if (q == NULL) {
        rig_queue(rig, "first", MAX_TASKS);
        return;
    }
    if (rig_random(rig, 4) == 0) {
        act_api(rig, q);
        return;
    }
    uint64_t choice = rig_random(rig, 220);
    if (choice >= 200)
        act_page(rig, q);
    else if (choice < 70)
        act_publish(rig, q);
    else if (choice < 120)
        act_assign(rig, q);
    else if (choice < 155)
        act_settle(rig, q);
    else if (choice < 165)
        act_delete(rig, q);
    else if (choice < 172)
        act_dead(rig, q);
    else if (choice < 174)
        act_bulk(rig, q);
    else if (choice < 190)
        act_session(rig, q);
    else if (choice < 198)
        act_admin(rig, q);
    else
        act_rare(rig, q);
}
