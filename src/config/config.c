/* Parses and validates the configuration. The inih library splits the lines of the file,
 * and keys.def defines the type, range and default of each key.
 *
 * The sources are read in order of precedence (enum source). The first source that has a
 * key determines its value, and later sources are ignored for that key. */
#include "config/config.h"

#include "base/limits.h"
#include "base/mem.h"
#include "base/text/key_token.h"
#include "base/text/printable.h"
#include "base/text/quantity.h"
#include "base/text/split.h"
#include "base/text_file.h"
#include "base/user/secret.h"
#include "cluster/address.h"
#include "config/keys.h"
#include "protocol/websocket/handshake.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <ini.h>
#include <netinet/in.h>
#include <openssl/evp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FILE_MAX_BYTES         (1u << 20)
#define LINE_MAX_BYTES         190 /* inih truncates lines at 200 bytes. */
#define WHITESPACE             " \t\n\r\v\f"
#define VARIABLE_BYTES         64 /* The buffer size for the name of an environment variable. */
#define SECRET_MAX_BYTES       160
#define ADMIN_SECRET_MIN_BYTES 16
#define LABEL_MAX_BYTES        64

enum source { SOURCE_NONE, SOURCE_PROGRAM, SOURCE_ENVIRONMENT, SOURCE_FILE };

#define LISTENER_ROW(id, key, name, protocol, tls_key, port) {key, name, tls_key, port},

const struct listener_info LISTENER_INFO[] = {LISTENERS(LISTENER_ROW)};

static const struct key KEYS[] = {
#define SECTION(title)
#define KEY(text, kind, field, ...)                                                                \
    {.name = text, .type = kind, .offset = offsetof(struct config, field), __VA_ARGS__},
#include "config/keys.def"
#undef KEY
#undef SECTION
};
#define KEY_COUNT (sizeof KEYS / sizeof KEYS[0])

struct reading {
    bool lacks_file; /* True if the file of a secret could not be read. */
    struct config *config;
    struct slice rest;        /* The lines of the file that inih has not read yet. */
    int line;                 /* The number of the line that was read last. */
    int bad_line;             /* The number of the line with the first error. */
    char what[400];           /* The message for the first invalid key, value or section. */
    enum source source;       /* The source that is being read. */
    bool allows_weak_secrets; /* True if a secret may be short or a placeholder. */
    /* The source that has set each key and each queue setting. */
    enum source key_sources[KEY_COUNT];
    enum source setting_sources[SETTING_COUNT];
};

static bool fail(struct reading *r, const char *format, ...) PRINTF_LIKE(2, 3);

static bool
fail(struct reading *r, const char *format, ...)
{
    if (r->what[0] == '\0') {
        va_list args;
        va_start(args, format);
        (void)vsnprintf(r->what, sizeof r->what, format, args);
        va_end(args);
        r->bad_line = r->line;
    }
    return false;
}

static bool
parse_number(const struct key *key, const char *text, uint64_t *ret_value)
{
    return quantity_parse(slice_from_text(text), quantity_unit_of(key->name), ret_value) &&
           *ret_value >= key->min && *ret_value <= key->max;
}

static bool
parse_switch(const char *text, bool *ret_value)
{
    *ret_value = strcmp(text, "yes") == 0;
    return *ret_value || strcmp(text, "no") == 0;
}

/* Strips leading and trailing whitespace from a list element in place. */
static char *
trim(char *item)
{
    item += strspn(item, WHITESPACE);
    size_t size = strlen(item);
    while (size > 0 && strchr(WHITESPACE, item[size - 1]) != NULL)
        item[--size] = '\0';
    return item;
}

bool
config_is_address(const char *text)
{
    struct address address;
    /* No host has these. In a list, they are an attempt to quote or comment out an element. */
    for (const char *at = text; *at != '\0'; at++)
        if (!isascii(*at) || strchr("#\"'", *at) != NULL)
            return false;
    return strlen(text) < ADDRESS_TEXT_MAX && address_parse(text, &address) == ST_OK;
}

bool
config_is_host(const char *text)
{
    struct in6_addr v6;
    size_t size = strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._");
    return (text[size] == '\0' && size > 0 && size <= CONFIG_HOST_BYTES) ||
           inet_pton(AF_INET6, text, &v6) == 1;
}

/* Returns true if a client can select this queue name as the first label of a host
 * name. */
