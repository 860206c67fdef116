/* Test helpers that parse WebSocket requests from text. */
#ifndef HF_TESTS_UNIT_PROTOCOL_WEBSOCKET_PARSE_H
#define HF_TESTS_UNIT_PROTOCOL_WEBSOCKET_PARSE_H

#include "suites.h"

/* Parses a message and returns a request that is never NULL and that the caller frees
 * with parse_free(). */
struct request *
parse_bytes(enum login_role role, enum queue_type type, bool is_text, struct slice payload);

/* Parses a text message like parse_bytes(). */
struct request *parse_text(enum login_role role, enum queue_type type, const char *text);

/* Parses a login message like parse_bytes(). */
struct request *parse_login(const char *text);

/* Frees a parsed request. */
void parse_free(struct request *r);

/* Parses a text message and returns its code, followed by " ends" if it closes the
 * connection, for example "203" or "100 ends". */
const char *parse_code(enum login_role role, enum queue_type type, const char *text);

/* Parses a login message and returns its code in the format of parse_code(). */
const char *parse_login_code(const char *text);

/* A request text and its expected result from parse_code(). */
struct code_case {
    const char *text;
    const char *code;
};

#define CHECK_CODES(cases, role, type)                                                             \
    for (size_t i_ = 0; i_ < COUNT_OF(cases); i_++) {                                              \
        const char *code_ = parse_code((role), (type), (cases)[i_].text);                          \
        ck_assert_msg(strcmp(code_, (cases)[i_].code) == 0, "%.200s: %s, not %s",                  \
                      (cases)[i_].text, code_, (cases)[i_].code);                                  \
    }

/* Substitutes text for the %s in format and returns the result in one of four rotating
 * buffers. */
const char *fill(const char *format, const char *text);

#endif
