"""The synchronous API. Each method runs the asyncio method of the same name in the client's background thread."""

import asyncio
import concurrent.futures
import inspect
import threading
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Any, Self, TypeVar, Unpack

from ._async import AsyncClient, AsyncConsumer, AsyncTopic, check_name, check_not_in_handler
from ._background import Background, process_identity
from ._batch import MessageId
from ._consumer import ConsumerOptions
from ._control import Setting
from ._errors import UsageError, check
from ._gevent import Spawner, threads_are_greenlets
from ._jobs import CancelResult, Job, RescheduleResult, ScheduleBody, ScheduleOptions, ScheduleStatus
from ._logging import logger
from ._message import Message
from ._options import ClientOptions, Duration, Options, read_options
from ._outgoing import Body, Outgoing, PublishOptions
from ._signals import hold_signals, stop_on_signals
from ._threads import GreenletPool, call_on_loop

T = TypeVar("T")


class Consumer:
    """A running consumer, as returned by Queue.consume(). It exists only in the process that started it."""

    def __init__(self, background: Background, consumer: AsyncConsumer) -> None:
        self._background = background
        self._consumer = consumer

    def stop(self, grace_period: float | None = None) -> None:
        """Shuts down this consumer as Client.close() does, and leaves the client open."""
        self._wait_for(lambda: self._consumer.stop(grace_period))

    def wait(self) -> None:
        """Blocks until the consumer has ended. Raises HoldfastError if it failed, for example on a deleted queue."""
        self._wait_for(self._consumer.wait)

    def _wait_for(self, function: Callable[[], Awaitable[None]]) -> None:
        dispatcher = self._consumer._dispatcher
        check_not_in_handler([dispatcher])
        if not dispatcher.done.done():
            self._background.call(lambda _: function())
        elif error := dispatcher.done.result():  # the event loop may have ended
            raise error


class Topic:
    """A handle for publishing to a topic. It needs no closing, and it works in every thread and after a fork."""

    _prefix = AsyncTopic._prefix

    def __init__(self, client: "Client", name: str) -> None:
        self.name = check_name(name)
        self._client = client

    def __repr__(self) -> str:
        return f"<holdfast.{type(self).__name__} {self.name!r}>"

    def _handle(self, client: AsyncClient) -> AsyncTopic:
        return client.queue(self.name) if isinstance(self, Queue) else client.topic(self.name)

    def publish(self, body: Body, *, timeout: float | None = None, **options: Unpack[PublishOptions]) -> MessageId:
        """Publishes a message, and returns its id when the cluster has confirmed it.

        A dict or a list is sent as JSON. PublishOptions describes the options. timeout overrides the client's
        publish_timeout, which is 10 seconds by default. Raises HoldfastError on failure. After a timeout, its text
        states whether the message may be stored.
        """
        return self._client._call(lambda client: self._handle(client).publish(body, timeout=timeout, **options))

    def submit(
        self, body: Body, *, timeout: float | None = None, **options: Unpack[PublishOptions]
    ) -> concurrent.futures.Future[MessageId]:
        """Starts a publish, and returns a future for the message id. A failure is also logged.

        Blocks only while max_pending publishes are unconfirmed. Messages are stored in the order of the calls. The
        future's callbacks run on the client's event loop and must not block. Under gevent, they run in a greenlet.
        """
        # gevent's futures must be completed in the thread of the greenlets that wait for them.
        spawner = Spawner() if threads_are_greenlets() else None

        async def start(client: AsyncClient) -> concurrent.futures.Future[MessageId]:
            inner = await self._handle(client).submit(body, timeout=timeout, **options)
            return _to_thread_future(self.name, inner, spawner)

        try:
            return self._client._call(start)
        except BaseException:
            if spawner:
                spawner.close()
            raise

    def publish_many(
        self, messages: Iterable[Body | Outgoing], *, timeout: float | None = None, **options: Unpack[PublishOptions]
    ) -> list[MessageId]:
        """Publishes the messages in order without waiting for each confirmation, and returns their ids.

        The options and the timeout apply to each message. The call is not atomic. If any message fails, it raises
        PublishManyError, which has the outcome of every message.
        """
        check(not isinstance(messages, str | bytes | Mapping), "publish_many needs a list of messages, not one message")
        # The iteration happens in the caller's thread, because it may block or use that thread's database connection.
        items = list(messages)
        return self._client._call(lambda client: self._handle(client).publish_many(items, timeout=timeout, **options))

    def declare_schedule(self, name: str, body: ScheduleBody, **options: Unpack[ScheduleOptions]) -> ScheduleStatus:
        """Makes the cluster publish the body at each occurrence. ScheduleOptions describes the options.

        Creates the schedule or replaces its definition. An equal definition changes nothing, and a paused schedule
        stays paused.
        """
        return self._client._call(lambda client: self._handle(client).declare_schedule(name, body, **options))

    def get_schedule(self, name: str) -> ScheduleStatus | None:
        """Returns the status of a schedule, or None if it does not exist."""
        return self._client._call(lambda client: self._handle(client).get_schedule(name))

    def pause_schedule(self, name: str) -> None:
        """Stops a schedule until resume_schedule(). The occurrences in between are dropped."""
        self._client._call(lambda client: self._handle(client).pause_schedule(name))

    def resume_schedule(self, name: str) -> None:
        """Continues a paused schedule with its next occurrence."""
        self._client._call(lambda client: self._handle(client).resume_schedule(name))

    def delete_schedule(self, name: str) -> bool:
        """Deletes a schedule. Returns False if it is already gone, which the library's own retry can also cause."""
        return self._client._call(lambda client: self._handle(client).delete_schedule(name))


