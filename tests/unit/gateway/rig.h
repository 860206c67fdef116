/* Rig: three replicas with the queue "demo", and their clients as parcels.
 * Every password is good. One rig in a process. */
#ifndef HF_TESTS_UNIT_GATEWAY_RIG_H
#define HF_TESTS_UNIT_GATEWAY_RIG_H

#include "rpc/api_request.h"
#include "tests/unit/replica/three.h"

/* Nodes. The first one leads at the start; most clients are the second one's. */
enum { OLD = 1, HOME, OTHER };

enum rig_frames { LOSES_NOTHING, LOSES_LOG, LOSES_CHANNEL, LOSES_ALL };

struct rig {
    struct three three;
    enum rig_frames loses[NODES + 1][NODES + 1]; /* from, to */
    uint64_t bytes[NODES + 1][NODES + 1];        /* that have arrived */
    struct bytes reported[NODES + 1];
    struct uuid replied;   /* the id in the last reply or result that had one */
    struct uuid delivered; /* of the last message that was given */
    uint32_t lease;        /* its lease, if a call has received it */
};

struct rig *rig_begin(void);
void rig_end(void);
struct replica *rig_replica(int node);
struct queue *rig_queue(int node);
const struct gateway_status *rig_status(int node);
/* Steps of a millisecond. */
void rig_run(uint64_t ms);
void rig_kill(int node);
/* The first leader is killed; runs until that node serves, and all has come to rest. */
void rig_fail_over(int next);
/* Has that batch of the first leader been committed, and may its caller be told? */
enum status rig_batch_status(uint64_t batch);
uint64_t rig_create(const char *name);

/* These hand a parcel in, and no time passes. */
void rig_ask(int node, void *rpc);
void rig_close(int node, uint64_t conn);
struct request *rig_request(enum rpc_kind kind, uint64_t conn);
struct request *rig_login(uint64_t conn, enum login_role role);
struct request *rig_link(uint64_t conn, bool is_presettled);
struct request *rig_message(uint64_t conn, const char *body);
struct request *rig_settle(uint64_t conn, struct uuid id, enum outcome outcome);
struct request *rig_credit(uint64_t conn, uint64_t limit, uint64_t drain);
struct request *rig_admin(uint64_t conn, enum admin_command command);
struct api_request *rig_receive(uint64_t conn);

/* Runs for a moment. What that node's clients were told since the last time: "1:ok 2:got(a)
 * 1:203 1:close". Static. */
const char *rig_reported(int node);
#define expect_reported(node, text)                                                    \
    do {                                                                               \
        const char *reported_ = rig_reported(node);                                    \
        ck_assert_str_eq(reported_, text);                                             \
    } while (0)

/* These wait for the success. */
void rig_expect_ok(int node, struct request *r);
void rig_log_in(int node, uint64_t conn, enum login_role role);
void rig_publish(int node, uint64_t conn, const char *body);

#endif
