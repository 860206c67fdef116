/* Reads, checks and writes filter sets. */
#include "protocol/amqp/filters.h"

#include "protocol/amqp/encode.h"
#include "rpc/link_options.h"

#include <string.h>

#define CODE_DESCRIBED 0x00

struct filter_type {
    const char *name; /* The key under which Qpid JMS sends the filter. */
    const char *symbol;
    uint64_t code;
};

static const struct filter_type SELECTOR = {"jms-selector", "apache.org:selector-filter:string",
                                            0x0000468c00000004};
static const struct filter_type NO_LOCAL = {"no-local", "apache.org:no-local-filter:list",
                                            0x0000468c00000003};

/* Returns true if the descriptor of value identifies the type. */
static bool
has_type(const struct amqp_value *value, const struct filter_type *type)
{
    struct amqp_value descriptor;
    if (value->descriptor == AMQP_UNDESCRIBED)
        return false;
    struct slice rest = slice_of(value->encoded.data + 1, value->encoded.size - 1);
    return amqp_read(&rest, &descriptor) &&
           (descriptor.type == AMQP_UNSIGNED ? descriptor.number == type->code
                                             : amqp_is_text(&descriptor, type->symbol));
}

static bool
is_white_space(struct slice text)
{
    for (size_t i = 0; i < text.size; i++)
        if (memchr(" \t\n\f\r", text.data[i], 5) == NULL)
            return false;
    return true;
}

struct amqp_filters
amqp_filters_read(const struct amqp_value *filter_set)
{
    struct amqp_fields f = amqp_fields_of(filter_set);
    struct amqp_filters filters = {.has_entries = f.left > 0};
    while (f.left > 0) {
        struct amqp_value name = amqp_next(&f);
        struct amqp_value value = amqp_next(&f);
        struct slice entry = slice_of(name.encoded.data, name.encoded.size + value.encoded.size);
        if (has_type(&value, &NO_LOCAL)) {
            filters.is_no_local = true;
            filters.no_local_entry = entry;
        } else if (has_type(&value, &SELECTOR)) {
            if (value.type != AMQP_STRING || filters.selector_entry.size > 0)
                filters.is_malformed = true;
            else if (!is_white_space(value.data))
                filters.selector = value.data;
            filters.selector_entry = entry;
        }
    }
    filters.is_malformed = filters.is_malformed || f.is_bad;
    return filters;
}

struct amqp_error
amqp_filters_check(const struct amqp_filters *filters,
                   unsigned link_options,
                   struct filter_error *storage)
{
    if (filters->has_entries && !(link_options & LINK_SELECTORS))
        return AMQP_ERROR_OF("not-implemented",
                             "Filters and selectors need a plain name as the address.");
    if (filters->is_malformed)
        return AMQP_ERROR_OF("invalid-field", "The filter set must be a valid map with at most one "
                                              "selector, and the selector must be a string.");
    if (filters->selector.size == 0)
        return AMQP_NO_ERROR;
    struct predicate *p = predicate_compile(FILTER_JMS_SELECTOR, filters->selector, storage);
    if (p == NULL)
        return AMQP_ERROR_OF("invalid-field", storage->text);
    predicate_free(p);
    return AMQP_NO_ERROR;
}

static void
put_entry(struct bytes *out, struct slice entry, const struct filter_type *type, struct slice value)
{
    if (entry.size > 0) {
        bytes_put_slice(out, entry);
        return;
    }
    amqp_put_symbol(out, type->name);
    bytes_put_u8(out, CODE_DESCRIBED);
    amqp_put_ulong(out, type->code);
    amqp_put_string(out, value);
}

void
amqp_put_filters(struct bytes *out, const struct amqp_filters *filters)
{
    bool has_selector = filters->selector.size > 0;
    if (!has_selector && !filters->is_no_local) {
        amqp_put_nulls(out, 1);
        return;
    }
    size_t map = amqp_begin_map(out);
    if (has_selector)
        put_entry(out, filters->selector_entry, &SELECTOR, filters->selector);
    if (filters->is_no_local)
        put_entry(out, filters->no_local_entry, &NO_LOCAL, slice_from_text(""));
    amqp_end(out, map, 2u * has_selector + 2u * filters->is_no_local);
}
