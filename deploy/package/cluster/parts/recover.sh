# `recover`, which brings a cluster back. Its functions share the variables of `recover`, and ways.sh makes the choices.
#
# No plan is ever resumed: after an interruption, the same command decides afresh from what the machines have. The steps
# allow that, because the best copy is restored before any other is set aside.
#
# The file `recovery` of the directory keeps what the machines no longer show. It has one line:
# STAGE SOURCE TIME POINT WISH STAMPS…. The stamps are those of `stamp_void_replicas`. The stages are:
#
# - begun: the operator has agreed, and files may have been moved
# - ready: only the start is left, and the question whether this is the real store
# shellcheck shell=bash

# Time for which a cluster that has started may take to get its leaders, and then to reach all its nodes.
leader_wait_seconds=90

recover() {
    [[ $# -ge 1 && $1 != -* ]] || wrong_usage
    local directory=$1 from='' point='' secret_file='' ca='' bucket=() flags=() machines=() metas=() problems=()
    local stage=none source='' target='' until='' number=- typed=- way='' ending=null code=0
    local cluster='' contact='' void_stamps='' empty_nodes=()
    local -A facts=()
    shift
    read_recover_arguments "$@"
    # Text goes to standard error if the JSON is requested.
    exec 3>&1
    if has_flag --json; then exec 1>&2; fi
    check_directory "$directory"
    has_flag --list || lock_directory "$directory"
    survey_store
    if has_flag --list; then
        list_backups
        return
    fi
    read_record
    judge_cluster
    way=$(choose_way "$cluster" "$stage" "$(backup_wish)" "$(roles_state)" "$(metadata_state)" "$(data_state)")
    if [[ $way == start || $way == report ]]; then report_missing_disks; fi
    if [ "$way" = start ]; then start_stopped_roles; fi
    if [ "$way" = ending ]; then check_restore_is_done; fi
    if [ "$way" = report ]; then report_cause; fi
    if [ "$way" = compare ]; then compare_sources; fi
    case $way in
    backup) propose_backup ;;
    metadata) propose_metadata ;;
    esac
    [ "$way" = ending ] || carry_out_plan
    end_recovery
    finish "$code"
}

