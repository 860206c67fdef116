/* Fuzz target of admin/http_api. The input is what a client sends to the admin port.
 *
 * Besides not crashing: only the good key reaches the core, and what it asks becomes a command
 * or a refusal. */
#include "admin/command.h"
#include "admin/http_api.h"
#include "admin/json_request.h"
#include "base/text.h"
#include "protocol/http/server.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

#define TURNS 30

static void
done_cb(void *ctx, struct command *command)
{
    struct inquiry *q = ctx;
    require(utf8_is_valid(command_json(command)));
    require(strcmp(command->login->given.id, "anna") == 0);
    q->status = command->exit == EXIT_DONE ? 200 : 400;
    q->has_more = q->form != INQUIRY_FIELDS && q->status == 200 && !q->has_begun;
    bytes_put_slice(&q->answer, command_json(command));
}

static void
play_core(struct inquiry *q)
{
    struct slice text = slice_of(q->text.data, q->text.size);
    struct command *command = command_new(NULL, done_cb, q);
    require(strcmp(q->login.secret, "secret") == 0);
    command_set_login(command, &q->login);
    if (q->form == INQUIRY_LINE && command_read(command, text) != ST_OK)
        command_fail(command, EXIT_USAGE, "no line");
    else if (q->form == INQUIRY_LINE || remote_read_fields(command, q->name, text))
        command_done(command);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct http_door *door = admin_door();
    struct access_keys *keys = access_keys_new(1);
    struct http_site site;
    struct bytes out = {0};
    struct mail_chain to_core = {NULL, NULL};
    struct http_io io = {
        .now_ms = 1, .wall_ms = 1, .keys = keys, .out = &out, .to_core = &to_core};
    keys->keys[0] = (struct access_key){
        .id = "anna", .id_size = 4, .secret = {"secret"}, .secret_size = {6}};
    http_site_init(&site, &door, 1, NULL, 1);
    struct http_conn *c = http_conn_new(&site, 1, true, 1);
    require(c != NULL);
    for (size_t i = 0, used = 0; i < TURNS; i++, io.now_ms += 1000) {
        used += http_conn_take(c, slice_of(data + used, size - used), &io);
        http_conn_turn(c, true, &io);
        bytes_clear(&out);
        struct inquiry *q = (struct inquiry *)(void *)to_core.first;
        to_core = (struct mail_chain){NULL, NULL};
        if (q != NULL) {
            play_core(q);
            http_conn_deliver(c, &q->parcel, &io);
        }
    }
    http_conn_close(c, &io);
    parcel_chain_free(&to_core);
    require(site.asked_bytes == 0);
    http_site_fini(&site);
    access_keys_put(keys);
    bytes_fini(&out);
    return 0;
}
