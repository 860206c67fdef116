/* Finds the queues and exchanges that a request of RabbitMQ's management API names or may list.
 *
 * The standard exchanges of a host need not be stored. Core thread only. */
#ifndef HF_ADMIN_COMMANDS_MANAGEMENT_WALK_H
#define HF_ADMIN_COMMANDS_MANAGEMENT_WALK_H

#include "admin/commands/management/view.h"
#include "broker/lifecycle/name_walk.h"
#include "filter/bindings.h"

#define DEFAULT_EXCHANGE "amq.default" /* Its name in a path. */

/* A queue or exchange as its clients know it. */
struct object {
    struct slice host;
    struct slice name;
    const struct queue *queue; /* NULL for a standard exchange that is not stored. */
};

/* The bindings of one request. An end whose name is NULL matches every object. */
struct binding_ends {
    struct object source, destination;
};

struct walk {
    enum name_index index;
    char prefix[STORED_NAME_BYTES + 1];
    bool omits_topics;
    /* Returns false if the next part must visit the entry again. */
    bool (*visit_cb)(struct view *v, const struct walk *w, const struct name_entry *e);
    /* These are for view_walk_objects(), and may be NULL. */
    void (*queue_cb)(struct view *v, struct object o);
    void (*exchange_cb)(struct view *v, struct object o);
    struct binding_ends ends;
};

/* Returns true if q is not NULL, has no reserved name, and the caller may see it. */
bool view_shows(const struct view *v, const struct queue *q);
/* Returns the host and the original name of q, which borrow from q. */
struct object view_object_of(const struct view *v, const struct queue *q);
/* Returns true if the path has the object's host, or has no host. */
bool view_is_in_path(const struct view *v, struct object o);
/* Returns true for the original name of a standard exchange, including the default exchange. */
bool view_is_standard(struct slice name);
/* Finds the queue or exchange with this name in the host of the path. Returns false if there is
 * none. Also fails the request if the caller may not see the name. */
bool view_look_up(struct view *v, struct slice name, bool is_exchange, struct object *ret);
/* Works like view_look_up(), but always fails the request if it returns false. */
bool view_find(struct view *v, struct slice name, bool is_exchange, struct object *ret);

/* Continues the request's walk with the number `phase`, if the earlier ones have finished. Sets
 * has_more if the walk needs another part. */
void view_walk(struct view *v, uint64_t phase, const struct walk *w);
/* Runs the callbacks of w for the visible objects in the host of the path, or in all hosts. Begins
 * with the standard exchanges of that host, or of "/". This is the walk with the phase 0. */
void view_walk_objects(struct view *v, struct walk w);

/* Finds the binding that a path names with its source, its destination and its "properties_key", or
 * fails the request. The result borrows from the state. Defined in objects.c. */
bool view_find_binding(struct view *v, struct binding_ends *ret_ends, struct binding *ret) MUST_USE;
/* Appends the "properties_key" of a binding whose arguments are sorted. Defined in objects.c. */
void view_format_properties_key(struct bytes *out, struct binding binding);
/* Writes the counts of messages and the member "message_stats" of q. Defined in totals.c. */
void view_put_figures(struct view *v, const struct queue *q);
/* Writes the member "consumer_details", unless q has too many consumers. Defined in clients.c. */
void view_put_consumers(struct view *v, struct object o);

#endif
