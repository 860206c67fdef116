/* The section "keys". No reply contains a secret. If the file supplies no secret, an existing key
 * keeps its own, and a new key has none until `key rotate` generates one.
 *
 * find_objection() has the rule for a starting node, which holdfast.conf(5) states. */
#include "admin/commands/definitions/item.h"
#include "admin/commands/key_change.h"
#include "admin/commands/key_quotas.h"
#include "base/fingerprint.h"
#include "base/text/calendar.h"
#include "base/text/key_token.h"
#include "base/user/secret.h"
#include "broker/core/internal.h"
#include "broker/core/work.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/tenant/access.h"
#include "broker/tenant/quota.h"
#include "queue/tenant/access.h"

#include <string.h>

struct key_fields {
    struct field list[3];
};

/* The result borrows from `key` and from `expires`. */
static struct key_fields
fields_of(const struct record_access *key, struct value_text *expires)
{
    *expires = command_time(key->expires_ms);
    return (struct key_fields){{
        {"allow", key->rules},
        {"expires", slice_from_text(key->expires_ms != 0 ? expires->text : "")},
    }};
}

static bool
is_in_use(const struct command *command, struct slice id)
{
    return command->caller != NULL &&
           slice_equal(slice_of(command->caller->id, command->caller->id_size), id);
}

static bool
is_operator(const struct broker *b, const struct record_access *key)
{
    return key->quotas.is_exempt && key->secrets[0].size > 0 &&
           !access_has_expired(key, broker_access_time_ms(b));
}

static void
rows_cb(struct page *p, const struct name_entry *e)
{
    const struct record_access *key = &e->key->fields;
    struct value_text expires;
    const struct key_fields fields = fields_of(key, &expires);
    if (!page_add(p, e->part))
        return;
    item_row_begin(p, "", key->id, !is_in_use(p->command, key->id));
    json_put_bool(&p->w, "operator", is_operator(command_broker(p->command), key));
    json_object_begin(&p->w, "definition");
    item_put_fields(&p->w, fields.list);
    if (key->quotas.explicit_mask != 0) {
        json_object_begin(&p->w, "quotas");
        for (enum quota_id id = 0; id < QUOTA_COUNT; id++)
            if (quota_get(&key->quotas, id) != QUOTA_AUTO)
                quota_put_json(&p->w, quota_info(id)->name, quota_get(&key->quotas, id));
        json_object_end(&p->w);
    }
    json_object_end(&p->w);
    json_object_end(&p->w);
}

/* A relative time would differ at each run. Parsing relative to 1970 rejects it. */
static bool
read_expiry(struct item *item, struct record_access *key)
{
    const char *text = item_at(item, "expires", NULL)->text;
    if (!json_tree_has(item->definition, "expires") &&
        access_has_expired(key, broker_access_time_ms(item->broker))) {
        bytes_put_text(
            &item->note,
            "the key stays expired: to enable it, set \"expires\" to a time or \"never\"");
        return true;
    }
    key->expires_ms = 0;
    return !json_tree_has(item->definition, "expires") || strcmp(text, "never") == 0 ||
           (calendar_parse(text, 0, &key->expires_ms) == ST_OK && key->expires_ms != 0) ||
           item_fail(
               item, EXIT_USAGE,
               "invalid expiry '%.64s': use a date such as 2030-03-01, an RFC 3339 time or 'never'",
               text);
}

