"""Publishes to a fanout exchange with kombu, and prints the queue and the body of each message that arrives."""
import os
from urllib.parse import urlparse

from kombu import Connection, Exchange, Queue

url = f"sqs://{urlparse(os.environ['AWS_ENDPOINT_URL']).netloc}"
exchange = Exchange("news", type="fanout")
received = []


def consume(channel, name):
    def on_message(body, message):
        received.append(f"{name} {body['title']}")
        message.ack()

    consumer = channel.Consumer([Queue(name, exchange)], callbacks=[on_message])
    consumer.consume()
    return consumer


with Connection(url, transport_options={"is_secure": False, "supports_fanout": True}) as connection:
    channel = connection.default_channel
    # One queue has the same name as the exchange's topic.
    for name in ("news", "archive", "mobile"):
        consume(channel, name)
    for title in ("first", "second"):
        channel.Producer().publish({"title": title}, exchange=exchange)
    while len(received) < 6:
        connection.drain_events(timeout=60)
    print("\n".join(sorted(received)))
