/* Runs each step of a standby's copy with store/disk/complete_dir.c. */
#include "node/copy_worker.h"

#include "store/disk/complete_dir.h"

static void
work_cb(uv_work_t *work)
{
    struct node_copy_worker *k = work->data;
    k->result = complete_dir_run(k->data_dir, k->step, k->as_of_ms);
}

static void
done_cb(uv_work_t *work, int)
{
    struct node_copy_worker *k = work->data;
    k->is_running = false;
}

static void
begin(void *ctx, enum copy_step step, uint64_t as_of_ms)
{
    struct node_copy_worker *k = ctx;
    k->step = step;
    k->as_of_ms = as_of_ms;
    k->is_running = true;
    (void)uv_queue_work(k->loop, &k->work, work_cb, done_cb);
}

static enum status
poll_step(void *ctx)
{
    const struct node_copy_worker *k = ctx;
    return k->is_running ? ST_AGAIN : k->result;
}

struct copy_worker
node_copy_worker_open(struct node_copy_worker *k, uv_loop_t *loop, const char *data_dir)
{
    *k = (struct node_copy_worker){.work.data = k, .loop = loop, .data_dir = data_dir};
    k->outages = (struct node_outages){.loop = loop, .data_dir = data_dir};
    complete_dir_clean(data_dir);
    return (struct copy_worker){.begin = begin,
                                .poll = poll_step,
                                .ctx = k,
                                .is_marked = complete_dir_is_marked(data_dir),
                                .kept_ms = complete_dir_find(data_dir)};
}

void
node_copy_worker_close(struct node_copy_worker *k)
{
    while (k->is_running)
        (void)uv_run(k->loop, UV_RUN_ONCE);
    node_outages_close(&k->outages);
}