static bool
is_queue(const char *text)
{
    static const char domain[] = "queue.example.net";
    char host[LINE_MAX_BYTES + sizeof domain + 1];
    char name[64];
    size_t size = 0;
    (void)snprintf(host, sizeof host, "%s.%s", text, domain);
    return http_queue_name(slice_from_text(host), domain, name, &size) == ST_OK &&
           size == strlen(text) && memcmp(name, text, size) == 0;
}

/* Parses a list such as "1=host:port,2=host:port" and appends its entries to
 * members. */
static bool
parse_members(struct rlog_members *members, char *text)
{
    char *rest = text;
    char *item;
    while ((item = strsep(&rest, ",")) != NULL) {
        char *equals = strchr(item, '=');
        struct rlog_member m = {.is_voter = true};
        if (equals == NULL || members->count == RLOG_MEMBERS_MAX)
            return false;
        *equals = '\0';
        const char *address = trim(equals + 1);
        if (!quantity_parse_integer(trim(item), &m.id) || m.id == 0 ||
            !config_is_address(address) || strlen(address) >= sizeof m.address)
            return false;
        for (uint32_t i = 0; i < members->count; i++)
            if (members->members[i].id == m.id)
                return false;
        memcpy(m.address, address, strlen(address) + 1);
        members->members[members->count++] = m;
    }
    return true;
}

static bool
parse_listen(struct config_listen *l, char *text)
{
    char *rest = text;
    char *item;
    while ((item = strsep(&rest, ",")) != NULL) {
        item = trim(item);
        if (!config_is_address(item) || l->count == CONFIG_LISTEN_MAX)
            return false;
        l->addresses[l->count++] = mem_copy_text(item);
    }
    return true;
}

static bool
parse_networks(struct ip_networks *networks, char *text)
{
    char *rest = text[0] == '\0' ? NULL : text;
    char *item;
    while ((item = strsep(&rest, ",")) != NULL)
        if (!ip_networks_add(networks, slice_from_text(trim(item))))
            return false;
    return true;
}

/* Records an error that names the invalid value and the expected form. Returns
 * false. */
static bool
reject_value(struct reading *r, const struct key *key, const char *value)
{
    static const char *const wanted[] = {
        [KEY_TEXT] = "a non-empty string",
        [KEY_ADDRESS] = "HOST:PORT",
        [KEY_HOST] = "a host name or an IP address, without a port",
        [KEY_QUEUE] = "a queue name",
        [KEY_LABEL] = "at most 64 bytes of printable text",
        [KEY_SWITCH] = "yes or no",
        [KEY_LISTEN] = "IP:PORT or a list of them",
        [KEY_MEMBERS] = "a list of ID=HOST:PORT",
        [KEY_NETWORKS] = "up to 32 IP addresses or networks such as 192.0.2.0/24, but not /0",
        [KEY_LEVEL] = "error, warn, info or debug",
        [KEY_FORMAT] = "logfmt or json",
    };
    return fail(r, "%s: invalid value '%s': expected %s", key->name, value,
                key->type == KEY_NUMBER
                    ? quantity_describe(key->min, key->max, quantity_unit_of(key->name)).text
                    : wanted[key->type]);
}

bool
config_parse_access_key(const char *text, struct slice *ret_id, struct slice *ret_secret)
{
    const char *colon = strchr(text, ':');
    if (colon == NULL)
        return false;
    *ret_id = slice_of(text, (size_t)(colon - text));
    *ret_secret = slice_from_text(colon + 1);
    return key_id_is_valid(*ret_id) && key_secret_is_valid(*ret_secret);
}

/* Returns the reason why value is not valid for a secret key, or NULL if it is valid. */
static const char *
find_secret_error(const struct reading *r, const struct key *key, const char *value, bool is_line)
{
    struct slice id, secret = slice_from_text(value);
    if (secret.size == 0 || secret.size > SECRET_MAX_BYTES || strchr(value, '\n') != NULL)
        return "expected one line of 1 to 160 bytes";
    bool is_pair = key->type == KEY_ACCESS_KEY && config_parse_access_key(value, &id, &secret);
    const char *error =
        secret_find_error(is_pair ? secret : slice_from_text(value), r->allows_weak_secrets);
    /* A cluster can never change its token, so a secret's file or a variable must be able to state
     * any token. main() judges those only for a node without data. */
    if (key->type == KEY_SECRET)
        return is_line ? error : NULL;
    if (error != NULL)
        return error;
    if (!is_pair)
        return KEY_PAIR_RULE;
    if (!r->allows_weak_secrets && secret.size < ADMIN_SECRET_MIN_BYTES)
        return "the secret has fewer than 16 characters: generate one with 'openssl "
               "rand -hex 16'";
    return NULL;
}

