/* The publishers behind holdfast_publish(). A client has one for each queue or topic,
 * which is created on first use. Call these functions without the lock. */
#ifndef HF_CLIENT_PUBLISHER_H
#define HF_CLIENT_PUBLISHER_H

#include "client/client.h"

/* Logs in before the first publish and waits for the result. Returns 0 or an error
 * code. */
int publisher_log_in(struct holdfast *client, const char *queue, struct holdfast_error *error);
/* Waits for pending publishes for at most close_timeout_ms, and frees all
 * publishers. */
void publisher_close_all(struct holdfast *client);

#endif
