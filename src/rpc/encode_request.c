/* Encodes and decodes the RPC messages that a gateway sends to the leader.
 *
 * A request's context, the client-supplied value that the reply echoes, is not encoded
 * and stays on the client's node. The decoder checks only the ranges that are needed
 * for memory safety. The broker rejects other invalid values. */
#include "rpc/encoding.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "rpc/api_request.h"
#include "rpc/client_batch.h"
#include "rpc/reattach.h"
#include "rpc/transaction.h"

#define IS_KEPT_SINCE     2 /* The format version with transaction_send.is_kept. */
#define IS_RETURNED_SINCE 3 /* The format version with transaction_send.is_returned. */

enum publish_form {
    PUBLISH_ABSENT,
    PUBLISH_PLAIN,
    PUBLISH_NUMBERED, /* The publish has a sequence number. */
};

static void
code_publish(struct codec *c, struct publish_fields *p)
{
    enum publish_form form = p->body == NULL        ? PUBLISH_ABSENT
                             : p->producer.seq == 0 ? PUBLISH_PLAIN
                                                    : PUBLISH_NUMBERED;
    if (CODE_UP_TO(c, form, PUBLISH_NUMBERED) == PUBLISH_ABSENT)
        return;
    if (form == PUBLISH_NUMBERED) {
        CODE(c, p->producer.seq);
        CODE(c, p->producer.forgotten);
    }
    code_message_fields(c, &p->fields);
    CODE_UP_TO(c, p->dedup_size, DEDUP_BYTES);
    CODE_UP_TO(c, p->kind_size, LIMIT_KIND_BYTES);
    CODE(c, p->path_size);
    CODE(c, p->has_bad_labels);
    CODE(c, p->uses_default_durability);
    CODE(c, p->uses_default_delay);
    CODE(c, p->allows_late_delay);
    CODE(c, p->may_overdraw);
    CODE(c, p->counted_bytes);
    CODE(c, p->deliver_at_ms);
    if (p->fields.job_size > 0)
        CODE(c, p->replaces_job);
    size_t extra = (size_t)p->dedup_size + p->kind_size + p->path_size;
    size_t size = code_number(c, p->body == NULL ? 0 : p->body->size, reader_left(&c->in));
    if (codec_reads(c)) {
        p->body = blob_new(size + extra);
        p->body->size = (uint32_t)size;
        c->in.bad |=
            size < (size_t)p->fields.key_size + p->fields.attributes_size + p->fields.job_size;
    }
    code_bytes(c, p->body->data, size + extra);
}

static void
code_actor(struct codec *c, struct actor *actor)
{
    CODE_UP_TO(c, actor->kind, ACTOR_KINDS - 1);
    CODE_UP_TO(c, actor->via, VIA_COUNT - 1);
    CODE_TEXT(c, actor->name, actor->name_size);
    CODE_TEXT(c, actor->address.text, actor->address.size);
}

static void
code_identity(struct codec *c, struct client_identity *identity)
{
    CODE_UP_TO(c, identity->via, VIA_COUNT - 1);
    code_string(c, identity->address, sizeof identity->address);
    code_string(c, identity->name, sizeof identity->name);
    code_string(c, identity->library, sizeof identity->library);
    code_string(c, identity->access_key, sizeof identity->access_key);
    if (CODE(c, identity->channel) != 0) {
        code_string(c, identity->tag, sizeof identity->tag);
        code_string(c, identity->ignored, sizeof identity->ignored);
    }
}

static void
code_verdict(struct codec *c, struct access_verdict *verdict)
{
    CODE(c, verdict->needed);
    CODE(c, verdict->denies_queue);
    CODE(c, verdict->denies_dlq);
    CODE(c, verdict->may_browse);
}

static void
code_credit(struct codec *c, struct credit_fields *credit)
{
    CODE(c, credit->limit);
    CODE(c, credit->drain);
    CODE(c, credit->window);
    CODE(c, credit->cancels);
}

/* --- Requests --- */

