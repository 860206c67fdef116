/* Tests the configuration file parser. Valid files yield the expected values, and every
 * error names the file and the line. */
#include "config/config.h"
#include "offline/check_user.h"

#include "suites.h"
#include "tests/unit/temp_dir.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char VALID[] = "node-id = 2\n"
                            "cluster-token = secret\n"
                            "initial-cluster = 1=a:1,2=b:2\n"
                            "initial-cluster = 3=c:3\n"
                            "data-dir = /var/lib/holdfast\n"
                            "websocket-listen = 127.0.0.1:443,[::1]:443\n"
                            "cluster-listen = b:2\n"
                            "tls-cert = c.pem\n"
                            "tls-key = c.key\n"
                            "cluster-ca = ca.pem\n"
                            "cluster-cert = n.pem\n"
                            "cluster-key = n.key\n";

static enum status
read_bytes(const void *data, size_t count, char *error, size_t size, struct config **ret)
{
    char path[] = "/tmp/holdfast-config-XXXXXX";
    int fd = mkstemp(path);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(write(fd, data, count), (ssize_t)count);
    close(fd);
    enum status st = config_read(path, error, size, ret);
    unlink(path);
    return st;
}

static enum status
read_text(const char *text, char *error, size_t size, struct config **ret)
{
    return read_bytes(text, strlen(text), error, size, ret);
}

START_TEST(valid_config_is_read_with_defaults)
{
    char error[256] = "";
    struct config *c = NULL;
    ck_assert_int_eq(read_text(VALID, error, sizeof error, &c), ST_OK);
    ck_assert_uint_eq(c->node_id, 2);
    ck_assert_uint_eq(c->initial_cluster.count, 3);
    ck_assert_str_eq(c->initial_cluster.members[2].address, "c:3");
    ck_assert_uint_eq(c->listen[LISTENER_WEBSOCKET].count, 2);
    ck_assert_str_eq(c->listen[LISTENER_WEBSOCKET].addresses[1], "[::1]:443");
    ck_assert_str_eq(c->control_socket, "/var/lib/holdfast/control.sock");
    ck_assert_uint_eq(c->election_ms, 1000);
    ck_assert_int_eq(c->log_level, LOG_INFO);
    ck_assert_int_eq(c->log_format, LOG_LOGFMT);
    ck_assert_ptr_null(c->metrics_listen);
    config_free(c);
}
END_TEST

START_TEST(invalid_address_error_names_the_key)
{
    static const char *const lines[] = {
        "metrics-listen = 123456",           "metrics-listen = 99999",
        "metrics-listen = nonsense",         "metrics-listen = 127.0.0.1:9463x",
        "websocket-listen = 127.0.0.1:443x", "initial-cluster = 4=d:99999",
        "websocket-listen = a:1,#b:2"};
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        char text[2048];
        char error[256] = "";
        char name[32];
        struct config *c = NULL;
        snprintf(text, sizeof text, "%s%s\n", VALID, lines[i]);
        snprintf(name, sizeof name, "%.*s: invalid value", (int)strcspn(lines[i], " "), lines[i]);
        ck_assert_int_eq(read_text(text, error, sizeof error, &c), ST_INVALID);
        ck_assert_msg(strstr(error, name) != NULL, "%s: %s", lines[i], error);
    }
}
END_TEST

START_TEST(metrics_port_without_a_host_binds_to_loopback)
{
    static const char *const values[][2] = {
        {"9463", "127.0.0.1:9463"}, {"0.0.0.0:9463", "0.0.0.0:9463"}, {"[::1]:1", "[::1]:1"}};
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        char text[2048];
        char error[256] = "";
        struct config *c = NULL;
        snprintf(text, sizeof text, "%smetrics-listen = %s\nlog-format = json\n", VALID,
                 values[i][0]);
        ck_assert_int_eq(read_text(text, error, sizeof error, &c), ST_OK);
        ck_assert_str_eq(c->metrics_listen, values[i][1]);
        ck_assert_int_eq(c->log_format, LOG_JSON);
        config_free(c);
    }
}
END_TEST

