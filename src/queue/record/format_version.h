/* The format version selects which records and snapshot frames a cluster may write.
 *
 * A node must stop when it receives a record or a snapshot that it cannot decode. A
 * release that changes either format therefore increments FORMAT_VERSION_CURRENT, and
 * writes the new encoding only if state.format_version is high enough.
 *
 * Each node announces the highest version that it supports when it connects to a peer.
 * When all members support a new version, the operator raises the cluster's version,
 * which the leader logs as a RECORD_FORMAT_VERSION. Until then every node can be
 * downgraded.
 *
 * The version never decreases. Only one version exists so far. */
#ifndef HF_QUEUE_FORMAT_VERSION_H
#define HF_QUEUE_FORMAT_VERSION_H

#define FORMAT_VERSION_FIRST   1 /* The version of an empty state. */
#define FORMAT_VERSION_CURRENT 1 /* The highest version that this program supports. */

#define FORMAT_VERSION_TEXT_BYTES 160

/* Writes the error message for data whose version is above FORMAT_VERSION_CURRENT. */
void format_version_describe_unsupported(unsigned version,
                                         char ret_text[FORMAT_VERSION_TEXT_BYTES]);

#endif
