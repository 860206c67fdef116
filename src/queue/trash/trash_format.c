/* Encodes and decodes the trash in snapshots. The decoders' input comes from disks and peers, so they
 * never assert on it. man/holdfast-files.5 has the byte tables. */
#include "queue/trash/trash.h"

#include "queue/index.h"
#include "queue/message/ledger.h"
#include "queue/record/record_check.h"
#include "queue/record/record_codec.h"
#include "queue/snapshot/digest.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/definition.h"

/* The contents of a SNAPSHOT_BIN frame. */
struct stored_bin {
    uint64_t number;
    uint64_t created_ms;
    uint64_t next_order;
    struct ledger ledger;
    struct slice source_name;
    struct slice definition;
};

static CODEC_INLINE void
code_bin(struct record_codec c, struct stored_bin *stored, struct bin *fields)
{
    CODE_QUEUE_NUMBER(c, stored->number);
    CODE_U64(c, stored->created_ms);
    CODE_U64(c, stored->next_order);
    CODE_QUEUE_NUMBER(c, fields->source);
    CODE_U64(c, fields->source_created_ms);
    CODE_U8(c, fields->cause);
    code_bool(c, &fields->is_dead);
    CODE_SINCE(c, TRASH_STATUS_SINCE, CODE_U32, fields->orderer);
    CODE_SINCE(c, TRASH_DEFINITIONS_SINCE, CODE_VARINT, fields->restored_to);
    if (CODE_HAS(c, TRASH_DEFINITIONS_SINCE, stored->definition.size > 0))
        CODE_SLICE(c, stored->definition, CODE_VARINT);
    if (CODE_HAS(c, BIN_NOTES_SINCE, bin_notes_are_set(fields->notes)))
        CODE_WITH(c, bin_notes_put, bin_notes_get, &fields->notes);
    CODE_VARINT(c, stored->ledger.entered);
    CODE_WITH(c, ledger_removed_put, ledger_removed_get, stored->ledger.removed);
    code_rest(c, &stored->source_name);
}

static void
put_bin(struct bytes *out, const struct queue *bin, uint64_t next_order)
{
    struct stored_bin stored = {bin->number, bin->created_ms, next_order, bin->ledger,
                                .source_name = slice_from_text(bin->bin->source_name)};
    if (bin_has_definition(bin))
        stored.definition = blob_slice(bin->bin->definition);
    code_bin(ENCODER(out), &stored, bin->bin);
}

void
snapshot_bin_put(struct bytes *out, const struct queue *bin)
{
    put_bin(out, bin, bin->next_order);
}

uint64_t
digest_bin(const struct queue *bin)
{
    struct bytes encoded = {0};
    put_bin(&encoded, bin, 0); /* The nodes can differ in next_order (queue/state.h). */
    return digest_mix_and_free(DIGEST_SEED, &encoded);
}

enum status
snapshot_bin_get(struct state *s, struct reader *r, uint64_t *digest)
{
    struct stored_bin stored = {};
    struct bin fields = {};
    code_bin(DECODER(r), &stored, &fields);
    if (!reader_done(r) || stored.number < BIN_FIRST_NUMBER ||
        stored.number >= s->trash.next_number || state_queue(s, stored.number) != NULL ||
        s->trash.bins.count >= TRASH_BINS_MAX || stored.created_ms >= RECORD_TIME_LIMIT ||
        stored.next_order > 2 * RECORD_NUMBER_LIMIT || fields.source >= s->next_queue ||
        fields.source_created_ms >= RECORD_TIME_LIMIT || fields.cause == TRASH_FINAL ||
        fields.cause >= TRASH_CAUSES || !record_is_bin_source(stored.source_name) ||
        fields.restored_to >= s->next_queue ||
        !definition_is_valid(stored.definition, &fields, stored.source_name)) {
        bin_notes_free(fields.notes);
        return ST_CORRUPT;
    }
    s->trash.may_have_open_lags |= fields.notes != NULL;
    if (stored.definition.size > 0)
        fields.definition = blob_copy(stored.definition);
    struct queue *bin = bin_new(s, stored.number, &fields, stored.source_name);
    bin->created_ms = bin->changed_ms = stored.created_ms;
    bin->next_order = stored.next_order;
    bin->ledger = stored.ledger;
    index_add_queue(s, bin);
    *digest += digest_bin(bin);
    return ST_OK;
}

enum status
snapshot_next_bin_get(struct state *s, struct reader *r)
{
    bool is_first = s->trash.next_number == BIN_FIRST_NUMBER;
    s->trash.next_number = queue_number_read(r);
    return reader_done(r) && trash_is_enabled(s) && is_first &&
                   s->trash.next_number > BIN_FIRST_NUMBER
               ? ST_OK
               : ST_CORRUPT;
}

static CODEC_INLINE void
code_status(struct record_codec c, struct trash_status *status)
{
    CODE_U32(c, status->orderer);
    CODE_U64(c, status->unreported);
    CODE_U64(c, status->reported_ms);
}

void
trash_status_put(struct bytes *out, const struct trash_status *status)
{
    code_status(ENCODER(out), (struct trash_status *)status);
}

void
trash_status_get(struct reader *r, struct trash_status *ret_status)
{
    code_status(DECODER(r), ret_status);
}

uint64_t
digest_trash_status(const struct state *s)
{
    const struct trash_status *status = &s->trash.status;
    if ((status->orderer | status->unreported | status->reported_ms) == 0)
        return 0;
    uint64_t h = digest_mix(DIGEST_SEED, status->orderer);
    return digest_mix(digest_mix(h, status->unreported), status->reported_ms) | 1;
}

enum status
snapshot_trash_status_get(struct state *s, struct reader *r)
{
    bool is_first = digest_trash_status(s) == 0;
    trash_status_get(r, &s->trash.status);
    return reader_done(r) && format_has(s->format_version, TRASH_STATUS_SINCE) && is_first &&
                   digest_trash_status(s) != 0 && s->trash.status.reported_ms < RECORD_TIME_LIMIT
               ? ST_OK
               : ST_CORRUPT;
}
