/* Encodes and decodes log records. man/holdfast-files.5 defines the encodings, and
 * changing them requires a new RECORD_VERSION.
 *
 * entry_add() asserts record_is_valid(), so the field encoders check nothing. A record's
 * size is filled in after its fields have been written. */
#include "queue/record/record.h"

#include "base/limits.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/events.h"
#include "queue/fence.h"
#include "queue/import.h"
#include "queue/message/ledger.h"
#include "queue/record/record_check.h"
#include "queue/task.h"
#include "queue/tenant/access.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <assert.h>
#include <string.h>

const char *
record_type_name(enum record_type type)
{
    static const char *const names[RECORD_TYPE_COUNT] = {
#define RECORD(TYPE, number, name, SUBJECT) [number] = (name),
#include "queue/record/records.def"
#undef RECORD
    };
    return type < RECORD_TYPE_COUNT && names[type] != NULL ? names[type] : "unknown";
}

void
record_producer_put(struct bytes *out, const struct record_producer *producer)
{
    bytes_put(out, producer->id.b, UUID_SIZE);
    bytes_put_u64(out, producer->generation);
    bytes_put_u64(out, producer->used_ms);
    bytes_put_u64(out, producer->forgotten);
    bytes_put_u64(out, producer->account);
}

void
record_producer_get(struct reader *r, struct record_producer *ret_producer)
{
    read_copy(r, ret_producer->id.b, UUID_SIZE);
    ret_producer->generation = read_u64(r);
    ret_producer->used_ms = read_u64(r);
    ret_producer->forgotten = read_u64(r);
    ret_producer->account = read_u64(r);
}

void
entry_begin(struct bytes *out, uint64_t timestamp_ms)
{
    assert(out->size == 0);
    assert(timestamp_ms < RECORD_TIME_LIMIT);
    bytes_put_u8(out, 0);
    bytes_put_u8(out, RECORD_VERSION);
    bytes_put_u16(out, 0);
    bytes_put_u32(out, 0);
    bytes_put_u64(out, timestamp_ms);
    assert(out->size == ENTRY_HEADER_BYTES);
}

void
entry_set_sync(struct bytes *out)
{
    assert(out->size >= ENTRY_HEADER_BYTES);
    out->data[0] = 1;
}

uint32_t
entry_count(const struct bytes *entry)
{
    assert(entry->size >= ENTRY_HEADER_BYTES);
    return get_u32(entry->data + 4);
}

void
login_secret_encode(struct bytes *out, const struct login_secret *login)
{
    assert(login->username_size <= LIMIT_USERNAME_BYTES);
    bytes_put_u8(out, login->username_size);
    bytes_put(out, login->username, login->username_size);
    bytes_put(out, login->salt, LOGIN_SALT_BYTES);
    bytes_put(out, login->hash, LOGIN_HASH_BYTES);
    bytes_put_u32(out, login->revocations);
}

static void
put_create(struct bytes *out, const struct record_queue_create *create)
{
    bytes_put_u8(out, (uint8_t)create->tier);
    bytes_put_varint(out, create->name.size);
    bytes_put_slice(out, create->name);
    settings_put(out, create->settings);
    for (int i = 0; i < ROLE_COUNT; i++)
        login_secret_encode(out, &create->logins[i]);
    bytes_put_slice(out, create->owner);
}

static void
put_settings(struct bytes *out, const struct record_settings_set *set)
{
    bytes_put_u8(out, (uint8_t)set->count);
    for (uint32_t i = 0; i < set->count; i++) {
        bytes_put_u8(out, (uint8_t)set->items[i].id);
        bytes_put_u64(out, set->items[i].value);
    }
}

/* Appends a record's optional last field, such as dead_order. The field is omitted if it is 0. */
static void
put_optional(struct bytes *out, uint64_t value)
{
    if (value != 0)
        bytes_put_u64(out, value);
}

