/* A simulated operator that imports the queue "restored" (broker/operator/import.h) in a quarter of
 * the runs. It sends chunks of random sizes to whichever node leads, and does not wait for commits.
 * It therefore repeats and skips data after each failover, which the leader must detect.
 *
 *   import-accepted  The leader rejects no part of the valid stream.
 *   import-once      The queue has exactly the messages that its task counts, each once and in the
 *                    order of the stream.
 *   import-unread    The bookmark for the missing topic is at the first message that was held back.
 *   import-finished  The import is complete at the end of the run. */
#include "base/crc32c.h"
#include "base/mem.h"
#include "broker/broker.h"
#include "broker/operator/import.h"
#include "queue/record/format_version.h"
#include "queue/task.h"
#include "queue/topic/bookmark.h"
#include "tests/sim/segments.h"

#include <string.h>

#define QUEUE_NAME "restored"
#define MESSAGES   120
#define DEAD_EVERY 7
#define EXPIRED    5 /* The messages that expired before the export. */

/* The first UNREAD messages come from a missing topic. HELD more follow, which the queue must not get. */
#define TOPIC_NAME TOPIC_NAME_PREFIX "missing"
#define UNREAD     10
#define HELD       30

struct sim_importer {
    struct bytes header;
    struct bytes frames;
    uint64_t offset; /* The offset that the leader last asked for. */
};

/* --- The stream --- */

static void
put_header(struct bytes *out)
{
    struct import_header header = {.format_version = FORMAT_VERSION_FIRST, .count = 1};
    header.queues[0].create.name = slice_from_text(QUEUE_NAME);
    header.queues[0].messages = MESSAGES + HELD;
    header.queues[0].removed[REMOVED_EXPIRED] = EXPIRED;
    settings_defaults(TIER_STANDARD, header.queues[0].create.settings);
    import_header_put(out, &header);
}

/* The body of message number n is the single byte n, and the numbers start at 1. */
static void
put_message(struct bytes *out, struct import_frame frame, uint8_t number)
{
    struct queue source = {.number = 1};
    struct bytes stored = {0};
    struct message m = {.id = uuid7_make(1000, number, number),
                        .fields = message_fields_default(),
                        .ready_ms = 1000,
                        .queue = &source,
                        .body = blob_copy(slice_of(&number, 1)),
                        .state = MESSAGE_WAITING};
    m.fields.received_ms = 1000;
    m.fields.body_size = 1;
    m.fields.body_crc = crc32c(0, &number, 1);
    if (number % DEAD_EVERY == 0) {
        m.state = MESSAGE_DEAD;
        m.dead_reason = DEAD_NACK;
        m.dead_ms = 2000;
    }
    (void)stored_message_put(&stored, &m, 0, 0, 0);
    frame.message.stored.encoded = slice_of(stored.data, stored.size);
    import_frame_put(out, &frame);
    bytes_fini(&stored);
    blob_put(m.body);
}

static void
put_frames(struct bytes *out)
{
    struct import_frame frame = {.type = IMPORT_UNREAD,
                                 .name = slice_from_text(TOPIC_NAME),
                                 .topic.end_sequence = UNREAD + HELD + 1};
    for (uint8_t number = 1; number <= UNREAD + HELD; number++) {
        frame.sequence = number;
        frame.unread = number <= UNREAD ? UNREAD_LAG : UNREAD_HELD;
        put_message(out, frame, number);
    }
    frame.type = IMPORT_BINDING;
    frame.sequence = 1;
    frame.binding = (struct subscription_fields){.queue = slice_from_text(QUEUE_NAME),
                                                 .id.b[UUID_SIZE - 1] = 1};
    import_frame_put(out, &frame);
    for (uint8_t number = UNREAD + 1; number <= MESSAGES; number++)
        put_message(out, (struct import_frame){.type = IMPORT_MESSAGE}, number);
}

/* --- Checks --- */

static const struct queue *
find_queue(const struct sim_node *n)
{
    return state_queue_by_name(replica_state(n->replica), slice_from_text(QUEUE_NAME));
}

