/* Recognizes the usual mistakes by their form. A generated secret has none of these forms. */
#include "base/user/secret.h"

#include "base/text/split.h"
#include "base/text/text.h"
#include "base/text_file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define WHITESPACE " \t\n\r\v\f"
#define UPPER_CASE "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define LOWER_CASE "abcdefghijklmnopqrstuvwxyz"
#define NAME_BYTES UPPER_CASE "0123456789_"
#define BASE64     UPPER_CASE LOWER_CASE "0123456789+/="
#define HIDDEN     "(not shown, because it may be a secret)"
#define GENERATE   "generate one with 'openssl rand -hex 16'"

static constexpr size_t PEM_LINE_BYTES = 64;
/* A name of this length without an underscore is more likely a secret. */
static constexpr size_t RANDOM_MIN_BYTES = 16;

static bool
is_in(uint8_t c, const char *set)
{
    return c != 0 && strchr(set, c) != NULL;
}

/* Returns the number of bytes at the start of text that are in the set. */
static size_t
span(struct slice text, const char *set)
{
    size_t size = 0;
    while (size < text.size && is_in(text.data[size], set))
        size++;
    return size;
}

static struct slice
trim(struct slice text)
{
    text = slice_after(text, span(text, WHITESPACE));
    while (text.size > 0 && is_in(text.data[text.size - 1], WHITESPACE))
        text.size--;
    return text;
}

/* Removes the quotes of a shell's assignment, unless their contents would need a shell to read. */
static struct slice
unquote(struct slice value)
{
    if (value.size < 2 || !is_in(value.data[0], "'\"") ||
        value.data[value.size - 1] != value.data[0])
        return value;
    struct slice inner = slice_of(value.data + 1, value.size - 2);
    for (size_t i = 0; i < inner.size; i++)
        if (is_in(inner.data[i], "'\"\\"))
            return value;
    return inner;
}

struct slice
secret_unwrap(struct slice text)
{
    struct slice value = {0};
    size_t count = 0;
    (void)slice_skip_prefix(&text, TEXT_FILE_BOM);
    for (struct slice rest = text; rest.size > 0;) {
        struct slice line = trim(split_next(&rest, '\n'));
        (void)slice_skip_prefix(&line, "export ");
        if (slice_skip_prefix(&line, "HOLDFAST_ACCESS_KEY=")) {
            value = unquote(line);
            count++;
        }
    }
    return count == 1 ? value : trim(text);
}

bool
secret_begins_with_quote(struct slice text)
{
    static const char *const marks[] = {"\"", "'", "\u201c", "\u201e", "\u2018"};
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++)
        if (slice_begins_with(text, marks[i]))
            return true;
    return false;
}

bool
secret_is_quoted(struct slice text)
{
    /* A generated password may begin with a straight quotation mark. */
    return secret_begins_with_quote(text) &&
           (text.data[0] > 0x7f || text.data[text.size - 1] == text.data[0]);
}

bool
secret_has_comment(struct slice text)
{
    for (size_t i = 0; i < text.size; i++)
        if (text.data[i] == '#' && ((i > 0 && is_in(text.data[i - 1], " \t")) ||
                                    (i + 1 < text.size && is_in(text.data[i + 1], " \t"))))
            return true;
    return false;
}

static bool
contains_pair(struct slice text, const char *open, const char *close)
{
    for (; text.size > 0; text = slice_after(text, 1))
        if (slice_begins_with(text, open))
            return slice_contains(text, slice_from_text(close));
    return false;
}

bool
secret_is_template(struct slice text)
{
    static const char *const starts[] = {"${", "{{", "$(", "<"};
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++)
        if (slice_begins_with(text, starts[i]))
            return true;
    if (contains_pair(text, "${", "}") || contains_pair(text, "{{", "}}"))
        return true;
    bool is_windows = slice_skip_prefix(&text, "%");
    if (!is_windows && !slice_skip_prefix(&text, "$"))
        return false;
    (void)slice_skip_prefix(&text, "env:"); /* PowerShell */
    size_t size = span(text, NAME_BYTES);
    return size > 0 && slice_equal_text(slice_after(text, size), is_windows ? "%" : "");
}

