#!/usr/bin/env bash
# Simulates power failures of nodes that each have a loop-mounted file system. Needs root.
#
#   power.sh possible           Fails with a reason if this machine lacks a prerequisite.
#   power.sh make DIR NODES     Mounts a disk image at each DIR/nodeN/data, alternating ext4 and XFS.
#   power.sh cut DIR ID...      Pauses the nodes, discards unsynced data, kills the nodes and changes their boot ids.
#   power.sh start DIR ID...    Mounts the file systems again and starts the nodes.
#   power.sh remove DIR NODES   Unmounts the file systems.
set -euo pipefail
cluster=${QX_LOCAL_CLUSTER:-$(cd "$(dirname "${BASH_SOURCE[0]}")/../../../.." && pwd)/deploy/local-cluster}
verb=$1 dir=${2:-}
shift $(($# < 2 ? $# : 2))

new_boot() {
    cat /proc/sys/kernel/random/uuid >"$dir/node$1/boot-id"
}

mount_node() {
    mount -o loop "$dir/disk$1.img" "$dir/node$1/data"
}

# Stops the running nodes among the given ids with SIGSTOP, and waits until the signal has taken effect.
#
# A node must not run while its file system is shut down. On both ext4 and XFS, an fdatasync that overlaps the shutdown
# can return success although its data is lost. A running node would then confirm a message that it does not have,
# which cannot happen in a real power failure.
pause_nodes() {
    local id pid
    local -a pids=()
    for id; do
        pid=$(<"$dir/node$id/pid")
        # Field 22 is the start time of the process. It differs if another process has reused the pid.
        [[ $(cut -d ' ' -f 22 "/proc/$pid/stat" 2>/dev/null) != "$(<"$dir/node$id/pid-start")" ]] || pids+=("$pid")
    done
    ((${#pids[@]} == 0)) || kill -STOP "${pids[@]}"
    for pid in "${pids[@]}"; do
        # Once one thread has stopped, the kernel stops all others before they run any more of the program.
        until grep -qs '^State:.[TZ]' "/proc/$pid"/task/*/status || [[ ! -d /proc/$pid ]]; do :; done
    done
}

# Creates, mounts and shuts down one small file system of each kind.
try_all() {
    local tool kind
    if ((EUID != 0)); then
        echo "needs root"
        return 1
    fi
    for tool in mkfs.ext4 mkfs.xfs xfs_io losetup; do
        if ! command -v "$tool" >/dev/null; then
            echo "there is no $tool"
            return 1
        fi
    done
    mkdir "$dir/mounted"
    for kind in ext4 xfs; do
        truncate -s 512M "$dir/disk.img"
        if ! "mkfs.$kind" -q "$dir/disk.img" >/dev/null 2>&1 ||
            ! mount -o loop "$dir/disk.img" "$dir/mounted" 2>/dev/null; then
            echo "$kind cannot be mounted from a file"
            return 1
        fi
        if ! xfs_io -x -c shutdown "$dir/mounted" 2>/dev/null; then
            echo "$kind cannot be shut down"
            return 1
        fi
        umount "$dir/mounted"
        rm "$dir/disk.img"
    done
}

case $verb in
possible)
    dir=$(mktemp -d /tmp/holdfast-power.XXXXXX)
    code=0
    try_all || code=1
    umount "$dir/mounted" 2>/dev/null || true
    rm -rf "$dir"
    exit "$code"
    ;;
make)
    for ((id = 1; id <= $1; id++)); do
        mkdir -p "$dir/node$id/data"
        truncate -s 512M "$dir/disk$id.img"
        if ((id % 2)); then mkfs.ext4 -q "$dir/disk$id.img"; else mkfs.xfs -q "$dir/disk$id.img"; fi
        mount_node "$id"
        chmod 700 "$dir/node$id/data"
        new_boot "$id"
    done
    ;;
cut)
    pause_nodes "$@"
    for id in "$@"; do xfs_io -x -c shutdown "$dir/node$id/data" & done
    wait
    for id in "$@"; do
        "$cluster" kill "$id" --dir "$dir"
        umount "$dir/node$id/data"
        new_boot "$id"
    done
    ;;
start)
    for id in "$@"; do mount_node "$id"; done
    for id in "$@"; do "$cluster" start "$id" --dir "$dir" & done
    wait
    ;;
remove)
    for ((id = 1; id <= $1; id++)); do umount "$dir/node$id/data" 2>/dev/null || true; done
    ;;
esac
