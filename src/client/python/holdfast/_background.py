"""The thread that runs an AsyncClient for the synchronous API, and its behaviour at a fork and at exit.

A child process has none of its parent's threads, so it starts its own. The objects of the parent remain in the child's
memory, and the child never uses them. These measures keep the two processes independent:

- The event loop uses poll(), which has no state in the kernel. An epoll instance would be shared with the child.
- A fork waits until the thread is in poll(), so that the child inherits no lock that the thread held in OpenSSL.
- The child drops its references to the parent's sockets (see _connection.py).

_gevent.py explains how the thread coexists with greenlets.
"""

import _thread
import asyncio
import atexit
import os
import selectors
import threading
from collections.abc import Awaitable, Callable
from typing import TypeVar

from ._async import AsyncClient, check_not_in_handler
from ._errors import Code, HoldfastError, UsageError
from ._gevent import check_no_eventlet, new_event, new_single_event, note_application_thread, original, start_os_thread
from ._logging import logger
from ._options import Options
from ._threads import call_on_loop, running_loop

FORK_WAIT_SECS = 1  # bounds the delay of a fork if an async handler blocks the event loop
LIVENESS_CHECK_SECS = 0.5

T = TypeVar("T")

_running: set["Background"] = set()
_forking = threading.local()  # its attribute `paused` lists the instances that this thread has paused for a fork
_fork_count = 0


def process_identity() -> tuple[int, int]:
    """Returns a value that differs from that of every ancestor process.

    The value is the process id and a count of forks. The process id covers servers that fork in C without calling
    Python's hooks. The count of forks covers a reused process id.
    """
    return os.getpid(), _fork_count


class _Selector(getattr(selectors, "PollSelector", selectors.SelectSelector)):  # type: ignore[misc]
    """A selector that releases a lock while it waits."""

    def __init__(self, busy: _thread.RLock) -> None:
        if hasattr(selectors, "PollSelector"):
            # gevent replaces this class attribute. Its version would also work, but costs time and descriptors.
            self._selector_cls = original("select", "poll")
        super().__init__()
        self._busy = busy

    def select(self, timeout: float | None = None) -> object:
        self._busy.release()
        try:
            return super().select(timeout)
        finally:
            self._busy.acquire()


class Background:
    def __init__(self, options: Options) -> None:
        check_no_eventlet()
        self.client = AsyncClient._from_options(options)
        self.identity = process_identity()
        # The thread holds this lock except while it waits for events. gevent does not replace this class.
        self.busy = _thread.RLock()
        self._loop = self.client._loop = asyncio.SelectorEventLoop(_Selector(self.busy))
        self._should_exit = asyncio.Event()
        self._exited = new_event()
        start_os_thread(self._main, "holdfast")
        _running.add(self)

    def call(self, function: Callable[[AsyncClient], Awaitable[T]]) -> T:
        """Awaits function(client) on the event loop with the caller's context variables, and returns its result."""
        self._check_thread()
        note_application_thread()
        tasks: list[asyncio.Task[None]] = []  # has the task as soon as the event loop has started it
        results: list[T] = []
        errors: list[BaseException] = []
        finished = new_single_event()

        async def invoke() -> None:
            try:
                results.append(await function(self.client))
            except Exception as error:
                errors.append(error)
            finally:
                finished.set()

        def start() -> None:
            tasks.append(self._loop.create_task(invoke(), eager_start=True))

        try:
            call_on_loop(self._loop, start)
            # An event loop that is shutting down may never finish the task. A greenlet that a child process has
            # inherited keeps waiting, because the program's end after run() would otherwise end the child.
            while not self._loop.is_closed() and not finished.wait(LIVENESS_CHECK_SECS):
                pass
        except BaseException:  # the wait was interrupted, for example by Ctrl-C or gevent.Timeout
            call_on_loop(self._loop, lambda: [task.cancel() for task in tasks])
            raise
        if not results:
            raise errors.pop() if errors else HoldfastError(Code.CLOSED, "the client is closed")
        return results[0]

    def check_can_wait_for_handlers(self) -> None:
        self._check_thread()
        check_not_in_handler(self.client._dispatchers)

    def finish(self, function: Callable[[AsyncClient], Awaitable[None]]) -> None:
        """Calls a function that closes the client, and then ends the thread."""
        self.check_can_wait_for_handlers()
        try:
            self.call(function)
        except HoldfastError as error:
            if error.code != Code.CLOSED:  # another thread may have closed the client
                raise
        finally:
            # After an interruption the shutdown continues, and atexit waits for it.
            if self.client._closing and self.client._closing.done():
                _running.discard(self)
                call_on_loop(self._loop, self._should_exit.set)
                self._exited.wait(LIVENESS_CHECK_SECS)

    def _check_thread(self) -> None:
        if self.identity != process_identity():
            raise UsageError("this consumer runs in the parent process: start consumers after the fork")
        if running_loop() is self._loop:
            raise UsageError(
                "a blocking call of holdfast.Client from an async handler or a callback would deadlock, because it "
                "runs on the client's own event loop: use a plain def handler, or use holdfast.AsyncClient"
            )

    def _main(self) -> None:
        with self.busy, asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            while not self._should_exit.is_set():
                # asyncio stops the loop if a task of a handler or a callback raises one of these exceptions.
                try:
                    runner.run(self._should_exit.wait())
                except (SystemExit, KeyboardInterrupt):
                    logger.exception("a task or a callback cannot end the process: call client.stop() instead")
        self._exited.set()


@atexit.register
def _close_at_exit() -> None:
    own = [background for background in list(_running) if background.identity == process_identity()]
    for background in own:
        background.client.stop()  # the grace periods of all clients elapse concurrently
    for background in own:
        try:
            background.finish(AsyncClient.close)
        except HoldfastError as error:
            logger.error("closing the client at exit failed: %s", error)


def _pause_for_fork() -> None:
    own = [background for background in list(_running) if background.identity == process_identity()]
    _forking.paused = [background for background in own if background.busy.acquire(timeout=FORK_WAIT_SECS)]


def _resume_in_parent() -> None:
    for background in vars(_forking).pop("paused", []):
        background.busy.release()


def _count_fork() -> None:
    global _fork_count
    _fork_count += 1


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_pause_for_fork, after_in_parent=_resume_in_parent, after_in_child=_count_fork)
