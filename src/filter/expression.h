/* Connects the two parts of the matcher. match.c evaluates the logical operators and the tests
 * of fields, and expression.c evaluates the typed expressions of JMS selectors. It is private
 * to src/filter. */
#ifndef HF_FILTER_EXPRESSION_H
#define HF_FILTER_EXPRESSION_H

#include "filter/form.h"

enum truth { IS_FALSE, UNKNOWN, IS_TRUE };

/* Evaluates the expression n as a condition. texts is the result of form_texts(). Returns
 * UNKNOWN if the value is NULL, and IS_FALSE if it is not a boolean. */
enum truth
expression_test(struct filter_view *view, const uint8_t *texts, const struct form_node *n);

/* Evaluates an OP_AND, OP_OR or OP_NOR node that is an operand in an expression. */
enum truth match_logic(struct filter_view *view, const uint8_t *texts, const struct form_node *n);

#endif
