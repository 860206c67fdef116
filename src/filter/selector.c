/* Compiles JMS message selectors (Jakarta Messaging 3.1, section 3.8.1) by recursive descent.
 *
 *   or         = and { OR and }
 *   and        = not { AND not }
 *   not        = NOT not | equality
 *   equality   = comparison [ ("=" | "<>") comparison | IS [NOT] NULL ]
 *   comparison = sum [ ("<" | "<=" | ">" | ">=") sum | [NOT] BETWEEN sum AND sum
 *                    | [NOT] IN "(" string { "," string } ")"
 *                    | [NOT] LIKE string [ESCAPE string] ]
 *   sum        = product { ("+" | "-") product }
 *   product    = signed { ("*" | "/" | "%") signed }
 *   signed     = ("+" | "-") signed | literal | identifier | "(" or ")"
 *
 * Each rule appends one subtree to the builder and returns the subtree's type. When a rule finds
 * an operator, it inserts the operator's node before the left operand. A chain of operators
 * becomes one node, so only parentheses, NOT and signs make the tree deeper.
 *
 * The first error ends the input, so the rules need not check for errors. */
#include "base/text/text.h"
#include "filter/form.h"
#include "filter/properties.h"
#include "filter/scalar.h"

#include <math.h>
#include <string.h>

#define DEPTH_MAX 64 /* The maximum nesting of parentheses, NOT and signs. */

/* The type of an expression, as far as it is known without a message. */
enum type { TYPE_ANY, TYPE_BOOLEAN, TYPE_NUMBER, TYPE_STRING };

enum token_kind {
    TOKEN_END,
    TOKEN_WORD, /* A keyword or an identifier. */
    TOKEN_QUOTED_IDENTIFIER,
    TOKEN_STRING,
    TOKEN_NUMBER,
    TOKEN_SYMBOL,
};

struct parser {
    struct builder *b;
    struct slice text;
    enum token_kind kind; /* The kind of the next token that a rule will consume. */
    struct slice token;   /* The source text of that token. */
    unsigned depth;
    bool has_failed;
};

#define IDENTIFIER(name, identifier) identifier,
static const char *const HEADER_NAMES[] = {JMS_HEADERS(IDENTIFIER)};
static const char *const OPERATOR_WORDS[] = {"NOT",  "AND", "OR", "BETWEEN",
                                             "LIKE", "IN",  "IS", "ESCAPE"};

/* Reports an error at the position `at` in the text, unless there already is an error. */
static void
fail_at(struct parser *p, const uint8_t *at, const char *reason)
{
    size_t character = 1;
    if (p->has_failed)
        return;
    for (const uint8_t *c = p->text.data; c < at; c++)
        character += (*c & 0xc0) != 0x80;
    (void)builder_fail(p->b, "The selector is invalid at character %zu: %s.", character, reason);
    p->has_failed = true;
    p->kind = TOKEN_END;
    p->token = slice_of(slice_end(p->text), 0);
}

static void
fail(struct parser *p, const char *reason)
{
    fail_at(p, p->token.data, reason);
}

/* --- Tokens --- */

static uint8_t
upper(uint8_t c)
{
    return c >= 'a' && c <= 'z' ? (uint8_t)(c - 'a' + 'A') : c;
}

/* Java allows the letters of all scripts in an identifier. This accepts every character
 * outside ASCII. */
static bool
is_word_byte(uint8_t c)
{
    return (upper(c) >= 'A' && upper(c) <= 'Z') || ascii_is_digit(c) || c == '_' || c == '$' ||
           c >= 0x80;
}

static bool
is_hexadecimal(struct slice number)
{
    return number.size > 2 && number.data[0] == '0' && upper(number.data[1]) == 'X';
}

/* Returns the size of the number at the start of rest. Trailing letters are included, so that
 * "12abc" is reported as an invalid number. */
static size_t
number_size(struct slice rest)
{
    size_t size = 1;
    for (; size < rest.size; size++) {
        uint8_t c = rest.data[size];
        bool is_exponent_sign =
            (c == '+' || c == '-') && upper(rest.data[size - 1]) == 'E' && !is_hexadecimal(rest);
        if (!is_word_byte(c) && c != '.' && !is_exponent_sign)
            break;
    }
    return size;
}

/* Returns the size of the quoted text at the start of rest, or 0 if it is not closed. Inside
 * the text, a quote is written twice. */
