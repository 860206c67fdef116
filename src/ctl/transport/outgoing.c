/* Formats a mail, and runs one libcurl transfer for each mail or post. */
#include "ctl/transport/outgoing.h"

#include "base/minmax.h"
#include "base/now.h"
#include "base/text/printable.h"
#include "base/text/text.h"
#include "ctl/transport/https.h"
#include "ctl/transport/outgoing_curl.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define TIMEOUT_SECS  30L
#define SUBJECT_BYTES 200
#define LINE_COLUMNS  76  /* The limit of quoted-printable text (RFC 2045). */
#define SHOWN_BYTES   300 /* The part of a webhook's reply that an error shows. */

struct transfer {
    CURL *curl;
    struct slice unsent;
    char rejection[256]; /* The mail server's last negative reply, or empty. */
    struct bytes reply;  /* The start of the body of a webhook's reply. */
    char details[CURL_ERROR_SIZE];
};

/* --- URLs and addresses --- */

struct url_facts {
    bool is_valid;
    bool is_loopback;
    enum outgoing_service service;
};

static enum outgoing_service
service_of_host(const char *host)
{
    static const struct {
        const char *pattern;
        enum outgoing_service service;
    } hosts[] = {
        {"*.api.powerplatform.com", SERVICE_TEAMS},
        {"*.powerplatform.microsoft.us", SERVICE_TEAMS},
        {"*.logic.azure.com", SERVICE_TEAMS},
        {"*.logic.azure.us", SERVICE_TEAMS},
        {"chat.googleapis.com", SERVICE_GOOGLE_CHAT},
        {"discord.com", SERVICE_DISCORD},
        {"*.discord.com", SERVICE_DISCORD},
        {"discordapp.com", SERVICE_DISCORD},
        {"*.discordapp.com", SERVICE_DISCORD},
    };
    for (size_t i = 0; i < sizeof hosts / sizeof hosts[0]; i++)
        if (fnmatch(hosts[i].pattern, host, FNM_CASEFOLD) == 0)
            return hosts[i].service;
    return SERVICE_OTHER;
}

static struct url_facts
examine_url(const char *url)
{
    CURLU *parsed = curl_url();
    char *host = NULL;
    struct url_facts facts = {.is_valid = false};
    if (curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
        curl_url_get(parsed, CURLUPART_HOST, &host, 0) == CURLUE_OK)
        facts = (struct url_facts){true, https_is_loopback(host) || strcmp(host, "[::1]") == 0,
                                   service_of_host(host)};
    curl_free(host);
    curl_url_cleanup(parsed);
    return facts;
}

/* Returns what follows the host and the port of a valid URL. */
static const char *
path_of(const char *url)
{
    const char *authority = strstr(url, "://") + strlen("://");
    return authority + strcspn(authority, "/?#");
}

static bool
has_scheme(const char *url, const char *plain)
{
    struct slice rest = slice_from_text(url);
    return slice_skip_prefix(&rest, plain) &&
           (slice_begins_with(rest, "://") || slice_begins_with(rest, "s://"));
}

bool
outgoing_is_smtp_url(const char *url)
{
    return has_scheme(url, "smtp") && strchr(url, '@') == NULL && examine_url(url).is_valid;
}

bool
outgoing_is_webhook_url(const char *url)
{
    return has_scheme(url, "http") && examine_url(url).is_valid;
}

enum outgoing_service
outgoing_service_of(const char *url)
{
    const enum outgoing_service service = examine_url(url).service;
    const char *path = path_of(url);
    const bool is_as_slack =
        fnmatch("*/slack", path, 0) == 0 || fnmatch("*/slack[/?]*", path, 0) == 0;
    return service == SERVICE_DISCORD && is_as_slack ? SERVICE_DISCORD_AS_SLACK : service;
}

bool
outgoing_is_address(struct slice s)
{
    size_t signs = 0;
    for (size_t i = 0; i < s.size; i++) {
        if (!ascii_is_alnum(s.data[i]) && strchr("@.!#$%&'*+-/=?^_`{|}~", s.data[i]) == NULL)
            return false;
        signs += s.data[i] == '@';
    }
    return signs == 1 && s.size < OUTGOING_ADDRESS_BYTES && s.data[0] != '@' &&
           s.data[s.size - 1] != '@';
}

/* --- Transfers --- */

static size_t
body_cb(char *data, size_t size, size_t count, void *context)
{
    struct transfer *t = context;
    bytes_put(&t->reply, data,
              min_u64(size * count, SHOWN_BYTES + OUTGOING_SECRET_BYTES - t->reply.size));
    return size * count;
}

