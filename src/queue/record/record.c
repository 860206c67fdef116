/* Encodes and decodes log records. man/holdfast-files.5 defines the encodings, and
 * changing them requires a new format version (queue/record/format_version.h).
 *
 * code_fields() describes each record type once for both directions (queue/record/record_codec.h).
 * entry_add() asserts record_is_valid(), so encoding cannot fail. A record's size is filled in
 * after its fields have been written. */
#include "queue/record/record.h"

#include "base/limits.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/events.h"
#include "queue/fence.h"
#include "queue/import.h"
#include "queue/jobs/schedule.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/drops.h"
#include "queue/message/ledger.h"
#include "queue/message/message_history.h"
#include "queue/message/outcomes.h"
#include "queue/policy.h"
#include "queue/record/early_layout.h"
#include "queue/record/record_check.h"
#include "queue/record/record_codec.h"
#include "queue/stats_extremes.h"
#include "queue/task.h"
#include "queue/tenant/access.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"

#include <assert.h>
#include <string.h>

const char *
record_type_name(enum record_type type)
{
    static const char *const names[RECORD_TYPE_COUNT] = {
#define RECORD(TYPE, number, since, name, SUBJECT) [number] = (name),
#include "queue/record/records.def"
#undef RECORD
    };
    return type < RECORD_TYPE_COUNT && names[type] != NULL ? names[type] : "unknown";
}

/* Returns the format version that introduced a type, or 0 for an unknown type. */
static inline unsigned
type_since(enum record_type type)
{
    static const uint8_t versions[RECORD_TYPE_COUNT] = {
#define RECORD(TYPE, number, since, name, SUBJECT) [number] = (since),
#include "queue/record/records.def"
#undef RECORD
    };
    return versions[type];
}

static void
code_producer(struct record_codec c, struct record_producer *producer)
{
    code_uuid(c, &producer->id);
    CODE_U64(c, producer->generation);
    CODE_U64(c, producer->used_ms);
    CODE_U64(c, producer->forgotten);
    CODE_U64(c, producer->account);
}

void
record_producer_put(struct bytes *out, const struct record_producer *producer)
{
    code_producer(ENCODER(out), (struct record_producer *)producer);
}

void
record_producer_get(struct reader *r, struct record_producer *ret_producer)
{
    code_producer(DECODER(r), ret_producer);
}

