/* Defines how the leader uses topic archives, which store a topic's past messages in
 * segment files (queue/topic/topic.h). The broker does no I/O, so it only requests reads
 * (broker/segments.h) and decides which segments to drop. Core thread only. */
#ifndef HF_BROKER_ARCHIVE_H
#define HF_BROKER_ARCHIVE_H

#include "broker/segments.h"

/* The maximum size of one read, unless a single message is larger. */
#define ARCHIVE_READ_BYTES (256u << 10)

/* Drops the oldest count segments of a topic at an operator's request. The topic must
 * have at least that many. Leader only. */
void broker_drop_segments(struct broker *b, uint64_t topic, uint32_t count);

#endif
