/* The salted hash that an access key imported from RabbitMQ stores in place of its secret.
 *
 * The stored form is KEY_HASH_MARKER, a salt of 4 bytes, and the SHA-256 or SHA-512 of the salt and
 * the password. A secret is printable, so it never begins with the marker. Any thread. */
#ifndef HF_BASE_KEY_HASH_H
#define HF_BASE_KEY_HASH_H

#include "base/bytes.h"

#define KEY_HASH_MARKER       1
#define KEY_HASH_SALT_BYTES   4
#define KEY_HASH_SHA256_BYTES (1 + KEY_HASH_SALT_BYTES + 32)
#define KEY_HASH_SHA512_BYTES (1 + KEY_HASH_SALT_BYTES + 64)

/* Returns true if the stored secret of a key is a hash. */
bool key_hash_is_valid(struct slice stored);

/* Appends the stored form of RabbitMQ's password_hash to the empty buffer. Returns false if the text
 * is not the base64 of a salt and such a digest. */
bool key_hash_parse(struct slice text, struct bytes *out) MUST_USE;

/* Returns true if `stored` is a hash of the password, in a time that does not reveal where they
 * differ. An empty password never matches. */
bool key_hash_matches(struct slice stored, struct slice password);

#endif
