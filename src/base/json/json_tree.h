/* Reads a JSON document that a person has written into a tree, and prints a tree, both with yajl.
 *
 * Comments are allowed, and each value remembers its line. The members of an object are sorted and
 * unique. All texts are valid UTF-8 without NUL. Any thread may call the functions. */
#ifndef HF_BASE_JSON_TREE_H
#define HF_BASE_JSON_TREE_H

#include "base/json/json.h"

struct json_node {
    char *key; /* Empty unless the value is a member of an object. */
    /* The unescaped string, or the source text of another scalar. Empty for an object or array. */
    char *text;
    struct json_node *children;
    uint32_t count;
    uint32_t line;
    enum json_type type;
};

struct json_tree_error {
    uint32_t line;
    char text[256]; /* Never quotes a value, which could be a secret. */
};

/* Parses a document of at most max_values values. Returns ST_INVALID and fills in ret_error if it
 * is malformed. The caller must call json_tree_fini() in either case. */
enum status json_tree_parse(struct slice text,
                            size_t max_values,
                            struct json_node *ret_root,
                            struct json_tree_error *ret_error) MUST_USE;

/* Wipes and frees the contents of a tree, and zeroes its root. */
void json_tree_fini(struct json_node *root);

/* Returns the member with this key. If there is none, returns a static node of type JSON_NULL with
 * the line 0 and without text or children, so that calls can be nested. */
const struct json_node *json_tree_get(const struct json_node *object, const char *key);

/* Returns true if the object has a member with this key. */
bool json_tree_has(const struct json_node *object, const char *key);

/* Appends a value as JSON text, either on one line or with an indented line for each member. */
void json_tree_print(const struct json_node *node, bool is_indented, struct bytes *out);

/* Writes a value with a JSON writer. */
void json_put_tree(struct json_writer *w, const char *key, const struct json_node *node);

#endif
