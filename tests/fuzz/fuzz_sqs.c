/* Fuzzes src/protocol/sqs, with the fake core of the unit tests.
 *
 * Bits 0 and 1 of the first input byte select the meaning of the remaining input:
 *
 *   0  The body of a JSON request, which this program signs. The higher bits of the
 *      first byte select the SQS action.
 *   1  The body of a form-encoded request, which this program signs.
 *   2  A raw HTTP request.
 *   3  The attributes of a stored message. They are in the WebSocket format if bit 4 is
 *      set, and otherwise in the SQS format. The higher bits also select whether the
 *      response is XML. If bit 3 is set, the input is instead a policy, which is also passed
 *      to the functions with which the broker reads and edits policies.
 *
 * A response must be JSON or XML, an unsigned request must fail, and an API request to
 * the core must respect its limits. */
#include "base/json/json_walk.h"
#include "base/text/text.h"
#include "broker/lifecycle/access_policy.h"
#include "protocol/http/header.h"
#include "protocol/http/request.h"
#include "protocol/http/xml.h"
#include "protocol/sqs/internal.h"
#include "protocol/sqs/policy.h"
#include "tests/fuzz/support/aws_signing.h"
#include "tests/unit/protocol/sqs/core.h"

#include <stdio.h>
#include <string.h>

enum mode {
    MODE_JSON,
    MODE_FORM,
    MODE_RAW,
    MODE_ATTRIBUTES,
};

static struct sqs_thread_context *context;
static struct access_keys *keys;

static void
check_api_request(const struct api_request *api_request)
{
    require(api_request->entries <= API_ENTRIES && api_request->queue_size <= API_NAME_BYTES);
    require(api_request->setting_count <= SETTING_COUNT &&
            api_request->target_size <= API_NAME_BYTES);
    require(api_request->wait_secs <= LIMIT_WAIT_SECS &&
            api_request->lease_secs <= LIMIT_LEASE_SECS);
    struct reader changes =
        reader_of(slice_of(api_request->changes.data, api_request->changes.size));
    struct metadata_entry entry;
    enum metadata_change change;
    while (metadata_next_change(&changes, &change, &entry))
        require(utf8_is_valid(entry.name) && utf8_is_valid(entry.value));
    require(reader_done(&changes));
    for (unsigned i = 0; api_request->operation == API_SEND && i < api_request->entries; i++) {
        const struct api_send *s = &api_request->send[i];
        size_t beside = s->publish.fields.key_size + (size_t)s->publish.fields.attributes_size;
        size_t size = 0;
        require(s->publish.body->size > beside && s->publish.dedup_size <= DEDUP_BYTES);
        struct slice wire = slice_of(s->publish.body->data, s->publish.body->size - beside);
        require(utf8_is_valid(wire) && json_unescaped_size(wire, &size) == ST_OK);
        require(size <= s->publish.counted_bytes && s->publish.counted_bytes <= SQS_MESSAGE_BYTES);
    }
}

static void
check_response(const struct http_response *r)
{
    struct slice body = slice_of(r->body.data, r->body.size);
    struct xml_document document = {0};
    struct json_walk walk;
    struct json_item item;
    require(r->status >= 200 && r->status < 600);
    require(utf8_is_valid(body) && r->headers.size > 0);
    if (body.data[0] == '<') {
        enum status status = xml_read(body, &document);
        require(status == ST_OK || status == ST_RANGE);
        xml_document_fini(&document);
        return;
    }
    json_walk_begin(&walk, body);
    require(json_walk_next(&walk, &item) && item.type == JSON_OBJECT);
    json_walk_skip(&walk);
    require(json_walk_is_done(&walk));
}

/* Handles a request and returns the HTTP status. */
static unsigned
exchange(struct core *core, const struct http_request *request)
{
    struct http_exchange x = {
        .request = request, .keys = keys, .now_ms = NOW_MS, .conn = 1, .state = context};
    struct api_request *api_request = http_handler_sqs.build_request(&x);
    if (api_request != NULL) {
        check_api_request(api_request);
        (void)core_reply(core, api_request);
        x.request = NULL;
        http_handler_sqs.build_response(&x, api_request);
        rpc_free(&api_request->rpc);
    }
    check_response(&x.response);
    unsigned status = x.response.status;
    bytes_fini(&x.response.headers);
    bytes_fini(&x.response.body);
    bytes_fini(&x.saved_state);
    return status;
}

/* Sends a signed request. body is a JSON object, or a form if action is NULL. */
static unsigned
call_action(struct core *core, const char *action, struct slice body)
{
    static struct http_request r;
    char target[64], auth[256];
    r = (struct http_request){
        .method = slice_from_text("POST"), .path = slice_from_text("/"), .body = body};
    add_header(&r, "host", "h");
    add_header(&r, "x-amz-date", TIMESTAMP);
    if (action != NULL) {
        snprintf(target, sizeof(target), "AmazonSQS.%s", action);
        add_header(&r, "x-amz-target", target);
    }
    sign(&r, &context->hasher, "sqs", action == NULL ? SIGNED : SIGNED ";x-amz-target", auth,
         sizeof(auth));
    return exchange(core, &r);
}

