/* Creates a client from its options, applies the defaults and loads the credentials. */
#include "client/client.h"

#include "base/mem.h"
#include "base/text.h"
#include "client/connect.h"
#include "client/dial.h"
#include "client/wsclient.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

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

static char *
copy_text(const char *text)
{
    return text != NULL ? memcpy(mem_alloc(strlen(text) + 1), text, strlen(text) + 1)
                        : NULL;
}

static uint32_t
or_default(uint32_t value, uint32_t otherwise)
{
    return value != 0 ? value : otherwise;
}

static struct holdfast_options
copy_options(const struct holdfast_options *o)
{
    return (struct holdfast_options){
        .urls = copy_text(o->urls),
        .ca = copy_text(o->ca),
        .host = copy_text(o->host),
        .is_copy = o->is_copy,
        .connect_timeout_ms = or_default(o->connect_timeout_ms, 15000),
        .outage_timeout_ms = o->outage_timeout_ms,
        .answer_timeout_ms = or_default(o->answer_timeout_ms, 30000),
        .close_timeout_ms = or_default(o->close_timeout_ms, 30000),
        .heartbeat_ms = or_default(o->heartbeat_ms, 2000),
        .max_pending = or_default(o->max_pending, 1000),
        .listener = o->listener,
        .listener_context = o->listener_context,
    };
}

static bool
copy_word(const char *word, char *out, size_t size)
{
    if (word == NULL || strlen(word) >= size || !utf8_is_valid(slice_from_text(word)))
        return false;
    memcpy(out, word, strlen(word) + 1);
    return true;
}

static bool
copy_login(const struct holdfast_login *given, struct client_login *login)
{
    return given->username == NULL ||
           (copy_word(given->username, login->username, sizeof login->username) &&
            copy_word(given->password, login->password, sizeof login->password));
}

static int
read_logins(struct holdfast *c, const char *path, struct holdfast_error *error)
{
    struct bytes text = {0};
    int code = 0;
    if (login_read_file(path, &text) == ST_IO)
        code = client_fail(error, HOLDFAST_INVALID, "%s: %s", path, strerror(errno));
    struct slice json = slice_of(text.data, text.size);
    bool has_publisher = login_of_role(json, "publisher", &c->publisher_login);
    bool has_subscriber = login_of_role(json, "subscriber", &c->subscriber_login);
    if (code == 0 && !has_publisher && !has_subscriber)
        code = client_fail(error, HOLDFAST_INVALID,
                           "%s: the file contains no publisher or subscriber login: "
                           "use the output of 'holdfastctl queue create'",
                           path);
    bytes_fini(&text);
    return code;
}

static int
check_options(const struct holdfast_options *o, struct holdfast_error *error)
{
    char reason[sizeof error->reason];
    const char *fault =
        connect_check_urls(o->urls != NULL ? o->urls : "", reason, sizeof reason);
    if (o->urls != NULL && dial_is_https(o->urls))
        fault = "an https URL refers to an admin port: use wss://HOST[:PORT]/";
    if (fault != NULL)
        return client_fail(error, HOLDFAST_INVALID, "%s", fault);
    if (o->ca != NULL && eaccess(o->ca, R_OK) != 0)
        return client_fail(error, HOLDFAST_INVALID, "%s: %s", o->ca, strerror(errno));
    if (o->login == NULL && o->publisher.username == NULL &&
        o->subscriber.username == NULL)
        return client_fail(
            error, HOLDFAST_INVALID,
            "no credentials: set the option login, publisher or subscriber");
    return 0;
}

int
client_create(const struct holdfast_options *options,
              struct holdfast **ret_client,
              struct holdfast_error *error)
{
    int code = check_options(options, error);
    if (code != 0)
        return code;
    struct holdfast *c = mem_calloc(1, sizeof *c);
    c->options = copy_options(options);
    c->close_by_ms = CLIENT_NEVER;
    (void)pthread_mutex_init(&c->lock, NULL);
    c->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (c->stop_fd < 0 || getentropy(&c->next_address, sizeof c->next_address) != 0)
        code = client_fail(error, HOLDFAST_SYSTEM, "cannot create a client: %s",
                           strerror(errno));
    if (code == 0 && options->login != NULL)
        code = read_logins(c, options->login, error);
    if (code == 0 && (!copy_login(&options->publisher, &c->publisher_login) ||
                      !copy_login(&options->subscriber, &c->subscriber_login)))
        code = client_fail(
            error, HOLDFAST_INVALID,
            "the username and password must each be at most 128 bytes of UTF-8");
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
    (void)pthread_mutex_destroy(&c->lock);
    mem_free((char *)c->options.urls);
    mem_free((char *)c->options.ca);
    mem_free((char *)c->options.host);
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
client_is_stopping(const struct holdfast *c)
{
    return c->close_by_ms != CLIENT_NEVER;
}
