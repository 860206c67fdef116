/* Version 1 is the line "PROXY TCP4 SOURCE DESTINATION SOURCE-PORT DESTINATION-PORT". Version 2
 * has a signature, a command, a transport, the length of the remainder, the same four values in
 * binary, and optional fields (TLVs), which are skipped. */
#include "protocol/proxy_header.h"

#include "base/minmax.h"
#include "base/text/split.h"
#include "base/text/text.h"

#include <string.h>

#define V1_SIGNATURE "PROXY "
#define V1_MAX_BYTES 107
#define V2_SIGNATURE "\r\n\r\n\0\r\nQUIT\n"

enum { V2_COMMAND_AT = 12, V2_TRANSPORT_AT = 13, V2_LENGTH_AT = 14, V2_ADDRESSES_AT = 16 };
enum { V2_LOCAL = 0x20, V2_PROXY = 0x21 };
/* A transport has the address family in its high four bits, and the socket type in the others. */
enum { V2_TCP4 = 0x11, V2_TCP6 = 0x21, V2_FAMILY_MAX = 3, V2_TYPE_MAX = 2 };

static bool
next_address(struct slice *line, bool is_v6, struct ip_address *ret_address)
{
    struct slice word = split_next(line, ' ');
    return ip_parse(word, ret_address) && (memchr(word.data, ':', word.size) != NULL) == is_v6;
}

static enum status
parse_v1(struct slice data, struct proxy_header *h)
{
    const uint8_t *end = memmem(data.data, min_u64(data.size, V1_MAX_BYTES), "\r\n", 2);
    if (end == NULL)
        return data.size < V1_MAX_BYTES ? ST_AGAIN : ST_INVALID;
    struct slice line = slice_of(data.data, (size_t)(end - data.data));
    h->size_bytes = line.size + 2;
    if (slice_begins_with(line, V1_SIGNATURE "UNKNOWN"))
        return ST_OK;
    bool is_v6 = slice_skip_prefix(&line, V1_SIGNATURE "TCP6 ");
    struct ip_address destination;
    uint64_t port, destination_port;
    if ((!is_v6 && !slice_skip_prefix(&line, V1_SIGNATURE "TCP4 ")) ||
        !next_address(&line, is_v6, &h->client) || !next_address(&line, is_v6, &destination) ||
        !decimal_parse(split_next(&line, ' '), UINT16_MAX, &port) ||
        !decimal_parse(line, UINT16_MAX, &destination_port))
        return ST_INVALID;
    h->client.port = (uint16_t)port;
    return ST_OK;
}

static uint16_t
get_big_endian(const uint8_t *at)
{
    return (uint16_t)(at[0] << 8 | at[1]);
}

static enum status
parse_v2(struct slice data, struct proxy_header *h)
{
    if (data.size < V2_ADDRESSES_AT)
        return ST_AGAIN;
    uint8_t command = data.data[V2_COMMAND_AT];
    uint8_t transport = data.data[V2_TRANSPORT_AT];
    size_t length = get_big_endian(data.data + V2_LENGTH_AT);
    h->size_bytes = V2_ADDRESSES_AT + length;
    if ((command != V2_LOCAL && command != V2_PROXY) || h->size_bytes > PROXY_HEADER_MAX_BYTES)
        return ST_INVALID;
    if (data.size < h->size_bytes)
        return ST_AGAIN;
    if (command == V2_LOCAL)
        return ST_OK;
    if (transport != V2_TCP4 && transport != V2_TCP6)
        return transport >> 4 <= V2_FAMILY_MAX && (transport & 0xf) <= V2_TYPE_MAX ? ST_OK
                                                                                   : ST_INVALID;
    struct slice source = slice_of(data.data + V2_ADDRESSES_AT, transport == V2_TCP4 ? 4 : 16);
    if (length < 2 * (source.size + sizeof(uint16_t)))
        return ST_INVALID;
    h->client = ip_from_bytes(source, get_big_endian(source.data + 2 * source.size));
    return ST_OK;
}

enum status
proxy_header_parse(struct slice data, struct proxy_header *ret_header)
{
    *ret_header = (struct proxy_header){0};
    if (data.size == 0)
        return ST_AGAIN;
    if (memcmp(data.data, V1_SIGNATURE, min_u64(data.size, sizeof V1_SIGNATURE - 1)) == 0)
        return parse_v1(data, ret_header);
    if (memcmp(data.data, V2_SIGNATURE, min_u64(data.size, sizeof V2_SIGNATURE - 1)) == 0)
        return parse_v2(data, ret_header);
    return ST_INVALID;
}
