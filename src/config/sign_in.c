/* Parses and validates sign-in-key and sign-in-groups. */
#include "config/sign_in.h"

#include "base/limits.h"
#include "base/text/key_token.h"

#include <string.h>

static struct slice
trim(const char *begin, const char *end)
{
    while (begin < end && *begin == ' ')
        begin++;
    while (begin < end && end[-1] == ' ')
        end--;
    return slice_of(begin, (size_t)(end - begin));
}

/* Adds one GROUP=KEY entry. The name of a group may itself contain an equals sign. */
static const char *
add_group(struct sign_in_config *config, const char *entry, size_t size)
{
    const char *equals = memrchr(entry, '=', size);
    struct sign_in_group group = {0};
    if (equals != NULL)
        group = (struct sign_in_group){trim(entry, equals), trim(equals + 1, entry + size)};
    if (group.name.size == 0 || !key_id_is_valid(group.key))
        return "sign-in-groups: expected GROUP=KEY entries that are separated by commas, "
               "where KEY is the id of an access key";
    if (slice_equal(group.key, config->proxy_key))
        return "sign-in-groups: a group cannot use the proxy's own key: create another key for it";
    if (config->group_count == SIGN_IN_GROUPS_MAX)
        return "sign-in-groups: at most 64 entries are allowed";
    config->groups[config->group_count++] = group;
    return NULL;
}

const char *
sign_in_config_parse(const char *key, const char *groups, struct sign_in_config *ret_config)
{
    const char *error = NULL;
    *ret_config = (struct sign_in_config){.proxy_key = slice_from_text(key)};
    if ((key[0] == '\0') != (groups[0] == '\0'))
        return "sign-in-key and sign-in-groups must be set together";
    if (key[0] != '\0' && !key_id_is_valid(ret_config->proxy_key))
        return "sign-in-key: expected the id of an access key, without its secret";
    while (*groups != '\0' && error == NULL) {
        size_t size = strcspn(groups, ",");
        error = add_group(ret_config, groups, size);
        groups += size + (groups[size] == ',');
    }
    return error;
}
