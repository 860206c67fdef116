"""Keeps every publish until it is answered, and sends the unanswered ones again, in order, after each login."""

import asyncio
import secrets
import time
from base64 import b64encode
from collections import OrderedDict
from dataclasses import dataclass
from functools import partial
from typing import Literal, TypedDict

from ._connection import Code, Connection, Frame, HoldfastError, Link, Options, check, to_json

# The range of a queue's max-ws-msg-len.
ALWAYS_FITS = 1024
NEVER_FITS_ABOVE = 1024 * 1024
# A repeated publish needs time to arrive, so the end of the dedup window is not used.
USABLE_WINDOW = 0.9
WIRE_NAMES = {"key": "publisherkey"}


class PublishOptions(TypedDict, total=False):
    key: str | None
    attributes: dict[str, str]
    traceparent: str | None
    delay: int
    ttl: int
    durability: Literal[0, 1, 2]
    priority: int
    dedupid: str
    kind: str
    topic: str


def encode(body: str | bytes, options: PublishOptions) -> str:
    unknown = options.keys() - PublishOptions.__optional_keys__
    check(not unknown, f"publish has no option {', '.join(unknown)}")
    check(isinstance(body, str | bytes), "the body must be str or bytes")
    frame: Frame = {"body": body} if isinstance(body, str) else {"body": b64encode(body).decode(), "type": 2}
    frame.update((WIRE_NAMES.get(name, name), value) for name, value in options.items() if value is not None)
    if traceparent := frame.pop("traceparent", None):
        frame["attributes"] = {**frame.get("attributes", {}), "traceparent": traceparent}
    if frame.get("durability") != 0:
        frame.setdefault("dedupid", secrets.token_hex(16))
    return to_json(frame)


@dataclass(eq=False)
class Entry:
    text: str
    size: int
    result: asyncio.Future[str]
    first_sent: float | None = None


class Publisher:
    def __init__(self, options: Options, login: Frame) -> None:
        self._options = options
        self._login = login
        self._link: Link | None = None
        self._connection: Connection | None = None
        self._pending: dict[Entry, None] = {}  # an ordered set, as is the next
        self._unsent: OrderedDict[Entry, None] = OrderedDict()
        self._finished = asyncio.Event()
        # The server closes the connection over an oversize message without saying which one it was. So nothing
        # is sent after a message that is longer than any that has fitted, until it is answered.
        self._fitted_size = ALWAYS_FITS
        self._on_trial: Entry | None = None

    def add(self, body: str | bytes, options: PublishOptions) -> asyncio.Future[str]:
        check(self._login, "there is no login for a publisher")
        try:
            text = encode(body, options)
            entry = Entry(text, len(text.encode()), asyncio.Future())
        except (TypeError, ValueError) as error:
            raise HoldfastError(Code.INVALID, str(error)) from error
        check(entry.size <= NEVER_FITS_ABOVE, "the message is longer than 1 MiB", Code.TOO_LARGE)
        entry.result.add_done_callback(lambda _: self._forget(entry))
        self._pending[entry] = self._unsent[entry] = None
        if not self._link:
            self._connection = Link(self._options, self)
            self._task = asyncio.create_task(self._run(self._link))
        self._send()
        return entry.result

    async def wait(self, *, for_all: bool) -> None:
        """Until all publishes are answered, or until there is room for one more."""
        while len(self._pending) >= (1 if for_all else self._options.max_pending):
            self._finished.clear()
            await self._finished.wait()

    async def stop(self) -> None:
        if self._link:
            self._link.stop()
            await self._task

    def login(self) -> Frame:
        return self._login

    def logged_in(self, connection: Connection, reply: Frame) -> None:
        self._connection = connection
        self._send()

    def lost(self, error: HoldfastError) -> None:
        if error.code == Code.TOO_LARGE:
            self._fitted_size = ALWAYS_FITS
            if self._on_trial:  # else the limit was lowered, and the next connection's trials will show to what
                self._fail(error, from_size=self._on_trial.size)
        self._connection = self._on_trial = None
        self._unsent = OrderedDict(self._pending)

    async def _run(self, link: Link) -> None:
        error = await link.run()
        self._connection = None  # the next publish tries anew
        self._fail(error or HoldfastError(Code.CLOSED, "closed before the message was confirmed"))

    def _send(self) -> None:
        while self._connection and self._unsent and not self._on_trial:
            if len(self._pending) - len(self._unsent) >= self._options.max_pending:
                return
            entry, _ = self._unsent.popitem(last=False)
            if entry.result.done():
                continue
            entry.first_sent = entry.first_sent or time.time()
            if time.time() - entry.first_sent > USABLE_WINDOW * self._options.dedup_window:
                reason = "the message may be stored or not: the outage was longer than the dedup window"
                entry.result.set_exception(HoldfastError(Code.UNCERTAIN, reason))
                continue
            if entry.size > self._fitted_size:
                self._on_trial = entry
            self._connection.request(entry.text, partial(self._answered, entry))

    def _answered(self, entry: Entry, reply: Frame) -> None:
        self._fitted_size = max(self._fitted_size, entry.size)
        if entry is self._on_trial:
            self._on_trial = None
        if entry.result.done():  # cancelled
            self._send()
        elif "code" in reply:
            entry.result.set_exception(HoldfastError(reply["code"], reply["reason"]))
        else:
            entry.result.set_result(reply["id"])

    def _fail(self, error: HoldfastError, from_size: int = 0) -> None:
        for entry in self._pending:
            if entry.size >= from_size and not entry.result.done():
                entry.result.set_exception(error)

    def _forget(self, entry: Entry) -> None:
        del self._pending[entry]
        self._unsent.pop(entry, None)
        self._finished.set()
        self._send()
