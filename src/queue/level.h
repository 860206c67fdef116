/* Levels: which kinds of records and images a cluster may write.
 *
 * A node that is given a record or an image of a kind that it does not know must stop.
 * So a new kind is written only when every node knows it: when the cluster's level,
 * which is part of the state, has been raised. At a level entries and images are byte
 * for byte what the programs of that level wrote, and programs go back one version as
 * long as the level was not raised. It never falls. */
#ifndef HF_QUEUE_LEVEL_H
#define HF_QUEUE_LEVEL_H

#include "base/limits.h"

/* 2: sweeps of many messages, sessions ended by operators, trails of messages.
 * 3: logins that live on for a while beside a new one.
 * 4: settings and newer fields of messages as pairs of number and value.
 * 5: leases, and all else that the pull API needs.
 * 6: runs; links, and all else that AMQP needs.
 * 7: topics, subscriptions, replays, the audit log.
 * 8: receipts, and sessions that go on under the next leader: every node serves its clients. */
#define HF_LEVEL_FIRST 1
#define HF_LEVEL_NOW   8 /* the highest that this program knows */

#define HF_LEVEL_SWEEPS      2
#define HF_LEVEL_TRAILS      2
#define HF_LEVEL_KEPT_LOGINS 3
#define HF_LEVEL_PAIRS       4
#define HF_LEVEL_PULL        5
#define HF_LEVEL_RUNS        6
#define HF_LEVEL_LINKS       6
#define HF_LEVEL_TOPICS      7
#define HF_LEVEL_STAY        8

/* What programs that know no higher level can keep. */
#define LEVEL_QUEUES(level)     ((level) < HF_LEVEL_PULL ? 1024u : LIMIT_QUEUES)
#define LEVEL_NAME_BYTES(level) ((level) < HF_LEVEL_PULL ? 63u : LIMIT_QUEUE_NAME_BYTES)

/* "WHAT needs is needed and this program knows up to knows: ..." */
#define LEVEL_TEXT_BYTES 160
void level_describe(const char *what,
                    unsigned needs,
                    unsigned knows,
                    char ret_text[LEVEL_TEXT_BYTES]);

#endif
