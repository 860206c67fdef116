"""Deletes SQS messages with boto3 after their visibility timeout. late_delete.test.mjs runs one function per test.

Usage: late_delete.py FUNCTION QUEUE. The environment has ENDPOINT and the AWS credentials.
"""
import os
import sys

import boto3
from botocore.exceptions import ClientError

sqs = boto3.client("sqs", endpoint_url=os.environ["ENDPOINT"], region_name="local")


def url_of(name):
    return sqs.get_queue_url(QueueName=name)["QueueUrl"]


def receive(url, timeout_secs):
    """Returns a receipt handle. With a timeout of 0 the handle has expired when it arrives."""
    [message] = sqs.receive_message(QueueUrl=url, VisibilityTimeout=timeout_secs, WaitTimeSeconds=20)["Messages"]
    return message["ReceiptHandle"]


def count(url):
    attributes = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]
    return sum(int(value) for name, value in attributes.items() if name.startswith("ApproximateNumberOfMessages"))


def assert_rejected(url, handle):
    try:
        sqs.delete_message(QueueUrl=url, ReceiptHandle=handle)
    except ClientError as error:
        assert error.response["Error"]["Code"] == "InvalidParameterValue", error
    else:
        raise AssertionError("DeleteMessage confirmed a delete that did not happen")
    reply = sqs.delete_message_batch(QueueUrl=url, Entries=[{"Id": "late", "ReceiptHandle": handle}])
    assert [entry["Code"] for entry in reply["Failed"]] == ["InvalidParameterValue"], reply
    assert not reply.get("Successful"), reply


def assert_deleted(url, handle):
    for _ in range(2):  # A repeated delete also succeeds.
        sqs.delete_message(QueueUrl=url, ReceiptHandle=handle)
        assert count(url) == 0, "DeleteMessage returned 200, but the message is still in the queue"


def expired(url):
    assert_deleted(url, receive(url, 0))


def redelivered(url):
    first = receive(url, 0)
    receive(url, 600)
    assert_deleted(url, first)


def redelivered_in_order(url):
    first = receive(url, 0)
    second = receive(url, 600)
    assert_rejected(url, first)
    assert_deleted(url, second)


def dead_lettered(url):
    handle = receive(url, 0)
    receive(url + ".dlq", 600)
    assert_rejected(url, handle)


globals()[sys.argv[1]](url_of(sys.argv[2]))
