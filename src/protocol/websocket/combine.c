/* Implements combine.h. A request with an error or a nack stays single, because a batch cannot
 * express its reply. */
#include "protocol/websocket/combine.h"

#include <string.h>

static struct request *
request_of(struct mail *mail)
{
    return CONTAINER_OF(mail, struct request, rpc.mail);
}

static struct slice
key_of(const struct publish_fields *p)
{
    const struct message_fields *f = &p->fields;
    return slice_of(slice_end(blob_slice(p->body)) - f->job_size - f->attributes_size - f->key_size,
                    f->key_size);
}

/* A ready consumer takes each single publish before the next one is stored, but gets a batch only
 * after its end. Returns true if that cannot change the order of the deliveries or a job's outcome. */
static bool
ignores_dispatch(const struct publish_fields *first, const struct publish_fields *p)
{
    return p->fields.job_size == 0 && p->fields.priority == first->fields.priority &&
           p->fields.key_size == first->fields.key_size &&
           (p->fields.key_size == 0 || slice_equal(key_of(p), key_of(first)));
}

/* The replies of a batch leave together, so its publishes must have the same durability. One that
 * needs no fsync would otherwise wait for it. A publish with a field of a later format version must
 * stay single, because a cluster with an earlier version would reject its whole batch. */
static bool
may_join(const struct request *first, const struct request *r)
{
    if (r->rpc.kind != first->rpc.kind || r->code != 0 || r->ends || r->context_size > UINT8_MAX)
        return false;
    if (r->rpc.kind == RPC_SETTLE)
        return r->settle.has_id && r->settle.outcome == OUTCOME_ACK;
    return r->rpc.kind == RPC_PUBLISH && r->publish.body != nullptr &&
           message_fields_version(&r->publish.fields) == FORMAT_VERSION_FIRST &&
           ignores_dispatch(&first->publish, &r->publish) &&
           r->publish.fields.durability == first->publish.fields.durability &&
           r->publish.uses_default_durability == first->publish.uses_default_durability;
}

/* Returns a batch with zeroed entries for the requests from `first` on, or NULL if fewer than two
 * can be combined. */
static struct request *
batch_for(struct request *first)
{
    uint8_t contexts[CLIENT_BATCH_ENTRIES * (1 + UINT8_MAX)];
    uint8_t *end = contexts;
    uint32_t count = 0;
    size_t charged_bytes = 0;
    for (struct mail *mail = &first->rpc.mail; mail != nullptr && count < CLIENT_BATCH_ENTRIES;
         mail = mail->next) {
        const struct request *r = request_of(mail);
        charged_bytes += r->charged_bytes;
        if (!may_join(first, r) || charged_bytes > COMBINED_MAX_BYTES)
            break;
        *end = (uint8_t)r->context_size;
        end = mempcpy(end + 1, r->context, r->context_size);
        count++;
    }
    if (count < 2)
        return nullptr;
    struct request *combined =
        request_new(RPC_BATCH, first->rpc.conn, slice_of(contexts, (size_t)(end - contexts)));
    if (combined == nullptr)
        return nullptr;
    combined->batch = client_batch_new(first->rpc.kind == RPC_PUBLISH, count);
    if (combined->batch != nullptr)
        return combined;
    rpc_free(&combined->rpc);
    return nullptr;
}

/* Moves the requests from `mail` on into the entries, frees them, and returns the next request. */
static struct mail *
fill_entries(struct request *combined, struct mail *mail)
{
    struct client_batch *batch = combined->batch;
    for (uint32_t i = 0; i < batch->count; i++) {
        struct request *r = request_of(mail);
        mail = mail->next;
        if (batch->publishes != nullptr) {
            batch->publishes[i] = r->publish;
            r->publish.body = nullptr;
        } else {
            batch->entries[i].id = r->settle.id;
        }
        combined->charged_bytes += r->charged_bytes;
        rpc_free(&r->rpc);
    }
    return mail;
}

void
ws_combine(struct mail *first, struct mail_list *out)
{
    for (struct mail *mail = first, *next; mail != nullptr; mail = next) {
        struct request *combined = mail->next == nullptr ? nullptr : batch_for(request_of(mail));
        next = combined == nullptr ? mail->next : fill_entries(combined, mail);
        mail_list_add(out, combined == nullptr ? mail : &combined->rpc.mail);
    }
}

void
ws_split_reply(const struct request *combined,
               void (*cb)(void *ctx, const struct request *single),
               void *ctx)
{
    const struct client_batch *batch = combined->batch;
    union {
        struct request request;
        uint8_t bytes[sizeof(struct request) + UINT8_MAX];
    } space = {};
    struct request *single = &space.request;
    const uint8_t *context = combined->context;
    single->rpc.kind = batch->publishes != nullptr ? RPC_PUBLISH : RPC_SETTLE;
    single->reply.shape = REPLY_ID;
    for (uint32_t i = 0; i < batch->count; i++) {
        const struct client_batch_entry *entry = &batch->entries[i];
        single->context_size = *context++;
        memcpy(single->context, context, single->context_size);
        context += single->context_size;
        single->reply.code = (uint16_t)client_batch_code(combined, i);
        single->reply.number = single->reply.code == 0 ? entry->outcome : 0;
        if (failure_is_late_delay(single->reply.code))
            single->reply.late = entry->late;
        else
            single->reply.id = entry->id;
        cb(ctx, single);
    }
}
