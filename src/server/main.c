/* Contains the entry point of holdfastd. It parses the arguments and the configuration,
 * and then runs a node or an offline command.
 *
 *   --dev [OPTION]...                  run a single node for development (dev.h)
 *   --config FILE                      run a node
 *   --config FILE --check-config       check the configuration
 *   --config FILE --check-values       check only the keys, their values and the ports
 *   ... --check-values --here          also check that this machine has the listen addresses
 *   --config FILE --init               create the data directory of a new cluster
 *   --config FILE --join               create the data directory of a joining node
 *   --config FILE --recover            make this node the only member
 *   --config FILE --skip-record INDEX  skip a log record that fails
 *   --data-check DIR                   check the data directory of a stopped node
 *   --data-backup DIR FILE             write a backup of that directory
 *   --data-repair DIR                  repair data that no other node can supply
 *   --backup-check FILE                verify a backup
 *   --backup-extract FILE TO               extract one queue or remove the secrets
 *   --backup-export FILE --queue NAME  write the import stream of one queue
 *   --backup-export FILE               write only the header of each queue's stream
 *   --restore FILE --config FILE       create a data directory from a backup
 *
 * Operators use only the first three forms directly. holdfastctl runs the others for its
 * data, cluster, backup and restore commands. */
#include "admin/args.h"
#include "admin/openapi.h"
#include "backup/export.h"
#include "backup/verify.h"
#include "base/assert_hook.h"
#include "base/container/map.h"
#include "base/file.h"
#include "base/log.h"
#include "base/log_relay.h"
#include "base/mem.h"
#include "base/process/crash_log.h"
#include "base/text/quantity.h"
#include "base/user/secret.h"
#include "base/version.h"
#include "metrics/process.h"
#include "offline/check_config.h"
#include "offline/check_listen.h"
#include "offline/check_user.h"
#include "offline/data.h"
#include "offline/init.h"
#include "offline/join.h"
#include "offline/recover.h"
#include "raft/offline/init.h"
#include "server/crash.h"
#include "server/definitions.h"
#include "server/dev.h"
#include "server/server.h"

#include <errno.h>
#include <getopt.h>
#include <openssl/rand.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char USAGE[] =
    "usage: holdfastd --config FILE|env [--init [--json]]\n"
    "       holdfastd --dev [--help] [OPTION]... [-- COMMAND...]\n"
    "       holdfastd --config FILE --check-config [--user NAME]\n"
    "       holdfastd --config FILE --join [--invite FILE] [--json]\n"
    "       holdfastd --config FILE --recover [--yes] [--json]\n"
    "       holdfastd --data-check DIR [--json] [--config FILE]\n"
    "       holdfastd --data-backup DIR FILE [--force]\n"
    "       holdfastd --data-repair DIR [--yes] [--json] [--config FILE]\n"
    "       holdfastd --config FILE --skip-record INDEX [--rejoin] [--yes] [--json]\n"
    "       holdfastd --backup-check FILE [--name NAME] [--json]\n"
    "       holdfastd --backup-extract FILE TO [--queue NAME] [--no-secrets]\n"
    "       holdfastd --backup-export FILE [--queue NAME [--as NAME] [--since MS]]\n"
    "       holdfastd --restore FILE --config FILE [--queue NAME] [--json]\n"
    "       holdfastd --openapi\n"
    "       holdfastd --version\n";

#define SETUP_HINT                                                                                 \
    "To create a configuration, run 'holdfastctl setup create HOST...'. To try Holdfast without "  \
    "one, run 'holdfastd --dev'."

struct arguments {
    const char *config;
    bool is_check;
    const char *user; /* The user for --check-config, or NULL for the node's user. */
    bool is_value_check;
    bool is_here;
    const char *key_file; /* The file with backup.admin_key, or NULL. */
    bool is_init;
    bool is_join;
    bool is_recovery;
    const char *invite;       /* The invitation for --join, or NULL. */
    bool is_repair;           /* True to repair data.dir, false to check it. */
    struct data_options data; /* data.dir is NULL unless a data command was given. */
    bool is_restore;
    bool is_export;
    /* backup.file is NULL unless a backup command was given. */
    struct backup_options backup;
};

