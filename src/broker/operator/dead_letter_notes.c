/* Keeps the list of the queues that have leftover dead letters, and writes the notes. */
#include "broker/operator/dead_letter_notes.h"

#include "base/json/json.h"
#include "broker/backlog/scan.h"
#include "broker/core/changes.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/delivery/forwarded.h"
#include "queue/backlog/backlog.h"
#include "queue/message/origin.h"

#include <string.h>

#define CHECKED_MAX 1000 /* may_remain() examines at most this many messages. */

/* One line of METADATA_LEFT_IN, which consists of an id and a queue name. The newest is first. */
struct leftover {
    struct uuid last; /* The highest id in dlq when the dead letters were left there. */
    const struct queue *dlq;
};

/* Returns false if it is certain that the dlq commands of q miss nothing in left->dlq. */
static bool
may_remain(const struct state *s, const struct queue *q, const struct leftover *left)
{
    const struct queue *dlq = left->dlq;
    uint32_t count = 0;
    for (struct tree_node *n = tree_first(&dlq->messages); n != NULL; n = tree_next(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        uint64_t source = m->delivery.source_queue;
        if (uuid_compare(&m->id, &left->last) > 0)
            break;
        const struct queue *from = origin_source_queue(s, source);
        bool is_missed = from == q ? dlq != queue_dead_target(s, q) : source != 0 && from == NULL;
        if (is_missed || ++count > CHECKED_MAX)
            return true;
    }
    SEGMENT_FOREACH (g, dlq)
        if (g->stream.kind != BACKLOG_DEAD && uuid_compare(&g->min_id, &left->last) <= 0)
            return true;
    return false;
}

/* Consumes `list` up to the next line that still applies. Returns false if there is none. */
static bool
next_leftover(const struct state *s,
              const struct queue *q,
              struct slice *list,
              struct leftover *ret_left)
{
    while (list->size > UUID_TEXT_SIZE && list->size <= METADATA_LEFT_IN_BYTES) {
        const uint8_t *name = list->data + UUID_TEXT_SIZE;
        const uint8_t *end = memchr(name, '\n', list->size - UUID_TEXT_SIZE);
        if (end == NULL ||
            uuid_parse(slice_of(list->data, UUID_TEXT_SIZE), &ret_left->last) != ST_OK)
            break;
        *list = slice_of(end + 1, (size_t)(slice_end(*list) - end - 1));
        ret_left->dlq = state_queue_by_name(s, slice_of(name, (size_t)(end - name)));
        if (ret_left->dlq != NULL && may_remain(s, q, ret_left))
            return true;
    }
    return false;
}

static void
put_leftover(struct bytes *list, const struct leftover *left)
{
    char id[UUID_TEXT_SIZE + 1] = "";
    uuid_format(&left->last, id);
    if (list->size + sizeof id + strlen(left->dlq->name) <= METADATA_LEFT_IN_BYTES)
        bytes_printf(list, "%s%s\n", id, left->dlq->name);
}

void
dead_letters_leave(struct broker *b, const struct queue *q, const struct queue *dlq)
{
    struct slice old = metadata_attribute(metadata_slice(q->metadata), METADATA_LEFT_IN);
    struct bytes list = {0};
    struct leftover left = {.dlq = dlq};
    if (dlq != NULL) {
        left.last = scan_last_id(&(struct scan_range){.queue = dlq});
        if (may_remain(b->state, q, &left))
            put_leftover(&list, &left);
    }
    while (next_leftover(b->state, q, &old, &left))
        if (left.dlq != dlq && left.dlq != queue_dead_target(b->state, q))
            put_leftover(&list, &left);
    if (q->metadata != NULL || list.size > 0)
        broker_metadata_set_attribute(b, q, METADATA_LEFT_IN, slice_of(list.data, list.size));
    bytes_fini(&list);
}

/* Appends a note if an exchange can have forwarded dead letters from q or to q. The note names no
 * other queue, because its reader may have no permission for that. */
static void
put_forwarded_note(struct bytes *note, const struct queue *q)
{
    if (queue_forwards(q))
        bytes_printf(note,
                     "the dead letters that '%s' has forwarded are ordinary messages of another "
                     "queue, and are not included. 'queue show %s' says where they go. 'dlq "
                     "redrive' looks for them once the queue has no dead letters of its own",
                     q->name, q->name);
    else if (q->counts.messages > q->counts.dead && forwarded_is_last_stop(q))
        bytes_printf(note,
                     "the dead letters that an exchange has forwarded to '%s' are ordinary "
                     "messages. 'msg search %s' lists them, and 'dlq redrive %s --all --filter "
                     "origin=*' returns them",
                     q->name, q->name, q->name);
}

/* Writes the note to w and `text`, which may be NULL, and frees it. */
static void
put_note(struct bytes *note, struct json_writer *w, const char *prefix, struct bytes *text)
{
    if (w != NULL)
        json_put_text(w, "note", slice_of(note->data, note->size));
    if (text != NULL)
        bytes_printf(text, "%s%.*s", prefix, (int)note->size, (const char *)note->data);
    bytes_fini(note);
}

bool
dead_letters_report_left(const struct state *s,
                         const struct queue *q,
                         struct json_writer *w,
                         const char *prefix,
                         struct bytes *text)
{
    struct slice list = metadata_attribute(metadata_slice(q->metadata), METADATA_LEFT_IN);
    struct leftover left;
    struct bytes note = {0};
    const char *name = next_leftover(s, q, &list, &left) ? left.dlq->name : NULL;
    if (name == NULL && w != NULL)
        put_forwarded_note(&note, q);
    else if (name != NULL)
        bytes_printf(
            &note,
            "the queue '%s' may hold dead letters from before '%s' changed its "
            "dead-letter-queue, or was deleted and restored. 'msg move --queue %s' returns "
            "messages to their sources, and 'msg move --queue %s --to %s' moves those of "
            "all sources here",
            name, q->name, name, name, q->name);
    if (note.size == 0)
        return false;
    if (w != NULL && name != NULL)
        json_put_string(w, "left_in", name);
    put_note(&note, w, prefix, text);
    return true;
}

void
dead_letters_report_others(const struct state *s,
                           const struct queue *q,
                           uint64_t found,
                           struct json_writer *w,
                           const char *prefix,
                           struct bytes *text)
{
    const struct queue *dlq = dead_letters_queue(s, q);
    struct bytes note = {0};
    if (dlq == NULL || found >= dead_letters_count(s, q))
        return;
    bytes_printf(&note,
                 "the queue '%s' may hold messages that did not come from '%s'. They count as dead "
                 "letters, but the dlq commands skip them. 'msg search --queue %s' lists them too",
                 dlq->name, q->name, dlq->name);
    put_note(&note, w, prefix, text);
}
