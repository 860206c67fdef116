/* Sends a batch in as few requests as their size limit allows. The leader ends a request at the first
 * message that it does not store, and the next request continues behind that message. An item keeps
 * its number in every request, so a request with an unknown outcome is simply repeated. */
#include "ctl/commands/migrate/cluster_side.h"

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/text/text.h"
#include "base/uuid.h"
#include "ctl/cli/answer.h"
#include "ctl/transport/socket.h"

#include <poll.h>
#include <string.h>
#include <sys/random.h>

/* This much data fits into a request in base64. */
#define PART_BYTES      ((LIMIT_CONTROL_LINE_BYTES - 4096) / 4 * 3)
#define LEADER_PAUSE_MS 500

struct cluster_target {
    struct migrate_target target;
    const struct options *o;
    const struct foreign_broker *broker;
    struct uuid mover;
    struct bytes data; /* The data of the current request. */
    /* The most messages in a request. It is small after a refusal, because more may follow. */
    size_t max_items;
};

/* Runs `migrate VERB DATA`, with three further arguments if `upload` is not NULL. Returns CTL_NO_LEADER
 * silently if another attempt may succeed, with the cause in o->state->silenced. Call
 * control_reply_fini() in any case. */
static enum ctl_exit
request(const struct options *o,
        const char *verb,
        struct slice data,
        const char *const upload[3],
        struct control_reply *reply)
{
    const struct options plain = control_plain_options(o);
    struct bytes text = {};
    base64_put(&text, data);
    bytes_put_u8(&text, 0);
    const char *argv[7] = {"migrate", verb, (const char *)text.data};
    if (upload != NULL)
        memcpy(argv + 3, upload, 3 * sizeof *upload);
    *reply = (struct control_reply){};
    ctl_silence(o, true);
    enum ctl_exit code = control_request(&plain, argv, reply);
    if (code == CTL_DONE && reply->exit != CTL_DONE)
        code = ctl_fail(o, reply->exit, "%.*s", (int)reply->text.size, (char *)reply->text.data);
    ctl_silence(o, false);
    bytes_fini(&text);
    if (code == CTL_NO_LEADER || code == CTL_TIMEOUT || code == CTL_UNREACHABLE)
        return CTL_NO_LEADER;
    return code == CTL_DONE ? code : ctl_fail(o, code, "%s", o->state->silenced);
}

static void
put_host(struct bytes *out, const struct foreign_broker *b)
{
    bytes_put_block(out, slice_from_text(b->kind == FOREIGN_RABBITMQ ? b->vhost : ""));
}

/* --- Checks --- */

enum ctl_exit
cluster_side_identify(const struct options *o,
                      const struct foreign_broker *b,
                      char ret_id[FOREIGN_TEXT_BYTES])
{
    const struct options plain = control_plain_options(o);
    struct control_reply reply = {};
    struct bytes data = {};
    /* This command needs no leader, so it tells a wrong address from an election. */
    enum ctl_exit code = control_request(&plain, WORDS("node", "ports"), &reply);
    put_host(&data, b);
    for (unsigned attempt = 0; code == (attempt == 0 ? CTL_DONE : CTL_NO_LEADER); attempt++) {
        if (attempt == 1)
            ctl_note(o, "waiting for the cluster: %s", o->state->silenced);
        (void)poll(NULL, 0, attempt == 0 ? 0 : LEADER_PAUSE_MS);
        control_reply_fini(&reply);
        code = request(o, "check", slice_of(data.data, data.size), NULL, &reply);
    }
    ret_id[0] = '\0';
    (void)reply_copy_text(&reply.fields, "cluster_id", ret_id, FOREIGN_TEXT_BYTES);
    control_reply_fini(&reply);
    bytes_fini(&data);
    return code;
}

/* Calls row_cb with the row of `migrate check` for each queue. */
static enum ctl_exit
check_all(const struct options *o,
          const struct foreign_broker *b,
          struct migrate_queues *queues,
          void (*row_cb)(struct migrate_queue *q, const struct json_object *row))
{
    enum ctl_exit code = CTL_DONE;
    for (size_t at = 0; code == CTL_DONE && at < queues->count;) {
        const size_t end = min_u64(queues->count, at + MOVED_REQUEST_ITEMS);
        struct control_reply reply;
        struct json_object row = {};
        struct bytes data = {};
        struct slice element;
        put_host(&data, b);
        for (size_t i = at; i < end; i++)
            bytes_put_block(&data, slice_from_text(queues->items[i]->name));
        code = request(o, "check", slice_of(data.data, data.size), NULL, &reply);
        struct slice rest = reply_array(&reply.fields, "queues");
        while (at < end && reply_next(&rest, &element) && reply_parse(element, &row))
            row_cb(queues->items[at++], &row);
        if (code == CTL_DONE && at < end)
            code = ctl_fail(o, CTL_FAILED, "cannot parse the node's reply");
        json_object_fini(&row);
        control_reply_fini(&reply);
        bytes_fini(&data);
    }
    return code;
}

static void
target_row_cb(struct migrate_queue *q, const struct json_object *row)
{
    q->is_missing = reply_bool(row, "missing");
    q->has_target_consumer = reply_bool(row, "consumed");
    q->capacity = reply_u64(row, "capacity");
}

static enum ctl_exit
check_cb(struct migrate_target *target, struct migrate_queues *queues)
{
    const struct cluster_target *t = (struct cluster_target *)target;
    return check_all(t->o, t->broker, queues, target_row_cb);
}

static void
source_row_cb(struct migrate_queue *q, const struct json_object *row)
{
    q->dead = reply_u64(row, "dead");
    q->pending =
        excess_u64(reply_u64(row, "messages"), q->dead + q->ready + q->refused + q->unsent);
}

