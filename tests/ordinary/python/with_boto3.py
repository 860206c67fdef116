"""boto3 with long polls. As AWS advises for jobs of unknown length, a thread keeps extending the visibility timeout."""
import threading
import time

import boto3

from program import PREFETCH, QUEUE, input_lines, job_id, main, report, run_job

VISIBILITY_SECS = 60
BATCH_MAX = 10


def on_attempt(response, caught_exception, **_):
    """Reports the failed attempts, which boto3 would repeat in silence."""
    if caught_exception or response[0].status_code >= 500:
        report("disconnected", repr(caught_exception or response[1]))


sqs = boto3.client("sqs")
sqs.meta.events.register_first("needs-retry.sqs", on_attempt)
url = sqs.create_queue(QueueName=QUEUE, Attributes={"VisibilityTimeout": str(VISIBILITY_SECS)})["QueueUrl"]
held = []


def extend_visibility():
    while True:
        time.sleep(VISIBILITY_SECS / 4)
        entries = [
            {"Id": str(i), "ReceiptHandle": message["ReceiptHandle"], "VisibilityTimeout": VISIBILITY_SECS}
            for i, message in enumerate(held.copy())
        ]
        if entries:
            sqs.change_message_visibility_batch(QueueUrl=url, Entries=entries)


def work():
    threading.Thread(target=extend_visibility, daemon=True).start()
    report("ready")
    while True:
        reply = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20, MaxNumberOfMessages=min(PREFETCH or 1, BATCH_MAX))
        held.extend(reply.get("Messages", []))
        while held:
            run_job(held[0]["Body"])
            sqs.delete_message(QueueUrl=url, ReceiptHandle=held.pop(0)["ReceiptHandle"])


def publish():
    report("ready")
    for body in input_lines():
        sqs.send_message(QueueUrl=url, MessageBody=body)
        report("sent", job_id(body))


main(work, publish)
