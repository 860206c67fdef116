/* Fuzzes what the C client reads from a server: the upgrade response, the frames, and the batches
 * and JSON objects in the frames. The frames follow the first empty line of the input, if there is
 * one. */
#include "client/batch.h"
#include "client/fields.h"
#include "client/handshake.h"
#include "client/wsclient.h"
#include "tests/fuzz/fuzz.h"

#include <openssl/ssl.h>
#include <string.h>

#define KEY    "dGhlIHNhbXBsZSBub25jZQ==" /* The example of RFC 6455. */
#define ACCEPT "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="

static void
read_batch(struct slice payload)
{
    struct client_batch batch;
    bool is_valid = client_batch_parse(payload, &batch);
    for (size_t i = 0; is_valid && i < batch.count; i++) {
        struct holdfast_publish_result result;
        struct holdfast_error error;
        struct client_batch_delivery delivery;
        if (batch.kind == CLIENT_BATCH_CONFIRMS) {
            is_valid = client_batch_read_confirm(&batch.entries, &result, &error);
        } else {
            is_valid = client_batch_read_delivery(&batch.entries, &delivery);
            require(!is_valid || slice_end(delivery.body) <= slice_end(payload));
        }
    }
}

static void
read_object(struct slice payload)
{
    struct fields fields;
    char status[32];
    if (!fields_parse(&fields, payload))
        return;
    (void)fields_number(&fields, "code");
    if (fields_copy(&fields, "status", status, sizeof status))
        require(strlen(status) < sizeof status);
}

static void
read_frames(struct slice frames)
{
    static SSL_CTX *tls;
    if (tls == NULL)
        tls = SSL_CTX_new(TLS_client_method());
    /* The TLS object is not connected, so the connection ends after the given frames. */
    struct wsclient *c = wsclient_new(-1, SSL_new(tls), frames);
    struct slice payload;
    size_t used = 0;
    while (wsclient_receive(c, &payload) == ST_OK) {
        used += 2 + payload.size;
        require(used <= frames.size);
        /* A copy of the exact size lets AddressSanitizer detect a read beyond the payload. */
        void *copy = memcpy(malloc(payload.size), payload.data, payload.size);
        if (wsclient_is_binary(c))
            read_batch(slice_of(copy, payload.size));
        else
            read_object(slice_of(copy, payload.size));
        free(copy);
    }
    wsclient_free(c);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = memmem(data, size, "\r\n\r\n", 4);
    size_t header = end != NULL ? (size_t)(end - data) + 4 : 0;
    if (handshake_check_fields(slice_of(data, header), KEY) == NULL)
        require(memmem(data, header, ACCEPT, strlen(ACCEPT)) != NULL);
    read_frames(slice_of(data + header, size - header));
    return 0;
}
