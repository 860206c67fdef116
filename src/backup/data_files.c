/* Keeps a tail for each segment that the log appends to, and joins it with the start of the file. */
#include "backup/data_files.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/text/plural.h"
#include "queue/backlog/backlog.h"
#include "store/disk/dir.h"
#include "store/listing.h"

#include <inttypes.h>
#include <string.h>

#define NAMED_FILES 3 /* The number of missing files that a queue's line names. */

struct tail {
    struct tree_node in_tails;
    struct segment_name name;
    uint32_t offset; /* The offset of `bytes` in the segment. */
    struct bytes bytes;
};

/* --- Tails --- */

static struct tail *
tail_of(const struct tree_node *node)
{
    return node == nullptr ? nullptr : CONTAINER_OF(node, struct tail, in_tails);
}

static int
compare_name(const void *key, const struct tree_node *node)
{
    return segment_name_compare(*(const struct segment_name *)key, tail_of(node)->name);
}

static int
compare_tails(const struct tree_node *a, const struct tree_node *b)
{
    return compare_name(&tail_of(a)->name, b);
}

static struct tail *
find_tail(const struct data_files *f, enum store_kind kind, struct segment_name name)
{
    return tail_of(tree_find(&f->tails[kind], &name, compare_name));
}

static void
free_tail(struct tree *tails, struct tail *t)
{
    tree_remove(tails, &t->in_tails);
    bytes_fini(&t->bytes);
    mem_free(t);
}

static void
append(struct data_files *f,
       enum store_kind kind,
       struct segment_name name,
       uint32_t offset,
       struct slice bytes)
{
    struct tail *t = find_tail(f, kind, name);
    if (t == nullptr) {
        t = mem_calloc(1, sizeof *t);
        t->name = name;
        tree_insert(&f->tails[kind], &t->in_tails);
    }
    if (offset != t->offset + t->bytes.size) {
        t->offset = offset;
        bytes_clear(&t->bytes);
    }
    bytes_put_slice(&t->bytes, bytes);
}

static void
change_cb(void *ctx, const struct backlog_change *change)
{
    struct data_files *f = ctx;
    const struct segment_name name = {change->queue, change->segment};
    struct tail *t = find_tail(f, STORE_BACKLOG, name);
    if (change->bytes != nullptr)
        append(f, STORE_BACKLOG, name, change->offset, blob_slice(change->bytes));
    else if (t != nullptr)
        free_tail(&f->tails[STORE_BACKLOG], t);
}

void
data_files_init(struct data_files *f, const char *dir)
{
    *f = (struct data_files){.dir = dir};
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        tree_init(&f->tails[kind], compare_tails);
}

void
data_files_fini(struct data_files *f)
{
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        while (f->tails[kind].count > 0)
            free_tail(&f->tails[kind], tail_of(tree_first(&f->tails[kind])));
}

void
data_files_apply(struct data_files *f, struct state *s, uint64_t index, struct slice entry)
{
    struct entry_reader reader;
    struct archived_record record;
    s->backlog_cb = change_cb;
    s->backlog_ctx = f;
    state_apply(s, index, entry);
    s->backlog_cb = nullptr;
    if (!s->has_had_topic || entry_open(&reader, entry) != ST_OK)
        return;
    while (entry_next_archived(&reader, &record))
        append(f, STORE_ARCHIVE, (struct segment_name){record.topic, record.location.segment},
               record.location.offset, record.encoded);
}

/* --- Reading --- */

/* Returns the tail that ends the segment, or NULL. */
static const struct tail *
ending_tail(const struct data_files *f, enum store_kind kind, const struct listed_segment *s)
{
    const struct tail *t = find_tail(f, kind, s->name);
    return t != nullptr && t->offset + t->bytes.size == s->size_bytes ? t : nullptr;
}

