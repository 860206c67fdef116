/* Implements TagQueue, UntagQueue and ListQueueTags, and reads the tags of CreateQueue. The leader
 * checks the number of tags that a queue ends up with. */
#include "protocol/sqs/internal.h"

#include "base/text/text.h"

static struct sqs_error
check_tag(struct slice key, struct slice value)
{
    if (!utf8_is_valid(key) || !utf8_is_valid(value) || !metadata_is_tag(key, value))
        return sqs_refusef(FAULT_PARAMETER, "The tag '%.*s' is invalid. %s", SQS_SHOWN(key),
                           failure_text(FAILURE_TAG));
    return sqs_no_error();
}

struct sqs_error
tags_read(const struct sqs_input *in, struct api_request *api_request)
{
    if (in->tags.has_more)
        return fault_of_code(FAILURE_TAGS);
    for (unsigned i = 0; i < in->tags.count; i++) {
        const struct sqs_attribute *tag = &in->tags.items[i];
        struct sqs_error error = check_tag(tag->name, tag->text);
        if (error.fault != FAULT_NONE)
            return error;
        if (slice_begins_with(tag->name, "aws:"))
            return sqs_refusef(FAULT_PARAMETER,
                               "The tag '%.*s' is invalid. The prefix aws: is reserved.",
                               SQS_SHOWN(tag->name));
        metadata_put_change(&api_request->changes, METADATA_SET, METADATA_TAG, tag->name,
                            tag->text);
    }
    return sqs_no_error();
}

static struct sqs_error
read_removals(const struct sqs_names *keys, struct api_request *api_request)
{
    struct slice none = {NULL, 0};
    if (keys->count == 0 || keys->has_more)
        return sqs_refusef(FAULT_PARAMETER, "TagKeys must list 1 to %d tags.", SQS_NAMES);
    for (unsigned i = 0; i < keys->count; i++) {
        struct sqs_error error = check_tag(keys->items[i], none);
        if (error.fault != FAULT_NONE)
            return error;
        metadata_put_change(&api_request->changes, METADATA_REMOVE, METADATA_TAG, keys->items[i],
                            none);
    }
    return sqs_no_error();
}

struct sqs_request_result
change_tags_request(struct request_state *a)
{
    const struct sqs_input *in = a->in;
    struct api_request *api_request = api_request_new(API_QUEUE_SET, a->x->conn, a->queue, 0);
    if (api_request == NULL)
        return sqs_request_ok(NULL);
    return sqs_request_unless(in->action == SQS_UNTAG_QUEUE
                                  ? read_removals(&in->tag_keys, api_request)
                              : in->tags.count == 0 ? sqs_missing("Tags")
                                                    : tags_read(in, api_request),
                              api_request);
}

struct sqs_request_result
list_tags_request(struct request_state *a)
{
    struct api_request *api_request = api_request_new(API_QUEUE_GET, a->x->conn, a->queue, 0);
    if (api_request != NULL)
        api_request->wants_metadata = true;
    return sqs_request_ok(api_request);
}

struct sqs_error
list_tags_respond(struct response_state *b, struct api_request *api_request)
{
    struct reader r = reader_of(metadata_slice(api_request->metadata));
    struct metadata_entry entry;
    output_map_begin(&b->out, "Tags");
    while (metadata_next(&r, &entry))
        if (entry.kind == METADATA_TAG)
            output_tag(&b->out, entry.name, entry.value);
    output_map_end(&b->out);
    return fault_of_code(api_request->code);
}
