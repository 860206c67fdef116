/* Implements access key sets, permission checks and the rule syntax. The protocols
 * verify request signatures themselves. The core thread fills in a set before it shares
 * the set, which is read-only from then on. */
#include "rpc/access.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "base/reserved_name.h"
#include "base/text/key_token.h"
#include "base/text/split.h"

#include <stdlib.h>
#include <string.h>

/* Sorted from the least to the most powerful. */
static const struct {
    const char *name;
    uint8_t permission;
} permissions[] = {
    {"publish", ACCESS_PUBLISH}, {"consume", ACCESS_CONSUME}, {"monitor", ACCESS_MONITOR},
    {"inspect", ACCESS_INSPECT}, {"manage", ACCESS_MANAGE},   {"backup", ACCESS_BACKUP},
    {"admin", ACCESS_ADMIN},
};
#define PERMISSION_COUNT (sizeof(permissions) / sizeof(permissions[0]))

/* The text with which a pattern of each enum access_scope starts. */
static const char *const scope_prefixes[] = {
    [ACCESS_QUEUES_AND_TOPICS] = "",
    [ACCESS_ONLY_QUEUES] = "queues/",
    [ACCESS_ONLY_TOPICS] = TOPIC_NAME_PREFIX,
};

struct access_keys *
access_keys_new(uint32_t count)
{
    struct access_keys *set =
        mem_calloc(1, sizeof *set + (size_t)count * (sizeof set->keys[0] + sizeof(void *)));
    set->by_number = (const struct access_key **)(void *)&set->keys[count];
    atomic_init(&set->refs, 1);
    set->count = count;
    set->expires_ms = UINT64_MAX;
    return set;
}

static struct slice
id_of(const struct access_key *key)
{
    return slice_of(key->id, key->id_size);
}

static int
compare_id(const void *id, const void *key)
{
    return slice_compare(*(const struct slice *)id, id_of(key));
}

static int
compare_keys(const void *a, const void *b)
{
    return slice_compare(id_of(a), id_of(b));
}

static int
compare_number(const void *number, const void *pointer)
{
    const struct access_key *const *key = pointer;
    return compare_u64(*(const uint32_t *)number, (*key)->number);
}

static int
compare_numbers(const void *a, const void *b)
{
    return compare_number(&(*(const struct access_key *const *)a)->number, b);
}

void
access_keys_sort(struct access_keys *set)
{
    qsort(set->keys, set->count, sizeof set->keys[0], compare_keys);
    for (uint32_t i = 0; i < set->count; i++)
        set->by_number[i] = &set->keys[i];
    qsort(set->by_number, set->count, sizeof(void *), compare_numbers);
}

struct access_keys *
access_keys_get(struct access_keys *set)
{
    atomic_fetch_add_explicit(&set->refs, 1, memory_order_relaxed);
    return set;
}

void
access_keys_put(struct access_keys *set)
{
    if (set != NULL && atomic_fetch_sub_explicit(&set->refs, 1, memory_order_acq_rel) == 1) {
        mem_free(set->expired);
        mem_free_secret(set);
    }
}

const struct access_key *
access_key_find(const struct access_keys *set, struct slice id)
{
    return bsearch(&id, set->keys, set->count, sizeof set->keys[0], compare_id);
}

const struct access_key *
access_key_by_number(const struct access_keys *set, uint32_t number)
{
    const struct access_key *const *found =
        bsearch(&number, set->by_number, set->count, sizeof(void *), compare_number);
    return found != NULL ? *found : NULL;
}

const struct access_key *
access_key_of(const struct access_keys *set, struct credential credential)
{
    const struct access_key *key = access_key_by_number(set, credential.key);
    if (key == NULL || credential.generation == 0 || credential.generation == key->generation)
        return key;
    bool has_previous = key->secret_size[1] > 0 || key->hash_size[1] > 0;
    return has_previous && credential.generation == key->generation - 1 ? key : NULL;
}

struct hosted_name
access_rule_pattern(const struct access_key *key, const struct access_rule *rule)
{
    return virtual_host_split(slice_of(key->patterns + rule->pattern_offset, rule->pattern_size));
}

