"""Publishes to one queue or topic.

The publisher stores every publish until its reply arrives, and resends the unconfirmed publishes in order after each
login. The producer id and the sequence numbers let the server recognize a publish that it has already stored.

The next iteration of the event loop sends the publishes that are pending then. Batches therefore grow with the load,
and a single publish waits for nothing.

The time limit of a publish restarts at every reply, so a message that only waits for its turn does not time out. The
limits use their own clock, which skips the time in which the event loop was blocked and could not read a reply, and
the time in which the connection waits behind other logins that succeed.
"""

import asyncio
import contextvars
import math
from collections import OrderedDict
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass

from ._batch import MAX_BATCH_BYTES, MAX_BATCH_ENTRIES, Frame, MessageId, encode_publish, encode_publishes
from ._connection import Connection
from ._errors import Code, HoldfastError, PublishManyError
from ._outgoing import Body, Outgoing, PublishOptions, to_frame
from ._reconnector import IDLE_HEARTBEATS, TOPIC_PREFIX, Cluster, Reconnector
from ._tracing import trace_publish

MAX_IN_FLIGHT = 4096  # the number of publishes per producer for which the server can recognize a retry
OUTCOME_FORGOTTEN = 219
CLOCK_TICK_SECS = 0.1
MAX_TICK_SECS = 0.5  # a longer interval between two ticks counts only this much
QUEUED_TICK_SECS = 2  # the ticks of thousands of waiting publishers would otherwise slow down the logins
UNCERTAIN_REASON = "the message may or may not be stored: the server can no longer check a retry"


@dataclass(slots=True)
class _Limit:
    secs: float
    started_at: float  # by Publisher._clock


@dataclass(eq=False, slots=True)
class _Entry:
    data: bytes  # from encode_publish()
    result: asyncio.Future[MessageId]
    seq: int
    is_durable: bool
    limit: _Limit
    was_sent: bool = False

    def fail(self, code: int, reason: str) -> None:
        if not self.result.done():
            self.result.set_exception(HoldfastError(code, reason))


