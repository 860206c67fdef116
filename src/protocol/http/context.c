/* Manages a network thread's HTTP handlers, its request id generator and its cached
 * date. */
#include "protocol/http/context.h"

#include "protocol/http/date.h"

#include <assert.h>

void
http_context_init(struct http_context *context,
                  const struct http_handler *const *handlers,
                  size_t handler_count,
                  const char *cors_origin,
                  uint64_t random)
{
    assert(handler_count > 0 && handler_count <= HTTP_HANDLERS);
    *context = (struct http_context){
        .handler_count = handler_count, .cors_origin = cors_origin, .random = random};
    context->max_header_bytes = LIMIT_HTTP_HEADER_BYTES;
    context->max_body_bytes =
        handlers[0]->max_body_bytes != 0 ? handlers[0]->max_body_bytes : LIMIT_HTTP_BODY_BYTES;
    for (size_t i = 0; i < handler_count; i++) {
        context->handlers[i] = handlers[i];
        context->state[i] = handlers[i]->state_new == NULL ? NULL : handlers[i]->state_new();
    }
}

void
http_context_fini(struct http_context *context)
{
    for (size_t i = 0; i < context->handler_count; i++)
        if (context->handlers[i]->state_free != NULL)
            context->handlers[i]->state_free(context->state[i]);
    bytes_fini(&context->date);
}

struct slice
http_context_date(struct http_context *context, uint64_t wall_ms)
{
    if (context->date.size == 0 || context->date_secs != wall_ms / 1000) {
        bytes_clear(&context->date);
        http_date_format(wall_ms, &context->date);
        context->date_secs = wall_ms / 1000;
    }
    return slice_of(context->date.data, context->date.size);
}

/* The algorithm is SplitMix64. */
uint64_t
http_context_random(struct http_context *context)
{
    uint64_t z = (context->random += 0x9e3779b97f4a7c15u);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return z ^ (z >> 31);
}

size_t
http_context_find(const struct http_context *context, const struct http_request *request)
{
    for (size_t i = 0; i < context->handler_count; i++)
        if (context->handlers[i]->is_for(request))
            return i;
    return HTTP_HANDLERS;
}
