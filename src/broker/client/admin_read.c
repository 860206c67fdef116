/* Implements the read-only admin commands. They find messages with broker/backlog/scan.h. */
#include "broker/client/admin_read.h"

#include "base/mem.h"
#include "broker/core/internal.h"
#include "broker/core/message_history.h"
#include "broker/operator/dead_letter_notes.h"
#include "broker/operator/match.h"
#include "broker/operator/stats.h"
#include "broker/operator/stats_query.h"
#include "encoding/json_attributes.h"
#include "protocol/content/description.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"

#include <string.h>

/* A page ends after it has skipped this many messages of a shared dead-letter queue. */
#define SKIPPED_MAX (2 * LIMIT_BULK_MESSAGES)

static bool
is_of_dlq(enum admin_command command)
{
    return command == ADMIN_GETDLQMSGS || command == ADMIN_GETDLQMSG || command == ADMIN_DELDLQMSG;
}

_Static_assert(ADMIN_WAITS < FAILURE_FIRST, "ADMIN_WAITS must not be an error code");

enum failure
admin_code_of_scan(enum status status)
{
    return status == ST_AGAIN ? ADMIN_WAITS : scan_failure(status);
}

enum failure
admin_find_message(struct broker *b,
                   const struct leader_queue *lq,
                   const struct request *r,
                   struct message **ret_message)
{
    enum admin_command command = r->admin->command;
    unsigned flags = is_of_dlq(command) ? FIND_DEAD : FIND_LIVE;
    if (!r->admin->has_id)
        return FAILURE_NO_MESSAGE;
    if (command == ADMIN_HISTORY)
        flags |= FIND_DEAD;
    if (r->admin->is_detailed)
        flags |= FIND_SHARED;
    if (command == ADMIN_DELMSG || command == ADMIN_DELDLQMSG)
        flags |= FIND_PAGE_IN | FIND_TO_DELETE;
    else if (command == ADMIN_MOVETODLQ)
        flags |= FIND_PAGE_IN;
    return admin_code_of_scan(scan_find(b, lq->queue, &r->admin->id, flags, ret_message));
}

static struct message_view
view_of(const struct message *m)
{
    struct message_view view = {
        .id = m->id,
        .fields = m->fields,
        .is_damaged = m->is_damaged,
    };
    /* The size that a client sees must not include a stored deduplication id. */
    if (m->fields.attributes_kind == ATTRIBUTES_JSON) {
        size_t size = json_attributes_read(message_attributes(m)).object.size;
        view.fields.attributes_size = (uint32_t)size;
        view.fields.attributes_kind = size > 0 ? ATTRIBUTES_JSON : ATTRIBUTES_NONE;
    }
    /* A message with a job id can be rescheduled, which changes only its ready time. */
    if (m->fields.job_size > 0) {
        uint64_t delay_ms = excess_u64(m->ready_ms, m->fields.received_ms);
        view.fields.delay_secs = (uint32_t)min_u64(delay_ms / 1000, LIMIT_SCHEDULE_SECS);
    }
    return view;
}

enum failure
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
    return FAILURE_NONE;
}

