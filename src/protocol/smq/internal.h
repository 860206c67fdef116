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
struct smq_tools {
    bool is_good; /* else there is no hasher, and nothing can be done */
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
struct smq_notes {
    uint64_t random;
    uint8_t operation;
    uint8_t host_size;
    bool is_tls;
    bool is_batch;
    /* An argument was wrong: told when the queue turns out to be there. Its words are
     * what the operation keeps. */
    uint8_t fault;
};

struct smq_ask {
    struct http_exchange *x;
    struct smq_tools *tools;
    const struct access_key *key;
    enum smq_operation operation;
    bool is_batch;
    struct slice queue; /* empty: a list of them */
    char queue_name[CALL_NAME_BYTES];
    struct smq_query query;
    struct access_verdict verdict;
    struct smq_fault fault;
};

struct smq_answer {
    struct http_exchange *x;
    struct smq_tools *tools;
    struct smq_notes notes;
    struct slice host;
    struct slice kept; /* by the operation */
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
void smq_handle_put(const struct call_handle *handle, struct bytes *out);
enum status smq_handle_read(struct slice text, struct call_handle *ret) MUST_USE;

/* --- message.c, queue.c: NULL with no fault is no memory --- */

struct call *smq_send_ask(struct smq_ask *a);
struct call *smq_receive_ask(struct smq_ask *a); /* and peek */
struct call *smq_delete_ask(struct smq_ask *a);
struct call *smq_change_ask(struct smq_ask *a);
struct call *smq_queue_create_ask(struct smq_ask *a); /* and set */
struct call *smq_queue_get_ask(struct smq_ask *a);    /* and delete */
struct call *smq_queue_list_ask(struct smq_ask *a);

void smq_send_answer(struct smq_answer *a, struct call *call);
void smq_receive_answer(struct smq_answer *a, struct call *call);
void smq_delete_answer(struct smq_answer *a, struct call *call);
void smq_change_answer(struct smq_answer *a, struct call *call);
void smq_queue_create_answer(struct smq_answer *a, struct call *call);
void smq_queue_set_answer(struct smq_answer *a, struct call *call);
void smq_queue_get_answer(struct smq_answer *a, struct call *call);
void smq_queue_delete_answer(struct smq_answer *a, struct call *call);
void smq_queue_list_answer(struct smq_answer *a, struct call *call);

/* --- reply.c --- */

/* Status and headers; an XML body's first line if there is one to come. */
void smq_reply_begin(struct smq_answer *a, unsigned status, bool has_body);
/* <name xmlns="...">, and the end of it. */
void smq_reply_open(struct smq_answer *a, const char *name);
void smq_reply_close(struct smq_answer *a, const char *name);
void smq_reply_fault(struct smq_answer *a, const struct smq_fault *fault);
/* "http://host", as the client sees it. */
void smq_reply_put_host(const struct smq_answer *a, struct bytes *out);

#endif
