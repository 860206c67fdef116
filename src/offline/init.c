/* Implements `holdfastctl data init`, which never overwrites existing data. */
#include "offline/init.h"

#include "base/exit_code.h"
#include "base/json/json.h"
#include "offline/check_user.h"
#include "offline/data.h"
#include "offline/probe.h"
#include "raft/disk/disk.h"
#include "raft/members.h"
#include "raft/offline/init.h"

#include <stdio.h>

void
init_print_result(const struct config *c, bool is_json, const char *what)
{
    struct bytes out = {0};
    struct json_writer w;
    if (is_json) {
        json_write_begin(&w, &out);
        json_object_begin(&w, NULL);
        json_put_u64(&w, "node", c->node_id);
        json_put_string(&w, "data_dir", c->data_dir);
        json_put_string(&w, "created", what);
        json_object_end(&w);
    } else {
        bytes_printf(&out, "node %llu: created %s for %s", (unsigned long long)c->node_id,
                     c->data_dir, what);
    }
    (void)printf("%.*s\n", (int)out.size, (const char *)out.data);
    bytes_fini(&out);
}

int
init_data(const struct config *c, bool is_json)
{
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
    struct disk_error error;
    if (rlog_members_find(&c->initial_cluster, c->node_id) == NULL) {
        (void)fprintf(stderr, "holdfastd: %s: node-id %llu is not in initial-cluster\n", c->file,
                      (unsigned long long)c->node_id);
        return EXIT_FAILED;
    }
    if (!config_user_enter(c, c->data_dir, true))
        return EXIT_FAILED;
    enum status st = disk_check_unused(c->data_dir, &error);
    if (st == ST_OK && !c->is_auto_init)
        st = probe_cluster(c, &error);
    if (st != ST_OK)
        return data_fail(st, &error);
    config_cluster_id(c, cluster_id);
    /* With auto-init, leave the log empty. The node writes the first entry itself,
     * after its peers have confirmed that no cluster exists. If the entry were written
     * here, a node that had lost its disk would assume that it had lost nothing (see
     * node_on_peer_hello()). */
    st = c->is_auto_init
             ? disk_init_blank(c->data_dir, c->node_id, cluster_id, &error)
             : disk_init(c->data_dir, c->node_id, cluster_id, &c->initial_cluster, &error);
    if (st != ST_OK)
        return data_fail(st, &error);
    init_print_result(c, is_json, c->is_auto_init ? "auto-init" : "a new cluster");
    return EXIT_DONE;
}
