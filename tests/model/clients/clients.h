/* Runs the clients of a script. Each sends the bytes of its protocol to the server's own protocol
 * code, and reports what it sends and receives as observations. */
#ifndef HF_TESTS_MODEL_CLIENTS_H
#define HF_TESTS_MODEL_CLIENTS_H

#include "tests/model/observation.h"

struct rpc_msg;

/* Initializes the protocols and OpenSSL, which is slow. A call before fork() saves each process
 * that time. Needs no world. */
void clients_init(void);

/* Opens the connection or channel that the line needs, as far as that changes nothing in a
 * queue. */
void clients_prepare(const struct line *l);

/* Runs a client's line until it has its replies. The first request reaches the broker before time
 * advances. A consumer is ready for deliveries when this returns. */
void clients_operate(const struct line *l, struct result *ret_result);

/* Returns the serial number of one of the deliveries that a client has not settled, even if the
 * server has ended it, or 0 if there is none. Any index is valid. */
unsigned clients_held_serial(unsigned client, unsigned index);

/* Closes all connections in an orderly way. */
void clients_close_all(void);

/* --- For the world --- */

/* Ends all connections without a word, and without running the world. */
void clients_drop_all(void);

/* Passes an RPC message from the gateway to its connection, and takes ownership of it. The client
 * reads the resulting output before this returns. */
void connections_deliver(struct rpc_msg *rpc);

/* Runs the protocols' timers, parses pending input, reports progress, and updates the protocols'
 * copy of the access keys. Called in each iteration. Returns true if it has sent or received
 * anything. */
bool connections_tick(void);

/* Returns the time at which connections_tick() has work, or NEVER. */
uint64_t connections_deadline_ms(void);

#endif
