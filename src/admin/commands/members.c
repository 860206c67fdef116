/* Implements the membership commands: cluster members, add, remove, format-version and
 * invite.
 *
 * A membership change is a sequence of steps (raft/change.h). Each command performs the
 * next step and returns the current state. The client repeats the command until "done"
 * is true, as holdfastctl does. Each step follows from replicated data, so repeating
 * the command also resumes a change after an interruption or a leader change. */
#include "node/members.h"
#include "admin/args.h"
#include "admin/commands/table.h"
#include "base/file.h"
#include "base/json/json.h"
#include "base/log.h"
#include "base/text/quantity.h"
#include "broker/core/audit.h"
#include "cluster/address.h"
#include "queue/events.h"
#include "queue/ops.h"
#include "raft/change.h"
#include "raft/members.h"
#include "raft/rlog.h"
#include "replica/storage.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CA_BYTES_MAX 65536

_Static_assert(COMMAND_NODE_ID_MAX == NODE_ID_MAX, "commands accept every node id");

/* --- members --- */

static bool
is_up(const struct node *n, uint64_t id)
{
    struct cluster_peer_info info;
    return id == n->config->node_id ||
           (cluster_peer(n->cluster, id, &info) == ST_OK && info.is_connected);
}

static uint32_t
relayed_peers(const struct node *n, const struct rlog_status *s)
{
    uint32_t mask = 0;
    struct cluster_peer_info info;
    for (uint32_t i = 0; i < s->peer_count; i++)
        if (cluster_peer(n->cluster, s->peers[i].id, &info) == ST_OK && info.is_relayed)
            mask |= 1u << i;
    return mask;
}

/* Returns a member's role for display. A node that is still joining knows the other
 * nodes only from its configuration file, so their roles are unknown. */
static const char *
role_of(const struct node *n, const struct rlog_status *s, const struct rlog_member *m)
{
    if (node_is_joining(n))
        return m->id == n->config->node_id ? "joining" : "unknown";
    if (m->id == s->leader)
        return "leader";
    return m->is_voter ? "voter" : "standby";
}

static const struct rlog_peer_status *
find_peer(const struct rlog_status *s, uint64_t id)
{
    for (uint32_t i = 0; i < s->peer_count; i++)
        if (s->peers[i].id == id)
            return &s->peers[i];
    return NULL;
}

static void
put_member(struct json_writer *w,
           struct node *n,
           const struct rlog_status *s,
           const struct rlog_member *m)
{
    const struct rlog_peer_status *p = find_peer(s, m->id);
    json_object_begin(w, NULL);
    json_put_u64(w, "id", m->id);
    json_put_string(w, "address", m->address);
    json_put_string(w, "role", role_of(n, s, m));
    json_put_bool(w, "connected", is_up(n, m->id));
    if (s->role == RLOG_LEADER && p != NULL && p->is_connected && m->id != s->id)
        json_put_u64(w, "lag", rlog_peer_lag(s, p));
    json_object_end(w);
}

void
handle_cluster_members(struct command *command)
{
    struct node *n = command->node;
    struct rlog_members members;
    struct replica_status s;
    char note[120] = "";
    node_members(n, &members);
    replica_get_status(n->replica, &s);
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "node", n->config->node_id);
    json_put_u64(&w, "leader", s.log.leader);
    json_put_u64(&w, "volatile_messages", state_count_volatile(replica_state(n->replica)));
    json_array_begin(&w, "members");
    for (uint32_t i = 0; i < members.count; i++)
        put_member(&w, n, &s.log, &members.members[i]);
    json_array_end(&w);
    if (node_is_joining(n))
        (void)snprintf(
            note, sizeof note, "node %llu is not a member yet: add it with 'cluster add %llu'",
            (unsigned long long)n->config->node_id, (unsigned long long)n->config->node_id);
    if (n->is_removed)
        (void)snprintf(note, sizeof note,
                       "node %llu is no longer a member: this is the last membership known to it",
                       (unsigned long long)n->config->node_id);
    if (note[0] != '\0')
        json_put_string(&w, "note", note);
    json_object_end(&w);
    for (uint32_t i = 0; i < members.count; i++) {
        const struct rlog_member *m = &members.members[i];
        bytes_printf(&command->text, "%s%llu  %-9s %-12s %s", i > 0 ? "\n" : "",
                     (unsigned long long)m->id, role_of(n, &s.log, m),
                     is_up(n, m->id) ? "connected" : "disconnected", m->address);
    }
    if (note[0] != '\0')
        bytes_printf(&command->text, "\n%s", note);
    command_done(command);
}

