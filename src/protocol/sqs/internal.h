/* Declares the private types and functions of the SQS API. All functions run on a
 * network thread.
 *
 * Each action has two functions. Its *_request() function validates the parameters and
 * builds an API request. Its *_respond() function writes the response from the
 * completed API request, or returns the error to send instead. The HTTP request no
 * longer exists at that point, so the details that the response needs are stored in
 * http_exchange.saved_state. */
#ifndef HF_PROTOCOL_SQS_INTERNAL_H
#define HF_PROTOCOL_SQS_INTERNAL_H

#include "base/topic_name.h"
#include "encoding/sqs_block.h"
#include "protocol/http/exchange.h"
#include "protocol/sqs/handle.h"
#include "protocol/sqs/input.h"
#include "protocol/sqs/output.h"
#include "protocol/sqs/signature.h"

#define SQS_ARN           "arn:aws:sqs:"
#define SQS_ID_BYTES      80
#define SQS_NAME_BYTES    80
#define SQS_MESSAGE_BYTES (1u << 20) /* The upper limit of MaximumMessageSize. */

struct sqs_thread_context {
    struct hasher hasher;
    struct signature_checker signatures;
    struct sqs_input input;
    /* Scratch buffers. A function must finish using a buffer before it calls code that
     * may reuse it. */
    struct bytes scratch;
    struct bytes text;
    struct bytes block;
    struct bytes converted; /* The attributes of a message from another protocol. */
};

/* The start of http_exchange.saved_state. It is followed by the host and then by
 * action-specific data. */
struct sqs_saved {
    enum sqs_action action;
    bool is_xml;
    bool is_tls;
    uint8_t region_size;
    uint16_t host_size;
    uint32_t wanted; /* The bit mask of the attributes to return. */
    char region[SIGNATURE_REGION_BYTES];
};

/* The saved state of one batch entry, or of the only entry of a single-message
 * action. */
struct saved_entry {
    /* The validation error of this batch entry, or FAULT_NONE. An invalid entry is not
     * sent to the broker. Its error text is stored directly after this struct and has
     * text_size bytes, including the NUL. */
    struct sqs_error error;
    uint16_t text_size;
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
    struct task_handle task; /* The parsed TaskHandle of CancelMessageMoveTask. */
    struct slice queue;      /* The name of the queue, or empty for ListQueues. */
    bool is_fifo;            /* True if the queue's name ends in ".fifo". */
    /* For a send, the AWSTraceHeader of the messages that do not specify their own. */
    struct slice trace;
    /* The bit mask of the attributes that the response must include. It is copied to
     * sqs_saved.wanted. */
    uint32_t wanted;
    /* Action-specific data that is saved for writing the response. sqs.c frees the
     * buffer. */
    struct bytes more;
};

struct response_state {
    struct http_exchange *x;
    struct sqs_thread_context *thread_context;
    struct sqs_saved saved;
    struct slice host;
    struct slice more; /* The data from request_state.more. */
    struct slice queue;
    bool is_fifo;
    struct sqs_output out;
    size_t result_begin; /* The offset in an XML response at which the action's result starts. */
};

/* The result of a *_request() function. It has either an error or an API request. */
struct sqs_request_result {
    struct sqs_error error;
    struct api_request *api_request;
};

/* Returns a result that holds api_request. A NULL api_request means out of memory and
 * gives FAULT_UNAVAILABLE. */
struct sqs_request_result sqs_request_ok(struct api_request *api_request);

/* Returns a result with the given fault and static text, which may be NULL. */
struct sqs_request_result sqs_request_refuse(enum sqs_fault fault, const char *text);

/* Returns a result that holds api_request if `error` is FAULT_NONE. Otherwise frees
 * api_request and returns a result that holds `error`. api_request must not be NULL. */
struct sqs_request_result sqs_request_unless(struct sqs_error error,
                                             struct api_request *api_request);

/* Returns true if the text is not empty and consists of letters, digits, hyphens and
 * underscores. */
bool sqs_is_word(struct slice text);
/* Returns true if the text is 1 to 80 letters, digits, hyphens and underscores. */
bool sqs_is_identifier(struct slice text);

/* Returns the queue name in an ARN, which is the text after the last colon. The rest of
 * the ARN is ignored. */
struct slice sqs_arn_queue(struct slice arn);

/* Returns FAULT_PARAMETER with a text that names the parameter and its value, unless the
 * number is absent or is from min to max inclusive. */
struct sqs_error
sqs_check_range(const char *parameter, struct sqs_number n, int64_t min, int64_t max);
/* Appends the queue URL "http://host/000000000000/name", with the scheme and host that
 * the client used. */
