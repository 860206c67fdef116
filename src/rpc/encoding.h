/* Encodes RPC messages for the links between nodes, and for the replies that are stored
 * in the Raft log (broker/core/reply_log.h). Each encoded message has this layout. The long
 * form is used if the fields exceed 255 bytes.
 *
 *   offset size
 *   0      1    enum rpc_kind, ENCODED_VERSION or ENCODED_CLIENT, plus 128 for the long form
 *   1      1    size of the fields (4 bytes in the long form)
 *   ...    ...  fields, see encode_request.c and encode_response.c
 *
 * Messages do not contain their client's id. Instead, an ENCODED_CLIENT message sets
 * the client id for all following messages, up to the next ENCODED_CLIENT.
 *
 * In a request (see rpc_is_request()) and in its reply, the first field is the
 * request's 4-byte sequence number, rpc_msg.seq. A reply does not repeat the other
 * fields of its request, because the gateway retains the request and decodes the reply
 * into it.
 *
 * A message is in the first format version, unless an ENCODED_VERSION message with another version
 * directly precedes it (queue/record/format_version.h). A node writes in the cluster's version, as
 * far as it has applied it, and omits later additions. The exception is a request that uses such an
 * addition. It gets the version that it needs, and the leader decides whether the cluster allows
 * that. This module does no I/O. */
#ifndef HF_RPC_ENCODING_H
#define HF_RPC_ENCODING_H

#include "rpc/codec.h"

#define ENCODED_VERSION   126
#define ENCODED_CLIENT    127
#define ENCODED_NO_CLIENT UINT64_MAX

#define HOLDS_QUEUE_SINCE 2 /* The format version with settle_fields.holds_queue. */

struct encoded_msg {
    enum rpc_kind kind; /* A later release may send a kind that this one does not know. */
    uint64_t conn;
    struct slice fields; /* Borrowed from the input. */
    uint32_t version;
};

struct encoded_reader {
    struct reader in;
    uint64_t conn; /* The current client id, initially ENCODED_NO_CLIENT. */
};

static inline struct encoded_reader
encoded_reader_of(struct slice items)
{
    return (struct encoded_reader){reader_of(items), ENCODED_NO_CLIENT};
}

/* Reads the next encoded message without decoding its fields. Returns false at the end
 * of the input, or if the input is malformed. In the second case r->in.bad is set. */
bool encoded_next(struct encoded_reader *r, struct encoded_msg *ret_item) MUST_USE;
/* Makes the following messages in `out` belong to the client `conn`. Appends an
 * ENCODED_CLIENT message and updates *last_conn, unless *last_conn already equals
 * `conn`. */
void encode_client(struct bytes *out, uint64_t *last_conn, uint64_t conn);

/* Appends a request, API request, signal or reattach message for the leader to c->out.
 * The caller retains ownership of rpc. */

void encode_request(struct codec *c, struct rpc_msg *rpc);
/* Returns true if rpc is a request that uses an addition above this format version. It costs as much
 * as encoding the request. */
bool request_exceeds_version(struct rpc_msg *rpc, uint32_t version);
/* Decodes the output of encode_request() into a new RPC message, which the caller owns.
 * Returns NULL if the input is malformed or memory is exhausted. */
struct rpc_msg *decode_request(const struct encoded_msg *item) MUST_USE;

/* Appends a reply or an unsolicited message from the leader to c->out. The caller
 * retains ownership of rpc. */

void encode_response(struct codec *c, struct rpc_msg *rpc);
/* Returns the rpc_msg.seq of an encoded request or reply. rpc_is_request() must be true
 * for its kind. */
uint32_t encoded_seq(const struct encoded_msg *item);
/* Decodes a reply into `asked`, the original request that the gateway has retained.
 * Returns ST_INVALID if the reply is malformed, or if its kind differs from that of the
 * request.
 *
 * Returns ST_AGAIN if the reply refers by id to a queue message that c->find_cb does
 * not find. That message is then omitted, and the reply may be decoded again later. */
enum status
decode_reply(struct codec *c, const struct encoded_msg *item, struct rpc_msg *asked) MUST_USE;
/* Decodes an unsolicited message, which the caller owns. Returns ST_AGAIN if a delivery refers to a
 * body that c->find_cb or c->last_body lacks, and ST_INVALID if the input is malformed. */
enum status
decode_push(struct codec *c, const struct encoded_msg *item, struct rpc_msg **ret_rpc) MUST_USE;

/* --- Internal to src/rpc --- */

/* Starts an encoded message in c->out and returns its offset. Append the fields and then call
 * encoded_end(). */
size_t encoded_begin(const struct codec *c, enum rpc_kind kind);

/* Prepares c to decode the fields of a message. */
static inline void
encoded_open(struct codec *c, const struct encoded_msg *item)
{
    c->in = reader_of(item->fields);
    c->in.bad = item->version > FORMAT_VERSION_CURRENT;
    c->version = item->version;
}

/* Completes the header of an encoded message. `begin` is the offset that
 * encoded_begin() returned. */
void encoded_end(struct bytes *out, size_t begin);

/* Encodes or decodes rpc->seq as 4 bytes. */
void code_rpc_seq(struct codec *c, struct rpc_msg *rpc);

/* Encodes or decodes a login token. */
void code_login_token(struct codec *c, struct login_token *login_token);

#endif
