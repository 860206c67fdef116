/* Sessions: from a subscriber's login to the end, over drops and resumes
 * (holdfast-protocol(7), SESSIONS).
 *
 *            open                 drop, by the manual's rule
 *   (none) ───────► connected ───────────────────────────────► saved
 *      ▲                │  ▲                resume              │ │
 *      ├────────────────┘  └────────────────────────────────────┘ │ time is up
 *      │  logout, drop                                            │
 *      └──────────────────────────────────────────────────────────┘ */
#ifndef HF_BROKER_SESSION_H
#define HF_BROKER_SESSION_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct broker;
struct client;
struct leader_queue;
struct consumer;

/* A seat for a session that is saved, at the beginning of a term. */
void consumer_new_saved(struct leader_queue *lq, struct session *x);
/* The most that a subscriber may ask for. */
uint64_t session_max_capacity(const struct queue *q);
/* A new session at the end of the line, seated at the connection. Nothing is dispatched
 * yet: the login's reply goes first. */
void session_begin(struct broker *b, struct client *c, uint32_t capacity);
/* The saved session that a login may resume, or NULL: FAILURE_SESSION in all its cases.
 */
struct consumer *
session_find_saved(struct broker *b, struct leader_queue *lq, const struct uuid *id);
/* A login was told that the session with that id is connected: the client that has it
 * must give a sign of life. */
void session_probe(struct broker *b, struct leader_queue *lq, const struct uuid *id);
/* capacity 0: as it was. Messages are not sent yet: the login's reply goes first. */
void session_continue(struct broker *b,
                      struct client *c,
                      struct consumer *consumer,
                      uint32_t capacity,
                      bool is_replay);
/* The same for the connection that it had under the leader before; it keeps its id. */
void session_reattach(struct broker *b, struct client *c, struct consumer *consumer);
/* broker_await_gateways(), of one queue. */
void sessions_await(struct broker *b, struct leader_queue *lq, bool is_awaiting);
/* The connection's session ends: what it held goes to others. */
void session_logout(struct broker *b, struct client *c);
/* The same for a link. Thousands may end with one connection: beyond a turn's share they
 * are saved with no time left, for sessions_expire(). */
void session_end_link(struct broker *b, struct client *c);
/* Ended by an operator, saved or not: it leaves its connection, and what it held goes
 * to others. The caller closes the connection and dispatches. */
void session_finish(struct broker *b, struct consumer *consumer);
/* The connection is gone: saved or ended by the manual's rule. */
void session_drop(struct broker *b, struct client *c);
/* Sessions whose time is up end, a turn's share. The caller dispatches. */
void sessions_expire(struct broker *b, struct leader_queue *lq);
uint64_t session_deadline_ms(const struct session *x);
/* Sets the timer of the first one that is saved, by the present setting. */
void sessions_schedule(struct broker *b, struct leader_queue *lq);

#endif
