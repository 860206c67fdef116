/* Handles the HTTP request that opens a WebSocket connection. The request's path or, if
 * the path is empty, its host name selects the queue. The path CONTROL_PATH opens a
 * control connection instead. */
#include "protocol/websocket/internal.h"

#include "base/topic_name.h"
#include "protocol/http/filter.h"
#include "protocol/http/forwarded.h"
#include "protocol/http/request.h"
#include "protocol/websocket/handshake.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

/* A refusal repeats at most this much of a value from the request. */
#define SHOWN_BYTES 128

static void
reject(struct stream *s, enum cutoff cutoff, const char *reason)
{
    s->cutoff = cutoff;
    s->close_detail = reason;
    s->ending = ENDING_SILENT;
}

void
websocket_refuse(struct stream *s, const char *reason)
{
    http_refusal(reason, output_begin(&s->out));
    reject(s, CUTOFF_REFUSED, reason);
}

/* Refuses the upgrade with a reason that has `value` between two texts. */
static void
refuse_value(struct stream *s, const char *before, struct slice value, const char *after)
{
    struct websocket_thread_context *context = s->thread_context;
    char shown[SHOWN_BYTES + 1] = "";
    for (size_t i = 0; i < value.size && i < SHOWN_BYTES; i++)
        shown[i] = value.data[i] >= ' ' && value.data[i] <= '~' ? (char)value.data[i] : '?';
    (void)snprintf(context->refusal, sizeof context->refusal, "%s%s%s", before, shown, after);
    websocket_refuse(s, context->refusal);
}

static void
refuse_unknown_queue(struct stream *s, const struct http_upgrade *upgrade)
{
    struct slice path = upgrade->path;
    if (path.size == 0)
        refuse_value(s, "The host name '", upgrade->host,
                     "' selects no existing queue. Create the queue, or name one in the path.");
    else if (path.data[path.size - 1] == '/')
        refuse_value(s, "The path '/", path, "' names no queue. Remove the slash at its end.");
    else
        refuse_value(s, "The queue or topic '", path,
                     "' does not exist. Check the path of the URL, or create the queue.");
}

/* Returns true if origin is in the space-separated list allowed, or if that list is
 * empty. A missing origin is also allowed, because only browsers send one. */
static bool
is_origin_allowed(const char *allowed, struct slice origin)
{
    if (allowed[0] == '\0' || origin.size == 0)
        return true;
    while (*allowed != '\0') {
        size_t size = strcspn(allowed, ", \t");
        /* An address bar shows a final slash, which a browser's Origin header lacks. */
        bool has_slash = size == origin.size + 1 && allowed[origin.size] == '/';
        if ((size == origin.size || has_slash) &&
            strncasecmp(allowed, (const char *)origin.data, origin.size) == 0)
            return true;
        allowed += size + strspn(allowed + size, ", \t");
    }
    return false;
}

/* Returns true if the listener has a filter and the upgrade request has not passed it. The connection
 * has then been ended. */
static bool
is_filtered(struct stream *s, struct slice header)
{
    const struct websocket_thread_context *context = s->thread_context;
    struct http_request request;
    struct http_framing framing;
    if (context->options.filter == NULL)
        return false;
    if (http_request_read(header, &request, &framing) != 0)
        websocket_refuse(s, "The request is not valid HTTP.");
    else if (http_filter_respond(context->options.filter, &request, output_begin(&s->out)))
        reject(s, CUTOFF_REFUSED, "holdfastd --dev does not allow the request's Host or Origin.");
    return s->ending != ENDING_NONE;
}

static enum status
find_queue(struct stream *s, struct slice host, uint64_t *ret_number)
{
    const struct websocket_thread_context *context = s->thread_context;
    char name[64];
    size_t size = 0;
    if (http_queue_name(host, context->options.queue_domain, name, &size) != ST_OK)
        return ST_NOTFOUND;
    struct slice wanted =
        size > 0 ? slice_of(name, size) : slice_from_text(context->options.default_queue);
    return wanted.size == 0 ? ST_NOTFOUND : s->ops->find_queue(s, wanted, ret_number);
}

