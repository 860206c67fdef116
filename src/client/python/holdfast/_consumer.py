"""Runs the handlers of one consumer.

A consumer has `concurrency` slots. A call of the handler occupies one slot until the handler has returned and all its
messages are settled. A cancelled handler therefore occupies its slot for as long as it runs.

The consumer's capacity, which is the server's limit of in-flight messages, is the number of unsettled messages in
calls, plus one batch for each free slot, plus the prefetch. The rest of a partial batch can be in transit when that batch
starts. Those messages wait for the next call, because later ones could overtake them if they were returned. Other
messages beyond the prefetch are returned as unseen, so that another consumer can handle them.

A handler for single messages is treated as a batch handler with a batch size of 1.
"""

import asyncio
import contextvars
import inspect
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from ._batch import Frame
from ._errors import Code, HoldfastError, check
from ._logging import logger
from ._message import ACK, REQUEUE, UNSEEN, CancelReason, Reject, Retry, settlement_for
from ._options import to_seconds
from ._reconnector import Cluster
from ._session import Delivery, Session
from ._threads import Pool, ThreadPool, call_on_loop, running_loop
from ._tracing import trace_handler

CLEANUP_SECS = 1  # the time that handlers get to react to their cancellation at shutdown


@dataclass(frozen=True)
class ConsumerOptions:
    handler: Callable[[Any], object]
    concurrency: int
    prefetch: int
    timeout: float | None
    manual_ack: bool
    is_batch: bool = False
    max_size: int = 1
    max_wait: float = 0
    pool: Pool | None = None  # runs the plain handlers instead of new threads, and is closed when the consumer ends

    def __post_init__(self) -> None:
        check(callable(self.handler), "the handler must be callable")
        is_generator = inspect.isgeneratorfunction(self.handler) or inspect.isasyncgenfunction(self.handler)
        check(not is_generator, "the handler must not be a generator, because calling it would not execute it")
        for name in ("concurrency", "max_size"):
            value = getattr(self, name)
            check(isinstance(value, int) and value > 0, f"{name} must be a positive integer, not {value!r}")
        is_valid = isinstance(self.prefetch, int) and self.prefetch >= 0
        check(is_valid, f"prefetch must be an integer of at least 0, not {self.prefetch!r}")
        check(self.timeout is None or to_seconds("timeout", self.timeout) > 0, "timeout must be positive or None")
        to_seconds("max_wait", self.max_wait)


@dataclass(eq=False, slots=True)
class _Call:
    """One call of the handler."""

    deliveries: list[Delivery]
    task: asyncio.Task[None] | None = None  # None after the handler has returned
    timer: asyncio.TimerHandle | None = None
    # True while the task awaits an async handler, so that task.cancel() can interrupt the handler.
    is_awaiting: bool = False
    is_cancelled: bool = False
    timeout_error: TimeoutError | None = None

    def has_open(self) -> bool:
        return any(delivery.is_open for delivery in self.deliveries)

    def cancel(self, reason: CancelReason) -> None:
        for delivery in self.deliveries:
            delivery.message._cancel(reason)
        if self.task and self.is_awaiting and not self.is_cancelled:
            self.task.cancel()
        self.is_cancelled = True


