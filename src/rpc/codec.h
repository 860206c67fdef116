/* Codec: one function for each struct that both writes and reads it, so that the two can
 * never disagree. Such a function names each field once:
 *
 *   CODE(c, credit->limit);       writes the field, or assigns what it reads
 *
 * Numbers are LEB128. What is read beyond its range, or beyond the end, is 0 and makes
 * c->in bad; the caller looks once, at the end. Pure. */
#ifndef HF_RPC_CODEC_H
#define HF_RPC_CODEC_H

#include "rpc/rpc.h"

#define CODEC_WORDS      64
#define CODEC_WORD_BYTES 32

/* Parcels name reasons and places by static texts. Those that are read are kept here, which
 * must outlive them. All zero is empty. */
struct codec_words {
    char words[CODEC_WORDS][CODEC_WORD_BYTES];
};

/* A message in the state of the node that reads. */
struct codec_message {
    struct blob *body; /* borrowed; NULL: the node does not have it */
    const struct message_fields *fields;
};

struct codec {
    struct bytes *out; /* NULL: it reads */
    struct reader in;
    bool names_bodies; /* writing: a durable message is named by its id alone */
    bool is_for_log;   /* so is any other, and last_body stays as it is */
    /* Of the delivery before, so that a run of them carries one body once. A reference. */
    struct blob *last_body;
    /* Reading: */
    struct codec_words *words;
    struct codec_message (*find_cb)(void *ctx, const struct uuid *id);
    void *ctx;
    bool lacks_body; /* find_cb did not have one; its place is NULL */
};

static inline bool
codec_reads(const struct codec *c)
{
    return c->out == NULL;
}

/* Gives the value that was written or read. */
uint64_t code_number(struct codec *c, uint64_t value, uint64_t max);
void code_bytes(struct codec *c, void *data, size_t size_bytes);
/* A C string in an array of so many bytes. */
void code_string(struct codec *c, char *text, size_t capacity);
/* The next three may be NULL, or empty. What is read is the caller's. */
void code_blob(struct codec *c, struct blob **blob);
void code_buffer(struct codec *c, struct bytes *buffer);
void code_word(struct codec *c, const char **word);
/* Whether there is such an array, and its elements are to be coded: the one that was
 * given, a zeroed one when reading, or NULL. Each element takes a byte at least. */
void *code_array(struct codec *c, void *array, size_t count, size_t element_bytes);
void code_message_fields(struct codec *c, struct message_fields *f);

#define CODE_UP_TO(c, field, max)                                                      \
    ((field) = (__typeof__(field))code_number(c, (uint64_t)(field), max))
/* An unsigned number or a bool. */
#define CODE(c, field) CODE_UP_TO(c, field, (__typeof__(field))UINT64_MAX)
#define CODE_ID(c, id) code_bytes(c, (id).b, UUID_SIZE)
#define CODE_ARRAY(c, array, count)                                                    \
    (((array) = code_array(c, array, count, sizeof *(array))) != NULL)
/* An array of bytes, of which size are in use. */
#define CODE_TEXT(c, array, size)                                                      \
    code_bytes(c, array, CODE_UP_TO(c, size, sizeof(array)))

#endif