static void
put_session(struct bytes *out, enum record_type type, const struct record_session *session)
{
    bytes_put_u64(out, session->session);
    if (type == RECORD_SESSION_OPEN || type == RECORD_SESSION_RESUME)
        bytes_put(out, session->id.b, UUID_SIZE);
    if (type == RECORD_SESSION_OPEN || type == RECORD_SESSION_RESUME ||
        type == RECORD_SESSION_CAPACITY)
        bytes_put_u32(out, session->capacity);
    if (type == RECORD_SESSION_OPEN || type == RECORD_SESSION_RESUME)
        bytes_put_u64(out, credential_pack(session->credential));
    if (type == RECORD_SESSION_END || type == RECORD_SESSION_CLOSE)
        bytes_put_u64(out, session->order);
}

static void
put_message(struct bytes *out, enum record_type type, const struct record_message *message)
{
    memcpy(bytes_extend(out, UUID_SIZE), message->id.b, UUID_SIZE);
    if (type == RECORD_ASSIGN)
        bytes_put_u64(out, message->session);
    if (type == RECORD_MOVE_TO_DLQ)
        bytes_put_u8(out, message->cause);
    if (type == RECORD_DELETE || type == RECORD_DLQ_DELETE)
        bytes_put_u8(out, message->removal);
    if (type == RECORD_NACK || type == RECORD_MOVE_TO_DLQ)
        put_optional(out, message->dead_order);
}

static void
put_lease(struct bytes *out, const struct record_lease *lease)
{
    bytes_put(out, lease->id.b, UUID_SIZE);
    bytes_put_u32(out, lease->lease);
    bytes_put_u64(out, lease->until_ms);
    bytes_put_u64(out, credential_pack(lease->credential));
    put_optional(out, lease->attempt);
}

static void
put_leases_over(struct bytes *out, const struct record_leases_over *over)
{
    bytes_put_u32(out, over->count);
    bytes_put_u64(out, over->order);
    put_optional(out, over->dead_order);
}

static void
put_return(struct bytes *out, const struct record_return *back)
{
    bytes_put(out, back->id.b, UUID_SIZE);
    bytes_put_u8(out, back->cause);
    bytes_put_u8(out, back->history_kind);
    bytes_put_u64(out, back->ready_ms);
    bytes_put_u64(out, back->order);
    put_optional(out, back->dead_order);
}

static void
put_bulk(struct bytes *out, enum record_type type, const struct record_bulk *bulk)
{
    bytes_put(out, bulk->first.b, UUID_SIZE);
    bytes_put(out, bulk->last.b, UUID_SIZE);
    bytes_put_u32(out, bulk->count);
    bytes_put_u8(out, bulk->states);
    bytes_put_u8(out, bulk->reasons);
    bytes_put_u8(out, (uint8_t)bulk->key.size);
    bytes_put_u64(out, bulk->before_ms);
    if (type == RECORD_REDRIVE)
        bytes_put_u64(out, bulk->order);
    else
        bytes_put_u8(out, bulk->removal);
    bytes_put_slice(out, bulk->key);
}

static void
put_row(struct bytes *out, uint64_t at_secs, const uint64_t *columns, int count)
{
    bytes_put_u64(out, at_secs);
    for (int i = 0; i < count; i++)
        bytes_put_u64(out, columns[i]);
}

static void
put_login(struct bytes *out, const struct record_login_set *set)
{
    uint8_t keeps = set->keep_until_ms != 0 ? RECORD_LOGIN_KEEPS : 0;
    bytes_put_u8(out, (uint8_t)(set->role | keeps));
    login_secret_encode(out, &set->login);
    if (keeps != 0)
        bytes_put_u64(out, set->keep_until_ms);
}

