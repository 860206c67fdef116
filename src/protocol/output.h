/* Output: what a connection is to be sent, in order.
 *
 * A protocol appends to it (output_begin()); the socket side takes it out record by
 * record, and so knows which deliveries can have reached the client: those whose last
 * byte it has handed over.
 *
 * Places are counted from the first byte that the connection was ever sent:
 *
 *   0 ............... base ............ base + at ................ output_end()
 *   (no longer here)  sent, still here  to be sent, with one borrowed part at most
 *
 * Pure; one thread. */
#ifndef HF_PROTOCOL_OUTPUT_H
#define HF_PROTOCOL_OUTPUT_H

#include "rpc/rpc.h"

#define OUTPUT_RECORD_BYTES 16384 /* the most that TLS puts into one record */

/* One who logged in on a connection, and what it was sent: a client of the broker. */
struct login {
    struct signal account; /* first: the broker gets it when it has ended */
    struct list_node in_conn;
    uint64_t reported_bytes; /* of account.bytes_sent */
    bool reports_all; /* the broker hears of all that is sent, not only of much */
};

/* A delivery that is not handed over whole. */
struct output_mark {
    uint64_t end;        /* place */
    struct login *login; /* NULL: it has ended meanwhile */
    uint32_t charge_bytes;
};

struct output {
    struct bytes data; /* from at on to be sent */
    size_t at;
    uint64_t base;       /* place of data.data[0] */
    uint64_t record_end; /* a record ends at this place */
    /* Bytes that are sent from a message itself: they come before the place. */
    struct {
        struct blob *blob; /* NULL: none */
        size_t at;
        size_t end;
        uint64_t place;
    } borrowed;
    struct {
        struct output_mark *items; /* a ring of capacity, a power of two */
        uint32_t capacity;
        uint32_t first;
        uint32_t count;
    } marks;
    struct bytes *spare; /* a buffer for whoever of the thread needs one next */
};

void output_fini(struct output *o);

static inline uint64_t
output_end(const struct output *o)
{
    return o->base + o->data.size;
}

static inline size_t
output_unsent_bytes(const struct output *o)
{
    return o->data.size - o->at + (o->borrowed.end - o->borrowed.at);
}

/* All before that place. */
static inline bool
output_is_sent(const struct output *o, uint64_t place)
{
    return place <= o->base + o->at;
}

/* One more delivery counts as sent. */
static inline void
output_count(struct login *login, uint32_t charge_bytes)
{
    login->account.frames_sent++;
    login->account.bytes_sent += charge_bytes;
}

/* --- For a protocol --- */

/* Where to append bytes. */
struct bytes *output_begin(struct output *o);
/* The same for a delivery, which ends with output_end_delivery(). NULL: no memory. */
struct bytes *output_begin_delivery(struct output *o) MUST_USE;
void output_end_delivery(struct output *o, struct login *login, uint32_t charge_bytes);
/* The next byte begins a record of its own: a client may have to see what came before
 * it first. */
void output_end_record(struct output *o);
/* Sends size bytes of blob, from at on, before the last tail bytes that were appended.
 * There must be no borrowed part yet (borrowed.blob is NULL), and size and tail must
 * not be 0. */
void
output_borrow(struct output *o, struct blob *blob, size_t at, size_t size, size_t tail);

/* --- For the socket side --- */

/* The next record's bytes; empty: all is sent. */
struct slice output_next(const struct output *o);
/* So many of them were handed over. */
void output_consume(struct output *o, size_t size);
/* Whose next delivery is handed over whole, and now counts in its account; NULL: there
 * is no other. */
struct login *output_count_next(struct output *o);
/* Gives back the memory of what was sent. */
void output_compact(struct output *o);
/* The login ends while the connection goes on: what is here will reach it, if anything
 * does, and counts. */
void output_forget_login(struct output *o, struct login *login);
size_t output_memory_bytes(const struct output *o);

#endif
