/* Runs a fuzz target without libFuzzer, so that it can share the objects of the sanitized tests.
 *
 *   fuzz-NAME FILE...
 *
 * Runs each file, and then mutations of the files for half a second of CPU time. The sequence
 * of mutations depends only on the files, so the same command reproduces a failure. */
#include "base/file.h"
#include "base/mem.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>
#include <time.h>

enum { FILE_MAX_BYTES = 16 << 20, MAX_EDITS = 4, MAX_SPLICE_BYTES = 32 };

static size_t
random_below(size_t limit)
{
    static unsigned short state[3];
    return (size_t)nrand48(state) % limit;
}

/* Passes a copy of the exact size, so that the sanitizer detects a read past its end. */
static void
run(const struct bytes *input)
{
    uint8_t *copy = malloc(input->size);
    require(copy != NULL);
    if (input->size > 0)
        memcpy(copy, input->data, input->size);
    LLVMFuzzerTestOneInput(copy, input->size);
    free(copy);
}

static void
edit(struct bytes *input)
{
    static const uint8_t extremes[] = {0, 1, 0x7f, 0x80, 0xff};
    size_t at = random_below(input->size);
    size_t rest = input->size - at;
    size_t count = 1 + random_below(MAX_SPLICE_BYTES) % rest;
    switch (random_below(8)) {
    case 0:
        input->size = at;
        break;
    case 1: /* Deletes a range. */
        memmove(input->data + at, input->data + at + count, rest - count);
        input->size -= count;
        break;
    case 2: /* Repeats a range. */
        bytes_extend(input, count);
        memmove(input->data + at + count, input->data + at, rest);
        break;
    case 3:
        input->data[at] = extremes[random_below(sizeof(extremes))];
        break;
    case 4:
        input->data[at] = (uint8_t)random_below(256);
        break;
    default:
        input->data[at] ^= (uint8_t)(1u << random_below(8));
    }
}

int
main(int argc, char **argv)
{
    require(argc > 1);
    size_t count = (size_t)argc - 1;
    struct bytes *files = mem_calloc(count, sizeof(*files));
    struct bytes input = {0};
    for (size_t i = 0; i < count; i++) {
        require(file_read(argv[i + 1], FILE_MAX_BYTES, &files[i]) == ST_OK);
        run(&files[i]);
    }
    if (count > 1 && &fuzz_has_accepted != NULL && !fuzz_has_accepted) {
        (void)fputs("The target accepts no seed. Update the corpus to the current format.\n",
                    stderr);
        abort();
    }
    size_t done = 0;
    for (clock_t end = clock() + CLOCKS_PER_SEC / 2; clock() < end; done++) {
        bytes_clear(&input);
        bytes_put(&input, files[done % count].data, files[done % count].size);
        for (size_t n = 1 + random_below(MAX_EDITS); n > 0 && input.size > 0; n--)
            edit(&input);
        run(&input);
    }
    printf("%zu files, %zu mutations\n", count, done);
    bytes_fini(&input);
    for (size_t i = 0; i < count; i++)
        bytes_fini(&files[i]);
    mem_free(files);
    return EXIT_SUCCESS;
}
