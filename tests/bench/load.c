/* Implements the shared helpers of the load generators. */
#include "tests/bench/load.h"

#include "client/connect.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

void
require(bool is_so, const char *fault, struct slice detail)
{
    if (is_so)
        return;
    (void)fprintf(stderr, "%s: %s: %.*s\n", program_invocation_short_name, fault,
                  (int)MIN(detail.size, 300), (const char *)detail.data);
    exit(1);
}

uint64_t
load_wall_us(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_REALTIME, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

const char *
load_option(char **argv, const char *name)
{
    for (char **arg = argv + 1; *arg != NULL; arg++)
        if (strncmp(*arg, name, strlen(name)) == 0 && (*arg)[strlen(name)] == '=')
            return *arg + strlen(name) + 1;
    return NULL;
}

uint64_t
load_number_option(char **argv, const char *name, uint64_t fallback)
{
    const char *text = load_option(argv, name);
    return text == NULL ? fallback : strtoull(text, NULL, 10);
}

void
load_put_number(struct bytes *out, uint64_t number)
{
    uint8_t *digits = bytes_extend(out, LOAD_NUMBER_BYTES);
    for (int i = LOAD_NUMBER_BYTES; i-- > 0; number /= 10)
        digits[i] = (uint8_t)('0' + number % 10);
}

uint64_t
load_get_number(const uint8_t *digits)
{
    uint64_t number = 0;
    for (int i = 0; i < LOAD_NUMBER_BYTES; i++)
        number = 10 * number + (uint64_t)(digits[i] - '0');
    return number;
}

const uint8_t *
load_after(struct slice frame, const char *text)
{
    const uint8_t *at = memmem(frame.data, MIN(frame.size, 200), text, strlen(text));
    return at == NULL ? NULL : at + strlen(text);
}

struct slice
load_ack_delivery(struct reader *entries, struct bytes *acks)
{
    bytes_put_slice(acks, read_slice(entries, LOAD_ID_BYTES));
    (void)read_slice(entries, 8 + 4 + 1); /* The time, the delivery count and the type. */
    size_t skipped = read_u8(entries);
    skipped += read_u32(entries);
    uint32_t size = read_u32(entries);
    (void)read_slice(entries, skipped);
    return read_slice(entries, size);
}

void
load_check_results(struct reader *entries, uint8_t kind, uint16_t count)
{
    require(kind == LOAD_CONFIRMS || kind == LOAD_ACK_RESULTS, "a batch was rejected",
            slice_from_text("the reply has another kind"));
    for (uint16_t i = 0; i < count; i++) {
        if (read_u16(entries) != 0)
            require(false, "an entry of a batch was rejected",
                    read_slice(entries, reader_left(entries)));
        (void)read_slice(entries, kind == LOAD_CONFIRMS ? LOAD_ID_BYTES : 0);
    }
}

struct wsclient *
load_log_in(const char *url, const char *ca, const char *login)
{
    struct connect_options where = {.urls = url, .ca = ca, .timeout_ms = LOAD_STALL_MS};
    struct wsclient *client = NULL;
    struct bytes reason = {0};
    struct slice reply = slice_from_text("no reply");
    enum status status = connect_any(&where, &reason, &client);
    require(status == ST_OK, "no connection", slice_of(reason.data, reason.size));
    bytes_fini(&reason);
    wsclient_send(client, slice_from_text(login), true);
    status = wsclient_wait(client, LOAD_STALL_MS, &reply);
    require(status == ST_OK && load_after(reply, "\"Success.\"") != NULL, "the login failed",
            reply);
    return client;
}

void
load_log_out(struct wsclient *client)
{
    struct slice ignored;
    wsclient_send(client, slice_from_text("{\"logout\":true}"), true);
    while (wsclient_wait(client, LOAD_STALL_MS, &ignored) == ST_OK)
        continue;
}

struct pollfd
load_flush(struct wsclient *client)
{
    if (client == NULL)
        return (struct pollfd){.fd = -1};
    bool has_output = wsclient_flush(client) == ST_AGAIN;
    return (struct pollfd){wsclient_fd(client), has_output ? POLLIN | POLLOUT : POLLIN, 0};
}
