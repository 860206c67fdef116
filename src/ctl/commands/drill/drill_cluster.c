/* Sends the drill's requests through the control socket or the admin ports.
 *
 * The probe queue must not outlive the drill. The drill deletes it when it ends. If the drill is
 * killed, a child process deletes it. If the whole machine fails, the queue's settings make the
 * leader delete it. That takes minutes, because no probe may expire during a measured outage. */
#include "ctl/commands/drill/drill_cluster.h"

#include "base/now.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/interrupt.h"
#include "ctl/transport/https.h"
#include "ctl/transport/logins.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define NUMBER_BYTES          24
#define RETRY_MS              100
#define RETENTION_MARGIN_SECS 300
#define UNHEALTHY             "the drill does not disturb an unhealthy cluster: "
#define UNHEALTHY_ADVICE      ". See 'holdfastctl problems', or use --watch to only measure"

void
drill_cluster_init(struct drill_cluster *c, const struct options *o)
{
    *c = (struct drill_cluster){.o = control_plain_options(o)};
}

void
drill_cluster_fini(struct drill_cluster *c)
{
    control_reply_fini(&c->reply);
    explicit_bzero(c, sizeof *c);
}

/* Runs a command and stores its reply in c->reply. An error is left in state->silenced. */
static enum ctl_exit
try_request(struct drill_cluster *c, const char *const *words)
{
    struct control_reply *r = &c->reply;
    control_reply_fini(r);
    ctl_silence(&c->o, true);
    enum ctl_exit code = control_request(&c->o, words, r);
    if (code == CTL_DONE && r->exit != CTL_DONE)
        code = ctl_fail(&c->o, r->exit, "%.*s", (int)r->text.size, (const char *)r->text.data);
    ctl_silence(&c->o, false);
    return code;
}

/* Prints the error of try_request(), if there is one. */
static enum ctl_exit
print_failure(struct drill_cluster *c, enum ctl_exit code)
{
    if (code == CTL_DONE)
        return code;
    /* A signal ends the wait for a reply. */
    return interrupt_is_pending() ? ctl_fail(&c->o, CTL_FAILED, DRILL_INTERRUPTED)
                                  : ctl_fail(&c->o, code, "%s", c->o.state->silenced);
}

static enum ctl_exit
request(struct drill_cluster *c, const char *const *words)
{
    return print_failure(c, try_request(c, words));
}

/* Parses the next element of an array in the latest reply into c->reply.fields. */
static bool
next_element(struct drill_cluster *c, struct slice *rest)
{
    struct slice element;
    return reply_next(rest, &element) && reply_parse(element, &c->reply.fields);
}

static bool
has_text(const struct json_object *o, const char *key, const char *text)
{
    return slice_equal_text(reply_text(o, key), text);
}

/* --- Health --- */

/* Returns false for the problems of queues and clients, for warnings about the future, and for past
 * crashes, which the operator may have caused for earlier drills. */
static bool
is_risk(const struct json_object *problem)
{
    bool is_forecast = has_text(problem, "kind", "certificate") ||
                       has_text(problem, "kind", "disk-low") ||
                       has_text(problem, "kind", "disk-filling");
    if (json_find(problem, "queue") != NULL || has_text(problem, "kind", "quota-exceeded") ||
        has_text(problem, "kind", "logins-failing") || has_text(problem, "kind", "two-voters") ||
        has_text(problem, "kind", "node-crashing") || has_text(problem, "kind", "format-version"))
        return false;
    return !is_forecast || has_text(problem, "severity", "critical");
}

