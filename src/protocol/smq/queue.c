/* Implements the SMQ queue operations: create, set attributes, get attributes, delete
 * and list. */
#include "protocol/smq/internal.h"

#include "protocol/http/header.h"

#include <string.h>

#define LIST_COUNT 1000

static const struct {
    struct smq_range range;
    enum setting_id id;
    uint32_t default_value;
} attributes[] = {
    {{"DelaySeconds", 0, 604800, " seconds"}, SETTING_DELAY_SECS, 0},
    {{"MaximumMessageSize", 1024, 65536, " bytes"}, SETTING_MAX_MESSAGE_BYTES, 65536},
    {{"MessageRetentionPeriod", 60, 604800, " seconds"}, SETTING_RETENTION_SECS, 345600},
    {{"VisibilityTimeout", 1, LIMIT_LEASE_SECS, " seconds"}, SETTING_LEASE_SECS, 30},
    {{"PollingWaitSeconds", 0, 30, " seconds"}, SETTING_WAIT_SECS, 0},
};
#define ATTRIBUTE_COUNT (sizeof(attributes) / sizeof(attributes[0]))

/* --- Creating and changing --- */

/* Reads the queue attributes in the XML document. For each attribute that is present,
 * stores its value in `values` and sets its element of `is_named` to true. Returns
 * false and sets a->fault if the XML or a value is invalid. */
static bool
read_attributes(struct smq_request_state *a,
                const struct xml_document *d,
                uint32_t values[ATTRIBUTE_COUNT],
                bool is_named[ATTRIBUTE_COUNT])
{
    if (!slice_equal_text(d->elements[0].name, "Queue")) {
        a->fault.code = SMQ_XML;
        return false;
    }
    for (size_t i = 0; i < d->count; i++) {
        const struct xml_element *e = &d->elements[i];
        for (size_t k = 0; e->depth == 1 && k < ATTRIBUTE_COUNT; k++) {
            const struct smq_range *range = &attributes[k].range;
            if (!slice_equal_text(e->name, range->name))
                continue;
            if (!smq_read_number(e->text, range, &values[k], &a->fault))
                return false;
            is_named[k] = true;
        }
    }
    return true;
}

static bool
read_body(struct smq_request_state *a,
          uint32_t values[ATTRIBUTE_COUNT],
          bool is_named[ATTRIBUTE_COUNT])
{
    struct xml_document d;
    if (a->x->request->body.size == 0)
        return true;
    enum status status = xml_read(a->x->request->body, &d);
    if (status != ST_OK) {
        a->fault.code = status == ST_NOMEM ? SMQ_INTERNAL : SMQ_XML;
        return false;
    }
    bool is_valid = read_attributes(a, &d, values, is_named);
    xml_document_fini(&d);
    return is_valid;
}

/* For CreateQueue, the API request carries all five settings, with defaults for those
 * that the client omitted. If the queue already exists, its settings are thus compared
 * with all five. */
struct api_request *
smq_queue_create_request(struct smq_request_state *a)
{
    bool is_create = a->operation == SMQ_OP_QUEUE_CREATE;
    uint32_t values[ATTRIBUTE_COUNT];
    bool is_named[ATTRIBUTE_COUNT] = {false};
    for (size_t i = 0; i < ATTRIBUTE_COUNT; i++)
        values[i] = attributes[i].default_value;
    if (!read_body(a, values, is_named))
        return NULL;
    struct api_request *api_request =
        api_request_new(is_create ? API_QUEUE_CREATE : API_QUEUE_SET, a->x->conn, a->queue, 0);
    if (api_request == NULL)
        return NULL;
    for (size_t i = 0; i < ATTRIBUTE_COUNT; i++)
        if (is_create || is_named[i])
            api_request->settings[api_request->setting_count++] =
                (struct api_setting){.id = attributes[i].id, .value = values[i]};
    return api_request;
}

void
smq_queue_create_respond(struct smq_response_state *a, struct api_request *api_request)
{
    struct bytes *headers = &a->x->response.headers;
    smq_reply_begin(a, api_request->is_new ? 201 : 204, false);
    bytes_put_text(headers, "Location: ");
    smq_reply_put_host(a, headers);
    bytes_put_text(headers, "/queues/");
    bytes_put(headers, api_request->queue, api_request->queue_size);
    bytes_put_text(headers, "\r\n");
}