static bool
read_key(struct item *item, struct record_access *key)
{
    const struct json_node *quotas = json_tree_get(item->definition, "quotas");
    struct slice secret = slice_from_text(item->secret);
    struct access_key rules = {0};
    const char *error = "the rules are too long";
    if (!key_id_is_valid(key->id))
        return item_fail(item, EXIT_USAGE, "invalid name of an access key: use " KEY_ID_RULE);
    if (secret.size > 0 && !key_secret_is_valid(secret))
        return item_fail(item, EXIT_USAGE, "invalid secret: use " KEY_SECRET_RULE);
    const char *mistake = secret_find_error(secret, false);
    if (mistake != NULL && !slice_equal(secret, key->secrets[0]))
        return item_fail(item, EXIT_USAGE, "%s", mistake);
    /* diff may lack the variable, but must predict an apply that gives the key a secret. */
    if (item->is_dry_run && key->secrets[0].size == 0 &&
        json_tree_has(item->definition, "secret-env"))
        secret = slice_from_text("unknown");
    if (secret.size > 0 && !slice_equal(secret, key->secrets[0])) {
        key->secrets[0] = secret;
        key->secrets[1] = slice_of(NULL, 0);
        key->until_ms = 0;
    }
    key->rules = slice_from_text(item_at(item, "allow", NULL)->text);
    if (key->rules.size > LIMIT_ACCESS_RULES_BYTES ||
        access_rules_parse(key->rules, &rules, &error) != ST_OK)
        return item_fail(item, EXIT_USAGE, "%s", error);
    key->quotas = (struct quotas){
        .is_exempt = (access_permissions(&rules, slice_from_text(ALL_NAMES)) & ACCESS_ADMIN) != 0};
    for (uint32_t i = 0; i < quotas->count; i++) {
        item_set_argument(item, item_at(item, "quotas", quotas->children[i].key));
        if (!key_quotas_read(item->command, &key->quotas))
            return false;
    }
    return read_expiry(item, key);
}

static void
compare(struct item *item, const struct record_access *old, const struct record_access *key)
{
    struct value_text times[2];
    const struct key_fields from = fields_of(old, &times[0]), to = fields_of(key, &times[1]);
    item_compare_fields(item, from.list, to.list);
    for (enum quota_id id = 0; id < QUOTA_COUNT; id++)
        item_compare(item, "quotas", quota_info(id)->name,
                     slice_from_text(quota_format(quota_get(&old->quotas, id)).text),
                     slice_from_text(quota_format(quota_get(&key->quotas, id)).text));
    if (access_keeps_secret(item->state, key))
        return;
    if (old->secrets[0].size > 0)
        item_compare(item, NULL, "secret",
                     slice_from_text("(the current secret, which stops working)"),
                     slice_from_text("(the file's secret)"));
    else
        item_compare(item, NULL, "secret", slice_from_text(""),
                     slice_from_text(key->secrets[0].size > 0
                                         ? "(new)"
                                         : "(none until 'key rotate' generates one)"));
}

/* Hashes only what the file states, so that the result depends neither on the stored key nor on
 * the layout of the JSON. The digest is stored, so its input must never change. It
 * omits the secret, because `key export` and a backup without secrets contain it. */
static uint64_t
digest_of(const struct item *item, const struct record_access *key)
{
    struct bytes text = {0};
    bytes_put_slice(&text, key->rules);
    bytes_put_u8(&text, 0);
    for (enum quota_id id = 0; id < QUOTA_COUNT; id++) {
        if (quota_get(&key->quotas, id) != QUOTA_AUTO) {
            bytes_put_u8(&text, (uint8_t)id);
            bytes_put_u64(&text, quota_get(&key->quotas, id));
        }
    }
    if (json_tree_has(item->definition, "expires"))
        bytes_put_u64(&text, key->expires_ms);
    uint64_t digest = fingerprint_short(slice_of(text.data, text.size));
    bytes_fini(&text);
    return digest;
}

/* Returns true if `key` would bring back a revoked secret or, if the file has none, a deleted key. */
static bool
is_revival(const struct item *item, const struct record_access *key)
{
    if (access_keeps_secret(item->state, key))
        return false;
    work_charge(item->broker, item->state->revoked.size / ACCESS_DIGEST_BYTES);
    return access_is_revoked(item->state, key->id, slice_from_text(item->secret));
}

