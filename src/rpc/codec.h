/* Provides a bidirectional codec. One function per struct both encodes and decodes it,
 * so the two directions cannot diverge. Such a function names each field once:
 *
 *   CODE(c, credit->limit);            encodes the field, or decodes and assigns it
 *   CODE_SINCE(c, 2, credit->extra);   does so in format version 2 and later
 *
 * Numbers are LEB128. A value that is out of range or truncated decodes as 0 and sets
 * c->in.bad, which the caller checks once at the end. This module does no I/O. */
#ifndef HF_RPC_CODEC_H
#define HF_RPC_CODEC_H

#include "queue/record/format_version.h"
#include "rpc/rpc.h"

#define CODEC_WORDS      64
#define CODEC_WORD_BYTES 32

/* Storage for decoded strings. Some fields of RPC messages, such as reasons and states,
 * normally point to static strings. In a decoded message they point into this struct
 * instead, so it must outlive the message. A zeroed struct is empty. */
struct codec_words {
    char words[CODEC_WORDS][CODEC_WORD_BYTES];
};

/* The contents of a queue message, as the decoding node found them in its own
 * replicated state. */
struct codec_message {
    struct blob *body; /* Borrowed. NULL if the node does not have the message. */
    const struct message_fields *fields;
};

struct codec {
    struct bytes *out; /* The output buffer, or NULL when decoding. */
    struct reader in;
    /* The format version of the message. To encode, set it to the cluster's version. */
    uint32_t version;
    /* The highest version of a used addition that the encoder has omitted, or 0. */
    uint32_t needed_version;
    /* If set, a durable message is encoded as only its id (a body reference), and the
     * receiver looks it up in its own state. */
    bool uses_body_refs;
    /* True if the encoded reply is stored in the Raft log and not sent over a peer
     * link. Presettled deliveries and all messages of RECEIVE replies are then also
     * encoded as a message id without the body, and last_body is not updated. */
    bool is_for_log;
    /* An owned reference to the previous delivery's body. Consecutive deliveries of the
     * same body encode it only once. */
    struct blob *last_body;
    /* For decoding: */
    struct codec_words *words;
    struct codec_message (*find_cb)(void *ctx, const struct uuid *id);
    void *ctx;
    /* The decoder sets this to true if a queue message was encoded as only its id and
     * find_cb did not find it. The decoded body is then NULL. */
    bool lacks_body;
};

static inline bool
codec_reads(const struct codec *c)
{
    return c->out == NULL;
}

/* Returns true if the message has the additions of the format version `since`. If it lacks one that
 * is used, encode_request() starts again with a higher version. */
static inline bool
code_has(struct codec *c, unsigned since, bool is_used)
{
    if (format_has(c->version, since))
        return true;
    if (is_used && since > c->needed_version)
        c->needed_version = since;
    return false;
}

/* Declares that the value that was just coded, such as a new enumerator, exists only from the format
 * version `since` on. Use it only in requests. */
static inline void
code_require_version(struct codec *c, unsigned since)
{
    c->in.bad |= !code_has(c, since, true);
}

/* When encoding, appends `value` and returns it. When decoding, returns the next
 * number, which must be at most `max`. */
uint64_t code_number(struct codec *c, uint64_t value, uint64_t max);

/* Encodes or decodes exactly size_bytes raw bytes. */
void code_bytes(struct codec *c, void *data, size_t size_bytes);
/* Encodes or decodes a C string in an array of capacity bytes. */
void code_string(struct codec *c, char *text, size_t capacity);
/* Encodes or decodes a blob, which may be NULL. The caller owns a decoded blob. */
void code_blob(struct codec *c, struct blob **blob);

/* Encodes a buffer, or decodes into an empty buffer that the caller owns. */
void code_buffer(struct codec *c, struct bytes *buffer);

/* Encodes or decodes a string that may be NULL, truncated to CODEC_WORD_BYTES - 1
 * bytes. A decoded string points into c->words, or is "" if that table is full. */
void code_interned_string(struct codec *c, const char **word);
/* Encodes or decodes whether an array is present. Returns NULL if it is absent.
 * Otherwise returns `array` when encoding, or a new zeroed array that the caller owns
 * when decoding. The caller then encodes or decodes the elements, each of which must
 * occupy at least one byte. */
void *code_array(struct codec *c, void *array, size_t count, size_t element_bytes);

/* Encodes or decodes the id of a setting that a request names. */
void code_setting(struct codec *c, enum setting_id *id);
/* Encodes or decodes the id of the setting that an error is about, or SETTING_COUNT for none. A
 * setting that the message's version lacks becomes SETTING_COUNT. */
void code_optional_setting(struct codec *c, enum setting_id *id);

/* Encodes or decodes all fields of f. */
void code_message_fields(struct codec *c, struct message_fields *f);

#define CODE_UP_TO(c, field, max)                                                                  \
    ((field) = (__typeof__(field))code_number(c, (uint64_t)(field), max))
/* Encodes or decodes an unsigned integer or a bool. */
#define CODE(c, field) CODE_UP_TO(c, field, (__typeof__(field))UINT64_MAX)
/* Works like CODE() for a field that a later format version has added. An older version decodes
 * as 0. */
#define CODE_SINCE(c, since, field)                                                                \
    (code_has(c, since, (field) != 0) ? (void)CODE(c, field)                                       \
     : codec_reads(c)                 ? (void)((field) = 0)                                        \
                                      : (void)0)
#define CODE_ID(c, id) code_bytes(c, (id).b, UUID_SIZE)
#define CODE_ARRAY(c, array, count)                                                                \
    (((array) = code_array(c, array, count, sizeof *(array))) != NULL)
/* Encodes or decodes a byte array and its used size. */
#define CODE_TEXT(c, array, size) code_bytes(c, array, CODE_UP_TO(c, size, sizeof(array)))

#endif
