/* Passes the leader's batches to the follower and its RPC messages to the test. */
#include "tests/unit/broker/support/world.h"

#include "base/mem.h"
#include "broker/core/work.h"
#include "broker/segments.h"
#include "queue/backlog/backlog.h"
#include "queue/tenant/tenant.h"

#include <assert.h>
#include <string.h>

struct world_file *
world_file(struct world *w, uint64_t segment)
{
    for (size_t i = 0; i < w->file_count; i++)
        if (w->files[i].segment == segment)
            return &w->files[i];
    return NULL;
}

static void
change_file(void *ctx, const struct backlog_change *change)
{
    struct world *w = ctx;
    struct world_file *file = world_file(w, change->segment);
    if (file == NULL) {
        w->files = mem_realloc(w->files, (w->file_count + 1) * sizeof *file);
        file = &w->files[w->file_count++];
        *file = (struct world_file){.segment = change->segment};
    }
    if (change->bytes != NULL) {
        assert(change->offset == file->bytes.size);
        bytes_put_slice(&file->bytes, blob_slice(change->bytes));
        return;
    }
    bytes_fini(&file->bytes);
    w->file_count--;
    memmove(file, file + 1, (size_t)(w->files + w->file_count - file) * sizeof *file);
}

/* Makes the follower's state, which has only committed entries, maintain the files. */
static void
connect_files(struct world *w)
{
    w->state->backlog_cb = NULL;
    w->other->backlog_cb = change_file;
    w->other->backlog_ctx = w;
}

static struct blob *
read_file(struct world *w, const struct segment_read *read)
{
    if (read->store == STORE_ARCHIVE)
        return blob_copy(
            slice_of(w->archive.data + read->segment + read->offset, read->size_bytes));
    struct world_file *file = world_file(w, read->segment);
    if (file == NULL || file->is_unavailable)
        return NULL;
    assert(read->offset + read->size_bytes <= file->bytes.size);
    struct blob *bytes = blob_copy(slice_of(file->bytes.data + read->offset, read->size_bytes));
    if (read->is_suspect)
        file->corrupt_at = 0;
    if (file->corrupt_at > read->offset && file->corrupt_at <= read->offset + read->size_bytes)
        bytes->data[file->corrupt_at - 1 - read->offset] ^= 0x10;
    w->read_bytes += read->size_bytes;
    return bytes;
}

static void
init(struct world *w, const struct broker_options *options)
{
    memset(w, 0, sizeof *w);
    w->seed = options->seed;
    w->now_ms = 1000000;
    w->wall_ms = WORLD_WALL_MS;
    w->state = state_new();
    w->other = state_new();
    w->b = broker_new(w->state, options);
    connect_files(w);
}

void
world_init(struct world *w, uint64_t seed)
{
    init(w, &(struct broker_options){.seed = seed});
}

void
world_init_paging(struct world *w, const struct broker_options *options)
{
    init(w, options);
    w->is_paging = true;
}

static void
drop_flights(struct world *w)
{
    for (size_t i = 0; i < w->flight_count; i++)
        blob_put(w->flights[i].blob);
    w->flight_count = 0;
}

void
world_fini(struct world *w)
{
    broker_free(w->b);
    drop_flights(w);
    state_free(w->state);
    state_free(w->other);
    bytes_fini(&w->archive);
    for (size_t i = 0; i < w->file_count; i++)
        bytes_fini(&w->files[i].bytes);
    mem_free(w->files);
}

void
world_lead(struct world *w)
{
    struct bytes entry = {0};
    uint64_t timestamp_ms = w->state->timestamp_ms;
    uint64_t time_ms = w->wall_ms;
    if (timestamp_ms != 0)
        time_ms = timestamp_ms + (w->timestamp_at_ms == 0 ? 0 : w->now_ms - w->timestamp_at_ms);
    entry_begin(&entry, FORMAT_VERSION_CURRENT,
                time_ms > timestamp_ms ? time_ms : timestamp_ms + 1);
    struct record record = {.type = RECORD_EPOCH, .leader = 1};
    entry_add(&entry, &record);
    w->index++;
    state_apply(w->state, w->index, slice_of(entry.data, entry.size));
    state_apply(w->other, w->index, slice_of(entry.data, entry.size));
    bytes_fini(&entry);
    w->timestamp_at_ms = w->now_ms;
    broker_lead(w->b, w->now_ms, w->state->timestamp_ms);
}

void
world_stop(struct world *w)
{
    broker_stop_leading(w->b);
    drop_flights(w);
    w->index = w->state->applied;
}

void
world_fail_over(struct world *w)
{
    world_stop(w);
    struct state *old = w->state;
    w->state = w->other;
    w->other = old;
    connect_files(w);
    broker_set_state(w->b, w->state);
    world_lead(w);
}

void
world_transfer_leadership(struct world *w)
{
    (void)broker_begin_transfer(w->b);
    world_commit(w);
    world_fail_over(w);
}

void
world_tick(struct world *w, uint64_t ms)
{
    struct segment_read read;
    while (w->is_paging && broker_take_segment_read(w->b, &read))
        broker_segment_was_read(w->b, read.id, read_file(w, &read));
    w->now_ms += ms;
    w->wall_ms += ms;
    work_begin_iteration(w->b);
    broker_tick(w->b, w->now_ms, broker_cluster_time_ms(w->b) + ms);
}

