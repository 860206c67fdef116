/* Joins the pages of a list. */
#include "ctl/transport/pages.h"

#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"

struct pages {
    const char *array;
    struct bytes rows; /* The elements of all pages so far, separated by commas. */
    struct bytes text;
    uint64_t count;
    struct slice latest;                   /* The array in the latest page. */
    char next[COMMAND_POSITION_BYTES + 1]; /* Empty after the last page. */
};

/* Adds a page. Returns false if it is malformed. */
static bool
add_page(struct pages *p, const struct control_reply *page)
{
    struct slice row;
    p->next[0] = '\0';
    bool is_valid = reply_copy_text(&page->fields, "next", p->next, sizeof p->next);
    p->latest = is_valid ? reply_array(&page->fields, p->array) : slice_of(NULL, 0);
    for (struct slice rest = p->latest; rest.size > 0 && reply_next(&rest, &row); p->count++) {
        bytes_put_text(&p->rows, p->count > 0 ? "," : "");
        bytes_put_slice(&p->rows, row);
    }
    bytes_put_text(&p->text, p->text.size > 0 && page->text.size > 0 ? "\n" : "");
    bytes_put(&p->text, page->text.data, page->text.size);
    return p->latest.size > 0;
}

/* Replaces the rows and the text of the latest page with those of all pages. */
static void
join(const struct pages *p, struct control_reply *page)
{
    struct bytes json = {0};
    size_t open = (size_t)(p->latest.data - page->json.data);
    size_t close = open + p->latest.size - 1;
    bytes_put(&json, page->json.data, open + 1);
    bytes_put(&json, p->rows.data, p->rows.size);
    bytes_put(&json, page->json.data + close, page->json.size - close);
    bytes_fini(&page->json);
    page->json = json;
    (void)reply_parse(slice_of(json.data, json.size), &page->fields);
    bytes_clear(&page->text);
    bytes_put(&page->text, p->text.data, p->text.size);
}

enum ctl_exit
pages_request(const struct options *o,
              const struct command_def *c,
              pages_request_cb *request_cb,
              struct control_reply *ret_reply)
{
    uint64_t wanted = o->given[OPTION_COUNT] ? o->count : UINT64_MAX;
    struct pages p = {.array = c->reply[0].name};
    struct options options = *o;
    struct control_reply page = {.exit = CTL_FAILED};
    enum ctl_exit code;
    while ((code = request_cb(&options, WORDS(c->noun, c->verb), &page)) == CTL_DONE &&
           page.exit == CTL_DONE) {
        if (!add_page(&p, &page)) {
            control_reply_fini(&page);
            code = ctl_fail(o, CTL_FAILED, "cannot parse the node's reply");
            break;
        }
        if (p.next[0] == '\0' || p.count >= wanted) {
            if (p.count == 0 && p.text.size == 0)
                bytes_printf(&p.text, "no %ss were found", c->noun);
            join(&p, &page);
            break;
        }
        control_reply_fini(&page);
        options.after = p.next;
        options.given[OPTION_AFTER] = true;
        options.count = wanted - p.count;
    }
    if (code == CTL_DONE)
        *ret_reply = page;
    bytes_fini(&p.rows);
    bytes_fini(&p.text);
    return code;
}
