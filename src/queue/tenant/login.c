/* Stores the credentials of a queue. The current ones are kept in their encoded form, because most
 * usernames are far shorter than their limit. The previous ones are allocated at first use. */
#include "queue/tenant/login.h"

#include "base/mem.h"
#include "queue/model.h"
#include "queue/tenant/access.h"

struct login_secret
queue_login(const struct queue *q, enum login_role role)
{
    struct reader r = reader_of(blob_slice(q->logins));
    struct login_secret login;
    for (unsigned i = 0; i <= role; i++) {
        login = (struct login_secret){0};
        login_secret_decode(&r, &login);
    }
    return login;
}

const struct previous_login *
queue_previous_login(const struct queue *q, enum login_role role)
{
    static const struct previous_login none;
    return q->previous_logins == NULL ? &none : &q->previous_logins[role];
}

bool
login_is_revoked(const struct queue *q, const struct login_secret *login)
{
    return login->issuer != KEY_NONE && access_find_number(q->state, login->issuer) == NULL;
}

uint32_t
login_generation(const struct queue *q, enum login_role role)
{
    const struct login_secret login = queue_login(q, role);
    return 1 + login.revocations + login_is_revoked(q, &login) +
           login_is_revoked(q, &queue_previous_login(q, role)->login);
}

void
queue_disown_logins(struct queue *q)
{
    for (enum login_role role = 0; role < ROLE_COUNT; role++) {
        struct login_secret login = queue_login(q, role);
        struct previous_login previous = *queue_previous_login(q, role);
        if (login_is_revoked(q, &login))
            login = (struct login_secret){0};
        if (login_is_revoked(q, &previous.login))
            previous = (struct previous_login){0};
        login.revocations = login_generation(q, role) - 1;
        login.issuer = previous.login.issuer = KEY_NONE;
        queue_store_login(q, role, &login);
        queue_store_previous_login(q, role, &previous);
    }
}

void
queue_store_logins(struct queue *q, const struct login_secret logins[ROLE_COUNT])
{
    struct bytes out = {0};
    for (enum login_role role = 0; role < ROLE_COUNT; role++)
        login_secret_encode(&out, &logins[role]);
    blob_put(q->logins);
    q->logins = blob_copy(slice_of(out.data, out.size));
    bytes_fini(&out);
}

void
queue_store_login(struct queue *q, enum login_role role, const struct login_secret *login)
{
    struct login_secret logins[ROLE_COUNT];
    for (enum login_role i = 0; i < ROLE_COUNT; i++)
        logins[i] = i == role ? *login : queue_login(q, i);
    queue_store_logins(q, logins);
}

void
queue_store_previous_login(struct queue *q,
                           enum login_role role,
                           const struct previous_login *previous)
{
    if (q->previous_logins == NULL && previous->until_ms != 0)
        q->previous_logins = mem_calloc(ROLE_COUNT, sizeof *q->previous_logins);
    if (q->previous_logins != NULL)
        q->previous_logins[role] = *previous;
}
