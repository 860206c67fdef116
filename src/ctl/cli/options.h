/* Options: the one table of what holdfastctl understands, and the reader of a command
 * line. Which command accepts which option stands in table.c. */
#ifndef HF_CTL_CLI_OPTIONS_H
#define HF_CTL_CLI_OPTIONS_H

#include "ctl/cli/output.h"

/* Every option, in the order of help and completions: X(ID, type, field in struct options,
 * name, what help calls its value, least and most of a number, who has it, help).
 *
 * Types: FLAG, TEXT, FILE (a text that shells complete as a file's name) and NUMBER.
 * A value "a|b" is one of these; "A,..." and "A ..." are lists, also when it is given
 * more than once.
 * Who has it: OWN, the command here; NODE, the node to which the command line goes; ALL,
 * every command. */
/* clang-format off */
#define OPTIONS(X) \
    X(JSON, FLAG, is_json, "json", NULL, 0, 0, ALL, "one JSON document on standard output") \
    X(SOCKET, FILE, socket, "socket", "FILE", 0, 0, OWN, "control socket of a node") \
    X(TIMEOUT, NUMBER, timeout_secs, "timeout", "SECS", 1, 86400, OWN, "how long to wait for an answer (10)") \
    X(URL, TEXT, url, "url", "URL,...", 0, 0, OWN, "wss:// or https://HOST:PORT of each node") \
    X(LOGIN_FILE, FILE, login_file, "login-file", "FILE", 0, 0, OWN, "what queue create or login rotate printed") \
    X(KEY_FILE, FILE, key_file, "key-file", "FILE", 0, 0, OWN, "for https: what key create printed") \
    X(CA, FILE, ca, "ca", "FILE", 0, 0, OWN, "certificate authority of the server") \
    X(HOST, TEXT, host, "host", "NAME", 0, 0, OWN, "the server's host name, if URL has another") \
    X(CONTEXT, TEXT, context, "context", "NAME", 0, 0, OWN, "address and secrets kept by context set") \
    X(YES, FLAG, is_sure, "yes", NULL, 0, 0, OWN, "do not ask") \
    X(DRY_RUN, FLAG, is_dry_run, "dry-run", NULL, 0, 0, NODE, "say what would be done, and do nothing") \
    X(CONFIG, FILE, config, "config", "FILE", 0, 0, OWN, "configuration of the node") \
    X(TOPIC, TEXT, topic, "topic", "NAME", 0, 0, NODE, "the topic") \
    X(SUBSCRIPTION, TEXT, subscription, "subscription", "NAME", 0, 0, NODE, "the subscription") \
    X(KINDS, TEXT, kinds, "kinds", "KIND,...", 0, 0, NODE, "only messages of these kinds; empty: all") \
    X(PREFIX, TEXT, prefix, "prefix", "PATH", 0, 0, NODE, "only paths that begin so; empty: all") \
    X(FROM, TEXT, from, "from", "TIME", 0, 0, NODE, "like 2026-11-09T10:00Z, or 2h ago") \
    X(TO, TEXT, to, "to", "TARGET", 0, 0, NODE, "the node, or the queue, that takes over") \
    X(RATE, NUMBER, rate, "rate", "N", 1, 1000000, NODE, "so many messages a second at most") \
    X(TIER, TEXT, tier, "tier", "standard|dev", 0, 0, NODE, "size of the queue") \
    X(ALL, FLAG, is_all, "all", NULL, 0, 0, NODE, "all of them") \
    X(COUNT, NUMBER, count, "count", "N", 1, 1000000000, NODE, "so many of them, and no more") \
    X(FILTER, TEXT, filter, "filter", "NAME=VALUE,...", 0, 0, NODE, "only those that fit") \
    X(QUEUE, TEXT, queue, "queue", "NAME", 0, 0, NODE, "the queue") \
    X(NO_WAIT, FLAG, has_no_wait, "no-wait", NULL, 0, 0, NODE, "do not wait until it is done") \
    X(CLOSE, FLAG, is_close, "close", NULL, 0, 0, NODE, "close the connections that use it, too") \
    X(KEEP, NUMBER, keep_secs, "keep", "SECS", 1, 1000000000, NODE, "the old password is good for so long, too") \
    X(ALLOW, TEXT, allow, "allow", "QUEUES:RIGHT,... ...", 0, 0, NODE, "what the key may do") \
    X(WITH_ARCHIVE, FLAG, has_archive, "with-archive", NULL, 0, 0, OWN, "with the archives of the topics") \
    X(NO_SECRETS, FLAG, has_no_secrets, "no-secrets", NULL, 0, 0, OWN, "leave out the secrets of access keys") \
    X(INDEX, NUMBER, index, "index", "N", 1, 1000000000000000000, OWN, "the log entry that data check names") \
    X(REJOIN, FLAG, is_rejoin, "rejoin", NULL, 0, 0, OWN, "quarantine the data if its snapshot includes the entry") \
    X(INVITE, FILE, invite, "invite", "FILE", 0, 0, OWN, "what cluster invite printed") \
    X(CA_CERT, FILE, ca_cert, "ca-cert", "FILE", 0, 0, OWN, "certificate of the authority") \
    X(CA_KEY, FILE, ca_key, "ca-key", "FILE", 0, 0, OWN, "key of the authority") \
    X(OUT, FILE, out, "out", "FILE", 0, 0, OWN, "where to write") \
    X(DAYS, NUMBER, days, "days", "N", 1, 36500, OWN, "for how long it holds") \
    X(DNS, TEXT, dns, "dns", "NAME,...", 0, 0, OWN, "host names and addresses") \
    X(AFTER, TEXT, after, "after", "ID", 0, 0, NODE, "those after this one") \
    X(BEFORE, TEXT, before, "before", "ID", 0, 0, OWN, "those ahead of this message") \
    X(FOLLOW, FLAG, is_follow, "follow", NULL, 0, 0, OWN, "wait for new ones") \
    X(AVERAGE, FLAG, is_average, "average", NULL, 0, 0, OWN, "one line of averages") \
    X(TOTALS, FLAG, is_totals, "totals", NULL, 0, 0, OWN, "one line for the whole day") \
    X(INTERVAL, NUMBER, interval_secs, "interval", "SECS", 1, 3600, OWN, "between two looks (1)") \
    X(DURABILITY, NUMBER, durability, "durability", "0|1|2", 0, 2, OWN, "what a confirm stands for (1)") \
    X(DELAY, NUMBER, delay_secs, "delay", "SECS", 0, 172800, OWN, "until it is ready") \
    X(PRIORITY, NUMBER, priority, "priority", "N", 1, 16, OWN, "1 goes first, 16 last (8)") \
    X(TTL, NUMBER, ttl_secs, "ttl", "SECS", 1, 4294967, OWN, "until it expires") \
    X(KEY, TEXT, key, "key", "KEY", 0, 0, NODE, "the publisher's key") \
    X(KIND, TEXT, kind, "kind", "KIND", 0, 0, OWN, "for a topic: the kind of the message") \
    X(BINARY, FLAG, is_binary, "binary", NULL, 0, 0, OWN, "any bytes rather than text") \
    X(COPY, FLAG, is_copy, "copy", NULL, 0, 0, OWN, "the copy queue") \
    X(CAPACITY, NUMBER, capacity, "capacity", "N", 1, 1024, OWN, "how many may be held (256)") \
    X(NO_ACK, FLAG, has_no_ack, "no-ack", NULL, 0, 0, OWN, "leave them unacknowledged") \
    X(PUBLISHERS, NUMBER, publishers, "publishers", "N", 0, 10000, OWN, "connections that publish (4)") \
    X(SUBSCRIBERS, NUMBER, subscribers, "subscribers", "N", 0, 10000, OWN, "connections that consume (4)") \
    X(WINDOW, NUMBER, window, "window", "N", 1, 2000, OWN, "unconfirmed publishes of each (256)") \
    X(SIZE, NUMBER, size_bytes, "size", "BYTES", 0, 1000000, OWN, "of a body (1024)") \
    X(SECONDS, NUMBER, seconds, "seconds", "N", 1, 3600, OWN, "end after so long (10)") \
    X(RECONNECT, NUMBER, reconnect_secs, "reconnect", "SECS", 0, 86400, OWN, "how long after a break (60); 0: not") \
    X(HELP, FLAG, is_help, "help", NULL, 0, 0, ALL, "what there is") \
    X(VERSION, FLAG, is_version, "version", NULL, 0, 0, OWN, "the version")
