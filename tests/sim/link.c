/* Simulated peer links, which normally deliver frames in order after a delay. A frame
 * can be dropped, duplicated or reordered. A link can be cut in one or both directions,
 * and it is reset when either node crashes. */
#include "tests/sim/sim.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "raft/wire.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/standby.h"

#include <string.h>

static struct blob *
flatten(const struct rlog_frame *frame)
{
    size_t size = frame->header.size;
    for (uint32_t i = 0; i < frame->count; i++)
        size += frame->entries[i].size;
    struct blob *body = blob_new(size);
    memcpy(body->data, frame->header.data, frame->header.size);
    size_t at = frame->header.size;
    for (uint32_t i = 0; i < frame->count; i++) {
        struct slice payload = rlog_payload(&frame->entries[i]);
        if (payload.size > 0)
            memcpy(body->data + at, payload.data, payload.size);
        at += payload.size;
    }
    return body;
}

static struct sim_frame *
push_frame(struct sim *s,
           const struct sim_node *a,
           const struct sim_node *b,
           uint8_t kind,
           struct blob *body,
           uint64_t at_us)
{
    struct sim_frame *f = mem_calloc(1, sizeof *f);
    *f = (struct sim_frame){
        .from = a->id,
        .from_incarnation = a->incarnation,
        .kind = kind,
        .body = body,
    };
    sim_push(s, at_us,
             &(struct sim_event){.type = EVENT_FRAME,
                                 .target = b->id,
                                 .incarnation = b->incarnation,
                                 .number = kind,
                                 .object = f});
    return f;
}

/* Returns a frame's arrival time, which preserves order unless FAULT_SHUFFLE
 * applies. */
static uint64_t
arrival(struct sim *s, uint32_t from, uint64_t to, size_t size_bytes)
{
    uint64_t at =
        s->now_us + sim_range(s, 80, 1500) + sim_standby_delay_us(s, from, to, size_bytes);
    if (sim_chance(s, sim_fault_rate(s, FAULT_SLOW)))
        at += sim_range(s, 1000, 200000);
    if (sim_chance(s, sim_fault_rate(s, FAULT_SHUFFLE)))
        return at + sim_range(s, 0, 20000);
    if (at <= s->link_free_us[from][to])
        at = s->link_free_us[from][to] + 1;
    s->link_free_us[from][to] = at;
    return at;
}

uint64_t
sim_link_occupy(struct sim *s,
                const struct sim_node *from,
                const struct sim_node *to,
                uint64_t length_us)
{
    uint64_t *at_us = &s->link_free_us[from->id][to->id];
    *at_us = max_u64(*at_us, s->now_us);
    for (uint64_t end_us = *at_us + length_us; *at_us < end_us;) {
        *at_us += sim_range(s, 1000, 20000);
        (void)push_frame(s, from, to, RLOG_FRAME_APPEND, NULL, *at_us);
    }
    return *at_us;
}

static void
fire_triggers(struct sim *s, uint32_t from, uint64_t to, uint8_t kind)
{
    if (kind == RLOG_FRAME_SNAPSHOT_OFFER)
        sim_trigger(s, TRIGGER_OFFER, from, (uint32_t)to);
    else if (kind == RLOG_FRAME_SNAPSHOT_CHUNK)
        sim_trigger(s, TRIGGER_CHUNK, from, (uint32_t)to);
}

/* Puts a frame on the link from a to b. Borrows body. */
static void
transmit(struct sim *s,
         const struct sim_node *a,
         const struct sim_node *b,
         uint8_t kind,
         struct blob *body)
{
    if (!a->is_linked[b->id] || !b->is_alive || sim_is_cut(s, a->id, b->id) ||
        sim_chance(s, sim_fault_rate(s, FAULT_LOSS)))
        return;
    uint64_t at = arrival(s, a->id, b->id, body->size);
    if (sim_chance(s, sim_fault_rate(s, FAULT_TWICE))) {
        uint64_t late_us =
            sim_chance(s, 100) ? sim_range(s, 100000, 4000000) : sim_range(s, 1, 50000);
        push_frame(s, a, b, kind, blob_get(body), at + late_us)->is_duplicate = true;
    }
    push_frame(s, a, b, kind, blob_get(body), at);
    fire_triggers(s, a->id, b->id, kind);
}

void
sim_link_send(struct sim *s, uint32_t from, uint64_t to, const struct rlog_frame *frame)
{
    struct sim_node *a = &s->nodes[from];
    if (a->is_dying)
        return;
    oracle_sent(s->oracle, s, a, to, frame);
    struct blob *body = flatten(frame);
    if (s->now_us >= a->paused_until_us) {
        transmit(s, a, &s->nodes[to], frame->kind, body);
        blob_put(body);
        return;
    }
    struct sim_frame *f = mem_calloc(1, sizeof *f);
    *f = (struct sim_frame){.from = from, .kind = frame->kind, .body = body};
    sim_push(s, s->now_us,
             &(struct sim_event){.type = EVENT_SEND,
                                 .target = from,
                                 .incarnation = a->incarnation,
                                 .number = to,
                                 .object = f});
}

void
sim_link_event(struct sim *s, const struct sim_event *event)
{
    const struct sim_frame *f = event->object;
    transmit(s, &s->nodes[f->from], &s->nodes[event->number], f->kind, f->body);
}

/* Schedules an EVENT_LINK. Its number is the peer, with bit 32 for is_up and bit 33 for
 * is_refused. */
static void
push_change(struct sim *s, struct sim_node *a, uint32_t peer, bool is_up, bool is_refused)
{
    uint64_t number = peer | (uint64_t)is_up << 32 | (uint64_t)is_refused << 33;
    uint64_t at_us = s->now_us + sim_range(s, 100, 5000);
    if (at_us <= a->link_reported_us[peer])
        /* The node must learn of a link's changes in order. */
        at_us = a->link_reported_us[peer] + 1;
    a->link_reported_us[peer] = at_us;
    sim_push(
        s, at_us,
        &(struct sim_event){
            .type = EVENT_LINK, .target = a->id, .incarnation = a->incarnation, .number = number});
}

void
sim_links_update(struct sim *s)
{
    for (uint32_t i = 1; i <= s->node_count; i++) {
        struct sim_node *a = &s->nodes[i];
        for (uint32_t j = 1; j <= s->node_count && a->is_alive; j++) {
            struct sim_node *b = &s->nodes[j];
            bool want = b->is_alive && i != j && !sim_is_unplugged(s, i) && !sim_is_unplugged(s, j);
            if (want == a->is_linked[j])
                continue;
            /* A node notices a crashed peer immediately, but a cut link late or
             * never. */
            a->is_linked[j] = want;
            push_change(s, a, j, want, !want && !sim_is_cut(s, j, i));
        }
    }
}
