"""Runs blocking functions for an event loop.

The standard ThreadPoolExecutor is unsuitable for two reasons. The interpreter joins its threads at exit, so a hung
handler would prevent the process from exiting. It also rejects work during atexit, when the client may still need to
resolve a host name.
"""

import asyncio
import contextvars
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import Any

from ._gevent import Spawner, original, start_os_thread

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


class Pool(ABC):
    """Runs blocking functions for an event loop. The caller limits the concurrency."""

    def __init__(self) -> None:
        self._busy = 0
        self._identities: set[int] = set()  # threading.get_ident() of the running functions

    def run(self, function: Callable[[], object]) -> asyncio.Future[Outcome]:
        """Calls the function outside the event loop, with the caller's context variables.

        Raises RuntimeError if a thread is needed and cannot be started.
        """
        loop, context = asyncio.get_running_loop(), contextvars.copy_context()
        future: asyncio.Future[Outcome] = loop.create_future()

        def finish(outcome: Outcome) -> None:
            self._busy -= 1
            resolve(future, outcome)

        def job() -> None:
            outcome: Outcome
            self._identities.add(identity := threading.get_ident())
            try:
                outcome = context.run(function), None
            except BaseException as error:
                outcome = None, error
            self._identities.remove(identity)
            call_on_loop(loop, lambda: finish(outcome))

        self._start(job)
        self._busy += 1
        return future

    def is_running_caller(self) -> bool:
        """Returns True if the caller is one of the pool's functions."""
        return threading.get_ident() in self._identities

    @abstractmethod
    def close(self) -> None:
        """Frees the pool's resources, and does not wait for the running functions."""

    @abstractmethod
    def _start(self, job: Callable[[], None]) -> None:
        """Makes the job run soon."""


class ThreadPool(Pool):
    """A pool of daemon threads that starts a thread whenever none is idle."""

    def __init__(self, name: str) -> None:
        super().__init__()
        self._name = name
        self._jobs: SimpleQueue[Callable[[], None] | None] = original("queue", "SimpleQueue")()  # None ends one thread
        self._threads = 0

    def close(self) -> None:
        for _ in range(self._threads):
            self._jobs.put(None)

    def _start(self, job: Callable[[], None]) -> None:
        if self._busy == self._threads:
            start_os_thread(self._work, f"{self._name}-{self._threads}")
            self._threads += 1
        self._jobs.put(job)

    def _work(self) -> None:
        while job := self._jobs.get():
            job()
            del job  # an idle thread must not keep the last message in memory


class GreenletPool(Pool):
    """A pool that runs each function in a new greenlet of the OS thread that created the pool."""

    def __init__(self) -> None:
        super().__init__()
        self._spawner = Spawner()

    def close(self) -> None:
        self._spawner.close()

    def _start(self, job: Callable[[], None]) -> None:
        self._spawner.spawn(job)
