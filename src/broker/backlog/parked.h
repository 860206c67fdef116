/* Holds requests that wait for data from the disk (broker/backlog/scan.h).
 *
 * A parked request has had no effect. The broker handles it again every millisecond, as
 * if it had just arrived, until its handler replies. Later requests of the same client
 * wait behind it, which keeps both their effects and their replies in order. The network
 * threads bound their number (LIMIT_PENDING_REQUESTS). After a failover, the client's
 * gateway retries a parked request like any other request without a reply.
 *
 * Leader only. */
#ifndef HF_BROKER_PARKED_H
#define HF_BROKER_PARKED_H

#include "broker/core/timer.h"
#include "rpc/api_request.h"

/* How long a request may wait for a scan. This is less than the deadline of an admin
 * command. */
#define PARKED_MAX_MS    8000
/* The limits on parked requests, which bound the work of one pass over them. The
 * requests of logged-in clients and all other requests are counted separately, and each
 * group may reach these limits. */
#define PARKED_MAX       4096
#define PARKED_PER_QUEUE 256

struct backlog_reader;
struct broker;
struct client;
struct leader_queue;
struct parked;
struct stats_query;

struct parking {
    struct list requests; /* The struct parked objects in order of arrival. */
    /* Every struct stats_query, including those of admin commands, which can outlast the
     * leadership. */
    struct list queries;
    struct timer timer;
    uint64_t pass;   /* Counts the passes over the list. */
    bool is_in_pass; /* True if the last turn ended before its pass was complete. */
    /* The parked request that is being retried, and its element of `requests`. Both are
     * NULL outside a retry. */
    const struct rpc_msg *current_rpc;
    struct parked *current;
};

/* Initializes an empty set of parked requests. */
void parked_init(struct parking *parking);

/* Parks the admin request that is being handled for c, takes ownership of it and returns 0.
 * Otherwise leaves the request with the caller and returns an error code. That is
 * FAILURE_QUOTA_ADMIN_OPS, or FAILURE_BACKLOG_SEARCH if the request has waited for PARKED_MAX_MS
 * or too many requests are parked. */
enum failure park_admin(struct broker *b, struct client *c, struct request *r) MUST_USE;

/* Works like park_admin() for an API request, which may wait for max_ms in total and is not an
 * admin operation. Returns true if the request was parked. */
bool park_api(struct broker *b,
              const struct leader_queue *lq,
              struct api_request *request,
              uint64_t max_ms) MUST_USE;

/* Parks an API request if `status`, the result of a scan, is ST_AGAIN. Rejects the
 * request if the scan has failed or the request cannot be parked. Takes ownership of the
 * request. */
void park_or_refuse_api(struct broker *b,
                        const struct leader_queue *lq,
                        struct api_request *request,
                        enum status status);

/* Queues a request behind the parked request of c, and takes ownership of it. */
void park_behind(const struct broker *b, struct client *c, struct rpc_msg *rpc);

/* Returns the cluster time at which the broker first tried to handle the current
 * request. */
uint64_t parked_arrival_ms(const struct broker *b);

/* Returns true if the request that is being retried must fail instead of waiting any longer for the repair
 * of the reader's segment. Returns false outside a retry. */
bool parked_is_repair_overdue(struct broker *b, struct backlog_reader *reader);

/* Returns where the request that is being retried keeps its query (broker/operator/stats_query.h), or
 * NULL outside a retry. The query is freed when the request ends. */
struct stats_query **parked_stats_query(struct broker *b);

/* Handles the parked requests again when TIMER_PARKED fires. */
void parked_retry(struct broker *b);

/* Frees the client's parked request and those behind it, without replying. */
void parked_forget_client(struct broker *b, struct client *c);

/* Frees the parked API requests that came through the gateway with this origin number,
 * without replying. If conn is not NULL, frees only those of that connection. */
void parked_forget(struct broker *b, uint16_t origin, const uint64_t *conn);

/* Frees all parked requests and ends all statistics queries when this node stops leading. */
void parked_drop(struct broker *b);

/* Frees a statistics query, which may be NULL. b is not used if parked_drop() has ended the query. */
void stats_query_free(struct broker *b, struct stats_query *query);

#endif
