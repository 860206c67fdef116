/* Implements the commands through which `holdfastctl migrate from` writes to this cluster
 * (broker/operator/migrate.h). encoding/moved_message.h describes their data. */
#include "broker/operator/migrate.h"

#include "admin/args.h"
#include "admin/commands/migrate_message.h"
#include "admin/commands/table.h"
#include "admin/dispatch.h"
#include "base/text/text.h"
#include "base/text/virtual_host.h"
#include "broker/core/work.h"
#include "encoding/moved_message.h"
#include "queue/topic/subscription.h"

/* How the names of a request become stored names. */
struct naming {
    bool is_amqp;
    struct slice host;
};

/* The outcome of a write, which ends at the first message that is not stored. */
struct written {
    uint64_t stored;
    const char *refused;   /* Why that message can never be stored, or NULL. */
    const char *waits_for; /* Why it cannot be stored now, or NULL. */
};

/* Reads the start of a request. On failure, replies and returns false. */
static bool
read_naming(struct command *command, struct reader *r, struct naming *ret)
{
    const struct slice text = read_block(r, ORIGINAL_NAME_BYTES);
    *ret = (struct naming){.is_amqp = text.size > 0};
    if (!format_has(command_state(command)->format_version, MIGRATE_FORMAT_VERSION))
        command_fail(command, EXIT_REFUSED,
                     "migrate needs format version %d: run 'holdfastctl cluster format-version %d'",
                     MIGRATE_FORMAT_VERSION, MIGRATE_FORMAT_VERSION);
    else if (r->bad)
        command_fail_code(command, FAILURE_ARGUMENT);
    else if (ret->is_amqp && !virtual_host_parse(text, &ret->host))
        command_fail(command, EXIT_NOT_FOUND,
                     "this cluster cannot have the broker's virtual host: %s", VIRTUAL_HOST_RULE);
    else
        return true;
    return false;
}

/* Returns the plain queue that clients know under `name`, or NULL. */
static const struct queue *
find(const struct command *command, const struct naming *naming, struct slice name)
{
    char stored[STORED_NAME_BYTES + 1];
    if (name.size == 0 || name.size > ORIGINAL_NAME_BYTES)
        return NULL;
    if (naming->is_amqp)
        name = virtual_host_store_name(naming->host, name, false, stored);
    const struct queue *q = state_queue_by_name(command_state(command), name);
    return q != NULL && q->topic == NULL && q->bin == NULL ? q : NULL;
}

/* Returns the queue that holds the messages of the delayed exchange that `name` stands for, or NULL. */
static const struct queue *
find_holding(const struct command *command, const struct naming *naming, struct slice name)
{
    char exchange[STORED_NAME_BYTES + 1], holding[STORED_NAME_BYTES + 1];
    if (!slice_skip_prefix(&name, MOVED_EXCHANGE_PREFIX) || name.size == 0)
        return NULL;
    (void)virtual_host_store_name(naming->host, name, true, exchange);
    return state_queue_by_name(command_state(command),
                               virtual_host_holding_name(exchange, holding));
}

static void
put_queue(struct json_writer *w,
          const struct command *command,
          const struct naming *naming,
          struct slice name)
{
    const struct broker *b = command_broker(command);
    const struct queue *q = find(command, naming, name);
    const struct queue *counted = q ?: find_holding(command, naming, name);
    json_object_begin(w, NULL);
    json_put_bool(w, "missing", q == NULL);
    json_put_bool(w, "consumed", q != NULL && migrate_has_consumer(b, q));
    json_put_u64(w, "capacity", q == NULL || queue_is_frozen(q) ? 0 : migrate_capacity(b, q));
    json_put_u64(w, "messages",
                 counted != NULL
                     ? counted->counts.messages + queue_lag(command_state(command), counted)
                     : 0);
    json_put_u64(w, "dead", q != NULL && !queue_forwards(q) ? q->counts.dead : 0);
    json_object_end(w);
}

static void
check(struct command *command, struct reader r)
{
    struct naming naming;
    if (!read_naming(command, &r, &naming))
        return;
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "cluster_id", command_cluster_id(command).text);
    json_array_begin(&w, "queues");
    for (size_t i = 0; i < MOVED_REQUEST_ITEMS && reader_left(&r) > 0 && !r.bad; i++)
        put_queue(&w, command, &naming, read_block(&r, ORIGINAL_NAME_BYTES));
    json_array_end(&w);
    json_object_end(&w);
    if (reader_done(&r))
        command_reply(command);
    else
        command_fail_code(command, FAILURE_ARGUMENT);
}