/* Stores the options in `a`. Returns false if an argument is not a valid option. */
static bool
read_options(int argc, char **argv, struct arguments *a)
{
    const char *index = NULL;
    const char *since = NULL;
    const struct {
        const char *name;
        const char **value; /* NULL if the option has no value. */
        bool *is_given;
        const char **second_value;
    } rows[] = {
        {"config", .value = &a->config},
        {"check-config", .is_given = &a->is_check},
        {"check-values", .is_given = &a->is_value_check},
        {"here", .is_given = &a->is_here},
        {"key-file", .value = &a->key_file},
        {"user", .value = &a->user},
        {"init", .is_given = &a->is_init},
        {"join", .is_given = &a->is_join},
        {"invite", .value = &a->invite},
        {"recover", .is_given = &a->is_recovery},
        {"data-check", .value = &a->data.dir},
        {"data-repair", .value = &a->data.dir, .is_given = &a->is_repair},
        {"data-backup", .value = &a->data.dir, .second_value = &a->data.backup_file},
        {"force", .is_given = &a->data.is_forced},
        {"skip-record", .value = &index},
        {"rejoin", .is_given = &a->data.is_rejoin},
        {"json", .is_given = &a->data.is_json},
        {"yes", .is_given = &a->data.is_confirmed},
        {"backup-check", .value = &a->backup.file},
        {"backup-extract", .value = &a->backup.file, .second_value = &a->backup.to},
        {"backup-export", .value = &a->backup.file, .is_given = &a->is_export},
        {"restore", .value = &a->backup.file, .is_given = &a->is_restore},
        {"queue", .value = &a->backup.queue},
        {"as", .value = &a->backup.new_name},
        {"since", .value = &since},
        {"name", .value = &a->backup.name},
        {"no-secrets", .is_given = &a->backup.has_no_secrets},
    };
    struct option options[sizeof rows / sizeof rows[0] + 1] = {{0}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        options[i].name = rows[i].name;
        options[i].has_arg = rows[i].value != NULL ? required_argument : no_argument;
    }
    while (optind < argc) {
        const char *word = argv[optind];
        int i = 0;
        /* Abbreviations are rejected, because some options discard data. */
        if (getopt_long(argc, argv, "+:", options, &i) != 0 ||
            strcspn(word + 2, "=") != strlen(rows[i].name))
            return false;
        if (rows[i].value == &a->backup.file && a->backup.file != NULL)
            return false; /* Only one backup command can run. */
        if (rows[i].value != NULL)
            *rows[i].value = optarg;
        if (rows[i].is_given != NULL)
            *rows[i].is_given = true;
        if (rows[i].second_value != NULL && (*rows[i].second_value = argv[optind++]) == NULL)
            return false;
    }
    if (since != NULL && (!a->is_export || !quantity_parse_integer(since, &a->backup.since_ms)))
        return false;
    return index == NULL || (quantity_parse_integer(index, &a->data.index) && a->data.index > 0);
}

static bool
has_valid_backup_arguments(const struct arguments *a)
{
    if (a->is_export || a->backup.new_name != NULL)
        return a->is_export && (a->backup.queue != NULL || a->backup.new_name == NULL) &&
               a->backup.to == NULL && !a->is_restore && !a->backup.has_no_secrets &&
               !a->data.is_json;
    if (a->backup.to != NULL)
        return (a->backup.queue != NULL || a->backup.has_no_secrets) && !a->is_restore;
    if (a->backup.has_no_secrets)
        return false;
    return a->is_restore ? a->config != NULL : a->backup.queue == NULL;
}

