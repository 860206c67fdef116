/* Evaluates the conditions of struct message_match on the description of a message. */
#include "broker/operator/match.h"

#include "base/text/job_id.h"
#include "base/text/text.h"
#include "broker/core/work.h"
#include "protocol/content/cost.h"
#include "protocol/content/description.h"
#include "queue/message/message_history.h"
#include "queue/message/outcomes.h"

#include <string.h>

#define OVERHEAD_BYTES 64 /* The fixed cost of describing a message, as a size. */
/* A shorter text, such as "add", occurs in many ids by chance. */
#define ID_PART_MIN    8
#define HEX_DIGITS     "0123456789abcdef"

uint64_t
match_cost_bytes(const struct message *m)
{
    return OVERHEAD_BYTES +
           (m->is_damaged ? 0 : content_cost_bytes(m->body, &m->fields, ATTRIBUTES_NONE));
}

void
match_describe(const struct broker *b, const struct message *m, struct description *ret)
{
    work_charge(b, match_cost_bytes(m) / WORK_STEP_BYTES);
    if (m->is_damaged)
        *ret = (struct description){.is_text = true};
    else
        description_init(ret, &m->id, m->body, &m->fields);
}

static bool
has_only(struct slice text, const char *characters)
{
    for (size_t i = 0; i < text.size; i++)
        if (strchr(characters, text.data[i]) == NULL)
            return false;
    return true;
}

static bool
is_in_id(const struct uuid *id, struct slice text)
{
    char formatted[UUID_TEXT_SIZE];
    uuid_format(id, formatted);
    return slice_contains(slice_of(formatted, sizeof formatted), text);
}

static bool
has_text_outside_description(const struct message *m, struct slice text)
{
    uint8_t buffer[PUBLISHER_ID_BYTES];
    return (text.size >= ID_PART_MIN && is_in_id(&m->id, text)) ||
           slice_contains(message_key(m), text) ||
           (m->fields.job_size > 0 && slice_contains(job_id_text(message_job_id(m)), text)) ||
           slice_equal(outcome_publisher_id(m, buffer), text) ||
           slice_contains(msg_history_text(m), text);
}

/* Returns true if the description of m certainly lacks the text. This takes a fraction of the time
 * that building it would. */
static bool
is_missing_from_description(const struct message *m, struct slice text)
{
    const struct slice body = slice_of(m->body->data, m->fields.body_size);
    return !m->is_damaged && description_is_literal(body, message_attributes(m), &m->fields) &&
           !slice_contains(blob_slice(m->body), description_literal_part(text));
}

static bool
has_attribute(const struct description *d, struct slice pair)
{
    const uint8_t *equals = memchr(pair.data, '=', pair.size);
    if (equals == NULL)
        return false;
    size_t name_size = (size_t)(equals - pair.data);
    return description_has(d, slice_of(pair.data, name_size), slice_after(pair, name_size + 1));
}

bool
match_message(const struct broker *b, const struct message_match *match, const struct message *m)
{
    const struct slice text = slice_of(match->text, match->text_size);
    const struct slice attribute = slice_of(match->attribute, match->attribute_size);
    struct description d;
    if (!message_match_is_set(match))
        return true;
    const bool has_text = text.size == 0 || has_text_outside_description(m, text);
    if (!has_text && is_missing_from_description(m, text)) {
        work_charge(b, (OVERHEAD_BYTES + m->body->size) / WORK_STEP_BYTES);
        return false;
    }
    match_describe(b, m, &d);
    bool is_match = (has_text || description_contains(&d, text)) &&
                    (attribute.size == 0 || has_attribute(&d, attribute));
    description_fini(&d);
    return is_match;
}

void
match_probe_init(struct match_probe *probe, const struct message_match *match)
{
    const struct slice text = slice_of(match->text, match->text_size);
    /* publisher_id_text() ends a long id with a checksum, which is stored nowhere. */
    const bool may_be_shortened =
        text.size > PUBLISHER_ID_BYTES / 2 && slice_contains(text, slice_from_text("..."));
    *probe = (struct match_probe){
        .part = may_be_shortened ? slice_of(text.data, 0) : description_literal_part(text),
        .may_be_in_id = text.size >= ID_PART_MIN && has_only(text, HEX_DIGITS "-"),
        .binary_size = text.size % 2 == 0 && has_only(text, HEX_DIGITS) ? text.size / 2 : 0,
    };
    for (size_t i = 0; i < probe->binary_size; i++)
        probe->binary[i] = (uint8_t)(16 * ascii_hex_value(text.data[2 * i]) +
                                     ascii_hex_value(text.data[2 * i + 1]));
}

bool
match_probe_excludes(const struct broker *b,
                     const struct match_probe *probe,
                     const struct uuid *id,
                     struct slice stored)
{
    work_charge(b, stored.size / WORK_STEP_BYTES);
    return !slice_contains(stored, probe->part) &&
           !(probe->may_be_in_id && is_in_id(id, probe->part)) &&
           !(probe->binary_size > 0 &&
             slice_contains(stored, slice_of(probe->binary, probe->binary_size)));
}

bool
match_budget_admits(struct match_budget *budget, const struct message *m)
{
    if (budget->read_bytes >= MATCH_STEP_BYTES && uuid_compare(&m->id, &budget->last) != 0)
        return false;
    budget->read_bytes += match_cost_bytes(m);
    budget->last = m->id;
    return true;
}
