/* Parses and displays the quotas of access keys for the key commands. Core thread only. */
#ifndef HF_ADMIN_COMMANDS_KEY_QUOTAS_H
#define HF_ADMIN_COMMANDS_KEY_QUOTAS_H

#include "admin/socket.h"
#include "base/json/json.h"
#include "queue/tenant/tenant.h"

/* Applies the QUOTA=VALUE arguments that follow the key's name to *quotas. On failure, sends an
 * error reply, frees the command and returns false. */
bool key_quotas_read(struct command *command, struct quotas *quotas) MUST_USE;

/* Writes the tenant's limits, usage and rejections as the JSON member "quotas", and
 * this node as the member "node". Appends the same data as a table to the command's
 * text. Omits the usage that this node does not know. */
void key_quotas_show(struct command *command, struct json_writer *w, const struct tenant *t);

/* Adds the JSON members that summarize the tenant's quotas in a list of keys. */
void key_quotas_summarize(struct json_writer *w, const struct tenant *t);

/* Works like an expect_value_cb (admin/commands/expect.h) for the quota with this name. */
bool key_quotas_put_expected(const struct quotas *quotas,
                             struct slice name,
                             const char *expected,
                             struct bytes *out);

#endif
