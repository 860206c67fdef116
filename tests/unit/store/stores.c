#include "tests/unit/store/stores.h"

#include "base/mem.h"
#include "queue/topic/envelope.h"
#include "store/listing.h"

#include <string.h>

static void
job_done_cb(void *ctx, struct store_job *job)
{
    struct store_node *n = ctx;
    if (job->kind == STORE_JOB_SEND) {
        mail_list_add(&n->all->nodes[job->peer - 1].inbox, &job->mail);
        job->peer = (uint64_t)(n - n->all->nodes) + 1;
        return;
    }
    n->has_synced |= job->kind == STORE_JOB_SYNC;
    if (job->kind == STORE_JOB_STATUS)
        n->status = job->poll.status;
    if (job->kind == STORE_JOB_READ) {
        blob_put(n->read);
        n->read = job->bytes;
        job->bytes = NULL;
    }
    store_job_free(job);
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    (void)ctx;
    (void)event;
    (void)fields;
}

static void
handle(struct store_node *n, struct store_job *job)
{
    if (n->store != NULL)
        segment_store_handle(n->store, job, n->all->now_ms);
    else
        store_job_free(job);
}

void
store_node_start(struct store_node *n)
{
    const struct store_files files = memfiles_table(&n->files);
    store_node_stop(n);
    n->store =
        segment_store_new(&files, &(struct segment_store_callbacks){job_done_cb, event_cb, n});
    n->files.writes = n->files.written_bytes = n->files.read_bytes = 0;
}

void
store_node_stop(struct store_node *n)
{
    segment_store_free(n->store);
    n->store = NULL;
}

static struct store_job *
new_listing(const struct stores *t)
{
    struct store_job *job = store_job_new(STORE_JOB_LIST);
    if (t->kind == STORE_ARCHIVE)
        (void)archive_listing_make(t->state, NULL, 0, &job->listing);
    else
        backlog_listing_make(t->state, &job->listing);
    return job;
}

void
store_node_list(struct store_node *n, bool is_of_start)
{
    struct store_job *job = new_listing(n->all);
    job->listing.is_from_startup = is_of_start;
    handle(n, job);
}

void
store_node_install(struct store_node *n)
{
    struct store_job *job = new_listing(n->all);
    job->listing.is_from_install = true;
    handle(n, job);
}

static void
replay_changes(struct store_node *n, size_t from)
{
    struct store_job *job = store_job_new(STORE_JOB_CHANGE);
    const struct stores *t = n->all;
    job->write.changes = mem_calloc(t->log_count, sizeof *job->write.changes);
    for (size_t i = from; i < t->log_count; i++) {
        job->write.changes[job->write.count++] = t->changes[i];
        if (t->changes[i].bytes != NULL)
            (void)blob_get(t->changes[i].bytes);
    }
    handle(n, job);
}

void
store_node_replay(struct store_node *n, size_t from)
{
    if (n->all->kind == STORE_BACKLOG) {
        replay_changes(n, from);
        return;
    }
    struct store_job *job = store_job_new(STORE_JOB_WRITE);
    struct blob **log = n->all->log;
    job->write.entries = mem_calloc(n->all->log_count, sizeof(struct store_entry));
    for (size_t i = from; i < n->all->log_count; i++)
        job->write.entries[job->write.count++] =
            (struct store_entry){blob_get(log[i]), blob_slice(log[i])};
    handle(n, job);
}

void
store_node_sync(struct store_node *n)
{
    n->has_synced = false;
    handle(n, store_job_new(STORE_JOB_SYNC));
}

void
store_node_receive(struct store_node *n, uint64_t peer, struct blob *frame)
{
    struct store_job *job = store_job_new(STORE_JOB_RECEIVE);
    job->peer = peer;
    job->bytes = frame;
    handle(n, job);
}

const struct blob *
store_node_read(struct store_node *n,
                struct listed_segment segment,
                uint32_t offset,
                bool is_suspect)
{
    struct store_job *job = store_job_new(STORE_JOB_READ);
    job->read = (struct segment_read){1,
                                      STORE_ARCHIVE,
                                      segment.name.queue,
                                      segment.name.id,
                                      offset,
                                      segment.size_bytes - offset,
                                      is_suspect};
    handle(n, job);
    return n->read;
}

static void
poll_status(struct store_node *n)
{
    struct store_job *job = store_job_new(STORE_JOB_STATUS);
    struct store_view *view = &job->poll.view;
    for (size_t i = 0; i < STORES; i++)
        if (&n->all->nodes[i] != n && n->all->nodes[i].store != NULL)
            view->peers[view->peer_count++] = i + 1;
    view->has_all_peers = view->peer_count == STORES - 1;
    view->is_standby = n->is_standby;
    view->index = n->index;
    view->peer_ahead = n->peer_ahead;
    view->eviction = n->eviction;
    view->is_current = !n->is_replaying;
    handle(n, job);
}

