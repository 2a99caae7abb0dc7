# Secrets of the release, and the certificates in them. setup.sh and renew.sh source this file.
#
# NAMESPACE, INSTANCE  namespace and name of the release
# CA_SECRET            Secret with ca.crt and ca.key
# CERTIFICATE_DAYS     lifetime of new certificates
# CERTIFICATES         one line per workload: SECRET ROLE WORKLOAD REPLICAS; 0 replicas for a Deployment
# shellcheck shell=bash

# shellcheck source=api.sh
. "$(dirname "${BASH_SOURCE[0]}")/api.sh"

secrets=/api/v1/namespaces/$NAMESPACE/secrets
# Replicas of the existing StatefulSets by name, if the caller fills them in.
declare -A installed_replicas=()
umask 077
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# Prints an entry of the Secret in `response`.
entry() {
    field data "$1" | base64 -d
}

# Prints the files of a directory as the data of a Secret.
data_of() {
    local file separator=
    for file in "$1"/*; do
        printf '%s"%s":"%s"' "$separator" "${file##*/}" "$(base64 -w 0 "$file")"
        separator=,
    done
}

# Usage: create_secret NAME DIRECTORY [ANNOTATIONS]
# Creates a Secret, unless it exists. It has no owner and is not part of the release, so nothing deletes it.
create_secret() {
    printf '{"metadata":{"name":"%s","labels":{%s},"annotations":{%s}},"data":{%s}}' "$1" \
        "\"app.kubernetes.io/name\":\"cairn\",\"cairn/generated-for\":\"$INSTANCE\"" "${3:-}" "$(data_of "$2")" \
        >"$scratch/body"
    request POST "$secrets" --header 'Content-Type: application/json' --data-binary "@$scratch/body"
    case $status in
    201) echo "created the Secret $1" ;;
    409) echo "kept the Secret $1" ;;
    *) fail "cannot create the Secret $1: status $status: $response" ;;
    esac
}

# Usage: update_secret NAME DIRECTORY ANNOTATIONS
# Adds or replaces entries in one step, and keeps the others.
update_secret() {
    printf '{"metadata":{"annotations":{%s}},"data":{%s}}' "$3" "$(data_of "$2")" >"$scratch/body"
    request PATCH "$secrets/$1" --header 'Content-Type: application/merge-patch+json' --data-binary "@$scratch/body"
    [ "$status" = 200 ] || fail "cannot update the Secret $1: status $status: $response"
    echo "updated the Secret $1"
}

# Usage: issue ROLE NODE PATH
# Writes a new certificate to PATH.crt and its key to PATH.key.
issue() {
    cairn admin ca issue --directory "$scratch/ca" --role "$1" --node "$2" --days "$CERTIFICATE_DAYS" \
        --out "$scratch/issued" >/dev/null
    mv "$scratch/issued/tls.crt" "$3.crt"
    mv "$scratch/issued/tls.key" "$3.key"
}

# Usage: certify_workload MAX_AGE SECRET ROLE WORKLOAD REPLICAS
# Issues the missing certificates of a workload. Replaces all if they are MAX_AGE seconds old, or if the CA has
# changed.
certify_workload() {
    local max_age=$1 secret=$2 role=$3 workload=$4 replicas=$5
    local files=$scratch/$secret store=create_secret now issued=0 ordinal
    now=$(date +%s)
    mkdir "$files"
    if get "$secrets/$secret"; then
        store=update_secret
        issued=$(field annotations cairn/issued)
    fi
    if ((max_age == 0 || now - ${issued:-0} >= max_age)) || ! entry ca.crt | cmp -s - "$scratch/ca/ca.crt"; then
        response=
        issued=$now
    fi
    if ((replicas == 0)) && [ -z "$(field data tls.crt)" ]; then
        issue "$role" "$workload-*" "$files/tls"
    fi
    for ((ordinal = 0; ordinal < replicas; ordinal++)); do
        # The certificate of a pod that was scaled away has not been renewed since.
        if [ -z "$(field data "$workload-$ordinal.crt")" ] || ((ordinal >= ${installed_replicas[$workload]:-0})); then
            issue "$role" "$workload-$ordinal" "$files/$workload-$ordinal"
        fi
    done
    if [ -z "$(ls "$files")" ]; then
        echo "kept the Secret $secret"
        return
    fi
    cp "$scratch/ca/ca.crt" "$files"
    "$store" "$secret" "$files" "\"cairn/issued\":\"$issued\""
}

# Usage: certify MAX_AGE
# Runs certify_workload for all workloads.
certify() {
    local secret role workload replicas file
    get "$secrets/$CA_SECRET" || fail "the Secret $CA_SECRET with the CA does not exist"
    mkdir "$scratch/ca"
    for file in ca.crt ca.key; do
        entry "$file" >"$scratch/ca/$file"
        [ -s "$scratch/ca/$file" ] || fail "the Secret $CA_SECRET has no entry $file"
    done
    while read -r secret role workload replicas; do
        certify_workload "$1" "$secret" "$role" "$workload" "$replicas"
    done <<<"$CERTIFICATES"
}