START_TEST(spaces_around_list_items_are_ignored)
{
    static const char LISTS[] = "initial-cluster = 4= d:4 ,\t5=e:5\t, 6=f:6\n"
                                "websocket-listen = 10.0.0.1:1 , 10.0.0.2:2\t,h:3\n";
    char text[2048];
    char error[256] = "";
    struct config *c = NULL;
    snprintf(text, sizeof text, "%s%s", VALID, LISTS);
    ck_assert_int_eq(read_text(text, error, sizeof error, &c), ST_OK);
    ck_assert_uint_eq(c->initial_cluster.count, 6);
    ck_assert_str_eq(c->initial_cluster.members[3].address, "d:4");
    ck_assert_str_eq(c->initial_cluster.members[4].address, "e:5");
    ck_assert_uint_eq(c->listen[LISTENER_WEBSOCKET].count, 5);
    ck_assert_str_eq(c->listen[LISTENER_WEBSOCKET].addresses[2], "10.0.0.1:1");
    ck_assert_str_eq(c->listen[LISTENER_WEBSOCKET].addresses[3], "10.0.0.2:2");
    config_free(c);
}
END_TEST

START_TEST(plaintext_listener_needs_loopback_or_allow_plaintext)
{
    char text[2048];
    char error[256] = "";
    struct config *c = NULL;
    ck_assert_int_eq(read_text(VALID, error, sizeof error, &c), ST_OK);
    ck_assert_uint_eq(c->listen[LISTENER_SQS].count + c->listen[LISTENER_SQS_TLS].count, 0);
    config_free(c);
    snprintf(text, sizeof text, "%ssqs-listen = 127.0.0.1:1,[::1]:1\nsqs-tls-listen = 0.0.0.0:2\n",
             VALID);
    ck_assert_int_eq(read_text(text, error, sizeof error, &c), ST_OK);
    ck_assert_uint_eq(c->listen[LISTENER_SQS].count, 2);
    ck_assert_str_eq(c->listen[LISTENER_SQS_TLS].addresses[0], "0.0.0.0:2");
    config_free(c);
    snprintf(text, sizeof text, "%ssqs-listen = 0.0.0.0:1\nallow-plaintext = yes\n", VALID);
    ck_assert_int_eq(read_text(text, error, sizeof error, &c), ST_OK);
    ck_assert_str_eq(c->listen[LISTENER_SQS].addresses[0], "0.0.0.0:1");
    config_free(c);
}
END_TEST

START_TEST(initial_queue_setting_may_be_outside_the_setcfg_range)
{
    char text[2048];
    char error[256] = "";
    struct config *c = NULL;
    snprintf(text, sizeof text, "%smax-messages = 50\nsaved-session-timeout-secs = 2\n", VALID);
    ck_assert_int_eq(read_text(text, error, sizeof error, &c), ST_OK);
    ck_assert(c->has_setting[SETTING_MAX_MESSAGES]);
    ck_assert_uint_eq(c->settings[SETTING_MAX_MESSAGES], 50);
    ck_assert_uint_eq(c->settings[SETTING_SAVED_SESSION_TIMEOUT_SECS], 2);
    ck_assert(!c->has_setting[SETTING_MAX_TASKS]);
    config_free(c);
}
END_TEST

