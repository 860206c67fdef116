/* Connection: the memory of a client that has not logged in (net/preauth.h).
 *
 * A login needs a few hundred bytes, and those it always has. It may bring a message,
 * which waits with it while the password is checked, and which a stranger may make as
 * long as any. When there is no room for it the message goes: whoever has the right
 * password hears that there was no memory and may come again, all others what
 * they would have heard anyway.
 *
 * What comes until then may hold a password: wherever it was, it is wiped. */
#include "net/conn_steps.h"

bool
conn_may_hold(struct conn *c)
{
    if (c->state != CONN_PREAUTH || c->login_ms != 0)
        return true; /* from its login on that is what counts */
    return conn_hold(c, c->rest.capacity + c->stream.partial.held_bytes);
}

void
conn_check_login(struct conn *c, struct request *r)
{
    struct publish_fields *publish = &r->login->publish;
    size_t size = publish->body == NULL ? 0 : publish->body->size;
    if (conn_hold(c, size))
        return;
    blob_put(publish->body);
    publish->body = NULL;
    r->code = FAILURE_NO_MEMORY; /* it had none: a body that is wrong is not kept */
}