read_recover_arguments() {
    local name
    while [ $# -gt 0 ]; do
        case $1 in
        --dry-run | --yes | --real | --json | --list | --keep-disks) flags+=("$1") ;;
        --from | --point | --endpoint | --region | --access-key | --secret-key-file | --ca-file)
            [[ -n ${2:-} && $2 != *[\"\\[:cntrl:]]* ]] || fail "$1 needs a value, without quotes or backslashes"
            name=${1#--}
            case $1 in
            --from) from=$2 ;;
            --point) point=$2 ;;
            --secret-key-file) secret_file=$2 ;;
            --ca-file) ca=$(read_certificates "$2") ;;
            *) bucket+=("${name/-/_}=$2") ;;
            esac
            shift
            ;;
        *) fail "'recover' has no option $1; see 'cairn-cluster --help'" ;;
        esac
        shift
    done
    [[ -z $from || $from == /* || $from == s3://* ]] || fail "--from needs an absolute path on the machines, or s3://…"
    [[ $point != *' '* ]] || fail "--point needs a number or a time from --list, or latest"
    [[ ${#bucket[@]} -eq 0 && -z $secret_file$ca ]] || [[ $from == s3://* && -r $secret_file ]] ||
        fail "a bucket needs --from s3://BUCKET/PREFIX, --endpoint, --access-key and a readable --secret-key-file"
}

# Prints the certificates in a file, without any key that it may have too. They travel in an argument, which limits them.
read_certificates() {
    local certificates
    certificates=$(head -c 1M -- "$1" | sed -n '/^-----BEGIN CERTIFICATE-----/,/^-----END CERTIFICATE-----/p') || true
    [[ -n $certificates && ${#certificates} -le 65536 ]] ||
        fail "--ca-file needs a readable file with PEM certificates of at most 64 KiB"
    echo "$certificates"
}

has_flag() {
    is_among "$1" "${flags[@]}"
}

# Prints the JSON if it was requested, and ends the script with the given code.
finish() {
    local time=null
    [ -z "$until" ] || time="\"$until\""
    if has_flag --json; then echo "{\"way\": \"$way\", \"until\": $time, \"ending\": $ending}" >&3; fi
    exit "$1"
}

# --- examination ----------------------------------------------------------------------------------------------

# Fills `machines`, `metas` and `facts`. The `problems` matter only for a way that moves files.
survey_store() {
    local machine key value output
    machines=() metas=() problems=() facts=()
    for machine in $(machines_of "$directory"); do
        if ! learn_about "$machine"; then
            facts[$machine is_unreachable]=yes
            problem "$machine: cannot log in with 'ssh root@$machine'. If the machine is gone for good, set up another" \
                "of that name with 'up --no-start', or delete $directory/*/$machine. It must never start again"
        elif [ "${facts[$machine id]:-}" != "$(<"$directory/id")" ]; then
            problem "$machine: it is not in this cluster. Add it with 'up --no-start', or delete $directory/*/$machine"
        else
            output=$(on "$machine" describe_store </dev/null)
            while read -r key value; do facts["$machine $key"]=$value; done <<<"$output"
            [ -n "${facts[$machine enabled_roles]}" ] || continue
            machines+=("$machine")
            if is_among meta "${facts[$machine enabled_roles]}"; then metas+=("$machine"); fi
        fi
    done
    [ ${#metas[@]} -gt 0 ] || problem "no machine has a metadata node: set some up with 'up --no-start'"
    [ ${#metas[@]} -gt 0 ] || stop_at_problems
}

# Reads the record of an earlier recovery. Its stage does not count if the operator now names another point.
read_record() {
    [ -f "$directory/recovery" ] || return 0
    read -r stage source until number typed void_stamps <"$directory/recovery"
    if [[ -n $point && $point != "$typed" ]]; then stage=none; fi
    [[ $stage,$source == begun,everything ]] || until=''
}

# Ends the script if a cluster runs although the restore of a backup has not reached its start. After a reboot, emptied
# machines create a new cluster, which is healthy.
check_restore_is_done() {
    [[ $stage,$source == begun,everything ]] || return 0
    echo "The recovery to the state of $until was interrupted. The cluster that runs now may be empty or outdated."
    echo "To go on, repeat the command with --point $number."
    echo "If the cluster is right as it is, delete $directory/recovery."
    finish 2
}

record_stage() {
    stage=$1
    echo "$stage $source $until $number $typed $void_stamps" >"$directory/recovery.new"
    sync "$directory/recovery.new"
    mv "$directory/recovery.new" "$directory/recovery"
    sync "$directory"
}

# Prints the machines for which a fact is yes.
machines_with() {
    local machine
    for machine in "${machines[@]}"; do
        if [ "${facts[$machine $1]:-}" = yes ]; then echo "$machine"; fi
    done
}

backup_wish() {
    if [ -n "$point" ]; then echo point; elif [ -n "$from" ]; then echo from; else echo none; fi
}

roles_state() {
    if [ -n "$(machines_with has_stopped_role)" ]; then echo stopped; else echo running; fi
}

# Succeeds if a machine's replica is proven to be lost. The second argument has the members that other nodes remember.
is_replica_lost() {
    [ -z "${facts[$1 is_unreachable]:-}${facts[$1 has_leader]:-}" ] || return 1
    if is_among "${facts[$1 stamp]:-none}" "$void_stamps"; then return 0; fi
    # A machine that the operator has deleted from the directory has no facts.
    [[ -z ${facts[$1 has_metadata]:-} || -n ${facts[$1 is_damaged]:-}${facts[$1 is_new]:-} ]] ||
        # An emptied node joins the cluster of a survivor, but cannot register without a majority.
        [[ -n $2 && -z ${facts[$1 members]:-} ]]
}

# Notes the stopped replicas that belong to an empty cluster, or have never been part of a working one. After the next
# steps they would look intact. A replica that gets any change has another stamp, and counts again.
stamp_void_replicas() {
    local machine
    for machine in $(machines_with has_metadata); do
        if is_among "$machine" "${empty_nodes[@]}" || [ -z "${facts[$machine members]:-}" ]; then
            void_stamps+=" $(on "$machine" replica_stamp </dev/null)"
        fi
    done
}

# Prints majority if most metadata nodes may have an intact replica, and otherwise minority.
metadata_state() {
    local machine remembered='' members intact=0
    for machine in "${metas[@]}"; do remembered=${facts[$machine members]:-$remembered}; done
    members=("$directory"/meta/*)
    [ -z "$remembered" ] || read -ra members <<<"$remembered"
    for machine in "${members[@]##*/}"; do
        is_replica_lost "$machine" "$remembered" || intact=$((intact + 1))
    done
    if ((2 * intact > ${#members[@]})); then echo majority; else echo minority; fi
}

data_state() {
    if [ -n "$(machines_with has_data)" ]; then echo some; else echo none; fi
}

# Prints the status as JSON without spaces. Fails if the machine has returned none; exit code 2 stands for problems.
read_status() {
    local status
    status=$(on "$1" status </dev/null 2>/dev/null) || [ $? -eq 2 ] || return 1
    [[ $status == '{'* ]] && tr -d ' \n' <<<"$status"
}

# Sets `cluster` to the state that the first metadata node with a leader reports, and `contact` to that node. The cluster
# is empty only if most nodes report that. Fails if it is down or empty.
ask_metadata_nodes() {
    local machine state
    cluster=down contact=${metas[0]} empty_nodes=()
    for machine in "${metas[@]}"; do
        state=$(cluster_state "$machine")
        case $cluster,$state in
        *,empty) empty_nodes+=("$machine") ;;
        down,works | down,unreadable) cluster=$state contact=$machine ;;
        esac
    done
    if ((2 * ${#empty_nodes[@]} > ${#metas[@]})); then cluster=empty; fi
    [[ $cluster != down && $cluster != empty ]]
}

# Repeats `ask_metadata_nodes` for long enough to outlast an election, a start, and the first registration of a disk.
wait_for_leaders() {
    local deadline=$((SECONDS + leader_wait_seconds))
    until ask_metadata_nodes; do
        [ "$SECONDS" -lt "$deadline" ] || return 1
        sleep 1
    done
}

# Sets `cluster` and `contact`. A passing failure does not count as down.
judge_cluster() {
    if ask_metadata_nodes || [ -z "$(machines_with runs_meta)" ]; then return 0; fi
    echo "No metadata node reports a working cluster. Waiting for up to $leader_wait_seconds seconds."
    wait_for_leaders || true
}

# Prints the state of the cluster according to one machine. `down` has many causes, and proves no loss.
cluster_state() {
    local status
    if ! status=$(read_status "$1") || [[ $status == *'"kind":"no-leader"'* ]]; then
        echo down
    elif [[ $status == *'"disks":[]'* && $status != *'"kind":"restoring"'* && $(data_state) == some ]]; then
        # Metadata nodes that have lost their files have created a new cluster.
        echo empty
    elif [[ $status == *'"kind":"unreadable-blobs"'* ]]; then
        echo unreadable
    else
        echo works
    fi
}

report_missing_disks() {
    [[ $(data_state) == none && $stage != ready ]] || return 0
    echo 'No machine has a disk with data. Mount the disks. If they are lost for good, restore the backup with --point latest.'
}

# Shows what keeps a cluster with intact metadata from working, and ends the script.
report_cause() {
    local machine other peers
    echo "The cluster does not work, but no loss of its metadata is proven: most copies are intact, or out of reach."
    [ ${#problems[@]} -eq 0 ] || printf -- '- %s\n' "${problems[@]}"
    for machine in "${metas[@]}"; do
        peers=()
        for other in "${metas[@]}"; do
            [ "$other" = "$machine" ] || peers+=("$other:$(ports_of meta)")
        done
        echo "$machine:"
        on "$machine" explain_outage "$machine" "${peers[@]}" </dev/null 2>&1 | sed 's/^/  /' || true
    done
    echo 'Nothing was rebuilt. Remove the cause, and repeat the command.'
    finish 2
}

# Prints the backups, and on standard error their servers.
list_backups() {
    on "${metas[0]}" list_backups "$from" "$ca" "${bucket[@]}" <"${secret_file:-/dev/null}"
}

fail_for_release() {
    fail "$1 has an older release of Cairn, whose copies this script cannot compare." \
        "Nothing was rebuilt. Recover with the cairn-cluster of that release"
}

# Stops the cluster, and sets `way` to metadata, with its `source`, `target` and `until`, or else to backup.
compare_sources() {
    local machine from_disks output sources='' state
    stop_at_problems
    propose "Most metadata nodes have lost their files, or these are damaged." \
        "Stop it, and compare the copies of its metadata with their backups. The next step needs another yes." ''
    offer_disks
    stamp_void_replicas
    facts[source is_compared]=yes
    from_disks=$(on "${metas[0]}" restore_metadata --from-disks --dry-run --json </dev/null 2>/dev/null) || true
    state=$(judge_source <<<"$from_disks") || fail_for_release "${metas[0]}"
    sources+=${state:+$state disks ${metas[0]}}$'\n'
    for machine in $(machines_with has_metadata); do
        output=$(on "$machine" restore_metadata --from-replica --dry-run --json </dev/null 2>/dev/null) || true
        state=$(judge_source <<<"$output") || fail_for_release "$machine"
        sources+=${state:+$state replica $machine}$'\n'
    done
    read -r state until source target < <(best_source <<<"$sources") || true
    facts[source state]=$state
    way=metadata
    if lacks_disks <<<"$from_disks"; then facts[source lacks_disks]=yes; fi
    if [[ -z $source ]] || { [ -n "${facts[source lacks_disks]:-}" ] && ! has_flag --keep-disks; }; then
        output=$(on "${metas[0]}" restore_metadata --from-disks --dry-run </dev/null 2>&1) || true
        echo "The disks do not suffice: ${output#cairn: }"
        [ -z "$source" ] || echo "Without a backup, --keep-disks goes on with the objects that are left."
        way=backup
    fi
}

# --- proposals ------------------------------------------------------------------------------------------------

# Succeeds if the operator answers a question in a terminal with yes.
confirm() {
    local answer
    [ -t 0 ] && ! has_flag --json || return 1
    while read -r -p "$1 Type yes or no. " answer; do
        case ${answer,,} in
        y | yes) return 0 ;;
        n | no) return 1 ;;
        esac
    done
    return 1
}

# Shows what has happened, what to do and what that loses, and ends the script unless the operator agrees.
propose() {
    printf 'What has happened:\n  %s\nWhat to do:\n  %s\n' "$1" "$2"
    if [ -n "$3" ]; then printf 'What this loses:\n  %s\n' "$3"; else echo 'This loses nothing.'; fi
    if has_flag --dry-run; then
        echo 'This was not done. To do it, run the command without --dry-run.'
        finish 2
    elif ! has_flag --yes && ! confirm 'Go on?'; then
        echo 'This was not done. To do it, run the command in a terminal, or with --yes.'
        [ -z "${facts[source is_compared]:-}" ] || echo 'The cluster stays stopped until you repeat the command.'
        finish 2
    fi
}

loss_of_time() {
    echo "Any changes after $until: later uploads are gone, and objects and keys that were deleted later are back."
}

propose_metadata() {
    local origin loss
    case $source in
    replica) origin="the copy on $target" ;;
    disks) origin='its backup on the disks' ;;
    esac
    loss=$(loss_of_time)
    [ "${facts[source state]}" = whole ] || loss+=$'\n  '"Some changes of $origin cannot be read."
    [ -z "${facts[source lacks_disks]:-}" ] || loss+=$'\n  The contents of the objects that were on the missing disks.'
    propose "Of the metadata that is left, the best is $origin, with the changes up to $until." \
        "Rebuild the metadata from that, move the other nodes' files to their folders 'replaced', and start all." "$loss"
    typed=-
    record_stage begun
}

propose_backup() {
    local machine backups contents name=$point
    [ "$(backup_wish)" != none ] ||
        fail "mount any disks that are missing. If they are lost, only a backup helps: name it with --from." \
            "If $settings/meta.toml names it, --point latest is enough"
    for machine in "${metas[@]}"; do
        [[ $from != /* ]] || on "$machine" has_directory "$from" </dev/null ||
            problem "$machine: the user cairn cannot read $from. Mount the backup on all metadata nodes"
        [[ -z $secret_file || -z ${facts[$machine names_backup]:-} ]] ||
            problem "$machine: $settings/meta.toml has a section [backup]. Remove it, or leave out the bucket's options"
    done
    stop_at_problems
    backups=$(list_backups) || fail "only a backup helps. Name it with --from, and for a bucket see --help"
    if [[ ${point:-latest} == latest && $backups == *'[history '* ]]; then
        # The lines of the list do not show whether a history continues another or has forked.
        name=$(list_backups 2>&1 | latest_point) || name=''
    fi
    read -r number until _ _ contents < <(select_point "$name" <<<"$backups") ||
        fail "choose a readable backup with --point, by its number or its time:"$'\n'"$backups"
    contents=$(sed 's/ *\[history [0-9]*\]$//; s/  */ /g; s/B \([0-9]\)/B, \1/' <<<"$contents")
    source=everything target=${metas[0]} typed=${point:--}
    propose "The cluster needs its backup. The one of $until has $contents." \
        "Stop the cluster, move its metadata and its data to the folders 'replaced', restore the backup, and start all." \
        "$(loss_of_time)"
    record_stage begun
}

# --- changes --------------------------------------------------------------------------------------------------

# Runs a function of remote.sh on all machines at once.
on_all() {
    local machine started=() index
    for machine in "${machines[@]}"; do
        on "$machine" "$@" </dev/null &
        started+=($!)
    done
    for index in "${!machines[@]}"; do
        wait "${started[index]}" || fail "${machines[index]} has failed. Remove the cause, and repeat the command"
    done
}

# Leaves only the storage nodes running, which then offer their disks to a restore of the metadata.
offer_disks() {
    echo "Stopping the cluster."
    on_all stop_enabled_roles
    on_all start_enabled_roles storage
}

# Starts all roles. Succeeds once the cluster has its leaders, and has had time to reach its nodes.
start_cluster() {
    local deadline
    echo "Starting the cluster."
    on_all start_enabled_roles meta storage gateway
    wait_for_leaders || return 1
    deadline=$((SECONDS + leader_wait_seconds))
    while grep -qE '"kind":"(not-voter|(meta|storage)-node-unreachable)"' <<<"$(read_status "$contact")"; do
        [ "$SECONDS" -lt "$deadline" ] || break
        sleep 1
    done
}

# Sets `way` to ending if a start is all that the cluster needs. Otherwise the start may have revealed damage.
start_stopped_roles() {
    propose "Roles are stopped on $(machines_with has_stopped_role | xargs)." "Start them." ''
    way=ending
    if start_cluster; then return 0; fi
    survey_store
    way=$(choose_way "$cluster" "$stage" none running "$(metadata_state)" some)
}

carry_out_plan() {
    stop_at_problems
    if [ "$source" = everything ]; then restore_everything; else restore_only_metadata; fi
    record_stage ready
    start_cluster || fail "the cluster has no leader yet. See 'journalctl --unit cairn-meta' on $target, and repeat the command"
}

restore_everything() {
    local machine
    echo "Stopping the cluster."
    on_all stop_enabled_roles
    on_all set_aside metadata data
    for machine in "${metas[@]}"; do
        [ -z "$secret_file" ] || on "$machine" name_bucket "$ca" "destination=$from" "${bucket[@]}" <"$secret_file"
    done
    on "$target" restore_point "$from" "$number" "${ca:+private-ca}" </dev/null ||
        fail "the backup is not restored. Remove the cause, and repeat the command"
}

restore_only_metadata() {
    local machine output
    output=$(on "$target" restore_metadata "--from-$source" --accept-loss </dev/null) ||
        fail "the metadata is not restored. Remove the cause, and repeat the command"
    sed -n '/^Next:/q; p' <<<"$output"
    on_all stop_enabled_roles
    for machine in "${metas[@]}"; do
        [ "$machine" = "$target" ] || on "$machine" set_aside metadata </dev/null
    done
}

# Runs `cairn recover` on a machine, which waits for the objects, checks them, and shows what the real store would do.
# The first argument is a script of sed for its text.
run_ending() {
    code=0
    {
        ending=$({ on "$contact" end_recovery --json "${@:2}" </dev/null 2>&1 >&5 | sed -Eu "$1" >&4; } 5>&1) || code=$?
    } 4>&1
    [[ $code -eq 0 || $code -eq 2 ]] || fail "the cluster runs, but the recovery has not ended. Repeat the command"
}

# Ends the recovery with the question whether this is the real store. The machine has no terminal, so it runs the command
# again after a yes, and the list above the question is then left out.
ask_whether_real() {
    run_ending '/^Until then, /d'
    [[ $ending == *'"is_real": false'* ]] || return 0
    if confirm 'Is this now the real store?'; then
        run_ending '/^(If this is the real store|  |Any other copy |Warning: )/d' --real
    else
        echo 'Until then, it only serves reads and writes. To decide, repeat this command, or add --real.'
    fi
}

end_recovery() {
    local options=() flag
    for flag in --dry-run --real; do
        if has_flag "$flag"; then options+=("$flag"); fi
    done
    if [[ -n $from && -z $until && $stage != ready ]]; then
        echo "The backup is not used. To restore it in place of this cluster's store, add --point latest."
    fi
    if [ ${#options[@]} -eq 0 ] && ! has_flag --yes; then ask_whether_real; else run_ending '' "${options[@]}"; fi
    if [[ $ending == *'"is_real": true'* ]] && ! has_flag --dry-run; then rm -f "$directory/recovery"; fi
}
