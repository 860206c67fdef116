/* Sends status updates to the service manager with the sd_notify(3) protocol, in which
 * each datagram contains NAME=VALUE lines.
 *
 * If NOTIFY_SOCKET is not set, all functions do nothing. No function blocks, so a
 * message is dropped if the socket is full.
 *
 *   READY=1 STATUS=..                   the node accepts clients
 *   RELOADING=1 MONOTONIC_USEC=..       SIGHUP was received, and READY=1 will follow
 *   STOPPING=1                          shutdown has begun
 *   WATCHDOG=1                          the core loop is alive (twice per WATCHDOG_USEC)
 *   EXTEND_TIMEOUT_USEC=.. STATUS=..    startup is making progress */
#ifndef HF_NODE_SD_NOTIFY_H
#define HF_NODE_SD_NOTIFY_H

#include <stdint.h>

struct notify {
    int fd;               /* -1 if there is no service manager. */
    uint64_t watchdog_ms; /* 0 if the watchdog is disabled. */
    uint64_t next_ms;     /* When the next WATCHDOG=1 is due. */
};

/* Connects to the service manager. Reads NOTIFY_SOCKET (a path, or '@' followed by an
 * abstract name), WATCHDOG_USEC and WATCHDOG_PID from the environment. Any failure
 * disables notifications. */
void notify_open(struct notify *n);

/* Closes the socket and disables notifications. */
void notify_close(struct notify *n);

/* Sends READY=1. */
void notify_ready(struct notify *n);

/* Sends RELOADING=1. Call notify_ready() when the reload is complete. */
void notify_reloading(struct notify *n);

/* Sends STOPPING=1. */
void notify_stopping(struct notify *n);
/* Requests extend_ms more time for startup or log recovery, and sets the status
 * text. */
void notify_extend(struct notify *n, uint64_t extend_ms, const char *status);
/* Sends WATCHDOG=1 if it is due. Call it in every event loop iteration. */
void notify_tick(struct notify *n, uint64_t now_ms);
/* Returns the time of the next required notify_tick(), or UINT64_MAX if the watchdog is
 * disabled. */
uint64_t notify_deadline(const struct notify *n);

#endif
