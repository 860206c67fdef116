/* Maintains and searches the trie of bindings. One hash map finds the children of all nodes.
 *
 * A search for patterns reads the routing key once, and keeps the list of the nodes that match the
 * words so far. It never backtracks. A "#" stays in the list while it can lead to a new match. */
#include "filter/binding_index.h"

#include "base/container/list.h"
#include "base/container/map.h"
#include "base/container/tree.h"
#include "base/mem.h"
#include "filter/binding_parts.h"
#include "filter/fields.h"

#include <assert.h>
#include <math.h>
#include <string.h>

/* These sizes include the overhead of the allocator and of the map. */
#define NODE_BYTES  160
#define ENTRY_BYTES 48

/* Costs in the steps of filter/view.h. */
#define LOOKUP_STEPS 8
#define OWNER_STEPS  16

#define KEPT_LIST_BYTES 1024 /* A larger list of nodes is freed after its search. */

enum kind {
    KIND_WORD,  /* A word, an exact key or the name of a header. */
    KIND_ONE,   /* The wildcard "*". */
    KIND_ANY,   /* The wildcard "#". Its children are all of KIND_WORD. */
    KIND_NAN,   /* A float that equals only its own encoding. */
    KIND_VALUE, /* The value of a header, plus its enum amqp091_type. */
};

enum root { ROOT_KEYS, ROOT_PATTERNS, ROOT_HEADERS, ROOTS };

/* What distinguishes a node from its siblings. */
struct label {
    uint8_t kind;
    struct slice text;
    uint64_t hash;
};

struct node {
    struct map_node in_index;
    struct node *parent; /* NULL for a root. */
    struct node *one;    /* The child of KIND_ONE, or NULL. */
    struct node *any;    /* The child of KIND_ANY, or NULL. */
    struct tree entries; /* The owners of the path that ends here, by name. */
    uint64_t entered;    /* The last pass that has reached the node. */
    uint64_t reported;   /* The first pass of the last search that has reported the entries. */
    uint32_t children;
    uint32_t words;  /* The number of children of KIND_WORD. */
    uint32_t closed; /* The number of children that the pass `entered` need not enter again. */
    uint32_t size;
    uint8_t kind;
    uint8_t text[];
};

struct entry {
    struct tree_node in_node;
    const struct slice *owner;
    uint32_t count; /* Different bindings of one owner can have the same path. */
};

struct binding_index {
    struct map nodes;
    struct node *roots[ROOTS];
    uint64_t count;
    uint64_t pass;     /* Counts the traversals. Each routing key of a message has its own. */
    struct bytes list; /* The nodes from which the current pass continues. */
};

/* --- Nodes --- */

static struct label
label_of(unsigned kind, struct slice text)
{
    return (struct label){(uint8_t)kind, text, map_hash(text.data, text.size) + kind};
}

/* Two values get the same label if amqp091_values_equal(). The label may borrow from `number`. */
static struct label
label_of_value(const struct amqp091_field *f, uint8_t number[8])
{
    const double real = f->real == 0 ? 0 : f->real; /* Zero has two encodings. */
    if (f->type == AMQP091_INTEGER || f->type == AMQP091_BOOLEAN)
        memcpy(number, &f->number, 8);
    else if (f->type != AMQP091_FLOAT)
        return label_of(KIND_VALUE + (f->type == AMQP091_BYTES ? AMQP091_STRING : f->type),
                        f->data);
    else if (isnan(real))
        return label_of(KIND_NAN, f->data);
    else
        memcpy(number, &real, 8);
    return label_of(KIND_VALUE + (unsigned)f->type, slice_of(number, 8));
}

static int
compare_owner(const void *key, const struct tree_node *node)
{
    return slice_compare(*(const struct slice *)key,
                         *CONTAINER_OF(node, struct entry, in_node)->owner);
}

static int
compare_entries(const struct tree_node *a, const struct tree_node *b)
{
    return compare_owner(CONTAINER_OF(a, struct entry, in_node)->owner, b);
}

static struct entry *
find_entry(const struct node *n, const struct slice *owner)
{
    struct tree_node *found = tree_find(&n->entries, owner, compare_owner);
    return found == NULL ? NULL : CONTAINER_OF(found, struct entry, in_node);
}

static struct node *
node_new(struct slice text)
{
    struct node *n = mem_calloc(1, sizeof *n + text.size);
    tree_init(&n->entries, compare_entries);
    n->size = (uint32_t)text.size;
    if (text.size > 0)
        memcpy(n->text, text.data, text.size);
    return n;
}

struct edge {
    const struct node *parent;
    const struct label *label;
};

static uint64_t
hash_of(struct edge edge)
{
    return map_hash_serial(edge.parent->in_index.hash) + edge.label->hash;
}

