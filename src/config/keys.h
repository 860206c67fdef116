/* Describes the rows of keys.def, for config.c and deploy/generate-settings. */
#ifndef HF_CONFIG_KEYS_H
#define HF_CONFIG_KEYS_H

#include "config/config.h"

enum key_type {
    KEY_TEXT,
    KEY_ADDRESS,    /* HOST:PORT. Can be empty if the key is optional. */
    KEY_HOST,       /* A host name or an IP address, or empty. */
    KEY_QUEUE,      /* A queue name, or empty. */
    KEY_LABEL,      /* A short text for people, or empty. */
    KEY_SECRET,     /* Text that no message may show. */
    KEY_ACCESS_KEY, /* A secret of the form ID:SECRET. */
    /* The path of a file that contains a secret, as in cluster-token-file. The file
     * supplies the value of the key in the preceding row of keys.def, here
     * cluster-token. */
    KEY_SECRET_FILE,
    KEY_TEXT_LIST, /* Text whose repeated lines are joined with commas. */
    KEY_NUMBER,
    KEY_SWITCH,
    KEY_LISTEN,
    KEY_MEMBERS,
    KEY_NETWORKS,
    KEY_LEVEL,
    KEY_FORMAT,
};

struct key {
    const char *name; /* A suffix such as -secs allows units. */
    enum key_type type;
    size_t offset; /* The position of the value in struct config. */
    uint64_t min;  /* min and max are the range of a KEY_NUMBER. */
    uint64_t max;
    bool is_required;
    uint64_t default_number;  /* The default of a KEY_NUMBER, KEY_SWITCH or KEY_LEVEL. */
    const char *default_text; /* The default of a KEY_TEXT, or NULL. */
    const char *values;       /* What a text contains, such as "path". */
    /* Only the documents use the remaining fields. */
    bool is_computed;   /* True if code computes the default, which `help` then explains. */
    const char *help;   /* The summary in docs/reference/settings.md. NULL hides the key. */
    const char *manual; /* The complete rules for holdfast.conf(5), or NULL if `help` has them. */
};

#endif