const struct world_entry *
world_submit(struct world *w, bool *ret_is_sync)
{
    struct batch batch;
    if (!broker_take_batch(w->b, UINT64_MAX, &batch))
        return NULL;
    assert(w->flight_count < WORLD_IN_FLIGHT);
    struct world_entry *flight = &w->flights[w->flight_count++];
    *flight = (struct world_entry){batch.entry, ++w->index, batch.number};
    broker_submitted(w->b, batch.number, flight->index);
    w->synced_index = batch.is_sync ? w->index : w->synced_index;
    *ret_is_sync = batch.is_sync;
    return flight;
}

static void
archive(struct world *w, struct slice entry)
{
    struct entry_reader reader;
    struct record record;
    enum status status = entry_open(&reader, entry);
    while (status == ST_OK && (status = entry_next(&reader, &record)) == ST_OK)
        if (record.type == RECORD_PUBLISH && record.publish.location.is_archived)
            bytes_put_slice(&w->archive, record.publish.encoded);
}

bool
world_commit_one(struct world *w)
{
    if (w->flight_count == 0)
        return false;
    struct world_entry flight = w->flights[0];
    w->flight_count--;
    memmove(w->flights, w->flights + 1, w->flight_count * sizeof flight);
    state_apply(w->other, flight.index, blob_slice(flight.blob));
    archive(w, blob_slice(flight.blob));
    broker_committed(w->b, flight.index);
    w->timestamp_at_ms = w->now_ms;
    blob_put(flight.blob);
    return true;
}

void
world_commit(struct world *w)
{
    bool is_sync;
    while (world_submit(w, &is_sync) != NULL || world_commit_one(w))
        ;
}

const char *
world_check(struct world *w)
{
    const char *fault = broker_check(w->b);
    if (fault == NULL && (!state_check(w->state, w->fault) || !state_check(w->other, w->fault)))
        fault = w->fault;
    bool is_quiet = w->flight_count == 0 && broker_open_bytes(w->b) == 0;
    if (fault == NULL && is_quiet && state_digest(w->state) != state_digest(w->other))
        fault = "the leader's state and the follower's differ";
    if (fault == NULL && is_quiet && w->state->applied != w->other->applied)
        fault = "the leader's log index and the follower's differ";
    return fault;
}

struct rpc_msg *
world_rpc(struct world *w, struct mail_list *outgoing)
{
    if (outgoing->first == NULL)
        broker_take_rpcs(w->b, outgoing);
    struct rpc_msg *rpc = (struct rpc_msg *)(void *)outgoing->first;
    if (rpc == NULL)
        return NULL;
    outgoing->first = rpc->mail.next;
    if (outgoing->first == NULL)
        outgoing->last = NULL;
    if (rpc->kind == RPC_DELIVERY) {
        const struct delivery *d = (const struct delivery *)(const void *)rpc;
        w->conns[rpc->conn % WORLD_CONNS].frames++;
        w->conns[rpc->conn % WORLD_CONNS].bytes += d->charge_bytes;
    }
    return rpc;
}

size_t
world_drain(struct world *w)
{
    struct mail_list outgoing = {NULL, NULL};
    struct rpc_msg *rpc;
    size_t count = 0;
    for (; (rpc = world_rpc(w, &outgoing)) != NULL; count++)
        rpc_free(rpc);
    return count;
}

void
world_spec(struct queue_spec *spec, const char *name)
{
    memset(spec, 0, sizeof *spec);
    spec->name = slice_from_text(name);
    settings_defaults(TIER_STANDARD, spec->settings);
}

void
world_create(struct world *w, const struct queue_spec *spec)
{
    uint64_t number;
    enum status status = broker_create_queue(w->b, spec, &number);
    assert(status == ST_OK);
    world_commit(w);
}

struct queue *
world_queue(struct world *w)
{
    return state_queue_by_name(w->state, slice_from_text("demo"));
}

struct request *
world_request(enum rpc_kind kind, uint64_t conn)
{
    struct request *r = request_new(kind, conn, slice_of("", 0));
    assert(r != NULL);
    return r;
}

struct request *
world_login(struct world *w, uint64_t conn, enum login_role role)
{
    struct request *r = world_request(RPC_LOGIN, conn);
    const struct queue *q = world_queue(w);
    r->login->queue = q == NULL ? 999 : q->number;
    r->login->role = role;
    w->conns[conn % WORLD_CONNS] = (struct world_conn){0, 0};
    return r;
}

struct blob *
world_body(const char *text, const char *key)
{
    struct bytes bytes = {0};
    bytes_put_text(&bytes, text);
    if (key != NULL)
        bytes_put_text(&bytes, key);
    struct blob *blob = blob_copy(slice_of(bytes.data, bytes.size));
    bytes_fini(&bytes);
    return blob;
}

struct signal *
world_signal(enum rpc_kind kind, uint64_t conn)
{
    struct signal *signal = mem_calloc(1, sizeof *signal);
    signal->rpc.conn = conn;
    signal->rpc.kind = kind;
    return signal;
}

void
world_send(struct world *w, struct request *r)
{
    broker_handle(w->b, &r->rpc);
}

void
world_log_in(struct world *w, struct request *login, bool is_valid)
{
    uint64_t conn = login->rpc.conn;
    world_send(w, login);
    struct verify verify;
    while (broker_take_verify(w->b, &verify))
        broker_verified(w->b, verify.conn, verify.conn == conn ? is_valid : true);
}