static bool
is_edge_cb(const void *key, const struct map_node *node)
{
    const struct edge *edge = key;
    const struct node *n = CONTAINER_OF(node, struct node, in_index);
    return n->parent == edge->parent && n->kind == edge->label->kind &&
           slice_equal(slice_of(n->text, n->size), edge->label->text);
}

static struct node *
find_child(const struct binding_index *index, const struct node *parent, const struct label *label)
{
    const struct edge edge = {parent, label};
    struct map_node *found = map_find(&index->nodes, hash_of(edge), &edge, is_edge_cb);
    return found == NULL ? NULL : CONTAINER_OF(found, struct node, in_index);
}

static struct node *
add_child(struct binding_index *index, struct node *parent, const struct label *label)
{
    struct node *n = node_new(label->text);
    n->parent = parent;
    n->kind = label->kind;
    map_insert(&index->nodes, &n->in_index, hash_of((struct edge){parent, label}));
    parent->children++;
    parent->words += n->kind == KIND_WORD;
    if (n->kind == KIND_ONE || n->kind == KIND_ANY)
        *(n->kind == KIND_ONE ? &parent->one : &parent->any) = n;
    return n;
}

/* Frees n and its ancestors as far as no path uses them. */
static void
prune(struct binding_index *index, struct node *n)
{
    while (n->parent != NULL && n->children == 0 && n->entries.count == 0) {
        struct node *parent = n->parent;
        parent->children--;
        parent->words -= n->kind == KIND_WORD;
        if (n->kind == KIND_ONE || n->kind == KIND_ANY)
            *(n->kind == KIND_ONE ? &parent->one : &parent->any) = NULL;
        map_remove(&index->nodes, &n->in_index);
        mem_free(n);
        n = parent;
    }
}

/* --- Paths --- */

/* Follows the paths of some bindings, and calls end_cb at the last node of each. */
struct tracer {
    struct binding_index *index; /* NULL if the tracer only measures. */
    const struct slice *owner;
    void (*end_cb)(struct tracer *t);
    bool adds_nodes;
    struct node *at; /* NULL if the index lacks the path. */
    uint64_t bindings;
    uint64_t size_bytes;
    size_t most_others; /* The largest number of other owners that a path has. */
};

static void
begin_path(struct tracer *t, enum root root)
{
    t->at = t->index == NULL ? NULL : t->index->roots[root];
    t->size_bytes += ENTRY_BYTES;
}

static void
descend(struct tracer *t, struct label label)
{
    t->size_bytes += NODE_BYTES + label.text.size;
    if (t->at == NULL)
        return;
    struct node *child = find_child(t->index, t->at, &label);
    t->at = child == NULL && t->adds_nodes ? add_child(t->index, t->at, &label) : child;
}

static void
end_path(struct tracer *t)
{
    if (t->at != NULL)
        t->end_cb(t);
}

/* A sequence of wildcards means the same as its "*" followed by one "#", if it has any. */
static void
trace_pattern(struct tracer *t, struct slice pattern)
{
    const struct label one = {.kind = KIND_ONE, .hash = KIND_ONE};
    const struct label any = {.kind = KIND_ANY, .hash = KIND_ANY};
    bool has_any = false;
    struct slice word;
    begin_path(t, ROOT_PATTERNS);
    for (size_t at = 0; next_word(pattern, &at, &word);) {
        if (is_symbol(word, '#')) {
            has_any = true;
        } else if (is_symbol(word, '*')) {
            descend(t, one);
        } else {
            if (has_any)
                descend(t, any);
            has_any = false;
            descend(t, label_of(KIND_WORD, word));
        }
    }
    if (has_any)
        descend(t, any);
    end_path(t);
}

static void
trace_headers(struct tracer *t, struct slice arguments)
{
    const uint8_t mode = bindings_header_mode(arguments);
    const bool is_any = (mode & HEADERS_ANY) != 0;
    struct amqp091_field wanted;
    uint8_t number[8];
    if (!is_any)
        begin_path(t, ROOT_HEADERS);
    while (amqp091_table_next(&arguments, &wanted)) {
        if (!is_criterion(wanted.name, mode))
            continue;
        if (is_any)
            begin_path(t, ROOT_HEADERS);
        descend(t, label_of(KIND_WORD, wanted.name));
        if (wanted.type != AMQP091_VOID)
            descend(t, label_of_value(&wanted, number));
        if (is_any)
            end_path(t);
    }
    if (!is_any)
        end_path(t);
}

static bool
has_wildcard(struct slice pattern)
{
    struct slice word;
    for (size_t at = 0; next_word(pattern, &at, &word);)
        if (is_symbol(word, '*') || is_symbol(word, '#'))
            return true;
    return false;
}

