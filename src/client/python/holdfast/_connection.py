"""A Connection is one WebSocket. A Reconnector opens a new Connection whenever the previous one ends."""

import asyncio
import json
import random
import socket
import ssl
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from enum import IntEnum
from typing import Any, Literal, Protocol
from urllib.parse import urlsplit

import websockets


class Code(IntEnum):
    WRONG_LOGIN = 107
    QUEUE_FULL = 210
    QUEUE_MEMORY_FULL = 211
    NO_SUCH_QUEUE = 600
    TOO_LARGE = 605
    INVALID = 901
    CLOSED = 902
    TIMEOUT = 903
    CERTIFICATE = 904
    UNCERTAIN = 905
    CONNECTION = 906


class HoldfastError(Exception):
    """A library or server error. code is a value of Code, or another from FAILURE CODES in holdfast-protocol(7)."""

    def __init__(self, code: int, reason: str) -> None:
        super().__init__(code, reason)
        self.code = code
        self.reason = reason

    def __str__(self) -> str:
        return f"{self.reason} (code {self.code})"


def check(condition: object, reason: str, code: Code = Code.INVALID) -> None:
    if not condition:
        raise HoldfastError(code, reason)


MAX_IDLE_INTERVALS = 3
MIN_BACKOFF = 0.1
MAX_BACKOFF = 3.0
STABLE_SECS = 5
DISABLED_FEATURES: dict[str, Any] = {"compression": None, "max_size": None, "open_timeout": None, "ping_interval": None}
# The errors after which a new connection may succeed, such as a session that cannot be resumed, an oversize message or
# a busy server.
RETRYABLE = {109, *range(500, 506), 620, Code.TOO_LARGE, Code.CERTIFICATE, Code.CONNECTION}

Frame = dict[str, Any]
to_json = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode


@dataclass(frozen=True)
class Event:
    type: Literal["connected", "disconnected", "session-lost", "handler-failed"]
    url: str | None = None
    error: BaseException | None = None


@dataclass(frozen=True)
class Options:
    urls: list[str]
    tls: ssl.SSLContext
    listener: Callable[[Event], object] | None
    heartbeat: float
    outage_timeout: float
    close_timeout: float
    max_pending: int


async def dial(url: str, rotation: int) -> socket.socket:
    """Connects to the URL's host. One name may cover all nodes, so rotation selects the address to try first."""
    loop = asyncio.get_running_loop()
    parts = urlsplit(url)
    found = deque(sorted(await loop.getaddrinfo(parts.hostname, parts.port or 443, type=socket.SOCK_STREAM)))
    found.rotate(rotation)
    for family, kind, protocol, _, address in found:
        try:
            with socket.socket(family, kind, protocol) as attempt:
                attempt.setblocking(False)
                await loop.sock_connect(attempt, address)
                return attempt.dup()
        except OSError as error:
            failure = error
    raise failure


def translate_error(url: str, error: Exception) -> HoldfastError:
    if isinstance(error, ssl.SSLCertVerificationError):
        return HoldfastError(Code.CERTIFICATE, f"{url}: {error.verify_message} (check the ca option)")
    if getattr(getattr(error, "response", error), "status_code", None) == 400:  # moved in websockets 14
        return HoldfastError(Code.NO_SUCH_QUEUE, f"{url}: the queue does not exist")
    if isinstance(error, websockets.ConnectionClosed) and error.rcvd and error.rcvd.code == 1009:
        return HoldfastError(Code.TOO_LARGE, "the message is longer than the queue's max-ws-msg-len")
    cause = "" if isinstance(error, websockets.ConnectionClosed) else str(error)
    return HoldfastError(Code.CONNECTION, f"{url}: {cause or 'the connection was closed'}")


