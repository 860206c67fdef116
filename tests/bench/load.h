/* The helpers that the load generators backlog_load.c and throughput_load.c share with
 * each other and with floor.c. Every error ends the program. */
#ifndef HF_TESTS_BENCH_LOAD_H
#define HF_TESTS_BENCH_LOAD_H

#include "client/wsclient.h"

#include <poll.h>

#define LOAD_STALL_MS     120000 /* The longest wait for a server. */
#define LOAD_NUMBER_BYTES 16     /* The size of a decimal number in a body. */

/* The parts of the batch format (BATCHES in holdfast-protocol(7)) that the benchmarks
 * use. The sizes of a publish and a delivery exclude the body. */
enum load_batch_kind {
    LOAD_PUBLISHES = 1,
    LOAD_CONFIRMS,
    LOAD_DELIVERIES,
    LOAD_ACKS,
    LOAD_ACK_RESULTS,
};
#define LOAD_HAS_SEQ        0x0002 /* The flags of a publish. */
#define LOAD_HAS_DURABILITY 0x0004
#define LOAD_ID_BYTES       16
#define LOAD_PUBLISH_BYTES  7 /* The flags, the size of the body and the durability. */
#define LOAD_DELIVERY_BYTES 38

/* If is_so is false, prints the fault and the start of detail, and exits with code 1. */
void require(bool is_so, const char *fault, struct slice detail);

/* Returns the wall-clock time in microseconds. */
uint64_t load_wall_us(void);

/* Returns the value of the argument NAME=VALUE, or NULL if there is none. */
const char *load_option(char **argv, const char *name);
/* Returns the number in the argument NAME=VALUE, or fallback if there is none. */
uint64_t load_number_option(char **argv, const char *name, uint64_t fallback);

/* Appends a number as LOAD_NUMBER_BYTES decimal digits. */
void load_put_number(struct bytes *out, uint64_t number);
/* Returns the number that load_put_number() has written at digits. */
uint64_t load_get_number(const uint8_t *digits);

/* Returns the position after `text` in the first bytes of the frame, or NULL. */
const uint8_t *load_after(struct slice frame, const char *text);

/* Reads an entry of a delivery batch, appends its id to `acks`, and returns its body. */
struct slice load_ack_delivery(struct reader *entries, struct bytes *acks);
/* Reads the entries of a batch of confirms or of ack results, and fails unless all are successes. */
void load_check_results(struct reader *entries, uint8_t kind, uint16_t count);

/* Connects to url, trusting the CA file `ca`, and sends the JSON request `login`.
 * Returns the client after a successful reply. The caller frees the client. */
struct wsclient *load_log_in(const char *url, const char *ca, const char *login);
/* Ends the session of a subscriber, and waits until the server closes the connection. */
void load_log_out(struct wsclient *client);

/* Writes the client's output and returns the events to poll for. Accepts NULL. */
struct pollfd load_flush(struct wsclient *client);

#endif
