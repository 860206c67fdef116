/* Reads the identity headers of an authenticating proxy, and selects the person's access key. */
#include "admin/sign_in.h"

#include "base/log.h"
#include "protocol/http/header.h"

#include <stdio.h>
#include <string.h>

static uint64_t
group_bit(size_t index)
{
    return UINT64_C(1) << index;
}

/* Stores the name in a form that is safe in JSON and on a terminal. Other bytes are
 * percent-encoded and not replaced, so that two people never get the same name. Returns false if
 * the result is empty or too long. */
static bool
read_person(struct slice name, struct sign_in *s)
{
    size_t size = 0;
    for (size_t i = 0; i < name.size && size < sizeof s->person; i++) {
        uint8_t c = name.data[i];
        bool is_plain = c > ' ' && c <= '~' && strchr("\"\\%", c) == NULL;
        size += (size_t)snprintf(s->person + size, sizeof s->person - size,
                                 is_plain ? "%c" : "%%%02X", c);
    }
    return size > 0 && size < sizeof s->person;
}

/* Returns the mask of the entries whose group is in the comma-separated list, in the same letter
 * case. The sender is not authenticated yet, so the list is read only once. */
static uint64_t
read_groups(const struct sign_in_config *config, struct slice list)
{
    uint64_t groups = 0;
    for (size_t begin = 0, end = 0; begin < list.size; begin = ++end) {
        while (end < list.size && list.data[end] != ',')
            end++;
        struct slice name = header_trim(slice_of(list.data + begin, end - begin));
        for (size_t i = 0; name.size > 0 && i < config->group_count; i++)
            if (slice_equal(name, config->groups[i].name))
                groups |= group_bit(i);
    }
    return groups;
}

/* Returns true if a page on another site could have sent the request without a preflight. The
 * browser adds the proxy's cookie to such a request, and not every browser reports its origin. */
static bool
could_be_form(const struct http_request *r)
{
    return !slice_equal_text(r->method, "GET") &&
           !header_token_equal(http_header(r, "content-type"), "application/json");
}

/* Logs a warning if the access key `id`, which `setting` names, is missing or has expired. */
static void
warn_if_missing(const struct access_keys *keys, const char *setting, struct slice id)
{
    if (!keys->may_be_old && access_key_find(keys, id) == NULL)
        log_limited(
            LOG_WARN, "signin.key_missing", "setting=%s key=%.*s reason=%s", setting, (int)id.size,
            (const char *)id.data,
            "\"the access key does not exist or has expired: check 'holdfastctl key list'\"");
}

void
sign_in_read(const struct sign_in_config *config,
             const struct http_exchange *x,
             struct admin_request *q)
{
    if (config == NULL || !slice_equal_text(config->proxy_key, q->login.id))
        return;
    warn_if_missing(x->keys, "sign-in-key", config->proxy_key);
    /* A repeated header counts as missing, because the client may have supplied one copy. */
    struct slice groups = http_header(x->request, "x-forwarded-groups");
    struct slice wanted = http_header(x->request, "holdfast-key");
    struct sign_in *s = &q->sign_in;
    *s = (struct sign_in){.is_used = true, .proxy = q->login, .began_ms = x->now_ms};
    if (!read_person(http_header(x->request, "x-forwarded-user"), s))
        s->error = "the proxy must send one X-Forwarded-User header with 1 to 128 characters";
    else if (could_be_form(x->request))
        s->error = "a request through the proxy requires Content-Type: application/json";
    s->groups = read_groups(config, groups);
    for (size_t i = 0; i < config->group_count; i++) {
        if (wanted.size == 0 || slice_equal(wanted, config->groups[i].key))
            s->wanted |= group_bit(i);
    }
}

const struct access_key *
sign_in_log_in(const struct access_keys *set, const struct access_login *login, uint64_t now_ms)
{
    if (login->secret[0] != '\0')
        return access_log_in(set, login, now_ms);
    const struct access_key *key = access_key_find(set, slice_from_text(login->id));
    return key != NULL && key->secret_size[0] == 0 ? key : NULL;
}

/* Returns true and fills in ret_login if the access key `id` exists and can log in. */
static bool
find_login(const struct http_exchange *x, struct slice id, struct access_login *ret_login)
{
    const struct access_key *key = access_key_find(x->keys, id);
    if (key == NULL)
        return false;
    memset(ret_login, 0, sizeof *ret_login);
    memcpy(ret_login->id, key->id, key->id_size);
    memcpy(ret_login->secret, key->secret[0], key->secret_size[0]);
    return sign_in_log_in(x->keys, ret_login, x->now_ms) != NULL;
}

bool
sign_in_assume_key(const struct sign_in_config *config,
                   const struct http_exchange *x,
                   struct admin_request *q,
                   struct bytes *reason)
{
    struct sign_in *s = &q->sign_in;
    if (s->error != NULL) {
        bytes_put_text(reason, s->error);
        return false;
    }
    const char *problem = s->groups == 0 ? "is in no group that has access to this cluster: ask "
                                           "its operator for one of the groups in sign-in-groups"
                                         : "has no group with a valid access key: ask the "
                                           "operator to check the keys in sign-in-groups";
    for (size_t i = 0; i < config->group_count; i++)
        if ((s->groups & group_bit(i)) != 0 && !find_login(x, config->groups[i].key, &q->login)) {
            warn_if_missing(x->keys, "sign-in-groups", config->groups[i].key);
            s->groups &= ~group_bit(i);
        }
    for (size_t i = 0; i < config->group_count; i++)
        if ((s->groups & s->wanted & group_bit(i)) != 0 &&
            find_login(x, config->groups[i].key, &q->login))
            return true;
    bytes_printf(reason, "the user %s %s", s->person,
                 s->groups == 0 ? problem : "is in no group with the selected access key");
    return false;
}

void
sign_in_put_keys(const struct sign_in_config *config, uint64_t groups, struct json_writer *w)
{
    json_array_begin(w, "keys");
    for (size_t i = 0; i < config->group_count; i++) {
        if ((groups & group_bit(i)) == 0)
            continue;
        json_put_text(w, NULL, config->groups[i].key);
        for (size_t j = i + 1; j < config->group_count; j++)
            if (slice_equal(config->groups[i].key, config->groups[j].key))
                groups &= ~group_bit(j);
    }
    json_array_end(w);
}