static void
put_fields(struct bytes *out, size_t fields_at, const struct record *record)
{
    switch (record->type) {
    case RECORD_NOOP:
    case RECORD_QUEUE_DELETE:
    case RECORD_TOPIC_CREATE:
    case RECORD_QUEUE_DEDICATE:
        break;
    case RECORD_EPOCH:
        bytes_put_u64(out, record->leader);
        break;
    case RECORD_FORMAT_VERSION:
        bytes_put_u32(out, record->format_version);
        break;
    case RECORD_EVENT:
        events_encode(out, &record->event);
        break;
    case RECORD_LOGGED_REPLIES:
        bytes_put_u64(out, record->logged_replies.gateway);
        bytes_put_slice(out, record->logged_replies.items);
        break;
    case RECORD_ACCESS_SET:
        access_encode(out, &record->access);
        break;
    case RECORD_ACCESS_DELETE:
        access_id_encode(out, record->access.id);
        break;
    case RECORD_QUEUE_CREATE:
        put_create(out, &record->create);
        break;
    case RECORD_LOGIN_SET:
        put_login(out, &record->login);
        break;
    case RECORD_QUEUE_FENCE:
        fence_encode(out, &record->fence);
        break;
    case RECORD_QUEUE_PAUSE:
        bytes_put_u8(out, record->is_paused);
        break;
    case RECORD_METADATA_SET:
        bytes_put_slice(out, record->metadata);
        break;
    case RECORD_SETTINGS_SET:
        put_settings(out, &record->settings);
        break;
    case RECORD_PUBLISH:
        record_publish_put(out, fields_at, &record->publish);
        break;
    case RECORD_ASSIGN:
    case RECORD_ACK:
    case RECORD_NACK:
    case RECORD_DELETE:
    case RECORD_MOVE_TO_DLQ:
    case RECORD_DLQ_DELETE:
        put_message(out, record->type, &record->message);
        break;
    case RECORD_SESSION_OPEN:
    case RECORD_SESSION_RESUME:
    case RECORD_SESSION_CAPACITY:
    case RECORD_SESSION_SAVE:
    case RECORD_SESSION_END:
    case RECORD_SESSION_RECEIVED:
    case RECORD_SESSION_CLOSE:
    case RECORD_SESSION_REATTACH:
        put_session(out, record->type, &record->session);
        break;
    case RECORD_LINK_OPEN:
        put_session(out, RECORD_SESSION_OPEN, &record->session);
        break;
    case RECORD_REASON:
        bytes_put(out, record->reason.id.b, UUID_SIZE);
        bytes_put_slice(out, record->reason.text);
        break;
    case RECORD_REDRIVE:
    case RECORD_PURGE:
        put_bulk(out, record->type, &record->bulk);
        break;
    case RECORD_LEASE:
    case RECORD_EXTEND:
        put_lease(out, &record->lease);
        break;
    case RECORD_LEASES_OVER:
        put_leases_over(out, &record->over);
        break;
    case RECORD_RETURN:
        put_return(out, &record->back);
        break;
    case RECORD_DEDUPS_FORGET:
    case RECORD_TOPIC_TRIM:
        bytes_put_u32(out, record->count);
        break;
    case RECORD_TASK_SET:
        task_encode(out, &record->task);
        break;
    case RECORD_TASK_STEP:
        bytes_put(out, record->step.id.b, UUID_SIZE);
        bytes_put_slice(out, record->step.moves);
        break;
    case RECORD_SUBSCRIPTION_SET:
    case RECORD_SUBSCRIPTION_SEEK:
    case RECORD_SUBSCRIPTION_DELETE:
        subscription_encode(out, record->type, &record->subscription);
        break;
    case RECORD_MATCHES:
        bytes_put_slice(out, record->matches);
        break;
    case RECORD_DAILY_TASKS:
        task_daily_encode(out, &record->daily_tasks);
        break;
    case RECORD_FEED:
        queue_number_put(out, record->feed.topic);
        bytes_put(out, record->feed.task.b, UUID_SIZE);
        cursor_encode(out, record->feed.cursor);
        bytes_put_u64(out, record->feed.order);
        bytes_put_u32(out, record->feed.count);
        bytes_put_slice(out, record->feed.messages);
        break;
    case RECORD_IMPORT_MESSAGE:
    case RECORD_IMPORT_PUBLISHED:
    case RECORD_TOPIC_POSITION:
        import_record_put(out, record);
        break;
    case RECORD_PAGE_OUT:
        record_page_out_put(out, &record->page_out);
        break;
    case RECORD_PAGE_IN:
        record_page_in_put(out, &record->page_in);
        break;
    case RECORD_SEGMENT_DROP:
        bytes_put_u8(out, record->segments_removal);
        bytes_put_slice(out, record->segments);
        break;
    case RECORD_LEDGER_ADD:
        ledger_removed_put(out, record->ledger.removed);
        bytes_put_u8(out, record->ledger.is_imported);
        break;
    case RECORD_PRODUCER_SET:
        record_producer_put(out, &record->producer);
        break;
    case RECORD_PRODUCER_DELETE:
        bytes_put(out, record->producer.id.b, UUID_SIZE);
        break;
    case RECORD_STATS_ROW:
        put_row(out, record->stats.at_secs, record->stats.columns, STATS_COLUMNS);
        break;
    case RECORD_USAGE_ROW:
        put_row(out, record->usage.at_secs, record->usage.columns, USAGE_COLUMNS);
        bytes_put_u8(out, record->usage.has_ipv4);
        break;
    case RECORD_STATS_SEAL:
        bytes_put_u64(out, record->stats_segment);
        break;
    case RECORD_HISTORY_TRIM:
        bytes_put_u64(out, record->before_day);
        bytes_put_u8(out, record->trim_usage);
        break;
    case RECORD_TYPE_COUNT:
        assert(record->type != RECORD_TYPE_COUNT);
    }
}

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define IS_SANITIZED true
#elif defined(__has_feature)
#define IS_SANITIZED (__has_feature(address_sanitizer) || __has_feature(thread_sanitizer))
#else
#define IS_SANITIZED false
#endif

