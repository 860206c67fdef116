"""The base protocol without a Holdfast library. The worker uses websockets with the options of the WebSocket guide.
The publisher uses websocket-client, which reads only when it is asked to."""
import asyncio
import itertools
import json
import os
import ssl

import websocket
import websockets

from program import HAS_CONFIRMS, PREFETCH, QUEUE, input_lines, job_id, main, reconnecting, report

urls = itertools.cycle(url.rstrip("/") + "/" + QUEUE for url in os.environ["HOLDFAST_URL"].split(","))
tls = ssl.create_default_context(cafile=os.environ["HOLDFAST_CA"])
username, password = os.environ["HOLDFAST_ACCESS_KEY"].split(":")


def login(**fields):
    return json.dumps({"username": username, "password": password, "queuetype": "distribute", **fields})


async def run_jobs():
    async with websockets.connect(next(urls), ssl=tls, max_size=None, max_queue=None) as socket:
        await socket.send(login(role="subscriber", capacity=PREFETCH or 8))
        assert json.loads(await socket.recv())["status"] == "Success."
        report("ready")
        while True:
            frame = json.loads(await socket.recv())
            if "body" not in frame:
                continue
            number, secs, padding = frame["body"].split(" ", 2)
            report("started", number)
            if padding.startswith("crash") and "CRASHES" in os.environ:
                os._exit(1)
            await asyncio.sleep(float(secs))
            report("finished", number)
            await socket.send(json.dumps({"id": frame["id"], "ack": 1}))


def work():
    reconnecting(lambda: asyncio.run(run_jobs()), (OSError, websockets.WebSocketException))


def publish():
    lines, unsent = input_lines(), []

    def session():
        socket = websocket.create_connection(next(urls), sslopt={"context": tls})
        socket.send(login(role="publisher"))
        assert json.loads(socket.recv())["status"] == "Success."
        report("ready")
        for body in itertools.chain(unsent[:], lines):
            unsent[:] = [body]
            socket.send(json.dumps({"body": body}))
            if HAS_CONFIRMS:
                assert json.loads(socket.recv())["status"] == "Success."
            unsent.clear()
            report("sent", job_id(body))

    reconnecting(session, (OSError, websocket.WebSocketException))


main(work, publish)
