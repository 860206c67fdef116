/* Formats the reports that the nodes exchange about their segment stores. */
#include "admin/commands/storage/store_status.h"

#include "replica/storage.h"

#include <inttypes.h>

static void
put_node(struct bytes *text, struct json_writer *w, uint64_t id, const struct store_report *report)
{
    json_object_begin(w, NULL);
    json_put_u64(w, "node", id);
    json_put_bool(w, "reported", report != NULL);
    bytes_printf(text, "node %" PRIu64 ": ", id);
    if (report == NULL) {
        bytes_put_text(text, "no report received\n");
    } else {
        json_put_u64(w, "file_bytes", report->file_bytes);
        json_put_u64(w, "capacity_bytes", report->capacity_bytes);
        json_put_u64(w, "suspect", report->suspect);
        json_put_u64(w, "missing", report->missing);
        json_put_u64(w, "lost", report->lost);
        bytes_printf(text,
                     "%" PRIu64 " bytes, capacity %" PRIu64 "; segments suspect: %" PRIu64
                     ", missing: %" PRIu64 ", lost: %" PRIu64 "\n",
                     report->file_bytes, report->capacity_bytes, report->suspect, report->missing,
                     report->lost);
    }
    json_object_end(w);
}

void
store_status_put_nodes(struct command *command,
                       struct json_writer *w,
                       enum store_kind kind,
                       bool is_used)
{
    struct replica *r = command->node->replica;
    struct rlog_members members = {.count = 0};
    if (is_used)
        rlog_get_members(replica_rlog(r), &members);
    json_array_begin(w, "nodes");
    for (uint32_t i = 0; i < members.count; i++)
        put_node(&command->text, w, members.members[i].id,
                 storage_report(r, kind, members.members[i].id));
    json_array_end(w);
}
