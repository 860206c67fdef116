"""Two Celery applications. `classic` keeps countdowns in its worker, and `quorum` in the broker's delay queues."""

import os
import ssl

from celery import Celery, Task
from journal import record


def handle(self: Task, job: str) -> None:
    if "-flaky-" in job and self.request.retries < 2:
        raise self.retry(countdown=3)
    record("finished", job)


def create(queue_type: str) -> Celery:
    app = Celery(queue_type, broker=os.environ["AMQP_URL"])
    if app.conf.broker_url.startswith("amqps:"):
        ca = os.environ["SSL_CERT_FILE"]
        app.conf.broker_use_ssl = {"ca_certs": ca, "cert_reqs": ssl.CERT_REQUIRED, "server_hostname": None}
    app.conf.broker_transport_options = {"confirm_publish": True}
    app.conf.task_acks_late = True
    app.conf.task_default_queue = queue_type
    if queue_type == "quorum":
        app.conf.task_default_queue_type = "quorum"
        app.conf.task_default_exchange_type = "topic"
    app.task(name="handle", bind=True, shared=False)(handle)
    return app


classic, quorum = create("classic"), create("quorum")
