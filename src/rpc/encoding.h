/* Items: parcels as bytes, for the links between nodes and for the receipts in the log.
 *
 *   offset size
 *   0      1    enum parcel_kind, or ITEM_CLIENT; with 128 added when the item is long
 *   1      1    bytes of the fields; 4 when it is long
 *   ...    ...  fields: encode_request.c for what goes to the leader, encode_response.c for what comes
 *
 * ITEM_CLIENT has a client's number, and the items after it are that client's. The fields
 * of a request, of a call and of their answers begin with the 4 bytes of parcel.number.
 * An answer is not the whole parcel: the node that asked has kept that, and the answer is
 * read into it. Both ends know the same fields by the format version. Pure. */
#ifndef HF_RPC_ENCODING_H
#define HF_RPC_ENCODING_H

#include "rpc/codec.h"

#define ITEM_CLIENT    127
#define ITEM_NO_CLIENT UINT64_MAX

struct item {
    enum parcel_kind kind;
    uint64_t conn;
    struct slice fields; /* borrowed */
};

struct item_reader {
    struct reader in;
    uint64_t conn; /* ITEM_NO_CLIENT at first */
};

static inline struct item_reader
item_reader_of(struct slice items)
{
    return (struct item_reader){reader_of(items), ITEM_NO_CLIENT};
}

/* False: there is no more; in.bad says whether what is left cannot be read. */
bool item_next(struct item_reader *r, struct item *ret_item) MUST_USE;
/* Appends ITEM_CLIENT, unless *last_conn is that client already. */
void item_put_client(struct bytes *out, uint64_t *last_conn, uint64_t conn);

/* --- To the leader: requests, calls, signals and attaches --- */

void item_put_up(struct codec *c, struct parcel *parcel);
/* NULL: it cannot be read. */
struct parcel *item_get_up(const struct item *item) MUST_USE;

/* --- From the leader --- */

void item_put_down(struct codec *c, struct parcel *parcel);
/* The parcel.number that an answer is for (parcel_is_asked() of its kind). */
uint32_t item_number(const struct item *item);
/* Fills in the reply of the request or call that was kept. ST_AGAIN: a message that it names
 * is not here (c->find_cb), and is left out; the answer may be read again. ST_INVALID. */
enum status item_get_answer(struct codec *c,
                            const struct item *item,
                            struct parcel *asked) MUST_USE;
/* All others. ST_AGAIN: a delivery whose message is not here. ST_INVALID. */
enum status item_get_news(struct codec *c,
                          const struct item *item,
                          struct parcel **ret_parcel) MUST_USE;

/* --- For the files of items --- */

/* The fields go between these two. */
size_t item_begin(struct bytes *out, uint8_t kind);
void item_end(struct bytes *out, size_t begin);
void code_parcel_number(struct codec *c, struct parcel *parcel);
void code_ticket(struct codec *c, struct ticket *ticket);

#endif
