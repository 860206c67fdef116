/* Declares the only functions that the broker may call from a lower layer than their own
 * (broker/README.md). tests/style/layering enforces that. Each group gives its reason.
 *
 * Before you add one, try to move the caller up, or to set a timer that the higher layer
 * handles. */
#ifndef HF_BROKER_UPCALLS_H
#define HF_BROKER_UPCALLS_H

#include "broker/publish/admission.h"
#include "broker/publish/successor.h"
#include "rpc/rpc.h"

struct broker;
struct leader_queue;
struct subscription;

/* --- A queue starts on its first use --- */

/* See broker/lifecycle/queue_lifecycle.h. */
struct leader_queue *leader_queue_activate(const struct queue *q);
/* See broker/lifecycle/queue_lifecycle.h. */
const struct leader_queue *leader_queue_read(const struct queue *q);

/* --- The pager reads what consumers can take, and hands it to them in the same log entry --- */

/* See broker/delivery/dispatch.h. */
uint64_t dispatch_demand(const struct broker *b, const struct leader_queue *lq, uint64_t max);
/* See broker/delivery/dispatch.h. */
void dispatch(struct broker *b, struct leader_queue *lq);
/* See broker/stateless/api.h. */
void polls_after_page_in(struct broker *b, struct leader_queue *lq);
/* See broker/delivery/withdraw.h. */
void withdraw_damaged(struct broker *b, const struct queue *q);

/* --- A parked request is handled again --- */

/* See broker/broker.h. */
void broker_handle_in_turn(struct broker *b, struct rpc_msg *rpc);
/* See broker/client/admin.h. */
enum status broker_admin_request(struct broker *b, struct slice name, struct request *r) MUST_USE;

/* --- A dead letter enters another queue like a new message --- */

/* See broker/publish/admission.h. */
enum failure admission_check_limits(const struct broker *b,
                                    const struct leader_queue *lq,
                                    enum admission_mode mode,
                                    const struct addition *added);
/* See broker/publish/successor.h. */
enum successor_verdict successor_admit(struct broker *b,
                                       const struct message *m,
                                       bool (*is_held_cb)(void *ctx, uint64_t route),
                                       void *ctx,
                                       struct successor *ret) MUST_USE;
/* See broker/publish/successor.h. */
void successor_publish(struct broker *b, struct message *m, struct successor *s);
/* See broker/publish/unroutable.h. */
bool unroutable_keep_successor(struct broker *b, struct message *m) MUST_USE;

/* --- A catch-up that ends a rewind pauses its subscription, which cancels tasks --- */

/* See broker/lifecycle/rewind.h. */
void rewind_end(struct broker *b, const struct subscription *sub);

#endif
