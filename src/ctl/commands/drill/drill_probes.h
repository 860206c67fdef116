/* Publishes and consumes the probe messages of `cluster drill` with libholdfast, so that the drill
 * measures what an application experiences. Each node gets one client, which is a publisher and a
 * consumer. A client moves to another node only if it loses a connection. */
#ifndef HF_CTL_COMMANDS_DRILL_DRILL_PROBES_H
#define HF_CTL_COMMANDS_DRILL_DRILL_PROBES_H

#include "ctl/commands/drill/drill_cluster.h"
#include "ctl/commands/drill/drill_tally.h"

struct probe_client {
    struct probes *probes;
    /* The roles have different logins, so each needs its own library client. */
    struct holdfast *publisher;
    struct holdfast *subscriber;
    struct holdfast_consumer *consumer;

    uint32_t pending; /* The publishes without a reply. */
    bool was_disconnected;
    uint64_t recent_pause_ms; /* The longest wait for a reply since the reader reset this field. */
};

struct probes {
    const struct drill_cluster *cluster;
    struct bytes urls; /* Both lists cover all nodes and end with a NUL. */
    struct bytes pins;
    pthread_t sender;
    atomic_bool is_sending;

    pthread_mutex_t lock; /* Protects the following fields until probes_close() returns. */
    struct probe_client clients[LIMIT_PEERS]; /* In the order of the cluster's nodes. */
    struct tally tally;
    bool was_disconnected;
    struct holdfast_error rejection; /* The first failure of a publish. */
};

/* Connects to every node and starts to publish. On failure, prints an error and returns the exit
 * code. Call probes_close() and probes_fini() afterwards, also on failure. */
enum ctl_exit probes_start(struct probes *p, const struct drill_cluster *cluster) MUST_USE;
/* Stops publishing. Replies and deliveries continue. */
void probes_stop(struct probes *p);
/* Closes the clients. A publish that is still pending counts as rejected. */
void probes_close(struct probes *p);
/* Frees the results. */
void probes_fini(struct probes *p);
/* Returns the number of probes that have been sent. */
size_t probes_count(struct probes *p);
/* Returns true if the first `count` probes have been sent and have a reply. */
bool probes_are_answered(struct probes *p, size_t count);
/* Calls tally_sum() for the current time. */
struct tally_sum probes_sum(struct probes *p, size_t first, size_t end, size_t client);
/* Returns the longest wait of a client for a reply that has arrived since the previous call. */
uint64_t probes_take_pause_ms(struct probes *p, size_t client);

#endif