static int
run_backup(struct arguments *a, const struct config *c)
{
    char error[512];
    char *key = NULL;
    a->backup.config = c;
    a->backup.is_json = a->data.is_json;
    if (a->key_file != NULL &&
        (key = config_read_key_file(a->key_file, error, sizeof error)) == NULL) {
        (void)fprintf(stderr, "holdfastd: %s\n", error);
        return 1;
    }
    a->backup.admin_key = key;
    int code = a->is_export           ? backup_export(&a->backup)
               : a->is_restore        ? backup_restore(&a->backup)
               : a->backup.to != NULL ? backup_extract(&a->backup)
                                      : backup_check(&a->backup);
    mem_free_secret(key);
    return code;
}

static bool
parse_arguments(int argc, char **argv, struct arguments *ret_arguments)
{
    if (!read_options(argc, argv, ret_arguments))
        return false;
    if (ret_arguments->backup.file != NULL)
        return has_valid_backup_arguments(ret_arguments);
    if ((ret_arguments->user != NULL && !ret_arguments->is_check) ||
        (ret_arguments->is_here && !ret_arguments->is_value_check))
        return false;
    if (ret_arguments->data.is_forced && ret_arguments->data.backup_file == NULL)
        return false;
    if (ret_arguments->data.index != 0)
        return ret_arguments->config != NULL && ret_arguments->data.dir == NULL;
    if (ret_arguments->data.is_rejoin)
        return false;
    return ret_arguments->config != NULL || ret_arguments->data.dir != NULL;
}

static int
open_log(const struct config *c)
{
    if (c->log_file[0] == '\0')
        return STDERR_FILENO;
    int fd = log_relay_open_file(c->log_file);
    if (fd < 0)
        log_event(LOG_ERROR, "log.unwritable", "file=%s detail=%s consequence=exiting",
                  log_quote(c->log_file), log_quote(strerror(errno)));
    return fd;
}

/* If an assertion fails while a committed entry is applied, every restart would fail in
 * the same way. This hook logs which entry it is and how to skip it, and exits. */
static void
assertion_failed_cb(void *ctx, const char *assertion)
{
    struct node *n = ctx;
    const struct state *s = replica_state(n->replica);
    struct apply_position at = s->applying;
    char consequence[400];
    if (at.index == 0)
        return;
    if (at.is_unknown || s->is_early)
        (void)snprintf(consequence, sizeof consequence,
                       "exiting; %s version of Holdfast wrote this entry: run that version",
                       at.is_unknown ? "a newer" : "an earlier");
    else
        (void)snprintf(consequence, sizeof consequence,
                       "exiting; unless another version of Holdfast wrote this entry, run "
                       "'holdfastctl data check %.200s', then 'holdfastctl data skip-record' as "
                       "described under SKIPPING A LOG RECORD in holdfast-cluster(7)",
                       n->config->data_dir);
    log_event(LOG_ERROR, "raft.apply_failed", "index=%llu record=%u assertion=%s consequence=%s",
              (unsigned long long)at.index, at.record, log_quote(assertion),
              log_quote(consequence));
    _exit(1);
}

/* Writes the first entry of a new cluster to the closed data directory. Logs the result and returns
 * true on success. */
static bool
found_cluster(const struct config *c)
{
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
    struct disk_error error;
    config_cluster_id(c, cluster_id);
    enum status st =
        disk_init_from_blank(c->data_dir, c->node_id, cluster_id, &c->initial_cluster, &error);
    if (st != ST_OK)
        log_event(LOG_ERROR, "disk.refused", "status=%s detail=%s", log_quote(status_name(st)),
                  log_quote(error.text));
    else
        log_event(LOG_INFO, "bootstrap.founded", "members=%u detail=%s",
                  (unsigned)c->initial_cluster.count,
                  log_quote("no member has data, so this node starts a new cluster"));
    return st == ST_OK;
}

/* Opens, runs and closes the node. Returns the exit code, or -1 if the node must start
 * again because it has quarantined its data or has a reason in enum node_restart. dev is NULL
 * without --dev. */
