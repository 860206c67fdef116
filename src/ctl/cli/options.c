/* Sets the defaults of holdfastctl and calls the shared option parser. */
#include "ctl/cli/options.h"

#include <string.h>

int
words_count(char *const *words)
{
    int count = 0;
    while (words[count] != NULL)
        count++;
    return count;
}

enum ctl_exit
options_parse(
    int argc, char **argv, struct ctl_state *state, struct options *ret_options, int *ret_count)
{
    struct options *o = ret_options;
    char error[OPTIONS_ERROR_BYTES];
    size_t count = 0;
    *o = (struct options){
        .state = state,
        .timeout_secs = 10,
        .durability = 2,
        .capacity = 256,
        .publishers = 4,
        .subscribers = 4,
        .window = 256,
        .size_bytes = 1024,
        .seconds = 10,
        .interval_secs = 1,
        .reconnect_secs = 60,
        .concurrency = 8,
        .request_timeout_secs = 600,
    };
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++)
        /* Detect --json even if an earlier option is invalid. */
        if (strcmp(argv[i], "--json") == 0)
            o->is_json = true;
    if (argc > 1 && !options_read(o, SCOPE_CLI, (size_t)argc - 1, argv + 1, argv, &count, error))
        return ctl_fail(o, CTL_USAGE, "%s", error);
    argv[count] = NULL;
    *ret_count = (int)count;
    return CTL_DONE;
}
