/* Fuzzes src/protocol/sns and the rendering of SNS notifications.
 *
 * Bits 0 and 1 of the first input byte select the meaning of the remaining input:
 *
 *   0  The body of an SNS request, which this program signs. If any higher bit is set, the
 *      higher bits select the failure code with which the broker replies.
 *   1  The body of an STS request, which this program signs.
 *   2  The Authorization header of a request, or its query string if bit 2 is set.
 *   3  The attributes of a stored message. They are in the SQS format if bit 2 is set, and
 *      otherwise in the WebSocket format.
 *
 * A response must be XML, a notification must be JSON, a request with a forged signature must
 * fail, and an API request must respect its limits. */
#include "base/json/json_walk.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "protocol/http/xml.h"
#include "protocol/sns/internal.h"
#include "rpc/api_subscription.h"
#include "tests/fuzz/support/aws_signing.h"

enum mode {
    MODE_SNS,
    MODE_STS,
    MODE_FORGED,
    MODE_STORED,
};

static struct sns_thread_context *context;
static struct access_keys *keys;

/* Renders a stored message as a notification of the topic "t". `stored` holds its body, key and
 * attributes. */
static void
check_notification(struct slice stored, struct message_fields fields)
{
    struct bytes message = {0}, json = {0};
    struct content content;
    bytes_put_slice(&message, stored);
    bytes_put_u64(&message, 1);
    bytes_put_u8(&message, ENVELOPE_HAS_ORIGIN);
    bytes_put(&message, uuid7_make(NOW_MS, 1, 2).b, UUID_SIZE);
    bytes_put_u16(&message, 1);
    bytes_put_u8(&message, 't');
    fields.form = FORM_SNS;
    fields.envelope_size = (uint16_t)(message.size - stored.size);
    fields.body_size = (uint32_t)stored.size - fields.key_size - fields.attributes_size;
    struct blob *blob = blob_copy(sns_contents(&message));
    content_init(&content, &(struct uuid){{0}}, blob, &fields, ATTRIBUTES_SQS);
    require(json_unescape(content.body, &json) == ST_OK);
    require(utf8_is_valid(sns_contents(&json)) && sns_is_json_object(sns_contents(&json)));
    content_fini(&content);
    blob_put(blob);
    bytes_fini(&message);
    bytes_fini(&json);
}

static void
check_changes(const struct api_request *request)
{
    struct reader r = reader_of(sns_contents(&request->changes));
    struct metadata_entry entry;
    enum metadata_change change;
    while (metadata_next_change(&r, &change, &entry)) {
        require(utf8_is_valid(entry.name) && utf8_is_valid(entry.value));
        require(change != METADATA_ADD_STATEMENT || sns_is_json_object(entry.value));
    }
    require(reader_done(&r));
}

static void
check_api_request(const struct api_request *request)
{
    require(request->entries <= API_ENTRIES && request->queue_size <= STORED_NAME_BYTES);
    require(request->setting_count < SETTING_COUNT);
    require(request->verdict.needed != 0 || request->viewer != NULL);
    check_changes(request);
    for (unsigned i = 0; i < request->entries; i++) {
        const struct api_send *send = &request->send[i];
        struct message_fields fields = send->publish.fields;
        require(!send->publish.has_bad_labels && send->publish.dedup_size <= DEDUP_BYTES);
        require(send->publish.counted_bytes <= SNS_MESSAGE_BYTES);
        check_notification(blob_slice(send->publish.body), fields);
    }
}

/* Fills in a reply. A reply about subscriptions repeats the description in the request. */
static void
reply(struct api_request *request, unsigned failure)
{
    if (failure != 0)
        request->code = (uint16_t)(FAILURE_END - failure * 2 + request->queue_size % 2);
    request->has_more = true;
    request->info = mem_calloc(1, sizeof *request->info);
    if (request->operation == API_TOPIC_LIST)
        bytes_put_block(&request->names, slice_of(request->after, request->after_size));
    else if (request->code == 0)
        bytes_put_slice(&request->names, sns_contents(&request->subscription));
    if (request->entries > 1)
        request->results[1].code = FAILURE_QUEUE_FULL;
}

/* Handles a request and returns the HTTP status. */
static unsigned
exchange(const struct http_request *r, unsigned failure)
{
    struct xml_document document = {0};
    struct http_exchange x = {
        .request = r, .keys = keys, .now_ms = NOW_MS, .conn = 1, .state = context};
    struct api_request *request = http_handler_sns.build_request(&x);
    if (request != NULL) {
        check_api_request(request);
        reply(request, failure);
        x.request = NULL;
        http_handler_sns.build_response(&x, request);
        rpc_free(&request->rpc);
    }
    unsigned status = x.response.status;
    require(status >= 200 && status < 600 && x.response.headers.size > 0);
    require(xml_read(sns_contents(&x.response.body), &document) == ST_OK);
    xml_document_fini(&document);
    bytes_fini(&x.response.headers);
    bytes_fini(&x.response.body);
    bytes_fini(&x.saved_state);
    return status;
}

/* The SQS and SNS handlers store only valid UTF-8 in the texts of a block. A size field in
 * arbitrary input could split a character, so such input must be ASCII. */
static void
render_attributes(struct slice attributes, bool is_sqs)
{
    for (size_t i = 0; is_sqs && i < attributes.size; i++)
        if (attributes.data[i] >= 0x80)
            return;
    if (!utf8_is_valid(attributes))
        return;
    check_notification(attributes, (struct message_fields){
                                       .type = BODY_TEXT,
                                       .attributes_size = (uint32_t)attributes.size,
                                       .attributes_kind = is_sqs ? ATTRIBUTES_SQS : ATTRIBUTES_JSON,
                                   });
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct http_request r;
    char auth[256];
    if (size == 0)
        return 0;
    if (context == NULL) {
        keys = make_keys();
        context = http_handler_sns.state_new();
        require(context != NULL);
    }
    struct slice rest = slice_of(data + 1, size - 1);
    enum mode mode = (enum mode)(data[0] & 3);
    bool is_variant = (data[0] & 4) != 0;
    r = (struct http_request){.method = slice_from_text("POST"), .path = slice_from_text("/")};
    add_header(&r, "host", "h");
    add_header(&r, "x-amz-date", TIMESTAMP);
    if (mode == MODE_STORED) {
        render_attributes(rest, is_variant);
    } else if (mode != MODE_FORGED) {
        r.body = rest;
        sign(&r, &context->hasher, mode == MODE_SNS ? "sns" : "sts", SIGNED, auth, sizeof auth);
        require(http_handler_sns.is_for(&r));
        (void)exchange(&r, data[0] >> 2);
    } else {
        if (is_variant)
            r.query = rest;
        else
            r.headers[r.header_count++] =
                (struct http_header){slice_from_text("authorization"), rest};
        require(!http_handler_sns.is_for(&r) || exchange(&r, 0) >= 400);
    }
    return 0;
}
