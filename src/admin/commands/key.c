/* Implements the key commands, which manage access keys.
 *
 * A secret appears only in the reply of the command that generates it, and never in a
 * list or the server's log file. With --keep, the old secret remains valid for a time
 * after a rotation, so that clients can switch without errors. */
#include "admin/authz.h"
#include "admin/commands/expect.h"
#include "admin/commands/key_change.h"
#include "admin/commands/key_quotas.h"
#include "admin/commands/table.h"
#include "admin/page.h"
#include "admin/sign_in.h"
#include "auth/auth.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "base/text/calendar.h"
#include "base/text/key_token.h"
#include "base/text/quantity.h"
#include "base/text/text.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/tenant/access.h"
#include "node/members.h"
#include "queue/tenant/access.h"

#include <string.h>

#define LIFETIME_MAX_SECS (UINT64_C(100) * 365 * 24 * 3600)
#define NOT_EXPORTED      "the argument is not the result of 'key export'"

static uint64_t
wall_ms(const struct command *command)
{
    const struct broker *b = command_broker(command);
    return broker_is_leading(b) ? broker_access_time_ms(b) : node_wall_ms();
}

/* Writes the JSON fields that every description of a key has. */
static void
put_key(const struct command *command, struct json_writer *w, const struct record_access *key)
{
    json_put_text(w, "id", key->id);
    json_put_text(w, "allow", key->rules);
    if (key->until_ms > command_now_ms(command))
        json_put_u64(w, "old_secret_until_ms", key->until_ms);
    json_put_u64(w, "created_ms", key->created_ms);
    if (key->used_ms != 0)
        json_put_u64(w, "last_used_ms", key->used_ms);
    if (key->expires_ms != 0) {
        json_put_u64(w, "expires_ms", key->expires_ms);
        json_put_bool(w, "expired", access_has_expired(key, wall_ms(command)));
    }
}

static void
print_time(struct command *command, const char *label, uint64_t ms)
{
    bytes_put_text(&command->text, label);
    if (ms == 0)
        bytes_put_text(&command->text, "never");
    else
        calendar_put(&command->text, ms);
}

/* Prints what the person who receives a new secret must know about its key. */
static void
print_notes(struct command *command, const struct record_access *key)
{
    struct access_key parsed = {0};
    const char *error = NULL;
    if (key->expires_ms != 0) {
        print_time(command,
                   access_has_expired(key, wall_ms(command))
                       ? "The key is not accepted, because it expired at "
                       : "The key expires at ",
                   key->expires_ms);
        bytes_put_text(&command->text, ".\n");
    }
    if (access_rules_parse(key->rules, &parsed, &error) == ST_OK &&
        (access_permissions(&parsed, slice_from_text(ALL_NAMES)) & ACCESS_BACKUP) != 0)
        bytes_put_text(
            &command->text,
            "A backup contains the secrets of all keys, so protect this key like an admin key.\n");
}

/* Applies --expires to the key. On failure, sends an error reply, frees the command and returns
 * false. */
static bool
read_expiry(struct command *command, struct record_access *key)
{
    const char *text = command->options.expires;
    uint64_t now_ms = wall_ms(command);
    uint64_t secs = 0;
    if (text == NULL)
        return true;
    key->expires_ms = 0;
    if (strcmp(text, "never") == 0)
        return true;
    /* A number without a unit could mean seconds, days, a year or a UNIX time. */
    if (!quantity_parse_integer(text, &secs) &&
        quantity_parse(slice_from_text(text), UNIT_SECS, &secs) && secs <= LIFETIME_MAX_SECS) {
        key->expires_ms = now_ms + secs * 1000;
        return true;
    }
    if (calendar_parse(text, now_ms, &key->expires_ms) == ST_OK && key->expires_ms >= now_ms)
        return true;
    command_fail(command, EXIT_USAGE,
                 "invalid expiry '%.64s': --expires takes a duration such as 90d, a future date "
                 "(YYYY-MM-DD) or RFC 3339 time, 'now' or 'never'",
                 text);
    return false;
}

