/* Formats and parses the names of segment files and their directories. */
#include "store/files.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void
segment_name_format(struct segment_name name, char ret_text[SEGMENT_FILE_BYTES])
{
    (void)snprintf(ret_text, SEGMENT_FILE_BYTES, "%010" PRIu64 "-%020" PRIu64 ".seg", name.queue,
                   name.id);
}

bool
segment_name_parse(const char *text, struct segment_name *ret_name)
{
    char again[SEGMENT_FILE_BYTES];
    char *end = NULL;
    struct segment_name name = {.queue = strtoull(text, &end, 10)};
    if (*end != '-')
        return false;
    name.id = strtoull(end + 1, NULL, 10);
    segment_name_format(name, again);
    if (strcmp(text, again) != 0)
        return false;
    *ret_name = name;
    return true;
}

const char *
store_kind_name(enum store_kind kind)
{
    return kind == STORE_ARCHIVE ? "archive" : "backlog";
}
