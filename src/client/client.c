/* Creates a client from its options, and provides the services that all its connections
 * share. */
#include "client/client.h"

#include "base/limits.h"
#include "base/mem.h"
#include "base/now.h"
#include "base/text/text.h"
#include "client/connect.h"
#include "client/dial.h"
#include "client/wsclient.h"

#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define LOG_LINE_BYTES 1536
/* For this long after the client has declared a queue, it retries a login that fails
 * with HOLDFAST_NO_SUCH_QUEUE, because some nodes may not know the queue yet. */
#define PROPAGATION_MS 5000

int
client_fail(struct holdfast_error *error, int code, const char *format, ...)
{
    va_list args;
    if (error == NULL)
        return code;
    error->code = code;
    va_start(args, format);
    (void)vsnprintf(error->reason, sizeof error->reason, format, args);
    va_end(args);
    return code;
}

int
client_check_reserved(const char *type,
                      const uint64_t *words,
                      size_t count,
                      struct holdfast_error *error)
{
    for (size_t i = 0; i < count; i++)
        if (words[i] != 0)
            return client_fail(
                error, HOLDFAST_INVALID,
                "struct %s is not initialized, or sets a field that libholdfast " HOLDFAST_VERSION
                " lacks: initialize it with {0}, or upgrade the library",
                type);
    return 0;
}

