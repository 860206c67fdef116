/* Hub: what the broker lets out, on its way to the gateways. */
#include "gateway/spoke.h"

#include "parcel/call.h"

#define SPREAD_PART                                                                    \
    2 /* of the election timeout: a change of queues is held so long at most */

static void
note_probe(const struct hub *h, struct spoke *s, uint64_t conn)
{
    if (s->probed.size == 0)
        s->probed_ms = h->turn_ms;
    bytes_put_u64(&s->probed, conn); /* bound: the logins of LIMIT_PROBE_MS */
}

void
hub_revoke_reply(struct hub *h, struct parcel *parcel)
{
    struct call *release = call_new_release(parcel);
    if (release == NULL)
        return;
    list_push_back(&h->releases, &release->parcel.in_queue);
    call_clear_answer(CONTAINER_OF(parcel, struct call, parcel));
}

void
hub_give(struct hub *h, struct parcel *parcel)
{
    if (parcel->origin == h->own_origin && h->own_origin != 0) {
        gateway_give(h->options.own, parcel);
        return;
    }
    EACH_SPOKE (s, h) {
        if (s->origin != parcel->origin || s->origin == 0)
            continue;
        if (parcel->kind == PARCEL_PROBE)
            note_probe(h, s, parcel->conn);
        if (s->is_paused) /* the reply was waiting for its commit */
            hub_revoke_reply(h, parcel);
        channel_put(&s->channel, parcel);
        return;
    }
    hub_revoke_reply(h, parcel);
    parcel_free(parcel);
}

static bool
is_for_node(const struct parcel *parcel)
{
    return parcel->origin == 0 ||
           (parcel->kind == PARCEL_ADMIN &&
            CONTAINER_OF(parcel, const struct request, parcel)->admin->remote.caller !=
                NULL);
}

/* Who has not applied the change in time is not waited for again before it has. */
static bool
is_spread(struct hub *h, uint64_t now_ms)
{
    EACH_SPOKE (s, h) {
        if (s->origin == 0 || s->is_over || !s->keeps_up || s->applied >= h->awaited)
            continue;
        if (now_ms < h->held_until_ms &&
            now_ms < s->heard_ms + h->options.election_ms / SPREAD_PART)
            return false;
        s->keeps_up = false;
    }
    return true;
}

/* False: it is held still. */
static bool
let_out(struct hub *h, uint64_t now_ms, struct mail_chain *out)
{
    if (h->held_until_ms != 0 && !is_spread(h, now_ms))
        return false;
    for (struct mail *mail = h->held.first, *next; mail != NULL; mail = next) {
        struct parcel *parcel = CONTAINER_OF(mail, struct parcel, mail);
        next = mail->next;
        if (is_for_node(parcel))
            mail_chain_add(out, mail);
        else
            hub_give(h, parcel);
    }
    h->held = (struct mail_chain){NULL, NULL};
    h->held_until_ms = 0;
    h->spoken = h->held_to;
    gateway_spoken(h->options.own, h->spoken.index);
    return true;
}

static void
take_effects(struct hub *h, uint64_t committed, uint64_t now_ms)
{
    struct broker *b = h->options.broker;
    broker_take_parcels(b, &h->held);
    h->held_to = (struct saying){committed, broker_committed_batch(b)};
    if (h->config_version == broker_config_version(b))
        return;
    h->config_version = broker_config_version(b);
    h->awaited = committed;
    h->held_until_ms = now_ms + h->options.election_ms / SPREAD_PART;
    EACH_SPOKE (s, h)
        s->channel.is_due = true;
}

void
hub_flush(struct hub *h, uint64_t committed, uint64_t now_ms, struct mail_chain *out)
{
    if (committed != 0 && (h->held_until_ms == 0 || let_out(h, now_ms, out))) {
        take_effects(h, committed, now_ms);
        (void)let_out(h, now_ms, out);
    }
    if (committed > h->committed)
        h->committed = committed;
    struct gateway_head head = {.type = GATEWAY_DOWN,
                                .reign = h->reign,
                                .term = h->term,
                                .commit = h->committed,
                                .spoken = h->spoken.index,
                                .awaited = h->awaited};
    EACH_SPOKE (s, h) {
        head.serial = s->serial;
        if (s->origin != 0)
            channel_flush(&s->channel, &head, now_ms);
    }
}

/* A leader turns often by itself, and that is enough for the ends of waits. */
uint64_t
hub_deadline(const struct hub *h)
{
    uint64_t at_ms = UINT64_MAX;
    EACH_SPOKE (s, h)
        if (s->origin != 0 && channel_deadline(&s->channel) < at_ms)
            at_ms = channel_deadline(&s->channel);
    return at_ms;
}

bool
hub_holds(const struct hub *h, uint64_t batch)
{
    bool is_changed = h->config_version != broker_config_version(h->options.broker);
    bool has_channel = false;
    EACH_SPOKE (s, h)
        has_channel = has_channel || s->origin != 0;
    return has_channel && batch > h->spoken.batch &&
           (is_changed || h->held_until_ms != 0);
}

bool
hub_origin(const struct hub *h,
           uint64_t peer,
           uint16_t *ret_origin,
           uint64_t *ret_gateway)
{
    EACH_SPOKE (s, h) {
        if (s->peer != peer || s->origin == 0 || s->is_over)
            continue;
        *ret_origin = s->origin;
        *ret_gateway = s->gateway;
        return true;
    }
    return false;
}
