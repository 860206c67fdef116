/* Attach: a client that was logged in under one leader comes to the next one.
 *
 * Its socket stays where it is. The node that has the socket has followed what the client
 * was told, and says here where it stands. There is no reply: a client that the leader
 * cannot take back is sent RPC_CLOSE. */
#ifndef HF_RPC_REATTACH_H
#define HF_RPC_REATTACH_H

#include "rpc/rpc.h"

#define REATTACH_SENT_MAX (2 * LIMIT_CAPACITY)

/* What only a leader knows of a client, and loses with its term. */
struct reattach_state {
    struct login_token login_token;
    enum login_role role;
    enum queue_type type;
    bool is_link;
    bool is_presettled;
    bool is_listening;   /* to notices */
    uint32_t push_secs;  /* of live statistics; 0: none */
    uint64_t last_event; /* is_listening: the last one that it has */
    struct uuid session; /* of a subscriber */
    struct credit_fields credit;
    uint64_t
        delivered; /* these four as in struct signal: deliveries that it was given, */
    uint64_t charged_bytes;
    uint64_t frames_sent; /* and those that TLS has */
    uint64_t bytes_sent;
};

/* A message that a subscriber was given, and has not settled. */
struct sent_message {
    struct uuid id;
    uint64_t number; /* the how manyth delivery it was, from 1 */
};

struct reattach {
    struct rpc_msg rpc; /* kind RPC_REATTACH */
    struct reattach_state state;
    struct access_login key; /* with which an administrator has logged in, or empty */
    uint32_t sent_count;     /* at most REATTACH_SENT_MAX */
    struct sent_message sent[];
};

#endif
