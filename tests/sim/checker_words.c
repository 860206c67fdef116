/* Checker: words on their way from a broker to a client.
 *
 *  said       nothing reaches a client that the leader whom its node follows has not said,
 *             and so nothing twice, and nothing of an old reign after a newer one's,
 *  same-word  and an answer is the one that was decided, also when it comes from the log;
 *  in-order   what is no answer keeps its order, and in one reign none of it is left out;
 *  receipt    what the log has a receipt of is given, and so is every message that was taken.
 *
 * All words of a connection are of one reign, conn->reign: the others are forgotten. */
#include "words.h"

#include "base/mem.h"
#include "client.h"
#include "gateway/internal.h"

#include <string.h>

struct word {
    struct list_node in_conn;
    struct list_node in_unsaid; /* in the order of deciding, until it is judged */
    struct sim_conn *conn;
    enum rpc_kind kind;
    uint32_t number;       /* as in its parcel */
    struct rpc_msg *asked; /* a copy of the request or call, or NULL */
    struct bytes item;     /* with bodies; empty: it is not decided yet */
    struct uuid id;        /* of a delivery, or of the message that a call is given */
    uint32_t lease;        /* of that message */
    struct op op;          /* that it was judged as the reply to; or number 0 */
    bool is_logged;
    bool is_fact;
    bool is_revoked;
};

static struct word *
word_of(struct list_node *node)
{
    return CONTAINER_OF(node, struct word, in_conn);
}

/* Those can have receipts. */
static bool
is_numbered(const struct rpc_msg *p)
{
    return rpc_is_request(p->kind) ||
           (p->kind == RPC_DELIVERY &&
            CONTAINER_OF(p, const struct delivery, rpc)->is_presettled);
}

static struct word *
word_new(struct sim_conn *c, const struct rpc_msg *p)
{
    struct word *w = mem_calloc(1, sizeof *w);
    w->conn = c;
    w->kind = p->kind;
    w->number = p->seq;
    if (p->kind == RPC_DELIVERY)
        w->id = CONTAINER_OF(p, const struct delivery, rpc)->id;
    list_push_back(is_numbered(p) ? &c->replies : &c->news, &w->in_conn);
    return w;
}

static void
word_free(struct word *w)
{
    list_remove(&w->in_conn);
    if (list_is_linked(&w->in_unsaid))
        list_remove(&w->in_unsaid);
    rpc_free(w->asked);
    bytes_fini(&w->item);
    mem_free(w);
}

static struct word *
find_numbered(struct sim_conn *c, enum rpc_kind kind, uint32_t number)
{
    LIST_FOREACH (node, &c->replies)
        if (word_of(node)->kind == kind && word_of(node)->number == number)
            return word_of(node);
    return NULL;
}

static void
write_item(struct bytes *out, struct rpc_msg *rpc)
{
    struct codec codec = {.out = out};
    bytes_clear(out);
    encode_response(&codec, rpc);
    blob_put(codec.last_body);
}

static bool
is_same(const struct word *w, struct rpc_msg *rpc)
{
    struct bytes item = {0};
    write_item(&item, rpc);
    bool is_equal = slice_equal(slice_of(item.data, item.size),
                                slice_of(w->item.data, w->item.size));
    bytes_fini(&item);
    return is_equal;
}

/* --- At a broker --- */

static struct sim_node *
node_of(struct sim *s, const struct broker *b)
{
    struct sim_node *n = &s->nodes[1];
    while (n->replica == NULL || replica_broker(n->replica) != b)
        n++; /* bound: it is one of them */
    return n;
}

/* NULL: the client's node has gone on to another leader, and takes nothing of this one. */
static struct sim_conn *
conn_at(struct sim *s, const struct broker *b, const struct rpc_msg *rpc)
{
    struct sim_conn *c = sim_conn_find(s, rpc->conn);
    const struct sim_node *n = node_of(s, b);
    if (c == NULL || s->nodes[c->node].epoch_leader != n->id ||
        s->nodes[c->node].epoch_floor_ms != replica_state(n->replica)->epoch_floor_ms)
        return NULL;
    if (c->epoch != n->epoch) {
        c->epoch = n->epoch;
        c->epoch_us = s->now_us;
        c->learned_us = 0;
    }
    c->leader = n->id;
    return c;
}

