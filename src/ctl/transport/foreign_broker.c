/* libcurl parses the URLs, and runs one transfer for each request. */
#include "ctl/transport/foreign_broker.h"

#include "ctl/cli/exit.h"
#include "ctl/transport/aws_endpoint.h"
#include "ctl/transport/outgoing.h"

#include <assert.h>
#include <curl/curl.h>
#include <stdlib.h>
#include <string.h>

#define REPLY_MAX_BYTES (128u << 20)
#define FORMS                                                                                      \
    "amqp[s]://USER[:PASSWORD]@HOST[:PORT][/VHOST] or https://sqs.REGION.amazonaws.com. Write a "  \
    "special character as %XX, such as %2F for /"

/* Copies a part of a URL, or "" if it is absent. Returns false if it is invalid or too long. */
static bool
copy_part(CURLU *url, CURLUPart part, unsigned flags, char out[FOREIGN_TEXT_BYTES])
{
    char *text = NULL;
    CURLUcode code = curl_url_get(url, part, &text, flags);
    bool fits = snprintf(out, FOREIGN_TEXT_BYTES, "%s", text ?: "") < FOREIGN_TEXT_BYTES;
    if (text != NULL)
        explicit_bzero(text, strlen(text));
    curl_free(text);
    return fits && code != CURLUE_URLDECODE;
}

/* Returns an environment variable, or NULL if it is unset or empty. */
static const char *
variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

/* Copies a variable without the white space at its end, which a file of variables can have. */
static bool
copy_variable(const char *name, const char *blanks, char out[FOREIGN_TEXT_BYTES])
{
    const char *value = variable(name) ?: "";
    size_t size = strlen(value);
    while (size > 0 && strchr(blanks, value[size - 1]) != NULL)
        size--;
    (void)snprintf(out, FOREIGN_TEXT_BYTES, "%.*s", (int)size, value);
    return size > 0 && size < FOREIGN_TEXT_BYTES;
}

static enum ctl_exit
complete_sqs(const struct options *o, struct foreign_broker *b)
{
    struct aws_endpoint amazon;
    if (o->management != NULL)
        return ctl_fail(o, CTL_USAGE, "--management applies only to an amqp:// or amqps:// broker");
    if (b->user[0] != '\0' || b->password[0] != '\0' || b->vhost[0] != '\0')
        return ctl_fail(o, CTL_USAGE, "the URL of SQS takes no login or path: use %s", b->url);
    if (aws_endpoint_of_host(b->host, &amazon))
        (void)snprintf(b->region, sizeof b->region, "%s", amazon.region);
    else if (!copy_variable("AWS_REGION", " \t\r\n", b->region))
        return ctl_fail(o, CTL_USAGE, "%s names no region: set AWS_REGION", b->url);
    if (!copy_variable("AWS_ACCESS_KEY_ID", " \t\r\n", b->user) ||
        !copy_variable("AWS_SECRET_ACCESS_KEY", " \t\r\n", b->password))
        return ctl_fail(o, CTL_DENIED,
                        "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for %s, and "
                        "AWS_SESSION_TOKEN for temporary credentials",
                        b->url);
    b->session_token = variable("AWS_SESSION_TOKEN");
    return CTL_DONE;
}

