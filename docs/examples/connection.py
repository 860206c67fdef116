"""The WebSocket connection that the Python examples share. It needs the package websockets."""
import asyncio
import json
import os
import sys

import websockets


class RequestFailed(Exception):
    """The server replied with a failure."""


class Connection:
    def __init__(self, websocket):
        self.websocket = websocket

    async def send(self, **fields):
        await self.websocket.send(json.dumps(fields))

    async def receive(self):
        """Returns the next frame as a dictionary. Raises RequestFailed if that frame reports a failure."""
        frame = json.loads(await self.websocket.recv())
        if frame.get("status") == "Failure.":
            raise RequestFailed("The request failed with code {code}: {reason}".format_map(frame))
        return frame


def run(work, **login_fields):
    """Connects to HOLDFAST_URL, logs in and awaits work(connection). Exits with status 1 after an error."""
    url = os.environ["HOLDFAST_URL"]
    credentials = {"username": os.environ["HOLDFAST_USERNAME"], "password": os.environ["HOLDFAST_PASSWORD"]}

    async def connect_and_work():
        async with websockets.connect(url) as websocket:
            connection = Connection(websocket)
            await connection.send(queuetype="distribute", **credentials, **login_fields)
            await connection.receive()
            await work(connection)

    try:
        asyncio.run(connect_and_work())
    except (RequestFailed, websockets.WebSocketException, OSError) as problem:
        sys.exit(f"{url}: {problem}")
