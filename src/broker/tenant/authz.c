/* Checks permissions with the broker's own parsed copy of the access keys. A
 * login that matches no access key is checked against the queue's passwords next, so a wrong
 * secret is throttled and rejected like a wrong password. */
#include "broker/tenant/authz.h"

#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/operator/task.h"
#include "broker/tenant/access.h"
#include "queue/topic/subscription.h"

const struct access_keys *
authz_keys(struct broker *b)
{
    if (b->keys == NULL) {
        b->keys = access_keys_of(b->state, b->clock.time_ms, b->schedule_offset.confirmed_ms);
        if (b->keys->expires_ms != UINT64_MAX)
            timer_set(b, &b->secret_expiry, b->keys->expires_ms);
    }
    return b->keys;
}

void
authz_permissions_of(const struct broker *b, const struct client *c, struct access_key *ret_key)
{
    *ret_key = (struct access_key){.rule_count = 0};
    const struct stored_access *stored = access_find_number(b->state, c->key);
    if (stored == NULL)
        return;
    struct record_access key = stored->fields;
    key.secrets[0].size = key.secrets[1].size = 0;
    access_fill_key(ret_key, &key);
}

struct slice
authz_key_id(const struct broker *b, const struct client *c)
{
    const struct stored_access *stored = access_find_number(b->state, c->key);
    return stored != NULL ? stored->fields.id : slice_from_text("");
}

