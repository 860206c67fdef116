/* Fuzzes the commands of RabbitMQ's management API on a leader's broker. fuzz_admin.c covers the
 * HTTP requests from which they come.
 *
 * Each input line is "KEY METHOD TARGET BODY". KEY is "app", "watcher", or any other word for the
 * operator. Every command must end, a complete response must be JSON, the key that may only monitor
 * must create and delete nothing, and the follower must reach the same valid state. */
#include "admin/command.h"
#include "admin/commands/table.h"
#include "admin/dispatch.h"
#include "base/json/json_tree.h"
#include "base/mem.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "node/connections.h"
#include "node/members.h"
#include "node/parts.h"
#include "rpc/api_request.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/broker/support/world.h"

#define LINES_MAX      40
#define PARTS_MAX      100
#define ITERATIONS_MAX 1000

bool fuzz_has_accepted;

static struct world world;
static struct node node;
static struct dispatcher dispatcher;

/* --- A node without a replica or sockets --- */

#define WRAP(function) __typeof__(function) __wrap_##function
#pragma GCC diagnostic ignored "-Wunused-parameter"

WRAP(control_dispatcher);
WRAP(diagnostics_monitor);
WRAP(node_members);
WRAP(node_next_connection);
WRAP(replica_accepts_commands);
WRAP(replica_batch_status);
WRAP(replica_broker);
WRAP(replica_get_status);
WRAP(replica_history_id);
WRAP(replica_is_transferring);
WRAP(replica_lead_count);
WRAP(replica_state);

struct dispatcher *
__wrap_control_dispatcher(struct control *c)
{
    return &dispatcher;
}

const struct monitor *
__wrap_diagnostics_monitor(struct node *n)
{
    n->diagnostics.monitor.cluster = (struct cluster_sample){
        .node = 1, .node_count = 1, .nodes = {{.id = 1, .address = "one.example:9400"}}};
    return &n->diagnostics.monitor;
}

void
__wrap_node_members(const struct node *n, struct rlog_members *ret_members)
{
    *ret_members = (struct rlog_members){.count = 1, .members = {{.id = 1}}};
}

bool
__wrap_node_next_connection(struct node *n, uint64_t after, struct net_connection *ret_connection)
{
    static struct connection_details details = {.protocol = "amqp091", .host = "/", .channels = 2};
    *ret_connection = (struct net_connection){
        .id = 1, .listener = "amqp", .address = "[::1]:5000", .details = &details};
    return after == 0;
}

bool
__wrap_replica_accepts_commands(const struct replica *r)
{
    return true;
}

enum status
__wrap_replica_batch_status(const struct replica *r, uint64_t lead_count, uint64_t batch)
{
    return broker_committed_batch(world.b) >= batch ? ST_OK : ST_AGAIN;
}

struct broker *
__wrap_replica_broker(struct replica *r)
{
    return world.b;
}

void
__wrap_replica_get_status(const struct replica *r, struct replica_status *ret_status)
{
    *ret_status = (struct replica_status){.log.leader = 1, .is_serving = true};
}

struct history_id
__wrap_replica_history_id(const struct replica *r)
{
    return (struct history_id){.founding = 1};
}

bool
__wrap_replica_is_transferring(const struct replica *r)
{
    return false;
}

uint64_t
__wrap_replica_lead_count(const struct replica *r)
{
    return 1;
}

struct state *
__wrap_replica_state(struct replica *r)
{
    return world.state;
}

static void
start(void)
{
    static char name[] = "fuzz";
    static struct config config = {.node_id = 1, .cluster_name = name, .auto_create = true};
    uint64_t settings[SETTING_COUNT];
    /* The replica's address is not NULL, and crashes any function of it that has no wrapper. */
    node = (struct node){.config = &config,
                         .replica = (struct replica *)_Alignof(max_align_t),
                         .command_handlers = &COMMAND_HANDLERS,
                         .memory.limit_bytes = UINT64_C(1) << 30};
    diagnostics_init(&node.diagnostics);
    keyring_init(&node.keyring);
    dispatcher_init(&dispatcher, &node);
    world_init(&world, 1);
    world_lead(&world);
    node_queue_settings(&node, TIER_STANDARD, settings);
    broker_set_queue_settings(world.b, settings);
}

