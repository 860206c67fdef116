/* A routing key is a publisher's text, and operators paste the advice into a shell. */
#include "diagnostics/unroutable.h"

#include "base/text/printable.h"
#include "broker/publish/trash/unroutable_report.h"
#include "diagnostics/phrase.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/definition.h"

#include <string.h>

#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.,:/@="

static bool
has_newer_problem(const struct queue *bin, uint64_t now_ms)
{
    for (const struct queue *q = trash_bin_after(bin); q != NULL; q = trash_bin_after(q))
        if (q->bin->notes != NULL && strcmp(q->bin->source_name, bin->bin->source_name) == 0 &&
            unroutable_is_reported(q, now_ms))
            return true;
    return false;
}

const struct queue *
unroutable_next_problem(const struct state *s, const struct queue *after, uint64_t now_ms)
{
    const struct queue *bin = after == NULL ? trash_bin_from(s, 0) : trash_bin_after(after);
    while (bin != NULL && (!unroutable_is_reported(bin, now_ms) || has_newer_problem(bin, now_ms)))
        bin = trash_bin_after(bin);
    return bin;
}

uint32_t
unroutable_count_problems(const struct state *s, uint64_t now_ms)
{
    uint32_t count = 0;
    for (const struct queue *bin = NULL; (bin = unroutable_next_problem(s, bin, now_ms)) != NULL;)
        count++;
    return count;
}

const char *
unroutable_subject(const struct queue *bin, uint64_t *ret_since_ms)
{
    *ret_since_ms = bin_notes(bin)->series_ms;
    return bin->bin->source_name;
}

/* --- Text --- */

static bool
is_plain(struct slice word)
{
    for (size_t i = 0; i < word.size; i++)
        if (word.data[i] == '\0' || strchr(PLAIN_CHARACTERS, word.data[i]) == NULL)
            return false;
    return true;
}

/* Appends one shell word in single quotes. A character that a terminal must not see becomes $'\xNN'. */
static void
put_quoted(struct bytes *out, struct slice word)
{
    bytes_put_u8(out, '\'');
    for (size_t size; word.size > 0; word = slice_after(word, size)) {
        if (word.data[0] == '\'') {
            size = 1;
            bytes_put_text(out, "'\\''");
        } else if (printable_next(word, &size)) {
            bytes_put(out, word.data, size);
        } else {
            bytes_put_text(out, "'$'");
            for (size_t i = 0; i < size; i++)
                bytes_printf(out, "\\x%02x", word.data[i]);
            bytes_put_text(out, "''");
        }
    }
    bytes_put_u8(out, '\'');
}

/* Appends the command that restores the messages with this routing key, or all if it is empty. The
 * command ends the text, because it cannot be enclosed in quotes if it has some itself. */
static void
put_restore(struct bytes *out, const struct queue *bin, struct slice key)
{
    struct bytes filter = {};
    bytes_put_text(&filter, "routing-key=");
    for (size_t i = 0; i < key.size; i++)
        bytes_put(&filter, key.data[i] == ',' ? (const void *)",," : key.data + i,
                  key.data[i] == ',' ? 2 : 1);
    const struct slice word = slice_of(filter.data, filter.size);
    if (key.size == 0) {
        bytes_printf(out, " 'holdfastctl trash restore --bin %s --to QUEUE'.", bin->name);
    } else if (is_plain(word)) {
        bytes_printf(out, " 'holdfastctl trash restore --bin %s --filter %.*s --to QUEUE'.",
                     bin->name, (int)word.size, (const char *)word.data);
    } else {
        bytes_printf(out, ": holdfastctl trash restore --bin %s --filter ", bin->name);
        put_quoted(out, word);
        bytes_put_text(out, " --to QUEUE");
    }
    bytes_fini(&filter);
}

static void
advise_for_exchange(struct problem_text *s, const struct queue *bin, struct slice key)
{
    bytes_put_text(&s->cause, "A publisher has mistyped a queue name or routing key, or the queue "
                              "or its binding is missing. The publisher still gets confirms.");
    bytes_printf(&s->next,
                 "See 'holdfastctl msg list %s'. If such messages need no queue, run 'holdfastctl "
                 "topic set %s expect-drops=yes'. Otherwise fix the cause, and run",
                 bin->name, name_plain_text(bin->bin->source_name));
    /* No argument of a command can have a zero byte. */
    bool is_usable = key.size > 0 && memchr(key.data, '\0', key.size) == NULL &&
                     key.size <= LIMIT_MATCH_BYTES - sizeof "routing-key";
    put_restore(&s->next, bin, is_usable ? key : (struct slice){});
}

static const struct queue *
find_deletion(const struct queue *bin)
{
    BIN_FOREACH (q, bin->state)
        if (q->bin->source == bin->bin->source && bin_awaits_restore(q))
            return q;
    return NULL;
}

static void
advise_for_queue(struct problem_text *s, const struct queue *bin)
{
    const struct queue *deletion = find_deletion(bin);
    bytes_put_text(&s->cause, "They were sent to this queue after it had been deleted. Their "
                              "publishers still get confirms.");
    if (deletion == NULL)
        bytes_printf(&s->next, "Run 'holdfastctl trash restore --bin %s'.", bin->name);
    else
        bytes_printf(&s->next,
                     "To undo the deletion, run 'holdfastctl trash restore --bin %s'. To keep no "
                     "further messages, erase the deleted queue with 'holdfastctl trash delete "
                     "--bin %s'.",
                     deletion->name, deletion->name);
}

void
unroutable_text_init(struct problem_text *s,
                     const struct queue *bin,
                     bool is_readable,
                     uint64_t now_ms)
{
    const struct bin_notes *notes = bin_notes(bin);
    const struct slice key = slice_of(notes->key, is_readable ? notes->key_size : 0);
    *s = (struct problem_text){};
    bytes_printf(&s->text, "The trash has %s in %s",
                 phrase_counted(bin->counts.messages, "unroutable message").text, bin->name);
    if (bin_missed(bin) > 0)
        bytes_printf(&s->text, ", and had no space for %s", phrase_number(bin_missed(bin)).text);
    bytes_printf(&s->text, ". The latest arrived %s ago",
                 phrase_duration(sample_age_ms(notes->unroutable_ms, now_ms)).text);
    if (is_readable) {
        bytes_put_text(&s->text, " with the routing key ");
        put_quoted(&s->text, key);
    }
    bytes_put_u8(&s->text, '.');
    if (name_is_topic(slice_from_text(bin->bin->source_name)))
        advise_for_exchange(s, bin, key);
    else
        advise_for_queue(s, bin);
}
