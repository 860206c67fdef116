/* Decodes values of the AMQP 1.0 type system (part 1 of the standard).
 *
 * Every encoding specifies its length, so a value is read in constant time without
 * inspecting its contents. The decoder therefore never recurses, however deeply a
 * client nests values. Slices are borrowed from the input. All functions may be called
 * on any thread. */
#ifndef HF_ENCODING_AMQP_VALUE_H
#define HF_ENCODING_AMQP_VALUE_H

#include "base/bytes.h"

/* The described types that the server uses, as X(constant, numeric descriptor, symbolic
 * descriptor). */
/* clang-format off */
#define AMQP_DESCRIPTORS(X)                                                            \
    X(OPEN, 0x10, "open:list")                                                         \
    X(BEGIN, 0x11, "begin:list")                                                       \
    X(ATTACH, 0x12, "attach:list")                                                     \
    X(FLOW, 0x13, "flow:list")                                                         \
    X(TRANSFER, 0x14, "transfer:list")                                                 \
    X(DISPOSITION, 0x15, "disposition:list")                                           \
    X(DETACH, 0x16, "detach:list")                                                     \
    X(END, 0x17, "end:list")                                                           \
    X(CLOSE, 0x18, "close:list")                                                       \
    X(ERROR, 0x1d, "error:list")                                                       \
    X(RECEIVED, 0x23, "received:list")                                                 \
    X(ACCEPTED, 0x24, "accepted:list")                                                 \
    X(REJECTED, 0x25, "rejected:list")                                                 \
    X(RELEASED, 0x26, "released:list")                                                 \
    X(MODIFIED, 0x27, "modified:list")                                                 \
    X(SOURCE, 0x28, "source:list")                                                     \
    X(TARGET, 0x29, "target:list")                                                     \
    X(DELETE_ON_CLOSE, 0x2b, "delete-on-close:list")                                   \
    X(DELETE_ON_NO_LINKS, 0x2c, "delete-on-no-links:list")                             \
    X(DELETE_ON_NO_MESSAGES, 0x2d, "delete-on-no-messages:list")                       \
    X(DELETE_ON_NO_LINKS_OR_MESSAGES, 0x2e, "delete-on-no-links-or-messages:list")     \
    X(COORDINATOR, 0x30, "coordinator:list")                                           \
    X(DECLARE, 0x31, "declare:list")                                                   \
    X(DISCHARGE, 0x32, "discharge:list")                                               \
    X(DECLARED, 0x33, "declared:list")                                                 \
    X(TRANSACTIONAL_STATE, 0x34, "transactional-state:list")                           \
    X(SASL_MECHANISMS, 0x40, "sasl-mechanisms:list")                                   \
    X(SASL_INIT, 0x41, "sasl-init:list")                                               \
    X(SASL_CHALLENGE, 0x42, "sasl-challenge:list")                                     \
    X(SASL_RESPONSE, 0x43, "sasl-response:list")                                       \
    X(SASL_OUTCOME, 0x44, "sasl-outcome:list")                                         \
    X(HEADER, 0x70, "header:list")                                                     \
    X(DELIVERY_ANNOTATIONS, 0x71, "delivery-annotations:map")                          \
    X(MESSAGE_ANNOTATIONS, 0x72, "message-annotations:map")                            \
    X(PROPERTIES, 0x73, "properties:list")                                             \
    X(APPLICATION_PROPERTIES, 0x74, "application-properties:map")                      \
    X(DATA, 0x75, "data:binary")                                                       \
    X(SEQUENCE, 0x76, "amqp-sequence:list")                                            \
    X(VALUE, 0x77, "amqp-value:*")                                                     \
    X(FOOTER, 0x78, "footer:map")

#define AMQP_DESCRIPTOR(name, code, symbol) AMQP_##name = code,
enum { AMQP_UNDESCRIBED = 0, AMQP_DESCRIPTORS(AMQP_DESCRIPTOR) AMQP_UNKNOWN = 0xff };
#undef AMQP_DESCRIPTOR
/* clang-format on */

enum amqp_type {
    AMQP_NULL,
    AMQP_BOOLEAN,
    AMQP_UNSIGNED,
    AMQP_SIGNED, /* Includes timestamps. */
    AMQP_FLOAT,  /* 4 or 8 bytes. */
    AMQP_UUID,
    AMQP_BINARY,
    AMQP_STRING, /* Not validated as UTF-8. */
    AMQP_SYMBOL,
    AMQP_LIST,
    AMQP_MAP,
    AMQP_OTHER, /* Decimals, char, arrays, and values with several descriptors. */
};

/* A decoded value. A zeroed struct is a null. */
struct amqp_value {
    enum amqp_type type;
    uint8_t descriptor;
    uint64_t number;      /* The bits of a number, or the item count of a list or map. */
    struct slice data;    /* The bytes after the constructor, size and count. */
    struct slice encoded; /* The complete encoding. */
};

/* Decodes one value from the front of rest and advances rest. Returns false if the
 * value is incomplete or malformed. */
bool amqp_read(struct slice *rest, struct amqp_value *ret_value) MUST_USE;
/* Returns true if the value is a string or symbol that equals text. */
bool amqp_is_text(const struct amqp_value *value, const char *text);

/* A cursor over the fields of a list, or the keys and values of a map. Reading past the
 * end returns nulls. A field that is malformed or has an unexpected type reads as a
 * null and sets is_bad, so the caller needs to check only once, at the end. */
struct amqp_fields {
    struct slice rest;
    uint64_t left;
    bool is_bad;
};

/* Returns a cursor over a list or map. A null gives an empty cursor. Any other type
 * gives an empty cursor with is_bad set. */
struct amqp_fields amqp_fields_of(const struct amqp_value *value);

/* Returns the next field, which may have any type. */
struct amqp_value amqp_next(struct amqp_fields *f);
/* Returns the next field if it has the given type, and otherwise a null. */
struct amqp_value amqp_next_of(struct amqp_fields *f, enum amqp_type type);

/* Returns the first value that is not null and has this string or symbol as its key, or a null. */
struct amqp_value amqp_find(const struct amqp_value *map, const char *key);

/* Skips up to count fields. */
void amqp_skip(struct amqp_fields *f, unsigned count);
/* Returns the next field as a boolean, or false if the field is null. */
bool amqp_next_bool(struct amqp_fields *f);
/* Returns the next field as an unsigned 32-bit integer, or if_null if the field is
 * null. A larger number sets is_bad. */
uint32_t amqp_next_uint(struct amqp_fields *f, uint32_t if_null);
/* Returns the next field as a mandatory unsigned 32-bit integer. Any other value,
 * including a null, sets is_bad and returns 0. */
uint32_t amqp_need_uint(struct amqp_fields *f);

#endif