static bool
is_rule_in_host(const struct access_key *key, const struct access_rule *rule, struct slice host)
{
    return rule->pattern_size == 0 || slice_equal(access_rule_pattern(key, rule).host, host);
}

static bool
rule_fits(const struct access_key *key, const struct access_rule *rule, struct slice name)
{
    if (name.size == 0 || name.data[0] == '*')
        return rule->pattern_size == 0 && rule->scope == ACCESS_QUEUES_AND_TOPICS;
    if (rule->scope != ACCESS_QUEUES_AND_TOPICS &&
        name_is_topic(name) != (rule->scope == ACCESS_ONLY_TOPICS))
        return false;
    if (rule->pattern_size == 0)
        return rule->is_prefix;
    const struct hosted_name pattern = access_rule_pattern(key, rule);
    struct hosted_name parts = virtual_host_split(name);
    if (rule->is_prefix)
        parts.name.size = min_u64(parts.name.size, pattern.name.size);
    return slice_equal(parts.host, pattern.host) && slice_equal(parts.name, pattern.name);
}

uint8_t
access_permissions(const struct access_key *key, struct slice queue)
{
    char exchange[STORED_NAME_BYTES + 1];
    unsigned sum = 0, possible = UINT8_MAX;
    /* The rules for a delayed exchange apply to its holding queue, which has no clients. */
    if (name_is_holding(queue)) {
        const struct hosted_name parts = virtual_host_split(queue);
        queue = virtual_host_join(parts.host, slice_after(parts.name, strlen(HOLDING_PREFIX)), true,
                                  exchange);
        possible &= ~(unsigned)(ACCESS_PUBLISH | ACCESS_CONSUME);
    }
    /* Only a rule for the whole virtual host applies to a bin, so reusing a name grants nothing. */
    if (name_is_bin(queue)) {
        queue = virtual_host_join(virtual_host_split(queue).host, slice_from_text("/"), false,
                                  exchange);
        possible &= ~(unsigned)(ACCESS_PUBLISH | ACCESS_CONSUME);
    }
    for (unsigned i = 0; i < key->rule_count; i++)
        if (rule_fits(key, &key->rules[i], queue))
            sum |= key->rules[i].permissions;
    return (uint8_t)(sum & possible);
}

void
access_copy_rules(struct access_key *to, const struct access_key *from)
{
    to->rule_count = from->rule_count;
    memcpy(to->rules, from->rules, sizeof to->rules);
    memcpy(to->patterns, from->patterns, sizeof to->patterns);
}

bool
access_has_rule_in_host(const struct access_key *key, struct slice host, uint8_t any_of)
{
    for (unsigned i = 0; i < key->rule_count; i++)
        if ((key->rules[i].permissions & any_of) != 0 && is_rule_in_host(key, &key->rules[i], host))
            return true;
    return false;
}

bool
access_check(const struct access_key *key,
             struct slice queue,
             uint8_t needed,
             struct access_verdict *ret_verdict)
{
    const struct slice suffix = slice_from_text(SUBSCRIPTION_DLQ_SUFFIX);
    unsigned granted = access_permissions(key, queue);
    if ((needed == ACCESS_PUBLISH || needed == ACCESS_CONSUME) && name_is_reserved(queue))
        granted =
            name_is_temporary(queue) && access_has_rule_in_host(key, virtual_host_split(queue).host,
                                                                ACCESS_PUBLISH | ACCESS_CONSUME)
                ? needed
                : 0;
    *ret_verdict =
        (struct access_verdict){.needed = needed, .denies_queue = (granted & needed) == 0};
    if (queue.size <= suffix.size ||
        memcmp(slice_end(queue) - suffix.size, suffix.data, suffix.size) != 0 ||
        name_is_topic(queue))
        return !ret_verdict->denies_queue;
    struct slice subscription = slice_of(queue.data, queue.size - suffix.size);
    granted &= ~(unsigned)ACCESS_CONSUME;
    granted |= access_permissions(key, subscription) & (ACCESS_MONITOR | ACCESS_TO_READ);
    if ((granted & ACCESS_MANAGE) != 0)
        granted |= ACCESS_CONSUME;
    ret_verdict->denies_dlq = (granted & needed) == 0;
    ret_verdict->may_browse = needed == ACCESS_CONSUME && (granted & ACCESS_INSPECT) != 0;
    return !ret_verdict->denies_queue || !ret_verdict->denies_dlq || ret_verdict->may_browse;
}

