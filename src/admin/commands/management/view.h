/* Declares what the views of RabbitMQ's management API share (holdfast-management(7)).
 *
 * The admin port turns a request below /api/ into the command "management page TARGET". The command
 * writes one part of the HTTP response, and ends when it has used half a turn of the work budget:
 *
 *   {"body":"TEXT","next":["management","page",TARGET,POSITION]}
 *
 * The admin port sends the text, and runs the command in "next" when the client has read it. The
 * position also has the totals so far. No node therefore keeps anything between two parts, and each
 * part checks the caller's permissions again.
 *
 * A request with another method than GET becomes "management change METHOD TARGET BODY". Its reply
 * has the HTTP status, unless the command fails:
 *
 *   {"status":201,"location":"TEXT"}
 *
 * A publish has status 200, so its reply has only "body".
 *
 * Both commands reply with {"status":405,"error":"TEXT"} to a request that Holdfast leaves out.
 * Core thread only. */
#ifndef HF_ADMIN_COMMANDS_MANAGEMENT_VIEW_H
#define HF_ADMIN_COMMANDS_MANAGEMENT_VIEW_H

#include "admin/socket.h"
#include "base/json/json_tree.h"
#include "base/text/virtual_host.h"
#include "diagnostics/policies.h"

#define VIEW_ARGS_MAX   3
#define NODE_NAME_BYTES 40

/* The numbers of a position. */
enum view_number {
    VIEW_PHASE,  /* The number of finished walks. */
    VIEW_PART,   /* See name_entry.part. */
    VIEW_LISTED, /* How far the rows of an unfinished subscription or queue are listed, or 0. */
    VIEW_ROWS,
    VIEW_MATCHING_ROWS,
    VIEW_WRITTEN_ROWS,
    VIEW_QUEUES, /* The totals of totals.c begin here. */
    VIEW_EXCHANGES,
    VIEW_CONSUMERS,
    VIEW_READY,
    VIEW_UNACKED,
    VIEW_PUBLISHED,
    VIEW_DELIVERED,
    VIEW_REDELIVERED,
    VIEW_ACKED,
    VIEW_RATED,        /* The number of queues that have rates. */
    VIEW_PUBLISH_RATE, /* In messages per 1,000 seconds. */
    VIEW_ACK_RATE,
    VIEW_NUMBERS
};

struct view_position {
    uint64_t numbers[VIEW_NUMBERS];
    char name[STORED_NAME_BYTES + 1]; /* The last visited name, or empty before the first. */
};

struct view {
    struct command *command;
    const struct state *state;
    const struct broker *broker;
    const struct monitor *monitor;

    /* The decoded variables of the path. */
    bool has_host;
    struct slice host; /* Empty for "/", and if the path has no host. */
    bool has_slash;    /* True if the path spells its host with a leading slash. */
    struct slice args[VIEW_ARGS_MAX];
    bool is_to_exchange; /* True if the path names an exchange as the destination of bindings. */
    bool is_of_operator; /* True if the path concerns operator policies. */
    bool if_unused, if_empty; /* The query parameters of a deletion. */
    struct json_node fields;  /* The body of a change, which is an object. */
    /* The reply to view_call(), or NULL before that call. It can be an error. */
    const struct command *result;

    struct view_position at;
    bool has_more;        /* Set by a view that must continue in another part. */
    struct json_writer w; /* Writes the current row. */
    /* Set by a view that has replied or has passed the command on, and may no longer use it. */
    bool is_detached;

    /* Private. */
    struct bytes decoded, body;
    size_t object_offset; /* Where the current object begins in `body`. */
    struct slice name;
    struct pattern *pattern;
    uint64_t page, page_size; /* page is 0 if the list has no pages. */
    uint64_t end_steps;
    bool needs_commit;
    bool is_left_out; /* True if the error gets status 405. */
    enum control_exit exit;
    char error[512];
};

typedef void view_cb(struct view *v);

/* Fails the request, unless it has already failed. Returns false. */
bool view_fail(struct view *v, enum control_exit exit, const char *format, ...) PRINTF_LIKE(3, 4);
/* Runs a command with the caller's permissions, and then runs the view again with its reply in
 * v->result. argv ends with NULL. Sets is_detached. */
