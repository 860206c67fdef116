"""The Python publisher of libraries.mjs, which describes the arguments and the output."""

import asyncio
import json
import os
import ssl
import sys
import time
from collections import deque
from functools import partial

import holdfast
import nats


async def run_phase(submit, in_flight, duration):
    """Both libraries wait in submit() while too many publishes are pending, and then return a future."""
    began, cpu_before = time.monotonic(), time.process_time()
    futures, confirmed = deque(), 0
    while time.monotonic() < began + duration:
        futures.append(await submit())
        confirmed += 1
        if len(futures) > in_flight:
            await futures.popleft()
    await asyncio.gather(*futures)
    seconds, cpu = time.monotonic() - began, time.process_time() - cpu_before
    print(json.dumps({"confirmed": confirmed, "seconds": seconds, "cpu": cpu}))


async def main(system, url, name, in_flight, size, *phases):
    in_flight, body = int(in_flight), os.urandom(int(size))
    if system == "holdfast":
        client = await holdfast.connect_async(url, max_pending=in_flight)
        submit = partial(client.queue(name).submit, body)
    else:
        client = await nats.connect(f"tls://{url}", tls=ssl.create_default_context(cafile=os.environ["HOLDFAST_CA"]))
        submit = partial(client.jetstream(publish_async_max_pending=in_flight).publish_async, name, body)
    for duration in phases:
        await run_phase(submit, in_flight, float(duration))
    await client.close()


asyncio.run(main(*sys.argv[1:]))
