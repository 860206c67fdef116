/* Edits, compiles and matches lists of bindings.
 *
 * The predicate has an OP_KEYS node for the keys without wildcards, and then one node for each
 * other binding. */
#include "filter/bindings.h"

#include "encoding/amqp091_block.h"
#include "encoding/sqs_block.h"
#include "filter/fields.h"
#include "filter/form.h"
#include "filter/properties.h"
#include "filter/scalar.h"

#include <stdlib.h>

#define BINDING_FIXED_BYTES 5
/* Reading this many bytes of words or table entries is one step (filter/view.h). */
#define SCAN_STEP_BYTES     4
#define ENTRY_STEPS         16 /* Decoding one table entry, however short it is. */

/* The bits of an index into HEADER_MODES, which lists the values of "x-match". */
enum { HEADERS_ANY = 1, HEADERS_WITH_X = 2, HEADERS_INVALID = 4 };

static const char *const HEADER_MODES[] = {"all", "any", "all-with-x", "any-with-x"};

static uint8_t
header_mode(struct slice arguments)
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
           (match != MATCH_HEADERS || header_mode(binding.arguments) != HEADERS_INVALID);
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

/* Reads the word at offset *at, and advances *at. Returns false if there is none. */
static inline bool
next_word(struct slice key, size_t *at, struct slice *ret_word)
{
    size_t end = *at;
    if (key.size == 0 || end > key.size)
        return false;
    while (end < key.size && key.data[end] != '.')
        end++;
    *ret_word = slice_of(key.data + *at, end - *at);
    *at = end + 1;
    return true;
}

static bool
is_symbol(struct slice word, char symbol)
{
    return word.size == 1 && word.data[0] == symbol;
}

static bool
is_wildcard(struct slice word)
{
    return is_symbol(word, '*') || is_symbol(word, '#');
}

/* Returns true if a binding matches only the routing key that equals its own key. */
static bool
is_exact(enum binding_match match, struct slice key)
{
    struct slice word;
    if (match != MATCH_PATTERN)
        return match == MATCH_KEY;
    for (size_t at = 0; next_word(key, &at, &word);)
        if (is_wildcard(word))
            return false;
    return true;
}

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

static uint64_t
bit_of(struct slice text)
{
    return UINT64_C(1) << ((uint32_t)(fields_hash(text) * 2654435761u) >> 26);
}

/* A pattern is represented by its last word that is not a wildcard. */
uint64_t
bindings_mask(struct slice text)
{
    struct slice rest = bindings_list(text), word;
    struct binding binding;
    uint64_t mask = 0;
    while (mask != UINT64_MAX && bindings_next(&rest, &binding)) {
        uint64_t bits = UINT64_MAX;
        for (size_t at = 0; text.data[0] == MATCH_PATTERN && next_word(binding.key, &at, &word);)
            bits = is_wildcard(word) ? bits : bit_of(word);
        mask |= is_exact(text.data[0], binding.key) ? bit_of(binding.key) : bits;
    }
    return mask;
}

uint64_t
bindings_message_mask(struct filter_view *view, bool has_patterns)
{
    struct routing_keys keys = bindings_keys(view);
    struct slice word;
    uint64_t mask = 0;
    do {
        mask |= bit_of(keys.key);
        (void)view_spend(view, keys.key.size / SCAN_STEP_BYTES);
        for (size_t at = 0; has_patterns && next_word(keys.key, &at, &word);)
            mask |= bit_of(word);
    } while (bindings_next_key(view, &keys));
    return mask;
}

/* --- Headers --- */

/* Finds a header, or an attribute of a message from another protocol. */
static bool
find_header(struct filter_view *view, struct slice name, struct amqp091_field *ret)
{
    if (view->source.attributes_kind == ATTRIBUTES_AMQP091) {
        struct slice headers = amqp091_block_headers(view->source.attributes);
        (void)view_spend(view, headers.size / SCAN_STEP_BYTES);
        while (view_spend(view, ENTRY_STEPS) && amqp091_table_next(&headers, ret))
            if (slice_equal(ret->name, name))
                return true;
        return false;
    }
    struct operand value = properties_find(view, name);
    *ret = (struct amqp091_field){.type = AMQP091_VOID};
    if (value.type == OPERAND_STRING)
        *ret = (struct amqp091_field){.type = AMQP091_STRING, .data = value.text};
    else if (value.type == OPERAND_APPROXIMATE)
        *ret = (struct amqp091_field){.type = AMQP091_FLOAT, .real = value.approximate};
    else if (value.type == OPERAND_EXACT)
        *ret = (struct amqp091_field){.type = AMQP091_INTEGER, .number = value.exact};
    else if (value.type == OPERAND_BOOLEAN)
        *ret = (struct amqp091_field){.type = AMQP091_BOOLEAN, .number = value.exact};
    return value.type != OPERAND_NULL;
}