/* clang-format on */

enum option_id {
#define X(id, ...) OPTION_##id,
    OPTIONS(X)
#undef X
        OPTION_IDS, /* how many; at most 64 */
};

/* OPT(TO) | OPT(TIER): a set of options. */
#define OPT(name) (UINT64_C(1) << OPTION_##name)

/* What a message is published with. */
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
    const char *name; /* without -- */
    enum option_type type;
    const char *value; /* what help calls it; NULL: flag */
    const char *help;
    size_t offset; /* of its field in struct options */
    uint64_t min;
    uint64_t max;
    enum option_reach reach;
};

#define OPTION_VALUE_FLAG   bool
#define OPTION_VALUE_TEXT   const char *
#define OPTION_VALUE_FILE   const char *
#define OPTION_VALUE_NUMBER uint64_t

struct options {
    uint64_t given; /* OPT(..) of those on the command line */
    struct ctl_state *state;
#define X(id, type, field, ...) OPTION_VALUE_##type field;
    OPTIONS(X)
#undef X
};

const struct option_info *option_info(enum option_id id);
/* The value of one that takes a number. */
uint64_t option_number(const struct options *o, enum option_id id);

/* Takes options out of argv wherever they stand, up to "--"; what is left (nouns,
 * verbs, values) is moved to the front and counted in ret_count. ret_options is filled
 * with what was read, also when it fails: ret_options->is_json is right in any case.
 * Says what is wrong (ctl_fail). */
enum ctl_exit options_parse(int argc,
                            char **argv,
                            struct ctl_state *state,
                            struct options *ret_options,
                            int *ret_count) MUST_USE;

#endif
