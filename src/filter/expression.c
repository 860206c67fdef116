/* Evaluates the expressions of JMS selectors (Jakarta Messaging 3.1, section 3.8.1).
 *
 * An operation on NULL gives NULL. A comparison of unlike types is false, also in its negated
 * forms such as <> and NOT LIKE. Numbers follow Java: an operation on two exact numbers is
 * exact and wraps around at 64 bits, and any other operation uses doubles. Every node and
 * every loop is charged to the view's work limit. */
#include "filter/expression.h"

#include "filter/fields.h"
#include "filter/properties.h"

#define NODE_STEPS     2 /* The cost of evaluating a node. */
#define DIVISION_STEPS 8 /* The additional cost of a division. */

#define NULL_OPERAND ((struct operand){.type = OPERAND_NULL})

struct evaluator {
    struct filter_view *view;
    const uint8_t *texts;
};

static struct operand evaluate(const struct evaluator *e, const struct form_node *n);

static struct slice
text_of(const struct evaluator *e, const struct form_node *n)
{
    return slice_of(e->texts + n->text.offset, n->text.size);
}

static const struct form_node *
after(const struct form_node *n)
{
    return n + n->count;
}

static bool
is_number(struct operand a)
{
    return a.type == OPERAND_EXACT || a.type == OPERAND_APPROXIMATE;
}

static double
double_of(struct operand a)
{
    return a.type == OPERAND_EXACT ? (double)a.exact : a.approximate;
}

/* --- Arithmetic --- */

/* Java throws an exception for a division by zero. A selector cannot, so the result is NULL. */
static struct operand
calculate_exact(int64_t a, uint8_t operation, int64_t b)
{
    if (operation == '+')
        return operand_exact((int64_t)((uint64_t)a + (uint64_t)b));
    if (operation == '-')
        return operand_exact((int64_t)((uint64_t)a - (uint64_t)b));
    if (operation == '*')
        return operand_exact((int64_t)((uint64_t)a * (uint64_t)b));
    if (b == 0)
        return NULL_OPERAND;
    if (b == -1) /* The processor traps if it divides INT64_MIN by -1. */
        return operand_exact(operation == '/' ? (int64_t)(0 - (uint64_t)a) : 0);
    return operand_exact(operation == '/' ? a / b : a % b);
}

static struct operand
calculate(const struct evaluator *e, struct operand a, uint8_t operation, struct operand b)
{
    if (!is_number(a) || !is_number(b))
        return NULL_OPERAND;
    if (operation == '/' || operation == '%')
        (void)view_spend(e->view, DIVISION_STEPS);
    if (a.type == OPERAND_EXACT && b.type == OPERAND_EXACT)
        return calculate_exact(a.exact, operation, b.exact);
    double x = double_of(a);
    double y = double_of(b);
    /* The operator % is an extension of JMS, and is defined only for integers. */
    if (operation == '%')
        return NULL_OPERAND;
    return operand_approximate(operation == '+'   ? x + y
                               : operation == '-' ? x - y
                               : operation == '*' ? x * y
                                                  : x / y);
}

static struct operand
evaluate_arithmetic(const struct evaluator *e, const struct form_node *n)
{
    struct operand result = operand_exact(0);
    for (const struct form_node *child = n + 1; child < after(n) && result.type != OPERAND_NULL;
         child = after(child))
        result = calculate(e, result, child->operation, evaluate(e, child));
    return result;
}

/* --- Comparisons --- */

static bool
texts_equal(const struct evaluator *e, struct slice a, struct slice b)
{
    return view_spend(e->view, 1) && a.size == b.size && view_spend(e->view, a.size / STEP_BYTES) &&
           slice_equal(a, b);
}

static enum relation
relate_numbers(struct operand a, struct operand b)
{
    if (a.type == OPERAND_EXACT && b.type == OPERAND_EXACT)
        return a.exact < b.exact   ? RELATION_LESS
               : a.exact > b.exact ? RELATION_GREATER
                                   : RELATION_EQUAL;
    double x = double_of(a);
    double y = double_of(b);
    return x < y    ? RELATION_LESS
           : x > y  ? RELATION_GREATER
           : x == y ? RELATION_EQUAL
                    : RELATION_UNORDERED;
}

/* Tests whether the relation of a to b is in `relations`, a mask of enum relation. */
static struct operand
compare(const struct evaluator *e, struct operand a, unsigned relations, struct operand b)
{
    if (a.type == OPERAND_NULL || b.type == OPERAND_NULL)
        return NULL_OPERAND;
    if (is_number(a) && is_number(b))
        return operand_boolean((relate_numbers(a, b) & relations) != 0);
    if (a.type != b.type || a.type == OPERAND_OTHER ||
        (relations != RELATION_EQUAL && relations != RELATIONS_UNEQUAL))
        return operand_boolean(false);
    bool is_equal = a.type == OPERAND_BOOLEAN ? a.exact == b.exact : texts_equal(e, a.text, b.text);
    return operand_boolean(is_equal == (relations == RELATION_EQUAL));
}

/* "x BETWEEN a AND b" means "x >= a AND x <= b", and "x NOT BETWEEN a AND b" means
 * "x < a OR x > b". */
