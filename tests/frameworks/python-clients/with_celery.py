"""`python with_celery.py JOB` sends a task and prints its result. The job "flaky" fails once, and
nobody waits for the result of "abandoned"."""
import sys
import time

from celery_config import app

app.conf.result_backend = "rpc://"
app.conf.result_persistent = True


@app.task(name="handle", bind=True)
def handle(self, job):
    if job == "flaky" and self.request.retries == 0:
        raise self.retry(countdown=0.5)
    if job == "abandoned":
        time.sleep(3)
    print(f"handled {job}")
    return job.upper()


if __name__ == "__main__":
    print(handle.delay(sys.argv[1]).get(timeout=0.2 if sys.argv[1] == "abandoned" else 120))
