/* Declares the private types and functions of the SNS API. All functions run on a network
 * thread.
 *
 * Each action has a *_request() function, which validates the parameters and builds an API
 * request, and may have a *_respond() function, which writes the result from the completed API
 * request. A function that returns false or NULL has already written an error response. */
#ifndef HF_PROTOCOL_SNS_INTERNAL_H
#define HF_PROTOCOL_SNS_INTERNAL_H

#include "base/topic_name.h"
#include "protocol/sns/params.h"
#include "protocol/sqs/outgoing.h"
#include "protocol/sqs/output.h"
#include "protocol/sqs/signature.h"
#include "rpc/error.h"

#define SNS_NAMESPACE "http://sns.amazonaws.com/doc/2010-03-31/"
#define STS_NAMESPACE "https://sts.amazonaws.com/doc/2011-06-15/"

/* The start of the ARN that identifies an access key. The key's id follows. */
#define SNS_USER_ARN  "arn:aws:iam::" AWS_ACCOUNT ":user/"
/* The rule of sns_is_line(), for error messages. */
#define SNS_LINE_RULE "The value can have at most 100 characters, and no control characters."

#define SNS_ROWS                  100 /* The maximum number of elements in a list or map of a request. */
#define SNS_MESSAGE_BYTES         (1u << 20) /* The upper limit of MaximumMessageSize. */
#define SNS_DEFAULT_MESSAGE_BYTES (256u << 10)

/* Expands to the two arguments that "%.*s" needs to print a text from a request. A long
 * text is shortened, so that an error message stays small. */
#define QUOTED(text) sns_quoted_size(text), (text).size == 0 ? "" : (const char *)(text).data

enum sns_fault {
    SNS_INVALID_ACTION,
    SNS_UNSUPPORTED,
    SNS_MALFORMED,
    SNS_VALIDATION,
    SNS_PARAMETER,
    SNS_ATTRIBUTE_VALUE,
    SNS_DENIED,
    SNS_NOT_FOUND,
    SNS_NO_RESOURCE,
    SNS_EMPTY_BATCH,
    SNS_BATCH_COUNT,
    SNS_BATCH_IDS,
    SNS_BATCH_ID,
    SNS_BATCH_SIZE,
    SNS_TOPIC_LIMIT,
    SNS_SUBSCRIPTION_LIMIT,
    SNS_REPLAY_LIMIT,
    SNS_STATE,
    SNS_TAG_LIMIT,
    SNS_RATE_LIMIT,
    SNS_FULL,
    SNS_UNAVAILABLE,
    SNS_FAULT_COUNT
};

struct sns_thread_context {
    struct hasher hasher;
    struct signature_checker signatures;
    struct params params;
    /* Scratch space. A function must finish using it before it calls code that may reuse it. */
    struct row rows[SNS_ROWS];
    struct sqs_attribute attributes[SNS_ROWS];
    struct bytes scratch;
    struct bytes block;
    struct bytes text;
};

/* The state of an exchange while its request is parsed or its response is written. */
struct sns_exchange {
    struct http_exchange *x;
    struct sns_thread_context *thread_context;
    const char *xmlns; /* The XML namespace of the response. */
    struct sqs_output out;
    struct slice region; /* The region that the client signed with. */
    /* The plain name of the request's topic, or empty if it names none. */
    struct slice topic;
    /* The next two fields are valid only while the request is parsed. During that time,
     * an action may append data for its _respond() function to x->saved_state. */
    const struct params *params;
    struct signer signer;
    /* The data that the action's _request() function has appended to x->saved_state.
     * Valid only while the response is written. */
    struct slice saved;
};

/* Returns the contents of a buffer, borrowed from it. */
static inline struct slice
sns_contents(const struct bytes *buffer)
{
    return slice_of(buffer->data, buffer->size);
}

/* --- response.c --- */

/* Returns the number of bytes of `text` that an error message shows. */
int sns_quoted_size(struct slice text);

/* Replaces the response with an error. Always returns false, so that a function which
 * validates parameters can return the result. The message of SNS_PARAMETER gets the prefix
 * "Invalid parameter: ". */
