/* Defines the filter language FILTER_BINDINGS, which lists the bindings from one topic to one
 * destination. A message satisfies the filter if it matches any binding. This language is not
 * compiled to a predicate. A publish uses the index of its topic (filter/binding_index.h).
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

/* Consecutive bindings of one text, from which they are borrowed. */
struct binding_run {
    uint8_t match;     /* An enum binding_match, if the text is valid. */
    struct slice list; /* For bindings_next(). */
};

struct binding_change {
    struct binding_run removed;
    struct binding_run added;
};

/* Returns true if the text has at least one binding, and is as this file describes. */
bool bindings_are_valid(struct slice text);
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

/* Returns all bindings of a text, which may be invalid. */
struct binding_run bindings_all(struct slice text);
/* Returns the part of `old` that `now` replaces, and its replacement. The parts are minimal if one
 * binding was added or removed. The texts may be invalid. */
struct binding_change bindings_compare(struct slice old, struct slice now);

/* Works like predicate_matches() for a text. It tries each binding, so it suits only questions
 * about one destination. */
bool bindings_match(struct slice text, struct filter_view *view);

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

/* Returns true for a message of AMQP 0-9-1 that has a correlation id, but asks for no reply itself. */
bool bindings_is_reply(const struct filter_view *view);

/* Returns the header "x-delay" of the view's message. Returns 0 unless it is a number from 1 to
 * UINT32_MAX, or the text of one. */
uint32_t bindings_delay_ms(struct filter_view *view);

#endif
