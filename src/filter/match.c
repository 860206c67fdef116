/* Evaluates a predicate for the view of a message.
 *
 * Every loop whose length depends on the predicate or on the message charges its
 * iterations to the view's work limit. When the limit is reached, all pending operations
 * return UNKNOWN. Recursion is bounded by the depth of the predicate, which the
 * compilers limit. */
#include "encoding/amqp091_block.h"
#include "filter/expression.h"
#include "filter/fields.h"
#include "filter/scalar.h"

#include <string.h>

#define FIELD_STEPS   2  /* The cost of looking up a field. */
#define SEARCH_STEPS  3  /* The cost of one attempt to find a part of a wildcard. */
#define ADDRESS_STEPS 24 /* The cost of parsing an IP address. */

#define ALWAYS_INLINE inline __attribute__((always_inline))
#define NEVER_INLINE  __attribute__((noinline))

static const struct value NO_VALUE = {.type = VALUE_NULL};

struct matcher {
    struct filter_view *view;
    const uint8_t *texts;
    /* The value that was last parsed as an IP address, and the result. A list of
     * networks therefore parses each value only once. */
    const struct value *address_value;
    struct scalar_address address;
};

static enum truth
truth_of(bool is_true)
{
    return is_true ? IS_TRUE : IS_FALSE;
}

static struct slice
text_of(const struct matcher *m, const struct form_node *n)
{
    return slice_of(m->texts + n->text.offset, n->text.size);
}

/* --- Tests of one value --- */

/* Returns true if part occurs in text at offset. The caller has checked the sizes.
 *
 * Most keys and values have at most 16 bytes. Two overlapping loads compare them several
 * times faster than a call to memcmp(). */
static ALWAYS_INLINE bool
occurs_at(struct matcher *m, struct slice text, size_t offset, struct slice part)
{
    size_t n = part.size;
    if (n == 0)
        return true;
    const uint8_t *a = text.data + offset;
    const uint8_t *b = part.data;
    if (n < 4)
        return a[0] == b[0] && a[n / 2] == b[n / 2] && a[n - 1] == b[n - 1];
    if (n < 8)
        return memcmp(a, b, 4) == 0 && memcmp(a + n - 4, b + n - 4, 4) == 0;
    if (memcmp(a, b, 8) != 0 || memcmp(a + n - 8, b + n - 8, 8) != 0)
        return false;
    return n <= 16 || (view_spend(m->view, 1 + n / STEP_BYTES) && memcmp(a, b, n) == 0);
}

static ALWAYS_INLINE bool
has_prefix(struct matcher *m, struct slice text, struct slice prefix)
{
    return prefix.size <= text.size && occurs_at(m, text, 0, prefix);
}

static ALWAYS_INLINE bool
has_suffix(struct matcher *m, struct slice text, struct slice suffix)
{
    return suffix.size <= text.size && occurs_at(m, text, text.size - suffix.size, suffix);
}

/* Advances rest past the first occurrence of part, which must not be empty. Returns
 * false if there is none. Unlike memmem(), this charges the work that it really does. */
static bool
skip_past(struct matcher *m, struct slice *rest, struct slice part)
{
    while (part.size <= rest->size) {
        size_t starts = rest->size - part.size + 1;
        const uint8_t *at = memchr(rest->data, part.data[0], starts);
        size_t offset = at == NULL ? starts : (size_t)(at - rest->data);
        if (!view_spend(m->view, SEARCH_STEPS + offset / STEP_BYTES) || at == NULL)
            return false;
        bool is_found = occurs_at(m, *rest, offset, part);
        offset += is_found ? part.size : 1;
        *rest = slice_of(rest->data + offset, rest->size - offset);
        if (is_found)
            return true;
    }
    return false;
}

/* The first occurrence of each inner part leaves the most text for the later parts, so
 * the search never has to backtrack. */
