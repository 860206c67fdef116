/* Helpers that read object members and array elements from JSON replies and files. */
#ifndef HF_CTL_CLI_ANSWER_H
#define HF_CTL_CLI_ANSWER_H

#include "base/json/json.h"

/* Parses text into o, which must have been initialized with json_object_init(). Returns
 * false if text is not a JSON object in valid UTF-8. */
bool reply_parse(struct slice text, struct json_object *o);
/* Returns the raw text of an array's next element in ret_element, and advances *rest.
 * Initially, *rest must be a well-formed JSON array. Returns false if there are no more
 * elements. */
bool reply_next(struct slice *rest, struct slice *ret_element);
/* Returns an integer member, or 0 if it is missing, negative or of another type. */
uint64_t reply_u64(const struct json_object *o, const char *key);
/* Returns the error code (rpc/error.h) in a queue's reply, or 0 on success. */
uint16_t reply_code(const struct json_object *reply);

/* Returns true if the member exists and is true. */
bool reply_bool(const struct json_object *o, const char *key);

/* Returns a string member with its escapes intact, or an empty slice if there is
 * none. */
struct slice reply_text(const struct json_object *o, const char *key);
/* Unescapes a string member into out. If the member is missing, leaves out unchanged
 * and returns true. Returns false if it is not a string, contains NUL or does not
 * fit. */
bool reply_copy_text(const struct json_object *o, const char *key, char *out, size_t size);

/* Returns the raw text of an array member, or an empty slice if there is none. */
struct slice reply_array(const struct json_object *o, const char *key);

#endif
