/* Words the question of `cluster recover`. */
#include "backup/recovery_plan.h"

#include "base/text/calendar.h"
#include "store/disk/complete_dir.h"

/* Names the newest complete copy that a standby has kept in `dir`, if there is one. */
static void
put_complete_copy(const char *dir, struct bytes *out)
{
    char name[COMPLETE_DIR_NAME_BYTES];
    uint64_t as_of_ms = complete_dir_find(dir);
    if (as_of_ms == 0)
        return;
    complete_dir_name(as_of_ms, name);
    bytes_printf(out,
                 "Its last complete copy stays in %s/%s, from which 'holdfastctl data backup' "
                 "rescues the older messages.\n",
                 dir, name);
}

void
recovery_plan_describe(struct recovery_plan *plan,
                       const struct data_files *files,
                       const struct state *s,
                       const char *subject,
                       struct bytes *out)
{
    struct bytes lines = {};
    if (s != nullptr)
        plan->missing = data_files_list_missing(files, s, &lines);
    bytes_printf(out, lines.size == 0 ? "This %s is complete as of " : "This %s has the log up to ",
                 subject);
    calendar_put(out, plan->point.complete_ms);
    if (lines.size == 0) {
        bytes_put_text(out, ". ");
    } else {
        bytes_put_text(out, ", but it lacks the files of these messages:\n");
        bytes_put(out, lines.data, lines.size);
        put_complete_copy(files->dir, out);
    }
    bytes_put_text(out, "Later changes will be lost");
    if (plan->point.complete_ms < plan->point.time_ms) {
        bytes_put_text(out, ", except for those up to ");
        calendar_put(out, plan->point.time_ms);
        bytes_printf(out, " that this %s has. A rescue can repeat their messages", subject);
    }
    bytes_put_u8(out, '.');
    bytes_fini(&lines);
}

void
recovery_plan_put_json(const struct recovery_plan *plan, struct json_writer *w)
{
    struct bytes time = {};
    calendar_put(&time, plan->point.complete_ms);
    bytes_put_u8(&time, 0);
    json_put_u64(w, "last_index", plan->point.index);
    json_put_string(w, "complete_as_of", (const char *)time.data);
    json_put_u64(w, "complete_as_of_ms", plan->point.complete_ms);
    json_put_u64(w, "missing_segments", plan->missing.segments[STORE_BACKLOG]);
    json_put_u64(w, "missing_archive_segments", plan->missing.segments[STORE_ARCHIVE]);
    json_put_u64(w, "missing_messages", plan->missing.messages);
    bytes_fini(&time);
}