static bool decodes_always = IS_SANITIZED;

void
record_decode_always(void)
{
    decodes_always = true;
}

static void
put_record(struct bytes *out, const struct record *record)
{
    size_t record_at = out->size;
    size_t fields_at = record_at + RECORD_HEADER_BYTES;
    uint8_t *header = bytes_extend(out, RECORD_HEADER_BYTES + sizeof(uint32_t));
    header[0] = (uint8_t)record->type;
    queue_number_put_at(out, header + RECORD_HEADER_BYTES, record->queue);
    put_fields(out, fields_at, record);
    put_u32(out->data + record_at + 1, (uint32_t)(out->size - fields_at));
}

/* Returns true if the bytes of out from record_at on decode as exactly one record. */
static bool
decodes_from(const struct bytes *out, size_t record_at)
{
    struct record decoded;
    struct entry_reader reader = {
        .reader = reader_of(slice_of(out->data + record_at, out->size - record_at)),
        .left = 1,
    };
    return entry_next(&reader, &decoded) == ST_OK && reader_done(&reader.reader);
}

bool
record_decodes(const struct record *record)
{
    struct bytes encoded = {.is_secret = true};
    if (!record_is_valid(record))
        return false;
    put_record(&encoded, record);
    bool decodes = decodes_from(&encoded, 0);
    bytes_fini(&encoded);
    return decodes;
}

void
entry_add(struct bytes *out, const struct record *record)
{
    size_t record_at = out->size;
    assert(record_at >= ENTRY_HEADER_BYTES);
    assert(record_is_valid(record) && "followers would reject this record");
    assert(!decodes_always || record->type != RECORD_PUBLISH ||
           record_publish_is_intact(&record->publish));
    put_record(out, record);
    assert(!decodes_always || decodes_from(out, record_at));
    put_u32(out->data + 4, entry_count(out) + 1);
}

/* --- Decoding ---
 *
 * Entries come from disks and peers, so the decoders never assert on their contents.
 * They reject a record that is too short, too long or not in its canonical form.
 * record_is_valid() checks the values. Nothing here checks a record against the state. */