void
authz_actor(const struct broker *b, const struct client *c, struct actor *ret_actor)
{
    const struct login_secret own = queue_login(c->lq->queue, ROLE_ADMIN);
    if (c->key != KEY_NONE)
        actor_set(ret_actor, ACTOR_KEY, VIA_WSS, authz_key_id(b, c));
    else
        actor_set(ret_actor, ACTOR_LOGIN, VIA_WSS, slice_of(own.username, own.username_size));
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

/* Returns true if the credential is valid and allows an action on the named queue. An access
 * key needs any of the permissions in `needed`. A queue password must be that of `role`. */
static bool
permits(struct broker *b,
        struct credential credential,
        const char *name,
        enum login_role role,
        uint8_t needed)
{
    if (credential.key == KEY_ANONYMOUS || credential_pack(credential) == 0)
        return true;
    if (credential.key == KEY_NONE)
        return login_accepts(state_queue_by_name(b->state, slice_from_text(name)), role,
                             credential);
    const struct access_key *key = access_key_of(authz_keys(b), credential);
    if (needed == ACCESS_CONSUME && name_is_subscriber(slice_from_text(name))) {
        /* To consume from the queue of a JMS topic subscriber (broker/lifecycle/jms_subscriber.h), a
         * client needs the consume permission on the topic instead of the queue. */
        const struct subscription *sub = subscription_first_of(b->state, slice_from_text(name));
        if (sub == NULL)
            return key != NULL;
        name = sub->topic->name;
    }
    return key != NULL && access_allows(b->state, key, name, needed);
}

const struct access_key *
authz_find_key(struct broker *b, struct slice id)
{
    return access_key_find(authz_keys(b), id);
}

bool
authz_key_allows(struct broker *b, struct slice id, const char *name, uint8_t needed)
{
    const struct access_key *key = authz_find_key(b, id);
    return key != NULL && access_allows(b->state, key, name, needed);
}

bool
authz_allow(struct broker *b, const struct client *c, enum admin_command command)
{
    return permits(b, client_credential(c), c->lq->queue->name, ROLE_ADMIN,
                   authz_needed_for(command));
}

bool
authz_allow_other(struct broker *b,
                  struct credential credential,
                  const struct queue *other,
                  uint8_t needed)
{
    bool is_password = credential.key == KEY_NONE && credential_pack(credential) != 0;
    return !is_password && permits(b, credential, other->name, ROLE_ADMIN, needed);
}

bool
authz_allow_shared(struct broker *b,
                   struct credential credential,
                   const struct queue *q,
                   uint8_t needed)
{
    const struct queue *dlq = dead_letters_shared_queue(b->state, q);
    return dlq == NULL || authz_allow_other(b, credential, dlq, needed);
}

bool
authz_covers_shared(const struct admin_fields *fields)
{
    return fields->is_detailed || fields->command == ADMIN_REDRIVE ||
           (fields->command == ADMIN_PURGE && fields->bulk.scope == BULK_DLQ);
}

bool
authz_allow_parked(struct broker *b, const struct queue *q, const struct admin_fields *fields)
{
    struct credential credential = fields->credential;
    uint8_t needed = authz_needed_for(fields->command);
    return permits(b, credential, q->name, ROLE_ADMIN, needed) &&
           (!authz_covers_shared(fields) || authz_allow_shared(b, credential, q, needed));
}

bool
authz_allow_role(struct broker *b,
                 struct credential credential,
                 const char *queue,
                 enum login_role role)
{
    static const uint8_t needed[ROLE_COUNT] = {
        [ROLE_PUBLISHER] = ACCESS_PUBLISH,
        [ROLE_SUBSCRIBER] = ACCESS_CONSUME,
        [ROLE_ADMIN] = ACCESS_TO_SEE,
    };
    return permits(b, credential, queue, role, needed[role]);
}

bool
authz_allow_link(struct broker *b,
                 struct credential credential,
                 const char *queue,
                 enum login_role role,
                 uint16_t link_options)
{
    if (role == ROLE_SUBSCRIBER && (link_options & LINK_IS_BROWSER))
        return permits(b, credential, queue, role, access_to_browse(slice_from_text(queue)));
    return authz_allow_role(b, credential, queue, role);
}

/* Returns true if the key may move messages to the named queue. The queue of a JMS subscriber gets
 * messages only from its topic, even if a rule of the key matches its name. */
static bool
may_move_to(const struct access_key *key, struct slice target)
{
    return target.size == 0 ||
           (!name_is_subscriber(target) && (access_permissions(key, target) & ACCESS_PUBLISH) != 0);
}

bool
authz_allow_api(struct broker *b, const struct queue *q, struct api_request *request)
{
    bool is_consumer = request->operation == API_RECEIVE || request->operation == API_PEEK ||
                       request->verdict.needed == ACCESS_CONSUME;
    if (is_consumer && q != NULL && q->purpose != PURPOSE_ORDINARY &&
        !lifetime_is_owner(b, slice_from_text(q->name), &request->rpc))
        return false;
    if (is_consumer && lifetime_is_locked(b, q, &request->rpc))
        return false;
    if (request->key < KEY_FIRST)
        return true;
    const struct access_key *key = access_key_of(authz_keys(b), api_credential(request));
    if (key == NULL || !may_move_to(key, slice_of(request->target, request->target_size)))
        return false;
    if (request->viewer != NULL)
        access_copy_rules(request->viewer, key);
    /* The name in the request may have resolved to a topic. Check the stored name
     * ("topics/NAME") then, because an access key has separate rules for topics. */
    struct slice name = q != NULL ? slice_from_text(q->name) : api_queue_name(request);
    return request->verdict.needed == 0 ||
           access_check(key, name, request->verdict.needed, &request->verdict);
}

/* A restore of a key's own bins needs permissions on their source and on q, but none on the bins. */
static bool
allows_own_restore(struct broker *b, const struct queue *q, const struct queue_task *task)
{
    const struct access_key *key = access_key_of(authz_keys(b), task->credential);
    if (key == NULL || !access_allows(b->state, key, q->name, ACCESS_TO_SET))
        return false;
    return strncmp(task->target_name, q->name, sizeof task->target_name - 1) == 0 ||
           (access_allows(b->state, key, task->target_name, ACCESS_TO_SET) &&
            may_move_to(key, slice_from_text(q->name)));
}

bool
authz_allow_task(struct broker *b, const struct queue *q, const struct queue_task *task)
{
    if (task->kind == TASK_RESTORE && task->restore.orderer != 0)
        return allows_own_restore(b, q, task);
    const struct queue *from =
        task->kind == TASK_RESTORE ? task_source(b->state, q, task->kind) : q;
    if (!permits(b, task->credential, from->name, ROLE_ADMIN, ACCESS_MANAGE))
        return false;
    if (task_returns_forwarded(task))
        return true; /* Each step checks the permissions on the origins. */
    return (task->kind != TASK_REDRIVE ||
            authz_allow_shared(b, task->credential, q, ACCESS_MANAGE)) &&
           (task->credential.key < KEY_FIRST ||
            may_move_to(access_key_of(authz_keys(b), task->credential),
                        slice_from_text(task->kind == TASK_RESTORE ? q->name : task->target_name)));
}

void
authz_drop_keys(struct broker *b)
{
    timer_cancel(b, &b->secret_expiry);
    access_keys_put(b->keys);
    b->keys = NULL;
}
