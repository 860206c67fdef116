"""Measures the memory, the idle CPU time and the failover pause of a cluster with many empty replicated queues.

Each protocol has a minimal blocking client, whose create() and publish() return True if the server has confirmed them.
"""
import json
import os
import random
import signal
import socket
import ssl
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from brokers import TIMEOUT_S, wait_for

CREATORS = 12
PROBES = 30  # The number of queues that must confirm a publish after the failover.


class Client:
    def __init__(self, broker, node, has_greeting=False):
        plain = socket.create_connection(("127.0.0.1", broker.ports[node]), timeout=TIMEOUT_S)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if has_greeting:
            plain.makefile().readline()
        self.tls = ssl.create_default_context(cafile=broker.ca).wrap_socket(plain, server_hostname="localhost")
        self.broker, self.input = broker, b""

    def receive(self):
        if not (data := self.tls.recv(65536)):
            raise RuntimeError("the server has closed a connection")
        self.input += data

    def read(self, size):
        while len(self.input) < size:
            self.receive()
        data, self.input = self.input[:size], self.input[size:]
        return data

    def read_until(self, end):
        while end not in self.input:
            self.receive()
        return self.read(self.input.index(end) + len(end))


class HoldfastClient(Client):
    """The first publish logs in to its queue."""

    is_logged_in = False

    def create(self, queue):
        with socket.socket(socket.AF_UNIX) as control:
            control.connect(self.broker.cluster["nodes"][0]["socket"])
            control.sendall(json.dumps({"argv": ["queue", "create", queue]}).encode() + b"\n")
            return next(reply for reply in map(json.loads, control.makefile()) if "exit" in reply)["exit"] == 0

    def request(self, **fields):
        text = json.dumps(fields).ljust(126).encode()
        self.tls.sendall(struct.pack("!BBHI", 0x81, 0x80 | 126, len(text), 0) + text)
        while True:
            kind, size = self.read(2)
            payload = self.read(size if size < 126 else int.from_bytes(self.read(2), "big"))
            if kind == 0x81:
                return json.loads(payload).get("status") == "Success."

    def publish(self, queue):
        if not self.is_logged_in:
            self.tls.sendall(
                f"GET /{queue} HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {'A' * 22}==\r\n\r\n".encode()
            )
            self.read_until(b"\r\n\r\n")
            key = self.broker.cluster["access_key"]
            self.is_logged_in = self.request(
                username=key["id"], password=key["secret"], role="publisher", queuetype="distribute"
            )
        return self.request(body="x", durability=self.broker.durability)


class NatsClient(Client):
    def __init__(self, broker, node):
        super().__init__(broker, node, has_greeting=True)
        self.inbox, self.successes = os.urandom(8).hex(), 0
        self.tls.sendall(f'CONNECT {{"verbose":false}}\r\nSUB {self.inbox}.> 1\r\n'.encode())

    def request(self, subject, text, timeout_s):
        """NATS drops a request that finds no leader. A late reply counts for a retry, but for no other request."""
        reply_to = f"{self.inbox}.{subject}.{self.successes}"
        self.tls.settimeout(timeout_s)
        self.tls.sendall(f"PUB {subject} {reply_to} {len(text)}\r\n{text}\r\n".encode())
        while not (line := self.read_until(b"\r\n")).startswith(f"MSG {reply_to} ".encode()):
            if line == b"PING\r\n":
                self.tls.sendall(b"PONG\r\n")
        is_confirmed = "error" not in json.loads(self.read_until(b"\r\n"))
        self.successes += is_confirmed
        return is_confirmed

    def create(self, queue):
        requests = self.broker.creation_requests(queue)
        return all(self.request(f"$JS.API.{subject}", json.dumps(body), 5) for subject, body in requests)

    def publish(self, queue):
        return self.request(f"s.{queue}", "x", 0.1)


def short_string(text):
    return bytes([len(text)]) + text.encode()


def long_string(data):
    return struct.pack("!I", len(data)) + data