enum status
entry_open(struct entry_reader *r, struct slice entry)
{
    struct reader in = reader_of(entry);
    uint8_t sync = read_u8(&in);
    uint8_t version = read_u8(&in);
    uint16_t reserved = read_u16(&in);
    uint32_t count = read_u32(&in);
    uint64_t timestamp_ms = read_u64(&in);
    if (in.bad)
        return ST_CORRUPT;
    if (version != RECORD_VERSION)
        return ST_VERSION;
    if (sync > 1 || reserved != 0 || timestamp_ms >= RECORD_TIME_LIMIT)
        return ST_CORRUPT;
    *r = (struct entry_reader){
        .reader = in, .timestamp_ms = timestamp_ms, .left = count, .is_sync = sync == 1};
    return ST_OK;
}

static void
read_id(struct reader *r, struct uuid *id)
{
    read_copy(r, id->b, UUID_SIZE);
}

void
login_secret_decode(struct reader *r, struct login_secret *ret_login)
{
    memset(ret_login, 0, sizeof *ret_login);
    ret_login->username_size = read_u8(r);
    if (ret_login->username_size > LIMIT_USERNAME_BYTES) {
        ret_login->username_size = 0;
        r->bad = true;
        return;
    }
    read_copy(r, ret_login->username, ret_login->username_size);
    read_copy(r, ret_login->salt, LOGIN_SALT_BYTES);
    read_copy(r, ret_login->hash, LOGIN_HASH_BYTES);
    ret_login->revocations = read_u32(r);
}

static enum status
get_create(struct reader *r, struct record_queue_create *create)
{
    uint8_t tier = read_u8(r);
    uint64_t name_size = read_varint(r);
    create->name = read_slice(r, name_size);
    /* Validate the queue's tier first, because decoding the settings uses the defaults
     * of that tier. */
    if (r->bad || tier > TIER_DEV)
        return ST_CORRUPT;
    create->tier = (enum queue_tier)tier;
    enum status status = settings_get(r, create->tier, create->settings);
    if (status != ST_OK)
        return status;
    for (int i = 0; i < ROLE_COUNT; i++)
        login_secret_decode(r, &create->logins[i]);
    create->owner = read_slice(r, reader_left(r));
    return ST_OK;
}

static void
get_login(struct reader *r, struct record_login_set *set)
{
    uint8_t first = read_u8(r);
    uint8_t role = first & (RECORD_LOGIN_KEEPS - 1);
    set->role = (enum login_role)role;
    login_secret_decode(r, &set->login);
    set->keep_until_ms = 0;
    if ((first & RECORD_LOGIN_KEEPS) == 0)
        return;
    set->keep_until_ms = read_u64(r);
    if (set->keep_until_ms == 0)
        r->bad = true;
}

static enum status
get_settings(struct reader *r, struct record_settings_set *set)
{
    uint8_t count = read_u8(r);
    if (count > SETTING_COUNT)
        return ST_CORRUPT;
    set->count = count;
    for (uint32_t i = 0; i < count; i++) {
        uint8_t id = read_u8(r);
        if (id >= SETTING_COUNT)
            return r->bad ? ST_CORRUPT : ST_VERSION;
        set->items[i].id = (enum setting_id)id;
        set->items[i].value = read_u64(r);
    }
    return ST_OK;
}

/* Reads a record's optional last field. Returns 0 if it is absent. */
static uint64_t
get_optional(struct reader *r)
{
    if (r->bad || reader_left(r) == 0)
        return 0;
    uint64_t value = read_u64(r);
    if (value == 0)
        r->bad = true;
    return value;
}

static void
get_session(struct reader *r, enum record_type type, struct record_session *session)
{
    session->session = read_u64(r);
    if (type == RECORD_SESSION_OPEN || type == RECORD_SESSION_RESUME)
        read_id(r, &session->id);
    if (type == RECORD_SESSION_OPEN || type == RECORD_SESSION_RESUME ||
        type == RECORD_SESSION_CAPACITY)
        session->capacity = read_u32(r);
    if (type == RECORD_SESSION_OPEN || type == RECORD_SESSION_RESUME)
        session->credential = credential_unpack(read_u64(r));
    if (type == RECORD_SESSION_END || type == RECORD_SESSION_CLOSE)
        session->order = read_u64(r);
}

