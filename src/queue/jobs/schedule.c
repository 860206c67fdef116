/* Indexes, changes and encodes schedules. */
#include "queue/jobs/schedule.h"

#include "base/mem.h"
#include "base/text/cron.h"
#include "base/text/text.h"
#include "base/topic_name.h"
#include "encoding/json_attributes.h"
#include "queue/record/record_check.h"
#include "queue/record/record_codec.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/envelope.h"
#include "queue/undo_records.h"

/* Covers struct schedule, struct schedule_set and the fixed part of the encoding. */
#define FIXED_COST_BYTES 640

/* --- Indexes --- */

struct name_key {
    struct slice name;
    uint64_t queue;
};

static int
compare_name_key(const void *key, const struct tree_node *node)
{
    const struct name_key *k = key;
    const struct schedule *x = CONTAINER_OF(node, struct schedule, in_names);
    int order = slice_compare(k->name, x->fields.name);
    return order != 0 ? order : compare_u64(k->queue, x->queue->number);
}

static int
compare_names(const struct tree_node *a, const struct tree_node *b)
{
    const struct schedule *x = CONTAINER_OF(a, struct schedule, in_names);
    return compare_name_key(&(struct name_key){x->fields.name, x->queue->number}, b);
}

static int
compare_number_key(const void *key, const struct tree_node *node)
{
    return compare_u64(*(const uint64_t *)key,
                       CONTAINER_OF(node, struct schedule, in_numbers)->number);
}

static int
compare_numbers(const struct tree_node *a, const struct tree_node *b)
{
    return compare_number_key(&CONTAINER_OF(a, struct schedule, in_numbers)->number, b);
}

static int
compare_wakes(const struct tree_node *a, const struct tree_node *b)
{
    const struct schedule *x = CONTAINER_OF(a, struct schedule, in_wakes);
    const struct schedule *y = CONTAINER_OF(b, struct schedule, in_wakes);
    int order = compare_u64(x->wake_ms, y->wake_ms);
    return order != 0 ? order : compare_u64(x->number, y->number);
}

static int
compare_sets(const struct tree_node *a, const struct tree_node *b)
{
    return strcmp(CONTAINER_OF(a, struct schedule_set, in_state)->queue->name,
                  CONTAINER_OF(b, struct schedule_set, in_state)->queue->name);
}

void
schedules_init(struct state *s)
{
    tree_init(&s->schedules, compare_names);
    tree_init(&s->schedule_sets, compare_sets);
}

struct schedule *
schedule_find(const struct queue *q, struct slice name)
{
    struct name_key key = {name, q->number};
    struct tree_node *n = tree_find(&q->state->schedules, &key, compare_name_key);
    return n == NULL ? NULL : CONTAINER_OF(n, struct schedule, in_names);
}

struct schedule *
schedule_named(const struct state *s, struct slice name, uint64_t after_queue)
{
    struct name_key key = {name, after_queue};
    struct tree_node *n = tree_lower(&s->schedules, &key, true, compare_name_key);
    for (; n != NULL; n = tree_next(n)) {
        struct schedule *x = CONTAINER_OF(n, struct schedule, in_names);
        if (!slice_equal(x->fields.name, name))
            break;
        if (!x->queue->is_deleted)
            return x;
    }
    return NULL;
}

struct schedule *
schedule_after(const struct queue *q, uint64_t number)
{
    if (q->schedules == NULL)
        return NULL;
    struct tree_node *n = tree_lower(&q->schedules->by_number, &number, true, compare_number_key);
    return n == NULL ? NULL : CONTAINER_OF(n, struct schedule, in_numbers);
}

struct schedule *
schedule_first_to_wake(const struct queue *q)
{
    if (q->schedules == NULL)
        return NULL;
    return CONTAINER_OF(tree_first(&q->schedules->by_wake), struct schedule, in_wakes);
}

const struct schedule *
schedule_first_failing(const struct queue *q)
{
    if (q->schedules == NULL || list_is_empty(&q->schedules->failing))
        return NULL;
    return CONTAINER_OF(list_first(&q->schedules->failing), struct schedule, in_failing);
}

void
schedule_set_wake(struct schedule *x, uint64_t wake_ms)
{
    tree_remove(&x->queue->schedules->by_wake, &x->in_wakes);
    x->wake_ms = wake_ms;
    tree_insert(&x->queue->schedules->by_wake, &x->in_wakes);
}

/* Also frees a set that has become empty. */
void
schedules_index_queue(struct queue *q)
{
    struct schedule_set *set = q->schedules;
    if (set == NULL)
        return;
    bool is_listed = !q->is_deleted && set->by_number.count > 0;
    if (is_listed && !tree_is_linked(&set->in_state))
        tree_insert(&q->state->schedule_sets, &set->in_state);
    else if (!is_listed && tree_is_linked(&set->in_state))
        tree_remove(&q->state->schedule_sets, &set->in_state);
    if (set->by_number.count == 0) {
        mem_free(set);
        q->schedules = NULL;
    }
}

/* --- Changes --- */