void sqs_put_url(const struct response_state *b, struct slice queue, struct bytes *out);
/* Writes a message's SequenceNumber as 20 digits. If `item` is NULL, writes it as a
 * member of the current object. Otherwise writes it as a map entry, and `item` is the
 * entry's element name in XML. */
void sqs_put_sequence(struct sqs_output *o, const char *item, uint64_t sequence);

/* Appends the queue's ARN, with the region from the client's signature. */
void sqs_put_arn(const struct response_state *b, struct slice queue, struct bytes *out);

/* --- batch.c --- */

/* Validates the number of entries and their ids. Always succeeds for a
 * single-message action. */
struct sqs_error batch_check(const struct sqs_input *in);
/* Saves an entry's id and state for the response. Must be called for every entry,
 * including rejected entries. */
void
batch_save_entry(struct request_state *a, struct saved_entry *saved, const struct sqs_entry *e);
/* Completes the API request for a batch or single-message action, and takes ownership
 * of api_request. `count` is the number of entries that passed validation. An invalid
 * single-message action fails at once. A batch or an invalid receipt handle goes to the leader even
 * if count is 0, because SQS reports a missing queue first. */
struct sqs_request_result
batch_request(struct request_state *a, struct api_request *api_request, uint8_t count);

/* Writes the response to a send, delete or visibility change, either single or batched. */
struct sqs_error batch_respond(struct response_state *b, struct api_request *api_request);

/* --- queue.c --- */

/* Builds the API request for CreateQueue. */
struct sqs_request_result create_queue_request(struct request_state *a);

/* Builds the API request for SetQueueAttributes. */
struct sqs_request_result set_queue_request(struct request_state *a);

/* Builds the API request for GetQueueAttributes. */
struct sqs_request_result get_queue_request(struct request_state *a);

/* Builds the API request for GetQueueUrl, DeleteQueue or PurgeQueue, whose only argument is the
 * queue. */
struct sqs_request_result plain_request(struct request_state *a);

/* Builds the API request for one page of ListQueues or ListDeadLetterSourceQueues. */
struct sqs_request_result list_queues_request(struct request_state *a);

/* Writes the response to CreateQueue or GetQueueUrl. */
struct sqs_error url_respond(struct response_state *b, struct api_request *api_request);

/* Writes the response to GetQueueAttributes. */
struct sqs_error get_queue_respond(struct response_state *b, struct api_request *api_request);

/* Writes the response to ListQueues or ListDeadLetterSourceQueues. */
struct sqs_error list_queues_respond(struct response_state *b, struct api_request *api_request);

/* Returns the error, if any, of an action whose response has no fields. */
struct sqs_error nothing_respond(struct response_state *b, struct api_request *api_request);

/* --- tags.c, policy.c --- */

/* Validates the request's tags and adds them to the metadata changes of api_request. */
struct sqs_error tags_read(const struct sqs_input *in, struct api_request *api_request);

/* Builds the API request for TagQueue or UntagQueue. */
struct sqs_request_result change_tags_request(struct request_state *a);

/* Builds the API request for ListQueueTags. */
struct sqs_request_result list_tags_request(struct request_state *a);

/* Writes the response to ListQueueTags. */
struct sqs_error list_tags_respond(struct response_state *b, struct api_request *api_request);

/* Builds the API request for AddPermission or RemovePermission. */
struct sqs_request_result permission_request(struct request_state *a);

/* Returns the error, if any, of AddPermission or RemovePermission. */
struct sqs_error permission_respond(struct response_state *b, struct api_request *api_request);

/* --- send.c, receive.c --- */

/* Validates an optional group id, deduplication id or receive attempt id. Returns FAULT_PARAMETER
 * with a text that names the parameter, unless the id has 1 to 128 characters from ! to ~. */
struct sqs_error sqs_check_id(const char *parameter, struct slice id);

/* Builds the API request for SendMessage or SendMessageBatch. */
struct sqs_request_result send_request(struct request_state *a);

/* Builds the API request for ReceiveMessage. */
struct sqs_request_result receive_request(struct request_state *a);

/* Builds the API request for DeleteMessage, ChangeMessageVisibility or their batch
 * forms. */
struct sqs_request_result handles_request(struct request_state *a);

/* Writes the response to ReceiveMessage. */
struct sqs_error receive_respond(struct response_state *b, struct api_request *api_request);

/* --- move.c --- */

/* Builds the API request for StartMessageMoveTask. */
struct sqs_request_result move_start_request(struct request_state *a);

/* Builds the API request for ListMessageMoveTasks. */
struct sqs_request_result move_list_request(struct request_state *a);

/* Builds the API request for CancelMessageMoveTask. */
struct sqs_request_result move_cancel_request(struct request_state *a);

/* Writes the response to any of the three move task actions. */
struct sqs_error move_respond(struct response_state *b, struct api_request *api_request);

#endif
