/* Turns each permission of a user into the rules for one virtual host, and compares what both allow. */
#include "ctl/commands/definitions/definitions_users.h"

#include "base/key_hash.h"
#include "base/text/key_token.h"
#include "ctl/commands/definitions/definitions_rabbitmq.h"
#include "ctl/commands/definitions/name_set.h"

#include <stdio.h>

enum right { CONFIGURE, WRITE, READ, RIGHT_COUNT };

static const char *const RIGHT_NAMES[RIGHT_COUNT] = {"configure", "write", "read"};
static const struct name_range DEFAULT_EXCHANGE = {.text = "amq.default"};
static const struct name_range ALL = {.is_prefix = true};

struct permission {
    const struct json_node *entry;
    struct slice host;
    struct name_set sets[RIGHT_COUNT];
};

/* Returns true if entry `at` of the list has the same value of `member` as a later one, which
 * replaces it in RabbitMQ. `other` names a further member that must be equal. */
static bool
is_replaced(const struct json_node *list, uint32_t at, const char *member, const char *other)
{
    const char *first = json_tree_get(&list->children[at], member)->text;
    const char *second = json_tree_get(&list->children[at], other)->text;
    while (++at < list->count)
        if (strcmp(json_tree_get(&list->children[at], member)->text, first) == 0 &&
            strcmp(json_tree_get(&list->children[at], other)->text, second) == 0)
            return true;
    return false;
}

static bool
has_entry(const struct json_node *list, const char *member, const char *value)
{
    for (uint32_t i = 0; i < list->count; i++)
        if (strcmp(json_tree_get(&list->children[i], member)->text, value) == 0)
            return true;
    return false;
}

/* Writes the pattern of a rule without its *. Returns false if the stored names of the range have no
 * common pattern. */
static bool
store_range(struct slice host, const struct name_range *range, char out[STORED_NAME_BYTES + 1])
{
    char topic[STORED_NAME_BYTES + 1];
    const struct slice name = slice_from_text(range->text);
    if (name.size == 0) {
        (void)snprintf(out, STORED_NAME_BYTES + 1, "%.*s~", (int)host.size,
                       (const char *)host.data);
        return true;
    }
    const struct slice stored = virtual_host_store_name(host, name, false, out);
    if (range->is_prefix)
        return slice_equal(virtual_host_split(stored).name, name);
    return slice_equal(stored, name_plain(virtual_host_store_name(host, name, true, topic)));
}

/* Fills in p from p->entry. Otherwise appends the reason why the user gets no key. */
static bool
read_permission(const struct definitions *file, struct permission *p, struct bytes *reason)
{
    const char *host = definitions_host_of(file, p->entry);
    if (!virtual_host_parse(slice_from_text(host), &p->host)) {
        bytes_printf(reason, "it has permissions in the invalid vhost '%s'", host);
        return false;
    }
    for (enum right right = 0; right < RIGHT_COUNT; right++) {
        char stored[STORED_NAME_BYTES + 1];
        const struct json_node *pattern = json_tree_get(p->entry, RIGHT_NAMES[right]);
        bool is_valid =
            pattern->type == JSON_STRING && name_set_parse(pattern->text, &p->sets[right]);
        for (size_t i = 0; is_valid && i < p->sets[right].count; i++)
            is_valid = store_range(p->host, &p->sets[right].ranges[i], stored);
        if (!is_valid) {
            bytes_printf(reason,
                         "no rule equals its %s pattern '%s' in vhost '%s': use .*, ^NAME$, "
                         "^PREFIX or alternatives of those",
                         RIGHT_NAMES[right], pattern->text, host);
            return false;
        }
    }
    return true;
}

static bool
has(const struct permission *p, enum right right, const struct name_range *range)
{
    return name_set_contains(&p->sets[right], range);
}

static bool
has_all_rights(const struct permission *p, const struct name_range *range)
{
    return has(p, CONFIGURE, range) && has(p, WRITE, range) && has(p, READ, range);
}

/* Returns true if an earlier set of p has the same range. */
static bool
is_repeated(const struct permission *p, enum right right, const struct name_range *range)
{
    for (const struct name_set *set = p->sets; set < p->sets + right; set++)
        for (const struct name_range *r = set->ranges; r < set->ranges + set->count; r++)
            if (name_range_contains(r, range) && name_range_contains(range, r))
                return true;
    return false;
}

