/* Runs the calls on one multi handle of libcurl, which reuses their connections.
 *
 * A started call is in the list `waiting` until its time has come and fewer than ACTIVE_MAX calls run.
 * A failed attempt returns to `waiting` with a later time. */
#include "ctl/transport/aws.h"

#include "base/container/list.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"
#include "base/text/text.h"
#include "ctl/transport/aws_endpoint.h"
#include "ctl/transport/aws_xml.h"
#include "ctl/transport/outgoing.h"

#include <assert.h>
#include <curl/curl.h>
#include <stdlib.h>
#include <string.h>

#define ACTIVE_MAX          48
#define RESPONSE_MAX_BYTES  (96u << 20) /* Ten messages of 1 MiB, if each byte is escaped. */
#define READ_AHEAD_BYTES    (2u << 20)  /* A longer text is read only while its call is awaited. */
#define RESPONSE_VALUES_MAX (1u << 20)
#define CONNECT_SECS        10L
#define SILENCE_SECS        30L
#define RECONNECTS_MAX      3
#define RETRIES_MAX         10 /* This limit applies to throttling and to errors of the server. */
#define BACKOFF_MIN_MS      250
#define BACKOFF_MAX_MS      5000
#define SHOWN_BYTES         300

struct aws_transfer {
    struct aws_call call;
    struct list_node link;
    struct aws *aws;
    enum aws_service service;
    const char *action;
    struct bytes request;
    struct bytes response;
    struct json_node root;
    CURL *curl; /* NULL unless the call is active. */
    struct curl_slist *headers;
    struct curl_slist *route;
    uint64_t due_ms;
    unsigned retries;
    char details[CURL_ERROR_SIZE];
};

struct aws {
    struct foreign_broker broker;
    struct aws_endpoint amazon; /* Valid if is_amazon is set. */
    bool is_amazon;
    CURLM *multi;
    struct list waiting;
    unsigned active_count;
    const struct aws_transfer *awaited; /* NULL outside aws_call_wait(). */
};

struct aws *
aws_new(const struct foreign_broker *broker)
{
    struct aws *aws = mem_calloc(1, sizeof *aws);
    aws->broker = *broker;
    aws->is_amazon = aws_endpoint_of_host(broker->host, &aws->amazon);
    aws->multi = curl_multi_init();
    assert(aws->multi != NULL);
    (void)curl_multi_setopt(aws->multi, CURLMOPT_MAXCONNECTS, (long)ACTIVE_MAX);
    list_init(&aws->waiting);
    return aws;
}

void
aws_free(struct aws *aws)
{
    assert(aws->active_count == 0 && list_is_empty(&aws->waiting));
    (void)curl_multi_cleanup(aws->multi);
    foreign_broker_fini(&aws->broker);
    mem_free(aws);
}

bool
aws_is_amazon(const struct aws *aws)
{
    return aws->is_amazon;
}

static const char *
url_of(const struct aws_transfer *t)
{
    return t->service == AWS_SNS && t->aws->is_amazon ? t->aws->amazon.sns_url : t->aws->broker.url;
}

/* --- Requests --- */

struct aws_call *
aws_call_new(struct aws *aws, enum aws_service service, const char *action)
{
    struct aws_transfer *t = mem_calloc(1, sizeof *t);
    *t =
        (struct aws_transfer){.call.transfer = t, .aws = aws, .service = service, .action = action};
    json_write_begin(&t->call.w, &t->request);
    if (service == AWS_SQS)
        json_object_begin(&t->call.w, NULL);
    else
        bytes_printf(&t->request, "Action=%s&Version=2010-03-31", action);
    return &t->call;
}

void
aws_call_free(struct aws_call *call)
{
    if (call == NULL)
        return;
    bytes_fini(&call->transfer->request);
    bytes_fini(&call->transfer->response);
    json_tree_fini(&call->transfer->root);
    mem_free(call->transfer);
}