void
client_log(const struct holdfast *c, enum holdfast_level level, const char *format, ...)
{
    static const char *const levels[] = {
        [HOLDFAST_INFO] = "info", [HOLDFAST_WARNING] = "warning", [HOLDFAST_ERROR] = "error"};
    char text[LOG_LINE_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (c->options.log != NULL)
        c->options.log(level, text, c->options.context);
    else
        (void)fprintf(stderr, "holdfast: %s: %s\n", levels[level], text);
}

static char *
copy_text(const char *text)
{
    return text != NULL ? memcpy(mem_alloc(strlen(text) + 1), text, strlen(text) + 1) : NULL;
}

/* Returns "HOSTNAME:PID", which the caller frees. */
static char *
default_name(void)
{
    char host[HOST_NAME_MAX + 1] = "";
    char name[sizeof host + 16];
    if (gethostname(host, sizeof host - 1) != 0 || !utf8_is_valid(slice_from_text(host)))
        host[0] = '\0';
    (void)snprintf(name, sizeof name, "%s:%d", host, (int)getpid());
    return copy_text(name);
}

static uint32_t
or_default(uint32_t value, uint32_t otherwise)
{
    return value != 0 ? value : otherwise;
}

static struct holdfast_options
copy_options(const struct holdfast_options *o)
{
    struct holdfast_options copy = *o;
    copy.urls = copy_text(o->urls);
    copy.access_key = copy_text(o->access_key);
    copy.ca = copy_text(o->ca);
    copy.host = copy_text(o->host);
    copy.name = o->name != NULL ? copy_text(o->name) : default_name();
    copy.connect_timeout_ms = or_default(o->connect_timeout_ms, 15000);
    copy.publish_timeout_ms = or_default(o->publish_timeout_ms, 10000);
    copy.answer_timeout_ms = or_default(o->answer_timeout_ms, 30000);
    copy.grace_ms = or_default(o->grace_ms, 20000);
    copy.close_timeout_ms = or_default(o->close_timeout_ms, 10000);
    copy.heartbeat_ms = or_default(o->heartbeat_ms, 2000);
    copy.max_pending = or_default(o->max_pending, 1000);
    return copy;
}

static int
check_options(const struct holdfast_options *o,
              const struct client_login *login,
              struct holdfast_error *error)
{
    char reason[sizeof error->reason];
    const char *fault = connect_check_urls(o->urls, reason, sizeof reason);
    if (dial_is_https(o->urls))
        fault = "an https URL refers to an admin port: use wss://HOST[:PORT]";
    if (o->name != NULL && !utf8_is_valid(slice_from_text(o->name)))
        fault = "the option name must be UTF-8 text";
    if (!utf8_is_valid(slice_from_text(login->username)) ||
        !utf8_is_valid(slice_from_text(login->password)))
        fault = "the credentials must be UTF-8 text";
    if (fault != NULL)
        return client_fail(error, HOLDFAST_INVALID, "%s", fault);
    if (o->ca != NULL && eaccess(o->ca, R_OK) != 0)
        return client_fail(error, HOLDFAST_INVALID, "%s: %s", o->ca, strerror(errno));
    return 0;
}

/* Returns value if it is set, or else a non-empty environment variable, or NULL. */
static const char *
or_environment(const char *value, const char *variable)
{
    if (value != NULL)
        return value;
    value = secure_getenv(variable);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

static int
parse_access_key(const char *key, struct client_login *login, struct holdfast_error *error)
{
    if (key == NULL)
        return client_fail(error, HOLDFAST_INVALID,
                           "no access key: set HOLDFAST_ACCESS_KEY or the option "
                           "access_key ('holdfastctl key create' creates a key)");
    /* The value may be the contents of a file, with a byte order mark and a line break. */
    key += strncmp(key, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    key += strspn(key, " \t\r\n");
    size_t id_size = strcspn(key, ":");
    const char *secret = key + id_size + (key[id_size] == ':');
    size_t secret_size = strlen(secret);
    while (secret_size > 0 && strchr(" \t\r\n", secret[secret_size - 1]) != NULL)
        secret_size--;
    if (id_size == 0 || id_size >= sizeof login->username || secret_size == 0 ||
        secret_size >= sizeof login->password)
        return client_fail(error, HOLDFAST_INVALID, "the access key must have the form ID:SECRET");
    *login = (struct client_login){.username = ""};
    memcpy(login->username, key, id_size);
    memcpy(login->password, secret, secret_size);
    return 0;
}

int
client_configure(struct holdfast *c, struct holdfast_error *error)
{
    if (c->is_configured)
        return 0;
    struct holdfast_options o = c->options;
    o.urls = or_environment(o.urls, "HOLDFAST_URL");
    o.ca = or_environment(o.ca, "HOLDFAST_CA");
    if (o.urls == NULL)
        return client_fail(error, HOLDFAST_INVALID,
                           "no address: set HOLDFAST_URL or the option urls to "
                           "wss://HOST[:PORT]");
    const char *key = or_environment(o.access_key, "HOLDFAST_ACCESS_KEY");
    int code = parse_access_key(key, &c->login, error);
    if (code == 0)
        code = check_options(&o, &c->login, error);
    if (code != 0)
        return code;
    if (c->options.urls == NULL)
        c->options.urls = copy_text(o.urls);
    if (c->options.ca == NULL)
        c->options.ca = copy_text(o.ca);
    c->is_configured = true;
    return 0;
}

int
client_create(const struct holdfast_options *options,
              const struct client_login *login,
              struct holdfast **ret_client,
              struct holdfast_error *error)
{
    int code = login != NULL ? check_options(options, login, error) : 0;
    if (code != 0)
        return code;
    struct holdfast *c = mem_calloc(1, sizeof *c);
    c->options = copy_options(options);
    if (login != NULL)
        c->login = *login;
    c->is_configured = c->is_verified = login != NULL;
    c->grace_by_ms = CLIENT_NEVER;
    c->close_by_ms = CLIENT_NEVER;
    list_init(&c->publishers);
    list_init(&c->controls);
    list_init(&c->orphans);
    (void)pthread_mutex_init(&c->lock, NULL);
    (void)pthread_cond_init(&c->cancelled, NULL);
    c->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (c->stop_fd < 0 || getentropy(&c->next_address, sizeof c->next_address) != 0)
        code = client_fail(error, HOLDFAST_SYSTEM, "cannot create a client: %s", strerror(errno));
    if (code == 0)
        *ret_client = c;
    else
        client_destroy(c);
    return code;
}

void
client_destroy(struct holdfast *c)
{
    wsclient_free(c->adopted);
    if (c->stop_fd >= 0)
        (void)close(c->stop_fd);
    (void)pthread_cond_destroy(&c->cancelled);
    (void)pthread_mutex_destroy(&c->lock);
    bytes_fini(&c->declared);
    mem_free((char *)c->options.urls);
    mem_free_secret((char *)c->options.access_key);
    mem_free((char *)c->options.ca);
    mem_free((char *)c->options.host);
    mem_free((char *)c->options.name);
    mem_free_secret(c);
}

void
client_lock(struct holdfast *c)
{
    (void)pthread_mutex_lock(&c->lock);
}

void
client_unlock(struct holdfast *c)
{
    (void)pthread_mutex_unlock(&c->lock);
}

bool
client_wait(struct holdfast *c, pthread_cond_t *cond, uint64_t deadline_ms)
{
    if (deadline_ms == CLIENT_NEVER)
        return pthread_cond_wait(cond, &c->lock) == 0;
    struct timespec at = {.tv_sec = (time_t)(deadline_ms / 1000),
                          .tv_nsec = (long)(deadline_ms % 1000) * 1000000};
    return pthread_cond_clockwait(cond, &c->lock, CLOCK_MONOTONIC, &at) == 0;
}

int
client_check_queue(const char *name, struct holdfast_error *error)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-~";
    if (name == NULL)
        return 0;
    const char *plain = name_plain_text(name);
    size_t size = strspn(plain, letters);
    if (size > 0 && size <= TOPIC_NAME_BYTES && plain[size] == '\0')
        return 0;
    return client_fail(error, HOLDFAST_INVALID,
                       "'%.200s' is not a valid name: use 1 to %d letters, digits, "
                       "hyphens, underscores or periods, which may follow VHOST~",
                       name, TOPIC_NAME_BYTES);
}

static const char *
declared_name(const struct holdfast *c, size_t at)
{
    return (const char *)c->declared.data + at + sizeof(uint64_t);
}

static size_t
next_declared(const struct holdfast *c, size_t at)
{
    return at + sizeof(uint64_t) + strlen(declared_name(c, at)) + 1;
}

/* Returns the offset of the first entry of c->declared that has not expired. */
static size_t
first_declared(const struct holdfast *c)
{
    uint64_t now = now_monotonic_ms();
    size_t at = 0;
    while (at < c->declared.size && now >= get_u64(c->declared.data + at))
        at = next_declared(c, at);
    return at;
}

void
client_note_declared(struct holdfast *c, const char *name)
{
    bytes_put_u64(&c->declared, now_monotonic_ms() + PROPAGATION_MS);
    bytes_put(&c->declared, name_plain_text(name), strlen(name_plain_text(name)) + 1);
    size_t first = first_declared(c);
    c->declared.size -= first;
    memmove(c->declared.data, c->declared.data + first, c->declared.size);
}

bool
client_has_just_declared(const struct holdfast *c, const char *name)
{
    for (size_t at = first_declared(c); at < c->declared.size; at = next_declared(c, at))
        if (name != NULL && strcmp(declared_name(c, at), name_plain_text(name)) == 0)
            return true;
    return false;
}

void
client_put_login(struct json_writer *w,
                 const struct client_login *login,
                 const char *role,
                 bool is_copy)
{
    json_put_string(w, "username", login->username);
    json_put_string(w, "password", login->password);
    if (role == NULL)
        return;
    json_put_string(w, "role", role);
    json_put_string(w, "queuetype", is_copy ? "copy" : "distribute");
}
