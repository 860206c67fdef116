/* Checks that an RPC message survives encoding and decoding. The protocol fixtures
 * apply this check to every request that their parsers produce, because a message that
 * the leader cannot decode fails only for the clients of followers. */
#ifndef HF_TESTS_UNIT_GATEWAY_ROUND_TRIP_H
#define HF_TESTS_UNIT_GATEWAY_ROUND_TRIP_H

#include "rpc/encoding.h"

/* Encodes the RPC message into out, which must be empty, and returns a view of the
 * encoded message. */
static inline struct encoded_msg
round_trip_encode(struct codec *c,
                  struct bytes *out,
                  void (*put_cb)(struct codec *, struct rpc_msg *),
                  struct rpc_msg *rpc)
{
    uint64_t last_conn = ENCODED_NO_CLIENT;
    /* The decoders reject this kind. */
    struct encoded_msg encoded = {.kind = RPC_ADMIN_REQUEST};
    c->out = out;
    encode_client(out, &last_conn, rpc->conn);
    put_cb(c, rpc);
    struct encoded_reader reader = encoded_reader_of(slice_of(out->data, out->size));
    return encoded_next(&reader, &encoded) && reader_done(&reader.in)
               ? encoded
               : (struct encoded_msg){.kind = RPC_ADMIN_REQUEST};
}

/* Returns true if the request can be decoded and then encodes to the same bytes. */
static inline bool
request_round_trips(struct rpc_msg *rpc)
{
    struct bytes first = {0}, second = {0};
    struct codec c = {0};
    struct encoded_msg encoded = round_trip_encode(&c, &first, encode_request, rpc);
    struct rpc_msg *decoded = decode_request(&encoded);
    bool is_same =
        decoded != NULL &&
        slice_equal(encoded.fields, round_trip_encode(&c, &second, encode_request, decoded).fields);
    rpc_free(decoded);
    bytes_fini(&first);
    bytes_fini(&second);
    return is_same;
}

#endif
