/* Implements operator commands for queues, credentials, settings, sessions and dead
 * letters. Each change is an ordinary record, and the caller waits for the commit of
 * the returned batch.
 *
 * An operation that puts the operator's values into a record first checks it with
 * record_check(). If that fails, it returns ST_CORRUPT or ST_VERSION and changes nothing. */
#include "broker/operator/operate.h"

#include "broker/broker.h"
#include "broker/consumer/client.h"
#include "broker/consumer/polls.h"
#include "broker/core/api_reply.h"
#include "broker/core/audit.h"
#include "broker/core/changes.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/core/leader_queue.h"
#include "broker/core/lifetime.h"
#include "broker/core/outbox.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/session.h"
#include "broker/delivery/throttle.h"
#include "broker/delivery/trim.h"
#include "broker/lifecycle/authz_enforce.h"
#include "broker/lifecycle/grants.h"
#include "broker/lifecycle/jms_subscriber.h"
#include "broker/lifecycle/policies.h"
#include "broker/lifecycle/purge.h"
#include "broker/lifecycle/temporary.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/dead_letter_notes.h"
#include "broker/operator/import.h"
#include "broker/operator/stats.h"
#include "broker/operator/task.h"
#include "queue/message/capacity.h"
#include "queue/metadata.h"
#include "queue/record/format_version.h"
#include "queue/record/record_check.h"
#include "queue/topic/bookmark.h"
#include "queue/topic/holding.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"

#include <assert.h>
#include <string.h>

