# `up`, which creates a cluster or adds machines to it. Its functions share the variables of `up`.
#
# The checks change nothing. Then the plan goes into the directory, so that the same command, or one without machines,
# can go on after an interruption:
#
# - ROLE/MACHINE/, the certificates, for each role of a machine
# - zones/MACHINE with the machine's zone
# - pending/MACHINE with the roles that are not known to run yet
# - new, until the new cluster accepts writes
# shellcheck shell=bash

up() {
    [[ $# -ge 1 && $1 != -* ]] || wrong_usage
    local directory=$1 package='' keeps_data=false starts=true first_member
    local named=() machines=() founders=() reachable=() problems=()
    local -A roles=() new_roles=() zones=() facts=()
    shift
    read_up_arguments "$@"
    [ ! -d "$directory" ] || lock_directory "$directory"
    plan_roles
    echo "Checking the machines."
    check_everything
    stop_at_problems
    record_plan
    join_pending
    if $starts; then
        start_pending
        finish_new_cluster
        print_summary
    else
        rm -rf "$directory/pending"
        echo "Started nothing. Go on with: cairn-cluster recover $(printf %q "$directory") --from PLACE"
    fi
}

read_up_arguments() {
    local zone='' given_roles='' role is_option_unused=false
    while [ $# -gt 0 ]; do
        case $1 in
        --keep-data) keeps_data=true ;;
        --no-start) starts=false ;;
        --package | --zone | --roles)
            [ -n "${2:-}" ] || fail "$1 needs a value"
            case $1 in
            --package) package=$2 ;;
            --zone) check_name "$2" && zone=$2 is_option_unused=true ;;
            --roles) given_roles=${2//,/ } is_option_unused=true ;;
            esac
            shift
            ;;
        -*) fail "'up' has no option $1; see 'cairn-cluster --help'" ;;
        *)
            check_name "$1"
            ! is_among "$1" "${named[@]}" || fail "$1 is named twice"
            for role in $given_roles; do check_role "$role"; done
            named+=("$1")
            roles[$1]=$given_roles zones[$1]=$zone is_option_unused=false
            ;;
        esac
        shift
    done
    ! $is_option_unused || fail "--zone and --roles apply to the machines after them, but none follows"
    $starts || ! $keeps_data || fail "--keep-data and --no-start exclude each other"
    check_package_argument "$package"
}

