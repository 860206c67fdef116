/* Compiles SNS filter policies. holdfast-filters(7) describes the language.
 *
 * The compiler first validates the JSON syntax and then reads the policy in one pass.
 * An object becomes an OP_AND node, and a "$or" list becomes an OP_OR node. A key with a
 * list of conditions becomes an OP_FIELD node that has one child for each condition.
 *
 * The error texts state the same facts as those of SNS, because test suites compare
 * them. They quote the policy in its escaped form, so they contain no control
 * characters. Recursion is bounded by JSON_DEPTH_MAX. */
#include "base/json/json_walk.h"
#include "base/minmax.h"
#include "base/text/text.h"
#include "filter/form.h"
#include "filter/scalar.h"

#include <string.h>

/* The limits that SNS documents. */
#define KEYS_MAX            5
#define COMBINATIONS_MAX    150
#define WILDCARDS_MAX       3 /* In one pattern. */
#define WILDCARD_POINTS_MAX 100
/* The maximum size of a key, including the keys that enclose it. SNS has no such limit,
 * but each OP_FIELD node has its own copy of the path. */
#define PATH_BYTES          1024
#define QUOTE_BYTES         100 /* The longest part of a policy that an error quotes. */

#define FAIL(c, ...) builder_fail((c)->b, "FilterPolicy: " __VA_ARGS__)
/* Expands to the arguments for "%.*s". */
#define QUOTE(s)     (int)utf8_prefix(s, QUOTE_BYTES).size, (const char *)(s).data

/* The size of a part of a policy, by the two measures that SNS limits. */
struct cost {
    /* The number of keys that have conditions. For "$or", only the alternative with the most keys
     * counts. */
    uint64_t keys;
    uint64_t combinations;
};

/* The complexity of the wildcard patterns of one key, which SNS limits. Each pattern adds to
 * `points`, and the complexity is `points` times `patterns`. */
struct wildcard_cost {
    uint64_t points;
    uint64_t patterns; /* The number of conditions that have points. */
    bool has_wildcard;
};

struct compiler {
    struct builder *b;
    enum source source;
    struct json_walk walk;
    struct bytes path;    /* The keys that lead to the current value, joined by periods. */
    struct bytes scratch; /* The string that was last unescaped. */
    struct bytes part;    /* The current part of a wildcard pattern. */
    struct wildcard_cost key_cost;
    uint64_t wildcard_points;
};

/* The operators whose operand is one string. */
static const struct {
    const char *name;
    enum op op;
} text_operators[] = {
    {"prefix", OP_PREFIX},
    {"suffix", OP_SUFFIX},
    {"equals-ignore-case", OP_TEXT_ANY_CASE},
    {"wildcard", OP_WILDCARD},
};

static const struct {
    const char *name;
    enum op op;
} comparisons[] = {
    {"=", OP_EQUAL},
    {"<", OP_LESS},
    {"<=", OP_LESS_OR_EQUAL},
    {">", OP_GREATER},
    {">=", OP_GREATER_OR_EQUAL},
};

/* --- Reading the JSON --- */

/* Returns an unescaped string, which is valid until the next call. */
static struct slice
unescape(struct compiler *c, struct slice raw)
{
    bytes_clear(&c->scratch);
    return json_unescape_loosely(raw, &c->scratch);
}

static bool
is_word(struct compiler *c, struct slice raw, const char *word)
{
    return slice_equal(unescape(c, raw), slice_from_text(word));
}

static bool
is_container(const struct json_item *item)
{
    return item->type == JSON_OBJECT || item->type == JSON_ARRAY;
}

/* Returns the first token of a value, for an error text. */
static struct slice
token_of(const struct json_item *item)
{
    return !is_container(item) ? item->raw : slice_from_text(item->type == JSON_OBJECT ? "{" : "[");
}

/* Leaves the current object or array. Returns false if it has another value. */
static bool
expect_end(struct compiler *c)
{
    struct json_item item;
    return !json_walk_next(&c->walk, &item);
}