static void
check_messages(struct sim *s, const struct queue *q)
{
    bool is_seen[UINT8_MAX + 1] = {false};
    uint64_t moved = task_by_age(q, 0)->moved;
    struct message_walk walk = walk_begin(q, WALK_ALL);
    if (q->counts.messages != moved)
        sim_violation(s, "import-once: the queue has %llu messages, but %llu were imported",
                      (unsigned long long)q->counts.messages, (unsigned long long)moved);
    if (q->ledger.entered != EXPIRED + moved)
        sim_violation(s, "import-once: the ledger does not continue the exported one");
    struct bookmark bookmark;
    if (moved > UNREAD &&
        (!bookmark_find(q, bookmark_key(slice_from_text(TOPIC_NAME), 0), &bookmark) ||
         bookmark.sequence != UNREAD + 1))
        sim_violation(s, "import-unread: the bookmark is missing or misplaced");
    for (const struct message *m; (m = walk_next(&walk)) != NULL;) {
        uint8_t number = m->body->data[0];
        if (is_seen[number] || m->order != number || number > moved ||
            (m->state == MESSAGE_DEAD) != (number % DEAD_EVERY == 0))
            sim_violation(s, "import-once: message %u is duplicated or misplaced", number);
        is_seen[number] = true;
    }
}

void
sim_importer_finish(struct sim *s, const struct sim_node *leader)
{
    if (s->importer == NULL)
        return;
    const struct queue *q = find_queue(leader);
    if (q == NULL || queue_is_importing(q) || q->counts.messages != MESSAGES)
        sim_violation(s, "import-finished: the import is incomplete");
    check_messages(s, q);
}

/* The mutants "import-restart" and "import-unread". */
WRAPPED(import_reserve_orders);

void
__wrap_import_reserve_orders(struct queue *q)
{
    if (mutant_breaks(BROKEN_IMPORT_RESTART) && queue_is_importing(q)) {
        q->tasks->all[0].cursor.position = 0;
        q->tasks->all[0].moved = 0;
    }
    if (mutant_breaks(BROKEN_IMPORT_UNREAD) && queue_is_importing(q))
        q->tasks->all[0].import.skipped_from = 0;
    __real_import_reserve_orders(q);
}

/* --- Steps --- */

/* Begins or finds the import, and then sends a chunk or finishes. Returns 0 or an error code. */
static unsigned
send_next(struct sim *s, struct broker *b, struct import_progress *p)
{
    struct sim_importer *x = s->importer;
    unsigned code = broker_import_begin(b, slice_of(x->header.data, x->header.size), NULL, p);
    struct uuid task = p->task;
    if (code != 0 || p->is_finished)
        return code;
    if (p->offset == x->frames.size)
        return broker_import_finish(b, &task, x->frames.size, p);
    uint64_t size = min_u64(sim_range(s, 1, 500), x->frames.size - x->offset);
    code = broker_import_write(b, &task, x->offset, slice_of(x->frames.data + x->offset, size), p);
    x->offset = p->next_offset;
    return code;
}

void
sim_importer_event(struct sim *s)
{
    struct sim_node *n = sim_leader(s);
    struct import_progress progress = {0};
    /* The last seconds of a run must be quiet, so that the nodes converge. */
    if (s->now_us < s->options.duration_ms * 1000 + SIM_LEAVE_US)
        sim_push(s, s->now_us + (s->is_healed ? 20000 : sim_range(s, 1000, 200000)),
                 &(struct sim_event){.type = EVENT_IMPORTER});
    /* An import needs fsyncs, so it pauses while the plan forces a lower durability. */
    if (n == NULL || n->is_dying || !replica_accepts_commands(n->replica) || !s->has_queue ||
        sim_durability(s, 2) != 2)
        return;
    const struct queue *q = find_queue(n);
    if (q != NULL && !queue_is_importing(q))
        return;
    unsigned code = send_next(s, replica_broker(n->replica), &progress);
    bytes_fini(&progress.notes);
    if (code != 0 && code != FAILURE_NO_DISK_SPACE && !sim_lacked_memory(s, code) &&
        !sim_lacked_queues(s, code))
        sim_violation(s, "import-accepted: the leader replies with error %u", code);
    if (code == 0)
        check_messages(s, progress.queue);
    sim_node_wake(s, n);
}

void
sim_importer_open(struct sim *s)
{
    /* This choice uses no random number, so the other runs are the same as without an importer. */
    if (s->options.world % 4 != 0)
        return;
    s->importer = mem_calloc(1, sizeof *s->importer);
    put_header(&s->importer->header);
    put_frames(&s->importer->frames);
    sim_push(s, 500000, &(struct sim_event){.type = EVENT_IMPORTER});
}

void
sim_importer_close(struct sim *s)
{
    if (s->importer == NULL)
        return;
    bytes_fini(&s->importer->header);
    bytes_fini(&s->importer->frames);
    mem_free(s->importer);
}