static void
trace(struct tracer *t, struct binding_run run)
{
    for (struct binding binding; bindings_next(&run.list, &binding); t->bindings++) {
        if (run.match == MATCH_PATTERN && has_wildcard(binding.key)) {
            trace_pattern(t, binding.key);
        } else if (run.match == MATCH_PATTERN || run.match == MATCH_KEY) {
            begin_path(t, ROOT_KEYS);
            descend(t, label_of(KIND_WORD, binding.key));
            end_path(t);
        } else {
            trace_headers(t, run.match == MATCH_HEADERS ? binding.arguments : slice_from_text(""));
        }
    }
}

/* --- Changes --- */

static void
add_entry_cb(struct tracer *t)
{
    struct entry *e = find_entry(t->at, t->owner);
    if (e == NULL) {
        e = mem_calloc(1, sizeof *e);
        e->owner = t->owner;
        tree_insert(&t->at->entries, &e->in_node);
    }
    e->count++;
}

static void
remove_entry_cb(struct tracer *t)
{
    struct entry *e = find_entry(t->at, t->owner);
    assert(e != NULL && "the owner has not added the binding");
    if (--e->count > 0)
        return;
    tree_remove(&t->at->entries, &e->in_node);
    mem_free(e);
    prune(t->index, t->at);
}

static void
free_if_empty(struct binding_index **index)
{
    if ((*index)->count > 0)
        return;
    assert((*index)->nodes.count == 0);
    for (enum root root = 0; root < ROOTS; root++)
        mem_free((*index)->roots[root]);
    map_fini(&(*index)->nodes);
    bytes_fini(&(*index)->list);
    mem_free(*index);
    *index = NULL;
}

void
binding_index_add(struct binding_index **index, const struct slice *owner, struct binding_run run)
{
    if (*index == NULL) {
        *index = mem_calloc(1, sizeof **index);
        map_init(&(*index)->nodes);
        for (enum root root = 0; root < ROOTS; root++)
            (*index)->roots[root] = node_new(slice_from_text(""));
    }
    struct tracer t = {*index, owner, add_entry_cb, .adds_nodes = true};
    trace(&t, run);
    (*index)->count += t.bindings;
    free_if_empty(index);
}

void
binding_index_remove(struct binding_index **index,
                     const struct slice *owner,
                     struct binding_run run)
{
    struct tracer t = {*index, owner, .end_cb = remove_entry_cb};
    if (*index == NULL)
        return; /* The run has no complete binding. */
    trace(&t, run);
    (*index)->count -= t.bindings;
    free_if_empty(index);
}

uint64_t
binding_index_count(const struct binding_index *index)
{
    return index == NULL ? 0 : index->count;
}

uint64_t
binding_index_bytes(struct binding_run run)
{
    struct tracer t = {.index = NULL};
    trace(&t, run);
    return t.size_bytes;
}

static void
count_others_cb(struct tracer *t)
{
    size_t others = t->at->entries.count - (find_entry(t->at, t->owner) != NULL);
    if (others > t->most_others)
        t->most_others = others;
}

bool
binding_index_has_room(struct binding_index *index,
                       struct slice owner,
                       struct binding_run run,
                       size_t max)
{
    struct tracer t = {index, &owner, .end_cb = count_others_cb};
    trace(&t, run);
    return t.most_others < max;
}

/* --- Searches --- */

struct search {
    struct binding_index *index;
    struct filter_view *view;
    binding_owner_cb *owner_cb;
    void *ctx;
    uint64_t first_pass;
    bool has_ended;
};

/* Returns false if the search has ended. */
static bool
spend(struct search *s, size_t steps)
{
    s->has_ended |= !view_spend(s->view, steps);
    return !s->has_ended;
}

/* Reports the owners of n, which may be NULL, unless the search has already done so. */
static void
report(struct search *s, struct node *n)
{
    if (n == NULL || n->entries.count == 0 || n->reported == s->first_pass)
        return;
    n->reported = s->first_pass;
    for (const struct tree_node *e = tree_first(&n->entries); e != NULL && spend(s, OWNER_STEPS);
         e = tree_next(e))
        s->has_ended = !s->owner_cb(s->ctx, CONTAINER_OF(e, struct entry, in_node)->owner);
}

/* Marks a node. Returns false if the current pass has already done so. */
static bool
mark(const struct search *s, struct node *n)
{
    if (n->entered == s->index->pass)
        return false;
    n->entered = s->index->pass;
    n->closed = 0;
    return true;
}

static void
push(struct search *s, struct node *n)
{
    bytes_put(&s->index->list, &n, sizeof(struct node *));
}

static size_t
listed_count(const struct search *s)
{
    return s->index->list.size / sizeof(struct node *);
}

static struct node **
listed(const struct search *s)
{
    return (void *)s->index->list.data;
}