static bool
has_space(struct compiler *c)
{
    return builder_count(c->b) <= FORM_NODES ||
           FAIL(c, "The policy is too complex, because it has too many conditions or "
                   "combinations of values");
}

/* --- Conditions --- */

/* Adds a comparison with a JSON number and returns the number. */
static double
add_number(struct compiler *c, enum op op, struct slice raw)
{
    struct form_node *node = builder_node(c->b, builder_add(c->b, op));
    /* The parser accepts every JSON number. */
    return scalar_parse_number(raw, &node->number) ? node->number : 0;
}

/* Adds a test for equality with a string, a number, true, false or null. */
static void
add_literal(struct compiler *c, const struct json_item *item)
{
    if (item->type == JSON_STRING)
        builder_add_text(c->b, OP_TEXT, unescape(c, item->raw));
    else if (item->type == JSON_NUMBER)
        add_number(c, OP_EQUAL, item->raw);
    else if (item->type == JSON_NULL)
        builder_add(c->b, OP_IS_NULL);
    else
        builder_add(c->b, item->type == JSON_TRUE ? OP_IS_TRUE : OP_IS_FALSE);
}

static void
end_part(struct compiler *c)
{
    builder_add_text(c->b, OP_TEXT, slice_of(c->part.data, c->part.size));
    bytes_clear(&c->part);
}

/* Splits a pattern at its asterisks. A backslash makes the following asterisk or
 * backslash an ordinary character. */
static bool
compile_wildcard(struct compiler *c, struct slice pattern)
{
    /* The node becomes an OP_WILDCARD at the first asterisk. Without an asterisk, it stays an
     * OP_AND with one OP_TEXT child, which tests for equality. */
    size_t node = builder_add(c->b, OP_AND);
    unsigned count = 0;
    for (size_t i = 0; i < pattern.size; i++) {
        uint8_t next = i + 1 < pattern.size ? pattern.data[i + 1] : 0;
        if (pattern.data[i] == '*') {
            if (next == '*')
                return FAIL(c, "The wildcard pattern has a second * in a row at position %zu",
                            i + 1);
            if (++count > WILDCARDS_MAX)
                return FAIL(c, "A wildcard pattern may contain at most %d wildcards",
                            WILDCARDS_MAX);
            builder_node(c->b, node)->op = OP_WILDCARD;
            end_part(c);
        } else if (pattern.data[i] != '\\') {
            bytes_put_u8(&c->part, pattern.data[i]);
        } else if (next == '*' || next == '\\') {
            bytes_put_u8(&c->part, pattern.data[++i]);
        } else {
            return FAIL(c,
                        "The backslash at position %zu of the wildcard pattern must "
                        "precede * or a backslash",
                        i + 1);
        }
    }
    end_part(c);
    builder_close(c->b, node);
    c->key_cost.points += count > 1 ? 3 * count : count;
    c->key_cost.has_wildcard = c->key_cost.has_wildcard || count > 0;
    return true;
}

/* Returns the index in text_operators of the operator with this name, or -1. */
static int
find_text_operator(struct compiler *c, struct slice name)
{
    for (size_t i = 0; i < sizeof text_operators / sizeof *text_operators; i++)
        if (is_word(c, name, text_operators[i].name))
            return (int)i;
    return -1;
}

static bool
compile_text_operator(struct compiler *c, int index, const struct json_item *operand)
{
    if (operand->type != JSON_STRING)
        return FAIL(c, "The operator %s takes a string", text_operators[index].name);
    if (text_operators[index].op == OP_WILDCARD)
        return compile_wildcard(c, unescape(c, operand->raw));
    builder_add_text(c->b, text_operators[index].op, unescape(c, operand->raw));
    return true;
}

