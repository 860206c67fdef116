/* The client of the control socket, which sends a request line and reads a reply line.
 * If state->https is set, all requests use that admin port instead of the socket. */
#ifndef HF_CTL_TRANSPORT_SOCKET_H
#define HF_CTL_TRANSPORT_SOCKET_H

#include "base/json/json.h"
#include "ctl/cli/options.h"

#define CONTROL_SOCKET_DEFAULT "/run/holdfast/control.sock"

/* A node's reply to a command. */
struct control_reply {
    enum ctl_exit exit;
    struct bytes json;         /* A JSON object, or empty. */
    struct json_object fields; /* The members of `json`, which control_request() parses. */
    struct bytes text;
    /* True if stream_bytes bytes and a line with {"complete":true} follow. */
    bool has_stream;
    uint64_t stream_bytes;
};

/* A request whose reply is being read. A zeroed struct means that there is none. */
struct control_call {
    bool has_socket;
    int fd;
    struct https *https;
};

/* Returns true if the control socket exists and this user may write to it. */
bool control_socket_exists(const struct options *o);

/* Returns a copy of o whose options are not sent to the node. */
struct options control_plain_options(const struct options *o);

/* Frees the reply's buffers. */
void control_reply_fini(struct control_reply *a);
/* Sends argv, which ends with NULL, and the node options to the node, and waits for the reply. Returns
 * CTL_DONE if any reply arrived, even an error reply. The caller then releases it with
 * control_reply_fini(). On failure, prints an error and returns the exit code. The reply to
 * a list command has all its pages (pages.h). */
enum ctl_exit control_request(const struct options *o,
                              const char *const *argv,
                              struct control_reply *ret_reply) MUST_USE;
/* Sends a request like control_request(), but leaves the caller to read the reply and
 * call control_end(). On failure, prints an error and returns the exit code. */
enum ctl_exit control_begin(const struct options *o,
                            const char *const *argv,
                            struct control_call *ret_call) MUST_USE;
/* Appends the next bytes from the node to out. Returns ST_TIMEOUT after --timeout plus
 * one second, or ST_CLOSED if the connection has ended. */
enum status
control_read(const struct options *o, struct control_call *call, struct bytes *out) MUST_USE;

/* Closes the connection, if there is one, and zeroes call. */
void control_end(struct control_call *call);
/* Returns true if the buffer starts with a progress line. */
bool control_is_progress(const struct bytes *b);
/* Parses a reply line into a. Returns ST_INVALID if it is malformed. */
enum status control_read_reply(struct slice line, struct control_reply *a) MUST_USE;
/* Sends a request, prints the reply and returns the exit code. */
enum ctl_exit ctl_control(const struct options *o, const char *const *argv) MUST_USE;
/* Prints a reply and returns its exit code. */
enum ctl_exit control_print(const struct options *o, const struct control_reply *a);

#endif