static char **
text_field(struct config *c, const struct key *key)
{
    return (char **)(void *)((char *)c + key->offset);
}

/* Sets a secret key. An error message begins with `origin` and omits the value. is_line is true if
 * the value stands in the configuration file itself. */
static bool
set_secret(
    struct reading *r, const struct key *key, const char *origin, const char *value, bool is_line)
{
    struct slice text = slice_from_text(value);
    if (key->type == KEY_ACCESS_KEY)
        text = secret_unwrap(text);
    char *secret = memcpy(mem_calloc(1, text.size + 1), text.data, text.size);
    *text_field(r->config, key) = secret;
    const char *error = find_secret_error(r, key, secret, is_line);
    return error == NULL || fail(r, "%s: %s", origin, error);
}

/* Handles a key such as cluster-token-file. Reads the file at path, and uses its
 * contents as the value of the key in the preceding row of KEYS. */
static bool
set_secret_file(struct reading *r, const struct key *file_key, const char *path)
{
    struct bytes text = {.is_secret = true};
    char origin[256];
    (void)snprintf(origin, sizeof origin, "%s: %s", file_key->name, secret_shown_path(path));
    *text_field(r->config, file_key) = mem_copy_text(path);
    enum status st = text_file_read(path, 4096, &text);
    r->lacks_file |= st == ST_IO && r->what[0] == '\0';
    bool is_valid = st == ST_OK
                        ? set_secret(r, file_key - 1, origin, trim((char *)text.data), false)
                        : fail(r, "%s: %s", origin, text_file_error(st));
    bytes_fini(&text);
    return is_valid;
}

static void
append_text(char **field, const char *value)
{
    struct bytes text = {0};
    if (*field != NULL)
        bytes_printf(&text, "%s,", *field);
    bytes_put(&text, value, strlen(value) + 1);
    mem_free(*field);
    *field = (char *)text.data;
}

static bool
is_label(const char *text)
{
    size_t at = 0, size = 0;
    while (text[at] != '\0' && printable_next(slice_from_text(text + at), &size))
        at += size;
    return text[at] == '\0' && at <= LABEL_MAX_BYTES;
}

static bool
set_key(struct reading *r, const struct key *key, const char *value)
{
    void *field = (char *)r->config + key->offset;
    char *scratch = mem_copy_text(value);
    bool is_valid = true;
    switch (key->type) {
    case KEY_SECRET:
    case KEY_ACCESS_KEY:
        mem_free_secret(scratch);
        return set_secret(r, key, key->name, value, r->source == SOURCE_FILE);
    case KEY_SECRET_FILE:
        mem_free(scratch);
        return set_secret_file(r, key, value);
    case KEY_TEXT_LIST:
        append_text(field, value);
        is_valid = true;
        break;
    case KEY_ADDRESS:
    case KEY_HOST:
    case KEY_QUEUE:
    case KEY_LABEL:
    case KEY_TEXT:
        mem_free(*(char **)field);
        *(char **)field = mem_copy_text(value);
        is_valid = value[0] == '\0'           ? !key->is_required
                   : key->type == KEY_ADDRESS ? config_is_address(value)
                   : key->type == KEY_HOST    ? config_is_host(value)
                   : key->type == KEY_QUEUE   ? is_queue(value)
                   : key->type == KEY_LABEL   ? is_label(value)
                                              : true;
        break;
    case KEY_NUMBER:
        is_valid = parse_number(key, value, field);
        break;
    case KEY_SWITCH:
        is_valid = parse_switch(value, field);
        break;
    case KEY_LISTEN:
        is_valid = parse_listen(field, scratch);
        break;
    case KEY_MEMBERS:
        is_valid = parse_members(field, scratch);
        break;
    case KEY_NETWORKS:
        is_valid = parse_networks(field, scratch);
        break;
    case KEY_LEVEL:
        is_valid = log_level_parse(value, field) == ST_OK;
        break;
    case KEY_FORMAT:
        is_valid = log_format_parse(value, field) == ST_OK;
        break;
    }
    mem_free(scratch);
    return is_valid || reject_value(r, key, value);
}

/* Returns true if the configuration can give new queues a default for this setting. */
static bool
is_configurable(enum setting_id id)
{
    return id != SETTING_COUNT && !setting_info(id)->is_per_queue;
}