void
entry_begin(struct bytes *out, uint32_t format_version, uint64_t timestamp_ms)
{
    assert(out->size == 0);
    assert(timestamp_ms < RECORD_TIME_LIMIT);
    out->version = (uint8_t)format_version;
    bytes_put_u8(out, 0);
    bytes_put_u8(out, out->version);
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

/* queue.logins keeps this encoding in memory, and snapshots and the digest use those bytes. A later
 * format version therefore cannot add a field here with CODE_SINCE(). */
static void
code_login_secret(struct record_codec c, struct login_secret *login)
{
    CODE_U8(c, login->username_size);
    if (!code_require(c, login->username_size <= LIMIT_USERNAME_BYTES))
        login->username_size = 0;
    code_raw(c, login->username, login->username_size);
    code_raw(c, login->salt, LOGIN_SALT_BYTES);
    code_raw(c, login->hash, LOGIN_HASH_BYTES);
    const uint32_t has_issuer = UINT32_C(1) << 31;
    uint32_t word =
        (login->revocations & ~has_issuer) | (login->issuer != KEY_NONE ? has_issuer : 0);
    CODE_U32(c, word);
    if (c.is_decoding)
        login->revocations = word & ~has_issuer;
    if ((word & has_issuer) != 0) {
        CODE_U32(c, login->issuer);
        code_require(c, login->issuer != KEY_NONE);
    }
}

void
login_secret_encode(struct bytes *out, const struct login_secret *login)
{
    code_login_secret(ENCODER(out), (struct login_secret *)login);
}

void
login_secret_decode(struct reader *r, struct login_secret *ret_login)
{
    memset(ret_login, 0, sizeof *ret_login);
    code_login_secret(DECODER(r), ret_login);
}

static enum status
code_create(struct record_codec c, struct record_queue_create *create)
{
    CODE_U8(c, create->tier);
    CODE_SLICE(c, create->name, CODE_VARINT);
    if (c.is_decoding) {
        /* The tier must be valid here, because it selects the defaults of the settings. */
        if (c.in->bad || create->tier > TIER_DEV)
            return ST_CORRUPT;
        enum status status = settings_get(c.in, create->tier, create->settings);
        if (status != ST_OK)
            return status;
    } else {
        settings_put(c.out, create->tier, create->settings);
    }
    for (int i = 0; i < ROLE_COUNT; i++)
        CODE_WITH(c, login_secret_encode, login_secret_decode, &create->logins[i]);
    CODE_SLICE(c, create->metadata, CODE_VARINT);
    code_rest(c, &create->owner);
    return ST_OK;
}

static enum status
code_settings(struct record_codec c, struct record_settings_set *set)
{
    CODE_U8(c, set->count);
    if (!code_require(c, set->count <= SETTING_COUNT))
        return ST_CORRUPT;
    for (uint32_t i = 0; i < set->count; i++) {
        CODE_U8(c, set->items[i].id);
        if (!code_require(c, set->items[i].id < SETTING_COUNT) ||
            !code_require_version(c, setting_info(set->items[i].id)->since))
            return ST_VERSION;
        CODE_U64(c, set->items[i].value);
    }
    return ST_OK;
}

/* Codes a record's optional last field, such as dead_order. The field is omitted if it is 0. */
static CODEC_INLINE void
code_optional(struct record_codec c, uint64_t *field)
{
    if (c.is_decoding ? reader_left(c.in) > 0 : *field != 0) {
        CODE_U64(c, *field);
        code_require(c, *field != 0);
    } else if (c.is_decoding) {
        *field = 0;
    }
}

/* Works like code_optional() for the name of a consumer. */
static CODEC_INLINE void
code_consumer_name(struct record_codec c, struct slice *name)
{
    if (c.is_decoding ? reader_left(c.in) > 0 : name->size > 0) {
        CODE_SLICE(c, *name, CODE_U8);
        code_require(c, name->size <= CONSUMER_NAME_BYTES && msg_history_is_text(*name));
    } else if (c.is_decoding) {
        *name = slice_of(NULL, 0);
    }
}

static CODEC_INLINE void
code_session(struct record_codec c, enum record_type type, struct record_session *session)
{
    CODE_U64(c, session->session);
    if (type == RECORD_SESSION_OPEN || type == RECORD_SESSION_RESUME)
        code_uuid(c, &session->id);
    if (type == RECORD_SESSION_OPEN || type == RECORD_SESSION_RESUME ||
        type == RECORD_SESSION_CAPACITY)
        CODE_U32(c, session->capacity);
    if (type == RECORD_SESSION_OPEN || type == RECORD_SESSION_RESUME) {
        code_credential(c, &session->credential);
        code_consumer_name(c, &session->name);
    }
    if (type == RECORD_SESSION_END || type == RECORD_SESSION_CLOSE)
        CODE_U64(c, session->order);
}

static CODEC_INLINE void
code_message(struct record_codec c, enum record_type type, struct record_message *message)
{
    code_uuid(c, &message->id);
    if (type == RECORD_ASSIGN)
        CODE_U64(c, message->session);
    if (type == RECORD_MOVE_TO_DLQ)
        CODE_U8(c, message->cause);
    if (type == RECORD_DELETE || type == RECORD_DLQ_DELETE)
        CODE_U8(c, message->removal);
    if (type == RECORD_NACK || type == RECORD_MOVE_TO_DLQ)
        code_optional(c, &message->dead_order);
    if (type == RECORD_DLQ_DELETE)
        code_optional(c, &message->is_unattended);
    if (type == RECORD_ACK || type == RECORD_DELETE)
        code_consumer_name(c, &message->consumer);
}

static CODEC_INLINE void
code_lease(struct record_codec c, struct record_lease *lease)
{
    code_uuid(c, &lease->id);
    CODE_U32(c, lease->lease);
    CODE_U64(c, lease->until_ms);
    code_credential(c, &lease->credential);
    code_optional(c, &lease->attempt);
}

static CODEC_INLINE void
code_leases_over(struct record_codec c, struct record_leases_over *over)
{
    CODE_U32(c, over->count);
    CODE_U64(c, over->order);
    code_optional(c, &over->dead_order);
}

static CODEC_INLINE void
code_return(struct record_codec c, struct record_return *back)
{
    code_uuid(c, &back->id);
    CODE_U8(c, back->cause);
    CODE_U8(c, back->history_kind);
    CODE_U64(c, back->ready_ms);
    CODE_U64(c, back->order);
    code_optional(c, &back->dead_order);
}

static void
code_bulk_removal(struct record_codec c, uint8_t *removal)
{
    CODE_U8(c, *removal);
    if (*removal == REMOVED_PURGED)
        code_require_version(c, TRASH_SINCE);
}

static void
code_bulk(struct record_codec c, enum record_type type, struct record_bulk *bulk)
{
    if (c.is_decoding)
        *bulk = (struct record_bulk){.is_redrive = type == RECORD_REDRIVE};
    code_uuid(c, &bulk->first);
    code_uuid(c, &bulk->last);
    CODE_U32(c, bulk->count);
    CODE_U8(c, bulk->states);
    CODE_U8(c, bulk->reasons);
    CODE_U8(c, bulk->key.size);
    CODE_U64(c, bulk->before_ms);
    if (type == RECORD_REDRIVE)
        CODE_U64(c, bulk->order);
    else
        code_bulk_removal(c, &bulk->removal);
    code_slice_data(c, &bulk->key);
}

static void
code_backup_status(struct record_codec c, struct backup_status *status)
{
    CODE_U64(c, status->last_ms);
    CODE_U64(c, status->max_age_ms);
    CODE_U64(c, status->expected_ms);
}

static void
code_time_offset(struct record_codec c, struct time_offset *offset)
{
    CODE_U64(c, offset->ms);
    CODE_U64(c, offset->stepped_ms);
    CODE_U64(c, offset->stepped_to_ms);
}

static void
code_row(struct record_codec c, uint64_t *at_secs, uint64_t *columns, int count)
{
    CODE_U64(c, *at_secs);
    for (int i = 0; i < count; i++)
        CODE_U64(c, columns[i]);
}

static void
code_login(struct record_codec c, struct record_login_set *set)
{
    uint8_t first = 0;
    if (!c.is_decoding)
        first = (uint8_t)(set->role | (set->keep_until_ms != 0 ? RECORD_LOGIN_KEEPS : 0));
    CODE_U8(c, first);
    if (c.is_decoding)
        set->role = (enum login_role)(first & (RECORD_LOGIN_KEEPS - 1));
    CODE_WITH(c, login_secret_encode, login_secret_decode, &set->login);
    code_optional(c, &set->keep_until_ms);
    code_require(c, (set->keep_until_ms != 0) == ((first & RECORD_LOGIN_KEEPS) != 0));
}

static CODEC_INLINE void
code_logged_replies(struct record_codec c, struct record_logged_replies *replies)
{
    CODE_U64(c, replies->gateway);
    code_rest(c, &replies->items);
}

/* Codes the fields after the queue number, which occupies the preceding number_bytes bytes. Only
 * decoding can fail. */
static CODEC_INLINE enum status
code_fields(struct record_codec c, size_t number_bytes, struct record *record)
{
    switch (record->type) {
    case RECORD_NOOP:
    case RECORD_TOPIC_CREATE:
    case RECORD_QUEUE_DEDICATE:
        return ST_OK;
    case RECORD_QUEUE_DELETE:
        CODE_SINCE(c, TRASH_SINCE, CODE_U8, record->trash_cause);
        return ST_OK;
    case RECORD_BIN_CREATE:
        code_rest(c, &record->exchange);
        return ST_OK;
    case RECORD_TRASH_STATUS:
        CODE_WITH(c, trash_status_put, trash_status_get, &record->trash_status);
        return ST_OK;
    case RECORD_BIN_NOTE:
        CODE_U8(c, record->bin_note.kind);
        CODE_VARINT(c, record->bin_note.topic);
        CODE_VARINT(c, record->bin_note.end);
        code_rest(c, &record->bin_note.key);
        return ST_OK;
    case RECORD_BIN_EDIT:
        CODE_VARINT(c, record->bin_edit.restored_to);
        code_rest(c, &record->bin_edit.removed);
        return ST_OK;
    case RECORD_EPOCH:
        CODE_U64(c, record->leader);
        CODE_U64(c, record->history);
        return ST_OK;
    case RECORD_TRANSFER:
        CODE_U8(c, record->is_transferring);
        return ST_OK;
    case RECORD_BACKUP_STATUS:
        code_backup_status(c, &record->backup);
        return ST_OK;
    case RECORD_TIME_OFFSET:
        code_time_offset(c, &record->time_offset);
        return ST_OK;
    case RECORD_FORMAT_VERSION:
        CODE_U32(c, record->format_version);
        return ST_OK;
    case RECORD_EVENT:
        CODE_WITH(c, events_encode, events_decode, &record->event);
        return ST_OK;
    case RECORD_LOGGED_REPLIES:
        code_logged_replies(c, &record->logged_replies);
        return ST_OK;
    case RECORD_POLICY_SET:
        CODE_WITH(c, policy_encode, policy_decode, &record->policy);
        return ST_OK;
    case RECORD_ACCESS_SET:
        CODE_WITH(c, access_encode, access_decode, &record->access);
        return ST_OK;
    case RECORD_ACCESS_USED:
        CODE_SLICE(c, record->access.id, CODE_U8);
        CODE_U64(c, record->access.used_ms);
        return ST_OK;
    case RECORD_ACCESS_DELETE:
        CODE_SLICE(c, record->access.id, CODE_U8);
        return ST_OK;
    case RECORD_QUEUE_CREATE:
        return code_create(c, &record->create);
    case RECORD_LOGIN_SET:
        code_login(c, &record->login);
        return ST_OK;
    case RECORD_QUEUE_FENCE:
        CODE_WITH(c, fence_encode, fence_decode, &record->fence);
        return ST_OK;
    case RECORD_QUEUE_PAUSE:
        CODE_U8(c, record->is_paused);
        return ST_OK;
    case RECORD_SCHEDULE_SET:
    case RECORD_SCHEDULE_PROGRESS:
    case RECORD_SCHEDULE_DELETE:
        CODE_WITH(c, schedule_encode, schedule_decode, record->type, &record->schedule);
        return ST_OK;
    case RECORD_METADATA_SET:
        code_rest(c, &record->metadata);
        return ST_OK;
    case RECORD_SETTINGS_SET:
        return code_settings(c, &record->settings);
    case RECORD_PUBLISH:
        if (c.is_decoding)
            return record_publish_get(c.in, c.in->at - number_bytes, &record->publish);
        record_publish_put(c.out, c.out->size - number_bytes, &record->publish);
        return ST_OK;
    case RECORD_ASSIGN:
    case RECORD_ACK:
    case RECORD_NACK:
    case RECORD_DELETE:
    case RECORD_MOVE_TO_DLQ:
    case RECORD_DLQ_DELETE:
        code_message(c, record->type, &record->message);
        return ST_OK;
    case RECORD_SESSION_OPEN:
    case RECORD_SESSION_RESUME:
    case RECORD_SESSION_CAPACITY:
    case RECORD_SESSION_SAVE:
    case RECORD_SESSION_END:
    case RECORD_SESSION_RECEIVED:
    case RECORD_SESSION_CLOSE:
    case RECORD_SESSION_REATTACH:
        code_session(c, record->type, &record->session);
        return ST_OK;
    case RECORD_LINK_OPEN:
        code_session(c, RECORD_SESSION_OPEN, &record->session);
        return ST_OK;
    case RECORD_IMPORT_OUTCOMES:
        code_rest(c, &record->outcomes);
        return ST_OK;
    case RECORD_DISCARD_REASON:
    case RECORD_REASON:
        code_uuid(c, &record->reason.id);
        code_rest(c, &record->reason.text);
        return ST_OK;
    case RECORD_REDRIVE:
    case RECORD_PURGE:
        code_bulk(c, record->type, &record->bulk);
        return ST_OK;
    case RECORD_LEASE:
    case RECORD_EXTEND:
        code_lease(c, &record->lease);
        return ST_OK;
    case RECORD_LEASES_OVER:
        code_leases_over(c, &record->over);
        return ST_OK;
    case RECORD_RETURN:
        code_return(c, &record->back);
        return ST_OK;
    case RECORD_RESCHEDULE:
        code_uuid(c, &record->message.id);
        CODE_U64(c, record->message.ready_ms);
        return ST_OK;
    case RECORD_WITHDRAWN_SET:
        CODE_WITH(c, withdrawn_encode, withdrawn_decode, &record->withdrawn);
        return ST_OK;
    case RECORD_WITHDRAWN_END:
        CODE_U64(c, record->withdrawn.session);
        code_uuid(c, &record->withdrawn.id);
        return ST_OK;
    case RECORD_JOBS_DELETE:
        code_rest(c, &record->jobs);
        return ST_OK;
    case RECORD_DEDUPS_FORGET:
    case RECORD_TOPIC_TRIM:
        CODE_U32(c, record->count);
        return ST_OK;
    case RECORD_TASK_SET:
        CODE_WITH(c, task_encode, task_decode, &record->task);
        return ST_OK;
    case RECORD_TASK_STEP:
        code_uuid(c, &record->step.id);
        code_rest(c, &record->step.moves);
        return ST_OK;
    case RECORD_SUBSCRIPTION_SET:
    case RECORD_SUBSCRIPTION_EDIT:
    case RECORD_SUBSCRIPTION_SEEK:
    case RECORD_SUBSCRIPTION_DELETE:
        CODE_WITH(c, subscription_encode, subscription_decode, record->type, &record->subscription);
        return ST_OK;
    case RECORD_ROUTE:
        code_rest(c, &record->route);
        return ST_OK;
    case RECORD_MATCHES:
        code_rest(c, &record->matches);
        return ST_OK;
    case RECORD_DAILY_TASKS:
        CODE_WITH(c, task_daily_encode, task_daily_decode, &record->daily_tasks);
        return ST_OK;
    case RECORD_FEED:
        CODE_QUEUE_NUMBER(c, record->feed.topic);
        code_uuid(c, &record->feed.task);
        code_cursor(c, &record->feed.cursor);
        CODE_U64(c, record->feed.order);
        CODE_U32(c, record->feed.count);
        code_rest(c, &record->feed.messages);
        return ST_OK;
    case RECORD_IMPORT_MESSAGE:
    case RECORD_IMPORT_PUBLISHED:
    case RECORD_TOPIC_POSITION:
        import_record_code(c, record);
        return ST_OK;
    case RECORD_PAGE_OUT:
        record_page_out_code(c, &record->page_out);
        return ST_OK;
    case RECORD_PAGE_IN:
        record_page_in_code(c, &record->page_in);
        return ST_OK;
    case RECORD_SEGMENT_DROP:
        code_bulk_removal(c, &record->segments_removal);
        code_rest(c, &record->segments);
        return ST_OK;
    case RECORD_LEDGER_ADD:
        CODE_WITH(c, ledger_removed_put, ledger_removed_get, record->ledger.removed);
        CODE_WITH(c, drops_put, drops_get, &record->ledger.drops);
        CODE_U8(c, record->ledger.is_imported);
        CODE_U64(c, record->ledger.failed);
        CODE_SINCE(c, STATS_EXTREMES_SINCE, CODE_U64, record->ledger.lost_consumers);
        return ST_OK;
    case RECORD_PRODUCER_SET:
        code_producer(c, &record->producer);
        return ST_OK;
    case RECORD_PRODUCER_DELETE:
        code_uuid(c, &record->producer.id);
        return ST_OK;
    case RECORD_STATS_ROW:
        code_row(c, &record->stats.at_secs, record->stats.columns, STATS_COLUMNS);
        CODE_U64(c, record->stats.lag);
        CODE_U64(c, record->stats.polls);
        for (enum stats_count i = 0; i < STATS_COUNTS; i++)
            CODE_U64(c, record->stats.totals[i]);
        for (enum stats_level i = 0; i < STATS_LEVELS; i++)
            CODE_SINCE(c, STATS_EXTREMES_SINCE, CODE_U64, record->stats.swings[i]);
        return ST_OK;
    case RECORD_USAGE_ROW:
        code_row(c, &record->usage.at_secs, record->usage.columns, USAGE_COLUMNS);
        CODE_U8(c, record->usage.has_ipv4);
        return ST_OK;
    case RECORD_STATS_SEAL:
        CODE_U64(c, record->stats_segment);
        return ST_OK;
    case RECORD_HISTORY_TRIM:
        CODE_U64(c, record->before_day);
        CODE_U8(c, record->trim_usage);
        return ST_OK;
    case RECORD_TYPE_COUNT:
        break;
    }
    assert(c.is_decoding);
    return ST_VERSION;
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
    if (FORMAT_VERSION_CURRENT > FORMAT_VERSION_FIRST)
        code_require_version(ENCODER(out), type_since(record->type));
    queue_number_put_at(out, header + RECORD_HEADER_BYTES, record->queue);
    (void)code_fields(ENCODER(out), out->size - fields_at, (struct record *)record);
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
    reader.reader.version = out->version;
    return entry_next(&reader, &decoded) == ST_OK && reader_done(&reader.reader);
}

enum status
record_check(const struct record *record, uint32_t format_version)
{
    struct bytes encoded = {.is_secret = true, .version = (uint8_t)format_version};
    if (!record_is_valid(record))
        return ST_CORRUPT;
    put_record(&encoded, record);
    enum status status = encoded.exceeds_version     ? ST_VERSION
                         : decodes_from(&encoded, 0) ? ST_OK
                                                     : ST_CORRUPT;
    bytes_fini(&encoded);
    return status;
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
    assert(!out->exceeds_version && "the cluster's format version does not allow this record");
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
    in.version = read_u8(&in);
    uint16_t reserved = read_u16(&in);
    uint32_t count = read_u32(&in);
    uint64_t timestamp_ms = read_u64(&in);
    if (in.bad)
        return ST_CORRUPT;
    if (in.version < FORMAT_VERSION_FIRST || in.version > FORMAT_VERSION_CURRENT)
        return ST_VERSION;
    if (sync > 1 || reserved != 0 || timestamp_ms >= RECORD_TIME_LIMIT)
        return ST_CORRUPT;
    *r = (struct entry_reader){
        .reader = in, .timestamp_ms = timestamp_ms, .left = count, .is_sync = sync == 1};
    return ST_OK;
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
    in.version = r->reader.version;
    ret_record->type = (enum record_type)type;
    ret_record->queue = queue_number_read(&in);
    if (FORMAT_VERSION_CURRENT > FORMAT_VERSION_FIRST)
        code_require_version(DECODER(&in), type_since(ret_record->type));
    if (in.bad)
        return ST_CORRUPT;
    enum status status = code_fields(DECODER(&in), (size_t)(in.at - fields.data), ret_record);
    if (status != ST_OK)
        return status;
    if (!reader_done(&in))
        return early_layout_decode(r, fields, ret_record);
    if (!record_is_valid(ret_record))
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
    in.version = r->reader.version;
    (void)read_u32(&in); /* Skips the queue number, which is 0. */
    code_logged_replies(DECODER(&in), ret_logged_replies);
    return true;
}
