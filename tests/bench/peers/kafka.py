"""Measures Kafka's throughput with its own tools and four producers.

As a queue, it has a share group of four consumers. As a log, it has one consumer, which acknowledges no single messages.
"""
import contextlib
import datetime
import os
import re
import subprocess
import sys
import threading
import time
from pathlib import Path

from brokers import TIMEOUT_S, Broker, installed, ticks, write_properties

# These are the options of Kafka's start script. The last one keeps the compiler threads, so that cpu_us() sees them.
JVM_OPTIONS = """-Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35
    -XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15 -XX:-UseDynamicNumberOfCompilerThreads""".split()
TOOLS = "org.apache.kafka.tools"


class Kafka(Broker):
    modes = ["batches"]

    def __init__(self, port=27601, replication="PLAINTEXT", is_log=False):
        self.ports = [port + i for i in range(3)]
        self.servers = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        self.replication = replication
        self.consumer = "ConsumerPerformance" if is_log else "ShareConsumerPerformance --threads 4"
        self.count_field = 4 if is_log else 5

    def java(self, *arguments, **options):
        return self.spawn(
            "java", *JVM_OPTIONS, "-cp", installed("kafka") / "libs/*", *arguments, cwd=self.dir, **options
        )

    def configure(self):
        (self.dir / "server.pem").write_text(self.key.read_text() + self.ca.read_text())
        (self.dir / "body").write_text(os.urandom(512).hex() + "\n")
        client = {
            "bootstrap.servers": self.servers,
            "security.protocol": "SSL",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.ca,
        }
        write_properties(self.dir / "admin", client)
        write_properties(self.dir / "consumer", client | {"max.poll.records": 256})
        # The buffer limits a producer to about 256 unconfirmed messages.
        producer = {"acks": "all", "batch.size": 128 << 10, "buffer.memory": 256 << 10}
        write_properties(self.dir / "producer", client | producer)
        for i, port in enumerate(self.ports):
            config = {
                "process.roles": "broker,controller",
                "node.id": i,
                "log.dirs": self.dir / str(i),
                "controller.quorum.voters": ",".join(f"{j}@127.0.0.1:{p + 20}" for j, p in enumerate(self.ports)),
                "controller.listener.names": "CONTROL",
                "inter.broker.listener.name": "INNER",
                "listeners": f"SSL://127.0.0.1:{port},INNER://127.0.0.1:{port + 10},CONTROL://127.0.0.1:{port + 20}",
                "listener.security.protocol.map": f"SSL:SSL,INNER:{self.replication},CONTROL:PLAINTEXT",
                "ssl.keystore.type": "PEM",
                "ssl.keystore.location": "server.pem",
                "ssl.truststore.type": "PEM",
                "ssl.truststore.location": self.ca,
                "min.insync.replicas": 2,
                "socket.send.buffer.bytes": -1,
                "socket.receive.buffer.bytes": -1,
                # The remaining settings only shorten the start of the cluster and of the group.
                "offsets.topic.num.partitions": 3,
                "share.coordinator.state.topic.num.partitions": 3,
                "group.initial.rebalance.delay.ms": 0,
                "group.share.min.heartbeat.interval.ms": 1000,
                "group.share.heartbeat.interval.ms": 1000,
            }
            write_properties(self.dir / f"{i}.conf", config)

    def launch(self):
        self.configure()
        source = Path(__file__).resolve().with_name("KafkaTools.java")
        self.tools = self.java(source, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        for i in range(3):
            self.run_tool(f"kafka.tools.StorageTool format -t cGVlcnMtYmFzZWxpbmUtMQ -c {i}.conf")
        self.pids = [self.java("kafka.Kafka", f"{i}.conf").pid for i in range(3)]

    def start_tool(self, command):
        print(command, file=self.tools.stdin, flush=True)

    def tool_output(self, running):
        """Yields the lines of the tools until this many of them have ended."""
        timer = threading.Timer(TIMEOUT_S, self.tools.kill)
        timer.start()
        self.cleanup.callback(timer.cancel)
        while running:
            line = self.tools.stdout.readline()
            if not line:
                raise RuntimeError("one of Kafka's tools failed or timed out")
            running -= line.endswith("@done\n")
            yield line
        timer.cancel()

    def run_tool(self, command):
        self.start_tool(command)
        return list(self.tool_output(1))

    def cpu_us(self):
        """Returns the CPU time of the brokers without their compiler threads."""
        total = 0
        for pid in self.pids:
            for thread in Path(f"/proc/{pid}/task").iterdir():
                with contextlib.suppress(OSError):  # The thread has ended.
                    stat = (thread / "stat").read_text()
                    total += ticks(stat) if "CompilerThre" in stat else 0
        return super().cpu_us() - total * 1e6 / os.sysconf("SC_CLK_TCK")

    def transfer(self, messages):
        """Measures about this many messages, from the start of the producers to the last delivery."""
        each, result = int(messages) // 4 + 1, {}
        self.start_tool(
            f"{TOOLS}.{self.consumer} --bootstrap-server {self.servers} --command-config consumer --topic q "
            f"--group g --num-records {4 * each} --timeout 150000 --hide-header"
        )
        os.sync()  # Otherwise the data of the previous test would be written during this one.
        time.sleep(3)  # The consumers join their group.
        start, cpu_us = time.time(), self.cpu_us()
        for _ in range(4):
            self.start_tool(
                f"{TOOLS}.ProducerPerformance --command-config producer --topic q --num-records {each} "
                "--throughput -1 --payload-file body"
            )
        for line in self.tool_output(5):
            if re.match(r"\d{4}-\d\d-\d\d [\d:]+, ", line):  # The consumers' summary.
                fields = line.split(",")
                end = datetime.datetime.strptime(fields[1].strip(), "%Y-%m-%d %H:%M:%S:%f").timestamp()
                count = int(fields[self.count_field])
                result = {"messages": count, "us": (end - start) * 1e6, "cpu_us": self.cpu_us() - cpu_us}
        if result.get("messages") != 4 * each:
            raise RuntimeError(f"{4 * each} messages were published, but the consumers reported {result}")
        self.rate = max(self.rate, result["messages"] * 1e6 / result["us"])
        return result

    def warm_up(self, scale):
        admin = f"--bootstrap-server {self.servers} --command-config admin"
        self.run_tool(f"{TOOLS}.TopicCommand {admin} --create --topic q --partitions 1 --replication-factor 3")
        self.run_tool(
            f"{TOOLS}.ConfigCommand {admin} --alter --entity-type groups --entity-name g "
            "--add-config share.auto.offset.reset=earliest"
        )
        # The JVMs warm up for four million messages or ten minutes.
        deadline, total, self.rate = time.monotonic() + 600 * scale, 0, 0
        while total < 4e6 * scale and time.monotonic() < deadline:
            result = self.transfer(min(25 * self.rate or 50000, 1e6) * scale)
            total += result["messages"]
            rate, cost_us = result["messages"] * 1e6 / result["us"], result["cpu_us"] / result["messages"]
            print(f"kafka warm-up: {rate:,.0f} per second, {cost_us:.1f} µs", file=sys.stderr)

    def throughput(self, mode, seconds):
        """The tools stop at a count. They connect within the measured time, so their burst is three times as long."""
        return self.transfer(3 * self.rate * seconds)
