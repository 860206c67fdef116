/* Handles HTTP requests on the admin port. An admin request cycles through these steps:
 *
 *   parse_request() --> admit() --> core thread --> reply() --> end
 *                        ^   |                        |
 *                        +---+-------- delay <--------+
 *
 * A streamed response returns to admit() before each chunk, so the access key is
 * checked again each time. A request with an unknown key is also delayed and retried,
 * because a follower may learn of a new key shortly after the client does.
 *
 * A request of RabbitMQ's management API also returns to admit() for each part of its response
 * (commands/management/view.h).
 *
 * The API uses no cookies. Cross-site requests are rejected nevertheless, because a
 * browser remembers credentials that were once entered in its address bar, and because
 * an authenticating proxy (sign_in.h) has a cookie of its own. */
#include "admin/http_api.h"

#include "admin/embedded.h"
#include "admin/openapi.h"
#include "admin/sign_in.h"
#include "base/exit_code.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "protocol/http/header.h"
#include "rpc/admin_request.h"

#include <string.h>

#define API            "/v1/"
#define MANAGEMENT_API "/api/"
#define WATCH_MS       1000
#define LOGIN_TRIES    10
#define LOGIN_RETRY_MS 50
#define OVERVIEW       "overview"
/* Nagios' checks send their password only to this realm. */
#define BASIC_REALM    "RabbitMQ Management"
/* Sent with status 403, because the console takes 401 to mean that the proxy's session ended. */
#define PROXY_REFUSAL                                                                              \
    "the proxy is not authenticated: it must send a valid ID:SECRET of the access key that "       \
    "sign-in-key names on this node"

/* --- Responses --- */

static void
put_header(struct http_response *r, unsigned status, const char *media_type)
{
    bool has_challenge =
        slice_begins_with(slice_of(r->headers.data, r->headers.size), "WWW-Authenticate:");
    r->status = status;
    bytes_printf(&r->headers, "Content-Type: %s\r\n", media_type);
    bytes_put_text(&r->headers,
                   "Cache-Control: no-store\r\n"
                   "Content-Security-Policy: default-src 'none'; script-src 'self'; "
                   "style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
                   "form-action 'none'; frame-ancestors 'none'; "
                   "require-trusted-types-for 'script'\r\n"
                   "Cross-Origin-Opener-Policy: same-origin\r\n"
                   "Cross-Origin-Resource-Policy: same-origin\r\n"
                   "Referrer-Policy: no-referrer\r\n"
                   "X-Content-Type-Options: nosniff\r\n");
    /* Basic would open the browser's login dialog. Some libraries fail if the Basic challenge of
     * offer_basic() is not the only one. */
    if (status == 401 && !has_challenge)
        bytes_put_text(&r->headers, "WWW-Authenticate: Bearer realm=\"holdfast\"\r\n");
    if (status == 429 || status == 503)
        bytes_put_text(&r->headers, "Retry-After: 1\r\n");
}

/* `unavailable` is NULL, or says why this node has not run a request that another one may run. */
static void
put_error(struct http_exchange *x, unsigned status, const char *reason, const char *unavailable)
{
    struct json_writer w;
    put_header(&x->response, status, "application/json");
    json_write_begin(&w, &x->response.body);
    json_object_begin(&w, NULL);
    json_put_string(&w, "error", reason);
    json_put_u64(&w, "exit",
                 status == 401 || status == 403 ? EXIT_DENIED
                 : status == 503                ? EXIT_NO_LEADER
                 : status == 429                ? EXIT_REFUSED
                                                : EXIT_USAGE);
    if (unavailable != NULL)
        json_put_string(&w, "unavailable", unavailable);
    json_object_end(&w);
    bytes_put_u8(&x->response.body, '\n');
}

/* Writes an error response. Always returns NULL, which ends the exchange. */
static struct admin_request *
fail(struct http_exchange *x, unsigned status, const char *reason)
{
    put_error(x, status, reason, NULL);
    return NULL;
}

