"""A Celery application with default settings. `celery --app with_celery worker` runs it."""
import os
import sys

from celery import Celery
from celery.worker.control import control_command

app = Celery("with_celery", broker=os.environ["AMQP_URL"])


def report(kind, text):
    # The worker redirects sys.stdout to its log. A single write keeps the lines of its processes apart.
    os.write(sys.__stdout__.fileno(), f"{kind} {text}\n".encode())


@app.task(name="report")
def report_task(text):
    report("durable", text)


@control_command(name="report")
def report_command(_state, text):
    """Remote control commands arrive in a queue that the worker's connection owns."""
    report("control", text)
