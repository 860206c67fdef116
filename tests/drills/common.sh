# shellcheck shell=bash
# Shell functions that the drills share.
drills=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export QX_LOCAL_CLUSTER=${QX_LOCAL_CLUSTER:-$drills/../../deploy/local-cluster}

# add_up OUTPUT NAME: adds the counts in a drill's last line to $passed and $failed. Prints the output if a check
# failed.
add_up() {
    local good bad
    read -r good bad < <(sed -n 's/^\([0-9]*\) passed, \([0-9]*\) failed$/\1 \2/p' <<<"$1" | tail -n 1) || good=0 bad=1
    ((bad == 0)) || printf '%s\n%s: %d checks passed, %d failed\n' "$(grep -v ' passed, ' <<<"$1")" "$2" "$good" "$bad"
    passed=$((passed + good)) failed=$((failed + bad))
}

# run_seeds SEEDS OPTIONS...: runs lib/support/drill.mjs for each seed and prints the totals.
run_seeds() {
    local seeds=$1 seed passed=0 failed=0
    shift
    for seed in $seeds; do
        add_up "$(node "$drills/lib/support/drill.mjs" --seed "$seed" "$@" 2>&1)" "seed $seed"
    done
    printf '%d passed, %d failed\n' "$passed" "$failed"
    ((failed == 0 && passed > 0))
}

# own_mounts ARGS...: restarts the drill in a private mount namespace. Otherwise, another process could copy the mounts
# and keep an unmounted file system alive, and a killed drill would leave mounts behind.
own_mounts() {
    [[ -z ${DRILL_OWN_MOUNTS:-} ]] && unshare --mount true 2>/dev/null || return 0
    DRILL_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
}
