/* Operating: what is decided about many messages, or about somebody else's session, by
 * an operator (holdfastctl) or an administrator. */
#ifndef HF_BROKER_OPERATE_H
#define HF_BROKER_OPERATE_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct broker;
struct leader_queue;
struct queue_spec;

/* Which messages of a queue: of those past after and up to last, by id, the ones that
 * fit. All zero but places: all of them there. */
struct bulk {
    bool is_redrive; /* places is BULK_STATE_DEAD; else a purge */
    uint8_t states;  /* queue/bulk.h */
    uint8_t reasons;
    bool is_expiry; /* nobody asked for it, and the audit log does not have it */
    bool has_after;
    bool has_last;
    struct uuid after;
    struct uuid last;
    uint64_t before_ms; /* dead ones: died before */
    struct slice key;
    const struct slice
        *text;    /* the last reason that a holder gave (empty: none); or NULL */
    uint32_t max; /* at most so many; 0: no limit of one's own */
};

struct bulk_result {
    uint32_t count;   /* done, or that would be done */
    bool has_more;    /* it ended before last: go on after seen */
    struct uuid seen; /* the last one that was looked at */
    struct uuid last; /* where to end: bulk.last, or the greatest id there is now */
    uint64_t batch;   /* what the result rests on */
};

/* One step, in one entry, so it happens whole or not at all: at most
 * LIMIT_BULK_MESSAGES are looked at. is_dry: only looks. ST_NOTLEADER, ST_NOTFOUND (no
 * such queue), ST_FULL (no
 * room, for a redrive). A subscription's dead letters are counted and purged in its
 * NAME.dlq; only a run redrives them. */
enum status broker_bulk(struct broker *b,
                        struct slice name,
                        const struct bulk *bulk,
                        bool is_dry,
                        struct bulk_result *ret_result) MUST_USE;
/* The same of a part, for administrators. */
enum status bulk_execute(struct broker *b,
                         struct leader_queue *lq,
                         const struct bulk *bulk,
                         bool is_dry,
                         struct bulk_result *ret_result) MUST_USE;

/* What an administrator of the queue may ask (a request of ROLE_ADMIN, also a refused
 * one), without a connection: takes r, whose parcel.conn no client has, and gives it
 * back with its reply by broker_take_rpcs(), unless the term ends before. Nothing is
 * subscribed to. ST_NOTLEADER, ST_NOTFOUND: r is freed. */
enum status
broker_admin_request(struct broker *b, struct slice name, struct request *r) MUST_USE;

/* Applies and adds a record about queues, logins, settings or access keys; returns its
 * batch. For src/broker. */
uint64_t operate_decide(struct broker *b, const struct record *record);
/* Returns true if count more queue ids can be assigned. An id is never reused. */
bool operate_has_queue_ids(const struct broker *b, uint32_t count);
/* The two halves of broker_create_queue(). For src/broker. */
enum status operate_check_queue(const struct broker *b,
                                const struct queue_spec *spec) MUST_USE;
struct queue *operate_create_queue(struct broker *b, const struct queue_spec *spec);

/* Whether a queue of that name can be reached by a host name. */
bool broker_is_host_label(struct slice name);

/* Ends a session, saved or not, with its connection; what it held goes to others.
 * ST_NOTLEADER, ST_NOTFOUND (no such queue or session). */
enum status broker_end_session(struct broker *b,
                               struct slice name,
                               uint64_t number,
                               uint64_t *ret_batch) MUST_USE;
/* Closes the connections that are logged in as a role; sessions are saved by the usual
 * rule. Gives how many. Call after broker_set_login(), with its batch. */
uint32_t broker_close_role(struct broker *b,
                           struct slice name,
                           enum login_role role,
                           uint64_t batch);
/* Whether the session has a connection, on the leader. */
bool broker_session_is_live(const struct session *x);
/* Connections logged in as a role, of both types. */
uint64_t broker_logged_in(const struct queue *q, enum login_role role);

#endif
