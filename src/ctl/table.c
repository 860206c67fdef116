/* Table: the rows, and looking for one. */
#include "ctl/table.h"

#include "ctl/commands/admin.h"
#include "ctl/commands/commands.h"
#include "ctl/run.h"
#include "ctl/transport/context.h"

#include <string.h>

/* Options of the ways. */
#define PLACE_OPTIONS  (OPT(URL) | OPT(CA) | OPT(HOST) | OPT(CONTEXT) | OPT(TIMEOUT))
#define SOCKET_OPTIONS (PLACE_OPTIONS | OPT(SOCKET) | OPT(KEY_FILE))
#define WSS_OPTIONS    (PLACE_OPTIONS | OPT(LOGIN_FILE))

static const struct ctl_noun NOUNS[] = {
    {"cluster", "look at the cluster, hand leadership over"},
    {"queue", "create, list, show, change and delete queues"},
    {"topic", "names that feed subscriptions and keep an archive"},
    {"subscription", "queues that a topic feeds"},
    {"replay", "messages of the archive, again, for one subscription"},
    {"archive", "the files of the topics' archives"},
    {"data", "data directory of a stopped node"},
    {"msg", "messages of a queue"},
    {"dlq", "the dead letter queue"},
    {"task", "redrives, moves and replays that the cluster works on"},
    {"audit", "who changed what"},
    {"notifications", "dead letters, ends of runs, what archives have lost"},
    {"session", "subscribers' sessions, connected and saved"},
    {"login", "the logins of a queue"},
    {"key", "access keys, for the pull API, AMQP and the admin port"},
    {"cfg", "settings of a queue"},
    {"stats", "counters of a queue"},
    {"usage", "what a queue used"},
    {"backup", "copy the queues into a file, examine one"},
    {"restore", "a new cluster out of a backup"},
    {"cert", "certificates for those who have no authority"},
    {"pub", "publish messages"},
    {"sub", "print messages and acknowledge them"},
    {"bench", "measure rate and latency"},
    {"problems", "what is wrong now, and what to do"},
    {"top", "watch nodes and queues"},
    {"context", "addresses with logins or an access key, kept under a name"},
    {"help", "what there is"},
    {NULL, NULL},
};

