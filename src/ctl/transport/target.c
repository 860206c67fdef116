/* Place: a context is looked at when it is named, or when nothing else says where to
 * go. So its secrets never go to an address that is not its own unless both were named. */
#include "ctl/transport/target.h"

#include "ctl/cli/exit.h"

#include <stdlib.h>

/* "" is NULL. */
static const char *
or_null(const char *text)
{
    return text != NULL && text[0] != '\0' ? text : NULL;
}

static const char *
first_of(const char *option, const char *of_context, const char *variable)
{
    if (option != NULL)
        return option;
    return of_context[0] != '\0' ? of_context : or_null(getenv(variable));
}

enum ctl_exit
place_find(const struct options *o, struct place *place)
{
    bool has_url = o->url != NULL || or_null(getenv("HOLDFAST_URL")) != NULL;
    if (o->context != NULL || (!has_url && context_is_in_use())) {
        enum ctl_exit code = context_load(o, o->context, &place->context);
        if (code != CTL_DONE)
            return code;
    }
    place->url = first_of(o->url, place->context.url, "HOLDFAST_URL");
    place->ca = first_of(o->ca, place->context.ca, "HOLDFAST_CA");
    place->host = first_of(o->host, place->context.host, "HOLDFAST_HOST");
    return CTL_DONE;
}

void
place_fini(struct place *place)
{
    context_fini(&place->context);
}

enum ctl_exit
place_check(const struct options *o, const struct place *place)
{
    enum ctl_exit code = context_check_urls(o, place->url);
    return code == CTL_DONE ? ctl_check_file(o, place->ca) : code;
}

static enum ctl_exit
find_key(const struct options *o, const struct place *place, struct admin_key *ret_key)
{
    const char *variable = or_null(getenv("HOLDFAST_ACCESS_KEY"));
    if (o->key_file != NULL)
        return admin_key_read(o, o->key_file, ret_key);
    if (place->context.key.id[0] != '\0' && (o->context != NULL || variable == NULL)) {
        *ret_key = place->context.key;
        return CTL_DONE;
    }
    if (variable == NULL)
        return ctl_fail(o, CTL_USAGE,
                        "an admin port wants an access key: give --key-file, --context "
                        "or HOLDFAST_ACCESS_KEY ('key create' on a node makes one)");
    if (!admin_key_parse(slice_from_text(variable), ret_key))
        return ctl_fail(o, CTL_USAGE, "HOLDFAST_ACCESS_KEY: ID:SECRET is wanted");
    return CTL_DONE;
}

enum ctl_exit
place_get_https(const struct options *o,
                const struct place *place,
                struct https_target *target)
{
    *target =
        (struct https_target){.urls = place->url, .ca = place->ca, .host = place->host};
    enum ctl_exit code = place_check(o, place);
    return code == CTL_DONE ? find_key(o, place, &target->key) : code;
}
