/* Parses the options of admin commands, for holdfastctl and for the server. The options
 * are defined in commands.def. Any thread may call these functions. */
#ifndef HF_COMMAND_OPTIONS_H
#define HF_COMMAND_OPTIONS_H

#include "base/bytes.h"
#include "base/text/quantity.h"

#define OPTIONS_ERROR_BYTES 512
#define OPTIONS_QUEUES_MAX  64

/* The transports over which holdfastctl can run a command. */
#define ON_MACHINE (1u << 0) /* Runs locally. */
#define ON_SOCKET  (1u << 1) /* Uses a node's control socket or admin port. */
#define ON_WSS     (1u << 2) /* Uses a WebSocket connection to a queue. */

enum option_id {
#define OPTION(id, ...) OPTION_##id,
#include "command/commands.def"
    OPTION_IDS, /* The number of options. */
};

enum parameter_kind {
    PARAMETER_END, /* Ends a list of parameters. */
    PARAMETER_OPTION,
    PARAMETER_ARGUMENT,  /* A positional argument. */
    PARAMETER_ARGUMENTS, /* Any number of positional arguments. */
    PARAMETER_SETTINGS,  /* Any number of NAME=VALUE arguments. */
};

enum parameter_type {
    TYPE_TEXT,
    TYPE_FILE, /* Text that shells complete as a file name. */
    TYPE_NUMBER,
    TYPE_FLAG,
};

/* The programs that know an option. */
enum option_scope {
    SCOPE_CLI,    /* holdfastctl handles the option itself. */
    SCOPE_SHARED, /* holdfastctl passes the option to the server. */
    /* Only the server knows the option. holdfastctl does not accept it from a user. */
    SCOPE_SERVER,
};

/* What the value of a parameter is the name of. */
enum parameter_names {
    NAMES_NOTHING,
    NAMES_QUEUE, /* It can also be a topic with TOPIC_NAME_PREFIX. */
    NAMES_TOPIC,
};

/* Describes an option or a positional argument. */
struct parameter {
    enum parameter_kind kind;
    enum option_id id; /* Only for PARAMETER_OPTION. */
    /* The field in a JSON request. For an option, this is also its name without
     * "--". */
    const char *name;
    /* The placeholder in help, or NULL for a flag. "A,..." and "A ..." define lists,
     * and repeating the option appends to the list. */
    const char *value;
    const char *choices; /* The valid values, such as "a|b", or NULL. */
    enum parameter_type type;
    enum parameter_names names;
    /* The range of a number, or of the length of a text in bytes. If max is 0, there is
     * no upper limit. */
    uint64_t min;
    uint64_t max;
    bool is_required;
    bool is_repeated; /* True if each use of the option adds a line to its value. */
    /* True for a command's only argument if a JSON request may begin it with "--". */
    bool is_free_text;
    /* An fnmatch() pattern that distinguishes an optional argument from a queue name, or NULL. */
    const char *pattern;
    bool is_option_only; /* True if an argument cannot replace this --queue option. */
    const char *help;
    const char *api_help; /* Replaces help in the OpenAPI document, if it is set. */
    const char *schema;   /* The OpenAPI schema that replaces the type, or NULL. */
    enum option_scope scope;
    /* A mask of ON_ flags. Every command that supports one of these transports accepts
     * the option. */
    unsigned transports;
    size_t offset; /* The offset of the option's field in struct options. */
};

#define OPTION_VALUE_FLAG   bool
#define OPTION_VALUE_TEXT   const char *
#define OPTION_VALUE_FILE   const char *
#define OPTION_VALUE_NUMBER uint64_t

/* The options of one command line. The field of an absent option keeps its initial
 * value. String values point into the command line or into the field `lists`. */
struct options {
    bool given[OPTION_IDS];
#define OPTION(id, type, field, ...) OPTION_VALUE_##type field;
#include "command/commands.def"
    char lists[2048]; /* Storage for the joined values of repeated options, and for names.h. */
    size_t lists_used;
    /* The first values of --queue, for a command that takes several, and the number of all. */
    const char *queues[OPTIONS_QUEUES_MAX];
    size_t queue_count;
    struct ctl_state *state; /* The state of holdfastctl. It is NULL in the server. */
};

/* Returns the static definition of an option. */
const struct parameter *option_info(enum option_id id);

/* Returns the value of a TYPE_NUMBER option. */
uint64_t option_number(const struct options *o, enum option_id id);

/* Returns the value of a TYPE_TEXT or TYPE_FILE option, or NULL if it is absent. */
const char *option_text(const struct options *o, enum option_id id);

/* Returns the option with this name, or NULL if the given program does not know it.
 * program is SCOPE_CLI or SCOPE_SERVER. */
const struct parameter *option_find(struct slice name, enum option_scope program);

/* Returns the unit of an option with the placeholder SECS, DAYS or BYTES. Returns UNIT_NONE for
 * any other parameter. */
enum unit parameter_unit(const struct parameter *p);

#define FILTER_TEXT         "text="
/* The terms of --filter that apply to messages in any state, for error messages. */
#define FILTER_COMMON_TERMS "key=PUBLISHERKEY, match=TEXT, attribute=NAME=VALUE"

/* Finds the term "text=" in `filter`, the value of --filter, and returns a pointer to
 * it. Returns NULL if `filter` is NULL or has no such term. The term extends to the end
 * of the filter, so its value may contain commas. */
const char *option_filter_text(const char *filter);
/* Returns the first term of a filter that begins with `prefix`, or NULL. filter may be NULL. */
const char *option_find_term(const char *filter, const char *prefix);

/* Checks text against the type, range and choices of p. If it is invalid, writes a
 * message to ret_error and returns false. */
bool parameter_check(const struct parameter *p,
                     const char *text,
                     char ret_error[OPTIONS_ERROR_BYTES]) MUST_USE;

/* Stores the options that appear anywhere in argv before "--" in o, which the caller
 * has initialized. Copies the other arguments to ret_args, which needs room for argc
 * pointers and may be argv itself. program is SCOPE_CLI or SCOPE_SERVER. On failure,
 * writes a message to ret_error and returns false. */
bool options_read(struct options *o,
                  enum option_scope program,
                  size_t argc,
                  char *const *argv,
                  char **ret_args,
                  size_t *ret_count,
                  char ret_error[OPTIONS_ERROR_BYTES]) MUST_USE;

/* Returns the length of the first term in the value of --filter. A single comma ends a
 * term. Two commas stand for one comma within a term, which a message key may
 * contain. */
size_t option_term_size(const char *terms);
/* Copies the first term of `terms` to ret_term as a C string, with one comma for each
 * pair of commas. ret_term must have space for the term, and may equal `terms`. Returns
 * the address of the next term, or NULL if this was the last one. */
const char *option_read_term(const char *terms, char *ret_term);

/* Writes a message to ret_error. Always returns false. */
bool options_fail(char ret_error[OPTIONS_ERROR_BYTES], const char *format, ...) PRINTF_LIKE(2, 3);

#endif
