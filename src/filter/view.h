/* A view of one message, through which predicates read its labels, attributes and body.
 *
 * The view decodes the attributes and the body when a predicate first needs them, and
 * keeps the result for all later predicates. It also limits the total work that
 * predicates spend on the message. A view belongs to one thread. */
#ifndef HF_FILTER_VIEW_H
#define HF_FILTER_VIEW_H

#include "base/bytes.h"
#include "encoding/kinds.h"

/* The parts of a message as they are stored. queue/message_source.h fills this in. */
struct message_source {
    struct slice kind;
    struct slice subject;
    struct slice body;
    struct slice attributes;
    enum body_type body_type;
    enum attributes_kind attributes_kind;
};

struct message_view {
    struct message_source source;
    /* True if the work limit was reached, so that a result of predicate_matches() may
     * have been wrong. */
    bool is_exhausted;
    /* The remaining fields are private to src/filter. */
    int64_t steps_left;
    struct decoded *decoded; /* NULL until a predicate needs more than the labels. */
};

/* Initializes a view without decoding or allocating anything. The bytes to which source
 * refers must stay valid until message_view_fini(). */
void message_view_init(struct message_view *view, struct message_source source);
/* Frees the decoded attributes and body. */
void message_view_fini(struct message_view *view);

#endif
