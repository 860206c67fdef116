/* Formats the declarations of queues and exchanges (rpc/declaration.h), and their bindings, for
 * definitions files and for operators (decision "definitions"). All texts come from clients. */
#ifndef HF_DIAGNOSTICS_DECLARED_H
#define HF_DIAGNOSTICS_DECLARED_H

#include "base/json/json.h"
#include "filter/bindings.h"

struct queue;
struct state;

/* Returns true if q, which may be NULL, has a declaration. */
bool declared_exists(const struct queue *q);
/* Returns true if q is a queue that ends with its clients, or within an hour after them. */
bool declared_is_temporary(const struct queue *q);
/* Returns the name of q in its virtual host, borrowed from q. */
struct slice declared_name(const struct queue *q);

/* Writes a string, or {"base64":...} if the text has a NUL or is not UTF-8. */
void declared_put_text(struct json_writer *w, const char *key, struct slice text);
/* Writes the member "declaration" of holdfast-definitions(5), if q has one. */
void declared_put(struct json_writer *w, const struct queue *q);
/* Writes the member "arguments" with the values that clients declare for q, which may be NULL. As in
 * RabbitMQ 4, a queue always has its type among them. */
void declared_put_arguments(struct json_writer *w, const struct queue *q);
/* If q has a declaration, writes "vhost" and "original_name", and the type and the counter of
 * unroutable messages of an exchange. Any other object outside the default host gets "vhost" too.
 * Writes "temporary" if declared_is_temporary(). */
void declared_put_summary(struct json_writer *w, const struct queue *q);
/* Writes the original name of q, which may be NULL, if it differs from the stored name. */
void declared_put_alias(struct json_writer *w, const char *key, const struct queue *q);
/* Returns the original name of the queue or topic with this stored name, which may be in the trash.
 * The result is empty unless the name is hashed and known. It borrows from the state. */
struct slice declared_find_alias(const struct state *s, struct slice stored);
/* Appends the name of declared_put_alias() as printable text in parentheses. */
void declared_describe_alias(struct bytes *out, const struct queue *q);
/* Appends lines that describe the declaration of q, if it has one. */
void declared_describe(struct bytes *out, const struct queue *q);
/* Lists the arguments without effect of the declaration of q and of its current consumers, as members
 * and as lines of text. Leader only. */
void declared_report_ignored(struct json_writer *w, struct bytes *out, const struct queue *q);

/* Appends the arguments of a binding as a JSON object, which does not preserve all types. */
void declared_format_arguments(struct bytes *out, struct slice table);
/* Appends the keys and arguments of a FILTER_BINDINGS text as one printable line. After max_bytes,
 * the line ends with "...". */
void declared_describe_bindings(struct bytes *out, struct slice filter, size_t max_bytes);

#endif
