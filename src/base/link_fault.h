/* Describes why a node has no working link to a peer. cluster/ finds the fault, and
 * src/diagnostics explains it to the operator. */
#ifndef HF_BASE_LINK_FAULT_H
#define HF_BASE_LINK_FAULT_H

enum link_fault_kind {
    LINK_FAULT_NONE,       /* No attempt has failed since the link was last up. */
    LINK_FAULT_NAME,       /* The peer's host name does not resolve. */
    LINK_FAULT_REFUSED,    /* Nothing listens on the peer's port. */
    LINK_FAULT_NETWORK,    /* The connection has timed out, has no route, or was lost. */
    LINK_FAULT_TLS,        /* The handshake has failed, usually because of a certificate. */
    LINK_FAULT_OTHER_NODE, /* Another node or cluster answers at the peer's address. */
    LINK_FAULT_VERSION,    /* One side cannot read the other's hello. */
    LINK_FAULT_HELLO,      /* One side has rejected the other's hello for another reason. */
    LINK_FAULT_KINDS
};

struct link_fault {
    enum link_fault_kind kind;
    char text[256]; /* The error as the event peer.unreachable logs it. */
};

#endif
