/* Builds the API requests that declare, delete and purge queues and topics under their original
 * names (broker/lifecycle/declare.h). Protocols and admin commands share this module. Any thread.
 *
 * A declaration consists of attributes and initial settings. The attributes are stored in the
 * metadata, and a later declaration must repeat them. The settings are not compared, so an
 * operator can change them without breaking the clients.
 *
 * A policy can override an argument (METADATA_DECLARED_PREFIX). */
#ifndef HF_RPC_DECLARATION_H
#define HF_RPC_DECLARATION_H

#include "base/json/json_tree.h"
#include "base/text/virtual_host.h"
#include "rpc/api_request.h"

/* The names of the stored arguments that correspond to message-ttl-ms and on-overflow. */
#define DECLARATION_MESSAGE_TTL "x-message-ttl"
#define DECLARATION_OVERFLOW    "x-overflow"

/* Clients cannot create a name with this prefix. */
#define STANDARD_NAME_PREFIX  "amq."
#define GENERATED_NAME_PREFIX STANDARD_NAME_PREFIX "gen-"

/* The attribute with the unknown arguments of an object's declarations. See identity_add_name(). */
#define IGNORED_ATTRIBUTE        "ignoredArguments"
#define IGNORED_BYTES            255
/* The attribute with the unknown arguments of the first declaration, as a JSON object. */
#define IGNORED_VALUES_ATTRIBUTE "ignoredValues"
#define IGNORED_VALUES_BYTES     (32u << 10)
#define IGNORED_VALUES_MAX       4096

/* Returns a new API_DECLARE, API_UNDECLARE or API_PURGE request, or NULL if memory is exhausted.
 * `name` is an original name in the virtual host. If it is empty in the declaration of a queue, the
 * broker generates one. Sets API_MUST_EXIST for a name with STANDARD_NAME_PREFIX. */
struct api_request *declaration_new(enum api_operation operation,
                                    uint64_t conn,
                                    struct slice host,
                                    struct slice name,
                                    bool is_topic) MUST_USE;
/* Adds an attribute to a declaration. If `value` is NULL, the attribute must be absent. */
void declaration_put(struct api_request *r, const char *attribute, const struct slice *value);
/* Works like declaration_put() for an attribute that is "true" or absent. */
void declaration_put_flag(struct api_request *r, const char *attribute, bool is_set);
/* Sets the initial value of a setting. */
void declaration_set(struct api_request *r, enum setting_id id, uint64_t value);
/* Returns true if the request declares an exclusive queue. */
bool declaration_is_exclusive(const struct api_request *r);
/* Returns true if a queue, or else an exchange, has an argument with this name. */
bool declaration_knows_argument(struct slice name, bool is_topic);
/* Adds the names of a declaration's unknown arguments, unless the list is empty. */
void declaration_put_ignored(struct api_request *r, const char *names);
/* Adds the JSON object with the values of the unknown arguments, unless it is empty. Returns false
 * and adds nothing if it exceeds IGNORED_VALUES_BYTES or is not UTF-8. */
bool declaration_put_ignored_values(struct api_request *r, struct slice object);
/* Works like declaration_put_ignored_values() for the unknown members of a JSON object. */
bool declaration_put_ignored_members(struct api_request *r, const struct json_node *arguments);
/* Returns the list of declaration_put_ignored(), which is borrowed from r and may be empty. */
struct slice declaration_ignored(const struct api_request *r);

/* Appends the metadata that an object would have without its policies. */
void declaration_strip(struct slice map, struct bytes *out);
/* Works like metadata_find(), but gives the declared value of an overridden attribute. */
bool declaration_find(struct slice map,
                      enum metadata_kind kind,
                      struct slice name,
                      struct slice *ret_value);

/* The value of a queue argument, from a field table or from JSON. */
struct argument {
    enum argument_type {
        ARGUMENT_ABSENT,
        ARGUMENT_INTEGER,
        ARGUMENT_BOOLEAN,
        ARGUMENT_TEXT,
        ARGUMENT_OTHER,
    } type;
    int64_t number;    /* For an integer or a boolean. */
    struct slice text; /* Borrowed. */
};

#define QUEUE_ARGUMENTS     16
#define QUEUE_TYPE_ARGUMENT "x-queue-type"
/* This declared type matches every declaration. An import or a host's default type sets it. */
#define QUEUE_TYPE_ANY      "any"

struct queue_declaration {
    bool is_durable;
    bool is_exclusive;
    bool is_auto_delete;
    bool has_any_type;
    bool has_disconnected_timeout; /* True for an argument that cannot be obeyed. */
    struct argument arguments[QUEUE_ARGUMENTS];
    char ignored[IGNORED_BYTES + 1];
};

/* Stores an argument in d. If its name is unknown, only lists it as ignored and returns false. */
bool
declaration_add_argument(struct queue_declaration *d, struct slice name, struct argument value);

/* Returns NULL if the known argument `name` may have this value, and otherwise its static rule. */
const char *declaration_check_argument(const char *name, struct argument value);
/* Returns the stored name of an argument, which is static or is `name`. */
const char *declaration_attribute_name(const char *name);
/* Returns true if r declares a queue that may be a quorum queue, and states no type. */
bool declaration_takes_default_type(const struct api_request *r);
/* Returns true if this is the metadata of a quorum queue, by its declaration or by its host's default. */
bool declaration_is_quorum(struct slice map);
/* Adds the attributes of a quorum queue whose clients may declare either type or none. */
void declaration_put_default_quorum(struct bytes *changes);

/* Returns the name under which clients know a stored attribute. It is static or is `attribute`. */
struct slice declaration_argument_name(struct slice attribute);

/* Returns true if the attribute is an argument that changes what happens to messages. Stores the
 * corresponding setting, or SETTING_COUNT if there is none. */
bool declaration_affects_messages(struct slice attribute, enum setting_id *ret_setting);

/* Reads one of the QUEUE_ARGUMENTS back from a queue's metadata, and returns its static name. */
const char *declaration_read_argument(struct slice map, unsigned index, struct argument *ret_value);
/* Adds the initial settings of the declared queue with this metadata to r. */
void declaration_read_settings(struct slice map, struct api_request *r);

/* Returns true if the declaration in a queue's metadata has asked for rejections at a length limit. */
bool declaration_expects_rejections(struct slice map);

/* An invalid argument and the rule that it breaks, as static texts. */
struct argument_error {
    const char *name; /* NULL if there is no error. */
    const char *rule;
};

/* Adds the attributes and settings of a queue to a declaration, unless an argument is invalid. */
struct argument_error declaration_put_queue(struct api_request *r,
                                            const struct queue_declaration *d) MUST_USE;
/* Returns an error if the name in a result of declaration_new() has a line break. */
struct argument_error declaration_check_name(const struct api_request *r) MUST_USE;

#endif