class Connection:
    def __init__(self, url: str) -> None:
        self.url = url
        self.replies = 0
        self.on_push: Callable[[Frame], None] = lambda frame: None
        self._on_replies: deque[Callable[[Frame], None]] = deque()  # callbacks, in request order
        self._outgoing: asyncio.Queue[str | None] = asyncio.Queue()  # None is a ping
        self._idle_intervals = 1  # heartbeat intervals without input, including the current interval
        self._ended: asyncio.Future[HoldfastError] = asyncio.Future()

    def request(self, text: str, on_reply: Callable[[Frame], None] = lambda reply: None) -> None:
        """Sends a request. on_reply is not called if the connection ends before the reply arrives."""
        self._on_replies.append(on_reply)
        self._outgoing.put_nowait(text)

    def end(self, error: HoldfastError) -> None:
        if not self._ended.done():
            self._ended.set_result(error)

    async def run(self, options: Options, rotation: int, on_open: Callable[[], None]) -> HoldfastError:
        reader = asyncio.create_task(self._read(options, rotation, on_open))
        try:
            # Counting intervals instead of elapsed time avoids a false timeout after a handler has blocked the event
            # loop.
            while not self._ended.done():
                await asyncio.wait([self._ended], timeout=options.heartbeat)
                self._idle_intervals += 1
                if self._idle_intervals > MAX_IDLE_INTERVALS:
                    self.end(HoldfastError(Code.CONNECTION, f"{self.url}: heartbeat timeout"))
                elif self._idle_intervals > 1:
                    self._outgoing.put_nowait(None)
            return self._ended.result()
        finally:
            reader.cancel()

    async def _read(self, options: Options, rotation: int, on_open: Callable[[], None]) -> None:
        try:
            sock, name = await dial(self.url, rotation), urlsplit(self.url).hostname
            ws = await websockets.connect(
                self.url, sock=sock, ssl=options.tls, server_hostname=name, **DISABLED_FEATURES
            )
            writer = asyncio.create_task(self._write(ws))
            try:
                self._idle_intervals = 0
                on_open()
                while (text := await ws.recv()) and not self._ended.done():
                    self._receive(json.loads(text))
            finally:
                writer.cancel()
                if not ws.transport.is_closing():
                    ws.transport.abort()
        except Exception as error:
            self.end(translate_error(self.url, error))

    async def _write(self, ws: Any) -> None:
        with suppress(websockets.WebSocketException, OSError):  # the reader reports the error
            while True:
                if text := await self._outgoing.get():
                    await ws.send(text)
                    # Yield to the event loop. Otherwise a burst continues on a closed socket, and asyncio logs a
                    # warning for each write.
                    await asyncio.sleep(0)
                else:
                    (await ws.ping()).add_done_callback(self._pong)

    def _pong(self, pong: asyncio.Future[float]) -> None:
        if not pong.cancelled() and not pong.exception():
            self._idle_intervals = 0

    def _receive(self, frame: Frame) -> None:
        self._idle_intervals = 0
        if "status" in frame:
            self.replies += 1
            self._on_replies.popleft()(frame)
        else:
            self.on_push(frame)


class Role(Protocol):
    def login(self) -> Frame: ...
    def logged_in(self, connection: Connection, reply: Frame) -> None: ...
    def lost(self, error: HoldfastError) -> None: ...


class Reconnector:
    """Maintains a logged-in connection for a role, and reconnects with exponential backoff.

    Without a role, it only checks that the queue is reachable and then stops.
    """

    def __init__(self, options: Options, role: Role | None = None) -> None:
        self._options = options
        self._role = role
        self._loop = asyncio.get_running_loop()
        self._connection = Connection(options.urls[0])
        self._outage = self._loop.call_later(options.outage_timeout, self._on_outage_timeout)
        self._last_reason = "no response"
        self._stopped: asyncio.Future[HoldfastError | None] = asyncio.Future()

    def stop(self, error: HoldfastError | None = None) -> None:
        if not self._stopped.done():
            self._stopped.set_result(error)
            self._connection.end(HoldfastError(Code.CLOSED, "closed"))

    def emit(self, event: Event) -> None:
        if self._options.listener:
            self._loop.call_soon(self._options.listener, event)  # deferred, so that it can raise or call the library

    async def run(self) -> HoldfastError | None:
        """Reconnects until stopped. Returns the error that caused the stop, or None after a normal stop."""
        backoff = MIN_BACKOFF
        attempt = random.randrange(2**16)
        while not self._stopped.done():
            if self._outage.cancelled():
                self._outage = self._loop.call_later(self._options.outage_timeout, self._on_outage_timeout)
            attempt += 1
            rounds, index = divmod(attempt, len(self._options.urls))
            began = self._loop.time()
            self._connection = Connection(self._options.urls[index])
            error = await self._connection.run(self._options, rounds + index, self._log_in)
            self._last_reason = error.reason
            if error.code not in RETRYABLE or (not self._role and error.code == Code.CERTIFICATE):
                self.stop(error)
            if self._role:
                self._role.lost(error)
            if not self._stopped.done():
                self.emit(Event("disconnected", self._connection.url, error))
            if self._connection.replies > 1 or self._loop.time() - began > STABLE_SECS:
                backoff = MIN_BACKOFF
            await asyncio.wait([self._stopped], timeout=random.uniform(backoff / 2, backoff))
            backoff = min(2 * backoff, MAX_BACKOFF)
        self._outage.cancel()
        return self._stopped.result()

    def _log_in(self) -> None:
        if self._role:
            self._connection.request(to_json(self._role.login()), self._logged_in)
        else:
            self.stop()

    def _logged_in(self, reply: Frame) -> None:
        if "code" in reply:
            self._connection.end(HoldfastError(reply["code"], reply["reason"]))
        elif self._role:
            self._outage.cancel()
            self.emit(Event("connected", self._connection.url))
            self._role.logged_in(self._connection, reply)

    def _on_outage_timeout(self) -> None:
        self.stop(HoldfastError(Code.TIMEOUT, f"timed out while connecting: {self._last_reason}"))
