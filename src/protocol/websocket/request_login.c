/* Parses the login request, which is the first message of a connection
 * (holdfast-protocol(7), LOGIN). A subscriber's login includes its capacity or session,
 * and a publisher's login may include a message or a producer id. */
#include "protocol/websocket/fields.h"

#include <openssl/crypto.h>

/* Returns the index of the field's text in names, or -1 if it is not listed. */
static int
find_name(struct request_parser *p,
          const struct json_member *m,
          const char *const *names,
          int count)
{
    struct slice text;
    if (!field_text(p, m, LIMIT_USERNAME_BYTES, &text))
        return -1;
    for (int i = 0; i < count; i++)
        if (slice_equal_text(text, names[i]))
            return i;
    return -1;
}

static void
read_name_and_password(struct request_parser *p, struct login_fields *f, uint16_t *code)
{
    const struct json_member *username = json_find(&p->object, "username");
    const struct json_member *password = json_find(&p->object, "password");
    f->username_size = (uint8_t)field_copy(p, username, f->username, LIMIT_USERNAME_BYTES).size;
    f->password_size = (uint8_t)field_copy(p, password, f->password, LIMIT_PASSWORD_BYTES).size;
    if (f->username_size == 0)
        code_add(code, FAILURE_USERNAME);
    if (f->password_size == 0)
        code_add(code, FAILURE_PASSWORD);
    if (p->scratch.size > 0)
        OPENSSL_cleanse(p->scratch.data, p->scratch.size);
}

/* Reads the optional name and library with which a client describes itself. A value that is
 * not a string is ignored, like any field that the base protocol does not know. */
static void
read_identity(struct request_parser *p, struct client_identity *identity)
{
    struct slice text;
    if (field_text(p, json_find(&p->object, "clientname"), SIZE_MAX, &text))
        IDENTITY_SET(identity->name, text);
    if (field_text(p, json_find(&p->object, "clientlibrary"), SIZE_MAX, &text))
        IDENTITY_SET(identity->library, text);
}

/* Reads the login fields of a subscriber whose queue type is "distribute". */
static void
read_subscriber(struct request_parser *p, struct login_fields *f, uint16_t *code)
{
    const struct json_member *capacity = json_find(&p->object, "capacity");
    const struct json_member *session = json_find(&p->object, "sessionid");
    const struct json_member *replay = json_find(&p->object, "replay");
    read_identity(p, &f->identity);
    f->has_session = session != NULL;
    f->has_session_id = field_id(p, session, &f->session);
    f->has_capacity = field_integer(capacity, f->is_extended ? 0 : 1, LIMIT_CAPACITY, &f->capacity);
    if (!f->has_capacity && (capacity != NULL || session == NULL))
        code_add(code, FAILURE_CAPACITY);
    if (replay != NULL && !field_bool(replay, &f->replay))
        code_add(code, FAILURE_REPLAY);
    if (f->has_batches)
        (void)field_bool(json_find(&p->object, "unconfirmedacks"), &f->has_unconfirmed_acks);
    bool settles = false;
    if (f->is_extended && field_bool(json_find(&p->object, "settleswithdrawn"), &settles) &&
        settles)
        f->link.options = LINK_SETTLES_WITHDRAWN;
}

/* Reads the producer id of a publisher's login, if it has one. */
static void
read_producer(struct request_parser *p, struct login_fields *f, uint16_t *code)
{
    const struct json_member *id = json_find(&p->object, "producerid");
    if (id == NULL)
        return;
    f->has_producer = true;
    bool is_empty = id->type == JSON_STRING && id->value.size == 0;
    if ((!is_empty && !field_id(p, id, &f->producer_id)) || f->type == QUEUE_COPY ||
        json_find(&p->object, "body") != NULL)
        code_add(code, FAILURE_PRODUCER);
}

/* Reads the login fields and adds any failure to *code. Returns false if out of
 * memory. */
static bool
read_login(struct request_parser *p, struct login_fields *f, uint16_t *code)
{
    static const char *const roles[] = {"publisher", "subscriber", "admin"};
    static const char *const types[] = {"distribute", "copy"};
    read_name_and_password(p, f, code);
    int role = find_name(p, json_find(&p->object, "role"), roles, 3);
    int type = find_name(p, json_find(&p->object, "queuetype"), types, 2);
    if (role < 0)
        code_add(code, FAILURE_ROLE);
    if (type < 0)
        code_add(code, FAILURE_QUEUE_TYPE);
    if (role < 0 || type < 0)
        /* Skip the remaining fields. Only the lowest failure code is reported, and none
         * of them can give a lower one. */
        return true;
    f->role = (enum login_role)role;
    f->type = (enum queue_type)type;
    if (f->role != ROLE_ADMIN)
        (void)field_bool(json_find(&p->object, "extended"), &f->is_extended);
    if (f->is_extended && f->type == QUEUE_DISTRIBUTE)
        (void)field_bool(json_find(&p->object, "batch"), &f->has_batches);
    const struct request_source source = {
        .role = f->role, .type = f->type, .is_extended = f->is_extended};
    switch (f->role) {
    case ROLE_PUBLISHER:
        read_producer(p, f, code);
        (void)field_bool(json_find(&p->object, "confirmstarted"), &f->confirms_started);
        return json_find(&p->object, "body") == NULL || publish_read(p, &source, &f->publish, code);
    case ROLE_SUBSCRIBER:
        if (f->type == QUEUE_DISTRIBUTE)
            read_subscriber(p, f, code);
        return true;
    case ROLE_ADMIN:
        if (f->type == QUEUE_COPY)
            code_add(code, FAILURE_ADMIN_COPY);
        return true;
    case ROLE_COUNT:
        break;
    }
    return true;
}

struct request *
request_parse_login(
    struct request_parser *p, uint64_t conn, uint64_t queue, bool is_text, struct slice payload)
{
    uint16_t code = 0;
    struct slice context = slice_of(NULL, 0);
    bool is_object = is_text && json_parse(&p->object, payload) == JSON_IS_OBJECT;
    if (is_object)
        context = field_context(json_find(&p->object, "context"), &code);
    else
        code = is_text ? FAILURE_JSON : FAILURE_LOGIN_BINARY;
    struct request *r = request_new(RPC_LOGIN, conn, context);
    if (r == NULL)
        return NULL;
    r->login->queue = queue;
    if (is_object && !read_login(p, r->login, &code)) {
        rpc_free(&r->rpc);
        return NULL;
    }
    r->code = code;
    r->ends = code != 0;
    return r;
}
