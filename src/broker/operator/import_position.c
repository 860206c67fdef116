/* Compares an exported topic with the topic of the same name in this cluster. */
#include "broker/operator/import_position.h"

#include "base/reserved_name.h"
#include "broker/core/internal.h"
#include "queue/metadata_fields.h"
#include "queue/snapshot/digest.h"
#include "queue/topic/subscription.h"

bool
import_topic_continues(const struct queue *topic, const struct import_topic *exported)
{
    if (topic == NULL || topic->topic == NULL || import_origin_ms(topic) != exported->origin_ms ||
        topic->topic->end.sequence < exported->end_sequence)
        return false;
    /* A topic from an older backup reuses the sequence numbers that followed that backup. They
     * start a new segment, whose times do not include that of the exported topic's last message. */
    const struct queue_task *task = import_task_of(topic);
    if (topic->created_ms != exported->created_ms &&
        (task == NULL || exported->last_ms > task->import.last_ms))
        return false;
    struct cursor last = topic_seek_sequence(topic->topic, exported->end_sequence - 1);
    const struct archive_segment *segment = topic_segment_at(topic->topic, last.position);
    /* A restore adds up to 1 ms to the time of a topic's last message. */
    return segment == NULL || last.sequence >= exported->end_sequence ||
           (segment->first_ms <= exported->last_ms && exported->last_ms <= segment->last_ms + 1);
}

bool
import_can_read_later(const struct queue *q,
                      const struct queue *topic,
                      const struct import_frame *frame,
                      uint64_t now_ms)
{
    const struct message_fields *fields = &frame->message.stored.message.fields;
    uint64_t sequence = frame->sequence;
    if (!import_topic_continues(topic, &frame->topic) || sequence >= frame->topic.end_sequence ||
        topic->fence.phase != FENCE_NONE ||
        topic_seek_sequence(topic->topic, sequence).sequence != sequence)
        return false;
    const struct subscription *sub = subscription_find(topic, slice_from_text(q->name));
    /* A spool keeps nothing for a subscription that does not exist yet. */
    bool has_archive = topic->settings[SETTING_ARCHIVE_MAX_BYTES] > 0;
    if (frame->unread == UNREAD_REPLAY)
        return has_archive && sub != NULL && !sub->fields.position.is_paused;
    /* A JMS subscriber loses its subscription if its access key is missing here. Until the
     * subscription exists, nothing keeps its messages beyond archive-days, so allow a day for the
     * import. */
    if (sub == NULL)
        return has_archive && q->purpose < PURPOSE_SUBSCRIBER &&
               topic->topic->subscription_count < LIMIT_SUBSCRIPTIONS &&
               fields->received_ms >= topic_replayable_since_ms(topic, now_ms + DAY_MS);
    return sub->fields.position.is_behind && sub->fields.position.cursor.sequence <= sequence;
}

struct subscription_position
import_position(const struct subscription *sub, const struct import_frame *frame, uint64_t sequence)
{
    const struct queue *topic = sub->topic;
    const struct topic *t = topic->topic;
    if (topic_is_exchange(topic))
        return (struct subscription_position){.cursor = t->end};
    const struct subscription_position *exported = &frame->binding.position;
    struct subscription_position position = {
        .is_paused = exported->is_paused, .cursor = t->end, .rewind = exported->rewind};
    position.rewind.origin = (struct cursor){0, 0};
    if (import_topic_continues(topic, &frame->topic)) {
        position.cursor = topic_seek_sequence(t, sequence);
        position.from_ms = exported->from_ms;
        if (exported->rewind.origin.sequence != 0)
            position.rewind.origin =
                topic_seek_sequence(t, min_u64(exported->rewind.origin.sequence, t->end.sequence));
        position.missed = excess_u64(position.cursor.sequence, sequence);
    } else if (frame->topic.backup_ms != 0 && frame->topic.backup_ms <= t->last_ms) {
        position.from_ms = frame->topic.backup_ms;
        position.cursor = topic_seek(t, position.from_ms);
    }
    position.is_behind = position.is_paused || position.cursor.sequence < t->end.sequence;
    return position;
}

uint64_t
import_topic_hash(const struct import_topic *exported)
{
    uint64_t hash = digest_mix(DIGEST_SEED, exported->created_ms);
    return digest_mix(digest_mix(hash, exported->end_sequence), exported->last_ms);
}

bool
import_bookmark_applies(const struct bookmark *bookmark,
                        const struct queue *topic,
                        const struct import_frame *frame)
{
    if (bookmark->is_imported)
        return bookmark->sequence <= frame->sequence ||
               bookmark->source == import_topic_hash(&frame->topic);
    const struct uuid *id = &frame->binding.id;
    uint64_t numbering =
        bookmark_numbering(frame->topic.created_ms, metadata_slice(topic->metadata), id);
    /* A restored topic reuses the sequence numbers that followed its backup. The numbers agree if
     * this backup was taken of the deleted topic, or if that topic came from the same backup. */
    bool has_same_numbers = (numbering != 0 && bookmark->numbering == numbering) ||
                            bookmark->source == bookmark_source(topic, id);
    return has_same_numbers && bookmark->sequence >= frame->sequence &&
           bookmark->missed <= frame->binding.position.missed;
}
