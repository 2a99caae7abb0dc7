# Installs the keys and settings of an archive on a machine, and starts its roles.
# shellcheck shell=bash

# Installs a file with the given mode for the group `cairn`. A running process never sees a part of it.
put() {
    install -m "$1" -g cairn "$2" "$3.new"
    mv "$3.new" "$3"
}

# Prints the example configuration of a role with the values of this machine. The arguments after the zone are
# the disks.
configuration() {
    local role=$1 zone=$2 name members
    shift 2
    name=$(<"$scratch/name")
    mapfile -t members < <(sed 's/.*/&=&:9101/' "$scratch/members")
    sed -e "s|^name = .*|name = \"$name\"|" \
        -e "s|^advertise = .*:|advertise = \"$name:|" \
        -e "s|^zone = .*|zone = \"$zone\"|" \
        -e "s|^members = .*|members = $(toml_list "${members[@]}")|" \
        -e "s|^directories = .*|directories = $(toml_list "$@")|" \
        -e "s|^region = .*|region = \"$(region)\"|" \
        -e "s|^storage_nodes = .*|storage_nodes = $(packed_value storage-nodes 0)|" \
        -e "s|^metrics_token_file|$([ -f "$scratch/metrics.token" ] || echo '#')&|" \
        "$prefix/share/cairn/$role.toml"
}

# Prints a file of the archive, or the second argument if there is no such file.
packed_value() {
    if [ -f "$scratch/$1" ]; then tr -d '[:space:]' <"$scratch/$1"; else echo "$2"; fi
}

region() {
    packed_value region us-east-1
}

# Unpacks standard input into $scratch, and checks that it is meant for this machine.
receive_archive() {
    [ ! -t 0 ] || fail "standard input must be the output of 'cairn-cluster pack'"
    create_scratch
    if ! tar -x --no-same-owner -C "$scratch" || [ ! -f "$scratch/name" ]; then
        fail "standard input is not the output of 'cairn-cluster pack'"
    fi
    if [ -f "$settings/id" ] && ! cmp -s "$settings/id" "$scratch/id"; then
        fail "this machine belongs to another cluster; its keys and configuration are in $settings"
    fi
    if [ -f "$settings/name" ] && ! cmp -s "$settings/name" "$scratch/name"; then
        fail "the archive is for $(<"$scratch/name"), but this machine is $(<"$settings/name")"
    fi
}

# Installs the files that all roles share. Existing keys stay, because they may be newer than the archive's.
install_keys() {
    local file
    getent passwd cairn >/dev/null || useradd --system --user-group --home-dir /var/lib/cairn --shell /bin/false cairn
    install -d "$(dirname "$settings")"
    install -d -m 750 -g cairn "$settings"
    # A machine that has had only a storage node needs the root keys for its new role.
    if [ -f "$scratch/master.key" ] && grep -qsx CAIRN_ROOT_ACCESS_KEY=cairn-storage "$settings/root-keys.env"; then
        put 640 "$scratch/root-keys.env" "$settings/root-keys.env"
    fi
    for file in id name root-keys.env master.key metrics.token; do
        [ -f "$scratch/$file" ] || continue
        if [ ! -e "$settings/$file" ]; then
            put 640 "$scratch/$file" "$settings/$file"
        elif ! cmp -s "$scratch/$file" "$settings/$file"; then
            echo "cairn-cluster: kept $settings/$file, which differs from the copy in the archive" >&2
        fi
    done
}

# Succeeds if the single server has buckets, or the operator has given its keys to the cluster.
server_has_data() {
    systemctl --quiet is-enabled cairn 2>/dev/null || return
    cmp -s "$scratch/root-keys.env" /etc/cairn/root-keys.env ||
        [[ $("$cairn" admin --config /etc/cairn/cairn.toml bucket list --json 2>/dev/null) == *'"name"'* ]]
}

# Stops the single server, and writes the settings that continue with its store to $scratch/store.
take_over_server() {
    [[ -d $scratch/storage && $(head -n 1 "$scratch/members") == "$(<"$scratch/name")" ]] ||
        fail "--keep-data needs the first machine of the cluster, with all roles"
    cmp -s "$scratch/root-keys.env" /etc/cairn/root-keys.env ||
        fail "copy the server's root-keys.env and master.key into the cluster's directory, and try again"
    install -d -o cairn -g cairn -m 700 /var/lib/cairn-meta
    chown cairn "$scratch" "$scratch/master.key"
    systemctl stop cairn
    # The server refuses a master key other than its own.
    systemd-run --quiet --pipe --wait --collect --uid cairn --property EnvironmentFile=/etc/cairn/root-keys.env \
        --setenv CAIRN_LOG_FILTER=warn,openraft=off \
        --setenv CAIRN_SERVE_STATE_DIRECTORY=/var/lib/cairn-state "$cairn" serve --config /etc/cairn/cairn.toml \
        --master-key-file "$scratch/master.key" --hand-over /var/lib/cairn-meta --node-name "$(<"$scratch/name")" \
        >"$scratch/store" ||
        fail "the single server is stopped, and has not handed its store over; remove the cause, and try again"
    [ "$(store_setting s3.region)" = "\"$(region)\"" ] ||
        fail "the single server is stopped; in the cluster's directory, run 'echo $(store_setting s3.region) >region', and try again"
    echo "cairn-cluster: of /etc/cairn/cairn.toml, only disks, region and certificate are kept. If it names a backup" \
        "or alerts, set them again with 'cairn admin config set'. The other machines serve plain HTTP until" \
        "$settings/gateway.toml names a certificate. Add further disks with 'cairn admin disk add'." >&2
}

