/* Creates records on the leader and applies them on the follower. */
#include "rig.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "queue/backlog/stored_message.h"
#include "queue/message/bulk.h"
#include "queue/message/producer.h"
#include "queue/record/format_version.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

#define START_MS 1800000000000u

uint64_t
rig_random(struct rig *rig, uint64_t below)
{
    uint64_t z = rig->random += 0x9e3779b97f4a7c15u;
    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9u;
    z = (z ^ z >> 27) * 0x94d049bb133111ebu;
    return (z ^ z >> 31) % below;
}

void
rig_init(struct rig *rig, uint64_t seed)
{
    memset(rig, 0, sizeof *rig);
    rig->random = seed;
    rig->now_ms = START_MS;
    rig->a = state_new();
    rig->b = state_new();
    rig->a->format_version = rig->b->format_version = FORMAT_VERSION_CURRENT;
    rig->undo_log = undo_log_new();
    rig->a->undo_log = rig->undo_log;
}

void
rig_fini(struct rig *rig)
{
    state_free(rig->a);
    state_free(rig->b);
    undo_log_free(rig->undo_log);
    for (int i = 0; i < RIG_IN_FLIGHT_MAX; i++)
        bytes_fini(&rig->in_flight[i].bytes);
    bytes_fini(&rig->entry);
    rig_free_files(rig);
}

void
rig_begin(struct rig *rig)
{
    ck_assert(!rig->is_entry_open);
    rig->now_ms += rig_random(rig, 50);
    bytes_clear(&rig->entry);
    entry_begin(&rig->entry, FORMAT_VERSION_CURRENT, rig->now_ms);
    rig->a->outcomes.entry_ms = rig->now_ms;
    rig->is_entry_open = true;
}

void
rig_end(struct rig *rig)
{
    ck_assert(rig->is_entry_open && rig->in_flight_count < RIG_IN_FLIGHT_MAX);
    rig->index += 1 + rig_random(rig, 2);
    undo_log_mark(rig->a, rig->index, rig->now_ms);
    struct bytes *stored = &rig->in_flight[rig->in_flight_count].bytes;
    bytes_clear(stored);
    bytes_put(stored, rig->entry.data, rig->entry.size);
    rig->in_flight[rig->in_flight_count++].index = rig->index;
    rig->is_entry_open = false;
}

void
rig_log(struct rig *rig, const struct record *record)
{
    ck_assert(rig->is_entry_open);
    entry_add(&rig->entry, record);
}

void
rig_apply(struct rig *rig, const struct record *record)
{
    rig_log(rig, record);
    state_apply_record(rig->a, record, rig->now_ms);
}

void
rig_commit(struct rig *rig, uint32_t count)
{
    ck_assert(count <= rig->in_flight_count);
    if (count == 0)
        return;
    rig_watch_files(rig);
    for (uint32_t i = 0; i < count; i++) {
        struct slice entry = slice_of(rig->in_flight[i].bytes.data, rig->in_flight[i].bytes.size);
        state_apply(rig->b, rig->in_flight[i].index, entry);
    }
    undo_log_commit(rig->a, rig->in_flight[count - 1].index);
    ck_assert_uint_eq(rig->leader_changes, rig->follower_changes);
    for (uint32_t i = 0; i < count; i++)
        bytes_fini(&rig->in_flight[i].bytes);
    rig->in_flight_count -= count;
    memmove(&rig->in_flight[0], &rig->in_flight[count],
            rig->in_flight_count * sizeof rig->in_flight[0]);
    memset(&rig->in_flight[rig->in_flight_count], 0, count * sizeof rig->in_flight[0]);
}

void
rig_rollback(struct rig *rig)
{
    state_drop_volatile(rig->a);
    undo_log_rollback(rig->a);
    ck_assert(undo_log_is_empty(rig->undo_log));
    rig->in_flight_count = 0;
    rig->is_entry_open = false;
    rig->index = rig->b->applied;
    ck_assert_uint_eq(rig->a->applied, rig->b->applied);
    ck_assert_uint_eq(rig->a->timestamp_ms, rig->b->timestamp_ms);
}

void
rig_check(const struct state *s)
{
    char fault[STATE_FAULT_BYTES];
    ck_assert_msg(state_check(s, fault), "%s", fault);
}

struct uuid
rig_id(struct rig *rig)
{
    uint64_t n = rig->next_id++;
    return uuid7_make(rig->now_ms, (uint16_t)(n & 0xfff), n);
}

