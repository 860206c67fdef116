/* Handles the links whose queue the broker creates or finds for them: dynamic nodes (section 3.5.3)
 * and the topic subscribers of the JMS mapping (broker/lifecycle/temporary.h,
 * broker/lifecycle/jms_subscriber.h).
 *
 * A subscriber is durable if its source is durable, and shared if its source has the capability
 * "shared". The link name is the subscription name. Qpid JMS appends "|" and further text to it, so
 * that each link to a shared subscriber has its own name. A link without a source looks up a
 * durable subscriber. Closing a link to a durable subscriber deletes the subscriber, and merely
 * detaching the link does not. */
#include "protocol/amqp/internal.h"

#include <ctype.h>
#include <string.h>

/* The name of a subscriber's queue includes at most this many bytes of the client id
 * and of the subscription name. A long virtual host leaves less room. */
#define SHOWN_CLIENT_BYTES 24
#define SHOWN_NAME_BYTES   40

#define ENCODED_COPY         "\xa3\4copy"
#define ENCODED_NEVER        "\xa3\5never"
/* The AMQP encoding of a map with one entry. Its key is "lifetime-policy", and its
 * value is an empty list with the descriptor `code`. */
#define ENCODED_POLICY(code) "\xc1\x16\2\xa3\17lifetime-policy\0\x53" code "\x45"

_Static_assert(VIRTUAL_HOST_BYTES + sizeof DURABLE_PREFIX + 2 + UUID_TEXT_SIZE <=
                   LIMIT_QUEUE_NAME_BYTES,
               "the name of a subscriber's queue must be valid");

/* --- Dynamic nodes --- */

/* Returns the lifetime policy in the dynamic-node-properties, or the standard's default. */
static enum node_lifetime
lifetime_of(const struct amqp_terminus *t)
{
    uint8_t policy = amqp_find(&t->dynamic_properties, "lifetime-policy").descriptor;
    if (policy >= AMQP_DELETE_ON_CLOSE && policy <= AMQP_DELETE_ON_NO_LINKS_OR_MESSAGES)
        return (enum node_lifetime)(policy - AMQP_DELETE_ON_CLOSE);
    return LIFETIME_ON_CLOSE;
}

static struct amqp_value
encode_lifetime(enum node_lifetime lifetime)
{
    static const char maps[][sizeof ENCODED_POLICY("\x2b")] = {
        ENCODED_POLICY("\x2b"), ENCODED_POLICY("\x2c"), ENCODED_POLICY("\x2d"),
        ENCODED_POLICY("\x2e")};
    return (struct amqp_value){.type = AMQP_MAP,
                               .encoded = slice_of(maps[lifetime], sizeof maps[0] - 1)};
}

/* --- Names --- */

/* Appends up to max_bytes of a client's text and a dot. Replaces the characters that a queue name
 * cannot have. */
static char *
put_shown(char *at, struct slice text, size_t max_bytes)
{
    for (size_t i = 0; i < text.size && i < max_bytes; i++) {
        uint8_t c = text.data[i];
        *at++ = (c < 0x80 && isalnum(c)) || c == '-' ? (char)c : '_';
    }
    *at++ = '.';
    return at;
}

/* Stores the prefix of a reserved name in the connection's host, and returns its size. */
static uint16_t
put_prefix(const struct amqp *a, const char *prefix, bool is_topic, char *out)
{
    char name[STORED_NAME_BYTES + 1];
    size_t size =
        virtual_host_join(slice_from_text(a->host), slice_from_text(prefix), is_topic, name).size;
    memcpy(out, name, size);
    return (uint16_t)size;
}

/* Stores the name of a durable or shared subscriber's queue in `fields`. The final digest makes the
 * name unique. It begins with the number of the access key, so that the broker notices when that
 * key is deleted. The texts before the digest only help operators to recognize the queue. */
static void
name_subscriber(const struct amqp *a,
                const struct amqp_attach *attach,
                const char *prefix,
                struct link_fields *fields)
{
    bool is_lookup = attach->ours.descriptor == AMQP_UNDESCRIBED;
    uint32_t capabilities = is_lookup ? attach->desired_capabilities : attach->ours.capabilities;
    struct slice name = attach->name.data;
    const uint8_t *bar = memchr(name.data, '|', name.size);
    bool is_global =
        (capabilities & AMQP_CAP_GLOBAL) ||
        (is_lookup && bar != NULL &&
         slice_equal(slice_of(bar, (size_t)(slice_end(name) - bar)), slice_from_text("|global")));
    if (bar != NULL && (is_global || (capabilities & AMQP_CAP_SHARED)))
        name.size = (size_t)(bar - name.data);
    struct uuid digest = amqp_digest(a, is_global ? NULL : &a->container, name);
    put_u32(digest.b, __builtin_bswap32(fields->key));
    size_t prefix_size = put_prefix(a, prefix, false, fields->name);
    size_t room = LIMIT_QUEUE_NAME_BYTES - prefix_size - 2 - UUID_TEXT_SIZE;
    size_t client_bytes = min_u64(SHOWN_CLIENT_BYTES, room / 2);
    char *at = put_shown(fields->name + prefix_size,
                         slice_from_text(is_global ? "global" : a->user.name), client_bytes);
    at = put_shown(at, name, min_u64(SHOWN_NAME_BYTES, room - client_bytes));
    uuid_format(&digest, at);
    fields->name_size = (uint16_t)(at + UUID_TEXT_SIZE - fields->name);
}

