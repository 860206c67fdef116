/* Converts the dates of a certificate, and computes the thresholds of its expiry. */
#include "base/tls/validity.h"

#include "base/minmax.h"

#include <openssl/x509.h>

#include <time.h>

#define DAY_SECS UINT64_C(86400)

static uint64_t
secs_of(const ASN1_TIME *time)
{
    struct tm parts;
    time_t secs = ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : 0;
    return secs < 0 ? 0 : (uint64_t)secs;
}

struct validity
validity_of(const X509 *cert)
{
    return (struct validity){secs_of(X509_get0_notBefore(cert)), secs_of(X509_get0_notAfter(cert))};
}

static uint64_t
before_end(struct validity v, uint64_t max_days, uint64_t divisor)
{
    uint64_t period_secs = v.ends_secs - min_u64(v.begins_secs, v.ends_secs);
    return v.ends_secs - min_u64(max_days * DAY_SECS, period_secs / divisor);
}

uint64_t
validity_warn_at_secs(struct validity v)
{
    return before_end(v, 14, 4);
}

uint64_t
validity_critical_at_secs(struct validity v)
{
    return before_end(v, 3, 8);
}