/* --- changes --- */

static const char *
state_name(enum rlog_change_state state)
{
    static const char *const words[] = {"done",   "proposed",    "settling",
                                        "apart",  "catching-up", "too-few",
                                        "needed", "leads",       "impossible"};
    return words[state];
}

static void
print_lack(struct bytes *text, const struct storage_lack *lack)
{
    const char *store = store_kind_name(lack->kind);
    if (lack->segments == 0)
        bytes_printf(text, " (waiting for node %llu to report; see '%s status')",
                     (unsigned long long)lack->node, store);
    else
        bytes_printf(text,
                     " (%llu remain, among them on node %llu; see '%s status', and use "
                     "'%s drop' "
                     "for a segment that no node can supply)",
                     (unsigned long long)lack->segments, (unsigned long long)lack->node, store,
                     store);
}

/* Returns a member that is down and may have the segments for which the change waits, or 0. */
static uint64_t
find_absent_source(const struct rlog_status *s, const struct rlog_change *change, uint64_t lacking)
{
    for (const struct rlog_peer_status *p = s->peers; p < s->peers + s->peer_count; p++)
        if (!p->is_connected && (lacking == change->id ? p->is_voter : p->id == change->id))
            return p->id;
    return 0;
}

static void
print_wait(struct bytes *text,
           const struct rlog_status *s,
           const struct rlog_change *change,
           const struct storage_lack *lack)
{
    unsigned long long absent = find_absent_source(s, change, lack->node);
    if (absent == 0 || lack->segments == 0) {
        print_lack(text, lack);
        return;
    }
    bytes_printf(text,
                 ", and node %llu is down and may have the only copy (see '%s status'). Start it. "
                 "If its disk is lost, 'cluster remove %llu --force' gives up the messages in "
                 "those segments",
                 absent, store_kind_name(lack->kind), absent);
}

/* Warns if the departure of the voter `id` leaves a cluster that cannot survive a failure. */
static void
print_few_voters(struct command *command, uint64_t id)
{
    struct rlog_members members;
    uint32_t voters = 0;
    node_members(command->node, &members);
    for (uint32_t i = 0; i < members.count; i++)
        voters += members.members[i].is_voter && members.members[i].id != id;
    if (voters < 3)
        bytes_printf(&command->text,
                     ". The cluster has only %s, so it stops if a voter fails. To add a voter, "
                     "invite and start a node, and run 'holdfastctl cluster add ID HOST:PORT'",
                     voters == 1 ? "one voter" : "two voters");
}

static void
print_done(struct command *command, const struct rlog_change *change)
{
    static const char *const results[] = {[RLOG_TARGET_STANDBY] = "a standby",
                                          [RLOG_TARGET_VOTER] = "a voter",
                                          [RLOG_TARGET_REMOVED] = "no longer a member"};
    bytes_printf(&command->text, "node %llu is %s", (unsigned long long)change->id,
                 results[change->target]);
    if (change->target == RLOG_TARGET_REMOVED)
        print_few_voters(command, change->id);
    else if (!is_up(command->node, change->id))
        bytes_put_text(&command->text, ", but it is not connected: see its log");
}

