/* Rig: a connection with the SQS door behind it, and the made-up core behind that. */
#ifndef HF_TESTS_UNIT_PROTOCOL_SQS_RIG_H
#define HF_TESTS_UNIT_PROTOCOL_SQS_RIG_H

#include "protocol/http/server.h"

#include "tests/unit/protocol/help.h"
#include "tests/unit/protocol/sqs/core.h"

#define RIG_TIMESTAMP "20261217T122500Z" /* the time when it begins */

struct rig {
    struct http_context site;
    struct http_conn *conn;
    struct http_io io;
    struct bytes out;
    struct mail_list to_core;
    struct core core;
    struct access_keys *keys;
    /* How requests are signed. */
    const char *id;
    const char *secret;
    const char *region;
    struct api_request *waiting; /* a receive that waits for messages */
    struct bytes text;           /* what was returned last */
    bool is_swept; /* allocations fail, and those of travels_up() must not count */
};

/* With the key id1 (secret1), which may do everything, and the key few (secret2), which
 * may send to jobs and inspect what begins with j. */
void rig_init(struct rig *r);
void rig_fini(struct rig *r);
void rig_pass(struct rig *r, uint64_t ms); /* time */

/* Sends a whole request, as it is. What comes back, without the Date; "": it waits.
 * Good until the next call, as all that is returned here. */
const char *rig_send(struct rig *r, struct slice request);
/* Signs and sends; returns the status, a blank, and the body without what is different
 * each time: ids of requests. */
const char *rig_json(struct rig *r, const char *action, const char *body);
const char *rig_form(struct rig *r, const char *form);
/* The same for a request with headers of its own ("name: value\r\n" of each, in the
 * order of their names, all signed but Host and X-Amz-Date, which are added). */
struct bytes
rig_sign(const struct rig *r, const char *path, const char *headers, struct slice body);
/* What stands between these two in a text; aborts the test when it is not there. */
const char *
rig_between(struct rig *r, const char *text, const char *from, const char *to);

extern const char recorded_sdk_js_send[];
extern const char recorded_sdk_js_receive[];
extern const char recorded_boto_json_send[];
extern const char recorded_boto_form_batch[];
extern const char recorded_aws_get_url[];
extern const char recorded_celery_receive[];
extern const char recorded_celery_delete[];
extern const char recorded_signed_url[];

Suite *suite_messages(void);
Suite *suite_other_protocols(void);
Suite *suite_queues(void);
Suite *suite_requests(void);
Suite *suite_signature(void);

#endif
