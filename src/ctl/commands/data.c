/* Implements the commands that operate on a data directory or a backup file. They run holdfastd, which
 * contains the code for the file formats. */
#include "ctl/cli/exit.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/holdfastd.h"

#include <stdio.h>
#include <string.h>

/* Runs holdfastd with `mode`, its operand unless that is NULL, and the options of the command. */
static enum ctl_exit
run_offline(const struct options *o, const char *mode, const char *operand)
{
    const char *const values[][2] = {
        {"--config", o->config}, {"--invite", o->invite}, {"--queue", o->queue}};
    const char *arguments[DAEMON_ARGUMENTS_MAX] = {"holdfastd", mode, operand};
    int count = operand != NULL ? 3 : 2;
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        if (values[i][1] == NULL)
            continue;
        arguments[count++] = values[i][0];
        arguments[count++] = values[i][1];
    }
    if (o->is_rejoin)
        arguments[count++] = "--rejoin";
    if (o->is_sure)
        arguments[count++] = "--yes";
    if (o->is_json)
        arguments[count++] = "--json";
    enum ctl_exit code = ctl_check_file(o, o->config);
    if (code == CTL_DONE)
        code = ctl_check_secret_file(o, "--invite", o->invite);
    return code == CTL_DONE ? daemon_command(o, arguments) : code;
}

/* Calls run_offline() if the file or directory `path` is readable. */
static enum ctl_exit
run_on_path(const struct options *o, const char *mode, const char *path)
{
    enum ctl_exit code = ctl_check_file(o, path);
    return code == CTL_DONE ? run_offline(o, mode, path) : code;
}

enum ctl_exit
ctl_data_init(const struct options *o, char **argv)
{
    (void)argv;
    if (o->config == NULL)
        return ctl_fail(o, CTL_USAGE, "usage: holdfastctl data init --config FILE");
    return run_offline(o, "--init", NULL);
}

enum ctl_exit
ctl_data_check(const struct options *o, char **argv)
{
    return run_on_path(o, "--data-check", argv[0]);
}

enum ctl_exit
ctl_data_repair(const struct options *o, char **argv)
{
    return run_on_path(o, "--data-repair", argv[0]);
}

enum ctl_exit
ctl_data_skip_record(const struct options *o, char **argv)
{
    char index[24];
    (void)argv;
    if (o->config == NULL || o->index == 0)
        return ctl_fail(o, CTL_USAGE,
                        "usage: holdfastctl data skip-record --config FILE --index N "
                        "[--rejoin] [--yes]");
    (void)snprintf(index, sizeof index, "%llu", (unsigned long long)o->index);
    return run_offline(o, "--skip-record", index);
}

enum ctl_exit
ctl_cluster_join(const struct options *o, char **argv)
{
    (void)argv;
    if (o->config == NULL)
        return ctl_fail(o, CTL_USAGE,
                        "usage: holdfastctl cluster join --config FILE [--invite FILE]");
    return run_offline(o, "--join", NULL);
}

enum ctl_exit
ctl_cluster_recover(const struct options *o, char **argv)
{
    (void)argv;
    if (o->config != NULL && o->socket != NULL)
        return ctl_fail(o, CTL_USAGE,
                        "use --config for a stopped node, or --socket for a running standby");
    return o->config != NULL ? run_offline(o, "--recover", NULL) : ctl_recover_standby(o);
}

enum ctl_exit
ctl_backup_verify(const struct options *o, char **argv)
{
    return strcmp(argv[0], "-") == 0 ? run_offline(o, "--backup-check", "-")
                                     : run_on_path(o, "--backup-check", argv[0]);
}

enum ctl_exit
ctl_restore(const struct options *o, char **argv)
{
    if (o->config == NULL)
        return ctl_fail(o, CTL_USAGE,
                        "usage: holdfastctl restore FILE --config FILE [--queue NAME]");
    return run_on_path(o, "--restore", argv[0]);
}