static bool
may_lack_queues(const struct websocket_control_options *o)
{
    struct access_keys *keys = o->keys_cb != NULL ? o->keys_cb(o->context) : NULL;
    bool may_be_old = keys != NULL && keys->may_be_old;
    access_keys_put(keys);
    return may_be_old;
}

/* Binds the connection to a queue or makes it a control connection. Returns ST_NOTLEADER if the queue
 * is unknown to this node but may exist. */
static enum status
select_target(struct stream *s, const struct http_upgrade *upgrade)
{
    struct websocket *ws = s->state;
    const struct websocket_thread_context *context = s->thread_context;
    if (context->options.control.put_cb != NULL && slice_equal_text(upgrade->path, CONTROL_PATH)) {
        ws->control = control_conn_new();
        return ws->control != NULL ? ST_OK : ST_AGAIN;
    }
    ws->never_combines = name_is_topic(upgrade->path);
    /* The node could catch up between a failed lookup and a later check. */
    bool is_unsure = may_lack_queues(&context->options.control);
    enum status status = upgrade->path.size > 0 ? s->ops->find_queue(s, upgrade->path, &ws->queue)
                                                : find_queue(s, upgrade->host, &ws->queue);
    return status == ST_NOTFOUND && is_unsure ? ST_NOTLEADER : status;
}

static void
begin(struct stream *s, const struct http_upgrade *upgrade)
{
    struct websocket *ws = s->state;
    http_accept(upgrade, output_begin(&s->out));
    ws->window_bits = upgrade->has_deflate ? upgrade->server_max_window_bits : 0;
    ws_decoder_init(&ws->decoder, upgrade->has_deflate);
    ws->phase = WEBSOCKET_LOGIN;
}

/* Accepts or refuses a well-formed upgrade request, whose text is `header`. */
static void
respond(struct stream *s, const struct http_upgrade *upgrade, struct slice header)
{
    const struct websocket_thread_context *context = s->thread_context;
    if (is_filtered(s, header))
        return;
    forwarded_apply(s, header);
    if (!is_origin_allowed(context->options.allowed_origins, upgrade->origin)) {
        refuse_value(s, "The Origin '", upgrade->origin, "' is not listed in allowed-origins.");
        return;
    }
    /* Clients take status 400 as final, so the temporary failures get no response. */
    enum status status = select_target(s, upgrade);
    if (status == ST_OK)
        begin(s, upgrade);
    else if (status == ST_AGAIN)
        reject(s, CUTOFF_REFUSED, "The queue already has max-tasks connections.");
    else if (status == ST_NOTLEADER)
        reject(s, CUTOFF_NODE, "This node does not know the queue, but may lag behind the leader.");
    else
        refuse_unknown_queue(s, upgrade);
}

/* Returns true if the incomplete upgrade request should be parsed now. That is the case
 * if this is the first input, if the new input contains the end of a line, or if the
 * request exceeds the size limit. The check avoids parsing the entire request again for
 * each byte that a slow client sends. */
static bool
is_worth_parsing(const struct websocket *ws, const uint8_t *data, size_t size)
{
    return ws->header_bytes == 0 || size > LIMIT_HTTP_HEADER_BYTES ||
           memchr(data + ws->header_bytes, '\n', size - ws->header_bytes) != NULL;
}

size_t
websocket_upgrade(struct stream *s, const uint8_t *data, size_t size)
{
    struct websocket *ws = s->state;
    bool is_worth = is_worth_parsing(ws, data, size);
    ws->header_bytes = size;
    if (!is_worth)
        return 0;
    struct http_upgrade upgrade = {0};
    size_t used = 0;
    enum http_outcome outcome = http_parse(slice_of(data, size), &upgrade, &used);
    if (outcome == HTTP_REFUSE)
        websocket_refuse(s, upgrade.refusal);
    else if (outcome == HTTP_UPGRADE)
        respond(s, &upgrade, slice_of(data, used - strlen("\r\n")));
    return used;
}
