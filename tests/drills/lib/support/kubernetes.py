"""Runs a real Kubernetes cluster with one machine, inside the namespaces that containers.main() creates.

The cluster consists of etcd, the control plane, a kubelet with containerd, kube-proxy and CoreDNS. Its persistent
volumes are directories. All state is in the drill's temporary directory.
"""
import json
import os
import secrets
import subprocess
from pathlib import Path

from containers import run, until

TOOLS = (
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubelet",
    "kube-proxy",
    "kubectl",
    "coredns",
    "containerd",
    "ctr",
    "runc",
    "iptables",
    "openssl",
    "/usr/lib/cni/bridge",
)
ADDRESS = "10.99.0.1"  # The address of the machine, on which the API server and CoreDNS listen.
# The kubelet sets these parameters for the whole machine unless they already have these values.
KERNEL_PARAMETERS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000,
    "kernel/keys/root_maxbytes": 25000000,
}


def kubectl(*args, **options):
    return run("kubectl", *args, **options)


def get(*args):
    """Returns the output of `kubectl get` as an object."""
    return json.loads(kubectl("get", *args, "-o", "json").stdout)


def apply(*objects):
    kubectl("apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


class Kubernetes:
    def __init__(self, work):
        self.work, self.volume_count, self.processes = work, 0, {}
        self.config = work / "kubeconfig"

    def _start(self, name, *args):
        with open(self.work / f"{name}.log", "w") as log:
            self.processes[name] = subprocess.Popen([name, *map(str, args)], stdout=log, stderr=log, cwd=self.work)

    def _write(self, name, content):
        path = self.work / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return path

    def start_api_server(self):
        """Starts etcd and the API server, and points kubectl and Helm at them."""
        run("ip", "link", "add", "machine", "type", "bridge")
        run("ip", "address", "add", f"{ADDRESS}/24", "dev", "machine")
        run("ip", "link", "set", "machine", "up")
        run("ip", "route", "add", "default", "dev", "machine")
        token, key = secrets.token_hex(16), self.work / "accounts.key"
        run("openssl", "genrsa", "-out", key, "2048")
        self._write(
            "kubeconfig",
            {
                "apiVersion": "v1",
                "kind": "Config",
                "current-context": "drill",
                "clusters": [
                    {
                        "name": "drill",
                        "cluster": {"server": f"https://{ADDRESS}:6443", "insecure-skip-tls-verify": True},
                    }
                ],
                "users": [{"name": "drill", "user": {"token": token}}],
                "contexts": [{"name": "drill", "context": {"cluster": "drill", "user": "drill"}}],
            },
        ).chmod(0o600)
        os.environ["KUBECONFIG"] = str(self.config)
        self._start("etcd", "--data-dir=/run/etcd")
        self._start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--cert-dir=api",
            f"--advertise-address={ADDRESS}",
            "--service-cluster-ip-range=10.96.0.0/24",
            "--service-account-issuer=drill",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            "--kubelet-preferred-address-types=InternalIP",
            "--enable-priority-and-fairness=false",
            "--token-auth-file",
            self._write("tokens.csv", f"{token},drill,1,system:masters\n"),
        )
        until(lambda: kubectl("get", "--raw", "/readyz", check=False).returncode == 0, "the API server is ready")

    def start_machine(self, image_archive, pause_image):
        """Starts the other components. The archive must contain all images, because the cluster has no registry."""
        # These mounts keep the kubelet and containerd from changing the real machine.
        for name, value in KERNEL_PARAMETERS.items():
            run("mount", "--bind", self._write(name.replace("/", "."), f"{value}\n"), f"/proc/sys/{name}")
        run("mount", "-t", "tmpfs", "tmpfs", "/var/log")
        run("mount", "-t", "tmpfs", "tmpfs", "/var/lib")
        self._write(
            "cni/pods.conflist",
            {
                "cniVersion": "0.4.0",
                "name": "pods",
                "plugins": [
                    {
                        "type": "bridge",
                        "bridge": "pods",
                        "isDefaultGateway": True,
                        "hairpinMode": True,
                        "ipam": {"type": "host-local", "subnet": "10.98.0.0/24"},
                    }
                ],
            },
        )
        self._start(
            "containerd",
            "--config",
            self._write(
                "containerd.toml",
                f"""
            version = 2
            root = "{self.work}/containerd"
            disabled_plugins = ["io.containerd.internal.v1.opt"]
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "{pause_image}"
            restrict_oom_score_adj = true
            disable_apparmor = true
            cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{self.work}/cni"}}
            """,
            ),
        )
        config = f"--kubeconfig={self.config}"
        self._start("kube-controller-manager", config, "--leader-elect=false", "--secure-port=0")
        self._start("kube-scheduler", config, "--leader-elect=false", "--secure-port=0")
        # CoreDNS has no cache here. The usual cache would delay each restart of a pod by up to 30 seconds.
        self._start(
            "coredns",
            "-conf",
            self._write(
                "Corefile",
                f"""
            . {{
                bind {ADDRESS}
                kubernetes cluster.local {{
                    kubeconfig {self.config} drill
                }}
            }}""",
            ),
        )
        run("ctr", "--namespace", "k8s.io", "--connect-timeout", "60s", "images", "import", image_archive)
        self._start(
            "kubelet",
            config,
            "--hostname-override=machine",
            f"--node-ip={ADDRESS}",
            f"--root-dir={self.work}/kubelet",
            "--config",
            self._write(
                "kubelet.json",
                {
                    "apiVersion": "kubelet.config.k8s.io/v1beta1",
                    "kind": "KubeletConfiguration",
                    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
                    "authorization": {"mode": "AlwaysAllow"},
                    "clusterDNS": [ADDRESS],
                    "clusterDomain": "cluster.local",
                    "resolvConf": "",
                    "cgroupsPerQOS": False,
                    "enforceNodeAllocatable": [],
                    "failSwapOn": False,
                    "failCgroupV1": False,
                    "oomScoreAdj": 0,
                    "evictionHard": {"memory.available": "1Mi"},
                    "imageGCHighThresholdPercent": 100,
                    "localStorageCapacityIsolation": False,
                    "syncFrequency": "5s",
                },
            ),
        )
        self._start(
            "kube-proxy",
            config,
            "--hostname-override=machine",
            "--conntrack-max-per-core=0",
            "--oom-score-adj=0",
            "--cluster-cidr=10.98.0.0/24",
        )
        until(lambda: " Ready " in kubectl("get", "nodes").stdout, "the machine is ready")

    def add_volume(self):
        """Creates an empty persistent volume. It is a `local` volume, so the kubelet applies the pod's fsGroup."""
        self.volume_count += 1
        name = f"volume-{self.volume_count}"
        (self.work / name).mkdir()
        on_machine = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["machine"]}]}
        apply(
            {
                "apiVersion": "v1",
                "kind": "PersistentVolume",
                "metadata": {"name": name},
                "spec": {
                    "capacity": {"storage": "100Gi"},
                    "accessModes": ["ReadWriteOnce"],
                    "local": {"path": str(self.work / name)},
                    "nodeAffinity": {"required": {"nodeSelectorTerms": [on_machine]}},
                },
            }
        )

    def volume_path(self, claim):
        """Returns the directory of the volume that is bound to a claim."""
        return Path(self.work, get("pvc", claim)["spec"]["volumeName"])

    def stop_machine(self):
        """Stops the kubelet, and deletes its containers through runc, which removes their cgroups from the real machine."""
        if "kubelet" in self.processes:
            self.processes["kubelet"].kill()
        runc = ("runc", "--root", "/run/containerd/runc/k8s.io")
        for container in run(*runc, "list", "--quiet", check=False).stdout.split():
            run(*runc, "delete", "--force", container, check=False)
