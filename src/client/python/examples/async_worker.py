"""An asyncio worker that publishes a follow-up job, and finishes its jobs before it exits on Ctrl-C or SIGTERM."""

import asyncio
import logging
import os

import holdfast

PREFIX = os.environ.get("QUEUE_PREFIX", "")


async def main() -> None:
    logging.basicConfig(level=logging.INFO)
    async with holdfast.AsyncClient() as client:
        orders = await client.declare_queue(PREFIX + "orders")
        emails = await client.declare_queue(PREFIX + "emails")

        async def ship(message: holdfast.Message) -> None:
            order = message.json()
            logging.info("shipping order %d", order["id"])
            await asyncio.sleep(0.2)  # stands for the work, and raises CancelledError at the timeout
            # The handler can run twice for one order. The deduplication id prevents a second email.
            await emails.publish({"to": order["email"]}, dedup_id=f"shipped:{message.id}")

        await orders.consume(ship, concurrency=50, timeout=60)
        await client.run()


if __name__ == "__main__":
    asyncio.run(main())