static void
code_node(struct codec *c, struct node_fields *node)
{
    if (CODE_UP_TO(c, node->request, NODE_LOOK_UP) == NODE_NAMED)
        return;
    CODE_UP_TO(c, node->lifetime, LIFETIME_ON_NO_LINKS_OR_MESSAGES);
    CODE_ID(c, node->container);
    CODE(c, node->replaces_connection);
    CODE(c, node->is_shared);
    CODE(c, node->is_no_local);
    code_blob(c, &node->selector);
    CODE_TEXT(c, node->topic, node->topic_size);
}

static void
code_login(struct codec *c, struct login_fields *l)
{
    CODE_TEXT(c, l->link.name, l->link.name_size);
    code_actor(c, &l->link.actor);
    CODE(c, l->link.key);
    CODE(c, l->link.generation);
    CODE(c, l->link.may_create);
    CODE(c, l->link.may_share_topic_name);
    CODE(c, l->link.is_presettled);
    CODE(c, l->link.options);
    code_blob(c, &l->link.selector);
    code_verdict(c, &l->link.verdict);
    code_node(c, &l->node);
    code_identity(c, &l->identity);
    CODE(c, l->queue);
    code_bytes(c, l->source, sizeof l->source);
    CODE_UP_TO(c, l->type, QUEUE_COPY);
    CODE_UP_TO(c, l->role, ROLE_COUNT - 1);
    CODE_TEXT(c, l->username, l->username_size);
    CODE_TEXT(c, l->password, l->password_size);
    CODE(c, l->has_capacity);
    CODE(c, l->capacity);
    CODE(c, l->has_session);
    CODE(c, l->has_session_id);
    CODE_ID(c, l->session);
    CODE(c, l->replay);
    CODE(c, l->is_extended);
    if (CODE(c, l->has_producer))
        CODE_ID(c, l->producer_id);
    code_publish(c, &l->publish);
}

static void
code_settle(struct codec *c, struct settle_fields *s)
{
    CODE_ID(c, s->id);
    CODE(c, s->has_id);
    CODE(c, s->is_undeliverable_here);
    CODE(c, s->is_unconfirmed);
    CODE_UP_TO(c, s->outcome, OUTCOME_UNSEEN);
    if (CODE(c, s->has_retry))
        CODE_UP_TO(c, s->retry_ms, UINT64_C(1000) * LIMIT_EXTENDED_DELAY_SECS);
    code_blob(c, &s->reason);
    CODE(c, s->delivery_seq);
    /* An older version omits the hold, because a refused snooze would leave its message in flight. */
    if (s->outcome == OUTCOME_SNOOZE && format_has(c->version, HOLDS_QUEUE_SINCE))
        CODE(c, s->holds_queue);
}

static void
code_bulk(struct codec *c, struct admin_bulk *b)
{
    CODE_UP_TO(c, b->scope, BULK_DLQ);
    CODE(c, b->is_one);
    CODE(c, b->is_dry);
    CODE(c, b->has_after);
    CODE(c, b->reasons);
    CODE_TEXT(c, b->key, b->key_size);
    CODE(c, b->older_secs);
    CODE_TEXT(c, b->match.text, b->match.text_size);
    CODE_TEXT(c, b->match.attribute, b->match.attribute_size);
    CODE_ID(c, b->after);
}

static void
code_query(struct codec *c, struct event_query *q)
{
    CODE_UP_TO(c, q->list, EVENTS_NOTIFICATIONS);
    CODE(c, q->count);
    CODE(c, q->after);
    CODE(c, q->from_ms);
    CODE(c, q->to_ms);
    CODE_TEXT(c, q->name, q->name_size);
}

