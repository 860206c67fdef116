/* Door: what the files of the SMQ door share. Pure.
 *
 *   smq.c        which operation a request is, and who may do it
 *   signature.c  who sent it
 *   arguments.c  what its query says: numbers, handles
 *   message.c    operations on messages, there and back
 *   queue.c      the same on queues
 *   reply.c      what all responses have in common
 *   fault.c      errors */
#ifndef HF_PROTOCOL_SMQ_INTERNAL_H
#define HF_PROTOCOL_SMQ_INTERNAL_H

#include "protocol/http/exchange.h"
#include "protocol/http/hash.h"
#include "protocol/http/xml.h"
#include "protocol/smq/fault.h"

/* Alibaba's Java SDK cannot parse an error whose namespace ends in a slash. The namespace
 * of a request is ignored. */
#define SMQ_NAMESPACE "http://mns.aliyuncs.com/doc/v1"

enum smq_operation {
    SMQ_OP_SEND,
    SMQ_OP_RECEIVE,
    SMQ_OP_PEEK,
    SMQ_OP_DELETE,
    SMQ_OP_CHANGE,
    SMQ_OP_QUEUE_CREATE,
    SMQ_OP_QUEUE_SET,
    SMQ_OP_QUEUE_GET,
    SMQ_OP_QUEUE_DELETE,
    SMQ_OP_QUEUE_LIST,
    SMQ_OP_COUNT
};

/* One a thread. */
struct smq_thread_context {
    bool is_valid; /* else there is no hasher, and nothing can be done */
    struct hasher hasher;
    struct bytes text;  /* to sign, or of a message */
    struct bytes query; /* what the query's slices lie in */
};

/* Items of a query, decoded; data NULL: not there. */
struct smq_query {
    struct slice peekonly;
    struct slice waitseconds;
    struct slice count; /* numOfMessages */
    struct slice handle;
    struct slice timeout;
    struct slice metaoverride;
};

/* What answer() needs to know of the request. After it in the notes come the host and
 * what the operation keeps. */
struct smq_saved {
    uint64_t random;
    uint8_t operation;
    uint8_t host_size;
    bool is_tls;
    bool is_batch;
    /* An argument was wrong: told when the queue turns out to be there. Its words are
     * what the operation keeps. */
    uint8_t fault;
};

struct smq_request_state {
    struct http_exchange *x;
    struct smq_thread_context *thread_context;
    const struct access_key *key;
    enum smq_operation operation;
    bool is_batch;
    struct slice queue; /* empty: a list of them */
    char queue_name[API_NAME_BYTES];
    struct smq_query query;
    struct access_verdict verdict;
    struct smq_fault fault;
};

struct smq_response_state {
    struct http_exchange *x;
    struct smq_thread_context *thread_context;
    struct smq_saved saved;
    struct slice host;
    struct slice stored; /* by the operation */
};

/* --- arguments.c --- */

/* SMQ_NONE, or what is wrong. */
enum smq_code
smq_query_read(struct slice query, struct bytes *text, struct smq_query *ret) MUST_USE;
/* A whole number within a range, blanks around it. False: *ret_fault says so. */
bool smq_read_number(struct slice text,
                     const struct smq_range *range,
                     uint32_t *ret_value,
                     struct smq_fault *ret_fault) MUST_USE;
/* "ID-LEASE", both as they are shown. */
void smq_handle_put(const struct api_receipt_handle *handle, struct bytes *out);
enum status smq_handle_read(struct slice text, struct api_receipt_handle *ret) MUST_USE;

/* --- message.c, queue.c: NULL with no fault is no memory --- */

struct api_request *smq_send_request(struct smq_request_state *a);
struct api_request *smq_receive_request(struct smq_request_state *a); /* and peek */
struct api_request *smq_delete_request(struct smq_request_state *a);
struct api_request *smq_change_request(struct smq_request_state *a);
struct api_request *smq_queue_create_request(struct smq_request_state *a); /* and set */
struct api_request *smq_queue_get_request(struct smq_request_state *a); /* and delete */
struct api_request *smq_queue_list_request(struct smq_request_state *a);

void smq_send_respond(struct smq_response_state *a, struct api_request *api_request);
void smq_receive_respond(struct smq_response_state *a, struct api_request *api_request);
void smq_delete_respond(struct smq_response_state *a, struct api_request *api_request);
void smq_change_respond(struct smq_response_state *a, struct api_request *api_request);
void smq_queue_create_respond(struct smq_response_state *a,
                              struct api_request *api_request);
void smq_queue_set_respond(struct smq_response_state *a,
                           struct api_request *api_request);
void smq_queue_get_respond(struct smq_response_state *a,
                           struct api_request *api_request);
void smq_queue_delete_respond(struct smq_response_state *a,
                              struct api_request *api_request);
void smq_queue_list_respond(struct smq_response_state *a,
                            struct api_request *api_request);

/* --- reply.c --- */

/* Status and headers; an XML body's first line if there is one to come. */
void smq_reply_begin(struct smq_response_state *a, unsigned status, bool has_body);
/* <name xmlns="...">, and the end of it. */
void smq_reply_open(struct smq_response_state *a, const char *name);
void smq_reply_close(struct smq_response_state *a, const char *name);
void smq_reply_fault(struct smq_response_state *a, const struct smq_fault *fault);
/* "http://host", as the client sees it. */
void smq_reply_put_host(const struct smq_response_state *a, struct bytes *out);

#endif
