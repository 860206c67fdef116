"""One WebSocket connection: dialing, matching replies to requests, and heartbeats."""

import asyncio
import json
import os
import socket
import ssl
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import closing
from functools import partial
from typing import Any, TypeVar, cast
from urllib.parse import urlsplit
from weakref import WeakSet

from websockets.client import ClientProtocol
from websockets.exceptions import InvalidStatus
from websockets.frames import Close, Opcode
from websockets.frames import Frame as Fragment
from websockets.protocol import State
from websockets.uri import parse_uri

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
READ_BYTES = 64 * 1024
DATA_OPCODES = (Opcode.BINARY, Opcode.TEXT, Opcode.CONT)
FRAME_LOGGER = Logger("websockets.client")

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


def _translate_error(url: str, error: BaseException | None) -> HoldfastError:
    if isinstance(error, ssl.SSLCertVerificationError):
        return HoldfastError(Code.CERTIFICATE, f"{url}: {error.verify_message} (check the ca option or HOLDFAST_CA)")
    if isinstance(error, InvalidStatus) and error.response.status_code == 400:
        return HoldfastError(Code.NO_SUCH_QUEUE, f"{url}: the server rejected the request with HTTP status 400")
    return HoldfastError(Code.CONNECTION, f"{url}: {str(error or '') or 'the connection was closed'}")


