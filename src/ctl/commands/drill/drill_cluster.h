/* The admin requests of `cluster drill`: health checks, the addresses of the nodes, leadership
 * transfers and the probe queue. On failure, a function that returns an exit code prints an error.
 * Main thread only. */
#ifndef HF_CTL_COMMANDS_DRILL_DRILL_CLUSTER_H
#define HF_CTL_COMMANDS_DRILL_DRILL_CLUSTER_H

#include "base/fingerprint.h"
#include "client/client.h"
#include "ctl/transport/socket.h"

#define DRILL_POLL_MS     20
#define DRILL_INTERRUPTED "the drill was interrupted"

struct drill_node {
    uint64_t id;
    struct dial_address address; /* The WebSocket listener. */
    struct fingerprint certificate;
};

struct drill_cluster {
    struct options o; /* The command's options, without those that a node would receive. */
    struct control_reply reply; /* The latest reply. */

    struct drill_node nodes[LIMIT_PEERS]; /* The members that responded at the start. */
    size_t count;
    uint64_t first_leader;
    uint64_t volatile_messages; /* The first leader's messages of durability 0. */
    /* True if the hosts come from the user's URLs, so that the user's CA verifies them. Otherwise,
     * they come from the cluster and must present the certificates that it has reported. */
    bool has_named_hosts;

    char queue[32];
    struct client_login publisher;
    struct client_login subscriber;
    /* The process that deletes the queue if this process dies, or 0, and the pipe to it. */
    pid_t cleaner;
    int cleaner_fd;
};

/* Initializes c without contacting the cluster. */
void drill_cluster_init(struct drill_cluster *c, const struct options *o);
/* Frees the reply and wipes the logins. */
void drill_cluster_fini(struct drill_cluster *c);
/* Returns CTL_REFUSED if a member is disconnected or has a problem that makes a failover risky. */
enum ctl_exit drill_check_health(struct drill_cluster *c) MUST_USE;
/* Finds the leader, the connected members and their WebSocket listeners. */
enum ctl_exit drill_find_nodes(struct drill_cluster *c) MUST_USE;
/* Transfers leadership to the node `id`, and waits up to --timeout for it to lead. */
enum ctl_exit drill_transfer(struct drill_cluster *c, uint64_t id) MUST_USE;
/* Creates the probe queue for outages of up to outage_secs. It forks, so call it before any thread
 * starts. Call drill_delete_queue() afterwards, also on failure. */
enum ctl_exit drill_create_queue(struct drill_cluster *c, uint64_t outage_secs) MUST_USE;
/* Requests the number of messages in the probe queue. Returns false if the request fails. */
bool drill_count_messages(struct drill_cluster *c, uint64_t *ret_count);
/* Deletes the probe queue, if there is one. Prints a note and returns false if it may remain. */
bool drill_delete_queue(struct drill_cluster *c);

#endif