class RabbitClient(Client):
    """The node of the client that creates a queue becomes its leader."""

    START_OK, TUNE_OK, OPEN, CHANNEL_OPEN = (10, 11), (10, 31), (10, 40), (20, 10)
    DECLARE, DECLARE_OK, PUBLISH, ACK, CONFIRM_SELECT = (50, 10), (50, 11), (60, 40), (60, 80), (85, 10)

    def __init__(self, broker, node):
        super().__init__(broker, node)
        self.tls.sendall(b"AMQP\0\0\x09\1")
        self.read_method()
        login = short_string("PLAIN") + long_string(b"\0guest\0guest") + short_string("en_US")
        self.call(self.START_OK, long_string(b"") + login)
        self.send_method(self.TUNE_OK, struct.pack("!HIH", 1, 131072, 0))
        self.call(self.OPEN, short_string("/") + b"\0\0")
        self.call(self.CHANNEL_OPEN, b"\0")
        self.call(self.CONFIRM_SELECT, b"\0")

    def send_frame(self, kind, channel, payload):
        self.tls.sendall(struct.pack("!BH", kind, channel) + long_string(payload) + b"\xce")

    def send_method(self, method, arguments):
        self.send_frame(1, method >= self.CHANNEL_OPEN, struct.pack("!HH", *method) + arguments)

    def read_method(self):
        _, _, size = struct.unpack("!BHI", self.read(7))
        return struct.unpack_from("!HH", self.read(size + 1))

    def call(self, method, arguments):
        self.send_method(method, arguments)
        return self.read_method()

    def create(self, queue):
        table = long_string(short_string("x-queue-type") + b"S" + long_string(b"quorum"))
        return self.call(self.DECLARE, b"\0\0" + short_string(queue) + b"\2" + table) == self.DECLARE_OK

    def publish(self, queue):
        self.send_method(self.PUBLISH, b"\0\0\0" + short_string(queue) + b"\0")
        self.send_frame(2, 1, struct.pack("!HHQHB", 60, 0, 1, 0x1000, 2))  # One persistent byte follows.
        self.send_frame(3, 1, b"x")
        return self.read_method() == self.ACK


CLIENTS = {"holdfast": HoldfastClient, "nats": NatsClient, "rabbitmq": RabbitClient}


def in_parallel(work, count):
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(work, range(count)))


def resident_mib(broker):
    pages = sum(int(Path(f"/proc/{pid}/statm").read_text().split()[1]) for pid in broker.pids)
    return pages * os.sysconf("SC_PAGESIZE") / 2**20


def create_queues(broker, names):
    def create_share(i):
        client = CLIENTS[broker.protocol](broker, i % 3)
        with client.tls:
            for name in names[i::CREATORS]:
                wait_for(f"queue {name}", lambda: client.create(name))

    in_parallel(create_share, CREATORS)


def failover_ms(broker, names, victim):
    """Kills a node, and returns the time until each of these queues has confirmed a publish at another node."""
    clients = [CLIENTS[broker.protocol](broker, (victim + 1 + i % 2) % 3) for i in range(len(names))]

    def publish(i):
        wait_for(f"a confirm of {names[i]}", lambda: clients[i].publish(names[i]), pause_s=0.01)
        return time.monotonic()

    in_parallel(publish, len(names))
    start = time.monotonic()
    os.kill(broker.pids[victim], signal.SIGKILL)
    return 1000 * (max(in_parallel(publish, len(names))) - start)


def measure_queues(broker, count, idle_s):
    """Yields the name and the figures of each row."""
    names = [f"q{i}" for i in range(count)]
    # This node leads all queues of Holdfast, and about a third of those of the other brokers.
    victim = broker.create_queue("first")
    before_mib, start = resident_mib(broker), time.monotonic()
    create_queues(broker, names)
    yield "create", time.monotonic() - start
    time.sleep(idle_s)
    cpu_us = broker.cpu_us()
    time.sleep(idle_s)
    yield "idle-cpu", (broker.cpu_us() - cpu_us) / idle_s / 1e4
    yield "memory", before_mib, resident_mib(broker)
    if broker.protocol == "holdfast":
        victim = broker.leader()
    yield "failover", failover_ms(broker, random.Random(1).sample(names, min(PROBES, count)), victim)
