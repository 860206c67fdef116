/* Fuzzes admin/json_request, command arguments and base/text/calendar with a JSON admin
 * request.
 *
 * Only commands that check permissions may be accepted, and their arguments must be
 * UTF-8. A rejection must have a code and a UTF-8 reason. */
#include "admin/args.h"
#include "admin/command.h"
#include "admin/commands/table.h"
#include "admin/json_request.h"
#include "base/text/calendar.h"
#include "base/text/text.h"
#include "tests/fuzz/fuzz.h"

#define NOW_MS UINT64_C(1800000000000)

static void
done_cb(void *ctx, struct command *command)
{
    unsigned code = json_request_code(command);
    (void)ctx;
    require(code == 0 || code == FAILURE_COMMAND || code == FAILURE_ARGUMENT);
    require((code == 0) == (command->text.size == 0));
    require(utf8_is_valid(slice_of(command->text.data, command->text.size)));
}

static void
read_request(struct slice request)
{
    static struct node node = {.command_handlers = &COMMAND_HANDLERS};
    struct command *command = command_new(&node, done_cb, NULL);
    if (!json_request_read(command, request))
        return;
    const struct command_def *def = command_definition(command);
    require(def->allows_control);
    for (size_t i = 0; i < command->argc; i++) {
        uint64_t ms = 0;
        require(utf8_is_valid(slice_from_text(command->argv[i])));
        require(calendar_parse(command->argv[i], NOW_MS, &ms) != ST_OK || ms < UINT64_C(1) << 48);
    }
    if (command_parse(command, def))
        command_done(command);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (!utf8_is_valid(slice_of(data, size)))
        return 0;
    read_request(slice_of(data, size));
    return 0;
}
