# Checks of `up` before its first change. They use its variables, and add to its `problems`.
# shellcheck shell=bash

# A metadata node whose clock differs from the others by 5 s cannot lead.
clock_difference_max_ms=2000
# Servers refuse signed requests from a computer whose clock is off by 15 minutes.
own_clock_difference_max_ms=300000

# Prints the ports of these roles, with commas between them.
ports_of() {
    local role ports=''
    for role; do
        case $role in
        meta) ports+=,9101,9102 ;;
        storage) ports+=,9201,9202 ;;
        gateway) ports+=,9000,9001 ;;
        esac
    done
    echo "${ports#,}"
}

# Runs a check of remote.sh on a machine, and passes its problems and warnings on.
run_check() {
    local machine=$1 output severity message
    output=$(on "$@" </dev/null) || problem "$machine: a check has failed"
    while read -r severity message; do
        case $severity in
        problem) problem "$machine: $message" ;;
        warning) echo "cairn-cluster: warning: $machine: $message" >&2 ;;
        esac
    done <<<"$output"
}

# Logs in to all machines, and fills `reachable`. A machine that the command does not change may be down.
check_logins() {
    local machine
    for machine in "${machines[@]}"; do
        if learn_about "$machine"; then
            reachable+=("$machine")
        elif is_among "$machine" "${named[@]}"; then
            problem "$machine: cannot log in with 'ssh root@$machine'"
        elif is_to_be_set_up "$machine"; then
            problem_of_login "$directory" "$machine"
        else
            echo "cairn-cluster: warning: $machine is left out of the checks, because the login has failed" >&2
        fi
    done
}

# Checks that a machine is in no other cluster, and has no other name in this one.
check_identity() {
    local machine=$1 id=''
    [ ! -f "$directory/id" ] || id=$(<"$directory/id")
    if [ "${facts[$machine id]:-$id}" != "$id" ]; then
        problem "$machine: it belongs to another cluster; its keys and configuration are in $settings"
    elif [ "${facts[$machine name]:-$machine}" != "$machine" ]; then
        problem "$machine: it is in the cluster already, as ${facts[$machine name]}"
    fi
}

# Checks ports, disks and package of a machine that gets these roles.
check_new_roles() {
    local machine=$1 role arguments=()
    shift
    for role; do arguments+=("$role:$(ports_of "$role")"); done
    run_check "$machine" check_machine "$(keeps_data_of "$machine")" "${arguments[@]}"
    # Only `upgrade` changes the release of a machine that has joined.
    [ -z "${facts[$machine roles]}" ] || return 0
    choose_package "$machine" "$package" || [[ -z $package && -n ${facts[$machine installed]:-} ]] ||
        problem_of_package "$machine" "$package" "name it with --package"
}

# Checks the way between each machine that changes and each other one, in both directions.
check_network() {
    local machine other peers
    for machine in "${reachable[@]}"; do
        peers=()
        for other in "${reachable[@]}"; do
            [[ $other != "$machine" && -n ${new_roles[$machine]:-}${new_roles[$other]:-} ]] || continue
            # shellcheck disable=SC2086 # The roles are a list of words.
            peers+=("$other:$(ports_of ${roles[$other]} | sed 's/9000,//')")
        done
        [ ${#peers[@]} -eq 0 ] || run_check "$machine" check_peers "$machine" "${peers[@]}"
    done
}

# Compares the clocks. Only a difference that the time of the logins cannot explain counts.
check_clocks() {
    [ ${#reachable[@]} -gt 0 ] || return 0
    local machine fastest=${reachable[0]} slowest=${reachable[0]} least most
    for machine in "${reachable[@]}"; do
        [ "${facts[$machine least_ahead_ms]}" -le "${facts[$fastest least_ahead_ms]}" ] || fastest=$machine
        [ "${facts[$machine most_ahead_ms]}" -ge "${facts[$slowest most_ahead_ms]}" ] || slowest=$machine
    done
    least=${facts[$fastest least_ahead_ms]}
    most=${facts[$slowest most_ahead_ms]}
    if ((least - most > clock_difference_max_ms)); then
        problem "the clock of $fastest is at least $(((least - most) / 1000)) s ahead of that of $slowest:" \
            "run an NTP client on all machines"
    elif ((least > own_clock_difference_max_ms || -most > own_clock_difference_max_ms)); then
        problem "the clock of this computer differs from those of the machines by $((${least#-} / 60000)) minutes"
    fi
}
