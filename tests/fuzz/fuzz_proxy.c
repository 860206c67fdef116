/* Fuzzes the parsers of PROXY headers, X-Forwarded-For and networks with the same input. */
#include "protocol/http/forwarded.h"
#include "protocol/http/header.h"
#include "protocol/proxy_header.h"

#include "fuzz.h"

#include <string.h>

static bool
is_same(const struct ip_address *a, const struct ip_address *b)
{
    char a_text[IP_TEXT_BYTES], b_text[IP_TEXT_BYTES];
    ip_format(a, a_text);
    ip_format(b, b_text);
    return strcmp(a_text, b_text) == 0;
}

/* Requires that the result depends neither on fragmentation nor on the bytes after the header. */
static void
check_proxy_header(struct slice data)
{
    struct proxy_header whole, part;
    enum status status = proxy_header_parse(data, &whole);
    require(status != ST_AGAIN || data.size < PROXY_HEADER_MAX_BYTES);
    if (status != ST_OK)
        return;
    require(whole.size_bytes <= data.size && whole.size_bytes <= PROXY_HEADER_MAX_BYTES);
    for (size_t size = 0; size < whole.size_bytes; size++)
        require(proxy_header_parse(slice_of(data.data, size), &part) == ST_AGAIN);
    require(proxy_header_parse(slice_of(data.data, whole.size_bytes), &part) == ST_OK);
    require(part.size_bytes == whole.size_bytes && is_same(&part.client, &whole.client));
}

/* Requires that no header of a client overrides the entry that its proxy has appended. */
static void
check_forwarded_for(struct slice data)
{
    static const struct ip_networks proxies = {{{{4, {10}, 0}, 8}}, 1};
    struct bytes text = {0};
    bytes_put_text(&text, "GET / HTTP/1.1\r\n");
    bytes_put_slice(&text, data);
    bytes_put_text(&text, "\r\nX-Forwarded-For: 192.0.2.7, 10.0.0.1\r\n");
    struct slice header = slice_of(text.data, text.size);
    if (!header_is_invalid(header)) {
        struct ip_address client =
            forwarded_find_client(header, &proxies, &proxies.items[0].address);
        require(is_same(&client, &(struct ip_address){4, {192, 0, 2, 7}, 0}));
    }
    bytes_fini(&text);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ip_networks set = {0};
    check_proxy_header(slice_of(data, size));
    check_forwarded_for(slice_of(data, size));
    if (ip_networks_add(&set, slice_of(data, size)))
        require(ip_networks_contain(&set, &set.items[0].address));
    return 0;
}
