/* Fields: the members of one JSON object, by name. Like json_parse(), but on json_walk.h,
 * so that libholdfast needs no library but OpenSSL. */
#ifndef HF_CLIENT_FIELDS_H
#define HF_CLIENT_FIELDS_H

#include "base/json.h"

/* Everything is borrowed from the text. Keys are as they were written. */
struct fields {
    struct slice text;
    struct json_member members[JSON_MEMBERS_MAX]; /* any more are passed over */
    size_t count;
};

/* False: it is no JSON object in UTF-8. */
bool fields_parse(struct fields *f, struct slice text);
/* The raw value; NULL when it is not there, or of another type. */
const struct slice *
fields_find(const struct fields *f, const char *key, enum json_type type);
/* 0 when it is no whole number above 0. */
uint64_t fields_number(const struct fields *f, const char *key);
/* A string, unescaped. False, and out is untouched: there is none that fits. */
bool fields_copy(const struct fields *f, const char *key, char *out, size_t size);

#endif
