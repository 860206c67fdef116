/* Handles API requests that create, change, describe, delete and list queues.
 *
 * A queue that is created here has no credentials. WebSocket clients can use it after
 * an operator creates credentials with 'holdfastctl login rotate'. */
#include "broker/api.h"

#include "base/mem.h"
#include "broker/access.h"
#include "broker/backlog_expiry.h"
#include "broker/delay.h"
#include "broker/internal.h"
#include "broker/operate.h"

#include <string.h>

static struct slice
queue_name(const struct api_request *request)
{
    return slice_of(request->queue, request->queue_size);
}

/* Converts a status from broker/operate.c to an error code for clients. */
static unsigned
code_of(enum status status)
{
    switch (status) {
    case ST_OK:
        return 0;
    case ST_NOTFOUND:
        return FAILURE_NO_QUEUE;
    case ST_FULL:
        return FAILURE_NO_DISK_SPACE;
    case ST_CONFLICT:
        return FAILURE_IN_USE;
    case ST_RANGE:
    case ST_EXISTS:
    case ST_INVALID:
        return FAILURE_SETTING;
    case ST_VERSION:
    case ST_AGAIN:
    case ST_NOMEM:
    case ST_NOTLEADER:
    case ST_CLOSED:
    case ST_TIMEOUT:
    case ST_DENIED:
    case ST_CORRUPT:
    case ST_IO:
        break;
    }
    return FAILURE_INTERNAL;
}

static void
finish(struct broker *b, struct api_request *request, unsigned code, uint64_t batch)
{
    if (code != 0)
        api_refuse(b, request, code);
    else
        api_reply(b, request, batch);
}

/* Adds the dead-letter queue that the request names to the request's settings. Returns
 * false if that queue does not exist, is a topic or is the queue itself. */
static bool
add_target(const struct broker *b, struct api_request *request)
{
    struct slice name = slice_of(request->target, request->target_size);
    const struct queue *target =
        name.size == 0 ? NULL : state_queue_by_name(b->state, name);
    if (!request->has_dead_letter_queue)
        return true;
    if (name.size > 0 && (target == NULL || target->topic != NULL ||
                          slice_equal(name, queue_name(request))))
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
        if (request->settings[i].value < info->min ||
            request->settings[i].value > info->max)
            return false;
    }
    return true;
}

static bool
is_as_wanted(const struct queue *q, const struct api_request *request)
{
    for (unsigned i = 0; i < request->setting_count; i++) {
        const struct api_setting *wanted = &request->settings[i];
        if (!wanted->is_default && q->settings[wanted->id] != wanted->value)
            return false;
    }
    return true;
}

static void
create(struct broker *b, struct api_request *request)
{
    const struct queue *q = state_queue_by_name(b->state, queue_name(request));
    if (!add_target(b, request)) {
        api_refuse(b, request, FAILURE_NO_TARGET);
        return;
    }
    if (!is_in_range(request)) {
        api_refuse(b, request, FAILURE_SETTING);
        return;
    }
    if (q != NULL) {
        unsigned code = is_as_wanted(q, request) ? 0 : FAILURE_QUEUE_DIFFERS;
        finish(b, request, code, batch_required_for_read(b));
        return;
    }
    struct queue_spec spec = {.name = queue_name(request), .tier = TIER_STANDARD};
    uint64_t batch = 0;
    memcpy(spec.settings, b->queue_settings, sizeof spec.settings);
    for (unsigned i = 0; i < request->setting_count; i++)
        spec.settings[request->settings[i].id] = request->settings[i].value;
    enum status st = broker_create_queue(b, &spec, &batch);
    request->is_new = st == ST_OK;
    unsigned code = st == ST_RANGE    ? FAILURE_QUEUES
                    : st == ST_DENIED ? FAILURE_QUOTA_QUEUES
                                      : code_of(st);
    finish(b, request, code, batch);
}

static void
set(struct broker *b, struct api_request *request)
{
    struct record_settings_set set = {.count = 0};
    uint64_t batch = batch_required_for_read(b);
    if (!add_target(b, request)) {
        api_refuse(b, request, FAILURE_NO_TARGET);
        return;
    }
    for (; set.count < request->setting_count; set.count++) {
        set.items[set.count].id = request->settings[set.count].id;
        set.items[set.count].value = request->settings[set.count].value;
    }
    enum status st = set.count == 0
                         ? ST_OK
                         : broker_set_settings(b, queue_name(request), &set, &batch);
    finish(b, request, code_of(st), batch);
}

