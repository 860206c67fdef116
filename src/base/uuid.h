/* The 16-byte ids of messages and sessions (UUID version 7, RFC 9562).
 *
 * The caller supplies the time, counter and random bits, so the module is
 * deterministic. Ids are big-endian, so memcmp() orders them by time. */
#ifndef HF_BASE_UUID_H
#define HF_BASE_UUID_H

#include "base/bytes.h"

#define UUID_SIZE      16
#define UUID_TEXT_SIZE 36

struct uuid {
    uint8_t b[UUID_SIZE];
};

/* Builds an id from 48 bits of unix_ms, 12 bits of rand_a and 62 bits of rand_b. For
 * messages, rand_a is a counter within the millisecond. */
struct uuid uuid7_make(uint64_t unix_ms, uint16_t rand_a, uint64_t rand_b);
/* Returns the id's time (unix_ms) and its counter within the millisecond (rand_a) as
 * one number, which increases with the id. */
uint64_t uuid7_sequence(const struct uuid *id);

/* Returns the time of an id in milliseconds since 1970. */
uint64_t uuid7_ms(const struct uuid *id);
/* Writes the id as 36 lower-case characters without a NUL. */
void uuid_format(const struct uuid *id, char out[UUID_TEXT_SIZE]);
/* Parses a UUID of any version from exactly 36 characters in either case. Returns
 * ST_INVALID if the text is malformed. */
enum status uuid_parse(struct slice text, struct uuid *ret_id) MUST_USE;

/* Compares two ids like memcmp(). */
int uuid_compare(const struct uuid *a, const struct uuid *b);

/* Returns true if all bytes of the id are zero. */
bool uuid_is_zero(const struct uuid *id);

#endif
