"""Client library for the Holdfast message queue, with automatic failover. All times are in seconds."""

import asyncio
import json
import math
import ssl
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Self, Unpack
from urllib.parse import urlsplit

from ._consumer import Consumer, Handler, Message, Reject
from ._connection import Code, Event, Frame, HoldfastError, Reconnector, Options, check
from ._publisher import Publisher, PublishOptions

__all__ = ["Code", "Event", "HoldfastError", "Message", "PublishOptions", "Queue", "Reject", "connect"]


class Queue:
    """A queue, topic or subscription, as returned by connect(). Leaving an `async with` block closes it."""

    def __init__(self, options: Options, publisher_login: Frame, subscriber_login: Frame) -> None:
        self._options = options
        self._publisher = Publisher(options, publisher_login)
        self._subscriber_login = subscriber_login
        self._consumers: set[Consumer] = set()
        self._closing: asyncio.Task[None] | None = None

    async def publish(self, body: str | bytes, **options: Unpack[PublishOptions]) -> str:
        """Publishes a message and returns its id when the cluster has confirmed it.

        If the call is cancelled, the message may or may not be stored.
        """
        return await self._add(body, options)

    async def submit(self, body: str | bytes, **options: Unpack[PublishOptions]) -> asyncio.Future[str]:
        """Starts a publish and returns a future for the message id.

        Waits only until fewer than max_pending publishes are unconfirmed.
        """
        await self._publisher.wait(for_all=False)
        return self._add(body, options)

    async def consume(self, handler: Handler, *, capacity: int = 1, retry_delay: int = 1) -> None:
        """Calls the handler for each message until the queue is closed or the task is cancelled.

        If the handler returns, the message is acknowledged. If it raises an exception, the message is retried later. If
        it raises Reject, the message is dead-lettered.
        """
        check(not self._closing, "the queue is closed", Code.CLOSED)
        check(self._subscriber_login, "login has no subscriber credentials")
        check(callable(handler) and isinstance(capacity, int), "consume requires a handler and an integer capacity")
        check(isinstance(retry_delay, int) and retry_delay >= 0, "retry_delay must be a non-negative integer")
        consumer = Consumer(self._options, self._subscriber_login, handler, capacity, retry_delay)
        self._consumers.add(consumer)
        try:
            error = await asyncio.shield(consumer.done)
        except asyncio.CancelledError:
            await consumer.stop(self._options.close_timeout)
            raise
        finally:
            self._consumers.remove(consumer)
        if error and not self._closing:  # during a close, close() reports the error
            raise error

    async def close(self) -> None:
        """Waits for running handlers, acks and publishes, then logs out. A handler must not await this method."""
        self._closing = self._closing or asyncio.create_task(self._close())
        await asyncio.shield(self._closing)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def _add(self, body: str | bytes, options: PublishOptions) -> asyncio.Future[str]:
        # Handlers that are still running may publish while the queue is closing.
        check(not self._closing or self._consumers, "the queue is closed", Code.CLOSED)
        return self._publisher.add(body, options)

    async def _close(self) -> None:
        deadline = asyncio.get_running_loop().time() + self._options.close_timeout
        errors = await asyncio.gather(*(consumer.stop(self._options.close_timeout) for consumer in self._consumers))
        try:
            async with asyncio.timeout_at(deadline):
                await self._publisher.wait(for_all=True)
        except TimeoutError:
            errors.append(HoldfastError(Code.TIMEOUT, "close timed out before all messages were confirmed"))
        await self._publisher.stop()
        if error := next(filter(None, errors), None):
            raise error


def login_request(logins: Frame, role: str) -> Frame:
    login = logins.get("logins", logins).get(role, logins)
    return {**login, "role": role, "queuetype": "distribute"} if "username" in login else {}


async def connect(
    addresses: str | Sequence[str],
    *,
    login: str | Path | Frame,
    ca: str | Path | None = None,
    listener: Callable[[Event], object] | None = None,
    connect_timeout: float = 15,
    outage_timeout: float = math.inf,
    close_timeout: float = 30,
    max_pending: int = 1000,
    heartbeat: float = 2,
) -> Queue:
    """Returns a Queue when it is reachable at one of the addresses. publish() and consume() log in on first use.

    login is the path or the parsed contents of a JSON credentials file. ca is the path of a PEM file with the
    certificate authority to trust. Raises HoldfastError on failure.
    """
    urls = [url.strip() for url in (addresses.split(",") if isinstance(addresses, str) else addresses)]
    check(urls, "at least one address is required")
    check(min(max_pending, heartbeat) > 0, "max_pending and heartbeat must be positive")
    try:
        for url in map(urlsplit, urls):
            check(url.scheme == "wss" and url.hostname and url.port != 0, f"{url.geturl()!r} is not a wss:// address")
        logins = login if isinstance(login, dict) else json.loads(Path(login).read_bytes())
        publisher, subscriber = login_request(logins, "publisher"), login_request(logins, "subscriber")
        tls = ssl.create_default_context(cadata=Path(ca).read_text("ascii", "ignore") if ca else None)
    except (OSError, ValueError, TypeError, AttributeError) as cause:
        raise HoldfastError(Code.INVALID, f"invalid address, login or ca: {cause}") from cause
    check(publisher or subscriber, "login must contain a username for a publisher or a subscriber")
    options = Options(urls, tls, listener, heartbeat, outage_timeout, close_timeout, max_pending)
    if error := await Reconnector(replace(options, outage_timeout=connect_timeout)).run():
        raise error
    return Queue(options, publisher, subscriber)
