/* Counts the temporary queues that a table omits. */
#include "ctl/cli/folded.h"

#include "base/text/plural.h"
#include "ctl/cli/answer.h"

#include <inttypes.h>

bool
folded_add(struct folded *f, const struct json_object *row)
{
    if (!reply_bool(row, "temporary") ||
        reply_u64(row, "dead_letter") + reply_u64(row, "dead") > 0 ||
        json_find(row, "severity") != NULL)
        return false;
    f->queues++;
    f->messages += reply_u64(row, "messages");
    return true;
}

void
folded_describe(const struct folded *f, struct bytes *out)
{
    if (f->queues == 0)
        return;
    bytes_printf(out, "\nand %" PRIu64 " temporary queue%s", f->queues, plural(f->queues));
    if (f->messages > 0)
        bytes_printf(out, " with %" PRIu64 " message%s", f->messages, plural(f->messages));
    bytes_put_text(out, ": see 'queue list --show-temporary'");
}
