/* Answer: reading JSON that a node or a queue answered, or that is in a file: members of
 * objects and elements of arrays. */
#ifndef HF_CTL_CLI_ANSWER_H
#define HF_CTL_CLI_ANSWER_H

#include "base/json.h"

/* UTF-8 and a JSON object: o is filled (json_object_init was called). */
bool reply_parse(struct slice text, struct json_object *o);
/* The next element of an array, raw; *rest begins as the array's text and is moved on.
 * False: there is none. text is well formed JSON. */
bool reply_next(struct slice *rest, struct slice *ret_element);
/* A member of an object that was parsed; 0, false or empty when it is not there or of
 * another kind. */
uint64_t reply_u64(const struct json_object *o, const char *key);
/* What a queue's reply says: of rpc/error.h, 0 for success. */
uint16_t reply_code(const struct json_object *reply);
bool reply_bool(const struct json_object *o, const char *key);
struct slice reply_text(const struct json_object *o, const char *key); /* escaped */
/* The same, unescaped; out is untouched when it is not there. False: it is no text, or
 * too long. */
bool
reply_copy_text(const struct json_object *o, const char *key, char *out, size_t size);
struct slice reply_array(const struct json_object *o, const char *key);

#endif
