#include "tests/unit/replica/three.h"

#include "base/bytes.h"
#include "base/mem.h"
#include "raft/members.h"
#include "raft/wire.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

uint64_t
three_wall(const struct three *t)
{
    return WALL_MS + t->now_ms - START_MS;
}

uint64_t
three_node_wall(const struct three_node *n)
{
    return three_wall(n->three) + (uint64_t)n->skew_ms;
}

static void
send_cb(void *ctx, uint64_t peer, const struct rlog_frame *frame)
{
    struct three_node *n = ctx;
    struct bytes body = {0};
    if (peer == n->cut_to)
        return;
    if (frame->kind == RLOG_FRAME_VOTE && n->three->only_candidate != 0 &&
        n->three->only_candidate != n->id)
        return;
    if (frame->kind == RLOG_FRAME_TIMEOUT_NOW && n->three->drops_timeout_now)
        return;
    bytes_put_slice(&body, frame->header);
    for (uint32_t i = 0; i < frame->count; i++)
        bytes_put_slice(&body, rlog_payload(&frame->entries[i]));
    struct sent *s = mem_calloc(1, sizeof *s);
    s->from = n->id;
    s->to = peer;
    s->kind = frame->kind;
    s->body = blob_copy(slice_of(body.data, body.size));
    bytes_fini(&body);
    *n->three->last = s;
    n->three->last = &s->next;
}

static void
route_cb(void *ctx, bool is_serving, uint64_t leader)
{
    struct three_node *n = ctx;
    (void)leader;
    n->is_serving = is_serving;
}

static void
fatal_cb(void *ctx, enum status reason, const char *text)
{
    struct three_node *n = ctx;
    if (!n->may_fail || n->has_failed)
        ck_abort_msg("node %u: %s: %s", (unsigned)n->id, status_name(reason), text);
    n->has_failed = true;
    n->is_serving = false;
    n->reason = reason;
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    struct three_node *n = ctx;
    if (strcmp(event, "leader.transfer_dropped_messages") == 0)
        (void)snprintf(n->dropped_fields, sizeof n->dropped_fields, "%s", fields);
    n->incomplete_installs += strcmp(event, "snapshot.incomplete") == 0;
    n->hash_mismatches += strcmp(event, "state.hash_mismatch") == 0;
}

void
three_node_open(struct three_node *n)
{
    const struct replica_options options = {
        .rlog = {.id = n->id,
                 .election_ms = n->three->election_ms,
                 .heartbeat_ms = 100,
                 .sync_ms = 50,
                 .grace_ms = 30000,
                 .is_rejoining = n->is_rejoining,
                 .seed = n->id},
        .broker = {.seed = n->id},
        .stores = {n->stores[STORE_ARCHIVE], n->stores[STORE_BACKLOG]},
    };
    const struct replica_callbacks callbacks = {.send_cb = send_cb,
                                                .route_cb = route_cb,
                                                .fatal_cb = fatal_cb,
                                                .event_cb = event_cb,
                                                .ctx = n};
    ck_assert_int_eq(replica_open(&options, &n->disk.disk, &callbacks, n->three->now_ms,
                                  three_node_wall(n), &n->replica),
                     ST_OK);
}

void
three_node_reopen(struct three_node *n)
{
    replica_close(n->replica);
    n->is_serving = n->has_failed = false;
    memdisk_kill(&n->disk);
    memdisk_open(&n->disk);
    three_node_open(n);
    for (uint64_t peer = 1; peer <= NODES; peer++) {
        if (peer == n->id)
            continue;
        replica_peer_up(n->replica, peer, n->three->now_ms);
        replica_peer_down(n->three->nodes[peer - 1].replica, n->id, false, n->three->now_ms);
        replica_peer_up(n->three->nodes[peer - 1].replica, n->id, n->three->now_ms);
    }
}

void
three_start(struct three *t)
{
    struct rlog_members members = {.count = NODES};
    memset(t, 0, sizeof *t);
    t->now_ms = START_MS;
    t->election_ms = 1000;
    t->last = &t->first;
    for (uint32_t i = 0; i < NODES; i++)
        members.members[i] = (struct rlog_member){.id = i + 1, .is_voter = true};
    for (uint32_t i = 0; i < NODES; i++)
        (void)snprintf(members.members[i].address, sizeof members.members[i].address, "node%u",
                       i + 1);
    for (uint32_t i = 0; i < NODES; i++) {
        struct three_node *n = &t->nodes[i];
        n->three = t;
        n->id = i + 1;
        memdisk_init(&n->disk, &members);
        memdisk_open(&n->disk);
        three_node_open(n);
    }
    for (uint32_t i = 0; i < NODES; i++)
        for (uint64_t peer = 1; peer <= NODES; peer++)
            if (peer != t->nodes[i].id)
                replica_peer_up(t->nodes[i].replica, peer, t->now_ms);
}

void
three_deliver(struct three *t)
{
    while (t->first != NULL) {
        struct sent *s = t->first;
        t->first = s->next;
        if (t->first == NULL)
            t->last = &t->first;
        struct three_node *to = &t->nodes[s->to - 1];
        if (!to->has_failed && !t->nodes[s->from - 1].has_failed) {
            ck_assert_int_eq(replica_receive(to->replica, s->from, s->kind, s->body, t->now_ms),
                             ST_OK);
            if (!to->is_disk_stopped)
                memdisk_deliver(&to->disk, replica_rlog(to->replica), t->now_ms);
        }
        blob_put(s->body);
        mem_free(s);
    }
}

void
three_run(struct three *t, uint64_t ms)
{
    for (uint64_t end = t->now_ms + ms; t->now_ms < end; t->now_ms++) {
        for (int i = 0; i < NODES; i++) {
            struct three_node *n = &t->nodes[i];
            struct mail_list out = {0};
            if (n->has_failed)
                continue;
            replica_tick(n->replica, t->now_ms, three_node_wall(n));
            replica_end_iteration(n->replica, t->now_ms);
            if (!n->is_disk_stopped)
                memdisk_deliver(&n->disk, replica_rlog(n->replica), t->now_ms);
            replica_take_rpcs(n->replica, t->now_ms, &out);
            ck_assert_ptr_null(out.first); /* No client is connected. */
        }
        three_deliver(t);
    }
}

struct three_node *
three_leader(struct three *t)
{
    for (int ms = 0; ms < 10000; ms++) {
        for (int i = 0; i < NODES; i++)
            if (t->nodes[i].is_serving)
                return &t->nodes[i];
        three_run(t, 1);
    }
    ck_abort_msg("no leader");
    return NULL;
}

void
three_drop_frames(struct three *t)
{
    while (t->first != NULL) {
        struct sent *s = t->first;
        t->first = s->next;
        blob_put(s->body);
        mem_free(s);
    }
    t->last = &t->first;
}

void
three_end(struct three *t)
{
    three_deliver(t);
    for (int i = 0; i < NODES; i++) {
        replica_close(t->nodes[i].replica);
        memdisk_fini(&t->nodes[i].disk);
    }
    three_drop_frames(t);
}
