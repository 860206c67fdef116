/* Reads the files with the secrets and the headers, and formats requests.
 *
 * A publisher chooses the values that a message contributes to the headers. put_value() is the only
 * function that writes them. No error message quotes a file's contents. */
#include "ctl/commands/forward/webhook.h"

#include "base/text/printable.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "base/text_file.h"
#include "client/message.h"
#include "ctl/cli/exit.h"

#include <assert.h>
#include <fnmatch.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define FILE_MAX_BYTES  (64u << 10)
#define VALUE_MAX_BYTES 1024 /* Servers reject a request whose headers are too long. */
#define SECRET_PREFIX   "whsec_"

static struct slice
trim(struct slice s)
{
    while (s.size > 0 && (s.data[0] == ' ' || s.data[0] == '\t'))
        s = slice_after(s, 1);
    while (s.size > 0 && (s.data[s.size - 1] == ' ' || s.data[s.size - 1] == '\t'))
        s.size--;
    return s;
}

static bool
is_printable_ascii(struct slice s)
{
    for (size_t i = 0; i < s.size; i++)
        if (s.data[i] < ' ' || s.data[i] > '~')
            return false;
    return true;
}

/* --- Files --- */

/* Adds one line of a file to w. Returns NULL, or the rule that the line breaks. */
typedef const char *line_cb(struct webhook *w, struct slice line);

static EVP_MAC_CTX *
signer_new(const struct bytes *key)
{
    char digest[] = "SHA2-256";
    const OSSL_PARAM parameters[] = {OSSL_PARAM_utf8_string("digest", digest, sizeof digest - 1),
                                     OSSL_PARAM_END};
    EVP_MAC *mac = EVP_MAC_fetch(NULL, "HMAC", NULL);
    EVP_MAC_CTX *signer = mac != NULL ? EVP_MAC_CTX_new(mac) : NULL;
    EVP_MAC_free(mac);
    if (signer != NULL && EVP_MAC_init(signer, key->data, key->size, parameters) == 1)
        return signer;
    EVP_MAC_CTX_free(signer);
    return NULL;
}

static const char *
add_secret(struct webhook *w, struct slice line)
{
    struct bytes key = {.is_secret = true};
    const char *rule = NULL;
    if (!slice_skip_prefix(&line, SECRET_PREFIX) || line.size == 0 ||
        base64_decode(line, &key) != ST_OK)
        rule = "a secret is " SECRET_PREFIX " followed by base64, without quotes. Create one with: "
               "echo \"" SECRET_PREFIX "$(openssl rand -base64 32)\"";
    else if (w->signer_count == WEBHOOK_SECRETS_MAX)
        rule = "the file can have at most two secrets: remove the oldest";
    else if ((w->signers[w->signer_count++] = signer_new(&key)) == NULL)
        rule = "OpenSSL does not accept this secret for HMAC-SHA256";
    bytes_fini(&key);
    return rule;
}

static bool
is_own_header(struct slice name)
{
    static const char *const patterns[] = {
        "webhook-id",   "webhook-timestamp", "webhook-signature", "holdfast-*",
        "content-type", "content-length",    "transfer-encoding", "expect",
        "traceparent",  "tracestate",
    };
    char text[32];
    (void)snprintf(text, sizeof text, "%.*s", (int)name.size, (const char *)name.data);
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++)
        if (fnmatch(patterns[i], text, FNM_CASEFOLD) == 0)
            return true;
    return false;
}

static const char *
add_header(struct webhook *w, struct slice line)
{
    struct slice rest = line;
    const struct slice name = trim(split_next(&rest, ':')), value = trim(rest);
    bool is_valid = name.size > 0 && value.size > 0;
    for (size_t i = 0; i < name.size; i++)
        is_valid &= ascii_is_alnum(name.data[i]) || strchr("!$%&*+-.^_|~", name.data[i]) != NULL;
    if (!is_valid)
        return "a header has the form Name: value, without quotes, and its name has no space";
    if (!is_printable_ascii(value))
        return "a header's value must be printable ASCII";
    if (is_own_header(name))
        return "forward sets this header itself: remove the line";
    bytes_printf(&w->headers, "%.*s: %.*s%c", (int)name.size, (const char *)name.data,
                 (int)value.size, (const char *)value.data, 0);
    bytes_printf(&w->values, "%.*s\n", (int)value.size, (const char *)value.data);
    return NULL;
}