static void
get(struct broker *b, const struct queue *q, struct api_request *request)
{
    /* If the queue has little data on disk, wait briefly until its expired messages are
     * removed, so that the reported counters do not include them. */
    if (backlog_expiry_catch_up(b, leader_queue_of(q), parked_arrival_ms(b)) &&
        park_api(b, leader_queue_of(q), request, EXPIRY_WAIT_MS))
        return;
    struct api_queue *info = mem_try_calloc(1, sizeof *info);
    if (info == NULL) {
        api_refuse(b, request, FAILURE_NO_MEMORY);
        return;
    }
    api_catch_up(b, leader_queue_of(q));
    const struct queue *target = queue_dead_target(b->state, q);
    uint64_t delayed = delays_count(b, leader_queue_of(q));
    uint64_t elsewhere = q->counts.in_flight + q->counts.dead + delayed;
    memcpy(info->settings, q->settings, sizeof info->settings);
    if (target != NULL)
        memcpy(info->dead_letter_queue, target->name, sizeof info->dead_letter_queue);
    info->created_ms = q->created_ms;
    info->changed_ms = q->changed_ms;
    info->waiting = q->counts.messages - elsewhere;
    info->delayed = delayed;
    info->in_flight = q->counts.in_flight;
    info->dead = q->counts.dead;
    request->info = info;
    api_reply(b, request, batch_required_for_read(b));
}

static void delete (struct broker *b, struct api_request *request)
{
    uint64_t batch = 0;
    enum status st = broker_delete_queue(b, queue_name(request), &batch);
    finish(b, request, code_of(st), batch);
}

/* --- Lists --- */

static bool
begins_with(const char *name, struct slice prefix)
{
    return strlen(name) >= prefix.size &&
           (prefix.size == 0 || memcmp(name, prefix.data, prefix.size) == 0);
}

/* Returns true if q belongs in the listing, which requires the client's access key to
 * have a permission on q. If source_of is not NULL, only queues that use source_of as
 * their dead-letter queue are listed. */
static bool
is_listed(const struct state *s,
          const struct api_request *request,
          const struct queue *q,
          const struct queue *source_of)
{
    struct access_verdict verdict;
    if (source_of != NULL &&
        q->settings[SETTING_DEAD_LETTER_QUEUE] != source_of->number)
        return false;
    return request->viewer == NULL ||
           (access_check(request->viewer, slice_from_text(q->name), UINT8_MAX,
                         &verdict) &&
            !access_denies(s, q, &verdict));
}

/* Replies with one page of queue names in sorted order. */
static void
list(struct broker *b, const struct queue *source_of, struct api_request *request)
{
    struct slice prefix = slice_of(request->prefix, request->prefix_size);
    struct slice after = slice_of(request->after, request->after_size);
    uint32_t left = request->count == 0 || request->count > API_LIST_COUNT
                        ? API_LIST_COUNT
                        : request->count;
    const struct queue *q = state_queue_from(b->state, prefix, false);
    const struct queue *next =
        after.size == 0 ? q : state_queue_from(b->state, after, true);
    if (q != NULL && next != NULL && strcmp(next->name, q->name) > 0)
        q = next;
    for (; q != NULL && next != NULL && begins_with(q->name, prefix);
         q = state_queue_next(q)) {
        if (!is_listed(b->state, request, q, source_of))
            continue;
        request->has_more = left == 0;
        if (left-- == 0)
            break;
        bytes_put_u8(&request->names, (uint8_t)strlen(q->name));
        bytes_put_text(&request->names, q->name);
    }
    api_reply(b, request, batch_required_for_read(b));
}

void
api_queue(struct broker *b, struct api_request *request)
{
    const struct queue *q = state_queue_by_name(b->state, queue_name(request));
    if (request->operation == API_QUEUE_CREATE)
        create(b, request);
    else if (request->operation == API_QUEUE_LIST)
        list(b, NULL, request);
    else if (q == NULL)
        api_refuse(b, request, FAILURE_NO_QUEUE);
    else if (request->operation == API_QUEUE_SET)
        set(b, request);
    else if (request->operation == API_QUEUE_GET)
        get(b, q, request);
    else if (request->operation == API_QUEUE_DELETE)
        delete (b, request);
    else
        list(b, q, request);
}
