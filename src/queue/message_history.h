/* Trails: what became of a message that was not simply delivered and acknowledged.
 *
 * A message has none until it is given back, dies or is redriven for the first time, so
 * the plain way costs nothing. From then on what happens to it is noted, with the
 * stamp: at most TRAIL_MOST events, of which the first ones and the last ones stay.
 * What readers do with a topic's dead letter is not noted: it would push the death out.
 * Replicated and in the image; not for durability 0. */
#ifndef HF_QUEUE_MESSAGE_HISTORY_H
#define HF_QUEUE_MESSAGE_HISTORY_H

#include "queue/state.h"

#define TRAIL_MOST  16
#define TRAIL_FIRST 4 /* that are never dropped */

enum trail_kind {
    TRAIL_HELD = 1,       /* given to a session, or leased */
    TRAIL_ENDED = 2,      /* given back: its session ended */
    TRAIL_EXPIRED = 3,    /* given back: the time of its saved session was up */
    TRAIL_CLOSED = 4,     /* given back: an operator ended its session */
    TRAIL_RELEASED = 5,   /* given back alone */
    TRAIL_NACKED = 6,     /* into the DLQ: rejected */
    TRAIL_MOVED = 7,      /* into the DLQ: by an administrator */
    TRAIL_DAMAGED = 8,    /* into the DLQ: its body was damaged */
    TRAIL_REDRIVEN = 9,   /* back among the waiting */
    TRAIL_OVERDUE = 10,   /* given back: its lease ended */
    TRAIL_EXHAUSTED = 11, /* dead: given as often as it may be */
    TRAIL_DETACHED = 12,  /* given back: its link ended */
    TRAIL_KIND_COUNT
};

struct trail_event {
    uint64_t at_ms;
    uint64_t session; /* number of the one that held it, or 0; HELD: that holds it */
    uint8_t kind;
};

struct trail {
    struct blob *text; /* the last reason that a holder gave, or NULL */
    uint32_t dropped;  /* events between TRAIL_FIRST and the rest */
    uint8_t count;
    uint8_t capacity;
    struct trail_event events[];
};

/* "held", "returned", "dead" or "redriven", and why ("" when there is nothing to say).
 */
const char *trail_name(uint8_t kind);
const char *trail_reason(uint8_t kind);
/* The kind that says so. */
uint8_t trail_of_death(enum dead_reason reason);
/* Why and when a dead letter died, also one that waits in another queue. When its trail
 * no longer says: 0, and since when it waits. */
uint8_t trail_death(const struct message *m, uint64_t *ret_ms);
/* Such a reason as answers and filters say it; of 0: "unknown". */
const char *trail_death_name(uint8_t reason);
/* The last reason that a holder gave for its failure: a new reference, or NULL. */
struct blob *trail_get_text(const struct message *m);
/* The same, borrowed from the message; empty: there is none. */
struct slice trail_text(const struct message *m);
/* Whether that is the text. With NULL any text will do. */
bool trail_has_text(const struct message *m, const struct slice *text);
/* May this be one? */
bool trail_is_text(struct slice text);
/* A verb (queue/ops.h), of a message that has a trail: this is it now. */
void trail_set_text(struct state *s, struct message *m, struct slice text);

/* The rest is for src/queue alone. */

/* Notes the event unless the message has durability 0. The image has
 * been told. */
void trail_add(struct state *s, struct message *m, const struct trail_event *event);
/* Takes the newest event back; lost: what it pushed out, or NULL. */
void trail_undo(struct message *m, const struct trail_event *lost);
/* Puts the text before back; takes the reference. */
void trail_undo_text(struct state *s, struct message *m, struct blob *old);
void trail_encode(struct bytes *out, const struct trail *trail);
/* Of a message that has none. ST_CORRUPT, ST_NOMEM. */
enum status trail_decode(struct reader *r, struct message *m) MUST_USE;

#endif
