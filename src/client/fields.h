/* Looks up the members of a JSON object by name. Unlike json_parse(), it does not use
 * yajl, so libholdfast depends only on OpenSSL. */
#ifndef HF_CLIENT_FIELDS_H
#define HF_CLIENT_FIELDS_H

#include "base/json/json.h"

/* A parsed object. All slices are borrowed from the text, and keys are not
 * unescaped. */
struct fields {
    struct slice text;
    struct json_member members[JSON_MEMBERS_MAX]; /* Further members are ignored. */
    size_t count;
};

/* Parses text into f. Returns false unless text is a JSON object in valid UTF-8. */
bool fields_parse(struct fields *f, struct slice text);
/* Returns the raw value of a member, or NULL if it is missing or has another type. */
const struct slice *fields_find(const struct fields *f, const char *key, enum json_type type);
/* Returns the value of a member, or 0 unless it is a positive integer. */
uint64_t fields_number(const struct fields *f, const char *key);
/* Copies an unescaped string member to out and terminates it with NUL. Returns false
 * without changing out if the string is missing, invalid or too long. */
bool fields_copy(const struct fields *f, const char *key, char *out, size_t size);

#endif
