/* Evaluates the conditions of struct message_match on the description of a message. */
#include "broker/operator/match.h"

#include "base/text/job_id.h"
#include "broker/core/work.h"
#include "protocol/content/cost.h"
#include "protocol/content/description.h"
#include "queue/message/message_history.h"
#include "queue/message/outcomes.h"

#include <string.h>

#define OVERHEAD_BYTES 64 /* The fixed cost of describing a message, as a size. */
/* A shorter text, such as "add", occurs in many ids by chance. */
#define ID_PART_MIN    8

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
has_text(const struct message *m, const struct description *d, struct slice text)
{
    char id[UUID_TEXT_SIZE + 1] = "";
    uint8_t buffer[PUBLISHER_ID_BYTES];
    uuid_format(&m->id, id);
    return (text.size >= ID_PART_MIN && slice_contains(slice_from_text(id), text)) ||
           slice_contains(message_key(m), text) ||
           (m->fields.job_size > 0 && slice_contains(job_id_text(message_job_id(m)), text)) ||
           slice_equal(outcome_publisher_id(m, buffer), text) ||
           slice_contains(msg_history_text(m), text) || description_contains(d, text);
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
    match_describe(b, m, &d);
    bool is_match = (text.size == 0 || has_text(m, &d, text)) &&
                    (attribute.size == 0 || has_attribute(&d, attribute));
    description_fini(&d);
    return is_match;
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
