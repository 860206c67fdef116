/* A simulated operator that redrives a dead letter. It calls the leader's broker
 * without a connection, and later polls whether the batch was committed. */
#include "tests/sim/client/client.h"

#include "broker/core/internal.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/operator/metadata.h"
#include "broker/operator/operate.h"
#include "broker/tenant/access.h"
#include "queue/message/bulk.h"
#include "replica/key_use.h"

static bool
is_fit(const struct sim *s, const struct known *m)
{
    return m->has_id && m->fields.durability > 0 && m->reported_us != 0 && !m->is_uncertain &&
           (m->gone == GONE_NACK || m->gone == GONE_MOVED) && m->tries == 1 && m->dead_tries == 1 &&
           m->dlq_tries == 0 && m->dlq_deleted_us == 0 && m->gone_us + 20000 < s->now_us;
}

/* Returns a dead letter that no client is about to settle, or NULL. */
static struct known *
pick(struct sim *s)
{
    for (int i = 0; i < 4; i++) {
        struct known *m = checker_pick(s->checker, s, true);
        if (m != NULL && is_fit(s, m))
            return m;
    }
    return NULL;
}

/* Redrives the message by its id, or by a bulk operation that matches only it. */
static enum status
redrive(struct sim *s, struct sim_node *n, const struct known *m, uint64_t *ret_batch)
{
    struct broker *b = replica_broker(n->replica);
    struct slice name = slice_from_text("demo");
    struct bulk bulk = {.operation = BULK_REDRIVE,
                        .states = BULK_STATE_DEAD,
                        .has_after = true,
                        .has_last = true,
                        .after = m->id,
                        .last = m->id};
    struct bulk_result result;
    if (sim_chance(s, 500))
        return broker_redrive(b, name, &m->id, false, ret_batch);
    for (size_t i = UUID_SIZE; i > 0 && bulk.after.b[i - 1]-- == 0; i--)
        ; /* Sets bulk.after to the message's id minus one. */
    enum status st = broker_bulk(b, name, &bulk, false, &result);
    if (st != ST_OK)
        return st;
    *ret_batch = result.batch;
    return result.count == 1 ? ST_OK : ST_NOTFOUND;
}

/* Rotates queue credentials. Clients should not notice if the old ones stay valid for a short
 * time. Otherwise the clients of that role are closed. All nodes must reach the same state. */
static void
rotate(struct sim_node *n, const struct known *m)
{
    struct broker *b = replica_broker(n->replica);
    struct record_login_set set = {.role = (enum login_role)(m->key % ROLE_COUNT),
                                   .login = {.username_size = 1, .username = "x"},
                                   .keep_until_ms = broker_cluster_time_ms(b) + 500};
    uint64_t batch = 0;
    put_u64(set.login.salt, m->key);
    uint32_t closed;
    if (m->key % 8 == 0) {
        set.keep_until_ms = 0;
        if (broker_set_login(b, slice_from_text("demo"), &set, &batch, &closed) == ST_OK)
            n->sim->revoked_us[set.role] = n->sim->now_us;
    } else if (m->key % 2 == 0) {
        (void)!broker_set_login(b, slice_from_text("demo"), &set, &batch, NULL);
    }
}

/* Sets or removes a tag of a queue, to check that all nodes reach the same state. */
static void
change_tag(struct sim_node *n, const struct known *m)
{
    struct broker *b = replica_broker(n->replica);
    const struct queue *q = state_queue_by_name(replica_state(n->replica), slice_from_text("demo"));
    char text[] = {(char)('a' + m->key % 5), (char)('a' + m->key / 5 % 26)};
    struct bytes changes = {0};
    struct bytes map = {0};
    metadata_put_change(&changes, m->key % 3 == 0 ? METADATA_REMOVE : METADATA_SET, METADATA_TAG,
                        slice_of(text, 1), slice_of(text, 2));
    if (q != NULL && q->state->leader != NULL &&
        broker_metadata_prepare(b, q, slice_of(changes.data, changes.size), &map) == 0)
        (void)broker_metadata_store(b, q, slice_of(map.data, map.size));
    bytes_fini(&changes);
    bytes_fini(&map);
}

/* Creates, changes, uses or deletes an access key, to check that all nodes reach the same
 * state. */
static void
change_access(struct sim_node *n, const struct known *m)
{
    struct broker *b = replica_broker(n->replica);
    char id[] = {(char)('a' + m->key % 5), '\0'};
    char secret[] = {(char)('a' + m->key / 5 % 26), '\0'};
    struct record_access key = {.id = slice_from_text(id),
                                .secrets = {slice_from_text(secret)},
                                .rules = slice_from_text("demo:publish,consume"),
                                .expires_ms = m->key % 2 == 0 ? 0 : broker_access_time_ms(b) + 500};
    uint64_t batch = 0;
    if (m->key % 3 == 0)
        (void)!broker_delete_access(b, key.id, &batch);
    else
        (void)!broker_set_access(b, &key, &batch);
    key_use_note(n->replica, replica_state(n->replica)->next_key - 1);
}

static void
begin(struct sim *s, struct sim_client *c)
{
    struct redrive *x = &c->redrive;
    struct sim_node *n = sim_leader(s);
    if (n == NULL || !replica_accepts_commands(n->replica))
        return;
    bool is_retry = x->wanted != NULL && is_fit(s, x->wanted);
    struct known *m = is_retry ? x->wanted : pick(s);
    x->wanted = NULL;
    if (m == NULL)
        return;
    if (!is_retry) {
        rotate(n, m);
        change_access(n, m);
        change_tag(n, m);
    }
    enum status st = redrive(s, n, m, &x->batch);
    if (st == ST_AGAIN)
        x->wanted = m;
    sim_log_client(s, "c%u redrives m%llu on n%u: %s", c->id, (unsigned long long)m->key, n->id,
                   status_name(st));
    sim_node_wake(s, n);
    if (st != ST_OK) /* A deposed leader may not have the dead letter. */
        return;
    m->is_uncertain = true;
    x->message = m;
    x->node = n->id;
    x->incarnation = n->incarnation;
    x->lead = replica_lead_count(n->replica);
}

void
client_redrive(struct sim *s, struct sim_client *c)
{
    struct redrive *x = &c->redrive;
    if (x->message == NULL) {
        /* The changes of credentials that come with a redrive need an fsync. */
        if (!s->is_stopping && sim_durability(s, 2) == 2)
            begin(s, c);
        return;
    }
    const struct sim_node *n = &s->nodes[x->node];
    enum status st = ST_CLOSED;
    if (n->is_alive && !n->is_dying && n->incarnation == x->incarnation)
        st = replica_batch_status(n->replica, x->lead, x->batch);
    if (st == ST_AGAIN)
        return;
    if (st == ST_OK && x->message->is_uncertain)
        checker_redriven(s, x->message);
    x->message = NULL; /* If the outcome is unknown, is_uncertain stays set. */
}
