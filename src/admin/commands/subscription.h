/* Finds subscriptions, reads their options and formats them for admin commands. Only for use in
 * src/admin/commands. Core thread only. */
#ifndef HF_ADMIN_COMMANDS_SUBSCRIPTION_H
#define HF_ADMIN_COMMANDS_SUBSCRIPTION_H

#include "admin/args.h"
#include "diagnostics/subscriptions.h"

/* Returns the first subscription of the named queue that the caller may see, or NULL. */
const struct subscription *command_first_subscription(const struct command *command,
                                                      const char *queue);
/* Returns the subscription of the named queue to the topic that --topic names. Without that
 * option, the caller must be allowed to see exactly one subscription of the queue. Rejects a frozen
 * topic as command_find() does. On failure, sends an error reply, frees the command and returns
 * NULL. */
const struct subscription *command_find_subscription(struct command *command,
                                                     const char *queue) MUST_USE;

/* Returns true if the command has an option that sets a filter. */
bool command_has_filter(const struct command *command);
/* Applies the filter options and --form to `options`, and validates the result. The new filter
 * borrows from the command or from `storage`, which the caller must free in any case. On failure,
 * sends an error reply, frees the command and returns false. */
bool command_read_subscription_options(struct command *command,
                                       struct subscription_options *options,
                                       struct bytes *storage) MUST_USE;
/* Returns the topic that --topic names if the caller may subscribe a queue to it, and reads
 * --from into ret_from_ms. On failure, sends an error reply, frees the command and returns NULL. */
const struct queue *command_read_topic(struct command *command, uint64_t *ret_from_ms) MUST_USE;

/* Compares one option of a declare command with the existing object. If `requested`
 * differs from `actual`, adds the option's name and actual value to the reply.
 * `requested` is NULL if the command does not specify the option. */
void command_compare_option(struct command *command,
                            struct json_writer *w,
                            const char *name,
                            const char *requested,
                            struct slice actual);
/* Calls command_compare_option() for the filter options and --form. */
void command_compare_subscription(struct command *command,
                                  struct json_writer *w,
                                  const struct subscription *sub);

/* Appends the text lines that describe a subscription's filter and delivery form to the reply. */
void command_describe_options(struct command *command, const struct subscription_options *options);
/* Appends the JSON members and text lines that `queue show` adds for a queue with subscriptions.
 * If `only` is not NULL, the reply describes that subscription of q and no other. */
void command_show_subscriptions(struct command *command,
                                struct json_writer *w,
                                const struct queue *q,
                                const struct subscription *only);
/* Appends the list of a topic's subscriptions to the JSON and text of `topic show`. */
void
command_show_subscribers(struct command *command, struct json_writer *w, const struct queue *q);
/* Replies to a show command with the description of the queue or topic q, and frees the command.
 * `only` is passed to command_show_subscriptions(). */
void
command_reply_show(struct command *command, const struct queue *q, const struct subscription *only);

/* Deletes q if the caller may, replies and frees the command. named_kind is the kind that the
 * command asks for. */
void
command_reply_delete(struct command *command, const struct queue *q, enum queue_kind named_kind);

/* Adds to the reply of a deletion the number of deleted messages, and the lag that
 * the deleted subscriptions had. `delayed` is the earlier result of senders_count_delayed(). */
void command_put_deleted(struct command *command,
                         struct json_writer *w,
                         uint64_t messages,
                         uint64_t lag,
                         uint64_t delayed);

#endif