static size_t
quoted_size(struct slice rest)
{
    for (size_t i = 1; i < rest.size; i++)
        if (rest.data[i] == rest.data[0] && (++i == rest.size || rest.data[i] != rest.data[0]))
            return i;
    return 0;
}

/* Consumes the current token and finds the next one. */
static void
advance(struct parser *p)
{
    const uint8_t *at = slice_end(p->token);
    while (at < slice_end(p->text) && memchr(" \t\n\f\r", *at, 5) != NULL)
        at++;
    struct slice rest = slice_of(at, (size_t)(slice_end(p->text) - at));
    uint8_t second = rest.size > 1 ? at[1] : 0;
    size_t size = 0;
    if (rest.size == 0) {
        p->kind = TOKEN_END;
    } else if (ascii_is_digit(*at) || (*at == '.' && ascii_is_digit(second))) {
        p->kind = TOKEN_NUMBER;
        size = number_size(rest);
    } else if (is_word_byte(*at)) {
        p->kind = TOKEN_WORD;
        while (size < rest.size && is_word_byte(at[size]))
            size++;
    } else if (*at == '\'' || *at == '"') {
        p->kind = *at == '"' ? TOKEN_QUOTED_IDENTIFIER : TOKEN_STRING;
        size = quoted_size(rest);
    } else {
        p->kind = TOKEN_SYMBOL;
        size =
            ((*at == '<' || *at == '>') && second == '=') || (*at == '<' && second == '>') ? 2 : 1;
    }
    p->token = slice_of(at, size);
    if (size == 0 && rest.size > 0)
        fail(p, "the closing quote is missing");
    else if (builder_count(p->b) > FORM_NODES)
        fail(p, "there are too many operands and operators");
}

/* Returns true if the token is the given symbol or upper-case keyword, in any case. */
static bool
is_at(const struct parser *p, const char *word)
{
    size_t i = 0;
    while (i < p->token.size && word[i] != '\0' && upper(p->token.data[i]) == (uint8_t)word[i])
        i++;
    return i == p->token.size && word[i] == '\0';
}

/* Consumes the token and returns true if it is the given symbol or keyword. */
static bool
take(struct parser *p, const char *word)
{
    if (!is_at(p, word))
        return false;
    advance(p);
    return true;
}

static void
expect(struct parser *p, const char *word, const char *reason)
{
    if (!take(p, word))
        fail(p, reason);
}

/* Consumes a quoted token, and appends its contents to out. */
static void
take_quoted(struct parser *p, struct bytes *out)
{
    for (size_t i = 1; i + 1 < p->token.size; i++) {
        bytes_put_u8(out, p->token.data[i]);
        i += p->token.data[i] == p->token.data[0];
    }
    advance(p);
}

static void
take_string(struct parser *p, struct bytes *out)
{
    if (p->kind == TOKEN_STRING)
        take_quoted(p, out);
    else
        fail(p, "expected a string in single quotes");
}

/* --- Literals and identifiers --- */

static struct form_node *
add_literal(struct parser *p, enum operand_type type)
{
    struct form_node *n = builder_node(p->b, builder_add(p->b, OP_LITERAL));
    n->variant = (uint8_t)type;
    return n;
}

/* Adds a string literal, and frees text. */
static void
add_string(struct parser *p, struct bytes *text)
{
    size_t index = builder_add_text(p->b, OP_LITERAL, slice_of(text->data, text->size));
    builder_node(p->b, index)->variant = OPERAND_STRING;
    bytes_fini(text);
}

static void
parse_string(struct parser *p)
{
    struct bytes text = {0};
    take_string(p, &text);
    add_string(p, &text);
}

/* Parses a Java integer literal. As in Java, an octal or hexadecimal literal may use all 64
 * bits, and the decimal 2^63 is valid only after a minus sign. */
static bool
read_exact(struct slice text, bool is_after_minus, int64_t *ret_number)
{
    uint64_t number = 0;
    if (upper(text.data[text.size - 1]) == 'L')
        text.size--;
    uint64_t base = is_hexadecimal(text) ? 16 : text.data[0] == '0' ? 8 : 10;
    for (size_t i = base == 16 ? 2 : 0; i < text.size; i++) {
        uint8_t c = upper(text.data[i]);
        uint64_t digit = ascii_is_digit(c) ? c - (uint64_t)'0'
                         : c >= 'A'        ? c - (uint64_t)'A' + 10
                                           : base;
        if (digit >= base || number > (UINT64_MAX - digit) / base)
            return false;
        number = number * base + digit;
    }
    *ret_number = (int64_t)number;
    return base != 10 || number <= (uint64_t)INT64_MAX + is_after_minus;
}