static void
list_key(struct page *p, const struct name_entry *e)
{
    struct command *command = p->command;
    const struct record_access *key = &e->key->fields;
    if (!page_add(p, e->part))
        return;
    json_object_begin(&p->w, NULL);
    put_key(command, &p->w, key);
    key_quotas_summarize(&p->w, e->key->tenant);
    json_object_end(&p->w);
    bytes_printf(&command->text, "%s%-24.*s %.*s", command->text.size > 0 ? "\n" : "",
                 (int)key->id.size, (const char *)key->id.data, (int)key->rules.size,
                 (const char *)key->rules.data);
}

void
handle_key_list(struct command *command)
{
    struct page p = {.command = command, .index = NAMES_OF_KEYS, .rows_cb = list_key};
    if (!page_write(&p, "keys"))
        return;
    json_object_end(&p.w);
    command_done(command);
}

/* Generates a secret and stores the access key with it. The reply contains the new
 * secret and is sent after the commit. old_secret is text for the start of the reply,
 * which explains whether the previous secret remains valid. */
static void
set_key(struct command *command, struct record_access *key, const char *old_secret)
{
    char *secret = mem_alloc(AUTH_PASSWORD_BYTES);
    uint64_t batch = 0;
    auth_make_password(secret);
    key->secrets[0] = slice_from_text(secret);
    enum status st = broker_set_access(command_broker(command), key, &batch);
    if (st == ST_OK) {
        struct json_writer w = command_begin_json(command);
        put_key(command, &w, &access_find(command_state(command), key->id)->fields);
        json_put_string(&w, "secret", secret);
        key_quotas_summarize(&w, tenant_find(command_state(command), key->id));
        json_object_end(&w);
        print_notes(command, key);
        bytes_printf(&command->text,
                     "%sThis secret is shown once, and cannot be shown again:\n"
                     "  id %.*s  secret %s\n"
                     "The client libraries and holdfastctl read the key from this variable:\n"
                     "HOLDFAST_ACCESS_KEY=%.*s:%s",
                     old_secret, (int)key->id.size, (const char *)key->id.data, secret,
                     (int)key->id.size, (const char *)key->id.data, secret);
        command_wait_batch(command, batch);
    } else if (st == ST_INVALID) {
        command_fail(command, EXIT_USAGE, "'%.*s' is not a valid access key name: use " KEY_ID_RULE,
                     (int)key->id.size, (const char *)key->id.data);
    } else if (st == ST_RANGE) {
        command_fail(command, EXIT_REFUSED,
                     "the cluster has the maximum of %d access keys: delete one first",
                     LIMIT_ACCESS_KEYS);
    } else {
        command_fail_status(command, st, "");
    }
    mem_free_secret(secret);
}

/* Returns true if the key may get these rules, which are NULL for its deletion or expiry. Otherwise
 * the command has failed, or has yielded and will continue with the next queue. */
static bool
check_dependents(struct command *command, struct slice id, const struct slice *rules)
{
    if (command->options.is_unbind && command->options.keeps_routes) {
        command_fail(command, EXIT_USAGE, KEY_CHANGE_BOTH_OPTIONS);
        return false;
    }
    const struct key_change *change = key_change_prepare(command, id, rules);
    if (change == NULL)
        command_yield(command);
    return change != NULL && key_change_check(change, command);
}

void
handle_key_create(struct command *command)
{
    const struct state *s = command_state(command);
    struct access_key rules;
    const char *error = NULL;
    struct record_access key = {.id = slice_from_text(command->args[0]),
                                .rules = slice_from_text(command->options.allow)};
    if (access_rules_parse(key.rules, &rules, &error) != ST_OK) {
        command_fail(command, EXIT_USAGE, "%s", error);
        return;
    }
    if (access_find(s, key.id) != NULL) {
        command_fail(command, EXIT_EXISTS,
                     "the access key '%s' already exists: use 'key rotate' to generate "
                     "a new secret",
                     command->args[0]);
        return;
    }
    if (read_expiry(command, &key) && key_quotas_read(command, &key.quotas) &&
        check_dependents(command, key.id, &key.rules))
        set_key(command, &key, "");
}

/* Looks up an access key by id. On failure, sends an error reply, frees the command and
 * returns NULL. */
static const struct record_access *
find_key(struct command *command, const char *id)
{
    const struct state *s = command_state(command);
    const struct stored_access *stored = access_find(s, slice_from_text(id));
    if (stored == NULL)
        command_fail(command, EXIT_NOT_FOUND, "there is no key '%s'", id);
    return stored == NULL ? NULL : &stored->fields;
}

