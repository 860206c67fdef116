"""Starts clusters on loopback for the benchmarks of peers and perftest, and runs the load generator against them."""
import contextlib
import json
import os
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
BUILD = Path(os.environ.get("HOLDFAST_BIN", ROOT / "build"))
TIMEOUT_S = 300
CLUSTER_PORT_OFFSET = 10  # The nodes of a cluster reach each other this far above their client ports.


def output(*command, timeout=TIMEOUT_S, **options):
    return subprocess.check_output(list(map(str, command)), text=True, timeout=timeout, **options)


def wait_for(what, attempt):
    """Returns the first true result of attempt(). An OSError counts as a false result."""
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if result := attempt():
                return result
        time.sleep(0.2)
    raise RuntimeError(f"timed out while waiting for {what}")


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def installed(name):
    directory = ROOT / "build/bench/peers" / name
    if not (directory / "VERSION").exists():
        raise SystemExit(f"{name} is not installed. Run tests/bench/peers/install {name}.")
    return directory


def ticks(stat):
    """Returns the user and system time in the text of /proc/PID/stat."""
    return sum(map(int, stat.rpartition(")")[2].split()[11:13]))


def two_digits(ratio):
    """Returns the text of a ratio. The benchmarks cannot tell a third digit."""
    return f"{ratio:#.2g}" if ratio < 9.95 else f"{ratio:.0f}"


def write_properties(path, properties):
    path.write_text("".join(f"{key} = {value}\n" for key, value in properties.items()))


def spawn(cleanup, *command, **options):
    """Starts a process group that the ExitStack `cleanup` kills."""
    process = subprocess.Popen(command, start_new_session=True, **options)

    @cleanup.callback
    def kill():
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    return process


@contextlib.contextmanager
def running(broker, variables=None, disks=None):
    """Runs a new cluster with additional environment variables, and prints the end of its log after an error.

    With an object of disks.py, each node gets a file system of its own.
    """
    with tempfile.TemporaryDirectory(prefix="peers-") as directory, contextlib.ExitStack() as cleanup:
        try:
            for i in range(len(broker.ports) if disks else 0):
                disks.mount(Path(directory) / broker.data_dir(i), cleanup)
            broker.start(Path(directory), cleanup, os.environ | (variables or {}))
            yield
        except Exception:
            for log in Path(directory).glob("*log"):
                print(log.read_text(errors="replace")[-2000:], file=sys.stderr)
            raise


class Broker:
    """A subclass has the client `ports` of its nodes, and launch(), which starts the nodes and sets `pids`.

    For the load generator, it has a `protocol` and create_queue(), which returns the index of the new queue's leader.
    For PerfTest, it has amqp_nodes(), which returns the URL and the pid of each node, with the leader first.
    """

    protocol = None
    modes = ["single requests"]

    def start(self, directory, cleanup, env):
        """Starts a new cluster in the directory. The ExitStack `cleanup` ends it."""
        if any(map(is_listening, self.ports)):
            raise SystemExit(f"One of the ports {self.ports} is in use.")
        self.dir, self.cleanup, self.env, self.pids, self.options = directory, cleanup, env, [], {}
        self.ca, self.key = directory / "cert.pem", directory / "key.pem"
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=localhost"
        names = "subjectAltName=DNS:localhost,IP:127.0.0.1"
        output(*request.split(), "-addext", names, "-keyout", self.key, "-out", self.ca, stderr=subprocess.STDOUT)
        self.launch()
        wait_for("the nodes to listen", lambda: all(map(is_listening, self.ports)))

    def data_dir(self, i):
        """Returns the directory of a node's data, relative to that of the cluster."""
        return str(i)

    def spawn(self, *command, **options):
        """Starts a process group that is killed with the cluster."""
        with open(self.dir / "log", "ab") as log:
            defaults = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, "env": self.env}
            return spawn(self.cleanup, *command, **defaults | options)

    def cpu_us(self):
        """Returns the CPU time of all nodes."""
        return sum(ticks(Path(f"/proc/{pid}/stat").read_text()) for pid in self.pids) * 1e6 / os.sysconf("SC_CLK_TCK")

    def generate(self, queue, first_node, **options):
        options = {"protocol": self.protocol, "queue": queue, "ca": self.ca} | self.options | options
        for i, pid in enumerate(self.pids):
            options |= {f"port{i}": self.ports[(first_node + i) % 3], f"pid{i}": pid}
        arguments = [f"{name}={value}" for name, value in options.items()]
        timeout = TIMEOUT_S + options.get("ms", 0) / 1000
        return json.loads(output(BUILD / "tests/bench/peers-load", *arguments, timeout=timeout))

    def load(self, queue, at_follower=False, **options):
        """Runs the generator on a new queue, and returns its result. The first clients connect to the leader."""
        leader = self.create_queue(queue)
        os.sync()  # Otherwise the data of the previous test would be written during this one.
        return self.generate(queue, leader + at_follower, **options)

    def warm_up(self, scale):
        for mode in self.modes:
            self.throughput(mode, 3 * scale)

    def throughput(self, mode, seconds, **options):
        """Returns the number of `messages`, their duration `us`, and the servers' `cpu_us`."""
        return self.load(f"rate{time.monotonic_ns()}", clients=4, window=256, ms=round(1000 * seconds), **options)


