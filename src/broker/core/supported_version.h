/* Remembers since when all members have supported a higher format version than the cluster uses.
 *
 * The cluster cannot store anything new before the raise, so the fact is an audit event that every
 * release can decode: cluster.format_version by the cluster itself, with the detail "supported". */
#ifndef HF_BROKER_SUPPORTED_VERSION_H
#define HF_BROKER_SUPPORTED_VERSION_H

#include "queue/state.h"

struct broker;

struct supported_version {
    uint32_t version;  /* It is never below the cluster's format version. */
    uint64_t since_ms; /* Valid if `version` is above the cluster's. */
};

/* Returns what the leaders have noted last. Works on every node. */
struct supported_version supported_version_of(const struct state *s);

/* Notes the highest version that all members support, if that has changed. The broker must be leading,
 * and leadership must not be in transfer. */
void broker_note_supported_version(struct broker *b, uint32_t version);

#endif
