/* Publishes the messages of the copy loop to a RabbitMQ virtual host, with confirms.
 *
 * A message keeps its routing key and reaches only its queue, through the default exchange or through a
 * fanout exchange of that queue. The latter lasts as long as the queue, because workers publish their
 * retries to it. A queue at its length limit may drop its oldest messages, so the target sends no
 * more than the limit leaves space for. */
#include "base/crc32c.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"
#include "ctl/cli/answer.h"
#include "ctl/commands/migrate/rabbit_link.h"
#include "ctl/commands/migrate/rabbit_lists.h"
#include "ctl/commands/migrate/rabbit_recount.h"
#include "ctl/commands/migrate/rabbit_retries.h"
#include "ctl/commands/migrate/rabbit_side.h"

#include <stdlib.h>
#include <string.h>

#define EXCHANGE_PREFIX "holdfast.migrate."
#define LIST_EVERY_MS   10000
#define STALE_MS        (15000 + LIST_EVERY_MS) /* The age that a listed size can have. */
#define PROVEN_BYTES    (64u << 10)             /* No broker limits its messages to less. */
#define SIZE_LIMIT_TEXT "is larger than configured max size "

/* The target_data of a queue. */
struct target_queue {
    uint64_t max_messages; /* The limits are UINT64_MAX if the queue has none. */
    uint64_t max_bytes;
    bool is_listed; /* False if its limits are unknown. */
    bool is_quorum;
    uint64_t ready;
    uint64_t listed_bytes; /* The size of its ready messages according to the management API. */
    bool has_size;         /* False if the management API reports no size. */
    uint64_t sent_bytes;   /* What this target has sent, and that size may lack. */
    uint64_t sent_ms;
    uint64_t bound_epoch; /* The connection that has bound its exchange, or 0. */
};

struct rabbit_target {
    struct migrate_target target;
    struct rabbit_link link;
    struct rabbit_retries *retries;
    uint64_t epoch;    /* The number of the connection. */
    uint64_t next_tag; /* The number of the next publish on the channel. */
    uint64_t listed_ms;
    struct bytes policies;        /* Their text before the last batch. */
    uint64_t unsettled_ms;        /* Until then, a changed policy may still reach more queues. */
    uint64_t max_body_bytes;      /* The broker's limit, once a message has exceeded it. */
    uint64_t proven_bytes;        /* A size that the broker is known to accept. */
    struct migrate_queues listed; /* The broker's queues. Only they have a struct target_queue. */
};

static struct target_queue *
data_of(struct rabbit_target *t, const char *name)
{
    struct migrate_queue *q = migrate_queues_get(&t->listed, name);
    if (q->target_data == NULL)
        q->target_data = mem_copy(&(struct target_queue){UINT64_MAX, .max_bytes = UINT64_MAX},
                                  sizeof(struct target_queue));
    return q->target_data;
}

static enum ctl_exit
connect_if_closed(struct rabbit_target *t)
{
    if (t->link.connection != NULL)
        return CTL_DONE;
    t->epoch++;
    t->next_tag = 1;
    const enum ctl_exit code = rabbit_link_open(&t->link);
    return code != CTL_DONE
               ? code
               : rabbit_link_call(&t->link, AMQP_CONFIRM_SELECT_METHOD, &(amqp_confirm_select_t){},
                                  AMQP_CONFIRM_SELECT_OK_METHOD);
}

/* Ends ctl_silence(). Prints the error, unless the broker is only unavailable. */
static enum ctl_exit
end_attempt(const struct options *o, enum ctl_exit code)
{
    ctl_silence(o, false);
    if (code == CTL_DONE || code == CTL_UNREACHABLE)
        return code == CTL_DONE ? code : CTL_NO_LEADER;
    return ctl_fail(o, code, "%s", o->state->silenced);
}

/* --- Limits --- */