/* Passes each line of a file to add_cb, except for empty lines and comments. path may be NULL. */
static enum ctl_exit
read_lines(struct webhook *w,
           const struct options *o,
           const char *option,
           const char *path,
           line_cb *add_cb)
{
    struct bytes text = {.is_secret = true};
    const char *rule = NULL;
    unsigned number = 0, count = 0;
    if (path == NULL)
        return CTL_DONE;
    enum status st = text_file_read(path, FILE_MAX_BYTES, &text);
    if (st != ST_OK) /* The path is not shown, because it could be the secret itself. */
        (void)ctl_fail(o, CTL_USAGE, "%s: %s", option, text_file_error(st));
    struct slice rest = slice_of(text.data, text.size);
    for (; st == ST_OK && rest.size > 0 && rule == NULL; number++) {
        const struct slice line = trim(split_next(&rest, '\n'));
        if (line.size == 0 || line.data[0] == '#')
            continue;
        count++;
        rule = add_cb(w, line);
    }
    bytes_fini(&text);
    if (st != ST_OK)
        return CTL_USAGE;
    if (rule != NULL)
        return ctl_fail(o, CTL_USAGE, "%s %s, line %u: %s", option, path, number, rule);
    return count > 0 ? CTL_DONE : ctl_fail(o, CTL_USAGE, "%s %s: the file is empty", option, path);
}

enum ctl_exit
webhook_init(struct webhook *w, const struct options *o)
{
    *w = (struct webhook){
        .has_envelope = o->has_envelope, .headers.is_secret = true, .values.is_secret = true};
    enum ctl_exit code = read_lines(w, o, "--secret-file", o->secret_file, add_secret);
    return code == CTL_DONE ? read_lines(w, o, "--header-file", o->header_file, add_header) : code;
}

void
webhook_fini(struct webhook *w)
{
    for (size_t i = 0; i < w->signer_count; i++)
        EVP_MAC_CTX_free(w->signers[i]);
    bytes_fini(&w->headers);
    bytes_fini(&w->values);
}

/* --- Requests --- */

/* Appends a header and returns true, unless the value is NULL, empty, too long or not printable. */
static bool
put_value(struct bytes *headers, const char *name, const char *value)
{
    const struct slice text = trim(slice_from_text(value != NULL ? value : ""));
    if (text.size == 0 || text.size > VALUE_MAX_BYTES || !is_printable_ascii(text))
        return false;
    bytes_printf(headers, "%s: %.*s%c", name, (int)text.size, (const char *)text.data, 0);
    return true;
}

static const char *
guess_type(const struct holdfast_message *m)
{
    const struct slice body = slice_of(m->body, m->size);
    struct json_object parsed;
    json_object_init(&parsed);
    bool is_json = utf8_is_valid(body) && json_parse(&parsed, body) != JSON_NOT_JSON;
    json_object_fini(&parsed);
    return is_json ? MESSAGE_JSON : m->is_binary ? "application/octet-stream" : "text/plain";
}

static void
put_type(const struct holdfast_message *m, struct bytes *headers)
{
    for (size_t i = 0; i < m->attribute_count; i++)
        if (strcasecmp(m->attributes[i].name, MESSAGE_CONTENT_TYPE) == 0 &&
            put_value(headers, "Content-Type", m->attributes[i].value))
            return;
    (void)put_value(headers, "Content-Type", guess_type(m));
}

/* Appends the signature of `prefix` and `body`. That fails only if memory runs out. */
static void
put_signature(const EVP_MAC_CTX *signer, const char *prefix, struct slice body, struct bytes *out)
{
    uint8_t mac[SHA256_DIGEST_LENGTH];
    size_t size = 0;
    EVP_MAC_CTX *copy = EVP_MAC_CTX_dup(signer);
    bool is_signed = copy != NULL &&
                     EVP_MAC_update(copy, (const uint8_t *)prefix, strlen(prefix)) == 1 &&
                     EVP_MAC_update(copy, body.data, body.size) == 1 &&
                     EVP_MAC_final(copy, mac, &size, sizeof mac) == 1;
    assert(is_signed);
    EVP_MAC_CTX_free(copy);
    bytes_put_text(out, " v1,");
    base64_put(out, slice_of(mac, size));
}

struct slice
webhook_format(const struct webhook *w,
               const struct holdfast_message *m,
               struct bytes *headers,
               struct bytes *storage)
{
    const long long now_secs = time(NULL);
    struct slice body = slice_of(m->body, m->size);
    char prefix[HOLDFAST_ID_SIZE + 24];
    if (w->has_envelope) {
        printable_put(storage, slice_from_text(m->frame));
        body = slice_of(storage->data, storage->size);
        (void)put_value(headers, "Content-Type", MESSAGE_JSON);
    } else {
        put_type(m, headers);
    }
    bytes_printf(headers, "webhook-id: %s%cwebhook-timestamp: %lld%cHoldfast-Attempt: %u%c", m->id,
                 0, now_secs, 0, m->deliveries, 0);
    if (w->signer_count > 0) {
        (void)snprintf(prefix, sizeof prefix, "%s.%lld.", m->id, now_secs);
        bytes_put_text(headers, "webhook-signature:");
        for (size_t i = 0; i < w->signer_count; i++)
            put_signature(w->signers[i], prefix, body, headers);
        bytes_put_u8(headers, 0);
    }
    (void)put_value(headers, "Holdfast-Queue", m->queue);
    (void)put_value(headers, "Holdfast-Subject", m->subject);
    (void)put_value(headers, "traceparent", m->traceparent);
    (void)put_value(headers, "tracestate", m->tracestate);
    bytes_put_slice(headers, slice_of(w->headers.data, w->headers.size));
    return body;
}
