/* Declares the field readers and the other functions that the files of the request
 * parser share. Private to request*.c, batch_parse.c and control.c. */
#ifndef HF_PROTOCOL_WEBSOCKET_FIELDS_H
#define HF_PROTOCOL_WEBSOCKET_FIELDS_H

#include "protocol/websocket/request.h"

#define PUBLISH_DURABILITY_MAX 2
#define PUBLISH_TTL_MAX_SECS   (UINT32_MAX / 1000)

struct request_parser {
    struct json_object object;
    /* Temporary storage for unescaped texts and escaped bodies. */
    struct bytes scratch;
};

/* Parses payload into p->object for a role that may send only JSON. p->object is empty
 * if the JSON is not an object. Returns false if the request must fail with
 * FAILURE_JSON. */
bool request_read_json(struct request_parser *p, bool is_text, struct slice payload);

/* Records a failure in *code. If several fields are invalid, the lowest code is
 * reported. */
static inline void
code_add(uint16_t *code, uint16_t other)
{
    if (*code == 0 || other < *code)
        *code = other;
}

/* The readers of integers, booleans, texts and ids return false if the field is invalid
 * or missing (m is NULL). */

/* Reads an integer from min to max inclusive. Forms such as 1.0 and 1e0 are
 * accepted. */
bool field_integer(const struct json_member *m, int64_t min, int64_t max, uint32_t *ret_value);
/* Reads an integer from 0 to INT64_MAX. */
bool field_u64(const struct json_member *m, uint64_t *ret_value);

/* Reads a boolean. */
bool field_bool(const struct json_member *m, bool *ret_value);
/* Reads and unescapes a string of at most max_bytes that has no lone surrogates.
 * *ret_text is borrowed from the request or from p->scratch until the next call. */
bool field_text(struct request_parser *p,
                const struct json_member *m,
                size_t max_bytes,
                struct slice *ret_text);
/* Copies a string of 1 to max_bytes to buffer, and returns the copy. Returns an empty slice for any
 * other field. */
struct slice
field_copy(struct request_parser *p, const struct json_member *m, void *buffer, size_t max_bytes);

/* Reads a string that contains a UUID. */
bool field_id(struct request_parser *p, const struct json_member *m, struct uuid *ret_id);
/* Returns the JSON text of a request's context field, borrowed from the request.
 * Returns an empty slice if the field is missing or invalid. An invalid field adds
 * FAILURE_CONTEXT to *code. */
struct slice field_context(const struct json_member *m, uint16_t *code);

/* Returns the first field of p->object that is not in `names`, or NULL. `names` ends with NULL. If
 * is_publish is true, the fields of a publish are known too. */
const struct json_member *
field_find_unknown(const struct request_parser *p, const char *const *names, bool is_publish);

/* Returns true if a publish can have a field with this name. */
bool publish_has_field(struct slice name);
/* Reads the publish fields in p->object and adds any failure to *code. out->body is
 * allocated only if *code is 0 afterwards. Returns false if out of memory. */
bool publish_read(struct request_parser *p,
                  const struct request_source *source,
                  struct publish_fields *out,
                  uint16_t *code) MUST_USE;

/* Returns true if `key`, which must be UTF-8, is not empty and has only characters that are allowed
 * in a message key. */
bool publish_is_valid_key(struct slice key, bool is_extended);

/* Validates the attributes of a publish. The caller must have checked that `text` is
 * UTF-8. If `text` is a JSON object of strings, returns `text`, or an empty slice for
 * an empty object. Otherwise adds FAILURE_ATTRIBUTES to *code and returns an empty
 * slice. Adds the bytes that count towards the message's size to *counted_bytes. */
struct slice publish_read_attributes(struct slice text, size_t *counted_bytes, uint16_t *code);

/* Works like publish_set_parts(), and sets the kind of the attributes. Stores the deduplication id
 * with them, because the queue may forget it before the message finishes. */
bool publish_store(struct publish_fields *publish, const struct publish_parts *parts) MUST_USE;

/* Reads the fields of a redrive command in p->object and adds any failure to *code.
 * Always returns true. */
bool request_read_redrive(struct request_parser *p, struct request *r, uint16_t *code);

/* Reads the fields of a purge command in p->object and adds any failure to *code.
 * Always returns true. */
bool request_read_purge(struct request_parser *p, struct request *r, uint16_t *code);
/* Reads the "details" flag of getdlqmsgs and, if it is set, the filters that redrive
 * and purge also accept. */
void request_read_details(struct request_parser *p, struct request *r, uint16_t *code);

/* Creates an RPC_REFUSED request that fails with code. If ends is true, the connection
 * closes after the reply. Returns NULL if out of memory. */
struct request *
request_refused(uint64_t conn, struct slice context, uint16_t code, bool ends) MUST_USE;

/* Implements request_parse() for a publisher. */
struct request *request_parse_publish(struct request_parser *p,
                                      const struct request_source *source,
                                      bool is_text,
                                      struct slice payload) MUST_USE;

/* Implements request_parse() for a subscriber. */
struct request *request_parse_subscriber(struct request_parser *p,
                                         const struct request_source *source,
                                         bool is_text,
                                         struct slice payload) MUST_USE;

/* Builds a subscriber's "ack and publish" request from p->object, and overwrites p->object.
 * context and context_code are the results of field_context(). The request has the kind
 * RPC_TRANSACTION even if it is invalid. Returns NULL if out of memory. */
struct request *request_parse_transaction(struct request_parser *p,
                                          const struct request_source *source,
                                          struct slice context,
                                          uint16_t context_code) MUST_USE;

/* Implements request_parse() for an administrator. */
struct request *request_parse_admin(struct request_parser *p,
                                    const struct request_source *source,
                                    bool is_text,
                                    struct slice payload) MUST_USE;

#endif