class Holdfast(Broker):
    protocol = "holdfast"
    modes = ["single requests", "batches"]

    def __init__(self, settings, durability=2, nodes=3, port=27500):
        self.settings, self.durability, self.ports = settings, durability, [port + i for i in range(nodes)]

    def data_dir(self, i):
        return f"cluster/node{i + 1}/data"

    def local_cluster(self, command, *arguments):
        return output(ROOT / "deploy/local-cluster", command, "--dir", self.dir / "cluster", *arguments, env=self.env)

    def launch(self):
        options = ["--nodes", len(self.ports), "--base-port", self.ports[0], "--json"]
        options += ["--set", "network-threads=0"]  # The server's default, which local-cluster replaces.
        options += [word for setting in self.settings for word in ("--set", setting)]
        self.cleanup.callback(self.local_cluster, "down")
        cluster = json.loads(self.local_cluster("up", *options))
        self.cluster, self.ca, self.pids = cluster, cluster["ca"], [node["pid"] for node in cluster["nodes"]]
        self.options = {"durability": self.durability, "queue": cluster["queue"]}
        self.options |= {"publisher": self.login("publisher"), "subscriber": self.login("subscriber", capacity=256)}

    def login(self, role, **fields):
        login = {name: self.cluster["logins"][role][name] for name in ("username", "password")}
        return json.dumps({**login, "role": role, "queuetype": "distribute", **fields})

    def throughput(self, mode, seconds):
        batches = {
            "protocol": "holdfast-batches",
            "publisher": self.login("publisher", extended=True, batch=True, producerid=""),
            "subscriber": self.login("subscriber", extended=True, batch=True, capacity=256),
        }
        return super().throughput(mode, seconds, **batches if mode == "batches" else {})

    def create_queue(self, queue):
        """All tests use the queue of local-cluster, which each of them leaves empty."""
        return self.leader()

    def leader(self):
        return int(self.local_cluster("leader").split()[-1]) - 1

    def amqp_nodes(self):
        login, leader = "://{id}:{secret}@".format(**self.cluster["access_key"]), self.leader()
        nodes = [(node["amqp_login"].replace("://", login).rstrip("/"), node["pid"]) for node in self.cluster["nodes"]]
        return nodes[leader:] + nodes[:leader]


class Nats(Broker):
    protocol = "nats"

    def __init__(self, port=27201, **jetstream):
        self.jetstream, self.ports = jetstream, [port + i for i in range(3)]

    def launch(self):
        routes = [f"nats-route://127.0.0.1:{port + CLUSTER_PORT_OFFSET}" for port in self.ports]
        for i, port in enumerate(self.ports):
            storage = {"store_dir": f"{self.dir}/{i}", "max_mem": 1 << 30, "max_file": 16 << 30}
            config = {
                "server_name": f"n{i}",
                "listen": f"127.0.0.1:{port}",
                "jetstream": storage | self.jetstream,
                "tls": {"cert_file": str(self.ca), "key_file": str(self.key), "timeout": 5},
                "cluster": {
                    "name": "peers",
                    "listen": f"127.0.0.1:{port + CLUSTER_PORT_OFFSET}",
                    "no_advertise": True,
                    "routes": routes,
                },
            }
            path = self.dir / f"{i}.conf"
            path.write_text(json.dumps(config, indent=1))
            self.pids.append(self.spawn(installed("nats") / "bin/nats-server", "-c", path).pid)

    def request(self, subject, body):
        """Returns the reply to a request of the JetStream API, or None if the request failed."""
        text = json.dumps(body)
        with socket.create_connection(("127.0.0.1", self.ports[0]), timeout=3) as plain:
            plain.makefile().readline()
            with ssl.create_default_context(cafile=self.ca).wrap_socket(plain, server_hostname="localhost") as tls:
                tls.sendall(f"CONNECT {{}}\r\nSUB r 1\r\nPUB $JS.API.{subject} r {len(text)}\r\n{text}\r\n".encode())
                reply = next(json.loads(line) for line in tls.makefile() if line.startswith("{"))
        return None if "error" in reply else reply

    def create_queue(self, queue):
        stream = {
            "name": queue,
            "subjects": [f"s.{queue}"],
            "retention": "workqueue",
            "storage": "file",
            "num_replicas": 3,
        }
        # The default of 1,000 pending acks would throttle four consumers.
        config = {"durable_name": "c", "ack_policy": "explicit", "ack_wait": 60 * 10**9, "max_ack_pending": 4096}
        consumer = {"stream_name": queue, "config": config}
        wait_for("the stream", lambda: self.request(f"STREAM.CREATE.{queue}", stream))
        wait_for("the consumer", lambda: self.request(f"CONSUMER.DURABLE.CREATE.{queue}.c", consumer))
        time.sleep(2)  # The other nodes need time to learn the new subjects.
        return int(wait_for("the leader", lambda: self.request(f"STREAM.INFO.{queue}", {}))["cluster"]["leader"][1])