static void
send_raw(struct core *core, struct slice text)
{
    static struct http_request r;
    struct http_framing framing;
    const uint8_t *end = memmem(text.data, text.size, "\r\n\r\n", 4);
    if (end == NULL)
        return;
    size_t size = (size_t)(end - text.data) + 2;
    struct slice header = slice_of(text.data, size);
    if (header_is_invalid(header) || http_request_read(header, &r, &framing) != 0)
        return;
    r.body = slice_of(end + 4, text.size - size - 2);
    if (http_handler_sqs.is_for(&r))
        require(exchange(core, &r) >= 400);
}

static void
receive_with(struct core *core, struct slice attributes, uint8_t how)
{
    struct core_message m = {.sequence = 1, .received_ms = NOW_MS};
    struct slice all = slice_from_text("{\"QueueUrl\":\"q\",\"AttributeNames\":[\"All\"],"
                                       "\"MessageAttributeNames\":[\"All\"]}");
    if (!utf8_is_valid(attributes))
        return;
    for (size_t i = 0; (how & 16) == 0 && i < attributes.size; i++)
        if (attributes.data[i] >= 0x80)
            /* Skip non-ASCII input, because a size field could then split a UTF-8
             * character. The SQS handler never stores such attributes. */
            return;
    m.send.publish.body = blob_copy(attributes);
    m.send.publish.fields.type = 1;
    m.send.publish.fields.attributes_size = (uint32_t)attributes.size;
    m.send.publish.fields.attributes_kind = (how & 16) != 0 ? ATTRIBUTES_JSON : ATTRIBUTES_SQS;
    core_add_message(&core->queues[0], &m);
    if ((how & 4) != 0)
        call_action(core, NULL,
                    slice_from_text("Action=ReceiveMessage&QueueUrl=q&AttributeName.1=All"
                                    "&MessageAttributeName.1=All"));
    else
        call_action(core, "ReceiveMessage", all);
}

/* Adding a statement to a valid access policy must give a valid policy, from which that statement
 * can be removed again. */
static void
use_policy(struct slice text)
{
    struct slice sid = slice_from_text("s"), none = {NULL, 0};
    struct bytes added = {0}, removed = {0};
    struct redrive_policy redrive;
    (void)redrive_policy_parse(text, &redrive);
    (void)redrive_allow_policy_check(text);
    if (!utf8_is_valid(text))
        return;
    (void)policy_allows_source(text, slice_from_text("q"));
    unsigned code = policy_edit(text, sid, slice_from_text("{\"Sid\":\"s\"}"), &added);
    struct slice result = slice_of(added.data, added.size);
    if (access_policy_check(text).fault == FAULT_NONE && text.size < 4096) {
        require(code == 0 || code == FAILURE_STATEMENT_EXISTS);
        require(policy_edit(code == 0 ? result : text, sid, none, &removed) == 0);
        require(removed.size == 0 ||
                access_policy_check(slice_of(removed.data, removed.size)).fault == FAULT_NONE);
    }
    bytes_fini(&added);
    bytes_fini(&removed);
}

/* Reads back the tags and attributes that a request has stored, in both protocols. */
static void
read_metadata(struct core *core)
{
    if (core->queues[0].metadata.size == 0)
        return;
    call_action(core, "ListQueueTags", slice_from_text("{\"QueueUrl\":\"q\"}"));
    call_action(core, NULL, slice_from_text("Action=ListQueueTags&QueueUrl=q"));
    call_action(core, NULL,
                slice_from_text("Action=GetQueueAttributes&QueueUrl=q&AttributeName.1=All"));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    if (context == NULL) {
        keys = make_keys();
        context = http_handler_sqs.state_new();
        require(context != NULL);
    }
    static struct core core;
    core = (struct core){.now_ms = NOW_MS};
    struct slice rest = slice_of(data + 1, size - 1);
    require(call_action(&core, "CreateQueue", slice_from_text("{\"QueueName\":\"q\"}")) == 200);
    switch ((enum mode)(data[0] & 3)) {
    case MODE_JSON:
        call_action(&core, sqs_action_name((data[0] >> 2) % SQS_ACTION_COUNT), rest);
        break;
    case MODE_FORM:
        call_action(&core, NULL, rest);
        break;
    case MODE_RAW:
        send_raw(&core, rest);
        break;
    case MODE_ATTRIBUTES:
        if ((data[0] & 8) != 0)
            use_policy(rest);
        else
            receive_with(&core, rest, data[0]);
        break;
    }
    read_metadata(&core);
    core_fini(&core);
    return 0;
}
