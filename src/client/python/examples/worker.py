"""A worker that consumes two queues, retries failures, and finishes its jobs before it exits on Ctrl-C or SIGTERM."""

import logging
import os
import time

import holdfast

PREFIX = os.environ.get("QUEUE_PREFIX", "")


def send_email(message: holdfast.Message) -> None:
    address = message.json()["to"]
    if "@" not in address:
        raise holdfast.Reject(f"invalid address: {address}")  # a retry cannot help, so the job becomes a dead letter
    if address.startswith("flaky") and message.deliveries == 1:
        raise ConnectionError("the mail server is down")  # logged, and retried with the queue's back-off
    if address.startswith("busy") and time.time() < message.received_at.timestamp() + 1:
        raise holdfast.Snooze("rate limited", after=1)  # for example after an HTTP 429, and uses no attempt
    logging.info("sent an email to %s", address)


def build_report(message: holdfast.Message) -> None:
    for page in range(message.json()["pages"]):
        logging.info("rendering page %d", page + 1)
        # This wait stands for the work. Python cannot interrupt a thread, so a long job checks for its cancellation.
        if message.wait_cancelled(0.2):
            return
    logging.info("finished the report")


def main() -> None:
    logging.basicConfig(level=logging.INFO)
    client = holdfast.connect()
    client.declare_queue(PREFIX + "emails").consume(send_email, concurrency=8, timeout=30)
    client.declare_queue(PREFIX + "reports", max_deliveries=3).consume(build_report, concurrency=2, timeout=600)
    client.run()


if __name__ == "__main__":
    main()
