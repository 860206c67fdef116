/* Implements cluster add, remove, replace and invite. A membership change is a sequence
 * of steps, and the node performs one step per request (src/admin/commands/members.c).
 * This file repeats the request until the change is done. Running an interrupted
 * command again resumes the change. */
#include "base/file.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "base/now.h"
#include "base/text/text.h"
#include "base/tls/cert.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/cli/progress.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/socket.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define POLL_INTERVAL_MS 200
#define WORDS_MAX        4

struct change {
    const struct options *o;
    const char *words[WORDS_MAX + 1];
    const char *address; /* The node's address for messages, or NULL. */
    /* True to wait until the standby has a complete copy, even after the change is done. */
    bool must_complete;
    struct progress progress;
    /* The latest reply, followed by the values parsed from it. */
    struct control_reply reply;
    char state[32];
    uint64_t leader; /* The id of the leader that replied. */
    /* True if the change waits for members to fetch segment files. */
    bool is_fetching;
    uint64_t lag; /* The remaining log entries or, if is_fetching is set, segment files. */
    uint64_t max_lag;
    uint64_t min_lag;
    bool is_done;
    bool is_up;
    bool is_standby; /* True if the change is done, and has left the node a standby. */
    bool is_complete;
    uint64_t moved_ms; /* The time of the last progress. */
};

static void
pause_a_while(void)
{
    const struct timespec t = {.tv_nsec = POLL_INTERVAL_MS * 1000000L};
    (void)nanosleep(&t, NULL);
}

static void
read_reply(struct change *c)
{
    struct slice state = reply_text(&c->reply.fields, "state");
    c->is_done = reply_bool(&c->reply.fields, "done");
    c->is_up = reply_bool(&c->reply.fields, "connected");
    /* During an upgrade, the leader may run a release that reports only "caught_up". */
    c->is_standby = json_find(&c->reply.fields, "complete") != NULL;
    c->is_complete = reply_bool(&c->reply.fields, c->is_standby ? "complete" : "caught_up");
    c->is_fetching = json_find(&c->reply.fields, "missing_segments") != NULL;
    if (c->is_fetching)
        state = slice_from_text("needed");
    c->lag = reply_u64(&c->reply.fields, c->is_fetching ? "missing_segments" : "lag");
    c->leader = reply_u64(&c->reply.fields, "leader");
    (void)snprintf(c->state, sizeof c->state, "%.*s", (int)state.size, (const char *)state.data);
}

static bool
is_over(const struct change *c)
{
    if (c->reply.exit != CTL_DONE)
        return c->reply.exit != CTL_NO_LEADER;
    return c->is_done && (!c->must_complete || c->is_complete);
}

/* Sends the request once. Returns true if it must be repeated. */
static bool
request_step(struct change *c, enum ctl_exit *ret_code)
{
    char state[sizeof c->state];
    memcpy(state, c->state, sizeof state);
    control_reply_fini(&c->reply);
    *ret_code = control_request(c->o, c->words, &c->reply);
    if (*ret_code != CTL_DONE)
        return false;
    read_reply(c);
    bool is_catching = (c->is_up || c->is_fetching) && c->lag > 0;
    bool is_new_state = strcmp(state, c->state) != 0;
    if (is_new_state && c->is_fetching)
        c->max_lag = 0;
    /* A rising count of missing segments also counts as progress, because the count is
     * 0 until the members have sent their reports. */
    if (is_new_state ||
        (is_catching && (c->lag < c->min_lag || (c->is_fetching && c->lag > c->max_lag)))) {
        c->moved_ms = now_monotonic_ms();
        c->min_lag = c->lag;
    }
    if (is_catching && c->lag > c->max_lag)
        c->max_lag = c->lag;
    if (is_catching)
        ctl_progress_update(&c->progress, c->max_lag - c->lag, c->max_lag);
    return !is_over(c) && !c->o->has_no_wait;
}