void *
outgoing_new_transfer(const struct outgoing *to)
{
    const struct transfer *t = &(struct transfer){.curl = curl_easy_init()};
    assert(t->curl != NULL);
    SET(t, CURLOPT_URL, to->url);
    if (examine_url(to->url).is_loopback)
        SET(t, CURLOPT_PROXY, "");
    if (to->ca != NULL || getenv("SSL_CERT_FILE") != NULL)
        SET(t, CURLOPT_CAINFO, to->ca != NULL ? to->ca : getenv("SSL_CERT_FILE"));
    if (to->ca != NULL || getenv("SSL_CERT_DIR") != NULL)
        SET(t, CURLOPT_CAPATH, to->ca != NULL ? NULL : getenv("SSL_CERT_DIR"));
    SET(t, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    SET(t, CURLOPT_TIMEOUT, TIMEOUT_SECS);
    SET(t, CURLOPT_NOSIGNAL, 1L);
    return t->curl;
}

static void
transfer_init(struct transfer *t, const struct outgoing *to)
{
    *t = (struct transfer){.curl = outgoing_new_transfer(to)};
    SET(t, CURLOPT_WRITEFUNCTION, body_cb);
    SET(t, CURLOPT_WRITEDATA, (void *)t);
    SET(t, CURLOPT_ERRORBUFFER, t->details);
}

static void
transfer_fini(struct transfer *t)
{
    curl_easy_cleanup(t->curl);
    bytes_fini(&t->reply);
}

/* Explains a failure that mail and webhooks share. libcurl's details can quote a URL, so they are
 * shown only for a certificate. */
static void
explain(const struct transfer *t, CURLcode result, struct bytes *error)
{
    long os_error = 0;
    (void)curl_easy_getinfo(t->curl, CURLINFO_OS_ERRNO, &os_error);
    if (result == CURLE_PEER_FAILED_VERIFICATION)
        bytes_printf(error,
                     "the server's certificate is not valid (%s): check the host name, or set "
                     "HOLDFAST_NOTIFY_CA to the file of a private CA",
                     t->details);
    else if (result == CURLE_SSL_CACERT_BADFILE)
        bytes_put_text(error, "cannot load the trusted CAs: check HOLDFAST_NOTIFY_CA");
    else if (result == CURLE_COULDNT_CONNECT && os_error != 0)
        bytes_printf(error, "%s: check the host, the port and any firewall",
                     strerror((int)os_error));
    else if (result == CURLE_SSL_CONNECT_ERROR)
        bytes_put_text(error, "the TLS handshake failed: check that this port uses TLS");
    else if (result == CURLE_OPERATION_TIMEDOUT)
        bytes_printf(error, "no reply within %ld seconds: check the port and any firewall",
                     TIMEOUT_SECS);
    else
        bytes_put_text(error, curl_easy_strerror(result));
}

void
outgoing_mask(uint8_t *shown, struct slice reply, struct slice secret, size_t width)
{
    for (size_t at = 0; at + width <= reply.size; at++)
        if (secret.size >= width && slice_contains(secret, slice_of(reply.data + at, width)))
            memset(shown + at, '*', width);
}

void
outgoing_mask_path(uint8_t *shown, struct slice reply, const char *url)
{
    const struct slice path = slice_from_text(path_of(url));
    outgoing_mask(shown, reply, path, clamp_u64(path.size, 2, OUTGOING_SECRET_BYTES));
}

/* Appends the start of a reply. Asterisks replace whatever repeats a part of the URL's path or query. */
static void
put_reply(struct bytes *error, struct slice reply, const char *url)
{
    struct bytes shown = {0};
    bytes_put_slice(&shown, reply);
    outgoing_mask_path(shown.data, reply, url);
    bytes_put_text(error, ". Its reply begins with: ");
    printable_put_inline(error, slice_of(shown.data, min_u64(shown.size, SHOWN_BYTES)));
    bytes_fini(&shown);
}

enum outgoing_result
outgoing_post(const struct outgoing *to, struct slice json, struct bytes *error)
{
    struct transfer t;
    struct curl_slist *headers = curl_slist_append(NULL, "Content-Type: application/json");
    long status = 0;
    transfer_init(&t, to);
    SET(&t, CURLOPT_HTTPHEADER, curl_slist_append(headers, "Expect:"));
    SET(&t, CURLOPT_USERAGENT, "holdfastctl");
    SET(&t, CURLOPT_POSTFIELDS, json.data);
    SET(&t, CURLOPT_POSTFIELDSIZE, (long)json.size);
    CURLcode result = curl_easy_perform(t.curl);
    (void)curl_easy_getinfo(t.curl, CURLINFO_RESPONSE_CODE, &status);
    if (status == 0)
        explain(&t, result, error);
    else if (status / 100 != 2)
        bytes_printf(error, "the server replied with HTTP status %ld%s", status,
                     status < 500 && status != 429 ? ": check HOLDFAST_WEBHOOK_URL" : "");
    if (status / 100 != 2 && t.reply.size > 0)
        put_reply(error, slice_of(t.reply.data, t.reply.size), to->url);
    transfer_fini(&t);
    curl_slist_free_all(headers);
    if (status / 100 == 2)
        return OUTGOING_SENT;
    return status / 100 == 4 && status != 408 && status != 429 ? OUTGOING_REFUSED
                                                               : OUTGOING_REJECTED;
}

/* --- Mail --- */

static void
put_quoted_printable(struct bytes *out, struct slice text)
{
    size_t column = 0;
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        bool ends_line = i + 1 == text.size || text.data[i + 1] == '\n';
        bool is_literal = c == ' ' ? !ends_line : c > ' ' && c <= '~' && c != '=';
        size_t size = is_literal ? 1 : 3;
        if (c == '\n' || column + size >= LINE_COLUMNS) {
            bytes_put_text(out, c == '\n' ? "\r\n" : "=\r\n");
            column = 0;
        }
        if (c == '\n')
            continue;
        bytes_printf(out, is_literal ? "%c" : "=%02X", c);
        column += size;
    }
}

