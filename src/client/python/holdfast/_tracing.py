"""OpenTelemetry spans by the messaging semantic conventions. Without OpenTelemetry, these functions do nothing."""

import asyncio
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from typing import TYPE_CHECKING, Any

from ._batch import Frame, MessageId
from ._errors import HoldfastError
from ._gevent import call_application
from ._options import VERSION

if TYPE_CHECKING:
    from ._message import Message

try:
    from opentelemetry import trace
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    # The tracer is a proxy until the application sets a provider, so the order of initialization does not matter.
    _tracer = trace.get_tracer("holdfast", VERSION)
    _propagator = TraceContextTextMapPropagator()
    _is_installed = True
except ImportError:
    _is_installed = False

_UNTRACED: AbstractContextManager[Callable[[BaseException], None]] = nullcontext(lambda error: None)


def _is_needed(carrier: dict[str, str]) -> bool:
    """Returns False if a span would have no effect, because there is neither an SDK nor a context to pass on."""
    if not _is_installed:
        return False
    has_sdk = not isinstance(trace.get_tracer_provider(), (trace.ProxyTracerProvider, trace.NoOpTracerProvider))
    return has_sdk or "traceparent" in carrier or trace.get_current_span() is not trace.INVALID_SPAN


def _attributes(operation: str, destination: str) -> dict[str, Any]:
    return {
        "messaging.system": "holdfast",
        "messaging.operation.name": operation,
        "messaging.operation.type": operation,
        "messaging.destination.name": destination,
    }


def _links(carriers: Sequence[dict[str, str]]) -> "list[trace.Link]":
    contexts = (trace.get_current_span(_propagator.extract(carrier)).get_span_context() for carrier in carriers)
    return [trace.Link(context) for context in contexts if context.is_valid]


def _record_error(span: "trace.Span", error: BaseException) -> None:
    span.set_attribute("error.type", str(int(error.code)) if isinstance(error, HoldfastError) else type(error).__name__)
    span.set_status(trace.Status(trace.StatusCode.ERROR, str(error)))
    span.record_exception(error)


def _end(span: "trace.Span") -> None:
    call_application(partial(span.end, time.time_ns()))


def trace_publish(destination: str, frame: Frame, result: asyncio.Future[MessageId]) -> None:
    """Starts a span that ends when `result` is done, and adds the span's context to the frame's attributes.

    If the frame already has a trace context, that context is not replaced, and the span links to it.
    """
    carrier = frame.get("attributes", {})
    if not _is_needed(carrier):
        return
    has_context = "traceparent" in carrier
    span = _tracer.start_span(
        f"send {destination}",
        kind=trace.SpanKind.CLIENT if has_context else trace.SpanKind.PRODUCER,
        attributes=_attributes("send", destination),
        links=_links([carrier]),
    )
    if not has_context:
        _propagator.inject(carrier, trace.set_span_in_context(span))
        if carrier:
            frame["attributes"] = carrier

    def end(result: asyncio.Future[MessageId]) -> None:
        if error := asyncio.CancelledError() if result.cancelled() else result.exception():
            _record_error(span, error)
        else:
            span.set_attribute("messaging.message.id", result.result())
        _end(span)

    if span.is_recording():
        result.add_done_callback(end)


def add_trace_context(frame: Frame) -> None:
    """Adds the current trace context to the attributes of a publish request, unless it already has one."""
    carrier = frame.get("attributes", {})
    if _is_installed and "traceparent" not in carrier:
        _propagator.inject(carrier)
        if carrier:
            frame["attributes"] = carrier


def trace_handler(
    queue: str, messages: Sequence["Message"], is_batch: bool
) -> AbstractContextManager[Callable[[BaseException], None]]:
    """Makes a span current while a handler runs, and yields a function that records the handler's error.

    The span links to the context of each message. For a single message, that context is also its parent.
    """
    return _handler_span(queue, messages, is_batch) if _is_needed(messages[0].attributes) else _UNTRACED


@contextmanager
def _handler_span(
    queue: str, messages: Sequence["Message"], is_batch: bool
) -> Iterator[Callable[[BaseException], None]]:
    attributes = _attributes("process", queue)
    if is_batch:
        attributes["messaging.batch.message_count"] = len(messages)
    else:
        attributes["messaging.message.id"] = messages[0].id
    with _tracer.start_as_current_span(
        f"process {queue}",
        context=_propagator.extract({} if is_batch else messages[0].attributes),
        kind=trace.SpanKind.CONSUMER,
        attributes=attributes,
        links=_links([message.attributes for message in messages]),
        end_on_exit=False,
    ) as span:
        try:
            yield lambda error: _record_error(span, error)
        finally:
            _end(span)