enum ctl_exit
drill_check_health(struct drill_cluster *c)
{
    enum ctl_exit code = request(c, WORDS("cluster", "members"));
    if (code != CTL_DONE)
        return code;
    uint64_t standbys[LIMIT_PEERS];
    size_t standby_count = 0;
    for (struct slice rest = reply_array(&c->reply.fields, "members"); next_element(c, &rest);)
        if (has_text(&c->reply.fields, "role", "standby") && standby_count < LIMIT_PEERS)
            standbys[standby_count++] = reply_u64(&c->reply.fields, "id");
        else if (!reply_bool(&c->reply.fields, "connected"))
            return ctl_fail(&c->o, CTL_REFUSED,
                            UNHEALTHY "node %" PRIu64 " is not connected" UNHEALTHY_ADVICE,
                            reply_u64(&c->reply.fields, "id"));
    code = request(c, WORDS("problem", "list"));
    if (code != CTL_DONE)
        return code;
    uint64_t total = reply_u64(&c->reply.fields, "problem_count");
    uint64_t listed = 0;
    for (struct slice rest = reply_array(&c->reply.fields, "problems"); next_element(c, &rest);) {
        struct slice text = reply_text(&c->reply.fields, "text");
        text.size -= text.size > 0 && text.data[text.size - 1] == '.';
        char node[sizeof "node : " + NUMBER_BYTES] = "";
        if (json_find(&c->reply.fields, "node") != NULL)
            (void)snprintf(node, sizeof node, "node %" PRIu64 ": ",
                           reply_u64(&c->reply.fields, "node"));
        bool is_of_standby = false;
        for (size_t i = 0; i < standby_count; i++)
            is_of_standby |= standbys[i] == reply_u64(&c->reply.fields, "node");
        if (!is_of_standby && is_risk(&c->reply.fields))
            return ctl_fail(&c->o, CTL_REFUSED, UNHEALTHY "%s%.*s" UNHEALTHY_ADVICE, node,
                            (int)text.size, (const char *)text.data);
        listed++;
    }
    /* If the list is cut off among the critical problems, it hides the warnings about nodes. */
    if (listed < total && has_text(&c->reply.fields, "severity", "critical"))
        return ctl_fail(&c->o, CTL_REFUSED,
                        UNHEALTHY "it has at least %" PRIu64 " critical problems" UNHEALTHY_ADVICE,
                        listed);
    return CTL_DONE;
}

/* --- Nodes --- */

/* Reads a member of the form HOST:PORT. */
static bool
read_address(const struct json_object *o, const char *key, struct dial_address *ret_address)
{
    char url[DIAL_URLS_MAX] = "wss://";
    return reply_copy_text(o, key, url + strlen(url), sizeof url - strlen(url)) &&
           dial_parse(slice_from_text(url), ret_address) == NULL;
}

/* Adds a node to c->nodes with the address of its WebSocket listener. The host of its cluster
 * address remains if the listener is bound to all addresses. */
static enum ctl_exit
add_node(struct drill_cluster *c, struct drill_node *n)
{
    char id[NUMBER_BYTES];
    struct dial_address bound;
    (void)snprintf(id, sizeof id, "%" PRIu64, n->id);
    enum ctl_exit code = try_request(c, WORDS("node", "endpoint", id));
    /* A frozen node still counts as connected. */
    if (c->o.is_watch && n->id != c->first_leader && (code == CTL_REFUSED || code == CTL_TIMEOUT)) {
        ctl_note(&c->o, "node %s does not respond and gets no probes", id);
        return CTL_DONE;
    }
    if (code != CTL_DONE)
        return print_failure(c, code);
    if (!read_address(&c->reply.fields, "websocket", &bound))
        return ctl_fail(&c->o, CTL_FAILED, "cannot parse the websocket-listen of node %s", id);
    if (strcmp(bound.host, "0.0.0.0") == 0 || strcmp(bound.host, "::") == 0)
        memcpy(bound.host, n->address.host, sizeof bound.host);
    n->address = bound;
    (void)reply_copy_text(&c->reply.fields, "certificate", n->certificate.text,
                          sizeof n->certificate.text);
    c->nodes[c->count++] = *n;
    return CTL_DONE;
}

/* Uses the hosts of the user's URLs if those reach every node, because the addresses within a
 * cluster are often private. */
