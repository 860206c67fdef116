/* Implements the archive commands. "status" and "drop" read no files. "verify" and
 * "find" read this node's segment files through archive_scan.h. */
#include "broker/topic/archive.h"
#include "admin/args.h"
#include "admin/commands/storage/archive_scan.h"
#include "admin/commands/storage/store_status.h"
#include "admin/commands/table.h"
#include "admin/page.h"
#include "base/mem.h"
#include "base/text/plural.h"
#include "base/text/text.h"
#include "broker/core/time_offset.h"
#include "protocol/content/description.h"
#include "queue/import.h"
#include "queue/topic/envelope.h"
#include "queue/topic/shared.h"
#include "queue/topic/topic.h"
#include "replica/storage.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void
put_topic(struct bytes *text, struct json_writer *w, const struct queue *q)
{
    const struct topic *t = q->topic;
    uint64_t messages = 0;
    for (uint32_t i = t->first; i < t->count; i++)
        messages += t->segments[i].count;
    json_object_begin(w, NULL);
    json_put_string(w, "topic", name_plain_text(q->name));
    json_put_u64(w, "number", q->number);
    json_put_u64(w, "messages", messages);
    json_put_u64(w, "bytes", topic_archive_bytes(t));
    json_put_u64(w, "segments", t->count - t->first);
    json_put_u64(w, "since_ms", t->since_ms);
    json_object_end(w);
    bytes_printf(text,
                 "topic %s (number %" PRIu64 "): %" PRIu64 " message%s since %s, %" PRIu64
                 " bytes in %u segment%s\n",
                 name_plain_text(q->name), q->number, messages, plural(messages),
                 command_time(t->since_ms).text, topic_archive_bytes(t), t->count - t->first,
                 plural(t->count - t->first));
}

static void
list_topic(struct page *p, const struct name_entry *e)
{
    if (!topic_is_default_exchange(e->queue) && page_add(p, e->part))
        put_topic(&p->command->text, &p->w, e->queue);
}

static void
put_lost(struct command *command, struct json_writer *w, struct segment_name name)
{
    const struct queue *q = state_queue(command_state(command), name.queue);
    const struct archive_segment *s = q == NULL ? NULL : topic_segment_at(q->topic, name.id);
    char file[SEGMENT_FILE_BYTES];
    if (s == NULL)
        return; /* The segment has just been dropped. */
    segment_name_format(name, file);
    json_object_begin(w, NULL);
    json_put_string(w, "topic", name_plain_text(q->name));
    json_put_string(w, "file", file);
    json_put_u64(w, "messages", s->count);
    json_put_u64(w, "first_ms", s->first_ms);
    json_put_u64(w, "last_ms", s->last_ms);
    json_object_end(w);
    bytes_printf(&command->text, "lost: %s, %u message%s of topic %s from %s to %s\n", file,
                 s->count, plural(s->count), name_plain_text(q->name),
                 command_time(s->first_ms).text, command_time(s->last_ms).text);
}

static void
status_cb(void *ctx, struct command *command)
{
    struct replica *r = command->node->replica;
    const struct store_status *status = storage_status(r, STORE_ARCHIVE);
    struct bytes *text = &command->text;
    struct page p = {.command = command, .is_of_topics = true, .rows_cb = list_topic};
    (void)ctx;
    if (!page_write(&p, "topics"))
        return;
    struct json_writer w = p.w;
    size_t rows_bytes = text->size;
    bool has_topics = !page_is_empty_list(&p);
    if (!has_topics)
        bytes_put_text(text, "there are no topics\n");
    store_status_put_nodes(command, &w, STORE_ARCHIVE, has_topics);
    json_array_begin(&w, "lost");
    for (size_t i = 0; i < status->report.lost && i < STORE_LOST_NAMES; i++)
        put_lost(command, &w, status->lost[i]);
    json_array_end(&w);
    json_put_bool(&w, "failing", status->is_failing);
    json_object_end(&w);
    if (status->is_failing)
        bytes_put_text(text,
                       "This node failed to write its archives. See archive.failed in its log, "
                       "fix the cause, and restart the node if this message persists.\n");
    if (status->report.lost > 0)
        bytes_printf(text,
                     "Copy an intact version of each lost file into %s/archive, or drop it and "
                     "all older segments of its topic with: holdfastctl archive drop FILE\n",
                     command->node->config->data_dir);
    if (p.has_more) /* Only the text of the last page describes the nodes. */
        text->size = rows_bytes;
    text->size -= text->size > 0; /* Remove the final newline. */
    command_done(command);
}