static NEVER_INLINE bool
matches_wildcard(struct matcher *m, const struct form_node *n, struct slice text)
{
    struct slice first = text_of(m, n + 1);
    struct slice last = text_of(m, n + n->count - 1);
    if (first.size + last.size > text.size || !has_prefix(m, text, first) ||
        !has_suffix(m, text, last))
        return false;
    struct slice rest = slice_of(text.data + first.size, text.size - first.size - last.size);
    for (size_t i = 2; i + 1 < n->count; i++)
        if (!skip_past(m, &rest, text_of(m, n + i)))
            return false;
    return true;
}

static NEVER_INLINE bool
is_in_network(struct matcher *m, const struct form_node *n, const struct value *v)
{
    struct slice network = text_of(m, n);
    if (m->address_value != v) {
        (void)view_spend(m->view, ADDRESS_STEPS);
        m->address_value = v;
        m->address = scalar_parse_address(v->text);
    }
    size_t whole = n->prefix_bits / 8;
    unsigned bits = n->prefix_bits % 8;
    return m->address.size == network.size && memcmp(m->address.bytes, network.data, whole) == 0 &&
           (bits == 0 || (m->address.bytes[whole] ^ network.data[whole]) >> (8 - bits) == 0);
}

static NEVER_INLINE bool
equals_any_case(struct matcher *m, struct slice a, struct slice b)
{
    return a.size == b.size && view_spend(m->view, a.size) && scalar_equal_any_case(a, b);
}

/* --- The tree --- */

static enum truth
evaluate_branch(struct matcher *m, const struct form_node *n, const struct value *v);

/* Evaluates the subtree n. v is the value that the enclosing OP_FIELD node is testing. */
static ALWAYS_INLINE enum truth
evaluate(struct matcher *m, const struct form_node *n, const struct value *v)
{
    bool is_text = v->type == VALUE_TEXT;
    bool is_number = v->type == VALUE_NUMBER;
    switch ((enum op)n->op) {
    case OP_AND:
    case OP_OR:
    case OP_NOR:
    case OP_FIELD:
        return evaluate_branch(m, n, v);
    case OP_IS_NULL:
        return truth_of(v->type == VALUE_NULL);
    case OP_IS_FALSE:
        return truth_of(v->type == VALUE_FALSE);
    case OP_IS_TRUE:
        return truth_of(v->type == VALUE_TRUE);
    case OP_EQUAL:
        return truth_of(is_number && v->number == n->number);
    case OP_LESS:
        return truth_of(is_number && v->number < n->number);
    case OP_LESS_OR_EQUAL:
        return truth_of(is_number && v->number <= n->number);
    case OP_GREATER:
        return truth_of(is_number && v->number > n->number);
    case OP_GREATER_OR_EQUAL:
        return truth_of(is_number && v->number >= n->number);
    case OP_TEXT:
        return truth_of(is_text && v->text.size == n->text.size &&
                        occurs_at(m, v->text, 0, text_of(m, n)));
    case OP_TEXT_ANY_CASE:
        return truth_of(is_text && equals_any_case(m, v->text, text_of(m, n)));
    case OP_PREFIX:
        return truth_of(is_text && has_prefix(m, v->text, text_of(m, n)));
    case OP_SUFFIX:
        return truth_of(is_text && has_suffix(m, v->text, text_of(m, n)));
    case OP_WILDCARD:
        return truth_of(is_text && matches_wildcard(m, n, v->text));
    case OP_NETWORK:
        return truth_of(is_text && is_in_network(m, n, v));
    case OP_LITERAL:
    case OP_PROPERTY:
    case OP_HEADER:
    case OP_ARITHMETIC:
    case OP_COMPARE:
    case OP_BETWEEN:
    case OP_IN:
    case OP_LIKE:
    case OP_IS_ABSENT:
        return expression_test(m->view, m->texts, n);
    }
    return UNKNOWN;
}

/* Evaluates the children of n until one of them gives `decisive`, which is then the
 * result. This is an OR if decisive is IS_TRUE, and an AND if it is IS_FALSE. */