uint64_t
schedule_cost_bytes(const struct schedule_fields *f)
{
    const struct schedule_definition *d = &f->definition;
    return FIXED_COST_BYTES + f->name.size + f->owner.size + d->cron.size + d->zone.size +
           d->body.size + d->key.size + d->kind.size + d->subject.size + d->attributes.size;
}

uint64_t
schedule_account(const struct schedule *x)
{
    return x->fields.owner.size > 0 ? account_id_of_key(x->fields.owner)
                                    : x->queue->tenant->account;
}

/* Adds the schedule's cost if sign is 1, and subtracts it if sign is UINT64_MAX. */
static void
charge(const struct schedule *x, uint64_t sign)
{
    struct state *s = x->queue->state;
    uint64_t bytes = sign * schedule_cost_bytes(&x->fields);
    s->metadata_bytes += bytes;
    account_add(&s->accounts, schedule_account(x), ACCOUNT_METADATA, bytes);
}

static void
link_schedule(struct schedule *x)
{
    struct queue *q = x->queue;
    const struct schedule_progress *p = &x->fields.progress;
    if (q->schedules == NULL) {
        q->schedules = mem_calloc(1, sizeof *q->schedules);
        q->schedules->queue = q;
        tree_init(&q->schedules->by_number, compare_numbers);
        tree_init(&q->schedules->by_wake, compare_wakes);
        list_init(&q->schedules->failing);
    }
    x->wake_ms = p->is_paused ? SCHEDULE_NEVER_MS : p->next_ms;
    tree_insert(&q->state->schedules, &x->in_names);
    tree_insert(&q->schedules->by_number, &x->in_numbers);
    tree_insert(&q->schedules->by_wake, &x->in_wakes);
    if (p->failure != 0 && !p->is_paused)
        list_push_back(&q->schedules->failing, &x->in_failing);
    charge(x, 1);
}

/* Replaces `old` with `now` in the indexes and accounts. Either may be NULL. */
static void
replace(struct queue *q, struct schedule *old, struct schedule *now)
{
    if (old != NULL) {
        tree_remove(&q->state->schedules, &old->in_names);
        tree_remove(&q->schedules->by_number, &old->in_numbers);
        tree_remove(&q->schedules->by_wake, &old->in_wakes);
        if (list_is_linked(&old->in_failing))
            list_remove(&old->in_failing);
        charge(old, UINT64_MAX);
    }
    if (now != NULL)
        link_schedule(now);
    schedules_index_queue(q);
}

static struct blob *
encode_to_blob(const struct schedule_fields *f)
{
    struct bytes out = {.version = FORMAT_VERSION_CURRENT};
    schedule_encode(&out, RECORD_SCHEDULE_SET, f);
    struct blob *encoded = blob_copy(slice_of(out.data, out.size));
    bytes_fini(&out);
    return encoded;
}

/* Takes ownership of the reference `encoded`. */
static struct schedule *
schedule_new(struct queue *q, uint64_t number, struct blob *encoded)
{
    struct schedule *x = mem_calloc(1, sizeof *x);
    struct reader r = reader_of(blob_slice(encoded));
    x->queue = q;
    x->number = number;
    x->snapshot_generation = q->state->snapshot_generation;
    x->encoded = encoded;
    r.version = FORMAT_VERSION_CURRENT;
    schedule_decode(&r, RECORD_SCHEDULE_SET, &x->fields);
    return x;
}

void
schedule_free(struct schedule *x)
{
    if (x != NULL)
        blob_put(x->encoded);
    mem_free(x);
}

void
schedules_fini(struct queue *q)
{
    for (struct schedule *x; (x = schedule_first_to_wake(q)) != NULL;) {
        replace(q, x, NULL);
        schedule_free(x);
    }
}

static uint64_t
next_number(const struct queue *q)
{
    if (q->schedules == NULL)
        return 1;
    return CONTAINER_OF(tree_last(&q->schedules->by_number), struct schedule, in_numbers)->number +
           1;
}

void
schedule_apply(struct state *s, struct queue *q, const struct record *record)
{
    const struct schedule_fields *f = &record->schedule;
    struct schedule *old = schedule_find(q, f->name);
    struct schedule *now = NULL;
    if (record->type == RECORD_SCHEDULE_SET) {
        now = schedule_new(q, old != NULL ? old->number : next_number(q), encode_to_blob(f));
    } else if (old == NULL) {
        return;
    } else if (record->type == RECORD_SCHEDULE_PROGRESS) {
        now = schedule_new(q, old->number, blob_get(old->encoded));
        now->fields.progress = f->progress;
        if (uuid_compare(&f->progress.last_id, &old->fields.progress.last_id) == 0) {
            now->found_segment = old->found_segment;
            now->found_number = old->found_number;
        }
    }
    if (old != NULL && s->snapshot != NULL)
        snapshot_touch_schedule(s->snapshot, old);
    replace(q, old, now);
    struct undo_record *undo = undo_log_add(s, UNDO_SCHEDULE);
    if (undo == NULL) {
        schedule_free(old);
        return;
    }
    undo->schedule.old = old;
    undo->schedule.now = now;
}