void
smq_nothing_respond(struct smq_response_state *a, struct api_request *api_request)
{
    (void)api_request;
    smq_reply_begin(a, 204, false);
}

/* --- Reading and deleting --- */

struct api_request *
smq_queue_get_request(struct smq_request_state *a)
{
    return api_request_new(a->operation == SMQ_OP_QUEUE_GET ? API_QUEUE_GET : API_QUEUE_DELETE,
                           a->x->conn, a->queue, 0);
}

static void
put_description(struct slice name, const struct api_queue *info, struct bytes *body)
{
    xml_put_element(body, "QueueName", name);
    xml_put_number(body, "CreateTime", info->created_ms / 1000);
    xml_put_number(body, "LastModifyTime", info->changed_ms / 1000);
    for (size_t i = 0; i < ATTRIBUTE_COUNT; i++)
        xml_put_number(body, attributes[i].range.name, info->settings[attributes[i].id]);
    xml_put_element(body, "LoggingEnabled", slice_from_text("False"));
    xml_put_number(body, "ActiveMessages", info->waiting);
    xml_put_number(body, "InactiveMessages", info->in_flight);
    xml_put_number(body, "DelayMessages", info->delayed);
}

void
smq_queue_get_respond(struct smq_response_state *a, struct api_request *api_request)
{
    smq_reply_begin(a, 200, true);
    smq_reply_open(a, "Queue");
    put_description(slice_of(api_request->queue, api_request->queue_size), api_request->info,
                    &a->x->response.body);
    smq_reply_close(a, "Queue");
}

/* --- Listing --- */

/* Copies a header value to out, which has at least API_NAME_BYTES bytes. Returns false and sets
 * a->fault if the value is too long. */
static bool
use_name(struct smq_request_state *a, const char *header, char *out, uint16_t *ret_size)
{
    struct slice value = http_header(a->x->request, header);
    if (value.size > API_NAME_BYTES) {
        a->fault = smq_fault_range(&(struct smq_range){header, 0, API_NAME_BYTES, " characters"});
        return false;
    }
    *ret_size = (uint16_t)value.size;
    if (value.size > 0)
        memcpy(out, value.data, value.size);
    return true;
}

/* Builds a list request that covers only the queues on which the access key has a
 * permission. */
static struct api_request *
build_list(struct smq_request_state *a, uint32_t max)
{
    struct api_request *api_request =
        api_request_new(API_QUEUE_LIST, a->x->conn, slice_of(NULL, 0), 0);
    if (api_request == NULL)
        return NULL;
    api_request->count = max;
    api_request->wants_metadata =
        header_token_equal(http_header(a->x->request, "x-mns-with-meta"), "true");
    api_request->viewer = access_key_viewer(a->key);
    if (api_request->viewer != NULL &&
        use_name(a, "x-mns-prefix", api_request->prefix, &api_request->prefix_size) &&
        use_name(a, "x-mns-marker", api_request->after, &api_request->after_size))
        return api_request;
    rpc_free(&api_request->rpc);
    return NULL;
}

struct api_request *
smq_queue_list_request(struct smq_request_state *a)
{
    static const struct smq_range range = {"x-mns-ret-number", 1, LIST_COUNT, ""};
    struct slice value = http_header(a->x->request, range.name);
    uint32_t max = LIST_COUNT;
    if (value.data != NULL && !smq_read_number(value, &range, &max, &a->fault))
        return NULL;
    return build_list(a, max);
}

/* NextMarker is the last name on the page. The next page begins after that name. */
void
smq_queue_list_respond(struct smq_response_state *a, struct api_request *api_request)
{
    struct bytes *body = &a->x->response.body;
    struct reader names = reader_of(slice_of(api_request->names.data, api_request->names.size));
    struct slice name = {NULL, 0};
    smq_reply_begin(a, 200, true);
    smq_reply_open(a, "Queues");
    for (uint32_t i = 0; reader_left(&names) > 0; i++) {
        name = read_slice(&names, read_u8(&names));
        bytes_put_text(body, "<Queue><QueueURL>");
        smq_reply_put_host(a, body);
        bytes_put_text(body, "/queues/");
        xml_put_text(body, name);
        bytes_put_text(body, "</QueueURL>");
        if (i < api_request->listed_count)
            put_description(name, &api_request->info[i], body);
        bytes_put_text(body, "</Queue>");
    }
    if (api_request->has_more)
        xml_put_element(body, "NextMarker", name);
    smq_reply_close(a, "Queues");
}
