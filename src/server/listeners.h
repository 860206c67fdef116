/* Defines a node's client listeners, each with its protocol, options and addresses. */
#ifndef HF_SERVER_LISTENERS_H
#define HF_SERVER_LISTENERS_H

#include "node/node.h"
#include "protocol/amqp/amqp.h"
#include "protocol/http/http.h"
#include "protocol/websocket/websocket.h"

#define LISTENERS_MAX 7

struct listeners {
    struct net_listener items[LISTENERS_MAX]; /* The argument for net_open(). */
    size_t count;
    struct websocket_options websocket;
    struct http_options sqs;
    struct http_options sqs_tls;
    struct amqp_options amqp;
    /* For the authenticated listeners, with or without TLS. */
    struct amqp_options amqp_login;
    struct http_options admin;
    const struct http_handler *admin_handler;
};

/* Fills d with the listeners that the node's configuration enables. The struct contains
 * pointers to itself and must not be copied. */
void listeners_init(struct listeners *d, struct node *n);

#endif
