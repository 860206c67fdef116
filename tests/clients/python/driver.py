"""The Python library's driver for scenarios.json. ../README.md specifies its interface.

The driver uses the synchronous API, which calls the asyncio API, so the scenarios cover both.
"""

import json
import logging
import math
import os
import signal
import sys
import threading
import time
from concurrent.futures import Future, wait
from datetime import datetime, timedelta, timezone
from functools import partial
from pathlib import Path
from typing import Any

import holdfast
from holdfast import HoldfastError, Message

job = sys.argv[1]
args = dict(pair.split("=", 1) for pair in sys.argv[2:])
names = args["queue"].split(",")
ZONE = timezone(timedelta(hours=1))
deliver_at = datetime.fromtimestamp(int(args["deliverat"]) / 1000, ZONE) if "deliverat" in args else None
output_lock = threading.Lock()
destinations: dict[str, holdfast.Topic] = {}  # the handles for the options forward and announce


class DriverError(Exception):
    pass


class Terminated(BaseException):
    """Interrupts the main thread at SIGTERM."""


class LogPrinter(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        emit("log", level=record.levelname.lower(), text=self.format(record))


def numbers(*options: str) -> dict[str, Any]:
    return {option.replace("-", "_"): int(args[option]) for option in options if option in args}


def emit(event: str, **fields: object) -> None:
    with output_lock:
        print(json.dumps({"event": event, **fields}), flush=True)


def declare(client: holdfast.Client) -> None:
    settings = {name: int(value) for name, value in [args["settings"].split(":")]} if "settings" in args else {}
    if args.get("what") == "subscription":
        client.declare_subscription(names[0], settings, topic=args["topic"])
    elif args.get("what") == "binding":
        client.bind(names[0], topic=args["topic"], policy=json.loads(args["policy"]))
    elif args.get("what") == "promotion":
        client.promote(names[0], args["id"])
    elif args.get("what") == "topic":
        client.declare_topic(names[0], settings)
    else:
        client.declare_queue(names[0], settings)
    emit("declared")


def call_for_job(queue: holdfast.Queue, verb: str, name: str) -> dict[str, Any]:
    codes = {"cancelled": 0, "rescheduled": 0, "not_found": 226, "in_flight": 227}
    if verb == "cancel":
        return {"code": codes[queue.cancel_job(name)]}
    if verb == "stop":
        return {"code": codes[queue.cancel_job(name, in_flight=True)]}
    if verb == "at":
        return {"code": codes[queue.reschedule_job(name, deliver_at=deliver_at)]}
    if verb == "after":
        return {"code": codes[queue.reschedule_job(name, delay=int(args["delay"]))]}
    if found := queue.get_job(name):
        return {
            "id": found.id,
            "state": found.state,
            "readyAt": found.ready_at and round(found.ready_at.timestamp() * 1000),
            "outcome": found.outcome,
            "attempts": found.attempts,
            "consumer": found.consumer,
            "lastError": found.last_error,
            "hasFinished": found.finished_at is not None,
        }
    return {"code": 226}


def call_for_schedule(target: holdfast.Topic, verb: str, name: str) -> dict[str, Any]:
    if verb == "publish":
        target.publish(name, **numbers("timeout"))
        return {}
    if verb == "wait":
        wait_for_gate()
        return {}
    if verb in ("pause", "resume"):
        (target.pause_schedule if verb == "pause" else target.resume_schedule)(name)
        return {}
    if verb == "delete":
        return {"code": 0 if target.delete_schedule(name) else 609}
    options = numbers("every", "skip-overlap")
    options.update((option, args.get(option)) for option in ("cron", "key", "kind"))
    options.update(time_zone=args.get("time-zone"), subject=args.get("topic"))
    options.update(attributes={"task": args["task"]} if "task" in args else None)
    status = target.declare_schedule(name, args["body"], **options) if verb == "declare" else target.get_schedule(name)
    if not status:
        return {"code": 609}
    fields = {field: getattr(status, field) for field in ("state", "failure", "published", "created", "changed")}
    return {**fields, "nextAt": bool(status.next_at), "lastAt": bool(status.last_at), "lastId": status.last_id}


def call(client: holdfast.Client) -> None:
    queue = client.queue(names[0])
    target = client.topic(names[0]) if args.get("what") == "topic" else queue
    for verb, name in (text.split(":") for text in args["calls"].split(",")):
        try:
            is_job = verb in ("job", "cancel", "stop", "at", "after")
            result = call_for_job(queue, verb, name) if is_job else call_for_schedule(target, verb, name)
            emit("result", **{"code": 0, **result})
        except HoldfastError as error:
            emit("result", code=error.code, reason=error.reason, thrown=True)


def report(n: int, result: object) -> None:
    if isinstance(result, Future):
        result = result.exception() or result.result()
    if isinstance(result, HoldfastError):
        emit("failed", n=n, code=result.code, reason=result.reason)
    else:
        assert isinstance(result, holdfast.MessageId)
        emit("published", n=n, id=result, duplicate=result.is_duplicate, job=result.job, started=result.started)


def publish(client: holdfast.Client) -> None:
    options = numbers("delay", "ttl", "durability", "priority")
    options.update((name, args.get(name)) for name in ("key", "traceparent", "kind"))
    options.update(dedup_id=args.get("dedupid"), subject=args.get("topic"))
    options.update(deliver_at=deliver_at, job_id=args.get("jobid"), replace="replace" in args)
    if "attribute" in args:
        options["attributes"] = dict([args["attribute"].split(":")])
    targets = [client.topic(name) if args.get("what") == "topic" else client.queue(name) for name in names]
    parse: Any = bytes.fromhex if "hex" in args else json.loads if "json" in args else str
    bodies = [parse(line) for line in Path(args["bodies"]).read_text("utf-8").split("\n")[:-1]]
    if "many" in args:
        try:
            results: list[Any] = targets[0].publish_many(bodies, **options)
        except holdfast.PublishManyError as error:
            results = error.results
        for n, result in enumerate(results):
            report(n, result)
        return
    futures: list[Future[holdfast.MessageId]] = []
    for n, body in enumerate(bodies):
        try:
            if "timeout" in args:  # the contract's timeout excludes the wait for a free slot
                wait(futures[: max(0, n + 1 - int(args.get("max-pending", 1000)))])
            futures.append(targets[n % len(targets)].submit(body, timeout=float(args.get("timeout", "inf")), **options))
        except HoldfastError as error:
            report(n, error)
            continue
        emit("accepted", n=n)
        futures[-1].add_done_callback(partial(report, n))
        if "serial" in args:
            wait(futures[-1:])
    while "serial" in args:
        time.sleep(0.1)
    wait(futures)


def receive(message: Message) -> str:
    """Adds the outputs that the options request, prints the message and returns its text."""
    if "forward" in destinations:
        message.publish_on_ack(destinations["forward"], message.body, key=message.id, deliver_at=deliver_at)
    if "announce" in destinations:
        message.publish_on_ack(destinations["announce"], message.body)
    text = message.body if isinstance(message.body, str) else ""
    emit(
        "message",
        queue=message.queue,
        id=message.id,
        body=text,
        hex=isinstance(message.body, bytes) and message.body.hex(),
        json=message.json() if message.attributes.get("content-type") == "application/json" else None,
        deliveries=message.deliveries,
        receivedAt=message.received_at.timestamp(),
        key=message.key,
        attributes=message.attributes,
        traceparent=message.traceparent,
        kind=message.kind,
        topic=message.subject,
        sequenceNumber=message.sequence_number,
        acceptedAt=message.accepted_at and message.accepted_at.timestamp() * 1000,
    )
    return text


def wait_for_gate() -> None:
    while not os.path.exists(args["gate"]):
        time.sleep(0.02)


def fail_if_requested(message: Message, text: str) -> None:
    if text.startswith("fail") and message.deliveries < 3:
        raise DriverError(text)


def settle_if_requested(message: Message, text: str) -> None:
    if text.startswith("later") and message.deliveries == 1:
        message.retry(after=2)
    if text.startswith("reject"):
        message.reject(text)


def handle(message: Message) -> None:
    text = receive(message)
    if text.startswith("wait"):
        wait_for_gate()
    if text.startswith("block") and message.deliveries == 1:
        message.wait_cancelled()
        emit("cancelled")
    fail_if_requested(message, text)
    if text.startswith("later") and message.deliveries == 1:
        raise holdfast.Retry(after=2)
    if text.startswith("snooze") and not Path(args["gate"]).exists():
        raise holdfast.Snooze("busy", after=3600)
    if text.startswith("hold") and not Path(args["gate"]).exists():
        raise holdfast.Snooze("busy", after=5, hold_queue=True)
    if text.startswith("reject"):
        raise holdfast.Reject(text)


def handle_manually(message: Message) -> None:
    text = receive(message)

    def settle() -> None:
        wait_for_gate()
        settle_if_requested(message, text)
        message.ack()

    threading.Thread(target=settle, daemon=True).start()


def handle_batch(messages: list[Message]) -> None:
    emit("batch", size=len(messages))
    texts = [receive(message) for message in messages]
    if texts[0].startswith("wait"):
        wait_for_gate()
    for step in (settle_if_requested, fail_if_requested):
        for message, text in zip(messages, texts, strict=True):
            step(message, text)


def consume(client: holdfast.Client) -> None:
    options = numbers("concurrency", "prefetch", "timeout")
    for option, handle_of in (("forward", client.queue), ("announce", client.topic)):
        if option in args:
            destinations[option] = handle_of(args[option])
    consumers = []
    try:
        for queue in map(client.queue, names):
            if "batch" in args:
                size, secs = int(args["batch"]), int(args.get("batch-wait", 1))
                consumers.append(queue.consume_batch(handle_batch, max_size=size, max_wait=secs, **options))
            else:
                is_manual = "manual" in args
                handler = handle_manually if is_manual else handle
                consumers.append(queue.consume(handler, manual_ack=is_manual, **options))
        for consumer in consumers:
            consumer.wait()
    finally:
        for consumer in consumers if "cancel" in args else []:
            consumer.stop()


def on_sigterm(number: int, frame: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    raise Terminated


def main() -> None:
    if "default-log" not in args:
        logging.getLogger("holdfast").addHandler(LogPrinter())
        logging.getLogger("holdfast").setLevel(logging.INFO)
    options = numbers("connect-timeout", "outage-timeout", "close-timeout", "heartbeat", "max-pending")
    if limit := args.get("publish-timeout"):
        options["publish_timeout"] = math.inf if limit == "none" else int(limit)
    if "grace" in args:
        options["grace_period"] = int(args["grace"])
    client = (holdfast.Client if "lazy" in args else holdfast.connect)(
        args.get("urls"),
        access_key=args.get("access-key"),
        ca=args.get("ca"),
        on_event=lambda event: emit(event.type, reason=str(event.error or "")),
        **options,
    )
    try:
        signal.signal(signal.SIGTERM, on_sigterm)
        {"declare": declare, "publish": publish, "consume": consume, "call": call}[job](client)
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
    except Terminated:
        pass
    try:
        client.close()
        emit("closed")
    except HoldfastError as error:
        emit("closed", code=error.code, reason=error.reason)


try:
    main()
except HoldfastError as error:
    emit("error", code=error.code, reason=error.reason)