/* Compiles the list in {"anything-but": [...]}. */
static bool
compile_excluded_list(struct compiler *c)
{
    struct json_item item;
    enum json_type type = JSON_NULL;
    while (json_walk_next(&c->walk, &item)) {
        if (item.type != JSON_STRING && item.type != JSON_NUMBER)
            return FAIL(c, "The list of anything-but may contain only strings or numbers");
        if (type != JSON_NULL && item.type != type)
            return FAIL(c, "The list of anything-but must not mix strings and numbers");
        type = item.type;
        add_literal(c, &item);
        if (!has_space(c))
            return false;
    }
    return type != JSON_NULL || FAIL(c, "A list must have at least one element");
}

/* Compiles the object in {"anything-but": {...}}. Its operator can have one string or a
 * list of strings. */
static bool
compile_excluded_pattern(struct compiler *c)
{
    struct json_item item;
    if (!json_walk_next(&c->walk, &item))
        return FAIL(c, "The object after anything-but must name an operator");
    int index = find_text_operator(c, item.key);
    if (index < 0)
        return FAIL(c, "The operator %.*s cannot be used inside anything-but", QUOTE(item.key));
    enum op op = text_operators[index].op;
    bool is_list = item.type == JSON_ARRAY;
    if (is_list && !json_walk_next(&c->walk, &item))
        return FAIL(c, "A list must have at least one element");
    do {
        if (!compile_text_operator(c, index, &item) || !has_space(c))
            return false;
        if (item.raw.size == 0 && (op == OP_PREFIX || op == OP_SUFFIX))
            return FAIL(c, "A prefix or suffix inside anything-but must not be empty");
    } while (is_list && json_walk_next(&c->walk, &item));
    return expect_end(c) || FAIL(c, "A condition may have only one operator");
}

static bool
compile_anything_but(struct compiler *c, const struct json_item *operand)
{
    size_t node = builder_add(c->b, OP_NOR);
    bool is_valid = true;
    if (operand->type == JSON_ARRAY)
        is_valid = compile_excluded_list(c);
    else if (operand->type == JSON_OBJECT)
        is_valid = compile_excluded_pattern(c);
    else if (operand->type == JSON_STRING || operand->type == JSON_NUMBER)
        add_literal(c, operand);
    else
        return FAIL(c, "The operator anything-but takes a string, a number, a list or "
                       "another operator");
    builder_close(c->b, node);
    c->key_cost.points++;
    return is_valid;
}

/* Returns the comparison with this name, or OP_AND if there is none. */
static enum op
find_comparison(struct compiler *c, struct slice name)
{
    for (size_t i = 0; i < sizeof comparisons / sizeof *comparisons; i++)
        if (is_word(c, name, comparisons[i].name))
            return comparisons[i].op;
    return OP_AND;
}

/* Compiles the number that follows a comparison operator in a "numeric" list. */
static bool
compile_bound(struct compiler *c, enum op op, struct slice name, double *ret_bound)
{
    struct json_item item;
    if (op == OP_EQUAL)
        name = slice_from_text("equals");
    if (!json_walk_next(&c->walk, &item) || item.type != JSON_NUMBER)
        return FAIL(c, "The comparison %.*s must be followed by a number", QUOTE(name));
    *ret_bound = add_number(c, op, item.raw);
    return true;
}

/* Compiles the second comparison of a "numeric" list, whose operator is in item. */
static bool
compile_upper_bound(struct compiler *c, const struct json_item *item, double bottom)
{
    double top = 0;
    if (item->type != JSON_STRING)
        return FAIL(c,
                    "The lower bound of numeric must be followed by < or <=, not by "
                    "the value %.*s",
                    QUOTE(token_of(item)));
    enum op op = find_comparison(c, item->raw);
    if (op != OP_LESS && op != OP_LESS_OR_EQUAL)
        return FAIL(c, "The second comparison of numeric must be < or <=, not %.*s",
                    QUOTE(item->raw));
    if (!compile_bound(c, op, item->raw, &top))
        return false;
    if (!expect_end(c))
        return FAIL(c, "The list of numeric must end after the upper bound");
    return bottom < top || FAIL(c, "The lower bound of numeric must be below its upper bound");
}

