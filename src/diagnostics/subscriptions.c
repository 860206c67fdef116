/* Formats subscriptions for operators. */
#include "diagnostics/subscriptions.h"

#include "base/text/text.h"
#include "base/topic_name.h"
#include "diagnostics/declared.h"
#include "queue/metadata_fields.h"
#include "queue/topic/topic.h"

struct filter_parts
filter_parts_of(const struct subscription_options *options)
{
    const struct slice empty = slice_from_text("");
    struct filter_parts parts = {empty, empty, empty, empty,
                                 options->language == FILTER_SNS_BODY ? "body" : "attributes"};
    if (options->language == FILTER_LABELS)
        filter_labels_split(options->filter, &parts.kinds, &parts.prefix);
    else if (options->language == FILTER_JMS_SELECTOR)
        parts.selector = options->filter;
    else if (options->language != FILTER_NONE && options->language != FILTER_BINDINGS)
        parts.policy = options->filter;
    return parts;
}

void
subscription_put_options(struct json_writer *w,
                         const struct subscription_options *options,
                         size_t policy_bytes)
{
    const struct filter_parts parts = filter_parts_of(options);
    json_put_text(w, "kinds", parts.kinds);
    json_put_text(w, "prefix", parts.prefix);
    if (parts.policy.size > 0) {
        json_put_text(w, "policy", utf8_prefix(parts.policy, policy_bytes));
        json_put_string(w, "policy_scope", parts.policy_scope);
    }
    if (parts.policy.size > policy_bytes)
        json_put_bool(w, "policy_truncated", true);
    if (parts.selector.size > 0)
        json_put_text(w, "selector", utf8_prefix(parts.selector, policy_bytes));
    if (parts.selector.size > policy_bytes)
        json_put_bool(w, "selector_truncated", true);
    json_put_string(w, "form", delivery_form_name(options->form));
}

void
subscription_put(struct json_writer *w, const struct subscription *sub, size_t policy_bytes)
{
    const struct subscription_fields *f = &sub->fields;
    json_put_text(w, "subscription", f->queue);
    json_put_string(w, "topic", name_plain_text(sub->topic->name));
    declared_put_alias(w, "original_source", sub->topic);
    declared_put_alias(w, "original_destination", subscription_receiver(sub));
    if (f->options.language == FILTER_BINDINGS) {
        struct bytes keys = {0};
        declared_describe_bindings(&keys, f->options.filter, policy_bytes);
        json_put_text(w, "binding_keys", slice_of(keys.data, keys.size));
        bytes_fini(&keys);
    }
    if (topic_is_exchange(sub->topic))
        json_put_bool(w, "from_exchange", true);
    json_put_string(w, "state", subscription_state_name(sub));
    if (sub->fields.creator.size > 0)
        json_put_text(w, "creator", sub->fields.creator);
    subscription_put_options(w, &f->options, policy_bytes);
    json_put_u64(w, "lag", subscription_lag(sub));
    json_put_u64(w, "missed", f->position.missed);
    json_put_bool(w, "has_archive", sub->topic->settings[SETTING_ARCHIVE_MAX_BYTES] != 0);
    if (subscription_receiver(sub) == NULL)
        json_put_bool(w, "queue_missing", true);
    if (f->options.fallback.size > 0)
        json_put_text(w, "fallback_queue", f->options.fallback);
}

uint32_t
topic_missing_queues(const struct topic *t)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < t->reader_count; i++)
        count += subscription_receiver(t->readers[i]) == NULL;
    return count;
}
