"""Publishes each argument as one message and prints its id."""
import sys

from connection import run


async def publish_arguments(connection):
    for body in sys.argv[1:]:
        # With durability 2 the reply means that a majority of nodes has synced the message to disk.
        await connection.send(body=body, durability=2)
        print((await connection.receive())["id"])


run(publish_arguments, role="publisher")
