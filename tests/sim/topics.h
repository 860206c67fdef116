/* Topics in the simulation: their clients, and what those may be given.
 *
 * One publisher sends to the topic "news" and repeats each message until it is confirmed, so
 * the n-th message has the sequence number n. Its key is n % 3, its kind "odd" or "even".
 * Each subscription has one consumer. A second topic, "noise", has durability 1 and a small
 * archive: only the comparisons of states and archives look at it. */
#ifndef HF_SIM_TOPICS_H
#define HF_SIM_TOPICS_H

#include "rpc/api_request.h"
#include "sim.h"

#define NEWS_MESSAGES 400
#define NEWS_KEYS     3

struct sim_client;

enum news_role {
    NEWS_SMALL, /* is often full, and sometimes paused */
    NEWS_ODD,   /* has a filter, and gets one replay */
    NEWS_LATE, /* is made later, from the beginning; its messages die and are redriven */
    NEWS_SUBSCRIPTIONS,
    NEWS_PUBLISHER = NEWS_SUBSCRIPTIONS, /* and operator */
};

/* What a consumer has had of one key, either new or replayed. */
struct news_stream {
    uint64_t last; /* sequence number; 0: none */
    bool may_be_deleted;
    bool is_deleted;
};

struct topic_client {
    enum news_role role;
    uint64_t conn; /* on which it waits for an answer, or 0 */
    uint64_t asked_us;
    struct api_receipt_handle handle;
    struct news_stream *held; /* the handle is of its last one; or NULL */
};

struct news {
    uint64_t confirmed;
    bool has_lost;    /* the archive has dropped something */
    uint64_t from_ms; /* the replay's range; 0: not chosen yet */
    uint64_t before_ms;
    struct news_stream streams[NEWS_SUBSCRIPTIONS][2][NEWS_KEYS];
    struct {
        struct uuid id;
        uint64_t received_ms; /* 0: nobody has been given it */
        bool may_be_deleted;  /* from NEWS_LATE */
    } messages[NEWS_MESSAGES + 1];
};

/* client_topics.c */
const char *news_name(enum news_role role);
const struct queue *news_queue(const struct state *state,
                               enum news_role role); /* or NULL */
void topics_wake(struct sim *s, struct sim_client *c);
void
topics_got(struct sim *s, struct sim_client *c, const struct api_request *api_request);

/* checker_topics.c */
/* A consumer has received it. Gives its stream. */
struct news_stream *
topics_seen(struct sim *s, enum news_role role, const struct api_message *m);
/* The leader is about to give it out. */
void topics_giving(struct sim *s, const struct message *m);
void topics_look(struct sim *s, const struct state *state);
void topics_finish(struct sim *s, const struct state *state);

#endif
