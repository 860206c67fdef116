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

struct sqs_tools {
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
struct sqs_notes {
    enum sqs_action action;
    bool is_xml;
    bool is_tls;
    uint8_t region_size;
    uint16_t host_size;
    uint32_t wanted; /* bits of the attributes that are to be told */
    char region[SIGNATURE_REGION_BYTES];
};

/* The same for each entry of a batch, or for the one of a single call. */
struct entry_note {
    struct sqs_error error; /* not FAULT_NONE: refused here, and not in the call */
    uint8_t id_size;
    bool has_attributes;
    bool has_system;
    char id[SQS_ID_BYTES];
    uint8_t body_md5[MD5_BYTES];
    uint8_t attributes_md5[MD5_BYTES];
    uint8_t system_md5[MD5_BYTES];
};

struct asking {
    struct http_exchange *x;
    struct sqs_tools *tools;
    struct sqs_input *in;
    struct signer signer;
    struct access_verdict verdict;
    struct slice queue; /* that it is about; empty for ListQueues */
    bool is_fifo;       /* by its name */
    uint32_t wanted;    /* for struct sqs_notes */
    struct bytes more;  /* appended to the notes; freed by the door */
};

struct answering {
    struct http_exchange *x;
    struct sqs_tools *tools;
    struct sqs_notes notes;
    struct slice host;
    struct slice more; /* what ask() put there */
    struct slice queue;
    bool is_fifo;
    struct sqs_output out;
};

/* The call to make. NULL without an error: there is nothing to ask, and answer() gets
 * NULL at once. */
struct sqs_ask {
    struct sqs_error error;
    struct call *call;
};

struct sqs_ask sqs_ask_call(struct call *call); /* NULL: no memory */
struct sqs_ask sqs_ask_refuse(enum sqs_fault fault, const char *text);

/* The name in an ARN, of which only the last part counts. */
struct slice sqs_arn_queue(struct slice arn);
bool sqs_is_fifo(struct slice queue);
/* Absent is fine; else it must be in the range. */
bool sqs_is_in_range(struct sqs_number n, int64_t least, int64_t most);
/* "http://host/000000000000/name", by which the client came. */
void sqs_put_url(const struct answering *b, struct slice queue, struct bytes *out);
/* 20 digits. item: NULL for a member of its own, else a pair of this map. */
void sqs_put_sequence(struct sqs_output *o, const char *item, uint64_t sequence);
void sqs_put_arn(const struct answering *b, struct slice queue, struct bytes *out);

/* batch.c: all that has entries */
struct sqs_error batch_check(const struct sqs_input *in);
/* A note of an entry that is refused, or went into the call. */
void batch_note(struct asking *a, struct entry_note *note, const struct sqs_entry *e);
/* The call of all entries that were not refused: it has count of them. */
struct sqs_ask batch_ask(struct asking *a, struct call *call, uint8_t count);
struct sqs_error batch_answer(struct answering *b, struct call *call);

/* queue.c */
struct sqs_ask create_queue_ask(struct asking *a);
struct sqs_ask set_queue_ask(struct asking *a);
struct sqs_ask get_queue_ask(struct asking *a);
struct sqs_ask get_url_ask(struct asking *a);
struct sqs_ask delete_queue_ask(struct asking *a);
struct sqs_ask purge_ask(struct asking *a);
struct sqs_ask list_queues_ask(struct asking *a);
struct sqs_ask list_sources_ask(struct asking *a);
struct sqs_error url_answer(struct answering *b, struct call *call);
struct sqs_error get_queue_answer(struct answering *b, struct call *call);
struct sqs_error list_queues_answer(struct answering *b, struct call *call);
struct sqs_error nothing_answer(struct answering *b, struct call *call);

/* send.c, receive.c */
struct sqs_ask send_ask(struct asking *a);
struct sqs_ask receive_ask(struct asking *a);
struct sqs_ask handles_ask(struct asking *a);
struct sqs_error receive_answer(struct answering *b, struct call *call);

/* move.c */
struct sqs_ask move_start_ask(struct asking *a);
struct sqs_ask move_list_ask(struct asking *a);
struct sqs_ask move_cancel_ask(struct asking *a);
struct sqs_error move_answer(struct answering *b, struct call *call);

#endif