static void
iterate(void)
{
    struct mail_list outgoing = {0};
    world_tick(&world, 1);
    world_commit(&world);
    for (struct rpc_msg *rpc; (rpc = world_rpc(&world, &outgoing)) != NULL; rpc_free(rpc))
        dispatcher_handle_api_reply(&dispatcher, CONTAINER_OF(rpc, struct api_request, rpc));
    (void)keyring_sync(&node.keyring, world.state, world.wall_ms, UINT64_MAX, false);
    (void)dispatcher_tick(&dispatcher, 0);
}

/* --- Commands --- */

static void
done_cb(void *ctx, struct command *command)
{
    struct json_tree_error error;
    require(json_tree_parse(command_json(command), SIZE_MAX, ctx, &error) == ST_OK);
}

/* Runs a command and stores its reply in the zeroed *ret. */
static void
run(struct slice key_id, const struct slice *words, size_t count, struct json_node *ret)
{
    const struct access_key *key = access_key_find(node.keyring.keys, key_id);
    struct command *command = command_new(&node, done_cb, ret);
    actor_set(&command->actor, ACTOR_USER, VIA_CONTROL, slice_from_text("operator"));
    if (key != NULL) {
        struct access_login login = {.id = ""};
        memcpy(login.id, key->id, key->id_size);
        memcpy(login.secret, key->secret[0], key->secret_size[0]);
        command_set_login(command, &login);
    }
    for (; command->argc < count; command->argc++)
        command->argv[command->argc] = memcpy(mem_calloc(1, words[command->argc].size + 1),
                                              words[command->argc].data, words[command->argc].size);
    dispatcher_run(&dispatcher, command);
    for (int i = 0; i == 0 || ret->key == NULL; i++) {
        require(i < ITERATIONS_MAX);
        iterate();
    }
}

#define WORD(text) slice_from_text(text)

static void
create_key(const char *id, const char *rules)
{
    struct json_node reply = {0};
    run(WORD("operator"),
        (struct slice[]){WORD("key"), WORD("create"), WORD(id), WORD("--allow"), WORD(rules)}, 5,
        &reply);
    require(!json_tree_has(&reply, "error"));
    json_tree_fini(&reply);
}

static void
read_parts(struct slice key, struct slice target)
{
    struct json_node reply = {0};
    struct json_object whole;
    struct bytes body = {0};
    struct slice words[] = {WORD("management"), WORD("page"), WORD("--"), target, WORD("")};
    run(key, words, 4, &reply);
    bytes_put_text(&body, "{\"body\":");
    for (int i = 0; json_tree_has(&reply, "next"); i++) {
        struct json_node previous = reply;
        require(i < PARTS_MAX);
        bytes_put_text(&body, json_tree_get(&previous, "body")->text);
        words[4] = WORD(json_tree_get(&previous, "next")->children[3].text);
        reply = (struct json_node){0};
        run(key, words, 5, &reply);
        json_tree_fini(&previous);
    }
    bytes_printf(&body, "%s}", json_tree_get(&reply, "body")->text);
    json_object_init(&whole);
    require(json_tree_has(&reply, "error") ||
            json_parse(&whole, slice_of(body.data, body.size)) == JSON_IS_OBJECT);
    json_object_fini(&whole);
    json_tree_fini(&reply);
    bytes_fini(&body);
}

static void
play(struct slice line)
{
    struct json_node reply = {0};
    struct slice key = split_next(&line, ' '), method = split_next(&line, ' ');
    struct slice target = split_next(&line, ' ');
    if (slice_equal_text(method, "GET")) {
        read_parts(key, target);
        return;
    }
    run(key, (struct slice[]){WORD("management"), WORD("change"), WORD("--"), method, target, line},
        6, &reply);
    bool has_created = strcmp(json_tree_get(&reply, "status")->text, "201") == 0;
    bool has_deleted = slice_equal_text(method, "DELETE") && !json_tree_has(&reply, "error");
    require(!(has_created || has_deleted) || !slice_equal_text(key, "watcher"));
    fuzz_has_accepted |= has_created;
    json_tree_fini(&reply);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice rest = slice_of(data, size);
    if (!utf8_is_valid(rest))
        return 0;
    start();
    create_key("app", "shop~*:publish,consume");
    create_key("watcher", "*:monitor");
    for (int i = 0; i < LINES_MAX && rest.size > 0; i++)
        play(split_next(&rest, '\n'));
    world_commit(&world);
    require(world_check(&world) == NULL);
    world_fini(&world);
    keyring_fini(&node.keyring);
    diagnostics_fini(&node.diagnostics);
    return 0;
}
