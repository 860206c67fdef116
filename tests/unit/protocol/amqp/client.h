/* A test client for the AMQP fixture. It sends and receives frames in the text format
 * of notation.h. */
#ifndef HF_TESTS_UNIT_PROTOCOL_AMQP_CLIENT_H
#define HF_TESTS_UNIT_PROTOCOL_AMQP_CLIENT_H

#include "tests/unit/protocol/amqp/rig.h"

#include <check.h>

extern struct rig rig;

/* Sends frames, separated by semicolons, on this channel. */
void send_frames_on(uint16_t channel, const char *frames);

/* Sends frames, separated by semicolons, on channel 0. */
void send_frames(const char *format, ...) PRINTF_LIKE(1, 2);

/* Sends the protocol header with this protocol id (0 for AMQP, 3 for SASL). */
void send_header(uint8_t id);

/* Returns the frames that the server sends without any batch being committed, as text
 * that is valid until the next receive. */
const char *received_so_far(void);

/* Commits until the broker is idle and returns the received frames, as text that is
 * valid until the next receive. */
const char *receive_frames(void);

/* Returns true if text matches the fnmatch() pattern and both have the same number of
 * frames. */
bool frames_match(const char *pattern, const char *text);

#define EXPECT_OF(source, pattern)                                                                 \
    do {                                                                                           \
        const char *text_ = source;                                                                \
        ck_assert_msg(frames_match(pattern, text_), "received: %.900s", text_);                    \
    } while (0)
#define EXPECT(pattern) EXPECT_OF(receive_frames(), pattern)

/* Sets up the fixture with an open connection and one AMQP session. */
void client_setup(void);

/* Tears down the fixture. */
void client_teardown(void);

/* Returns the queue "demo". */
struct queue *demo(void);

/* Creates the topic "news" and its subscription "cms". */
void create_news_and_cms(void);

Suite *suite_connection(void);
Suite *suite_consumer(void);
Suite *suite_content(void);
Suite *suite_detach(void);
Suite *suite_producer(void);
Suite *suite_relay(void);
Suite *suite_transactions(void);
Suite *suite_standard(void);
Suite *suite_topics(void);

#endif
