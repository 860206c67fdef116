/* Runs the two searches around the change of an access key. */
#include "admin/commands/key_change.h"

#include "admin/authz.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "base/text/plural.h"
#include "broker/lifecycle/grants.h"
#include "broker/tenant/access.h"
#include "queue/tenant/access.h"

#include <inttypes.h>
#include <string.h>

#define NOTE_NAMES_MAX 10

struct key_change {
    bool is_preparing; /* True while the first search waits for its next turn. */
    bool is_new;       /* True if the key does not exist yet. */
    bool is_relevant;  /* False if no search is needed. */
    bool needs_choice; /* True if an affected route makes the command fail. */
    bool is_dry_run;
    bool unbinds;
    void (*done_cb)(struct command *command);
    struct grants_search search;
};

static void
begin(struct key_change *c,
      const struct command *command,
      struct slice id,
      const struct slice *rules)
{
    const struct options *o = &command->options;
    const struct stored_access *old = access_find(command_state(command), id);
    struct record_access key = {.id = id, .rules = slice_from_text("")};
    struct grants_search *search = &c->search;
    memset(c, 0, sizeof *c);
    if (id.size == 0 || id.size > LIMIT_ACCESS_ID_BYTES)
        return;
    c->is_new = old == NULL && rules != NULL;
    if (old != NULL && rules != NULL && rules->size > 0)
        key.rules = *rules;
    access_fill_key(&search->before, old != NULL ? &old->fields : &key);
    access_fill_key(&search->after, &key);
    search->after.quotas.is_exempt =
        (access_permissions(&search->after, slice_from_text(ALL_NAMES)) & ACCESS_ADMIN) != 0;
    /* The command will reject invalid rules. */
    c->is_relevant = c->is_new ? !o->is_forced
                               : rules == NULL || (search->after.rule_count > 0 &&
                                                   !slice_equal(key.rules, old->fields.rules));
    c->needs_choice = !c->is_new && rules != NULL && !o->is_unbind && !o->keeps_routes;
    c->is_dry_run = o->is_dry_run;
    c->unbinds = o->is_unbind;
    search->removes = o->is_unbind && !o->is_dry_run && !c->is_new;
    search->lists_rest = c->is_new || c->needs_choice || o->is_dry_run;
    /* A deletion or expiry must not wait for a search, and can be repeated afterwards. */
    c->is_preparing = c->is_relevant && (search->lists_rest || (search->removes && rules != NULL));
}

struct key_change *
key_change_prepare(struct command *command, struct slice id, const struct slice *rules)
{
    if (command->context == NULL)
        command->context = mem_calloc(1, sizeof(struct key_change));
    struct key_change *c = command->context;
    if (!c->is_preparing)
        begin(c, command, id, rules);
    if (c->is_preparing && !grants_search_step(command_broker(command), &c->search))
        return NULL;
    c->is_preparing = false;
    return c;
}

bool
key_change_check(const struct key_change *c, struct command *command)
{
    const struct access_key *key = &c->search.before;
    struct bytes list = {0};
    if (c->is_new ? c->search.schedules == 0 : !key_change_has_unseen(c))
        return true;
    for (uint32_t i = 0; i < c->search.listed_count && list.size < 200; i++) {
        const struct dependent *d = &c->search.listed[i];
        if (d->is_schedule == c->is_new)
            bytes_printf(&list, "; the %s %s -> %s", d->kind, d->source, d->destination);
    }
    bytes_put_u8(&list, 0);
    uint64_t count = c->is_new ? c->search.schedules : c->search.kept;
    if (c->is_new)
        command_fail(command, EXIT_REFUSED,
                     "the key '%.*s' could resume %" PRIu64 " schedule%s of an earlier key of that "
                     "name: choose another name, or use --force after you have reviewed "
                     "'schedule list'%s",
                     (int)key->id_size, key->id, count, plural(count), (const char *)list.data);
    else
        command_fail(command, EXIT_REFUSED,
                     "the new rules of the key '%.*s' lack a permission with which it has created "
                     "%" PRIu64 " route%s: add --unbind to remove routes, or --keep-routes to let "
                     "them continue%s",
                     (int)key->id_size, key->id, count, plural(count), (const char *)list.data);
    bytes_fini(&list);
    return false;
}

