# Applies the size in the values to the volume claims of a StatefulSet. setup.sh sources this file.
#
# Kubernetes cannot change the claim templates of a StatefulSet, and without the StatefulSet nothing would replace a
# lost pod. So the templates keep their first size. This file enlarges the claims, and creates those of new pods.
#
# RESIZABLE       names of the StatefulSets whose claims this Job may change
# CANNOT_CHANGE   reason for refusing other drives or another class
# shellcheck shell=bash
# shellcheck source=api.sh
. "$(dirname "${BASH_SOURCE[0]}")/api.sh"

volume_claims=/api/v1/namespaces/$NAMESPACE/persistentvolumeclaims
# New sizes by claim.
declare -A growing_claims=()
# Claims to create, as JSON, by their names.
declare -A new_claims=()

# Prints the number of bytes in a quantity of Kubernetes, such as 1.5Gi.
bytes() {
    local pattern='^([0-9]+)\.?([0-9]*)([a-zA-Z]*)$'
    local -A units=([k]=10**3 [M]=10**6 [G]=10**9 [T]=10**12 [P]=10**15 [Ki]=2**10 [Mi]=2**20 [Gi]=2**30 [Ti]=2**40 [Pi]=2**50)
    [[ $1 =~ $pattern ]] || fail "cannot read the size $1"
    local digits=${BASH_REMATCH[1]}${BASH_REMATCH[2]} places=${#BASH_REMATCH[2]} unit=${BASH_REMATCH[3]:-bytes}
    [ "$unit" != m ] || places=$((places + 3))
    echo $((10#$digits * ${units[$unit]:-1} / 10 ** places))
}

# Usage: is_smaller_than SIZE
# Succeeds if the claim in `response` is too small. A local volume may be larger than its claim.
is_smaller_than() {
    local capacity
    capacity=$(field capacity storage)
    (($(bytes "$(field requests storage)") < $(bytes "$1") && $(bytes "${capacity:-0}") < $(bytes "$1")))
}

# Usage: enlarge_claim CLAIM SIZE [QUERY]
# Sets `refusal` and returns 1 if Kubernetes refuses.
enlarge_claim() {
    local pattern='"message":"(([^"\\]|\\.)*)"'
    request PATCH "$volume_claims/$1${3:-}" --header 'Content-Type: application/merge-patch+json' \
        --data-binary "{\"spec\":{\"resources\":{\"requests\":{\"storage\":\"$2\"}}}}"
    [ "$status" != 200 ] || return 0
    [[ ! $response =~ $pattern ]] || response=${BASH_REMATCH[1]//\\/}
    refusal="cannot enlarge the volume claim $1 to $2: $response"
    return 1
}

# Usage: check_claim CLAIM OLD_SIZE NEW_SIZE IS_NEW_SIZE
# Compares the claim in `response` with the new size, and adds it to growing_claims if that is possible and due.
check_claim() {
    local request
    request=$(field requests storage)
    if (($(bytes "$3") < $(bytes "$2") && $(bytes "$3") < $(bytes "$request"))); then
        fail "the volume claim $1 has $request, and Kubernetes cannot shrink it to $3. Set the size to $2 again," \
            'or see "Scaling" in docs/operate/kubernetes.md.'
    fi
    is_smaller_than "$3" || return 0
    if enlarge_claim "$1" "$3" '?dryRun=All'; then
        growing_claims[$1]=$3
    elif "$4"; then
        fail "$refusal. Keep the size, or set allowVolumeExpansion in the storage class if its driver supports" \
            'that. For other ways, see "Scaling" in docs/operate/kubernetes.md.'
    else
        # The replacement of a lost volume must not block an upgrade that changes no size.
        echo "warning: $refusal"
    fi
}

# Usage: claim_json CLAIM SIZE CLASS LABELS
# CLASS has the form "(class NAME)".
claim_json() {
    local class=${3#(class } class_field=
    [ "$class" = 'not set)' ] || class_field="\"storageClassName\":\"${class%)}\","
    # Argo CD may prune a claim that has the label of the release, but is not among its objects.
    printf '{"metadata":{"name":"%s","labels":%s,"annotations":{"%s":"%s"}},' \
        "$1" "$4" argocd.argoproj.io/sync-options Prune=false,Delete=false
    printf '"spec":{%s"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"%s"}}}}' "$class_field" "$2"
}

# Usage: check_templates NAME DEFAULTS VOLUMES
# Fails if the claim templates of the StatefulSet in `response` would change, and names the value that keeps them.
check_templates() {
    local name=$1 defaults=$2 volumes=$3 old_volumes drives size class old_drives old_size old_class
    old_volumes=$(field annotations cairn/volumes)
    [ "$volumes" != "$old_volumes" ] || return 0
    read -r drives _ size class <<<"$volumes"
    read -r old_drives _ old_size old_class <<<"$old_volumes"
    local change="the volumes of $name would change from $old_volumes to $volumes"
    if [[ $defaults == *class* && $old_class == '(class not set)' && $class != "$old_class" ]]; then
        fail "$change, because they were created without global.storageClass. Remove that value, or set" \
            'meta.storageClass and storage.storageClass to "-" (for a single pod, dev.storageClass).'
    fi
    [ "$drives $class" = "$old_drives $old_class" ] || fail "$change. $CANNOT_CHANGE"
    (($(bytes "$size") != $(bytes "$old_size"))) || return 0
    [[ $defaults != *size* ]] ||
        fail "$change, the chart's default. Set storage.size to $old_size, or the size of this group if others differ."
    refuse_without_template_size "$name" "$old_size"
}

# Usage: refuse_without_template_size NAME TEMPLATE_SIZE
refuse_without_template_size() {
    fail "the size of the volumes of $1 would change, but its claim templates have to keep $2, and the chart was" \
        "rendered without access to them. Set templateSizes.$1 to $2. The upgrade then enlarges the claims."
}

# Usage: check_volumes NAME ROLE OLD_REPLICAS REPLICAS DEFAULTS SIZE VOLUMES
# Compares the StatefulSet in `response` with its line in WORKLOADS. Changes nothing.
check_volumes() {
    local name=$1 role=$2 old_replicas=$3 replicas=$4 defaults=$5 size=$6 volumes=$7 is_new_size=false
    local drives template_size class old_size labels drive ordinal claim pattern='"selector":\{"matchLabels":(\{[^}]*\})'
    check_templates "$name" "$defaults" "$volumes"
    [ "$volumes" != none ] || return 0
    read -r drives _ template_size class <<<"$volumes"
    old_size=$(field annotations cairn/volume-size)
    old_size=${old_size:-$template_size}
    [[ $response =~ $pattern ]] || fail "cannot read the selector of the StatefulSet $name"
    labels=${BASH_REMATCH[1]}
    # Claims may be smaller than their template if that has the chart's default size.
    if [[ $defaults != *size* && ($size != "$old_size" || $(field annotations cairn/volume-defaults) == *size*) ]]; then
        is_new_size=true
    fi
    if [[ " $RESIZABLE " != *" $name "* ]]; then
        "$is_new_size" || return 0
        if (($(bytes "$size") != $(bytes "$old_size"))) ||
            { [ "$role" = storage ] && get "$volume_claims/drive-0-$name-0" && is_smaller_than "$size"; }; then
            refuse_without_template_size "$name" "$template_size"
        fi
        return
    fi
    for ((ordinal = 0; ordinal < replicas; ordinal++)); do
        for ((drive = 0; drive < drives; drive++)); do
            claim=data-$name-$ordinal
            [ "$role" != storage ] || claim=drive-$drive-$name-$ordinal
            if get "$volume_claims/$claim"; then
                check_claim "$claim" "$old_size" "$size" "$is_new_size"
            elif ((ordinal >= old_replicas && $(bytes "$size") != $(bytes "$template_size"))); then
                new_claims[$claim]=$(claim_json "$claim" "$size" "$class" "$labels")
            fi
        done
    done
}

enlarge_claims() {
    local claim
    for claim in "${!growing_claims[@]}"; do
        enlarge_claim "$claim" "${growing_claims[$claim]}" || fail "$refusal"
        echo "enlarged the volume claim $claim to ${growing_claims[$claim]}"
    done
}

create_claims() {
    local claim
    for claim in "${!new_claims[@]}"; do
        request POST "$volume_claims" --header 'Content-Type: application/json' --data-binary "${new_claims[$claim]}"
        [[ $status =~ ^(20.|409)$ ]] || fail "cannot create the volume claim $claim: status $status: $response"
        echo "created the volume claim $claim"
    done
}
