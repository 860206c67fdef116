/* Doors: what clients of a node may speak, and where they come. */
#ifndef HF_SERVER_LISTENERS_H
#define HF_SERVER_LISTENERS_H

#include "node/node.h"
#include "protocol/amqp/amqp.h"
#include "protocol/http/http.h"
#include "protocol/websocket/websocket.h"

#define LISTENERS_MAX 7

struct listeners {
    struct net_listener items[LISTENERS_MAX]; /* for net_open() */
    size_t count;
    struct websocket_options websocket;
    struct http_options sqs;
    struct http_options sqs_tls;
    struct amqp_options amqp;
    struct amqp_options amqp_login; /* with TLS too */
    struct http_options admin;
    const struct http_handler *admin_handler;
};

/* Those that the node's configuration opens. It points into itself: not to be copied. */
void listeners_init(struct listeners *d, struct node *n);

#endif