/* Parses a Java floating-point literal. */
static bool
read_approximate(struct slice text, double *ret_number)
{
    uint8_t suffix = upper(text.data[text.size - 1]);
    if (suffix == 'F' || suffix == 'D')
        text.size--;
    if (!scalar_parse_double(text, ret_number))
        return false;
    if (suffix == 'F')
        *ret_number = (double)(float)*ret_number;
    return isfinite(*ret_number);
}

static bool
is_approximate(struct slice number)
{
    for (size_t i = 0; i < number.size && !is_hexadecimal(number); i++)
        if (memchr(".EFD", upper(number.data[i]), 4) != NULL)
            return true;
    return false;
}

static void
parse_number(struct parser *p, bool is_after_minus)
{
    bool is_valid =
        is_approximate(p->token)
            ? read_approximate(p->token, &add_literal(p, OPERAND_APPROXIMATE)->number)
            : read_exact(p->token, is_after_minus, &add_literal(p, OPERAND_EXACT)->exact);
    if (!is_valid)
        fail(p, "the number is malformed or does not fit in 64 bits");
    advance(p);
}

static void
add_identifier(struct parser *p, struct slice name)
{
    for (unsigned i = 0; i < JMS_HEADER_COUNT; i++)
        if (slice_equal(name, slice_from_text(HEADER_NAMES[i]))) {
            builder_node(p->b, builder_add(p->b, OP_HEADER))->variant = (uint8_t)i;
            return;
        }
    builder_add_text(p->b, OP_PROPERTY, name);
}

static bool
is_at_identifier(const struct parser *p)
{
    for (size_t i = 0; i < sizeof OPERATOR_WORDS / sizeof OPERATOR_WORDS[0]; i++)
        if (is_at(p, OPERATOR_WORDS[i]))
            return false;
    return p->kind == TOKEN_WORD;
}

static enum type
parse_operand(struct parser *p, bool is_after_minus)
{
    struct bytes name = {0};
    if (p->kind == TOKEN_NUMBER) {
        parse_number(p, is_after_minus);
        return TYPE_NUMBER;
    }
    if (p->kind == TOKEN_STRING) {
        parse_string(p);
        return TYPE_STRING;
    }
    if (is_at(p, "TRUE") || is_at(p, "FALSE")) {
        add_literal(p, OPERAND_BOOLEAN)->exact = is_at(p, "TRUE");
        advance(p);
        return TYPE_BOOLEAN;
    }
    if (take(p, "NULL")) {
        add_literal(p, OPERAND_NULL);
    } else if (p->kind == TOKEN_QUOTED_IDENTIFIER) {
        take_quoted(p, &name);
        add_identifier(p, slice_of(name.data, name.size));
        bytes_fini(&name);
    } else {
        if (!is_at_identifier(p))
            fail(p, "expected an identifier, a literal or an opening parenthesis");
        add_identifier(p, p->token);
        advance(p);
    }
    return TYPE_ANY;
}

/* --- Operators --- */

/* The position in the text and in the builder at which an expression begins. */
struct start {
    const uint8_t *at;
    size_t index;
};

typedef enum type rule_cb(struct parser *p);

static enum type parse_or(struct parser *p);

static struct start
start_of(const struct parser *p)
{
    return (struct start){p->token.data, builder_count(p->b)};
}

/* Fails if the expression at `start`, whose type is `found`, can never have the type `wanted`. */
static void
require(struct parser *p, struct start start, enum type found, enum type wanted)
{
    if (found != TYPE_ANY && found != wanted)
        fail_at(p, start.at,
                wanted == TYPE_BOOLEAN  ? "expected a condition"
                : wanted == TYPE_NUMBER ? "the operator needs a number"
                                        : "the operator needs a string");
}

/* Parses an expression that must have the type `wanted`, and returns the index of its root. */
static size_t
parse_typed(struct parser *p, rule_cb *parse_cb, enum type wanted)
{
    struct start start = start_of(p);
    require(p, start, parse_cb(p), wanted);
    return start.index;
}

/* Enters one level of nesting. The caller must decrement p->depth when it leaves the level. If
 * there are too many levels, this ends the input and thereby the recursion. */
static void
descend(struct parser *p)
{
    if (++p->depth > DEPTH_MAX)
        fail(p, "parentheses, NOT and signs may be nested at most 64 levels deep");
}

