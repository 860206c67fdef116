/* Passes test messages to the request parser and checks that each resulting request can
 * be serialized. */
#include "parse.h"

#include "tests/unit/gateway/round_trip.h"

#define CONN  77
#define QUEUE 5

static struct request_parser *
parser(void)
{
    static struct request_parser *p;
    if (p == NULL)
        p = request_parser_new();
    return p;
}

/* Parses an exact-size copy of the payload, so that AddressSanitizer detects an
 * overread. A NULL source selects the login parser. */
static struct request *
parse(const struct request_source *source, bool is_text, struct slice payload)
{
    uint8_t *copy = mem_alloc(payload.size);
    if (payload.size > 0)
        memcpy(copy, payload.data, payload.size);
    struct slice copied = slice_of(copy, payload.size);
    struct request *r = source == NULL ? request_parse_login(parser(), CONN, QUEUE, is_text, copied)
                                       : request_parse(parser(), source, is_text, copied);
    mem_free(copy);
    ck_assert_ptr_nonnull(r);
    ck_assert_uint_eq(r->rpc.conn, CONN);
    ck_assert(request_round_trips(&r->rpc));
    return r;
}

struct request *
parse_bytes(enum login_role role, enum queue_type type, bool is_text, struct slice payload)
{
    struct request_source source = {.conn = CONN, .role = role, .type = type};
    return parse(&source, is_text, payload);
}

struct request *
parse_text(enum login_role role, enum queue_type type, const char *text)
{
    return parse_bytes(role, type, true, slice_from_text(text));
}

struct request *
parse_login(const char *text)
{
    struct request *r = parse(NULL, true, slice_from_text(text));
    ck_assert_int_eq(r->rpc.kind, RPC_LOGIN);
    ck_assert_uint_eq(r->login->queue, QUEUE);
    return r;
}

void
parse_free(struct request *r)
{
    rpc_free(&r->rpc);
}

static const char *
code_text(struct request *r)
{
    static char text[20];
    snprintf(text, sizeof(text), "%u%s", r->code, r->ends ? " ends" : "");
    parse_free(r);
    return text;
}

const char *
parse_code(enum login_role role, enum queue_type type, const char *text)
{
    return code_text(parse_text(role, type, text));
}

const char *
parse_login_code(const char *text)
{
    return code_text(parse_login(text));
}

const char *
fill(const char *format, const char *text)
{
    static char buffers[4][4096];
    static unsigned next;
    char *buffer = buffers[next++ % 4];
    const char *placeholder = strstr(format, "%s");
    ck_assert_ptr_nonnull(placeholder);
    int size = snprintf(buffer, sizeof(buffers[0]), "%.*s%s%s", (int)(placeholder - format), format,
                        text, placeholder + 2);
    ck_assert_int_lt(size, (int)sizeof(buffers[0]));
    return buffer;
}
