/* Defines the fields with which an AMQP login request registers a connection, creates a temporary
 * queue or topic, or subscribes to a topic. "Node" is AMQP's term for the queue or topic at the
 * server's end of a link. */
#ifndef HF_RPC_NODE_FIELDS_H
#define HF_RPC_NODE_FIELDS_H

#include "base/blob.h"
#include "base/reserved_name.h"
#include "base/uuid.h"

enum node_request {
    NODE_NAMED, /* An ordinary login. The other fields of struct node_fields are unused. */
    /* Registers the connection itself, and attaches no link (broker/core/connection.h). */
    NODE_CONNECTION,
    /* Creates a temporary queue or topic (broker/lifecycle/temporary.h). link_fields.name is the
     * prefix of its stored name. */
    NODE_TEMPORARY,
    /* Subscribes to a topic (broker/lifecycle/jms_subscriber.h). link_fields.name is the name of the
     * subscriber's queue. If it ends with SUBSCRIBER_PREFIX, the broker generates the rest. */
    NODE_SUBSCRIBE,
    /* Attaches to the existing durable subscriber whose queue is link_fields.name. */
    NODE_LOOK_UP,
};

/* The condition under which the broker deletes a temporary queue or topic before its connection
 * ends. The values are in the order of the lifetime policies in section 3.5 of the AMQP
 * standard. */
enum node_lifetime {
    LIFETIME_ON_CLOSE, /* When the link that created it ends. */
    LIFETIME_ON_NO_LINKS,
    /* When the link that created it has ended and the queue or topic has no messages. */
    LIFETIME_ON_NO_MESSAGES,
    LIFETIME_ON_NO_LINKS_OR_MESSAGES, /* When it has neither links nor messages. */
};

struct node_fields {
    enum node_request request;
    enum node_lifetime lifetime; /* For NODE_TEMPORARY. */
    /* A digest of the connection's access key and its AMQP container id. JMS uses the container id
     * as the client id. */
    struct uuid container;
    /* For NODE_CONNECTION with LINK_SOLE_CONNECTION. If set, an existing connection with the same
     * container is closed. Otherwise the new connection is rejected. */
    bool replaces_connection;
    /* The next five fields are for NODE_SUBSCRIBE. */
    bool is_shared;
    /* If set, the subscriber does not receive messages that its own container publishes. */
    bool is_no_local;
    struct blob *selector; /* An owned reference to a JMS selector, or NULL. */
    uint16_t topic_size;
    char topic[STORED_NAME_BYTES]; /* The stored name. */
    /* Set by the broker. The plain name of the new queue or topic for NODE_TEMPORARY, and of the
     * subscriber's topic for NODE_LOOK_UP. */
    uint16_t address_size;
    char address[TOPIC_NAME_BYTES];
};

#endif
