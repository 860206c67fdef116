/* Waiting: in which order the messages of a queue are given out, once they are ready and
 * their keys allow it (queue/keys.h). waiting.c says which it is; only the index of
 * keys.c has to agree with it. */
#ifndef HF_QUEUE_WAITING_H
#define HF_QUEUE_WAITING_H

#include "queue/state.h"

/* Of a queue's own: src/queue/index*.c. */
void waiting_init(struct tree *waiting);
void waiting_add(struct queue *q, struct message *m);
void waiting_remove(struct queue *q, struct message *m);
/* Another one stands where m, which is in no place yet, would: its order is taken. */
bool waiting_is_taken(const struct queue *q, const struct message *m);

/* The message that is to be given out at now_ms, or NULL. */
struct message *waiting_ready(const struct queue *q, uint64_t now_ms);
/* The same for who gets several in one answer, of which m was the last one (NULL: none
 * yet): of an ordered key they may have the next one too. */
struct message *
waiting_ready_beside(const struct queue *q, const struct message *m, uint64_t now_ms);
/* All whose time has come, whatever their keys allow: the one that follows `after`, or (NULL)
 * the first. */
struct message *
waiting_due(const struct queue *q, const struct message *after, uint64_t now_ms);
/* Its key allows that m, which waits, is held out of its turn: by its last holder. */
bool waiting_may_be_unacked(const struct message *m);
/* The first time after after_ms at which one is or will be ready; UINT64_MAX: none. */
uint64_t waiting_next_ms(const struct queue *q, uint64_t after_ms);

/* All of them in their order. */
struct message *waiting_first(const struct queue *q);
struct message *waiting_next(const struct message *m);

/* Those that become ready after one time and until another. A walk may be left and
 * taken up again, whatever has become of the message where it was. */
struct waiting_walk {
    uint64_t after_ms;
    uint64_t until_ms;
    struct waiting_position {
        struct message_fields fields;
        uint64_t ready_ms;
        uint64_t order;
    } last; /* where the last one stood: all that the order may depend on */
};

struct waiting_walk waiting_walk(uint64_t after_ms, uint64_t until_ms);
/* The first one after that place, or NULL. */
struct message *waiting_walk_resume(const struct queue *q,
                                    const struct waiting_walk *walk);
/* The one after m, which waits still; notes the place of m. */
struct message *waiting_walk_next(struct waiting_walk *walk, const struct message *m);

#endif
