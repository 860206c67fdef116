/* Encodes and decodes the frames between nodes: the header with its checksum, the hello
 * and the refusal. No function performs I/O, and all input is untrusted.
 *
 *   offset size
 *   0      4    size of the body in bytes, at most LIMIT_FRAME_BYTES
 *   4      1    kind: 1..31 Raft (raft/wire.h), 32..63 internal (enum frame_kind),
 *               64 and above defined by the caller
 *   5      3    zero
 *   8      4    CRC-32C of bytes 0..7 and the body
 *   12     ...  body
 *
 * TLS protects the bytes in transit. The checksum detects corruption in the memory of
 * the sender or the receiver.
 *
 * The hello (kind 33) is the first frame in each direction:
 *
 *   offset size
 *   0      4    "HFcl"
 *   4      4    protocol version
 *   8      8    feature bits: 0: the node was created to join and has no data yet
 *               1: the node is split
 *               8 to 15: the highest supported format version
 *               32 to 63: the backup id, or 0 if the node was not restored
 *   16     16   cluster id
 *   32     8    node id
 *   40     8    index of the node's committed configuration
 *   48     16   history id (base/history_id.h), or zeros
 *   64     8    index of the node's last log entry
 *   72     8    process id, which is chosen at random at each start
 *   80     2    n: length of the cluster listener's address, at most 127
 *   82     n    that address, as host:port in printable ASCII
 *   ...    ...  ignored, reserved for later versions
 *
 * The accepting side can reply with a refusal (kind 34) instead of its hello. The body
 * of a refusal is one byte, an enum frame_refusal. For FRAME_REFUSE_HISTORY, it sends its hello
 * and closes the link, so that both sides learn each other's history id. */
#ifndef HF_CLUSTER_FRAME_H
#define HF_CLUSTER_FRAME_H

#include "base/bytes.h"
#include "base/history_id.h"

#define FRAME_HEADER_BYTES    12
/* The maximum body size until both hellos have been exchanged. */
#define FRAME_HELLO_BYTES_MAX 1024
/* The version of the node-to-node protocol that this node uses. Version 1 was used only
 * before the first release. */
#define FRAME_VERSION         2
#define FRAME_VERSION_OLDEST  2 /* The oldest protocol version that is accepted. */
#define FRAME_CLUSTER_ID      16
/* The size of an address, including the terminating NUL. */
#define FRAME_ADDRESS_MAX     128

enum frame_kind {
    FRAME_RAFT_FIRST = 1,
    FRAME_RAFT_LAST = 31,
    FRAME_KEEPALIVE = 32, /* An empty frame, which the accepting side echoes. */
    FRAME_HELLO = 33,
    FRAME_REFUSAL = 34,
    FRAME_RELAY = 35, /* See cluster/relay.h. */
    FRAME_USER_FIRST = 64,
};

/* The reasons for rejecting a hello. The values are sent on the wire and must not
 * change. */
enum frame_refusal {
    FRAME_REFUSE_NONE = 0,
    FRAME_REFUSE_VERSION = 1,
    FRAME_REFUSE_CLUSTER = 2,   /* The sender has a different cluster id. */
    FRAME_REFUSE_OWN_ID = 3,    /* The sender claims the receiver's node id. */
    FRAME_REFUSE_UNKNOWN = 4,   /* The sender is not a member. */
    FRAME_REFUSE_NAME = 5,      /* The certificate belongs to another node. */
    FRAME_REFUSE_HELLO = 6,     /* The hello is malformed. */
    FRAME_REFUSE_EMPTY = 7,     /* The sender is a voter that has lost its data. */
    FRAME_REFUSE_BACKUP_ID = 8, /* The sender was not restored from the same backup. */
    FRAME_REFUSE_HISTORY = 9,   /* The sender has another history id. */
    FRAME_REFUSE_COPY = 10,     /* Another process answers at the address of the sender's node. */
    FRAME_REFUSE_SPLIT = 11,    /* Only one of the two nodes is split. */
};

struct frame_header {
    uint32_t size;
    uint8_t kind;
    uint32_t crc;
};

struct frame_hello {
    uint32_t version;
    uint64_t features;
    uint8_t cluster_id[FRAME_CLUSTER_ID];
    uint64_t node;
    uint64_t members_index;
    struct history_id history;
    uint64_t last_index;
    uint64_t process;
    /* The sender's listener address, or "" if it sent none. */
    char cluster_address[FRAME_ADDRESS_MAX];
};

/* Returns true if frames of this kind are passed to the application through frame_cb
 * (cluster.h). Returns false for the kinds that the peer link handles itself, such as
 * hellos and keepalives. */
bool frame_is_forwarded(uint8_t kind);

/* Returns true if frames of this kind can contain passwords and secret keys, so that their copies
 * must be wiped. */
static inline bool
frame_is_secret(uint8_t kind)
{
    return kind >= FRAME_USER_FIRST || kind == FRAME_RELAY;
}

/* Writes the first eight bytes of a frame header and returns their checksum. The
 * caller extends the checksum over the body with crc32c() and passes it to
 * frame_header_end(). */
uint32_t frame_header_begin(uint8_t out[FRAME_HEADER_BYTES], uint8_t kind, uint32_t size);

/* Completes a frame header by storing its checksum. */
void frame_header_end(uint8_t out[FRAME_HEADER_BYTES], uint32_t crc);

/* Decodes a frame header. Returns ST_INVALID if the kind is 0 or a reserved byte is
 * set, and ST_RANGE if the body is larger than max_bytes. */
enum status frame_header_read(const uint8_t in[FRAME_HEADER_BYTES],
                              uint32_t max_bytes,
                              struct frame_header *ret_header) MUST_USE;
/* Verifies the checksum of a frame. Returns ST_CORRUPT on a mismatch. */
enum status frame_check(const uint8_t header[FRAME_HEADER_BYTES], struct slice body) MUST_USE;

/* Appends the body of a hello to out. At most 127 bytes of cluster_address are used. */
void frame_hello_put(struct bytes *out, const struct frame_hello *hello);
/* Overwrites the fields of an encoded hello body that can change while the node runs: the features,
 * both indexes and the history id. */
void frame_hello_update(uint8_t *body, const struct frame_hello *hello);
/* Decodes a hello. Returns ST_INVALID if it is malformed. Returns ST_VERSION if its
 * protocol version is too old, and then sets only version and node, for logging. */
enum status frame_hello_read(struct slice body, struct frame_hello *ret_hello) MUST_USE;

/* Decodes a refusal. Returns FRAME_REFUSE_HELLO if the body is malformed or the reason
 * is unknown. */
enum frame_refusal frame_refusal_read(struct slice body);

/* Returns a static description of a refusal for the log. */
const char *frame_refusal_name(enum frame_refusal refusal);

#endif
