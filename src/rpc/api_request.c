/* Creates, copies and frees API requests. The broker executes them.
 *
 * A request owns everything that its pointers refer to, in both its request and reply
 * fields. */
#include "rpc/api_request.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

struct api_with_lists {
    /* Must be first, because the struct is freed through this member. */
    struct api_request api;
    struct api_receipt_handle handles[API_ENTRIES];
    uint32_t handle_secs[API_ENTRIES];
    struct api_setting settings[SETTING_COUNT];
    struct api_result results[API_ENTRIES];
    char target[API_NAME_BYTES];
    char prefix[STORED_NAME_BYTES];
    char after[STORED_NAME_BYTES];
};

/* Points the request's array fields to their storage in *all, and returns the request.
 * Returns NULL if `all` is NULL. */
static struct api_request *
point_to_lists(struct api_with_lists *all)
{
    if (all == NULL)
        return NULL;
    all->api.handles = all->handles;
    all->api.handle_secs = all->handle_secs;
    all->api.settings = all->settings;
    all->api.results = all->results;
    all->api.target = all->target;
    all->api.prefix = all->prefix;
    all->api.after = all->after;
    return &all->api;
}

struct api_request *
api_request_new(enum api_operation verb, uint64_t conn, struct slice queue, uint8_t entries)
{
    assert(queue.size <= STORED_NAME_BYTES);
    assert(entries <= API_ENTRIES);
    struct api_request *api_request =
        verb == API_RECEIVE ? mem_try_calloc(1, sizeof *api_request)
                            : point_to_lists(mem_try_calloc(1, sizeof(struct api_with_lists)));
    if (api_request == NULL)
        return NULL;
    api_request->rpc.kind = RPC_API_REQUEST;
    api_request->rpc.conn = conn;
    api_request->operation = verb;
    api_request->entries = entries;
    api_request->queue_size = (uint16_t)queue.size;
    if (queue.size > 0)
        memcpy(api_request->queue, queue.data, queue.size);
    if (verb != API_SEND)
        return api_request;
    api_request->send = mem_try_calloc(entries, sizeof *api_request->send);
    if (api_request->send == NULL) {
        mem_free(api_request);
        return NULL;
    }
    /* SQS and SMQ accept every delay in their range, whatever the retention period is. */
    for (unsigned i = 0; i < entries; i++)
        api_request->send[i].publish = (struct publish_fields){
            .fields = message_fields_default(),
            .uses_default_durability = true,
            .uses_default_delay = true,
            .allows_late_delay = true,
        };
    return api_request;
}

struct api_request *
api_new_release(const struct rpc_msg *reply)
{
    if (reply->kind != RPC_API_REQUEST)
        return NULL;
    const struct api_request *receive = CONTAINER_OF(reply, const struct api_request, rpc);
    if (receive->operation != API_RECEIVE || receive->message_count == 0 || receive->attempt != 0 ||
        receive->messages[0].handle.lease == 0) /* Browsed messages have no leases. */
        return NULL;
    struct api_request *release =
        api_request_new(API_EXTEND, reply->conn, slice_of(receive->queue, receive->queue_size),
                        (uint8_t)receive->message_count);
    if (release == NULL)
        return NULL;
    release->flags = API_UNDELIVERED;
    for (uint32_t i = 0; i < receive->message_count; i++)
        release->handles[i] = receive->messages[i].handle;
    return release;
}

bool
api_is_release(const struct rpc_msg *rpc)
{
    if (rpc->kind != RPC_API_REQUEST)
        return false;
    const struct api_request *api_request = CONTAINER_OF(rpc, const struct api_request, rpc);
    return api_request->operation == API_EXTEND && (api_request->flags & API_UNDELIVERED) != 0;
}

void
api_request_set_actor(struct api_request *api_request,
                      const struct access_key *key,
                      enum actor_via via)
{
    if (api_request == NULL)
        return;
    struct slice id = slice_of(key->id, key->id_size);
    api_request->key = key->number;
    if (api_request->operation >= API_QUEUE_CREATE) {
        actor_set(&api_request->actor, ACTOR_KEY, via, id);
    } else if (api_has_identity(api_request)) {
        api_request->identity.via = (uint8_t)via;
        IDENTITY_SET(api_request->identity.access_key, id);
    }
}

struct api_request *
api_request_copy(const struct api_request *from)
{
    struct api_request *api_request =
        from->results == NULL ? mem_copy(from, sizeof *from)
                              : point_to_lists(mem_copy(from, sizeof(struct api_with_lists)));
    api_request->changes = (struct bytes){0};
    bytes_put(&api_request->changes, from->changes.data, from->changes.size);
    api_request->subscription = (struct bytes){0};
    bytes_put(&api_request->subscription, from->subscription.data, from->subscription.size);
    if (from->viewer != NULL)
        api_request->viewer = mem_copy(from->viewer, sizeof *from->viewer);
    if (from->send != NULL)
        api_request->send = mem_copy(from->send, from->entries * sizeof *from->send);
    for (unsigned i = 0; api_request->send != NULL && i < api_request->entries; i++)
        (void)blob_get(api_request->send[i].publish.body);
    return api_request;
}

void
api_request_clear_reply(struct api_request *api_request)
{
    for (uint32_t i = 0; api_request->messages != NULL && i < api_request->message_count; i++)
        blob_put(api_request->messages[i].body);
    mem_free(api_request->messages);
    mem_free(api_request->info);
    mem_free(api_request->tasks);
    bytes_fini(&api_request->names);
    blob_put(api_request->metadata);
    api_request->metadata = NULL;
    api_request->messages = NULL;
    api_request->info = NULL;
    api_request->tasks = NULL;
    api_request->message_count = api_request->task_count = 0;
    api_request->listed_count = 0;
    api_request->ready_count = 0;
    api_request->has_backlog = false;
}

void
api_request_fini(struct api_request *api_request)
{
    for (unsigned i = 0; api_request->send != NULL && i < api_request->entries; i++)
        blob_put(api_request->send[i].publish.body);
    mem_free(api_request->send);
    bytes_fini(&api_request->changes);
    bytes_fini(&api_request->subscription);
    mem_free_secret(api_request->viewer);
    api_request_clear_reply(api_request);
}

size_t
api_request_received_bytes(const struct api_request *api_request)
{
    size_t size = 0;
    for (uint32_t i = 0; i < api_request->message_count; i++)
        size += api_request->messages[i].body->size;
    return size;
}

size_t
api_request_sent_bytes(const struct api_request *request)
{
    size_t size_bytes = 0;
    for (unsigned i = 0; request->send != NULL && i < request->entries; i++)
        if (request->send[i].publish.body != NULL)
            size_bytes += request->send[i].publish.body->size;
    return size_bytes;
}