static void
step(struct store_node *n)
{
    if (n->receive_period_ms != 0 && n->all->now_ms % n->receive_period_ms != 0)
        return;
    for (struct mail *m = n->inbox.first; m != NULL && !n->drops_frames; m = m->next) {
        struct store_job *job = CONTAINER_OF(m, struct store_job, mail);
        store_node_receive(n, job->peer, blob_get(job->bytes));
    }
    store_jobs_free(n->inbox.first);
    n->inbox = (struct mail_list){0};
    while (n->store != NULL && segment_store_step(n->store, n->all->now_ms) <= n->all->now_ms)
        ; /* If the store never becomes idle, the test times out. */
}

void
stores_run(struct stores *t, uint64_t ms)
{
    for (size_t i = 0; i < STORES; i++) {
        if (t->kind == STORE_ARCHIVE)
            store_node_list(&t->nodes[i], false);
        poll_status(&t->nodes[i]);
    }
    for (; ms > 0; ms--, t->now_ms++)
        for (size_t i = 0; i < STORES; i++)
            step(&t->nodes[i]);
    for (size_t i = 0; i < STORES; i++)
        poll_status(&t->nodes[i]);
}

void
stores_commit(struct stores *t, const struct record *record)
{
    struct bytes entry = {0};
    entry_begin(&entry, FORMAT_VERSION_CURRENT, t->now_ms++);
    entry_add(&entry, record);
    t->log[t->log_count++] = blob_copy(slice_of(entry.data, entry.size));
    state_apply(t->state, t->log_count, slice_of(entry.data, entry.size));
    bytes_fini(&entry);
    for (size_t i = 0; i < STORES; i++)
        store_node_replay(&t->nodes[i], t->log_count - 1);
}

void
stores_publish(struct stores *t, uint64_t topic, size_t body_bytes)
{
    const struct queue *q = state_queue(t->state, topic);
    struct record record = {.type = RECORD_PUBLISH, .queue = topic};
    struct record_publish *p = &record.publish;
    uint8_t envelope[ENVELOPE_HEADER_BYTES] = {0};
    uint8_t *body = memset(mem_alloc(body_bytes), 'a' + (int)(t->log_count % 26), body_bytes);
    *p = (struct record_publish){.fields = message_fields_default()};
    record_publish_set_body(p, slice_from_text("key"), slice_of(body, body_bytes));
    put_u64(envelope, q->topic->end.sequence);
    p->envelope = slice_of(envelope, sizeof envelope);
    p->fields.envelope_size = sizeof envelope;
    p->fields.received_ms = t->now_ms;
    /* An optional field for the reader to skip. */
    p->fields.ttl_ms = t->log_count % 2 == 0 ? 0 : 1000000;
    p->location = topic_next_location(q, t->now_ms);
    stores_commit(t, &record);
    mem_free(body);
}

struct listed_segment
stores_segment(const struct stores *t, uint64_t topic, uint32_t i)
{
    const struct queue *q = state_queue(t->state, topic);
    return archive_listed(q, &q->topic->segments[i]);
}

static void
start_all(struct stores *t, enum store_kind kind)
{
    *t = (struct stores){.state = state_new(), .kind = kind, .now_ms = 1000};
    for (size_t i = 0; i < STORES; i++) {
        t->nodes[i].all = t;
        t->nodes[i].files.kind = kind;
        store_node_start(&t->nodes[i]);
    }
}

static void
change_cb(void *ctx, const struct backlog_change *change)
{
    struct stores *t = ctx;
    t->changes[t->log_count++] = *change;
    if (change->bytes != NULL)
        (void)blob_get(change->bytes);
    for (size_t i = 0; i < STORES; i++)
        store_node_replay(&t->nodes[i], t->log_count - 1);
}

void
stores_init_backlog(struct stores *t)
{
    struct record record = {
        .type = RECORD_QUEUE_CREATE, .queue = 1, .create = {.name = slice_from_text("one")}};
    start_all(t, STORE_BACKLOG);
    t->state->backlog_cb = change_cb;
    t->state->backlog_ctx = t;
    settings_defaults(TIER_STANDARD, record.create.settings);
    state_apply_record(t->state, &record, t->now_ms);
}

struct page_writer
stores_writer(struct stores *t)
{
    return (struct page_writer){
        .state = t->state, .queue = state_queue(t->state, 1), .timestamp_ms = t->now_ms++};
}

void
stores_init(struct stores *t, uint32_t segment_bytes)
{
    start_all(t, STORE_ARCHIVE);
    for (uint32_t number = 1; number <= 2; number++) {
        struct record record = {.type = RECORD_QUEUE_CREATE,
                                .queue = number,
                                .create = {.name = slice_from_text(number == 1 ? "one" : "two")}};
        settings_defaults(TIER_STANDARD, record.create.settings);
        record.create.settings[SETTING_ARCHIVE_MAX_BYTES] = 8 * segment_bytes;
        stores_commit(t, &record);
        stores_commit(t, &(struct record){.type = RECORD_TOPIC_CREATE, .queue = number});
    }
}

void
stores_fini(struct stores *t)
{
    for (struct store_node *n = t->nodes; n < t->nodes + STORES; n++) {
        store_node_stop(n);
        memfiles_clear(&n->files);
        store_jobs_free(n->inbox.first);
        blob_put(n->read);
    }
    for (size_t i = 0; i < t->log_count; i++) {
        blob_put(t->log[i]);
        blob_put(t->changes[i].bytes);
    }
    state_free(t->state);
}