static enum type
parse_signed(struct parser *p)
{
    struct start start = start_of(p);
    enum type type = TYPE_NUMBER;
    if (!is_at(p, "(") && !is_at(p, "+") && !is_at(p, "-"))
        return parse_operand(p, false);
    uint8_t symbol = p->token.data[0];
    descend(p);
    advance(p);
    if (symbol == '(') {
        type = parse_or(p);
        expect(p, ")", "expected an operator or a closing parenthesis");
    } else {
        builder_add(p->b, OP_ARITHMETIC);
        if (p->kind == TOKEN_NUMBER)
            (void)parse_operand(p, symbol == '-');
        else
            (void)parse_typed(p, parse_signed, TYPE_NUMBER);
        builder_node(p->b, start.index + 1)->operation = symbol;
        builder_close(p->b, start.index);
    }
    p->depth--;
    return type;
}

static bool
is_at_one_of(const struct parser *p, const char *symbols)
{
    return p->kind == TOKEN_SYMBOL && memchr(symbols, p->token.data[0], strlen(symbols)) != NULL;
}

/* Parses operands that are joined by any of the one-character operators in `symbols`. */
static enum type
parse_arithmetic(struct parser *p, rule_cb *operand_cb, const char *symbols)
{
    struct start start = start_of(p);
    enum type type = operand_cb(p);
    if (!is_at_one_of(p, symbols))
        return type;
    require(p, start, type, TYPE_NUMBER);
    builder_node(p->b, start.index)->operation = '+';
    builder_insert(p->b, start.index, OP_ARITHMETIC);
    while (is_at_one_of(p, symbols)) {
        uint8_t symbol = p->token.data[0];
        advance(p);
        builder_node(p->b, parse_typed(p, operand_cb, TYPE_NUMBER))->operation = symbol;
    }
    builder_close(p->b, start.index);
    return TYPE_NUMBER;
}

static enum type
parse_product(struct parser *p)
{
    return parse_arithmetic(p, parse_signed, "*/%");
}

static enum type
parse_sum(struct parser *p)
{
    return parse_arithmetic(p, parse_product, "+-");
}

/* Appends the compiled form of a LIKE pattern to out. Returns false if the pattern ends with
 * the escape character. `escape` is empty if there is no such character. */
static bool
compile_pattern(struct slice pattern, struct slice escape, struct bytes *out)
{
    for (size_t i = 0; i < pattern.size; i++) {
        uint8_t c = pattern.data[i];
        if (escape.size > 0 && escape.size <= pattern.size - i &&
            memcmp(pattern.data + i, escape.data, escape.size) == 0) {
            i += escape.size;
            if (i == pattern.size)
                return false;
            bytes_put_u8(out, pattern.data[i]);
        } else if (c != '%') {
            bytes_put_u8(out, c == '_' ? LIKE_ONE : c);
        } else if (out->size == 0 || out->data[out->size - 1] != LIKE_ANY) {
            bytes_put_u8(out, LIKE_ANY);
        }
    }
    return true;
}

static void
parse_pattern(struct parser *p)
{
    struct bytes pattern = {0}, escape = {0}, compiled = {0};
    const uint8_t *at = p->token.data;
    take_string(p, &pattern);
    if (take(p, "ESCAPE")) {
        const uint8_t *escape_at = p->token.data;
        size_t characters = 0;
        take_string(p, &escape);
        for (size_t i = 0; i < escape.size; i++)
            characters += (escape.data[i] & 0xc0) != 0x80;
        if (characters != 1)
            fail_at(p, escape_at, "ESCAPE needs exactly one character");
    }
    if (!p->has_failed && !compile_pattern(slice_of(pattern.data, pattern.size),
                                           slice_of(escape.data, escape.size), &compiled))
        fail_at(p, at, "the pattern ends with its escape character");
    add_string(p, &compiled);
    bytes_fini(&pattern);
    bytes_fini(&escape);
}

static void
parse_list(struct parser *p)
{
    expect(p, "(", "expected an opening parenthesis after IN");
    do
        parse_string(p);
    while (take(p, ","));
    expect(p, ")", "expected a comma or a closing parenthesis");
}

/* Consumes an operator that tests the order of two numbers, and returns its mask of enum
 * relation. Returns 0 if the token is no such operator. */
