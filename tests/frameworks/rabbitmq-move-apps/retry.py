"""The worker of a retry topology, as Spring applications build it.

A rejected order waits in `orders.wait` and returns with its routing key. After three rejections, the worker parks it.
A rejected mail becomes a dead letter in `mails.failed`. `python retry.py QUEUE...` also works on these queues.
"""

import os
import signal
import sys

import pika
from journal import is_broken, record
from pika.adapters.blocking_connection import BlockingChannel
from pika.spec import Basic, BasicProperties

QUEUES = [
    ("orders", "shop", "order.*", {"x-queue-type": "quorum", "x-dead-letter-exchange": "retry"}),
    ("orders.wait", "retry", "#", {"x-message-ttl": 2000, "x-dead-letter-exchange": "shop"}),
    ("orders.parked", "failed", "order.*", {}),
    ("mails", "shop", "mail.*", {"x-dead-letter-exchange": "failed"}),
    ("mails.failed", "failed", "mail.*", {}),
]


def open_channel() -> BlockingChannel:
    channel = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])).channel()
    channel.confirm_delivery()
    for queue, exchange, key, arguments in QUEUES:
        channel.exchange_declare(exchange, "topic", durable=True)
        channel.queue_declare(queue, durable=True, arguments=arguments)
        channel.queue_bind(queue, exchange, key)
    return channel


def handle(channel: BlockingChannel, method: Basic.Deliver, properties: BasicProperties, body: bytes) -> None:
    job = body.decode()
    deaths = (properties.headers or {}).get("x-death", [])
    rejections = sum(death["count"] for death in deaths if death["queue"] == "orders")
    if not is_broken(job) and not ("-flaky-" in job and rejections < 2):
        record("finished", job)
        channel.basic_ack(method.delivery_tag)
    elif rejections < 3:
        channel.basic_reject(method.delivery_tag, requeue=False)
        record("rejected", job)
    else:
        channel.basic_publish("failed", method.routing_key, body, properties, mandatory=True)
        channel.basic_ack(method.delivery_tag)
        record("parked", job)


if __name__ == "__main__":
    worker, signals = open_channel(), []
    signal.signal(signal.SIGTERM, lambda number, _: signals.append(number))
    worker.basic_qos(prefetch_count=10)
    for name in ["orders", "mails", *sys.argv[1:]]:
        worker.basic_consume(name, handle)
    print("ready.", flush=True)
    while not signals:
        worker.connection.process_data_events(0.2)
    worker.connection.close()
