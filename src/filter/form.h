/* Defines the predicate form, to which every filter language compiles. It is private to
 * src/filter.
 *
 * A predicate is an expression tree. Its nodes are stored in one array in prefix order,
 * so the first child of a node directly follows the node. The matcher evaluates the
 * tree with the three-valued logic of SQL.
 *
 * A field is a label, an attribute or a path in a JSON body. A field can have several
 * values, because attributes and bodies can contain arrays. An OP_FIELD node selects a
 * field, and the nodes below it test one value of that field at a time.
 *
 * A JMS selector compares typed expressions instead. Each expression node has one value
 * (struct operand in filter/properties.h), and can be a child of a logical operator.
 *
 * To add a language, write a compiler that calls the builder below, and add any missing
 * operations to enum op and to match.c. */
#ifndef HF_FILTER_FORM_H
#define HF_FILTER_FORM_H

#include "filter/predicate.h"

#define FORM_NODES 4096 /* The maximum number of nodes in a predicate. */

enum op {
    OP_AND, /* True if all children are true, and so also if there are none. */
    OP_OR,  /* True if any child is true. */
    OP_NOR, /* True if all children are false. */
    /* True if any child is true for any value of the field that `source` and `text`
     * select. */
    OP_FIELD,

    /* The next operations test one value, and occur only below an OP_FIELD. A test
     * for one type is false for values of other types. */
    OP_IS_NULL,
    OP_IS_FALSE,
    OP_IS_TRUE,
    OP_EQUAL, /* This and the next four operations compare the value with `number`. */
    OP_LESS,
    OP_LESS_OR_EQUAL,
    OP_GREATER,
    OP_GREATER_OR_EQUAL,
    OP_TEXT, /* This and the next three operations compare the value with `text`. */
    OP_TEXT_ANY_CASE,
    OP_PREFIX,
    OP_SUFFIX,
    /* Has two or more OP_TEXT children. True if the value consists of their texts in
     * order, with any text between them. */
    OP_WILDCARD,
    /* True if the value is an IP address whose first `prefix_bits` bits equal those of
     * the binary address in `text`. */
    OP_NETWORK,

    /* The remaining operations are expressions (filter/expression.c). */
    /* `variant` is the enum operand_type, and `exact`, `number` or `text` is the value. */
    OP_LITERAL,
    OP_PROPERTY, /* The property with the name `text`. */
    OP_HEADER,   /* The header field whose enum jms_header is `variant`. */
    /* Computes a number from left to right, starting with 0. Each child supplies an operand, and
     * has the operator for that operand in its field `operation`. */
    OP_ARITHMETIC,
    /* True if the relation between the two children is in the mask `variant`. */
    OP_COMPARE,
    /* The next four operations test the value of their first child. `is_negated` selects the
     * negated form, such as NOT BETWEEN. */
    OP_BETWEEN,   /* The other two children are the bounds. */
    OP_IN,        /* The other children are string literals. */
    OP_LIKE,      /* The other child is a string literal with the pattern. */
    OP_IS_ABSENT, /* True if the child is NULL. */
};

/* The possible results of comparing two values. */
enum relation {
    RELATION_LESS = 1,
    RELATION_EQUAL = 2,
    RELATION_GREATER = 4,
    RELATION_UNORDERED = 8, /* One of two numbers is NaN. */
};

#define RELATIONS_UNEQUAL (RELATION_LESS | RELATION_GREATER | RELATION_UNORDERED)

/* The wildcards in the pattern of an OP_LIKE node. These bytes do not occur in UTF-8. */
#define LIKE_ONE 0xfe /* Matches one character. */
#define LIKE_ANY 0xff /* Matches any number of characters. */

/* The part of a message that contains a field. */
enum source { SOURCE_KIND, SOURCE_SUBJECT, SOURCE_ATTRIBUTES, SOURCE_BODY };

struct form_node {
    uint8_t op;     /* An enum op. */
    uint8_t source; /* For OP_FIELD, an enum source. */
    /* For OP_FIELD, makes the node true also if the field has no value. */
    bool accepts_absence;
    uint8_t prefix_bits;
    uint32_t count;    /* The number of nodes in the subtree, including this node. */
    uint32_t hash;     /* For OP_FIELD, the fields_hash() of the text. */
    uint8_t variant;   /* The meaning depends on `op`. */
    uint8_t operation; /* For a child of OP_ARITHMETIC, one of the characters + - * / %. */
    bool is_negated;
    union {
        int64_t exact;
        double number;
        struct {
            uint32_t offset; /* The position in the texts of the predicate. */
            uint32_t size;
        } text;
    };
};

/* One allocation holds the nodes, then their texts, and then the source text. Matching
 * a small predicate therefore reads only a few cache lines. */
struct predicate {
    uint32_t texts_size;
    uint32_t source_size;
    enum filter_language language;
    struct form_node nodes[]; /* The first node is the root. */
};

/* Returns the address to which the text offsets of the nodes refer. */
static inline const uint8_t *
form_texts(const struct predicate *p)
{
    return (const uint8_t *)(p->nodes + p->nodes[0].count);
}

/* Collects the nodes of a predicate. A zeroed struct is an empty builder. */
struct builder {
    struct bytes nodes;
    struct bytes texts;
    struct filter_error error;
};

/* Returns the number of nodes that have been added. A compiler must fail when this
 * exceeds FORM_NODES. */
size_t builder_count(const struct builder *b);
/* Appends a node without children and returns its index. */
size_t builder_add(struct builder *b, enum op op);
/* Appends a node with a copy of text and returns its index. */
size_t builder_add_text(struct builder *b, enum op op, struct slice text);
/* Appends an OP_FIELD node with a copy of name and returns its index. */
size_t builder_add_field(struct builder *b, enum source source, struct slice name);
/* Returns the node at index. The pointer is valid until another node is added. */
struct form_node *builder_node(struct builder *b, size_t index);
/* Makes all nodes that were added after the node at index its descendants. */
void builder_close(struct builder *b, size_t index);
/* Inserts a node at index, and makes all later nodes its descendants. Returns the node like
 * builder_node(). The indexes of the later nodes increase by one. */
struct form_node *builder_insert(struct builder *b, size_t index, enum op op);
/* Stores the reason why the filter is invalid, and returns false. */
bool builder_fail(struct builder *b, const char *format, ...) PRINTF_LIKE(2, 3);

/* Adds the conditions of a FILTER_LABELS text to b, as nodes that must all be true.
 * Returns false and sets b->error if the text is invalid. */
bool labels_compile(struct builder *b, struct slice text) MUST_USE;
/* Compiles an SNS filter policy like labels_compile(). source is SOURCE_ATTRIBUTES or
 * SOURCE_BODY. */
bool sns_policy_compile(struct builder *b, enum source source, struct slice text) MUST_USE;
/* Compiles a JMS selector like labels_compile(). */
bool selector_compile(struct builder *b, struct slice text) MUST_USE;

#endif
