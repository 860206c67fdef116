/* Judges how the message keys of a queue share its consumers. See key-mode and key-limit in
 * holdfastctl(8). */
#include "tests/model/spec/state.h"

static bool
takes_turns(const struct object *q)
{
    uint64_t mode = q->settings[KEY_MODE];
    return mode == LIMITED || mode == FAIR || mode == AUTO;
}

uint64_t
key_limit_of(const struct object *q)
{
    if (!takes_turns(q))
        return UNLIMITED;
    if (q->settings[KEY_LIMIT] != AUTO)
        return q->settings[KEY_LIMIT];
    return q->settings[KEY_MODE] == LIMITED ? 1 : UNLIMITED;
}

static struct turn *
turn_of(const struct copy *c)
{
    return &c->queue->turns[c->content.m->key - 'a'];
}

/* A message without a key counts as a key of its own. */
static unsigned
in_flight_of_key(const struct copy *c)
{
    unsigned count = 0;
    EACH_COPY (other, c->queue)
        count += other->state == IN_FLIGHT && c->content.m->key != '\0' &&
                 other->content.m->key == c->content.m->key;
    return count;
}

void
turn_take(const struct copy *c)
{
    static unsigned number;
    if (takes_turns(c->queue) && c->content.m->key != '\0')
        *turn_of(c) = (struct turn){++number, model.now_ms};
}

/* Returns true if `other` was ready at the last turn of the key of c, and its own key has had no turn
 * since. */
static bool
has_waited_longer(const struct copy *other, const struct copy *c)
{
    const struct turn *last = turn_of(c);
    return MAX_OF(other->ready_ms, other->since_ms) < last->at_ms &&
           (other->content.m->key == '\0' || turn_of(other)->number < last->number);
}

/* A key loses its place when it has no message. Returns true if c is the first message of its key
 * since the last turn, and comes from a lag in which it was already due by then. */
static bool
reopens_key(const struct copy *c)
{
    uint64_t turn_ms = turn_of(c)->at_ms;
    EACH_COPY (other, c->queue)
        if (other->state == WAITING && other->content.m->key == c->content.m->key &&
            other->since_ms < turn_ms)
            return false;
    return c->entry != NULL && c->attempts_max == 0 && c->due_ms <= turn_ms;
}

/* The order between keys is approximate on disk, unless the script leaves time for the reads. */
void
turn_check(const struct copy *c)
{
    const struct object *q = c->queue;
    if (!takes_turns(q) || c->content.m->key == '\0' || c->is_unordered || !model.has_exact_turns ||
        q->has_had_selector || q->has_had_exclusion ||
        (q->settings[KEY_MODE] == AUTO && q->has_had_groups) ||
        q->settings[KEY_RATE] != UNLIMITED || reopens_key(c) ||
        model.now_ms < withdrawn_end_of(q, false))
        return;
    EACH_COPY (other, q)
        if (other->state == WAITING && other->content.m->key != c->content.m->key &&
            !other->is_unordered && other->priority == c->priority &&
            model.now_ms < expiry_of(other) && has_waited_longer(other, c))
            REQUIRE(in_flight_of_key(other) > in_flight_of_key(c), "Faithful",
                    "message %u of %s has taken the turn of message %u", c->content.m->serial,
                    q->name, other->content.m->serial);
}
