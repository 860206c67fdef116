/* Fields: readers of single members of a request, and the parts of the request parser
 * that its files share. Private to request*.c. */
#ifndef HF_PROTOCOL_WEBSOCKET_FIELDS_H
#define HF_PROTOCOL_WEBSOCKET_FIELDS_H

#include "protocol/websocket/request.h"

struct request_parser {
    struct json_object object;
    struct bytes scratch; /* unescaped texts and escaped bodies, for a moment */
};

/* Of a role that speaks JSON only: reads payload into p->object, which stays empty for
 * JSON that is no object. False: FAILURE_JSON. */
bool request_read_json(struct request_parser *p, bool is_text, struct slice payload);

/* Several bad fields give the lowest code. */
static inline void
code_add(uint16_t *code, uint16_t other)
{
    if (*code == 0 || other < *code)
        *code = other;
}

/* All of these: m may be NULL, for a field that is not there; then they say no. */

/* A whole number, which may be written 1.0 or 1e0, from least to most. */
bool field_integer(const struct json_member *m,
                   int64_t min,
                   int64_t max,
                   uint32_t *ret_value);
bool field_bool(const struct json_member *m, bool *ret_value);
/* A text of at most max bytes, unescaped, without lone surrogates. *ret_text is
 * borrowed from the request or from p->scratch, until the next such call. */
bool field_text(struct request_parser *p,
                const struct json_member *m,
                size_t max_bytes,
                struct slice *ret_text);
bool
field_id(struct request_parser *p, const struct json_member *m, struct uuid *ret_id);
/* The context of p->object as JSON text, borrowed from the request; empty when there is
 * none or it is bad (then FAILURE_CONTEXT is added). */
struct slice field_context(const struct json_member *m, uint16_t *code);

/* The fields of a publish in p->object. Adds what is wrong to *code; the body is there
 * only when *code is 0 at the end. False: out of memory. */
bool publish_read(struct request_parser *p,
                  enum queue_type type,
                  struct publish_fields *out,
                  uint16_t *code) MUST_USE;

/* The fields of redrive and purge in p->object. */
bool request_read_redrive(struct request_parser *p, struct request *r, uint16_t *code);
bool request_read_purge(struct request_parser *p, struct request *r, uint16_t *code);
/* "details" of a list of dead letters, and with it the same filters. */
void request_read_details(struct request_parser *p, struct request *r, uint16_t *code);

/* A request that is nothing but its refusal. */
struct request *
request_refused(uint64_t conn, struct slice context, uint16_t code, bool ends) MUST_USE;

struct request *request_parse_publish(struct request_parser *p,
                                      const struct request_source *source,
                                      bool is_text,
                                      struct slice payload) MUST_USE;
struct request *request_parse_subscriber(struct request_parser *p,
                                         const struct request_source *source,
                                         bool is_text,
                                         struct slice payload) MUST_USE;
struct request *request_parse_admin(struct request_parser *p,
                                    const struct request_source *source,
                                    bool is_text,
                                    struct slice payload) MUST_USE;

#endif