/* Works like fail(), but writes the error in the form of RabbitMQ's management API. */
static struct admin_request *
fail_management(struct http_exchange *x, unsigned status, struct slice reason)
{
    struct json_writer w;
    put_header(&x->response, status, "application/json");
    json_write_begin(&w, &x->response.body);
    json_object_begin(&w, NULL);
    if (status == 405)
        bytes_put_text(&x->response.headers, "Allow: GET, PUT, POST, DELETE\r\n");
    if (status == 503)
        json_put_string(&w, "status", "failed");
    json_put_string(&w, "error",
                    status == 400                    ? "bad_request"
                    : status == 401 || status == 403 ? "not_authorised"
                    : status == 404                  ? "Object Not Found"
                    : status == 405                  ? "method_not_allowed"
                                                     : "unavailable");
    json_put_text(&w, "reason", reason);
    json_object_end(&w);
    return NULL;
}

static struct admin_request *
fail_method(struct http_exchange *x, const char *allowed)
{
    bytes_printf(&x->response.headers, "Allow: %s\r\n", allowed);
    return fail(x, 405, "method not allowed: use POST for commands, and GET for files and streams");
}

static void
refuse(struct http_exchange *x)
{
    unsigned status = x->response.status;
    (void)fail(x, status,
               status == 503   ? "this node is stopping or low on memory: try another node"
               : status == 403 ? "the access key was revoked or has lost a permission"
               : status == 429 ? failure_text(FAILURE_QUOTA_CONNECTIONS)
               : status == 413 ? "the request is larger than 1 MiB"
               : status == 408 ? "timed out waiting for the complete request"
                               : "the HTTP request is malformed or unsupported");
}

static struct admin_request *
serve_file(struct http_exchange *x, struct slice name)
{
    const struct embedded_file *file = embedded_files();
    bool is_openapi = slice_equal_text(name, "openapi.json");
    while (file->name != NULL && !slice_equal_text(name, file->name))
        file++;
    if (file->name == NULL && !is_openapi)
        return fail(x, 404,
                    "not found: the console is at /, and " API "openapi.json describes the API");
    if (!slice_equal_text(x->request->method, "GET") &&
        !slice_equal_text(x->request->method, "HEAD"))
        return fail_method(x, "GET, HEAD");
    put_header(&x->response, 200, is_openapi ? "application/json" : file->media_type);
    if (is_openapi)
        openapi_write(&x->response.body);
    else
        bytes_put_slice(&x->response.body, file->content);
    return NULL;
}

/* --- Authentication --- */

/* Returns true for a cross-site request. Sec-Fetch-Site takes precedence over Origin,
 * because a proxy may have changed the Host header. */
static bool
is_cross_site(const struct http_request *r)
{
    struct slice site = http_header(r, "sec-fetch-site");
    struct slice origin = http_header(r, "origin");
    if (site.data != NULL)
        return !slice_equal_text(site, "same-origin") && !slice_equal_text(site, "none");
    return origin.data != NULL &&
           !(slice_skip_prefix(&origin, "https://") && slice_equal(origin, http_header(r, "host")));
}

/* Returns true if Basic credentials have the form USER:ID:SECRET, which a proxy sends if its access
 * key is configured as a password. Removes the user if ID is that key. A secret can contain colons
 * too, so credentials that begin with the id of a key have no other user. */
static bool
skip_user(const struct http_exchange *x, struct slice *text)
{
    const struct sign_in_config *config = x->options;
    struct slice rest = *text;
    const struct slice first = split_next(&rest, ':');
    for (struct slice pair = rest; config != NULL && config->proxy_key.size > 0 && pair.size > 0;) {
        const struct slice from_id = pair;
        if (slice_equal(split_next(&pair, ':'), config->proxy_key) && pair.size > 0) {
            *text = from_id;
            return true;
        }
    }
    return rest.size > 0 && memchr(rest.data, ':', rest.size) != NULL &&
           access_key_find(x->keys, first) == NULL;
}

