/* Runs holdfastctl with posix_spawn(), because a fork() would stall a node with a large state. */
#include "server/definitions.h"

#include "base/file.h"
#include "base/log.h"
#include "server/server.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define SKIP_PREFIX     "skip "
#define LINE_BYTES      512
#define LINES_PER_TICK  1000
/* A log without data has at most the first members, and the entry of a sole voter's election. */
#define EMPTY_LOG_INDEX 2

static void
close_output(struct node *n)
{
    if (n->definitions.output != NULL)
        (void)fclose(n->definitions.output);
    n->definitions.output = NULL;
}

/* Ends the loading. `error` is NULL on success. A node that stops because of the error stays
 * pending, so it never reports that it is ready. */
static void
finish(struct node *n, const char *error)
{
    const char *file = n->config->definitions;
    bool must_stop =
        error != NULL && n->stop_until_ms == 0 && replica_state(n->replica)->queue_count == 0;
    close_output(n);
    n->definitions = (struct startup_definitions){
        .is_pending = must_stop, .is_first = n->definitions.is_first, .has_failed = error != NULL};
    if (error == NULL)
        log_event(LOG_INFO, "definitions.applied", "file=%s", log_quote(file));
    else
        log_event(LOG_ERROR, "definitions.failed", "file=%s detail=%s", log_quote(file),
                  log_quote(error));
    if (must_stop)
        node_stop(n);
}

static void
start(struct node *n)
{
    const char *const argv[] = {"holdfastctl",
                                "--socket",
                                n->config->control_socket,
                                "definitions",
                                "apply",
                                "--startup",
                                "--skip-unsupported",
                                "--",
                                n->config->definitions,
                                NULL};
    int output = memfd_create("definitions", MFD_CLOEXEC);
    if (output < 0 || (n->definitions.output = fdopen(output, "r")) == NULL) {
        finish(n, strerror(errno));
        if (output >= 0)
            (void)close(output);
        return;
    }
    char path[PATH_MAX];
    posix_spawn_file_actions_t actions;
    (void)posix_spawn_file_actions_init(&actions);
    (void)posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    int error = posix_spawnp(&n->definitions.child, file_find_program(argv[0], path), &actions,
                             NULL, (char *const *)(uintptr_t)argv, environ);
    (void)posix_spawn_file_actions_destroy(&actions);
    if (error != 0)
        finish(n, error == ENOENT ? "holdfastctl is not installed" : strerror(error));
}

/* Logs the skips in a part of the command's output. Returns false at the end of the output. */
static bool
log_skips(struct node *n)
{
    char line[LINE_BYTES];
    for (unsigned i = 0; i < LINES_PER_TICK; i++) {
        if (fgets(line, sizeof line, n->definitions.output) == NULL)
            return false;
        size_t size = strcspn(line, "\n");
        for (int c = line[size]; c != '\n' && c != EOF;)
            c = getc(n->definitions.output);
        line[size] = '\0';
        if (strncmp(line, SKIP_PREFIX, strlen(SKIP_PREFIX)) == 0)
            log_event(LOG_WARN, "definitions.skipped", "file=%s detail=%s",
                      log_quote(n->config->definitions), log_quote(line + strlen(SKIP_PREFIX)));
    }
    return true;
}

/* The initial admin key must come first, because it is created only in a cluster without keys. */
static bool
may_start(const struct node *n)
{
    return n->accepts_clients && !n->definitions.must_wait && !n->bootstrap.is_incomplete &&
           (n->config->initial_admin_key == NULL ||
            replica_state(n->replica)->next_key != KEY_FIRST);
}

void
definitions_begin(struct node *n)
{
    struct rlog_status log;
    rlog_get_status(replica_rlog(n->replica), &log);
    n->definitions.is_pending = n->config->definitions != NULL;
    n->definitions.is_first = log.last_index <= EMPTY_LOG_INDEX;
}

void
definitions_tick(struct node *n)
{
    int status = -1;
    if (!n->definitions.is_pending || n->definitions.has_failed)
        return;
    if (n->definitions.output == NULL) {
        if (may_start(n))
            start(n);
        return;
    }
    if (n->definitions.child != 0) {
        if (waitpid(n->definitions.child, &status, WNOHANG) == 0)
            return;
        if (status != 0) {
            finish(n, "holdfastctl has printed the reason on standard error");
            return;
        }
        n->definitions.child = 0;
        rewind(n->definitions.output);
    }
    if (!log_skips(n))
        finish(n, NULL);
}

bool
definitions_end(struct node *n)
{
    if (n->definitions.child != 0 && kill(n->definitions.child, SIGKILL) == 0)
        (void)waitpid(n->definitions.child, NULL, 0);
    close_output(n);
    return !(n->definitions.is_pending && n->definitions.has_failed);
}