static void
queue_row_cb(void *ctx, const char *name, const struct json_object *row)
{
    struct target_queue *data = data_of(ctx, name);
    data->max_messages = min_u64(data->max_messages, rabbit_row_limit(row, "max-length"));
    data->max_bytes = min_u64(data->max_bytes, rabbit_row_limit(row, "max-length-bytes"));
    data->listed_bytes = max_u64(data->listed_bytes, reply_u64(row, "message_bytes_ready"));
    data->is_listed = true;
    data->is_quorum = slice_equal_text(reply_text(row, "type"), "quorum");
    data->has_size |= json_find(row, "message_bytes_ready") != NULL;
}

static enum ctl_exit
list_if_due(struct rabbit_target *t)
{
    const struct rabbit_link *l = &t->link;
    if (t->listed_ms != 0 && now_monotonic_ms() < t->listed_ms + LIST_EVERY_MS)
        return CTL_DONE;
    for (size_t i = 0; i < t->listed.count; i++) {
        struct target_queue *data = t->listed.items[i]->target_data;
        data->max_messages = data->max_bytes = UINT64_MAX;
        data->listed_bytes = 0;
        data->has_size = data->is_listed = false;
    }
    enum ctl_exit code = rabbit_queues_read(l->o, l->broker, queue_row_cb, t);
    t->listed_ms = code == CTL_DONE ? now_monotonic_ms() : 0;
    return code;
}

/* Makes a listing due while a queue may have a new limit. RabbitMQ shows a policy before it has applied
 * it, which takes seconds with hundreds of queues. */
static void
watch_policies(struct rabbit_target *t)
{
    ctl_silence(t->link.o, true);
    if (!rabbit_policies_are_unchanged(t->link.o, t->link.broker, &t->policies))
        t->unsettled_ms = now_monotonic_ms() + STALE_MS;
    ctl_silence(t->link.o, false);
    if (t->listed_ms < t->unsettled_ms)
        t->listed_ms = 0;
}

/* `capacity` has the ready messages until count() replaces it. */
static void
store_count_cb(struct migrate_queue *q, struct rabbit_count count)
{
    q->is_missing = count.state != RABBIT_FOUND;
    q->has_target_consumer = count.consumers > 0;
    q->capacity = count.ready;
}

static bool
is_limited(const struct target_queue *data)
{
    return data->max_messages != UINT64_MAX || data->max_bytes != UINT64_MAX;
}

/* Corrects the count of a limited quorum queue that may only seem empty. */
static enum ctl_exit
verify_count(struct rabbit_target *t, struct migrate_queue *q, const struct target_queue *data)
{
    struct rabbit_count real;
    enum ctl_exit code = CTL_DONE;
    if (data->is_quorum && is_limited(data) && !q->is_missing && !q->has_target_consumer &&
        q->capacity == 0 && (code = rabbit_recount(&t->link, q->name, &real)) == CTL_DONE)
        store_count_cb(q, real);
    return code;
}

static enum ctl_exit
count(struct rabbit_target *t, struct migrate_queues *queues)
{
    enum ctl_exit code = connect_if_closed(t);
    if (code == CTL_DONE)
        code = rabbit_link_count(&t->link, queues, store_count_cb);
    for (size_t i = 0; code == CTL_DONE && i < queues->count; i++) {
        struct target_queue *data = data_of(t, queues->items[i]->name);
        if (queues->items[i]->is_missing)
            data->is_listed = false;
        else if (!data->is_listed)
            t->listed_ms = 0;
    }
    if (code == CTL_DONE)
        code = list_if_due(t);
    for (size_t i = 0; code == CTL_DONE && i < queues->count; i++) {
        struct migrate_queue *q = queues->items[i];
        struct target_queue *data = data_of(t, q->name);
        if ((code = verify_count(t, q, data)) != CTL_DONE)
            break;
        data->ready = q->capacity;
        if (data->ready == 0 || now_monotonic_ms() > data->sent_ms + STALE_MS)
            data->sent_bytes = 0;
        if (data->ready == 0)
            data->listed_bytes = 0;
        else if (!data->has_size && data->max_bytes != UINT64_MAX)
            data->listed_bytes = data->max_bytes; /* Only an empty queue is known to have space. */
        q->capacity = excess_u64(data->max_messages, data->ready);
    }
    return code;
}