class Dispatcher:
    """The implementation of a consumer.

    The result of the task `done` is the error with which the consumer ended, or None.
    """

    def __init__(self, cluster: Cluster, queue: str, options: ConsumerOptions) -> None:
        self.queue = queue
        self.is_stopping = False
        self.gave_up_at: float | None = None  # the time at which the consumer stopped waiting for its handlers
        self._cluster = cluster
        self._options = options
        self._loop = asyncio.get_running_loop()
        self._context = contextvars.copy_context()  # each call runs in a copy of this context
        self._pool = options.pool or ThreadPool(f"holdfast-{queue}")
        self._is_async = inspect.iscoroutinefunction(options.handler)
        self._waiting: deque[Delivery] = deque()
        self._calls: set[_Call] = set()
        self._open_count = 0  # the unsettled messages in all calls
        self._changed_calls: set[_Call] = set()  # the calls that may have finished since the last _advance()
        self._has_deliveries = False  # messages have arrived since the last _advance()
        self._has_closed_waiting = False  # _waiting may have deliveries that are no longer open
        self._is_awake = False  # _advance() is scheduled
        # True if the server has sent a message although no slot was free. If a handler still has a message that was
        # revoked during an outage, the server would do so repeatedly. The capacity is therefore 0 until a slot is free.
        self._is_overrun = False
        self._batch_timer: asyncio.TimerHandle | None = None
        self._shutdown_timer: asyncio.TimerHandle | None = None
        self._session = Session(cluster, queue, self)
        self.started = self._session.started  # done after the first login
        self.done = asyncio.create_task(self._run())

    async def wait_until_started(self) -> None:
        action = f"start a consumer of {self.queue!r}"
        await self._session.reconnector.wait_for(self._session.started, action, lambda: self.stop(0))

    def is_called_by_handler(self) -> bool:
        """Returns True if the caller is a handler of this consumer. May be called from any thread."""
        if running_loop() is self._loop:
            return any(call.task is asyncio.current_task() for call in self._calls if call.task)
        return self._pool.is_running_caller()

    def stop(self, grace_period: float) -> None:
        """Starts the shutdown. A further call can shorten the grace period."""
        deadline = self._loop.time() + grace_period
        if self.done.done() or self.gave_up_at or (self._shutdown_timer and self._shutdown_timer.when() < deadline):
            return
        self.is_stopping = True
        self._set_shutdown_timer(grace_period, self._give_up)
        self.wake()

    # --- Callbacks of the session ---

    def capacity(self) -> int:
        if self.is_stopping or self._is_overrun:
            return 0
        free_slots = self._options.concurrency - len(self._calls)
        return self._open_count + free_slots * self._options.max_size + self._prefetch()

    def delivered(self, delivery: Delivery) -> None:
        if self._session.is_holding():
            self._session.settle(delivery, UNSEEN)
            return
        self._waiting.append(delivery)
        delivery.on_closed = self._on_closed_while_waiting
        self._has_deliveries = True

    def after_read(self) -> None:
        if self._has_deliveries and not self._is_awake:  # the callbacks of a login must precede the first handler
            self._advance()

    def wake(self) -> None:
        if not self._is_awake:
            self._is_awake = True
            self._loop.call_soon(self._on_wake)

    # --- Scheduling ---

    def _on_wake(self) -> None:
        self._is_awake = False
        self._advance()

    def _advance(self) -> None:
        """Starts the handler calls that are due and sends pending requests.

        It runs after every change of state. Its cost does not grow with the number of slots.
        """
        self._has_deliveries = False
        while self._changed_calls:
            call = self._changed_calls.pop()
            if not call.task and not call.has_open():
                self._calls.discard(call)
                self._is_overrun = False
                if call.timer:
                    call.timer.cancel()
        if self._has_closed_waiting:
            self._has_closed_waiting = False
            self._waiting = deque(delivery for delivery in self._waiting if delivery.is_open)
        while self._waiting and self._session.is_holding():
            self._session.settle(self._waiting.popleft(), UNSEEN)
        self._start_calls()
        if self.is_stopping or 0 < (excess := len(self._waiting) - self._prefetch()) and excess > self._max_waiting():
            while self._waiting:
                self._is_overrun = True
                self._session.settle(self._waiting.popleft(), UNSEEN)
        self._session.flush()
        if self.is_stopping and (self.gave_up_at or not self._calls):
            self._give_up()
            self._session.finish()

    def _on_closed_while_waiting(self) -> None:
        self._has_closed_waiting = True

    def _on_closed(self, call: _Call) -> None:
        self._open_count -= 1
        self._changed_calls.add(call)

    def _prefetch(self) -> int:
        """Returns the number of messages that may wait for a slot. That is 0 if all calls are cancelled and may hang."""
        options = self._options
        if options.prefetch and len(self._calls) == options.concurrency:
            return 0 if all(call.is_cancelled for call in self._calls) else options.prefetch
        return options.prefetch

    def _max_waiting(self) -> int:
        """Returns the unused room in all slots. A cancelled call has none, because its handler may be hung."""
        size = self._options.max_size
        used = sum(size if call.is_cancelled else len(call.deliveries) for call in self._calls)
        return self._options.concurrency * size - used

    def _start_calls(self) -> None:
        options = self._options
        if self._batch_timer:
            self._batch_timer.cancel()
        while self._waiting and len(self._calls) < options.concurrency and not self.is_stopping:
            due = self._waiting[0].arrived_at + options.max_wait
            if len(self._waiting) < options.max_size and self._loop.time() < due:
                self._batch_timer = self._loop.call_at(due, self.wake)
                return
            call = _Call([self._waiting.popleft() for _ in range(min(options.max_size, len(self._waiting)))])
            for delivery in call.deliveries:
                delivery.message._settle = partial(self._settle_from_any_thread, delivery)
                delivery.on_withdrawn = partial(self._on_withdrawn, call, delivery)
                delivery.on_closed = partial(self._on_closed, call)
            self._open_count += len(call.deliveries)
            if options.timeout:
                call.timer = self._loop.call_later(options.timeout, self._on_timeout, call)
            self._calls.add(call)
            # An async handler may block the event loop, so it starts only after the pending acks have been sent.
            task = self._loop.create_task(
                self._execute(call), context=self._context.copy(), eager_start=not self._is_async
            )
            call.task = None if task.done() else task

    def _settle_from_any_thread(self, delivery: Delivery, settlement: Frame) -> None:
        if settlement is ACK:
            settle = partial(self._session.acknowledge, [delivery])
        else:
            settle = partial(self._session.settle, delivery, settlement)
        if running_loop() is self._loop:
            settle()
        else:
            call_on_loop(self._loop, settle)

    def _settle_all(self, call: _Call, settlement: Frame) -> None:
        for delivery in call.deliveries:
            self._session.settle(delivery, settlement)

    def _on_withdrawn(self, call: _Call, delivery: Delivery, reason: CancelReason) -> None:
        delivery.message._cancel(reason)
        if all(each.awaits_settlement or not each.is_open for each in call.deliveries):
            call.cancel(reason)
            self.wake()

    def _on_timeout(self, call: _Call) -> None:
        if call.is_cancelled:
            self._settle_all(call, REQUEUE)  # only a withdrawn job can still be open
        else:
            call.timeout_error = TimeoutError(f"the handler did not finish within {self._options.timeout:g} s")
            self._report(call, call.timeout_error)
            self._settle_all(call, settlement_for(call.timeout_error))
            call.cancel("timeout")
            self.wake()

    # --- One call ---

    async def _execute(self, call: _Call) -> None:
        messages = [delivery.message for delivery in call.deliveries]
        try:
            with trace_handler(self.queue, messages, self._options.is_batch) as record_error:
                error = await self._call_handler(call, messages if self._options.is_batch else messages[0])
                if failure := call.timeout_error or error:
                    record_error(failure)
                if error is not None:
                    if not (call.is_cancelled and isinstance(error, asyncio.CancelledError)):
                        self._report(call, error)
                    self._settle_all(call, settlement_for(error))
                elif not self._options.manual_ack:
                    self._session.acknowledge([each for each in call.deliveries if each.message._decide()])
        finally:
            call.task = None
            self._changed_calls.add(call)
            self.wake()

    async def _call_handler(self, call: _Call, argument: object) -> BaseException | None:
        """Calls the handler, and returns the exception that it raised."""
        handler = self._options.handler
        try:
            if self._is_async:
                result, error = handler(argument), None
            else:
                result, error = await self._pool.run(partial(handler, argument))
            # A plain function can also return a coroutine, for example if it is a lambda that calls an async function.
            if result is not None and inspect.isawaitable(result):
                await self._await_handler(call, result)
            return error
        except GeneratorExit:  # the interpreter is discarding this coroutine
            raise
        except BaseException as raised:  # this includes SystemExit, and the cancellation of a task that is awaited
            if isinstance(raised, KeyboardInterrupt) and threading.current_thread() is threading.main_thread():
                raise  # Ctrl-C has interrupted the application's event loop
            return raised

    async def _await_handler(self, call: _Call, result: Awaitable[object]) -> None:
        if call.is_cancelled and call.task:
            call.task.cancel()
        call.is_awaiting = True
        await result

    def _report(self, call: _Call, error: BaseException) -> None:
        first = call.deliveries[0].message
        if self._options.is_batch:
            subject = f"a batch of {len(call.deliveries)} messages of {self.queue!r}, starting with {first.id}"
        else:
            subject = f"message {first.id} of {self.queue!r} (delivery {first.deliveries})"
        if isinstance(error, Retry):
            logger.debug("the handler requested a retry of %s", subject)
        elif isinstance(error, Reject):
            logger.warning("the handler rejected %s: %s", subject, error.reason)
        else:
            logger.error("the handler failed on %s", subject, exc_info=error)

    # --- Shutdown ---

    def _set_shutdown_timer(self, delay: float, callback: Callable[[], None]) -> None:
        if self._shutdown_timer:
            self._shutdown_timer.cancel()
        self._shutdown_timer = self._loop.call_later(delay, callback)

    def _give_up(self) -> None:
        """Ends the grace period: cancels the remaining calls, requeues their messages and starts the close timeout."""
        if self.gave_up_at:
            return
        self.gave_up_at = self._loop.time()
        if self._calls:
            logger.warning("the grace period has ended, cancelling %d handlers of %r", len(self._calls), self.queue)
        for call in self._calls:
            self._settle_all(call, REQUEUE)
            call.cancel("shutdown")
        error = HoldfastError(Code.TIMEOUT, f"the consumer of {self.queue!r} stopped with unconfirmed acks")
        self._set_shutdown_timer(self._cluster.options.close_timeout, lambda: self._session.time_out(error))
        self.wake()

    async def _run(self) -> HoldfastError | None:
        try:
            error = await self._session.reconnector.done
        finally:
            self.gave_up_at = self.gave_up_at or self._loop.time()
            self._waiting.clear()
            for call in self._calls:
                call.cancel("shutdown" if self.is_stopping else "session-lost")
            for timer in (self._shutdown_timer, self._batch_timer, *(call.timer for call in self._calls)):
                if timer:
                    timer.cancel()
        if tasks := [call.task for call in self._calls if call.task]:
            await asyncio.wait(tasks, timeout=CLEANUP_SECS)
        self._pool.close()
        return error