class Publisher:
    def __init__(self, cluster: Cluster, name: str, on_idle_close: Callable[[], object]) -> None:
        self._cluster = cluster
        self._on_idle_close = on_idle_close
        self._path = name  # The name of a topic starts with TOPIC_PREFIX.
        self._name = name.removeprefix(TOPIC_PREFIX)
        self._loop = asyncio.get_running_loop()
        self._reconnector: Reconnector | None = None
        self._connection: Connection | None = None
        self._pending: dict[_Entry, None] = {}  # _pending and _unsent are used as ordered sets
        self._unsent: OrderedDict[_Entry, None] = OrderedDict()
        self._slots = asyncio.Semaphore(cluster.options.max_pending)  # its waiters continue in order of arrival
        self._is_idle = asyncio.Event()
        self._is_idle.set()
        self._in_flight = 0  # the number of publishes since the last login that have no reply
        self._added_bytes = 0  # the size of the publishes that were submitted since the last batch was sent
        self._is_closed = False
        self._producer_id = ""
        self._last_seq = 0
        self._replied_seq = 0  # no publish up to this sequence number is sent again
        self._callers = 0  # the suspended calls that will add publishes
        self._slot_waits: dict[asyncio.Timeout, _Limit] = {}
        self._clock = 0.0  # advances only while _tick_timer is set
        self._replied_at = 0.0  # by _clock
        self._shortest_limit = math.inf  # in seconds, and no current limit is shorter
        self._tick_timer: asyncio.TimerHandle | None = None
        self._used_at = self._loop.time()
        self._idle_timer = self._loop.call_soon(self._check_idle, context=contextvars.Context())

    async def submit(self, body: Body, options: PublishOptions, timeout: float) -> asyncio.Future[MessageId]:
        """Waits until fewer than max_pending publishes are unconfirmed, and returns a future for the message id.

        The timeout covers both that wait and the confirmation.
        """
        frame = to_frame(body, options)
        limit = self._start_limit(timeout)
        await self._acquire_slot(limit)
        self._last_seq += 1
        entry = _Entry(b"", self._loop.create_future(), self._last_seq, frame.get("durability") != 0, limit)
        trace_publish(self._name, frame, entry.result)
        entry.data = encode_publish(frame, entry.seq if entry.is_durable else 0)
        entry.result.add_done_callback(lambda _: self._forget(entry))
        self._pending[entry] = self._unsent[entry] = None
        self._is_idle.clear()
        self._start()
        self._send_soon()
        self._added_bytes += len(entry.data)
        if self._added_bytes >= MAX_BATCH_BYTES:
            # A loop of submit() calls would otherwise keep the event loop from sending until max_pending is reached.
            self._added_bytes = 0
            try:
                await asyncio.sleep(0)
            except asyncio.CancelledError:
                entry.result.cancel()
                raise
        return entry.result

    async def publish_many(
        self, messages: Iterable[Body | Outgoing], options: PublishOptions, timeout: float
    ) -> list[MessageId]:
        """Publishes the messages in order. After the first timeout, the messages that are left fail without a wait."""
        outcomes: list[asyncio.Future[MessageId] | HoldfastError] = []
        has_timed_out = False
        skipped = HoldfastError(Code.TIMEOUT, "the message was not sent, because an earlier one timed out")

        def observe(result: asyncio.Future[MessageId]) -> None:
            nonlocal has_timed_out
            error = None if result.cancelled() else result.exception()
            has_timed_out |= isinstance(error, HoldfastError) and error.code == Code.TIMEOUT

        self._callers += 1
        try:
            for message in messages:
                if has_timed_out:
                    outcomes.append(skipped)
                    continue
                own = message if isinstance(message, Outgoing) else Outgoing(message)
                try:
                    result = await self.submit(own.body, {**options, **own.options}, timeout)
                    result.add_done_callback(observe)
                    outcomes.append(result)
                except HoldfastError as error:
                    has_timed_out |= error.code == Code.TIMEOUT
                    outcomes.append(error)
            results = [await _result_or_error(outcome) for outcome in outcomes]
        finally:
            self._callers -= 1
            for outcome in outcomes:
                if isinstance(outcome, asyncio.Future) and not outcome.done():
                    outcome.cancel()
        ids = [result for result in results if isinstance(result, MessageId)]
        if len(ids) < len(results):
            raise PublishManyError(results)
        return ids

    async def close(self, deadline: float) -> HoldfastError | None:
        """Waits for the pending publishes until the deadline, and disconnects. Returns an error if some are left."""
        with suppress(TimeoutError):
            async with asyncio.timeout_at(deadline):
                while self._pending:
                    await self._is_idle.wait()
                    await asyncio.sleep(0)  # lets a publish that was blocked by max_pending add itself to _pending
        self._is_closed = True
        self._idle_timer.cancel()
        unconfirmed = len(self._pending)
        if reconnector := self._reconnector:
            reconnector.stop()
            await reconnector.done
        if unconfirmed:
            return HoldfastError(Code.TIMEOUT, f"closed with {unconfirmed} unconfirmed messages for {self._name!r}")
        return None

    def close_if_idle(self) -> None:
        """A cancelled publish in flight counts, because it could be stored after those of the next publisher."""
        if self._pending or self._callers or self._in_flight:
            return
        self._idle_timer.cancel()
        if self._reconnector:
            self._reconnector.stop()
        self._on_idle_close()

    def _check_idle(self) -> None:
        timeout = IDLE_HEARTBEATS * self._cluster.options.heartbeat
        left = self._used_at + timeout - self._loop.time()
        self._idle_timer = self._loop.call_later(left if left > 0 else timeout, self._check_idle)
        if self._in_flight:
            self._start()  # the login fences the old connection
        elif left <= 0:
            self.close_if_idle()

    def _start(self) -> None:
        if not self._reconnector:
            self._reconnector = Reconnector(self._cluster, self._path, self, self._cluster.publisher_dials)
            self._reconnector.done.add_done_callback(self._on_stopped)

    def login(self) -> Frame:
        return {"role": "publisher", "producerid": self._producer_id, "confirmstarted": True}

    def logged_in(self, connection: Connection, reply: Frame) -> None:
        if reply["producerid"] != self._producer_id:
            for entry in self._pending:
                if entry.was_sent and entry.is_durable:
                    entry.fail(Code.UNCERTAIN, UNCERTAIN_REASON)
        self._producer_id = reply["producerid"]
        self._connection = connection
        self._in_flight = 0
        connection.before_write = self._send_batch
        self._send_soon()
        self._cluster.on_publisher_login()

    def lost(self, error: HoldfastError) -> None:
        self._connection = None
        self._unsent = OrderedDict(self._pending)

    async def _acquire_slot(self, limit: _Limit) -> None:
        if not self._slots.locked():
            await self._slots.acquire()
        else:
            self._callers += 1
            wait = asyncio.timeout(None)
            self._slot_waits[wait] = limit
            try:
                async with wait:
                    await self._slots.acquire()
            except TimeoutError:
                raise HoldfastError(*self._timeout_error(was_sent=False)) from None
            finally:
                self._callers -= 1
                self._slot_waits.pop(wait, None)
        if self._is_closed:
            self._slots.release()
            raise HoldfastError(Code.CLOSED, "the client is closed")

    def _start_limit(self, secs: float) -> _Limit:
        self._shortest_limit = min(self._shortest_limit, secs)
        if self._tick_timer:
            return _Limit(secs, self._clock + CLOCK_TICK_SECS)  # the current tick has begun earlier
        if math.isfinite(secs):
            self._schedule_tick()
        return _Limit(secs, self._clock)

    def _schedule_tick(self, secs: float = CLOCK_TICK_SECS) -> None:
        now = self._loop.time()
        self._tick_timer = self._loop.call_later(secs, self._tick, now, context=contextvars.Context())

    def _tick(self, scheduled_at: float) -> None:
        if self._reconnector and self._reconnector.is_behind_others():
            self._schedule_tick(QUEUED_TICK_SECS)
            return
        self._clock += min(self._loop.time() - scheduled_at, MAX_TICK_SECS)
        if self._clock >= self._replied_at + self._shortest_limit:
            self._expire()
        if self._pending or self._slot_waits:
            self._schedule_tick()
        else:
            self._tick_timer, self._shortest_limit = None, math.inf

    def _expire(self) -> None:
        for entry in self._pending:
            if self._has_passed(entry.limit):
                entry.fail(*self._timeout_error(entry.was_sent))
        for wait in [wait for wait, limit in self._slot_waits.items() if self._has_passed(limit)]:
            del self._slot_waits[wait]
            wait.reschedule(self._loop.time())

    def _has_passed(self, limit: _Limit) -> bool:
        return self._clock >= max(limit.started_at, self._replied_at) + limit.secs

    def _timeout_error(self, was_sent: bool) -> tuple[int, str]:
        outcome = "may or may not be stored" if was_sent else "was not sent"
        cause = self._reconnector.last_reason if self._reconnector and not self._connection else "no reply"
        return Code.TIMEOUT, f"the publish to {self._name!r} timed out, and the message {outcome}: {cause}"

    def _on_stopped(self, done: asyncio.Task[HoldfastError | None]) -> None:
        self._reconnector = None  # the next publish reconnects
        error = None if done.cancelled() else done.result()
        error = error or HoldfastError(Code.CLOSED, "the client was closed before the message was confirmed")
        if error.code != Code.TIMEOUT:
            self._in_flight = 0
        for entry in self._pending:
            entry.fail(error.code, error.reason + ("; the message may or may not be stored" if entry.was_sent else ""))

    def _send_soon(self) -> None:
        if self._connection and self._unsent:
            self._connection.wake_writer()

    def _send_batch(self) -> None:
        if not self._connection:
            return
        entries: list[_Entry] = []
        size, max_count = 0, min(MAX_BATCH_ENTRIES, MAX_IN_FLIGHT - self._in_flight)
        while self._unsent and len(entries) < max_count and size < MAX_BATCH_BYTES:
            entry = next(iter(self._unsent))
            if entries and len(entry.data) > MAX_BATCH_BYTES:
                break  # this publish needs a batch of its own
            del self._unsent[entry]
            if not entry.result.done():
                entry.was_sent = True
                entries.append(entry)
                size += len(entry.data)
        if entries:
            self._in_flight += len(entries)
            self._added_bytes = 0
            batch = encode_publishes([entry.data for entry in entries], self._replied_seq)
            self._connection.request_batch(batch, entries, self._on_reply)
            self._send_soon()

    def _on_reply(self, entry: _Entry, reply: Frame) -> None:
        self._replied_seq = entry.seq
        self._replied_at = self._clock + CLOCK_TICK_SECS
        self._in_flight -= 1
        self._send_soon()
        if reply.get("code") == OUTCOME_FORGOTTEN:
            entry.fail(Code.UNCERTAIN, UNCERTAIN_REASON)
        elif "code" in reply:
            entry.fail(reply["code"], reply["reason"])
        elif not entry.result.done():
            entry.result.set_result(reply["id"])

    def _forget(self, entry: _Entry) -> None:
        del self._pending[entry]
        self._unsent.pop(entry, None)
        self._slots.release()
        if not self._pending:
            self._used_at = self._loop.time()
            self._is_idle.set()


async def _result_or_error(outcome: asyncio.Future[MessageId] | HoldfastError) -> MessageId | HoldfastError:
    try:
        return outcome if isinstance(outcome, HoldfastError) else await outcome
    except HoldfastError as error:
        return error
