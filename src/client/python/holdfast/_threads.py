"""Runs blocking functions for an event loop.

The standard ThreadPoolExecutor is unsuitable for two reasons. The interpreter joins its threads at exit, so a hung
handler would prevent the process from exiting. It also rejects work during atexit, when the client may still need to
resolve a host name.
"""

import asyncio
import contextvars
import threading
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import Any

# The return value of a function and the exception that it raised, if any. The exception is passed as a value, because
# a future cannot hold a StopIteration.
Outcome = tuple[Any, BaseException | None]


def call_on_loop(loop: asyncio.AbstractEventLoop, function: Callable[[], object]) -> None:
    """Schedules the function from any thread or from a signal handler. Does nothing if the loop is closed."""
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(function)


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def resolve(future: asyncio.Future[Any], result: object = None) -> None:
    """Sets the result of the future unless it is already done."""
    if not future.done():
        future.set_result(result)


class ThreadPool:
    """A pool of daemon threads that starts a thread whenever none is idle. The caller limits the concurrency."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._jobs: SimpleQueue[Callable[[], None] | None] = SimpleQueue()  # None ends one thread
        self._threads = 0
        self._busy = 0

    def run(self, function: Callable[[], object]) -> asyncio.Future[Outcome]:
        """Calls the function in a thread, with the caller's context variables.

        Raises RuntimeError if a thread is needed and cannot be started.
        """
        loop, context = asyncio.get_running_loop(), contextvars.copy_context()
        future: asyncio.Future[Outcome] = loop.create_future()

        def finish(outcome: Outcome) -> None:
            self._busy -= 1
            resolve(future, outcome)

        def job() -> None:
            outcome: Outcome
            try:
                outcome = context.run(function), None
            except BaseException as error:
                outcome = None, error
            call_on_loop(loop, lambda: finish(outcome))

        if self._busy == self._threads:
            threading.Thread(target=self._work, name=f"{self._name}-{self._threads}", daemon=True).start()
            self._threads += 1
        self._busy += 1
        self._jobs.put(job)
        return future

    def close(self) -> None:
        """Makes each thread end after its current function, and does not wait for that."""
        for _ in range(self._threads):
            self._jobs.put(None)

    def _work(self) -> None:
        while job := self._jobs.get():
            job()
            del job  # an idle thread must not keep the last message in memory