static enum ctl_exit
complete_rabbitmq(const struct options *o, const char *host, struct foreign_broker *b)
{
    if (b->user[0] == '\0')
        return ctl_fail(o, CTL_USAGE, "the broker's URL has no user: use %s", FORMS);
    if (b->password[0] == '\0' && !copy_variable("HOLDFAST_BROKER_PASSWORD", "\r\n", b->password))
        return ctl_fail(o, CTL_USAGE,
                        "the broker's URL has no password: set HOLDFAST_BROKER_PASSWORD, which "
                        "may have up to %d bytes",
                        FOREIGN_TEXT_BYTES - 1);
    if (b->vhost[0] == '\0')
        (void)snprintf(b->vhost, sizeof b->vhost, "%s", "/");
    if (o->management == NULL) {
        (void)snprintf(b->management, sizeof b->management,
                       b->has_tls ? "https://%s" : "http://%s:15672", host);
        return CTL_DONE;
    }
    size_t size = strlen(o->management);
    if (!outgoing_is_webhook_url(o->management) || strpbrk(o->management, "@?#") != NULL ||
        size >= sizeof b->management)
        return ctl_fail(o, CTL_USAGE,
                        "--management takes a URL without a login, such as https://HOST:15671");
    while (o->management[size - 1] == '/')
        size--;
    memcpy(b->management, o->management, size);
    return CTL_DONE;
}

enum ctl_exit
foreign_broker_parse(const struct options *o, const char *text, struct foreign_broker *ret)
{
    char scheme[FOREIGN_TEXT_BYTES], host[FOREIGN_TEXT_BYTES], port[FOREIGN_TEXT_BYTES];
    char path[FOREIGN_TEXT_BYTES];
    *ret = (struct foreign_broker){.ca = o->broker_ca};
    CURLU *url = curl_url();
    /* An unescaped "/", "?" or "#" in a password would make a part of it the host or the path. */
    const char *authority = strstr(text, "://");
    bool is_valid = authority != NULL && strpbrk(text, "?#") == NULL &&
                    strchr(strchrnul(authority + 3, '/'), '@') == NULL &&
                    curl_url_set(url, CURLUPART_URL, text,
                                 CURLU_NON_SUPPORT_SCHEME | CURLU_PATH_AS_IS) == CURLUE_OK &&
                    copy_part(url, CURLUPART_SCHEME, 0, scheme) &&
                    copy_part(url, CURLUPART_HOST, 0, host) &&
                    copy_part(url, CURLUPART_PORT, 0, port) &&
                    copy_part(url, CURLUPART_USER, CURLU_URLDECODE, ret->user) &&
                    copy_part(url, CURLUPART_PASSWORD, CURLU_URLDECODE, ret->password) &&
                    copy_part(url, CURLUPART_PATH, CURLU_URLDECODE, path);
    curl_url_cleanup(url);
    bool is_amqp = is_valid && (strcmp(scheme, "amqp") == 0 || strcmp(scheme, "amqps") == 0);
    if (!is_amqp && !(is_valid && (strcmp(scheme, "http") == 0 || strcmp(scheme, "https") == 0)))
        return ctl_fail(o, CTL_USAGE, "BROKER must be %s", FORMS);
    ret->kind = is_amqp ? FOREIGN_RABBITMQ : FOREIGN_SQS;
    ret->has_tls = scheme[4] == 's';
    const unsigned usual_port = is_amqp ? (ret->has_tls ? 5671 : 5672) : (ret->has_tls ? 443 : 80);
    ret->port = (uint16_t)(port[0] != '\0' ? strtoul(port, NULL, 10) : usual_port);
    const size_t brackets = host[0] == '[';
    memcpy(ret->host, host + brackets, strlen(host) - 2 * brackets);
    (void)snprintf(ret->vhost, sizeof ret->vhost, "%s", path + (path[0] == '/'));
    (void)snprintf(ret->url, sizeof ret->url, "%s://%s%s%s", scheme, host, port[0] ? ":" : "",
                   port);
    enum ctl_exit code = ctl_check_file(o, ret->ca);
    if (code != CTL_DONE)
        return code;
    if (!is_amqp)
        return complete_sqs(o, ret);
    ret->connections = curl_share_init();
    (void)curl_share_setopt(ret->connections, CURLSHOPT_SHARE, CURL_LOCK_DATA_CONNECT);
    return complete_rabbitmq(o, host, ret);
}

void
foreign_broker_fini(struct foreign_broker *b)
{
    explicit_bzero(b->password, sizeof b->password);
    (void)curl_share_cleanup(b->connections);
    b->connections = NULL;
}

