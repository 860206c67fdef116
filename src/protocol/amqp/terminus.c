/* Reads and writes termini and capabilities. */
#include "protocol/amqp/terminus.h"

#include "protocol/amqp/encode.h"

#define CODE_ARRAY_8   0xe0
#define CODE_ARRAY_32  0xf0
#define CODE_SYMBOL_8  0xa3
#define CODE_SYMBOL_32 0xb3

#define SYMBOL(name, symbol) symbol,
static const char *const capability_symbols[] = {AMQP_CAPABILITIES(SYMBOL)};

static uint32_t
capability_of(struct slice symbol)
{
    for (unsigned i = 0; i < AMQP_CAPABILITY_COUNT; i++)
        if (slice_equal_text(symbol, capability_symbols[i]))
            return 1u << i;
    return 0;
}

/* An array has one constructor, followed by the size and text of each symbol. */
uint32_t
amqp_capabilities_read(const struct amqp_value *value)
{
    if (value->type == AMQP_SYMBOL)
        return capability_of(value->data);
    const struct slice array = value->data;
    if (value->type != AMQP_OTHER || array.size == 0 ||
        (value->encoded.data[0] != CODE_ARRAY_8 && value->encoded.data[0] != CODE_ARRAY_32) ||
        (array.data[0] != CODE_SYMBOL_8 && array.data[0] != CODE_SYMBOL_32))
        return 0;
    size_t width = array.data[0] == CODE_SYMBOL_8 ? 1 : 4;
    uint32_t capabilities = 0;
    for (size_t at = 1; array.size - at >= width;) {
        size_t size = width == 1 ? array.data[at] : __builtin_bswap32(get_u32(array.data + at));
        at += width;
        if (size > array.size - at)
            break;
        capabilities |= capability_of(slice_of(array.data + at, size));
        at += size;
    }
    return capabilities;
}

void
amqp_put_capabilities(struct bytes *out, uint32_t capabilities)
{
    const char *symbols[AMQP_CAPABILITY_COUNT];
    uint32_t count = 0;
    for (unsigned i = 0; i < AMQP_CAPABILITY_COUNT; i++)
        if (capabilities >> i & 1)
            symbols[count++] = capability_symbols[i];
    if (count == 0)
        amqp_put_nulls(out, 1);
    else
        amqp_put_symbols(out, symbols, count);
}

struct amqp_terminus
amqp_terminus_read(const struct amqp_value *value, bool is_source)
{
    struct amqp_terminus t = {.descriptor = value->descriptor};
    if (value->type == AMQP_NULL || value->descriptor == AMQP_COORDINATOR)
        return t;
    struct amqp_fields f = amqp_fields_of(value);
    t.descriptor = is_source ? AMQP_SOURCE : AMQP_TARGET;
    t.address = amqp_next(&f).data;
    t.durable = amqp_next_uint(&f, 0);
    t.expiry_policy = amqp_next(&f);
    t.timeout_secs = amqp_next_uint(&f, 0);
    t.is_dynamic = amqp_next_bool(&f);
    t.dynamic_properties = amqp_next(&f);
    if (is_source) {
        t.distribution_mode = amqp_next(&f);
        struct amqp_value filter_set = amqp_next_of(&f, AMQP_MAP);
        t.filters = amqp_filters_read(&filter_set);
        t.default_outcome = amqp_next(&f);
        t.outcomes = amqp_next(&f);
    }
    struct amqp_value capabilities = amqp_next(&f);
    t.capabilities = amqp_capabilities_read(&capabilities);
    t.is_malformed = f.is_bad;
    return t;
}

void
amqp_put_terminus(struct bytes *out, const struct amqp_terminus *t)
{
    bool is_source = t->descriptor == AMQP_SOURCE;
    size_t list = amqp_begin_list(out, t->descriptor);
    if (t->descriptor == AMQP_COORDINATOR) {
        amqp_put_capabilities(out, t->capabilities);
        amqp_end(out, list, 1);
        return;
    }
    if (t->address.size > 0)
        amqp_put_string(out, t->address);
    else
        amqp_put_nulls(out, 1);
    amqp_put_uint(out, t->durable);
    amqp_put_value(out, &t->expiry_policy);
    amqp_put_uint(out, t->timeout_secs);
    amqp_put_bool(out, t->is_dynamic);
    amqp_put_value(out, &t->dynamic_properties);
    if (is_source) {
        amqp_put_value(out, &t->distribution_mode);
        amqp_put_filters(out, &t->filters);
        amqp_put_value(out, &t->default_outcome);
        amqp_put_value(out, &t->outcomes);
    }
    amqp_put_capabilities(out, t->capabilities);
    amqp_end(out, list, is_source ? 11 : 7);
}