# Fills `machines` with all machines of the cluster, and `roles` with all roles that each of them is to have.
plan_roles() {
    local machine known=() members
    if [ -f "$directory/members" ]; then
        mapfile -t known < <(machines_of "$directory")
        mapfile -t members <"$directory/members"
        # An interrupted `up` may have named the members, but given them no certificates.
        if [ ${#known[@]} -eq 0 ]; then known=("${members[@]}"); fi
    else
        check_new_directory
        choose_founders
        members=("${founders[@]}")
    fi
    machines=("${named[@]}")
    for machine in "${known[@]}"; do
        is_among "$machine" "${named[@]}" || machines+=("$machine")
    done
    for machine in "${machines[@]}"; do
        # shellcheck disable=SC2086 # The roles are a list of words.
        roles[$machine]=$(all_roles_of "$directory" "$machine" "${members[*]}" ${roles[$machine]:-} | xargs)
    done
    first_member=${members[0]}
    if $keeps_data && [[ ${machines[0]} != "$first_member" || ${roles[$first_member]} != "${all_roles[*]}" ]]; then
        fail "--keep-data needs the machine of the single server first, with all roles"
    fi
    [ ${#founders[@]} -eq 0 ] || [[ " ${roles[*]} " == *" storage "* && " ${roles[*]} " == *" gateway "* ]] ||
        fail "a cluster needs the roles storage and gateway too"
}

# Checks that the directory of a new cluster has at most keys that the operator has put there, or an interrupted `up`.
check_new_directory() {
    local path
    [ ! -e "$directory" ] || [ -d "$directory" ] || fail "$directory is not a directory"
    for path in "$directory"/*; do
        is_among "${path##*/}" "${required_files[@]}" "${optional_files[@]}" ca.crt ca.key new ||
            fail "$directory is not the directory of a cluster, and has other files: name a new one"
    done
}

# Fills `founders` with the metadata machines of a new cluster: those that are named for it, else three or five from
# as many zones as possible.
choose_founders() {
    local machine candidates=()
    local -A counts=()
    for machine in "${named[@]}"; do
        if [[ ${roles[$machine]} == *meta* ]]; then founders+=("$machine"); fi
        if [ -z "${roles[$machine]}" ]; then
            counts[/${zones[$machine]}]=$((${counts[/${zones[$machine]}]:-0} + 1))
            candidates+=("${counts[/${zones[$machine]}]} $machine")
        fi
    done
    if [[ ${#founders[@]} -eq 0 && ${#candidates[@]} -ge 3 ]]; then
        mapfile -t founders < <(printf '%s\n' "${candidates[@]}" | sort --stable --numeric-sort --key 1,1 |
            awk -v count=$((${#candidates[@]} >= 5 ? 5 : 3)) 'NR <= count { print $2 }')
    fi
    [ ${#founders[@]} -ge 3 ] ||
        fail "$directory has no cluster yet. A new one needs at least three machines for the metadata, so that one" \
            "may fail: cairn-cluster up DIRECTORY MACHINE MACHINE MACHINE"
}

# Succeeds if the command is to give a machine the roles that it lacks.
is_to_be_set_up() {
    is_among "$1" "${named[@]}" || [ -e "$directory/pending/$1" ] || [ -z "$(roles_of "$directory" "$1")" ]
}

# Prints true if a machine is to keep the store of its single server, and has not done so yet. Otherwise prints false.
keeps_data_of() {
    if $keeps_data && [[ $1 == "$first_member" && -z ${facts[$1 roles]} ]]; then echo true; else echo false; fi
}

# Fills `new_roles` with the roles that machines lack, and `problems` with all obstacles.
check_everything() {
    local machine role lacking
    check_logins
    for machine in "${reachable[@]}"; do
        is_to_be_set_up "$machine" || continue
        check_identity "$machine"
        lacking=()
        for role in ${roles[$machine]}; do
            is_among "$role" "${facts[$machine roles]}" || lacking+=("$role")
        done
        [ ${#lacking[@]} -gt 0 ] || continue
        new_roles[$machine]=${lacking[*]}
        check_new_roles "$machine" "${lacking[@]}"
    done
    check_network
    check_clocks
}

record_plan() {
    local machine earlier
    umask 077
    [ ${#founders[@]} -eq 0 ] || create_first_directory
    mkdir -p "$directory"/{pending,zones}
    for machine in "${machines[@]}"; do
        if [ -z "${new_roles[$machine]:-}" ]; then
            if [ ! -e "$directory/pending/$machine" ] && is_among "$machine" "${named[@]}"; then
                echo "$machine: set up already"
            fi
            continue
        fi
        [ -z "${zones[$machine]:-}" ] || echo "${zones[$machine]}" >"$directory/zones/$machine"
        earlier=$(cat "$directory/pending/$machine" 2>/dev/null) || true
        xargs -n 1 <<<"$earlier ${new_roles[$machine]}" | sort -u | xargs >"$directory/pending/$machine"
        # shellcheck disable=SC2086 # The roles are a list of words.
        (pack "$directory" "$machine" ${roles[$machine]}) >/dev/null
    done
    # Only a cluster that has no pool yet uses this number.
    local storage_nodes=("$directory"/storage/*)
    echo ${#storage_nodes[@]} >"$directory/storage-nodes"
}

# Creates the directory of a new cluster, with the settings that the manual recommends.
create_first_directory() {
    local file key
    mkdir -p "$directory"
    if $keeps_data; then
        for file in root-keys.env master.key; do
            [ ! -s "$directory/$file" ] || continue
            key=$(on "${founders[0]}" server_key "$file" </dev/null) ||
                fail "copy the single server's $file to $directory/$file, and repeat the command"
            echo "$key" >"$directory/$file"
        done
    elif $starts; then
        touch "$directory/new"
    fi
    random_hex 32 >"$directory/metrics.token"
    create_directory "$directory" "${founders[@]}"
}

# Prints the machines with roles that are not known to run.
pending_machines() {
    local machine
    for machine in "${machines[@]}"; do
        if [ -e "$directory/pending/$machine" ]; then echo "$machine"; fi
    done
}

# Installs the package and the settings on the pending machines, and starts only one that keeps its data.
join_pending() {
    local machine options
    for machine in $(pending_machines); do
        [ -n "${new_roles[$machine]:-}" ] || continue
        [ -z "${facts[$machine package]:-}" ] || send_package "$machine"
        echo "$machine: setting up ${new_roles[$machine]// /, }"
        options=(--no-start)
        if [ "$(keeps_data_of "$machine")" = true ]; then options=(--keep-data); fi
        # A metadata node has the zone of its machine's storage node.
        if is_among storage "${new_roles[$machine]}" || ! is_among storage "${roles[$machine]}"; then
            [ ! -f "$directory/zones/$machine" ] || options+=(--zone "$(<"$directory/zones/$machine")")
        fi
        pack "$directory" "$machine" | on "$machine" join "${options[@]}" >/dev/null ||
            fail "$machine has not joined. Remove the cause, and repeat the command"
    done
}

# Starts all new roles at once, so that the cluster chooses a profile only for the final number of nodes.
start_pending() {
    local machine pending started=() index
    mapfile -t pending < <(pending_machines)
    [ ${#pending[@]} -gt 0 ] || return 0
    echo "Starting ${pending[*]}."
    for machine in "${pending[@]}"; do
        on_pending_roles "$machine" start_roles &
        started+=($!)
    done
    for index in "${!pending[@]}"; do
        wait "${started[index]}" || fail "${pending[index]} has not started. Remove the cause, and repeat the command"
    done
    for machine in "${pending[@]}"; do
        on_pending_roles "$machine" await_roles ||
            fail "$machine is not ready. Remove the cause, and repeat the command"
        if is_among meta "$(<"$directory/pending/$machine")"; then
            on "$machine" admin node add "$machine" </dev/null >/dev/null ||
                fail "the metadata node of $machine does not vote yet. Repeat the command"
        fi
        rm "$directory/pending/$machine"
    done
}

# Runs a function of remote.sh on a machine, with its pending roles as the arguments.
on_pending_roles() {
    local pending_roles
    read -ra pending_roles <"$directory/pending/$1"
    on "$1" "$2" "${pending_roles[@]}" </dev/null
}

# Waits until a new cluster accepts writes.
finish_new_cluster() {
    [ -e "$directory/new" ] || return 0
    on "$first_member" await_cluster </dev/null || fail "the cluster is not ready. Remove the cause, and repeat the command"
    rm "$directory/new"
}

print_summary() {
    local machine gateways=() metas=("$directory"/meta/*) scheme console
    for machine in "${reachable[@]}"; do
        if is_among gateway "${roles[$machine]}"; then gateways+=("$machine"); fi
    done
    [ ${#gateways[@]} -gt 0 ] || fail "no machine with a gateway is reachable"
    mapfile -t gateways < <(printf '%s\n' "${gateways[@]}" | sort -V)
    learn_about "${gateways[0]}" || fail "cannot log in with 'ssh root@${gateways[0]}'"
    scheme=${facts[${gateways[0]} scheme]:-http}
    console=https://${gateways[0]}:9001
    # A gateway gives other machines no pages over plain HTTP.
    [ "$scheme" = https ] ||
        console="http://127.0.0.1:9001, after: ssh -N -L 9000:127.0.0.1:9000 -L 9001:127.0.0.1:9001 root@${gateways[0]}"
    cat <<TEXT

The cluster has ${#machines[@]} machines.
  S3:       $scheme://${gateways[0]}:9000${gateways[1]:+, and the same on ${gateways[*]:1}}
  Console:  $console
  Keys:     $directory/root-keys.env
  Status:   cairn admin --cluster $(printf %q "$directory") status
Back up $directory, and keep it secret: without its master.key, no backup can be restored.
TEXT
    if [[ ${#machines[@]} -ge 5 && ${#metas[@]} -lt 5 ]]; then
        echo "With five metadata nodes, two of them may fail. To add some, name machines after --roles meta."
    fi
}