void
foreign_broker_put_escaped(struct bytes *out, const char *text)
{
    char *escaped = curl_easy_escape(NULL, text, 0);
    assert(escaped != NULL);
    bytes_put_text(out, escaped);
    curl_free(escaped);
}

static size_t
body_cb(char *data, size_t size, size_t count, void *context)
{
    struct bytes *body = context;
    if (body->size + size * count > REPLY_MAX_BYTES)
        return 0;
    bytes_put(body, data, size * count);
    return size * count;
}

static enum ctl_exit
explain_status(const struct options *o,
               const struct foreign_broker *b,
               const char *url,
               long status)
{
    if (status == 401 || status == 403)
        return ctl_fail(o, CTL_DENIED,
                        "%s refuses the user '%s': check the password, and that the user has the "
                        "tag management and access to the virtual host",
                        url, b->user);
    return ctl_fail(o,
                    status == 404 || status == 405 ? CTL_NOT_FOUND
                    : status >= 500                ? CTL_UNREACHABLE
                                                   : CTL_FAILED,
                    "%s replies with HTTP status %ld: check the virtual host and --management", url,
                    status);
}

struct curl_slist *
foreign_broker_expect_name(void *curl, const char *text, const char *name)
{
    char host[FOREIGN_TEXT_BYTES], rule[FOREIGN_TEXT_BYTES + 3];
    char *renamed = NULL;
    struct curl_slist *route = NULL;
    CURLU *url = curl_url();
    if (curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK &&
        copy_part(url, CURLUPART_HOST, 0, host) &&
        curl_url_set(url, CURLUPART_HOST, name, 0) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_URL, &renamed, 0) == CURLUE_OK) {
        (void)snprintf(rule, sizeof rule, "::%s:", host);
        route = curl_slist_append(NULL, rule);
        assert(route != NULL);
        (void)curl_easy_setopt(curl, CURLOPT_CONNECT_TO, route);
        (void)curl_easy_setopt(curl, CURLOPT_URL, renamed);
    }
    curl_free(renamed);
    curl_url_cleanup(url);
    return route;
}

enum ctl_exit
foreign_broker_get(const struct options *o,
                   const struct foreign_broker *b,
                   const char *path,
                   struct bytes *body)
{
    char details[CURL_ERROR_SIZE] = "";
    struct bytes url = {};
    long status = 0;
    bytes_clear(body);
    bytes_printf(&url, "%s%s%c", b->management, path, 0);
    CURL *curl = outgoing_new_transfer(&(struct outgoing){.url = (char *)url.data, .ca = b->ca});
    struct curl_slist *route = b->tls_name != NULL
                                   ? foreign_broker_expect_name(curl, (char *)url.data, b->tls_name)
                                   : NULL;
    (void)curl_easy_setopt(curl, CURLOPT_SHARE, b->connections);
    (void)curl_easy_setopt(curl, CURLOPT_USERNAME, b->user);
    (void)curl_easy_setopt(curl, CURLOPT_PASSWORD, b->password);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, body_cb);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEDATA, (void *)body);
    (void)curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, details);
    const CURLcode result = curl_easy_perform(curl);
    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_cleanup(curl);
    curl_slist_free_all(route);
    enum ctl_exit code = CTL_DONE;
    if (result != CURLE_OK)
        code = ctl_fail(o, CTL_UNREACHABLE, "cannot read the management API at %s: %s. %s",
                        b->management, details[0] != '\0' ? details : curl_easy_strerror(result),
                        result == CURLE_PEER_FAILED_VERIFICATION
                            ? "Check the host name, or name a private CA with --broker-ca"
                            : "Give its address with --management");
    else if (status != 200)
        code = explain_status(o, b, (const char *)url.data, status);
    bytes_fini(&url);
    return code;
}
