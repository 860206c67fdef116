/* Measures how long the core thread is blocked when many leases expire together.
 *
 *   bench-leases [COUNT]
 *
 * COUNT leases (default 1000000) expire within one second, or within one millisecond as
 * after an outage. They are in one queue or spread over many. Prints the CPU time of
 * the leader's longest event loop iteration, and the longest time that a follower needs
 * to apply the entries of one iteration. Runs in one thread without sockets or disk. */
#include "base/mem.h"
#include "rpc/api_request.h"
#include "tests/unit/broker/support/world.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define BATCH      10
#define KEYS       100000
#define LEASE_SECS 10
#define NAME_BYTES 32
#define GOAL_MS    10

struct scenario {
    const char *title;
    unsigned queues;
    unsigned within_ms;
    enum key_mode key_mode;
};

static double
processor_ms(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

static const char *
name_of(uint64_t number, char out[NAME_BYTES])
{
    (void)snprintf(out, NAME_BYTES, "n%llu", (unsigned long long)number);
    return out;
}

static void
make_queues(struct world *w, const struct scenario *scenario)
{
    for (unsigned i = 0; i < scenario->queues; i++) {
        char name[NAME_BYTES];
        struct queue_spec spec;
        world_spec(&spec, name_of(i, name));
        spec.settings[SETTING_MAX_MESSAGES] = LIMIT_MESSAGES;
        spec.settings[SETTING_LEASE_SECS] = LEASE_SECS;
        spec.settings[SETTING_KEY_MODE] = scenario->key_mode;
        world_create(w, &spec);
    }
}

/* Sends or receives count messages, spread evenly over the scenario's queues and
 * time. */
static void
send_requests(struct world *w,
              const struct scenario *scenario,
              enum api_operation verb,
              uint64_t count)
{
    uint64_t begin_ms = w->now_ms;
    for (uint64_t i = 0; i < count; i += BATCH) {
        char name[NAME_BYTES];
        struct slice queue = slice_from_text(name_of(i / BATCH % scenario->queues, name));
        struct api_request *api_request = api_request_new(verb, 1, queue, BATCH);
        assert(api_request != NULL);
        for (unsigned k = 0; verb == API_SEND && k < BATCH; k++) {
            struct publish_fields *publish = &api_request->send[k].publish;
            publish->body = world_body("a job", name_of((i + k) % KEYS, name));
            publish->fields.key_size = (uint8_t)strlen(name);
            publish->fields.type = 1;
        }
        world_tick(w, begin_ms + i * scenario->within_ms / count - w->now_ms);
        broker_handle(w->b, &api_request->rpc);
        world_commit(w);
        (void)world_drain(w);
    }
}

static uint64_t
leased_count(const struct state *s)
{
    uint64_t count = 0;
    LIST_FOREACH (node, &s->queues)
        count += CONTAINER_OF(node, struct queue, in_state)->counts.leased;
    return count;
}

/* Expires all leases. The clock advances by the duration of each of the leader's
 * iterations. */
static void
end_leases(struct world *w, const struct scenario *scenario)
{
    double leader_max_ms = 0;
    double follower_max_ms = 0;
    uint64_t step_ms = 1000 * LEASE_SECS + 1 - scenario->within_ms;
    uint64_t first_ms = w->now_ms + step_ms;
    while (leased_count(w->other) > 0) {
        struct batch batch;
        double follower_ms = 0;
        double begin_ms = processor_ms();
        world_tick(w, step_ms);
        while (broker_take_batch(w->b, UINT64_MAX, &batch)) {
            broker_submitted(w->b, batch.number, ++w->index);
            follower_ms -= processor_ms();
            state_apply(w->other, w->index, blob_slice(batch.entry));
            follower_ms += processor_ms();
            broker_committed(w->b, w->index);
            blob_put(batch.entry);
        }
        double leader_ms = processor_ms() - begin_ms - follower_ms;
        leader_max_ms = leader_ms > leader_max_ms ? leader_ms : leader_max_ms;
        follower_max_ms = follower_ms > follower_max_ms ? follower_ms : follower_max_ms;
        step_ms = 1 + (uint64_t)leader_ms;
    }
    printf("%-36s %9.2f %9.2f %5d %12llu\n", scenario->title, leader_max_ms, follower_max_ms,
           GOAL_MS, (unsigned long long)(w->now_ms - first_ms));
}

int
main(int argc, char **argv)
{
    static const struct scenario scenarios[] = {
        {"one queue, within a second", 1, 1000, KEY_MODE_NONE},
        {"one queue, at once", 1, 1, KEY_MODE_NONE},
        {"one queue, ordered keys, at once", 1, 1, KEY_MODE_ORDERED},
        {"one queue, fair keys, at once", 1, 1, KEY_MODE_FAIR},
        {"1000 queues, within a second", 1000, 1000, KEY_MODE_NONE},
        {"1000 queues, at once", 1000, 1, KEY_MODE_NONE},
    };
    uint64_t count = argc > 1 ? strtoull(argv[1], NULL, 10) : LIMIT_MESSAGES;
    if (count == 0 || count > LIMIT_MESSAGES) {
        (void)fprintf(stderr, "usage: bench-leases [1 to %d]\n", LIMIT_MESSAGES);
        return 2;
    }
    struct world *w = mem_alloc(sizeof *w);
    printf("%-36s %9s %9s %5s %12s\n", "lease expiry: longest iteration, ms", "leader", "follower",
           "goal", "total ms");
    for (size_t i = 0; i < sizeof scenarios / sizeof scenarios[0]; i++) {
        world_init(w, 1);
        world_lead(w);
        make_queues(w, &scenarios[i]);
        send_requests(w, &scenarios[i], API_SEND, count);
        send_requests(w, &scenarios[i], API_RECEIVE, count);
        assert(leased_count(w->other) >= count);
        end_leases(w, &scenarios[i]);
        world_fini(w);
    }
    mem_free(w);
    return 0;
}
