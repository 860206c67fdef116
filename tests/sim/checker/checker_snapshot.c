/* Checks snapshots against the state at their start. In one of four runs, the steps of a snapshot
 * are small, so that many objects change before a step reaches them.
 *
 *   snapshot-state  A snapshot or dry run ends with the digest that the state had at
 *                   snapshot_begin(). */
#include "queue/snapshot/snapshot_write.h"
#include "replica/internal.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/mutant/mutant.h"

#define SMALL_STEP_OBJECTS 8

/* Returns the node that has this state, or NULL. */
static struct sim_node *
node_of(struct sim *s, const struct state *state)
{
    for (uint32_t i = 1; i <= s->node_count; i++)
        if (s->nodes[i].replica != NULL && s->nodes[i].replica->state == state)
            return &s->nodes[i];
    return NULL;
}

WRAPPED(snapshot_begin);
WRAPPED(snapshot_step);
WRAPPED(snapshot_next);

struct snapshot *
__wrap_snapshot_begin(struct state *state)
{
    struct sim *s = checker_world();
    struct sim_node *n = node_of(s, state);
    if (n != NULL) {
        n->snapshot_digest = state_digest(state);
        /* Even a leader's state must now contain only committed changes. */
        checker_digest(s->checker, s, n);
    }
    return __real_snapshot_begin(state);
}

uint32_t
__wrap_snapshot_step(struct snapshot *snapshot, uint32_t objects)
{
    bool is_small = checker_world()->options.world % 4 == 3 && objects > SMALL_STEP_OBJECTS;
    return __real_snapshot_step(snapshot, is_small ? SMALL_STEP_OBJECTS : objects);
}

struct blob *
__wrap_snapshot_next(struct snapshot *snapshot)
{
    struct sim *s = checker_world();
    struct blob *chunk = __real_snapshot_next(snapshot);
    if (chunk == NULL || !snapshot_is_done(snapshot) || chunk->size < sizeof(uint64_t))
        return chunk;
    uint64_t digest = get_u64(chunk->data + chunk->size - sizeof digest);
    for (uint32_t i = 1; i <= s->node_count; i++) {
        const struct sim_node *n = &s->nodes[i];
        const struct snapshotter *m = n->replica == NULL ? NULL : &n->replica->snapshotter;
        if (m != NULL && (m->snapshot == snapshot || m->dry_run == snapshot) &&
            digest != n->snapshot_digest)
            sim_violation(s, "snapshot-state: the snapshot of n%u includes a later change", n->id);
    }
    return chunk;
}

/* --- Mutants. mutant_wrap.c explains the wrapping --- */

WRAPPED(snapshot_touch_session);

void
__wrap_snapshot_touch_session(struct snapshot *snapshot, struct session *x)
{
    if (!mutant_breaks(BROKEN_TOUCH_SESSION))
        __real_snapshot_touch_session(snapshot, x);
}
