/* Implements "msg search". A node examines only a bounded part of a queue for each request, so this
 * command follows the cursor until it has enough messages or has reached the end. */
#include "base/limits.h"
#include "base/uuid.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/progress.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/socket.h"

#include <inttypes.h>
#include <string.h>

/* The start of the last line of a reply's text, which the number of its messages follows. */
#define SUMMARY "listed "

/* The pages so far. */
struct results {
    uint64_t found, scanned, total;
    struct bytes rows;  /* The messages as JSON, with commas between them. */
    struct bytes lines; /* The same as text. */
    char next[UUID_TEXT_SIZE + 1];
};

/* Returns the offset of the last line of the page's text. */
static size_t
summary_offset(const struct control_reply *page)
{
    size_t at = page->text.size;
    while (at > 0 && page->text.data[at - 1] != '\n')
        at--;
    return at;
}

/* Returns false if the search has reached the end. */
static bool
add_page(struct results *r, const struct control_reply *page)
{
    struct slice rest = reply_array(&page->fields, "messages"), row;
    while (reply_next(&rest, &row))
        bytes_printf(&r->rows, "%s%.*s", r->found++ > 0 ? "," : "", (int)row.size,
                     (const char *)row.data);
    bytes_put(&r->lines, page->text.data, summary_offset(page));
    r->scanned += reply_u64(&page->fields, "scanned");
    r->total = reply_u64(&page->fields, "total");
    r->next[0] = '\0';
    return reply_copy_text(&page->fields, "next", r->next, sizeof r->next) && r->next[0] != '\0';
}

static void
merge_text(const struct results *r, struct control_reply *last)
{
    const size_t at = summary_offset(last);
    struct slice summary = slice_of(last->text.data + at, last->text.size - at);
    struct bytes text = {0};
    if (!slice_skip_prefix(&summary, SUMMARY))
        return;
    while (summary.size > 0 && summary.data[0] != ' ')
        summary = slice_after(summary, 1);
    bytes_put(&text, r->lines.data, r->lines.size);
    bytes_printf(&text, SUMMARY "%" PRIu64, r->found);
    bytes_put_slice(&text, summary);
    bytes_fini(&last->text);
    last->text = text;
}

/* Replaces the text of a member's value, which must be in the part of `json` from *at. */
static void
put_replaced(struct bytes *out, const uint8_t **at, struct slice old, struct slice now)
{
    bytes_put(out, *at, (size_t)(old.data - *at));
    bytes_put_slice(out, now);
    *at = slice_end(old);
}

static void
merge_json(const struct results *r, struct control_reply *last)
{
    const struct json_member *rows = json_find(&last->fields, "messages");
    const struct json_member *scanned = json_find(&last->fields, "scanned");
    struct bytes json = {0}, value = {0};
    const uint8_t *at = last->json.data;
    if (rows == NULL || scanned == NULL || scanned->value.data < rows->value.data)
        return;
    bytes_put_u8(&value, '[');
    bytes_put(&value, r->rows.data, r->rows.size);
    bytes_put_u8(&value, ']');
    put_replaced(&json, &at, rows->value, slice_of(value.data, value.size));
    bytes_clear(&value);
    bytes_printf(&value, "%" PRIu64, r->scanned);
    put_replaced(&json, &at, scanned->value, slice_of(value.data, value.size));
    bytes_put(&json, at, (size_t)(last->json.data + last->json.size - at));
    bytes_fini(&value);
    bytes_fini(&last->json);
    last->json = json;
    (void)reply_parse(slice_of(json.data, json.size), &last->fields);
}

/* Prints the text of the pages that have preceded a failure. */
static void
print_partial(const struct options *o, struct results *r)
{
    if (o->is_json || r->next[0] == '\0')
        return;
    bytes_printf(&r->lines, SUMMARY "%" PRIu64 " before the error; continue with --after %s",
                 r->found, r->next);
    (void)control_print(o, &(struct control_reply){.exit = CTL_DONE, .text = r->lines});
}

enum ctl_exit
ctl_msg_search(const struct options *o, char **argv)
{
    const uint64_t wanted = o->count != 0 ? o->count : LIMIT_SEARCH_DEFAULT_COUNT;
    struct options options = *o;
    struct results r = {.found = 0};
    struct control_reply page;
    struct progress progress;
    enum ctl_exit code;
    (void)argv;
    ctl_progress_begin(&progress, "search", PROGRESS_COUNT);
    while ((code = control_request(&options, WORDS("msg", "search"), &page)) == CTL_DONE &&
           page.exit == CTL_DONE && add_page(&r, &page) && r.found < wanted) {
        control_reply_fini(&page);
        ctl_progress_update(&progress, r.scanned, r.scanned <= r.total ? r.total : 0);
        options.after = r.next;
        options.count = wanted - r.found;
        options.given[OPTION_AFTER] = options.given[OPTION_COUNT] = true;
    }
    ctl_progress_end(&progress);
    if (code == CTL_DONE && page.exit == CTL_DONE) {
        merge_text(&r, &page);
        merge_json(&r, &page);
    } else {
        print_partial(o, &r);
    }
    if (code == CTL_DONE) {
        code = control_print(o, &page);
        control_reply_fini(&page);
    }
    bytes_fini(&r.rows);
    bytes_fini(&r.lines);
    return code;
}