/* Two ranges overlap only if one contains the other, so the three sets have all ranges that need a rule. */
static void
put_rules(const struct permission *p, struct bytes *rules)
{
    char stored[STORED_NAME_BYTES + 1];
    for (enum right right = 0; right < RIGHT_COUNT; right++) {
        for (size_t i = 0; i < p->sets[right].count; i++) {
            const struct name_range *r = &p->sets[right].ranges[i];
            const bool writes = has(p, WRITE, r), reads = has(p, READ, r);
            if ((writes || reads) && !is_repeated(p, right, r) && store_range(p->host, r, stored))
                bytes_printf(rules, "%s%s%s:%s%s%s%s", rules->size > 0 ? " " : "", stored,
                             r->is_prefix ? "*" : "", writes ? "publish" : "",
                             writes && reads ? "," : "", reads ? "consume" : "",
                             has_all_rights(p, r) ? ",manage,admin" : "");
        }
    }
    if (has(p, WRITE, &DEFAULT_EXCHANGE) && !has(p, WRITE, &ALL) &&
        store_range(p->host, &ALL, stored))
        bytes_printf(rules, " queues/%s*:publish", stored);
}

static void
report_differences(struct definitions *file, const struct permission *p, bool may_create)
{
    const bool writes_all_queues = has(p, WRITE, &DEFAULT_EXCHANGE);
    bool declares_more = writes_all_queues && !has(p, CONFIGURE, &ALL);
    bool manages = false, has_underscore = false, is_narrowed = false;
    bool configures_less = false, purges_less = false;
    for (enum right right = 0; right < RIGHT_COUNT; right++) {
        is_narrowed |= p->sets[right].is_narrowed;
        for (size_t i = 0; i < p->sets[right].count; i++) {
            const struct name_range *r = &p->sets[right].ranges[i];
            declares_more |= !has(p, CONFIGURE, r);
            manages |= has_all_rights(p, r);
            has_underscore |= r->is_prefix && strchr(r->text, '_') != nullptr;
            configures_less |= right == CONFIGURE && !has_all_rights(p, r);
            purges_less |= right == READ && !has_all_rights(p, r);
        }
    }
    const struct {
        bool applies;
        bool is_wider;
        const char *text;
    } differences[] = {
        {declares_more, true,
         may_create
             ? "its key may also declare all names that it may publish to or consume from"
             : "its key creates nothing, but may repeat the declaration of an existing name"},
        {p->sets[WRITE].count > 0 && !writes_all_queues, true,
         "its key may also publish directly to the queues that its write pattern matches"},
        {writes_all_queues && !has(p, WRITE, &ALL), true,
         "its key may also bind all queues, because it may write to amq.default"},
        {!has(p, WRITE, &ALL) && p->sets[READ].count > 0, true,
         "its key may also unbind the queues that it may read, and bind those that it creates"},
        {p->sets[WRITE].count + p->sets[READ].count > 0 &&
             (may_create ? !has_all_rights(p, &ALL) : !writes_all_queues),
         true,
         may_create ? "its key may also create temporary queues and reply to them, as direct "
                      "reply-to does"
                    : "its key may also reply to temporary queues, as direct reply-to does"},
        {manages, true,
         has_all_rights(p, &ALL)
             ? "its key may also change the vhost, its policies, and the settings and passwords "
               "of its queues"
             : "its key may also change the settings and passwords of the names that all three "
               "patterns match"},
        {has_underscore, true,
         "'_' in a prefix also matches each byte that a stored name cannot have"},
        {configures_less, false,
         "its key declares only names that it may write or read, and deletes those of others "
         "only if all three patterns match"},
        {purges_less, false,
         "its key purges the queues of others only if all three patterns match"},
        {!may_create && p->sets[WRITE].count > 0, false,
         "its key cannot consume from amq.rabbitmq.reply-to while its max-queues is 0"},
        {is_narrowed, false, "an unescaped period matches only a period"},
    };
    for (size_t i = 0; i < sizeof differences / sizeof differences[0]; i++)
        if (differences[i].applies)
            definitions_skip(file, SKIP_IS_HARMLESS,
                             differences[i].is_wider ? "restriction of user" : "permission of user",
                             p->entry, differences[i].text);
}

static bool
has_usable_hash(const struct json_node *user)
{
    struct bytes hash = {.is_secret = true};
    const char *algorithm = json_tree_get(user, "hashing_algorithm")->text;
    const bool is_usable =
        key_hash_parse(slice_from_text(json_tree_get(user, "password_hash")->text), &hash) &&
        (!json_tree_has(user, "hashing_algorithm") ||
         strcmp(algorithm, hash.size == KEY_HASH_SHA256_BYTES
                               ? "rabbit_password_hashing_sha256"
                               : "rabbit_password_hashing_sha512") == 0);
    bytes_fini(&hash);
    return is_usable;
}