static bool
compile_numeric(struct compiler *c, const struct json_item *operand)
{
    struct json_item item;
    double bound = 0;
    if (operand->type != JSON_ARRAY)
        return FAIL(c, "The operator numeric takes a list");
    if (!json_walk_next(&c->walk, &item))
        return FAIL(c, "The list of numeric must not be empty");
    if (item.type != JSON_STRING)
        return FAIL(c, "The list of numeric must begin with a comparison, not with %.*s",
                    QUOTE(token_of(&item)));
    enum op op = find_comparison(c, item.raw);
    if (op == OP_AND)
        return FAIL(c, "The comparison %.*s is not one of =, <, <=, > and >=", QUOTE(item.raw));
    size_t node = builder_add(c->b, OP_AND);
    if (!compile_bound(c, op, item.raw, &bound))
        return false;
    if (json_walk_next(&c->walk, &item)) {
        if (op != OP_GREATER && op != OP_GREATER_OR_EQUAL)
            return FAIL(c, "Only a lower bound of numeric may be followed by a second comparison");
        if (!compile_upper_bound(c, &item, bound))
            return false;
    }
    builder_close(c->b, node);
    return true;
}

static bool
compile_cidr(struct compiler *c, const struct json_item *operand)
{
    if (operand->type != JSON_STRING) /* SNS names the wrong operator in this text. */
        return FAIL(c, "The operator cidr takes a string");
    struct slice text = unescape(c, operand->raw);
    const uint8_t *slash = memchr(text.data, '/', text.size);
    if (slash == NULL || memrchr(text.data, '/', text.size) != slash)
        return FAIL(c, "The operator cidr takes ADDRESS/LENGTH, with exactly one slash");
    struct slice host = slice_of(text.data, (size_t)(slash - text.data));
    int64_t bits;
    if (json_plain_integer(slice_of(slash + 1, text.size - host.size - 1), &bits) != ST_OK)
        return FAIL(c, "The prefix length of cidr is not an integer");
    if (bits < 0)
        return FAIL(c, "The prefix length of cidr is negative");
    struct scalar_address address = scalar_parse_address(host);
    if (address.size == 0) {
        bytes_clear(&c->part);
        json_escape(&c->part, utf8_prefix(host, QUOTE_BYTES));
        bytes_put_u8(&c->part, 0); /* Ensures that the buffer is allocated. */
        return FAIL(c, "The address '%.*s' is neither IPv4 nor IPv6",
                    QUOTE(slice_of(c->part.data, c->part.size - 1)));
    }
    if (bits > 8 * address.size)
        return FAIL(c, "The prefix length of an IPv%d address cannot exceed %d",
                    address.size == 4 ? 4 : 6, 8 * address.size);
    size_t node = builder_add_text(c->b, OP_NETWORK, slice_of(address.bytes, address.size));
    builder_node(c->b, node)->prefix_bits = (uint8_t)bits;
    return true;
}

static bool
compile_exists(struct compiler *c, const struct json_item *operand, size_t field)
{
    if (operand->type == JSON_FALSE) {
        builder_node(c->b, field)->accepts_absence = true;
        return true;
    }
    if (operand->type != JSON_TRUE)
        return FAIL(c, "The operator exists takes true or false");
    /* SNS documents that {"exists": true} matches only a value that is neither null nor empty. */
    size_t node = builder_add(c->b, OP_NOR);
    builder_add(c->b, OP_IS_NULL);
    builder_add_text(c->b, OP_TEXT, slice_from_text(""));
    builder_close(c->b, node);
    return true;
}

/* Compiles a condition that is an object, such as {"prefix": "eu-"}. field is the index
 * of the OP_FIELD node that has the condition. */
