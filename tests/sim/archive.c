/* A simulated node's archive, which is the real archive store on in-memory files. The
 * archive thread is modelled. It processes jobs after each iteration of the node's
 * event loop, and an fsync keeps it busy for a random time. */
#include "sim.h"

#include "base/mem.h"
#include "store/store.h"
#include "tests/unit/store/memfiles.h"

#define SYNC_US           20000
#define DISTURBED_SYNC_US 1000000

struct sim_archive {
    struct memfiles files;
    struct segment_store *store; /* NULL until the first job */
    struct mail_list jobs;
    struct mail_list done;
    uint64_t busy_until_us;
};

static void
give_cb(void *ctx, struct store_job *job)
{
    struct sim_node *n = ctx;
    mail_list_add(&n->archive->done, &job->mail);
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    struct sim_node *n = ctx;
    sim_log(n->sim, "n%u %s %s", n->id, event, fields);
}

static void
post(void *ctx, struct store_job *job)
{
    struct sim_node *n = ctx;
    struct sim_archive *a = n->archive;
    const struct store_files files = memfiles_table(&a->files);
    if (a->store == NULL)
        a->store = segment_store_new(
            &files, &(struct segment_store_callbacks){give_cb, event_cb, n});
    mail_list_add(&a->jobs, &job->mail);
    if (job->kind == STORE_JOB_SYNC && a->busy_until_us <= n->sim->now_us)
        a->busy_until_us =
            n->sim->now_us +
            sim_range(n->sim, 0,
                      sim_disk_is_disturbed(n->disk) ? DISTURBED_SYNC_US : SYNC_US);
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
    struct sim_node *n = ctx;
    if (is_waiting)
        sim_violation(n->sim, "node %u blocks while it waits for its archive", n->id);
    return take_all(&n->archive->done);
}

struct store_worker
sim_archive_open(struct sim_node *n)
{
    if (n->archive == NULL)
        n->archive = mem_calloc(1, sizeof *n->archive);
    return (struct store_worker){post, take, n, n->archive->files.first != NULL};
}

uint64_t
sim_archive_work(struct sim *s, struct sim_node *n)
{
    struct sim_archive *a = n->archive;
    uint64_t now_ms = sim_node_now_ms(s);
    if (a->store == NULL)
        return UINT64_MAX;
    if (s->now_us < a->busy_until_us)
        return now_ms + (a->busy_until_us - s->now_us) / 1000;
    for (struct mail *mail = take_all(&a->jobs), *next; mail != NULL; mail = next) {
        next = mail->next;
        segment_store_handle(a->store, CONTAINER_OF(mail, struct store_job, mail),
                             now_ms);
    }
    uint64_t at_ms = segment_store_step(a->store, now_ms);
    return a->done.first != NULL ? now_ms : at_ms;
}

void
sim_archive_stop(struct sim *s, struct sim_node *n, bool is_machine)
{
    struct sim_archive *a = n->archive;
    segment_store_free(a->store);
    a->store = NULL;
    store_jobs_free(take_all(&a->jobs));
    store_jobs_free(take_all(&a->done));
    if (is_machine && a->files.first != NULL)
        memfiles_power_cut(&a->files, sim_random(s));
}

void
sim_archive_wipe(struct sim_node *n)
{
    if (n->archive != NULL)
        memfiles_clear(&n->archive->files);
    mem_free(n->archive);
    n->archive = NULL;
}

const char *
sim_archive_difference(struct sim_node *n)
{
    return memfiles_difference(&n->archive->files, replica_state(n->replica));
}

void
sim_archives_finish(struct sim *s)
{
    for (uint32_t i = 1; i <= s->node_count; i++) {
        const char *what =
            s->nodes[i].is_member ? sim_archive_difference(&s->nodes[i]) : NULL;
        if (what != NULL)
            sim_violation(s,
                          "archive: the files of node %u differ from the manifest: %s",
                          i, what);
    }
}