static struct login_secret
sample_login(const char *name)
{
    struct login_secret login = {0};
    login.username_size = (uint8_t)strlen(name);
    memcpy(login.username, name, login.username_size);
    memset(login.salt, 0x5a, sizeof login.salt);
    memset(login.hash, 0xa5, sizeof login.hash);
    return login;
}

struct queue *
rig_queue(struct rig *rig, const char *name, uint64_t max_tasks)
{
    struct record record = {.type = RECORD_QUEUE_CREATE, .queue = rig->a->next_queue};
    record.create.name = slice_from_text(name);
    settings_defaults(TIER_STANDARD, record.create.settings);
    record.create.settings[SETTING_MAX_TASKS] = max_tasks;
    record.create.settings[SETTING_KEY_MODE] = rig_random(rig, KEY_MODE_FAIR + 1);
    for (int i = 0; i < ROLE_COUNT; i++)
        record.create.logins[i] = sample_login("somebody");
    rig_apply(rig, &record);
    return state_queue_by_name(rig->a, slice_from_text(name));
}

/* The accounts take turns without using the random sequence. Two of them share a cache slot. */
uint64_t
rig_account(const struct rig *rig)
{
    static const uint64_t accounts[] = {0, 2, 2 + 2 * ACCOUNT_CACHE_SLOTS, ACCOUNT_ID_MAX};
    return accounts[(rig->now_ms + rig->a->messages_bytes) % 4];
}

struct message *
rig_publish(struct rig *rig, struct queue *q, uint8_t durability, const char *body)
{
    struct record record = {.type = RECORD_PUBLISH, .queue = q->number};
    struct record_publish *publish = &record.publish;
    publish->id = rig_id(rig);
    publish->order = q->next_order;
    publish->fields = message_fields_default();
    publish->fields.received_ms = rig->now_ms;
    publish->fields.delay_secs = rig_random(rig, 4) == 0 ? (uint32_t)rig_random(rig, 172801) : 0;
    publish->fields.durability = durability;
    publish->fields.account = rig_account(rig);
    const char *key = rig_random(rig, 3) == 0 ? "order-1234" : "";
    if (rig_random(rig, 3) == 0)
        key = "order-5";
    record_publish_set_body(publish, slice_from_text(key), slice_from_text(body));
    if (rig_random(rig, 4) == 0)
        record_publish_set_attributes(publish, 1, slice_from_text("{\"a\":\"b\"}"));
    const struct producer *p = producer_next(q, NULL);
    if (p != NULL && publish->fields.durability > 0) {
        uint64_t last = producer_last_seq(p);
        publish->producer =
            (struct producer_sequence){p->number, last + 1 + rig_random(rig, 2),
                                       rig_random(rig, 8) == 0 ? rig_random(rig, last + 1) : 0};
    }
    char dedup[8];
    if (durability > 0 && rig_random(rig, 2) == 0) {
        (void)snprintf(dedup, sizeof dedup, "id-%d", (int)rig_random(rig, 20));
        publish->dedup = slice_from_text(dedup);
    }
    if (durability > 0)
        rig_log(rig, &record);
    struct bytes joined = {0};
    bytes_put_slice(&joined, publish->body);
    bytes_put_slice(&joined, publish->key);
    bytes_put_slice(&joined, publish->attributes);
    struct blob *blob = blob_copy(slice_of(joined.data, joined.size));
    bytes_fini(&joined);
    return queue_publish(rig->a, q, publish, blob);
}

struct session *
rig_session(struct rig *rig, struct queue *q, uint32_t capacity)
{
    struct record record = {.type = RECORD_SESSION_OPEN, .queue = q->number};
    bool is_link = q->next_session % 4 == 0;
    if (is_link)
        record.type = RECORD_LINK_OPEN;
    record.session.session = q->next_session;
    record.session.id = rig_id(rig);
    record.session.capacity = capacity;
    rig_log(rig, &record);
    return session_open(rig->a, q, &record.session, is_link);
}

struct requeue
rig_requeue(const struct rig *rig, const struct queue *q)
{
    const struct queue *target = queue_dead_target(rig->a, q);
    return (struct requeue){
        .now_ms = rig->now_ms,
        .order = q->next_order,
        .dead_order = target == NULL ? 0 : target->next_order,
    };
}

void
rig_assign(struct rig *rig, struct message *m, struct session *x)
{
    struct record record = {.type = RECORD_ASSIGN, .queue = x->queue->number};
    record.message.id = m->id;
    record.message.session = x->number;
    if (m->fields.durability > 0) {
        rig_log(rig, &record);
    } else if (!x->has_received) {
        struct record received = {.type = RECORD_SESSION_RECEIVED, .queue = x->queue->number};
        received.session.session = x->number;
        rig_log(rig, &received);
        session_received(rig->a, x);
    }
    message_assign(rig->a, m, x, rig->now_ms);
}

