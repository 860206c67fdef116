/* Declares the private types and functions of the SMQ API. All functions run on a
 * network thread.
 *
 *   smq.c        request routing and authorization
 *   signature.c  authentication
 *   arguments.c  query parameters, numbers and receipt handles
 *   message.c    requests and responses of message operations
 *   properties.c user properties and system properties of messages
 *   queue.c      requests and responses of queue operations
 *   reply.c      the parts that all responses share
 *   fault.c      errors */
#ifndef HF_PROTOCOL_SMQ_INTERNAL_H
#define HF_PROTOCOL_SMQ_INTERNAL_H

#include "protocol/content/content.h"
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

/* The state that all SMQ requests of a network thread share. */
struct smq_thread_context {
    /* False if the hasher could not be initialized. Every request then fails. */
    bool is_valid;
    struct hasher hasher;
    struct bytes text;  /* Scratch space for the string to sign or for a message. */
    struct bytes block; /* The encoded properties of the message that is being sent. */
    struct bytes query; /* The storage for the slices in struct smq_query. */
};

/* The decoded query parameters. A missing parameter has NULL data. */
struct smq_query {
    struct slice peekonly;
    struct slice waitseconds;
    struct slice count; /* numOfMessages */
    struct slice handle;
    struct slice timeout;
    struct slice metaoverride;
};

/* The request details that build_response() needs. In http_exchange.saved_state, this
 * struct is followed by the host and then by operation-specific data. */
struct smq_saved {
    uint64_t random;
    uint8_t operation;
    uint8_t host_size;
    bool is_tls;
    bool is_batch;
    /* The code of an argument error, which is reported only if the queue exists. The
     * error text is saved as the operation-specific data. */
    uint8_t fault;
};

struct smq_request_state {
    struct http_exchange *x;
    struct smq_thread_context *thread_context;
    const struct access_key *key;
    enum smq_operation operation;
    bool is_batch;
    struct slice queue; /* Empty for a request that lists queues. */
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
    struct slice stored; /* The operation-specific data. */
};

/* --- arguments.c --- */

/* Decodes the query parameters into ret, whose slices point into text. Returns
 * SMQ_NONE, or SMQ_QUERY if a parameter is unknown, repeated or malformed. */
enum smq_code
smq_query_read(struct slice query, struct bytes *text, struct smq_query *ret) MUST_USE;
/* Parses a decimal integer, ignoring surrounding whitespace. Returns false and sets
 * *ret_fault if the text is not an integer within the range. */
bool smq_read_number(struct slice text,
                     const struct smq_range *range,
                     uint32_t *ret_value,
                     struct smq_fault *ret_fault) MUST_USE;
/* Appends a receipt handle in the form "UUID-LEASE", where LEASE is a decimal
 * number. */
void smq_handle_put(const struct api_receipt_handle *handle, struct bytes *out);

/* Parses a receipt handle that smq_handle_put() wrote. Returns ST_INVALID if it is
 * malformed. */
enum status smq_handle_read(struct slice text, struct api_receipt_handle *ret) MUST_USE;

/* --- message.c, queue.c ---
 *
 * The *_request() functions return an API request that the caller owns, or NULL on
 * failure. a->fault then holds the error, or is SMQ_NONE if out of memory. */

/* Builds the API request that sends one message or a batch. */
struct api_request *smq_send_request(struct smq_request_state *a);

/* Builds the API request that receives or peeks at messages. */
struct api_request *smq_receive_request(struct smq_request_state *a);

/* Builds the API request that deletes one message or a batch. */
struct api_request *smq_delete_request(struct smq_request_state *a);

/* Builds the API request that changes a message's visibility timeout. */
struct api_request *smq_change_request(struct smq_request_state *a);

/* Builds the API request that creates a queue or sets its attributes. */
struct api_request *smq_queue_create_request(struct smq_request_state *a);

/* Builds the API request that reads a queue's attributes or deletes the queue. */
struct api_request *smq_queue_get_request(struct smq_request_state *a);

/* Builds the API request that lists queues. */
struct api_request *smq_queue_list_request(struct smq_request_state *a);

/* Writes the response to a send. */
void smq_send_respond(struct smq_response_state *a, struct api_request *api_request);

/* Writes the response to a receive or peek. */
void smq_receive_respond(struct smq_response_state *a, struct api_request *api_request);

/* Writes the response to a message deletion. */
void smq_delete_respond(struct smq_response_state *a, struct api_request *api_request);

/* Writes the response to a change of the visibility timeout. */
void smq_change_respond(struct smq_response_state *a, struct api_request *api_request);

/* Writes the response to CreateQueue. */
void smq_queue_create_respond(struct smq_response_state *a, struct api_request *api_request);

/* Writes the response to SetQueueAttributes or DeleteQueue, which has no body. */
void smq_nothing_respond(struct smq_response_state *a, struct api_request *api_request);

/* Writes the response to GetQueueAttributes. */
void smq_queue_get_respond(struct smq_response_state *a, struct api_request *api_request);

/* Writes the response to ListQueue. */
void smq_queue_list_respond(struct smq_response_state *a, struct api_request *api_request);

/* --- properties.c --- */

/* Validates and encodes the properties of the Message element at the index `message` of the
 * document. *ret_block is empty if there are none, and is valid until the next call.
 * *ret_counted_bytes is the total size of their names and values. Overwrites the thread's scratch
 * text. Returns false and sets a->fault if a property is invalid. */
bool smq_properties_read(struct smq_request_state *a,
                         const struct xml_document *d,
                         size_t message,
                         struct slice *ret_block,
                         size_t *ret_counted_bytes) MUST_USE;

/* Writes the UserProperties and SystemProperties elements of a message, and omits an element that
 * would be empty. The caller must have passed ATTRIBUTES_SMQ to content_init(). */
void smq_properties_put(const struct content *content, struct bytes *out);

/* --- reply.c --- */

/* Sets the status and the common headers. If has_body is true, also writes the XML
 * declaration. */
void smq_reply_begin(struct smq_response_state *a, unsigned status, bool has_body);
/* Writes the start tag of the root element, with the SMQ namespace. */
void smq_reply_open(struct smq_response_state *a, const char *name);

/* Writes the end tag of the root element. */
void smq_reply_close(struct smq_response_state *a, const char *name);

/* Writes a complete error response. */
void smq_reply_fault(struct smq_response_state *a, const struct smq_fault *fault);
/* Appends the base URL that the client used, such as "http://host". */
void smq_reply_put_host(const struct smq_response_state *a, struct bytes *out);

#endif
