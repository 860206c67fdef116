/* Ledger: what a subscriber has asked and printed and does not know the end of.
 *
 * Replies come in the order of the requests. When the connection breaks, messages whose
 * acks had no reply may come again: they are remembered, so that none is printed twice.
 */
#ifndef HF_CLIENT_LEDGER_H
#define HF_CLIENT_LEDGER_H

#include "base/uuid.h"

#include <stddef.h>

/* An ack and a capacity for each of 1024 messages, twice. */
#define LEDGER_ASKED_MAX 4096
#define LEDGER_OLD_MAX   4096 /* the newest of them */

struct ledger {
    struct uuid asked[LEDGER_ASKED_MAX]; /* a ring; zero: a request that is no ack */
    size_t first;
    size_t count;
    struct uuid old[LEDGER_OLD_MAX]; /* a ring, too */
    size_t old_next;
    size_t old_count;
};

/* A request goes out: the ack of a message, or another one when id is NULL. False:
 * there is no room, which no server leaves. */
bool ledger_ask(struct ledger *l, const struct uuid *id) MUST_USE;
/* A reply came. True: it is that of an ack. */
bool ledger_answer(struct ledger *l);
/* A message was printed, and nothing will be asked about it: --no-ack. */
void ledger_keep(struct ledger *l, const struct uuid *id);
/* The connection is gone with all replies. */
void ledger_break(struct ledger *l);
/* It was printed before a break. */
bool ledger_is_old(const struct ledger *l, const struct uuid *id);

#endif