void
handle_archive_status(struct command *command)
{
    if (command->options.after != NULL) /* The first page has waited for the disk. */
        status_cb(NULL, command);
    else
        archive_scan_begin(command, &(struct archive_scope){.topic = 0},
                           &(struct archive_scan_callbacks){.reply_cb = status_cb});
}

static void
drop(struct command *command,
     const struct queue *q,
     const struct archive_segment *last,
     bool is_dry)
{
    const struct topic *t = q->topic;
    uint32_t count = 0;
    uint64_t messages = 0;
    for (const struct archive_segment *s = &t->segments[t->first]; s <= last; s++, count++)
        messages += s->count;
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "topic", name_plain_text(q->name));
    json_put_u64(&w, "segments", count);
    json_put_u64(&w, "messages", messages);
    json_put_u64(&w, "last_ms", last->last_ms);
    json_put_bool(&w, "dry_run", is_dry);
    json_object_end(&w);
    bytes_printf(&command->text,
                 "%s %u segment%s of topic %s: %" PRIu64 " message%s, accepted until %s",
                 is_dry ? "would drop" : "dropped", count, plural(count), name_plain_text(q->name),
                 messages, plural(messages), command_time(last->last_ms).text);
    if (!is_dry)
        broker_drop_segments(command_broker(command), q->number, count);
    command_reply(command);
}

void
handle_archive_drop(struct command *command)
{
    struct segment_name name;
    if (!segment_name_parse(command->args[0], &name)) {
        command_fail(command, EXIT_USAGE,
                     "a segment file name is required, as shown by 'archive status'");
        return;
    }
    const struct queue *q = state_queue(command_state(command), name.queue);
    const struct archive_segment *s =
        q == NULL || q->topic == NULL ? NULL : topic_segment_at(q->topic, name.id);
    if (s == NULL || s->start.position != name.id)
        command_fail(command, EXIT_NOT_FOUND, "no topic has a segment %s", command->args[0]);
    else
        drop(command, q, s, command->options.is_dry_run);
}

/* --- Commands that read segment files --- */

#define SHA256_BYTES 32
#define FAULTS_NAMED 4
#define FIND_COUNT   100

/* A reply under construction. It is separate from the command because a stopping node
 * frees the command while a worker thread may still be writing the reply. */
struct draft {
    struct bytes json;
    struct bytes text;
    struct json_writer w; /* Positioned inside the result array. */
    /* Text that names the first FAULTS_NAMED missing or corrupt segments. */
    struct bytes faults;
    uint64_t fault_count;
};

static void
draft_begin(struct draft *d, const struct command *command, const char *array)
{
    json_write_begin(&d->w, &d->json);
    json_object_begin(&d->w, NULL);
    json_put_u64(&d->w, "node", command->node->config->node_id);
    json_array_begin(&d->w, array);
}

/* If the segment was found missing or corrupt, records that fault in the reply and
 * returns true. Returns false if the segment is intact or was dropped. */
static bool
draft_fault(struct draft *d, const struct listed_segment *s, enum segment_finding finding)
{
    char file[SEGMENT_FILE_BYTES];
    if (finding == FOUND_INTACT || finding == FOUND_DROPPED)
        return false;
    segment_name_format(s->name, file);
    if (d->fault_count++ < FAULTS_NAMED)
        bytes_printf(&d->faults, "%s is %s; ", file,
                     finding == FOUND_MISSING ? "missing or truncated" : "corrupt");
    return true;
}

/* Sends the reply, or an error if any segment was missing or corrupt. The caller must
 * have closed the JSON array of results. */
static void
draft_reply(struct draft *d, struct command *command)
{
    if (d->fault_count > 0) {
        command_fail(command, EXIT_FAILED,
                     "%.*smissing or corrupt segments on this node: %" PRIu64
                     ". The node will fetch them from its peers: see 'archive status'",
                     (int)d->faults.size, (const char *)d->faults.data, d->fault_count);
        return;
    }
    json_object_end(&d->w);
    bytes_put(&command->json, d->json.data, d->json.size);
    bytes_put(&command->text, d->text.data, d->text.size);
    command_done(command);
}

static void
draft_fini(struct draft *d)
{
    bytes_fini(&d->json);
    bytes_fini(&d->text);
    bytes_fini(&d->faults);
}

/* --- verify --- */

struct verification {
    struct draft draft;
    struct node *node;
    EVP_MD_CTX *digest; /* The running hash of the current topic. */
    uint64_t size_bytes;
    uint64_t segment_count;
};

static void
must(int result)
{
    if (result != 1)
        abort(); /* SHA-256 fails only if memory is exhausted. */
}