static bool
set_setting(struct reading *r, const char *name, const char *value)
{
    enum setting_id id = setting_find(slice_from_text(name));
    uint64_t number = 0;
    /* If a line lacks its '=' or its key, the name can be a secret in base64. */
    if (!is_configurable(id) && name[strspn(name, "abcdefghijklmnopqrstuvwxyz-_")] != '\0')
        return fail(r, "unknown key: a key has only lower-case letters and hyphens");
    if (!is_configurable(id))
        return fail(r, "unknown key '%s'", name);
    if (r->config->has_setting[id] && r->setting_sources[id] != r->source)
        return true;
    r->setting_sources[id] = r->source;
    if (id >= SETTING_BASE_COUNT) {
        char range[SETTING_RANGE_BYTES];
        setting_describe(id, range);
        if (setting_parse(id, slice_from_text(value), &number) != ST_OK)
            return fail(r, "%s: the value is %s", name, range);
    } else if (setting_parse(id, slice_from_text(value), &number) != ST_OK) {
        /* The configuration file may specify a higher value than clients can set. */
        const struct key key = {
            .name = name, .type = KEY_NUMBER, .min = 1, .max = setting_hard_max(id)};
        if (!parse_number(&key, value, &number))
            return reject_value(r, &key, value);
    }
    r->config->settings[id] = number;
    r->config->has_setting[id] = true;
    bytes_printf(&r->config->listing, "%s = %s\n", name, value);
    return true;
}

/* Returns true if text starts with the name of the key or of its variable, and a separator. */
static bool
starts_with_key(const char *text, const char *key)
{
    for (; *key != '\0'; text++, key++)
        if ((*text == '_' ? '-' : tolower((unsigned char)*text)) != *key)
            return false;
    return strspn(text, "=:" WHITESPACE) > 0;
}

/* Rejects a value in which a secret follows because a line break is missing. Errors, log lines and
 * the listing would show that secret as a part of the value. */
static bool
check_single_key(struct reading *r, const char *name, const char *value)
{
    for (const struct key *key = KEYS; key < KEYS + KEY_COUNT; key++) {
        if ((key->type != KEY_SECRET && key->type != KEY_ACCESS_KEY) ||
            strcmp(key->name, name) == 0)
            continue;
        for (const char *at = value; *at != '\0'; at++)
            if (starts_with_key(at, key->name))
                return fail(r, "the value contains the key %s: put each key on its own line",
                            key->name);
    }
    return true;
}

/* Rejects a path that only a shell would understand, and a secret that stands in place of a path.
 * Errors, log lines and the listing would show the secret. */
static bool
check_path(struct reading *r, const struct key *key, const char *value)
{
    struct slice id, secret;
    bool is_key = key->offset == offsetof(struct config, one_time_key_file) &&
                  config_parse_access_key(value, &id, &secret);
    bool is_path = key->values != NULL && strcmp(key->values, "path") == 0;
    if (is_path &&
        (value[0] == '~' || value[0] == '$' || secret_is_template(slice_from_text(value))))
        return fail(r, "%s: nothing expands a ~ or a variable here: write the full path",
                    key->name);
    return !(is_key || (is_path && secret_is_pem(value))) ||
           fail(r, "%s: the value is the contents of a file: save it in one, and give its path",
                key->name);
}

/* Sets a key or a queue setting, unless a source of higher precedence has set it. */
static bool
set_value(struct reading *r, const char *name, const char *value)
{
    for (size_t i = 0; i < KEY_COUNT; i++) {
        if (strcmp(KEYS[i].name, name) != 0)
            continue;
        /* Only --dev opens this listener, because its clients send their secrets in plaintext. */
        if (KEYS[i].offset == offsetof(struct config, listen[LISTENER_MANAGEMENT]) &&
            r->source != SOURCE_PROGRAM)
            break;
        /* Keys such as cluster-token and cluster-token-file set the same value, so they
         * share one element of key_sources. */
        size_t row = KEYS[i].type == KEY_SECRET_FILE ? i - 1 : i;
        enum source earlier = r->key_sources[row];
        if (earlier != SOURCE_NONE && earlier != r->source)
            return true;
        if (earlier != SOURCE_NONE && KEYS[i].type != KEY_LISTEN && KEYS[i].type != KEY_MEMBERS &&
            KEYS[i].type != KEY_NETWORKS && KEYS[i].type != KEY_TEXT_LIST)
            return fail(r, "%s is set more than once", KEYS[row].name);
        r->key_sources[row] = r->source;
        bool is_secret = KEYS[i].type == KEY_SECRET || KEYS[i].type == KEY_ACCESS_KEY;
        if (!is_secret && !check_path(r, &KEYS[i], value))
            return false;
        bytes_printf(&r->config->listing, "%s = %s\n", name, is_secret ? "(hidden)" : value);
        return set_key(r, &KEYS[i], value);
    }
    return set_setting(r, name, value);
}