/* Reads the segment from its file in `dir`, and its end from t unless that is NULL. */
static bool
read_from(const char *dir,
          enum store_kind kind,
          const struct listed_segment *s,
          const struct tail *t,
          struct bytes *out)
{
    const struct store_files files = store_dir(dir, kind);
    uint32_t size = t != nullptr ? t->offset : s->size_bytes;
    bytes_clear(out);
    if (size > 0 && files.read(files.ctx, s->name, 0, size, bytes_extend(out, size)) != ST_OK)
        return false;
    if (t != nullptr)
        bytes_put(out, t->bytes.data, t->bytes.size);
    return crc32c(0, out->data, out->size) == s->crc;
}

bool
data_files_read(const struct data_files *f,
                enum store_kind kind,
                const struct listed_segment *s,
                struct bytes *out)
{
    const struct tail *t = ending_tail(f, kind, s);
    /* The file alone can be intact although a body in the log is damaged. */
    return read_from(f->dir, kind, s, t, out) ||
           (t != nullptr && read_from(f->dir, kind, s, nullptr, out)) ||
           (f->spare_dir != nullptr && read_from(f->spare_dir, kind, s, t, out));
}

bool
data_files_has(const struct data_files *f, enum store_kind kind, const struct listed_segment *s)
{
    const struct store_files files = store_dir(f->dir, kind);
    const struct tail *t = ending_tail(f, kind, s);
    uint32_t size = t != nullptr ? t->offset : s->size_bytes;
    if (size == 0 ||
        (files.size(files.ctx, s->name) >= size && !files.is_incomplete(files.ctx, s->name)))
        return true;
    struct bytes contents = {};
    bool is_intact = data_files_read(f, kind, s, &contents);
    bytes_fini(&contents);
    return is_intact;
}

/* --- Missing files --- */

struct missing_line {
    uint32_t files;
    uint64_t messages;
    struct bytes names;
};

static void
note_if_missing(const struct data_files *f,
                enum store_kind kind,
                struct listed_segment s,
                uint32_t messages,
                struct missing_line *line)
{
    char file[SEGMENT_FILE_BYTES];
    if (data_files_has(f, kind, &s))
        return;
    line->messages += messages;
    segment_name_format(s.name, file);
    if (++line->files <= NAMED_FILES)
        bytes_printf(&line->names, "%s%s/%s", line->files > 1 ? ", " : "", store_kind_name(kind),
                     file);
}

struct missing_files
data_files_list_missing(const struct data_files *f, const struct state *s, struct bytes *out)
{
    struct missing_files missing = {};
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        struct missing_line line = {};
        for (const struct backlog_segment *g = backlog_file_after(q, 0); g != nullptr;
             g = backlog_file_after(q, g->id))
            note_if_missing(f, STORE_BACKLOG, backlog_listed(g), backlog_message_count(g), &line);
        uint32_t backlog_files = line.files;
        for (uint32_t i = 0; q->topic != nullptr && i < q->topic->count; i++)
            note_if_missing(f, STORE_ARCHIVE, archive_listed(q, &q->topic->segments[i]),
                            q->topic->segments[i].count, &line);
        missing.segments[STORE_BACKLOG] += backlog_files;
        missing.segments[STORE_ARCHIVE] += line.files - backlog_files;
        missing.messages += line.messages;
        if (line.messages > 0) {
            bytes_printf(out, "  %s %s: %" PRIu64 " message%s in %.*s",
                         q->topic != nullptr ? "topic" : "queue", name_plain_text(q->name),
                         line.messages, plural(line.messages), (int)line.names.size,
                         (const char *)line.names.data);
            if (line.files > NAMED_FILES)
                bytes_printf(out, " and %u more", line.files - NAMED_FILES);
            bytes_put_u8(out, '\n');
        }
        bytes_fini(&line.names);
    }
    if (missing.messages > 0)
        bytes_printf(out,
                     "Deliveries stop at those messages until you copy the files from another "
                     "node's disk into %s, or give them up with 'holdfastctl backlog drop' or "
                     "'holdfastctl archive drop'.\n",
                     f->dir);
    return missing;
}