static bool
read_login(const struct http_exchange *x, struct access_login *ret_login, bool *ret_has_user)
{
    struct slice value = http_header(x->request, "authorization");
    const uint8_t *space = value.size == 0 ? NULL : memchr(value.data, ' ', value.size);
    if (space == NULL)
        return false;
    struct slice scheme = slice_of(value.data, (size_t)(space - value.data));
    struct slice token = header_trim(slice_of(space, value.size - scheme.size));
    if (header_token_equal(scheme, "bearer"))
        return access_login_read(token, ret_login);
    struct bytes pair = {.is_secret = true};
    bool is_valid = header_token_equal(scheme, "basic") && base64_decode(token, &pair) == ST_OK;
    struct slice text = slice_of(pair.data, pair.size);
    *ret_has_user = skip_user(x, &text);
    is_valid = is_valid && access_login_read(text, ret_login);
    bytes_fini(&pair);
    return is_valid;
}

/* Some HTTP libraries send their credentials only after this challenge. */
static void
offer_basic(struct http_exchange *x, const struct admin_request *q)
{
    if (q->offers_basic)
        bytes_put_text(&x->response.headers,
                       "WWW-Authenticate: Basic realm=\"" BASIC_REALM "\"\r\n");
}

/* Reads the credentials without verifying them. Returns false if it has written an error
 * response. */
static bool
read_credentials(struct http_exchange *x, struct admin_request *q)
{
    bool has_user = false;
    if (read_login(x, &q->login, &has_user)) {
        sign_in_read(x->options, x, q);
        /* Otherwise, everyone behind a misconfigured proxy would act as the proxy's key. */
        if (!has_user || q->sign_in.is_used)
            return true;
    }
    if (http_header(x->request, "authorization").data != NULL)
        http_auth_failed(x, AUTH_ADMIN, slice_of(NULL, 0), AUTH_MALFORMED);
    if (has_user) {
        (void)fail(x, 403, PROXY_REFUSAL);
    } else {
        offer_basic(x, q);
        (void)fail(x, 401, "an access key is required, for example: curl --user ID:SECRET");
    }
    return false;
}

/* Continues admit() for a request whose proxy has authenticated itself. Returns the person's access
 * key, or NULL if the request is rejected or its stream must end. */
static const struct access_key *
admit_person(struct http_exchange *x, struct admin_request *q)
{
    struct bytes reason = {0};
    if (!q->has_begun && !sign_in_assume_key(x->options, x, q, &reason)) {
        bytes_put_u8(&reason, 0);
        (void)fail(x, x->keys->may_be_old ? 503 : 403, (const char *)reason.data);
        bytes_fini(&reason);
        return NULL;
    }
    if (q->has_begun && q->form == ADMIN_REQUEST_WATCH &&
        x->now_ms - q->sign_in.began_ms >= SIGN_IN_STREAM_MS)
        return NULL;
    return sign_in_log_in(x->keys, &q->login, x->now_ms);
}

/* Checks the access key of the request q, and takes ownership of q. Returns q if the
 * key is valid, and the request then goes to the core thread. Also returns q, with
 * x->is_delayed set, if the check must be retried after a delay. Returns NULL if the
 * request is rejected. */
