"""The asyncio API. The synchronous API runs these classes on an event loop in a background thread."""

import asyncio
import math
import os
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from itertools import islice
from typing import Any, Self, Unpack

from . import _control, _jobs
from ._batch import MessageId, to_json
from ._consumer import ConsumerOptions, Dispatcher
from ._control import Setting
from ._errors import Code, HoldfastError, UsageError, check
from ._jobs import CancelResult, Job, RescheduleResult, ScheduleBody, ScheduleOptions, ScheduleStatus
from ._logging import logger
from ._message import Message
from ._options import ClientOptions, Duration, Options, read_options, to_seconds
from ._outgoing import Body, Outgoing, PublishOptions
from ._publisher import Publisher
from ._reconnector import MAX_DIALS, TOPIC_PREFIX, Cluster
from ._signals import hold_signals, is_signal_held, stop_on_signals
from ._threads import call_on_loop

MAX_IDLE_PUBLISHERS = 256  # with this many publishers, a new one replaces an idle one
ENCODABLE = re.compile(r"[^\ud800-\udfff]+")


def check_name(name: str) -> str:
    check(isinstance(name, str) and ENCODABLE.fullmatch(name), f"a queue or topic needs a name, not {name!r}")
    return name


def check_not_in_handler(dispatchers: Iterable[Dispatcher]) -> None:
    if any(dispatcher.is_called_by_handler() for dispatcher in list(dispatchers)):
        raise UsageError(
            "a handler cannot wait for its own consumer to end, because the consumer waits for the handler: "
            "call client.stop() instead"
        )


def _timeout_or(given: float | None, default: float) -> float:
    return default if given is None else to_seconds("timeout", given)


class AsyncConsumer:
    """A running consumer, as returned by AsyncQueue.consume()."""

    def __init__(self, client: "AsyncClient", dispatcher: Dispatcher) -> None:
        self._client = client
        self._dispatcher = dispatcher

    async def stop(self, grace_period: float | None = None) -> None:
        """Shuts down this consumer as AsyncClient.close() does, and leaves the client open."""
        self._client._check_loop()
        check_not_in_handler([self._dispatcher])
        self._dispatcher.stop(self._client._grace_period(grace_period))
        await self.wait()

    async def wait(self) -> None:
        """Waits until the consumer has ended. Raises HoldfastError if it failed, for example on a deleted queue."""
        self._client._check_loop()
        check_not_in_handler([self._dispatcher])
        if error := await asyncio.shield(self._dispatcher.done):
            raise error