static void
get_message(struct reader *r, enum record_type type, struct record_message *message)
{
    read_id(r, &message->id);
    if (type == RECORD_ASSIGN)
        message->session = read_u64(r);
    if (type == RECORD_MOVE_TO_DLQ)
        message->cause = read_u8(r);
    if (type == RECORD_DELETE || type == RECORD_DLQ_DELETE)
        message->removal = read_u8(r);
    if (type == RECORD_NACK || type == RECORD_MOVE_TO_DLQ)
        message->dead_order = get_optional(r);
}

static void
get_lease(struct reader *r, struct record_lease *lease)
{
    read_id(r, &lease->id);
    lease->lease = read_u32(r);
    lease->until_ms = read_u64(r);
    lease->credential = credential_unpack(read_u64(r));
    lease->attempt = get_optional(r);
}

static void
get_leases_over(struct reader *r, struct record_leases_over *over)
{
    over->count = read_u32(r);
    over->order = read_u64(r);
    over->dead_order = get_optional(r);
}

static void
get_return(struct reader *r, struct record_return *back)
{
    read_id(r, &back->id);
    back->cause = read_u8(r);
    back->history_kind = read_u8(r);
    back->ready_ms = read_u64(r);
    back->order = read_u64(r);
    back->dead_order = get_optional(r);
}

static void
get_bulk(struct reader *r, enum record_type type, struct record_bulk *bulk)
{
    bulk->is_redrive = type == RECORD_REDRIVE;
    read_id(r, &bulk->first);
    read_id(r, &bulk->last);
    bulk->count = read_u32(r);
    bulk->states = read_u8(r);
    bulk->reasons = read_u8(r);
    uint8_t key_size = read_u8(r);
    bulk->before_ms = read_u64(r);
    bulk->order = bulk->is_redrive ? read_u64(r) : 0;
    bulk->removal = bulk->is_redrive ? 0 : read_u8(r);
    bulk->key = read_slice(r, key_size);
}

enum status
topic_read_message(struct slice *bytes, struct record_publish *ret_publish)
{
    struct reader r = reader_of(*bytes);
    uint8_t type = read_u8(&r);
    uint32_t size = read_u32(&r);
    if (!r.bad && (type != RECORD_PUBLISH || size > LIMIT_ENTRY_BYTES))
        return ST_CORRUPT;
    struct slice fields = read_slice(&r, size);
    if (r.bad)
        return ST_AGAIN;
    struct reader in = reader_of(fields);
    if (queue_number_read(&in) == 0 || record_publish_get(&in, fields.data, ret_publish) != ST_OK ||
        !reader_done(&in) || !record_publish_is_valid(ret_publish) ||
        !ret_publish->location.is_archived)
        return ST_CORRUPT;
    *bytes = slice_of(r.at, reader_left(&r));
    return ST_OK;
}

static void
get_feed(struct reader *r, struct record_feed *feed)
{
    feed->topic = queue_number_read(r);
    read_id(r, &feed->task);
    feed->cursor = cursor_decode(r);
    feed->order = read_u64(r);
    feed->count = read_u32(r);
    feed->messages = read_slice(r, reader_left(r));
}

/* Reads the columns of a row and returns its time in seconds. */
static uint64_t
get_row(struct reader *r, uint64_t *columns, int count)
{
    uint64_t at_secs = read_u64(r);
    for (int i = 0; i < count; i++)
        columns[i] = read_u64(r);
    return at_secs;
}

static void
get_logged_replies(struct reader *r, struct record_logged_replies *logged_replies)
{
    logged_replies->gateway = read_u64(r);
    logged_replies->items = read_slice(r, reader_left(r));
}

