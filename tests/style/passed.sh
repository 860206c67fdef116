# shellcheck shell=bash
# Caches the files that have passed a slow tool. Source it in the root of the tree. build/style/NAME contains a hash of
# the tool's version and configuration, followed by the hash of each file that passed.

# not_passed NAME CONDITIONS FILE...: sets `unseen` to the files whose current content has not passed.
not_passed() {
    local list=build/style/$1 conditions
    conditions=$(sha1sum <<<"$2")
    shift 2
    sums=$(echo "$conditions" && sha1sum -- "$@")
    unseen=("$@")
    [[ -f $list && $(head -n 1 "$list") == "$conditions" ]] || return 0
    # shellcheck disable=SC2034 # The caller uses it.
    mapfile -t unseen < <(grep -vxFf "$list" <<<"$sums" | cut -c 43-)
}

# all_passed NAME: records that all files of the last not_passed call have passed.
all_passed() {
    [[ -w build ]] || return 0
    mkdir -p build/style
    echo "$sums" >"build/style/$1"
}
