/* Avoids replicating a message body to the follower whose own client published it.
 *
 * That follower's gateway retains the body until the publish has its reply, which is
 * after the commit. The leader therefore cuts such bodies out of the Raft frames with
 * uncommitted entries that it sends to this follower. For each resulting hole, it sends
 * a reference to the request that has the body (struct body_ref).
 *
 * The follower fills the holes to restore the original frame, and its log verifies the
 * checksums as usual. A follower that lacks a body drops the frame, and Raft resends
 * the entry with its bodies inline.
 *
 * A GATEWAY_BODY_REF_FRAME has this layout, with all numbers in LEB128:
 *
 *   gateway id, kind of the original frame, size of that frame, number of holes
 *   for each hole: bytes since the previous hole, size, conn, number, message_index
 *   the bytes of the original frame, without the holes
 *
 * The module does no I/O. Core thread only. */
#ifndef HF_GATEWAY_BODY_REF_H
#define HF_GATEWAY_BODY_REF_H

#include "gateway/leader.h"

/* The leader's record of which message bodies in its uncommitted log entries came from
 * which gateway. */
struct body_refs {
    struct list entries; /* The entries that have references, oldest first. */
    struct bytes holes;  /* This and the next two fields are scratch buffers. */
    struct bytes chunks;
    struct bytes header;
};

/* Initializes an empty set of body references. */
void body_refs_init(struct body_refs *l);

/* Releases all entries and buffers. */
void body_refs_fini(struct body_refs *l);
/* Copies the body references of a batch that is about to be submitted. */
void body_refs_add(struct body_refs *l, const struct batch *batch);
/* Discards the body references of a log entry that was committed. If entry is NULL,
 * discards all references, as is needed when this node stops leading. */
void body_refs_end(struct body_refs *l, const struct blob *entry);
/* Sends a Raft frame to a peer. Message bodies that the peer's own clients published
 * are replaced by references. Each body is replaced only the first time, so an entry
 * that Raft resends is complete. */
void body_refs_send(struct body_refs *l,
                    const struct gateway_leader *h,
                    const struct gateway_sender *sender,
                    uint64_t peer,
                    const struct rlog_frame *frame);

/* On a follower, rebuilds the original Raft frame by inserting the message bodies that
 * the local gateway retains. Stores the frame, which the caller owns, in ret_frame and
 * its kind in ret_kind. Returns ST_NOTFOUND if this node lacks a body, or ST_INVALID if
 * the frame is malformed. */
enum status body_refs_fill(struct gateway *g,
                           struct slice frame,
                           uint8_t *ret_kind,
                           struct blob **ret_frame) MUST_USE;

#endif
