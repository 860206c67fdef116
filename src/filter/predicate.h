/* Compiles a filter to a predicate, and matches messages against predicates.
 *
 * A filter is a text in one of several languages. Every language compiles to the same
 * form (filter/form.h), so there is only one matcher. To match a message, the caller
 * creates one view of the message (filter/view.h) and passes that view to
 * predicate_matches() for each predicate.
 *
 * A predicate is immutable and has one owner. */
#ifndef HF_FILTER_PREDICATE_H
#define HF_FILTER_PREDICATE_H

#include "filter/view.h"

/* The maximum size of a filter's text, which is the limit of SNS for a policy. */
#define FILTER_TEXT_BYTES     (256u << 10)
#define FILTER_ERROR_BYTES    256
/* The maximum size of a JMS selector. */
#define FILTER_SELECTOR_BYTES (16u << 10)

/* These numbers are stored in the log and in snapshots. */
enum filter_language {
    FILTER_NONE = 0, /* Matches every message. The text must be empty. */
    /* A comma-separated list of message kinds, a space, and a subject prefix. Either
     * part may be empty, and then matches every message. */
    FILTER_LABELS = 1,
    FILTER_SNS_ATTRIBUTES = 2, /* An SNS filter policy on the message attributes. */
    FILTER_SNS_BODY = 3,       /* An SNS filter policy on a JSON message body. */
    FILTER_JMS_SELECTOR = 4,   /* A JMS message selector. */
    FILTER_BINDINGS = 5,       /* A list of bindings, which is not compiled (filter/bindings.h). */
    FILTER_LANGUAGE_COUNT,
};

/* The reason why a filter is invalid, as NUL-terminated UTF-8 text. For an SNS policy,
 * this is the text that follows "Invalid parameter: " in the error of SNS. */
struct filter_error {
    char text[FILTER_ERROR_BYTES];
};

struct predicate;

/* Compiles a filter and returns a predicate that the caller owns. The predicate contains
 * a copy of text. The language and the text may come from a client.
 *
 * Returns NULL if the filter is invalid, and stores the reason in ret_error unless
 * ret_error is NULL. The outcome depends only on the arguments. */
struct predicate *predicate_compile(enum filter_language language,
                                    struct slice text,
                                    struct filter_error *ret_error) MUST_USE;
/* Frees the predicate. Accepts NULL. */
void predicate_free(struct predicate *p);

/* Returns the language from which p was compiled, or FILTER_NONE if p is NULL. */
enum filter_language predicate_language(const struct predicate *p);
/* Returns the text from which p was compiled, which is borrowed from p. Returns an
 * empty text if p is NULL. */
struct slice predicate_text(const struct predicate *p);
/* Returns the heap memory that p occupies, including its text, or 0 if p is NULL. */
size_t predicate_size_bytes(const struct predicate *p);
/* Returns true if p is NULL or has no conditions, like the policy "{}". Such a
 * predicate matches every message. */
bool predicate_is_empty(const struct predicate *p);

/* Returns true if the message satisfies p. A NULL predicate matches every message.
 *
 * If the work limit of the view is reached before the result is known, the function
 * sets view->is_exhausted and returns true. A caller that can reject the message should
 * then do so. Any other caller delivers the message, so that it is not lost. */
bool predicate_matches(const struct predicate *p, struct filter_view *view);

/* Appends the text of a FILTER_LABELS filter to out. */
void filter_labels_put(struct slice kinds, struct slice prefix, struct bytes *out);
/* Splits the text of a FILTER_LABELS filter. The results are borrowed from text. */
void filter_labels_split(struct slice text, struct slice *ret_kinds, struct slice *ret_prefix);

#endif