static void
begin_hash(struct verification *v)
{
    must(v->digest != NULL);
    must(EVP_DigestInit_ex(v->digest, EVP_sha256(), NULL));
    v->size_bytes = 0;
}

static void
hash_cb(void *ctx, struct slice bytes)
{
    struct verification *v = ctx;
    must(EVP_DigestUpdate(v->digest, bytes.data, bytes.size));
    v->size_bytes += bytes.size;
    v->segment_count++;
}

static void
put_hash(struct verification *v, const struct queue *q, uint64_t end)
{
    struct json_writer *w = &v->draft.w;
    uint8_t digest[SHA256_BYTES];
    char hex[2 * SHA256_BYTES + 1];
    must(EVP_DigestFinal_ex(v->digest, digest, NULL));
    for (size_t i = 0; i < sizeof digest; i++)
        (void)snprintf(hex + 2 * i, 3, "%02x", digest[i]);
    json_object_begin(w, NULL);
    json_put_string(w, "topic", name_plain_text(q->name));
    json_put_u64(w, "start", end - v->size_bytes);
    json_put_u64(w, "end", end);
    json_put_string(w, "sha256", hex);
    json_object_end(w);
    bytes_printf(&v->draft.text, "%s  %s, bytes %" PRIu64 " to %" PRIu64 "\n", hex,
                 name_plain_text(q->name), end - v->size_bytes, end);
}

static bool
verified_cb(void *ctx, const struct listed_segment *s, enum segment_finding finding, bool is_last)
{
    struct verification *v = ctx;
    const struct queue *q = state_queue(replica_state(v->node->replica), s->name.queue);
    (void)draft_fault(&v->draft, s, finding);
    if (is_last && finding == FOUND_INTACT && q != NULL)
        put_hash(v, q, s->name.id + s->size_bytes);
    if (is_last || finding != FOUND_INTACT)
        begin_hash(v);
    return true;
}

static void
reply_verify_cb(void *ctx, struct command *command)
{
    struct verification *v = ctx;
    json_array_end(&v->draft.w);
    json_put_u64(&v->draft.w, "segments", v->segment_count);
    bytes_printf(&v->draft.text, "node %" PRIu64 ": %" PRIu64 " %s the manifest",
                 v->node->config->node_id, v->segment_count,
                 v->segment_count == 1 ? "segment, which matches" : "segments, all match");
    draft_reply(&v->draft, command);
}

static void
free_verify_cb(void *ctx)
{
    struct verification *v = ctx;
    draft_fini(&v->draft);
    EVP_MD_CTX_free(v->digest);
    mem_free(v);
}

/* Reads the topic and time range from the arguments. On failure, sends an error reply,
 * frees the command and returns false. */
static bool
read_scope(struct command *command, struct archive_scope *ret_scope)
{
    const struct options *o = &command->options;
    const struct queue *q = NULL;
    if (command->args[0] != NULL &&
        (q = command_find(command, KIND_TOPIC, command->args[0])) == NULL)
        return false;
    *ret_scope = (struct archive_scope){.topic = q == NULL ? 0 : q->number};
    if (!command_read_time(command, o->from, &ret_scope->from_ms) ||
        !command_read_time(command, o->to, &ret_scope->before_ms))
        return false;
    if (o->to == NULL || ret_scope->from_ms < ret_scope->before_ms) {
        ret_scope->from_ms =
            broker_earliest_timestamp_ms(command_broker(command), ret_scope->from_ms);
        if (q != NULL)
            ret_scope->from_ms = import_earliest_archived_ms(q, ret_scope->from_ms);
        return true;
    }
    command_fail(command, EXIT_USAGE, "--to must be later than --from");
    return false;
}

void
handle_archive_verify(struct command *command)
{
    struct archive_scope scope;
    if (!read_scope(command, &scope))
        return;
    struct verification *v = mem_calloc(1, sizeof *v);
    v->node = command->node;
    v->digest = EVP_MD_CTX_new();
    begin_hash(v);
    draft_begin(&v->draft, command, "topics");
    archive_scan_begin(
        command, &scope,
        &(struct archive_scan_callbacks){hash_cb, verified_cb, reply_verify_cb, free_verify_cb, v});
}

/* --- find --- */

struct search {
    struct draft draft;
    struct archive_scope scope;
    struct bytes key;
    bool has_key;
    uint32_t max;
    uint32_t count;
    /* The page of results starts after the message with this sequence number. A time
     * alone would be ambiguous, because several messages can have the same time. */
    uint64_t after;
    /* The time of the first match that did not fit on the page, or 0 if there is
     * none. */
    uint64_t next_ms;
    uint64_t read_bytes;
};

