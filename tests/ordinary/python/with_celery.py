"""Celery over AMQP 0-9-1, with the settings of docs/guides/celery.md."""
import logging
import os
import ssl
import sys

from celery import Celery, signals

from program import HAS_CONFIRMS, PREFETCH, QUEUE, input_lines, job_id, main, report, run_job

app = Celery("ordinary", broker=os.environ["AMQP_URL"])
app.conf.task_default_queue = QUEUE
app.conf.task_acks_late = True
app.conf.task_acks_on_failure_or_timeout = False
app.conf.broker_transport_options = {"confirm_publish": HAS_CONFIRMS}
app.conf.broker_connection_timeout = 60
if PREFETCH is not None:
    app.conf.worker_prefetch_multiplier = PREFETCH
if os.environ["AMQP_URL"].startswith("amqps"):
    ca = os.environ["SSL_CERT_FILE"]
    app.conf.broker_use_ssl = {"ca_certs": ca, "cert_reqs": ssl.CERT_REQUIRED, "server_hostname": None}


@app.task(name="job")
def job(body):
    run_job(body)


def watch_log(name, callback):
    """Passes each line of a logger to the callback. Celery reconnects by itself, and tells only its log."""
    logging.getLogger(name).addFilter(lambda record: callback(record) or True)


def work():
    def on_line(record):
        if "Connection to broker lost" in record.getMessage():
            report("disconnected", repr(record.exc_info and record.exc_info[1]))

    watch_log("celery.worker.consumer.consumer", on_line)
    signals.worker_ready.connect(lambda **_: report("ready"), weak=False)
    app.worker_main(["--quiet", "worker", "--concurrency=1", f"--hostname={QUEUE}-{os.getpid()}"])


def publish():
    def on_line(record):
        if record.getMessage().startswith("Start from server"):
            report("disconnected", "the publisher has opened another connection after", repr(sys.exc_info()[1]))

    with app.producer_or_acquire() as producer:
        producer.connection.ensure_connection()
    logging.getLogger("amqp").setLevel(logging.DEBUG)
    watch_log("amqp", on_line)
    report("ready")
    for body in input_lines():
        job.delay(body)
        report("sent", job_id(body))


if __name__ == "__main__":
    main(work, publish)
