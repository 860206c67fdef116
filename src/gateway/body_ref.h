/* Loans: a body is not sent back to the node that it came from.
 *
 * That node's gateway has it until the publish is answered, which is after the commit. So
 * while an entry is not committed, the leader sends it to that node with holes, and says which
 * request fills each; the log there gets the frame as it was, and checks its checksums as
 * always. A node that lacks a body drops the frame, and Raft sends the entry again, whole.
 *
 * GATEWAY_BODY_REF_FRAME, all numbers LEB128:
 *
 *   the gateway's id; the kind of the frame; its size; how many holes it has
 *   each hole: bytes between it and the one before, size, conn, number, part (struct body_ref)
 *   the frame's bytes without the holes
 *
 * Pure; core thread only. */
#ifndef HF_GATEWAY_BODY_REF_H
#define HF_GATEWAY_BODY_REF_H

#include "gateway/leader.h"

/* Of the leader. */
struct body_refs {
    struct list entries; /* that have some, oldest first */
    struct bytes holes;  /* room to work in */
    struct bytes chunks;
    struct bytes header;
};

void body_refs_init(struct body_refs *l);
void body_refs_fini(struct body_refs *l);
/* A batch is about to be submitted. */
void body_refs_add(struct body_refs *l, const struct batch *batch);
/* That entry is committed; NULL: the reign ends. */
void body_refs_end(struct body_refs *l, const struct blob *entry);
/* Sends a frame of the log, with holes if it can have any. */
void body_refs_send(struct body_refs *l,
                    const struct leader_side *h,
                    const struct gateway_sender *sender,
                    uint64_t peer,
                    const struct rlog_frame *frame);

/* Of a follower: the frame as it was, and its kind. ST_NOTFOUND: a body is not here.
 * ST_INVALID. */
enum status body_refs_fill(struct gateway *g,
                           struct slice frame,
                           uint8_t *ret_kind,
                           struct blob **ret_frame) MUST_USE;

#endif
