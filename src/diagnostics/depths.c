/* Stores one ring buffer of samples for each queue that has recently had messages. The
 * replicated state and the history both order their queues by number, so sampling
 * merges the two sequences in one pass.
 *
 * Only values that a follower can read are recorded. The depth is not divided into
 * ready and delayed messages, because only the leader counts delayed messages. */
#include "diagnostics/depths.h"

#include "base/mem.h"
#include "broker/delivery/dead_letters.h"
#include "broker/work.h"
#include "diagnostics/sample.h"
#include "queue/backlog/backlog.h"

#include <assert.h>

enum series { SERIES_DEPTH, SERIES_DEAD, SERIES_OLDEST_SECS, SERIES_UNACKED_SECS, SERIES_COUNT };

struct queue_depths {
    struct tree_node in_depths;
    uint64_t number;    /* The queue's number. */
    uint64_t used_step; /* The last step in which the queue had a message. */
    uint32_t values[DEPTHS_STEPS][SERIES_COUNT]; /* Larger values saturate. */
};

static struct queue_depths *
ring_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct queue_depths, in_depths);
}

static int
by_number_cb(const void *key, const struct tree_node *node)
{
    uint64_t a = *(const uint64_t *)key;
    uint64_t b = CONTAINER_OF(node, struct queue_depths, in_depths)->number;
    return (a > b) - (a < b);
}

static int
compare_cb(const struct tree_node *a, const struct tree_node *b)
{
    return by_number_cb(&CONTAINER_OF(a, struct queue_depths, in_depths)->number, b);
}

void
depths_init(struct depths *d)
{
    *d = (struct depths){.steps = {0}};
    tree_init(&d->queues, compare_cb);
}

/* Frees a ring and returns the next one, or NULL. */
static struct queue_depths *
drop(struct depths *d, struct queue_depths *ring)
{
    struct queue_depths *next = ring_of(tree_next(&ring->in_depths));
    tree_remove(&d->queues, &ring->in_depths);
    mem_free(ring);
    return next;
}

void
depths_fini(struct depths *d)
{
    struct queue_depths *ring = ring_of(tree_first(&d->queues));
    while (ring != NULL)
        ring = drop(d, ring);
}

/* Stores the highest values of one step (time interval) of the history. The step's
 * first sample overwrites the values that the ring buffer still has from an earlier
 * hour. */
static void
store(uint32_t *stored, const uint64_t *sample, bool is_first)
{
    for (enum series i = 0; i < SERIES_COUNT; i++) {
        uint32_t value = sample[i] < UINT32_MAX ? (uint32_t)sample[i] : UINT32_MAX;
        if (is_first || value > stored[i])
            stored[i] = value;
    }
}

void
depths_sample(struct depths *d, const struct state *s, const struct broker *b, uint64_t now_ms)
{
    if (d->next_queue == 0)
        d->step = now_ms / DEPTHS_STEP_MS;
    uint64_t step = d->step;
    bool is_first = d->steps[step % DEPTHS_STEPS] != step;
    struct queue_depths *ring =
        ring_of(tree_lower(&d->queues, &d->next_queue, false, by_number_cb));
    for (const struct queue *q = state_queue_resume(s, d->next_queue); q != NULL;
         q = state_queue_after(s, q)) {
        while (ring != NULL && ring->number < q->number)
            ring = drop(d, ring);
        if (!work_may_continue(b)) {
            d->next_queue = q->number;
            return;
        }
        work_charge(b, WORK_DECISION_STEPS + WORK_VISIT_STEPS * q->segments.count);
        const uint64_t sample[SERIES_COUNT] = {
            [SERIES_DEPTH] = q->counts.messages - q->counts.dead,
            [SERIES_DEAD] = dead_letters_count(s, q),
            [SERIES_OLDEST_SECS] = sample_age_ms(backlog_first_ready_ms(q), now_ms) / 1000,
            [SERIES_UNACKED_SECS] = sample_age_ms(backlog_first_received_ms(q), now_ms) / 1000,
        };
        bool is_used = sample[SERIES_DEPTH] + sample[SERIES_DEAD] > 0;
        if (ring == NULL || ring->number != q->number) {
            struct queue_depths *added = is_used ? mem_try_calloc(1, sizeof *added) : NULL;
            if (added == NULL)
                continue;
            added->number = q->number;
            tree_insert(&d->queues, &added->in_depths);
            ring = added;
        }
        store(ring->values[step % DEPTHS_STEPS], sample, is_first);
        if (is_used)
            ring->used_step = step;
        ring = step >= ring->used_step + DEPTHS_STEPS ? drop(d, ring)
                                                      : ring_of(tree_next(&ring->in_depths));
    }
    while (ring != NULL)
        ring = drop(d, ring);
    d->next_queue = 0;
    d->steps[step % DEPTHS_STEPS] = step;
}

void
depths_put_history(struct json_writer *w,
                   const struct depths *d,
                   const struct queue *q,
                   uint32_t step_count,
                   uint64_t now_ms)
{
    static const char *const names[SERIES_COUNT] = {"depth", "dead", "oldest_age_secs",
                                                    "unacked_age_secs"};
    const struct queue_depths *ring = ring_of(tree_find(&d->queues, &q->number, by_number_cb));
    uint64_t first = now_ms / DEPTHS_STEP_MS + 1 - step_count;
    assert(step_count <= DEPTHS_STEPS);
    json_object_begin(w, "depth_history");
    json_put_u64(w, "from_ms", first * DEPTHS_STEP_MS);
    json_put_u64(w, "step_ms", DEPTHS_STEP_MS);
    for (enum series i = 0; i < SERIES_COUNT; i++) {
        json_array_begin(w, names[i]);
        for (uint64_t step = first; step != first + step_count; step++) {
            size_t position = step % DEPTHS_STEPS;
            if (d->steps[position] != step)
                json_put_raw(w, NULL, slice_from_text("null"));
            else
                json_put_u64(w, NULL, ring == NULL ? 0 : ring->values[position][i]);
        }
        json_array_end(w);
    }
    json_object_end(w);
}