bool sns_fail(struct sns_exchange *e, enum sns_fault fault, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* Works like sns_fail() for a failure code of the broker (rpc/error.h). An action that needs a
 * different error for a code handles that code first. */
bool sns_fail_code(struct sns_exchange *e, uint16_t code);

/* Works like sns_fail() for a required parameter that the request lacks. */
bool sns_fail_missing(struct sns_exchange *e, const char *member);

/* Replaces the response with an error of signature_check(). */
void sns_fail_signature(struct sns_exchange *e, struct sqs_error error);

/* Writes the error for a request to an AWS service that Holdfast does not implement. The
 * error is JSON or XML, depending on the request. */
void sns_fail_service(struct sns_exchange *e, struct slice service);

/* Writes the members that describe the failure of one batch entry. */
void sns_put_entry_error(struct sns_exchange *e, uint16_t code);

/* Begins a successful response. has_result is true if the action's response has a
 * ...Result element. */
void sns_begin_response(struct sns_exchange *e, const char *action, bool has_result);

/* Ends the response that sns_begin_response() has begun with the same arguments. */
void sns_end_response(struct sns_exchange *e, const char *action, bool has_result);

/* Writes one entry of a map of attributes. */
void sns_put_entry(struct sns_exchange *e, const char *key, struct slice value);

/* --- request.c --- */

/* The parts of an ARN, "arn:PARTITION:SERVICE:REGION:ACCOUNT:RESOURCE", that Holdfast uses.
 * The resource may contain colons. */
struct arn {
    struct slice service;
    struct slice region;
    struct slice resource;
};

/* Splits an ARN. The result borrows from `text`. Returns false if the text is not an ARN. */
bool arn_parse(struct slice text, struct arn *ret_arn);

/* Returns the ARN of a topic in the client's region, or of its subscription `id` unless `id` is
 * NULL. The result is borrowed from the scratch buffer. */
struct slice sns_arn_of(struct sns_exchange *e, struct slice topic, const struct uuid *id);

/* Parses the named parameter as the ARN of a topic, and sets e->topic. The ARN must have the
 * region that the client signed with. */
bool sns_read_topic(struct sns_exchange *e, const char *parameter);

/* Parses the parameter SubscriptionArn, sets e->topic and stores the subscription's id. If the
 * ARN's last part is not a UUID, stores zero, which no subscription has as its id. */
bool sns_read_subscription(struct sns_exchange *e, struct uuid *ret_id);

/* Collects a list or map of the request in thread_context->rows, like params_rows(). */
bool sns_read_rows(struct sns_exchange *e,
                   const char *list,
                   const char *const *fields,
                   size_t *ret_count);

/* Collects the map Attributes in thread_context->rows, with the name in the first field and
 * the value in the second. Rejects a name that occurs twice. */
bool sns_read_attributes(struct sns_exchange *e, size_t *ret_count);

/* Parses "true" or "false" in any letter case. Writes no error. */
bool sns_parse_bool(struct slice text, bool *ret_value);

/* Returns true if valid UTF-8 text has at most 100 characters and no control characters. Writes no
 * error. */
bool sns_is_line(struct slice text);

/* Returns true if the text is one JSON object. Writes no error. */
bool sns_is_json_object(struct slice text);

/* Returns a new API request for e->topic, after checking that the client has any of the
 * permissions in `needed` on that topic. If `needed` is 0, the request instead carries the
 * client's permissions in api_request.viewer, for the broker to check. */
struct api_request *sns_request_new(struct sns_exchange *e,
                                    enum api_operation operation,
                                    uint8_t needed,
                                    uint8_t entries);

/* Returns `request` if is_valid is true. Otherwise frees it and returns NULL. */
struct api_request *sns_request_if(struct api_request *request, bool is_valid);

/* Parses the optional parameter NextToken, which names the last topic and the last queue of the
 * previous page. The results are borrowed from the request, and are empty for the first page. */
bool sns_read_token(struct sns_exchange *e, struct slice *ret_topic, struct slice *ret_queue);

/* Writes the NextToken that sns_read_token() parses. */
void sns_put_token(struct sns_exchange *e, struct slice topic, struct slice queue);

/* --- topic.c --- */

/* Builds the API request for CreateTopic. */
struct api_request *sns_create_topic_request(struct sns_exchange *e);

/* Writes the result of CreateTopic. */
bool sns_create_topic_respond(struct sns_exchange *e, const struct api_request *request);

/* Builds the API request for DeleteTopic. */
struct api_request *sns_delete_topic_request(struct sns_exchange *e);

/* Writes the result of DeleteTopic. */
bool sns_delete_topic_respond(struct sns_exchange *e, const struct api_request *request);

/* Builds the API request for ListTopics. */
struct api_request *sns_list_topics_request(struct sns_exchange *e);

/* Writes the result of ListTopics. */
bool sns_list_topics_respond(struct sns_exchange *e, const struct api_request *request);

/* Builds the API request for GetTopicAttributes. */
struct api_request *sns_get_topic_request(struct sns_exchange *e);

/* Writes the result of GetTopicAttributes. */
bool sns_get_topic_respond(struct sns_exchange *e, const struct api_request *request);

/* Builds the API request for SetTopicAttributes. */
struct api_request *sns_set_topic_request(struct sns_exchange *e);

/* --- tags.c --- */

/* Adds the request's parameter Tags to the metadata changes of `request`, and stores the number
 * of tags in *ret_count. */
bool sns_read_tags(struct sns_exchange *e, struct api_request *request, size_t *ret_count);

/* Builds the API request for TagResource. */
struct api_request *sns_tag_request(struct sns_exchange *e);

/* Builds the API request for UntagResource. */
struct api_request *sns_untag_request(struct sns_exchange *e);

/* Writes the result of TagResource or UntagResource. */
bool sns_tag_respond(struct sns_exchange *e, const struct api_request *request);

/* Builds the API request for ListTagsForResource. */
struct api_request *sns_list_tags_request(struct sns_exchange *e);

/* Writes the result of ListTagsForResource. */
bool sns_list_tags_respond(struct sns_exchange *e, const struct api_request *request);

/* --- permission.c --- */

/* Returns the default value of the attribute Policy for the topic e->topic, which
 * applies until a client sets a policy. The result is borrowed from
 * thread_context->text. */
struct slice sns_default_policy(struct sns_exchange *e);

/* Builds the API request for AddPermission. */
struct api_request *sns_add_permission_request(struct sns_exchange *e);

/* Builds the API request for RemovePermission. */
struct api_request *sns_remove_permission_request(struct sns_exchange *e);

/* Writes the result of AddPermission or RemovePermission. */
bool sns_permission_respond(struct sns_exchange *e, const struct api_request *request);

/* --- subscription.c --- */

/* Builds the API request for Subscribe. */
struct api_request *sns_subscribe_request(struct sns_exchange *e);

/* Writes the result of Subscribe. */
bool sns_subscribe_respond(struct sns_exchange *e, const struct api_request *request);

/* Builds the API request for Unsubscribe. */
struct api_request *sns_unsubscribe_request(struct sns_exchange *e);

/* Writes the result of Unsubscribe. */
bool sns_unsubscribe_respond(struct sns_exchange *e, const struct api_request *request);

/* Builds the API request for GetSubscriptionAttributes. */
struct api_request *sns_get_subscription_request(struct sns_exchange *e);

/* Writes the result of GetSubscriptionAttributes. */
bool sns_get_subscription_respond(struct sns_exchange *e, const struct api_request *request);

/* Builds the API request for SetSubscriptionAttributes. */
struct api_request *sns_set_subscription_request(struct sns_exchange *e);

/* Writes the result of SetSubscriptionAttributes. */
bool sns_set_subscription_respond(struct sns_exchange *e, const struct api_request *request);

/* Builds the API request for ListSubscriptionsByTopic. */
struct api_request *sns_list_by_topic_request(struct sns_exchange *e);

/* Builds the API request for ListSubscriptions. */
struct api_request *sns_list_subscriptions_request(struct sns_exchange *e);

/* Writes the result of ListSubscriptions or ListSubscriptionsByTopic. */
bool sns_list_subscriptions_respond(struct sns_exchange *e, const struct api_request *request);

/* --- publish.c --- */

/* Builds the API request for Publish. */
struct api_request *sns_publish_request(struct sns_exchange *e);

/* Writes the result of Publish. */
bool sns_publish_respond(struct sns_exchange *e, const struct api_request *request);

/* Builds the API request for PublishBatch. */
struct api_request *sns_publish_batch_request(struct sns_exchange *e);

/* Writes the result of PublishBatch. */
bool sns_publish_batch_respond(struct sns_exchange *e, const struct api_request *request);

#endif
