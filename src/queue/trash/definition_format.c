/* Encodes and decodes the parts of a definition. Each part states its format version, because it
 * stays as it is when the cluster's version is raised. The input of definition_is_valid() comes from
 * disks and peers, so the decoder never asserts on it. */
#include "queue/trash/definition.h"

#include "queue/jobs/schedule.h"
#include "queue/metadata.h"
#include "queue/record/record_check.h"
#include "queue/record/record_codec.h"
#include "queue/topic/subscription.h"

static void
code_queue(struct record_codec c, struct queue_part *queue)
{
    CODE_U8(c, queue->tier);
    if (!code_require(c, queue->tier <= TIER_DEV))
        return;
    code_bool(c, &queue->is_dedicated);
    code_bool(c, &queue->is_paused);
    CODE_U32(c, queue->omitted);
    if (c.is_decoding)
        code_require(c, settings_get(c.in, queue->tier, queue->settings) == ST_OK);
    else
        settings_put(c.out, queue->tier, queue->settings);
    for (enum login_role role = 0; role < ROLE_COUNT; role++) {
        struct previous_login *previous = &queue->previous_logins[role];
        CODE_WITH(c, login_secret_encode, login_secret_decode, &queue->logins[role]);
        CODE_VARINT(c, previous->until_ms);
        if (previous->until_ms != 0)
            CODE_WITH(c, login_secret_encode, login_secret_decode, &previous->login);
    }
    CODE_SLICE(c, queue->owner, CODE_VARINT);
    code_rest(c, &queue->metadata);
}

static void
code_part(struct record_codec c, struct definition_part *part)
{
    CODE_U8(c, part->kind);
    CODE_SLICE(c, part->name, CODE_VARINT);
    CODE_VARINT(c, part->number);
    CODE_U32(c, part->key.number);
    CODE_U32(c, part->key.rules_crc);
    if (part->kind == PART_QUEUE)
        code_queue(c, &part->queue);
    else if (part->kind == PART_LINK)
        code_rest(c, &part->dead_letter_queue);
    else if (part->kind == PART_BINDING)
        CODE_WITH(c, subscription_encode, subscription_decode, RECORD_SUBSCRIPTION_SET,
                  &part->binding);
    else if (code_require(c, part->kind == PART_SCHEDULE))
        CODE_WITH(c, schedule_encode, schedule_decode, RECORD_SCHEDULE_SET, &part->schedule);
}

void
definition_put(struct bytes *out, const struct definition_part *part)
{
    size_t at = out->size;
    bytes_put_u32(out, 0);
    bytes_put_u8(out, out->version);
    code_part(ENCODER(out), (struct definition_part *)part);
    put_u32(out->data + at, (uint32_t)(out->size - at - sizeof(uint32_t)));
}

struct definition_reader
definition_open(const struct queue *bin)
{
    const struct blob *definition = bin->bin->definition;
    return (struct definition_reader){
        .reader = reader_of(definition == NULL ? slice_from_text("") : blob_slice(definition))};
}

bool
definition_next(struct definition_reader *r)
{
    if (r->reader.bad || reader_left(&r->reader) == 0)
        return false;
    struct reader in = reader_of(read_block(&r->reader, BIN_DEFINITION_MAX_BYTES));
    in.version = read_u8(&in);
    r->part = (struct definition_part){};
    code_part(DECODER(&in), &r->part);
    r->reader.bad |= !reader_done(&in) || in.version < TRASH_DEFINITIONS_SINCE ||
                     in.version > FORMAT_VERSION_CURRENT;
    r->count++;
    return !r->reader.bad;
}

static bool
queue_is_valid(const struct queue_part *queue)
{
    for (enum login_role role = 0; role < ROLE_COUNT; role++)
        if (queue->previous_logins[role].until_ms >= RECORD_TIME_LIMIT)
            return false;
    return (queue->owner.size == 0 || record_is_access_id(queue->owner)) &&
           metadata_is_valid(queue->metadata);
}

static bool
part_is_valid(const struct definition_part *part)
{
    if (!record_is_bin_source(part->name))
        return false;
    if (part->kind == PART_QUEUE)
        return queue_is_valid(&part->queue);
    if (part->kind == PART_LINK)
        return record_is_bin_source(part->dead_letter_queue);
    return part->kind == PART_BINDING
               ? record_subscription_is_valid(RECORD_SUBSCRIPTION_SET, &part->binding)
               : schedule_is_valid(RECORD_SCHEDULE_SET, &part->schedule);
}

bool
definition_is_valid(struct slice encoded, const struct bin *fields, struct slice source_name)
{
    if (encoded.size == 0)
        return true;
    struct definition_reader r = {.reader = reader_of(encoded)};
    enum part_kind last = PART_QUEUE;
    while (definition_next(&r)) {
        bool must_be_source = r.count == 1 && fields->restored_to == 0;
        if (!part_is_valid(&r.part) || r.part.kind < last ||
            (must_be_source &&
             (r.part.kind != PART_QUEUE || !slice_equal(r.part.name, source_name))))
            return false;
        last = r.part.kind;
    }
    return !r.reader.bad && encoded.size <= BIN_DEFINITION_MAX_BYTES;
}
