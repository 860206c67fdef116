/* Finds client listeners with the command "node ports". Nodes with the same admin port form a group
 * and are assumed to have the same listeners. Any member answers for its group, so a node that is
 * down causes no delay and remains in the result. holdfastctl connects to no host from a reply, so
 * it sends the access key only to hosts that the user has named. */
#include "ctl/transport/listeners.h"

#include "base/minmax.h"
#include "ctl/cli/answer.h"
#include "ctl/transport/https.h"
#include "ctl/transport/socket.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#define PORT_BYTES 24
#define PROBE_SECS 3

enum membership { MEMBER_CONNECTED, MEMBER_DISCONNECTED, MEMBER_NONE, MEMBER_STANDBY };

static bool
next_address(const char **at, struct dial_address *ret_address)
{
    struct slice url;
    return dial_next_url(at, &url) && dial_parse(url, ret_address) == NULL;
}

/* Appends a URL to a list, unless the list is full. */
static void
append_url(char urls[DIAL_URLS_MAX], const char *scheme, const char *host, const char *port)
{
    size_t used = strlen(urls);
    int size = snprintf(urls + used, DIAL_URLS_MAX - used,
                        strchr(host, ':') != NULL ? "%s%s://[%s]:%s" : "%s%s://%s:%s",
                        used > 0 ? "," : "", scheme, host, port);
    if (size < 0 || (size_t)size >= DIAL_URLS_MAX - used)
        urls[used] = '\0';
}

/* Moves the URLs with the same port as the first one from urls to the empty list `group`. */
static void
split_group(char urls[DIAL_URLS_MAX], char group[DIAL_URLS_MAX])
{
    char others[DIAL_URLS_MAX] = "";
    struct dial_address first = {.port = ""};
    struct dial_address a;
    for (const char *at = urls; next_address(&at, &a);) {
        if (group[0] == '\0')
            first = a;
        append_url(strcmp(a.port, first.port) == 0 ? group : others, "https", a.host, a.port);
    }
    memcpy(urls, others, sizeof others);
}

/* Requests the port of a listener from any node of a group. Leaves ret_port unchanged if the node
 * has no such listener. */
static enum ctl_exit
request_port(const struct options *o, const char *group, const char *key, char ret_port[PORT_BYTES])
{
    struct https_target *https = o->state->https;
    const char *all = https->urls;
    struct options plain = control_plain_options(o);
    struct control_reply reply;
    struct json_object object;
    struct slice element;
    https->urls = group;
    https->next_address = 0;
    enum ctl_exit code = control_request(&plain, WORDS("node", "ports"), &reply);
    https->urls = all;
    https->next_address = 0;
    if (code != CTL_DONE)
        return code;
    if (reply.exit != CTL_DONE)
        code = ctl_fail(o, reply.exit, "%.*s", (int)reply.text.size, (const char *)reply.text.data);
    json_object_init(&object);
    for (struct slice rest = reply_array(&reply.fields, "listeners"); reply_next(&rest, &element);)
        if (reply_parse(element, &object) && slice_equal_text(reply_text(&object, "key"), key))
            (void)snprintf(ret_port, PORT_BYTES, "%" PRIu64, reply_u64(&object, "port"));
    json_object_fini(&object);
    control_reply_fini(&reply);
    return code;
}

enum ctl_exit
listeners_find(const struct options *o,
               const char *key,
               const char *scheme,
               char ret_urls[DIAL_URLS_MAX])
{
    char urls[DIAL_URLS_MAX] = "";
    struct dial_address a;
    enum ctl_exit code = CTL_FAILED;
    bool is_leaderless = false;
    struct bytes errors = {0};
    struct options brief = *o;
    bool has_reply = false;
    brief.timeout_secs = min_u64(o->timeout_secs, PROBE_SECS);
    for (const char *at = o->state->https->urls; next_address(&at, &a);)
        append_url(urls, "https", a.host, a.port);
    ret_urls[0] = '\0';
    ctl_silence(o, true);
    while (urls[0] != '\0' && code != CTL_DENIED) { /* Each round removes at least one URL. */
        char group[DIAL_URLS_MAX] = "";
        char port[PORT_BYTES] = "";
        split_group(urls, group);
        /* Only the last chance of a reply is worth the whole timeout. */
        code = request_port(has_reply || urls[0] != '\0' ? &brief : o, group, key, port);
        has_reply |= code == CTL_DONE;
        is_leaderless |= code == CTL_NO_LEADER;
        bytes_printf(&errors, "%s%s", errors.size > 0 ? HTTPS_SEPARATOR : "", o->state->silenced);
        for (const char *at = group; port[0] != '\0' && next_address(&at, &a);)
            append_url(ret_urls, scheme, a.host, port);
    }
    ctl_silence(o, false);
    code = has_reply ? CTL_DONE
                     : ctl_fail(o, is_leaderless && code != CTL_DENIED ? CTL_NO_LEADER : code,
                                "%.*s", (int)errors.size, (const char *)errors.data);
    bytes_fini(&errors);
    return code;
}

static bool
has_url(const char *urls, struct slice url)
{
    struct slice listed;
    while (dial_next_url(&urls, &listed))
        if (slice_equal(listed, url))
            return true;
    return false;
}

