/* Defines the filter language FILTER_BINDINGS, which lists the bindings from one topic to one
 * destination. A message satisfies the filter if it matches any binding.
 *
 * The text is binary. Its first byte is an enum binding_match. The bindings follow in ascending
 * order of key and arguments, so that a set of bindings has only one text:
 *
 *   u8   size of the key, followed by the key
 *   u32  size of the arguments, followed by the sorted entries of a field table
 *
 * The routing keys of a message are those of its AMQP 0-9-1 block, of which one must match. Any other
 * message has one key, which is the subject label, or else the subject field of SNS or AMQP 1.0. Any thread. */
#ifndef HF_FILTER_BINDINGS_H
#define HF_FILTER_BINDINGS_H

#include "filter/view.h"

#define BINDINGS_TEXT_BYTES (512u << 10) /* The maximum size of the text. */

/* How a binding is compared with a message. These numbers are stored. */
enum binding_match {
    MATCH_ALL = 1,
    MATCH_KEY, /* The key equals the routing key. */
    /* The key consists of words between periods. The word "*" matches one word of the routing key,
     * and "#" matches any number. An empty key has no words. */
    MATCH_PATTERN,
    MATCH_HEADERS, /* All or any of the arguments equal the headers, as "x-match" specifies. */
};

struct binding {
    struct slice key;
    struct slice arguments; /* A table (encoding/amqp091_table.h), in any order. */
};

/* Appends `text` with one more binding to out. `text` must be empty, or valid for `match`. Returns
 * ST_EXISTS if it has the binding, ST_INVALID for an invalid key, table or "x-match", and ST_FULL if
 * the result would exceed BINDINGS_TEXT_BYTES. On failure, out is unchanged. */
enum status bindings_add(struct slice text,
                         enum binding_match match,
                         struct binding binding,
                         struct bytes *out) MUST_USE;
/* Appends `text` without the binding to out, or nothing if that was the last one. Returns
 * ST_NOTFOUND if the text lacks the binding. */
enum status bindings_remove(struct slice text, struct binding binding, struct bytes *out) MUST_USE;

/* Returns the part of a text that bindings_next() reads. */
struct slice bindings_list(struct slice text);
/* Reads the next binding, which borrows from the text, and advances rest. Returns false at the end
 * or if the binding is truncated. */
bool bindings_next(struct slice *rest, struct binding *ret);

/* Returns an upper bound on the size of the compiled text, in a fraction of the time to compile it. */
size_t bindings_predicate_bytes(struct slice text);

/* Returns a summary of the keys in a text, which may be invalid. A message can match only if the
 * result has a bit in common with its bindings_message_mask(). */
uint64_t bindings_mask(struct slice text);
/* Returns a summary of the message's routing keys. has_patterns must be true for MATCH_PATTERN. */
uint64_t bindings_message_mask(struct filter_view *view, bool has_patterns);

/* Returns the first routing key, which is borrowed from the view's message. */
struct slice bindings_routing_key(struct filter_view *view);

/* A cursor over the routing keys of a message. It borrows from the message. */
struct routing_keys {
    struct slice key;     /* The current key. */
    struct slice rest[2]; /* Private. */
};

/* Returns a cursor at the first routing key of the view's message. */
struct routing_keys bindings_keys(struct filter_view *view);
/* Advances the cursor. Returns false at the end, or if the view has reached its work limit. */
bool bindings_next_key(struct filter_view *view, struct routing_keys *keys);

/* Returns the header "x-delay" of the view's message. Returns 0 unless it is a number from 1 to
 * UINT32_MAX, or the text of one. */
uint32_t bindings_delay_ms(struct filter_view *view);

#endif
