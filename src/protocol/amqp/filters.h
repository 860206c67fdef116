/* Reads, checks and writes the filter set of a source (section 3.5.8). All functions may be
 * called on any thread.
 *
 * A filter set maps names that the client chooses to described values. The descriptor
 * identifies the type of a filter. The server knows two types from the Apache filter
 * registry: the JMS selector and no-local. As the standard requires, the attach reply lists
 * only the filters that are in effect, so a client can see that another one was ignored. */
#ifndef HF_PROTOCOL_AMQP_FILTERS_H
#define HF_PROTOCOL_AMQP_FILTERS_H

#include "encoding/amqp_value.h"
#include "filter/predicate.h"
#include "protocol/amqp/error.h"

/* A parsed filter set. Its slices are borrowed from the frame. A zeroed struct is an empty
 * set. */
struct amqp_filters {
    /* The text of the JMS selector. It is empty if there is no selector or if the selector
     * consists of white space. */
    struct slice selector;
    /* True if the consumer does not want the messages that its own connection publishes. */
    bool is_no_local;
    /* True if the set has any entry, including one of an unknown type. */
    bool has_entries;
    /* True if the map is malformed, a selector is not a string, or there are several
     * selectors. */
    bool is_malformed;
    /* The client's encoding of each filter's name and value, for the attach reply. */
    struct slice selector_entry;
    struct slice no_local_entry;
};

/* Parses the filter field of a source, which must be a map or null. */
struct amqp_filters amqp_filters_read(const struct amqp_value *filter_set);

/* Returns an error if a link with the given mask of enum link_option may not have the
 * filters, or if the selector does not compile. The text of the error may be stored in
 * *storage, so the caller must send the error before it reuses *storage. */
struct amqp_error amqp_filters_check(const struct amqp_filters *filters,
                                     unsigned link_options,
                                     struct filter_error *storage);

/* Appends a filter set that contains the selector, if there is one, and the no-local
 * filter, if is_no_local is set. Appends a null if there is neither. Each filter is
 * written in the client's own encoding (selector_entry or no_local_entry). If that
 * field is empty, the filter gets the name and the descriptor that Qpid JMS uses. */
void amqp_put_filters(struct bytes *out, const struct amqp_filters *filters);

#endif