void
handle_migrate_check(struct command *command)
{
    struct bytes data = {};
    if (base64_decode(slice_from_text(command->args[0]), &data) == ST_OK)
        check(command, reader_of(slice_of(data.data, data.size)));
    else
        command_fail_code(command, FAILURE_ARGUMENT);
    bytes_fini(&data);
}

/* Stores one message in q, which may be NULL. Returns false if it has set a reason in *result. */
static bool
store(struct broker *b,
      const struct queue *q,
      struct migrate_converter *converter,
      const struct moved_message *m,
      struct migrate_write *write,
      struct written *result)
{
    if (q == NULL || queue_is_frozen(q)) {
        result->waits_for = q == NULL ? "it does not exist" : "it is closed for a move or restore";
        return false;
    }
    const enum status status = migrate_convert(converter, m, &write->publish);
    const enum failure code = status == ST_OK ? migrate_store(b, q, write) : FAILURE_NO_MEMORY;
    blob_put(write->publish.body);
    if (status == ST_INVALID)
        result->refused = "its size, properties or attributes are invalid";
    else if (code != FAILURE_NONE)
        *(migrate_is_refusal(code) ? &result->refused : &result->waits_for) = failure_text(code);
    return code == FAILURE_NONE;
}

/* Stores messages until one fails. Sets r->bad at a malformed one. */
static struct written
store_all(struct command *command, const struct naming *naming, struct reader *r)
{
    struct broker *b = command_broker(command);
    struct migrate_converter converter = {.host = naming->host};
    struct written result = {};
    struct uuid mover;
    struct slice previous = {};
    const struct queue *q = NULL;
    read_copy(r, mover.b, UUID_SIZE);
    for (; reader_left(r) > 0 && result.stored < MOVED_REQUEST_ITEMS; result.stored++) {
        struct moved_message m;
        struct migrate_write write = {.mover = mover, .seq = read_u64(r)};
        const struct slice name = read_block(r, ORIGINAL_NAME_BYTES);
        r->bad |= !moved_message_read(r, &m) || write.seq == 0 || write.seq > LIMIT_PRODUCER_SEQ;
        if (r->bad)
            break;
        if (!slice_equal(name, previous)) {
            if (q != NULL)
                migrate_dispatch(b, q);
            q = find(command, naming, previous = name);
        }
        write.dead_source = find(command, naming, m.dead_source);
        work_charge(b, WORK_DECISION_STEPS);
        if (!store(b, q, &converter, &m, &write, &result))
            break;
    }
    if (q != NULL && !queue_is_frozen(q))
        migrate_dispatch(b, q);
    migrate_converter_fini(&converter);
    return result;
}

static void
reply(struct command *command, struct written result)
{
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "stored", result.stored);
    if (result.refused != NULL)
        json_put_string(&w, "refused", result.refused);
    if (result.waits_for != NULL)
        json_put_string(&w, "waits_for", result.waits_for);
    json_object_end(&w);
    command_reply(command);
}

static void
write_messages(struct command *command, const struct bytes *data)
{
    struct naming naming;
    struct reader r = reader_of(slice_of(data->data, data->size));
    if (!read_naming(command, &r, &naming))
        return;
    const struct written result = store_all(command, &naming, &r);
    if (r.bad)
        command_fail_code(command, FAILURE_ARGUMENT);
    else
        reply(command, result);
}

/* Adds a part to its upload, and writes the messages if it is the last one. */
static void
write_part(struct command *command, struct slice part)
{
    struct uuid id;
    struct bytes data = {};
    const uint64_t offset = command_integer(command->args[2]);
    const uint64_t size_bytes = command_integer(command->args[3]);
    if (!command_read_id(command->args[1], &id) || size_bytes > UPLOAD_MAX_BYTES ||
        part.size == 0 || offset + part.size > size_bytes) {
        command_fail_code(command, FAILURE_ARGUMENT);
        return;
    }
    const enum status status = uploads_add(&control_dispatcher(command->node->control)->uploads,
                                           &id, offset, size_bytes, part, node_now_ms(), &data);
    if (status == ST_OK)
        write_messages(command, &data);
    else
        reply(command, (struct written){.waits_for = status == ST_AGAIN
                                                         ? NULL
                                                         : "the upload of a large message must "
                                                           "begin again"});
    bytes_fini(&data);
}

void
handle_migrate_write(struct command *command)
{
    struct bytes data = {};
    if (base64_decode(slice_from_text(command->args[0]), &data) != ST_OK)
        command_fail_code(command, FAILURE_ARGUMENT);
    else if (command->arg_count > 1)
        write_part(command, slice_of(data.data, data.size));
    else
        write_messages(command, &data);
    bytes_fini(&data);
}
