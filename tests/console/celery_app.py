"""A Celery application with a dead-letter exchange. Its task fails until the file named by FIXED_PATH exists, and then
succeeds at its first retry."""
import os

from celery import Celery
from kombu import Queue

app = Celery("tasks", broker=os.environ["BROKER_URL"])
app.conf.task_acks_late = True
app.conf.task_acks_on_failure_or_timeout = False
app.conf.task_queues = [Queue("celery", routing_key="celery", queue_arguments={"x-dead-letter-exchange": "dlx"})]


@app.task(name="tasks.report", bind=True)
def report(self, kind):
    if not os.path.exists(os.environ["FIXED_PATH"]):
        print(f"failed {self.request.id}")
        raise ConnectionError("the database is down")
    if self.request.retries == 0:
        raise self.retry(countdown=0)
    print(f"retried {self.request.id}")
