/* Builds filters and messages for the tests of src/filter. In every JSON text that these
 * functions take, an apostrophe stands for a double quote. */
#ifndef HF_TESTS_UNIT_FILTER_RIG_H
#define HF_TESTS_UNIT_FILTER_RIG_H

#include "filter/predicate.h"

#define COUNT_OF(array) ((int)(sizeof(array) / sizeof *(array)))

/* Appends text to out, with each apostrophe replaced by a double quote. */
void put_json(struct bytes *out, const char *text);
/* Appends a piece of JSON count times. A "#" in the piece becomes the repetition's
 * number. */
void put_repeated(struct bytes *out, const char *piece, unsigned count);
/* Returns the contents of b. */
struct slice contents(const struct bytes *b);
/* Compiles a filter, and fails the test if it is invalid. */
struct predicate *compiled(enum filter_language language, const char *text);
/* Returns a text message with this body. The message borrows from storage. */
struct message_source text_message(struct slice body, struct bytes *storage);
/* Returns true if the message matches the filter. Fails the test if the filter is
 * invalid or the work limit is reached. */
bool matches(enum filter_language language, const char *text, struct message_source message);

#endif
