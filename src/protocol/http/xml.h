/* XML: a writer for responses, and a strict reader for what clients send. Pure.
 *
 * Writing is text: the tags are written as they are, values with these functions.
 * Reading is libexpat's, on a short leash: no DOCTYPE, so no entities but the five and
 * character references; few levels and elements, and no attributes that mean anything;
 * UTF-8 whatever the document says of itself. */
#ifndef HF_PROTOCOL_HTTP_XML_H
#define HF_PROTOCOL_HTTP_XML_H

#include "base/bytes.h"

#define XML_LEVELS     16
#define XML_ELEMENTS   1024
#define XML_ATTRIBUTES 1024 /* of all elements together */

/* Can XML carry this text at all? Not control characters but tab, LF and CR. */
bool xml_can_carry(struct slice text);
/* Appends valid UTF-8 as the text of an element or the value of an attribute; a CR too
 * comes back as it was. What XML cannot carry becomes U+FFFD. */
void xml_put_text(struct bytes *out, struct slice text);
/* <name>text</name> */
void xml_put_element(struct bytes *out, const char *name, struct slice text);
void xml_put_number(struct bytes *out, const char *name, uint64_t value);

struct xml_element {
    uint8_t depth;     /* 0: the root */
    bool is_mixed;     /* text stands beside elements in it: text is not all of it */
    struct slice name; /* without a namespace's prefix */
    struct slice text; /* unescaped, with its blanks; of a parent: what means nothing */
};

/* All elements in the order in which they begin. All zero is an empty document. */
struct xml_document {
    struct xml_element *elements;
    size_t count;
    struct bytes text; /* what the slices lie in */
};

/* ST_INVALID: not well formed, a DOCTYPE, more than XML_LEVELS or XML_ATTRIBUTES, a tag
 * or comment of tens of KiB; ST_RANGE: more than XML_ELEMENTS; ST_NOMEM. The document is empty then. */
enum status xml_read(struct slice text, struct xml_document *ret_document) MUST_USE;
void xml_document_fini(struct xml_document *document);

#endif