/* Reports that the change made no progress for --timeout seconds, with the likely
 * cause. */
static enum ctl_exit
fail_stalled(struct change *c)
{
    const struct options *o = c->o;
    unsigned long long secs = (unsigned long long)o->timeout_secs;
    if (c->reply.exit == CTL_NO_LEADER)
        return control_print(o, &c->reply);
    if (strcmp(c->state, "apart") == 0 || (c->must_complete && c->is_done && !c->is_up))
        return ctl_fail(o, CTL_TIMEOUT,
                        "node %s has not connected%s%s for %llu s. Check that holdfastd is running "
                        "there (see its log), that the address matches its cluster-listen, that "
                        "the leader, node %llu, can connect to it, and that its certificate is for "
                        "node %s. Then run this command again to resume",
                        c->words[2], c->address != NULL ? " at " : "",
                        c->address != NULL ? c->address : "", secs, (unsigned long long)c->leader,
                        c->words[2]);
    return ctl_fail(o, CTL_TIMEOUT,
                    "%.*s; no progress for %llu s: fix the cause, then run this command again",
                    (int)c->reply.text.size, (const char *)c->reply.text.data, secs);
}

/* Repeats the request until the membership change is done, and prints any error. The caller must
 * free c->reply. */
static enum ctl_exit
drive(struct change *c)
{
    enum ctl_exit code = CTL_DONE;
    c->moved_ms = now_monotonic_ms();
    ctl_progress_begin(&c->progress, c->words[1], PROGRESS_COUNT);
    while (request_step(c, &code)) { /* Ends after --timeout without progress. */
        if (now_monotonic_ms() - c->moved_ms > c->o->timeout_secs * 1000) {
            ctl_progress_end(&c->progress);
            return fail_stalled(c);
        }
        pause_a_while();
    }
    ctl_progress_end(&c->progress);
    return code == CTL_DONE && c->reply.exit != CTL_DONE ? control_print(c->o, &c->reply) : code;
}

static enum ctl_exit
drive_and_print(struct change *c)
{
    enum ctl_exit code = drive(c);
    if (code == CTL_DONE)
        code = control_print(c->o, &c->reply);
    control_reply_fini(&c->reply);
    return code;
}

enum role { ROLE_NONE, ROLE_STANDBY, ROLE_VOTER };

/* What a replacement needs to know about the members before it changes them. */
struct roles {
    enum role old_role;
    enum role new_role;
    uint32_t voters;
};

static struct roles
parse_roles(const struct control_reply *reply, uint64_t old_id, uint64_t new_id)
{
    struct roles roles = {};
    struct slice element;
    struct json_object member;
    json_object_init(&member);
    for (struct slice rest = reply_array(&reply->fields, "members");
         reply_next(&rest, &element) && reply_parse(element, &member);) {
        bool is_standby = slice_equal_text(reply_text(&member, "role"), "standby");
        enum role role = is_standby ? ROLE_STANDBY : ROLE_VOTER;
        roles.voters += !is_standby;
        if (reply_u64(&member, "id") == old_id)
            roles.old_role = role;
        if (reply_u64(&member, "id") == new_id)
            roles.new_role = role;
    }
    json_object_fini(&member);
    return roles;
}

static enum ctl_exit
request_roles(const struct options *o, uint64_t old_id, uint64_t new_id, struct roles *ret_roles)
{
    struct options plain = control_plain_options(o);
    struct change c = {.o = &plain, .words = {"cluster", "members"}};
    enum ctl_exit code;
    uint64_t deadline_ms = now_monotonic_ms() + o->timeout_secs * 1000;
    while (request_step(&c, &code) && c.reply.exit == CTL_NO_LEADER &&
           now_monotonic_ms() < deadline_ms)
        pause_a_while();
    if (code == CTL_DONE && c.reply.exit != CTL_DONE)
        code = control_print(o, &c.reply);
    if (code == CTL_DONE)
        *ret_roles = parse_roles(&c.reply, old_id, new_id);
    control_reply_fini(&c.reply);
    return code;
}

