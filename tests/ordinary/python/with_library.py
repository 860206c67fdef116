"""The synchronous API of our Python library."""
import math

import holdfast

from program import PREFETCH, QUEUE, input_lines, job_id, main, report, run_job


def on_event(event):
    if event.type != "connected":
        report(event.type, event.error)


client = holdfast.connect(on_event=on_event)
jobs = client.declare_queue(QUEUE)


def work():
    jobs.consume(lambda message: run_job(message.body, message.wait_cancelled), concurrency=PREFETCH or 1)
    report("ready")
    client.run()


def publish():
    def on_result(future, name):
        report(*(("failed", name, future.exception()) if future.exception() else ("sent", name)))

    report("ready")
    for body in input_lines():
        # The default time limit suits a web request, but not a burst that takes a minute to upload.
        jobs.submit(body, timeout=math.inf).add_done_callback(lambda future, name=job_id(body): on_result(future, name))


main(work, publish)
