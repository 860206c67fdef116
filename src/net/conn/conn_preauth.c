/* Applies the memory limit for unauthenticated connections (net/preauth.h).
 *
 * The few hundred bytes of a login request are always allowed. A login may also carry a
 * message of any permitted size, which stays in memory during password verification. If
 * the limit does not allow that message, it is discarded. A client with the correct
 * password then receives an out-of-memory error and can retry. Other clients receive
 * the usual authentication error.
 *
 * Input before the login may contain a password, so every buffer that stored it is
 * wiped. */
#include "net/conn/conn_steps.h"

bool
conn_check_preauth(struct conn *c)
{
    if (c->state != CONN_PREAUTH || c->login_ms != 0)
        /* After a login request, conn_check_login() accounts for the memory. */
        return true;
    return conn_charge_preauth(c, c->rest.capacity + c->stream.partial.held_bytes);
}

void
conn_check_login(struct conn *c, struct request *r)
{
    struct publish_fields *publish = &r->login->publish;
    size_t size = publish->body == NULL ? 0 : publish->body->size;
    if (conn_charge_preauth(c, size))
        return;
    blob_put(publish->body);
    publish->body = NULL;
    /* This assignment cannot hide an earlier failure code for an invalid body. Such a
     * request has no body in memory, so it never exceeds the limit. */
    r->code = FAILURE_NO_MEMORY;
}