static void
prefer_named_hosts(struct drill_cluster *c, struct https_target *https)
{
    struct dial_address named[LIMIT_PEERS] = {0};
    const char *all = https->urls;
    struct slice url;
    size_t found = 0;
    for (const char *at = all; found < c->count && dial_next_url(&at, &url);) {
        char one[DIAL_URLS_MAX];
        (void)snprintf(one, sizeof one, "%.*s", (int)url.size, (const char *)url.data);
        https->urls = one;
        uint64_t id = try_request(c, WORDS("node", "endpoint")) == CTL_DONE
                          ? reply_u64(&c->reply.fields, "node")
                          : 0;
        https->urls = all;
        for (size_t i = 0; i < c->count; i++)
            if (c->nodes[i].id == id && named[i].host[0] == '\0' &&
                dial_parse(url, &named[i]) == NULL)
                found++;
    }
    c->has_named_hosts = found == c->count;
    for (size_t i = 0; c->has_named_hosts && i < c->count; i++)
        memcpy(c->nodes[i].address.host, named[i].host, sizeof named[i].host);
}

enum ctl_exit
drill_find_nodes(struct drill_cluster *c)
{
    enum ctl_exit code = request(c, WORDS("cluster", "members"));
    if (code != CTL_DONE)
        return code;
    c->first_leader = reply_u64(&c->reply.fields, "leader");
    c->volatile_messages = reply_u64(&c->reply.fields, "volatile_messages");
    if (c->first_leader == 0)
        return ctl_fail(&c->o, CTL_NO_LEADER, "there is no leader: see 'holdfastctl problems'");
    struct slice rest = reply_array(&c->reply.fields, "members");
    struct drill_node connected[LIMIT_PEERS];
    size_t count = 0;
    while (count < LIMIT_PEERS && next_element(c, &rest)) {
        struct drill_node n = {.id = reply_u64(&c->reply.fields, "id")};
        if (has_text(&c->reply.fields, "role", "standby"))
            continue; /* It serves no clients, and cannot lead. */
        if (!read_address(&c->reply.fields, "address", &n.address)) /* A single node needs none. */
            n.address = (struct dial_address){.host = "localhost"};
        if (reply_bool(&c->reply.fields, "connected"))
            connected[count++] = n;
        else
            ctl_note(&c->o, "node %" PRIu64 " is not connected and gets no probes", n.id);
    }
    for (size_t i = 0; i < count && code == CTL_DONE; i++)
        code = add_node(c, &connected[i]);
    if (code == CTL_DONE && c->o.state->https != NULL)
        prefer_named_hosts(c, c->o.state->https);
    return code;
}

/* A refused request is repeated, because a new leader does not know at once that the target has
 * caught up. An accepted request is not, so that the drill reports a transfer that fails. */
enum ctl_exit
drill_transfer(struct drill_cluster *c, uint64_t id)
{
    char to[NUMBER_BYTES];
    uint64_t deadline_ms = now_monotonic_ms() + c->o.timeout_secs * 1000;
    bool is_accepted = false;
    (void)snprintf(to, sizeof to, "%" PRIu64, id);
    do {
        if (try_request(c, WORDS("cluster", "leader")) == CTL_DONE &&
            reply_u64(&c->reply.fields, "leader") == id)
            return CTL_DONE;
        if (interrupt_is_pending())
            return ctl_fail(&c->o, CTL_FAILED, DRILL_INTERRUPTED);
        c->o.to = to;
        c->o.given[OPTION_TO] = true;
        is_accepted = is_accepted || try_request(c, WORDS("cluster", "step-down")) == CTL_DONE;
        c->o.given[OPTION_TO] = false;
        c->o.to = NULL;
        (void)poll(NULL, 0, RETRY_MS);
    } while (now_monotonic_ms() < deadline_ms);
    return ctl_fail(&c->o, CTL_FAILED, "node %s did not become the leader within %" PRIu64 " s: %s",
                    to, c->o.timeout_secs, is_accepted ? "see its log" : c->o.state->silenced);
}

