/* Context: a queue's address and logins, or an admin port's address and access key,
 * under a name, in ~/.config/holdfast/contexts/NAME.json, which only its owner
 * may read. */
#ifndef HF_CTL_TRANSPORT_CONTEXT_H
#define HF_CTL_TRANSPORT_CONTEXT_H

#include "client/dial.h"
#include "ctl/cli/options.h"
#include "ctl/transport/access_key.h"

/* Each text of it is empty when it is not there. */
struct context {
    char name[65];
    char url[DIAL_URLS_MAX]; /* more after commas */
    char ca[1024];
    char host[256];
    struct bytes logins; /* {"publisher":{..},..} as it was, or empty */
    struct admin_key key;
};

void context_fini(struct context *c); /* wipes the secrets */
/* name NULL: the one in use. CTL_NOT_FOUND without a message when there is none in use;
 * every other failure was said. */
enum ctl_exit context_load(const struct options *o,
                           const char *name,
                           struct context *ret_context) MUST_USE;

bool context_is_in_use(void);
/* CTL_USAGE, which was said: one of them is no URL of a queue or an admin port. */
enum ctl_exit context_check_urls(const struct options *o, const char *urls) MUST_USE;
/* The same: --login-file or --key-file does not go with these URLs, which may be NULL. */
enum ctl_exit context_check_secret(const struct options *o, const char *urls) MUST_USE;

enum ctl_exit ctl_context_list(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_context_show(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_context_use(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_context_set(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_context_delete(const struct options *o, int argc, char **argv);

#endif
