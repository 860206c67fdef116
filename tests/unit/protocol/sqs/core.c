/* Implements the fake core. Every lookup is a linear search. */
#include "tests/unit/protocol/sqs/core.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

#define DEDUP_MS 300000
#define PURGE_MS 60000
#define STEP     64 /* The growth step of the message and deduplication arrays. */

static void
drop_messages(struct core_queue *q)
{
    for (size_t i = 0; i < q->count; i++)
        blob_put(q->messages[i].send.publish.body);
    q->count = 0;
    q->dedup_count = 0;
}

static void
drop_queue(struct core_queue *q)
{
    drop_messages(q);
    mem_free(q->messages);
    mem_free(q->dedups);
    bytes_fini(&q->metadata);
    memset(q, 0, sizeof *q);
}

void
core_fini(struct core *core)
{
    for (int i = 0; i < CORE_QUEUES; i++)
        drop_queue(&core->queues[i]);
}

static struct core_queue *
find_queue(struct core *core, const char *name, size_t size)
{
    for (int i = 0; i < CORE_QUEUES; i++)
        if (size > 0 && strlen(core->queues[i].name) == size &&
            memcmp(core->queues[i].name, name, size) == 0)
            return &core->queues[i];
    return NULL;
}

static bool
is_ordered(const struct core_queue *q)
{
    return q->info.settings[SETTING_KEY_MODE] == KEY_MODE_ORDERED;
}

struct core_message *
core_add_message(struct core_queue *q, const struct core_message *m)
{
    if (q->count % STEP == 0)
        q->messages = mem_realloc(q->messages, (q->count + STEP) * sizeof *m);
    q->messages[q->count] = *m;
    return &q->messages[q->count++];
}

static void
remove_message(struct core_queue *q, struct core_message *m)
{
    size_t at = (size_t)(m - q->messages);
    memmove(m, m + 1, (q->count - at - 1) * sizeof *m);
    q->count--;
}

static struct core_dedup *
find_dedup(const struct core *core, struct core_queue *q, const struct api_send *send)
{
    for (size_t i = 0; i < q->dedup_count; i++)
        if (strlen(q->dedups[i].id) == send->publish.dedup_size &&
            memcmp(q->dedups[i].id, publish_dedup(&send->publish).data, send->publish.dedup_size) ==
                0 &&
            q->dedups[i].until_ms > core->now_ms)
            return &q->dedups[i];
    return NULL;
}

static void
add_dedup(const struct core *core, struct core_queue *q, const struct core_message *m)
{
    if (q->dedup_count % STEP == 0)
        q->dedups = mem_realloc(q->dedups, (q->dedup_count + STEP) * sizeof *q->dedups);
    struct core_dedup *d = &q->dedups[q->dedup_count++];
    *d = (struct core_dedup){
        .message = m->handle.id, .sequence = m->sequence, .until_ms = core->now_ms + DEDUP_MS};
    memcpy(d->id, publish_dedup(&m->send.publish).data, m->send.publish.dedup_size);
}

static void
send_one(struct core *core, struct core_queue *q, struct api_request *api_request, unsigned at)
{
    struct api_send *send = &api_request->send[at];
    if (send->publish.counted_bytes > q->info.settings[SETTING_MAX_MESSAGE_BYTES]) {
        api_request->results[at].code = FAILURE_BODY_SIZE;
        return;
    }
    if (send->is_body_dedup && q->info.settings[SETTING_CONTENT_DEDUP] == 0) {
        api_request->results[at].code = FAILURE_NO_DEDUP;
        return;
    }
    struct core_dedup *known = send->publish.dedup_size == 0 ? NULL : find_dedup(core, q, send);
    if (known != NULL) {
        api_request->results[at].id = known->message;
        api_request->results[at].sequence = known->sequence;
        return;
    }
    uint64_t delay = !send->publish.uses_default_delay ? send->publish.fields.delay_secs
                                                       : q->info.settings[SETTING_DELAY_SECS];
    struct core_message m = {.send = *send,
                             .sequence = ++core->sequence,
                             .received_ms = core->now_ms,
                             .ready_ms = core->now_ms + delay * 1000};
    m.handle.id = uuid7_make(core->now_ms, 0, core->sequence * 0x9e3779b97f4a7c15u);
    blob_get(m.send.publish.body);
    core_add_message(q, &m);
    api_request->results[at].id = m.handle.id;
    api_request->results[at].sequence = m.sequence;
    if (send->publish.dedup_size > 0)
        add_dedup(core, q, &m);
}

static struct slice
key_of(const struct core_message *m)
{
    const struct publish_fields *p = &m->send.publish;
    return slice_of(p->body->data + p->body->size - m->send.publish.fields.attributes_size -
                        p->fields.key_size,
                    p->fields.key_size);
}