static void
code_admin(struct codec *c, struct admin_fields *a)
{
    CODE_UP_TO(c, a->command, ADMIN_NOTIFICATIONS);
    CODE(c, a->has_subscribe);
    CODE_TEXT(c, a->address.text, a->address.size);
    CODE(c, a->subscribe_secs);
    CODE(c, a->flag);
    CODE(c, a->has_date);
    CODE(c, a->day);
    CODE(c, a->is_before);
    CODE(c, a->is_open);
    CODE(c, a->is_detailed);
    CODE(c, a->has_names);
    CODE(c, a->has_id);
    CODE_ID(c, a->id);
    CODE(c, a->count);
    code_publish(c, &a->publish);
    CODE_UP_TO(c, a->settings.count, SETTING_COUNT);
    for (uint32_t i = 0; i < a->settings.count; i++) {
        code_setting(c, &a->settings.items[i].id);
        CODE(c, a->settings.items[i].value);
    }
    code_bulk(c, &a->bulk);
    code_query(c, &a->events);
}

/* Encodes or decodes the number of elements of an array. When decoding, also allocates the zeroed
 * array. Each element occupies at least one byte of the input. */
#define CODE_COUNT(c, array, count, max)                                                           \
    do {                                                                                           \
        CODE_UP_TO(c, count, min_u64(max, reader_left(&(c)->in)));                                 \
        if (codec_reads(c) && (count) > 0)                                                         \
            (array) = mem_calloc(count, sizeof *(array));                                          \
    } while (0)

static void
code_target(struct codec *c, struct transaction_target *target)
{
    CODE_TEXT(c, target->name, target->name_size);
    CODE(c, target->may_create);
    CODE(c, target->may_share_topic_name);
    CODE(c, target->is_optional);
    CODE(c, target->options);
    code_verdict(c, &target->verdict);
}

static void
code_transaction(struct codec *c, struct transaction *t)
{
    CODE(c, t->credential.key);
    CODE(c, t->credential.generation);
    code_actor(c, &t->actor);
    CODE(c, t->is_plain_publish);
    CODE(c, t->is_overflow_fatal);
    CODE(c, t->reports_unroutable);
    /* Other requests thus spend no bytes on routes. */
    uint64_t detail = code_number(c, t->has_routes ? 2 : t->has_send_results, 2);
    t->has_send_results = detail >= 1;
    t->has_routes = detail == 2;
    CODE_COUNT(c, t->targets, t->target_count, LIMIT_TRANSACTION_TARGETS);
    for (uint32_t i = 0; i < t->target_count; i++)
        code_target(c, &t->targets[i]);
    CODE_COUNT(c, t->sends, t->send_count, LIMIT_TRANSACTION_SENDS);
    for (uint32_t i = 0; i < t->send_count; i++) {
        CODE(c, t->sends[i].target);
        code_publish(c, &t->sends[i].publish);
        if (t->has_send_results && code_has(c, IS_KEPT_SINCE, false))
            CODE(c, t->sends[i].is_kept);
        if (t->reports_unroutable && code_has(c, IS_RETURNED_SINCE, false))
            CODE(c, t->sends[i].is_returned);
        if (t->has_routes && !CODE_UP_TO(c, t->sends[i].is_lookup, t->is_plain_publish))
            code_blob(c, &t->sends[i].route);
        c->in.bad |= t->sends[i].target >= t->target_count || t->sends[i].publish.body == NULL;
    }
    CODE_COUNT(c, t->settlements, t->settlement_count, LIMIT_TRANSACTION_SETTLEMENTS);
    for (uint32_t i = 0; i < t->settlement_count; i++) {
        CODE_UP_TO(c, t->settlements[i].client, RPC_CLIENTS - 1);
        code_settle(c, &t->settlements[i].settle);
        CODE(c, t->settlements[i].settle.may_be_deleted);
        CODE_UP_TO(c, t->settlements[i].position, t->send_count);
    }
}

