/* Errors are not reported, because without the file a lag merely starts again. */
#include "node/outages.h"

#include "base/file.h"
#include "replica/standby_lag.h"

#include <stdio.h>
#include <unistd.h>

#define PATH_FORMAT "%s/standby-outages"
#define MAX_BYTES   4096
#define EVERY_MS    1000

static void
write_cb(uv_work_t *work)
{
    struct node_outages *o = work->data;
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, PATH_FORMAT, o->data_dir);
    (void)unlink(path);
    o->is_stale = o->records.size > 0 &&
                  file_create(path, slice_of(o->records.data, o->records.size)) != ST_OK;
}

static void
done_cb(uv_work_t *work, int)
{
    struct node_outages *o = work->data;
    o->is_writing = false;
}

static void
load(struct node_outages *o, struct replica *r)
{
    char path[PATH_MAX];
    o->work.data = o;
    (void)snprintf(path, sizeof path, PATH_FORMAT, o->data_dir);
    if (file_read(path, MAX_BYTES, &o->records) == ST_OK)
        o->is_stale =
            standby_lag_receive(r, 0, slice_of(o->records.data, o->records.size)) != ST_OK;
}

void
node_outages_tick(struct node_outages *o, struct replica *r, uint64_t now_ms)
{
    if (o->is_writing || now_ms < o->due_ms)
        return;
    if (o->due_ms == 0)
        load(o, r);
    o->due_ms = now_ms + EVERY_MS;
    struct bytes old = o->records;
    o->records = (struct bytes){};
    standby_lag_put_outages(r, &o->records);
    o->is_writing = o->is_stale || !slice_equal(slice_of(old.data, old.size),
                                                slice_of(o->records.data, o->records.size));
    bytes_fini(&old);
    if (o->is_writing)
        (void)uv_queue_work(o->loop, &o->work, write_cb, done_cb);
}

void
node_outages_close(struct node_outages *o)
{
    while (o->is_writing)
        (void)uv_run(o->loop, UV_RUN_ONCE);
    bytes_fini(&o->records);
}
