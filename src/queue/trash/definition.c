/* Copies, finds and edits definitions. A copy uses only replicated state. */
#include "queue/trash/definition.h"

#include "base/crc32c.h"
#include "queue/jobs/schedule.h"
#include "queue/metadata.h"
#include "queue/senders.h"
#include "queue/tenant/access.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/subscription.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/bins.h"
#include "queue/undo_records.h"
#include "queue/work_steps.h"

#include <string.h>

/* --- Copying --- */

struct copy {
    const struct state *s;
    struct bytes out;
    uint32_t omitted;
};

struct part_key
part_key_of(const struct state *s, struct slice id)
{
    const struct stored_access *key = id.size == 0 ? NULL : access_find(s, id);
    if (key == NULL)
        return (struct part_key){KEY_NONE, 0};
    const struct slice rules = key->fields.rules;
    return (struct part_key){key->fields.number, crc32c(0, rules.data, rules.size)};
}

/* Appends a part whose key has this id. The parts after one that did not fit are only counted. */
static void
add_part(struct copy *copy, struct definition_part *part, struct slice key_id)
{
    size_t old_size = copy->out.size;
    if (copy->omitted == 0) {
        part->key = part_key_of(copy->s, key_id);
        definition_put(&copy->out, part);
    }
    if (copy->omitted > 0 || copy->out.size > BIN_DEFINITION_MAX_BYTES) {
        copy->out.size = old_size;
        copy->omitted++;
    }
}

static struct slice
route_creator(const struct queue *q)
{
    return metadata_attribute(metadata_slice(q->metadata), METADATA_ROUTE_CREATOR);
}

static void
add_queue(struct copy *copy, const struct queue *q, uint32_t omitted)
{
    struct definition_part part = {
        .kind = PART_QUEUE,
        .name = slice_from_text(q->name),
        .number = q->number,
        .queue = {.tier = q->tier,
                  .is_dedicated = q->is_dedicated,
                  .is_paused = q->is_paused,
                  .omitted = omitted,
                  .owner = slice_from_text(q->tenant->id),
                  .metadata = metadata_slice(q->metadata)},
    };
    memcpy(part.queue.settings, q->settings, sizeof part.queue.settings);
    for (enum login_role role = 0; role < ROLE_COUNT; role++) {
        part.queue.logins[role] = queue_login(q, role);
        part.queue.previous_logins[role] = *queue_previous_login(q, role);
    }
    add_part(copy, &part, route_creator(q));
}

/* Returns the name of the queue with this number, which may be in the trash, or NULL. */
static const char *
name_of_number(const struct state *s, uint64_t number)
{
    const struct queue *q = state_queue(s, number);
    if (q != NULL)
        return q->name;
    q = bins_find_deletion(s, number);
    return q != NULL ? q->bin->source_name : NULL;
}

static void
add_link(struct copy *copy, const struct queue *from)
{
    uint64_t number = from->settings[SETTING_DEAD_LETTER_QUEUE];
    const char *to = number == 0 || queue_owns_dlq(from) ? NULL : name_of_number(copy->s, number);
    if (to != NULL)
        add_part(copy,
                 &(struct definition_part){PART_LINK, slice_from_text(from->name), number,
                                           .dead_letter_queue = slice_from_text(to)},
                 route_creator(from));
}

static void
add_links(struct copy *copy, const struct queue *q)
{
    add_link(copy, q);
    for (const struct queue *from = NULL;
         (from = senders_next_dead_source(copy->s, q, from)) != NULL;)
        if (from != q)
            add_link(copy, from);
}

static void
add_binding(struct copy *copy, const struct subscription *sub)
{
    struct definition_part part = {PART_BINDING, slice_from_text(sub->topic->name),
                                   sub->topic->number, .binding = sub->fields};
    if (!part.binding.position.is_behind)
        part.binding.position.cursor = sub->topic->topic->end;
    add_part(copy, &part, sub->fields.creator);
}