/* Replaces each character outside printable ASCII, so that the subject needs no encoding. */
static void
put_subject(struct bytes *out, struct slice subject)
{
    bytes_put_text(out, "Subject: ");
    for (size_t i = 0; i < subject.size && i < SUBJECT_BYTES; i++) {
        uint8_t c = subject.data[i];
        if ((c & 0xc0) != 0x80)
            bytes_put_u8(out, c >= ' ' && c <= '~' ? c : '?');
    }
    bytes_put_text(out, "\r\n");
}

static void
put_mail(struct bytes *out,
         const struct outgoing *to,
         const char *recipient,
         struct slice subject,
         struct slice body)
{
    const time_t now = time(NULL);
    struct tm utc;
    char date[40] = "";
    (void)strftime(date, sizeof date, "%a, %d %b %Y %H:%M:%S +0000", gmtime_r(&now, &utc));
    bytes_printf(out, "Date: %s\r\nFrom: Holdfast <%s>\r\nTo: %s\r\n", date, to->from, recipient);
    bytes_printf(out, "Message-ID: <%lld.%" PRIu64 ".%ld%s>\r\n", (long long)now,
                 now_monotonic_us(), (long)getpid(), strchr(to->from, '@'));
    put_subject(out, subject);
    bytes_put_text(out, "Auto-Submitted: auto-generated\r\n"
                        "MIME-Version: 1.0\r\n"
                        "Content-Type: text/plain; charset=utf-8\r\n"
                        "Content-Transfer-Encoding: quoted-printable\r\n\r\n");
    put_quoted_printable(out, body);
}

static size_t
upload_cb(char *buffer, size_t size, size_t count, void *context)
{
    struct transfer *t = context;
    size_t part = min_u64(size * count, t->unsent.size);
    memcpy(buffer, t->unsent.data, part);
    t->unsent = slice_after(t->unsent, part);
    return part;
}

static size_t
reply_cb(char *line, size_t size, size_t count, void *context)
{
    struct transfer *t = context;
    if (size * count > 0 && (line[0] == '4' || line[0] == '5')) {
        (void)snprintf(t->rejection, sizeof t->rejection, "%.*s", (int)(size * count), line);
        t->rejection[strcspn(t->rejection, "\r\n")] = '\0';
    }
    return size * count;
}

