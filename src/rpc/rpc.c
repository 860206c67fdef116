/* Creates, copies and frees RPC messages. The broker and the protocols interpret them.
 *
 * An RPC message owns everything that its pointers refer to, so its owner can free it
 * on any thread. */
#include "rpc/rpc.h"

#include "base/mem.h"
#include "base/text/text.h"
#include "rpc/admin_request.h"
#include "rpc/api_request.h"
#include "rpc/client_batch.h"
#include "rpc/reattach.h"
#include "rpc/transaction.h"

#include <assert.h>
#include <string.h>

struct request *
request_new(enum rpc_kind kind, uint64_t conn, struct slice context)
{
    assert(kind <= RPC_REFUSED);
    assert(context.size <= UINT16_MAX);
    struct request *r = mem_try_calloc(1, sizeof *r + context.size);
    if (r == NULL)
        return NULL;
    r->rpc.conn = conn;
    r->rpc.kind = kind;
    r->context_size = (uint16_t)context.size;
    if (context.size > 0)
        memcpy(r->context, context.data, context.size);
    if (kind == RPC_LOGIN)
        r->login = mem_try_calloc(1, sizeof *r->login);
    if (kind == RPC_ADMIN)
        r->admin = mem_try_calloc(1, sizeof *r->admin);
    bool is_complete =
        (kind != RPC_LOGIN || r->login != NULL) && (kind != RPC_ADMIN || r->admin != NULL);
    if (is_complete)
        return r;
    mem_free(r);
    return NULL;
}

static uint8_t *
put_part(uint8_t *at, struct slice part)
{
    return part.size == 0 ? at : mempcpy(at, part.data, part.size);
}

bool
publish_set_parts(struct publish_fields *publish, const struct publish_parts *parts)
{
    assert(parts->key.size <= LIMIT_KEY_BYTES && parts->dedup.size <= DEDUP_BYTES);
    size_t size = parts->body.size + parts->key.size + parts->attributes.size + parts->job.size;
    bool has_bad_labels = !labels_are_valid(&parts->labels);
    struct labels labels = has_bad_labels ? (struct labels){.kind.size = 0} : parts->labels;
    struct blob *body =
        blob_try_new(size + parts->dedup.size + labels.kind.size + labels.subject.size);
    if (body == NULL)
        return false;
    uint8_t *at = put_part(body->data, parts->body);
    at = put_part(at, parts->key);
    at = put_part(at, parts->attributes);
    at = put_part(at, parts->job);
    at = put_part(at, parts->dedup);
    (void)put_part(put_part(at, labels.kind), labels.subject);
    body->size = (uint32_t)size;
    publish->body = body;
    publish->fields.key_size = (uint8_t)parts->key.size;
    publish->fields.attributes_size = (uint32_t)parts->attributes.size;
    publish->fields.job_size = (uint8_t)parts->job.size;
    publish->dedup_size = (uint8_t)parts->dedup.size;
    publish->kind_size = (uint8_t)labels.kind.size;
    publish->path_size = (uint8_t)labels.subject.size;
    publish->has_bad_labels = has_bad_labels;
    return true;
}

struct blob *
reason_new(struct slice text)
{
    size_t size = text.size < LIMIT_REASON_BYTES ? text.size : LIMIT_REASON_BYTES;
    while (size > 0 && size < text.size && (text.data[size] & 0xc0) == 0x80)
        size--; /* Do not split a UTF-8 character. */
    bool is_text = size > 0 && utf8_is_valid(slice_of(text.data, size));
    struct blob *reason = is_text ? blob_try_new(size) : NULL;
    if (reason == NULL)
        return NULL;
    uint8_t *line = memcpy(reason->data, text.data, size);
    for (size_t i = 0; i < size; i++) {
        /* The control characters U+0080 to U+009F. */
        if (line[i] == 0xc2 && line[i + 1] < 0xa0)
            line[i] = line[i + 1] = ' ';
        else if (line[i] < ' ' || line[i] == 0x7f)
            line[i] = ' ';
    }
    return reason;
}

static void
share(struct blob *blob)
{
    if (blob != NULL)
        (void)blob_get(blob);
}

struct rpc_msg *
rpc_copy(const struct rpc_msg *asked)
{
    if (asked->kind == RPC_API_REQUEST)
        return &api_request_copy((const struct api_request *)(const void *)asked)->rpc;
    const struct request *from = (const struct request *)(const void *)asked;
    struct request *r = mem_copy(from, sizeof *from + from->context_size);
    if (asked->kind == RPC_LOGIN) {
        r->login = mem_copy(from->login, sizeof *r->login);
        share(r->login->publish.body);
        share(r->login->node.selector);
        share(r->login->link.selector);
    } else if (asked->kind == RPC_ADMIN) {
        r->admin = mem_copy(from->admin, sizeof *r->admin);
        share(r->admin->publish.body);
    } else if (asked->kind == RPC_PUBLISH) {
        share(r->publish.body);
    } else if (asked->kind == RPC_SETTLE) {
        share(r->settle.reason);
    } else if (asked->kind == RPC_TRANSACTION) {
        r->transaction = transaction_copy(from->transaction);
    } else if (asked->kind == RPC_BATCH) {
        r->batch = client_batch_copy(from->batch);
    }
    return &r->rpc;
}

