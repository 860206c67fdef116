/* Authenticates clients with SASL (section 5.3). The mechanisms are ANONYMOUS (RFC
 * 4505), PLAIN (RFC 4616) and EXTERNAL (RFC 4422). PLAIN and EXTERNAL identify an
 * access key. A connection has one attempt.
 *
 * A login is valid only as long as its credentials are. The connection stores a hash of
 * the secret, and is verified again whenever the access keys change. */
#include "protocol/amqp/internal.h"

#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <string.h>

#define SASL_OK   0
#define SASL_AUTH 1

static void
renew_keys(struct amqp_thread_context *t)
{
    struct access_keys *keys = t->options.keys_cb(t->options.context);
    t->keys_version += keys != t->keys;
    access_keys_put(t->keys);
    t->keys = keys;
}

static bool
has_secret(const struct amqp_identity *identity,
           const struct access_key *key,
           int which)
{
    uint8_t hash[sizeof identity->secret_hash];
    return key->secret_size[which] > 0 &&
           SHA256((const uint8_t *)key->secret[which], key->secret_size[which], hash) !=
               NULL &&
           CRYPTO_memcmp(hash, identity->secret_hash, sizeof hash) == 0;
}

/* Returns true if the connection's identity matches the thread's access keys. Records
 * the version of the keys and the time at which the result expires. */
static bool
verify(struct amqp *a)
{
    const struct amqp_thread_context *t = a->context;
    struct amqp_identity *identity = &a->identity;
    const struct access_key *key =
        access_key_find(t->keys, slice_of(identity->id, identity->id_size));
    identity->keys_version = t->keys_version;
    identity->until_ms = UINT64_MAX;
    if (key == NULL)
        return false;
    if (!identity->has_secret || has_secret(identity, key, 0))
        return true;
    uint64_t wall_ms = t->options.wall_ms_cb(t->options.context);
    if (!has_secret(identity, key, 1) || wall_ms >= key->until_ms)
        return false;
    identity->until_ms = a->stream->tick->now_ms + (key->until_ms - wall_ms);
    return true;
}

void
amqp_check_login(struct amqp *a)
{
    const struct amqp_identity *identity = &a->identity;
    if (identity->id_size == 0)
        return;
    renew_keys(a->context);
    if (identity->keys_version == a->context->keys_version &&
        a->stream->tick->now_ms < identity->until_ms)
        return;
    if (!verify(a)) {
        amqp_close(
            a, ENDING_REFUSED,
            AMQP_ERROR_OF("unauthorized-access",
                          "The access key was deleted, or its secret has changed."));
        return;
    }
    for (struct tree_node *n = tree_first(&a->links); n != NULL; n = tree_next(n)) {
        struct amqp_link *link = CONTAINER_OF(n, struct amqp_link, in_connection.node);
        struct amqp_error error = amqp_check_permission(a, link);
        if (error.condition != NULL)
            amqp_link_fail(a, link, error);
    }
}

/* --- SASL --- */

/* Authenticates as the access key id. authzid is the SASL authorization identity, which
 * must be empty or equal to id. */
static bool
log_in_as(struct amqp *a, struct slice id, struct slice authzid)
{
    if (id.size == 0 || id.size > ACCESS_ID_BYTES ||
        (authzid.size > 0 && !slice_equal(authzid, id)))
        return false;
    memcpy(a->identity.id, id.data, id.size);
    a->identity.id_size = (uint8_t)id.size;
    renew_keys(a->context);
    return verify(a);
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

static bool
log_in_plain(struct amqp *a, struct slice response)
{
    struct slice authzid = next_part(&response);
    struct slice id = next_part(&response);
    a->identity.has_secret = true;
    return SHA256(response.data, response.size, a->identity.secret_hash) != NULL &&
           log_in_as(a, id, authzid);
}

static void
conclude(struct amqp *a, bool is_valid)
{
    struct amqp_frame f = amqp_frame_begin(a, NULL, AMQP_SASL_OUTCOME);
    amqp_put_ubyte(f.out, is_valid ? SASL_OK : SASL_AUTH);
    amqp_frame_end(&f, 1);
    a->phase = AMQP_PHASE_HEADER;
    a->is_logged_in = is_valid;
    if (!is_valid)
        amqp_close(
            a, ENDING_REFUSED,
            AMQP_ERROR_OF(
                "unauthorized-access",
                "Authentication failed: invalid access key, secret or mechanism."));
}

void
amqp_on_sasl(struct amqp *a, const struct amqp_value *performative)
{
    struct amqp_fields f = amqp_fields_of(performative);
    struct amqp_value mechanism = amqp_next(&f);
    struct slice response = amqp_next_of(&f, AMQP_BINARY).data;
    if (performative->descriptor != AMQP_SASL_INIT)
        conclude(a, false);
    else if (amqp_is_text(&mechanism, "PLAIN"))
        conclude(a, log_in_plain(a, response));
    else if (amqp_is_text(&mechanism, "EXTERNAL"))
        conclude(a, log_in_as(a, a->stream->ops->peer_name(a->stream), response));
    else
        conclude(a, amqp_is_text(&mechanism, "ANONYMOUS") &&
                        !a->context->options.needs_login);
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
