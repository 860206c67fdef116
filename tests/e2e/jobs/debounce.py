"""Changes 100 records at random times with the recipe changed.py, while two workers index them slowly.

The handler ignores its cancellation, and writes the version that it read at its start.
"""

import random
import runpy
import sys
import threading
import time
from collections import Counter

import holdfast

RECORDS = [f"record-{n}" for n in range(100)]
versions: Counter[str] = Counter()
running: Counter[str] = Counter()
index: dict[str, int] = {}
overlaps: list[str] = []
changing = threading.Lock()


def change(record: str) -> None:
    with changing:
        versions[record] += 1
        sys.argv = ["changed.py", record]
        runpy.run_path("changed.py")


def handle(message: holdfast.Message) -> None:
    record = str(message.body)
    version = versions[record]
    running[record] += 1
    if running[record] > 1:
        overlaps.append(record)
    if version == 1 and random.random() < 0.5:
        time.sleep(random.random())
        change(record)
        time.sleep(3)  # the successor is due before this job ends
    index[record] = version
    running[record] -= 1


with holdfast.connect() as first, holdfast.connect() as second:
    for worker in first, second:
        worker.declare_queue("search").consume(handle, concurrency=len(RECORDS))
    for name in random.sample(RECORDS, len(RECORDS)) + random.choices(RECORDS, k=20):
        change(name)
    deadline = time.monotonic() + 90
    while (running.total() > 0 or index != versions) and time.monotonic() < deadline:
        time.sleep(0.1)
current = sum(index.get(name) == versions[name] for name in RECORDS)
print(f"{current} of {len(RECORDS)} records have their last version, {len(overlaps)} overlaps")
