/* Defines the options that determine the behavior of an AMQP link. The form of a link's address
 * selects a set of options from the table in protocol/amqp/address.c. The set is a bit mask that
 * travels to the leader in link_fields.options, and to each later leader in
 * reattach_state.link_options. */
#ifndef HF_RPC_LINK_OPTIONS_H
#define HF_RPC_LINK_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

enum link_option {
    /* Outcomes have the meaning that section 3.4 of the AMQP standard gives them. Without
     * this option, every return of a message counts as a failed delivery and moves the
     * message to the back of the queue. */
    LINK_STANDARD_OUTCOMES = 1 << 0,
    /* The client may request any sender and receiver settle mode. */
    LINK_ALL_SETTLE_MODES = 1 << 1,
    /* A message may have an AmqpSequence body and any subject, and its
     * absolute-expiry-time applies. */
    LINK_STANDARD_MESSAGES = 1 << 2,
    /* A consumer may have up to LIMIT_LINK_CAPACITY unsettled deliveries. */
    LINK_MANY_UNSETTLED = 1 << 3,
    /* Transfers and outcomes may be part of a transaction. */
    LINK_TRANSACTIONS = 1 << 4,
    /* A consumer may request the distribution mode "copy". */
    LINK_BROWSING = 1 << 5,
    /* A consumer may have a JMS selector. */
    LINK_SELECTORS = 1 << 6,
    /* The messages that have one group-id go to one consumer. */
    LINK_MESSAGE_GROUPS = 1 << 7,
    /* A topic is created on first use, and a consumer may subscribe to it. */
    LINK_JMS_TOPICS = 1 << 8,

    /* The prefix of an AMQP address, such as "/queues/", selects the options above. The
     * options below describe what the client has requested, and are not part of
     * LINK_OPTIONS_ALL. */
    /* Unsettled messages return to their old positions without a delay. The option selects the
     * policy CONSUMER_AMQP_091. */
    LINK_KEEPS_ORDER = 1 << 9,
    /* The link only polls with drains, or was cancelled. It does not count as a consumer. */
    LINK_IS_PASSIVE = 1 << 10,
    /* The link is its queue's only consumer (broker/delivery/roles.h). */
    LINK_IS_EXCLUSIVE = 1 << 11,
    /* The consumer settles a withdrawn job (broker/delivery/withdrawn_jobs.h), as every link does.
     * Only a WebSocket login sets this option. Every format version carries it, so it survives a
     * raise. */
    LINK_SETTLES_WITHDRAWN = 1 << 12,
    /* The link is a browser, which receives copies of messages (broker/delivery/browser.h). */
    LINK_IS_BROWSER = 1 << 13,
    /* The link has created its temporary queue or topic (broker/lifecycle/temporary.h). */
    LINK_CREATES_NODE = 1 << 14,
    /* No other connection may have this connection's client id. The option is used only in the
     * login that registers an AMQP connection (broker/core/connection.h). */
    LINK_SOLE_CONNECTION = 1 << 15,
};

#define LINK_OPTIONS_ALL ((LINK_JMS_TOPICS << 1) - 1)

/* The credit of an AMQP link. */
struct credit_fields {
    uint64_t limit; /* The maximum total number of deliveries since the link began. */
    /* If not 0, requests an AMQP drain: credit that cannot be used immediately is
     * discarded. The broker confirms it with an RPC_DRAINED message that has this
     * value. */
    uint64_t drain;
    /* If not 0, the maximum number of unsettled deliveries. Each settlement then allows another
     * delivery, so a link without a `limit` never has to renew its credit. */
    uint32_t window;
    bool cancels; /* If set, the link gets the option LINK_IS_PASSIVE for the rest of its life. */
};

#endif
