/* Builds the frames that import the queue "demo" and the topic "news". All bodies are empty. */
#ifndef HF_TESTS_BROKER_IMPORT_FRAMES_H
#define HF_TESTS_BROKER_IMPORT_FRAMES_H

#include "queue/import.h"
#include "queue/topic/topic.h"
#include "tests/unit/broker/support/news.h"

#define TOPIC   TOPIC_NAME_PREFIX "news"
/* The time of the imported data, which is at the start of an hour. */
#define PAST_MS (WORLD_WALL_MS - HOUR_MS)

/* Returns a message id with the time PAST_MS. */
struct uuid past_id(uint16_t number);

/* Returns the default fields with the checksum of an empty body. */
struct message_fields fields_of_empty_body(uint64_t received_ms);

/* Appends the frame with a waiting message that has the id and the delivery details of `m`. */
void put_message_in(struct bytes *frames, struct import_frame frame, struct message m);

/* Appends the topic's next sequence number and the time of its last message. */
void put_position(struct bytes *frames, uint64_t sequence, uint64_t last_ms);

/* Appends an archived message with the id past_id(id_number). */
void
put_archived(struct bytes *frames, uint64_t sequence, uint16_t id_number, uint64_t received_ms);

/* Appends a subscription of "demo" to "news" that needs the messages from from_ms on. */
void put_binding(struct bytes *frames, uint64_t from_ms);

#endif
