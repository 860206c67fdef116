"""`python with_celery.py COUNT` sends jobs, and `celery --app with_celery worker` runs them. Each job calls $API."""
import os
import sys
from urllib.error import HTTPError
from urllib.request import urlopen

from celery import Celery

app = Celery("with_celery", broker=f"sqs://{os.environ['BROKER']}")
app.conf.broker_transport_options = {"is_secure": False}
app.conf.worker_enable_remote_control = False


@app.task(name="call", autoretry_for=[HTTPError], default_retry_delay=1)
def call(job):
    urlopen(f"{os.environ['API']}/{job}").close()


if __name__ == "__main__":
    for number in range(int(sys.argv[1])):
        call.delay(number)
