/* Cleans a file in place, with the same rule for each line that a stream of lines uses. */
#include "base/text_file.h"

#include "base/file.h"

#include <errno.h>
#include <string.h>

const char *
text_file_skip_bom(const char *text)
{
    return strncmp(text, TEXT_FILE_BOM, strlen(TEXT_FILE_BOM)) == 0 ? text + strlen(TEXT_FILE_BOM)
                                                                    : text;
}

bool
text_file_has_inner_cr(struct slice text)
{
    const uint8_t *at = text.size > 0 ? memchr(text.data, '\r', text.size) : NULL;
    for (; at != NULL && at + 1 < slice_end(text); at++)
        if (at[0] == '\r' && at[1] != '\r' && at[1] != '\n')
            return true;
    return false;
}

bool
text_file_trim_line(struct slice *line, bool is_first)
{
    if (is_first)
        (void)slice_skip_prefix(line, TEXT_FILE_BOM);
    if (line->size > 0 && line->data[line->size - 1] == '\n')
        line->size -= line->size > 1 && line->data[line->size - 2] == '\r' ? 2 : 1;
    return line->size == 0 || memchr(line->data, 0, line->size) == NULL;
}

enum status
text_file_clean(struct bytes *text)
{
    bool is_text = true;
    size_t size = 0;
    bytes_reserve(text, 1);
    for (size_t at = 0, next; at < text->size; at = next) {
        const uint8_t *end = memchr(text->data + at, '\n', text->size - at);
        next = end != NULL ? (size_t)(end + 1 - text->data) : text->size;
        struct slice line = slice_of(text->data + at, next - at);
        is_text &= text_file_trim_line(&line, at == 0);
        memmove(text->data + size, line.data, line.size);
        size += line.size;
        if (end != NULL)
            text->data[size++] = '\n';
    }
    memset(text->data + size, 0, text->size - size + 1);
    text->size = size;
    return is_text ? ST_OK : ST_INVALID;
}

enum status
text_file_read(const char *path, size_t max_bytes, struct bytes *out)
{
    enum status read = file_read(path, max_bytes, out);
    int error = errno;
    enum status cleaned = text_file_clean(out);
    errno = error;
    /* A comment would hide the text after such a CR. */
    if (cleaned == ST_OK && text_file_has_inner_cr(slice_of(out->data, out->size)))
        cleaned = ST_CORRUPT;
    return read != ST_OK ? read : cleaned;
}

const char *
text_file_error(enum status status)
{
    if (status == ST_CORRUPT)
        return "the file " TEXT_FILE_CR_RULE;
    return status == ST_INVALID ? "the file " TEXT_FILE_NUL_RULE
                                : strerror(status == ST_RANGE ? EFBIG : errno);
}
