/* Implements the state operations for queues, credentials, settings, stats history and
 * leader changes (EPOCH records).
 *
 * When a new leader starts, every session is marked as saved (disconnected but
 * resumable), and the timeout of an already saved session restarts. This depends only
 * on replicated state, so all nodes get the same result. Only the new leader can end a
 * session whose client does not reattach, because only a leader can decide where its
 * messages go in the delivery order. */
#include "queue/admin.h"

#include "base/limits.h"
#include "base/mem.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/index.h"
#include "queue/metadata.h"
#include "queue/shared_settings.h"
#include "queue/stats_history.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/subscription.h"
#include "queue/trash/trash.h"
#include "queue/undo_records.h"
#include "queue/work_steps.h"

#include <assert.h>
#include <string.h>

struct queue *
queue_create(struct state *s,
             uint64_t number,
             const struct record_queue_create *create,
             uint64_t now_ms)
{
    assert(number >= s->next_queue && "queue numbers must increase");
    assert(create->name.size > 0 && create->name.size <= STORED_NAME_BYTES);
    assert(s->queue_count < LIMIT_QUEUES && "a snapshot cannot hold more queues");
    assert(state_queue_by_name(s, create->name) == NULL && "a queue with this name already exists");
    struct queue *q = queue_new(number, create->name);
    tenant_adopt(s, q, create->owner);
    q->tier = create->tier;
    q->snapshot_generation = s->snapshot_generation;
    q->created_ms = q->changed_ms = now_ms;
    uint64_t settings[SETTING_COUNT];
    memcpy(settings, create->settings, sizeof settings);
    settings[SETTING_KEY_MODE] =
        key_mode_for_rate(settings[SETTING_KEY_MODE], settings[SETTING_KEY_DELIVERY_RATE]);
    q->settings = shared_settings_get(s, settings);
    queue_store_logins(q, create->logins);
    if (create->metadata.size > 0)
        blob_put(metadata_swap(s, q, blob_copy(create->metadata)));
    struct undo_record *undo = undo_log_add(s, UNDO_QUEUE_NEW);
    if (undo != NULL) {
        undo->queue.queue = q;
        undo->queue.old_next = s->next_queue;
    }
    s->next_queue = number + 1;
    index_add_queue(s, q);
    return q;
}

void
queue_delete(struct state *s, struct queue *q, enum trash_cause cause)
{
    queue_drop_volatile(s, q);
    trash_take_queue(s, q, cause);
    subscriptions_release(s, q);
    struct undo_record *undo = undo_log_add(s, UNDO_QUEUE_GONE);
    index_remove_queue(s, q);
    if (undo != NULL) {
        /* The undo record now owns the state's reference to the queue. */
        undo->queue.queue = q;
        return;
    }
    backlog_report_deleted(s, q);
    queue_unpin(s, q);
}

void
queue_set_login(struct state *s, struct queue *q, const struct record_login_set *set)
{
    struct previous_login replaced = {queue_login(q, set->role), set->keep_until_ms};
    struct undo_record *undo = undo_log_add(s, UNDO_LOGIN);
    if (undo != NULL) {
        undo->login.queue = q;
        undo->login.role = set->role;
        undo->login.old = mem_alloc(2 * sizeof replaced);
        undo->login.old[0] = replaced;
        undo->login.old[1] = *queue_previous_login(q, set->role);
    }
    if (replaced.until_ms == 0)
        replaced = (struct previous_login){0};
    queue_store_previous_login(q, set->role, &replaced);
    queue_store_login(q, set->role, &set->login);
    s->queue_cache_version++;
}

void
queue_set_settings(struct state *s,
                   struct queue *q,
                   const struct record_settings_set *set,
                   uint64_t now_ms)
{
    for (uint32_t i = 0; i < set->count; i++) {
        enum setting_id id = set->items[i].id;
        struct undo_record *undo = undo_log_add(s, UNDO_SETTING);
        if (undo != NULL) {
            undo->setting.queue = q;
            undo->setting.id = id;
            undo->setting.old = q->settings[id];
            undo->setting.old_changed_ms = q->changed_ms;
        }
        index_set_setting(s, q, id, set->items[i].value);
    }
    if (set->count > 0)
        q->changed_ms = now_ms;
    s->queue_cache_version++;
}

void
queue_set_paused(struct state *s, struct queue *q, bool is_paused)
{
    UNDO_SAVE(s, q->is_paused);
    q->is_paused = is_paused;
}

static void
add_row(struct state *s, struct stats_history *history, const struct stats_history_row *row)
{
    struct undo_record *undo = undo_log_add(s, UNDO_ROW);
    if (undo != NULL)
        undo->history.history = history;
    stats_history_add(history, row);
}