/* Returns the reason why a starting node must not change `old` into `key`, or NULL if it may. */
static const char *
find_objection(const struct item *item,
               const struct record_access *old,
               const struct record_access *key)
{
    uint64_t now_ms = broker_access_time_ms(item->broker);
    if (is_revival(item, key))
        return item->secret[0] != '\0' ? "the file's secret has been revoked"
                                       : "the key has been deleted";
    if (!access_keeps_secret(item->state, key)) {
        /* After a restore without secrets, the file's secret can be the one that has leaked. */
        if (old->secrets[0].size > 0)
            return NULL;
    } else if (key->definition == old->definition) {
        return "the key was changed after this definition was applied";
    }
    bool is_changed_by_hand = digest_of(item, old) != old->definition;
    if (is_changed_by_hand && access_has_expired(old, now_ms) && !access_has_expired(key, now_ms))
        return "the key has expired, and the file has no new secret for it";
    return NULL;
}

/* Stores the key, or deletes it if `key` is NULL. Writes nothing unless `differs` is true. */
static bool
store(struct item *item, const struct record_access *key, bool differs)
{
    uint64_t batch;
    if (item->is_dry_run && key_change_has_results(item->key_change)) {
        if (item->note.size == 0)
            bytes_put_text(&item->note, "the change affects what the key has created:");
        key_change_print(item->key_change, &item->note);
    }
    if (item->is_dry_run || !differs)
        return true;
    /* Each change rebuilds the set of all keys. */
    work_charge(item->broker, WORK_DECISION_STEPS * item->state->access.count);
    enum status st = key != NULL
                         ? broker_set_access(item->broker, key, &batch)
                         : broker_delete_access(item->broker, slice_from_text(item->name), &batch);
    if (st != ST_OK)
        command_fail_status(item->command, st, "there is no such key");
    return st == ST_OK;
}

static bool
refuse_own(struct item *item)
{
    return item_fail(item, EXIT_REFUSED,
                     "this command runs with that key, which must keep its secret and the admin "
                     "permission on *: use another key or the control socket");
}

/* Checks that the cluster can store the key, and stores it. */
static bool
admit(struct item *item, const struct record_access *key, bool differs)
{
    if (!format_has(item->state->format_version, access_since(key)))
        return item_fail(item, item->is_foreign ? EXIT_USAGE : EXIT_REFUSED,
                         "a password from RabbitMQ or an id with '.' or '@' needs format version "
                         "3: upgrade all nodes, and run 'holdfastctl cluster format-version 3'");
    if (item->is_new &&
        item->state->access.count + item_tally(item, TALLY_KEYS, 1) > LIMIT_ACCESS_KEYS)
        return item_fail(item, EXIT_REFUSED,
                         "a cluster can have at most %d access keys: delete some first",
                         LIMIT_ACCESS_KEYS);
    return key_change_check(item->key_change, item->command) && store(item, key, differs);
}

/* Creates the key for a user of RabbitMQ, and never changes an existing key. holdfastctl reports
 * EXIT_USAGE as a skip. `hash` is an empty buffer. */
static bool
import_user(struct item *item, struct bytes *hash)
{
    static const char *const members[] = {"quotas{}", "name", "password-hash", NULL};
    const struct record_access none = {.id = slice_from_text(item->name)};
    const struct stored_access *stored = access_find(item->state, none.id);
    struct record_access key = none;
    if (!caller_has(item->command, ACCESS_ADMIN, ALL_NAMES))
        return item_fail(item, EXIT_USAGE, "importing it needs the admin permission on *");
    if (!item_read(item, "key", "create", members) || !read_key(item, &key))
        return false;
    if (!key_hash_parse(slice_from_text(item_at(item, "password-hash", NULL)->text), hash))
        return item_fail(item, EXIT_USAGE, "its password hash is malformed");
    (void)item_at(item, NULL, NULL);
    key.secrets[0] = slice_of(hash->data, hash->size);
    if (stored != NULL)
        return (access_keeps_secret(item->state, &key) &&
                slice_equal(stored->fields.rules, key.rules)) ||
               item_fail(item, EXIT_USAGE,
                         "a key with this id and another secret or other rules exists, and stays "
                         "as it is");
    work_charge(item->broker, item->state->revoked.size / ACCESS_DIGEST_BYTES);
    if (!item->is_reinstated && access_is_revoked(item->state, key.id, key.secrets[0]))
        return item_fail(item, EXIT_USAGE,
                         "its password has been revoked. If it has not leaked, add --reinstate %s",
                         item->name);
    item->is_changed = item->is_new = true;
    compare(item, &none, &key);
    return admit(item, &key, true);
}

