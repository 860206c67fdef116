/* Parses a client's WebSocket message into a struct request, using the fields, limits
 * and failure codes of the base protocol. If several fields are invalid, the lowest
 * code is reported.
 *
 * The parse functions return a request that the caller owns. They return NULL if out of
 * memory, and the caller then closes the connection. */
#ifndef HF_PROTOCOL_WEBSOCKET_REQUEST_H
#define HF_PROTOCOL_WEBSOCKET_REQUEST_H

#include "base/json/json.h"
#include "rpc/rpc.h"

/* The connection, role, queue type and mode that the login established. */
struct request_source {
    uint64_t conn;
    enum login_role role;
    enum queue_type type;
    bool is_extended;
    bool has_unconfirmed_acks;
};

/* The tables and buffers that a network thread reuses for every request. */
struct request_parser;

/* Creates a parser. Aborts if out of memory. */
struct request_parser *request_parser_new(void);

/* Frees a parser. p may be NULL. */
void request_parser_free(struct request_parser *p);

/* Parses the first message of a connection. The result always has the kind RPC_LOGIN,
 * and its field `code` holds any failure found so far. A binary message gives
 * FAILURE_LOGIN_BINARY. If the failure code is at most FAILURE_QUEUE_TYPE, the broker
 * rejects the login without checking the password. */
struct request *request_parse_login(struct request_parser *p,
                                    uint64_t conn,
                                    uint64_t queue,
                                    bool is_text,
                                    struct slice payload) MUST_USE;
/* Parses a message that follows the login. If is_text is true, payload must be valid
 * UTF-8. An invalid message gives a request with a nonzero code. */
struct request *request_parse(struct request_parser *p,
                              const struct request_source *source,
                              bool is_text,
                              struct slice payload) MUST_USE;
/* Checks a message that follows the login on a control connection, like request_parse(). The result
 * has the kind RPC_REFUSED, and only carries the context. Its code is 0 if the message names a
 * two-word command, whose fields the core thread parses (admin/json_request.h). */
struct request *request_parse_control(struct request_parser *p,
                                      uint64_t conn,
                                      bool is_text,
                                      struct slice payload) MUST_USE;

#endif
