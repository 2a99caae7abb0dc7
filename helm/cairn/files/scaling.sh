# Takes storage pods out of the cluster before they stop, and keeps removed volumes from coming back. setup.sh
# sources this file.
#
# CONSOLE                                        console address of the running release
# CAIRN_ROOT_ACCESS_KEY, CAIRN_ROOT_SECRET_KEY   its root keys, if it has some yet
# CAIRN_S3_REGION                                its region
# DRAIN_TIMEOUT_SECONDS                          longest wait for a drain
# shellcheck shell=bash

admin() {
    cairn admin --console-address "$CONSOLE" "$@"
}

# Usage: is_registered POD
# Succeeds if the pod is in `nodes`, the output of `cairn admin node list --json`.
is_registered() {
    [[ $nodes == *"\"name\": \"$1\""* ]]
}

# Usage: refuse_removed_volumes POD...
# Fails if a new storage pod would start on the volumes of a pod that was removed from the cluster.
refuse_removed_volumes() {
    local pod nodes claims=()
    for pod; do
        get "/api/v1/namespaces/$NAMESPACE/persistentvolumeclaims/drive-0-$pod" || continue
        # A claim without the labels of the StatefulSet was prepared by hand.
        [ "$(field labels app.kubernetes.io/component)" = storage ] || continue
        # Without a response, the pod may be what the cluster lacks. A removed disk takes no data anyway.
        nodes=$(admin node list --json) || return 0
        is_registered "$pod" || claims+=("drive-*-$pod")
    done
    ((${#claims[@]} == 0)) ||
        fail "the volume claims ${claims[*]} are left from pods that are not part of the cluster, and removed" \
            "disks take no data. Delete these claims, and upgrade again."
}

# Usage: remove_pods POD...
# Drains storage pods, and removes them from the cluster. An earlier attempt may have removed some.
remove_pods() {
    local pod nodes pods=() code=0
    (($# > 0)) || return 0
    nodes=$(admin node list --json) || fail "$* would stop, but cannot be drained, because the cluster does not respond."
    for pod; do
        if is_registered "$pod"; then pods+=("$pod"); fi
    done
    ((${#pods[@]} > 0)) || return 0
    echo "draining ${pods[*]}"
    admin node drain --wait --timeout "${DRAIN_TIMEOUT_SECONDS}s" "${pods[@]}" || code=$?
    case $code in
    0) ;;
    2) fail "${pods[*]} still hold data, and the drain goes on. Upgrade again when 'cairn admin node drain" \
        "--wait ${pods[*]}' has ended, or undo it with 'cairn admin node drain --cancel ${pods[*]}'." ;;
    *) fail "${pods[*]} would stop, but cannot be drained for the reason above. Keep the pods. To add other" \
        "pods or to change the image, do that in an upgrade of its own first. If the reason is less protection," \
        "and you accept that, run 'cairn admin node drain --yes ${pods[*]}' and upgrade again." ;;
    esac
    for pod in "${pods[@]}"; do
        admin node remove "$pod"
    done
}