/* Returns true if the queue is ordered and an earlier message with the same key is
 * delayed or in flight. */
static bool
is_blocked(const struct core *core, const struct core_queue *q, size_t at)
{
    if (!is_ordered(q))
        return false;
    for (size_t i = 0; i < at; i++)
        if (slice_equal(key_of(&q->messages[i]), key_of(&q->messages[at])) &&
            q->messages[i].ready_ms > core->now_ms)
            return true;
    return false;
}

/* Requeues in-flight messages whose lease has expired, or dead-letters them at the
 * delivery limit. */
static void
expire_leases(struct core *core, struct core_queue *q)
{
    uint64_t max = q->info.settings[SETTING_MAX_DELIVERIES];
    for (size_t i = 0; i < q->count; i++) {
        struct core_message *m = &q->messages[i];
        if (!m->is_in_flight || m->ready_ms > core->now_ms)
            continue;
        struct core_queue *target =
            find_queue(core, q->info.dead_letter_queue, strlen(q->info.dead_letter_queue));
        m->is_in_flight = false;
        if (target == NULL || max == 0 || m->deliveries < max)
            continue;
        struct core_message moved = *m;
        memcpy(moved.origin, q->name, sizeof(moved.origin));
        core_add_message(target, &moved);
        remove_message(q, m);
        i--;
    }
}

static void
lease_message(struct core *core,
              struct core_queue *q,
              struct core_message *m,
              struct api_request *api_request)
{
    const struct publish_fields *p = &m->send.publish;
    uint64_t secs =
        api_request->has_lease ? api_request->lease_secs : q->info.settings[SETTING_LEASE_SECS];
    m->is_in_flight = true;
    m->handle.lease++;
    m->deliveries++;
    m->ready_ms = core->now_ms + secs * 1000;
    m->first_ms = m->first_ms == 0 ? core->now_ms : m->first_ms;
    struct api_message *out = &api_request->messages[api_request->message_count++];
    *out = (struct api_message){
        .handle = m->handle,
        .body = blob_get(p->body),
        .fields.body_size =
            p->body->size - m->send.publish.fields.attributes_size - p->fields.key_size,
        .fields.attributes_size = m->send.publish.fields.attributes_size,
        .fields.attributes_kind = m->send.publish.fields.attributes_kind,
        .fields.key_size = p->fields.key_size,
        .fields.type = p->fields.type,
        .deliveries = m->deliveries,
        .sequence = m->sequence,
        .fields.received_ms = m->received_ms,
        .first_ms = m->first_ms,
        .until_ms = m->ready_ms,
    };
    memcpy(out->source_queue, m->origin, sizeof(out->source_queue));
}

static bool
receive(struct core *core, struct core_queue *q, struct api_request *api_request)
{
    uint64_t wait =
        api_request->has_wait ? api_request->wait_secs : q->info.settings[SETTING_WAIT_SECS];
    size_t count = q->count;
    expire_leases(core, q);
    api_request->messages = mem_calloc(api_request->entries, sizeof *api_request->messages);
    /* Determine availability before delivering any message. Otherwise a delivered
     * message would block later messages with the same key in this batch. */
    bool *is_free = mem_calloc(count + 1, sizeof *is_free);
    for (size_t i = 0; i < q->count; i++)
        is_free[i] = q->messages[i].ready_ms <= core->now_ms && !is_blocked(core, q, i);
    for (size_t i = 0; i < q->count && api_request->message_count < api_request->entries; i++)
        if (is_free[i])
            lease_message(core, q, &q->messages[i], api_request);
    mem_free(is_free);
    if (api_request->message_count > 0 || wait == 0)
        return true;
    mem_free(api_request->messages);
    api_request->messages = NULL;
    return false;
}

static struct core_message *
find_message(struct core_queue *q, const struct uuid *id)
{
    for (size_t i = 0; i < q->count; i++)
        if (uuid_compare(&q->messages[i].handle.id, id) == 0)
            return &q->messages[i];
    return NULL;
}

static void
settle(struct core *core, struct core_queue *q, struct api_request *api_request)
{
    for (unsigned i = 0; i < api_request->entries; i++) {
        struct core_message *m = find_message(q, &api_request->handles[i].id);
        if (m == NULL)
            api_request->results[i].code = FAILURE_GONE;
        else if (m->handle.lease != api_request->handles[i].lease ||
                 (is_ordered(q) && m->ready_ms <= core->now_ms))
            api_request->results[i].code = FAILURE_NO_LEASE;
        else if (api_request->operation == API_EXTEND) {
            m->ready_ms = core->now_ms + api_request->handle_secs[i] * 1000;
            m->is_in_flight = true;
        } else {
            blob_put(m->send.publish.body);
            remove_message(q, m);
        }
    }
    expire_leases(core, q);
}

