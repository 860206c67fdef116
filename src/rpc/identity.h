/* Defines the identity of a consumer, which lets an operator find the process behind it.
 *
 * A protocol fills in the identity, and the leader stores it for the admin commands. Only
 * identity_name() is replicated. The client chooses its name and library, so they must never be
 * used for a decision. Any thread may call these functions. */
#ifndef HF_RPC_IDENTITY_H
#define HF_RPC_IDENTITY_H

#include "base/bytes.h"
#include "base/limits.h"

#define IDENTITY_ADDRESS_BYTES 63
#define IDENTITY_NAME_BYTES    128
#define IDENTITY_LIBRARY_BYTES 64
#define IDENTITY_TAG_BYTES     63
#define IDENTITY_IGNORED_BYTES 47

/* Each string is printable UTF-8, and is empty if it is unknown. Unused bytes are zero, so
 * identities can be compared and hashed as memory. */
struct client_identity {
    uint8_t via; /* For an API request, VIA_SQS or VIA_SMQ. Otherwise 0. */
    /* The client's IP address. It includes the port unless the client uses SQS or SMQ. */
    char address[IDENTITY_ADDRESS_BYTES + 1];
    char name[IDENTITY_NAME_BYTES + 1];
    char library[IDENTITY_LIBRARY_BYTES + 1];   /* For example "holdfast-python/0.1.0". */
    char access_key[LIMIT_ACCESS_ID_BYTES + 1]; /* The access key's id. */
    /* The consumer tag and the channel number in AMQP 0-9-1. The channel is otherwise 0. */
    char tag[IDENTITY_TAG_BYTES + 1];
    uint16_t channel;
    /* The names of such a consumer's arguments that have no effect. See identity_add_name(). */
    char ignored[IDENTITY_IGNORED_BYTES + 1];
};

/* What a protocol with channels and virtual hosts reports about a connection. The strings are as in
 * struct client_identity. */
struct connection_details {
    const char *protocol; /* Static. */
    char host[IDENTITY_NAME_BYTES + 1];
    char name[IDENTITY_NAME_BYTES + 1];
    char library[IDENTITY_LIBRARY_BYTES + 1];
    uint32_t channels;
    bool is_blocked; /* True while the connection's publishes wait for a resource. */
};

/* Stores a client's text in `field`, which has capacity bytes including the NUL. Truncates the text
 * at a character boundary. Replaces each unsafe character (base/text/printable.h) with '?'. */
void identity_set_text(char *field, size_t capacity, struct slice text);

/* Calls identity_set_text() for a string field of struct client_identity. */
#define IDENTITY_SET(field, text) identity_set_text(field, sizeof(field), text)

/* Adds a client's name for something to a list of unique names that spaces separate. `list` is a
 * string with capacity bytes. Replaces spaces and unsafe characters with '?'. If the name does not
 * fit, the list gets the entry "..." instead. */
void identity_add_name(char *list, size_t capacity, struct slice name);

/* Sets the library and the name from an HTTP User-Agent header. The library is the first
 * word. The name is NAME in a word "app/NAME", with which AWS SDKs report the application
 * id. The other words are ignored, because they can change from request to request. */
void identity_read_user_agent(struct client_identity *identity, struct slice header);

/* Returns the client's name, or its address if it has no name. The result is borrowed, is valid
 * UTF-8 and may be empty. */
struct slice identity_name(const struct client_identity *identity);

#endif
