/* A pull parser for nested JSON, such as requests that contain lists of objects. Use
 * json_parse() for a flat object.
 *
 * The parser makes one pass, builds no tree and copies nothing. It validates the text
 * as it advances, so the returned values can be trusted only after json_walk_is_done()
 * has returned true.
 *
 *   while (json_walk_next(&w, &item))          // members of the current object
 *       if (item.type == JSON_ARRAY)
 *           while (json_walk_next(&w, &entry)) // elements of the array
 *               ...
 *       else if (item.type == JSON_OBJECT)
 *           json_walk_skip(&w); */
#ifndef HF_BASE_JSON_WALK_H
#define HF_BASE_JSON_WALK_H

#include "base/json/json.h"

struct json_item {
    struct slice key; /* The raw key without quotes. Empty in an array. */
    /* The value as it appears in the JSON text. A string has no quotes but is still
     * escaped. Empty for an object or array. */
    struct slice raw;
    enum json_type type;
    bool has_escape; /* True if the value is a string that needs json_unescape(). */
    bool has_escaped_key;
};

struct json_walk {
    const uint8_t *at;
    const uint8_t *end;
    /* One bit per open nesting level: 1 for an object, 0 for an array. */
    uint32_t objects;
    uint8_t depth; /* The number of open levels, at most JSON_DEPTH_MAX. */
    bool is_first; /* True until the first value of the current level is returned. */
    bool is_bad;   /* True if the text is malformed or too deep. */
};

/* Starts a walk. text must be valid UTF-8 and must outlive the walk. */
void json_walk_begin(struct json_walk *w, struct slice text);
/* Stores the next value of the innermost open object or array in ret_item. If that
 * value is itself an object or array, the following calls return its contents. Returns
 * false if the text is malformed, or at the end of the object or array, after which the
 * walk continues in the enclosing one. */
bool json_walk_next(struct json_walk *w, struct json_item *ret_item);
/* Skips the rest of the innermost open object or array. */
void json_walk_skip(struct json_walk *w);
/* Returns true if the entire text has been walked and is exactly one valid value. */
bool json_walk_is_done(struct json_walk *w);

#endif
