/* The part that "archive status" and "backlog status" have in common. */
#ifndef HF_ADMIN_COMMANDS_STORE_STATUS_H
#define HF_ADMIN_COMMANDS_STORE_STATUS_H

#include "admin/socket.h"
#include "base/json/json.h"
#include "broker/segments.h"

/* Writes the array "nodes" with each member's latest report on one of its stores, and appends
 * one line per member to the command's text. If is_used is false, the array is empty, because
 * an unused store sends no reports. */
void store_status_put_nodes(struct command *command,
                            struct json_writer *w,
                            enum store_kind kind,
                            bool is_used);

#endif
