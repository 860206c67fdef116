/* Loads a snapshot into a new state. The input is untrusted, so the loader never
 * asserts on it.
 *
 * The input arrives in chunks of any size. A frame that is entirely within a chunk is
 * decoded in place, and a frame that spans chunks is first collected in `pending`.
 *
 * Each object is checked against the objects before it: its queue and session must
 * exist, and it must be unique. The state therefore always satisfies its invariants and
 * can be freed at any point. The digest in the trailer and the CRC of each body detect
 * the remaining corruption. */
#include "queue/jobs/withdrawn.h"
#include "queue/message/drops.h"
#include "queue/policy.h"
#include "queue/snapshot/snapshot_write.h"

#include "base/crc32c.h"
#include "base/limits.h"
#include "base/mem.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/events.h"
#include "queue/fence.h"
#include "queue/index.h"
#include "queue/jobs/job_index.h"
#include "queue/jobs/schedule.h"
#include "queue/message/dedup.h"
#include "queue/message/handle_index.h"
#include "queue/message/leased.h"
#include "queue/message/ledger.h"
#include "queue/message/message_history.h"
#include "queue/message/outcomes.h"
#include "queue/message/producer.h"
#include "queue/message/waiting.h"
#include "queue/metadata.h"
#include "queue/record/early_layout.h"
#include "queue/record/format_version.h"
#include "queue/record/record_check.h"
#include "queue/shared_settings.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_format.h"
#include "queue/stats_extremes.h"
#include "queue/stats_history.h"
#include "queue/task.h"
#include "queue/tenant/access.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/shared.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"

#include <string.h>

/* Validates the mutable fields of a loaded message, and fills in the state and consumer
 * in *position. */
static bool
position_is_valid(const struct queue *q,
                  const struct message *m,
                  uint8_t place,
                  uint64_t consumer,
                  struct message_position *position)
{
    position->state = (enum message_state)place;
    if (position->order >= q->next_order ||
        (q->bin != NULL && position->state != (q->bin->is_dead ? MESSAGE_DEAD : MESSAGE_WAITING)))
        return false;
    if (position->state == MESSAGE_LEASED)
        position->credential = credential_unpack(consumer);
    else if (position->state != MESSAGE_UNACKED && consumer != 0)
        return false;
    if (position->state != MESSAGE_DEAD && position->dead_reason != 0)
        return false;
    if (position->state == MESSAGE_WAITING)
        return position->since == 0 && !waiting_is_taken(q, m);
    if (position->state == MESSAGE_UNACKED) {
        const struct session *x = position->consumer = queue_session_by_number(q, consumer);
        return x != NULL && position->since > 0 && position->since < x->next_unacked &&
               x->unacked_count < session_capacity_limit(x->is_link);
    }
    if (position->state == MESSAGE_LEASED)
        return position->since < RECORD_TIME_LIMIT &&
               !leased_is_taken(q, position->since, position->order);
    return position->since < RECORD_TIME_LIMIT && position->dead_reason >= DEAD_NACK &&
           position->dead_reason < DEAD_REASONS;
}

static enum status
load_blob(struct state *s, const struct snapshot_message *in, struct message *m)
{
    const struct record_publish parts = {.body = in->body_and_key,
                                         .attributes = in->attributes,
                                         .job = in->job,
                                         .envelope = in->envelope};
    bool is_damaged = crc32c(0, parts.body.data, m->fields.body_size) != m->fields.body_crc;
    if (is_damaged != m->is_damaged)
        return ST_CORRUPT;
    struct blob *blob = message_blob_new(&parts, true);
    if (blob == NULL)
        return ST_NOMEM;
    message_hold_blob(s, m, blob);
    return ST_OK;
}

/* Reads the start of a SNAPSHOT_COPY frame. Returns the already loaded copy of the same topic
 * message, or NULL if there is none. */
static const struct message *
read_first_copy(const struct state *s, struct reader *r, uint8_t *ret_form)
{
    struct uuid id;
    const struct queue *q = state_queue(s, queue_number_read(r));
    read_copy(r, id.b, UUID_SIZE);
    *ret_form = read_u8(r);
    return q == NULL || r->bad ? NULL : queue_message(q, &id);
}

/* Makes m share the blob of `first`. Both are copies of one topic message. m also gets the fields
 * that describe the blob. */