bool
key_change_search_again(struct command *command)
{
    struct key_change *c = command->context;
    if (!c->is_relevant || c->is_new || c->is_dry_run)
        return true;
    if (c->search.next == 0 && c->needs_choice)
        c->search.schedules = c->search.listed_count = 0; /* They are found again. */
    c->search.lists_rest = true;
    c->is_relevant = !grants_search_step(command_broker(command), &c->search);
    return !c->is_relevant;
}

static void
continue_cb(struct command *command)
{
    struct key_change *c = command->context;
    bool is_done = key_change_search_again(command);
    command->then_cb = is_done ? NULL : continue_cb;
    if (is_done)
        c->done_cb(command);
    else
        command_reply(command);
}

void
key_change_finish(struct command *command, void (*done_cb)(struct command *command))
{
    ((struct key_change *)command->context)->done_cb = done_cb;
    continue_cb(command);
}

bool
key_change_has_unseen(const struct key_change *c)
{
    return c->needs_choice && c->search.kept > 0;
}

bool
key_change_has_results(const struct key_change *c)
{
    return !c->is_new && c->search.listed_count > 0;
}

static const char *
outcome_of(const struct key_change *c, const struct dependent *d)
{
    if (d->is_schedule)
        return "stopped";
    return d->is_removed || (c->is_dry_run && c->unbinds) ? "removed" : "kept";
}

void
key_change_print(const struct key_change *c, struct bytes *text)
{
    const struct grants_search *search = &c->search;
    for (const struct dependent *d = search->listed; d < search->listed + search->listed_count; d++)
        bytes_printf(text, "\n%s: the %s %s -> %s", outcome_of(c, d), d->kind, d->source,
                     d->destination);
    if (search->kept + search->removed + search->schedules > search->listed_count)
        bytes_printf(text,
                     "\nand more; in total, routes kept: %" PRIu64 ", routes removed: %" PRIu64
                     ", schedules stopped: %" PRIu64,
                     search->kept, search->removed, search->schedules);
    if (search->kept > 0 && c->unbinds && !c->is_dry_run)
        bytes_put_text(text, "\nA route cannot be removed while a move or restore involves it.");
    if (c->unbinds && (search->removed > 0 || (c->is_dry_run && search->kept > 0)))
        bytes_put_text(text, "\nA queue that loses its dead-letter exchange keeps its messages "
                             "instead of expiring or dropping them.");
    if (search->schedules > 0)
        bytes_put_text(text, "\nA schedule continues when another key declares or resumes it.");
}

static void
put_sentence(const struct key_change *c, bool of_schedules, struct bytes *text)
{
    const struct grants_search *search = &c->search;
    const uint64_t total = of_schedules ? search->schedules : search->kept;
    uint64_t named = 0;
    if (total == 0)
        return;
    bytes_printf(text, "%sIts %" PRIu64 " %s%s will %s", text->size > 0 ? " " : "", total,
                 of_schedules ? "schedule" : "route", plural(total),
                 of_schedules ? "stop"
                 : c->unbinds ? "be removed"
                              : "continue");
    for (const struct dependent *d = search->listed; d < search->listed + search->listed_count; d++)
        if (d->is_schedule == of_schedules && named < NOTE_NAMES_MAX)
            bytes_printf(text, "%s the %s %s -> %s", named++ > 0 ? "," : ":", d->kind, d->source,
                         d->destination);
    bytes_put_text(text, named > 0 && named < total ? " and others." : ".");
}

void
key_change_put_note(const struct key_change *c, struct json_writer *w)
{
    struct bytes text = {0};
    put_sentence(c, true, &text);
    put_sentence(c, false, &text);
    if (text.size > 0)
        json_put_text(w, "sources_note", slice_of(text.data, text.size));
    bytes_fini(&text);
}

void
key_change_put(const struct key_change *c, struct json_writer *w)
{
    const struct grants_search *search = &c->search;
    json_put_u64(w, "routes_kept", search->kept);
    json_put_u64(w, "routes_removed", search->removed);
    json_put_u64(w, "schedules_stopped", search->schedules);
    json_array_begin(w, "dependents");
    for (const struct dependent *d = search->listed; d < search->listed + search->listed_count;
         d++) {
        json_object_begin(w, NULL);
        json_put_string(w, "kind", d->kind);
        json_put_string(w, "source", d->source);
        json_put_string(w, "destination", d->destination);
        json_put_string(w, "outcome", outcome_of(c, d));
        json_object_end(w);
    }
    json_array_end(w);
}
