"""Tests the synchronous API with threads, forks, signals and the exit of the interpreter."""

import asyncio
import pickle
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from queue import SimpleQueue
from types import MappingProxyType
from unittest import mock

from support import WAIT_SECS, Case, ctl, long

import holdfast


class Threads(Case):
    def test_threads_share_one_client_and_one_connection(self):
        with ThreadPoolExecutor(16) as pool:
            ids = set(pool.map(lambda n: self.queue.publish({"n": n}), range(200)))
        self.assertEqual(len(ids), 200)
        self.expect_counters(messages=200, publishers=1)

    def test_plain_handlers_run_concurrently_and_can_publish(self):
        results, barrier = self.client.declare_queue(self.prefix + "results"), threading.Barrier(4, timeout=WAIT_SECS)

        def handle(message):
            barrier.wait()
            results.publish(message.body)

        self.queue.publish_many(["a", "b", "c", "d"])
        self.queue.consume(handle, concurrency=4)
        self.expect_counters(results, messages=4)

    def test_a_publish_times_out_during_an_outage(self):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            url = f"wss://127.0.0.1:{silent.getsockname()[1]}"
            with holdfast.Client(url, publish_timeout=0.05, max_pending=2) as client:
                with self.assertRaisesRegex(holdfast.HoldfastError, "was not sent.*903"):
                    client.queue("jobs").publish("a")
                # One timeout for each pair of messages would take 42 minutes.
                with self.assertRaises(holdfast.PublishManyError) as caught:
                    client.queue("jobs").publish_many(["a"] * 100_000)
        error = pickle.loads(pickle.dumps(caught.exception))
        self.assertEqual({result.code for result in error.results}, {holdfast.Code.TIMEOUT})
        self.assertLess(len(repr(error)), 500)

    def test_a_call_that_would_deadlock_raises_an_error(self):
        errors = SimpleQueue()

        def attempt(function):
            try:
                function()
            except holdfast.UsageError as error:
                errors.put(error)

        async def publish_on_the_event_loop(message):
            attempt(lambda: self.queue.publish("b"))

        for handler, advice in [
            (publish_on_the_event_loop, "plain def handler"),
            (lambda message: attempt(self.client.close), "client.stop"),
        ]:
            self.queue.publish("a")
            consumer = self.queue.consume(handler)
            self.assertIn(advice, pickle.loads(pickle.dumps(errors.get(timeout=WAIT_SECS))).reason)
            consumer.stop()

    def test_a_handler_can_stop_the_worker(self):
        self.queue.publish("a")
        with holdfast.connect() as client:
            consumer = client.queue(self.queue.name).consume(lambda message: client.stop())
            client.run()
        consumer.wait()
        self.expect_counters(messages=0, subscribers=0)
        with self.assertRaisesRegex(holdfast.HoldfastError, "closed"):
            client.queue(self.queue.name).publish("b")

    def test_run_raises_the_error_of_a_consumer_whose_queue_is_deleted(self):
        with holdfast.connect() as client, self.assertLogs("holdfast", "ERROR"):
            client.queue(self.queue.name).consume(print)
            ctl("queue", "delete", self.queue.name, "--yes")
            with self.assertRaisesRegex(holdfast.HoldfastError, "does not exist"):
                client.run()

    def test_exceptions_that_asyncio_treats_specially_are_ordinary_failures(self):
        def handle(message):
            raise {"stop": StopIteration, "exit": SystemExit}[message.body]

        queue = self.client.declare_queue(self.prefix + "once", max_deliveries=1)
        queue.publish_many(["stop", "exit"])
        with self.assertLogs("holdfast", "ERROR"):
            queue.consume(handle)
            self.expect_counters(queue, dead_letter=2)

    def test_an_async_handler_that_exits_fails_its_job_and_leaves_the_client_working(self):
        async def leave(error):
            raise error

        async def handle(message):
            error = {"exit": SystemExit(3), "interrupt": KeyboardInterrupt()}[message.key]
            await (asyncio.create_task(leave(error)) if message.body == "in a task" else leave(error))

        queue = self.client.declare_queue(self.prefix + "once", max_deliveries=1)
        for key in ("exit", "interrupt"):
            queue.publish_many(["directly", "in a task"], key=key)
        with self.assertLogs("holdfast", "ERROR"):
            queue.consume(handle)
            self.expect_counters(queue, dead_letter=4)
        self.assertIn("SystemExit: 3", ctl("dlq", "list", "--queue", queue.name))

    def test_invalid_arguments_are_rejected_before_anything_is_sent(self):
        def generator(message):
            yield

        for call in [
            lambda: self.queue.publish(7),
            lambda: self.queue.publish({"value": object()}),
            lambda: self.queue.publish("\ud800"),
            lambda: self.queue.publish("a", dedupid="b"),
            lambda: self.queue.publish("a", key="k" * 10_000_000),
            lambda: self.queue.publish_many({"one": "message"}),
            lambda: self.queue.consume(generator),
            lambda: self.queue.consume(print, concurrency=0),
            lambda: holdfast.connect("wss://localhost:1/jobs"),
            lambda: holdfast.Client(heartbeat=0),
            lambda: holdfast.Retry(after=-1),
            lambda: holdfast.Retry(30),
        ]:
            with self.assertRaises(holdfast.HoldfastError) as caught:
                call()
            self.assertEqual(caught.exception.code, holdfast.Code.INVALID)

    def test_the_environment_is_read_at_the_first_use_that_finds_it(self):
        with mock.patch.dict("os.environ", HOLDFAST_URL="", HOLDFAST_CA="/missing"):
            holdfast.Client().close()
            queue = self.enterContext(holdfast.Client(publish_timeout=WAIT_SECS)).queue(self.queue.name)
            with self.assertRaisesRegex(holdfast.HoldfastError, "HOLDFAST_URL"):
                queue.publish("a")
        queue.publish("a")

    def test_every_mapping_is_sent_as_json(self):
        received = SimpleQueue()
        self.queue.publish(MappingProxyType({"number": 7}))
        self.queue.consume(received.put)
        self.assertEqual(received.get(timeout=WAIT_SECS).json(), {"number": 7})

    def test_retry_takes_the_reason_first_like_reject(self):
        retry = pickle.loads(pickle.dumps(holdfast.Retry("rate limited", after=30)))
        self.assertEqual((retry.reason, retry.after), ("rate limited", 30))

    @long
    def test_a_refused_resume_does_not_increase_the_backoff(self):
        self.queue.publish("a")
        self.queue.consume(lambda message: None)
        self.expect_counters(messages=0)
        with mock.patch("random.SystemRandom.uniform", side_effect=max) as choose_pause:
            ctl("consumer", "end", "1", "--queue", self.queue.name, "--yes")
            self.queue.publish("b")
            self.expect_counters(messages=0)
        self.assertLessEqual(max(call.args[1] for call in choose_pause.call_args_list), 0.5)


