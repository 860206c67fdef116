/* Implements the state operations on sessions. Ending a session is in requeue.c,
 * because it requeues messages.
 *
 *                open                 save
 *        (none) ------> connected -----------> saved -+
 *          ^                |  ^                |  ^  | save: the timeout restarts
 *          |       end      |  |     resume     |  +--+
 *          +----------------+  +----------------+
 *          |                                    |
 *          +------------------------------------+ end
 */
#include "queue/state.h"

#include "base/limits.h"
#include "base/mem.h"
#include "queue/index.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/undo_records.h"

#include <assert.h>

struct session *
session_open(struct state *s, struct queue *q, const struct record_session *fields, bool is_link)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
    assert(fields->session >= q->next_session && "session numbers must increase");
    assert(queue_session(q, &fields->id) == NULL && "the session id is in use");
    assert(fields->capacity <= session_capacity_limit(is_link));
    struct session *x = mem_calloc(1, sizeof *x);
    x->queue = q;
    x->id = fields->id;
    x->number = fields->session;
    x->capacity = fields->capacity;
    x->credential = fields->credential;
    x->is_link = is_link;
    session_set_name(x, fields->name);
    x->next_unacked = 1;
    x->snapshot_generation = s->snapshot_generation;
    list_init(&x->unacked);
    struct undo_record *undo = undo_log_add(s, UNDO_SESSION_NEW);
    if (undo != NULL) {
        undo->session_new.session = x;
        undo->session_new.old_next = q->next_session;
    }
    q->next_session = x->number + 1;
    index_add_session(x);
    return x;
}

static void
change(struct state *s, struct session *x, const struct session_fields *fields)
{
    if (s->snapshot != NULL)
        snapshot_touch_session(s->snapshot, x);
    struct undo_record *undo = undo_log_add(s, UNDO_SESSION);
    if (undo != NULL) {
        undo->session.session = x;
        undo->session.old = session_fields(x);
    }
    session_set_fields(x, fields);
}

void
session_resume(struct state *s, struct session *x, const struct record_session *resume)
{
    assert(x->is_saved && "only a saved session can be resumed");
    assert(queue_session(x->queue, &resume->id) == NULL && "the session id is in use");
    assert(resume->capacity <= LIMIT_CAPACITY);
    struct session_fields fields = session_fields(x);
    fields.prev_id = x->id;
    fields.has_prev = true;
    fields.id = resume->id;
    fields.capacity = resume->capacity;
    fields.credential = resume->credential;
    fields.is_saved = false;
    fields.saved_ms = 0;
    change(s, x, &fields);
    struct undo_record *undo = undo_log_add(s, UNDO_SESSION_NAME);
    if (undo != NULL) {
        undo->session_name.session = x;
        undo->session_name.old = blob_copy(session_name(x));
    }
    session_set_name(x, resume->name);
}

void
session_connect(struct state *s, struct session *x)
{
    assert(x->is_saved && "only a saved session can be reattached");
    struct session_fields fields = session_fields(x);
    fields.is_saved = false;
    fields.saved_ms = 0;
    change(s, x, &fields);
}

void
session_set_capacity(struct state *s, struct session *x, uint32_t capacity)
{
    assert(capacity <= LIMIT_CAPACITY);
    struct session_fields fields = session_fields(x);
    fields.capacity = capacity;
    change(s, x, &fields);
}

void
session_save(struct state *s, struct session *x, uint64_t now_ms)
{
    struct session_fields fields = session_fields(x);
    fields.is_saved = true;
    fields.saved_ms = now_ms;
    change(s, x, &fields);
}

void
session_received(struct state *s, struct session *x)
{
    if (x->has_received)
        return;
    struct session_fields fields = session_fields(x);
    fields.has_received = true;
    change(s, x, &fields);
}
