#!/bin/bash
# Runs before each installation, upgrade and rollback. Refuses changes that would lose data, creates the
# Secrets that are missing, enlarges volumes, and drains the storage pods that are about to go. It never replaces
# the root keys, the master key or the CA.
#
# WORKLOADS                            one line per StatefulSet: NAME ROLE REPLICAS VOLUME_DEFAULTS SIZE VOLUMES
# ROOT_SECRET, MASTER_KEY_SECRET       Secrets to generate, if set
# METRICS_SECRET                       Secret to generate with the token of the metrics, if set
# MASTER_KEY_ENTRY                     entry of the master key
# META_WORKLOAD, META_CLAIMS           StatefulSet of the metadata nodes, and the names of its claims
# ACCESS_KEY_ENTRY, SECRET_KEY_ENTRY   entries of the root keys
# EXISTING_ROOT_SECRET                 Secret that must not contain one of WELL_KNOWN_KEYS, if set
# STORAGE_SECRET                       Secret for the keys of the storage pods, if set
# CLUSTER_NAME                         name for a new CA, if the CA is to be generated
# CANNOT_REMOVE, CANNOT_SHRINK         reasons for the refusals
#
# secrets.sh, scaling.sh and volumes.sh list further variables.
set -euo pipefail
shopt -s inherit_errexit
# shellcheck source=secrets.sh
. "$(dirname "$0")/secrets.sh"
# shellcheck source=scaling.sh
. "$(dirname "$0")/scaling.sh"
# shellcheck source=volumes.sh
. "$(dirname "$0")/volumes.sh"

statefulsets=/apis/apps/v1/namespaces/$NAMESPACE/statefulsets
is_running=false
leaving_pods=()

# Usage: check_statefulset NAME
# Compares the StatefulSet in `response` with its line in WORKLOADS. Sets is_running if a pod is ready, and adds
# to installed_replicas and leaving_pods.
check_statefulset() {
    local name role replicas defaults size volumes component ordinal pattern='"spec":\{"replicas":([0-9]+)'
    [ -n "$(field annotations cairn/volumes)" ] || return 0
    [[ $response != *'"readyReplicas":'[1-9]* ]] || is_running=true
    [[ $response =~ $pattern ]] || fail "cannot read the replicas of the StatefulSet $1"
    local old_replicas=${BASH_REMATCH[1]} new_replicas=0
    installed_replicas[$1]=$old_replicas
    component=$(field labels app.kubernetes.io/component)
    while read -r name role replicas defaults size volumes; do
        [ "$name" = "$1" ] || continue
        new_replicas=$replicas
        check_volumes "$name" "$role" "$old_replicas" "$replicas" "$defaults" "$size" "$volumes"
    done <<<"$WORKLOADS"
    if [ "$component" = storage ]; then
        for ((ordinal = new_replicas; ordinal < old_replicas; ordinal++)); do
            leaving_pods+=("$1-$ordinal")
        done
    elif ((new_replicas == 0)); then
        fail "$1 would be removed. $CANNOT_REMOVE"
    elif ((new_replicas < old_replicas)); then
        fail "$1 would shrink from $old_replicas to $new_replicas replicas. $CANNOT_SHRINK"
    fi
}

