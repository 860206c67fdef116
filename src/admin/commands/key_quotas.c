/* Parses and displays the quotas of access keys. */
#include "admin/commands/key_quotas.h"

#include "base/text/quantity.h"
#include "broker/tenant/quota.h"
#include "node/parts.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static enum quota_id
find_quota(struct slice name)
{
    enum quota_id id = 0;
    while (id < QUOTA_COUNT && !slice_equal(name, slice_from_text(quota_info(id)->name)))
        id++;
    return id;
}

static bool
parse_value(const char *text, enum unit unit, uint64_t *ret_value)
{
    if (strcmp(text, "auto") == 0)
        *ret_value = QUOTA_AUTO;
    else if (strcmp(text, "unlimited") == 0)
        *ret_value = QUOTA_UNLIMITED;
    else
        return quantity_parse(slice_from_text(text), unit, ret_value) && *ret_value <= QUOTA_MAX;
    return true;
}

bool
key_quotas_put_expected(const struct quotas *quotas,
                        struct slice name,
                        const char *expected,
                        struct bytes *out)
{
    const enum quota_id id = find_quota(name);
    uint64_t parsed = 0;
    if (id == QUOTA_COUNT)
        return false;
    const enum unit unit = quota_info(id)->is_bytes ? UNIT_BYTES : UNIT_NONE;
    const uint64_t value = quota_get(quotas, id);
    bytes_put_text(out, parse_value(expected, unit, &parsed) && parsed == value ? expected
                        : value == QUOTA_AUTO                                   ? "auto"
                        : value == QUOTA_UNLIMITED ? "unlimited"
                                                   : quantity_format(value, unit).text);
    return true;
}

static void
fail_unknown(struct command *command, const char *word)
{
    struct bytes names = {0};
    for (enum quota_id id = 0; id < QUOTA_COUNT; id++)
        bytes_printf(&names, "%s%s", id > 0 ? ", " : "", quota_info(id)->name);
    command_fail(command, EXIT_USAGE,
                 "'%.100s' is not of the form QUOTA=VALUE: the quotas are %.*s", word,
                 (int)names.size, (const char *)names.data);
    bytes_fini(&names);
}

bool
key_quotas_read(struct command *command, struct quotas *quotas)
{
    for (size_t i = 1; i < command->arg_count; i++) {
        const char *word = command->args[i];
        size_t size = strcspn(word, "=");
        enum quota_id id = find_quota(slice_of(word, size));
        uint64_t value = 0;
        if (id == QUOTA_COUNT || word[size] == '\0') {
            fail_unknown(command, word);
            return false;
        }
        enum unit unit = quota_info(id)->is_bytes ? UNIT_BYTES : UNIT_NONE;
        if (!parse_value(word + size + 1, unit, &value)) {
            command_fail(
                command, EXIT_USAGE, "%s: '%.100s' is not valid: use auto, unlimited or %s",
                quota_info(id)->name, word + size + 1, quantity_describe(0, QUOTA_MAX, unit).text);
            return false;
        }
        quota_set(quotas, id, value);
    }
    return true;
}

/* Works like quota_format(), but gives a size its unit, as key_quotas_read() accepts it. */
static struct quantity_text
format_limit(enum quota_id id, uint64_t value)
{
    struct quantity_text text =
        quantity_format(value, quota_info(id)->is_bytes ? UNIT_BYTES : UNIT_NONE);
    if (value > QUOTA_MAX)
        (void)snprintf(text.text, sizeof text.text, "%s", quota_format(value).text);
    return text;
}

static void
show_quota(struct command *command, struct json_writer *w, const struct tenant *t, enum quota_id id)
{
    bool is_known = quota_usage_is_known(id, broker_is_leading(command_broker(command)));
    uint64_t limit = quota_limit(&t->quotas, id);
    json_object_begin(w, quota_info(id)->name);
    quota_put_json(w, "limit", limit);
    json_put_bool(w, "explicit", quota_get(&t->quotas, id) != QUOTA_AUTO);
    if (is_known)
        json_put_u64(w, "usage", tenant_usage(t, id));
    json_put_u64(w, "rejected", tenant_rejections(t)->rejected[id]);
    json_put_string(w, "help", quota_info(id)->help);
    json_object_end(w);
    bytes_printf(&command->text, "\n%-22s  %14s  %14s  %10" PRIu64, quota_info(id)->name,
                 format_limit(id, limit).text,
                 is_known ? quota_format(tenant_usage(t, id)).text : "-",
                 tenant_rejections(t)->rejected[id]);
}

void
key_quotas_show(struct command *command, struct json_writer *w, const struct tenant *t)
{
    uint64_t node = command->node->config->node_id;
    json_put_u64(w, "node", node);
    json_object_begin(w, "quotas");
    bytes_printf(&command->text, "\n\n%-22s  %14s  %14s  %10s", "quota", "limit", "usage",
                 "rejected");
    for (enum quota_id id = 0; id < QUOTA_COUNT; id++)
        show_quota(command, w, t, id);
    json_object_end(w);
    bytes_printf(&command->text,
                 "\n\nThe connections and rejections are those of node %" PRIu64 " only.", node);
    if (!broker_is_leading(command_broker(command)))
        bytes_printf(&command->text,
                     "\nOnly the leader knows the other usage: run 'holdfastctl key show %s'.",
                     t->id);
}

void
key_quotas_summarize(struct json_writer *w, const struct tenant *t)
{
    const struct tenant_rejections *r = tenant_rejections(t);
    struct bytes limits = {0};
    enum quota_id exceeded = QUOTA_COUNT;
    for (enum quota_id id = 0; id < QUOTA_COUNT; id++) {
        uint64_t value = quota_get(&t->quotas, id);
        if (value != QUOTA_AUTO)
            bytes_printf(&limits, "%s%s=%s", limits.size > 0 ? " " : "", quota_info(id)->name,
                         format_limit(id, value).text);
        if (r->rejected[id] != r->logged[id] ||
            (r->logged_ms[id] != 0 && node_now_ms() < r->logged_ms[id] + QUOTA_RECENT_MS))
            exceeded = id;
    }
    json_put_u64(w, "queues", t->usage[QUOTA_QUEUES]);
    json_put_u64(w, "stored_bytes", tenant_usage(t, QUOTA_STORED_BYTES));
    if (limits.size > 0)
        json_put_text(w, "limits", slice_of(limits.data, limits.size));
    if (exceeded != QUOTA_COUNT)
        json_put_string(w, "exceeded", quota_info(exceeded)->name);
    bytes_fini(&limits);
}
