/* Checks the permissions of API requests. Core thread of the leader only. */
#ifndef HF_BROKER_API_AUTHORIZE_H
#define HF_BROKER_API_AUTHORIZE_H

#include "rpc/api_request.h"

struct broker;
struct queue;

/* Checks that the request's credential permits the requested operation on q. q is NULL
 * if the queue does not exist. Returns 0 or an error code. Sets API_BROWSES in a
 * receive request that may inspect messages but not lease them. */
enum failure
api_authorize(struct broker *b, const struct queue *q, struct api_request *request) MUST_USE;

#endif
