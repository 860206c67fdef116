"""A Celery application for the broker in BROKER_URL, with the Python statements in SETTINGS.

As a program, it sends 12 tasks. Each is retried once, and fails unless the file in FIXED exists.
"""

import os

from celery import Celery

app = Celery("tasks", broker=os.environ["BROKER_URL"])
app.conf.worker_enable_remote_control = False
# Over SQS, a task becomes a dead letter only after its visibility timeouts.
app.conf.broker_transport_options = {"visibility_timeout": 5, "wait_time_seconds": 1}
exec(os.environ["SETTINGS"])


@app.task(name="charge", autoretry_for=[ConnectionError], max_retries=1, default_retry_delay=0)
def charge(number):
    if not os.path.exists(os.environ["FIXED"]):
        raise ConnectionError(f"order {number}")
    os.write(1, f"charged {number}\n".encode())


if __name__ == "__main__":
    for number in range(12):
        charge.delay(number)
