/* Puts the pending notices of holdfastctl notify into words.
 *
 * Problem texts can quote what a client has written. The subject contains only names and fixed
 * words. The body has no control characters except its own line ends. */
#ifndef HF_CTL_COMMANDS_NOTICE_TEXT_H
#define HF_CTL_COMMANDS_NOTICE_TEXT_H

#include "ctl/commands/notify/notices.h"
#include "ctl/transport/outgoing.h"

/* A zeroed struct is an empty message. All texts are UTF-8. */
struct notice_text {
    struct bytes subject;
    struct bytes body;
    struct bytes link; /* The console's page for the notices, or empty. */
};

/* Describes the pending notices, of which many of one kind become a summary. cluster and console_url
 * may be empty. The caller releases t with notice_text_fini(). */
void notice_text_init(struct notice_text *t,
                      const struct notices *s,
                      const char *cluster,
                      const char *console_url);
/* Frees the texts. */
void notice_text_fini(struct notice_text *t);

/* Appends the body of a mail. */
void notice_text_put_mail(const struct notice_text *t, struct bytes *out);
/* Appends the JSON document for a webhook of this service. holdfastctl(8) describes it. */
void notice_text_put_webhook(const struct notice_text *t,
                             const struct notices *s,
                             const char *cluster,
                             enum outgoing_service service,
                             struct bytes *out);

#endif
