/* Resolves a command's target. A context is loaded only if --context names it or no
 * other source gives a URL. Its secrets are therefore sent to a different address only
 * if the user specifies both explicitly. */
#include "ctl/transport/target.h"

#include "base/tls/pem_fault.h"
#include "ctl/cli/exit.h"

#include <stdlib.h>

/* Returns NULL for an empty string. */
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
target_find(const struct options *o, struct target *target)
{
    bool has_url = o->url != NULL || or_null(getenv("HOLDFAST_URL")) != NULL ||
                   or_null(getenv("HOLDFAST_ADMIN_URL")) != NULL;
    if (o->context != NULL || (!has_url && context_is_in_use())) {
        enum ctl_exit code = context_load(o, o->context, &target->context);
        if (code != CTL_DONE)
            return code;
    }
    target->url = first_of(o->url, target->context.url, "HOLDFAST_URL");
    target->url_source = o->url != NULL                       ? "--url"
                         : target->url == target->context.url ? "the context "
                                                              : "HOLDFAST_URL";
    target->ca = first_of(o->ca, target->context.ca, "HOLDFAST_CA");
    target->host = first_of(o->host, target->context.host, "HOLDFAST_HOST");
    return CTL_DONE;
}

void
target_prefer_admin_port(const struct options *o, struct target *target)
{
    const char *url = or_null(getenv("HOLDFAST_ADMIN_URL"));
    if (url != NULL && o->url == NULL && o->context == NULL && o->login_file == NULL) {
        target->url = url;
        target->url_source = "HOLDFAST_ADMIN_URL";
    }
}

void
target_fini(struct target *target)
{
    context_fini(&target->context);
}

enum ctl_exit
target_check(const struct options *o, const struct target *target)
{
    enum ctl_exit code = context_check_urls(o, target->url);
    if (code != CTL_DONE || target->ca == NULL)
        return code;
    const char *fault = pem_find_fault(target->ca, false);
    return fault != NULL ? ctl_fail(o, CTL_FAILED, "%s: %s", target->ca, fault)
                         : ctl_check_file(o, target->ca);
}

bool
target_has_key(const struct target *target)
{
    return target->context.key.id[0] != '\0' || or_null(getenv("HOLDFAST_ACCESS_KEY")) != NULL;
}

enum ctl_exit
target_find_key(const struct options *o, const struct target *target, struct admin_key *ret_key)
{
    const char *variable = or_null(getenv("HOLDFAST_ACCESS_KEY"));
    if (o->key_file != NULL)
        return admin_key_read(o, o->key_file, ret_key);
    if (target->context.key.id[0] != '\0' && (o->context != NULL || variable == NULL)) {
        *ret_key = target->context.key;
        return CTL_DONE;
    }
    if (variable == NULL)
        return ctl_fail(o, CTL_USAGE,
                        "an admin port requires an access key: use --key-file, --context or "
                        "HOLDFAST_ACCESS_KEY (create a key with 'key create' on a node)");
    if (!admin_key_parse(slice_from_text(variable), ret_key))
        return ctl_fail(o, CTL_USAGE, "HOLDFAST_ACCESS_KEY must have the form ID:SECRET");
    return CTL_DONE;
}

enum ctl_exit
target_get_https(const struct options *o, const struct target *target, struct https_target *https)
{
    *https = (struct https_target){.urls = target->url, .ca = target->ca, .host = target->host};
    enum ctl_exit code = target_check(o, target);
    return code == CTL_DONE ? target_find_key(o, target, &https->key) : code;
}