static enum status
share_blob(struct state *s, const struct message *first, uint8_t form, struct message *m)
{
    if (first == NULL || share_of(first) == NULL || first->is_damaged != m->is_damaged)
        return ST_CORRUPT;
    snapshot_set_blob_fields(&m->fields, &first->fields);
    m->fields.form = form & LATE_MASK(FORM_COUNT - 1);
    if (form >= FORM_COUNT || !record_envelope_is_valid(message_envelope(first), &m->fields))
        return ST_CORRUPT;
    message_hold_blob(s, m, blob_get(first->body));
    return ST_OK;
}

static enum status
snapshot_message_load(struct state *s, struct reader *r, bool is_copy, struct message *m)
{
    struct snapshot_message in;
    struct message_position position = {0};
    uint8_t form = FORM_NATIVE;
    const struct message *first = is_copy ? read_first_copy(s, r, &form) : NULL;
    enum status status = snapshot_message_get(r, m, &position, &in);
    if (status == ST_OK)
        status = is_copy ? share_blob(s, first, form, m) : load_blob(s, &in, m);
    if (status != ST_OK)
        return status;
    m->order = position.order;
    m->ready_ms = position.ready_ms;
    struct queue *q = state_queue(s, in.queue);
    if (q == NULL || q->topic != NULL || !queue_id_is_free(q, &m->id) ||
        !position_is_valid(q, m, in.state, in.consumer, &position))
        return ST_CORRUPT;
    m->queue = position.queue = q;
    if (m->is_damaged)
        s->has_damaged = true;
    index_move_message(m, &position);
    return ST_OK;
}

/* When a queue's id map is full, it grows by the factor MAP_GROWTH, but not beyond the
 * estimated number of remaining messages. */
#define MAP_GROWTH  16
#define MAP_MIN_IDS 1024

struct snapshot_loader {
    struct state *state;
    uint64_t expected_bytes; /* The size of the snapshot, or 0 if it is unknown. */
    uint64_t fed_bytes;
    uint64_t message_bytes; /* The total size of the message frames so far. */
    /* The first error. Once it is set, every later call of the loader returns it. */
    enum status status;
    bool has_header;
    bool has_trailer;
    /* The bytes of a snapshot header or frame that is not completely received yet. */
    struct bytes pending;
    /* The most recently loaded queue, or NULL if a message has followed it. */
    struct queue *queue;
    struct snapshot_counts counts;
    /* The sum of the digests of all loaded objects except `queue`, which can get more fields. */
    uint64_t objects_digest;
    struct message *last; /* The most recently loaded message, or NULL. */
    /* The error text for an unsupported format version. */
    char needs[FORMAT_VERSION_TEXT_BYTES];
};

struct snapshot_loader *
snapshot_loader_new(void)
{
    struct snapshot_loader *l = mem_calloc(1, sizeof *l);
    l->state = state_new();
    return l;
}

void
snapshot_loader_expect(struct snapshot_loader *l, uint64_t size_bytes)
{
    l->expected_bytes = size_bytes;
}

void
snapshot_loader_free(struct snapshot_loader *l)
{
    if (l == NULL)
        return;
    state_free(l->state);
    bytes_fini(&l->pending);
    mem_free(l);
}

static enum status
load_header(struct snapshot_loader *l, struct slice unit)
{
    struct state *s = l->state;
    struct reader r = reader_of(unit);
    struct slice magic = read_slice(&r, SNAPSHOT_MAGIC_BYTES);
    uint16_t version = read_u16(&r);
    uint64_t next_queue_high = read_u16(&r);
    if (r.bad || memcmp(magic.data, SNAPSHOT_MAGIC, SNAPSHOT_MAGIC_BYTES) != 0)
        return ST_CORRUPT;
    if (version < FORMAT_VERSION_FIRST)
        return ST_CORRUPT;
    if (version > FORMAT_VERSION_CURRENT) {
        format_version_describe_unsupported(version, l->needs);
        return ST_VERSION;
    }
    s->format_version = version;
    s->next_queue = next_queue_high << 32 | read_u32(&r);
    s->applied = read_u64(&r);
    s->timestamp_ms = read_u64(&r);
    s->epoch_leader = read_u64(&r);
    s->epoch_floor_ms = read_u64(&r);
    if (!reader_done(&r) || s->next_queue == 0 || s->next_queue > BIN_FIRST_NUMBER ||
        s->timestamp_ms >= RECORD_TIME_LIMIT || s->epoch_floor_ms > s->timestamp_ms)
        return ST_CORRUPT;
    l->has_header = true;
    return ST_OK;
}

