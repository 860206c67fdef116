/* RabbitMQ reports neither messages nor consumers if a quorum queue has no leader, or takes 250 ms to
 * answer. Such a count is therefore real only if it is quicker than that, and the queue has a leader.
 *
 * Attaching a consumer would also give a real count. But the message that it receives would use up a
 * delivery, and RabbitMQ would drop that message at the delivery limit. */
#include "ctl/commands/migrate/rabbit_recount.h"

#include "base/now.h"
#include "ctl/commands/migrate/rabbit_lists.h"

#include <poll.h>
#include <string.h>

#define SLOW_MS     250
#define PAUSE_MS    1000
#define PATIENCE_MS 20000 /* It exceeds the age that a length in the management API can have. */

/* Reads /api/queues/PREFIX VHOST/QUEUE SUFFIX silently. */
static enum ctl_exit
read_queue(const struct rabbit_link *l,
           const char *prefix,
           const char *queue,
           const char *suffix,
           struct json_node *ret_tree)
{
    const bool was_silenced = l->o->state->is_silenced;
    struct bytes path = {};
    bytes_printf(&path, "/api/queues/%s%%s/", prefix);
    foreign_broker_put_escaped(&path, queue);
    bytes_printf(&path, "%s%c", suffix, 0);
    ctl_silence(l->o, true);
    const enum ctl_exit code = rabbit_tree_read(l->o, l->broker, (const char *)path.data, ret_tree);
    ctl_silence(l->o, was_silenced);
    bytes_fini(&path);
    return code;
}

static bool
has_text(const struct json_node *object, const char *key, const char *text)
{
    return strcmp(json_tree_get(object, key)->text, text) == 0;
}

/* Returns true if the queue's row confirms a quick count of 0. Its `leader` is only the last known one,
 * so its length must be 0 too. Without the metrics collector, versions before 3.13 show no length, and
 * the state "live". */
static bool
row_confirms(const struct json_node *row)
{
    const bool may_have_leader =
        !json_tree_has(row, "members") || /* Holdfast's own management API omits them. */
        (json_tree_get(row, "leader")->type == JSON_STRING &&
         2 * json_tree_get(row, "online")->count > json_tree_get(row, "members")->count);
    return may_have_leader &&
           (has_text(row, "state", "live") ||
            (has_text(row, "state", "running") && has_text(row, "messages", "0")));
}

/* Returns true if the management API confirms a quick count of 0. Before version 3.13.7, it has no status
 * of a queue, and replies with 404, or with 400 if a name in the path has a slash. */
static bool
is_confirmed(const struct rabbit_link *l, const char *queue)
{
    struct json_node members = {}, row = {};
    const enum ctl_exit code = read_queue(l, "quorum/", queue, "/status", &members);
    bool is_real = (code == CTL_NOT_FOUND || code == CTL_FAILED) &&
                   read_queue(l, "", queue, "?enable_queue_totals=true", &row) == CTL_DONE &&
                   row_confirms(&row);
    for (uint32_t i = 0; i < members.count; i++)
        is_real |= has_text(&members.children[i], "Raft State", "leader");
    json_tree_fini(&members);
    json_tree_fini(&row);
    return is_real;
}

enum ctl_exit
rabbit_recount(struct rabbit_link *l, const char *queue, struct rabbit_count *ret)
{
    const uint64_t until_ms = now_monotonic_ms() + PATIENCE_MS;
    /* The leader must exist between two quick counts, and also a moment earlier if there was a doubt,
     * because the other nodes learn of a new leader late. */
    for (unsigned quick = 0, needed = 2;;) {
        const uint64_t began_ms = now_monotonic_ms();
        const enum ctl_exit code = rabbit_link_count_one(l, queue, ret);
        if (code != CTL_DONE || ret->state != RABBIT_FOUND || ret->ready > 0 || ret->consumers > 0)
            return code;
        const bool is_quick = now_monotonic_ms() < began_ms + SLOW_MS;
        if (is_quick && ++quick == needed)
            return CTL_DONE;
        if (!is_quick || !is_confirmed(l, queue)) {
            if (now_monotonic_ms() >= until_ms)
                return ctl_fail(l->o, CTL_UNREACHABLE,
                                "the quorum queue '%s' at %s does not report its length: it has no "
                                "leader, or its replies take more than 250 ms",
                                queue, l->broker->url);
            quick = 0;
            needed = 3;
        }
        if (needed > 2)
            (void)poll(NULL, 0, PAUSE_MS);
    }
}
