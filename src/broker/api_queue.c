/* Calls about queues: making, changing, showing, deleting and listing them.
 *
 * A queue that is made here has no logins: the WebSocket door opens when an operator
 * makes them ('holdfastctl login rotate'). */
#include "broker/api.h"

#include "base/mem.h"
#include "broker/access.h"
#include "broker/internal.h"
#include "broker/operate.h"

#include <string.h>

static struct slice
queue_name(const struct call *call)
{
    return slice_of(call->queue, call->queue_size);
}

/* What a status of broker/operate.c means to clients. */
static unsigned
code_of(enum status status)
{
    switch (status) {
    case ST_OK:
        return 0;
    case ST_NOTFOUND:
        return FAILURE_NO_QUEUE;
    case ST_FULL:
        return FAILURE_NO_ROOM;
    case ST_CONFLICT:
        return FAILURE_IN_USE;
    case ST_RANGE:
    case ST_EXISTS:
    case ST_INVALID:
        return FAILURE_SETTING;
    case ST_VERSION:
    case ST_AGAIN:
    case ST_NOMEM:
    case ST_NOTLEADER:
    case ST_CLOSED:
    case ST_TIMEOUT:
    case ST_DENIED:
    case ST_CORRUPT:
    case ST_IO:
        break;
    }
    return FAILURE_INTERNAL;
}

static void
finish(struct broker *b, struct call *call, unsigned code, uint64_t batch)
{
    if (code != 0)
        call_refuse(b, call, code);
    else
        call_answer(b, call, batch);
}

/* Whom the call names for dead letters, among its settings. False: there is no such
 * queue, or it is the queue itself. */
static bool
add_target(const struct broker *b, struct call *call)
{
    struct slice name = slice_of(call->target, call->target_size);
    const struct queue *target =
        name.size == 0 ? NULL : state_queue_by_name(b->state, name);
    if (!call->has_dead_letters_to)
        return true;
    if (name.size > 0 && (target == NULL || target->topic != NULL ||
                          slice_equal(name, queue_name(call))))
        return false;
    for (unsigned i = 0; i < call->setting_count; i++)
        if (call->settings[i].id == SETTING_DEAD_LETTERS_TO)
            return false; /* that is for numbers, which no client knows */
    call->settings[call->setting_count++] = (struct call_setting){
        .id = SETTING_DEAD_LETTERS_TO, .value = target == NULL ? 0 : target->number};
    return true;
}

static bool
is_in_range(const struct call *call)
{
    for (unsigned i = 0; i < call->setting_count; i++) {
        const struct setting_info *info = setting_info(call->settings[i].id);
        if (call->settings[i].value < info->least ||
            call->settings[i].value > info->most)
            return false;
    }
    return true;
}

static bool
is_as_wanted(const struct queue *q, const struct call *call)
{
    for (unsigned i = 0; i < call->setting_count; i++) {
        const struct call_setting *wanted = &call->settings[i];
        if (!wanted->is_default && q->settings[wanted->id] != wanted->value)
            return false;
    }
    return true;
}

static void
create(struct broker *b, struct call *call)
{
    const struct queue *q = state_queue_by_name(b->state, queue_name(call));
    if (!add_target(b, call)) {
        call_refuse(b, call, FAILURE_NO_TARGET);
        return;
    }
    if (!is_in_range(call)) {
        call_refuse(b, call, FAILURE_SETTING);
        return;
    }
    if (q != NULL) {
        unsigned code = is_as_wanted(q, call) ? 0 : FAILURE_QUEUE_DIFFERS;
        finish(b, call, code, batch_read_tag(b));
        return;
    }
    struct queue_spec spec = {.name = queue_name(call), .tier = TIER_STANDARD};
    uint64_t batch = 0;
    memcpy(spec.settings, b->queue_settings, sizeof spec.settings);
    for (unsigned i = 0; i < call->setting_count; i++)
        spec.settings[call->settings[i].id] = call->settings[i].value;
    enum status st = broker_create_queue(b, &spec, &batch);
    call->is_new = st == ST_OK;
    finish(b, call, st == ST_RANGE ? FAILURE_QUEUES : code_of(st), batch);
}

