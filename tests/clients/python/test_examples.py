"""Runs the examples, the program in the README, and the library with the OpenTelemetry SDK."""

import json
import runpy
import shutil
import signal
import socket
import sqlite3
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import Mock
from urllib.request import Request, urlopen

from support import EXAMPLES, WAIT_SECS, Case, long, until

import holdfast


class Examples(Case):
    def declare(self, name):
        return self.client.declare_queue(self.prefix + name)

    @long
    def test_readme(self):
        process = self.start("example.py")  # ../compile has extracted the program
        process.expect("Hello, Ada")
        self.expect_counters(self.client.queue("greetings"), messages=0)
        process.popen.send_signal(signal.SIGINT)
        self.assertEqual(process.finish(), "Hello, Ada\n")

    def test_worker(self):
        emails, reports = self.declare("emails"), self.client.declare_queue(self.prefix + "reports", max_deliveries=3)
        emails.publish_many({"to": to} for to in ("ada@example.org", "flaky@example.org", "busy@example.org", "x"))
        worker = self.start(EXAMPLES / "worker.py")
        self.expect_counters(emails, messages=1, dead_letter=1)
        reports.publish({"pages": 3})
        worker.expect("rendering page 1")
        worker.popen.terminate()
        output = worker.finish()
        self.assertEqual(output.count("sent an email"), 3)
        self.assertIn("ConnectionError: the mail server is down", output)
        self.assertIn("finished the report", output)
        self.expect_counters(reports, messages=0)

    @long
    def test_outbox_and_async_worker(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        database, before_relay = directory / "shop.db", directory / "copy.db"
        self.start(EXAMPLES / "outbox.py", database, "order", "ada@example.org").finish()
        shutil.copy(database, before_relay)
        # The copy is the state after a crash between the publish and the deletion of the row.
        for path in (database, before_relay):
            self.start(EXAMPLES / "outbox.py", path, "relay").finish()
        orders = self.client.queue(self.prefix + "orders")
        self.assertEqual(orders.info()["messages"], 1)

        worker = self.start(EXAMPLES / "async_worker.py")
        worker.expect("shipping order 1")
        worker.popen.terminate()
        worker.finish()
        self.expect_counters(orders, messages=0)
        self.expect_counters(self.declare("emails"), messages=1)

    def test_overlapping_outbox_relays_lose_no_message(self):
        outbox = runpy.run_path(str(EXAMPLES / "outbox.py"))
        db, orders = sqlite3.connect(":memory:"), Mock()
        self.addCleanup(db.close)
        db.executescript(outbox["SCHEMA"])

        def overtake(*args, **options):
            orders.publish_many.side_effect = None
            outbox["relay"](db, Mock())
            outbox["place_order"](db, "bob@example.org")

        orders.publish_many.side_effect = overtake
        outbox["place_order"](db, "ada@example.org")
        outbox["relay"](db, orders)
        self.assertEqual(orders.publish_many.call_count, 2)

    @long
    def test_web_application_under_gunicorn_with_preload(self):
        with socket.create_server(("127.0.0.1", 0)) as probe:
            address = f"127.0.0.1:{probe.getsockname()[1]}"
        # Each worker process exits after 20 requests, so the master forks repeatedly.
        options = ["--preload", "--workers", 3, "--threads", 1, "--max-requests", 20, "--bind", address]
        server = self.start("-m", "gunicorn", *options, "--pythonpath", EXAMPLES, "web:app")
        server.expect("Listening at")

        def sign_up(n):
            body = json.dumps({"email": f"user{n}@example.org"}).encode()
            request = Request(f"http://{address}/signups", body, {"content-type": "application/json"})
            with urlopen(request, timeout=WAIT_SECS) as response:
                return json.load(response)["job"]

        with ThreadPoolExecutor(8) as pool:
            self.assertEqual(len(set(pool.map(sign_up, range(120)))), 120)
        info = self.declare("emails").info()
        self.assertEqual(info["messages"], 120)
        self.assertGreaterEqual(info["producers"], 6)
        server.popen.terminate()
        self.assertNotRegex(server.finish(), "Traceback|Exception|ERROR|destroyed")


@long
class Tracing(Case):
    def test_the_context_crosses_the_queue(self):
        from opentelemetry import trace
        from opentelemetry.sdk.trace import TracerProvider
        from opentelemetry.sdk.trace.export import SimpleSpanProcessor
        from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

        exporter, provider = InMemorySpanExporter(), TracerProvider()
        provider.add_span_processor(SimpleSpanProcessor(exporter))
        trace.set_tracer_provider(provider)
        tracer = trace.get_tracer("test")

        def spans(name, count):
            def matching():
                return [span for span in exporter.get_finished_spans() if span.name == name]

            until(lambda: len(matching()) == count)
            return matching()

        def handle(message):
            with tracer.start_as_current_span("query"):
                raise holdfast.Reject("no such order")

        remote = trace.SpanContext(1, 2, True, trace.TraceFlags(1), trace.TraceState([("vendor", "a")]))
        with tracer.start_as_current_span("request", trace.set_span_in_context(trace.NonRecordingSpan(remote))):
            message_id = self.queue.publish("a")
        with self.assertLogs("holdfast"):
            consumer = self.queue.consume(handle)
            [process] = spans(f"process {self.queue.name}", 1)
        consumer.stop()
        [request], [send], [query] = spans("request", 1), spans(f"send {self.queue.name}", 1), spans("query", 1)
        for parent, child in [(request, send), (send, process), (process, query)]:
            self.assertEqual((child.context.trace_id, child.parent.span_id), (1, parent.context.span_id))
        self.assertEqual(query.context.trace_state["vendor"], "a")
        self.assertEqual((send.kind, process.kind), (trace.SpanKind.PRODUCER, trace.SpanKind.CONSUMER))
        self.assertEqual(process.attributes["error.type"], "Reject")
        for span, operation in [(send, "send"), (process, "process")]:
            self.assertEqual(span.attributes["messaging.system"], "holdfast")
            self.assertEqual(span.attributes["messaging.operation.type"], operation)
            self.assertEqual(span.attributes["messaging.destination.name"], self.queue.name)
            self.assertEqual(span.attributes["messaging.message.id"], message_id)

        exporter.clear()
        self.queue.publish_many(["b", "c"])
        self.queue.consume_batch(lambda messages: None, max_size=2, max_wait=WAIT_SECS)
        [batch], sends = spans(f"process {self.queue.name}", 1), spans(f"send {self.queue.name}", 2)
        self.assertEqual(batch.attributes["messaging.batch.message_count"], 2)
        self.assertEqual([link.context.span_id for link in batch.links], [span.context.span_id for span in sends])
