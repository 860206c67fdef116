/* Implements aws.h with Signature Version 4 and the virtual clock. */
#include "tests/model/clients/aws.h"

#include "base/text/text.h"
#include "protocol/http/date.h"
#include "protocol/http/hash.h"
#include "tests/model/world/world.h"

#include <stdlib.h>

#define DATE_BYTES    8
#define LENGTH_HEADER "Content-Length: "

static struct hasher hasher;

void
aws_init(void)
{
    uint8_t digest[SHA1_BYTES];
    if (!hasher_init(&hasher) || EVP_Digest("", 0, digest, NULL, EVP_sha1(), NULL) != 1)
        abort();
}

static size_t
read_cb(struct connection *connection, struct slice output)
{
    struct aws_call *call = CONTAINER_OF(connection, struct aws_call, connection);
    bytes_clear(&call->reply);
    bytes_put_slice(&call->reply, output);
    bytes_put_u8(&call->reply, 0);
    char *text = (char *)call->reply.data;
    const char *end = strstr(text, "\r\n\r\n"), *length = strstr(text, LENGTH_HEADER);
    if (end == NULL || length == NULL)
        return 0;
    size_t header_size = (size_t)(end - text) + 4;
    size_t size = strtoul(length + strlen(LENGTH_HEADER), NULL, 10);
    if (output.size < header_size + size)
        return 0;
    call->status = (unsigned)strtoul(text + strlen("HTTP/1.1 "), NULL, 10);
    memmove(text, text + header_size, size + 1);
    call->reply.size = size;
    connection->awaited = 0;
    if (call->replied_cb != NULL)
        call->replied_cb(call);
    return output.size;
}

static void
put_sha256(struct bytes *out, struct slice data)
{
    uint8_t digest[SHA256_BYTES];
    hash_sha256(&hasher, data, digest);
    hash_put_hex(out, slice_of(digest, sizeof digest));
}

static const char *
service_of(const char *action)
{
    return action != NULL ? "sqs" : "sns";
}

static const char *
signed_headers(const char *action)
{
    return action != NULL ? "host;x-amz-date;x-amz-target" : "host;x-amz-date";
}

static void
put_signature(struct bytes *out, const char *timestamp, const char *action, struct slice body)
{
    const char *service = service_of(action);
    static struct bytes canonical, text;
    uint8_t key[SHA256_BYTES];
    canonical.size = text.size = 0;
    bytes_printf(&canonical, "POST\n/\n\nhost:localhost\nx-amz-date:%s\n", timestamp);
    if (action != NULL)
        bytes_printf(&canonical, "x-amz-target:AmazonSQS.%s\n", action);
    bytes_printf(&canonical, "\n%s\n", signed_headers(action));
    put_sha256(&canonical, body);
    bytes_printf(&text, "AWS4-HMAC-SHA256\n%s\n%.8s/" AWS_REGION "/%s/aws4_request\n", timestamp,
                 timestamp, service);
    put_sha256(&text, slice_of(canonical.data, canonical.size));
    const struct slice parts[] = {slice_from_text(AWS_REGION), slice_from_text(service),
                                  slice_from_text("aws4_request"), slice_of(text.data, text.size)};
    hash_hmac(&hasher, slice_from_text("AWS4" KEY_SECRET), slice_of(timestamp, DATE_BYTES), key);
    for (size_t i = 0; i < COUNT_OF(parts); i++)
        hash_hmac(&hasher, slice_of(key, sizeof key), parts[i], key);
    hash_put_hex(out, slice_of(key, sizeof key));
}

static void
open_call(struct aws_call *call)
{
    static const struct connection_handler handler = {ENDPOINT_HTTP, read_cb, NULL};
    connection_open(&call->connection, &handler);
    call->connection.awaited = 1;
    call->status = 0;
}

void
smq_send(struct aws_call *call, const char *key, const char *path)
{
    struct bytes date = {0}, text = {0};
    uint8_t digest[SHA1_BYTES], signature[2 * SHA1_BYTES] = {0};
    http_date_format(world_now_ms(), &date);
    bytes_put_u8(&date, 0);
    bytes_printf(&text, "GET\n\n\n%s\nx-mns-version:2015-06-06\n%s", date.data, path);
    hash_hmac_sha1(&hasher, slice_from_text(KEY_SECRET), slice_of(text.data, text.size), digest);
    base64_encode(slice_of(digest, sizeof digest), signature);
    open_call(call);
    bytes_printf(&call->connection.input,
                 "GET %s HTTP/1.1\r\nHost: localhost\r\nDate: %s\r\nx-mns-version: 2015-06-06\r\n"
                 "Authorization: MNS %s:%s\r\n\r\n",
                 path, date.data, key, signature);
    bytes_fini(&date);
    bytes_fini(&text);
}

void
aws_send(struct aws_call *call, const char *key, const char *action, struct slice body)
{
    static struct bytes time;
    struct bytes *out = &call->connection.input;
    bytes_clear(&time);
    http_timestamp_format(world_now_ms(), &time);
    bytes_put_u8(&time, 0);
    const char *timestamp = (const char *)time.data;
    open_call(call);
    bytes_printf(out,
                 "POST / HTTP/1.1\r\nHost: localhost\r\nX-Amz-Date: %s\r\n" LENGTH_HEADER "%zu\r\n",
                 timestamp, body.size);
    if (action != NULL)
        bytes_printf(out,
                     "Content-Type: application/x-amz-json-1.0\r\nX-Amz-Target: AmazonSQS.%s\r\n",
                     action);
    else
        bytes_put_text(out, "Content-Type: application/x-www-form-urlencoded\r\n");
    bytes_printf(out,
                 "Authorization: AWS4-HMAC-SHA256 Credential=%s/%.8s/" AWS_REGION
                 "/%s/aws4_request, SignedHeaders=%s, Signature=",
                 key, timestamp, service_of(action), signed_headers(action));
    put_signature(out, timestamp, action, body);
    bytes_put_text(out, "\r\n\r\n");
    bytes_put_slice(out, body);
}