/* Takes ownership of copy. */
static void
replace_history(struct state *s, struct stats_history **history, struct stats_history *copy)
{
    struct undo_record *undo = undo_log_add(s, UNDO_TRIM);
    struct stats_history *old = *history;
    s->work_steps += old->row_count * WORK_VISIT_STEPS;
    *history = copy;
    if (undo != NULL) {
        undo->history.history = old;
        undo->history.field = history;
    } else {
        stats_history_free(old);
    }
}

struct stats_history_row
queue_stats_row(const struct queue *q, const struct record_stats_row *row)
{
    struct stats_history_row stored = {.at_secs = row->at_secs};
    memcpy(stored.columns, row->columns, sizeof row->columns);
    stored.columns[STATS_LAG] = row->lag;
    stored.columns[STATS_POLLS] = row->polls;
    /* A total falls if a failover has lost durability-0 messages. */
    for (enum stats_count i = 0; i < STATS_COUNTS; i++)
        stored.columns[STATS_FIRST_COUNT + i] = excess_u64(row->totals[i], q->stats_totals[i]);
    stored.columns[min_u64(q->stats->columns - 1, STATS_INTERVAL)] =
        q->settings[SETTING_STATS_FREQUENCY_SECS];
    memcpy(stored.columns + STATS_FIRST_SWING, row->swings, sizeof row->swings);
    return stored;
}

void
queue_add_stats(struct state *s, struct queue *q, const struct record_stats_row *row)
{
    const struct stats_history_row stored = queue_stats_row(q, row);
    for (enum stats_level i = 0; i < STATS_LEVELS; i++)
        if (row->swings[i] != 0 && q->stats->columns == STATS_STORED_COLUMNS)
            replace_history(s, &q->stats, stats_history_widen(q->stats, STATS_WIDE_COLUMNS));
    add_row(s, q->stats, &stored);
    UNDO_SAVE(s, q->extremes);
    q->extremes = (struct stats_extremes){0};
    UNDO_SAVE(s, q->stats_totals);
    memcpy(q->stats_totals, row->totals, sizeof row->totals);
}

void
queue_add_usage(struct state *s, struct queue *q, const struct record_usage_row *row)
{
    struct stats_history_row stored = {.at_secs = row->at_secs};
    memcpy(stored.columns, row->columns, sizeof row->columns);
    stored.columns[USAGE_COLUMNS] = row->has_ipv4;
    stored.columns[USAGE_COLUMNS + 1] = q->settings[SETTING_USAGE_FREQUENCY_SECS];
    add_row(s, q->usage, &stored);
}

/* Replaces *history with a copy that has only its newest `count` rows. */
static void
keep_rows(struct state *s, struct stats_history **history, uint32_t count)
{
    replace_history(s, history, stats_history_tail(*history, count));
}

void
queue_seal_stats(struct state *s, struct queue *q, uint64_t segment, uint64_t now_ms)
{
    if (segment != 0)
        backlog_append_stats(s, q, segment, stats_block_new(q->stats, q->usage), now_ms);
    keep_rows(s, &q->stats, segment != 0 ? 1 : (q->stats->row_count + 1) / 2);
    keep_rows(s, &q->usage, segment != 0 ? 1 : (q->usage->row_count + 1) / 2);
}

void
queue_trim(struct state *s, struct queue *q, bool is_usage, uint64_t before_day)
{
    struct stats_history **history = is_usage ? &q->usage : &q->stats;
    keep_rows(s, history, UINT32_MAX);
    (*history)->first_day = before_day;
}

void
state_raise_format_version(struct state *s, uint32_t version)
{
    if (version <= s->format_version)
        return;
    UNDO_SAVE(s, s->format_version);
    s->format_version = version;
}

void
state_set_time_offset(struct state *s, struct time_offset offset)
{
    UNDO_SAVE(s, s->time_offset);
    s->time_offset = offset;
}

void
state_set_backup_status(struct state *s, struct backup_status status)
{
    UNDO_SAVE(s, s->backup);
    s->backup = status;
}

void
state_epoch(struct state *s, uint64_t leader, uint64_t now_ms)
{
    UNDO_SAVE(s, s->epoch_leader);
    UNDO_SAVE(s, s->epoch_floor_ms);
    s->epoch_leader = leader;
    s->epoch_floor_ms = s->timestamp_ms;
    SUBSET_FOREACH (q, s, SUBSET_SESSIONS) {
        struct tree_node *next = tree_first(&q->session_order);
        while (next != NULL) {
            struct session *x = CONTAINER_OF(next, struct session, in_session_order);
            next = tree_next(next);
            /* Save the session instead of ending it, because its client's connection may
             * survive the failover. The new leader ends the session if that connection
             * does not reattach. */
            session_save(s, x, now_ms);
        }
    }
}
