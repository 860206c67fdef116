"""A pika consumer that reconnects as pika's README advises: after a network failure, but not if the broker closes.

The argument is the kind of consumer. The program prints the kind and the body of each message, and exits if it is
cancelled.
"""
import os
import sys
import time

import pika

KIND = sys.argv[1]
REPLY_TO = "amq.rabbitmq.reply-to"


def on_reply(_channel, _method, _properties, body):
    print(KIND, body.decode(), flush=True)


def on_message(channel, method, properties, body):
    on_reply(channel, method, properties, body)
    channel.basic_ack(method.delivery_tag)


def consume_durable(channel):
    channel.queue_declare("pika", durable=True)
    channel.basic_consume("pika", on_message)


def consume_broadcasts(channel, **flags):
    queue = channel.queue_declare("", **flags).method.queue
    channel.queue_bind(queue, "amq.fanout")
    channel.basic_consume(queue, on_message)


def consume_replies(channel):
    def send_request():
        channel.basic_publish("", "requests", b"", pika.BasicProperties(reply_to=REPLY_TO))
        channel.connection.call_later(1, send_request)

    channel.basic_consume(REPLY_TO, on_reply, auto_ack=True)
    send_request()


CONSUMERS = {
    "durable": consume_durable,
    "exclusive": lambda channel: consume_broadcasts(channel, exclusive=True),
    "auto-delete": lambda channel: consume_broadcasts(channel, durable=True, auto_delete=True),
    "reply": consume_replies,
}

while True:
    try:
        channel = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])).channel()
        CONSUMERS[KIND](channel)
        channel.start_consuming()
        sys.exit("The server has cancelled the consumer, although nobody has deleted its queue.")
    except pika.exceptions.ConnectionClosedByBroker as error:
        sys.exit(f"The server has closed the connection: {error!r}")
    except pika.exceptions.AMQPConnectionError as error:
        print(f"reconnecting after {error!r}", flush=True)
        time.sleep(1)
