/* Builds the rows that describe consumers. A poller is an SQS or SMQ consumer, which
 * has no session. Its leases are counted here, when an operator requests a report, so
 * that the broker needs no counters for them. */
#include "diagnostics/consumers.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "broker/delivery/forwarded.h"
#include "broker/delivery/roles.h"
#include "broker/delivery/selective.h"
#include "broker/delivery/session.h"
#include "broker/operator/operate.h"
#include "diagnostics/declared.h"
#include "diagnostics/sample.h"
#include "queue/message/leased.h"
#include "queue/message/message_history.h"
#include "rpc/shown_address.h"

#include <stdlib.h>

/* A poller without leases is listed for this long after its last request. The time
 * exceeds the longest wait of a long poll, so a waiting poller is always listed. */
#define POLLER_IDLE_MS    60000
/* A report looks up the pollers of at most this many leases of a queue. */
#define LEASES_SCANNED    100000
/* A queue with more consumers than this is assumed to use all protocols. */
#define PROTOCOLS_SCANNED 10000

struct consumer_row
consumer_row_of(const struct session *x)
{
    return (struct consumer_row){.session = x,
                                 .identity = session_identity(x),
                                 .in_flight = x->unacked_count,
                                 .in_flight_since_ms = sample_in_flight_since_ms(x)};
}

/* --- Pollers --- */

static int
compare_number(const void *key, const void *element)
{
    uint64_t wanted = *(const uint64_t *)key;
    uint64_t number = ((const struct consumer_row *)element)->poller->number;
    return compare_u64(wanted, number);
}

/* Orders rows by their oldest lease, and then by number. */
static int
compare_oldest(const void *left, const void *right)
{
    const struct consumer_row *a = left;
    const struct consumer_row *b = right;
    if (a->in_flight_since_ms == b->in_flight_since_ms)
        return compare_number(&a->poller->number, b);
    if (a->in_flight_since_ms == 0 || b->in_flight_since_ms == 0)
        return a->in_flight_since_ms == 0 ? 1 : -1;
    return a->in_flight_since_ms < b->in_flight_since_ms ? -1 : 1;
}

/* Adds each lease to the row of its poller. The rows must be sorted by number. */
static void
count_leases(const struct queue *q, struct poller_rows *found)
{
    const struct message *m = leased_first(q);
    for (unsigned i = 0; m != NULL && i < LEASES_SCANNED; i++, m = leased_next(m)) {
        struct consumer_row *row =
            bsearch(&m->poller, found->rows, found->count, sizeof *row, compare_number);
        if (row == NULL)
            continue;
        uint64_t since_ms = msg_history_delivered_ms(m);
        found->unattributed--;
        row->in_flight++;
        if (since_ms != 0 && (row->in_flight_since_ms == 0 || since_ms < row->in_flight_since_ms))
            row->in_flight_since_ms = since_ms;
    }
}

struct poller_rows
consumer_find_pollers(const struct queue *q, uint64_t now_ms)
{
    struct poller_rows found = {.unattributed = q->counts.leased};
    size_t total = 0;
    for (const struct poller *p = poller_next(q, NULL); p != NULL; p = poller_next(q, p))
        total++;
    if (total == 0)
        return found;
    found.rows = mem_calloc(total, sizeof *found.rows);
    for (const struct poller *p = poller_next(q, NULL); p != NULL; p = poller_next(q, p))
        found.rows[found.count++] = (struct consumer_row){.poller = p, .identity = &p->identity};
    count_leases(q, &found);
    found.count = 0;
    for (size_t i = 0; i < total; i++)
        if (found.rows[i].in_flight > 0 ||
            sample_age_ms(found.rows[i].poller->seen_ms, now_ms) < POLLER_IDLE_MS)
            found.rows[found.count++] = found.rows[i];
    qsort(found.rows, found.count, sizeof *found.rows, compare_oldest);
    return found;
}

/* --- Protocols --- */

static enum setting_protocol
protocol_of(const struct session *x, const struct client_identity *identity)
{
    if (identity->channel != 0)
        return SETTING_IN_AMQP091;
    if (x != NULL)
        return x->is_link ? SETTING_IN_AMQP : SETTING_IN_WEBSOCKET;
    return identity->via == VIA_SMQ ? SETTING_IN_SMQ : SETTING_IN_SQS;
}

static bool
ends_with_forwarded(const struct queue *q)
{
    const struct tree_node *newest = tree_last(&q->messages);
    return newest != NULL && forwarded_is_failure(CONTAINER_OF(newest, struct message, in_ids));
}

