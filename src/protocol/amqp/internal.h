/* Inside: a connection, its sessions and their links. For src/protocol/amqp alone.
 *
 * Each link is a client of the broker (broker/link.h). A producer is a link on which the
 * client sends, a consumer one on which it receives. We use the client's numbers for
 * channels and handles. Each file calls only those below it:
 *
 *   amqp.c      bytes to frames; parcels to links; time
 *   login.c     SASL, and whether the key is still good
 *   session.c   open, begin, flow, end, close; other performatives go on to:
 *   attach.c    what a link may be attached to, and the answer
 *   producer.c  transfers that come, and their outcomes
 *   consumer.c  transfers that go: credit, windows, drain
 *   outcome.c   what becomes of these
 *   link.c      a link's requests to the broker, and its end
 *   frames.c    frames that several of them send
 *
 * Numbers of sections are those of the standard, OASIS AMQP 1.0 (2012). */
#ifndef HF_PROTOCOL_AMQP_INTERNAL_H
#define HF_PROTOCOL_AMQP_INTERNAL_H

#include "base/tree.h"
#include "protocol/amqp/amqp.h"
#include "protocol/amqp/encode.h"
#include "protocol/amqp/error.h"

#define AMQP_FRAME_HEADER_BYTES 8 /* of a frame, and a protocol header */
#define AMQP_MIN_FRAME_BYTES    512
/* Our windows of sessions hold nobody back: credit and the socket do. */
#define AMQP_WINDOW             INT32_MAX

/* HEADER ──► SASL ──► HEADER ──► OPENING ──► OPEN; the first two may be left out. */
enum amqp_phase {
    AMQP_PHASE_HEADER,
    AMQP_PHASE_SASL,
    AMQP_PHASE_OPENING,
    AMQP_PHASE_OPEN,
};

/* What is found by a number, in a tree of amqp_index_init(). */
struct amqp_entry {
    struct tree_node node;
    uint64_t number;
};

/* A delivery that was sent to a consumer and has no outcome yet. */
struct amqp_unsettled {
    struct amqp_entry in_session; /* by its delivery-id, which does not wrap here */
    struct list_node in_link;
    struct amqp_link *link;
    struct uuid message;
};

/* A producer's delivery, from its first frame to its outcome. */
struct amqp_transfer {
    uint32_t id;
    bool is_settled; /* the client wants no outcome */
    bool is_resumed;
};

/* attaching ──the broker's answer──► attached ──the client's detach──► (freed)
 *     └────────────────┬────────────────┘                                ▲
 *                      ▼ error                                           │
 *                   failing ──all its requests are answered──► detached ─┘ */
struct amqp_link {
    struct amqp_entry in_session;    /* by handle */
    struct amqp_entry in_connection; /* by its number as a client of the broker */
    struct amqp_session *session;
    struct login *login;     /* NULL: the broker does not know it */
    struct blob *attach;     /* attaching: the client's performative */
    struct amqp_error error; /* failing, detached */
    bool is_detached;
    bool is_topic; /* by its address */
    bool is_producer;
    bool is_presettled;
    bool owes_echo;            /* attaching: a flow was asked for */
    uint32_t pending_requests; /* requests that the broker has not answered */
    uint32_t delivery_count;
    uint32_t credit;
    uint64_t max_message_bytes; /* that its receiving end takes; 0: any */
    char queue[LIMIT_QUEUE_NAME_BYTES + 1];
    struct access_verdict verdict; /* with which the broker was asked */

    /* A producer's. */
    bool is_in_transfer; /* more frames of a transfer are to come */
    struct amqp_transfer transfer;
    struct bytes parts;

    /* A consumer's. */
    struct list waiting; /* deliveries of the broker that are not begun */
    struct list unsettled;
    struct list_node in_ready;     /* linked: one waits, and there is credit */
    uint64_t handled;              /* deliveries of the broker that wait no more */
    uint64_t sent_end;             /* where the last of them ends in the output */
    struct credit_fields reported; /* to the broker, last */
    bool is_draining;
    bool is_drained; /* the broker has no more for this drain */
};

/* The one delivery of a session whose frames are being written. */
struct amqp_sending {
    struct amqp_link *link; /* NULL: none */
    struct delivery *delivery;
    struct slice rest;
    size_t accounted_bytes; /* counted in the connection's */
};

