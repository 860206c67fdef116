/* Prints the next occurrences of a cron expression, in seconds since 1970. Prints nothing if the
 * expression is rejected. */
#include "base/text/cron.h"
#include "base/text/quantity.h"

#include <inttypes.h>
#include <stdio.h>

int
main(int argc, char **argv)
{
    uint8_t file[ZONE_FILE_MAX_BYTES];
    struct zone zone;
    uint64_t ms = 0;
    uint64_t count = 0;
    if (argc != 4 || !quantity_parse_integer(argv[2], &ms) ||
        !quantity_parse_integer(argv[3], &count) ||
        zone_parse(slice_of(file, fread(file, 1, sizeof(file), stdin)), &zone) != ST_OK) {
        (void)fputs("usage: occurrences EXPRESSION AFTER_MS COUNT <TZIF_FILE\n", stderr);
        return 2;
    }
    struct cron cron;
    struct bytes error = {0};
    if (cron_parse(slice_from_text(argv[1]), &cron, &error) == ST_OK) {
        for (; count > 0 && cron_next(&cron, &zone, ms, &ms) == ST_OK; count--)
            (void)printf("%" PRIu64 "\n", ms / 1000);
    }
    bytes_fini(&error);
    return 0;
}
