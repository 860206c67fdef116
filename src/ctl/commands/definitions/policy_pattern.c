/* Interprets a pattern directly. Each part of it maps the set of positions in the name at which it may
 * begin to the set at which it can end, so nothing backtracks. Every part is read at least once, even
 * if its set is empty, so any name reveals unsupported syntax.
 *
 * The C library's regcomp() lacks lookahead, which policies often use to exclude names. */
#include "ctl/commands/definitions/policy_pattern.h"

#include "base/text/text.h"

#include <stdlib.h>
#include <string.h>

#define SET_SIZE    256
#define SET_WORDS   (SET_SIZE / 64)
#define DEPTH_MAX   32
#define STEPS_MAX   100000
#define REPEATS_MAX 65535

/* A set of positions or of bytes. */
struct set {
    uint64_t words[SET_WORDS];
};

struct matcher {
    const char *at; /* The unread part of the pattern. */
    struct slice name;
    unsigned depth;
    unsigned steps;
    bool ignores_case;
    bool needs_ascii; /* True if the pattern depends on a table of letters or spaces. */
    bool is_unknown;
};

static struct set match_alternatives(struct matcher *m, struct set from);

static bool
set_has(const struct set *s, size_t i)
{
    return s->words[i / 64] >> i % 64 & 1;
}

static void
set_add(struct set *s, size_t i)
{
    s->words[i / 64] |= UINT64_C(1) << i % 64;
}

/* Adds `more` to s. Returns true if s has grown. */
static bool
set_merge(struct set *s, struct set more)
{
    uint64_t added = 0;
    for (size_t i = 0; i < SET_WORDS; i++) {
        added |= more.words[i] & ~s->words[i];
        s->words[i] |= more.words[i];
    }
    return added != 0;
}

static bool
set_is_empty(struct set s)
{
    return !set_merge(&(struct set){{0}}, s);
}

static struct set
all_positions(const struct matcher *m)
{
    struct set all = {{0}};
    for (size_t i = 0; i <= m->name.size; i++)
        set_add(&all, i);
    return all;
}

static bool
skip(struct matcher *m, const char *text)
{
    bool is_next = strncmp(m->at, text, strlen(text)) == 0;
    m->at += is_next ? strlen(text) : 0;
    return is_next;
}

/* --- Bytes --- */

static bool
is_letter(size_t c)
{
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
}

static bool
is_word_byte(size_t c)
{
    return is_letter(c) || ascii_is_digit((uint8_t)c) || c == '_';
}

/* Reads a byte or an escape sequence, and adds its bytes to the set. Returns the byte, or -1 for a
 * sequence such as \d. */
static int
read_bytes(struct matcher *m, struct set *bytes)
{
    bool is_escaped = skip(m, "\\");
    uint8_t c = (uint8_t)*m->at, kind = ascii_to_lower(c);
    m->at += c != 0;
    m->needs_ascii |= is_escaped && (kind == 'w' || kind == 's');
    if (is_escaped && (kind == 'd' || kind == 'w' || kind == 's')) {
        for (size_t i = 0; i < SET_SIZE; i++)
            if ((kind == 'd'   ? ascii_is_digit((uint8_t)i)
                 : kind == 'w' ? is_word_byte(i)
                               : i == ' ' || (i >= '\t' && i <= '\r')) == (c == kind))
                set_add(bytes, i);
        return -1;
    }
    m->is_unknown |= c == 0 || (is_escaped && (is_letter(c) || ascii_is_digit(c)));
    set_add(bytes, c);
    return c;
}

/* Reads the members of a bracket expression and its closing bracket. */
static void
read_members(struct matcher *m, struct set *bytes)
{
    do {
        m->is_unknown |= skip(m, "[:") || skip(m, "[.") || skip(m, "[=");
        int low = read_bytes(m, bytes);
        if (m->at[0] != '-' || m->at[1] == ']')
            continue;
        m->at++;
        m->is_unknown |= m->at[0] == '[';
        int high = read_bytes(m, bytes);
        m->is_unknown |= low < 0 || high < low;
        for (int c = low; c >= 0 && c <= high; c++)
            set_add(bytes, (size_t)c);
    } while (!m->is_unknown && !skip(m, "]"));
}

static struct set
match_byte(struct matcher *m, struct set from)
{
    struct set bytes = {{0}}, to = {{0}};
    bool is_negated = true;
    m->is_unknown |= skip(m, "[:") || skip(m, "[.") || skip(m, "[=");
    if (skip(m, ".")) {
        set_add(&bytes, '\n');
    } else if (skip(m, "[")) {
        is_negated = skip(m, "^");
        read_members(m, &bytes);
    } else {
        is_negated = false;
        (void)read_bytes(m, &bytes);
    }
    for (size_t i = 0; i < m->name.size; i++) {
        size_t c = m->name.data[i], other = m->ignores_case && is_letter(c) ? c ^ 0x20 : c;
        if (set_has(&from, i) && (set_has(&bytes, c) || set_has(&bytes, other)) != is_negated)
            set_add(&to, i + 1);
    }
    return to;
}

/* --- Groups and assertions --- */

