/* The holdfastctl commands that are built on the admin requests of the base protocol.
 * They run over a WebSocket admin login or through a node's control socket, and get the
 * same replies either way.
 *
 * Each ctl_ command handler receives the arguments after the noun and verb, prints its
 * result or error, and returns the exit code. */
#ifndef HF_CTL_COMMANDS_ADMIN_H
#define HF_CTL_COMMANDS_ADMIN_H

#include "base/json.h"
#include "client/wsclient.h"
#include "ctl/transport/socket.h"

/* A connection for admin requests, with its latest reply. */
struct admin {
    const struct options *options;
    /* The WebSocket connection, or NULL if each request uses a new control
     * connection. */
    struct wsclient *client;
    struct control_reply answer; /* The latest reply from the control socket. */
    struct slice reply;          /* The raw reply, valid until the next request. */
    struct json_object fields;
    bool is_for_events; /* True to request the events of all queues from a node. */
};

/* Initializes a, and logs in as the administrator if the command uses WebSocket. On
 * failure, prints an error and returns the exit code. */
enum ctl_exit admin_begin(struct admin *a, const struct options *o) MUST_USE;

/* Closes the connection and frees the reply. Call it even if admin_begin() failed. */
void admin_end(struct admin *a);
/* Sends a {"cmd":...} request and stores the reply in a. Returns CTL_DONE if the reply
 * reports success. On failure, prints an error and returns the exit code. A missing
 * message gives CTL_NOT_FOUND.
 *
 * FAILURE_NEEDS_TASK prints nothing. It sets state->request_cb and returns CTL_REFUSED, so
 * that the command restarts as a node command over WebSocket. */
enum ctl_exit admin_send_request(struct admin *a, struct slice request) MUST_USE;
/* Sends a request like admin_send_request(), but returns CTL_DONE for an error reply
 * too. The caller must check the reply's code. */
enum ctl_exit admin_exchange(struct admin *a, struct slice request) MUST_USE;
/* Implements control_request() over a new WebSocket connection, for a command with a
 * noun and a verb. */
enum ctl_exit admin_request_remote(const struct options *o,
                                   int argc,
                                   const char *const *argv,
                                   struct control_reply *ret_reply) MUST_USE;

/* Returns CTL_DONE if id is NULL or a valid message id. Otherwise prints an error and
 * returns CTL_USAGE. */
enum ctl_exit admin_check_id(const struct options *o, const char *id) MUST_USE;

/* Sends {"cmd":cmd}, with "id" unless id is NULL, and returns the exit code. On
 * success, prints the raw reply with --json. Otherwise prints text, or one field per
 * line if text is NULL. */
enum ctl_exit admin_command(const struct options *o,
                            const char *cmd,
                            const char *id,
                            const char *text) MUST_USE;

/* Lists a queue's messages. */
enum ctl_exit ctl_msg_list(const struct options *o, int argc, char **argv);

/* Prints a message with its body. */
enum ctl_exit ctl_msg_get(const struct options *o, int argc, char **argv);

/* Publishes a message as the administrator. */
enum ctl_exit ctl_msg_add(const struct options *o, int argc, char **argv);

/* Deletes a message. */
enum ctl_exit ctl_msg_delete(const struct options *o, int argc, char **argv);

/* Lists dead letters. */
enum ctl_exit ctl_dlq_list(const struct options *o, int argc, char **argv);

/* Prints a dead letter with its body. */
enum ctl_exit ctl_dlq_get(const struct options *o, int argc, char **argv);

/* Dead-letters a message. */
enum ctl_exit ctl_dlq_move(const struct options *o, int argc, char **argv);

/* Deletes a dead letter. */
enum ctl_exit ctl_dlq_delete(const struct options *o, int argc, char **argv);

/* Purges messages over WebSocket. */
enum ctl_exit ctl_msg_purge(const struct options *o, int argc, char **argv);

/* Prints a message's history over WebSocket. */
enum ctl_exit ctl_msg_history(const struct options *o, int argc, char **argv);

/* Redrives dead letters over WebSocket. */
enum ctl_exit ctl_dlq_redrive(const struct options *o, int argc, char **argv);

/* Purges dead letters over WebSocket. */
enum ctl_exit ctl_dlq_purge(const struct options *o, int argc, char **argv);
/* Counts the affected messages with a dry run, and appends the confirmation prompt for
 * msg purge to ret_question. */
enum ctl_exit ctl_msg_purge_question(const struct options *o,
                                     bool is_wss,
                                     struct bytes *ret_question);

/* Counts the affected dead letters with a dry run, and appends the confirmation prompt
 * for dlq purge to ret_question. */
enum ctl_exit ctl_dlq_purge_question(const struct options *o,
                                     bool is_wss,
                                     struct bytes *ret_question);

/* Prints the audit log. */
enum ctl_exit ctl_audit(const struct options *o, int argc, char **argv);

/* Prints notifications, and waits for new ones with --follow. */
enum ctl_exit ctl_notifications(const struct options *o, int argc, char **argv);

/* Prints one or all of a queue's settings. */
enum ctl_exit ctl_cfg_get(const struct options *o, int argc, char **argv);

/* Changes a queue's settings atomically. */
enum ctl_exit ctl_cfg_set(const struct options *o, int argc, char **argv);

/* Prints a queue's current counters. */
enum ctl_exit ctl_stats_live(const struct options *o, int argc, char **argv);

/* Prints a queue's statistics for one day. */
enum ctl_exit ctl_stats_day(const struct options *o, int argc, char **argv);

/* Prints a queue's resource usage for one day. */
enum ctl_exit ctl_usage_day(const struct options *o, int argc, char **argv);

#endif
