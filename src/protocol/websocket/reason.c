/* Builds the base protocol's texts for its failure codes. The texts are meant for
 * people and may change. Programs should use the code. */
#include "protocol/websocket/reason.h"

#include "base/json/json.h"
#include "base/text/calendar.h"
#include "protocol/websocket/reply.h"

const char *
reason_setting_name(enum setting_id id)
{
    return id < SETTING_BASE_COUNT ? setting_info(id)->name : "messages-memory-used";
}

/* Appends a time in the form "2026-11-30T12:00:00Z". */
static void
put_time(struct bytes *out, uint64_t secs)
{
    struct calendar_time t = calendar_time_of(secs);
    bytes_printf(out, "%04u-%02u-%02uT%02u:%02u:%02uZ", t.year, t.month, t.day, t.hour, t.minute,
                 t.second);
}

static bool
is_command(const struct request *r, enum admin_command command)
{
    return r->rpc.kind == RPC_ADMIN && r->admin->command == command;
}

static bool
is_bulk(const struct request *r)
{
    return is_command(r, ADMIN_REDRIVE) || is_command(r, ADMIN_PURGE);
}

static void
put_setting_range(const struct reply *reply, struct bytes *out)
{
    if (reply->setting >= SETTING_BASE_COUNT)
        return;
    const struct setting_info *info = setting_info(reply->setting);
    bytes_printf(out, "Invalid %s. Must be between %llu and %llu.", info->name,
                 (unsigned long long)info->min, (unsigned long long)info->max);
}

/* Explains why the access key of a login does not allow its role. */
static void
put_denied_role(enum login_role role, struct bytes *out)
{
    if (role == ROLE_PUBLISHER)
        bytes_put_text(out, "The access key lacks the publish permission on this queue or topic.");
    else if (role == ROLE_SUBSCRIBER)
        bytes_put_text(out,
                       "The access key lacks the consume permission on this queue. For a "
                       "subscription's dead letters (NAME.dlq), it needs the manage permission.");
}

static void
put_invalid_command(const struct request *request, struct bytes *out)
{
    if (request->reply.number != 0)
        bytes_put_text(out, "Invalid command (cmd). A connection to a queue accepts no "
                            "two-word commands. Use holdfastctl or the admin port.");
    else if (is_command(request, ADMIN_ADDMSG))
        bytes_printf(out,
                     "Invalid command. The field '%s' is unknown. The options of addmsg include "
                     "publisherkey, dedupid, jobid, delay, deliverat and ttl.",
                     request->admin->unknown_field);
    else if (is_bulk(request))
        bytes_printf(out,
                     "Invalid command. The field '%s' is unknown, so nothing was changed. The "
                     "options are after, publisherkey, match, attribute, reason, older and dryrun.",
                     request->admin->unknown_field);
}

void
reason_put(const struct request *request, struct bytes *out)
{
    const struct reply *reply = &request->reply;
    size_t before = out->size;
    char text[FAILURE_TEXT_BYTES];
    switch (reply->code) {
    case FAILURE_JSON:
        if (reply->number != 0)
            bytes_put_text(out, "The binary message is not a valid batch for this role, or it has "
                                "more than 1024 entries or 256 KiB.");
        else
            bytes_printf(
                out,
                "Invalid json. A request is an object without duplicate fields, and has at "
                "most %d fields and %d levels of nesting.",
                JSON_MEMBERS_MAX, JSON_DEPTH_MAX);
        break;
    case FAILURE_COMMAND:
        put_invalid_command(request, out);
        break;
    case FAILURE_ACKS:
        bytes_printf(out, "%s The only other fields are publish and context.",
                     failure_text(FAILURE_ACKS));
        break;
    case FAILURE_PUBLISH_LIST:
        bytes_printf(out,
                     "%s Their other fields must be those of a publish, such as body and delay.",
                     failure_text(FAILURE_PUBLISH_LIST));
        break;
    case FAILURE_NO_DATA:
        bytes_put_text(out, "Invalid date, don't have data before ");
        put_time(out, reply->number / 1000);
        bytes_put_text(out, ".");
        break;
    case FAILURE_FLAG:
        bytes_put_text(out, is_command(request, ADMIN_GETUSAGE) ? "Invalid totals, "
                            : is_command(request, ADMIN_ADDMSG) ? "Invalid extended, "
                                                                : "Invalid average, ");
        bytes_put_text(out, reply->number == 0 ? "not specified." : "must be boolean.");
        break;
    case FAILURE_COUNT:
        if (reply->number != 0)
            bytes_printf(out, "Count must be a value between 1 and %d (both inclusive).",
                         is_bulk(request) ? LIMIT_BULK_MESSAGES : LIMIT_LIST_COUNT);
        break;
    case FAILURE_SETTING:
        put_setting_range(reply, out);
        break;
    case FAILURE_READ_ONLY:
        bytes_printf(out, "Read only parameter %s specified.", reason_setting_name(reply->setting));
        break;
    case FAILURE_DENIED:
        if (request->rpc.kind == RPC_LOGIN)
            put_denied_role(request->login->role, out);
        else if (request->rpc.kind == RPC_TRANSACTION)
            bytes_put_text(out, "Cannot publish: the subscriber must log in with an "
                                "access key that has the publish permission on the "
                                "destination. A queue password is not sufficient.");
        break;
    default:
        break;
    }
    if (out->size == before)
        bytes_put_text(out, failure_describe(reply->code, &reply->late, text));
}
