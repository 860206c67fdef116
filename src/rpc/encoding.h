/* Items: parcels as bytes, for the links between nodes and for the receipts in the log.
 *
 *   offset size
 *   0      1    enum rpc_kind, or ENCODED_CLIENT; with 128 added when the item is long
 *   1      1    bytes of the fields; 4 when it is long
 *   ...    ...  fields: encode_request.c for what goes to the leader, encode_response.c for what comes
 *
 * ENCODED_CLIENT has a client's number, and the items after it are that client's. The fields
 * of a request, of a call and of their answers begin with the 4 bytes of parcel.number.
 * An answer is not the whole parcel: the node that asked has kept that, and the answer is
 * read into it. Both ends know the same fields by the format version. Pure. */
#ifndef HF_RPC_ENCODING_H
#define HF_RPC_ENCODING_H

#include "rpc/codec.h"

#define ENCODED_CLIENT    127
#define ENCODED_NO_CLIENT UINT64_MAX

struct encoded_msg {
    enum rpc_kind kind;
    uint64_t conn;
    struct slice fields; /* borrowed */
};

struct encoded_reader {
    struct reader in;
    uint64_t conn; /* ENCODED_NO_CLIENT at first */
};

static inline struct encoded_reader
encoded_reader_of(struct slice items)
{
    return (struct encoded_reader){reader_of(items), ENCODED_NO_CLIENT};
}

/* False: there is no more; in.bad says whether what is left cannot be read. */
bool encoded_next(struct encoded_reader *r, struct encoded_msg *ret_item) MUST_USE;
/* Appends ENCODED_CLIENT, unless *last_conn is that client already. */
void encode_client(struct bytes *out, uint64_t *last_conn, uint64_t conn);

/* --- To the leader: requests, calls, signals and attaches --- */

void encode_request(struct codec *c, struct rpc_msg *rpc);
/* NULL: it cannot be read. */
struct rpc_msg *decode_request(const struct encoded_msg *item) MUST_USE;

/* --- From the leader --- */

void encode_response(struct codec *c, struct rpc_msg *rpc);
/* The parcel.number that an answer is for (rpc_is_request() of its kind). */
uint32_t encoded_seq(const struct encoded_msg *item);
/* Fills in the reply of the request or call that was kept. ST_AGAIN: a message that it names
 * is not here (c->find_cb), and is left out; the answer may be read again. ST_INVALID. */
enum status decode_reply(struct codec *c,
                         const struct encoded_msg *item,
                         struct rpc_msg *asked) MUST_USE;
/* All others. ST_AGAIN: a delivery whose message is not here. ST_INVALID. */
enum status decode_push(struct codec *c,
                        const struct encoded_msg *item,
                        struct rpc_msg **ret_rpc) MUST_USE;

/* --- For the files of items --- */

/* The fields go between these two. */
size_t encoded_begin(struct bytes *out, uint8_t kind);
void encoded_end(struct bytes *out, size_t begin);
void code_rpc_seq(struct codec *c, struct rpc_msg *rpc);
void code_login_token(struct codec *c, struct login_token *login_token);

#endif
