/* The publishers behind holdfast_publish(). A client has one for each queue or topic,
 * which is created on first use and closed when it is idle. Call these functions without the
 * lock, except publisher_close_idle(). */
#ifndef HF_CLIENT_PUBLISHER_H
#define HF_CLIENT_PUBLISHER_H

#include "client/client.h"

/* Logs in before the first publish and waits for the result. This publisher stays open
 * when it is idle. Returns 0 or an error code. */
int publisher_log_in(struct holdfast *client, const char *queue, struct holdfast_error *error);
/* Works like holdfast_publish_many(). For each message that has failed, ret_is_uncertain says whether
 * the server may nevertheless have stored it. That array may be NULL. */
int publisher_send_many(struct holdfast *client,
                        const char *queue,
                        const struct holdfast_publication *messages,
                        size_t count,
                        struct holdfast_outcome *ret_outcomes,
                        bool *ret_is_uncertain,
                        struct holdfast_error *error);
/* Closes idle publishers, oldest first, until at most `max` publishers are open. */
void publisher_close_idle(struct holdfast *client, size_t max);
/* Waits for pending publishes for at most close_timeout_ms, and frees all
 * publishers. */
void publisher_close_all(struct holdfast *client);

#endif
