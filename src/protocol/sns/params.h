/* Holds the decoded parameters of an SNS or STS request, and finds values, lists and maps
 * among them. Texts are borrowed from the request or from params.buffer. A text that the
 * request lacks has NULL data. */
#ifndef HF_PROTOCOL_SNS_PARAMS_H
#define HF_PROTOCOL_SNS_PARAMS_H

#include "protocol/sqs/form.h"

#define ROW_FIELDS 6

struct param {
    struct slice name;
    struct slice value;
};

/* Each thread has one struct params of 64 KiB, which starts zeroed and is reused. */
struct params {
    size_t count;
    struct bytes buffer;
    struct param items[FORM_ITEMS];
};

/* One element of a list or map. */
struct row {
    uint64_t number; /* The index in the parameter names, such as 2 in Tags.member.2.Key. */
    struct slice fields[ROW_FIELDS];
};

/* Replaces the contents of p with the parameters of the request. Returns NULL, or a static
 * text that explains why the parameters are malformed. */
const char *params_read(struct params *p, const struct http_request *r);

/* Returns the value of the named parameter. */
struct slice params_get(const struct params *p, const char *name);

/* Collects the elements of a list or map in the order of their indexes, and returns their
 * number. If there are more than `max` elements, returns max + 1, and the contents of
 * ret_rows are incomplete.
 *
 * `list` is the text before the index, such as "Tags.member.". `fields` names the texts
 * after the index, such as "Key", and ends with NULL. The value for fields[i] is stored in
 * row.fields[i]. In a list of strings, the only field has the name "". */
size_t params_rows(const struct params *p,
                   const char *list,
                   const char *const *fields,
                   struct row *ret_rows,
                   size_t max);

#endif
