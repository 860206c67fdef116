/* The requests and names of SQS queues that the source, the target and the definitions share. */
#ifndef HF_CTL_COMMANDS_MIGRATE_SQS_QUEUES_H
#define HF_CTL_COMMANDS_MIGRATE_SQS_QUEUES_H

#include "ctl/transport/aws.h"

#define SQS_BATCH_ENTRIES 10

/* The URLs of all queues. */
struct sqs_urls {
    char **items;
    size_t count;
};

/* Lists the queues into the zeroed *urls. On failure, prints an error and returns the exit code. Call
 * sqs_urls_fini() in any case. */
enum ctl_exit
sqs_urls_read(const struct options *o, struct aws *aws, struct sqs_urls *urls) MUST_USE;

/* Frees the URLs. */
void sqs_urls_fini(struct sqs_urls *urls);

/* Returns the name at the end of a queue's URL or of an ARN. It borrows from the text. */
const char *sqs_name_of(const char *url_or_arn);

/* Returns a call of SQS for the queue with this URL. It has not started. */
struct aws_call *sqs_call_new(struct aws *aws, const char *action, const char *url);

/* Writes an array with the single element "All". */
void sqs_put_all(struct aws_call *call, const char *name);

/* Opens an entry of a batch. Its Id is a number. */
void sqs_entry_begin(struct aws_call *call, size_t id);

#endif
