"""Stores every publish until its reply arrives, and resends the unconfirmed publishes in order after each login.

The producer id and the sequence numbers let the server recognize a publish that it has already stored.
"""

import asyncio
from base64 import b64encode
from collections import OrderedDict
from dataclasses import dataclass
from functools import partial
from typing import Literal, TypedDict

from ._connection import Code, Connection, Frame, HoldfastError, Reconnector, Options, check, to_json

# The minimum and maximum of the queue setting max-ws-msg-len.
MIN_SIZE_LIMIT = 1024
MAX_SIZE_LIMIT = 1024 * 1024
# The number of publishes that the server remembers for each producer.
MAX_IN_FLIGHT = 4096
OUTCOME_FORGOTTEN = 219
UNCERTAIN_REASON = "the message may or may not be stored: the server can no longer check a retry"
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


def encode(body: str | bytes, options: PublishOptions, seq: int, replied_seq: int) -> str:
    unknown = options.keys() - PublishOptions.__optional_keys__
    check(not unknown, f"unknown publish option: {', '.join(unknown)}")
    check(isinstance(body, str | bytes), "the body must be str or bytes")
    frame: Frame = {"body": body} if isinstance(body, str) else {"body": b64encode(body).decode(), "type": 2}
    frame.update((WIRE_NAMES.get(name, name), value) for name, value in options.items() if value is not None)
    if traceparent := frame.pop("traceparent", None):
        frame["attributes"] = {**frame.get("attributes", {}), "traceparent": traceparent}
    if frame.get("durability") != 0:
        frame.update(producerseq=seq, producerack=replied_seq)
    return to_json(frame)


@dataclass(eq=False)
class Entry:
    text: str
    size: int
    result: asyncio.Future[str]
    seq: int
    is_durable: bool
    was_sent: bool = False


class Publisher:
    def __init__(self, options: Options, login: Frame) -> None:
        self._options = options
        self._login = login
        self._reconnector: Reconnector | None = None
        self._connection: Connection | None = None
        self._pending: dict[Entry, None] = {}  # _pending and _unsent are used as ordered sets
        self._unsent: OrderedDict[Entry, None] = OrderedDict()
        self._finished = asyncio.Event()
        self._producer_id = ""
        self._last_seq = 0
        self._replied_seq = 0  # no publish up to this sequence number is sent again
        # The server closes the connection on an oversize message without identifying the message. A message that is
        # larger than every message accepted so far is therefore a size probe: nothing is sent after it until its reply
        # arrives.
        self._max_accepted_size = MIN_SIZE_LIMIT
        self._size_probe: Entry | None = None

    def add(self, body: str | bytes, options: PublishOptions) -> asyncio.Future[str]:
        check(self._login, "login has no publisher credentials")
        self._last_seq += 1
        try:
            text = encode(body, options, self._last_seq, self._replied_seq)
            entry = Entry(text, len(text.encode()), asyncio.Future(), self._last_seq, options.get("durability") != 0)
        except (TypeError, ValueError) as error:
            raise HoldfastError(Code.INVALID, str(error)) from error
        check(entry.size <= MAX_SIZE_LIMIT, "the message is longer than 1 MiB", Code.TOO_LARGE)
        entry.result.add_done_callback(lambda _: self._forget(entry))
        self._pending[entry] = self._unsent[entry] = None
        if not self._reconnector:
            self._reconnector = Reconnector(self._options, self)
            self._task = asyncio.create_task(self._run(self._reconnector))
        self._send()
        return entry.result

    async def wait(self, *, for_all: bool) -> None:
        """Waits until all publishes are complete if for_all is set, or else until fewer than max_pending remain."""
        while len(self._pending) >= (1 if for_all else self._options.max_pending):
            self._finished.clear()
            await self._finished.wait()

    async def stop(self) -> None:
        if self._reconnector:
            self._reconnector.stop()
            await self._task

    def login(self) -> Frame:
        return {**self._login, "producerid": self._producer_id}

    def logged_in(self, connection: Connection, reply: Frame) -> None:
        if reply["producerid"] != self._producer_id:
            for entry in self._pending:
                if entry.was_sent and entry.is_durable and not entry.result.done():
                    entry.result.set_exception(HoldfastError(Code.UNCERTAIN, UNCERTAIN_REASON))
        self._producer_id = reply["producerid"]
        self._connection = connection
        self._send()

    def lost(self, error: HoldfastError) -> None:
        if error.code == Code.TOO_LARGE:
            self._max_accepted_size = MIN_SIZE_LIMIT
            # If no probe was pending, the limit has been lowered. Probes on the next connection will find the new
            # limit.
            if self._size_probe:
                self._fail(error, from_size=self._size_probe.size)
        self._connection = self._size_probe = None
        self._unsent = OrderedDict(self._pending)

    async def _run(self, reconnector: Reconnector) -> None:
        error = await reconnector.run()
        self._reconnector = None  # the next publish reconnects
        self._fail(error or HoldfastError(Code.CLOSED, "closed before the message was confirmed"))

    def _send(self) -> None:
        while self._connection and self._unsent and not self._size_probe:
            if len(self._pending) - len(self._unsent) >= min(self._options.max_pending, MAX_IN_FLIGHT):
                return
            entry, _ = self._unsent.popitem(last=False)
            if entry.result.done():
                continue
            entry.was_sent = True
            if entry.size > self._max_accepted_size:
                self._size_probe = entry
            self._connection.request(entry.text, partial(self._on_reply, entry))

    def _on_reply(self, entry: Entry, reply: Frame) -> None:
        self._max_accepted_size = max(self._max_accepted_size, entry.size)
        self._replied_seq = entry.seq
        if entry is self._size_probe:
            self._size_probe = None
        if entry.result.done():  # cancelled
            self._send()
        elif reply.get("code") == OUTCOME_FORGOTTEN:
            entry.result.set_exception(HoldfastError(Code.UNCERTAIN, UNCERTAIN_REASON))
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