/* --- The probe queue --- */

static bool
request_deletion(struct drill_cluster *c)
{
    uint64_t deadline_ms = now_monotonic_ms() + c->o.timeout_secs * 1000;
    for (;;) { /* Ends at the deadline. */
        enum ctl_exit code = try_request(c, WORDS("queue", "delete", c->queue));
        if ((code != CTL_NO_LEADER && code != CTL_TIMEOUT) || now_monotonic_ms() >= deadline_ms)
            return code == CTL_DONE || code == CTL_NOT_FOUND;
        (void)poll(NULL, 0, RETRY_MS);
    }
}

/* Starts a process that deletes the queue if the pipe from this process closes without a byte. Its
 * own session protects it from signals to the drill's process group. */
static bool
start_cleaner(struct drill_cluster *c)
{
    int fds[2];
    char byte;
    if (pipe2(fds, O_CLOEXEC) != 0)
        return false;
    pid_t pid = fork();
    if (pid == 0) {
        ssize_t size;
        (void)setsid();
        (void)close(fds[1]);
        do
            size = read(fds[0], &byte, 1);
        while (size < 0 && errno == EINTR);
        _exit(size == 1 || request_deletion(c) ? CTL_DONE : CTL_FAILED);
    }
    (void)close(fds[0]);
    if (pid < 0) {
        (void)close(fds[1]);
        return false;
    }
    c->cleaner = pid;
    c->cleaner_fd = fds[1];
    return true;
}

enum ctl_exit
drill_create_queue(struct drill_cluster *c, uint64_t outage_secs)
{
    char retention[sizeof "retention-secs=" + NUMBER_BYTES];
    uint64_t noise = 0;
    if (getentropy(&noise, sizeof noise) != 0)
        return ctl_fail(&c->o, CTL_FAILED, "cannot get random bytes: %s", strerror(errno));
    (void)snprintf(c->queue, sizeof c->queue, "holdfast-drill-%016" PRIx64, noise);
    (void)snprintf(retention, sizeof retention, "retention-secs=%" PRIu64,
                   outage_secs + RETENTION_MARGIN_SECS);
    if (!start_cleaner(c))
        return ctl_fail(&c->o, CTL_FAILED, "cannot start a process: %s", strerror(errno));
    /* The further settings override defaults from holdfast.conf that would distort the result. */
    enum ctl_exit code =
        request(c, WORDS("queue", "create", c->queue, retention, "delete-unused-secs=5m",
                         "dedup-window-secs=2h", "content-dedup=no", "max-deliveries=unlimited",
                         "retry-delay-secs=0", "ack-timeout-secs=0", "key-mode=none",
                         "dispatch=round-robin", "saved-session-timeout-secs=10"));
    struct slice json = slice_of(c->reply.json.data, c->reply.json.size);
    if (code == CTL_DONE && !(login_of_role(json, "publisher", &c->publisher) &&
                              login_of_role(json, "subscriber", &c->subscriber)))
        return ctl_fail(&c->o, CTL_FAILED, "cannot parse the node's reply");
    return code;
}

bool
drill_count_messages(struct drill_cluster *c, uint64_t *ret_count)
{
    if (try_request(c, WORDS("queue", "show", c->queue)) != CTL_DONE)
        return false;
    *ret_count = reply_u64(&c->reply.fields, "messages");
    return true;
}

bool
drill_delete_queue(struct drill_cluster *c)
{
    if (c->cleaner == 0)
        return true;
    bool is_deleted = request_deletion(c);
    if (!is_deleted)
        ctl_note(&c->o, "cannot delete the queue %s, which will expire by itself: %s", c->queue,
                 c->o.state->silenced);
    if (write(c->cleaner_fd, "", 1) == 1)
        (void)waitpid(c->cleaner, NULL, 0);
    (void)close(c->cleaner_fd);
    c->cleaner = 0;
    return is_deleted;
}
