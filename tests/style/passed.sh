# shellcheck shell=bash
# What a slow tool has found nothing in is not given to it again. Sourced, in the root of the tree. build/style/NAME
# has a sum of each such file, below a line with all else that the tool's word depends on.

# not_passed NAME CONDITIONS FILE...: sets `unseen` to the files that did not pass as they are now.
not_passed() {
    local list=build/style/$1 conditions
    conditions=$(sha1sum <<<"$2")
    shift 2
    sums=$(echo "$conditions" && sha1sum -- "$@")
    unseen=("$@")
    [[ -f $list && $(head -n 1 "$list") == "$conditions" ]] || return 0
    # shellcheck disable=SC2034 # the caller's
    mapfile -t unseen < <(grep -vxFf "$list" <<<"$sums" | cut -c 43-)
}

# all_passed NAME: all the files of the last not_passed, as they were then.
all_passed() {
    [[ -w build ]] || return 0
    mkdir -p build/style
    echo "$sums" >"build/style/$1"
}