static enum ctl_exit
check_cb(struct migrate_target *target, struct migrate_queues *queues)
{
    struct rabbit_target *t = (struct rabbit_target *)target;
    ctl_silence(t->link.o, true);
    return end_attempt(t->link.o, count(t, queues));
}

/* --- Publishing --- */

static amqp_bytes_t
exchange_of(const char *queue, char buffer[FOREIGN_TEXT_BYTES])
{
    if (snprintf(buffer, FOREIGN_TEXT_BYTES, EXCHANGE_PREFIX "%s", queue) >= FOREIGN_TEXT_BYTES)
        (void)snprintf(buffer, FOREIGN_TEXT_BYTES, EXCHANGE_PREFIX "%08x",
                       crc32c(0, queue, strlen(queue)));
    return amqp_cstring_bytes(buffer);
}

static enum ctl_exit
bind_exchange(struct rabbit_target *t, const char *queue, amqp_bytes_t exchange)
{
    amqp_exchange_declare_t declare = {.exchange = exchange,
                                       .type = amqp_cstring_bytes("fanout"),
                                       .durable = 1,
                                       .auto_delete = 1,
                                       .nowait = 1};
    amqp_queue_bind_t binding = {.queue = amqp_cstring_bytes(queue), .exchange = exchange};
    enum ctl_exit code = rabbit_link_send(&t->link, AMQP_EXCHANGE_DECLARE_METHOD, &declare);
    if (code == CTL_DONE)
        code =
            rabbit_link_call(&t->link, AMQP_QUEUE_BIND_METHOD, &binding, AMQP_QUEUE_BIND_OK_METHOD);
    return code;
}

/* Publishes item i, or refuses it. RabbitMQ would reject the `user-id` of another user. */
static enum ctl_exit
publish(struct rabbit_target *t, amqp_bytes_t exchange, struct migrate_batch *batch, size_t i)
{
    const struct moved_message m = migrate_batch_message(batch, i);
    amqp_basic_properties_t *p = NULL;
    enum ctl_exit code = CTL_DONE;
    amqp_pool_t pool;
    init_amqp_pool(&pool, 4096);
    if (amqp_decode_properties(AMQP_BASIC_CLASS, &pool, rabbit_bytes(m.properties), (void **)&p) <
        0) {
        migrate_batch_refuse(t->link.o, batch, i, "its properties are invalid");
    } else {
        if ((p->_flags & AMQP_BASIC_USER_ID_FLAG) != 0 &&
            !slice_equal_text(rabbit_slice(p->user_id), t->link.broker->user))
            p->_flags &= ~(amqp_flags_t)AMQP_BASIC_USER_ID_FLAG;
        code = rabbit_link_check(&t->link, amqp_basic_publish(t->link.connection, RABBIT_CHANNEL,
                                                              exchange, rabbit_bytes(m.routing_key),
                                                              1, 0, p, rabbit_bytes(m.body)));
    }
    empty_amqp_pool(&pool);
    return code;
}

/* The items of one queue whose confirms are awaited. */
struct published {
    struct migrate_item *items[MIGRATE_UNACKED_MAX]; /* An element becomes NULL with its confirm. */
    size_t count;
    uint64_t first_tag;
    bool has_return;
};

/* A return does not say which message it is about. It means that the queue or its binding has gone, so
 * no later confirm counts. */
