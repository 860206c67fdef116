"""Lets the synchronous client run in a process that gevent has patched.

gevent turns threads into greenlets of one OS thread. asyncio records its running loop for each OS thread, so a loop in
a greenlet would make the whole application appear to be asynchronous, and Django would refuse its queries. These rules
keep the two apart:

- The client's event loop runs in an OS thread, and uses the sockets and locks that original() returns.
- The application's greenlets wait for that thread through new_event(), which lets the other greenlets continue.
- Plain handlers are greenlets of the application's thread, because gevent's sockets work in only one thread.
- The client's thread passes log records, events and finished spans to call_application(). Their receivers take gevent's
  locks, which can lose a wakeup if two OS threads contend for them.

gevent may patch the process after this module was imported, as with gunicorn --preload. Every function therefore checks
at each call. The library never imports gevent first.
"""

import contextvars
import importlib
import sys
import threading
from collections.abc import Callable
from contextlib import closing
from typing import Any, Protocol

from ._errors import UsageError

_application_hub: Any = None  # gevent's scheduler of the OS thread that runs the application's greenlets


def original(module: str, name: str) -> Any:
    """Returns an attribute of a standard module as it was before gevent patched it."""
    if _is_active():
        return sys.modules["gevent.monkey"].get_original(module, name)
    return getattr(sys.modules.get(module) or importlib.import_module(module), name)


def _is_active() -> bool:
    is_anything_patched = getattr(sys.modules.get("gevent.monkey"), "is_anything_patched", None)
    return bool(is_anything_patched and is_anything_patched())


def threads_are_greenlets() -> bool:
    return _is_active() and sys.modules["gevent.monkey"].is_module_patched("threading")


def note_application_thread() -> None:
    """Records the caller's OS thread for call_application(). The main thread takes precedence."""
    global _application_hub
    if threads_are_greenlets():
        hub = sys.modules["gevent"].get_hub()
        if hub.main_hub or _application_hub is None:
            _application_hub = hub


def is_outside_application() -> bool:
    """Returns True if the caller must not use gevent's locks, because it runs in another OS thread."""
    return _application_hub is not None and _application_hub.thread_ident != original("_thread", "get_ident")()


def call_application(function: Callable[[], object]) -> None:
    """Calls the function at once, or else soon in a greenlet of the application, with the caller's context."""
    if is_outside_application():
        _application_hub.loop.run_callback_threadsafe(
            sys.modules["gevent"].spawn, contextvars.copy_context().run, function
        )
    else:
        function()


def check_no_eventlet() -> None:
    patcher = sys.modules.get("eventlet.patcher")
    if patcher and any(patcher.is_monkey_patched(module) for module in ("thread", "socket", "select")):
        raise UsageError(
            "holdfast.Client cannot run in a process that eventlet has patched: use gevent or threads instead, "
            "for example gunicorn --worker-class gevent or --worker-class gthread"
        )


def start_os_thread(function: Callable[[], None], name: str) -> None:
    """Calls the function in a new daemon thread. Raises RuntimeError if the thread cannot be started."""
    if threads_are_greenlets():
        original("_thread", "start_new_thread")(function, ())
    else:
        threading.Thread(target=function, name=name, daemon=True).start()


class Spawner:
    """Starts greenlets in the OS thread that created it. Any thread may call its methods.

    Until close(), gevent knows that work can arrive, and so does not mistake a wait for a deadlock.
    """

    def __init__(self) -> None:
        self._gevent = sys.modules["gevent"]
        self._loop = self._gevent.get_hub().loop
        self._watcher = self._loop.async_()
        self._watcher.start(lambda: None)

    def spawn(self, function: Callable[[], object]) -> None:
        self._loop.run_callback_threadsafe(self._gevent.spawn, function)

    def close(self) -> None:
        self._loop.run_callback_threadsafe(self._watcher.close)


class Event(Protocol):
    def set(self) -> None:
        ...

    def wait(self, timeout: float | None = None) -> bool:
        ...


class _GreenletEvent:
    def __init__(self) -> None:
        self._is_set = False
        self._wakers: list[Callable[[], None]] = []

    def set(self) -> None:
        self._is_set = True
        for wake in self._wakers.copy():
            wake()

    def wait(self, timeout: float | None = None) -> bool:
        event = importlib.import_module("gevent.event").Event()
        with closing(Spawner()) as spawner:

            def wake() -> None:
                spawner.spawn(event.set)

            self._wakers.append(wake)
            try:
                return self._is_set or event.wait(timeout)
            finally:
                self._wakers.remove(wake)


class _LockEvent:
    """An event that is set once and has one waiter. It costs a fraction of threading.Event."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def set(self) -> None:
        self._lock.release()

    def wait(self, timeout: float | None = None) -> bool:
        return self._lock.acquire(timeout=-1 if timeout is None else timeout)


def new_single_event() -> Event:
    """Works like new_event(), but the event must be set only once, and only one wait succeeds."""
    return _GreenletEvent() if _is_active() else _LockEvent()


def new_event() -> Event:
    """Returns an event that the client's thread can set, and for which any thread or greenlet can wait."""
    return _GreenletEvent() if _is_active() else threading.Event()