enum ctl_exit
cluster_side_count(const struct options *o,
                   const struct foreign_broker *b,
                   struct migrate_queues *queues)
{
    return check_all(o, b, queues, source_row_cb);
}

/* --- Writes --- */

/* Sends t->data, in parts if it is too large for one request. */
static enum ctl_exit
write_data(const struct cluster_target *t, struct control_reply *reply)
{
    char id_text[UUID_TEXT_SIZE + 1] = "", offset[24], size[24];
    struct uuid id;
    if (t->data.size <= PART_BYTES)
        return request(t->o, "write", slice_of(t->data.data, t->data.size), NULL, reply);
    *reply = (struct control_reply){};
    if (getrandom(id.b, UUID_SIZE, 0) != UUID_SIZE)
        return ctl_fail(t->o, CTL_FAILED, "cannot read random bytes");
    uuid_format(&id, id_text);
    (void)snprintf(size, sizeof size, "%zu", t->data.size);
    for (size_t at = 0;; at += PART_BYTES) {
        const struct slice part =
            slice_of(t->data.data + at, min_u64(PART_BYTES, t->data.size - at));
        (void)snprintf(offset, sizeof offset, "%zu", at);
        const enum ctl_exit code =
            request(t->o, "write", part, WORDS(id_text, offset, size), reply);
        if (code != CTL_DONE || at + part.size == t->data.size ||
            reply_text(&reply->fields, "waits_for").size > 0)
            return code;
        control_reply_fini(reply);
    }
}

/* Fills t->data with the next unsent items that are not `skipped`, and stores their indexes in
 * `chosen`. Returns their number. */
static size_t
choose(struct cluster_target *t,
       const struct migrate_batch *batch,
       const bool *skipped,
       size_t *chosen)
{
    size_t count = 0;
    bytes_clear(&t->data);
    put_host(&t->data, t->broker);
    bytes_put(&t->data, t->mover.b, UUID_SIZE);
    for (size_t i = 0; i < batch->count && count < t->max_items; i++) {
        if (batch->items[i].outcome != ITEM_UNSENT || skipped[i])
            continue;
        const struct slice message = migrate_batch_encoded(batch, i);
        if (count > 0 && t->data.size + message.size + 2 * FOREIGN_TEXT_BYTES > PART_BYTES)
            break;
        bytes_put_u64(&t->data, batch->items[i].number);
        bytes_put_block(&t->data, slice_from_text(batch->items[i].queue->name));
        bytes_put_slice(&t->data, message);
        chosen[count++] = i;
    }
    return count;
}

/* Handles the reply about item i, at which a request has ended. If the item must wait, the later ones
 * of its queue must too. */
static enum ctl_exit
handle_stop(struct cluster_target *t,
            const struct json_object *reply,
            struct migrate_batch *batch,
            size_t i,
            bool *skipped)
{
    struct migrate_queue *q = batch->items[i].queue;
    char reason[400] = "";
    if (reply_copy_text(reply, "refused", reason, sizeof reason) && reason[0] != '\0') {
        migrate_batch_refuse(t->o, batch, i, reason);
        t->max_items = 1;
        return CTL_DONE;
    }
    if (!reply_copy_text(reply, "waits_for", reason, sizeof reason) || reason[0] == '\0')
        return ctl_fail(t->o, CTL_FAILED, "cannot parse the node's reply");
    (void)snprintf(batch->waits_for, sizeof batch->waits_for, "the queue '%.90s': %s", q->name,
                   reason);
    batch->full = q;
    for (; i < batch->count; i++)
        skipped[i] |= batch->items[i].queue == q;
    return CTL_DONE;
}

static enum ctl_exit
send_cb(struct migrate_target *target, struct migrate_batch *batch)
{
    struct cluster_target *t = (struct cluster_target *)target;
    bool skipped[MIGRATE_UNACKED_MAX] = {};
    size_t chosen[MIGRATE_UNACKED_MAX];
    enum ctl_exit code = CTL_DONE;
    for (size_t count; code == CTL_DONE && (count = choose(t, batch, skipped, chosen)) > 0;) {
        struct control_reply reply;
        code = write_data(t, &reply);
        const size_t stored =
            code == CTL_DONE ? min_u64(reply_u64(&reply.fields, "stored"), count) : 0;
        for (size_t i = 0; i < stored; i++)
            batch->items[chosen[i]].outcome = ITEM_STORED;
        if (stored == count)
            t->max_items = min_u64(8 * t->max_items, MOVED_REQUEST_ITEMS);
        else if (code == CTL_DONE)
            code = handle_stop(t, &reply.fields, batch, chosen[stored], skipped);
        control_reply_fini(&reply);
    }
    if (code != CTL_NO_LEADER)
        return code;
    (void)snprintf(batch->waits_for, sizeof batch->waits_for, "the cluster: %.490s",
                   t->o->state->silenced);
    return CTL_DONE;
}

static void
close_cb(struct migrate_target *target)
{
    bytes_fini(&((struct cluster_target *)target)->data);
    mem_free(target);
}

enum ctl_exit
cluster_target_open(const struct options *o,
                    const struct foreign_broker *b,
                    struct migrate_target **ret_target)
{
    struct cluster_target t = {
        .target = {.check_cb = check_cb, .send_cb = send_cb, .close_cb = close_cb},
        .o = o,
        .broker = b,
        .max_items = MOVED_REQUEST_ITEMS};
    if (getrandom(t.mover.b, UUID_SIZE, 0) != UUID_SIZE)
        return ctl_fail(o, CTL_FAILED, "cannot read random bytes");
    *ret_target = mem_copy(&t, sizeof t);
    return CTL_DONE;
}
