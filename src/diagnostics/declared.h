/* Formats the declarations of queues and exchanges (rpc/declaration.h), and their bindings, for
 * definitions files and for operators (decision 218). All texts come from clients. */
#ifndef HF_DIAGNOSTICS_DECLARED_H
#define HF_DIAGNOSTICS_DECLARED_H

#include "base/json/json.h"
#include "filter/bindings.h"

struct queue;

/* Returns true if q, which may be NULL, has a declaration. */
bool declared_exists(const struct queue *q);
/* Returns the name of q in its virtual host, borrowed from q. */
struct slice declared_name(const struct queue *q);

/* Writes a string, or {"base64":...} if the text has a NUL or is not UTF-8. */
void declared_put_text(struct json_writer *w, const char *key, struct slice text);
/* Writes the member "declaration" of holdfast-definitions(5), if q has one. */
void declared_put(struct json_writer *w, const struct queue *q);

/* Appends the arguments of a binding as a JSON object, which does not preserve all types. */
void declared_format_arguments(struct bytes *out, struct slice table);
/* Appends the key and the arguments of a binding as printable text. */
void declared_describe_binding(struct bytes *out, struct binding binding);

#endif