void
words_asked(struct sim *s, const struct broker *b, const struct rpc_msg *rpc)
{
    struct sim_conn *c = conn_at(s, b, rpc);
    checker_asked(s->checker, s, rpc);
    if (c != NULL && rpc->kind == RPC_CLOSED)
        sim_conn_learned(s, c);
    if (c == NULL || !sim_conn_listens(c) || !rpc_is_request(rpc->kind))
        return;
    if (find_numbered(c, rpc->kind, rpc->seq) != NULL)
        sim_violation(s, "said: a leader is asked the same of client %u twice",
                      c->client);
    /* Only the one that its gateway keeps has the context. */
    struct gateway_client *client =
        gateway_client_find(s->nodes[c->node].gateway, c->number);
    struct rpc_msg *kept =
        client == NULL ? NULL : gateway_client_find_request(client, rpc->seq);
    if (kept == NULL)
        sim_violation(s, "said: a leader is asked what client %u does not wait for",
                      c->client);
    word_new(c, rpc)->asked = rpc_copy(kept);
}

/* NULL: nobody will hear it. */
static struct word *
decide(struct sim *s, const struct broker *b, struct rpc_msg *rpc)
{
    struct sim_conn *c = conn_at(s, b, rpc);
    if (c == NULL || !sim_conn_listens(c) || rpc->kind == RPC_CLOSED)
        return NULL;
    struct word *w = is_numbered(rpc) ? find_numbered(c, rpc->kind, rpc->seq) : NULL;
    if (w == NULL && rpc_is_request(rpc->kind))
        sim_violation(s, "order: client %u is answered twice, or what it did not ask",
                      c->client);
    if (w == NULL)
        w = word_new(c, rpc);
    const struct api_request *api_request =
        (const struct api_request *)(const void *)rpc;
    if (rpc->kind == RPC_API_REQUEST && api_request->message_count > 0) {
        w->id = api_request->messages->handle.id;
        w->lease = api_request->messages->handle.lease;
    }
    if (w->item.size == 0)
        write_item(&w->item, rpc);
    return w;
}

void
words_decided(struct sim *s, const struct broker *b, struct rpc_msg *rpc)
{
    struct word *w = decide(s, b, rpc);
    if (w != NULL)
        list_push_back(&s->unsaid, &w->in_unsaid);
}

/* What is said behind a RPC_CLOSE is said to nobody. */
static void
judge(struct sim *s, struct word *w, const struct rpc_msg *rpc)
{
    struct sim_conn *c = w->conn;
    struct sim_client *client = &s->clients[c->client];
    w->is_fact = true;
    if (list_is_linked(&w->in_unsaid))
        list_remove(&w->in_unsaid);
    if (!sim_conn_listens(c) || c->closed_epoch == c->epoch)
        return;
    if (rpc->kind == RPC_CLOSE) {
        stay_closed_by_leader(s, c);
        c->closed_epoch = c->epoch;
    }
    checker_emitted(s->checker, s, c, rpc);
    if (rpc->kind <= RPC_REFUSED && client->kind != CLIENT_LINK)
        w->op = *client_op(
            client, get_u64(CONTAINER_OF(rpc, const struct request, rpc)->context));
}

/* As its gateway will read it. */
static void
judge_item(struct sim *s, struct word *w)
{
    static struct codec_words texts;
    struct codec codec = {.words = &texts};
    struct encoded_reader reader = {reader_of(slice_of(w->item.data, w->item.size)),
                                    w->conn->number};
    struct encoded_msg item;
    if (!encoded_next(&reader, &item) ||
        (w->asked != NULL ? decode_reply(&codec, &item, w->asked)
                          : decode_push(&codec, &item, &w->asked)) != ST_OK)
        sim_violation(s, "same-word: an answer cannot be read as it was written");
    blob_put(codec.last_body);
    judge(s, w, w->asked);
}

void
words_let_out(struct sim *s, const struct broker *b, const struct mail_list *out)
{
    if (out->first != NULL)
        checker_silent(s, node_of(s, b));
    for (struct mail *mail = out->first; mail != NULL; mail = mail->next) {
        struct rpc_msg *rpc = CONTAINER_OF(mail, struct rpc_msg, mail);
        struct word *w = decide(s, b, rpc);
        if (w == NULL || w->is_fact)
            continue;
        if (w->asked != NULL && w->conn->node != w->conn->leader)
            judge_item(s, w);
        else
            judge(s, w, rpc);
    }
}

/* --- In the log --- */

static void
note_logged_reply(struct sim *s, const struct encoded_msg *item, uint64_t term)
{
    struct sim_conn *c = sim_conn_find(s, item->conn);
    struct word *w = NULL;
    if (s->epochs[c->epoch].term != term)
        return;
    if (item->kind != RPC_DELIVERY)
        w = find_numbered(c, item->kind, encoded_seq(item));
    LIST_FOREACH (node, &c->replies) /* each taken one has a receipt, in their order */
        if (w == NULL && item->kind == RPC_DELIVERY &&
            word_of(node)->kind == item->kind && !word_of(node)->is_logged &&
            memmem(item->fields.data, item->fields.size, &word_of(node)->id, UUID_SIZE))
            w = word_of(node);
    if (w != NULL && sim_conn_listens(c))
        w->is_logged = true;
}

