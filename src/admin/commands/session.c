/* Implements the session commands for connected and saved consumer sessions. The
 * commands identify a session by its number. The session id is never shown, because a
 * consumer can resume the session with it. */
#include "admin/args.h"
#include "admin/commands/table.h"
#include "base/json.h"
#include "broker/operate.h"

/* The limit per queue in one reply, which must fit in LIMIT_CONTROL_LINE_BYTES. */
#define SESSIONS_MAX 20000

static void
put_session(struct command *command, struct json_writer *w, const struct session *x)
{
    char since[COMMAND_TIME_BYTES];
    bool is_live = broker_session_is_live(x);
    const char *kind = x->is_link ? "link" : "session";
    uint64_t since_ms = x->is_saved ? x->saved_ms : uuid7_ms(&x->id);
    command_time(since_ms, since);
    json_object_begin(w, NULL);
    json_put_string(w, "queue", x->queue->name);
    json_put_u64(w, "session", x->number);
    json_put_string(w, "kind", kind);
    json_put_string(w, "state", is_live ? "connected" : "saved");
    json_put_u64(w, "since_ms", since_ms);
    json_put_u64(w, "in_flight", x->unacked_count);
    json_put_u64(w, "capacity", x->capacity);
    json_object_end(w);
    bytes_printf(&command->text,
                 "%s%-24s %8llu  %-7s  %-9s since %s  in flight %u of %u",
                 command->text.size > 0 ? "\n" : "", x->queue->name,
                 (unsigned long long)x->number, kind, is_live ? "connected" : "saved",
                 since, x->unacked_count, x->capacity);
}

static void
list_of_queue(struct command *command, struct json_writer *w, const struct queue *q)
{
    uint32_t left = SESSIONS_MAX;
    struct tree_node *n = tree_first(&q->session_order);
    for (; n != NULL && left > 0 && command->json.size < LIMIT_CONTROL_LINE_BYTES / 4;
         n = tree_next(n), left--)
        put_session(command, w, CONTAINER_OF(n, struct session, in_session_order));
    if (n != NULL)
        bytes_printf(&command->text, "\n... and more in queue %s", q->name);
}

void
handle_session_list(struct command *command)
{
    command_list(command, "sessions", list_of_queue);
}

void
handle_session_end(struct command *command)
{
    uint64_t number = command_integer(command->args[0]);
    uint64_t batch = 0;
    struct json_writer w;
    const struct queue *q = command_find_queue(command);
    if (q == NULL)
        return;
    const struct session *x = queue_session_by_number(q, number);
    uint32_t unacked = x == NULL ? 0 : x->unacked_count;
    enum status st = broker_end_session(replica_broker(command->node->replica),
                                        slice_from_text(q->name), number, &batch);
    if (st != ST_OK) {
        command_fail_status(command, st, "there is no such session");
        return;
    }
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "queue", q->name);
    json_put_u64(&w, "session", number);
    json_put_u64(&w, "returned", unacked);
    json_object_end(&w);
    bytes_printf(&command->text,
                 "ended session %llu of queue %s; messages requeued: %u",
                 (unsigned long long)number, q->name, unacked);
    command_wait_batch(command, batch);
}
