/* Prints the queue settings and the configuration keys for deploy/generate-settings, as one JSON
 * object per line. Numbers are formatted as users write them. */
#include "base/text/rate.h"
#include "config/keys.h"
#include "queue/settings.h"

#include <stdio.h>

static void
print_text(const char *field, const char *text)
{
    printf("\"%s\": \"", field);
    for (; text != NULL && *text != '\0'; text++)
        printf((unsigned char)*text < ' ' || *text == '"' || *text == '\\' ? "\\u%04x" : "%c",
               *text);
    printf("\", ");
}

static void
print_number(const char *field, const char *name, uint64_t value)
{
    print_text(field, value == 0 ? "0" : quantity_format(value, quantity_unit_of(name)).text);
}

static void
print_default(const char *field, enum setting_id id, uint64_t value)
{
    struct slice word = setting_value_name(id, value);
    if (setting_is_unlimited(id, value))
        print_text(field, SETTING_UNLIMITED);
    else if (setting_is_rate(id))
        print_text(field, rate_format(value).text);
    else if (word.size > 0)
        printf("\"%s\": \"%.*s\", ", field, (int)word.size, (const char *)word.data);
    else if (id == SETTING_DEAD_LETTER_QUEUE)
        print_text(field, "");
    else
        print_number(field, setting_info(id)->name, value);
}

/* Prints the names of a setting's values, and the range of the numbers that have no name. */
static void
print_values(enum setting_id id)
{
    const struct setting_info *info = setting_info(id);
    uint64_t min = info->min, max = info->max;
    printf("\"words\": \"%s", info->has_auto ? "auto " : "");
    for (uint64_t value = info->min; value <= info->max && value <= MAX_PRIORITY_QUORUM; value++) {
        struct slice word = setting_value_name(id, value);
        if (word.size == 0)
            continue;
        printf("%.*s ", (int)word.size, (const char *)word.data);
        if (value == min)
            min++;
        else
            max = value - 1;
    }
    printf("%s\", ", info->max_is_unlimited || info->zero_is_unlimited || info->is_rate
                         ? SETTING_UNLIMITED
                         : "");
    if (info->is_rate) {
        printf("\"values\": \"1 to %d in 1s to %s\", ", RATE_COUNT_MAX,
               quantity_format(RATE_PERIOD_MAX_SECS, UNIT_SECS).text);
    } else if (id == SETTING_DEAD_LETTER_QUEUE) {
        print_text("values", "queue name");
    } else if (min <= max) {
        print_number("min", info->name, min);
        if (max != SETTING_NO_LIMIT || min > 1)
            print_number("max", info->name, max);
    }
}

static void
print_setting(enum setting_id id)
{
    const struct setting_info *info = setting_info(id);
    bool is_of_queues = setting_exists_for(KIND_QUEUE, id);
    bool is_of_topics = setting_exists_for(KIND_TOPIC, id);
    printf("{");
    print_text("name", info->name);
    print_text("group", is_of_queues   ? setting_group_name(info->group)
                        : is_of_topics ? "Topics"
                                       : "Subscriptions");
    print_text("help", info->help);
    print_text("manual", info->manual);
    print_default("default", id, info->standard);
    print_default("dev", id, info->dev);
    print_values(id);
    printf("\"lists\": [\"%s\", \"%s\", \"%s\", \"%s\"]}\n",
           is_of_queues && is_of_topics ? "Shared with topics" : "",
           is_of_queues && !setting_exists_for(KIND_SUBSCRIPTION, id) ? "Not of subscriptions" : "",
           info->is_per_queue ? "Not configurable" : "",
           !info->is_per_queue && id >= SETTING_BASE_COUNT ? "Configurable within the range" : "");
}

static void
print_key(const char *section, struct key key)
{
    if (key.help == NULL)
        return;
    printf("{");
    print_text("name", key.name);
    print_text("group", section);
    print_text("help", key.help);
    print_text("manual", key.manual);
    print_text("values", key.values);
    const char *const switches[] = {"no", "yes"};
    const char *const levels[] = {"error", "warn", "info", "debug"};
    if (key.is_required || key.is_computed)
        print_text("default", key.is_required ? "required" : "computed");
    else if (key.type == KEY_NUMBER)
        print_number("default", key.name, key.default_number);
    else
        print_text("default", key.type == KEY_SWITCH   ? switches[key.default_number]
                              : key.type == KEY_LEVEL  ? levels[key.default_number]
                              : key.type == KEY_FORMAT ? "logfmt"
                                                       : key.default_text);
    if (key.type == KEY_NUMBER) {
        print_number("min", key.name, key.min);
        print_number("max", key.name, key.max);
    }
    print_text("words", key.type == KEY_SWITCH   ? "no yes"
                        : key.type == KEY_LEVEL  ? "error warn info debug"
                        : key.type == KEY_FORMAT ? "logfmt json"
                                                 : "");
    printf("\"lists\": []}\n");
}

int
main(void)
{
    const char *section = NULL;
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        print_setting(id);
#define SECTION(title) section = title;
#define KEY(text, kind, field, ...)                                                                \
    print_key(section, (struct key){.name = text, .type = kind, __VA_ARGS__});
#include "config/keys.def"
    return 0;
}
