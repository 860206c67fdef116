"""Requests on the control connection, which belongs to no queue.

Each request opens its own connection, so a process that forks its workers after it has declared its queues has no
connection open. All requests are idempotent, so they are repeated after a transient failure.
"""

import asyncio
import time
from collections.abc import Mapping

from ._batch import Frame, to_json
from ._connection import Connection
from ._errors import Code, HoldfastError, check
from ._options import logger
from ._reconnector import TRANSIENT_CODES, Cluster, Reconnector
from ._threads import resolve

MAX_REQUEST_BYTES = 16 * 1024  # the server closes a control connection at a longer message

Setting = int | str


class _Request:
    """The Reconnector callbacks that log in and send one request.

    Without a request, the login's reply is the result.
    """

    def __init__(self, text: str) -> None:
        self.reply: asyncio.Future[Frame] = asyncio.Future()
        self._text = text

    def login(self) -> Frame:
        return {}

    def logged_in(self, connection: Connection, reply: Frame) -> None:
        def on_reply(reply: Frame) -> None:
            if reply.get("code") in TRANSIENT_CODES:
                connection.end(HoldfastError(reply["code"], reply["reason"]))
            else:
                resolve(self.reply, reply)

        if self._text:
            connection.request(self._text, on_reply)
        else:
            resolve(self.reply, reply)

    def lost(self, error: HoldfastError) -> None:
        pass


async def request(cluster: Cluster, action: str, frame: Frame | None = None) -> Frame:
    """Sends the request and returns its result. action describes the request in error messages."""
    try:
        text = to_json(frame) if frame else ""
        size = len(text.encode())
    except (TypeError, ValueError) as cause:
        raise HoldfastError(Code.INVALID, f"cannot {action}: {cause}") from cause
    if size > MAX_REQUEST_BYTES:
        raise HoldfastError(Code.TOO_LARGE, f"cannot {action}: the request has {size} bytes, but the limit is 16 KiB")
    role = _Request(text)
    called_at, timeout = time.monotonic(), cluster.options.connect_timeout
    async with cluster.control_slots:
        # The wait for a slot counts only while no request gets a reply.
        spent = time.monotonic() - max(called_at, cluster.control_replied_at)
        check(spent < timeout, f"cannot {action} within {timeout:g} s: no response", Code.TIMEOUT)
        reconnector = Reconnector(cluster, None, role)
        await reconnector.wait_for(role.reply, action, reconnector.stop, spent)
        cluster.control_replied_at = time.monotonic()
        reconnector.stop()
        await reconnector.done
    reply = role.reply.result()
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
