/* Reads the text files that users write. The text is UTF-8, with or without a byte order mark, and
 * its lines end in LF or CRLF. No other encoding is detected or converted. Any thread. */
#ifndef HF_BASE_TEXT_FILE_H
#define HF_BASE_TEXT_FILE_H

#include "base/bytes.h"

#define TEXT_FILE_BOM      "\xef\xbb\xbf"
/* These complete "the file" or "the line". Text in UTF-16 has a NUL in each ASCII character. */
#define TEXT_FILE_NUL_RULE "contains a NUL byte: save the file as UTF-8"
#define TEXT_FILE_CR_RULE  "has a CR without an LF: save the file with LF or CRLF line ends"

/* Returns the text after its byte order mark, for an argument that a shell has read from a file. */
const char *text_file_skip_bom(const char *text);

/* Returns true if a CR stands inside a line. Such a CR is meant as a line end. */
bool text_file_has_inner_cr(struct slice text);

/* Removes the line break from *line, and the byte order mark if it is the first line. Returns false
 * if the line contains a NUL. */
bool text_file_trim_line(struct slice *line, bool is_first) MUST_USE;

/* Removes the byte order mark and the CR of each CRLF, and stores a NUL after text->size bytes.
 * Returns ST_INVALID if the text contains a NUL. */
enum status text_file_clean(struct bytes *text) MUST_USE;

/* Reads a file into the empty buffer `out`, and applies text_file_clean(), also after a failure.
 * Returns ST_RANGE if the file is longer than max_bytes, ST_INVALID if it contains a NUL,
 * ST_CORRUPT if a CR stands inside a line, or ST_IO with errno set. */
enum status text_file_read(const char *path, size_t max_bytes, struct bytes *out) MUST_USE;

/* Returns the cause of a failure of text_file_read() as a text. Uses errno. */
const char *text_file_error(enum status status);

#endif
