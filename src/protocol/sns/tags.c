/* Implements the SNS actions on the tags of a topic. */
#include "protocol/sns/internal.h"

static bool
check_tag(struct sns_exchange *e, struct slice key, struct slice value)
{
    return metadata_is_tag(key, value) ||
           sns_fail(e, SNS_PARAMETER,
                    "Tags Reason: The tag '%.*s' is invalid. A key must have 1 to 128 "
                    "characters, "
                    "a value at most 256, and neither may contain control characters.",
                    QUOTED(key));
}

bool
sns_read_tags(struct sns_exchange *e, struct api_request *request, size_t *ret_count)
{
    static const char *const fields[] = {"Key", "Value", NULL};
    struct row *rows = e->thread_context->rows;
    *ret_count = params_rows(e->params, "Tags.member.", fields, rows, METADATA_TAGS);
    if (*ret_count > METADATA_TAGS)
        return sns_fail_code(e, FAILURE_TAGS);
    for (size_t i = 0; i < *ret_count; i++) {
        struct slice key = rows[i].fields[0], value = rows[i].fields[1];
        if (!check_tag(e, key, value))
            return false;
        for (size_t j = 0; j < i; j++)
            if (slice_equal(key, rows[j].fields[0]))
                return sns_fail(e, SNS_PARAMETER, "Tags Reason: Each tag needs a distinct key");
        metadata_put_change(&request->changes, METADATA_SET, METADATA_TAG, key, value);
    }
    return true;
}

static struct api_request *
request_for_resource(struct sns_exchange *e, enum api_operation operation, uint8_t needed)
{
    return sns_read_topic(e, "ResourceArn") ? sns_request_new(e, operation, needed, 0) : NULL;
}

struct api_request *
sns_tag_request(struct sns_exchange *e)
{
    size_t count;
    struct api_request *request = request_for_resource(e, API_TOPIC_SET, ACCESS_TO_SET);
    if (request == NULL)
        return NULL;
    /* An SDK sends an empty list as a parameter without a value. */
    return sns_request_if(request, sns_read_tags(e, request, &count) &&
                                       (count > 0 || params_get(e->params, "Tags").data != NULL ||
                                        sns_fail_missing(e, "Tags")));
}

static bool
read_keys(struct sns_exchange *e, struct api_request *request)
{
    static const char *const fields[] = {"", NULL};
    const struct row *rows = e->thread_context->rows;
    size_t count;
    if (!sns_read_rows(e, "TagKeys.member.", fields, &count))
        return false;
    for (size_t i = 0; i < count; i++) {
        if (!check_tag(e, rows[i].fields[0], slice_of(NULL, 0)))
            return false;
        metadata_put_change(&request->changes, METADATA_REMOVE, METADATA_TAG, rows[i].fields[0],
                            slice_of(NULL, 0));
    }
    return count > 0 || params_get(e->params, "TagKeys").data != NULL ||
           sns_fail_missing(e, "TagKeys");
}

struct api_request *
sns_untag_request(struct sns_exchange *e)
{
    struct api_request *request = request_for_resource(e, API_TOPIC_SET, ACCESS_TO_SET);
    return request == NULL ? NULL : sns_request_if(request, read_keys(e, request));
}

bool
sns_tag_respond(struct sns_exchange *e, const struct api_request *request)
{
    if (request->code == FAILURE_NO_TOPIC)
        return sns_fail(e, SNS_NO_RESOURCE, "The topic that ResourceArn names does not exist.");
    return request->code == 0 || sns_fail_code(e, request->code);
}

struct api_request *
sns_list_tags_request(struct sns_exchange *e)
{
    return request_for_resource(e, API_TOPIC_GET, ACCESS_ANY);
}

bool
sns_list_tags_respond(struct sns_exchange *e, const struct api_request *request)
{
    struct reader r = reader_of(metadata_slice(request->metadata));
    struct metadata_entry entry;
    if (!sns_tag_respond(e, request))
        return false;
    output_item_begin(&e->out, "Tags");
    while (metadata_next(&r, &entry)) {
        if (entry.kind != METADATA_TAG)
            continue;
        output_item_begin(&e->out, "member");
        output_text(&e->out, "Key", entry.name);
        output_text(&e->out, "Value", entry.value);
        output_item_end(&e->out, "member");
    }
    output_item_end(&e->out, "Tags");
    return true;
}