static void
explain_mail(const struct transfer *t, CURLcode result, struct bytes *error)
{
    if (result == CURLE_LOGIN_DENIED && t->rejection[0] == '\0') {
        bytes_put_text(error,
                       "the server offers no login with PLAIN or LOGIN: enable one of them, or "
                       "use another server");
    } else if (result == CURLE_LOGIN_DENIED) {
        /* The text of a reply to the login could repeat the password. */
        bytes_printf(error,
                     "the server did not accept the login (%.3s): check HOLDFAST_SMTP_USER and "
                     "HOLDFAST_SMTP_PASSWORD",
                     t->rejection);
    } else if (result == CURLE_USE_SSL_FAILED) {
        bytes_put_text(error, "the server does not offer STARTTLS, which is required: use its "
                              "submission port, usually 587, or smtps:// with port 465");
    } else if (t->rejection[0] != '\0') {
        bytes_put_text(error, "the server replied: ");
        printable_put_inline(error, slice_from_text(t->rejection));
    } else {
        explain(t, result, error);
        if (result == CURLE_SSL_CONNECT_ERROR || result == CURLE_OPERATION_TIMEDOUT)
            bytes_put_text(error, ". Port 465 needs smtps://, and ports 587 and 25 need smtp://");
    }
}

/* libcurl sends the URL's path in EHLO, and without one only the first label of the machine's name.
 * Adds the full name, as `hostname --fqdn` finds it, to a URL without a path. */
static void
name_this_machine(struct transfer *t, const char *url)
{
    const struct addrinfo hints = {.ai_flags = AI_CANONNAME};
    const char *path = path_of(url);
    struct addrinfo *found = NULL;
    struct bytes named = {0};
    char host[256] = "";
    if (strlen(path) > 1 || gethostname(host, sizeof host - 1) != 0)
        return;
    if (strchr(host, '.') == NULL && getaddrinfo(host, NULL, &hints, &found) == 0) {
        if (found->ai_canonname != NULL && strchr(found->ai_canonname, '.') != NULL)
            (void)snprintf(host, sizeof host, "%s", found->ai_canonname);
        freeaddrinfo(found);
    }
    char *escaped = curl_easy_escape(t->curl, host, 0);
    assert(escaped != NULL);
    bytes_printf(&named, "%.*s/%s%c", (int)(path - url), url, escaped, 0);
    SET(t, CURLOPT_URL, (const char *)named.data);
    curl_free(escaped);
    bytes_fini(&named);
}

enum outgoing_result
outgoing_mail(const struct outgoing *to,
              const char *recipient,
              struct slice subject,
              struct slice body,
              struct bytes *error)
{
    struct transfer t;
    struct bytes mail = {0};
    struct curl_slist *recipients = curl_slist_append(NULL, recipient);
    transfer_init(&t, to);
    name_this_machine(&t, to->url);
    put_mail(&mail, to, recipient, subject, body);
    t.unsent = slice_of(mail.data, mail.size);
    bool is_plain = to->user == NULL && examine_url(to->url).is_loopback;
    if (!is_plain)
        SET(&t, CURLOPT_USE_SSL, (long)CURLUSESSL_ALL);
    /* libcurl would try only the strongest mechanism on offer, such as GSSAPI, which needs a ticket. */
    SET(&t, CURLOPT_LOGIN_OPTIONS, "AUTH=PLAIN;AUTH=LOGIN");
    SET(&t, CURLOPT_USERNAME, to->user);
    SET(&t, CURLOPT_PASSWORD, to->password);
    SET(&t, CURLOPT_MAIL_FROM, to->from);
    SET(&t, CURLOPT_MAIL_RCPT, recipients);
    SET(&t, CURLOPT_UPLOAD, 1L);
    SET(&t, CURLOPT_READFUNCTION, upload_cb);
    SET(&t, CURLOPT_READDATA, (void *)&t);
    SET(&t, CURLOPT_HEADERFUNCTION, reply_cb);
    SET(&t, CURLOPT_HEADERDATA, (void *)&t);
    CURLcode result = curl_easy_perform(t.curl);
    if (is_plain && result != CURLE_OK && strncmp(t.rejection, "530", 3) == 0) {
        /* The local server demands STARTTLS. */
        t.rejection[0] = '\0';
        t.unsent = slice_of(mail.data, mail.size);
        SET(&t, CURLOPT_USE_SSL, (long)CURLUSESSL_ALL);
        SET(&t, CURLOPT_FRESH_CONNECT, 1L);
        result = curl_easy_perform(t.curl);
    }
    if (result != CURLE_OK)
        explain_mail(&t, result, error);
    transfer_fini(&t);
    curl_slist_free_all(recipients);
    bytes_fini(&mail);
    if (result == CURLE_OK)
        return OUTGOING_SENT;
    if (t.rejection[0] == '5' && t.unsent.size == 0)
        return OUTGOING_REFUSED;
    return t.rejection[0] != '\0' && result != CURLE_LOGIN_DENIED ? OUTGOING_REJECTED
                                                                  : OUTGOING_FAILED;
}