/* Appends the URL of each HOST:PORT in the JSON array `addresses` that urls lacks. */
static void
append_missing(char urls[DIAL_URLS_MAX], const char *scheme, struct slice addresses)
{
    struct slice element;
    while (reply_next(&addresses, &element) && element.size >= 2) {
        char url[DIAL_URLS_MAX];
        size_t used = strlen(urls);
        /* An address needs no escapes, so it is the text between the quotes. */
        (void)snprintf(url, sizeof url, "%s://%.*s", scheme, (int)element.size - 2,
                       (const char *)element.data + 1);
        size_t size = strlen(url);
        if (has_url(urls, slice_from_text(url)) || used + 1 + size >= DIAL_URLS_MAX)
            continue;
        if (used > 0)
            urls[used++] = ',';
        memcpy(urls + used, url, size + 1);
    }
}

enum ctl_exit
listeners_find_for_clients(const struct options *o,
                           const char *key,
                           const char *scheme,
                           char ret_urls[DIAL_URLS_MAX])
{
    const char *at = o->state->https->urls;
    struct options plain = control_plain_options(o);
    struct dial_address first;
    struct control_reply reply;
    struct json_object listener;
    struct slice element;
    enum ctl_exit code = listeners_find(o, key, scheme, ret_urls);
    if (code != CTL_DONE || ret_urls[0] == '\0' || !next_address(&at, &first))
        return code;
    code = control_request(&plain, WORDS("node", "ports", first.host), &reply);
    if (code != CTL_DONE)
        return code;
    json_object_init(&listener);
    for (struct slice rest = reply_array(&reply.fields, "listeners");
         reply_next(&rest, &element);) {
        if (!reply_parse(element, &listener) ||
            !slice_equal_text(reply_text(&listener, "key"), key))
            continue;
        if (reply_text(&reply.fields, "client_host").size > 0)
            ret_urls[0] = '\0';
        append_missing(ret_urls, scheme, reply_array(&listener, "addresses"));
    }
    json_object_fini(&listener);
    control_reply_fini(&reply);
    return CTL_DONE;
}

/* `members` is the array from "cluster members". Several members can have the same host. */
static enum membership
find_membership(struct slice members, const char *host)
{
    enum membership found = MEMBER_NONE;
    struct json_object member;
    struct slice element;
    json_object_init(&member);
    while (found != MEMBER_CONNECTED && reply_next(&members, &element)) {
        char url[DIAL_URLS_MAX];
        struct dial_address a;
        (void)reply_parse(element, &member);
        struct slice address = reply_text(&member, "address");
        (void)snprintf(url, sizeof url, "https://%.*s", (int)address.size,
                       (const char *)address.data);
        if (dial_parse(slice_from_text(url), &a) != NULL || strcasecmp(a.host, host) != 0)
            continue;
        if (!slice_equal_text(reply_text(&member, "role"), "standby"))
            found = reply_bool(&member, "connected") ? MEMBER_CONNECTED : MEMBER_DISCONNECTED;
        else if (found == MEMBER_NONE)
            found = MEMBER_STANDBY;
    }
    json_object_fini(&member);
    return found;
}

/* A host that is no member can be a load balancer, or another name of a member. */
static bool
is_answering(const struct options *o, const struct dial_address *a)
{
    char url[DIAL_URLS_MAX] = "";
    char port[PORT_BYTES] = "";
    struct options brief = *o;
    brief.timeout_secs = PROBE_SECS;
    append_url(url, "https", a->host, a->port);
    ctl_silence(o, true);
    enum ctl_exit code = request_port(&brief, url, "admin-listen", port);
    ctl_silence(o, false);
    return code == CTL_DONE;
}

static void
select_nodes(const struct options *o, struct slice members, char ret_urls[DIAL_URLS_MAX])
{
    char omitted[DIAL_URLS_MAX] = "";
    struct dial_address a;
    for (enum membership wanted = MEMBER_CONNECTED; wanted <= MEMBER_NONE; wanted++)
        for (const char *at = o->state->https->urls; next_address(&at, &a);)
            if (find_membership(members, a.host) == wanted)
                append_url(wanted != MEMBER_NONE || is_answering(o, &a) ? ret_urls : omitted,
                           "https", a.host, a.port);
    if (omitted[0] != '\0' && ret_urls[0] != '\0')
        ctl_note(o,
                 "omitting %s, because no member has that host and it does not answer: list the "
                 "current nodes with 'holdfastctl context set NAME --url URL,...'",
                 omitted);
}

void
listeners_select_nodes(const struct options *o, char ret_urls[DIAL_URLS_MAX])
{
    const char *all = o->state->https->urls;
    struct options plain = control_plain_options(o);
    struct control_reply reply = {.exit = CTL_FAILED};
    ret_urls[0] = '\0';
    ctl_silence(o, true);
    bool has_reply = strchr(all, ',') != NULL &&
                     control_request(&plain, WORDS("cluster", "members"), &reply) == CTL_DONE;
    ctl_silence(o, false);
    if (has_reply && reply.exit == CTL_DONE)
        select_nodes(o, reply_array(&reply.fields, "members"), ret_urls);
    if (ret_urls[0] == '\0')
        (void)snprintf(ret_urls, DIAL_URLS_MAX, "%s", all);
    o->state->https->next_address = 0;
    control_reply_fini(&reply);
}