static struct operand
evaluate_between(const struct evaluator *e, const struct form_node *n)
{
    const struct form_node *low = after(n + 1);
    struct operand x = evaluate(e, n + 1);
    struct operand first = compare(
        e, x, n->is_negated ? RELATION_LESS : RELATION_GREATER | RELATION_EQUAL, evaluate(e, low));
    struct operand second =
        compare(e, x, n->is_negated ? RELATION_GREATER : RELATION_LESS | RELATION_EQUAL,
                evaluate(e, after(low)));
    /* A false comparison decides BETWEEN, and a true comparison decides NOT BETWEEN. If neither
     * comparison decides the result and one of them is NULL, the result is NULL. */
    if (first.type != OPERAND_NULL)
        return first.exact == n->is_negated ? first : second;
    return second.type != OPERAND_NULL && second.exact == n->is_negated ? second : first;
}

/* --- Strings --- */

/* Returns the offset after the UTF-8 character at `offset`. A character has at most 4 bytes,
 * even if the text is not valid UTF-8. */
static size_t
skip_character(struct slice text, size_t offset)
{
    size_t end = offset + 1;
    while (end < text.size && end < offset + 4 && (text.data[end] & 0xc0) == 0x80)
        end++;
    return end;
}

/* Returns true if text matches a compiled LIKE pattern. After a mismatch, the search lets the most
 * recent LIKE_ANY (the wildcard %) match one more character and tries again. It never has to return
 * to an earlier LIKE_ANY, so the work is at most the size of the text times the size of the
 * pattern. */
static bool
is_like(const struct evaluator *e, struct slice text, struct slice pattern)
{
    size_t t = 0, p = 0;
    size_t retry_t = 0, retry_p = 0; /* retry_p is 0 before the first LIKE_ANY. */
    while (t < text.size && view_spend(e->view, 1)) {
        int wanted = p < pattern.size ? pattern.data[p++] : -1;
        if (wanted == LIKE_ANY) {
            if (p == pattern.size)
                return true;
            retry_p = p;
            retry_t = t;
        } else if (wanted == LIKE_ONE) {
            t = skip_character(text, t);
        } else if (wanted == text.data[t]) {
            t++;
        } else if (retry_p > 0) {
            p = retry_p;
            t = retry_t = skip_character(text, retry_t);
        } else {
            return false;
        }
    }
    /* The compiler merges consecutive LIKE_ANY, so at most one can remain. */
    return p == pattern.size || (p + 1 == pattern.size && pattern.data[p] == LIKE_ANY);
}

/* Evaluates an OP_IN or OP_LIKE node. */
static struct operand
evaluate_string_test(const struct evaluator *e, const struct form_node *n)
{
    struct operand x = evaluate(e, n + 1);
    bool is_found = false;
    if (x.type != OPERAND_STRING)
        return x.type == OPERAND_NULL ? x : operand_boolean(false);
    for (const struct form_node *child = after(n + 1); child < after(n) && !is_found; child++)
        is_found = n->op == OP_LIKE ? is_like(e, x.text, text_of(e, child))
                                    : texts_equal(e, x.text, text_of(e, child));
    return operand_boolean(is_found != n->is_negated);
}

/* --- The tree --- */

static struct operand
evaluate_literal(const struct evaluator *e, const struct form_node *n)
{
    if (n->variant == OPERAND_STRING)
        return operand_string(text_of(e, n));
    if (n->variant == OPERAND_APPROXIMATE)
        return operand_approximate(n->number);
    return (struct operand){.type = (enum operand_type)n->variant, .exact = n->exact};
}

static struct operand
evaluate(const struct evaluator *e, const struct form_node *n)
{
    if (!view_spend(e->view, NODE_STEPS))
        return NULL_OPERAND;
    if (n->op == OP_LITERAL)
        return evaluate_literal(e, n);
    if (n->op == OP_PROPERTY)
        return properties_find(e->view, text_of(e, n));
    if (n->op == OP_HEADER)
        return properties_header(e->view, (enum jms_header)n->variant);
    if (n->op == OP_COMPARE) {
        struct operand left = evaluate(e, n + 1);
        return compare(e, left, n->variant, evaluate(e, after(n + 1)));
    }
    if (n->op == OP_ARITHMETIC)
        return evaluate_arithmetic(e, n);
    if (n->op == OP_BETWEEN)
        return evaluate_between(e, n);
    if (n->op == OP_IN || n->op == OP_LIKE)
        return evaluate_string_test(e, n);
    if (n->op == OP_IS_ABSENT)
        return operand_boolean((evaluate(e, n + 1).type == OPERAND_NULL) != n->is_negated);
    enum truth truth = match_logic(e->view, e->texts, n);
    return truth == UNKNOWN ? NULL_OPERAND : operand_boolean(truth == IS_TRUE);
}

enum truth
expression_test(struct filter_view *view, const uint8_t *texts, const struct form_node *n)
{
    struct operand result = evaluate(&(struct evaluator){view, texts}, n);
    if (result.type == OPERAND_NULL)
        return UNKNOWN;
    return result.type == OPERAND_BOOLEAN && result.exact != 0 ? IS_TRUE : IS_FALSE;
}