static enum status
get_fields(struct reader *r, const uint8_t *fields, struct record *record)
{
    switch (record->type) {
    case RECORD_NOOP:
    case RECORD_QUEUE_DELETE:
    case RECORD_TOPIC_CREATE:
    case RECORD_QUEUE_DEDICATE:
        return ST_OK;
    case RECORD_EPOCH:
        record->leader = read_u64(r);
        return ST_OK;
    case RECORD_FORMAT_VERSION:
        record->format_version = read_u32(r);
        return ST_OK;
    case RECORD_EVENT:
        events_decode(r, &record->event);
        return ST_OK;
    case RECORD_LOGGED_REPLIES:
        get_logged_replies(r, &record->logged_replies);
        return ST_OK;
    case RECORD_ACCESS_SET:
        access_decode(r, &record->access);
        return ST_OK;
    case RECORD_ACCESS_DELETE:
        access_id_decode(r, &record->access.id);
        return ST_OK;
    case RECORD_QUEUE_CREATE:
        return get_create(r, &record->create);
    case RECORD_LOGIN_SET:
        get_login(r, &record->login);
        return ST_OK;
    case RECORD_METADATA_SET:
        record->metadata = read_slice(r, reader_left(r));
        return ST_OK;
    case RECORD_QUEUE_FENCE:
        fence_decode(r, &record->fence);
        return ST_OK;
    case RECORD_QUEUE_PAUSE:
        record->is_paused = read_u8(r);
        return ST_OK;
    case RECORD_SETTINGS_SET:
        return get_settings(r, &record->settings);
    case RECORD_PUBLISH:
        return record_publish_get(r, fields, &record->publish);
    case RECORD_ASSIGN:
    case RECORD_ACK:
    case RECORD_NACK:
    case RECORD_DELETE:
    case RECORD_MOVE_TO_DLQ:
    case RECORD_DLQ_DELETE:
        get_message(r, record->type, &record->message);
        return ST_OK;
    case RECORD_SESSION_OPEN:
    case RECORD_SESSION_RESUME:
    case RECORD_SESSION_CAPACITY:
    case RECORD_SESSION_SAVE:
    case RECORD_SESSION_END:
    case RECORD_SESSION_RECEIVED:
    case RECORD_SESSION_CLOSE:
    case RECORD_SESSION_REATTACH:
        get_session(r, record->type, &record->session);
        return ST_OK;
    case RECORD_LINK_OPEN:
        get_session(r, RECORD_SESSION_OPEN, &record->session);
        return ST_OK;
    case RECORD_REASON:
        read_id(r, &record->reason.id);
        record->reason.text = read_slice(r, reader_left(r));
        return ST_OK;
    case RECORD_REDRIVE:
    case RECORD_PURGE:
        get_bulk(r, record->type, &record->bulk);
        return ST_OK;
    case RECORD_LEASE:
    case RECORD_EXTEND:
        get_lease(r, &record->lease);
        return ST_OK;
    case RECORD_LEASES_OVER:
        get_leases_over(r, &record->over);
        return ST_OK;
    case RECORD_RETURN:
        get_return(r, &record->back);
        return ST_OK;
    case RECORD_DEDUPS_FORGET:
    case RECORD_TOPIC_TRIM:
        record->count = read_u32(r);
        return ST_OK;
    case RECORD_TASK_SET:
        task_decode(r, &record->task);
        return ST_OK;
    case RECORD_TASK_STEP:
        read_id(r, &record->step.id);
        record->step.moves = read_slice(r, reader_left(r));
        return ST_OK;
    case RECORD_SUBSCRIPTION_SET:
    case RECORD_SUBSCRIPTION_SEEK:
    case RECORD_SUBSCRIPTION_DELETE:
        subscription_decode(r, record->type, &record->subscription);
        return ST_OK;
    case RECORD_MATCHES:
        record->matches = read_slice(r, reader_left(r));
        return ST_OK;
    case RECORD_DAILY_TASKS:
        task_daily_decode(r, &record->daily_tasks);
        return ST_OK;
    case RECORD_FEED:
        get_feed(r, &record->feed);
        return ST_OK;
    case RECORD_IMPORT_MESSAGE:
    case RECORD_IMPORT_PUBLISHED:
    case RECORD_TOPIC_POSITION:
        import_record_get(r, record);
        return ST_OK;
    case RECORD_PAGE_OUT:
        record_page_out_get(r, &record->page_out);
        return ST_OK;
    case RECORD_PAGE_IN:
        record_page_in_get(r, &record->page_in);
        return ST_OK;
    case RECORD_SEGMENT_DROP:
        record->segments_removal = read_u8(r);
        record->segments = read_slice(r, reader_left(r));
        return ST_OK;
    case RECORD_LEDGER_ADD:
        ledger_removed_get(r, record->ledger.removed);
        record->ledger.is_imported = read_u8(r);
        return ST_OK;
    case RECORD_PRODUCER_SET:
        record_producer_get(r, &record->producer);
        return ST_OK;
    case RECORD_PRODUCER_DELETE:
        read_id(r, &record->producer.id);
        return ST_OK;
    case RECORD_STATS_ROW:
        record->stats.at_secs = get_row(r, record->stats.columns, STATS_COLUMNS);
        return ST_OK;
    case RECORD_USAGE_ROW:
        record->usage.at_secs = get_row(r, record->usage.columns, USAGE_COLUMNS);
        record->usage.has_ipv4 = read_u8(r);
        return ST_OK;
    case RECORD_STATS_SEAL:
        record->stats_segment = read_u64(r);
        return ST_OK;
    case RECORD_HISTORY_TRIM:
        record->before_day = read_u64(r);
        record->trim_usage = read_u8(r);
        return ST_OK;
    case RECORD_TYPE_COUNT:
        break;
    }
    return ST_VERSION;
}