/* Applies the request's settings. If only_compares is true, it changes nothing and
 * returns false if an explicit setting differs from the queue's value. */
static bool
apply_settings(struct core *core,
               struct core_queue *q,
               const struct api_request *api_request,
               bool only_compares)
{
    for (unsigned i = 0; i < api_request->setting_count; i++) {
        const struct api_setting *s = &api_request->settings[i];
        if (!only_compares)
            q->info.settings[s->id] = s->value;
        else if (!s->is_default && q->info.settings[s->id] != s->value)
            return false;
    }
    if (!api_request->has_dead_letter_queue)
        return true;
    char target[API_NAME_BYTES + 1] = "";
    memcpy(target, api_request->target, api_request->target_size);
    if (only_compares)
        return strcmp(target, q->info.dead_letter_queue) == 0;
    memcpy(q->info.dead_letter_queue, target, sizeof(target));
    q->info.changed_ms = core->now_ms;
    return true;
}

static void
create(struct core *core, struct api_request *api_request)
{
    struct core_queue *q = find_queue(core, api_request->queue, api_request->queue_size);
    if (q != NULL) {
        api_request->code = apply_settings(core, q, api_request, true) ? 0 : FAILURE_QUEUE_DIFFERS;
        return;
    }
    for (q = core->queues; q->name[0] != '\0'; q++)
        assert(q < core->queues + CORE_QUEUES - 1);
    memcpy(q->name, api_request->queue, api_request->queue_size);
    q->info.created_ms = q->info.changed_ms = core->now_ms;
    q->info.settings[SETTING_LEASE_SECS] = 30;
    q->info.settings[SETTING_MAX_MESSAGE_BYTES] = 1 << 20;
    apply_settings(core, q, api_request, false);
}

static void
get(struct core *core, struct core_queue *q, struct api_request *api_request)
{
    expire_leases(core, q);
    api_request->info = mem_alloc(sizeof *api_request->info);
    *api_request->info = q->info;
    for (size_t i = 0; i < q->count; i++) {
        if (q->messages[i].ready_ms <= core->now_ms)
            api_request->info->waiting++;
        else if (q->messages[i].is_in_flight)
            api_request->info->in_flight++;
        else
            api_request->info->delayed++;
    }
}

static void
list(struct core *core, struct api_request *api_request)
{
    char last[API_NAME_BYTES + 1] = "";
    memcpy(last, api_request->after, api_request->after_size);
    for (uint32_t count = 0;;) {
        const char *next = NULL;
        for (int i = 0; i < CORE_QUEUES; i++) {
            const struct core_queue *q = &core->queues[i];
            bool fits = api_request->operation == API_QUEUE_LIST ||
                        (strlen(q->info.dead_letter_queue) == api_request->queue_size &&
                         memcmp(q->info.dead_letter_queue, api_request->queue,
                                api_request->queue_size) == 0);
            if (fits && strcmp(q->name, last) > 0 &&
                strncmp(q->name, api_request->prefix, api_request->prefix_size) == 0 &&
                access_permissions(api_request->viewer, slice_from_text(q->name)) != 0 &&
                (next == NULL || strcmp(q->name, next) < 0))
                next = q->name;
        }
        if (next == NULL)
            return;
        if (count++ == api_request->count) {
            api_request->has_more = true;
            return;
        }
        bytes_put_u8(&api_request->names, (uint8_t)strlen(next));
        bytes_put_text(&api_request->names, next);
        memcpy(last, next, strlen(next) + 1);
    }
}

/* Starts a move task. Without a rate, all messages move immediately. With a rate, the
 * task stays running and moves nothing, which suffices for the handler's tests. */
static void
start_task(struct core *core, struct core_queue *q, struct api_request *api_request)
{
    bool is_target = false;
    for (int i = 0; i < CORE_QUEUES; i++)
        is_target = is_target || strcmp(core->queues[i].info.dead_letter_queue, q->name) == 0;
    if (!is_target) {
        api_request->code = FAILURE_NO_SOURCE;
        return;
    }
    if (q->task.started_ms != 0 && q->task.state == TASK_RUNNING) {
        api_request->code = FAILURE_TASK_RUNNING;
        return;
    }
    q->task = (struct queue_task){.id = uuid7_make(core->now_ms, 0, ++core->sequence),
                                  .rate = api_request->rate,
                                  .total = q->count,
                                  .started_ms = core->now_ms,
                                  .state = api_request->rate > 0 ? TASK_RUNNING : TASK_FINISHED};
    memcpy(q->task.target_name, api_request->target, api_request->target_size);
    while (api_request->rate == 0 && q->count > 0) {
        struct core_message m = q->messages[0];
        const char *to = api_request->target_size > 0 ? q->task.target_name : m.origin;
        struct core_queue *target = find_queue(core, to, strlen(to));
        assert(target != NULL);
        m.deliveries = 0;
        m.ready_ms = 0;
        m.is_in_flight = false;
        m.origin[0] = '\0';
        remove_message(q, &q->messages[0]);
        core_add_message(target, &m);
        q->task.moved++;
    }
}

