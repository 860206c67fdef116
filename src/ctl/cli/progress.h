/* Shows the progress of long operations on standard error. A terminal gets a progress
 * bar after one second. Other outputs get a line every ten seconds. */
#ifndef HF_CTL_CLI_PROGRESS_H
#define HF_CTL_CLI_PROGRESS_H

#include "base/bytes.h"

enum progress_unit {
    PROGRESS_COUNT, /* Formatted like "12345". */
    PROGRESS_BYTES, /* Formatted like "12.3 MiB". */
};

struct progress {
    const char *what; /* A borrowed label, such as "backup". */
    enum progress_unit unit;
    bool is_terminal;
    bool is_shown; /* True if the bar is on the screen. */
    uint64_t begin_ms;
    uint64_t next_ms; /* The earliest time of the next update. */
};

/* Initializes p and records the start time. Prints nothing. */
void ctl_progress_begin(struct progress *p, const char *what, enum progress_unit unit);
/* Reports the amount done. total is 0 if it is unknown. Redraws at most ten times per
 * second, however often it is called. */
void ctl_progress_update(struct progress *p, uint64_t done, uint64_t total);
/* Erases the progress bar. It is safe to call this more than once. */
void ctl_progress_end(struct progress *p);

/* Appends the progress line for a width in columns, without a newline. Performs no
 * I/O. */
void ctl_progress_format(const struct progress *p,
                         uint64_t done,
                         uint64_t total,
                         uint64_t elapsed_ms,
                         size_t width,
                         struct bytes *out);

#endif