/* --- Attach and detach --- */

enum node_request
amqp_node_resolve(const struct amqp *a,
                  const struct amqp_attach *attach,
                  struct amqp_address *address)
{
    const struct amqp_terminus *t = &attach->ours;
    /* The address forms queues/NAME and topics/NAME have no link options and cannot be
     * dynamic. The caller rejects that combination. */
    if (t->is_dynamic && address->options != 0) {
        /* A consumer cannot receive from a topic directly, so a dynamic source is a queue. */
        bool is_topic =
            attach->is_producer && (t->capabilities & (AMQP_CAP_TEMPORARY_TOPIC | AMQP_CAP_TOPIC));
        *address = (struct amqp_address){.options = LINK_OPTIONS_ALL | LINK_CREATES_NODE,
                                         .is_topic = is_topic};
        address->name_size = put_prefix(
            a, is_topic ? TEMPORARY_TOPIC_PREFIX : TEMPORARY_QUEUE_PREFIX, is_topic, address->name);
        return NODE_TEMPORARY;
    }
    if (attach->is_producer)
        return NODE_NAMED;
    if (t->descriptor == AMQP_UNDESCRIBED) {
        *address = (struct amqp_address){.options = LINK_OPTIONS_ALL};
        return NODE_LOOK_UP;
    }
    return address->is_topic && (address->options & LINK_JMS_TOPICS) ? NODE_SUBSCRIBE : NODE_NAMED;
}

bool
amqp_node_needs_registration(const struct amqp_link *link, const struct amqp_attach *attach)
{
    if (link->node_request == NODE_TEMPORARY)
        return lifetime_of(&attach->ours) != LIFETIME_ON_CLOSE;
    return link->node_request == NODE_SUBSCRIBE && attach->ours.filters.is_no_local;
}

static void
fill_subscriber(const struct amqp *a, const struct amqp_attach *attach, struct login_fields *login)
{
    const struct amqp_terminus *t = &attach->ours;
    struct node_fields *node = &login->node;
    node->topic_size = login->link.name_size;
    memcpy(node->topic, login->link.name, node->topic_size);
    node->is_shared = t->capabilities & AMQP_CAP_SHARED;
    node->is_no_local = t->filters.is_no_local;
    if (t->filters.selector.size > 0)
        node->selector = blob_copy(t->filters.selector);
    if (t->durable != 0 || node->is_shared) {
        name_subscriber(a, attach, t->durable != 0 ? DURABLE_PREFIX : SUBSCRIBER_PREFIX,
                        &login->link);
        return;
    }
    login->link.name_size = put_prefix(a, SUBSCRIBER_PREFIX, false, login->link.name);
}

void
amqp_node_fill_login(const struct amqp *a,
                     struct amqp_link *link,
                     const struct amqp_attach *attach,
                     struct login_fields *login)
{
    login->node.request = link->node_request;
    login->node.container = a->container;
    if (link->node_request == NODE_TEMPORARY)
        login->node.lifetime = lifetime_of(&attach->ours);
    else if (link->node_request == NODE_SUBSCRIBE)
        fill_subscriber(a, attach, login);
    else if (link->node_request == NODE_LOOK_UP)
        name_subscriber(a, attach, DURABLE_PREFIX, &login->link);
    link->deletes_node = link->node_request == NODE_TEMPORARY
                             ? login->node.lifetime == LIFETIME_ON_CLOSE
                             : name_is_durable(slice_of(login->link.name, login->link.name_size));
}

void
amqp_node_describe(const struct amqp_link *link,
                   const struct amqp_attach *attach,
                   struct amqp_terminus *reply)
{
    const struct amqp_terminus *asked = &attach->ours;
    reply->capabilities |= asked->capabilities &
                           (link->is_topic ? AMQP_CAP_TEMPORARY_TOPIC : AMQP_CAP_TEMPORARY_QUEUE);
    if (link->node_request == NODE_TEMPORARY) {
        reply->is_dynamic = true;
        reply->dynamic_properties = encode_lifetime(lifetime_of(asked));
    }
    if (link->node_request != NODE_SUBSCRIBE && link->node_request != NODE_LOOK_UP)
        return;
    reply->descriptor = AMQP_SOURCE;
    reply->capabilities |= link->node_request == NODE_LOOK_UP
                               ? AMQP_CAP_TOPIC
                               : asked->capabilities & (AMQP_CAP_SHARED | AMQP_CAP_GLOBAL);
    reply->filters = asked->filters;
    reply->distribution_mode =
        (struct amqp_value){.type = AMQP_SYMBOL, .encoded = slice_from_text(ENCODED_COPY)};
    if (!link->deletes_node)
        return;
    reply->durable = link->node_request == NODE_LOOK_UP ? 1 : asked->durable;
    reply->expiry_policy =
        (struct amqp_value){.type = AMQP_SYMBOL, .encoded = slice_from_text(ENCODED_NEVER)};
}

void
amqp_node_close(struct amqp *a, struct amqp_link *link)
{
    if (!link->deletes_node || amqp_link_has_failed(link))
        return;
    link->is_closing = true;
    (void)amqp_link_request(a, link, RPC_LOGOUT, slice_of(NULL, 0), 0);
}
