/* Handles API requests that create, change, describe, delete and list queues.
 *
 * A queue that is created here has no credentials. WebSocket clients can use it after
 * an operator creates credentials with 'holdfastctl login rotate'. */
#include "broker/stateless/api.h"

#include "base/mem.h"
#include "broker/backlog/delay.h"
#include "broker/core/api_reply.h"
#include "broker/core/internal.h"
#include "broker/delivery/backlog_expiry.h"
#include "broker/delivery/trim.h"
#include "broker/lifecycle/expiry_step.h"
#include "broker/lifecycle/grants.h"
#include "broker/lifecycle/name_walk.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/metadata.h"
#include "broker/tenant/access.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <string.h>

/* Adds the dead-letter queue that the request names to the request's settings. Returns
 * false if that queue does not exist, is a topic or is the queue itself. */
static bool
add_target(const struct broker *b, struct api_request *request)
{
    struct slice name = slice_of(request->target, request->target_size);
    const struct queue *target = name.size == 0 ? NULL : state_queue_by_name(b->state, name);
    if (!request->has_dead_letter_queue)
        return true;
    if (name.size > 0 &&
        (target == NULL || target->topic != NULL || slice_equal(name, api_queue_name(request))))
        return false;
    for (unsigned i = 0; i < request->setting_count; i++)
        if (request->settings[i].id == SETTING_DEAD_LETTER_QUEUE)
            /* A request may not contain the dead-letter-queue setting itself, because
             * its value is an internal queue id. Clients name the queue in `target`
             * instead. */
            return false;
    request->settings[request->setting_count++] = (struct api_setting){
        .id = SETTING_DEAD_LETTER_QUEUE, .value = target == NULL ? 0 : target->number};
    return true;
}

static bool
is_in_range(const struct api_request *request)
{
    for (unsigned i = 0; i < request->setting_count; i++) {
        const struct setting_info *info = setting_info(request->settings[i].id);
        if (request->settings[i].value < info->min || request->settings[i].value > info->max)
            return false;
    }
    return true;
}

/* Returns true if the request would start to use a dead-letter queue whose RedriveAllowPolicy
 * does not allow that. q is the source queue, or NULL if it does not exist yet. */
static bool
is_target_denied(const struct broker *b, const struct queue *q, const struct api_request *request)
{
    if (!request->has_dead_letter_queue || request->target_size == 0)
        return false;
    const struct queue *target =
        state_queue_by_name(b->state, slice_of(request->target, request->target_size));
    if (q != NULL && q->settings[SETTING_DEAD_LETTER_QUEUE] == target->number)
        return false;
    return !broker_allows_dead_letters(target, api_queue_name(request));
}

/* Computes the metadata that the request gives q, or a new queue if q is NULL. Works like
 * broker_metadata_prepare(), and also enforces the rule of SQS that a throughput limit for each
 * message group requires deduplication within each group. */
static enum failure
prepare_metadata(const struct broker *b,
                 const struct queue *q,
                 const struct api_request *request,
                 struct bytes *ret_map)
{
    const uint64_t *settings = q != NULL ? q->settings : b->queue_settings;
    uint64_t scope = settings[SETTING_DEDUP_SCOPE];
    enum failure code = broker_metadata_prepare(b, q, api_changes(request), ret_map);
    if (code != FAILURE_NONE)
        return code;
    struct slice limit =
        metadata_attribute(slice_of(ret_map->data, ret_map->size), METADATA_THROUGHPUT_LIMIT);
    /* Enforce the rule only for a new queue, or if the request changes the throughput
     * limit or sets dedup-scope. An operator can break the rule by setting dedup-scope
     * with an admin command, and unrelated requests must still succeed afterwards. */
    bool is_affected =
        q == NULL || !slice_equal(limit, metadata_attribute(metadata_slice(q->metadata),
                                                            METADATA_THROUGHPUT_LIMIT));
    for (unsigned i = 0; i < request->setting_count; i++) {
        if (request->settings[i].id == SETTING_DEDUP_SCOPE) {
            scope = request->settings[i].value;
            is_affected = true;
        }
    }
    return is_affected && scope != DEDUP_SCOPE_KEY &&
                   slice_equal(limit, slice_from_text(METADATA_PER_GROUP))
               ? FAILURE_THROUGHPUT_LIMIT
               : FAILURE_NONE;
}

uint64_t
api_setting_value(const struct queue *q, enum setting_id id)
{
    uint64_t value = setting_effective(q->settings, id);
    return id == SETTING_MAX_MESSAGE_BYTES ? min_u64(value, LIMIT_TEXT_MESSAGE_BYTES) : value;
}

