"""pika's BlockingConnection, which sends no heartbeat while a callback runs.

pika's documents offer two remedies for long jobs. By default, this program asks for a long heartbeat interval. With
THREADED, it keeps the server's interval and runs the jobs in another thread.
"""
import os
import queue
import threading
from concurrent.futures import ThreadPoolExecutor

import pika
from pika.adapters.utils.connection_workflow import AMQPConnectorException

from program import HAS_ACKS, HAS_CONFIRMS, PREFETCH, QUEUE, input_lines, job_id, main, reconnecting, report, run_job

IS_THREADED = "THREADED" in os.environ
# pika does not convert the errors of a TLS handshake, which a stopping node can interrupt.
CONNECTION_ERRORS = (pika.exceptions.AMQPError, AMQPConnectorException, OSError)


def open_channel(heartbeat=None):
    parameters = pika.URLParameters(os.environ["AMQP_URL"])
    parameters.heartbeat = heartbeat
    channel = pika.BlockingConnection(parameters).channel()
    channel.queue_declare(QUEUE, durable=True)
    return channel


def work():
    thread = ThreadPoolExecutor(1)

    def on_message(channel, method, _properties, body):
        run_job(body.decode())
        if HAS_ACKS:
            channel.basic_ack(method.delivery_tag)

    def in_thread(channel, method, _properties, body):
        run_job(body.decode())
        channel.connection.add_callback_threadsafe(lambda: channel.basic_ack(method.delivery_tag))

    def consume():
        channel = open_channel(None if IS_THREADED else 600)
        channel.basic_qos(prefetch_count=1 if PREFETCH is None else PREFETCH)
        callback = (lambda *delivery: thread.submit(in_thread, *delivery)) if IS_THREADED else on_message
        channel.basic_consume(QUEUE, callback, auto_ack=not HAS_ACKS)
        report("ready")
        channel.start_consuming()

    reconnecting(consume, CONNECTION_ERRORS)


def publish():
    bodies = queue.SimpleQueue()
    unconfirmed = None

    def send_all():
        nonlocal unconfirmed
        channel = open_channel()
        if HAS_CONFIRMS:
            channel.confirm_delivery()
        report("ready")
        while True:
            try:
                unconfirmed = unconfirmed or bodies.get(timeout=5)
            except queue.Empty:
                channel.connection.process_data_events()  # An idle publisher must do this to send its heartbeats.
                continue
            channel.basic_publish("", QUEUE, unconfirmed, pika.BasicProperties(delivery_mode=2))
            report("sent", job_id(unconfirmed))
            unconfirmed = None

    threading.Thread(target=lambda: [bodies.put(body) for body in input_lines()], daemon=True).start()
    reconnecting(send_all, CONNECTION_ERRORS)


main(work, publish)
