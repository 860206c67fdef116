/* Records each change of a message when the leader makes it, and reports it when it has committed.
 *
 * The functions here wrap the few state operations through which all changes pass. A rollback does
 * not use those operations, so it only discards the recorded changes. The change of a durability-0
 * message has no log entry. It keeps its place among the others, because the cluster then commits
 * them before it sends any output. view.c checks that no change is missed. */
#include "tests/model/world/observer.h"
#include "broker/core/batch.h"
#include "broker/core/clock.h"
#include "broker/publish/successor.h"
#include "queue/admin.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/import.h"
#include "queue/jobs/schedule.h"
#include "queue/message/ledger.h"
#include "queue/message/move.h"
#include "queue/metadata.h"
#include "queue/task.h"
#include "queue/topic/subscription.h"
#include "tests/model/world/internal.h"

#include <stdio.h>
#include <string.h>

WRAP(message_move);
WRAP(clock_message_id);
WRAP(successor_publish);
WRAP(ledger_add);
WRAP(queue_delete);
WRAP(queue_set_settings);
WRAP(metadata_set);
WRAP(subscription_set);
WRAP(subscription_edit);
WRAP(subscription_delete);
WRAP(task_set);
WRAP(schedule_apply);
WRAP(import_message);
WRAP(backlog_page_out);
WRAP(backlog_page_in);
WRAP(backlog_drop);
WRAP(backlog_delete_message);

static struct bytes changes; /* The changes that have not been reported. */
static struct bytes merges;  /* The changes in which a muted import has discarded a message. */
static bool is_muted, has_volatile;
static struct bytes paged_in;    /* The messages that the current page-in has made resident. */
static struct uuid published_id; /* The id of the last message that was published. */
static size_t published_at;      /* The size of `changes` before that publish. */
static struct ledger counted;    /* The last addition to a ledger for paged-out messages. */

/* --- Reporting --- */

void
observer_report(void)
{
    size_t done = 0;
    if (is_muted) /* The commits may be those of another cluster. */
        return;
    EACH (struct change, c, &changes) {
        if (c->batch > broker_committed_batch(world->broker))
            break;
        view_apply(c);
        durability_note_change(c);
        done += sizeof *c;
    }
    remove_front(&changes, done);
    has_volatile = has_volatile && changes.size > 0;
}

bool
observer_is_waiting(void)
{
    return changes.size > 0;
}

bool
observer_needs_commit(void)
{
    return has_volatile;
}

void
observer_roll_back(void)
{
    bytes_clear(&changes);
}

void
observer_mute(bool mutes)
{
    is_muted = mutes;
    if (mutes)
        bytes_clear(&merges);
}

void
observer_list_merged(const struct queue *q, struct bytes *out)
{
    EACH (struct change, c, &merges)
        if (c->queue == q->number)
            APPEND(out, &c->before);
}

/* --- Recording --- */

/* The leader has no undo log while it applies its EPOCH entry. */
static bool
is_leader(const struct state *s)
{
    return s == world->leader && s->undo_log != NULL;
}

static void
add(struct change c)
{
    bool is_volatile = c.before.is_volatile || c.after.is_volatile;
    if (is_muted)
        return;
    c.batch = is_volatile ? 0 : batch_open_number(world->broker);
    c.connection = durability_requester();
    has_volatile = has_volatile || is_volatile;
    APPEND(&changes, &c);
}

static enum death
death_of(uint8_t reason)
{
    return reason == DEAD_NACK         ? DIED_REJECTED
           : reason == DEAD_ATTEMPTS   ? DIED_EXHAUSTED
           : reason == DEAD_MOVED      ? DIED_BY_OPERATOR
           : reason == DEAD_EXPIRED    ? DIED_EXPIRED
           : reason == DEAD_MAX_LENGTH ? DIED_DROPPED
                                       : DIED_OTHERWISE;
}

/* Adds a departure with the first reason for which `added` has counted any. `to` may be NULL. */
static void
add_departure(const struct queue *q,
              const struct listed *m,
              const struct ledger *added,
              const struct message_position *to)
{
    enum removal_reason reason = 0;
    while (added->removed[reason] == 0)
        if (++reason == REMOVAL_REASONS)
            fail_run("Excused", "message %u has left %s, but no ledger counts it", m->serial,
                     q->name);
    struct change c = change_of(SAW_DEPARTURE, q, m, NULL);
    c.observation.removal = removal_of(reason);
    c.observation.death = death_of(to != NULL ? to->outcome_dead_reason : 0);
    if (to != NULL && to->state != MESSAGE_NONE && to->queue->bin == NULL)
        (void)snprintf(c.observation.target, NAME_BYTES, "%.*s", NAME_BYTES - 1, to->queue->name);
    add(c);
}

