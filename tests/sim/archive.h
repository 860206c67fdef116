/* A simulated node's segment stores, which are its archive and its backlog. */
#ifndef HF_SIM_ARCHIVE_H
#define HF_SIM_ARCHIVE_H

#include "tests/sim/sim.h"

struct memfile;

/* Opens one of the node's segment stores. Call it before each start of the node. */
struct store_worker sim_archive_open(struct sim_node *n, enum store_kind kind);
/* Processes the node's archive jobs after an iteration of its event loop. Returns the
 * time, on the node's clock, at which this function must be called again. */
uint64_t sim_archive_work(struct sim *s, struct sim_node *n);

/* Drops pending archive jobs. A machine crash also loses unsynced data. */
void sim_archive_stop(struct sim *s, struct sim_node *n, bool is_machine);

/* Deletes the node's archive files. The node must be down. */
void sim_archive_wipe(struct sim_node *n);
/* Describes how the node's archive files differ from the list of files in its state
 * (the manifest), or returns NULL if they match. A difference at the end of the run is
 * a violation. */
const char *sim_archive_difference(struct sim_node *n);

/* Checks that every member's archive files match its manifest. */
void sim_archives_finish(struct sim *s);

/* Returns the first of the node's backlog files, or NULL. */
struct memfile *sim_backlog_files(const struct sim_node *n);

/* Works like sim_backlog_files() for either store. */
struct memfile *sim_store_files(const struct sim_node *n, enum store_kind kind);

/* Deletes the node's backlog files. The node must be down. */
void sim_backlog_wipe(struct sim_node *n);

#endif
