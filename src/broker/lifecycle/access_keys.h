/* Creates, changes and deletes access keys. Core thread of the leader only. */
#ifndef HF_BROKER_ACCESS_KEYS_H
#define HF_BROKER_ACCESS_KEYS_H

#include "rpc/access.h"

struct broker;

/* Creates an access key, or replaces the fields of the key with the same id, and ends
 * the activity that the key no longer permits. Ignores access->generation. An existing key keeps
 * created_ms and used_ms, and a new key is created now unless created_ms is set. Stores in
 * *ret_batch the number of the batch that contains the change. The change is committed when
 * broker_committed_batch() reaches that number. A key with an empty secret cannot log in.
 *
 * Returns ST_NOTLEADER, ST_INVALID for an invalid id, secret or rule, ST_RANGE if
 * LIMIT_ACCESS_KEYS keys exist, or ST_CORRUPT if the resulting log record could not be
 * decoded again. */
enum status broker_set_access(struct broker *b,
                              const struct record_access *access,
                              uint64_t *ret_batch) MUST_USE;
/* Deletes an access key and ends its activity. The change is committed when
 * broker_committed_batch() reaches *ret_batch. Returns ST_NOTLEADER, or ST_NOTFOUND if no key has
 * that id. */
enum status broker_delete_access(struct broker *b, struct slice id, uint64_t *ret_batch) MUST_USE;

#endif
