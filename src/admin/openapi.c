/* Converts command definitions to OpenAPI operations. */
#include "admin/openapi.h"

#include "admin/embedded.h"
#include "base/json/json.h"
#include "command/table.h"
#include "rpc/access.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define PATHS_BEGIN "\"paths\": {"
#define NAME_BYTES  96

/* Writes the text as a member, with its first letter in upper case. */
static void
put_capitalized(struct json_writer *w, const char *key, const char *text)
{
    struct bytes copy = {0};
    bytes_printf(&copy, "%c%s", toupper((unsigned char)text[0]), text + 1);
    json_put_text(w, key, slice_of(copy.data, copy.size));
    bytes_fini(&copy);
}

/* Writes the members of a schema for a type in the notation of struct reply_field. */
static void
put_type(struct json_writer *w, const char *type)
{
    char name[NAME_BYTES];
    int size = (int)strcspn(type, "[");
    if (type[size] == '[') {
        (void)snprintf(name, sizeof name, "%.*s", size, type);
        json_put_string(w, "type", "array");
        json_object_begin(w, "items");
        put_type(w, name);
        json_object_end(w);
    } else if (strchr(type, '|') != NULL) {
        json_put_string(w, "type", "string");
        json_array_begin(w, "enum");
        for (const char *p = type; p != NULL; p = strchr(p, '|')) {
            p += *p == '|';
            json_put_text(w, NULL, slice_of(p, strcspn(p, "|")));
        }
        json_array_end(w);
    } else if (isupper((unsigned char)type[0])) {
        (void)snprintf(name, sizeof name, "#/components/schemas/%s", type);
        json_put_string(w, "$ref", name);
    } else {
        json_put_string(w, "type", type);
    }
}

static void
put_parameter(struct json_writer *w, const struct parameter *p)
{
    bool is_number = p->type == TYPE_NUMBER;
    json_object_begin(w, p->name);
    if (parameter_unit(p) != UNIT_NONE)
        json_put_raw(w, "type", slice_from_text("[\"integer\",\"string\"]"));
    else
        put_type(w, p->schema != NULL      ? p->schema
                    : p->choices != NULL   ? p->choices
                    : p->type == TYPE_FLAG ? "boolean"
                    : is_number            ? "integer"
                                           : "string");
    if (p->max != 0) {
        json_put_u64(w, is_number ? "minimum" : "minLength", p->min);
        json_put_u64(w, is_number ? "maximum" : "maxLength", p->max);
    }
    if (p->api_help != NULL || p->help != NULL)
        put_capitalized(w, "description", p->api_help != NULL ? p->api_help : p->help);
    json_object_end(w);
}

static void
put_required(struct json_writer *w, const struct parameter *p)
{
    if (p->is_required)
        json_put_string(w, NULL, p->name);
}

/* Calls put_cb for each argument and option that the server accepts for c. */
static void
put_parameters(struct json_writer *w,
               const struct command_def *c,
               void (*put_cb)(struct json_writer *w, const struct parameter *p))
{
    struct parameter option;
    for (const struct parameter *p = c->parameters; p != NULL && p->kind != PARAMETER_END; p++)
        if (p->kind != PARAMETER_OPTION)
            put_cb(w, p);
        else if (command_option(c, p->id, SCOPE_SERVER, &option))
            put_cb(w, &option);
    if (!command_lists_option(c, OPTION_VHOST) &&
        command_option(c, OPTION_VHOST, SCOPE_SERVER, &option))
        put_cb(w, &option);
}

static void
put_request(struct json_writer *w, const struct command_def *c)
{
    put_type(w, "object");
    json_array_begin(w, "required");
    put_parameters(w, c, put_required);
    json_array_end(w);
    json_object_begin(w, "properties");
    put_parameters(w, c, put_parameter);
    json_object_end(w);
}

static void
put_reply(struct json_writer *w, const struct command_def *c)
{
    char name[NAME_BYTES];
    put_type(w, c->reply_schema != NULL ? c->reply_schema : "object");
    if (c->reply_schema != NULL)
        return;
    json_array_begin(w, "required");
    for (const struct reply_field *f = c->reply; f != NULL && f->name != NULL; f++)
        if (strchr(f->name, '?') == NULL)
            json_put_string(w, NULL, f->name);
    json_array_end(w);
    json_object_begin(w, "properties");
    for (const struct reply_field *f = c->reply; f != NULL && f->name != NULL; f++) {
        (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(f->name, "?"), f->name);
        json_object_begin(w, name);
        put_type(w, f->type);
        if (f->help != NULL)
            json_put_string(w, "description", f->help);
        json_object_end(w);
    }
    json_object_end(w);
}