class RabbitMQ(Broker):
    protocol, epmd_port = "amqp", 27100

    def __init__(self, nodes, has_tls=False, plugins=(), settings=None):
        self.has_tls, self.plugins, self.settings = has_tls, plugins, settings or {}
        self.ports = [27101 + i for i in range(nodes)]
        self.nodes = [f"n{i}@localhost" for i in range(nodes)]

    def environment(self, i):
        home = installed("rabbitmq")
        return self.env | {
            "PATH": f"{home}/lib/rabbitmq/sbin:{home}/bin:{os.environ['PATH']}",
            "HOME": self.dir,
            "LANG": "C.UTF-8",
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": str(self.epmd_port),
            "RABBITMQ_NODENAME": self.nodes[i],
            "RABBITMQ_DIST_PORT": str(self.ports[i] + CLUSTER_PORT_OFFSET),
            "RABBITMQ_CONF_ENV_FILE": os.devnull,
            "RABBITMQ_CONFIG_FILE": self.dir / f"{i}.conf",
            "RABBITMQ_ENABLED_PLUGINS_FILE": self.dir / "plugins",
            "RABBITMQ_LOG_BASE": self.dir,
            "RABBITMQ_MNESIA_BASE": self.dir / str(i),
            "RABBITMQ_PID_FILE": self.dir / f"{i}.pid",
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-kernel inet_dist_use_interface {127,0,0,1}",
            # By default, the first scheduler of every node is bound to the same core.
            "RABBITMQ_SCHEDULER_BIND_TYPE": "u",
        }

    def launch(self):
        (self.dir / "plugins").write_text(f"[{','.join(self.plugins)}].\n")
        (self.dir / ".erlang.cookie").write_text(os.urandom(16).hex())
        (self.dir / ".erlang.cookie").chmod(0o400)
        self.cleanup.callback(wait_for, "the killed nodes to exit", lambda: not any(map(is_listening, self.ports)))
        self.spawn("epmd", env=self.environment(0))
        wait_for("epmd", lambda: is_listening(self.epmd_port))
        for i, port in enumerate(self.ports):
            tls = {"listeners.tcp": "none", "ssl_options.certfile": self.ca, "ssl_options.keyfile": self.key}
            config = {
                f"listeners.{'ssl' if self.has_tls else 'tcp'}.1": f"127.0.0.1:{port}",
                **(tls if self.has_tls else {}),
                "log.file.level": "warning",
                "cluster_formation.peer_discovery_backend": "classic_config",
                **{f"cluster_formation.classic_config.nodes.{j}": node for j, node in enumerate(self.nodes, 1)},
                **self.settings,
            }
            write_properties(self.dir / f"{i}.conf", config)
            self.spawn("rabbitmq-server", env=self.environment(i))
        wait_for("the nodes to listen", lambda: all(map(is_listening, self.ports)))
        self.pids = [int((self.dir / f"{i}.pid").read_text()) for i in range(len(self.nodes))]
        members = int(output("rabbitmqctl", "eval", "length(rabbit_nodes:list_running()).", env=self.environment(0)))
        if members != len(self.nodes):
            raise RuntimeError(f"only {members} of {len(self.nodes)} RabbitMQ nodes have joined the cluster")

    def create_queue(self, queue):
        """The generator declares the queue on the first node."""
        return 0

    def amqp_nodes(self):
        """A queue's leader is the node on which it was declared, so the first node leads all queues."""
        return [(f"amqp://guest:guest@127.0.0.1:{port}", pid) for port, pid in zip(self.ports, self.pids)]
