/* Requests that real clients sent to a loopback server with the access key id1 and the
 * secret secret1. Headers that are neither signed nor read have been removed. */
#include "tests/unit/protocol/sqs/rig.h"

/* clang-format off */
/* npm @aws-sdk/client-sqs */
const char recorded_sdk_js_send[] =
        "POST / HTTP/1.1\r\n"
        "content-type: application/x-amz-json-1.0\r\n"
        "x-amz-target: AmazonSQS.SendMessage\r\n"
        "x-amzn-query-mode: true\r\n"
        "content-length: 308\r\n"
        "x-amz-user-agent: aws-sdk-js/3.1174.0\r\n"
        "host: localhost:27000\r\n"
        "amz-sdk-invocation-id: b2d4b990-5dae-4350-9dd0-a09cac3681de\r\n"
        "amz-sdk-request: attempt=1; max=1\r\n"
        "x-amz-date: 20261217T123139Z\r\n"
        "x-amz-content-sha256: 7922509424b10c54f39f3951449def75752127a6462d272d840aec6c3c58e2d3\r\n"
        "authorization: AWS4-HMAC-SHA256 Credential=id1/20261217/us-east-1/sqs/aws4_request, SignedHeaders=amz-sdk-invocation-id;amz-sdk-request;content-length;content-type;host;x-amz-content-sha256;x-amz-date;x-amz-target;x-amz-user-agent;x-amzn-query-mode, Signature=732a0b87ee65ef16a32859dce295f05b154329d8fe59cfe47d04bd298eaee9bb\r\n"
        "\r\n"
        "{\"QueueUrl\":\"http://localhost:27000/000000000000/jobs\",\"Mess"
        "ageBody\":\"{\\\"job\\\":\\\"\305\276lu\305\245 & <b>\\n\\\"}\",\"DelaySeconds\":5,\"Me"
        "ssageAttributes\":{\"zeta\":{\"DataType\":\"String\",\"StringValue\":"
        "\"\305\276lu\305\245 <&>\"},\"Alpha\":{\"DataType\":\"Number.int\",\"StringValue\""
        ":\"-42.5\"},\"bin\":{\"DataType\":\"Binary.png\",\"BinaryValue\":\"AP8K"
        "DQ==\"}}}";

const char recorded_sdk_js_receive[] =
        "POST / HTTP/1.1\r\n"
        "content-type: application/x-amz-json-1.0\r\n"
        "x-amz-target: AmazonSQS.ReceiveMessage\r\n"
        "x-amzn-query-mode: true\r\n"
        "content-length: 171\r\n"
        "x-amz-user-agent: aws-sdk-js/3.1174.0\r\n"
        "host: localhost:27000\r\n"
        "amz-sdk-invocation-id: ea1b29ac-eb03-469a-bbab-9c5152af51e8\r\n"
        "amz-sdk-request: attempt=1; max=1\r\n"
        "x-amz-date: 20261217T123139Z\r\n"
        "x-amz-content-sha256: 5987bbbe0daa74cc452fe9179f3fb24b516a1de9ce255eb1cf4bb183656fae60\r\n"
        "authorization: AWS4-HMAC-SHA256 Credential=id1/20261217/us-east-1/sqs/aws4_request, SignedHeaders=amz-sdk-invocation-id;amz-sdk-request;content-length;content-type;host;x-amz-content-sha256;x-amz-date;x-amz-target;x-amz-user-agent;x-amzn-query-mode, Signature=bc4ade4637c0e24fdbec842e5652eade9aabf46342f957ece0c5d6e508e34716\r\n"
        "\r\n"
        "{\"QueueUrl\":\"http://localhost:27000/000000000000/jobs\",\"Mess"
        "ageSystemAttributeNames\":[\"All\"],\"MessageAttributeNames\":[\"A"
        "ll\"],\"MaxNumberOfMessages\":10,\"WaitTimeSeconds\":20}";

/* boto3 1.43 */
const char recorded_boto_json_send[] =
        "POST / HTTP/1.1\r\n"
        "Host: localhost:27000\r\n"
        "X-Amz-Target: AmazonSQS.SendMessage\r\n"
        "Content-Type: application/x-amz-json-1.0\r\n"
        "x-amzn-query-mode: true\r\n"
        "X-Amz-Date: 20261217T123032Z\r\n"
        "Authorization: AWS4-HMAC-SHA256 Credential=id1/20261217/eu-central-1/sqs/aws4_request, SignedHeaders=content-type;host;x-amz-date;x-amz-target;x-amzn-query-mode, Signature=c2bd571f190a2f9efb2c7ed4914134c581eefc0b32f4e7636de2d26b892ff560\r\n"
        "Content-Length: 116\r\n"
        "\r\n"
        "{\"QueueUrl\": \"http://localhost:27000/000000000000/jobs\", \"Me"
        "ssageBody\": \"{\\\"job\\\":\\\"\\u017elu\\u0165 \\ud83d\\udc9a\\\"}\"}";