static void
print_change(struct command *command,
             const struct rlog_status *s,
             const struct rlog_change *change,
             const struct storage_lack *lack,
             enum rlog_change_state state)
{
    const struct rlog_peer_status *p = find_peer(s, change->id);
    struct rlog_members members;
    bool is_connected = p != NULL && p->is_connected;
    uint64_t lag = is_connected ? rlog_peer_lag(s, p) : 0;
    bool has_caught_up = is_connected && lag <= RLOG_CHANGE_NEAR;
    bool is_standby = change->target == RLOG_TARGET_STANDBY && state == RLOG_CHANGE_DONE;
    bool has_log =
        has_caught_up &&
        p->match_index >= rlog_newest_members(replica_rlog(command->node->replica), &members);
    bool lacks_files = state == RLOG_CHANGE_NEEDED || (is_standby && has_log && lack->node != 0);
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "id", change->id);
    json_put_bool(&w, "done", state == RLOG_CHANGE_DONE);
    json_put_string(&w, "state", state_name(state));
    json_put_string(&w, "detail", rlog_change_name(state));
    json_put_bool(&w, "connected", is_connected);
    json_put_bool(&w, "caught_up", has_caught_up);
    json_put_u64(&w, "lag", lag);
    json_put_u64(&w, "leader", s->id);
    if (is_standby)
        json_put_bool(&w, "complete", has_log && !lacks_files);
    if (lacks_files)
        json_put_u64(&w, "missing_segments", lack->segments);
    json_object_end(&w);
    if (state == RLOG_CHANGE_DONE)
        print_done(command, change);
    else
        bytes_printf(&command->text, "node %llu: %s", (unsigned long long)change->id,
                     rlog_change_name(state));
    if (is_standby && is_connected)
        bytes_put_text(&command->text, lacks_files ? ", but it does not have all segment files yet"
                                       : has_log   ? " with a complete copy"
                                                   : ", but it is still catching up");
    if (lacks_files)
        print_wait(&command->text, s, change, lack);
    command_done(command);
}

static void
refuse_change(struct command *command,
              const struct rlog_members *now,
              const struct rlog_change *change)
{
    unsigned long long id = (unsigned long long)change->id;
    bool is_member = rlog_members_find(now, change->id) != NULL;
    if (change->target == RLOG_TARGET_REMOVED)
        command_fail(command, EXIT_REFUSED, "cannot remove node %llu: it is the last voter", id);
    else if (change->target == RLOG_TARGET_STANDBY && rlog_members_is_sole_voter(now, change->id))
        command_fail(command, EXIT_REFUSED,
                     "node %llu cannot become a standby: it is the last voter. First give another "
                     "node a vote with 'cluster add ID'",
                     id);
    else if (!is_member && change->address == NULL)
        command_fail(command, EXIT_USAGE, "node %llu is not a member yet: specify its HOST:PORT",
                     id);
    else if (!is_member && now->count == RLOG_MEMBERS_MAX)
        command_fail(command, EXIT_REFUSED,
                     "node %llu cannot be added: the cluster has the maximum of %d members", id,
                     RLOG_MEMBERS_MAX);
    else
        command_fail(command, EXIT_REFUSED,
                     "node %llu cannot be added: another member has that address", id);
}

static const char *const TARGET_NAMES[] = {[RLOG_TARGET_STANDBY] = "standby",
                                           [RLOG_TARGET_VOTER] = "voter",
                                           [RLOG_TARGET_REMOVED] = "none"};

/* Records one step of a membership change in the audit log. `next` is the member list
 * after that step. */
static void
audit_step(struct node *n, const struct rlog_change *change, const struct rlog_members *next)
{
    const struct rlog_member *m = rlog_members_find(next, change->id);
    const struct node_event event = {
        .action = change->target == RLOG_TARGET_REMOVED ? EVENT_MEMBER_REMOVE : EVENT_MEMBER_ADD,
        .node = change->id,
        .address = m != NULL ? m->address : NULL,
        .role = m == NULL     ? "none"
                : m->is_voter ? "voter"
                              : "standby",
        .target = TARGET_NAMES[change->target],
    };
    (void)broker_audit_node(replica_broker(n->replica), &event);
}