/* A queue with a reserved name (base/reserved_name.h) is private to its owner. Browsing it
 * therefore requires the same permission as consuming from it. */
uint8_t
access_to_browse(struct slice queue)
{
    return name_is_reserved(queue) ? ACCESS_CONSUME : ACCESS_CONSUME | ACCESS_TO_READ;
}

struct access_key *
access_key_viewer(const struct access_key *key)
{
    struct access_key *viewer = mem_try_alloc(sizeof *viewer);
    if (viewer == NULL)
        return NULL;
    *viewer = *key;
    memset(viewer->secret, 0, sizeof viewer->secret);
    memset(viewer->secret_size, 0, sizeof viewer->secret_size);
    memset(viewer->hash, 0, sizeof viewer->hash);
    memset(viewer->hash_size, 0, sizeof viewer->hash_size);
    return viewer;
}

static bool
is_word(struct slice text, size_t max)
{
    for (size_t i = 0; i < text.size; i++)
        if (!name_allows_byte(text.data[i]))
            return false;
    return text.size > 0 && text.size <= max;
}

/* Parses a rule's pattern and stores its name at rule->pattern_offset in `patterns`. Returns a
 * static error text, or NULL on success. */
static const char *
parse_pattern(struct slice text, struct access_rule *rule, char *patterns)
{
    for (int scope = ACCESS_ONLY_QUEUES; scope <= ACCESS_ONLY_TOPICS; scope++)
        if (slice_begins_with(text, scope_prefixes[scope]))
            rule->scope = (uint8_t)scope;
    text = slice_after(text, strlen(scope_prefixes[rule->scope]));
    if (text.size > 0 && text.data[text.size - 1] == '*') {
        rule->is_prefix = true;
        text.size--;
    }
    struct hosted_name parts = virtual_host_split(text);
    if (parts.name.size == 0 && !rule->is_prefix)
        return "a rule must start with a queue or topic name, a prefix followed by *, or * alone";
    if (text.size > (rule->scope == ACCESS_ONLY_QUEUES ? LIMIT_QUEUE_NAME_BYTES : TOPIC_NAME_BYTES))
        return "a queue name can have at most 120 characters, and a topic name 256";
    if ((text.size > 0 && memchr(text.data, '/', text.size) != NULL) ||
        !virtual_host_parse(parts.host, &parts.host) ||
        (parts.name.size > 0 && !is_word(parts.name, TOPIC_NAME_BYTES)))
        return "a name can contain only A-Z a-z 0-9 - _ . and a final *, and can follow HOST~, "
               "which can follow queues/ or topics/";
    rule->pattern_size = (uint16_t)text.size;
    if (text.size > 0)
        memcpy(patterns + rule->pattern_offset, text.data, text.size);
    return NULL;
}

static uint8_t
permission_of(struct slice name)
{
    for (size_t i = 0; i < PERMISSION_COUNT; i++)
        if (slice_equal(name, slice_from_text(permissions[i].name)))
            return permissions[i].permission;
    return 0;
}

static const char *
parse_rule(struct slice text, struct access_rule *rule, char *patterns)
{
    const char *error = parse_pattern(split_next(&text, ':'), rule, patterns);
    if (error != NULL)
        return error;
    bool is_cut = text.size == 0 || text.data[text.size - 1] == ',';
    do {
        uint8_t permission = permission_of(split_next(&text, ','));
        if (permission == 0 || is_cut)
            return "a rule must end with a colon and comma-separated permissions: "
                   "publish, consume, inspect, manage, admin, monitor, backup";
        rule->permissions |= permission;
    } while (text.size > 0);
    if ((rule->permissions & ACCESS_BACKUP) != 0 &&
        (rule->pattern_size > 0 || rule->scope != ACCESS_QUEUES_AND_TOPICS))
        return "a backup covers the whole cluster, so write its permission as *:backup";
    return NULL;
}

