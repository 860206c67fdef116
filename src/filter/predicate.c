/* Selects the compiler for a filter language, and manages compiled predicates. The
 * matcher is in match.c. */
#include "filter/predicate.h"

#include "base/mem.h"
#include "filter/form.h"

#include <string.h>

static bool
compile(struct builder *b, enum filter_language language, struct slice text)
{
    switch (language) {
    case FILTER_NONE:
        return text.size == 0 || builder_fail(b, "the filter has no language");
    case FILTER_LABELS:
        return labels_compile(b, text);
    case FILTER_SNS_ATTRIBUTES:
        return sns_policy_compile(b, SOURCE_ATTRIBUTES, text);
    case FILTER_SNS_BODY:
        return sns_policy_compile(b, SOURCE_BODY, text);
    case FILTER_JMS_SELECTOR:
        return selector_compile(b, text);
    case FILTER_BINDINGS:
        return builder_fail(b, "bindings are not a filter expression");
    case FILTER_LANGUAGE_COUNT:
        break;
    }
    return builder_fail(b, "the filter language %u is unknown", (unsigned)language);
}

static uint8_t *
append(uint8_t *at, const void *data, size_t size)
{
    return size == 0 ? at : mempcpy(at, data, size);
}

/* Copies the nodes and texts of b, and the source text, into one allocation. */
static struct predicate *
finish(struct builder *b, enum filter_language language, struct slice source)
{
    const struct form_node *root = builder_node(b, 0);
    /* The root is an OP_AND, which is redundant if it has only one child. Drop the root if that
     * child is a logical operator or an OP_FIELD, because predicate_matches() can start only at
     * those nodes. */
    if (root->count > 1 && root[1].count == root->count - 1 && root[1].op <= OP_FIELD)
        root++;
    size_t nodes_size = root->count * sizeof *root;
    struct predicate *p = mem_alloc(sizeof *p + nodes_size + b->texts.size + source.size);
    p->texts_size = (uint32_t)b->texts.size;
    p->source_size = (uint32_t)source.size;
    p->language = language;
    uint8_t *at = append((uint8_t *)p->nodes, root, nodes_size);
    at = append(at, b->texts.data, b->texts.size);
    (void)append(at, source.data, source.size);
    return p;
}

struct predicate *
predicate_compile(enum filter_language language, struct slice text, struct filter_error *ret_error)
{
    struct builder b = {0};
    struct predicate *p = NULL;
    size_t root = builder_add(&b, OP_AND);
    if (compile(&b, language, text)) {
        builder_close(&b, root);
        p = finish(&b, language, text);
    } else if (ret_error != NULL) {
        *ret_error = b.error;
    }
    bytes_fini(&b.nodes);
    bytes_fini(&b.texts);
    return p;
}

void
predicate_free(struct predicate *p)
{
    mem_free(p);
}

enum filter_language
predicate_language(const struct predicate *p)
{
    return p == NULL ? FILTER_NONE : p->language;
}

struct slice
predicate_text(const struct predicate *p)
{
    return p == NULL ? slice_from_text("")
                     : slice_of(form_texts(p) + p->texts_size, p->source_size);
}

size_t
predicate_size_bytes(const struct predicate *p)
{
    if (p == NULL)
        return 0;
    return sizeof *p + p->nodes[0].count * sizeof p->nodes[0] + p->texts_size + p->source_size;
}

bool
predicate_is_empty(const struct predicate *p)
{
    return p == NULL || (p->nodes[0].op == OP_AND && p->nodes[0].count == 1);
}