static void
add_arrival(const struct queue *q, const struct listed *m, bool is_replayed)
{
    struct change c = change_of(SAW_ARRIVAL, q, NULL, m);
    c.observation.is_replayed = is_replayed;
    c.observation.goes_first = queue_awaits_undo(q) && m->order > 0 && m->order < UNDO_ORDERS;
    c.observation.is_volatile = m->is_volatile;
    c.observation.needs_sync = m->needs_sync;
    add(c);
    if (q->bin == NULL)
        coverage_count_settings(q);
}

void
__wrap_message_move(struct state *s,
                    struct message *m,
                    const struct message_position *to,
                    const struct msg_history_event *event)
{
    if (!is_leader(s) || to->is_uncounted) {
        if (is_leader(s) && to->state != MESSAGE_NONE)
            APPEND(&paged_in, &m);
        __real_message_move(s, m, to, event);
        return;
    }
    const struct queue *from = m->state == MESSAGE_NONE ? NULL : m->queue;
    const struct queue *q = to->state == MESSAGE_NONE ? NULL : to->queue;
    const struct listed before = from != NULL ? listed_of(m) : (struct listed){0};
    struct ledger added = {0};
    for (enum removal_reason reason = 0; from != NULL && reason < REMOVAL_REASONS; reason++)
        added.removed[reason] = ledger_removed(from, reason);
    __real_message_move(s, m, to, event);
    if (from != NULL && from != q) {
        for (enum removal_reason reason = 0; reason < REMOVAL_REASONS; reason++)
            added.removed[reason] = ledger_removed(from, reason) - added.removed[reason];
        add_departure(from, &before, &added, to);
    }
    if (q == NULL)
        return;
    const struct listed after = listed_of(m);
    if (from != q) {
        add_arrival(q, &after, from == NULL && m->fields.is_replayed);
    } else if (change_type(&before, &after) != OBSERVATION_TYPES) {
        struct change c = change_of(change_type(&before, &after), q, &before, &after);
        c.observation.death = death_of(m->dead_reason);
        add(c);
    }
}

struct uuid
__wrap_clock_message_id(struct clock *c)
{
    published_at = changes.size;
    return published_id = __real_clock_message_id(c);
}

/* The departure of the dead letter is the first change. */
void
__wrap_successor_publish(struct broker *b, struct message *m, struct successor *s)
{
    size_t first = LENGTH(struct change, &changes);
    __real_successor_publish(b, m, s);
    struct change *all = ITEMS(struct change, &changes);
    if (first < LENGTH(struct change, &changes))
        all[first].observation.forwarding = forwarding_number_of(&published_id);
}

void
__wrap_queue_delete(struct state *s, struct queue *q, enum trash_cause cause)
{
    uint64_t first_bin = s->trash.next_number;
    struct bytes taken = {0};
    bool was_muted = is_muted;
    if (is_leader(s) && !is_muted) {
        add(change_of(SAW_DELETION, q, NULL, NULL));
        world->has_deleted_queue = true;
        has_volatile = has_volatile || q->counts.messages > q->counts.durable;
    }
    is_muted = true;
    __real_queue_delete(s, q, cause);
    is_muted = was_muted;
    for (const struct queue *bin = trash_bin_from(s, first_bin); bin != NULL && is_leader(s);
         bin = trash_bin_after(bin)) {
        list_queue(bin, &taken);
        EACH (struct listed, m, &taken)
            add_arrival(bin, m, false);
        bytes_fini(&taken);
    }
}

static void
add_definition(const struct state *s, const struct queue *q)
{
    if (is_leader(s))
        add(change_of(SAW_DEFINITION, q, NULL, NULL));
}

void
__wrap_queue_set_settings(struct state *s,
                          struct queue *q,
                          const struct record_settings_set *set,
                          uint64_t now_ms)
{
    add_definition(s, q);
    __real_queue_set_settings(s, q, set, now_ms);
}

void
__wrap_metadata_set(struct state *s, struct queue *q, struct slice map, uint64_t now_ms)
{
    add_definition(s, q);
    __real_metadata_set(s, q, map, now_ms);
}

