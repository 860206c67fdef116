/* Messages: finding them by state and text, and showing them, without taking any. */
#ifndef HF_DIAGNOSTICS_BROWSE_H
#define HF_DIAGNOSTICS_BROWSE_H

#include "base/json.h"
#include "diagnostics/sample.h"

#define SEARCH_COUNT_MAX   100
#define SEARCH_SCANNED_MAX 5000 /* messages that one page passes over */
#define SEARCH_BYTES_MAX                                                               \
    (2u << 20) /* of messages that it reads; the last may go beyond */

enum browse_state {
    BROWSE_WAITING,
    BROWSE_DELAYED,
    BROWSE_IN_FLIGHT,
    BROWSE_DEAD,
    BROWSE_STATES
};

struct search {
    const struct queue *queue;
    enum browse_state state;
    struct slice match;       /* in the id, key, body or reason; empty: all */
    const struct uuid *after; /* NULL: from the oldest on */
    uint32_t count;           /* 1 to SEARCH_COUNT_MAX */
};

/* BROWSE_STATES: there is none of that name. */
enum browse_state browse_find_state(const char *name);

/* Both write members of an object (holdfast-diagnostics(7)), for a broker that leads. */
void browse_put_page(struct json_writer *w,
                     const struct state *s,
                     const struct broker *b,
                     const struct search *search);
/* m is a message of q, or one of its dead letters. */
void browse_put_message(struct json_writer *w,
                        const struct queue *q,
                        const struct message *m,
                        uint64_t now_ms);

#endif
