/* Control: the socket that holdfastctl talks to. A line of JSON in, a line out:
 *
 *   {"argv":["queue","list"]}
 *   {"exit":0,"json":{...},"text":"..."}
 *
 * A command that only the leader can do is passed to it over the link between the nodes
 * (frames CONTROL_REQUEST and CONTROL_REPLY) and answered by a deadline.
 *
 * One that takes long sends lines {"progress":{...}} before its answer. An answer with
 * "stream":BYTES is followed by so many bytes and a last line like an answer, with
 * {"complete":true}: without it, the stream was not whole (stream.h).
 *
 * What a queue's administrator can ask over wss (holdfast-protocol(7)) is asked with
 * {"argv":["admin","ask",REQUEST,"--queue",NAME]}; the reply is in "json". Core thread
 * only. */
#ifndef HF_ADMIN_SOCKET_H
#define HF_ADMIN_SOCKET_H

#include "base/exit_code.h"
#include "node/node.h"

struct control_stream;

#define CONTROL_REQUEST (CLUSTER_FRAME_USER + 0)
#define CONTROL_REPLY   (CLUSTER_FRAME_USER + 1)

/* A bit of the connection's number of requests that are not a client's. */
#define CONTROL_CONN (UINT64_C(1) << 63)

#define CONTROL_DEADLINE_MS 10000
#define CONTROL_ARGS_MAX    64

/* Of a command that came to the admin port. */
struct command_login {
    struct access_login given;
    struct access_key key; /* without rights until caller_admit() */
};

/* A command on its way. Who runs it fills json (an object) and text, sets exit, and
 * calls command_done() once. */
struct command {
    struct list_node link; /* commands that wait (dispatch.h) */
    struct node *node;
    struct actor actor; /* who asks, for the audit log */
    size_t argc;
    char *argv[CONTROL_ARGS_MAX]; /* owned */
    /* Who asks (authz.h); NULL: the operator, who may do everything. And the queue that
     * is meant where none is named, or NULL. Both are borrowed until it is done. */
    const struct access_key *caller;
    const char *own_queue;
    struct command_login *login; /* owned, and caller points into it; or NULL */
    uint8_t queue_permissions;   /* command_find() asks for one of these; 0: none */
    bool wants_text;             /* a caller gets the JSON alone, unless it asks */
    struct bytes json;
    struct bytes text;
    enum control_exit exit;
    uint16_t code; /* of rpc/error.h; 0: exit says all */
    uint64_t deadline_ms;
    uint64_t id;         /* of a forwarded one, or of its request to the broker */
    uint64_t peer;       /* and the node that runs it */
    uint64_t lead_count; /* waits for this batch of this leadership */
    uint64_t batch;
    void (*then_cb)(struct command *command); /* when it is committed; NULL: done */
    void *job;                     /* of who runs it; freed with the command */
    struct control_stream *stream; /* what follows the answer; owned; NULL: nothing */
    void (*done_cb)(void *ctx, struct command *command);
    /* Or NULL. False: nobody waits for the answer any more. */
    bool (*progress_cb)(void *ctx, struct slice json);
    void *done_ctx;
};

enum status control_open(struct node *n, struct control **ret_control) MUST_USE;
void control_close(struct control *c); /* the loop must run once more */
/* Commands that wait; once a turn. */
void control_tick(struct control *c, uint64_t now_ms);
/* A frame of another node's control. */
enum status control_frame(struct control *c,
                          uint64_t peer,
                          uint8_t kind,
                          struct slice body) MUST_USE;

/* The broker's reply to a request of number CONTROL_CONN and above; takes it. */
void control_handle_rpc(struct control *c, struct rpc_msg *rpc);

/* For src/admin/commands */
void command_done(struct command *command);
void
command_fail(struct command *command, enum control_exit exit, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* The same with a failure's code, from which the exit follows. */
void command_refuse(struct command *command, unsigned code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Asks the leader, this node or another: done_cb gets what it answered, by the
 * deadline. line: {"argv":[...]}. */
void control_request_leader(struct node *n,
                            const char *line,
                            void (*done_cb)(void *ctx, struct command *command),
                            void *done_ctx);
/* The same of that other node, for a command of COMMAND_HERE. */
void control_request_peer(struct node *n,
                          uint64_t peer,
                          const char *line,
                          void (*done_cb)(void *ctx, struct command *command),
                          void *done_ctx);
/* For one that was prepared on another thread: does this node still lead, and stay so?
 * False: leadership moves, and the command will begin anew where it is then. True: what
 * the broker decides next is done in the name of its actor. */
bool command_may_decide(struct command *command) MUST_USE;
/* Answers when the batch is committed, or says that leadership was lost. */
void command_wait_batch(struct command *command, uint64_t batch);
/* Answers with the reply to the request that the broker gets next, whose connection's
 * number is returned. */
uint64_t command_wait_reply(struct command *command);

/* Runs a command on this node (registry.c). */
void command_run(struct command *command);

#endif
