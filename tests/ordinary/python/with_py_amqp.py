"""py-amqp, the library below Celery. It has no heartbeats by default, and reads only while it waits for a frame."""
import os
import ssl
from urllib.parse import unquote, urlsplit

import amqp

from program import HAS_ACKS, HAS_CONFIRMS, PREFETCH, QUEUE, input_lines, job_id, main, report, run_job

url = urlsplit(os.environ["AMQP_URL"])
tls = url.scheme == "amqps" and {"ca_certs": os.environ["SSL_CERT_FILE"], "cert_reqs": ssl.CERT_REQUIRED}
connection = amqp.Connection(
    f"{url.hostname}:{url.port}", unquote(url.username), unquote(url.password), ssl=tls, confirm_publish=HAS_CONFIRMS
)
connection.connect()
channel = connection.channel()
channel.queue_declare(QUEUE, durable=True, auto_delete=False)


def on_message(message):
    run_job(message.body)
    if HAS_ACKS:
        channel.basic_ack(message.delivery_tag)


def work():
    if PREFETCH:
        channel.basic_qos(0, PREFETCH, False)
    channel.basic_consume(QUEUE, callback=on_message, no_ack=not HAS_ACKS)
    report("ready")
    while True:
        connection.drain_events()


def publish():
    report("ready")
    for body in input_lines():
        channel.basic_publish(amqp.Message(body, delivery_mode=2), routing_key=QUEUE)
        report("sent", job_id(body))


main(work, publish)
