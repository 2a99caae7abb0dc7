# The choices of `recover`. These functions depend only on their arguments and their input.
# shellcheck shell=bash

# Prints the way that loses least: ending, start, report, compare or backup. The arguments are:
#
# 1. the cluster: works, unreadable (it works, but lacks disks for some objects), empty (new, beside disks with data),
#    or down (no status, or no leader)
# 2. the stage of an earlier recovery: none, begun, or ready (only the start was left)
# 3. the operator's wish for a backup: none, from, or point
# 4. the enabled roles: running, or stopped if any is
# 5. the metadata nodes that may have an intact replica: majority or minority
# 6. the disks that have data: some or none
#
# Only a named point replaces an intact majority. Disks without data may just not be mounted. The replicas of an empty
# cluster are not those of the store. An earlier recovery may be long abandoned, so its stage never leads to a rebuild.
choose_way() {
    local cluster=$1 stage=$2 wish=$3 roles=$4 metadata=$5 data=$6
    case $cluster,$stage,$wish,$roles,$metadata,$data in
    *,ready,*,stopped,*,*) echo start ;;
    works,ready,* | unreadable,ready,*) echo ending ;;
    *,point,*) echo backup ;;
    works,* | unreadable,*) echo ending ;;
    down,*,running,majority,*) echo report ;;
    down,*,stopped,majority,*) echo start ;;
    *,none) echo backup ;;
    *) echo compare ;;
    esac
}

# Reads the JSON of a dry run of a restore of the metadata, and prints "whole TIME" or "damaged TIME". Prints nothing
# for an unusable source, such as a cluster that empty nodes have just created. Fails if the fields are missing,
# because a good source must not pass for an unusable one.
judge_source() {
    local output state=whole
    output=$(cat)
    [[ $output != *'"until_ms"'* || $output == *'"has_disks"'* ]] || return 1
    [[ $output == *'"has_disks": true'* && $output =~ \"until_ms\":\ ([0-9]+) ]] || return 0
    if [[ $output == *'"is_damaged": true'* ]]; then state=damaged; fi
    TZ=UTC0 printf '%s %(%Y-%m-%dT%H:%M:%SZ)T\n' "$state" $((BASH_REMATCH[1] / 1000))
}

# Reads lines "STATE TIME SOURCE MACHINE", and prints the best: whole before damaged, then the newest, then a replica.
best_source() {
    LC_ALL=C sort --reverse --key 1,3 | sed -n '/./{p;q}'
}

# Succeeds if the JSON of a dry run of a restore from the disks, on standard input, shows that the objects lack disks.
lacks_disks() {
    grep -qF '"lacks_disks": true'
}

# Reads the notes of the list of backups, and prints the number of the latest point, if the histories leave no doubt.
latest_point() {
    sed -n 's/^The latest backup is \([0-9]*\)\.$/\1/p'
}

# Reads the list of backups, and prints the line of the point that the argument names. For `latest` or no name, that is
# the newest, unless the list has several histories. Prints nothing if there is no such point, or it cannot be read.
select_point() {
    awk -v name="$1" '
        BEGIN { is_newest = name == "" || name == "latest" }
        /\[history [0-9]+\]$/ { has_histories = 1 }
        is_newest || $1 == name || $2 == name { line = $0; size = $5 }
        END { if (size ~ /^[0-9]/ && !(is_newest && has_histories)) print line }'
}