/* Performs the next step of the change and replies with its state. */
static void
take_step(struct command *command, struct rlog_change *change)
{
    const struct replica *r = command->node->replica;
    struct storage_lack lack = storage_find_change_lack(r, change);
    change->is_needed = lack.node != 0 && !command->options.is_forced;
    struct rlog *log = replica_rlog(command->node->replica);
    struct rlog_status s;
    struct rlog_members now;
    struct rlog_members next;
    uint64_t index = rlog_newest_members(log, &now);
    rlog_get_status(log, &s);
    change->relayed_peers = relayed_peers(command->node, &s);
    enum rlog_change_state state = rlog_change_next(&s, &now, index, change, &next);
    if (state == RLOG_CHANGE_IMPOSSIBLE) {
        refuse_change(command, &now, change);
        return;
    }
    if (state == RLOG_CHANGE_LEADS &&
        replica_transfer_for(command->node->replica, LEADER_REMOVAL, 0, node_now_ms()) == ST_OK)
        log_event(LOG_INFO, "leader.step_down", "to=0 cause=removal");
    if (state == RLOG_CHANGE_STEP) {
        /* Each step needs an audit event, which the broker cannot log during a
         * leadership transfer. The step therefore waits until the transfer has ended. */
        enum status st =
            replica_is_transferring(r) ? ST_AGAIN : rlog_change_members(log, &next, &index);
        if (st == ST_AGAIN)
            state = RLOG_CHANGE_BUSY;
        else if (st != ST_OK) {
            command_fail(command, st == ST_NOTLEADER ? EXIT_NO_LEADER : EXIT_FAILED,
                         "the membership change failed: %s", status_name(st));
            return;
        } else {
            log_event(LOG_INFO, "cluster.change", "node=%llu index=%llu members=%u",
                      (unsigned long long)change->id, (unsigned long long)index,
                      (unsigned)next.count);
            audit_step(command->node, change, &next);
        }
    }
    print_change(command, &s, change, &lack, state);
}

/* Validates a peer address. The address is dialled and appears in lists and log lines,
 * so it must not contain separators or control characters. */
static bool
is_address(const char *text)
{
    struct address address;
    for (const char *p = text; *p != '\0'; p++)
        if (*p <= ' ' || *p > '~' || *p == ',' || *p == '=')
            return false;
    return address_parse(text, &address) == ST_OK && address.host[0] != '\0' &&
           strtol(address.port, NULL, 10) > 0 &&
           strlen(text) < sizeof((struct rlog_member *)0)->address;
}

/* If text is not a valid peer address, sends an error reply, frees the command and
 * returns false. */
static bool
check_address(struct command *command, const char *text)
{
    bool is_valid = is_address(text);
    if (!is_valid)
        command_fail(command, EXIT_USAGE, "'%.200s' is not a valid address: use HOST:PORT", text);
    return is_valid;
}

/* Returns true if an event's details have this key and value. The value needs no escapes. */
static bool
has_detail(const struct stored_event *e, const char *key, const char *value)
{
    char text[32];
    int size = snprintf(text, sizeof text, "\"%s\":\"%s\"", key, value);
    return memmem(e->fields.details.data, e->fields.details.size, text, (size_t)size) != nullptr;
}

/* Returns the event of the latest step that has changed the member `id`, or nullptr. */
static const struct stored_event *
find_last_step(const struct state *s, uint64_t id)
{
    char prefix[32];
    (void)snprintf(prefix, sizeof prefix, "\"node\":%llu,", (unsigned long long)id);
    /* bound: EVENTS_CAPACITY_BYTES */
    for (const struct stored_event *e = events_newest(s); e != nullptr; e = events_prev(e)) {
        struct slice details = e->fields.details;
        if ((e->fields.action == EVENT_MEMBER_ADD || e->fields.action == EVENT_MEMBER_REMOVE) &&
            slice_skip_prefix(&details, prefix))
            return e;
    }
    return nullptr;
}