void
aws_call_put(struct aws_call *call, const char *name, const char *value)
{
    if (call->transfer->service == AWS_SQS) {
        json_put_string(&call->w, name, value);
        return;
    }
    bytes_printf(&call->transfer->request, "&%s=", name);
    foreign_broker_put_escaped(&call->transfer->request, value);
}

void
aws_call_start(struct aws_call *call)
{
    if (call->transfer->service == AWS_SQS)
        json_object_end(&call->w);
    list_push_back(&call->transfer->aws->waiting, &call->transfer->link);
}

static size_t
body_cb(char *data, size_t size, size_t count, void *ctx)
{
    struct aws_transfer *t = ctx;
    if (t->response.size + size * count > RESPONSE_MAX_BYTES)
        return 0;
    if (t->call.wants_text && t->response.size >= READ_AHEAD_BYTES && t != t->aws->awaited)
        return CURL_WRITEFUNC_PAUSE;
    bytes_put(&t->response, data, size * count);
    return size * count;
}

/* The header ends before any white space in `rest`, which a file of variables can have. */
static void
add_header(struct aws_transfer *t, const char *start, const char *rest)
{
    struct bytes line = {.is_secret = true};
    bytes_printf(&line, "%s%.*s%c", start, (int)strcspn(rest, " \t\r\n"), rest, 0);
    t->headers = curl_slist_append(t->headers, (const char *)line.data);
    assert(t->headers != NULL);
    bytes_fini(&line);
}

