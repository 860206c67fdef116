/* Fuzzes the filter compilers, the decoders of messages, and the matcher.
 *
 * The low two bits of the first byte select the filter language, and the next two bits
 * select the encoding of the message. The fifth bit selects a JMS selector instead of the
 * language of the low bits, and the sixth bit selects a list of bindings. The filter follows and ends at the first line
 * feed. The rest is the message. */
#include "base/mem.h"
#include "base/text/text.h"
#include "filter/binding_index.h"
#include "filter/predicate.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

enum encoding { JSON_TEXT, SQS_TEXT, BINARY, AMQP };

static bool
match_once(const struct predicate *p, struct message_source source, bool *ret_is_exhausted)
{
    struct filter_view view;
    filter_view_init(&view, source);
    bool is_match = predicate_matches(p, &view);
    *ret_is_exhausted = view.is_exhausted;
    require(is_match || !view.is_exhausted);
    /* The second evaluation reads the tables that the first one decoded. */
    require(predicate_matches(p, &view) == is_match || view.is_exhausted);
    filter_view_fini(&view);
    return is_match;
}

/* A selector and its negation must never both select a message. */
static void
check_negation(const struct predicate *p, struct message_source source)
{
    struct bytes text = {0};
    bool is_exhausted = false;
    bytes_put_text(&text, "NOT (");
    bytes_put_slice(&text, predicate_text(p));
    bytes_put_text(&text, ")");
    /* The negation does not compile if the selector is empty or close to a limit. */
    struct predicate *negation =
        predicate_compile(FILTER_JMS_SELECTOR, slice_of(text.data, text.size), NULL);
    if (negation != NULL && match_once(negation, source, &is_exhausted) && !is_exhausted)
        require(!match_once(p, source, &is_exhausted) || is_exhausted);
    predicate_free(negation);
    bytes_fini(&text);
}

static void
match(const struct predicate *p, enum encoding encoding, struct slice message)
{
    struct bytes escaped = {0};
    struct bytes base64 = {0};
    bool is_exhausted;
    struct message_source source = {.body = message, .body_type = BODY_AMQP};
    if (encoding != AMQP) {
        base64_encode(message, bytes_extend(&base64, base64_encoded_size(message.size)));
        source = (struct message_source){
            .body = slice_of(base64.data, base64.size),
            .body_type = BODY_BINARY,
            .attributes = message,
            .attributes_kind = encoding == SQS_TEXT ? ATTRIBUTES_SQS : ATTRIBUTES_JSON,
        };
    }
    if (predicate_language(p) == FILTER_LABELS)
        filter_labels_split(message, &source.kind, &source.subject);
    if (predicate_language(p) == FILTER_JMS_SELECTOR)
        check_negation(p, source);
    bool is_match = match_once(p, source, &is_exhausted);
    require(is_match || !predicate_is_empty(p));
    if (encoding <= SQS_TEXT && !is_exhausted && utf8_is_valid(message)) {
        /* The same bytes must give the same result as a text body. */
        json_escape(&escaped, message);
        source.body = slice_of(escaped.data, escaped.size);
        source.body_type = BODY_TEXT;
        require(match_once(p, source, &is_exhausted) == is_match || is_exhausted);
    }
    bytes_fini(&escaped);
    bytes_fini(&base64);
}

static bool
found_cb(void *ctx, const struct slice *owner)
{
    (void)owner;
    *(bool *)ctx = true;
    return true;
}

/* Bindings read the block of AMQP 0-9-1 in place of that of SQS. */
static void
match_bindings(struct slice text, enum encoding encoding, struct slice message)
{
    struct message_source source = {.body = message, .body_type = BODY_AMQP};
    struct binding_index *index = NULL;
    struct filter_view view;
    bool is_found = false;
    if (!bindings_are_valid(text))
        return;
    if (encoding != AMQP)
        source = (struct message_source){
            .attributes = message,
            .attributes_kind = encoding == SQS_TEXT ? ATTRIBUTES_AMQP091 : ATTRIBUTES_JSON};
    filter_view_init(&view, source);
    binding_index_add(&index, &text, bindings_all(text));
    binding_index_search(index, &view, found_cb, &is_found);
    require(bindings_match(text, &view) == is_found || view.is_exhausted);
    binding_index_remove(&index, &text, bindings_all(text));
    filter_view_fini(&view);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    const uint8_t *end = data + size;
    const uint8_t *line_end = memchr(data + 1, '\n', size - 1);
    const uint8_t *message = line_end == NULL ? end : line_end + 1;
    size_t text_size = (size_t)((line_end == NULL ? end : line_end) - data - 1);
    /* The copy lets AddressSanitizer detect a read past the end of the filter, and a
     * predicate that still refers to its input. */
    uint8_t *text = mem_copy(data + 1, text_size);
    struct filter_error error = {""};
    if (data[0] & 32) {
        match_bindings(slice_of(text, text_size), data[0] >> 2 & 3,
                       slice_of(message, (size_t)(end - message)));
        mem_free(text);
        return 0;
    }
    struct predicate *p = predicate_compile(data[0] & 16 ? FILTER_JMS_SELECTOR : data[0] & 3,
                                            slice_of(text, text_size), &error);
    mem_free(text);
    if (p == NULL) {
        require(error.text[0] != '\0' && utf8_is_valid(slice_from_text(error.text)));
        for (const char *c = error.text; *c != '\0'; c++)
            require((uint8_t)*c >= ' ');
        return 0;
    }
    require(slice_equal(predicate_text(p), slice_of(data + 1, text_size)));
    match(p, data[0] >> 2 & 3, slice_of(message, (size_t)(end - message)));
    predicate_free(p);
    return 0;
}
