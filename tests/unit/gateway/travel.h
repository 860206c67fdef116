/* Travel: whether a parcel gets from one node to another. The rigs of the doors ask it of all
 * that their parsers make, for an item that is refused costs a node all of its clients. */
#ifndef HF_TESTS_UNIT_GATEWAY_TRAVEL_H
#define HF_TESTS_UNIT_GATEWAY_TRAVEL_H

#include "rpc/encoding.h"

/* Appends the parcel to out, which is empty, and gives the item that lies there. */
static inline struct encoded_msg
travel_item(struct codec *c,
            struct bytes *out,
            void (*put_cb)(struct codec *, struct rpc_msg *),
            struct rpc_msg *rpc)
{
    uint64_t last_conn = ENCODED_NO_CLIENT;
    struct encoded_msg item = {.kind = RPC_ADMIN_REQUEST}; /* which nobody takes */
    c->out = out;
    encode_client(out, &last_conn, rpc->conn);
    put_cb(c, rpc);
    struct encoded_reader reader = encoded_reader_of(slice_of(out->data, out->size));
    return encoded_next(&reader, &item) && reader_done(&reader.in)
               ? item
               : (struct encoded_msg){.kind = RPC_ADMIN_REQUEST};
}

/* The leader can read it, and would write the same of what it has read. */
static inline bool
travels_up(struct rpc_msg *rpc)
{
    struct bytes first = {0}, second = {0};
    struct codec c = {0};
    struct encoded_msg item = travel_item(&c, &first, encode_request, rpc);
    struct rpc_msg *there = decode_request(&item);
    bool is_same = there != NULL &&
                   slice_equal(item.fields,
                               travel_item(&c, &second, encode_request, there).fields);
    rpc_free(there);
    bytes_fini(&first);
    bytes_fini(&second);
    return is_same;
}

#endif
