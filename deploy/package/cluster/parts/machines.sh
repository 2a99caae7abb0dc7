# The machines of a cluster's directory, and calls to them from the operator's computer.
# shellcheck shell=bash

# Prints the machines that have certificates from a directory.
machines_of() {
    local path
    for path in "$1"/{meta,storage,gateway}/*; do echo "${path##*/}"; done | sort -uV
}

# Prints the roles of a machine, given after the directory.
roles_of() {
    local role
    for role in "${all_roles[@]}"; do
        if [ -d "$1/$role/$2" ]; then echo "$role"; fi
    done
}

# Succeeds if the first argument is one of the others.
is_among() {
    [[ " ${*:2} " == *" $1 "* ]]
}

# Runs a function of remote.sh as root on a machine: on MACHINE FUNCTION ARGUMENT... Standard input is passed on.
on() {
    local machine=$1 word words=()
    shift
    for word in "$(<"$parts/remote.sh")" cairn-cluster "$@"; do words+=("'${word//\'/\'\\\'\'}'"); done
    ssh -T -o ConnectTimeout=10 -o ServerAliveInterval=15 "root@$machine" bash -c "${words[@]}" 8<&-
}

# Waits until no rotation and no other command changes the machines of a directory, and keeps them out until the script
# ends. A file system without locks is no obstacle. `on` closes the descriptor, because SSH may outlive the script.
lock_directory() {
    exec 8<"$1"
    flock --nonblock --conflict-exit-code 75 8 2>/dev/null || [ $? -ne 75 ] || {
        echo "Waiting for a rotation or another command that is running in $1."
        flock 8
    }
}

now_ms() {
    date +%s%3N
}

# Reads the output of `describe` on a machine into the caller's array `facts`, with keys such as "cairn1 architecture".
# Adds the bounds of the difference between the machine's clock and that of this computer. Fails if the login does.
learn_about() {
    local machine=$1 before after output key value
    before=$(now_ms)
    output=$(on "$machine" describe </dev/null) || return 1
    after=$(now_ms)
    while read -r key value; do facts["$machine $key"]=$value; done <<<"$output"
    [ -n "${facts[$machine time_ms]:-}" ] || return 1
    facts["$machine least_ahead_ms"]=$((${facts[$machine time_ms]} - after))
    facts["$machine most_ahead_ms"]=$((${facts[$machine time_ms]} - before))
}

# Adds a message to the caller's array `problems`.
problem() {
    problems+=("$*")
}

# Adds the problem of a machine of the directory that does not accept the login.
problem_of_login() {
    problem "$2: cannot log in with 'ssh root@$2'. If the machine is gone for good, and removed from the cluster," \
        "delete $1/*/$2"
}

# Ends the script if the caller's array `problems` has entries, and lists them.
stop_at_problems() {
    [ ${#problems[@]} -gt 0 ] || return 0
    printf -- '- %s\n' "${problems[@]}" >&2
    fail "nothing was changed. Solve these problems, and repeat the command"
}
