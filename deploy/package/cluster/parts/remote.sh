# Functions that run as root on a machine. `on` in machines.sh sends this file with each call, so they work before Cairn
# is installed, and must work with the previous release. The arguments are the name of a function and its arguments.
# `cairn admin rotate` runs `restart_roles` from the installed copy.
# shellcheck shell=bash
set -euo pipefail
shopt -s inherit_errexit nullglob
export LC_ALL=C PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

settings=/etc/cairn/cluster
disks=/mnt/cairn
state=/run/cairn-cluster
wait_seconds=300
storage_access_key=CAIRN_ROOT_ACCESS_KEY=cairn-storage

fail() {
    echo "cairn-cluster: $*" >&2
    exit 1
}

# Prints the roles that have settings on this machine.
configured_roles() {
    local role
    for role in meta storage gateway; do
        if [ -f "$settings/$role.toml" ]; then echo "$role"; fi
    done
}

# Prints the roles that start at boot.
enabled_roles() {
    local role
    for role in $(configured_roles); do
        if systemctl --quiet is-enabled "cairn-$role"; then echo "$role"; fi
    done
}

# --- checks, which change nothing -----------------------------------------------------------------------------

# Prints the newest metadata format of the package whose files are under a prefix; 0 for a format below 11.
format_under() {
    if [ -f "$1/share/cairn/metadata-format" ]; then
        cat "$1/share/cairn/metadata-format"
    elif [ -f "$1/share/cairn/cluster/remote.sh" ]; then
        # No package of version 0.1.0 states its format, and only the one with format 11 has this file.
        echo 11
    else
        echo 0
    fi
}

installed_format() {
    local program
    if program=$(command -v cairn); then format_under "${program%/bin/cairn}"; else echo 0; fi
}

# Prints facts about this machine, each as a word and its value.
describe() {
    echo "architecture $(uname -m)"
    case $(command -v cairn) in
    /usr/bin/cairn) echo 'installed deb' ;;
    /usr/local/bin/cairn) echo 'installed tar' ;;
    esac
    if command -v cairn >/dev/null; then echo "version $(cairn --version | awk '{ print $2; exit }')"; fi
    echo "format $(installed_format)"
    if command -v apt-get >/dev/null; then echo 'has_apt yes'; fi
    if [ -f "$settings/id" ]; then echo "id $(<"$settings/id")"; fi
    if [ -f "$settings/name" ]; then echo "name $(<"$settings/name")"; fi
    if grep -qs '^tls_certificate_file' "$settings/gateway.toml"; then echo 'scheme https'; fi
    if [ -e "$settings/master.key" ] || ! grep -qsxF "$storage_access_key" "$settings/root-keys.env"; then
        echo 'has_cluster_keys yes'
    fi
    echo "roles $(configured_roles | xargs)"
    echo "enabled_roles $(enabled_roles | xargs)"
    echo "time_ms $(date +%s%3N)"
}

# Prints the obstacles to new roles as lines that begin with "problem" or "warning". The first argument is true if the
# machine keeps the store of its single server. Each other one is a role with its ports, as in meta:9101,9102.
check_machine() {
    local keeps_data=$1 role
    shift
    [ -d /run/systemd/system ] || echo 'problem it does not run systemd'
    if [ "$(timedatectl show --value --property NTPSynchronized 2>/dev/null)" = no ]; then
        echo 'warning its clock is not synchronized: run an NTP client'
    fi
    [ -f "$settings/id" ] || check_server "$keeps_data"
    for role; do
        check_ports "${role#*:}"
        if $keeps_data; then continue; fi
        case $role in
        meta:*) check_empty /var/lib/cairn-meta ;;
        storage:*) check_disks ;;
        esac
    done
}

check_server() {
    if $1; then
        [ -f /etc/cairn/root-keys.env ] || echo 'problem --keep-data needs a single server there, but it has none'
    elif systemctl --quiet is-enabled cairn 2>/dev/null &&
        [[ $(cairn admin --config /etc/cairn/cairn.toml bucket list --json 2>/dev/null) == *'"name"'* ]]; then
        echo "problem its single server is in use. To make that store the cluster's, name this machine first, and" \
            "add --keep-data. To leave it out, run 'systemctl disable --now cairn' there"
    fi
}

