"""Checks the queue operations of Alibaba's Python SDK, and prints "passed" at the end."""
import os

from mns.account import Account
from mns.message_property import MessagePropertyValue, MessageSystemPropertyValue
from mns.mns_exception import MNSServerException
from mns.mns_request import ListQueueRequest, ListQueueResponse
from mns.queue import Message, QueueMeta

ENDPOINT = os.environ["SMQ_ENDPOINT"]
KEY = os.environ["ALIBABA_CLOUD_ACCESS_KEY_ID"]
PROPERTIES = {
    "text": ("STRING", "<café & tea>"),
    "number": ("NUMBER", "-1.5e+300"),
    "flag": ("BOOLEAN", "true"),
    "bytes": ("BINARY", b"\x00\xff"),
}


def equal(expected, actual):
    assert expected == actual, f"Expected {expected!r}, but got {actual!r}"


def fails(code, function, *args):
    try:
        function(*args)
    except MNSServerException as error:
        equal(code, error.type)
        return error
    raise AssertionError(f"Expected the error {code}")


def new_message(body):
    message = Message(body)
    for name, (data_type, value) in PROPERTIES.items():
        message.add_user_property(name, MessagePropertyValue(data_type, value))
    message.add_system_property("traceparent", MessageSystemPropertyValue.create_string(f"trace of {body}"))
    message.set_message_group_id(f"group of {body}")
    return message


def check_message(body, message):
    equal(body.encode(), message.message_body)
    equal(PROPERTIES, {name: (p.get_data_type(), p.get_raw_value()) for name, p in message.user_properties.items()})
    equal(f"trace of {body}", message.system_properties["traceparent"].get_raw_value())


def check_queues(account, queue):
    equal(f"{ENDPOINT}/queues/python-a", queue.create(QueueMeta()))
    account.get_queue("python-b").create(QueueMeta())
    fails("QueueAlreadyExist", queue.create, QueueMeta(vis_timeout=600))
    queue.set_attributes(QueueMeta(vis_timeout=600))
    equal(600, queue.get_attributes().visibility_timeout)

    urls, marker = account.list_queue("python-", 1)
    equal([f"{ENDPOINT}/queues/python-a"], urls)
    equal(([f"{ENDPOINT}/queues/python-b"], ""), account.list_queue("python-", 1, marker))
    listed = ListQueueResponse()
    account.get_client().list_queue(ListQueueRequest("python-", with_meta=True), listed)
    equal(
        [("python-a", "600"), ("python-b", "30")],
        [(q["QueueName"], q["VisibilityTimeout"]) for q in listed.queuemeta_list],
    )


def check_one_message(queue):
    fails("MessageNotExist", queue.receive_message)
    sent = queue.send_message(new_message("one"))
    check_message("one", queue.peek_message())
    received = queue.receive_message(10)
    check_message("one", received)
    equal((sent.message_id, "group of one"), (received.message_id, received.message_group_id))
    queue.delete_message(queue.change_message_visibility(received.receipt_handle, 300).receipt_handle)
    equal(0, queue.get_attributes().inactive_messages)


def check_batches(queue):
    bodies = ["first", "second"]
    sent = queue.batch_send_message([new_message(body) for body in bodies])
    peeked, received = queue.batch_peek_message(16), queue.batch_receive_message(16, 10)
    for body, message in zip(bodies * 2, peeked + received, strict=True):
        check_message(body, message)
    equal(["group of first", "group of second"] * 2, [message.message_group_id for message in sent + received])
    handles = [message.receipt_handle for message in received]
    queue.batch_delete_message(handles)
    error = fails("MessageNotExist", queue.batch_delete_message, handles)
    equal(handles, [entry["ReceiptHandle"] for entry in error.sub_errors])


def main():
    account = Account(ENDPOINT, KEY, os.environ["ALIBABA_CLOUD_ACCESS_KEY_SECRET"])
    queue = account.get_queue("python-a")
    check_queues(account, queue)
    check_one_message(queue)
    check_batches(queue)
    fails("InvalidArgument", queue.send_message, Message("x" * 70000))
    fails("SignatureDoesNotMatch", Account(ENDPOINT, KEY, "wrong").list_queue)
    queue.delete()
    fails("QueueNotExist", queue.batch_send_message, [Message("lost")])
    print("passed")


main()
