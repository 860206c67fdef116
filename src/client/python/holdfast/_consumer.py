"""One subscriber's session. A message is in hand from its delivery until the server confirms our answer."""

import asyncio
import inspect
import math
import re
import time
from base64 import b64decode
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial

from ._connection import Code, Connection, Event, Frame, HoldfastError, Link, Options, to_json

CANNOT_RESUME = 109
NOT_HELD = 301
CANNOT_BE_DEAD_LETTER = 305
RESUME_PATIENCE_SECS = 5
LONGEST_RETRY_SECS = 300
REASON_BYTES = 256

Handler = Callable[["Message"], object]


class Reject(Exception):
    """For a handler to raise: the message becomes a dead letter."""


class Message:
    def __init__(self, frame: Frame) -> None:
        self.id: str = frame["id"]
        self.body: str | bytes = b64decode(frame["body"]) if frame["type"] == 2 else frame["body"]
        self.key: str | None = frame.get("publisherkey")
        self.attributes: dict[str, str] = frame.get("attributes", {})
        self.traceparent = self.attributes.get("traceparent")
        self.deliveries: int = frame.get("deliveries", 1)
        self.received_at = datetime.fromtimestamp(frame["recdat"], UTC)
        # Of messages that came through a topic:
        self.sequence_number: int | None = frame.get("sequence_number")
        self.kind: str | None = frame.get("kind")
        self.topic: str | None = frame.get("topic")
        self.accepted_at = datetime.fromtimestamp(ms / 1000, UTC) if (ms := frame.get("accepted_at")) else None
        self.replayed: bool = frame.get("replayed", False)
        self.dead_deliveries: int | None = frame.get("dead_deliveries")
        self.dead_reason: str | None = frame.get("dead_reason")
        self.dead_at = datetime.fromtimestamp(ms / 1000, UTC) if (ms := frame.get("dead_at")) else None


@dataclass
class Entry:
    message: Message
    answer: Frame = field(default_factory=dict)
    again: Frame | None = None  # a delivery of the same message since the answer was sent

    def came_back(self, frame: Frame) -> bool:
        """The delivery is the next one after our give-back, and no replay."""
        return "retry" in self.answer and frame.get("deliveries", 1) > self.message.deliveries


class Consumer:
    def __init__(self, options: Options, login: Frame, handler: Handler, capacity: int, retry_delay: int) -> None:
        self._login = login
        self._handler = handler
        self._capacity = capacity
        self._retry_delay = retry_delay
        self._connection: Connection | None = None  # from the login until the logout
        self._resume: Frame = {}
        self._resume_until = 0.0  # a refusal after this time is final
        self._in_hand: dict[str, Entry] = {}
        self._waiting: deque[Entry] = deque()  # for a handler, while those of a lost session use up the capacity
        self._running: dict[str, asyncio.Task[None]] = {}
        self._is_stopping = False
        self._is_catching_up = False  # answers wait until the replay has shown which of them have counted
        self._connection = Link(options, self)
        self.done = asyncio.create_task(self._run())

    async def stop(self, timeout: float) -> HoldfastError | None:
        self._is_stopping = True
        # There is no capacity 0. With 1, nothing new comes until the last ack, which the logout follows.
        if self._connection:
            self._connection.request('{"capacity":1}')
        self._advance()
        try:
            await asyncio.wait([self.done], timeout=timeout)
        finally:
            self._link.stop(HoldfastError(Code.TIMEOUT, "stopped with messages in hand, which may come again"))
        return await self.done

    def login(self) -> Frame:
        return {**self._login, **self._resume, "capacity": 1 if self._is_stopping else self._capacity}

    def logged_in(self, connection: Connection, reply: Frame) -> None:
        self._connection = connection
        self._resume_until = math.inf if self._resume else 0
        self._resume = {"sessionid": reply["sessionid"], "replay": True}
        connection.on_push = self._deliver
        # The reply comes after the replay. And stop() may have come during the login.
        self._is_catching_up = self._is_stopping or any(entry.answer for entry in self._in_hand.values())
        if self._is_catching_up:
            connection.request(to_json({"capacity": self.login()["capacity"]}), self._caught_up)

    def _caught_up(self, reply: Frame) -> None:
        self._is_catching_up = False
        for entry in self._in_hand.values():
            self._send_answer(entry)
        self._advance()

    def lost(self, error: HoldfastError) -> None:
        self._connection = None
        while self._waiting:
            del self._in_hand[self._waiting.pop().message.id]  # it comes again
        if error.code == CANNOT_RESUME:
            # The server may still take the old connection for open. It keeps no session that has had no message.
            self._resume_until = min(self._resume_until, time.monotonic() + RESUME_PATIENCE_SECS)
            if time.monotonic() > self._resume_until:
                self._resume = {}
                self._link.tell(Event("session-lost", error=error))
        self._advance()

    async def _run(self) -> HoldfastError | None:
        error = await self._link.run()
        for task in self._running.values():
            task.cancel()
        return error

    def _deliver(self, frame: Frame) -> None:
        if "body" not in frame or not self._connection:  # a notice; or the logout gives it back
            return
        self._resume_until = math.inf
        if (known := self._in_hand.get(frame["id"])) and not (self._is_catching_up and known.came_back(frame)):
            known.again = frame
        else:
            entry = self._in_hand[frame["id"]] = Entry(Message(frame))
            self._waiting.append(entry)
            self._advance()

    def _advance(self) -> None:
        while self._waiting and len(self._running) < self._capacity:
            entry = self._waiting.popleft()
            self._running[entry.message.id] = asyncio.create_task(self._handle(entry))
        if self._is_stopping and not self._running and not (self._connection and self._is_catching_up):
            if self._connection:
                self._connection.request('{"logout":true}', lambda reply: self._link.stop())
            elif not self._in_hand:
                self._link.stop()
            self._connection = None

    async def _handle(self, entry: Entry) -> None:
        try:
            if inspect.isawaitable(result := self._handler(entry.message)):
                await result
            entry.answer = {"ack": 1}
        except (Exception, asyncio.CancelledError) as error:  # what the handler awaits may be cancelled by others
            line = re.sub(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]", " ", str(error) or type(error).__name__)
            entry.answer = {"ack": 0, "reason": line.encode()[:REASON_BYTES].decode(errors="ignore")}
            if not isinstance(error, Reject):
                doubled = self._retry_delay * 2 ** min(entry.message.deliveries - 1, 10)
                entry.answer["retry"] = max(self._retry_delay, min(doubled, LONGEST_RETRY_SECS))
            self._link.tell(Event("handler-failed", error=error))
        del self._running[entry.message.id]
        self._send_answer(entry)
        self._advance()

    def _send_answer(self, entry: Entry) -> None:
        entry.again = None
        if self._connection and entry.answer and not self._is_catching_up:
            self._connection.request(to_json({"id": entry.message.id, **entry.answer}), partial(self._answered, entry))

    def _answered(self, entry: Entry, reply: Frame) -> None:
        code = reply.get("code", 0)
        if code == CANNOT_BE_DEAD_LETTER:
            entry.answer = {"ack": 1}
            self._send_answer(entry)
        elif code in (0, NOT_HELD):
            del self._in_hand[entry.message.id]
            # A delivery that has crossed our answer is a mere replay, unless the answer did not end it.
            if entry.again and (code == NOT_HELD or entry.came_back(entry.again)):
                self._deliver(entry.again)
        elif self._connection:
            self._connection.end(HoldfastError(code, reply["reason"]))