/* Sets the target of a request that has an address and does not ask for a standby. If the node is a
 * standby, the request either moves it or continues the addition of a voter. After the first step,
 * the member list is the same for both, so that step's audit event decides. If that is missing, sends
 * an error reply and returns false. */
static bool
choose_target(struct command *command, struct rlog_change *change)
{
    struct rlog_members members;
    node_members(command->node, &members);
    const struct rlog_member *m = rlog_members_find(&members, change->id);
    if (m == nullptr || m->is_voter)
        return true;
    const struct stored_event *e = find_last_step(command_state(command), change->id);
    if (strcmp(m->address, change->address) != 0 ||
        (e != nullptr && has_detail(e, "target", "standby"))) {
        change->target = RLOG_TARGET_STANDBY;
        return true;
    }
    if (e != nullptr && has_detail(e, "target", "voter") && has_detail(e, "role", "standby"))
        return true;
    command_fail(command, EXIT_REFUSED,
                 "node %llu is already a standby at that address. To give it a vote, run "
                 "'holdfastctl cluster add %llu'",
                 (unsigned long long)change->id, (unsigned long long)change->id);
    return false;
}

void
handle_cluster_add(struct command *command)
{
    struct rlog_change change = {
        .id = command_integer(command->args[0]),
        .address = command->args[1],
        .target = command->options.is_standby ? RLOG_TARGET_STANDBY : RLOG_TARGET_VOTER,
    };
    if (change.address == NULL ||
        (check_address(command, change.address) &&
         (command->options.is_standby || choose_target(command, &change))))
        take_step(command, &change);
}

void
handle_cluster_remove(struct command *command)
{
    struct rlog_change change = {.id = command_integer(command->args[0]),
                                 .target = RLOG_TARGET_REMOVED};
    take_step(command, &change);
}

bool
members_reply_removed(struct command *command)
{
    struct rlog_change change = {.target = RLOG_TARGET_REMOVED};
    const struct rlog_status nobody = {.id = 0};
    if (command->argc <= 2 || strcmp(command->argv[0], "cluster") != 0 ||
        strcmp(command->argv[1], "remove") != 0 ||
        !quantity_parse_integer(command->argv[2], &change.id) ||
        change.id != command->node->config->node_id)
        return false;
    print_change(command, &nobody, &change, NULL, RLOG_CHANGE_DONE);
    return true;
}

/* --- format version --- */

static void
show_format_version(struct command *command, uint32_t version)
{
    struct node *n = command->node;
    uint32_t common = node_common_format_version(n);
    struct rlog_members members;
    node_members(n, &members);
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "format_version", version);
    json_put_u64(&w, "max_format_version", common);
    json_array_begin(&w, "members");
    bytes_printf(&command->text, "format version %u; all members support up to %u",
                 (unsigned)version, (unsigned)common);
    for (uint32_t i = 0; i < members.count; i++) {
        uint32_t max = node_max_format_version(n, members.members[i].id);
        json_object_begin(&w, NULL);
        json_put_u64(&w, "id", members.members[i].id);
        json_put_u64(&w, "max_format_version", max);
        json_object_end(&w);
        if (max == 0)
            bytes_printf(&command->text, "; node %llu has not connected",
                         (unsigned long long)members.members[i].id);
    }
    json_array_end(&w);
    json_object_end(&w);
}