void
schedule_undo(struct schedule *old, struct schedule *now)
{
    replace(old != NULL ? old->queue : now->queue, now, old);
    schedule_free(now);
}

/* --- Encoding, as defined in man/holdfast-files.5 --- */

bool
schedule_name_is_valid(struct slice name)
{
    for (size_t i = 0; i < name.size; i++)
        if (!name_allows_byte(name.data[i]))
            return false;
    return name.size > 0 && name.size <= SCHEDULE_NAME_MAX_BYTES;
}

static bool
is_text(struct slice text, size_t max_bytes)
{
    return text.size <= max_bytes && utf8_is_valid(text);
}

static bool
attributes_are_valid(struct slice text)
{
    size_t size;
    return text.size == 0 || (is_text(text, SCHEDULE_ATTRIBUTES_MAX_BYTES) && text.data[0] == '{' &&
                              json_attributes_measure(text, &size) && size > 0);
}

static bool
definition_is_valid(const struct schedule_definition *d)
{
    bool has_timing = d->every_secs > 0
                          ? d->cron.size + d->zone.size == 0
                          : is_text(d->cron, CRON_TEXT_MAX_BYTES) && zone_name_is_valid(d->zone);
    return has_timing && is_text(d->body, SCHEDULE_BODY_MAX_BYTES) &&
           is_text(d->key, LIMIT_KEY_BYTES) && attributes_are_valid(d->attributes) &&
           labels_are_valid(&(struct labels){.kind = d->kind, .subject = d->subject});
}

bool
schedule_is_valid(enum record_type type, const struct schedule_fields *f)
{
    if (!schedule_name_is_valid(f->name))
        return false;
    if (type == RECORD_SCHEDULE_DELETE)
        return true;
    if ((f->progress.done_ms | f->progress.next_ms) >= RECORD_TIME_LIMIT)
        return false;
    return type == RECORD_SCHEDULE_PROGRESS ||
           ((f->owner.size == 0 || record_is_access_id(f->owner)) &&
            definition_is_valid(&f->definition));
}

static CODEC_INLINE void
code_schedule(struct record_codec c, enum record_type type, struct schedule_fields *f)
{
    CODE_SLICE(c, f->name, CODE_U8);
    if (type == RECORD_SCHEDULE_DELETE)
        return;
    CODE_U64(c, f->progress.done_ms);
    CODE_U64(c, f->progress.next_ms);
    CODE_U64(c, f->progress.published);
    CODE_U64(c, f->progress.skipped);
    code_uuid(c, &f->progress.last_id);
    CODE_U64(c, f->progress.last_sequence);
    CODE_U16(c, f->progress.failure);
    code_bool(c, &f->progress.is_paused);
    if (type == RECORD_SCHEDULE_PROGRESS)
        return;
    CODE_U32(c, f->definition.every_secs);
    code_bool(c, &f->definition.skips_overlap);
    CODE_SLICE(c, f->owner, CODE_U32);
    CODE_SLICE(c, f->definition.cron, CODE_U32);
    CODE_SLICE(c, f->definition.zone, CODE_U32);
    CODE_SLICE(c, f->definition.key, CODE_U32);
    CODE_SLICE(c, f->definition.kind, CODE_U32);
    CODE_SLICE(c, f->definition.subject, CODE_U32);
    CODE_SLICE(c, f->definition.body, CODE_U32);
    CODE_SLICE(c, f->definition.attributes, CODE_U32);
}

void
schedule_encode(struct bytes *out, enum record_type type, const struct schedule_fields *f)
{
    code_schedule(ENCODER(out), type, (struct schedule_fields *)f);
}

void
schedule_decode(struct reader *r, enum record_type type, struct schedule_fields *ret_fields)
{
    *ret_fields = (struct schedule_fields){.name.size = 0};
    code_schedule(DECODER(r), type, ret_fields);
}

void
snapshot_schedule_put(struct bytes *out, const struct schedule *x)
{
    queue_number_put(out, x->queue->number);
    bytes_put_u64(out, x->number);
    schedule_encode(out, RECORD_SCHEDULE_SET, &x->fields);
}

enum status
snapshot_schedule_get(struct queue *q, struct reader *r, uint64_t *digest)
{
    struct schedule_fields f;
    uint64_t number = read_u64(r);
    schedule_decode(r, RECORD_SCHEDULE_SET, &f);
    if (q == NULL || !reader_done(r) || !schedule_is_valid(RECORD_SCHEDULE_SET, &f) ||
        number == 0 || number >= RECORD_NUMBER_LIMIT || schedule_find(q, f.name) != NULL ||
        schedule_after(q, number - 1) != schedule_after(q, number))
        return ST_CORRUPT;
    struct schedule *x = schedule_new(q, number, encode_to_blob(&f));
    replace(q, NULL, x);
    *digest += digest_schedule(x);
    return ST_OK;
}

uint64_t
digest_schedule(const struct schedule *x)
{
    struct bytes encoded = {0};
    snapshot_schedule_put(&encoded, x);
    return digest_mix_and_free(DIGEST_SEED, &encoded);
}