static void
add_bindings(struct copy *copy, const struct queue *q)
{
    const struct subscription *sub = subscription_first_of(copy->s, slice_from_text(q->name));
    for (; sub != NULL; sub = subscription_next_of(sub)) /* bound: LIMIT_QUEUE_SUBSCRIPTIONS */
        if (sub->topic != q)
            add_binding(copy, sub);
    while (q->topic != NULL && (sub = topic_subscription_next(q->topic, sub)) != NULL)
        if (sub->queue == NULL || !queue_is_disposable(sub->queue))
            add_binding(copy, sub);
}

static void
add_schedules(struct copy *copy, const struct queue *q)
{
    for (const struct schedule *x = schedule_after(q, 0); x != NULL;
         x = schedule_after(q, x->number))
        add_part(copy,
                 &(struct definition_part){PART_SCHEDULE, slice_from_text(q->name), q->number,
                                           .schedule = x->fields},
                 x->fields.owner);
}

struct blob *
definition_copy(const struct state *s, const struct queue *q)
{
    static void (*const adders[])(struct copy *, const struct queue *) = {add_links, add_bindings,
                                                                          add_schedules};
    const struct queue *dlq = queue_owns_dlq(q) ? queue_dead_target(s, q) : NULL;
    struct copy copy = {.s = s, .out = {.is_secret = true, .version = (uint8_t)s->format_version}};
    add_queue(&copy, q, 0);
    if (dlq != NULL)
        add_queue(&copy, dlq, 0);
    for (size_t i = 0; i < sizeof adders / sizeof adders[0]; i++) {
        adders[i](&copy, q);
        if (dlq != NULL)
            adders[i](&copy, dlq);
    }
    if (copy.omitted > 0) { /* The count does not change the size of the first part. */
        struct copy first = {.s = s, .out = {.is_secret = true, .version = copy.out.version}};
        add_queue(&first, q, copy.omitted);
        memcpy(copy.out.data, first.out.data, first.out.size);
        bytes_fini(&first.out);
    }
    struct blob *definition = blob_copy(slice_of(copy.out.data, copy.out.size));
    *q->work_steps += copy.out.size / WORK_STEP_BYTES;
    bytes_fini(&copy.out);
    return definition;
}

/* Returns true if q is the NAME.dlq of the dedicated queue that was deleted just before it. That
 * deletion has created at most two bins. */
static bool
is_in_owners_definition(const struct queue *q)
{
    BIN_FOREACH_FROM(bin, q->state, q->state->trash.next_number - 2)
    {
        struct definition_reader r = definition_open(bin);
        if (definition_next(&r) && r.part.kind == PART_QUEUE && r.part.queue.is_dedicated &&
            r.part.queue.settings[SETTING_DEAD_LETTER_QUEUE] == q->number)
            return true;
    }
    return false;
}

/* Returns true for a queue that is meant to outlast its clients. */
static bool
is_named_and_durable(const struct queue *q)
{
    const struct slice map = metadata_slice(q->metadata);
    return !slice_begins_with(virtual_host_split(slice_from_text(q->name)).name, "amq.gen") &&
           (!metadata_has(map, METADATA_IS_DECLARED) || metadata_has(map, METADATA_DURABLE));
}

/* A holding queue needs no definition, because its exchange creates it. */
bool
trash_keeps_definition_of(const struct queue *q)
{
    return trash_keeps_definitions(q->state) && trash_accepts(q, TRASH_DELETED) &&
           q->purpose != PURPOSE_HOLDING && (q->counts.durable > 0 || is_named_and_durable(q)) &&
           !(strchr(q->name, '.') != NULL && is_in_owners_definition(q));
}

/* --- Lookups --- */

struct queue *
bin_restored_queue(const struct queue *bin)
{
    return bin->bin->restored_to == 0 ? NULL : state_queue(bin->state, bin->bin->restored_to);
}

