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
};

/* The longest mail address, with its terminator. */
#define OUTGOING_ADDRESS_BYTES 255

/* The receivers of a webhook that need a body of their own. */
enum outgoing_service {
    SERVICE_OTHER, /* Includes Slack and Mattermost. */
    SERVICE_TEAMS,
    SERVICE_GOOGLE_CHAT,
    SERVICE_DISCORD,
    SERVICE_DISCORD_AS_SLACK, /* Discord's URL with the suffix /slack. */
};

/* Returns true if url is smtp://HOST[:PORT][/NAME] or the same with smtps, without a login. */
bool outgoing_is_smtp_url(const char *url);
/* Returns true if url is an http or https URL. */
bool outgoing_is_webhook_url(const char *url);
/* Returns the service to which the URL of a webhook belongs. */
enum outgoing_service outgoing_service_of(const char *url);
/* Returns true for a plain mail address such as ops@example.net. */
bool outgoing_is_address(struct slice s);

/* Returns a libcurl handle for to->url that verifies certificates, has a time limit, and uses no proxy
 * for a loopback address. Free it with curl_easy_cleanup(). */
void *outgoing_new_transfer(const struct outgoing *to) MUST_USE;

enum outgoing_result {
    OUTGOING_SENT,
    OUTGOING_REFUSED,  /* The server will not accept this message, but may accept another text. */
    OUTGOING_REJECTED, /* Another failure, which need not affect the other destinations. */
    OUTGOING_FAILED,   /* The connection to the mail server or its login has failed. */
};

/* Sends a plain-text mail to one address. subject and body are UTF-8. Unless the server has accepted
 * the mail, appends the cause to `error`. */
enum outgoing_result outgoing_mail(const struct outgoing *to,
                                   const char *recipient,
                                   struct slice subject,
                                   struct slice body,
                                   struct bytes *error) MUST_USE;
/* Posts a JSON document. Unless the status is 2xx, appends the cause and the start of the reply to
 * `error`. Redirects are not followed. */
enum outgoing_result
outgoing_post(const struct outgoing *to, struct slice json, struct bytes *error) MUST_USE;

#endif
