"""Turns SIGINT and SIGTERM into a graceful shutdown while run() is active.

The handlers are installed with signal.signal(), also for asyncio. An event loop's add_signal_handler() reports signals
through a socket that child processes inherit, so a signal to a child would stop the parent.
"""

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

_previous: dict[int, Any] = {}  # the replaced handlers by signal number


def _restore() -> None:
    for number, handler in list(_previous.items()):
        signal.signal(number, signal.SIG_DFL if handler is None else handler)
    _previous.clear()


if hasattr(os, "register_at_fork"):
    # A process that a handler forks has no consumers, so it must remain possible to terminate it.
    os.register_at_fork(after_in_child=_restore)


@contextmanager
def stop_on_signals(stop: Callable[[bool], None]) -> Iterator[None]:
    """Calls stop(False) at the first signal and stop(True) at the second. A third signal has its previous effect.

    Does nothing outside the main thread, or if another call is active.
    """
    if threading.current_thread() is not threading.main_thread() or _previous:
        yield
        return
    count = 0

    def on_signal(number: int, frame: object) -> None:
        nonlocal count
        count += 1
        if count > 1:
            _restore()
        stop(count > 1)

    try:
        for number in (signal.SIGINT, signal.SIGTERM):
            _previous[number] = signal.signal(number, on_signal)
        yield
    finally:
        _restore()
