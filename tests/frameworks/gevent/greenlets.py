"""Uses the Python library from greenlets. The argument says at which point gevent patches the process."""

import sys

from gevent import monkey

if sys.argv[1] == "first":
    monkey.patch_all()

import holdfast

client = holdfast.Client(connect_timeout=90, publish_timeout=90)
if sys.argv[1] == "after-use":
    client.queue("demo").publish("before the patch")
if sys.argv[1] != "first":
    monkey.patch_all()

import logging
import os
import signal
import socket
import subprocess

import django
import gevent
import gevent.event
from django.conf import settings
from django.db import connection

settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()
queue = client.declare_queue(sys.argv[1])


def query():
    connection.cursor().execute("select 1")


def request(number):
    query()
    message_id = queue.publish(str(number)) if number % 2 else queue.submit(str(number)).result()
    query()
    return message_id


def requests_run_concurrently():
    requests = gevent.joinall([gevent.spawn(request, number) for number in range(200)], raise_error=True)
    assert len({each.value for each in requests}) == 200


def a_wait_is_not_mistaken_for_a_deadlock():
    queue.submit("alone").result()


def an_outage_blocks_only_its_own_greenlet():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        with holdfast.Client(f"wss://localhost:{silent.getsockname()[1]}", publish_timeout=600) as away:
            blocked = gevent.spawn(away.queue("jobs").publish, "a")
            with silent.accept()[0]:
                query()
                blocked.kill()


def a_child_process_has_its_own_connection():
    subprocess.run(["true"], check=True)
    if (pid := os.fork()) == 0:
        request(1)
        os._exit(0)
    assert os.waitpid(pid, 0)[1] == 0


def a_child_process_does_not_resume_the_calls_of_its_parent():
    with holdfast.connect(connect_timeout=90) as worker:
        running = gevent.spawn(worker.declare_queue(f"{queue.name}-idle").consume(print).wait)
        gevent.idle()
        if (pid := os.fork()) == 0:
            running.join(timeout=1)
            os._exit(running.ready())
        assert os.waitpid(pid, 0)[1] == 0


def closed_clients_leave_no_descriptors():
    before = len(os.listdir("/proc/self/fd"))
    for _ in range(20):
        holdfast.connect(connect_timeout=90).close()
    assert len(os.listdir("/proc/self/fd")) < before + 10


def handlers_are_greenlets_of_this_thread_and_finish_after_a_signal():
    hub, handled, all_started = gevent.get_hub(), [], gevent.event.Event()

    def handle(message):
        assert gevent.get_hub() is hub
        query()
        handled.append(message)
        if len(handled) == 202:
            all_started.set()
            os.kill(os.getpid(), signal.SIGTERM)
        all_started.wait()
        client.queue("demo").publish("result")

    queue.consume(handle, concurrency=202)
    client.run()


def a_handler_can_wait_for_its_cancellation():
    slow, cancelled = client.declare_queue(f"{queue.name}-slow", max_deliveries=1), gevent.event.AsyncResult()
    slow.publish("a")
    consumer = slow.consume(lambda message: cancelled.set(message.wait_cancelled()), timeout=0.5)
    assert cancelled.get()
    consumer.stop()


def the_log_and_the_events_stay_in_this_thread():
    """A lock that two OS threads share can hang, so all records must be handled in this thread."""
    hub, hubs = gevent.get_hub(), {}

    class Recorder(logging.Handler):
        def emit(self, record):
            hubs.setdefault(record.name, set()).add(gevent.get_hub())

    def on_event(event):
        hubs.setdefault("on_event", set()).add(gevent.get_hub())

    logging.basicConfig(level=logging.DEBUG, handlers=[Recorder()])
    with holdfast.Client(publish_timeout=90, on_event=on_event) as other:
        other.queue("demo").publish("a")
    logging.getLogger().setLevel(logging.WARNING)
    assert hubs.keys() >= {"holdfast", "websockets.client", "on_event"}, hubs
    assert all(used == {hub} for used in hubs.values()), hubs


requests_run_concurrently()
a_wait_is_not_mistaken_for_a_deadlock()
an_outage_blocks_only_its_own_greenlet()
a_child_process_has_its_own_connection()
a_child_process_does_not_resume_the_calls_of_its_parent()
closed_clients_leave_no_descriptors()
a_handler_can_wait_for_its_cancellation()
the_log_and_the_events_stay_in_this_thread()
handlers_are_greenlets_of_this_thread_and_finish_after_a_signal()
query()
print("done")
