/* Parses and formats the binary messages of the batch extension (holdfast-protocol(7), BATCHES).
 * batch_parse.c reads a client's publishes and acks. batch_format.c writes results, and delivery.c
 * writes deliveries.
 *
 * A client's batch becomes one or more RPC_BATCH requests (rpc/client_batch.h). Their replies
 * arrive in order, and are collected into one message for the client. */
#ifndef HF_PROTOCOL_WEBSOCKET_BATCH_H
#define HF_PROTOCOL_WEBSOCKET_BATCH_H

#include "protocol/output_body.h"
#include "protocol/websocket/request.h"
#include "rpc/client_batch.h"

#define WS_BATCH_HEADER_BYTES 3
#define WS_BATCH_ENTRIES_MAX  1024
/* The maximum size of a batch with more than one entry. */
#define WS_BATCH_MAX_BYTES    (256u << 10)

enum ws_batch_kind {
    WS_BATCH_PUBLISHES = 1,
    WS_BATCH_CONFIRMS,
    WS_BATCH_DELIVERIES,
    WS_BATCH_ACKS,
    WS_BATCH_ACK_RESULTS,
};

/* The flags of a publish entry. Each flag except WS_BATCH_BINARY and WS_BATCH_REPLACE means that
 * the entry contains the corresponding optional field. */
enum ws_batch_flag {
    WS_BATCH_BINARY = 1 << 0,
    WS_BATCH_SEQ = 1 << 1,
    WS_BATCH_DURABILITY = 1 << 2,
    WS_BATCH_PRIORITY = 1 << 3,
    WS_BATCH_DELAY = 1 << 4,
    WS_BATCH_TTL = 1 << 5,
    WS_BATCH_KEY = 1 << 6,
    WS_BATCH_DEDUP = 1 << 7,
    WS_BATCH_KIND = 1 << 8,
    WS_BATCH_SUBJECT = 1 << 9,
    WS_BATCH_ATTRIBUTES = 1 << 10,
    WS_BATCH_DELIVER_AT = 1 << 11,
    WS_BATCH_JOB = 1 << 12,
    WS_BATCH_REPLACE = 1 << 13,
};

/* Parses a batch from a publisher or subscriber in distribute mode (each message goes
 * to one subscriber). Stores the resulting requests in ret_requests, which the caller
 * owns. For a malformed batch, the result is a single RPC_REFUSED request, whose reply
 * closes the connection. If memory is exhausted, returns false and stores no
 * requests. */
bool ws_batch_parse(const struct request_source *source,
                    struct slice payload,
                    struct mail_list *ret_requests) MUST_USE;

/* Appends the header of a batch that has no entries yet. */
void ws_batch_begin(struct bytes *out, enum ws_batch_kind kind);

/* Increases the number of entries in the batch header at `header`. */
static inline void
ws_batch_count(uint8_t *header, uint32_t added)
{
    put_u16(header + 1, (uint16_t)(get_u16(header + 1) + added));
}

/* Adds the results of the completed RPC_BATCH request r to the batch in `results`. If `results` is
 * empty, begins the batch first. Unless confirms_started is set, PUBLISH_JOB_REPLACED_STARTED becomes
 * PUBLISH_JOB_REPLACED, because the client would read an unknown code as a failure. */
void ws_batch_add_results(const struct request *r, bool confirms_started, struct bytes *results);

/* Appends the entry of a delivery in distribute mode, and converts its body if that is not stored
 * as raw bytes. If ret_body is not NULL and the body is large or needs no conversion, appends only
 * its last byte. It then stores the others in *ret_body, which the caller has zeroed and then owns. */
void
ws_batch_put_delivery(const struct delivery *d, struct output_body *ret_body, struct bytes *out);

#endif