# Checks that no program listens on these ports, except for the single server, which `join` stops.
check_ports() {
    local port socket server own=''
    server=$(systemctl show --value --property MainPID cairn 2>/dev/null) || server=0
    [ "${server:-0}" = 0 ] || own=$(find "/proc/$server/fd" -type l -printf '%l' 2>/dev/null) || true
    for port in ${1//,/ }; do
        # The columns of a socket begin with its number, its address, its peer and its state, where 0A is LISTEN.
        while read -r socket; do
            [[ $own == *"socket:[$socket]"* ]] || echo "problem another program listens on port $port"
        done < <(cat /proc/net/tcp* | awk -v end="$(printf ':%04X$' "$port")" '$2 ~ end && $4 == "0A" { print $10 }')
    done | uniq
}

check_empty() {
    [ ! -d "$1" ] || [ -z "$(find "$1" -mindepth 1 -maxdepth 1 ! -name lost+found -print -quit)" ] ||
        echo "problem $1 is not empty"
}

check_disks() {
    local path mounted=()
    for path in "$disks"/*/; do
        path=${path%/}
        if ! mountpoint -q "$path"; then
            echo "problem no disk is mounted at $path: mount one, or remove the directory"
            continue
        fi
        mounted+=("$path")
        [[ ${path##*/} =~ ^[a-z0-9][a-z0-9.-]{0,62}$ ]] ||
            echo "problem the name of $path may have only a-z, 0-9, - and ."
        [ -w "$path" ] || echo "problem $path is read-only"
        check_empty "$path"
    done
    if [ ${#mounted[@]} -eq 0 ]; then
        echo "problem no disk is mounted in $disks: mount one at $disks/disk1"
    elif [ -n "$(stat --format %d "${mounted[@]}" | sort | uniq -d)" ]; then
        echo "warning several directories in $disks are on one file system, and fail together"
    fi
}

# Prints a problem for each machine that this one cannot find or reach. The first argument is the name of this machine.
# Each other one is a machine with its ports, as in cairn2:9201,9202.
check_peers() {
    local own=$1 peer name address
    local -A names=()
    shift
    getent ahosts "$own" >/dev/null || echo "problem it cannot resolve its own name: add that to DNS or /etc/hosts"
    for peer; do
        name=${peer%:*}
        address=$(getent ahostsv4 "$name" | awk 'NR == 1 { print $1 }') || address=''
        if [ -z "$address" ]; then
            echo "problem it finds no IPv4 address for $name: add that name to DNS or /etc/hosts"
        elif [[ $address == 127.* ]]; then
            echo "problem it resolves $name to $address, which is the machine itself"
        elif [ -n "${names[$address]:-}" ]; then
            echo "problem it resolves both ${names[$address]} and $name to $address"
        else
            names[$address]=$name
            check_route "$name" "$address" "${peer#*:}" &
        fi
    done
    wait
}

# Checks that packets reach these ports. A refusal counts as a success, because the roles may not run yet.
check_route() {
    local port blocked
    blocked=$(
        for port in ${3//,/ }; do
            # shellcheck disable=SC2016 # The inner shell expands its arguments.
            { error=$(timeout 5 bash -c ': <"/dev/tcp/$1/$2"' bash "$2" "$port" 2>&1) ||
                [[ $error == *refused* ]] || echo "$port"; } &
        done | sort | xargs
    )
    [ -z "$blocked" ] || echo "problem it cannot reach $1 ($2) on these ports: $blocked. Check the firewalls"
}

# Prints a key file of the single server.
server_key() {
    case $1 in
    root-keys.env) cat /etc/cairn/root-keys.env ;;
    master.key) cat /var/lib/cairn-state/master.key ;;
    esac
}

# --- changes --------------------------------------------------------------------------------------------------

# Waits until no other change runs. From here on, the end of the connection does not interrupt the caller.
begin_change() {
    trap '' HUP PIPE
    mkdir -p "$state"
    exec 9>"$state/lock"
    flock 9
}

# Installs the package on standard input, and restarts nothing. The arguments are deb or tar, and its SHA-256.
install_package() {
    local output package
    begin_change
    scratch=$(mktemp -d /var/tmp/cairn.XXXXXXXX)
    trap 'rm -rf "$scratch"' EXIT
    # apt-get reads the package as a user of its own.
    chmod 755 "$scratch"
    package=$scratch/cairn.$1
    cat >"$package"
    [ "$(sha256sum <"$package")" = "$2  -" ] || fail "the copy of the package is incomplete"
    refuse_downgrade "$1" "$package" "$scratch/files"
    # With this directory, the package does not start a single server.
    mkdir -p "$settings"
    output=$("install_$1" "$package" 2>&1 && cairn --version 2>&1) || fail "$output"
    systemctl daemon-reload
}

