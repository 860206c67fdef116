/* Builds one sentence for each kind of dependent. Each search uses an index, and is bounded. */
#include "admin/commands/dependents.h"

#include "admin/authz.h"
#include "diagnostics/declared.h"
#include "queue/jobs/schedule.h"
#include "queue/metadata.h"
#include "queue/metadata_fields.h"
#include "queue/senders.h"

#define NAMED_MAX 10

/* The dependents of one kind. */
struct sentence {
    const struct command *command;
    struct bytes names;
    uint32_t count, named;
};

static bool
has_room(const struct sentence *s)
{
    return s->count <= NAMED_MAX;
}

/* Counts a dependent. Returns true if its name was appended. */
static bool
add_name(struct sentence *s, struct slice name, bool is_visible)
{
    if (s->count++ >= NAMED_MAX || !is_visible)
        return false;
    bytes_put_text(&s->names, s->named++ > 0 ? ", " : "");
    bytes_put_slice(&s->names, name);
    return true;
}

static void
add_queue(struct sentence *s, const struct queue *q, bool is_visible)
{
    if (add_name(s, slice_from_text(name_plain_text(q->name)), is_visible))
        declared_describe_alias(&s->names, q);
}

/* Appends the sentence if there are dependents, and empties s. `unnamed` stands for hidden ones. */
static void
finish(struct sentence *s,
       struct bytes *out,
       const char *before,
       const char *unnamed,
       const char *after)
{
    if (s->count > 0) {
        bytes_printf(out, "%s%s ", out->size > 0 ? " " : "", before);
        bytes_put(out, s->names.data, s->names.size);
        bytes_printf(out, "%s%s.",
                     s->named == s->count ? ""
                     : s->named > 0       ? " and others"
                                          : unnamed,
                     after);
    }
    bytes_fini(&s->names);
    *s = (struct sentence){.command = s->command};
}

static void
add_dead_sources(struct sentence *s, const struct queue *q)
{
    const struct queue *sources[NAMED_MAX + 1];
    const size_t count = senders_list_dead_sources(q->state, q, NAMED_MAX + 1, sources);
    for (size_t i = 0; i < count; i++)
        add_queue(s, sources[i], caller_may_see(s->command, sources[i]));
}

static void
add_alternate_sources(struct sentence *s, const struct queue *q)
{
    for (const struct queue *from = senders_next_forwarder(q->state, q, NULL);
         from != NULL && from->topic != NULL && has_room(s);
         from = senders_next_forwarder(q->state, q, from)) {
        const struct slice alternate =
            metadata_attribute(metadata_slice(from->metadata), METADATA_ALTERNATE_TOPIC);
        if (from != q && slice_equal(name_plain(alternate), name_plain(slice_from_text(q->name))))
            add_queue(s, from, caller_may_see(s->command, from));
    }
}

static void
add_bound_sources(struct sentence *s, const struct queue *q)
{
    for (const struct subscription *sub = subscription_first_of(q->state, slice_from_text(q->name));
         sub != NULL && has_room(s); sub = subscription_next_of(sub))
        add_queue(s, sub->topic, caller_may_see_subscription(s->command, sub));
}

static void
add_destinations(struct sentence *s, const struct topic *t)
{
    for (const struct subscription *sub = topic_subscription_next(t, NULL);
         sub != NULL && has_room(s); sub = topic_subscription_next(t, sub)) {
        const bool is_visible = caller_may_see_subscription(s->command, sub);
        if (subscription_receiver(sub) != NULL)
            add_queue(s, subscription_receiver(sub), is_visible);
        else
            (void)add_name(s, name_plain(sub->fields.queue), is_visible);
    }
}

static void
add_schedules(struct sentence *s, const struct queue *q)
{
    for (const struct schedule *x = schedule_after(q, 0); x != NULL && has_room(s);
         x = schedule_after(q, x->number))
        (void)add_name(s, x->fields.name, caller_has(s->command, ACCESS_TO_SEE, q->name));
}

void
command_put_dependents(struct command *command, struct json_writer *w, const struct queue *q)
{
    struct sentence s = {.command = command};
    struct bytes text = {0};
    add_dead_sources(&s, q);
    finish(&s, &text, "It receives the dead letters of", "other queues", "");
    add_alternate_sources(&s, q);
    finish(&s, &text, "It is the alternate exchange of", "other exchanges",
           ", whose unmatched messages become unroutable");
    if (!queue_is_topic_controlled(q))
        add_bound_sources(&s, q);
    finish(&s, &text, "It receives messages from", "topics or exchanges", "");
    if (q->topic != NULL)
        add_destinations(&s, q->topic);
    finish(&s, &text, "It passes messages to", "other queues", "");
    add_schedules(&s, q);
    finish(&s, &text, "This also deletes its schedules:", "those of other keys", "");
    if (text.size > 0) {
        json_put_text(w, "sources_note", slice_of(text.data, text.size));
        bytes_printf(&command->text, "\n%.*s", (int)text.size, (const char *)text.data);
    }
    bytes_fini(&text);
}
