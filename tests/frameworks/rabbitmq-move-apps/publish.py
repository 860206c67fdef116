"""`python publish.py STAGE` sends 20 jobs a second until SIGTERM, or for at most ten minutes."""

import signal
import sys
import time

import pika
import tasks
from journal import record
from retry import open_channel

RATE = 20
JOBS = [
    *((app, kind) for app in ("classic", "quorum") for kind in ("plain", "delayed", "flaky")),
    *(("order", kind) for kind in ("plain", "flaky", "dead")),
    *(("mail", kind) for kind in ("plain", "dead")),
]

channel, signals = open_channel(), []
signal.signal(signal.SIGTERM, lambda number, _: signals.append(number))
start = time.monotonic()
for number in range(600 * RATE):
    if signals:
        break
    app, kind = JOBS[number % len(JOBS)]
    job = f"{sys.argv[1]}-{app}-{kind}-{number}"
    if app in ("order", "mail"):
        channel.basic_publish("shop", f"{app}.new", job, pika.BasicProperties(delivery_mode=2), mandatory=True)
    else:
        getattr(tasks, app).tasks["handle"].apply_async([job], countdown=25 if kind == "delayed" else None)
    record("sent", job)
    time.sleep(max(0, start + number / RATE - time.monotonic()))
channel.connection.close()
