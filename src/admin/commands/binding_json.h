/* Reads and writes bindings in the JSON form of RabbitMQ's export, for definitions files and for the
 * binding commands. Core thread only. */
#ifndef HF_ADMIN_COMMANDS_BINDING_JSON_H
#define HF_ADMIN_COMMANDS_BINDING_JSON_H

#include "admin/page.h"
#include "base/json/json_tree.h"
#include "filter/bindings.h"

/* Appends the members of an object to a field table. Returns false if a value has no such form. */
bool binding_encode_table(const struct json_node *object, struct bytes *table) MUST_USE;

/* Converts an object, a base64 string or null to the table that a filter stores. The result borrows
 * from the empty buffer `storage`. Returns false if the arguments are invalid. */
bool binding_parse_arguments(const struct json_node *node,
                             enum binding_match match,
                             struct bytes *storage,
                             struct slice *ret_table) MUST_USE;

/* Writes an object if binding_parse_arguments() restores the same bytes from it, and otherwise base64.
 * A client could not remove a binding whose types have changed. */
void binding_put_arguments(struct json_writer *w, const char *key, struct slice table);

/* Writes the members of a binding into an open object. Ends in different hosts may have no original
 * names in a common host, so they get stored names. */
void binding_put_members(struct json_writer *w,
                         const struct queue *from,
                         const struct queue *to,
                         struct binding binding);

typedef void binding_row_cb(struct page *p,
                            const struct queue *from,
                            const struct queue *to,
                            struct binding binding);

/* Calls row_cb for each binding of one subscription that belongs on the page. */
void binding_list_pair(struct page *p, const struct subscription *sub, binding_row_cb *row_cb);

/* Calls row_cb for each binding from q that belongs on the page, if is_listed_cb accepts both ends.
 * Continues after the last row of the previous page. If that binding is gone or the leader has
 * changed, repeats the rows of its destination. */
void binding_list_rows(struct page *p,
                       const struct queue *q,
                       bool (*is_listed_cb)(const struct queue *end),
                       binding_row_cb *row_cb);

#endif