/* Rejects quotes and a comment instead of removing them, because a running node may have them in
 * its data directory's name or its token. The message omits the line, which may have a secret. */
static bool
check_plain(struct reading *r, const char *name, const char *value)
{
    struct slice text = slice_from_text(value);
    bool is_token = strcmp(name, "cluster-token") == 0;
    const char *other = is_token ? "a cluster already has this token, use cluster-token-file"
                                 : "a data-dir in use has this name, rename that directory";
    if (secret_begins_with_quote(text))
        return fail(r, "the value is in quotes: remove them. If %s", other);
    if (slice_begins_with(text, "\u00a0"))
        return fail(r, "the value begins with a no-break space: type a normal space");
    /* The name of a group may contain a '#'. */
    if (strcmp(name, "sign-in-groups") == 0 && strchr(value, '=') != NULL)
        text = slice_from_text(strrchr(value, '='));
    if (slice_begins_with(text, "#") || secret_has_comment(text))
        return fail(r, "a # comment follows the value: move it to its own line. If %s", other);
    return true;
}

static int
line_cb(void *ctx, const char *section, const char *name, const char *value)
{
    struct reading *r = ctx;
    if (section[0] != '\0')
        return fail(r, "section '[%s]': sections are not supported", section);
    value = value == NULL ? "" : value;
    return check_single_key(r, name, value) && check_plain(r, name, value) &&
           set_value(r, name, value);
}

static void
name_variable(const char *key, char ret_name[VARIABLE_BYTES])
{
    (void)snprintf(ret_name, VARIABLE_BYTES, "HOLDFAST_%s", key);
    for (char *at = ret_name; *at != '\0'; at++)
        *at = (char)(*at == '-' ? '_' : toupper((unsigned char)*at));
}

static enum status
read_variable(struct reading *r, const char *key, char *error, size_t error_size)
{
    char name[VARIABLE_BYTES];
    name_variable(key, name);
    const char *text = getenv(name);
    if (text == NULL)
        return ST_OK;
    char *copy = mem_copy_text(text);
    const char *value = trim(copy);
    /* Docker's --env-file and a list in a Compose file keep the quotes around a value. */
    bool has_quotes = secret_is_quoted(slice_from_text(value)) && strcmp(key, "cluster-token") != 0;
    bool is_valid = has_quotes ? fail(r, "the value is in quotes: remove them")
                               : value[0] == '\0' ||
                                     (check_single_key(r, key, value) && set_value(r, key, value));
    mem_free_secret(copy);
    if (!is_valid)
        (void)snprintf(error, error_size, "%s: %s", name, r->what);
    return is_valid ? ST_OK : ST_INVALID;
}

/* Reads the variables of all known keys. Other variables that begin with HOLDFAST_ are not
 * errors, because the client libraries and Kubernetes also use that prefix. */
static enum status
read_environment(struct reading *r, char *error, size_t error_size)
{
    enum status st = ST_OK;
    r->source = SOURCE_ENVIRONMENT;
    for (size_t i = 0; i < KEY_COUNT && st == ST_OK; i++)
        st = read_variable(r, KEYS[i].name, error, error_size);
    for (enum setting_id id = 0; id < SETTING_COUNT && st == ST_OK; id++)
        if (is_configurable(id))
            st = read_variable(r, setting_info(id)->name, error, error_size);
    return st;
}

static enum status
check_required(const struct reading *r, char *error, size_t error_size)
{
    for (size_t i = 0; i < KEY_COUNT; i++) {
        char name[VARIABLE_BYTES];
        if (!KEYS[i].is_required || r->key_sources[i] != SOURCE_NONE)
            continue;
        name_variable(KEYS[i].name, name);
        (void)snprintf(error, error_size, "%s: %s is missing", r->config->file,
                       r->source == SOURCE_FILE ? KEYS[i].name : name);
        return ST_INVALID;
    }
    return ST_OK;
}

/* Finds the first line that inih would silently truncate because it is too long or
 * contains a NUL. Returns an error text and sets ret_line, or returns NULL. */
