/* The steps that the create commands share with definitions files. Only for use in
 * src/admin/commands. Core thread only. */
#ifndef HF_ADMIN_COMMANDS_CREATE_H
#define HF_ADMIN_COMMANDS_CREATE_H

#include "admin/args.h"

/* Applies the given settings, and those that they imply, to the defaults in `values`. */
void command_initial_settings(const struct state *s,
                              enum queue_kind kind,
                              const struct record_settings_set *given,
                              uint64_t *values);

/* Creates a plain queue. Returns 0 or an error code from rpc/error.h. */
unsigned command_create_queue(struct broker *b, const struct queue_spec *spec) MUST_USE;

/* Fails and frees the command with an explanation of why the object cannot be created. */
void command_refuse_creation(struct command *command,
                             enum queue_kind kind,
                             const char *name,
                             unsigned code);

#endif