static void
set(struct broker *b, struct call *call)
{
    struct record_settings_set set = {.count = 0};
    uint64_t batch = batch_read_tag(b);
    if (!add_target(b, call)) {
        call_refuse(b, call, FAILURE_NO_TARGET);
        return;
    }
    for (; set.count < call->setting_count; set.count++) {
        set.items[set.count].id = call->settings[set.count].id;
        set.items[set.count].value = call->settings[set.count].value;
    }
    enum status st =
        set.count == 0 ? ST_OK : broker_set_settings(b, queue_name(call), &set, &batch);
    finish(b, call, code_of(st), batch);
}

static void
get(struct broker *b, const struct queue *q, struct call *call)
{
    struct call_queue *info = mem_try_calloc(1, sizeof *info);
    if (info == NULL) {
        call_refuse(b, call, FAILURE_NO_MEMORY);
        return;
    }
    call_catch_up(b, part_of(q));
    const struct queue *target = queue_dead_target(b->state, q);
    uint64_t delayed = part_of(q)->delayed;
    uint64_t elsewhere = q->counts.held + q->counts.dead + delayed;
    memcpy(info->settings, q->settings, sizeof info->settings);
    if (target != NULL)
        memcpy(info->dead_letters_to, target->name, sizeof info->dead_letters_to);
    info->created_ms = q->created_ms;
    info->changed_ms = q->changed_ms;
    info->waiting = q->counts.messages - elsewhere;
    info->delayed = delayed;
    info->held = q->counts.held;
    info->dead = q->counts.dead;
    call->info = info;
    call_answer(b, call, batch_read_tag(b));
}

static void delete (struct broker *b, struct call *call)
{
    uint64_t batch = 0;
    enum status st = broker_delete_queue(b, queue_name(call), &batch);
    finish(b, call, code_of(st), batch);
}

/* --- Lists --- */

static bool
begins_with(const char *name, struct slice prefix)
{
    return strlen(name) >= prefix.size &&
           (prefix.size == 0 || memcmp(name, prefix.data, prefix.size) == 0);
}

/* source_of: only queues whose dead letters go there; NULL: all. */
static bool
is_listed(const struct state *s,
          const struct call *call,
          const struct queue *q,
          const struct queue *source_of)
{
    struct access_verdict verdict;
    if (source_of != NULL && q->settings[SETTING_DEAD_LETTERS_TO] != source_of->number)
        return false;
    return call->viewer == NULL ||
           (access_judge(call->viewer, slice_from_text(q->name), UINT8_MAX, &verdict) &&
            !access_denies(s, q, &verdict));
}

/* In the order of their names. */
static void
list(struct broker *b, const struct queue *source_of, struct call *call)
{
    struct slice prefix = slice_of(call->prefix, call->prefix_size);
    struct slice after = slice_of(call->after, call->after_size);
    uint32_t left = call->count == 0 || call->count > CALL_LIST_COUNT ? CALL_LIST_COUNT
                                                                      : call->count;
    const struct queue *q = state_queue_from(b->state, prefix, false);
    const struct queue *next =
        after.size == 0 ? q : state_queue_from(b->state, after, true);
    if (q != NULL && next != NULL && strcmp(next->name, q->name) > 0)
        q = next;
    for (; q != NULL && next != NULL && begins_with(q->name, prefix);
         q = state_queue_next(q)) {
        if (!is_listed(b->state, call, q, source_of))
            continue;
        call->has_more = left == 0;
        if (left-- == 0)
            break;
        bytes_put_u8(&call->names, (uint8_t)strlen(q->name));
        bytes_put_text(&call->names, q->name);
    }
    call_answer(b, call, batch_read_tag(b));
}

void
call_queue(struct broker *b, struct call *call)
{
    const struct queue *q = state_queue_by_name(b->state, queue_name(call));
    if (call->verb == CALL_QUEUE_CREATE)
        create(b, call);
    else if (call->verb == CALL_QUEUE_LIST)
        list(b, NULL, call);
    else if (q == NULL)
        call_refuse(b, call, FAILURE_NO_QUEUE);
    else if (call->verb == CALL_QUEUE_SET)
        set(b, call);
    else if (call->verb == CALL_QUEUE_GET)
        get(b, q, call);
    else if (call->verb == CALL_QUEUE_DELETE)
        delete (b, call);
    else
        list(b, q, call);
}
