/* Tests the SMQ handler with requests recorded byte for byte from two Node.js clients,
 * @alicloud/mns 1.2.0 and ali-mns 2.6.8. The requests cover their signatures, XML
 * bodies and query strings. */
#include "tests/unit/protocol/smq/rig.h"

static const struct {
    const char *request;
    const char *expected;
} requests[] = {
    {"PUT /queues/q HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "content-length: 134\r\n"
     "content-type: text/xml\r\n"
     "content-md5: Y2MwNzlhYWZhYmQzNmI5MGIzMTk1ZjFmN2ZlYWRjMTQ=\r\n"
     "authorization: MNS id1:OzMSh/l9A6EGk9bAjXs5zgl2eW0=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n"
     "<?xml version=\"1.0\" encoding=\"UTF-8\"?><Queue xmlns=\"http://mns.aliyun"
     "cs.com/doc/v1/\"><VisibilityTimeout>40</VisibilityTimeout></Queue>",
     "create q 0 65536 345600 40 0"},
    {"PUT /queues/q?metaoverride=true HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "content-length: 123\r\n"
     "content-type: text/xml\r\n"
     "content-md5: MDA3NDAwNTY5MWI0NTY0N2QyYWQyNzZiNjEwOGJlZjE=\r\n"
     "authorization: MNS id1:/nQPbSMkkZXckJWQWoYFuvyvvdA=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n"
     "<?xml version=\"1.0\" encoding=\"UTF-8\"?><Queue xmlns=\"http://mns.aliyun"
     "cs.com/doc/v1/\"><DelaySeconds>5</DelaySeconds></Queue>",
     "set q 5"},
    {"GET /queues/q HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "authorization: MNS id1:SzXeHwUtK5TyTP3Wt/M0VXcQXI0=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n",
     "get q"},
    {"GET /queues HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "x-mns-marker: a\r\n"
     "x-mns-ret-number: 5\r\n"
     "x-mns-prefix: q\r\n"
     "authorization: MNS id1:MU6NQcyrFZlFr7Q7Nm9bmzvJP2A=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n",
     "list 5 of q* after a"},
    {"POST /queues/q/messages HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "content-length: 181\r\n"
     "content-type: text/xml\r\n"
     "content-md5: Y2YyYTlmMjUyOGYyNTM1NjQxN2Y4ZTdhNTNhNGUxYjE=\r\n"
     "authorization: MNS id1:IS8EN+++rzxK9dcPMy8lgBY1i64=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n"
     "<?xml version=\"1.0\" encoding=\"UTF-8\"?><Message xmlns=\"http://mns.aliy"
     "uncs.com/doc/v1/\"><MessageBody>hello</MessageBody><DelaySeconds>1</DelayS"
     "econds><Priority>2</Priority></Message>",
     "send q \"hello\" delay 1 priority 2"},
    {"POST /queues/q/messages HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "content-length: 193\r\n"
     "content-type: text/xml\r\n"
     "content-md5: MzljNjNkYjJiMTgyZTg3ZTdlYWE1ZDU1NzdlNDA1MGU=\r\n"
     "authorization: MNS id1:sRriWNGg35I7wu5pYZoK6EsdruM=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n"
     "<?xml version=\"1.0\" encoding=\"UTF-8\"?><Messages xmlns=\"http://mns.ali"
     "yuncs.com/doc/v1/\"><Message><MessageBody>a</MessageBody></Message><Messag"
     "e><MessageBody>b</MessageBody></Message></Messages>",
     "send q \"a\" \"b\""},
    {"GET /queues/q/messages?waitseconds=10 HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "authorization: MNS id1:A4H5HXtE0cEhnGxof9rCyTuOcgw=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n",
     "receive q 1 wait 10"},
    {"GET /queues/q/messages?peekonly=true&numOfMessages=3 HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "authorization: MNS id1:1Sjp9z91tl7T7vEh2OSrxdtm3Vg=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n",
     "peek q 3 wait 0"},
    {"DELETE /queues/q/messages?ReceiptHandle=0197f000-0000-7000-8000-0000000000"
     "01-7 HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "content-length: 0\r\n"
     "content-type: text/xml\r\n"
     "content-md5: ZDQxZDhjZDk4ZjAwYjIwNGU5ODAwOTk4ZWNmODQyN2U=\r\n"
     "authorization: MNS id1:We9WkmUv5EPDYmFLJXuCe1Zbjl0=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n",
     "delete q 01-7"},
    {"DELETE /queues/q/messages HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "content-length: 212\r\n"
     "content-type: text/xml\r\n"
     "content-md5: YmY2YzJmN2FlMjExNTdkY2Q4OTIzMGJiOGQzM2UxMTQ=\r\n"
     "authorization: MNS id1:W5KHWwWH+TubLIPXgQ7mBUVpxRQ=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n"
     "<?xml version=\"1.0\" encoding=\"UTF-8\"?><ReceiptHandles xmlns=\"http://m"
     "ns.aliyuncs.com/doc/v1/\"><ReceiptHandle>0197f000-0000-7000-8000-000000000"
     "001-7</ReceiptHandle><ReceiptHandle>x</ReceiptHandle></ReceiptHandles>",
     "delete q 01-7 00-0"},
    {"PUT /queues/q/messages?receiptHandle=0197f000-0000-7000-8000-000000000001-"
     "7&visibilityTimeout=20 HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "content-length: 0\r\n"
     "content-type: text/xml\r\n"
     "content-md5: ZDQxZDhjZDk4ZjAwYjIwNGU5ODAwOTk4ZWNmODQyN2U=\r\n"
     "authorization: MNS id1:8K5FRTpnmaV7yVPQOJe6vfRkM9I=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n",
     "extend q 01-7 for 20"},
    {"DELETE /queues/q HTTP/1.1\r\n"
     "date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "host: 127.0.0.1:26001\r\n"
     "x-mns-date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "content-length: 0\r\n"
     "content-type: text/xml\r\n"
     "content-md5: ZDQxZDhjZDk4ZjAwYjIwNGU5ODAwOTk4ZWNmODQyN2U=\r\n"
     "authorization: MNS id1:6iQNctlGyaSsxSGfUHdQv3rcQG8=\r\n"
     "Connection: keep-alive\r\n"
     "\r\n",
     "discard q"},
    {"PUT /queues/q HTTP/1.1\r\n"
     "User-Agent: Node/v20.20.2 (linux)\r\n"
     "Content-Length: 8\r\n"
     "Content-Type: text/xml;charset=utf-8\r\n"
     "Content-MD5: wJ8JFTdpSCEE8SXup5sRwQ==\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "Date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "Authorization: MNS id1:UqSP9OJ9dM7qp+xlSycL5s2mt7I=\r\n"
     "Host: 127.0.0.1:26001\r\n"
     "Connection: keep-alive\r\n"
     "\r\n"
     "<Queue/>",
     "create q 0 65536 345600 30 0"},
    {"GET /queues HTTP/1.1\r\n"
     "x-mns-prefix: q\r\n"
     "x-mns-marker: a\r\n"
     "x-mns-ret-number: 5\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "Date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "Authorization: MNS id1:X1bEC48q5JkVmC3+RAqLPUs1xvM=\r\n"
     "Host: 127.0.0.1:26001\r\n"
     "Connection: keep-alive\r\n"
     "\r\n",
     "list 5 of q* after a"},
    {"POST /queues/q/messages HTTP/1.1\r\n"
     "User-Agent: Node/v20.20.2 (linux)\r\n"
     "Content-Length: 225\r\n"
     "Content-Type: text/xml;charset=utf-8\r\n"
     "Content-MD5: LFrEY/ncuC6G/pit0Hf0Lg==\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "Date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "Authorization: MNS id1:BljhaZ3kdczY2MJjHFLvJiebXa8=\r\n"
     "Host: 127.0.0.1:26001\r\n"
     "Connection: keep-alive\r\n"
     "\r\n"
     "<Messages><Message><MessageBody>YQ==</MessageBody><Priority>8</Priority><D"
     "elaySeconds>0</DelaySeconds></Message><Message><MessageBody>Yg==</MessageB"
     "ody><Priority>1</Priority><DelaySeconds>0</DelaySeconds></Message></Messag"
     "es>",
     "send q \"YQ==\" delay 0 \"Yg==\" delay 0 priority 1"},
    {"GET /queues/q/messages?numOfMessages=16&waitseconds=5 HTTP/1.1\r\n"
     "User-Agent: Node/v20.20.2 (linux)\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "Date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "Authorization: MNS id1:RF24psHcwUci/ORKcQcCTDXrPuA=\r\n"
     "Host: 127.0.0.1:26001\r\n"
     "Connection: keep-alive\r\n"
     "\r\n",
     "receive q 16 wait 5"},
    {"PUT /queues/q/messages?ReceiptHandle=0197f000-0000-7000-8000-000000000001-"
     "7&VisibilityTimeout=10 HTTP/1.1\r\n"
     "User-Agent: Node/v20.20.2 (linux)\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "Date: Thu, 17 Dec 2026 12:25:43 GMT\r\n"
     "Authorization: MNS id1:wG1fDFC6mxUasLKN1+Y7/av7BQw=\r\n"
     "Host: 127.0.0.1:26001\r\n"
     "content-length: 0\r\n"
     "Connection: keep-alive\r\n"
     "\r\n",
     "extend q 01-7 for 10"},
    {"DELETE /queues/q/messages HTTP/1.1\r\n"
     "User-Agent: Node/v20.20.2 (linux)\r\n"
     "Content-Length: 134\r\n"
     "Content-Type: text/xml;charset=utf-8\r\n"
     "Content-MD5: bWw4ms9lMhD3luNClOV6+Q==\r\n"
     "x-mns-version: 2015-06-06\r\n"
     "Date: Thu, 17 Dec 2026 12:25:44 GMT\r\n"
     "Authorization: MNS id1:bB87zWCSiv9ZIaddmUxT1SuF6fg=\r\n"
     "Host: 127.0.0.1:26001\r\n"
     "Connection: keep-alive\r\n"
     "\r\n"
     "<ReceiptHandles><ReceiptHandle>0197f000-0000-7000-8000-000000000001-7</Rec"
     "eiptHandle><ReceiptHandle>x</ReceiptHandle></ReceiptHandles>",
     "delete q 01-7 00-0"},
};

START_TEST(recorded_requests_are_parsed)
{
    for (size_t i = 0; i < COUNT_OF(requests); i++) {
        struct rig r;
        rig_init(&r);
        rig_send(&r, requests[i].request);
        struct api_request *api_request = rig_pop_request(&r);
        ck_assert_msg(api_request != NULL, "%s\n%s", requests[i].request, rig_header(&r));
        ck_assert_str_eq(rig_describe(api_request), requests[i].expected);
        rpc_free(&api_request->rpc);
        rig_fini(&r);
    }
}
END_TEST

Suite *
suite_clients(void)
{
    const TTest *const tests[] = {recorded_requests_are_parsed};
    return suite_of("clients", tests, COUNT_OF(tests));
}
