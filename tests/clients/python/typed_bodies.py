"""../compile checks with mypy that every call with a body accepts a TypedDict. Nothing runs this file."""

from typing import TypedDict

import holdfast


class Order(TypedDict):
    number: int


async def send(order: Order, queue: holdfast.Queue, other: holdfast.AsyncQueue, message: holdfast.Message) -> None:
    orders: list[Order] = [order]
    queue.publish(order)
    queue.publish(orders)
    queue.submit(order)
    queue.publish_many(orders)
    queue.publish_many([holdfast.Outgoing(order)])
    queue.declare_schedule("nightly", order, every=60)
    message.publish_on_ack(queue, order)
    await other.publish(order)
