/* The table of holdfastctl commands and its lookup functions. */
#include "ctl/table.h"

#include "ctl/commands/admin.h"
#include "ctl/commands/commands.h"
#include "ctl/run.h"
#include "ctl/transport/context.h"

#include <string.h>

/* The options of each transport. */
#define TARGET_OPTIONS (OPT(URL) | OPT(CA) | OPT(HOST) | OPT(CONTEXT) | OPT(TIMEOUT))
#define SOCKET_OPTIONS (TARGET_OPTIONS | OPT(SOCKET) | OPT(KEY_FILE))
#define WSS_OPTIONS    (TARGET_OPTIONS | OPT(LOGIN_FILE))

static const struct ctl_noun NOUNS[] = {
    {"cluster", "inspect the cluster and manage its members and leader"},
    {"queue", "create, list, show, change and delete queues"},
    {"topic", "manage topics, which archive messages and copy them to subscriptions"},
    {"subscription", "manage queues that receive a topic's messages"},
    {"replay", "deliver archived messages to a subscription again"},
    {"archive", "inspect and maintain the archive files of topics"},
    {"data", "manage the data directory of a stopped node"},
    {"msg", "inspect and change the messages of a queue"},
    {"dlq", "inspect, redrive and delete dead letters"},
    {"task", "manage background redrives, moves and replays"},
    {"audit", "show the log of administrative changes"},
    {"notifications", "show events such as new dead letters and archive losses"},
    {"session", "manage connected and saved consumer sessions"},
    {"login", "manage the credentials of a queue"},
    {"key", "manage access keys for SQS, SMQ, AMQP and the admin port"},
    {"cfg", "show and change settings as a queue's administrator"},
    {"stats", "show the counters of a queue"},
    {"usage", "show the resource usage of a queue"},
    {"backup", "create and verify backups"},
    {"restore", "create a new cluster from a backup"},
    {"cert", "create and inspect TLS certificates"},
    {"pub", "publish messages"},
    {"sub", "print messages and acknowledge them"},
    {"bench", "measure throughput and latency"},
    {"problems", "list current problems and how to fix them"},
    {"top", "watch nodes and queues"},
    {"context", "manage saved addresses and credentials"},
    {"help", "show help"},
    {NULL, NULL},
};

