/* Reloads certificates and checks their expiry dates once a day. */
#include "node/certificates.h"

#include "base/log.h"
#include "node/node.h"

#define DAY_SECS      86400
#define DAY_MS        (DAY_SECS * 1000ull)
#define MS_PER_SECOND 1000

struct fingerprint
certificates_server_fingerprint(const struct node *n)
{
    return net_certificate_fingerprint(n->net);
}

int64_t
certificate_days(int64_t ends_s, int64_t now_s)
{
    int64_t left_s = ends_s - now_s;
    return left_s >= 0 ? left_s / DAY_SECS : -((DAY_SECS - 1 - left_s) / DAY_SECS);
}

static void
log_expiry(const char *use, const char *file, struct validity v)
{
    int64_t now_s = (int64_t)(node_wall_ms() / MS_PER_SECOND);
    int64_t days = certificate_days((int64_t)v.ends_secs, now_s);
    if (days < 0)
        log_event(LOG_ERROR, "certificate.expired", "use=%s file=%s days=%lld", use,
                  log_quote(file), (long long)days);
    else if (now_s > (int64_t)validity_warn_at_secs(v))
        log_event(LOG_WARN, "certificate.expires", "use=%s file=%s days=%lld", use, log_quote(file),
                  (long long)days);
}

void
certificates_tick(struct node *n, uint64_t now_ms)
{
    if (now_ms < n->certificates_at_ms)
        return;
    n->certificates_at_ms = now_ms + DAY_MS;
    log_expiry("client", n->config->tls_cert, net_certificate_validity(n->net));
    log_expiry("cluster", n->config->cluster_cert, cluster_certificate_validity(n->cluster));
}

void
certificates_reload(struct node *n)
{
    enum status net = net_reload_certificates(n->net);
    enum status cluster = cluster_reload_certificates(n->cluster);
    log_event(LOG_INFO, "node.reloaded", "client_certificate=%s cluster_certificate=%s",
              log_quote(net == ST_OK ? "new" : "kept"),
              log_quote(cluster == ST_OK ? "new" : "kept"));
    n->is_tls_cert_refused = net != ST_OK;
    n->is_cluster_cert_refused = cluster != ST_OK;
    n->certificates_at_ms = 0;
}