static const struct {
    const char *line;
    const char *what;
} BAD[] = {
    {"max-mesages = 5", ":13: unknown key 'max-mesages'"},
    {"node-id = 3", ":13: node-id is set more than once"},
    {"election-timeout-ms = fast", ":13: election-timeout-ms: invalid value 'fast'"},
    {"election-timeout-ms = 1",
     ":13: election-timeout-ms: invalid value '1': expected a duration from 100ms to"},
    {"election-timeout-ms = -1", ":13: election-timeout-ms: invalid value '-1'"},
    {"election-timeout-ms = 99999999999999999999", ":13: election-timeout-ms: invalid value"},
    {"initial-cluster = 1=d:4", ":13: initial-cluster: invalid value"},
    {"initial-cluster = x=d:4", ":13: initial-cluster: invalid value"},
    {"initial-cluster = 4=d", ":13: initial-cluster: invalid value"},
    {"websocket-listen = 443", ":13: websocket-listen: invalid value"},
    {"management-listen = 127.0.0.1:15672", ":13: unknown key 'management-listen'"},
    {"sqs-listen = 9503", ":13: sqs-listen: invalid value"},
    {"sqs-listen = 127.0.0.1:1,0.0.0.0:1", "sqs-listen: 0.0.0.0:1: a listener without TLS"},
    {"sqs-listen = [::]:1", "sqs-listen: [::]:1: a listener without TLS"},
    {"sqs-listen = localhost:1", "sqs-listen: localhost:1: a listener without TLS"},
    {"allow-plaintext = 1", ":13: allow-plaintext: invalid value '1': expected yes or no"},
    {"sqs-cors-origin = https://a b", "sqs-cors-origin: invalid value 'https://a b'"},
    {"default-queue = My queue", ":13: default-queue: invalid value 'My queue'"},
    {"sign-in-key = sso", "sign-in-key and sign-in-groups must be set together"},
    {"sign-in-key = sso:secret\nsign-in-groups = a=b", "sign-in-key: expected the id"},
    {"sign-in-key = sso\nsign-in-groups = a=b, =c", "expected GROUP=KEY"},
    {"sign-in-key = sso\nsign-in-groups = a=*:admin", "expected GROUP=KEY"},
    {"sign-in-key = sso\nsign-in-groups = a=sso\nsign-in-groups = b=c", "the proxy's own key"},
    {"default-queue = a.b", ":13: default-queue: invalid value 'a.b'"},
    {"log-level = loud", ":13: log-level: invalid value 'loud'"},
    {"log-format = xml", ":13: log-format: invalid value 'xml'"},
    {"max-tasks = 0", ":13: max-tasks: invalid value '0'"},
    {"stats-frequency-secs = 2305843009213693952",
     ":13: stats-frequency-secs: invalid value '2305843009213693952'"},
    {"max-ws-msg-len = 8388609", "expected a size from 1B to 8MiB"},
    {"[cluster]\na = b", "sections are not supported"},
    {"nonsense", ":13: expected 'key = value'"},
    {"nonsense\nmax-mesages = 5", ":13: expected 'key = value'"},
    {"max-mesages = 5\nnonsense", ":13: unknown key 'max-mesages'"},
    {"heartbeat-interval-ms = 500", "three times heartbeat-interval-ms"},
};

START_TEST(error_names_the_file_and_line)
{
    char text[2048];
    char error[256] = "";
    struct config *c = NULL;
    snprintf(text, sizeof text, "%s%s\n", VALID, BAD[_i].line);
    ck_assert_int_ne(read_text(text, error, sizeof error, &c), ST_OK);
    ck_assert_ptr_null(c);
    ck_assert_msg(strstr(error, BAD[_i].what) != NULL, "'%s' is not in '%s'", BAD[_i].what, error);
    ck_assert_msg(strstr(error, "/tmp/holdfast-config-") != NULL, "no file in '%s'", error);
}
END_TEST

START_TEST(a_missing_key_is_named)
{
    char text[2048];
    char error[256] = "";
    struct config *c = NULL;
    snprintf(text, sizeof text, "%s", strchr(VALID, '\n') + 1);
    ck_assert_int_eq(read_text(text, error, sizeof error, &c), ST_INVALID);
    ck_assert_ptr_nonnull(strstr(error, "node-id is missing"));
}
END_TEST