/* clang-format off */
static const struct ctl_command COMMANDS[] = {
    {.noun = "cluster", .verb = "status", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "show this node's role and log position"},
    {.noun = "cluster", .verb = "leader", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "print the leader's id"},
    {.noun = "cluster", .verb = "digest", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "print a digest of this node's state"},
    {.noun = "cluster", .verb = "step-down", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(TO), .help = "transfer leadership to another node"},
    {.noun = "cluster", .verb = "members", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "list the members of the cluster", .run_cb = ctl_cluster_members},
    {.noun = "cluster", .verb = "add", .arguments = "ID [HOST:PORT]", .min_args = 1, .max_args = 2, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(NO_WAIT), .help = "add a node and wait until it is a voter",
     .run_cb = ctl_cluster_add},
    {.noun = "cluster", .verb = "remove", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(NO_WAIT) | OPT(YES), .help = "remove a node from the cluster",
     .question = "Remove node %s? It cannot rejoin with its current data.", .run_cb = ctl_cluster_remove},
    {.noun = "cluster", .verb = "replace", .arguments = "OLD-ID NEW-ID HOST:PORT", .min_args = 3, .max_args = 3,
     .transports = ON_SOCKET, .permission = PERMISSION_NODE, .options = OPT(YES), .help = "replace a member with a new node",
     .question = "Replace node %s?", .run_cb = ctl_cluster_replace},
    {.noun = "cluster", .verb = "invite", .arguments = "ID HOST:PORT", .min_args = 2, .max_args = 2, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(CA_CERT) | OPT(CA_KEY) | OPT(OUT),
     .help = "create an invitation file for a new node", .run_cb = ctl_cluster_invite},
    {.noun = "cluster", .verb = "join", .arguments = "", .transports = ON_MACHINE, .options = OPT(CONFIG) | OPT(INVITE),
     .help = "create the data directory of a joining node", .run_cb = ctl_cluster_join},
    {.noun = "cluster", .verb = "recover", .arguments = "", .transports = ON_MACHINE, .options = OPT(CONFIG) | OPT(YES),
     .help = "continue as a single node after quorum loss", .run_cb = ctl_cluster_recover},
    {.noun = "cluster", .verb = "format-version", .arguments = "[N]", .max_args = 1, .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "show or raise the cluster's format version"},

    {.noun = "queue", .verb = "create", .arguments = "NAME [SETTING=VALUE...]", .min_args = 1, .max_args = -1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(TIER), .help = "create a queue and print its logins once"},
    {.noun = "queue", .verb = "list", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "list all queues with their counters", .run_cb = ctl_queue_list},
    {.noun = "queue", .verb = "show", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .help = "show a queue's counters and settings"},
    {.noun = "queue", .verb = "set", .arguments = "NAME SETTING=VALUE...", .min_args = 2, .max_args = -1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .help = "change limits and other settings of a queue"},
    {.noun = "queue", .verb = "delete", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(YES), .help = "delete a queue with all its messages",
     .question = "Delete the queue %s with all its messages?"},

    {.noun = "topic", .verb = "create", .arguments = "NAME [SETTING=VALUE...]", .min_args = 1, .max_args = -1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(TIER),
     .help = "create a topic and print its logins once"},
    {.noun = "topic", .verb = "list", .arguments = "",
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "list all topics with their archive sizes", .run_cb = ctl_topic_list},
    {.noun = "topic", .verb = "show", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "show a topic's archive and settings"},
    {.noun = "topic", .verb = "set", .arguments = "NAME SETTING=VALUE...", .min_args = 2, .max_args = -1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "change settings of a topic"},
    {.noun = "topic", .verb = "delete", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(YES),
     .help = "delete a topic with its archive", .question = "Delete the topic %s with its archive?"},

    {.noun = "subscription", .verb = "create", .arguments = "NAME [SETTING=VALUE...]", .min_args = 1, .max_args = -1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(TOPIC) | OPT(KINDS) | OPT(PREFIX) | OPT(FROM) | OPT(TIER),
     .help = "create a subscription and print its logins"},
    {.noun = "subscription", .verb = "list", .arguments = "",
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(TOPIC),
     .help = "list subscriptions with lag and dead letters", .run_cb = ctl_subscription_list},
    {.noun = "subscription", .verb = "show", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "show the filter, recent tasks and settings"},
    {.noun = "subscription", .verb = "set", .arguments = "NAME [SETTING=VALUE...]", .min_args = 1, .max_args = -1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(KINDS) | OPT(PREFIX),
     .help = "change a subscription's settings or filter"},
    {.noun = "subscription", .verb = "pause", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "stop adding messages and cancel its tasks"},
    {.noun = "subscription", .verb = "resume", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "resume and catch up from the archive"},
    {.noun = "subscription", .verb = "delete", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(YES),
     .help = "delete a subscription with all its messages",
     .question = "Delete the subscription %s with its messages and dead letters?"},

    {.noun = "replay", .verb = "start", .arguments = "",
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .options = OPT(SUBSCRIPTION) | OPT(FROM) | OPT(TO) | OPT(KEY) | OPT(RATE) | OPT(DRY_RUN) | OPT(NO_WAIT),
     .help = "deliver a time range from the archive again", .to_help = "exclusive end of the range (default now)", .run_cb = ctl_replay_start},
    {.noun = "replay", .verb = "list", .arguments = "",
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(SUBSCRIPTION),
     .help = "list the recent replays of each subscription", .run_cb = ctl_replay_list},
    {.noun = "replay", .verb = "show", .arguments = "ID", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "show a replay's progress or failure"},
    {.noun = "replay", .verb = "watch", .arguments = "ID", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "show a replay's progress until it ends", .run_cb = ctl_replay_watch},
    {.noun = "replay", .verb = "cancel", .arguments = "ID", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "stop a replay without undoing it"},

    {.noun = "archive", .verb = "status", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "show archive sizes and missing segments"},
    {.noun = "archive", .verb = "verify", .arguments = "[TOPIC]", .max_args = 1, .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(FROM) | OPT(TO), .help = "verify this node's files and print hashes",
     .to_help = "exclusive end of the range (default now)"},
    {.noun = "archive", .verb = "find", .arguments = "TOPIC", .min_args = 1, .max_args = 1, .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(FROM) | OPT(TO) | OPT(KEY) | OPT(AFTER) | OPT(COUNT), .help = "list archived messages by time and key",
     .to_help = "exclusive end of the range (default now)", .count_help = "maximum messages, up to 5000 (default 100)"},
    {.noun = "archive", .verb = "drop", .arguments = "FILE", .min_args = 1, .max_args = 1, .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(DRY_RUN) | OPT(YES), .help = "delete a segment and all older segments",
     .question = "Drop %s and all older segments of its topic, on every node?"},

    {.noun = "data", .verb = "init", .arguments = "", .transports = ON_MACHINE, .options = OPT(CONFIG),
     .help = "create a node's data directory", .run_cb = ctl_data_init},
    {.noun = "data", .verb = "check", .arguments = "DIR", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(CONFIG), .help = "check a stopped node's data directory", .run_cb = ctl_data_check},
    {.noun = "data", .verb = "repair", .arguments = "DIR", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(CONFIG) | OPT(YES), .help = "repair data that no peer can restore",
     .run_cb = ctl_data_repair},
    {.noun = "data", .verb = "skip-record", .arguments = "", .transports = ON_MACHINE,
     .options = OPT(CONFIG) | OPT(INDEX) | OPT(REJOIN) | OPT(YES),
     .help = "skip a log record that no node can apply", .run_cb = ctl_data_skip_record},

    {.noun = "msg", .verb = "list", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(COUNT) | OPT(AFTER) | OPT(BEFORE), .help = "list waiting, in-flight and delayed messages",
     .count_help = "maximum number of messages (default 100)", .run_cb = ctl_msg_list, .wss_cb = ctl_msg_list},
    {.noun = "msg", .verb = "get", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "show a message with its body", .run_cb = ctl_msg_get, .wss_cb = ctl_msg_get},
    {.noun = "msg", .verb = "add", .arguments = "BODY", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | MESSAGE_OPTIONS, .help = "publish a message", .run_cb = ctl_msg_add, .wss_cb = ctl_msg_add},
    {.noun = "msg", .verb = "delete", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(YES), .help = "delete a message",
     .question = "Delete the message %s?", .run_cb = ctl_msg_delete, .wss_cb = ctl_msg_delete},
    {.noun = "msg", .verb = "purge", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(ALL) | OPT(COUNT) | OPT(FILTER) | OPT(DRY_RUN) | OPT(YES),
     .help = "delete waiting messages, or all with --all",
     .question = "Delete the messages of the queue?", .question_cb = ctl_msg_purge_question,
     .count_help = "maximum number of messages, oldest first",
     .filter_help = "key=KEY selects messages by message key",
     .wss_cb = ctl_msg_purge},
    {.noun = "msg", .verb = "move", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(QUEUE) | OPT(TO) | OPT(FILTER) | OPT(RATE) | OPT(NO_WAIT),
     .help = "move messages to their source queue or --to",
     .filter_help = "key=KEY selects messages by message key", .run_cb = ctl_task_move},
    {.noun = "msg", .verb = "history", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS,
     .permission = PERMISSION_ADMIN, .options = OPT(QUEUE), .help = "show the history of a message",
     .wss_cb = ctl_msg_history},

    {.noun = "dlq", .verb = "list", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(COUNT) | OPT(AFTER) | OPT(BEFORE) | OPT(FILTER), .help = "list dead letters with reason and time",
     .count_help = "maximum number of messages (default 100)",
     .filter_help = "reason=nack|moved|damaged|attempts,older=SECS,key=KEY", .run_cb = ctl_dlq_list, .wss_cb = ctl_dlq_list},
    {.noun = "dlq", .verb = "get", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "show a dead letter with its body", .run_cb = ctl_dlq_get, .wss_cb = ctl_dlq_get},
    {.noun = "dlq", .verb = "move", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "move a message to the dead-letter queue", .run_cb = ctl_dlq_move, .wss_cb = ctl_dlq_move},
    {.noun = "dlq", .verb = "delete", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(YES), .help = "delete a dead letter",
     .question = "Delete the dead letter %s?", .run_cb = ctl_dlq_delete, .wss_cb = ctl_dlq_delete},
    {.noun = "dlq", .verb = "redrive", .arguments = "[ID]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(ALL) | OPT(COUNT) | OPT(FILTER) | OPT(DRY_RUN) | OPT(RATE) | OPT(NO_WAIT),
     .help = "return dead letters to their queue",
     .count_help = "maximum number of messages, oldest first",
     .filter_help = "reason=nack|moved|damaged|attempts,older=SECS,key=KEY",
     .run_cb = ctl_task_redrive, .wss_cb = ctl_dlq_redrive},
    {.noun = "dlq", .verb = "purge", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(COUNT) | OPT(FILTER) | OPT(DRY_RUN) | OPT(YES), .help = "delete dead letters",
     .question = "Delete the dead letters of the queue?", .question_cb = ctl_dlq_purge_question,
     .count_help = "maximum number of messages, oldest first",
     .filter_help = "reason=nack|moved|damaged|attempts,older=SECS,key=KEY",
     .wss_cb = ctl_dlq_purge},

    {.noun = "task", .verb = "list", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .options = OPT(QUEUE), .help = "list the recent tasks of each queue", .run_cb = ctl_task_list},
    {.noun = "task", .verb = "show", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS,
     .permission = PERMISSION_BY_NAME, .help = "show a task's progress or failure"},
    {.noun = "task", .verb = "watch", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS,
     .permission = PERMISSION_BY_NAME, .help = "show a task's progress until it ends", .run_cb = ctl_task_watch},
    {.noun = "task", .verb = "cancel", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS,
     .permission = PERMISSION_BY_NAME, .help = "stop a task without undoing it"},

    {.noun = "audit", .arguments = "[NAME]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(FROM) | OPT(TO) | OPT(AFTER) | OPT(COUNT) | OPT(RECONNECT), .is_stream = true,
     .help = "print the audit log, oldest first", .to_help = "list only events before this time",
     .run_cb = ctl_audit, .wss_cb = ctl_audit},

    {.noun = "notifications", .arguments = "[NAME]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(FROM) | OPT(TO) | OPT(AFTER) | OPT(COUNT) | OPT(RECONNECT) | OPT(FOLLOW), .is_stream = true,
     .help = "print notifications, oldest first", .to_help = "list only events before this time",
     .run_cb = ctl_notifications, .wss_cb = ctl_notifications},

    {.noun = "session", .verb = "list", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(QUEUE), .help = "list sessions and their in-flight counts", .run_cb = ctl_session_list},
    {.noun = "session", .verb = "end", .arguments = "NUMBER", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(QUEUE) | OPT(YES), .help = "end a session and requeue its messages",
     .question = "End session %s?"},

    {.noun = "login", .verb = "list", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(QUEUE), .help = "list usernames and their connection counts", .run_cb = ctl_login_list},
    {.noun = "login", .verb = "rotate", .arguments = "ROLE", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(QUEUE) | OPT(CLOSE) | OPT(KEEP) | OPT(YES), .help = "generate a new password and print it once",
     .question = "Generate a new password for the %s? The old one expires immediately, or after --keep seconds."},

    {.noun = "key", .verb = "create", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(ALLOW), .help = "create an access key and print its secret"},
    {.noun = "key", .verb = "self", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "show the current access key's permissions"},
    {.noun = "key", .verb = "list", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "list access keys and their permissions", .run_cb = ctl_key_list},
    {.noun = "key", .verb = "rotate", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(KEEP) | OPT(YES), .help = "generate a new secret and print it once",
     .question = "Generate a new secret for the key %s? The old one expires immediately, or after --keep seconds."},
    {.noun = "key", .verb = "delete", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(YES), .help = "delete an access key",
     .question = "Delete the key %s? Clients that use it will be rejected."},

    {.noun = "cfg", .verb = "get", .arguments = "[NAME]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "show one setting or all settings", .run_cb = ctl_cfg_get, .wss_cb = ctl_cfg_get},
    {.noun = "cfg", .verb = "set", .arguments = "NAME=VALUE...", .min_args = 1, .max_args = -1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "change settings atomically", .run_cb = ctl_cfg_set, .wss_cb = ctl_cfg_set},

    {.noun = "stats", .verb = "live", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "show the current counters", .run_cb = ctl_stats_live, .wss_cb = ctl_stats_live},
    {.noun = "stats", .verb = "day", .arguments = "[DATE]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(AVERAGE), .help = "show counters for a UTC day (default today)", .run_cb = ctl_stats_day, .wss_cb = ctl_stats_day},

    {.noun = "usage", .verb = "day", .arguments = "[DATE]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(TOTALS), .help = "show usage for a UTC day (default today)", .run_cb = ctl_usage_day, .wss_cb = ctl_usage_day},

    {.noun = "backup", .arguments = "FILE", .min_args = 1, .max_args = 1, .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(QUEUE) | OPT(NO_SECRETS) | OPT(WITH_ARCHIVE) | OPT(YES),
     .help = "back up all queues or one while running", .run_cb = ctl_backup},
    {.noun = "backup", .verb = "verify", .arguments = "FILE", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .help = "verify a backup and list its contents", .run_cb = ctl_backup_verify},
    {.noun = "restore", .arguments = "FILE", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(CONFIG) | OPT(QUEUE), .help = "create a data directory from a backup",
     .run_cb = ctl_restore},

    {.noun = "cert", .verb = "ca", .arguments = "DIR", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(DAYS) | OPT(YES), .help = "create a certificate authority", .run_cb = ctl_cert_ca},
    {.noun = "cert", .verb = "node", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(CA_CERT) | OPT(CA_KEY) | OPT(OUT) | OPT(DAYS) | OPT(DNS) | OPT(YES),
     .help = "create a certificate for the cluster port", .run_cb = ctl_cert_node},
    {.noun = "cert", .verb = "server", .arguments = "", .transports = ON_MACHINE,
     .options = OPT(CA_CERT) | OPT(CA_KEY) | OPT(OUT) | OPT(DAYS) | OPT(DNS) | OPT(YES),
     .help = "create a certificate for client listeners", .run_cb = ctl_cert_server},
    {.noun = "cert", .verb = "show", .arguments = "FILE", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .help = "show a certificate's purpose and expiry", .run_cb = ctl_cert_show},

    {.noun = "pub", .arguments = "[BODY | -]", .max_args = 1, .transports = ON_WSS, .permission = PERMISSION_LOGIN, .is_stream = true,
     .options = MESSAGE_OPTIONS | OPT(COPY) | OPT(COUNT) | OPT(RECONNECT),
     .help = "publish BODY, or each line of standard input",
     .count_help = "number of times to publish BODY (default 1)", .wss_cb = ctl_pub},
    {.noun = "sub", .arguments = "", .transports = ON_WSS, .permission = PERMISSION_LOGIN, .is_stream = true,
     .options = OPT(COUNT) | OPT(CAPACITY) | OPT(BINARY) | OPT(COPY) | OPT(NO_ACK) | OPT(RECONNECT),
     .help = "print messages and acknowledge them",
     .count_help = "exit after this many messages", .wss_cb = ctl_sub},
    {.noun = "bench", .arguments = "", .transports = ON_WSS, .permission = PERMISSION_LOGIN,
     .options = OPT(PUBLISHERS) | OPT(SUBSCRIBERS) | OPT(WINDOW) | OPT(SIZE) | OPT(DURABILITY) | OPT(CAPACITY) |
                OPT(COPY) | OPT(COUNT) | OPT(SECONDS) | OPT(YES),
     .help = "measure throughput and latency",
     .count_help = "total number of messages to publish", .wss_cb = ctl_bench},

    {.noun = "problems", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "list current problems and how to fix them", .run_cb = ctl_problems},
    {.noun = "top", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE, .is_stream = true,
     .options = OPT(INTERVAL) | OPT(COUNT), .help = "watch nodes and queues",
     .count_help = "exit after this many refreshes", .run_cb = ctl_top},
    {.noun = "context", .verb = "list", .arguments = "", .transports = ON_MACHINE, .help = "list all contexts",
     .run_cb = ctl_context_list},
    {.noun = "context", .verb = "show", .arguments = "[NAME]", .max_args = 1, .transports = ON_MACHINE,
     .help = "show the named or current context", .run_cb = ctl_context_show},
    {.noun = "context", .verb = "use", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .help = "select the current context", .run_cb = ctl_context_use},
    {.noun = "context", .verb = "set", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(URL) | OPT(LOGIN_FILE) | OPT(KEY_FILE) | OPT(CA) | OPT(HOST),
     .help = "create or update a context",
     .run_cb = ctl_context_set},
    {.noun = "context", .verb = "delete", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(YES), .help = "delete a context", .question = "Delete the context %s with its passwords?",
     .run_cb = ctl_context_delete},

    {.noun = "help", .arguments = "[NOUN [VERB]]", .max_args = 2, .transports = ON_MACHINE, .help = "show help for a command",
     .run_cb = ctl_help},
    {.noun = NULL},
};
/* clang-format on */

const struct ctl_command *
table_commands(void)
{
    return COMMANDS;
}

const struct ctl_noun *
table_nouns(void)
{
    return NOUNS;
}

const struct ctl_command *
table_find(int argc, char **argv, int *ret_used)
{
    const struct ctl_command *alone = NULL;
    for (const struct ctl_command *c = COMMANDS; argc > 0 && c->noun != NULL; c++) {
        if (strcmp(c->noun, argv[0]) != 0)
            continue;
        if (c->verb == NULL) {
            alone = c;
        } else if (argc > 1 && strcmp(c->verb, argv[1]) == 0) {
            *ret_used = 2;
            return c;
        }
    }
    *ret_used = alone != NULL ? 1 : 0;
    return alone;
}

bool
table_has_noun(const char *noun)
{
    for (const struct ctl_noun *n = NOUNS; n->noun != NULL; n++)
        if (strcmp(n->noun, noun) == 0)
            return true;
    return false;
}

uint64_t
table_options(const struct ctl_command *c)
{
    uint64_t set = c->options;
    for (int i = 0; i < OPTION_IDS; i++)
        if (option_info((enum option_id)i)->scope == OPTION_REACH_ALL)
            set |= UINT64_C(1) << i;
    if ((c->transports & ON_SOCKET) != 0)
        set |= SOCKET_OPTIONS;
    if ((c->transports & ON_WSS) != 0)
        set |= WSS_OPTIONS;
    return set;
}
