# shellcheck shell=bash
# Shell functions for the drills that install a site. host.sh boots each host with its own root file system, network and
# systemd. The drill's process acts as the operator's machine. Needs root, iproute2, systemd, overlayfs and cgroup v2.
#
# The hosts run sshd if it is installed. Otherwise a script named ssh enters the host's namespaces instead, and the drill
# says so. If DRILL_DEB names the holdfast package, or DRILL_ARCHIVE names an archive of deploy/packaging/archive, that
# file replaces the programs in the build directory.

skip() {
    echo "skipped: $1"
    exit 77
}

finish() {
    echo 1 >"$cgroup/cgroup.kill" || true
    for _ in {1..100}; do
        find "$cgroup" -depth -type d -exec rmdir {} + 2>/dev/null && break
        sleep 0.1
    done
    umount --lazy "$work" || true
    rmdir "$work" || true
}
# prepare_site [ARGUMENT...]: restarts the drill with these arguments in private namespaces, and creates the network
# and the directory $work.
prepare_site() {
    if [[ -z ${DRILL_OWN_NETWORK:-} ]]; then
        ((EUID == 0)) || skip "needs root"
        for tool in ip nsenter openssl /lib/systemd/systemd; do
            command -v "$tool" >/dev/null || skip "there is no $tool"
        done
        grep -qw overlay /proc/filesystems || skip "there is no overlayfs"
        unshare --mount --net --pid --cgroup --fork true 2>/dev/null || skip "there are no namespaces here"
        DRILL_OWN_NETWORK=1 exec unshare --mount --net "$0" "$@"
    fi

    cgroup=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || skip "there is no cgroup v2"
    cgroup+=$(sed -n 's/^0:://p' /proc/self/cgroup)/holdfast-site-$$
    mkdir "$cgroup" 2>/dev/null || skip "cannot create a cgroup"
    work=$(mktemp -d /tmp/holdfast-site.XXXXXX)
    trap finish EXIT

    mount -t tmpfs tmpfs "$work"
    {
        echo "127.0.0.1 localhost"
        echo "10.98.0.9 mq.example.net"
        for id in 1 2 3 4; do echo "10.98.0.$id node$id.example.net"; done
    } >"$work/hosts"
    mount --bind "$work/hosts" /etc/hosts
    ip link set lo up
    ip link add lan type bridge || skip "cannot create a bridge"
    ip link set lan address 02:00:00:00:00:01
    ip address add 10.98.0.100/24 dev lan
    ip link set lan up
}

# run_scenario FILE [ARGUMENT...]: runs a script that uses site.mjs.
run_scenario() {
    AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED=true node "$1" "$work" "$cgroup" "${@:2}"
}
