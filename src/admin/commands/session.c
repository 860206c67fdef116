/* Implements the consumer commands. consumer list shows the consumers of all protocols. The
 * commands identify a session by its number. The session id is never shown, because a
 * consumer can resume the session with it. */
#include "admin/args.h"
#include "admin/commands/table.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "broker/admin/operate.h"
#include "diagnostics/consumers.h"

/* A list ends when its JSON reaches this size, because the JSON and the text together must
 * fit in LIMIT_CONTROL_LINE_BYTES. */
#define LIST_MAX_BYTES (LIMIT_CONTROL_LINE_BYTES * 3 / 8)

static uint64_t
now_ms(const struct command *command)
{
    return broker_cluster_time_ms(replica_broker(command->node->replica));
}

/* Adds a consumer to the reply. Returns false without adding it if the reply is full. */
static bool
put_row(struct command *command,
        struct json_writer *w,
        const struct queue *q,
        const struct consumer_row *row)
{
    struct bytes *text = &command->text;
    if (command->json.size >= LIST_MAX_BYTES)
        return false;
    consumer_put(w, row, now_ms(command));
    bytes_printf(text, "%s%s: %s", text->size > 0 ? "\n" : "", q->name, consumer_protocol(row));
    if (row->session != NULL)
        bytes_printf(text, " consumer %llu", (unsigned long long)row->session->number);
    consumer_put_label(text, row->identity);
    bytes_printf(text, ", %s, in flight %llu", consumer_state(row),
                 (unsigned long long)row->in_flight);
    return true;
}

static void
list_of_queue(struct command *command, struct json_writer *w, const struct queue *q)
{
    struct poller_rows pollers = {.count = 0};
    bool fits = command->json.size < LIST_MAX_BYTES;
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL && fits; n = tree_next(n)) {
        struct consumer_row row =
            consumer_row_of(CONTAINER_OF(n, struct session, in_session_order));
        fits = put_row(command, w, q, &row);
    }
    if (fits)
        pollers = consumer_find_pollers(q, now_ms(command));
    for (size_t i = 0; i < pollers.count && fits; i++)
        fits = put_row(command, w, q, &pollers.rows[i]);
    mem_free(pollers.rows);
    if (!fits && (q->session_order.count > 0 || poller_next(q, NULL) != NULL))
        bytes_printf(&command->text, "\n... and more in queue %s", q->name);
}

void
handle_consumer_list(struct command *command)
{
    command_list(command, "sessions", list_of_queue);
}

void
handle_consumer_end(struct command *command)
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
        command_fail_status(command, st, "there is no such consumer");
        return;
    }
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "queue", q->name);
    json_put_u64(&w, "session", number);
    json_put_u64(&w, "returned", unacked);
    json_object_end(&w);
    bytes_printf(&command->text, "ended consumer %llu of queue %s; messages requeued: %u",
                 (unsigned long long)number, q->name, unacked);
    command_wait_batch(command, batch);
}
