/* Implements the commands whose replies contain CSV: message lists, counters,
 * statistics and usage. */
#include "base/text/mask.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/terminal.h"
#include "ctl/commands/admin.h"
#include "ctl/commands/filter.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define PAGE_MAX      1600 /* The maximum number of messages in one reply. */
#define COUNT_DEFAULT 100
#define ID_BYTES      36
/* The length of "2026-", which is omitted so that a row fits in 80 columns. */
#define YEAR_BYTES    5
#define TYPE_COLUMN   4 /* The index of the body's type in MESSAGES and DEAD_LETTERS. */
#define NAME_COLUMN   6 /* The index of the task's name or the message's type. */
#define CELLS_MAX     GRID_COLUMNS_MAX

/* Describes the columns of a CSV reply, with their JSON names and table headers. */
struct columns {
    const char *member; /* The name of the JSON array of rows. */
    size_t count;
    uint32_t text_mask;     /* Bit i is set if column i is text, not a number. */
    uint32_t time_mask;     /* Columns with seconds since 1970. */
    uint32_t duration_mask; /* Columns with a duration in seconds. */
    const char *names[CELLS_MAX];
    const char *headers[CELLS_MAX]; /* NULL if a column appears only in JSON. */
};

static const struct columns MESSAGES = {
    "messages",
    7,
    1u << 0 | 1u << NAME_COLUMN,
    1u << 5,
    1u << 2,
    {"id", "len", "delay", "durability", "type", "recdat", "name"},
    {"id", "bytes", "delay", "dur", "type", "received (UTC)"}};
static const struct columns DEAD_LETTERS = {
    "messages",
    10,
    1u << 0 | 1u << NAME_COLUMN | 1u << 7 | 1u << 9,
    1u << 5 | 1u << 8,
    1u << 2,
    {"id", "len", "delay", "durability", "type", "recdat", "name", "reason", "dead_since", "text"},
    {"id", "bytes", NULL, NULL, "type", NULL, NULL, "reason", "dead since (UTC)", NULL}};
static const struct columns COUNTERS = {
    "records",
    10,
    0,
    1u << 0,
    0,
    {"time", "messages", "publishers", "subscribers", "saved_sessions", "administrators",
     "unacknowledged", "dead_letter", "delayed", "durable"},
    /* Two columns are omitted so that a row fits in 80 columns. */
    {"time (UTC)", "messages", "pubs", "consumers", NULL, NULL, "in flight", "dead", "delayed",
     "durable"}};
/* The labels that stats live prints for the columns of COUNTERS. */
static const char *const LIVE_LABELS[CELLS_MAX] = {
    NULL,        "messages",     "publishers", "consumers", "saved sessions", "administrators",
    "in flight", "dead letters", "delayed",    "durable"};
static const struct columns USAGE = {
    "records",
    9,
    1u << 6 | 1u << 7,
    1u << 0,
    0,
    {"time", "sent_bytes", "received_bytes", "written_bytes", "read_bytes", "held_bytes",
     "instance_type", "region", "ipv4"},
    {"time (UTC)", "sent", "received", "written", "read", "stored", "type", "region", "ipv4"}};

/* A list under construction, as both JSON and a table. */
struct listing {
    const struct columns *columns;
    struct ctl_result result;
    struct grid grid;
    /* If not NULL, only dead letters with this failure text are listed (mask_matches()). */
    const char *text;
    struct left_behind left_behind;
};

static void
listing_begin(struct listing *l, const struct columns *columns)
{
    uint32_t left_mask = columns->text_mask | columns->time_mask;
    uint32_t right_mask = 0;
    size_t shown = 0;
    *l = (struct listing){.columns = columns};
    for (size_t i = 0; i < columns->count; i++)
        if (columns->headers[i] != NULL)
            right_mask |= (~left_mask >> i & 1u) << shown++;
    grid_init(&l->grid, shown, right_mask);
    for (size_t i = 0; i < columns->count; i++)
        if (columns->headers[i] != NULL)
            grid_put_text(&l->grid, columns->headers[i]);
    ctl_result_init(&l->result);
    json_array_begin(&l->result.w, columns->member);
}

static void
listing_end(struct listing *l, const struct options *o, enum ctl_exit code)
{
    json_array_end(&l->result.w);
    admin_report_left(o, &l->left_behind, &l->result.w);
    grid_write(&l->grid, terminal_width(STDOUT_FILENO), &l->result.text);
    (void)ctl_result_end(o, &l->result, code);
    grid_fini(&l->grid);
}

static bool
lists_messages(const struct listing *l)
{
    return l->columns == &MESSAGES || l->columns == &DEAD_LETTERS;
}

static void
put_cell(struct listing *l, size_t column, struct slice cell)
{
    char text[TERMINAL_TIME_BYTES];
    uint32_t bit = 1u << column;
    int64_t secs = 0;
    bool is_integer = json_plain_integer(cell, &secs) == ST_OK && secs >= 0;
    if (is_integer && secs > 0 && (l->columns->time_mask & bit) != 0) {
        terminal_time((uint64_t)secs, text);
        grid_put_text(&l->grid, text + YEAR_BYTES);
        return;
    }
    if (is_integer && (l->columns->duration_mask & bit) != 0) {
        terminal_duration((uint64_t)secs, text);
        grid_put_text(&l->grid, text);
        return;
    }
    grid_put(&l->grid, lists_messages(l) && column == TYPE_COLUMN ? admin_type_name(cell) : cell);
}

