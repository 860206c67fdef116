"""One WebSocket connection: dialing, matching replies to requests, and heartbeats."""

import asyncio
import json
import os
import socket
import ssl
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Any, TypeVar
from urllib.parse import urlsplit
from weakref import WeakSet

from websockets import ConnectionClosed, InvalidStatus, WebSocketException, connect

from ._batch import DELIVERIES, Frame, decode_batch
from ._errors import Code, HoldfastError
from ._gevent import original
from ._logging import Logger
from ._threads import ThreadPool, resolve
from ._tls import Tls

# Silence is counted in ticks instead of elapsed time, which avoids a false timeout after a handler has blocked the event
# loop.
TICKS_PER_HEARTBEAT = 5
MAX_SILENT_TICKS = 3 * TICKS_PER_HEARTBEAT
PING_AT_WAITING_TICK = 3
MAX_SEND_INTERVAL_SECS = 5.0
CLOSE_CODE_TOO_LARGE = 1009
DISABLED_FEATURES = ("compression", "max_size", "open_timeout", "ping_interval")
SETTINGS: dict[str, Any] = {**dict.fromkeys(DISABLED_FEATURES), "logger": Logger("websockets.client")}

T = TypeVar("T")

_sockets: WeakSet[socket.socket] = WeakSet()


def _release_inherited_sockets() -> None:
    """Drops a child process's references to the connections of its parent.

    Otherwise the child would keep those connections open after the parent's death, and the server would not requeue the
    parent's messages. Each descriptor is redirected to /dev/null instead of closed, because a socket object still owns
    its number.
    """
    inherited = [sock for sock in _sockets if sock.fileno() >= 0]
    _sockets.clear()
    if inherited:
        with open(os.devnull, "rb") as null:
            for sock in inherited:
                os.dup2(null.fileno(), sock.fileno(), inheritable=False)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_release_inherited_sockets)


async def _look_up(host: str | None, port: int) -> list[Any]:
    look_up = partial(original("socket", "getaddrinfo"), host, port, type=socket.SOCK_STREAM)
    with closing(ThreadPool("holdfast-dns")) as pool:
        addresses, error = await pool.run(look_up)
    if error:
        raise error
    return list(addresses)


async def _dial(url: str, rotation: int) -> socket.socket:
    """Connects to the URL's host.

    One name may resolve to several nodes, and `rotation` selects the address to try first.
    """
    parts = urlsplit(url)
    found = deque(sorted(await _look_up(parts.hostname, parts.port or 443)))
    found.rotate(rotation)
    failure = OSError("the host name has no address")
    for family, kind, protocol, _, address in found:
        try:
            with original("socket", "socket")(family, kind, protocol) as attempt:
                _sockets.add(attempt)
                attempt.setblocking(False)
                await asyncio.get_running_loop().sock_connect(attempt, address)
                connected: socket.socket = attempt.dup()
                _sockets.add(connected)
                return connected
        except OSError as error:
            failure = error
    raise failure


def _translate_error(url: str, error: Exception) -> HoldfastError:
    if isinstance(error, ssl.SSLCertVerificationError):
        return HoldfastError(Code.CERTIFICATE, f"{url}: {error.verify_message} (check the ca option or HOLDFAST_CA)")
    if isinstance(error, InvalidStatus) and error.response.status_code == 400:
        return HoldfastError(Code.NO_SUCH_QUEUE, f"{url}: the server rejected the request with HTTP status 400")
    if isinstance(error, ConnectionClosed):
        if error.rcvd and error.rcvd.code == CLOSE_CODE_TOO_LARGE:
            return HoldfastError(Code.TOO_LARGE, f"{url}: the server closed the connection for an oversized request")
        return HoldfastError(Code.CONNECTION, f"{url}: the connection was closed")
    return HoldfastError(Code.CONNECTION, f"{url}: {str(error) or 'the connection was closed'}")


