/* Edits lists of bindings, and matches a message against one list by trying each binding. */
#include "filter/bindings.h"

#include "encoding/amqp091_block.h"
#include "encoding/sqs_block.h"
#include "filter/binding_parts.h"
#include "filter/fields.h"
#include "filter/properties.h"
#include "filter/scalar.h"

#include <stdlib.h>

#define BINDING_FIXED_BYTES 5
#define ENTRY_STEPS         16 /* Decoding one table entry, however short it is. */

/* The values of "x-match", by mode. */
static const char *const HEADER_MODES[] = {"all", "any", "all-with-x", "any-with-x"};

uint8_t
bindings_header_mode(struct slice arguments)
{
    struct amqp091_field f;
    uint8_t mode = 0;
    if (!amqp091_table_find(arguments, slice_from_text("x-match"), &f))
        return 0;
    while (mode < HEADERS_INVALID && !slice_equal(f.data, slice_from_text(HEADER_MODES[mode])))
        mode++;
    return f.type == AMQP091_STRING ? mode : HEADERS_INVALID;
}

static bool
is_valid(enum binding_match match, struct binding binding)
{
    return binding.key.size <= AMQP091_SHORT_BYTES && amqp091_table_is_valid(binding.arguments) &&
           (match != MATCH_HEADERS || bindings_header_mode(binding.arguments) != HEADERS_INVALID);
}

/* --- The text --- */

struct slice
bindings_list(struct slice text)
{
    return text.size == 0 ? slice_from_text("") : slice_of(text.data + 1, text.size - 1);
}

bool
bindings_next(struct slice *rest, struct binding *ret)
{
    struct reader r = reader_of(*rest);
    ret->key = read_slice(&r, read_u8(&r));
    ret->arguments = read_slice(&r, read_u32(&r));
    if (!r.bad)
        *rest = slice_of(r.at, reader_left(&r));
    return !r.bad;
}

static int
compare_bindings(struct binding a, struct binding b)
{
    int order = slice_compare(a.key, b.key);
    return order != 0 ? order : slice_compare(a.arguments, b.arguments);
}

bool
bindings_are_valid(struct slice text)
{
    struct binding_run run = bindings_all(text);
    struct binding binding, previous = {.key = {0}};
    if (text.size < 2 || text.size > BINDINGS_TEXT_BYTES || run.match < MATCH_ALL ||
        run.match > MATCH_HEADERS)
        return false;
    for (; run.list.size > 0; previous = binding)
        if (!bindings_next(&run.list, &binding) || !is_valid(run.match, binding) ||
            compare_bindings(previous, binding) > 0)
            return false;
    return true;
}

struct binding_run
bindings_all(struct slice text)
{
    return (struct binding_run){text.size == 0 ? 0 : text.data[0], bindings_list(text)};
}

struct binding_change
bindings_compare(struct slice old, struct slice now)
{
    struct binding_change change = {bindings_all(old), bindings_all(now)};
    struct slice a = change.removed.list, b = change.added.list;
    struct binding x, y;
    if (change.removed.match != change.added.match)
        return change;
    while (bindings_next(&a, &x) && bindings_next(&b, &y) && compare_bindings(x, y) == 0) {
        change.removed.list = a;
        change.added.list = b;
    }
    a = change.removed.list;
    b = change.added.list;
    while (a.size != b.size)
        if (!bindings_next(a.size > b.size ? &a : &b, &x))
            return change;
    if (slice_equal(a, b)) {
        change.removed.list.size -= a.size;
        change.added.list.size -= b.size;
    }
    return change;
}

