/* Generates the lines that must have no effect on any message. The model ignores them, and so fails
 * the run if one of them has an effect. */
#include "tests/model/generator/generator.h"

void
inspect_object(void)
{
    const char *name = some_object(2);
    enum actor_type by = some_protocol();
    const char *verb = by == BY_BASE     ? one_of("inspect inspect watch watch broadcast")
                       : by == BY_AMQP10 ? one_of("inspect inspect inspect duplicate temporary")
                                         : "inspect";
    if (by == BY_SQS && name[0] == 's') {
        if (!key_named("reader")->exists)
            play_new_line("ctl key create reader --allow *:inspect");
        play_new_line("sqs@reader browse %s.dlq count=3 wait=0", name);
    }
    add("%s %s %s", some_client(by), verb, name);
    if (verb[0] == 'w' && below(2) == 0)
        add("copy");
    if (by == BY_AMQP10 && verb[0] == 'i' && chance(COLORS, 50))
        add("color=red");
    emit();
}

/* Each command is followed by the name of a queue. */
static const char *const QUEUE_COMMANDS[] = {
    "queue show",
    "queue explain",
    "queue inspect",
    "subscription show",
    "msg search --queue",
    "msg search --state dead --match 1 --queue",
    "msg search --state delayed --filter key=a --queue",
    "msg search --state in_flight --queue",
    "msg outcomes --queue",
    "msg purge --all --dry-run --queue",
    "msg purge --filter key=a --dry-run --queue",
    "dlq list --queue",
    "dlq groups --queue",
    "dlq purge --dry-run --queue",
    "consumer list --queue",
    "task show #task --queue",
    "login list --queue",
    "login rotate publisher --keep 60 --queue",
    "login rotate subscriber --close --queue",
    "login rotate admin --queue",
};

static const char *const OTHER_COMMANDS[] = {
    "queue list",
    "topic list",
    "subscription list",
    "consumer list",
    "task list",
    "key list",
    "key show k1",
    "schedule list",
    "queue tag a team=one",
    "queue untag a team",
    "topic tag t1 team=one",
    "topic show t1",
    "topic show x1",
    "topic inspect t1",
    "definitions page queues",
    "definitions page topics",
    "definitions page subscriptions",
    "definitions page bindings",
    "definitions page schedules",
    "definitions page keys",
    "backup expect 1h",
    "backup expect off",
    "backup record 10s",
};

void
run_harmless_command(void)
{
    const struct object *q = object_named(some_queue());
    const struct copy *c = some_copy(q, WAITING + below(3));
    if (c != NULL && below(2) == 0)
        add("ctl msg %s #%u --queue %s", one_of("get history inspect"), c->content.m->serial,
            q->name);
    else if (below(2) == 0)
        add("ctl%s %s %s", some_key(), QUEUE_COMMANDS[below(COUNT_OF(QUEUE_COMMANDS))], q->name);
    else
        add("ctl%s %s", some_key(), OTHER_COMMANDS[below(COUNT_OF(OTHER_COMMANDS))]);
    emit();
}
