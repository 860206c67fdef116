/* Reads the settings of holdfastctl notify, which are environment variables. */
#ifndef HF_CTL_COMMANDS_NOTIFY_CONFIG_H
#define HF_CTL_COMMANDS_NOTIFY_CONFIG_H

#include "ctl/cli/options.h"
#include "ctl/transport/outgoing.h"

/* The words of --send, as bits. */
enum notify_category {
    NOTIFY_CRITICAL = 1,
    NOTIFY_DEAD_LETTERS = 2,
    NOTIFY_LOSSES = 4,
    NOTIFY_TASKS = 8,
    NOTIFY_FAILOVERS = 16,
    NOTIFY_NO_CONSUMER = 32,
    NOTIFY_WARNINGS = 64,
};

#define NOTIFY_RECIPIENTS_MAX 20

/* The strings point into the environment. */
struct notify_config {
    struct outgoing mail; /* Its url is NULL if no mail is sent. */
    char recipients[NOTIFY_RECIPIENTS_MAX][OUTGOING_ADDRESS_BYTES];
    size_t recipient_count;
    struct outgoing webhook; /* Its url is NULL if there is no webhook. */
    const char *console_url; /* NULL if it is not set. */
    const char *send;        /* The words of --send. */
    unsigned categories;
};

/* Sets the environment variables that the file o->config defines. Call it before the transport is
 * chosen, because the file can name the cluster. On failure, prints an error without any value from
 * the file, and returns the exit code. */
enum ctl_exit notify_config_load(const struct options *o) MUST_USE;

/* Validates the variables and --send. On failure, prints an error and returns the exit code. */
enum ctl_exit notify_config_get(const struct options *o, struct notify_config *ret) MUST_USE;

#endif