enum failure
admin_read_message_history(const struct broker *b,
                           const struct leader_queue *lq,
                           const struct message *m,
                           struct request *r)
{
    struct history_report *history_report = mem_try_alloc(sizeof *history_report);
    if (history_report == NULL)
        return FAILURE_NO_MEMORY;
    message_history_report(lq->queue, m, b->clock.time_ms, history_report);
    r->reply.shape = REPLY_MESSAGE_HISTORY;
    r->reply.history_report = history_report;
    return FAILURE_NONE;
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

/* A page that is being filled. */
struct page {
    const struct broker *b;
    struct admin_fields *fields;
    struct reply *reply;
    struct record_bulk filter;
    uint32_t max_rows;
    uint32_t max_examined;
    struct match_budget budget;
    bool is_spent; /* True if the page has ended because of `budget`. */
};

static bool
is_full(const struct page *page)
{
    return page->is_spent || page->reply->row_count == page->max_rows ||
           page->fields->examined == page->max_examined;
}

static struct blob *
name_of(const struct broker *b, const struct message *m)
{
    struct description d;
    match_describe(b, m, &d);
    struct blob *name = d.name.size > 0 ? blob_copy(d.name) : NULL;
    description_fini(&d);
    return name;
}

static enum scan_action
add_row_cb(void *ctx, struct message *m)
{
    struct page *page = ctx;
    struct reply *reply = page->reply;
    const struct message_match *match = &page->fields->bulk.match;
    bool needs_contents = reply->has_names || message_match_is_set(match);
    if (is_full(page))
        return SCAN_STOP;
    /* A client cannot continue a backward listing, so that omits the remaining names instead. */
    bool may_read = !needs_contents || match_budget_admits(&page->budget, m);
    page->is_spent = !may_read && !page->fields->is_before;
    if (page->is_spent)
        return SCAN_STOP;
    /* reply->id is the highest id examined. A backward scan visits that id first. */
    if (page->fields->examined++ == 0 || !page->fields->is_before)
        reply->id = m->id;
    if (!bulk_matches(&page->filter, m) || !match_message(page->b, match, m))
        return SCAN_CONTINUE;
    struct message_view *row = &reply->rows[reply->row_count++];
    *row = view_of(m);
    if (reply->has_names && may_read)
        row->name = name_of(page->b, m);
    if (reply->is_detailed) {
        row->dead_reason = msg_history_dead_reason_name(msg_history_dead_reason(m, &row->dead_ms));
        row->dead_text = msg_history_get_text(m);
    }
    return SCAN_CONTINUE;
}

/* Scans until the page is full or the range ends. */
static enum status
fill_page(struct broker *b, struct scan_range *range, struct page *page)
{
    struct reply *reply = page->reply;
    struct scan_progress progress = {.is_end = false};
    uint32_t skipped = 0;
    range->after = &page->fields->cursor;
    while (!progress.is_end && !is_full(page)) { /* bound: the cached scan windows */
        enum status status = scan_range(b, range, add_row_cb, page, &progress);
        if (status != ST_OK)
            return status;
        page->fields->cursor = progress.seen;
        skipped += progress.skipped;
        if (skipped < SKIPPED_MAX || progress.is_end || is_full(page))
            continue;
        /* A client can continue only a forward listing. */
        if (range->is_backward)
            return ST_TIMEOUT;
        reply->id = progress.seen;
        break;
    }
    reply->has_more = !progress.is_end && !range->is_backward;
    for (uint32_t i = 0; range->is_backward && i < reply->row_count / 2; i++) {
        struct message_view row = reply->rows[i];
        reply->rows[i] = reply->rows[reply->row_count - 1 - i];
        reply->rows[reply->row_count - 1 - i] = row;
    }
    return ST_OK;
}

_Static_assert(LIMIT_LIST_COUNT <= LIMIT_BULK_MESSAGES,
               "the scan limit must allow an unfiltered page to be filled");

enum failure
admin_read_list(struct broker *b, const struct leader_queue *lq, struct request *r)
{
    struct admin_fields *fields = r->admin;
    const struct queue *q = lq->queue;
    struct reply *reply = &r->reply;
    bool is_dead = is_of_dlq(fields->command);
    struct scan_range range = is_dead && fields->is_detailed ? scan_range_of_all_dead(b->state, q)
                                                             : scan_range_of(b->state, q, is_dead);
    uint32_t max = fields->count < LIMIT_LIST_COUNT ? fields->count : LIMIT_LIST_COUNT;
    struct page page = {b,     fields,
                        reply, filter_of(&fields->bulk, b->clock.time_ms),
                        max,   .max_examined = fields->is_before ? max : LIMIT_BULK_MESSAGES};
    range.is_backward = fields->is_before;
    if (reply->rows == NULL) {
        uint64_t all = is_dead ? queue_dead_letters(b->state, q)
                               : q->counts.messages - (q->bin == NULL ? q->counts.dead : 0);
        reply->shape = REPLY_LIST;
        reply->is_detailed = fields->is_detailed;
        reply->has_names = fields->has_names;
        if (max == 0 || all == 0)
            return FAILURE_NONE;
        /* If the queue has paged-out messages, allocate a full page of rows, because
         * more messages can arrive while the request waits for the disk. */
        size_t capacity = all < max && range.queue->counts.paged + q->counts.paged == 0 ? all : max;
        reply->rows = mem_try_calloc(capacity, sizeof *reply->rows);
        if (reply->rows == NULL)
            return FAILURE_NO_MEMORY;
        fields->examined = 0;
        fields->cursor = fields->id;
        if (fields->is_open)
            memset(&fields->cursor, fields->is_before ? 0xff : 0, sizeof fields->cursor);
    }
    enum status status = fill_page(b, &range, &page);
    bool has_seen_all = status == ST_OK && fields->is_open && !reply->has_more && !is_full(&page);
    if (is_dead && has_seen_all && fields->is_detailed && fields->members.size == 0) {
        struct json_writer w;
        json_write_begin(&w, &fields->members);
        dead_letters_report_others(b->state, q, fields->examined, &w, "", NULL);
    }
    return admin_code_of_scan(status);
}

enum failure
admin_read_config(const struct broker *b, const struct leader_queue *lq, struct request *r)
{
    const struct queue *q = lq->queue;
    uint64_t *config = mem_try_calloc(SETTING_BASE_COUNT + 1, sizeof *config);
    if (config == NULL)
        return FAILURE_NO_MEMORY;
    for (unsigned id = 0; id < SETTING_BASE_COUNT; id++)
        config[id] = setting_effective(q->settings, id);
    config[SETTING_MAX_TASKS] = setting_max_tasks(q->settings, b->node_memory_bytes);
    config[SETTING_BASE_COUNT] = queue_memory_bytes(q);
    r->reply.shape = REPLY_CONFIG;
    r->reply.config = config;
    return FAILURE_NONE;
}

enum failure
admin_check_day(const struct leader_queue *lq, struct request *r)
{
    uint64_t created_ms = lq->queue->created_ms;
    if (!r->admin->has_date || r->admin->day >= created_ms / STATS_DAY_MS)
        return FAILURE_NONE;
    r->reply.number = created_ms;
    return FAILURE_NO_DATA;
}

enum failure
admin_read_stats_history(struct broker *b, const struct leader_queue *lq, struct request *r)
{
    bool is_usage = r->admin->command == ADMIN_GETUSAGE;
    struct stats_row_view *rows = NULL;
    uint32_t count = 0;
    enum status status = stats_read(b, lq->queue, is_usage, r->admin->day, &rows, &count);
    if (status != ST_OK)
        return admin_code_of_scan(status);
    if (r->admin->flag && count > 0) {
        rows[0] = stats_summary(rows, count, is_usage);
        rows[0].at_secs = r->admin->day * (STATS_DAY_MS / 1000);
        count = 1;
    }
    r->reply.shape = is_usage ? REPLY_USAGE : REPLY_STATS;
    r->reply.history = rows;
    r->reply.row_count = count;
    return FAILURE_NONE;
}
