/* Defines and parses all holdfastctl options. table.c specifies the options that each
 * command accepts. */
#ifndef HF_CTL_CLI_OPTIONS_H
#define HF_CTL_CLI_OPTIONS_H

#include "ctl/cli/output.h"

/* Lists every option, in the order used by help and completions. A row is X(ID, type,
 * field in struct options, name, placeholder for the value, minimum, maximum, scope,
 * help).
 *
 * The type is FLAG, TEXT, FILE or NUMBER. FILE is text that shells complete as a file
 * name. The placeholder "a|b" defines a choice. "A,..." and "A ..." define lists, and
 * repeating the option appends to the list.
 *
 * The scope is OWN if holdfastctl handles the option, NODE if it is passed to the node,
 * and ALL if every command accepts it. */
/* clang-format off */
#define OPTIONS(X) \
    X(JSON, FLAG, is_json, "json", NULL, 0, 0, ALL, "print the result as JSON") \
    X(SOCKET, FILE, socket, "socket", "FILE", 0, 0, OWN, "control socket of a node") \
    X(TIMEOUT, NUMBER, timeout_secs, "timeout", "SECS", 1, 86400, OWN, "time to wait for a reply (default 10)") \
    X(URL, TEXT, url, "url", "URL,...", 0, 0, OWN, "wss:// or https://HOST:PORT of each node") \
    X(LOGIN_FILE, FILE, login_file, "login-file", "FILE", 0, 0, OWN, "output of queue create or login rotate") \
    X(KEY_FILE, FILE, key_file, "key-file", "FILE", 0, 0, OWN, "output of key create, for https") \
    X(CA, FILE, ca, "ca", "FILE", 0, 0, OWN, "certificate authority of the server") \
    X(HOST, TEXT, host, "host", "NAME", 0, 0, OWN, "server host name, if it differs from the URL") \
    X(CONTEXT, TEXT, context, "context", "NAME", 0, 0, OWN, "use a saved address and credentials") \
    X(YES, FLAG, is_sure, "yes", NULL, 0, 0, OWN, "do not ask for confirmation") \
    X(DRY_RUN, FLAG, is_dry_run, "dry-run", NULL, 0, 0, NODE, "show the effect without changing anything") \
    X(CONFIG, FILE, config, "config", "FILE", 0, 0, OWN, "configuration file of the node") \
    X(TOPIC, TEXT, topic, "topic", "NAME", 0, 0, NODE, "name of the topic") \
    X(SUBSCRIPTION, TEXT, subscription, "subscription", "NAME", 0, 0, NODE, "name of the subscription") \
    X(KINDS, TEXT, kinds, "kinds", "KIND,...", 0, 0, NODE, "only messages of these kinds (empty: all)") \
    X(PREFIX, TEXT, prefix, "prefix", "PATH", 0, 0, NODE, "only subjects with this prefix (empty: all)") \
    X(FROM, TEXT, from, "from", "TIME", 0, 0, NODE, "start, such as 2026-11-09T10:00Z or '2h ago'") \
    X(TO, TEXT, to, "to", "TARGET", 0, 0, NODE, "target node or queue") \
    X(RATE, NUMBER, rate, "rate", "N", 1, 1000000, NODE, "maximum number of messages per second") \
    X(TIER, TEXT, tier, "tier", "standard|dev", 0, 0, NODE, "set of default limits") \
    X(ALL, FLAG, is_all, "all", NULL, 0, 0, NODE, "select all messages") \
    X(COUNT, NUMBER, count, "count", "N", 1, 1000000000, NODE, "maximum number of items") \
    X(FILTER, TEXT, filter, "filter", "NAME=VALUE,...", 0, 0, NODE, "select only matching messages") \
    X(QUEUE, TEXT, queue, "queue", "NAME", 0, 0, NODE, "name of the queue") \
    X(NO_WAIT, FLAG, has_no_wait, "no-wait", NULL, 0, 0, NODE, "do not wait for completion") \
    X(CLOSE, FLAG, is_close, "close", NULL, 0, 0, NODE, "also close the role's connections") \
    X(KEEP, NUMBER, keep_secs, "keep", "SECS", 1, 1000000000, NODE, "keep the old secret valid for this long") \
    X(ALLOW, TEXT, allow, "allow", "QUEUES:RIGHT,... ...", 0, 0, NODE, "permissions of the access key") \
    X(WITH_ARCHIVE, FLAG, has_archive, "with-archive", NULL, 0, 0, OWN, "include the topic archives") \
    X(NO_SECRETS, FLAG, has_no_secrets, "no-secrets", NULL, 0, 0, OWN, "omit the secrets of access keys") \
    X(INDEX, NUMBER, index, "index", "N", 1, 1000000000000000000, OWN, "log entry reported by data check") \
    X(REJOIN, FLAG, is_rejoin, "rejoin", NULL, 0, 0, OWN, "quarantine data whose snapshot has the entry") \
    X(INVITE, FILE, invite, "invite", "FILE", 0, 0, OWN, "output of cluster invite") \
    X(CA_CERT, FILE, ca_cert, "ca-cert", "FILE", 0, 0, OWN, "certificate of the CA") \
    X(CA_KEY, FILE, ca_key, "ca-key", "FILE", 0, 0, OWN, "private key of the CA") \
    X(OUT, FILE, out, "out", "FILE", 0, 0, OWN, "output path") \
    X(DAYS, NUMBER, days, "days", "N", 1, 36500, OWN, "validity period in days") \
    X(DNS, TEXT, dns, "dns", "NAME,...", 0, 0, OWN, "host names and addresses") \
    X(AFTER, TEXT, after, "after", "ID", 0, 0, NODE, "list only items after this id") \
    X(BEFORE, TEXT, before, "before", "ID", 0, 0, OWN, "list only messages before this id") \
    X(FOLLOW, FLAG, is_follow, "follow", NULL, 0, 0, OWN, "wait for new events") \
    X(AVERAGE, FLAG, is_average, "average", NULL, 0, 0, OWN, "print one line of averages") \
    X(TOTALS, FLAG, is_totals, "totals", NULL, 0, 0, OWN, "print one line of totals for the day") \
    X(INTERVAL, NUMBER, interval_secs, "interval", "SECS", 1, 3600, OWN, "refresh interval (default 1)") \
    X(DURABILITY, NUMBER, durability, "durability", "0|1|2", 0, 2, OWN, "0 memory, 1 written (default), 2 fsynced") \
    X(DELAY, NUMBER, delay_secs, "delay", "SECS", 0, 172800, OWN, "delay before the message is delivered") \
    X(PRIORITY, NUMBER, priority, "priority", "N", 1, 16, OWN, "1 is highest, 16 is lowest (default 8)") \
    X(TTL, NUMBER, ttl_secs, "ttl", "SECS", 1, 4294967, OWN, "time until the message expires") \
    X(KEY, TEXT, key, "key", "KEY", 0, 0, NODE, "message key") \
    X(KIND, TEXT, kind, "kind", "KIND", 0, 0, OWN, "kind of the message (topics only)") \
    X(BINARY, FLAG, is_binary, "binary", NULL, 0, 0, OWN, "treat bodies as binary instead of text") \
    X(COPY, FLAG, is_copy, "copy", NULL, 0, 0, OWN, "use copy mode (broadcast)") \
    X(CAPACITY, NUMBER, capacity, "capacity", "N", 1, 1024, OWN, "maximum in-flight messages (default 256)") \
    X(NO_ACK, FLAG, has_no_ack, "no-ack", NULL, 0, 0, OWN, "do not acknowledge the messages") \
    X(PUBLISHERS, NUMBER, publishers, "publishers", "N", 0, 10000, OWN, "number of publishers (default 4)") \
    X(SUBSCRIBERS, NUMBER, subscribers, "subscribers", "N", 0, 10000, OWN, "number of consumers (default 4)") \
    X(WINDOW, NUMBER, window, "window", "N", 1, 2000, OWN, "unconfirmed publishes per publisher (256)") \
    X(SIZE, NUMBER, size_bytes, "size", "BYTES", 0, 1000000, OWN, "body size (default 1024)") \
    X(SECONDS, NUMBER, seconds, "seconds", "N", 1, 3600, OWN, "duration of the benchmark (default 10)") \
    X(RECONNECT, NUMBER, reconnect_secs, "reconnect", "SECS", 0, 86400, OWN, "time to keep reconnecting (default 60)") \
    X(HELP, FLAG, is_help, "help", NULL, 0, 0, ALL, "show help") \
    X(VERSION, FLAG, is_version, "version", NULL, 0, 0, OWN, "print the version")
