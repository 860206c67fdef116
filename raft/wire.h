/* Encodes and decodes the bodies of Raft frames, without side effects.
 *
 * A body consists of a header and, for some kinds, payload bytes. man/holdfast-files.5
 * has the byte tables. Encoders append to out and ignore the pointers in a message.
 * Decoders treat all input as untrusted and return ST_INVALID unless it is exactly one
 * well-formed body. A decoded message satisfies all of the Raft library's assertions
 * about a single message. raft/rlog_receive.c makes the checks that depend on the
 * node's state. */
#ifndef HF_RAFT_WIRE_H
#define HF_RAFT_WIRE_H

#include "raft/rlog_disk.h"

#include <raft.h>

/* The kinds of Raft frame. They use the values 1 to 31, which the peer links reserve
 * for Raft (cluster/frame.h). */
enum rlog_frame_kind {
    RLOG_FRAME_APPEND = 1, /* AppendEntries, followed by the payloads. */
    RLOG_FRAME_APPEND_RESULT = 2,
    RLOG_FRAME_VOTE = 3, /* RequestVote, including pre-votes. */
    RLOG_FRAME_VOTE_RESULT = 4,
    RLOG_FRAME_TIMEOUT_NOW = 5,
    /* The term and index of the sender's last entry. Nodes use them to recover after a
     * crash and to detect conflicting logs (rules GATE and AHEAD in
     * docs/internals/raft.md). */
    RLOG_FRAME_POSITION = 6,
    /* The metadata of a snapshot that the leader offers. */
    RLOG_FRAME_SNAPSHOT_OFFER = 7,
    RLOG_FRAME_SNAPSHOT_CHUNK = 8, /* A header, followed by snapshot data. */
    /* A follower's reply to a snapshot offer or chunk. It reports how much the follower
     * has received, or ends the transfer. */
    RLOG_FRAME_SNAPSHOT_ACK = 9,
    /* The sender's term, last entry and member list. A node without data sends this frame to
     * ask a peer for the same information (raft/bootstrap.h). */
    RLOG_FRAME_HISTORY = 10,
    /* A leader's request for a sign of life, or a follower's reply (rlog_detect.c). */
    RLOG_FRAME_PROBE = 11,
};

#define RLOG_WIRE_ENTRIES_MAX 1024 /* The maximum number of entries in a frame. */
/* The exclusive upper bound of terms, indexes and sizes. */
#define RLOG_WIRE_INDEX_MAX   (UINT64_C(1) << 62)
#define RLOG_META_BYTES_MAX   (56 + 16 + RLOG_MEMBERS_MAX * (8 + 128 + 1))

/* The flags with which a follower reports the health of its disk, and that it is recovering. */
#define RLOG_WIRE_FULL       1u
#define RLOG_WIRE_SLOW       2u
#define RLOG_WIRE_BUSY       4u
#define RLOG_WIRE_RECOVERING 8u

struct rlog_position {
    uint64_t last_term;
    uint64_t last_index;
    bool is_recovering;
    bool is_reply;
};

struct rlog_probe {
    bool is_reply;
    uint64_t term;
    uint64_t timestamp_ms; /* The leader's send time, which a reply echoes. */
    uint64_t heard_ms;     /* In a request, when the leader last had data from a quorum. */
    uint64_t margin_ms;    /* In a reply, the margin of the follower's suspicion time. */
};

struct rlog_history {
    /* The sender's current term, or 0 if it has neither a log nor a term. */
    uint64_t term;
    uint64_t last_term;
    uint64_t last_index;
    struct history_id id;
    /* The newest member list in the sender's log, whose count is 0 if the log is empty. A
     * blank node sends the initial members. */
    struct rlog_members members;
};

struct rlog_chunk {
    uint64_t term;  /* The leader's term. */
    uint64_t index; /* The snapshot's index. */
    uint64_t snapshot_term;
    uint64_t offset;
    uint32_t size;
    uint32_t crc;
    uint32_t at; /* The offset of the data in the frame, which the decoder sets. */
};

enum rlog_snapshot_reply {
    /* The leader should continue to send the snapshot from the offset in
     * rlog_snapshot_ack.next. */
    RLOG_SNAPSHOT_CONTINUE = 0,
    RLOG_SNAPSHOT_ABORT = 1,
    RLOG_SNAPSHOT_DONE = 2,
};

struct rlog_snapshot_ack {
    uint64_t index;
    uint64_t snapshot_term;
    /* The offset in the snapshot of the next byte that the follower expects. */
    uint64_t next;
    enum rlog_snapshot_reply reply;
};

