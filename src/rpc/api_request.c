/* Calls: making and freeing them. What they mean is the core's affair.
 *
 * Invariant: a call owns everything that its pointers name, asked or answered. */
#include "rpc/api_request.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

struct call_with_lists {
    struct call call; /* first: it is freed as this */
    struct call_handle handles[CALL_ENTRIES];
    uint32_t handle_secs[CALL_ENTRIES];
    struct call_setting settings[SETTING_COUNT];
    struct call_result results[CALL_ENTRIES];
};

/* all may be NULL. */
static struct call *
point_to_lists(struct call_with_lists *all)
{
    if (all == NULL)
        return NULL;
    all->call.handles = all->handles;
    all->call.handle_secs = all->handle_secs;
    all->call.settings = all->settings;
    all->call.results = all->results;
    return &all->call;
}

struct call *
call_new(enum call_verb verb, uint64_t conn, struct slice queue, uint8_t entries)
{
    assert(queue.size <= CALL_NAME_BYTES);
    assert(entries <= CALL_ENTRIES);
    struct call *call =
        verb == CALL_RECEIVE
            ? mem_try_calloc(1, sizeof *call)
            : point_to_lists(mem_try_calloc(1, sizeof(struct call_with_lists)));
    if (call == NULL)
        return NULL;
    call->parcel.kind = PARCEL_CALL;
    call->parcel.conn = conn;
    call->verb = verb;
    call->entries = entries;
    call->queue_size = (uint8_t)queue.size;
    if (queue.size > 0)
        memcpy(call->queue, queue.data, queue.size);
    if (verb != CALL_SEND)
        return call;
    call->send = mem_try_calloc(entries, sizeof *call->send);
    if (call->send != NULL)
        return call;
    mem_free(call);
    return NULL;
}

struct call *
call_new_release(const struct parcel *reply)
{
    if (reply->kind != PARCEL_CALL)
        return NULL;
    const struct call *receive = CONTAINER_OF(reply, const struct call, parcel);
    if (receive->verb != CALL_RECEIVE || receive->message_count == 0 ||
        receive->messages[0].handle.lease == 0) /* browsed messages have no leases */
        return NULL;
    struct call *release = call_new(CALL_EXTEND, reply->conn,
                                    slice_of(receive->queue, receive->queue_size),
                                    (uint8_t)receive->message_count);
    if (release == NULL)
        return NULL;
    release->flags = CALL_UNDELIVERED;
    for (uint32_t i = 0; i < receive->message_count; i++)
        release->handles[i] = receive->messages[i].handle;
    return release;
}

bool
call_is_release(const struct parcel *parcel)
{
    if (parcel->kind != PARCEL_CALL)
        return false;
    const struct call *call = CONTAINER_OF(parcel, const struct call, parcel);
    return call->verb == CALL_EXTEND && (call->flags & CALL_UNDELIVERED) != 0;
}

void
call_set_actor(struct call *call, const struct access_key *key, enum actor_via via)
{
    if (call != NULL && call->verb >= CALL_QUEUE_CREATE)
        actor_set(&call->actor, ACTOR_KEY, via, slice_of(key->id, key->id_size));
}

struct call *
call_copy(const struct call *from)
{
    struct call *call =
        from->results == NULL
            ? mem_copy(from, sizeof *from)
            : point_to_lists(mem_copy(from, sizeof(struct call_with_lists)));
    if (from->viewer != NULL)
        call->viewer = mem_copy(from->viewer, sizeof *from->viewer);
    if (from->send != NULL)
        call->send = mem_copy(from->send, from->entries * sizeof *from->send);
    for (unsigned i = 0; call->send != NULL && i < call->entries; i++)
        (void)blob_get(call->send[i].publish.body);
    return call;
}

void
call_clear_answer(struct call *call)
{
    for (uint32_t i = 0; call->messages != NULL && i < call->message_count; i++)
        blob_put(call->messages[i].body);
    mem_free(call->messages);
    mem_free(call->info);
    mem_free(call->runs);
    bytes_fini(&call->names);
    call->messages = NULL;
    call->info = NULL;
    call->runs = NULL;
    call->message_count = call->run_count = 0;
}

void
call_fini(struct call *call)
{
    for (unsigned i = 0; call->send != NULL && i < call->entries; i++)
        blob_put(call->send[i].publish.body);
    mem_free(call->send);
    mem_free_secret(call->viewer);
    call_clear_answer(call);
}

size_t
call_received_bytes(const struct call *call)
{
    size_t size = 0;
    for (uint32_t i = 0; i < call->message_count; i++)
        size += call->messages[i].body->size;
    return size;
}
