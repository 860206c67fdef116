/* Calls: what programs ask that are not connected to a queue but name it each time
 * (rpc/api_request.h). What each does is in the file of its kind:
 *
 *   api_send.c     SEND
 *   api_receive.c  RECEIVE and PEEK, and those that wait for messages
 *   api_settle.c   DELETE and EXTEND
 *   api_purge.c    PURGE
 *   api_move.c     START, LIST and CANCEL of moves
 *   api_queue.c    CREATE, SET, GET, DELETE, LIST and SOURCES of queues */
#ifndef HF_BROKER_API_H
#define HF_BROKER_API_H

#include "rpc/api_request.h"

struct broker;
struct leader_queue;
struct poll;

/* Takes the call. */
void api_handle(struct broker *b, struct api_request *request);
/* Requeues the messages of a API_UNDELIVERED request at their old positions, without counting
 * the delivery. Ignores leases that have ended. Takes ownership of call and sends no reply. */
void request_release(struct broker *b, struct api_request *request);

/* --- For the files of its kinds: each takes the call and answers it, now or later --- */

void api_send(struct broker *b, struct leader_queue *lq, struct api_request *request);
void
api_receive(struct broker *b, struct leader_queue *lq, struct api_request *request);
void api_settle(struct broker *b, struct leader_queue *lq, struct api_request *request);
void api_purge(struct broker *b, struct leader_queue *lq, struct api_request *request);
void api_move(struct broker *b, struct leader_queue *lq, struct api_request *request);
void api_queue(struct broker *b, struct api_request *request);
/* Ahead of a call that looks at messages: does what is due, and that no timer has done
 * yet. */
void api_catch_up(struct broker *b, struct leader_queue *lq);
/* tag: the last batch that the answer rests on. */
void api_reply(struct broker *b, struct api_request *request, uint64_t required_batch);
/* The whole of it, with a code. What it is about was not there or not possible: that
 * rests on an entry of its own, so that it is never stale. */
void api_refuse(struct broker *b, struct api_request *request, unsigned code);

/* --- Waiting: a call that wants messages, and there are none --- */

/* The first one that waits gets what there is: a message is ready. */
void polls_serve(struct broker *b, struct leader_queue *lq);
/* It has waited long enough. */
void poll_end(struct broker *b, struct poll *poll);
/* Whoever asked has gone. */
void poll_forget(struct broker *b, const struct rpc_msg *closed);
void polls_forget_origin(struct broker *b, struct leader_queue *lq, uint16_t origin);
/* Excludes the origin's polls from deliveries, or includes them again. Their timers keep
 * running. The caller dispatches. */
void polls_pause_origin(struct leader_queue *lq, uint16_t origin, bool is_paused);
/* The queue goes: answers them all. */
void polls_refuse(struct broker *b, struct leader_queue *lq, unsigned code);
/* The term ends: forgets them all. */
void polls_drop(struct broker *b, struct leader_queue *lq);

/* --- A purge that goes on --- */

void purge_step(struct broker *b, struct leader_queue *lq);
/* As polls_refuse() and polls_drop(). */
void purge_refuse(struct broker *b, struct leader_queue *lq, unsigned code);
void purge_drop(struct leader_queue *lq);

#endif
