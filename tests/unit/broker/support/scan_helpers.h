/* Builds admin requests that search for messages. */
#ifndef HF_TESTS_BROKER_SCAN_HELPERS_H
#define HF_TESTS_BROKER_SCAN_HELPERS_H

#include "tests/unit/broker/support/world.h"

#define ADMIN 9 /* The connection of the admin client. */

/* Returns a request of the admin client. id may be NULL. */
struct request *admin_request(enum admin_command command, const struct uuid *id);

#endif