enum ctl_exit
ctl_cluster_add(const struct options *o, char **argv)
{
    struct change c = {.o = o,
                       .words = {"cluster", "add", argv[0], argv[1]},
                       .address = argv[1],
                       .must_complete = o->given[OPTION_STANDBY]};
    enum ctl_exit code = drive_and_print(&c);
    if (code == CTL_DONE && c.is_standby && !o->given[OPTION_STANDBY])
        ctl_note(o,
                 "node %s has no vote, and an address does not change that. To give it a vote, "
                 "run 'holdfastctl cluster add %s'",
                 argv[0], argv[0]);
    return code;
}

enum ctl_exit
ctl_cluster_remove(const struct options *o, char **argv)
{
    struct change c = {.o = o, .words = {"cluster", "remove", argv[0]}};
    return drive_and_print(&c);
}

/* Returns true if the new node of a replacement must be a standby. A resumed replacement may have
 * demoted the old node, but only after it has promoted the new one. If the old node is gone, a vote
 * is missing only if the number of voters is even. */
static bool
is_standby_replaced(const struct roles *roles)
{
    if (roles->new_role == ROLE_VOTER)
        return false;
    return roles->old_role == ROLE_NONE ? roles->voters % 2 == 1 : roles->old_role == ROLE_STANDBY;
}

/* Gives the new node the old node's role, and then removes the old node. The cluster therefore never
 * has fewer voters than before, and the old node is not needed for any step after its removal. */
enum ctl_exit
ctl_cluster_replace(const struct options *o, char **argv)
{
    struct options add = *o;
    struct change in = {
        .o = &add, .words = {"cluster", "add", argv[1], argv[2]}, .address = argv[2]};
    struct change out = {.o = o, .words = {"cluster", "remove", argv[0]}};
    struct roles roles = {};
    uint64_t old_id = strtoull(argv[0], NULL, 10);
    uint64_t new_id = strtoull(argv[1], NULL, 10);
    if (old_id == new_id)
        return ctl_fail(o, CTL_USAGE, "the new node needs a different id from the old node (%s)",
                        argv[0]);
    enum ctl_exit code = request_roles(o, old_id, new_id, &roles);
    if (code != CTL_DONE)
        return code;
    if (roles.old_role == ROLE_NONE && roles.new_role == ROLE_NONE)
        return ctl_fail(o, CTL_NOT_FOUND,
                        "cannot replace node %s: it is not a member. Check its id with "
                        "'cluster members', or use 'cluster add' if it was already removed",
                        argv[0]);
    if (roles.old_role == ROLE_NONE)
        ctl_note(o, "node %s is not listed as a member. Resuming the addition of node %s", argv[0],
                 argv[1]);
    in.must_complete = is_standby_replaced(&roles);
    /* An existing standby first gets the address, and then the vote in a request without one. */
    add.given[OPTION_STANDBY] = in.must_complete || roles.new_role == ROLE_STANDBY;
    code = drive(&in);
    if (code == CTL_DONE && add.given[OPTION_STANDBY] && !in.must_complete) {
        add.given[OPTION_STANDBY] = false;
        in.words[3] = nullptr;
        code = drive(&in);
    }
    if (code == CTL_DONE)
        code = drive(&out);
    if (code == CTL_DONE) {
        bytes_printf(&in.reply.text, ", and %.*s", (int)out.reply.text.size,
                     (const char *)out.reply.text.data);
        code = control_print(o, &in.reply);
    }
    control_reply_fini(&in.reply);
    control_reply_fini(&out.reply);
    return code;
}

/* --- invite --- */

/* Checks that the CA in --ca-cert is one of the trusted CAs (cluster-ca) in the
 * invitation. All nodes trust the same CAs, and would reject a certificate from any
 * other. */