void view_call(struct view *v, const char *const *argv);
/* Returns true if v->result is a success. Otherwise fails the request with the same error. */
bool view_has_succeeded(struct view *v) MUST_USE;
/* Completes a change with an HTTP status and frees its command. `location` may be empty. */
void view_reply_status(struct command *command, unsigned status, const char *location);
/* Returns true if the caller may see the object with this stored name. The permission to publish or
 * consume suffices, as for a passive declaration and for ListQueues and GetQueueAttributes of SQS. */
bool view_may_see(const struct view *v, const char *name);
/* Returns true if the caller may see the nodes and the figures of the whole cluster. */
bool view_may_see_cluster(const struct view *v);
/* Works like view_may_see_cluster(), but also fails the request if it returns false. */
bool view_require_cluster(struct view *v);
/* Returns true if the request has failed, or if this part has used up its work. */
bool view_must_stop(const struct view *v);
/* Counts a row of a list. Returns true if the row belongs to the response. The caller must then
 * write its members to v->w, and call view_end_object(). */
bool view_begin_row(struct view *v, struct slice name) MUST_USE;
/* Returns true if the parameter "name" selects this name. One search can cost more than a turn. */
bool view_matches_name(struct view *v, struct slice name);
/* Works like view_begin_row() for rows that share a name, with the result of view_matches_name(). */
bool view_begin_matched_row(struct view *v, bool matches) MUST_USE;
/* Completes a list, unless it has more parts. */
void view_end_list(struct view *v);
/* Begins a response that is one object. The caller writes its members to v->w. */
void view_begin_object(struct view *v);
/* Completes a row or an object, and charges its bytes. */
void view_end_object(struct view *v);

/* Returns the name of a host as it was created. A host that is not stored has the path's spelling. */
struct host_spelling view_spell_host(const struct view *v, struct slice host);
/* Writes that name as a member. */
void view_put_host(struct view *v, const char *key, struct slice host);
/* Returns the string in a member of the body, or `absent` if the member is missing or null. Fails the
 * request if it has another type. Defined in changes.c. */
const char *view_read_text(struct view *v, const char *key, const char *absent);
/* Works like view_read_text() for a boolean, which is false if it is absent. */
bool view_read_flag(struct view *v, const char *key);
/* Returns true if `node`, the member `key`, is an object. Fails the request unless it is otherwise null
 * or an empty array, which some languages write for an empty object. */
bool view_is_object(struct view *v, const char *key, const struct json_node *node);
/* Finds out whether the host of the path has a queue or exchange that the caller may see. Returns
 * false if it has set is_detached, because the view must run again. Defined in totals.c. */
bool view_search_host(struct view *v, bool *ret_has_objects) MUST_USE;
/* Formats the name of the node with this id, and returns `out`. Defined in health.c. */
const char *view_node_name(char out[NODE_NAME_BYTES], uint64_t id);
/* Writes the same name as a member. */
void view_put_node_name(struct view *v, const char *key, uint64_t id);
/* Writes the member "listeners" with this node's AMQP and admin ports. Defined in health.c. */
void view_put_listeners(struct view *v);

/* The views of the other files in this directory. The tables of view.c give their paths. */
view_cb view_queues, view_queue, view_exchanges, view_exchange, view_bindings, view_binding,
    view_destination_bindings, view_source_bindings, view_bindings_between;
view_cb view_overview, view_hosts, view_host;
view_cb view_whoami, view_connections, view_close_connection, view_channels, view_consumers;
view_cb view_nodes, view_node, view_node_memory, view_alarms, view_local_alarms, view_readiness,
    view_quorum, view_port, view_protocol, view_certificates;
view_cb view_declare_queue, view_delete_queue, view_purge_queue, view_declare_exchange,
    view_delete_exchange, view_bind, view_unbind, view_publish;
view_cb view_policies, view_policy, view_set_policy, view_delete_policy, view_set_host,
    view_delete_host;

#endif
