"""Keeps a role (a publisher, a consumer session or a control connection) logged in.

A Reconnector opens a Connection, logs in and hands the connection to the role. When the connection ends, it tries the
next address with exponential backoff, until the role stops it or an error occurs that a new connection cannot cure.
"""

import asyncio
import contextvars
import logging
import math
import os
import random
import socket
import time
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol
from urllib.parse import quote

from ._batch import Frame, to_json
from ._connection import Connection
from ._errors import Code, HoldfastError
from ._gevent import call_application
from ._logging import logger
from ._options import VERSION, Event, Options
from ._threads import resolve
from ._tls import Tls

if TYPE_CHECKING:
    from ._control import ControlConnection

CONTROL_PATH = "$control"
MODE: Frame = {"queuetype": "distribute", "extended": True, "batch": True}  # in the login of a publisher or consumer
MAX_CONTROL_CONNECTIONS = 8  # without a limit, a burst of calls would exhaust the file descriptors or time out
MAX_DIALS = 32  # thousands of simultaneous TLS handshakes would each exceed their timeout, and be repeated without end
IDLE_HEARTBEATS = 15  # a publisher or control connection is closed after this many idle heartbeat intervals
MIN_BACKOFF_SECS = 0.1
MAX_BACKOFF_SECS = 3.0
RESUME_BACKOFF_SECS = 0.5  # the delay after a refused resume is short, because the refusal shows that the node is up
STABLE_SECS = 5  # a connection that lasted this long resets the backoff
TOPIC_PREFIX = "topics/"  # distinguishes a topic from a queue with the same name
WARN_AFTER_SECS = 5  # failed connection attempts are logged as a warning when they have lasted this long
WARNING_INTERVAL_SECS = 60
DECLARE_PROPAGATION_SECS = 5  # the time that another node may need to learn of a declared queue
# A node that is catching up may not know a queue yet, and one node may have a wrong certificate. These errors are
# therefore permanent only after several attempts have reported them.
MIN_REPORTS = 3
CANNOT_RESUME = 109
INVALID_CAPACITY = 300
TOO_MANY_CONNECTIONS = 620
SERVER_FAILURES = {*range(500, 506), 508, 643, 644, *range(960, 1000)}
TRANSIENT_CODES = {CANNOT_RESUME, *SERVER_FAILURES, TOO_MANY_CONNECTIONS, Code.QUOTA_CONNECTIONS, Code.CONNECTION}


class DialLimit(asyncio.Semaphore):
    """Gives out turns in order. A turn lasts from the start of a connection until its login has succeeded or failed."""

    def __init__(self) -> None:
        super().__init__(MAX_DIALS)
        self.logged_in_at = -math.inf  # the event loop's time of the last successful login


class Cluster:
    """The state that all connections of one client in one process share."""

    def __init__(self, options: Options) -> None:
        self.options = options
        access = options.access()
        self.urls = access.urls
        self.tls = Tls(access.ca)
        self.has_connected = False
        # Selects the address at which a new Reconnector starts. Each successful login updates it, so that a dead node
        # delays only one connection.
        self.first_attempt = random.SystemRandom().randrange(2**16)
        self.declared_at: dict[str, float] = {}  # time.monotonic() by queue name, for the recent declarations
        self.on_connection_quota: Callable[[], None] = lambda: None
        self.on_publisher_login: Callable[[], None] = lambda: None
        # Consumers have their own limit, so that no session expires behind a burst of publishers.
        self.publisher_dials, self.consumer_dials = DialLimit(), DialLimit()
        self.control_slots = asyncio.Semaphore(MAX_CONTROL_CONNECTIONS)
        self.control_replied_at = -math.inf  # time.monotonic() of the last reply on any control connection
        self.idle_controls: list[ControlConnection] = []
        self.keeps_controls_from = -math.inf  # before this time.monotonic(), a control connection is used only once
        self.key_id, _, secret = access.key.partition(":")
        self.credentials = {
            "username": self.key_id,
            "password": secret,
            "clientname": options.name or f"{socket.gethostname()}:{os.getpid()}",
            "clientlibrary": f"holdfast-python/{VERSION}",
        }

    def note_declared(self, name: str) -> None:
        now = time.monotonic()
        self.declared_at = {other: at for other, at in self.declared_at.items() if now < at + DECLARE_PROPAGATION_SECS}
        self.declared_at[name] = now

    def emit(self, event: Event) -> None:
        if self.options.on_event:
            # The call is deferred, so that the callback can raise an exception or call the library.
            asyncio.get_running_loop().call_soon(call_application, partial(self.options.on_event, event))