static enum ctl_exit
await_confirms(struct rabbit_target *t, struct published *sent, struct target_queue *data)
{
    size_t oldest = 0;
    while (oldest < sent->count) {
        amqp_frame_t frame;
        rabbit_link_release(&t->link);
        const enum ctl_exit code = rabbit_link_expect(&t->link, &frame);
        if (code != CTL_DONE)
            return code;
        const amqp_method_number_t id = rabbit_method_of(&frame);
        if (id == AMQP_BASIC_RETURN_METHOD) {
            sent->has_return = true;
            data->bound_epoch = 0;
            data->is_listed = false;
        }
        if (id != AMQP_BASIC_ACK_METHOD && id != AMQP_BASIC_NACK_METHOD)
            continue;
        const amqp_basic_ack_t *ack = frame.payload.method.decoded;
        const amqp_basic_nack_t *nack = frame.payload.method.decoded;
        const bool is_ack = id == AMQP_BASIC_ACK_METHOD;
        const uint64_t last = (is_ack ? ack->delivery_tag : nack->delivery_tag) - sent->first_tag;
        for (uint64_t i = (is_ack ? ack->multiple : nack->multiple) ? oldest : last;
             i <= last && last < sent->count; i++) {
            if (sent->items[i] != NULL && is_ack && !sent->has_return)
                sent->items[i]->outcome = ITEM_STORED;
            sent->items[i] = NULL;
        }
        while (oldest < sent->count && sent->items[oldest] == NULL)
            oldest++;
    }
    return CTL_DONE;
}

static bool
has_space(const struct target_queue *data, uint64_t body_bytes)
{
    return data->ready < data->max_messages &&
           data->listed_bytes + data->sent_bytes + body_bytes <= data->max_bytes;
}

/* Sets is_default[i] for each unsent item from `first` to end - 1, and binds `fanout` if one needs it. */
static enum ctl_exit
choose_exchanges(struct rabbit_target *t,
                 const struct migrate_batch *batch,
                 size_t first,
                 size_t end,
                 const char *fanout,
                 bool *is_default)
{
    const char *queue = batch->items[first].queue->name;
    struct target_queue *data = data_of(t, queue);
    enum ctl_exit code = CTL_DONE;
    for (size_t i = first; code == CTL_DONE && i < end; i++) {
        if (batch->items[i].outcome != ITEM_UNSENT)
            continue;
        const struct moved_message m = migrate_batch_message(batch, i);
        code = rabbit_retries_choose(t->retries, queue, fanout, &m, &is_default[i]);
        if (code == CTL_DONE && !is_default[i] && data->bound_epoch != t->epoch &&
            (code = bind_exchange(t, queue, amqp_cstring_bytes(fanout))) == CTL_DONE)
            data->bound_epoch = t->epoch;
    }
    return code;
}

/* Sends the unsent items from `first` to end - 1, which have the same queue. */
static enum ctl_exit
send_items(struct rabbit_target *t, struct migrate_batch *batch, size_t first, size_t end)
{
    char buffer[FOREIGN_TEXT_BYTES];
    struct migrate_queue *q = batch->items[first].queue;
    struct target_queue *data = data_of(t, q->name);
    const amqp_bytes_t exchange = exchange_of(q->name, buffer);
    struct published sent = {.first_tag = t->next_tag};
    enum ctl_exit code = CTL_DONE;
    bool is_default[MIGRATE_UNACKED_MAX];
    if (is_limited(data) || !data->is_listed || t->listed_ms == 0)
        code = count(t, &(struct migrate_queues){&q, 1});
    if (code != CTL_DONE || q->is_missing)
        return code;
    code = choose_exchanges(t, batch, first, end, buffer, is_default);
    for (size_t i = first; code == CTL_DONE && i < end; i++) {
        struct migrate_item *item = &batch->items[i];
        if (item->outcome == ITEM_UNSENT &&
            item->body_bytes > min_u64(t->max_body_bytes, data->max_bytes))
            migrate_batch_refuse(t->link.o, batch, i,
                                 "it exceeds a size limit of the broker or of the queue");
        if (item->outcome != ITEM_UNSENT)
            continue;
        if (!has_space(data, item->body_bytes))
            break;
        if ((code = publish(t, is_default[i] ? amqp_empty_bytes : exchange, batch, i)) !=
                CTL_DONE ||
            item->outcome != ITEM_UNSENT)
            continue;
        sent.items[sent.count++] = item;
        data->ready++;
        data->sent_bytes += item->body_bytes;
        data->sent_ms = now_monotonic_ms();
    }
    t->next_tag += sent.count;
    return code != CTL_DONE ? code : await_confirms(t, &sent, data);
}