class AsyncTopic:
    """A handle for publishing to a topic. Creating a handle costs nothing, and it needs no closing."""

    _prefix = TOPIC_PREFIX

    def __init__(self, client: "AsyncClient", name: str) -> None:
        self.name = check_name(name)
        self._client = client

    def __repr__(self) -> str:
        return f"<holdfast.{type(self).__name__} {self.name!r}>"

    async def publish(
        self, body: Body, *, timeout: float | None = None, **options: Unpack[PublishOptions]
    ) -> MessageId:
        """Publishes a message, and returns its id when the cluster has confirmed it.

        A dict or a list is sent as JSON. PublishOptions describes the options. timeout overrides the client's
        publish_timeout, which is 10 seconds by default. Raises HoldfastError on failure. After a timeout, its text
        states whether the message may be stored. After a cancellation, it may or may not be stored.
        """
        secs = _timeout_or(timeout, self._client._options.publish_timeout)
        return await (await self.submit(body, timeout=secs, **options))

    async def submit(
        self, body: Body, *, timeout: float | None = None, **options: Unpack[PublishOptions]
    ) -> asyncio.Future[MessageId]:
        """Starts a publish, and returns a future for the message id.

        Waits only while max_pending publishes are unconfirmed. Messages are stored in the order of the calls. The
        publish has no time limit, unless timeout or the client's publish_timeout is given.
        """
        secs = _timeout_or(timeout, self._client._options.submit_timeout)
        return await self._client._publisher(self._prefix + self.name).submit(body, options, secs)

    async def publish_many(
        self, messages: Iterable[Body | Outgoing], *, timeout: float | None = None, **options: Unpack[PublishOptions]
    ) -> list[MessageId]:
        """Publishes the messages in order without waiting for each confirmation, and returns their ids.

        The options and the timeout apply to each message. The call is not atomic. If any message fails, it raises
        PublishManyError, which has the outcome of every message.
        """
        check(not isinstance(messages, str | bytes | Mapping), "publish_many needs a list of messages, not one message")
        secs = _timeout_or(timeout, self._client._options.publish_timeout)
        return await self._client._publisher(self._prefix + self.name).publish_many(messages, options, secs)

    async def declare_schedule(
        self, name: str, body: ScheduleBody, **options: Unpack[ScheduleOptions]
    ) -> ScheduleStatus:
        """Makes the cluster publish the body at each occurrence. ScheduleOptions describes the options.

        Creates the schedule or replaces its definition. An equal definition changes nothing, and a paused schedule
        stays paused.
        """
        return await _jobs.declare_schedule(self._client._open_cluster(), self._prefix + self.name, name, body, options)

    async def get_schedule(self, name: str) -> ScheduleStatus | None:
        """Returns the status of a schedule, or None if it does not exist."""
        return await _jobs.get_schedule(self._client._open_cluster(), self._prefix + self.name, name)

    async def pause_schedule(self, name: str) -> None:
        """Stops a schedule until resume_schedule(). The occurrences in between are dropped."""
        await _jobs.call_schedule(self._client._open_cluster(), "pause", self._prefix + self.name, name)

    async def resume_schedule(self, name: str) -> None:
        """Continues a paused schedule with its next occurrence."""
        await _jobs.call_schedule(self._client._open_cluster(), "resume", self._prefix + self.name, name)

    async def delete_schedule(self, name: str) -> bool:
        """Deletes a schedule. Returns False if it is already gone, which the library's own retry can also cause."""
        return await _jobs.delete_schedule(self._client._open_cluster(), self._prefix + self.name, name)


class AsyncQueue(AsyncTopic):
    """A handle for a queue or a subscription. Creating a handle costs nothing, and it needs no closing."""

    _prefix = ""

    async def consume(
        self,
        handler: Callable[[Message], object],
        *,
        concurrency: int = 1,
        prefetch: int = 0,
        timeout: float | None = None,
        manual_ack: bool = False,
    ) -> AsyncConsumer:
        """Starts to call the handler for each message, and returns when the consumer has logged in.

        If the handler returns, the message is acknowledged. If it raises an exception, the exception is logged and the
        message is retried with the queue's back-off. It can also raise Retry or Reject. An async handler runs as a
        task, and a plain function runs in a thread.

        concurrency  The maximum number of handlers that run at the same time.
        prefetch     The number of further messages that may wait in the consumer for a free handler.
        timeout      The time after which a handler is cancelled and its message is retried. The default is unlimited.
        manual_ack   If True, returning does not acknowledge. The message occupies its slot until the application calls
                     its ack(), retry() or reject(), or until the timeout ends.
        """
        return await self._client._consume(
            self.name, ConsumerOptions(handler, concurrency, prefetch, timeout, manual_ack)
        )

    async def consume_batch(
        self,
        handler: Callable[[list[Message]], object],
        *,
        max_size: int = 100,
        max_wait: float = 1,
        concurrency: int = 1,
        prefetch: int = 0,
        timeout: float | None = None,
        manual_ack: bool = False,
    ) -> AsyncConsumer:
        """Starts a consumer whose handler receives lists of messages. The other arguments are those of consume().

        A batch starts when it has max_size messages, or when its first message has waited for max_wait seconds. The
        handler's result applies to the messages that it has not settled individually. The product of concurrency and
        max_size, plus prefetch, must not exceed 1024.
        """
        options = ConsumerOptions(handler, concurrency, prefetch, timeout, manual_ack, True, max_size, max_wait)
        return await self._client._consume(self.name, options)

    async def get_job(self, job_id: str) -> Job | None:
        """Returns the pending job that has this id, or else the last finished one on record, or None."""
        return await _jobs.get_job(self._client._open_cluster(), self.name, job_id)

    async def cancel_job(self, job_id: str, *, in_flight: bool = False) -> CancelResult:
        """Deletes a pending job. Returns "cancelled", or else "not_found" or "in_flight".

        With in_flight, a running job is deleted too, and its handler is cancelled.
        """
        return await _jobs.cancel_job(self._client._open_cluster(), self.name, job_id, in_flight)

    async def reschedule_job(
        self, job_id: str, *, deliver_at: datetime | None = None, delay: Duration | None = None
    ) -> RescheduleResult:
        """Changes the delivery time of a pending job. Returns "rescheduled", or else "not_found" or "in_flight"."""
        return await _jobs.reschedule_job(self._client._open_cluster(), self.name, job_id, deliver_at, delay)

    async def info(self) -> dict[str, Any]:
        """Returns the counters and settings that `holdfastctl queue show --json` prints."""
        request = {"cmd": "queue show", "name": self.name}
        return await _control.request(self._client._open_cluster(), f"show the queue {self.name!r}", request)