static struct admin_request *
admit(struct http_exchange *x, struct admin_request *q)
{
    const struct access_key *key =
        access_log_in(x->keys, q->sign_in.is_used ? &q->sign_in.proxy : &q->login, x->now_ms);
    if (key != NULL && q->sign_in.is_used && (key = admit_person(x, q)) == NULL) {
        /* The core thread keeps an unfinished stream until its connection closes, and would
         * continue it for the proxy's next request. */
        x->closes = q->has_begun;
        rpc_free(&q->rpc);
        return NULL;
    }
    if (key != NULL) {
        x->credential = access_login_credential(key, &q->login);
        return q;
    }
    if (!q->has_begun && q->login_tries == 0)
        http_auth_failed(x, AUTH_ADMIN, slice_from_text(q->login.id), AUTH_WRONG_CREDENTIALS);
    if (q->has_begun) {
        x->closes = true;
    } else if (q->text.size <= LIMIT_HTTP_SMALL_BYTES && q->login_tries++ < LOGIN_TRIES) {
        x->is_delayed = true;
        x->delay_ms = LOGIN_RETRY_MS;
        return q;
    } else if (x->keys->is_suspended) {
        put_error(x, 503, x->keys->is_blank ? ACCESS_BLANK_REFUSAL : ACCESS_SUSPENDED_REFUSAL,
                  x->keys->is_blank ? ACCESS_BLANK_REFUSAL : x->keys->suspension);
    } else if (x->keys->may_be_old) {
        put_error(x, 503, ACCESS_OLD_REFUSAL, ACCESS_OLD_REFUSAL);
    } else if (q->sign_in.is_used) {
        (void)fail(x, 403, PROXY_REFUSAL);
    } else {
        offer_basic(x, q);
        (void)fail(x, 401, ACCESS_LOGIN_REFUSAL);
    }
    rpc_free(&q->rpc);
    return NULL;
}

/* --- Requests --- */

static void
request_events(struct admin_request *q, int64_t after)
{
    bytes_clear(&q->text);
    bytes_printf(&q->text, "{\"request\":{\"cmd\":\"%s\",\"after\":%lld}}", q->stream,
                 (long long)after);
}

static void
set_name(struct admin_request *q, struct slice name)
{
    memcpy(q->name, name.data, name.size);
}

/* Parses a request for an event stream. Returns false if it has written an error
 * response. */
static bool
read_watch(struct http_exchange *x, struct slice rest, struct admin_request *q)
{
    struct slice last = http_header(x->request, "last-event-id");
    int64_t after = 0;
    q->form = ADMIN_REQUEST_WATCH;
    q->stream = slice_equal_text(rest, "/audit")           ? "audit"
                : slice_equal_text(rest, "/notifications") ? "notifications"
                                                           : OVERVIEW;
    if (rest.size == 0) {
        set_name(q, slice_from_text("overview show"));
        bytes_put_text(&q->text, "{}");
    } else if (strcmp(q->stream, OVERVIEW) == 0) {
        (void)fail(x, 404, "unknown stream: use watch, watch/audit or watch/notifications");
    } else if (last.size > 0 && (json_plain_integer(last, &after) != ST_OK || after < 0)) {
        (void)fail(x, 400, "Last-Event-ID must be an event number");
    } else {
        set_name(q, slice_from_text("admin events"));
        request_events(q, after);
    }
    return x->response.status == 0;
}

/* Converts a path such as "queue/list" to the command name "queue list". Returns false
 * if the path is malformed. */
static bool
read_name(struct slice path, struct admin_request *q)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz-";
    if (path.size >= sizeof q->name)
        return false;
    set_name(q, path);
    size_t noun = strspn(q->name, letters);
    if (q->name[noun] != '/')
        return false;
    q->name[noun] = ' ';
    return noun + 1 + strspn(q->name + noun + 1, letters) == path.size;
}

/* Parses a command request. Returns false if it has written an error response. */
static bool
read_command(struct http_exchange *x, struct slice path, struct admin_request *q)
{
    struct slice body = x->request->body;
    q->form = slice_equal_text(path, "control") ? ADMIN_REQUEST_LINE : ADMIN_REQUEST_FIELDS;
    if (q->form == ADMIN_REQUEST_FIELDS && !read_name(path, q))
        (void)fail(x, 404,
                   "invalid command path: use " API "NOUN/VERB: " API
                   "openapi.json lists all commands");
    else if (!utf8_is_valid(body))
        (void)fail(x, 400, "the request is not UTF-8");
    else
        bytes_put_slice(&q->text, body.size > 0 ? body : slice_from_text("{}"));
    return x->response.status == 0;
}

static struct admin_request *
new_request(const struct http_exchange *x)
{
    struct admin_request *q = mem_calloc(1, sizeof *q);
    q->rpc = (struct rpc_msg){.kind = RPC_ADMIN_REQUEST, .conn = x->conn};
    q->reply.is_secret = true;
    return q;
}

