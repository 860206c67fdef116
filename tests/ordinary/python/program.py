"""The parts that all Python programs share. ../README.md describes their arguments, input and output."""
import os
import sys
import time

QUEUE = os.environ["QUEUE"]
PREFETCH = int(os.environ["PREFETCH"]) if "PREFETCH" in os.environ else None
HAS_ACKS = "NO_ACKS" not in os.environ
HAS_CONFIRMS = "NO_CONFIRMS" not in os.environ


def report(*words):
    # Celery redirects sys.stdout to its log. A single write keeps the lines of threads and processes apart.
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def job_id(body):
    return body.split(" ", 1)[0]


def run_job(body, sleep=time.sleep):
    """Runs a job. If sleep() returns True, the job was cancelled."""
    report("started", job_id(body))
    if not sleep(float(body.split(" ", 2)[1])):
        report("finished", job_id(body))


def input_lines():
    return (line.rstrip("\n") for line in sys.stdin)


def reconnecting(session, errors):
    """Calls session() again after each of these errors."""
    while True:
        try:
            return session()
        except errors as error:
            report("disconnected", repr(error))
            time.sleep(1)


def main(work, publish):
    {"work": work, "publish": publish}[sys.argv[1]]()