/* Adds one CSV line. Missing cells are empty, and the last cell may contain commas. A message's
 * name and failure text appear below its row. */
static void
listing_put(struct listing *l, struct slice line)
{
    struct bytes remark = {0};
    json_object_begin(&l->result.w, NULL);
    for (size_t i = 0; i < l->columns->count; i++) {
        bool is_last = i + 1 == l->columns->count;
        struct slice cell = is_last ? line : split_next(&line, ',');
        bool is_number = cell.size > 0 && json_number_size(cell) == cell.size &&
                         (l->columns->text_mask & 1u << i) == 0;
        bool is_name = lists_messages(l) && i == NAME_COLUMN;
        if (is_number)
            json_put_raw(&l->result.w, l->columns->names[i], cell);
        else if (!is_name || cell.size > 0)
            json_put_text(&l->result.w, l->columns->names[i], cell);
        if (l->columns->headers[i] != NULL)
            put_cell(l, i, cell);
        if ((is_name || (l->columns == &DEAD_LETTERS && is_last)) && cell.size > 0)
            bytes_printf(&remark, "%s%.*s", remark.size > 0 ? ": " : "", (int)cell.size,
                         (const char *)cell.data);
    }
    if (remark.size > 0)
        grid_put_remark(&l->grid, slice_of(remark.data, remark.size));
    bytes_fini(&remark);
    json_object_end(&l->result.w);
}

/* Returns true if l->text is NULL, or matches the failure text in the last cell of the
 * CSV line. */
static bool
is_selected(const struct listing *l, struct slice line)
{
    for (size_t i = 0; i + 1 < l->columns->count; i++)
        (void)split_next(&line, ',');
    return l->text == NULL || mask_matches(slice_from_text(l->text), line);
}

/* Adds up to `max` of the CSV lines of a reply and returns their number. */
static size_t
add_csv_rows(struct listing *l, const struct json_object *fields, uint64_t max)
{
    const struct json_member *csv = json_find(fields, "csv");
    struct bytes text = {0};
    size_t count = 0;
    if (csv == NULL || json_unescape(csv->value, &text) != ST_OK)
        bytes_clear(&text);
    for (struct slice rest = slice_of(text.data, text.size); rest.size > 0 && count < max;) {
        struct slice line = split_next(&rest, '\n');
        if (is_selected(l, line)) {
            listing_put(l, line);
            count++;
        }
    }
    bytes_fini(&text);
    return count;
}

/* The position in a paged list of messages. */
struct page_cursor {
    const char *cmd;
    /* True to list the messages before the id in `edge` instead of after it. */
    bool is_before;
    /* The message id after or before which the next page is listed, or an empty
     * string. */
    char edge[ID_BYTES + 1];
    bool is_dead;
    /* The dead-letter filter as JSON members, each preceded by a comma. */
    struct bytes filter;
};

static enum ctl_exit
request_page(struct admin *a, const struct page_cursor *p, uint64_t count)
{
    json_put_string(&a->w, p->is_before ? "before" : "after", p->edge);
    json_put_u64(&a->w, "count", count);
    json_put_bool(&a->w, "names", true);
    if (p->is_dead)
        json_put_bool(&a->w, "details", true);
    bytes_put_slice(&a->members, slice_of(p->filter.data, p->filter.size));
    return admin_send_request(a, p->cmd);
}

/* Advances the cursor p and returns true if another page follows. */
static bool
next_page(struct page_cursor *p, const struct admin *a)
{
    struct slice seen = reply_text(&a->fields, "last");
    if (p->is_before || seen.size != ID_BYTES)
        return false;
    /* Advance even if no message matched the filter. */
    memcpy(p->edge, seen.data, ID_BYTES);
    return reply_bool(&a->fields, "more");
}

static enum ctl_exit
fetch_pages(struct listing *l, struct page_cursor *p, struct admin *a, uint64_t left)
{
    enum ctl_exit code = CTL_DONE;
    bool has_more = true;
    /* Bounded by the queue's length. */
    while (code == CTL_DONE && has_more && left > 0) {
        uint64_t wanted = left < PAGE_MAX && l->text == NULL ? left : PAGE_MAX;
        code = request_page(a, p, wanted);
        if (code != CTL_DONE)
            break;
        uint64_t got = add_csv_rows(l, &a->fields, left);
        admin_read_left(a, &l->left_behind);
        has_more = next_page(p, a);
        left -= got;
    }
    return code;
}

/* Lists up to --count messages in pages, starting after --after or at the beginning.
 * With --before, lists the single page that ends there. */