/* An argument without a value requires only that the header is present. */
static bool
matches_headers(struct filter_view *view, struct slice arguments, uint8_t mode)
{
    bool is_any = (mode & HEADERS_ANY) != 0;
    struct amqp091_field wanted, found;
    while (amqp091_table_next(&arguments, &wanted) &&
           view_spend(view, ENTRY_STEPS + wanted.data.size / STEP_BYTES)) {
        if (mode & HEADERS_WITH_X ? slice_equal(wanted.name, slice_from_text("x-match"))
                                  : slice_begins_with(wanted.name, "x-"))
            continue;
        bool is_match = find_header(view, wanted.name, &found) &&
                        (wanted.type == AMQP091_VOID || amqp091_values_equal(&wanted, &found));
        if (is_match == is_any)
            return is_any;
    }
    return !is_any;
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

/* --- The predicate --- */

size_t
bindings_predicate_bytes(struct slice text)
{
    struct binding binding;
    size_t nodes = 2;
    for (struct slice rest = bindings_list(text); bindings_next(&rest, &binding);)
        nodes++;
    return sizeof(struct predicate) + nodes * sizeof(struct form_node) + 2 * text.size;
}

bool
bindings_compile(struct builder *b, struct slice text)
{
    if (text.size < 2 || text.size > BINDINGS_TEXT_BYTES || text.data[0] < MATCH_ALL ||
        text.data[0] > MATCH_HEADERS)
        return builder_fail(b, "the list of bindings has an invalid size or type");
    enum binding_match match = text.data[0];
    struct binding binding, previous = {.key = {0}};
    size_t any = builder_add(b, OP_OR);
    size_t keys = builder_add(b, match == MATCH_ALL ? OP_AND : OP_KEYS);
    for (struct slice rest = bindings_list(text); rest.size > 0; previous = binding) {
        if (!bindings_next(&rest, &binding) || !is_valid(match, binding) ||
            compare_bindings(previous, binding) > 0)
            return builder_fail(b, "a binding is malformed or out of order");
        if (is_exact(match, binding.key))
            builder_add_text(b, OP_TEXT, binding.key);
    }
    builder_close(b, keys);
    for (struct slice rest = bindings_list(text); bindings_next(&rest, &binding);) {
        if (match == MATCH_HEADERS)
            builder_node(b, builder_add_text(b, OP_HEADERS, binding.arguments))->variant =
                header_mode(binding.arguments);
        else if (match == MATCH_PATTERN && !is_exact(match, binding.key))
            builder_add_text(b, OP_PATTERN, binding.key);
    }
    builder_close(b, any);
    return true;
}

static struct slice
text_of(const uint8_t *texts, const struct form_node *n)
{
    return slice_of(texts + n->text.offset, n->text.size);
}

static bool
matches_key(struct filter_view *view,
            const uint8_t *texts,
            const struct form_node *n,
            struct slice key)
{
    if (n->op == OP_PATTERN)
        return matches_pattern(view, text_of(texts, n), key);
    for (uint32_t low = 1, high = n->count; low < high && view_spend(view, 2);) {
        uint32_t middle = low + (high - low) / 2;
        int order = slice_compare(text_of(texts, n + middle), key);
        if (order == 0)
            return true;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return false;
}

bool
bindings_test(struct filter_view *view, const uint8_t *texts, const struct form_node *n)
{
    if (n->op == OP_HEADERS)
        return matches_headers(view, text_of(texts, n), n->variant);
    if (n->op == OP_KEYS && n->count == 1)
        return false; /* The node has no keys. */
    struct routing_keys keys = bindings_keys(view);
    do {
        if (matches_key(view, texts, n, keys.key))
            return true;
    } while (bindings_next_key(view, &keys));
    return false;
}