/* Deliveries in a row that are settled alike, in one frame at the end of the turn. */
struct amqp_range {
    uint32_t first;
    uint32_t count;
    uint8_t outcome; /* a descriptor; 0: none */
    bool is_producers;
};

struct amqp_session {
    struct amqp_entry in_connection; /* by channel */
    struct list_node in_due;
    struct tree links;
    struct tree unsettled;
    struct list ready; /* consumers, which take turns */
    struct amqp_sending sending;
    struct amqp_range settled;
    uint64_t next_delivery;
    /* These count frames of transfers. */
    uint32_t next_incoming;
    uint32_t next_outgoing;
    uint32_t remote_window;
};

/* Who has logged in. */
struct amqp_identity {
    uint8_t id_size; /* of its access key; 0: anonymous */
    char id[ACCESS_ID_BYTES];
    bool has_secret; /* else a certificate */
    uint8_t secret_hash[32];
    uint64_t keys_version; /* of the keys with which it was last found good, */
    uint64_t until_ms;     /* and until when: monotonic; UINT64_MAX */
};

struct amqp {
    struct stream *stream;
    struct amqp_thread_context *context;
    enum amqp_phase phase;
    bool is_logged_in;
    struct amqp_identity identity;
    uint32_t max_frame_bytes; /* the client's */
    uint32_t heartbeat_ms;    /* 0: it wants none */
    uint64_t received_ms;
    uint64_t sent_ms;
    uint64_t sent_position; /* the end of the output then */
    struct tree sessions;
    struct tree links;
    struct list due;   /* sessions that may have something to send */
    bool is_due;       /* at the end of this turn */
    bool is_leaving;   /* a detach, end or close waits to be taken */
    uint32_t leavings; /* so many of these have waited, one after the other */
    /* Not 0: a disposition is not done, and comes again. Its session's next_delivery when
     * it first came. */
    uint64_t settling_end;
    uint32_t logins; /* links that have one */
    uint32_t last_client;
    uint64_t last_drain;
    /* The producer for whose unfinished message the sockets keep room, or NULL. */
    struct amqp_link *partial;
    size_t parts_bytes;     /* of all unfinished messages */
    size_t accounted_bytes; /* of sessions, links and what they keep: amqp_account() */
};

/* What the connections of a thread share. */
struct amqp_thread_context {
    struct amqp_options options;
    struct access_keys *keys; /* the newest that were seen, or NULL */
    uint64_t keys_version;    /* grows when they are others */
};

/* --- login.c --- */

void amqp_offer_mechanisms(struct amqp *a);
void amqp_on_sasl(struct amqp *a, const struct amqp_value *performative);
/* Ends the connection when its key or secret is no more, and links that the key does not
 * allow any more. Cheap while no key changes. */
void amqp_check_login(struct amqp *a);

/* --- session.c --- */

/* payload: the rest of the frame. */
void amqp_on_performative(struct amqp *a,
                          uint16_t channel,
                          const struct amqp_value *performative,
                          struct slice payload);
void amqp_session_free(struct amqp *a, struct amqp_session *session);

/* --- attach.c --- */

void amqp_on_attach(struct amqp *a,
                    struct amqp_session *session,
                    const struct amqp_value *performative);
void
amqp_attach_replied(struct amqp *a, struct amqp_link *link, const struct reply *reply);
/* Why the connection's key may not have this link, if it may not. */
struct amqp_error amqp_check_permission(const struct amqp *a, struct amqp_link *link);

/* --- producer.c --- */

/* f: the transfer's fields after the handle. */
void amqp_on_transfer(struct amqp *a,
                      struct amqp_link *link,
                      struct amqp_fields *f,
                      struct slice payload);
void
amqp_publish_replied(struct amqp *a, struct amqp_link *link, const struct request *r);
/* Gives it more when half is used. */
void amqp_grant_credit(struct amqp *a, struct amqp_link *link);

/* --- consumer.c --- */