# Checks the storage pods that an upgrade adds. An installation may bring back a whole store on its old volumes.
check_new_pods() {
    local name role replicas ordinal pods=()
    ((${#installed_replicas[@]} > 0)) || return 0
    while read -r name role replicas _; do
        [ "$role" = storage ] || continue
        for ((ordinal = ${installed_replicas[$name]:-0}; ordinal < replicas; ordinal++)); do
            pods+=("$name-$ordinal")
        done
    done <<<"$WORKLOADS"
    refuse_removed_volumes "${pods[@]}"
}

check_statefulsets() {
    local names name
    get "$statefulsets?labelSelector=cairn/release%3D$INSTANCE" ||
        fail "cannot list the StatefulSets"
    # In this list, only the StatefulSets themselves have a namespace after their name.
    names=$(grep -o '"metadata":{"name":"[^"]*","namespace"' <<<"$response" | cut -d '"' -f 6) || true
    for name in $names; do
        if get "$statefulsets/$name"; then
            check_statefulset "$name"
        fi
    done
}

check_root_keys() {
    if ! get "$secrets/$EXISTING_ROOT_SECRET"; then
        # An operator may create the Secret from another object of the release.
        echo "the Secret $EXISTING_ROOT_SECRET does not exist yet: the pods will wait for it"
        return
    fi
    local name
    for name in "$ACCESS_KEY_ENTRY" "$SECRET_KEY_ENTRY"; do
        [ -n "$(field data "$name")" ] || fail "the Secret $EXISTING_ROOT_SECRET has no entry $name"
    done
    [[ " $WELL_KNOWN_KEYS " != *" $(entry "$SECRET_KEY_ENTRY") "* ]] ||
        fail "the Secret $EXISTING_ROOT_SECRET has a well-known secret key: choose a random one"
}

# Prints this many random bytes as hexadecimal digits.
random_hex() {
    head -c "$1" /dev/urandom | od -A n -v -t x1 | tr -d ' \n'
}

# Usage: refuse_if_running SECRET CONSEQUENCE REMEDY
refuse_if_running() {
    [ "$is_running" = false ] || fail "the cluster runs, but its Secret $1 is missing, and $2. $3"
}

generate_root_keys() {
    refuse_if_running "$ROOT_SECRET" "new root keys would lock out all clients of the old ones" \
        "Create the Secret, or set rootKeys.existingSecret again."
    random_hex 10 >"$1/$ACCESS_KEY_ENTRY"
    random_hex 20 >"$1/$SECRET_KEY_ENTRY"
}

# Derives the keys of the storage pods from the root keys. While those do not exist, the pods get random ones, with which
# only `cairn admin activity` and `log-level` miss them.
provide_storage_keys() {
    local files=$scratch/$STORAGE_SECRET root
    root=$(random_hex 20)
    if get "$secrets/${ROOT_SECRET:-$EXISTING_ROOT_SECRET}"; then
        root=$(entry "$SECRET_KEY_ENTRY")
    elif get "$secrets/$STORAGE_SECRET"; then
        return
    fi
    mkdir "$files"
    printf cairn-storage >"$files/access-key"
    printf cairn-storage:%s "$root" | sha256sum | tr -d ' \n-' >"$files/secret-key"
    if ! get "$secrets/$STORAGE_SECRET"; then
        create_secret "$STORAGE_SECRET" "$files"
    elif [ "$(entry secret-key)" != "$(<"$files/secret-key")" ]; then
        update_secret "$STORAGE_SECRET" "$files" ''
    fi
}

# Usage: may_hold_metadata CLAIM
# Succeeds if the claim is left from an earlier installation or upgrade. With `kubectl apply`, the first
# installation creates the StatefulSet and its claims beside this Job, which ends within ten minutes.
may_hold_metadata() {
    local pattern='"creationTimestamp":"([^"]+)"' recently
    get "$volume_claims/$1" || return 1
    # A claim without the labels of the StatefulSet was prepared by hand.
    [ "$(field labels app.kubernetes.io/component)" = meta ] || return 1
    TZ=UTC0 printf -v recently '%(%FT%TZ)T' $(($(date +%s) - 15 * 60))
    [[ $response =~ $pattern && ${BASH_REMATCH[1]} > $recently ]] || return 0
    ! get "$statefulsets/$META_WORKLOAD"
}

generate_master_key() {
    # A new key would replace the file in the running pods, which may be the last copy of the old one.
    local sources="from your backup or from /etc/cairn/master-key in a running pod"
    refuse_if_running "$MASTER_KEY_SECRET" "a new master key could not decrypt the objects and secrets" \
        "Restore the Secret $sources, or set masterKey.existingSecret again."
    local claim
    for claim in $META_CLAIMS; do
        if may_hold_metadata "$claim"; then
            fail "the volume claim $claim exists, but the Secret $MASTER_KEY_SECRET is missing, and a new master" \
                "key could not decrypt the objects and secrets on that volume. Restore the Secret from your backup," \
                "or set masterKey.existingSecret again. If the key is lost or the data is not needed, see" \
                '"Secrets" in docs/operate/kubernetes.md.'
        fi
    done
    { random_hex 32 && echo; } >"$1/$MASTER_KEY_ENTRY"
}

generate_metrics_token() {
    random_hex 32 >"$1/token"
}

generate_ca() {
    refuse_if_running "$CA_SECRET" "a new CA would cut the pods off from each other until all have loaded it" \
        "Restore the Secret. To accept the interruption, fill it with the files of 'cairn admin ca init'."
    cairn admin ca init --directory "$1" --name "$CLUSTER_NAME" >/dev/null
}

# Usage: ensure_secret NAME FUNCTION
# Creates a missing Secret from the files that FUNCTION writes into the directory that it is given.
ensure_secret() {
    if get "$secrets/$1"; then
        echo "kept the Secret $1"
    else
        mkdir "$scratch/$1"
        "$2" "$scratch/$1"
        create_secret "$1" "$scratch/$1"
    fi
}

check_statefulsets
check_new_pods
[ -z "${EXISTING_ROOT_SECRET:-}" ] || check_root_keys
[ -z "${ROOT_SECRET:-}" ] || ensure_secret "$ROOT_SECRET" generate_root_keys
[ -z "${STORAGE_SECRET:-}" ] || provide_storage_keys
[ -z "${MASTER_KEY_SECRET:-}" ] || ensure_secret "$MASTER_KEY_SECRET" generate_master_key
[ -z "${METRICS_SECRET:-}" ] || ensure_secret "$METRICS_SECRET" generate_metrics_token
[ -z "${CLUSTER_NAME:-}" ] || ensure_secret "$CA_SECRET" generate_ca
# Certificates can be old if the release was uninstalled for a while, because the CronJob did not run then.
[ -z "${CERTIFICATES:-}" ] || certify $((CERTIFICATE_DAYS * 86400 / 2))
# Last, because a later refusal could not undo these.
enlarge_claims
remove_pods "${leaving_pods[@]}"
create_claims
