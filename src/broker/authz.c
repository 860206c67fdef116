/* Checks the permissions of WebSocket clients. A login that matches no access key is
 * checked against the queue's passwords next, so a wrong secret is throttled and
 * rejected like a wrong password. */
#include "broker/authz.h"

#include "base/mem.h"
#include "broker/access.h"
#include "broker/client.h"
#include "broker/internal.h"

#include <string.h>

/* Returns the access key with the login's id and secret, or NULL. */
static const struct record_access *
find_key(const struct broker *b, const struct login_fields *login)
{
    const struct stored_access *stored =
        access_find(b->state, slice_of(login->username, login->username_size));
    struct slice secret = slice_of(login->password, login->password_size);
    if (stored == NULL)
        return NULL;
    const struct record_access *key = &stored->fields;
    bool is_valid = access_is_same_secret(key->secrets[0], secret) ||
                    (key->until_ms > b->clock.time_ms &&
                     access_is_same_secret(key->secrets[1], secret));
    return is_valid ? key : NULL;
}

bool
authz_check_key(struct broker *b, struct client *c, const struct login_fields *login)
{
    const struct record_access *key = find_key(b, login);
    if (key == NULL)
        return false;
    client_set_key(b, c, key->number);
    c->key_login = mem_alloc(sizeof *login);
    *c->key_login = *login;
    return true;
}

void
authz_permissions_of(const struct broker *b,
                     const struct client *c,
                     struct access_key *ret_key)
{
    *ret_key = (struct access_key){.rule_count = 0};
    if (c->key_login == NULL) {
        struct access_rule *rule = &ret_key->rules[ret_key->rule_count++];
        rule->permissions = ACCESS_PUBLISH | ACCESS_INSPECT | ACCESS_MANAGE;
        rule->pattern_size = (uint8_t)strlen(c->lq->queue->name);
        memcpy(rule->pattern, c->lq->queue->name, rule->pattern_size);
        return;
    }
    const struct record_access *key = find_key(b, c->key_login);
    if (key != NULL)
        access_fill_key(ret_key, &(struct record_access){.id = key->id,
                                                         .rules = key->rules,
                                                         .quotas = key->quotas,
                                                         .number = key->number});
}

uint64_t
authz_login_fingerprint(const struct login_secret *login)
{
    return get_u64(login->salt) | 1;
}

void
authz_actor(const struct client *c, struct actor *ret_actor)
{
    const struct login_fields *key = c->key_login;
    const struct login_secret *own = &c->lq->queue->logins[ROLE_ADMIN];
    if (key != NULL)
        actor_set(ret_actor, ACTOR_KEY, VIA_WSS,
                  slice_of(key->username, key->username_size));
    else
        actor_set(ret_actor, ACTOR_LOGIN, VIA_WSS,
                  slice_of(own->username, own->username_size));
}

uint8_t
authz_needed_for(enum admin_command command)
{
    switch (command) {
    case ADMIN_GETLIVESTATS:
    case ADMIN_GETSTATS:
    case ADMIN_GETUSAGE:
    case ADMIN_GETCFG:
    case ADMIN_AUDIT:
    case ADMIN_NOTIFICATIONS:
    case ADMIN_REMOTE: /* Each remote command checks further permissions. */
        return ACCESS_TO_SEE;
    case ADMIN_GETMSGS:
    case ADMIN_GETMSG:
    case ADMIN_GETDLQMSGS:
    case ADMIN_GETDLQMSG:
    case ADMIN_HISTORY:
        return ACCESS_TO_READ;
    case ADMIN_ADDMSG:
        return ACCESS_PUBLISH;
    case ADMIN_SETCFG:
        return ACCESS_TO_SET;
    case ADMIN_DELMSG:
    case ADMIN_MOVETODLQ:
    case ADMIN_DELDLQMSG:
    case ADMIN_REDRIVE:
    case ADMIN_PURGE:
        break;
    }
    return ACCESS_MANAGE;
}

/* Returns true if the client has any of the permissions in `needed` on its queue. */
static bool
has_permission(const struct broker *b, const struct client *c, uint8_t needed)
{
    const struct queue *q = c->lq->queue;
    struct access_verdict verdict;
    struct access_key key;
    if (c->key_login == NULL)
        return true;
    authz_permissions_of(b, c, &key);
    return access_check(&key, slice_from_text(q->name), needed, &verdict) &&
           !access_denies(b->state, q, &verdict);
}

bool
authz_allow(const struct broker *b, const struct client *c, enum admin_command command)
{
    return has_permission(b, c, authz_needed_for(command));
}

bool
authz_allow_role(const struct broker *b, const struct client *c)
{
    static const uint8_t needed[ROLE_COUNT] = {
        [ROLE_PUBLISHER] = ACCESS_PUBLISH,
        [ROLE_SUBSCRIBER] = ACCESS_CONSUME,
        [ROLE_ADMIN] = ACCESS_TO_SEE,
    };
    return has_permission(b, c, needed[c->role]);
}

void
authz_enforce(struct broker *b, struct client *c)
{
    const struct login_fields *login = c->key_login;
    if (login == NULL || c->role == ROLE_ADMIN || c->phase != CLIENT_OPEN)
        return;
    const struct record_access *key = find_key(b, login);
    if (key == NULL || !authz_allow_role(b, c))
        client_disconnect(b, c, batch_required_for_read(b));
    else if (!access_is_same_secret(key->secrets[0],
                                    slice_of(login->password, login->password_size)))
        timer_set(b, &c->secret_expiry, key->until_ms);
}

void
authz_key_changed(struct broker *b, struct slice id)
{
    LIST_FOREACH (in_state, &b->state->queues) {
        struct leader_queue *lq =
            leader_queue_of(CONTAINER_OF(in_state, struct queue, in_state));
        LIST_FOREACH (node, &lq->clients) {
            struct client *c = CONTAINER_OF(node, struct client, in_leader_queue);
            const struct login_fields *login = c->key_login;
            if (login != NULL &&
                slice_equal(id, slice_of(login->username, login->username_size)))
                authz_enforce(b, c);
        }
    }
}
