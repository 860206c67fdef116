/* Door: what the files of the actions share. Private to src/protocol/sqs.
 *
 * An action has two halves: ask() makes a call of the parameters, answer() makes the
 * response of the call that came back. What the second half must know of the request
 * goes into the exchange's notes, since the request is gone by then. */
#ifndef HF_PROTOCOL_SQS_INTERNAL_H
#define HF_PROTOCOL_SQS_INTERNAL_H

#include "protocol/http/exchange.h"
#include "protocol/sqs/input.h"
#include "protocol/sqs/output.h"
#include "protocol/sqs/signature.h"

#define SQS_ACCOUNT       "000000000000"
#define SQS_ARN           "arn:aws:sqs:"
#define SQS_ID_BYTES      80
#define SQS_NAME_BYTES    80
#define SQS_MESSAGE_BYTES (1u << 20) /* the greatest MaximumMessageSize */

struct sqs_thread_context {
    struct hasher hasher;
    struct signature_checker signatures;
    struct sqs_input input;
    /* Room to work in. Who fills one uses it up before calling others. */
    struct bytes scratch;
    struct bytes text;
    struct bytes block;
    struct bytes converted; /* attributes of a message from another door */
};

/* The beginning of the notes. The host is after it, then what the action adds. */
struct sqs_saved {
    enum sqs_action action;
    bool is_xml;
    bool is_tls;
    uint8_t region_size;
    uint16_t host_size;
    uint32_t wanted; /* bits of the attributes that are to be told */
    char region[SIGNATURE_REGION_BYTES];
};

/* The same for each entry of a batch, or for the one of a single call. */
struct saved_entry {
    struct sqs_error error; /* not FAULT_NONE: refused here, and not in the call */
    uint8_t id_size;
    bool has_attributes;
    bool has_system;
    char id[SQS_ID_BYTES];
    uint8_t body_md5[MD5_BYTES];
    uint8_t attributes_md5[MD5_BYTES];
    uint8_t system_md5[MD5_BYTES];
};

struct request_state {
    struct http_exchange *x;
    struct sqs_thread_context *thread_context;
    struct sqs_input *in;
    struct signer signer;
    struct access_verdict verdict;
    struct slice queue; /* that it is about; empty for ListQueues */
    bool is_fifo;       /* by its name */
    uint32_t wanted;    /* for struct sqs_saved */
    struct bytes more;  /* appended to the notes; freed by the door */
};

struct response_state {
    struct http_exchange *x;
    struct sqs_thread_context *thread_context;
    struct sqs_saved saved;
    struct slice host;
    struct slice more; /* what ask() put there */
    struct slice queue;
    bool is_fifo;
    struct sqs_output out;
};

/* The call to make. NULL without an error: there is nothing to ask, and answer() gets
 * NULL at once. */
struct sqs_request_result {
    struct sqs_error error;
    struct api_request *call;
};

struct sqs_request_result
sqs_request_ok(struct api_request *api_request); /* NULL: no memory */
struct sqs_request_result sqs_request_refuse(enum sqs_fault fault, const char *text);

/* The name in an ARN, of which only the last part counts. */
struct slice sqs_arn_queue(struct slice arn);
bool sqs_is_fifo(struct slice queue);
/* Absent is fine; else it must be in the range. */
bool sqs_is_in_range(struct sqs_number n, int64_t min, int64_t max);
/* "http://host/000000000000/name", by which the client came. */
void sqs_put_url(const struct response_state *b, struct slice queue, struct bytes *out);
/* 20 digits. item: NULL for a member of its own, else a pair of this map. */
void sqs_put_sequence(struct sqs_output *o, const char *item, uint64_t sequence);
void sqs_put_arn(const struct response_state *b, struct slice queue, struct bytes *out);

/* batch.c: all that has entries */
struct sqs_error batch_check(const struct sqs_input *in);
/* A note of an entry that is refused, or went into the call. */
void batch_save_entry(struct request_state *a,
                      struct saved_entry *note,
                      const struct sqs_entry *e);
/* The call of all entries that were not refused: it has count of them. */
struct sqs_request_result
batch_request(struct request_state *a, struct api_request *api_request, uint8_t count);
struct sqs_error batch_respond(struct response_state *b,
                               struct api_request *api_request);

/* queue.c */
struct sqs_request_result create_queue_request(struct request_state *a);
struct sqs_request_result set_queue_request(struct request_state *a);
struct sqs_request_result get_queue_request(struct request_state *a);
struct sqs_request_result get_url_request(struct request_state *a);
struct sqs_request_result delete_queue_request(struct request_state *a);
struct sqs_request_result purge_request(struct request_state *a);
struct sqs_request_result list_queues_request(struct request_state *a);
struct sqs_request_result list_sources_request(struct request_state *a);
struct sqs_error url_respond(struct response_state *b, struct api_request *api_request);
struct sqs_error get_queue_respond(struct response_state *b,
                                   struct api_request *api_request);
struct sqs_error list_queues_respond(struct response_state *b,
                                     struct api_request *api_request);
struct sqs_error nothing_respond(struct response_state *b,
                                 struct api_request *api_request);

/* send.c, receive.c */
struct sqs_request_result send_request(struct request_state *a);
struct sqs_request_result receive_request(struct request_state *a);
struct sqs_request_result handles_request(struct request_state *a);
struct sqs_error receive_respond(struct response_state *b,
                                 struct api_request *api_request);

/* move.c */
struct sqs_request_result move_start_request(struct request_state *a);
struct sqs_request_result move_list_request(struct request_state *a);
struct sqs_request_result move_cancel_request(struct request_state *a);
struct sqs_error move_respond(struct response_state *b,
                              struct api_request *api_request);

#endif
