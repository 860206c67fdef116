"""Prints the milliseconds of one operation for common patterns of boto3 and Celery over SQS. `run` starts it."""

import os
import statistics
import time
import uuid

import boto3
from celery import Celery

ROUNDS = 11
ENDPOINT = os.environ["AWS_ENDPOINT_URL"]
NAME = f"q{uuid.uuid4()}"


def measure(name, operation):
    times = []
    for _ in range(ROUNDS):
        began = time.monotonic()
        operation()
        times.append(time.monotonic() - began)
    print(f"{name}\t{1000 * statistics.median(times)}", flush=True)


def with_boto3():
    sqs = boto3.client("sqs")
    url = sqs.create_queue(QueueName=NAME)["QueueUrl"]

    def receive_and_delete():
        [message] = sqs.receive_message(QueueUrl=url)["Messages"]
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])

    measure("boto3: get_queue_url", lambda: sqs.get_queue_url(QueueName=NAME))
    measure("boto3: create_queue that exists", lambda: sqs.create_queue(QueueName=NAME))
    measure("boto3: list_queues", lambda: sqs.list_queues(QueueNamePrefix=NAME))
    for names in ["QueueArn"], ["All"]:
        measure(
            f"boto3: get_queue_attributes {names[0]}",
            lambda: sqs.get_queue_attributes(QueueUrl=url, AttributeNames=names),
        )
    measure("boto3: empty receive", lambda: sqs.receive_message(QueueUrl=url))
    measure("boto3: send", lambda: sqs.send_message(QueueUrl=url, MessageBody="x"))
    measure("boto3: receive and delete", receive_and_delete)


def with_celery():
    app = Celery(broker=ENDPOINT.replace("http", "sqs", 1))
    app.conf.update(task_default_queue=NAME, worker_enable_remote_control=False, worker_redirect_stdouts=False)
    app.conf.broker_transport_options = {"is_secure": False}
    starts = []

    @app.task(name="work")
    def work():
        starts.append(time.monotonic())
        if len(starts) == ROUNDS:
            print(f"Celery: worker, one task\t{1000 * (starts[-1] - starts[0]) / (ROUNDS - 1)}", flush=True)
            os._exit(0)

    measure("Celery: delay", work.delay)
    app.Worker(pool="solo", concurrency=1, quiet=True).start()


with_boto3()
with_celery()