/* Writes the command for the first part of the response. The leader answers everything except for
 * the health checks of this node. */
static void
request_first_part(const struct http_request *r, struct admin_request *q)
{
    struct json_writer w;
    struct slice check = r->path;
    bool is_local = slice_skip_prefix(&check, MANAGEMENT_API "health/checks/") &&
                    !slice_begins_with(check, "alarms");
    json_write_begin(&w, &q->text);
    json_object_begin(&w, NULL);
    json_array_begin(&w, "argv");
    json_put_string(&w, NULL, "management");
    if (slice_equal_text(r->method, "GET")) {
        json_put_string(&w, NULL, is_local ? "check" : "page");
        json_put_text(&w, NULL, r->target);
    } else {
        json_put_string(&w, NULL, "change");
        json_put_string(&w, NULL, "--");
        json_put_text(&w, NULL, r->method);
        json_put_text(&w, NULL, r->target);
        json_put_text(&w, NULL, r->body);
    }
    json_array_end(&w);
    json_object_end(&w);
}

static bool
may_be_browser(const struct http_request *r)
{
    return http_has_header(r, "sec-fetch-site") ||
           slice_begins_with(http_header(r, "user-agent"), "Mozilla/");
}

/* Returns true if a form on another site could have sent the request. An old browser marks it with
 * neither Sec-Fetch-Site nor Origin, but cannot give it this type or another method. */
static bool
may_be_form(const struct http_request *r)
{
    return slice_equal_text(r->method, "POST") && may_be_browser(r) &&
           !slice_begins_with(http_header(r, "content-type"), "application/json");
}

/* guest_key is NULL, or the ID:SECRET for which guest:guest stands. */
static struct admin_request *
parse_management(struct http_exchange *x, const char *guest_key)
{
    const struct http_request *r = x->request;
    if (is_cross_site(r))
        return fail_management(x, 403, slice_from_text("cross-site requests are not allowed"));
    if (may_be_form(r))
        return fail_management(
            x, 403, slice_from_text("a browser's POST must have Content-Type: application/json"));
    if (!slice_equal_text(r->method, "GET") && !slice_equal_text(r->method, "PUT") &&
        !slice_equal_text(r->method, "POST") && !slice_equal_text(r->method, "DELETE"))
        return fail_management(x, 405,
                               slice_from_text("the method must be GET, PUT, POST or DELETE"));
    if (r->body.size > 0 && (!utf8_is_valid(r->body) || memchr(r->body.data, 0, r->body.size)))
        return fail_management(x, 400, slice_from_text("the body must be JSON in UTF-8"));
    if (!slice_begins_with(r->target, MANAGEMENT_API) || !utf8_is_valid(r->target))
        return fail_management(x, 404, slice_from_text("expected a path below " MANAGEMENT_API));
    struct admin_request *q = new_request(x);
    q->form = ADMIN_REQUEST_MANAGEMENT;
    /* A browser would remember the key, and send it with every later request to this port. */
    q->offers_basic = !may_be_browser(r);
    if (!read_credentials(x, q)) {
        rpc_free(&q->rpc);
        return NULL;
    }
    if (guest_key != NULL && strcmp(q->login.id, "guest") == 0 &&
        strcmp(q->login.secret, "guest") == 0 &&
        access_key_find(x->keys, slice_from_text("guest")) == NULL &&
        !access_login_read(slice_from_text(guest_key), &q->login))
        q->login = (struct access_login){0};
    request_first_part(r, q);
    return admit(x, q);
}

