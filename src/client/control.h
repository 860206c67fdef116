/* Sends requests that do not belong to one queue, on a control connection. */
#ifndef HF_CLIENT_CONTROL_H
#define HF_CLIENT_CONTROL_H

#include "client/client.h"

/* Logs in on a control connection to verify the address, the certificate and the access
 * key. Retries for up to connect_timeout_ms. Returns 0 or an error code. Call it
 * without the lock. */
int control_check_login(struct holdfast *client, struct holdfast_error *error);
/* Sends an idempotent command, and appends the JSON object of its result to `result`. Retries for up
 * to connect_timeout_ms. Returns 0 or an error code. Call it without the lock. */
int control_run_command(struct holdfast *client,
                        struct slice request,
                        struct bytes *result,
                        struct holdfast_error *error);
/* Tells the idle control connections to end, and keeps no others for a few seconds. Requires the
 * lock. */
void control_close_idle(struct holdfast *client);
/* Ends and frees all control connections. No call may be running. Call it without the lock. */
void control_close_all(struct holdfast *client);

#endif