void
api_describe_settings(const struct queue *q, struct api_queue *info)
{
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        info->settings[id] = api_setting_value(q, id);
}

enum failure
api_queue_compare(const struct queue *q, struct api_request *request)
{
    struct metadata_entry entry;
    for (unsigned i = 0; i < request->setting_count; i++) {
        const struct api_setting *wanted = &request->settings[i];
        request->differing_setting = wanted->id;
        if (!wanted->is_default && api_setting_value(q, wanted->id) != wanted->value)
            return FAILURE_QUEUE_DIFFERS;
    }
    request->differing_setting = SETTING_COUNT;
    if (!broker_metadata_differs(q, api_changes(request), &entry))
        return FAILURE_NONE;
    struct bytes map = {0};
    entry.value = slice_of(NULL, 0);
    metadata_put(&map, &entry);
    request->metadata = blob_copy(slice_of(map.data, map.size));
    bytes_fini(&map);
    return FAILURE_QUEUE_DIFFERS;
}

static enum failure
create_queue(struct broker *b, const struct queue_spec *spec)
{
    uint64_t batch;
    enum status st = broker_create_queue(b, spec, &batch);
    return st == ST_RANGE    ? FAILURE_QUEUES
           : st == ST_DENIED ? FAILURE_QUOTA_QUEUES
                             : api_code_of(st);
}

enum failure
api_create(struct broker *b, struct api_request *request)
{
    bool is_topic = request->operation == API_TOPIC_CREATE;
    struct queue_spec spec = {.name = api_queue_name(request), .tier = TIER_STANDARD};
    struct bytes map = {0};
    memcpy(spec.settings, b->queue_settings, sizeof spec.settings);
    for (unsigned i = 0; i < request->setting_count; i++)
        spec.settings[request->settings[i].id] = request->settings[i].value;
    enum failure code =
        is_in_range(request) ? prepare_metadata(b, NULL, request, &map) : FAILURE_SETTING;
    if (code == FAILURE_NONE) {
        uint64_t number = b->state->next_queue;
        batch_pin(b);
        code = is_topic ? broker_create_topic(b, &spec) : create_queue(b, &spec);
        if (code == FAILURE_NONE)
            (void)broker_metadata_store(b, state_queue(b->state, number),
                                        slice_of(map.data, map.size));
        batch_unpin(b);
    }
    bytes_fini(&map);
    request->is_new = code == FAILURE_NONE;
    return code;
}

static enum failure
create(struct broker *b, const struct queue *q, struct api_request *request)
{
    if (!add_target(b, request))
        return FAILURE_NO_TARGET;
    if (!is_in_range(request))
        return FAILURE_SETTING;
    if (q == NULL)
        return is_target_denied(b, NULL, request) ? FAILURE_REDRIVE_DENIED : api_create(b, request);
    enum failure code = api_queue_compare(q, request);
    if (code == FAILURE_NONE && request->target_size > 0)
        grants_repeat_target(b, q);
    return code;
}

enum failure
api_queue_change(struct broker *b,
                 const struct queue *q,
                 const struct api_request *request,
                 uint64_t *ret_batch)
{
    struct record_settings_set set = {.count = 0};
    struct bytes map = {0};
    *ret_batch = batch_required_for_read(b);
    for (; set.count < request->setting_count; set.count++) {
        if (request->settings[set.count].id == SETTING_ARCHIVE_DAYS && topic_is_exchange(q))
            return FAILURE_IS_EXCHANGE;
        set.items[set.count].id = request->settings[set.count].id;
        set.items[set.count].value = request->settings[set.count].value;
    }
    enum failure code = prepare_metadata(b, q, request, &map);
    bool changes_map = code == FAILURE_NONE &&
                       !slice_equal(slice_of(map.data, map.size), metadata_slice(q->metadata));
    if (changes_map)
        batch_pin(b);
    if (code == FAILURE_NONE && set.count > 0)
        code = api_code_of(broker_set_settings(b, slice_from_text(q->name), &set, ret_batch));
    if (code == FAILURE_NONE && changes_map)
        *ret_batch = broker_metadata_store(b, q, slice_of(map.data, map.size));
    if (changes_map)
        batch_unpin(b);
    bytes_fini(&map);
    return code;
}

static void
set(struct broker *b, const struct queue *q, struct api_request *request)
{
    uint64_t batch = 0;
    enum failure code = !add_target(b, request)           ? FAILURE_NO_TARGET
                        : is_target_denied(b, q, request) ? FAILURE_REDRIVE_DENIED
                                                          : api_queue_change(b, q, request, &batch);
    api_finish(b, request, code, batch);
}