/* Returns the static reason why a user gets no key whatever its patterns are, or nullptr. */
static const char *
find_obstacle(const struct definitions *file, const struct json_node *user, const char *name)
{
    if (strcmp(name, "guest") == 0)
        return "RabbitMQ accepts it only on loopback: create an access key with 'key create'";
    if (!key_id_is_valid(slice_from_text(name)))
        return "the id of an access key must have " KEY_ID_RULE;
    if (!has_usable_hash(user))
        return "it has no SHA-256 or SHA-512 password hash: create an access key with 'key create'";
    if (has_entry(json_tree_get(&file->root, "topic_permissions"), "user", name))
        return "it has topic permissions, and the rules of a key do not depend on routing keys";
    return nullptr;
}

/* Appends a struct permission for each host of the user. Stops at the first reason against a key. */
static void
read_permissions(const struct definitions *file,
                 const char *name,
                 struct bytes *permissions,
                 struct bytes *reason)
{
    const struct json_node *list = json_tree_get(&file->root, "permissions");
    for (uint32_t i = 0; reason->size == 0 && i < list->count; i++) {
        if (strcmp(json_tree_get(&list->children[i], "user")->text, name) != 0 ||
            is_replaced(list, i, "user", "vhost"))
            continue;
        struct permission p = {.entry = &list->children[i]};
        if (!read_permission(file, &p, reason))
            return;
        for (size_t at = 0; reason->size == 0 && at < permissions->size; at += sizeof p)
            if (slice_equal(((const struct permission *)(void *)(permissions->data + at))->host,
                            p.host))
                bytes_put_text(reason, "it has permissions in /NAME and NAME, which are one vhost");
        bytes_put(permissions, &p, sizeof p);
    }
}

static void
put_key(struct json_writer *w, const struct json_node *user, struct slice rules, bool may_create)
{
    const char *name = json_tree_get(user, "name")->text;
    json_object_begin(w, name);
    json_put_string(w, "name", name);
    json_put_text(w, "allow", rules);
    json_put_tree(w, "password-hash", json_tree_get(user, "password_hash"));
    if (!may_create)
        json_put_raw(w, "quotas", slice_from_text("{\"max-queues\":0}"));
    json_object_end(w);
}

static void
convert_user(struct definitions *file, struct json_writer *w, const struct json_node *user)
{
    const char *name = json_tree_get(user, "name")->text;
    const char *obstacle = find_obstacle(file, user, name);
    const struct json_node *tags = json_tree_get(user, "tags");
    struct bytes array = {}, rules = {}, reason = {};
    bool may_create = false;
    bytes_put_text(&reason, obstacle != nullptr ? obstacle : "");
    read_permissions(file, name, &array, &reason);
    const struct permission *permissions = (void *)array.data;
    const size_t count = array.size / sizeof *permissions;
    for (size_t i = 0; i < count; i++) {
        put_rules(&permissions[i], &rules);
        may_create |= permissions[i].sets[CONFIGURE].count > 0;
    }
    if (reason.size == 0 && rules.size == 0)
        bytes_put_text(&reason, "it may neither write nor read in any vhost");
    if (reason.size > 0) {
        bytes_put_u8(&reason, 0);
        definitions_skip(file, SKIP_IS_HARMLESS, "user", user, (const char *)reason.data);
    } else {
        put_key(w, user, slice_of(rules.data, rules.size), may_create);
        for (size_t i = 0; i < count; i++)
            report_differences(file, &permissions[i], may_create);
        if (tags->count > 0 || (tags->type == JSON_STRING && tags->text[0] != '\0'))
            definitions_skip(file, SKIP_IS_HARMLESS, "tags of user", user,
                             "tags grant nothing: add rules with 'key set'");
        if (json_tree_get(user, "limits")->count > 0)
            definitions_skip(file, SKIP_IS_HARMLESS, "limits of user", user,
                             "set the key's quotas with 'key set'");
    }
    bytes_fini(&array);
    bytes_fini(&rules);
    bytes_fini(&reason);
}

void
definitions_put_users(struct definitions *file, struct json_writer *w)
{
    const struct json_node *users = json_tree_get(&file->root, "users");
    const struct json_node *permissions = json_tree_get(&file->root, "permissions");
    json_object_begin(w, "keys");
    for (uint32_t i = 0; i < users->count; i++)
        if (!is_replaced(users, i, "name", "name"))
            convert_user(file, w, &users->children[i]);
    json_object_end(w);
    for (uint32_t i = 0; i < permissions->count; i++)
        if (!has_entry(users, "name", json_tree_get(&permissions->children[i], "user")->text))
            definitions_skip(file, SKIP_IS_HARMLESS, "permission", &permissions->children[i],
                             "the file lacks its user");
}
