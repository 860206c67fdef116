/* Creates the data directory of a new cluster from a backup. The backup's state becomes
 * the node's first snapshot. */
#include "raft/offline/restore.h"
#include "backup/admin_key.h"
#include "backup/load.h"
#include "offline/check_user.h"
#include "offline/data.h"
#include "offline/probe.h"
#include "raft/members.h"
#include "raft/offline/init.h"

#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct restorer {
    const struct backup_options *options;
    struct disk_restore *restore;
    struct disk_error error;
    EVP_MD_CTX *digest;
};

static void
add_to_backup_id(struct restorer *p, const void *data, size_t size)
{
    if (EVP_DigestUpdate(p->digest, data, size) != 1)
        abort(); /* SHA-256 fails only if memory is exhausted. */
}

static int
write_chunk(void *ctx, struct slice chunk)
{
    struct restorer *p = ctx;
    add_to_backup_id(p, chunk.data, chunk.size);
    if (disk_restore_write(p->restore, chunk, &p->error) == ST_OK)
        return 0;
    return backup_fail(p->options, EXIT_FAILED, "%s", p->error.text);
}

/* Starts the hash that becomes the backup id. The hash covers everything that restored
 * nodes must share to form one cluster: the state, its log position and the members. */
static void
begin_backup_id(struct restorer *p, const struct disk_restore_options *o)
{
    struct bytes header = {0};
    struct rlog_members members = o->members;
    rlog_members_sort(&members);
    bytes_put_u64(&header, o->index);
    bytes_put_u64(&header, o->term);
    bytes_put_u64(&header, o->applied_hash);
    rlog_members_encode(&members, &header);
    p->digest = EVP_MD_CTX_new();
    if (p->digest == NULL || EVP_DigestInit_ex(p->digest, EVP_sha256(), NULL) != 1)
        abort();
    add_to_backup_id(p, header.data, header.size);
    bytes_fini(&header);
}

static int
finish_restore(struct restorer *p, uint8_t ret_backup_id[DISK_BACKUP_ID_BYTES])
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    if (EVP_DigestFinal_ex(p->digest, digest, &size) != 1 || size < DISK_BACKUP_ID_BYTES)
        abort();
    memcpy(ret_backup_id, digest, DISK_BACKUP_ID_BYTES);
    enum status st = disk_restore_finish(p->restore, ret_backup_id, &p->error);
    p->restore = NULL;
    return st == ST_OK ? 0 : backup_fail(p->options, EXIT_FAILED, "%s", p->error.text);
}

static int
create_directory(const struct backup_options *o, struct loaded_backup *l, uint8_t *ret_backup_id)
{
    struct restorer p = {.options = o};
    struct disk_restore_options target = {
        .dir = o->config->data_dir,
        .node_id = o->config->node_id,
        .members = o->config->initial_cluster,
        .index = l->info.index,
        .term = l->info.term,
        .applied_hash = l->info.applied_hash,
    };
    if (!config_user_enter(o->config, target.dir, true))
        return EXIT_FAILED;
    config_cluster_id(o->config, target.cluster_id);
    enum status st = probe_cluster(o->config, &p.error);
    if (st == ST_OK)
        st = disk_restore_begin(&target, &p.restore, &p.error);
    if (st != ST_OK)
        return backup_fail(o, st == ST_EXISTS ? EXIT_EXISTS : EXIT_FAILED, "%s", p.error.text);
    /* The state knows only earlier backups, but this one has just proved to be good. */
    l->state->backup.last_ms = l->state->timestamp_ms;
    /* A new cluster has no older members. The backup id covers the version, so nodes that different
     * releases have restored refuse each other. */
    const struct record raise = {.type = RECORD_FORMAT_VERSION,
                                 .format_version = FORMAT_VERSION_CURRENT};
    state_apply_record(l->state, &raise, l->state->timestamp_ms);
    begin_backup_id(&p, &target);
    int code = backup_restore_segments(o, l);
    if (code == 0)
        code = backup_each_chunk(l->state, write_chunk, &p);
    if (code == 0)
        code = finish_restore(&p, ret_backup_id);
    disk_restore_abandon(p.restore);
    EVP_MD_CTX_free(p.digest);
    return code;
}

/* Runs the checks that do not need the backup, because loading the backup is slow. */
static int
check_node(const struct backup_options *o)
{
    const struct config *c = o->config;
    struct disk_error error = {0};
    const struct rlog_member *self = rlog_members_find(&c->initial_cluster, c->node_id);
    if (self == NULL)
        return backup_fail(o, EXIT_FAILED, "%s: node-id %llu is not in initial-cluster", c->file,
                           (unsigned long long)c->node_id);
    enum status st = disk_check_unused(c->data_dir, &error);
    if (st == ST_OK)
        return EXIT_DONE;
    return backup_fail(o, st == ST_EXISTS ? EXIT_EXISTS : EXIT_FAILED,
                       "%s; a restore requires a new or empty data directory", error.text);
}

int
backup_restore(const struct backup_options *options)
{
    struct loaded_backup l = {0};
    uint8_t origin[DISK_BACKUP_ID_BYTES] = {0};
    char text[2 * DISK_BACKUP_ID_BYTES + 1];
    int code = check_node(options);
    if (code == EXIT_DONE)
        code = backup_load(options, &l);
    if (code != EXIT_DONE)
        return code;
    code = backup_check_seekable(options, &l);
    if (code == EXIT_DONE)
        code = backup_keep_queue(options, &l);
    if (code == EXIT_DONE && options->admin_key != NULL)
        backup_add_admin_key(l.state, options->admin_key);
    if (code == EXIT_DONE)
        code = create_directory(options, &l, origin);
    if (code == EXIT_DONE) {
        backup_hex(origin, sizeof origin, text);
        if (options->is_json)
            backup_print_json(options, &l, text);
        else
            (void)printf("node %llu: restored %s at entry %llu\norigin %s: this value "
                         "must be the same on every node\n",
                         (unsigned long long)options->config->node_id, options->config->data_dir,
                         (unsigned long long)l.info.index, text);
    }
    backup_unload(&l);
    return code;
}
