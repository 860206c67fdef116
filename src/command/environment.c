/* Lists and formats the environment variables for clients. */
#include "command/environment.h"

#include "base/text/split.h"

#include <stdio.h>
#include <string.h>

/* For most real AWS regions, `aws sqs` in version 1 of the AWS CLI ignores AWS_ENDPOINT_URL
 * and sends its requests to AWS. */
#define REGION "local"

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

static void
add(struct environment *e, const char *name, const char *value)
{
    if (value == NULL || value[0] == '\0')
        return;
    e->variables[e->count].name = name;
    e->variables[e->count++].value = value;
}

/* Writes the first `count` of the URLs to out, each with the login. */
static void
join_urls(const struct environment_source *s, size_t count, char separator, char *out, size_t size)
{
    struct bytes text = {.is_secret = true};
    struct slice urls = slice_from_text(s->amqp_urls);
    const char *colon = strchr(s->key, ':');
    for (size_t i = 0; i < count && urls.size > 0; i++) {
        struct slice url = split_next(&urls, ',');
        size_t scheme_size = strcspn((const char *)url.data, ":") + strlen("://");
        if (i > 0)
            bytes_put_u8(&text, (uint8_t)separator);
        bytes_put(&text, url.data, scheme_size);
        for (const char *c = s->key; *c != '\0'; c++)
            if (c == colon || strchr(ALPHANUMERIC "-_.~", *c) != NULL)
                bytes_put_u8(&text, (uint8_t)*c);
            else
                bytes_printf(&text, "%%%02X", (uint8_t)*c);
        bytes_put_u8(&text, '@');
        bytes_put_slice(&text, slice_after(url, scheme_size));
    }
    (void)snprintf(out, size, "%.*s", (int)text.size, (const char *)text.data);
    bytes_fini(&text);
}

/* Most AMQP clients accept only one URL. Celery and Spring Boot each read a list from a variable of
 * their own, which overrides the application's settings. It is therefore set only for several nodes. */
static void
add_amqp_urls(struct environment *e, const struct environment_source *s)
{
    if (s->amqp_urls == NULL || s->amqp_urls[0] == '\0')
        return;
    join_urls(s, 1, ',', e->amqp_url, sizeof e->amqp_url);
    add(e, "AMQP_URL", e->amqp_url);
    if (strchr(s->amqp_urls, ',') == NULL)
        return;
    join_urls(s, LIMIT_PEERS, ';', e->celery_urls, sizeof e->celery_urls);
    add(e, "CELERY_BROKER_URL", e->celery_urls);
    join_urls(s, LIMIT_PEERS, ',', e->spring_urls, sizeof e->spring_urls);
    add(e, "SPRING_RABBITMQ_ADDRESSES", e->spring_urls);
}

static const char *
other_urls(const char *urls)
{
    const char *comma = urls != NULL ? strchr(urls, ',') : NULL;
    return comma != NULL ? comma + 1 : NULL;
}

void
environment_init(struct environment *e, const struct environment_source *s)
{
    e->count = 0;
    e->other_sqs_urls = other_urls(s->sqs_urls);
    e->other_amqp_urls = other_urls(s->amqp_urls);
    add(e, "HOLDFAST_URL", s->websocket_urls);
    add(e, "HOLDFAST_ADMIN_URL", s->admin_urls);
    add(e, "HOLDFAST_ACCESS_KEY", s->key);
    add(e, "HOLDFAST_CA", s->ca);
    add(e, "HOLDFAST_HOST", s->host);
    add_amqp_urls(e, s);
    if (s->sqs_urls == NULL || s->sqs_urls[0] == '\0')
        return;
    (void)snprintf(e->sqs_url, sizeof e->sqs_url, "%.*s", (int)strcspn(s->sqs_urls, ","),
                   s->sqs_urls);
    add(e, "AWS_ENDPOINT_URL", e->sqs_url);
    /* Also set the variables for SQS and SNS, because values inherited from the user's environment
     * would override AWS_ENDPOINT_URL. */
    add(e, "AWS_ENDPOINT_URL_SQS", e->sqs_url);
    add(e, "AWS_ENDPOINT_URL_SNS", e->sqs_url);
    add(e, "AWS_ACCESS_KEY_ID", s->key_id);
    add(e, "AWS_SECRET_ACCESS_KEY", s->secret);
    /* The AWS SDKs require a region, and differ in the variable that they read it from.
     * Version 1 of the AWS CLI reads only the second. */
    add(e, "AWS_REGION", s->region != NULL ? s->region : REGION);
    add(e, "AWS_DEFAULT_REGION", REGION);
    if (strncmp(e->sqs_url, "https:", strlen("https:")) != 0)
        return;
    add(e, "AWS_CA_BUNDLE", s->ca);
    add(e, "NODE_EXTRA_CA_CERTS", s->ca); /* The SDK for JavaScript ignores AWS_CA_BUNDLE. */
}

/* Appends text as one shell word, with quotes only if they are needed. */
static void
put_word(struct bytes *out, const char *text)
{
    if (text[strspn(text, ALPHANUMERIC "-_.,:/@")] == '\0') {
        bytes_put_text(out, text);
        return;
    }
    bytes_put_u8(out, '\'');
    for (; *text != '\0'; text++)
        if (*text == '\'')
            bytes_put_text(out, "'\\''");
        else
            bytes_put_u8(out, (uint8_t)*text);
    bytes_put_u8(out, '\'');
}

void
environment_put_shell(const struct environment *e, struct bytes *out)
{
    for (size_t i = 0; i < e->count; i++) {
        bytes_printf(out, "export %s=", e->variables[i].name);
        put_word(out, e->variables[i].value);
        bytes_put_u8(out, '\n');
    }
    if (e->other_sqs_urls != NULL)
        bytes_printf(out, "# AWS_ENDPOINT_URL names one node. The others are %s\n",
                     e->other_sqs_urls);
    if (e->other_amqp_urls != NULL)
        bytes_printf(out, "# AMQP_URL names one node. The others are %s\n", e->other_amqp_urls);
    if (e->other_sqs_urls != NULL || e->other_amqp_urls != NULL)
        bytes_put_text(out,
                       "# To give all nodes one name, run: holdfastctl setup renew --dns NAME\n");
}

void
environment_put_json(const struct environment *e, struct json_writer *w)
{
    json_object_begin(w, "env");
    for (size_t i = 0; i < e->count; i++)
        json_put_string(w, e->variables[i].name, e->variables[i].value);
    json_object_end(w);
}
