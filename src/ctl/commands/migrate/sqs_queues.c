/* Reads the pages of ListQueues, and writes the common parts of requests. */
#include "ctl/commands/migrate/sqs_queues.h"

#include "base/mem.h"

#include <string.h>

#define PAGE_QUEUES 1000

enum ctl_exit
sqs_urls_read(const struct options *o, struct aws *aws, struct sqs_urls *urls)
{
    struct aws_call *call = NULL;
    const char *token = "";
    enum ctl_exit code = CTL_DONE;
    do {
        struct aws_call *next = aws_call_new(aws, AWS_SQS, "ListQueues");
        json_put_u64(&next->w, "MaxResults", PAGE_QUEUES);
        if (token[0] != '\0')
            aws_call_put(next, "NextToken", token);
        aws_call_free(call);
        aws_call_start(call = next);
        if (!aws_call_wait(call)) {
            code = aws_call_fail(o, call);
            break;
        }
        const struct json_node *page = json_tree_get(call->result, "QueueUrls");
        urls->items = mem_realloc(urls->items, (urls->count + page->count + 1) * sizeof(char *));
        for (uint32_t i = 0; i < page->count; i++)
            urls->items[urls->count++] = mem_copy_text(page->children[i].text);
        token = json_tree_get(call->result, "NextToken")->text;
    } while (token[0] != '\0');
    aws_call_free(call);
    return code;
}

void
sqs_urls_fini(struct sqs_urls *urls)
{
    for (size_t i = 0; i < urls->count; i++)
        mem_free(urls->items[i]);
    mem_free(urls->items);
}

const char *
sqs_name_of(const char *url_or_arn)
{
    const char *name = url_or_arn + strlen(url_or_arn);
    while (name > url_or_arn && name[-1] != '/' && name[-1] != ':')
        name--;
    return name;
}

struct aws_call *
sqs_call_new(struct aws *aws, const char *action, const char *url)
{
    struct aws_call *call = aws_call_new(aws, AWS_SQS, action);
    aws_call_put(call, "QueueUrl", url);
    return call;
}

void
sqs_put_all(struct aws_call *call, const char *name)
{
    json_put_raw(&call->w, name, slice_from_text("[\"All\"]"));
}

void
sqs_entry_begin(struct aws_call *call, size_t id)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%zu", id);
    json_object_begin(&call->w, NULL);
    json_put_string(&call->w, "Id", text);
}
