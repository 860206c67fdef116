"""Converts the body and the options of a publish to a request."""

from base64 import b64encode
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, TypedDict, Unpack

from ._batch import TYPE_BINARY, Frame, to_json
from ._errors import Code, HoldfastError, check
from ._options import Duration, to_utc, to_whole_seconds

MAX_MESSAGE_BYTES = 1024 * 1024
# A bound for the other options. It exceeds every limit of the server, which reports the precise rule.
MAX_OPTION_BYTES = 1024
LABELS = {"publisherkey", "dedupid", "jobid", "kind", "topic"}
WIRE_NAMES = {
    "key": "publisherkey",
    "dedup_id": "dedupid",
    "subject": "topic",
    "deliver_at": "deliverat",
    "job_id": "jobid",
}
EPOCH = datetime.fromtimestamp(0, UTC)

Body = str | bytes | Mapping[str, Any] | list[Any]
"""A message body. A mapping, such as a TypedDict, or a list is sent as JSON, with content-type: application/json."""


class PublishOptions(TypedDict, total=False):
    """The options of a message. None is the same as omitting an option.

    key          The message key, which a queue with a key-mode uses for ordering or fairness. At most 128 bytes.
    attributes   Strings that the consumer receives with the body.
    delay        The time before the first delivery, at most 365 days. The default is the queue's delay-secs.
    deliver_at   The time of the first delivery, instead of delay. It needs a time zone. A past time means now.
    job_id       An id of at most 128 bytes that is unique among a queue's pending jobs. See MessageId.job.
    replace      If True, the message replaces the pending job that has job_id. By default, that job is kept.
    ttl          The time after which the message expires.
    priority     From 1 (delivered first) to 16. The default is 8.
    durability   0 (memory), 1 (written by a quorum) or 2 (fsynced). The default is the queue's default-durability.
    dedup_id     A publish with the same id within the queue's dedup-window-secs stores nothing.
    kind         A label on which the subscriptions of a topic can filter, such as "article".
    subject      A path on whose prefix the subscriptions of a topic can filter, such as "news/sport".
    traceparent  A W3C trace context to send instead of the current one.

    delay and ttl are seconds or a timedelta, and are rounded up to whole seconds.
    """

    key: str | None
    attributes: Mapping[str, str] | None
    delay: Duration | None
    deliver_at: datetime | None
    job_id: str | None
    replace: bool | None
    ttl: Duration | None
    priority: int | None
    durability: Literal[0, 1, 2] | None
    dedup_id: str | None
    kind: str | None
    subject: str | None
    traceparent: str | None


class Outgoing:
    """A message for publish_many() that has its own options. They override the options of the call."""

    def __init__(self, body: Body, **options: Unpack[PublishOptions]) -> None:
        self.body = body
        self.options = options


def to_frame(body: Body, options: PublishOptions) -> Frame:
    """Returns the publish request, whose body is str or bytes. Raises HoldfastError if the message is invalid."""
    try:
        return _to_frame(body, _to_fields(options) if options else {})
    except (TypeError, ValueError) as cause:
        raise HoldfastError(Code.INVALID, f"cannot encode the message: {cause}") from cause


def to_output(to: str, frame: Frame) -> Frame:
    """Returns a request from to_frame() in the JSON form that an output of an ack needs."""
    check(not frame.keys() & {"jobid", "replace"}, "a message that is published with an ack cannot have a job id")
    if isinstance(frame["body"], str):
        return {"to": to, **frame}
    return {"to": to, **frame, "body": b64encode(frame["body"]).decode(), "type": TYPE_BINARY}


def _to_fields(options: PublishOptions) -> Frame:
    if unknown := options.keys() - PublishOptions.__optional_keys__:
        raise HoldfastError(Code.INVALID, f"unknown publish option: {', '.join(sorted(unknown))}")
    frame: Frame = {WIRE_NAMES.get(name, name): value for name, value in options.items() if value is not None}
    attributes = dict(frame.pop("attributes", {}))
    if traceparent := frame.pop("traceparent", None):
        attributes["traceparent"] = traceparent
    replaces = frame.pop("replace", False)
    for name, value in frame.items():
        if name in LABELS:
            check(isinstance(value, str), f"the option {name} must be a string")
            check(len(value.encode()) <= MAX_OPTION_BYTES, f"the option {name} is too long")
        elif name in ("delay", "ttl"):
            frame[name] = to_whole_seconds(name, value)
        elif name == "deliverat":
            frame[name] = (to_utc("deliver_at", value) - EPOCH) // timedelta(milliseconds=1)
        else:
            check(type(value) is not bool and isinstance(value, int), f"the option {name} must be an integer")
    if replaces:
        frame["replace"] = True
    if attributes:
        frame["attributes"] = attributes
    return frame


def _to_frame(body: Body, frame: Frame) -> Frame:
    if not isinstance(body, (str, bytes)):
        if not isinstance(body, (dict, list, Mapping)):
            raise HoldfastError(Code.INVALID, f"the body must be str, bytes, dict or list, not {type(body).__name__}")
        body = to_json(body if isinstance(body, (dict, list)) else dict(body))
        frame.setdefault("attributes", {}).setdefault("content-type", "application/json")
    size = len(body.encode() if isinstance(body, str) else body)
    for name, value in frame.get("attributes", {}).items():
        check(isinstance(name, str) and isinstance(value, str), f"the attribute {name!r} must be a string")
        size += len(name.encode()) + len(value.encode())
    if size > MAX_MESSAGE_BYTES:
        raise HoldfastError(Code.TOO_LARGE, f"the message has {size} bytes, and the maximum is 1 MiB")
    frame["body"] = body
    return frame
