/* Travel: whether a parcel gets from one node to another. The rigs of the doors ask it of all
 * that their parsers make, for an item that is refused costs a node all of its clients. */
#ifndef HF_TESTS_UNIT_GATEWAY_TRAVEL_H
#define HF_TESTS_UNIT_GATEWAY_TRAVEL_H

#include "rpc/encoding.h"

/* Appends the parcel to out, which is empty, and gives the item that lies there. */
static inline struct item
travel_item(struct codec *c,
            struct bytes *out,
            void (*put_cb)(struct codec *, struct parcel *),
            struct parcel *parcel)
{
    uint64_t last_conn = ITEM_NO_CLIENT;
    struct item item = {.kind = PARCEL_INQUIRY}; /* which nobody takes */
    c->out = out;
    item_put_client(out, &last_conn, parcel->conn);
    put_cb(c, parcel);
    struct item_reader reader = item_reader_of(slice_of(out->data, out->size));
    return item_next(&reader, &item) && reader_done(&reader.in)
               ? item
               : (struct item){.kind = PARCEL_INQUIRY};
}

/* The leader can read it, and would write the same of what it has read. */
static inline bool
travels_up(struct parcel *parcel)
{
    struct bytes first = {0}, second = {0};
    struct codec c = {0};
    struct item item = travel_item(&c, &first, item_put_up, parcel);
    struct parcel *there = item_get_up(&item);
    bool is_same =
        there != NULL &&
        slice_equal(item.fields, travel_item(&c, &second, item_put_up, there).fields);
    parcel_free(there);
    bytes_fini(&first);
    bytes_fini(&second);
    return is_same;
}

#endif
