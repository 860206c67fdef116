"""Tests the asyncio API: task cancellation, the kinds of handlers, and the binding to one event loop."""

import asyncio
import threading
import time
from unittest import mock

from support import WAIT_SECS, Case, ctl, long

import holdfast
from holdfast._connection import Connection
from holdfast._session import Session


class Asyncio(Case):
    def run_with_queue(self, test):
        async def main():
            async with asyncio.timeout(WAIT_SECS), holdfast.AsyncClient(publish_timeout=WAIT_SECS) as client:
                await test(client, client.queue(self.queue.name))

        asyncio.run(main())

    def test_the_timeout_cancels_the_task_and_retries_the_message(self):
        async def test(client, queue):
            seen = asyncio.Queue()

            async def handle(message):
                try:
                    if message.deliveries == 1:
                        await asyncio.Future()
                    seen.put_nowait("handled")
                except asyncio.CancelledError:
                    seen.put_nowait(message.cancel_reason)
                    raise

            await queue.publish("a")
            await queue.consume(handle, timeout=0.05)
            self.assertEqual([await seen.get(), await seen.get()], ["timeout", "handled"])

        with self.assertLogs("holdfast", "ERROR") as logs:
            self.run_with_queue(test)
        self.assertEqual([record.exc_info[0] for record in logs.records], [TimeoutError])

    def test_close_waits_for_the_cleanup_of_a_cancelled_task_and_requeues(self):
        async def test(client, queue):
            started, reasons = asyncio.Event(), []

            async def handle(message):
                try:
                    started.set()
                    await asyncio.Future()
                finally:
                    await asyncio.sleep(0)
                    reasons.append(message.cancel_reason)

            await queue.publish("a")
            await queue.consume(handle)
            await started.wait()
            await client.close(grace_period=0)
            self.assertEqual(reasons, ["shutdown"])

        with self.assertLogs("holdfast", "WARNING"):
            self.run_with_queue(test)
        self.expect_counters(messages=1, unacknowledged=0, saved_sessions=0)

    def test_cancelling_consume_during_the_login_leaves_no_message_in_flight(self):
        async def test(client, queue):
            login = Session.login

            def cancel_and_login(session):
                task.cancel()
                return login(session)

            await queue.publish("a")
            with mock.patch.object(Session, "login", cancel_and_login):
                task = asyncio.create_task(queue.consume(lambda message: None))
                await asyncio.wait([task])
            self.assertTrue(task.cancelled())

        ctl("queue", "set", self.queue.name, f"saved-session-timeout-secs={2 * WAIT_SECS}")
        self.run_with_queue(test)
        self.expect_counters(messages=1, unacknowledged=0, saved_sessions=0)

    def test_a_plain_handler_runs_in_a_thread_and_its_coroutine_on_the_loop(self):
        async def test(client, queue):
            threads = asyncio.Queue()

            async def finish(first_thread):
                threads.put_nowait((first_thread, threading.current_thread()))

            await queue.publish("a")
            await queue.consume(lambda message: finish(threading.current_thread()))
            first, second = await threads.get()
            self.assertIsNot(first, threading.current_thread())
            self.assertIs(second, threading.current_thread())

        self.run_with_queue(test)

    def test_a_handler_that_exits_fails_its_job(self):
        async def test(client, queue):
            retried = asyncio.Event()

            async def handle(message):
                if message.deliveries == 1:
                    raise SystemExit(3)
                retried.set()

            await queue.publish("a")
            await queue.consume(handle)
            await retried.wait()

        with self.assertLogs("holdfast", "ERROR"):
            self.run_with_queue(test)

    def test_an_output_is_published_with_the_ack_and_cannot_follow_it(self):
        async def test(client, queue):
            handled = asyncio.Queue()

            async def handle(message):
                if message.body == "input":
                    message.publish_on_ack(queue, "output")
                handled.put_nowait(message)

            await queue.publish("input")
            await queue.consume(handle)
            first, second = await handled.get(), await handled.get()
            self.assertEqual(second.body, "output")
            with self.assertRaisesRegex(holdfast.HoldfastError, "settled"):
                first.publish_on_ack(queue, "late")

        self.run_with_queue(test)
        self.expect_counters(messages=0)

    def test_a_destination_that_cannot_be_encoded_does_not_stall_the_consumer(self):
        async def test(client, queue):
            handled = asyncio.Event()

            async def handle(message):
                if message.body == "next":
                    return handled.set()
                message.publish_on_ack(client.queue(message.json()["reply_to"]), "output")

            await queue.publish_many([r'{"reply_to": "\ud800"}', "next"])
            await queue.consume(handle)
            await handled.wait()

        with self.assertLogs("holdfast", "ERROR"):
            self.run_with_queue(test)

    def test_a_handler_cannot_await_close_but_can_call_stop(self):
        async def test(client, queue):
            async def handle(message):
                with self.assertRaises(holdfast.UsageError):
                    await client.close()
                client.stop()

            await queue.publish("a")
            await queue.consume(handle)
            await client.run()

        self.run_with_queue(test)
        self.expect_counters(messages=0)

    @long
    def test_publish_has_a_time_limit_by_default_and_submit_has_none(self):
        async def main():
            async with holdfast.AsyncClient("wss://localhost:1") as client:
                submitted = await client.queue("jobs").submit("a")
                with self.assertRaisesRegex(holdfast.HoldfastError, "was not sent.*903"):
                    await asyncio.wait_for(client.queue("jobs").publish("b"), WAIT_SECS)
                self.assertTrue(submitted.cancel())

        asyncio.run(main())

    @long
    def test_a_blocked_event_loop_does_not_use_up_the_time_limit_of_a_publish(self):
        async def test(client, queue):
            await queue.publish("a")
            confirmed = await queue.submit("b", timeout=5)
            time.sleep(5.5)
            await confirmed

        self.run_with_queue(test)

    def test_entering_a_client_needs_no_cluster(self):
        async def main():
            async with holdfast.AsyncClient("wss://localhost:1") as client:
                client.queue("jobs")

        asyncio.run(main())

    @long
    def test_a_burst_of_publishes_to_many_queues_opens_few_connections_at_a_time(self):
        async def test(client, queue):
            queues = await asyncio.gather(*(client.declare_queue(f"{queue.name}-{n}") for n in range(100)))
            opening = []
            run = Connection.run

            def record(connection, *args):
                opening.append(1 + sum(not other.successes for other in connections))
                connections.append(connection)
                return run(connection, *args)

            connections = []
            with mock.patch.object(Connection, "run", record):
                await asyncio.gather(*(each.publish("a") for each in queues))
            self.assertLess(max(opening), 32 + len(connections) - len(queues) + 1)

        self.run_with_queue(test)

    def test_another_event_loop_gets_an_error(self):
        async def test(client, queue):
            await queue.publish("a")
            for call in (lambda: queue.publish("b"), lambda: queue.consume(print), client.close):
                with self.assertRaisesRegex(holdfast.UsageError, "another event loop"):
                    await asyncio.to_thread(asyncio.run, call())

        self.run_with_queue(test)
        client = asyncio.run(holdfast.connect_async())
        with self.assertRaisesRegex(holdfast.UsageError, "another event loop"):
            asyncio.run(client.queue(self.queue.name).publish("c"))
