/* Talk: a client of the rig, in the notation. */
#ifndef HF_TESTS_UNIT_PROTOCOL_AMQP_TALK_H
#define HF_TESTS_UNIT_PROTOCOL_AMQP_TALK_H

#include "tests/unit/protocol/amqp/rig.h"

#include <check.h>

extern struct rig rig;

/* Frames on channel 0, with semicolons between. */
void say(const char *format, ...) PRINTF_LIKE(1, 2);
void say_header(uint8_t id);
/* What has come without a commit; and all that comes. Valid until the next. */
const char *heard_so_far(void);
const char *hear(void);
/* pattern: as fnmatch() has it, but a * stays within a frame. */
bool fits(const char *pattern, const char *text);

#define EXPECT_OF(source, pattern)                                                     \
    do {                                                                               \
        const char *text_ = source;                                                    \
        ck_assert_msg(fits(pattern, text_), "heard: %.900s", text_);                   \
    } while (0)
#define EXPECT(pattern) EXPECT_OF(hear(), pattern)

/* Fixtures: an open connection with a session. */
void talk_begin(void);
void talk_end(void);
struct queue *demo(void);
/* A topic and its subscription. */
void create_news_and_cms(void);

Suite *suite_connection(void);
Suite *suite_consumer(void);
Suite *suite_content(void);
Suite *suite_producer(void);
Suite *suite_topics(void);

#endif
