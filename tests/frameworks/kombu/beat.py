"""A Celery application for the broker in the environment variable BROKER_URL. Its task succeeds at the first retry."""
import os

from celery import Celery

app = Celery("tasks", broker=os.environ["BROKER_URL"])
app.conf.worker_enable_remote_control = False


@app.task(name="tasks.report", bind=True)
def report(self, kind, days):
    if self.request.retries == 0:
        raise self.retry(countdown=0)
    print(f"report {kind} {days + 1} {self.request.id}")
