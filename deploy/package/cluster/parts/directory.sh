# The cluster's directory on the operator's computer: its keys, and the archives for the machines.
# shellcheck shell=bash

init() {
    [ $# -ge 2 ] || wrong_usage
    local directory=$1 machine
    shift
    for machine; do check_name "$machine"; done
    [ -z "$(printf '%s\n' "$@" | sort | uniq -d)" ] || fail "a machine is named twice"
    [ ! -e "$directory" ] || fail "$directory exists already; to add a machine to its cluster, use 'pack'"
    umask 077
    mkdir -p "$directory"
    "$cairn" admin ca init --directory "$directory" >/dev/null
    printf 'CAIRN_ROOT_ACCESS_KEY=%s\nCAIRN_ROOT_SECRET_KEY=%s\n' "$(random_hex 10)" "$(random_hex 20)" \
        >"$directory/root-keys.env"
    printf '%s\n' "$(random_hex 32)" >"$directory/master.key"
    printf '%s\n' "$(random_hex 16)" >"$directory/id"
    printf '%s\n' "$@" >"$directory/members"
    # A file, so that a node that joins a cluster from before this default does not begin to abort its uploads.
    echo 7d >"$directory/abort-uploads-after"
    echo "Created the certificate authority and the keys in $directory. Keep it secret, and back it up."
}

pack() {
    [ $# -ge 2 ] || wrong_usage
    local directory=$1 machine=$2 role file
    shift 2
    local roles=("$@")
    check_name "$machine"
    [ -f "$directory/members" ] || fail "$directory was not created by 'cairn-cluster init'"
    [ ! -t 1 ] || fail "the archive contains keys; send it on: ... | ssh root@$machine cairn-cluster join"
    for role; do
        [[ $role =~ ^(meta|storage|gateway)$ ]] || fail "'$role' is not a role: use meta, storage or gateway"
    done
    for role in "${all_roles[@]}"; do
        [ ! -d "$directory/$role/$machine" ] || roles+=("$role")
    done
    # The cluster is created only when all members run.
    if grep -qxF "$machine" "$directory/members"; then
        [ ${#roles[@]} -gt 0 ] || roles=(storage gateway)
        roles+=(meta)
    elif [[ " $* " == *" meta "* ]]; then
        # A metadata node that finds itself in its list of members becomes a voter.
        echo "$machine" >>"$directory/members"
    fi
    [ ${#roles[@]} -gt 0 ] || roles=(storage)

    umask 077
    create_scratch
    for role in $(printf '%s\n' "${roles[@]}" | sort -u); do
        "$cairn" admin ca issue --directory "$directory" --role "$role" --node "$machine" \
            --days "$certificate_days" >/dev/null
        cp -RL "$directory/$role/$machine" "$scratch/$role"
    done
    cp "$directory"/{id,members,root-keys.env,master.key} "$scratch"
    for file in region abort-uploads-after; do
        [ ! -f "$directory/$file" ] || cp "$directory/$file" "$scratch"
    done
    echo "$machine" >"$scratch/name"
    tar -c -C "$scratch" .
}

renew() {
    [ $# -ge 1 ] || wrong_usage
    local directory=$1 path machine failed=()
    shift
    [ -f "$directory/members" ] || fail "$directory was not created by 'cairn-cluster init'"
    local packed=() machines=("$@")
    for path in "$directory"/{meta,storage,gateway}/*; do packed+=("${path##*/}"); done
    [ ${#packed[@]} -gt 0 ] || fail "no machine has certificates from $directory yet: use 'pack'"
    [ $# -gt 0 ] || mapfile -t machines < <(printf '%s\n' "${packed[@]}" | sort -uV)
    for machine in "${machines[@]}"; do
        [[ " ${packed[*]} " == *" $machine "* ]] || fail "$machine has no certificates from $directory: use 'pack'"
    done
    for machine in "${machines[@]}"; do
        echo "$machine:"
        # A machine that has been set up anew for something else must not join again.
        # shellcheck disable=SC2029 # The path of the settings is the same on all machines.
        "$0" pack "$directory" "$machine" | ssh "root@$machine" \
            "if [ -f $settings/id ]; then cairn-cluster join; else echo 'It is in no cluster.' >&2 && exit 1; fi" ||
            failed+=("$machine")
    done
    [ ${#failed[@]} -eq 0 ] ||
        fail "not renewed: ${failed[*]}. Repeat the command. If a machine is gone for good, delete $directory/*/MACHINE"
}