struct subscription *
__wrap_subscription_set(struct state *s,
                        struct queue *topic,
                        const struct subscription_fields *fields)
{
    add_definition(s, topic);
    return __real_subscription_set(s, topic, fields);
}

void
__wrap_subscription_edit(struct state *s,
                         struct subscription *sub,
                         const struct subscription_fields *edit)
{
    add_definition(s, sub->topic);
    __real_subscription_edit(s, sub, edit);
}

void
__wrap_subscription_delete(struct state *s, struct subscription *sub)
{
    const struct queue *to = subscription_receiver(sub);
    if (is_leader(s)) {
        struct change c = change_of(SAW_DEFINITION, sub->topic, NULL, NULL);
        if (to != NULL)
            script_name_of(to, c.observation.unbound);
        add(c);
    }
    __real_subscription_delete(s, sub);
}

void
__wrap_task_set(struct state *s, struct queue *q, const struct queue_task *task)
{
    enum task_type type = task_returns_forwarded(task) ? DO_RETURN
                          : task->kind == TASK_REDRIVE ? DO_REDRIVE
                          : task->kind == TASK_MOVE    ? DO_MOVE
                          : task->kind == TASK_PROMOTE ? DO_PROMOTE
                          : task->kind == TASK_RESTORE ? DO_RESTORE
                          : task->kind == TASK_REPLAY  ? DO_REPLAY
                                                       : TASK_TYPES;
    if (is_leader(s) && task->state != TASK_RUNNING && type != TASK_TYPES) {
        struct change c = change_of(SAW_TASK_END, q, NULL, NULL);
        c.observation.task = type;
        c.observation.is_finished = task->state == TASK_FINISHED;
        c.observation.count = task->moved;
        for (unsigned i = 0; i < REMAINING_KINDS; i++)
            c.observation.remaining += task->remaining[i];
        add(c);
    }
    __real_task_set(s, q, task);
}

/* A schedule logs its progress after its message, but the model must learn of it first. */
void
__wrap_schedule_apply(struct state *s, struct queue *q, const struct record *record)
{
    const struct schedule_progress *p = &record->schedule.progress;
    const struct schedule *x = schedule_find(q, record->schedule.name);
    if (is_leader(s) && !is_muted && record->type == RECORD_SCHEDULE_PROGRESS &&
        p->published > x->fields.progress.published) {
        size_t at = uuid_compare(&p->last_id, &published_id) == 0 ? published_at : changes.size;
        struct change c = change_of(SAW_OCCURRENCE, q, NULL, NULL);
        c.observation.serial =
            script_serial_of(x->fields.definition.body.data, x->fields.definition.body.size);
        c.observation.publication = forwarding_number_of(&p->last_id);
        c.batch = batch_open_number(world->broker);
        APPEND(&changes, &c);
        memmove(changes.data + at + sizeof c, changes.data + at, changes.size - at - sizeof c);
        memcpy(changes.data + at, &c, sizeof c);
    }
    __real_schedule_apply(s, q, record);
}

/* --- Messages that are not resident --- */

void
__wrap_ledger_add(struct state *s, struct queue *q, const struct ledger *change)
{
    if (is_leader(s))
        counted = *change;
    __real_ledger_add(s, q, change);
}

struct message *
__wrap_import_message(struct state *s, struct queue *q, const struct record_import *fields)
{
    struct stored_message stored;
    struct message *m = __real_import_message(s, q, fields);
    if (!is_leader(s) || stored_message_decode(fields->stored, fields->segment, &stored) != ST_OK)
        return m;
    struct message *discarded = m == NULL ? stored_message_load(s, q, &stored) : NULL;
    const struct listed copy = listed_of(m != NULL ? m : discarded);
    stored_message_unload(s, discarded);
    add_arrival(q, &copy, stored.message.fields.is_replayed);
    if (m == NULL)
        add_departure(q, &copy, &counted, NULL);
    if (m == NULL && is_muted) {
        struct change merge = change_of(SAW_DEPARTURE, q, &copy, NULL);
        merge.before.order = fields->order;
        merge.before.is_merged = true;
        APPEND(&merges, &merge);
    }
    return m;
}

struct backlog_segment *
__wrap_backlog_page_out(struct state *s, struct queue *q, struct record_page_out *page)
{
    struct bytes *all = &files_get(STORE_BACKLOG, q->number, page->segment)->listed;
    for (size_t at = 0; at < page->ids.size; at += UUID_SIZE) {
        const struct listed m = listed_of(queue_message(q, (const void *)(page->ids.data + at)));
        APPEND(all, &m);
    }
    return __real_backlog_page_out(s, q, page);
}

