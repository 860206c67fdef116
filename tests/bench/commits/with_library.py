"""Prints the milliseconds of one operation for the Python library. `run` starts it.

With the argument "write", it instead publishes 100 messages per second to an unrelated queue.
"""

import statistics
import sys
import threading
import time
import uuid

import holdfast

ROUNDS = 11


def measure(name, operation):
    times = []
    for i in range(ROUNDS):
        began = time.monotonic()
        operation(str(i))
        times.append(time.monotonic() - began)
    print(f"Python: {name}\t{1000 * statistics.median(times)}")


with holdfast.Client() as client:
    queue = client.declare_queue(f"q{uuid.uuid4()}")
    while sys.argv[1:] == ["write"]:
        queue.submit("x")
        time.sleep(0.01)
    measure("declare a queue that exists", lambda _: client.declare_queue(queue.name))
    measure("publish", lambda job: queue.publish("x", job_id=job))
    measure("look up a job", queue.get_job)
    measure("reschedule a job", lambda job: queue.reschedule_job(job, delay=60))
    measure("cancel a job", queue.cancel_job)
    queue.publish_many(["x"] * ROUNDS)
    handled = threading.Semaphore(0)
    queue.consume(lambda _: handled.release())
    measure("consume and ack", lambda _: handled.acquire())
