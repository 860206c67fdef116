/* A view of one message, through which predicates read its labels, attributes and body.
 *
 * The view decodes the attributes and the body when a predicate first needs them, and
 * keeps the result for all later predicates. It also limits the total work that
 * predicates spend on the message. A view belongs to one thread. */
#ifndef HF_FILTER_VIEW_H
#define HF_FILTER_VIEW_H

#include "base/bytes.h"
#include "encoding/kinds.h"

/* The work limit of a view is counted in steps. A step is one comparison of short values,
 * and takes a few nanoseconds. The limit is the sum of a fixed amount, an amount for each
 * byte of the body and attributes, and an amount for each predicate that is matched. It
 * does not depend on a clock, so the same input always gives the same result. */
#define VIEW_STEPS               65536
#define VIEW_STEPS_PER_BYTE      4
#define VIEW_STEPS_PER_PREDICATE 256

/* The parts of a message as they are stored. queue/message_source.h fills this in. */
struct message_source {
    struct slice kind;
    struct slice subject;
    struct slice body;
    struct slice attributes;
    enum body_type body_type;
    enum attributes_kind attributes_kind;
};

struct filter_view {
    struct message_source source;
    /* True if the work limit was reached, after which predicate_matches() returns true
     * for every predicate. */
    bool is_exhausted;
    /* The remaining fields are private to src/filter. */
    int64_t steps_left;
    struct field_table *attributes; /* NULL until a predicate reads an attribute. */
    struct field_table *body;       /* NULL until a predicate reads the body. */
};

/* Initializes a view without decoding or allocating anything. The bytes to which source
 * refers must stay valid until filter_view_fini(). */
void filter_view_init(struct filter_view *view, struct message_source source);
/* Frees the decoded attributes and body. */
void filter_view_fini(struct filter_view *view);

#endif
