#!/usr/bin/env bash
# Boots one host for site.mjs. The caller starts this script as process 1 of new mount, PID, network, IPC, UTS and
# cgroup namespaces, and the script ends by executing systemd.
#
#   host.sh DIRECTORY NAME
#
# The host's root is an overlay of this machine's root. Its changes are stored in DIRECTORY, so they survive a reboot of
# the host. DIRECTORY/../files is copied into the root. The machine's own units and generators are hidden, and /sys and
# /proc/sys are read-only, so that systemd starts only the journal and the enabled services.
set -euo pipefail
dir=$1 root=$1/root
mkdir -p "$dir"/{upper,work,root}
mount -t overlay overlay -o "lowerdir=/,upperdir=$dir/upper,workdir=$dir/work" "$root"
hostname "$2"

if [[ ! -e $root/etc/holdfast-drill ]]; then
    units=$root/lib/systemd/system
    rm -rf "$root"/etc/systemd/system/* "$root"/lib/systemd/system-generators "$units" "$root"/{etc,var/lib}/holdfast
    mkdir -p "$units/sysinit.target.wants"
    cp /lib/systemd/system/systemd-journald{.service,.socket,-dev-log.socket} "$units"
    ln -s ../systemd-journald.service "$units/sysinit.target.wants"
    printf '[Unit]\nDefaultDependencies=no\n' | tee "$units"/{sysinit,basic,timers}.target >/dev/null
    printf '[Unit]\nWants=sysinit.target basic.target timers.target\n' >"$units/multi-user.target"
    cp -r "$dir/../files/." "$root"
    rm -f "$root/usr/sbin/policy-rc.d" # In a container image, it forbids packages to start or stop services.
    touch "$root/etc/holdfast-drill"
fi

mount -t proc proc "$root/proc"
mount --bind -o ro "$root/proc/sys" "$root/proc/sys"
mount -t sysfs -o ro sysfs "$root/sys"
mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
cp -a /dev/{null,zero,full,random,urandom,tty} "$root/dev"
mkdir "$root/dev/pts" "$root/dev/shm"
mount -t devpts -o newinstance,ptmxmode=666 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
cd "$root"
mkdir -p old-root
pivot_root . old-root
umount --lazy /old-root
mount --make-rshared /
exec env -i container=holdfast-drill /lib/systemd/systemd --unit=multi-user.target
