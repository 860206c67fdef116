/* Encodes and decodes the binary messages that holdfast-protocol(7) describes under
 * BATCHES. message.h encodes the entries of a publish batch. */
#ifndef HF_CLIENT_BATCH_H
#define HF_CLIENT_BATCH_H

#include "base/bytes.h"
#include "client/holdfast.h"

#define CLIENT_BATCH_MAX_ENTRIES 1024
/* The library closes a publish batch once it has reached this size. The value is well
 * below the server's limit of 256 KiB, so that the server can process one batch while
 * the application fills the next. */
#define CLIENT_BATCH_BYTES       (64u << 10)

enum client_batch_kind {
    CLIENT_BATCH_PUBLISHES = 1,
    CLIENT_BATCH_CONFIRMS,
    CLIENT_BATCH_DELIVERIES,
    CLIENT_BATCH_ACKS,
    CLIENT_BATCH_ACK_RESULTS,
};

/* A batch from the server. */
struct client_batch {
    uint8_t kind;
    size_t count;
    struct reader entries;
};

/* An entry of a delivery batch. The slices are borrowed from the batch. */
struct client_batch_delivery {
    struct slice entry; /* The complete encoded entry. */
    char id[HOLDFAST_ID_SIZE];
    uint64_t received_ms;
    uint32_t deliveries;
    bool is_binary;
    struct slice key;
    struct slice other_fields; /* A JSON object, or empty. */
    struct slice body;
};

/* Writes the header of a batch without entries to `out`, which must be empty. */
void client_batch_begin(struct bytes *out, enum client_batch_kind kind);
/* Stores the number of entries in the header of `batch`. */
void client_batch_set_count(struct bytes *batch, size_t count);
/* Appends an entry to an ack batch. `id` must come from a delivery batch. */
void client_batch_put_ack(struct bytes *batch, const char *id);

/* Reads the header of a batch. ret_batch borrows `payload`. Returns false if the header
 * is incomplete or the batch has no entries. */
bool client_batch_parse(struct slice payload, struct client_batch *ret_batch);
/* Reads an entry of a confirm batch. After a success, ret_error->code is 0 and
 * ret_result has the message id. Returns false if the entry is incomplete. */
bool client_batch_read_confirm(struct reader *r,
                               struct holdfast_publish_result *ret_result,
                               struct holdfast_error *ret_error);
/* Reads an entry of a delivery batch. Returns false if the entry is incomplete. */
bool client_batch_read_delivery(struct reader *r, struct client_batch_delivery *ret_entry);

#endif