/* Loads a frame of three times, which appears at most once and is omitted if all are 0. */
static enum status
load_times(struct reader *r, uint64_t *first_ms, uint64_t *second_ms, uint64_t *third_ms)
{
    bool is_first = (*first_ms | *second_ms | *third_ms) == 0;
    *first_ms = read_u64(r);
    *second_ms = read_u64(r);
    *third_ms = read_u64(r);
    uint64_t max_ms = max_u64(*first_ms, max_u64(*second_ms, *third_ms));
    bool is_valid = max_ms != 0 && max_ms < RECORD_TIME_LIMIT;
    return reader_done(r) && is_first && is_valid ? ST_OK : ST_CORRUPT;
}

static enum status
load_next_key(struct state *s, struct reader *r)
{
    bool is_first = s->next_key == KEY_FIRST;
    s->next_key = read_u32(r);
    return reader_done(r) && is_first && s->next_key > KEY_FIRST ? ST_OK : ST_CORRUPT;
}

static enum status
load_revoked(struct state *s, struct reader *r)
{
    s->revoked_oldest = read_u32(r);
    size_t size = reader_left(r), count = size / ACCESS_DIGEST_BYTES;
    if (s->revoked.size > 0 || count == 0 || size % ACCESS_DIGEST_BYTES != 0 ||
        count > ACCESS_REVOKED_MAX || s->revoked_oldest >= (count < ACCESS_REVOKED_MAX ? 1 : count))
        return ST_CORRUPT;
    bytes_put_slice(&s->revoked, read_slice(r, size));
    return ST_OK;
}

static enum status
load_access(struct snapshot_loader *l, struct reader *r)
{
    struct state *s = l->state;
    struct record_access access;
    access_decode(r, &access);
    access.number = read_u32(r);
    if (!reader_done(r) || s->queue_count > 0 || s->access.count >= LIMIT_ACCESS_KEYS ||
        access_find(s, access.id) != NULL || access.number < KEY_FIRST ||
        access.number >= s->next_key || access_find_number(s, access.number) != NULL)
        return ST_CORRUPT;
    access_load(s, &access);
    return ST_OK;
}

static enum status
read_queue_body(struct state *s, struct reader *r, struct queue *q)
{
    struct login_secret logins[ROLE_COUNT] = {0};
    q->created_ms = read_u64(r);
    q->next_order = read_u64(r);
    q->next_session = read_u64(r);
    q->changed_ms = read_u64(r);
    uint64_t settings[SETTING_COUNT] = {0};
    enum status status = settings_get(r, q->tier, settings);
    if (status != ST_OK)
        return status;
    q->settings = shared_settings_get(s, settings);
    for (int i = 0; i < ROLE_COUNT; i++)
        login_secret_decode(r, &logins[i]);
    queue_store_logins(q, logins);
    q->ledger.entered = read_varint(r);
    ledger_removed_get(r, q->ledger.removed);
    drops_get(r, &q->drops);
    early_layout_before_queue(s, q, slice_of(r->at, reader_left(r)));
    if (!s->is_early) {
        q->failed_deliveries = read_varint(r);
        for (enum stats_count i = 0; i < STATS_COUNTS; i++)
            q->stats_totals[i] = read_varint(r);
    }
    bool has_pause = reader_left(r) > 0;
    uint8_t is_paused = has_pause ? read_u8(r) : 0;
    struct slice owner = read_slice(r, reader_left(r));
    if (is_paused > 1 || (owner.size == 0 ? has_pause && !is_paused : !record_is_access_id(owner)))
        return ST_CORRUPT;
    q->is_paused = is_paused;
    tenant_adopt(s, q, owner);
    bool is_valid = reader_done(r) && q->created_ms < RECORD_TIME_LIMIT &&
                    q->changed_ms < RECORD_TIME_LIMIT && q->next_order <= 2 * RECORD_NUMBER_LIMIT &&
                    q->next_session <= RECORD_NUMBER_LIMIT;
    return is_valid ? ST_OK : ST_CORRUPT;
}

/* Ends the frames that belong to the most recently loaded queue. */
static void
finish_queue(struct snapshot_loader *l)
{
    if (l->queue != NULL)
        l->objects_digest += digest_queue(l->queue);
    l->queue = NULL;
}

