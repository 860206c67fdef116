"""Helpers for the tests of the Python library, which run on the cluster that ../run.mjs provides."""

import os
import subprocess
import sys
import textwrap
import threading
import time
import unittest
import uuid
from pathlib import Path

import holdfast

WAIT_SECS = 90
EXAMPLES = Path(__file__).parents[3] / "src/client/python/examples"

long = unittest.skipIf(os.environ.get("HOLDFAST_TEST_SHORT"), "runs only without --short")


def until(condition, describe=lambda: ""):
    """Returns the first true result of the condition."""
    deadline = time.monotonic() + WAIT_SECS
    while not (result := condition()):
        assert time.monotonic() < deadline, f"the condition was not met: {describe()}"
        time.sleep(0.05)
    return result


def ctl(*args):
    command = [os.environ["HOLDFAST_TEST_CTL"], "--json", "--socket", os.environ["HOLDFAST_TEST_SOCKET"], *args]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


class Process:
    """A Python program. Its standard output and standard error are collected in `output`."""

    def __init__(self, args, variables):
        self.output = ""
        self.popen = subprocess.Popen(
            [sys.executable, "-B", "-u", *map(str, args)],
            env={**os.environ, **variables},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self):
        with self.popen.stdout:
            for line in self.popen.stdout:
                self.output += line

    def expect(self, text):
        until(lambda: not self._reader.is_alive() or text in self.output, lambda: self.output)
        assert text in self.output, self.output

    def finish(self):
        """Waits for a successful exit, and returns the output."""
        until(lambda: not self._reader.is_alive(), lambda: self.output)
        assert self.popen.wait(WAIT_SECS) == 0, self.output
        return self.output

    def kill(self):
        self.popen.kill()
        self.popen.wait()
        self.popen.stdin.close()


class Case(unittest.TestCase):
    """Gives each test a client, a new queue and a prefix for the names of further queues."""

    def setUp(self):
        self.prefix = f"python-{uuid.uuid4().hex[:8]}-"
        self.client = self.enterContext(holdfast.Client(connect_timeout=WAIT_SECS, publish_timeout=WAIT_SECS))
        self.queue = self.client.declare_queue(self.prefix + "jobs")

    def start(self, *args):
        process = Process(args, {"QUEUE_PREFIX": self.prefix, "QUEUE": self.queue.name})
        self.addCleanup(process.kill)
        return process

    def script(self, source):
        """Starts a program in which `client` and `queue` are defined."""
        prelude = f"""
            import asyncio, os, signal, sys, threading, time, holdfast
            client = holdfast.Client(connect_timeout={WAIT_SECS}, publish_timeout={WAIT_SECS}, grace_period=600)
            queue = client.queue(os.environ["QUEUE"])
        """
        return self.start("-c", textwrap.dedent(prelude) + textwrap.dedent(source))

    def expect_counters(self, queue=None, **wanted):
        queue = queue or self.queue
        until(lambda: wanted.items() <= queue.info().items(), queue.info)
