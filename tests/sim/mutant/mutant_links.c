/* The mutants of AMQP links, times to live and failure reasons. mutant_wrap.c explains
 * the wrapping. */
#include "broker/client/link.h"
#include "broker/consumer/client.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/delivery/session.h"
#include "broker/delivery/settle.h"
#include "broker/lifecycle/temporary.h"
#include "broker/publish/publish.h"
#include "queue/message/message_history.h"
#include "tests/sim/client/client.h"
#include "tests/sim/mutant/mutant.h"

#include <string.h>

WRAPPED(link_credit);
WRAPPED(client_gone);
WRAPPED(sessions_await);
WRAPPED(temporary_check);
WRAPPED(lifetime_release);
WRAPPED(connection_reattach);
WRAPPED(settle_message);
WRAPPED(publish_handle);
WRAPPED(msg_history_set_text);

void
__wrap_link_credit(struct broker *b, struct client *c, struct request *r)
{
    r->credit.limit += mutant_breaks(BROKEN_CREDIT);
    __real_link_credit(b, c, r);
}

void
__wrap_client_gone(struct broker *b, struct client *c, uint64_t frames_sent)
{
    c->frames_sent = max_u64(c->frames_sent, frames_sent);
    if (c->is_link && c->consumer != NULL && c->frames_sent > 0 && mutant_breaks(BROKEN_UNSEEN))
        c->frames_sent--;
    __real_client_gone(b, c, c->frames_sent);
}

void
__wrap_sessions_await(struct broker *b, struct leader_queue *lq, bool is_awaiting)
{
    if (is_awaiting || strcmp(lq->queue->name, LINKS_QUEUE) != 0 ||
        !mutant_breaks(BROKEN_LINK_KEPT))
        __real_sessions_await(b, lq, is_awaiting);
}

void
__wrap_temporary_check(struct broker *b, struct leader_queue *lq)
{
    bool is_awaiting = b->is_awaiting_gateways;
    if (lq->queue->created_ms <= b->state->epoch_floor_ms && mutant_breaks(BROKEN_TEMPORARY_LEAK))
        return;
    b->is_awaiting_gateways = is_awaiting && !mutant_breaks(BROKEN_TEMPORARY_EARLY);
    __real_temporary_check(b, lq);
    b->is_awaiting_gateways = is_awaiting;
}

void
__wrap_lifetime_release(struct broker *b, struct list *queues, bool is_final)
{
    while (!list_is_empty(queues) && mutant_breaks(BROKEN_EXCLUSIVE_LEAK))
        (void)list_pop_front(queues);
    __real_lifetime_release(b, queues, is_final);
}

bool
__wrap_connection_reattach(struct broker *b,
                           const struct reattach *attach,
                           enum end_reason *ret_reason)
{
    return mutant_breaks(BROKEN_EXCLUSIVE_LOST) ||
           __real_connection_reattach(b, attach, ret_reason);
}

uint64_t
__wrap_settle_message(struct broker *b, struct leader_queue *lq, struct message *m)
{
    bool is_taken = m->state == MESSAGE_WAITING && m->fields.type == BODY_AMQP;
    uint64_t tag = __real_settle_message(b, lq, m);
    return is_taken && mutant_breaks(BROKEN_TAKE) ? BATCH_NONE : tag;
}

void
__wrap_publish_handle(struct broker *b, struct client *c, struct request *r)
{
    if (mutant_breaks(BROKEN_TTL))
        r->publish.fields.ttl_ms *= 2;
    __real_publish_handle(b, c, r);
}

void
__wrap_msg_history_set_text(struct state *s, struct message *m, struct slice text)
{
    if (s->undo_log != NULL || !mutant_breaks(BROKEN_REASON))
        __real_msg_history_set_text(s, m, text);
}