struct session *
rig_full_link(struct rig *rig)
{
    rig_begin(rig);
    struct queue *q = rig_queue(rig, "q", 10);
    struct session *x = rig_session(rig, q, 1);
    while (!x->is_link)
        x = rig_session(rig, q, 1);
    for (int i = 0; i < LIMIT_LINK_CAPACITY; i++) {
        struct message *m = rig_publish(rig, q, 1, "x");
        if (i % 2 == 0)
            rig_assign(rig, m, x);
    }
    for (struct tree_node *n = tree_first(&q->messages); n != NULL; n = tree_next(n)) {
        struct message *m = CONTAINER_OF(n, struct message, in_ids);
        if (m->state == MESSAGE_WAITING)
            rig_assign(rig, m, x);
    }
    rig_end(rig);
    rig_commit(rig, 1);
    return x;
}

static void
fill_sample(struct record *record)
{
    record->session.session = 3;
    memset(&record->session.id, 0x11, sizeof record->session.id);
    record->session.capacity = 7;
    record->session.order = 99;
}

static void
fill_sample_publish(struct record_publish *publish)
{
    publish->id = uuid7_make(1796000000123u, 5, 77);
    publish->order = 42;
    publish->fields = message_fields_default();
    publish->fields.received_ms = 1796000000123u;
    publish->fields.delay_secs = 60;
    publish->fields.durability = 2;
    record_publish_set_body(publish, slice_from_text("k-1"), slice_from_text("Hello"));
}

static void
fill_sample_bulk(struct record *record)
{
    struct record_bulk *bulk = &record->bulk;
    bulk->first = uuid7_make(1796000000123u, 5, 77);
    bulk->last = uuid7_make(1796000000999u, 5, 77);
    bulk->count = 12;
    bulk->states = BULK_STATE_DEAD;
    bulk->reasons = 1u << DEAD_NACK | 1u << DEAD_MOVED;
    bulk->before_ms = 1796000007777u;
    bulk->key = slice_from_text("k-1");
    if (record->type == RECORD_REDRIVE) {
        bulk->is_redrive = true;
        bulk->order = 4711;
    }
}

static void
fill_sample_access(struct record_access *access)
{
    access->id = slice_from_text("billing");
    access->secrets[0] = slice_from_text("s3cret");
    access->secrets[1] = slice_from_text("older");
    access->until_ms = 1796000000123u;
    access->rules = slice_from_text("orders*:publish,consume *:inspect");
}

static void
fill_sample_paging(struct record *record)
{
    if (record->type == RECORD_PAGE_OUT)
        record->page_out = (struct record_page_out){
            .segment = 77,
            .offset = 120,
            .size_bytes = 240,
            .crc = 0x12345678,
            .stream = {BACKLOG_WAITING, 8, 3, "k-1"},
            .ids = slice_from_text("id of 16 letters"),
        };
    else if (record->type == RECORD_PAGE_IN)
        record->page_in =
            (struct record_page_in){.segment = 77, .front = {120, 1, 1796000030123u, 4711, {{0}}}};
    else
        record->segments = slice_from_text("8 bytes.");
}

static void
fill_sample_import(struct record *record)
{
    static uint8_t encoded[128];
    if (record->type == RECORD_IMPORT_PUBLISHED) {
        record->published = (struct record_published){.producer = 3, .seq = 4};
    } else if (record->type == RECORD_TOPIC_POSITION) {
        record->position = (struct record_topic_position){12, 1796000000123u, 1000};
    } else {
        struct queue q = {.number = 9};
        struct message m = {.fields = message_fields_default(),
                            .queue = &q,
                            .body = blob_new(0),
                            .state = MESSAGE_WAITING};
        struct bytes out = {0};
        (void)stored_message_put(&out, &m, 77, 0, 0);
        ck_assert_uint_le(out.size, sizeof encoded);
        memcpy(encoded, out.data, out.size);
        record->import = (struct record_import){4711, 2, 77, slice_of(encoded, out.size)};
        bytes_fini(&out);
        blob_put(m.body);
    }
}