/* clang-format off */
static const struct ctl_command COMMANDS[] = {
    {.noun = "cluster", .verb = "status", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "this node's part in the cluster"},
    {.noun = "cluster", .verb = "leader", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "the leader's id"},
    {.noun = "cluster", .verb = "digest", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "a digest of this node's state"},
    {.noun = "cluster", .verb = "step-down", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(TO), .help = "hand leadership over"},
    {.noun = "cluster", .verb = "members", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "who belongs to it, as the leader sees it", .run_cb = ctl_cluster_members},
    {.noun = "cluster", .verb = "add", .arguments = "ID [HOST:PORT]", .min_args = 1, .max_args = 2, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(NO_WAIT), .help = "take a node in, and wait until it is a voter",
     .run_cb = ctl_cluster_add},
    {.noun = "cluster", .verb = "remove", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(NO_WAIT) | OPT(YES), .help = "put a node out",
     .question = "Remove node %s? Its data will not be taken back.", .run_cb = ctl_cluster_remove},
    {.noun = "cluster", .verb = "replace", .arguments = "OLD-ID NEW-ID HOST:PORT", .min_args = 3, .max_args = 3,
     .transports = ON_SOCKET, .permission = PERMISSION_NODE, .options = OPT(YES), .help = "take a node in for another",
     .question = "Replace node %s?", .run_cb = ctl_cluster_replace},
    {.noun = "cluster", .verb = "invite", .arguments = "ID HOST:PORT", .min_args = 2, .max_args = 2, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(CA_CERT) | OPT(CA_KEY) | OPT(OUT),
     .help = "what a new node needs to join, in one file", .run_cb = ctl_cluster_invite},
    {.noun = "cluster", .verb = "join", .arguments = "", .transports = ON_MACHINE, .options = OPT(CONFIG) | OPT(INVITE),
     .help = "make the data directory of a new node", .run_cb = ctl_cluster_join},
    {.noun = "cluster", .verb = "recover", .arguments = "", .transports = ON_MACHINE, .options = OPT(CONFIG) | OPT(YES),
     .help = "go on alone, after a majority is lost", .run_cb = ctl_cluster_recover},
    {.noun = "cluster", .verb = "format-version", .arguments = "[N]", .max_args = 1, .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "show or raise the cluster's format version"},

    {.noun = "queue", .verb = "create", .arguments = "NAME [SETTING=VALUE...]", .min_args = 1, .max_args = -1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(TIER), .help = "make a queue and print its logins, once"},
    {.noun = "queue", .verb = "list", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "all queues with their counters", .run_cb = ctl_queue_list},
    {.noun = "queue", .verb = "show", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .help = "one queue with its counters and settings"},
    {.noun = "queue", .verb = "set", .arguments = "NAME SETTING=VALUE...", .min_args = 2, .max_args = -1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .help = "change limits and other settings of a queue"},
    {.noun = "queue", .verb = "delete", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(YES), .help = "delete a queue with all its messages",
     .question = "Delete the queue %s with all its messages?"},

    {.noun = "topic", .verb = "create", .arguments = "NAME [SETTING=VALUE...]", .min_args = 1, .max_args = -1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(TIER),
     .help = "make a topic and print its logins, once"},
    {.noun = "topic", .verb = "list", .arguments = "",
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "all topics with their archives", .run_cb = ctl_topic_list},
    {.noun = "topic", .verb = "show", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "one topic with its archive and settings"},
    {.noun = "topic", .verb = "set", .arguments = "NAME SETTING=VALUE...", .min_args = 2, .max_args = -1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "change settings of a topic"},
    {.noun = "topic", .verb = "delete", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(YES),
     .help = "delete a topic with its archive", .question = "Delete the topic %s with its archive?"},

    {.noun = "subscription", .verb = "create", .arguments = "NAME [SETTING=VALUE...]", .min_args = 1, .max_args = -1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(TOPIC) | OPT(KINDS) | OPT(PREFIX) | OPT(FROM) | OPT(TIER),
     .help = "make one and print its logins, once"},
    {.noun = "subscription", .verb = "list", .arguments = "",
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(TOPIC),
     .help = "subscriptions with lag and dead letters", .run_cb = ctl_subscription_list},
    {.noun = "subscription", .verb = "show", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "one with filter, latest runs and settings"},
    {.noun = "subscription", .verb = "set", .arguments = "NAME [SETTING=VALUE...]", .min_args = 1, .max_args = -1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(KINDS) | OPT(PREFIX),
     .help = "change its settings or its filter"},
    {.noun = "subscription", .verb = "pause", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "give it no messages, cancel its runs"},
    {.noun = "subscription", .verb = "resume", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "let it catch up from the archive"},
    {.noun = "subscription", .verb = "delete", .arguments = "NAME", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(YES),
     .help = "delete it with messages and dead letters",
     .question = "Delete the subscription %s with its messages and dead letters?"},

    {.noun = "replay", .verb = "start", .arguments = "",
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .options = OPT(SUBSCRIPTION) | OPT(FROM) | OPT(TO) | OPT(KEY) | OPT(RATE) | OPT(DRY_RUN) | OPT(NO_WAIT),
     .help = "deliver a range of time again", .to_help = "the time before which it ends (now)", .run_cb = ctl_replay_start},
    {.noun = "replay", .verb = "list", .arguments = "",
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME, .options = OPT(SUBSCRIPTION),
     .help = "the last replays of each subscription", .run_cb = ctl_replay_list},
    {.noun = "replay", .verb = "show", .arguments = "ID", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "how far a replay is, or why it failed"},
    {.noun = "replay", .verb = "watch", .arguments = "ID", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "show its progress until it ends", .run_cb = ctl_replay_watch},
    {.noun = "replay", .verb = "cancel", .arguments = "ID", .min_args = 1, .max_args = 1,
     .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .help = "end a replay; what was replayed stays"},

    {.noun = "archive", .verb = "status", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "what there is, and what each node lacks"},
    {.noun = "archive", .verb = "verify", .arguments = "[TOPIC]", .max_args = 1, .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(FROM) | OPT(TO), .help = "check this node's files, print hashes",
     .to_help = "the time before which it ends (now)"},
    {.noun = "archive", .verb = "find", .arguments = "TOPIC", .min_args = 1, .max_args = 1, .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(FROM) | OPT(TO) | OPT(KEY) | OPT(AFTER) | OPT(COUNT), .help = "list messages by time and key",
     .to_help = "the time before which it ends (now)", .count_help = "so many at most, up to 5000 (100)"},
    {.noun = "archive", .verb = "drop", .arguments = "FILE", .min_args = 1, .max_args = 1, .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(DRY_RUN) | OPT(YES), .help = "give up a segment and all before it",
     .question = "Drop %s and all older segments of its topic, on every node?"},

    {.noun = "data", .verb = "init", .arguments = "", .transports = ON_MACHINE, .options = OPT(CONFIG),
     .help = "make a node's data directory, once", .run_cb = ctl_data_init},
    {.noun = "data", .verb = "check", .arguments = "DIR", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(CONFIG), .help = "examine that of a stopped node", .run_cb = ctl_data_check},
    {.noun = "data", .verb = "repair", .arguments = "DIR", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(CONFIG) | OPT(YES), .help = "mend that of a node that no other can help",
     .run_cb = ctl_data_repair},
    {.noun = "data", .verb = "skip-record", .arguments = "", .transports = ON_MACHINE,
     .options = OPT(CONFIG) | OPT(INDEX) | OPT(REJOIN) | OPT(YES),
     .help = "skip a log record that no node can apply", .run_cb = ctl_data_skip_record},

    {.noun = "msg", .verb = "list", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(COUNT) | OPT(AFTER) | OPT(BEFORE), .help = "messages: waiting, held and delayed",
     .count_help = "so many at most (100)", .run_cb = ctl_msg_list, .wss_cb = ctl_msg_list},
    {.noun = "msg", .verb = "get", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "one message with its body", .run_cb = ctl_msg_get, .wss_cb = ctl_msg_get},
    {.noun = "msg", .verb = "add", .arguments = "BODY", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | MESSAGE_OPTIONS, .help = "publish a message", .run_cb = ctl_msg_add, .wss_cb = ctl_msg_add},
    {.noun = "msg", .verb = "delete", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(YES), .help = "delete a message",
     .question = "Delete the message %s?", .run_cb = ctl_msg_delete, .wss_cb = ctl_msg_delete},
    {.noun = "msg", .verb = "purge", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(ALL) | OPT(COUNT) | OPT(FILTER) | OPT(DRY_RUN) | OPT(YES),
     .help = "delete waiting messages, or all with --all",
     .question = "Delete the messages of the queue?", .question_cb = ctl_msg_purge_question,
     .count_help = "so many, the oldest first",
     .filter_help = "key=KEY: only those of this publisherkey",
     .wss_cb = ctl_msg_purge},
    {.noun = "msg", .verb = "move", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(QUEUE) | OPT(TO) | OPT(FILTER) | OPT(RATE) | OPT(NO_WAIT),
     .help = "move what waits to where it died, or --to",
     .filter_help = "key=KEY: only those of this publisherkey", .run_cb = ctl_task_move},
    {.noun = "msg", .verb = "history", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS,
     .permission = PERMISSION_ADMIN, .options = OPT(QUEUE), .help = "what a message went through",
     .wss_cb = ctl_msg_history},

    {.noun = "dlq", .verb = "list", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(COUNT) | OPT(AFTER) | OPT(BEFORE) | OPT(FILTER), .help = "dead letters, why and since when",
     .count_help = "so many at most (100)",
     .filter_help = "reason=nack|moved|damaged|attempts,older=SECS,key=KEY", .run_cb = ctl_dlq_list, .wss_cb = ctl_dlq_list},
    {.noun = "dlq", .verb = "get", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "one dead letter with its body", .run_cb = ctl_dlq_get, .wss_cb = ctl_dlq_get},
    {.noun = "dlq", .verb = "move", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "make a message a dead letter", .run_cb = ctl_dlq_move, .wss_cb = ctl_dlq_move},
    {.noun = "dlq", .verb = "delete", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(YES), .help = "delete a dead letter",
     .question = "Delete the dead letter %s?", .run_cb = ctl_dlq_delete, .wss_cb = ctl_dlq_delete},
    {.noun = "dlq", .verb = "redrive", .arguments = "[ID]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(ALL) | OPT(COUNT) | OPT(FILTER) | OPT(DRY_RUN) | OPT(RATE) | OPT(NO_WAIT),
     .help = "put dead letters back among the waiting",
     .count_help = "so many, the oldest first",
     .filter_help = "reason=nack|moved|damaged|attempts,older=SECS,key=KEY",
     .run_cb = ctl_task_redrive, .wss_cb = ctl_dlq_redrive},
    {.noun = "dlq", .verb = "purge", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(COUNT) | OPT(FILTER) | OPT(DRY_RUN) | OPT(YES), .help = "delete dead letters",
     .question = "Delete the dead letters of the queue?", .question_cb = ctl_dlq_purge_question,
     .count_help = "so many, the oldest first",
     .filter_help = "reason=nack|moved|damaged|attempts,older=SECS,key=KEY",
     .wss_cb = ctl_dlq_purge},

    {.noun = "task", .verb = "list", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_BY_NAME,
     .options = OPT(QUEUE), .help = "the last runs of each queue", .run_cb = ctl_task_list},
    {.noun = "task", .verb = "show", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS,
     .permission = PERMISSION_BY_NAME, .help = "how far a run is, or why it failed"},
    {.noun = "task", .verb = "watch", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS,
     .permission = PERMISSION_BY_NAME, .help = "show its progress until it ends", .run_cb = ctl_task_watch},
    {.noun = "task", .verb = "cancel", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_SOCKET | ON_WSS,
     .permission = PERMISSION_BY_NAME, .help = "end a run; what was moved stays moved"},

    {.noun = "audit", .arguments = "[NAME]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(FROM) | OPT(TO) | OPT(AFTER) | OPT(COUNT) | OPT(RECONNECT), .is_stream = true,
     .help = "the audit log, oldest first", .to_help = "only those before this time",
     .run_cb = ctl_audit, .wss_cb = ctl_audit},

    {.noun = "notifications", .arguments = "[NAME]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(FROM) | OPT(TO) | OPT(AFTER) | OPT(COUNT) | OPT(RECONNECT) | OPT(FOLLOW), .is_stream = true,
     .help = "the notices, oldest first", .to_help = "only those before this time",
     .run_cb = ctl_notifications, .wss_cb = ctl_notifications},

    {.noun = "session", .verb = "list", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(QUEUE), .help = "sessions, since when, and what they hold", .run_cb = ctl_session_list},
    {.noun = "session", .verb = "end", .arguments = "NUMBER", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(QUEUE) | OPT(YES), .help = "end a session; its messages go to others",
     .question = "End session %s?"},

    {.noun = "login", .verb = "list", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(QUEUE), .help = "names of the logins, how many use them now", .run_cb = ctl_login_list},
    {.noun = "login", .verb = "rotate", .arguments = "ROLE", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(QUEUE) | OPT(CLOSE) | OPT(KEEP) | OPT(YES), .help = "a new password, printed once",
     .question = "Make a new password for the %s? The old one ends at once, or when --keep says."},

    {.noun = "key", .verb = "create", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(ALLOW), .help = "make an access key and show its secret"},
    {.noun = "key", .verb = "self", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "what the key in use may do"},
    {.noun = "key", .verb = "list", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "access keys and what they may do", .run_cb = ctl_key_list},
    {.noun = "key", .verb = "rotate", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(KEEP) | OPT(YES), .help = "a new secret, printed once",
     .question = "Make a new secret for the key %s? The old one ends at once, or when --keep says."},
    {.noun = "key", .verb = "delete", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_SOCKET,
     .permission = PERMISSION_NODE, .options = OPT(YES), .help = "delete an access key",
     .question = "Delete the key %s? Its clients are refused from then on."},

    {.noun = "cfg", .verb = "get", .arguments = "[NAME]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "all settings, or one", .run_cb = ctl_cfg_get, .wss_cb = ctl_cfg_get},
    {.noun = "cfg", .verb = "set", .arguments = "NAME=VALUE...", .min_args = 1, .max_args = -1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "change settings, all of them or none", .run_cb = ctl_cfg_set, .wss_cb = ctl_cfg_set},

    {.noun = "stats", .verb = "live", .arguments = "", .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN, .options = OPT(QUEUE),
     .help = "the counters now", .run_cb = ctl_stats_live, .wss_cb = ctl_stats_live},
    {.noun = "stats", .verb = "day", .arguments = "[DATE]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(AVERAGE), .help = "counters of a day in UTC, or of today", .run_cb = ctl_stats_day, .wss_cb = ctl_stats_day},

    {.noun = "usage", .verb = "day", .arguments = "[DATE]", .max_args = 1, .transports = ON_SOCKET | ON_WSS, .permission = PERMISSION_ADMIN,
     .options = OPT(QUEUE) | OPT(TOTALS), .help = "usage of a day in UTC, or of today", .run_cb = ctl_usage_day, .wss_cb = ctl_usage_day},

    {.noun = "backup", .arguments = "FILE", .min_args = 1, .max_args = 1, .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .options = OPT(QUEUE) | OPT(NO_SECRETS) | OPT(WITH_ARCHIVE) | OPT(YES),
     .help = "copy all queues or one, while all goes on", .run_cb = ctl_backup},
    {.noun = "backup", .verb = "verify", .arguments = "FILE", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .help = "examine a backup, say what is in it", .run_cb = ctl_backup_verify},
    {.noun = "restore", .arguments = "FILE", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(CONFIG) | OPT(QUEUE), .help = "make a data directory out of a backup",
     .run_cb = ctl_restore},

    {.noun = "cert", .verb = "ca", .arguments = "DIR", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(DAYS) | OPT(YES), .help = "make a certificate authority", .run_cb = ctl_cert_ca},
    {.noun = "cert", .verb = "node", .arguments = "ID", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(CA_CERT) | OPT(CA_KEY) | OPT(OUT) | OPT(DAYS) | OPT(DNS) | OPT(YES),
     .help = "make a certificate for the cluster port", .run_cb = ctl_cert_node},
    {.noun = "cert", .verb = "server", .arguments = "", .transports = ON_MACHINE,
     .options = OPT(CA_CERT) | OPT(CA_KEY) | OPT(OUT) | OPT(DAYS) | OPT(DNS) | OPT(YES),
     .help = "make a certificate for the client port", .run_cb = ctl_cert_server},
    {.noun = "cert", .verb = "show", .arguments = "FILE", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .help = "say what a certificate is for and until when", .run_cb = ctl_cert_show},

    {.noun = "pub", .arguments = "[BODY | -]", .max_args = 1, .transports = ON_WSS, .permission = PERMISSION_LOGIN, .is_stream = true,
     .options = MESSAGE_OPTIONS | OPT(COPY) | OPT(COUNT) | OPT(RECONNECT),
     .help = "publish BODY, or each line of standard input",
     .count_help = "publish BODY so many times (1)", .wss_cb = ctl_pub},
    {.noun = "sub", .arguments = "", .transports = ON_WSS, .permission = PERMISSION_LOGIN, .is_stream = true,
     .options = OPT(COUNT) | OPT(CAPACITY) | OPT(BINARY) | OPT(COPY) | OPT(NO_ACK) | OPT(RECONNECT),
     .help = "print messages and acknowledge them",
     .count_help = "end after so many messages", .wss_cb = ctl_sub},
    {.noun = "bench", .arguments = "", .transports = ON_WSS, .permission = PERMISSION_LOGIN,
     .options = OPT(PUBLISHERS) | OPT(SUBSCRIBERS) | OPT(WINDOW) | OPT(SIZE) | OPT(DURABILITY) | OPT(CAPACITY) |
                OPT(COPY) | OPT(COUNT) | OPT(SECONDS) | OPT(YES),
     .help = "measure rate and latency",
     .count_help = "publish so many messages in all", .wss_cb = ctl_bench},

    {.noun = "problems", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE,
     .help = "what is wrong now, and what to do", .run_cb = ctl_problems},
    {.noun = "top", .arguments = "", .transports = ON_SOCKET, .permission = PERMISSION_NODE, .is_stream = true,
     .options = OPT(INTERVAL) | OPT(COUNT), .help = "watch nodes and queues",
     .count_help = "end after so many looks", .run_cb = ctl_top},
    {.noun = "context", .verb = "list", .arguments = "", .transports = ON_MACHINE, .help = "all contexts",
     .run_cb = ctl_context_list},
    {.noun = "context", .verb = "show", .arguments = "[NAME]", .max_args = 1, .transports = ON_MACHINE,
     .help = "one context, or the one in use", .run_cb = ctl_context_show},
    {.noun = "context", .verb = "use", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .help = "take this one from now on", .run_cb = ctl_context_use},
    {.noun = "context", .verb = "set", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(URL) | OPT(LOGIN_FILE) | OPT(KEY_FILE) | OPT(CA) | OPT(HOST),
     .help = "make a context, or change what is given",
     .run_cb = ctl_context_set},
    {.noun = "context", .verb = "delete", .arguments = "NAME", .min_args = 1, .max_args = 1, .transports = ON_MACHINE,
     .options = OPT(YES), .help = "forget a context", .question = "Forget the context %s with its passwords?",
     .run_cb = ctl_context_delete},

    {.noun = "help", .arguments = "[NOUN [VERB]]", .max_args = 2, .transports = ON_MACHINE, .help = "what there is",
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
        if (option_info((enum option_id)i)->reach == OPTION_REACH_ALL)
            set |= UINT64_C(1) << i;
    if ((c->transports & ON_SOCKET) != 0)
        set |= SOCKET_OPTIONS;
    if ((c->transports & ON_WSS) != 0)
        set |= WSS_OPTIONS;
    return set;
}
