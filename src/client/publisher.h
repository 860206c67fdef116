/* The publisher behind holdfast_publish(). Each client has one, which is created on
 * first use. */
#ifndef HF_CLIENT_PUBLISHER_H
#define HF_CLIENT_PUBLISHER_H

#include "client/client.h"

/* Logs in before the first publish and waits for the result. Returns 0 or an error
 * code. */
int publisher_log_in(struct holdfast *client, struct holdfast_error *error);
/* Waits for pending publishes until the client's close_by_ms, and frees the publisher.
 * Accepts NULL. */
void publisher_close(struct publisher *p);

#endif
