/* Encodes and decodes the files of a data directory, without performing I/O.
 * man/holdfast-files.5 has the byte tables.
 *
 * The decoders that return a status report a wrong magic number or checksum as
 * ST_CORRUPT, and an unsupported version as ST_VERSION. */
#ifndef HF_RAFT_DISK_FORMAT_H
#define HF_RAFT_DISK_FORMAT_H

#include "base/limits.h"
#include "raft/disk/disk.h"

/* The version in every file header. Version 1 was used only before the first release. */
#define DISK_FILE_VERSION 2

#define SEGMENT_HEADER_BYTES       64
#define DISK_RECORD_HEADER_BYTES   48
#define META_BYTES                 128
#define BOOT_BYTES                 256
#define SNAPSHOT_FILE_HEADER_BYTES 4096
#define SNAPSHOT_CHUNK_HEADER      8
#define SNAPSHOT_CHUNK_BYTES       LIMIT_SNAPSHOT_CHUNK

/* Returns the error message for a file header that a decoder refused with ST_VERSION.
 * The message is a static string. */
const char *disk_version_error(const uint8_t *header);

struct segment_header {
    uint64_t number;
    uint64_t salt;
    uint64_t cluster; /* The first eight bytes of the cluster id. */
    uint64_t node_id;
};

/* The record type of a sync marker. The other record types are those of enum rlog_type,
 * and they contain log entries. A sync marker contains no entry. It records how far the
 * log has been fsynced, and the next record overwrites it. */
#define RECORD_SYNC_MARKER 4

struct record_header {
    uint32_t size;
    uint32_t crc; /* The checksum of the payload. */
    uint8_t type;
    bool is_sync;
    /* The record's sequence number. A sync marker repeats the number of the last
     * record. */
    uint64_t number;
    uint64_t index;
    uint64_t term;
    /* The highest record number that was known to be synced when this record was
     * written. */
    uint64_t synced;
};

/* How far a node has got in catching up with the cluster, if it is new or its corrupt
 * log was quarantined. The value is stored in the meta files, which have two copies,
 * and not in the boot file. If it were lost, the node would leave the recovering state
 * and vote too early. */
enum disk_rejoin {
    DISK_REJOIN_NONE = 0,
    /* The log and snapshots are being moved to the quarantine. */
    DISK_REJOIN_MOVING = 1,
    /* The node has not yet regained all entries that it had acknowledged. */
    DISK_REJOIN_WAITING = 2,
    DISK_REJOIN_JOINING = 3, /* The node is new and has not yet caught up. */
};

struct disk_meta {
    uint64_t sequence;
    uint64_t node_id;
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
    uint64_t term;
    uint64_t vote;
    enum disk_rejoin rejoin;
    /* The disk_voters_crc() of the newest configuration. It outlasts damage to that entry. */
    uint32_t voters_crc;
    struct history_id history;
};

struct disk_boot {
    bool is_clean; /* True if the node stopped with all records synced. */
    /* True if the machine crashed and the node has not yet left the recovering state,
     * in which it does not vote because it may have lost entries. */
    bool is_crashed;
    uint64_t number; /* The number of the last record, if is_clean is set. */
    char boot_id[DISK_BOOT_ID_MAX + 1];
    uint64_t started_ms; /* The wall-clock time of the latest start. */
    uint32_t crashes;    /* The result of disk_count_crashes() in that run. */
    uint64_t commit;     /* See rlog_found.commit. */
};

/* Returns the size of a record on disk, including its header and padding. */
static inline size_t
record_bytes(size_t payload_size)
{
    return DISK_RECORD_HEADER_BYTES + ((payload_size + 7) & ~(size_t)7);
}

/* Encodes a segment header. */
void segment_header_put(uint8_t out[SEGMENT_HEADER_BYTES], const struct segment_header *h);

/* Returns the salt of a segment header that may be damaged. With a wrong salt, no record is valid. */
uint64_t segment_header_salt(const uint8_t *in);

/* Decodes a segment header from SEGMENT_HEADER_BYTES bytes. */
enum status segment_header_get(const uint8_t *in, struct segment_header *h) MUST_USE;

/* Encodes a record header. Its checksum includes `salt`, a random value of the segment,
 * so that the header is valid only in that segment. */
void record_header_put(uint8_t out[DISK_RECORD_HEADER_BYTES],
                       const struct record_header *h,
                       uint64_t salt);
/* Decodes a record header. Returns false if the bytes are not a valid header for the
 * segment with this salt. */
bool record_header_get(const uint8_t *in, uint64_t salt, struct record_header *h) MUST_USE;

/* Returns a nonzero checksum of the voters' ids, or 0 if there are fewer than two voters. */
uint32_t disk_voters_crc(const struct rlog_members *members);

/* Encodes a meta file, which stores the node's identity and its Raft term and vote. */
void disk_meta_put(uint8_t out[META_BYTES], const struct disk_meta *m);

/* Decodes a meta file. */
enum status disk_meta_get(const uint8_t in[META_BYTES], struct disk_meta *m) MUST_USE;

/* Encodes the boot file, which stores the machine's boot id and whether the node
 * stopped cleanly. */
void disk_boot_put(uint8_t out[BOOT_BYTES], const struct disk_boot *b);

/* Decodes the boot file. */
enum status disk_boot_get(const uint8_t in[BOOT_BYTES], struct disk_boot *b) MUST_USE;

/* Encodes the header of a snapshot file. cluster is the first eight bytes of the
 * cluster id. */
void snapshot_header_put(uint8_t out[SNAPSHOT_FILE_HEADER_BYTES],
                         const struct rlog_snapshot_meta *m,
                         uint64_t cluster);

/* Decodes the header of a snapshot file. */
enum status snapshot_header_get(const uint8_t in[SNAPSHOT_FILE_HEADER_BYTES],
                                struct rlog_snapshot_meta *m,
                                uint64_t *ret_cluster) MUST_USE;

/* Encodes the header for the snapshot chunk with the given number and data. */
void snapshot_chunk_put(uint8_t out[SNAPSHOT_CHUNK_HEADER],
                        uint64_t chunk,
                        const void *data,
                        uint32_t size);
/* Returns true if the size and checksum in a chunk header match the chunk number and
 * data. */
bool snapshot_chunk_check(const uint8_t in[SNAPSHOT_CHUNK_HEADER],
                          uint64_t chunk,
                          const void *data,
                          uint32_t size);
/* Returns the file size for a snapshot with snapshot_bytes of state. */
uint64_t snapshot_file_bytes(uint64_t snapshot_bytes);

/* Returns the file offset of a chunk's header. Chunks are numbered from 0. */
static inline uint64_t
snapshot_chunk_offset(uint64_t chunk)
{
    return SNAPSHOT_FILE_HEADER_BYTES + chunk * (SNAPSHOT_CHUNK_HEADER + SNAPSHOT_CHUNK_BYTES);
}

#endif
