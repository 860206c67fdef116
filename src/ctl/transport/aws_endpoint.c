/* Matches a host against the forms of Amazon's names. */
#include "ctl/transport/aws_endpoint.h"

#include "base/text/text.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

/* The first match applies. */
static const struct {
    const char *pattern;
    const char *before_region;
    const char *sns_service;
    const char *sns_domain;
} HOSTS[] = {
    {"*.sqs.*.vpce.amazonaws.com", ".sqs.", "sns", "amazonaws.com"},
    {"sqs.*.amazonaws.com", "sqs.", "sns", "amazonaws.com"},
    {"sqs-fips.*.amazonaws.com", "sqs-fips.", "sns-fips", "amazonaws.com"},
    {"sqs.*.amazonaws.com.cn", "sqs.", "sns", "amazonaws.com.cn"},
    {"sqs.*.api.aws", "sqs.", "sns", "api.aws"},
    {"*.queue.amazonaws.com", "", "sns", "amazonaws.com"},
};

bool
aws_endpoint_of_host(const char *host, struct aws_endpoint *ret_endpoint)
{
    struct aws_endpoint *e = ret_endpoint;
    for (size_t i = 0; i < sizeof HOSTS / sizeof HOSTS[0]; i++) {
        if (fnmatch(HOSTS[i].pattern, host, FNM_CASEFOLD) != 0)
            continue;
        const char *at = strcasestr(host, HOSTS[i].before_region) + strlen(HOSTS[i].before_region);
        size_t size = 0;
        for (; at[size] != '.' && size + 1 < sizeof e->region; size++)
            e->region[size] = (char)ascii_to_lower((uint8_t)at[size]);
        e->region[size] = '\0';
        (void)snprintf(e->sns_url, sizeof e->sns_url, "https://%s.%s.%s", HOSTS[i].sns_service,
                       e->region, HOSTS[i].sns_domain);
        return size > 0 && at[size] == '.';
    }
    return false;
}