static enum status
load_queue(struct snapshot_loader *l, struct reader *r)
{
    struct state *s = l->state;
    uint64_t number = queue_number_read(r);
    if (r->bad || number == 0 || number >= s->next_queue || state_queue(s, number) != NULL ||
        s->queue_count >= LIMIT_QUEUES)
        return ST_CORRUPT;
    uint8_t tier = read_u8(r);
    uint64_t name_size = read_varint(r);
    if (tier > TIER_DEV || name_size == 0 || name_size > STORED_NAME_BYTES)
        return ST_CORRUPT;
    struct slice name = read_slice(r, name_size);
    if (r->bad || memchr(name.data, 0, name.size) != NULL || state_queue_by_name(s, name) != NULL)
        return ST_CORRUPT;
    struct queue *q = queue_new(number, name);
    q->tier = (enum queue_tier)tier;
    enum status status = read_queue_body(s, r, q);
    if (status != ST_OK) {
        q->pins = 1;
        queue_unpin(s, q);
        return status;
    }
    index_add_queue(s, q);
    finish_queue(l);
    l->queue = q;
    l->counts.queues++;
    return ST_OK;
}

static enum status
load_bin(struct snapshot_loader *l, struct reader *r)
{
    finish_queue(l);
    l->counts.queues++;
    return snapshot_bin_get(l->state, r, &l->objects_digest);
}

/* Reads a queue number. Returns that queue, or NULL if it has not been loaded or is a bin. */
static struct queue *
read_queue(const struct snapshot_loader *l, struct reader *r)
{
    uint64_t number = queue_number_read(r);
    return number < BIN_FIRST_NUMBER ? state_queue(l->state, number) : NULL;
}

static bool
session_is_valid(const struct queue *q, const struct session *x, uint8_t flags)
{
    return x->number < q->next_session && flags < 16 &&
           (x->name_size == 0 || msg_history_is_text(session_name(x))) &&
           x->capacity <= session_capacity_limit(x->is_link) && x->saved_ms < RECORD_TIME_LIMIT &&
           x->next_unacked > 0 && x->next_unacked <= RECORD_NUMBER_LIMIT &&
           (x->has_prev || uuid_is_zero(&x->prev_id)) &&
           queue_session_by_number(q, x->number) == NULL && queue_session(q, &x->id) == NULL &&
           (!x->has_prev ||
            (uuid_compare(&x->id, &x->prev_id) != 0 && queue_session(q, &x->prev_id) == NULL));
}

static enum status
load_session(struct snapshot_loader *l, struct reader *r)
{
    struct queue *q = read_queue(l, r);
    if (q == NULL)
        return ST_CORRUPT;
    struct session *x = mem_calloc(1, sizeof *x);
    list_init(&x->unacked);
    x->queue = q;
    x->number = read_u64(r);
    read_copy(r, x->id.b, UUID_SIZE);
    read_copy(r, x->prev_id.b, UUID_SIZE);
    uint8_t flags = read_u8(r);
    x->has_prev = (flags & 1) != 0;
    x->is_saved = (flags & 2) != 0;
    x->has_received = (flags & 4) != 0;
    x->is_link = (flags & 8) != 0;
    x->capacity = read_u32(r);
    x->saved_ms = read_u64(r);
    x->next_unacked = read_u64(r);
    x->credential = credential_unpack(read_u64(r));
    session_set_name(x, read_slice(r, min_u64(reader_left(r), CONSUMER_NAME_BYTES)));
    if (!reader_done(r) || !session_is_valid(q, x, flags)) {
        mem_free(x);
        return ST_CORRUPT;
    }
    index_add_session(x);
    l->objects_digest += digest_session(x);
    l->counts.sessions++;
    return ST_OK;
}

static enum status
load_outcomes(struct snapshot_loader *l, struct reader *r)
{
    struct queue *q = read_queue(l, r);
    struct slice encoded = read_slice(r, reader_left(r));
    if (q == NULL || !outcomes_are_valid(encoded))
        return ST_CORRUPT;
    outcomes_import(q, encoded);
    l->counts.blocks++;
    return ST_OK;
}

static enum status
load_horizon(struct state *s, struct reader *r)
{
    bool is_first = s->outcomes.horizon_ms == 0;
    s->outcomes.horizon_ms = read_u64(r);
    return reader_done(r) && is_first && s->outcomes.horizon_ms < RECORD_TIME_LIMIT ? ST_OK
                                                                                    : ST_CORRUPT;
}

