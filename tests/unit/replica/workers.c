#include "tests/unit/replica/workers.h"

#include <check.h>
#include <string.h>

static void
put(struct mailbox *box, struct store_job *job)
{
    struct mail_list list = {0};
    mail_list_add(&list, &job->mail);
    (void)mailbox_put(box, &list);
}

void
worker_post(void *ctx, struct store_job *job)
{
    put(&((struct worker *)ctx)->jobs, job);
}

static void
return_cb(void *ctx, struct store_job *job)
{
    put(&((struct worker *)ctx)->done, job);
}

static struct mail *
take(void *ctx, bool is_waiting)
{
    struct worker *w = ctx;
    uint64_t now_ms = w->node->three->now_ms;
    ck_assert_msg(!is_waiting, "the core thread would block on a store");
    if (w->is_stuck)
        return NULL;
    for (struct mail *m = mailbox_take(&w->jobs), *next; m != NULL; m = next) {
        next = m->next;
        segment_store_handle(w->store, CONTAINER_OF(m, struct store_job, mail), now_ms);
    }
    (void)segment_store_step(w->store, now_ms);
    return mailbox_take(&w->done);
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    const struct worker *w = ctx;
    ck_assert_msg(w->may_be_corrupt || strstr(event, ".damaged") == NULL, "%s %s", event, fields);
}

static void
stop(struct worker *w)
{
    segment_store_free(w->store);
    store_jobs_free(mailbox_take(&w->jobs));
    store_jobs_free(mailbox_take(&w->done));
}

void
worker_restart(struct worker *w)
{
    const struct store_files files = memfiles_table(&w->files);
    /* Close the replica first, because that posts its last writes. */
    replica_close(w->node->replica);
    w->node->replica = NULL;
    stop(w);
    w->store = segment_store_new(&files, &(struct segment_store_callbacks){return_cb, event_cb, w});
    w->node->stores[w->files.kind] =
        (struct store_worker){worker_post, take, w, w->files.first != NULL};
    three_node_reopen(w->node);
}

void
workers_start(struct worker workers[NODES], struct three *t, enum store_kind kind)
{
    for (int i = 0; i < NODES; i++) {
        workers[i] = (struct worker){.node = &t->nodes[i], .files.kind = kind};
        worker_restart(&workers[i]);
    }
}

void
workers_end(struct worker workers[NODES])
{
    for (int i = 0; i < NODES; i++) {
        stop(&workers[i]);
        memfiles_clear(&workers[i].files);
    }
}

void
workers_assert_complete(struct worker workers[NODES])
{
    for (struct worker *w = workers; w < workers + NODES; w++)
        ck_assert_pstr_eq(memfiles_difference(&w->files, replica_state(w->node->replica)), NULL);
}
