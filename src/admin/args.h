/* Looks up the queues that admin commands name, converts argument values, and provides
 * helpers for replies. Only for use in src/admin/commands. Core thread only. */
#ifndef HF_ADMIN_ARGS_H
#define HF_ADMIN_ARGS_H

#include "admin/registry.h"
#include "base/json/json.h"

/* Returns true if the cluster has exactly one queue, and the caller may see it. */
bool command_has_only_queue(const struct command *command);
/* Returns the queue named by --queue. Without that option, returns the queue that the
 * caller is logged in to, or else the cluster's only queue. On failure, sends an error
 * reply, frees the command and returns NULL. */
const struct queue *command_find_queue(struct command *command) MUST_USE;

/* Returns whether q is a plain queue, a topic, a subscription or a subscription's
 * dead-letter queue. */
enum queue_kind command_kind_of(const struct command *command, const struct queue *q);

/* Returns the user-visible name of a kind as a static string. */
const char *command_kind_name(enum queue_kind kind);
/* Returns the kind that the command's noun names. Any noun other than "topic" and
 * "subscription" gives KIND_QUEUE. */
enum queue_kind command_noun_kind(const struct command *command);
/* Looks up a queue, topic or subscription by name and kind. KIND_QUEUE matches every
 * kind, so it also finds a topic, by its stored name ("topics/NAME") or, if no queue is
 * called NAME, by its plain name. KIND_SUBSCRIPTION matches any queue that is dedicated
 * to a subscription or bound to a topic.
 *
 * The caller must have one of the permissions in command->queue_permissions on the
 * object. If that mask is 0, permission to see the object is enough. On failure, sends
 * an error reply, frees the command and returns NULL. */
const struct queue *
command_find(struct command *command, enum queue_kind kind, const char *name) MUST_USE;
/* Returns the stored name (base/topic_name.h) of the object with this kind and name. The result
 * points to `name` or `buffer`. A topic name that is too long yields a stored name that no topic
 * can have. */
const char *
command_stored_name(enum queue_kind kind, const char *name, char buffer[STORED_NAME_BYTES + 1]);
/* Returns the queue or topic with this name, or NULL. Unlike state_queue_or_topic(), it
 * finds a topic by its plain name (without "topics/") only if the caller has a
 * permission on that topic. Error messages therefore do not reveal to other callers
 * that the topic exists. */
const struct queue *command_lookup(const struct command *command, const char *name);
/* Opens the JSON object of the command's reply, and returns its writer. */
struct json_writer command_begin_json(struct command *command);
/* Sends the command's reply once all changes proposed so far are committed, so that the
 * reply is never stale. Takes ownership of the command. */
void command_reply(struct command *command);
/* Sends the reply to a read-only command. A caller with credentials waits as in
 * command_reply(). The operator on the control socket gets the reply immediately, and
 * can therefore inspect a cluster that is unable to commit. */
void command_reply_query(struct command *command);
/* Fails and frees the command with the error that corresponds to a broker status.
 * not_found is the message for ST_NOTFOUND. */
void command_fail_status(struct command *command, enum status st, const char *not_found);
/* Fails and frees the command with an error code from rpc/error.h. */
void command_fail_code(struct command *command, unsigned code);

/* Returns "publisher", "subscriber" or "admin". */
const char *command_role_name(enum login_role role);
/* Writes the default username for a role on a queue, which is QUEUE-ROLE. The queue
 * name is truncated if necessary. */
void command_login_name(const char *queue,
                        enum login_role role,
                        char ret_name[LIMIT_USERNAME_BYTES + 1]);

/* Returns the host that --vhost names, borrowed from the command. Without that option, returns the
 * default host. */
struct slice command_host(const struct command *command);

/* Returns the value of an argument or option that commands.def declares as INTEGER(),
 * or 0 if text is NULL. */
uint64_t command_integer(const char *text);
/* Parses a UUID. Returns false if text is not a UUID. */
bool command_read_id(const char *text, struct uuid *ret_id);
/* Parses a time in a format of base/text/calendar.h into milliseconds since 1970. On the
 * leader, relative times use cluster time plus its offset. The result is 0 only if text is NULL. On
 * failure, sends an error reply, frees the command and returns false. */
bool command_read_time(struct command *command, const char *text, uint64_t *ret_ms) MUST_USE;

struct value_text {
    char text[STORED_NAME_BYTES + 1];
};

/* Formats milliseconds since 1970 as "2026-11-30T12:00:00.123Z". */
struct value_text command_time(uint64_t ms);
/* Formats the id of this cluster. It stays the same after `cluster recover`. */
struct value_text command_cluster_id(const struct command *command);
/* Formats a UUID. */
struct value_text command_id(const struct uuid *id);

/* If q is frozen (broker/operator/fence.h), sends an error reply, frees the command and returns
 * true. */
bool command_refuse_frozen(struct command *command, const struct queue *q) MUST_USE;
/* Returns a static text that explains the state of a frozen or draining queue. The text continues a
 * sentence that begins with the queue's name. */
const char *command_fence_text(const struct queue *q);

#endif
