/* Decodes chunked bodies with a state machine. It reads one byte at a time, except for
 * chunk data.
 *   SIZE ──CR──► SIZE_LF ──LF──► DATA ──all──► DATA_CR ──► DATA_LF ──► SIZE
 *    │ ; │                  │ size 0
 *   EXTENSION               ▼
 *                        LINE ──CR──► END_LF ──LF──► the end
 *                         │ ▲
 *                        NAME ──:──► VALUE ──CR──► LINE_LF (a trailer)
 *
 * An overlong size, a space after the size and a bare LF are rejected, because HTTP
 * parsers interpret them differently. */
#include "protocol/http/chunks.h"

#include "base/limits.h"
#include "base/text/text.h"
#include "protocol/http/header.h"

#define SIZE_DIGITS 7

enum state {
    SIZE,
    /* Whitespace after the size, which is allowed only before an extension. */
    SIZE_BLANK,
    EXTENSION,
    SIZE_LF,
    DATA,
    DATA_CR,
    DATA_LF,
    LINE,
    NAME,
    VALUE,
    LINE_LF,
    END_LF,
    END,
    BAD,
};

static enum state
after_size(struct http_chunks *c, uint8_t b)
{
    int value = ascii_hex_value(b);
    if (value >= 0) {
        if (++c->digits > SIZE_DIGITS)
            return BAD;
        c->left = c->left << 4 | (uint32_t)value;
        return SIZE;
    }
    if (c->digits == 0)
        return BAD;
    if (b == ' ' || b == '\t')
        return SIZE_BLANK;
    return b == ';' ? EXTENSION : b == '\r' ? SIZE_LF : BAD;
}

/* Consumes one byte of an extension or a trailer value, whose text is ignored. */
static enum state
in_text(struct http_chunks *c, uint8_t b, enum state here, enum state end)
{
    c->ignored++;
    if (b == '\r')
        return end;
    return (b < 0x20 && b != '\t') || b == 0x7f ? BAD : here;
}

static enum state
next(struct http_chunks *c, uint8_t b)
{
    switch ((enum state)c->state) {
    case SIZE:
        return after_size(c, b);
    case SIZE_BLANK:
        c->ignored++;
        return b == ';' ? EXTENSION : b == ' ' || b == '\t' ? SIZE_BLANK : BAD;
    case EXTENSION:
        return in_text(c, b, EXTENSION, SIZE_LF);
    case SIZE_LF:
        c->digits = 0;
        return b != '\n' ? BAD : c->left > 0 ? DATA : LINE;
    case DATA_CR:
        return b == '\r' ? DATA_LF : BAD;
    case DATA_LF:
        return b == '\n' ? SIZE : BAD;
    case LINE:
        return b == '\r' ? END_LF : header_is_token_char(b) ? NAME : BAD;
    case NAME:
        c->ignored++;
        return b == ':' ? VALUE : header_is_token_char(b) ? NAME : BAD;
    case VALUE:
        return in_text(c, b, VALUE, LINE_LF);
    case LINE_LF:
        return b == '\n' ? LINE : BAD;
    case END_LF:
        return b == '\n' ? END : BAD;
    case DATA:
    case END:
    case BAD:
        break;
    }
    return BAD;
}

enum status
http_chunks_parse(struct http_chunks *c, struct slice *data, size_t max, struct bytes *out)
{
    size_t begin = out->size;
    while (c->state != END && data->size > 0) {
        size_t size = 1;
        if (c->state == DATA) {
            size = data->size < c->left ? data->size : c->left;
            if (size > max - (out->size - begin))
                return ST_RANGE;
            bytes_put(out, data->data, size);
            c->left -= (uint32_t)size;
            c->state = c->left == 0 ? DATA_CR : DATA;
        } else {
            c->state = (uint8_t)next(c, data->data[0]);
        }
        *data = slice_after(*data, size);
        if (c->state == BAD)
            return ST_INVALID;
        if (c->ignored > LIMIT_HTTP_HEADER_BYTES)
            return ST_RANGE;
    }
    return c->state == END ? ST_OK : ST_AGAIN;
}