static struct admin_request *
parse_request(struct http_exchange *x)
{
    const struct http_request *r = x->request;
    struct slice path = r->path;
    if (slice_begins_with(path, MANAGEMENT_API))
        return parse_management(x, NULL);
    if (!slice_skip_prefix(&path, API) || slice_equal_text(path, "openapi.json")) {
        (void)slice_skip_prefix(&path, "/");
        return serve_file(x, path.size > 0 ? path : slice_from_text("index.html"));
    }
    if (is_cross_site(r))
        return fail(x, 403, "cross-site requests are not allowed");
    bool is_watch = slice_skip_prefix(&path, "watch");
    const char *method = is_watch ? "GET" : "POST";
    struct admin_request *q = new_request(x);
    if (!read_credentials(x, q)) {
        rpc_free(&q->rpc);
        return NULL;
    }
    if (!slice_equal_text(r->method, method))
        (void)fail_method(x, method);
    /* Reject query parameters, because silently ignoring one such as ?dry-run would be
     * dangerous. */
    else if (r->query.size > 0)
        (void)fail(x, 400,
                   "query parameters are not supported: send the command's fields as a "
                   "JSON object in the body");
    else if (is_watch ? read_watch(x, path, q) : read_command(x, path, q))
        return admit(x, q);
    rpc_free(&q->rpc);
    return NULL;
}

/* --- Replies --- */

static void
put_event(struct bytes *out, const char *name, const struct bytes *json)
{
    bytes_printf(out, "event: %s\ndata: ", name);
    bytes_put(out, json->data, json->size);
    bytes_put_text(out, "\n\n");
}

/* Writes a page of audit events or notifications, and prepares the request for the next
 * page. */
static void
put_page(struct http_exchange *x, struct admin_request *q)
{
    struct json_object page;
    int64_t after = 0;
    json_object_init(&page);
    (void)json_parse(&page, slice_of(q->reply.data, q->reply.size));
    const struct json_member *events = json_find(&page, "events");
    const struct json_member *last = json_find(&page, "last");
    const struct json_member *more = json_find(&page, "more");
    if (last != NULL && json_plain_integer(last->value, &after) == ST_OK)
        request_events(q, after);
    if (more != NULL && more->type == JSON_TRUE)
        x->delay_ms = 0;
    if (events == NULL || slice_equal_text(events->value, "[]")) {
        /* A comment line serves as a keepalive. */
        bytes_put_text(&x->response.body, ":\n\n");
    } else {
        bytes_printf(&x->response.body, "id: %lld\n", (long long)after);
        put_event(&x->response.body, q->stream, &q->reply);
    }
    json_object_fini(&page);
}

/* Writes the core thread's reply to the response. Takes ownership of q. Returns q if
 * more data follows, and NULL otherwise. */
static struct admin_request *
reply(struct http_exchange *x, struct admin_request *q)
{
    struct http_response *r = &x->response;
    bool is_events = q->form == ADMIN_REQUEST_WATCH && (q->has_more || q->has_begun);
    bool is_lines = q->form == ADMIN_REQUEST_LINE && q->status == 200;
    r->body.is_secret = true;
    x->is_delayed = true;
    x->delay_ms = is_events ? WATCH_MS : 0;
    if (!q->has_begun)
        put_header(r, is_events ? 200 : q->status,
                   is_events  ? "text/event-stream"
                   : is_lines ? "application/octet-stream"
                              : "application/json");
    if (!is_events) {
        bytes_put(&r->body, q->reply.data, q->reply.size);
        bytes_put_text(&r->body, is_lines ? "" : "\n");
        x->is_chunked = is_lines;
    } else if (q->status != 200 || strcmp(q->stream, OVERVIEW) == 0) {
        put_event(&r->body, q->status == 200 ? OVERVIEW : "failure", &q->reply);
    } else {
        put_page(x, q);
    }
    bytes_fini(&q->reply);
    q->reply.is_secret = q->has_begun = true;
    q->status = 0;
    if (q->has_more)
        return q;
    rpc_free(&q->rpc);
    return NULL;
}

/* Returns the HTTP status that a command of the management API has chosen or has failed with.
 * RabbitMQ's clients expect 400 for a change that the current state rules out. */
static unsigned
management_status(const struct admin_request *q, const struct json_object *part)
{
    const struct json_member *m = json_find(part, "status");
    int64_t status;
    if (m != NULL && json_plain_integer(m->value, &status) == ST_OK)
        return (unsigned)status;
    return q->status == 409 ? 400 : q->status;
}