/* Writes the reply of the commands that show one key. */
static void
describe_key(struct command *command, const struct record_access *key)
{
    struct json_writer w = command_begin_json(command);
    put_key(command, &w, key);
    bytes_printf(&command->text, "key %.*s allows %.*s", (int)key->id.size,
                 (const char *)key->id.data, (int)key->rules.size, (const char *)key->rules.data);
    if (command->actor.person[0] != '\0' && strcmp(command->argv[1], "self") == 0) {
        json_put_string(&w, "person", command->actor.person);
        sign_in_put_keys(&command->node->config->sign_in, command->login->groups, &w);
    }
    print_time(command, "\ncreated    ", key->created_ms);
    print_time(command, "\nlast used  ", key->used_ms);
    print_time(command,
               access_has_expired(key, wall_ms(command)) ? "\nEXPIRED    " : "\nexpires    ",
               key->expires_ms);
    if (key_hash_is_valid(key->secrets[0]))
        bytes_put_text(&command->text, "\nsecret     a password from RabbitMQ, which cannot sign "
                                       "SQS or SMQ requests until 'key rotate' replaces it");
    key_quotas_show(command, &w, tenant_find(command_state(command), key->id));
    if (command->context != NULL) {
        key_change_put(command->context, &w);
        key_change_print(command->context, &command->text);
    }
    json_object_end(&w);
}

static bool
is_own_key(const struct command *command, const char *id)
{
    const struct access_key *caller = command->caller;
    return caller != NULL && slice_equal_text(slice_of(caller->id, caller->id_size), id);
}

static bool
manages_keys(const struct command *command, const struct record_access *key)
{
    struct access_key parsed = {0};
    const char *error = NULL;
    return !access_has_expired(key, wall_ms(command)) &&
           access_rules_parse(key->rules, &parsed, &error) == ST_OK &&
           (access_permissions(&parsed, slice_from_text(ALL_NAMES)) & ACCESS_ADMIN) != 0;
}

/* Returns true if somebody can still manage keys after the command's key has become `next`, which is
 * NULL for its deletion. Otherwise the command has failed. The caller manages keys, so only a change
 * of its own key can end that. */
static bool
leaves_a_manager(struct command *command, const struct record_access *next)
{
    struct name_walk walk = {.broker = command_broker(command), .index = NAMES_OF_KEYS};
    if (!is_own_key(command, command->args[0]) || (next != NULL && manages_keys(command, next)))
        return true;
    while (name_walk_next(&walk)) { /* bound: LIMIT_ACCESS_KEYS */
        const struct record_access *other = &walk.at.key->fields;
        if (other->quotas.is_exempt && other->secrets[0].size > 0 &&
            !slice_equal_text(other->id, command->args[0]) && manages_keys(command, other))
            return true;
    }
    command_fail(command, EXIT_REFUSED,
                 "'%s' is the last key that can manage keys, so this would lock you out: first "
                 "create another key with the rule '*:admin', or use a node's control socket",
                 command->args[0]);
    return false;
}

static bool
expected_value_cb(const struct command *command,
                  const void *object,
                  struct slice name,
                  const char *expected,
                  struct bytes *out)
{
    const struct record_access *key = object;
    if (slice_equal_text(name, "allow"))
        bytes_put_slice(out, key->rules);
    else if (slice_equal_text(name, "expires"))
        expect_put_time(out, key->expires_ms);
    else if (slice_equal_text(name, "old-secret-until"))
        expect_put_time(out, key->until_ms > command_now_ms(command) ? key->until_ms : 0);
    else
        return key_quotas_put_expected(&key->quotas, name, expected, out);
    return true;
}

void
handle_key_show(struct command *command)
{
    const char *id = command->args[0];
    if (!is_own_key(command, id) && !caller_require(command, ACCESS_ADMIN, ALL_NAMES))
        return;
    const struct record_access *key = find_key(command, id);
    if (key == NULL)
        return;
    describe_key(command, key);
    command_reply(command);
}

static void
reply_set_cb(struct command *command)
{
    const struct record_access *key = find_key(command, command->args[0]);
    if (key == NULL)
        return;
    describe_key(command, key);
    command_reply(command);
}

