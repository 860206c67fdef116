/* Implements the consumer commands. consumer list shows the consumers of all protocols. The
 * commands identify a session by its number. The session id is never shown, because a
 * consumer can resume the session with it. */
#include "admin/args.h"
#include "admin/commands/table.h"
#include "admin/page.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "broker/core/work.h"
#include "broker/operator/operate.h"
#include "diagnostics/consumers.h"

#include <stdlib.h>

/* In a list, the pollers of a queue follow its sessions. */
#define FIRST_POLLER_PART (UINT64_C(1) << 63)

static uint64_t
part_of(const struct consumer_row *row)
{
    return row->session != NULL ? row->session->number : FIRST_POLLER_PART + row->poller->number;
}

static int
compare_parts_cb(const void *a, const void *b)
{
    return compare_u64(part_of(a), part_of(b));
}

static void
put_row(struct page *p, const struct queue *q, const struct consumer_row *row)
{
    struct bytes *text = &p->command->text;
    work_charge(command_broker(p->command), WORK_VISIT_STEPS);
    if (!page_add(p, part_of(row)))
        return;
    consumer_put(&p->w, row, command_now_ms(p->command));
    bytes_printf(text, "%s%s: %s", text->size > 0 ? "\n" : "", q->name, consumer_protocol(row));
    if (row->session != NULL)
        bytes_printf(text, " consumer %llu", (unsigned long long)row->session->number);
    consumer_put_label(text, row->identity);
    bytes_printf(text, ", %s, in flight %llu", consumer_state(row),
                 (unsigned long long)row->in_flight);
}

static void
list_of_queue(struct page *p, const struct name_entry *e)
{
    const struct queue *q = e->queue;
    const struct session *listed = queue_session_by_number(q, p->listed_part);
    const struct tree_node *n =
        listed != NULL ? &listed->in_session_order : tree_first(&q->session_order);
    for (; n != NULL && !p->has_more && p->listed_part < FIRST_POLLER_PART; n = tree_next(n)) {
        struct consumer_row row =
            consumer_row_of(CONTAINER_OF(n, struct session, in_session_order));
        put_row(p, q, &row);
    }
    if (p->has_more)
        return;
    struct poller_rows pollers = consumer_find_pollers(q, command_now_ms(p->command));
    work_charge(command_broker(p->command),
                WORK_VISIT_STEPS * (q->counts.leased - pollers.unattributed));
    if (pollers.count > 0)
        qsort(pollers.rows, pollers.count, sizeof *pollers.rows, compare_parts_cb);
    for (size_t i = 0; i < pollers.count; i++)
        put_row(p, q, &pollers.rows[i]);
    mem_free(pollers.rows);
}

void
handle_consumer_list(struct command *command)
{
    page_reply_for_queues(&(struct page){.command = command, .rows_cb = list_of_queue}, "sessions");
}

void
handle_consumer_end(struct command *command)
{
    uint64_t number = command_integer(command->args[0]);
    uint64_t batch = 0;
    const struct queue *q = command_find_queue(command);
    if (q == NULL)
        return;
    const struct session *x = queue_session_by_number(q, number);
    uint32_t unacked = x == NULL ? 0 : x->unacked_count;
    bool overflows = x != NULL && broker_session_overflows(command_broker(command), x);
    if (overflows && !command->options.is_forced) {
        command_fail(
            command, EXIT_REFUSED,
            "queue %s cannot keep the %u messages of this consumer, and would delete some: "
            "raise its max-length, max-length-bytes or message-ttl-ms with 'queue set', "
            "or use --force",
            q->name, unacked);
        return;
    }
    enum status st =
        broker_end_session(command_broker(command), slice_from_text(q->name), number, &batch);
    if (st != ST_OK) {
        command_fail_status(command, st, "there is no such consumer");
        return;
    }
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", q->name);
    json_put_u64(&w, "session", number);
    json_put_u64(&w, "returned", unacked);
    json_object_end(&w);
    bytes_printf(&command->text, "ended consumer %llu of queue %s; messages requeued: %u",
                 (unsigned long long)number, q->name, unacked);
    if (overflows)
        bytes_put_text(&command->text, "; the queue deletes the messages that exceed its limits");
    command_wait_batch(command, batch);
}