/* Handles a type byte that is not a known type. A skipped record becomes a NOOP. */
static enum status
pass_skipped(struct entry_reader *r, uint8_t type, struct record *ret_record)
{
    if (type <= RECORD_SKIPPED || type >= RECORD_SKIPPED + RECORD_TYPE_COUNT)
        return ST_VERSION;
    r->left--;
    ret_record->type = RECORD_NOOP;
    ret_record->queue = 0;
    return ST_OK;
}

enum status
entry_next(struct entry_reader *r, struct record *ret_record)
{
    if (r->reader.bad)
        return ST_CORRUPT;
    if (r->left == 0)
        return reader_done(&r->reader) ? ST_NOTFOUND : ST_CORRUPT;
    uint8_t type = read_u8(&r->reader);
    uint32_t size = read_u32(&r->reader);
    struct slice fields = read_slice(&r->reader, size);
    if (r->reader.bad)
        return ST_CORRUPT;
    if (type == 0 || type >= RECORD_TYPE_COUNT)
        return pass_skipped(r, type, ret_record);
    struct reader in = reader_of(fields);
    ret_record->type = (enum record_type)type;
    ret_record->queue = queue_number_read(&in);
    if (in.bad)
        return ST_CORRUPT;
    enum status status = get_fields(&in, fields.data, ret_record);
    if (status != ST_OK)
        return status;
    if (!reader_done(&in) || !record_is_valid(ret_record))
        return ST_CORRUPT;
    r->left--;
    return ST_OK;
}

bool
entry_next_of(struct entry_reader *r, enum record_type type, struct slice *ret_fields)
{
    const uint8_t *at = r->reader.at;
    for (; r->left > 0 && r->reader.end - at >= RECORD_HEADER_BYTES; r->left--) {
        struct slice fields = slice_of(at + RECORD_HEADER_BYTES, get_u32(at + 1));
        if (fields.size > (size_t)(r->reader.end - fields.data))
            break;
        if (*at == type) {
            r->reader.at = slice_end(fields);
            r->left--;
            *ret_fields = fields;
            return true;
        }
        at = slice_end(fields);
    }
    r->left = 0;
    return false;
}

bool
entry_next_logged_replies(struct entry_reader *r, struct record_logged_replies *ret_logged_replies)
{
    struct slice fields;
    if (!entry_next_of(r, RECORD_LOGGED_REPLIES, &fields))
        return false;
    struct reader in = reader_of(fields);
    (void)read_u32(&in); /* Skips the queue number, which is 0. */
    get_logged_replies(&in, ret_logged_replies);
    return true;
}
