# Commands for the roles that run on a machine.
# shellcheck shell=bash

# Prints the roles that start at boot on this machine.
enabled_roles() {
    local role
    for role in "${all_roles[@]}"; do
        if systemctl --quiet is-enabled "cairn-$role"; then echo "$role"; fi
    done
}

admin() (
    role=$(enabled_roles | grep -v storage | tail -n 1) || fail "this machine runs no gateway and no metadata node"
    set -a
    # shellcheck source=/dev/null
    . "$settings/root-keys.env"
    exec "$cairn" admin --config "$settings/$role.toml" "$@"
)

# Succeeds if the given roles of this machine and the cluster are ready. Otherwise prints the reason.
check_ready() {
    local role status
    for role; do
        "$cairn" healthcheck --config "$settings/$role.toml" 2>&1 | sed "s/^cairn:/cairn-$role:/" || return 1
    done
    [ "$*" != storage ] || return 0
    # Exit code 2 is not enough: problems such as missing shards do not pass by waiting.
    status=$(admin status --json 2>&1) || [ $? -eq 2 ] || { echo "$status" && return 1; }
    ! grep -m 1 -oE '"kind": "(no-leader|not-voter|replica-behind|(meta|storage)-node-unreachable|no-write-quorum)"' <<<"$status"
}

wait_until_ready() {
    [ $# -eq 0 ] || wrong_usage
    local roles reason
    mapfile -t roles < <(enabled_roles)
    [ ${#roles[@]} -gt 0 ] || fail "no role is enabled on this machine"
    until reason=$(check_ready "${roles[@]}"); do
        [ "$SECONDS" -lt "$wait_seconds" ] ||
            fail "not ready after $wait_seconds s ($reason); see: journalctl --unit 'cairn-*'"
        sleep 1
    done
}
