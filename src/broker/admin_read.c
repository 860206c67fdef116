/* Implements the read-only admin commands. Pages are read from trees that are ordered
 * by id, so each row costs one tree search, wherever the page starts. */
#include "broker/admin_read.h"

#include "base/mem.h"
#include "broker/dead_letters.h"
#include "broker/internal.h"
#include "broker/message_history.h"
#include "broker/stats.h"
#include "queue/bulk.h"
#include "queue/message_history.h"

static bool
is_of_dlq(enum admin_command command)
{
    return command == ADMIN_GETDLQMSGS || command == ADMIN_GETDLQMSG ||
           command == ADMIN_DELDLQMSG;
}

struct message *
admin_find_message(const struct broker *b,
                   const struct leader_queue *lq,
                   const struct admin_fields *fields)
{
    if (!fields->has_id)
        return NULL;
    if (is_of_dlq(fields->command))
        return dead_letters_find(b->state, lq->queue, &fields->id);
    struct message *m = queue_message(lq->queue, &fields->id);
    return m != NULL && m->state != MESSAGE_DEAD ? m : NULL;
}

static struct message_view
view_of(const struct message *m)
{
    return (struct message_view){
        .id = m->id,
        .fields = m->fields,
        .is_damaged = m->is_damaged,
    };
}

unsigned
admin_read_message(struct message *m, struct request *r)
{
    struct message_view *view = mem_try_alloc(sizeof *view);
    if (view == NULL)
        return FAILURE_NO_MEMORY;
    *view = view_of(m);
    view->body = blob_get(m->body);
    view->dead_letter = message_dead_letter_info(m);
    r->reply.shape = REPLY_MESSAGE;
    r->reply.id = m->id;
    r->reply.rows = view;
    r->reply.row_count = 1;
    return 0;
}

unsigned
admin_read_message_history(const struct broker *b,
                           const struct leader_queue *lq,
                           struct request *r)
{
    const struct message *m =
        r->admin->has_id ? message_history_find(b->state, lq->queue, &r->admin->id)
                         : NULL;
    if (m == NULL)
        return FAILURE_NO_MESSAGE;
    struct history_report *history_report = mem_try_alloc(sizeof *history_report);
    if (history_report == NULL)
        return FAILURE_NO_MEMORY;
    message_history_report(lq->queue, m, b->clock.time_ms, history_report);
    r->reply.shape = REPLY_MESSAGE_HISTORY;
    r->reply.history_report = history_report;
    return 0;
}

/* The trees of messages, ordered by id, from which a message listing is read. A
 * subscription's dead letters need two trees, because they are in the subscription and
 * in its NAME.dlq. */
struct listed {
    const struct tree *trees[2];
    size_t count;
};

/* Returns the nearest message after id, or before id if is_before is true. If id is
 * NULL, returns the first or the last message. Returns NULL if there is none. */
static const struct message *
neighbor(const struct listed *l, const struct uuid *id, bool is_before)
{
    const struct message *nearest = NULL;
    for (size_t i = 0; i < l->count; i++) {
        const struct tree *tree = l->trees[i];
        struct tree_node *node = id != NULL  ? message_ids_lower(tree, id, !is_before)
                                 : is_before ? NULL
                                             : tree_first(tree);
        if (is_before)
            node = node == NULL ? tree_last(tree) : tree_prev(node);
        if (node == NULL)
            continue;
        const struct message *m = CONTAINER_OF(node, struct message, in_ids);
        if (nearest == NULL || (uuid_compare(&m->id, &nearest->id) > 0) == is_before)
            nearest = m;
    }
    return nearest;
}

/* Returns the first message of the page, or NULL. */
static const struct message *
page_begin(const struct listed *l, const struct admin_fields *fields)
{
    const struct message *m =
        neighbor(l, fields->is_open ? NULL : &fields->id, fields->is_before);
    for (uint32_t i = 1; fields->is_before && m != NULL && i < fields->count; i++) {
        const struct message *before = neighbor(l, &m->id, true);
        if (before == NULL)
            break;
        m = before;
    }
    return m;
}

/* Returns true if m is not NULL and is not past the end of the requested page. Only a
 * request for the messages before a given id has such an end, which is just before that
 * id. */
static bool
is_in_page(const struct message *m, const struct admin_fields *fields)
{
    return m != NULL && (!fields->is_before || fields->is_open ||
                         uuid_compare(&m->id, &fields->id) < 0);
}

/* Converts the request's filters on dead-letter reason, age and message key into a rule
 * for bulk_matches(). */
