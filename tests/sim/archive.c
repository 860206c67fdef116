/* A simulated node's archive and backlog, which are the real segment stores on in-memory
 * files. Each store's thread is modelled. It processes jobs after each iteration of the
 * node's event loop, and an fsync keeps it busy for a random time. The backlog is on
 * the same disk as the log, so it is also affected when that disk is stalled, slow, full
 * or failing. The archive shares only the lack of space, FAULT_FREEZE and FAULT_THROTTLE. */
#include "tests/sim/archive.h"

#include "base/io_watch.h"
#include "base/mem.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "store/store.h"
#include "tests/sim/disk.h"
#include "tests/sim/segments.h"
#include "tests/unit/store/memfiles.h"

#include <stdio.h>
#include <string.h>

#define SYNC_US           20000
#define DISTURBED_SYNC_US 1000000
#define READ_US           2000
#define DISTURBED_READ_US 100000
/* The maximum number of background steps between two iterations of the event loop. */
#define STEPS_MAX         16

struct sim_store {
    struct sim_node *node;
    struct memfiles files;
    struct segment_store *store; /* NULL until the first job */
    struct mail_list jobs;
    struct mail_list done;
    uint64_t busy_until_us;
    struct io_watch watch;
};

struct sim_archive {
    struct sim_store stores[STORE_KINDS];
};

static void
give_cb(void *ctx, struct store_job *job)
{
    struct sim_store *a = ctx;
    mail_list_add(&a->done, &job->mail);
}

/* Checks that another node still has a copy if node n has evicted a segment that
 * a subscription needs. */
static void
check_eviction(const struct sim_node *n, const char *fields)
{
    struct sim *s = n->sim;
    char file[SEGMENT_FILE_BYTES];
    struct segment_name name;
    if (sscanf(fields, "file=%s", file) != 1 || !segment_name_parse(file, &name))
        sim_violation(s, "an eviction names no file: %s", fields);
    const struct queue *q = state_queue(replica_state(n->replica), name.queue);
    if (q == NULL || name.id < topic_needed_from(q->topic))
        return;
    for (uint32_t i = 1; i <= s->node_count; i++) {
        const struct sim_archive *other = s->nodes[i].archive;
        for (const struct memfile *f = other == NULL ? NULL
                                                     : other->stores[STORE_ARCHIVE].files.first;
             f != NULL; f = f->next)
            if (segment_name_compare(f->name, name) == 0 && f->bytes.size > 0)
                return;
    }
    sim_violation(s, "topic-retention: node %u evicts the last copy of %s", n->id, file);
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    struct sim_node *n = ((struct sim_store *)ctx)->node;
    sim_log(n->sim, "n%u %s %s", n->id, event, fields);
    if (strcmp(event, "archive.evicted") == 0)
        check_eviction(n, fields);
}

static void
begin_sync(struct sim *s, struct sim_store *a)
{
    uint64_t now_ms = sim_node_now_ms(s);
    uint64_t us =
        sim_range(s, 0, sim_disk_is_disturbed(a->node->disk) ? DISTURBED_SYNC_US : SYNC_US);
    a->busy_until_us = s->now_us + us;
    if (a->files.kind == STORE_BACKLOG && us > SYNC_US)
        s->segments->stalls[s->segments->stall_count++ % MODEL_STALLS] =
            (struct store_stall){now_ms, now_ms + us / 1000};
}

static enum status
write_cb(struct store_location ctx, struct segment_name name, uint32_t offset, struct slice bytes)
{
    struct sim_store *a = CONTAINER_OF(ctx.base, struct sim_store, files);
    enum status status = memfiles_table(&a->files).write(ctx, name, offset, bytes);
    if (status == ST_FULL && a->files.kind == STORE_BACKLOG) {
        struct model_segment *g = segment_model_find(a->node->sim, name.id);
        if (g != NULL)
            g->refused |= (uint8_t)(1u << a->node->id);
    }
    return status;
}

