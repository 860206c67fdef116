/* The environment variables for holdfastctl, the client libraries, AMQP clients and the AWS tools.
 * `holdfastctl env` and `holdfastd --dev` print them. */
#ifndef HF_COMMAND_ENVIRONMENT_H
#define HF_COMMAND_ENVIRONMENT_H

#include "base/json/json.h"
#include "base/limits.h"

#define ENVIRONMENT_VARIABLES_MAX 17
#define ENVIRONMENT_URL_BYTES     640 /* Holds a scheme, an escaped key, a host name and a port. */
#define ENVIRONMENT_URLS_BYTES    (LIMIT_PEERS * ENVIRONMENT_URL_BYTES)

/* Describes a cluster. A NULL or empty string omits the variables that depend on it. */
struct environment_source {
    const char *websocket_urls;
    const char *admin_urls;
    const char *amqp_urls; /* SCHEME://HOST:PORT of each node, separated by commas. */
    const char *sqs_urls;  /* The AWS tools accept only one, and get the first. */
    const char *ca;
    const char *host;
    const char *key; /* ID:SECRET */
    const char *key_id;
    const char *secret;
    /* The real region that the cluster treats like the region "local", or NULL if there is none. */
    const char *region;
};

struct environment {
    struct {
        const char *name;
        const char *value;
    } variables[ENVIRONMENT_VARIABLES_MAX];
    size_t count;
    /* The URLs of further nodes, which do not fit into AWS_ENDPOINT_URL and AMQP_URL, or NULL. */
    const char *other_sqs_urls;
    const char *other_amqp_urls;
    char sqs_url[ENVIRONMENT_URL_BYTES];
    /* These values contain the secret. */
    char amqp_url[ENVIRONMENT_URL_BYTES];
    char celery_urls[ENVIRONMENT_URLS_BYTES];
    char spring_urls[ENVIRONMENT_URLS_BYTES];
};

/* Lists the variables in e, which borrows the strings of s. */
void environment_init(struct environment *e, const struct environment_source *s);

/* Appends a line "export NAME=VALUE" for each variable, quoted for a POSIX shell. If a variable names
 * only one of several nodes, a comment lists the others. */
void environment_put_shell(const struct environment *e, struct bytes *out);

/* Writes the variables as the object "env". */
void environment_put_json(const struct environment *e, struct json_writer *w);

#endif