void
amqp_set_credit(struct amqp *a, struct amqp_link *link, uint32_t credit, bool is_drain);
/* Takes the delivery. */
void amqp_deliver(struct amqp *a, struct amqp_link *link, struct delivery *d);
void amqp_drained(struct amqp *a, struct amqp_link *link, uint64_t drain);
/* A message that it was given has expired, or an administrator took it. */
void amqp_withdraw(struct amqp *a, struct amqp_link *link, const struct uuid *message);
/* Writes what its window allows. False: there is more, and no room for it. */
bool amqp_send(struct amqp *a, struct amqp_session *session);

static inline bool
amqp_is_output_full(const struct amqp *a)
{
    return output_unsent_bytes(&a->stream->out) >= LIMIT_AMQP_UNSENT_BYTES;
}

/* --- outcome.c --- */

void amqp_on_disposition(struct amqp *a,
                         struct amqp_session *session,
                         struct amqp_fields *f);
void
amqp_settle_replied(struct amqp *a, struct amqp_link *link, const struct request *r);

/* --- link.c --- */

void amqp_index_init(struct tree *index);
/* NULL: there is none with that number; none with it or above. */
struct amqp_entry *amqp_index_find(const struct tree *index, uint64_t number);
struct amqp_entry *amqp_index_from(const struct tree *index, uint64_t number);

/* Where these give NULL there was no memory, and the connection ends. */
struct amqp_link *
amqp_link_new(struct amqp *a, struct amqp_session *session, uint32_t handle);
/* A request that is on its way when the turn ends: the caller fills it in. size: of what
 * it will own. */
struct request *amqp_link_request(struct amqp *a,
                                  struct amqp_link *link,
                                  enum rpc_kind kind,
                                  struct slice context,
                                  size_t size);

/* Detaches it once the broker has answered all that it asked. The first error stays. */
void amqp_link_fail(struct amqp *a, struct amqp_link *link, struct amqp_error error);
/* The broker gives back all that it held. */
void amqp_link_free(struct amqp *a, struct amqp_link *link);
void amqp_link_forget_attach(struct amqp *a, struct amqp_link *link);
void amqp_link_forget_parts(struct amqp *a, struct amqp_link *link);
/* Takes the delivery out of those that wait; it is the caller's. */
void amqp_link_unqueue(struct amqp_link *link, struct delivery *d);
void amqp_unsettled_free(struct amqp_unsettled *u);
/* Tells the sockets of the memory that no limit of the broker covers. */
void amqp_account(struct amqp *a);
/* If that message is being sent on the link, its body is in memory for this connection
 * alone from now on. */
void amqp_account_sending(struct amqp *a,
                          const struct amqp_link *link,
                          const struct uuid *message);
void amqp_sending_fini(struct amqp *a, struct amqp_sending *sending);

static inline bool
amqp_link_has_failed(const struct amqp_link *link)
{
    return link->error.condition != NULL;
}

/* --- frames.c --- */

/* A frame that is being written: its fields go to out. */
struct amqp_frame {
    struct bytes *out;
    size_t begin;
    size_t list;
};

/* session NULL: of the connection. */
struct amqp_frame amqp_frame_begin(struct amqp *a,
                                   const struct amqp_session *session,
                                   uint8_t performative);
void amqp_frame_end(const struct amqp_frame *frame, uint32_t fields);
/* A payload was appended to it. */
void amqp_frame_extend(const struct amqp_frame *frame);

void amqp_send_open(struct amqp *a);
/* link NULL: of the session alone. */
void amqp_send_flow(struct amqp *a,
                    const struct amqp_session *session,
                    const struct amqp_link *link);
void amqp_send_detach(struct amqp *a, const struct amqp_link *link, bool is_closed);
void amqp_send_rejected(struct amqp *a,
                        struct amqp_session *session,
                        uint32_t id,
                        struct amqp_error error);
/* Settles a delivery of the link by the end of the turn, or by amqp_send_settled(). */
void
amqp_settle(struct amqp *a, const struct amqp_link *link, uint32_t id, uint8_t outcome);
void amqp_send_settled(struct amqp *a, struct amqp_session *session);
/* The session is looked at when the turn ends. */
void amqp_mark_due(struct amqp *a, struct amqp_session *session);
/* Ends the connection, with a close where the phase has one. */
void amqp_close(struct amqp *a, enum ending ending, struct amqp_error error);
/* False: a field of the performative was bad, and the connection is closed for it. */
bool amqp_check_fields(struct amqp *a, const struct amqp_fields *f) MUST_USE;

#endif