static uint8_t
take_order(struct parser *p)
{
    return take(p, "<")    ? RELATION_LESS
           : take(p, "<=") ? RELATION_LESS | RELATION_EQUAL
           : take(p, ">")  ? RELATION_GREATER
           : take(p, ">=") ? RELATION_GREATER | RELATION_EQUAL
                           : 0;
}

static enum type
parse_comparison(struct parser *p)
{
    struct start start = start_of(p);
    enum type type = parse_sum(p);
    uint8_t relations = take_order(p);
    bool is_negated = relations == 0 && take(p, "NOT");
    enum op op = OP_COMPARE;
    if (relations != 0) {
        (void)parse_typed(p, parse_sum, TYPE_NUMBER);
    } else if (take(p, "BETWEEN")) {
        op = OP_BETWEEN;
        (void)parse_typed(p, parse_sum, TYPE_NUMBER);
        expect(p, "AND", "expected AND between the bounds of BETWEEN");
        (void)parse_typed(p, parse_sum, TYPE_NUMBER);
    } else if (take(p, "IN")) {
        op = OP_IN;
        parse_list(p);
    } else if (take(p, "LIKE")) {
        op = OP_LIKE;
        parse_pattern(p);
    } else {
        if (is_negated)
            fail(p, "expected BETWEEN, IN or LIKE after NOT");
        return type;
    }
    require(p, start, type, op == OP_IN || op == OP_LIKE ? TYPE_STRING : TYPE_NUMBER);
    struct form_node *n = builder_insert(p->b, start.index, op);
    n->variant = relations;
    n->is_negated = is_negated;
    return TYPE_BOOLEAN;
}

static enum type
parse_equality(struct parser *p)
{
    struct start start = start_of(p);
    enum type type = parse_comparison(p);
    if (take(p, "IS")) {
        builder_insert(p->b, start.index, OP_IS_ABSENT)->is_negated = is_at(p, "NOT");
        (void)take(p, "NOT");
        expect(p, "NULL", "expected NULL or NOT NULL after IS");
        return TYPE_BOOLEAN;
    }
    uint8_t relations = take(p, "=") ? RELATION_EQUAL : take(p, "<>") ? RELATIONS_UNEQUAL : 0;
    if (relations == 0)
        return type;
    (void)parse_comparison(p);
    builder_insert(p->b, start.index, OP_COMPARE)->variant = relations;
    return TYPE_BOOLEAN;
}

static enum type
parse_not(struct parser *p)
{
    if (!is_at(p, "NOT"))
        return parse_equality(p);
    size_t index = builder_add(p->b, OP_NOR);
    descend(p);
    advance(p);
    (void)parse_typed(p, parse_not, TYPE_BOOLEAN);
    p->depth--;
    builder_close(p->b, index);
    return TYPE_BOOLEAN;
}

/* Parses conditions that are joined by the keyword `word`, for which `op` is the operation. */
static enum type
parse_logic(struct parser *p, rule_cb *operand_cb, const char *word, enum op op)
{
    struct start start = start_of(p);
    enum type type = operand_cb(p);
    if (!is_at(p, word))
        return type;
    require(p, start, type, TYPE_BOOLEAN);
    while (take(p, word))
        (void)parse_typed(p, operand_cb, TYPE_BOOLEAN);
    builder_insert(p->b, start.index, op);
    return TYPE_BOOLEAN;
}

static enum type
parse_and(struct parser *p)
{
    return parse_logic(p, parse_not, "AND", OP_AND);
}

static enum type
parse_or(struct parser *p)
{
    return parse_logic(p, parse_and, "OR", OP_OR);
}

bool
selector_compile(struct builder *b, struct slice text)
{
    struct parser p = {.b = b, .text = text, .token = slice_of(text.data, 0)};
    if (text.size == 0)
        return true;
    if (text.size > FILTER_SELECTOR_BYTES)
        return builder_fail(b, "The selector has %zu bytes, but at most %u are allowed.", text.size,
                            FILTER_SELECTOR_BYTES);
    if (!utf8_is_valid(text))
        return builder_fail(b, "The selector is not valid UTF-8.");
    advance(&p);
    if (p.kind == TOKEN_END)
        return !p.has_failed;
    struct start start = start_of(&p);
    enum type type = parse_or(&p);
    if (p.kind != TOKEN_END)
        fail(&p, "expected an operator or the end of the selector");
    require(&p, start, type, TYPE_BOOLEAN);
    advance(&p); /* Checks the final number of nodes. */
    return !p.has_failed;
}