/* clang-format on */

enum option_id {
#define X(id, ...) OPTION_##id,
    OPTIONS(X)
#undef X
        OPTION_IDS, /* The number of options, at most 64. */
};

/* Returns an option's bit, for sets such as OPT(TO) | OPT(TIER). */
#define OPT(name) (UINT64_C(1) << OPTION_##name)

/* The options that set the properties of a published message. */
#define MESSAGE_OPTIONS                                                                \
    (OPT(DURABILITY) | OPT(DELAY) | OPT(PRIORITY) | OPT(TTL) | OPT(KEY) | OPT(KIND) |  \
     OPT(TOPIC) | OPT(BINARY))

enum option_type {
    OPTION_TYPE_FLAG,
    OPTION_TYPE_TEXT,
    OPTION_TYPE_FILE,
    OPTION_TYPE_NUMBER,
};

enum option_reach {
    OPTION_REACH_OWN,
    OPTION_REACH_NODE,
    OPTION_REACH_ALL,
};

struct option_info {
    const char *name; /* The name without the leading "--". */
    enum option_type type;
    const char *value; /* The placeholder in help, or NULL for a flag. */
    const char *help;
    size_t offset; /* The offset of the field in struct options. */
    uint64_t min;
    uint64_t max;
    enum option_reach scope;
};

#define OPTION_VALUE_FLAG   bool
#define OPTION_VALUE_TEXT   const char *
#define OPTION_VALUE_FILE   const char *
#define OPTION_VALUE_NUMBER uint64_t

struct options {
    uint64_t given; /* The OPT() bits of the options on the command line. */
    struct ctl_state *state;
#define X(id, type, field, ...) OPTION_VALUE_##type field;
    OPTIONS(X)
#undef X
};

/* Returns the static definition of an option. */
const struct option_info *option_info(enum option_id id);

/* Returns the value of a NUMBER option. */
uint64_t option_number(const struct options *o, enum option_id id);

/* Parses the options anywhere in argv before "--". Moves the remaining arguments to the
 * front of argv and returns their number in ret_count. On failure, prints an error and
 * returns the exit code. Even then, ret_options contains the options parsed so far, and
 * its is_json is correct. */
enum ctl_exit options_parse(int argc,
                            char **argv,
                            struct ctl_state *state,
                            struct options *ret_options,
                            int *ret_count) MUST_USE;

#endif
