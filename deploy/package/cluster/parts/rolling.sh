# `restart` and `upgrade`, which go through the machines one at a time, and stop at the first obstacle.
# shellcheck shell=bash

# Restarts the roles of all machines of a directory. The id in its file `restarting` lets a repeated call leave out the
# machines that are done, unless their files have changed since.
restart() {
    [ $# -eq 1 ] || wrong_usage
    local directory=$1 machine id machines=() problems=()
    local -A facts=()
    survey_machines
    stop_at_problems
    [ -s "$directory/restarting" ] || random_hex 8 >"$directory/restarting"
    id=$(<"$directory/restarting")
    await_all_machines
    for machine in "${machines[@]}"; do
        if on "$machine" has_restarted "$id" </dev/null; then
            echo "$machine: restarted already"
        else
            restart_machine "$machine" "$id" </dev/null
        fi
    done
    rm "$directory/restarting"
    echo "All machines have restarted."
}

# Installs a package on all machines of a directory, and restarts those that run another program than the installed
# one. The installation comes first, so that it also reaches a role that cannot start with the present release.
upgrade() {
    [[ $# -eq 1 || $# -eq 2 ]] || wrong_usage
    local directory=$1 package=${2:-} machine keys machines=() problems=()
    local -A facts=()
    check_package_argument "$package"
    survey_machines
    for machine in "${machines[@]}"; do
        choose_package "$machine" "$package" || problem_of_package "$machine" "$package" "name it after the directory"
        [ "${facts[$machine format]}" -ge "$oldest_rolling_format" ] ||
            problem "$machine: its release cannot run beside this one. Stop the whole cluster, and install the" \
                "package by hand, as CHANGELOG.md in the manual describes"
    done
    stop_at_problems
    for machine in "${machines[@]}"; do send_package "$machine"; done
    await_all_machines
    for machine in "${machines[@]}"; do
        if has_needless_keys "$machine"; then
            keys=$(storage_keys "$directory")
            restart_machine "$machine" upgrade <<<"$keys"
            echo "$machine: has the master key and the root keys no longer"
        elif on "$machine" runs_installed_release </dev/null; then
            echo "$machine: runs this release already"
        else
            restart_machine "$machine" upgrade </dev/null
        fi
    done
    echo "All machines run the release of the package."
}

# Succeeds if a machine with only a storage node has the master key or the root keys.
has_needless_keys() {
    [[ $(roles_of "$directory" "$1") == storage && ${facts[$1 enabled_roles]} == storage &&
        -n ${facts[$1 has_cluster_keys]:-} ]]
}

# Fills the caller's `machines` with those of its `directory` that run a role of the cluster, and its `facts`.
survey_machines() {
    local machine
    check_directory "$directory"
    lock_directory "$directory"
    for machine in $(machines_of "$directory"); do
        if ! learn_about "$machine"; then
            problem_of_login "$directory" "$machine"
        elif [ "${facts[$machine id]:-}" != "$(<"$directory/id")" ]; then
            problem "$machine: it is not in this cluster. Add it with 'up', or delete $directory/*/$machine"
        elif [ -z "${facts[$machine enabled_roles]}" ]; then
            echo "$machine: left out, because no role is enabled"
        else
            machines+=("$machine")
        fi
    done
    [[ ${#machines[@]} -gt 0 || ${#problems[@]} -gt 0 ]] || fail "no machine of $directory runs a role: use 'up'"
}

await_all_machines() {
    local machine
    echo "Waiting until all machines are ready."
    for machine in "${machines[@]}"; do await_machine "$machine"; done
}

await_machine() {
    on "$1" await_cluster </dev/null ||
        fail "stopped, because $1 or the cluster is not ready. Remove the cause, and repeat the command to go on"
}

# Restarts a machine, and waits until the cluster has it back. The second argument is the id of the restart. Standard
# input may have new keys for it.
restart_machine() {
    local other
    echo "$1: restarting"
    on "$1" restart_roles "$2" ||
        fail "stopped at $1, before any other machine. Remove the cause, and repeat the command to go on"
    await_machine "$1"
    [ "${facts[$1 enabled_roles]}" = storage ] || return 0
    # A storage node has no status of the cluster.
    for other in "${machines[@]}"; do
        if [ "${facts[$other enabled_roles]}" != storage ]; then await_machine "$other" && return; fi
    done
}