static ALWAYS_INLINE enum truth
combine(struct matcher *m, const struct form_node *n, const struct value *v, enum truth decisive)
{
    enum truth result = IS_TRUE - decisive;
    for (const struct form_node *child = n + 1; child < n + n->count; child += child->count) {
        if (!view_spend(m->view, 1))
            return UNKNOWN;
        enum truth truth = evaluate(m, child, v);
        if (truth == decisive)
            return decisive;
        if (truth == UNKNOWN)
            result = UNKNOWN;
    }
    return result;
}

/* Returns true if the keys on the path to an entry, joined by periods, equal name. */
static bool
has_name(struct matcher *m, const struct field_table *f, const struct field *e, struct slice name)
{
    while (view_spend(m->view, 1) && has_suffix(m, name, slice_of(e->key, e->key_size))) {
        name.size -= e->key_size;
        if (e->parent == FIELDS_NONE)
            return name.size == 0;
        if (name.size == 0 || name.data[--name.size] != '.')
            return false;
        e = &f->entries[e->parent];
    }
    return false;
}

/* Evaluates an OP_FIELD node for the attributes or the body. */
static enum truth
evaluate_in_table(struct matcher *m, const struct form_node *n, const struct field_table *f)
{
    bool is_absent = true;
    if (!f->is_usable)
        return IS_FALSE;
    for (uint32_t i = f->buckets[fields_bucket(f, n->hash)]; i != FIELDS_NONE;
         i = f->entries[i].next) {
        const struct field *e = &f->entries[i];
        if (!view_spend(m->view, FIELD_STEPS))
            return UNKNOWN;
        if (e->hash != n->hash || !has_name(m, f, e, text_of(m, n)))
            continue;
        for (uint32_t k = e->first_value; k != FIELDS_NONE; k = f->values[k].next) {
            if (!view_spend(m->view, 1))
                return UNKNOWN;
            if (combine(m, n, &f->values[k], IS_TRUE) == IS_TRUE)
                return IS_TRUE;
            is_absent = false;
        }
    }
    return truth_of(is_absent && n->accepts_absence);
}

/* An AMQP 0-9-1 message has a routing key in place of a subject. */
static struct slice
subject_of(const struct message_source *source)
{
    return source->attributes_kind == ATTRIBUTES_AMQP091
               ? amqp091_block_read(source->attributes).routing_key
               : source->subject;
}

static enum truth
evaluate_field(struct matcher *m, const struct form_node *n)
{
    struct filter_view *view = m->view;
    if (n->source == SOURCE_KIND || n->source == SOURCE_SUBJECT) {
        struct value label = {
            .type = VALUE_TEXT,
            .text = n->source == SOURCE_KIND ? view->source.kind : subject_of(&view->source),
        };
        return combine(m, n, &label, IS_TRUE);
    }
    bool is_body = n->source == SOURCE_BODY;
    struct field_table **table = is_body ? &view->body : &view->attributes;
    if (*table == NULL)
        *table = is_body ? fields_of_body(view) : fields_of_attributes(view);
    return evaluate_in_table(m, n, *table);
}

/* Evaluates an OP_AND, OP_OR, OP_NOR or OP_FIELD node. */
static NEVER_INLINE enum truth
evaluate_branch(struct matcher *m, const struct form_node *n, const struct value *v)
{
    if (n->op == OP_FIELD)
        return evaluate_field(m, n);
    if (n->op == OP_AND)
        return combine(m, n, v, IS_FALSE);
    enum truth any = combine(m, n, v, IS_TRUE);
    return n->op == OP_NOR ? IS_TRUE - any : any;
}

enum truth
match_logic(struct filter_view *view, const uint8_t *texts, const struct form_node *n)
{
    struct matcher m = {.view = view, .texts = texts};
    return evaluate_branch(&m, n, &NO_VALUE);
}

bool
predicate_matches(const struct predicate *p, struct filter_view *view)
{
    if (p == NULL || view->is_exhausted)
        return true;
    return match_logic(view, form_texts(p), p->nodes) == IS_TRUE || view->is_exhausted;
}
