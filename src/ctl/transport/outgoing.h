/* Sends a mail over SMTP, or posts to a webhook. Each call blocks for at most 30 seconds.
 *
 * Certificates are always verified. A mail is sent without TLS only to a loopback address, and only
 * without a login. No error text contains the password or the webhook's URL. */
#ifndef HF_CTL_TRANSPORT_OUTGOING_H
#define HF_CTL_TRANSPORT_OUTGOING_H

#include "base/bytes.h"

/* The strings are borrowed. Those that are not set are NULL. */
struct outgoing {
    const char *url;
    const char *ca; /* A file that replaces the system's CAs. */
    /* The other fields apply only to mail. */
    const char *user;
    const char *password;
    const char *from;
    const char *to; /* Addresses that commas or spaces separate. */
};

/* Returns true if url is smtp://HOST[:PORT] or smtps://HOST[:PORT], without a login. */
bool outgoing_is_smtp_url(const char *url);
/* Returns true if url is an http or https URL. */
bool outgoing_is_webhook_url(const char *url);
/* Returns the number of plain addresses such as ops@example.net in a list, or 0 if it contains
 * anything else. */
size_t outgoing_count_addresses(const char *list);

/* Sends a plain-text mail. subject and body are UTF-8. Returns true if the server has accepted it for
 * at least one recipient. Appends the cause of a failure or of a rejected recipient to `error`. */
bool outgoing_mail(const struct outgoing *to,
                   struct slice subject,
                   struct slice body,
                   struct bytes *error) MUST_USE;
/* Posts a JSON document, and returns true if the status is 2xx. Otherwise appends the cause to
 * `error`. Redirects are not followed. */
bool outgoing_post(const struct outgoing *to, struct slice json, struct bytes *error) MUST_USE;

#endif