START_TEST(two_members_with_one_address_are_refused)
{
    char text[2048];
    char error[256] = "";
    struct config *c = NULL;
    snprintf(text, sizeof text, "%sinitial-cluster = 7=b:2\n", VALID);
    ck_assert_int_eq(read_text(text, error, sizeof error, &c), ST_INVALID);
    ck_assert_ptr_nonnull(
        strstr(error, "initial-cluster: nodes 2 and 7 have the same address b:2"));
}
END_TEST

START_TEST(cluster_name_has_a_default_and_must_be_printable)
{
    static const char *const cases[][2] = {
        {"cluster-name = Prod EU\nqueue-domain = q.example", "Prod EU"},
        {"cluster-name =\nqueue-domain = q.example", "q.example"},
        {"", "a"},
        {"cluster-name = a\x1b[0m", NULL},
        {"cluster-name = a\xff", NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char text[2048], error[256];
        struct config *c = NULL;
        snprintf(text, sizeof text, "%s%s\n", VALID, cases[i][0]);
        enum status status = read_text(text, error, sizeof error, &c);
        ck_assert_pstr_eq(status == ST_OK ? c->cluster_name : NULL, cases[i][1]);
        config_free(c);
    }
}
END_TEST

START_TEST(overlong_line_is_refused)
{
    char text[4096];
    char error[256] = "";
    struct config *c = NULL;
    char line[300];
    memset(line, 'x', sizeof line);
    line[sizeof line - 1] = '\0';
    snprintf(text, sizeof text, "%sregion = %s\n", VALID, line);
    ck_assert_int_eq(read_text(text, error, sizeof error, &c), ST_INVALID);
    ck_assert_ptr_nonnull(strstr(error, ":13: the line is too long"));
}
END_TEST

/* The text after a NUL byte would otherwise be ignored silently. */
START_TEST(a_nul_byte_is_refused_with_its_line)
{
    char text[2048];
    char error[256] = "";
    struct config *c = NULL;
    int size = snprintf(text, sizeof text, "%sregion = a.b\nlog-level = info\n", VALID);
    *strstr(text, "a.b\n") = '\0';
    ck_assert_int_eq(read_bytes(text, (size_t)size, error, sizeof error, &c), ST_INVALID);
    ck_assert_ptr_nonnull(strstr(error, ":13: the line contains a NUL byte"));
}
END_TEST

START_TEST(service_user_is_read_from_the_systemd_unit)
{
    char root[] = "/tmp/holdfast-unit-XXXXXX";
    char mine[64];
    char other[64];
    struct config_user u;
    ck_assert_ptr_nonnull(mkdtemp(root));
    snprintf(mine, sizeof mine, "%s/mine.conf", root);
    snprintf(other, sizeof other, "%s/other.conf", root);
    dir_put(root, "mine.conf", "%s", "");
    dir_put(root, "other.conf", "%s", "");
    ck_assert_int_eq(config_user_of_unit(root, mine, &u), ST_NOTFOUND);
    dir_put(root, "usr/lib/systemd/system/holdfast.service",
            "[Service]\nExecStart=/usr/sbin/holdfastd --config %s\nUser=queue\n", mine);
    ck_assert_int_eq(config_user_of_unit(root, other, &u), ST_NOTFOUND);
    ck_assert_int_eq(config_user_of_unit(root, mine, &u), ST_OK);
    ck_assert_str_eq(u.name, "queue");
    ck_assert_str_eq(u.cwd, "/");
    ck_assert_ptr_nonnull(strstr(u.reason, "/usr/lib/systemd/system/holdfast.service"));
    dir_put(root, "etc/systemd/system/holdfast.service.d/override.conf",
            "[Service]\nUser=changed\nWorkingDirectory=/srv\n");
    ck_assert_int_eq(config_user_of_unit(root, mine, &u), ST_OK);
    ck_assert_str_eq(u.name, "changed");
    ck_assert_str_eq(u.cwd, "/srv");
    dir_remove(root);
}
END_TEST

START_TEST(a_missing_file_is_named)
{
    char error[256] = "";
    struct config *c = NULL;
    ck_assert_int_eq(config_read("/nowhere/h.conf", error, sizeof error, &c), ST_NOTFOUND);
    ck_assert_ptr_nonnull(strstr(error, "/nowhere/h.conf"));
}
END_TEST

/* Reads VALID with `line` in place of its cluster-token line. */
static enum status
read_with_token(const char *line, char *error, size_t size, struct config **ret)
{
    char text[2048];
    (void)snprintf(text, sizeof text, "node-id = 2\n%s\n%s", line,
                   strstr(VALID, "initial-cluster"));
    return read_text(text, error, size, ret);
}

START_TEST(durations_and_sizes_take_units)
{
    char error[256] = "";
    struct config *c = NULL;
    const char *lines = "cluster-token = secret\nresident-bytes = 2GiB\nelection-timeout-ms = 2s\n"
                        "retention-secs = 7d\nmax-ws-msg-len = 2MiB";
    ck_assert_msg(read_with_token(lines, error, sizeof error, &c) == ST_OK, "%s", error);
    ck_assert_uint_eq(c->resident_bytes, 2u << 30);
    ck_assert_uint_eq(c->election_ms, 2000);
    ck_assert_uint_eq(c->settings[SETTING_RETENTION_SECS], 604800);
    ck_assert_uint_eq(c->settings[SETTING_MAX_WS_MSG_LEN], 2 << 20);
    config_free(c);
}
END_TEST

START_TEST(environment_replaces_the_lines_of_the_file)
{
    char error[256] = "";
    struct config *c = NULL;
    setenv("HOLDFAST_WEBSOCKET_LISTEN", "127.0.0.1:1, 127.0.0.1:2,127.0.0.1:3", 1);
    setenv("HOLDFAST_CLUSTER_TOKEN", "from-the-environment\n", 1);
    setenv("HOLDFAST_MAX_DELIVERIES", "7", 1);
    setenv("HOLDFAST_DATA_DIR", "", 1);
    setenv("HOLDFAST_PORT", "tcp://10.0.0.1:9443", 1);
    ck_assert_int_eq(read_with_token("cluster-token-file = /nowhere\nmax-deliveries = 3", error,
                                     sizeof error, &c),
                     ST_OK);
    ck_assert_uint_eq(c->listen[LISTENER_WEBSOCKET].count, 3);
    ck_assert_str_eq(c->cluster_token, "from-the-environment");
    ck_assert_uint_eq(c->settings[SETTING_MAX_DELIVERIES], 7);
    ck_assert_str_eq(c->data_dir, "/var/lib/holdfast");
    config_free(c);
    ck_assert_int_eq(config_read(CONFIG_ENVIRONMENT, error, sizeof error, &c), ST_INVALID);
    ck_assert_str_eq(error, "env: HOLDFAST_NODE_ID is missing");
    setenv("HOLDFAST_MAX_DELIVERIES", "many", 1);
    ck_assert_int_eq(read_text(VALID, error, sizeof error, &c), ST_INVALID);
    ck_assert_ptr_eq(strstr(error, "HOLDFAST_MAX_DELIVERIES: "), error);
    ck_assert_ptr_nonnull(strstr(error, ": the value is not a number of deliveries, 'auto' or "));
    unsetenv("HOLDFAST_WEBSOCKET_LISTEN");
    unsetenv("HOLDFAST_CLUSTER_TOKEN");
    unsetenv("HOLDFAST_MAX_DELIVERIES");
}
END_TEST

START_TEST(secret_is_read_from_its_file)
{
    char path[] = "/tmp/holdfast-secret-XXXXXX";
    char lines[256];
    char error[256] = "";
    struct config *c = NULL;
    int fd = mkstemp(path);
    ck_assert_int_eq(write(fd, "ops:0123456789abcdef\n", 21), 21);
    close(fd);
    (void)snprintf(lines, sizeof lines, "cluster-token-file = %s\ninitial-admin-key-file = %s",
                   path, path);
    enum status st = read_with_token(lines, error, sizeof error, &c);
    unlink(path);
    ck_assert_int_eq(st, ST_OK);
    ck_assert_str_eq(c->cluster_token, "ops:0123456789abcdef");
    ck_assert_str_eq(c->initial_admin_key, "ops:0123456789abcdef");
    config_free(c);
}
END_TEST

START_TEST(unusable_secret_is_rejected_without_showing_it)
{
    static const char *const cases[][2] = {
        {"cluster-token = change-me", ":2: cluster-token: the secret is a placeholder"},
        {"cluster-token = hunter2-CHANGE_ME", "is a placeholder"},
        {"cluster-token = ${hunter2}", "is a placeholder"},
        {"cluster-token =", "expected one line"},
        {"cluster-token-file = /dev/nowhere", "cluster-token-file: /dev/nowhere: No such file"},
        {"cluster-token-file = /dev/zero", "File too large"},
        {"cluster-token = a\ncluster-token-file = b", "cluster-token is set more than once"},
        {"initial-admin-key = ops:replace-me-hunter2-hunter2", "is a placeholder"},
        {"initial-admin-key = ops:${hunter2hunter2hunter2}", "is a placeholder"},
        {"initial-admin-key = ops:hunter2", "fewer than 16 characters"},
        {"initial-admin-key = hunter2hunter2hunter2", "expected ID:SECRET"},
        {"initial-admin-key = ops:hunter2\thunter2\thunter2", "expected ID:SECRET"},
        {"initial-cluster = 4=d:4\n \tcluster-token = ${hunter2}", ":3: cluster-token: the secret"},
        {"cluster-token hunter2==", ":2: unknown key"},
        {"hunter2==", ":2: unknown key"},
        {"initial-admin-key-file = ops:hunter2", "may be a secret): No such file"},
        {"drain-secs = 1 cluster-token = hunter2", ":2: the value contains the key cluster-token:"},
        {"drain-secs = 1cluster-token=hunter2", "contains the key cluster-token:"},
        {"max-ws-msg-len = 1\rinitial-admin-key: ops:hunter2", "has a CR without an LF"},
        {"max-ws-msg-len = 1\tinitial-admin-key: ops:hunter2",
         "contains the key initial-admin-key:"},
        {"log-file = /log HOLDFAST_CLUSTER_TOKEN=hunter2", "contains the key cluster-token:"},
        {"cluster-token-file = /cluster-token cluster-token hunter2", "contains the key"},
        {"cluster-token = a initial-admin-key = ops:hunter2", "contains the key"},
        {"hunter2 = cluster-token = hunter2", "contains the key"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char error[256] = "";
        struct config *c = NULL;
        ck_assert_int_eq(read_with_token(cases[i][0], error, sizeof error, &c),
                         strstr(cases[i][1], "No such file") != NULL ? ST_NOTFOUND : ST_INVALID);
        ck_assert_msg(strstr(error, cases[i][1]) != NULL, "%s", error);
        ck_assert_ptr_null(strstr(error, "hunter2"));
    }
}
END_TEST

START_TEST(a_secret_in_another_variable_is_not_shown)
{
    char error[256] = "";
    struct config *c = NULL;
    setenv("HOLDFAST_NODE_ID", "1 HOLDFAST_CLUSTER_TOKEN=hunter2", 1);
    ck_assert_int_eq(read_with_token("cluster-token = a", error, sizeof error, &c), ST_INVALID);
    unsetenv("HOLDFAST_NODE_ID");
    ck_assert_ptr_nonnull(strstr(error, "HOLDFAST_NODE_ID: the value contains the key"));
    ck_assert_ptr_null(strstr(error, "hunter2"));
}
END_TEST

START_TEST(a_path_or_a_key_id_may_be_named_after_a_secret)
{
    char error[256] = "";
    struct config *c = NULL;
    const char *lines =
        "cluster-token = a\ninitial-admin-key = initial-admin-key:0123456789abcdef\n"
        "one-time-admin-key-file = /cluster-token/initial-admin-key";
    ck_assert_msg(read_with_token(lines, error, sizeof error, &c) == ST_OK, "%s", error);
    config_free(c);
}
END_TEST

/* Reads VALID with a cluster-token-file that has the given contents. */
static enum status
read_with_token_file(const void *data, size_t count, char *error, size_t size, struct config **ret)
{
    char path[] = "/tmp/holdfast-secret-XXXXXX";
    char line[64];
    int fd = mkstemp(path);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(write(fd, data, count), (ssize_t)count);
    close(fd);
    (void)snprintf(line, sizeof line, "cluster-token-file = %s", path);
    enum status st = read_with_token(line, error, size, ret);
    unlink(path);
    return st;
}

START_TEST(secret_is_one_line_of_at_most_160_bytes)
{
    char secret[161];
    char error[256] = "";
    struct config *c = NULL;
    memset(secret, 'x', sizeof secret);
    ck_assert_int_eq(read_with_token_file(secret, 160, error, sizeof error, &c), ST_OK);
    ck_assert_uint_eq(strlen(c->cluster_token), 160);
    config_free(c);
    ck_assert_int_eq(read_with_token_file(secret, 161, error, sizeof error, &c), ST_INVALID);
    ck_assert_ptr_nonnull(strstr(error, "expected one line of 1 to 160 bytes"));
    ck_assert_int_eq(read_with_token_file("a\nb\n", 4, error, sizeof error, &c), ST_INVALID);
    ck_assert_ptr_nonnull(strstr(error, "expected one line of 1 to 160 bytes"));
}
END_TEST

START_TEST(secret_file_with_a_nul_byte_is_rejected)
{
    char error[256] = "";
    struct config *c = NULL;
    ck_assert_int_eq(read_with_token_file("hunter2\0b", 9, error, sizeof error, &c), ST_INVALID);
    ck_assert_ptr_nonnull(strstr(error, "the file contains a NUL byte"));
    ck_assert_ptr_null(strstr(error, "hunter2"));
}
END_TEST

Suite *
config_suite(void)
{
    Suite *s = suite_create("config");
    TCase *t = tcase_create("config");
    tcase_add_test(t, valid_config_is_read_with_defaults);
    tcase_add_test(t, metrics_port_without_a_host_binds_to_loopback);
    tcase_add_test(t, invalid_address_error_names_the_key);
    tcase_add_test(t, plaintext_listener_needs_loopback_or_allow_plaintext);
    tcase_add_test(t, spaces_around_list_items_are_ignored);
    tcase_add_test(t, initial_queue_setting_may_be_outside_the_setcfg_range);
    tcase_add_loop_test(t, error_names_the_file_and_line, 0, (int)(sizeof BAD / sizeof BAD[0]));
    tcase_add_test(t, a_missing_key_is_named);
    tcase_add_test(t, two_members_with_one_address_are_refused);
    tcase_add_test(t, overlong_line_is_refused);
    tcase_add_test(t, cluster_name_has_a_default_and_must_be_printable);
    tcase_add_test(t, a_nul_byte_is_refused_with_its_line);
    tcase_add_test(t, service_user_is_read_from_the_systemd_unit);
    tcase_add_test(t, a_missing_file_is_named);
    tcase_add_test(t, environment_replaces_the_lines_of_the_file);
    tcase_add_test(t, durations_and_sizes_take_units);
    tcase_add_test(t, secret_is_read_from_its_file);
    tcase_add_test(t, unusable_secret_is_rejected_without_showing_it);
    tcase_add_test(t, a_secret_in_another_variable_is_not_shown);
    tcase_add_test(t, a_path_or_a_key_id_may_be_named_after_a_secret);
    tcase_add_test(t, secret_is_one_line_of_at_most_160_bytes);
    tcase_add_test(t, secret_file_with_a_nul_byte_is_rejected);
    suite_add_tcase(s, t);
    return s;
}