/* When decoding, also allocates r->batch. */
static void
code_batch(struct codec *c, struct request *r)
{
    bool has_publishes = r->batch != NULL && r->batch->publishes != NULL;
    uint32_t count = r->batch == NULL ? 0 : r->batch->count;
    CODE(c, has_publishes);
    CODE_UP_TO(c, count, CLIENT_BATCH_ENTRIES);
    if (codec_reads(c))
        r->batch = client_batch_new(has_publishes, count);
    c->in.bad |= r->batch == NULL || count == 0;
    if (r->batch != NULL && !has_publishes) {
        CODE(c, r->batch->is_unconfirmed);
        CODE_UP_TO(c, r->batch->outcome, OUTCOME_UNSEEN);
    }
    for (uint32_t i = 0; r->batch != NULL && i < count; i++) {
        struct client_batch_entry *entry = &r->batch->entries[i];
        if (!has_publishes) {
            CODE_ID(c, entry->id);
        } else if (CODE_UP_TO(c, entry->parser_code, FAILURE_END - 1) != 0) {
            c->in.bad |= entry->parser_code < FAILURE_FIRST;
        } else {
            code_publish(c, &r->batch->publishes[i]);
            c->in.bad |= r->batch->publishes[i].body == NULL;
        }
    }
}

/* capacity and credit share a union, and only the broker knows which applies, so both
 * are encoded. */
static void
code_capacity(struct codec *c, struct request *r)
{
    uint32_t capacity = r->capacity;
    code_credit(c, &r->credit);
    r->capacity = CODE(c, capacity);
}

static void
code_request(struct codec *c, struct request *r)
{
    enum rpc_kind kind = r->rpc.kind;
    CODE(c, r->oldest_pending_delta);
    CODE(c, r->ends);
    if (CODE_UP_TO(c, r->code, FAILURE_END - 1) != 0 || kind == RPC_ADMIN) {
        /* The parser stores error details in these two reply fields. */
        CODE(c, r->reply.number);
        code_optional_setting(c, &r->reply.setting);
    }
    if (codec_reads(c) && r->code != 0 && r->code < FAILURE_FIRST)
        c->in.bad = true;
    if (kind == RPC_LOGIN)
        code_login(c, r->login);
    else if (kind == RPC_PUBLISH)
        code_publish(c, &r->publish);
    else if (kind == RPC_SETTLE)
        code_settle(c, &r->settle);
    else if (kind == RPC_ADMIN)
        code_admin(c, r->admin);
    else if (kind == RPC_CAPACITY)
        code_capacity(c, r);
    else if (kind == RPC_BATCH)
        code_batch(c, r);
    if (kind != RPC_TRANSACTION)
        return;
    if (codec_reads(c))
        r->transaction = mem_calloc(1, sizeof *r->transaction);
    code_transaction(c, r->transaction);
}

/* --- API requests --- */

static void
code_send(struct codec *c, struct api_send *s)
{
    code_publish(c, &s->publish);
    CODE(c, s->is_body_dedup);
    c->in.bad |= s->publish.body == NULL;
}

static void
code_viewer(struct codec *c, struct access_key *key)
{
    CODE_TEXT(c, key->id, key->id_size);
    CODE_UP_TO(c, key->rule_count, ACCESS_RULES);
    for (unsigned i = 0; i < key->rule_count; i++) {
        struct access_rule *rule = &key->rules[i];
        CODE_UP_TO(c, rule->pattern_offset, sizeof key->patterns);
        CODE_UP_TO(c, rule->pattern_size, sizeof key->patterns - rule->pattern_offset);
        code_bytes(c, key->patterns + rule->pattern_offset, rule->pattern_size);
        CODE_UP_TO(c, rule->scope, ACCESS_ONLY_TOPICS);
        CODE(c, rule->is_prefix);
        CODE(c, rule->permissions);
    }
}

static void
code_about_queues(struct codec *c, struct api_request *api_request)
{
    code_actor(c, &api_request->actor);
    CODE(c, api_request->has_dead_letter_queue);
    /* Allow one setting fewer than the array holds, because the broker may append the
     * dead-letter-queue setting. */
    CODE_UP_TO(c, api_request->setting_count, SETTING_COUNT - 1);
    for (unsigned i = 0; i < api_request->setting_count; i++) {
        code_setting(c, &api_request->settings[i].id);
        CODE(c, api_request->settings[i].is_default);
        CODE(c, api_request->settings[i].value);
    }
    code_buffer(c, &api_request->changes);
    CODE(c, api_request->wants_metadata);
    code_bytes(c, api_request->target, CODE_UP_TO(c, api_request->target_size, API_NAME_BYTES));
    code_bytes(c, api_request->prefix, CODE_UP_TO(c, api_request->prefix_size, STORED_NAME_BYTES));
    code_bytes(c, api_request->after, CODE_UP_TO(c, api_request->after_size, STORED_NAME_BYTES));
    CODE(c, api_request->count);
    if (CODE_ARRAY(c, api_request->viewer, 1))
        code_viewer(c, api_request->viewer);
    if (api_request->operation >= API_SUBSCRIPTION_CREATE)
        code_buffer(c, &api_request->subscription);
    CODE(c, api_request->rate);
    CODE_ID(c, api_request->task);
}