static void
handle_task(struct core *core, struct core_queue *q, struct api_request *api_request)
{
    if (api_request->operation == API_MOVE_START)
        start_task(core, q, api_request);
    if (api_request->operation == API_MOVE_CANCEL &&
        (uuid_compare(&q->task.id, &api_request->task) != 0 || q->task.state != TASK_RUNNING))
        api_request->code = FAILURE_NO_TASK;
    if (api_request->code != 0 || q->task.started_ms == 0)
        return;
    if (api_request->operation == API_MOVE_CANCEL)
        q->task.state = TASK_CANCELLED;
    api_request->tasks = mem_alloc(sizeof *api_request->tasks);
    api_request->tasks[0] = q->task;
    api_request->task_count = 1;
}

static void
purge(struct core *core, struct core_queue *q, struct api_request *api_request)
{
    if (q->purged_ms != 0 && core->now_ms < q->purged_ms + PURGE_MS) {
        api_request->code = FAILURE_PURGED;
        return;
    }
    drop_messages(q);
    q->purged_ms = core->now_ms;
}

static void
exchange_metadata(struct core_queue *q, struct api_request *api_request)
{
    struct reader r = reader_of(slice_of(api_request->changes.data, api_request->changes.size));
    struct metadata_entry entry;
    enum metadata_change change;
    while (metadata_next_change(&r, &change, &entry))
        if (change != METADATA_REMOVE)
            metadata_put(&q->metadata, &entry);
    if (api_request->wants_metadata && q->metadata.size > 0)
        api_request->metadata = blob_copy(slice_of(q->metadata.data, q->metadata.size));
}

bool
core_reply(struct core *core, struct api_request *api_request)
{
    struct core_queue *q = find_queue(core, api_request->queue, api_request->queue_size);
    api_request->code = core->refuses;
    core->refuses = 0;
    if (api_request->code == 0 && q == NULL && api_request->operation != API_QUEUE_CREATE &&
        api_request->operation != API_QUEUE_LIST)
        api_request->code = FAILURE_NO_QUEUE;
    if (api_request->code == 0 && api_request->target_size > 0 &&
        find_queue(core, api_request->target, api_request->target_size) == NULL)
        api_request->code = FAILURE_NO_TARGET;
    if (api_request->code != 0)
        return true;
    if (q != NULL)
        exchange_metadata(q, api_request);
    switch (api_request->operation) {
    case API_SEND:
        for (unsigned i = 0; i < api_request->entries; i++)
            send_one(core, q, api_request, i);
        break;
    case API_RECEIVE:
    case API_PEEK:
        return receive(core, q, api_request);
    case API_DELETE:
    case API_EXTEND:
        settle(core, q, api_request);
        break;
    case API_QUEUE_CREATE:
        create(core, api_request);
        break;
    case API_QUEUE_SET:
        (void)apply_settings(core, q, api_request, false);
        break;
    case API_QUEUE_GET:
        get(core, q, api_request);
        break;
    case API_QUEUE_DELETE:
        drop_queue(q);
        break;
    case API_QUEUE_LIST:
    case API_QUEUE_SOURCES:
        list(core, api_request);
        break;
    case API_PURGE:
        purge(core, q, api_request);
        break;
    case API_MOVE_START:
    case API_MOVE_LIST:
    case API_MOVE_CANCEL:
        handle_task(core, q, api_request);
        break;
    case API_DECLARE:
    case API_UNDECLARE:
    case API_TOPIC_CREATE:
    case API_TOPIC_SET:
    case API_TOPIC_GET:
    case API_TOPIC_DELETE:
    case API_TOPIC_LIST:
    case API_SUBSCRIPTION_CREATE:
    case API_SUBSCRIPTION_SET:
    case API_SUBSCRIPTION_GET:
    case API_SUBSCRIPTION_DELETE:
    case API_BIND:
    case API_UNBIND:
    case API_SUBSCRIPTION_LIST:
        api_request->code = FAILURE_COMMAND;
        break;
    }
    return true;
}
