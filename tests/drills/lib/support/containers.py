"""Functions that the `container` and `helm` drills share: checks, the image build, isolation and a publishing client."""
import http.server
import json
import os
import platform
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from pathlib import Path

import boto3
import botocore.config
import botocore.exceptions

ROOT = Path(__file__).resolve().parents[4]
BASE = "localhost/holdfast-drill-trixie"
PODMAN = ["podman", "--runtime", "runc", "--cgroup-manager", "cgroupfs", "--events-backend", "none"]
counts = {"passed": 0, "failed": 0}


def run(*command, check=True, stdin=None, timeout=300):
    """Runs a command and returns its CompletedProcess. With `check`, raises an exception if the command fails."""
    result = subprocess.run(
        [str(word) for word in command], input=stdin, capture_output=True, text=True, timeout=timeout
    )
    if check and result.returncode != 0:
        raise RuntimeError(
            f"{' '.join(result.args)}: exit status {result.returncode}\n{(result.stdout + result.stderr)[-3000:]}"
        )
    return result


def expect(is_true, what):
    """Counts and prints the result of one check."""
    counts["passed" if is_true else "failed"] += 1
    print(f"  {'ok' if is_true else 'FAILED'}: {what}", flush=True)


def until(condition, what, secs=240):
    """Returns the first true result of `condition`, or raises an exception after `secs` seconds."""
    deadline = time.monotonic() + secs
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise RuntimeError(f"{what}: not within {secs} s")
        time.sleep(0.5)
    return value


def skip(reason):
    print(f"skipped: {reason}")
    sys.exit(77)


def require(*tools):
    """Skips the drill unless it runs as root and all the tools are installed."""
    if os.geteuid() != 0:
        skip("the drill needs root")
    missing = [tool for tool in tools if not shutil.which(tool)]
    if missing:
        skip(f"not installed: {', '.join(missing)}")


def guide_block(path, text):
    """Returns the first code block of a document that contains `text`."""
    return next(
        code for code in re.findall(r"^```\w+\n(.*?)^```$", (ROOT / path).read_text(), re.M | re.S) if text in code
    )


def build_image(tag, work, should_compile):
    """Builds the Containerfile on a debootstrap base, which stays in podman's storage for later runs.

    Unless `should_compile` is true, the programs in the build directory replace the first stage of the Containerfile.
    """
    if run(*PODMAN, "image", "exists", BASE, check=False).returncode != 0:
        require("debootstrap")
        if platform.freedesktop_os_release()["ID"] != "debian":
            skip("the drill needs Debian")
        mirrors = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").stdout.split()
        run("debootstrap", "--variant=minbase", "trixie", work / "base", *mirrors[:1], timeout=1800)
        run("tar", "-C", work / "base", "--exclude=*.deb", "-cf", work / "base.tar", ".")
        run(*PODMAN, "import", work / "base.tar", BASE)
    options = []
    if not should_compile:
        build = Path(os.environ.get("HOLDFAST_BIN", ROOT / "build"))
        for name, directory in (("holdfastd", "sbin"), ("holdfastctl", "bin")):
            program = next(path for pattern in (name, f"src/*/{name}") for path in build.glob(pattern))
            run("install", "-Ds", program, work / "programs/stage/usr" / directory / name)
        licences = run(ROOT / "deploy/packaging/copyright").stdout
        run("install", "-Dm644", "/dev/stdin", work / "programs/stage/usr/share/doc/holdfast/copyright", stdin=licences)
        options = ["--build-context", f"build={work / 'programs'}"]
    file = ROOT / "deploy/container/Containerfile"
    run(
        *PODMAN,
        "build",
        "--layers",
        "--network",
        "host",
        "--format",
        "docker",
        "--build-arg",
        f"BASE={BASE}",
        *options,
        "--ignorefile",
        f"{file}.dockerignore",
        "--file",
        file,
        "--tag",
        tag,
        ROOT,
        timeout=3600,
    )