/* Frees and clears a reply. Only replies to admin requests own memory. */
static void
clear_reply(struct request *r)
{
    struct reply *reply = &r->reply;
    for (uint32_t i = 0; reply->is_detailed && i < reply->row_count; i++)
        blob_put(reply->rows[i].dead_text);
    for (uint32_t i = 0; reply->has_names && i < reply->row_count; i++)
        blob_put(reply->rows[i].name);
    if (reply->shape == REPLY_MESSAGE && reply->rows != NULL)
        blob_put(reply->rows->body);
    mem_free(reply->rows);
    mem_free(reply->history);
    mem_free(reply->config);
    mem_free(reply->history_report);
    *reply = (struct reply){.code = 0};
    if (r->rpc.kind == RPC_ADMIN && r->admin != NULL)
        bytes_fini(&r->admin->members);
}

void
rpc_clear_reply(struct rpc_msg *asked)
{
    if (asked->kind == RPC_API_REQUEST)
        api_request_clear_reply((struct api_request *)(void *)asked);
    else if (asked->kind == RPC_ADMIN)
        clear_reply((struct request *)(void *)asked);
}

static void
free_request(struct request *r)
{
    if (r->rpc.kind == RPC_ADMIN || r->reply.shape > REPLY_LOGOUT)
        clear_reply(r);
    if (r->rpc.kind == RPC_LOGIN && r->login != NULL) {
        blob_put(r->login->publish.body);
        blob_put(r->login->node.selector);
        blob_put(r->login->link.selector);
        mem_free_secret(r->login);
    } else if (r->rpc.kind == RPC_ADMIN && r->admin != NULL) {
        blob_put(r->admin->publish.body);
        mem_free(r->admin);
    } else if (r->rpc.kind == RPC_PUBLISH) {
        blob_put(r->publish.body);
    } else if (r->rpc.kind == RPC_SETTLE) {
        blob_put(r->settle.reason);
    } else if (r->rpc.kind == RPC_TRANSACTION) {
        transaction_free(r->transaction);
    } else if (r->rpc.kind == RPC_BATCH) {
        client_batch_free(r->batch);
    }
    mem_free(r);
}

void
rpc_free(struct rpc_msg *rpc)
{
    if (rpc == NULL)
        return;
    switch (rpc->kind) {
    case RPC_LOGIN:
    case RPC_PUBLISH:
    case RPC_SETTLE:
    case RPC_CAPACITY:
    case RPC_LOGOUT:
    case RPC_ADMIN:
    case RPC_TRANSACTION:
    case RPC_BATCH:
    case RPC_REFUSED:
        free_request((struct request *)(void *)rpc);
        break;
    case RPC_API_REQUEST:
        api_request_fini((struct api_request *)(void *)rpc);
        mem_free(rpc);
        break;
    case RPC_ADMIN_REQUEST:
        bytes_fini(&((struct admin_request *)(void *)rpc)->text);
        bytes_fini(&((struct admin_request *)(void *)rpc)->reply);
        mem_free_secret(rpc);
        break;
    case RPC_REATTACH:
        blob_put(((struct reattach *)(void *)rpc)->selector);
        mem_free_secret(rpc);
        break;
    case RPC_DELIVERY:
        blob_put(((struct delivery *)(void *)rpc)->body);
        mem_free(rpc);
        break;
    case RPC_PUSH:
        bytes_fini(&((struct push *)(void *)rpc)->event);
        mem_free(rpc);
        break;
    case RPC_CLOSED:
    case RPC_PROGRESS:
    case RPC_REVOCATION:
    case RPC_DRAINED:
    case RPC_PROBE:
    case RPC_CLOSE:
        mem_free(rpc);
        break;
    }
}

void
rpc_list_free(struct mail_list *chain)
{
    struct mail *mail = chain->first;
    while (mail != NULL) {
        struct mail *next = mail->next;
        rpc_free((struct rpc_msg *)(void *)mail);
        mail = next;
    }
    *chain = (struct mail_list){NULL, NULL};
}

void
rpc_list_move(struct mail_list *to, struct mail_list *more)
{
    if (more->first == NULL)
        return;
    if (to->last == NULL)
        to->first = more->first;
    else
        to->last->next = more->first;
    to->last = more->last;
    *more = (struct mail_list){NULL, NULL};
}
