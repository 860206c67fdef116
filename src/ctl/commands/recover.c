/* Implements `cluster recover` for a running standby. The command fetches the plan, asks, confirms
 * that plan, and waits until the node has restarted as the only member.
 *
 * It uses only the control socket, because a context or URL would lead to the lost site. */
#include "base/now.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/socket.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#define POLL_MS  20
#define START_MS 600000 /* The time to load the largest state. */

/* Requests the plan, or confirms it if `index` is not NULL. Prints any error. */
static enum ctl_exit
request(const struct options *o, const char *index, struct control_reply *reply)
{
    struct options plain = control_plain_options(o);
    enum ctl_exit code = control_request(&plain, WORDS("cluster", "takeover", index), reply);
    return code == CTL_DONE && reply->exit != CTL_DONE ? control_print(o, reply) : code;
}

/* The list of missing files has no bound, so only the plan's last line is part of the question. */
static bool
confirm(const struct options *o, struct bytes *plan)
{
    const uint8_t *newline = plan->size > 0 ? memrchr(plan->data, '\n', plan->size) : nullptr;
    size_t list_size = newline != nullptr ? (size_t)(newline + 1 - plan->data) : 0;
    ctl_write(stderr, slice_of(plan->data, o->is_sure ? plan->size : list_size));
    if (o->is_sure)
        (void)fputc('\n', stderr);
    bytes_put_text(plan, " Continue?");
    bytes_put_u8(plan, 0);
    return ctl_confirm(o, (const char *)plan->data + list_size);
}

static enum ctl_exit
await_restart(const struct options *o)
{
    struct options plain = control_plain_options(o);
    uint64_t until_ms = now_monotonic_ms() + START_MS;
    bool is_serving = false;
    bool has_failed = false;
    while (!is_serving && !has_failed && now_monotonic_ms() < until_ms) {
        struct control_reply reply = {.exit = CTL_FAILED};
        (void)poll(nullptr, 0, POLL_MS);
        ctl_advanced(o);
        ctl_silence(o, true);
        if (control_request(&plain, WORDS("cluster", "status"), &reply) == CTL_DONE &&
            reply.exit == CTL_DONE) {
            is_serving = reply_bool(&reply.fields, "serving");
            has_failed = !slice_equal_text(reply_text(&reply.fields, "member"), "voter");
        }
        ctl_silence(o, false);
        control_reply_fini(&reply);
    }
    return is_serving ? CTL_DONE
                      : ctl_fail(o, has_failed ? CTL_FAILED : CTL_TIMEOUT,
                                 "the node has not begun to serve: see its log");
}

static void
print_result(const struct options *o, const struct control_reply *reply)
{
    struct bytes text = {};
    const struct slice time = reply_text(&reply->fields, "complete_as_of");
    bytes_printf(&text,
                 "Node %" PRIu64 " is now the only member, and serves clients. Point the clients "
                 "to it, and add two voters.\nRescue the later messages of the old site with "
                 "--since %.*s (docs/operations/standby.md).",
                 reply_u64(&reply->fields, "node"), (int)time.size, (const char *)time.data);
    if (reply_u64(&reply->fields, "missing_messages") > 0)
        bytes_put_text(&text, "\nOmit --since for the queues and topics that lack files, and for "
                              "those topics' subscriptions.");
    ctl_reply(o, slice_of(reply->json.data, reply->json.size), slice_of(text.data, text.size));
    bytes_fini(&text);
}

enum ctl_exit
ctl_recover_standby(const struct options *o)
{
    char index[24];
    struct control_reply plan = {.exit = CTL_FAILED};
    struct control_reply done = {.exit = CTL_FAILED};
    if (o->socket == nullptr && !control_socket_exists(o))
        return ctl_fail(o, CTL_USAGE,
                        "cannot use the control socket of a standby on this machine: run the "
                        "command there as root, or use --socket FILE. A stopped node needs "
                        "--config FILE");
    enum ctl_exit code = request(o, nullptr, &plan);
    if (code == CTL_DONE && !confirm(o, &plan.text))
        code = CTL_USAGE;
    if (code == CTL_DONE) {
        (void)snprintf(index, sizeof index, "%" PRIu64, reply_u64(&plan.fields, "last_index"));
        ctl_advanced(o);
        code = request(o, index, &done);
    }
    if (code == CTL_DONE)
        code = await_restart(o);
    if (code == CTL_DONE)
        print_result(o, &done);
    control_reply_fini(&plan);
    control_reply_fini(&done);
    return code;
}
