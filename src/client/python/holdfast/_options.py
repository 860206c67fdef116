"""The options of a client, with their defaults and their validation."""

import math
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cache, partial
from pathlib import Path
from typing import Any, Literal, TypedDict
from urllib.parse import urlsplit

from ._errors import Code, HoldfastError, check

VERSION = "0.1.0"

Duration = float | timedelta


@dataclass(frozen=True)
class Event:
    """A notification for the on_event callback. queue is None if the event concerns the control connection."""

    type: Literal["connected", "disconnected", "session-lost"]
    queue: str | None = None
    url: str | None = None
    error: HoldfastError | None = None


class ClientOptions(TypedDict, total=False):
    """The keyword arguments of connect(), connect_async(), Client and AsyncClient. A timeout may be math.inf.

    access_key       The access key as ID:SECRET. The default is $HOLDFAST_ACCESS_KEY.
    ca               The path of a PEM file with the certificate authority to trust. The default is $HOLDFAST_CA, or
                     else the system's trust store.
    name             The name under which operators see this client. The default is HOSTNAME:PID.
    connect_timeout  The time limit for connecting, declaring and starting a consumer. The default is 15.
    publish_timeout  A publish fails if no message of its queue or topic is confirmed for this time. The default is 10.
                     Only the submit() of an AsyncClient is unlimited by default.
    outage_timeout   The length of an outage after which publishes and consumers fail. The default is unlimited.
    grace_period     The time that running handlers get to finish when a consumer stops. The default is 20.
    close_timeout    The time that a shutdown then waits for unconfirmed acks and publishes. The default is 10.
    max_pending      The number of unconfirmed publishes for each queue at which a publish waits. The default is 1000.
    heartbeat        A connection is replaced after this time without input if a request is pending, and otherwise
                     after three times as long. The default is 2.
    on_event         A function that receives each Event. It runs on the client's event loop and must not block.
    """

    access_key: str | None
    ca: str | os.PathLike[str] | None
    name: str | None
    connect_timeout: float
    publish_timeout: float
    outage_timeout: float
    grace_period: float
    close_timeout: float
    max_pending: int
    heartbeat: float
    on_event: Callable[[Event], object] | None


@dataclass(frozen=True)
class Access:
    """The validated addresses and credentials of a cluster."""

    urls: tuple[str, ...]
    key: str = field(repr=False)
    ca: str | None = field(repr=False)  # the text of the certificates


@dataclass(frozen=True)
class Options:
    """The validated options. They are immutable, so a child process can use those of its parent."""

    access: Callable[[], Access]  # reads the environment at its first successful call, and may raise HoldfastError
    name: str | None = None
    connect_timeout: float = 15
    publish_timeout: float = 10  # well above a failover, and below the 30 seconds at which gunicorn kills a worker
    submit_timeout: float = math.inf
    outage_timeout: float = math.inf
    grace_period: float = 20
    close_timeout: float = 10
    max_pending: int = 1000
    heartbeat: float = 2
    on_event: Callable[[Event], object] | None = None


def read_options(urls: str | Sequence[str] | None, given: ClientOptions) -> Options:
    """Checks all options except those of Access. Raises HoldfastError if one is invalid."""
    unknown = given.keys() - ClientOptions.__optional_keys__
    check(not unknown, f"unknown client option: {', '.join(sorted(unknown))}")
    values: dict[str, Any] = dict(given)
    values["access"] = cache(partial(_read_access, urls, values.pop("access_key", None), values.pop("ca", None)))
    options = Options(**values, submit_timeout=given.get("publish_timeout", math.inf))
    for name in ("connect_timeout", "publish_timeout", "outage_timeout", "max_pending", "heartbeat"):
        check(to_seconds(name, getattr(options, name)) > 0, f"{name} must be positive")
    for name in ("grace_period", "close_timeout"):
        to_seconds(name, getattr(options, name))
    return options


def _read_access(urls: str | Sequence[str] | None, key: str | None, ca: str | os.PathLike[str] | None) -> Access:
    addresses = _parse_urls(urls or os.environ.get("HOLDFAST_URL", ""))
    key = (key or os.environ.get("HOLDFAST_ACCESS_KEY", "")).removeprefix("\ufeff").strip(" \t\r\n")
    check(key, "no access key: pass access_key or set HOLDFAST_ACCESS_KEY")
    check(all(key.partition(":")), "the access key must have the form ID:SECRET")
    return Access(addresses, key, _read_ca(ca or os.environ.get("HOLDFAST_CA")))


def _parse_urls(urls: str | Sequence[str]) -> tuple[str, ...]:
    check(urls, "no address: pass the URLs of the nodes or set HOLDFAST_URL")
    result = tuple(url.strip().rstrip("/") for url in (urls.split(",") if isinstance(urls, str) else urls))
    for url in result:
        try:
            parts = urlsplit(url)
            is_valid = parts.hostname and parts.port != 0 and url == f"wss://{parts.netloc}" and "@" not in url
        except ValueError:
            is_valid = False
        check(is_valid, f"the address {url!r} must have the form wss://HOST:PORT, without a queue name")
    return result


def _read_ca(path: str | os.PathLike[str] | None) -> str | None:
    if not path:
        return None
    try:
        text = Path(path).read_text("ascii", "ignore")
    except OSError as cause:
        raise HoldfastError(Code.INVALID, f"cannot read the CA file: {cause}") from cause
    # An empty text would select the system's trust store.
    check(text, f"the CA file {path} is empty")
    return text


def to_seconds(name: str, value: float) -> float:
    """Returns the value of the named argument. Raises HoldfastError unless it is a non-negative number."""
    check(isinstance(value, int | float) and value >= 0, f"{name} must be a non-negative number, not {value!r}")
    return value


def to_whole_seconds(name: str, value: Duration) -> int:
    """Converts the named argument to the protocol's unit, and rounds it up."""
    seconds = to_seconds(name, value.total_seconds() if isinstance(value, timedelta) else value)
    check(math.isfinite(seconds), f"{name} must be finite")
    return math.ceil(seconds)


def to_utc(name: str, value: datetime) -> datetime:
    """Converts the named argument to UTC. A naive datetime is rejected, because it could be local time or UTC."""
    is_aware = isinstance(value, datetime) and value.utcoffset() is not None
    check(is_aware, f"{name} must be a datetime with a time zone, such as datetime.now(UTC), not {value!r}")
    return value.astimezone(UTC)