static struct listed
paged_out(const struct queue *q, uint64_t file_queue, uint64_t segment, uint32_t number)
{
    const struct bytes *all = &files_get(STORE_BACKLOG, file_queue, segment)->listed;
    if (number >= LENGTH(struct listed, all))
        fail_run("Observed", "a segment of %s has a message that was never paged out", q->name);
    return ITEMS(struct listed, all)[number];
}

/* The view compares only ids, states and ready times. */
static void
check_paged_in(const struct listed *was, const struct message *m)
{
    const struct listed now = listed_of(m);
    if (memcmp(&now.clocks, &was->clocks, sizeof now.clocks) != 0 || now.account != was->account ||
        now.forwarding != was->forwarding)
        fail_run("Observed", "paging has changed the clocks or the account of message %u of %s",
                 was->serial, m->queue->name);
}

/* The last page-in of each queue name. A queue's own counters do not survive a leader change. */
struct page_in_time {
    char queue[STORED_NAME_BYTES + 1];
    uint64_t at_ms;
};
static struct bytes page_in_times;

static struct page_in_time *
find_page_in_time(const char *queue)
{
    EACH (struct page_in_time, t, &page_in_times)
        if (strcmp(t->queue, queue) == 0)
            return t;
    return NULL;
}

static void
note_page_in(const struct queue *q)
{
    struct page_in_time now = {.at_ms = world_now_ms()}, *last = find_page_in_time(q->name);
    (void)snprintf(now.queue, sizeof now.queue, "%s", q->name);
    if (last != NULL)
        *last = now;
    else
        APPEND(&page_in_times, &now);
}

bool
observer_has_paged_in(const char *queue, uint64_t since_ms)
{
    const struct page_in_time *last = find_page_in_time(queue);
    return last != NULL && last->at_ms >= since_ms;
}

/* If a copy with the same id is resident, a page-in discards the message or gives it another id. */
void
__wrap_backlog_page_in(struct state *s,
                       struct queue *q,
                       const struct record_page_in *page,
                       void (*resident_cb)(void *ctx, struct message *m),
                       void *ctx)
{
    struct stored_message stored;
    struct slice rest = page->messages;
    size_t next = 0;
    uint64_t file_queue = backlog_file_queue(backlog_find(q, page->segment));
    bytes_clear(&paged_in);
    __real_backlog_page_in(s, q, page, resident_cb, ctx);
    if (is_leader(s))
        note_page_in(q);
    while (is_leader(s) && stored_message_next(&rest, page->segment, &stored) == ST_OK) {
        const struct listed was = paged_out(q, file_queue, page->segment, stored.number);
        const struct message *m = next < LENGTH(struct message *, &paged_in)
                                      ? ITEMS(struct message *, &paged_in)[next]
                                      : NULL;
        if (m == NULL || m->order != stored.message.order) {
            add_departure(q, &was, &counted, NULL);
            continue;
        }
        next++;
        check_paged_in(&was, m);
    }
}

void
__wrap_backlog_drop(struct state *s, struct queue *q, struct slice ids, enum removal_reason reason)
{
    struct bytes dropped = {0};
    for (size_t at = 0; is_leader(s) && at < ids.size; at += sizeof(uint64_t))
        list_segment(backlog_find(q, get_u64(ids.data + at)), &dropped);
    __real_backlog_drop(s, q, ids, reason);
    EACH (struct listed, m, &dropped)
        add_departure(q, m, &counted, NULL);
    for (size_t at = 0; is_leader(s) && at < ids.size; at += sizeof(uint64_t)) {
        const struct backlog_segment *g = backlog_find_file(s, q->number, get_u64(ids.data + at));
        bytes_clear(&dropped);
        if (g != NULL)
            list_segment(g, &dropped);
        EACH (struct listed, m, &dropped)
            add_arrival(state_queue(s, g->queue), m, false);
    }
    bytes_fini(&dropped);
}

/* The caller has just counted the message. */
void
__wrap_backlog_delete_message(struct state *s,
                              struct queue *q,
                              uint64_t segment,
                              uint32_t number,
                              const struct backlog_counts *counts)
{
    if (is_leader(s)) {
        const struct listed m =
            paged_out(q, backlog_file_queue(backlog_find(q, segment)), segment, number);
        add_departure(q, &m, &counted, NULL);
    }
    __real_backlog_delete_message(s, q, segment, number, counts);
}