static const char *
find_truncated_line(struct slice text, unsigned *ret_line)
{
    for (*ret_line = 1; text.size > 0; ++*ret_line) {
        struct slice line = split_next(&text, '\n');
        if (memchr(line.data, 0, line.size) != NULL)
            return "the line " TEXT_FILE_NUL_RULE;
        if (line.size > LINE_MAX_BYTES)
            return "the line is too long (split a long list by repeating its key)";
    }
    return NULL;
}

/* Reads a line for inih and counts it. inih reports only the line number of its first
 * error, so the count is needed to match that error with our message.
 *
 * Removes the indentation, because inih would pass an indented line as another value of the
 * preceding key. An error could then show a line that contains a secret. */
static char *
next_line(char *line, int size, void *ctx)
{
    struct reading *r = ctx;
    r->line++;
    if (r->rest.size == 0)
        return NULL;
    struct slice text = split_next(&r->rest, '\n');
    (void)snprintf(line, (size_t)size, "%.*s", (int)text.size, (const char *)text.data);
    const char *start = line + strspn(line, WHITESPACE);
    return memmove(line, start, strlen(start) + 1);
}

static enum status
read_file(struct reading *r, const char *path, char *error, size_t error_size)
{
    struct bytes text = {.is_secret = true};
    enum status st = text_file_read(path, FILE_MAX_BYTES, &text);
    if (st != ST_OK && st != ST_INVALID) {
        (void)snprintf(error, error_size, "%s: %s", path, text_file_error(st));
        bytes_fini(&text);
        return st == ST_IO ? ST_NOTFOUND : ST_INVALID;
    }
    r->source = SOURCE_FILE;
    r->rest = slice_of(text.data, text.size);
    unsigned line;
    const char *cut = find_truncated_line(r->rest, &line);
    int bad_line = cut != NULL ? 0 : ini_parse_stream(next_line, r, line_cb, r);
    bytes_fini(&text);
    r->lacks_file &= r->bad_line == bad_line; /* Only the first error is reported. */
    if (cut != NULL)
        (void)snprintf(error, error_size, "%s:%u: %s", path, line, cut);
    else if (bad_line != 0)
        (void)snprintf(error, error_size, "%s:%d: %s", path, bad_line,
                       r->bad_line == bad_line ? r->what : "expected 'key = value'");
    return cut != NULL || bad_line != 0 ? ST_INVALID : ST_OK;
}

static struct config *
config_new(const char *name)
{
    struct config *c = mem_calloc(1, sizeof *c);
    c->file = mem_copy_text(name);
    for (const struct key *key = KEYS; key < KEYS + KEY_COUNT; key++) {
        void *field = (char *)c + key->offset;
        if (key->type == KEY_NUMBER)
            *(uint64_t *)field = key->default_number;
        else if (key->type == KEY_SWITCH)
            *(bool *)field = key->default_number != 0;
        else if (key->type == KEY_LEVEL)
            *(enum log_level *)field = (enum log_level)key->default_number;
    }
    return c;
}

/* Checks and completes the configuration after its sources were read. `st` is the result of
 * reading them, and is returned unchanged if it is an error. Frees the configuration on any
 * failure. */
static enum status
finish(
    struct reading *r, enum status st, char *error, size_t error_size, struct config **ret_config)
{
    if (st == ST_OK)
        st = check_required(r, error, error_size);
    if (st == ST_OK)
        st = config_complete(r->config, error, error_size);
    if (st == ST_OK)
        *ret_config = r->config;
    else
        config_free(r->config);
    return st != ST_OK && r->lacks_file ? ST_NOTFOUND : st;
}

enum status
config_read(const char *path, char *error, size_t error_size, struct config **ret_config)
{
    struct reading r = {.config = config_new(path)};
    enum status st = read_environment(&r, error, error_size);
    if (st == ST_OK && strcmp(path, CONFIG_ENVIRONMENT) != 0)
        st = read_file(&r, path, error, error_size);
    return finish(&r, st, error, error_size, ret_config);
}

char *
config_read_key_file(const char *path, char *error, size_t error_size)
{
    struct reading r = {.config = config_new(path), .source = SOURCE_PROGRAM};
    char *key = NULL;
    if (set_value(&r, "initial-admin-key-file", path))
        key = mem_copy_text(r.config->initial_admin_key);
    else /* The message begins with the name of the configuration key. */
        (void)snprintf(error, error_size, "%s", r.what + strcspn(r.what, " ") + 1);
    config_free(r.config);
    return key;
}

