# The cluster's directory on the operator's computer: its keys, and the archives for the machines.
# shellcheck shell=bash

# Files of the directory that the machines get; one with only a storage node gets no working keys. The optional ones have
# settings: a machine that joins a cluster from before a setting must behave like the others.
required_files=(id members root-keys.env master.key)
optional_files=(metrics.token region storage-nodes)

check_directory() {
    [ -f "$1/members" ] || fail "$1 is not the directory of a cluster: create one with 'cairn-cluster up'"
}

check_role() {
    is_among "$1" "${all_roles[@]}" || fail "'$1' is not a role: use meta, storage or gateway"
}

# Creates the authority and the keys that a directory lacks. The other arguments are the machines for the metadata.
create_directory() {
    local directory=$1
    shift
    umask 077
    mkdir -p "$directory"
    chmod 700 "$directory"
    "$cairn" admin ca init --directory "$directory" >/dev/null
    [ -s "$directory/root-keys.env" ] ||
        printf 'CAIRN_ROOT_ACCESS_KEY=%s\nCAIRN_ROOT_SECRET_KEY=%s\n' "$(random_hex 10)" "$(random_hex 20)" \
            >"$directory/root-keys.env"
    [ -s "$directory/master.key" ] || printf '%s\n' "$(random_hex 32)" >"$directory/master.key"
    printf '%s\n' "$(random_hex 16)" >"$directory/id"
    # This file comes last, because it shows that the directory is complete.
    printf '%s\n' "$@" >"$directory/members"
    # No power cut may take the keys of a cluster that runs.
    sync --file-system "$directory"
}

# Prints the roles that a machine has or gets: all_roles_of DIRECTORY MACHINE 'MEMBER...' FURTHER_ROLE...
all_roles_of() {
    local role wanted
    wanted=$(roles_of "$1" "$2" | xargs echo "${@:4}")
    # The cluster is created only when all members run.
    if is_among "$2" "$3"; then wanted="${wanted:-storage gateway} meta"; fi
    for role in "${all_roles[@]}"; do
        if is_among "$role" "${wanted:-storage}"; then echo "$role"; fi
    done
}

# Prints the keys that a machine with only a storage node gets in place of the root keys of a directory. They open only
# the console ports of storage nodes.
storage_keys() (
    # shellcheck source=/dev/null
    . "$1/root-keys.env"
    secret=$(printf cairn-storage:%s "$CAIRN_ROOT_SECRET_KEY" | sha256sum)
    printf 'CAIRN_ROOT_ACCESS_KEY=cairn-storage\nCAIRN_ROOT_SECRET_KEY=%s\n' "${secret%% *}"
)

pack() {
    [ $# -ge 2 ] || wrong_usage
    local directory=$1 machine=$2 role file
    shift 2
    check_name "$machine"
    check_directory "$directory"
    [ ! -t 1 ] || fail "the archive contains keys; send it on: ... | ssh root@$machine cairn-cluster join"
    for role; do check_role "$role"; done
    if is_among meta "$@" && ! grep -qxF "$machine" "$directory/members"; then
        # A metadata node that finds itself in its list of members becomes a voter.
        echo "$machine" >>"$directory/members"
    fi

    umask 077
    create_scratch
    for role in $(all_roles_of "$directory" "$machine" "$(xargs <"$directory/members")" "$@"); do
        "$cairn" admin ca issue --directory "$directory" --role "$role" --node "$machine" \
            --days "$certificate_days" >/dev/null
        cp -RL "$directory/$role/$machine" "$scratch/$role"
    done
    for file in "${required_files[@]}"; do cp "$directory/$file" "$scratch"; done
    if [[ ! -d $scratch/meta && ! -d $scratch/gateway ]]; then
        rm "$scratch/master.key"
        storage_keys "$directory" >"$scratch/root-keys.env"
    fi
    for file in "${optional_files[@]}"; do
        [ ! -f "$directory/$file" ] || cp "$directory/$file" "$scratch"
    done
    echo "$machine" >"$scratch/name"
    tar -c -C "$scratch" .
}