/* Writes a JSON body whose schema put_cb fills in. example may be NULL. */
static void
put_content(struct json_writer *w,
            const struct command_def *c,
            const char *example,
            void (*put_cb)(struct json_writer *w, const struct command_def *c))
{
    json_object_begin(w, "content");
    json_object_begin(w, "application/json");
    json_object_begin(w, "schema");
    put_cb(w, c);
    json_object_end(w);
    if (example != NULL)
        json_put_raw(w, "example", slice_from_text(example));
    json_object_end(w);
    json_object_end(w);
}

/* Writes the OpenAPI description of the command c: the permissions that it requires,
 * followed by its additional help text. */
static void
put_description(struct json_writer *w, const struct command_def *c)
{
    const struct command_permission *p = &c->permission;
    uint8_t any_of = p->scope == PERMISSION_CLUSTER_ADMIN ? ACCESS_ADMIN : p->any_of;
    struct bytes text = {0};
    uint8_t rest = any_of;
    for (const char *name; (name = access_take_permission(&rest)) != NULL;)
        bytes_printf(&text, "%s %s",
                     text.size == 0 ? "Requires the"
                     : rest == 0    ? " or"
                                    : ",",
                     name);
    if (any_of != 0)
        bytes_printf(&text, " permission on %s. ",
                     p->scope == PERMISSION_ON_QUEUE ? "the queue" : "*");
    if (p->text != NULL)
        bytes_printf(&text, "%s ", p->text);
    if (c->api_help != NULL)
        bytes_printf(&text, "%s ", c->api_help);
    json_put_text(w, "description", slice_of(text.data, text.size - 1));
    bytes_fini(&text);
}

/* Writes the name of c in camel case, such as "clusterStepDown". */
static void
put_operation_id(struct json_writer *w, const struct command_def *c)
{
    struct bytes id = {0};
    bytes_put_text(&id, c->noun);
    for (const char *p = c->verb; *p != '\0'; p++)
        if (*p != '-')
            bytes_put_u8(&id, (uint8_t)(p == c->verb || p[-1] == '-' ? toupper(*p) : *p));
    json_put_text(w, "operationId", slice_of(id.data, id.size));
    bytes_fini(&id);
}

static void
put_path(struct bytes *out, const struct command_def *c)
{
    struct json_writer w;
    bytes_printf(out, "\n    \"/v1/%s/%s\": {\"post\": ", c->noun, c->verb);
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    put_operation_id(&w, c);
    bytes_printf(out, ",\"tags\":[\"%s\"]", c->noun);
    put_capitalized(&w, "summary", c->summary);
    put_description(&w, c);
    json_object_begin(&w, "requestBody");
    put_content(&w, c, c->example, put_request);
    json_object_end(&w);
    json_object_begin(&w, "responses");
    json_object_begin(&w, "200");
    json_put_string(&w, "description", "Success.");
    put_content(&w, c, NULL, put_reply);
    json_object_end(&w);
    bytes_put_text(out, ",\"default\":{\"$ref\":\"#/components/responses/Failure\"}");
    json_object_end(&w);
    json_object_end(&w);
    bytes_put_text(out, "},");
}

void
openapi_write(struct bytes *out)
{
    const struct embedded_file *file = embedded_files();
    while (strcmp(file->name, "openapi_shared.json") != 0)
        file++;
    struct slice shared = file->content;
    const uint8_t *paths = memmem(shared.data, shared.size, PATHS_BEGIN, strlen(PATHS_BEGIN));
    assert(paths != NULL);
    size_t head = (size_t)(paths - shared.data) + strlen(PATHS_BEGIN);
    bytes_put(out, shared.data, head);
    for (const struct command_def *c = COMMANDS; c->noun != NULL; c++)
        if ((c->handlers & HAS_SERVER) != 0 && !c->is_argv_only)
            put_path(out, c);
    bytes_put(out, shared.data + head, shared.size - head);
}
