/* One AMQP 0-9-1 connection of `holdfastctl migrate`, on librabbitmq. Its user sends methods on
 * RABBIT_CHANNEL without waiting, and handles the frames that rabbit_link_read() returns.
 *
 * On failure, a function prints an error, closes the connection and returns the exit code. That is
 * CTL_UNREACHABLE if a new connection may succeed. */
#ifndef HF_CTL_COMMANDS_MIGRATE_RABBIT_LINK_H
#define HF_CTL_COMMANDS_MIGRATE_RABBIT_LINK_H

#include "ctl/commands/migrate/side.h"

#if __has_include(<rabbitmq-c/amqp.h>)
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/ssl_socket.h>
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp.h>
#include <amqp_ssl_socket.h>
#include <amqp_tcp_socket.h>
#endif

#define RABBIT_CHANNEL         1
#define RABBIT_TIMEOUT_MS      60000 /* The time that the broker has for any reply. */
#define RABBIT_CONNECTION_NAME "holdfastctl migrate"

struct rabbit_link {
    const struct options *o;
    const struct foreign_broker *broker;
    amqp_connection_state_t connection; /* NULL while the link is closed. */
    char close_text[256]; /* The broker's last reason for closing a channel or the connection. */
};

/* The reply to a passive declaration. */
struct rabbit_count {
    enum { RABBIT_FOUND, RABBIT_MISSING, RABBIT_EXCLUSIVE } state;
    uint32_t ready;
    uint32_t consumers;
};

/* Closes any earlier connection, logs in and opens RABBIT_CHANNEL. l needs only `o` and `broker`. */
enum ctl_exit rabbit_link_open(struct rabbit_link *l) MUST_USE;
/* Closes the connection after the broker has handled all methods. Accepts a closed link. */
void rabbit_link_close(struct rabbit_link *l);

/* Converts the status of a call of librabbitmq. */
enum ctl_exit rabbit_link_check(struct rabbit_link *l, int status) MUST_USE;
/* Sends a method on RABBIT_CHANNEL. */
enum ctl_exit
rabbit_link_send(struct rabbit_link *l, amqp_method_number_t id, void *method) MUST_USE;
/* Waits for a frame, and meanwhile sends heartbeats. After timeout_ms, returns CTL_TIMEOUT without an
 * error. The frame is valid until rabbit_link_release(). */
enum ctl_exit
rabbit_link_read(struct rabbit_link *l, uint64_t timeout_ms, amqp_frame_t *ret) MUST_USE;
/* Works like rabbit_link_read() for a frame that must arrive within RABBIT_TIMEOUT_MS. */
enum ctl_exit rabbit_link_expect(struct rabbit_link *l, amqp_frame_t *ret) MUST_USE;
/* Sends a method on RABBIT_CHANNEL, and discards all frames up to the reply `reply_id`. */
enum ctl_exit rabbit_link_call(struct rabbit_link *l,
                               amqp_method_number_t id,
                               void *method,
                               amqp_method_number_t reply_id) MUST_USE;
/* Frees the frames that have been read. */
void rabbit_link_release(struct rabbit_link *l);

/* Declares each queue passively, and calls count_cb with the reply. Discards the frames that arrive on
 * RABBIT_CHANNEL meanwhile. */
enum ctl_exit rabbit_link_count(struct rabbit_link *l,
                                const struct migrate_queues *queues,
                                void (*count_cb)(struct migrate_queue *q,
                                                 struct rabbit_count count)) MUST_USE;

/* Works like rabbit_link_count() for one queue. */
enum ctl_exit
rabbit_link_count_one(struct rabbit_link *l, const char *queue, struct rabbit_count *ret) MUST_USE;

/* Returns the id of a method frame, or 0 for another frame. */
static inline amqp_method_number_t
rabbit_method_of(const amqp_frame_t *frame)
{
    return frame->frame_type == AMQP_FRAME_METHOD ? frame->payload.method.id : 0;
}

static inline struct slice
rabbit_slice(amqp_bytes_t b)
{
    return slice_of(b.bytes, b.len);
}

/* librabbitmq does not write to the bytes that it sends. */
static inline amqp_bytes_t
rabbit_bytes(struct slice s)
{
    return (amqp_bytes_t){s.size, (void *)(uintptr_t)s.data};
}

#endif
