/* Authenticates clients with SASL (section 5.3). The mechanisms are ANONYMOUS (RFC
 * 4505), PLAIN (RFC 4616) and EXTERNAL (RFC 4422). PLAIN and EXTERNAL identify an
 * access key. A connection has one attempt.
 *
 * A login is valid only as long as its credential is. The connection checks that whenever
 * the access keys change. The broker ends the links that a key no longer permits. */
#include "protocol/amqp/internal.h"

#include <string.h>

#define SASL_OK       0
#define SASL_AUTH     1
#define SASL_SYS_TEMP 4

#define SUSPENDED_ERROR                                                                            \
    AMQP_ERROR_OF("connection:forced",                                                             \
                  "This node is out of contact with the leader. Reconnect to another node.")

void
amqp_renew_keys(struct amqp_thread_context *t)
{
    struct access_keys *keys = t->options.keys_cb(t->options.context);
    access_keys_put(t->keys);
    t->keys = keys;
}

void
amqp_check_access(struct amqp *a)
{
    if (a->identity.id_size == 0)
        return;
    amqp_renew_keys(a->context);
    if (access_key_of(a->context->keys, a->identity.credential) != NULL)
        return;
    a->stream->is_revoked = true;
    if (a->context->keys->is_suspended)
        amqp_close_for_node(a, ENDING_REFUSED, SUSPENDED_ERROR);
    else
        amqp_close(a, ENDING_REFUSED,
                   AMQP_ERROR_OF("unauthorized-access",
                                 "The access key was deleted, or its secret has changed."));
}

bool
amqp_is_permitted(const struct amqp *a,
                  struct slice name,
                  uint8_t needed,
                  struct access_verdict *ret_verdict)
{
    if (a->identity.id_size == 0)
        return true;
    amqp_renew_keys(a->context);
    const struct access_key *key = access_key_of(a->context->keys, a->identity.credential);
    return key != NULL && access_check(key, name, needed, ret_verdict);
}

bool
amqp_may_share_topic_name(const struct amqp *a, struct slice name, uint16_t link_options)
{
    char topic[STORED_NAME_BYTES + 1];
    struct access_verdict verdict;
    return (link_options & LINK_JMS_TOPICS) && !name_is_topic(name) &&
           amqp_is_permitted(a, name_of_topic(name, topic), ACCESS_MANAGE, &verdict);
}

/* --- SASL --- */

/* Authenticates as the access key id. authzid is the SASL authorization identity, which
 * must be empty or equal to id. secret is NULL if a certificate has proved the identity. */
static bool
log_in_as(struct amqp *a, struct slice id, struct slice authzid, const struct slice *secret)
{
    const struct amqp_thread_context *t = a->context;
    const struct access_key *key = id.size == 0 ? NULL : access_key_find(t->keys, id);
    if (key == NULL || (authzid.size > 0 && !slice_equal(authzid, id)))
        return false;
    if (secret == NULL)
        a->identity.credential = (struct credential){.key = key->number};
    else if (!access_has_secret(key, *secret, t->options.wall_ms_cb(t->options.context),
                                &a->identity.credential))
        return false;
    memcpy(a->identity.id, id.data, id.size);
    a->identity.id_size = (uint8_t)id.size;
    return true;
}

/* Consumes and returns the bytes before the next NUL. If there is no NUL, empties rest
 * and returns an empty slice. */
static struct slice
next_part(struct slice *rest)
{
    const uint8_t *nul = rest->size == 0 ? NULL : memchr(rest->data, 0, rest->size);
    if (nul == NULL)
        return *rest = slice_from_text("");
    struct slice part = slice_of(rest->data, (size_t)(nul - rest->data));
    *rest = slice_of(nul + 1, rest->size - part.size - 1);
    return part;
}

/* Sends the SASL outcome frame. id is the access key id that the client has claimed, or
 * is empty. */
static void
conclude(struct amqp *a, struct slice id, bool is_valid)
{
    bool is_suspended = a->context->keys->is_suspended;
    struct amqp_frame f = amqp_frame_begin(a, NULL, AMQP_SASL_OUTCOME);
    amqp_put_ubyte(f.out, is_valid ? SASL_OK : is_suspended ? SASL_SYS_TEMP : SASL_AUTH);
    amqp_frame_end(&f, 1);
    a->phase = AMQP_PHASE_HEADER;
    a->is_logged_in = is_valid;
    if (is_valid)
        return;
    if (is_suspended) {
        amqp_close(a, ENDING_REFUSED, SUSPENDED_ERROR);
        return;
    }
    a->stream->ops->auth_failed(
        a->stream, &(struct auth_failure){
                       AUTH_AMQP, id, id.size > 0 ? AUTH_WRONG_CREDENTIALS : "no access key id"});
    amqp_close(a, ENDING_REFUSED,
               AMQP_ERROR_OF("unauthorized-access",
                             "Authentication failed: invalid access key, secret or mechanism."));
}

void
amqp_on_sasl(struct amqp *a, const struct amqp_value *performative)
{
    struct amqp_fields f = amqp_fields_of(performative);
    struct amqp_value mechanism = amqp_next(&f);
    struct slice response = amqp_next_of(&f, AMQP_BINARY).data;
    amqp_renew_keys(a->context);
    struct slice id = slice_from_text("");
    if (performative->descriptor != AMQP_SASL_INIT) {
        conclude(a, id, false);
    } else if (amqp_is_text(&mechanism, "PLAIN")) {
        struct slice authzid = next_part(&response);
        id = next_part(&response);
        conclude(a, id, log_in_as(a, id, authzid, &response));
    } else if (amqp_is_text(&mechanism, "EXTERNAL")) {
        id = a->stream->ops->peer_name(a->stream);
        conclude(a, id, log_in_as(a, id, response, NULL));
    } else {
        conclude(a, id, amqp_is_text(&mechanism, "ANONYMOUS") && !a->context->options.needs_login);
    }
}

void
amqp_offer_mechanisms(struct amqp *a)
{
    const char *names[3];
    uint32_t count = 0;
    if (a->stream->ops->peer_name(a->stream).size > 0)
        names[count++] = "EXTERNAL";
    names[count++] = "PLAIN";
    if (!a->context->options.needs_login)
        names[count++] = "ANONYMOUS";
    struct amqp_frame f = amqp_frame_begin(a, NULL, AMQP_SASL_MECHANISMS);
    amqp_put_symbols(f.out, names, count);
    amqp_frame_end(&f, 1);
}