static void
post(void *ctx, struct store_job *job)
{
    struct sim_store *a = ctx;
    struct sim_node *n = a->node;
    struct sim *s = n->sim;
    struct store_files files = memfiles_table(&a->files);
    files.write = write_cb;
    if (a->store == NULL)
        a->store =
            segment_store_new(&files, &(struct segment_store_callbacks){give_cb, event_cb, a});
    mail_list_add(&a->jobs, &job->mail);
    if (a->busy_until_us > s->now_us)
        return;
    uint64_t blocked_us = sim_disk_blocked_until_us(n->disk, 1);
    if (blocked_us > s->now_us) {
        /* Jobs that have already waited are not delayed again. */
        if (a->jobs.first == &job->mail)
            a->busy_until_us = blocked_us;
        return;
    }
    if (job->kind == STORE_JOB_SYNC)
        begin_sync(s, a);
    else if (job->kind == STORE_JOB_READ && a->files.kind == STORE_BACKLOG && sim_chance(s, 300))
        a->busy_until_us =
            s->now_us +
            sim_range(s, 0, s->now_us < n->disk->slow_until_us ? DISTURBED_READ_US : READ_US);
}

static struct mail *
take_all(struct mail_list *mails)
{
    struct mail *first = mails->first;
    *mails = (struct mail_list){0};
    return first;
}

static struct mail *
take(void *ctx, bool is_waiting)
{
    struct sim_store *a = ctx;
    if (is_waiting)
        sim_violation(a->node->sim, "node %u blocks while it waits for its %s", a->node->id,
                      store_kind_name(a->files.kind));
    return take_all(&a->done);
}

struct store_worker
sim_archive_open(struct sim_node *n, enum store_kind kind)
{
    if (n->archive == NULL)
        n->archive = mem_calloc(1, sizeof *n->archive);
    struct sim_store *a = &n->archive->stores[kind];
    a->node = n;
    a->files.kind = kind;
    return (struct store_worker){post, take, a, a->files.first != NULL};
}

/* Clears the node's `refused` bit of each backlog file that has since been completed, so that it
 * excuses nothing in the next period without space. The write that completes a file cannot clear
 * the bit, because the broker may not yet have seen a read that failed just before it. */
static void
clear_refused(const struct sim *s, const struct sim_store *a)
{
    for (const struct memfile *f = a->files.first; f != NULL; f = f->next) {
        struct model_segment *g = segment_model_find(s, f->name.id);
        if (g != NULL && f->bytes.size > 0 && f->bytes.size >= g->committed_bytes &&
            memcmp(f->bytes.data, g->bytes.data, g->committed_bytes) == 0)
            g->refused &= (uint8_t)~(1u << a->node->id);
    }
}

/* Makes the store's disk full while the log's disk is. A disk that has just become full still has
 * space for a few small appends. */
static void
apply_full(struct sim *s, struct sim_store *a)
{
    struct memfiles *files = &a->files;
    if (s->now_us >= a->node->disk->full_until_us) {
        files->total_bytes = 0;
    } else if (files->total_bytes == 0) {
        if (files->kind == STORE_BACKLOG)
            clear_refused(s, a);
        files->other_bytes = 1u << 30;
        files->total_bytes = files->other_bytes + sim_range(s, 0, 2000);
        for (const struct memfile *f = files->first; f != NULL; f = f->next)
            files->total_bytes += f->bytes.size;
    }
}

/* Applies the faults of the log's disk to the backlog files. */
static void
apply_faults(struct sim *s, struct sim_store *a)
{
    const struct sim_disk *d = a->node->disk;
    struct memfiles *files = &a->files;
    if (a->busy_until_us < d->stall_until_us)
        a->busy_until_us = d->stall_until_us;
    /* A node that waits for its backlog may never reach the fsync of the log that ends this
     * fault. */
    files->fails_syncs = a->node->is_failing && !s->is_healed;
    apply_full(s, a);
}

/* Times the wait of the pending jobs as one file operation, and reports it as the server does. */
static void
watch_jobs(struct sim *s, struct sim_store *a)
{
    uint64_t now_ms = sim_node_now_ms(s);
    if (a->jobs.first != NULL && a->watch.since_ms == 0)
        io_watch_begin(&a->watch, now_ms);
    if (a->jobs.first != NULL && s->now_us >= a->busy_until_us) {
        struct mail *mail = a->jobs.first;
        while (mail != NULL && CONTAINER_OF(mail, struct store_job, mail)->kind != STORE_JOB_READ)
            mail = mail->next;
        if (mail != NULL)
            io_watch_end_read(&a->watch, now_ms);
        else
            io_watch_end(&a->watch, now_ms);
    }
    rlog_report_slow(replica_rlog(a->node->replica), io_watch_check(&a->watch, now_ms));
    rlog_report_slow_reads(replica_rlog(a->node->replica), io_watch_take_run(&a->watch));
}