bool
broker_is_host_label(struct slice name)
{
    for (size_t i = 0; i < name.size; i++) {
        uint8_t c = name.data[i];
        bool is_end = i == 0 || i == name.size - 1;
        if (!((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || (c == '-' && !is_end)))
            return false;
    }
    return name.size <= LIMIT_HOST_LABEL_BYTES;
}

bool
operate_is_queue_name(struct slice name)
{
    return !name_is_topic(name) && virtual_host_allows_name(name);
}

uint32_t
broker_format_version(const struct broker *b)
{
    return b->state->format_version;
}

enum status
broker_raise_format_version(struct broker *b, uint32_t version, uint64_t *ret_batch)
{
    if (!b->is_leading)
        return ST_NOTLEADER;
    if (version > FORMAT_VERSION_CURRENT)
        return ST_RANGE;
    if (version <= b->state->format_version)
        return ST_EXISTS;
    struct record record;
    record.type = RECORD_FORMAT_VERSION;
    record.queue = 0;
    record.format_version = version;
    *ret_batch = change_apply(b, &record);
    audit_format_version(b);
    /* The entry has the old version, so that a node of the old release can read why it must stop. */
    batch_close(b);
    return ST_OK;
}

bool
operate_has_queue_ids(const struct broker *b, uint32_t count)
{
    return b->state->next_queue <= BIN_FIRST_NUMBER - count;
}

enum failure
operate_admit_queues(const struct broker *b, uint32_t count)
{
    struct tenant *t = quota_tenant_of_actor(b);
    enum failure code = quota_admit(t, QUOTA_QUEUES, count, LIMIT_QUEUES - b->state->queue_count);
    return code != FAILURE_NONE
               ? code
               : memory_admit_objects(b, t, ACCOUNT_QUEUES, (uint64_t)count * QUEUE_COST_BYTES);
}

static void
init_create_record(const struct broker *b, const struct queue_spec *spec, struct record *record)
{
    const struct tenant *owner = quota_tenant_of_actor(b);
    record->type = RECORD_QUEUE_CREATE;
    record->queue = b->state->next_queue;
    record->create.owner = slice_from_text(owner == NULL ? "" : owner->id);
    record->create.name = spec->name;
    record->create.tier = spec->tier;
    record->create.metadata = spec->metadata;
    memcpy(record->create.settings, spec->settings, sizeof spec->settings);
    memcpy(record->create.logins, spec->logins, sizeof spec->logins);
}

enum status
operate_check_queue(const struct broker *b, const struct queue_spec *spec)
{
    const struct state *s = b->state;
    if (!b->is_leading)
        return ST_NOTLEADER;
    if (!virtual_host_allows_name(spec->name) ||
        (name_is_reserved(spec->name) && !spec->may_be_reserved))
        return ST_INVALID;
    if (state_queue_by_name(s, spec->name) != NULL)
        return ST_EXISTS;
    if (s->queue_count >= LIMIT_QUEUES || !operate_has_queue_ids(b, 1))
        return ST_RANGE;
    struct record record;
    init_create_record(b, spec, &record);
    enum status status = record_check(&record, s->format_version);
    if (status != ST_OK)
        return status;
    return b->is_full ? ST_FULL : ST_OK;
}

struct queue *
operate_create_queue(struct broker *b, const struct queue_spec *spec)
{
    struct state *s = b->state;
    struct record record;
    init_create_record(b, spec, &record);
    /* The batch's timestamp becomes the queue's created_ms, so it must be current. */
    batch_begin_now(b, true);
    change_apply(b, &record);
    return leader_queue_new(b, state_queue(s, record.queue))->queue;
}

enum status
broker_create_queue(struct broker *b, const struct queue_spec *spec, uint64_t *ret_batch)
{
    enum status status = name_is_topic(spec->name) ? ST_INVALID : operate_check_queue(b, spec);
    if (status != ST_OK)
        return status;
    enum failure code = operate_admit_queues(b, 1);
    if (code != FAILURE_NONE)
        return code == FAILURE_QUOTA_QUEUES ? ST_DENIED
               : code == FAILURE_QUEUES     ? ST_RANGE
                                            : ST_NOMEM;
    batch_pin(b);
    const struct queue *q = operate_create_queue(b, spec);
    audit_creation(b, q);
    grants_record_target(b, q);
    batch_unpin(b);
    *ret_batch = batch_open_number(b);
    return ST_OK;
}

enum failure
operate_create(struct broker *b, const struct queue_spec *spec)
{
    uint64_t batch;
    if (name_is_topic(spec->name))
        return broker_create_topic(b, spec);
    enum status status = broker_create_queue(b, spec, &batch);
    if (status == ST_OK)
        return FAILURE_NONE;
    if (status == ST_RANGE)
        return FAILURE_QUEUES;
    if (status == ST_DENIED)
        return FAILURE_QUOTA_QUEUES;
    return status == ST_INVALID || status == ST_EXISTS ? FAILURE_NAME : api_code_of(status);
}

#define DELETION_STEPS (128 * WORK_DECISION_STEPS)

/* The messages of a queue that has moved or is being imported are in another cluster or a backup. */
enum trash_cause
operate_deletion_cause(const struct queue *q, enum trash_cause cause)
{
    return !queue_is_frozen(q) && trash_accepts(q, cause) ? cause : TRASH_FINAL;
}

/* Deletes a queue and closes its clients. The caller must have called batch_pin(), so
 * that all records go into one entry. */
static void
delete_queue(struct broker *b, struct queue *q, enum trash_cause cause)
{
    struct leader_queue *lq = leader_queue_use(q);
    struct record record;
    record.type = RECORD_QUEUE_DELETE;
    record.trash_cause = (uint8_t)cause;
    record.queue = q->number;
    uint64_t number = batch_open_number(b);
    polls_refuse(b, lq, FAILURE_NO_QUEUE);
    purge_refuse(b, lq, FAILURE_NO_QUEUE);
    LIST_FOREACH_SAFE (node, &lq->clients.all) {
        struct client *c = CONTAINER_OF(node, struct client, in_leader_queue);
        outbox_close(b, c, END_DELETED, number);
        c->consumer = NULL;
        client_free(b, c);
    }
    const struct subscription *sub = subscription_first_of(b->state, slice_from_text(q->name));
    for (; sub != NULL; sub = subscription_next_of(sub)) /* bound: LIMIT_QUEUE_SUBSCRIPTIONS */
        if (sub->topic->is_transient)
            lifetime_check_soon(b, leader_queue_use(sub->topic));
    const struct queue *partner =
        holding_is_needed(q) ? holding_queue_of(b->state, q) : holding_exchange_of(b->state, q);
    if (partner != NULL)
        lifetime_check_soon(b, leader_queue_use(partner));
    /* The messages are freed when the deletion commits. */
    work_charge(b, DELETION_STEPS + WORK_VISIT_STEPS * (q->counts.messages - q->counts.paged));
    leader_queue_free(b, lq);
    change_apply(b, &record);
    assert(batch_open_number(b) == number);
}

/* Before a topic is deleted, unbinds the queues whose bookmarks do not fit in the metadata pool, so
 * that they get none. The budget needs no check, because a subscription frees more than that. */
static void
admit_bookmarks(struct broker *b, const struct topic *t)
{
    uint64_t size_bytes = BOOKMARK_COST_BYTES;
    for (uint32_t i = t->reader_count; i > 0; i--) {
        const struct subscription *sub = t->readers[i - 1];
        if (!bookmark_is_needed(sub))
            continue;
        if (memory_pool_allows(b, ACCOUNT_METADATA, sub->queue->tenant->account, size_bytes))
            size_bytes += BOOKMARK_COST_BYTES;
        else
            broker_unbind(b, sub);
    }
}

enum status
broker_delete_queue(struct broker *b, struct slice name, uint64_t *ret_batch)
{
    struct queue *q = NULL;
    enum status st = leader_queue_find(b, name, &q);
    return st != ST_OK ? st : operate_delete_queue(b, q, TRASH_DELETED, ret_batch);
}

enum status
operate_delete_queue(struct broker *b, struct queue *q, enum trash_cause cause, uint64_t *ret_batch)
{
    cause = operate_deletion_cause(q, cause);
    if (queue_of_dlq(b->state, q) != NULL)
        return ST_CONFLICT;
    if (q->topic != NULL) {
        for (uint32_t i = 0; i < q->topic->reader_count; i++)
            subscriber_pause_if_denied(b, q->topic->readers[i]);
        topic_stop_backfills(b, q);
    }
    struct queue *dlq = dead_letters_queue(b->state, q);
    trash_prepare(b, q, cause);
    batch_pin(b);
    task_runners_cancel(b,
                        leader_queue_use(q)); /* Records the end of each task in the audit log. */
    if (dlq != NULL)
        task_runners_cancel(b, leader_queue_use(dlq));
    import_cancel(b, q);
    import_cancel(b, dlq);
    if (q->topic != NULL)
        admit_bookmarks(b, q->topic);
    delete_queue(b, q, cause);
    if (dlq != NULL)
        delete_queue(b, dlq, cause);
    batch_unpin(b);
    *ret_batch = batch_open_number(b);
    return ST_OK;
}

enum status
broker_set_login(struct broker *b,
                 struct slice name,
                 const struct record_login_set *set,
                 uint64_t *ret_batch,
                 uint32_t *ret_closed)
{
    struct queue *q = NULL;
    enum status st = leader_queue_find(b, name, &q);
    if (st != ST_OK)
        return st;
    struct record record;
    record.type = RECORD_LOGIN_SET;
    record.queue = q->number;
    record.login = *set;
    st = record_check(&record, b->state->format_version);
    if (st != ST_OK)
        return st;
    /* The administrator's password of a dedicated queue also applies to NAME.dlq. */
    const struct queue *queues[] = {
        q, set->role == ROLE_ADMIN ? dead_letters_queue(b->state, q) : NULL, NULL};
    batch_pin(b);
    for (unsigned i = 0; queues[i] != NULL; i++) {
        record.queue = queues[i]->number;
        record.login.login.revocations =
            login_generation(queues[i], set->role) - 1 + (ret_closed != NULL);
        const struct login_secret old = queue_login(queues[i], set->role);
        record.login.keep_until_ms = login_is_revoked(queues[i], &old) ? 0 : set->keep_until_ms;
        *ret_batch = change_apply(b, &record);
    }
    batch_unpin(b);
    if (ret_closed != NULL)
        *ret_closed = 0;
    for (unsigned i = 0; ret_closed != NULL && queues[i] != NULL; i++)
        *ret_closed += authz_enforce(b, leader_queue_use(queues[i]));
    return ST_OK;
}

/* A dedicated queue's dlq-retention-secs is the retention of its dead-letter queue. */
static void
copy_retention_to_dlq(struct broker *b, const struct queue *q)
{
    const struct queue *dlq = dead_letters_queue(b->state, q);
    uint64_t secs = q->settings[SETTING_DLQ_RETENTION_SECS];
    if (dlq == NULL || dlq->settings[SETTING_RETENTION_SECS] == secs)
        return;
    struct record record = {
        .type = RECORD_SETTINGS_SET,
        .queue = dlq->number,
        .settings = {2, {{SETTING_RETENTION_SECS, secs}, {SETTING_DLQ_RETENTION_SECS, secs}}},
    };
    change_apply(b, &record);
    leader_queue_settings_changed(b, leader_queue_use(dlq));
}

/* reject-publish is also the default, so only a mark shows a policy that an operator has chosen it. */
static void
note_overflow(struct broker *b, const struct queue *q)
{
    bool is_marked = metadata_has(metadata_slice(q->metadata), METADATA_IS_DECLARED) &&
                     q->settings[SETTING_ON_OVERFLOW] == ON_OVERFLOW_REJECT;
    broker_metadata_set_attribute(b, q, METADATA_KEEPS_REJECTING,
                                  slice_from_text(is_marked ? "true" : ""));
}

void
broker_complete_key_mode(const struct state *s,
                         struct record_settings_set *set,
                         const uint64_t *settings)
{
    uint64_t rate = settings[SETTING_KEY_DELIVERY_RATE];
    uint32_t at = set->count;
    for (uint32_t i = 0; i < set->count; i++)
        if (set->items[i].id == SETTING_KEY_DELIVERY_RATE)
            rate = set->items[i].value;
        else if (set->items[i].id == SETTING_KEY_MODE)
            at = i;
    uint64_t mode = at < set->count ? set->items[at].value : settings[SETTING_KEY_MODE];
    for (uint32_t i = 0; i < set->count; i++)
        if (set->items[i].id == SETTING_KEY_LIMIT && set->items[i].value == KEY_LIMIT_ONE &&
            (mode == KEY_MODE_LIMIT || mode == KEY_MODE_ORDERED) &&
            !format_has(s->format_version, setting_since(SETTING_KEY_LIMIT, KEY_LIMIT_ONE)))
            set->items[i].value = KEY_LIMIT_DEFAULT;
    if (mode == key_mode_for_rate(mode, rate) || at == SETTING_COUNT)
        return;
    set->items[at].id = SETTING_KEY_MODE;
    set->items[at].value = key_mode_for_rate(mode, rate);
    set->count += at == set->count;
}

bool
operate_may_set_value(enum setting_id id, uint64_t value)
{
    const struct setting_info *info = setting_info(id);
    return (value >= info->min && value <= info->max) ||
           (info->has_auto && value == SETTING_AUTO) ||
           (id == SETTING_KEY_LIMIT && value == KEY_LIMIT_ONE);
}

bool
operate_may_set_key_mode(const struct queue *q, uint64_t mode)
{
    uint64_t old = q->settings[SETTING_KEY_MODE];
    return q->counts.messages == 0 || mode == old ||
           (old == KEY_MODE_NONE && mode == KEY_MODE_AUTO);
}

enum status
broker_set_settings(struct broker *b,
                    struct slice name,
                    const struct record_settings_set *set,
                    uint64_t *ret_batch)
{
    return operate_set_settings(b, name, set, false, ret_batch);
}

enum status
operate_set_settings(struct broker *b,
                     struct slice name,
                     const struct record_settings_set *set,
                     bool keeps_dlq,
                     uint64_t *ret_batch)
{
    struct queue *q = NULL;
    enum status st = leader_queue_find(b, name, &q);
    if (st != ST_OK)
        return st;
    struct record record = {.type = RECORD_SETTINGS_SET, .queue = q->number, .settings = *set};
    st = record_check(&record, b->state->format_version);
    if (st != ST_OK)
        return st;
    broker_complete_key_mode(b->state, &record.settings, q->settings);
    for (uint32_t i = 0; i < set->count; i++) {
        if (!operate_may_set_value(set->items[i].id, set->items[i].value))
            return ST_RANGE;
        if (!format_has(b->state->format_version,
                        setting_since(set->items[i].id, record.settings.items[i].value)))
            return ST_VERSION;
        if (set->items[i].id == SETTING_ARCHIVE_MAX_BYTES && set->items[i].value > 0 &&
            topic_is_exchange(q))
            return ST_RANGE;
        if (set->items[i].id == SETTING_KEY_MODE &&
            !operate_may_set_key_mode(q, set->items[i].value))
            return ST_EXISTS;
        if (q->purpose == PURPOSE_HOLDING && set->items[i].id >= SETTING_BASE_COUNT &&
            set->items[i].id != SETTING_EXPECT_DROPS &&
            set->items[i].value != q->settings[set->items[i].id])
            return ST_CONFLICT; /* The release of its messages depends on such settings. */
        if (set->items[i].id == SETTING_DEAD_LETTER_QUEUE &&
            (queue_owns_dlq(q) || queue_of_dlq(b->state, q) != NULL || queue_forwards(q)) &&
            set->items[i].value != q->settings[SETTING_DEAD_LETTER_QUEUE])
            return ST_CONFLICT;
    }
    stats_end_intervals(b, q, set);
    const struct queue *old_dlq = queue_dead_target(b->state, q);
    batch_pin(b);
    policies_note_dropping(b, q);
    *ret_batch = change_apply(b, &record);
    if (old_dlq != queue_dead_target(b->state, q))
        dead_letters_leave(b, q, old_dlq);
    /* A skipped policy may apply now. The caller may yet store metadata that it has prepared. */
    if (metadata_has(metadata_slice(q->metadata), METADATA_SKIPPED_POLICY))
        timer_set_due(b, queue_timer(leader_queue_use(q), TIMER_RECHECK));
    for (uint32_t i = 0; i < set->count; i++)
        if (set->items[i].id == SETTING_DLQ_RETENTION_SECS && !keeps_dlq)
            copy_retention_to_dlq(b, q);
        else if (set->items[i].id == SETTING_MESSAGE_TTL_MS)
            broker_metadata_set_attribute(b, q, METADATA_EARLIER_TTL, slice_of(NULL, 0));
        else if (set->items[i].id == SETTING_ON_OVERFLOW)
            note_overflow(b, q);
        else if (set->items[i].id == SETTING_DEAD_LETTER_QUEUE && !queue_forwards(q))
            grants_record_target(b, q);
    batch_unpin(b);
    leader_queue_settings_changed(b, leader_queue_use(q));
    throttle_step(b, leader_queue_use(q));
    dispatch(b, leader_queue_use(q)); /* A higher key-limit or rate can unblock messages. */
    return ST_OK;
}

void
broker_pause_queue(struct broker *b, const struct queue *q, bool is_paused)
{
    struct record record = {.type = RECORD_QUEUE_PAUSE, .queue = q->number, .is_paused = is_paused};
    assert(b->is_leading);
    if (!is_paused)
        throttle_end_hold(b, leader_queue_use(q));
    if (q->is_paused == is_paused)
        return;
    change_apply(b, &record);
    if (is_paused)
        dispatch_pause(b, leader_queue_use(q));
    /* Forget the failed deliveries so far. The operator has intervened, so only new
     * failures show that the consumers are still broken. */
    failures_clear(leader_queue_use(q));
    dispatch(b, leader_queue_use(q));
}

enum status
broker_end_session(struct broker *b, struct slice name, uint64_t number, uint64_t *ret_batch)
{
    struct queue *q = NULL;
    enum status st = leader_queue_find(b, name, &q);
    struct session *x = st == ST_OK ? queue_session_by_number(q, number) : NULL;
    if (x == NULL)
        return st == ST_OK ? ST_NOTFOUND : st;
    struct client *c = consumer_of(x)->client;
    session_finish(b, consumer_of(x));
    *ret_batch = batch_open_number(b);
    if (c != NULL) {
        outbox_close(b, c, END_OPERATOR, *ret_batch);
        client_free(b, c);
    }
    temporary_keep_messages(b, leader_queue_use(q));
    dispatch(b, leader_queue_use(q));
    return ST_OK;
}

bool
broker_session_overflows(const struct broker *b, const struct session *x)
{
    const struct queue *q = x->queue;
    struct queue_length length = {x->unacked_count, 0};
    if (x->unacked_count == 0 || queue_forwards(q))
        return false;
    LIST_FOREACH (node, &x->unacked)
        length.bytes += message_length_bytes(CONTAINER_OF(node, struct message, in_unacked));
    length = trim_length_with(b, leader_queue_use(q), length, false);
    return q->settings[SETTING_MESSAGE_TTL_MS] == 0 ||
           (queue_drops_head(q) && (length.messages > q->settings[SETTING_MAX_LENGTH] ||
                                    length.bytes > q->settings[SETTING_MAX_LENGTH_BYTES]));
}

bool
broker_session_is_live(const struct session *x)
{
    return x->leader != NULL && consumer_of(x)->client != NULL;
}

bool
broker_session_is_unresponsive(const struct session *x)
{
    return broker_session_is_live(x) && consumer_of(x)->client->is_unresponsive;
}

uint64_t
broker_logged_in(const struct queue *q, enum login_role role)
{
    const struct leader_queue *lq = leader_queue_peek(q);
    return lq == NULL ? 0
                      : lq->clients.logged_in[QUEUE_DISTRIBUTE][role] +
                            lq->clients.logged_in[QUEUE_COPY][role];
}