bool
bin_is_spent(const struct queue *bin)
{
    return bin->counts.messages == 0 && bin_lag_count(bin) == 0 && !bin_only_counts_missed(bin) &&
           !bin_awaits_restore(bin) && bin_restored_queue(bin) == NULL;
}

struct queue *
trash_find_definition(const struct state *s, struct slice name)
{
    struct queue *newest = NULL;
    SOURCE_BIN_FOREACH (bin, s, name)
        if (bin_awaits_restore(bin))
            newest = bin;
    return newest;
}

bool
bin_part_is_survivor(const struct queue *bin, const struct definition_part *part)
{
    return part->kind == PART_BINDING && part->binding.options.outlives_queue &&
           !slice_equal_text(part->name, bin->bin->source_name);
}

bool
bin_find_binding(const struct queue *bin,
                 struct slice topic,
                 struct subscription_options *ret_options)
{
    DEFINITION_FOREACH(each, bin)
    {
        if (each.part.kind == PART_BINDING && slice_equal(each.part.name, topic) &&
            slice_equal_text(each.part.binding.queue, bin->bin->source_name) &&
            !bin_part_is_survivor(bin, &each.part)) {
            *ret_options = each.part.binding.options;
            return true;
        }
    }
    return false;
}

/* --- Editing --- */

struct blob *
bin_swap_definition(struct queue *bin, struct blob *definition)
{
    struct blob *old = bin->bin->definition;
    bin->bin->definition = definition;
    bin->state->trash.definition_bytes += bin_definition_bytes(bin) - (old == NULL ? 0 : old->size);
    return old;
}

void
bin_edit(struct state *s, struct queue *bin, const struct record_bin_edit *edit)
{
    if (bin->bin == NULL || !bin_has_definition(bin) ||
        (edit->restored_to != 0 && state_queue(s, edit->restored_to) == NULL))
        return; /* An operator has skipped an earlier record. */
    struct bytes kept = {.is_secret = true};
    struct slice removed = edit->removed;
    const uint8_t *start = bin->bin->definition->data;
    UNDO_SAVE(s, bin->bin->restored_to);
    if (edit->restored_to != 0)
        bin->bin->restored_to = edit->restored_to;
    DEFINITION_FOREACH(each, bin)
    {
        bool is_listed = removed.size > 0 && get_u32(removed.data) == each.count - 1;
        if (is_listed)
            removed = slice_after(removed, sizeof(uint32_t));
        if (each.part.kind == PART_QUEUE ? bin->bin->restored_to == 0 : !is_listed)
            bytes_put(&kept, start, (size_t)(each.reader.at - start));
        start = each.reader.at;
    }
    s->work_steps += bin_definition_bytes(bin) / WORK_STEP_BYTES;
    s->trash.is_changed = true;
    struct blob *old =
        bin_swap_definition(bin, kept.size == 0 ? NULL : blob_copy(slice_of(kept.data, kept.size)));
    bytes_fini(&kept);
    struct undo_record *undo = undo_log_add(s, UNDO_DEFINITION);
    if (undo == NULL) {
        blob_put(old);
        return;
    }
    undo->metadata.queue = bin;
    undo->metadata.old = old;
}

void
definitions_drop_passwords(struct state *s)
{
    BIN_FOREACH (bin, s) {
        struct bytes out = {.version = (uint8_t)s->format_version};
        DEFINITION_FOREACH(each, bin)
        {
            if (each.part.kind == PART_QUEUE) {
                memset(each.part.queue.logins, 0, sizeof each.part.queue.logins);
                memset(each.part.queue.previous_logins, 0, sizeof each.part.queue.previous_logins);
            }
            definition_put(&out, &each.part);
        }
        if (out.size > 0)
            blob_put(bin_swap_definition(bin, blob_copy(slice_of(out.data, out.size))));
        bytes_fini(&out);
    }
}