class AsyncClient:
    """A client for asyncio. It belongs to the event loop and the process that first use it.

    urls is a list or a comma-separated string of wss://HOST:PORT addresses. The default is $HOLDFAST_URL. ClientOptions
    describes the other arguments. The client reads the environment and connects at its first use, so a web server can
    start during an outage. Leaving an `async with` block closes the client.
    """

    def __init__(self, urls: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        self._initialize(read_options(urls, options))

    @classmethod
    def _from_options(cls, options: Options) -> Self:
        client = cls.__new__(cls)
        client._initialize(options)
        return client

    def _initialize(self, options: Options) -> None:
        self._options = options
        self._cluster: Cluster | None = None  # None until the first call that needs the cluster
        self._loop: asyncio.AbstractEventLoop | None = None
        self._pid = os.getpid()
        self._publishers: dict[str, Publisher] = {}
        self._dispatchers: set[Dispatcher] = set()
        self._has_consumed = False
        self._failure: HoldfastError | None = None  # the error of the first consumer that ended by itself
        self._should_end = asyncio.Event()  # set when a consumer fails or the shutdown starts
        self._closing: asyncio.Task[HoldfastError | None] | None = None
        self._is_closed = False  # False during the grace period, in which handlers may still publish
        self._has_reported_close = False

    async def connect(self) -> None:
        """Verifies the addresses, the certificate and the access key. Raises HoldfastError on failure."""
        await _control.request(self._open_cluster(), "connect")

    def queue(self, name: str) -> AsyncQueue:
        """Returns a handle for an existing queue or subscription, without contacting the server."""
        return AsyncQueue(self, name)

    def topic(self, name: str) -> AsyncTopic:
        """Returns a handle for an existing topic, without contacting the server."""
        return AsyncTopic(self, name)

    async def declare_queue(
        self, name: str, settings: Mapping[str, Setting] | None = None, /, **more_settings: Setting
    ) -> AsyncQueue:
        """Creates the queue if it does not exist, and returns a handle for it.

        The settings are those of holdfastctl(8), as a mapping or as keywords such as max_deliveries=5. An existing queue
        is never changed. If its settings differ, the library logs a warning.
        """
        await _control.declare(self._open_cluster(), "queue", name, {**(settings or {}), **more_settings})
        return self.queue(name)

    async def declare_topic(
        self, name: str, settings: Mapping[str, Setting] | None = None, /, **more_settings: Setting
    ) -> AsyncTopic:
        """Creates the topic if it does not exist, and returns a handle for it. See declare_queue()."""
        await _control.declare(self._open_cluster(), "topic", name, {**(settings or {}), **more_settings})
        return self.topic(name)

    async def declare_subscription(
        self,
        name: str,
        settings: Mapping[str, Setting] | None = None,
        /,
        *,
        topic: str,
        kinds: str | Sequence[str] = (),
        prefix: str | None = None,
        **more_settings: Setting,
    ) -> AsyncQueue:
        """Creates a subscription of the topic if it does not exist, and returns a handle for it. See declare_queue().

        kinds and prefix restrict the subscription to messages with one of these kinds and with this subject prefix.
        """
        fields = {"topic": topic, "kinds": kinds if isinstance(kinds, str) else ",".join(kinds), "prefix": prefix}
        all_settings = {**(settings or {}), **more_settings}
        await _control.declare(self._open_cluster(), "subscription", name, all_settings, **fields)
        return self.queue(name)

    async def promote(self, queue: str, message_id: str, /) -> None:
        """Makes a delayed or retrying message ready now, which requires the manage permission.

        Does nothing if the message is already ready or in flight.
        """
        frame = {"cmd": "msg promote", "queue": queue, "id": message_id}
        await _control.request(self._open_cluster(), f"promote the message {message_id}", frame)

    async def bind(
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
        await _control.declare(
            self._open_cluster(),
            "subscription",
            queue,
            {},
            cmd="subscription bind",
            topic=topic,
            kinds=kinds if isinstance(kinds, str) else ",".join(kinds),
            prefix=prefix,
            policy=to_json(dict(policy)) if isinstance(policy, Mapping) else policy,
            policy_scope=policy_scope,
            form=form,
        )

    async def run(self, *, handle_signals: bool = True) -> None:
        """Waits for SIGINT, SIGTERM, stop() or the failure of a consumer, and then closes the client.

        A second signal ends the grace period. Signals are handled only in the main thread. Raises HoldfastError if a
        consumer failed or if close() fails. If the call is cancelled, it still closes the client.
        """
        self._check_loop()
        check_not_in_handler(self._dispatchers)
        if not self._has_consumed and not self._should_end.is_set():
            logger.warning("run() was called, but this process has no consumer: call consume() first, after any fork")
        with stop_on_signals(self._stop_soon, handle_signals):
            try:
                await self._should_end.wait()
            finally:
                await self.close()
        if self._failure:
            raise self._failure

    def stop(self) -> None:
        """Starts to close the client and returns at once. A handler may call this method, from any thread."""
        if not self._loop or self._pid != os.getpid():
            self._check_loop()
        self._stop_soon(False)

    async def close(self, grace_period: float | None = None) -> None:
        """Shuts down the consumers, waits for unconfirmed publishes and disconnects.

        The consumers accept no more messages, and running handlers get the grace period to finish. The remaining
        handlers are then cancelled, and their messages are requeued. Raises HoldfastError with the code TIMEOUT if acks
        or publishes are still unconfirmed after the client's close_timeout.
        """
        self._check_loop()
        check_not_in_handler(self._dispatchers)
        error = await asyncio.shield(self._start_closing(self._grace_period(grace_period)))
        if error and not self._has_reported_close:
            self._has_reported_close = True
            raise error

    async def __aenter__(self) -> Self:
        self._check_loop()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def _check_loop(self) -> None:
        """Binds the client to the running loop at the first call. Raises UsageError for any other loop or process."""
        loop = asyncio.get_running_loop()
        if not self._loop:
            if self._pid != os.getpid():
                self._initialize(self._options)
            self._loop = loop
        elif self._pid != os.getpid():
            raise UsageError(
                "this AsyncClient was used in the parent process: create a new one after the fork, "
                "or use holdfast.Client, which is fork-safe"
            )
        elif loop is not self._loop:
            raise UsageError(
                "this AsyncClient belongs to another event loop: create one client for each loop, "
                "or use holdfast.Client, which works in every thread"
            )

    def _open_cluster(self) -> Cluster:
        self._check_loop()
        check(not self._is_closed, "the client is closed", Code.CLOSED)
        if not self._cluster:
            self._cluster = Cluster(self._options)
            self._cluster.on_connection_quota = self._close_idle_connections
            # In a burst, no publisher is idle yet when the next one is created.
            self._cluster.on_publisher_login = lambda: self._close_idle_publishers(MAX_IDLE_PUBLISHERS, 2 * MAX_DIALS)
        return self._cluster

    def _grace_period(self, given: float | None) -> float:
        return self._options.grace_period if given is None else to_seconds("grace_period", given)

    def _publisher(self, name: str) -> Publisher:
        cluster = self._open_cluster()
        if name not in self._publishers:
            self._close_idle_publishers(MAX_IDLE_PUBLISHERS - 1)
            self._publishers[name] = Publisher(cluster, name, lambda: self._publishers.pop(name))
        return self._publishers[name]

    def _close_idle_connections(self) -> None:
        self._close_idle_publishers(0)
        assert self._cluster
        _control.close_idle(self._cluster)

    def _close_idle_publishers(self, limit: int, max_checks: int | None = None) -> None:
        """Closes idle publishers, oldest first, until the client has at most `limit` publishers."""
        for publisher in list(islice(self._publishers.values(), max_checks)):
            if len(self._publishers) > limit:
                publisher.close_if_idle()

    async def _consume(self, name: str, options: ConsumerOptions) -> AsyncConsumer:
        cluster = self._open_cluster()
        check(not self._closing, "the client is closing", Code.CLOSED)
        hold_signals(self)
        self._has_consumed = True
        dispatcher = Dispatcher(cluster, name, options)
        self._dispatchers.add(dispatcher)
        dispatcher.done.add_done_callback(lambda _: self._on_consumer_ended(dispatcher))
        # This callback runs before the first handler, whereas the wait below can end after it.
        dispatcher.started.add_done_callback(lambda _: self._stop_consumers_if_signalled())
        await dispatcher.wait_until_started()
        return AsyncConsumer(self, dispatcher)

    def _on_consumer_ended(self, dispatcher: Dispatcher) -> None:
        self._dispatchers.remove(dispatcher)
        error = None if dispatcher.done.cancelled() else dispatcher.done.result()
        # Record only unexpected failures. consume() reports a failure to start, and stop() or close() reports a failure
        # to stop.
        if error and dispatcher.started.done() and not dispatcher.is_stopping:
            logger.error("the consumer of %r has ended: %s", dispatcher.queue, error)
            self._failure = self._failure or error
            self._should_end.set()

    def _stop_soon(self, skip_grace_period: bool) -> None:
        assert self._loop
        call_on_loop(self._loop, lambda: self._start_closing(self._grace_period(0 if skip_grace_period else None)))

    def _stop_consumers_soon(self) -> None:
        """Responds to a signal before run(). The client stays open, so that the program can continue its startup."""
        assert self._loop
        call_on_loop(self._loop, self._stop_consumers_if_signalled)

    def _stop_consumers_if_signalled(self) -> None:
        for dispatcher in self._dispatchers:
            if is_signal_held() and dispatcher.started.done():
                dispatcher.stop(self._grace_period(None))

    def _start_closing(self, grace_period: float) -> asyncio.Task[HoldfastError | None]:
        for dispatcher in self._dispatchers:
            dispatcher.stop(grace_period)
        self._should_end.set()
        self._closing = self._closing or asyncio.create_task(self._close())
        return self._closing

    async def _close(self) -> HoldfastError | None:
        dispatchers = list(self._dispatchers)
        errors = await asyncio.gather(*(dispatcher.done for dispatcher in dispatchers))
        self._is_closed = True
        # The acks and the publishes share one close timeout, which starts when the last consumer stops waiting
        # for its handlers.
        now = asyncio.get_running_loop().time()
        start = max((dispatcher.gave_up_at or now for dispatcher in dispatchers), default=now)
        deadline = start + self._options.close_timeout
        errors += await asyncio.gather(*(publisher.close(deadline) for publisher in self._publishers.values()))
        if self._cluster:
            await asyncio.gather(*_control.close_idle(self._cluster, math.inf))
        return next(filter(None, errors), None)


async def connect_async(urls: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> AsyncClient:
    """Creates an AsyncClient and verifies the addresses, the certificate and the access key."""
    client = AsyncClient(urls, **options)
    await client.connect()
    return client
