"""Client of the Holdfast message queue: publishes and consumes through failovers. All times are in seconds."""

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
from ._connection import Code, Event, Frame, HoldfastError, Link, Options, check
from ._publisher import Publisher, PublishOptions

__all__ = ["Code", "Event", "HoldfastError", "Message", "PublishOptions", "Queue", "Reject", "connect"]


class Queue:
    """Made by connect(). `async with` closes it."""

    def __init__(self, options: Options, publisher_login: Frame, subscriber_login: Frame) -> None:
        self._options = options
        self._publisher = Publisher(options, publisher_login)
        self._subscriber_login = subscriber_login
        self._consumers: set[Consumer] = set()
        self._closing: asyncio.Task[None] | None = None

    async def publish(self, body: str | bytes, **options: Unpack[PublishOptions]) -> str:
        """Returns the message's id when the cluster has confirmed it. If cancelled, it may be stored or not."""
        return await self._add(body, options)

    async def submit(self, body: str | bytes, **options: Unpack[PublishOptions]) -> asyncio.Future[str]:
        """As publish, but waits only until fewer than max_pending are unconfirmed. The future gives the id."""
        await self._publisher.wait(for_all=False)
        return self._add(body, options)

    async def consume(self, handler: Handler, *, capacity: int = 1, retry_delay: int = 1) -> None:
        """Runs until closed or cancelled. A handler that returns acknowledges; one that raises gives back."""
        check(not self._closing, "the queue is closed", Code.CLOSED)
        check(self._subscriber_login, "there is no login for a subscriber")
        check(callable(handler) and isinstance(capacity, int), "consume takes a handler and a whole capacity")
        check(isinstance(retry_delay, int) and retry_delay >= 0, "retry_delay must be whole seconds")
        consumer = Consumer(self._options, self._subscriber_login, handler, capacity, retry_delay)
        self._consumers.add(consumer)
        try:
            error = await asyncio.shield(consumer.done)
        except asyncio.CancelledError:
            await consumer.stop(self._options.close_timeout)
            raise
        finally:
            self._consumers.remove(consumer)
        if error and not self._closing:  # else close() tells it
            raise error

    async def close(self) -> None:
        """Waits for handlers, acks and publishes, and logs out. So a handler must not await it."""
        self._closing = self._closing or asyncio.create_task(self._close())
        await asyncio.shield(self._closing)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def _add(self, body: str | bytes, options: PublishOptions) -> asyncio.Future[str]:
        # Handlers may publish to their end.
        check(not self._closing or self._consumers, "the queue is closed", Code.CLOSED)
        return self._publisher.add(body, options)

    async def _close(self) -> None:
        deadline = asyncio.get_running_loop().time() + self._options.close_timeout
        errors = await asyncio.gather(*(consumer.stop(self._options.close_timeout) for consumer in self._consumers))
        try:
            async with asyncio.timeout_at(deadline):
                await self._publisher.wait(for_all=True)
        except TimeoutError:
            errors.append(HoldfastError(Code.TIMEOUT, "closed before everything was confirmed"))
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
    dedup_window: float = 300,
    heartbeat: float = 2,
) -> Queue:
    """Returns when one of the addresses leads to the queue. Publish and consume log in when first used."""
    urls = [url.strip() for url in (addresses.split(",") if isinstance(addresses, str) else addresses)]
    check(urls, "there is no address")
    check(min(max_pending, dedup_window, heartbeat) > 0, "max_pending, dedup_window and heartbeat must be above 0")
    try:
        for url in map(urlsplit, urls):
            check(url.scheme == "wss" and url.hostname and url.port != 0, f"{url.geturl()!r} is not a wss:// address")
        logins = login if isinstance(login, dict) else json.loads(Path(login).read_bytes())
        publisher, subscriber = login_request(logins, "publisher"), login_request(logins, "subscriber")
        tls = ssl.create_default_context(cadata=Path(ca).read_text("ascii", "ignore") if ca else None)
    except (OSError, ValueError, TypeError, AttributeError) as cause:
        raise HoldfastError(Code.INVALID, f"bad address, login or ca: {cause}") from cause
    check(publisher or subscriber, "login has no username of a publisher or a subscriber")
    options = Options(urls, tls, listener, heartbeat, outage_timeout, close_timeout, max_pending, dedup_window)
    if error := await Link(replace(options, outage_timeout=connect_timeout)).run():
        raise error
    return Queue(options, publisher, subscriber)