static uint64_t
work(struct sim *s, struct sim_store *a)
{
    uint64_t now_ms = sim_node_now_ms(s);
    if (a->store == NULL)
        return UINT64_MAX;
    watch_jobs(s, a);
    if (s->now_us < a->busy_until_us)
        return now_ms + (a->busy_until_us - s->now_us) / 1000;
    for (struct mail *mail = take_all(&a->jobs), *next; mail != NULL; mail = next) {
        next = mail->next;
        segment_store_handle(a->store, CONTAINER_OF(mail, struct store_job, mail), now_ms);
    }
    uint64_t at_ms = segment_store_step(a->store, now_ms);
    if (at_ms <= now_ms)
        for (uint64_t i = sim_range(s, 1, STEPS_MAX); i > 1 && at_ms <= now_ms; i--)
            at_ms = segment_store_step(a->store, now_ms);
    return a->done.first != NULL ? now_ms : at_ms;
}

uint64_t
sim_archive_work(struct sim *s, struct sim_node *n)
{
    struct sim_store *backlog = &n->archive->stores[STORE_BACKLOG];
    apply_faults(s, backlog);
    apply_full(s, &n->archive->stores[STORE_ARCHIVE]);
    uint64_t archive_ms = work(s, &n->archive->stores[STORE_ARCHIVE]);
    uint64_t failed_syncs = backlog->files.failed_syncs;
    uint64_t backlog_ms = work(s, backlog);
    if (backlog->files.failed_syncs != failed_syncs)
        n->disk->backlog_failed_us = s->now_us;
    return archive_ms < backlog_ms ? archive_ms : backlog_ms;
}

void
sim_archive_stop(struct sim *s, struct sim_node *n, bool is_machine)
{
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++) {
        struct sim_store *a = &n->archive->stores[kind];
        segment_store_free(a->store);
        a->store = NULL;
        a->watch = (struct io_watch){0};
        store_jobs_free(take_all(&a->jobs));
        store_jobs_free(take_all(&a->done));
        if (is_machine && a->files.first != NULL)
            memfiles_power_cut(&a->files, sim_random(s));
    }
}

void
sim_archive_wipe(struct sim_node *n)
{
    for (enum store_kind kind = 0; kind < STORE_KINDS && n->archive != NULL; kind++)
        memfiles_clear(&n->archive->stores[kind].files);
    mem_free(n->archive);
    n->archive = NULL;
}

struct memfile *
sim_store_files(const struct sim_node *n, enum store_kind kind)
{
    return n->archive == NULL ? NULL : n->archive->stores[kind].files.first;
}

struct memfile *
sim_backlog_files(const struct sim_node *n)
{
    return sim_store_files(n, STORE_BACKLOG);
}

void
sim_backlog_wipe(struct sim_node *n)
{
    memfiles_clear(&n->archive->stores[STORE_BACKLOG].files);
}

const char *
sim_archive_difference(struct sim_node *n)
{
    const char *what = NULL;
    for (enum store_kind kind = 0; kind < STORE_KINDS && what == NULL; kind++)
        what = memfiles_difference(&n->archive->stores[kind].files, replica_state(n->replica));
    return what;
}

void
sim_archives_finish(struct sim *s)
{
    for (uint32_t i = 1; i <= s->node_count; i++) {
        struct sim_node *n = &s->nodes[i];
        for (enum store_kind kind = 0; n->is_member && kind < STORE_KINDS; kind++) {
            const char *what =
                memfiles_difference(&n->archive->stores[kind].files, replica_state(n->replica));
            if (what != NULL)
                sim_violation(s, "%s: the files of node %u differ from the manifest: %s",
                              store_kind_name(kind), i, what);
        }
    }
}
