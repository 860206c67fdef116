/* Declares and deletes the queues and topics that clients manage themselves (rpc/declaration.h,
 * decision "declarations").
 *
 * A declaration creates a missing object with one record. If the object exists, the declaration
 * only compares its attributes. It writes a record only to list an unknown argument that the object
 * has not seen before, and then sets api_request.has_more. An object that was created in another way
 * has no attributes, so its settings must fulfil the arguments. If they do not, api_request.names
 * gets an explanation. So it does if a quorum queue's declaration matches, but the queue lacks its
 * default delivery limit. Core thread of the leader only. */
#ifndef HF_BROKER_DECLARE_H
#define HF_BROKER_DECLARE_H

#include "rpc/api_request.h"

struct broker;
struct queue;

/* Handles API_DECLARE and API_UNDECLARE. Takes ownership of the request and replies to it. */
void api_declare(struct broker *b, struct api_request *r);

/* Executes a borrowed API_DECLARE request for the broker's current actor, and fills in its reply
 * fields. The caller has checked the permissions on the name. Returns 0 or an error code. */
enum failure declare_execute(struct broker *b, struct api_request *r) MUST_USE;

/* Returns the permissions of which a request from declaration_new() needs one. q is the queue or
 * topic that it names, or NULL. Returns 0 for any other request. */
uint8_t
declare_permissions(const struct broker *b, const struct queue *q, const struct api_request *r);

/* Returns true if r has an argument that changes what happens to messages, and q lacks its value. If
 * uses_settings is set, the corresponding setting may have the value instead. Stores the argument's
 * attribute, which borrows from r, and appends a description of what q has to `current`. */
bool declare_find_unmet(const struct queue *q,
                        const struct api_request *r,
                        bool uses_settings,
                        struct slice *ret_attribute,
                        struct bytes *current);

/* Changes the node's default settings to the initial ones of the declaration in this metadata. */
void declare_apply_defaults(struct slice map, bool is_topic, uint64_t *settings);

/* Stores the metadata of the object that r would create in the empty buffer ret_map, with the default
 * type and the policies of its host. Has the errors of broker_metadata_prepare(). */
enum failure declare_prepare(struct broker *b,
                             const struct api_request *r,
                             bool has_dead_letter_queue,
                             struct bytes *ret_map) MUST_USE;

/* Adapts the declaration of a queue that an import has just created, possibly under a new name.
 * export_ms is the time of the export, with the same shift as the times of the messages. It is in the
 * future if the source's clock is ahead. */
void declare_adapt_import(struct broker *b, const struct queue *q, uint64_t export_ms);

#endif
