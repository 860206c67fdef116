"""A received message, and the ways in which a handler can settle it."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, Literal, Unpack

from ._batch import Frame, to_json
from ._errors import check
from ._gevent import Event, new_event, original
from ._options import Duration, to_whole_seconds
from ._outgoing import Body, PublishOptions, to_frame, to_output
from ._tracing import add_trace_context

if TYPE_CHECKING:
    from ._async import AsyncTopic
    from ._sync import Topic

MAX_RETRY_SECS = 365 * 24 * 60 * 60
MAX_REASON_BYTES = 256

CancelReason = Literal["timeout", "revoked", "session-lost", "shutdown"]

ACK: Frame = {"ack": 1}
UNSEEN: Frame = {"ack": 0, "unseen": True}
REQUEUE: Frame = {"ack": 0, "requeue": True}


def _nack(reason: str) -> Frame:
    line = re.sub(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]", " ", reason[:MAX_REASON_BYTES])
    return {"ack": 0, "reason": line.encode()[:MAX_REASON_BYTES].decode(errors="ignore")} if line else {"ack": 0}


class Retry(Exception):
    """A handler raises this exception to have its message redelivered. It is not logged as an error.

    after is the delay in seconds or as a timedelta. Without it, the queue's back-off applies. The retry counts towards
    the queue's max-deliveries. The reason appears in the message's history.
    """

    def __init__(self, reason: str = "", *, after: Duration | None = None) -> None:
        super().__init__(reason)
        check(
            not isinstance(reason, int | float | timedelta),
            f'the first argument of {type(self).__name__} is the reason: {type(self).__name__}("busy", after=30)',
        )
        self.after = None if after is None else to_whole_seconds("after", after)
        self.reason = reason
        check((self.after or 0) <= MAX_RETRY_SECS, "a retry can be delayed by at most 365 days")


class Snooze(Retry):
    """A Retry that uses no attempt and does not count as a delivery, for example after an HTTP 429.

    The delay is at least one second, which is also the default. With hold_queue, the whole queue delivers nothing for
    that time, but for at most an hour.
    """

    def __init__(self, reason: str = "", *, after: Duration | None = None, hold_queue: bool = False) -> None:
        super().__init__(reason, after=after)
        self.hold_queue = hold_queue


class Reject(Exception):
    """A handler raises this exception to dead-letter its message. The reason is stored with the dead letter."""

    def __init__(self, reason: str = "") -> None:
        super().__init__(reason)
        self.reason = reason


def settlement_for(error: BaseException) -> Frame:
    """Returns the nack for a message whose handler raised the error."""
    if isinstance(error, Reject):
        return _nack(str(error.reason))
    if isinstance(error, Snooze):
        return {**_nack(str(error.reason)), "snooze": error.after or 1, **({"hold": True} if error.hold_queue else {})}
    if isinstance(error, Retry):
        return {**_nack(str(error.reason)), "retry": True if error.after is None else error.after}
    try:
        text = str(error)
    except Exception:  # the application's __str__ is broken, but the message must still be settled
        text = ""
    return {**_nack(f"{type(error).__name__}: {text}" if text else type(error).__name__), "retry": True}


@dataclass(eq=False)
class Message:
    """A message that was delivered to a consumer. A unit test of a handler can construct one with Message(body).

    All methods may be called from any thread. ack(), retry() and reject() return at once and are not awaited. The first
    of these calls settles the message. Later calls have no effect, and neither has a call after a cancellation.
    """

    body: str | bytes
    """The body. It is bytes if the message was published as binary data."""
    id: str = ""
    """The message id, which is the same in every delivery."""
    queue: str = ""
    """The name of the queue or subscription that delivered the message."""
    key: str | None = None
    attributes: dict[str, str] = field(default_factory=dict)
    deliveries: int = 1
    """The number of deliveries so far, including this one."""
    received_at: datetime = field(default_factory=lambda: datetime.now(UTC))
    """The time at which the server received the message."""

    # The following fields apply only to messages that were published to a topic.
    sequence_number: int | None = None
    kind: str | None = None
    subject: str | None = None
    accepted_at: datetime | None = None
    replayed: bool = False
    dead_deliveries: int | None = None
    dead_reason: str | None = None
    dead_at: datetime | None = None

    cancel_reason: CancelReason | None = field(default=None, init=False)
    """The reason why the handler should stop working on this message, or None."""

    def __post_init__(self) -> None:
        self._settle: Callable[[Frame], None] = lambda settlement: None
        self._lock = original("_thread", "allocate_lock")()  # protects the next three fields
        self._cancelled: Event | None = None  # created for the first wait
        self._outputs: list[str] = []  # the JSON texts of the messages that are published with the ack
        self._is_decided = False  # the application has chosen a settlement, even if it came too late

    @property
    def traceparent(self) -> str | None:
        """The W3C trace context of the publish, if the message has one."""
        return self.attributes.get("traceparent")

    @property
    def cancelled(self) -> bool:
        """True if the handler should stop working on this message, because its result would be ignored."""
        return self.cancel_reason is not None

    def wait_cancelled(self, timeout: float | None = None) -> bool:
        """Blocks until the message is cancelled or the timeout ends, and returns True if it is cancelled.

        A plain handler can use this method instead of time.sleep(). An async handler must not call it.
        """
        with self._lock:
            event = self._cancelled = self._cancelled or new_event()
        return self.cancelled or event.wait(timeout)

    def json(self) -> Any:
        """Returns the body parsed as JSON. Raises ValueError if the body is not JSON."""
        return json.loads(self.body)

    def publish_on_ack(self, destination: "Topic | AsyncTopic", body: Body, **options: Unpack[PublishOptions]) -> None:
        """Adds a message that is published atomically with this message's ack, so that a step takes effect once.

        destination is the handle of a queue or topic. The call sends nothing and is not awaited. If this message is
        retried, rejected or cancelled, the added messages are discarded. If the server rejects one of them, none is
        published, and the library logs the error and retries this message.

        When a batch handler returns, the messages that it has not settled and their added messages form one atomic
        request. Raises HoldfastError if the new message is invalid or the application has already settled this one.
        """
        check(hasattr(destination, "_prefix"), "the destination must be a handle, such as client.queue(name)")
        frame = to_output(destination._prefix + destination.name, to_frame(body, options))
        add_trace_context(frame)
        with self._lock:
            check(not self._is_decided, f"publish_on_ack() was called after message {self.id} had been settled")
            self._outputs.append(to_json(frame))

    def ack(self) -> None:
        """Acknowledges the message, which deletes it."""
        self._settle_once(ACK)

    def retry(self, reason: str = "", *, after: Duration | None = None) -> None:
        """Requests a new delivery of the message. The arguments are those of Retry."""
        self._settle_once(settlement_for(Retry(reason, after=after)))

    def snooze(self, reason: str = "", *, after: Duration | None = None, hold_queue: bool = False) -> None:
        """Postpones the message without using an attempt. The arguments are those of Snooze."""
        self._settle_once(settlement_for(Snooze(reason, after=after, hold_queue=hold_queue)))

    def reject(self, reason: str = "") -> None:
        """Dead-letters the message. A message of durability 0 is deleted instead."""
        self._settle_once(settlement_for(Reject(reason)))

    def _settle_once(self, settlement: Frame) -> None:
        if self._decide():
            self._settle(settlement)

    def _decide(self) -> bool:
        """Records that the application has chosen a settlement. Returns False if it had already chosen one."""
        with self._lock:
            was_decided, self._is_decided = self._is_decided, True
        return not was_decided

    def _cancel(self, reason: CancelReason) -> None:
        self.cancel_reason = self.cancel_reason or reason
        if self._cancelled:
            self._cancelled.set()


def from_milliseconds(milliseconds: int | None) -> datetime | None:
    return datetime.fromtimestamp(milliseconds / 1000, UTC) if milliseconds else None


def parse_delivery(queue: str, frame: Frame) -> Message:
    return Message(
        body=frame["body"],
        id=frame["id"],
        queue=queue,
        key=frame.get("publisherkey"),
        attributes=frame.get("attributes", {}),
        deliveries=frame.get("deliveries", 1),
        received_at=datetime.fromtimestamp(frame["received_ms"] / 1000, UTC),
        sequence_number=frame.get("sequence_number"),
        kind=frame.get("kind"),
        subject=frame.get("topic"),
        accepted_at=from_milliseconds(frame.get("accepted_at")),
        replayed=frame.get("replayed", False),
        dead_deliveries=frame.get("dead_deliveries"),
        dead_reason=frame.get("dead_reason"),
        dead_at=from_milliseconds(frame.get("dead_at")),
    )