class Queue(Topic):
    """A handle for a queue or a subscription. It needs no closing, and it works in every thread and after a fork."""

    _prefix = ""

    def consume(
        self,
        handler: Callable[[Message], object],
        *,
        concurrency: int = 1,
        prefetch: int = 0,
        timeout: float | None = None,
        manual_ack: bool = False,
    ) -> Consumer:
        """Starts to call the handler for each message in a thread pool, and returns when the consumer has logged in.

        If the handler returns, the message is acknowledged. If it raises an exception, the exception is logged and the
        message is retried with the queue's back-off. It can also raise Retry or Reject. A worker process starts all its
        consumers and then calls Client.run().

        concurrency  The maximum number of handlers that run at the same time.
        prefetch     The number of further messages that may wait in the consumer for a free handler.
        timeout      The time after which message.cancelled becomes True and the message is retried. The default is
                     unlimited.
        manual_ack   If True, returning does not acknowledge. The message occupies its slot until the application calls
                     its ack(), retry() or reject(), or until the timeout ends.
        """
        return self._start(ConsumerOptions(handler, concurrency, prefetch, timeout, manual_ack))

    def consume_batch(
        self,
        handler: Callable[[list[Message]], object],
        *,
        max_size: int = 100,
        max_wait: float = 1,
        concurrency: int = 1,
        prefetch: int = 0,
        timeout: float | None = None,
        manual_ack: bool = False,
    ) -> Consumer:
        """Starts a consumer whose handler receives lists of messages. The other arguments are those of consume().

        A batch starts when it has max_size messages, or when its first message has waited for max_wait seconds. The
        handler's result applies to the messages that it has not settled individually. The product of concurrency and
        max_size, plus prefetch, must not exceed 1024.
        """
        return self._start(
            ConsumerOptions(handler, concurrency, prefetch, timeout, manual_ack, True, max_size, max_wait)
        )

    def get_job(self, job_id: str) -> Job | None:
        """Returns the pending job that has this id, or else the last finished one on record, or None."""
        return self._client._call(lambda client: client.queue(self.name).get_job(job_id))

    def cancel_job(self, job_id: str, *, in_flight: bool = False) -> CancelResult:
        """Deletes a pending job. Returns "cancelled", or else "not_found" or "in_flight".

        With in_flight, a running job is deleted too, and its handler is cancelled.
        """
        return self._client._call(lambda client: client.queue(self.name).cancel_job(job_id, in_flight=in_flight))

    def reschedule_job(
        self, job_id: str, *, deliver_at: datetime | None = None, delay: Duration | None = None
    ) -> RescheduleResult:
        """Changes the delivery time of a pending job. Returns "rescheduled", or else "not_found" or "in_flight"."""
        return self._client._call(
            lambda client: client.queue(self.name).reschedule_job(job_id, deliver_at=deliver_at, delay=delay)
        )

    def info(self) -> dict[str, Any]:
        """Returns the counters and settings that `holdfastctl queue show --json` prints."""
        return self._client._call(lambda client: client.queue(self.name).info())

    def _start(self, options: ConsumerOptions) -> Consumer:
        background = self._client._background()
        hold_signals(background.client)
        if threads_are_greenlets() and inspect.iscoroutinefunction(options.handler):
            raise UsageError("an async handler cannot use the locks and sockets of gevent: use a plain def handler")
        pool = GreenletPool() if threads_are_greenlets() else None
        try:
            consumer = background.call(lambda client: client._consume(self.name, replace(options, pool=pool)))
        except BaseException:
            if pool:
                pool.close()
            raise
        return Consumer(background, consumer)