class Connection:
    """A connection that is used once. run() opens it and returns when it has ended."""

    def __init__(self, url: str, path: str, may_open_slowly: bool, is_patient: bool) -> None:
        self.url = url
        self.has_open_timed_out = False
        self._was_left_early = False
        self.successes = 0  # the number of successful replies
        self.on_push: Callable[[Frame], None] = lambda frame: None
        # This callback adds the requests that have accumulated. It runs before each write and after wake_writer().
        self.before_write: Callable[[], None] = lambda: None
        self._path = path
        self._loop = asyncio.get_running_loop()
        self._on_replies: deque[Callable[[Any], None]] = deque()  # callbacks, in request order
        self._outgoing: deque[str | bytes | None] = deque()  # None is a ping
        self._has_output = asyncio.Event()
        self._may_open_slowly = may_open_slowly  # if False, opening has the same timeout as a request
        self._is_patient = is_patient  # if True, a request does not shorten the timeout
        self._is_open = False
        self._silent_ticks = 0  # the ticks since the last input
        self._waiting_ticks = 0  # those of them at which a request was pending
        self._last_sent = self._loop.time()
        self._keepalive: asyncio.TimerHandle | None = None
        self._ended: asyncio.Future[HoldfastError] = self._loop.create_future()

    def request(self, text: str, on_reply: Callable[[Frame], None] = lambda reply: None) -> None:
        """Sends a request. on_reply is not called if the connection ends before the reply arrives."""
        self._on_replies.append(on_reply)
        self._send(text)

    def request_batch(self, batch: bytes, items: Sequence[T], on_outcome: Callable[[T, Frame], None]) -> None:
        """Sends a batch that has one entry for each item, and calls on_outcome for each item in order."""

        def on_reply(reply: list[Frame] | Frame) -> None:
            # If the batch fails as a whole, the reply is one JSON failure instead of a list.
            for item, outcome in zip(items, reply if isinstance(reply, list) else [reply] * len(items), strict=True):
                on_outcome(item, outcome)

        self._on_replies.append(on_reply)
        self._send(batch)

    def wake_writer(self) -> None:
        self._has_output.set()

    def keep_alive(self, consumer_timeout: float) -> None:
        """Starts to send pings often enough to prevent the queue's consumer timeout.

        A consumer_timeout of 0 means that the queue has none.
        """
        self._ping_if_silent(min(consumer_timeout / 3 or MAX_SEND_INTERVAL_SECS, MAX_SEND_INTERVAL_SECS))

    def end(self, error: HoldfastError) -> None:
        resolve(self._ended, error)

    async def run(self, tls: Tls, heartbeat: float, rotation: int, on_open: Callable[[], None]) -> HoldfastError:
        """Opens the connection, and returns the error with which it ends."""
        reader = asyncio.create_task(self._read(tls, rotation, on_open))
        try:
            while not (await asyncio.wait([self._ended], timeout=heartbeat / TICKS_PER_HEARTBEAT))[0]:
                self._check_silence()
            return self._ended.result()
        finally:
            if self._keepalive:
                self._keepalive.cancel()
            reader.cancel()
            await asyncio.wait([reader])

    def needs_patient_successor(self) -> bool:
        """If a connection is left early before it has served a request, the network may just be slow."""
        return self.successes <= 1 and (self._is_patient or self._was_left_early)

    def _check_silence(self) -> None:
        self._silent_ticks += 1
        if not self._is_patient and (self._on_replies or not (self._is_open or self._may_open_slowly)):
            self._waiting_ticks += 1
        if self._silent_ticks > MAX_SILENT_TICKS or self._waiting_ticks > TICKS_PER_HEARTBEAT:
            self.has_open_timed_out = not self._is_open
            self._was_left_early = self._is_open and self._waiting_ticks > TICKS_PER_HEARTBEAT
            self.end(HoldfastError(Code.CONNECTION, f"{self.url}: heartbeat timeout"))
        elif self._is_open and (
            self._waiting_ticks == PING_AT_WAITING_TICK or self._silent_ticks % TICKS_PER_HEARTBEAT == 0
        ):
            self._send(None)

    def _end_silence(self) -> None:
        self._silent_ticks = self._waiting_ticks = 0

    def _watch_input(self, ws: Any) -> None:
        """Makes all input end the silence. websockets reports neither unsolicited pongs nor parts of a message."""
        parse = ws.data_received

        def data_received(data: bytes) -> None:
            self._end_silence()
            parse(data)

        ws.data_received = data_received
        ws.transport.set_protocol(ws)  # an event loop may have cached the method

    def _send(self, message: str | bytes | None) -> None:
        self._outgoing.append(message)
        self._has_output.set()

    def _ping_if_silent(self, interval: float) -> None:
        if self._loop.time() >= self._last_sent + interval:
            self._last_sent = self._loop.time()
            self._send(None)
        self._keepalive = self._loop.call_at(self._last_sent + interval, self._ping_if_silent, interval)

    async def _read(self, tls: Tls, rotation: int, on_open: Callable[[], None]) -> None:
        try:
            sock, host = await _dial(self.url, rotation), urlsplit(self.url).hostname
            ws = await connect(f"{self.url}/{self._path}", sock=sock, ssl=tls.context, server_hostname=host, **SETTINGS)
            writer = asyncio.create_task(self._write(ws))
            try:
                tls.save(ws.transport.get_extra_info("ssl_object"))
                self._is_open = True
                self._end_silence()
                self._watch_input(ws)
                on_open()
                while (message := await ws.recv()) and not self._ended.done():
                    self._receive(message)
            finally:
                writer.cancel()
                if not ws.transport.is_closing():
                    ws.transport.abort()
        except Exception as error:
            self.end(_translate_error(self.url, error))

    async def _write(self, ws: Any) -> None:
        with suppress(WebSocketException, OSError):  # the reader reports the error
            while True:
                self.before_write()
                if not self._outgoing:
                    self._has_output.clear()
                    await self._has_output.wait()
                    continue
                if message := self._outgoing.popleft():
                    await ws.send(message)
                    # Yield to the event loop. Otherwise a burst continues on a closed socket, and asyncio logs a
                    # warning for each write.
                    await asyncio.sleep(0)
                else:
                    (await ws.ping()).add_done_callback(self._pong)
                self._last_sent = self._loop.time()

    def _pong(self, pong: asyncio.Future[float]) -> None:
        if not pong.cancelled() and not pong.exception():
            self._end_silence()

    def _receive(self, message: str | bytes) -> None:
        self._waiting_ticks = 0  # the message may have been buffered for some ticks
        if isinstance(message, bytes):
            kind, entries = decode_batch(message)
            if kind == DELIVERIES:
                for entry in entries:
                    self.on_push(entry)
            else:
                self.successes += 1
                self._on_replies.popleft()(entries)
        elif "status" in (frame := json.loads(message)):
            self.successes += "code" not in frame
            self._on_replies.popleft()(frame)
        else:
            self.on_push(frame)
