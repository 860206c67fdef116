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
struct part;
struct poll;

/* Takes the call. */
void call_handle(struct broker *b, struct call *call);
/* Requeues the messages of a CALL_UNDELIVERED request at their old positions, without counting
 * the delivery. Ignores leases that have ended. Takes ownership of call and sends no reply. */
void call_release(struct broker *b, struct call *call);

/* --- For the files of its kinds: each takes the call and answers it, now or later --- */

void call_send(struct broker *b, struct part *part, struct call *call);
void call_receive(struct broker *b, struct part *part, struct call *call);
void call_settle(struct broker *b, struct part *part, struct call *call);
void call_purge(struct broker *b, struct part *part, struct call *call);
void call_move(struct broker *b, struct part *part, struct call *call);
void call_queue(struct broker *b, struct call *call);
/* Ahead of a call that looks at messages: does what is due, and that no timer has done
 * yet. */
void call_catch_up(struct broker *b, struct part *part);
/* tag: the last batch that the answer rests on. */
void call_answer(struct broker *b, struct call *call, uint64_t tag);
/* The whole of it, with a code. What it is about was not there or not possible: that
 * rests on an entry of its own, so that it is never stale. */
void call_refuse(struct broker *b, struct call *call, unsigned code);

/* --- Waiting: a call that wants messages, and there are none --- */

/* The first one that waits gets what there is: a message is ready. */
void polls_serve(struct broker *b, struct part *part);
/* It has waited long enough. */
void poll_end(struct broker *b, struct poll *poll);
/* Whoever asked has gone. */
void poll_forget(struct broker *b, const struct parcel *closed);
void polls_forget_origin(struct broker *b, struct part *part, uint16_t origin);
/* Excludes the origin's polls from deliveries, or includes them again. Their timers keep
 * running. The caller dispatches. */
void polls_pause_origin(struct part *part, uint16_t origin, bool is_paused);
/* The queue goes: answers them all. */
void polls_refuse(struct broker *b, struct part *part, unsigned code);
/* The term ends: forgets them all. */
void polls_drop(struct broker *b, struct part *part);

/* --- A purge that goes on --- */

void purge_step(struct broker *b, struct part *part);
/* As polls_refuse() and polls_drop(). */
void purge_refuse(struct broker *b, struct part *part, unsigned code);
void purge_drop(struct part *part);

#endif