static enum status
load_history(struct snapshot_loader *l, struct reader *r)
{
    struct queue *q = l->queue;
    uint64_t number = queue_number_read(r);
    uint8_t table = read_u8(r);
    bool is_wide = table == SNAPSHOT_WIDE_STATS && format_has(r->version, STATS_EXTREMES_SINCE);
    if (r->bad || q == NULL || number != q->number || (table > SNAPSHOT_USAGE && !is_wide) ||
        (is_wide && (q->stats->row_count > 0 || l->state->is_early)))
        return ST_CORRUPT;
    if (is_wide)
        q->stats->columns = STATS_WIDE_COLUMNS;
    enum status status = stats_history_decode(table == SNAPSHOT_USAGE ? q->usage : q->stats, r);
    l->counts.blocks += status == ST_OK;
    return status;
}

/* Loads the history of the most recently loaded message. */
static enum status
load_msg_history(struct snapshot_loader *l, struct reader *r)
{
    struct message *m = l->last;
    if (m == NULL || m->history != NULL)
        return ST_CORRUPT;
    uint64_t without = digest_message(m);
    enum status status = msg_history_decode(r, m);
    if (status != ST_OK)
        return status;
    msg_history_recount(m);
    l->objects_digest += digest_message(m) - without;
    return ST_OK;
}

/* Loads the delivery details of the most recently loaded message. */
static enum status
load_delivery(struct snapshot_loader *l, struct reader *r)
{
    struct message *m = l->last;
    if (m == NULL || message_was_delivered(m))
        return ST_CORRUPT;
    uint64_t without = digest_message(m);
    snapshot_delivery_get(r, m);
    if (m->delivery.lease > 0 && m->queue->bin == NULL)
        handle_index_add(l->state, m);
    /* Only these details show that a dead letter or a copy does not own its job id. */
    if (m->awaits_withdrawn && withdrawn_predecessor(m) == NULL)
        waiting_set_awaits_withdrawn(m, false);
    l->objects_digest += digest_message(m) - without;
    bool is_valid = reader_done(r) && message_was_delivered(m);
    return is_valid ? ST_OK : ST_CORRUPT;
}

/* Loads previous credentials of the most recently loaded queue. */
static enum status
load_previous_login(struct snapshot_loader *l, struct reader *r)
{
    uint8_t role = read_u8(r);
    if (l->queue == NULL || role >= ROLE_COUNT ||
        queue_previous_login(l->queue, role)->until_ms != 0)
        return ST_CORRUPT;
    struct previous_login stored = {.until_ms = read_u64(r)};
    login_secret_decode(r, &stored.login);
    queue_store_previous_login(l->queue, role, &stored);
    bool is_valid = reader_done(r) && stored.until_ms != 0 && stored.until_ms < RECORD_TIME_LIMIT;
    return is_valid ? ST_OK : ST_CORRUPT;
}

static enum status
load_dedicated(struct queue *q, const struct reader *r)
{
    if (!reader_done(r) || q == NULL || q->topic != NULL || q->is_dedicated ||
        q->counts.messages > 0)
        return ST_CORRUPT;
    queue_dedicate(q);
    return ST_OK;
}

static enum status
load_daily_tasks(struct queue *q, struct reader *r)
{
    if (q == NULL || q->daily_tasks.day != 0)
        return ST_CORRUPT;
    task_daily_decode(r, &q->daily_tasks);
    return reader_done(r) ? ST_OK : ST_CORRUPT;
}

static void
reserve_ids(struct snapshot_loader *l, struct queue *q)
{
    size_t count = q->by_id.count;
    if (count < MAP_MIN_IDS || count <= q->by_id.mask || q->by_id.old != NULL ||
        l->expected_bytes <= l->fed_bytes)
        return;
    uint64_t left = l->expected_bytes - l->fed_bytes;
    uint64_t more = left / (l->message_bytes / l->counts.messages) + 1;
    map_reserve(&q->by_id, more < MAP_GROWTH * count ? count + (size_t)more : MAP_GROWTH * count);
}