static bool
compile_operator(struct compiler *c, size_t field)
{
    struct json_item item;
    bool is_valid;
    if (!json_walk_next(&c->walk, &item))
        return FAIL(c, "An object in a list of conditions must name an operator");
    int index = find_text_operator(c, item.key);
    if (index >= 0)
        is_valid = compile_text_operator(c, index, &item);
    else if (is_word(c, item.key, "anything-but"))
        is_valid = compile_anything_but(c, &item);
    else if (is_word(c, item.key, "numeric"))
        is_valid = compile_numeric(c, &item);
    else if (is_word(c, item.key, "exists"))
        is_valid = compile_exists(c, &item, field);
    else if (is_word(c, item.key, "cidr"))
        is_valid = compile_cidr(c, &item);
    else
        return FAIL(c, "The operator %.*s is unknown", QUOTE(item.key));
    return is_valid && (expect_end(c) || FAIL(c, "A condition may have only one operator"));
}

/* --- Keys --- */

/* Compiles the list of conditions for the key in c->path. depth is 1 for a key at the
 * top level. */
static bool
compile_conditions(struct compiler *c, unsigned depth, struct cost *ret_cost)
{
    struct json_item item;
    uint64_t count = 0;
    if (depth > 1 && c->source == SOURCE_ATTRIBUTES)
        return builder_fail(c->b, "Nested keys require the scope MessageBody");
    size_t field = builder_add_field(c->b, c->source, slice_of(c->path.data, c->path.size));
    c->key_cost = (struct wildcard_cost){0};
    for (; json_walk_next(&c->walk, &item); count++) {
        uint64_t points = c->key_cost.points;
        if (item.type == JSON_ARRAY)
            return FAIL(c, "A list of conditions cannot contain another list");
        if (item.type != JSON_OBJECT)
            add_literal(c, &item);
        else if (!compile_operator(c, field))
            return false;
        if (!has_space(c))
            return false;
        c->key_cost.patterns += c->key_cost.points > points;
    }
    if (count == 0)
        return FAIL(c, "A list must have at least one element");
    builder_close(c->b, field);
    if (c->key_cost.has_wildcard)
        c->wildcard_points += c->key_cost.points * c->key_cost.patterns;
    *ret_cost = (struct cost){.keys = 1, .combinations = count * depth};
    return true;
}

static bool
is_operator(struct compiler *c, struct slice name)
{
    return find_text_operator(c, name) >= 0 || is_word(c, name, "anything-but") ||
           is_word(c, name, "numeric") || is_word(c, name, "exists") || is_word(c, name, "cidr");
}

/* Returns true if the value of a "$or" key is a list of alternatives. c->walk must have just
 * entered the list. The list must have two or more objects, and none of their keys may be an
 * operator. For any other list, "$or" is an ordinary key. */
static bool
has_alternatives(struct compiler *c)
{
    struct json_walk walk = c->walk;
    struct json_item item;
    size_t count = 0;
    for (; json_walk_next(&walk, &item); count++) {
        if (item.type != JSON_OBJECT)
            return false;
        while (json_walk_next(&walk, &item)) {
            if (is_operator(c, item.key))
                return false;
            if (is_container(&item))
                json_walk_skip(&walk);
        }
    }
    return count >= 2;
}

static bool compile_members(struct compiler *c, unsigned depth, struct cost *ret_cost);

/* Compiles an object inside a policy, which must not be empty. */
static bool
compile_object(struct compiler *c, unsigned depth, struct cost *ret_cost)
{
    return compile_members(c, depth, ret_cost) &&
           (ret_cost->keys > 0 || FAIL(c, "A nested object must have at least one key"));
}

static bool
compile_alternatives(struct compiler *c, unsigned depth, struct cost *ret_cost)
{
    struct json_item item;
    size_t any = builder_add(c->b, OP_OR);
    *ret_cost = (struct cost){0};
    while (json_walk_next(&c->walk, &item)) {
        struct cost cost;
        size_t all = builder_add(c->b, OP_AND);
        if (!compile_object(c, depth, &cost))
            return false;
        builder_close(c->b, all);
        ret_cost->keys = max_u64(ret_cost->keys, cost.keys);
        ret_cost->combinations += cost.combinations;
    }
    builder_close(c->b, any);
    return true;
}

