/* Encode: writing AMQP values (AMQP 1.0, section 1.6). Each appends to out. Pure. */
#ifndef HF_PROTOCOL_AMQP_ENCODE_H
#define HF_PROTOCOL_AMQP_ENCODE_H

#include "protocol/content/amqp_value.h"

void amqp_put_nulls(struct bytes *out, size_t count);
void amqp_put_bool(struct bytes *out, bool value);
void amqp_put_ubyte(struct bytes *out, uint8_t value);
void amqp_put_ushort(struct bytes *out, uint16_t value);
void amqp_put_uint(struct bytes *out, uint32_t value);
void amqp_put_ulong(struct bytes *out, uint64_t value);
void amqp_put_long(struct bytes *out, int64_t value);
void amqp_put_timestamp(struct bytes *out, uint64_t unix_ms);
void amqp_put_binary(struct bytes *out, struct slice value);
void amqp_put_string(struct bytes *out, struct slice utf8);
void amqp_put_symbol(struct bytes *out, const char *ascii);
/* An array of short symbols. */
void amqp_put_symbols(struct bytes *out, const char *const *symbols, uint32_t count);
/* As it was read. */
void amqp_put_value(struct bytes *out, const struct amqp_value *value);
/* Of the value that is written next. */
void amqp_put_descriptor(struct bytes *out, uint8_t code);

/* The items follow, then amqp_end() with what these return. Keys count as items. */
size_t amqp_begin_list(struct bytes *out, uint8_t descriptor);
size_t amqp_begin_map(struct bytes *out);
void amqp_end(struct bytes *out, size_t begin, uint32_t count);

static inline void
amqp_set_u32(uint8_t *at, uint32_t value)
{
    put_u32(at, __builtin_bswap32(value));
}

#endif