class _ProcessState:
    """The part of a Client that each process has for itself."""

    def __init__(self) -> None:
        self.lock = threading.RLock()  # reentrant, because a signal handler may call the client
        self.background: Background | None = None


class Client:
    """A synchronous client. All threads of a process can share it, and it keeps working in a forked child process.

    urls is a list or a comma-separated string of wss://HOST:PORT addresses. The default is $HOLDFAST_URL. ClientOptions
    describes the other arguments. The client reads the environment and connects at its first use, so a module can
    create it at import time, even during a build or an outage. Leaving a `with` block closes the client, and so does the
    normal exit of the interpreter.
    """

    def __init__(self, urls: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        options.setdefault("publish_timeout", Options.publish_timeout)  # this also limits submit(), which can block
        self._options = read_options(urls, options)
        self._states: dict[tuple[int, int], _ProcessState] = {}  # by process_identity()

    def connect(self) -> None:
        """Verifies the addresses, the certificate and the access key. Raises HoldfastError on failure."""
        self._call(AsyncClient.connect)

    def queue(self, name: str) -> Queue:
        """Returns a handle for an existing queue or subscription, without contacting the server."""
        return Queue(self, name)

    def topic(self, name: str) -> Topic:
        """Returns a handle for an existing topic, without contacting the server."""
        return Topic(self, name)

    def declare_queue(
        self, name: str, settings: Mapping[str, Setting] | None = None, /, **more_settings: Setting
    ) -> Queue:
        """Creates the queue if it does not exist, and returns a handle for it.

        The settings are those of holdfastctl(8), as a mapping or as keywords such as max_deliveries=5. An existing queue
        is never changed. If its settings differ, the library logs a warning.
        """
        self._call(lambda client: client.declare_queue(name, settings, **more_settings))
        return self.queue(name)

    def declare_topic(
        self, name: str, settings: Mapping[str, Setting] | None = None, /, **more_settings: Setting
    ) -> Topic:
        """Creates the topic if it does not exist, and returns a handle for it. See declare_queue()."""
        self._call(lambda client: client.declare_topic(name, settings, **more_settings))
        return self.topic(name)

    def declare_subscription(
        self,
        name: str,
        settings: Mapping[str, Setting] | None = None,
        /,
        *,
        topic: str,
        kinds: str | Sequence[str] = (),
        prefix: str | None = None,
        **more_settings: Setting,
    ) -> Queue:
        """Creates a subscription of the topic if it does not exist, and returns a handle for it. See declare_queue().

        kinds and prefix restrict the subscription to messages with one of these kinds and with this subject prefix.
        """
        all_settings = {**(settings or {}), **more_settings}
        self._call(
            lambda client: client.declare_subscription(name, all_settings, topic=topic, kinds=kinds, prefix=prefix)
        )
        return self.queue(name)

    def promote(self, queue: str, message_id: str, /) -> None:
        """Makes a delayed or retrying message ready now, which requires the manage permission.

        Does nothing if the message is already ready or in flight.
        """
        self._call(lambda client: client.promote(queue, message_id))

    def bind(
        self,
        queue: str,
        /,
        *,
        topic: str,
        kinds: str | Sequence[str] = (),
        prefix: str | None = None,
        policy: Mapping[str, Any] | str | None = None,
        policy_scope: str | None = None,
        form: str | None = None,
    ) -> None:
        """Subscribes an existing queue to a topic, unless it is already subscribed. A queue can have many topics.

        The filter is either kinds and prefix, or an SNS filter policy. policy_scope is "attributes" (default) or
        "body", and form is "native" (default), "raw" or "sns". An existing subscription is never changed.
        """
        self._call(
            lambda client: client.bind(
                queue, topic=topic, kinds=kinds, prefix=prefix, policy=policy, policy_scope=policy_scope, form=form
            )
        )

    def run(self, *, handle_signals: bool = True) -> None:
        """Blocks until SIGINT, SIGTERM, stop() or the failure of a consumer, and then closes the client.

        A second signal ends the grace period. Signals are handled only in the main thread. Raises HoldfastError if a
        consumer failed or if close() fails.
        """
        background = self._background()
        with stop_on_signals(background.client._stop_soon, handle_signals):
            background.finish(lambda client: client.run(handle_signals=False))

    def stop(self) -> None:
        """Starts to close the client and returns at once. A handler or a signal handler may call this method."""
        self._background().client.stop()

    def close(self, grace_period: float | None = None) -> None:
        """Shuts down the consumers, waits for unconfirmed publishes and disconnects. Other processes are unaffected.

        The consumers accept no more messages, and running handlers get the grace period to finish. The remaining
        handlers are then cancelled, and their messages are requeued. Raises HoldfastError with the code TIMEOUT if acks
        or publishes are still unconfirmed after the client's close_timeout.
        """
        self._background().finish(lambda client: client.close(grace_period))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _background(self) -> Background:
        identity = process_identity()
        state = self._states.get(identity) or self._states.setdefault(identity, _ProcessState())
        with state.lock:
            state.background = state.background or Background(self._options)
            return state.background

    def _call(self, function: Callable[[AsyncClient], Awaitable[T]]) -> T:
        return self._background().call(function)


def connect(urls: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> Client:
    """Creates a Client and verifies the addresses, the certificate and the access key."""
    client = Client(urls, **options)
    client._background()  # if this step fails, there is nothing to close
    try:
        client.connect()
    except BaseException:
        client.close()
        raise
    return client


def _to_thread_future(
    name: str, inner: asyncio.Future[MessageId], spawner: Spawner | None
) -> concurrent.futures.Future[MessageId]:
    """Returns a thread-safe future with the outcome of a publish. Cancelling it cancels the publish.

    If there is a spawner, it completes the future and is then closed.
    """
    outer: concurrent.futures.Future[MessageId] = concurrent.futures.Future()

    def copy_outcome() -> None:
        with suppress(concurrent.futures.InvalidStateError):  # the application has cancelled the future
            if inner.cancelled():
                outer.cancel()
                outer.set_running_or_notify_cancel()  # wakes the callers of concurrent.futures.wait()
            elif error := inner.exception():
                logger.warning("a submitted publish to %r failed: %s", name, error)
                outer.set_exception(error)
            else:
                outer.set_result(inner.result())

    def on_done(_: object) -> None:
        if spawner:
            spawner.spawn(copy_outcome)
            spawner.close()
        else:
            copy_outcome()

    inner.add_done_callback(on_done)
    outer.add_done_callback(lambda _: call_on_loop(inner.get_loop(), inner.cancel) if outer.cancelled() else None)
    return outer