static const char *
parse_rules(struct slice text, struct access_key *key)
{
    if (text.size > ACCESS_RULES_BYTES)
        return "the rules can have at most 1024 characters in total";
    uint16_t used = 0; /* The patterns are parts of `text`, so they fit in key->patterns. */
    key->rule_count = 0;
    while (text.size > 0) {
        struct slice rule = split_next(&text, ' ');
        if (rule.size == 0)
            continue;
        if (key->rule_count == ACCESS_RULES)
            return "an access key can have at most 16 rules";
        key->rules[key->rule_count] = (struct access_rule){.pattern_offset = used};
        const char *error = parse_rule(rule, &key->rules[key->rule_count], key->patterns);
        if (error != NULL)
            return error;
        used += key->rules[key->rule_count++].pattern_size;
    }
    return key->rule_count == 0 ? "at least one rule is required" : NULL;
}

enum status
access_rules_parse(struct slice text, struct access_key *ret_key, const char **ret_error)
{
    struct access_key key = {0};
    const char *error = parse_rules(text, &key);
    if (error != NULL) {
        *ret_error = error;
        return ST_INVALID;
    }
    access_copy_rules(ret_key, &key);
    return ST_OK;
}

const char *
access_take_permission(uint8_t *mask)
{
    for (size_t i = 0; i < PERMISSION_COUNT; i++) {
        if ((*mask & permissions[i].permission) != 0) {
            *mask ^= permissions[i].permission;
            return permissions[i].name;
        }
    }
    return NULL;
}

static void
format_rule(const struct access_key *key, const struct access_rule *rule, struct bytes *out)
{
    bytes_put_text(out, scope_prefixes[rule->scope]);
    bytes_put(out, key->patterns + rule->pattern_offset, rule->pattern_size);
    if (rule->is_prefix)
        bytes_put_u8(out, '*');
    uint8_t before = ':';
    uint8_t rest = rule->permissions;
    for (const char *name; (name = access_take_permission(&rest)) != NULL;) {
        bytes_put_u8(out, before);
        bytes_put_text(out, name);
        before = ',';
    }
}

void
access_rules_format(const struct access_key *key, struct bytes *out)
{
    for (unsigned i = 0; i < key->rule_count; i++) {
        if (i > 0)
            bytes_put_u8(out, ' ');
        format_rule(key, &key->rules[i], out);
    }
}

bool
access_is_same_secret(struct slice a, struct slice b)
{
    volatile uint8_t difference = a.size != b.size || a.size == 0;
    for (size_t i = 0; i < a.size && i < b.size; i++)
        difference |= a.data[i] ^ b.data[i];
    return difference == 0;
}

bool
access_login_read(struct slice pair, struct access_login *ret_login)
{
    struct slice id = split_next(&pair, ':');
    if (!key_id_is_valid(id) || !key_secret_is_valid(pair))
        return false;
    memset(ret_login, 0, sizeof *ret_login);
    memcpy(ret_login->id, id.data, id.size);
    memcpy(ret_login->secret, pair.data, pair.size);
    return true;
}

bool
access_has_secret(const struct access_key *key,
                  struct slice secret,
                  uint64_t now_ms,
                  struct credential *ret_credential)
{
    for (unsigned i = 0; i < (now_ms < key->until_ms ? 2u : 1u); i++) {
        if (access_is_same_secret(slice_of(key->secret[i], key->secret_size[i]), secret) ||
            key_hash_matches(slice_of(key->hash[i], key->hash_size[i]), secret)) {
            *ret_credential = access_credential(key, i);
            return true;
        }
    }
    return false;
}

const struct access_key *
access_log_in(const struct access_keys *set, const struct access_login *login, uint64_t now_ms)
{
    const struct access_key *key = access_key_find(set, slice_from_text(login->id));
    struct credential credential;
    return key != NULL &&
                   access_has_secret(key, slice_from_text(login->secret), now_ms, &credential)
               ? key
               : NULL;
}

struct credential
access_login_credential(const struct access_key *key, const struct access_login *login)
{
    bool is_current = key->secret_size[0] == 0 ||
                      access_is_same_secret(slice_of(key->secret[0], key->secret_size[0]),
                                            slice_from_text(login->secret));
    return access_credential(key, is_current ? 0 : 1);
}
