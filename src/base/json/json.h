/* A strict JSON parser for flat objects, and a compact JSON writer.
 *
 * The parser returns the members of the top-level object as a table of raw text.
 * Numbers can therefore be copied exactly, and message bodies stay in their wire form.
 * Nested values are validated with yajl and also returned as raw text. The parser
 * builds no tree, does not recurse and is deterministic. */
#ifndef HF_BASE_JSON_H
#define HF_BASE_JSON_H

#include "base/bytes.h"

enum json_type {
    JSON_NULL,
    JSON_FALSE,
    JSON_TRUE,
    JSON_NUMBER,
    JSON_STRING,
    JSON_OBJECT,
    JSON_ARRAY,
};

#define JSON_MEMBERS_MAX 64 /* The maximum members of the top-level object. */
/* The maximum nesting depth. The top-level object is level 1. */
#define JSON_DEPTH_MAX   32

struct json_member {
    /* The unescaped key, borrowed from the text or from json_object.keys. A lone
     * surrogate becomes three bytes that are not valid UTF-8. */
    struct slice key;
    /* The value as it appears in the JSON text. A string has no quotes but is still
     * escaped. */
    struct slice value;
    enum json_type type;
};

/* The members of a parsed object. The struct has about 3 KiB, so reuse one per
 * thread. */
struct json_object {
    struct json_member members[JSON_MEMBERS_MAX];
    size_t count;
    struct bytes keys; /* Storage for keys that had to be unescaped. */
};

/* The result of json_parse(). The entire text is always validated. If several outcomes
 * apply, the precedence is JSON_NOT_JSON, JSON_IS_OTHER, JSON_TOO_DEEP, JSON_DUPLICATE,
 * JSON_IS_OBJECT. */
enum json_outcome {
    /* Success. After any other outcome, the struct json_object has no members. */
    JSON_IS_OBJECT,
    JSON_IS_OTHER,  /* Valid JSON of any depth that is not an object. */
    JSON_NOT_JSON,  /* Not valid according to RFC 8259. */
    JSON_DUPLICATE, /* The top-level object has a duplicate key. */
    JSON_TOO_DEEP,  /* The object exceeds JSON_DEPTH_MAX or JSON_MEMBERS_MAX. */
};

/* Initializes o as an object without members. */
void json_object_init(struct json_object *o);

/* Frees the memory in which o stores unescaped keys. */
void json_object_fini(struct json_object *o);
/* Parses `text` and stores its members in o. The members point into the text, which
 * must be valid UTF-8 and stay valid while o is used. Only white space may surround the
 * JSON value. A lone surrogate escape is accepted here and rejected later by
 * json_unescape(). Keys are compared after unescaping. */
enum json_outcome json_parse(struct json_object *o, struct slice text);
/* Returns the member with this key, or NULL. */
const struct json_member *json_find(const struct json_object *o, const char *key);

/* Converts a JSON number with an integer value in any notation (1, 1.0, 1e0, 10e-1, -0)
 * exactly. Returns ST_INVALID for a fraction or malformed text, and ST_RANGE if the
 * value does not fit in an int64_t. */
enum status json_integer(struct slice number_text, int64_t *ret_value) MUST_USE;
/* Converts a number like json_integer(), but returns ST_INVALID unless the text matches
 * -?(0|[1-9][0-9]*). */
enum status json_plain_integer(struct slice number_text, int64_t *ret_value) MUST_USE;

/* A writer that adds commas and quotes and escapes strings. In all writer functions,
 * key is the member name, or NULL for an array element or the top-level value. */
struct json_writer {
    struct bytes *out; /* The buffer that receives the JSON text. The caller owns it. */
    bool need_comma;
};

/* Initializes a writer that appends to out. */
void json_write_begin(struct json_writer *w, struct bytes *out);
void json_object_begin(struct json_writer *w, const char *key); /* Opens an object. */

/* Closes the current object. */
void json_object_end(struct json_writer *w);

/* Opens an array. */
void json_array_begin(struct json_writer *w, const char *key);

/* Closes the current array. */
void json_array_end(struct json_writer *w);

/* Writes a string from a slice, which must be valid UTF-8. */
void json_put_text(struct json_writer *w, const char *key, struct slice utf8);

/* Writes a NUL-terminated UTF-8 string. */
void json_put_string(struct json_writer *w, const char *key, const char *text);

/* Writes an unsigned integer. */
void json_put_u64(struct json_writer *w, const char *key, uint64_t v);

/* Writes a signed integer. */
void json_put_i64(struct json_writer *w, const char *key, int64_t v);

/* Writes true or false. */
void json_put_bool(struct json_writer *w, const char *key, bool v);
/* Writes the text `raw` unchanged. It must be a valid JSON value. */
void json_put_raw(struct json_writer *w, const char *key, struct slice raw);

#endif