static struct record_bulk
filter_of(const struct admin_bulk *bulk, uint64_t now_ms)
{
    uint64_t older_ms = (uint64_t)1000 * bulk->older_secs;
    struct record_bulk filter = {
        .states = BULK_STATE_DEAD | BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT,
        .reasons = bulk->reasons,
        .key = slice_of(bulk->key, bulk->key_size),
    };
    /* If the requested minimum age reaches back before time 0, set the cutoff time to
     * 1, which matches no message. A cutoff of 0 would disable the age filter. */
    if (older_ms > 0)
        filter.before_ms = older_ms < now_ms ? now_ms - older_ms : 1;
    return filter;
}

/* Adds up to max matching messages to the reply. Examines at most LIMIT_BULK_MESSAGES
 * messages. */
static void
fill_page(const struct listed *l, uint64_t now_ms, uint32_t max, struct request *r)
{
    const struct record_bulk filter = filter_of(&r->admin->bulk, now_ms);
    const struct message *m = page_begin(l, r->admin);
    struct reply *reply = &r->reply;
    for (uint32_t scanned = 0; reply->row_count < max &&
                               scanned < LIMIT_BULK_MESSAGES && is_in_page(m, r->admin);
         scanned++, m = neighbor(l, &m->id, false)) {
        reply->id = m->id;
        if (!bulk_matches(&filter, m))
            continue;
        struct message_view *row = &reply->rows[reply->row_count++];
        *row = view_of(m);
        if (reply->is_detailed) {
            row->dead_reason =
                msg_history_dead_reason_name(msg_history_dead_reason(m, &row->dead_ms));
            row->dead_text = msg_history_get_text(m);
        }
    }
    reply->has_more = is_in_page(m, r->admin);
}

_Static_assert(LIMIT_LIST_COUNT <= LIMIT_BULK_MESSAGES,
               "the scan limit must allow an unfiltered page to be filled");

unsigned
admin_read_list(const struct broker *b,
                const struct leader_queue *lq,
                struct request *r)
{
    const struct admin_fields *fields = r->admin;
    const struct queue *q = lq->queue;
    const struct queue *dlq = dead_letters_queue(b->state, q);
    bool is_dead = is_of_dlq(fields->command);
    struct listed l = {{is_dead ? &q->dead : &q->messages}, 1};
    if (is_dead && dlq != NULL)
        l.trees[l.count++] = &dlq->messages;
    uint64_t all = is_dead ? dead_letters_count(b->state, q) : q->messages.count;
    uint32_t max = fields->count < LIMIT_LIST_COUNT ? fields->count : LIMIT_LIST_COUNT;
    if (max > all)
        max = (uint32_t)all;
    r->reply.shape = REPLY_LIST;
    r->reply.is_detailed = fields->is_detailed;
    if (max == 0)
        return 0;
    r->reply.rows = mem_try_calloc(max, sizeof *r->reply.rows);
    if (r->reply.rows == NULL)
        return FAILURE_NO_MEMORY;
    fill_page(&l, b->clock.time_ms, max, r);
    return 0;
}

unsigned
admin_read_config(const struct leader_queue *lq, struct request *r)
{
    const struct queue *q = lq->queue;
    uint64_t *config = mem_try_calloc(SETTING_BASE_COUNT + 1, sizeof *config);
    if (config == NULL)
        return FAILURE_NO_MEMORY;
    for (unsigned id = 0; id < SETTING_BASE_COUNT; id++)
        config[id] = q->settings[id];
    config[SETTING_BASE_COUNT] = queue_memory_bytes(q);
    r->reply.shape = REPLY_CONFIG;
    r->reply.config = config;
    return 0;
}

unsigned
admin_check_day(const struct leader_queue *lq, struct request *r)
{
    uint64_t created_ms = lq->queue->created_ms;
    if (!r->admin->has_date || r->admin->day >= created_ms / STATS_DAY_MS)
        return 0;
    r->reply.number = created_ms;
    return FAILURE_NO_DATA;
}

unsigned
admin_read_stats_history(const struct broker *b,
                         const struct leader_queue *lq,
                         struct request *r)
{
    bool is_usage = r->admin->command == ADMIN_GETUSAGE;
    struct stats_row_view *rows = NULL;
    uint32_t count = 0;
    enum status status = stats_read(b, lq, is_usage, r->admin->day, &rows, &count);
    if (status != ST_OK)
        return FAILURE_NO_MEMORY;
    if (r->admin->flag && count > 0) {
        rows[0] = stats_summary(rows, count, is_usage);
        rows[0].at_secs = r->admin->day * (STATS_DAY_MS / 1000);
        count = 1;
    }
    r->reply.shape = is_usage ? REPLY_USAGE : REPLY_STATS;
    r->reply.history = rows;
    r->reply.row_count = count;
    return 0;
}
