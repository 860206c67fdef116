/* Records what happens to each probe message of `cluster drill`, and sums up the results. A probe
 * is identified by its number, which counts from 0. The caller supplies the time and the locking. */
#ifndef HF_CTL_COMMANDS_DRILL_DRILL_TALLY_H
#define HF_CTL_COMMANDS_DRILL_DRILL_TALLY_H

#include "base/bytes.h"
#include "base/uuid.h"

#define TALLY_ALL SIZE_MAX

/* A zeroed struct is an empty tally. */
struct tally {
    struct bytes probes; /* An array of struct probe. */
    size_t count;
    size_t answered; /* All probes before this one have been confirmed or rejected. */
};

struct tally_sum {
    uint64_t sent;
    uint64_t rejected;
    uint64_t missing; /* Probes that were confirmed, but have not been received. */
    uint64_t duplicated;
    uint64_t redelivered;
    /* The longest times from a publish to its reply, and to both its reply and its delivery. A
     * missing reply counts until now. A missing delivery does not count. */
    uint64_t confirm_ms;
    uint64_t pause_ms;
};

/* Frees the probes. */
void tally_fini(struct tally *t);
/* Adds a probe that the client with the index `client` publishes, and returns its number. */
size_t tally_send(struct tally *t, size_t client, uint64_t now_ms);
/* Records the reply to a probe's publish, and returns the time that the reply took. */
uint64_t tally_answer(struct tally *t, size_t number, bool is_confirmed, uint64_t now_ms);
/* Records a delivery with the message id `id`. Ignores an unknown number. A further delivery is a
 * duplicate, unless it has the first one's id and may_redeliver says that an ack may have been lost
 * with a connection. */
void tally_receive(
    struct tally *t, size_t number, const struct uuid *id, bool may_redeliver, uint64_t now_ms);
/* Sums up the probes from `first` to before `end` that a client has published. `end` and `client`
 * may be TALLY_ALL. */
struct tally_sum
tally_sum(const struct tally *t, size_t first, size_t end, size_t client, uint64_t now_ms);

#endif
