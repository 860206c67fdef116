/* A hash table of the decoded attributes or JSON body of one message, and the accounting
 * of the work limit. It is private to src/filter.
 *
 * The table maps the name of a field to the field's scalar values. In a body, the name
 * is the path of keys joined by periods. Arrays do not appear in a path, so a field has
 * the values of all array elements on its path. An entry stores only its last key and a
 * link to its parent, which keeps the table proportional to the size of the message.
 *
 * The bodies {"a":{"b":1}} and {"a.b":1} both have the field "a.b". A body that uses
 * both notations has several entries with that name, and a lookup must visit them
 * all. */
#ifndef HF_FILTER_FIELDS_H
#define HF_FILTER_FIELDS_H

#include "filter/view.h"

/* The index that ends a list of entries or values. */
#define FIELDS_NONE         UINT32_MAX
/* Comparing or searching this many bytes counts as one step towards the work limit
 * (filter/view.h). */
#define STEP_BYTES          32
#define AMQP_PROPERTIES_MAX 1024 /* Further application properties are ignored. */
#define UNESCAPE_BYTES      64   /* The extra space that unescaping may reserve. */

enum value_type { VALUE_NULL, VALUE_FALSE, VALUE_TRUE, VALUE_NUMBER, VALUE_TEXT };

struct value {
    enum value_type type;
    uint32_t next; /* The index of another value of the same entry. */
    union {
        double number;
        struct slice text;
    };
};

struct field {
    const uint8_t *key;
    uint32_t key_size;
    uint32_t parent; /* The index of the entry for the enclosing object. */
    uint32_t hash;   /* The fields_hash() of the complete name. */
    uint32_t next;   /* The index of another entry in the same bucket. */
    uint32_t first_value;
};

struct field_table {
    struct field *entries;
    uint32_t entry_count;
    uint32_t *buckets;
    unsigned bucket_bits; /* There are 2^bucket_bits buckets, and space for as many entries. */
    struct value *values;
    uint32_t value_count;
    uint32_t value_capacity;
    /* False for a table of the body if the body is not a JSON object, and for a table of the
     * attributes if the message has none. If this is false, no condition matches, not even a test
     * for the absence of a field. */
    bool is_usable;
    /* A copy of the message body, if the stored body had to be unescaped, decoded or assembled from
     * several AMQP sections. */
    struct bytes body;
    /* The unescaped JSON strings. The buffer is allocated once, with enough space for
     * all strings, so that slices of it stay valid. */
    struct bytes strings;
};

/* Charges steps to the work limit of the view. Returns false and sets is_exhausted if
 * the limit is reached. */
static inline bool
view_spend(struct filter_view *view, size_t steps)
{
    view->steps += steps;
    if (view->steps <= FILTER_STEPS_MAX)
        return true;
    view->is_exhausted = true;
    return false;
}

/* Returns a new table with the attributes of the view's message. If decoding reaches the work
 * limit, view->is_exhausted is set and the table is incomplete. */
struct field_table *fields_of_attributes(struct filter_view *view);
/* Returns a new table like fields_of_attributes(), but for the JSON body. */
struct field_table *fields_of_body(struct filter_view *view);
/* Frees a table. Accepts NULL. */
void fields_free(struct field_table *f);

/* Returns the hash of a field's name. */
uint32_t fields_hash(struct slice name);

/* Returns the index of the bucket for a hash. */
static inline size_t
fields_bucket(const struct field_table *f, uint32_t hash)
{
    return (uint32_t)(hash * 2654435761u) >> (32 - f->bucket_bits);
}

#endif
