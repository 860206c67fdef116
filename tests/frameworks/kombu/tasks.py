"""A Celery application that connects over HTTPS to the host and port in the environment variable BROKER.

`python tasks.py` sends a job, and `celery --app tasks worker` runs it.
"""
import os

from celery import Celery

app = Celery("tasks", broker=f"sqs://{os.environ['BROKER']}")
app.conf.broker_transport_options = {"is_secure": True}
app.conf.worker_enable_remote_control = False


@app.task(name="greet", acks_late=True)
def greet(name):
    print(f"hello {name}")


if __name__ == "__main__":
    greet.delay("ada")
