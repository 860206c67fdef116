/* Derives the region and the URL of SNS from a host name of Amazon SQS. It opens no connection. */
#ifndef HF_CTL_TRANSPORT_AWS_ENDPOINT_H
#define HF_CTL_TRANSPORT_AWS_ENDPOINT_H

#include "base/status.h"

#define AWS_REGION_BYTES 64

struct aws_endpoint {
    char region[AWS_REGION_BYTES];
    char sns_url[2 * AWS_REGION_BYTES];
};

/* Fills in *ret_endpoint and returns true if `host` is one of Amazon's names for SQS. */
bool aws_endpoint_of_host(const char *host, struct aws_endpoint *ret_endpoint) MUST_USE;

#endif
