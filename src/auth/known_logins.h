/* Stores the logins that other nodes have verified, so that a client that reconnects
 * after a failover does not wait for scrypt.
 *
 * Each node caches a verified login as an HMAC under a per-process key (verified.h). It
 * sends that key and those HMACs to its peers, which store them per node. Passwords are
 * never sent. The HMAC covers the stored hash, so it no longer matches after the
 * credentials change. A KNOWN_LOGINS_FRAME has this layout:
 *
 *   offset size
 *   0      32   key
 *   32     4    n, at most KNOWN_LOGINS_MAX
 *   36     32n  HMACs
 *
 * Core thread only. */
#ifndef HF_AUTH_KNOWN_LOGINS_H
#define HF_AUTH_KNOWN_LOGINS_H

#include "base/bytes.h"
#include "base/limits.h"
#include "cluster/cluster.h"

#define KNOWN_LOGINS_FRAME (CLUSTER_FRAME_USER + 3)
#define KNOWN_LOGINS_MAX   1024
#define KNOWN_LOGIN_BYTES  32

struct known_logins; /* The logins of up to LIMIT_PEERS other nodes. */

/* Creates an empty store. */
struct known_logins *known_logins_new(void);

/* Wipes and frees the store. Accepts NULL. */
void known_logins_free(struct known_logins *k);

/* Appends the body of a KNOWN_LOGINS_FRAME with count HMACs to out. */
void known_logins_put(struct bytes *out,
                      const uint8_t key[KNOWN_LOGIN_BYTES],
                      const uint8_t (*hmacs)[KNOWN_LOGIN_BYTES],
                      uint32_t count);
/* Stores the HMACs in a peer's frame. A new key means that the peer has restarted, so
 * its earlier HMACs are discarded. Returns ST_INVALID if the frame is malformed. */
enum status
known_logins_learn(struct known_logins *k, uint64_t peer, struct slice body) MUST_USE;
/* Returns true if a peer has verified the login. text is the input of the HMAC. */
bool known_logins_have(const struct known_logins *k, struct slice text);

#endif