static enum ctl_exit
list_messages(const struct options *o, struct page_cursor *p)
{
    struct admin a;
    struct listing l;
    uint64_t count = o->count != 0 ? o->count : COUNT_DEFAULT;
    const char *edge = o->before != NULL ? o->before : o->after;
    p->is_before = o->before != NULL;
    if (o->before != NULL && o->after != NULL)
        return ctl_fail(o, CTL_USAGE, "--after and --before cannot be combined");
    if (p->is_before && o->filter != NULL)
        return ctl_fail(o, CTL_USAGE, "--filter and --before cannot be combined: use --after");
    if (p->is_before && count > PAGE_MAX)
        return ctl_fail(o, CTL_USAGE, "with --before, --count must be at most %d", PAGE_MAX);
    enum ctl_exit code = admin_check_id(o, edge);
    if (code != CTL_DONE)
        return code;
    (void)snprintf(p->edge, sizeof p->edge, "%s", edge != NULL ? edge : "");
    admin_init(&a, o);
    listing_begin(&l, p->is_dead ? &DEAD_LETTERS : &MESSAGES);
    const char *text = option_filter_text(o->filter);
    l.text = text != NULL ? text + strlen(FILTER_TEXT) : NULL;
    code = fetch_pages(&l, p, &a, count);
    listing_end(&l, o, code);
    admin_end(&a);
    return code;
}

enum ctl_exit
ctl_msg_list(const struct options *o, char **argv)
{
    struct page_cursor pages = {.cmd = "getmsgs"};
    (void)argv;
    return list_messages(o, &pages);
}

enum ctl_exit
ctl_dlq_list(const struct options *o, char **argv)
{
    struct page_cursor pages = {.cmd = "getdlqmsgs", .is_dead = true};
    (void)argv;
    enum ctl_exit code = filter_put(o, &pages.filter);
    if (code == CTL_DONE)
        code = list_messages(o, &pages);
    bytes_fini(&pages.filter);
    return code;
}

/* Prints the live counters as one object without a timestamp. */
static void
print_live(const struct options *o, const struct json_object *fields)
{
    struct slice csv = reply_text(fields, "csv");
    struct ctl_result r;
    ctl_result_init(&r);
    for (size_t i = 1; i < COUNTERS.count && csv.size > 0; i++) {
        struct slice cell = split_next(&csv, ',');
        if (json_number_size(cell) == cell.size && cell.size > 0)
            json_put_raw(&r.w, COUNTERS.names[i], cell);
        bytes_printf(&r.text, "%s%-16s %.*s", r.text.size > 0 ? "\n" : "", LIVE_LABELS[i],
                     (int)cell.size, (const char *)cell.data);
    }
    (void)ctl_result_end(o, &r, CTL_DONE);
}

enum ctl_exit
ctl_stats_live(const struct options *o, char **argv)
{
    struct admin a;
    (void)argv;
    admin_init(&a, o);
    enum ctl_exit code = admin_send_request(&a, "getlivestats");
    if (code == CTL_DONE)
        print_live(o, &a.fields);
    admin_end(&a);
    return code;
}

/* Parses YYYY-MM-DD, or returns today's UTC date if text is NULL. */
static bool
read_day(const char *text, unsigned *ret_year, unsigned *ret_month, unsigned *ret_day)
{
    struct tm day;
    time_t now = time(NULL);
    if (text == NULL) {
        if (gmtime_r(&now, &day) == NULL)
            return false;
        *ret_year = (unsigned)day.tm_year + 1900;
        *ret_month = (unsigned)day.tm_mon + 1;
        *ret_day = (unsigned)day.tm_mday;
        return true;
    }
    if (strlen(text) != 10 || text[4] != '-' || text[7] != '-')
        return false;
    for (size_t i = 0; i < 10; i++)
        if (i != 4 && i != 7 && (text[i] < '0' || text[i] > '9'))
            return false;
    return sscanf(text, "%4u-%2u-%2u", ret_year, ret_month, ret_day) == 3;
}

static enum ctl_exit
run_day(const struct options *o,
        const char *date,
        const char *cmd,
        const char *flag_name,
        bool flag,
        const struct columns *columns)
{
    struct admin a;
    struct listing l;
    unsigned year = 0, month = 0, day = 0;
    if (!read_day(date, &year, &month, &day))
        return ctl_fail(o, CTL_USAGE, "invalid date '%s': use YYYY-MM-DD", date);
    admin_init(&a, o);
    json_put_bool(&a.w, flag_name, flag);
    bytes_printf(&a.members, ",\"year\":%u,\"month\":%u,\"day\":%u", year, month, day);
    enum ctl_exit code = admin_send_request(&a, cmd);
    listing_begin(&l, columns);
    if (code == CTL_DONE)
        (void)add_csv_rows(&l, &a.fields, UINT64_MAX);
    listing_end(&l, o, code);
    admin_end(&a);
    return code;
}

enum ctl_exit
ctl_stats_day(const struct options *o, char **argv)
{
    return run_day(o, argv[0], "getstats", "average", o->is_average, &COUNTERS);
}

enum ctl_exit
ctl_usage_day(const struct options *o, char **argv)
{
    return run_day(o, argv[0], "getusage", "totals", o->is_totals, &USAGE);
}
