#!/bin/bash
# Usage: test.sh CONSOLE_URL SERVICE_URL [URL...]
#
# Waits until the cluster accepts writes. Then writes, reads, lists and deletes an object through each S3 URL.
set -euo pipefail
shopt -s inherit_errexit
console=$1
service=$2
shift

scratch=$(mktemp -d)
bucket=
trap 'remove_bucket || true; rm -rf "$scratch"' EXIT

fail() {
    echo "failed: $*" >&2
    exit 1
}

# Prints the root keys in the syntax of curl's configuration file.
user_option() {
    printf '%s:%s\n' "$CAIRN_ROOT_ACCESS_KEY" "$CAIRN_ROOT_SECRET_KEY" | sed 's/[\\"]/\\&/g; s/.*/user = "&"/'
}

# Usage: s3 METHOD URL [CURL_OPTION...]
# Sends a signed request, and writes the body of the response to $scratch/response.
s3() {
    local method=$1 url=$2
    shift 2
    # A certificate for the public names of the store need not name the Service.
    [[ $url != "$service"/* ]] || set -- --insecure "$@"
    : >"$scratch/response"
    # The keys are passed as a file, to keep them out of the list of processes.
    curl --silent --show-error --fail-with-body --max-time 60 --request "$method" --output "$scratch/response" \
        --aws-sigv4 "aws:amz:$CAIRN_S3_REGION:s3" --config <(user_option) \
        --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@" "$url" && return
    echo "failed: $method $url: $(head -c 1000 "$scratch/response")" >&2
    return 1
}

remove_bucket() {
    [ -n "$bucket" ] || return 0
    s3 DELETE "$bucket/object" && s3 DELETE "$bucket" && bucket=
}

until answer=$(curl --silent --show-error --fail-with-body --max-time 15 "$console/-/writable" 2>&1); do
    ((SECONDS < 120)) || fail "the cluster does not accept writes: $answer"
    sleep 2
done

# Large enough to reach the storage nodes, and to exceed the default limit of some proxies.
head -c 3000000 /dev/urandom >"$scratch/object"
location="<CreateBucketConfiguration><LocationConstraint>$CAIRN_S3_REGION</LocationConstraint></CreateBucketConfiguration>"
[ "$CAIRN_S3_REGION" != us-east-1 ] || location=

for endpoint in "$@"; do
    new_bucket=${endpoint%/}/helm-test-$(date +%s)-$RANDOM
    s3 PUT "$new_bucket" --header 'Content-Type: application/xml' --data-binary "$location"
    bucket=$new_bucket
    s3 PUT "$bucket/object" --upload-file "$scratch/object"
    s3 GET "$bucket/object"
    cmp -s "$scratch/object" "$scratch/response" || fail "$endpoint returned other bytes than were written"
    s3 GET "$bucket?list-type=2"
    grep -q '<Key>object</Key>' "$scratch/response" || fail "$endpoint does not list the object"
    remove_bucket
    echo "passed: put, get, list and delete through $endpoint"
done
