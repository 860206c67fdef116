/* Ledger: two rings: what was asked and has no answer, and the ids that were printed
 * last. */
#include "ctl/queue/ledger.h"

bool
ledger_ask(struct ledger *l, const struct uuid *id)
{
    static const struct uuid none;
    if (l->count == LEDGER_ASKED_MAX)
        return false;
    l->asked[(l->first + l->count++) % LEDGER_ASKED_MAX] = id != NULL ? *id : none;
    return true;
}

bool
ledger_answer(struct ledger *l)
{
    if (l->count == 0)
        return false;
    const struct uuid *id = &l->asked[l->first];
    l->first = (l->first + 1) % LEDGER_ASKED_MAX;
    l->count--;
    return !uuid_is_zero(id);
}

void
ledger_keep(struct ledger *l, const struct uuid *id)
{
    l->old[l->old_next] = *id;
    l->old_next = (l->old_next + 1) % LEDGER_OLD_MAX;
    l->old_count += l->old_count < LEDGER_OLD_MAX;
}

void
ledger_break(struct ledger *l)
{
    for (; l->count > 0; l->count--) {
        const struct uuid *id = &l->asked[l->first];
        if (!uuid_is_zero(id) && !ledger_is_old(l, id))
            ledger_keep(l, id);
        l->first = (l->first + 1) % LEDGER_ASKED_MAX;
    }
}

bool
ledger_is_old(const struct ledger *l, const struct uuid *id)
{
    for (size_t i = 0; i < l->old_count; i++)
        if (uuid_compare(&l->old[i], id) == 0)
            return true;
    return false;
}
