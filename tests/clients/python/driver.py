"""The Python library's driver for scenarios.json. ../README.md specifies its interface."""

import asyncio
import json
import signal
import sys
from functools import partial
from pathlib import Path
from typing import Any

from holdfast import HoldfastError, Message, Queue, Reject, connect

job = sys.argv[1]
args = dict(pair.split("=", 1) for pair in sys.argv[2:])


def numbers(*names: str) -> dict[str, Any]:
    return {name.replace("-", "_"): int(args[name]) for name in names if name in args}


def emit(event: str, **fields: object) -> None:
    print(json.dumps({"event": event, **fields}), flush=True)


def report(n: int, result: asyncio.Future[str]) -> None:
    try:
        emit("published", n=n, id=result.result())
    except HoldfastError as error:
        emit("failed", n=n, code=error.code, reason=error.reason)
    except asyncio.CancelledError:
        emit("failed", n=n, code=903, reason="cancelled")


async def publish(queue: Queue) -> None:
    options = numbers("delay", "ttl", "durability", "priority")
    options.update((name, args.get(name)) for name in ("key", "traceparent", "dedupid", "kind", "topic"))
    if "attribute" in args:
        options["attributes"] = dict([args["attribute"].split(":")])
    results = []
    for n, line in enumerate(Path(args["bodies"]).read_text("utf-8").split("\n")[:-1]):
        try:
            result = await queue.submit(bytes.fromhex(line) if "hex" in args else line, **options)
        except HoldfastError as error:
            emit("failed", n=n, code=error.code, reason=error.reason)
            continue
        emit("accepted", n=n)
        result.add_done_callback(partial(report, n))
        results.append(result)
        if "timeout" in args:
            asyncio.get_running_loop().call_later(int(args["timeout"]), result.cancel)
    if results:
        await asyncio.wait(results)


async def handle(message: Message) -> None:
    text = message.body if isinstance(message.body, str) else ""
    emit(
        "message",
        id=message.id,
        body=text,
        hex=isinstance(message.body, bytes) and message.body.hex(),
        deliveries=message.deliveries,
        receivedAt=message.received_at.timestamp(),
        key=message.key,
        attributes=message.attributes,
        traceparent=message.traceparent,
        kind=message.kind,
        topic=message.topic,
        sequenceNumber=message.sequence_number,
        acceptedAt=message.accepted_at and message.accepted_at.timestamp() * 1000,
    )
    while text.startswith("wait") and not Path(args["gate"]).exists():
        await asyncio.sleep(0.02)
    if text.startswith("fail") and message.deliveries < 3:
        raise RuntimeError(text)
    if text.startswith("reject"):
        raise Reject(text)


async def main() -> None:
    queue = await connect(
        args["urls"],
        login=args["login"],
        ca=args["ca"],
        listener=lambda event: emit(event.type, reason=str(event.error or "")),
        **numbers("connect-timeout", "outage-timeout", "close-timeout", "max-pending"),
    )
    work = asyncio.create_task(
        publish(queue) if job == "publish" else queue.consume(handle, **numbers("capacity", "retry-delay"))
    )
    over = asyncio.Event()
    work.add_done_callback(lambda _: over.set())
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, work.cancel if "cancel" in args else over.set)
    await over.wait()
    if work.done() and not work.cancelled():
        work.result()
    try:
        await queue.close()
        emit("closed")
    except HoldfastError as error:
        emit("closed", code=error.code, reason=error.reason)


try:
    asyncio.run(main())
except HoldfastError as error:
    emit("error", code=error.code, reason=error.reason)
