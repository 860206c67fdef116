/* Manages a network thread's request parser and dispatches each message by the client's
 * role. The requests themselves are parsed in request_login.c, request_publish.c,
 * request_subscriber.c, request_transaction.c and request_admin.c. */
#include "protocol/websocket/request.h"

#include "base/mem.h"
#include "protocol/websocket/fields.h"

/* A larger scratch buffer is not reused for the next request. */
#define SCRATCH_STORED_BYTES (256u << 10)

struct request_parser *
request_parser_new(void)
{
    struct request_parser *p = mem_calloc(1, sizeof(*p));
    json_object_init(&p->object);
    return p;
}

void
request_parser_free(struct request_parser *p)
{
    if (p == NULL)
        return;
    json_object_fini(&p->object);
    bytes_fini(&p->scratch);
    mem_free(p);
}

struct request *
request_parse(struct request_parser *p,
              const struct request_source *source,
              bool is_text,
              struct slice payload)
{
    if (p->scratch.capacity > SCRATCH_STORED_BYTES)
        bytes_fini(&p->scratch);
    switch (source->role) {
    case ROLE_PUBLISHER:
        return request_parse_publish(p, source, is_text, payload);
    case ROLE_SUBSCRIBER:
        return request_parse_subscriber(p, source, is_text, payload);
    case ROLE_ADMIN:
        return request_parse_admin(p, source, is_text, payload);
    case ROLE_COUNT:
        break;
    }
    return request_refused(source->conn, slice_of(NULL, 0), FAILURE_JSON, true);
}