/* boto3 1.26 */
const char recorded_boto_form_batch[] =
        "POST / HTTP/1.1\r\n"
        "Content-Type: application/x-www-form-urlencoded; charset=utf-8\r\n"
        "host: localhost:27000\r\n"
        "X-Amz-Date: 20261217T122011Z\r\n"
        "Authorization: AWS4-HMAC-SHA256 Credential=id1/20261217/us-east-1/sqs/aws4_request, SignedHeaders=content-type;host;x-amz-date, Signature=6d70a2723ceed46b7c1df1f6fb97b8118697f6ebf2534ba8724e5d5a3600ef53\r\n"
        "Content-Length: 1024\r\n"
        "\r\n"
        "Action=SendMessageBatch&Version=2012-11-05&QueueUrl=http%3A%"
        "2F%2Flocalhost%3A27000%2F000000000000%2Fjobs&SendMessageBatc"
        "hRequestEntry.1.Id=a&SendMessageBatchRequestEntry.1.MessageB"
        "ody=%7B%22job%22%3A%22%C5%BElu%C5%A5+%26+%3Cb%3E%0A%22%7D&Se"
        "ndMessageBatchRequestEntry.1.DelaySeconds=5&SendMessageBatch"
        "RequestEntry.1.MessageAttribute.1.Name=zeta&SendMessageBatch"
        "RequestEntry.1.MessageAttribute.1.Value.DataType=String&Send"
        "MessageBatchRequestEntry.1.MessageAttribute.1.Value.StringVa"
        "lue=%C5%BElu%C5%A5+%3C%26%3E&SendMessageBatchRequestEntry.1."
        "MessageAttribute.2.Name=Alpha&SendMessageBatchRequestEntry.1"
        ".MessageAttribute.2.Value.DataType=Number.int&SendMessageBat"
        "chRequestEntry.1.MessageAttribute.2.Value.StringValue=-42.5&"
        "SendMessageBatchRequestEntry.1.MessageAttribute.3.Name=bin&S"
        "endMessageBatchRequestEntry.1.MessageAttribute.3.Value.DataT"
        "ype=Binary.png&SendMessageBatchRequestEntry.1.MessageAttribu"
        "te.3.Value.BinaryValue=AP8KDQ%3D%3D&SendMessageBatchRequestE"
        "ntry.2.Id=b&SendMessageBatchRequestEntry.2.MessageBody=two+w"
        "ords";

/* aws-cli 2.9 */
const char recorded_aws_get_url[] =
        "POST / HTTP/1.1\r\n"
        "Host: localhost:27000\r\n"
        "Content-Type: application/x-www-form-urlencoded; charset=utf-8\r\n"
        "X-Amz-Date: 20261217T122014Z\r\n"
        "Authorization: AWS4-HMAC-SHA256 Credential=id1/20261217/us-east-1/sqs/aws4_request, SignedHeaders=content-type;host;x-amz-date, Signature=71f42e8f878c567a6e668431022251c8805321ea390df21b46a373c116f23f98\r\n"
        "Content-Length: 52\r\n"
        "\r\n"
        "Action=GetQueueUrl&Version=2012-11-05&QueueName=jobs";

/* Celery 5.2 */
const char recorded_celery_receive[] =
        "POST /000000000000/jobs HTTP/1.1\r\n"
        "Host: localhost:27000\r\n"
        "X-Amz-Date: 20261217T122017Z\r\n"
        "Authorization: AWS4-HMAC-SHA256 Credential=id1/20261217/us-east-1/sqs/aws4_request, SignedHeaders=host;x-amz-date, Signature=49339052bd6ae1079d33be304c1bce2cefb0e1423f7b4d4b34b50775e5fcfbb4\r\n"
        "Content-Length: 101\r\n"
        "Content-Type: application/x-www-form-urlencoded\r\n"
        "\r\n"
        "MaxNumberOfMessages=8&AttributeName.1=ApproximateReceiveCoun"
        "t&WaitTimeSeconds=2&Action=ReceiveMessage";

/* Celery 5.2, deleting a message. */
const char recorded_celery_delete[] =
        "GET /000000000000/jobs?ReceiptHandle=AQEB%2B%2Fhand+le%3D%3D&Action=DeleteMessage HTTP/1.1\r\n"
        "Host: localhost:27000\r\n"
        "X-Amz-Date: 20261217T122017Z\r\n"
        "Authorization: AWS4-HMAC-SHA256 Credential=id1/20261217/us-east-1/sqs/aws4_request, SignedHeaders=host;x-amz-date, Signature=fe7eb36ec2353971f4828be997df96aa06086c3f6284870ae21ff91c025b18cb\r\n"
        "\r\n";

/* botocore's SigV4QueryAuth */
const char recorded_signed_url[] =
        "GET /000000000000/jobs?Action=SendMessage&MessageBody=a%20b%2Bc%26d%3De%20%C5%BE~&MessageAttribute.1.Name=n&MessageAttribute.1.Value.DataType=String&MessageAttribute.1.Value.StringValue=x&MessageAttribute.10.Name=m&MessageAttribute.10.Value.DataType=Number&MessageAttribute.10.Value.StringValue=7&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=id1%2F20261217%2Fus-east-1%2Fsqs%2Faws4_request&X-Amz-Date=20261217T123032Z&X-Amz-Expires=60&X-Amz-SignedHeaders=host&X-Amz-Signature=9a52131cfb27d369d05137d9829bb65a8329fe66b7eb7123159edd6353c035bf HTTP/1.1\r\n"
        "Host: localhost:27000\r\n"
        "\r\n";

/* clang-format on */
