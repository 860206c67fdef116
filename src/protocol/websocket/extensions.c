/* Parses a client's extension offers. http_accept() writes the response, and deflate.c
 * implements the compression.
 *   offers = offer *( "," offer )
 *   offer  = token *( ";" token [ "=" ( token | quoted-string ) ] )
 *
 * A permessage-deflate offer is declined if it has a parameter that is unknown,
 * repeated or out of range (RFC 7692 section 7.1). It is also declined if it requires a
 * server window of 2^8 bytes, which zlib does not support for raw deflate. The next
 * offer is then considered. */
#include "protocol/websocket/extensions.h"

#include "protocol/http/header.h"

/* RFC 7692 allows 8, but zlib needs at least 9 to compress. */
#define WINDOW_BITS_MIN 8
#define WINDOW_BITS_MAX 15
#define VALUE_MAX       8 /* Longer than any valid value. */

struct cursor {
    const uint8_t *at;
    const uint8_t *end;
};

struct parameter {
    struct slice name;
    bool has_value;
    size_t value_size; /* May exceed VALUE_MAX, in which case value is truncated. */
    char value[VALUE_MAX];
};

/* The parameters of one offer, and whether the offer is still acceptable. */
struct offer {
    bool is_deflate;
    bool is_valid;
    bool has_server_bits;
    bool has_client_bits;
    bool has_server_no_context;
    bool has_client_no_context;
    uint8_t server_bits;
};

static void
skip_spaces(struct cursor *c)
{
    while (c->at < c->end && (*c->at == ' ' || *c->at == '\t'))
        c->at++;
}

/* Consumes the expected character and any surrounding whitespace. Returns false if
 * another character comes next. */
static bool
accept_char(struct cursor *c, uint8_t expected)
{
    skip_spaces(c);
    if (c->at == c->end || *c->at != expected)
        return false;
    c->at++;
    skip_spaces(c);
    return true;
}

static bool
parse_token(struct cursor *c, struct slice *ret_token)
{
    const uint8_t *start = c->at;
    while (c->at < c->end && header_is_token_char(*c->at))
        c->at++;
    *ret_token = slice_of(start, (size_t)(c->at - start));
    return ret_token->size > 0;
}

static void
append_char(struct parameter *p, uint8_t c)
{
    if (p->value_size < VALUE_MAX)
        p->value[p->value_size] = (char)c;
    p->value_size++;
}

/* Parses a quoted value, which must be a token after unquoting (RFC 6455 section
 * 9.1). */
static bool
parse_quoted(struct cursor *c, struct parameter *p)
{
    c->at++;
    while (c->at < c->end && *c->at != '"') {
        if (*c->at == '\\' && ++c->at == c->end)
            return false;
        if (!header_is_token_char(*c->at))
            return false;
        append_char(p, *c->at++);
    }
    if (c->at == c->end)
        return false;
    c->at++;
    return p->value_size > 0;
}

static bool
parse_value(struct cursor *c, struct parameter *p)
{
    struct slice token;
    p->has_value = true;
    if (c->at < c->end && *c->at == '"')
        return parse_quoted(c, p);
    if (!parse_token(c, &token))
        return false;
    for (size_t i = 0; i < token.size; i++)
        append_char(p, token.data[i]);
    return true;
}

/* Returns the parameter's value if it is 8 to 15 without a leading zero, and otherwise
 * 0. */
static uint8_t
window_bits(const struct parameter *p)
{
    if (p->value_size == 1 && (p->value[0] == '8' || p->value[0] == '9'))
        return (uint8_t)(p->value[0] - '0');
    if (p->value_size == 2 && p->value[0] == '1' && p->value[1] >= '0' && p->value[1] <= '5')
        return (uint8_t)(10 + p->value[1] - '0');
    return 0;
}

static bool
set_once(bool *flag)
{
    bool was_set = *flag;
    *flag = true;
    return !was_set;
}

/* Applies one parameter to the offer. Returns false if the offer must be declined. */
static bool
use_parameter(struct offer *o, const struct parameter *p)
{
    if (header_token_equal(p->name, "server_no_context_takeover"))
        return set_once(&o->has_server_no_context) && !p->has_value;
    if (header_token_equal(p->name, "client_no_context_takeover"))
        return set_once(&o->has_client_no_context) && !p->has_value;
    if (header_token_equal(p->name, "client_max_window_bits"))
        return set_once(&o->has_client_bits) && (!p->has_value || window_bits(p) != 0);
    if (!header_token_equal(p->name, "server_max_window_bits"))
        return false;
    o->server_bits = p->has_value ? window_bits(p) : 0;
    return set_once(&o->has_server_bits) && o->server_bits > WINDOW_BITS_MIN;
}

/* Parses one offer. Returns false on a syntax error. */
static bool
read_offer(struct cursor *c, struct offer *o)
{
    struct slice name;
    skip_spaces(c);
    if (!parse_token(c, &name))
        return false;
    *o = (struct offer){.is_deflate = header_token_equal(name, "permessage-deflate"),
                        .is_valid = true};
    while (accept_char(c, ';')) {
        struct parameter p = {0};
        if (!parse_token(c, &p.name))
            return false;
        if (accept_char(c, '=') && !parse_value(c, &p))
            return false;
        if (o->is_deflate && o->is_valid)
            o->is_valid = use_parameter(o, &p);
    }
    return true;
}

void
extensions_read(struct slice value, struct deflate_offer *offer)
{
    struct cursor c = {value.data, value.data + value.size};
    struct deflate_offer found = *offer;
    do {
        struct offer o;
        if (!read_offer(&c, &o))
            return;
        if (o.is_deflate && o.is_valid && !found.is_accepted) {
            found.is_accepted = true;
            found.has_server_bits = o.has_server_bits;
            found.server_bits = o.has_server_bits ? o.server_bits : WINDOW_BITS_MAX;
        }
    } while (accept_char(&c, ','));
    if (c.at == c.end)
        *offer = found;
}