class Role(Protocol):
    def login(self) -> Frame:
        """Returns the fields of the login request other than the credentials."""

    def logged_in(self, connection: Connection, reply: Frame) -> None:
        """Receives the connection after a successful login."""

    def lost(self, error: HoldfastError) -> None:
        """Is called when a connection or a connection attempt has ended."""


class Reconnector:
    """Connects to the named queue or topic, or to the control path if the name is None.

    The name of a topic starts with TOPIC_PREFIX.

    The result of the task `done` is the error that stopped the Reconnector, or None after a normal stop.
    """

    def __init__(self, cluster: Cluster, queue: str | None, role: Role, dials: DialLimit | None = None) -> None:
        self.last_reason = "no response"
        self._dials = dials
        self._is_queued = False  # True while it waits for a turn of _dials
        self._has_turn = False
        self._cluster = cluster
        self._kind = "topic" if queue and queue.startswith(TOPIC_PREFIX) else "queue"
        self._queue = queue and queue.removeprefix(TOPIC_PREFIX)
        self._role = role
        self._label = "the cluster" if queue is None else repr(self._queue)
        self._loop = asyncio.get_running_loop()
        self._attempt = 0  # selects the address
        self._connection: Connection | None = None
        self._outage_timer: asyncio.TimerHandle | None = None  # None while the role is logged in
        self._warn_at = self._loop.time() + WARN_AFTER_SECS
        self._has_warned = False
        self._missing_reports = 0
        self._certificate_reports = 0
        self._stopped: asyncio.Future[HoldfastError | None] = self._loop.create_future()
        # The empty context keeps the task from retaining the request or the span of the first caller.
        self.done = asyncio.create_task(self._run(), context=contextvars.Context())

    def stop(self, error: HoldfastError | None = None) -> None:
        resolve(self._stopped, error)
        if self._connection:
            self._connection.end(HoldfastError(Code.CLOSED, "the client closed the connection"))

    def is_behind_others(self) -> bool:
        """Returns True if the connection only waits for its turn behind others that succeed."""
        if not (self._dials and self._is_queued):
            return False
        return self._loop.time() < self._dials.logged_in_at + self._cluster.options.heartbeat

    async def wait_for(
        self, success: asyncio.Future[Any], action: str, on_cancel: Callable[[], None], spent: float = 0
    ) -> None:
        """Waits at most connect_timeout - spent until the future is done. Otherwise, stops and raises HoldfastError."""
        timeout = self._cluster.options.connect_timeout
        try:
            await asyncio.wait([success, self.done], timeout=timeout - spent, return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            on_cancel()
            raise
        if not success.done():
            self.stop(HoldfastError(Code.TIMEOUT, f"cannot {action} within {timeout:g} s: {self.last_reason}"))
            raise await self.done or HoldfastError(Code.CLOSED, "the client is closed")

    async def _run(self) -> HoldfastError | None:
        options, urls, backoff = self._cluster.options, self._cluster.urls, MIN_BACKOFF_SECS
        prefix = TOPIC_PREFIX if self._kind == "topic" else ""
        path = CONTROL_PATH if self._queue is None else prefix + quote(self._queue, safe="")
        while not self._stopped.done():
            if not self._outage_timer:
                self._outage_timer = self._loop.call_later(options.outage_timeout, self._on_outage_timeout)
            await self._take_turn()
            if self._stopped.done():
                break
            if not self._connection:
                self._attempt = self._cluster.first_attempt
            rounds, index = divmod(self._attempt, len(urls))
            began = self._loop.time()
            # A silent address is left early. The next attempt gets more time, in case the network is just slow.
            may_open_slowly = bool(self._connection and self._connection.has_open_timed_out)
            is_patient = bool(self._connection and self._connection.needs_patient_successor())
            connection = self._connection = Connection(urls[index], path, may_open_slowly, is_patient)
            error = self._explain(
                await connection.run(self._cluster.tls, options.heartbeat, rounds + index, self._log_in)
            )
            self._end_turn()
            self.last_reason = error.reason
            if not self._is_transient(error):
                self.stop(error)
            self._role.lost(error)
            if error.code == Code.QUOTA_CONNECTIONS:
                self._cluster.on_connection_quota()
            if not self._stopped.done():
                self._report_disconnection(connection, error)
            if connection.successes > 1 or self._loop.time() - began > STABLE_SECS:
                backoff = MIN_BACKOFF_SECS
            if error.code == CANNOT_RESUME:
                backoff = min(backoff, RESUME_BACKOFF_SECS)
            else:  # after a refused resume this node is up, whereas the next may be the silent one
                self._attempt += 1
            await asyncio.wait([self._stopped], timeout=random.SystemRandom().uniform(backoff / 2, backoff))
            backoff = min(2 * backoff, MAX_BACKOFF_SECS)
        self._end_turn()
        if self._outage_timer:
            self._outage_timer.cancel()
        return self._stopped.result()

    async def _take_turn(self) -> None:
        """Waits for a turn, or until the Reconnector is stopped."""
        if self._dials:
            turn: asyncio.Future[Any] = self._loop.create_task(self._dials.acquire(), eager_start=True)
            self._is_queued = not turn.done()
            if self._is_queued:
                await asyncio.wait([turn, self._stopped], return_when=asyncio.FIRST_COMPLETED)
            self._is_queued, self._has_turn = False, not turn.cancel()

    def _end_turn(self) -> None:
        if self._dials and self._has_turn:
            self._has_turn = False
            self._dials.release()

    def _is_transient(self, error: HoldfastError) -> bool:
        min_reports = max(MIN_REPORTS, len(self._cluster.urls))
        if error.code == Code.CERTIFICATE:
            self._certificate_reports += 1
            # A certificate that was valid earlier is probably being renewed.
            return self._cluster.has_connected or self._certificate_reports < min_reports
        if error.code == Code.NO_SUCH_QUEUE and self._queue:
            self._missing_reports += 1
            if self._missing_reports < min_reports:
                return True
            declared_at = self._cluster.declared_at.get(self._queue, -math.inf)
            return time.monotonic() < declared_at + DECLARE_PROPAGATION_SECS
        return error.code in TRANSIENT_CODES

    def _explain(self, error: HoldfastError) -> HoldfastError:
        """Adds context, such as the name of the queue or access key, and a remedy to the server's error."""
        key = f"the access key {self._cluster.key_id!r}"
        if error.code == Code.WRONG_LOGIN:
            reason = f"the server rejected {key}: it is unknown or has expired, or the secret is wrong"
        elif error.code == Code.NOT_PERMITTED and self._queue:
            reason = f"{key} is not permitted to use {self._label}: {error.reason}"
        elif error.code == Code.NO_SUCH_QUEUE and self._queue:
            declare = f"client.declare_{self._kind}({self._label})"
            reason = f"the {self._kind} {self._label} does not exist: create it with {declare}"
        elif error.code == INVALID_CAPACITY:
            reason = "concurrency (times max_size for batches) plus prefetch must not exceed 1024"
        else:
            return error
        return HoldfastError(error.code, reason)

    def _report_disconnection(self, connection: Connection, error: HoldfastError) -> None:
        self._cluster.emit(Event("disconnected", self._queue, connection.url, error))
        if connection.successes and not self._has_warned:
            self._warn_at = min(self._warn_at, self._loop.time())
        level = logging.DEBUG
        if self._loop.time() >= self._warn_at:
            level, self._has_warned = logging.WARNING, True
            self._warn_at = self._loop.time() + WARNING_INTERVAL_SECS
        logger.log(level, "no connection to %s, reconnecting: %s", self._label, error.reason)

    def _log_in(self) -> None:
        assert self._connection
        login = {**self._cluster.credentials, **(MODE if self._queue else {}), **self._role.login()}
        self._connection.request(to_json(login), self._on_login_reply)

    def _on_login_reply(self, reply: Frame) -> None:
        assert self._connection and self._outage_timer
        if "code" in reply:
            self._connection.end(HoldfastError(reply["code"], reply["reason"]))
            return
        if self._queue and not reply.get("batch"):
            self._connection.end(HoldfastError(Code.INVALID, f"{self._connection.url} does not support batches"))
            return
        self._end_turn()
        if self._dials:
            self._dials.logged_in_at = self._loop.time()
        self._outage_timer.cancel()
        self._outage_timer = None
        self._missing_reports = 0
        self._cluster.has_connected = True
        self._cluster.first_attempt = self._attempt
        level = logging.INFO if self._has_warned else logging.DEBUG
        logger.log(level, "connected to %s through %s", self._label, self._connection.url)
        if self._queue is not None:
            self._cluster.emit(Event("connected", self._queue, self._connection.url))
        self._role.logged_in(self._connection, reply)

    def _on_outage_timeout(self) -> None:
        timeout = self._cluster.options.outage_timeout
        self.stop(HoldfastError(Code.TIMEOUT, f"no connection to {self._label} for {timeout:g} s: {self.last_reason}"))
