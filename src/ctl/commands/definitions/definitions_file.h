/* Knows the outline of a definitions file (holdfast-definitions(5)): its sections, and the
 * references between their objects. The leader checks the contents of each definition. This module
 * does no input or output, so a reader for another format only has to produce the same JSON. */
#ifndef HF_CTL_COMMANDS_DEFINITIONS_FILE_H
#define HF_CTL_COMMANDS_DEFINITIONS_FILE_H

#include "base/json/json_tree.h"
#include "base/topic_name.h"

#define DEFINITIONS_MAX_BYTES  (256u << 20)
#define DEFINITIONS_VALUES_MAX (16u << 20)
#define REFERENCES_MAX         3

struct definition;

/* The stored names of the queues and topics on which an object depends. */
struct references {
    size_t count;
    char names[REFERENCES_MAX][STORED_NAME_BYTES + 2];
};

/* The order in which apply stores objects. Whatever receives messages is complete before anything
 * sends to it. */
enum stage {
    STAGE_KEYS,
    STAGE_HOSTS,
    STAGE_EARLY_POLICIES, /* See "early" in admin/commands/definitions/sections.c. */
    STAGE_QUEUES,         /* A queue's stage is one after that of the queue to which it refers. */
    STAGE_CYCLES = STAGE_QUEUES + 8, /* Cycles and very long chains of dead-letter queues. */
    STAGE_TOPICS,
    STAGE_NEW_SUBSCRIPTIONS, /* They may take over messages that a changed filter excludes. */
    STAGE_SUBSCRIPTIONS,
    STAGE_POLICIES, /* A policy can make an existing queue or topic forward messages at once. */
    STAGE_SCHEDULES,
    STAGE_COUNT
};

struct file_section {
    const char *name;
    const char *noun;
    enum stage stage;
    bool has_parents; /* True if the objects are grouped by their topic, target or host. */
    bool is_optional; /* True if an export omits the section when it is empty. */
    bool has_secrets;
    bool
        is_deleted_first; /* True if an undo must return the object with its bindings and schedules. */
    /* True if the file has an array, whose objects get their names from the leader. */
    bool is_list;
    void (*references_cb)(const struct definition *d, struct references *r); /* May be NULL. */
};

/* The sections in the reverse order of deletion, apart from is_deleted_first. A NULL name ends the
 * array. */
extern const struct file_section FILE_SECTIONS[];

struct definition {
    const struct file_section *section;
    const char *parent;            /* Empty unless the section has parents. */
    const struct json_node *node;  /* Its key is the object's name. */
    const struct json_node *owner; /* The dedicated queue of NAME.dlq, or NULL. */
    char *secret;                  /* Owned, or NULL. */
    bool is_first;                 /* True for the first object of its parent. */
    /* The state of a diff or apply. */
    uint32_t bindings; /* The leader's "bindings" for a new subscription, otherwise 0. */
    char *id;          /* The leader's name for an object of a list. Owned, or NULL. */
    const char *flag;  /* "early" or "created" if the object is sent with that member, or NULL. */
    struct bytes partial; /* The result of a pass that has stored a part of a policy, as JSON. */
    struct bytes subscribers; /* The C strings of definitions_note_subscribers(). */
    enum stage stage;         /* Valid if is_changed is set. */
    bool is_selected;
    bool is_pruned; /* True if --prune deletes the object. */
    bool is_changed;
    bool is_new;        /* True if the object did not exist in the dry run. */
    bool is_unfinished; /* True if its last result had "unfinished". */
    bool is_reported;
    bool is_reinstated; /* True if the key's secret may be one that was revoked. */
    bool is_withheld;   /* True if a node's start leaves the object as it is. */
    bool is_excluded;   /* True if it cannot be applied, or if --prune must keep this list entry. */
};

struct definitions {
    struct json_node root;
    struct definition *items; /* In the order of FILE_SECTIONS, and then of their names. */
    size_t count;
    bool is_foreign; /* True if RabbitMQ has exported the file. */
    bool is_startup; /* True if a node applies the file at its start. */
    /* For each part of the file that is not applied, a byte with its enum skip_effect, and three C
     * strings: kind, name and reason. */
    struct bytes skipped;
    size_t serious_skips; /* The number of those with SKIP_AFFECTS_MESSAGES. */
};

/* Parses a file into the zeroed *file. Returns false and fills in ret_error if its syntax or
 * outline is wrong. The caller must call definitions_fini() in either case. */
bool definitions_parse(struct slice text,
                       struct definitions *file,
                       struct json_tree_error *ret_error) MUST_USE;

/* Frees the contents of a file, and wipes its secrets. */
void definitions_fini(struct definitions *file);

/* Returns the object of `file` that has the same section and names as d, or NULL. */
const struct json_node *definitions_find(const struct definitions *file,
                                         const struct definition *d);

/* Returns the queue or topic with this stored name, or NULL. For the dead-letter queue of a
 * dedicated queue, returns the dedicated queue. */
const struct json_node *definitions_find_queue(const struct definitions *file, const char *stored);

/* Returns true if the file defines the queue or topic with this stored name, or refers to it. */
bool definitions_mention(const struct definitions *file, const char *stored);

/* Stores in each topic of the cluster's outline the receivers that it can still have when --prune has
 * deleted the queues. */
void definitions_note_subscribers(struct definitions *live);

/* Returns the item with this name in a section without parents, or NULL. */
struct definition *
definitions_find_item(const struct definitions *file, const char *section, const char *name);

/* Writes the stored name for an original name in the "vhost" of `entry`. Returns false if the host
 * or the name is invalid. */
bool definitions_store_name(const struct json_node *entry,
                            const struct json_node *name,
                            bool is_topic,
                            char out[STORED_NAME_BYTES + 1]) MUST_USE;

/* Returns the references of an object, without duplicates. */
struct references definition_references(const struct definition *d);

/* Returns the stage in which an object of the file is created or changed. */
enum stage
definition_stage(const struct definitions *file, const struct definition *d, bool is_new);

/* Appends the object's path in the file, such as subscriptions.news.cms. */
void definition_put_path(const struct definition *d, struct bytes *out);

/* Writes d as an item of `definitions batch`. If `file` is NULL, the item is a deletion. */
void definition_put_item(const struct definitions *file,
                         const struct definition *d,
                         struct json_writer *w);

#endif