static int
run_once(struct config *c, struct dev *dev, bool has_log_file)
{
    struct log_failure failure = {.status = ST_OK};
    struct node *n = NULL;
    int code = 1;
    bool is_started = node_open(c, &failure, &n) == ST_OK;
    if (is_started) {
        assert_hook_set(assertion_failed_cb, n);
        if (dev != NULL)
            dev_attach(dev, n);
        definitions_begin(n);
        code = node_run(n);
        if (!definitions_end(n))
            code = 1;
        if (dev != NULL)
            dev_detach(dev);
        assert_hook_set(NULL, NULL);
        const struct bootstrap next = n->bootstrap;
        node_close(n);
        if (next.restart == NODE_RESTART_RECOVER)
            recover_standby(c, &next.recovery, &next.recovered_by);
        if (next.restart != NODE_RESTART_NONE)
            return next.restart != NODE_RESTART_FOUND || found_cluster(c) ? -1 : 1;
    }
    if (failure.status != ST_OK && rejoin_try(c, &failure) == ST_OK)
        return -1;
    if (!is_started && has_log_file) {
        log_relay_bypass();
        log_init(STDERR_FILENO, c->node_id, c->log_level);
        log_event(LOG_ERROR, "node.not_started", "log=%s", log_quote(c->log_file));
    }
    return code;
}

static int
run_node(struct config *c, struct dev *dev)
{
    uint64_t keys[2];
    log_set_format(c->log_format);
    crash_init();
    int fd = open_log(c);
    if (fd < 0)
        return 1;
    log_init(fd, c->node_id, c->log_level);
    process_raise_fd_limit();
    if (RAND_bytes((unsigned char *)keys, sizeof keys) != 1)
        return 1;
    map_seed(keys[0], keys[1]);
    (void)signal(SIGPIPE, SIG_IGN);
    int error = log_relay_start(fd, fd != STDERR_FILENO ? c->log_file : NULL);
    if (error != 0) {
        log_event(LOG_ERROR, "node.no_thread", "name=log detail=%s", log_quote(strerror(error)));
        return 1;
    }
    int code;
    do { /* DISK_QUARANTINES_PER_HOUR bounds the restarts. */
        code = run_once(c, dev, fd != STDERR_FILENO);
    } while (code < 0);
    log_relay_flush();
    return code;
}

/* Runs a configured node as its user. That user controls one-time-admin-key-file, so root does
 * not read the file. */
static int
run_configured(struct config *c)
{
    char error[512];
    if (!config_user_enter_node(c))
        return 1;
    if (c->one_time_key_file != NULL && c->initial_admin_key == NULL &&
        (access(c->one_time_key_file, F_OK) == 0 || errno != ENOENT)) {
        c->initial_admin_key = config_read_key_file(c->one_time_key_file, error, sizeof error);
        if (c->initial_admin_key == NULL) {
            log_event(LOG_ERROR, "config.refused", "detail=%s consequence=exiting",
                      log_quote(error));
            return 1;
        }
    }
    return run_node(c, NULL);
}

static int
run_dev(int argc, char **argv)
{
    struct dev *dev = NULL;
    struct config *c = NULL;
    int code = dev_open(argc, argv, &dev, &c);
    return dev == NULL ? code : dev_close(dev, run_node(c, dev));
}

/* Returns true if the value of --config names a configuration that nobody has created. */
static bool
is_unconfigured(const char *config)
{
    if (strcmp(config, CONFIG_ENVIRONMENT) == 0)
        return getenv("HOLDFAST_NODE_ID") == NULL;
    return access(config, F_OK) != 0 && errno == ENOENT;
}

/* Reports a configuration error as a log event when starting a node, and as plain text
 * for an offline command. Returns the exit code. The systemd unit does not restart a node after
 * status 2, so a file that cannot be read yet has status 1. */
static int
report_config_error(const struct arguments *a, enum status st, const char *error)
{
    bool is_offline = a->is_value_check || a->is_check || a->is_init || a->is_join ||
                      a->is_recovery || a->data.dir != NULL || a->data.index != 0 ||
                      a->backup.file != NULL;
    if (a->is_value_check) /* holdfastctl reports the error, without the temporary file's name. */
        (void)fputs(error + strcspn(error, " ") + 1, stdout);
    else if (is_offline)
        (void)fprintf(stderr, "holdfastd: %s\n", error);
    else
        log_event(LOG_ERROR, "config.refused", "detail=%s consequence=exiting", log_quote(error));
    return !is_offline && st == ST_INVALID ? 2 : 1;
}