/* Encodes or decodes the fields of an API request that follow its operation and entry
 * count. */
static void
code_api(struct codec *c, struct api_request *api_request)
{
    CODE(c, api_request->flags);
    CODE(c, api_request->key);
    CODE(c, api_request->generation);
    CODE_TEXT(c, api_request->queue, api_request->queue_size);
    code_verdict(c, &api_request->verdict);
    if (api_has_identity(api_request))
        code_identity(c, &api_request->identity);
    if (api_request->operation >= API_QUEUE_CREATE) {
        code_about_queues(c, api_request);
    } else if (api_request->operation == API_RECEIVE || api_request->operation == API_PEEK) {
        CODE(c, api_request->has_wait);
        CODE(c, api_request->has_lease);
        CODE(c, api_request->wait_secs);
        CODE(c, api_request->lease_secs);
        CODE(c, api_request->attempt);
    } else if (api_request->operation == API_SEND) {
        for (unsigned i = 0; i < api_request->entries; i++)
            code_send(c, &api_request->send[i]);
    } else {
        for (unsigned i = 0; i < api_request->entries; i++) {
            CODE_ID(c, api_request->handles[i].id);
            CODE(c, api_request->handles[i].lease);
            CODE(c, api_request->handle_secs[i]);
        }
    }
}

/* --- Reattach messages and signals --- */

/* Encodes or decodes the fields of a reattach message that follow its count of unacked
 * messages. */
static void
code_attach(struct codec *c, struct reattach *a)
{
    struct reattach_state *s = &a->state;
    code_login_token(c, &s->login_token);
    CODE_UP_TO(c, s->role, ROLE_COUNT - 1);
    CODE_UP_TO(c, s->type, QUEUE_COPY);
    CODE(c, s->is_link);
    CODE(c, s->is_presettled);
    CODE(c, s->link_options);
    CODE_UP_TO(c, s->consumer_kind, CONSUMER_KIND_COUNT - 1);
    CODE(c, s->is_listening);
    CODE(c, s->push_secs);
    CODE(c, s->last_event);
    CODE_ID(c, s->session);
    code_credit(c, &s->credit);
    CODE(c, s->delivered);
    CODE(c, s->charged_bytes);
    CODE(c, s->frames_sent);
    CODE(c, s->bytes_sent);
    CODE(c, s->is_unresponsive);
    CODE(c, s->has_lost_delivery);
    CODE_ID(c, s->browsed);
    code_identity(c, &a->identity);
    code_blob(c, &a->selector);
    CODE_UP_TO(c, a->exclusions.count, REATTACH_EXCLUSIONS_MAX);
    for (uint32_t i = 0; i < a->exclusions.count; i++)
        CODE_ID(c, a->exclusions.ids[i]);
    for (uint32_t i = 0; i < a->sent_count; i++) {
        CODE_ID(c, a->sent[i].id);
        CODE_UP_TO(c, a->sent[i].number, s->delivered);
    }
}

static void
code_signal(struct codec *c, struct signal *signal)
{
    CODE(c, signal->frames_sent);
    CODE(c, signal->bytes_sent);
    CODE(c, signal->is_timed_out);
    CODE(c, signal->is_orderly);
    CODE(c, signal->is_node_loss);
    CODE(c, signal->is_unresponsive);
    CODE_UP_TO(c, signal->cutoff, CUTOFF_COUNT - 1);
}

