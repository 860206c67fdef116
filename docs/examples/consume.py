"""Prints the id and body of each message, and acknowledges it. Runs until it is interrupted."""
from connection import run


async def print_messages(connection):
    while True:
        frame = await connection.receive()
        if "body" not in frame:  # Replies and notifications have no body.
            continue
        print(frame["id"], frame["body"], flush=True)
        # Acknowledge after the work, so that the message is delivered again if this program crashes.
        await connection.send(ack=1, id=frame["id"])


# The capacity limits how many unacknowledged messages the server sends to this subscriber.
run(print_messages, role="subscriber", capacity=8)
