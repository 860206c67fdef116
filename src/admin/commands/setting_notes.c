/* Has the condition and the text of each note, with one function for each group of settings. */
#include "admin/commands/setting_notes.h"

#include "queue/forward_fields.h"
#include "queue/metadata.h"

#define BIT(name) ((uint64_t)1 << SETTING_##name)
static_assert(SETTING_COUNT <= 64, "each setting needs a bit in a uint64_t");

struct notes {
    struct bytes *out;
    const struct noted_queue *q;
    uint64_t given; /* Has a bit for each setting in the change. */
};

/* Appends the note about the setting `id` if the change has that setting. `partners` has a bit for
 * each setting on which its effect depends. A change of one of those also gets the note, unless `id`
 * has its default. */
static void
note(const struct notes *n, enum setting_id id, uint64_t partners, const char *text)
{
    bool is_chosen = n->q->values[id] != setting_default(TIER_STANDARD, id);
    if (setting_exists_for(n->q->kind, id) &&
        ((n->given >> id & 1) != 0 || (is_chosen && (n->given & partners) != 0)))
        bytes_printf(n->out, "\n%s%s", setting_info(id)->name, text);
}

static bool
is_dead_target(const struct noted_queue *q)
{
    return q->kind == KIND_DLQ || (q->old != NULL && queue_is_dead_target(q->old->state, q->old));
}

const uint64_t *
setting_notes_find_target(const struct state *s, const uint64_t *values)
{
    const struct queue *target = state_queue(s, values[SETTING_DEAD_LETTER_QUEUE]);
    return target != NULL ? target->settings : NULL;
}

static bool
discards_all(const uint64_t *v)
{
    return v[SETTING_ON_REJECT] == POLICY_DISCARD && v[SETTING_ON_EXHAUSTED] == POLICY_DISCARD;
}

static void
note_publishing(const struct notes *n, const uint64_t *v)
{
    if (v[SETTING_RETENTION_SECS] != 0 && v[SETTING_DELAY_SECS] >= v[SETTING_RETENTION_SECS])
        note(n, SETTING_DELAY_SECS, BIT(RETENTION_SECS),
             " is not below retention-secs: messages that are sent directly to this queue with "
             "this delay are rejected or expire undelivered until you change one of them");
    if (v[SETTING_DEFAULT_DURABILITY] == 0 && n->q->kind == KIND_TOPIC)
        note(n, SETTING_DEFAULT_DURABILITY, 0,
             "=0 means 1 in a topic, whose messages are always written to disk");
    else if (v[SETTING_DEFAULT_DURABILITY] == 0 && v[SETTING_CONTENT_DEDUP] != 0)
        note(n, SETTING_DEFAULT_DURABILITY, BIT(CONTENT_DEDUP),
             "=0 means 1 with content-dedup=yes, which writes every message to disk: set "
             "content-dedup=no");
    if (v[SETTING_CONTENT_DEDUP] != 0 && n->q->kind == KIND_SUBSCRIPTION)
        note(n, SETTING_CONTENT_DEDUP, 0,
             " does not apply to the messages that come from a topic: set content-dedup on the "
             "topic");
}

static void
note_delivery(const struct notes *n, const uint64_t *v)
{
    bool is_one_at_a_time =
        v[SETTING_KEY_MODE] == KEY_MODE_ORDERED && setting_effective(v, SETTING_KEY_LIMIT) == 1;
    if (!key_mode_is_fair(v[SETTING_KEY_MODE]) && !is_one_at_a_time)
        note(n, SETTING_KEY_LIMIT, BIT(KEY_MODE),
             v[SETTING_KEY_MODE] == KEY_MODE_NONE
                 ? " has no effect with this key-mode: set key-mode=auto"
                 : " has no effect in an ordered queue, which delivers one message of a key at a "
                   "time: set key-limit=1");
    if (v[SETTING_DELIVERY_BURST] != 0 && v[SETTING_DELIVERY_RATE] == 0)
        note(n, SETTING_DELIVERY_BURST, BIT(DELIVERY_RATE),
             " has no effect without a rate: set one, such as delivery-rate=10/s");
    if (v[SETTING_KEY_DELIVERY_BURST] != 0 && v[SETTING_KEY_DELIVERY_RATE] == 0)
        note(n, SETTING_KEY_DELIVERY_BURST, BIT(KEY_DELIVERY_RATE),
             " has no effect without a rate: set one, such as key-delivery-rate=10/s");
    if (v[SETTING_LEASE_SECS] == 0)
        note(n, SETTING_LEASE_SECS, 0,
             "=0 lets other SQS and SMQ consumers receive a message again at once: set a time that "
             "is longer than a job");
    if (v[SETTING_MAX_PRIORITY] == 0)
        note(n, SETTING_MAX_PRIORITY, 0,
             "=0 ignores all priorities: for no limit, set max-priority=" SETTING_UNLIMITED);
}