void
words_logged(struct sim *s, const struct rlog_entry *entry)
{
    struct entry_reader reader;
    struct record_logged_replies logged_replies;
    struct encoded_msg item;
    if (entry->type != RLOG_COMMAND ||
        entry_open(&reader, rlog_payload(entry)) != ST_OK)
        return;
    while (entry_next_logged_replies(&reader, &logged_replies)) {
        struct encoded_reader items = encoded_reader_of(logged_replies.items);
        while (encoded_next(&items, &item))
            note_logged_reply(s, &item, entry->term);
    }
}

void
words_judge_logged(struct sim *s, struct sim_node *n, uint64_t floor_ms)
{
    struct rlog_status log;
    rlog_get_status(replica_rlog(n->replica), &log);
    oracle_applied(s->oracle, s, n, &log);
    LIST_FOREACH_SAFE (node, &s->unsaid) {
        struct word *w = CONTAINER_OF(node, struct word, in_unsaid);
        if (w->conn->node != n->id &&
            s->nodes[w->conn->node].epoch_floor_ms >= floor_ms)
            continue;
        if (!w->is_logged)
            continue;
        w->conn->leader = n->id; /* its state has all that the word rests on */
        w->conn->is_from_log = true;
        judge_item(s, w);
        w->conn->is_from_log = false;
    }
}

/* --- At the client's node --- */

void
words_revoked(struct sim *s, const struct rpc_msg *reply)
{
    struct word *w =
        find_numbered(sim_conn_find(s, reply->conn), reply->kind, reply->seq);
    if (w != NULL)
        w->is_revoked = true;
}

/* A reply omits a message that the leader has revoked. A reply from the log also omits a message
 * that is deleted or whose lease has ended. */
static bool
lacks_gone_message(struct sim *s, const struct word *w, const struct rpc_msg *rpc)
{
    const struct api_request *api_request =
        (const struct api_request *)(const void *)rpc;
    const struct sim_node *n = &s->nodes[w->conn->node];
    if (rpc->kind != RPC_API_REQUEST || api_request->operation != API_RECEIVE ||
        api_request->code != 0 || api_request->message_count > 0)
        return false;
    const struct queue *q =
        state_queue_by_name(replica_state(n->replica),
                            slice_of(api_request->queue, api_request->queue_size));
    const struct message *m = q == NULL ? NULL : queue_message(q, &w->id);
    bool has_ended =
        m == NULL || m->state != MESSAGE_LEASED || m->delivery.lease != w->lease;
    return n->is_recovering ? has_ended : w->is_revoked;
}

void
words_passed(struct sim *s, struct sim_conn *c, struct rpc_msg *rpc)
{
    struct list_node *first = list_first(&c->news);
    struct word *w = first == NULL ? NULL : word_of(first);
    if (is_numbered(rpc))
        w = find_numbered(c, rpc->kind, rpc->seq);
    if (rpc->kind == RPC_CLOSE) {
        if (w == NULL || w->kind != RPC_CLOSE)
            stay_closed_by_node(s, c);
        return;
    }
    if (w == NULL || !w->is_fact)
        sim_violation(s,
                      "said: client %u is told what its leader has not said (kind %u)",
                      c->client, rpc->kind);
    if (!is_same(w, rpc) && !lacks_gone_message(s, w, rpc))
        sim_violation(s, "%s: client %u is told another word than was said (kind %u)",
                      is_numbered(rpc) ? "same-word" : "in-order", c->client,
                      rpc->kind);
    word_free(w);
    c->heard_epoch = c->epoch;
    stay_passed(s, c, rpc);
    if (rpc->kind == RPC_API_REQUEST)
        pull_passed(s, CONTAINER_OF(rpc, struct api_request, rpc));
}

void
words_end_epoch(struct sim *s, struct sim_conn *c)
{
    LIST_FOREACH (node, &c->replies) {
        const struct word *w = word_of(node);
        bool is_owed = w->kind == RPC_DELIVERY ? w->is_fact
                                               : w->is_logged && !stay_may_be_undone(s);
        if (is_owed && sim_conn_listens(c))
            sim_violation(s, "receipt: client %u stays and is not given %s", c->client,
                          w->kind == RPC_DELIVERY ? "a message that it has taken"
                                                  : "an answer that the log has");
        if (w->op.number != 0)
            checker_ask_again(s, c, &w->op);
    }
    LIST_FOREACH (node, &c->news)
        if (word_of(node)->kind == RPC_DELIVERY && sim_conn_listens(c))
            stay_lost(s, c, &word_of(node)->id);
    words_forget(c);
}

void
words_forget(struct sim_conn *c)
{
    LIST_FOREACH_SAFE (node, &c->replies)
        word_free(word_of(node));
    LIST_FOREACH_SAFE (node, &c->news)
        word_free(word_of(node));
}