static void
activate(struct aws_transfer *t)
{
    const struct foreign_broker *b = &t->aws->broker;
    char provider[sizeof b->region + 16];
    (void)snprintf(provider, sizeof provider, "aws:amz:%s:%s", b->region,
                   t->service == AWS_SQS ? "sqs" : "sns");
    add_header(t, "Content-Type: application/",
               t->service == AWS_SQS ? "x-amz-json-1.0" : "x-www-form-urlencoded");
    if (t->service == AWS_SQS)
        add_header(t, "X-Amz-Target: AmazonSQS.", t->action);
    if (b->session_token != NULL)
        add_header(t, "X-Amz-Security-Token: ", b->session_token);
    t->curl = outgoing_new_transfer(&(struct outgoing){.url = url_of(t), .ca = b->ca});
    if (b->has_tls && b->tls_name != NULL)
        t->route = foreign_broker_expect_name(t->curl, url_of(t), b->tls_name);
    t->details[0] = '\0';
    (void)curl_easy_setopt(t->curl, CURLOPT_ERRORBUFFER, t->details);
    (void)curl_easy_setopt(t->curl, CURLOPT_TIMEOUT, 0L);
    (void)curl_easy_setopt(t->curl, CURLOPT_AWS_SIGV4, provider);
    (void)curl_easy_setopt(t->curl, CURLOPT_USERNAME, b->user);
    (void)curl_easy_setopt(t->curl, CURLOPT_PASSWORD, b->password);
    (void)curl_easy_setopt(t->curl, CURLOPT_HTTPHEADER, t->headers);
    (void)curl_easy_setopt(t->curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    (void)curl_easy_setopt(t->curl, CURLOPT_USERAGENT, "holdfastctl");
    (void)curl_easy_setopt(t->curl, CURLOPT_POSTFIELDS, t->request.data);
    (void)curl_easy_setopt(t->curl, CURLOPT_POSTFIELDSIZE, (long)t->request.size);
    (void)curl_easy_setopt(t->curl, CURLOPT_CONNECTTIMEOUT, CONNECT_SECS);
    (void)curl_easy_setopt(t->curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    (void)curl_easy_setopt(t->curl, CURLOPT_LOW_SPEED_TIME, SILENCE_SECS);
    (void)curl_easy_setopt(t->curl, CURLOPT_WRITEFUNCTION, body_cb);
    (void)curl_easy_setopt(t->curl, CURLOPT_WRITEDATA, (void *)t);
    (void)curl_easy_setopt(t->curl, CURLOPT_PRIVATE, (void *)t);
    CURLMcode result = curl_multi_add_handle(t->aws->multi, t->curl);
    assert(result == CURLM_OK);
    t->aws->active_count++;
}

static void
deactivate(struct aws_transfer *t)
{
    t->aws->active_count--;
    (void)curl_multi_remove_handle(t->aws->multi, t->curl);
    curl_easy_cleanup(t->curl);
    curl_slist_free_all(t->headers);
    curl_slist_free_all(t->route);
    t->curl = NULL;
    t->headers = t->route = NULL;
}

/* --- Responses --- */

/* Parses the response into t->root. An empty response is an empty object. */
static bool
parse_response(struct aws_transfer *t)
{
    struct slice text = slice_of(t->response.data, t->response.size);
    struct json_tree_error error;
    struct bytes json = {0};
    while (text.size > 0 && text.data[0] <= ' ')
        text = slice_after(text, 1);
    if (slice_begins_with(text, "<") && aws_xml_to_json(text, &json))
        text = slice_of(json.data, json.size);
    json_tree_fini(&t->root);
    bool is_valid = json_tree_parse(text.size > 0 ? text : slice_from_text("{}"),
                                    RESPONSE_VALUES_MAX, &t->root, &error) == ST_OK;
    if (!is_valid)
        json_tree_fini(&t->root);
    bytes_fini(&json);
    bytes_fini(&t->response);
    return is_valid && t->root.type == JSON_OBJECT;
}

static void
fail(struct aws_transfer *t, enum ctl_exit exit, const char *cause, const char *advice)
{
    t->call.exit = exit;
    (void)snprintf(t->call.error, sizeof t->call.error, "%s at %.200s failed: %.400s%s", t->action,
                   url_of(t), cause, advice);
}

/* Returns true if the environment is that of an application which already uses Holdfast. */
static bool
has_holdfast_variables(const struct aws *aws)
{
    const char *key = getenv("HOLDFAST_ACCESS_KEY"), *url = getenv("AWS_ENDPOINT_URL_SQS");
    const size_t size = strlen(aws->broker.user);
    if (url == NULL)
        url = getenv("AWS_ENDPOINT_URL");
    return (key != NULL && strncmp(key, aws->broker.user, size) == 0 && key[size] == ':') ||
           (url != NULL && !slice_begins_with(slice_from_text(url), aws->broker.url));
}

/* Describes an error response, and returns the number of retries that it deserves. */
static unsigned
explain_response(struct aws_transfer *t, long status)
{
    const struct json_node *xml = json_tree_get(&t->root, "Error");
    const struct json_node *e = xml->type == JSON_OBJECT ? xml : &t->root;
    const char *type = json_tree_get(e, e == xml ? "Code" : "__type")->text;
    const char *message =
        json_tree_get(e, json_tree_has(e, "message") ? "message" : "Message")->text;
    const char *code = t->call.code;
    char cause[SHOWN_BYTES + 128];
    (void)snprintf(t->call.code, sizeof t->call.code, "%s",
                   strchr(type, '#') != NULL ? strchr(type, '#') + 1 : type);
    struct slice shown = utf8_prefix(slice_of(message, strcspn(message, "\r\n")), SHOWN_BYTES);
    (void)snprintf(cause, sizeof cause, "%s (HTTP %ld)%s%.*s", code[0] != '\0' ? code : "an error",
                   status, shown.size > 0 ? ": " : "", (int)shown.size, message);
    if (strstr(code, "Throttl") != NULL || status == 429 || status / 100 == 5) {
        fail(t, CTL_UNREACHABLE, cause, "");
        return status == 501 ? 0 : RETRIES_MAX;
    }
    if (strstr(code, "Denied") != NULL || strcmp(code, "AuthorizationError") == 0) {
        fail(t, CTL_DENIED, cause, "");
    } else if (strstr(code, "Token") != NULL || strstr(code, "Signature") != NULL ||
               strstr(code, "Unrecognized") != NULL || strstr(code, "Security") != NULL) {
        /* The message about a signature quotes the request with its token. */
        fail(t, CTL_DENIED, code,
             has_holdfast_variables(t->aws)
                 ? ": the AWS variables seem to be those for Holdfast, so set them to the "
                   "credentials for this endpoint"
                 : ": check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN and the "
                   "clock");
    } else {
        bool is_missing = strstr(code, "Exist") != NULL || strcmp(code, "NotFound") == 0;
        fail(t, is_missing ? CTL_NOT_FOUND : status == 401 ? CTL_DENIED : CTL_REFUSED, cause, "");
    }
    return 0;
}

/* Stores the outcome of an attempt, and returns the number of retries that it deserves. */
static unsigned
conclude(struct aws_transfer *t, CURLcode result, long status)
{
    const char *cause = t->details[0] != '\0' ? t->details : curl_easy_strerror(result);
    char member[96];
    t->call.text = slice_of(t->response.data, t->response.size);
    bool is_parsed = t->call.wants_text && result == CURLE_OK && status == 200
                         ? utf8_is_valid(t->call.text)
                         : parse_response(t);
    t->call.code[0] = '\0';
    if (result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CACERT_BADFILE) {
        fail(t, CTL_UNREACHABLE, cause, ": check the host name, or name its CA with --broker-ca");
        return 0;
    }
    if (result != CURLE_OK) {
        fail(t, CTL_UNREACHABLE, cause, "");
        return RECONNECTS_MAX;
    }
    if (status != 200)
        return explain_response(t, status);
    (void)snprintf(member, sizeof member, "%sResult", t->action);
    t->call.exit = CTL_DONE;
    t->call.result = t->service == AWS_SQS ? &t->root : json_tree_get(&t->root, member);
    if (!is_parsed)
        fail(t, CTL_FAILED, "the response is malformed", ": check that the URL is that of SQS");
    return 0;
}

/* Ends the call, or schedules its next attempt. */
static void
finish(CURL *curl, CURLcode result)
{
    char *private = NULL;
    long status = 0;
    (void)curl_easy_getinfo(curl, CURLINFO_PRIVATE, &private);
    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    struct aws_transfer *t = (void *)private;
    deactivate(t);
    t->call.is_done = t->retries >= conclude(t, result, status) || t->call.is_tried_once;
    if (t->call.is_done)
        return;
    t->due_ms =
        now_monotonic_ms() + min_u64((uint64_t)BACKOFF_MIN_MS << t->retries++, BACKOFF_MAX_MS);
    list_push_back(&t->aws->waiting, &t->link);
}

/* Sends the calls that are due, and reads the responses. Returns true if an attempt has ended. */
static bool
advance(struct aws *aws)
{
    const uint64_t now_ms = now_monotonic_ms();
    bool has_ended = false;
    int count;
    LIST_FOREACH_SAFE (node, &aws->waiting) {
        struct aws_transfer *t = CONTAINER_OF(node, struct aws_transfer, link);
        if (aws->active_count == ACTIVE_MAX)
            break;
        if (t->due_ms <= now_ms) {
            list_remove(node);
            activate(t);
        }
    }
    (void)curl_multi_perform(aws->multi, &count);
    for (const CURLMsg *m; (m = curl_multi_info_read(aws->multi, &count)) != NULL; has_ended = true)
        finish(m->easy_handle, m->data.result);
    return has_ended;
}

bool
aws_call_wait(struct aws_call *call)
{
    struct aws *aws = call->transfer->aws;
    aws->awaited = call->transfer;
    if (call->transfer->curl != NULL && call->transfer->response.size >= READ_AHEAD_BYTES)
        (void)curl_easy_pause(call->transfer->curl, CURLPAUSE_CONT);
    while (!call->is_done)
        if (!advance(aws))
            (void)curl_multi_poll(aws->multi, NULL, 0, BACKOFF_MIN_MS, NULL);
    aws->awaited = NULL;
    return call->exit == CTL_DONE;
}

enum ctl_exit
aws_call_fail(const struct options *o, const struct aws_call *call)
{
    return ctl_fail(o, call->exit, "%s", call->error);
}