store_setting() {
    sed -n "s/^$1 = //p" "$scratch/store"
}

# Points the configuration in the given file to the store of the single server.
use_store() {
    sed -i -e "s|^directory = .*|directory = $(store_setting meta.directory)|" \
        -e "s|^directories = .*|directories = $(store_setting storage.directories)|" "$1"
    local name
    for name in tls_certificate_file tls_key_file; do
        [ -z "$(store_setting s3.$name)" ] || sed -i "s|^#$name = .*|$name = $(store_setting s3.$name)|" "$1"
    done
}

join() {
    local keeps_data=false starts=true zone='' role path file mounted=() new_units=()
    if [ "${1:-}" = --keep-data ]; then keeps_data=true && shift; fi
    if ! $keeps_data && [ "${1:-}" = --no-start ]; then starts=false && shift; fi
    if [ $# -gt 0 ]; then
        [[ $# -eq 2 && $1 == --zone ]] || wrong_usage
        zone=$2
        check_name "$zone"
    fi
    receive_archive
    if ! $keeps_data && [ ! -e "$settings/id" ] && server_has_data; then
        fail "the single server of this machine is in use: add --keep-data to make its store the cluster's. To leave" \
            "it out, run 'systemctl disable --now cairn' first"
    fi
    if $keeps_data; then
        [ ! -e "$settings/meta.toml" ] || fail "this machine has joined already; leave out --keep-data"
        take_over_server
    elif [ -d "$scratch/storage" ] && [ ! -e "$settings/storage.toml" ]; then
        for path in "$disks"/*; do
            mountpoint -q "$path" || continue
            check_name "${path##*/}"
            mounted+=("$path")
        done
        [ ${#mounted[@]} -gt 0 ] || fail "no disk is mounted in $disks: mount one at $disks/disk1, and try again"
    elif [[ -n $zone && (-d $scratch/storage || ! -d $scratch/meta || -e $settings/meta.toml) ]]; then
        echo "cairn-cluster: ignored --zone, which applies only to a new storage node or metadata machine" >&2
        zone=''
    fi

    install_keys
    if $keeps_data; then touch "$settings/has-taken-over-this-store"; fi
    [ ${#mounted[@]} -eq 0 ] || chown cairn: "${mounted[@]}"
    for role in "${all_roles[@]}"; do
        [ -d "$scratch/$role" ] || continue
        install -d -m 750 -g cairn "$settings/$role"
        for file in ca.crt tls.key tls.crt; do put 640 "$scratch/$role/$file" "$settings/$role/$file"; done
        if [ -e "$settings/$role.toml" ]; then
            echo "Replaced the certificate of cairn-$role."
            systemctl --quiet is-enabled "cairn-$role" ||
                echo "cairn-$role is not enabled. To start it: systemctl enable --now cairn-$role" >&2
        else
            configuration "$role" "$zone" "${mounted[@]}" >"$scratch/$role.toml"
            if $keeps_data; then use_store "$scratch/$role.toml"; fi
            put 640 "$scratch/$role.toml" "$settings/$role.toml"
            new_units+=("cairn-$role")
        fi
    done
    # A role that was configured before is not started: the operator may have stopped it on purpose.
    [ ${#new_units[@]} -gt 0 ] || return 0
    if systemctl --quiet is-active cairn || systemctl --quiet is-enabled cairn 2>/dev/null; then
        systemctl --quiet disable --now cairn
        $keeps_data || echo "Disabled the single server. Its data stays in /var/lib/cairn, and is not part of the cluster."
    fi
    if ! $starts; then
        # The service would create this directory at its first start.
        [ ! -d "$scratch/meta" ] || install -d -o cairn -g cairn -m 700 /var/lib/cairn-meta
        systemctl --quiet enable "${new_units[@]}" cairn-cluster.target
        echo "Started nothing. After the restore, run: systemctl start ${new_units[*]}"
        return
    fi
    systemctl --quiet enable "${new_units[@]}" cairn-cluster.target
    systemctl start "${new_units[@]}"
    systemctl start --job-mode=ignore-requirements cairn-cluster.target
    echo "Started ${new_units[*]}."
}
