/* The status codes of internal functions.
 *
 * A function that can fail returns enum status and leaves its outputs unchanged on
 * failure. The error codes that clients see are separate, and are chosen in src/broker
 * and src/protocol. */
#ifndef HF_BASE_STATUS_H
#define HF_BASE_STATUS_H

#define MUST_USE               __attribute__((warn_unused_result))
#define PRINTF_LIKE(fmt, args) __attribute__((format(printf, fmt, args)))

enum status {
    ST_OK = 0,
    /* The operation would block, or a resource is temporarily busy or full. */
    ST_AGAIN,
    ST_NOMEM,     /* An allocation failed, and nothing was changed. */
    ST_INVALID,   /* The input is malformed. */
    ST_RANGE,     /* The input is well formed but exceeds a limit. */
    ST_EXISTS,    /* The object already exists. */
    ST_NOTFOUND,  /* The object does not exist. */
    ST_NOTLEADER, /* Only the leader can perform the operation. */
    ST_CLOSED,    /* The connection or object is closed. */
    ST_TIMEOUT,   /* A deadline has passed. */
    ST_DENIED,    /* Authentication or authorization failed. */
    ST_FULL,      /* The disk is full. */
    ST_CORRUPT,   /* Stored data violates its checksum or an invariant. */
    ST_CONFLICT,  /* Locally committed data contradicts the cluster's data. */
    ST_VERSION,   /* The format or protocol version is not supported. */
    ST_IO,        /* A system call failed. */
};

/* Returns a short static description, such as "not found". Never returns NULL. Any
 * thread. */
const char *status_name(enum status status);

#endif
