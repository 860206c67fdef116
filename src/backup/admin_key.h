/* Makes sure that the admin key of a setup directory works in a restored cluster. */
#ifndef HF_BACKUP_ADMIN_KEY_H
#define HF_BACKUP_ADMIN_KEY_H

#include "queue/state.h"

/* Returns true if `key`, which is ID:SECRET, has `admin` on `*` in the state and will keep it. */
bool backup_accepts_admin_key(const struct state *s, const char *key);

/* Adds `key` with all permissions, unless its id exists or the state has no room for a key. The
 * result is the same on every node. */
void backup_add_admin_key(struct state *s, const char *key);

#endif