/* Works like reply() for one part of a response of the management API. After a failure in a later
 * part, the response is not valid JSON, so the client cannot mistake it for a complete list. */
static struct admin_request *
reply_management(struct http_exchange *x, struct admin_request *q)
{
    struct json_object part;
    struct bytes text = {0};
    json_object_init(&part);
    (void)json_parse(&part, slice_of(q->reply.data, q->reply.size));
    q->status = management_status(q, &part);
    const struct json_member *next = json_find(&part, "next");
    const struct json_member *location = json_find(&part, "location");
    const struct json_member *content = json_find(&part, q->status == 200 ? "body" : "error");
    /* The connection frees the body only if the response has a status, so an empty part must not
     * allocate one. */
    if (content != NULL && content->value.size > 0)
        json_unescape_loosely(content->value, q->status == 200 ? &x->response.body : &text);
    if (q->status == 201 || q->status == 204) {
        put_header(&x->response, q->status, "application/json");
        if (location != NULL) /* It is percent-encoded, so it has no escapes. */
            bytes_printf(&x->response.headers, "Location: %.*s\r\n", (int)location->value.size,
                         (const char *)location->value.data);
    } else if (q->status != 200) {
        (void)fail_management(x, q->status, slice_of(text.data, text.size));
        x->closes = q->has_begun;
    } else if (!q->has_begun && x->response.body.size > 0) {
        put_header(&x->response, 200, "application/json");
        q->has_begun = true;
    }
    bytes_clear(&q->text);
    if (next != NULL)
        bytes_printf(&q->text, "{\"argv\":%.*s}", (int)next->value.size,
                     (const char *)next->value.data);
    bytes_fini(&text);
    json_object_fini(&part);
    bytes_clear(&q->reply);
    q->status = 0;
    x->is_delayed = q->text.size > 0;
    if (x->is_delayed)
        return q;
    rpc_free(&q->rpc);
    return NULL;
}

static struct admin_request *
step(struct http_exchange *x, struct admin_request *q)
{
    if (q == NULL)
        return parse_request(x);
    if (q->status == 0)
        return admit(x, q);
    return q->form == ADMIN_REQUEST_MANAGEMENT ? reply_management(x, q) : reply(x, q);
}

/* Redirects to the admin port of the host that the client has named. */
static struct admin_request *
redirect_to_console(struct http_exchange *x, unsigned port)
{
    struct slice host;
    if (!header_split_host(http_header(x->request, "host"), &host))
        host = slice_from_text("localhost");
    put_header(&x->response, 302, "text/plain");
    bytes_printf(&x->response.headers, "Location: https://%.*s:%u/\r\n", (int)host.size,
                 (const char *)host.data, port);
    bytes_put_text(&x->response.body, "The console is on the admin port.\n");
    return NULL;
}

static struct admin_request *
step_management(struct http_exchange *x, struct admin_request *q)
{
    const struct management_options *o = x->options;
    x->options = NULL; /* This listener has no sign-in through a proxy. */
    if (q != NULL)
        return step(x, q);
    return slice_equal_text(x->request->path, "/") ? redirect_to_console(x, o->console_port)
                                                   : parse_management(x, o->guest_key);
}

static bool
is_for(const struct http_request *r)
{
    (void)r;
    return true;
}

const struct http_handler *
admin_http_handler(void)
{
    static const struct http_handler protocol = {.max_body_bytes = LIMIT_CONTROL_LINE_BYTES,
                                                 .is_for = is_for,
                                                 .step = step,
                                                 .refuse = refuse};
    return &protocol;
}

const struct http_handler *
admin_management_handler(void)
{
    static const struct http_handler protocol = {.max_body_bytes = LIMIT_CONTROL_LINE_BYTES,
                                                 .is_for = is_for,
                                                 .step = step_management,
                                                 .refuse = refuse};
    return &protocol;
}
