"""A Celery application with two queues. As a program, it sends three tasks to one and two to the other."""

import os

from celery import Celery
from kombu import Queue

app = Celery("tasks", broker=os.environ["BROKER"])
app.conf.broker_transport_options = {"confirm_publish": True}
app.conf.task_queues = [Queue("celery", routing_key="celery"), Queue("mail:high", routing_key="mail:high")]

if __name__ == "__main__":
    for queue in ["celery"] * 3 + ["mail:high"] * 2:
        app.send_task("tasks.hello", queue=queue)