static enum status
load_message(struct snapshot_loader *l, struct reader *r, bool is_copy)
{
    struct message *m = message_new(l->state);
    size_t size = reader_left(r);
    enum status status = snapshot_message_load(l->state, r, is_copy, m);
    if (status != ST_OK) {
        message_free(l->state, m);
        return status;
    }
    l->last = m;
    finish_queue(l);
    raise_max_id(&l->state->max_untracked_id, &m->id);
    l->message_bytes += SNAPSHOT_FRAME_HEADER_BYTES + size;
    l->objects_digest += digest_message(m);
    l->counts.messages++;
    reserve_ids(l, m->queue);
    return ST_OK;
}

/* Checks the invariants that span several frames. A job's entry can precede or follow its message,
 * and a lease number follows its message. */
static bool
queues_are_complete(const struct state *s)
{
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (job_index_find_fault(q) != NULL ||
            (q->withdrawn != NULL && withdrawn_find_fault(q) != NULL))
            return false;
        for (const struct message *m = leased_first(q); m != NULL; m = leased_next(m))
            if (m->delivery.lease == 0)
                return false;
    }
    return true;
}

static enum status
load_trailer(struct snapshot_loader *l, struct reader *r)
{
    struct snapshot_counts counts;
    counts.queues = read_u64(r);
    counts.sessions = read_u64(r);
    counts.blocks = read_u64(r);
    counts.messages = read_u64(r);
    uint64_t digest = read_u64(r);
    finish_queue(l);
    if (!reader_done(r) || memcmp(&counts, &l->counts, sizeof counts) != 0 ||
        digest != digest_join(digest_frame(l->state), l->objects_digest) ||
        !queues_are_complete(l->state) || !index_sort_unacked(l->state))
        return ST_CORRUPT;
    l->has_trailer = true;
    return ST_OK;
}

static enum status
load_frame(struct snapshot_loader *l, struct slice unit)
{
    struct state *s = l->state;
    uint8_t type = unit.data[0];
    struct reader r = reader_of(slice_after(unit, SNAPSHOT_FRAME_HEADER_BYTES));
    r.version = (uint8_t)s->format_version;
    switch ((enum snapshot_frame)type) {
    case SNAPSHOT_QUEUE:
        return load_queue(l, &r);
    case SNAPSHOT_BIN:
        return load_bin(l, &r);
    case SNAPSHOT_TRASH_STATUS:
        return snapshot_trash_status_get(s, &r);
    case SNAPSHOT_NEXT_BIN:
        return snapshot_next_bin_get(s, &r);
    case SNAPSHOT_SESSION:
        return load_session(l, &r);
    case SNAPSHOT_OUTCOMES:
        return load_outcomes(l, &r);
    case SNAPSHOT_HORIZON:
        return load_horizon(s, &r);
    case SNAPSHOT_HISTORY:
        return load_history(l, &r);
    case SNAPSHOT_MESSAGE:
    case SNAPSHOT_COPY:
        return load_message(l, &r, type == SNAPSHOT_COPY);
    case SNAPSHOT_TOPIC:
        return snapshot_topic_get(s, l->queue, &r);
    case SNAPSHOT_SEGMENT:
        return snapshot_segment_get(l->queue, &r);
    case SNAPSHOT_SUBSCRIPTION:
        return snapshot_subscription_get(s, read_queue(l, &r), &r, &l->objects_digest);
    case SNAPSHOT_SCHEDULE:
        return snapshot_schedule_get(read_queue(l, &r), &r, &l->objects_digest);
    case SNAPSHOT_DEDICATED:
        return load_dedicated(l->queue, &r);
    case SNAPSHOT_FENCE:
        return snapshot_fence_get(l->queue, &r);
    case SNAPSHOT_DAILY_TASKS:
        return load_daily_tasks(l->queue, &r);
    case SNAPSHOT_TRAILER:
        return load_trailer(l, &r);
    case SNAPSHOT_MSG_HISTORY:
        return load_msg_history(l, &r);
    case SNAPSHOT_PREVIOUS_LOGIN:
        return load_previous_login(l, &r);
    case SNAPSHOT_DELIVERY:
        return load_delivery(l, &r);
    case SNAPSHOT_EVENT:
        return snapshot_event_get(s, &r);
    case SNAPSHOT_EXTREMES:
        return snapshot_extremes_get(l->queue, &r);
    case SNAPSHOT_WITHDRAWN:
        return snapshot_withdrawn_get(l->queue, &r);
    case SNAPSHOT_NOTIFIED:
        return snapshot_notified_get(l->queue, &r);
    case SNAPSHOT_METADATA:
        return snapshot_metadata_get(s, l->queue, &r);
    case SNAPSHOT_BACKUP:
        return load_times(&r, &s->backup.last_ms, &s->backup.max_age_ms, &s->backup.expected_ms);
    case SNAPSHOT_TIME_OFFSET:
        return load_times(&r, &s->time_offset.ms, &s->time_offset.stepped_ms,
                          &s->time_offset.stepped_to_ms);
    case SNAPSHOT_NEXT_KEY:
        return load_next_key(s, &r);
    case SNAPSHOT_ACCESS:
        return load_access(l, &r);
    case SNAPSHOT_POLICY:
        return snapshot_policy_get(s, &r);
    case SNAPSHOT_REVOKED:
        return load_revoked(s, &r);
    case SNAPSHOT_DEDUP:
        return snapshot_dedup_get(s, &r, &l->objects_digest);
    case SNAPSHOT_JOB:
        return snapshot_job_get(s, &r, &l->objects_digest);
    case SNAPSHOT_BACKLOG:
        return snapshot_backlog_get(s, &r, &l->objects_digest);
    case SNAPSHOT_PRODUCER:
        return snapshot_producer_get(s, read_queue(l, &r), &r, &l->objects_digest);
    case SNAPSHOT_TASK:
        return snapshot_task_get(s, l->queue, &r);
    }
    return ST_CORRUPT;
}