static void
refuse_format_version(struct command *command, uint64_t version)
{
    struct rlog_members members;
    char advice[200] = "";
    node_members(command->node, &members);
    for (const struct rlog_member *m = members.members; m < members.members + members.count; m++)
        if (!m->is_voter && !is_up(command->node, m->id) &&
            node_max_format_version(command->node, m->id) < version)
            (void)snprintf(advice, sizeof advice,
                           ". The standby, node %llu, is down: start it, or run 'cluster remove "
                           "%llu' and add it again after its upgrade",
                           (unsigned long long)m->id, (unsigned long long)m->id);
    command_fail(command, EXIT_REFUSED,
                 "cannot raise the format version to %llu: every member must be running a release "
                 "that supports it; 'cluster format-version --json' shows what each member "
                 "supports%s",
                 (unsigned long long)version, advice);
}

/* Shows or raises the format version. After raising it, no node can be downgraded. */
void
handle_cluster_format_version(struct command *command)
{
    struct node *n = command->node;
    struct broker *b = replica_broker(n->replica);
    uint64_t version =
        command->arg_count > 0 ? command_integer(command->args[0]) : broker_format_version(b);
    uint64_t batch = 0;
    if (version == broker_format_version(b)) {
        show_format_version(command, broker_format_version(b));
        command_done(command);
        return;
    }
    if (version < broker_format_version(b)) {
        command_fail(command, EXIT_REFUSED,
                     "cannot set the format version to %llu: it is %u and can never be "
                     "lowered",
                     (unsigned long long)version, (unsigned)broker_format_version(b));
        return;
    }
    if (version > node_common_format_version(n)) {
        refuse_format_version(command, version);
        return;
    }
    enum status st = broker_raise_format_version(b, (uint32_t)version, &batch);
    if (st != ST_OK) {
        command_fail(command, st == ST_NOTLEADER ? EXIT_NO_LEADER : EXIT_FAILED,
                     "cannot raise the format version: %s", status_name(st));
        return;
    }
    show_format_version(command, broker_format_version(b));
    log_event(LOG_INFO, "cluster.format_version", "format_version=%u", (unsigned)version);
    command_wait_batch(command, batch);
}

/* --- invite --- */

static void
put_peers(struct json_writer *w, const struct node *n, uint64_t id, const char *address)
{
    struct rlog_members members;
    struct bytes text = {0};
    node_members(n, &members);
    for (uint32_t i = 0; i < members.count; i++)
        if (members.members[i].id != id)
            bytes_printf(&text, "%llu=%s,", (unsigned long long)members.members[i].id,
                         members.members[i].address);
    bytes_printf(&text, "%llu=%s", (unsigned long long)id, address);
    json_put_text(w, "initial_cluster", slice_of(text.data, text.size));
    bytes_fini(&text);
}

/* Replies with the information that a new node needs to join. holdfastctl adds the
 * certificate. */
void
handle_cluster_invite(struct command *command)
{
    struct node *n = command->node;
    struct bytes ca = {0};
    uint64_t id = command_integer(command->args[0]);
    if (!check_address(command, command->args[1]))
        return;
    enum status st = file_read(n->config->cluster_ca, CA_BYTES_MAX, &ca);
    if (st != ST_OK) {
        bytes_fini(&ca);
        command_fail(command, EXIT_FAILED, "%s: %s", n->config->cluster_ca,
                     st == ST_RANGE ? "the file is too large" : strerror(errno));
        return;
    }
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "invite", 1);
    json_put_u64(&w, "node", id);
    json_put_string(&w, "address", command->args[1]);
    json_put_string(&w, "cluster_token", n->config->cluster_token);
    put_peers(&w, n, id, command->args[1]);
    json_put_text(&w, "ca", slice_of(ca.data, ca.size));
    json_object_end(&w);
    bytes_fini(&ca);
    /* The reply reveals the cluster token, so it is sent only after the audit event of
     * the invitation is committed. */
    const struct node_event event = {
        .action = EVENT_INVITE, .node = id, .address = command->args[1]};
    command_wait_batch(command, broker_audit_node(replica_broker(n->replica), &event));
}
