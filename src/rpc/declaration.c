/* Builds declarations, and maps the arguments of queues to settings. */
#include "rpc/declaration.h"

#include "base/text/text.h"

#include <inttypes.h>
#include <stdio.h>

static void
put_change(struct api_request *r, enum metadata_change change, const char *name, struct slice value)
{
    metadata_put_change(&r->changes, change, METADATA_ATTRIBUTE, slice_from_text(name), value);
}

struct api_request *
declaration_new(enum api_operation operation,
                uint64_t conn,
                struct slice host,
                struct slice name,
                bool is_topic)
{
    char buffer[STORED_NAME_BYTES + 1];
    bool is_generated = operation == API_DECLARE && !is_topic && name.size == 0;
    if (is_generated)
        name = slice_from_text(GENERATED_NAME_PREFIX);
    struct slice stored = virtual_host_store_name(host, name, is_topic, buffer);
    struct api_request *r = api_request_new(operation, conn, stored, 0);
    if (r != NULL && operation == API_PURGE)
        r->flags = API_SPARES_IN_FLIGHT;
    if (r == NULL || operation != API_DECLARE)
        return r;
    if (slice_begins_with(name, STANDARD_NAME_PREFIX))
        r->flags = is_generated ? API_GENERATES_NAME : API_MUST_EXIST;
    put_change(r, METADATA_DEFAULT, METADATA_HOST, host.size > 0 ? host : slice_from_text("/"));
    if (!slice_equal(name, name_without_host(stored, host)))
        put_change(r, METADATA_DEFAULT, METADATA_ORIGINAL_NAME, name);
    return r;
}

void
declaration_put(struct api_request *r, const char *attribute, const struct slice *value)
{
    put_change(r, value != NULL ? METADATA_SET : METADATA_REMOVE, attribute,
               value != NULL ? *value : slice_of(NULL, 0));
}

void
declaration_put_flag(struct api_request *r, const char *attribute, bool is_set)
{
    const struct slice value = slice_from_text("true");
    declaration_put(r, attribute, is_set ? &value : NULL);
}

void
declaration_set(struct api_request *r, enum setting_id id, uint64_t value)
{
    unsigned i = 0;
    while (i < r->setting_count && r->settings[i].id != id)
        i++;
    r->settings[i] = (struct api_setting){.id = id, .is_default = true, .value = value};
    if (i == r->setting_count)
        r->setting_count++;
}