# Fails if a package cannot read all metadata that the installed one may have written. The arguments are deb or tar,
# the package, and a new directory for its files.
refuse_downgrade() {
    local installed
    installed=$(installed_format)
    mkdir -m 700 "$3" "$3/usr"
    case $1 in
    deb) dpkg-deb --extract "$2" "$3" ;;
    tar) unpack_tar "$2" "$3/usr" ;;
    esac
    [ "$(format_under "$3/usr")" -ge "$installed" ] ||
        fail "the package was not installed: it cannot read metadata of format $installed, which the installed" \
            "release has. Name a newer package"
}

install_deb() {
    chmod 644 "$1"
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --reinstall --allow-downgrades \
        --option DPkg::Lock::Timeout=$wait_seconds --option Dpkg::Options::=--force-confold "$1" </dev/null
}

install_tar() {
    unpack_tar "$1" /usr/local
}

unpack_tar() {
    tar --extract --gzip --no-same-owner --no-overwrite-dir --strip-components=1 --directory "$2" --file "$1"
}

join() {
    begin_change
    cairn-cluster join "$@"
}

start_roles() {
    systemctl --quiet enable --now "${@/#/cairn-}"
    # The roles that the operator has stopped stay so.
    systemctl start --job-mode=ignore-requirements cairn-cluster.target
}

# Waits until these roles are ready, whatever the state of the other machines.
await_roles() {
    local role reason
    for role; do
        until reason=$(cairn healthcheck --config "$settings/$role.toml" 2>&1); do
            if [ "$SECONDS" -ge "$wait_seconds" ]; then
                journalctl --unit "cairn-$role" --lines 10 --output cat --no-pager >&2
                fail "cairn-$role is not ready after $wait_seconds s (${reason#cairn: }); its log ends as above"
            fi
            sleep 1
        done
    done
}

# Waits until the roles of this machine are ready and, unless it has only a storage node, the whole cluster.
await_cluster() {
    # A restart whose caller was interrupted may still be running.
    (begin_change)
    cairn-cluster wait
}

admin() {
    cairn-cluster admin "$@"
}

# Succeeds if all roles run the installed program.
runs_installed_release() {
    local role
    for role in $(enabled_roles); do
        cmp -s "/proc/$(systemctl show --value --property MainPID "cairn-$role")/exe" "$(command -v cairn)" || return 1
    done
}

# Succeeds if the rolling restart with this id has restarted the roles, and none of their files has changed since.
has_restarted() {
    [ "$(cat "$state/restarted" 2>/dev/null)" = "$1" ] && runs_installed_release &&
        [ -z "$(find /etc/cairn /etc/systemd/system -path '*cairn*' -cnewer "$state/restarted" -print -quit)" ]
}

prepare_stop() (
    set -a
    # shellcheck source=/dev/null
    . "$settings/root-keys.env"
    cairn admin node prepare-stop --config "$settings/$1.toml" "${@:2}"
)

# Restarts the roles, unless the cluster cannot spare them. The argument is the id of the rolling restart. Standard input
# is empty, or has the next content of root-keys.env.
restart_roles() {
    local role other output roles keys prepared=()
    keys=$(cat)
    begin_change
    mapfile -t roles < <(enabled_roles)
    [[ $keys != *"$storage_access_key"* || ${roles[*]} == storage ]] ||
        fail "the cluster's directory lists only a storage node for this machine, but it runs: ${roles[*]}"
    # The services prepare their stop too, but go on after a refusal. A gateway is never refused.
    for role in storage meta; do
        [[ " ${roles[*]} " == *" $role "* ]] || continue
        prepared+=("$role")
        if ! output=$(prepare_stop "$role" --timeout 2m 2>&1); then
            for other in "${prepared[@]}"; do prepare_stop "$other" --cancel >/dev/null || true; done
            fail "$output"
        fi
    done
    echo "$1" >"$state/restarting"
    systemctl daemon-reload
    [ -z "$keys" ] || replace_keys "$keys" "${roles[@]/#/cairn-}"
    systemctl restart "${roles[@]/#/cairn-}"
    # The file keeps its time, which is before the start of the roles.
    mv "$state/restarting" "$state/restarted"
}

