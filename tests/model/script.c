/* Implements script.h. */
#include "tests/model/script.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct script_message messages[SERIAL_MAX];

static enum actor_type
actor_type_of(const char *word)
{
    static const char *const names[ACTOR_TYPES] = {"",    "ctl",     "library", "base",
                                                   "sqs", "amqp091", "amqp10"};
    size_t size = strcspn(word, ".@");
    for (enum actor_type type = BY_OPERATOR; type < ACTOR_TYPES; type++)
        if (strlen(names[type]) == size && memcmp(word, names[type], size) == 0)
            return type;
    return BY_CLUSTER;
}

static unsigned
client_number(const char *name)
{
    static char names[CLIENT_MAX][2 * NAME_BYTES];
    unsigned i = 1;
    while (names[i][0] != '\0' && strcmp(names[i], name) != 0)
        if (++i == CLIENT_MAX)
            abort();
    (void)snprintf(names[i], sizeof names[i], "%s", name);
    return i;
}

bool
line_parse(struct line *l, const char *text)
{
    char *rest;
    *l = (struct line){0};
    (void)snprintf(l->text, sizeof l->text, "%s", text);
    memcpy(l->split, l->text, sizeof l->split);
    char *word = strtok_r(l->split, " ", &rest);
    if (word == NULL || word[0] == '#')
        return false;
    l->by = actor_type_of(word);
    if (l->by != BY_CLUSTER) {
        l->client = l->by == BY_OPERATOR ? 0 : client_number(word);
        l->key = strchr(word, '@') != NULL ? strchr(word, '@') + 1 : NULL;
        word = strtok_r(NULL, " ", &rest);
    }
    for (; word != NULL && l->count < LINE_WORDS - 1; word = strtok_r(NULL, " ", &rest))
        l->words[l->count++] = word;
    for (unsigned i = l->count; i < LINE_WORDS; i++)
        l->words[i] = "";
    return true;
}

bool
line_is(const struct line *l, const char *start)
{
    const char *word = l->words[0];
    while (*word != '\0' && *word == *start)
        word++, start++;
    return *word == '\0' && (*start == '\0' || (*start == ' ' && !strcmp(l->words[1], start + 1)));
}

const char *
line_text(const struct line *l, const char *name)
{
    size_t size = strlen(name);
    for (unsigned i = 1; i < l->count; i++) {
        const char *word = l->words[i];
        if (word[0] != name[0] || strncmp(word, name, size) != 0)
            continue;
        if (word[size] == '=')
            return word + size + 1;
        if (word[size] == '\0')
            return name[0] == '-' ? l->words[i + 1] : "";
    }
    return NULL;
}

uint64_t
line_number(const struct line *l, const char *name, uint64_t standard)
{
    const char *text = line_text(l, name);
    return text != NULL ? strtoull(text, NULL, 10) : standard;
}

struct script_message *
script_message(unsigned serial)
{
    return serial < SERIAL_MAX && messages[serial].serial != 0 ? &messages[serial] : NULL;
}

static void
copy_option(const struct line *l, const char *name, char out[NAME_BYTES])
{
    (void)snprintf(out, NAME_BYTES, "%s", line_has(l, name) ? line_text(l, name) : "");
}

static uint64_t
milliseconds(const struct line *l, const char *name)
{
    return line_has(l, name) ? 1000 * line_number(l, name, 0) : NEVER;
}

bool
script_add_messages(const struct line *l)
{
    bool is_schedule = l->by == BY_OPERATOR;
    uint64_t first = line_number(l, is_schedule ? "--body" : "first", 0);
    uint64_t count = line_number(l, "count", 1);
    uint64_t size = line_number(l, "size", 8);
    const char *keys = line_text(l, is_schedule ? "--key" : "key");
    if (first == 0 || count == 0 || first + count > SERIAL_MAX || size > BODY_MAX || size < 8)
        return false;
    if (count == 1 && messages[first].result == PUBLISH_REJECTED && messages[first].by == l->by) {
        messages[first].result = PUBLISH_UNSENT;
        return true;
    }
    for (unsigned i = 0; i < count; i++)
        if (script_message((unsigned)first + i) != NULL)
            return false;
    for (unsigned i = 0; i < count; i++) {
        struct script_message *m = &messages[first + i];
        *m = (struct script_message){
            .serial = (unsigned)first + i,
            .by = l->by,
            .size = (unsigned)size,
            .key = keys != NULL && keys[0] != '\0' ? keys[i % strlen(keys)] : '\0',
            .delay_ms = line_number(l, "x-delay", milliseconds(l, "delay")),
            .ttl_ms = milliseconds(l, "ttl"),
            .expiration_ms = line_number(l, "expiration", NEVER),
            .priority = (unsigned)line_number(l, "priority", 0),
            .durability =
                line_has(l, "mixed") && i % 2 == 1 ? 1 : (unsigned)line_number(l, "durability", 2),
            .job = line_has(l, "job") ? (unsigned)line_number(l, "job", 0) + i : 0,
            .dedup = line_has(l, "dedup") ? (unsigned)line_number(l, "dedup", 0) + i : 0,
            .has_priority = line_has(l, "priority"),
            .has_durability = line_has(l, "durability"),
            .is_sequence = line_has(l, "sequence"),
            .replaces = line_has(l, "replace"),
        };
        copy_option(l, "route", m->route);
        copy_option(l, "color", m->color);
        copy_option(l, "cc", m->cc);
        copy_option(l, "bcc", m->bcc);
    }
    return true;
}

void
script_write_body(const struct script_message *m, char *out)
{
    char digits[16];
    size_t size = (size_t)snprintf(digits, sizeof digits, "%u", m->serial);
    memset(out, 'a' + (int)(m->serial % 26), m->size);
    memcpy(out, digits, size);
}

unsigned
script_serial_of(const void *body, size_t size)
{
    static char expected[BODY_MAX];
    const char *text = body;
    unsigned serial = 0;
    for (size_t i = 0; i < size && i < 4 && text[i] >= '0' && text[i] <= '9'; i++)
        serial = 10 * serial + (unsigned)(text[i] - '0');
    const struct script_message *m = script_message(serial);
    if (m == NULL || m->size != size)
        return 0;
    script_write_body(m, expected);
    return memcmp(expected, body, size) == 0 ? serial : 0;
}
