/* Declares what the views of RabbitMQ's management API share (holdfast-management(7)).
 *
 * The admin port turns a request below /api/ into the command "management page TARGET". The command
 * writes one part of the HTTP response, and ends when it has used half a turn of the work budget:
 *
 *   {"body":"TEXT","next":["management","page",TARGET,POSITION]}
 *
 * The admin port sends the text, and runs the command in "next" when the client has read it. The
 * position also has the totals so far. No node therefore keeps anything between two parts, and each
 * part checks the caller's permissions again. Core thread only. */
#ifndef HF_ADMIN_COMMANDS_MANAGEMENT_VIEW_H
#define HF_ADMIN_COMMANDS_MANAGEMENT_VIEW_H

#include "admin/socket.h"
#include "base/json/json.h"
#include "base/text/virtual_host.h"

#define VIEW_ARGS_MAX 2

/* The numbers of a position. */
enum view_number {
    VIEW_PHASE,    /* The number of finished walks. */
    VIEW_PART,     /* See name_entry.part. */
    VIEW_BINDINGS, /* The listed bindings of an unfinished subscription, or 0. */
    VIEW_ROWS,
    VIEW_MATCHING_ROWS,
    VIEW_WRITTEN_ROWS,
    VIEW_QUEUES,
    VIEW_EXCHANGES,
    VIEW_CONSUMERS,
    VIEW_READY,
    VIEW_UNACKED,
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
    struct slice args[VIEW_ARGS_MAX];

    struct view_position at;
    bool has_more;        /* Set by a view that must continue in another part. */
    struct json_writer w; /* Writes the current row. */

    /* Private. */
    struct bytes decoded, body;
    size_t object_offset; /* Where the current object begins in `body`. */
    struct slice name;
    struct pattern *pattern;
    uint64_t page, page_size; /* page is 0 if the list has no pages. */
    uint64_t end_steps;
    bool needs_commit;
    enum control_exit exit;
    char error[400];
};

typedef void view_cb(struct view *v);

/* Fails the request, unless it has already failed. Returns false. */
bool view_fail(struct view *v, enum control_exit exit, const char *format, ...) PRINTF_LIKE(3, 4);
/* Returns true if the caller may see the object with this stored name. The permission to publish or
 * consume suffices, as for a passive declaration and for ListQueues and GetQueueAttributes of SQS. */
bool view_may_see(const struct view *v, const char *name);
/* Returns true if the caller may see the nodes and the figures of the whole cluster. */
bool view_may_see_cluster(const struct view *v);
/* Returns true if the request has failed, or if this part has used up its work. */
bool view_must_stop(const struct view *v);
/* Counts a row of a list. Returns true if the row belongs to the response. The caller must then
 * write its members to v->w, and call view_end_object(). */
bool view_begin_row(struct view *v, struct slice name) MUST_USE;
/* Completes a list, unless it has more parts. */
void view_end_list(struct view *v);
/* Begins a response that is one object. The caller writes its members to v->w. */
void view_begin_object(struct view *v);
/* Completes a row or an object, and charges its bytes. */
void view_end_object(struct view *v);

/* The views of objects.c and health.c. The tables of view.c give their paths. */
view_cb view_overview, view_queues, view_queue, view_exchanges, view_exchange, view_bindings,
    view_queue_bindings, view_source_bindings, view_bindings_to_queue;
view_cb view_nodes, view_alarms, view_local_alarms, view_readiness, view_quorum, view_port,
    view_protocol, view_certificates;

#endif