/* Stores the settings and message counts of q in the zeroed *info. */
static void
describe(struct broker *b, const struct queue *q, struct api_queue *info)
{
    const struct queue *target = queue_dead_target(b->state, q);
    uint64_t delayed = delays_count(b, leader_queue_use(q));
    api_describe_settings(q, info);
    if (target != NULL)
        memcpy(info->dead_letter_queue, target->name, strnlen(target->name, API_NAME_BYTES));
    info->created_ms = q->created_ms;
    info->changed_ms = q->changed_ms;
    info->waiting = trim_ready_count(b, leader_queue_use(q)) + queue_lag(b->state, q);
    info->delayed = delayed;
    info->in_flight = q->counts.in_flight;
    info->dead = q->counts.dead;
}

static void
get(struct broker *b, const struct queue *q, struct api_request *request)
{
    /* If the queue has little data on disk, wait briefly until its expired messages are
     * removed, so that the reported counters do not include them. */
    if (backlog_expiry_catch_up(b, leader_queue_use(q), parked_arrival_ms(b)) &&
        park_api(b, leader_queue_use(q), request, EXPIRY_WAIT_MS))
        return;
    struct api_queue *info = mem_try_calloc(1, sizeof *info);
    if (info == NULL) {
        api_refuse(b, request, FAILURE_NO_MEMORY);
        return;
    }
    expiry_catch_up(b, leader_queue_use(q));
    describe(b, q, info);
    request->info = info;
    if (request->wants_metadata && q->metadata != NULL)
        request->metadata = blob_get(q->metadata);
    api_reply(b, request, api_definition_batch(b, request));
}

static void delete (struct broker *b, struct api_request *request)
{
    uint64_t batch = 0;
    enum status st = broker_delete_queue(b, api_queue_name(request), &batch);
    api_finish(b, request, api_code_of(st), batch);
}

/* --- Lists --- */

/* Replies with one page of queue names in sorted order, and with their descriptions if the request
 * asks for them. Unlike get(), this function does not first remove expired messages, because a
 * page can have 1,000 queues. If source_of is not NULL, lists only the queues that use it as their dead-letter queue. */
static void
list(struct broker *b, const struct queue *source_of, struct api_request *request)
{
    struct name_walk walk = {
        .broker = b,
        .index = source_of != NULL ? NAMES_OF_DEAD_SOURCES : NAMES_OF_QUEUES,
        .dead_target = source_of != NULL ? source_of->number : 0,
        .prefix = slice_of(request->prefix, request->prefix_size),
        .viewer = request->viewer,
        .permissions = ACCESS_ANY,
        .omits_topics = true,
        .omits_reserved = true,
        .at = {.name = slice_of(request->after, request->after_size), .part = NAME_LAST_PART},
    };
    uint32_t left =
        request->count == 0 || request->count > API_LIST_COUNT ? API_LIST_COUNT : request->count;
    if (request->operation == API_QUEUE_LIST && request->wants_metadata) {
        request->info = mem_try_calloc(left, sizeof *request->info);
        if (request->info == NULL) {
            api_refuse(b, request, FAILURE_NO_MEMORY);
            return;
        }
    }
    while (name_walk_next(&walk)) {
        const struct queue *q = walk.at.queue;
        if (request->viewer != NULL &&
            !access_allows(b->state, request->viewer, q->name, ACCESS_ANY))
            continue;
        request->has_more = left == 0;
        if (left-- == 0)
            break;
        bytes_put_u8(&request->names, (uint8_t)strlen(q->name));
        bytes_put_text(&request->names, q->name);
        if (request->info != NULL)
            describe(b, q, &request->info[request->listed_count++]);
    }
    api_reply(b, request, api_definition_batch(b, request));
}

void
api_queue(struct broker *b, const struct queue *q, struct api_request *request)
{
    if (request->operation == API_QUEUE_CREATE) {
        enum failure code = create(b, q, request);
        api_finish(b, request, code, api_definition_batch(b, request));
    } else if (request->operation == API_QUEUE_LIST) {
        list(b, NULL, request);
    } else if (q == NULL) {
        api_refuse(b, request, FAILURE_NO_QUEUE);
    } else if (request->operation == API_QUEUE_SET) {
        set(b, q, request);
    } else if (request->operation == API_QUEUE_GET) {
        get(b, q, request);
    } else if (request->operation == API_QUEUE_DELETE) {
        delete (b, request);
    } else {
        list(b, q, request);
    }
}