/* Returns true for a name that a generated secret is unlikely to begin with. */
static bool
is_secret_name(struct slice name)
{
    static const char *const endings[] = {"secret", "password", "pass", "token", "key"};
    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
        size_t size = strlen(endings[i]);
        if (name.size >= size &&
            strncasecmp((const char *)name.data + name.size - size, endings[i], size) == 0)
            return true;
    }
    return span(name, NAME_BYTES) == name.size && slice_contains(name, slice_from_text("_"));
}

/* Returns true for a line such as SHOP_SECRET=value or "password: value". The padding of base64 is
 * no assignment. */
static bool
is_assignment(struct slice text)
{
    if (slice_contains(text, slice_from_text("HOLDFAST_ACCESS_KEY")))
        return true;
    (void)(slice_skip_prefix(&text, "export ") || slice_skip_prefix(&text, "set "));
    struct slice name = slice_of(text.data, span(text, NAME_BYTES LOWER_CASE "-."));
    struct slice rest = trim(slice_after(text, name.size));
    return is_secret_name(name) && span(rest, "=") < rest.size &&
           (slice_begins_with(rest, "=") || slice_begins_with(rest, ": "));
}

static bool
is_example(struct slice text)
{
    static const char *const words[] = {"changeme",   "change-me",  "change_me",  "replaceme",
                                        "replace-me", "replace_me", "placeholder"};
    for (; text.size > 0; text = slice_after(text, 1))
        for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
            if (text.size >= strlen(words[i]) &&
                strncasecmp((const char *)text.data, words[i], strlen(words[i])) == 0)
                return true;
    return false;
}

const char *
secret_find_error(struct slice secret, bool allows_examples)
{
    if (secret_is_template(secret))
        return "the secret is a placeholder that nothing has expanded: give the secret itself, "
               "or " GENERATE;
    if (!allows_examples && is_example(secret))
        return "the secret is a placeholder: " GENERATE;
    if (secret_is_quoted(secret))
        return "the secret is in quotes, which would become a part of it: remove them";
    if (secret_has_comment(secret))
        return "the secret has a # comment, which would become a part of it: remove the comment";
    if (is_assignment(secret))
        return "the secret is a line NAME=VALUE: give only the value";
    return NULL;
}

bool
secret_is_pem(const char *text)
{
    size_t size = strspn(text, BASE64 "\r\n");
    return strstr(text, "-----BEGIN") != NULL ||
           (text[0] != '/' && text[size] == '\0' && size >= PEM_LINE_BYTES);
}

static bool
has_file_extension(const char *path)
{
    static const char *const known[] = {".key",    ".pem",    ".json", ".secret",
                                        ".bundle", ".invite", ".txt"};
    const char *extension = strrchr(path, '.');
    for (size_t i = 0; extension != NULL && i < sizeof known / sizeof known[0]; i++)
        if (strcmp(extension, known[i]) == 0)
            return strpbrk(path, ":\n") == NULL;
    return false;
}

const char *
secret_shown_path(const char *path)
{
    char first[PATH_MAX];
    int error = errno;
    size_t size = strspn(path, "/");
    size += strcspn(path + size, "/");
    (void)snprintf(first, sizeof first, "%.*s", (int)size, path);
    bool is_path = has_file_extension(path) || access(first, F_OK) == 0;
    errno = error;
    return is_path ? path : HIDDEN;
}

const char *
secret_shown_variable(const char *name)
{
    size_t size = strspn(name, NAME_BYTES);
    bool is_name = name[size] == '\0' && (size < RANDOM_MIN_BYTES || strchr(name, '_') != NULL);
    return is_name ? name : HIDDEN;
}