/* --- Dispatch by kind. Fields that determine the allocation size come first --- */

static struct rpc_msg *
code_new_api(struct codec *c, struct api_request *api_request)
{
    uint64_t verb = code_number(c, api_request == NULL ? 0 : api_request->operation, API_UNBIND);
    uint64_t entries = code_number(c, api_request == NULL ? 0 : api_request->entries, API_ENTRIES);
    if (api_request == NULL)
        api_request =
            api_request_new((enum api_operation)verb, 0, slice_of(NULL, 0), (uint8_t)entries);
    if (api_request == NULL)
        return NULL;
    code_api(c, api_request);
    return &api_request->rpc;
}

static struct rpc_msg *
code_new_attach(struct codec *c, struct reattach *a)
{
    uint64_t count = code_number(c, a == NULL ? 0 : a->sent_count, REATTACH_SENT_MAX);
    if (a == NULL)
        a = mem_calloc(1, sizeof *a + count * sizeof *a->sent);
    a->sent_count = (uint32_t)count;
    code_attach(c, a);
    return &a->rpc;
}

/* Encodes or decodes a message from a gateway to the leader. When decoding, rpc is NULL
 * and a new message is returned. */
static struct rpc_msg *
code_up(struct codec *c, enum rpc_kind kind, struct rpc_msg *rpc)
{
    if (kind == RPC_API_REQUEST)
        return code_new_api(c, (struct api_request *)(void *)rpc);
    if (kind == RPC_REATTACH)
        return code_new_attach(c, (struct reattach *)(void *)rpc);
    if (kind == RPC_CLOSED || kind == RPC_PROGRESS) {
        if (rpc == NULL)
            rpc = mem_calloc(1, sizeof(struct signal));
        code_signal(c, (struct signal *)(void *)rpc);
        return rpc;
    }
    if (kind > RPC_REFUSED)
        return NULL;
    if (rpc == NULL)
        rpc = (struct rpc_msg *)(void *)request_new(kind, 0, slice_of(NULL, 0));
    if (rpc != NULL)
        code_request(c, (struct request *)(void *)rpc);
    return rpc;
}

static void
put_up(struct codec *c, struct rpc_msg *rpc)
{
    size_t begin = encoded_begin(c, rpc->kind);
    c->needed_version = 0;
    if (rpc_is_request(rpc->kind)) {
        code_rpc_seq(c, rpc);
        (void)code_number(c, rpc->is_chained, 1);
    }
    (void)code_up(c, rpc->kind, rpc);
    encoded_end(c->out, begin);
}

void
encode_request(struct codec *c, struct rpc_msg *rpc)
{
    size_t start = c->out->size;
    uint32_t cluster_version = c->version;
    put_up(c, rpc);
    while (c->needed_version != 0 &&
           rpc_is_request(rpc->kind)) { /* bound: FORMAT_VERSION_CURRENT */
        c->version = c->needed_version;
        c->out->size = start;
        put_up(c, rpc);
    }
    c->version = cluster_version;
}

bool
request_exceeds_version(struct rpc_msg *rpc, uint32_t version)
{
    struct bytes out = {.is_secret = true};
    struct codec c = {.out = &out, .version = version};
    if (rpc_is_request(rpc->kind))
        put_up(&c, rpc);
    bytes_fini(&out);
    return c.needed_version != 0;
}

struct rpc_msg *
decode_request(const struct encoded_msg *item)
{
    struct codec c = {0};
    encoded_open(&c, item);
    uint32_t number = rpc_is_request(item->kind) ? read_u32(&c.in) : 0;
    bool is_chained = rpc_is_request(item->kind) && code_number(&c, 0, 1) != 0;
    struct rpc_msg *rpc = code_up(&c, item->kind, NULL);
    if (rpc == NULL)
        return NULL;
    *rpc = (struct rpc_msg){
        .conn = item->conn, .kind = item->kind, .is_chained = is_chained, .seq = number};
    if (reader_done(&c.in))
        return rpc;
    rpc_free(rpc);
    return NULL;
}
