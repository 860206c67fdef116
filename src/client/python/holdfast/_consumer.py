"""One consumer session.

A message is in flight from its delivery until the server confirms its settlement, which is an ack or a nack.
"""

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

from ._connection import Code, Connection, Event, Frame, HoldfastError, Reconnector, Options, to_json

CANNOT_RESUME = 109
NOT_IN_FLIGHT = 301
CANNOT_BE_DEAD_LETTER = 305
RESUME_TIMEOUT_SECS = 5
MAX_RETRY_DELAY_SECS = 300
REASON_BYTES = 256

Handler = Callable[["Message"], object]


class Reject(Exception):
    """An exception that a handler can raise to dead-letter its message."""


class Message:
    def __init__(self, frame: Frame) -> None:
        self.id: str = frame["id"]
        self.body: str | bytes = b64decode(frame["body"]) if frame["type"] == 2 else frame["body"]
        self.key: str | None = frame.get("publisherkey")
        self.attributes: dict[str, str] = frame.get("attributes", {})
        self.traceparent = self.attributes.get("traceparent")
        self.deliveries: int = frame.get("deliveries", 1)
        self.received_at = datetime.fromtimestamp(frame["recdat"], UTC)
        # The remaining fields apply to messages that were published to a topic.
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
    settlement: Frame = field(default_factory=dict)
    redelivery: Frame | None = None  # a delivery of the same message that arrived after the settlement was sent

    def is_retry(self, frame: Frame) -> bool:
        """Returns True if frame is the new attempt after a requested retry, as opposed to a replay after a resume."""
        return "retry" in self.settlement and frame.get("deliveries", 1) > self.message.deliveries


class Consumer:
    def __init__(self, options: Options, login: Frame, handler: Handler, capacity: int, retry_delay: int) -> None:
        self._login = login
        self._handler = handler
        self._capacity = capacity
        self._retry_delay = retry_delay
        self._connection: Connection | None = None  # set from login until logout or disconnection
        self._resume: Frame = {}
        self._resume_until = 0.0  # if a resume is rejected after this time, the session is abandoned
        self._in_flight: dict[str, Entry] = {}
        # Entries that wait for a handler because the handlers of a lost session still use the capacity.
        self._waiting: deque[Entry] = deque()
        self._running: dict[str, asyncio.Task[None]] = {}
        self._is_stopping = False
        # True while settlements are deferred until the replay shows which of them took effect.
        self._is_catching_up = False
        self._reconnector = Reconnector(options, self)
        self.done = asyncio.create_task(self._run())

    async def stop(self, timeout: float) -> HoldfastError | None:
        self._is_stopping = True
        # The protocol has no capacity 0. With capacity 1, no new message arrives until the last ack, and the logout
        # follows that ack immediately.
        if self._connection:
            self._connection.request('{"capacity":1}')
        self._advance()
        try:
            await asyncio.wait([self.done], timeout=timeout)
        finally:
            self._reconnector.stop(
                HoldfastError(Code.TIMEOUT, "stopped with unacknowledged messages, which may be redelivered")
            )
        return await self.done

    def login(self) -> Frame:
        return {**self._login, **self._resume, "capacity": 1 if self._is_stopping else self._capacity}

    def logged_in(self, connection: Connection, reply: Frame) -> None:
        self._connection = connection
        self._resume_until = math.inf if self._resume else 0
        self._resume = {"sessionid": reply["sessionid"], "replay": True}
        connection.on_push = self._deliver
        # The reply to a capacity request marks the end of the replay. The request is also needed if stop() was called
        # during the login.
        self._is_catching_up = self._is_stopping or any(entry.settlement for entry in self._in_flight.values())
        if self._is_catching_up:
            connection.request(to_json({"capacity": self.login()["capacity"]}), self._caught_up)

    def _caught_up(self, reply: Frame) -> None:
        self._is_catching_up = False
        for entry in self._in_flight.values():
            self._send_settlement(entry)
        self._advance()

    def lost(self, error: HoldfastError) -> None:
        self._connection = None
        while self._waiting:
            del self._in_flight[self._waiting.pop().message.id]  # the server redelivers the message
        if error.code == CANNOT_RESUME:
            # The server may not have noticed yet that the old connection is closed, so retry for a while. The server
            # does not save a session that never received a message, so such a session is abandoned immediately.
            self._resume_until = min(self._resume_until, time.monotonic() + RESUME_TIMEOUT_SECS)
            if time.monotonic() > self._resume_until:
                self._resume = {}
                self._reconnector.emit(Event("session-lost", error=error))
        self._advance()

    async def _run(self) -> HoldfastError | None:
        error = await self._reconnector.run()
        for task in self._running.values():
            task.cancel()
        return error

    def _deliver(self, frame: Frame) -> None:
        # Ignore pushes that are not deliveries, and deliveries that the logout will requeue.
        if "body" not in frame or not self._connection:
            return
        self._resume_until = math.inf
        if (known := self._in_flight.get(frame["id"])) and not (self._is_catching_up and known.is_retry(frame)):
            known.redelivery = frame
        else:
            entry = self._in_flight[frame["id"]] = Entry(Message(frame))
            self._waiting.append(entry)
            self._advance()

    def _advance(self) -> None:
        while self._waiting and len(self._running) < self._capacity:
            entry = self._waiting.popleft()
            self._running[entry.message.id] = asyncio.create_task(self._handle(entry))
        if self._is_stopping and not self._running and not (self._connection and self._is_catching_up):
            if self._connection:
                self._connection.request('{"logout":true}', lambda reply: self._reconnector.stop())
            elif not self._in_flight:
                self._reconnector.stop()
            self._connection = None

    async def _handle(self, entry: Entry) -> None:
        try:
            if inspect.isawaitable(result := self._handler(entry.message)):
                await result
            entry.settlement = {"ack": 1}
        except (Exception, asyncio.CancelledError) as error:  # other code may cancel a task that the handler awaits
            line = re.sub(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]", " ", str(error) or type(error).__name__)
            entry.settlement = {"ack": 0, "reason": line.encode()[:REASON_BYTES].decode(errors="ignore")}
            if not isinstance(error, Reject):
                doubled = self._retry_delay * 2 ** min(entry.message.deliveries - 1, 10)
                entry.settlement["retry"] = max(self._retry_delay, min(doubled, MAX_RETRY_DELAY_SECS))
            self._reconnector.emit(Event("handler-failed", error=error))
        del self._running[entry.message.id]
        self._send_settlement(entry)
        self._advance()

    def _send_settlement(self, entry: Entry) -> None:
        entry.redelivery = None
        if self._connection and entry.settlement and not self._is_catching_up:
            self._connection.request(
                to_json({"id": entry.message.id, **entry.settlement}), partial(self._on_reply, entry)
            )

    def _on_reply(self, entry: Entry, reply: Frame) -> None:
        code = reply.get("code", 0)
        if code == CANNOT_BE_DEAD_LETTER:
            entry.settlement = {"ack": 1}
            self._send_settlement(entry)
        elif code in (0, NOT_IN_FLIGHT):
            del self._in_flight[entry.message.id]
            # A delivery that arrived while the settlement was pending is only a replay, unless the server rejected the
            # settlement or the delivery is the requested retry.
            if entry.redelivery and (code == NOT_IN_FLIGHT or entry.is_retry(entry.redelivery)):
                self._deliver(entry.redelivery)
        elif self._connection:
            self._connection.end(HoldfastError(code, reply["reason"]))
