/* Story: when it came and who has it are in the message itself; what is between is its
 * trail, if it has one. */
#include "broker/message_history.h"

#include "broker/dead_letters.h"
#include "queue/message_history.h"

#include <assert.h>
#include <string.h>

#define BY_LEASE "lease" /* why a message is held that no session has */

_Static_assert(STORY_MOST == TRAIL_MOST + 2, "a story has room for a whole trail");

static void
add(struct message_story *story,
    uint64_t at_ms,
    uint64_t session,
    const char *name,
    const char *reason)
{
    assert(story->count < STORY_MOST);
    story->events[story->count++] = (struct story_event){at_ms, session, name, reason};
}

static const char *
place_name(const struct message *m, uint64_t now_ms)
{
    static const char *const names[] = {
        [PLACE_NONE] = "gone", [PLACE_WAITING] = "waiting", [PLACE_HELD] = "held",
        [PLACE_DEAD] = "dead", [PLACE_LEASED] = "held",
    };
    bool is_delayed = m->place == PLACE_WAITING && m->ready_ms > now_ms;
    return is_delayed ? "delayed" : names[m->place];
}

const struct message *
story_find(const struct state *s, const struct queue *q, const struct uuid *id)
{
    const struct message *m = queue_message(q, id);
    return m != NULL ? m : dead_letters_find(s, q, id);
}

static const char *
dead_reason(const struct message *m)
{
    return trail_reason(trail_of_death(m->dead_reason));
}

struct death
story_death(const struct message *m)
{
    uint64_t at_ms = 0;
    bool is_dead = m->given.origin != 0 && m->fields.envelope_size > 0;
    uint8_t reason = is_dead ? trail_death(m, &at_ms) : 0;
    if (reason == 0)
        return (struct death){.reason = NULL};
    return (struct death){trail_reason(trail_of_death(reason)), at_ms,
                          m->given.deliveries_before};
}

/* Adds the current state if the history lacks it. The first delivery is never recorded,
 * and a message of durability 0 has no history. */
static void
add_present(struct message_story *story, const struct message *m)
{
    const struct trail *trail = m->trail;
    uint8_t newest = trail == NULL ? 0 : trail->events[trail->count - 1].kind;
    if (m->place == PLACE_HELD && newest != TRAIL_HELD)
        add(story, 0, m->holder->number, trail_name(TRAIL_HELD), "");
    if (m->place == PLACE_LEASED && newest != TRAIL_HELD)
        add(story, m->deliveries == 1 ? m->given.first_ms : 0, 0,
            trail_name(TRAIL_HELD), BY_LEASE);
    if (m->place == PLACE_DEAD && trail == NULL)
        add(story, m->dead_ms, 0, trail_name(TRAIL_NACKED), dead_reason(m));
}

void
message_story(const struct queue *q,
              const struct message *m,
              uint64_t now_ms,
              struct message_story *ret_story)
{
    const struct trail *trail = m->trail;
    *ret_story = (struct message_story){
        .id = m->id,
        .place = m->queue != q ? "dead" : place_name(m, now_ms),
        .lease_until_ms = m->place == PLACE_LEASED ? m->until_ms : 0,
        .deliveries = m->deliveries,
        .dropped = trail == NULL ? 0 : trail->dropped,
    };
    if (trail != NULL && trail->text != NULL) {
        ret_story->text_size = trail->text->size;
        memcpy(ret_story->text, trail->text->data, trail->text->size);
    }
    add(ret_story, m->fields.received_ms, 0, "received", "");
    for (uint8_t i = 0; trail != NULL && i < trail->count; i++) {
        const struct trail_event *e = &trail->events[i];
        bool is_lease = e->kind == TRAIL_HELD && e->session == 0;
        add(ret_story, e->at_ms, e->session, trail_name(e->kind),
            is_lease ? BY_LEASE : trail_reason(e->kind));
    }
    add_present(ret_story, m);
}

void
story_put_event(struct json_writer *w, const struct story_event *e)
{
    json_object_begin(w, NULL);
    if (e->at_ms != 0)
        json_put_u64(w, "at_ms", e->at_ms);
    json_put_string(w, "event", e->name);
    if (e->reason[0] != '\0')
        json_put_string(w, "reason", e->reason);
    if (e->session != 0)
        json_put_u64(w, "session", e->session);
    json_object_end(w);
}
