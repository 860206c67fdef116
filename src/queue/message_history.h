/* Trails: what became of a message that was not simply delivered and acknowledged.
 *
 * A message has none until it is given back, dies or is redriven for the first time, so
 * the plain way costs nothing. From then on what happens to it is noted, with the
 * stamp: at most MSG_HISTORY_MAX events, of which the first ones and the last ones stay.
 * What readers do with a topic's dead letter is not noted: it would push the death out.
 * Replicated and in the image; not for durability 0. */
#ifndef HF_QUEUE_MESSAGE_HISTORY_H
#define HF_QUEUE_MESSAGE_HISTORY_H

#include "queue/state.h"

#define MSG_HISTORY_MAX   16
#define MSG_HISTORY_FIRST 4 /* that are never dropped */

enum msg_history_kind {
    MSG_HISTORY_DELIVERED = 1,  /* given to a session, or leased */
    MSG_HISTORY_ENDED = 2,      /* given back: its session ended */
    MSG_HISTORY_EXPIRED = 3,    /* given back: the time of its saved session was up */
    MSG_HISTORY_CLOSED = 4,     /* given back: an operator ended its session */
    MSG_HISTORY_RELEASED = 5,   /* given back alone */
    MSG_HISTORY_NACKED = 6,     /* into the DLQ: rejected */
    MSG_HISTORY_MOVED = 7,      /* into the DLQ: by an administrator */
    MSG_HISTORY_DAMAGED = 8,    /* into the DLQ: its body was damaged */
    MSG_HISTORY_REDRIVEN = 9,   /* back among the waiting */
    MSG_HISTORY_OVERDUE = 10,   /* given back: its lease ended */
    MSG_HISTORY_EXHAUSTED = 11, /* dead: given as often as it may be */
    MSG_HISTORY_DETACHED = 12,  /* given back: its link ended */
    MSG_HISTORY_KIND_COUNT
};

struct msg_history_event {
    uint64_t at_ms;
    uint64_t session; /* number of the one that held it, or 0; HELD: that holds it */
    uint8_t kind;
};

struct msg_history {
    struct blob *text; /* the last reason that a holder gave, or NULL */
    uint32_t dropped;  /* events between MSG_HISTORY_FIRST and the rest */
    uint8_t count;
    uint8_t capacity;
    struct msg_history_event events[];
};

/* "held", "returned", "dead" or "redriven", and why ("" when there is nothing to say).
 */
const char *msg_history_name(uint8_t kind);
const char *msg_history_reason(uint8_t kind);
/* The kind that says so. */
uint8_t msg_history_kind_of_reason(enum dead_reason reason);
/* Why and when a dead letter died, also one that waits in another queue. When its trail
 * no longer says: 0, and since when it waits. */
uint8_t msg_history_dead_reason(const struct message *m, uint64_t *ret_ms);
/* Such a reason as answers and filters say it; of 0: "unknown". */
const char *msg_history_dead_reason_name(uint8_t reason);
/* The last reason that a holder gave for its failure: a new reference, or NULL. */
struct blob *msg_history_get_text(const struct message *m);
/* The same, borrowed from the message; empty: there is none. */
struct slice msg_history_text(const struct message *m);
/* Whether that is the text. With NULL any text will do. */
bool msg_history_has_text(const struct message *m, const struct slice *text);
/* May this be one? */
bool msg_history_is_text(struct slice text);
/* A verb (queue/ops.h), of a message that has a trail: this is it now. */
void msg_history_set_text(struct state *s, struct message *m, struct slice text);

/* The rest is for src/queue alone. */

/* Notes the event unless the message has durability 0. The image has
 * been told. */
void msg_history_add(struct state *s,
                     struct message *m,
                     const struct msg_history_event *event);
/* Takes the newest event back; lost: what it pushed out, or NULL. */
void msg_history_undo(struct message *m, const struct msg_history_event *lost);
/* Puts the text before back; takes the reference. */
void msg_history_undo_text(struct state *s, struct message *m, struct blob *old);
void msg_history_encode(struct bytes *out, const struct msg_history *msg_history);
/* Of a message that has none. ST_CORRUPT, ST_NOMEM. */
enum status msg_history_decode(struct reader *r, struct message *m) MUST_USE;

#endif
