/* Fuzzes the parser of WebSocket batches. The input is one binary message, which is parsed for a
 * publisher and for a subscriber.
 *
 * Every accepted publish must have valid fields and survive the encoding between nodes. Its
 * delivery must have the same bytes in a batch, and must be a JSON object in valid UTF-8 for other
 * consumers. */
#include "base/text/text.h"
#include "fuzz.h"
#include "protocol/websocket/batch.h"
#include "protocol/websocket/reply.h"
#include "rpc/encoding.h"

static void
check_delivery(const struct publish_fields *publish)
{
    static struct json_object object;
    struct delivery d = {.has_id = true, .body = publish->body, .fields = publish->fields};
    struct bytes out = {0};
    d.fields.body_size =
        d.body->size - d.fields.key_size - d.fields.attributes_size - d.fields.job_size;
    require(message_fields_are_valid(&d.fields));
    delivery_format(&d, &out);
    require(utf8_is_valid(slice_of(out.data, out.size)));
    require(json_parse(&object, slice_of(out.data, out.size)) == JSON_IS_OBJECT);
    bytes_clear(&out);
    ws_batch_put_delivery(&d, NULL, &out);
    require(slice_equal(slice_of(out.data + out.size - d.fields.body_size, d.fields.body_size),
                        slice_of(d.body->data, d.fields.body_size)));
    bytes_fini(&out);
}

/* Returns the request as the leader decodes it. */
static struct request *
forward(struct request *r)
{
    struct bytes encoded = {0};
    struct encoded_msg item;
    encode_request(&(struct codec){.out = &encoded}, &r->rpc);
    struct encoded_reader reader = {reader_of(slice_of(encoded.data, encoded.size)), 1};
    require(encoded_next(&reader, &item));
    struct rpc_msg *decoded = decode_request(&item);
    require(decoded != NULL);
    bytes_fini(&encoded);
    return CONTAINER_OF(decoded, struct request, rpc);
}

static void
check_request(struct request *r, struct bytes *results)
{
    require(r->rpc.kind == RPC_BATCH && r->batch->has_more == (r->rpc.mail.next != NULL));
    struct request *forwarded = forward(r);
    struct client_batch *batch = forwarded->batch;
    for (uint32_t i = 0; batch->publishes != NULL && i < batch->count; i++) {
        batch->entries[i].code = batch->entries[i].parser_code;
        require((r->batch->publishes[i].body == NULL) == (batch->entries[i].code != 0));
        if (batch->entries[i].code == 0)
            check_delivery(&batch->publishes[i]);
    }
    ws_batch_add_results(forwarded, true, results);
    rpc_free(&forwarded->rpc);
}

static void
check_role(enum login_role role, struct slice payload)
{
    const struct request_source source = {.conn = 1, .role = role, .is_extended = true};
    struct mail_list requests;
    struct bytes results = {0};
    require(ws_batch_parse(&source, payload, &requests));
    const struct request *first = CONTAINER_OF(requests.first, struct request, rpc.mail);
    if (first->rpc.kind == RPC_REFUSED) {
        require(first->code == FAILURE_JSON && first->ends && requests.last == requests.first);
    } else {
        for (struct mail *mail = requests.first; mail != NULL; mail = mail->next)
            check_request(CONTAINER_OF(mail, struct request, rpc.mail), &results);
        require(results.data[0] == payload.data[0] + 1);
        require(get_u16(results.data + 1) == get_u16(payload.data + 1));
    }
    rpc_list_free(&requests);
    bytes_fini(&results);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_role(ROLE_PUBLISHER, slice_of(data, size));
    check_role(ROLE_SUBSCRIBER, slice_of(data, size));
    return 0;
}