void
handle_key_set(struct command *command)
{
    const char *allow = command->options.allow;
    const struct record_access *old = find_key(command, command->args[0]);
    if (old == NULL || !command_meets_expectation(command, expected_value_cb, old))
        return;
    struct record_access key = *old;
    struct access_key rules;
    const char *error = "specify --allow, --expires or at least one QUOTA=VALUE";
    uint64_t batch = 0;
    if (allow != NULL)
        key.rules = slice_from_text(allow);
    if (allow != NULL ? access_rules_parse(key.rules, &rules, &error) != ST_OK
                      : command->arg_count == 1 && command->options.expires == NULL) {
        command_fail(command, EXIT_USAGE, "%s", error);
        return;
    }
    if (!read_expiry(command, &key) || !key_quotas_read(command, &key.quotas))
        return;
    if (is_own_key(command, command->args[0]) && access_has_expired(&key, wall_ms(command))) {
        command_fail(command, EXIT_REFUSED,
                     "disabling the key '%s' would lock you out, because this command uses it: "
                     "use another admin key or a node's control socket",
                     command->args[0]);
        return;
    }
    bool disables = command->options.expires != NULL && access_has_expired(&key, wall_ms(command));
    if (!leaves_a_manager(command, &key) ||
        !check_dependents(command, key.id, disables ? NULL : &key.rules))
        return;
    enum status st = broker_set_access(command_broker(command), &key, &batch);
    if (st == ST_OK)
        key_change_finish(command, reply_set_cb);
    else
        command_fail_status(command, st, "");
}

void
handle_key_rotate(struct command *command)
{
    const struct options *o = &command->options;
    const struct record_access *old = find_key(command, command->args[0]);
    if (old == NULL || !command_meets_expectation(command, expected_value_cb, old))
        return;
    struct record_access key = {.id = old->id,
                                .rules = old->rules,
                                .quotas = old->quotas,
                                .expires_ms = old->expires_ms,
                                .definition = old->definition};
    if (!read_expiry(command, &key) || !leaves_a_manager(command, &key))
        return;
    struct bytes text = {0};
    /* The key has no secret because it comes from a backup or a definition without one. */
    if (old->secrets[0].size == 0) {
        bytes_put_text(&text, "The key had no secret, so no old secret stays valid.\n");
    } else if (o->keep_secs > 0) {
        key.secrets[1] = old->secrets[0];
        key.until_ms = command_now_ms(command) + o->keep_secs * 1000ull;
        bytes_printf(&text, "The old secret remains valid for %u s.\n", (unsigned)o->keep_secs);
    } else {
        bytes_put_text(&text, "The old secret is no longer valid.\n");
    }
    if (old->until_ms > command_now_ms(command))
        bytes_printf(&text,
                     "The secret from before the last rotation has ended now, instead of at %s.\n",
                     command_time(old->until_ms).text);
    bytes_put_u8(&text, 0);
    set_key(command, &key, (const char *)text.data);
    bytes_fini(&text);
}

static void
reply_deleted_cb(struct command *command)
{
    const bool is_dry = command->options.is_dry_run;
    bytes_printf(&command->text, "key %s %s deleted", command->args[0], is_dry ? "would be" : "is");
    key_change_print(command->context, &command->text);
    struct json_writer w = command_begin_json(command);
    key_change_put(command->context, &w);
    if (is_dry)
        key_change_put_note(command->context, &w);
    json_object_end(&w);
    command_reply(command);
}

static void
reply_missing_cb(struct command *command)
{
    if (key_change_has_results(command->context))
        reply_deleted_cb(command);
    else
        command_fail(command, EXIT_NOT_FOUND, "there is no key '%s'", command->args[0]);
}

/* With --unbind, the command also removes the routes of a key that was deleted earlier. */
void
handle_key_delete(struct command *command)
{
    uint64_t batch = 0;
    struct slice id = slice_from_text(command->args[0]);
    if ((!command->options.is_unbind && find_key(command, command->args[0]) == NULL) ||
        !leaves_a_manager(command, NULL) || !check_dependents(command, id, NULL))
        return;
    if (command->options.is_dry_run) {
        if (access_find(command_state(command), id) != NULL)
            reply_deleted_cb(command);
        else
            reply_missing_cb(command);
        return;
    }
    enum status st = broker_delete_access(command_broker(command), id, &batch);
    if (st == ST_OK || st == ST_NOTFOUND)
        key_change_finish(command, st == ST_OK ? reply_deleted_cb : reply_missing_cb);
    else
        command_fail_status(command, st, "");
}