/* Encodes the header of an AppendEntries for count entries. The caller sends their
 * payloads after it. */
void rlog_wire_put_append(struct bytes *out,
                          const struct raft_append_entries *m,
                          uint64_t timestamp_ms,
                          const struct rlog_entry *entries,
                          uint32_t count);

/* Encodes an AppendEntries result. timestamp_ms is the timestamp from the request, and
 * `flags` contains RLOG_WIRE_FULL and the other flags of a follower. */
void rlog_wire_put_append_result(struct bytes *out,
                                 const struct raft_append_entries_result *m,
                                 uint64_t timestamp_ms,
                                 uint8_t flags);

/* Encodes a RequestVote. */
void rlog_wire_put_vote(struct bytes *out, const struct raft_request_vote *m);

/* Encodes a RequestVote result. */
void rlog_wire_put_vote_result(struct bytes *out, const struct raft_request_vote_result *m);

/* Encodes a TimeoutNow. */
void rlog_wire_put_timeout_now(struct bytes *out, const struct raft_timeout_now *m);

/* Encodes a position report, which contains the term and index of the sender's last
 * entry. */
void rlog_wire_put_position(struct bytes *out, const struct rlog_position *p);

/* Encodes the sender's term, last entry and member list. */
void rlog_wire_put_history(struct bytes *out, const struct rlog_history *h);

/* Encodes a leader's offer to send a snapshot. `term` is the leader's current term. */
void rlog_wire_put_offer(struct bytes *out, uint64_t term, const struct rlog_snapshot_meta *meta);

/* Encodes the header of a snapshot chunk. The caller sends the data after it. */
void rlog_wire_put_chunk(struct bytes *out, const struct rlog_chunk *c);

/* Encodes a snapshot acknowledgement. */
void rlog_wire_put_snapshot_ack(struct bytes *out, const struct rlog_snapshot_ack *a);

/* Decodes an AppendEntries into `m` and verifies its payload checksums. The entries are
 * stored in the array `entries`, which must have RLOG_WIRE_ENTRIES_MAX elements, and
 * m->entries remains NULL. Their payloads point into `frame`, to which they hold no
 * reference. */
enum status rlog_wire_get_append(struct blob *frame,
                                 struct raft_append_entries *m,
                                 uint64_t *ret_timestamp_ms,
                                 struct rlog_entry *entries) MUST_USE;

/* Decodes an AppendEntries result with its echoed timestamp and flags. */
enum status rlog_wire_get_append_result(struct slice body,
                                        struct raft_append_entries_result *m,
                                        uint64_t *ret_timestamp_ms,
                                        uint8_t *ret_flags) MUST_USE;

/* Decodes a RequestVote. */
enum status rlog_wire_get_vote(struct slice body, struct raft_request_vote *m) MUST_USE;

/* Decodes a RequestVote result. */
enum status rlog_wire_get_vote_result(struct slice body,
                                      struct raft_request_vote_result *m) MUST_USE;

/* Decodes a TimeoutNow. */
enum status rlog_wire_get_timeout_now(struct slice body, struct raft_timeout_now *m) MUST_USE;

/* Decodes a position report, which contains the term and index of the sender's last
 * entry. */
enum status rlog_wire_get_position(struct slice body, struct rlog_position *p) MUST_USE;

/* Decodes the sender's term, last entry and member list. */
enum status rlog_wire_get_history(struct slice body, struct rlog_history *h) MUST_USE;

/* Decodes a snapshot offer and the leader's term. */
enum status rlog_wire_get_offer(struct slice body,
                                uint64_t *ret_term,
                                struct rlog_snapshot_meta *meta) MUST_USE;

/* Decodes a snapshot chunk and verifies its checksum. */
enum status rlog_wire_get_chunk(struct slice body, struct rlog_chunk *c) MUST_USE;

/* Decodes a snapshot acknowledgement. */
enum status rlog_wire_get_snapshot_ack(struct slice body, struct rlog_snapshot_ack *a) MUST_USE;

/* Encodes snapshot metadata for a frame or a snapshot file. */
void rlog_meta_put(struct bytes *out, const struct rlog_snapshot_meta *meta);

/* Decodes snapshot metadata and advances r past it. Returns ST_INVALID if it is
 * malformed. */
enum status rlog_meta_get(struct reader *r, struct rlog_snapshot_meta *meta) MUST_USE;

/* Encodes a probe or its reply. */
void rlog_wire_put_probe(struct bytes *out, const struct rlog_probe *m);

/* Decodes a probe or its reply. */
enum status rlog_wire_get_probe(struct slice body, struct rlog_probe *m) MUST_USE;

#endif
