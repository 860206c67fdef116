/* Handles the messages on a coordinator link, which declare and discharge transactions (sections
 * 4.2, 4.3 and 4.5).
 *
 * A coordinator link does not log in at the broker and needs no permission. Only the commit of a
 * transaction that is not empty causes a request to the broker.
 *
 * The rollback of a failed transaction succeeds. Qpid JMS would not restart its consumers after a
 * rollback that reports an error. */
#include "protocol/amqp/transaction.h"

#include <string.h>

/* Reports the error of a declare or discharge. Section 4.3 requires a detach if the client cannot
 * receive a rejected outcome. */
static void
refuse(struct amqp *a, struct amqp_link *link, uint32_t id, struct amqp_error error)
{
    if (link->forbids_rejected)
        amqp_link_fail(a, link, error);
    else
        amqp_send_rejected(a, link, id, AMQP_NO_TRANSACTION, error);
}

/* Returns the error of a commit that has failed because of `cause`. */
static struct amqp_error
commit_error(struct amqp_error cause)
{
    return AMQP_ERROR_OF("transaction:rollback", cause.text);
}

static void
declare(struct amqp *a, struct amqp_link *link, const struct amqp_value *global_id)
{
    if (global_id->type != AMQP_NULL) {
        refuse(a, link, link->transfer.id,
               AMQP_ERROR_OF("not-implemented",
                             "Distributed transactions are not supported. Declare the "
                             "transaction without a global-id."));
        return;
    }
    const struct amqp_transaction *t = amqp_transaction_new(a, link);
    if (t != NULL)
        amqp_settle_in(a, link, link->transfer.id, (uint32_t)t->in_connection.number,
                       AMQP_DECLARED);
    else
        refuse(a, link, link->transfer.id,
               AMQP_ERROR_OF("resource-limit-exceeded",
                             "The connection has 2,048 open transactions, or the node "
                             "is out of memory."));
}

static void
discharge(struct amqp *a, struct amqp_link *link, uint32_t transaction, bool is_rollback)
{
    struct amqp_transaction *t = amqp_transaction_find(a, transaction);
    uint32_t id = link->transfer.id;
    if (t == NULL) {
        refuse(a, link, id, AMQP_UNKNOWN_TRANSACTION_ERROR);
    } else if (!is_rollback && t->error.condition != NULL) {
        refuse(a, link, id, commit_error(t->error));
        amqp_transaction_end(a, t, false);
    } else if (!is_rollback && t->incomplete_sends > 0) {
        /* Section 4.4.1 requires a detach in this case. */
        amqp_transaction_end(a, t, false);
        amqp_link_fail(a, link,
                       AMQP_ERROR_OF("transaction:rollback",
                                     "The transaction was discharged before one of its "
                                     "messages was completely transferred."));
    } else if (!is_rollback && t->parts != NULL) {
        amqp_transaction_commit(a, t, link);
    } else {
        /* The commit of an empty transaction has the same effect as a rollback. */
        amqp_transaction_end(a, t, false);
        amqp_settle(a, link, id, AMQP_ACCEPTED);
    }
}

/* Returns the described value in an AmqpValue section, or a null for any other body. */
static struct amqp_value
command_of(const struct amqp_value *body)
{
    struct amqp_value command;
    if (body->descriptor != AMQP_VALUE)
        return (struct amqp_value){0};
    /* Skip the byte that introduces the section's descriptor, and then the descriptor. */
    struct slice rest = slice_of(body->encoded.data + 1, body->encoded.size - 1);
    struct amqp_value descriptor;
    if (!amqp_read(&rest, &descriptor) || !amqp_read(&rest, &command))
        return (struct amqp_value){0};
    return command;
}

void
amqp_on_control(struct amqp *a, struct amqp_link *link, const struct amqp_sections *sections)
{
    struct amqp_value command = command_of(&sections->body);
    struct amqp_fields f = amqp_fields_of(&command);
    struct amqp_value first = amqp_next(&f);
    bool is_rollback = command.descriptor == AMQP_DISCHARGE && amqp_next_bool(&f);
    bool is_valid = command.type == AMQP_LIST && !f.is_bad;
    if (link->transfer.is_settled)
        amqp_link_fail(
            a, link,
            AMQP_ERROR_OF("illegal-state", "A message to a coordinator must not be presettled."));
    else if (is_valid && command.descriptor == AMQP_DECLARE)
        declare(a, link, &first);
    else if (is_valid && command.descriptor == AMQP_DISCHARGE)
        discharge(a, link, amqp_transaction_id_read(&first), is_rollback);
    else
        refuse(a, link, link->transfer.id,
               AMQP_ERROR_OF("decode-error",
                             "The body of a message to a coordinator must be an AmqpValue "
                             "with a valid declare or discharge."));
}

void
amqp_commit_replied(struct amqp *a, struct amqp_link *link, const struct request *r)
{
    struct amqp_origin origin;
    char text[FAILURE_TEXT_BYTES];
    memcpy(&origin, r->context, sizeof origin);
    struct amqp_entry *entry = amqp_index_find(&a->transactions, origin.transfer.transaction);
    amqp_transaction_end(a, CONTAINER_OF(entry, struct amqp_transaction, in_connection),
                         r->reply.code == 0);
    if (r->reply.code == 0)
        amqp_settle(a, link, origin.transfer.id, AMQP_ACCEPTED);
    else if (link->forbids_rejected) /* The link retains its error, so the text must be static. */
        amqp_link_fail(a, link, commit_error(amqp_error_of(r->reply.code)));
    else
        refuse(a, link, origin.transfer.id, commit_error(amqp_error_of_reply(&r->reply, text)));
    if (amqp_link_has_failed(link))
        amqp_roll_back(a, NULL, link);
    amqp_grant_credit(a, link);
}
