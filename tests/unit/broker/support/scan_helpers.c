/* Builds admin requests that search for messages. */
#include "tests/unit/broker/support/scan_helpers.h"

struct request *
admin_request(enum admin_command command, const struct uuid *id)
{
    struct request *r = world_request(RPC_ADMIN, ADMIN);
    r->admin->command = command;
    r->admin->has_id = id != NULL;
    r->admin->is_open = id == NULL;
    if (id != NULL)
        r->admin->id = *id;
    return r;
}