static bool
compile_member(struct compiler *c,
               const struct json_item *member,
               unsigned depth,
               struct cost *ret_cost)
{
    if (!is_container(member))
        return FAIL(c, "The key \"%.*s\" needs a list of conditions or nested keys as its value",
                    QUOTE(member->key));
    if (member->type == JSON_ARRAY && is_word(c, member->key, "$or") && has_alternatives(c))
        return compile_alternatives(c, depth, ret_cost);
    size_t outer_size = c->path.size;
    if (depth > 1)
        bytes_put_u8(&c->path, '.');
    json_unescape_loosely(member->key, &c->path);
    if (c->path.size > PATH_BYTES)
        return FAIL(c, "The path of the key \"%.*s\" is longer than %d bytes", QUOTE(member->key),
                    PATH_BYTES);
    bool is_valid = member->type == JSON_OBJECT ? compile_object(c, depth + 1, ret_cost)
                                                : compile_conditions(c, depth, ret_cost);
    c->path.size = outer_size;
    return is_valid;
}

/* Compiles the members of the object that c->walk has just entered. The caller places the resulting
 * nodes below an OP_AND. */
static bool
compile_members(struct compiler *c, unsigned depth, struct cost *ret_cost)
{
    struct json_item member;
    *ret_cost = (struct cost){.keys = 0, .combinations = 1};
    while (json_walk_next(&c->walk, &member)) {
        struct cost cost = {0};
        if (!compile_member(c, &member, depth, &cost))
            return false;
        ret_cost->keys += cost.keys;
        /* The product is capped just above the limit, so that it cannot overflow. */
        ret_cost->combinations =
            min_u64(ret_cost->combinations * cost.combinations, COMBINATIONS_MAX + 1);
    }
    return true;
}

/* --- The policy --- */

/* Checks that text is a JSON object, and starts c->walk inside that object. */
static bool
open_policy(struct compiler *c, struct slice text)
{
    struct json_item item = {.type = JSON_NULL};
    if (text.size > FILTER_TEXT_BYTES)
        return FAIL(c, "The policy has %zu bytes, but the limit is %u", text.size,
                    FILTER_TEXT_BYTES);
    if (!utf8_is_valid(text))
        return FAIL(c, "The policy is not valid UTF-8");
    json_walk_begin(&c->walk, text);
    bool has_value = json_walk_next(&c->walk, &item);
    struct json_walk rest = c->walk;
    if (has_value && is_container(&item))
        json_walk_skip(&rest);
    if (json_walk_is_done(&rest))
        return item.type == JSON_OBJECT || FAIL(c, "The policy must be a JSON object");
    if (rest.depth == JSON_DEPTH_MAX)
        return FAIL(c, "The policy has more than %d levels of nesting", JSON_DEPTH_MAX);
    return FAIL(c, "The policy has a JSON syntax error after %zu bytes",
                text.size - (size_t)(rest.end - rest.at));
}

static bool
compile_policy(struct compiler *c, struct slice text)
{
    struct cost cost;
    if (!open_policy(c, text) || !compile_members(c, 1, &cost))
        return false;
    if (cost.keys > KEYS_MAX)
        return FAIL(c, "The policy has more than %d keys", KEYS_MAX);
    if (cost.combinations > COMBINATIONS_MAX)
        return FAIL(c, "The policy is too complex, because it has too many conditions "
                       "or combinations of values");
    if (c->wildcard_points > WILDCARD_POINTS_MAX)
        return FAIL(c,
                    "The policy is too complex, because its wildcards have %llu points "
                    "and the limit is %d",
                    (unsigned long long)c->wildcard_points, WILDCARD_POINTS_MAX);
    return true;
}

bool
sns_policy_compile(struct builder *b, enum source source, struct slice text)
{
    struct compiler c = {.b = b, .source = source};
    bool is_valid = compile_policy(&c, text);
    bytes_fini(&c.path);
    bytes_fini(&c.scratch);
    bytes_fini(&c.part);
    return is_valid;
}
