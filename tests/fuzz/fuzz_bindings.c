/* Compares the index of bindings with the plain matcher, while bindings are added and removed.
 *
 * The input is a sequence of commands, one on each line. The first byte of a line selects the
 * operation by its remainder of 4, and one of the destinations by the quotient. Each further byte
 * selects a word of a key, and also a header. The few choices make matches and shared paths likely.
 * The first byte of the input selects the type of the exchange. */
#include "encoding/amqp091_block.h"
#include "filter/binding_index.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

#define DESTINATIONS 6
#define WORDS_MAX    40
#define COMMANDS_MAX 200

#define FIELD(text)                                                                                \
    {                                                                                              \
        (const uint8_t *)(text), sizeof(text) - 1                                                  \
    }

enum operation { BIND, PUBLISH, UNBIND, REPLACE };

static const char *const WORDS[] = {"#", "a", "b", "*", "", "#", "ab", "#a"};

/* These include equal values with different encodings, and a NaN. */
static const struct slice FIELDS[] = {
    FIELD("\1nb\2"),
    FIELD("\1nI\0\0\0\2"),
    FIELD("\1nt\1"),
    FIELD("\1nV"),
    FIELD("\1tS\0\0\0\1p"),
    FIELD("\1tx\0\0\0\1p"),
    FIELD("\1tS\0\0\0\0"),
    FIELD("\1tV"),
    FIELD("\1ff\0\0\0\0"),
    FIELD("\1fd\x80\0\0\0\0\0\0\0"),
    FIELD("\1ff\x7f\xc0\0\0"),
    FIELD("\3x-ab\1"),
    FIELD("\7x-matchS\0\0\0\3any"),
    FIELD("\7x-matchS\0\0\0\12all-with-x"),
    FIELD("\7x-matchS\0\0\0\12any-with-x"),
};

struct exchange {
    enum binding_match match;
    struct binding_index *index;
    struct slice names[DESTINATIONS];
    struct bytes texts[DESTINATIONS];
    bool is_found[DESTINATIONS];
};

static struct slice
contents(const struct bytes *b)
{
    return b->size == 0 ? slice_from_text("") : slice_of(b->data, b->size);
}

/* Takes ownership of `text`. */
static void
set_text(struct exchange *x, size_t i, struct bytes text)
{
    const struct slice old = contents(&x->texts[i]);
    const struct binding_change change = bindings_compare(old, contents(&text));
    binding_index_add(&x->index, &x->names[i], change.added);
    binding_index_remove(&x->index, &x->names[i], change.removed);
    require(binding_index_bytes(bindings_all(old)) + binding_index_bytes(change.added) ==
            binding_index_bytes(bindings_all(contents(&text))) +
                binding_index_bytes(change.removed));
    bytes_fini(&x->texts[i]);
    x->texts[i] = text;
}

static bool
found_cb(void *ctx, const struct slice *owner)
{
    struct exchange *x = ctx;
    x->is_found[owner - x->names] = true;
    return true;
}

static void
compare(struct exchange *x, struct message_source source)
{
    struct filter_view view;
    memset(x->is_found, 0, sizeof x->is_found);
    filter_view_init(&view, source);
    binding_index_search(x->index, &view, found_cb, x);
    for (size_t i = 0; i < DESTINATIONS; i++) {
        bool is_match = bindings_match(contents(&x->texts[i]), &view);
        require(is_match == x->is_found[i] || view.is_exhausted);
    }
    filter_view_fini(&view);
}

/* Tries the message alone, with a second routing key, and as one of another protocol. */
static void
publish(struct exchange *x, struct binding message)
{
    struct amqp091_properties properties = {.values[AMQP091_PROPERTY_HEADERS] = message.arguments};
    struct bytes block = {0}, cc = {0};
    for (int i = 0; i < 2; i++) {
        bytes_clear(&block);
        amqp091_block_put(&block,
                          &(struct amqp091_block){.routing_key = message.key, .cc = contents(&cc)});
        amqp091_properties_put(&block, &properties, slice_from_text(""));
        compare(x, (struct message_source){.attributes = contents(&block),
                                           .attributes_kind = ATTRIBUTES_AMQP091});
        amqp091_put_short(&cc, slice_from_text("a.b"));
    }
    compare(x, (struct message_source){.subject = message.key,
                                       .attributes = slice_from_text("{\"t\":\"p\",\"t\":\"\"}"),
                                       .attributes_kind = ATTRIBUTES_JSON});
    bytes_fini(&block);
    bytes_fini(&cc);
}

/* Selects one of the destination's bindings, so that most unbinds have an effect. */
static struct binding
existing(struct slice text, size_t skipped)
{
    struct binding binding = {slice_from_text(""), slice_from_text("")}, next;
    struct slice rest = bindings_list(text);
    for (size_t i = 0; i <= skipped && bindings_next(&rest, &next); i++)
        binding = next;
    return binding;
}

static void
execute(struct exchange *x, struct slice line)
{
    const enum operation operation = line.data[0] % 4;
    const size_t i = line.data[0] / 4 % DESTINATIONS;
    const struct slice old = contents(&x->texts[i]);
    struct bytes key = {0}, table = {0}, text = {0};
    for (size_t k = 1; k < line.size && k <= WORDS_MAX; k++) {
        bytes_put_text(&key, k > 1 ? "." : "");
        bytes_put_text(&key, WORDS[line.data[k] % (sizeof WORDS / sizeof *WORDS)]);
        bytes_put_slice(&table, FIELDS[line.data[k] % (sizeof FIELDS / sizeof *FIELDS)]);
    }
    const struct binding binding = {contents(&key), contents(&table)};
    if (operation == PUBLISH)
        publish(x, binding);
    else if ((operation == UNBIND ? bindings_remove(old, existing(old, line.size - 1), &text)
                                  : bindings_add(operation == BIND ? old : slice_from_text(""),
                                                 x->match, binding, &text)) == ST_OK)
        set_text(x, i, text);
    bytes_fini(&key);
    bytes_fini(&table);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    struct exchange x = {.match = MATCH_ALL + data[0] % MATCH_HEADERS};
    for (size_t i = 0; i < DESTINATIONS; i++)
        x.names[i] = slice_of(&"uvwxyz"[i], 1);
    for (size_t at = 1, count = 0; at < size && count < COMMANDS_MAX; count++) {
        const uint8_t *end = memchr(data + at + 1, '\n', size - at - 1);
        const struct slice line =
            slice_of(data + at, end == NULL ? size - at : (size_t)(end - data) - at);
        execute(&x, line);
        at += line.size + 1;
    }
    /* A follower indexes whatever its records contain. */
    struct bytes raw = {0};
    bytes_put(&raw, data, size);
    set_text(&x, 0, raw);
    for (size_t i = 0; i < DESTINATIONS; i++)
        set_text(&x, i, (struct bytes){0});
    require(x.index == NULL);
    return 0;
}
