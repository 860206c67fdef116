/* Formats times and tables to fit the terminal. */
#ifndef HF_CTL_CLI_TERMINAL_H
#define HF_CTL_CLI_TERMINAL_H

#include "base/bytes.h"

/* Returns the terminal's width in columns, 80 if the width is unknown, or 0 if fd is
 * not a terminal. */
size_t terminal_width(int fd);

#define TERMINAL_TIME_BYTES 40

/* Formats seconds since 1970 as "2026-11-30 12:00:00" in UTC. Writes "-" for 0 or a
 * value out of range. */
void terminal_time(uint64_t secs, char ret_text[TERMINAL_TIME_BYTES]);
/* Formats a duration with at most two units, such as "45s", "1h30m" or "2d3h". Writes
 * "-" for 0. */
void terminal_duration(uint64_t secs, char ret_text[TERMINAL_TIME_BYTES]);

#define GRID_COLUMNS_MAX 16

/* A text table. Cells are added row by row, and the first row is the header. */
struct grid {
    size_t columns;
    uint32_t right_mask; /* Bit i is set if column i is right-aligned. */
    struct bytes text;   /* The concatenated text of all cells. */
    struct bytes sizes;  /* The size of each cell as a u32. */
    size_t cells;
    /* For each remark, the number of preceding cells as a u64, and a block of text. */
    struct bytes remarks;
};

/* Initializes an empty table with at most GRID_COLUMNS_MAX columns. */
void grid_init(struct grid *g, size_t columns, uint32_t right_mask);

/* Frees the table's buffers. */
void grid_fini(struct grid *g);

/* Copies text, which must be valid UTF-8, into the next cell. */
void grid_put(struct grid *g, struct slice text);

/* Copies a NUL-terminated string into the next cell. */
void grid_put_text(struct grid *g, const char *text);

/* Writes a decimal number into the next cell. */
void grid_put_u64(struct grid *g, uint64_t v);
/* Adds a separate line below the row that has just been completed. */
void grid_put_remark(struct grid *g, struct slice text);
/* Appends the table to out. Unless width is 0, lines are limited to width columns. The
 * widest text columns are truncated with an ellipsis first, and then the line itself.
 * Control characters are shown as '?'. */
void grid_write(const struct grid *g, size_t width, struct bytes *out);

#endif
