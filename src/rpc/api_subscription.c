/* Encodes and decodes the description of a subscription. The encoding is three bytes for
 * `sets`, is_raw and filters_body, then the id, and then each text after its u32 size. A
 * replay_policy that is not empty is followed by its two times and its status. */
#include "rpc/api_subscription.h"

void
api_subscription_put(struct bytes *out, const struct api_subscription *s)
{
    bytes_put_u8(out, s->sets);
    bytes_put_u8(out, s->is_raw);
    bytes_put_u8(out, s->filters_body);
    bytes_put(out, s->id.b, UUID_SIZE);
    bytes_put_block(out, s->topic);
    bytes_put_block(out, s->queue);
    bytes_put_block(out, s->policy);
    bytes_put_block(out, s->fallback);
    bytes_put_block(out, s->endpoint);
    bytes_put_block(out, s->redrive_policy);
    bytes_put_block(out, s->principal);
    bytes_put_block(out, s->replay_policy);
    if (s->replay_policy.size == 0)
        return;
    bytes_put_u64(out, s->replay_from_ms);
    bytes_put_u64(out, s->replay_until_ms);
    bytes_put_u8(out, s->replay_status);
}

bool
api_subscription_next(struct reader *r, struct api_subscription *ret_subscription)
{
    struct api_subscription s = {.sets = read_u8(r)};
    s.is_raw = read_u8(r) != 0;
    s.filters_body = read_u8(r) != 0;
    read_copy(r, s.id.b, UUID_SIZE);
    s.topic = read_block(r, UINT16_MAX);
    s.queue = read_block(r, UINT16_MAX);
    s.policy = read_block(r, UINT32_MAX);
    s.fallback = read_block(r, UINT16_MAX);
    s.endpoint = read_block(r, UINT16_MAX);
    s.redrive_policy = read_block(r, UINT16_MAX);
    s.principal = read_block(r, UINT16_MAX);
    s.replay_policy = read_block(r, UINT16_MAX);
    if (s.replay_policy.size > 0) {
        s.replay_from_ms = read_u64(r);
        s.replay_until_ms = read_u64(r);
        s.replay_status = read_u8(r);
        r->bad |= s.replay_status > API_REPLAY_FAILED;
    }
    *ret_subscription = r->bad ? (struct api_subscription){.sets = 0} : s;
    return !r->bad;
}
