/* Handles login requests, each of which is the first request of a client. */
#ifndef HF_BROKER_LOGIN_H
#define HF_BROKER_LOGIN_H

#include "rpc/rpc.h"

struct broker;

/* Rejects a login, completes it, or queues its password check. Takes ownership of r. */
void login_handle(struct broker *b, struct request *r);

#endif