class Processes(Case):
    def test_children_publish_and_exit_without_disturbing_a_busy_parent(self):
        output = self.script(
            """
            import gc, warnings
            warnings.filterwarnings("ignore", ".*multi-threaded")
            events = []
            client = holdfast.Client(publish_timeout=90, on_event=lambda event: events.append(event.type))
            queue = client.queue(queue.name)
            queue.publish("first")
            children = []
            for _ in range(3):
                futures = [queue.submit("parent") for _ in range(100)]
                if (pid := os.fork()) == 0:
                    gc.collect()
                    queue.publish_many(["child"] * 10)
                    queue.submit("confirmed at exit")
                    sys.exit()
                children.append(pid)
            print([os.waitpid(pid, 0)[1] for pid in children])
            queue.publish("last")
            print(events)
        """
        ).finish()
        self.assertEqual(output, "[0, 0, 0]\n['connected']\n")
        self.expect_counters(messages=2 + 3 * 111, producers=4)

    @long
    def test_a_child_does_not_keep_the_connection_of_a_dead_parent_open(self):
        process = self.script(
            """
            queue.consume(print)
            if os.fork() == 0:
                print("forked")
                sys.stdin.read()
                os._exit(0)
            client.run()
        """
        )
        process.expect("forked")
        self.expect_counters(subscribers=1)
        process.popen.kill()
        self.expect_counters(subscribers=0)

    @long
    def test_a_signal_to_a_handlers_child_ends_only_that_child(self):
        process = self.script(
            """
            import multiprocessing
            context = multiprocessing.get_context("fork")

            def handle(message):
                while signal.getsignal(signal.SIGTERM).__name__ != "on_signal":  # run() has not started yet
                    time.sleep(0.01)
                started = context.Event()
                child = context.Process(target=lambda: (started.set(), time.sleep(600)))
                child.start()
                started.wait()
                child.terminate()
                child.join()
                print(message.body, child.exitcode)

            queue.consume(handle)
            client.run()
        """
        )
        for body in ("first", "second"):
            self.queue.publish(body)
            process.expect(f"{body} -15")

    def start_busy_worker(self):
        self.queue.publish_many(["first", "second"])
        process = self.script(
            """
            def handle(message):
                while signal.getsignal(signal.SIGTERM).__name__ != "on_signal":  # run() has not started yet
                    time.sleep(0.01)
                print("started")
                while not client._background().client._closing:
                    time.sleep(0.01)
                print("draining")
                os.read(0, 1)
                print("finished")

            queue.consume(handle)
            client.run()
            print("returned")
        """
        )
        process.expect("started")
        return process

    def test_ctrl_c_lets_the_running_handler_finish(self):
        process = self.start_busy_worker()
        process.popen.send_signal(signal.SIGINT)
        process.expect("draining")
        process.popen.stdin.close()
        self.assertEqual(process.finish(), "started\ndraining\nfinished\nreturned\n")
        self.expect_counters(messages=1, unacknowledged=0, saved_sessions=0)

    @long
    def test_a_second_signal_requeues_the_message_of_a_hung_handler_and_exits(self):
        process = self.start_busy_worker()
        process.popen.terminate()
        process.expect("draining")
        process.popen.terminate()
        self.assertIn("returned", process.finish())
        self.expect_counters(messages=2, unacknowledged=0, saved_sessions=0)

    def signal_before_run(self, number, rest):
        """Starts a worker that gets the signal while its first job runs, and then executes the statement `rest`."""
        self.queue.publish_many(["first", "second"])
        return self.script(
            f"""
            started, is_signalled = threading.Event(), threading.Event()

            def handle(message):
                started.set()
                is_signalled.wait()
                print("finished", message.body)

            queue.consume(handle)
            started.wait()
            signal.raise_signal({number})
            queue.info()  # the client is still open
            is_signalled.set()
            {rest}
        """
        )

    def test_a_signal_before_run_lets_the_running_handler_finish(self):
        for number in (signal.SIGINT, signal.SIGTERM):
            self.queue = self.client.declare_queue(self.prefix + number.name)
            process = self.signal_before_run(number, "client.run(); print('returned')")
            self.assertEqual(process.finish(), "finished first\nreturned\n")
            self.expect_counters(messages=1, unacknowledged=0, saved_sessions=0)

    @long
    def test_a_signal_ends_a_program_that_never_calls_run_after_its_handler(self):
        for number in (signal.SIGINT, signal.SIGTERM):
            self.queue = self.client.declare_queue(self.prefix + number.name)
            process = self.signal_before_run(number, "time.sleep(600)")
            self.assertEqual(process.popen.wait(WAIT_SECS), -number)
            self.expect_counters(messages=1, unacknowledged=0, saved_sessions=0)

    @long
    def test_a_signal_ends_a_program_that_closes_its_client_and_continues(self):
        process = self.signal_before_run(signal.SIGTERM, "client.close(); time.sleep(600)")
        self.assertEqual(process.popen.wait(WAIT_SECS), -signal.SIGTERM)

    def test_a_consumer_that_starts_after_a_signal_takes_no_job(self):
        process = self.signal_before_run(signal.SIGTERM, "queue.consume(handle).wait(); client.run()")
        self.assertEqual(process.finish(), "finished first\n")

    def test_a_signal_interrupts_the_first_consume_during_an_outage(self):
        process = self.script(
            """
            holdfast.Client("wss://localhost:1", connect_timeout=600).queue("jobs").consume(print)
        """
        )
        process.expect("no connection")
        process.popen.terminate()
        self.assertEqual(process.popen.wait(WAIT_SECS), -signal.SIGTERM)

    @long
    def test_sigterm_before_the_run_of_an_asyncio_client_lets_the_running_handler_finish(self):
        self.queue.publish_many(["first", "second"])
        output = self.script(
            """
            async def main():
                async def handle(message):
                    signal.raise_signal(signal.SIGTERM)
                    await jobs.info()
                    finished.set()

                client, finished = holdfast.AsyncClient(), asyncio.Event()
                jobs = client.queue(queue.name)
                await jobs.consume(handle)
                await finished.wait()
                await client.run()

            asyncio.run(main())
            print(signal.getsignal(signal.SIGTERM) is signal.SIG_DFL)
        """
        ).finish()
        self.assertEqual(output, "True\n")
        self.expect_counters(messages=1, unacknowledged=0, saved_sessions=0)

    @long
    def test_consume_leaves_the_signal_handlers_of_the_application_alone(self):
        output = self.script(
            """
            signal.signal(signal.SIGTERM, lambda *_: print("own"))
            queue.consume(print)
            signal.raise_signal(signal.SIGTERM)
        """
        ).finish()
        self.assertEqual(output, "own\n")

    @long
    def test_the_exit_of_the_interpreter_drains_a_consumer(self):
        self.queue.publish("a")
        output = self.script(
            """
            import atexit
            started, is_exiting = threading.Event(), threading.Event()
            atexit.register(is_exiting.set)

            def handle(message):
                started.set()
                is_exiting.wait()
                queue.publish("b", delay=600)

            queue.consume(handle)
            started.wait()
        """
        ).finish()
        self.assertEqual(output, "")
        self.expect_counters(messages=1, delayed=1, saved_sessions=0)
