/* Stores the parameters of a request in an array, which every lookup scans. A request has
 * at most FORM_ITEMS parameters, and usually fewer than ten. */
#include "protocol/sns/params.h"

#include "base/text/split.h"
#include "base/text/text.h"

#include <string.h>

const char *
params_read(struct params *p, const struct http_request *r)
{
    struct param item;
    bytes_clear(&p->buffer);
    bytes_reserve(&p->buffer, r->query.size + r->body.size + 1);
    struct form form = form_of(r, &p->buffer);
    for (p->count = 0; form_next(&form, &item.name, &item.value); p->count++) {
        /* NULL data is reserved for a missing parameter. */
        if (item.value.data == NULL)
            item.value = slice_from_text("");
        p->items[p->count] = item;
    }
    return form.error;
}

struct slice
params_get(const struct params *p, const char *name)
{
    struct slice wanted = slice_from_text(name);
    for (size_t i = 0; i < p->count; i++)
        if (slice_equal(p->items[i].name, wanted))
            return p->items[i].value;
    return slice_of(NULL, 0);
}

/* Returns the row with the given index, inserting it in order if it does not exist.
 * Returns NULL if there are already `max` other rows. */
static struct row *
find_or_insert(struct row *rows, size_t *count, size_t max, uint64_t number)
{
    size_t at = *count;
    while (at > 0 && rows[at - 1].number > number)
        at--;
    if (at > 0 && rows[at - 1].number == number)
        return &rows[at - 1];
    if (*count == max)
        return NULL;
    memmove(&rows[at + 1], &rows[at], (*count - at) * sizeof *rows);
    rows[at] = (struct row){.number = number};
    (*count)++;
    return &rows[at];
}

size_t
params_rows(const struct params *p,
            const char *list,
            const char *const *fields,
            struct row *ret_rows,
            size_t max)
{
    size_t count = 0;
    for (const struct param *item = p->items; item < p->items + p->count; item++) {
        uint64_t number;
        struct slice rest = item->name;
        if (!slice_skip_prefix(&rest, list) ||
            !decimal_parse(split_next(&rest, '.'), UINT64_MAX, &number))
            continue;
        struct row *row = find_or_insert(ret_rows, &count, max, number);
        if (row == NULL)
            return max + 1;
        for (size_t i = 0; fields[i] != NULL; i++)
            if (slice_equal_text(rest, fields[i]))
                row->fields[i] = item->value;
    }
    return count;
}
