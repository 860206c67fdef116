/* Handles API requests that create, change, describe, delete and list topics. A topic that is
 * created here has no credentials, like a queue that api_queue.c creates. */
#include "broker/stateless/api.h"

#include "base/mem.h"
#include "base/topic_name.h"
#include "broker/core/api_reply.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/name_walk.h"
#include "broker/lifecycle/topics.h"
#include "queue/metadata_fields.h"
#include "queue/topic/topic.h"

static enum failure
describe(const struct broker *b, const struct queue *topic, struct api_request *request)
{
    struct api_queue *info = mem_try_calloc(1, sizeof *info);
    if (info == NULL)
        return FAILURE_NO_MEMORY;
    api_describe_settings(topic, info);
    info->created_ms = topic->created_ms;
    info->changed_ms = topic->changed_ms;
    info->subscriptions = topic->topic->subscription_count;
    info->archive_since_ms = topic_replayable_since_ms(topic, b->clock.time_ms);
    request->info = info;
    if (topic->metadata != NULL)
        request->metadata = blob_get(topic->metadata);
    return FAILURE_NONE;
}

/* Stores one page of topic names in the request. The stored names of all topics have the
 * same prefix, so the topics are adjacent in the index of names. */
static void
list(const struct broker *b, struct api_request *request)
{
    uint32_t left = API_TOPIC_PAGE;
    char stored[STORED_NAME_BYTES + 1];
    struct slice after = name_of_topic(slice_of(request->after, request->after_size), stored);
    struct name_walk walk = {
        .broker = b,
        .prefix = slice_from_text(TOPIC_NAME_PREFIX),
        .viewer = request->viewer,
        .permissions = ACCESS_ANY,
        .omits_reserved = true,
        .at = {.name = after, .part = NAME_LAST_PART},
    };
    while (after.size > 0 && name_walk_next(&walk)) {
        if (topic_is_default_exchange(walk.at.queue))
            continue;
        request->has_more = left == 0;
        if (left-- == 0)
            break;
        bytes_put_block(&request->names, name_plain(walk.at.name));
    }
}

void
api_topic(struct broker *b, const struct queue *topic, struct api_request *request)
{
    uint64_t batch = api_definition_batch(b, request);
    enum failure code = FAILURE_NONE;
    if (request->operation == API_TOPIC_LIST) {
        list(b, request);
    } else if (request->operation == API_TOPIC_CREATE) {
        code = topic != NULL ? api_queue_compare(topic, request) : api_create(b, request);
        batch = api_definition_batch(b, request);
    } else if (topic == NULL) {
        code = FAILURE_NO_TOPIC;
    } else if (request->operation == API_TOPIC_GET) {
        code = describe(b, topic, request);
    } else if (request->operation == API_TOPIC_SET) {
        code = api_queue_change(b, topic, request, &batch);
    } else if (topics_has_archive_policy(topic)) {
        code = FAILURE_SETTING;
    } else {
        struct slice name = api_queue_name(request);
        code = api_code_of(broker_delete_queue(b, name, &batch));
    }
    api_finish(b, request, code, batch);
}