enum status
config_build(const char *name,
             const struct config_value *values,
             size_t count,
             char *error,
             size_t error_size,
             struct config **ret_config)
{
    struct reading r = {
        .config = config_new(name), .source = SOURCE_PROGRAM, .allows_weak_secrets = true};
    enum status st = ST_OK;
    for (size_t i = 0; i < count && st == ST_OK; i++)
        if (!set_value(&r, values[i].key, values[i].value)) {
            (void)snprintf(error, error_size, "%s: %s", name, r.what);
            st = ST_INVALID;
        }
    if (st == ST_OK)
        st = read_environment(&r, error, error_size);
    return finish(&r, st, error, error_size, ret_config);
}

static void
free_listen(struct config_listen *l)
{
    for (size_t i = 0; i < l->count; i++)
        mem_free(l->addresses[i]);
}

void
config_free(struct config *c)
{
    if (c == NULL)
        return;
    for (size_t i = 0; i < KEY_COUNT; i++)
        if (KEYS[i].type == KEY_TEXT || KEYS[i].type == KEY_ADDRESS || KEYS[i].type == KEY_QUEUE ||
            KEYS[i].type == KEY_TEXT_LIST || KEYS[i].type == KEY_LABEL ||
            KEYS[i].type == KEY_HOST || KEYS[i].type == KEY_SECRET_FILE)
            mem_free(*text_field(c, &KEYS[i]));
        else if (KEYS[i].type == KEY_SECRET || KEYS[i].type == KEY_ACCESS_KEY)
            mem_free_secret(*text_field(c, &KEYS[i]));
        else if (KEYS[i].type == KEY_LISTEN)
            free_listen((void *)((char *)c + KEYS[i].offset));
    bytes_fini(&c->listing);
    mem_free(c->file);
    mem_free(c);
}

enum status
config_boot_id(const char *file, char *out, size_t size)
{
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : read(fd, out, size - 1);
    int error = n == 0 ? ENODATA : errno;
    if (fd >= 0)
        (void)close(fd);
    errno = error;
    if (n <= 0)
        return ST_IO;
    out[n] = '\0';
    out[strcspn(out, "\r\n")] = '\0';
    return ST_OK;
}

void
config_cluster_id(const struct config *c, uint8_t ret_id[16])
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    if (EVP_Digest(c->cluster_token, strlen(c->cluster_token), digest, &size, EVP_sha256(), NULL) !=
            1 ||
        size < 16)
        abort(); /* SHA-256 fails only if memory is exhausted. */
    memcpy(ret_id, digest, 16);
}

/* --- Defaults and checks that involve several keys --- */

#define PORT_DIGITS_MAX 5

static void
set_default(char **field, const char *text)
{
    if (*field == NULL)
        *field = mem_copy_text(text);
}

/* The default of cluster-name is queue-domain, or else the host of the first initial member. */
static void
complete_cluster_name(struct config *c)
{
    struct address first;
    if (c->cluster_name != NULL && c->cluster_name[0] != '\0')
        return;
    bool uses_host = c->queue_domain[0] == '\0' &&
                     address_parse(c->initial_cluster.members[0].address, &first) == ST_OK;
    mem_free(c->cluster_name);
    c->cluster_name = mem_copy_text(uses_host ? first.host : c->queue_domain);
}

/* Expands a bare port number in metrics-listen to a loopback address. */
static void
complete_metrics_listen(struct config *c)
{
    uint64_t port;
    char text[32];
    if (c->metrics_listen == NULL || !quantity_parse_integer(c->metrics_listen, &port) ||
        strlen(c->metrics_listen) > PORT_DIGITS_MAX)
        return;
    (void)snprintf(text, sizeof text, "127.0.0.1:%s", c->metrics_listen);
    mem_free(c->metrics_listen);
    c->metrics_listen = mem_copy_text(text);
}

/* Rejects two members with the same address. Only one of them could run, and the
 * cluster would wait for the other. */
static enum status
check_members(const struct config *c, char *error, size_t error_size)
{
    const struct rlog_members *m = &c->initial_cluster;
    for (uint32_t i = 0; i < m->count; i++)
        for (uint32_t j = i + 1; j < m->count; j++)
            if (strcmp(m->members[i].address, m->members[j].address) == 0) {
                (void)snprintf(error, error_size,
                               "%s: initial-cluster: nodes %llu and %llu have the same "
                               "address %s",
                               c->file, (unsigned long long)m->members[i].id,
                               (unsigned long long)m->members[j].id, m->members[i].address);
                return ST_INVALID;
            }
    return ST_OK;
}

