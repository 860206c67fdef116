"""Requests on control connections, which belong to no queue.

A connection runs one request at a time, and then stays open for the next one. All requests are idempotent, so they are
repeated after a transient failure.
"""

import asyncio
import contextvars
import time
from collections.abc import Mapping

from ._batch import Frame, to_json
from ._connection import Connection
from ._errors import Code, HoldfastError, check
from ._logging import logger
from ._reconnector import IDLE_HEARTBEATS, TRANSIENT_CODES, Cluster, Reconnector
from ._threads import resolve

MAX_REQUEST_BYTES = 16 * 1024  # the server closes a control connection at a longer message
QUOTA_PAUSE_SECS = 5  # this exceeds the longest back-off of a login that waits for the quota

Setting = int | str


class ControlConnection:
    """A control connection, which reconnects only while it has a request."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._text = ""
        self._reply: asyncio.Future[Frame] = asyncio.Future()
        self._connection: Connection | None = None  # set while logged in
        self._idle_timer: asyncio.TimerHandle | None = None  # set while in cluster.idle_controls
        self._reconnector = Reconnector(cluster, None, self)

    async def run(self, text: str, action: str, spent: float) -> Frame:
        """Returns the reply to the request, or that to the login if the text is empty."""
        self._end_idle()
        self._text, self._reply = text, asyncio.Future()
        if self._connection:
            self._send(self._connection)
        await self._reconnector.wait_for(self._reply, action, self._reconnector.stop, spent)
        reply, cluster = self._reply.result(), self._cluster
        cluster.control_replied_at = time.monotonic()
        if text and self._connection and cluster.control_replied_at >= cluster.keeps_controls_from:
            self._reconnector.last_reason = "no response"
            secs, loop = IDLE_HEARTBEATS * cluster.options.heartbeat, asyncio.get_running_loop()
            self._idle_timer = loop.call_later(secs, self.close, context=contextvars.Context())
            cluster.idle_controls.append(self)
        else:
            await self.close()
        return reply

    def close(self) -> asyncio.Future[HoldfastError | None]:
        """Returns a future that is done when the socket is closed."""
        self._end_idle()
        self._reconnector.stop()
        return self._reconnector.done

    def login(self) -> Frame:
        return {}

    def logged_in(self, connection: Connection, reply: Frame) -> None:
        self._connection = connection
        if self._text:
            self._send(connection)
        else:
            resolve(self._reply, reply)

    def lost(self, error: HoldfastError) -> None:
        self._connection = None
        if self._reply.done():
            self.close()

    def _send(self, connection: Connection) -> None:
        def on_reply(reply: Frame) -> None:
            if reply.get("code") in TRANSIENT_CODES:
                connection.end(HoldfastError(reply["code"], reply["reason"]))
            else:
                resolve(self._reply, reply)

        connection.request(self._text, on_reply)

    def _end_idle(self) -> None:
        if self._idle_timer:
            self._idle_timer.cancel()
            self._idle_timer = None
            self._cluster.idle_controls.remove(self)


def close_idle(cluster: Cluster, secs: float = QUOTA_PAUSE_SECS) -> list[asyncio.Future[HoldfastError | None]]:
    """Closes the idle connections, and keeps none for that time. Returns the results of ControlConnection.close()."""
    cluster.keeps_controls_from = max(cluster.keeps_controls_from, time.monotonic() + secs)
    return [connection.close() for connection in list(cluster.idle_controls)]


async def request(cluster: Cluster, action: str, frame: Frame | None = None) -> Frame:
    """Sends the request and returns its result. action describes the request in error messages."""
    try:
        text = to_json(frame) if frame else ""
        size = len(text.encode())
    except (TypeError, ValueError) as cause:
        raise HoldfastError(Code.INVALID, f"cannot {action}: {cause}") from cause
    if size > MAX_REQUEST_BYTES:
        raise HoldfastError(Code.TOO_LARGE, f"cannot {action}: the request has {size} bytes, but the limit is 16 KiB")
    called_at, timeout = time.monotonic(), cluster.options.connect_timeout
    async with cluster.control_slots:
        # The wait for a slot counts only while no request gets a reply.
        spent = time.monotonic() - max(called_at, cluster.control_replied_at)
        check(spent < timeout, f"cannot {action} within {timeout:g} s: no response", Code.TIMEOUT)
        # The most recently used connection goes first, so that the others reach their idle timeout.
        connection = cluster.idle_controls[-1] if text and cluster.idle_controls else ControlConnection(cluster)
        reply = await connection.run(text, action, spent)
    if "code" in reply:
        raise HoldfastError(reply["code"], f"cannot {action}: {reply['reason']}")
    return dict(reply.get("result", {}))


async def declare(cluster: Cluster, kind: str, name: str, settings: Mapping[str, Setting], **fields: object) -> None:
    """Creates the object if it is missing, and logs a warning if an existing object differs from the request.

    The fields are added to the request. A field "cmd" replaces the command "KIND declare".
    """
    frame = {
        "cmd": f"{kind} declare",
        "name": name,
        "settings": {setting.replace("_", "-"): value for setting, value in settings.items()},
        **{field.replace("_", "-"): value for field, value in fields.items() if value},
    }
    result = await request(cluster, f"declare the {kind} {name!r}", frame)
    cluster.note_declared(name)
    if differences := result.get("differences"):
        actual = ", ".join(f"{setting}={value}" for setting, value in differences.items())
        remedy = f"To change it, run holdfastctl {kind} set."
        logger.warning("the %s %r already exists with %s and was not changed. %s", kind, name, actual, remedy)