static enum ctl_exit
check_authority(const struct options *o, const struct control_reply *invite)
{
    char reason[CERT_REASON_MAX];
    char *ca_cert = NULL;
    struct bytes trusted = {0};
    enum ctl_exit code = CTL_DONE;
    enum status st = json_unescape(reply_text(&invite->fields, "ca"), &trusted);
    bytes_put_u8(&trusted, 0);
    if (cert_read_file(o->ca_cert, reason, &ca_cert) != ST_OK)
        code = ctl_fail(o, CTL_FAILED, "%s", reason);
    else if (st != ST_OK || !cert_is_trusted(ca_cert, (const char *)trusted.data))
        code = ctl_fail(o, CTL_FAILED,
                        "%s is not among the authorities in the node's cluster-ca, so "
                        "the cluster would reject the new node",
                        o->ca_cert);
    mem_free(ca_cert);
    bytes_fini(&trusted);
    return code;
}

static enum ctl_exit
add_certificate(const struct options *o, const char *id, struct control_reply *invite)
{
    struct cert_pair pair = {0};
    char reason[CERT_REASON_MAX];
    struct json_writer w = {.out = &invite->json, .need_comma = true};
    /* The node has already validated the id. */
    enum ctl_exit code = ctl_check_file(o, o->ca_cert);
    if (code == CTL_DONE)
        code = ctl_check_secret_file(o, "--ca-key", o->ca_key);
    if (code == CTL_DONE)
        code = check_authority(o, invite);
    if (code != CTL_DONE)
        return code;
    if (cert_make_node(strtoull(id, NULL, 10), o->ca_cert, o->ca_key, reason, &pair) != ST_OK)
        return ctl_fail(o, CTL_FAILED, "%s", reason);
    invite->json.size--; /* Remove the closing brace. */
    json_put_string(&w, "cert", pair.cert_pem);
    json_put_string(&w, "key", pair.key_pem);
    json_object_end(&w);
    cert_pair_fini(&pair);
    return CTL_DONE;
}

static enum ctl_exit
write_invite(const struct options *o, const struct bytes *json)
{
    enum status st = file_create(o->out, slice_of(json->data, json->size));
    if (st != ST_OK)
        return ctl_fail_file(o, o->out);
    struct ctl_result r;
    ctl_result_init(&r);
    json_put_string(&r.w, "invite", o->out);
    bytes_printf(&r.text,
                 "wrote %s%s. On the new machine, run:\n  holdfastctl cluster join "
                 "--config FILE --invite %s",
                 o->out,
                 o->ca_key != NULL ? ", which contains a private key and must be kept secret" : "",
                 o->out);
    return ctl_result_end(o, &r, CTL_DONE);
}

enum ctl_exit
ctl_cluster_invite(const struct options *o, char **argv)
{
    struct control_reply reply;
    if ((o->ca_cert == NULL) != (o->ca_key == NULL))
        return ctl_fail(o, CTL_USAGE, "--ca-cert and --ca-key must be used together");
    if (o->out == NULL && o->ca_key != NULL)
        return ctl_fail(o, CTL_USAGE,
                        "--out is required, because an invitation with a private key "
                        "is not printed to the terminal");
    enum ctl_exit code = control_request(o, WORDS("cluster", "invite", argv[0], argv[1]), &reply);
    if (code != CTL_DONE)
        return code;
    if (reply.exit == CTL_DONE && o->ca_key != NULL)
        code = add_certificate(o, argv[0], &reply);
    if (reply.exit != CTL_DONE)
        code = control_print(o, &reply);
    else if (code == CTL_DONE && o->out != NULL)
        code = write_invite(o, &reply.json);
    else if (code == CTL_DONE)
        ctl_reply(o, slice_of(reply.json.data, reply.json.size),
                  slice_of(reply.json.data, reply.json.size));
    control_reply_fini(&reply);
    return code;
}
