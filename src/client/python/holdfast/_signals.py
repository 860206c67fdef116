"""Turns SIGINT and SIGTERM into a graceful shutdown, from the first consume() until the end of run().

Before run(), the library cannot know whether the program will call it. A signal then stops the consumers and is held.
If run() follows, it takes the signal over. Otherwise the signal is repeated, and has its usual effect.

The handlers are installed with signal.signal(), also for asyncio. An event loop's add_signal_handler() reports signals
through a socket that child processes inherit, so a signal to a child would stop the parent.
"""

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any
from weakref import WeakSet

from ._gevent import original, start_os_thread

if TYPE_CHECKING:
    from ._async import AsyncClient

HOLD_SECS = 2  # the time that a program gets to reach run() after a held signal has stopped its consumers
DEFAULT_HANDLERS = {signal.SIGINT: signal.default_int_handler, signal.SIGTERM: signal.SIG_DFL}

_replaced: dict[int, tuple[Any, Any]] = {}  # the previous handler and the library's handler, by signal number
_is_in_run = False
_clients: "WeakSet[AsyncClient]" = WeakSet()  # the clients whose consumers a signal before run() stops
_held: int | None = None


def _install(number: signal.Signals, handler: Callable[[int, Any], None]) -> None:
    previous = signal.signal(number, handler)
    _replaced[number] = DEFAULT_HANDLERS[number] if previous is _on_signal_before_run else previous, handler


def _restore() -> None:
    """Removes the library's handlers, unless the application has replaced them, and forgets a held signal."""
    global _held, _is_in_run
    for number, (previous, own) in list(_replaced.items()):
        if signal.getsignal(number) is own:
            signal.signal(number, signal.SIG_DFL if previous is None else previous)
    _replaced.clear()
    _held, _is_in_run = None, False


def _reset_in_child() -> None:
    """A process that a handler forks has no consumers, so it must remain possible to terminate it."""
    _restore()
    _clients.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_reset_in_child)


def _may_install() -> bool:
    return threading.current_thread() is threading.main_thread() and not _is_in_run


def hold_signals(client: "AsyncClient") -> None:
    """Makes a signal before run() stop the client's consumers. Leaves the application's own signal handlers alone.

    Does nothing outside the main thread.
    """
    if _may_install():
        _clients.add(client)
        for number, default in DEFAULT_HANDLERS.items():
            if signal.getsignal(number) is default:
                _install(number, _on_signal_before_run)


def is_signal_held() -> bool:
    return _held is not None


def _consuming_clients() -> "list[AsyncClient]":
    """Returns the clients that may have running handlers. A consumer that still waits for the cluster has none."""
    return [client for client in list(_clients) if any(each.started.done() for each in list(client._dispatchers))]


def _on_signal_before_run(number: int, frame: Any) -> None:
    global _held
    if _held is None and (consuming := _consuming_clients()):
        _held = number
        for client in consuming:
            client._stop_consumers_soon()
        with suppress(RuntimeError):  # an error must not escape from a signal handler
            start_os_thread(_repeat_held_signal, "holdfast-signal")
        return
    is_installed = signal.getsignal(number) is _on_signal_before_run  # otherwise another handler has called this one
    _restore()
    if number == signal.SIGINT:
        signal.default_int_handler(number, frame)
    elif is_installed:
        signal.signal(number, signal.SIG_DFL)
        signal.raise_signal(number)


def _repeat_held_signal() -> None:
    """Waits until the consumers have ended, and then repeats the held signal unless run() takes it over in time.

    It has its own thread, because the program may close the client and its event loop, and continue.
    """
    idle_secs = 0.0
    while (number := _held) is not None:
        if not _consuming_clients():
            if idle_secs >= HOLD_SECS:
                os.kill(os.getpid(), number)  # only the main thread can restore the previous handler
                return
            idle_secs += 0.1
        original("time", "sleep")(0.1)


@contextmanager
def stop_on_signals(stop: Callable[[bool], None], is_enabled: bool) -> Iterator[None]:
    """Calls stop(False) at the first signal and stop(True) at the second. A third signal has its previous effect.

    A held signal counts as the first, even if is_enabled is False. Does nothing outside the main thread, or if another
    call is active.
    """
    global _held, _is_in_run
    if not _may_install():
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
        _is_in_run = True
        for number in DEFAULT_HANDLERS if is_enabled else ():
            _install(number, on_signal)
        held, _held = _held, None
        if held is not None:
            on_signal(held, None)
        if not is_enabled:
            _restore()
        yield
    finally:
        if is_enabled:
            _restore()