static void
note_retries(const struct notes *n, const uint64_t *v)
{
    const char *const no_retry =
        " has no effect with max-deliveries=1, which allows no retry: raise max-deliveries";
    const uint64_t limit = v[SETTING_MAX_DELIVERIES];
    if (limit == 1 && v[SETTING_RETRY_DELAY_SECS] != 0)
        note(n, SETTING_RETRY_DELAY_SECS, BIT(MAX_DELIVERIES), no_retry);
    if (limit == 1)
        note(n, SETTING_RETRY_DELAY_MAX_SECS, BIT(MAX_DELIVERIES), no_retry);
    else if (v[SETTING_RETRY_DELAY_MAX_SECS] < v[SETTING_RETRY_DELAY_SECS])
        note(n, SETTING_RETRY_DELAY_MAX_SECS, BIT(RETRY_DELAY_SECS),
             " has no effect below retry-delay-secs, which is then the delay of every retry: lower "
             "retry-delay-secs");
    if (v[SETTING_EXHAUST_ON] == EXHAUST_ON_DELIVERY &&
        (limit == MAX_DELIVERIES_AUTO || limit == SETTING_NO_LIMIT))
        note(n, SETTING_EXHAUST_ON, BIT(MAX_DELIVERIES),
             " has no effect without a delivery limit: set max-deliveries to a number");
    if (v[SETTING_ON_EXHAUSTED] != POLICY_AUTO && limit == SETTING_NO_LIMIT)
        note(n, SETTING_ON_EXHAUSTED, BIT(MAX_DELIVERIES),
             " has no effect without a delivery limit: set max-deliveries to a number");
}

/* Returns why dlq-retention-secs misses the dead letters of q, or NULL. */
static const char *
dlq_retention_text(const struct noted_queue *q, const uint64_t *v)
{
    if (discards_all(v))
        return " keeps no failed message, because on-reject and on-exhausted discard them: set "
               "on-reject=dead on-exhausted=dead";
    if (q->target != NULL)
        return " does not apply to the messages in the dead-letter-queue: set retention-secs on "
               "that queue";
    if (forward_target_get(q->name, q->metadata, &(struct forward_target){0}))
        return " does not apply to the messages that the dead-letter exchange has forwarded: set "
               "retention-secs on the queues that receive them";
    if (v[SETTING_ON_REJECT] == POLICY_AUTO && (metadata_has(q->metadata, METADATA_IS_DECLARED) ||
                                                metadata_has(q->metadata, METADATA_DROPS_REJECTED)))
        return " keeps no rejected message, because on-reject=auto discards them in this queue: "
               "set on-reject=dead";
    return NULL;
}

static void
note_dead_letters(const struct notes *n, const uint64_t *v)
{
    const uint64_t policies = BIT(ON_REJECT) | BIT(ON_EXHAUSTED);
    const uint64_t *target = n->q->target;
    if (discards_all(v) && target != NULL)
        note(n, SETTING_DEAD_LETTER_QUEUE, policies,
             " receives no failed message, because on-reject and on-exhausted discard them: set "
             "on-reject=dead on-exhausted=dead");
    else if (target != NULL && target[SETTING_DLQ_RETENTION_SECS] != 0 &&
             target[SETTING_RETENTION_SECS] == 0)
        note(n, SETTING_DEAD_LETTER_QUEUE, 0,
             " names a queue whose dlq-retention-secs does not apply to the messages that it "
             "receives: set retention-secs on that queue");
    /* A subscription passes its dlq-retention-secs on to NAME.dlq. */
    if (v[SETTING_DLQ_RETENTION_SECS] == 0 || n->q->kind == KIND_SUBSCRIPTION)
        return;
    const char *text = dlq_retention_text(n->q, v);
    if (is_dead_target(n->q) && v[SETTING_RETENTION_SECS] != v[SETTING_DLQ_RETENTION_SECS])
        note(n, SETTING_DLQ_RETENTION_SECS, 0,
             " does not apply to the messages that arrive here as in a dead-letter-queue: set "
             "retention-secs");
    else if (text != NULL)
        note(n, SETTING_DLQ_RETENTION_SECS, policies | BIT(DEAD_LETTER_QUEUE), text);
}