/* Completes --check-values after the configuration has been read. holdfastctl reports the errors. */
static int
check_values(const struct arguments *a, const struct config *c)
{
    struct bytes errors = {0};
    bool is_valid =
        config_listen_check(c, a->is_here ? LISTEN_CHECK_MACHINE : LISTEN_CHECK_VALUES, &errors);
    if (!is_valid)
        (void)fwrite(errors.data, 1, errors.size, stdout);
    bytes_fini(&errors);
    return is_valid ? 0 : 1;
}

static int
print_openapi(void)
{
    struct bytes text = {0};
    openapi_write(&text);
    size_t written = fwrite(text.data, 1, text.size, stdout);
    bool is_complete = written == text.size && fflush(stdout) == 0;
    bytes_fini(&text);
    return is_complete ? 0 : 1;
}

/* Judges a token that config_read() has taken as it is. A cluster can never change its token, so a
 * node that has data or joins a cluster keeps any. */
static enum status
check_new_token(const struct config *c, char *error, size_t error_size)
{
    const char *mistake = secret_find_error(slice_from_text(c->cluster_token), false);
    if (mistake == NULL || !file_is_empty_dir(c->data_dir))
        return ST_OK;
    (void)snprintf(error, error_size,
                   "%s: cluster-token: %s. If a cluster already has this token, use 'holdfastctl "
                   "cluster join'",
                   c->file, mistake);
    return ST_INVALID;
}

int
main(int argc, char **argv)
{
    struct arguments arguments = {0};
    struct config *c = NULL;
    char error[512] = "";
    crash_log_init();
    if (argc == 2 && strcmp(argv[1], "--version") == 0) {
        (void)printf("holdfastd %s\n", version_text());
        return 0;
    }
    if (argc == 2 && strcmp(argv[1], "--openapi") == 0)
        return print_openapi();
    if (argc >= 2 && strcmp(argv[1], "--dev") == 0)
        return run_dev(argc - 1, argv + 1);
    if (!parse_arguments(argc, argv, &arguments)) {
        (void)fputs(USAGE, stderr);
        if (argc == 1)
            (void)fputs(SETUP_HINT "\n", stderr);
        return 2;
    }
    umask(077);
    enum status st =
        arguments.config != NULL ? config_read(arguments.config, error, sizeof error, &c) : ST_OK;
    if (c != NULL && !arguments.is_join && (st = check_new_token(c, error, sizeof error)) != ST_OK)
        config_free(c);
    if (st != ST_OK) {
        if (is_unconfigured(arguments.config))
            (void)snprintf(error + strlen(error), sizeof error - strlen(error), ". " SETUP_HINT);
        return report_config_error(&arguments, st, error);
    }
    int code = 0;
    arguments.data.config = c;
    if (arguments.data.index != 0 && c != NULL)
        arguments.data.dir = c->data_dir;
    if (arguments.backup.file != NULL)
        code = run_backup(&arguments, c);
    else if (arguments.data.index != 0)
        code = data_skip_record(&arguments.data);
    else if (arguments.data.backup_file != NULL)
        code = data_backup(&arguments.data);
    else if (arguments.data.dir != NULL)
        code = arguments.is_repair ? data_repair(&arguments.data) : data_check(&arguments.data);
    else if (arguments.is_init)
        code = init_data(c, arguments.data.is_json);
    else if (arguments.is_join)
        code = join_cluster(c, arguments.invite, arguments.data.is_json);
    else if (arguments.is_recovery)
        code = recover(&arguments.data);
    else if (arguments.is_value_check && c != NULL)
        code = check_values(&arguments, c);
    else if (c != NULL)
        code = arguments.is_check ? config_check(c, arguments.user) : run_configured(c);
    config_free(c);
    return code;
}