/* Reads the rest of a group. */
static struct set
match_group(struct matcher *m, struct set from)
{
    m->is_unknown |= ++m->depth > DEPTH_MAX;
    struct set to = m->is_unknown ? from : match_alternatives(m, from);
    m->is_unknown |= !skip(m, ")");
    m->depth--;
    return to;
}

static struct set
match_lookaround(struct matcher *m, struct set from, bool is_behind, bool is_positive)
{
    const char *begin = m->at;
    const struct set ends = match_group(m, is_behind ? all_positions(m) : (struct set){{0}});
    struct set to = {{0}};
    for (size_t i = 0; i <= m->name.size && !m->is_unknown; i++) {
        struct set here = {{0}};
        if (!set_has(&from, i))
            continue;
        set_add(&here, i);
        m->at = is_behind ? m->at : begin;
        if ((is_behind ? set_has(&ends, i) : !set_is_empty(match_group(m, here))) == is_positive)
            set_add(&to, i);
    }
    return to;
}

/* `kind` is the last character of the anchor. */
static bool
is_anchored(struct slice name, size_t i, char kind)
{
    if (kind == '^' || kind == 'A')
        return i == 0;
    if (kind == 'b' || kind == 'B')
        return ((i > 0 && is_word_byte(name.data[i - 1])) !=
                (i < name.size && is_word_byte(name.data[i]))) == (kind == 'b');
    return i == name.size || (kind != 'z' && i + 1 == name.size && name.data[i] == '\n');
}

static struct set
match_anchor(struct matcher *m, struct set from, char kind)
{
    struct set to = {{0}};
    m->needs_ascii |= kind == 'b' || kind == 'B';
    for (size_t i = 0; i <= m->name.size; i++)
        if (set_has(&from, i) && is_anchored(m->name, i, kind))
            set_add(&to, i);
    return to;
}

static struct set
match_atom(struct matcher *m, struct set from)
{
    static const char *const anchors[] = {"^", "$", "\\A", "\\Z", "\\z", "\\b", "\\B"};
    m->is_unknown |= ++m->steps > STEPS_MAX || strchr("*+?{", *m->at) != NULL;
    for (size_t i = 0; i < sizeof anchors / sizeof anchors[0]; i++)
        if (skip(m, anchors[i]))
            return match_anchor(m, from, m->at[-1]);
    if (skip(m, "(?=") || skip(m, "(?!") || skip(m, "(?<=") || skip(m, "(?<!"))
        return match_lookaround(m, from, m->at[-2] == '<', m->at[-1] == '=');
    return skip(m, "(?:") || skip(m, "(") ? match_group(m, from) : match_byte(m, from);
}

/* --- Repetition and sequences --- */

static unsigned long
read_count(struct matcher *m)
{
    char *end;
    m->is_unknown |= !ascii_is_digit((uint8_t)*m->at);
    unsigned long count = strtoul(m->at, &end, 10);
    m->is_unknown |= count > REPEATS_MAX;
    m->at = end;
    return count;
}

/* Returns false if no quantifier follows. A lazy one matches the same names as a greedy one. */
static bool
read_quantifier(struct matcher *m, unsigned long *ret_min, unsigned long *ret_max)
{
    if (skip(m, "{")) {
        *ret_min = *ret_max = read_count(m);
        if (skip(m, ","))
            *ret_max = *m->at == '}' ? UINT32_MAX : read_count(m);
        m->is_unknown |= !skip(m, "}") || *ret_max < *ret_min;
    } else if (skip(m, "*") || skip(m, "+") || skip(m, "?")) {
        *ret_min = m->at[-1] == '+';
        *ret_max = m->at[-1] == '?' ? 1 : UINT32_MAX;
    } else {
        return false;
    }
    (void)skip(m, "?");
    return true;
}

static struct set
match_repeated(struct matcher *m, struct set from)
{
    const char *atom = m->at;
    unsigned long min, max;
    struct set next = match_atom(m, from);
    if (!read_quantifier(m, &min, &max))
        return next;
    const char *end = m->at;
    struct set to = min == 0 ? from : (struct set){{0}};
    for (unsigned long count = 1; count <= max && !m->is_unknown; count++) {
        if (count >= min && !set_merge(&to, next))
            break;
        m->at = atom;
        next = match_atom(m, next);
    }
    m->at = end;
    return to;
}

static struct set
match_alternatives(struct matcher *m, struct set from)
{
    struct set to = {{0}};
    do {
        struct set next = from;
        while (!m->is_unknown && *m->at != '\0' && *m->at != '|' && *m->at != ')')
            next = match_repeated(m, next);
        (void)set_merge(&to, next);
    } while (!m->is_unknown && skip(m, "|"));
    return to;
}

enum pattern_result
pattern_search(const char *pattern, struct slice name)
{
    struct matcher m = {.at = pattern, .name = name};
    if (name.size >= SET_SIZE)
        return PATTERN_UNKNOWN;
    m.ignores_case = m.needs_ascii = skip(&m, "(?i)");
    bool is_found = !set_is_empty(match_alternatives(&m, all_positions(&m)));
    for (size_t i = 0; m.needs_ascii && i < name.size; i++)
        m.is_unknown |= name.data[i] >= 0x80;
    if (m.is_unknown || *m.at != '\0')
        return PATTERN_UNKNOWN;
    return is_found ? PATTERN_MATCHES : PATTERN_DIFFERS;
}
