/* Parses the argument BROKER of `holdfastctl migrate`, and reads RabbitMQ's management API. No error
 * message contains the argument, because it can have a password. */
#ifndef HF_CTL_TRANSPORT_FOREIGN_BROKER_H
#define HF_CTL_TRANSPORT_FOREIGN_BROKER_H

#include "ctl/cli/options.h"

#define FOREIGN_TEXT_BYTES 256 /* The size of a name or password, with its terminator. */
#define FOREIGN_URL_BYTES  1024

enum foreign_kind {
    FOREIGN_RABBITMQ,
    FOREIGN_SQS,
};

struct foreign_broker {
    enum foreign_kind kind;
    bool has_tls;
    const char *ca; /* A borrowed file name that replaces the system's CAs, or NULL. */
    char host[FOREIGN_TEXT_BYTES]; /* An IPv6 address has no brackets. */
    const char *tls_name; /* A borrowed name that the certificate has instead of `host`, or NULL. */
    uint16_t port;
    char url[FOREIGN_URL_BYTES]; /* SCHEME://HOST[:PORT], which messages may show. */
    /* RabbitMQ's user and password, or the id and secret of an AWS access key. */
    char user[FOREIGN_TEXT_BYTES];
    char password[FOREIGN_TEXT_BYTES];
    /* For RabbitMQ: */
    char vhost[FOREIGN_TEXT_BYTES];
    char management[FOREIGN_URL_BYTES]; /* It has no login and no final slash. */
    void *connections; /* The CURLSH that keeps the connection to that API open, or NULL. */
    /* For SQS: */
    char region[FOREIGN_TEXT_BYTES];
    const char *session_token; /* Borrowed from the environment, or NULL. */
};

/* Fills in *ret from `text`, --broker-ca, --management and the environment. On failure, prints an
 * error and returns the exit code. Call foreign_broker_fini() in any case. */
enum ctl_exit foreign_broker_parse(const struct options *o,
                                   const char *text,
                                   struct foreign_broker *ret) MUST_USE;

/* Wipes the password, and closes the connection to the management API. */
void foreign_broker_fini(struct foreign_broker *b);

/* Appends `text` as one component of a URL's path. */
void foreign_broker_put_escaped(struct bytes *out, const char *text);

/* Makes a libcurl handle connect to the host of the URL `text`, but ask for `name` and verify it. Returns
 * a list, which the caller frees after the handle. */
struct curl_slist *foreign_broker_expect_name(void *curl, const char *text, const char *name);

/* Sends GET for `path`, such as "/api/overview", to the management API, and replaces `body` with the
 * reply. Returns CTL_DONE for the status 200. Otherwise prints an error, unless ctl_silence() is in
 * effect, and returns CTL_DENIED for 401 and 403, CTL_NOT_FOUND for 404 and 405, or another code. */
enum ctl_exit foreign_broker_get(const struct options *o,
                                 const struct foreign_broker *b,
                                 const char *path,
                                 struct bytes *body) MUST_USE;

#endif