bool
rig_is_type(int type)
{
    struct bytes out = {0};
    struct entry_reader reader;
    struct record record;
    entry_begin(&out, FORMAT_VERSION_CURRENT, 5);
    bytes_put_u8(&out, (uint8_t)type);
    bytes_put_u32(&out, 4);
    bytes_put_u32(&out, record_has_queue((enum record_type)type) ? 9 : 0);
    put_u32(out.data + 4, 1);
    ck_assert_int_eq(entry_open(&reader, slice_of(out.data, out.size)), ST_OK);
    enum status status = entry_next(&reader, &record);
    bytes_fini(&out);
    return status != ST_VERSION;
}

struct record
rig_sample(enum record_type type)
{
    struct record record;
    memset(&record, 0, sizeof record);
    record.type = type;
    record.queue = record_has_queue(type) ? 9 : 0;
    if (type == RECORD_EPOCH) {
        record.leader = 3;
    } else if (type == RECORD_BACKUP_STATUS) {
        record.backup = (struct backup_status){9000, 7000, 5000};
    } else if (type == RECORD_POLICY_SET) {
        record.policy = (struct record_policy){
            POLICY_OF_USER,          APPLY_TO_QUEUES,       -3,
            slice_from_text("shop"), slice_from_text("p"),  slice_from_text("^a"),
            slice_from_text(""),     slice_from_text("{}"), 0};
    } else if (type == RECORD_TRASH_STATUS) {
        record.trash_status = (struct trash_status){3, 7000, 5000};
    } else if (type == RECORD_BIN_CREATE) {
        record.exchange = slice_from_text("topics/jobs");
    } else if (type == RECORD_BIN_NOTE) {
        record.bin_note = (struct record_bin_note){BIN_NOTE_LAG, 4, 900, slice_from_text("key")};
    } else if (type == RECORD_BIN_EDIT) {
        record.bin_edit = (struct record_bin_edit){7, slice_of("\2\0\0\0", 4)};
    } else if (type == RECORD_TIME_OFFSET) {
        record.time_offset.ms = 40000;
    } else if (type == RECORD_FORMAT_VERSION) {
        record.format_version = FORMAT_VERSION_CURRENT;
    } else if (type == RECORD_ACCESS_SET || type == RECORD_ACCESS_DELETE ||
               type == RECORD_ACCESS_USED) {
        fill_sample_access(&record.access);
    } else if (type == RECORD_EVENT) {
        record.event = (struct record_event){.at_ms = 1796000000123u,
                                             .action = EVENT_DEAD_LETTERS,
                                             .queue = 1,
                                             .name = slice_from_text("orders"),
                                             .details = slice_from_text("\"count\":1")};
    } else if (type == RECORD_QUEUE_CREATE) {
        record.create.name = slice_from_text("orders");
        record.create.tier = TIER_DEV;
        settings_defaults(TIER_DEV, record.create.settings);
        for (int i = 0; i < ROLE_COUNT; i++)
            record.create.logins[i] = sample_login(i == 0 ? "p" : "someone-else");
    } else if (type == RECORD_LOGIN_SET) {
        record.login.role = ROLE_ADMIN;
        record.login.login = sample_login("admin");
        record.login.keep_until_ms = 1796000000123u;
    } else if (type == RECORD_METADATA_SET) {
        static const char map[] = "\0\1\0\0\0P\2\0\0\0{}\1\1\0\0\0t\1\0\0\0v";
        record.metadata = slice_of(map, sizeof map - 1);
    } else if (type == RECORD_SETTINGS_SET) {
        record.settings.count = 2;
        record.settings.items[0].id = SETTING_MAX_WS_MSG_LEN;
        record.settings.items[0].value = 1024;
        record.settings.items[1].id = SETTING_STATS_RETENTION_YRS;
        record.settings.items[1].value = 10;
    } else if (type == RECORD_PUBLISH) {
        fill_sample_publish(&record.publish);
    } else if (type == RECORD_SESSION_OPEN || record_subject(type) == SUBJECT_SESSION) {
        fill_sample(&record);
    } else if (type == RECORD_REDRIVE || type == RECORD_PURGE) {
        fill_sample_bulk(&record);
    } else if (type == RECORD_STATS_ROW) {
        record.stats.at_secs = 1796000000;
        for (int i = 0; i < STATS_COLUMNS; i++)
            record.stats.columns[i] = (uint64_t)i << (i * 7);
        record.stats.lag = 1;
        record.stats.polls = 2;
        record.stats.totals[STATS_FAILED] = 3;
    } else if (type == RECORD_USAGE_ROW) {
        record.usage.at_secs = 1796000000;
        record.usage.columns[USAGE_COLUMNS - 1] = UINT64_MAX;
        record.usage.has_ipv4 = 1;
    } else if (type == RECORD_LEDGER_ADD) {
        record.ledger = (struct record_ledger){{1, 2, 3}, {2, 7000, 9000, 1}, 1, 4, 0};
    } else if (type == RECORD_STATS_SEAL) {
        record.stats_segment = 77;
    } else if (type == RECORD_HISTORY_TRIM) {
        record.before_day = 20000;
        record.trim_usage = 1;
    } else if (type == RECORD_LEASE || type == RECORD_EXTEND) {
        record.lease.id = uuid7_make(1796000000123u, 5, 77);
        record.lease.lease = 3;
        record.lease.until_ms = 1796000030123u;
    } else if (type == RECORD_LINK_OPEN) {
        record.session.capacity = 10;
    } else if (type == RECORD_IMPORT_OUTCOMES) {
        static const uint8_t empty_chunk[] = {[16] = 0xea, 0x9a, 0x70, 0x42};
        record.outcomes = slice_of(empty_chunk, sizeof empty_chunk);
    } else if (type == RECORD_REASON || type == RECORD_DISCARD_REASON) {
        record.reason.text = slice_from_text("?"); /* The shortest valid text. */
    } else if (type == RECORD_WITHDRAWN_SET) {
        record.withdrawn = (struct withdrawn_fields){.session = 4, .delivered_ms = 7000};
    } else if (type == RECORD_JOBS_DELETE) {
        record.jobs = slice_of("twelve bytes\0\1a", JOB_HASH_BYTES + 3);
    } else if (type == RECORD_DEDUPS_FORGET || type == RECORD_TOPIC_TRIM) {
        record.count = 12;
    } else if (type == RECORD_SUBSCRIPTION_SET || type == RECORD_SUBSCRIPTION_SEEK ||
               type == RECORD_SUBSCRIPTION_DELETE || type == RECORD_SUBSCRIPTION_EDIT) {
        record.subscription = (struct subscription_fields){
            .queue = slice_from_text("q"),
            .id.b[UUID_SIZE - 1] = 4,
            .slot = 3,
            .options = {.language = 1, .filter = slice_from_text("a,b news/")},
            .position.is_behind = true};
    } else if (type >= RECORD_SCHEDULE_SET && type <= RECORD_SCHEDULE_DELETE) {
        record.schedule = (struct schedule_fields){
            .name = slice_from_text("abc"),
            .progress.next_ms = 1796000030123u,
            .definition = {.every_secs = 2,
                           .body = slice_from_text("tick"),
                           .attributes = slice_from_text("{\"a\":\"b\"}")}};
    } else if (type == RECORD_ROUTE) {
        record.route = slice_from_text("\5\1");
    } else if (type == RECORD_MATCHES) {
        record.matches = slice_from_text("\5");
    } else if (type == RECORD_QUEUE_FENCE) {
        record.fence = (struct queue_fence){FENCE_CLOSED, {{1}}, {{2}}};
    } else if (type == RECORD_DAILY_TASKS) {
        record.daily_tasks = (struct daily_tasks){20000, 1, 2};
    } else if (type == RECORD_PRODUCER_SET || type == RECORD_PRODUCER_DELETE) {
        record.producer = (struct record_producer){.id.b = {1}, .generation = 2};
    } else if (type == RECORD_FEED) {
        record.feed = (struct record_feed){.cursor = {4711, 12}, .count = 3};
    } else if (record_subject(type) == SUBJECT_SEGMENT) {
        fill_sample_paging(&record);
    } else if (type == RECORD_IMPORT_MESSAGE || type == RECORD_IMPORT_PUBLISHED ||
               type == RECORD_TOPIC_POSITION) {
        fill_sample_import(&record);
    } else if (type == RECORD_TASK_SET) {
        record.task = (struct queue_task){.total = 9, .key_size = 1, .target_name = "to"};
    } else if (type == RECORD_TASK_STEP) {
        record.step.moves = slice_of("id of 16 letters\7\0\0\0\0\0\0", 24);
    } else if (type == RECORD_LEASES_OVER) {
        record.over.count = 12;
        record.over.order = 4711;
    } else if (type == RECORD_RETURN) {
        record.back.id = uuid7_make(1796000000123u, 5, 77);
        record.back.ready_ms = 1796000030123u;
        record.back.order = 4711;
        record.back.dead_order = 815;
        record.back.cause = RETURN_UNSEEN;
    } else if (type != RECORD_NOOP && type != RECORD_QUEUE_DELETE) {
        record.message.id = uuid7_make(1796000000123u, 5, 77);
        record.message.session = type == RECORD_ASSIGN ? 3 : 0;
    }
    return record;
}
