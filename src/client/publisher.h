/* Publisher: what is behind holdfast_publish(). A client has one, from its first use. */
#ifndef HF_CLIENT_PUBLISHER_H
#define HF_CLIENT_PUBLISHER_H

#include "client/client.h"

/* Logs in ahead of the first publish, and waits for that. */
int publisher_log_in(struct holdfast *client, struct holdfast_error *error);
/* Waits for what is pending, until the client's close_by_ms, and frees. NULL is fine. */
void publisher_close(struct publisher *p);

#endif