static int
compare_slices(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

/* Returns a table with sorted entries, which is stored in the empty buffer `out`. */
static struct slice
sort_arguments(struct slice table, struct bytes *out)
{
    struct bytes buffer = {0};
    struct amqp091_field f;
    while (amqp091_table_next(&table, &f))
        bytes_put(&buffer, &f.encoded, sizeof f.encoded);
    struct slice *entries = (void *)buffer.data;
    size_t count = buffer.size / sizeof *entries;
    if (count > 1)
        qsort(entries, count, sizeof *entries, compare_slices);
    for (size_t i = 0; i < count; i++)
        bytes_put_slice(out, entries[i]);
    bytes_fini(&buffer);
    return slice_of(out->data, out->size);
}

/* Finds the bindings that sort before and after `binding`. Returns true if the text also has that
 * binding itself. */
static bool
split(struct slice text, struct binding binding, struct slice *ret_before, struct slice *ret_after)
{
    struct slice list = bindings_list(text);
    struct slice rest = list;
    struct binding other;
    int order = 1;
    *ret_after = list;
    while (bindings_next(&rest, &other) && (order = compare_bindings(other, binding)) < 0)
        *ret_after = rest;
    *ret_before = slice_of(list.data, list.size - ret_after->size);
    if (order == 0)
        *ret_after = rest;
    return order == 0;
}

enum status
bindings_add(struct slice text, enum binding_match match, struct binding binding, struct bytes *out)
{
    struct bytes sorted = {0};
    struct slice before, after;
    enum status status = ST_OK;
    size_t size = binding.arguments.size;
    binding.arguments = sort_arguments(binding.arguments, &sorted);
    if (sorted.size != size || !is_valid(match, binding))
        status = ST_INVALID;
    else if (split(text, binding, &before, &after))
        status = ST_EXISTS;
    else if (before.size + after.size + BINDING_FIXED_BYTES + binding.key.size + size >=
             BINDINGS_TEXT_BYTES)
        status = ST_FULL;
    if (status == ST_OK) {
        bytes_put_u8(out, (uint8_t)match);
        bytes_put_slice(out, before);
        amqp091_put_short(out, binding.key);
        bytes_put_u32(out, (uint32_t)size);
        bytes_put_slice(out, binding.arguments);
        bytes_put_slice(out, after);
    }
    bytes_fini(&sorted);
    return status;
}

enum status
bindings_remove(struct slice text, struct binding binding, struct bytes *out)
{
    struct bytes sorted = {0};
    struct slice before, after;
    binding.arguments = sort_arguments(binding.arguments, &sorted);
    bool is_found = split(text, binding, &before, &after);
    bytes_fini(&sorted);
    if (is_found && before.size + after.size > 0) {
        bytes_put_u8(out, text.data[0]);
        bytes_put_slice(out, before);
        bytes_put_slice(out, after);
    }
    return is_found ? ST_OK : ST_NOTFOUND;
}

/* --- Keys and patterns --- */

/* After a mismatch, only the latest "#" takes one more word, because an earlier one could not do
 * better. The time is thus at most proportional to the product of the two sizes. */
static bool
matches_pattern(struct filter_view *view, struct slice pattern, struct slice key)
{
    size_t in_pattern = 0, in_key = 0, retry_pattern = 0, retry_key = 0;
    for (;;) { /* bound: FILTER_STEPS_MAX */
        struct slice wanted = {0}, word = {0};
        bool has_wanted = next_word(pattern, &in_pattern, &wanted);
        bool has_word = !is_symbol(wanted, '#') && next_word(key, &in_key, &word);
        if (!view_spend(view, 1 + (wanted.size + word.size) / SCAN_STEP_BYTES))
            return false;
        if (is_symbol(wanted, '#')) {
            if (in_pattern > pattern.size)
                return true;
            retry_pattern = in_pattern;
            retry_key = in_key;
        } else if (!has_word) {
            return !has_wanted;
        } else if (!has_wanted || !(is_symbol(wanted, '*') || slice_equal(wanted, word))) {
            if (retry_pattern == 0 || !next_word(key, &retry_key, &word))
                return false;
            in_pattern = retry_pattern;
            in_key = retry_key;
        }
    }
}

struct slice
bindings_routing_key(struct filter_view *view)
{
    const struct message_source *source = &view->source;
    struct sqs_block block;
    if (source->attributes_kind == ATTRIBUTES_AMQP091)
        return amqp091_block_read(source->attributes).routing_key;
    if (source->subject.size > 0)
        return source->subject;
    if (source->body_type == BODY_AMQP) {
        struct operand subject = properties_header(view, JMS_TYPE);
        return subject.type == OPERAND_STRING ? subject.text : source->subject;
    }
    return source->attributes_kind == ATTRIBUTES_SQS &&
                   sqs_block_read(source->attributes, &block) == ST_OK
               ? block.subject
               : source->subject;
}

struct routing_keys
bindings_keys(struct filter_view *view)
{
    if (view->source.attributes_kind != ATTRIBUTES_AMQP091)
        return (struct routing_keys){.key = bindings_routing_key(view)};
    const struct amqp091_block block = amqp091_block_read(view->source.attributes);
    return (struct routing_keys){block.routing_key, {block.cc, block.bcc}};
}

bool
bindings_next_key(struct filter_view *view, struct routing_keys *keys)
{
    if (keys->rest[0].size + keys->rest[1].size == 0)
        return false;
    struct amqp091_block block = {.cc = keys->rest[0], .bcc = keys->rest[1]};
    if (!view_spend(view, 1) || !amqp091_block_next_key(&block))
        return false;
    *keys = (struct routing_keys){block.routing_key, {block.cc, block.bcc}};
    return true;
}

/* --- Headers --- */

static struct amqp091_field
field_of(struct slice name, struct operand value)
{
    if (value.type == OPERAND_STRING)
        return (struct amqp091_field){name, AMQP091_STRING, .data = value.text};
    if (value.type == OPERAND_APPROXIMATE)
        return (struct amqp091_field){name, AMQP091_FLOAT, .real = value.approximate};
    if (value.type == OPERAND_EXACT)
        return (struct amqp091_field){name, AMQP091_INTEGER, .number = value.exact};
    if (value.type == OPERAND_BOOLEAN)
        return (struct amqp091_field){name, AMQP091_BOOLEAN, .number = value.exact};
    return (struct amqp091_field){name, .type = AMQP091_VOID};
}

/* The block of an AMQP 1.0 message has only its address. */
static bool
has_header_table(const struct filter_view *view)
{
    return view->source.attributes_kind == ATTRIBUTES_AMQP091 &&
           view->source.body_type != BODY_AMQP;
}

struct header_cursor
bindings_headers(struct filter_view *view)
{
    struct header_cursor at = {.index = 0};
    if (has_header_table(view))
        at.rest = amqp091_block_headers(view->source.attributes);
    (void)view_spend(view, at.rest.size / SCAN_STEP_BYTES);
    return at;
}

bool
bindings_next_header(struct filter_view *view, struct header_cursor *at, struct amqp091_field *ret)
{
    struct slice name;
    if (!view_spend(view, ENTRY_STEPS))
        return false;
    if (has_header_table(view))
        return amqp091_table_next(&at->rest, ret);
    struct operand value = properties_at(view, at->index++, &name);
    *ret = field_of(name, value);
    return value.type != OPERAND_NULL;
}

static bool
find_header(struct filter_view *view, struct slice name, struct amqp091_field *ret)
{
    for (struct header_cursor at = bindings_headers(view); bindings_next_header(view, &at, ret);)
        if (slice_equal(ret->name, name))
            return true;
    return false;
}

/* An argument without a value requires only that the header is present. */
static bool
matches_headers(struct filter_view *view, struct slice arguments)
{
    const uint8_t mode = bindings_header_mode(arguments);
    bool is_any = (mode & HEADERS_ANY) != 0;
    struct amqp091_field wanted, found;
    while (amqp091_table_next(&arguments, &wanted) &&
           view_spend(view, ENTRY_STEPS + wanted.data.size / STEP_BYTES)) {
        if (!is_criterion(wanted.name, mode))
            continue;
        bool is_match = find_header(view, wanted.name, &found) &&
                        (wanted.type == AMQP091_VOID || amqp091_values_equal(&wanted, &found));
        if (is_match == is_any)
            return is_any;
    }
    return !is_any;
}

bool
bindings_is_reply(const struct filter_view *view)
{
    if (!attributes_have_exchange(view->source.attributes_kind))
        return false;
    const struct amqp091_properties p = amqp091_block_properties(view->source.attributes);
    return p.values[AMQP091_PROPERTY_CORRELATION_ID].size > 0 &&
           p.values[AMQP091_PROPERTY_REPLY_TO].size == 0;
}

uint32_t
bindings_delay_ms(struct filter_view *view)
{
    struct amqp091_field f;
    if (!find_header(view, slice_from_text("x-delay"), &f))
        return 0;
    double ms = f.type == AMQP091_INTEGER ? (double)f.number : f.type == AMQP091_FLOAT ? f.real : 0;
    if (f.type == AMQP091_STRING && (f.data.size > STEP_BYTES || !scalar_parse_double(f.data, &ms)))
        return 0;
    return ms >= 1 && ms <= UINT32_MAX ? (uint32_t)ms : 0;
}

/* --- The plain matcher --- */

static bool
matches_key(struct filter_view *view, struct binding_run run, struct slice key)
{
    for (struct binding binding; bindings_next(&run.list, &binding) && view_spend(view, 2);)
        if (run.match == MATCH_PATTERN ? matches_pattern(view, binding.key, key)
                                       : slice_equal(binding.key, key))
            return true;
    return false;
}

bool
bindings_match(struct slice text, struct filter_view *view)
{
    struct binding_run run = bindings_all(text);
    if (run.match == MATCH_KEY || run.match == MATCH_PATTERN) {
        struct routing_keys keys = bindings_keys(view);
        do {
            if (matches_key(view, run, keys.key))
                return true;
        } while (bindings_next_key(view, &keys));
        return view->is_exhausted;
    }
    for (struct binding binding; bindings_next(&run.list, &binding) && view_spend(view, 2);)
        if (run.match != MATCH_HEADERS || matches_headers(view, binding.arguments))
            return true;
    return view->is_exhausted;
}
