"""A TCP proxy that behaves like a link of 1 Mbit/s in each direction, with a round trip of 150 ms.

The arguments are ports of 127.0.0.1. The program prints "ready" and the port that leads to each of them. Its
connections share the bandwidth. Its buffers are small, so that a sender feels the link as it would a real one.
"""
import asyncio
import socket
import sys
import time

BYTES_PER_SEC = 125000
DELAY_SECS = 0.075
BUFFER_BYTES = 16384
CHUNK_BYTES = 4096
CHUNKS_IN_FLIGHT_MAX = 64

busy_until = {"up": 0.0, "down": 0.0}


def new_socket():
    result = socket.socket()
    result.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
    result.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, BUFFER_BYTES)
    result.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1460)  # A loopback segment would exceed the buffers.
    result.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    result.setblocking(False)
    return result


async def transmit(source, in_flight, direction):
    while True:
        chunk = await asyncio.get_running_loop().sock_recv(source, CHUNK_BYTES)
        # A proxy that has woken up late may catch up a little, so that a busy machine does not slow the link.
        start = max(busy_until[direction], time.monotonic() - DELAY_SECS)
        busy_until[direction] = end = start + len(chunk) / BYTES_PER_SEC
        await in_flight.put((max(end, time.monotonic()) + DELAY_SECS, chunk))
        if not chunk:
            return
        await asyncio.sleep(end - time.monotonic())


async def deliver(in_flight, target):
    while True:
        arrival, chunk = await in_flight.get()
        await asyncio.sleep(arrival - time.monotonic())
        if not chunk:
            return target.shutdown(socket.SHUT_WR)
        await asyncio.get_running_loop().sock_sendall(target, chunk)


async def relay(client, port):
    with client, new_socket() as server:
        try:
            await asyncio.get_running_loop().sock_connect(server, ("127.0.0.1", port))
            async with asyncio.TaskGroup() as tasks:
                for source, target, direction in (client, server, "up"), (server, client, "down"):
                    in_flight = asyncio.Queue(CHUNKS_IN_FLIGHT_MAX)
                    tasks.create_task(transmit(source, in_flight, direction))
                    tasks.create_task(deliver(in_flight, target))
        except* OSError:
            pass  # Closing both sockets passes the failure on.


async def serve(listener, port, tasks):
    while True:
        client, _ = await asyncio.get_running_loop().sock_accept(listener)
        tasks.create_task(relay(client, port))


async def main():
    async with asyncio.TaskGroup() as tasks:
        ports = []
        for port in sys.argv[1:]:
            listener = new_socket()
            listener.bind(("127.0.0.1", 0))
            listener.listen()
            ports.append(listener.getsockname()[1])
            tasks.create_task(serve(listener, int(port), tasks))
        print("ready", *ports, flush=True)


asyncio.run(main())