/* Returns true if no further word can find anything new at or below a marked node. The owners of a
 * "#" are reported at once, but the others only if the key ends at their node. */
static bool
is_closed(const struct node *n)
{
    return n->closed == n->children && (n->kind == KIND_ANY || n->entries.count == 0);
}

/* Continues at a node that matches the words so far, and at its "#". n may be NULL. */
static void
enter(struct search *s, struct node *n)
{
    if (n != NULL && mark(s, n) && n->any != NULL) {
        (void)mark(s, n->any);
        report(s, n->any);
        if (!is_closed(n->any))
            push(s, n->any);
        /* That "#" takes any further words, so entering it again would add nothing. */
        struct node *above = n;
        for (above->closed++; is_closed(above) && above->kind != KIND_ANY && above->parent != NULL;
             above->closed++)
            above = above->parent;
    }
    if (n != NULL && !is_closed(n))
        push(s, n);
}

/* Replaces the listed nodes with those that also match the next word. */
static void
advance(struct search *s, struct slice word)
{
    const struct label label = label_of(KIND_WORD, word);
    const size_t count = listed_count(s);
    (void)spend(s, word.size / SCAN_STEP_BYTES);
    for (size_t i = 0; i < count && spend(s, LOOKUP_STEPS + word.size / STEP_BYTES); i++) {
        struct node *n = listed(s)[i];
        enter(s, n->words > 0 ? find_child(s->index, n, &label) : NULL);
        enter(s, n->one);
        if (n->kind == KIND_ANY && !is_closed(n))
            push(s, n);
    }
    s->index->list.size -= count * sizeof(struct node *);
    memmove(listed(s), listed(s) + count, s->index->list.size);
}

static void
search_patterns(struct search *s, struct slice key)
{
    struct slice word;
    s->index->pass++;
    bytes_clear(&s->index->list);
    enter(s, s->index->roots[ROOT_PATTERNS]);
    for (size_t at = 0; listed_count(s) > 0 && !s->has_ended && next_word(key, &at, &word);)
        advance(s, word);
    for (size_t i = 0; i < listed_count(s); i++)
        report(s, listed(s)[i]);
}

static void
search_keys(struct search *s)
{
    struct node *const *roots = s->index->roots;
    struct routing_keys keys = bindings_keys(s->view);
    do {
        if (roots[ROOT_KEYS]->children > 0 &&
            spend(s, LOOKUP_STEPS + keys.key.size / SCAN_STEP_BYTES)) {
            const struct label label = label_of(KIND_WORD, keys.key);
            report(s, find_child(s->index, roots[ROOT_KEYS], &label));
        }
        if (roots[ROOT_PATTERNS]->children > 0)
            search_patterns(s, keys.key);
    } while (!s->has_ended && bindings_next_key(s->view, &keys));
}

/* Continues at a node whose criteria the message meets. n may be NULL. */
static void
meet(struct search *s, struct node *n)
{
    report(s, n);
    if (n != NULL && n->words > 0)
        push(s, n);
}

/* Tries one header at a listed node. Only the first header with a name counts. */
static void
try_header(struct search *s, const struct node *n, const struct amqp091_field *header)
{
    uint8_t number[8];
    struct label label = label_of(KIND_WORD, header->name);
    struct node *named = find_child(s->index, n, &label);
    if (named == NULL || !mark(s, named))
        return;
    meet(s, named);
    if (named->children == named->words ||
        !spend(s, LOOKUP_STEPS + header->data.size / SCAN_STEP_BYTES))
        return;
    label = label_of_value(header, number);
    meet(s, find_child(s->index, named, &label));
}

static void
search_headers(struct search *s)
{
    struct amqp091_field header;
    s->index->pass++;
    bytes_clear(&s->index->list);
    meet(s, s->index->roots[ROOT_HEADERS]);
    if (listed_count(s) == 0)
        return;
    const struct header_cursor first = bindings_headers(s->view);
    for (size_t i = 0; i < listed_count(s) && !s->has_ended; i++)
        for (struct header_cursor at = first;
             bindings_next_header(s->view, &at, &header) &&
             spend(s, LOOKUP_STEPS + header.name.size / SCAN_STEP_BYTES);)
            try_header(s, listed(s)[i], &header);
}

void
binding_index_search(struct binding_index *index,
                     struct filter_view *view,
                     binding_owner_cb *owner_cb,
                     void *ctx)
{
    if (index == NULL)
        return;
    struct search s = {index, view, owner_cb, ctx, .first_pass = ++index->pass};
    if (index->roots[ROOT_KEYS]->children + index->roots[ROOT_PATTERNS]->children > 0)
        search_keys(&s);
    search_headers(&s);
    if (index->list.capacity > KEPT_LIST_BYTES)
        bytes_fini(&index->list);
}
