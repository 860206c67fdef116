/* Builds admin requests that search for messages, and describes their replies. A description
 * names each message by its position in `ids`, so that two runs can be compared. */
#ifndef HF_TESTS_BROKER_SCAN_HELPERS_H
#define HF_TESTS_BROKER_SCAN_HELPERS_H

#include "tests/unit/broker/support/world.h"

#define ADMIN 9 /* The connection of the admin client. */

/* Returns a request of the admin client. id may be NULL. */
struct request *admin_request(enum admin_command command, const struct uuid *id);
/* Advances *seed, and returns a random request that refers to some of the messages. */
struct request *random_admin_request(uint64_t *seed, const struct uuid *ids, uint32_t id_count);

/* Appends the position of id, or id_count if it is unknown. */
void
describe_id(struct bytes *out, const struct uuid *id, const struct uuid *ids, uint32_t id_count);
/* Appends the parts of the reply that must not depend on paging. */
void describe_reply(struct bytes *out,
                    const struct request *r,
                    const struct uuid *ids,
                    uint32_t id_count);

#endif