class Connection(asyncio.BufferedProtocol):
    """A connection that is used once. run() opens it and returns when it has ended.

    websockets only encodes and parses the frames. Its own connections would add a task and several iterations of the
    event loop to each message, and report neither unsolicited pongs nor parts of a message.
    """

    def __init__(self, url: str, path: str, may_open_slowly: bool, is_patient: bool) -> None:
        self.url = url
        self.has_open_timed_out = False
        self._was_left_early = False
        self.successes = 0  # the number of successful replies
        self.on_push: Callable[[Frame], None] = lambda frame: None
        self.after_read: Callable[[], None] = lambda: None  # runs after the callbacks of all messages of one read
        # This callback adds the requests that have accumulated. It runs after wake_writer(), when the socket has space.
        self.before_write: Callable[[], None] = lambda: None
        self._path = path
        self._loop = asyncio.get_running_loop()
        self._on_replies: deque[Callable[[Any], None]] = deque()  # callbacks, in request order
        self._transport: asyncio.Transport | None = None
        self._websocket: ClientProtocol  # set before the transport
        self._on_upgrade: Callable[[], None] = lambda: None
        self._input = memoryview(bytearray(READ_BYTES))
        self._fragments: list[Fragment] = []  # the frames of an incomplete message
        self._is_writer_awake = False  # before_write is scheduled, or waits for resume_writing()
        self._is_congested = False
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
        self._send(self._websocket.send_text, text.encode())

    def request_batch(self, batch: bytes, items: Sequence[T], on_outcome: Callable[[T, Frame], None]) -> None:
        """Sends a batch that has one entry for each item, and calls on_outcome for each item in order."""

        def on_reply(reply: list[Frame] | Frame) -> None:
            # If the batch fails as a whole, the reply is one JSON failure instead of a list.
            for item, outcome in zip(items, reply if isinstance(reply, list) else [reply] * len(items), strict=True):
                on_outcome(item, outcome)

        self._on_replies.append(on_reply)
        self._send(self._websocket.send_binary, batch)

    def wake_writer(self) -> None:
        if not self._is_writer_awake:
            self._is_writer_awake = True
            self._loop.call_soon(self._run_writer)

    def keep_alive(self, consumer_timeout: float) -> None:
        """Starts to send pings often enough to prevent the queue's consumer timeout.

        A consumer_timeout of 0 means that the queue has none.
        """
        self._ping_if_silent(min(consumer_timeout / 3 or MAX_SEND_INTERVAL_SECS, MAX_SEND_INTERVAL_SECS))

    def end(self, error: HoldfastError) -> None:
        resolve(self._ended, error)

    async def run(self, tls: Tls, heartbeat: float, rotation: int, on_open: Callable[[], None]) -> HoldfastError:
        """Opens the connection, and returns the error with which it ends."""
        opener = asyncio.create_task(self._open(tls, rotation, on_open))
        try:
            while not (await asyncio.wait([self._ended], timeout=heartbeat / TICKS_PER_HEARTBEAT))[0]:
                self._check_silence()
            return self._ended.result()
        finally:
            self._fail(None)  # for a cancelled call
            if self._keepalive:
                self._keepalive.cancel()
            if self._transport:
                self._transport.abort()
            opener.cancel()
            await asyncio.wait([opener])

    def needs_patient_successor(self) -> bool:
        """If a connection is left early before it has served a request, the network may just be slow."""
        return self.successes <= 1 and (self._is_patient or self._was_left_early)

    # --- Callbacks of the transport ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        if self._ended.done():
            self._transport.abort()
        else:
            self._websocket.send_request(self._websocket.connect())
            self._write()

    def connection_lost(self, exc: Exception | None) -> None:
        self._fail(None)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._input

    def buffer_updated(self, nbytes: int) -> None:
        self._silent_ticks = self._waiting_ticks = 0
        try:
            self._websocket.receive_data(self._input[:nbytes].tobytes())
            for event in self._websocket.events_received():
                if self._ended.done():
                    return
                if isinstance(event, Fragment):
                    self._on_fragment(event)
                elif not self._websocket.handshake_exc:
                    self._on_upgrade()
            if self._websocket.handshake_exc or self._websocket.close_expected():
                self._fail(self._websocket.handshake_exc)
            self.after_read()
        except Exception as error:
            self._fail(error)

    def pause_writing(self) -> None:
        self._is_congested = True

    def resume_writing(self) -> None:
        self._is_congested = False
        self._loop.call_soon(self._run_writer)

    # --- Helpers ---

    def _fail(self, error: BaseException | None) -> None:
        self.end(_translate_error(self.url, error))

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
            self._send(self._websocket.send_ping, b"")

    def _ping_if_silent(self, interval: float) -> None:
        if self._loop.time() >= self._last_sent + interval:
            self._send(self._websocket.send_ping, b"")
        self._keepalive = self._loop.call_at(self._last_sent + interval, self._ping_if_silent, interval)

    async def _open(self, tls: Tls, rotation: int, on_open: Callable[[], None]) -> None:
        def on_upgrade() -> None:
            assert self._transport
            tls.save(self._transport.get_extra_info("ssl_object"))
            self._is_open = True
            on_open()

        self._on_upgrade = on_upgrade
        try:
            self._websocket = ClientProtocol(parse_uri(f"{self.url}/{self._path}"), max_size=None, logger=FRAME_LOGGER)
            sock, host = await _dial(self.url, rotation), urlsplit(self.url).hostname
            await self._loop.create_connection(lambda: self, sock=sock, ssl=tls.context, server_hostname=host)
        except Exception as error:
            self._fail(error)

    def _run_writer(self) -> None:
        if not self._is_congested and not self._ended.done():
            self._is_writer_awake = False
            self.before_write()

    def _send(self, encode: Callable[[bytes], None], payload: bytes) -> None:
        self._last_sent = self._loop.time()
        if not self._ended.done() and self._websocket.state is State.OPEN:
            encode(payload)
            self._write()

    def _write(self) -> None:
        assert self._transport
        if not self._transport.is_closing():  # asyncio logs a warning for each write to a closed socket
            self._transport.writelines(self._websocket.data_to_send())

    def _on_fragment(self, fragment: Fragment) -> None:
        if fragment.opcode in DATA_OPCODES:
            self._fragments.append(fragment)
            if fragment.fin:
                parts, self._fragments = self._fragments, []
                self._receive(parts[0].opcode is Opcode.BINARY, b"".join([part.data for part in parts]))
        elif fragment.opcode is Opcode.PING:
            self._write()  # websockets has prepared the pong
        elif fragment.opcode is Opcode.CLOSE:
            self._write()
            if Close.parse(fragment.data).code == CLOSE_CODE_TOO_LARGE:
                reason = "the server closed the connection for an oversized request"
                self.end(HoldfastError(Code.TOO_LARGE, f"{self.url}: {reason}"))
            self._fail(None)

    def _receive(self, is_binary: bool, message: bytes) -> None:
        if is_binary:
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