/* Returns the end of the items that go out together from `first` on. If the broker closes the channel
 * at a message that is too large, the confirms of earlier ones are lost. The first message of a new
 * size therefore goes alone. */
static size_t
end_of_group(const struct rabbit_target *t, const struct migrate_batch *batch, size_t first)
{
    size_t end = first;
    while (end < batch->count && batch->items[end].queue == batch->items[first].queue &&
           batch->items[end].body_bytes <= t->proven_bytes)
        end++;
    return max_u64(end, first + 1);
}

static enum ctl_exit
send_cb(struct migrate_target *target, struct migrate_batch *batch)
{
    struct rabbit_target *t = (struct rabbit_target *)target;
    const struct options *o = t->link.o;
    enum ctl_exit code = CTL_DONE;
    watch_policies(t);
    for (size_t at = 0, end; code == CTL_DONE && at < batch->count; at = end) {
        const struct migrate_item *item = &batch->items[at];
        end = item->outcome != ITEM_UNSENT ? at + 1 : end_of_group(t, batch, at);
        if (item->outcome != ITEM_UNSENT)
            continue;
        ctl_silence(o, true);
        code = connect_if_closed(t);
        code = end_attempt(o, code != CTL_DONE ? code : send_items(t, batch, at, end));
        if (item->outcome == ITEM_STORED)
            t->proven_bytes = max_u64(t->proven_bytes, item->body_bytes);
        for (; code == CTL_DONE && at < end; at++)
            if (batch->items[at].outcome == ITEM_UNSENT) {
                (void)snprintf(batch->waits_for, sizeof batch->waits_for,
                               "the queue '%s': it is %s", item->queue->name,
                               item->queue->is_missing ? "missing" : "full");
                batch->full = item->queue;
                return CTL_DONE;
            }
    }
    if (code != CTL_NO_LEADER)
        return code;
    const char *limit = strstr(t->link.close_text, SIZE_LIMIT_TEXT);
    if (limit != NULL)
        t->max_body_bytes = strtoull(limit + strlen(SIZE_LIMIT_TEXT), NULL, 10);
    (void)snprintf(batch->waits_for, sizeof batch->waits_for, "the broker: %.490s",
                   o->state->silenced);
    return CTL_DONE;
}

static void
close_cb(struct migrate_target *target)
{
    struct rabbit_target *t = (struct rabbit_target *)target;
    rabbit_link_close(&t->link);
    rabbit_retries_free(t->retries);
    migrate_queues_fini(&t->listed);
    bytes_fini(&t->policies);
    mem_free(t);
}

enum ctl_exit
rabbit_target_open(const struct options *o,
                   const struct foreign_broker *b,
                   struct migrate_target **ret_target)
{
    struct rabbit_target *t = mem_alloc(sizeof *t);
    *t = (struct rabbit_target){
        .target = {.check_cb = check_cb, .send_cb = send_cb, .close_cb = close_cb},
        .link = {.o = o, .broker = b},
        .retries = rabbit_retries_new(o, b),
        .max_body_bytes = UINT64_MAX,
        .proven_bytes = PROVEN_BYTES};
    enum ctl_exit code = connect_if_closed(t);
    if (code == CTL_DONE) {
        watch_policies(t);
        t->unsettled_ms = 0; /* The first reading is no change. */
        code = list_if_due(t);
    }
    if (code == CTL_DONE)
        *ret_target = &t->target;
    else
        close_cb(&t->target);
    return code;
}