/* The messages of a subscription and its dead letters come from a topic, and so are durable. */
static void
note_durability(const struct notes *n, const uint64_t *v)
{
    const char *const text = " has no effect on messages with default-durability=0, which never "
                             "become dead letters: set default-durability=2";
    const uint64_t partners = BIT(DEFAULT_DURABILITY) | BIT(CONTENT_DEDUP);
    if (v[SETTING_DEFAULT_DURABILITY] != 0 || v[SETTING_CONTENT_DEDUP] != 0 ||
        n->q->kind != KIND_QUEUE)
        return;
    if (n->q->target != NULL)
        note(n, SETTING_DEAD_LETTER_QUEUE, partners, text);
    if (v[SETTING_DLQ_RETENTION_SECS] != 0)
        note(n, SETTING_DLQ_RETENTION_SECS, partners, text);
    if (v[SETTING_ON_EXHAUSTED] == POLICY_DEAD_LETTER)
        note(n, SETTING_ON_EXHAUSTED, partners, text);
    if (v[SETTING_ON_REJECT] == POLICY_DEAD_LETTER)
        note(n, SETTING_ON_REJECT, partners, text);
}

static void
note_retention(const struct notes *n, const uint64_t *v)
{
    if (v[SETTING_MESSAGE_TTL_MS] == 0)
        note(n, SETTING_MESSAGE_TTL_MS, 0,
             "=0 expires each message at once unless a consumer is ready for it: for no limit, set "
             "message-ttl-ms=" SETTING_UNLIMITED);
    if (v[SETTING_DELETE_UNUSED_SECS] != 0 && is_dead_target(n->q))
        note(n, SETTING_DELETE_UNUSED_SECS, 0,
             " has no effect while this is the dead-letter-queue of another queue: change that "
             "setting there");
    if (v[SETTING_ARCHIVE_MAX_BYTES] != 0)
        return;
    note(n, SETTING_ARCHIVE_MAX_BYTES, 0,
         "=0 turns the archive off, so nothing can be replayed: to keep an archive, set a size");
    note(n, SETTING_ARCHIVE_DAYS, BIT(ARCHIVE_MAX_BYTES),
         " keeps nothing for a replay with archive-max-bytes=0: set archive-max-bytes to a size");
}

static void
note_limits(const struct notes *n, const uint64_t *v)
{
    const uint64_t length = v[SETTING_MAX_LENGTH], bytes = v[SETTING_MAX_LENGTH_BYTES];
    const bool drops = v[SETTING_ON_OVERFLOW] == ON_OVERFLOW_DROP_HEAD;
    if (drops && length == SETTING_NO_LIMIT && bytes == SETTING_NO_LIMIT)
        note(n, SETTING_ON_OVERFLOW,
             BIT(MAX_LENGTH) | BIT(MAX_LENGTH_BYTES) | BIT(MAX_MESSAGES) | BIT(MAX_MESSAGES_MEMORY),
             " has no effect without a length limit, because max-messages and max-messages-memory "
             "always reject: set max-length or max-length-bytes");
    /* drop-head needs space for one message beyond the limit. */
    if (length == 0)
        note(n, SETTING_MAX_LENGTH, 0,
             "=0 lets no message wait: for no limit, set max-length=" SETTING_UNLIMITED);
    else if (length != SETTING_NO_LIMIT && length + drops > v[SETTING_MAX_MESSAGES])
        note(n, SETTING_MAX_LENGTH, BIT(MAX_MESSAGES) | BIT(ON_OVERFLOW),
             " and on-overflow have no effect, because max-messages rejects publishes first: set "
             "max-messages above max-length");
    if (bytes == 0)
        note(n, SETTING_MAX_LENGTH_BYTES, 0,
             "=0 lets no message wait: for no limit, set max-length-bytes=" SETTING_UNLIMITED);
    else if (bytes != SETTING_NO_LIMIT && bytes >= v[SETTING_MAX_MESSAGES_MEMORY])
        note(n, SETTING_MAX_LENGTH_BYTES, BIT(MAX_MESSAGES_MEMORY) | BIT(ON_OVERFLOW),
             " has no effect, because max-messages-memory rejects publishes first: set "
             "max-messages-memory above max-length-bytes");
}

void
setting_notes_put(struct bytes *out,
                  const struct noted_queue *q,
                  const struct record_settings_set *set)
{
    struct notes n = {out, q, 0};
    for (uint32_t i = 0; i < set->count; i++)
        n.given |= (uint64_t)1 << set->items[i].id;
    note_publishing(&n, q->values);
    note_delivery(&n, q->values);
    note_retries(&n, q->values);
    note_dead_letters(&n, q->values);
    note_durability(&n, q->values);
    note_retention(&n, q->values);
    note_limits(&n, q->values);
    note(&n, SETTING_LOG_LEVEL, 0,
         " is only reported to clients: to change a node's logging, set log-level in "
         "its holdfast.conf");
}
