/* A web server that publishes the body of each POST request to the queue "emails". It
 * replies after the queue has confirmed the message, and serves other requests in the
 * meantime. It uses the HTTP server of libevent. Start worker.c first, which declares the queue.
 *
 *     cc web.c -o web $(pkg-config --cflags --libs holdfast libevent libevent_pthreads)
 *     eval "$(deploy/local-cluster env)" && ./web 8080
 *     curl -d ann@example.org http://localhost:8080/ */
#include <holdfast.h>

#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>
#include <event2/thread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

/* The limit of unconfirmed publishes. It is below the default of the client option
 * max_pending, at which publishing would block the event loop. */
#define PENDING_MAX 500

static struct holdfast *client;
static struct event_base *loop;
static int pending; /* The number of requests that wait for the queue. */

/* An HTTP request and the outcome of its publish. */
struct exchange {
    struct evhttp_request *request;
    struct event *confirmed; /* Activated when the outcome is known. */
    int status;
    char text[128];
};

/* Sends the HTTP response and frees `context`, which is the request's struct exchange.
 * Runs on the thread of the event loop. */
static void
reply(evutil_socket_t fd, short events, void *context)
{
    struct exchange *x = context;
    (void)fd;
    (void)events;
    evbuffer_add_printf(evhttp_request_get_output_buffer(x->request), "%s\n", x->text);
    evhttp_send_reply(x->request, x->status, NULL, NULL);
    event_free(x->confirmed);
    free(x);
    pending--;
}

/* Receives the outcome on a thread of the library, and passes it to the event loop. */
static void
confirm(const struct holdfast_publish_result *result,
        const struct holdfast_error *error,
        void *context)
{
    struct exchange *x = context;
    x->status = error == NULL ? 202 : 503;
    snprintf(x->text, sizeof x->text, "%.127s", error == NULL ? result->id : error->reason);
    event_active(x->confirmed, 0, 0);
}

static void
handle_request(struct evhttp_request *request, void *context)
{
    struct evbuffer *body = evhttp_request_get_input_buffer(request);
    struct evkeyvalq *headers = evhttp_request_get_input_headers(request);
    const struct holdfast_publication message = {
        .body = evbuffer_pullup(body, -1),
        .size = evbuffer_get_length(body),
        /* Requests with the same Idempotency-Key header create only one message. */
        .dedupid = evhttp_find_header(headers, "Idempotency-Key"),
        .traceparent = evhttp_find_header(headers, "traceparent"),
        .timeout_ms = 10000,
    };
    struct holdfast_error error;
    struct exchange *x = pending < PENDING_MAX ? calloc(1, sizeof *x) : NULL;
    (void)context;
    if (x == NULL || (x->confirmed = event_new(loop, -1, 0, reply, x)) == NULL) {
        free(x);
        evhttp_send_error(request, 503, NULL);
        return;
    }
    x->request = request;
    pending++;
    if (holdfast_publish_async(client, "emails", &message, confirm, x, &error) != 0)
        confirm(NULL, &error, x);
}

int
main(int argc, char **argv)
{
    struct holdfast_error error;
    unsigned long port = argc > 1 ? strtoul(argv[1], NULL, 10) : 8080;
    /* The client connects at its first use, so the server also starts during an outage. */
    if (holdfast_create(NULL, &client, &error) != 0) {
        fprintf(stderr, "web: %s\n", error.reason);
        return 1;
    }
    signal(SIGPIPE, SIG_IGN);
    evthread_use_pthreads();
    loop = event_base_new();
    struct evhttp *server = loop != NULL ? evhttp_new(loop) : NULL;
    if (server == NULL || evhttp_bind_socket(server, "127.0.0.1", (uint16_t)port) != 0) {
        fprintf(stderr, "web: cannot listen on port %lu\n", port);
        return 1;
    }
    evhttp_set_allowed_methods(server, EVHTTP_REQ_POST);
    evhttp_set_max_body_size(server, 65536);
    evhttp_set_gencb(server, handle_request, NULL);
    return event_base_dispatch(loop) != 0;
}
