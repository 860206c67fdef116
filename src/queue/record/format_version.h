/* The format version selects what a cluster may store, and what its nodes may send to each other.
 *
 * A node must stop when it receives a record or a snapshot that it cannot decode. A release that
 * adds to a format therefore increments FORMAT_VERSION_CURRENT, and marks each addition with that
 * number, which is called `since`. docs/CONTRIBUTING.md has the steps.
 *
 * Each node announces the highest version that it supports when it connects to a peer. When all
 * members support a new version, the operator raises the cluster's version, which the leader logs
 * as a RECORD_FORMAT_VERSION. Until then every node can be downgraded. The version never decreases.
 *
 * Invariants:
 *
 *   F1 Each log entry, snapshot, import frame and RPC message (rpc/encoding.h) states the version
 *      in which it is written. Its decoder never depends on the version of a node's state.
 *   F2 An addition is unused while it has its default, which is 0 for a field. A version that lacks
 *      the addition decodes as the default.
 *   F3 The leader rejects a change that would use an addition above the cluster's version.
 *   F4 An unused addition does not change the digest, so equal states of two releases have equal
 *      digests.
 *
 * The code that writes or reads a header sets bytes.version or reader.version. The encoders and
 * decoders within it only call the functions below. Any thread. */
#ifndef HF_QUEUE_FORMAT_VERSION_H
#define HF_QUEUE_FORMAT_VERSION_H

#include "base/bytes.h"

#define FORMAT_VERSION_FIRST   1 /* The version of an empty state. */
#define FORMAT_VERSION_CURRENT 3 /* The highest version that this program supports. */

/* Returns true if `version` has the additions of `since`. A buffer or reader without a version
 * (0) has none, so an encoding without a header keeps its bytes while the additions are unused. */
static inline bool
format_has(unsigned version, unsigned since)
{
    return since <= FORMAT_VERSION_FIRST || since <= version;
}

/* Returns true if an encoder must append an addition to `out`. That is the case if out->version has
 * it, or if it is used. The second case sets out->exceeds_version, and the output cannot be decoded. */
static inline bool
format_puts(struct bytes *out, unsigned since, bool is_used)
{
    if (format_has(out->version, since))
        return true;
    out->exceeds_version |= is_used;
    return is_used;
}

#define FORMAT_VERSION_TEXT_BYTES 160

/* Writes the error message for data whose version is above FORMAT_VERSION_CURRENT. */
void format_version_describe_unsupported(unsigned version,
                                         char ret_text[FORMAT_VERSION_TEXT_BYTES]);

#endif
