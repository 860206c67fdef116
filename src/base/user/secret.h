/* The rules for secrets as users type and save them: what is a mistake, and what a message may show.
 *
 * Only a secret that is about to be stored is judged. A login is not, because a key that exists
 * must keep working. Any thread. */
#ifndef HF_BASE_USER_SECRET_H
#define HF_BASE_USER_SECRET_H

#include "base/bytes.h"

/* Returns the access key or secret in the contents of a file or variable, as a part of `text`. If
 * one line assigns HOLDFAST_ACCESS_KEY, as `key create` prints it, that is the assigned value.
 * Otherwise it is the text without a byte order mark and without the white space around it. */
struct slice secret_unwrap(struct slice text);

/* Returns the reason why a new secret is not what its user meant, or NULL. The reason omits the
 * secret. If allows_examples is true, a word such as "change-me" is accepted. */
const char *secret_find_error(struct slice secret, bool allows_examples);

/* Returns true if the text begins with a straight or typographic quotation mark. */
bool secret_begins_with_quote(struct slice text);

/* Returns true if the text is enclosed in quotation marks. */
bool secret_is_quoted(struct slice text);

/* Returns true for ${NAME}, {{ name }}, $(NAME), <name>, $NAME and %NAME%. */
bool secret_is_template(struct slice text);

/* Returns true if a '#' next to a space or a tab seems to begin a comment. */
bool secret_has_comment(struct slice text);

/* Returns true if the text is the contents of a PEM file, also in base64, and therefore no path. */
bool secret_is_pem(const char *text);

/* Returns what a message may show for the path of a file with a secret. That is `path` if it has a
 * usual extension, or if the file or the first directory in the path exists. Otherwise the value
 * could be the secret itself, and the result is a static text that says so. Preserves errno. */
const char *secret_shown_path(const char *path);

/* Like secret_shown_path(), for the name of an environment variable that is not set. */
const char *secret_shown_variable(const char *name);

#endif