/* A move compares this member between two clusters. */
static void
put_exported_secret(struct json_writer *w, struct slice stored)
{
    struct bytes text = {.is_secret = true};
    if (key_hash_is_valid(stored))
        base64_put(&text, stored);
    json_put_text(w, "secret", text.size > 0 ? slice_of(text.data, text.size) : stored);
    bytes_fini(&text);
}

void
handle_key_export(struct command *command)
{
    const struct record_access *key = find_key(command, command->args[0]);
    if (key == NULL)
        return;
    broker_audit_key_export(command_broker(command), key->id);
    uint32_t version = broker_format_version(command_broker(command));
    struct bytes encoded = {.is_secret = true, .version = (uint8_t)version};
    struct bytes text = {.is_secret = true};
    bytes_put_u8(&encoded, encoded.version);
    access_encode(&encoded, key);
    base64_encode(slice_of(encoded.data, encoded.size),
                  bytes_extend(&text, base64_encoded_size(encoded.size)));
    struct json_writer w = command_begin_json(command);
    put_exported_secret(&w, key->secrets[0]);
    put_key(command, &w, key);
    json_put_text(&w, "data", slice_of(text.data, text.size));
    json_object_end(&w);
    bytes_fini(&encoded);
    bytes_fini(&text);
    command_reply(command);
}

/* Creates an access key from `encoded`, which handle_key_export() has produced. */
static void
import_key(struct command *command, struct slice encoded)
{
    struct replica *replica = command->node->replica;
    struct reader r = reader_of(encoded);
    struct record_access key = {.number = 0};
    uint64_t batch = 0;
    enum status st;
    r.version = read_u8(&r);
    access_decode(&r, &key);
    /* If the access key was exported during a rotation, it still has its previous secret.
     * Drop that secret, because the import creates a new key, which can have only one. */
    key.secrets[1] = slice_of(NULL, 0);
    key.until_ms = 0;
    if (r.version > FORMAT_VERSION_CURRENT)
        st = ST_VERSION;
    else if (!reader_done(&r))
        st = ST_INVALID;
    else if (access_find(replica_state(replica), key.id) != NULL)
        st = ST_EXISTS;
    else if (check_dependents(command, key.id, &key.rules))
        st = broker_set_access(replica_broker(replica), &key, &batch);
    else
        return;
    if (st == ST_OK)
        command_wait_batch(command, batch);
    else if (st == ST_EXISTS)
        command_fail(command, EXIT_EXISTS, "an access key with this name already exists");
    else if (st == ST_RANGE)
        command_fail(command, EXIT_REFUSED,
                     "the cluster has the maximum of %d access keys: delete one first",
                     LIMIT_ACCESS_KEYS);
    else if (st == ST_INVALID || st == ST_CORRUPT)
        command_fail(command, EXIT_USAGE, NOT_EXPORTED);
    else
        command_fail_status(command, st, "");
}

/* A dry run takes only the key's id, so that it reveals no secret to this cluster. */
void
handle_key_import(struct command *command)
{
    struct slice argument = slice_from_text(command->args[0]);
    struct bytes encoded = {.is_secret = true};
    if (command->options.is_dry_run) {
        if (check_dependents(command, argument, &(struct slice){0}))
            command_reply(command);
    } else if (base64_decode(argument, &encoded) == ST_OK) {
        import_key(command, slice_of(encoded.data, encoded.size));
    } else {
        command_fail(command, EXIT_USAGE, NOT_EXPORTED);
    }
    bytes_fini(&encoded);
}

void
handle_key_self(struct command *command)
{
    if (command->caller == NULL) {
        command_fail(command, EXIT_USAGE,
                     "no access key is in use: the control socket does not need one");
        return;
    }
    const struct stored_access *stored =
        access_find_number(command_state(command), command->caller->number);
    if (stored == NULL) {
        command_refuse(command, FAILURE_LOGIN, ACCESS_LOGIN_REFUSAL);
        return;
    }
    describe_key(command, &stored->fields);
    command_done(command);
}