/* Returns the full size of the snapshot header or frame that starts with the bytes in
 * `have`, or the size of a frame header if that is still incomplete. Returns 0 if the
 * frame is too large. */
static size_t
unit_size(const struct snapshot_loader *l, struct slice have)
{
    if (!l->has_header)
        return SNAPSHOT_HEADER_BYTES;
    if (have.size < SNAPSHOT_FRAME_HEADER_BYTES)
        return SNAPSHOT_FRAME_HEADER_BYTES;
    uint32_t size = get_u32(have.data + 1);
    return size > SNAPSHOT_FRAME_BYTES_MAX ? 0 : SNAPSHOT_FRAME_HEADER_BYTES + (size_t)size;
}

static enum status
load_unit(struct snapshot_loader *l, struct slice unit)
{
    if (l->has_trailer)
        return ST_CORRUPT;
    return l->has_header ? load_frame(l, unit) : load_header(l, unit);
}

/* Completes the partial header or frame in l->pending with bytes from *chunk, and
 * decodes it once it is whole. */
static enum status
complete_pending(struct snapshot_loader *l, struct slice *chunk)
{
    struct slice have = slice_of(l->pending.data, l->pending.size);
    size_t size = unit_size(l, have);
    if (size == 0)
        return ST_CORRUPT;
    if (have.size < size) {
        size_t lacks = size - have.size;
        size_t part = chunk->size < lacks ? chunk->size : lacks;
        bytes_put(&l->pending, chunk->data, part);
        *chunk = slice_of(chunk->data + part, chunk->size - part);
    }
    have = slice_of(l->pending.data, l->pending.size);
    if (have.size < size || unit_size(l, have) != size)
        /* The chunk is exhausted, or only the frame header is complete. */
        return ST_OK;
    enum status status = load_unit(l, have);
    bytes_clear(&l->pending);
    return status;
}

enum status
snapshot_loader_feed(struct snapshot_loader *l, struct slice chunk)
{
    l->fed_bytes += chunk.size;
    while (l->status == ST_OK && chunk.size > 0) {
        size_t size = unit_size(l, chunk);
        if (l->pending.size > 0 || (size > chunk.size && size != 0)) {
            l->status = complete_pending(l, &chunk);
        } else if (size == 0) {
            l->status = ST_CORRUPT;
        } else {
            l->status = load_unit(l, slice_of(chunk.data, size));
            chunk = slice_of(chunk.data + size, chunk.size - size);
        }
    }
    return l->status;
}

const char *
snapshot_loader_version_error(const struct snapshot_loader *l)
{
    return l->needs[0] != '\0' ? l->needs : "the snapshot requires a newer version of holdfastd";
}

enum status
snapshot_loader_finish(struct snapshot_loader *l, struct state **ret_state)
{
    enum status status = l->status;
    if (status == ST_OK && (!l->has_trailer || l->pending.size > 0))
        status = ST_CORRUPT;
    if (status == ST_OK) {
        *ret_state = l->state;
        l->state = NULL;
    }
    snapshot_loader_free(l);
    return status;
}
