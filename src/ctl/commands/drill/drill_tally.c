/* Keeps every probe until the drill ends, because a duplicate can arrive at any time. The longest
 * drill needs about 20 MB for each node. */
#include "ctl/commands/drill/drill_tally.h"

#include <string.h>
#include <sys/param.h>

struct probe {
    struct uuid id; /* The message id of the first delivery. */
    uint64_t sent_ms;
    uint64_t answered_ms;
    uint64_t received_ms;
    uint8_t client;
    bool is_answered;
    bool is_confirmed;
    bool is_received;
    bool is_duplicated;
    bool is_redelivered;
};

static struct probe *
probe_at(const struct tally *t, size_t number)
{
    void *data = t->probes.data;
    return (struct probe *)data + number;
}

void
tally_fini(struct tally *t)
{
    bytes_fini(&t->probes);
}

size_t
tally_send(struct tally *t, size_t client, uint64_t now_ms)
{
    const struct probe p = {.sent_ms = now_ms, .client = (uint8_t)client};
    bytes_put(&t->probes, &p, sizeof p);
    return t->count++;
}

uint64_t
tally_answer(struct tally *t, size_t number, bool is_confirmed, uint64_t now_ms)
{
    struct probe *p = probe_at(t, number);
    p->is_answered = true;
    p->is_confirmed = is_confirmed;
    p->answered_ms = now_ms;
    while (t->answered < t->count && probe_at(t, t->answered)->is_answered)
        t->answered++;
    return now_ms - p->sent_ms;
}

void
tally_receive(
    struct tally *t, size_t number, const struct uuid *id, bool may_redeliver, uint64_t now_ms)
{
    if (number >= t->count)
        return;
    struct probe *p = probe_at(t, number);
    if (!p->is_received) {
        p->is_received = true;
        p->received_ms = now_ms;
        p->id = *id;
    } else if (may_redeliver && memcmp(&p->id, id, sizeof *id) == 0) {
        p->is_redelivered = true;
    } else {
        p->is_duplicated = true;
    }
}

struct tally_sum
tally_sum(const struct tally *t, size_t first, size_t end, size_t client, uint64_t now_ms)
{
    struct tally_sum s = {0};
    for (size_t i = first; i < MIN(end, t->count); i++) {
        const struct probe *p = probe_at(t, i);
        if (client != TALLY_ALL && p->client != client)
            continue;
        uint64_t answered_ms = p->is_answered ? p->answered_ms : now_ms;
        uint64_t done_ms = MAX(answered_ms, p->received_ms);
        s.sent++;
        s.rejected += p->is_answered && !p->is_confirmed;
        s.missing += p->is_confirmed && !p->is_received;
        s.duplicated += p->is_duplicated;
        s.redelivered += p->is_redelivered;
        s.confirm_ms = MAX(s.confirm_ms, answered_ms - p->sent_ms);
        s.pause_ms = MAX(s.pause_ms, done_ms - p->sent_ms);
    }
    return s;
}