unsigned
consumer_protocols_of(const struct queue *q)
{
    unsigned used = declared_exists(q) ? 1u << SETTING_IN_AMQP091 : 0;
    const struct tree_node *n = tree_first(&q->session_order);
    const struct poller *p = poller_next(q, NULL);
    unsigned scanned = 0;
    for (; n != NULL && scanned < PROTOCOLS_SCANNED; scanned++, n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        used |= 1u << protocol_of(x, session_identity(x));
    }
    for (; p != NULL && scanned < PROTOCOLS_SCANNED; scanned++, p = poller_next(q, p))
        used |= 1u << protocol_of(NULL, &p->identity);
    if (used == 0 && ends_with_forwarded(q))
        used = 1u << SETTING_IN_AMQP091;
    if (used == 0 || n != NULL || p != NULL)
        return (1u << SETTING_PROTOCOLS) - 1;
    if (used >> SETTING_IN_WEBSOCKET & 1)
        used |= 1u << SETTING_IN_EXTENDED;
    if (used >> SETTING_IN_AMQP & 1)
        used |= 1u << SETTING_IN_AMQP_RESTRICTED;
    return used;
}

/* --- Output --- */

const char *
consumer_protocol(const struct consumer_row *row)
{
    return setting_protocol_name(protocol_of(row->session, row->identity));
}

const char *
consumer_state(const struct consumer_row *row)
{
    if (row->session == NULL)
        return "polling";
    if (broker_session_is_unresponsive(row->session))
        return "unresponsive";
    return broker_session_is_live(row->session) ? "connected" : "saved";
}

static void
put_known(struct json_writer *w, const char *name, const char *text)
{
    if (text[0] != '\0')
        json_put_string(w, name, text);
}

/* A selector comes from a client, so it is shortened and cleaned like a failure reason. */
static void
put_selective(struct json_writer *w, const struct session *x)
{
    struct selective_summary summary = selective_summary_of(x);
    struct blob *selector = reason_new(summary.selector);
    if (selector != NULL)
        json_put_text(w, "selector", blob_slice(selector));
    blob_put(selector);
    if (summary.groups > 0)
        json_put_u64(w, "groups", summary.groups);
}

void
consumer_put(struct json_writer *w, const struct consumer_row *row, uint64_t now_ms)
{
    const struct session *x = row->session;
    json_object_begin(w, NULL);
    json_put_string(w, "queue", x != NULL ? x->queue->name : row->poller->queue->name);
    declared_put_alias(w, "original_name", x != NULL ? x->queue : row->poller->queue);
    if (x != NULL) {
        uint64_t prefetch;
        put_known(w, "role", roles_describe(x, &prefetch));
        json_put_u64(w, "session", x->number);
        json_put_u64(w, "capacity", prefetch > 0 ? min_u64(prefetch, x->capacity) : x->capacity);
        json_put_u64(w, "since_ms", x->is_saved ? x->saved_ms : uuid7_ms(&x->id));
        if (x->is_saved)
            json_put_u64(w, "until_ms", session_deadline_ms(x));
        put_selective(w, x);
    } else {
        json_put_u64(w, "poller", row->poller->number);
        json_put_u64(w, "since_ms", row->poller->since_ms);
        json_put_u64(w, "last_seen_ms", row->poller->seen_ms);
    }
    json_put_string(w, "protocol", consumer_protocol(row));
    json_put_string(w, "state", consumer_state(row));
    if (row->identity->address[0] != '\0')
        json_put_text(w, "address", shown_address(row->identity->address));
    if (row->identity->channel != 0)
        json_put_u64(w, "channel", row->identity->channel);
    put_known(w, "consumer_tag", row->identity->tag);
    put_known(w, "client_name", row->identity->name);
    put_known(w, "client_library", row->identity->library);
    put_known(w, "access_key", row->identity->access_key);
    json_put_u64(w, "in_flight", row->in_flight);
    if (row->in_flight_since_ms != 0)
        json_put_u64(w, "oldest_in_flight_ms", sample_age_ms(row->in_flight_since_ms, now_ms));
    json_object_end(w);
}

void
consumer_put_label(struct bytes *out, const struct client_identity *identity)
{
    const char *name = identity->name;
    struct slice address = shown_address(identity->address);
    if (name[0] != '\0' || address.size > 0)
        bytes_printf(out, " (%s%s%.*s)", name, name[0] != '\0' && address.size > 0 ? " at " : "",
                     (int)address.size, (const char *)address.data);
}