# Stops units, which needs the old keys, and installs new ones: replace_keys KEYS UNIT... A machine that gets the storage
# keys loses the master key too.
replace_keys() {
    local file=$settings/root-keys.env
    install -m 640 -g cairn /dev/null "$file.new"
    echo "$1" >"$file.new"
    sync "$file.new"
    systemctl stop "${@:2}"
    mv "$file.new" "$file"
    if [[ $1 == *"$storage_access_key"* ]]; then
        sed -i '/^master_key_file *=/d' "$settings/storage.toml"
        rm -f "$settings"/master.key{,.new}
    fi
    sync "$settings"
}

# --- recovery -------------------------------------------------------------------------------------------------

# Lines around the section that `name_bucket` writes.
section_start='# From cairn-cluster recover:'
section_end='# End of that section.'

# Prints the paths in a setting of a role, one on each line.
paths_in() {
    [ ! -f "$settings/$1.toml" ] || sed -n "s/^$2 *= *//p" "$settings/$1.toml" | grep -o '"[^"]*"' | tr -d '"'
}

# Prints the directories that hold a disk of the store.
labelled_disks() {
    local path
    while read -r path; do
        if [ -e "$path/label" ] || [ -d "$path/segments" ]; then echo "$path"; fi
    done < <(paths_in storage directories && printf '%s\n' "$disks"/*) | sort -u
}

# Prints the settings of the metadata node without the section of `name_bucket`.
own_meta_settings() {
    sed "/^$section_start/,/^$section_end/d" "$settings/meta.toml"
}

# Prints a checksum of the replica's node, cluster, log positions and members. It changes with each entry of the log.
replica_stamp() {
    { cat "$(paths_in meta directory)"/{NODE,WATERMARK,db/members} 2>/dev/null || true; } | sha256sum | cut -c 1-32
}

# Prints facts about the store on this machine, as `describe` does.
describe_store() {
    local role metadata
    echo "has_data $([ -z "$(labelled_disks)" ] || echo yes)"
    for role in $(enabled_roles); do
        systemctl --quiet is-active "cairn-$role" || echo 'has_stopped_role yes'
    done
    [ -f "$settings/meta.toml" ] || return 0
    metadata=$(paths_in meta directory)
    if [ -d "$metadata/db" ] || [ -d "$metadata/salvage" ]; then echo 'has_metadata yes'; fi
    echo "stamp $(replica_stamp)"
    if [ -e "$metadata/DAMAGED" ]; then echo 'is_damaged yes'; fi
    if grep -qsx 'cluster none' "$metadata/NODE"; then echo 'is_new yes'; fi
    if cairn healthcheck --config "$settings/meta.toml" &>/dev/null; then echo 'has_leader yes'; fi
    # A node writes this file once it is part of a working cluster. Its list `members` has entries NAME=ADDRESS.
    if [ -s "$metadata/db/members" ]; then
        echo "members $(tr -d ' \n' <"$metadata/db/members" | grep -o '"members":[^]]*' | grep -o '[^"]*=' | tr -d = | xargs)"
    fi
    if grep -q '^\[backup\]' <<<"$(own_meta_settings)"; then echo 'names_backup yes'; fi
    case $(systemctl is-active cairn-meta || true) in
    inactive | failed) ;;
    *) echo 'runs_meta yes' ;;
    esac
}

as_cairn() {
    runuser -u cairn -- "$@"
}

has_directory() {
    as_cairn test -d "$1" -a -r "$1"
}

status() {
    cairn admin status --json
}

# Prints what this machine's metadata node shows about an outage. The arguments are those of `check_peers`.
explain_outage() {
    local role
    for role in $(enabled_roles); do
        systemctl --quiet is-active "cairn-$role" || echo "cairn-$role does not run"
    done
    if command -v openssl >/dev/null && ! openssl x509 -checkend 0 -in "$settings/meta/tls.crt" &>/dev/null; then
        echo "its certificate has expired, or cannot be read: run 'cairn admin rotate certificates'"
    fi
    check_peers "$@" | cut -d ' ' -f 2-
    cairn admin status 2>&1 || true
    echo 'The log of cairn-meta ends with:'
    journalctl --unit cairn-meta --lines 5 --output cat --no-pager
}

# Lists the backups at a place, by default that of the settings. The second argument may have the certificates of its CA.
# The other arguments are settings of a bucket, as in endpoint=URL, whose secret key is then on standard input.
list_backups() {
    local from=$1 certificates=$2 setting name
    shift 2
    for setting; do
        name=${setting%%=*}
        export "CAIRN_BACKUP_${name^^}=${setting#*=}"
    done
    if [ $# -gt 0 ]; then
        scratch=$(as_cairn mktemp -d)
        trap 'rm -rf "$scratch"' EXIT
        as_cairn tee "$scratch/secret" >/dev/null
        as_cairn tee "$scratch/ca.crt" >/dev/null <<<"$certificates"
        export CAIRN_BACKUP_SECRET_KEY_FILE=$scratch/secret
    fi
    as_cairn cairn restore --config "$settings/meta.toml" ${from:+--from "$from"} --list \
        ${certificates:+--ca-file "$scratch/ca.crt"}
}

# Writes settings of a bucket into the file of the metadata node, because any of them may have to read the backup. The
# secret key is on standard input. The first argument may have the certificates of the server's CA.
name_bucket() {
    local setting certificates=$1
    shift
    begin_change
    umask 077
    if [ -n "$certificates" ]; then
        install -m 640 -g cairn /dev/stdin "$settings/backup-ca.crt" <<<"$certificates"
        set -- "$@" "ca_file=$settings/backup-ca.crt"
    fi
    cat >"$settings/backup.secret"
    {
        own_meta_settings
        printf '%s\n' "$section_start" '[backup]' "secret_key_file = \"$settings/backup.secret\""
        for setting; do echo "${setting%%=*} = \"${setting#*=}\""; done
        echo "$section_end"
    } >"$settings/meta.toml.new"
    chgrp cairn "$settings/backup.secret" "$settings/meta.toml.new"
    chmod 640 "$settings/backup.secret" "$settings/meta.toml.new"
    mv "$settings/meta.toml.new" "$settings/meta.toml"
}

stop_enabled_roles() {
    local roles
    begin_change
    mapfile -t roles < <(enabled_roles)
    systemctl stop "${roles[@]/#/cairn-}"
}

# Starts those of the given roles that are enabled.
start_enabled_roles() {
    local role
    begin_change
    for role in $(enabled_roles); do
        [[ " $* " != *" $role "* ]] || systemctl start "cairn-$role"
    done
    systemctl start --job-mode=ignore-requirements cairn-cluster.target
}

# Moves the files of the stopped roles into a new folder in `replaced` of their directories. The arguments are metadata,
# data or both.
set_aside() {
    local directories=() directory entries entry folder metadata
    begin_change
    metadata=$(paths_in meta directory)
    [[ " $* " != *' data '* ]] || mapfile -t directories < <(labelled_disks)
    [[ " $* " != *' metadata '* || ! -d $metadata ]] || directories+=("$metadata")
    for directory in "${directories[@]}"; do
        # The label of a disk goes last, so that the directory is found again after an interruption.
        mapfile -d '' entries < <(
            find "$directory" -mindepth 1 -maxdepth 1 ! -name lost+found ! -name replaced ! -name label \
                ! -path "$metadata" -print0
            find "$directory" -maxdepth 1 -name label -print0
        )
        [ ${#entries[@]} -gt 0 ] || continue
        folder=$directory/replaced/$(date -u +%FT%H%M%S.%3NZ)
        as_cairn mkdir -p "$folder"
        for entry in "${entries[@]}"; do mv "$entry" "$folder"; done
        sync --file-system "$directory"
        echo "$(<"$settings/name"): kept the former files in $folder"
    done
}

restore_metadata() {
    begin_change
    as_cairn cairn admin restore-metadata --config "$settings/meta.toml" "$@"
}

# Restores the metadata of a backup. The arguments are its place, which may be empty, and its number. With a third one,
# the server's CA is that which `name_bucket` has stored.
restore_point() {
    local output
    begin_change
    output=$(as_cairn cairn restore --config "$settings/meta.toml" ${1:+--from "$1"} --point "$2" \
        ${3:+--ca-file "$settings/backup-ca.crt"})
    sed -n '/^Now start/q; p' <<<"$output"
}

end_recovery() {
    cairn recover "$@"
}

"$@"
