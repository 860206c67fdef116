"""Gives each node of a benchmark a realistic disk: a journaling file system on a device that delays each request."""
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from brokers import ROOT, output, spawn, wait_for

IMAGE_BYTES = 16 << 30  # The images are sparse.
MKFS = {"ext4": "mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0", "xfs": "mkfs.xfs -q"}


def enter_mount_namespace():
    """Restarts the program in a mount namespace of its own, so that no mount can outlive it."""
    if os.geteuid() != 0 or subprocess.run(["pkg-config", "--exists", "fuse3"]).returncode != 0:
        raise SystemExit("The realistic disk needs root and the package libfuse3-dev.")
    if "BENCH_OWN_MOUNTS" not in os.environ:
        command = ["unshare", "--mount", sys.executable, "-B", *sys.argv]
        os.execvpe(command[0], command, os.environ | {"BENCH_OWN_MOUNTS": "1"})


class Disks:
    """Mounts file systems of one kind. The ExitStack `cleanup` deletes the program that serves their devices."""

    def __init__(self, cleanup, delay_us, file_system="ext4", mb_per_sec=0):
        self.speed, self.file_system = [str(delay_us), str(mb_per_sec)], file_system
        self.dir = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="disks-")))
        flags = output("pkg-config", "--cflags", "--libs", "fuse3").split()
        output("cc", "-O2", ROOT / "tests/bench/device.c", "-o", self.dir / "device", *flags)

    def mount(self, directory, cleanup):
        """Mounts a new, empty file system on the directory, until the ExitStack `cleanup` ends."""
        files = Path(cleanup.enter_context(tempfile.TemporaryDirectory(dir=self.dir)))
        image, device = files / "image", files / "device"
        image.touch()
        device.touch()
        os.truncate(image, IMAGE_BYTES)
        output(*MKFS[self.file_system].split(), image)
        spawn(cleanup, self.dir / "device", image, *self.speed, device)
        wait_for("the device", lambda: device.stat().st_size > 0)
        cleanup.callback(output, "umount", "--lazy", device)
        output("mount", "--mkdir", "-o", "loop", device, directory)
        # A killed node can keep its files open for a moment.
        unmount = lambda: subprocess.run(["umount", directory], stderr=subprocess.DEVNULL).returncode == 0
        cleanup.callback(wait_for, f"the unmount of {directory}", unmount)
        directory.chmod(0o700)