bool
config_is_loopback(const char *text)
{
    struct address a;
    struct sockaddr_storage at = {0};
    if (address_parse(text, &a) != ST_OK || address_numeric(&a, &at) != ST_OK)
        return false;
    return at.ss_family == AF_INET
               ? ntohl(((const struct sockaddr_in *)&at)->sin_addr.s_addr) >> 24 == 127
               : IN6_IS_ADDR_LOOPBACK(&((const struct sockaddr_in6 *)&at)->sin6_addr);
}

/* Rejects a listener without TLS on a non-loopback address unless allow-plaintext is
 * set, because its traffic can be intercepted. */
static enum status
check_plaintext(const struct config *c, char *error, size_t error_size)
{
    for (size_t id = 0; id < LISTENER_COUNT && !c->allow_plaintext; id++) {
        const struct listener_info *info = &LISTENER_INFO[id];
        for (size_t i = 0; info->tls_key != NULL && i < c->listen[id].count; i++) {
            const char *address = c->listen[id].addresses[i];
            if (config_is_loopback(address))
                continue;
            (void)snprintf(error, error_size,
                           "%s: %s: %s: a listener without TLS must use a loopback address such "
                           "as 127.0.0.1:%u; use %s, or set allow-plaintext = yes",
                           c->file, info->key, address, info->port, info->tls_key);
            return ST_INVALID;
        }
    }
    return ST_OK;
}

/* Checks that sqs-cors-origin is "*" or a single origin without a path, and that allowed-origins
 * has no quotes. Browsers require an exact match with the page's origin. */
static enum status
check_origin(const struct config *c, char *error, size_t error_size)
{
    const char *origin = c->sqs_cors_origin;
    if (c->allowed_origins != NULL && strpbrk(c->allowed_origins, "\"'") != NULL) {
        (void)snprintf(error, error_size,
                       "%s: allowed-origins: an origin is in quotes: remove them", c->file);
        return ST_INVALID;
    }
    if (origin == NULL || origin[0] == '\0' || strcmp(origin, "*") == 0)
        return ST_OK;
    const char *host = strstr(origin, "://");
    if (host != NULL && host[3] != '\0' && strpbrk(host + 3, "/ \t,*") == NULL)
        return ST_OK;
    (void)snprintf(error, error_size,
                   "%s: sqs-cors-origin: invalid value '%s': expected * or a single "
                   "origin such as https://app.example.net",
                   c->file, origin);
    return ST_INVALID;
}

static enum status
complete_sign_in(struct config *c, char *error, size_t error_size)
{
    set_default(&c->sign_in_key, "");
    set_default(&c->sign_in_groups, "");
    const char *problem = sign_in_config_parse(c->sign_in_key, c->sign_in_groups, &c->sign_in);
    if (problem == NULL)
        return ST_OK;
    (void)snprintf(error, error_size, "%s: %s", c->file, problem);
    return ST_INVALID;
}

enum status
config_complete(struct config *c, char *error, size_t error_size)
{
    if (check_members(c, error, error_size) != ST_OK ||
        complete_sign_in(c, error, error_size) != ST_OK ||
        check_plaintext(c, error, error_size) != ST_OK ||
        check_origin(c, error, error_size) != ST_OK)
        return ST_INVALID;
    complete_metrics_listen(c);
    if (c->metrics_listen != NULL && !config_is_address(c->metrics_listen)) {
        (void)snprintf(error, error_size,
                       "%s: metrics-listen: invalid value '%s': expected PORT or IP:PORT", c->file,
                       c->metrics_listen);
        return ST_INVALID;
    }
    if (c->control_socket == NULL) {
        size_t size = strlen(c->data_dir) + sizeof "/control.sock";
        c->control_socket = mem_alloc(size);
        (void)snprintf(c->control_socket, size, "%s/control.sock", c->data_dir);
    }
    set_default(&c->default_queue, "");
    set_default(&c->client_host, "");
    set_default(&c->queue_domain, "");
    complete_cluster_name(c);
    set_default(&c->allowed_origins, "");
    set_default(&c->sqs_cors_origin, "");
    set_default(&c->log_file, "");
    for (const struct key *key = KEYS; key < KEYS + KEY_COUNT; key++)
        if (key->default_text != NULL)
            set_default(text_field(c, key), key->default_text);
    if (c->heartbeat_ms * 3 > c->election_ms) {
        (void)snprintf(error, error_size,
                       "%s: election-timeout-ms must be at least three times "
                       "heartbeat-interval-ms",
                       c->file);
        return ST_INVALID;
    }
    return ST_OK;
}