static bool
define_key(struct item *item)
{
    static const char *const members[] = {"quotas{}", "secret-env", "secret-file", NULL};
    struct slice id = slice_from_text(item->name);
    const struct stored_access *stored = access_find(item->state, id);
    const struct record_access old =
        stored != NULL ? stored->fields : (struct record_access){.id = id};
    struct record_access key = old;
    if (!caller_require(item->command, ACCESS_ADMIN, ALL_NAMES) ||
        !item_read(item, "key", "create", members) || !read_key(item, &key))
        return false;
    (void)item_at(item, NULL, NULL);
    key.definition = digest_of(item, &key);
    /* A new secret alone does not undo what `key set` has changed. */
    if (item->is_startup && key.definition == old.definition &&
        !access_keeps_secret(item->state, &key)) {
        key.rules = old.rules;
        key.quotas = old.quotas;
        key.expires_ms = old.expires_ms;
    }
    item->is_changed = item->is_new = stored == NULL;
    item->is_operator = is_operator(item->broker, &key);
    if (is_in_use(item->command, id) &&
        !(item->is_operator && access_keeps_secret(item->state, &key)))
        return refuse_own(item);
    /* The state does not record whether a command or a file has revoked the secret. */
    if (!item->is_startup && !item->is_reinstated && item->secret[0] != '\0' &&
        is_revival(item, &key))
        return item_fail(item, EXIT_REFUSED,
                         "the file's secret has been revoked: give the key its current secret or a "
                         "new one. If the old secret has not leaked, add --reinstate %s",
                         item->name);
    compare(item, &old, &key);
    if (item->is_startup && item->is_changed)
        item->warning = find_objection(item, &old, &key);
    item->is_withheld = item->warning != NULL;
    return item->is_withheld ||
           admit(item, &key, item->is_changed || key.definition != old.definition);
}

static bool
define_cb(struct item *item)
{
    struct bytes hash = {.is_secret = true};
    bool is_done = item->is_foreign ? import_user(item, &hash) : define_key(item);
    bytes_fini(&hash);
    return is_done;
}

static bool
is_for_sign_in(const struct sign_in_config *config, struct slice id)
{
    for (size_t i = 0; i < config->group_count; i++)
        if (slice_equal(config->groups[i].key, id))
            return true;
    return slice_equal(config->proxy_key, id);
}

static bool
remove_cb(struct item *item)
{
    struct slice id = slice_from_text(item->name);
    if (!caller_require(item->command, ACCESS_ADMIN, ALL_NAMES))
        return false;
    item->is_changed = access_find(item->state, id) != NULL;
    if (item->is_changed && is_for_sign_in(&item->command->node->config->sign_in, id))
        return item_fail(item, EXIT_REFUSED,
                         "--prune deletes no key that sign-in-key or sign-in-groups names: keep "
                         "it in the file, or use 'key delete'");
    return is_in_use(item->command, id) ? refuse_own(item) : store(item, NULL, item->is_changed);
}

const struct section SECTION_KEYS = {
    "keys", {.index = NAMES_OF_KEYS, .rows_cb = rows_cb}, define_cb, remove_cb, NULL};
