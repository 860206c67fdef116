/* Presents a message to JMS selectors as typed properties and header fields. It is private to
 * src/filter.
 *
 * A selector must see the values that a JMS consumer of the message sees. For an AMQP message,
 * they follow the AMQP JMS mapping. Any other message is treated as if it had been converted
 * for an AMQP consumer (protocol/amqp/message.c). SNS policies use the table in filter/fields.h
 * instead, because SNS rounds numbers, expands arrays and has no integer type. */
#ifndef HF_FILTER_PROPERTIES_H
#define HF_FILTER_PROPERTIES_H

#include "filter/view.h"

enum operand_type {
    OPERAND_NULL, /* An absent property, or the truth value "unknown". */
    OPERAND_BOOLEAN,
    OPERAND_EXACT,
    OPERAND_APPROXIMATE,
    OPERAND_STRING,
    OPERAND_OTHER, /* A value of a type that JMS lacks, such as binary. */
};

/* The value of a property, a header field or an expression. A zeroed struct is NULL. */
struct operand {
    enum operand_type type;
    union {
        int64_t exact; /* Also 0 or 1 for a boolean. */
        double approximate;
        struct slice text;
    };
};

/* The header fields and JMS-defined properties, as X(constant, identifier in a selector). */
#define JMS_HEADERS(X)                                                                             \
    X(MESSAGE_ID, "JMSMessageID")                                                                  \
    X(CORRELATION_ID, "JMSCorrelationID")                                                          \
    X(TYPE, "JMSType")                                                                             \
    X(PRIORITY, "JMSPriority")                                                                     \
    X(TIMESTAMP, "JMSTimestamp")                                                                   \
    X(EXPIRATION, "JMSExpiration")                                                                 \
    X(DELIVERY_MODE, "JMSDeliveryMode")                                                            \
    X(REDELIVERED, "JMSRedelivered")                                                               \
    X(DELIVERY_COUNT, "JMSXDeliveryCount")                                                         \
    X(GROUP_ID, "JMSXGroupID")                                                                     \
    X(GROUP_SEQ, "JMSXGroupSeq")                                                                   \
    X(USER_ID, "JMSXUserID")

#define JMS_HEADER_CONSTANT(name, identifier) JMS_##name,
enum jms_header { JMS_HEADERS(JMS_HEADER_CONSTANT) JMS_HEADER_COUNT };
#undef JMS_HEADER_CONSTANT

static inline struct operand
operand_boolean(bool value)
{
    return (struct operand){.type = OPERAND_BOOLEAN, .exact = value};
}

static inline struct operand
operand_exact(int64_t value)
{
    return (struct operand){.type = OPERAND_EXACT, .exact = value};
}

static inline struct operand
operand_approximate(double value)
{
    return (struct operand){.type = OPERAND_APPROXIMATE, .approximate = value};
}

static inline struct operand
operand_string(struct slice text)
{
    return (struct operand){.type = OPERAND_STRING, .text = text};
}

/* Returns the property with the given name, or NULL if the view's message lacks it. A string
 * in the result is valid until filter_view_fini(). Charges the work to the view. */
struct operand properties_find(struct filter_view *view, struct slice name);
/* Returns the property at a position and stores its name, or returns NULL after the last one. */
struct operand properties_at(struct filter_view *view, size_t index, struct slice *ret_name);
/* Returns a header field like properties_find(). */
struct operand properties_header(struct filter_view *view, enum jms_header header);
/* Frees the decoded properties of a view. Accepts NULL. */
void properties_free(struct properties *p);

#endif
