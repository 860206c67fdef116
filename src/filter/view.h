/* A view of one message, through which predicates read its labels, attributes and body.
 *
 * The view decodes the attributes and the body when a predicate first needs them, and
 * keeps the result for all later predicates. It also limits the total work that
 * predicates spend on the message. A view belongs to one thread. */
#ifndef HF_FILTER_VIEW_H
#define HF_FILTER_VIEW_H

#include "base/bytes.h"
#include "base/uuid.h"
#include "encoding/kinds.h"

/* The work limit of a view, in steps. A step is about one comparison of short values,
 * or the decoding of one byte, and takes a few nanoseconds. The count does not depend
 * on a clock, so the same input always gives the same result. */
#define FILTER_STEPS_MAX 5000000

/* The parts of a message as they are stored. queue/message/message_source.h fills this in. */
struct message_source {
    struct slice kind;
    struct slice subject;
    struct slice body;
    struct slice attributes;
    enum body_type body_type;
    enum attributes_kind attributes_kind;
    /* Only JMS selectors read the remaining fields. */
    struct slice key;
    const struct uuid *id; /* NULL if the message has no id yet. */
    uint64_t received_ms;
    uint32_t deliveries; /* The number of earlier deliveries. */
    uint8_t priority;    /* The priority in the queue. 1 is the most urgent. */
    uint8_t durability;
};

struct filter_view {
    struct message_source source;
    /* True if the work limit was reached, after which predicate_matches() returns true
     * for every predicate. */
    bool is_exhausted;
    uint64_t steps; /* The work that has been done for this message. */
    /* The remaining fields are private to src/filter. */
    struct field_table *attributes; /* NULL until a predicate reads an attribute. */
    struct field_table *body;       /* NULL until a predicate reads the body. */
    struct properties *properties;  /* NULL until a selector reads the message. */
};

/* Initializes a view without decoding or allocating anything. The bytes to which source
 * refers must stay valid until filter_view_fini(). */
void filter_view_init(struct filter_view *view, struct message_source source);
/* Frees the decoded attributes and body. */
void filter_view_fini(struct filter_view *view);

#endif