def main(prepare, drill):
    """Calls prepare(work) with access to the network and then drill(work) in isolation, and exits with the result.

    `work` is a temporary directory. For the second call, the program restarts in new network, mount and process
    namespaces, so no process, mount or firewall rule of the drill outlives it.
    """
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # Unlike the default action, an exit runs the cleanup code.
    if "DRILL_WORK" not in os.environ:
        with tempfile.TemporaryDirectory(prefix="holdfast-") as work:
            prepare(Path(work))
            isolate = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
            # The shell is process 1 of the namespace, and reaps orphaned processes.
            status = subprocess.call(
                [*isolate, "bash", "-c", '"$@"; exit', "bash", *sys.argv], env={**os.environ, "DRILL_WORK": work}
            )
        sys.exit(status)
    work = Path(os.environ["DRILL_WORK"])
    os.environ["HOME"] = str(work)
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("mount", "--make-rshared", "/")
    try:
        drill(work)
    except Exception:
        traceback.print_exc(file=sys.stdout)
        counts["failed"] += 1
    print(f"{counts['passed']} passed, {counts['failed']} failed")
    sys.exit(counts["failed"] > 0)


def served_certificate(address, port, name, ca_file):
    """Returns the certificate of a TLS listener. Raises an exception unless it is valid for the host name `name`."""
    context = ssl.create_default_context(cafile=ca_file)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    with socket.create_connection((address, port), 20) as plain, context.wrap_socket(
        plain, server_hostname=name
    ) as tls:
        return tls.getpeercert(binary_form=True)


def voters(members_json):
    """Returns the ids of the connected voters in the output of `cluster members --json`, which may be empty."""
    members = json.loads(members_json or "{}").get("members", [])
    return sorted(m["id"] for m in members if m["role"] in ("leader", "voter") and m["connected"])


def receive_webhooks(port):
    """Starts an HTTP server on all addresses of the drill's namespace. Returns the list to which it adds each text."""
    texts = []

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            texts.append(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["text"])
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_):
            pass

    threading.Thread(target=http.server.HTTPServer(("", port), Receiver).serve_forever, daemon=True).start()
    return texts


def write_notify_env(directory, key_command, webhook_url):
    """Creates the key with a guide's command, and writes notify.env with a webhook in place of the mail server."""
    key = json.loads(run("env", "--chdir", directory, "sh", "-c", f"{key_command.strip()} --json").stdout)
    (directory / "notify.env").write_text(
        f"HOLDFAST_ACCESS_KEY=notify:{key['secret']}\nHOLDFAST_WEBHOOK_URL={webhook_url}\n"
    )


class Publisher:
    """Creates the queue `orders` and publishes to it over SQS in a thread, until finish() is called."""

    def __init__(self, endpoint, access_key, ca_file):
        key_id, secret = access_key.strip().split(":")
        config = botocore.config.Config(
            connect_timeout=2, read_timeout=30, retries={"max_attempts": 8, "mode": "standard"}
        )
        self.sqs = boto3.client(
            "sqs",
            endpoint_url=endpoint,
            region_name="local",
            aws_access_key_id=key_id,
            aws_secret_access_key=secret,
            verify=str(ca_file),
            config=config,
        )
        self.url = self.sqs.create_queue(QueueName="orders")["QueueUrl"]
        self.confirmed, self.errors, self.stop = set(), [], threading.Event()
        self.thread = threading.Thread(target=self._publish, daemon=True)
        self.thread.start()

    def _publish(self):
        for number in range(20000):
            try:
                self.sqs.send_message(QueueUrl=self.url, MessageBody=str(number))
                self.confirmed.add(str(number))
            except (botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError) as error:
                self.errors.append(error)
            if self.stop.wait(0.25):
                return

    def finish(self):
        """Stops publishing when five more messages have been confirmed."""
        wanted = len(self.confirmed) + 5
        until(lambda: len(self.confirmed) >= wanted, "the cluster confirms messages")
        self.stop.set()
        self.thread.join()

    def lost_messages(self):
        """Receives all messages, and returns the confirmed messages that did not arrive."""
        lost = set(self.confirmed)
        while lost and (
            messages := self.sqs.receive_message(
                QueueUrl=self.url, MaxNumberOfMessages=10, VisibilityTimeout=600, WaitTimeSeconds=10
            ).get("Messages")
        ):
            lost -= {message["Body"] for message in messages}
        return lost
