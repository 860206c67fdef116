/* Measures the cost of one publish to a topic with 1, 10, 100 and 1,000 subscriptions.
 *
 *   bench-fanout [SIZE]
 *
 * Bodies have SIZE bytes (default 1024), and there are no consumers. Prints the
 * combined CPU time of a leader and a follower, and the bytes of log, heap and snapshot
 * on one node. Each figure is per publish, and is also shown as a ratio to one
 * subscription. Runs in one thread without sockets or disk. */
#include "broker/topic/topics.h"
#include "queue/snapshot/snapshot_write.h"
#include "rpc/api_request.h"
#include "tests/unit/broker/support/world.h"

#include <assert.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#define COPIES        500000
#define MESSAGES_MAX  20000
#define BATCH         10
#define KEYS          100
#define ROUNDS        5
#define BODY_SIZE_MAX 4096

enum column { PROCESSOR_US, LOG_BYTES, HEAP_BYTES, SNAPSHOT_BYTES, COLUMNS };

static void
make_topic(struct world *w, unsigned subscriptions)
{
    struct subscription_spec spec = {.topic = slice_from_text("news")};
    world_spec(&spec.queue, "news");
    unsigned code = broker_create_topic(w->b, &spec.queue);
    for (unsigned i = 0; code == 0 && i < subscriptions; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "s%u", i);
        world_spec(&spec.queue, name);
        subscription_defaults(spec.queue.settings);
        code = broker_create_subscription(w->b, &spec);
        world_commit(w);
    }
    assert(code == 0);
}

/* Publishes one batch of messages and returns the number of bytes that it added to the
 * log. */
static size_t
publish_batch(struct world *w, unsigned first, struct slice body)
{
    struct api_request *api_request = api_request_new(API_SEND, 1, slice_from_text("news"), BATCH);
    assert(api_request != NULL);
    for (unsigned i = 0; i < BATCH; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "story-%u", (first + i) % KEYS);
        struct publish_parts parts = {.body = body, .key = slice_from_text(key)};
        api_request->send[i].publish.fields.type = BODY_TEXT;
        if (!publish_set_parts(&api_request->send[i].publish, &parts))
            abort();
    }
    broker_handle(w->b, &api_request->rpc);
    size_t size = 0;
    bool is_sync;
    for (const struct world_entry *e; (e = world_submit(w, &is_sync)) != NULL;)
        size += e->blob->size;
    world_commit(w);
    (void)world_drain(w);
    return size;
}

static double
snapshot_bytes(struct state *s)
{
    double size = 0;
    struct snapshot *snapshot = snapshot_begin(s);
    while (!snapshot_is_done(snapshot)) {
        snapshot_step(snapshot, 1000);
        for (struct blob *chunk; (chunk = snapshot_next(snapshot)) != NULL; blob_put(chunk))
            size += chunk->size;
    }
    snapshot_end(snapshot);
    return size;
}

/* Returns the heap bytes that one real node would use. The test fixture holds the
 * states of two nodes, and an archive that a real node would keep on disk, so this
 * subtracts the archive and halves the rest. */
static double
heap_bytes(const struct world *w)
{
    struct mallinfo2 info = mallinfo2();
    return (double)(info.uordblks + info.hblkhd - w->archive.capacity) / 2;
}

static void
measure(unsigned subscriptions, struct slice body, double ret[COLUMNS])
{
    static struct world w;
    unsigned count = MIN(COPIES / subscriptions, MESSAGES_MAX);
    world_init(&w, 1);
    world_lead(&w);
    make_topic(&w, subscriptions);
    ret[SNAPSHOT_BYTES] = -snapshot_bytes(w.other);
    ret[HEAP_BYTES] = -heap_bytes(&w);
    ret[LOG_BYTES] = 0;
    clock_t begin = clock();
    for (unsigned i = 0; i < count; i += BATCH)
        ret[LOG_BYTES] += (double)publish_batch(&w, i, body);
    ret[PROCESSOR_US] = (double)(clock() - begin) * 1e6 / CLOCKS_PER_SEC;
    ret[HEAP_BYTES] += heap_bytes(&w);
    ret[SNAPSHOT_BYTES] += snapshot_bytes(w.other);
    assert(state_queue_by_name(w.other, slice_from_text("s0"))->counts.messages == count);
    for (unsigned i = 0; i < COLUMNS; i++)
        ret[i] /= count;
    world_fini(&w);
}

int
main(int argc, char **argv)
{
    static char text[BODY_SIZE_MAX];
    double one[COLUMNS];
    size_t size = argc > 1 ? strtoul(argv[1], NULL, 10) : 1024;
    if (size == 0 || size > BODY_SIZE_MAX) {
        (void)fprintf(stderr, "usage: bench-fanout [1 to %d]\n", BODY_SIZE_MAX);
        return 2;
    }
    memset(text, 'x', size);
    printf("%13s%20s%20s%20s%20s\n", "subscriptions", "us, ratio", "log, ratio", "heap, ratio",
           "snapshot, ratio");
    for (unsigned count = 1; count <= 1000; count *= 10) {
        double best[COLUMNS];
        for (unsigned round = 0; round < ROUNDS; round++) {
            double now[COLUMNS];
            measure(count, slice_of(text, size), now);
            if (round == 0 || now[PROCESSOR_US] < best[PROCESSOR_US])
                memcpy(best, now, sizeof best);
        }
        if (count == 1)
            memcpy(one, best, sizeof one);
        printf("%13u", count);
        for (unsigned i = 0; i < COLUMNS; i++)
            printf("%12.1f%8.2f", best[i], best[i] / one[i]);
        printf("\n");
    }
    return 0;
}
