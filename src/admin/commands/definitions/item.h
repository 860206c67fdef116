/* Compares one definition with the replicated state, and stores it (decision "definitions").
 *
 * An item has a command of its own, whose arguments come from the definition. The parsers and
 * permission checks of the ordinary commands therefore apply unchanged. If a function here returns
 * false, that command has failed and is freed, and the item has the error.
 *
 * A dry run and a real run execute the same checks. A real run checks and proposes in one step, so
 * nothing can change in between. Leader only, core thread only. */
#ifndef HF_ADMIN_COMMANDS_ITEM_H
#define HF_ADMIN_COMMANDS_ITEM_H

#include "admin/args.h"
#include "admin/authz.h"
#include "admin/page.h"
#include "base/json/json_tree.h"

/* The objects that the earlier items of a dry run would create or change. */
enum tally_id {
    TALLY_QUEUES, /* Everything that counts towards the quota max-queues. */
    TALLY_KEYS,
    TALLY_SIBLINGS, /* The objects with the same parent as the current item. */
    TALLY_EFFECTS,  /* The changes of policies, and of queues that have messages or forward them. */
    TALLY_REROUTES, /* Those of them that may affect the route of a delayed message. */
    TALLY_COUNT
};

struct item {
    const struct section *section;
    struct command *command;
    struct broker *broker;
    const struct state *state;
    const char *name;
    const char *parent; /* A subscription's topic, a schedule's target or a policy's host. */
    const char *secret; /* Empty if the file supplies none. */
    const struct json_node *definition;
    /* The file's definitions of the queues and topics that this one names, by stored name. */
    const struct json_node *planned;
    bool has_dlq_item; /* True if the file also defines the NAME.dlq of this dedicated queue. */
    bool is_dry_run;
    bool is_reinstated; /* True if the key's secret may be one that was revoked. */
    bool is_startup;    /* True if a node applies the file at its start. */
    bool is_foreign; /* True if RabbitMQ has exported the file. It changes no existing settings. */
    bool is_early;   /* See "early" in sections.c. */
    bool is_created; /* See "created" in sections.c. */
    const struct json_node *exported;    /* The definition of a binding that is to be deleted. */
    const struct json_node *subscribers; /* See "subscribers" in sections.c. */
    const struct key_change *key_change; /* For a key, the result of key_change_prepare(). */
    uint32_t *tally;                     /* Has TALLY_COUNT elements. */

    /* The members that lead from the definition to the value that is being checked, or NULL. */
    const char *path[2];
    struct json_writer *w; /* Writes to the open array of the item's changes. */
    struct bytes note;     /* A text for the operator, or empty. */
    const char *warning;   /* A static text if a starting node must skip the change, or NULL. */
    struct bytes policy_warning; /* Has the same meaning, for a text that names queues. */
    struct bytes id;             /* The name of a binding's row. */
    struct bytes refusal;        /* See "refusal" in sections.c. */
    struct bytes unless;         /* See "unless" in sections.c. */
    struct bytes ignored;        /* Says which arguments of a foreign item have no effect. */
    bool affects_messages;       /* True if one of them would change what happens to messages. */
    bool is_new;
    bool is_changed;
    bool is_withheld;   /* True if the key is only compared, even in a real run. */
    bool is_operator;   /* See "operator" in sections.c. */
    bool is_unfinished; /* See "unfinished" in sections.c. */
    uint32_t bindings;  /* See "bindings" in sections.c. */
};

/* One kind of object, which has one section of the file. */
struct section {
    const char *name;
    struct page page; /* Lists the objects. Its rows_cb calls item_row_begin(). */
    bool (*define_cb)(struct item *item);
    bool (*remove_cb)(struct item *item); /* Succeeds without a change if the object is missing. */
    /* Writes the reply's page in place of `page`, if it is not NULL. */
    void (*page_cb)(const struct section *section, struct command *command);
};

extern const struct section SECTION_BINDINGS, SECTION_KEYS, SECTION_QUEUES, SECTION_SCHEDULES,
    SECTION_SUBSCRIPTIONS, SECTION_TOPICS, SECTION_HOSTS, SECTION_POLICIES,
    SECTION_OPERATOR_POLICIES;

/* A member of a definition. The value is empty if it is the default. A NULL name ends a list. */
struct field {
    const char *name;
    struct slice value;
};

/* Returns false if exports omit q with its subscriptions and bindings. */
bool item_is_exported(const struct queue *q);

/* Opens the JSON object of a row. */
void item_row_begin(struct page *p, const char *parent, struct slice name, bool is_removable);

/* Writes the fields that are not empty. */
void item_put_fields(struct json_writer *w, const struct field *fields);

/* Sets item->path, and returns the value there. */
const struct json_node *item_at(struct item *item, const char *member, const char *inner);

/* Fails the item, and returns false. */
bool item_fail(struct item *item, enum control_exit exit, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* Fails the item unless the error code (rpc/error.h) is 0. */
bool item_check_code(struct item *item, unsigned code) MUST_USE;

/* Checks the names and types of the definition's members, and stores those that are options of
 * `noun verb` in the item's command. `others` ends with NULL and lists further members. A name with
 * the suffix "{}" is an object of strings and numbers, and one with "?" is a boolean.
 * The caller checks the contents of an object with the suffix "*". */
bool item_read(struct item *item,
               const char *noun,
               const char *verb,
               const char *const *others) MUST_USE;

/* Makes KEY=VALUE of `member` the command's only argument after the name. */
void item_set_argument(struct item *item, const struct json_node *member);

/* Reports a change unless the values are equal. `group` is the object with the member, or NULL. */
void item_compare(
    struct item *item, const char *group, const char *member, struct slice from, struct slice to);

/* Calls item_compare() for two lists with the same names. */
void item_compare_fields(struct item *item, const struct field *from, const struct field *to);

/* Returns the number of objects that must fit if this item adds `count`. */
uint32_t item_tally(struct item *item, enum tally_id id, uint32_t count);

/* A queue or topic that a definition names, as it is after the file has been applied. */
struct item_target {
    const struct queue *queue; /* NULL if it is not created yet, which requires a dry run. */
    enum queue_kind kind;
    uint64_t settings[SETTING_COUNT]; /* dead-letter-queue is not valid. */
};

/* Looks up a stored name in the file and in the cluster. Checks no permission. */
bool
item_find_target(struct item *item, const char *stored, struct item_target *ret_target) MUST_USE;

/* Returns the routing type of a stored name in the cluster, or else in the file. */
enum routing_type item_routing_type(const struct item *item, const char *stored);

/* Returns true if q has messages, or if a lag or delayed messages may bring it some. */
bool item_has_messages(const struct item *item, const struct queue *q);

/* Checks that `count`, a result of senders_count_delayed(), is 0. `noun` names the object that --prune
 * would delete, and `command` is the command that deletes it anyway. */
bool item_check_delayed(struct item *item,
                        uint64_t count,
                        const char *noun,
                        const char *command) MUST_USE;

/* Checks that --prune may delete the subscription or one of its bindings. `filter` is the part of
 * its filter that would be deleted. */
bool
item_check_unbind(struct item *item, const struct subscription *sub, struct slice filter) MUST_USE;

/* Checks that q, which may be NULL, is not closed for a move or a restore. */
bool item_check_open(struct item *item, const struct queue *q) MUST_USE;

#endif
