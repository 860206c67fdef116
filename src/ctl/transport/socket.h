/* The control socket's client: one line out, one line back. Where the run has an admin
 * port (state->https), that stands for --socket in all that follows. */
#ifndef HF_CTL_TRANSPORT_SOCKET_H
#define HF_CTL_TRANSPORT_SOCKET_H

#include "ctl/cli/options.h"

/* What a node answered. */
struct control_reply {
    enum ctl_exit exit;
    struct bytes json; /* an object, or empty */
    struct bytes text;
    bool has_stream; /* so many bytes follow, and a line that says {"whole":true} */
    uint64_t stream_bytes;
};

/* A request whose answer is being read. All zero: none. */
struct control_call {
    bool has_socket;
    int fd;
    struct https *https;
};

/* --socket is there, and this user may write to it. */
bool control_socket_exists(const struct options *o);
void control_reply_fini(struct control_reply *a);
/* Asks --socket. The words are passed on with those options given that are for the
 * node. CTL_DONE: there is an answer, good or bad. Anything else was said (ctl_fail).
 */
enum ctl_exit control_request(const struct options *o,
                              int argc,
                              const char *const *argv,
                              struct control_reply *ret_reply) MUST_USE;
/* Opens --socket and asks as above; what is answered is the caller's to read. CTL_DONE,
 * or it was said. */
enum ctl_exit control_begin(const struct options *o,
                            int argc,
                            const char *const *argv,
                            struct control_call *ret_call) MUST_USE;
/* Appends what the node says next. ST_TIMEOUT after --timeout; ST_CLOSED. */
enum status control_read(const struct options *o,
                         struct control_call *call,
                         struct bytes *out) MUST_USE;
void control_end(struct control_call *call); /* hangs up, and leaves none */
/* What has been read begins with a line that says how far the command is. */
bool control_is_progress(const struct bytes *b);
/* An answer's line taken apart. ST_INVALID: it is none. */
enum status control_read_reply(struct slice line, struct control_reply *a) MUST_USE;
/* Asks and prints what was answered. */
enum ctl_exit
ctl_control(const struct options *o, int argc, const char *const *argv) MUST_USE;
/* Prints an answer that was got, and returns its exit code. */
enum ctl_exit control_print(const struct options *o, const struct control_reply *a);

#endif