/* Adds a client-supplied value to the reply. The text form is escaped too, so that it
 * is safe to print on a terminal. */
static void
put_field(struct draft *d, const char *name, struct slice value)
{
    if (value.size == 0 || !utf8_is_valid(value))
        return;
    json_put_text(&d->w, name, value);
    bytes_printf(&d->text, " %s=\"", name);
    json_escape(&d->text, value);
    bytes_put_u8(&d->text, '"');
}

/* Adds the name of the message's task or type, unless it only repeats the kind. */
static void
put_name(struct draft *d, const struct record_publish *p, struct slice kind)
{
    struct blob *blob = message_blob_new(p, false);
    struct description description;
    description_init(&description, &p->id, blob, &p->fields);
    if (!slice_equal(description.name, kind))
        put_field(d, "name", description.name);
    description_fini(&description);
    blob_put(blob);
}

static void
put_message(struct draft *d, const struct record_publish *p)
{
    const struct envelope envelope = envelope_read(p->envelope);
    struct value_text id = command_id(&p->id);
    json_object_begin(&d->w, NULL);
    json_put_string(&d->w, "id", id.text);
    json_put_u64(&d->w, "sequence_number", envelope.sequence);
    json_put_u64(&d->w, "accepted_ms", p->fields.received_ms);
    json_put_u64(&d->w, "body_bytes", p->body.size);
    bytes_printf(&d->text, "%s %s sequence=%" PRIu64 " bytes=%zu",
                 command_time(p->fields.received_ms).text, id.text, envelope.sequence,
                 p->body.size);
    put_name(d, p, envelope.labels.kind);
    put_field(d, "key", p->key);
    put_field(d, "kind", envelope.labels.kind);
    put_field(d, "topic", envelope.labels.subject);
    json_object_end(&d->w);
    bytes_put_u8(&d->text, '\n');
}

static bool
is_match(const struct search *s, const struct record_publish *p)
{
    uint64_t at_ms = p->fields.received_ms;
    return at_ms >= s->scope.from_ms && (s->scope.before_ms == 0 || at_ms < s->scope.before_ms) &&
           (!s->has_key || slice_equal(p->key, slice_of(s->key.data, s->key.size)));
}

static void
search_cb(void *ctx, struct slice bytes)
{
    struct search *s = ctx;
    struct record_publish p;
    s->read_bytes += bytes.size;
    while (topic_read_message(&bytes, &p) == ST_OK) {
        uint64_t sequence = envelope_read(p.envelope).sequence;
        if (sequence <= s->after || topic_is_placeholder(&p) || !is_match(s, &p))
            continue;
        if (s->count == s->max) {
            s->next_ms = p.fields.received_ms;
            return;
        }
        s->count++;
        s->after = sequence;
        put_message(&s->draft, &p);
    }
}

static bool
searched_cb(void *ctx,
            const struct listed_segment *segment,
            enum segment_finding finding,
            bool is_last)
{
    struct search *s = ctx;
    (void)is_last;
    return !draft_fault(&s->draft, segment, finding) && s->next_ms == 0;
}

static void
reply_find_cb(void *ctx, struct command *command)
{
    struct search *s = ctx;
    json_array_end(&s->draft.w);
    json_put_u64(&s->draft.w, "read_bytes", s->read_bytes);
    bytes_printf(&s->draft.text, "%u message%s", s->count, plural(s->count));
    if (s->next_ms != 0) {
        json_put_u64(&s->draft.w, "next_ms", s->next_ms);
        json_put_u64(&s->draft.w, "next_after", s->after);
        bytes_printf(&s->draft.text, "; for the next page, use --from %s --after %" PRIu64,
                     command_time(s->next_ms).text, s->after);
    }
    draft_reply(&s->draft, command);
}

static void
free_find_cb(void *ctx)
{
    struct search *s = ctx;
    draft_fini(&s->draft);
    bytes_fini(&s->key);
    mem_free(s);
}

void
handle_archive_find(struct command *command)
{
    const struct options *o = &command->options;
    struct archive_scope scope;
    if (!read_scope(command, &scope))
        return;
    struct search *s = mem_calloc(1, sizeof *s);
    s->scope = scope;
    s->after = command_integer(o->after);
    s->max = o->count != 0 ? (uint32_t)o->count : FIND_COUNT;
    s->has_key = o->key != NULL;
    if (s->has_key)
        bytes_put_text(&s->key, o->key);
    draft_begin(&s->draft, command, "messages");
    archive_scan_begin(
        command, &scope,
        &(struct archive_scan_callbacks){search_cb, searched_cb, reply_find_cb, free_find_cb, s});
}
